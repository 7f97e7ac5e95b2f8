#pragma once

#include <atomic>
#include <optional>

#include "copier/send/send_connection.h"
#include "copier/tree/stillness.h"

namespace kith::copier {

/// The time between two rounds.
class Rest {
 public:
  /// What a round asks for.
  struct Plan {
    Duration time{};
    /// After a quiet look. The lookout then takes over, and the rest lasts until that finds
    /// something.
    std::optional<Stillness> still = {};
    bool ends_at_write = false;
  };

  Rest(SendState& state, SendConnection& connection, Plan plan);
  ~Rest();
  Rest(const Rest&) = delete;
  Rest& operator=(const Rest&) = delete;

  /// Scrubs until the next round is due, or the order changes.
  [[nodiscard]] Status run();
  [[nodiscard]] bool ended_at_write() const { return written_; }

 private:
  [[nodiscard]] Result<bool> doze();
  [[nodiscard]] Result<bool> renew_mark();

  SendState& state_;
  SendConnection& connection_;
  Instant until_;
  std::optional<Stillness> still_;
  std::atomic<bool> written_ = false;
};

}  // namespace kith::copier
