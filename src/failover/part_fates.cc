#include "failover/part_fates.h"

#include <algorithm>
#include <cassert>

#include "base/defects.h"
#include "base/listed.h"
#include "failover/parent_rests.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

using PartState = PartFate::State;

const PublishedCopy* record_in(const CopiesDoc* doc, const StorageItem& item) {
  return doc == nullptr ? nullptr : doc->find(item);
}

/// Null if the host has accepted the project.
const std::string* entry_in(const CopiesDoc* doc, const HostUnit& unit,
                            const std::string& project) {
  if (doc == nullptr) return nullptr;
  const auto at = doc->unfit.find(unit.definition(project));
  return at == doc->unfit.end() ? nullptr : &at->second;
}

/// Where the code of a refusal ends, or npos.
size_t code_end(const std::string& entry) {
  return entry.starts_with('[') ? entry.find("] ") : std::string::npos;
}

/// `newest`: for its present containers, and not only for those of the host's copy.
std::string refusal_on(const HostUnit& unit, const PartFate& part, const CopiesDoc* theirs,
                       bool newest) {
  for (const std::string& project : part.projects) {
    if (unit.unfit.contains(project)) return unit.unfit.at(project);
    if (const std::string* entry = entry_in(theirs, unit, project);
        entry && !entry->empty() &&
        (newest || !entry->starts_with(refusal_entry(kImageRefusal, {}))))
      return refusal_text(*entry);
  }
  for (const StorageItem& item : part.items)
    if (const PublishedCopy* record = record_in(theirs, item);
        record != nullptr && record->copy.role != CopyRole::kPrimary && !record->trouble.empty())
      return "On " + theirs->name + ", " + record->trouble;
  return {};
}

StandbyState state_in(const PublishedCopy* primary, const NodeId& standby) {
  return primary == nullptr || !primary->standbys.contains(standby) ? StandbyState::kCopying
                                                                    : primary->standbys.at(standby);
}

bool is_recent(StandbyState state) {
  return state == StandbyState::kCurrent || state == StandbyState::kLagging;
}

/// Whether the standby has all of the part from one instant.
bool has_one_round(const PartFate& part, const CopiesDoc& theirs) {
  return std::ranges::all_of(part.items, [&](const StorageItem& item) {
    const Copy& copy = theirs.find(item)->copy;
    return copy.role != CopyRole::kStandby ||
           copy.round == theirs.find(part.items.front())->copy.round;
  });
}

/// What the standby's copy of the part is good for. `any_age`: the primary's word does not count.
PartState judge_copy(const CopySet& set, const PartFate& listed, const CopiesDoc* primary,
                     const StorageView::Host& standby, bool any_age) {
  const PartFate part{needed_items(*set.policy.unit, listed, primary, standby.copies),
                      listed.projects};
  if (!refusal_on(*set.policy.unit, part, standby.copies, false).empty()) return PartState::kUnfit;
  PartState out = PartState::kProtected;
  for (const StorageItem& item : part.items) {
    const PublishedCopy* source = record_in(primary, item);
    const PublishedCopy* theirs = record_in(standby.copies, item);
    if (source == nullptr || theirs == nullptr || !theirs->copy.whole() ||
        set.pending.contains(item) || set.policy.unit->unchecked.contains(item) ||
        theirs->copy.lineage.seed != source->copy.lineage.seed)
      return PartState::kFirstCopy;
    if (any_age) continue;
    const StandbyState state = state_in(source, standby.id);
    if (state == StandbyState::kCopying || theirs->copy.role == CopyRole::kPrimary ||
        theirs->copy.rank.decisions < source->copy.restored)
      return PartState::kFirstCopy;
    if (state == StandbyState::kStale) out = PartState::kTooOld;
  }
  return has_one_round(part, *standby.copies) ? out : PartState::kFirstCopy;
}

class FateFinder {
 public:
  FateFinder(const StorageHosts& hosts, uint32_t primary, const ClaimOf& claim_of, CopySet& set)
      : hosts_(hosts), primary_(primary), claim_of_(claim_of), set_(set) {}

