#include "fake_unit.h"

#include <algorithm>

#include "check_choices.h"
#include "check_history.h"
#include "failover/copy_moves.h"
#include "projects/hosts/unit_on_copy.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;
using WishState = Wish::State;

constexpr size_t kMostProjects = 6;
/// As in kith.service.
constexpr Duration kStopTimeout = kLongestHandover + 10s;
constexpr const char* kFirstProject = "base";  ///< it is never removed

StorageItem volume_of(const std::string& project, const std::string& key) {
  return {StorageItem::Kind::kVolume, project + "_" + key};
}

}  // namespace

FakeUnit& FakeUnit::add_to(World& world, FakeCopiers& copiers, const std::string& max_lag) {
  // First, since the hosts of the unit then take over their images.
  auto calls = std::make_unique<FakeCalls>(world, copiers);
  auto made = std::make_unique<FakeUnit>(world, copiers, max_lag);
  FakeUnit& unit = *made;
  auto checker = std::make_unique<UnitChecker>(world, copiers, unit.fleet_, unit.wishes_);
  unit.checker_ = checker.get();
  unit.operations_ = std::make_unique<OwnerOperations>(world, copiers, *calls, unit.fleet_,
                                                       unit.wishes_, *checker);
  world.watch(std::move(calls));
  world.watch(std::move(made));
  world.watch(check_choices(copiers, unit.fleet_, unit.wishes_, *checker));
  world.watch(check_history(world, copiers, unit.wishes_, *checker));
  world.watch(std::move(checker));
  return unit;
}

FakeUnit::FakeUnit(World& world, FakeCopiers& copiers, const std::string& max_lag)
    : Checker("owner"),
      world_(world),
      copiers_(copiers),
      rng_(world.rng().split()),
      fleet_{{unit_name_of(world.host(0).name())}, max_lag},
      boots_(world.size()) {
  for (size_t at = 0; at < world.size(); ++at)
    fleet_.hosts.push_back(std::make_unique<UnitHost>(world, copiers, fleet_, at));
}

void FakeUnit::stepped(World&, size_t host) {
  fleet_.hosts[host]->follow_host();
}

void FakeUnit::now_and_then(World& world) {
  for (const auto& one : fleet_.hosts) one->tick();
  if (world.now() < next_repeat_) return;
  next_repeat_ = world.now() + 3s;
  if (!checker_->knows_faults) return;
  replace_missing_data();
  replace_lost_containers();
  // Removals first, since a renamed project takes the place of the old one.
  for (const bool removed : {true, false})
    for (auto& [project, wish] : wishes_)
      if (wish.doubtful && (wish.state == WishState::kRemoved) == removed &&
          (wish.state == WishState::kUp || !awaits_creation()))
        command(project, "the last command is repeated", [&](Wish& one, size_t) {
          if (one.restored) one.file.version = ++last_number_;
          one.repeated = removed;
        });
}

/// A deletion that no host has recorded holds its project. The error says to create the item again.
void FakeUnit::replace_missing_data() {
  const auto at = checker_->server();
  if (!at || host(*at).set() == nullptr) return;
  for (const PartFate& part : host(*at).set()->fates)
    for (const StorageItem& item : part.items) {
      // Before its first copy has ended, the part shows as that, with the same error.
      const bool is_held = part.state == PartFate::State::kHeld ||
                           (part.state == PartFate::State::kFirstCopy && !part.why.empty() &&
                            copiers_.disk(*at).in_place(item) == nullptr);
      if (!is_held || copiers_.disk(*at).lacks_disk_of(item)) continue;
      for (const std::string& project : part.users()) {
        Wish& wish = wishes_.at(project);
        // After `down -v`, the project has got another anonymous volume.
        const bool replaced = anonymous_.contains(item) && anonymous_.at(item) == project &&
                              !wish.file.mounts.contains(item);
        // A disk that went just after the deletion has come back without the folder.
        if ((replaced || wish.deleted.contains(item)) &&
            (wish.doubtful || (!wish.settled && item.kind == StorageItem::Kind::kPath))) {
          copiers_.create(*at, item);
          wish.doubtful = true;
        }
      }
    }
}

