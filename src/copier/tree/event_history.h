#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/instant.h"
#include "copier/tree/manifest.h"
#include "copier/tree/notifier.h"
#include "copier/tree/open_files.h"

namespace kith::copier {

/// The events of one tree since its manifest was last brought up to date. They can show that a file
/// has only got another owner, mode or name, so that it need not be read: README.md.
class EventHistory {
 public:
  explicit EventHistory(Manifest& manifest) : manifest_(manifest) {}

  void add(const Notices& notices);
  /// The manifest has all that was added so far, and every folder is watched.
  void restart();
  /// Some events are missing, so it explains nothing until the next `restart`.
  void interrupt();

  /// Whether the events so far explain the file's new stamp without a write. It asks no disk.
  /// `known`: its entry, under this name or its last one.
  [[nodiscard]] bool explains(const std::string& path, const Manifest::Known& known,
                              const struct stat& info) const;
  /// The same for sure: no process had the file open for writing after it got that stamp, and the
  /// watch has heard of none that has closed it. It may list the files of all processes.
  [[nodiscard]] bool proves_unwritten(const std::string& path, const Manifest::Known& known,
                                      const struct stat& info, Watch& watch);
  /// How long the last such list has taken.
  [[nodiscard]] Duration list_time() const { return list_time_; }

  std::function<Result<OpenFiles>()> list_open_files = open_files_of_host;

 private:
  /// All of them, or none if one lies outside the tree.
  [[nodiscard]] std::vector<std::string> names_of(const std::string& path,
                                                  const struct stat& info) const;
  /// Of the name's events, with kBelow if a folder above it was created or renamed.
  [[nodiscard]] uint8_t flags_of(const std::string& path) const;

  Manifest& manifest_;
  bool complete_ = false;
  Notices heard_;
  OpenFiles open_;                           ///< by any process of the host
  std::pair<int64_t, int64_t> listed_ = {};  ///< when that list was begun, by the clock of stamps
  Duration list_time_{};
  Instant list_again_at_ = Instant::min();  ///< after a failure
};

}  // namespace kith::copier
