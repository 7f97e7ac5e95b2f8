#pragma once

// JSON for the types of copies, shared by documents, the copier's ledger and its messages. The
// field names are part of those formats. Heavy: for .cc files only.

#include <algorithm>
#include <stdexcept>

#include "base/json.h"
#include "state/copier_io.h"
#include "state/copies.h"

namespace nlohmann {

template <>
struct adl_serializer<kith::Duration> {
  static void to_json(kith::Json& out, kith::Duration value) { out = value.count(); }
  static void from_json(const kith::Json& in, kith::Duration& value) {
    value = kith::Duration(in.get<int64_t>());
  }
};

template <>
struct adl_serializer<kith::Instant> {
  static void to_json(kith::Json& out, kith::Instant value) { out = value.time_since_epoch(); }
  static void from_json(const kith::Json& in, kith::Instant& value) {
    value = kith::Instant(in.get<kith::Duration>());
  }
};

}  // namespace nlohmann

#define KITH_JSON_FUNCTIONS(Type, write_more, read_more, ...)                               \
  inline void to_json(Json& nlohmann_json_j, const Type& nlohmann_json_t) {                 \
    NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(NLOHMANN_JSON_TO, __VA_ARGS__))                \
    write_more;                                                                             \
  }                                                                                         \
  inline void from_json(const Json& nlohmann_json_j, Type& nlohmann_json_t) {               \
    const Type nlohmann_json_default_obj{};                                                 \
    NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(NLOHMANN_JSON_FROM_WITH_DEFAULT, __VA_ARGS__)) \
    read_more;                                                                              \
  }

/// A missing field keeps its default, and an unknown one is skipped.
#define KITH_JSON(Type, ...) KITH_JSON_FUNCTIONS(Type, , , __VA_ARGS__)

/// The same, with one more field whose key is not its name.
#define KITH_JSON_WITH_KEY(Type, field, key, ...)                                          \
  KITH_JSON_FUNCTIONS(                                                                     \
      Type, nlohmann_json_j[key] = nlohmann_json_t.field,                                  \
      nlohmann_json_t.field = nlohmann_json_j.value(key, nlohmann_json_default_obj.field), \
      __VA_ARGS__)

