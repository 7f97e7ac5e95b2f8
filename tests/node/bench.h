#pragma once

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "node/controller.h"
#include "node/core.h"

namespace kith::test {

/// Records what would go to other nodes.
struct FakePeers final : PeerPort {
  std::chrono::milliseconds clock_skew() const override { return {}; }
  std::vector<NodeId> lease_messages;
  Ways known_ways;

  void spread(const std::string&, uint64_t, const Bytes&, Now) override {}
  void send(const NodeId&, const Endpoint&, Message, Now) override {}
  void send_lease(const NodeId& to, ByteView) override { lease_messages.push_back(to); }
  void node_removed(const NodeId&) override {}
  void info_changed(const NodeInfo&, Now) override {}
  [[nodiscard]] Result<SharedRing> draft_ring(const KeyEdit&, Now) const override {
    return fail(ErrorCode::kUnavailable, "no keyring here");
  }
  void ring_committed(const SharedRing&, Now) override {}
  [[nodiscard]] const Ways& ways() const override { return known_ways; }
};

struct FakeTasks final : LocalTasks {
  std::vector<TaskRecord> records;
  std::vector<RolloutNote> notes;
  std::vector<LeaseWish> wishes;
  std::vector<Lease> renewals;
  std::vector<std::string> replaced;
  uint64_t version = 1;

  void each_task(const std::function<void(const TaskRecord&)>& visit) const override {
    for (const TaskRecord& task : records) visit(task);
  }
  [[nodiscard]] uint64_t changes() const override { return version; }
  [[nodiscard]] bool listed() const override { return true; }
  [[nodiscard]] std::vector<RolloutNote> rollout_notes() const override { return notes; }
  void replace(std::span<const std::string> ids, std::string_view, Now) override {
    replaced.insert(replaced.end(), ids.begin(), ids.end());
  }
  void attached(const std::string&, const std::vector<Attachment>&) override {}
  [[nodiscard]] std::vector<LeaseWish> lease_wishes() const override { return wishes; }
  void renewed(std::span<const Lease> leases, Now) override {
    renewals.assign(leases.begin(), leases.end());
  }
};

/// Runs controllers on a Core alone: one host that is in sync, whose Docker answers and whose disk
/// takes everything.
struct Bench {
  Bench()
      : core({"test",
              Identity::generate(),
              KeyRing(ClusterKey::generate()),
              "n1",
              {"10.0.0.1", 7400},
              {},
              0,
              true,
              {},
              SwimConfig::lan(),
              1,
              1,
              {}},
             Rng(1), {Instant{}, WallTime{1'790'000'000'000}}) {
    ctx.peers = &peers;
    core.life.synced = core.life.booted = core.life.others_known = true;
    core.engine.handle(EngineUp{}, core.now);
    run();
  }

  template <class Made, class... Arguments>
  Made& add(Arguments&&... arguments) {
    auto made = std::make_shared<Made>(ctx, std::forward<Arguments>(arguments)...);
    core.controllers.push_back(made);
    return *made;
  }

  /// Wakes up every 10 ms.
  void run(Duration time = std::chrono::milliseconds(100)) {
    for (const Instant end = core.now.mono + time; core.now.mono < end;) {
      core.now.mono += std::chrono::milliseconds(10);
      core.now.wall.ms += 10;
      core.self_record.enrol(core.now);
      core.self_record.publish(core.now);
      for (const auto& controller : core.controllers) controller->before_pass(core.now);
      if (core.pass.requested()) core.reconcile(core.now);
      for (const auto& controller : core.controllers) controller->advance(core.now);
      core.edits.advance(core.now);
      for (const Persist& write : std::exchange(core.out.persists, {}))
        core.disk.written(write.id, {}, core.now);
    }
  }

  Result<std::string> ask(Edit edit) {
    const uint64_t id = core.edits.submit(std::move(edit));
    run();
    const auto done = std::ranges::find(core.out.edits, id, &EditDone::edit);
    REQUIRE(done != core.out.edits.end());
    return done->outcome;
  }

  /// As if a peer had sent it.
  void put(const std::string& key, const std::string& body) {
    core.store.change_documents(core.now, [&](DocStore& docs, DocEffects& effects) {
      REQUIRE(docs.put(key, body, core.now, ctx.self(), effects));
    });
  }

  [[nodiscard]] const ServiceDoc& service(const std::string& name) const {
    return *ctx.catalog.services().at(name);
  }

  /// The commands of one type that were given since this was last asked.
  template <class Command>
  std::vector<Command> take() {
    std::vector<Command> found;
    std::erase_if(core.out.commands, [&](const HostCommand& command) {
      const auto* one = std::get_if<Command>(&command);
      if (one != nullptr) found.push_back(*one);
      return one != nullptr;
    });
    return found;
  }

  FakePeers peers;
  FakeTasks tasks;
  Core core;
  Context& ctx = core.context;
};

/// `container` and `rest` are JSON members, each with a leading comma.
inline std::string spec_of(const std::string& name, const std::string& container = "",
                           const std::string& rest = "") {
  return R"({"Name":")" + name + R"(","TaskTemplate":{"ContainerSpec":{"Image":"i")" + container +
         "}}" + rest + "}";
}

}  // namespace kith::test
