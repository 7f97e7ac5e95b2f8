#include "cli/projects/stack_protection.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <set>
#include <thread>

#include "base/ipv4.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "copier/sqlite_file.h"
#include "io/http.h"
#include "io/loop.h"
#include "projects/hosts/unit_request.h"
#include "protected_host/gate_script.h"
#include "state/host_paths.h"

namespace kith {
namespace {

/// What a user may call each mount, and its source.
std::map<std::string, std::string> mount_names(const compose::Stack& stack) {
  std::map<std::string, std::string> out;
  for (const compose::StackService& service : stack.services)
    for (const Json& mount : field(service.spec, {"TaskTemplate", "ContainerSpec", "Mounts"})) {
      const std::string name = text_at(mount, "Source");
      if (name.empty()) continue;
      std::string source =
          text_of(&field(mount, {"VolumeOptions", "DriverConfig", "Options", "device"}));
      if (!source.starts_with('/')) source = name;
      if (source.starts_with('/')) source = std::max<std::string>(clean_path(source), "/");
      out[source] = out[service.key + ":" + text_at(mount, "Target")] = source;
      if (name.starts_with(stack.name + "_")) out[name.substr(stack.name.size() + 1)] = source;
    }
  return out;
}

/// The agent measures for a few seconds only. Nothing if this user cannot read all of it.
std::optional<int64_t> whole_size(const std::string& folder) {
  namespace fs = std::filesystem;
  std::error_code failed;
  uint64_t bytes = 0;
  for (fs::recursive_directory_iterator at(folder, failed), end; !failed && at != end;
       at.increment(failed))
    if (std::error_code gone; !at->is_symlink(gone) && at->is_regular_file(gone))
      if (const uint64_t size = at->file_size(gone); !gone) bytes += size;
  return failed ? std::nullopt : std::optional(static_cast<int64_t>(bytes));
}

std::string mount_size(const Json& mount) {
  const auto bytes = mount.value("bytes", int64_t{-1});
  return bytes < 0 ? "" : (mount.value("bytes_partial", false) ? "over " : "") + size_text(bytes);
}

constexpr const char* kWitnessAdvice =
    "For an automatic failover, add a witness: run `kith invite --witness` here, and `kith install "
    "--witness "
    "--join -` on any third machine. The project then restarts once. `kith protect --failover "
    "eager` needs no witness, but a network fault can then leave two writers.\n";

}  // namespace

Result<std::optional<StackProtection>> StackProtection::choose(const AgentClient& agent,
                                                               const compose::Stack& stack,
                                                               const StackChoice& choice) {
  const auto stored = read_protection(agent, stack.name);
  if (!stored) return fail(stored.error());
  const ProtectChoice& flags = choice.protect;
  const compose::StackExtension& file = stack.extension;
  if (!*stored && !flags.asked && !file.protect) return std::nullopt;
  StackProtection out(agent, stack, choice);
  out.stored_ = *stored;
  Protection& setting = out.setting_ = stored->value_or(Protection{stack.directory});
  if (setting.directory != stack.directory)
    return fail(stack.name + " is protected in " + setting.directory + ", and these files are in " +
                stack.directory +
                ". Run the command in that folder, give this project another name, or end the "
                "protection with `kith protect --off " +
                stack.name + "`");
  for (const compose::StackService& service : stack.services)
    if (const Json& labels = field(service.spec, {"Labels"});
        !*stored && labels.contains("io.kith.volume-copies") &&
        text_at(labels, "io.kith.failover") == "eager")
      setting.failover = "eager";
  setting.failover =
      flags.failover.empty() ? file.failover.value_or(setting.failover) : flags.failover;
  setting.address = flags.address.empty() ? file.address.value_or(setting.address) : flags.address;
  if (!flags.sync.empty() || flags.copies != 0) {
    // An earlier agent would store the choice and ignore it.
    const auto status = ask_json(agent, "/kith/v1/status");
    if (!status) return fail(status.error());
    if (!status->contains("project_sync"))
      return fail(version_mismatch(text_at(*status, "version")));
  }
  if (!flags.sync.empty()) setting.sync = flags.sync;
  if (flags.copies == 3) {
    const auto nodes = ask_list(agent, "/nodes");
    if (!nodes) return fail(nodes.error());
    const auto has_docker = [](const Json& node) {
      return !text_at(field(node, {"Description", "Engine"}), "EngineVersion").empty();
    };
    if (std::ranges::count_if(*nodes, has_docker) < 3) return fail(kThreeCopiesNeed);
  }
  if (flags.copies != 0) setting.copies = flags.copies;
  if (setting.address == "none") setting.address.clear();
  if (!setting.address.empty() && !Ipv4::parse(setting.address))
    return fail("'" + setting.address +
                "' is not an IPv4 address. Choose an unused one of the hosts' LAN, such as "
                "192.168.1.50");
  if (Status read = out.read_exclusions(); !read) return fail(read.error());
  auto files = collect_project_files(agent, stack, setting);
  if (!files) return fail(files.error());
  out.files_ = std::move(*files);
  setting.files = out.files_.mounted;
  setting.services.clear();
  for (const compose::StackService& service : stack.services)
    if (const Json& mode = field(service.spec, {"Mode"});
        !mode.contains("ReplicatedJob") && !mode.contains("GlobalJob"))
      setting.services.push_back(service.name);
  return out;
}

Status StackProtection::read_exclusions() {
  const std::map<std::string, std::string> names = mount_names(*stack_);
  std::set<std::string> excluded;
  std::vector<std::string> unknown;
  const auto source_of = [&](const std::string& name) {
    const std::string path = std::max<std::string>(
        clean_path(name.starts_with('/') ? name : stack_->directory + "/" + name), "/");
    for (const std::string& meant : {path, name}) {
      if (names.contains(meant)) return names.at(meant);
      if (excluded.contains(meant) || stack_->read_files.contains(meant)) return meant;
    }
    return unknown.emplace_back("'" + name + "'");
  };
  if (const auto& written = stack_->extension.exclude)
    for (const std::string& name : *written) excluded.insert(source_of(name));
  else
    excluded.insert(setting_.excluded.begin(), setting_.excluded.end());
  for (const std::string& name : choice_->protect.exclude) excluded.insert(source_of(name));
  for (const std::string& name : choice_->protect.include) excluded.erase(source_of(name));
  setting_.excluded.assign(excluded.begin(), excluded.end());
  if (unknown.empty()) return {};
  return fail(
      "no service of " + stack_->name + " mounts " + listed(unknown) +
      ". Name a whole bind source or a named volume, as `kith protect --dry-run` lists them");
}

Status StackProtection::ask_plan(const Json& specs, const Json& sizes) {
  const auto answer = agent_->ask("POST", "/kith/v1/projects/plan",
                                  dump({{"name", stack_->name},
                                        {"setting", to_json(setting_)},
                                        {"specs", specs},
                                        {"sizes", sizes}}));
  if (!answer) return fail(answer.error());
  plan_ = Json::parse(*answer, nullptr, false);
  return plan_.is_object() ? Status{} : fail("the agent's plan is not a JSON object");
}

Result<std::vector<std::string>> StackProtection::assess(const Json& specs) {
  Json sizes = Json::object();
  if (Status asked = ask_plan(specs, sizes); !asked) return fail(asked.error());
  std::vector<std::string> refusals;
  const std::map<std::string, std::string> names = mount_names(*stack_);
  for (const Json& mount : plan_["mounts"]) {
    if (text_at(mount, "role") != "copied" || plan_["primary_is_here"] != true) continue;
    const std::string name = text_at(mount, "name");
    if (name.starts_with('/') && copier::is_sqlite_with_wal(name) && !names.contains(name + "-wal"))
      refusals.push_back(text_at(mount, "shown") +
                         " is an SQLite database in WAL mode, so its latest commits are in a file "
                         "beside it that is not mounted. Mount a folder that holds the database");
    if (stored_ || mount["bytes_partial"] != true) continue;
    print_out("Measuring %s\n", text_at(mount, "shown").c_str());
    const std::string folder =
        name.starts_with('/')
            ? name
            : text_at(ask_json(*agent_, "/volumes/" + percent_encode(name)).value_or(Json()),
                      "Mountpoint");
    if (const auto bytes = whole_size(folder)) sizes[name] = *bytes;
  }
  if (!sizes.empty())
    if (Status asked = ask_plan(specs, sizes); !asked) return fail(asked.error());
  if (promised()) {
    setting_.interval = plan_["sd_card"] == true ? "10s" : "1s";
    if (!stored_) {
      setting_.home = text_at(plan_, "primary");
      setting_.standby = text_at(plan_, "standby");
    }
  }
  std::ranges::move(strings_in(plan_["refusals"]), std::back_inserter(refusals));
  return refusals;
}

std::vector<std::string> StackProtection::check_files() const {
  std::vector<std::string> hosts;
  if (!stored_ && !setting_.standby.empty()) hosts.push_back(setting_.standby);
  if (!stored_ && field(plan_, {"primary_is_here"}) == false)
    hosts.push_back(text_at(plan_, "primary"));
  return check_project_files(*agent_, files_, hosts, choice_->force);
}

void StackProtection::print_plan(const std::string& runner) const {
  const std::string primary = text_at(plan_, "primary");
  const std::string standby = text_at(plan_, "standby");
  const std::vector<std::string> witnesses = strings_in(field(plan_, {"witnesses"}));
  std::string text = stack_->name + (runner.empty() ? " will run on " + primary
                                                    : " runs on " + primary + " under " + runner);
  if (!standby.empty())
    text += (stored_ ? ". Its standby is " : ". Its standby will be ") + standby;
  if (!standby.empty() && setting_.copies == 3)
    text += ", and one more host keeps a third copy";
  else if (!standby.empty() && witnesses.size() == 1 && text_at(plan_, "failover") == "majority")
    text += ", and " + witnesses.front() + " is the witness";
  Table table({""});
  const auto add_rows = [&](const char* role, const std::string& fate, bool sized) {
    for (const Json& mount : field(plan_, {"mounts"}))
      if (text_at(mount, "role") == role)
        table.add({"  " + text_at(mount, "shown"), sized ? mount_size(mount) : "", fate});
  };
  add_rows("copied", "copied", true);
  if (files_.count != 0)
    table.add({"  " + counted(files_.count, "project file"),
               size_text(static_cast<int64_t>(files_.bytes)), "kept by the cluster"});
  add_rows("shared", "network share", false);
  add_rows("per_host", "each host has its own", false);
  add_rows("excluded", "excluded: a failover finds what the standby has there", true);
  text += ".\n" + table.text() + "\n";
  if (const auto others = strings_in(field(plan_, {"shares_with"})); !others.empty())
    text += "It shares data with " + listed(others) +
            ". They form one unit, which fails over once each of them is protected.\n";
  if (field(plan_, {"sd_card"}) == true)
    text += "Changes are copied every 10 s, to spare an SD card.\n";
  if (setting_.sync == "true")
    text += "With --sync, replies wait also for a distant standby or an SD card.\n";
  if (setting_.sync == "false") text += "With --no-sync, a failover can lose the last commits.\n";
  if (text_at(plan_, "failover") == "manual" && !standby.empty())
    text += setting_.failover == "auto" ? "With two hosts, a failover takes one command.\n"
                                        : "A failover takes one command.\n";
  if (text_at(plan_, "failover") == "eager")
    text += "With --failover eager, both hosts can run it during a network fault.\n";
  if (!stored_)
    text += std::string("Its hosts get the script ") + protected_host::kGatePath +
            " if they support it, so that Compose starts no second instance.\n";
  if (!stored_ && runner.find("Compose") != std::string::npos)
    text +=
        "To keep using Docker Compose, with no restart, run `kith protect --in-place` instead.\n";
  print(text);
}

/// A host that has just started grants no lease. The project keeps running meanwhile.
void StackProtection::await_voters() const {
  const Instant end = read_now().mono + std::chrono::seconds(40);
  for (bool said = false; read_now().mono < end;
       std::this_thread::sleep_for(std::chrono::milliseconds(300))) {
    const auto project = project_state(*agent_, stack_->name);
    if (!project || field(*project, {"voters_ready"}) == true) return;
    if (!std::exchange(said, true)) print("Waiting for the hosts that have just started\n");
  }
}

Status StackProtection::commit() const {
  if (Status written = write_protection(*agent_, stack_->name, setting_); !written) return written;
  if (Status published = publish_project_files(*agent_, files_, choice_->force); !published)
    return published;
  if (promised() && text_at(plan_, "failover") == "majority") await_voters();
  return {};
}

void StackProtection::undo() const {
  if (!stored_ && remove_protection(*agent_, stack_->name))
    (void)remove_project_files(*agent_, stack_->name);
}

int StackProtection::finish() const {
  if (!promised() || choice_->detach) {
    const auto project = project_state(*agent_, stack_->name);
    if (project && !field(*project, {"objections"}).empty() &&
        text_at(field(*project, {"objections"}).back(), "code") != "service_updating")
      print_err("warning: %s\n", text_at(*project, "summary").c_str());
    return 0;
  }
  const auto project =
      await_protected(*agent_, stack_->name, std::chrono::seconds(choice_->timeout_s));
  if (!project) return fail_with(project.error());
  const std::string state = text_at(*project, "protection");
  const std::string summary = text_at(*project, "summary");
  if (state != "protected" && state != "manual")
    return fail_with(summary + ". Copies are made while one of its services runs");
  if (state == "manual")
    print("The standby is ready. " + summary + ".\n" +
          (setting_.failover == "auto" ? kWitnessAdvice : ""));
  else
    print(summary + ". Try it with `kith drill`.\n");
  if (!stored_)
    print("Use `kith deploy` from now on. kith removes the containers of `docker compose up`.\n");
  if (text_at(*project, "address").empty() && !field(*project, {"ports"}).empty())
    print("For an address that survives the host, run `kith protect --address IP`.\n");
  if (field(*project, {"alert_receivers"}) == 0)
    print("To hear of a failover, see `kith alerts add --help`.\n");
  if (text_at(*project, "snapshot_state") == "off")
    print("A standby is no backup: it copies deletions too. Run `kith snapshot setup`.\n");
  return 0;
}

}  // namespace kith
