#include "state/run_options.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <functional>
#include <limits>
#include <optional>

#include "base/suggest.h"
#include "state/engine_options.h"

namespace kith {
namespace {

constexpr std::string_view kPrefix = "io.kith.";
constexpr size_t kMaxListed = 256;

tl::unexpected<Error> bad(std::string_view name, const std::string& value,
                          const std::string& may_be) {
  return fail(ErrorCode::kInvalid, "Labels: " + std::string(kPrefix) + std::string(name) + ": '" +
                                       value + "' is not " + may_be);
}

std::vector<std::string> split(std::string_view text, char by) {
  std::vector<std::string> out;
  while (true) {
    const size_t end = text.find(by);
    std::string_view part = text.substr(0, end);
    while (part.starts_with(' ')) part.remove_prefix(1);
    while (part.ends_with(' ')) part.remove_suffix(1);
    if (!part.empty()) out.emplace_back(part);
    if (end == text.npos) return out;
    text.remove_prefix(end + 1);
  }
}

// Commas also stand within a profile in JSON, which goes to the end.
std::vector<std::string> split_security(std::string_view text) {
  const size_t json = text.find("={");
  if (json == text.npos) return split(text, ',');
  const size_t comma = text.rfind(',', json);
  auto out = split(comma == text.npos ? "" : text.substr(0, comma), ',');
  out.emplace_back(text.substr(comma == text.npos ? 0 : comma + 1));
  return out;
}

bool read_device(const std::string& text, RunOptions::Device& out) {
  const auto parts = split(text, ':');
  if (parts.empty() || parts.size() > 3) return false;
  out.host = out.container = parts[0];
  if (parts.size() == 2 && parts[1].find_first_not_of("rwm") == std::string::npos)
    out.permissions = parts[1];
  else if (parts.size() >= 2)
    out.container = parts[1];
  if (parts.size() == 3) out.permissions = parts[2];
  return out.host.starts_with('/') && out.container.starts_with('/') &&
         out.permissions.find_first_not_of("rwm") == std::string::npos;
}

/// `64m` -> bytes
bool read_size(std::string_view text, int64_t& out) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out);
  const std::string_view unit(end, static_cast<size_t>(text.data() + text.size() - end));
  constexpr std::array<std::pair<std::string_view, int>, 5> kUnits = {
      {{"", 0}, {"b", 0}, {"k", 10}, {"m", 20}, {"g", 30}}};
  const auto found = std::ranges::find(kUnits, unit, &std::pair<std::string_view, int>::first);
  constexpr int64_t kMost = int64_t{1} << 50;
  if (error != std::errc() || found == kUnits.end() || out < 0 || out > kMost >> found->second)
    return false;
  out <<= found->second;
  return true;
}

std::optional<int64_t> whole_number(std::string_view text, int64_t least, int64_t most) {
  int64_t out = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out);
  const bool good = error == std::errc() && end == text.data() + text.size();
  return good && out >= least && out <= most ? std::optional(out) : std::nullopt;
}

using Read = Status (*)(const std::string& value, RunOptions& out);
struct Known {
  std::string_view name;
  Read read;  ///< null: it says nothing of containers
};

Status read_privileged(const std::string& value, RunOptions& out) {
  if (value != "true" && value != "false") return bad("privileged", value, "true or false");
  out.privileged = value == "true";
  return {};
}

Status read_devices(const std::string& value, RunOptions& out) {
  for (const std::string& one : split(value, ',')) {
    RunOptions::Device device;
    if (!read_device(one, device) || out.devices.size() >= kMaxListed)
      return bad("devices", one,
                 "HOST[:CONTAINER[:rwm]], with absolute paths, separated by commas");
    out.devices.push_back(std::move(device));
  }
  return {};
}

Status read_rules(const std::string& value, RunOptions& out) {
  for (std::string& one : split(value, ',')) {
    const auto words = split(one, ' ');
    const bool good = words.size() == 3 &&
                      (words[0] == "a" || words[0] == "b" || words[0] == "c") &&
                      words[1].find(':') != std::string::npos &&
                      words[2].find_first_not_of("rwm") == std::string::npos;
    if (!good || out.device_cgroup_rules.size() >= kMaxListed)
      return bad("device-cgroup-rules", one, "TYPE MAJOR:MINOR ACCESS such as 'c 13:* rmw'");
    out.device_cgroup_rules.push_back(std::move(one));
  }
  return {};
}

