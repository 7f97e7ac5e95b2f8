#pragma once

#include <cstddef>
#include <map>
#include <vector>

#include "failover/forecast.h"
#include "fake_copiers.h"

namespace kith::sim {

/// Compares the forecast with the outcome of a crash. A forecast may err on the safe side, so a
/// task that it gives up on is only counted.
class ForecastChecker final : public Checker {
 public:
  ForecastChecker() : Checker("forecast") {}

  /// Crashes one host for good, and then another if two are left. It does nothing unless the world
  /// has settled. It runs the world, so no checker may call it.
  void lose_hosts(World& world, const FakeCopiers& copiers);

 private:
  /// A running task that is forecast to go on, or to start on another host.
  struct Survivor {
    SlotKey slot;
    Duration within{};  ///< zero: it runs on another host than the lost one
    bool grouped = false;
    std::map<StorageItem, Folder> standby = {};  ///< what it must start on
  };

  void lose_host(World& world, const FakeCopiers& copiers, Rng& rng);
  [[nodiscard]] std::vector<Survivor> read_forecast(World& world, const FakeCopiers& copiers,
                                                    size_t viewer, size_t lost);
  [[nodiscard]] std::map<StorageItem, Folder> promised_data(World& world,
                                                            const FakeCopiers& copiers,
                                                            const TaskFate& fate);
  void judge(World& world, const FakeCopiers& copiers, const Survivor& survivor, size_t lost);
};

}  // namespace kith::sim
