#pragma once

#include <list>
#include <memory>

#include "cluster/cluster.h"
#include "cluster/host_calls.h"
#include "io/http_server.h"
#include "io/loop.h"
#include "probes/tag_check.h"

namespace kith {

/// `GET` and `POST /kith/v1/updates`: docs/reference/http-api.md. Neither changes anything.
class UpdatesApi {
 public:
  static constexpr size_t kMaxChecks = 4;  ///< at one time; any more are refused

  UpdatesApi(Loop& loop, Cluster& cluster);
  ~UpdatesApi();
  UpdatesApi(const UpdatesApi&) = delete;
  UpdatesApi& operator=(const UpdatesApi&) = delete;

  void handle(const ExchangePtr& exchange);

 private:
  class Check;

  Loop& loop_;
  Cluster& cluster_;
  std::list<std::unique_ptr<Check>> checks_;
  /// For scheduled updates, which ask for each tag once a day.
  std::map<std::string, std::pair<Instant, RegistryAnswer>> daily_;
  CallbackGuard guard_;
};

}  // namespace kith
