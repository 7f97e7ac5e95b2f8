// The rules of docs/design/volumes.md that need no second agent. tests/sim has the rest.

#include "failover/copy_moves.h"
#include "failover/part_fates.h"
#include "failover/terms.h"
#include "node/copies/copy_controller.h"
#include "node/copies/failover_report.h"
#include "site.h"

namespace kith::test {
namespace {

const StorageItem kRows{Kind::kVolume, "rows"};
const StorageItem kLogs{Kind::kVolume, "logs"};
const SlotKey kSlot{"db", 1, {}};
const std::string kTwoCopies = R"("io.kith.volume-copies":"2")";

std::string database(const std::string& labels, const std::string& mounts = volume("rows")) {
  return mounting("db", mounts, R"(,"Labels":{)" + labels + "}");
}

/// db.1 has run on n1, which has its volume.
struct MovingSite : Site {
  explicit MovingSite(const std::string& mounts = volume("rows")) {
    add(database("", mounts)).homes[1] = node_id(1);
    has(1, Kind::kVolume, "rows");
  }

  /// What would be copied, or the refusal.
  std::string move_to(uint32_t host, std::vector<StorageItem> binds = {}) {
    const StorageView now = view();
    const auto planned =
        plan_transfer(now, plan_storage(now), {kSlot, node_id(host), false, std::move(binds)});
    if (!planned) return planned.error().message;
    std::string text = "copies";
    for (const StorageItem& item : planned->value_or(TransferDoc{}).items) text += " " + item.name;
    return text;
  }
};

/// n1 is the primary of one volume of db.1, and its other volume is on n2.
struct PartedSite : Site {
  PartedSite() {
    add(database(kTwoCopies, volume("rows") + "," + volume("logs"))).homes[1] = node_id(1);
    has(1, Kind::kVolume, "rows");
    has(2, Kind::kVolume, "logs");
    const std::vector<uint64_t> since = plan().copy_sets.at(0).since;
    copies[1].copies[kRows] = {{CopyRole::kPrimary}, since};
  }
};

/// n1 was the primary of both volumes of db.1, and n2 its standby.
struct CopiedSite : Site {
  CopiedSite() {
    add(database(kTwoCopies + R"(,"io.kith.failover":"majority")",
                 volume("rows") + "," + volume("logs")));
    for (const char* name : {"logs", "rows"}) has(1, Kind::kVolume, name);
    const std::vector<uint64_t> since = plan().copy_sets.at(0).since;
    for (const StorageItem& item : {kLogs, kRows}) {
      PublishedCopy& first =
          copies[1].copies[item] = {{}, since, {{node_id(2), StandbyState::kCurrent}}};
      make_primary(first.copy, {5, 6}, rng);
      copies[2].copies[item] = {{.lineage = first.copy.lineage, .rank = {5, 6}, .round = 1}, since};
    }
  }

  Copy& copy(uint32_t host, const StorageItem& item) { return copies[host].copies[item].copy; }

  /// The next step of a host whose copier has what it has published.
  Step step(uint32_t host, std::optional<Duration> served = {}) {
    const CopySet set = plan().copy_sets.at(0);
    CopierFacts copier{.up = true};
    for (const auto& [item, record] : copies[host].copies) copier.copies[item] = record.copy;
    LocalFacts facts{node_id(host), copier, true, Quorum::kMajority, served.has_value()};
    facts.served = served;
    for (const auto& [other, doc] : copies)
      if (node_id(other) == set.primary) facts.primary = &doc;
    return set.phase == CopySet::Phase::kAwaitingLease ? step_with_lease(set, facts)
                                                       : next_step(set, facts);
  }

  std::optional<DiscardedWrites> discarded(uint32_t to, bool no_copy) {
    const StorageView now = view();
    return discarded_writes(now, plan_storage(now), {kSlot, node_id(to), no_copy});
  }

  Rng rng{1};
};

/// One host that runs db.1.
struct CopyBench : Bench {
  CopyBench() {
    REQUIRE(ask(CreateService{database(kTwoCopies)}));
    TaskRecord& task = tasks.records.emplace_back();
    task.id = "t1";
    task.slot = kSlot;
    task.state = TaskState::kRunning;
    copier_says({.up = true, .port = 7120});
  }

  void copier_says(const CopierFacts& facts) {
    copies.handle(facts);
    run(2s);
  }