  void judge(PartFate& part) {
    std::map<StorageItem, CopyJob::Kind> pending;
    for (const StorageItem& item : part.items) {
      const std::optional<NodeId> other = holder_elsewhere(item, pending);
      // The definitions say what the part needs. The list has such an item from an edit that has
      // won over its removal, and loses it again unless the primary has it.
      if (other && (other->none() || supersedes_entries(*set_.policy.unit, item)) &&
          !is_definition(item) && !part.users().empty()) {
        pending[item] = CopyJob::Kind::kClaim;
      } else if (other) {
        part.state = PartState::kLeft;
        if (part.host.none()) part.host = *other;
      }
    }
    if (part.state == PartState::kLeft) return;
    const bool promotes = std::ranges::any_of(
        pending, [](const auto& one) { return one.second != CopyJob::Kind::kClaim; });
    set_.pending.merge(pending);
    const CopiesDoc* own = hosts_[primary_].copies;
    if (const auto trouble = own->troubles.find(part.items.front().name);
        trouble != own->troubles.end())
      part.why = trouble->second;
    // A promotion that fails must not hold up the move to the host that has the newer data.
    if (promotes && !part.why.empty())
      part.state = PartState::kHeld;
    else
      judge_standbys(part);
    for (const StorageItem& item : part.items) {
      outrank_others(item);
      if (const PublishedCopy* record = own->find(item); record && !record->trouble.empty()) {
        part.state = PartState::kHeld;
        part.why = record->trouble;
      }
    }
  }

 private:
  /// Nothing if the primary has the item's newest data, or is to take it on.
  std::optional<NodeId> holder_elsewhere(const StorageItem& item,
                                         std::map<StorageItem, CopyJob::Kind>& pending) const {
    const auto& all = set_.policy.unit->taking;
    const auto at = all.find(item);
    // The owner's choice of a copy ends when the lease moves on.
    const Taking* taking =
        at == all.end() || (at->second.on_copy && at->second.host != set_.primary) ? nullptr
                                                                                   : &at->second;
    const StorageHosts::Set claimants = hosts_.where([&](uint32_t host) {
      const PublishedCopy* claim = claim_of_(host, item);
      return claim != nullptr && (taking == nullptr || claim->copy.rank.generation > taking->after);
    });
    if (claimants.empty()) {
      if (taking == nullptr) return NodeId{};
      if (taking->host != set_.primary) return taking->host;
      pending[item] = taking->on_copy ? CopyJob::Kind::kTake : CopyJob::Kind::kClaim;
      return std::nullopt;
    }
    // What the primary has taken over or claimed in its present turn stays with it, whatever rank
    // another host has given its own copy unheard.
    const auto standing = [&](uint32_t host) {
      const Copy& copy = claim_of_(host, item)->copy;
      return std::tuple(
          host == primary_ && copy.rank.generation >= set_.record.copy.rank.generation,
          copy.rank.decisions, copy.rank.generation, host == primary_, host);
    };
    const uint32_t best = std::ranges::max(claimants, {}, standing);
    if (best != primary_) return hosts_[best].id;
    // The successor of an earlier handover has not promoted it.
    if (claim_of_(best, item)->copy.role == CopyRole::kClosed &&
        set_.record.copy.role == CopyRole::kPrimary)
      pending[item] = CopyJob::Kind::kPromote;
    return std::nullopt;
  }

  void outrank_others(const StorageItem& item) {
    const PublishedCopy* own = claim_of_(primary_, item);
    if (own != nullptr) set_.outranks = std::max(set_.outranks, own->copy.rank.decisions);
    if (own == nullptr || set_.pending.contains(item) || own->copy.role != CopyRole::kPrimary ||
        set_.record.copy.role != CopyRole::kPrimary)
      return;
    for (uint32_t host = 0; host < hosts_.size(); ++host)
      if (const PublishedCopy* claim = claim_of_(host, item);
          host != primary_ && claim != nullptr && !claim->copy.rank.below(own->copy.rank)) {
        set_.outranks = std::max(set_.outranks, claim->copy.rank.decisions);
        if (set_.contender.none()) set_.contender = set_.primary;
      }
  }

  /// A power cut can keep the primary's last word from the standby, which then takes nothing over.
  bool knows_it(const PartFate& part, const StorageView::Host& standby) const {
    const auto heard = [&](const StorageItem& item) {
      return is_recent(state_in(record_in(standby.copies, item), standby.id));
    };
    // The verdict on the whole set covers an anchor that lags.
    return std::ranges::all_of(
               needed_items(*set_.policy.unit, part, hosts_[primary_].copies, standby.copies),
               heard) &&
           (heard(set_.lead().front()) || !is_recent(state_in(&set_.record, standby.id)));
  }