/// One whose data or image is gone is not created again. The error says to bring the project up.
void FakeUnit::replace_lost_containers() {
  for (auto& [project, wish] : wishes_) {
    const auto at = wish.doubtful && wish.state != WishState::kUp ? place_of(wish) : std::nullopt;
    const HostUnit* unit = at ? host(*at).set()->policy.unit.get() : nullptr;
    if (unit == nullptr || !unit->projects.contains(project)) continue;
    const std::string& trouble = unit->projects.at(project).trouble;
    const std::string image = wish.file.image().key;
    if (trouble.find("was deleted after") == std::string::npos &&
        (trouble.find("lacks the image") == std::string::npos ||
         host(1 - *at).docker.images.contains(image)))
      continue;
    world_.tell(world_.host(*at).name() + ": " + project + " is brought up, as advised");
    checker_->accepts_loss(project);
    (void)host(*at).docker.compose_up(wish.file);
  }
}

void FakeUnit::tell_state() {
  using Mark = protected_host::UnitMarks::Kind;
  for (const auto& [project, wish] : wishes_) {
    std::string text;
    for (size_t at = 0; at < 2; ++at) {
      FakeDocker& docker = host(at).docker;
      const std::string name = "; " + world_.host(at).name();
      if (host(at).is_open(project)) text += name + " is open";
      for (const std::string& id : docker.ids_of(project))
        text += name + " has " + docker.containers().at(id).name +
                (docker.containers().at(id).active() ? ", running" : "") +
                (docker.marks[Mark::kOwed].contains(id) ? ", owed" : "");
      if (const CopySet* set = host(at).set(); set && set->policy.unit->projects.contains(project))
        text += name + " lists it " + set->policy.unit->projects.at(project).trouble;
    }
    if (const auto serving = checker_->server(); serving && !wish.settled)
      text += "; " + std::string(checker_->unsettled(wish, *serving));
    if (!text.empty())
      world_.tell(project + ": wish " + std::to_string(static_cast<int>(wish.state)) + " on " +
                  world_.host(wish.host).name() + (wish.settled ? ", settled" : "") +
                  (wish.doubtful ? ", doubtful" : "") + text);
  }
  for (size_t at = 0; at < 2; ++at)
    if (const CopySet* set = host(at).set())
      world_.tell(world_.host(at).name() + " has the list " + to_json(*set->policy.unit));
  copiers_.tell_state();
}

std::string FakeUnit::any_project(Rng& rng) const {
  std::vector<std::string> names;
  for (const auto& [project, wish] : wishes_)
    if (wish.state != WishState::kRemoved) names.push_back(project);
  return names.empty() ? "" : names[rng.below(names.size())];
}

// --- Docker's commands ---------------------------------------------------------------------------

std::optional<size_t> FakeUnit::place_of(const Wish& wish) {
  const auto at = checker_->server();
  if (!at || host(*at).docker.shutting_down || host(*at).set() == nullptr) return std::nullopt;
  FakeDocker& docker = host(*at).docker;
  const std::string& project = wish.file.project;
  const HostUnit& unit = *host(*at).set()->policy.unit;
  for (const std::string& member : writers_with(wishes_, project)) {
    const Wish& one = wishes_.at(member);
    if (copiers_.disk(*at).lacks_disk_of(folder_of(one.file)) ||
        (unit.projects.contains(member) && !host(*at).is_open(member)))
      return std::nullopt;
  }
  for (const auto& [item, writes] : wish.file.mounts)
    if (const FakeCopiers::Disk& disk = copiers_.disk(*at);
        !writes && (disk.lacks_disk_of(item) || disk.markers.contains(item)))
      return std::nullopt;
  const auto is_owed = [&](const std::string& id) {
    return docker.marks[protected_host::UnitMarks::Kind::kOwed].contains(id);
  };
  if (std::ranges::any_of(docker.ids_of(project), is_owed) ||
      docker.taken_ports.contains(wish.file.port))
    return std::nullopt;
  // A failover has brought it back at home, and it has not joined again.
  if (wish.state == WishState::kRemoved && unit.behind.contains(project) &&
      !unit.behind_on.contains(project))
    return at == checker_->home() ? at : std::nullopt;
  return unit.projects.contains(project) || wish.host == *at ? at : std::nullopt;
}

bool FakeUnit::awaits_creation() {
  const auto at = checker_->server();
  if (!at) return false;
  FakeDocker& docker = host(*at).docker;
  return std::ranges::any_of(docker.marks[protected_host::UnitMarks::Kind::kOwed],
                             [&](const auto& id) { return !docker.containers().contains(id); });
}

