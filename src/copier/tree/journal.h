#pragma once

// A round of ops on disk, so that a crash while they are applied loses nothing.
//
// The file is the ops, a commit record, that record's length (8 bytes) and an XXH3-128 of all that,
// little-endian. It is written as PATH.part and gets its name once it is durable. For a large
// one, that name may be a symbolic link to a file on another disk.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "copier/tree/applier.h"

struct XXH3_state_s;

namespace kith::copier {

class JournalWriter final : public OpSink {
 public:
  static constexpr uint64_t kBuffer = 2 << 20;
  static constexpr uint64_t kLargestBuffer = 32 << 20;

  explicit JournalWriter(std::string path);
  /// Removes the file unless it was committed or left.
  ~JournalWriter() override;

  /// Gives the right to the largest buffer, or null. It is asked once, and only if that is needed.
  std::function<std::shared_ptr<void>()> borrow_memory;
  /// A private folder on a disk with more room, for a large journal; empty: there is none.
  std::string elsewhere;

  /// Adds the barriers that renames need.
  [[nodiscard]] Status put(const Op& op) override;
  [[nodiscard]] uint64_t size() const { return size_ + buffer_.size(); }
  /// Whether it would still be in memory with so many more bytes.
  [[nodiscard]] bool holds(uint64_t bytes);
  /// Lets a power cut keep the draft.
  [[nodiscard]] Status write_back();
  /// Ends without a commit, and leaves the draft if it is worth that.
  void leave();
  /// Its ops, if they are few, and can be repeated after those of later rounds.
  [[nodiscard]] std::optional<ByteView> repeatable() const {
    return fd_ || renames_or_links_ ? std::nullopt : std::optional<ByteView>(buffer_);
  }
  [[nodiscard]] Status commit(std::string_view record);

 private:
  [[nodiscard]] Status flush();
  [[nodiscard]] Status move_elsewhere();

  std::string path_;
  Fd fd_;
  Bytes buffer_;
  std::shared_ptr<void> memory_;
  std::string moved_to_;  ///< a folder
  uint64_t size_ = 0;
  bool renames_or_links_ = false;
  Op::Kind last_ = Op::Kind::kBarrier;
  std::unique_ptr<XXH3_state_s, void (*)(XXH3_state_s*)> hash_;
};

class Journal {
 public:
  /// Checks every byte. kInvalid: it is damaged, and may have been applied in part before that.
  /// kUnavailable: it lies in a `folder` that is missing.
  [[nodiscard]] static Result<Journal> open(const std::string& path);
  /// Of one that has moved elsewhere; else empty.
  [[nodiscard]] static std::string folder(const std::string& path);
  [[nodiscard]] static std::string draft(const std::string& path);
  /// Also what an uncommitted one has left.
  [[nodiscard]] static Status remove(const std::string& path);

  [[nodiscard]] const std::string& record() const { return record_; }
  [[nodiscard]] Status read(OpSink& sink) const;
  /// Durable when it returns. After a failure or a crash it can be called again. `through`: for
  /// tests, what the ops pass on their way to `applier`.
  [[nodiscard]] Status apply(Applier& applier, OpSink* through = nullptr) const;

 private:
  std::string path_;
  Fd fd_;
  uint64_t ops_end_ = 0;
  std::string record_;
};

}  // namespace kith::copier
