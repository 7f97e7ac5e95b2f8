#include "fake_calls.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/json.h"
#include "failover/policy.h"
#include "node/store/listed_volumes.h"

namespace kith::sim {
namespace {

constexpr Duration kCallLatency = std::chrono::milliseconds(3);
constexpr Duration kCallPatience = std::chrono::seconds(60);
constexpr Duration kPingPatience = std::chrono::seconds(3);
constexpr Duration kLocalWorkTakes = std::chrono::milliseconds(400);

bool believes_up(const SimHost& viewer, const NodeId& other) {
  return viewer.agent_up() &&
         std::ranges::any_of(viewer.node().work().nodes(), [&](const NodeView& node) {
           return node.id == other && is_reachable(node);
         });
}

/// What is left of an error in an HTTP status.
Result<std::string> over_http(Result<std::string> answer) {
  if (answer || answer.error().code == ErrorCode::kNotFound ||
      answer.error().code == ErrorCode::kConflict)
    return answer;
  return fail(ErrorCode::kFailed, answer.error().message);
}

}  // namespace

FakeCalls::FakeCalls(World& world, FakeCopiers& copiers)
    : Checker("calls"),
      compose(world.size()),
      restores(world, copiers, *this),
      world_(world),
      clients_(world.size()) {
  for (size_t host = 0; host < world.size(); ++host) {
    world.host(host).calls = std::bind_front(&FakeCalls::run, this, host);
    world.host(host).images = std::bind_front(&FakeCalls::provide_image, this, host);
  }
}

void FakeCalls::provide_image(size_t host, const ImageCommand& command) {
  if (std::holds_alternative<CancelFetch>(command)) return;
  const ImageEvent answer = std::holds_alternative<ListImages>(command)
                                ? ImageEvent(ImageList{std::vector<FetchedImage>()})
                                : ImageFetched{ImageFetched::Outcome::kPresent};
  world_.at(kCallLatency, [&at = world_.host(host), life = world_.host(host).lives(), answer] {
    if (at.lives() == life)
      at.take([answer](Node& node, Now now, NodeEffects& out) { node.images(answer, now, out); });
  });
}

void FakeCalls::submit(size_t host, Edit edit, Reply reply) {
  ++clients_[host];
  until([this, host, life = world_.host(host).lives(), reply = std::move(reply),
         answer = world_.edit(host, std::move(edit))] {
    const bool lives = world_.host(host).agent_up() && world_.host(host).lives() == life;
    if (lives && !answer->done) return false;
    --clients_[host];
    if (lives) reply(answer->result ? Result<std::string>(*answer->result) : fail(*answer->error));
    return true;
  });
}

void FakeCalls::stepped(World& world, size_t host) {
  FakeCompose& containers = compose[host];
  containers.runs = world.host(host).up() && (containers.runs || containers.restarts);
  if (!world.host(host).up()) restores.lose_power(host);
}

void FakeCalls::now_and_then(World& /*world*/) {
  for (auto poll = polls_.begin(); poll != polls_.end();)
    poll = (*poll)() ? polls_.erase(poll) : std::next(poll);
}

void FakeCalls::run(size_t host, const OperationCall& call) {
  const op::Action& action = call.what->action;
  called(host, action);
  const uint64_t life = world_.host(host).lives();
  const auto lives = [this, host, life] { return world_.host(host).lives() == life; };
  const Reply reply = [this, host, lives, call](const Result<std::string>& answer) {
    if (lives()) performed(host, call.what->action, answer);
    world_.at(kCallLatency, [this, host, lives, id = call.id, answer] {
      if (lives())
        world_.host(host).take(
            [id, answer](Node& node, Now now, NodeEffects&) { node.answered(id, answer, now); });
    });
  };
  if (const auto* asked = std::get_if<op::RequestMove>(&action)) {
    request(host, host, kCallPatience, std::bind_front(&FakeCalls::move, this, host, *asked),
            reply);
  } else if (const auto* ping = std::get_if<op::Ping>(&action)) {
    request(
        host, *world_.index_of(ping->host), kPingPatience, [](const Reply& done) { done("[]"); },
        reply);
  } else if (const auto* step = std::get_if<op::RestoreCall>(&action)) {
    const size_t to = *world_.index_of(step->host);
    const auto take = [this, to, asked = *step](const Reply& done) {
      restores.take(to, asked, [done](const Result<std::string>& answer) {
        const bool waits = !answer && answer.error().code == ErrorCode::kUnavailable;
        done(waits ? dump({{"wait", answer.error().message}}) : over_http(answer));
      });
    };
    request(host, to, std::max(step->patience, kCallPatience), take, reply);
  } else if (const auto* port = std::get_if<op::ProbePort>(&action)) {
    reply(std::to_string(static_cast<int>(probe(*world_.index_of(port->host)))));
  } else {
    world_.at(kLocalWorkTakes, [this, host, lives, reply, work = std::get<op::LocalWork>(action)] {
      if (lives()) reply(work_locally(host, work));
    });
  }
}

/// A host without power says nothing, so its caller waits until it is known to be down.
void FakeCalls::request(size_t from, size_t to, Duration patience, Work work, Reply reply) {
  const auto open = std::make_shared<Reply>(std::move(reply));
  const Reply once = [open](const Result<std::string>& answer) {
    if (const Reply first = std::exchange(*open, nullptr)) first(answer);
  };
  const SimHost& server = world_.host(to);
  const auto serves = [&server, life = server.lives()] {
    return server.agent_up() && server.lives() == life;
  };
  world_.at(kCallLatency, [serves, once, work = std::move(work)] {
    if (serves()) work(once);
  });
  until([this, from, &server, serves, open, once, end = world_.now() + patience] {
    const bool hopes = serves() || (!server.up() && believes_up(world_.host(from), server.id()));
    if (*open && hopes && world_.now() < end) return false;
    once(fail(ErrorCode::kUnavailable, server.name() + " does not answer"));
    return true;
  });
}

/// As NativeApi::move.
void FakeCalls::move(size_t host, const op::RequestMove& move, const Reply& reply) {
  const Node& node = world_.host(host).node();
  const size_t target = *world_.index_of(move.to);
  const bool with_data = moves_by_home(move.slot, node.catalog(), node.work()) ||
                         has_volumes_to_carry(move.slot, move.to, node.catalog(), node.work());
  const bool knows_more =
      believes_up(world_.host(host), move.to) && node.catalog().copies().contains(move.to);
  const Reply answer = [reply](const Result<std::string>& got) { reply(over_http(got)); };
  if (target != host && (!with_data || knows_more))
    return request(host, target, kCallPatience,
                   std::bind_front(&FakeCalls::move, this, target, move), answer);
  if (!with_data)
    return world_.host(host).take([answer, slot = move.slot](Node& own, Now now, NodeEffects&) {
      const Status begun = own.take_over(slot, now);
      answer(begun ? Result<std::string>("{}") : fail(begun.error()));
    });
  submit(host, MoveSlot{move.slot, move.to, false, {move.binds.begin(), move.binds.end()}},
         [answer](const Result<std::string>& outcome) {
           if (!outcome) return answer(outcome);
           const auto transfer = transfer_from_json(*outcome);
           answer(transfer ? dump({{"data", {{"move", transfer->decisions}}}}) : "{}");
         });
}

PortAnswer FakeCalls::probe(size_t host) const {
  const bool serves = std::ranges::any_of(
      world_.host(host).engine().running(),
      [](const ContainerInfo* one) { return one->slot.service.ends_with("_web"); });
  return serves ? PortAnswer::kServes : PortAnswer::kClosed;
}

/// As do_local_work.
Result<std::string> FakeCalls::work_locally(size_t host, const op::LocalWork& work) {
  using enum op::LocalWork::Job;
  FakeCompose& containers = compose[host];
  if (work.job != kRelease && !work.way_back.takes_over) return std::string();
  if (work.job == kRetire) return containers = {.retired = true}, std::string();
  for (const auto& [id, container] : world_.host(host).engine().containers())
    if (std::ranges::count(work.services, container.info.slot.service) != 0)
      return fail(ErrorCode::kUnavailable,
                  "a container of " + container.info.slot.service + " is still on this host");
  if (work.job == kRelease) return containers = {}, std::string();
  if (containers.retired) return fail("cannot restore its containers");
  containers = {.runs = true, .restarts = true};
  return std::string("Started its containers\n");
}

}  // namespace kith::sim
