#include "snapshots/restore_plan.h"

#include <algorithm>
#include <tuple>

#include "base/listed.h"
#include "base/move_commands.h"
#include "base/size_text.h"
#include "failover/storage_groups.h"
#include "failover/terms.h"
#include "placement/constraint.h"
#include "snapshots/definitions.h"
#include "snapshots/restore_paths.h"
#include "snapshots/restore_scope.h"
#include "state/daily_labels.h"
#include "state/host_paths.h"
#include "state/unit_service.h"

namespace kith {
namespace {

bool takes_data(const NodeView& node) {
  return node.liveness == Liveness::kAlive && node.runs_tasks;
}

/// Those with a primary that hold any of the part's data.
std::vector<const CopySet*> sets_of_part(const PartContents& part, const RestoreSite& site) {
  std::vector<const CopySet*> out;
  for (const CopySet& set : site.sets)
    if (!set.primary.none() && std::ranges::any_of(part.trees, [&](const DataTree& tree) {
          // A project that was removed returns to the host that has the rest of its unit.
          return covers(set.all_items(), tree.item) ||
                 (is_definition(tree.item) &&
                  tree.item.name.starts_with(unit_or_empty(set.policy).anchor().name));
        }))
      out.push_back(&set);
  return out;
}

std::string pinned_image_text(const ServiceDoc& service) {
  const auto pin = image_pin_of(service.spec_json);
  return service.spec.image + (pin && !pin->pending() ? " (" + pin->key + ")" : "");
}

/// From the host that will get that part. Empty if it has given none.
StorageAnswer answer_about(size_t part, const RestoreRecord& record, const RestoreSource& source,
                           const RestoreSite& site) {
  const std::string& from = record.parts[part].from;
  const NodeView* old = site.node(record.renames.contains(from) ? record.renames.at(from) : from);
  NodeId host = old != nullptr && takes_data(*old) ? old->id : site.self;
  for (const CopySet* set : sets_of_part(source.parts[part], site))
    host = set->how == CopySet::Succession::kFailover ? set->heir : set->owner();
  return site.survey.contains(host) ? site.survey.at(host) : StorageAnswer{};
}

/// Something else fills a folder or file that an unprotected project only reads, such as
/// certificates.
void spare_foreign_folders(RestoreRecord& record, const RestoreSource& source,
                           const RestoreSite& site) {
  for (size_t i = 0; i < source.parts.size(); ++i) {
    const StorageAnswer found = answer_about(i, record, source, site);
    for (const DataTree& tree : source.parts[i].trees)
      if (const auto there = found.items.find(tree.item);
          there != found.items.end() &&
          (there->second.presence == Presence::kData ||
           there->second.presence == Presence::kFile) &&
          source.only_reads(tree.item) && sets_of_part({{tree}}, site).empty())
        record.spared.insert(tree.item.name);
  }
}

bool name_within(const std::string& name, const std::string& outer) {
  return name.starts_with('/') ? path_within(clean_path(name), outer) : name == outer;
}

/// Empty if there is none.
const HostUnit& unit_in(const ParsedDefinitions& definitions, const std::string& name) {
  const auto service = definitions.services.find(HostUnit{name}.service());
  return unit_or_empty(service == definitions.services.end() ? nullptr
                                                             : service->second.spec.unit.get());
}

/// kith cannot stop a project that stays behind, so its data goes only to a cluster that lacks
/// both the unit and that data.
Status spare_unprotected(RestoreRecord& record, const RestoreSource& source,
                         const RestoreSite& site) {
  const HostUnit& then = unit_in(source.definitions, record.project);
  const HostUnit& present = unit_in(site.definitions, record.project);
  const auto refuse = [](const std::string& what) {
    return fail(ErrorCode::kConflict,
                what + ", so kith does not replace its data. Add --into FOLDER to get the files");
  };
  if (then.behind_data.empty()) return {};
  if (record.path.empty() && then.behind_data.contains(record.member))
    return refuse(record.member + " was not protected at that time");
  for (const DataTree& tree : source.parts.front().trees) {
    if (!source.only_reads(tree.item) || covers(then.items(), tree.item)) continue;
    const auto lacks_it = [&](const auto& host) {
      const auto there = host.second.items.find(tree.item);
      return there != host.second.items.end() && (there->second.presence == Presence::kMissing ||
                                                  there->second.presence == Presence::kEmpty);
    };
    if (!record.path.empty() && !covers(present.items(), tree.item))
      return refuse(record.path + " belongs to a project that is not protected");
    if (record.path.empty() && (!present.projects.empty() || site.survey.empty() ||
                                !std::ranges::all_of(site.survey, lacks_it)))
      record.spared.insert(tree.item.name);
  }
  return {};
}

/// The unit runs, and each of its projects has its own fate.
bool stops_single_projects(const RestoreRecord& record, const RestoreSite& site) {
  const HostUnit& present = unit_in(site.definitions, record.project);
  const auto serves_it = [&](const CopySet& set) {
    return std::ranges::count(set.items, present.anchor()) != 0 && !set.primary.none() &&
           set.how != CopySet::Succession::kFailover;
  };
  return !record.member.empty() && present.has_fates() &&
         std::ranges::any_of(site.sets, serves_it) &&
         !is_stopped(site.definitions.services.at(present.service()).spec);
}

class RestorePlanner {
 public:
  RestorePlanner(RestoreRecord record, const RestoreSource& source, const RestoreSite& site,
                 FittedDefinitions fitted)
      : out_{std::move(record)}, source_(source), site_(site), fitted_(std::move(fitted)) {}

