#include "failover/storage_rules.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <set>
#include <tuple>
#include <utility>

#include "base/defects.h"
#include "base/shell_word.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "failover/copy_sets.h"
#include "failover/policy.h"
#include "failover/shared_writers.h"
#include "placement/constraint.h"
#include "placement/eligibility.h"
#include "placement/wishes.h"
#include "state/daily_labels.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

using enum Presence;
using Kind = StorageItem::Kind;
using Code = ReasonCode;

StorageHosts::Set hosts_with(const StorageHosts& hosts, const StorageItem& item, CopyRole role) {
  return hosts.where([&](uint32_t host) {
    const StorageView::Host& one = hosts[host];
    const PublishedCopy* record = one.copies == nullptr ? nullptr : one.copies->find(item);
    return one.node != nullptr && record != nullptr && record->copy.role == role &&
           record->copy.whole();
  });
}

/// What one host has of the data that a user has to choose from.
struct MeasuredCopy {
  uint32_t host = 0;
  int64_t bytes = -1;  ///< -1: not measured
  WallTime written = {};
  bool partial = false;  ///< the host has not seen every file

  void add(const StorageReport::Entry* volume) {
    if (volume != nullptr && volume->presence == kEmpty) {
      bytes = std::max<int64_t>(bytes, 0);
    } else if (volume == nullptr || volume->bytes < 0) {
      partial = true;
    } else {
      bytes = std::max<int64_t>(bytes, 0) + volume->bytes;
      written = std::max(written, volume->modified);
      partial = partial || volume->partial;
    }
  }

  [[nodiscard]] bool dated() const { return !partial && written.ms != 0; }

  /// The plan reads no clock, so an age is a date, and the time from there to the newest copy.
  [[nodiscard]] std::string text(WallTime newest) const {
    if (bytes < 0 || (partial && written.ms == 0)) return "age unknown";
    if (written.ms == 0) return size_text(bytes);
    std::string date = rfc3339(written).substr(0, std::string_view("2026-01-31T23:59").size());
    std::ranges::replace(date, 'T', ' ');
    const std::string out = size_text(bytes) + ", last written " + date + " UTC";
    if (partial) return "at least " + out + " or later";
    if (written.ms / 1000 == newest.ms / 1000) return out;
    constexpr int64_t kCenturyMs = int64_t{36'500} * 24 * 3600 * 1000;  // a file can have any time
    const std::chrono::milliseconds older(std::min(newest.ms - written.ms, kCenturyMs));
    return out + ", " + span_text(older) + " older";
  }
};

/// Of the copies that a wait names, so that `kith status` cuts no command.
constexpr size_t kMaxCopiesNamed = 6;
/// Replicas that ran side by side have last written to their copies within this time of each other.
constexpr int64_t kSameAgeMs = int64_t{24} * 3600 * 1000;

/// Such as /home, which a backup tool mounts: each host has its own, and none is a copy of another.
bool is_hosts_own(const StorageItem& item) {
  return item.kind == Kind::kPath && broad_folder(item.name);
}

/// Whether the hosts' folders or files are one share, have the same content, or have the same size
/// and time, as after `rsync -a`.
bool in_sync(const StorageHosts& hosts, const StorageView::Service& service,
             const StorageItem& item, const StorageHosts::Set& among) {
  const auto all_equal = [&](auto known_value) {
    std::set<decltype(known_value(StorageReport::Entry{}))> values;
    for (const uint32_t host : among) {
      const StorageReport::Entry* entry = hosts.reported(service, item, host);
      values.insert(entry == nullptr ? std::nullopt : known_value(*entry));
    }
    return values.size() == 1 && values.begin()->has_value();
  };
  const auto share = [](const StorageReport::Entry& entry) {
    return entry.share_id == 0 ? std::nullopt : std::optional(entry.share_id);
  };
  const auto content = [](const StorageReport::Entry& entry) {
    return entry.content == 0 ? std::nullopt : std::optional(entry.content);
  };
  const auto size_and_time = [](const StorageReport::Entry& entry) {
    return entry.bytes < 0 || entry.partial || entry.modified.ms == 0
               ? std::nullopt
               : std::optional(std::pair(entry.bytes, entry.modified.ms));
  };
  return item.kind == Kind::kPath &&
         (all_equal(share) || all_equal(content) || all_equal(size_and_time));
}

}  // namespace

