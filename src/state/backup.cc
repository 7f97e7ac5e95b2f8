#include "state/backup.h"

#include <sodium.h>
#include <algorithm>

#include "base/bytes.h"
#include "base/json.h"
#include "base/text.h"
#include "gossip/crypto.h"
#include "state/ingress.h"
#include "state/network_doc.h"

namespace kith {
namespace {

constexpr int kFormat = 1;
constexpr size_t kBackupNonce = crypto_aead_xchacha20poly1305_ietf_NPUBBYTES;
constexpr size_t kBackupTag = crypto_aead_xchacha20poly1305_ietf_ABYTES;
constexpr std::string_view kDomain = "kith backup";

Secret sealing_key(const ClusterKey& key) {
  return keyed_hash(ByteView(key.secret.data(), key.secret.size()), kDomain, {});
}

std::string id_text(const ClusterKey& key) {
  char out[17];
  std::snprintf(out, sizeof out, "%016llx", static_cast<unsigned long long>(key.id()));
  return out;
}

/// A host that knows nothing of its cluster has these too.
bool made_by_agents(const std::shared_ptr<const Document>& document) {
  return document->key.starts_with("roster/") || document->key == network_key(kIngressNetwork);
}

std::string entry_json(const Document& document) {
  Json entry = {{"key", document.key}, {"stamp", document.version.stamp.value}};
  if (is_utf8(document.body))
    entry["body"] = document.body;
  else
    entry["body_base64"] = to_base64(as_bytes(document.body));
  return dump_sorted(entry);
}

Result<Backup> entries_of(std::string_view plain, Backup out) {
  Json payload = parse_sorted(plain);
  if (!payload.is_array()) return fail(ErrorCode::kInvalid, "its decrypted content is not a list");
  for (Json& one : payload) {
    const auto binary = from_base64(text_at(one, "body_base64"));
    if (!one.is_object() || !one["stamp"].is_number_unsigned() || !binary)
      return fail(ErrorCode::kInvalid, "one of its entries is not a valid object");
    Backup::Entry entry;
    entry.key = text_at(one, "key");
    entry.body = binary->empty() ? text_at(one, "body") : std::string(as_text(*binary));
    entry.stamp.value = one["stamp"].get<uint64_t>();
    out.entries.push_back(std::move(entry));
    one = nullptr;
  }
  return out;
}

}  // namespace

/// The output of crypto_aead_xchacha20poly1305_ietf_encrypt, for which libsodium has no incremental
/// interface, from its two primitives (RFC 8439, section 2.8). Decryption is libsodium's own.
class BackupWriter::Cipher {
 public:
  /// Appends a fresh nonce to `out`.
  Cipher(const Secret& key, std::string_view associated, Bytes& out)
      : key_(key), associated_size_(associated.size()) {
    randombytes_buf(nonce_.data(), nonce_.size());
    out.insert(out.end(), nonce_.begin(), nonce_.end());
    std::array<uint8_t, crypto_onetimeauth_poly1305_KEYBYTES> mac_key{};  // from block 0
    crypto_stream_xchacha20(mac_key.data(), mac_key.size(), nonce_.data(), key_.data());
    crypto_onetimeauth_poly1305_init(&mac_, mac_key.data());
    sodium_memzero(mac_key.data(), mac_key.size());
    authenticate(as_bytes(associated));
    pad(associated_size_);
  }

  void encrypt(std::string plain, Bytes& out) {
    constexpr size_t kBlock = 64;
    const size_t used = size_ % kBlock;  // of the block in which the previous piece ended
    plain.insert(0, used, '\0');
    auto* const bytes = reinterpret_cast<uint8_t*>(plain.data());
    crypto_stream_xchacha20_xor_ic(bytes, bytes, plain.size(), nonce_.data(), 1 + size_ / kBlock,
                                   key_.data());
    const ByteView encrypted = as_bytes(plain).subspan(used);
    authenticate(encrypted);
    size_ += encrypted.size();
    out.insert(out.end(), encrypted.begin(), encrypted.end());
  }

  /// Appends the tag.
  void finish(Bytes& out) {
    pad(size_);
    for (const uint64_t length : {associated_size_, size_})
      for (unsigned shift = 0; shift < 64; shift += 8)
        authenticate(std::array{static_cast<uint8_t>(length >> shift)});
    out.resize(out.size() + kBackupTag);
    crypto_onetimeauth_poly1305_final(&mac_, &out[out.size() - kBackupTag]);
  }

 private:
  void authenticate(ByteView bytes) {
    crypto_onetimeauth_poly1305_update(&mac_, bytes.data(), bytes.size());
  }
  void pad(uint64_t length) {
    constexpr std::array<uint8_t, 16> kZeros{};
    authenticate(ByteView(kZeros).first((16 - length % 16) % 16));
  }