void FakeUnit::delete_data(size_t at, const StorageItem& item) {
  checker_->deletes(at, item);
  copiers_.remove(at, item);
  if (item.kind == StorageItem::Kind::kVolume) copiers_.remove_marker(at, item);
  host(at).docker.events.changed();
  // A volume that was made there during a failover, and that kith has never had, would join later.
  if (const size_t other = 1 - at; item.kind == StorageItem::Kind::kVolume &&
                                   !copiers_.disk(other).ledger.contains(item) &&
                                   !host(other).docker.mounts(item))
    copiers_.remove(other, item);
}

void FakeUnit::set_anonymous_volume(Wish& wish, const StorageItem* next) {
  for (const auto& [item, writes] : std::map(wish.file.mounts))
    if (is_anonymous(item) && (next == nullptr || item != *next)) {
      checker_->abandons(item);
      wish.file.mounts.erase(item);
    }
  if (next == nullptr) return;
  wish.file.mounts[*next] = true;
  wish.deleted.erase(*next);
  anonymous_[*next] = wish.file.project;
}

void FakeUnit::keep_out_of_the_rest(ComposeFile& file, size_t at) {
  const CopySet* set = host(at).set();
  for (const auto& other : fleet_.hosts)
    if (set == nullptr) set = other->set();
  if (set == nullptr) return;
  const HostUnit& unit = *set->policy.unit;
  if ((unit.home.none() ? unit.origin : unit.home) == world_.host(at).id()) return;
  const std::vector<StorageItem> listed = unit.items();
  const auto mounts_parent = [](const auto& one) { return one.second.file.mounts.contains(kApps); };
  const auto writes_parent = [&](const auto& one) {
    return one.second.state == WishState::kUp && one.second.writes(kApps) &&
           unit.projects.contains(one.first) && unit.projects.at(one.first).writes(kAppsFiles);
  };
  if ((std::ranges::count(listed, kAppsFiles) == 0 &&
       std::ranges::none_of(wishes_, mounts_parent)) ||
      std::ranges::any_of(wishes_, writes_parent))
    return;
  for (const auto& [item, writes] : std::map(file.mounts)) {
    if (!item.name.starts_with(kAppsDisk) || std::ranges::count(listed, item) != 0) continue;
    const StorageItem outside{item.kind, "/opt/" + item.name.substr(kAppsDisk.size())};
    world_.tell(file.project + " has " + outside.name + " instead of " + item.name);
    file.mounts.erase(item);
    file.mounts[outside] = writes;
    if (file.folder == item.name) file.folder = outside.name;
  }
}

void FakeUnit::apply(Wish& wish, size_t at) {
  if (wish.state == WishState::kUp) keep_out_of_the_rest(wish.file, at);
  FakeDocker& docker = host(at).docker;
  const std::string& project = wish.file.project;
  wish.host = at;
  wish.changed_at = world_.now();
  wish.settled = false;
  // The keeper may have had its last look, and a stop of its own is about to follow.
  const FakeEngine::Container* task = world_.host(at).engine().unit_task();
  wish.doubtful = wish.state != WishState::kUp && task != nullptr && task->stopping;
  if (wish.anonymous && wish.state != WishState::kRemoved) {
    // Compose gives a container the volume of the one that it replaces.
    std::optional<StorageItem> volume;
    for (const std::string& id : docker.ids_of(project))
      for (const auto& [item, writes] : docker.containers().at(id).mounts)
        if (is_anonymous(item) && wish.state != WishState::kDown) volume = item;
    if (!volume && wish.state == WishState::kUp) {
      const std::string number = std::to_string(++last_number_);
      volume = {StorageItem::Kind::kVolume,
                std::string(kAnonymousNameSize - number.size(), 'a') + number};
    }
    set_anonymous_volume(wish, volume ? &*volume : nullptr);
  }
  if (wish.state == WishState::kUp) {
    if (const Status done = docker.compose_up(wish.file); !done) {
      world_.tell(world_.host(at).name() + ": " + project + " fails: " + done.error().message);
      wish.doubtful = true;
      count("commands that fail");
    }
  } else if (wish.state == WishState::kStopped) {
    docker.compose_stop(project);
  } else {
    docker.compose_down(project);
    wish.was_down = true;
  }
  for (const StorageItem& item : wish.deleted)
    if (!docker.mounts(item)) delete_data(at, item);
}

