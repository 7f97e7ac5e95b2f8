#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/usage/readings.h"
#include "cluster/cluster.h"
#include "io/http_client.h"
#include "io/timer.h"

namespace kith {

class Worker;

/// Some containers together. A figure is absent if it is unknown for one of them.
struct Consumption {
  uint64_t containers = 0;
  std::optional<double> cores = 0.0;
  std::optional<uint64_t> memory_bytes = 0;

  void add(const Consumption& other);
};

/// A project, which may be empty, and a service. A container of no service stands for itself.
using ConsumerName = std::pair<std::string, std::string>;

struct HostUsage {
  Share cpu;  ///< ticks since the reading before
  Share memory;
  Share disk;  ///< Docker's, or without Docker that of data_dir
  std::map<ConsumerName, Consumption> services = {};
  std::string error = {};  ///< why `services`, or all of it, is unknown
};

/// Measures this host and its containers when asked, and costs nothing otherwise.
class UsageMeter {
 public:
  /// Processor use is a difference between two readings, which are at least this far apart.
  static constexpr Duration kBetweenReadings = std::chrono::milliseconds(250);
  static constexpr Duration kDockerPatience = std::chrono::milliseconds(600);

  using Done = std::function<void(const HostUsage&)>;

  UsageMeter(Loop& loop, Cluster& cluster);
  ~UsageMeter();

  /// Averages since the last reading, unless that is older than `span`. A call during a measurement
  /// shares it. `done` is never called from within this call.
  void measure(Duration span, Done done);

 private:
  void listed(const Result<HttpResponse>& answer, Duration span);
  void read();
  void finish(const Readings& now, Instant at);

  Loop& loop_;
  Cluster& cluster_;
  std::vector<Done> waiting_;
  HttpCall listing_;
  std::map<std::string, ConsumerName> containers_;  ///< by ID
  std::string docker_error_;
  std::optional<Readings> last_;
  Instant last_at_ = Instant::min();
  Timer next_reading_;
  std::unique_ptr<Worker> reader_;  ///< started by the first question
};

}  // namespace kith