  Secret key_;
  std::array<uint8_t, kBackupNonce> nonce_{};
  crypto_onetimeauth_poly1305_state mac_{};
  uint64_t associated_size_;
  uint64_t size_ = 0;
};

Backup BackupSnapshot::contents() const {
  Backup out{cluster, node, made, {}};
  for (const auto& document : documents)
    out.entries.push_back({document->key, document->version.stamp, document->body});
  return out;
}

BackupWriter::BackupWriter(BackupSnapshot snapshot, const ClusterKey& key)
    : snapshot_(std::move(snapshot)) {
  header_ = dump_sorted({{"kith_backup", kFormat},
                         {"cluster", snapshot_.cluster},
                         {"node", snapshot_.node},
                         {"made", snapshot_.made},
                         {"key", id_text(key)},
                         {"documents", snapshot_.documents.size()},
                         {"empty", std::ranges::all_of(snapshot_.documents, made_by_agents)}});
  cipher_ = std::make_unique<Cipher>(sealing_key(key), header_, unencoded_);
}

BackupWriter::~BackupWriter() = default;

/// The piece of the list that starts with document `position`, which is moved past it.
std::string BackupWriter::plaintext(size_t& position) const {
  const auto& documents = snapshot_.documents;
  std::string out = position == 0 ? "[" : "";
  for (; position < documents.size() && out.size() < kPieceBytes; ++position)
    out.append(position == 0 ? "" : ",").append(entry_json(*documents[position]));
  if (position == documents.size()) out += ']';
  return out;
}

std::optional<size_t> BackupWriter::measure() {
  plain_bytes_ += plaintext(measured_).size();
  if (measured_ < snapshot_.documents.size()) return std::nullopt;
  return header_.size() + 1 + (kBackupNonce + plain_bytes_ + kBackupTag + 2) / 3 * 4 + 1;
}

std::string BackupWriter::next() {
  if (!cipher_) return {};
  std::string out = written_ == 0 ? header_ + "\n" : "";
  cipher_->encrypt(plaintext(written_), unencoded_);
  if (written_ == snapshot_.documents.size()) {
    cipher_->finish(unencoded_);
    cipher_.reset();
    return out + to_base64(unencoded_) + "\n";
  }
  const auto rest = unencoded_.end() - std::ssize(unencoded_) % 3;
  out += to_base64({unencoded_.begin(), rest});
  unencoded_.erase(unencoded_.begin(), rest);
  return out;
}

Result<Backup> open_backup(std::string file, std::span<const ClusterKey> keys) {
  const size_t end = file.find('\n');
  const std::string line = file.substr(0, end);
  const auto header = parse_object(line);
  if (!header || end == file.npos || !header->contains("kith_backup"))
    return fail(ErrorCode::kInvalid, "is not a kith backup");
  if ((*header)["kith_backup"] != kFormat)
    return fail(ErrorCode::kInvalid, "is a backup of format " +
                                         dump_sorted((*header)["kith_backup"]) +
                                         ", but this kith reads only format 1. Upgrade kith");
  std::string_view body = std::string_view(file).substr(end + 1);
  while (body.ends_with('\n') || body.ends_with('\r')) body.remove_suffix(1);
  auto sealed = from_base64(body);
  std::string().swap(file);  // it can be hundreds of megabytes
  if (!sealed || sealed->size() < kBackupNonce + kBackupTag)
    return fail(ErrorCode::kUnauthentic, "is damaged: its second line is truncated, or not base64");
  const std::string id = text_at(*header, "key");
  for (const ClusterKey& key : keys) {
    if (id_text(key) != id) continue;
    const auto plain =
        std::span(*sealed).subspan(kBackupNonce, sealed->size() - kBackupNonce - kBackupTag);
    const Secret secret = sealing_key(key);
    if (crypto_aead_xchacha20poly1305_ietf_decrypt(
            plain.data(), nullptr, nullptr, sealed->data() + kBackupNonce,
            sealed->size() - kBackupNonce, as_bytes(line).data(), line.size(), sealed->data(),
            secret.data()) != 0)
      return fail(ErrorCode::kUnauthentic,
                  "is damaged: it was changed or cut off since it was made");
    return entries_of(
        as_text(plain),
        {text_at(*header, "cluster"), text_at(*header, "node"), text_at(*header, "made"), {}});
  }
  return fail(ErrorCode::kUnauthentic,
              "is encrypted with key " + id +
                  ", which this cluster does not have. Name a file that holds it with --key-file "
                  "(it was in kith.yaml, or in DATA_DIR/key)");
}

}  // namespace kith
