#pragma once

#include <functional>
#include <memory>

#include "state/output_commit.h"

namespace kith {

class CopierLink;
class Loop;
struct CopierFacts;

/// The agent's share of output commit: docs/design/commits.md. It shares the copier's descriptors,
/// so replies go on waiting if either process ends, and it releases them without the copier.
class OutputKeeper {
 public:
  using Told = std::function<void(const OutputEvent&)>;

  OutputKeeper(Loop& loop, CopierLink& copier, Told told);
  ~OutputKeeper();

  void follow(OutputOrders orders);
  void handle(const CopierFacts& facts);
  /// While any process has this open, so are the descriptors of the announced orders.
  [[nodiscard]] int parcel() const;

 private:
  class State;
  std::unique_ptr<State> state_;
};

}  // namespace kith