  void judge_standbys(PartFate& part) const {
    for (const auto& [node, state] : set_.record.standbys) {
      const auto host = hosts_.find(node);
      if (!host) continue;
      PartState fate = judge_copy(set_, part, hosts_[primary_].copies, hosts_[*host], false);
      if (fate == PartState::kProtected) part.follows_to.insert(node);
      if (fate == PartState::kProtected && !knows_it(part, hosts_[*host]))
        fate = PartState::kFirstCopy;
      if (part.state != PartState::kProtected) part.state = fate, part.host = node;
    }
    part.flawed = part.state == PartState::kTooOld &&
                  std::ranges::any_of(part.items, [&](const StorageItem& item) {
                    return record_in(hosts_[primary_].copies, item)->flawed.contains(part.host);
                  });
    if (part.state == PartState::kUnfit)
      part.why = refusal_on(*set_.policy.unit, part, hosts_[*hosts_.find(part.host)].copies, false);
    else
      part.host = {};
  }

  const StorageHosts& hosts_;
  uint32_t primary_;
  const ClaimOf& claim_of_;
  CopySet& set_;
};

}  // namespace

std::string refusal_entry(std::string_view code, const std::string& text) {
  return "[" + std::string(code) + "] " + text;
}

std::string refusal_text(const std::string& entry) {
  const size_t end = code_end(entry);
  return end == std::string::npos ? entry : entry.substr(end + 2);
}

std::string unfit_on(const HostUnit& unit, const PartFate& part, const CopiesDoc* theirs) {
  return refusal_on(unit, part, theirs, true);
}

std::string unfit_code(const HostUnit& unit, const std::set<std::string>& projects,
                       const CopiesDoc& theirs) {
  for (const std::string& project : projects)
    if (const std::string* entry = entry_in(&theirs, unit, project);
        entry != nullptr && code_end(*entry) != std::string::npos)
      return entry->substr(1, code_end(*entry) - 1);
  return kProjectUnfit;
}

bool awaits_verdict(const HostUnit& unit, const PartFate& part, const CopiesDoc* theirs) {
  return std::ranges::any_of(part.projects, [&](const std::string& project) {
    const std::string* entry = entry_in(theirs, unit, project);
    return entry != nullptr && *entry == kNoVerdict;
  });
}

bool awaits_verdict(const CopySet& set, const CopiesDoc* theirs) {
  return std::ranges::any_of(set.fates, [&](const PartFate& part) {
    return part.state != PartState::kLeft && !stays_in_move(set, part) &&
           awaits_verdict(*set.policy.unit, part, theirs);
  });
}

std::string unfit_part(const CopySet& set, const CopiesDoc* theirs,
                       const std::set<std::string>& leaves) {
  std::string out;
  std::vector<std::string> others;
  for (const PartFate& part : set.fates) {
    if (part.state == PartState::kLeft && defective(Defect::kHomeWaitsForLeft)) return "it is left";
    if (part.state == PartState::kLeft || part.state == PartState::kHeld || part.users().empty() ||
        is_among(part, leaves))
      continue;
    const std::string why = unfit_on(*set.policy.unit, part, theirs);
    if (why.empty()) continue;
    if (out.empty())
      out = listed({part.users().begin(), part.users().end()}) + " cannot follow. " + why;
    else
      others.insert(others.end(), part.users().begin(), part.users().end());
  }
  return others.empty() ? out : out + ". Neither can " + listed(others);
}

std::set<std::string> projects_to_leave(const CopySet& set, const CopiesDoc& theirs) {
  std::set<std::string> out;
  for (const PartFate& part : set.fates)
    if (part.state != PartState::kHeld && part.state != PartState::kLeft &&
        !unfit_on(*set.policy.unit, part, &theirs).empty())
      out.insert(part.users().begin(), part.users().end());
  const auto would_run = [&](const PartFate& part) {
    return !part.projects.empty() && part.state != PartState::kHeld && !is_among(part, out) &&
           (part.state != PartState::kLeft || part.host == theirs.node);
  };
  return std::ranges::any_of(set.fates, would_run) ? out : std::set<std::string>{};
}

bool is_among(const PartFate& part, const std::set<std::string>& projects) {
  return !part.users().empty() && std::ranges::includes(projects, part.users());
}

bool stays_in_move(const CopySet& set, const PartFate& part) {
  return part.state == PartState::kHeld || (set.transfer && is_among(part, set.transfer->leaves));
}