StorageRules::StorageRules(const StorageHosts& hosts, std::span<const StorageUnit> group,
                           std::vector<StorageItem> copied)
    : hosts_(hosts), group_(group), copied_(std::move(copied)) {
  for (const StorageUnit& unit : group)
    if (const Set& silent = hosts_.silent(*unit.service); !silent.empty() && !checking_)
      checking_ = {Code::kChecking, unit.key(), hosts_.names(silent)};
  std::set<StorageItem> seen;
  for (const StorageUnit& unit : group)
    for (const StorageNeed& need : unit.service->needs->items)
      if (need.data && unit.uses(need) && !seen.contains(need.item) && local_data(unit, need)) {
        seen.insert(need.item);
        data_.push_back({&unit, &need, hosts_.holders(*unit.service, need.item)});
      }
}

/// Data of which there is to be one copy, on one host.
bool StorageRules::local_data(const StorageUnit& unit, const StorageNeed& need) const {
  return need.data && need.host.none() && !(unit.own_copies && need.slot == 0) &&
         !hosts_.shared(*unit.service, need.item);
}

bool StorageRules::written_by_group(const StorageNeed& need) const {
  return need.item.kind == Kind::kPath && std::ranges::any_of(data_, [&](const Data& data) {
           const StorageItem& item = data.need->item;
           return item.kind == Kind::kPath && path_within(need.item.name, item.name);
         });
}

StorageRules::Set StorageRules::suiting() const {
  Set out = hosts_.where([](uint32_t) { return true; });
  const ServiceDoc* last = nullptr;
  for (const StorageUnit& unit : group_)
    if (std::exchange(last, &unit.doc()) != &unit.doc())
      out = intersect(out, hosts_.suiting(unit.doc().spec));
  return out;
}

bool StorageRules::refused(uint32_t host) const {
  return lacks_device(group_, hosts_[host].node) ||
         std::ranges::any_of(group_, [&](const StorageUnit& unit) {
           return std::ranges::any_of(unit.service->refusals, [&](const auto& refusal) {
             return refusal.second == hosts_[host].id &&
                    (!unit.pinned() || refusal.first == unit.slot);
           });
         });
}

Reason StorageRules::contradiction() const {
  std::vector<std::string> parts;
  std::set<std::string> named;
  for (const StorageUnit& unit : group_) {
    const ServiceSpec& spec = unit.doc().spec;
    if (spec.constraints.empty() || !named.insert(unit.doc().name).second) continue;
    const Set allowed =
        intersect(hosts_.suiting(spec),
                  hosts_.where([&](uint32_t host) { return hosts_[host].node != nullptr; }));
    parts.push_back(unit.doc().name +
                    (allowed.empty() ? " on no host" : " only on " + hosts_.names(allowed)));
  }
  std::vector<std::string> members;
  for (const StorageUnit& unit : group_) members.push_back(unit.text());
  Set hosts = hosts_.where([](uint32_t) { return true; });
  for (const Data& data : data_)
    if (!data.holders.empty())
      hosts = intersect(hosts, hosts_.last_home(data.need->item, data.holders));
  return {Code::kGroupContradicts,
          group_.front().key(),
          {},
          {listed(members), listed(parts), or_labels(hosts)}};
}

std::string StorageRules::or_labels(const Set& hosts) const {
  std::vector<std::string> constraints;
  for (const StorageUnit& unit : group_)
    std::ranges::copy(unit.doc().spec.constraints, std::back_inserter(constraints));
  std::vector<const NodeView*> nodes;
  for (const uint32_t host : hosts)
    if (hosts_[host].node != nullptr) nodes.push_back(hosts_[host].node);
  const std::string labels = missing_labels(constraints, nodes);
  return labels.empty() ? "" : ", or add " + labels;
}

// --- May it start there ------------------------------------------------------------------------

