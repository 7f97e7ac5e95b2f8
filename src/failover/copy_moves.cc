#include "failover/copy_moves.h"

#include <algorithm>

#include "base/listed.h"
#include "failover/copy_sets.h"
#include "failover/homecoming.h"
#include "failover/part_fates.h"
#include "failover/policy.h"
#include "failover/shared_writers.h"
#include "failover/storage_rules.h"
#include "failover/terms.h"
#include "failover/unit_moves.h"
#include "state/in_place.h"

namespace kith {
namespace {

using Planned = Result<std::optional<TransferDoc>>;

class MovePlanner {
 public:
  MovePlanner(const StorageView& view, const StoragePlan& plan, const MoveWish& wish)
      : view_(view), plan_(plan), wish_(wish), hosts_(view), set_(plan.copy_set_of(wish.slot)) {}

  Planned run() {
    if (!find_group() || !hosts_.find(wish_.to)) return std::nullopt;
    to_ = *hosts_.find(wish_.to);
    if (set_ != nullptr && set_->waits.code == ReasonCode::kNoMajority && !wish_.no_copy)
      return refuse("it " + set_->waits.text());
    if (const Reason& wait = plan_.find(wish_.slot.service)->wait_of(wish_.slot.index);
        wait.code == ReasonCode::kSeveralCopies && !wish_.no_copy)
      return refuse("it " + wait.text());
    if (const auto lacking = missing_shares(); !lacking.empty() && !wish_.no_copy)
      return refuse(
          "it " +
          Reason{ReasonCode::kOtherShare, wish_.slot, hosts_.name(to_), {}, lacking.front().second}
              .text());
    if (const StorageNeed* need = host_data_left();
        need != nullptr && !wish_.no_copy && !has_data_to_carry())
      return refuse("a template names " + need->item.text() + " after " +
                    hosts_.name(*hosts_.find(need->host)) +
                    ", so a copy would not be mounted. Bring the data there under that host's name,"
                    " and add --no-copy");
    std::vector<StorageItem> binds = wish_.binds;
    if (set_ != nullptr) binds.insert(binds.end(), set_->items.begin(), set_->items.end());
    const bool again = set_ != nullptr && set_->transfer && set_->transfer->to == wish_.to;
    if (again && !wish_.no_copy)
      binds.insert(binds.end(), set_->transfer->items.begin(), set_->transfer->items.end());
    if (set_ != nullptr && set_->policy.unit) {
      if (awaits_first_record(*set_, wish_.to))
        return refuse("its containers are not recorded yet. Wait until `kith status` shows them");
      items_ = set_->items;
    } else {
      items_ = copied_items(hosts_, group_, binds, true);
    }
    from_ = source();
    // Asking again follows the move that is under way, unless that cannot go on.
    if (again && !wish_.no_copy && items_ == set_->transfer->items &&
        std::ranges::includes(set_->transfer->leaves, wish_.leaves) &&
        set_->transfer->leaves.empty() == wish_.leaves.empty() &&
        can_send(*hosts_.find(set_->host)))
      return set_->transfer;
    if (handover_failed() && wish_.to == set_->primary)
      return transfer(TransferDoc::Mode::kPromote);
    if (set_ != nullptr && hosts_.find(set_->host) && hosts_.present(*hosts_.find(set_->host)) &&
        !wish_.no_copy &&
        (set_->phase == CopySet::Phase::kHandingOver || set_->arrived ||
         set_->how == CopySet::Succession::kHandover))
      return refuse("it is being handed over right now. Try again in a moment");
    if (const std::string why = wish_.no_copy || from_ ? "" : missing_source(); !why.empty())
      return refuse(why);
    if (wish_.no_copy ? !replicated() && whole_standbys(hosts_[to_], items_).empty() : !from_)
      return std::nullopt;
    if (!wish_.no_copy && from_ == to_) return stay();
    if (hosts_[to_].incompatible) return refuse("that node's kith is too old. Upgrade it first");
    if (!wish_.no_copy && hosts_[*from_].incompatible && hosts_.present(*from_))
      return refuse("the kith on " + hosts_.name(*from_) + " is too old. Upgrade it first");
    if (!hosts_.usable(to_))
      return refuse("that node is drained or paused, or its Docker does not answer");
    if (wish_.no_copy) return transfer(TransferDoc::Mode::kTake);
    if (const StorageItem* folder = folder_left_behind(hosts_, group_, items_, *from_, to_))
      return refuse("it writes to " + folder->name + " on " + hosts_.names({*from_}) +
                    ", and files and folders are copied only when named. Add `--bind " +
                    folder->name + "`" + or_no_copy());
    if (items_.empty()) return std::nullopt;
    if (set_ != nullptr && set_->phase == CopySet::Phase::kSplit) return refuse(set_->fault.text());
    if (const std::string why = stopped_partner(); !why.empty()) return refuse(why + or_no_copy());
    if (const std::string why = obstacle(hosts_, group_, items_, *from_, to_); !why.empty())
      return refuse(why);
    if (set_ != nullptr && set_->unfit.contains(wish_.to))
      return refuse(set_->unfit.at(wish_.to).cause);
    return can_send(*from_) ? carry() : promote();
  }

