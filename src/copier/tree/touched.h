#pragma once

#include <map>
#include <set>

#include "copier/tree/root.h"

namespace kith::copier {

/// Hears ops that were applied, and makes their results durable. For a few files and folders it
/// does without `syncfs`, which also writes all that other programs have cached.
class Touched final : public OpSink {
 public:
  [[nodiscard]] Status put(const Op& op) override;
  /// `roots`: by item.
  [[nodiscard]] Status sync(const std::vector<Root>& roots) const;

 private:
  static constexpr size_t kMaxNames = 200;  ///< in one tree; each costs a flush

  struct Tree {
    std::set<std::string> names;
    bool all = false;
  };
  std::map<uint8_t, Tree> trees_;
};

}  // namespace kith::copier
