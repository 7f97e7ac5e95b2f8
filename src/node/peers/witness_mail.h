#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "node/context.h"
#include "state/witness_doc.h"
#include "state/witness_frames.h"
#include "store/at_rest.h"

namespace kith {

/// Keeps one witness's mailbox and this node's documents equal: docs/design/witness.md.
class WitnessMail {
 public:
  WitnessMail(Context& ctx, const WitnessDoc& doc);

  void document_changed(const std::string& key);
  /// Merges the letters.
  void take(const witness::Answer& answer, Now now);
  /// What the mailbox lacks, as far as one frame has room.
  [[nodiscard]] std::vector<witness::Letter> deposits();

  [[nodiscard]] witness::Cursor cursor() const { return read_; }
  /// The whole mailbox has been read since the witness started.
  [[nodiscard]] bool is_read() const { return is_read_; }
  /// It has letters that may be news, and that this node cannot verify.
  [[nodiscard]] bool is_doubted() const { return !doubted_.empty(); }
  [[nodiscard]] bool has_deposits() const { return !unsent_.empty(); }
  /// The mailbox has every host's record of copies, as this node knows it.
  [[nodiscard]] bool has_copies() const;

 private:
  static constexpr size_t kMaxDoubted = 256;
  struct Doubted {
    NodeId signer;  ///< who is not on the roster yet; none: the letter is damaged
    Bytes envelope;
  };

  void open(const witness::Letter& letter, Now now);
  void merge(uint64_t slot, ByteView envelope, Now now);
  [[nodiscard]] uint64_t slot_of(const std::string& key) const;
  [[nodiscard]] Secret digest_of(ByteView envelope) const;
  [[nodiscard]] bool lacks(const std::string& key) const;

  Context& ctx_;
  ClusterKey secret_;
  AtRest seal_;
  witness::Cursor read_;
  bool is_read_ = false;
  bool compares_all_ = true;               ///< once it has read to the end
  std::map<uint64_t, DocVersion> stored_;  ///< by slot
  std::map<uint64_t, Doubted> doubted_;    ///< by slot
  std::set<std::string> unsent_;           ///< keys
};

}  // namespace kith
