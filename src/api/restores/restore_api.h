#pragma once

#include <map>
#include <memory>
#include <string>

#include "cluster/cluster.h"
#include "io/http_server.h"

namespace kith {

class FileLines;
class RestoreSteps;

/// The steps of `kith snapshot restore`: src/snapshots/README.md. The body of each is a
/// RestoreRecord. Each may be repeated, and answers `{"wait": WHY}` if it has to be.
class RestoreApi {
 public:
  RestoreApi(Loop& loop, Cluster& cluster);

  /// The latest record of each project, and what the command has to know of the cluster.
  void list(const ExchangePtr& exchange) const;
  void step(const ExchangePtr& exchange, const std::string& name);

 private:
  static constexpr size_t kMaxListings = 16;
  using Listings = std::map<const HttpExchange*, std::shared_ptr<FileLines>>;

  /// Its record is in the query, and its answer has a line for each file.
  void list_files(const ExchangePtr& exchange);

  Cluster& cluster_;
  std::shared_ptr<RestoreSteps> steps_;
  std::shared_ptr<Listings> listings_ = std::make_shared<Listings>();
};

}  // namespace kith
