// Node: the addresses of containers on overlay networks: the host's index, which its slices follow
// from, and who has which of them.

#include <algorithm>
#include <utility>

#include "node/node.h"

namespace kith {
namespace {

constexpr Duration kClaimPause = std::chrono::seconds(1);
constexpr Duration kMovePause = std::chrono::seconds(10);

/// Of a subnet of the configuration: what every network but a small one has a slice for.
uint32_t last_index(const OverlayConfig& config) {
  NetworkDoc usual;
  usual.subnet = {config.pool.base, config.network_prefix};
  usual.slice_bits = config.node_prefix;
  return kith::last_index(usual);
}

bool has(const std::vector<Attachment>& attachments, const std::string& network, Ipv4 address) {
  return std::ranges::any_of(attachments, [&](const Attachment& one) {
    return one.network == network && one.address == address;
  });
}

/// `networks`: ids of those that this host has containers on, or is to have.
std::string words_of_loss(const std::string& node, uint32_t index, const std::string& winner,
                          const Catalog& catalog, const std::set<std::string>& networks) {
  std::string names;
  for (const auto& [name, network] : catalog.networks())
    if (networks.contains(network->id)) names += (names.empty() ? "" : ", ") + name;
  const std::string lost = "node " + node + " lost index " + std::to_string(index) + " to " +
                           winner + ", whose claim goes before";
  if (names.empty()) return lost + "; no container of it is on an overlay network";
  return lost + ": its containers on overlay networks (" + names +
         ") get other addresses; reach them by name, and correct what has an old address noted "
         "down";
}

}  // namespace

/// Sees to one's own index, once it is known what the others know.
void Node::claim_index(Now now) {
  if (!setup_.has_engine || !synced_ || leaving_ || claiming_ != 0) return;
  if (now.mono < claim_not_before_) return;
  if (!claims_dirty_ && now.mono < claim_.next_deadline()) return;
  claims_dirty_ = false;
  claim_not_before_ = now.mono + look_pause();  // of many that join, each claims one
  const auto before = claim_.index();
  const auto& roster = catalog_.roster();
  IndexClaim::Sight sight{catalog_.claims(),
                          [&](const NodeId& node) { return roster.contains(node); }};
  sight.roster = roster.size();
  sight.most_seen = 2 * swim_.present_count() > roster.size();
  sight.last_index = last_index(setup_.overlay);
  auto claim = claim_.look(sight, now);
  if (before != claim_.index()) dirty_ = true;
  if (before && !claim_.index()) {
    const auto owners = index_owners(catalog_.claims(), sight.rostered);
    const auto winner = owners.find(*before);
    note("node", "index lost", self().docker_id(), setup_.name,
         words_of_loss(
             setup_.name, *before,
             winner == owners.end() ? "another" : "node " + catalog_.name_of(winner->second),
             catalog_, networks_needed()),
         now, {{"index", std::to_string(*before)}});
  }
  if (!claim) return;
  claiming_ = edit(ClaimIndex{std::move(*claim)});
  claim_not_before_ = now.mono;
  if (claiming_ == 0) {  // too many edits wait
    claims_dirty_ = true;
    claim_not_before_ = now.mono + kClaimPause;
  }
}

/// Of two networks with one subnet the elder keeps it. One host sees to that, once it is calm.
void Node::move_displaced_network(Now now) {
  if (!networks_dirty_ || !synced_ || leaving_ || calm_at_ != Instant::min()) return;
  const NetworkDoc* network = displaced(catalog_.networks());
  if (network == nullptr) {
    networks_dirty_ = false;
    return;
  }
  const std::vector<Peer>& peers = swim_.peers();
  if (now.mono < move_not_before_ ||
      std::ranges::any_of(peers, [this](const Peer& peer) { return peer.id < self(); }))
    return;
  move_not_before_ = now.mono + kMovePause;
  const Edit move = MoveNetwork{network->id};
  if (!draft(move, catalog_, docs_, work_, drafting(), now.wall, rng_)) return;  // none is free
  note("network", "subnet", network->id, network->name,
       "network " + network->name + " gets another subnet: an older one has " +
           network->subnet.text() + " too. Its containers get other addresses; reach them by name",
       now);
  edit(move);
}

const Attachment* Node::attachment_to(const std::vector<Attachment>& attachments,
                                      const std::string& network) {
  const auto at = std::ranges::find(attachments, network, &Attachment::network);
  return at == attachments.end() ? nullptr : &*at;
}

/// By what kith itself gives addresses to.
bool Node::allotted(const std::string& network, Ipv4 address) const {
  for (const auto& [id, attachments] : allotted_)
    if (has(attachments, network, address)) return true;
  for (const auto& [key, attachment] : moves_)
    if (attachment.network == network && attachment.address == address) return true;
  bool found = false;
  reconciler_.each_task(
      [&](const TaskRecord& task) { found = found || has(task.attachments, network, address); });
  return found;
}

bool Node::in_use(const std::string& network, Ipv4 address) const {
  const auto holds = [&](const auto& one) { return has(one.attachments, network, address); };
  return allotted(network, address) || std::ranges::any_of(attaching_, holds) ||
         std::ranges::any_of(host_containers_, holds);
}

Result<Attachment> Node::give(const NetworkDoc& network, const AttachWish& wish) {
  const std::string what = "network " + network.name + ": ";
  if (!claim_.index())
    return fail(ErrorCode::kUnavailable,
                what + (claim_.none_free()
                            ? "no node index is free for this host: overlay.network_prefix and "
                              "overlay.node_prefix leave " +
                                  std::to_string(last_index(setup_.overlay)) + " of them"
                            : "this host has no node index yet"));
  const auto slice = slice_of(network, *claim_.index());
  if (!slice)
    return fail(ErrorCode::kInvalid,
                what + "its subnet " + network.subnet.text() + " has no slice for node index " +
                    std::to_string(*claim_.index()) + "; recreate it with a larger --subnet");
  Attachment out{network.id, {}, {}, wish.aliases};
  if (wish.address) {
    if (!container_range(*slice).contains(*wish.address))
      return fail(ErrorCode::kInvalid, what + "address " + wish.address->text() +
                                           " is not of this host's part of it, " + slice->text() +
                                           "; leave --ip out, or name one of that");
    // Another container may have it: a replacement is made while what it replaces still runs, and
    // the engine looks when it starts.
    if (allotted(network.id, *wish.address))
      return fail(ErrorCode::kInvalid, what + "Address already in use: " + wish.address->text());
    out.address = *wish.address;
  } else if (const auto address = giver_.give(network.id, *slice,
                                              [&](Ipv4 one) { return in_use(network.id, one); })) {
    out.address = *address;
  } else {
    return fail(ErrorCode::kTooLarge, what + "all addresses of this host's part of it, " +
                                          slice->text() + ", are in use");
  }
  out.mac = wish.mac.value_or(Mac::of(out.address));
  return out;
}

/// The overlay networks that the service asks for. False: one is not here yet. An error: one cannot
/// be.
Result<bool> Node::add_networks(StartTask& start) {
  const auto spec = parse_service_spec(start.spec_json);
  start.networks.clear();
  if (!spec) return true;
  bool ready = true;
  for (const NetworkRef& ref : spec->networks) {
    const auto network = network_by_id(catalog_.networks(), ref.target);
    if (!network) {
      if (is_docker_id(ref.target)) {
        start.fault = "network " + ref.target + " not found";
        ready = false;
      }
      continue;
    }
    std::vector<Attachment>& allotted = allotted_[start.task_id];
    if (claim_.index())  // it may have been given before the index was lost
      if (const auto slice = slice_of(*network, *claim_.index()))
        std::erase_if(allotted, [&](const Attachment& one) {
          return one.network == network->id && !slice->contains(one.address);
        });
    if (attachment_to(allotted, network->id) == nullptr) {
      auto given = give(*network, {network->id, {}, {}, ref.aliases});
      if (!given && given.error().code != ErrorCode::kUnavailable) return fail(given.error());
      if (!given) start.fault = given.error().message;
      if (!given) return false;
      allotted.push_back(std::move(*given));
      dirty_ = true;
    }
    const Attachment* mine = attachment_to(allotted, network->id);
    start.networks.push_back({network->name, *mine, resolver_address(*network)});
    if (networks_up_.contains(network->id)) continue;
    if (const auto at = network_faults_.find(network->id); at != network_faults_.end())
      return fail(at->second);
    start.fault = "network " + network->name + " did not come up on this host";
    ready = false;
  }
  return ready;
}

void Node::forget_allotted() {
  if (allotted_.empty()) return;
  std::set<std::string> known;
  reconciler_.each_task([&](const TaskRecord& task) { known.insert(task.id); });
  std::erase_if(allotted_, [&](const auto& one) { return !known.contains(one.first); });
}

uint64_t Node::attach(std::vector<AttachWish> wishes, Now now) {
  if (attaching_.size() >= kMaxAttaching) return 0;
  attaching_.push_back({next_attach_, std::move(wishes), now.mono + kNetworkOnItsWay});
  dirty_ = true;
  return next_attach_++;
}

void Node::settle_attaching(Now now) {
  for (Attaching& attaching : attaching_) {
    if (attaching.answered) continue;
    const auto answer = [&](Result<std::vector<Attachment>> outcome) {
      attaching.answered = true;
      attaching.until = outcome ? now.mono + kAttachHold : now.mono;
      out_.attached.push_back({attaching.id, std::move(outcome)});
    };
    std::string lacks;
    for (const AttachWish& wish : attaching.wishes) {
      const auto network = network_by_id(catalog_.networks(), wish.network);
      if (!network) {
        answer(fail(ErrorCode::kNotFound, "network " + wish.network + " not found"));
        break;
      }
      if (attachment_to(attaching.attachments, network->id) == nullptr) {
        auto given = give(*network, wish);
        if (!given &&
            (given.error().code != ErrorCode::kUnavailable || now.mono >= attaching.until)) {
          answer(fail(given.error()));
          break;
        }
        if (!given) lacks = given.error().message;
        if (given) attaching.attachments.push_back(std::move(*given));
      }
      if (networks_up_.contains(network->id)) continue;
      const auto fault = network_faults_.find(network->id);
      lacks = fault != network_faults_.end()
                  ? fault->second
                  : "network " + network->name + " did not come up on this host";
      if (fault == network_faults_.end() && now.mono < attaching.until) continue;
      answer(fail(ErrorCode::kUnavailable, lacks));
      break;
    }
    if (!attaching.answered && lacks.empty()) answer(attaching.attachments);
  }
  std::erase_if(attaching_,
                [&](const Attaching& one) { return one.answered && one.until <= now.mono; });
}

/// From now on the container itself keeps its addresses.
void Node::forget_attached() {
  std::erase_if(attaching_, [&](const Attaching& one) {
    return one.answered && std::ranges::any_of(host_containers_, [&](const HostContainer& made) {
             return std::ranges::all_of(one.attachments, [&](const Attachment& given) {
               return has(made.attachments, given.network, given.address);
             });
           });
  });
}

}  // namespace kith
