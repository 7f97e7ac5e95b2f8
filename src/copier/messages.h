#pragma once

// What two copiers say to each other, between the ops: docs/design/volumes.md.

#include <cstdint>
#include <string>
#include <vector>

#include "state/file_bundle.h"
#include "state/lineage.h"

namespace kith::copier {

struct Message {
  enum class Kind : uint8_t {
    kRefusal,   ///< either way, with `text`; the stream ends
    kOffer,     ///< from the primary: `items`, `copies`, `exact`, and its user mapping as
                ///< `text`
    kGreeting,  ///< its own `copies`, and the `digests` of those that are whole
    /// `bytes`, `digests`; answered by a list of each copy whose digest differs, and by kDone with
    /// the standby's `digests`
    kSizes,
    /// Answered by kDone, whose `text` is a flaw of the copy. The next capture is later than that
    /// answer. `bytes` and `patched`: the room that the next pass needs.
    kMark,
    kCurrent,  ///< nothing has changed
    kCommit,   ///< `round`, `copies`; answered by kDone once it is durable
    kVerify,   ///< answered by kDone, whose `text` names what differs
    kDone,
    /// Unanswered: nothing had changed `quiet` after the answer to the last mark. It has a frame of
    /// its own, without JSON.
    kQuiet,
    /// The only kind on a connection that reads a restore point, whose time is `round`:
    /// points/point_transfer.h.
    kPoint,
  };
  Kind kind = Kind::kRefusal;
  std::string text = {};
  std::vector<StorageItem> items = {};
  std::vector<Copy> copies = {};
  std::vector<int64_t> bytes = {};
  uint64_t round = 0;
  /// False for a move: the copy is written directly, and is whole only at the end.
  bool exact = true;
  bool lasting = false;  ///< of a refusal: see `is_lasting`
  /// Only in a journal: the round that each copy must have for it to apply.
  std::vector<uint64_t> bases = {};
  bool last = false;  ///< of a commit and its marks: the primary hands over after it
  /// Of an offer or a greeting. It is always set, because 0.6.0 expects it.
  bool manifests = false;
  std::vector<Hash128> digests = {};
  int64_t patched = 0;              ///< at least this much of existing files has changed
  std::vector<KeptCopy> kept = {};  ///< only in a journal: those that the round adds files to
  ParentFolders parents = {};       ///< of an offer, and now and then of a mark
  Duration quiet{};
  bool parts = false;                 ///< of a greeting; as `manifests`
  std::vector<StorageItem> set = {};  ///< of an offer whose `items` are only a part of its order's
  /// Of a mark: the standby keeps what it has of these, as earlier content.
  std::vector<StorageItem> keep = {};
  /// Of kCommit and kCurrent: the lag goes on growing, because writes may have been left out, or
  /// because the round has had no mark.
  bool behind = false;
  /// Of the answer to kSizes: the standby has its own version of these, and gets no op for them.
  std::vector<StorageItem> apart = {};
  /// Only in a journal: each Copy::at_own_path that it changes.
  std::vector<StorageItem> at_own_path = {};
  /// Of a greeting: a kQuiet on another connection can speak for this one by that number. No
  /// set but a unit has one.
  uint32_t stream = 0;
  std::vector<uint32_t> streams = {};  ///< of kQuiet: it speaks for these, and not for its own
  bool no_room = false;                ///< of a refusal: its error is kTooLarge
  /// Of kSizes: as `manifests`. Of the answer: their list follows, and another kDone.
  bool arrivals = false;
  /// Of kSizes, after a refusal for lack of room: how many names each item has. Then every item was
  /// measured, and the primary sends the removals from an unfinished copy first.
  std::vector<int64_t> names = {};
  std::vector<int64_t> changed = {};  ///< of a mark: how much of each item the next pass reads
  /// Of kSizes and its answer: Manifest::whiteouts of each item.
  std::vector<Hash128> whiteouts = {};
  /// Of the last commit: the standby refuses unless it could then promote these. 0.6.0 does not.
  std::vector<StorageItem> must_follow = {};
  /// Of the answer to a mark or a commit: a promotion would show a copy to other users.
  std::string exposure = {};
  uint64_t sender = 0;   ///< of an offer: as in CopyLink
  bool sd_card = false;  ///< of a greeting: the same
};

/// Whether trying again is of no use until a user has changed something.
[[nodiscard]] inline bool is_lasting(const Error& error) {
  return error.code == ErrorCode::kInvalid || error.code == ErrorCode::kTooLarge ||
         error.code == ErrorCode::kNotFound;
}

/// Only what a standby takes from a commit.
[[nodiscard]] std::vector<Copy> as_committed(std::vector<Copy> copies);

[[nodiscard]] std::string encode(const Message& message);
/// Lists that do not match each other are an error.
[[nodiscard]] Result<Message> decode_message(std::string_view text);

}  // namespace kith::copier
