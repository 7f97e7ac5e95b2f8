#include "made_signatures.h"

#include <algorithm>

#include "base/hash.h"

namespace kith::sim {

void MadeSignatures::remember(ByteView signer, ByteView text, ByteView signature) {
  if (text.size() > kMaxText) return;
  made_[stable_hash(signature) % kPlaces] = {{signer.begin(), signer.end()},
                                             {text.begin(), text.end()},
                                             {signature.begin(), signature.end()}};
}

bool MadeSignatures::holds(ByteView signer, ByteView text, ByteView signature) const {
  const Made& made = made_[stable_hash(signature) % kPlaces];
  return std::ranges::equal(made.signature, signature) && std::ranges::equal(made.text, text) &&
         std::ranges::equal(made.signer, signer);
}

}  // namespace kith::sim