bool FakeUnit::command(const std::string& project, const std::string& text,
                       const std::function<void(Wish&, size_t)>& change) {
  const auto known = wishes_.find(project);
  const auto at = known == wishes_.end() ? std::nullopt : place_of(known->second);
  if (!at) return false;
  world_.tell(world_.host(*at).name() + ": " + project + ": " + text);
  count(*at == 0 ? "commands at home" : "commands on the standby");
  change(known->second, *at);
  apply(known->second, *at);
  return true;
}

bool FakeUnit::add(const NewProject& project) {
  const std::string top = project.on_usb ? std::string(kUsbDisk) : kApps.name + "/";
  const bool is_protected = host(0).set() != nullptr || checker_->server();
  const std::string& partner = project.shares.empty() ? project.reads : project.shares;
  const auto at = !is_protected     ? size_t{0}
                  : partner.empty() ? checker_->server()
                                    : place_of(wishes_.at(partner));
  const auto alive = std::ranges::count_if(
      wishes_, [](const auto& one) { return one.second.state != WishState::kRemoved; });
  if (!at || !host(*at).docker.up() || host(*at).docker.shutting_down ||
      std::cmp_greater_equal(alive, kMostProjects) ||
      copiers_.disk(*at).lacks_disk_of({StorageItem::Kind::kPath, top}) ||
      (!partner.empty() && wishes_.at(partner).skipped))
    return false;
  const uint64_t number = ++last_number_;
  const std::string name = project.name.empty() ? "p" + std::to_string(number) : project.name;
  ComposeFile file{name, top + name, number};
  file.mounts = {{folder_of(file), true}, {volume_of(name, "db"), true}};
  if (!partner.empty()) file.mounts[folder_of(wishes_.at(partner).file)] = project.reads.empty();
  if (project.writes_parent) file.mounts[kApps] = *project.writes_parent;
  if (project.has_port) file.port = static_cast<uint16_t>(8000 + number);
  Wish& wish = wishes_[name] = {
      .file = file, .app = name, .systemd = project.systemd, .anonymous = project.anonymous};
  world_.tell(world_.host(*at).name() + ": " + name + " is added in " + file.folder +
              (project.shares.empty() ? "" : ", with the data of " + project.shares) +
              (project.reads.empty() ? "" : ", and reads the data of " + project.reads) +
              (!project.writes_parent   ? ""
               : *project.writes_parent ? ", and writes to the parent"
                                        : ", and reads the parent") +
              (project.anonymous ? ", with an anonymous volume" : "") +
              (project.systemd ? ", with a systemd unit" : ""));
  if (project.first_copy != Duration{}) slow_down(name, project.first_copy);
  apply(wish, *at);
  return true;
}

void FakeUnit::furnish() {
  copiers_.write(1, kOwnFolder);
  (void)host(1).docker.compose_up({kOwnProject, kOwnFolder.name, 1, {{kOwnFolder, true}}});
}

void FakeUnit::change_parent(Rng& rng) {
  const auto at = checker_->server();
  if (!at || copiers_.disk(*at).lacks_disk_of(kAppsFiles)) return;
  std::set<std::string>& files = host(*at).loose_files;
  const uint64_t what = files.empty() ? 0 : rng.below(3);
  if (what != 0) files.erase(files.begin());
  if (what != 2) files.insert(kApps.name + "/file" + std::to_string(++last_number_));
  constexpr std::array kVerbs = {"written", "renamed", "deleted"};
  world_.tell(world_.host(*at).name() + ": a file in the parent is " + kVerbs.at(size_t(what)));
  host(*at).docker.events.changed();
}

bool FakeUnit::mount_parent(const std::string& project) {
  // The others' data would move away from under a project that is skipped.
  if (project == kFirstProject || !wishes_.contains(project) || wishes_.at(project).skipped)
    return false;
  return command(project, "it reads the parent", [](Wish& wish, size_t) {
    wish.file.mounts.emplace(kApps, false);
    wish.state = WishState::kUp;
  });
}

bool FakeUnit::update(const std::string& project) {
  return command(project, "version " + std::to_string(last_number_ + 1), [&](Wish& wish, size_t) {
    wish.file.version = ++last_number_;
    wish.state = WishState::kUp;
  });
}