  Result<RestorePlan> run() {
    for (const CopySet& set : site_.sets)
      for (const PartFate& fate : set.fates)
        if (Status here = check_not_left(fate); !here) return fail(here.error());
    if (!out_.record.path.empty()) return place_path();
    for (const auto& [name, other] : site_.definitions.services)
      if (Status free = check_neighbour(other); !free) return fail(free.error());
    for (size_t i = 0; i < source_.parts.size(); ++i)
      if (Status placed = place(out_.record.parts[i], source_.parts[i]); !placed)
        return fail(placed.error());
    for (const ServiceDoc& service : fitted_.services) describe(service);
    if (!in_place_) describe_files();
    for (const std::string& name : out_.record.spared)
      if (!name.starts_with(kDefinitionsLink) && !name.starts_with(kNotSpared) &&
          !is_neighbours(name))
        out_.lines.push_back("= " + name + " is not taken from this " + source_word());
    for (const PartContents& part : source_.parts)
      for (const std::string& what : part.left_out)
        if (!is_neighbours(what.substr(0, what.find(": "))))
          fitted_.notes.insert("not in the " + source_word() + ": " + what);
    for (const std::string& note : fitted_.notes) out_.lines.push_back("  " + note);
    return std::move(out_);
  }

 private:
  /// The data that a restore replaces, and keeps, must be the newest.
  [[nodiscard]] Status check_not_left(const PartFate& fate) const {
    const auto is_replaced = [replaced = source_.selection()](const StorageItem& item) {
      return disturbs(replaced, item.name, true);
    };
    if (fate.state != PartFate::State::kLeft || std::ranges::none_of(fate.items, is_replaced))
      return {};
    const NodeView* host = site_.node(fate.host.docker_id());
    std::string ways;
    if (host != nullptr)
      ways = "`kith move --all " + host->name + "`" +
             (takes_data(*host) ? "" : " once that host is up");
    if (!fate.projects.empty())
      ways += (ways.empty() ? "" : ", or ") +
              ("`kith start --on-copy -p " + *fate.projects.begin() + "`");
    return fail(ErrorCode::kConflict,
                (fate.projects.empty() ? fate.items.front().text() : *fate.projects.begin()) +
                    " was left on " + (host == nullptr ? "another host" : host->name) +
                    ", which has its newest data. " +
                    (ways.empty() ? "Restore" : "Run " + ways + " first, or restore") +
                    " the other projects by their names");
  }

