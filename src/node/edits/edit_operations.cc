#include "node/edits/edit_operations.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "failover/policy.h"
#include "projects/operations/drill_record.h"
#include "projects/operations/plans.h"

namespace kith {
namespace {

/// A command has read the result of its operation by then.
constexpr int64_t kEndedOperationStaysMs = 3'600'000;
constexpr size_t kMaxSweptOperations = 16;

/// What nothing undoes when an operation is ended without its owner.
std::string left_behind(const Operation& operation) {
  if (operation.way_back.takes_over)
    return "Compose's containers on " + operation.owner_name +
           " may stay stopped. When it is back, run `kith protect` in the project's folder there";
  if (operation.kind == Operation::Kind::kEject)
    return "its services may stay stopped. `kith start -p " + operation.project + "` starts them";
  return {};
}

/// Gathers the documents of one transaction. Of two versions of a document, the later counts.
class OperationDrafts {
 public:
  OperationDrafts(const Catalog& catalog, Operations known, Rng& rng)
      : catalog_(catalog), known_(std::move(known)), rng_(rng) {}

  Status begin(const Operation& asked, const Drafting& host) {
    auto begun = op::accept(asked, host.self, catalog_.name_of(host.self), known_.now);
    if (!begun) return fail(begun.error());
    if (!asked.update.taken_from.empty()) {
      const auto earlier = std::ranges::find(known_.all, asked.id, &Operation::id);
      if (earlier == known_.all.end() || !earlier->active())
        return fail(ErrorCode::kConflict, asked.title() + " has ended");
    } else if (Status free = known_.check(activity_of(asked.kind), asked.project, asked.within);
               !free) {
      return free;
    }
    begun->id = random_id();
    begun->boot = host.boot;
    if (begun->kind == Operation::Kind::kRestore)
      if (Status current = take_record(begun->restore); !current) return current;
    for (Operation& old : known_.replaced_by(*begun))
      end(std::move(old), "it was replaced by " + begun->title() + " on " + begun->owner_name);
    result_ += (result_.empty() ? "" : " ") + begun->id;
    // Its steps add an error, which a drill holds twice.
    return put(*begun, kMaxActionBody - 3 * kMaxOperationError);
  }

  Status step(const Operation& next) {
    const auto stored = std::ranges::find(known_.all, next.id, &Operation::id);
    if (stored == known_.all.end() || !stored->active())
      return fail(ErrorCode::kConflict, next.title() + " has been replaced");
    return put(next, kMaxActionBody);
  }

  void dismiss(const std::string& project) {
    for (const Operation& one : known_.all)
      if (one.project == project && !known_.live(one) &&
          (one.active() || one.state == Operation::State::kFailed))
        end(one, "it was cancelled");
    for (const UnreadableOperation& one : known_.unreadable)
      if (one.project == project) remove(one.record.name, one.record.host);
  }

  void sweep() {
    size_t swept = 0;
    for (const Operation& one : known_.all)
      if (!one.active() && one.state != Operation::State::kFailed && !is_remembered(one) &&
          one.written.ms < known_.now.ms - kEndedOperationStaysMs && swept++ < kMaxSweptOperations)
        remove(one.record_name(), one.owner);
  }

  [[nodiscard]] Result<Drafted> finish() {
    if (drafts_.empty()) return fail(ErrorCode::kNotFound, "there is no such operation");
    Drafted out = std::move(drafts_.extract(drafts_.begin()).mapped());
    for (auto& [key, draft] : drafts_) out.with.push_back(std::move(draft));
    out.result = result_;
    return out;
  }

 private:
  /// The next update of its project needs to know which images it has tried.
  [[nodiscard]] bool is_remembered(const Operation& one) const {
    return (one.rolled_back() || !one.update.rejected.empty()) &&
           known_.last_update(one.project, one.update.member) == &one;
  }

  std::string random_id() { return docker_id_from(as_bytes(std::to_string(rng_.next()))); }

  /// The command has planned on the record that it has read.
  Status take_record(RestoreOrder& order) {
    const uint64_t latest = known_.restores[order.record.project].serial;
    if (order.record.serial != latest)
      return fail(ErrorCode::kConflict,
                  "another command has taken over the restore of " + order.record.project);
    if (order.begun) ++order.record.serial;
    order.record.written = known_.now;
    return {};
  }

