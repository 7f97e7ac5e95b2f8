#include "store/at_rest.h"

#include <sodium.h>

#include <algorithm>
#include <array>

namespace kith {
namespace {

// No msgpack begins with its first byte.
constexpr std::array<uint8_t, 3> kMark = {0xc1, 'k', 1};
constexpr size_t kNonce = crypto_aead_xchacha20poly1305_ietf_NPUBBYTES;
constexpr size_t kTag = crypto_aead_xchacha20poly1305_ietf_ABYTES;

}  // namespace

Bytes AtRest::seal(std::string_view row, ByteView plain) const {
  if (!keyed_) return {plain.begin(), plain.end()};
  Bytes out(kMark.begin(), kMark.end());
  out.resize(kMark.size() + kNonce + plain.size() + kTag);
  uint8_t* const nonce = out.data() + kMark.size();
  randombytes_buf(nonce, kNonce);
  const ByteView name = as_bytes(row);
  crypto_aead_xchacha20poly1305_ietf_encrypt(nonce + kNonce, nullptr, plain.data(), plain.size(),
                                             name.data(), name.size(), nullptr, nonce, key_.data());
  return out;
}

Result<Bytes> AtRest::open(std::string_view row, ByteView stored) const {
  if (stored.size() < kMark.size() || !std::equal(kMark.begin(), kMark.end(), stored.begin()))
    return Bytes(stored.begin(), stored.end());
  stored = stored.subspan(kMark.size());
  if (stored.size() < kNonce + kTag)
    return fail(ErrorCode::kUnauthentic, "encrypted, and truncated");
  const ByteView sealed = stored.subspan(kNonce);
  const ByteView name = as_bytes(row);
  Bytes out(sealed.size() - kTag);
  if (crypto_aead_xchacha20poly1305_ietf_decrypt(out.data(), nullptr, nullptr, sealed.data(),
                                                 sealed.size(), name.data(), name.size(),
                                                 stored.data(), key_.data()) != 0)
    return fail(ErrorCode::kUnauthentic, "encrypted with another node's key, or damaged");
  return out;
}

}  // namespace kith