  /// The definitions stay as they are, and so does all other data.
  Result<RestorePlan> place_path() {
    const std::string& path = out_.record.path;
    for (size_t i = 0; i < source_.parts.size(); ++i) {
      RestorePart& part = out_.record.parts[i];
      if (source_.parts[i].trees.empty()) continue;
      if (Status placed = place(part, source_.parts[i]); !placed) return fail(placed.error());
      out_.lines.push_back("~ " + path + " on " + site_.node(part.host)->name);
    }
    if (out_.lines.empty()) return fail(ErrorCode::kNotFound, "the snapshot has no " + path);
    if (const std::string stops = stop_note(); !stops.empty())
      out_.lines.push_back("  " + stops +
                           (out_.record.undoes.empty() ? ", unless that path is missing" : ""));
    return std::move(out_);
  }

  /// No service follows a path to another host, so it goes to where they last used its data.
  [[nodiscard]] Result<const NodeView*> user_of(const RestorePart& part,
                                                const PartContents& contents) const {
    const NodeView* host = site_.node(wanted_host(part));
    if (!has_twin(contents, [](const RestorePart&) { return true; })) {
      for (const auto& [name, service] : site_.definitions.services)
        if (is_project_file(contents.trees.front()) && !service.homes.empty() &&
            project_of(service.spec.labels) == out_.record.project)
          host = site_.node(service.homes.begin()->second.docker_id());
      for (const NodeView& node : site_.nodes)
        if (uses_on(node.id, contents) > (host == nullptr ? 0 : uses_on(host->id, contents)))
          host = &node;
    }
    if (host != nullptr && takes_data(*host)) return host;
    return fail(ErrorCode::kConflict,
                out_.record.path + " belongs on " + (host == nullptr ? part.from : host->name) +
                    ", which is down or gone. Restore the whole project, or add --into FOLDER");
  }

  /// Only the host that has replaced the data has kept the old.
  [[nodiscard]] Result<const NodeView*> keeper_of(const RestorePart& part,
                                                  const NodeView* primary) const {
    const NodeView* keeper = site_.node(part.host);
    if (part.host.empty() ||
        (keeper != nullptr && takes_data(*keeper) && (primary == nullptr || primary == keeper)))
      return keeper;
    return fail(ErrorCode::kConflict,
                "what the restore has replaced is on " +
                    (keeper == nullptr      ? "a removed host"
                     : !takes_data(*keeper) ? keeper->name + ", which is down"
                                            : keeper->name + ". Run " +
                                                  whole().move_command(keeper->name) + " first"));
  }

  /// The project, also if only one member of it is restored.
  [[nodiscard]] Subject whole() const {
    return Subject::of_project(out_.record.project, out_.record.of_host);
  }

  /// A service that the restore does not stop must not be in its way.
  [[nodiscard]] Status check_neighbour(const ServiceDoc& other) const {
    const std::string& project = out_.record.project;
    const bool replaced = source_.definitions.services.contains(other.name);
    if (project_of(other.spec.labels) == project && (replaced || project != kClusterProject))
      return {};
    const auto refuse = [&](const std::string& why) {
      return fail(ErrorCode::kConflict, "service " + other.name + " " + why);
    };
    if (replaced) return refuse("exists, and is not part of " + project + ". Remove it first");
    for (const PartContents& part : source_.parts)
      if (!is_stopped(other.spec) && !is_job(other.spec) && mounts_part(other, part))
        return refuse("mounts data of " + whole().text() +
                      " too. Stop it first, or leave that data out with --keep");
    const auto clash = [](const PortSpec& a, const PortSpec& b) {
      return a.published != 0 && a.protocol == b.protocol && a.published <= b.last() &&
             b.published <= a.last() && !a.host_mode && !b.host_mode && a.addresses == b.addresses;
    };
    for (const ServiceDoc& own : fitted_.services)
      if (const auto port = std::ranges::find_first_of(own.spec.ports, other.spec.ports, clash);
          port != own.spec.ports.end() && own.spec.floating == other.spec.floating)
        return refuse("publishes port " + std::to_string(port->published) + ", which " + own.name +
                      " needs. Give it another port first");
    return {};
  }