Status read_security(const std::string& value, RunOptions& out) {
  constexpr std::array<std::string_view, 5> kKinds = {"seccomp", "apparmor", "label",
                                                      "no-new-privileges", "systempaths"};
  for (std::string& one : split_security(value)) {
    // Docker's older spelling has a colon.
    const std::string kind = one.substr(0, one.find_first_of("=:"));
    if (std::ranges::find(kKinds, kind) == kKinds.end() || out.security_opt.size() >= kMaxListed)
      return bad("security-opt", one,
                 "seccomp=..., apparmor=..., label=..., systempaths=... or no-new-privileges");
    if (kind == "seccomp" && one.find_first_of("./") != one.npos && one.find('{') == one.npos)
      return bad(
          "security-opt", one,
          "seccomp=unconfined or seccomp={...}, the profile itself: hosts have no such file");
    out.security_opt.push_back(std::move(one));
  }
  return {};
}

Status read_shm(const std::string& value, RunOptions& out) {
  if (!read_size(value, out.shm_size)) return bad("shm-size", value, "a size such as 64m or 1g");
  return {};
}

Status read_cpuset(const std::string& value, RunOptions& out) {
  constexpr int64_t kLastCpu = 8191;  // the most that Linux is built for
  for (const std::string& one : split(value, ',')) {
    const size_t dash = one.find('-');
    const auto first = whole_number(std::string_view(one).substr(0, dash), 0, kLastCpu);
    const auto last = dash == one.npos
                          ? first
                          : whole_number(std::string_view(one).substr(dash + 1), 0, kLastCpu);
    if (!first || !last || *last < *first)
      return bad("cpuset", one, "a CPU such as 0 or a range such as 0-3, separated by commas");
    out.cpuset += (out.cpuset.empty() ? "" : ",") + one;
  }
  return {};
}

Status read_cpu_shares(const std::string& value, RunOptions& out) {
  const auto shares = whole_number(value, 2, 262144);
  if (!shares) return bad("cpu-shares", value, "a whole number from 2 to 262144");
  out.cpu_shares = *shares;
  return {};
}

Status read_memswap(const std::string& value, RunOptions& out) {
  if (value == "-1")
    out.memswap_limit = -1;
  else if (!read_size(value, out.memswap_limit))
    return bad("memswap-limit", value, "a size such as 512m or 1g, or -1 for no limit");
  return {};
}

Status read_swappiness(const std::string& value, RunOptions& out) {
  out.mem_swappiness = whole_number(value, 0, 100);
  if (!out.mem_swappiness) return bad("mem-swappiness", value, "a whole number from 0 to 100");
  return {};
}

/// `service:NAME`
bool read_owner(const std::string& value, std::string& out) {
  constexpr std::string_view kService = "service:";
  if (!value.starts_with(kService)) return false;
  out = value.substr(kService.size());
  return !out.empty();
}

Status read_network_mode(const std::string& value, RunOptions& out) {
  if (!read_owner(value, out.network_of)) return bad("network-mode", value, "service:NAME");
  return {};
}

Status read_pid(const std::string& value, RunOptions& out) {
  if (read_owner(value, out.pid_of)) return {};
  if (value != "host")
    return bad("pid", value, "host or service:NAME; leave it out for one of its own");
  out.pid = value;
  return {};
}

Status read_ipc(const std::string& value, RunOptions& out) {
  constexpr std::array<std::string_view, 4> kModes = {"host", "private", "shareable", "none"};
  if (read_owner(value, out.ipc_of)) return {};
  if (std::ranges::find(kModes, value) == kModes.end())
    return bad("ipc", value, "host, private, shareable, none or service:NAME");
  out.ipc = value;
  return {};
}

Status read_runtime(const std::string& value, RunOptions& out) {
  if (value.empty()) return bad("runtime", value, "the name of one of the engine's runtimes");
  out.runtime = value;
  return {};
}

