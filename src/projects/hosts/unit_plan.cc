#include "projects/hosts/unit_plan.h"

#include <algorithm>
#include <tuple>

#include "base/json.h"
#include "base/listed.h"
#include "failover/storage_groups.h"
#include "projects/hosts/unit_fates.h"
#include "state/host_facts.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

constexpr size_t kMaxBehindText = 700;

std::string sentences(const std::vector<std::string>& reasons) {
  std::string text;
  for (const std::string& one : reasons)
    if (text.size() < kMaxBehindText) text += (text.empty() ? "" : ". ") + one;
  return text;
}

/// Docker knows only the ID of a partner that was removed, which means nothing to the owner.
std::string partner_refusal(const UnitCandidate& candidate, const std::string& partner) {
  if (constexpr size_t kId = 64; partner.size() != kId || !from_hex(partner))
    return "It needs container " + partner +
           ", which is gone or not protected. Protect that, or recreate it";
  return "It uses the network or the volumes of a container that has been removed or recreated. "
         "Recreate " +
         listed({candidate.summary.containers.begin(), candidate.summary.containers.end()});
}

/// Fits projects onto one standby.
class UnitFitter {
 public:
  UnitFitter(const HostUnit& unit, const NodeId& standby, const ClusterView& view,
             const SurveyOutcome& survey)
      : view_(view),
        survey_(survey),
        plan_{unit, standby},
        copied_(unit.checked_items()),
        at_home_(is_home(unit, view)),
        here_(data_host(view.self)),
        there_(data_host(standby)) {}

  UnitPlan fit(const UnitCandidates& added) {
    // The small ones first, so that a film collection does not take their room.
    std::vector<std::tuple<bool, int64_t, std::string>> order;
    for (const auto& [name, candidate] : added) {
      int64_t& bytes = plan_.bytes[name];
      for (const ProjectMount& mount : with_new_mounts(candidate))
        if (mount.copied()) bytes += std::max<int64_t>(mount.facts.bytes, 0);
      order.emplace_back(!plan_.unit.projects.contains(name), bytes, name);
    }
    std::ranges::sort(order);
    for (const auto& [unlisted, bytes, name] : order) add(name, added.at(name));
    while (drop_dependent(added)) {
    }
    plan_.unit.unchecked.clear();
    for (const StorageItem& item : plan_.unit.items())
      if (plan_.unit.has_fates() && !covers(copied_, item) && !covers(accepted_, item))
        plan_.unit.unchecked.insert(item);
    plan_.sd_card = wears_flash(fitted_, here_) || wears_flash(fitted_, there_);
    return std::move(plan_);
  }

 private:
  [[nodiscard]] DataHost data_host(const NodeId& id) const {
    const NodeEntry* node = view_.node(id);
    if (node == nullptr || !survey_.answers.contains(id)) return {};
    DataHost out{node->view.name, node->view.engine.architecture, survey_.answers.at(id).items};
    out.most_copies = kMaxInPlaceItems;
    for (const StorageView::Host& host : view_.placement->storage.hosts)
      if (host.id == id && host.copies != nullptr)
        for (const auto& [item, record] : host.copies->copies) out.copies.push_back(item);
    return out;
  }

  /// `fitted_`, and what the candidate adds to it.
  [[nodiscard]] std::vector<ProjectMount> with_new_mounts(const UnitCandidate& candidate) const {
    std::map<StorageItem, ProjectMount> all;
    for (const auto* list : {&fitted_, &candidate.mounts})
      for (const ProjectMount& mount : *list)
        if (!covers(copied_, mount.item)) all.emplace(mount.item, mount);
    std::vector<StorageItem> outer;
    std::vector<ProjectMount> out;
    for (auto& [item, mount] : all) {
      if (covers(outer, item)) continue;
      if (here_.items.contains(item)) mount.facts = here_.items.at(item);
      if (is_rest(item)) mount.facts.bytes = size_of_rest(item, all);
      if (mount.copied()) outer.push_back(item);
      out.push_back(std::move(mount));
    }
    return out;
  }

