#include "projects/hosts/unit_fates.h"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/shell_word.h"
#include "base/size_text.h"
#include "failover/copy_sets.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "state/listed_images.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

using FateState = PartFate::State;

std::string code_name(ReasonCode code) {
  return std::string(Reason{code, {}}.name());
}

Objection copier_trouble(const std::string& host, const std::string& text) {
  const Reason reason{ReasonCode::kCopierTrouble, {}, host, {text}};
  return {std::string(reason.name()), reason.text(), false, host};
}

/// A copy lags by the time for which its host was away, without any fault of a link or a disk.
bool has_just_returned(const ClusterView& view, const NodeId& host) {
  constexpr int64_t kCatchUpMs = 120'000;
  const NodeEntry* node = view.node(host);
  return node != nullptr && std::abs(view.now.wall.ms - node->since.ms) < kCatchUpMs;
}

/// For a host that has no copy. The answer's age counts as lag, so an old answer says nothing.
std::optional<Duration> lag_by_evidence(const ClusterView& view, const NodeId& primary,
                                        const NodeId& standby, std::span<const StorageItem> items) {
  constexpr Duration kRecent = std::chrono::seconds(3);
  const HostAnswer* told = view.evidence ? view.evidence(primary) : nullptr;
  if (told == nullptr || told->answered < view.now.mono - kRecent) return std::nullopt;
  std::optional<Duration> out;
  for (const StorageItem& item : items) {
    const auto copy = std::ranges::find_if(told->answer.lags, [&](const CopyLag& one) {
      return one.node == standby && one.item == item;
    });
    if (copy == told->answer.lags.end()) return std::nullopt;
    out = std::max(out, std::optional(copy->lag + (view.now.mono - told->answered)));
  }
  return out;
}

}  // namespace

std::string_view to_string(PartFate::State state) {
  constexpr std::array<std::string_view, 6> kWords = {"protected", "first_copy", "too_old",
                                                      "unfit",     "held",       "left"};
  return kWords.at(static_cast<size_t>(state));
}

const CopiesDoc& copies_on(const ClusterView& view, const NodeId& host) {
  static const CopiesDoc kNone{};
  const auto& hosts = view.placement->storage.hosts;
  const auto at = std::ranges::find(hosts, host, &StorageView::Host::id);
  return at == hosts.end() || at->copies == nullptr ? kNone : *at->copies;
}

bool is_gone(const ClusterView& view, const NodeId& host) {
  const auto succeeds_it = [&](const NodeEntry& other) {
    return other.view.name == view.name_of(host) && view.reaches(other.view.id);
  };
  return view.node(host) == nullptr ||
         (!view.reaches(host) && std::ranges::any_of(view.nodes, succeeds_it));
}

PartVerdict::PartVerdict(const Project& host, const PartFate& part, std::string name,
                         const ClusterView& view)
    : host_(host),
      set_(*host.set),
      part_(part),
      name_(std::move(name)),
      view_(view),
      primary_(view.name_of(host.set->primary)) {}

// --- Left and held -------------------------------------------------------------------------------

std::optional<Objection> PartVerdict::outage() const {
  if (part_.state == FateState::kLeft) return left();
  if (part_.state == FateState::kHeld && view_.reaches(set_.primary)) return held();
  return std::nullopt;
}

