#include "api/usage/usage_api.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <set>
#include <utility>

#include "base/json.h"
#include "cluster/cluster_storage.h"
#include "cluster/host_calls.h"
#include "failover/input.h"
#include "failover/policy.h"

namespace kith {
namespace {

/// `otherwise` without the parameter. Nothing if it has refused the request.
std::optional<Duration> span_of(const ExchangePtr& exchange, Duration otherwise) {
  const std::string given = query_of(exchange, "span");
  if (given.empty()) return otherwise;
  uint16_t seconds = 0;
  const auto read = std::from_chars(given.data(), given.data() + given.size(), seconds);
  if (read.ec == std::errc{} && read.ptr == given.data() + given.size() &&
      std::chrono::seconds(seconds) <= UsageApi::kLongestSpan)
    return std::chrono::seconds(seconds);
  exchange->send_error(400,
                       "span: '" + given + "' is not a number of seconds up to 300, such as 15");
  return std::nullopt;
}

Json share_json(const Share& one) {
  return one.total == 0 ? Json() : Json{{"used", one.used}, {"total", one.total}};
}

Share share_in(const Json& json) {
  const auto total = static_cast<uint64_t>(std::max<int64_t>(count_at(json, "total"), 0));
  return {std::min(static_cast<uint64_t>(count_at(json, "used")), total), total};
}

Json consumption_json(const Consumption& one) {
  constexpr double kDigits = 1e4;
  return {{"containers", one.containers},
          {"cpu_cores", one.cores ? Json(std::round(*one.cores * kDigits) / kDigits) : Json()},
          {"memory_bytes", one.memory_bytes ? Json(*one.memory_bytes) : Json()}};
}

Json host_usage_json(const HostUsage& usage) {
  Json out = {{"cpu", share_json(usage.cpu)},
              {"memory", share_json(usage.memory)},
              {"disk", share_json(usage.disk)},
              {"services", Json::array()}};
  for (const auto& [name, used] : usage.services) {
    Json& one = out["services"].emplace_back(consumption_json(used));
    one["project"] = name.first;
    one["name"] = name.second;
  }
  if (!usage.error.empty()) out["error"] = usage.error;
  return out;
}

HostUsage host_usage_in(const Result<HttpResponse>& answer) {
  const Result<std::string> body = body_or_error(answer);
  const std::optional<Json> json = body ? parse_object(*body) : std::nullopt;
  if (!json) return {.cpu = {}, .memory = {}, .disk = {}, .error = "it does not answer"};
  HostUsage out{share_in(at(*json, "cpu")), share_in(at(*json, "memory")),
                share_in(at(*json, "disk"))};
  out.error = json->contains("services") ? text_at(*json, "error")
                                         : "upgrade kith there to see its containers";
  for (const Json& one : list_at(*json, "services")) {
    const Json& cores = at(one, "cpu_cores");
    const Json& memory = at(one, "memory_bytes");
    out.services[{text_at(one, "project"), text_at(one, "name")}] = {
        static_cast<uint64_t>(count_at(one, "containers")),
        cores.is_number() ? std::optional(cores.get<double>()) : std::nullopt,
        memory.is_number_unsigned() ? std::optional(memory.get<uint64_t>()) : std::nullopt};
  }
  return out;
}

/// Over all hosts. The largest use of memory comes first.
Json totals_json(const ClusterStats& stats, bool by_project) {
  struct Total {
    Consumption used;
    std::set<std::string> hosts;
  };
  std::map<ConsumerName, Total> totals;
  for (const HostStats& host : stats)
    for (const auto& [name, used] : host.usage.services) {
      if (by_project && name.first.empty()) continue;
      Total& total = totals[by_project ? ConsumerName("", name.first) : name];
      total.used.add(used);
      total.hosts.insert(host.name);
    }
  std::multimap<uint64_t, Json, std::greater<>> rows;
  for (const auto& [name, total] : totals) {
    Json row = {{"name", name.second}, {"hosts", total.hosts}};
    if (!by_project) row["project"] = name.first;
    row.update(consumption_json(total.used));
    rows.emplace(total.used.memory_bytes.value_or(0), std::move(row));
  }
  Json out = Json::array();
  for (auto& [memory, row] : rows) out.push_back(std::move(row));
  return out;
}

std::string stats_json(const ClusterStats& stats) {
  constexpr double kNano = 1e9;
  Json hosts = Json::array();
  for (const HostStats& host : stats) {
    Json& row = hosts.emplace_back(
        Json{{"id", host.id.docker_id()},
             {"name", host.name},
             {"cpu_cores", static_cast<double>(host.nano_cpus) / kNano},
             {"memory_bytes", host.memory_bytes},
             {"reserved_cpu_cores", static_cast<double>(host.reserved_nano_cpus) / kNano},
             {"reserved_memory_bytes", host.reserved_memory_bytes}});
    row.update(host_usage_json(host.usage));
  }
  return dump({{"hosts", std::move(hosts)},
               {"projects", totals_json(stats, true)},
               {"services", totals_json(stats, false)}});
}

}  // namespace

void UsageApi::usage(const ExchangePtr& exchange) {
  if (const auto span = span_of(exchange, std::chrono::seconds(15)))
    meter_.measure(*span, [exchange](const HostUsage& usage) {
      exchange->send_json(200, dump(host_usage_json(usage)));
    });
}

void UsageApi::stats(const ExchangePtr& exchange) {
  if (const auto span = span_of(exchange, {}))
    survey(*span,
           [exchange](const ClusterStats& all) { exchange->send_json(200, stats_json(all)); });
}

void UsageApi::survey(Duration span, Done done) {
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  std::optional<FailoverInput> placement;
  if (cluster_.storage() != nullptr) placement.emplace(cluster_.storage()->placement());
  for (const NodeEntry& entry : cluster_.nodes()) {
    const NodeView& node = entry.view;
    if (node.witness) continue;
    HostStats& host =
        found_.emplace_back(HostStats{node.id, node.name, node.nano_cpus, node.memory_bytes});
    if (const auto at = placement ? find_node(placement->view, node.id) : std::nullopt) {
      host.reserved_nano_cpus = placement->assignment.use[*at].nano_cpus;
      host.reserved_memory_bytes = placement->assignment.use[*at].memory_bytes;
    }
    host.usage.error = is_reachable(node) ? "it does not answer" : "it is down";
    if (is_reachable(node)) unasked_.push_back(found_.size() - 1);
  }
  unanswered_ = unasked_.size();
  deadline_.start(unanswered_ == 0 ? Duration{} : kPatience);
  for (size_t i = 0; i < kHostsAtOnce; ++i) ask_next(span);
}

void UsageApi::ask_next(Duration span) {
  if (unasked_.empty()) return;
  const size_t host = unasked_.back();
  unasked_.pop_back();
  const auto take = [this, host, span, round = round_](HostUsage usage) {
    if (round != round_) return;
    found_[host].usage = std::move(usage);
    --unanswered_ == 0 ? deadline_.start({}) : ask_next(span);
  };
  if (found_[host].id == cluster_.self()) return meter_.measure(span, take);
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(span).count();
  calls_.push_back(
      client_of_host(loop_, cluster_, found_[host].id)
          .request(json_request("GET", "/kith/v1/usage?span=" + std::to_string(seconds)), {},
                   [take](const Result<HttpResponse>& answer) { take(host_usage_in(answer)); }));
}

void UsageApi::end() {
  ++round_;
  calls_.clear();
  unasked_.clear();
  const ClusterStats found = std::exchange(found_, {});
  for (const Done& done : std::exchange(waiting_, {})) done(found);
}

}  // namespace kith
