#pragma once

#include "fake_copiers.h"
#include "state/in_place.h"

namespace kith::sim {

/// A host that is protected in place: its owner, each host's containers and gate, and the steps in
/// which an agent records them. The gate is open while the unit's task runs and is not fenced.
/// It checks that one host writes at a time, and that no container starts on data of a later
/// version, or without its image or volumes.
class FakeUnit final : public Checker {
 public:
  FakeUnit(World& world, FakeCopiers& copiers);

  /// Protects the host at first. Later it updates a project, adds a volume or a project, or moves.
  void owner_acts(size_t host, Rng& rng);
  void now_and_then(World& world) override;

 private:
  /// Of one project.
  struct Containers {
    uint64_t version = 0;  ///< of the image, which migrates the data at its start
    std::set<StorageItem> items = {};
    size_t author = 0;
    bool operator==(const Containers&) const = default;
  };
  struct Host {
    std::map<std::string, Containers> docker;
    std::set<uint64_t> images;
    std::string task;  ///< for which the containers were made
    bool fresh = false;
    std::map<StorageItem, Clearance> cleared;
  };

  [[nodiscard]] const FakeEngine::Container* task_on(size_t host) const;
  [[nodiscard]] bool gate_open(size_t host) const;
  [[nodiscard]] const CopySet* set_on(size_t host) const;
  [[nodiscard]] const Containers* definition(size_t host, const std::string& project) const;
  [[nodiscard]] bool cleared(size_t host, size_t peer, const std::vector<StorageItem>& items);
  void compose_up(size_t host, const std::string& project, bool adds_volume);
  void write(size_t host, const Containers& containers);
  void take_over(size_t host, const HostUnit& unit);
  void record(size_t host, const HostUnit& unit);
  [[nodiscard]] HostUnit described(size_t host, HostUnit unit);
  void follow(size_t host, const HostUnit& unit);
  void check_standby(size_t host);
  void check_one_writer(size_t host);

  World& world_;
  FakeCopiers& copiers_;
  Rng rng_;
  const HostUnit names_{"host-sim"};
  std::optional<size_t> origin_;
  std::vector<Host> hosts_;
  std::map<uint64_t, Containers> definitions_;  ///< by the write that stored each
  std::map<uint64_t, uint64_t> versions_;       ///< of each write to a volume
  std::set<std::string> turns_;                 ///< the tasks whose gates have been open
  std::string latest_turn_;
  uint64_t last_version_ = 0;
  Instant next_step_ = Instant::min();
};

}  // namespace kith::sim