bool FakeUnit::toggle_volume(const std::string& project, const std::string& key) {
  const StorageItem item = volume_of(project, key);
  const bool has = wishes_.contains(project) && wishes_.at(project).file.mounts.contains(item);
  return command(project, item.text() + (has ? " is deleted" : " is added"),
                 [&](Wish& wish, size_t at) {
                   // What a restore has left of a later version goes first.
                   if (wish.deleted.contains(item) && !host(at).docker.mounts(item))
                     delete_data(at, item);
                   has ? (void)wish.file.mounts.erase(item) : (void)(wish.file.mounts[item] = true);
                   has ? (void)wish.deleted.insert(item) : (void)wish.deleted.erase(item);
                   wish.state = WishState::kUp;
                 });
}

bool FakeUnit::empty_volumes(const std::string& project) {
  return command(project, "down -v, and up", [&](Wish& wish, size_t at) {
    host(at).docker.compose_down(project);
    for (const auto& [item, writes] : wish.file.mounts)
      if (item.kind == StorageItem::Kind::kVolume) delete_data(at, item);
    wish.state = WishState::kUp;
  });
}

bool FakeUnit::set_state(const std::string& project, WishState state) {
  constexpr std::array<const char*, 4> kTexts = {"up", "stop", "down", "it is removed"};
  if (!wishes_.contains(project)) return false;
  const Wish& before = wishes_.at(project);
  if (state != WishState::kUp && awaits_creation()) return false;
  if ((state == WishState::kRemoved ? project == kFirstProject || before.skipped
                                    : before.systemd && state != WishState::kUp) ||
      (state != WishState::kUp && state < before.state) ||
      // Stopped containers that no host has recorded are not what the owner wants to keep.
      (state != WishState::kUp && state != WishState::kRemoved && !before.settled))
    return false;
  return command(project, kTexts.at(static_cast<size_t>(state)), [&](Wish& wish, size_t) {
    wish.state = state;
    if (state != WishState::kRemoved) return;
    for (const auto& mount : wish.file.mounts)
      if (mount.first != kApps && std::ranges::none_of(wishes_, [&](const auto& one) {
            return one.second.state != WishState::kRemoved &&
                   one.second.file.mounts.contains(mount.first);
          }))
        wish.deleted.insert(mount.first);
  });
}

bool FakeUnit::rename(const std::string& project, bool moves_folder) {
  if (!wishes_.contains(project) || project == kFirstProject) return false;
  const Wish old = wishes_.at(project);
  const auto at = place_of(old);
  if (!at || old.skipped || awaits_creation()) return false;
  const uint64_t number = ++last_number_;
  const std::string name = "r" + std::to_string(number);
  ComposeFile file{name, old.file.folder, number};
  if (moves_folder) file.folder = file.folder.substr(0, file.folder.rfind('/') + 1) + name;
  file.mounts = {{folder_of(file), true}, {volume_of(name, "db"), true}};
  world_.tell(world_.host(*at).name() + ": " + project + " becomes " + name + " in " + file.folder);
  Wish& wish = wishes_[name] = {.file = file, .app = old.app, .host = *at};
  set_state(project, WishState::kRemoved);
  apply(wish, *at);
  return true;
}

void FakeUnit::prune(size_t at, bool images) {
  FakeDocker& docker = host(at).docker;
  if (!docker.up() || docker.shutting_down) return;
  world_.tell(world_.host(at).name() + ": docker system prune" + (images ? " -a" : ""));
  for (const auto& [id, one] : docker.containers()) {
    if (one.active() || one.project == kOwnProject) continue;
    Wish& wish = wishes_.at(one.project);
    // kith brings back only what it has recorded as running.
    if (wish.host == at && !wish.settled) wish.doubtful = true;
    // A start on an older copy can have brought back a stop.
    if (wish.state == WishState::kStopped || (wish.doubtful && host(at).is_open(one.project)))
      wish.was_down = true;
  }
  docker.prune_containers();
  docker.prune_networks();
  prune_volumes(at);
  if (!images) return;
  checker_->prunes_images(at);
  host(at).prune_images();
}

