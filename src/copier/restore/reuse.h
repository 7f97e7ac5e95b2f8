#pragma once

// Spares a restore the files that the item has already: src/copier/README.md. In the stage each
// is a placeholder without blocks, which restic skips. It becomes a link to the item's file only
// when the services have stopped, and restic has finished for good.

#include "copier/ledger.h"
#include "state/data_jobs.h"

namespace kith::copier {

/// What one replacement notes beside the ledger.
struct RestoreNotes {
  static constexpr std::string_view kPrefix = "restore-";

  RestoreNotes(const std::string& copies, const std::string& id)
      : folder(copies + "/" + std::string(kPrefix) + id) {}

  std::string folder;
  std::string note = folder + "/note";      ///< StageOrder::note
  std::string linked = folder + "/linked";  ///< exists once a stage may have links to live files

  [[nodiscard]] std::string placeholders(const Swap& swap) const { return of(swap, "/reused-"); }
  [[nodiscard]] std::string lost(const Swap& swap) const { return of(swap, "/lost-"); }
  [[nodiscard]] std::string shared(const Swap& swap) const { return of(swap, "/shared-"); }
  [[nodiscard]] std::string links(const Swap& swap) const { return of(swap, "/links-"); }
  [[nodiscard]] std::string excluded(const Swap& swap) const { return of(swap, "/excluded-"); }

 private:
  [[nodiscard]] std::string of(const Swap& swap, const char* kind) const {
    return folder + kind + std::to_string(swap.item.hash());
  }
};

/// Whether a comparison is worth its time, and stamps reveal every later write. `bytes`: of the
/// snapshot's version.
[[nodiscard]] bool may_reuse(const Swap& swap, int64_t bytes);

/// Reads what restic has listed and compared, checks the room for all that it has to write, and
/// makes the placeholders. `trees`: in the order of the swaps.
[[nodiscard]] Status place_holders(const RestoreNotes& notes, const Replacement& one,
                                   const std::vector<DataTree>& trees);
/// Instead, for the paths that are listed in `notes.placeholders`.
[[nodiscard]] Status create_placeholders(const RestoreNotes& notes, const Swap& swap);
/// Removes the lost files from the stages, and the placeholders whose files have changed or have
/// other attributes. True: restic has to fill the stages again, and there is room for that.
[[nodiscard]] Result<bool> review_stages(const RestoreNotes& notes, const Replacement& one,
                                         const StageOrder& order);
/// Completes the stages with links, durably. kUnavailable: they need another review.
[[nodiscard]] Status link_stages(const RestoreNotes& notes, const Replacement& one,
                                 const RestoreNotes& undone);
/// See `separate_kept` and `copy_linked_files`. The kept copies lose what was excluded too. It can
/// be repeated.
[[nodiscard]] Status separate_all_kept(const RestoreNotes& notes, const Replacement& one);

}  // namespace kith::copier
