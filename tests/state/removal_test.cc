// Only a tombstone deletes: docs/design/state.md, "Deletion".

#include "state/records.h"
#include "store/sync_frame.h"
#include "synced_peer.h"

namespace kith::test::removal_test {

using Peer = SyncedPeer;

void meet(Peer& a, Peer& b, bool turned) {
  turned ? sync(b, a) : sync(a, b);
}

void enrol(Peer& peer) {
  peer.put(roster_key(peer.self));
}

size_t held_back(const Peer& peer) {
  return static_cast<size_t>(std::ranges::count(
      peer.docs.conflicts(), ConflictReason::kOlderThanHorizon, &Conflict::reason));
}

/// Two hosts of one cluster. `away` has missed a removal, which `awake` has forgotten as 0.4.0.
struct Forgotten {
  Forgotten() {
    enrol(awake);
    enrol(away);
    awake.put("secret/gone");
    awake.put("service/stays");
    sync(awake, away);
    away.ms = 1'000;
    away.put("service/own");
    awake.ms = kDayMs;
    awake.remove("secret/gone");
    awake.ms = away.ms = 40 * kDayMs;
    awake.upgrade_after_forgetting();
    away.upgrade_after_forgetting();
  }
  Peer awake{1};
  Peer away{2};
};

TEST_CASE("removal: a host that was away for years loses nothing and brings nothing back") {
  for (const bool turned : {false, true}) {
    Peer awake(1);
    Peer away(2);
    awake.put("service/gone");
    sync(awake, away);
    away.put("service/own");
    awake.ms = kDayMs;
    awake.remove("service/gone");
    awake.ms = 1'000 * kDayMs;
    away.ms = -kPeersStart;  // 1970
    DocEffects out;
    awake.docs.forget_excess(awake.now(), out);
    CHECK(out.batch.empty());
    meet(awake, away, turned);
    for (const Peer* peer : {&awake, &away}) {
      CHECK(peer->docs.removed("service/gone"));
      CHECK(peer->has("service/own"));
      CHECK(peer->docs.conflicts().empty());
    }
    CHECK(awake.docs.root() == away.docs.root());
  }
}

TEST_CASE("removal: a stored watermark says nothing about hosts that were never its cluster") {
  for (const bool turned : {false, true}) {
    Peer site(1);
    Peer box(2);
    for (Peer* peer : {&site, &box}) {
      const std::string name = std::to_string(peer->self.key[0]);
      enrol(*peer);
      peer->put("service/" + name);
      peer->put("secret/" + name);
      peer->put("service/trial");
      peer->ms = kDayMs * peer->self.key[0];
      peer->remove("service/trial");
      peer->ms = 40 * kDayMs;
      peer->upgrade_after_forgetting();
    }
    meet(site, box, turned);
    for (const Peer* peer : {&site, &box}) {
      CHECK(peer->docs.list("").size() == 6);
      CHECK(peer->docs.refused_keys().empty());
      CHECK(peer->docs.conflicts().empty());
    }
    CHECK(site.docs.root() == box.docs.root());
  }
}

TEST_CASE("removal: hosts that met only after a forgotten removal do not doubt each other") {
  Peer site(1);
  Peer box(2);
  for (Peer* peer : {&site, &box}) enrol(*peer);
  site.put("secret/word");
  box.put("service/trial");
  box.ms = kDayMs;
  box.remove("service/trial");
  // As older agents, they have taken each other's roster entries and nothing else.
  site.ms = box.ms = 40 * kDayMs;
  enrol(site);
  site.take_documents({*box.docs.find(roster_key(box.self))}, nullptr);
  box.take_documents({*site.docs.find(roster_key(site.self))}, nullptr);
  for (Peer* peer : {&site, &box}) peer->upgrade_after_forgetting();
  sync(site, box);
  CHECK(box.has("secret/word"));
  CHECK(site.docs.refused_keys().empty());
}

TEST_CASE("removal: what may have been removed is neither taken in nor deleted, and is reported") {
  for (const bool turned : {false, true}) {
    Forgotten scene;
    auto& [awake, away] = scene;
    meet(awake, away, turned);
    CHECK(away.docs.refused_keys() == std::vector<std::string>{"secret/gone", "service/own"});
    CHECK(away.has("secret/gone"));
    CHECK(away.has("service/own"));
    meet(awake, away, !turned);
    CHECK_FALSE(awake.has("secret/gone"));
    CHECK_FALSE(awake.has("service/own"));
    CHECK(held_back(awake) == 2);
    CHECK(awake.docs.needs_a_sync(*away.docs.find("secret/gone")));
    CHECK(away.docs.horizon() == Stamp{});  // or it would vouch for them

    // One is held back, and the other is kept by writing it again.
    DocEffects out;
    away.docs.hold_back("secret/gone", away.now(), out);
    CHECK(held_back(away) == 1);
    CHECK_FALSE(away.docs.removed("secret/gone"));
    away.put("service/own");
    meet(awake, away, turned);
    CHECK(awake.has("service/own"));
    CHECK_FALSE(awake.has("secret/gone"));
    CHECK(held_back(awake) == 1);
    CHECK(away.docs.refused_keys().empty());
    CHECK(awake.docs.root() == away.docs.root());
  }
}

TEST_CASE("removal: a new host gets everything, and then doubts what the others doubt") {
  for (const bool turned : {false, true}) {
    Forgotten scene;
    Peer fresh(3);
    fresh.ms = -kPeersStart;
    enrol(fresh);
    meet(scene.awake, fresh, turned);
    CHECK(fresh.has("service/stays"));
    CHECK(scene.awake.has(roster_key(fresh.self)));
    CHECK(fresh.docs.root() == scene.awake.docs.root());
    meet(scene.away, fresh, turned);
    CHECK_FALSE(fresh.has("secret/gone"));
  }
}

TEST_CASE("removal: a removed host that the cluster has forgotten does not come back") {
  Peer awake(1);
  Peer away(2);
  Peer gone(3);
  for (Peer* peer : {&awake, &away, &gone}) enrol(*peer);
  gone.put("secret/its");
  sync(gone, awake);
  sync(awake, away);
  awake.ms = away.ms = kDayMs;
  awake.remove("secret/its");
  awake.remove(roster_key(gone.self));
  awake.upgrade_after_forgetting();
  away.upgrade_after_forgetting();
  sync(awake, away);
  sync(away, awake);
  CHECK_FALSE(awake.has(roster_key(gone.self)));
  CHECK_FALSE(awake.has("secret/its"));
}

TEST_CASE("removal: watermarks survive a restart, and are made only once from an older store") {
  Forgotten scene;
  DocEffects out;
  REQUIRE(scene.awake.docs.put("service/next", "x", scene.awake.now(), NodeId{{9}}, out));
  DocStore again(DocStoreConfig{.digest_seed = 7, .self = scene.awake.self});
  again.restore(everything(scene.awake.docs), {}, out.batch.horizon.value());
  again.restore_watermarks(out.batch.meta.at(std::string(kWatermarksMeta)));
  CHECK(again.watermarks() == scene.awake.docs.watermarks());
  CHECK(again.watermarks().of(scene.away.self) == again.horizon());
  CHECK(again.watermarks().of(NodeId{{9}}) == Stamp{});
  CHECK(again.root() == scene.awake.docs.root());
  CHECK_FALSE(Watermarks::decode(Bytes{0x91, 0x01}));  // without a host
}

TEST_CASE("removal: a watermark from the future is ignored, unless this host has no clock") {
  SyncPeer peer{NodeId{{2}}};
  peer.watermarks.raise(peer.node, Stamp::from_wall({kPeersStart + 60'000}));
  Peer host(1);
  host.put("service/a");
  host.compared(peer, {"service/a"}, true);
  CHECK(host.docs.refused_keys().empty());
  CHECK(host.docs.horizon() == Stamp{});
  host.ms = -kPeersStart;
  host.compared(peer, {}, true);
  host.put("service/b");
  CHECK(host.docs.find("service/b")->version.stamp > peer.watermarks.latest());
}

TEST_CASE("removal: the removal of another object of that name deletes nothing") {
  for (const bool turned : {false, true}) {
    Peer site(1);
    Peer box(2);
    for (int i = 0; i < 20; ++i) site.put("service/shop", "real " + std::to_string(i));
    box.ms = kDayMs;
    box.put("service/shop", "trial");
    box.remove("service/shop");
    meet(site, box, turned);
    meet(site, box, turned);
    for (const Peer* peer : {&site, &box}) {
      REQUIRE(peer->has("service/shop"));
      CHECK(peer->docs.find("service/shop")->body == "real 19");
      CHECK(peer->docs.conflicts().empty());
    }
    CHECK(site.docs.root() == box.docs.root());
    CHECK(decode_document(encode(*site.docs.find("service/shop"))));
    box.remove("service/shop");
    meet(site, box, turned);
    CHECK(site.docs.removed("service/shop"));
  }
}

TEST_CASE("removal: nor do the removals of two other objects, in whatever order they meet") {
  std::array order = {std::pair(0, 1), std::pair(0, 2), std::pair(1, 2)};
  do {
    std::vector<Peer> peers = {Peer(1), Peer(2), Peer(3)};
    for (Peer& peer : peers) {
      peer.ms = kDayMs * peer.self.key[0];
      peer.put("config/motd", std::to_string(peer.self.key[0]));
      if (&peer != &peers[0]) peer.remove("config/motd");
    }
    Peer fresh(4);
    sync(fresh, peers[1]);  // it joins the two tombstones
    sync(fresh, peers[2]);
    for (int round = 0; round < 3; ++round) {
      for (const auto& [a, b] : order) sync(peers[a], peers[b]);
      sync(fresh, peers[0]);
    }
    for (const Peer& peer : peers) {
      REQUIRE(peer.has("config/motd"));
      CHECK(peer.docs.find("config/motd")->body == "1");
      CHECK(peer.docs.root() == fresh.docs.root());
    }
  } while (std::ranges::next_permutation(order).found);
}

TEST_CASE("removal: an object's own removal holds, in whatever order it meets another's") {
  std::array order = {std::pair(0, 1), std::pair(0, 2), std::pair(1, 2)};
  do {
    std::vector<Peer> peers = {Peer(1), Peer(2), Peer(3)};
    peers[0].put("secret/word");
    sync(peers[0], peers[1]);  // which then stays away
    peers[0].remove("secret/word");
    peers[2].ms = kDayMs;
    peers[2].put("secret/word", "trial");
    peers[2].remove("secret/word");
    for (int round = 0; round < 3; ++round)
      for (const auto& [a, b] : order) sync(peers[a], peers[b]);
    for (const Peer& peer : peers) {
      CHECK(peer.docs.removed("secret/word"));
      CHECK(peer.docs.root() == peers[0].docs.root());
    }
  } while (std::ranges::next_permutation(order).found);
}

TEST_CASE("removal: beyond the limit the oldest tombstones go, and their objects stay away") {
  Peer a(1, 10);
  Peer b(2, 10);
  Peer away(3, 10);
  for (Peer* peer : {&a, &b, &away}) enrol(*peer);
  a.put("secret/first");
  sync(a, away);
  a.remove("secret/first");
  for (a.ms = 10; a.ms < 200; a.ms += 10) {
    a.put("config/" + std::to_string(a.ms));
    a.remove("config/" + std::to_string(a.ms));
  }
  b.ms = away.ms = a.ms;
  sync(a, b);
  DocEffects out;
  a.docs.forget_excess(a.now(), out);
  CHECK(out.batch.purged.size() == 10);
  sync(a, b);
  CHECK(a.docs.tombstones().size() == 10);
  CHECK(a.docs.removed("config/190"));
  b.docs.forget_excess(b.now(), out);
  sync(a, b);
  CHECK(a.docs.root() == b.docs.root());
  CHECK(a.docs.digests_hold());
  sync(away, a);
  CHECK_FALSE(a.has("secret/first"));
  CHECK(away.docs.refused_keys() == std::vector<std::string>{"secret/first"});
}

TEST_CASE(
    "removal: tombstones take no room from live documents, and old ones add nothing to a sync") {
  const auto bytes_of_a_change = [](size_t removals) {
    Peer a(1);
    Peer b(2);
    for (size_t i = 0; i < removals; ++i) {
      a.put("config/" + std::to_string(i));
      a.remove("config/" + std::to_string(i));
    }
    a.ms = b.ms = 2 * kDayMs;
    for (int i = 0; i < 1'000; ++i) a.put("service/" + std::to_string(i));
    sync(a, b);
    REQUIRE(b.docs.tombstones().size() == removals);
    a.put("service/7", "y");
    const auto counters = sync(a, b);
    CHECK(a.docs.root() == b.docs.root());
    return counters.bytes_sent + counters.bytes_received;
  };
  CHECK(bytes_of_a_change(kMaxDocuments + 1) < bytes_of_a_change(0) + 100);
}

TEST_CASE(
    "removal: what is held back is never pushed out, and stays in force if there is no room") {
  Peer host(1);
  for (size_t i = 0; i < kMaxConflicts; ++i) host.put("secret/" + std::to_string(i));
  DocEffects out;
  for (size_t i = 0; i < kMaxConflicts; ++i)
    host.docs.hold_back("secret/" + std::to_string(i), host.now(), out);
  CHECK(held_back(host) == kMaxConflicts / 2);
  CHECK(host.docs.list("secret/").size() == kMaxConflicts / 2);
  host.ms = kDayMs;
  host.put("service/web", "winner");
  for (size_t i = 0; i < kMaxConflicts; ++i) {
    Peer other(2);
    other.ms = 1'000 + static_cast<int64_t>(i);
    other.put("service/web", std::to_string(i));
    host.take_documents({*other.docs.find("service/web")}, nullptr);
  }
  CHECK(host.docs.conflicts().size() == kMaxConflicts);
  CHECK(held_back(host) == kMaxConflicts / 2);
}

}  // namespace kith::test::removal_test
