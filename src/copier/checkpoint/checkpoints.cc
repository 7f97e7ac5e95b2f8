#include "copier/checkpoint/checkpoints.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <deque>
#include <thread>

#include "base/escape.h"
#include "base/listed.h"
#include "base/path_pattern.h"
#include "base/size_text.h"
#include "copier/checkpoint/checkpoint_source.h"
#include "copier/checkpoint/checkpoint_store.h"
#include "copier/checkpoint/checkpoint_tally.h"
#include "copier/checkpoint/checkpoint_view.h"
#include "copier/checkpoint/local_capture.h"
#include "copier/clearance.h"
#include "copier/content.h"
#include "copier/mounts.h"
#include "copier/parents.h"
#include "copier/room.h"
#include "copier/tree/capturer.h"
#include "copier/tree/file_moves.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

// Notes in an entry's manifest.
constexpr const char* kSealNote = "seal";
constexpr const char* kSourceNote =
    "source";  ///< the path that its view reads; none: it reads none
constexpr const char* kSourceIdentityNote = "source-identity";
constexpr const char* kBegunNote = "begun";
constexpr const char* kSpoiledNote = "spoiled";

/// In an entry. No source has that name, so a view merges nothing into it.
const std::string kCheckpointTree = std::string(kCheckpointMark) + "tree";

constexpr const char* kExcludeAdvice = "leave files out with `kith snapshot setup --exclude`";

void open_entry_manifest(std::optional<Manifest>& manifest, const std::string& folder) {
  const std::string identity = identity_of(folder + "/" + kCheckpointTree);
  manifest.emplace(hash_of(as_bytes(identity), 0).low, folder + "/manifest");
}

WallTime noted_time(Manifest& manifest, const char* key) {
  return {std::strtoll(manifest.note(key).c_str(), nullptr, 10)};
}

/// Why each item cannot be in a checkpoint.
using ItemTroubles = std::map<StorageItem, std::string>;

class Checkpointer {
 public:
  Checkpointer(CopyHost& host, const DataJob& job, Session& session)
      : host_(host), job_(job), session_(session), folder_(checkpoint_folder(host, job.name)) {}

  Result<Checkpoint> run() {
    Status done = job_.parts.empty() ? Status{} : await_clearances();
    if (done) done = find_parts();
    if (done) done = prepare();
    if (done) done = take_capture();
    for (Part& part : parts_)
      if (done && !part.tree.live) done = finish(part);
    if (!done) return clean_up(done.error());
    for (Part& part : parts_) out_.trees.push_back(part.tree);
    return std::move(out_);
  }

  /// After a failure: the items without which another run may work.
  [[nodiscard]] const ItemTroubles& troubles() const { return troubles_; }

 private:
  struct Part {
    DataTree tree;
    std::string source;
    std::string identity;  ///< of `source`
    SourceSurvey survey;
    ViewKind view = ViewKind::kNone;
    std::string folder;  ///< of its entry
    Root copy;
    TreeSize has;  ///< `copy`
    bool measured = false;
    std::optional<CheckpointTally> tally;
    std::optional<Manifest> manifest;
    std::optional<BusyFiles> busy;
    bool has_stubs = false;
    bool has_new_stubs = false;
    bool unsealed = false;
    bool got_layers = false;  ///< this run has copied a mark of one
  };

  [[nodiscard]] Result<Root> open_source(const Part& part) const {
    Result<Root> root = Root{};
    if (!job_.expectation(part.tree.item).primary) {
      root = host_.places.open(part.tree.item, part.source, {.path = part.source});
    } else {
      auto content = open_content(host_, part.tree.item);
      if (!content) return fail(content.error());
      if (content->path != part.source) return gone(part.tree.item);
      root = std::move(content->root);
    }
    if (root) root->omits = omission_of(part.tree), root->crosses = part.tree.live;
    if (root) root->real_times = true;
    return root;
  }

  /// A lack of room or of time concerns all items, and has its own advice.
  Status blame(const StorageItem& item, Status status) {
    using enum ErrorCode;
    if (!status &&
        std::ranges::count(std::array{kTooLarge, kRefused, kConflict}, status.error().code) == 0)
      troubles_.emplace(item, status.error().message);
    return status;
  }

