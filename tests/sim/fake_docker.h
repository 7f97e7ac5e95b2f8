#pragma once

#include <functional>

#include "protected_host/effects.h"

namespace kith::sim {

/// The volumes and folders of one host.
class FakePlaces {
 public:
  virtual ~FakePlaces() = default;

  [[nodiscard]] virtual protected_host::PathFacts look(const std::string& path) const = 0;
  [[nodiscard]] virtual std::map<std::string, protected_host::DockerView::Volume> volumes()
      const = 0;
  /// Creates a mount's source that is missing, as Docker does. Fails on a standby's marker.
  [[nodiscard]] virtual Status provide(const StorageItem& item) = 0;
  virtual void remove_volume(const std::string& name) = 0;
  [[nodiscard]] virtual Result<protected_host::Definition> definition(
      const StorageItem& item) const = 0;
  /// Nothing: the file is removed.
  [[nodiscard]] virtual Status store(
      const StorageItem& item, const std::optional<protected_host::Definition>& definition) = 0;
};

/// A project whose service `db` has the mounts. With a port it also has `web`, which needs `db`.
struct ComposeFile {
  std::string project;
  std::string folder = {};
  uint64_t version = 1;  ///< of the image of `db`, which migrates the data at its start
  std::map<StorageItem, bool> mounts = {};  ///< true: writable
  uint16_t port = 0;
  bool operator==(const ComposeFile&) const = default;

  [[nodiscard]] UnitImage image() const;
  [[nodiscard]] std::vector<protected_host::Inspected> containers() const;
};
[[nodiscard]] uint64_t version_of(const protected_host::Container& container);

/// One host's Docker with its owner's containers, and the gate and the watchdog of one unit.
class FakeDocker {
 public:
  using Inspected = protected_host::Inspected;

  struct Events {
    std::function<void()> changed = [] {};
    /// The gate has let it through. Its start may still fail.
    std::function<void(const Inspected&)> passed = [](const Inspected&) {};
    std::function<void(const Inspected&)> started = [](const Inspected&) {};
    /// It has got SIGTERM, and can still write.
    std::function<void(const Inspected&)> stopping = [](const Inspected&) {};
  } events;

  FakeDocker(std::string host, FakePlaces& disks) : places(disks), host_(std::move(host)) {}

  // --- Docker's API ----------------------------------------------------------------------------
  [[nodiscard]] const std::map<std::string, Inspected>& containers() const {
    return view_.containers;
  }
  [[nodiscard]] std::vector<std::string> ids_of(const std::string& project) const;
  [[nodiscard]] protected_host::DockerView view() const;
  /// A container that runs does.
  [[nodiscard]] bool mounts(const StorageItem& item) const;
  /// Any container mounts it.
  [[nodiscard]] bool holds(const StorageItem& item) const;
  /// Gives the ID.
  [[nodiscard]] Result<std::string> create(Inspected container);
  [[nodiscard]] const std::map<std::string, protected_host::DockerView::Network>& networks() const {
    return view_.networks;
  }
  /// `preparation`: its kPreparedLabel.
  void create_network(const std::string& name, const std::string& preparation = {});
  /// It stays while any container is on it.
  void remove_network(const std::string& name);
  [[nodiscard]] Status start(const std::string& id);
  void stop(const std::string& id, int exit_code = 0);
  /// Fails if it runs.
  [[nodiscard]] Status remove(const std::string& id);

  // --- The owner's commands --------------------------------------------------------------------
  /// It pulls the image. `starts` false: `compose create`.
  Status compose_up(const ComposeFile& file, bool starts = true);
  void compose_stop(const std::string& project);
  void compose_down(const std::string& project);
  void prune_containers();
  void prune_networks();
  /// False if all are in use.
  bool prune_images();

  // --- The host --------------------------------------------------------------------------------
  /// `orderly`: the containers get SIGTERM.
  void stop_daemon(bool orderly);
  /// It starts the containers that have a restart policy.
  void start_daemon();
  void lose_power();

  // --- The watchdog ----------------------------------------------------------------------------
  void give_permit();
  void remove_permit() { permitted_ = permitted_ && frozen_; }
  /// It shuts the permit, and freezes what has passed the gate.
  void set_frozen(bool frozen) { frozen_ = frozen; }
  /// It takes the permit away, and kills what has passed the gate.
  void end_group();
  [[nodiscard]] bool has_permit() const { return permitted_; }
  [[nodiscard]] bool gate_open() const { return permitted_ && !frozen_; }
  /// It runs, and is not frozen.
  [[nodiscard]] bool works(const Inspected& container) const;
  [[nodiscard]] bool up() const { return up_; }

  FakePlaces& places;
  std::function<WallTime()> clock = [] { return WallTime{}; };
  std::set<std::string> images;  ///< keys
  std::map<std::string, UnitImage> tags;
  std::set<uint16_t> taken_ports;  ///< by other programs
  /// By project: the grace period of its containers, which use all of it.
  std::map<std::string, Duration> slow_stops;
  bool shutting_down = false;
  /// For the checker: the IDs of the networks that were created ahead, and have not been needed.
  std::set<std::string> ahead;
  // On the disk.
  std::vector<protected_host::GateRule> gate;
  std::map<std::string, protected_host::UnitMemory> memory;
  // In /run.
  protected_host::UnitMarks marks;  ///< without the permit
  std::map<StorageItem, Clearance> clearances;

 private:
  [[nodiscard]] Status pass_gate(const Inspected& container);

  std::string host_;
  protected_host::DockerView view_;  ///< without the volumes
  std::set<std::string> stopped_by_hand_;
  uint64_t last_id_ = 0;
  bool up_ = true;
  bool permitted_ = false;
  bool frozen_ = false;
};

}  // namespace kith::sim
