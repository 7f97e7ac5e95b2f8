#include "projects/protection_plan.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "base/json.h"
#include "failover/input.h"
#include "failover/policy.h"
#include "placement/constraint.h"
#include "projects/protection_checks.h"

namespace kith {
namespace {

/// An adopted one is mounted by Docker's name for it.
bool anonymous_source(const std::string& source) {
  constexpr size_t kDockersName = 64;
  return source.empty() || source.starts_with("kith-volume-") ||
         (source.size() == kDockersName && from_hex(source));
}

bool is_project_member(const ServiceSpec& spec) {
  return coverage_of(spec.labels).value_or(Coverage{}).member;
}

Json mount_json(const ProjectMount& mount) {
  constexpr std::array kRoles = {"copied", "project_file", "per_host", "excluded", "too_broad"};
  const bool shared = mount.shared() && mount.role != MountRole::kExcluded;
  constexpr std::array kKinds = {"volume", "bind", "network"};
  Json out = {{"type", kKinds.at(static_cast<size_t>(mount.item.kind))}, {"name", mount.item.name}};
  out.update({{"shown", mount.shown},
              {"role", shared ? "shared" : kRoles.at(static_cast<size_t>(mount.role))},
              {"bytes", mount.facts.bytes},
              {"bytes_partial", mount.facts.partial}});
  return out;
}

}  // namespace

ProtectionPlan::ProtectionPlan(std::string name, Protection setting,
                               std::map<std::string, int64_t> sizes, const ClusterView& view)
    : name_(std::move(name)),
      setting_(std::move(setting)),
      failover_(setting_.failover != "auto"                      ? setting_.failover
                : is_witnessed(name_, view.nodes, view.services) ? "majority"
                                                                 : "manual"),
      sizes_(std::move(sizes)) {}

Protection ProtectionPlan::assumed_setting() const {
  Protection out = setting_;
  out.failover = failover_ == "manual" ? "eager" : failover_;
  return out;
}

Status ProtectionPlan::add_service(const std::string& spec_json,
                                   const std::vector<StorageItem>& items, const ClusterView& view) {
  auto spec = parse_service_spec(spec_json);
  if (!spec) return fail(spec.error());
  add_mounts(*spec, items, view);
  spec_texts_.push_back(spec_json);
  specs_.push_back(std::move(*spec));
  return {};
}

std::string ProtectionPlan::shown_path(const std::string& path) const {
  const std::string& folder = setting_.directory;
  return folder.size() > 1 && path_within(path, folder) ? "." + path.substr(folder.size()) : path;
}

void ProtectionPlan::add_mounts(const ServiceSpec& spec, const std::vector<StorageItem>& items,
                                const ClusterView& view) {
  using enum StorageItem::Kind;
  const Coverage coverage = coverage_of(spec.labels).value_or(Coverage{});
  const std::string service =
      spec.name.substr(spec.name.starts_with(name_ + "_") ? name_.size() + 1 : 0);
  const auto add = [&](ProjectMount mount) {
    if (std::ranges::count(mounts_, mount.item, &ProjectMount::item) == 0)
      mounts_.push_back(std::move(mount));
  };
  for (const MountSpec& mount : spec.mounts) {
    if (mount.type != "bind" && mount.type != "volume") continue;
    const bool remote = shared_volume(mount.driver, mount.driver_options);
    const auto device = mount.driver_options.find("device");
    const bool bound = !remote && device != mount.driver_options.end();
    const std::string& source = bound ? device->second : mount.source;
    const MountRole role = coverage.role_of(source, !mount.read_only);
    if (source.starts_with('/')) {
      const std::string path = std::max<std::string>(clean_path(source), "/");
      add({{kPath, path}, shown_path(path), service, role, false, {}, mount.create});
    } else if (!bound) {
      std::string name =
          source.empty() ? docker_id_from(as_bytes(spec.name + mount.target)) : source;
      for (const TaskRecord& task : view.tasks)
        if (source.empty() && task.slot.service == spec.name &&
            task.anonymous_names.contains(mount.target))
          name = task.anonymous_names.at(mount.target);
      add({{kVolume, name},
           anonymous_source(source) ? service + ":" + mount.target : source,
           service,
           role,
           remote});
    }
    if (role == MountRole::kData && !remote && !mount.read_only && !coverage.member)
      refusals_.push_back(service + " is a global service or a job, and writes to " + mount.target +
                          ", which cannot be copied for it. Remove its deploy.mode" +
                          (source.empty() ? "" : ", or add --exclude " + shown_path(source)));
  }
  for (const StorageItem& item : items)
    if (item.kind != kVolume) add({item, item.text(), service, MountRole::kHosts});
}

StorageQuestion ProtectionPlan::question(std::vector<StorageItem> items) const {
  StorageQuestion out{.items = std::move(items), .measure = true, .users = true, .host = true};
  for (const ProjectMount& mount : mounts_)
    if (mount.copied() && std::ranges::count(out.items, mount.item) == 0)
      out.items.push_back(mount.item);
  return out;
}

DataHost ProtectionPlan::host_of(const NodeView& node, const SurveyOutcome& survey) const {
  DataHost out{node.name, node.engine.architecture};
  if (survey.answers.contains(node.id)) out.items = survey.answers.at(node.id).items;
  for (const StorageView::Host& host : view_->placement->storage.hosts)
    if (host.id == node.id && host.copies != nullptr)
      for (const auto& [item, record] : host.copies->copies) out.copies.push_back(item);
  return out;
}

void ProtectionPlan::check_services(const NodeView& primary) {
  const std::vector<TaskRecord>& tasks = view_->tasks;
  for (const ServiceSpec& spec : specs_) {
    const bool has_volume = std::ranges::any_of(spec.mounts, [](const MountSpec& mount) {
      return mount.type == "volume" && mount.driver_options.empty();
    });
    const auto elsewhere = [&](const TaskRecord& task) {
      return task.slot.service == spec.name && task.state == TaskState::kRunning &&
             task.node != primary.id && (has_volume || task.exclusive_volumes);
    };
    if (is_project_member(spec) && std::ranges::any_of(tasks, elsewhere))
      refusals_.push_back(spec.name +
                          " has its data on another host than the rest. Bring the project "
                          "together with `kith move --stack " +
                          name_ + " " + primary.name + "`");
    for (const PortSpec& port : spec.ports) {
      const auto survives = [&](const std::string& address) {
        return address.starts_with("127.") || address.starts_with("::") || address == "0.0.0.0" ||
               std::ranges::count(spec.floating, address, &Ipv4::text) != 0;
      };
      if (!port.addresses.empty() && std::ranges::none_of(port.addresses, survives))
        refusals_.push_back(spec.name + " publishes port " + std::to_string(port.published) +
                            " only at " + port.addresses.front() +
                            ", which is lost with its host. Remove that address from `ports`, or "
                            "write that of --address there");
    }
  }
}

void ProtectionPlan::complete_needs(const std::set<std::string>& sharing) {
  needs_.name = name_;
  needs_.specs = specs_;
  needs_.planned = true;
  add_overlays(*view_, needs_);
  for (const ProjectMount& mount : mounts_)
    if (mount.copied()) needs_.copied.push_back(mount.item);
  for (const ServiceEntry& service : view_->services) {
    const std::string stack = stack_of(service.doc.spec);
    if (stack == name_) needs_.planned = false;
    if (stack == name_ || sharing.contains(stack.empty() ? service.doc.name : stack))
      needs_.companions.insert(service.doc.name);
  }
}

std::vector<std::string> ProtectionPlan::refusals_of(const NodeView& primary,
                                                     const NodeView& standby,
                                                     const SurveyOutcome& survey) const {
  Objections objections;
  if (survey.answers.contains(primary.id)) {
    CheckedHost there{standby.name, survey.answers.at(standby.id)};
    for (const NodeEntry& node : view_->nodes)
      if (node.view.id == standby.id && node.info) there.routes = node.info->routes;
    objections = check_takeover(needs_, {primary.name, survey.answers.at(primary.id)}, there);
  }
  std::vector<ProjectMount> mounts = mounts_;
  if (std::ranges::count(objections, kNetworkMissing, &Objection::code) != 0)
    std::erase_if(mounts, [](const ProjectMount& one) {
      return one.item.kind == StorageItem::Kind::kNetwork;
    });
  auto out = standby_refusals(mounts, host_of(primary, survey), host_of(standby, survey));
  for (const Objection& one : objections) out.push_back(one.text);
  return out;
}

DataHost ProtectionPlan::choose_standby(const NodeView& primary, const SurveyOutcome& survey) {
  const FailoverInput& placement = *view_->placement;
  const StorageHosts hosts(placement.storage);
  struct Candidate {
    DataHost host;
    std::vector<std::string> refusals;
  };
  std::vector<Candidate> candidates;
  std::vector<std::string> absent;
  size_t down = 0;
  for (const NodeView& node : placement.view.nodes) {
    if (node.liveness == Liveness::kLeft) continue;
    if (!is_reachable(node)) {
      ++down;
      absent.push_back(node.name + " is down. Start it, or remove it with `kith node rm " +
                       node.name + "`");
    } else if (survey.silent.contains(node.id)) {
      absent.push_back(node.name + " " + survey.silent.at(node.id) + ". Run `kith doctor` there");
    } else if (node.id != primary.id && survey.answers.contains(node.id)) {
      Candidate& one = candidates.emplace_back(Candidate{host_of(node, survey), {}});
      one.refusals = refusals_of(primary, node, survey);
      if (node.availability != Availability::kActive)
        one.refusals.push_back(node.name +
                               " takes no tasks. Run `docker node update --availability active " +
                               node.name + "`");
      for (ServiceSpec spec : specs_) {
        spec.platforms.clear();
        // The draft of a spec lacks the networks that are yet to be created.
        if (spec.networks.empty()) spec.overlay = OverlayUse::kPlain;
        if (!is_project_member(spec)) continue;
        if (!fits_networks(spec.overlay, node)) {
          one.refusals.push_back("Host " + node.name + " " + why_not_encrypted(spec.overlay, node));
          break;
        }
        if (!contains(hosts.suiting(spec), hosts.find(node.id)))
          one.refusals.push_back("The constraints of " + spec.name + " rule out " + node.name +
                                 ". Change them");
      }
    }
  }
  const auto best = std::ranges::min_element(candidates, {}, [&](const Candidate& one) {
    const bool fresh = std::ranges::none_of(mounts_, [&](const ProjectMount& mount) {
      return std::ranges::count(one.host.copies, mount.item) != 0;
    });
    return std::tuple(one.refusals.size(), fresh, wears_flash(mounts_, one.host),
                      one.host.copies.size(), one.host.name);
  });
  const bool found = best != candidates.end();
  const bool outvoted = failover_ == "majority" && 2 * (down + 1) >= placement.view.nodes.size();
  if (!found) std::ranges::move(shared_addresses(*view_), std::back_inserter(refusals_));
  if (!found || !best->refusals.empty() || outvoted || !survey.answers.contains(primary.id))
    std::ranges::copy(absent, std::back_inserter(refusals_));
  if (!found && survey.silent.empty())
    refusals_.emplace_back(
        "A standby needs a second host with Docker. Run `kith invite` here, and `kith install "
        "--join -` there");
  if (!found) return {};
  std::ranges::copy(best->refusals, std::back_inserter(refusals_));
  return best->host;
}

std::set<std::string> ProtectionPlan::sharing_stacks() {
  std::set<std::string> out;
  const FailoverInput& placement = *view_->placement;
  for (const StorageView::Service& service : placement.storage.services) {
    const std::string stack = stack_of(service.doc->spec);
    if (stack == name_ || is_global(service.doc->spec)) continue;
    for (const StorageNeed& need : service.needs->items)
      if (!need.system && !broad_folder(need.item.name) &&
          std::ranges::any_of(mounts_, [&](const ProjectMount& mount) {
            return mount.copied() &&
                   (covers({mount.item}, need.item) || covers({need.item}, mount.item));
          }))
        out.insert(stack.empty() ? service.doc->name : stack);
  }
  return out;
}

Result<std::string> ProtectionPlan::answer(const ClusterView& view, const SurveyOutcome& survey,
                                           const std::vector<ServicePreview>& services) {
  view_ = &view;
  NodeId home = view.self;
  for (size_t i = 0; i < specs_.size(); ++i)
    if (is_project_member(specs_[i]) && !services[i].hosts.empty())
      home = services[i].hosts.front();
  const NodeEntry* node = view.node(home);
  if (node == nullptr)
    return fail(ErrorCode::kUnavailable, "this host has not joined its cluster yet");
  DataHost primary = host_of(node->view, survey);
  for (ProjectMount& mount : mounts_) {
    mount.facts = primary.items[mount.item];
    if (!sizes_.contains(mount.item.name)) continue;
    mount.facts.bytes = sizes_.at(mount.item.name);
    mount.facts.partial = false;
  }
  // A copied folder brings all that is in it.
  for (const ProjectMount& outer : std::vector(mounts_))
    std::erase_if(mounts_, [&](const ProjectMount& inner) {
      if (!outer.copied() || inner.item == outer.item || !covers({outer.item}, inner.item))
        return false;
      if (inner.role == MountRole::kExcluded)
        refusals_.push_back(inner.shown + " cannot be excluded, because it lies in " + outer.shown +
                            ", which is copied. Move it out of that folder");
      return true;
    });

  std::ranges::copy(primary_refusals(mounts_, primary), std::back_inserter(refusals_));
  check_services(node->view);
  const std::set<std::string> sharing = sharing_stacks();
  complete_needs(sharing);
  const DataHost standby = choose_standby(node->view, survey);
  // One of two stacks that share data has to be the first, and cannot fail over alone.
  if (refusals_.empty() && sharing.empty()) {
    for (const ServicePreview& service : services)
      if (!service.waits.empty() && !service.storage_fault)
        refusals_.push_back(service.name + " cannot start: " + service.waits);
      else if (service.survival == "no" || service.survival == "loses_data")
        refusals_.push_back("If a host fails, " + service.name + " " + service.after_loss);
  }

  Json mounts = Json::array();
  for (const ProjectMount& mount : mounts_) mounts.push_back(mount_json(mount));
  Json witnesses = Json::array();
  for (const NodeEntry& one : view.nodes)
    if (is_reachable(one.view) && one.view.id != home && one.view.name != standby.name)
      witnesses.push_back(one.view.name);
  return dump({{"primary", primary.name},
               {"primary_is_here", node->self},
               {"standby", standby.name},
               {"witnesses", std::move(witnesses)},
               {"failover", failover_},

               {"sd_card", wears_flash(mounts_, primary) || wears_flash(mounts_, standby)},
               {"mounts", std::move(mounts)},
               {"shares_with", sharing},
               {"refusals", refusals_}});
}

}  // namespace kith