  [[nodiscard]] Items items() const {
    Items out;
    std::ranges::transform(job_.trees, std::back_inserter(out), &DataTree::item);
    return out;
  }

  Status check_clearances() {
    const Items all = items();
    Status out;
    for (const StorageItem& definition : project_definitions(all)) {
      Items carried = user_items(all);
      carried.push_back(definition);
      if (const auto cleared = read_clearances(carried, std::nullopt); !cleared)
        out = blame(definition, fail(cleared.error()));
    }
    return out;
  }

  /// Before anything is copied, since a failure discards that.
  Status await_clearances() {
    for (const Instant until = read_now().mono + host_.clearance_comes;; troubles_.clear()) {
      if (Status cleared = check_clearances(); cleared || read_now().mono >= until) return cleared;
      if (Status slept = session_.sleep(kClearancePoll); !slept) return slept;
    }
  }

  Status find_parts() {
    const auto running = host_.engine.running();
    if (!running) return fail(running.error());
    Status found;
    for (const DataTree& tree : job_.trees) {
      const Status added = blame(tree.item, add_part(tree, *running));
      if (found) found = added;
      if (!found && (job_.parts.empty() || !session_.check())) break;
    }
    return found ? check_sources() : found;
  }

  Status add_part(DataTree tree, const std::vector<Engine::Container>& running) {
    const auto source = find_source(host_, tree, job_.expectation(tree.item));
    if (!source) return fail(source.error());
    // A unit lists only what its host has had.
    if (source->empty()) return job_.parts.empty() ? Status{} : gone(tree.item);
    Part& part = parts_.emplace_back();
    part.tree = std::move(tree);
    part.tree.path = part.source = *source;
    part.identity = identity_of(*source);
    if (Status surveyed = survey(part); !surveyed)
      return fail(surveyed.error().code, part.tree.item.text() + ": " + surveyed.error().message);
    if (!part.survey.repositories.empty() && part.survey.files == 0) {
      out_.left_out[part.tree.item] = "it holds the repository";
      parts_.pop_back();
      return {};
    }
    for (const std::string& path : part.survey.repositories) {
      part.tree.excluded.push_back(PathPattern::literal(path));
      out_.left_out[{part.tree.item.kind, part.tree.item.name + "/" + path}] =
          "it is the repository";
    }
    for (const std::string& path : databases_without_log(running, part.tree))
      out_.gaps.push_back(
          "the latest commits of " + path +
          ": this SQLite database is in WAL mode, and its -wal file is not mounted. Mount a "
          "folder that holds the database");
    return {};
  }

  Status survey(Part& part) {
    // The source and the last checkpoint are two trees, so one walk hides the other.
    const std::jthread beside([&] {
      if (part.tree.live || part.tree.file) return;
      auto tree =
          open_root(folder_of_entry(checkpoint_entry(folder_, part.tree)) + "/" + kCheckpointTree);
      const auto size = tree ? measure(Root{std::move(*tree)}) : fail(tree.error());
      if (size) part.has = *size, part.measured = true;
    });
    // Without the list, more uploads may be needed.
    if (const auto files = open_files_in(host_.engine, part.tree.item, part.source))
      open_.insert(files->writable.begin(), files->writable.end());
    auto root = open_source(part);
    if (!root) return fail(root.error());
    auto found =
        survey_source(std::move(*root), BusyFiles({.begun = begun_, .open = open_}), job_.keys);
    if (!found) return fail(found.error());
    part.survey = std::move(*found);
    part.tree.files = part.survey.files;
    part.tree.bytes = part.survey.bytes;
    return session_.check();
  }

  /// Copies nothing yet.
  Status prepare() {
    std::set<std::string> entries;
    for (const Part& part : parts_)
      if (!part.tree.live) entries.insert(checkpoint_entry(folder_, part.tree));
    if (const auto made = private_folder(folder_); !made) return fail(made.error());
    if (Status removed = remove_entries(folder_, entries); !removed) return removed;
    for (Part& part : parts_) {
      if (part.tree.live) continue;
      part.view = view_of(part);
      if (Status opened = open_part(part); !opened) return opened;
      const int64_t bytes =
          part.view == ViewKind::kNone ? part.survey.bytes : part.survey.needed_bytes;
      if (Status added = room_.add(parent_of(part.folder), bytes - part.has.allocated,
                                   part.survey.names - part.has.names);
          !added)
        return added;
    }
    return room_.check("the checkpoint");
  }