Reason StorageRules::check(const StorageUnit& unit, uint32_t host, Start start) const {
  const std::string& name = hosts_.name(host);
  for (const StorageNeed* each : unit.service->needs->on(hosts_[host].id)) {
    const StorageNeed& need = *each;
    if (!unit.uses(need) || covers(copied_, need.item)) continue;
    const Presence found = hosts_.presence(*unit.service, need.item, host);
    const auto lack = [&](Code code) { return Reason{code, unit.key(), name, {}, need.item}; };
    // An agent of 0.6.0 never reports a host's own item. A later one looks before each start.
    if (found == kUnknown && need.host.none()) return lack(Code::kChecking);
    if (found == kSlow) return lack(Code::kFileSystemHangs);
    if (found == kOtherOptions && !unit.doc().storage.origin.none())
      return lack(Code::kOtherVolumeOptions);
    const auto unmounted = [&](Code code) {
      Reason out = lack(code);
      if (is_global(unit.doc().spec)) out.details = {unit.doc().name};
      return out;
    };
    if (found == kUnmounted && start != Start::kAccepted) return unmounted(Code::kDiskNotMounted);
    if (start != Start::kAccepted && need.data &&
        has_other_share(hosts_, *unit.service, need.item, host))
      return unmounted(Code::kOtherShare);
    if (found != kMissing && found != kEmpty) continue;
    const bool data = need.data && !hosts_.shared(*unit.service, need.item);
    if (Reason wait = data ? check_data(unit, need, host, start) : check_other(unit, need, host))
      return wait;
  }
  return start == Start::kAccepted ? Reason{} : check_restored(unit, host);
}

Reason StorageRules::check_restored(const StorageUnit& unit, uint32_t host) const {
  const ServiceDoc& doc = unit.doc();
  for (const StorageNeed& need : unit.service->needs->items) {
    const StorageItem& item = need.item;
    if (!need.data || !unit.uses(need) || covers(copied_, item) || !hosts_.awaited(doc, item) ||
        hosts_.used(item, host) != 0 || hosts_.shared(*unit.service, item))
      continue;
    const Presence found = hosts_.presence(*unit.service, item, host);
    if (found != kMissing && found != kEmpty && !hosts_.outdated(doc, item, host)) continue;
    const std::string where =
        is_global(doc.spec) ? hosts_.name(host) : "any host that may run the service";
    const auto awaited = [&](Code code, uint32_t on) {
      return Reason{code, unit.key(), hosts_.name(on), {where}, item};
    };
    for (const uint32_t other : hosts_.having(*unit.service, item, kData))
      if (hosts_.outdated(doc, item, other)) return awaited(Code::kRestoredOutdated, other);
    if (found != kMissing && found != kEmpty) continue;
    const bool movable =
        unit.pinned() || (doc.spec.mode == ServiceMode::kReplicated && doc.spec.replicas == 1);
    if (!movable) return awaited(Code::kRestoredUnmovable, host);
    return awaited(found == kEmpty ? Code::kRestoredEmpty : Code::kRestoredMissing, host);
  }
  return {};
}

/// The host has nothing in it.
Reason StorageRules::check_data(const StorageUnit& unit, const StorageNeed& need, uint32_t host,
                                Start start) const {
  const bool missing = hosts_.presence(*unit.service, need.item, host) == kMissing;
  const Set holders = hosts_.holders(*unit.service, need.item);
  if (contains(holders, host)) return {};
  const auto lack = [&](Code code, uint32_t on, const Set& others) {
    return Reason{code, unit.key(), hosts_.name(on), {hosts_.names(others)}, need.item};
  };
  // Another replica would create the volume, and then this service's first ones would start on it.
  const auto ran_here = [&](const auto& home) {
    return hosts_.started(unit.doc(), home.first, host) != 0;
  };
  const bool again = start == Start::kAgain || (start == Start::kFirst && need.slot == 0 &&
                                                std::ranges::any_of(unit.doc().homes, ran_here));
  if (again && (missing ? hosts_.used(need.item, host) != 0 : hosts_.lost(need.item, host)) &&
      !defective(Defect::kLostDataIgnored)) {
    // A service that shared it may have taken it away.
    const Set primaries = intersect(holders, hosts_with(hosts_, need.item, CopyRole::kPrimary));
    return lack(primaries.empty() ? Code::kDataGone : Code::kDataElsewhere, host, primaries);
  }
  if (start < Start::kAnyCopy && local_data(unit, need) && !defective(Defect::kDataIgnored)) {
    if (Reason wait = checking()) return wait;
    if (!holders.empty()) return lack(Code::kDataElsewhere, host, holders);
    if (const Set slow = hosts_.having(*unit.service, need.item, kSlow); !slow.empty())
      return lack(Code::kDataMayBeElsewhere, slow.front(), slow);
    if (const Set left = hosts_with(hosts_, need.item, CopyRole::kStandby); !left.empty())
      return lack(Code::kOnlyStandbyLeft, left.front(), left);
  }
  return may_create(unit, need, host);
}

