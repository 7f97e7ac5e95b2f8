#pragma once

#include <deque>

#include "copier/receive/preparation.h"
#include "copier/receive/read_only.h"
#include "copier/tree/intake.h"

namespace kith::copier {

/// The ops of one round, on a standby. After a failure, call `apply_journals`.
class Round final : public OpSink {
 public:
  /// All must outlive this. `before`: the last round of this connection, or 0.
  Round(CopyHost& host, const Items& items, Bases& bases, uint64_t before);

  [[nodiscard]] Status put(const Op& op) override;
  [[nodiscard]] bool empty() const { return parts_.empty(); }
  /// This host has failed to take or to store an op, so what it has written is in doubt.
  [[nodiscard]] bool failed() const { return failed_; }
  /// The connection has ended. Leaves the journal's draft for the next one.
  void interrupt();
  /// Fails unless there is room for what the mark announces.
  [[nodiscard]] Status check_room(const Message& mark);
  /// Between two files: makes what was written so far durable.
  [[nodiscard]] Status checkpoint();
  /// Durable when it returns, but maybe not applied.
  [[nodiscard]] Status commit(Message message, WallTime taken);
  [[nodiscard]] Status apply();

 private:
  struct Part {
    Root root;
    uint64_t base = 0;  ///< the round that the copy has
    bool journaled = false;
    bool has_ops = false;
    int64_t room = 0;  ///< before the round
    std::optional<Keeper> keeper;
    std::optional<Intake> intake;
    std::optional<OwnChanges> own_changes;  ///< of a copy in place
  };

  [[nodiscard]] Status open();
  [[nodiscard]] Status take(const Op& op);
  [[nodiscard]] Status write_back();
  [[nodiscard]] Status store(Message message, WallTime taken);
  [[nodiscard]] Status note_failure(Status status);
  [[nodiscard]] Status keep(const Op& op);
  [[nodiscard]] Status note_dispute(size_t index, Status status);
  [[nodiscard]] Status seal(size_t index, Message& commit);
  [[nodiscard]] bool is_routine(const Message& commit) const;
  [[nodiscard]] Status settle();
  [[nodiscard]] Status log(ByteView ops, Message commit);
  [[nodiscard]] Status no_room(size_t index, int64_t needed) const;

  CopyHost& host_;
  const Items& items_;
  Bases& bases_;
  uint64_t before_;
  JournalWriter journal_;
  std::shared_ptr<RoundLog::Record> logged_;  ///< in place of the journal
  std::deque<Part> parts_;
  Instant checkpoint_at_;
  Instant write_back_at_;
  size_t unsynced_ = 0;  ///< bytes
  bool failed_ = false;
};

}  // namespace kith::copier
