#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "history/sight.h"
#include "membership/swim.h"
#include "node/store/catalog.h"
#include "projects/operations/operation.h"
#include "projects/promotions.h"

namespace kith {

class DocStore;
class ObservedStore;
class Work;

/// Turns what a node knows into what the recorder of the history sees: src/history/README.md.
class HistorySight {
 public:
  /// All of it must outlive this object.
  struct Input {
    const NodeId& self;
    const Catalog& catalog;
    const Work& work;
    const Swim& members;
    const ObservedStore& observed;
    const DocStore& documents;
    // By unit and project, from this host's Docker. Empty on a witness.
    std::function<WallTime(const std::string&, const std::string&)> started = {};
    std::function<bool(const std::string&, const std::string&)> has_ended = {};
  };

  /// `started`: when the agent did.
  HistorySight(Input input, Instant started) : in_(std::move(input)), started_(started) {}

  /// `skew`: by which most hosts find this host's clock ahead.
  [[nodiscard]] history::Sight see(Now now, std::chrono::milliseconds skew);
  /// As of the last sight.
  [[nodiscard]] bool lacks_docker() const { return failed_.contains({in_.self, ""}); }

 private:
  /// One service in one sight.
  struct Service {
    const ServiceDoc& service;
    const CopySet* set;
    NodeId home;
    bool has_data;
    std::map<std::string, WorkloadData> data;  ///< of that set
  };

  void read_records();
  void see_hosts(history::Sight& sight, Now now) const;
  void see_failures(const history::Sight& sight);
  void see_service(history::Sight& sight, const ServiceDoc& service);
  void see_action(history::Sight::Workload& workload, const Service& of,
                  const std::string& member) const;
  void see_data(history::Sight::Workload& workload, const Service& of,
                const std::string& key) const;
  void see_losses(history::Sight& sight, const Service& of, const std::string& key,
                  const std::string& member) const;
  [[nodiscard]] const Promotion* promotion_on(const NodeId& host, const std::string& key) const;
  [[nodiscard]] bool is_lost_history(const KeptCopy& kept, const CopySet& set) const;

  Input in_;
  Instant started_;
  int64_t skew_ms_ = 0;
  std::vector<uint64_t> versions_;  ///< of the records that the next two were read from
  std::map<NodeId, Promotions> promotions_;
  std::vector<Operation> operations_;
  /// By host and workload: the agent's age when its data failed. Without a workload: its Docker.
  std::map<std::pair<NodeId, std::string>, int64_t> failed_;
};

}  // namespace kith