  Planned alone() {
    const auto refuse_start = [&](const std::string& why) {
      return fail(ErrorCode::kConflict,
                  Subject::of(wish_.slot.service).text() + " cannot start alone here: " + why);
    };
    if (set_ == nullptr || set_->since.empty() || !find_group() || !hosts_.find(wish_.to))
      return refuse_start("it has no standby copies");
    to_ = *hosts_.find(wish_.to);
    if (!hosts_.usable(to_))
      return refuse_start("this host is drained or paused, or has no Docker that answers");
    items_ = set_->items;
    if (items_.empty()) return std::nullopt;
    from_ = hosts_.find(set_->owner());
    if (from_ && from_ != to_ && can_send(*from_))
      return refuse_start(hosts_.name(*from_) +
                          " is up and has the newest data. Run the command there");
    if (!has_whole_copy(hosts_[to_], lead()))
      return refuse_start(
          "this host has no whole copy of its data. `kith volume ls` lists the copies");
    if (set_->unfit.contains(wish_.to)) return refuse_start(set_->unfit.at(wish_.to).cause);
    Planned promotion = transfer(TransferDoc::Mode::kPromote);
    // The owner's word also counts against a failover that this host has not heard of.
    if (promotion && set_->leased()) (*promotion)->decisions += 2 * kTermDecisions;
    return promotion;
  }

  std::optional<DiscardedWrites> discarded(std::span<const ServiceDoc> services) {
    const Planned planned = run();
    if (!planned || !hosts_.find(wish_.to)) return std::nullopt;
    to_ = *hosts_.find(wish_.to);
    const MoveOutlook outlook =
        set_ != nullptr && *planned
            ? move_outlook(view_, *set_, wish_.to, (*planned)->mode, wish_.leaves)
            : MoveOutlook{};
    DiscardedWrites out;
    if (*planned && (*planned)->mode == TransferDoc::Mode::kCarry)
      add_flaws(outlook, out);
    else if (*planned || wish_.no_copy)
      add_newer_data(outlook, services, out);
    if (const StorageNeed* need = wish_.no_copy ? nullptr : host_data_left())
      out.text += (out.text.empty() ? "" : " ") + ("A template names " + need->item.text()) +
                  " after its host, so that data stays there and is not mounted on " +
                  hosts_.name(to_) + ".";
    add_missing_shares(out);
    add_second_writers(out);
    return out.text.empty() ? std::nullopt : std::optional(out);
  }

 private:
  static std::string first_few(std::vector<std::string> names) {
    constexpr size_t kMostNamed = 8;
    if (const size_t count = names.size(); count > kMostNamed + 1) {
      names.resize(kMostNamed);
      names.push_back(std::to_string(count - kMostNamed) + " more");
    }
    return listed(names);
  }

  void add_newer_data(const MoveOutlook& outlook, std::span<const ServiceDoc> services,
                      DiscardedWrites& out) const {
    std::map<uint32_t, std::vector<std::string>> newer;
    for (const auto& [item, host] : newest_copies()) {
      if (host == to_ || covers(outlook.staying, item)) continue;
      newer[host].push_back(item.text());
      out.items.push_back(item);
      for (const StorageUnit& unit : group_)
        if (std::ranges::count(unit.service->needs->items, item, &StorageNeed::item) != 0)
          out.services[unit.doc().name] = hosts_[host].id;
    }
    for (const auto& [slot, host] : anonymous_volumes_left(services)) {
      newer[host].push_back("the anonymous volumes of " + slot.text());
      out.services[slot.service] = hosts_[host].id;
    }
    if (newer.empty()) return;
    for (const auto& [host, names] : newer) {
      out.text += hosts_.names({host}) + " has the newest data of " + first_few(names) + ". ";
      if (const std::string half = half_copied(hosts_[host], hosts_[to_], out.items); !half.empty())
        out.text += half + ". ";
      out.rollback = out.rollback || (wish_.no_copy && replicated() && can_send(host) &&
                                      whole_standbys(hosts_[to_], items_) != items_);
    }
    out.text += "This move discards every write that " + hosts_.name(to_) +
                " lacks. Those writes stay on the disk that has them, but are no longer used.";
  }

