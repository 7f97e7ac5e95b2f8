#pragma once

#include <functional>
#include <string>

#include "copier/send/backlog_meter.h"
#include "copier/send/sent_items.h"
#include "io/loop.h"

namespace kith::copier {

/// Keeps the CopyLink of one sender up to date, and words what is wrong with it.
class LinkReport {
 public:
  /// Both must outlive this.
  LinkReport(const Assignment& job, const SentItems& items) : job_(job), items_(items) {}

  // Of a connection:
  void greeted(uint64_t sender, bool sd_card);
  void has_round_trip(Duration time);
  /// The size of the trees that the first round has to read.
  void measured(int64_t bytes);
  void sent(int64_t bytes);
  void clear_error();
  /// The error is over once a round has sent more than `ends_at` bytes.
  void failed(const Error& error, Backlog::Cause cause, int64_t ends_at);
  /// That is no fault of a link whose standby follows: a handover stops the service, and so it
  /// needs no pause. False: it is one, and nothing was reported.
  [[nodiscard]] bool refused_pause(const Error& error, Backlog::Cause cause);

  // Of a round:
  void begin_round(Instant now) { meter_.begin_round(now); }
  void begin_pass(const BacklogMeter::Work& work, Instant now) { meter_.begin_pass(work, now); }
  void awaits_clearance();
  /// Only in a connection's first round.
  void read(int64_t bytes);
  /// `round_bytes`: sent since the last commit.
  void flowed(int64_t read, int64_t sent, int64_t round_bytes);
  void paused(Duration time);
  void slowed(const std::string& why);
  /// Too slow for replies to wait for it.
  void was_slow(Instant ended);
  /// The standby has these trees as of `marked`.
  void captured(Sources sources, Instant marked);
  /// Nothing had changed by then.
  void still_current(Instant at);
  /// The standby has all that was written before this. At first, when the sender began.
  [[nodiscard]] Instant current_at() const { return current_at_; }
  void caught_up(bool in_time);
  /// A pass of a move has ended.
  void passed(bool caught_up);
  void end_round(bool first);

  // Of `kith volume verify`:
  [[nodiscard]] bool verify_is_due() const { return job_.order.verify != verified_; }
  /// A file has changed under an unchanged stamp.
  void suspect_damage() { damage_ = true; }
  /// `differing`: the standby's answer. Fails if that names a copy.
  [[nodiscard]] Status verified(const std::string& differing);

  std::string standby_flaw;  ///< from its last answer
  std::string exposure;      ///< the same; it keeps no standby from taking over

 private:
  void update(const std::function<void(CopyLink&)>& change);
  void show(CopyLink& link, const Error& error);
  void clear_own_error(CopyLink& link) const;
  void show_backlog(CopyLink& link) const;
  [[nodiscard]] std::string flaw_of(const Source& source, Instant marked) const;
  [[nodiscard]] std::string disk_fault_of(const Source& source) const;
  [[nodiscard]] std::string database_without_log(const Source& source) const;

  const Assignment& job_;
  const SentItems& items_;
  BacklogMeter meter_;
  std::string shown_;  ///< the last error that it gave the link
  Instant current_at_ = read_now().mono;
  std::optional<Duration> round_trip_;
  int64_t error_ends_at_ = 0;
  uint64_t verified_ = 0;
  bool damage_ = false;  ///< since the last verify
};

}  // namespace kith::copier
