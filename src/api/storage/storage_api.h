#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>

#include "api/error.h"
#include "api/storage/storage_json.h"
#include "cluster/cluster.h"
#include "io/http_server.h"
#include "probes/comparisons.h"
#include "probes/survey.h"

namespace kith {

/// Lets that node's agent answer the request.
using Forward = std::function<void(const ExchangePtr&, const NodeId&)>;

/// The routes under /kith/v1/storage and /kith/v1/volumes: docs/reference/http-api.md.
class StorageApi {
 public:
  static constexpr size_t kMaxUnderWay = 16;
  static constexpr size_t kMaxBody = 16 << 20;

  StorageApi(Loop& loop, Cluster& cluster, Forward forward)
      : loop_(loop), cluster_(cluster), forward_(std::move(forward)) {}

  void probe(const ExchangePtr& exchange);
  void compare(const ExchangePtr& exchange);
  void match(const ExchangePtr& exchange);
  void plan(const ExchangePtr& exchange);
  void plan_protection(const ExchangePtr& exchange);
  void writers(const ExchangePtr& exchange);
  /// Answers with an Elsewhere.
  void elsewhere(const ExchangePtr& exchange);
  /// `name`: empty for all.
  void list(const ExchangePtr& exchange, const std::string& name);
  /// `node`: a name or id; empty if there is only one copy.
  void remove(const ExchangePtr& exchange, const std::string& name, const std::string& node,
              bool force);
  /// See ClusterCopies::vacate.
  void set_aside(const ExchangePtr& exchange, const std::string& name);
  /// Lists the kept data of all hosts, or removes some of this host's: see PruneRequest.
  void prune(const ExchangePtr& exchange);

 private:
  struct Pruning;

  /// True if the request names another host, or none that exists, and is dealt with.
  bool pass_on(const ExchangePtr& exchange);
  /// False, and the client is told, if the agent has no storage to ask or too much is under way.
  bool admit(const ExchangePtr& exchange);
  void survey(const StorageQuestion& question, std::function<void(const Survey::Outcome&)> then,
              Duration patience = Survey::kPatience);
  void compare_all(const Comparisons::Wanted& wanted, std::function<void(Comparisons::Found)> then);
  [[nodiscard]] StorageQuestion question_about(const std::string& name, bool sizes) const;
  void remove_copy(const ExchangePtr& exchange, const VolumeCopy& copy);
  /// A Docker volume of any host, or what this host's copier holds.
  void delete_copy(const VolumeCopy& copy, std::function<void(Answer<void>)> done);
  void prune_standbys(const std::shared_ptr<Pruning>& pruning, std::vector<PruneVerdict*> going);
  void prune_next(const std::shared_ptr<Pruning>& pruning);

  Loop& loop_;
  Cluster& cluster_;
  Forward forward_;
  std::list<std::unique_ptr<Survey>> surveys_;
  std::list<std::unique_ptr<Comparisons>> comparisons_;
  std::list<HttpCall> removals_;
  std::list<HttpCall> listings_;  ///< of other hosts' images
};

}  // namespace kith