  /// Those that are up, and have a copy.
  [[nodiscard]] std::vector<std::string> hosts_with(const CopySet& set) const {
    std::vector<std::string> out;
    for (const NodeView& node : site_.nodes)
      if (takes_data(node) && (node.id == set.primary || set.record.standbys.contains(node.id)))
        out.push_back(node.name);
    return out;
  }

  /// Null if the part's data has no standby copies.
  Result<const NodeView*> primary_of(const PartContents& contents) {
    const Subject project = whole();

    const NodeView* primary = nullptr;
    for (const CopySet* set : sets_of_part(contents, site_)) {
      const std::string move = move_commands(project.move_arguments(), hosts_with(*set));
      const bool fails_over = set->how == CopySet::Succession::kFailover;
      const NodeView* host = site_.node((fails_over ? set->heir : set->owner()).docker_id());
      // As in the first moment of its agent.
      if (host != nullptr && host->liveness == Liveness::kAlive && !host->runs_tasks)
        return fail(ErrorCode::kUnavailable,
                    "the data of " + project.text() + " is on " + host->name +
                        ", whose Docker does not answer. If that lasts, run `kith doctor` there");
      if (host == nullptr || !takes_data(*host))
        return fail(ErrorCode::kConflict,
                    "the data of " + project.text() + " is on " +
                        (host == nullptr ? "a removed host" : host->name + ", which is down") +
                        ". Promote a standby with " + move + ". If none is left, run " +
                        (project.is_host() ? "`kith eject --all -p " : "`docker stack rm ") +
                        project.name + "` first");
      if (set->transfer || (primary != nullptr && primary != host))
        return fail(ErrorCode::kConflict, "the data of " + project.text() +
                                              " is moving, or on several hosts. Run " + move +
                                              " first");
      if (fails_over) out_.promote = host->name;
      primary = host;
    }
    return primary;
  }

  [[nodiscard]] uint64_t uses_on(const NodeId& node, const PartContents& contents) const {
    uint64_t sum = 0;
    if (const auto doc = site_.storage.find(node); doc != site_.storage.end())
      for (const DataTree& tree : contents.trees)
        if (const StorageDoc::Kept* kept = doc->second->find(tree.item)) sum += kept->used;
    return sum;
  }

  /// Whether another part has data under the same name, as those of a global service have.
  [[nodiscard]] bool has_twin(const PartContents& contents,
                              const std::function<bool(const RestorePart&)>& counts) const {
    for (size_t i = 0; i < source_.parts.size(); ++i)
      if (&source_.parts[i] != &contents && counts(out_.record.parts[i]) &&
          std::ranges::find_first_of(contents.trees, source_.parts[i].trees, {}, &DataTree::item,
                                     &DataTree::item) != contents.trees.end())
        return true;
    return false;
  }

  [[nodiscard]] std::string wanted_host(const RestorePart& part) const {
    const auto& renames = out_.record.renames;
    return renames.contains(part.from) ? renames.at(part.from) : part.from;
  }

