#include "volumes/copier/checkpoints.h"

#include <unistd.h>

#include <algorithm>
#include <deque>
#include <filesystem>

#include "io/standby_marker.h"
#include "volumes/copier/content.h"
#include "volumes/copier/local_image.h"
#include "volumes/copier/room.h"
#include "volumes/parents.h"
#include "volumes/tree/file_moves.h"
#include "volumes/tree/imager.h"

namespace kith::volumes {
namespace {

constexpr std::string_view kCheckpointPrefix = "checkpoint-";
constexpr const char* kSealNote = "seal";

std::string checkpoint_folder(const CopyHost& host, const std::string& name) {
  return host.places.folder() + "/" + std::string(kCheckpointPrefix) + name;
}

ItemLocks::Hold hold_checkpoint(CopyHost& host, const std::string& name, Session* session) {
  return host.locks.hold({{StorageItem::Kind::kPath, checkpoint_folder(host, name)}}, session);
}

/// A checkpoint has an entry for each tree: its folder, or a link to that on another disk.
std::string folder_of_entry(const std::string& entry) {
  std::error_code none;
  const std::string target = std::filesystem::read_symlink(entry, none);
  return split_path(target).second.starts_with(kCheckpointMark) ? target : entry;
}

Status remove_entries(const std::string& folder, const std::set<std::string>& except) {
  const auto open = open_root(folder);
  if (!open) return open.error().code == ErrorCode::kNotFound ? Status{} : fail(open.error());
  return each_name(open->get(), [&](const char* name) -> Status {
    const std::string entry = folder + "/" + name;
    if (except.contains(entry)) return {};
    if (Status removed = remove_tree(folder_of_entry(entry)); !removed) return removed;
    return remove_tree(entry);
  });
}

/// Where containers find it; empty if there is nothing to save. Fills in `tree`.
Result<std::string> find_source(CopyHost& host, DataTree& tree, const Expectation& expected) {
  const StorageItem& item = tree.item;
  const auto refuse = [&](const std::string& why) {
    return fail(ErrorCode::kInvalid, item.text() + why);
  };
  auto path = host.places.real_path(item);
  if (!path) return path;
  if (item.kind == StorageItem::Kind::kPath) {
    tree.parents = parents_of(item.name);
  } else if (const auto volume = host.engine.volume(item.name)) {
    path = volume->mountpoint;
    tree.labels = volume->labels;
  } else if (volume.error().code != ErrorCode::kNotFound) {
    return fail(volume.error());
  }
  if (expected.primary && host.ledger.find(item).value_or(Copy{}).role == CopyRole::kPrimary) {
    const auto content = open_content(host, item);
    if (!content) return fail(content.error());
    tree.file = !content->root.only.empty();
    tree.live = tree.live && !tree.file;
    return content->path;
  }
  if (is_standby_marker(*path)) return refuse(" is on another host. `kith volume ls` shows which");
  if (Status mounted = check_mounted(item, *path, expected.unmounted); !mounted)
    return fail(mounted.error());
  if (!expected.newer.empty() && host.places.check_unused(item, *path, Readers::kRefuse))
    return refuse(" was last used on " + expected.newer + ", so this host lacks its latest data");
  struct stat info {};
  if (stat(path->c_str(), &info) != 0) {
    if (errno != ENOENT) return errno_fault("examine", *path);
    return expected.exists ? gone(item) : Result<std::string>("");
  }
  if (expected.lost && !has_entries(*path)) return gone(item);
  tree.file = S_ISREG(info.st_mode);
  tree.live = tree.live && !tree.file;
  return tree.file || S_ISDIR(info.st_mode) ? *path : "";
}

class Checkpointer {
 public:
  Checkpointer(CopyHost& host, const DataJob& job, Session& session)
      : host_(host), job_(job), session_(session), folder_(checkpoint_folder(host, job.name)) {}

  Result<Checkpoint> run() {
    if (Status ready = prepare(); !ready) return fail(ready.error());
    std::vector<LocalTree> trees;
    for (Part& part : parts_) {
      if (part.tree.live) continue;
      if (Status known = open_manifest(part); !known) return fail(known.error());
      auto from = open_source(part);
      if (!from) return fail(from.error());
      trees.push_back(
          {part.tree.item, part.source, std::move(*from), part.copy.fd.get(), *part.manifest});
    }
    std::vector<StorageItem> items;
    std::ranges::transform(job_.trees, std::back_inserter(items), &DataTree::item);
    const auto image = take_local_image({host_.engine, host_.freezer, host_.places.folder(),
                                         session_, [this] { return check_sources(); }, items},
                                        std::move(trees));
    if (!image) {
      parts_.clear();
      // The services need the room more.
      if (image.error().code == ErrorCode::kTooLarge) (void)remove_entries(folder_, {});
      if (image.error().code != ErrorCode::kRefused) return fail(image.error());
      return fail(ErrorCode::kRefused,
                  image.error().message + ", or label it io.kith.snapshot=live");
    }
    Checkpoint out{{}, image->taken, image->pause};
    for (Part& part : parts_) {
      if (Status sealed = part.tree.live ? Status{} : seal(part); !sealed)
        return fail(sealed.error());
      out.trees.push_back(part.tree);
    }
    return out;
  }

 private:
  struct Part {
    DataTree tree;
    std::string source;
    std::string identity;  ///< of `source`
    Root copy;
    TreeSize has;  ///< `copy`
    std::optional<Manifest> manifest;
  };

  [[nodiscard]] std::string entry_of(const Part& part) const {
    return folder_ + "/" + std::to_string(part.tree.item.hash()) + (part.tree.file ? "f" : "");
  }

