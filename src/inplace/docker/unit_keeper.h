#pragma once

#include "inplace/ailments.h"
#include "inplace/docker/orders.h"
#include "inplace/docker/recreation.h"
#include "inplace/docker/starter.h"

namespace kith::inplace {

/// What a host must remember of a unit through a boot.
struct UnitMemory {
  GateRule served = {};  ///< these containers here are the unit's
  /// Outside containers that use its data, and were stopped with it.
  std::set<std::string> held = {};
  bool operator==(const UnitMemory&) const = default;
};

/// Records, creates, starts and stops one unit's containers on this host. Its calls block.
class UnitKeeper {
 public:
  struct Site {
    DockerState& docker;
    std::string author;
    std::string address;
    /// Stores all UnitMemory, and brings the gate up to date with it.
    std::function<Status()> commit;
  };

  UnitKeeper(const Site& site, const std::string& unit, UnitMemory& memory)
      : site_(site), files_(unit), memory_(memory), starter_(site.docker, files_.owed) {}

  /// Before Docker is read: only the containers that it lists by then are sure to be seen.
  void begin_pass();
  /// It can be repeated.
  [[nodiscard]] Result<UnitCandidates> carry_out(const UnitOrder& order);
  [[nodiscard]] Instant next_deadline() const;

 private:
  /// Whose doing a stop is.
  enum class Stops : uint8_t { kNotOwners, kOwnersIfLasting, kOwners };

  void load(const UnitOrder& order);
  [[nodiscard]] Status store(const HostUnit& unit, const std::string& project, Definition next);
  [[nodiscard]] Status own(const UnitOrder& order);
  [[nodiscard]] Status create(const UnitOrder& order, const std::set<std::string>* only);
  [[nodiscard]] Status prepare(const UnitOrder& order);
  [[nodiscard]] Result<UnitCandidates> serve(const UnitOrder& order);
  [[nodiscard]] Status stop(const UnitOrder& order);
  [[nodiscard]] Status end(const UnitOrder& order);
  [[nodiscard]] Result<UnitCandidates> record(const UnitOrder& order, Stops stops);
  [[nodiscard]] Status keep(const UnitOrder& order, const std::string& project, Definition next,
                            Stops stops);
  void clear(const UnitOrder& order, const std::string& project);
  void withdraw(const StorageItem& definition);
  [[nodiscard]] Status start_owed();
  [[nodiscard]] const Container* recorded(const std::string& id) const;

  const Site& site_;
  const UnitFiles files_;
  UnitMemory& memory_;
  Starter starter_;
  Ailments ailments_;
  std::string recorded_stop_;  ///< a task's ID
  std::string author_;         ///< of the definitions that describe the containers here
  std::set<std::string> fresh_;
  bool was_open_ = false;       ///< the gate, before Docker was read
  bool awaits_permit_ = false;  ///< to start containers; the watchdog gives it without a word
  Definitions definitions_;     ///< as they are on disk
  Troubles unreadable_;
  Troubles uncreated_;
  std::map<std::string, Instant> stopping_;  ///< projects with a stop that does not count yet
  std::map<StorageItem, Clearance> cleared_;
  std::set<std::string> examined_;  ///< containers, for injected files
  Instant create_at_ = Instant::min();
};

}  // namespace kith::inplace
