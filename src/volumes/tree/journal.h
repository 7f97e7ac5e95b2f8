#pragma once

// A round of ops on disk, so that a crash while they are applied loses nothing.
//
// The file is the ops, a commit record, that record's length (8 bytes) and an XXH3-128 of all that,
// little-endian. It is written as PATH.part and gets its name once it is durable.

#include <cstdint>
#include <memory>
#include <string>

#include "volumes/tree/applier.h"

struct XXH3_state_s;

namespace kith::volumes {

class JournalWriter final : public OpSink {
 public:
  explicit JournalWriter(std::string path);
  /// Removes the file unless it was committed.
  ~JournalWriter() override;

  /// Adds the barriers that renames need.
  [[nodiscard]] Status put(const Op& op) override;
  [[nodiscard]] uint64_t size() const { return size_ + buffer_.size(); }
  /// Its ops, if they are few, and can be repeated after those of later rounds.
  [[nodiscard]] std::optional<ByteView> repeatable() const {
    return fd_ || renames_or_links_ ? std::nullopt : std::optional<ByteView>(buffer_);
  }
  [[nodiscard]] Status commit(std::string_view record);

 private:
  [[nodiscard]] Status flush();

  std::string path_;
  Fd fd_;
  Bytes buffer_;
  uint64_t size_ = 0;
  bool renames_or_links_ = false;
  Op::Kind last_ = Op::Kind::kBarrier;
  std::unique_ptr<XXH3_state_s, void (*)(XXH3_state_s*)> hash_;
};

class Journal {
 public:
  /// Checks every byte. kInvalid: it is damaged, and may have been applied in part before that.
  [[nodiscard]] static Result<Journal> open(const std::string& path);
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

}  // namespace kith::volumes
