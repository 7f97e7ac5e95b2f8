#include "api/port_ranges.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <vector>

#include "base/json.h"
#include "state/network_options.h"

namespace kith {
namespace {

struct PortRun {
  int published = 0;
  std::string protocol;
  int target = 0;
  int count = 1;
};

/// Nothing for a port that cannot be part of a range.
std::optional<PortRun> run_of(const Json& port) {
  const auto number = [&](const char* key, int fallback) {
    const Json* value = member(port, key);
    if (value == nullptr) return fallback;
    return value->is_number_unsigned() && value->get<uint64_t>() <= 65535 ? value->get<int>() : 0;
  };
  const PortRun run{number("PublishedPort", 0), text_of(member(port, "Protocol")),
                    number("TargetPort", 0), number(kPortCountField, 1)};
  const bool plain =
      text_of(member(port, "PublishMode")) == "ingress" && text_of(member(port, "Name")).empty();
  return plain && run.published != 0 && run.target != 0 && run.count != 0 ? std::optional(run)
                                                                          : std::nullopt;
}

Json port_of(const PortRun& run) {
  Json port = Json::object();
  if (run.count > 1) port[kPortCountField] = static_cast<unsigned>(run.count);
  port["Protocol"] = run.protocol;
  port["TargetPort"] = static_cast<unsigned>(run.target);
  port["PublishedPort"] = static_cast<unsigned>(run.published);
  port["PublishMode"] = "ingress";
  return port;
}

void write_out(const PortRun& run, std::string& out) {
  const std::string head = R"({"Protocol":)" + dump(run.protocol) + R"(,"TargetPort":)";
  for (int i = 0; i < run.count; ++i)
    out.append(i == 0 ? "" : ",")
        .append(head)
        .append(std::to_string(run.target + i))
        .append(R"(,"PublishedPort":)")
        .append(std::to_string(run.published + i))
        .append(R"(,"PublishMode":"ingress"})");
}

}  // namespace

void fold_ports(Json& spec) {
  const Json::json_pointer at("/EndpointSpec/Ports");
  if (!spec.contains(at) || !spec[at].is_array()) return;
  Json& ports = spec[at];
  const auto is_range = [](const Json& port) { return member(port, kPortCountField) != nullptr; };
  if (ports.size() <= kMaxPortEntries && std::none_of(ports.begin(), ports.end(), is_range)) return;

  Json folded = Json::array();
  std::vector<PortRun> runs;
  for (Json& port : ports) {
    if (auto run = run_of(port))
      runs.push_back(std::move(*run));
    else
      folded.push_back(std::move(port));
  }
  std::ranges::sort(runs, {},
                    [](const PortRun& run) { return std::tie(run.protocol, run.published); });
  for (size_t i = 0; i < runs.size();) {
    PortRun run = runs[i++];
    for (;
         i < runs.size() && runs[i].protocol == run.protocol &&
         runs[i].published == run.published + run.count && runs[i].target == run.target + run.count;
         ++i)
      run.count += runs[i].count;
    folded.push_back(port_of(run));
  }
  ports = std::move(folded);
}

std::string unfold_ports(std::string json) {
  // The field comes first, whether keys are sorted or not. Within a string the quotes would be
  // escaped.
  const std::string marker = std::string("{\"") + kPortCountField + "\":";
  std::string out;
  size_t copied = 0;
  for (size_t at = json.find(marker); at != json.npos; at = json.find(marker, at + 1)) {
    const size_t end = json.find('}', at) + 1;
    const auto run = run_of(Json::parse(json.substr(at, end - at), nullptr, false));
    if (!run) continue;
    out.append(json, copied, at - copied);
    write_out(*run, out);
    copied = end;
  }
  if (copied == 0) return json;
  return out.append(json, copied);
}

}  // namespace kith