  void end(Operation operation, const std::string& why) {
    operation.add_error(why);
    if (operation.active()) operation.add_error(left_behind(operation));
    if (operation.active())
      op::end_operation(operation, Operation::State::kInterrupted, known_.now);
    else
      operation.state = Operation::State::kInterrupted;
    (void)put(operation, kMaxActionBody);
  }

  Status put(const Operation& operation, size_t limit) {
    std::string body = to_json(operation);
    if (body.size() > limit) {
      Operation shorter = operation;
      shorter.notes.clear();
      body = to_json(shorter);
    }
    if (body.size() > limit)
      return fail(ErrorCode::kTooLarge, "the record of " + operation.title() + " would have " +
                                            std::to_string(body.size()) + " bytes, and " +
                                            std::to_string(limit) + " fit. Split the project");
    add({action_key(operation.record_name(), operation.owner), false, body, {}});
    if (operation.kind == Operation::Kind::kDrill) put_drill(operation);
    if (const RestoreRecord& record = operation.restore.record;
        operation.restore.begun && record.serial > known_.restores[operation.project].serial)
      add({action_key(kRestoreAction + operation.project, operation.owner),
           false,
           to_json(record),
           {}});
    return {};
  }

  void put_drill(const Operation& operation) {
    const std::string name = drill_config(operation.project);
    const std::string key = data_key(DataKind::kConfig, name);
    DataDoc doc;
    if (const auto stored = catalog_.data().find(key); stored != catalog_.data().end()) {
      doc = *stored->second;
    } else {
      doc.kind = DataKind::kConfig;
      doc.id = random_id();
      doc.name = name;
      doc.data = to_base64(as_bytes(operation.project));
      doc.created = known_.now;
    }
    const auto labels = drill_labels(operation.project, operation.drill);
    doc.updated = known_.now;
    if (std::exchange(doc.labels, labels) != labels) add({key, false, to_json(doc), {}});
  }

  void remove(const std::string& name, const NodeId& host) {
    add({action_key(name, host), true, {}, {}});
  }
  void add(const Drafted& draft) { drafts_.insert_or_assign(draft.key, draft); }

  const Catalog& catalog_;
  Operations known_;
  Rng& rng_;
  std::map<std::string, Drafted> drafts_;
  std::string result_;
};

/// Each is checked against what is stored, and a command holds the connection of only one.
Status check_batch(const ChangeOperations& edit) {
  std::set<std::string> projects;
  for (const auto& one : edit.operations) {
    if (!projects.insert(one->project).second)
      return fail(ErrorCode::kInvalid, one->project + " is named twice. Name each project once");
    if (one->by_command() && edit.operations.size() > 1)
      return fail(ErrorCode::kInvalid, one->title() + " needs its command. Post it alone");
  }
  return {};
}

}  // namespace

Operations stored_operations(const Catalog& catalog, const DocStore& docs, const Work& work,
                             const NodeId& self, WallTime now) {
  std::vector<DataEntry> configs;
  for (const auto& [key, doc] : catalog.data())
    if (doc->kind == DataKind::kConfig) configs.push_back({doc});
  std::set<NodeId> reachable = {self};
  for (const NodeView& node : work.nodes())
    if (is_reachable(node)) reachable.insert(node.id);
  return Operations::read(action_records(docs, kOperationAction),
                          action_records(docs, kRestoreAction), configs, std::move(reachable), now);
}

Result<Drafted> draft_operations(const ChangeOperations& edit, const Catalog& catalog,
                                 const DocStore& docs, const Work& work, const Drafting& host,
                                 WallTime now, Rng& rng) {
  using enum ChangeOperations::What;
  if (const Status valid = check_batch(edit); !valid) return fail(valid.error());
  OperationDrafts drafts(catalog, stored_operations(catalog, docs, work, host.self, now), rng);
  if (edit.what == kBegin) drafts.sweep();
  if (edit.what == kDismiss) drafts.dismiss(edit.project);
  for (const auto& operation : edit.operations)
    if (const Status drafted =
            edit.what == kBegin ? drafts.begin(*operation, host) : drafts.step(*operation);
        !drafted)
      return fail(drafted.error());
  return drafts.finish();
}

}  // namespace kith
