#pragma once

#include <list>
#include <memory>
#include <string>

#include "api/logs/log_query.h"
#include "cluster/cluster.h"
#include "io/http_client.h"
#include "io/http_server.h"
#include "io/loop.h"

namespace kith {

/// What the containers of a service say, on all hosts or on this one, in one answer. What one task
/// says stays in its order; a host or an engine that was away is read on from where it broke off,
/// but for services with a terminal, whose lines bear no stamps, and for containers that were ended
/// and removed meanwhile. Destroying it ends them all.
///
/// A node tells another, in each frame, `TASK STAMP WORDS`; with `-` for a stamp, the words are to
/// be shown as they are.
class LogStreams {
 public:
  static constexpr size_t kMaxStreams = 64;
  /// Tasks of one answer that this host reads at once; those beyond are named in it.
  static constexpr size_t kMaxTasks = 256;

  enum class Reach : uint8_t { kHost, kCluster };

  LogStreams(Loop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster) {}
  ~LogStreams();
  LogStreams(const LogStreams&) = delete;
  LogStreams& operator=(const LogStreams&) = delete;

  /// Answers `exchange`; 503 above kMaxStreams. kHost: only what runs on this node, in frames.
  void open(ExchangePtr exchange, LogQuery query, Reach reach);
  [[nodiscard]] size_t size() const { return streams_.size(); }

 private:
  class Stream;
  [[nodiscard]] bool holds(const Stream* stream) const;
  void drop_later(const Stream* stream);

  Loop& loop_;
  Cluster& cluster_;
  std::list<std::shared_ptr<Stream>> streams_;
  std::shared_ptr<LogStreams*> alive_ = std::make_shared<LogStreams*>(this);
};

}  // namespace kith
