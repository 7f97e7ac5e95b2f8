#pragma once

#include <list>
#include <memory>

#include "cluster/cluster.h"
#include "cluster/host_calls.h"
#include "io/http_server.h"

namespace kith {

/// POST /kith/v1/images/fetch: this host gets the image that a service is about to have.
class ImageFetches {
 public:
  static constexpr size_t kMaxFetches = 16;

  ImageFetches(Loop& loop, Cluster& cluster);
  ~ImageFetches();

  void handle(const ExchangePtr& exchange);

 private:
  struct Fetch;

  void begin(const ExchangePtr& exchange, const ImageRequest& request);

  Loop& loop_;
  Cluster& cluster_;
  std::list<Fetch> fetches_;
  CallbackGuard guard_;
};

}  // namespace kith
