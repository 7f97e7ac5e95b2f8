#include "agent/data_jobs.h"

#include <algorithm>
#include <set>
#include <utility>

#include "copier/parents.h"
#include "failover/copy_sets.h"
#include "node/node.h"
#include "snapshots/definitions.h"
#include "state/unit_service.h"

namespace kith {
namespace {

using copier::DataJob;
using copier::DataJobEnd;

constexpr Duration kDataPoll = std::chrono::milliseconds(200);
constexpr Duration kToPublishRestore = std::chrono::seconds(15);
/// A standby has the restored data within this, or at least the record that forbids its promotion.
constexpr Duration kToReachStandbys = std::chrono::seconds(5);

const PublishedCopy* own_copy_record(const Node& node, const StorageItem& item) {
  const auto doc = node.catalog().copies().find(node.self());
  return doc == node.catalog().copies().end() ? nullptr : doc->second->find(item);
}

/// The items whose copies must not be promoted without the restored data. In a unit that goes on
/// running, the other projects stay protected meanwhile.
std::vector<StorageItem> restored_with(const CopySet& set, const std::vector<StorageItem>& items,
                                       const Catalog& catalog) {
  const auto service = catalog.services().find(unit_or_empty(set.policy).service());
  if (!set.has_fates() || service == catalog.services().end() || is_stopped(service->second->spec))
    return set.items;
  std::vector<StorageItem> out;
  for (const PartFate& part : set.fates) {
    const auto overlaps = [&](const StorageItem& own) {
      return std::ranges::any_of(items,
                                 [&](const StorageItem& item) { return overlap(own, item); });
    };
    if (part.state != PartFate::State::kLeft && std::ranges::any_of(part.items, overlaps))
      out.insert(out.end(), part.items.begin(), part.items.end());
  }
  return out;
}

}  // namespace

std::vector<const CopySet*> DataJobs::sets_of(const Items& items) const {
  std::vector<const CopySet*> out;
  for (const CopySet& set : node_.work().storage().copy_sets) {
    const Items& theirs = set.all_items();
    if (std::ranges::any_of(items, [&](const StorageItem& item) { return covers(theirs, item); }) ||
        std::ranges::any_of(theirs, [&](const StorageItem& item) { return covers(items, item); }))
      out.push_back(&set);
  }
  return out;
}

Status DataJobs::check_primary(const Items& items) const {
  using enum CopySet::Phase;
  if (!node_.synced() || node_.leaving())
    return fail(ErrorCode::kUnavailable, "the agent is starting or stopping");
  for (const CopySet* set : sets_of(items)) {
    const std::string data = "the data of " + set->subject().text();
    if (set->phase == kUnclaimed) continue;
    if (set->phase == kSplit) return fail(ErrorCode::kInvalid, data + ": " + set->fault.text());
    if (set->host != node_.self() && set->primary != node_.self())
      return fail(ErrorCode::kInvalid,
                  data + " is on " + node_.catalog().name_of(set->host) + " now. Try again");
    if (set->phase != kServing)
      return fail(ErrorCode::kUnavailable,
                  data + (set->phase == kUnheard ? " may be newer on a standby that is unreachable"
                                                 : " is changing hosts"));
  }
  return {};
}

copier::Expectation DataJobs::expectation(const StorageItem& item) const {
  copier::Expectation out;
  StorageDoc::Kept own{Presence::kMissing};
  uint64_t latest = 0;
  for (const auto& [node, doc] : node_.catalog().storage()) {
    const StorageDoc::Kept* kept = doc->find(item);
    if (kept == nullptr) continue;
    if (node == node_.self()) own = *kept;
    // A host with this one's name is this one before a reinstall.
    if (doc->name != node_.catalog().name_of(node_.self()) && kept->used > latest)
      latest = kept->used, out.newer = doc->name;
    out.exists = out.exists || kept->used != 0;
  }
  const PublishedCopy* record = own_copy_record(node_, item);
  for (const CopySet* set : sets_of({item}))
    out.primary = out.primary || (set->primary == node_.self() && record != nullptr &&
                                  record->copy.role == CopyRole::kPrimary);
  const bool anonymous = item.name.size() == 64 && from_hex(item.name);
  out.exists = out.exists || out.primary || anonymous;
  out.lost = own.used != 0 && own.presence == Presence::kMissing;
  if (out.primary || own.used >= latest || own.presence == Presence::kShared) out.newer.clear();
  // Not left to the copier, since the agent's sandbox has mount points of its own.
  if (own.mount.size() > 1 && !copier::is_mounted(own.mount)) out.unmounted = own.mount;
  return out;
}

void DataJobs::checkpoint(const CheckpointOrder& order,
                          std::function<void(Result<Checkpoint>)> done) {
  if (const Status primary = check_primary(order.items); !primary)
    return at_next_poll([primary, done = std::move(done)] { done(fail(primary.error())); });
  DataJob job{.kind = DataJob::Kind::kCheckpoint,
              .name = order.name,
              .copying = order.copying,
              .keys = order.keys};
  for (const StorageItem& item : order.items) {
    job.trees.push_back({.item = item, .live = std::ranges::count(order.live, item) != 0});
    if (order.excluded.contains(item)) job.trees.back().excluded = order.excluded.at(item);
    job.expected[item] = expectation(item);
  }
  if (std::ranges::any_of(order.items, is_definition))
    for (const CopySet* set : sets_of(order.items))
      for (const UnitPart& part : unit_or_empty(set->policy).parts())
        if (!part.projects.empty() || !part.readers.empty()) job.parts.push_back(part.items);
  const auto running = checkpoints_.insert(checkpoints_.end(), order);
  if (!poll_.active()) poll_.start(kDataPoll);
  link_.run_data_job(std::move(job),
                     [this, running, done = std::move(done)](const Result<DataJobEnd>& end) {
                       const Status primary = check_primary(running->items);
                       checkpoints_.erase(running);
                       if (!primary) return done(fail(primary.error()));
                       end ? done(end->checkpoint) : done(fail(end.error()));
                     });
}

void DataJobs::stage(const std::string& id, std::vector<DataTree> trees, StageOrder order,
                     std::function<void(Result<Staging>)> done) {
  DataJob job{.kind = DataJob::Kind::kStage, .name = id, .trees = std::move(trees)};
  job.stage = std::move(order);
  for (const DataTree& tree : job.trees) job.expected[tree.item] = expectation(tree.item);
  link_.run_data_job(std::move(job), [done = std::move(done)](const Result<DataJobEnd>& end) {
    end ? done(end->staged) : done(fail(end.error()));
  });
}

bool DataJobs::published(const Items& items) const {
  const Copies& copies = link_.facts().copies;
  const auto shown = [&](const StorageItem& item) {
    const PublishedCopy* record = own_copy_record(node_, item);
    return record == nullptr || !copies.contains(item) ||
           record->copy.restored == copies.at(item).restored;
  };
  const auto latest = [&](const StorageItem& item) { return expectation(item).newer.empty(); };
  // The set may have failed over since, with the restored data.
  return std::ranges::all_of(items, shown) &&
         (!check_primary(items) || std::ranges::all_of(items, latest));
}

bool DataJobs::awaits_standby(const Items& items) const {
  for (const CopySet* set : sets_of(items))
    for (const auto& [node, state] : set->record.standbys)
      if (state == StandbyState::kCopying) return true;
  return false;
}

void DataJobs::replace(Replacing one) {
  DataJob job{.kind = DataJob::Kind::kReplace, .name = one.id};
  std::set<StorageItem> all(one.items.begin(), one.items.end());
  for (const CopySet* set : sets_of(one.items)) {
    const Items affected = restored_with(*set, one.items, node_.catalog());
    all.insert(affected.begin(), affected.end());
    job.highest.generation = std::max(job.highest.generation, set->highest.generation);
  }
  job.items = {all.begin(), all.end()};
  for (const StorageItem& item : job.items) {
    job.expected[item] = expectation(item);
    for (const auto& [node, doc] : node_.catalog().copies())
      if (const PublishedCopy* record = doc->find(item)) {
        job.highest.decisions = std::max(job.highest.decisions, record->copy.rank.decisions);
        job.highest.generation = std::max(job.highest.generation, record->copy.rank.generation);
      }
  }
  if (const Status primary = check_primary(one.items); !primary) job.refusal = primary.error();
  link_.run_data_job(job, [this, items = job.items,
                           one = std::move(one)](const Result<DataJobEnd>& end) mutable {
    if (!end) return one.done(fail(end.error()));
    const Instant now = read_now().mono;
    one.in_place = std::min(one.in_place, now);
    if (published(items)) one.published = std::min(one.published, now);
    // The plan follows the documents by the next poll.
    if (one.published < now && (!awaits_standby(items) || now - one.published > kToReachStandbys))
      return one.done(end->kept);
    if (one.published == kNever && now - one.in_place > kToPublishRestore)
      return one.done(fail(ErrorCode::kUnavailable,
                           "the restored data is in place, but this host cannot record that. Check "
                           "the disk of its data_dir"));
    at_next_poll([this, one] { replace(one); });
  });
}

void DataJobs::run(DataJob job, std::function<void(Status)> done) {
  link_.run_data_job(std::move(job), [done = std::move(done)](const Result<DataJobEnd>& end) {
    done(end ? Status{} : fail(end.error()));
  });
}

void DataJobs::at_next_poll(std::function<void()> action) {
  due_.push_back(std::move(action));
  if (!poll_.active()) poll_.start(kDataPoll);
}

void DataJobs::poll() {
  // A container that is frozen for a checkpoint cannot stop for a handover.
  for (const CheckpointOrder& order : checkpoints_)
    if (!check_primary(order.items))
      run({.kind = DataJob::Kind::kCancel, .name = order.name}, [](const Status&) {});
  if (!checkpoints_.empty()) poll_.start(kDataPoll);
  for (const auto& action : std::exchange(due_, {})) action();
}

}  // namespace kith