Objection PartVerdict::left() const {
  const bool exists = !is_gone(view_, part_.host);
  const std::string holder = view_.name_of(part_.host);
  std::string text = name_ + (exists ? " was left on " + holder + ", which has its newest data"
                                     : " has its newest data on no host of the cluster");
  if (part_.users().empty()) return {kProjectLeft, text + ". Only Compose reads that"};
  if (std::ranges::any_of(part_.items, [&](const StorageItem& item) {
        const PublishedCopy* record = copies_on(view_, part_.host).find(item);
        return record != nullptr && record->flawed.contains(set_.primary);
      }))
    text += ". Its copy on " + primary_ + " has a flaw";
  if (exists) text += ". It starts when the projects move there";
  if (view_.reaches(part_.host) && !set_.obstacles.contains(part_.host))
    text += ", as by `" + move_command(part_.host) + "`";
  if (!could_start_on_copy(set_.primary)) {
    if (const std::string copy = other_copy(); !copy.empty()) return {kProjectLeft, text + copy};
    text += ". No other host has a complete copy";
    if (!exists)
      text += ". To give it up, run `" + move_command(set_.primary, true) + " && " +
              skip_command() + "` on " + primary_;
    return {kProjectLeft, text};
  }
  for (const std::string& project : part_.projects)
    if (const std::string& why = host_.unit->projects.at(project).trouble; !why.empty()) {
      text += ". " + primary_ + " cannot run it now. " + why;
      break;
    }
  const bool whole = whole_standbys({.id = set_.primary, .copies = &copies_on(view_, set_.primary)},
                                    part_.items) == part_.items;
  const std::optional<Duration> age = lag();
  return {kProjectLeft, text + ". To start it on the copy on " + primary_ +
                            (!whole ? ", which is incomplete"
                             : age  ? ", which is " + span_text(*age) + " old"
                                    : ", without the later writes") +
                            ", run `kith start --on-copy -p " +
                            (part_.projects.empty() ? *part_.readers.begin() : name_) + "`"};
}

Objection PartVerdict::held() const {
  std::string text = name_ + " cannot be used on " + primary_ + ": " + part_.why;
  if (!part_.projects.empty())
    text = name_ + " cannot run on " + primary_ + ": " + part_.why +
           ". Once that is repaired, it starts by itself" + other_copy();
  // Only the home changes what is protected.
  if (!host_.setting || host_.setting->home != primary_) return {kProjectHeld, text};
  // kith cannot tell a missing disk from one that its owner has given up.
  for (const StorageItem& item : user_items(part_.items))
    if (host_.unit->all && item.kind == StorageItem::Kind::kPath &&
        part_.why.starts_with(item.text() + " "))
      text += ". To go on without that folder, run `kith protect --all --exclude " +
              shell_word(on_disk(item.name)) + "` on " + primary_;
  if (!part_.projects.empty())
    text += ". To end its protection, run `" + skip_command() + "` on " + primary_;
  return {kProjectHeld, text};
}

bool PartVerdict::could_start_on_copy(const NodeId& node) const {
  return std::ranges::all_of(part_.projects, [&](const std::string& project) {
    const PublishedCopy* record = copies_on(view_, node).find(host_.unit->definition(project));
    return record != nullptr && record->copy.whole();
  });
}

/// A sentence about a copy that is neither the newest nor on the primary. Empty if there is none.
std::string PartVerdict::other_copy() const {
  std::string out;
  for (const NodeEntry& node : view_.nodes) {
    const NodeId& id = node.view.id;
    if (id == set_.primary || id == part_.host || is_gone(view_, id) || !could_start_on_copy(id))
      continue;
    if (view_.reaches(id))
      return ". To start it on the copy on " + node.view.name + " instead, run `" +
             move_command(id) + " && kith start --on-copy -p " + name_ + "`";
    out = ". " + node.view.name + " has a copy, and is down";
  }
  return out;
}

std::string PartVerdict::move_command(const NodeId& to, bool as_home) const {
  return std::string("kith move --all ") + (as_home ? "--home " : "") + "-p " +
         host_.subject().name + " " + view_.name_of(to);
}

std::string PartVerdict::skip_command() const {
  const auto& all = host_.unit->projects;
  const auto other = std::ranges::find_if(
      all, [&](const auto& one) { return !part_.users().contains(one.first); });
  if (other == all.end() && part_.state == FateState::kHeld)
    return "kith eject --all -p " + host_.subject().name;
  std::string out = host_.unit->all || other == all.end()
                        ? "kith protect --all"
                        : "kith protect --in-place -p " + other->first;
  for (const std::string& project : part_.users()) out += " --skip " + project;
  return out;
}

