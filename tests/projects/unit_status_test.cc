// The verdict on a protected host whose projects have their own fates, and its ways to other hosts.

#include "projects/hosts/unit_status.h"

#include <doctest/doctest.h>

#include "../api/fake_cluster.h"
#include "api/projects/hosts_api.h"
#include "base/json.h"
#include "failover/homecoming.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "projects/hosts/unit_answer.h"
#include "projects/hosts/unit_follower.h"
#include "projects/hosts/unit_history.h"
#include "projects/hosts/unit_on_copy.h"
#include "projects/hosts/unit_request.h"
#include "projects/operations/drill_plan.h"
#include "projects/protection_checks.h"
#include "projects/starts.h"
#include "protected_home.h"
#include "state/copy_standing.h"
#include "state/host_facts.h"

namespace kith::unit_status_test {

TEST_CASE_FIXTURE(Home, "unit status: the lag of a host that has just returned is no fault") {
  mail_link().current_at = now.mono - 40s;
  nodes.back().since = {now.wall.ms - 5000};
  CHECK(troubled().summary() ==
        "is not protected yet: the copy of mail on nuc lags by 40 s. It has yet to catch up");
  nodes.back().since = {now.wall.ms - 180'000};
  CHECK(troubled().summary() == Contains("Check the link"));
  nodes.back().since = {now.wall.ms + 180'000};  // the clock was set back
  CHECK(troubled().summary() == Contains("Check the link"));
}

TEST_CASE_FIXTURE(Home, "unit status: a project that lags is at risk alone") {
  CHECK(host().state == ProjectState::kProtected);
  CHECK(host().lag == 1s);
  mail_link().current_at = now.mono - 40s;
  CHECK(troubled().summary() == Contains("is at risk: the copy of mail on nuc lags by 40 s"));
  CHECK(troubled().fate == "protected");
  CHECK(host().lag == 40s);
  make_mail(Fate::kTooOld);
  CHECK(troubled().summary() == Contains("too old, so a failover would leave it on nas"));
  CHECK(to_json(troubled()).at("fate") == "too_old");
  CHECK(to_json(troubled()).at("data_on") == "nas");
}

TEST_CASE_FIXTURE(Home,
                  "unit status: a backlog has its cause, its bytes and its time on every host") {
  mail_link().current_at = now.mono - 40s;
  mail_link().backlog = {Backlog::Cause::kNewFiles, 150'000'000, 2'500'000};
  ClusterView seen = view();
  SUBCASE("on the primary") {}
  SUBCASE("on a host without a copy") {
    docs[kNas].backlogs = lasting_backlogs(copier, now);
    REQUIRE(docs[kNas].backlogs.size() == 1);
    docs[kNas] = *copies_from_json(to_json(docs[kNas]));
    seen.self = test::make_node(10, "pi").view.id;
    seen.copier = nullptr;
  }
  const ProjectStatus all = project_statuses(seen).at(0);
  const Json mail_json = to_json(all.members.at(0));
  CHECK(mail_json.at("lag_ms") == 40'000);
  CHECK(mail_json.at("backlog").at("cause") == "new_files");
  CHECK(mail_json.at("backlog").at("bytes_left") == 150'000'000);
  CHECK(mail_json.at("backlog").at("time_left_ms") == 60'000);
  CHECK(all.members.at(0).summary() == Contains("lags by 40 s. New files are being copied. 150"));
  CHECK(to_json(all.members.at(1)).at("backlog").is_null());
  CHECK(all.backlog == mail_link().backlog);
}

TEST_CASE_FIXTURE(Home, "unit status: a host without a copy has the lag from a recent answer") {
  answer.answer.lags = copy_lags(copier, kNas, now);
  ClusterView seen = view();
  seen.self = test::make_node(10, "pi").view.id;
  seen.copier = nullptr;
  const auto lag_of = [&](size_t member) {
    return project_statuses(seen).at(0).members.at(member).lag;
  };
  CHECK(lag_of(0) == 1s);
  answer.answered = now.mono - 2s;
  CHECK(lag_of(0) == 3s);
  std::erase_if(answer.answer.lags, [](const CopyLag& one) { return one.item == data_of("mail"); });
  CHECK(!lag_of(0));
  CHECK(lag_of(1) == 3s);
  answer.answered = now.mono - 10s;
  CHECK(!lag_of(1));
}

TEST_CASE_FIXTURE(Home, "unit status: a standby that has just started takes idle data for no lag") {
  copier.links.clear();
  for (const StorageItem& item : set.items) {
    copier.copies[item] = docs[kNuc].copies[item].copy;
    copier.copies[item].taken = {now.wall.ms - 240'000};
  }
  ClusterView seen = view();
  seen.self = kNuc;
  CHECK(project_statuses(seen).at(0).members.at(0).summary() == "is protected");
  docs[kNas].copies[data_of("mail")].standbys[kNuc] = StandbyState::kLagging;
  CHECK(project_statuses(seen).at(0).members.at(0).summary() == Contains("lags by 4 min"));
}

TEST_CASE_FIXTURE(Home, "unit status: a standby that is down is no project's backlog") {
  mail_link().backlog = {Backlog::Cause::kFault};
  CHECK(host().members.at(0).backlog == mail_link().backlog);
  nodes.back().view.liveness = Liveness::kDead;
  CHECK_FALSE(host().members.at(0).backlog);
}

TEST_CASE_FIXTURE(Home, "unit status: a gate that awaits its test may still be broken") {
  const auto untested = [&] {
    std::vector<Fault> faults;
    add_untested_gates(view(), faults);
    return faults;
  };
  CHECK(untested().empty());
  answer.answer.host->gate_proven = false;
  answer.answer.host->gate_fault = "a container has started without it";
  const Symptom failed = project_symptoms(view()).at(0);
  answer.answer.host->gate_fault.clear();
  CHECK(project_symptoms(view()).empty());
  REQUIRE(untested().size() == 1);
  CHECK(untested()[0].urgency == Urgency::kPassing);
  CHECK(untested()[0].absorbed == std::vector{failed.code + "/" + failed.subject});
}

TEST_CASE_FIXTURE(Home, "unit status: a copy that gives way for room says so before and after") {
  PublishedCopy& theirs = docs[kNuc].copies.at(data_of("mail"));
  theirs.wants_room = true;
  CHECK(troubled().objections.at(0).code == kCopyWantsRoom);
  CHECK(project_symptoms(view()).at(0).text == Contains("kith gives it up"));
  theirs = {.copy = {CopyRole::kStandby}};
  theirs.copy.needed_room = true;
  make_mail(Fate::kFirstCopy);
  CHECK(troubled().state == ProjectState::kAtRisk);
  CHECK(troubled().objections.at(0).code == kCopyIncomplete);
  CHECK(troubled().summary() ==
        Contains("a failover would leave it on nas. The copy is incomplete"));
}

TEST_CASE_FIXTURE(Home, "unit status: a reader has its own fate, and waits for a left writer") {
  unit->by_writers = true;
  UnitProject& wiki = unit->projects["wiki"];
  wiki.items.insert(*wiki.read_only.insert(data_of("mail")).first);
  serve_on(kNuc, kNas);
  mail_link().current_at = now.mono - 40s;
  CHECK(troubled().lag == 40s);

  unit->unfit["wiki"] = "It needs a GPU";
  CHECK(unfit_on(*unit, mail(), &docs[kNas]) == "");
  CHECK(projects_to_leave(set, docs[kNas]) == std::set<std::string>{"wiki"});
  unit->unfit.clear();

  make_mail(Fate::kUnfit, "Its port is taken");
  CHECK(host().members.at(1).fate == "protected");
  CHECK(host().members.at(1).summary() == Contains("wiki mounts the data of mail"));

  make_mail(Fate::kLeft);
  wiki.trouble = "container wiki waits for /srv/mail";
  CHECK(host().members.at(1).state == ProjectState::kDown);
  CHECK(host().members.at(1).summary() == Contains("waits for /srv/mail. mail was left on nas"));
  CHECK(plan_on_copy("wiki", view(), "{}").error().message ==
        Contains("waits for the data of mail"));
}

TEST_CASE_FIXTURE(Home, "unit status: a reader starts on the copy of what no project writes") {
  unit->by_writers = true;
  UnitProject& wiki = unit->projects["wiki"];
  wiki.items.insert(*wiki.read_only.insert(data_of("films")).first);
  serve_on(kNuc, kNas);
  make_mail(Fate::kLeft);  // the first part
  REQUIRE(mail().items == std::vector{data_of("films")});
  wiki.trouble = "container wiki waits for it";
  CHECK(host().members.at(0).summary() == "is protected");
  CHECK(host().members.at(1).summary() == Contains("`kith start --on-copy -p wiki`"));
  CHECK(host().members.at(1).fate == "left");
  CHECK(host().members.at(1).data_on == "nas");
  const auto start = plan_on_copy("wiki", view(), "{}");
  REQUIRE(start);
  CHECK(start->next.taking.size() == 1);
  CHECK(start->next.taking.contains(data_of("films")));
}

TEST_CASE_FIXTURE(Home, "unit request: a new writer of left data gets a command for each choice") {
  unit->by_writers = true;
  serve_on(kNuc, kNas);
  make_mail(Fate::kLeft);
  UnitCandidate wiki{.summary = unit->projects.at("wiki")};
  wiki.summary.items.insert(data_of("mail"));
  const auto obstacles = [&] {
    const ClusterView now_seen = view();
    const UnitChanges changes =
        changes_of(*unit, {{"wiki", wiki}}, project_named(now_seen, unit->name), now_seen, {});
    CHECK(changes.next.projects == unit->projects);
    return changes.added.at("wiki").obstacles;
  };
  REQUIRE(obstacles().size() == 1);
  CHECK(obstacles().front() == Contains("`kith start --on-copy -p mail`"));
  CHECK(obstacles().front() == Contains("`kith move --all -p nas nas`"));
  wiki.summary.read_only = {data_of("mail")};
  CHECK(obstacles().empty());
}

TEST_CASE_FIXTURE(Home, "unit request: an outer item stays whole when its reader leaves") {
  const StorageItem outer{StorageItem::Kind::kPath, "/srv"};
  unit->by_writers = true;
  unit->projects["backup"] = {.items = {outer}, .read_only = {outer}};
  serve_on(kNas, kNuc);
  const ClusterView seen = view();
  HostUnit next = *unit;
  next.projects.erase("backup");
  const auto items = [&] {
    return user_items(settled_unit(*unit, next, project_named(seen, unit->name), seen).items());
  };
  CHECK(items() == std::vector{outer});
  next.excluded = {"/srv/films"};
  CHECK(items() == std::vector{data_of("mail"), data_of("wiki")});
}

TEST_CASE_FIXTURE(Home, "unit request: a deleted entry stays listed while a host has a copy") {
  unit->by_writers = true;
  unit->projects["backup"] = {.items = {data_of("dump")}, .parents = {{"/srv", true}}};
  serve_on(kNas, kNuc);
  HostUnit next = *unit;
  next.projects["backup"].items = next.projects["mail"].items = {};
  next.deleted = {data_of("dump"), data_of("mail")};
  const auto deleted = [&] {
    const ClusterView seen = view();
    return settled_unit(*unit, next, project_named(seen, unit->name), seen).deleted;
  };
  CHECK(deleted() == std::set{data_of("dump")});
  for (auto& [node, doc] : docs) doc.copies.erase(data_of("dump"));
  CHECK(deleted().empty());
}

TEST_CASE_FIXTURE(Home, "unit status: a first copy shows its progress, or what holds it up") {
  make_mail(Fate::kFirstCopy);
  mail_link().current_at = Instant::min();
  mail_link().total_bytes = 100;
  CHECK(troubled().state == ProjectState::kSyncing);
  CHECK(troubled().summary() == Contains("Until it ends, a failover would leave it on nas"));
  CHECK_FALSE(host().lag);
  REQUIRE(host().copying);
  CHECK(host().copying->total_bytes == 100);
  CHECK_FALSE(host().members.at(1).copying);
  docs[kNuc].troubles[mail().items.front().name] = "cannot fetch image i of mail: no route";
  CHECK(troubled().summary() == "is at risk: nuc reports: cannot fetch image i of mail: no route");
  CHECK_FALSE(host().copying);
}

TEST_CASE_FIXTURE(Home, "unit status: a first copy that stalls stays in the host's total") {
  for (PartFate& part : set.fates) part.state = Fate::kFirstCopy;
  for (CopyLink& link : copier.links) link.current_at = Instant::min(), link.total_bytes = 100;
  mail_link().error = "connection reset";
  REQUIRE(host().copying);
  CHECK(host().copying->total_bytes == 200);
}

TEST_CASE_FIXTURE(Home, "unit status: a project has no lag without a copy, or without a date") {
  make_mail(Fate::kLeft);
  REQUIRE(troubled().lag == 12min);
  SUBCASE("only its definition is there") {
    copier.copies.erase(data_of("mail"));
    docs[kNas].copies.erase(data_of("mail"));
  }
  SUBCASE("no round has dated it") {
    copier.copies[data_of("mail")].taken = {};
    for (const CopyLag& one : copy_lags(copier, kNas, now)) CHECK(one.lag <= 12min);
    // No failover may take it for current.
    CHECK(own_copy_lag(copier, data_of("mail"), now) > 24h);
  }
  CHECK_FALSE(troubled().lag);
}

TEST_CASE_FIXTURE(Home, "unit status: a taken port is named once") {
  const std::string why = "A program on nuc listens at port 25/tcp";
  make_mail(Fate::kUnfit, why);
  docs[kNuc].unfit[unit->definition("mail")] = refusal_entry("port_taken", why);
  REQUIRE(troubled().objections.size() == 1);
  CHECK(troubled().objections[0].code == "port_taken");
  CHECK(troubled().objections[0].text ==
        "mail cannot follow, so a failover would leave it on nas. " + why);
}

TEST_CASE_FIXTURE(Home, "unit status: a project without a verdict is not protected yet") {
  docs[kNuc].unfit[unit->definition("mail")] = kNoVerdict;
  CHECK(troubled().state == ProjectState::kSyncing);
  CHECK(troubled().objections.at(0).code == "project_untested");
}

TEST_CASE_FIXTURE(Home, "unit status: other trouble with a copy stays in its project") {
  SUBCASE("a path that does not answer") {
    unit->projects["mail"].trouble = "/srv/mail" + std::string(kSilentPath);
    CHECK(troubled().summary() == Contains("is at risk: mail is not being copied"));
  }
  SUBCASE("a slow copy") {
    mail_link().slowed = "it has too many folders";
    CHECK(troubled().summary() == Contains("copying mail is slow"));
    CHECK(project_symptoms(view()).at(0).local);
  }
  SUBCASE("a link that fails") {
    mail().why = "copying to nuc: no space left";
    CHECK(troubled().summary() == "is at risk: nas reports: copying to nuc: no space left");
  }
  SUBCASE("an image that the standby lacks") {
    unit->projects["mail"].images = {{"postfix", "key"}};
    CHECK(troubled().objections.at(0).code == "image_unconfirmed");
  }
  SUBCASE("a container of the standby in the place of its data") {
    answer.answer.users.push_back({"id", "other", "running", {}, {}, {}, {}});
    answer.answer.users.back().writes = {data_of("mail")};
    CHECK(troubled().objections.at(0).code == "data_in_use");
  }
}

TEST_CASE_FIXTURE(Home, "unit status: a held project is down, with a command for each choice") {
  make_mail(Fate::kHeld, "/srv/mail is gone");
  CHECK(troubled().summary() ==
        "is down: mail cannot run on nas: /srv/mail is gone. Once that is repaired, it starts by "
        "itself. To start it on the copy on nuc instead, run `kith move --all -p nas nuc && "
        "kith start --on-copy -p mail`. To go on without that folder, run `kith protect --all "
        "--exclude /srv/mail` on nas. To end its protection, run `kith protect --all --skip "
        "mail` on nas");
  unit->all = false;
  CHECK(troubled().summary() == Contains("`kith protect --in-place -p wiki --skip mail`"));
  CHECK(plan_drill(project_named(view(), "host-nas"), view()).error().message ==
        Contains("mail cannot run on nas"));
  CHECK(on_copy_host("mail", view()).error().message ==
        Contains("it was not left on another host"));
  CHECK(move_outlook(storage(), set, kNuc, Mode::kCarry).stays.at("mail") ==
        "mail stays on nas and does not run, because its data cannot be used: /srv/mail is gone");
}

TEST_CASE_FIXTURE(Home, "unit status: a left project is down until it starts on its copy") {
  serve_on(kNuc, kNas);
  make_mail(Fate::kLeft);
  CHECK(troubled().summary() ==
        "is down: mail was left on nas, which has its newest data. It starts when the projects "
        "move there, as by `kith move --all -p nas nas`. To start it on the copy on nuc, "
        "which is 12 min old, run `kith start "
        "--on-copy -p mail`");
  CHECK(troubled().data_on == "nas");
  CHECK(project_symptoms(view()).at(0).code == "project_left");
  CHECK(left_projects_text(set) == "mail was left on another host, and does not run");
  CHECK(move_outlook(storage(), set, kNas, Mode::kCarry).stays.empty());
  CHECK(on_copy_host("wiki", view()).error().code == ErrorCode::kConflict);
  CHECK(on_copy_host("blog", view()).error().code == ErrorCode::kNotFound);

  const auto whole = plan_on_copy("mail", view());
  REQUIRE(whole);
  CHECK(Json::parse(whole->json).at("age_ms") == 12 * 60'000);

  docs[kNuc].copies.erase(data_of("mail"));
  const ClusterView seen = view();
  const auto start = plan_on_copy("mail", seen);
  REQUIRE(start);
  const Taking taking{kNuc, 7, true};
  CHECK(start->next.taking == std::map<StorageItem, Taking>{{unit->definition("mail"), taking},
                                                            {data_of("mail"), taking}});
  CHECK(start->next.projects.at("mail").starting);
  CHECK(Json::parse(start->json).at("empty") == Json::array({"/srv/mail"}));
  CHECK(Json::parse(start->json).at("age_ms").is_null());

  docs[kNuc].copies.erase(unit->definition("mail"));
  CHECK(plan_on_copy("mail", view()).error().message == Contains("no record of its containers"));
  CHECK(troubled().summary().ends_with("No other host has a complete copy"));
}

TEST_CASE_FIXTURE(Home, "unit status: a start on a copy goes by the newest rehearsal") {
  serve_on(kNuc, kNas);
  make_mail(Fate::kLeft);
  CHECK(Json::parse(on_copy_rehearsal("mail", view())).at("copies") == Json::array({"mail"}));
  CHECK(plan_on_copy("mail", view(), R"({"mail":"Its port is taken"})").error().message ==
        Contains("nothing was changed. Its port is taken"));
  unit->projects["mail"].trouble = "Its port is taken";
  CHECK(troubled().summary() == Contains("nuc cannot run it now. Its port is taken"));
  CHECK_FALSE(plan_on_copy("mail", view()));
  CHECK(plan_on_copy("mail", view(), R"({"mail":""})")->next.projects.at("mail").trouble == "");
}

TEST_CASE_FIXTURE(Home, "unit status: a left project's copy is named on whichever host") {
  make_mail(Fate::kLeft);
  // A new machine has replaced nas, and only nuc has a copy.
  NodeEntry old = test::make_node(10, "nas");
  old.view.liveness = Liveness::kDead;
  mail().host = old.view.id;
  SUBCASE("the old one was removed") {}
  SUBCASE("it is still listed") {
    nodes.push_back(old);
    docs[old.view.id] = {old.view.id, "nas"};
  }
  for (const StorageItem& item : mail().items) {
    docs[kNuc].copies[item] = docs[kNas].copies[item];
    docs[kNas].copies.erase(item);
  }
  const auto said = [&] { return host().members.at(0).objections.at(0).text; };
  CHECK(said() ==
        "mail has its newest data on no host of the cluster. To start it on the copy on nuc "
        "instead, run `kith move --all -p nas nuc && kith start --on-copy -p mail`");
  CHECK(plan_on_copy("mail", view()).error().message == Contains(said()));
  nodes.at(1).view.liveness = Liveness::kDead;
  CHECK(said().ends_with("nuc has a copy, and is down"));
  docs[kNuc].copies.erase(unit->definition("mail"));
  CHECK(said() == Contains("To give it up"));
}

TEST_CASE_FIXTURE(Home, "unit status: the host's objections name a project that needs its owner") {
  std::string stuck = "mail";
  SUBCASE("unfit") make_mail(Fate::kUnfit, "Its port is taken");
  SUBCASE("left") make_mail(Fate::kLeft);
  SUBCASE("the standby keeps trying to fetch its image") {
    make_mail(Fate::kFirstCopy);
    stuck = "";
    docs[kNuc].unfit[unit->definition("mail")] = refusal_entry(kImageRefusal, "no image");
  }
  SUBCASE("a first copy ends by itself") {
    make_mail(Fate::kFirstCopy);
    stuck = "";
  }
  const Json objections = to_json(host()).at("objections");
  REQUIRE_FALSE(objections.empty());
  for (const Json& one : objections) CHECK(one.value("stuck", "") == stuck);
}

TEST_CASE_FIXTURE(Home, "unit status: a project that stays behind names its host") {
  unit->behind = {{"films", "It is too large"}, {"gpu", "It uses a GPU"}};
  unit->behind_on["gpu"] = kNuc;
  CHECK(host().members.at(2).data_on == "nas");
  CHECK(host().members.at(3).data_on == "nuc");
  CHECK(host().members.at(3).objections.at(0).text.starts_with("gpu on nuc is not protected"));
}

TEST_CASE_FIXTURE(Home, "unit status: without fates, all projects share one lag") {
  unit->anchored = false;
  serve_on(kNas, kNuc);
  set.fates.clear();
  mail_link().current_at = now.mono - 40s;
  CHECK(host().members.at(1).state == ProjectState::kAtRisk);
  CHECK(host().members.at(1).fate.empty());
}

TEST_CASE_FIXTURE(Home, "unit moves: a promotion names what it leaves, and a move what gives way") {
  docs[kNas].copies[data_of("mail")].standbys[kNuc] = StandbyState::kStale;
  make_mail(Fate::kTooOld);
  const MoveOutlook promotion = move_outlook(storage(), set, kNuc, Mode::kPromote);
  CHECK(promotion.staying == mail().items);
  CHECK(promotion.stays.size() == 1);
  CHECK(promotion.stays.at("mail") == Contains("because its copy on nuc is too old"));
  docs[kNuc].ignored = {{data_of("wiki"), "/srv/wiki"}};
  const MoveOutlook move = move_outlook(storage(), set, kNuc, Mode::kCarry);
  CHECK(move.stays.empty());
  CHECK(move.displaced == std::vector<std::string>{"/srv/wiki"});
  set.heir = kNuc;
  set.inherits = set.fates.back().items;
  CHECK(left_projects(set) == std::vector<std::string>{"mail"});
}

TEST_CASE_FIXTURE(Home, "unit moves: a move leaves an unfit project only if its user names it") {
  CHECK(projects_to_leave(set, docs[kNuc]).empty());
  make_mail(Fate::kUnfit, "nuc cannot fetch image i");
  const std::set<std::string> leaves = projects_to_leave(set, docs[kNuc]);
  CHECK(leaves == std::set<std::string>{"mail"});
  CHECK(unfit_part(set, &docs[kNuc], {"wiki"}) == Contains("mail cannot follow"));
  CHECK(unfit_part(set, &docs[kNuc], leaves) == "");
  const MoveOutlook outlook = move_outlook(storage(), set, kNuc, Mode::kCarry, leaves);
  CHECK(outlook.staying == mail().items);
  CHECK(outlook.stays.at("mail") == Contains("nuc could not run it. nuc cannot fetch image i"));

  const auto staying = [&] { return std::ranges::count(set.parts(), true, &LinkPart::stays); };
  set.transfer = TransferDoc{set.slot(), {}, kNas, kNuc};
  CHECK(staying() == 0);
  set.transfer->leaves = leaves;
  CHECK(staying() == 1);
  CHECK_FALSE(stays_in_move(set, set.fates.back()));

  docs[kNuc].unfit[unit->definition("wiki")] = "Its port is taken";
  CHECK(projects_to_leave(set, docs[kNuc]).empty());
}

TEST_CASE_FIXTURE(Home, "unit moves: an image that does not arrive stops a move, and no failover") {
  serve_on(kNuc, kNas);
  const auto fails_over = [&] {
    const StorageView hosts = storage();
    const StorageHosts all(hosts);
    return inherited_items(all, *all.find(kNas), false, set, set.items) == set.items;
  };
  std::string& verdict = docs[kNas].unfit[unit->definition("mail")];
  verdict = refusal_entry(kImageRefusal, "nas cannot fetch image i");
  CHECK(obstacle() == "mail cannot follow. nas cannot fetch image i");
  CHECK(projects_to_leave(set, docs[kNas]) == std::set<std::string>{"mail"});
  CHECK(fails_over());
  verdict = refusal_entry("port_taken", "Its port is taken");
  CHECK_FALSE(fails_over());
}

TEST_CASE_FIXTURE(Home, "homecoming: it waits with the reason while the verdict objects") {
  serve_on(kNuc, kNas);
  CHECK(obstacle() == "");
  std::string expected;
  SUBCASE("a first copy") {
    make_mail(Fate::kFirstCopy);
    expected = "the copy of mail on nas is not complete";
  }
  SUBCASE("no verdict") {
    docs[kNas].unfit[unit->definition("mail")] = kNoVerdict;
    expected = "nas has yet to test mail with its Docker";
  }
  SUBCASE("a failing gate") {
    docs[kNas].unfit[unit->anchor()] = "the gate is gone";
    expected = "on nas, the gate is gone";
  }
  SUBCASE("files of the home") {
    docs[kNas].ignored = {{data_of("mail"), "/srv/mail"}};
    expected = "nas has files of its own in /srv/mail. Move them away there";
  }
  SUBCASE("a document from before the failure") {
    docs[kNas].copies[unit->anchor()].copy.role = CopyRole::kPrimary;
    expected = "nas has not answered yet";
  }
  CHECK(obstacle() == expected);
  CHECK(host().away == Contains("Their return waits, because " + expected));
  unit->anchored = false;
  CHECK(obstacle() == "");
}

TEST_CASE_FIXTURE(Home, "homecoming: status suggests no move that would be refused") {
  serve_on(kNuc, kNas);
  make_mail(Fate::kUnfit, "Its port is taken");
  CHECK(obstacle() == "mail cannot follow. Its port is taken");
  CHECK(host().away.ends_with("They cannot return, because " + obstacle() +
                              ". To bring the others back, run `kith move --all -p nas nas`"));
  docs[kNas].unfit[unit->definition("wiki")] = "Its port is taken too";
  CHECK(host().away.find("kith move") == std::string::npos);
}

TEST_CASE_FIXTURE(Home, "homecoming: what does not run here, or stays in place, is no obstacle") {
  serve_on(kNuc, kNas);
  docs[kNas].ignored = {{data_of("mail"), "/srv/mail"}};
  SUBCASE("left") {
    make_mail(Fate::kLeft);
  }
  SUBCASE("held") {
    make_mail(Fate::kHeld, "its disk is gone");
  }
  SUBCASE("only read") {
    docs[kNas].copies[data_of("mail")].copy.at_own_path = true;
  }
  CHECK(obstacle() == "");
}

TEST_CASE_FIXTURE(Home, "homecoming: a move for a lost link is undone once the link is back") {
  serve_on(kNuc, kNas);
  TransferDoc move;
  move.to = kNuc;
  CHECK(moved_on_purpose(set, &move, docs[kNuc]));
  move.for_link = true;
  CHECK_FALSE(moved_on_purpose(set, &move, docs[kNuc]));
  set.unlinked[kNas] = *Ipv4::parse("192.168.1.50");
  CHECK(obstacle() == "nas has no working link in the subnet of 192.168.1.50");
  CHECK(host().away == "");
}

TEST_CASE_FIXTURE(Home, "lost link: a project that cannot follow holds back no other") {
  make_mail(Fate::kUnfit, "Its port is taken");
  CHECK(find_refuge(set, storage()).host == kNuc);
  CHECK(find_refuge(set, storage()).leaves == std::set<std::string>{"mail"});
}

TEST_CASE_FIXTURE(Home, "lost link: the projects go only to a standby that is ready for them") {
  CHECK(find_refuge(set, storage()).host == kNuc);
  std::string expected;
  SUBCASE("it has no link either") {
    set.unlinked[kNuc] = *Ipv4::parse("192.168.1.50");
    expected = "nuc has no working link";
  }
  SUBCASE("it is drained") {
    nodes.back().view.availability = Availability::kDrain;
    expected = "nuc is down, drained or paused";
  }
  SUBCASE("all projects are unfit") {
    make_mail(Fate::kUnfit, "Its port is taken");
    docs[kNuc].unfit[unit->definition("wiki")] = "Its port is taken too";
    expected = "mail cannot follow";
  }
  SUBCASE("a first copy") {
    make_mail(Fate::kFirstCopy);
    expected = "the copy of mail on nuc is not complete";
  }
  SUBCASE("it lags") {
    set.record.standbys[kNuc] = StandbyState::kLagging;
    expected = "the copy on nuc is not current";
  }
  CHECK(find_refuge(set, storage()).host.none());
  CHECK(find_refuge(set, storage()).obstacle == Contains(expected));
}

TEST_CASE_FIXTURE(Home, "homecoming: it waits until the home is a standby again") {
  serve_on(kNuc, kNas);
  set.record.standbys.clear();
  CHECK(obstacle() == "nas has not answered yet");
}

TEST_CASE_FIXTURE(Home, "homecoming: it is at once if all projects wait at home, but only once") {
  serve_on(kNuc, kNas);
  make_mail(Fate::kLeft);
  Homecoming timing;
  timing.update(set, false, kNas, now.mono);
  CHECK(timing.due() == now.mono + 5min);
  set.fates.pop_back();
  timing.update(set, false, kNas, now.mono);
  CHECK(timing.due() == now.mono);
  timing.begun(now.mono);
  timing.update(set, false, kNas, now.mono);
  CHECK(timing.due() == now.mono + 10min);
}

TEST_CASE_FIXTURE(Home, "homecoming: a short first wait stays short") {
  serve_on(kNuc, kNas);
  unit->return_after = 10s;
  Homecoming timing;
  for (const int seconds : {10, 20, 40, 80, 96, 96}) {
    timing.update(set, false, kNas, now.mono);
    CHECK(timing.due() == now.mono + 1s * seconds);
    timing.begun(now.mono = timing.due());
  }
  timing.update(set, false, kNas, now.mono + 97s);
  CHECK(timing.due() == now.mono + 107s);
  CHECK(Homecoming::memory(5min) == 24h);
  CHECK(Homecoming::memory(24h) == 24h);
}

TEST_CASE_FIXTURE(Home, "unit request: the wait before the way home has limits") {
  const auto asking = [](const Json& wait) {
    return unit_request_from(dump({{"all", true}, {"return_after", wait}}));
  };
  for (const Json& bad : {Json("4s"), Json("25h"), Json("soon"), Json("10"), Json(10)})
    CHECK(asking(bad).error().message == Contains("must be a time from 5s to 24h"));
  CHECK(UnitProposal::begin(*asking("90s"), view())->unit().return_after == 90s);
  unit->return_after = 1h;
  CHECK(UnitProposal::begin(*asking(""), view())->unit().return_after == 1h);
}

TEST_CASE_FIXTURE(Home, "unit request: --no-sync is for the host or one project, and stays") {
  const auto decide = [&](const Json& body) {
    const UnitRequest request = *unit_request_from(to_json(*unit_request_from(dump(body))));
    return UnitProposal::begin(request, view())->decide(view(), {{{kNas, {}}, {kNuc, {}}}, {}});
  };
  using Choices = std::map<std::string, bool>;
  UnitDecision made = decide({{"project", "mail"}, {"sync", false}});
  CHECK(made.plan.unit.sync == Choices{{"mail", false}});
  CHECK(made.setting.sync == "auto");
  unit->sync = made.plan.unit.sync;
  made = decide({{"all", true}, {"sync", "true"}});
  CHECK(made.setting.sync == "true");
  CHECK(Json::parse(made.json)["project_sync"] == Json{{"mail", false}});
  auto config = std::make_shared<DataDoc>(*setting.doc);
  config->labels[kProtectionLabel] = to_json(made.setting);
  setting.doc = config;
  CHECK(decide({{"all", true}}).setting.sync == "true");
  CHECK(decide({{"project", "mail"}}).plan.unit.sync == unit->sync);
  CHECK(decide({{"project", "mail"}, {"sync", "auto"}}).plan.unit.sync.empty());
  CHECK(changes_of(*unit, {}, project_named(view(), unit->name), view(), {}).next.sync ==
        unit->sync);
  for (const Json& bad : {Json("no"), Json(0)})
    CHECK(unit_request_from(dump({{"all", true}, {"sync", bad}})).error().message ==
          Contains(dump(bad) + " must be true, false or auto"));
}

TEST_CASE_FIXTURE(Home, "unit request: a plan is made again if the unit has changed meanwhile") {
  const UnitProposal proposal = *UnitProposal::begin({.all = true}, view());
  CHECK_FALSE(proposal.is_outdated(view()));
  unit->projects["mail"].starting = true;
  CHECK(proposal.is_outdated(view()));
  CHECK_FALSE(UnitProposal::begin({.all = true}, view())->is_outdated(view()));
}

TEST_CASE_FIXTURE(Home, "unit request: a shared address is the reason for a silent standby") {
  ClusterView seen = view();
  seen.status = [] {
    StatusReport report;
    report.warn_here("address_shared", "10.0.2.15", "both have 10.0.2.15");
    return report;
  };
  const UnitProposal proposal = *UnitProposal::begin({.all = true}, seen);
  SurveyOutcome survey{{{kNas, {}}}, {{kNuc, "is down"}}};
  CHECK(proposal.decide(seen, survey).refusals == std::vector<std::string>{"both have 10.0.2.15"});
  survey = {{{kNas, {}}, {kNuc, {}}}, {}};
  CHECK(proposal.decide(seen, survey).refusals.empty());
  seen.nodes.back().address.host = "10.0.2.15";
  CHECK(proposal.decide(seen, survey).refusals.size() == 1);
}

TEST_CASE_FIXTURE(Home, "unit follower: a project that stays behind has the latest refusal") {
  unit->behind = {{"gpu", "CDI is off. It has no room"}};
  unit->accepted = {"gpu"};
  const UnitCandidates found = {{"gpu", {.created = now.wall, .lasts = true}}};
  UnitFollower follower;
  const auto reason_after = [&](const std::string& refusal) {
    follower.note_rehearsal({{"gpu", refusal}});
    return follower.begin(*unit, found, unit->task, {}, view())->changes.next.behind.at("gpu");
  };
  CHECK(reason_after("CDI is off") == "CDI is off. It has no room");
  CHECK(reason_after("Docker does not know the device") == "Docker does not know the device");
}

TEST_CASE_FIXTURE(Home, "unit follower: without a standby, new data is listed after all") {
  nodes.back().view.liveness = Liveness::kDead;
  unit->unfit["mail"] = "No standby has answered";
  UnitCandidates found = {{"mail", {.summary = unit->projects.at("mail"), .lasts = true}}};
  found.at("mail").summary.items.insert(data_of("spool"));
  UnitFollower follower;
  const auto ask = [&] { return follower.begin(*unit, found, unit->task, {}, view()).value(); };
  const auto decide = [&] { return follower.decide(ask(), {{{kNas, {}}}, {}}, view()).value(); };
  SUBCASE("its edit has met another one")(void) decide();
  SUBCASE("this host has refused it for a moment") {
    found.at("mail").obstacles = {"It does not answer"};
    *unit = decide();
    found.at("mail").obstacles = {};
    now.mono += 30s;
  }
  *unit = decide();
  CHECK(unit->projects.at("mail").items.contains(data_of("spool")));
  CHECK(ask().changes.added.empty());
}

TEST_CASE_FIXTURE(Home, "unit follower: a new home keeps the projects that it had before") {
  using Names = std::set<std::string>;
  unit->origin = kNuc;
  unit->skipped = {"films"};
  unit->behind = {{"gpu", "It uses a GPU"}};
  unit->accepted = {"gpu"};
  UnitCandidates found = {{"camera", {.lasts = true}}, {"new", {.created = {20}, .lasts = true}}};
  const auto changes = [&] {
    const ClusterView seen = view();
    return changes_of(*unit, found, project_named(seen, unit->name), seen, {10});
  };
  const UnitChanges first = changes();
  CHECK(first.next.skipped == Names{"camera", "films"});
  CHECK(first.next.behind_on.at("gpu") == kNuc);
  CHECK(first.next.accepted == Names{"gpu"});
  CHECK(first.added.size() == 1);
  CHECK(first.added.contains("new"));

  // From then on it is like any home.
  *unit = first.next;
  found["later"] = {.lasts = true};
  CHECK(changes().added.contains("later"));
  CHECK_FALSE(changes().added.contains("camera"));
}

TEST_CASE_FIXTURE(Home, "unit plan: a partner that is gone is not named by its ID") {
  const std::string id(64, 'a');
  const UnitCandidates added = {{"mail", {.summary = unit->projects.at("mail"), .partners = {id}}}};
  const SurveyOutcome survey{{{kNas, {}}, {kNuc, {}}}, {}};
  const std::string why = plan_unit(*unit, added, {kNuc}, view(), survey).unit.unfit.at("mail");
  CHECK(why.ends_with("Recreate mail"));
  CHECK(why.find(id) == std::string::npos);
}

// --- What the owner is told ----------------------------------------------------------------------

struct Owner : Home {
  std::vector<ActionRecord> records;

  [[nodiscard]] ProtectedHost told(const ClusterView& seen) const {
    const auto clock = [&](WallTime at) {
      return "T" + std::to_string((at.ms - now.wall.ms) / 1000);
    };
    const Json sent = Json::array({to_json(describe_protected_hosts(seen, records, clock).at(0))});
    return protected_hosts_from(sent).at(0);
  }
  [[nodiscard]] ProtectedHost told() const { return told(view()); }
  void fail_over() {
    serve_on(kNuc, kNas);
    nodes.front().view.liveness = Liveness::kDead;
    docs[kNuc].copies[unit->anchor()].copy.lineage.branches.front().id = 5;
    records = {{FailoverRecord::name(unit->name), kNuc,
                to_json(FailoverRecord{service.doc.id, 5, "nas", now.wall.ms - 60'000, 900})}};
  }
  /// No task runs, and the last one has stopped on that host.
  [[nodiscard]] ClusterView idle_since(const NodeId& node, Duration time) const {
    ClusterView out = view();
    TaskRecord& task = out.tasks.front() = test::make_task(service.doc, 1, node);
    task.state = task.desired = TaskState::kShutdown;
    task.since = {now.wall.ms - time / 1ms};
    return out;
  }
};

TEST_CASE_FIXTURE(Owner, "owner: a project has only its own findings, lag and containers") {
  CHECK(told().story == "");
  CHECK(told().outlook == "automatic, from nas to nuc");
  make_mail(Fate::kUnfit, "Its port is taken");
  unit->projects["wiki"].not_up["wiki"] = Ailment::kUnhealthy;
  const ProtectedHost host = told();
  CHECK(host.risks.empty());
  CHECK(host.outlook == "automatic, from nas to nuc. It would leave mail on nas");
  REQUIRE(host.projects.at(0).findings.size() == 1);
  CHECK(host.projects[0].findings[0].text == Contains("Its port is taken"));
  CHECK(host.projects[0].state == "up");
  CHECK(host.projects.at(1).state == "degraded");
  CHECK(host.projects[1].lag_ms == 1000);
  CHECK(host.projects[1].containers.at(0).name == "wiki");
}

TEST_CASE_FIXTURE(Owner, "owner: an asynchronous project says why, and is protected all the same") {
  ClusterView seen = view();
  seen.status = [&] {
    StatusReport report;
    report.sync = {{"mail", set.name(), {{}, AsyncCause::kSlowRounds}, "why"},
                   {"wiki", "other.1", {{}, AsyncCause::kOff}},
                   {"wiki", set.name(), {{}, AsyncCause::kNone}}};
    return report;
  };
  const ProtectedHost host = told(seen);
  CHECK(host.projects.at(0).sync.value().text == "why");
  CHECK(host.projects[0].findings.empty());
  CHECK(host.projects[0].protection == "protected");
  CHECK(host.projects.at(1).sync.value().synchronous);
  const ProjectStatus whole = project_statuses(seen).at(0);
  CHECK(to_json(whole)["sync"].is_null());
  CHECK(to_json(whole.members.at(0))["sync"]["cause"] == "slow_rounds");
  CHECK_FALSE(told().projects.at(0).sync);
}

TEST_CASE_FIXTURE(Owner, "owner: a project that was stopped is not down with its host") {
  for (auto& [name, project] : unit->projects) project.runs = name == "mail";
  nodes.front().view.liveness = Liveness::kDead;
  ClusterView seen = view();
  seen.tasks.clear();
  const ProtectedHost host = told(seen);
  CHECK(host.projects.at(0).state == "down");
  CHECK(host.projects.at(1).state == "stopped");
}

TEST_CASE_FIXTURE(Owner, "owner: each failing container of a project is a symptom") {
  unit->projects["wiki"].not_up = {{"cron", Ailment::kUnhealthy}, {"db", Ailment::kRestarting}};
  const ClusterView seen = view();
  const std::vector<Symptom> found = unit_symptoms(project_named(seen, unit->name), seen);
  REQUIRE(found.size() == 2);
  CHECK(found[0].subject == "wiki");
  CHECK(found[1].subject != "wiki");
  CHECK(found[1].text == Contains("container db keeps restarting"));
}

TEST_CASE_FIXTURE(Owner,
                  "owner: a project whose only container has failed is down, and blocks nothing") {
  UnitProject& wiki = unit->projects["wiki"];
  wiki.runs = false;
  wiki.not_up["wiki"] = Ailment::kStopped;
  CHECK(told().projects.at(1).state == "stopped");
  wiki.failures["wiki"] = "has exited with status 1";
  CHECK(told().projects.at(1).state == "down");
  CHECK(told().projects.at(1).containers.at(0).failure == "has exited with status 1");
  const ClusterView seen = view();
  CHECK(unit_symptoms(project_named(seen, unit->name), seen).at(0).text ==
        Contains("wiki is down, because container wiki has exited with status 1"));
  CHECK(project_statuses(seen).at(0).objections.empty());
  CHECK(unit_project_objections(project_named(seen, unit->name), "wiki", seen).empty());
  wiki.containers.insert("db");
  CHECK(told().projects.at(1).state == "degraded");
}

TEST_CASE("owner: a project that stays behind has the state of its listed containers") {
  const auto state = [](std::vector<ProtectedContainer> containers) {
    ProtectedProject project{.name = "house", .containers = std::move(containers)};
    judge_listed_project(project);
    return project.state;
  };
  const ProtectedContainer runs{.name = "a", .state = "running"};
  const ProtectedContainer failed{.name = "b", .state = "exited", .status = "Exited (1) 2 s ago"};
  const ProtectedContainer ended{.name = "c", .state = "exited", .status = "Exited (143) 2 s ago"};
  CHECK(state({}) == "");
  CHECK(state({runs, ended}) == "up");
  CHECK(state({runs, failed}) == "degraded");
  CHECK(state({failed, ended}) == "down");
  CHECK(state({ended}) == "stopped");
  CHECK(state({{.name = "a", .state = "running", .health = "starting"}}) == "starting");
}

TEST_CASE_FIXTURE(Owner, "owner: a host that has announced its shutdown did not go down") {
  fail_over();
  nodes.front().info->shuts_down = true;
  CHECK(told().story.starts_with("nas was shut down at T-60. "));
}

TEST_CASE_FIXTURE(Owner, "owner: a failover is told with its time, its loss and the return") {
  fail_over();
  CHECK(told().lost_host == "nas");
  CHECK(told().story ==
        "nas went down at T-60. Its 2 projects run on nuc, with data from at most 1 s before. "
        "They return 5 min after nas is back");
  records.push_back({ReturnRecord::name(unit->name), kNuc,
                     to_json(ReturnRecord{service.doc.id, 600'000, now.wall.ms + 240'000})});
  CHECK(told().story.ends_with("They return 10 min after nas is back"));
  SUBCASE("the home is back") {
    nodes.front().view.liveness = Liveness::kAlive;
    CHECK(told().story == Contains("nas failed at T-60, and is back. Its 2 projects run on nuc"));
    CHECK(told().story.ends_with(
        "They return in 4 min, at T240. To bring them back now, run `kith move --all nas`"));
    CHECK(told().returns_at_ms == now.wall.ms + 240'000);
  }
  SUBCASE("a project was left") {
    make_mail(Fate::kLeft);
    CHECK(told().story ==
          Contains("mail was left on another host, and does not run. The other projects"));
    CHECK(told().projects.at(0).state == "down");
  }
  SUBCASE("one project had an old copy") {
    records.front().body =
        to_json(FailoverRecord{service.doc.id, 5, "nas", now.wall.ms - 60'000, 40'000});
    CHECK(told().story == Contains("with data from at most 40 s before"));
  }
  SUBCASE("only a proof says that nothing was lost") {
    FailoverRecord record{service.doc.id, 5, "nas", now.wall.ms - 60'000};
    records.front().body = to_json(record);
    CHECK(told().story == Contains("run on nuc, and it is unknown whether writes were lost. "));
    CHECK(told().last_failover.value().loss == "unknown");
    record.lossless = true;
    records.front().body = to_json(record);
    CHECK(told().story == Contains("run on nuc, and no writes were lost. "));
    CHECK(told().last_failover.value().loss == "none");
  }
  SUBCASE("all projects were synchronous") {
    FailoverRecord record{service.doc.id, 5, "nas", now.wall.ms - 60'000, 900};
    record.no_commit = true;
    records.front().body = to_json(record);
    CHECK(told().story == Contains("run on nuc, and no commit was lost. "));
    CHECK(told().last_failover.value().loss == "at_most");
    CHECK(told().last_failover.value().no_commit);
  }
  SUBCASE("a project has stayed behind") {
    unit->behind["house"] = "It uses a device";
    CHECK(told().story.ends_with("nas is back. house is down, because it is not protected"));
    CHECK(told().story == Contains("Its projects run on nuc"));
    CHECK(told().projects.back().state == "down");
    nodes.front().view.liveness = Liveness::kAlive;
    CHECK(told().projects.back().state.empty());
  }
  SUBCASE("a project is stopped") {
    unit->projects["wiki"].not_up["wiki"] = Ailment::kStopped;
    CHECK(told().story == Contains("Its projects run on nuc"));
  }
  SUBCASE("the record is of an earlier turn") {
    docs[kNuc].copies[unit->anchor()].copy.lineage.branches.front().id = 6;
    CHECK(told().story.find("with data from") == std::string::npos);
    CHECK_FALSE(told().last_failover.value().current);
  }
  SUBCASE("the record is unreadable") {
    records.front().body = R"({"service_id": 7, "at_ms": "x"})";
    CHECK_FALSE(told().last_failover);
  }
}

TEST_CASE_FIXTURE(Owner, "owner: without an automatic failover, the command is the guide's") {
  nodes.front().view.liveness = Liveness::kDead;
  set.failover = Failover::kManual;
  set.phase = CopySet::Phase::kHostDown;
  set.waits = {ReasonCode::kPrimaryDown, set.slot(), "nas", {"nas", "nuc", ""}};
  const ProtectedHost host = told(idle_since(kNas, 1s));
  CHECK(host.state == "down");
  CHECK(host.story ==
        Contains("Its 2 projects do not run. If nas is off, run `kith move --all nuc`."));
}

TEST_CASE_FIXTURE(Owner, "owner: a move is no outage, unless it lasts or a host has failed") {
  const TransferDoc move{set.slot(), service.doc.id, kNuc, kNas};
  const auto state_after = [&](Duration time) {
    ClusterView seen = idle_since(kNuc, time);
    seen.placement->storage.transfers = {&move};
    return told(seen).state;
  };
  CHECK(state_after(5s) == "moving");
  CHECK(state_after(3min) == "down");
  nodes.back().view.liveness = Liveness::kDead;
  CHECK(state_after(5s) == "down");
}

TEST_CASE_FIXTURE(Owner, "owner: a listed container has its ports, and only a proxy's routes") {
  ProtectedHost host = told();
  const Json listed =
      Json::parse(R"json([{"Id": "1", "Names": ["/other/db", "/wiki"], "State": "running",
      "Status": "Up 1 hour (unhealthy)", "Image": "wiki:2",
      "Ports": [{"IP": "0.0.0.0", "PublicPort": 81, "PrivatePort": 80, "Type": "tcp"},
                {"IP": "::", "PublicPort": 81, "PrivatePort": 80, "Type": "tcp"}, {"PrivatePort": 9}],
      "Labels": {"traefik.http.routers.w.rule": "Host(`w`)", "caddy.basicauth.me": "secret",
                 "traefik.http.middlewares.a.basicauth.users": "secret"}}])json");
  add_listed_containers(host, "nuc", listed);
  CHECK(host.projects.at(1).containers.at(0).id == "");
  add_listed_containers(host, "nas", listed);
  const ProtectedContainer& wiki = host.projects.at(1).containers.at(0);
  CHECK(wiki.health == "unhealthy");
  REQUIRE(wiki.ports.size() == 1);
  CHECK(wiki.ports[0].published == 81);
  CHECK(wiki.proxy_labels.size() == 1);
  CHECK(dump(to_json(host)).find("secret") == std::string::npos);
}

TEST_CASE("subject: only a protected host has another name, and other commands") {
  for (const char* name : {"host-nas_containers", "host-nas_containers.1"}) {
    const Subject host = Subject::of(name);
    CHECK(host.with_kind() == "protected host nas");
    CHECK(host.whole("host-nas").move_command("nuc") == "`kith move --all -p nas nuc`");
    CHECK(host.tasks_command() == "`kith explain nas`");
    CHECK(host.logs_command() == "`kith logs -p nas`");
  }
  for (const std::string name : {"web.1", "host-nas", "host-nas_web", "my-host-nas_containers.1",
                                 "host-nas_containers2", "nas_containers"}) {
    CHECK(Subject::of(name).with_kind() == "service " + name);
    CHECK(Subject::of(name).move_command("nuc") == "`kith move " + name + " nuc`");
  }
  CHECK(Subject::of_project("host-tools", false).move_command("nuc") ==
        "`kith move --stack host-tools nuc`");
  const HostUnit unit{"host-nas"};
  CHECK(unit.anchor().text() == "kith's own record");
  CHECK(unit.definition("wiki").text() == "kith's record of wiki");
}

TEST_CASE("subject: no reason of a protected host has the name of its service or project") {
  const SlotKey slot{"host-nas_containers", 1, {}};
  for (uint8_t code = 0; code < static_cast<uint8_t>(ReasonCode::kCount); ++code) {
    const Reason reason{static_cast<ReasonCode>(code), slot, "nuc", {"a", "b", "c"}};
    CHECK_MESSAGE(reason.text().find("host-nas") == std::string::npos, reason.text());
  }
  CHECK(Reason{ReasonCode::kNoMajority, slot, "nuc", {"host-nas"}}.text() ==
        Contains("`kith start --alone -p nas` on nuc"));
  CHECK(Reason{ReasonCode::kStandbyUnheard, slot, "nas", {"nuc"}}.text() ==
        Contains("`kith move --all -p nas nas`"));
}

TEST_CASE("subject: the records of operations keep whether they are about a protected host") {
  Operation move{.project = "host-nas", .kind = Operation::Kind::kMove};
  CHECK(move.title() == "the move of host-nas");
  CHECK(to_json(move).find("of_host") == std::string::npos);
  move.of_host = true;
  CHECK(operation_from_json(to_json(move))->title() == "the move of protected host nas");
  RestoreRecord record{
      .project = "host-nas", .snapshot = "1a", .parts = {{"ab", "nas"}}, .of_host = true};
  CHECK(restore_record_from_json(to_json(record))->command() == "kith snapshot restore nas 1a");
  record.member = "wiki";
  CHECK(record.command() == "kith snapshot restore wiki 1a");
}

TEST_CASE_FIXTURE(Owner, "protected host: the story has an update that the failover has undone") {
  fail_over();
  records.front().body = to_json(FailoverRecord{service.doc.id, 5, "nas", 1, 900, {"wiki"}});
  CHECK(told().story == Contains("before. The newest images of wiki had not reached nuc, so the"));
}

TEST_CASE_FIXTURE(Owner, "protected host: a note says that copying fails only with a next step") {
  mail_link().backlog = {Backlog::Cause::kFault};
  CHECK(told().projects.at(0).backlog == Contains("Copying fails. If that lasts, `kith doctor`"));
  mail().why = "copying to nuc: no space left";
  CHECK(told().projects.at(0).backlog == "");
}

TEST_CASE("unit: a version that differs only by the witness holds no choice of the owner") {
  ServiceSpec before;
  before.unit = std::make_shared<const HostUnit>(HostUnit{"host-nas"});
  before.failover = Failover::kMajority;
  ServiceSpec now = before;
  now.failover = Failover::kManual;
  CHECK(have_same_choices(before, now));
  now.labels["io.kith.volume-sync"] = "false";
  CHECK_FALSE(have_same_choices(before, now));
  now.labels.clear();
  HostUnit hurried = *before.unit;
  hurried.sync["wiki"] = false;
  now.unit = std::make_shared<const HostUnit>(hurried);
  CHECK_FALSE(have_same_choices(before, now));
  HostUnit skipping = *before.unit;
  skipping.skipped = {"wiki"};
  now.unit = std::make_shared<const HostUnit>(skipping);
  CHECK_FALSE(have_same_choices(before, now));
}

}  // namespace kith::unit_status_test