  /// The last round of a move mends no flaw that the rounds before it have left.
  void add_flaws(const MoveOutlook& outlook, DiscardedWrites& out) const {
    const CopiesDoc* source = from_ ? hosts_[*from_].copies : nullptr;
    if (set_ == nullptr || source == nullptr) return;
    std::vector<std::string> names;
    for (const StorageItem& item : set_->user_items())
      if (const PublishedCopy* record = source->find(item);
          record != nullptr && record->flawed.contains(wish_.to) && !covers(outlook.staying, item))
        names.push_back(item.text());
    if (names.empty()) return;
    out.text = "The copy of " + first_few(names) + " on " + hosts_.name(to_) +
               " has a flaw, which `kith status` names, so it can lack writes of any age. This "
               "move starts on that copy, and discards every write that it lacks.";
  }

  /// The shares that the group has used, and that the target does not have.
  std::vector<std::pair<const ServiceDoc*, StorageItem>> missing_shares() const {
    std::vector<std::pair<const ServiceDoc*, StorageItem>> out;
    for (const StorageUnit& unit : group_)
      for (const StorageNeed& need : unit.service->needs->items)
        if (need.data && has_other_share(hosts_, *unit.service, need.item, to_))
          out.emplace_back(&unit.doc(), need.item);
    return out;
  }

  void add_missing_shares(DiscardedWrites& out) const {
    for (const auto& [service, item] : missing_shares()) {
      out.text += (out.text.empty() ? "" : " ") + hosts_.name(to_) +
                  " does not have the share of " + item.text() +
                  ". This move starts on what is there, without the data on the share.";
      if (service->shared_writer)
        out.services[service->name] = service->shared_writer->host;
      else if (const auto home = service->homes.find(wish_.slot.index);
               home != service->homes.end())
        out.services[service->name] = home->second;
    }
  }

  void add_second_writers(DiscardedWrites& out) const {
    for (const StorageUnit& unit : group_) {
      if (!wait_for_writer(hosts_, unit)) continue;
      const NodeId& former = unit.doc().shared_writer->host;
      const std::string& host = hosts_.name(*hosts_.find(former));
      out.text += (out.text.empty() ? "" : " ") + host + " is unreachable, and may still run " +
                  unit.doc().name + ". Two writers can damage the data on its shared storage, so " +
                  host + " has to be off before this move.";
      out.second_writer = true;
      out.services[unit.doc().name] = former;
    }
  }

  /// By slot, the other host on which they were last used. A set has its own among its items.
  std::map<SlotKey, uint32_t> anonymous_volumes_left(std::span<const ServiceDoc> services) const {
    std::map<SlotKey, uint32_t> out;
    if (!wish_.no_copy || replicated()) return out;
    std::vector<SlotKey> slots = plan_.group_of(wish_.slot);
    slots.push_back(wish_.slot);
    for (SlotKey& slot : slots) {
      const auto doc = std::ranges::find(services, slot.service, &ServiceDoc::name);
      if (doc == services.end()) continue;
      slot.index = std::max(slot.index, 1U);
      if (const auto host = last_anonymous_use(started_key(doc->id, slot.index));
          host && host != to_)
        out[slot] = *host;
    }
    return out;
  }

  std::optional<uint32_t> last_anonymous_use(const std::string& key) const {
    std::optional<uint32_t> out;
    uint64_t used = 0;
    uint64_t ended = 0;
    for (uint32_t host = 0; host < hosts_.size(); ++host) {
      const StorageDoc* doc = hosts_[host].doc;
      if (doc == nullptr) continue;
      if (doc->anonymous.contains(key) && doc->anonymous.at(key) >= used)
        used = doc->anonymous.at(key), out = host;
      if (doc->anonymous_ended.contains(key)) ended = std::max(ended, doc->anonymous_ended.at(key));
    }
    return ended > used ? std::nullopt : out;
  }

