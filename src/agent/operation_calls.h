#pragma once

#include <functional>
#include <future>
#include <map>
#include <memory>
#include <string>

#include "cluster/cluster.h"
#include "io/http_client.h"
#include "io/timer.h"
#include "node/node_io.h"

namespace kith {
namespace op {
struct RequestPoint;
}

/// Performs the actions of operations that are no edits: requests to hosts, probes of ports, and
/// work on this host's Docker.
class OperationCalls {
 public:
  /// Never from within `run`. kUnavailable: there was no answer.
  using Answered = std::function<void(uint64_t call, Result<std::string> answer)>;

  /// `socket`: that of this agent's API.
  OperationCalls(Loop& loop, Cluster& cluster, std::string socket, std::string docker_socket,
                 Answered answered);
  ~OperationCalls();

  void run(const OperationCall& call);

 private:
  struct Running {
    HttpCall request = {};
    std::shared_ptr<void> probe = {};
    std::future<Result<std::string>> work = {};
  };

  void request(uint64_t call, const NodeId& host, HttpRequest asked, Duration timeout);
  void request_point(uint64_t call, const op::RequestPoint& point);
  void work(const OperationCall& call);
  void collect();
  void answer(uint64_t call, Result<std::string> outcome);

  Loop& loop_;
  Cluster& cluster_;
  std::string socket_;
  std::string docker_socket_;
  Answered answered_;
  std::map<uint64_t, Running> running_;
  Timer poll_;
};

}  // namespace kith
