#pragma once

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "engine/reconcile.h"

namespace kith::test {

/// One node that knows one service `web` of one slot, and is its target.
struct Bench {
  Bench() : reconciler(me(), "pi", {}, Rng(1)) {
    doc.id = "web-1";
    doc.name = "web";
    doc.spec_json = "{}";
  }
  static NodeId me() {
    NodeId id;
    id.key[0] = 1;
    return id;
  }
  [[nodiscard]] Now clock() const { return {now, {}}; }
  void begin() { effects = {}; }
  void tell(const HostEvent& event) {
    begin();
    reconciler.handle(event, clock(), effects);
    supply_images();
  }
  void update() {
    begin();
    Situation view;
    view.synced = synced;
    if (unreadable) view.unreadable = {"web"};
    if (!removed) view.services["web"] = std::make_shared<const ServiceDoc>(doc);
    for (const ServiceDoc& other : others)
      view.services[other.name] = std::make_shared<const ServiceDoc>(other);
    view.slots[slot] = facts;
    if (rollout.id == doc.rollout && !doc.rollout.none())
      view.rollouts["web"] = std::make_shared<const RolloutDoc>(rollout);
    auto tasks = std::make_shared<TaskIndex>();
    auto nodes = std::make_shared<NodeMap<Liveness>>();
    for (const auto& peer : peers) {
      tasks->set(peer, 1);
      (*nodes)[peer->node] = Liveness::kAlive;
    }
    view.tasks = tasks;
    view.nodes = nodes;
    reconciler.update(std::move(view), clock(), effects);
    supply_images();
  }
  /// Updates the service to another generation, of which nothing is known yet.
  void roll(Generation generation, bool back = false) {
    doc.previous_generation = doc.generation;
    doc.previous_json = doc.spec_json;
    doc.generation = generation;
    doc.rolled_back = back;
    doc.rollout.stamp.value += 1;
    rollout = {};
    rollout.id = doc.rollout;
    update();
  }
  void pass(Duration time) {
    now += time;
    begin();
    reconciler.advance(clock(), effects);
    supply_images();
  }
  void supply_images() {
    if (!has_images) return;
    for (const PrepareImage& image : sent<PrepareImage>())
      reconciler.handle(TaskProgress{image.task_id, TaskState::kReady, {}, {}, 0, {}, {}}, clock(),
                        effects);
  }
  template <class Command>
  [[nodiscard]] std::vector<Command> sent() const {
    std::vector<Command> all;
    for (const HostCommand& command : effects.commands)
      if (const auto* one = std::get_if<Command>(&command)) all.push_back(*one);
    return all;
  }
  [[nodiscard]] static ContainerInfo container(const std::string& id, Term term,
                                               ContainerStatus status) {
    ContainerInfo info;
    info.container_id = "c-" + id;
    info.task_id = id;
    info.slot = {"web", 1, {}};
    info.service_id = "web-1";
    info.generation = 1;
    info.term = term;
    info.status = status;
    info.exit_code = status == ContainerStatus::kExited ? 1 : 0;
    return info;
  }
  void up(std::vector<ContainerInfo> containers = {}) {
    tell(EngineUp{});
    REQUIRE(sent<ListTasks>().size() == 1);
    tell(Inventory{std::move(containers)});
  }
  /// Runs web.1 and gives its task id.
  std::string run() {
    up();
    facts.target = me();
    update();
    REQUIRE(sent<StartTask>().size() == 1);
    const std::string id = sent<StartTask>()[0].task_id;
    running(id);
    return id;
  }
  void running(const std::string& id) {
    TaskProgress progress;
    progress.task_id = id;
    progress.state = TaskState::kRunning;
    progress.container_id = "c-" + id;
    tell(progress);
  }

  Instant now{std::chrono::seconds(1000)};
  ServiceDoc doc;
  std::vector<ServiceDoc> others;
  SlotKey slot{"web", 1, {}};
  SlotFacts facts;
  std::vector<std::shared_ptr<const TaskRecord>> peers;
  RolloutDoc rollout;
  bool synced = true;
  bool removed = false;
  bool has_images = true;  ///< every PrepareImage succeeds at once
  bool unreadable = false;
  Reconciler reconciler;
  ReconcileEffects effects;
};

}  // namespace kith::test
