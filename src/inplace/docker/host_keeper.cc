#include "inplace/docker/host_keeper.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "inplace/docker/gate.h"
#include "inplace/docker/marks.h"
#include "inplace/docker/project_reader.h"
#include "io/loop.h"
#include "state/in_place_json.h"
#include "volumes/tree/files.h"

namespace kith::inplace {
namespace {

constexpr Duration kAfterFailure = std::chrono::seconds(2);
constexpr Duration kProveAgain = std::chrono::seconds(30);
/// Less than this outside a container's mounts is mostly PID files and generated settings.
constexpr int64_t kNotableLayer = 100'000;

}  // namespace

KITH_JSON(GateRule, unit, projects, names, items)
KITH_JSON(UnitMemory, served, held)

Status link_definitions(const std::string& data_dir) {
  const std::string folder = data_dir + "/definitions";
  std::error_code shows_below;
  if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST)
    return volumes::errno_fault("create", folder);
  if (std::filesystem::read_symlink(kDefinitionsLink, shows_below) == folder) return {};
  std::filesystem::create_directories(kInPlaceRun, shows_below);
  (void)unlink(kDefinitionsLink);
  return symlink(folder.c_str(), kDefinitionsLink) == 0
             ? Status{}
             : volumes::errno_fault("create", kDefinitionsLink);
}

HostKeeper::HostKeeper(const std::string& docker_socket, const std::string& data_dir,
                       std::string author, std::string address)
    : docker_(docker_socket),
      site_{docker_, std::move(author), std::move(address), [this] { return commit(); }},
      memory_file_(data_dir + "/in-place.json") {
  if (auto read = from_json_text<decltype(memory_)>(volumes::read_file(memory_file_).value_or(""),
                                                    "in-place.json"))
    stored_ = memory_ = std::move(*read);
}

std::map<std::string, std::set<std::string>> HostKeeper::served() const {
  std::map<std::string, std::set<std::string>> out;
  for (const auto& [unit, memory] : stored_) out[unit] = memory.served.projects;
  return out;
}

GateRule HostKeeper::rule_of(const std::string& unit, const UnitOrder& order) {
  GateRule rule = memory_[unit].served;
  rule.unit = unit;
  rule.refusal =
      order.runs_on.empty()
          ? "this container is moving, or this host has yet to learn that it has the newest "
            "data. kith then starts it, or `kith status` says why not. If that shows the other "
            "hosts as down and they are off, run `kith start --alone -p " +
                unit + "`"
          : "this container's project runs on " + order.runs_on +
                ". To run it here, use `kith move --all -p " + unit + " " + orders_.host + "`";
  if (order.goal == UnitOrder::Goal::kApart || order.goal == UnitOrder::Goal::kServe ||
      !order.unit || order.first)
    return rule;
  auto present = docker_.projects();
  for (const auto& [name, project] : order.unit->projects) {
    // This host's own project of that name must go on working.
    if (std::ranges::any_of(present[name],
                            [](auto* one) { return one->state != Observed::State::kCreated; }))
      continue;
    rule.projects.insert(name);
    if (project.folder.empty()) rule.names.insert(name);
  }
  for (const StorageItem& item : order.unit->items())
    if (!is_definition(item)) rule.items.insert(item);
  return rule;
}

Status HostKeeper::commit() {
  std::vector<GateRule> rules;
  for (const auto& [unit, order] : orders_.units)
    if (GateRule rule = rule_of(unit, order); !rule.projects.empty() || !rule.items.empty())
      rules.push_back(std::move(rule));
  gated_ = !rules.empty();
  std::map<std::string, UnitMemory> kept = memory_;
  std::erase_if(kept, [](const auto& one) { return one.second.served.projects.empty(); });
  if (kept != stored_)
    if (Status written = volumes::replace_file(memory_file_, json_text(kept)); !written)
      return written;
  stored_ = std::move(kept);
  return install_gate(gated_ ? gate_script(rules, orders_.docker_root, kInPlaceRun) : "");
}

void HostKeeper::check_gate(HostReport& report) {
  if (const Status installed = commit(); !installed) {
    report.gate_fault = installed.error().message;
    return;
  }
  std::set<std::string> runtimes = {"runc"};
  for (const auto& [id, seen] : docker_.containers)
    for (const auto& [unit, memory] : stored_)
      if (memory.served.matches(seen)) runtimes.insert(seen.runtime);
  const bool hurried = std::ranges::any_of(
      orders_.units, [](const auto& one) { return one.second.goal == UnitOrder::Goal::kPrepare; });
  for (const std::string& runtime : runtimes) {
    if (!gated_ || hurried || proven_.contains(runtime) || read_now().mono < prove_at_) continue;
    const Status proof = prove_gate(docker_, runtime);
    proof_fault_ = proof ? "" : proof.error().message;
    if (proof)
      proven_.insert(runtime);
    else
      prove_at_ = read_now().mono + kProveAgain;
  }
  report.gate_proven = gated_ && std::ranges::includes(proven_, runtimes);
  if (!gated_ || report.gate_proven || proof_fault_.empty()) return;
  report.gate_fault = proof_fault_;
  report.again = std::min(report.again, prove_at_);
}

HostReport HostKeeper::pass(const HostOrders& orders, Outdated outdated) {
  if (std::exchange(orders_, orders).docker_starts != orders.docker_starts) {
    proven_.clear();
    prove_at_ = Instant::min();
  }
  for (const auto& [unit, memory] : stored_) orders_.units.try_emplace(unit);
  std::erase_if(keepers_, [&](const auto& one) { return !orders_.units.contains(one.first); });
  for (const auto& [unit, order] : orders_.units)
    keepers_.try_emplace(unit, site_, unit, memory_[unit]).first->second.begin_pass();
  docker_.note(std::move(outdated));
  const Status read = docker_.refresh();
  HostReport report;
  for (auto& [unit, keeper] : keepers_) {
    const auto& found = report.units[unit] =
        read ? keeper.carry_out(orders_.units.at(unit)) : fail(read.error());
    report.again =
        std::min(report.again, found ? keeper.next_deadline() : read_now().mono + kAfterFailure);
  }
  if (read) check_gate(report);
  report.served = served();
  return report;
}

Result<UnitCandidates> HostKeeper::look(const HostUnit& unit) {
  docker_.note({.all = true});
  if (Status read = docker_.refresh(); !read) return fail(read.error());
  std::map<std::string, int64_t> layers = docker_.layer_sizes();
  UnitCandidates out;
  for (const auto& [project, containers] : docker_.projects()) {
    if (unit.skipped.contains(project)) {
      out[project];
      continue;
    }
    Definition definition{.containers = follow({}, containers, [](auto&) { return true; })};
    auto candidate = read_project(docker_, unit, {}, project, definition);
    if (!candidate) return fail(candidate.error());
    candidate->lasts = candidate->lasts || candidate->summary.runs;
    for (const Container& one : definition.containers)
      if (layers[one.id] >= kNotableLayer) candidate->unmounted[one.name] = layers[one.id];
    out[project] = std::move(*candidate);
  }
  return out;
}

}  // namespace kith::inplace