  /// After `run`: the host with the latest writes to each item of the group that has any.
  std::map<StorageItem, uint32_t> newest_copies() const {
    std::map<StorageItem, uint32_t> out;
    for (const StorageUnit& unit : group_)
      for (const StorageNeed& need : unit.service->needs->items)
        if (need.data && unit.uses(need) && !hosts_.shared(*unit.service, need.item) &&
            contains(hosts_.holders(*unit.service, need.item), from_))
          out[need.item] = *from_;
    for (const StorageItem& item :
         set_ == nullptr ? std::vector<StorageItem>{} : set_->user_items()) {
      const auto copy_on = [&](uint32_t host) -> const Copy* {
        const CopiesDoc* doc = hosts_[host].copies;
        const PublishedCopy* record = doc == nullptr ? nullptr : doc->find(item);
        return record == nullptr ? nullptr : &record->copy;
      };
      const StorageHosts::Set primaries = hosts_.where([&](uint32_t host) {
        return copy_on(host) != nullptr && copy_on(host)->role == CopyRole::kPrimary;
      });
      const auto lower = [&](uint32_t a, uint32_t b) {
        return copy_on(a)->rank.below(copy_on(b)->rank);
      };
      if (replicated() && from_ && copy_on(*from_) != nullptr)
        out[item] = *from_;
      else if (!primaries.empty())
        out[item] = std::ranges::max(primaries, lower);
    }
    return out;
  }

  bool find_group() {
    for (StorageGroup& group : storage_groups(view_, hosts_))
      for (const StorageUnit& unit : group)
        if (unit.doc().name == wish_.slot.service &&
            (!unit.pinned() || unit.slot == wish_.slot.index)) {
          unit_ = unit;
          group_ = std::move(group);
          return true;
        }
    return false;
  }

  bool has_data_to_carry() const {
    return std::ranges::any_of(group_, [](const StorageUnit& unit) {
      return std::ranges::any_of(unit.service->needs->items, &StorageNeed::data);
    });
  }

  /// Data that only the present host's tasks mount. Null if there is none.
  const StorageNeed* host_data_left() const {
    if (group_.empty()) return nullptr;
    const auto from = starts_on();
    for (const StorageUnit& unit : group_)
      for (const StorageNeed& need : unit.service->needs->of_hosts)
        if (need.data && unit.uses(need) && need.host != wish_.to &&
            hosts_.find(need.host) == from && hosts_.has_own(*unit.service, need))
          return &need;
    return nullptr;
  }

  /// A service without replicas is in no group, so it would come back without its other volumes.
  std::string stopped_partner() const {
    const auto moves = [&](const StorageNeed& need) { return covers(items_, need.item); };
    for (const StorageView::Service& service : view_.services) {
      if (service.doc->spec.replicas != 0 || is_global(service.doc->spec) ||
          !service.needs->copies.project.empty() ||
          std::ranges::none_of(service.needs->items, moves))
        continue;
      for (const StorageNeed& need : service.needs->items)
        if (need.data && need.item.kind == StorageItem::Kind::kVolume && !moves(need) &&
            !hosts_.shared(service, need.item) &&
            contains(hosts_.holders(service, need.item), from_))
          return service.doc->name + " shares its storage and has no replicas, so " +
                 need.item.text() + " would stay behind. Scale it up first";
    }
    return {};
  }

  bool can_send(uint32_t host) const {
    return hosts_.present(host) &&
           (set_ == nullptr || !set_->reached(hosts_[host].id, Unfit::Stage::kGivenUp));
  }

  /// What a host needs whole, to take the group over.
  std::vector<StorageItem> lead() const { return set_ == nullptr ? items_ : set_->lead(items_); }

  bool replicated() const {
    return set_ != nullptr && !set_->items.empty() && !set_->primary.none();
  }

  bool handover_failed() const {
    if (set_ == nullptr || set_->how != CopySet::Succession::kHandover) return false;
    const uint32_t heir = *hosts_.find(set_->heir);
    return !can_send(heir) ||
           (hosts_[heir].copies != nullptr && hosts_[heir].copies->troubles.contains(set_->name()));
  }

  bool has_standby() const {
    return has_whole_copy(hosts_[to_], lead()) &&
           hosts_[to_].copies->find(lead().front())->copy.role == CopyRole::kStandby;
  }

  /// Where the slot is about to run. Its task may write there before the others hear that it runs.
  std::optional<uint32_t> starts_on() const {
    for (const StorageView::Task& task : unit_.service->tasks)
      if (const auto host = hosts_.find(task.node);
          task.slot == wish_.slot.index && host && hosts_.present(*host))
        return host;
    if (!unit_.pinned()) return std::nullopt;
    const SlotStorage& slot = plan_.find(wish_.slot.service)->slots.at(unit_.slot);
    return slot.waits.lasting() ? std::nullopt : hosts_.find(slot.home);
  }

