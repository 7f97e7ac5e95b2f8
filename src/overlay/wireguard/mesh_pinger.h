#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "base/instant.h"
#include "base/ipv4.h"
#include "io/handover.h"
#include "io/readable.h"

namespace kith {

/// ICMP echoes between mesh addresses.
class MeshPinger {
 public:
  using OnAnswer = std::function<void(Ipv4 from, Duration round_trip)>;

  /// `mark` tells this process's pings from all others.
  MeshPinger(Loop& loop, uint64_t mark, OnAnswer on_answer);

  /// Best effort.
  void ping(Ipv4 from, Ipv4 to);

 private:
  struct Echo;
  void send(Ipv4 from, Ipv4 to, Echo echo) const;
  void read();

  uint64_t mark_;
  OnAnswer on_answer_;
  BoundSocket socket_;
  std::optional<Readable> watch_;
};

}  // namespace kith