Status read_gpus(const std::string& value, RunOptions& out) {
  constexpr std::string_view kDevice = "device=";  // as `docker run --gpus` has it
  if (value.starts_with(kDevice))
    out.gpu_ids = split(std::string_view(value).substr(kDevice.size()), ',');
  else if (value == "all")
    out.gpus = -1;
  else
    out.gpus = whole_number(value, 1, std::numeric_limits<int64_t>::max()).value_or(0);
  if (out.gpus == 0 && (out.gpu_ids.empty() || out.gpu_ids.size() > kMaxListed))
    return bad("gpus", value, "all or a number from 1, or device=ID,ID");
  return {};
}

Status read_docker_socket(const std::string& value, RunOptions& out) {
  if (value != "cluster")
    return bad("docker-socket", value, "cluster; remove the label to use the host's own socket");
  out.cluster_socket = true;
  return {};
}

constexpr std::array<Known, 45> kKnown = {{{"container-name", nullptr},
                                           {"floating-ip", nullptr},
                                           {"links", nullptr},
                                           {"one-off", nullptr},
                                           {"one-off-binds", nullptr},
                                           {"port-addresses", nullptr},
                                           {"preserve-client-ip", nullptr},
                                           {"restart", nullptr},
                                           {"failover", nullptr},
                                           {"lease", nullptr},
                                           {"volume-copies", nullptr},
                                           {"protected", nullptr},
                                           {"in-place", nullptr},
                                           {"volume-interval", nullptr},
                                           {"volume-binds", nullptr},
                                           {"volume-delay", nullptr},
                                           {"volume-max-lag", nullptr},
                                           {"volume-sync", nullptr},
                                           {"progress-deadline", nullptr},
                                           {"rebalance", nullptr},
                                           {"prefer", nullptr},
                                           {"apart", nullptr},
                                           {"priority", nullptr},
                                           {"pull", nullptr},
                                           {"schedule", nullptr},
                                           {"schedule-exec", nullptr},
                                           {"schedule-user", nullptr},
                                           {"schedule-timeout", nullptr},
                                           {"timezone", nullptr},
                                           {"privileged", read_privileged},
                                           {"devices", read_devices},
                                           {"device-cgroup-rules", read_rules},
                                           {"security-opt", read_security},
                                           {"shm-size", read_shm},
                                           {"cpuset", read_cpuset},
                                           {"cpu-shares", read_cpu_shares},
                                           {"memswap-limit", read_memswap},
                                           {"mem-swappiness", read_swappiness},
                                           {"network-mode", read_network_mode},
                                           {"pid", read_pid},
                                           {"ipc", read_ipc},
                                           {"runtime", read_runtime},
                                           {"docker-socket", read_docker_socket},
                                           {"snapshot", nullptr},
                                           {"gpus", read_gpus}}};

const Known* known(std::string_view label) {
  if (!label.starts_with(kPrefix)) return nullptr;
  label.remove_prefix(kPrefix.size());
  const auto found = std::ranges::find(kKnown, label, &Known::name);
  return found == kKnown.end() ? nullptr : &*found;
}

}  // namespace

Result<RunOptions> parse_run_options(const std::map<std::string, std::string>& labels) {
  RunOptions out;
  for (const auto& [name, value] : labels) {
    const Known* label = known(name);
    if (label == nullptr || label->read == nullptr) continue;
    if (auto read = label->read(value, out); !read) return fail(read.error());
  }
  if (auto good = check_engine_options(labels); !good) return fail(good.error());
  return out;
}

Status check_label_names(const std::map<std::string, std::string>& labels) {
  for (const auto& [name, value] : labels) {
    if (!name.starts_with(kPrefix) || known(name) != nullptr || is_engine_option(name)) continue;
    std::vector<std::string> names = engine_option_labels();
    for (const Known& one : kKnown) names.push_back(std::string(kPrefix) + std::string(one.name));
    const std::string meant = nearest(name, names);
    return fail(ErrorCode::kInvalid, "Labels: " + name + ": kith has no such label" +
                                         (meant.empty() ? ", whose names begin with io.kith."
                                                        : "; did you mean " + meant + "?"));
  }
  return {};
}

bool shapes_container(std::string_view label) {
  const Known* found = known(label);
  return (found != nullptr && found->read != nullptr) || is_engine_option(label);
}

}  // namespace kith
