#pragma once

// The last words of `kith uninstall`, and its option --purge.

#include <set>
#include <string>

#include "setup/leftovers.h"

namespace kith::setup {

class Purge {
 public:
  /// Only an agent that `runs` can ask the other hosts what they have.
  [[nodiscard]] static Result<Purge> plan(const Config& config, bool runs);

  /// What it removes, and what it does not.
  [[nodiscard]] const std::string& text() const { return text_; }
  /// Call it again once the user has agreed, which can take any time.
  [[nodiscard]] Status ask_other_hosts();
  /// Once the agent has ended. It removes only what `text` has named and can still go, and goes on
  /// after a failure.
  [[nodiscard]] Status carry_out() const;
  [[nodiscard]] const Elsewhere& elsewhere() const { return elsewhere_; }

 private:
  Config config_;
  Elsewhere elsewhere_;
  std::set<std::string> named_;
  std::string text_;
};

/// All that stays on this host. `purge`: null if there was none.
[[nodiscard]] std::string leftovers_text(const Config& config, const Purge* purge);

}  // namespace kith::setup
