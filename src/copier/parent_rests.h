#pragma once

// The copies of the rests of parent folders: README.md, "The rest of a parent folder". In its
// place, such a copy is the parent folder without its holes, and Copy::root identifies that folder.
// Anywhere else it is a folder like any other copy.

#include <string>

#include "copier/engine.h"
#include "copier/ledger.h"
#include "copier/tree/root.h"
#include "state/parent_rest.h"

namespace kith::copier {

/// Of a host's own names in one parent folder, or of the copy's beside another rest.
constexpr size_t kMaxRestNames = 10'000;

/// The path beside which the item's standby copy, stage and kept copies lie. `path`: as in Copy.
[[nodiscard]] std::string beside_path(const StorageItem& item, const std::string& path);

/// Whether that is the primary of a rest which was dropped from the list, and claimed anew on
/// another host. Its files are this host's own again, and stay in their place.
[[nodiscard]] bool has_left_its_unit(const StorageItem& item, const Copy& copy,
                                     const Lineage& winner);

/// Whether that is a rest which has had no other primary than the host that has claimed it. The
/// files in any other host's parent folder are then no earlier state of it.
[[nodiscard]] inline bool is_new_rest(const StorageItem& item, const Lineage& primary) {
  return is_rest(item) && primary.branches.size() == 1;
}

/// Whether the rest is only read, and the host has become its unit's home by a command.
/// `at_own_path`: as in ReceiveOrder.
[[nodiscard]] bool is_later_home(const StorageItem& rest, const std::string& host,
                                 const std::vector<StorageItem>& at_own_path);

/// Notes the holes of each rest. The record of one without an order lasts as long as its copy.
[[nodiscard]] Status note_rest_orders(Ledger& ledger, const std::vector<RestOrder>& orders);

/// Which names of the folder `top` are that rest, as in Root::selection.
[[nodiscard]] Selection rest_selection(const LedgerState& state, const StorageItem& rest,
                                       const std::string& top);

/// One rest on this host. The caller holds the item, except for the const members. Each step is
/// durable when it returns, and the next call of any of them goes on with one that was interrupted.
class RestPlace {
 public:
  /// `standby`: the path of its standby copy.
  RestPlace(Ledger& ledger, const StorageItem& item, std::string standby)
      : ledger_(ledger), item_(item), standby_(std::move(standby)) {}

  /// Some of its names are in the parent folder, and some are not.
  [[nodiscard]] bool is_moving() const;
  /// Whether the container mounts a path that is in the rest, or would be once that is installed.
  [[nodiscard]] bool is_used_by(const Engine::Container& container, const std::string& top,
                                bool writable) const;
  /// Fails if one of the host's own names is in the way of the standby copy.
  [[nodiscard]] Status check_installable() const;

  /// What is in `top` becomes the primary. `empty`: none of that belongs to it. Away from the home,
  /// a rest that is only read leaves out what was there before the projects came.
  [[nodiscard]] Status claim(const std::string& top, bool empty, bool later_home);
  /// See RestRecord::joins.
  [[nodiscard]] Status set_joins(bool joins);
  /// Of a primary. What is created under such a name later belongs to the rest.
  void forget_removed_names(const std::string& top);
  /// Renames the standby copy's names into the parent folder.
  [[nodiscard]] Status install();
  /// Renames its names from the parent folder into the empty folder of the standby copy.
  [[nodiscard]] Status withdraw();
  [[nodiscard]] Status finish_moving();

 private:
  struct Survey;

  [[nodiscard]] RestRecord record() const;
  [[nodiscard]] Result<Survey> survey(const std::string& top, const std::string& copy) const;
  [[nodiscard]] Status lay_out(const Survey& found, const std::string& top,
                               RestRecord::Moving next);
  [[nodiscard]] Status keep_names(const std::string& top, const std::string& folder,
                                  const std::vector<std::string>& paths);
  [[nodiscard]] Status make_way(const std::string& top, const std::vector<std::string>& clashing);
  [[nodiscard]] Status keep_leftovers();
  [[nodiscard]] Status arrive(const std::string& at);

  Ledger& ledger_;
  const StorageItem& item_;
  const std::string standby_;
};

}  // namespace kith::copier
