// Node: backups of the documents, and putting them back.
//
// A restore is one edit and one transaction on disk. It is planned before the write and merged
// after it in slices, one per `advance`, so that the node keeps answering probes. Other local edits
// wait. An edit that arrives from a peer meanwhile is concurrent with the restore.

#include "node/edits/restore.h"
#include "node/node.h"

namespace kith {
namespace {

/// Limits the work of one slice.
class Budget {
 public:
  [[nodiscard]] bool left() const { return spent_ < kBytes; }
  void spend(const std::string& body) { spent_ += kPerDocument + body.size(); }

 private:
  static constexpr size_t kBytes = size_t{256} << 10;
  static constexpr size_t kPerDocument = 2048;
  size_t spent_ = 0;
};

}  // namespace

struct Node::RestoreJob {
  RestoreDocuments request;  ///< its backup is released when planning ends
  std::map<NodeId, std::string> names;
  /// The whole store with the planned documents: there must be room for all of them together.
  std::optional<DocStore> scratch;
  std::vector<RestoreStep> steps;  ///< without their bodies
  std::set<std::string> keys;      ///< of the documents to write
  StoreBatch batch;
  /// In the order of their keys, which puts services after all that they use.
  std::deque<std::shared_ptr<const Document>> unmerged;
};

BackupSnapshot Node::backup() const {
  BackupSnapshot out{
      setup_.cluster, setup_.name, {}, docs_.snapshot(), !compatibility_.lacks_documents()};
  std::erase_if(out.documents,
                [](const auto& document) { return !belongs_in_backup(document->key); });
  return out;
}

void Node::begin_restore(uint64_t edit, RestoreDocuments request, Now now) {
  auto job = std::make_shared<RestoreJob>();
  job->names = node_names(*request.backup);
  job->request = std::move(request);
  job->scratch.emplace(docs_);
  editing_ = EditInFlight{0, edit, {}, {}, {}, std::move(job)};
  continue_restore(now);
}

void Node::continue_restore(Now now) {
  const std::shared_ptr<RestoreJob> job = editing_->restore;
  if (!job->request.backup) return merge_restore_slice(*job, now);
  const auto end = [&](Result<std::string> outcome) {
    answer(editing_->edit, std::move(outcome));
    editing_.reset();
  };
  if (const Status planned = plan_restore_slice(*job, now); !planned)
    return end(fail(planned.error()));
  if (job->steps.size() < job->request.backup->entries.size()) return;

  editing_->result = text_of(job->steps);
  if (job->request.dry_run) return end(editing_->result);
  if (const std::string conflicts = conflicts_in(job->steps); !conflicts.empty())
    return end(fail(ErrorCode::kConflict, conflicts));
  if (job->keys.empty()) return end(editing_->result);
  for (auto& document : job->scratch->snapshot())
    if (job->keys.contains(document->key)) job->unmerged.push_back(std::move(document));
  job->scratch.reset();
  job->request.backup.reset();
  editing_->persist = next_persist_++;
  out_.persists.push_back({editing_->persist, std::move(job->batch)});
}

Status Node::plan_restore_slice(RestoreJob& job, Now now) {
  Drafting host = drafting();
  // A real restore would have chosen the voters first.
  if (job.request.dry_run && host.voters == 0 && host.no_voters.empty()) host.voters = 1;
  const std::vector<Backup::Entry>& entries = job.request.backup->entries;
  DocEffects effects;
  for (Budget budget; budget.left() && job.steps.size() < entries.size();) {
    const Backup::Entry& entry = entries[job.steps.size()];
    budget.spend(entry.body);
    auto step =
        plan_restore(entry, job.request, job.names, catalog_, docs_, work_, host, now.wall, rng_);
    if (!step) return fail(step.error());
    std::string body = std::exchange(step->body, {});
    const bool writes =
        step->what == RestoreStep::What::kCreate || step->what == RestoreStep::What::kUpdate;
    const std::string unreadable = compatibility_.unreadable_warning(step->key);
    if (writes && job.request.skip_unreadable && !unreadable.empty()) {
      step->what = RestoreStep::What::kSkip;
      step->note = "not restored, " + unreadable;
    } else if (writes) {
      if (Status allowed = may_write(step->key, body); !allowed) return allowed;
      if (auto put = job.scratch->put(step->key, std::move(body), now, self(), effects); !put)
        return fail(put.error());
      job.keys.insert(step->key);
    }
    job.steps.push_back(std::move(*step));
  }
  if (!job.request.dry_run) job.batch.append(std::move(effects.batch));
  return {};
}

void Node::merge_restore_slice(RestoreJob& job, Now now) {
  std::vector<Document> slice;
  for (Budget budget; budget.left() && !job.unmerged.empty(); job.unmerged.pop_front()) {
    slice.push_back(*job.unmerged.front());
    budget.spend(slice.back().body);
  }
  if (job.unmerged.empty()) {
    editing_->documents = std::move(slice);
    return finish_edit({}, now);
  }
  DocEffects effects;
  std::set<std::string> applied;
  for (Document& document : slice) {
    std::string key = document.key;
    const MergeOutcome outcome = docs_.merge(std::move(document), now, effects);
    if (outcome == MergeOutcome::kApplied) applied.insert(std::move(key));
  }
  // These are on disk already. An older version that still waits must not replace them there.
  unsaved_.append(std::exchange(effects.batch, {}));
  std::erase_if(unsaved_.documents,
                [&](const StoreBatch::Row& row) { return applied.contains(row.key); });
  apply(effects, now);
}

}  // namespace kith
