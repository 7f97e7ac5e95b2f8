#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/bytes.h"

namespace kith::volumes {

/// Follows the headers of a tar stream to its end marker. Zeros inside a file are not that.
class TarEnd {
 public:
  void read(ByteView bytes);
  [[nodiscard]] bool reached() const { return empty_headers_ >= 2; }

 private:
  void take_block();
  void take_header();

  std::string block_;
  uint64_t data_blocks_ = 0;  ///< of the current member, still to come
  bool sparse_map_ = false;   ///< the next block continues the header of a GNU sparse file
  bool extended_ = false;     ///< the current member holds pax records
  std::string records_;       ///< for the next member
  int empty_headers_ = 0;
};

}  // namespace kith::volumes
