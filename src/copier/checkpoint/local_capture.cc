#include "copier/checkpoint/local_capture.h"

#include <algorithm>
#include <deque>

#include "copier/checkpoint/checkpoint_view.h"
#include "copier/clearance.h"
#include "copier/tree/applier.h"
#include "copier/tree/instant_capture.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr size_t kBytesPerRoomCheck = 1 << 20;
constexpr Duration kLongestLocalPause = std::chrono::seconds(30);

class LocalCapturer final : public InstantCapturer::Owner, public OpSink {
 public:
  LocalCapturer(const LocalCaptureSetup& setup, std::vector<LocalTree> trees,
                std::vector<int> roots)
      : setup_(setup), trees_(std::move(trees)), applier_(std::move(roots)) {}

  Result<LocalCapture> run() {
    for (LocalTree& tree : trees_) {
      Changes& changes = changes_.emplace_back(tree.manifest, &notifier_, setup_.ranges);
      changes.confirm_all();
      if (file_system_of(tree.from.disk()) != FileSystem::kTested) {
        changes.doubt_all();
        untested_.push_back(&changes);
      }
      sources_.push_back({changes,
                          std::move(tree.from),
                          {.item = static_cast<uint8_t>(sources_.size()),
                           .renames = false,
                           .leaves = tree.leaves}});
    }
    InstantCapturer capturer(*this, setup_.freezer, setup_.spill_folder, Freezer::Lane::kLocal);
    if (Status taken = capturer.take(sources_, *this, read_now().mono); !taken)
      return fail(taken.error());
    const auto files = open_files();
    for (const Source& source : sources_) {
      Manifest& manifest = source.changes.manifest();
      if (Status sent = manifest.send_pending(source.how.item, *this); !sent)
        return fail(sent.error());
      source.changes.ranges().forget();
      if (files) source.changes.trust_unopened(*files);
      if (Status healthy = manifest.health(); !healthy) return fail(healthy.error());
    }
    if (Status synced = applier_.sync(); !synced) return fail(synced.error());
    return capture_;
  }

  // OpSink
  Status put(const Op& op) override {
    const LocalTree& tree = trees_[op.item];
    if (tree.before_op) tree.before_op(op);
    Status done = check_room(tree.into, std::max(op.bytes.size(), kBlock));
    if (done && tree.leaves && op.has_entry()) {
      Op shown = op;
      shown.entry.xattrs = xattrs_in_view(op.path, op.entry);
      done = applier_.put(shown);
    } else if (done) {
      done = applier_.put(op);
    }
    return done ? done : fail(done.error().code, tree.item.text() + ": " + done.error().message);
  }
  Status progress(int64_t) override { return setup_.session.check(); }

  // InstantCapturer::Owner
  Status attempt(bool /*sends*/) override {
    if (setup_.blamed != nullptr) setup_.blamed->reset();
    for (const Instant until = read_now().mono + kClearanceComes;;) {
      auto now = read_clearances(setup_.cleared, std::nullopt);
      if (now) return clearances_ = std::move(*now), Status{};
      if (read_now().mono >= until) return fail(now.error());
      if (Status slept = sleep(kClearancePoll); !slept) return slept;
    }
  }
  Result<std::vector<std::string>> writers() override {
    const auto running = setup_.engine.running();
    if (!running) return fail(running.error());
    std::vector<std::string> freezers;
    for (const Engine::Container& container : *running) {
      if (std::ranges::none_of(trees_, [&](const LocalTree& tree) {
            return container.mounts(tree.item, tree.path, true);
          }))
        continue;
      const auto freezer = known_.contains(container.id) ? known_.at(container.id)
                                                         : setup_.engine.freezer(container);
      if (!freezer) return fail(freezer.error());
      freezers.push_back(known_[container.id] = *freezer);
    }
    file_mounts().note(freezers);
    return freezers;
  }
  Result<OpenFiles> open_files() override {
    const auto groups = writers();
    return groups ? open_files_of(processes_of(*groups)) : fail(groups.error().message);
  }
  [[nodiscard]] Duration longest_pause() const override { return kLongestLocalPause; }
  bool needs_freeze() override {
    if (untested_.empty()) return false;
    const auto groups = writers();
    return !groups || !groups->empty();
  }
  void frozen(const std::vector<std::string>& groups) override {
    if (untested_.empty()) return;
    const auto files = open_files_of(processes_of(groups));
    for (Changes* changes : untested_) files ? changes->doubt_open(*files) : changes->doubt_all();
  }
  Result<bool> taken(Instant) override {
    if (const auto now = read_clearances(setup_.cleared, std::nullopt); !now || *now != clearances_)
      return false;
    capture_.taken = read_now().wall;
    const Status valid = setup_.at_instant ? setup_.at_instant() : Status{};
    return valid ? Result<bool>(true) : fail(valid.error());
  }
  Status sleep(Duration time) override { return setup_.session.sleep(time); }
  void paused(Duration time) override { capture_.pause = std::max(capture_.pause, time); }
  std::string torn(const Source& source) override {
    std::string why = file_mounts().torn(source);
    if (why.empty()) why = Owner::torn(source);
    if (why.empty()) return why;
    failed_at(source.how.item);
    return trees_[source.how.item].item.text() + ": " + why;
  }
  bool accepts_race(uint8_t item) override { return failed_at(item), false; }
  void failed_at(uint8_t item) override {
    if (setup_.blamed != nullptr) *setup_.blamed = trees_[item].item;
  }

 private:
  FileMounts& file_mounts() {
    return setup_.file_mounts != nullptr ? *setup_.file_mounts : own_mounts_;
  }

  Status check_room(int fd, size_t bytes) {
    if ((unchecked_ += bytes) < kBytesPerRoomCheck) return {};
    unchecked_ = 0;
    if (usable_bytes(fd) > 0) return {};
    return fail(ErrorCode::kTooLarge, "the disk for the copy is nearly full. Free some space");
  }

  const LocalCaptureSetup& setup_;
  std::vector<LocalTree> trees_;
  Applier applier_;
  /// Its own, so that the standbys' rounds never lack watches because of it.
  Notifier notifier_{Notifier::usual_limit() / 4};
  std::deque<Changes> changes_;
  std::vector<Changes*> untested_;  ///< a store to a mapped page may move no stamp there
  std::vector<Source> sources_;
  std::map<std::string, std::string> known_;  ///< freezers, by container
  FileMounts own_mounts_;
  std::vector<uint64_t> clearances_;
  size_t unchecked_ = 0;
  LocalCapture capture_;
};

}  // namespace

Result<OpenFiles> open_files_in(const Engine& engine, const StorageItem& item,
                                const std::string& path) {
  const auto running = engine.running();
  if (!running) return fail(running.error());
  std::vector<std::string> groups;
  for (const Engine::Container& container : *running)
    if (container.mounts(item, path, true))
      if (const auto group = engine.freezer(container)) groups.push_back(*group);
  return open_files_of(processes_of(groups));
}

Result<LocalCapture> take_local_capture(const LocalCaptureSetup& setup,
                                        std::vector<LocalTree> trees) {
  std::vector<int> roots;
  std::ranges::transform(trees, std::back_inserter(roots), &LocalTree::into);
  return LocalCapturer(setup, std::move(trees), std::move(roots)).run();
}

}  // namespace kith::copier