  /// Null if each host that would do gets another part's data of the same name.
  [[nodiscard]] Result<const NodeView*> free_choice(const RestorePart& part,
                                                    const PartContents& contents) const {
    const bool named = out_.record.renames.contains(part.from);
    const bool twins = has_twin(contents, [](const RestorePart&) { return true; });
    std::vector<const NodeView*> hosts;
    for (const NodeView& node : fitted_.nodes)
      if (takes_data(node) && node.availability != Availability::kDrain &&
          (!named || node.name == wanted_host(part)) &&
          std::ranges::all_of(fitted_.services, [&](const ServiceDoc& service) {
            return !mounts_part(service, contents) || may_run_on(service.spec, node);
          }))
        hosts.push_back(&node);
    if (hosts.empty()) {
      const auto other = std::ranges::find_if(fitted_.nodes, [&](const NodeView& node) {
        return takes_data(node) && node.name != part.from;
      });
      return fail(
          ErrorCode::kConflict,
          "no host that is up suits the services of " + whole().text() + " whose data was on " +
              part.from +
              (other == fitted_.nodes.end()
                   ? ". Add a host with Docker"
                   : ". Add --host " + part.from + "=" + other->name +
                         " to give its labels and constraints to that host, or name another"));
    }
    std::erase_if(hosts, [&](const NodeView* node) {
      return has_twin(contents, [&](const RestorePart& other) {
        return other.host == node->id.docker_id() ||
               (wanted_host(other) == node->name && wanted_host(part) != node->name);
      });
    });
    if (hosts.empty()) return nullptr;
    return std::ranges::max(hosts, {}, [&](const NodeView* node) {
      // Without a copy set, only its own host can read a restore point.
      return std::tuple(std::ranges::count(part.points, node->id, &PointRef::host),
                        twins ? 0 : uses_on(node->id, contents), node->name == part.from,
                        node->id == site_.self);
    });
  }

  Status place(RestorePart& part, const PartContents& contents) {
    auto host = primary_of(contents);
    if (host && !out_.record.undoes.empty())
      host = keeper_of(part, *host);
    else if (host && *host == nullptr)
      host = out_.record.path.empty() ? free_choice(part, contents) : user_of(part, contents);
    if (!host) return fail(host.error());
    if (!out_.promote.empty() && !out_.record.path.empty())
      return fail(ErrorCode::kConflict, whole().text() + " is failing over to " + out_.promote +
                                            ". Try again once it runs there");
    if (*host == nullptr) {
      fitted_.notes.insert("the data from " + part.from +
                           " is not restored, since no host is left for it. Get it with --into");
      return {};
    }
    if (const auto silent = site_.silent.find((*host)->id); silent != site_.silent.end())
      return fail(ErrorCode::kUnavailable, "kith cannot tell what else uses that data, because " +
                                               (*host)->name + " " + silent->second);
    // That of a protected host is part of its scope.
    if (const auto found = site_.survey.find((*host)->id);
        found != site_.survey.end() && !contents.trees.empty() &&
        unit_in(source_.definitions, out_.record.project).projects.empty())
      if (Status free = check_other_users(found->second, source_.selection()); !free) return free;
    part.host = (*host)->id.docker_id();
    if (const NodeView* old = site_.node(part.from);
        old != nullptr && !takes_data(*old) && !contents.trees.empty())
      fitted_.notes.insert(part.from + " is down, so the data goes to " + (*host)->name);
    for (const DataTree& tree : contents.user_trees()) {
      for (const auto& [path, replaced] : tree.pieces)
        if (replaced) out_.lines.push_back("~ " + path + " on " + (*host)->name);
      if (!out_.record.path.empty() || !tree.pieces.empty()) continue;
      if (!out_.record.spared.contains(tree.item.name)) note_other_writers(tree.item);
      const auto slot = std::ranges::find(contents.anonymous, tree.item.name, &SlotVolume::name);
      out_.lines.push_back("~ " +
                           (slot == contents.anonymous.end() ? tree.item.text()
                                                             : slot->service + ":" + slot->target) +
                           " on " + (*host)->name +
                           (out_.record.undoes.empty() ? ", " + size_text(tree.bytes) : ""));
    }
    return {};
  }

  [[nodiscard]] std::string source_word() const {
    return out_.record.from_points() ? "restore point" : "snapshot";
  }