// --- The standby's copy --------------------------------------------------------------------------

Objections PartVerdict::risks() const {
  Objections out;
  for (const auto& [node, state] : set_.record.standbys)
    if (view_.reaches(node) && (part_.follows_to.empty() || part_.follows_to.contains(node))) {
      // The host's verdict has a standby that is behind with everything.
      const bool own = state == StandbyState::kCurrent || part_.state == FateState::kUnfit ||
                       part_.state == FateState::kFirstCopy;
      for (const Objections& more : {troubles(node), own ? risks_on(node) : Objections{}})
        out.insert(out.end(), more.begin(), more.end());
    } else if (const std::string why = unfit_on(*host_.unit, part_, &copies_on(view_, node));
               view_.reaches(node) && !why.empty()) {
      // The other standby could run it, but this one may have the newer data.
      out.push_back({unfit_code(*host_.unit, part_.projects, copies_on(view_, node)),
                     "a failover to " + view_.name_of(node) + " would leave " + name_ + " on " +
                         primary_ + ". " + why,
                     false, view_.name_of(node)});
    }
  return out;
}

Objections PartVerdict::troubles(const NodeId& standby) const {
  Objections out;
  const auto& theirs = copies_on(view_, standby).troubles;
  if (const auto at = theirs.find(part_.items.front().name); at != theirs.end())
    out.push_back(copier_trouble(view_.name_of(standby), at->second));
  if (part_.state != FateState::kUnfit && !part_.why.empty())
    out.push_back(copier_trouble(primary_, part_.why));
  return out;
}

Objections PartVerdict::risks_on(const NodeId& standby) const {
  const std::string there = view_.name_of(standby);
  const std::string leaves = "a failover would leave it on " + primary_;
  if (part_.state == FateState::kUnfit)
    return {{unfit_code(*host_.unit, part_.projects, copies_on(view_, part_.host)),
             name_ + " cannot follow, so " + leaves + ". " + part_.why, false,
             view_.name_of(part_.host)}};
  if (part_.flawed)
    return {{code_name(ReasonCode::kStandbyUnfit),
             "the copy of " + name_ + " on " + there + " has a flaw, so " + leaves, false, there}};
  const CopyStanding whole = standing_on(standby, part_.items);
  if (const char* code = whole.room_warning())
    return {{code,
             "the copy of " + name_ + " on " + there + " lags" +
                 (part_.state == FateState::kProtected ? "" : ", so " + leaves) + ". " +
                 whole.backlog.text(),
             false, there}};
  if (part_.state == FateState::kFirstCopy)
    return {
        {kFirstCopyObjection,
         "the first copy of " + name_ + " to " + there + " is under way. Until it ends, " + leaves,
         true, there}};
  Objections out;
  const auto lags = [&](const StorageItem& item) {
    const PublishedCopy* record = copies_on(view_, set_.primary).find(item);
    return record != nullptr && record->standbys.contains(standby) &&
           record->standbys.at(standby) == StandbyState::kLagging;
  };
  const std::optional<Duration>& behind = whole.lag;
  const Backlog& backlog = whole.backlog;
  const std::string lag = "the copy of " + name_ + " on " + there + " lags" +
                          (behind ? " by " + span_text(*behind) : "");
  const bool resumes =
      !backlog && (has_just_returned(view_, standby) || has_just_returned(view_, set_.primary));
  const std::string fix =
      backlog   ? ". " + backlog.text()
      : resumes ? ". It has yet to catch up"
                : ". Check the link and the disks, or exclude files that change too fast";
  if (part_.state == FateState::kTooOld)
    out.push_back({code_name(ReasonCode::kStandbyStale),
                   lag + ". It is too old, so " + leaves + fix, false, there});
  else if (std::ranges::any_of(part_.items, lags) ||
           (behind && !check_lag(there, *behind, set_.policy.interval).empty()))
    out.push_back({code_name(ReasonCode::kStandbyLags), lag + fix, resumes, there});
  for (const CopyLink* link : links_to(standby))
    if (!link->slowed.empty())
      out.push_back(
          {kCopySlowed, "copying " + name_ + " is slow, because " + link->slowed, false, primary_});
  for (const StorageItem& item : part_.items)
    if (supersedes_entries(*host_.unit, item))
      out.push_back({kFirstCopyObjection,
                     "the first copy of " + item.text() + " to " + there +
                         " is under way. Until it ends, a failover lacks the names that are new in "
                         "that folder",
                     true, there});
  const NodeEntry* node = view_.node(standby);
  const auto is_listed = [&](const UnitImage& image) {
    return lists_image(node->info ? &*node->info : nullptr, image.key);
  };
  if (out.empty() && part_.projects.contains(name_) &&
      !std::ranges::all_of(host_.unit->projects.at(name_).images, is_listed))
    out.push_back({code_name(ReasonCode::kImageUnconfirmed),
                   there + " has not confirmed that it has the images of " + name_, true, there});
  if (out.empty() && awaits_verdict(*host_.unit, part_, &copies_on(view_, standby)))
    out.push_back({"project_untested", there + " has yet to test " + name_ + " with its Docker",
                   true, there});
  return out;
}