  [[nodiscard]] Result<Root> open_source(const Part& part) const {
    if (!job_.expectation(part.tree.item).primary) return open_tree(part.source);
    auto content = open_content(host_, part.tree.item);
    if (!content) return fail(content.error());
    if (content->path != part.source) return gone(part.tree.item);
    return std::move(content->root);
  }

  /// Copies nothing yet.
  Status prepare() {
    std::set<std::string> entries;
    for (DataTree tree : job_.trees) {
      const auto source = find_source(host_, tree, job_.expectation(tree.item));
      if (!source) return fail(source.error());
      if (source->empty()) continue;
      Part& part = parts_.emplace_back();
      part.tree = std::move(tree);
      part.tree.path = part.source = *source;
      part.identity = identity_of(*source);
      if (!part.tree.live) entries.insert(entry_of(part));
    }
    if (Status there = check_sources(); !there) return there;
    if (const auto made = private_folder(folder_); !made) return fail(made.error());
    if (Status removed = remove_entries(folder_, entries); !removed) return removed;
    Room room;
    for (Part& part : parts_) {
      auto root = open_source(part);
      if (root) root->crosses = part.tree.live;
      const auto size = root ? measure(*root) : fail(root.error());
      if (!size)
        return fail(size.error().code, part.tree.item.text() + ": " + size.error().message);
      part.tree.files = size->files;
      part.tree.bytes = size->allocated;
      if (part.tree.live) continue;
      if (Status opened = open_part(part); !opened) return opened;
      if (Status added =
              room.add(parent_of(parent_of(part.tree.path)), size->allocated - part.has.allocated,
                       size->names - part.has.names);
          !added)
        return added;
    }
    return room.check("the checkpoint");
  }

  /// A failover, a restore or an unmount may take one away at any time.
  [[nodiscard]] Status check_sources() const {
    for (const Part& part : parts_) {
      const StorageItem& item = part.tree.item;
      if (Status settled = host_.ledger.check_settled(item); !settled) return settled;
      if (identity_of(part.source) != part.identity) return gone(item);
      if (!job_.expectation(item).primary) continue;
      const auto copy = host_.ledger.find(item);
      if (!copy || copy->role != CopyRole::kPrimary)
        return fail(ErrorCode::kUnavailable, item.text() + " has moved to another host");
      if (const auto root = open_source(part); !root) return fail(root.error());
    }
    return {};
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
    const std::string entry = entry_of(part);
    if (identity_of(entry).empty()) {
      unlink(entry.c_str());
      // Beside the folder it would be in a project's build context.
      const std::string disk = mount_above(part.source) + "/";
      const std::string there = disk + kCheckpointMark + job_.name + "-" + split_path(entry).second;
      if (belongs_on(part, disk) && symlink(there.c_str(), entry.c_str()) != 0)
        return errno_fault("create", entry);
    }
    // The tree gets the owner and mode of its source, so it lies in a private folder.
    auto tree = private_folder(folder_of_entry(entry), "tree");
    if (!tree) return fail(tree.error());
    part.tree.path = folder_of_entry(entry) + "/tree";
    part.copy = {std::move(*tree), part.tree.file ? kSingleName : ""};
    return measure_copy(part);
  }

  static Status measure_copy(Part& part) {
    const auto size = measure(part.copy);
    if (!size) return fail(size.error());
    part.has = *size;
    return {};
  }

  /// A power cut can keep a write and lose its timestamp, so a seal lasts for one boot.
  [[nodiscard]] std::string seal_of(const Part& part) const {
    return host_.boot + identity_of(part.tree.path) +
           to_hex(packed({part.has.stamps, part.manifest->digest()}));
  }

  /// Makes it describe the copy, whatever has happened to that.
  Status open_manifest(Part& part) {
    const std::string identity = identity_of(part.tree.path);
    Manifest& manifest = part.manifest.emplace(hash_of(as_bytes(identity), 0).low,
                                               parent_of(part.tree.path) + "/manifest");
    const bool sealed = manifest.note(kSealNote) == seal_of(part);
    manifest.set_note(kSealNote, {});
    manifest.commit();
    if (sealed) return {};
    manifest.clear();
    if (part.has.names == 0) return {};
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

  Status seal(Part& part) const {
    if (Status measured = measure_copy(part); !measured) return measured;
    part.tree.files = part.has.files;
    part.tree.bytes = part.has.allocated;
    part.manifest->set_note(kSealNote, seal_of(part));
    part.manifest->commit();
    return {};
  }

  CopyHost& host_;
  const DataJob& job_;
  Session& session_;
  std::string folder_;
  std::deque<Part> parts_;
};

}  // namespace

Result<Checkpoint> take_checkpoint(CopyHost& host, const DataJob& job) {
  Session session;
  const ItemLocks::Hold hold = hold_checkpoint(host, job.name, &session);
  auto taken = Checkpointer(host, job, session).run();
  if (!session.check()) return fail(ErrorCode::kUnavailable, "the checkpoint was cancelled");
  return taken;
}

void cancel_checkpoint(CopyHost& host, const std::string& name) {
  (void)hold_checkpoint(host, name, nullptr);
}

Status drop_checkpoints(CopyHost& host, const std::vector<std::string>& except) {
  const auto all = open_root(host.places.folder());
  if (!all) return fail(all.error());
  return each_name(all->get(), [&](std::string_view found) -> Status {
    if (!found.starts_with(kCheckpointPrefix)) return {};
    const std::string name(found.substr(kCheckpointPrefix.size()));
    if (std::ranges::count(except, name) != 0) return {};
    const ItemLocks::Hold hold = hold_checkpoint(host, name, nullptr);
    if (Status removed = remove_entries(checkpoint_folder(host, name), {}); !removed)
      return removed;
    return remove_tree(checkpoint_folder(host, name));
  });
}

}  // namespace kith::volumes
