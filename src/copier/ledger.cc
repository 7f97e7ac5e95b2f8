#include "copier/ledger.h"

#include "copier/tree/files.h"
#include "state/copies_json.h"
#include "state/in_place.h"

namespace kith::copier {

KITH_JSON(Swap, item, place, stage, aside, file, inside, has_files, labels, below, at, stored,
          compared_ns, kept, undoes, returns, excluded, pieces, parents)
KITH_JSON_ENUM(Replacement::Phase, kAbandoned)
KITH_JSON(Replacement, id, phase, boot, swaps, items, kept, project, undoes, replaced)
KITH_JSON_ENUM(RestRecord::Moving, kOut)
KITH_JSON(RestRecord, order, ordered, moving, names, layer, absorbs, joins)
KITH_JSON(PrivacyRecord, original, source)
KITH_JSON(LedgerState, format, copies, kept, home, replacements, settled, rests, privacy)

namespace {
constexpr const char* kFile = "/ledger.json";
}

Status LedgerState::check_settled(const StorageItem& item) const {
  for (const Replacement& one : replacements)
    if (one.under_way() && std::ranges::count(one.items, item) != 0)
      return fail(ErrorCode::kUnavailable, "a restore is replacing " + item.text());
  return {};
}

Result<LedgerState> Ledger::read(const std::string& folder) {
  const auto text = read_file(folder + kFile);
  if (!text)
    return text.error().code == ErrorCode::kNotFound ? Result<LedgerState>(LedgerState{})
                                                     : fail(text.error());
  auto state = from_json_text<LedgerState>(*text, "unreadable");
  if (state && state->format == LedgerState{}.format) return state;
  return fail(folder + kFile +
              " is damaged, or from a newer kith. Upgrade kith, or move that folder away; its "
              "copy-* folders are standby copies");
}

LedgerState Ledger::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

std::optional<Copy> Ledger::find(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  const auto at = state_.copies.find(item);
  return at == state_.copies.end() ? std::nullopt : std::optional(at->second);
}

bool Ledger::is_reserved(const LedgerState& before, LedgerState next) const {
  for (auto& [item, copy] : next.copies) {
    const auto old = before.copies.find(item);
    const auto reserved = reserved_.find(copy.lineage.branch());
    if (copy.role != CopyRole::kPrimary || old == before.copies.end() ||
        reserved == reserved_.end() || copy.lineage.sequence >= reserved->second)
      continue;
    copy.lineage.sequence = old->second.lineage.sequence;
    copy.digest = old->second.digest;
  }
  // A full disk is reported at once.
  const auto folder = next == before ? open_root(folder_) : fail("more has changed");
  return folder && usable_bytes(folder->get()) > 0;
}

Status Ledger::store(const LedgerState& before, LedgerState next) {
  constexpr uint64_t kReservedCaptures = 1000;
  std::map<uint64_t, uint64_t> reserved;
  for (auto& [item, copy] : next.copies) {
    const auto old = before.copies.find(item);
    if (copy.role == CopyRole::kPrimary && old != before.copies.end() &&
        (reserved_.contains(copy.lineage.branch()) ||
         copy.lineage.sequence > old->second.lineage.sequence))
      reserved[copy.lineage.branch()] = copy.lineage.sequence += kReservedCaptures;
  }
  reserved_.clear();
  if (Status written = replace_file(folder_ + kFile, json_text(next)); !written) return written;
  reserved_ = std::move(reserved);
  return {};
}

Status Ledger::change(const std::function<Status(LedgerState&)>& edit, Write write) {
  const std::lock_guard writing(writing_);
  const LedgerState before = state();
  LedgerState next = before;
  if (Status edited = edit(next); !edited || next == before) return edited;
  const bool has_unit = next.copies.size() > kMaxCopiedItems && !identity_of(kInPlaceRun).empty();
  const size_t most = has_unit ? kMaxInPlaceItems : kMaxCopiedItems;
  if (next.copies.size() > std::max(most, before.copies.size()))
    return fail(ErrorCode::kInvalid,
                "a host can have " + std::to_string(most) +
                    " copied volumes and folders. Remove unused ones with `kith volume rm`");
  if (Status written =
          write == Write::kLater || is_reserved(before, next) ? Status{} : store(before, next);
      !written && write == Write::kRequired)
    return written;
  {
    const std::lock_guard lock(mutex_);
    state_ = std::move(next);
    ++serial_;
  }
  changed_();
  return {};
}

Status Ledger::put(const StorageItem& item, const Copy& copy) {
  return change([&](LedgerState& state) { return state.copies[item] = copy, Status{}; });
}

Status Ledger::forget(const StorageItem& item) {
  return change([&](LedgerState& state) { return state.copies.erase(item), Status{}; });
}

}  // namespace kith::copier
