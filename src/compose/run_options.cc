// What Swarm has no word for: labels of the service, which the engine's side of kith reads.

#include "compose/parts.h"

#include <algorithm>

namespace kith::compose {
namespace {

/// JSON without the white space between its tokens; empty if it is not JSON.
std::string without_spaces(const std::string& json) {
  constexpr int kMaxDepth = 32;
  bool too_deep = false;
  const auto limit = [&](int depth, Json::parse_event_t, const Json&) {
    return !(too_deep = too_deep || depth > kMaxDepth);
  };
  const Json parsed = Json::parse(json, limit, false);
  return parsed.is_discarded() || too_deep ? "" : parsed.dump();
}

void put_list(const std::vector<std::string>& values, const char* label, Json& labels) {
  if (const std::string all = joined(values); !all.empty()) labels[label] = all;
}

/// A seccomp profile is named by its path, which the other hosts need not have. The profile itself
/// goes last in the label, because it has commas.
std::vector<std::string> read_security(const Field& from, const Surroundings& around) {
  std::vector<std::string> options;
  std::string profile;
  for (const Field& one : from.list()) {
    std::string option = one.text_or("");
    const bool seccomp = option.starts_with("seccomp=") || option.starts_with("seccomp:");
    const std::string value = option.substr(option.find_first_of("=:") + 1);
    if (!seccomp || value == "unconfined" || value == "builtin" || value.starts_with('{')) {
      options.push_back(std::move(option));
      continue;
    }
    const std::string path = absolute(value, one);
    const auto text = around.input->read(path);
    if (!text)
      one.refuse(path + " cannot be read: " + text.error().message);
    else if (const auto compact = without_spaces(*text); compact.starts_with('{'))
      profile = "seccomp=" + compact;
    else
      one.refuse(path + " is not a seccomp profile in JSON");
  }
  if (!profile.empty()) options.push_back(std::move(profile));
  return options;
}

void read_cpus(const Field& from, Json& labels) {
  const Field set = from["cpuset"];
  if (const auto text = set.text(); text && !text->empty()) {
    if (text->find_first_not_of("0123456789-,") != text->npos)
      set.refuse_value("a list of CPUs; write it as 0-3 or 0,2");
    labels["io.kith.cpuset"] = *text;
  }
  // 0 is the default, and the engine raises 1 to 2.
  if (const int64_t shares = from["cpu_shares"].integer(0, 262144).value_or(0); shares != 0)
    labels["io.kith.cpu-shares"] = std::to_string(std::max<int64_t>(shares, 2));
}

/// `limit`: the service's of memory, in bytes; 0: none.
void read_swap(const Field& from, int64_t limit, Json& labels) {
  if (const int64_t swappiness = from["mem_swappiness"].integer(-1, 100).value_or(-1);
      swappiness >= 0)
    labels["io.kith.mem-swappiness"] = std::to_string(swappiness);
  const Field both = from["memswap_limit"];
  if (both.is(Node::Kind::kScalar) && both.text_or("") == "-1") {
    labels["io.kith.memswap-limit"] = "-1";
    return;
  }
  const int64_t size = both.size().value_or(0);
  if (size == 0) return;
  if (limit == 0)
    both.refuse("limits memory and swap together, and needs one of memory alone; add mem_limit");
  else if (size < limit)
    both.refuse_value("mem_limit or more: it limits memory and swap together");
  labels["io.kith.memswap-limit"] = std::to_string(size);
}

}  // namespace

void read_run_options(const Field& from, const Surroundings& around, Json& spec) {
  Json& labels = spec["Labels"];
  if (from["privileged"].boolean().value_or(false)) labels["io.kith.privileged"] = "true";
  std::vector<std::string> rules;
  for (const Field& one : from["device_cgroup_rules"].list()) rules.push_back(one.text_or(""));
  put_list(rules, "io.kith.device-cgroup-rules", labels);
  put_list(read_security(from["security_opt"], around), "io.kith.security-opt", labels);
  if (auto size = from["shm_size"].size()) labels["io.kith.shm-size"] = std::to_string(*size);
  read_cpus(from, labels);
  const Json::json_pointer limit("/TaskTemplate/Resources/Limits/MemoryBytes");
  read_swap(from, spec.value(limit, int64_t{0}), labels);
  for (const auto& [key, label] :
       {std::pair("pid", "io.kith.pid"), {"ipc", "io.kith.ipc"}, {"runtime", "io.kith.runtime"}})
    if (auto text = from[key].text(); text && !text->empty()) labels[label] = *text;
}

}  // namespace kith::compose