/// Any host's copy will do, and this host has nothing in it.
Reason StorageRules::check_other(const StorageUnit& unit, const StorageNeed& need,
                                 uint32_t host) const {
  const StorageView::Service& service = *unit.service;
  const bool missing = hosts_.presence(service, need.item, host) == kMissing;
  const bool defined_by_spec = need.item.kind == Kind::kVolume && !need.data;
  if (defined_by_spec) return {};
  if (!need.system && !written_by_group(need)) {
    if (Reason wait = checking()) return wait;
    const bool anywhere =
        !unit.pinned() && !is_global(unit.doc().spec) && !unit.doc().storage.origin.none();
    Set others = hosts_.having(service, need.item, kShared);
    if (others.empty()) others = hosts_.having(service, need.item, kData);
    // The folder that was created on the deploying host may have been filled since.
    if (others.empty() && missing && anywhere) others = hosts_.having(service, need.item, kEmpty);
    if (!others.empty())
      return {Code::kSourceElsewhere,
              unit.key(),
              hosts_.name(host),
              {hosts_.names(others), missing ? "not" : "empty", ". Copy or mount it there"},
              need.item};
  }
  return may_create(unit, need, host);
}

Reason StorageRules::may_create(const StorageUnit& unit, const StorageNeed& need,
                                uint32_t host) const {
  const std::string& name = hosts_.name(host);
  const bool missing = hosts_.presence(*unit.service, need.item, host) == kMissing;
  if (need.item.kind == Kind::kPath) {
    if (const Set& silent = hosts_.silent(*unit.service);
        !silent.empty() && (need.creatable || !missing))
      return {Code::kChecking, unit.key(), hosts_.names(silent)};
    if (const Set files = hosts_.having(*unit.service, need.item, kFile); !files.empty())
      return {Code::kSourceElsewhere,
              unit.key(),
              name,
              {hosts_.names(files), missing ? "not" : "an empty folder",
               need.system ? "" : ". Copy it there"},
              need.item};
  }
  if (missing && !need.creatable) return {Code::kSourceMissing, unit.key(), name, {}, need.item};
  return {};
}

bool StorageRules::has_data(const StorageUnit& unit, uint32_t host) const {
  bool any = false;
  for (const StorageNeed& need : unit.service->needs->items) {
    if (!need.data || !unit.uses(need)) continue;
    const Presence found = hosts_.presence(*unit.service, need.item, host);
    if (found != kData && found != kFile && found != kShared && found != kEmpty) return false;
    any = any || found != kEmpty;
  }
  return any;
}

std::optional<StorageRules::Set> StorageRules::data_hosts(const StorageUnit& unit) const {
  std::optional<Set> out;
  for (const StorageNeed& need : unit.service->needs->items) {
    if (!unit.uses(need) || !local_data(unit, need)) continue;
    const Set holders = hosts_.holders(*unit.service, need.item);
    if (!holders.empty()) out = out ? intersect(*out, holders) : holders;
  }
  return out;
}

/// Constraints are how a user chooses an older copy. A host that cannot encrypt is no such choice.
StorageRules::Set StorageRules::latest(const StorageItem& item, const Set& holders) const {
  const Set newest = hosts_.last_home(item, holders);
  const Set fit = intersect(holders, suiting());
  const bool unable = std::ranges::any_of(group_, [&](const StorageUnit& unit) {
    return !hosts_.unable(unit.doc().spec, newest).empty();
  });
  return fit.empty() || unable ? newest : hosts_.last_home(item, fit);
}

