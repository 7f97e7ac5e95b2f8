#include "fake_restores.h"

#include <algorithm>

#include "base/json.h"
#include "fake_calls.h"
#include "node/edits/edit_operations.h"
#include "snapshots/definitions.h"
#include "snapshots/plan.h"
#include "snapshots/restore_scope.h"

namespace kith::sim {
namespace {

using RestorePhase = RestoreRecord::Phase;

constexpr Duration kDownloadTakes = std::chrono::seconds(1);
constexpr Duration kImagesTake = std::chrono::milliseconds(200);
constexpr Duration kToReachStandbys = std::chrono::seconds(5);

/// A cluster with a protected host has no other set.
const CopySet* set_with(const Node& node, const StorageItem& item) {
  for (const CopySet& set : node.work().storage().copy_sets)
    if (set.policy.unit || std::ranges::count(set.all_items(), item) != 0) return &set;
  return nullptr;
}

RestoreDocuments replacing(Backup documents) {
  return {.backup = std::make_shared<const Backup>(std::move(documents)),
          .force = true,
          .replace = true};
}

}  // namespace

void FakeRestores::take_snapshot(size_t host, const std::string& project) {
  const auto taken = definitions_of(world_.host(host).node().backup(), project);
  RestoreSource& source =
      snapshots_[project] = {*ParsedDefinitions::parse(read_definitions(taken->json)->documents),
                             {{.trees = {{data_of(project)}}}}};
  for (auto& [name, service] : source.definitions.services) {
    const std::string& image = service.spec.image;
    service.spec_json.replace(service.spec_json.find(image), image.size(),
                              with_digest(ImageName::parse(image).repository + ":1"));
    service.spec = *parse_service_spec(service.spec_json);
  }
}

Result<std::vector<StorageItem>> FakeRestores::take_unit_snapshot(size_t host,
                                                                  const std::string& unit) {
  const Node& node = world_.host(host).node();
  const ClusterView view = node.view(world_.host(host).now());
  const ServiceDoc& doc = project_named(view, unit).services.front()->doc;
  const SnapshotPlan planned = plan_snapshot(
      {view.placement->storage, view.placement->plan, Quorum::kMajority, unit, {&doc}, view.tasks});
  if (!planned.obstacle.empty()) return fail(planned.obstacle);
  const PlannedPart& part = planned.parts.front();
  PartContents contents{.read_only = part.read_only};
  const auto is_missing = [&](const StorageItem& item) {
    return copiers_.disk(host).in_place(item) == nullptr;
  };
  // The copier's checkpoint leaves out all of a part that lacks one item.
  std::set<StorageItem> left_out;
  for (const UnitPart& one : doc.spec.unit->parts())
    if (std::ranges::any_of(one.items, is_missing))
      left_out.insert(one.items.begin(), one.items.end());
  std::vector<StorageItem> out;
  for (const auto* items : {&part.items, &part.if_small, &part.if_local})
    for (const StorageItem& item : *items)
      if (!is_missing(item) && !left_out.contains(item))
        contents.trees.push_back({out.emplace_back(item)});
  const auto taken = definitions_of(node.backup(), unit);
  snapshots_[unit] = {*ParsedDefinitions::parse(read_definitions(taken->json)->documents),
                      {contents}};
  return out;
}

RestoreRecord FakeRestores::latest(size_t host, const std::string& project) const {
  return restore_records(action_records(world_.host(host).node().documents(), kRestoreAction),
                         world_.host(host).now().wall)[project];
}

RestoreSource FakeRestores::source_of(const RestoreRecord& record) const {
  return snapshots_.at(record.project).without_spared(record);
}

std::vector<StorageItem> FakeRestores::items_of(const RestoreRecord& record) const {
  const RestoreSource source = source_of(record);
  std::vector<StorageItem> out;
  for (const DataTree& tree : source.parts.front().trees) out.push_back(tree.item);
  return out;
}

RestoreSite FakeRestores::site(size_t host, const std::string& project) const {
  const Node& node = world_.host(host).node();
  const std::vector<NodeEntry> nodes = node.nodes(world_.host(host).now());
  RestoreSite out{node.self(), *ParsedDefinitions::parse(node.backup().contents())};
  for (const NodeEntry& one : nodes) out.nodes.push_back(one.view);
  out.sets = node.work().storage().copy_sets;
  out.storage = {node.catalog().storage().begin(), node.catalog().storage().end()};
  out.copies = {node.catalog().copies().begin(), node.catalog().copies().end()};
  out.witnessed = is_witnessed(project, nodes, node.services());
  return out;
}

Result<Operation> FakeRestores::plan(size_t host, const std::string& project,
                                     const std::string& member) {
  RestoreSite here = site(host, project);
  const RestoreSource& source = snapshots_.at(project);
  const RestoreRecord wanted{.project = project,
                             .id = "attempt" + std::to_string(++attempts_),
                             .snapshot = "1a2b3c4d",
                             .parts = {{"1a2b3c4d", "n1"}},
                             .member = member,
                             .of_host = !member.empty()};
  if (!member.empty()) here.survey[here.self] = answer(host, restore_question(source));
  const auto planned = plan_project_restore(wanted, source, here);
  if (!planned) return fail(planned.error());
  shown = planned->lines;
  Operation out{.project = project, .kind = Operation::Kind::kRestore};
  for (const auto& [name, service] : source.definitions.services) out.services.push_back(name);
  RestoreOrder& order = out.restore;
  order.running = out.services;
  order.reader = here.self.docker_id();
  order.earlier = latest(host, project);
  order.record = planned->record;
  order.record.serial = order.earlier.serial;
  order.record.mixed = order.earlier.holds();
  if (planned->promote.empty()) return out;
  out.move = {here.node(planned->promote)->id, planned->promote};
  ++order.record.decisions;
  return out;
}

void FakeRestores::take(size_t host, const op::RestoreCall& call, const Reply& reply) {
  const RestoreRecord& record = call.record;
  const Attempt attempt{host, record.id};
  if (call.step == "download") return reply(download(host, record));
  if (call.step == "define") return define(host, record, reply);
  if (call.step == "claim")
    for (const StorageItem& item : items_of(record))
      if (set_with(world_.host(host).node(), item)->policy.unit->taking.contains(item))
        return reply(fail(ErrorCode::kUnavailable, "the copier has not taken on the data yet"));
  if (call.step == "read" || call.step == "claim")
    return reply(
        dump({{"decisions", decisions_about(source_of(record), site(host, record.project))}}));
  if (call.step == "replace") {
    const Status done = replace(host, record);
    return done ? await_publication(host, items_of(record).front(), reply)
                : reply(fail(done.error()));
  }
  if (call.step != "cancel") return reply(fail(ErrorCode::kNotFound, "page not found"));
  downloads_.erase(attempt);
  const bool replaced = stages_.contains(attempt) && stages_.at(attempt) == Stage::kInPlace;
  if (!replaced) stages_.erase(attempt);
  reply(dump({{"replaced", replaced}}));
}

void FakeRestores::lose_power(size_t host) {
  std::erase_if(stages_, [&](const auto& one) {
    return one.first.first == host && one.second < Stage::kSynced;
  });
}

bool FakeRestores::is_restored(const Folder& folder) const {
  return std::ranges::find_first_of(folder.writes, marks_) != folder.writes.end();
}

size_t FakeRestores::stages() const {
  return std::ranges::count_if(stages_,
                               [](const auto& one) { return one.second != Stage::kInPlace; });
}

Status FakeRestores::check_current(size_t host, const RestoreRecord& record,
                                   RestorePhase from) const {
  const RestoreRecord last = latest(host, record.project);
  if (last.serial < record.serial)
    return fail(ErrorCode::kUnavailable, "the host has not heard of the restore yet");
  if (last != record || last.phase < from || last.phase > RestorePhase::kReplacing)
    return fail(ErrorCode::kConflict,
                "another command has taken over the restore of " + record.project);
  return {};
}

Result<std::string> FakeRestores::download(size_t host, const RestoreRecord& record) {
  if (const Status current = check_current(host, record, RestorePhase::kDownloading); !current)
    return fail(current.error());
  const Attempt attempt{host, record.id};
  const bool with_data = record.phase == RestorePhase::kDownloading;
  Download& job = downloads_[attempt];
  if (job.life != world_.host(host).lives()) {
    job = {world_.host(host).lives(), world_.now() + (with_data ? kDownloadTakes : kImagesTake)};
    if (with_data) stages_[attempt] = Stage::kFilling;
  }
  if (world_.now() < job.ends) return dump({{"wait", "Downloading"}, {"running", true}});
  if (with_data) stages_[attempt] = Stage::kFilled;
  downloads_.erase(attempt);
  return "{}";
}

/// As DataJobs::check_primary, and the copier.
Status FakeRestores::check_swappable(size_t host, const StorageItem& item) const {
  const Node& node = world_.host(host).node();
  if (!node.synced()) return fail(ErrorCode::kUnavailable, "the agent is starting or stopping");
  const CopySet* set = set_with(node, item);
  if (set == nullptr || (set->host != node.self() && set->primary != node.self()))
    return fail(ErrorCode::kInvalid, "its data is on another host now. Try again");
  if (set->phase != CopySet::Phase::kServing)
    return fail(ErrorCode::kUnavailable, "its data is changing hosts");
  if (copiers_.disk(host).lacks_disk_of(item)) return fail(ErrorCode::kInvalid, "its disk is gone");
  if (copiers_.in_use(host, item)) return fail(ErrorCode::kUnavailable, "a container uses it");
  return refuses ? fail(ErrorCode::kInvalid, item.text() + " is a broken link") : Status{};
}

Status FakeRestores::replace(size_t host, const RestoreRecord& record) {
  if (Status current = check_current(host, record, RestorePhase::kReplacing); !current)
    return current;
  const auto stage = stages_.find({host, record.id});
  if (stage == stages_.end())
    return fail(ErrorCode::kNotFound, "the restored files were discarded. Restore again");
  if (stage->second == Stage::kInPlace) return {};
  if (stage->second == Stage::kFilling)
    world_.violated("operations", "half of a download replaces the data of " + record.project);
  stage->second = Stage::kSynced;
  const std::vector<StorageItem> items = items_of(record);
  for (const StorageItem& item : items)
    if (Status possible = check_swappable(host, item); !possible) return possible;
  stage->second = Stage::kInPlace;
  const CopySet& set = *set_with(world_.host(host).node(), items.front());
  if (set.policy.unit)
    replace_in_unit(host, record);
  else
    marks_.insert(copiers_.restore(host, items.front(), set.highest));
  return {};
}

/// As DataJobs::replace, and the copier.
void FakeRestores::replace_in_unit(size_t host, const RestoreRecord& record) {
  const Node& node = world_.host(host).node();
  const std::vector<StorageItem> items = items_of(record);
  const CopySet& set = *set_with(node, items.front());
  std::set<StorageItem> affected(items.begin(), items.end());
  for (const StorageItem& item : items)
    if (const PartFate* part = set.fate_of(item))
      affected.insert(part->items.begin(), part->items.end());
  CopyRank highest{.generation = set.highest.generation};
  for (const StorageItem& item : affected)
    for (const auto& [id, doc] : node.catalog().copies())
      if (const PublishedCopy* published = doc->find(item)) {
        highest.decisions = std::max(highest.decisions, published->copy.rank.decisions);
        highest.generation = std::max(highest.generation, published->copy.rank.generation);
      }
  put_back(host, record, items);
  for (const StorageItem& item : affected) copiers_.outrank(host, item, highest);
}

void FakeRestores::await_publication(size_t host, const StorageItem& item, const Reply& reply) {
  const SimHost& at = world_.host(host);
  calls_.until([this, &at, item, reply, life = at.lives(), published = kNever]() mutable {
    if (at.lives() != life) return true;
    const PublishedCopy* record = at.node().catalog().copies().at(at.id())->find(item);
    const Copies& ledger = copiers_.disk(at.index()).ledger;
    if (record == nullptr || !ledger.contains(item) ||
        record->copy.restored == ledger.at(item).restored)
      published = std::min(published, world_.now());
    const CopySet* set = set_with(at.node(), item);
    const auto copying = [](const auto& one) { return one.second == StandbyState::kCopying; };
    if (published >= world_.now() ||
        (set != nullptr && std::ranges::any_of(set->record.standbys, copying) &&
         world_.now() - published <= kToReachStandbys))
      return false;
    reply(dump({{"kept", Json::array({item.name + "@replaced"})}, {"node", at.name()}}));
    return true;
  });
}

void FakeRestores::define(size_t host, const RestoreRecord& record, const Reply& reply) {
  const RestoreSource source = source_of(record);
  const RestoreSite here = site(host, record.project);
  Status safe = check_current(host, record, RestorePhase::kReplacing);
  if (safe) safe = check_replaced(record, source, here);
  auto fitted = safe ? fit_definitions(record, source, here) : fail(safe.error());
  if (!fitted) return reply(fail(fitted.error()));
  Backup services;
  for (const ServiceDoc& service : fitted->services)
    services.entries.push_back({service_key(service.name), {}, to_json(service)});
  calls_.submit(host, replacing(std::move(fitted->groundwork)),
                [this, host, reply, services](const Result<std::string>& laid) {
                  if (!laid) return reply(laid);
                  calls_.submit(host, replacing(services),
                                [reply](const Result<std::string>& done) {
                                  reply(done ? Result<std::string>("{}") : done);
                                });
                });
}

}  // namespace kith::sim
