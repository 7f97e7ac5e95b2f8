#include "store/sync.h"

#include <doctest/doctest.h>

#include "base/rng.h"
#include "state/records.h"
#include "state/rollout_doc.h"
#include "synced_peer.h"

using namespace kith;

namespace sync_test {
namespace {

using test::run;
using test::sync;

struct Peer : test::SyncedPeer {
  using SyncedPeer::SyncedPeer;
  void say(const std::string& name, std::string_view text) {
    ObservedEffects out;
    const std::string key = "node/" + self.hex() + "/" + name;
    observed.publish(key, Bytes(as_bytes(text).begin(), as_bytes(text).end()), {}, out);
  }
};

bool equal(const Peer& a, const Peer& b) {
  const auto x = a.observed.vectors();
  const auto y = b.observed.vectors();
  return a.docs.root() == b.docs.root() &&
         std::equal(x.begin(), x.end(), y.begin(), y.end(), [](const auto& p, const auto& q) {
           return p.node == q.node && p.digest == q.digest;
         });
}

}  // namespace

TEST_CASE("sync: the largest secrets go each in a frame of its own, and nothing else is as large") {
  Peer a(1);
  Peer b(2);
  const std::string large(kMaxDataDocument - 1'000, 'x');
  for (const char* key : {"secret/a", "config/b", "secret/c"}) a.put(key, large);
  for (int i = 0; i < 20; ++i) a.put("service/" + std::to_string(i), std::string(20'000, 'y'));
  CHECK(sync(a, b).documents_sent == 23);
  CHECK(equal(a, b));
  Document forged = *a.docs.find("secret/a");
  forged.key = "service/a";
  forged.version.content_hash = content_hash_of(forged);
  CHECK_FALSE(decode_document(encode(forged)));
}

TEST_CASE("sync: two exchanges make two random stores equal") {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    std::vector<Peer> peers;
    for (uint8_t n = 1; n <= 3; ++n) peers.emplace_back(n);
    for (int i = 0; i < 200; ++i) {
      Peer& peer = peers[rng.below(peers.size())];
      peer.ms = i;
      const std::string key = "service/" + std::to_string(rng.below(20));
      if (rng.chance(1, 4) && peer.docs.find(key) != nullptr)
        peer.remove(key);
      else
        peer.put(key, std::to_string(rng.next()));
      if (rng.chance(1, 2)) peer.say("task/" + std::to_string(rng.below(10)), key);
      if (rng.chance(1, 30)) {
        Peer& other = peers[rng.below(peers.size())];
        if (&other != &peer) {
          sync(peer, other);
          sync(peer, other);  // for objects that were created apart under one name
          REQUIRE(equal(peer, other));
        }
      }
    }
    for (size_t i = 0; i < 6; ++i) sync(peers[i % 3], peers[(i + 1) % 3]);
    REQUIRE(equal(peers[0], peers[1]));
    REQUIRE(equal(peers[0], peers[2]));
    for (const Peer& peer : peers) REQUIRE(peer.docs.digests_hold());
  }
}

// Found by ./run sim --seed 1 --nodes 40 --minutes 2.
TEST_CASE("sync: one exchange joins what two know of a rollout, whichever version sorts first") {
  ServiceDoc service;
  service.id = "id";
  service.name = "web";
  service.rollout = {Stamp{1 << 16}, Peer(1).self, 0};
  const auto note = [&](Peer& peer, uint32_t slot) {
    RolloutDoc known;
    known.id = service.rollout;
    known.stable.add({"web", slot, {}});
    peer.take_documents({to_document("web", known)}, nullptr);
  };
  for (const uint32_t slot : {1U, 2U}) {
    Peer a(1);
    Peer b(2);
    a.put("service/web", to_json(service));
    sync(a, b);
    note(a, slot);
    note(b, 3 - slot);
    REQUIRE_FALSE(equal(a, b));
    sync(a, b);
    CHECK(equal(a, b));
  }
}

TEST_CASE("sync: equal stores exchange digests and nothing else") {
  Peer a(1);
  Peer b(2);
  for (int i = 0; i < 100; ++i) a.put("service/" + std::to_string(i), std::string(1000, 'x'));
  a.say("info", "a");
  sync(a, b);
  const auto again = sync(a, b);
  CHECK(again.documents_sent + again.documents_received == 0);
  CHECK(again.observed_sent + again.observed_received == 0);
  CHECK(again.bytes_sent + again.bytes_received < 1000);
  a.put("service/7", "y");
  const auto one = sync(a, b);
  CHECK(one.documents_sent == 1);
  CHECK(one.documents_received == 0);
}

TEST_CASE("sync: of what lies beside a difference nothing is sent again, whoever starts") {
  for (const bool turned : {false, true}) {
    Peer a(1);
    Peer b(2);
    for (int i = 0; i < 5'000; ++i) a.put("service/" + std::to_string(i), "x");
    sync(a, b);
    REQUIRE(equal(a, b));
    a.ms = 1;
    a.put("service/7", "y");
    const auto one = turned ? sync(b, a) : sync(a, b);
    CHECK(equal(a, b));
    CHECK(one.documents_sent + one.documents_received == 1);
  }
}

TEST_CASE("sync: both sides learn of a conflict, whoever starts") {
  for (const bool turned : {false, true}) {
    Peer a(1);
    Peer b(2);
    a.put("service/web", "left");
    b.ms = 5;
    b.put("service/web", "right");
    turned ? sync(b, a) : sync(a, b);
    CHECK(equal(a, b));
    CHECK(a.docs.find("service/web")->body == "right");
    CHECK(a.docs.conflicts().size() == 1);
    // The responder fetched the loser; the initiator had it, or hears it as a rumor.
    if (!turned) CHECK(b.docs.conflicts().size() == 1);
  }
}

TEST_CASE("sync: large stores travel in bounded frames") {
  Peer a(1);
  Peer b(2);
  for (int i = 0; i < 40; ++i) a.put("service/" + std::to_string(i), std::string(60'000, 'x'));
  for (int i = 0; i < 6000; ++i) b.put("config/" + std::to_string(i), "y");
  for (int i = 0; i < 4000; ++i) b.say("task/" + std::to_string(i), "z");
  SyncSession left = SyncSession::initiate(a.docs, a.observed, a, b.self);
  SyncSession right = SyncSession::respond(b.docs, b.observed, b, a.self);
  CHECK(run(left, right) > 12);
  CHECK(equal(a, b));
}

TEST_CASE("sync: a fetch brings the named records only") {
  Peer a(1);
  Peer b(2);
  b.put("service/web", "x");
  b.put("service/db", "y");
  b.say("info", "b");
  SyncSession left = SyncSession::fetch(a.docs, a.observed, a,
                                        {"service/web", "node/" + b.self.hex() + "/info", "gone"});
  SyncSession right = SyncSession::respond(b.docs, b.observed, b, a.self);
  run(left, right);
  CHECK(a.docs.find("service/web") != nullptr);
  CHECK(a.docs.find("service/db") == nullptr);
  CHECK(a.observed.of_node(b.self).size() == 1);
}

TEST_CASE("sync: garbage is an error, never a crash, whatever the moment") {
  Rng rng(11);
  for (int round = 0; round < 400; ++round) {
    Peer a(1);
    Peer b(2);
    for (int i = 0; i < 5; ++i) a.put("service/" + std::to_string(i), "x");
    for (int i = 3; i < 8; ++i) b.put("service/" + std::to_string(i), "y");
    a.say("info", "a");
    b.say("info", "b");
    SyncSession left = SyncSession::initiate(a.docs, a.observed, a, b.self);
    SyncSession right = SyncSession::respond(b.docs, b.observed, b, a.self);
    bool broken = false;
    for (bool moved = true; moved && !broken;) {
      moved = false;
      for (auto [from, to] : {std::pair(&left, &right), std::pair(&right, &left)}) {
        while (std::optional<Bytes> frame = from->next_frame()) {
          if (rng.chance(1, 4))
            (*frame)[rng.below(frame->size())] = static_cast<uint8_t>(rng.next());
          if (rng.chance(1, 12)) frame->resize(rng.below(frame->size()));
          moved = true;
          if (!to->receive(*frame)) {
            broken = true;
            break;
          }
        }
        if (broken) break;
      }
    }
    REQUIRE(a.docs.digests_hold());
    REQUIRE(b.docs.digests_hold());
  }
  Peer a(1);
  SyncSession session = SyncSession::respond(a.docs, a.observed, a, NodeId{});
  CHECK_FALSE(session.receive(Bytes(kMaxSyncFrame + 1)));
  CHECK_FALSE(session.receive(Bytes{}));
  CHECK_FALSE(session.receive(Bytes{0x91, 0x06}));  // records before a hello
}

TEST_CASE("sync: a document of a newer format is skipped and counted, and not taken for deleted") {
  struct Older : Peer {
    using Peer::Peer;
    void skip_record(const std::string& key) override { skipped.push_back(key); }
    std::vector<std::string> skipped;
  };
  Peer newer(1);
  Older older(2);
  Document future;
  future.key = "service/a";
  future.format = kDocumentFormat + 1;
  future.version.stamp = Stamp::from_wall({test::kPeersStart - 1});
  newer.docs.restore({future}, {}, {});
  newer.put("service/b", "{}");
  newer.put("service/gone", "{}");
  newer.remove("service/gone");
  newer.ms = older.ms = 40 * test::kDayMs;
  newer.upgrade_after_forgetting();
  REQUIRE(newer.docs.horizon() > future.version.stamp);

  CHECK(sync(older, newer).skipped == 1);
  CHECK(older.skipped == std::vector<std::string>{"service/a"});
  CHECK(older.docs.find("service/b") != nullptr);
  sync(newer, older);
  sync(older, newer);
  CHECK(newer.docs.find("service/a") != nullptr);
  CHECK(older.docs.horizon() == Stamp{});
}

}  // namespace sync_test
