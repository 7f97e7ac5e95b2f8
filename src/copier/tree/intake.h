#pragma once

#include <optional>
#include <set>
#include <string>

#include "copier/tree/arrivals.h"
#include "copier/tree/follower.h"
#include "copier/tree/journal.h"

namespace kith::copier {

/// Takes one tree's ops of one round on a standby. A whole copy changes only through the journal.
/// Large new files wait beside it, so that they are written once. An unfinished copy is written
/// directly.
class Intake final : public OpSink {
 public:
  /// A journal takes new files until it has this size, or while it stays in memory.
  static constexpr uint64_t kSmallJournal = JournalWriter::kBuffer;

  /// `stage`: a folder on the tree's file system that is missing or has only arrivals. The caller
  /// removes it after the journal. `journal` and `keeper` may be null. All must outlive this.
  /// `in_use`: other programs read the tree, so a small or single file is written beside it too.
  Intake(uint8_t item, Manifest& manifest, const Root& root, std::string stage,
         JournalWriter* journal, Keeper* keeper = nullptr, bool in_use = false);

  /// Before the first op of a journaled round, if the primary knows the stage's arrivals.
  void use_arrivals() { arrivals_ = Arrival::open_all(stage_); }
  /// All but kKeep.
  [[nodiscard]] Status put(const Op& op) override;
  /// The file at `path`, as it was before the round; invalid if there was none.
  [[nodiscard]] Fd open_base(const std::string& path);
  /// Between two files: makes what was written so far durable.
  [[nodiscard]] Status checkpoint();
  /// At any time: lets a power cut keep what was written beside the journal, as arrivals.
  [[nodiscard]] Status write_back();
  /// After the last op. Then the manifest has the new digest, and the journal can be committed.
  [[nodiscard]] Status seal();
  /// Once the journal has been applied. Commits the manifest.
  [[nodiscard]] Status finish(Manifest::Write write = Manifest::Write::kNow);
  /// For Applier::refused.
  void note_refusal(const std::string& path, const std::string& why);
  /// The most that applying the journal adds to the tree.
  [[nodiscard]] int64_t journaled_bytes() const { return journaled_; }

 private:
  [[nodiscard]] Status close_file();
  [[nodiscard]] Status recall(const Op& hashes);
  [[nodiscard]] Status write_beside(Op op);
  [[nodiscard]] Status open_stage();
  [[nodiscard]] Result<bool> stages(const Op& op);
  [[nodiscard]] Status place_staged();
  void open_applier(int root);

  uint8_t item_;
  Manifest& manifest_;
  const Root& root_;
  std::string stage_;
  JournalWriter* journal_;
  bool in_use_;
  Follower follower_;
  std::optional<Applier> applier_;  ///< of the tree itself, or else of `staged_`
  Fd staged_;
  uint64_t batch_ = 0;  ///< names the staging folder
  bool file_staged_ = false;
  Fd arrivals_;
  std::optional<Arrival> arrival_;  ///< of the present file
  bool unsynced_ = false;
  std::set<std::string> renamed_in_;  ///< folders whose time only this host's staging moves
  std::map<std::string, std::string> refusals_;
  int64_t journaled_ = 0;
  int64_t unchecked_ = 0;
};

}  // namespace kith::copier