void FakeUnit::prune_volumes(size_t at) {
  for (const auto& [item, project] : anonymous_) {
    const FakeCopiers::Disk& disk = copiers_.disk(at);
    if (disk.in_place(item) == nullptr || host(at).docker.holds(item)) continue;
    if (disk.sheltered.contains(item)) {
      count("volumes that a prune spares");
      continue;
    }
    Wish& wish = wishes_.at(project);
    world_.tell(world_.host(at).name() + ": the prune deletes " + item.text() + " of " + project);
    if (disk.ledger.contains(item) && !checker_->has_newest(item, at)) {
      copiers_.remove(at, item);
      continue;
    }
    const bool is_used = wish.file.mounts.contains(item) && wish.state != WishState::kRemoved;
    if (is_used) checker_->prunes_volume(at, wish);
    wish.deleted.insert(item);
    delete_data(at, item);
    if (!is_used) continue;
    set_anonymous_volume(wish, nullptr);
    wish.settled = false;
    checker_->accepts_loss(project);
  }
}

void FakeUnit::try_to_start(const std::string& project, size_t at) {
  FakeDocker& docker = host(at).docker;
  const CopySet* set = host(at).set();
  if (!wishes_.contains(project) || !docker.up() || set == nullptr) return;
  const Wish& wish = wishes_.at(project);
  const PartFate* fate = set->fate_of(names().definition(project));
  const bool elsewhere = docker.has_permit()
                             ? fate != nullptr && fate->state == PartFate::State::kLeft
                             : checker_->server().has_value();
  if (!elsewhere || !wish.has_joined || wish.state != WishState::kUp) return;
  world_.tell(world_.host(at).name() + ": " + project + " is started where it is not");
  count("starts on the wrong host");
  for (const std::string& id : docker.ids_of(project)) (void)docker.start(id);
  protected_host::Inspected shell;
  shell.kind = protected_host::Inspected::Kind::kPassing;
  shell.name = "shell";
  shell.project = project;
  shell.image = wish.file.image();
  shell.mounts = {{folder_of(wish.file), true}};
  if (const auto id = docker.create(shell)) {
    (void)docker.start(*id);
    docker.stop(*id);
    (void)docker.remove(*id);
  }
}

// --- kith's commands -----------------------------------------------------------------------------

void FakeUnit::protect(UnitRequest request) {
  request.all = true;
  host(0).protect(request);
}

void FakeUnit::toggle_skip(const std::string& project) {
  if (!wishes_.contains(project) || project == kFirstProject) return;
  Wish& wish = wishes_.at(project);
  if (place_of(wish) != size_t{0} || checker_->home() != size_t{0} || !checker_->all_well()) return;
  const bool skipped = host(0).set()->policy.unit->skipped.contains(project);
  // What it mounts would move away from under it.
  const auto mounts_its_folder = [&](const auto& one) {
    return one.first != project && one.second.file.mounts.contains(folder_of(wish.file));
  };
  if (!skipped && !wish.skipped &&
      (!wish.settled || wish.systemd || needed_by(wishes_, project).size() != 1 ||
       std::ranges::any_of(wishes_, mounts_its_folder)))
    return;
  // The command that skips it has yet to end.
  if (wish.skipped && !skipped && world_.now() < wish.changed_at + 5s) return;
  world_.tell("n1: " + project + (wish.skipped ? " is included" : " is skipped"));
  if (wish.skipped) {
    // It counts as skipped until the unit shows that it is not.
    wish.skipped = skipped;
    if (skipped) protect({.include = {project}});
    return;
  }
  wish.skipped = true;
  wish.host = 0;  // it stays there, wherever its last Docker command was given
  wish.changed_at = world_.now();
  wish.settled = wish.has_joined = false;
  protect({.skip = {project}});
}

void FakeUnit::move_to(size_t to) {
  const auto from = checker_->server();
  if (!from || from == to) return;
  world_.tell(world_.host(*from).name() + ": the unit is moved to " + world_.host(to).name());
  if (const SimHost& host = world_.host(*from);
      host.agent_up() && discarded_writes(host.node().view(host.now()).placement->storage,
                                          host.node().work().storage(),
                                          {{names().service(), 1, {}}, world_.host(to).id()}))
    return world_.tell("the owner is asked to discard writes, and declines");
  const auto answer =
      world_.edit(*from, MoveSlot{{names().service(), 1, {}}, world_.host(to).id()});
  world_.at(200ms, [this, answer] {
    if (answer->error) world_.tell(answer->error->message);
  });
}

