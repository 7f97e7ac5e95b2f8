// The lease of the `majority` failover: docs/design/failover.md#leases.
#include "lease.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <utility>

#include "lease/leases.h"
#include "table.h"

namespace kith::model {
namespace {

struct Found {
  Defect defect;
  const char* name;
};
constexpr std::array kDefects = {
    Found{Defect::kLeaseTimedFromReply, "timed from the reply"},
    Found{Defect::kLeaseGrantsAfterRestart, "grants after a restart"},
    Found{Defect::kLeaseAcceptsUnpromised, "accepts what it did not promise"},
    Found{Defect::kLeaseNoClockMargin, "no margin for the clocks"},
    Found{Defect::kLeaseAnyReplyIsContact, "any reply is contact"},
    Found{Defect::kLeaseCountsReplies, "replies, not voters"},
    Found{Defect::kLeaseMixesLists, "unequal lists count"},
    Found{Defect::kLeaseAnyRoundsReply, "replies to earlier rounds count"},
    Found{Defect::kLeaseHalfIsEnough, "half is enough"},
    Found{Defect::kLeaseUnguarded, "no guard"},
    Found{Defect::kLeaseNeverExpires, "a grant never expires"},
    Found{Defect::kLeasePromisesWhileGranted, "promises while granted"},
    Found{Defect::kLeaseAnyRelease, "any release counts"},
    Found{Defect::kThawUnconfirmed, "any new lease thaws"},
    Found{Defect::kLeaseRenewsLapsed, "a lapsed lease is renewed"},
    Found{Defect::kLeaseKeepsPromise, "a promise outlives a renewal"},
    Found{Defect::kLeaseShortened, "a grant gets shorter"},
    Found{Defect::kLeaseVouchesBeforeStart, "confirms what it has forgotten"},
    Found{Defect::kVotersByWriter, "voters by whoever writes them"},
    Found{Defect::kVotersTwoAtOnce, "two voters at once"},
    Found{Defect::kVotersAtOnce, "the next list at once"},
    Found{Defect::kVotesForgotten, "what was said about lists is lost"},
};

}  // namespace

TEST_CASE("lease: never two at one instant, and a majority has it back within 50 s") {
  const uint64_t seeds = seeds_or(300);
  LeaseRun sum;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    const LeaseRun run = run_lease(seed);
    if (!run.wrong.empty()) FAIL_CHECK("seed " << seed << ": " << run.wrong);
    sum.terms += run.terms;
    sum.renewals += run.renewals;
    sum.kills += run.kills;
    sum.thaws += run.thaws;
    sum.lists += run.lists;
    sum.restarts += run.restarts;
    sum.regained_ms = std::max(sum.regained_ms, run.regained_ms);
  }
  MESSAGE(seeds << " seeds: " << sum.terms << " terms, " << sum.renewals << " renewals, "
                << sum.kills << " kills by guards, " << sum.thaws << " thaws, " << sum.lists
                << " changes of the voters, " << sum.restarts << " restarts; back after at most "
                << sum.regained_ms << " ms");
  CHECK(sum.terms > 2 * seeds);
  CHECK(sum.renewals > 20 * seeds);
  CHECK(sum.kills > seeds / 4);
  CHECK(sum.thaws > seeds / 5);
  CHECK(sum.lists > seeds);
  CHECK(sum.restarts > seeds);
}

TEST_CASE("lease: a late renewal is resent often enough to get through 10% packet loss") {
  CHECK(run_lease(1176).wrong == "");
  LeaseAsker holder(1, Rng(1));
  const VoterList voters{0, {NodeId{{2}}}};
  LeaseAsker::Outgoing sent;
  const Instant until = Instant{} + kLeaseRun;
  holder.want({{1, {until, true}}}, voters, sent);
  Instant now = Instant{} + renewal_interval(kLeaseTime);
  for (; now < until - kLeaseStop; now = holder.next_deadline()) holder.advance(voters, now, sent);
  CHECK(sent.words.size() >= 30);
  CHECK(sent.renewals.size() >= 30);
  sent = {};  // once the lease has lapsed, nothing is urgent
  for (now = until; now < until + std::chrono::seconds(6); now = holder.next_deadline())
    holder.advance(voters, now, sent);
  CHECK(sent.words.size() < 30);
  CHECK(sent.renewals.empty());
}

