#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "probes/image_lookups.h"
#include "probes/image_updates.h"

namespace kith {

/// Gives their verdicts to the uses of one image name, and asks the registry for that tag at most
/// once. Destroying it cancels the check.
class TagCheck {
 public:
  /// By reference. It adds to them, and does not ask again for one that is there.
  using Answers = std::map<std::string, RegistryAnswer>;

  /// `uses` and `answers` outlive it, and each has a pin. `hosts` is not empty. `done` is never
  /// called from inside the constructor, and may destroy the check.
  TagCheck(Loop& loop, Cluster& cluster, std::vector<NodeEntry> hosts, std::vector<ImageUse*> uses,
           std::string login, Answers& answers, std::function<void()> done);

 private:
  void judge();
  void ask_registry(const std::string& reference);
  /// Null if it has not been asked.
  [[nodiscard]] const RegistryAnswer* answer_for(const std::string& reference) const;

  std::vector<NodeEntry> hosts_;
  std::vector<ImageUse*> uses_;
  std::vector<std::string> logins_;  ///< to try, from the last to the first
  std::function<void()> done_;
  ImageLookups lookups_;
  std::map<std::string, KnownDigests> images_;  ///< by the pin's key
  Answers& answers_;
  size_t inspections_ = 0;  ///< under way
};

}  // namespace kith
