#include "gossip/announcement.h"

#include <doctest/doctest.h>

#include "gossip/seal.h"

namespace kith::announcement_test {

constexpr uint64_t kCluster = 7;

ClusterKey key(uint8_t filler) {
  ClusterKey out;
  out.secret.fill(filler);
  return out;
}

Announcement from(const std::string& host, uint16_t port = 7117) {
  NodeId node;
  node.key.fill('n');
  return {node, 11, 1, {host, port}};
}

Bytes sealed(const Announcement& announcement) {
  return seal_announcement(encode_announcement(announcement), key(1), kCluster);
}

TEST_CASE("announcement: any key of the ring opens it, and no other key or cluster") {
  const std::vector ring = {key(2), key(1)};
  for (const char* host :
       {"10.0.0.1", "fd00::1", "ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255"}) {
    const Bytes bytes = sealed(from(host));
    CHECK(bytes.size() == 147);
    const auto heard = open_announcement(bytes, ring, kCluster);
    REQUIRE(heard);
    CHECK(heard->announcement == from(host));
    CHECK(heard->key_id == key(1).id());
    CHECK_FALSE(open_announcement(bytes, ring, kCluster + 1));
    CHECK_FALSE(open_announcement(bytes, std::vector{key(2)}, kCluster));
  }
}

TEST_CASE("announcement: a changed or missing byte makes it void") {
  const Bytes whole = sealed(from("10.0.0.1"));
  for (size_t at = 0; at < whole.size(); ++at) {
    Bytes changed = whole;
    changed[at] ^= 1;
    CHECK_FALSE(open_announcement(changed, std::vector{key(1)}, kCluster));
    CHECK_FALSE(open_announcement(ByteView(whole).first(at), std::vector{key(1)}, kCluster));
  }
}

TEST_CASE("announcement: two of one node have nothing in common but the marker") {
  Announcement next = from("10.0.0.1");
  ++next.sequence;
  const Bytes first = sealed(from("10.0.0.1"));
  const Bytes second = sealed(next);
  for (size_t at = 5; at + 4 <= first.size(); ++at)
    CHECK(as_text(first).substr(at, 4) != as_text(second).substr(at, 4));
}

TEST_CASE("announcement: it needs a numeric address, and may be extended") {
  for (const Announcement& bad :
       {from("nas.lan"), from("cafe.de"), from(""), from("10.0.0.256"), from("10.0.0.1", 0)})
    CHECK_FALSE(decode_announcement(encode_announcement(bad)));
  Bytes extended = encode_announcement(from("10.0.0.1"));
  extended.push_back(9);
  CHECK(decode_announcement(extended).value() == from("10.0.0.1"));
}

TEST_CASE("announcement: an older agent drops it, and does not report a wrong key") {
  DatagramSealer older(kCluster, KeyRing(key(1)), 1, 1);
  CHECK_FALSE(older.open(sealed(from("10.0.0.1"))));
  CHECK(older.counters().malformed == 1);
  CHECK(older.counters().unknown_key + older.counters().unauthentic == 0);
  CHECK_FALSE(is_announcement(older.seal(Bytes(100), 0)));
}

}  // namespace kith::announcement_test
