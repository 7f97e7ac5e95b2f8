#pragma once

#include <map>
#include <vector>

#include "base/result.h"
#include "io/handover.h"
#include "overlay/reset/tcp_ends.h"

namespace kith {

/// Ends TCP connections on behalf of a peer that is gone.
///
/// A client accepts a reset only with the exact sequence number. A SYN-ACK on an open connection
/// changes nothing, but the client answers it with an ACK that holds that number (RFC 5961 section
/// 4.2). Unlike a bare SYN, it also passes connection tracking.
class TcpResetter {
 public:
  struct Connection {
    TranslatedTcp ends;
    /// False: the ACK is left to whoever has the peer's address now, and resets what it does not
    /// know.
    bool reset = true;
  };

  /// Works in the network namespace that the calling thread is in now.
  [[nodiscard]] static Result<TcpResetter> open(const std::vector<Connection>& connections);

  /// Sends a SYN-ACK on each connection that has not been reset.
  void prompt();
  /// Answers the ACKs that have arrived. Call it when `fd` is readable.
  void answer();
  [[nodiscard]] int fd() const { return tap_.fd(); }
  /// By the ends that the client sees.
  [[nodiscard]] const std::map<TcpEnds, Connection>& remaining() const { return remaining_; }

 private:
  TcpResetter() = default;
  void send(const TcpEnds& to, uint8_t flags, uint32_t sequence) const;

  BoundSocket raw_;
  BoundSocket tap_;
  std::map<TcpEnds, Connection> remaining_;
  std::map<TcpEnds, TcpEnds> clients_;  ///< by either side's ends: an ACK may be seen on both
};

}  // namespace kith