/// An enum as its number. A number beyond `last` makes the whole text unreadable.
#define KITH_JSON_ENUM(Type, last)                                              \
  inline void to_json(Json& out, Type value) {                                  \
    out = static_cast<int>(value);                                              \
  }                                                                             \
  inline void from_json(const Json& in, Type& value) {                          \
    if (!in.is_number_integer() || in < 0 || in > static_cast<int>(Type::last)) \
      throw std::invalid_argument("unknown " #Type);                            \
    value = static_cast<Type>(in.get<int>());                                   \
  }

namespace kith {

inline void to_json(Json& out, const NodeId& id) {
  out = id.none() ? "" : id.hex();
}
inline void from_json(const Json& in, NodeId& id) {
  id = NodeId::from_hex(in.get<std::string>()).value_or(NodeId{});
}
inline void to_json(Json& out, const Hash128& hash) {
  out = {hash.high, hash.low};
}
inline void from_json(const Json& in, Hash128& hash) {
  hash = {in.at(0), in.at(1)};
}
inline void to_json(Json& out, const WallTime& time) {
  out = time.ms;
}
inline void from_json(const Json& in, WallTime& time) {
  constexpr int64_t kLatest = int64_t{1} << 52;
  time.ms = static_cast<int64_t>(std::min<uint64_t>(in.get<uint64_t>(), kLatest));
}
/// A path begins with a slash, and a volume's name never does.
inline void to_json(Json& out, const StorageItem& item) {
  out = item.name;
}
inline void from_json(const Json& in, StorageItem& item) {
  item.name = in.get<std::string>();
  item.kind = item.name.starts_with('/') ? StorageItem::Kind::kPath : StorageItem::Kind::kVolume;
}

/// A word, so that a later version can add one.
inline void to_json(Json& out, Backlog::Cause cause) {
  out = to_string(cause);
}
inline void from_json(const Json& in, Backlog::Cause& cause) {
  cause = backlog_cause_from(in.get<std::string>());
}

inline void to_json(Json& out, AsyncCause cause) {
  out = to_string(cause);
}
inline void from_json(const Json& in, AsyncCause& cause) {
  cause = async_cause_from(in.get<std::string>());
}

KITH_JSON_ENUM(CopyRole, kClosed)
KITH_JSON_ENUM(KeptCopy::Form, kGoodFiles)
KITH_JSON_ENUM(StandbyState, kStale)
KITH_JSON_ENUM(TransferDoc::Mode, kTake)
KITH_JSON_ENUM(CopyJob::Kind, kVacate)
KITH_JSON_ENUM(OwnWrites, kUnreadable)
KITH_JSON_ENUM(ProjectFile::Kind, kLink)
KITH_JSON(ParentFolder, mode, uid, gid, mount, acl, members)
KITH_JSON(ProjectFile, kind, mode, uid, gid, content, author, history, acl)
KITH_JSON(FileBundle, project, version, forced, read, mounted, data, excluded, parents, files, acls)
KITH_JSON(ProjectFilesState, version, joined, runs, ready, trouble, note, missing)
KITH_JSON(FileOrder, bundle, runs, primary)
KITH_JSON(FileOrders, projects)
KITH_JSON(FileReport, state, edits, parents)
KITH_JSON(FileCheck, id, edited, behind, foreign, faults, exposed)
KITH_JSON(Endpoint, host, port)
KITH_JSON(SlotKey, service, index)
KITH_JSON(Branch, id, fork, digest)
KITH_JSON(Lineage, seed, branches, sequence)
KITH_JSON(CopyRank, decisions, generation, automatic)
#define KITH_COPY_FIELDS                                                                           \
  role, lineage, rank, digest, round, taken, successor, verified, file, root, path, labels, above, \
      boot, crash, restored, content, mount, disk, inode, needed_room
KITH_JSON_WITH_KEY(Copy, at_own_path, "in_place", KITH_COPY_FIELDS)
KITH_JSON(KeptCopy, item, id, path, since, diverged, form, bytes, files, names, partial, seed,
          branch, refused, completing, needs_room)
KITH_JSON(IgnoredData::Extent, bytes, written, partial)
KITH_JSON(IgnoredData, item, path, aside, found, copy)
KITH_JSON(PublishedCopy, copy, since, standbys, stopping, unheard, stale, sent_all, absent, writes,
          trouble, wants_room, edited, flawed)
KITH_JSON(Backlog, cause, bytes_left, bytes_per_second)
KITH_JSON(PublishedBacklog, item, standby, backlog, current_at)
KITH_JSON(ExposedCopy, item, standby, why)
KITH_JSON(AloneStart, decisions, ended)
KITH_JSON(PublishedSync, item, cause, detail, since, fallbacks, mostly_waits, lacking_since,
          passed_over)
KITH_JSON(CopiesDoc, node, name, port, copies, kept, troubles, files, ignored, alone, lost_branches,
          unfit, backlogs, exposed, sync)
KITH_JSON(ChosenHost, node, decisions, unlinked)
KITH_JSON(TransferDoc, slot, service_id, from, to, mode, items, decisions, moves, refused, for_link,
          to_unlinked, leaves, for_wish, chosen)
KITH_JSON(LinkPart, items, joining, stays)
KITH_JSON(SendOrder, items, to, address, services, interval, hand_over, verify, idle, frozen,
          max_lag, parts, must_follow)
KITH_JSON_WITH_KEY(ReceiveOrder, at_own_path, "in_place", items, from, note_every, from_name,
                   project, own_name, parts, expendable)
KITH_JSON(RestOrder, item, inner, others, superseded, only_read, first_home, spared, used)
KITH_JSON(CopyOrders, sends, receives, left, rests)
KITH_JSON_WITH_KEY(CopyJob, at_own_path, "in_place", id, kind, items, rank, round, winner, kept,
                   host, parts, elsewhere)
KITH_JSON(CopyLink, items, peer, sends, greeted, current_at, caught_up, total_bytes, read_bytes,
          sent_bytes, pauses, last_pause, error, lasting, verified, difference, flaw, slowed,
          longest_pause, part, ranges, whole_reads, held, backlog, wants_room, flawed, exposure,
          sender, slow_at, round_trip, sd_card)
KITH_JSON(CopyJobEnd, id, error, lasting, differs, failed)
KITH_JSON(OutputOrder, id, items, standbys, containers, inside, announced)
KITH_JSON_ENUM(OutputProgress::Stage, kRefused)
KITH_JSON(OutputProgress::Starts, descriptor, size)
KITH_JSON(OutputProgress, order, stage, obstacle, slot, queues, queue_numbers, starts, waited)
KITH_JSON(OutputFacts, pid, slots, marks, orders)
KITH_JSON(CopierFacts, up, fault, port, copies, kept, links, done, files, checked, replaced,
          ignored, output, point_images)

template <class T>
[[nodiscard]] std::string json_text(const T& value) {
  return dump_sorted(Json(value));
}

/// No field is one, and converting one beyond an integer's range is undefined.
[[nodiscard]] inline bool has_float(const Json& json) {
  return json.is_structured() ? std::any_of(json.begin(), json.end(), has_float)
                              : json.is_number_float();
}

/// `what` names the text in an error.
template <class T>
[[nodiscard]] Result<T> from_json_text(std::string_view text, const char* what) {
  const auto json = parse_object(text);
  if (!json) return fail(ErrorCode::kInvalid, std::string(what) + ": not a JSON object");
  if (has_float(*json))
    return fail(ErrorCode::kInvalid, std::string(what) + ": a number is not a 64-bit integer");
  try {
    return json->template get<T>();
  } catch (const std::exception& error) {
    return fail(ErrorCode::kInvalid, std::string(what) + ": " + error.what());
  }
}

}  // namespace kith