  /// Of a project's item that others write to as well.
  void note_other_writers(const StorageItem& item) {
    for (const auto& [name, other] : unit_in(site_.definitions, out_.record.project).projects)
      if (!out_.record.member.empty() && name != out_.record.member && other.writes(item))
        fitted_.notes.insert(name + " also writes to " + item.text() +
                             ", and loses its newer changes there");
  }

  void describe(const HostUnit& unit) {
    in_place_ = true;
    const HostUnit& present = unit_in(site_.definitions, unit.name);
    for (const auto& [name, project] : unit.projects) {
      if (!source_.has_project(unit, name)) continue;
      out_.lines.push_back(project.containers.empty() && out_.record.from_points()
                               ? "- the containers of " + name +
                                     ", because it was down then. An earlier time has them"
                               : (present.projects.contains(name) ? "~" : "+") +
                                     (" the containers of " + name) +
                                     ", with the images that they had");
      if (present.skipped.contains(name) || present.behind.contains(name))
        fitted_.notes.insert(name + " is not protected now, so kith does not stop it. If it has " +
                             "containers, remove them first with `docker compose down`");
    }
    if (const std::string stops = stop_note(); !stops.empty()) fitted_.notes.insert(stops);
    const Selection replaced = source_.selection();
    for (const auto& [name, project] : present.projects)
      for (const StorageItem& item : project.items)
        if (stays_down(name) && project.waits_for(item) && replaces(replaced, item.name))
          fitted_.notes.insert(name + " is down, and its data in " + item.text() +
                               " is replaced too");
    for (const auto& [name, project] : unit.behind_data)
      for (const DataTree& tree : source_.parts.front().trees)
        if (project.has_data_in(tree.item) && !covers(unit.items(), tree.item))
          fitted_.notes.insert(
              name + " was not protected, so only its data is restored. Start it " +
              (project.folder.empty() ? "with `docker run`"
                                      : "with `docker compose up -d` in " + project.folder));
  }

  /// Of a project that the unit lists now.
  [[nodiscard]] bool stays_down(const std::string& name) const {
    const std::string& unit = out_.record.project;
    return unit_in(site_.definitions, unit).projects.at(name).containers.empty() &&
           !source_.has_project(unit_in(source_.definitions, unit), name);
  }

  /// Empty if no container that runs has to stop.
  [[nodiscard]] std::string stop_note() const {
    const RestoreRecord& record = out_.record;
    const HostUnit& present = unit_in(site_.definitions, record.project);
    if (record.stops.empty())
      return present.projects.empty()
                 ? ""
                 : "all projects of " + Subject::of_unit(record.project).name + " restart";
    std::vector<std::string> names;
    for (const std::string& name : record.stops)
      if (present.projects.contains(name) && !stays_down(name)) names.push_back(name);
    if (names.empty()) return {};
    return "only " + listed(names) + (names.size() == 1 ? " restarts" : " restart");
  }

  /// Whether it concerns only projects that the user has not named. `subject`: a project, or the
  /// name or the text of an item.
  [[nodiscard]] bool is_neighbours(const std::string& subject) const {
    const HostUnit& then = unit_in(source_.definitions, out_.record.project);
    const std::string& member = out_.record.member;
    if (!then.projects.contains(member) || subject == member) return false;
    const auto has_it = [&](const auto& one) {
      const auto holds_it = [&](const StorageItem& item) {
        return subject == item.text() || path_within(subject, item.name);
      };
      return subject == one.first || std::ranges::any_of(one.second.items, holds_it) ||
             std::ranges::any_of(one.second.files, holds_it);
    };
    return !has_it(*then.projects.find(member)) &&
           (then.behind.contains(subject) || then.skipped.contains(subject) ||
            std::ranges::any_of(then.projects, has_it) ||
            std::ranges::any_of(then.behind_data, has_it));
  }