  /// Its folder without the items in it; -1 if that is not known. The copier then checks the room.
  [[nodiscard]] int64_t size_of_rest(const StorageItem& rest,
                                     const std::map<StorageItem, ProjectMount>& added) const {
    const StorageItem parent{rest.kind, on_disk(rest.name)};
    const auto is_inside = [&](const std::string& path) { return path_within(path, parent.name); };
    const auto size_of = [&](const StorageItem& item) -> int64_t {
      const auto at = here_.items.find({item.kind, on_disk(item.name)});
      return at == here_.items.end() || at->second.partial || !at->second.disk.inner_mount.empty()
                 ? -1
                 : at->second.bytes;
    };
    std::set<StorageItem> inner;
    for (const StorageItem& item : copied_) inner.insert({item.kind, on_disk(item.name)});
    for (const auto& [item, mount] : added) inner.insert({item.kind, on_disk(item.name)});
    std::erase_if(inner, [&](const auto& item) { return item == parent || !is_inside(item.name); });
    int64_t bytes = std::ranges::any_of(plan_.unit.excluded, is_inside) ||
                            !plan_.unit.skipped.empty() || !at_home_
                        ? -1
                        : size_of(parent);
    for (const StorageItem& item : outermost(inner))
      bytes = bytes < 0 || size_of(item) < 0 ? -1 : bytes - size_of(item);
    return std::max<int64_t>(bytes, -1);
  }

  /// The standby's rehearsal says whether it could run the project, also with its devices.
  void check_standby(const std::string& name, std::vector<ProjectMount> mounts,
                     std::vector<std::string>& out) const {
    std::erase_if(mounts, [&](const ProjectMount& mount) {
      return mount.role == MountRole::kHosts && mount.item.name.starts_with("/dev/");
    });
    std::ranges::move(standby_refusals(mounts, here_, there_), std::back_inserter(out));
    // A project that is covered stays so, and the standby publishes its verdict.
    const auto& facts = survey_.answers.at(plan_.standby).host;
    if (!facts || !is_unproven(name)) return;
    if (const auto verdict = facts->rehearsed.find(name);
        verdict != facts->rehearsed.end() && !verdict->second.empty())
      out.insert(out.begin(), verdict->second);
  }

  void add(const std::string& name, const UnitCandidate& candidate) {
    HostUnit& unit = plan_.unit;
    std::vector<ProjectMount> mounts = with_new_mounts(candidate);
    mounts.push_back({unit.definition(name), "kith's data_dir", name});
    std::vector<std::string> why = candidate.obstacles;
    std::ranges::move(primary_refusals(mounts, here_), std::back_inserter(why));
    const bool fits_here = why.empty();
    if (!there_.name.empty()) check_standby(name, mounts, why);
    // What this host cannot copy itself must not become an item.
    if (!why.empty() && (!fits_here || !stays_listed(name))) return leave_behind(name, why);
    if (why.empty() && there_.name.empty() && unit.has_fates())
      why.emplace_back("No standby has answered whether it could hold its new data");
    unit.unfit.erase(name);
    if (!why.empty()) unit.unfit[name] = sentences(why);
    unit.behind.erase(name);
    unit.behind_on.erase(name);
    unit.accepted.erase(name);
    UnitProject& project = unit.projects[name] = candidate.summary;
    for (const ProjectMount& mount : mounts)
      if (mount.shared() && project.items.erase(mount.item) + project.files.erase(mount.item) != 0)
        unit.shares.insert(mount.item.name);
    if (!why.empty()) return;
    accepted_.push_back(unit.definition(name));
    for (const auto* items : {&project.items, &project.files})
      accepted_.insert(accepted_.end(), items->begin(), items->end());
    fitted_ = std::move(mounts);
  }

  /// No standby has ever accepted it.
  [[nodiscard]] bool is_unproven(const std::string& name) const {
    return !plan_.unit.projects.contains(name) ||
           plan_.unit.unchecked.contains(plan_.unit.definition(name));
  }

  /// Only its owner ends a protection. The cause may pass, as a missing disk does.
  [[nodiscard]] bool stays_listed(const std::string& name) const {
    return plan_.unit.has_fates() && !is_unproven(name);
  }

  void leave_behind(const std::string& name, const std::vector<std::string>& reasons) {
    if (stays_listed(name)) return void(plan_.unit.unfit[name] = sentences(reasons));
    plan_.unit.projects.erase(name);
    plan_.unit.behind[name] = sentences(reasons);
    if (!at_home_) plan_.unit.behind_on[name] = view_.self;
  }

