#pragma once

#include <functional>
#include <memory>
#include <string>

#include "cluster/cluster.h"
#include "io/http_server.h"

namespace kith {

class ImageResolver;

/// The routes below /kith/v1/snapshots: docs/reference/http-api.md. It owns the driver.
class SnapshotsApi {
 public:
  using Forward = std::function<void(const ExchangePtr&, const NodeId&)>;

  SnapshotsApi(Loop& loop, Cluster& cluster, ImageResolver& images, Forward forward);
  ~SnapshotsApi();

  /// `what`: the rest of the path.
  void handle(const ExchangePtr& exchange, const std::string& what);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kith