std::optional<Duration> PartVerdict::lag() const {
  if (part_.state == FateState::kLeft)
    return view_.self == set_.primary ? standing_on(view_.self, part_.items).lag : std::nullopt;
  std::optional<Duration> out;
  if (part_.state == FateState::kFirstCopy) return out;
  for (const auto& [node, state] : set_.record.standbys) {
    const CopyStanding known = standing_on(node, part_.items);
    if (known.no_copy) continue;
    out = std::max(out,
                   known.lag ? known.lag : lag_by_evidence(view_, set_.primary, node, part_.items));
  }
  return out;
}

Backlog PartVerdict::backlog() const {
  Backlog out;
  if (part_.state == FateState::kLeft) return out;
  for (const auto& [node, state] : set_.record.standbys)
    if (const Backlog one = standing_on(node, part_.items).backlog;
        view_.reaches(node) && is_worse(one, out))
      out = one;
  return out;
}

CopyStanding PartVerdict::standing_on(const NodeId& node,
                                      const std::vector<StorageItem>& items) const {
  const CopiesDoc* primary =
      view_.reaches(set_.primary) ? &copies_on(view_, set_.primary) : nullptr;
  return CopyWitness{view_.self, node, view_.now, view_.copier, primary, &copies_on(view_, node)}
      .standing(items);
}

std::optional<ProjectStatus::FirstCopy> PartVerdict::copying(bool stalled_too) const {
  std::optional<ProjectStatus::FirstCopy> out;
  for (const auto& [node, state] : set_.record.standbys)
    for (const CopyLink* link : links_to(node))
      if (link->current_at == Instant::min() && link->total_bytes > 0 &&
          (stalled_too || (link->error.empty() && troubles(node).empty()))) {
        if (!out) out = ProjectStatus::FirstCopy{};
        out->read_bytes += std::min(link->read_bytes, link->total_bytes);
        out->total_bytes += link->total_bytes;
      }
  return out;
}

/// A part has two while new items join it.
std::vector<const CopyLink*> PartVerdict::links_to(const NodeId& standby) const {
  std::vector<const CopyLink*> out;
  if (view_.copier == nullptr) return out;
  for (const CopyLink& link : view_.copier->links)
    if (link.part && link.sends && link.peer == standby &&
        std::ranges::find_first_of(link.items, part_.items) != link.items.end())
      out.push_back(&link);
  return out;
}

}  // namespace kith
