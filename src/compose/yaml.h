#pragma once

#include <memory>
#include <string>
#include <vector>

#include "compose/node.h"
#include "compose/variables.h"

namespace kith::compose {

constexpr size_t kMaxFile = 1 << 20;
// Of all files of a stack, with every anchor's copies: what a bomb would exceed.
constexpr size_t kMaxNodes = 50'000;
constexpr size_t kMaxText = 8u << 20;
constexpr size_t kMaxDepth = 64;

/// What is left of the limits above.
struct Budget {
  size_t nodes = kMaxNodes;
  size_t text = kMaxText;
};

/// Reads the documents of one file, with aliases and merge keys followed and variables put in. What
/// is wrong goes to `faults`; then the result is good for nothing.
[[nodiscard]] std::vector<Node> read_yaml(const std::string& written,
                                          const std::shared_ptr<const Source>& source,
                                          Budget& budget, Faults& faults);

}  // namespace kith::compose