bool FakeUnit::start_on_copy(const std::string& project) {
  const auto at = checker_->server();
  const CopySet* set = at ? host(*at).set() : nullptr;
  const PartFate* fate = set == nullptr ? nullptr : set->fate_of(names().definition(project));
  if (fate == nullptr || fate->state != PartFate::State::kLeft ||
      set->phase != CopySet::Phase::kServing || set->primary != world_.host(*at).id())
    return false;
  const FakeCopiers::Disk& disk = copiers_.disk(*at);
  for (const StorageItem& item : fate->items)
    if (!disk.ledger.contains(item) || !disk.ledger.at(item).whole() ||
        disk.ledger.at(item).round != disk.ledger.at(fate->items.front()).round)
      return false;
  world_.tell(world_.host(*at).name() + ": " + project + " is started on its copy");
  const ClusterView view = world_.host(*at).node().view(world_.host(*at).now());
  const auto start = plan_on_copy(project, view, host(*at).rehearse_copies(fate->projects));
  if (!start) return world_.tell(start.error().message), false;
  count("starts on the copy");
  checker_->starts_on_copy(*at, project);
  (void)world_.edit(*at, UpdateService{start->service->doc.id, start->service->version_index,
                                       with_unit(start->service->doc.spec_json, start->next)});
  return true;
}

bool FakeUnit::restore(const std::string& project) {
  const auto at = checker_->server();
  if (!at || !checker_->all_well() || host(*at).set() == nullptr) return false;
  const Wishes& then = operations_->in_snapshot();
  if (!then.contains(project) || then.at(project).state == WishState::kRemoved) return false;
  const HostUnit& unit = *host(*at).set()->policy.unit;
  for (const std::string& name : writers_with(then, project)) {
    const Wish& wish = wishes_.at(name);
    // kith stops only what it protects, and a reader waits for a folder that is gone.
    const auto is_gone = [&](const auto& mount) {
      return !mount.second && mount.first != kApps &&
             copiers_.disk(*at).in_place(mount.first) == nullptr;
    };
    if (!then.at(name).settled || wish.doubtful || wish.skipped ||
        (unit.projects.contains(name) ? !place_of(wish)
                                      : wish.state != WishState::kRemoved || !wish.settled) ||
        (then.at(name).state != WishState::kRemoved &&
         std::ranges::any_of(then.at(name).file.mounts, is_gone)))
      return false;
  }
  return operations_->restore(*at, project);
}

void FakeUnit::follow_advice() {
  const auto at = checker_->server();
  if (!at || host(*at).set() == nullptr) return;
  const HostUnit unit = *host(*at).set()->policy.unit;
  for (auto& [project, wish] : wishes_) {
    for (const auto* reasons : {&unit.unfit, &unit.behind})
      for (const auto& [item, writes] : wish.file.mounts)
        for (size_t named = 0; named < 2 && reasons->contains(project); ++named)
          if (reasons->at(project).find(world_.host(named).name() + " has other data in " +
                                        item.text()) != std::string::npos &&
              !host(named).docker.mounts(item))
            copiers_.remove(named, item);
    for (const auto& [item, writes] : std::map(wish.file.mounts))
      if (unit.unfit.contains(project) &&
          unit.unfit.at(project).starts_with("It mounts " + data_at(item).text() +
                                             ", whose newest"))
        command(project, "its mount of " + item.text() + " is removed",
                [&, &mount = item](Wish& one, size_t) { one.file.mounts.erase(mount); });
    // A failover has undone its removal, and kith lists the containers that it has kept.
    if (wish.state == WishState::kRemoved && wish.repeated && wish.host != *at &&
        unit.projects.contains(project) && !host(*at).docker.ids_of(project).empty())
      set_state(project, WishState::kRemoved);
    // What was made on the standby just before the projects left it is that host's own.
    if (*at == 0 && wish.host == 1 && !unit.projects.contains(project) && !wish.has_joined &&
        !wish.settled) {
      world_.tell("n2: its own project " + project + " is removed");
      host(1).docker.compose_down(project);
      wish.state = WishState::kRemoved;
      wish.was_down = wish.settled = true;
      wish.doubtful = false;
    }
    // kith has taken it for the own project of a new home.
    if (unit.skipped.contains(project) && wish.host == 0) wish.skipped = true;
    if (wish.skipped) toggle_skip(project);
    // A project that lost its containers while it was skipped is none until it is brought up.
    if (!wish.has_joined && wish.state != WishState::kRemoved && !unit.projects.contains(project) &&
        host(wish.host).docker.ids_of(project).empty())
      set_state(project, WishState::kUp);
    const std::string image = wish.file.image().key;
    if (wish.state == WishState::kUp && !host(0).docker.images.contains(image) &&
        !host(1).docker.images.contains(image))
      set_state(project, WishState::kUp);
  }
  if (*at == 0 && !unit.behind.empty()) protect();
}