void find_fates(const StorageHosts& hosts, std::optional<uint32_t> primary, const ClaimOf& claim_of,
                CopySet& set) {
  for (UnitPart& found : set.policy.unit->parts()) {
    if (is_anchor(found.items.front())) continue;
    PartFate& part =
        set.fates.emplace_back(PartFate{std::move(found.items), std::move(found.projects)});
    part.readers = std::move(found.readers);
    if (primary) FateFinder(hosts, *primary, claim_of, set).judge(part);
    if (part.state != PartState::kLeft) continue;
    // No standby can take over what the primary lacks.
    assert(part.follows_to.empty());
    set.elsewhere.insert(set.elsewhere.end(), part.items.begin(), part.items.end());
  }
  std::ranges::sort(set.elsewhere);
  // The anchor goes with the lease, and no job claims or promotes the data of a part that is left.
  assert(!std::ranges::binary_search(set.elsewhere, set.policy.unit->anchor()));
  assert(
      std::ranges::none_of(set.elsewhere, [&](auto& item) { return set.pending.contains(item); }));
  std::erase_if(set.items, [&](const StorageItem& item) {
    return std::ranges::binary_search(set.elsewhere, item);
  });
}

std::vector<StorageItem> inherited_items(const StorageHosts& hosts, uint32_t heir, bool chosen,
                                         const CopySet& set,
                                         const std::vector<StorageItem>& whole) {
  const auto primary = hosts.find(set.primary);
  if (!primary || heir == *primary) return whole;
  const bool any_age = chosen && !is_recent(state_in(&set.record, hosts[heir].id));
  std::vector<StorageItem> out = set.lead(whole);
  for (const PartFate& part : set.fates)
    if (part.state != PartState::kLeft && judge_copy(set, part, hosts[*primary].copies, hosts[heir],
                                                     any_age) == PartState::kProtected)
      std::ranges::copy(
          needed_items(*set.policy.unit, part, hosts[*primary].copies, hosts[heir].copies),
          std::back_inserter(out));
  std::ranges::sort(out);
  return out;
}

bool would_run_a_project(const CopySet& set, const NodeId& standby) {
  std::set<std::string> stranded;
  for (const PartFate& part : set.fates) {
    if (part.state == PartState::kLeft ? part.host == standby : part.follows_to.contains(standby))
      continue;
    stranded.insert(part.projects.begin(), part.projects.end());
    stranded.insert(part.readers.begin(), part.readers.end());
  }
  return std::ranges::any_of(set.policy.unit->projects, [&](const auto& project) {
    return project.second.runs && !stranded.contains(project.first);
  });
}

bool is_home_of(const CopySet& set, const std::string& name) {
  return set.has_fates() && set.home == name;
}

std::vector<StorageItem> at_own_path(const CopySet& set, const NodeId& node,
                                     const std::string& name) {
  if (!set.has_fates()) return {};
  const HostUnit& unit = *set.policy.unit;
  const bool began_here = unit.origin == node || unit.name == unit_name_of(name);
  return began_here || is_home_of(set, name) ? unit.read_only() : std::vector<StorageItem>{};
}

const PartFate* awaited_by(const CopySet& set, const std::string& reader) {
  const auto at = std::ranges::find_if(set.fates, [&](const PartFate& part) {
    return (part.state == PartState::kLeft || part.state == PartState::kHeld) &&
           part.readers.contains(reader);
  });
  return at == set.fates.end() ? nullptr : &*at;
}

const PartFate* CopySet::fate_of(const StorageItem& item) const {
  const auto at = std::ranges::find_if(
      fates, [&](const PartFate& part) { return std::ranges::binary_search(part.items, item); });
  return at == fates.end() ? nullptr : &*at;
}

std::vector<LinkPart> CopySet::parts() const {
  std::vector<LinkPart> out;
  if (!policy.unit) return out;
  const HostUnit& unit = *policy.unit;
  const auto add = [&](std::vector<StorageItem> part, bool stays) {
    const bool joining = std::ranges::find_first_of(part, unit.joining) != part.end();
    if (part.empty() || !std::ranges::includes(items, part)) return;
    // Nothing reads or changes a part that is left.
    assert(!std::ranges::binary_search(elsewhere, part.front()));
    out.push_back({std::move(part), joining, stays});
  };
  if (!has_fates()) {
    for (UnitPart& part : unit.parts()) add(std::move(part.items), false);
    return out;
  }
  add(lead(), false);
  for (const PartFate& part : fates) {
    // A first copy has a connection of its own, so that the project's other data is copied on.
    std::map<bool, std::vector<StorageItem>> connections;
    for (const StorageItem& item : part.items)
      if (!unit.unchecked.contains(item))
        connections[unit.joining.contains(item) && !is_definition(item)].push_back(item);
    for (auto& [key, carried] : connections) add(std::move(carried), stays_in_move(*this, part));
  }
  return out;
}

}  // namespace kith