  /// The host with the data that the slot has used last; none if it has no data.
  std::optional<uint32_t> source() const {
    if (set_ != nullptr && !set_->primary.none()) return hosts_.find(set_->owner());
    if (set_ != nullptr && set_->transfer) return hosts_.find(set_->transfer->from);
    for (const StorageUnit& unit : group_)
      if (unit.pinned())
        if (const SlotStorage& slot = plan_.find(unit.doc().name)->slots.at(unit.slot);
            !slot.tentative && hosts_.find(slot.home))
          return hosts_.find(slot.home);
    for (const StorageView::Task& task : unit_.service->tasks)
      if (const auto host = hosts_.find(task.node);
          task.running && task.slot == wish_.slot.index && host && hosts_.present(*host))
        return host;
    for (const StorageUnit& unit : group_)
      for (const StorageNeed& need : unit.service->needs->items) {
        if (!need.data || !unit.uses(need) || (unit.own_copies && need.slot == 0)) continue;
        const StorageHosts::Set last =
            hosts_.last_home(need.item, hosts_.holders(*unit.service, need.item));
        if (contains(last, starts_on())) return starts_on();
        if (!last.empty()) return contains(last, to_) ? to_ : last.front();
      }
    // A move has brought its anonymous volumes to a host where it has yet to start.
    if (const auto home = unit_.doc().homes.find(wish_.slot.index);
        home != unit_.doc().homes.end() && !unit_.service->needs->anonymous.empty() &&
        plan_.find(wish_.slot.service)->sent)
      return hosts_.find(home->second);
    return std::nullopt;
  }

  /// No host has data to copy. Empty unless the slot had some, and would start without it.
  std::string missing_source() const {
    const StorageRules rules(hosts_, group_);
    for (const StorageUnit& unit : group_)
      if (const Reason wait = rules.check_restored(unit, to_)) return "it " + wait.text();
    const StorageHosts::Set standbys = hosts_.where([&](uint32_t host) {
      return hosts_[host].node != nullptr && !whole_standbys(hosts_[host], items_).empty();
    });
    if (!standbys.empty())
      return "only a standby copy of its data is left, on " + hosts_.names(standbys) +
             ". Use that copy" + or_no_copy();
    if (unit_.pinned() && !plan_.find(wish_.slot.service)->slots.at(unit_.slot).tentative &&
        std::ranges::any_of(unit_.service->needs->items, &StorageNeed::data) &&
        !rules.has_data(unit_, to_))
      return "its data is on a host that is not in the cluster. Bring the data to " +
             hosts_.name(to_) + or_no_copy();
    return {};
  }

  Planned refuse(const std::string& why) const {
    return fail(ErrorCode::kConflict, Subject::of(wish_.slot).text() + " cannot move to " +
                                          hosts_.name(to_) + ": " + why);
  }
  std::string or_no_copy() const {
    return ", or add --no-copy to start " + no_copy_outcome(hosts_, group_, items_, to_);
  }

  Planned transfer(TransferDoc::Mode mode) const {
    if (items_.size() > kMaxCopiedItems && (set_ == nullptr || !set_->policy.unit))
      return refuse("it has " + std::to_string(items_.size()) +
                    " volumes and folders, and kith copies at most " +
                    std::to_string(kMaxCopiedItems));
    uint64_t decisions = highest_rank(view_, items_).decisions;
    for (const TransferDoc* earlier : view_.transfers)
      if (std::ranges::any_of(group_, [&](const StorageUnit& unit) {
            return unit.doc().name == earlier->slot.service;
          }))
        decisions = std::max(decisions, earlier->decisions);
    TransferDoc out{wish_.slot, unit_.doc().id, hosts_[from_.value_or(to_)].id, wish_.to, mode,
                    items_,     decisions + 1,  move_counts(group_, wish_.slot)};
    keep_choice(out);
    return out;
  }

  /// The move replaces the record of the one that has brought the set to its primary.
  void keep_choice(TransferDoc& move) const {
    if (!replicated()) return;
    const CopiesDoc& primary = *hosts_[*hosts_.find(set_->primary)].copies;
    for (const TransferDoc* earlier : view_.transfers) {
      if (set_->has(earlier->slot) && moved_on_purpose(*set_, earlier, primary))
        move.chosen = {set_->primary, set_->record.copy.rank.decisions,
                       chose_unlinked_host(*set_, *earlier, primary)};
    }
  }

