#pragma once

namespace kith::sim {

/// From now on checksums stand in for libsodium's signatures, key exchange and seals,
/// which are a quarter of a run's time. Sizes stay, and what is damaged or under another
/// key still fails; but anybody could forge them, so no adversary is played so. For programs
/// that are linked with `--wrap` for each.
void use_fake_crypto();

}  // namespace kith::sim
