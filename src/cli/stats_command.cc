#include <algorithm>
#include <array>
#include <cstdio>
#include <map>

#include "base/json.h"
#include "base/size_text.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"

namespace kith {
namespace {

std::string decimal(const char* format, double number) {
  std::array<char, 32> out{};
  std::snprintf(out.data(), out.size(), format, number);
  return out.data();
}

double number_at(const Json& object, const char* key) {
  return at(object, key).is_number() ? at(object, key).get<double>() : 0;
}

std::string free_text(const Json& share) {
  if (share.is_null()) return "-";
  return size_text(count_at(share, "total") - count_at(share, "used")) + " of " +
         size_text(count_at(share, "total"));
}

std::vector<std::string> host_row(const Json& host) {
  const Json& cpu = at(host, "cpu");
  const double cores = number_at(host, "cpu_cores");
  const double idle = cpu.is_null() ? 0 : 1 - number_at(cpu, "used") / number_at(cpu, "total");
  return {text(host, "name"),
          cpu.is_null() ? "-"
          : cores == 0  ? decimal("%.0f%%", 100 * idle)
                        : decimal("%.1f", idle * cores) + decimal(" of %g", cores),
          free_text(at(host, "memory")),
          free_text(at(host, "disk")),
          decimal("%g", number_at(host, "reserved_cpu_cores")),
          size_text(count_at(host, "reserved_memory_bytes"))};
}

std::vector<std::string> usage_row(const std::string& name, const Json& used, Format format) {
  const std::vector<std::string> hosts = texts_at(used, "hosts");
  std::string where;
  for (const std::string& host : hosts) where += (where.empty() ? "" : ",") + host;
  return {
      name,
      at(used, "cpu_cores").is_null() ? "-" : decimal("%.1f%%", 100 * number_at(used, "cpu_cores")),
      at(used, "memory_bytes").is_null() ? "-" : size_text(count_at(used, "memory_bytes")),
      std::to_string(count_at(used, "containers")), one_line(where, 40, format)};
}

/// Each project with its services below it, and each service of no project, by their memory.
std::string usage_table(const Json& stats, Format format) {
  std::multimap<int64_t, const Json*, std::greater<>> tops;
  for (const Json& one : list_at(stats, "projects"))
    tops.emplace(count_at(one, "memory_bytes"), &one);
  for (const Json& one : list_at(stats, "services"))
    if (text(one, "project").empty()) tops.emplace(count_at(one, "memory_bytes"), &one);
  Table table({"NAME", "CPU", "MEMORY", "CONTAINERS", "HOSTS"});
  for (const auto& [memory, top] : tops) {
    const std::string name = text(*top, "name");
    table.add(usage_row(name, *top, format));
    if (top->contains("project")) continue;
    for (const Json& one : list_at(stats, "services"))
      if (text(one, "project") == name) table.add(usage_row("  " + text(one, "name"), one, format));
  }
  return tops.empty() ? "No container runs on the hosts that have answered.\n" : table.text();
}

/// Keeps a project, a service or a host's services. False if nothing has that name.
bool select(Json& stats, const std::string& name) {
  const auto keep = [&](const char* key, const auto& wanted) {
    Json kept = Json::array();
    std::ranges::copy_if(list_at(stats, key), std::back_inserter(kept), wanted);
    stats[key] = std::move(kept);
  };
  keep("projects", [&](const Json& one) { return text(one, "name") == name; });
  const char* key = stats["projects"].empty() ? "name" : "project";
  keep("services", [&](const Json& one) { return text(one, key) == name; });
  for (const Json& host : list_at(stats, "hosts"))
    if (text(host, "name") == name && stats["services"].empty()) {
      stats["services"] = at(host, "services");
      for (Json& one : stats["services"]) one["hosts"] = Json::array({name});
      return true;
    }
  return !stats["services"].empty();
}

}  // namespace

int show_stats(const AgentClient& agent, const std::string& name, Format format) {
  auto stats = ask_json(agent, "/kith/v1/stats");
  if (!stats) return fail_with(stats.error());
  std::vector<std::string> gaps;
  Table hosts(
      {"HOST", "CPUS FREE", "MEMORY FREE", "DISK FREE", "CPUS RESERVED", "MEMORY RESERVED"});
  for (const Json& host : list_at(*stats, "hosts")) {
    hosts.add(host_row(host));
    const auto uncounted = [](const Json& one) { return at(one, "memory_bytes").is_null(); };
    if (host.contains("error"))
      gaps.push_back("The containers of " + text(host, "name") +
                     " are missing: " + text(host, "error") + ".");
    else if (std::ranges::any_of(list_at(host, "services"), uncounted))
      gaps.push_back(
          "The kernel of " + text(host, "name") +
          " does not count the memory of containers. Boot it with cgroup_enable=memory.");
  }
  const bool found = name.empty() || select(*stats, name);
  if (found && format == Format::kJson) return report_json(*stats);
  if (found && stats->at("projects").empty())
    for (Json& one : stats->at("services")) {
      if (!text(one, "project").empty())
        one["name"] = text(one, "name") + " (" + text(one, "project") + ")";
      one["project"] = "";
    }
  std::string notes;
  for (const std::string& gap : gaps) notes += "\n" + one_line(gap, kWarningWidth, format);
  if (!found)
    return fail_with("no project or service '" + name +
                     "' has a running container. `kith stats` lists those that do" +
                     (gaps.empty() ? "" : ". " + gaps.front()));
  print(usage_table(*stats, format) + "\n" + hosts.text() + notes + (notes.empty() ? "" : "\n"));
  return 0;
}

}  // namespace kith