  /// A view would show what lies under it.
  [[nodiscard]] bool has_inner_mount(const Part& part) const {
    const auto root = open_source(part);
    return !root || std::ranges::any_of(mounts_inside(part.source), [&](const std::string& path) {
      return root->selects(path) && (!root->omits || !root->omits(path));
    });
  }

  /// Only where a stamp reveals every write can a file stay in place.
  [[nodiscard]] ViewKind view_of(const Part& part) const {
    if (job_.copying == Copying::kAll || part.tree.file || part.survey.has_layers ||
        part.survey.needed_bytes == part.survey.bytes || has_inner_mount(part))
      return ViewKind::kNone;
    const auto source = open_root(part.source);
    return source && file_system_of(source->get()) == FileSystem::kTested
               ? probe_view(views_folder(folder_), source->get())
               : ViewKind::kNone;
  }

  /// A failover, a restore or an unmount may take one away at any time.
  [[nodiscard]] Status check_sources() {
    for (const Part& part : parts_)
      if (Status there = blame(part.tree.item, check_source(part)); !there) return there;
    return {};
  }

  [[nodiscard]] Status check_source(const Part& part) const {
    const StorageItem& item = part.tree.item;
    if (Status settled = host_.ledger.check_settled(item); !settled) return settled;
    if (identity_of(part.source) != part.identity) return gone(item);
    if (!job_.expectation(item).primary) return {};
    const auto copy = host_.ledger.find(item);
    if (!copy || copy->role != CopyRole::kPrimary)
      return fail(ErrorCode::kUnavailable, item.text() + " has moved to another host");
    const auto root = open_source(part);
    return root ? Status{} : fail(root.error());
  }

  /// Docker's data may be on an SD card, and the folder on a large disk.
  [[nodiscard]] bool belongs_on(const Part& part, const std::string& disk) const {
    const auto above = open_root(disk);
    const auto own = open_root(folder_);
    return part.tree.item.kind == StorageItem::Kind::kPath && !part.tree.file && above && own &&
           file_system_of(above->get()) <= FileSystem::kOther &&
           disk_bytes(above->get()) > disk_bytes(own->get()) && access(disk.c_str(), W_OK) == 0;
  }

  Status open_part(Part& part) const {
    const std::string entry = checkpoint_entry(folder_, part.tree);
    if (identity_of(entry).empty()) {
      unlink(entry.c_str());
      // Beside the folder it would be in a project's build context.
      const std::string disk = mount_above(part.source) + "/";
      const std::string there = disk + kCheckpointMark + job_.name + "-" + split_path(entry).second;
      if (belongs_on(part, disk) && symlink(there.c_str(), entry.c_str()) != 0)
        return errno_fault("create", entry);
    }
    part.folder = folder_of_entry(entry);
    // The tree gets the owner and mode of its source, so it lies in a private folder.
    auto tree = private_folder(part.folder, kCheckpointTree);
    if (!tree) return fail(tree.error());
    part.tree.path = part.folder + "/" + kCheckpointTree;
    part.copy = {std::move(*tree), part.tree.file ? kSingleName : ""};
    const auto size = part.measured ? part.has : measure(part.copy);
    if (!size) return fail(size.error());
    part.tally.emplace(part.copy, part.has = *size);
    return {};
  }

  /// A power cut can keep a write and lose its timestamp, so a seal lasts for one boot. A copy that
  /// was made for a view lacks the attributes of layers, although its manifest has them.
  [[nodiscard]] std::string seal_of(const Part& part) const {
    return host_.boot + identity_of(part.tree.path) + (part.survey.has_layers ? "layers" : "") +
           to_hex(packed({part.has.stamps, part.manifest->digest()}));
  }

