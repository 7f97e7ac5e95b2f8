#include "cli/snapshots/verify_command.h"

#include <algorithm>
#include <cmath>

#include "base/json.h"
#include "base/size_text.h"
#include "cli/report.h"
#include "cli/snapshots/restore_choice.h"
#include "cli/terminal.h"
#include "cluster/host_calls.h"

namespace kith {
namespace {

/// 0: the default.
Result<int64_t> budget_bytes(const std::string& text) {
  constexpr double kAll = 1e18;
  if (text.empty()) return 0;
  if (text == "all") return static_cast<int64_t>(kAll);
  char* end = nullptr;
  const double number = std::strtod(text.c_str(), &end);
  std::string unit = end;
  std::ranges::transform(unit, unit.begin(), [](unsigned char c) { return std::toupper(c); });
  if (unit.ends_with('B')) unit.pop_back();
  const size_t power =
      unit.size() == 1 ? std::string_view("KMGT").find(unit[0]) : std::string::npos;
  const double bytes = power == std::string::npos ? 0 : number * std::pow(1000.0, power + 1);
  if (bytes >= 1) return static_cast<int64_t>(std::min(bytes, kAll));
  return fail("--budget " + text + ": write a size such as 500M or 20G, or all");
}

/// Rounded down, so that only all is 100%.
std::string covered_share(const Json& read) {
  if (count_at(read, "files") == count_at(read, "total_files")) return "100%";
  const double share = static_cast<double>(count_at(read, "bytes")) /
                       static_cast<double>(std::max<int64_t>(1, count_at(read, "total_bytes")));
  return share < 0.01 ? "under 1%"
                      : std::to_string(std::min(99, static_cast<int>(share * 100))) + "%";
}

Status verify_one(const SnapshotCatalog& catalog, const std::string& project, const std::string& id,
                  int64_t budget) {
  const auto snapshot = catalog.choose(project, id, true);
  if (!snapshot) return fail(snapshot.error());
  const RestoreRecord record = attempt_at(*snapshot);
  const std::string whole = record.subject().text();
  const std::string subject = record.snapshot + " of " + whole;
  const auto read = catalog.client.step("verify", catalog.client.reader, record,
                                        "&budget=" + std::to_string(budget));
  if (!read)
    return fail("snapshot " + subject + " has failed its verification: " + read.error().message);
  print("Snapshot " + subject + " has passed: " + std::to_string(count_at(*read, "files")) +
        " of " + counted(static_cast<size_t>(count_at(*read, "total_files")), "file") + ", " +
        size_text(count_at(*read, "bytes")) + " of " + size_text(count_at(*read, "total_bytes")) +
        " (" + covered_share(*read) + ").\n");
  for (const std::string& note : texts_at(*read, "notes")) print("  " + note + "\n");
  if (field(*snapshot, {"gaps"}) == true)
    return fail("snapshot " + subject + " lacks something that was out of reach");
  if (id.empty() && field(*read, {"damaged"}) == true)
    return fail("this has not ruled out the damage that was seen in " + whole +
                ". Add --budget all");
  return {};
}

}  // namespace

int verify_snapshots(const AgentClient& agent, const std::string& project,
                     const std::string& snapshot, const std::string& budget, bool second) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  SnapshotCatalog catalog(agent, std::chrono::minutes(5), second);
  const auto bytes = budget_bytes(budget);
  Status known = bytes ? catalog.read_state() : fail(bytes.error());
  if (known) known = catalog.read_snapshots();
  const auto setting = known ? ask_json(agent, "/kith/v1/snapshots/setting") : fail(known.error());
  if (!setting) return fail_with(setting.error());
  std::vector<std::string> projects;
  if (!project.empty()) {
    const auto name =
        catalog.name_by_snapshots(catalog.name_project(project).value_or(project), snapshot);
    if (!name) return fail_with(name.error());
    projects.push_back(*name);
  } else {
    for (const Json& one : field(*setting, {"projects"}))
      if (const std::string name = text_at(one, "name"); catalog.choose(name, {}, true))
        projects.push_back(name);
      else
        print_err("warning: %s has no good snapshot to verify\n",
                  catalog.client.subject(name).text().c_str());
  }
  int status =
      projects.empty() ? fail_with("nothing was verified. Run " + catalog.suggest("create")) : 0;
  for (const std::string& name : projects)
    if (const Status passed = verify_one(catalog, name, snapshot, *bytes); !passed)
      status = fail_with(passed.error());
  return status;
}

std::string verified_text(const Json& verified) {
  if (verified.is_null()) return "never";
  return from_now(field(verified, {"time"})) + ", " + covered_share(verified);
}

}  // namespace kith
