#include "node/witness/mailbox.h"

#include <string_view>
#include <utility>

namespace kith::witness {
namespace {

constexpr std::string_view kMailRow = "mail/";

}  // namespace

Mailbox::Mailbox(uint64_t boot, Rows& meta) : boot_(boot) {
  Rows own;
  for (auto at = meta.begin(); at != meta.end();)
    if (const auto row = at++; row->first.starts_with(kMailRow)) own.insert(meta.extract(row));
  stored(std::move(own));
}

void Mailbox::read(Cursor after, Answer& out) const {
  out.read = after.boot == boot_ ? after : Cursor{boot_, 0};
  size_t size = 0;
  for (auto at = letters_.upper_bound(out.read.sequence); at != letters_.end(); ++at) {
    size += at->second.sealed.size();
    out.more =
        !out.letters.empty() && (size > kBatchBytes || out.letters.size() == kMaxBatchLetters);
    if (out.more) return;
    out.letters.push_back(at->second);
    out.read.sequence = at->first;
  }
}

Result<Mailbox::Rows> Mailbox::accept(const Poll& poll) const {
  Rows out;
  if (poll.read.boot != boot_) return out;
  size_t after = bytes_;
  for (const Letter& letter : poll.deposits) {
    const auto known = sequence_.find(letter.slot);
    if (known != sequence_.end() && known->second > poll.read.sequence) continue;
    if (!out.emplace(std::string(kMailRow) + group_text(letter.slot), letter.sealed).second)
      continue;
    after += letter.sealed.size();
    if (known != sequence_.end()) after -= letters_.at(known->second).sealed.size();
  }
  if (after > kMaxBytes && after > bytes_)
    return fail("the cluster's services and configs take more than the 64 MiB that it stores");
  return out;
}

void Mailbox::stored(Rows rows) {
  for (auto& [row, sealed] : rows) {
    const uint64_t slot = group_from(std::string_view(row).substr(kMailRow.size()));
    if (const auto before = letters_.extract(std::exchange(sequence_[slot], ++last_)))
      bytes_ -= before.mapped().sealed.size();
    bytes_ += sealed.size();
    letters_[last_] = {slot, std::move(sealed)};
  }
}

}  // namespace kith::witness