  /// Makes it describe the copy, whatever has happened to that.
  Status open_manifest(Part& part) {
    open_entry_manifest(part.manifest, part.folder);
    Manifest& manifest = *part.manifest;
    const bool sealed = manifest.note(kSealNote) == seal_of(part);
    manifest.set_note(kSealNote, {});
    manifest.commit();
    part.unsealed = true;
    if (sealed) return {};
    part.tally->lose_track();
    manifest.clear();
    if (part.has.names == 0) return {};
    // New stubs make restic read their files again.
    if (part.view != ViewKind::kNone)
      return each_name(part.copy.fd.get(), [&](const char* name) {
        const Status goes_on = session_.check();
        return goes_on ? remove_tree(part.copy.fd.get(), name) : goes_on;
      });
    Changes changes(manifest);
    changes.set_at_rest(true);
    OpCallback cancellable([&](const Op&) { return session_.check(); });
    if (Status scanned = scan(changes, part.copy, cancellable); !scanned) {
      if (session_.check()) (void)remove_tree(part.tree.path);  // the next one starts afresh
      return scanned;
    }
    manifest.forget_stamps();
    return {};
  }

  static bool stays_in_place(Part& part, const FileStamp& stamp, int64_t bytes,
                             const std::optional<Manifest::Known>& known) {
    const bool copied = known && known->entry.content != kContentInPlace;
    return part.view != ViewKind::kNone &&
           !part.busy->copies(stamp, bytes, copied ? std::optional(known->stamp) : std::nullopt,
                              read_now().wall);
  }

  /// Has the files looked at again that have come to rest, or that are now expected to change.
  Status choose_files(Part& part) {
    Manifest& manifest = *part.manifest;
    const auto spare = room_.spare(parent_of(part.folder));
    if (!spare) return fail(spare.error());
    // Half a copy would save no upload, and take the room that the services need meanwhile.
    const bool too_large = job_.copying == Copying::kAllThatFit && part.survey.bytes > **spare;
    part.busy.emplace(BusyFiles::Facts{too_large ? Copying::kRecent : job_.copying, begun_,
                                       noted_time(manifest, kBegunNote),
                                       noted_time(manifest, kSpoiledNote), open_});
    part.busy->allow(**spare, part.survey.bytes);
    return manifest.each([&](const std::string& path, const Manifest::Known& known) {
      if (!known.is(Entry::Kind::kFile)) return Status{};
      const bool stub = known.entry.content == kContentInPlace;
      const bool stays = stays_in_place(part, known.stamp, known.stamp.size, known);
      part.has_stubs = part.has_stubs || stub;
      if (stays != stub) manifest.set_trust(path, Trust::kUnread);
      return Status{};
    });
  }

  Status take_capture() {
    std::vector<LocalTree> trees;
    for (Part& part : parts_) {
      if (part.tree.live) continue;
      if (Status known = open_manifest(part); !known) return known;
      if (Status chosen = choose_files(part); !chosen) return chosen;
      auto from = open_source(part);
      if (!from) return blame(part.tree.item, fail(from.error()));
      LocalTree& tree = trees.emplace_back(LocalTree{part.tree.item, part.source, std::move(*from),
                                                     part.copy.fd.get(), *part.manifest});
      tree.before_op = [&part](const Op& op) {
        part.tally->note(op);
        part.got_layers = part.got_layers || (op.has_entry() && marks_layer(op.entry));
      };
      if (part.survey.has_layers) continue;  // its attributes stay as they are
      // Also without a view, because the next checkpoint of this copy may have one.
      tree.leaves = [&part](const struct stat& info, const std::optional<Manifest::Known>& known) {
        const bool stays = stays_in_place(part, stamp_of(info), data_bytes(info), known);
        if (stays) part.has_stubs = part.has_new_stubs = true;
        return stays;
      };
    }
    std::optional<StorageItem> blamed;
    const auto capture = take_local_capture({host_.engine, host_.freezer, host_.places.folder(),
                                             session_, [this] { return check_sources(); }, items(),
                                             &host_.trackers.ranges(), &host_.file_mounts, &blamed},
                                            std::move(trees));
    if (!capture && !troubles_.empty()) return fail(capture.error());
    if (!capture && blamed) return blame(*blamed, fail(capture.error()));
    if (!capture) return (void)check_clearances(), fail(capture.error());
    out_.taken = capture->taken;
    out_.pause = capture->pause;
    return {};
  }