std::optional<StorageRules::Set> StorageRules::latest_data_hosts(const StorageUnit& unit) const {
  std::optional<Set> out = data_hosts(unit);
  // A moved member has run since, and decides for its group. A job that has ended may not have.
  const auto moved = [](const StorageUnit& one) { return !one.doc().storage.moves.empty(); };
  if (!out || (!moved(unit) && std::ranges::any_of(group_, moved))) return out;
  for (const Data& data : data_) {
    const auto names = [&](const StorageNeed& need) {
      return need.item == data.need->item && unit.uses(need) && local_data(unit, need);
    };
    if (data.holders.empty() || std::ranges::none_of(unit.service->needs->items, names)) continue;
    const StorageItem& item = data.need->item;
    const Set last = latest(item, data.holders);
    const bool written = std::ranges::any_of(group_, [&](const StorageUnit& member) {
      return std::ranges::any_of(member.service->needs->items, [&](const StorageNeed& need) {
        return need.item == item && need.writes;
      });
    });
    std::erase_if(*out, [&](uint32_t host) {
      const StorageView::Host& one = hosts_[host];
      // Something else may keep a folder in sync, unless kith has copied it.
      const bool independent = (item.kind == Kind::kVolume && written) ||
                               (one.copies != nullptr && one.copies->find(item) != nullptr);
      // A task that has begun keeps its copy, whoever has used another since.
      return independent && !contains(last, host) &&
             std::ranges::count(unit.service->tasks, one.id, &StorageView::Task::node) == 0;
    });
  }
  return out;
}

std::optional<uint32_t> StorageRules::origin_of_paths(const StorageUnit& unit) const {
  // A host that the user prefers says more than the one that took the command.
  const auto preferred = [&](uint32_t host) {
    return hosts_.usable(host) && is_preferred(unit.doc().spec, *hosts_[host].node);
  };
  if (const auto origin = hosts_.find(unit.doc().storage.origin);
      !unit.doc().spec.prefer.empty() && origin && !preferred(*origin) &&
      std::ranges::any_of(suiting(), preferred))
    return std::nullopt;
  if (const auto origin = hosts_.find(unit.doc().storage.origin);
      origin && hosts_[*origin].node != nullptr &&
      too_small(*hosts_[*origin].node, unit.doc().spec.reservations))
    return std::nullopt;
  const bool several = unit.doc().spec.replicas > 1 || is_global(unit.doc().spec);
  for (const StorageNeed& need : unit.service->needs->items) {
    if (need.item.kind != Kind::kPath || need.system || !unit.uses(need)) continue;
    // Until the hosts have looked, a folder may turn out to be shared, and then replicas spread.
    const bool looked = hosts_.having(*unit.service, need.item, kAssumed).empty();
    if (several && (!looked || need.slot != 0 || !local_data(unit, need))) continue;
    if (!hosts_.shared(*unit.service, need.item)) return hosts_.find(unit.doc().storage.origin);
  }
  return std::nullopt;
}

// --- Where it belongs --------------------------------------------------------------------------

StorageRules::Location StorageRules::locate(const Set& claimed) const {
  Location out{suiting()};
  out.waits = checking();
  if (out.waits) return out;
  const auto rostered = [&](uint32_t host) { return hosts_[host].node != nullptr; };
  if (std::ranges::none_of(out.best, rostered)) {
    // Placement itself says why no host suits a service.
    const bool one_service = std::ranges::all_of(
        group_, [&](const StorageUnit& unit) { return unit.service == group_[0].service; });
    if (!one_service) out.waits = contradiction();
    // But a node label that is missing belongs on the host with the data.
    for (const Data& data : data_)
      if (const std::string labels = or_labels(hosts_.last_home(data.need->item, data.holders));
          !out.waits && !labels.empty())
        out.waits = {Code::kDataRuledOut,
                     data.unit->key(),
                     {},
                     {hosts_.names(data.holders), labels},
                     data.need->item};
    out.best.clear();
    return out;
  }
  if (!defective(Defect::kDataIgnored)) follow_data(out);
  if (!out.waits && !out.by_data) follow_own_copy(claimed, out);
  if (!out.waits && !out.by_data) follow_host_data(claimed, out);
  if (!out.by_data) std::erase_if(out.best, std::not_fn(rostered));
  if (!out.waits) keep_startable(out);
  if (out.waits) return out;
  if (!out.by_data) prefer_large_enough(out);
  out.by_data ? prefer_restored_home(out) : prefer_existing(out);
  // An import makes a job's last host its origin.
  const ServiceDoc& first = group_.front().doc();
  if (const auto last = hosts_.find(first.storage.origin);
      out.by_data && out.best.size() > 1 && group_.size() == 1 && is_job(first.spec) &&
      first.spec.labels.contains(kSwarmIdLabel) && contains(out.best, last)) {
    out.best = {*last};
    out.reason = "it has run there under Swarm";
  }
  const Set equals = out.best;
  prefer_origin(out);
  // A project is protected on the host where it runs. Otherwise the deploying host says nothing
  // about which copy is current: Swarm leaves one wherever a task has run.
  const bool protects = std::ranges::any_of(
      group_, [](const StorageUnit& unit) { return !unit.service->needs->copies.project.empty(); });
  out.waits = several_copies(protects ? out.best : equals);
  return out;
}

