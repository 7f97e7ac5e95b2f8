#include "fake_output.h"

#include <algorithm>

namespace kith::sim {
namespace {

constexpr uint64_t kCommitSalt = 0xc0331705;

/// How far ahead the agent keeps a rule's deadline.
Duration rule_lifetime(const OutputOrder& order) {
  return std::chrono::milliseconds(order.announced ? 25'000 : 750);
}

bool awaits_order(const FakeOutput::Reply& reply, uint64_t order) {
  return std::ranges::any_of(reply.awaits, [&](const auto& one) { return one.first == order; });
}

}  // namespace

FakeOutput::FakeOutput(World& world)
    : world_(world), rng_(world.seed() ^ kCommitSalt), hosts_(world.size()) {}

bool FakeOutput::has_orders(size_t host) const {
  return world_.host(host).agent_up() && hosts_[host].agent_life == world_.host(host).lives();
}

void FakeOutput::written(size_t host, const std::string& container, const StorageItem& item,
                         uint64_t write) {
  if (!rng_.chance(1, writes_per_commit)) return;
  Reply reply{item, write, world_.now()};
  for (const auto& [id, rule] : hosts_[host].rules) {
    // The gate would keep a unit's new container from starting. Here its replies wait instead.
    const bool covers = rule.order.containers.empty() || rule.containers.contains(container);
    if (covers && std::ranges::count(rule.order.items, item) != 0)
      for (const NodeId& standby : rule.order.standbys) reply.awaits.emplace(id, standby);
  }
  if (!is_held(host, reply)) return acknowledged(host, reply);
  hosts_[host].replies.push_back(std::move(reply));
}

void FakeOutput::order(size_t host, OutputOrders orders) {
  const bool first = !has_orders(host);
  end_rules(host, [&](const Rule& rule) {
    return first || std::ranges::count(orders, rule.order.id, &OutputOrder::id) == 0;
  });
  hosts_[host].agent_life = world_.host(host).lives();
  hosts_[host].orders = std::move(orders);
}

void FakeOutput::end_rules(size_t host, const std::function<bool(const Rule&)>& ends) {
  Host& at = hosts_[host];
  std::erase_if(at.rules, [&](const auto& one) { return ends(one.second); });
  for (Reply& reply : at.replies)
    std::erase_if(reply.awaits, [&](const auto& one) { return !at.rules.contains(one.first); });
  send_replies(host);
}

bool FakeOutput::is_held(size_t host, const Reply& reply) const {
  return std::ranges::any_of(reply.awaits, [&](const auto& one) {
    return world_.now() < hosts_[host].rules.at(one.first).until;
  });
}

bool FakeOutput::is_fenced(size_t host, const StorageItem& item) const {
  const FakeEngine& engine = world_.host(host).engine();
  return std::ranges::any_of(engine.containers(), [&](const auto& one) {
    const FakeEngine::Container& container = one.second;
    return container.fenced && container.info.status == ContainerStatus::kRunning &&
           (&container == engine.unit_task() || std::ranges::count(container.writes, item) != 0);
  });
}

/// The fence drops a frozen container's reply, and TCP repeats it until that container has ended.
void FakeOutput::send_replies(size_t host) {
  std::erase_if(hosts_[host].replies, [&](const Reply& reply) {
    if (containers(host, {reply.item}).empty()) return true;
    if (is_held(host, reply) || is_fenced(host, reply.item)) return false;
    acknowledged(host, reply);
    return true;
  });
}

// --- The copier's side -------------------------------------------------------------------------

void FakeOutput::add_rules(size_t host) {
  if (!has_orders(host) || world_.host(host).frozen()) return;
  for (const OutputOrder& order : hosts_[host].orders) {
    if (hosts_[host].rules.contains(order.id)) continue;
    hosts_[host].rules[order.id] = {
        order,
        order.containers.empty() ? containers(host, order.items)
                                 : std::set(order.containers.begin(), order.containers.end()),
        {order.standbys.begin(), order.standbys.end()},
        world_.now() + rule_lifetime(order)};
  }
}

bool FakeOutput::copier_has_rules(size_t host) const {
  return std::ranges::any_of(hosts_[host].rules,
                             [](const auto& one) { return one.second.of_copier; });
}

bool FakeOutput::wants_round(size_t host, const NodeId& standby, const Items& items) const {
  return std::ranges::any_of(hosts_[host].rules, [&](const auto& one) {
    const Rule& rule = one.second;
    const auto waits = [&](const Reply& reply) {
      // A step later, so that a fault can come between a commit and its round.
      return reply.since < world_.now() && reply.awaits.contains({rule.order.id, standby});
    };
    return rule.of_copier && rule.order.items == items &&
           (rule.awaits.contains(standby) || std::ranges::any_of(hosts_[host].replies, waits));
  });
}

void FakeOutput::round_ended(size_t host, const NodeId& standby, const Items& items) {
  for (auto& [id, rule] : hosts_[host].rules) {
    if (!rule.of_copier || rule.order.items != items) continue;
    rule.awaits.erase(standby);
    for (Reply& reply : hosts_[host].replies) reply.awaits.erase({id, standby});
  }
  send_replies(host);
}

void FakeOutput::copier_ended(size_t host) {
  for (auto& [id, rule] : hosts_[host].rules) rule.of_copier = false;
}

// --- The agent's side, and the kernel's --------------------------------------------------------

void FakeOutput::step(size_t host) {
  const bool has_agent = has_orders(host);
  end_rules(host,
            [&](const Rule& rule) { return !rule.of_copier && !rule.of_watchdog && !has_agent; });
  if (!has_agent || world_.host(host).frozen()) return;
  for (const OutputEvent& event : watch(host))
    world_.host(host).take(
        [event](Node& node, Now now, NodeEffects& out) { node.output(event, now, out); });
}

void FakeOutput::kill_watchdog(size_t host) {
  for (auto& [id, rule] : hosts_[host].rules) rule.of_watchdog = false;
}

std::vector<OutputEvent> FakeOutput::watch(size_t host) {
  using enum OutputEvent::Kind;
  std::vector<OutputEvent> out;
  for (auto& [id, one] : hosts_[host].rules) {
    Rule& rule = one;
    const auto tell = [&](OutputEvent::Kind kind) {
      if (rule.told.insert(kind).second) out.push_back({rule.order.id, kind});
    };
    const auto is_late = [&](const Reply& reply) {
      return awaits_order(reply, rule.order.id) && world_.now() >= reply.since + kLongestReplyWait;
    };
    // Nothing tells the copier of a service's new container.
    const std::set<std::string> running = containers(host, rule.order.items);
    const bool same = rule.order.containers.empty()
                          ? running == rule.containers
                          : std::ranges::includes(running, rule.containers);
    if (!same || !rule.of_copier || world_.now() >= rule.until) tell(kOutdated);
    if (std::ranges::any_of(hosts_[host].replies, is_late)) tell(kLate);
    if (rule.awaits.empty() && rule.told.empty()) tell(kInForce);
    rule.until = world_.now() + rule_lifetime(rule.order);
    rule.of_watchdog = rule.order.announced;
  }
  return out;
}

}  // namespace kith::sim