  /// Without the probes, which come every few seconds and change nothing.
  std::vector<CopyJob> jobs() {
    std::vector<CopyJob> out;
    for (const CopierCommand& command : std::exchange(core.out.copier, {}))
      if (const auto* job = std::get_if<CopyJob>(&command);
          job != nullptr && job->kind != CopyJob::Kind::kProbe)
        out.push_back(*job);
    return out;
  }

  /// Answers the claim, and returns what the copier has then.
  CopierFacts become_primary() {
    const std::vector<CopyJob> claims = jobs();
    REQUIRE(claims.size() == 1);
    CHECK(claims[0].kind == CopyJob::Kind::kClaim);
    CHECK(claims[0].items == std::vector{kRows});
    CopierFacts facts{.up = true, .port = 7120, .done = {{claims[0].id, ""}}};
    Rng rng(1);
    make_primary(facts.copies[kRows], claims[0].rank, rng);
    copier_says(facts);
    facts.done.clear();
    return facts;
  }

  struct NoLeases final : LocalLeases {
    bool was_synchronous(const CopySet&, uint64_t) const override { return false; }
    [[nodiscard]] std::span<const NodeId> voters_of(const CopySet&) const override { return {}; }
    [[nodiscard]] bool waived(const CopySet&) const override { return false; }
  } leases;
  CopyController& copies = add<CopyController>(tasks, leases);
};

}  // namespace

TEST_CASE("copy labels: a wrong one is refused with its value and the fix") {
  Bench bench;
  const auto refusal = [&](const std::string& spec) {
    const auto made = bench.ask(CreateService{spec});
    return made ? std::string("accepted") : made.error().message;
  };
  const auto with = [&](const std::string& label, const std::string& value) {
    return refusal(database(kTwoCopies + R"(,"io.kith.volume-)" + label + R"(":")" + value + '"',
                            volume("rows") + "," + folder("/")));
  };
  using doctest::Contains;
  const auto text = [](const std::string& one) { return doctest::String(one.c_str()); };
  CHECK(text(refusal(database(R"("io.kith.volume-copies":"4")"))) ==
        Contains("'4' must be 1, 2 or 3"));
  CHECK(text(refusal(database(R"("io.kith.volume-interval":"5s")"))) ==
        Contains("no effect without io.kith.volume-copies=2"));
  CHECK(text(refusal(database(kTwoCopies, folder("/srv/rows")))) ==
        Contains("needs a named local volume"));
  CHECK(text(with("interval", "soon")) == Contains("'soon' must be a time from 100 ms"));
  CHECK(text(with("interval", "99ms")) == Contains("'99ms' must be a time from 100 ms to 24 h"));
  CHECK(text(with("delay", "4s")) == Contains("'4s' must be a time from 5 s to 24 h"));
  CHECK(text(with("max-lag", "15s")) == Contains("at least twice the interval"));
  CHECK(text(with("binds", "/srv/other")) == Contains("'/srv/other' is not a folder or file"));
  CHECK(text(with("binds", "/")) == Contains("system folder"));
  CHECK(text(with("sync", "yes")) == Contains("'yes' must be true, false or auto"));
  CHECK(text(with("copys", "2")) == Contains("io.kith.volume-copys is unknown"));
  CHECK(bench.ctx.catalog.services().empty());
}

TEST_CASE("copies: an event keeps the bound of a loss without a commit") {
  using Attributes = std::map<std::string, std::string>;
  CHECK(loss_attributes(WriteLoss::at_most(5000, true)) ==
        Attributes{{"loss", "at_most"}, {"lost_ms", "5000"}, {"no_commit", "true"}});
  CHECK_FALSE(loss_attributes(WriteLoss::at_most(5000)).contains("no_commit"));
}