  /// It ends a move that is under way, or tells a primary to start although it has not heard its
  /// standbys.
  Planned stay() const {
    if (replicated())
      return set_->transfer || set_->waits ? transfer(TransferDoc::Mode::kPromote)
                                           : Planned(std::nullopt);
    const Reason& wait = plan_.find(wish_.slot.service)->wait_of(wish_.slot.index);
    if (wait.lasting() && (set_ == nullptr || !set_->transfer)) return refuse("it " + wait.text());
    return std::nullopt;
  }

  Planned carry() const {
    if (const std::string why =
            set_ == nullptr ? "" : unfit_part(*set_, hosts_[to_].copies, wish_.leaves);
        !why.empty())
      return refuse(why);
    for (const StorageItem& item : items_)
      if (hosts_.lost(item, *from_) && !replicated())
        return refuse(item.text() + " is gone from " + hosts_.name(*from_) + ". Restore it there" +
                      or_no_copy());
    if (unit_.own_copies && items_ != copied_items(hosts_, group_, items_, false))
      for (const auto& [index, home] : unit_.doc().homes)
        if (index != wish_.slot.index && (home == wish_.to || home == hosts_[*from_].id))
          return refuse("replica " + std::to_string(index) + " uses a volume of the same name on " +
                        hosts_.name(*hosts_.find(home)) + ". Choose another host" + or_no_copy());
    Planned out = transfer(TransferDoc::Mode::kCarry);
    if (out && set_ != nullptr)
      for (const PartFate& part : set_->fates)
        if (is_among(part, wish_.leaves))
          (*out)->leaves.insert(part.users().begin(), part.users().end());
    return out;
  }

  Planned promote() const {
    const StorageHosts::Set standbys = hosts_.where([&](uint32_t host) {
      return replicated() && set_->record.standbys.contains(hosts_[host].id) &&
             hosts_.present(host) && has_whole_copy(hosts_[host], lead());
    });
    if (!standbys.empty() && !contains(standbys, to_))
      return refuse("its data is on " + hosts_.names({*from_}) + ", and " + hosts_.name(to_) +
                    " is not its standby. Use the copy on " + hosts_.names(standbys) +
                    or_no_copy());
    // The copy that a move has left behind counts only while that move is unfinished.
    if (has_standby() || (set_ != nullptr && has_whole_copy(hosts_[to_], lead())))
      return transfer(TransferDoc::Mode::kPromote);
    const StorageHosts::Set others = hosts_.where([&](uint32_t host) {
      return replicated() && hosts_.present(host) && has_whole_copy(hosts_[host], lead());
    });
    return refuse(
        "its data is on " + hosts_.names({*from_}) + ", and " + hosts_.name(to_) +
        " has no whole standby copy" + (items_.size() > 1 ? " of all of it. " : ". ") +
        (others.empty() ? "Wait for that host" : "Use the copy on " + hosts_.names(others)) +
        or_no_copy());
  }

  const StorageView& view_;
  const StoragePlan& plan_;
  const MoveWish& wish_;
  StorageHosts hosts_;
  const CopySet* set_;
  StorageGroup group_;
  StorageUnit unit_;
  std::vector<StorageItem> items_;
  std::optional<uint32_t> from_;
  uint32_t to_ = 0;
};

}  // namespace

Result<std::optional<TransferDoc>> plan_transfer(const StorageView& view, const StoragePlan& plan,
                                                 const MoveWish& wish) {
  return MovePlanner(view, plan, wish).run();
}

std::optional<DiscardedWrites> discarded_writes(const StorageView& view, const StoragePlan& plan,
                                                const MoveWish& wish,
                                                std::span<const ServiceDoc> services) {
  return MovePlanner(view, plan, wish).discarded(services);
}

bool may_need_alone_start(const StorageView& view, const CopySet& set) {
  bool lacking = false;
  for (const StorageView::Host& host : view.hosts) {
    if (host.node == nullptr) continue;
    if (host.id == set.alone && is_reachable(*host.node)) return false;
    lacking = lacking || !is_reachable(*host.node) ||
              (host.info != nullptr && !host.info->store_fault.empty());
  }
  return lacking;
}

Result<std::optional<TransferDoc>> plan_alone_start(const StorageView& view,
                                                    const StoragePlan& plan, const SlotKey& slot,
                                                    const NodeId& host) {
  return MovePlanner(view, plan, {slot, host}).alone();
}

}  // namespace kith