  Status finish(Part& part) {
    if (part.got_layers && !part.survey.has_layers)
      return fail(
          ErrorCode::kUnavailable,
          part.tree.item.text() + " got its first layer of overlayfs during the checkpoint");
    const auto size = part.tally->finish();
    if (!size) return fail(size.error());
    part.has = *size;
    const bool viewed = part.view != ViewKind::kNone && part.has_stubs;
    // restic has all that is not copied. Should it try to read any of that, it fails.
    const bool detached = viewed && job_.copying == Copying::kChanged &&
                          part.view == ViewKind::kLazy && !part.has_new_stubs;
    Manifest& manifest = *part.manifest;
    // Outside a view, a stub reads as zeros.
    const auto is_copy = [](const std::string& path, const Manifest::Known& known) {
      return known.entry.content != kContentInPlace ? Status{}
                                                    : at_path(path, fail("it was not copied"));
    };
    if (Status whole = part.has_stubs && !viewed ? manifest.each(is_copy) : Status{}; !whole)
      return whole;
    manifest.set_note(kSealNote, seal_of(part));
    manifest.set_note(kSourceNote, viewed && !detached ? part.source : "");
    manifest.set_note(kSourceIdentityNote, part.identity);
    manifest.set_note(kBegunNote, std::to_string(begun_.ms));
    manifest.commit();
    if (Status healthy = manifest.health(); !healthy) return healthy;
    part.unsealed = false;
    part.tree.files = part.has.files;
    if (!viewed) return part.tree.bytes = part.has.allocated, Status{};
    if (has_inner_mount(part))
      return fail(ErrorCode::kUnavailable, "something was mounted in " + part.tree.item.text());
    out_.detached = out_.detached || detached;
    const auto stubs = open_root(part.folder);
    const auto source =
        detached ? private_folder(views_folder(folder_), "empty") : open_root(part.source);
    if (!stubs || !source) return fail(stubs ? source.error() : stubs.error());
    const std::string point = views_folder(folder_) + "/" + std::to_string(part.tree.item.hash());
    if (Status shown = mount_view(part.view, stubs->get(), source->get(), point); !shown)
      return fail(ErrorCode::kConflict, shown.error().message);
    part.tree.path = point + "/" + kCheckpointTree;
    return {};
  }

  /// What is unsealed is of little use, and the services need the room more.
  tl::unexpected<Error> clean_up(Error error) {
    if (error.code == ErrorCode::kRefused) error.message += std::string(", or ") + kExcludeAdvice;
    if (error.code == ErrorCode::kTooLarge) error.message += room_advice();
    (void)remove_views(views_folder(folder_));
    // Whoever cancels it is waiting.
    if (!session_.check()) return fail(std::move(error));
    for (Part& part : parts_) {
      const bool useless = part.unsealed || error.code == ErrorCode::kTooLarge;
      part.manifest.reset();
      if (useless) (void)remove_entry(checkpoint_entry(folder_, part.tree));
    }
    return fail(std::move(error));
  }

  [[nodiscard]] std::string room_advice() const {
    std::pair<int64_t, std::string> largest;
    for (const Part& part : parts_) {
      if (part.tree.live) continue;
      const auto& [bytes, path] = part.survey.largest_needed;
      const std::string item = part.tree.item.text();
      if (part.view == ViewKind::kNone && !part.tree.file &&
          part.survey.needed_bytes != part.survey.bytes)
        largest = std::max(largest, {part.survey.bytes, "all of " + item +
                                                            ", because overlayfs cannot show it "
                                                            "in place"});
      else
        largest =
            std::max(largest, {bytes, item + (part.tree.file ? "" : escape_controls("/" + path))});
    }
    return std::string(", ") + kExcludeAdvice +
           ", or label a mount without a database io.kith.snapshot=live. The largest copy is " +
           size_text(largest.first) + " for " + largest.second;
  }