// --- Hosts ---------------------------------------------------------------------------------------

void FakeUnit::slow_down(const std::string& project, Duration time) {
  if (!wishes_.contains(project)) return;
  world_.tell("the rounds of " + project + " take " + std::to_string(time / 1s) + " s");
  for (const auto& [item, writes] : wishes_.at(project).file.mounts)
    if (writes) copiers_.slow_until[data_at(item)] = world_.now() + time;
}

void FakeUnit::cut_power(size_t at) {
  if (!world_.host(at).up()) return;
  world_.tell(world_.host(at).name() + " loses its power");
  checker_->power_fails(at);
  world_.host(at).crash();
}

void FakeUnit::run_systemd_units(bool up) {
  FakeDocker& docker = host(0).docker;
  for (const auto& [project, wish] : wishes_) {
    if (!wish.systemd || wish.state == WishState::kRemoved ||
        copiers_.disk(0).in_place(folder_of(wish.file)) == nullptr)
      continue;
    const std::vector<std::string> ids = docker.ids_of(project);
    if (!up && !ids.empty()) {
      ComposeFile& file = taken_down_[project] = wish.file;
      for (const std::string& id : ids)
        if (const protected_host::Inspected& one = docker.containers().at(id); one.service == "db")
          file.version = version_of(one), file.mounts = one.mounts;
      docker.compose_down(project);
    } else if (up && ids.empty() && taken_down_.contains(project)) {
      (void)docker.compose_up(taken_down_.at(project));
    } else if (up) {
      for (const std::string& id : ids) (void)docker.start(id);
    }
  }
  if (up) taken_down_.clear();
}

void FakeUnit::shut_down(size_t at) {
  SimHost& machine = world_.host(at);
  if (!machine.process_up() || std::exchange(host(at).docker.shutting_down, true)) return;
  world_.tell(machine.name() + " shuts down");
  checker_->shuts_down(at);
  if (at == 0)
    world_.at(std::chrono::milliseconds(rng_.below(500)), [this] {
      if (host(0).docker.shutting_down) run_systemd_units(false);
    });
  world_.at(std::chrono::milliseconds(rng_.below(500)), [this, at] {
    if (host(at).docker.shutting_down) world_.host(at).leave(Leave::kShutdown);
  });
  power_off_when_stopped(at, boots_[at], world_.now() + kStopTimeout);
}

void FakeUnit::power_off_when_stopped(size_t at, uint64_t boot, Instant at_the_latest) {
  world_.at(600ms, [=, this] {
    SimHost& machine = world_.host(at);
    if (!machine.up() || boots_[at] != boot) return;
    if (machine.agent_up() && world_.now() < at_the_latest)
      return power_off_when_stopped(at, boot, at_the_latest);
    machine.kill_agent();
    host(at).docker.stop_daemon(true);
    machine.crash();
    world_.tell(machine.name() + " is off");
  });
}

void FakeUnit::boot(size_t at) {
  if (world_.host(at).up() || at >= checker_->members()) return;
  world_.tell(world_.host(at).name() + " boots");
  const uint64_t boot = ++boots_[at];
  world_.host(at).boot();
  host(at).follow_host();
  if (at == 0) run_systemd_units(true);
  world_.at(std::chrono::milliseconds(rng_.below(300)), [=, this] {
    if (boots_[at] == boot) world_.start(at);
  });
}

void FakeUnit::act(Rng& rng) {
  if (wishes_.empty()) {
    add({.name = kFirstProject});
    add({.has_port = true});
    return protect({.failover = "majority"});
  }
  const std::string project = any_project(rng);
  const uint64_t what = rng.below(10);
  if (what < 2)
    move_to(rng.below(world_.size()));
  else if (what < 3)
    add({.shares = rng.chance(1, 3) ? project : ""});
  else if (what < 5)
    toggle_volume(project, "log" + std::to_string(++last_number_));
  else
    update(project);
}

}  // namespace kith::sim
