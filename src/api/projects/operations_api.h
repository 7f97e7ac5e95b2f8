#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "cluster/host_calls.h"
#include "io/http_server.h"

namespace kith {

/// The routes that begin, show and cancel operations: docs/reference/http-api.md.
class OperationsApi {
 public:
  using Forward = std::function<void(const ExchangePtr&, const NodeId&)>;

  OperationsApi(Loop& loop, Cluster& cluster, Forward forward)
      : loop_(loop), cluster_(cluster), forward_(std::move(forward)) {}

  /// GET operations[?project=]: oldest first.
  void list(const ExchangePtr& exchange) const;
  /// POST operations[?dry_run=1]: one record a line, which begin together or not at all. The answer
  /// is a line with their IDs. That to a command stays open, and its end is the command's.
  void begin(const ExchangePtr& exchange);
  /// POST operations/{id}/{done,undo,drop}
  void signal(const ExchangePtr& exchange, const std::string& id, const std::string& word);
  /// DELETE operations?project=
  void cancel(const ExchangePtr& exchange);

  /// POST projects/drill?name=: begins a drill on the project's primary, unless one runs.
  void drill(const ExchangePtr& exchange);
  /// GET projects/drill?name=: the last one, or null.
  void last_drill(const ExchangePtr& exchange) const;
  /// POST projects/update?name=: begins the update of a protected host's project on its primary.
  void update(const ExchangePtr& exchange);
  /// GET projects/places?name=[&to=NODE]: projects/places.h.
  void places(const ExchangePtr& exchange) const;

 private:
  static constexpr size_t kMaxBatch = 256;  ///< operations of one request
  struct PortTrial;

  /// A move with devices first has the hosts asked for theirs.
  void check_and_begin(const ExchangePtr& exchange, std::vector<Operation> operations);
  void begin_all(const ExchangePtr& exchange, std::vector<Operation> operations);
  void try_drill(const ExchangePtr& exchange);
  void begin_update(const ExchangePtr& exchange, UpdateOrder asked, Duration patience,
                    std::string_view pins);
  void begin_drill(const ExchangePtr& exchange, Operation drill);

  Loop& loop_;
  Cluster& cluster_;
  Forward forward_;
  std::map<std::string, std::shared_ptr<PortTrial>> trials_;  ///< by project
  std::map<std::string, ExchangePtr> commands_;               ///< by the ID of their operations
  CallbackGuard guard_;
};

}  // namespace kith