TEST_CASE("lease: a renewal of a hundred slots is as small as that of one") {
  const auto bytes_for = [](LeaseKey count) {
    Leases holder({1, NodeId{{1}}, 1, Instant{}}, {0, {NodeId{{2}}}}, {}, Rng(1), Instant{});
    std::map<LeaseKey, LeaseWant> slots;
    for (LeaseKey key = 0; key < count; ++key)
      slots[key] = {Instant{} + kLeaseRun, true, {kShortestLease, true}};
    LeaseEffects first;
    LeaseEffects second;
    holder.want(slots, first);
    holder.advance(Instant{}, first);
    holder.advance(holder.next_deadline(), second);
    REQUIRE(second.sends.size() == 1);
    return encode(second.sends[0].message).size();
  };
  CHECK(bytes_for(100) == bytes_for(1));
}

TEST_CASE("lease: restarts of the voters and of the holder freeze nothing") {
  const LeaseRun run = restarting_voters();
  CHECK(run.wrong == "");
  CHECK(run.terms == 1);
  CHECK(run.freezes + run.kills == 0);
}

TEST_CASE("lease: nothing thaws after a term that is over or forgotten") {
  for (const LeaseRun& run : {late_renewal(), forgotten_term()}) {
    CHECK(run.wrong == "");
    CHECK(run.terms >= 2);
    CHECK(run.freezes == 1);
    CHECK(run.thaws == 0);
  }
}

TEST_CASE("lease: rivals do not outbid a holder") {
  CHECK(eager_rivals().wrong == "");
}

TEST_CASE("lease: promises from between renewals win nothing") {
  const LeaseRun run = collected_promises();
  CHECK(run.wrong == "");
  CHECK(run.terms == 1);
}

TEST_CASE("lease: a promise that was forgotten grants nothing") {
  const LeaseRun run = forgotten_promise();
  CHECK(run.wrong == "");
  CHECK(run.terms == 1);
}

TEST_CASE("lease: a voter that lost its database does not vote by an earlier list") {
  for (const bool unreadable : {false, true}) {
    const LeaseRun run = forgotten_list(unreadable);
    CHECK(run.wrong == "");
    CHECK(run.terms > 1);
  }
}

TEST_CASE("lease: of three voters one that forgot votes again once both others have confirmed") {
  const LeaseRun run = forgotten_of_three();
  CHECK(run.wrong == "");
  CHECK(run.terms > 0);
}

TEST_CASE("lease: what the voters answered long ago renews nothing") {
  const LeaseRun run = old_replies();
  CHECK(run.wrong == "");
  CHECK(run.terms == 2);
}

TEST_CASE("lease: what was given back before is not taken from who has it again") {
  const LeaseRun run = late_release();
  CHECK(run.wrong == "");
  CHECK(run.terms > 1);
}

TEST_CASE("lease: who was paused, and its clock with it, hears that another has it") {
  constexpr LeaseKey kKey = 7;
  constexpr size_t kPaused = 0;
  std::vector<NodeId> ids(3);
  for (size_t i = 0; i < ids.size(); ++i) ids[i].key[0] = static_cast<uint8_t>(i + 1);
  const Instant begun(std::chrono::hours(1));
  std::vector<Leases> hosts;
  for (size_t i = 0; i < ids.size(); ++i)
    hosts.emplace_back(Leases::Voter{1, ids[i], i + 1, Instant()}, VoterList{1, ids}, ByteView(),
                       Rng(i), begun);
  Duration passed{};
  Duration missed{};  // by the clock of the first
  bool paused = false;
  const auto clock = [&](size_t i) {
    return begun + passed - (i == kPaused ? missed : Duration{});
  };
  const auto deliver = [&](size_t from, LeaseEffects& effects) {
    std::vector<std::pair<size_t, LeaseSend>> mail;
    for (LeaseSend& sending : effects.sends) mail.emplace_back(from, std::move(sending));
    for (size_t at = 0; at < mail.size(); ++at) {
      const auto [sender, sending] = mail[at];
      const size_t to = sending.to.key[0] - 1U;
      if (paused && (to == kPaused || sender == kPaused)) continue;
      LeaseEffects more;
      hosts[to].hear(ids[sender], sending.message, clock(to), more);
      for (LeaseSend& answer : more.sends) mail.emplace_back(to, std::move(answer));
    }
  };
  const auto pass = [&](Duration time) {
    for (const Instant end = begun + passed + time; begun + passed < end;) {
      passed += std::chrono::milliseconds(100);
      if (paused) missed += std::chrono::milliseconds(100);
      for (size_t i = paused ? 1 : 0; i < hosts.size(); ++i) {
        LeaseEffects effects;
        hosts[i].advance(clock(i), effects);
        deliver(i, effects);
      }
    }
  };
  const auto want = [&](size_t i) {
    LeaseEffects effects;
    hosts[i].want({{kKey, {.occupied = hosts[i].until(kKey) != Instant::min()}}}, effects);
  };
  want(kPaused);
  pass(std::chrono::seconds(5));
  REQUIRE(hosts[kPaused].until(kKey) != Instant::min());
  want(kPaused);
  want(1);
  pass(std::chrono::seconds(30));
  CHECK(hosts[1].until(kKey) == Instant::min());
  CHECK_FALSE(hosts[kPaused].lost(kKey));
  paused = true;
  pass(std::chrono::seconds(40));
  REQUIRE(hosts[1].until(kKey) != Instant::min());
  CHECK(clock(kPaused) < hosts[kPaused].until(kKey));
  paused = false;
  pass(renewal_interval(kLeaseTime) + std::chrono::milliseconds(500));
  CHECK(hosts[kPaused].lost(kKey));
  CHECK(hosts[kPaused].until(kKey) == Instant::min());
}

