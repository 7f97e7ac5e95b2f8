#include "api/usage/usage_meter.h"

#include <algorithm>
#include <utility>

#include "api/health/disk_use.h"
#include "base/json.h"
#include "cluster/cluster_storage.h"
#include "cluster/host_calls.h"
#include "io/worker.h"
#include "state/protection.h"

namespace kith {
namespace {

ConsumerName consumer_of(const Json& container) {
  const Json& labels = at(container, "Labels");
  if (const std::string service = text(at(labels, "com.docker.swarm.service.name"));
      !service.empty())
    return {text(at(labels, kStackNameLabel)), service};
  // An image that Compose has built passes its project and service on to any container.
  if (labels.contains("com.docker.compose.config-hash"))
    return {text(at(labels, "com.docker.compose.project")),
            text(at(labels, "com.docker.compose.service"))};
  for (const std::string& name : texts_at(container, "Names"))
    if (name.rfind('/') == 0) return {"", name.substr(1)};  // the others are links
  return {"", text_at(container, "Id")};
}

}  // namespace

void Consumption::add(const Consumption& other) {
  const auto sum = [](auto a, auto b) { return a && b ? decltype(a)(*a + *b) : std::nullopt; };
  containers += other.containers;
  cores = sum(cores, other.cores);
  memory_bytes = sum(memory_bytes, other.memory_bytes);
}

UsageMeter::UsageMeter(Loop& loop, Cluster& cluster)
    : loop_(loop), cluster_(cluster), next_reading_(loop, [this] { read(); }) {}

UsageMeter::~UsageMeter() = default;

void UsageMeter::measure(Duration span, Done done) {
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  if (cluster_.engine_socket().empty()) return listed(HttpResponse{200, {}, "[]"}, span);
  listing_ =
      client_of_host(loop_, cluster_, cluster_.self())
          .request(json_request("GET", "/containers/json"), {.timeout = kDockerPatience},
                   [this, span](const Result<HttpResponse>& answer) { listed(answer, span); });
}

void UsageMeter::listed(const Result<HttpResponse>& answer, Duration span) {
  const Result<std::string> body = body_or_error(answer);
  const Json list = body ? parse_sorted(*body) : Json();
  const bool was_listed = docker_error_.empty();
  docker_error_ = list.is_array() ? "" : "Docker does not list its containers";
  containers_.clear();
  if (list.is_array())
    for (const Json& one : list) containers_[text_at(one, "Id")] = consumer_of(one);
  const Instant now = read_now().mono;
  if (last_ && (!was_listed || now - last_at_ > span)) last_.reset();
  next_reading_.start(last_ ? std::max(last_at_ + kBetweenReadings - now, Duration{}) : Duration{});
}

void UsageMeter::read() {
  if (!reader_) reader_ = std::make_unique<Worker>(loop_);
  std::set<std::string> ids;
  for (const auto& [id, name] : containers_) ids.insert(id);
  const auto work = [ids] {
    const Instant at = read_now().mono;
    return std::pair(read_counters(ids), at);
  };
  // There is one job at a time.
  (void)reader_->submit(work, [this](const std::pair<Readings, Instant>& now) {
    if (last_) return finish(now.first, now.second);
    std::tie(last_, last_at_) = now;
    next_reading_.start(kBetweenReadings);
  });
}

void UsageMeter::finish(const Readings& now, Instant at) {
  HostUsage usage{.cpu = {}, .memory = now.memory, .disk = {}, .error = docker_error_};
  // The kernel's counters can run backwards.
  if (const Share& before = last_->cpu_ticks;
      now.cpu_ticks.total > before.total && now.cpu_ticks.used >= before.used) {
    usage.cpu.total = now.cpu_ticks.total - before.total;
    usage.cpu.used = std::min(now.cpu_ticks.used - before.used, usage.cpu.total);
  }
  if (ClusterStorage* storage = cluster_.storage())
    if (const std::vector<DiskUse> disks = storage->disks(); !disks.empty())
      usage.disk = {disks[0].size_bytes - disks[0].available_bytes, disks[0].size_bytes};
  const double elapsed_ns = std::chrono::duration<double, std::nano>(at - last_at_).count();
  for (const auto& [id, name] : containers_) {
    const auto counters = now.containers.find(id);
    if (counters == now.containers.end() && !now.containers.empty()) continue;  // it has ended
    Consumption one{1, std::nullopt, std::nullopt};
    if (counters != now.containers.end()) one.memory_bytes = counters->second.memory_bytes;
    if (counters != now.containers.end() && counters->second.cpu_ns) {
      // One that has started since the last reading has used all of its time since then.
      const uint64_t total = *counters->second.cpu_ns;
      const uint64_t before = last_->containers[id].cpu_ns.value_or(0);
      one.cores = static_cast<double>(total >= before ? total - before : total) / elapsed_ns;
    }
    usage.services[name].add(one);
  }
  last_ = now;
  last_at_ = at;
  for (const Done& done : std::exchange(waiting_, {})) done(usage);
}

}  // namespace kith
