#pragma once

#include <atomic>

#include "copier/engine.h"
#include "protected_host/trials.h"

namespace kith::protected_host {

/// Has Docker create what trials ask for, and removes it again. It starts nothing. Its calls block,
/// and come from one thread at a time.
class Rehearsal {
 public:
  Rehearsal(const std::string& docker_socket, const std::string& data_dir)
      : engine_(docker_socket), notice_(data_dir + "/rehearsing") {}

  /// A trial has no answer if Docker gives none, or if its turn comes while `yields` is set.
  [[nodiscard]] TrialAnswers perform(const std::set<Trial>& trials,
                                     const std::atomic<bool>& yields) const;
  /// Whether Docker may have something of a rehearsal. It lasts through a kill and a boot.
  [[nodiscard]] bool has_remains() const;
  /// `finally`: no request of an earlier rehearsal can still be under way in Docker.
  void clean_up(bool finally) const;

 private:
  [[nodiscard]] TrialAnswers attempt(const std::set<Trial>& trials,
                                     const std::atomic<bool>& yields) const;
  [[nodiscard]] Status make(const Trial& trial) const;

  const copier::Engine engine_;
  const std::string notice_;  ///< the file for `has_remains`
};

}  // namespace kith::protected_host
