#include "copier/send/link_report.h"

#include <algorithm>

#include "base/escape.h"
#include "base/shell_word.h"
#include "copier/sqlite_file.h"
#include "io/loop.h"

namespace kith::copier {

void LinkReport::update(const std::function<void(CopyLink&)>& change) {
  job_.host.links.update(job_.set, job_.to, change, job_.items);
}

void LinkReport::show(CopyLink& link, const Error& error) {
  link.error = shown_ = error.message;
  link.lasting = is_lasting(error);
  link.held = items_.held();
  link.caught_up = false;
}

/// Not the error of the order's other connection.
void LinkReport::clear_own_error(CopyLink& link) const {
  if (job_.share.has_all() || link.error == shown_) link.error.clear(), link.held = false;
}

void LinkReport::show_backlog(CopyLink& link) const {
  if (job_.share.shows_progress()) link.backlog = meter_.backlog();
}

void LinkReport::has_round_trip(Duration time) {
  const Duration rounded = std::chrono::floor<std::chrono::milliseconds>(time);
  if (std::exchange(round_trip_, rounded) != rounded)
    update([&](CopyLink& link) { link.round_trip = rounded; });
}

void LinkReport::was_slow(Instant ended) {
  update([&](CopyLink& link) { link.slow_at = ended; });
}

void LinkReport::greeted(uint64_t sender, bool sd_card) {
  update([&](CopyLink& link) {
    link.greeted = true;
    link.sender = sender;
    link.sd_card = sd_card;
    // The agent waits longer for a link that works.
    if (job_.order.idle && items_.complete()) clear_own_error(link);
  });
}

void LinkReport::measured(int64_t bytes) {
  if (job_.share.shows_progress())
    update([&](CopyLink& link) { link.total_bytes = bytes, link.read_bytes = 0; });
}

void LinkReport::sent(int64_t bytes) {
  update([&](CopyLink& link) { link.sent_bytes += bytes; });
}

void LinkReport::clear_error() {
  update([&](CopyLink& link) { clear_own_error(link); });
}

void LinkReport::failed(const Error& error, Backlog::Cause cause, int64_t ends_at) {
  error_ends_at_ = ends_at;
  meter_.stall(cause);
  update([&](CopyLink& link) { show(link, error), show_backlog(link); });
}

bool LinkReport::refused_pause(const Error& error, Backlog::Cause cause) {
  for (size_t i = 0; i < job_.items.size(); ++i)
    if (!items_.follows(i) || items_.left_out().contains(i)) return false;
  const bool verifies = verify_is_due();
  verified_ = job_.order.verify;
  meter_.stall(cause);
  update([&](CopyLink& link) {
    show_backlog(link);
    clear_own_error(link);
    link.slowed = error.message, link.caught_up = job_.share.has_all();
    if (verifies) link.verified = verified_, link.difference = error.message;
  });
  return true;
}

void LinkReport::awaits_clearance() {
  update([](CopyLink& link) { link.caught_up = false; });
}

void LinkReport::read(int64_t bytes) {
  if (job_.share.shows_progress())
    update([&](CopyLink& link) {
      link.read_bytes = std::min(link.read_bytes + bytes, link.total_bytes);
    });
}

/// Data that flows also ends the error of an earlier connection.
void LinkReport::flowed(int64_t read, int64_t sent, int64_t round_bytes) {
  if (!meter_.advance(read, sent, read_now().mono)) return;
  update([&](CopyLink& link) {
    show_backlog(link);
    if (round_bytes > error_ends_at_ && items_.complete()) clear_own_error(link);
  });
}

void LinkReport::paused(Duration time) {
  update([&](CopyLink& link) {
    ++link.pauses;
    link.last_pause = time;
    link.longest_pause = std::max(link.longest_pause, time);
  });
}

void LinkReport::slowed(const std::string& why) {
  update([&](CopyLink& link) { link.slowed = why; });
}

std::string LinkReport::database_without_log(const Source& source) const {
  const std::string& name = job_.items[source.how.item].name;
  if (const std::string path = job_.host.file_mounts.without_log(source); !path.empty())
    return name + escape_controls("/" + path);
  return !source.root.only.empty() && is_sqlite_with_wal(name) &&
                 std::ranges::count(job_.items, name + "-wal", &StorageItem::name) == 0
             ? name
             : "";
}

/// Empty if the standby's copy of that tree is as good as the primary's disk after a power cut.
std::string LinkReport::flaw_of(const Source& source, Instant marked) const {
  if (const std::string name = database_without_log(source); !name.empty())
    return name +
           " is an SQLite database in WAL mode, so its latest commits are not copied. Mount a "
           "folder that holds it";
  if (const std::string racer = items_.watches[source.how.item].racer(marked); !racer.empty())
    return job_.items[source.how.item].text() + " is not copied at one instant, because " + racer +
           " keeps writing to it";
  return {};
}

/// The standby has all that was written, so these must not keep it from taking over.
std::string LinkReport::disk_fault_of(const Source& source) const {
  const StorageItem& item = job_.items[source.how.item];
  if (const std::string miss = source.changes.ranges().miss(); !miss.empty())
    return item.text() + ": " + miss + ", then run `kith volume verify " + shell_word(item.name) +
           "`";
  const std::string unreadable = source.changes.manifest().flaw();
  return unreadable.empty() ? "" : item.text() + ": " + unreadable;
}

void LinkReport::captured(Sources sources, Instant marked) {
  std::string flaw = items_.content_flaw().empty() ? standby_flaw : items_.content_flaw();
  std::string disk_fault;
  current_at_ = marked;
  std::string walks;
  std::string whole_reads;
  bool ranges = false;
  for (const Source& source : sources) {
    if (std::string own = flaw_of(source, marked); !own.empty()) flaw = std::move(own);
    if (disk_fault.empty()) disk_fault = disk_fault_of(source);
    if (walks.empty()) walks = source.changes.slowed();
    if (whole_reads.empty()) whole_reads = source.changes.ranges().obstacle();
    ranges = ranges || source.changes.ranges().in_use();
  }
  update([&](CopyLink& link) {
    if (job_.share.has_all() && !items_.behind()) link.current_at = marked;
    link.flaw = flaw + (flaw.empty() || disk_fault.empty() ? "" : ". ") + disk_fault;
    link.exposure = exposure;
    link.flawed = !flaw.empty();
    link.slowed = walks;
    link.ranges = ranges, link.whole_reads = whole_reads;
    if (items_.complete()) return clear_own_error(link);
    const Error& why = items_.left_out().begin()->second;
    show(link,
         {why.code,
          why.message + ". Its copy stays as it was, and the other data is copied without it"});
  });
}

void LinkReport::still_current(Instant at) {
  current_at_ = at;
  if (job_.share.has_all()) update([&](CopyLink& link) { link.current_at = at; });
}

void LinkReport::caught_up(bool in_time) {
  update([&](CopyLink& link) {
    link.caught_up = job_.share.has_all() && items_.complete() && in_time;
    if (job_.share.shows_progress()) link.read_bytes = link.total_bytes;
  });
}

void LinkReport::passed(bool caught_up) {
  update([&](CopyLink& link) {
    link.caught_up = job_.share.has_all() && (link.caught_up || caught_up);
    link.read_bytes = link.total_bytes;
    link.error.clear();
  });
}

void LinkReport::end_round(bool first) {
  const Backlog before = meter_.backlog();
  meter_.end_round(read_now().mono);
  // The link may have one from another sender, whose part had other items.
  if (job_.share.shows_progress() && (first || meter_.backlog() != before))
    update([&](CopyLink& link) { show_backlog(link); });
}

Status LinkReport::verified(const std::string& differing) {
  std::string found;
  if (!differing.empty())
    found = "the copy of " + differing +
            " was changed or damaged there since the last verify. kith repairs that from the "
            "primary, and `kith volume prune --dry-run` lists any file that it has kept";
  else if (!items_.complete())
    found = items_.left_out().begin()->second.message;
  else if (damage_)
    found =
        "files seem damaged on the primary. The standby has its versions as kept data, which `kith "
        "volume prune --dry-run` lists. `kith conflicts` shows how to restore them";
  damage_ = false;
  verified_ = job_.order.verify;
  update([&](CopyLink& link) {
    link.verified = verified_, link.difference = found.empty() ? link.flaw : found;
  });
  return differing.empty() ? Status{} : fail(found);
}

}  // namespace kith::copier