  /// Docker cannot create a container without the one whose network or volumes it uses.
  bool drop_dependent(const UnitCandidates& added) {
    for (const auto& [name, candidate] : added)
      for (const std::string& partner : candidate.partners)
        if (plan_.unit.projects.contains(name) &&
            !(stays_listed(name) && plan_.unit.unfit.contains(name)) &&
            std::ranges::none_of(plan_.unit.projects, [&](const auto& other) {
              return other.second.containers.contains(partner);
            })) {
          leave_behind(name, {partner_refusal(candidate, partner)});
          return true;
        }
    return false;
  }

  const ClusterView& view_;
  const SurveyOutcome& survey_;
  UnitPlan plan_;
  const std::vector<StorageItem> copied_;
  const bool at_home_;
  const DataHost here_;
  const DataHost there_;  ///< nameless if there is no standby to ask
  std::vector<ProjectMount> fitted_;
  std::vector<StorageItem> accepted_;  ///< by the standby, just now
};

}  // namespace

bool are_linked(const UnitCandidate& a, const UnitCandidate& b) {
  const auto meet = [](const auto& some, const auto& others) {
    return std::ranges::find_first_of(some, others) != some.end();
  };
  const auto uses_data = [](const UnitProject& one, const UnitProject& other) {
    return std::ranges::any_of(other.items, [&](const auto& item) { return one.uses(item); });
  };
  return meet(a.networks, b.networks) || meet(a.partners, b.summary.containers) ||
         meet(b.partners, a.summary.containers) || uses_data(a.summary, b.summary) ||
         uses_data(b.summary, a.summary);
}

UnitCandidates wanted_by(const HostUnit& unit, const UnitCandidates& all,
                         std::optional<WallTime> guest_since) {
  UnitCandidates out;
  for (size_t before = SIZE_MAX; std::exchange(before, out.size()) != out.size();)
    for (const auto& [name, one] : all) {
      if (out.contains(name) || unit.skipped.contains(name)) continue;
      const bool asked = unit.all || (!guest_since && unit.chosen.contains(name));
      const auto is_linked = [&, &own = one](const auto& other) {
        return are_linked(own, other.second);
      };
      // A failover has brought it back, while the host that was lost has recorded its removal.
      const bool is_guest =
          one.created > guest_since ||
          (one.created != WallTime{} && std::ranges::count(unit.removed, name) != 0);
      if (unit.projects.contains(name) ||
          (one.lasts && is_guest && (asked || std::ranges::any_of(out, is_linked))))
        out.emplace(name, one);
    }
  return out;
}

bool adds_to(const HostUnit& unit, const std::string& name, const UnitCandidate& candidate) {
  const auto at = unit.projects.find(name);
  return at == unit.projects.end() || unit.unfit.contains(name) || !candidate.obstacles.empty() ||
         std::ranges::count(candidate.mounts, MountRole::kTooBroad, &ProjectMount::role) != 0 ||
         !std::ranges::includes(at->second.items, candidate.summary.items) ||
         !std::ranges::includes(at->second.files, candidate.summary.files);
}

StorageQuestion unit_question(const HostUnit& unit, const UnitCandidates& added) {
  const std::vector<StorageItem> copied = unit.checked_items();
  std::set<StorageItem> items;
  for (const auto& [name, candidate] : added)
    for (const ProjectMount& mount : candidate.mounts)
      if (!covers(copied, mount.item) && mount.item.name != "/") items.insert(mount.item);
  // For the size of a new rest.
  for (const StorageItem& rest : std::set(items)) {
    if (!is_rest(rest)) continue;
    items.insert({rest.kind, on_disk(rest.name)});
    for (const StorageItem& item : copied)
      if (path_within(item.name, on_disk(rest.name))) items.insert({item.kind, on_disk(item.name)});
  }
  return {.items = {items.begin(), items.end()}, .measure = true, .users = true, .host = true};
}

bool is_home(const HostUnit& unit, const ClusterView& view) {
  const std::map<std::string, Protection> settings = protection_settings(view.configs);
  return settings.contains(unit.name) ? settings.at(unit.name).home == view.name_of(view.self)
                                      : unit.origin == view.self;
}

