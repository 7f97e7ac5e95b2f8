#pragma once

#include "fake_copiers.h"
#include "people.h"
#include "scenario.h"

namespace kith::sim {

/// A cluster in which one service runs and, if it asks for that, has current standbys.
struct Copied {
  Copied(uint64_t seed, size_t hosts, const std::string& service, uint32_t copies = 2)
      : world(seed, hosts),
        copiers(add_copiers(world)),
        name(service),
        item{StorageItem::Kind::kVolume, service} {
    world.start_all();
    REQUIRE(world.run_until([&] { return world.converged(); }, 30s));
    world.run_for(25s);
    REQUIRE(world.ask(0, CreateService{people::copied_spec(name, copies)}).result);
    world.run_for(45s);
    REQUIRE(where().size() == 1);
    first = where().front();
    REQUIRE(standbys().size() == copies - 1);
    second = copies > 1 ? standbys().front() : (first + 1) % hosts;
  }
  ~Copied() { sound(world); }

  std::vector<size_t> where() const { return world.running()[{name, 1, {}}]; }
  std::vector<size_t> standbys() const {
    std::vector<size_t> out;
    for (size_t host = 0; host < world.size(); ++host)
      if (const auto& all = copiers.disk(host).standbys;
          world.host(host).up() && all.contains(item) && !all.at(item).torn)
        out.push_back(host);
    return out;
  }
  Folder data(size_t host) const { return copiers.disk(host).volumes.at(item); }
  Answer move(size_t to, bool no_copy = false) {
    return world.ask(to, MoveSlot{{name, 1, {}}, world.host(to).id(), no_copy});
  }
  Duration comes_to(size_t host, Duration limit = 20s) {
    return within(world, limit, name + " runs on " + world.host(host).name(),
                  [&] { return where() == std::vector{host}; });
  }
  void reboot(size_t host) {
    world.host(host).boot();
    world.start(host);
  }
  bool lists_a_conflict(size_t viewer) const {
    return std::ranges::any_of(
        world.host(viewer).node().conflicts(),
        [&](const ConflictEntry& one) { return one.key.starts_with("volume/" + name + "@"); });
  }

  World world;
  FakeCopiers& copiers;
  std::string name;
  StorageItem item;
  size_t first = 0;
  size_t second = 0;
};

}  // namespace kith::sim
