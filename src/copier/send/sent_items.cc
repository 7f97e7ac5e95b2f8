#include "copier/send/sent_items.h"

#include <algorithm>

#include "copier/tree/file_moves.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// In an item's manifest: it dropped out of the rounds without writes that the standby lacks.
constexpr const char* kNothingLostNote = "nothing_lost";

bool can_read(const Root& root, const std::string& path) {
  const Fd file = open_file_beneath(root.fd.get(), root.only.empty() ? path : root.only);
  if (!file) return vanished();
  Bytes buffer(kChunk);
  for (uint64_t at = 0;; at += buffer.size())
    if (const auto got = read_at(file.get(), buffer, at); !got || *got < buffer.size())
      return got.has_value();
}

}  // namespace

SentItems::SentItems(const Assignment& job)
    : watches(job.items.size()),
      writers(job.host.engine, job.host.places, job.host.file_mounts, job.order, capture),
      job_(job),
      unreadable_(job.items.size()) {}

Status SentItems::read_ledger() {
  capture.clear();
  for (const StorageItem& item : job_.items)
    capture.push_back(job_.host.ledger.find(item).value_or(Copy{}));
  return check_primary(job_.host.ledger.state());
}

Status SentItems::check_primary(const LedgerState& state) const {
  for (const StorageItem& item : job_.items)
    if (Status settled = state.check_settled(item); !settled) return settled;
  for (size_t i = 0; i < job_.items.size(); ++i)
    if (const auto copy = state.copies.find(job_.items[i]);
        copy == state.copies.end() || copy->second.role != CopyRole::kPrimary ||
        copy->second.lineage.branch() != capture[i].lineage.branch() ||
        copy->second.content != capture[i].content)
      return fail("this host is not the primary of " + job_.items[i].text());
  return {};
}

bool SentItems::replaced() const {
  for (size_t i = 0; i < capture.size(); ++i)
    if (const auto copy = job_.host.ledger.find(job_.items[i]);
        copy && (copy->restored > capture[i].restored || copy->content != capture[i].content))
      return true;
  return false;
}

bool SentItems::follows(size_t index) const {
  return job_.exact() && index < theirs.size() && theirs[index].role == CopyRole::kStandby &&
         theirs[index].whole() && theirs[index].lineage.branch() == capture[index].lineage.branch();
}

bool SentItems::after_restore(size_t index) const {
  return index < theirs.size() && theirs[index].rank.decisions < capture[index].restored;
}

bool SentItems::was_given_up(size_t index) const {
  return index < theirs.size() && theirs[index].needed_room && !theirs[index].whole();
}

Items SentItems::added() const {
  if (!job_.share.has_all() || !job_.order.parts.empty() || job_.order.hand_over != 0) return {};
  Items lacking;
  for (size_t i = 0; i < theirs.size(); ++i) {
    if (!theirs[i].whole())
      lacking.push_back(job_.items[i]);
    else if (!follows(i))
      return {};
  }
  return lacking == job_.items ? Items{} : lacking;
}

std::vector<Hash128> SentItems::digests() const {
  std::vector<Hash128> out;
  for (const TrackerHold& tracker : trackers) out.push_back(tracker->manifest.digest());
  return out;
}

Status SentItems::check_sendable(size_t index, const Root& root) {
  const std::string name = job_.items[index].text();
  // Otherwise each try would send all that comes before that file.
  if (const std::string& path = unreadable_[index]; !path.empty() && !can_read(root, path))
    return at_path(
        path, fail(ErrorCode::kInvalid, errno_fault("read this file of", name).value().message +
                                            ". Check its disk, then replace or remove the file"));
  unreadable_[index].clear();
  return check_file_system(root.disk(), name, job_.exact());
}

Result<Content> SentItems::open_item(size_t index, bool checks) {
  ItemWatch& watch = watches[index];
  if (const auto error = watch.resting(read_now().mono)) return fail(*error);
  auto content = open_content(job_.host, job_.items[index]);
  if (!content || (!checks && !watch.has_failed())) return content;
  const Status possible = check_sendable(index, content->root);
  if (possible) return content;
  watch.failed(possible.error(), read_now().mono);
  if (job_.items.size() == 1) watch.retry();
  return fail(possible.error());
}

/// The last writes to the other items may depend on this one's, so the standby's capture of all of
/// them is the better one.
bool SentItems::unused_since_crash(size_t index) {
  if (!trackers[index]->after_crash) return false;
  const auto running = writers.freezers();
  return !running || running->empty();
}

/// The same holds if its disk is lost with writes that the standby lacks.
bool SentItems::holds_back(size_t index) {
  if (job_.items.size() == 1) return false;
  Manifest& manifest = trackers[index]->manifest;
  // The next copier's tracker has watched nothing, and could not tell.
  if (!manifest.note(kNothingLostNote).empty()) return false;
  const auto lost_writes = [&] {
    return trackers[index]->changes.may_differ() &&
           disk_is_lost(job_.host, job_.items[index], capture[index]);
  };
  if (watches[index].holds_back(lost_writes)) return true;
  manifest.set_note(kNothingLostNote, "1");
  manifest.commit();
  return false;
}

Result<Sources> SentItems::open_once() {
  if (shared_.empty()) {
    auto opened = open();
    if (!opened) return fail(opened.error());
    shared_ = std::move(*opened);
  }
  return Sources(shared_);
}

void SentItems::close() {
  shared_.clear();
  trackers.clear();
}

Result<std::vector<Source>> SentItems::open(bool checks) {
  shared_.clear();
  const auto before = std::exchange(left_out_, {});
  displaced_ = held_ = false;
  content_flaw_.clear();
  std::vector<Source> out;
  for (size_t i = 0; i < job_.items.size(); ++i) {
    auto content = open_item(i, checks);
    displaced_ = displaced_ || !content || content->displaced;
    if (content) {
      trackers[i]->manifest.set_note(kNothingLostNote, "");  // committed with the round
      if (before.contains(i))
        trackers[i]->changes.suspect_all(), trackers[i]->changes.confirm_all();
      if (!content->flaw.empty()) content_flaw_ = content->flaw;
      out.push_back({trackers[i]->changes,
                     std::move(content->root),
                     {.item = static_cast<uint8_t>(i), .unreadable = &unreadable_[i]}});
      continue;
    }
    left_out_.emplace(i, content.error());
    if (!before.contains(i)) {
      const TreeSize size = size_of(trackers[i]->manifest);
      job_.host.displaced.change(job_.items[i], [&](Displaced::Item& one) { one.copied = size; });
    }
    if (!follows(i) || job_.order.hand_over != 0 || unused_since_crash(i))
      return fail(content.error());
    if ((held_ = holds_back(i)))
      return fail(ErrorCode::kInvalid, content.error().message +
                                           ". The copy may lack its last writes, so the data that "
                                           "is copied with it stays at the same instant");
  }
  if (out.empty()) return fail(left_out_.begin()->second);
  if (replaced()) return fail("its content was replaced");
  return out;
}

/// An item that is not there gets no writes. A last round must have every item all the same.
bool SentItems::behind() const {
  return std::ranges::any_of(left_out_, [&](const auto& one) {
    return job_.order.idle || one.second.code != ErrorCode::kNotFound;
  });
}

}  // namespace kith::copier
