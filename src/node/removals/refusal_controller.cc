#include "node/removals/refusal_controller.h"

#include <algorithm>

#include "base/defects.h"
#include "base/listed.h"
#include "engine/plan.h"
#include "node/edits/drafts.h"
#include "node/store/replica.h"
#include "state/kinds.h"

namespace kith {
namespace {

constexpr size_t kMaxDoubtsNamed = 3;

bool names_a_service(const std::string& key) {
  return key.starts_with(service_key({}));
}

std::string service_named_by(const std::string& key) {
  return key.substr(service_key({}).size());
}

/// `service web, secret word and 2 more`
std::string doubts_text(std::vector<std::string> keys) {
  for (std::string& key : keys) std::ranges::replace(key, '/', ' ');
  if (const size_t count = keys.size(); count > kMaxDoubtsNamed) {
    keys.resize(kMaxDoubtsNamed);
    keys.push_back(std::to_string(count - kMaxDoubtsNamed) + " more");
  }
  return listed(keys);
}

}  // namespace

void RefusalController::before_pass(Now now) {
  const DocStore& docs = ctx_.store.docs();
  std::vector<std::string> keys = docs.refused_keys();
  std::ranges::partition(keys, names_a_service);  // they decide what else is in use
  for (const std::string& key : keys) {
    const DocRefusal* refusal = docs.refusal(key);
    // A host is the authority on its own records, and a new version is accepted.
    const bool own = key.ends_with(ctx_.self().hex()) && !key.starts_with(kActionPrefix);
    if (refusal == nullptr || (!own && !refusal->open)) continue;
    const Use use = own ? Use::kUsed : use_of(key, now);
    if (use == Use::kUnknown) return;
    ctx_.store.change_documents(now, [&](DocStore& store, DocEffects& effects) {
      if (own)
        (void)store.put(key, store.find(key)->body, now, ctx_.self(), effects);
      else if (use == Use::kUsed)
        store.keep_refused(key);
      else
        store.hold_back(key, now, effects);
    });
    ctx_.pass.request();
  }
}

RefusalController::Use RefusalController::use_of(const std::string& key, Now now) const {
  if (defective(Defect::kAbsenceDeletes)) return Use::kUnused;
  const auto used = [](bool is) { return is ? Use::kUsed : Use::kUnused; };
  if (const auto node = node_of_roster_key(key)) {
    const Member* member = ctx_.members.find(*node);
    return used(member != nullptr && member->present());
  }
  if (kind_of(key).removed_by != RemovedBy::kUsers) return Use::kUnused;
  const auto subject = ctx_.catalog.subject_of(key);
  if (!subject) return Use::kUsed;  // this version cannot read it
  if (names_a_service(key))
    return ctx_.setup.has_engine && !tasks_.listed() ? Use::kUnknown : used(runs(subject->name));
  const auto data = data_of_key(key);
  // kith's own secrets and configs, such as a project's files, are in no service's spec.
  if (data && subject->name.starts_with("kith-") && keeps_a_service()) return Use::kUsed;
  const Edit removal =
      data ? Edit(RemoveData{data->first, subject->id}) : RemoveNetwork{subject->id};
  const auto drafted = draft(removal, ctx_.catalog, ctx_.store.docs(), ctx_.work, drafting(ctx_),
                             now.wall, ctx_.rng);
  if (!drafted && drafted.error().code == ErrorCode::kUnavailable) return Use::kUnknown;
  return used(!drafted);
}

bool RefusalController::runs(const std::string& service) const {
  const auto running = [&](const TaskRecord& task) {
    return task.slot.service == service && present(task) && !task.backing_off &&
           task.state >= TaskState::kStarting;  // not one that waits for its restart after a boot
  };
  bool found = false;
  tasks_.each_task([&](const TaskRecord& task) { found = found || running(task); });
  for (const auto& [node, tasks] : ctx_.catalog.tasks()) {
    const Member* member = ctx_.members.find(node);
    if (node == ctx_.self() || member == nullptr || !member->present()) continue;
    for (const auto& [id, task] : tasks) found = found || running(*task.record);
  }
  return found;
}

bool RefusalController::keeps_a_service() const {
  return std::ranges::any_of(ctx_.store.docs().refused_keys(), names_a_service);
}

void RefusalController::amend(Situation& situation) const {
  for (const std::string& key : ctx_.store.docs().refused_keys())
    if (names_a_service(key) && ctx_.store.docs().refusal(key)->open)
      situation.unreadable.insert(service_named_by(key));
}

void RefusalController::report(StatusReport& report) const {
  std::vector<std::string> held;
  for (const Conflict* conflict : ctx_.store.docs().conflicts())
    if (conflict->reason == ConflictReason::kOlderThanHorizon) held.push_back(conflict->lost.key);
  if (!held.empty())
    report.warn_here("objects_held_back", {},
                     "this host ignores " + doubts_text(held) +
                         ", which may have been removed while a host was away. `kith conflicts` "
                         "shows how to keep or drop each");
  std::map<std::string, std::vector<std::string>> refused;  // by host
  for (const ConflictEntry& one : refused_objects(ctx_)) refused[one.won_author].push_back(one.key);
  for (const auto& [host, keys] : refused)
    report.warn_here(
        "objects_refused", host,
        host + " does not accept " + doubts_text(keys) +
            ", which it may have removed while the hosts were apart. `kith conflicts` shows "
            "how to keep or remove each",
        host);
}

std::vector<ConflictEntry> refused_objects(const Context& ctx) {
  std::vector<ConflictEntry> entries;
  const DocStore& docs = ctx.store.docs();
  for (const std::string& key : docs.refused_keys()) {
    const DocRefusal& refusal = *docs.refusal(key);
    if (kind_of(key).removed_by != RemovedBy::kUsers || ctx.store.was_removed(refusal.by)) continue;
    const std::string host = ctx.catalog.name_of(refusal.by);
    entries.push_back({key,
                       refusal.version.stamp.wall(),
                       ctx.catalog.name_of(refusal.version.author),
                       {},
                       host,
                       docs.find(key)->body,
                       "not accepted by " + host + ", which may have removed it",
                       Doubt::kKeptHere});
  }
  return entries;
}

}  // namespace kith