Reason StorageRules::unchosen() const {
  const auto used = [&](const Data& data) {
    return std::ranges::any_of(
        data.holders, [&](uint32_t host) { return hosts_.used(data.need->item, host) != 0; });
  };
  // An older agent may have started it, and a host notes a use only after the start.
  const auto runs = [](const StorageUnit& unit) {
    return std::ranges::any_of(unit.service->tasks, &StorageView::Task::running);
  };
  // A reader's failover label says that another host's copy will do.
  const auto reads_any = [](const StorageUnit& unit) {
    return chosen_failover(unit.doc().spec) &&
           std::ranges::none_of(unit.service->needs->items,
                                [](const StorageNeed& need) { return need.data && need.writes; });
  };
  if (std::ranges::any_of(data_, used) || std::ranges::any_of(group_, runs) ||
      std::ranges::all_of(group_, reads_any))
    return {};
  const Reason wait = locate({}).waits;
  return wait.code == Code::kSeveralCopies ? wait : Reason{};
}

Reason StorageRules::several_copies(const Set& among) const {
  std::vector<Data> items;
  for (const Data& data : data_)
    if (!data.holders.empty() && !is_hosts_own(data.need->item) &&
        !in_sync(hosts_, *data.unit->service, data.need->item, among))
      items.push_back(data);
  return among.size() < 2 || items.empty() ? Reason{} : choice_between(items, among);
}

/// A replica takes a copy that no task is known to have used only if there is one for each replica
/// at most, and it is about as recent as the others.
Reason StorageRules::own_copy_unchosen(const Data& data, uint32_t host) const {
  const StorageView::Service& service = *data.unit->service;
  const StorageItem& item = data.need->item;
  const Set among = intersect(data.holders, hosts_.allowed(service));
  if (among.size() < 2 || hosts_.used(item, host) != 0 || service.doc->storage.had_data ||
      is_hosts_own(item) || in_sync(hosts_, service, item, among))
    return {};
  MeasuredCopy own;
  MeasuredCopy all;
  own.add(hosts_.reported(service, item, host));
  for (const uint32_t other : among) all.add(hosts_.reported(service, item, other));
  const bool recent = own.dated() && all.dated() && all.written.ms - own.written.ms < kSameAgeMs;
  return recent && among.size() <= service.doc->spec.replicas ? Reason{}
                                                              : choice_between({data}, among);
}

Reason StorageRules::choice_between(const std::vector<Data>& items, const Set& among) const {
  std::vector<MeasuredCopy> copies;
  for (const uint32_t host : among) {
    MeasuredCopy& copy = copies.emplace_back(MeasuredCopy{host});
    for (const Data& data : items)
      copy.add(hosts_.reported(*data.unit->service, data.need->item, host));
  }
  std::ranges::sort(copies, {}, [&](const MeasuredCopy& copy) {
    return std::tuple(-copy.written.ms, hosts_.name(copy.host), copy.host);
  });
  std::vector<std::string> words;
  std::vector<uint32_t> named;
  for (const MeasuredCopy& copy :
       std::span(copies).first(std::min(copies.size(), kMaxCopiesNamed))) {
    const std::string state = hosts_.state(copy.host);
    words.push_back(hosts_.name(copy.host) + " (" + (state.empty() ? "" : state + ", ") +
                    copy.text(copies.front().written) + ")");
    named.push_back(copy.host);
  }
  if (named.size() < copies.size())
    words.push_back(std::to_string(copies.size() - named.size()) + " more");
  std::vector<std::string> names;
  names.reserve(items.size());
  for (const Data& data : items) names.push_back(data.need->item.text());
  const Data& first = items.front();
  return {Code::kSeveralCopies,
          first.unit->key(),
          {},
          {listed(names), listed(words), choices(first.need->item, named)},
          first.need->item};
}