UnitPlan plan_unit(const HostUnit& unit, const UnitCandidates& added,
                   const std::vector<NodeId>& standbys, const ClusterView& view,
                   const SurveyOutcome& survey) {
  std::vector<UnitPlan> plans;
  for (const NodeId& standby : standbys)
    if (survey.answers.contains(standby))
      plans.push_back(UnitFitter(unit, standby, view, survey).fit(added));
  if (plans.empty()) return UnitFitter(unit, {}, view, survey).fit(added);
  return std::ranges::min(plans, {}, [&](const UnitPlan& plan) {
    const auto& facts = survey.answers.at(plan.standby).host;
    return std::tuple(!facts || !facts->gate_fault.empty(), plan.unit.behind.size(),
                      copies_on(view, plan.standby).unfit.size(), plan.sd_card);
  });
}

Objections check_unit_project(const std::string& name, const UnitProject& project,
                              const CheckedHost& standby,
                              const std::map<UnitPort, std::string>& publishers) {
  if (!standby.answer.host) return {};
  const HostFacts& facts = *standby.answer.host;
  Objections out;
  for (const StorageUser& user : standby.answer.users) {
    // What the gate has refused, or an earlier turn has left there, gives way at a takeover.
    if (user.state == "created" || facts.served.contains(user.project) ||
        facts.served.contains(user.name) ||
        (user.project != name && !project.containers.contains(user.name)))
      continue;
    out.push_back({"name_taken",
                   standby.name + " has its own " +
                       (user.project == name ? "project " + name : "container " + user.name) +
                       ". Rename or remove that, or leave this one out with --skip " + name,
                   false, standby.name});
    break;
  }
  for (const UnitPort& port : project.ports) {
    const auto clashes = [&](const UnitPort& other) {
      return other.number == port.number && other.protocol == port.protocol &&
             (port.address.empty() || other.address.empty() || other.address == port.address);
    };
    if (std::ranges::none_of(facts.listeners, [&](const HostFacts::Listener& one) {
          return one.port == port.number &&
                 clashes({one.protocol, one.port, one.address.none() ? "" : one.address.text()});
        }))
      continue;
    const auto publisher =
        std::ranges::find_if(publishers, [&](const auto& one) { return clashes(one.first); });
    out.push_back(
        {"port_taken",
         (publisher == publishers.end() ? "A program" : "Container " + publisher->second) + " on " +
             standby.name + " listens at port " + std::to_string(port.number) + "/" +
             port.protocol + ". Stop it there, or publish another port",
         false, standby.name});
  }
  return out;
}

std::set<StorageItem> joining_items(const HostUnit& before, const HostUnit& next,
                                    const std::vector<StorageItem>& on_standbys) {
  std::vector<StorageItem> established = before.items();
  std::erase_if(established, [&](const auto& item) { return before.joining.contains(item); });
  const std::vector<StorageItem> items = next.items();
  std::set<StorageItem> out;
  for (const StorageItem& item : items) {
    // The standby's definitions need what such a folder takes the place of.
    const auto overlaps = [&](const auto& old) { return overlap(old, item); };
    if (std::ranges::none_of(established, overlaps) &&
        !(before.joining.contains(item) && covers(on_standbys, item)))
      out.insert(item);
  }
  // Some item has to tell which host is the primary.
  return out.size() == items.size() ? std::set<StorageItem>{} : out;
}

std::string unit_spec(const HostUnit& unit) {
  return dump({{"Name", unit.service()},
               {"Labels", {{kStackNameLabel, unit.name}, {kInPlaceLabel, to_json(unit)}}},
               {"TaskTemplate",
                {{"ContainerSpec", {{"Image", "protected-in-place"}}},
                 {"RestartPolicy", {{"Condition", "any"}, {"Delay", 0}}}}},
               {"Mode", {{"Replicated", {{"Replicas", 1}}}}}});
}

std::string with_unit(const std::string& spec_json, const HostUnit& unit) {
  Json spec = Json::parse(spec_json, nullptr, false);
  spec["Labels"][kInPlaceLabel] = to_json(unit);
  return dump(spec);
}

}  // namespace kith
