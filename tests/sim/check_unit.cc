#include "check_unit.h"

#include <algorithm>

namespace kith::sim {
namespace {

using namespace std::chrono_literals;
using protected_host::Inspected;

constexpr Duration kUnitLook = 500ms;
constexpr Duration kBetweenReports = 5s;
/// For a project whose host has the permit and its data.
constexpr Duration kProjectStarts = 20s;
/// For any other. A host gives up after 30 s, and waits 45 s for the last writes.
constexpr Duration kUnitStarts = 120s;
/// A project without trouble of its own has a current standby after this.
constexpr Duration kToBeHealthy = 15s;
/// The primary needs this long to tell the others that a standby is too old.
constexpr Duration kLagSlack = 15s;
/// An earlier stop has been recorded before a shutdown begins.
constexpr Duration kStopIsRecorded = 5s;
constexpr Duration kRemovalIsRecorded = 1500ms;
/// The failover has followed the removal or the arrival of a witness after this.
constexpr Duration kToBeSteady = 60s;
/// A host has acted by then on a port that is taken, or on a project that is left there.
constexpr Duration kToNotice = 5s;
/// A standby has undone its preparation by then, if the primary serves.
constexpr Duration kToWithdraw = 10s;

bool describes(const protected_host::Definition& definition, const Wish& wish) {
  const auto as_asked = [&](const protected_host::Container& one) {
    return one.wanted == (wish.state == Wish::State::kUp) &&
           (!one.wanted || (version_of(one) == wish.file.version &&
                            (one.service != "db" || one.mounts == wish.file.mounts)));
  };
  const size_t count = definition.containers.size();
  return std::ranges::all_of(definition.containers, as_asked) &&
         (wish.state == Wish::State::kUp ? count == (wish.file.port == 0 ? 1U : 2U)
                                         : wish.state == Wish::State::kStopped || count == 0) &&
         std::ranges::find_first_of(definition.items, wish.deleted) == definition.items.end();
}

/// kith cannot tell a removal that it has had no time to record from a prune. It brings the project
/// back, also on data that a successor has migrated.
void doubt(Wish& wish, Instant now) {
  wish.doubtful = true;
  if (wish.state == Wish::State::kRemoved && wish.changed_at > now - kRemovalIsRecorded)
    wish.app = wish.file.project + " again";
}

}  // namespace

UnitChecker::UnitChecker(World& world, FakeCopiers& copiers, UnitHost::Fleet& fleet, Wishes& wishes)
    : Checker("unit"),
      world_(world),
      copiers_(copiers),
      fleet_(fleet),
      wishes_(wishes),
      rng_(world.rng().split()),
      disorder_at_(world.size(), Instant::min()),
      usb_seen_at_(disorder_at_),
      idle_at_(disorder_at_),
      informed_since_(world.size(), kNever),
      members_(world.size()) {
  for (size_t host = 0; host < world.size(); ++host) {
    UnitHost& at = *fleet.hosts[host];
    at.docker.events.passed = std::bind_front(&UnitChecker::passed, this, host);
    at.docker.events.started = std::bind_front(&UnitChecker::started, this, host);
    at.docker.events.stopping = std::bind_front(&UnitChecker::write, this, host);
    at.removing = std::bind_front(&UnitChecker::check_removal, this, host);
    at.editing = std::bind_front(&UnitChecker::check_edit, this, host);
  }
  copiers.output.containers = [this](size_t host, const std::vector<StorageItem>& items) {
    std::set<std::string> out;
    for (const auto& [id, one] : docker(host).containers())
      for (const auto& [mount, writes] : one.mounts)
        if (one.active() && writes && std::ranges::count(items, data_at(mount)) != 0)
          out.insert(id);
    return out;
  };
  copiers.unit = {
      [this](size_t host, size_t peer, const std::vector<StorageItem>& items) {
        return fleet_.hosts[host]->cleared(world_.host(peer).id(), items);
      },
      [this](size_t host, const StorageItem& item) { return docker(host).mounts(item); },
      [this](size_t host, const StorageItem& item) { return docker(host).holds(item); },
      std::bind_front(&UnitChecker::check_standby, this),
      [this](size_t host, const StorageItem& item) {
        expect(world_, "deletions", deleted_.contains(item), [&] {
          return name(host) + " sets " + item.text() + " aside, which its owner has not deleted";
        });
      }};
}

// --- The state of things -------------------------------------------------------------------------

std::optional<size_t> UnitChecker::server() const {
  for (size_t host = 0; host < world_.size(); ++host)
    if (docker(host).gate_open()) return host;
  return std::nullopt;
}

bool UnitChecker::is_well(size_t host) const {
  return world_.host(host).process_up() && !docker(host).shutting_down;
}

bool UnitChecker::has_majority(size_t host) const {
  if (!steady_) return all_well();
  size_t reached = 0;
  for (size_t other = 0; other < members_; ++other)
    reached += is_well(other) && world_.connected(host, other) ? 1 : 0;
  return is_well(host) && 2 * reached > members_;
}

bool UnitChecker::all_well() const {
  for (size_t host = 0; host < members_; ++host)
    for (size_t other = 0; other <= host; ++other)
      if (!is_well(host) || !world_.connected(host, other)) return false;
  return true;
}

bool UnitChecker::awaits_start() const {
  return std::ranges::any_of(progress_, [](auto& one) { return one.second.due_since != kNever; });
}

std::optional<size_t> UnitChecker::home() const {
  for (const size_t live : world_.live()) {
    const auto settings = protection_settings(world_.host(live).node().data(DataKind::kConfig));
    for (size_t host = 0; host < 2 && settings.contains(fleet_.names.name); ++host)
      if (settings.at(fleet_.names.name).home == name(host)) return host;
  }
  return std::nullopt;
}

bool UnitChecker::runs(const Wish& wish, size_t host) const {
  const auto working = std::ranges::count_if(docker(host).containers(), [&](const auto& one) {
    return one.second.project == wish.file.project && docker(host).works(one.second) &&
           version_of(one.second) == wish.file.version;
  });
  return working == (wish.file.port == 0 ? 1 : 2);
}

bool UnitChecker::has_newest(const StorageItem& item, size_t host) const {
  const auto own = copiers_.disk(host).ledger.find(item);
  if (own == copiers_.disk(host).ledger.end() || own->second.role != CopyRole::kPrimary)
    return false;
  for (size_t other = 0; other < world_.size(); ++other)
    if (const Copies& theirs = copiers_.disk(other).ledger;
        other != host && theirs.contains(item) && theirs.at(item).role != CopyRole::kStandby &&
        !theirs.at(item).rank.below(own->second.rank))
      return false;
  return true;
}

bool UnitChecker::has_all_it_reads(const Wish& wish, size_t host) const {
  const auto is_read = [&](const StorageItem& item) {
    return std::ranges::any_of(wish.file.mounts, [&](const auto& mount) {
      return (!mount.second || mount.first == kApps) && lies_in(item, mount.first);
    });
  };
  if (std::ranges::none_of(wish.file.mounts, [&](auto& mount) { return is_read(mount.first); }))
    return true;
  const CopySet* set = fleet_.hosts[host]->set();
  if (set == nullptr) return false;
  const HostUnit& unit = *set->policy.unit;
  const auto is_here = [&](const std::string& project) {
    return !unit.projects.contains(project) ||
           (!wishes_.at(project).doubtful && has_newest(unit.definition(project), host));
  };
  return std::ranges::all_of(needed_by(wishes_, wish.file.project), is_here) &&
         std::ranges::all_of(unit.items(), [&](const StorageItem& item) {
           return !is_read(item) || has_newest(item, host);
         });
}

bool UnitChecker::can_start(const Wish& wish, size_t host) const {
  const std::string image = wish.file.image().key;
  if (docker(host).taken_ports.contains(wish.file.port) ||
      (!docker(host).images.contains(image) && pruned_.contains(image)))
    return false;
  if (!copiers_.disk(host).usb_missing) return true;
  return std::ranges::none_of(needed_by(wishes_, wish.file.project),
                              [&](const std::string& project) {
                                return lacks_a_disk(copiers_.disk(host), wishes_.at(project));
                              });
}

bool UnitChecker::in_trouble(const Wish& wish) const {
  return std::ranges::any_of(
      needed_by(wishes_, wish.file.project), [&](const std::string& project) {
        const Wish& one = wishes_.at(project);
        const auto is_slow = [&](const auto& mount) {
          return std::ranges::any_of(copiers_.slow_until, [&](const auto& slow) {
            return world_.now() < slow.second && lies_in(slow.first, mount.first);
          });
        };
        for (size_t host = 0; host < world_.size(); ++host)
          if (docker(host).taken_ports.contains(one.file.port) ||
              lacks_a_disk(copiers_.disk(host), one))
            return true;
        const std::string image = one.file.image().key;
        const bool is_pruned =
            one.state == Wish::State::kUp && pruned_.contains(image) &&
            !(docker(0).images.contains(image) && docker(1).images.contains(image));
        return !one.settled || is_pruned || std::ranges::any_of(one.file.mounts, is_slow);
      });
}

std::string_view UnitChecker::unsettled(const Wish& wish, size_t serving) const {
  const CopySet* set = fleet_.hosts[serving]->set();
  if (wish.doubtful || wish.skipped) return "its owner has yet to act";
  if (set == nullptr || !all_well()) return "a host is away";
  const std::string& project = wish.file.project;
  for (size_t host = 0; host < members_; ++host)
    if (const CopySet* other = fleet_.hosts[host]->set();
        !world_.host(host).only_votes &&
        (other == nullptr || *other->policy.unit != *set->policy.unit))
      return "the hosts' lists differ";
  if (!set->policy.unit->projects.contains(project))
    return wish.state == Wish::State::kRemoved && wish.host == serving ? "" : "it is not listed";
  for (const auto& [mount, writes] : wish.file.mounts)
    if (wish.state == Wish::State::kUp && mount.kind == StorageItem::Kind::kVolume &&
        !set->policy.unit->projects.at(project).uses(mount))
      return "its new volume is not listed";
  const StorageItem item = fleet_.names.definition(project);
  const PartFate* fate = set->fate_of(item);
  if (set->has_fates() ? fate == nullptr || fate->state != PartFate::State::kProtected
                       : !set->policy.unit->joining.empty())
    return "it is not protected";
  for (const StorageItem& read : set->policy.unit->projects.at(project).read_only)
    if (const PartFate* its = set->fate_of(read); its && its->state != PartFate::State::kProtected)
      return "what it reads is not protected";
  std::string_view why = "it has no standby copy";
  for (const auto& [standby, state] : set->record.standbys) {
    const auto host = world_.index_of(standby);
    if (!host || !copiers_.disk(*host).standbys.contains(item)) continue;
    const auto* copy = fleet_.definition_in(&copiers_.disk(*host).standbys.at(item));
    // A volume that was emptied has a first copy again.
    const auto is_replaced = [&](const auto& mount) {
      const Copies& own = copiers_.disk(serving).ledger;
      const Copies& theirs = copiers_.disk(*host).ledger;
      const Folder* folder = copiers_.disk(serving).in_place(mount.first);
      return folder != nullptr && own.contains(mount.first) && theirs.contains(mount.first) &&
             (own.at(mount.first).root != folder->root ||
              own.at(mount.first).content != theirs.at(mount.first).content);
    };
    if (copy == nullptr || !describes(*copy, wish))
      why = "the standby has another definition";
    else if (std::ranges::any_of(wish.file.mounts, is_replaced))
      why = "the standby has data that was replaced";
    else if (wish.state == Wish::State::kUp &&
             !docker(*host).images.contains(wish.file.image().key))
      why = "the standby lacks its image";
    else
      return {};
  }
  return why;
}

std::string UnitChecker::unfinished() const {
  const CopySet* set = fleet_.hosts[0]->set();
  if (server() != size_t{0} || set == nullptr || set->phase != CopySet::Phase::kServing)
    return "the projects are not at home";
  if (home() != size_t{0}) return "the first host is not the home again";
  const HostUnit& unit = *set->policy.unit;
  for (const auto& [project, wish] : wishes_) {
    const PartFate* fate = set->fate_of(unit.definition(project));
    // A failover can undo the deletion of a folder that it has shared with another project.
    const auto remains = [&, &deleted = wish.deleted](const auto& mount) {
      return (contents_.contains(mount.first) && !contents_.at(mount.first).writes.empty()) ||
             (!deleted.contains(mount.first) && copiers_.disk(0).in_place(mount.first) != nullptr);
    };
    if (wish.state == Wish::State::kRemoved) {
      if (!docker(0).ids_of(project).empty()) return project + " was removed, and has containers";
      if (fate != nullptr && std::ranges::none_of(wish.file.mounts, remains))
        return project + " was removed, and is listed";
      continue;
    }
    if (fate == nullptr)
      return project + " is not listed" +
             (unit.behind.contains(project) ? ": " + unit.behind.at(project) : "");
    if (fate->state != PartFate::State::kProtected || !wish.settled)
      return project + " is not protected as its owner has left it. " + fate->why;
    if (wish.state == Wish::State::kUp && !runs(wish, 0)) return project + " does not run";
    for (const auto& [item, writes] : wish.file.mounts)
      if (item != kApps && copiers_.disk(0).in_place(item) == nullptr)
        return project + " lacks " + item.text();
  }
  return {};
}

// --- What the owner does -------------------------------------------------------------------------

void UnitChecker::note_disorder(size_t host) {
  disorder_at_[host] = world_.now();
  for (auto& [project, wish] : wishes_)
    if (wish.host == host && !wish.settled) doubt(wish, world_.now());
}

void UnitChecker::power_fails(size_t host) {
  note_disorder(host);
}

void UnitChecker::shuts_down(size_t host) {
  for (auto& [project, wish] : wishes_)
    if (wish.host == host && !wish.settled && wish.state != Wish::State::kUp &&
        wish.changed_at > world_.now() - kStopIsRecorded)
      doubt(wish, world_.now());
}

void UnitChecker::deletes(size_t host, const StorageItem& item) {
  deleted_.insert(item);
  contents_[item] = {{}, host, world_.now()};
}

void UnitChecker::accepts_loss(const std::string& project) {
  for (const std::string& member : writers_with(wishes_, project)) {
    Wish& wish = wishes_.at(member);
    wish.doubtful = wish.doubtful || !wish.settled;
    for (const auto& [item, writes] : wish.file.mounts)
      if (writes || !has_writer(wishes_, item)) contents_[data_at(item)].given_up_at = world_.now();
    for (const StorageItem& item : wish.deleted) contents_[item].given_up_at = world_.now();
  }
}

void UnitChecker::prunes_images(size_t host) {
  pruned_.insert(docker(host).images.begin(), docker(host).images.end());
  for (auto& [project, one] : progress_) one.must_follow = false, one.healthy_since = kNever;
}

/// Under plain Docker, the container that is meant to run would run, and keep its volume.
void UnitChecker::prunes_volume(size_t host, const Wish& wish) {
  const CopySet* set = fleet_.hosts[host]->set();
  const PartFate* fate = set ? set->fate_of(fleet_.names.definition(wish.file.project)) : nullptr;
  expect(world_, "prunes",
         wish.state != Wish::State::kUp || wish.doubtful || fate == nullptr ||
             fate->state != PartFate::State::kLeft ||
             informed_since_[host] > world_.now() - kToNotice,
         [&] {
           return "a prune on " + name(host) + " deletes data of " + wish.file.project +
                  ", which was left there";
         });
}

void UnitChecker::changes_members(size_t members) {
  members_ = members;
  steady_ = false;
  well_since_ = kNever;
  for (auto& [project, one] : progress_) one.must_follow = false;
}

void UnitChecker::starts_on_copy(size_t host, const std::string& project) {
  const Wish& wish = wishes_.at(project);
  expect(world_, "starts on a copy",
         !wish.settled || !docker(host).taken_ports.contains(wish.file.port) ||
             progress_[project].blocked_since > world_.now() - kToNotice,
         [&] { return name(host) + " gives up data of " + project + ", whose port is taken"; });
  accepts_loss(project);
}

void UnitChecker::restore_is_refused(const std::string& project, const Wishes& then,
                                     const std::string& why) {
  const Wish& wish = wishes_.at(project);
  expect(world_, "refused restores",
         wish.state == Wish::State::kRemoved || wish.writes(kApps) ||
             writers_with(wishes_, project).size() + writers_with(then, project).size() > 2,
         [&] { return project + " shares no data that it writes, and is not restored: " + why; });
}

void UnitChecker::restores(size_t host, const std::string& project, const Wishes& then,
                           const std::set<std::string>& returning,
                           const std::vector<StorageItem>& items) {
  const std::string restore = "the restore of " + project;
  const std::set<std::string> writers = writers_with(then, project);
  for (const std::string& other : returning)
    expect(world_, "restores", writers.contains(other),
           [&] { return restore + " rolls back " + other; });
  for (const StorageItem& item : items) {
    if (is_definition(item)) continue;
    // It has never joined the unit, and its containers are elsewhere. So nothing on this host shows
    // that it shares the restored project's own folder.
    const auto never_arrived = [&](const Wish& wish) {
      return !wish.has_joined && wish.host != host && wish.file.folder != item.name &&
             docker(host).ids_of(wish.file.project).empty();
    };
    for (const auto& [other, wish] : wishes_)
      if (wish.state != Wish::State::kRemoved && wish.writes(item) && !never_arrived(wish))
        expect(world_, "restores", writers.contains(other) && then.at(other).writes(item),
               [&, &victim = other] {
                 return restore + " replaces " + item.text() + ", which is " + victim + "'s";
               });
    Content& content = contents_[item];
    const Folder* old = copiers_.disk(host).in_place(item);
    content = {old == nullptr ? std::vector<uint64_t>{} : old->writes, host};
    // A folder that it only reads is filled if it is empty.
    bool written = content.writes.empty();
    for (const std::string& one : returning) {
      const Wish& wish = then.at(one);
      if (!wish.writes(item) && !item.name.starts_with(one + "_") &&
          !(wish.writes(kApps) && lies_in(item, kApps)))
        continue;
      note_write(host, item, wish.app, wish.file.version);
      content.restore = content.writes.back();
      written = true;
    }
    expect(world_, "restores", written && item != kOwnFolder,
           [&] { return restore + " replaces " + item.text() + ", which it does not write"; });
  }
}

// --- Data ----------------------------------------------------------------------------------------

uint64_t UnitChecker::version_in(const Folder& folder, const std::string& app) const {
  for (auto at = folder.writes.rbegin(); at != folder.writes.rend(); ++at)
    if (const Write& one = writes_.at(*at); one.app == app) return one.version;
  return 0;
}

void UnitChecker::passed(size_t host, const Inspected& container) {
  const FakeCopiers::Disk& disk = copiers_.disk(host);
  for (const auto& [item, writes] : container.mounts)
    expect(world_, "starts", !disk.markers.contains(item), [&, &source = item] {
      return "the gate of " + name(host) + " passes " + container.name + ", and " + source.text() +
             " is on another host";
    });
}

void UnitChecker::started(size_t host, const Inspected& container) {
  if (container.project == kOwnProject) return;
  const FakeCopiers::Disk& disk = copiers_.disk(host);
  const Wish& wish = wishes_.at(container.project);
  for (const auto& [mount, writes] : container.mounts) {
    const StorageItem item = data_at(mount);
    const Folder* folder = disk.in_place(item);
    if (folder == nullptr && mount == kApps) continue;
    const std::string start = name(host) + " starts " + container.name + " of version " +
                              std::to_string(version_of(container)) + " on " + item.text();
    // A disk that goes after the last check, or under a project that kith does not cover, is
    // Docker's matter.
    if (folder == nullptr)
      expect(world_, "disks",
             usb_seen_at_[host] >= idle_at_[host] - 5s ||
                 !fleet_.hosts[host]->is_open(container.project),
             [&] { return start + " without its disk"; });
    else if (!writes && mount != kApps)
      expect(world_, "readers",
             !folder->writes.empty() || contents_[item].writes.empty() || wish.doubtful,
             [&] { return start + ", which is empty there"; });
    else
      expect(world_, "versions", version_in(*folder, wish.app) <= version_of(container),
             [&] { return start + ", which a later version has migrated"; });
  }
  write(host, container);
}

void UnitChecker::write(size_t host, const Inspected& container) {
  const auto is_there = [&](const auto& mount) {
    return mount.first == kApps || copiers_.disk(host).in_place(mount.first) != nullptr;
  };
  if (container.project == kOwnProject || !std::ranges::all_of(container.mounts, is_there)) return;
  // The gate knows a mount of a parent only after the keeper's next pass, and no skipped one.
  const auto is_gated = [&](size_t at, const Inspected& one) {
    return docker(at).marks[protected_host::UnitMarks::Kind::kLive].contains(one.id);
  };
  for (const auto& mount : container.mounts) {
    const StorageItem item = data_at(mount.first);
    if (!mount.second || copiers_.disk(host).in_place(item) == nullptr ||
        (mount.first == kApps && !is_gated(host, container)))
      continue;
    // Until it joins the unit, it writes to this host's own files while the rest is elsewhere.
    if (mount.first == kApps && !fleet_.hosts[host]->is_open(container.project) &&
        !wishes_.at(container.project).has_joined && !has_newest(item, host))
      continue;
    for (size_t other = 0; other < world_.size(); ++other) {
      const auto writes_too = [&](const auto& one) {
        const auto& mounts = one.second.mounts;
        return docker(other).works(one.second) && mounts.contains(mount.first) &&
               mounts.at(mount.first) && (mount.first != kApps || is_gated(other, one.second));
      };
      if (other != host)
        expect(
            world_, "writers", std::ranges::none_of(docker(other).containers(), writes_too),
            [&] { return name(host) + " and " + name(other) + " both write to " + item.text(); });
    }
    check_content(host, item);
    note_write(host, item, wishes_.at(container.project).app, version_of(container));
    copiers_.output.written(host, container.id, item, contents_[item].writes.back());
  }
}

void UnitChecker::note_write(size_t host, const StorageItem& item, const std::string& app,
                             uint64_t version) {
  const uint64_t id = copiers_.write(host, item);
  writes_[id] = {world_.now(), served_, app, version};
  Content& content = contents_[item];
  content.writes.push_back(id);
  content.changed_at = world_.now();
}

/// A project is about to use the item there.
void UnitChecker::check_content(size_t host, const StorageItem& item) {
  const Folder* folder = copiers_.disk(host).in_place(item);
  if (folder == nullptr) return;
  Content& content = contents_[item];
  const size_t from = std::exchange(content.host, host);
  const bool left = std::exchange(content.left, false);
  const std::vector<uint64_t>& found = folder->writes;
  if (found.size() == content.writes.size() &&
      (found.empty() || found.back() == content.writes.back())) {
    if (from != host) count(left ? "switches after a wait" : "switches without a loss");
    return;
  }
  const auto missing = std::ranges::mismatch(content.writes, found).in1;
  Duration lost = missing == content.writes.end()
                      ? Duration{}
                      : writes_.at(content.writes.back()).served - writes_.at(*missing).served;
  // A failover can undo the start on a copy. It then loses only what was written on that since.
  if (!found.empty() && found == content.given_up)
    lost = std::min(lost, served_ - content.on_copy_since);
  const std::string loss =
      name(host) + " uses " + item.text() + " without " +
      std::to_string(content.writes.end() - missing) + " writes of " + name(from) + ", and with " +
      std::to_string(found.size() - size_t(missing - content.writes.begin())) + " others";
  content.given_up =
      content.given_up_at >= content.changed_at ? content.writes : decltype(content.writes){};
  content.on_copy_since = served_;
  const bool undoes_restore =
      std::find(missing, content.writes.end(), content.restore) != content.writes.end();
  content.writes = found;
  if (content.given_up_at >= content.changed_at || (!knows_faults && world_.was_disturbed()))
    return count("accepted losses");
  // The standby keeps a part as of one instant, so none of it is copied after its disk has failed.
  const CopySet* set = fleet_.hosts[host]->set();
  const PartFate* part = set == nullptr ? nullptr : set->fate_of(item);
  const bool disk_failed =
      part != nullptr && std::ranges::any_of(part->items, [&](const auto& one) {
        return copiers_.disk(from).lacks_disk_of(one);
      });
  expect(world_, "losses", disk_failed || disorder_at_[from] >= content.changed_at - kUnitLook,
         [&] { return loss + ", after an orderly switch"; });
  expect(world_, "losses", !undoes_restore, [&] { return loss + ", from before its restore"; });
  expect(world_, "losses", !left, [&] { return loss + ", although it was left there"; });
  expect(world_, "losses", lost <= max_lag_ + kLagSlack,
         [&] { return loss + ", beyond the lag limit"; });
}

/// It could be promoted at any moment.
void UnitChecker::check_standby(size_t host, const std::vector<StorageItem>& items) {
  const auto& copies = copiers_.disk(host).standbys;
  for (const StorageItem& item : items) {
    const auto* definition = is_definition(item) ? fleet_.definition_in(&copies.at(item)) : nullptr;
    if (definition == nullptr || item == fleet_.names.definition(kOwnProject)) continue;
    const std::string& app = wishes_.at(item.name.substr(item.name.find('.') + 1)).app;
    for (const protected_host::Container& container : definition->containers)
      for (const StorageItem& data : container.copied)
        if (std::ranges::binary_search(items, data))
          expect(world_, "definitions", version_in(copies.at(data), app) <= version_of(container),
                 [&] { return name(host) + " has " + data.text() + " with an older definition"; });
  }
}

// --- Containers and the list ---------------------------------------------------------------------

void UnitChecker::check_removal(size_t host, const Inspected& container, bool replaced) {
  const auto wish = wishes_.find(container.project);
  expect(world_, "removals", wish != wishes_.end() && (replaced || wish->second.was_down), [&] {
    return name(host) + " removes " + container.name + ", which its owner has not removed";
  });
}

void UnitChecker::check_edit(size_t host, const HostUnit& before, const HostUnit& next) {
  for (const auto& [project, summary] : before.projects) {
    if (project == kOwnProject) continue;
    const Wish& wish = wishes_.at(project);
    const bool refused = !wish.has_joined && next.behind.contains(project);
    expect(world_, "listings",
           next.projects.contains(project) || wish.state == Wish::State::kRemoved || wish.skipped ||
               refused,
           [&, &lost = project] { return name(host) + " takes " + lost + " off the list"; });
  }
  follow_rests(host, before, next);
}

/// A rest that has left the unit is its host's own again. A project that mounts the parent on
/// another host later finds what that host has there, as it does if no rest was ever listed.
void UnitChecker::follow_rests(size_t host, const HostUnit& before, const HostUnit& next) {
  const auto lists_it = [](const HostUnit& unit) {
    return std::ranges::count(unit.items(), kAppsFiles) != 0;
  };
  const bool has_it = has_newest(kAppsFiles, host);
  if (!lists_it(next)) {
    rest_released_ = rest_released_ || (has_it && lists_it(before));
  } else if (std::exchange(rest_released_, false) && !has_it) {
    Content& content = contents_[kAppsFiles];
    staying_.insert(content.writes.begin(), content.writes.end());
    // A former primary still has its files in place, if the rest has left after a failover.
    const auto& own = copiers_.disk(host).volumes;
    content = {own.contains(kAppsFiles) ? own.at(kAppsFiles).writes : std::vector<uint64_t>{}, host,
               world_.now()};
  }
}

// --- Progress ------------------------------------------------------------------------------------

void UnitChecker::follow(Wish& wish, size_t serving) {
  const std::string& project = wish.file.project;
  UnitHost& at = *fleet_.hosts[serving];
  if (at.is_open(project)) {
    wish.host = serving;
    // A project without containers has given a shared folder up to the other project.
    const auto gave_up = [&](const StorageItem& item) {
      return at.docker.ids_of(project).empty() && at.set() != nullptr &&
             std::ranges::binary_search(at.set()->elsewhere, item);
    };
    for (const auto& [item, writes] : wish.file.mounts)
      if (writes && wish.state != Wish::State::kRemoved && !gave_up(item))
        check_content(serving, data_at(item));
  }
  if (!wish.settled) wish.settled = unsettled(wish, serving).empty();
  wish.has_joined = wish.has_joined || wish.settled;
  wish.restored = wish.restored && !wish.settled;
  const CopySet* set = at.set();
  if (set == nullptr || wish.state == Wish::State::kRemoved || !wish.has_joined) return;
  expect(world_, "listings", set->policy.unit->projects.contains(project),
         [&] { return "the list of " + name(serving) + " lacks " + project; });
  const PartFate* fate = set->fate_of(fleet_.names.definition(project));
  if (fate == nullptr || fate->state != PartFate::State::kLeft ||
      set->primary != world_.host(serving).id())
    return;
  // It has taken the project over, and an edit of the lost host makes it look left for a moment.
  const Copies& own = copiers_.disk(serving).ledger;
  if (const auto copy = own.find(fleet_.names.definition(project));
      copy != own.end() && copy->second.role == CopyRole::kPrimary &&
      copy->second.rank.generation >= set->record.copy.rank.generation)
    return;
  count("projects that are left");
  for (const auto& [item, writes] : wish.file.mounts)
    if (Content& content = contents_[data_at(item)]; writes && content.host != serving)
      content.left = true;
}

/// Of a project that has had no trouble of its own for a while.
void UnitChecker::check_copies(const Wish& wish, size_t standby) {
  const auto& copies = copiers_.disk(standby).standbys;
  for (const auto& mount : wish.file.mounts) {
    const StorageItem& item = mount.first;
    if (!mount.second || item == kApps) continue;
    const std::vector<uint64_t>& made = contents_[item].writes;
    const auto copy = copies.find(item);
    const bool whole = copy != copies.end() && !copy->second.torn;
    const size_t has = whole ? copy->second.writes.size() : 0;
    expect(world_, "standby copies",
           whole && (has >= made.size() || writes_.at(made[has]).served > served_ - kToBeHealthy),
           [&] {
             return wish.file.project + " is healthy, and " + name(standby) + " has no " +
                    (whole ? "recent" : "whole") + " copy of " + item.text();
           });
  }
}

void UnitChecker::check_progress(const Wish& wish, std::optional<size_t> serving) {
  const std::string& project = wish.file.project;
  const Instant now = world_.now();
  Progress& progress = progress_[project];
  if (wish.state != Wish::State::kUp || wish.doubtful || !wish.has_joined) {
    progress = {};
    if (wish.state == Wish::State::kUp || wish.doubtful) return;
    for (size_t host = 0; host < world_.size(); ++host)
      for (const auto& [id, one] : docker(host).containers())
        if (one.project == project)
          expect(world_, "stops", !docker(host).works(one),
                 [&] { return project + " runs on " + name(host) + " against its owner's wish"; });
    return;
  }
  const size_t other = 1 - wish.host;
  if (serving && runs(wish, *serving)) {
    const CopySet* set = fleet_.hosts[*serving]->set();
    const bool healthy = set != nullptr && set->has_fates() && is_well(other) &&
                         world_.connected(0, 1) && !in_trouble(wish) &&
                         has_all_it_reads(wish, *serving);
    progress.healthy_since = healthy ? std::min(progress.healthy_since, now) : kNever;
    if (progress.due_since != kNever && progress.must_follow) count("healthy projects that follow");
    const bool is_copied = progress.healthy_since <= now - kToBeHealthy;
    if (is_copied) check_copies(wish, 1 - *serving);
    progress = {progress.healthy_since, is_copied && steady_ && members_ > 2};
    return;
  }
  progress.healthy_since = kNever;
  progress.must_follow = progress.must_follow && is_well(other) && !in_trouble(wish);
  const bool blocked =
      serving && is_well(*serving) && docker(*serving).taken_ports.contains(wish.file.port);
  progress.blocked_since = blocked ? std::min(progress.blocked_since, now) : kNever;
  const bool servable =
      serving && has_majority(*serving) && can_start(wish, *serving) &&
      (progress.must_follow || (has_newest(fleet_.names.definition(project), *serving) &&
                                has_all_it_reads(wish, *serving)));
  // It serves on while a handover waits for a slow stop.
  const bool lingers = !docker(wish.host).slow_stops.empty() && runs(wish, wish.host);
  const bool due = serving ? servable
                           : !lingers && ((progress.must_follow && has_majority(other)) ||
                                          (all_well() && can_start(wish, 0) && can_start(wish, 1)));
  progress.due_since = due ? std::min(progress.due_since, now) : kNever;
  progress.servable_since = servable ? std::min(progress.servable_since, now) : kNever;
  expect(world_, "waits", progress.servable_since > now - kProjectStarts,
         [&] { return name(*serving) + " serves, and does not run " + project; });
  expect(world_, "waits", progress.due_since > now - kUnitStarts,
         [&] { return "no host runs " + project; });
}

void UnitChecker::check_preparation(size_t host) {
  if (!knows_faults || informed_since_[host] > world_.now() - kToWithdraw) return;
  for (const auto& network : docker(host).networks())
    expect(world_, "preparations", !docker(host).ahead.contains(network.second.id), [&] {
      return name(host) + " keeps network " + network.first + " for a failover that has not come";
    });
}

void UnitChecker::check_words(const std::string& text) {
  expect(world_, "words", text.find(unit_name_of({})) == std::string::npos,
         [&] { return "a message has the unit's stored name: " + text; });
}

void UnitChecker::check_reports(const SimHost& host) {
  for (const std::string& warning : host.node().status(host.now()).warnings) check_words(warning);
  for (const TaskRecord& task : host.node().tasks())
    if (task.state <= TaskState::kRunning) check_words(task.error + " " + task.message);
}

void UnitChecker::said(World& /*world*/, size_t /*host*/, const ClusterEvent& event) {
  check_words(event.text);
}

void UnitChecker::now_and_then(World& world) {
  const Instant now = world.now();
  if (now >= next_report_) {
    next_report_ = now + kBetweenReports;
    for (size_t host = 0; host < world.size(); ++host)
      if (world.host(host).agent_up()) check_reports(world.host(host));
  }
  if (!steady_) {
    well_since_ = all_well() ? std::min(well_since_, now) : kNever;
    steady_ = well_since_ <= now - kToBeSteady;
  }
  for (size_t host = 0; host < members_; ++host) {
    const SimHost& at = world.host(host);
    const bool informed =
        is_well(host) && server() == 1 - host && is_well(1 - host) && world.connected(0, 1);
    informed_since_[host] = informed ? std::min(informed_since_[host], now) : kNever;
    if (!at.up()) continue;
    if (!copiers_.disk(host).usb_missing) usb_seen_at_[host] = now;
    if (at.engine().unit_task() == nullptr) idle_at_[host] = now;
    size_t agents = 0;
    bool cut = false;
    for (size_t other = 0; other < members_; ++other) {
      agents += world.host(other).process_up() ? 1 : 0;
      cut = cut || !world.connected(host, other);
    }
    const bool stopped = !at.process_up() && !docker(host).shutting_down;
    // No voter learns what it writes now. A container writes as it stops, after the permit.
    const bool unheard = (steady_ ? 2 * agents <= members_ : agents < members_) &&
                         (docker(host).has_permit() ||
                          std::ranges::any_of(docker(host).containers(), [&](const auto& one) {
                            const auto wish = wishes_.find(one.second.project);
                            return docker(host).works(one.second) && wish != wishes_.end() &&
                                   wish->second.has_joined;
                          }));
    if (cut || stopped || unheard || (!knows_faults && world.was_disturbed())) note_disorder(host);
  }
  if (now < next_step_) return;
  next_step_ = now + kUnitLook;
  const auto serving = server();
  if (serving) served_ += kUnitLook;
  for (size_t host = 0; host < world.size(); ++host) {
    for (const auto& [id, one] : docker(host).containers())
      if (docker(host).works(one) && rng_.chance(1, 4)) write(host, one);
    check_preparation(host);
    if (host == serving || docker(host).gate_open())
      expect(world_, "permits", host == serving,
             [&] { return name(*serving) + " and " + name(host) + " both have the permit"; });
    if (world.host(host).engine().unit_task() != nullptr)
      for (auto& [item, content] : contents_) content.left = content.left && content.host != host;
    if (const CopySet* set = fleet_.hosts[host]->set()) max_lag_ = set->policy.max_lag;
  }
  for (auto& [project, wish] : wishes_) {
    if (wish.state == Wish::State::kRemoved && wish.settled) continue;
    if (serving) follow(wish, *serving);
    const FakeCopiers::Disk& disk = copiers_.disk(wish.host);
    if (disk.lacks_disk_of({StorageItem::Kind::kPath, wish.file.folder}) ||
        std::ranges::any_of(wish.file.mounts, [&](const auto& mount) {
          return mount.second && disk.lacks_disk_of(data_at(mount.first));
        }))
      accepts_loss(project);
    // A host that gives up edits the list no more, so its last removal is lost as by a power cut.
    if (const CopySet* set = fleet_.hosts[wish.host]->set();
        set != nullptr && set->phase == CopySet::Phase::kFencing && !wish.settled &&
        wish.state == Wish::State::kRemoved && wish.changed_at > now - kRemovalIsRecorded) {
      doubt(wish, now);
      accepts_loss(project);
    }
    if (knows_faults) check_progress(wish, serving);
  }
}

}  // namespace kith::sim
