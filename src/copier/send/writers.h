#pragma once

#include <map>
#include <string>
#include <vector>

#include "copier/engine.h"
#include "copier/file_mounts.h"
#include "copier/places.h"
#include "copier/tree/open_files.h"
#include "state/copier_io.h"

namespace kith::copier {

/// Asks Docker which containers write to the set of one order.
class SetWriters {
 public:
  /// All must outlive this, and may change. `copies`: by item.
  SetWriters(const Engine& engine, const Places& places, FileMounts& mounts, const SendOrder& order,
             const std::vector<Copy>& copies)
      : engine_(engine), places_(places), mounts_(mounts), order_(order), copies_(copies) {}

  /// For a move: fails if a container outside the services writes to the set. `stopped`: if any
  /// does.
  [[nodiscard]] Status check(bool stopped) const;
  /// Of the running containers of the set's services. While Docker hangs it starts none, so its
  /// last answer stands.
  [[nodiscard]] Result<std::vector<std::string>> freezers();
  /// Something that is not frozen keeps writing. True if the last answer was an old one: the next
  /// `freezers` then waits for Docker.
  [[nodiscard]] bool doubt();
  /// Also of outside containers. Rounds can go on without them, so it does not wait long for
  /// Docker.
  [[nodiscard]] Result<OpenFiles> open_files();
  /// The same without Docker: of these freezers, and of those of its last answer.
  [[nodiscard]] Result<OpenFiles> open_files_with(std::vector<std::string> freezers) const;
  /// The outside container that could write to the item at the last call; empty if there was none.
  [[nodiscard]] std::string outsider(const StorageItem& item) const {
    return outsiders_.contains(item) ? outsiders_.at(item) : "";
  }

 private:
  [[nodiscard]] Result<std::vector<std::string>> freezers(const Engine& engine, bool outsiders);
  [[nodiscard]] Result<std::vector<std::string>> ask_briefly(bool outsiders);

  const Engine& engine_;
  const Places& places_;
  FileMounts& mounts_;  ///< hears of every writer
  const SendOrder& order_;
  const std::vector<Copy>& copies_;
  std::map<std::string, std::string> known_;  ///< freezers, by container
  std::map<StorageItem, std::string> outsiders_;
  std::optional<std::vector<std::string>> last_;  ///< the services' freezers
  bool outdated_ = false;                         ///< `last_` has stood in for an answer
  Instant ask_at_ = Instant::min();
};

}  // namespace kith::copier
