#pragma once

#include <map>
#include <memory>
#include <string>

#include "cluster/host_calls.h"
#include "io/timer.h"
#include "snapshots/point_choice.h"

namespace kith {

/// Each stack and protected host that has data with a standby, and each project of such a host.
[[nodiscard]] std::vector<PointSubject> point_subjects(Cluster& cluster);

/// Gives the copier the definitions of the projects that this host is a standby of, so that each
/// restore point has those of its time.
class PointNotes {
 public:
  PointNotes(Loop& loop, Cluster& cluster);

 private:
  struct Known {
    std::vector<StorageItem> items;
    uint64_t digest = 0;  ///< of the definitions and the key
    PointNote note;
    Instant sent = Instant::min();
  };

  void look();
  void read_definitions(const std::map<std::string, std::vector<StorageItem>>& wanted);

  Cluster& cluster_;
  std::map<std::string, Known> known_;  ///< by project
  std::vector<StorageItem> standing_by_;
  bool outdated_ = true;
  Instant read_at_ = Instant::min();
  Timer timer_;
  std::unique_ptr<Cluster::Subscription> events_;
};

}  // namespace kith