/// One command for each host, in their order.
std::string StorageRules::choices(const StorageItem& item,
                                  const std::vector<uint32_t>& copies) const {
  const auto movable = std::ranges::find_if(group_, [](const StorageUnit& unit) {
    return placed_by_slot(unit.doc().spec) && !is_scheduled(unit.doc().spec);
  });
  // A service that is not deployed yet has no slot to move.
  const bool moves = movable != group_.end() && !hosts_.drafting();
  if (!moves && item.kind == Kind::kPath)
    return "Constrain the service to the host with the right one, or move the others away";
  std::string commands;
  Set down;
  for (const uint32_t host : copies) {
    if (moves && !hosts_.present(host)) {
      if (hosts_[host].node != nullptr && !hosts_.successor(host)) down.push_back(host);
      continue;
    }
    if (!commands.empty()) commands += " or ";
    commands +=
        moves ? "`kith move --no-copy " + movable->key().text() + " " + hosts_.name(host) + "`"
              : "`kith volume rm --node " + hosts_.name(host) + " " + shell_word(item.name) +
                    (hosts_.present(host) ? "`" : " --force`");
  }
  if (!moves)
    return "Constrain the service to the host with the right one, or delete the others with " +
           commands;
  if (commands.empty()) return "Bring the host with the right one back";
  return "Start it on the right one with " + commands +
         (down.empty() ? "" : ", or wait for " + hosts_.names(down));
}

void StorageRules::follow_data(Location& out) const {
  const Set allowed = out.best;
  std::vector<std::string> places;
  for (const Data& data : data_) {
    if (data.holders.empty()) continue;
    const StorageItem& item = data.need->item;
    const Set fit = intersect(data.holders, allowed);
    const Set newest = latest(item, data.holders);
    const Set last = intersect(newest, allowed);
    if (last.empty()) {
      out.waits = {Code::kDataRuledOut,
                   data.unit->key(),
                   {},
                   {hosts_.names(data.holders), or_labels(newest)},
                   item};
      for (const StorageUnit& unit : group_)
        if (const std::string why = hosts_.unable(unit.doc().spec, newest); !why.empty())
          out.waits = {Code::kDataHostUnable, unit.key(), {}, {hosts_.names(newest), why}, item};
      return;
    }
    places.push_back(item.text() + " on " + hosts_.names(last));
    out.best = intersect(out.best, last);
    if (!std::exchange(out.by_data, true))
      out.reason = item.text() + (last.size() < fit.size() ? " was last used there" : " is there");
  }
  if (out.best.empty())
    out.waits = {Code::kDataScattered, group_.front().key(), {}, {listed(places)}};
}

/// After `stack rm`, each replica takes up a copy that no other replica has.
void StorageRules::follow_own_copy(const Set& claimed, Location& out) const {
  const StorageUnit& unit = group_.front();
  if (!unit.own_copies) return;
  for (const StorageNeed& need : unit.service->needs->items) {
    if (!need.data || need.slot != 0 || hosts_.shared(*unit.service, need.item)) continue;
    Set free = intersect(hosts_.holders(*unit.service, need.item), out.best);
    std::erase_if(free, [&](uint32_t host) {
      return contains(claimed, host) || hosts_[host].node == nullptr;
    });
    if (free.empty()) continue;
    const auto written = unit.doc().homes.find(unit.slot);
    const auto home =
        written == unit.doc().homes.end() ? std::nullopt : hosts_.find(written->second);
    const uint32_t best = std::ranges::max(free, {}, [&](uint32_t host) {
      return std::tuple(home == host, hosts_.used(need.item, host) != 0, hosts_.present(host));
    });
    const Data data{&unit, &need, hosts_.holders(*unit.service, need.item)};
    out = {{best}, true, own_copy_unchosen(data, best), need.item.text() + " is there"};
    return;
  }
  // A restored replica must not settle on the data that was brought for another.
  for (const StorageNeed& need : unit.service->needs->items) {
    if (!need.data || need.slot != 0 || !hosts_.awaited(unit.doc(), need.item) ||
        hosts_.shared(*unit.service, need.item))
      continue;
    Set unclaimed = out.best;
    std::erase_if(unclaimed, [&](uint32_t host) { return contains(claimed, host); });
    const std::string moves =
        no_copy_moves(hosts_, unit.key(), unclaimed.empty() ? out.best : unclaimed);
    out.waits = {Code::kRestoredReplica, unit.key(), {}, {unit.text(), moves}, need.item};
    return;
  }
}

