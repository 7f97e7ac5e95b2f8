#pragma once

#include <doctest/doctest.h>

#include "../api/fake_cluster.h"
#include "base/json.h"
#include "failover/homecoming.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "projects/hosts/unit_answer.h"
#include "projects/hosts/unit_follower.h"
#include "projects/hosts/unit_history.h"
#include "projects/hosts/unit_request.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/drill_plan.h"
#include "projects/protection_checks.h"
#include "state/copy_standing.h"
#include "state/host_facts.h"

namespace kith::unit_status_test {

using namespace std::chrono_literals;
using Fate = PartFate::State;
using Mode = TransferDoc::Mode;

inline const NodeId kNas = test::make_node(8, "nas").view.id;
inline const NodeId kNuc = test::make_node(9, "nuc").view.id;

/// Equals each text that has it as a part.
struct Contains {
  std::string part;
  explicit Contains(std::string text) : part(std::move(text)) {}
  friend bool operator==(const std::string& text, const Contains& wanted) {
    return text.find(wanted.part) != std::string::npos;
  }
};

inline StorageItem data_of(const std::string& project) {
  return {StorageItem::Kind::kPath, "/srv/" + project};
}

/// The home nas has mail and wiki. One of the two hosts serves, and the other is a current standby.
struct Home {
  Now now{Instant(100h), {1'800'000'000'000}};
  std::vector<NodeEntry> nodes = {test::make_node(8, "nas"), test::make_node(9, "nuc")};
  std::shared_ptr<HostUnit> unit =
      std::make_shared<HostUnit>(HostUnit{"host-nas", kNas, true, true});
  ServiceEntry service = test::make_service(unit->service(), unit_spec(*unit));
  DataEntry setting;
  std::map<NodeId, CopiesDoc> docs = {{kNas, {kNas, "nas"}}, {kNuc, {kNuc, "nuc"}}};
  CopierFacts copier;
  HostAnswer answer{{.host = std::make_shared<HostFacts>()}, now.mono};
  PlacementView placement;
  Ring ring{placement};
  Assignment assignment;
  StoragePlan plan{{}, {}, {{.members = {{unit->service(), 1, {}}}}}};
  CopySet& set = plan.copy_sets.front();
  NodeId standby;

  Home() {
    for (const char* name : {"mail", "wiki"})
      unit->projects[name] = {.containers = {name}, .items = {data_of(name)}, .runs = true};
    auto config = std::make_shared<DataDoc>();
    config->name = protection_config_name(unit->name);
    config->labels = {{kProtectedStackLabel, unit->name},
                      {kProtectionLabel, to_json(Protection{.directory = {}, .home = "nas"})}};
    setting.doc = config;
    service.doc.spec.labels[kProtectedLabel] = "{}";
    answer.answer.host->gate_proven = true;
    serve_on(kNas, kNuc);
  }

  void serve_on(const NodeId& primary, const NodeId& other) {
    standby = other;
    set = {.phase = CopySet::Phase::kServing, .members = set.members, .items = unit->items()};
    set.policy = {.count = 2, .interval = 1s, .project = unit->name, .unit = unit};
    set.failover = Failover::kMajority;
    set.since = {1};
    set.home = "nas";
    set.primary = set.host = primary;
    set.candidates = {other};
    set.record.standbys = {{other, StandbyState::kCurrent}};
    unit->task = test::make_task(service.doc, 1, primary).id;
    for (const StorageItem& item : set.items) {
      docs[primary].copies[item] = {.copy = {CopyRole::kPrimary}, .standbys = set.record.standbys};
      docs[primary].copies[item].copy.lineage.branches.resize(2);
      docs[other].copies[item] = {.copy = {CopyRole::kStandby}};
      docs[other].copies[item].copy.round = 1;
    }
    copier.links.clear();
    for (const UnitPart& one : unit->parts()) {
      copier.links.push_back({.items = one.items, .peer = other, .sends = true});
      copier.links.back().current_at = now.mono - 1s;
      copier.links.back().part = true;
      if (!is_anchor(one.items.front()))
        set.fates.push_back(
            {one.items, one.projects, Fate::kProtected, {}, {}, {other}, one.readers});
    }
  }

  PartFate& mail() { return set.fates.front(); }
  CopyLink& mail_link() { return copier.links.front(); }
  void make_mail(Fate state, const std::string& why = {}) {
    mail() = {mail().items, mail().projects, state, {}, why, {}, mail().readers};
    if (state == Fate::kLeft || state == Fate::kUnfit) mail().host = standby;
    if (state == Fate::kUnfit) docs[standby].unfit[unit->definition("mail")] = why;
    if (state != Fate::kLeft) return;
    set.elsewhere = mail().items;
    for (const StorageItem& item : mail().items) {
      std::erase(set.items, item);
      std::swap(docs[kNas].copies[item], docs[kNuc].copies[item]);
      docs[standby].copies[item].copy.rank.generation = 7;
      copier.copies[item] = docs[set.primary].copies[item].copy;
      copier.copies[item].taken = {now.wall.ms - 12 * 60'000};
    }
  }

  [[nodiscard]] StorageView storage() const {
    StorageView out;
    for (const NodeEntry& node : nodes)
      out.hosts.push_back(
          {.id = node.view.id, .node = &node.view, .copies = &docs.at(node.view.id)});
    return out;
  }
  [[nodiscard]] ClusterView view() const {
    ClusterView out{.self = set.primary, .now = now, .nodes = nodes, .services = {service}};
    out.tasks = {test::make_task(service.doc, 1, set.primary)};
    out.configs = {setting};
    out.placement.emplace(FailoverInput{placement, ring, assignment, storage(), plan});
    out.copier = &copier;
    out.evidence = [this](const NodeId&) { return &answer; };
    out.status = [this] {
      StatusReport report;
      for (const CopyLag& one : copy_lags(copier, set.primary, now))
        report.copies.push_back({one.item.name, docs.at(one.node).name, one.lag});
      return report;
    };
    return out;
  }
  [[nodiscard]] ProjectStatus host() const { return project_statuses(view()).at(0); }
  /// Of mail. Whatever happens to that, wiki is protected and the host is not.
  [[nodiscard]] ProjectStatus troubled() const {
    const ProjectStatus all = host();
    CHECK(all.members.at(1).summary() == "is protected");
    CHECK(all.members.at(1).lag == 1s);
    CHECK(all.state > ProjectState::kManual);
    return all.members.at(0);
  }
  [[nodiscard]] std::string obstacle() const {
    return way_home_obstacle(set, nodes.front().view, docs.at(kNas));
  }
};

}  // namespace kith::unit_status_test
