#pragma once

#include <list>
#include <memory>

#include "io/http_server.h"
#include "snapshots/restic/point_notes.h"

namespace kith {

/// `GET /kith/v1/points`, and `POST` to `describe` and `take` below that:
/// docs/reference/http-api.md.
class PointsApi {
 public:
  static constexpr size_t kMaxListings = 32;  ///< at one time

  PointsApi(Loop& loop, Cluster& cluster);
  ~PointsApi();
  PointsApi(const PointsApi&) = delete;
  PointsApi& operator=(const PointsApi&) = delete;

  void list(const ExchangePtr& exchange);
  /// kDescribe or kTake.
  void ask_copier(const ExchangePtr& exchange, PointOrder::Step step);

 private:
  struct Listing;

  void add(Listing& listing, const NodeEntry& host, const Result<PointAnswer>& answer);
  void finish(Listing& listing);

  Loop& loop_;
  Cluster& cluster_;
  PointNotes notes_;
  std::list<Listing> listings_;
  CallbackGuard guard_;
};

}  // namespace kith
