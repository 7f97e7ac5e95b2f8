#include "copier/messages.h"

#include "state/copies_json.h"
#include "state/in_place.h"

namespace kith::copier {

KITH_JSON_ENUM(Message::Kind, kPoint)
#define KITH_MESSAGE_FIELDS                                                                        \
  kind, text, items, bytes, round, exact, lasting, bases, last, manifests, digests, patched, kept, \
      parents, parts, set, keep, behind, apart, stream, no_room, arrivals, names, changed,         \
      whiteouts, must_follow, exposure, sender, sd_card
KITH_JSON_WITH_KEY(Message, at_own_path, "in_place", copies, KITH_MESSAGE_FIELDS)

#define KITH_PUT_CHANGED(field) \
  if (value.field != usual.field) out[#field] = value.field;

namespace {

Json without_defaults(const Copy& value) {
  static const Copy usual;
  Json out = Json::object();
  NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(KITH_PUT_CHANGED, KITH_COPY_FIELDS))
  if (value.at_own_path) out["in_place"] = true;
  return out;
}

}  // namespace

std::vector<Copy> as_committed(std::vector<Copy> copies) {
  for (Copy& copy : copies)
    copy = {.lineage = copy.lineage,
            .rank = copy.rank,
            .digest = copy.digest,
            .taken = copy.taken,
            .content = copy.content};
  return copies;
}

/// Without the fields that have their default, since replies wait for each commit's messages.
std::string encode(const Message& message) {
  const Message& value = message;
  static const Message usual;
  Json out = Json::object();
  NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(KITH_PUT_CHANGED, KITH_MESSAGE_FIELDS))
  if (!value.at_own_path.empty()) out["in_place"] = value.at_own_path;
  for (const Copy& copy : value.copies) out["copies"].push_back(without_defaults(copy));
  return dump_sorted(out);
}

Result<Message> decode_message(std::string_view text) {
  auto message = from_json_text<Message>(text, "a copier's message");
  if (!message) return message;
  const size_t count = message->items.size();
  const auto fits = [&](const auto& list, bool needed) {
    return list.size() == count || (list.empty() && !needed);
  };
  const auto impossible = [](int64_t bytes) { return bytes < 0 || bytes > int64_t{1} << 56; };
  using enum Message::Kind;
  const Message::Kind kind = message->kind;
  if (count > kMaxInPlaceItems || !fits(message->copies, kind == kOffer || kind == kCommit) ||
      !fits(message->bytes, kind == kSizes) || !fits(message->bases, false) ||
      !fits(message->digests, false) || impossible(message->patched) ||
      !fits(message->names, false) || !fits(message->changed, false) ||
      !fits(message->whiteouts, false) || std::ranges::any_of(message->changed, impossible) ||
      std::ranges::any_of(message->names,
                          [](int64_t names) { return names < 0 || names > int64_t{1} << 40; }) ||
      std::ranges::any_of(message->bytes, impossible))
    return fail(ErrorCode::kInvalid, "a copier's message: its lists do not match");
  return message;
}

}  // namespace kith::copier
