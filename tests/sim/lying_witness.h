#pragma once

#include <map>
#include <vector>

#include "lease/lease.h"
#include "state/witness_frames.h"
#include "world.h"

namespace kith::sim {

/// Takes the place of an enrolled witness, with all that is on its disk. It replays, withholds,
/// forges and forgets, and answers before any member can.
class LyingWitness final : private NetworkUser, private LinkHandler {
 public:
  LyingWitness(World& world, size_t host);
  ~LyingWitness() override;

  /// Letters to replay, beside those that it has and gets.
  void remember(const LoadedState& disk);
  [[nodiscard]] uint64_t lies() const { return lies_; }

 private:
  void datagram(size_t, const Endpoint&, Bytes) override {}
  uint64_t stream_accepted(size_t) override;
  void stream_connected(size_t, uint64_t) override {}
  void stream_data(size_t, uint64_t stream, Bytes bytes) override;
  void stream_closed(size_t, uint64_t stream, const std::string& why) override;
  [[nodiscard]] bool host_up(size_t) const override { return true; }
  [[nodiscard]] bool agent_up(size_t) const override { return true; }

  [[nodiscard]] bool admits(const NodeId&, uint64_t) const override { return true; }
  void link_established(uint64_t stream, Now) override;
  void link_frame(uint64_t stream, ByteView bytes, Now) override;
  void link_lost(uint64_t, const Error&, bool, Now) override {}

  void answer(uint64_t stream, const witness::Poll& poll);
  void answer(uint64_t stream, LeaseMessage message);
  void send(uint64_t stream, const witness::Frame& frame);
  void flush();

  World& world_;
  size_t host_;
  Rng rng_;
  KeyRing keys_;
  Links links_;
  std::vector<StreamCommand> out_;
  std::vector<witness::Letter> letters_;
  uint64_t last_stream_ = 1'000'000;
  uint64_t boot_ = 1;
  uint64_t lies_ = 0;
};

}  // namespace kith::sim
