#include "node/peers/witness_mail.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "node/store/keys.h"
#include "node/store/replica.h"
#include "state/kinds.h"

namespace kith {
namespace {

// A letter's plaintext: the signer, its signature, the document.
constexpr size_t kSignatureAt = sizeof(NodeId::key);
constexpr size_t kEnvelopeAt = kSignatureAt + sizeof(Signature);
/// Of a slot whose document only a later version reads.
constexpr DocVersion kLaterFormat{kLatestStamp, {}, 0};

}  // namespace

WitnessMail::WitnessMail(Context& ctx, const WitnessDoc& doc)
    : ctx_(ctx),
      secret_(doc.secret),
      seal_(keyed_hash(secret_.secret, "kith witness mail 1", {})) {}

uint64_t WitnessMail::slot_of(const std::string& key) const {
  return get_u64(keyed_hash(secret_.secret, "kith witness slot 1", {as_bytes(key)}).data());
}

Secret WitnessMail::digest_of(ByteView envelope) const {
  return keyed_hash(secret_.secret, "kith witness letter 1", {envelope});
}

bool WitnessMail::lacks(const std::string& key) const {
  if (!kind_of(key).at_witness) return false;
  const auto document = ctx_.store.docs().find_any(key);
  // Lease messages would wait behind a large config on a slow link.
  if (!document || (document->body.size() > kMaxRecordSize && !key.starts_with(kCopiesPrefix)))
    return false;
  const auto stored = stored_.find(slot_of(key));
  return stored == stored_.end() || stored->second < document->version;
}

void WitnessMail::document_changed(const std::string& key) {
  lacks(key) ? (void)unsent_.insert(key) : (void)unsent_.erase(key);
}

bool WitnessMail::has_copies() const {
  const auto first = unsent_.lower_bound(std::string(kCopiesPrefix));
  return is_read_ && (first == unsent_.end() || !first->starts_with(kCopiesPrefix));
}

void WitnessMail::take(const witness::Answer& answer, Now now) {
  if (answer.read.boot != read_.boot) {
    stored_.clear();
    doubted_.clear();
    is_read_ = false;
    compares_all_ = true;
  }
  read_ = answer.read;
  for (const witness::Letter& letter : answer.letters) open(letter, now);
  if (answer.more) return;
  std::erase_if(doubted_, [&](const auto& one) {
    if (!ctx_.catalog.roster().contains(one.second.signer)) return false;
    merge(one.first, one.second.envelope, now);
    return true;
  });
  is_read_ = true;
  if (!std::exchange(compares_all_, false)) return;
  for (const Document* document : ctx_.store.docs().list("")) document_changed(document->key);
  for (const Document& removal : ctx_.store.docs().removals(service_key({})))
    document_changed(removal.key);
}

/// A banned host knows the secret too, so only the signature says who has written a letter.
void WitnessMail::open(const witness::Letter& letter, Now now) {
  doubted_.erase(letter.slot);
  const auto forget = [&] { compares_all_ = stored_.erase(letter.slot) != 0 || compares_all_; };
  const auto doubt = [&](Doubted one) {
    forget();
    if (doubted_.size() < kMaxDoubted) doubted_[letter.slot] = std::move(one);
  };
  if (letter.sealed.empty()) return forget();
  const Bytes plain = seal_.open(group_text(letter.slot), letter.sealed).value_or(Bytes{});
  if (plain.size() < kEnvelopeAt) return doubt({});
  NodeId signer;
  Signature signature{};
  std::copy_n(plain.begin(), kSignatureAt, signer.key.begin());
  std::copy_n(plain.begin() + kSignatureAt, signature.size(), signature.begin());
  const ByteView envelope = ByteView(plain).subspan(kEnvelopeAt);
  if (!verify(signer, digest_of(envelope), signature)) return doubt({});
  if (ctx_.keys.banned(signer) || ctx_.store.marked_removed(signer)) return forget();
  // An entry of the roster carries its own proof.
  if (signer != ctx_.self() && !ctx_.catalog.roster().contains(signer) &&
      letter.slot != slot_of(roster_key(signer)))
    return doubt({signer, {envelope.begin(), envelope.end()}});
  merge(letter.slot, envelope, now);
}

void WitnessMail::merge(uint64_t slot, ByteView envelope, Now now) {
  auto document = decode_document(envelope);
  stored_[slot] = document ? document->version : kLaterFormat;
  if (!document || slot_of(document->key) != slot) return;
  const std::string key = document->key;
  if (!defective(Defect::kWitnessMailUnread) && ctx_.store.docs().wants(key, document->version) &&
      !ctx_.store.docs().needs_a_sync(*document))
    ctx_.store.merge(std::move(*document), now);
  document_changed(key);
}

std::vector<witness::Letter> WitnessMail::deposits() {
  std::vector<witness::Letter> out;
  if (!is_read_) return out;
  // With every member in reach, no letter can be news.
  if (is_doubted()) {
    if (ctx_.life.synced && ctx_.members.present_count() >= ctx_.catalog.roster().size())
      for (const auto& [slot, doubted] : doubted_) out.push_back({slot});
    return out;
  }
  std::erase_if(unsent_, [&](const std::string& key) { return !ctx_.store.docs().find_any(key); });
  size_t size = 0;
  for (const std::string& key : unsent_) {
    const Bytes envelope = encode(*ctx_.store.docs().find_any(key));
    size += envelope.size();
    if (!out.empty() && (size > witness::kBatchBytes || out.size() == witness::kMaxBatchLetters))
      break;
    Bytes plain(ctx_.self().key.begin(), ctx_.self().key.end());
    std::ranges::copy(ctx_.setup.identity.sign(digest_of(envelope)), std::back_inserter(plain));
    plain.insert(plain.end(), envelope.begin(), envelope.end());
    const uint64_t slot = slot_of(key);
    out.push_back({slot, seal_.seal(group_text(slot), plain)});
  }
  return out;
}

}  // namespace kith