/// Data that is named by its host draws a slot there. Each host has its own, so none is outdated.
void StorageRules::follow_host_data(const Set& claimed, Location& out) const {
  const Set allowed = out.best;
  std::tuple<bool, bool, bool> best;
  for (const StorageUnit& unit : group_)
    for (const StorageNeed& need : unit.service->needs->of_hosts) {
      const auto host = hosts_.find(need.host);
      // Only replicas with their own copies claim hosts. Others would all follow one host's data.
      const bool is_taken =
          unit.own_copies ? contains(claimed, host) : unit.doc().spec.replicas > 1;
      if (!host || !need.data || !unit.uses(need) || !contains(allowed, host) ||
          (need.slot == 0 && is_taken) || !hosts_.has_own(*unit.service, need))
        continue;
      const auto home = unit.doc().homes.find(unit.slot);
      const std::tuple rank(home != unit.doc().homes.end() && home->second == need.host,
                            hosts_.used(need.item, *host) != 0, hosts_.present(*host));
      if (out.by_data && rank <= best) continue;
      best = rank;
      out = {{*host}, true, {}, need.item.text() + " is there"};
    }
}

void StorageRules::keep_startable(Location& out) const {
  if (out.by_data && out.best.size() == 1) return;  // `check` tells what that host lacks
  const auto lack_on = [&](uint32_t host) -> Reason {
    for (const StorageUnit& unit : group_)
      if (Reason wait = check(unit, host, Start::kFirst)) return wait;
    return {};
  };
  Set startable = out.best;
  // A copy on a host that is down still counts.
  std::erase_if(startable, [&](uint32_t host) {
    return (hosts_.present(host) || !out.by_data) && lack_on(host);
  });
  if (startable.empty()) {
    const auto origin = hosts_.find(group_.front().doc().storage.origin);
    out.waits = lack_on(contains(out.best, origin) ? *origin : out.best.front());
    return;
  }
  if (!out.by_data && startable.size() < out.best.size())
    out.reason = "it has what the service mounts";
  out.best = std::move(startable);
}

/// A new cluster does not know which of several copies was used last, but the backup did.
void StorageRules::prefer_restored_home(Location& out) const {
  for (const StorageUnit& unit : group_) {
    const auto written = unit.doc().homes.find(unit.slot);
    if (!unit.doc().storage.had_data || written == unit.doc().homes.end()) continue;
    if (const auto home = hosts_.find(written->second); contains(out.best, home))
      out.best = {*home};
  }
}

/// No other preference may choose a host that could never run it.
void StorageRules::prefer_large_enough(Location& out) const {
  Set large = out.best;
  for (const StorageUnit& unit : group_)
    std::erase_if(large, [&](uint32_t host) {
      return too_small(*hosts_[host].node, unit.doc().spec.reservations);
    });
  if (!large.empty()) out.best = std::move(large);
}

/// Somebody has prepared an empty volume or folder.
void StorageRules::prefer_existing(Location& out) const {
  for (const Data& data : data_) {
    Set prepared = intersect(out.best, hosts_.having(*data.unit->service, data.need->item, kEmpty));
    std::erase_if(prepared, [&](uint32_t host) { return refused(host) || !hosts_.present(host); });
    if (prepared.empty()) continue;
    out.best = std::move(prepared);
    out.reason = data.need->item.text() + " is there, and empty";
  }
}

void StorageRules::prefer_origin(Location& out) const {
  if (out.best.size() < 2) return;
  const auto folder = [](const Data& data) { return data.need->item.kind == Kind::kPath; };
  const auto placed = [&](const StorageUnit& unit) {
    const auto home = unit.doc().homes.find(unit.slot);
    return home != unit.doc().homes.end() && contains(out.best, hosts_.find(home->second));
  };
  // Files that the chosen host has too are no reason to choose again.
  if (!out.by_data && std::ranges::none_of(data_, folder) && std::ranges::any_of(group_, placed))
    return;
  for (const StorageUnit& unit : group_) {
    const auto origin =
        out.by_data ? hosts_.find(unit.doc().storage.origin) : origin_of_paths(unit);
    if (!contains(out.best, origin) ||
        (!out.by_data && (!hosts_.usable(*origin) || refused(*origin))))
      continue;
    out.best = {*origin};
    out.reason = out.by_data ? "the deploying host has a copy of its data"
                             : "it mounts a path of the deploying host";
    return;
  }
}

}  // namespace kith