  CopyHost& host_;
  const DataJob& job_;
  Session& session_;
  std::string folder_;
  WallTime begun_ = read_now().wall;
  std::set<uint64_t> open_;
  Room room_;
  std::deque<Part> parts_;
  Checkpoint out_;
  ItemTroubles troubles_;
};

/// Takes the item and the rest of its part out of the job, and says in `lacks` why.
void leave_out_part(DataJob& job, const StorageItem& item, const std::string& why,
                    Checkpoint& lacks) {
  if (lacks.left_out.contains(item)) return;
  const auto part = std::ranges::find_if(
      job.parts, [&](const Items& one) { return std::ranges::count(one, item) != 0; });
  const Items items = part == job.parts.end() ? Items{item} : *part;
  const std::vector<std::string> projects = projects_defined_in(items);
  const std::string subject = projects.empty() ? item.text() : listed(projects);
  lacks.gaps.push_back(subject + ": " + why);
  for (const StorageItem& one : items) {
    lacks.left_out[one] = projects.empty() ? "it is out of reach" : "it belongs to " + subject;
    std::erase_if(job.trees, [&](const DataTree& tree) { return tree.item == one; });
  }
}

Result<Checkpoint> take_all_that_work(CopyHost& host, DataJob job, Session& session) {
  for (Checkpoint lacks;;) {
    const DataJob attempt = job;
    Checkpointer checkpointer(host, attempt, session);
    auto taken = checkpointer.run();
    if (taken) {
      taken->left_out.merge(lacks.left_out);
      taken->gaps.insert(taken->gaps.begin(), lacks.gaps.begin(), lacks.gaps.end());
    }
    if (taken || job.parts.empty() || !session.check()) return taken;
    for (const auto& [item, why] : checkpointer.troubles()) leave_out_part(job, item, why, lacks);
    if (job.trees.size() == attempt.trees.size() ||
        std::ranges::none_of(job.trees, is_definition, &DataTree::item))
      return taken;
  }
}

Status confirm_entry(const std::string& entry, const StorageItem& item) {
  std::optional<Manifest> manifest;
  if (!identity_of(entry).empty()) open_entry_manifest(manifest, folder_of_entry(entry));
  if (!manifest || manifest->note(kSealNote).empty())
    return fail("the checkpoint of " + item.text() + " was removed during the upload");
  const std::string path = manifest->note(kSourceNote);
  if (path.empty()) return manifest->health();
  const auto source = open_tree(path);
  if (!source || identity_of(path) != manifest->note(kSourceIdentityNote))
    return fail(ErrorCode::kConflict, item.text() + " was moved or replaced during the upload");
  const Status same = check_stubs(*manifest, *source);
  if (same) return same;
  manifest->set_note(kSpoiledNote, std::to_string(read_now().wall.ms));
  manifest->commit();
  const bool changed = same.error().code == ErrorCode::kConflict;
  return fail(same.error().code, item.text() + (changed ? "" : ": ") + same.error().message);
}

}  // namespace

Result<Checkpoint> take_checkpoint(CopyHost& host, const DataJob& job) {
  free_old_checkpoints(host);
  Session session;
  const ItemLocks::Hold hold = hold_checkpoint(host, job.name, &session);
  auto taken = take_all_that_work(host, job, session);
  if (!session.check()) return fail(ErrorCode::kUnavailable, "the checkpoint was cancelled");
  return taken;
}

void cancel_checkpoint(CopyHost& host, const std::string& name) {
  (void)hold_checkpoint(host, name, nullptr);
}

Status release_checkpoint(CopyHost& host, const DataJob& job) {
  const ItemLocks::Hold hold = hold_checkpoint(host, job.name, nullptr);
  const std::string folder = checkpoint_folder(host, job.name);
  Status out;
  for (const DataTree& tree : job.trees) {
    if (tree.live) continue;
    const Status same = confirm_entry(checkpoint_entry(folder, tree), tree.item);
    if (out) out = same;
  }
  (void)(job.copying == Copying::kAllThatFit ? remove_entries(folder, {})
                                             : remove_views(views_folder(folder)));
  return out;
}

}  // namespace kith::copier
