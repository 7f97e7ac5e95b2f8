#include "copier/points/point_jobs.h"

#include <fcntl.h>

#include <algorithm>

#include "copier/points/tree_fill.h"
#include "copier/restore/linked_trees.h"
#include "copier/restore/replacements.h"
#include "copier/restore/reuse.h"
#include "copier/room.h"
#include "state/host_paths.h"

namespace kith::copier {
namespace {

constexpr size_t kMaxLostFiles = 1000;

Result<PointAnswer> describe_point(CopyHost& host, const PointOrder& order) {
  if (order.points.size() != 1) return fail(ErrorCode::kInvalid, "name one restore point");
  const int64_t at = order.points.front().at;
  const auto items = host.points.items_of(at);
  auto note = items ? host.points.note_of(at) : fail(items.error());
  if (!note) return fail(note.error());
  PointAnswer out{.note = std::move(*note)};
  for (const StorageItem& item : *items) {
    const auto asked = std::ranges::find(order.trees, item, &DataTree::item);
    if (!order.trees.empty() && asked == order.trees.end()) continue;
    const auto view = host.points.view(item, at);
    if (!view) return fail(view.error());
    const Copy copy = host.ledger.find(item).value_or(Copy{});
    DataTree& tree =
        out.trees.emplace_back(DataTree{.item = item, .file = copy.file, .labels = copy.labels});
    const std::string below = order.trees.empty() ? "" : asked->below;
    OpCallback count([&](const Op& op) {
      const bool counts = order.trees.empty() ? op.entry.kind != Entry::Kind::kFolder
                                              : op.path.size() >= below.size();
      tree.files += counts ? 1 : 0;
      tree.bytes += static_cast<int64_t>(op.entry.size);
      return Status{};
    });
    if (Status listed = (*view)->list(below, count); !listed) return fail(listed.error());
    if (!below.empty() && !(*view)->find(below)) tree.files = 0;
    for (const char* suffix : {"-wal", "-journal"})
      if (!below.empty() && (*view)->find(below + suffix).value_or(Entry{}).size != 0)
        out.journal = item.name + "/" + below + suffix;
  }
  return out;
}

/// Calls `each` for every tree, with the point that has it.
Status each_point_tree(CopyHost& host, Session& session, const PointOrder& order,
                       const std::function<Status(PointClient&, const DataTree&)>& each) {
  std::set<StorageItem> left;
  for (const DataTree& tree : order.trees) left.insert(tree.item);
  for (const PointRef& ref : order.points) {
    if (left.empty()) break;
    PointClient point(host, session, ref);
    const auto items = point.open();
    if (!items) return fail(items.error());
    for (const DataTree& tree : order.trees)
      if (std::ranges::count(*items, tree.item) != 0 && left.erase(tree.item) != 0)
        if (Status done = each(point, tree); !done) return done;
  }
  return left.empty() ? Status{} : fail("no restore point has " + left.begin()->text());
}

Status fill_if_it_fits(TreeFill& fill, const std::string& folder, const DataTree& tree,
                       PointAnswer& out) {
  Room room;
  const auto [bytes, names] = fill.needs();
  Status done = room.add(folder, bytes, names);
  if (done) done = room.check("the files that differ");
  if (done) done = fill.fill();
  for (const std::string& path : fill.lost()) out.lost.push_back(tree.stored + "/" + path);
  if (done && out.lost.size() > kMaxLostFiles)
    return fail("the restore point lacks over " + std::to_string(kMaxLostFiles) + " files of " +
                tree.item.text() + ". Choose another time");
  return done;
}

Result<PointAnswer> fill_stages(CopyHost& host, const std::string& id, const PointOrder& order) {
  const auto session = host.points.session_for(id);
  const ItemLocks::Hold hold = hold_replacement(host, id);
  const RestoreNotes notes(host.places.folder(), id);
  const auto one = find_replacement(host, id);
  // Its files would be written through the links.
  if (!one || one->phase != Replacement::Phase::kStaged || name_exists(notes.linked))
    return fail(ErrorCode::kNotFound, "the restored files were discarded. Restore again");
  PointAnswer out;
  const auto fill_stage = [&](PointClient& point, const DataTree& tree) -> Status {
    const auto swap = std::ranges::find(one->swaps, tree.item, &Swap::item);
    const Fd into = swap == one->swaps.end() ? Fd() : open_folder(AT_FDCWD, swap->download());
    if (!into)
      return fail(ErrorCode::kNotFound, "the restored files were discarded. Restore again");
    const auto present = open_tree(swap->place);
    TreeFill fill(point, tree.item, present ? &*present : nullptr, into.get(),
                  [&](const std::string& path) {
                    return !path.empty() && swap->spares(path) ? std::nullopt : std::optional(path);
                  });
    Status done = fill.list(tree.below);
    if (done && swap->compared_ns != 0 && !name_exists(notes.placeholders(*swap))) {
      TextList equal(notes.placeholders(*swap));
      done = fill.each_equal(
          [&](const std::string& path, const Entry&) { return equal.add(path), Status{}; });
      if (done) done = equal.commit();
      if (done) done = create_placeholders(notes, *swap);
    }
    return done ? fill_if_it_fits(fill, swap->stage, tree, out) : done;
  };
  if (Status done = each_point_tree(host, *session, order, fill_stage); !done)
    return fail(done.error());
  return out;
}

Result<PointAnswer> export_points(CopyHost& host, const std::string& name,
                                  const PointOrder& order) {
  const auto session = host.points.session_for(name);
  const auto into = open_root(order.folder);
  if (!into) return fail(into.error());
  if (has_entries(order.folder)) return fail(ErrorCode::kInvalid, order.folder + " is not empty");
  PointAnswer out;
  const auto fill_folder = [&](PointClient& point, const DataTree& tree) -> Status {
    if (tree.path.empty() || clean_path("/" + tree.path) != "/" + tree.path)
      return fail(ErrorCode::kInvalid, tree.path + " is no path in a folder");
    const auto copy = host.ledger.find(tree.item);
    const auto present =
        copy ? open_copy(host.places.locate(tree.item, *copy), *copy) : gone(tree.item);
    TreeFill fill(
        point, tree.item, present ? &*present : nullptr, into->get(),
        [&](const std::string& path) -> std::optional<std::string> {
          const bool is_spared = !tree.pieces.empty() && !path.empty() &&
                                 !disturbs(tree.pieces, tree.item.name + "/" + path, true);
          if (path.size() < tree.below.size() || is_spared) return std::nullopt;
          if (path == tree.below) return tree.path;
          return join_path(tree.path, path.substr(tree.below.empty() ? 0 : tree.below.size() + 1));
        });
    const Status listed = fill.list(tree.below);
    return listed ? fill_if_it_fits(fill, order.folder, tree, out) : listed;
  };
  const Status done = each_point_tree(host, *session, order, fill_folder);
  if (done) return out;
  (void)each_name(into->get(), [&](const char* inner) { return remove_tree(into->get(), inner); });
  return fail(done.error());
}

}  // namespace

Result<PointAnswer> answer_point_order(CopyHost& host, const std::string& name,
                                       const PointOrder& order) {
  using enum PointOrder::Step;
  switch (order.step) {
    case kNote:
      host.points.note(order.items, order.note);
      break;
    case kList:
      return PointAnswer{host.points.list()};
    case kDescribe:
      return describe_point(host, order);
    case kFill:
      return fill_stages(host, name, order);
    case kExport:
      return export_points(host, name, order);
    case kTake: {
      if (order.items.empty()) return fail(ErrorCode::kInvalid, "name an item");
      auto taken = host.points.demand(order.items.front());
      return taken ? Result<PointAnswer>(PointAnswer{{std::move(*taken)}}) : fail(taken.error());
    }
  }
  return PointAnswer{};
}

}  // namespace kith::copier
