#include "copier/restore/rest_swap.h"

#include <fcntl.h>

#include "copier/parent_rests.h"
#include "state/host_paths.h"

namespace kith::copier {

Status fit_rest_swap(const Ledger& ledger, const DataJob& job, Swap& swap) {
  if (!is_rest(swap.item)) return {};
  const std::string& name = swap.item.name;
  const std::string parent = on_disk(name);
  const Selection rest = ledger.ask(
      [&](const LedgerState& state) { return rest_selection(state, swap.item, swap.place); });
  swap.inside = true;
  if (const std::string path = "/" + swap.below; !swap.below.empty())
    return replaces(rest, path) && !divides(rest, path)
               ? Status{}
               : fail(ErrorCode::kInvalid,
                      parent + path +
                          " is or holds data that does not belong to this project now. Name a "
                          "path beside that, or add --into FOLDER");
  const Selection wanted = swap.selection();
  Selection both;
  for (const auto& [path, included] : rest)
    both[name + path] = included && replaces(wanted, name + path);
  for (const auto& [path, replaced] : wanted)
    both[path] = replaced && replaces(rest, path.substr(name.size()));
  for (const DataTree& tree : job.trees)
    if (const std::string path = on_disk(tree.item.name);
        path != parent && path_within(path, parent))
      both[name_in(swap.item, path)] = false;
  swap.pieces = std::move(both);
  swap.has_files = false;
  return {};
}

Status spare_hosts_names(const Ledger& ledger, Swap& swap) {
  if (!is_rest(swap.item) || swap.pieces.empty() || swap.undoes ||
      ledger.find(swap.item).value_or(Copy{}).role == CopyRole::kPrimary)
    return {};
  const auto parent = open_root(swap.place);
  if (!parent) return fail(parent.error());
  return each_name(parent->get(), [&](const char* name) {
    if (!is_beside_data(name) && !name_exists(swap.tree() + "/" + name))
      swap.pieces[swap.item.name + "/" + name] = false;
    return Status{};
  });
}

}  // namespace kith::copier
