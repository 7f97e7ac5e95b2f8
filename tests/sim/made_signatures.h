#pragma once

#include <vector>

#include "base/bytes.h"

namespace kith::sim {

/// Signatures that libsodium made lately, and would find good. Each proof of a handshake is checked
/// once, by one node, so a VerifyCache saves nothing there.
class MadeSignatures {
 public:
  /// It may push out an earlier one. Of a long text nothing is kept.
  void remember(ByteView signer, ByteView text, ByteView signature);
  /// True only of the very bytes that were remembered; false says nothing.
  [[nodiscard]] bool holds(ByteView signer, ByteView text, ByteView signature) const;

 private:
  static constexpr size_t kPlaces = 16'384;
  static constexpr size_t kMaxText = 64;
  struct Made {
    Bytes signer;
    Bytes text;
    Bytes signature;
  };

  std::vector<Made> made_ = std::vector<Made>(kPlaces);
};

}  // namespace kith::sim
