#include "gossip/announcement.h"

#include <sodium.h>

#include <algorithm>
#include <array>

#include "base/ipv4.h"
#include "gossip/crypto.h"

namespace kith {
namespace {

/// Where each part starts.
struct AnnouncementLayout {
  static constexpr std::array<uint8_t, 5> kMarker = {'k', 'i', 't', 'h', 0xA1};
  static constexpr size_t kNonce = kMarker.size();
  static constexpr size_t kText = kNonce + crypto_aead_xchacha20poly1305_ietf_NPUBBYTES;
  static constexpr size_t kOverhead = kText + crypto_aead_xchacha20poly1305_ietf_ABYTES;
  // Within the plaintext.
  static constexpr size_t kBoot = sizeof(NodeId::key);
  static constexpr size_t kSequence = kBoot + 8;
  static constexpr size_t kPort = kSequence + 8;
  static constexpr size_t kHostLength = kPort + 8;
  static constexpr size_t kHost = kHostLength + 1;
  static constexpr size_t kMaxHost = 45;  ///< the longest IPv6 address
  static constexpr size_t kPlainSize = kHost + kMaxHost;
};

Secret announcement_secret(const ClusterKey& key) {
  return keyed_hash(key.secret, "kith announcement 1", {});
}

/// A name would make the receiver send a DNS query.
bool is_numeric_text(std::string_view host) {
  return Ipv4::parse(host) || (std::ranges::count(host, ':') >= 2 &&
                               host.find_first_not_of("0123456789abcdefABCDEF:.") == host.npos);
}

}  // namespace

bool is_announcement(ByteView datagram) {
  const auto& marker = AnnouncementLayout::kMarker;
  return datagram.size() >= marker.size() &&
         std::ranges::equal(marker, datagram.first(marker.size()));
}

Bytes encode_announcement(const Announcement& announcement) {
  using At = AnnouncementLayout;
  const ByteView host = as_bytes(announcement.address.host);
  const size_t length = std::min(host.size(), At::kMaxHost);
  Bytes plain(At::kPlainSize);
  std::ranges::copy(announcement.node.key, plain.begin());
  put_u64(&plain[At::kBoot], announcement.boot);
  put_u64(&plain[At::kSequence], announcement.sequence);
  put_u64(&plain[At::kPort], announcement.address.port);
  plain[At::kHostLength] = static_cast<uint8_t>(length);
  std::ranges::copy(host.first(length), &plain[At::kHost]);
  return plain;
}

Result<Announcement> decode_announcement(ByteView plain) {
  using At = AnnouncementLayout;
  if (plain.size() < At::kPlainSize || plain[At::kHostLength] > At::kMaxHost)
    return fail(ErrorCode::kInvalid, "the announcement is truncated");
  Announcement out;
  std::ranges::copy(plain.first(At::kBoot), out.node.key.begin());
  out.boot = get_u64(&plain[At::kBoot]);
  out.sequence = get_u64(&plain[At::kSequence]);
  const uint64_t port = get_u64(&plain[At::kPort]);
  const std::string_view host = as_text(plain.subspan(At::kHost, plain[At::kHostLength]));
  if (out.node.none() || port == 0 || port > UINT16_MAX || !is_numeric_text(host))
    return fail(ErrorCode::kInvalid, "the announcement names no node and address");
  out.address = {std::string(host), static_cast<uint16_t>(port)};
  return out;
}

Bytes seal_announcement(ByteView plain, const ClusterKey& key, uint64_t cluster_id) {
  using At = AnnouncementLayout;
  const auto cluster = u64_bytes(cluster_id);
  const Secret nonce = keyed_hash(key.secret, "kith announcement nonce", {cluster, plain});
  Bytes out(plain.size() + At::kOverhead);
  std::ranges::copy(At::kMarker, out.begin());
  std::copy_n(nonce.begin(), At::kText - At::kNonce, &out[At::kNonce]);
  crypto_aead_xchacha20poly1305_ietf_encrypt(&out[At::kText], nullptr, plain.data(), plain.size(),
                                             cluster.data(), cluster.size(), nullptr,
                                             &out[At::kNonce], announcement_secret(key).data());
  return out;
}

Result<HeardAnnouncement> open_announcement(ByteView datagram, std::span<const ClusterKey> keys,
                                            uint64_t cluster_id) {
  using At = AnnouncementLayout;
  if (!is_announcement(datagram) || datagram.size() < At::kOverhead ||
      datagram.size() > kMaxAnnouncement)
    return fail(ErrorCode::kInvalid, "no announcement");
  const auto cluster = u64_bytes(cluster_id);
  const ByteView text = datagram.subspan(At::kText);
  std::array<uint8_t, kMaxAnnouncement> plain{};
  for (const ClusterKey& key : keys) {
    if (crypto_aead_xchacha20poly1305_ietf_decrypt(
            plain.data(), nullptr, nullptr, text.data(), text.size(), cluster.data(),
            cluster.size(), &datagram[At::kNonce], announcement_secret(key).data()) != 0)
      continue;
    auto announcement = decode_announcement(ByteView(plain).first(datagram.size() - At::kOverhead));
    if (!announcement) return fail(announcement.error());
    return HeardAnnouncement{std::move(*announcement), key.id()};
  }
  return fail(ErrorCode::kUnauthentic, "unauthentic");
}

}  // namespace kith
