#include "copied_hosts.h"

#include <cassert>

namespace kith::sim {

void start_clone(World& world, size_t original, size_t spare, bool live) {
  world.tell(world.host(spare).name() + " is a clone of " + world.host(original).name());
  world.host(spare).copy_machine(world.host(original), live);
  world.start(spare);
}

void start_with_foreign_state(World& world, size_t host, const std::function<void(World&)>& past) {
  SimHost& target = world.host(host);
  World other(world.rng().next(), 1);
  SimHost& source = other.host(0);
  source.hardware = target.hardware;
  source.seeds.clear();
  source.clocks().wall_offset_ms += target.now().wall.ms - source.now().wall.ms;
  other.start(0);
  [[maybe_unused]] const auto took =
      other.run_until([&] { return other.converged(); }, std::chrono::seconds(30));
  assert(took);
  past(other);
  other.run_for(std::chrono::seconds(1));  // all of it is on disk
  world.tell(target.name() + " has the data_dir of another cluster");
  target.become(source);
  world.start(host);
}

void reset_host(World& world, size_t host) {
  world.tell("kith reset on " + world.host(host).name());
  world.host(host).reset();
  world.start(host);
}

void confirm_host(World& world, size_t host, const ClusterKey& key) {
  SimHost& at = world.host(host);
  world.tell("kith confirm on " + at.name());
  at.kill_agent();
  at.confirmed = true;
  at.succeed();
  at.start_agent(key);
}

}  // namespace kith::sim