TEST_CASE("lease: a voter that was cut off keeps a short lease that was never renewed") {
  using std::chrono::seconds;
  NodeId holder;
  NodeId rival;
  holder.key[0] = 1;
  rival.key[0] = 2;
  const Instant granted = Instant{} + std::chrono::hours(1);
  LeaseVoter voter(7, Instant{});
  REQUIRE(voter.hear({holder}, {LeaseSay::kPrepare, 1, 1}, granted)->say == LeaseSay::kPromise);
  REQUIRE(voter.hear({holder}, {LeaseSay::kPropose, 1, 1, 0, 7, 0, seconds(4)}, granted)->say ==
          LeaseSay::kAccepted);
  const Instant back = granted + seconds(5);
  voter.cut_off(back);
  const LeaseWord asks{LeaseSay::kPrepare, 1, 2};
  CHECK(voter.hear({rival}, asks, back + seconds(5))->say == LeaseSay::kTaken);
  CHECK(voter.hear({rival}, asks, back + LeaseVoter::kFavour)->say == LeaseSay::kPromise);
}

TEST_CASE("lease: each seeded defect is found") {
  for (const auto& [defect, name] : kDefects)
    find("lease", name, 1000, [&, which = defect](uint64_t seed) {
      if (which == Defect::kLeaseAcceptsUnpromised) return forgotten_promise(which).wrong;
      if (which == Defect::kLeaseAnyRelease) return late_release(which).wrong;
      if (which == Defect::kLeaseAnyRoundsReply) return old_replies(which).wrong;
      if (which == Defect::kLeaseRenewsLapsed) return late_renewal(which).wrong;
      if (which == Defect::kLeaseKeepsPromise) return collected_promises(which).wrong;
      if (which == Defect::kLeaseVouchesBeforeStart) return forgotten_term(which).wrong;
      if (which == Defect::kLeasePromisesWhileGranted) return eager_rivals(which).wrong;
      if (which == Defect::kVotesForgotten) return forgotten_list(false, which).wrong;
      return run_lease(seed, which).wrong;
    });
}

TEST_CASE("lease: messages survive the wire, and nothing else passes") {
  LeaseMessage message{7, 3, {}, {}, {}};
  message.words.push_back({LeaseSay::kPropose, 11, 12, 13, 14, 15, kShortestLease, true});
  message.renewal = {Renewal::Say::kRenewed, 1, 2, 3, {kShortestLease, true}, {4, 5}};
  NodeId a;
  NodeId b;
  a.key[0] = 1;
  b.key[0] = 2;
  NodeId c;
  c.key[0] = 3;
  message.succession = SuccessionWord{SuccessionSay::kPromise, 5, 6, {1, a, 2}, {a, b, c}};
  message.newer = VoterList{4, {a, b, c}};
  const Bytes bytes = encode(message);
  const auto back = decode_lease_message(bytes);
  REQUIRE(back);
  CHECK(encode(*back) == bytes);
  CHECK(back->words.at(0).highest == 15);
  CHECK(back->words.at(0).span == kShortestLease);
  CHECK(back->renewal.value().slots == message.renewal->slots);
  CHECK(back->newer == message.newer);
  for (size_t size = 0; size < bytes.size(); ++size)
    CHECK_FALSE(decode_lease_message(ByteView(bytes).first(size)));
  // Nothing would go above this ballot.
  for (uint64_t* counter : {&message.words[0].counter, &message.words[0].highest,
                            &message.succession->counter, &message.newer->number}) {
    const uint64_t before = std::exchange(*counter, UINT64_MAX);
    CHECK_FALSE(decode_lease_message(encode(message)));
    *counter = before;
  }
  REQUIRE(decode_lease_message(encode(message)));
  // A list that names one twice would give a majority to fewer.
  message.newer->voters = {a, a, b};
  CHECK_FALSE(decode_lease_message(encode(message)));
}

}  // namespace kith::model
