#include "fake_crypto.h"

#include <sodium.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <initializer_list>

#include "base/hash.h"
#include "made_signatures.h"

namespace kith::sim {
namespace {

using Size = unsigned long long;
using Tag = std::array<uint8_t, crypto_aead_xchacha20poly1305_ietf_ABYTES>;
using Signed = std::array<uint8_t, crypto_sign_BYTES>;

bool fake = false;
MadeSignatures made;  // while it is not

template <class Sum>
Sum checksum(std::initializer_list<ByteView> parts) {
  uint64_t hash = 0;
  for (const ByteView part : parts) hash = stable_hash(part, hash);
  Sum sum{};
  std::memcpy(sum.data(), &hash, sizeof hash);
  return sum;
}

Signed signature_of(ByteView text, const uint8_t* signer) {
  return checksum<Signed>({ByteView(signer, crypto_sign_PUBLICKEYBYTES), text});
}

Tag tag_of(ByteView text, ByteView associated, const uint8_t* nonce, const uint8_t* key) {
  return checksum<Tag>({ByteView(key, crypto_aead_xchacha20poly1305_ietf_KEYBYTES),
                        ByteView(nonce, crypto_aead_xchacha20poly1305_ietf_NPUBBYTES), associated,
                        text});
}

ByteView view(const uint8_t* bytes, Size size) {
  return {bytes, static_cast<size_t>(size)};
}

using Stream = crypto_secretstream_xchacha20poly1305_state;
using FrameTag = std::array<uint8_t, crypto_secretstream_xchacha20poly1305_ABYTES>;

/// Of the stream's next frame: the one after it gets another.
FrameTag next_tag(Stream& stream, ByteView text, ByteView associated) {
  const auto tag = checksum<FrameTag>({stream.k, stream.nonce, associated, text});
  sodium_increment(stream.nonce, sizeof stream.nonce);
  return tag;
}

}  // namespace

void use_fake_crypto() {
  fake = true;
}

/// Declares libsodium's own function, and begins the one that is called in its place.
#define KITH_WRAP(name)                                   \
  extern "C" decltype(name) __real_##name, __wrap_##name; \
  extern "C" [[gnu::used]] int __wrap_##name

KITH_WRAP(crypto_sign_detached)
(uint8_t* out, Size* out_size, const uint8_t* text, Size size, const uint8_t* secret) {
  const ByteView signer(secret + crypto_sign_SEEDBYTES, crypto_sign_PUBLICKEYBYTES);
  if (fake) {
    std::ranges::copy(signature_of(view(text, size), signer.data()), out);
    return 0;
  }
  const int status = __real_crypto_sign_detached(out, out_size, text, size, secret);
  if (status == 0) made.remember(signer, view(text, size), {out, crypto_sign_BYTES});
  return status;
}

KITH_WRAP(crypto_sign_verify_detached)
(const uint8_t* signature, const uint8_t* text, Size size, const uint8_t* signer) {
  const ByteView shown(signature, crypto_sign_BYTES);
  if (fake) return std::ranges::equal(signature_of(view(text, size), signer), shown) ? 0 : -1;
  if (made.holds({signer, crypto_sign_PUBLICKEYBYTES}, view(text, size), shown)) return 0;
  return __real_crypto_sign_verify_detached(signature, text, size, signer);
}

KITH_WRAP(crypto_scalarmult_base)(uint8_t* out, const uint8_t* secret) {
  if (!fake) return __real_crypto_scalarmult_base(out, secret);
  std::copy_n(secret, crypto_scalarmult_BYTES, out);
  return 0;
}

KITH_WRAP(crypto_scalarmult)(uint8_t* out, const uint8_t* secret, const uint8_t* theirs) {
  if (!fake) return __real_crypto_scalarmult(out, secret, theirs);
  std::transform(secret, secret + crypto_scalarmult_BYTES, theirs, out, std::bit_xor<uint8_t>());
  return 0;
}

KITH_WRAP(crypto_aead_xchacha20poly1305_ietf_encrypt)
(uint8_t* out, Size* out_size, const uint8_t* text, Size size, const uint8_t* extra,
 Size extra_size, const uint8_t* unused, const uint8_t* nonce, const uint8_t* key) {
  if (!fake)
    return __real_crypto_aead_xchacha20poly1305_ietf_encrypt(out, out_size, text, size, extra,
                                                             extra_size, unused, nonce, key);
  const Tag tag = tag_of(view(text, size), view(extra, extra_size), nonce, key);
  std::ranges::copy(tag, std::copy_n(text, size, out));
  return 0;
}

KITH_WRAP(crypto_aead_xchacha20poly1305_ietf_decrypt_detached)
(uint8_t* out, uint8_t* unused, const uint8_t* text, Size size, const uint8_t* tag,
 const uint8_t* extra, Size extra_size, const uint8_t* nonce, const uint8_t* key) {
  if (!fake)
    return __real_crypto_aead_xchacha20poly1305_ietf_decrypt_detached(
        out, unused, text, size, tag, extra, extra_size, nonce, key);
  const Tag right = tag_of(view(text, size), view(extra, extra_size), nonce, key);
  if (!std::equal(right.begin(), right.end(), tag)) return -1;
  std::copy_n(text, size, out);
  return 0;
}

KITH_WRAP(crypto_aead_xchacha20poly1305_ietf_decrypt)
(uint8_t* out, Size* out_size, uint8_t* unused, const uint8_t* sealed, Size size,
 const uint8_t* extra, Size extra_size, const uint8_t* nonce, const uint8_t* key) {
  if (!fake)
    return __real_crypto_aead_xchacha20poly1305_ietf_decrypt(out, out_size, unused, sealed, size,
                                                             extra, extra_size, nonce, key);
  if (size < sizeof(Tag)) return -1;
  size -= sizeof(Tag);
  return __wrap_crypto_aead_xchacha20poly1305_ietf_decrypt_detached(
      out, unused, sealed, size, sealed + size, extra, extra_size, nonce, key);
}

KITH_WRAP(crypto_secretstream_xchacha20poly1305_push)
(Stream* stream, uint8_t* out, Size* out_size, const uint8_t* text, Size size, const uint8_t* extra,
 Size extra_size, uint8_t kind) {
  if (!fake)
    return __real_crypto_secretstream_xchacha20poly1305_push(stream, out, out_size, text, size,
                                                             extra, extra_size, kind);
  const FrameTag tag = next_tag(*stream, view(text, size), view(extra, extra_size));
  std::ranges::copy(tag, std::copy_n(text, size, out));
  return 0;
}

KITH_WRAP(crypto_secretstream_xchacha20poly1305_pull)
(Stream* stream, uint8_t* out, Size* out_size, uint8_t* kind, const uint8_t* sealed, Size size,
 const uint8_t* extra, Size extra_size) {
  if (!fake)
    return __real_crypto_secretstream_xchacha20poly1305_pull(stream, out, out_size, kind, sealed,
                                                             size, extra, extra_size);
  if (size < sizeof(FrameTag)) return -1;
  size -= sizeof(FrameTag);
  const FrameTag right = next_tag(*stream, view(sealed, size), view(extra, extra_size));
  if (!std::equal(right.begin(), right.end(), sealed + size)) return -1;
  std::copy_n(sealed, size, out);
  return 0;
}

}  // namespace kith::sim
