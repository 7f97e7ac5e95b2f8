#include "node/edits/restore_job.h"

#include <utility>

#include "node/edits/drafts.h"
#include "node/store/disk_queue.h"
#include "node/store/replica.h"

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

RestoreJob::RestoreJob(Context& ctx, RestoreDocuments request)
    : ctx_(ctx),
      request_(std::move(request)),
      names_(node_names(*request_.backup)),
      scratch_(ctx.store.docs()) {}

Result<bool> RestoreJob::plan_slice(Now now) {
  Drafting host = drafting(ctx_);
  // A real restore would have chosen the voters first.
  if (request_.dry_run && host.voters == 0 && host.no_voters.empty()) host.voters = 1;
  const std::vector<Backup::Entry>& entries = request_.backup->entries;
  DocEffects effects;
  for (Budget budget; budget.left() && steps_.size() < entries.size();) {
    const Backup::Entry& entry = entries[steps_.size()];
    budget.spend(entry.body);
    auto step = plan_restore(entry, request_, names_, ctx_.catalog, ctx_.store.docs(), ctx_.work,
                             host, now.wall, ctx_.rng);
    if (!step) return fail(step.error());
    std::string body = std::exchange(step->body, {});
    const bool writes =
        step->what == RestoreStep::What::kCreate || step->what == RestoreStep::What::kUpdate;
    const std::string unreadable = ctx_.store.compatibility().unreadable_warning(step->key);
    if (writes && request_.skip_unreadable && !unreadable.empty()) {
      step->what = RestoreStep::What::kSkip;
      step->note = "not restored, " + unreadable;
    } else if (writes) {
      if (Status allowed = may_write(ctx_, step->key, body); !allowed) return fail(allowed.error());
      if (auto put = scratch_->put(step->key, std::move(body), now, ctx_.self(), effects); !put)
        return fail(put.error());
      keys_.insert(step->key);
    }
    steps_.push_back(std::move(*step));
  }
  if (!request_.dry_run) batch_.append(std::move(effects.batch));
  return steps_.size() == entries.size();
}

StoreBatch RestoreJob::take_batch() {
  for (auto& document : scratch_->snapshot())
    if (keys_.contains(document->key)) unmerged_.push_back(std::move(document));
  scratch_.reset();
  request_.backup.reset();
  return std::move(batch_);
}

std::optional<std::vector<Document>> RestoreJob::merge_slice(Now now) {
  std::vector<Document> slice;
  for (Budget budget; budget.left() && !unmerged_.empty(); unmerged_.pop_front()) {
    slice.push_back(*unmerged_.front());
    budget.spend(slice.back().body);
  }
  if (unmerged_.empty()) return slice;
  ctx_.store.change_documents(now, [&](DocStore& docs, DocEffects& effects) {
    std::set<std::string> applied;
    for (Document& document : slice) {
      std::string key = document.key;
      const MergeOutcome outcome = docs.merge(std::move(document), now, effects);
      if (outcome == MergeOutcome::kApplied) applied.insert(std::move(key));
    }
    // These are on disk already. An older version that still waits must not replace them there.
    ctx_.disk.stage(std::exchange(effects.batch, {}));
    ctx_.disk.unstage(applied);
  });
  return std::nullopt;
}

}  // namespace kith
