#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"

namespace kith {

constexpr size_t kTarBlock = 512;
constexpr size_t kMaxPaxRecords = 16 << 20;

struct PaxRecord {
  std::string_view key;
  std::string_view value;
};
/// Each is `LENGTH KEY=VALUE\n`.
[[nodiscard]] std::vector<PaxRecord> pax_records(std::string_view text);

/// Follows the headers of a tar stream to its end marker. Zeros inside a file are not that.
class TarEnd {
 public:
  /// Gets each member's header, as an empty `block`, and then each block of its data.
  using Watcher = std::function<void(std::string_view name, std::string_view block)>;

  void read(ByteView bytes, const Watcher& watcher = {});
  [[nodiscard]] bool reached() const { return empty_headers_ >= 2; }
  /// Whether the next block holds pax records.
  [[nodiscard]] bool expects_records() const { return extended_ && data_blocks_ != 0; }

 private:
  void take_block(const Watcher& watcher);
  void take_header();

  std::string block_;
  std::string name_;          ///< of the current member, without a ustar prefix
  uint64_t data_blocks_ = 0;  ///< of the current member, still to come
  bool sparse_map_ = false;   ///< the next block continues the header of a GNU sparse file
  bool extended_ = false;     ///< the current member holds pax records
  std::string records_;       ///< for the next member
  int empty_headers_ = 0;
};

}  // namespace kith
