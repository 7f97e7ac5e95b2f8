#include "node/copies/copies_record.h"

#include <algorithm>
#include <utility>

#include "node/edits/edit_queue.h"
#include "node/store/disk_queue.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "state/copy_standing.h"
#include "state/storable_text.h"

namespace kith {
namespace {

constexpr Duration kCopiesWritePause = std::chrono::milliseconds(10);
constexpr Duration kCopiesWriteRetry = std::chrono::seconds(5);
constexpr size_t kMaxTrouble = 400;
constexpr size_t kMaxExposure = 4000;

std::vector<ExposedCopy> exposed_copies(const CopierFacts& facts) {
  std::vector<ExposedCopy> out;
  for (const CopyLink& link : facts.links)
    if (!link.exposure.empty() && !link.items.empty() && out.size() < kMaxExposedListed)
      out.push_back({link.items.front(), link.peer, storable_text(link.exposure, kMaxExposure)});
  return out;
}

/// `rounds`: those seen so far. Copies of one round get one number, which stays the same.
Copy steady(Copy copy, std::vector<uint64_t>& rounds) {
  copy.root.clear();
  copy.path.clear();
  copy.labels.clear();
  copy.above = copy.boot = copy.crash = copy.mount = copy.disk = copy.inode = {};
  if (copy.role == CopyRole::kClosed) return copy;
  copy.lineage.sequence = 0;
  copy.digest = {};
  copy.taken = {};
  if (copy.role == CopyRole::kPrimary) copy.round = 0;
  if (copy.role == CopyRole::kStandby) copy.lineage.branches.clear();
  if (copy.round == 0) return copy;
  if (std::ranges::count(rounds, copy.round) == 0) rounds.push_back(copy.round);
  copy.round = static_cast<uint64_t>(std::ranges::find(rounds, copy.round) - rounds.begin()) + 1;
  return copy;
}

/// Without older branches a copy is kept aside that could have been reused, which loses nothing.
void fit_copies(CopiesDoc& doc) {
  // Only a host with a unit has that many, and then all agents take a large document.
  const size_t most = kMaxStorageDoc * (doc.copies.size() > kMaxCopiedItems ? 10 : 1);
  const auto too_large = [&] { return to_json(doc).size() > most; };
  if (!too_large()) return;
  doc.backlogs.clear();
  for (KeptCopy& kept : doc.kept) kept.names.clear();
  if (!too_large()) return;
  for (auto& [item, record] : doc.copies)
    if (record.copy.lineage.branches.size() > 2) record.copy.lineage.branches.resize(2);
  while (too_large() && !doc.troubles.empty()) doc.troubles.erase(doc.troubles.begin());
  while (too_large() && !doc.exposed.empty()) doc.exposed.pop_back();
  while (too_large() && !doc.ignored.empty()) doc.ignored.pop_back();
  while (too_large() && !doc.kept.empty()) doc.kept.pop_back();
}

}  // namespace

const CopiesDoc* CopiesRecord::written() const {
  const auto at = ctx_.catalog.copies().find(ctx_.self());
  return at == ctx_.catalog.copies().end() ? nullptr : at->second.get();
}

CopiesDoc CopiesRecord::draft(const CopierFacts& facts) const {
  CopiesDoc doc = written() != nullptr ? *written() : CopiesDoc{ctx_.self(), {}};
  doc.name = ctx_.setup.name;
  doc.troubles.clear();
  doc.sync.clear();
  doc.backlogs = lasting_backlogs(facts, ctx_.now);
  std::erase_if(doc.backlogs, [&](const auto& one) { return ctx_.work.hidden(one.standby); });
  // A copier that has just started has no reports yet.
  std::erase_if(doc.files, [](const auto& one) { return !one.second.joined; });
  for (const auto& [project, report] : facts.files) doc.files[project] = report.state;
  std::erase_if(doc.files, [&](const auto& one) {
    return !ctx_.catalog.data().contains(bundle_key(one.first));
  });
  if (facts.up) {
    doc.port = facts.port;
    doc.ignored = facts.ignored;
    doc.exposed = exposed_copies(facts);
    // Moves wait for the first kind. Good versions of damaged files must not hide behind old
    // failovers.
    const auto rank_of = [](const KeptCopy& kept) {
      return kept.completing                           ? 0
             : kept.earlier()                          ? 3
             : kept.form == KeptCopy::Form::kGoodFiles ? 1
                                                       : 2;
    };
    doc.kept.clear();
    for (const int rank : {0, 1, 2, 3})
      for (const KeptCopy& kept : facts.kept)
        if (rank_of(kept) == rank) doc.kept.push_back(kept);
    if (doc.kept.size() > kMaxKeptListed) doc.kept.resize(kMaxKeptListed);
    std::erase_if(doc.copies, [&](const auto& one) { return !facts.copies.contains(one.first); });
    std::vector<uint64_t> rounds;
    for (const auto& [item, copy] : facts.copies) {
      PublishedCopy& record = doc.copies[item];
      const Copy now = steady(copy, rounds);
      const bool led =
          now.role != CopyRole::kStandby && now.lineage.branch() == record.copy.lineage.branch();
      if (!led) record.standbys.clear(), record.flawed.clear();
      record.copy = now;
      record.stale = false;
    }
  }
  for (auto& [item, record] : doc.copies) {
    if (const auto mark = marks_.find(item); mark != marks_.end()) record.since = mark->second;
    record.stopping = record.unheard = record.sent_all = record.wants_room = false;
    record.absent = record.absent && record.copy.role == CopyRole::kPrimary;
    record.edited = record.edited && record.copy.role == CopyRole::kPrimary;
    record.writes = OwnWrites::kUnchecked;
  }
  for (size_t i = 0; i < facts.links.size(); ++i)
    if (const CopyLink& link = facts.links[i]; link.wants_room && !is_sum_of_parts(facts.links, i))
      for (const StorageItem& item : link.items)
        if (const auto at = doc.copies.find(item); at != doc.copies.end())
          at->second.wants_room = true;
  return doc;
}

void CopiesRecord::calm_troubles(CopiesDoc& doc) {
  std::erase_if(troubles_, [&](const auto& one) { return !doc.troubles.contains(one.first); });
  for (const auto& [name, text] : std::exchange(doc.troubles, {})) {
    Trouble& trouble =
        troubles_.try_emplace(name, Trouble{ctx_.now.mono + kTroubleSettles}).first->second;
    if (ctx_.now.mono >= trouble.due)
      trouble = {ctx_.now.mono + kTroubleStays, storable_text(text, kMaxTrouble)};
    if (!trouble.shown.empty()) doc.troubles[name] = trouble.shown;
  }
}

void CopiesRecord::calm_backlogs(CopiesDoc& doc) {
  // The two clocks drift, and that is no news.
  constexpr int64_t kSameTimeMs = 2000;
  std::erase_if(backlogs_, [&](const PublishedBacklog& shown) {
    const auto now = std::ranges::find_if(doc.backlogs, [&](const PublishedBacklog& one) {
      return one.item == shown.item && one.standby == shown.standby;
    });
    if (now == doc.backlogs.end()) return true;
    if (std::abs(now->current_at.ms - shown.current_at.ms) < kSameTimeMs)
      now->current_at = shown.current_at;
    return false;
  });
  if (ctx_.now.mono >= backlogs_due_ && backlogs_ != doc.backlogs) {
    backlogs_ = doc.backlogs;
    backlogs_due_ = ctx_.now.mono + kBacklogStays;
  }
  doc.backlogs = backlogs_;
}

void CopiesRecord::want(CopiesDoc doc) {
  calm_troubles(doc);
  calm_backlogs(doc);
  std::erase_if(marks_, [&](const auto& mark) { return !doc.copies.contains(mark.first); });
  const auto known = [&] {
    return written() != nullptr ? *written() == doc : doc.port == 0 && doc.troubles.empty();
  };
  if (!known() && wanted_ != doc) fit_copies(doc);
  wanted_ = known() ? std::nullopt : std::optional(std::move(doc));
}

/// The other hosts must learn that a standby lags, also if this host's disk takes no writes.
void CopiesRecord::publish_unstored(Now now) {
  if (!wanted_ || written() == nullptr) return;
  CopiesDoc doc = *written();
  doc.troubles = wanted_->troubles;
  for (auto& [item, record] : doc.copies) {
    const PublishedCopy* next = wanted_->find(item);
    if (next == nullptr || next->copy.role != CopyRole::kPrimary) continue;
    for (auto& [node, state] : record.standbys)
      state = next->standbys.contains(node) ? next->standbys.at(node) : StandbyState::kStale;
  }
  if (doc == *written()) return;
  ctx_.store.change_documents(now, [&](DocStore& docs, DocEffects& effects) {
    (void)docs.put(copies_key(doc.node), to_json(doc), now, doc.node, effects);
  });
}

void CopiesRecord::advance(Now now) {
  if (std::exchange(refused_, false) && !ctx_.disk.fault().empty()) publish_unstored(now);
  if (now.mono < next_deadline()) return;
  not_before_ = now.mono + kCopiesWriteRetry;
  writing_ = true;
  const uint64_t edit = ctx_.edits.submit(WriteCopies{*wanted_}, [this](bool made) {
    writing_ = false;
    refused_ = !made;
    if (!made) return;
    wanted_.reset();
    not_before_ = ctx_.now.mono + kCopiesWritePause;
    ctx_.pass.request();
  });
  if (edit == 0) writing_ = false;
}

}  // namespace kith