  void describe(const ServiceDoc& service) {
    if (service.spec.unit) return describe(*service.spec.unit);
    const auto present = site_.definitions.services.find(service.name);
    const bool created = present == site_.definitions.services.end();
    const std::string image = pinned_image_text(service);
    const std::string before = created ? image : pinned_image_text(present->second);
    out_.lines.push_back((created ? "+ service " : "~ service ") + service.name + ": " + image +
                         (before == image ? "" : " in place of " + before) +
                         (is_stopped(service.spec) ? ", stopped" : ""));
  }

  void describe_files() {
    const auto files_in = [&](const ParsedDefinitions& all) {
      const auto secret = all.data.find(bundle_key(out_.record.project));
      return secret == all.data.end() ? FileTree{}
                                      : bundle_in(secret->second).value_or(FileBundle{}).files;
    };
    const FileTree old = files_in(source_.definitions);
    const FileTree present = files_in(site_.definitions);
    for (const auto& [path, file] : old)
      if (file.digest() != file_at(present, path).digest()) out_.lines.push_back("~ file " + path);
    if (old.empty() && out_.record.project != kClusterProject)
      fitted_.notes.insert(
          "not in the snapshot: its Compose files, which kith stores only after `kith protect`");
  }

  RestorePlan out_;
  const RestoreSource& source_;
  const RestoreSite& site_;
  FittedDefinitions fitted_;
  bool in_place_ = false;
};

}  // namespace

const NodeView* RestoreSite::node(const std::string& name) const {
  const NodeView* found = nullptr;
  for (const NodeView& one : nodes)
    if ((one.name == name || one.id.docker_id() == name) &&
        (found == nullptr || one.liveness == Liveness::kAlive))
      found = &one;
  return found;
}

RestoreSource RestoreSource::without_spared(const RestoreRecord& record) const {
  RestoreSource out = *this;
  Selection marked;
  for (const std::string& name : record.spared)
    marked[name.substr(name.starts_with(kNotSpared) ? 1 : 0)] = name.starts_with(kNotSpared);
  for (PartContents& part : out.parts) {
    for (DataTree& tree : part.trees) {
      const std::string& top = tree.item.name;
      // Of several hosts' trees, one may have the name of a path in another.
      for (const auto& [path, replaced] : marked)
        if (parts.size() == 1 ? path_within(path, top) : path == top) tree.pieces[path] = replaced;
      if (!tree.pieces.empty()) tree.pieces.emplace(top, true);
    }
    std::erase_if(part.trees, [](const DataTree& tree) {
      return !disturbs(tree.selection(), tree.item.name, true);
    });
  }
  return out;
}

Selection RestoreSource::selection() const {
  Selection out;
  for (const PartContents& part : parts)
    for (const DataTree& tree : part.trees) out.merge(tree.selection());
  return out;
}

bool RestoreSource::has_project(const HostUnit& unit, const std::string& project) const {
  return !parts.empty() &&
         std::ranges::count(parts.front().trees, unit.definition(project), &DataTree::item) != 0;
}

std::vector<ImagePin> RestoreSource::pins() const {
  std::vector<ImagePin> out;
  for (const auto& [name, service] : definitions.services) {
    std::vector<ImagePin> own;
    const HostUnit& unit = unit_or_empty(service.spec);
    for (const auto& [member, project] : unit.projects)
      for (const UnitImage& image : project.images)
        if (has_project(unit, member) && std::ranges::count(own, image.key, &ImagePin::key) == 0)
          own.push_back(image.lasting_pin());
    if (const auto pin = image_pin_of(service.spec_json); pin && !is_unit(service.spec))
      own.push_back(*pin);
    for (const ImagePin& pin : own)
      if (std::ranges::none_of(out, [&](const ImagePin& known) {
            return known.key == pin.key && known.name == pin.name;
          }))
        out.push_back(pin);
  }
  return out;
}

bool RestoreSource::only_reads(const StorageItem& item) const {
  return std::ranges::any_of(parts, [&](const PartContents& part) {
    return std::ranges::count(part.read_only, item) != 0;
  });
}

SnapshotItem provider_of(const SnapshotItem& item, const std::vector<SnapshotItem>& all) {
  return std::ranges::min(all, {}, [&](const SnapshotItem& one) {
    return std::tuple(one.from != item.from || !name_within(item.name, one.name), one.name.size(),
                      !one.writes, one.live);
  });
}

bool mounts_part(const ServiceDoc& service, const PartContents& part) {
  // The note of a backup has the names that templates and `device` options stand for.
  std::set<std::string> names;
  if (service.storage.had_data)
    for (const auto& [name, data] : *service.storage.had_data) names.insert(name);
  for (const MountSpec& mount : service.spec.mounts) names.insert(mount.source);
  for (const StorageItem& item : unit_or_empty(service.spec).items()) names.insert(item.name);
  for (const std::string& name : names)
    for (const DataTree& tree : part.trees)
      if (name_within(name, tree.item.name)) return true;
  return std::ranges::count(part.anonymous, service.name, &SlotVolume::service) != 0;
}

bool may_run_on(const ServiceSpec& spec, const NodeView& node) {
  return fits_platform(spec.platforms, node) &&
         std::ranges::all_of(spec.constraints, [&](const std::string& text) {
           const auto constraint = parse_constraint(text);
           return text == kStoppedConstraint || (constraint && matches(*constraint, node));
         });
}

Result<RestorePlan> plan_project_restore(RestoreRecord record, const RestoreSource& source,
                                         const RestoreSite& site) {
  for (const auto& [old, name] : record.renames)
    if (site.node(name) == nullptr)
      return fail(ErrorCode::kInvalid, "--host " + old + "=" + name +
                                           ": this cluster has no host " + name +
                                           ". `kith node ls` lists them");
  if (record.undoes.empty()) {
    for (RestorePart& part : record.parts) part.host.clear();
    if (record.path.empty()) spare_foreign_folders(record, source, site);
    if (Status safe = spare_unprotected(record, source, site); !safe) return fail(safe.error());
  }
  if (const HostUnit& then = unit_in(source.definitions, record.project); !then.projects.empty())
    if (Status scoped = scope_restore(record, source, then, unit_in(site.definitions, then.name),
                                      answer_about(0, record, source, site));
        !scoped)
      return fail(scoped.error());
  if (!stops_single_projects(record, site)) record.stops.clear();
  const RestoreSource rest = source.without_spared(record);
  record.decisions = decisions_about(rest, site);
  auto fitted = fit_definitions(record, rest, site);
  if (!fitted) return fail(fitted.error());
  return RestorePlanner(std::move(record), rest, site, std::move(*fitted)).run();
}

bool has_images_of(const RestoreSource& source, const RestoreSite& site) {
  return std::ranges::all_of(source.definitions.services, [&](const auto& old) {
    const auto present = site.definitions.services.find(old.first);
    // A pin that was pending then is resolved by now.
    return present != site.definitions.services.end() &&
           present->second.spec.image == old.second.spec.image &&
           pinned_image_text(present->second).starts_with(pinned_image_text(old.second));
  });
}

Status check_replaced(const RestoreRecord& record, const RestoreSource& source,
                      const RestoreSite& site) {
  for (size_t i = 0; i < source.parts.size(); ++i)
    for (const CopySet* set : sets_of_part(source.parts[i], site))
      if (set->host.docker_id() != record.parts[i].host)
        return fail(ErrorCode::kConflict,
                    record.subject().text() + " has changed hosts during the restore");
  return {};
}

uint64_t decisions_about(const RestoreSource& source, const RestoreSite& site) {
  uint64_t highest = 0;
  for (const PartContents& part : source.parts)
    for (const DataTree& tree : part.trees)
      for (const auto& [node, doc] : site.copies)
        if (const PublishedCopy* record = doc->find(tree.item))
          highest = std::max(highest, commands_in(record->copy.rank.decisions));
  return highest;
}

}  // namespace kith