TEST_CASE("copies: of the services that share data, one that is not to wait decides") {
  const auto choice = [](const std::string& first, const std::string& second) {
    const auto spec = [](const std::string& value) {
      return database(kTwoCopies +
                      (value.empty() ? "" : R"(,"io.kith.volume-sync":")" + value + '"'));
    };
    std::string other = spec(second);
    other.replace(other.find(R"("db")"), 4, R"("app")");
    Site site;
    site.add(spec(first)).homes[1] = node_id(1);
    site.add(other).homes[1] = node_id(1);
    site.has(1, Kind::kVolume, "rows");
    const StoragePlan plan = site.plan();
    REQUIRE(plan.copy_sets.size() == 1);
    return plan.copy_sets[0].policy.sync;
  };
  CHECK(choice("", "auto") == SyncChoice::kAuto);
  CHECK(choice("true", "") == SyncChoice::kOn);
  CHECK(choice("", "true") == SyncChoice::kOn);
  CHECK(choice("true", "false") == SyncChoice::kOff);
  CHECK(choice("false", "true") == SyncChoice::kOff);
}

TEST_CASE("copies: a copy is given up for room only when it is too old, and after its alert") {
  CopiesDoc own{node_id(2), "n2"};
  CopiesDoc primary{node_id(1), "n1"};
  own.copies[kRows].wants_room = true;
  StandbyState& said = primary.copies[kRows].standbys[own.node] = StandbyState::kStale;
  RoomPermits::Facts facts{&own, &primary, {kRows}, 3min};
  RoomPermits permits;
  const auto permitted = [&](Duration at) {
    return !permits.update(facts, Instant{} + at).empty();
  };
  CHECK_FALSE(permitted(0s));
  CHECK_FALSE(permitted(179s));
  REQUIRE(permitted(180s));
  SUBCASE("the primary calls it recent enough") {
    said = StandbyState::kLagging;
  }
  SUBCASE("this host does") {
    facts.too_old.clear();
  }
  SUBCASE("the primary is down") {
    facts.primary = nullptr;
  }
  SUBCASE("the primary cannot read its own copy") {
    primary.copies[kRows].trouble = "its disk is not mounted";
  }
  SUBCASE("the want is not published") {
    own.copies[kRows].wants_room = false;
  }
  CHECK_FALSE(permitted(1h));
}

TEST_CASE("moves: data does not go to another processor architecture") {
  MovingSite site;
  site.nodes[0].engine.architecture = site.nodes[1].engine.architecture = "x86_64";
  site.nodes[2].engine.architecture = "aarch64";
  CHECK(site.move_to(2) == "copies rows");
  CHECK(site.move_to(3).starts_with("db.1 cannot move to n3: n1 is x86_64 and n3 is aarch64"));
}

// Found by the simulator's seed 995081 on five hosts.
TEST_CASE("moves: a move ends when its volumes turn out to have different primaries") {
  PartedSite site;
  site.copies[2].copies[kLogs] = site.copies[1].copies[kRows];
  const std::string& id = site.docs.front().id;
  const TransferDoc move{kSlot,
                         id,
                         node_id(1),
                         node_id(2),
                         TransferDoc::Mode::kCarry,
                         {kLogs, kRows},
                         1,
                         {{started_key(id, 1), 0}}};
  StorageView view = site.view();
  view.transfers = {&move};
  const CopySet set = plan_storage(view).copy_sets.at(0);
  CHECK(set.phase == CopySet::Phase::kSplit);
  CHECK(set.fault.text().find(
            "run `kith move --no-copy db.1 n1` or `kith move --no-copy db.1 n2`;") !=
        std::string::npos);
  const Step step = next_step(set, {node_id(1), CopierFacts{}});
  CHECK(step.kind == Step::Kind::kEndMove);
  CHECK(step.move.refused == "its volumes have their primary copies on different hosts");
}

TEST_CASE("copies: no copy from before a restore takes over") {
  Site site;
  site.add(database(kTwoCopies + R"(,"io.kith.failover":"eager")"));
  site.has(1, Kind::kVolume, "rows");
  const std::vector<uint64_t> since = site.plan().copy_sets.at(0).since;
  Copy& primary = (site.copies[1].copies[kRows] = {{CopyRole::kPrimary},
                                                   since,
                                                   {{node_id(2), StandbyState::kCurrent}}})
                      .copy;
  Copy& standby = (site.copies[2].copies[kRows] = {{.round = 1}, since}).copy;
  site.nodes[0].liveness = Liveness::kDead;
  REQUIRE(site.plan().copy_sets.at(0).heir == node_id(2));

  Rng rng(1);
  note_restore(primary, {}, rng);
  CHECK(site.plan().copy_sets.at(0).phase == CopySet::Phase::kHostDown);
  site.copies[3].copies[kRows] = {{.role = CopyRole::kPrimary, .rank = {0, 7}}, since};
  CHECK(site.plan().copy_sets.at(0).host == node_id(1));
  standby.rank = primary.rank;
  CHECK(site.plan().copy_sets.at(0).heir == node_id(2));
}

TEST_CASE("copies: a promotion outranks the old primary in every volume") {
  CopiedSite site;
  site.copy(1, kRows).rank = site.copy(2, kRows).rank = {6, 7};
  // A standby of 0.4.0 takes the decisions of the first volume for all.
  CHECK(site.step(1, 20s).job.rank == CopyRank{6, 7});
  site.nodes[0].liveness = Liveness::kDead;
  CHECK(site.step(2).job.rank == CopyRank{6, 8});
}

TEST_CASE("copies: of equal ranks that 0.4.0 has left, the copy that took over wins") {
  CopiedSite site;
  uint32_t old = 1;
  SUBCASE("on the host with the higher ID") {}
  SUBCASE("on the other") {
    std::swap(site.copies[1], site.copies[2]);
    old = 2;
  }
  const uint32_t promoted = 3 - old;
  for (const StorageItem& item : {kLogs, kRows})
    make_primary(site.copy(promoted, item), {5, 6}, site.rng);
  StorageView view = site.view();
  view.services.at(0).tasks = {{1, node_id(old), true}};  // its record is from before its boot
  view.services.at(0).tasks.push_back({1, node_id(promoted), true});
  const CopySet set = plan_storage(view).copy_sets.at(0);
  CHECK(set.primary == node_id(promoted));
  CHECK_FALSE(set.evicts(node_id(promoted)));
  // Each side ends the tie by itself, in case the other one still runs 0.4.0.
  CHECK(site.step(promoted).job.rank == CopyRank{5, 7});
  const Step yields = site.step(old);
  CHECK(yields.job.kind == CopyJob::Kind::kRetire);
  CHECK(yields.job.items == std::vector{kLogs, kRows});
}

TEST_CASE("copies: a primary begins a term once it has served for a lease without its standby") {
  CopiedSite site;
  CHECK(site.step(1, 1h).job.items.empty());
  site.nodes[1].liveness = Liveness::kDead;
  CHECK(site.step(1, 19s).job.items.empty());
  const CopyRank rank = site.step(1, 20s).job.rank;
  CHECK(rank == CopyRank{kTermDecisions + 5, 6});
  site.copy(1, kLogs).rank = site.copy(1, kRows).rank = rank;
  CHECK(site.step(1, 1h).job.items.empty());
}

TEST_CASE("copies: status names the newer side too, also if its host is down") {
  CopiedSite site;
  site.nodes[0].liveness = Liveness::kDead;
  site.copies[1].copies[kLogs].standbys[node_id(2)] = StandbyState::kStale;
  CHECK(site.where("db").ends_with("To keep those writes, bring n1 back instead"));
  site.copies[1].copies.erase(kRows);
  make_primary(site.copy(2, kRows), {5, 7}, site.rng);
  CHECK(site.plan().copy_sets.at(0).fault.text().find(
            "`kith move --no-copy db.1 n1` or `kith move --no-copy db.1 n2`") != std::string::npos);
}

TEST_CASE("moves: one that would discard newer writes says which") {
  CopiedSite site;
  CHECK_FALSE(site.discarded(2, false));
  CHECK_FALSE(site.discarded(1, true));
  CHECK_FALSE(site.discarded(2, true).value().rollback);
  CHECK(site.discarded(3, true).value().rollback);
  site.nodes[0].liveness = Liveness::kDead;
  const DiscardedWrites lost = site.discarded(2, false).value();
  CHECK(
      lost.text.starts_with("n1 (down) has the newest data of volume logs and volume rows. This "
                            "move discards every write that n2 lacks."));
  CHECK_FALSE(lost.rollback);
  site.copies[1].copies[kRows].edited = true;
  CHECK(site.discarded(2, false).value().text.find(
            "The copy of volume rows may have only a part of its new content") !=
        std::string::npos);

  site.nodes[0].liveness = Liveness::kAlive;
  for (const StorageItem& item : {kLogs, kRows}) make_primary(site.copy(2, item), {5, 7}, site.rng);
  CHECK(site.discarded(1, true).value().rollback);

  MovingSite plain;
  const StorageView view = plain.view();
  const auto left = discarded_writes(view, plan_storage(view), {kSlot, node_id(2), true});
  CHECK(left.value().text.starts_with("n1 has the newest data of volume rows."));
  CHECK_FALSE(left.value().rollback);
}

TEST_CASE("copies: a leftover standby on the primary's host does not stand in for a volume") {
  PartedSite site;
  site.copies[1].copies[kLogs].copy = {.role = CopyRole::kStandby, .round = 1};
  CHECK(site.plan().find("db")->wait_of(1).name() == "data_elsewhere");
}

TEST_CASE("moves: a folder is copied only when named, and never left behind silently") {
  MovingSite site(volume("rows") + "," + folder("/srv/up", kCreate));
  site.has(1, Kind::kPath, "/srv/up");
  CHECK(site.move_to(2).find("Add `--bind /srv/up`") != std::string::npos);
  CHECK(site.move_to(2, {{Kind::kPath, "/srv/up"}}) == "copies rows /srv/up");
  site.has(2, Kind::kPath, "/srv/up");
  CHECK(site.move_to(2) == "copies rows");
  site.copies[2].copies[{Kind::kPath, "/srv/up"}].copy.role = CopyRole::kClosed;
  CHECK(site.move_to(2).find("Add `--bind /srv/up`") != std::string::npos);
}

TEST_CASE("moves: without a standby copy, a slot stays with its host that is down") {
  MovingSite site;
  site.nodes[0].liveness = Liveness::kDead;
  CHECK(site.move_to(2).find("n2 has no whole standby copy") != std::string::npos);
}

TEST_CASE("moves: the advice to add --no-copy names what would start empty") {
  MovingSite site(volume("rows") + "," + volume("media"));
  site.has(1, Kind::kVolume, "media");
  site.nodes[0].liveness = Liveness::kDead;
  CHECK(site.move_to(2).ends_with("whatever n2 has, with volume media and volume rows empty"));
  site.copies[2].copies[kRows].copy.round = 1;
  CHECK(site.move_to(2).ends_with("on the standby copy of volume rows, with volume media empty"));
}

TEST_CASE("storage plan: a new service does not start empty while a standby copy is left") {
  Site site;
  site.add(database(kTwoCopies));
  Copy& copy = site.copies[3].copies[kRows].copy;
  CHECK(site.where("db") == "n1 n2 n3");
  copy.round = 1;
  CHECK(site.where("db").starts_with("waits for volume rows: only a standby copy is left, on n3"));
}

TEST_CASE("copy controller: claims the data of a running task once, and then writes nothing") {
  CopyBench bench;
  CopierFacts facts = bench.become_primary();
  CHECK(bench.ctx.work.storage().copy_set_of(kSlot)->primary == bench.ctx.self());
  const uint64_t documents = bench.ctx.store.docs().root();
  for (int turn = 0; turn < 30; ++turn) {
    facts.done.clear();
    for (const CopierCommand& command : bench.core.out.copier)
      if (const auto* probe = std::get_if<CopyJob>(&command)) facts.done.push_back({probe->id, ""});
    CHECK(bench.jobs().empty());
    bench.copier_says(facts);
  }
  CHECK(bench.ctx.store.docs().root() == documents);
}

TEST_CASE("copy controller: a task starts only once the copier has found its data in place") {
  CopyBench bench;
  CopierFacts facts = bench.become_primary();
  StartTask start;
  start.task_id = "t1";
  start.slot = kSlot;
  CHECK(bench.copies.hold_start(start)->name() == "checking_copy");
  const std::vector<CopyJob> checks = bench.jobs();
  REQUIRE(checks.size() == 1);
  SUBCASE("it is there") {
    facts.done = {{checks[0].id, ""}};
    bench.copier_says(facts);
    CHECK(bench.copies.hold_start(start)->code == ReasonCode::kNone);
  }
  SUBCASE("its disk is not mounted") {
    facts.done = {{checks[0].id, "volume rows is gone"}};
    bench.copier_says(facts);
    CHECK(bench.copies.hold_start(start).error().message.starts_with("volume rows is gone"));
  }
  SUBCASE("the copier dies") {
    bench.copier_says({});
    CHECK(bench.copies.hold_start(start)->name() == "copier_silent");
  }
}

TEST_CASE("part checks: an image that does not arrive refuses a move once the copy is behind") {
  const auto unit = std::make_shared<const HostUnit>(HostUnit{"host-nas"});
  const StorageItem definition = unit->definition("wiki");
  CopySet set;
  set.policy.unit = unit;
  const PartFate wiki{{definition}, {"wiki"}};
  CopiesDoc nas{node_id(1), "nas"};
  const auto refusal = [&](const CopiesDoc* primary) {
    CopiesDoc nuc{node_id(2), "nuc"};
    describe_blocked(set, wiki, "cannot fetch image i", primary, nuc);
    CHECK(nuc.troubles.at(definition.name) == "cannot fetch image i");
    return unfit_on(*unit, wiki, &nuc);
  };
  nas.copies[definition].standbys[node_id(2)] = StandbyState::kCurrent;
  CHECK(refusal(&nas) == "");
  nas.copies[definition].standbys[node_id(2)] = StandbyState::kLagging;
  CHECK(refusal(&nas) == "nuc cannot fetch image i");
  CHECK(refusal(nullptr) == "");
}

}  // namespace kith::test
