#pragma once

#include "copier/send/lag_cause.h"
#include "copier/send/send_connection.h"
#include "copier/send/zfs_snapshots.h"

namespace kith::copier {

/// Takes the capture of one round, and sends it as it is read.
class OutgoingCapture final : public OpSink, public InstantCapturer::Owner {
 public:
  /// `first`: of its connection.
  OutgoingCapture(SendState& state, SendConnection& connection, bool first);
  ~OutgoingCapture() override;

  [[nodiscard]] Result<Changes::Moved> look(Sources sources) { return capturer_.look(sources); }
  /// Until the standby has it. From `overdue` on it accepts a long pause. `last`: of a handover.
  [[nodiscard]] Status send(Instant overdue, bool last);
  /// A few changes, without a mark. `freezers`: of all its writers. Gives what its first look has
  /// found, or nothing if `send` has to go on from there.
  [[nodiscard]] Result<std::optional<Changes::Moved>> send_briefly(
      std::vector<std::string> freezers);
  /// Of a move: one pass, which is of no instant.
  [[nodiscard]] Status send_loosely(Sources sources);

  /// Of the services, so far.
  [[nodiscard]] Duration pause() const { return pause_; }
  /// The standby gets no newer capture before `until`.
  void show_lag_cause(Instant until);

 private:
  // OpSink
  Status put(const Op& op) override;
  Status progress(int64_t bytes) override;

  // InstantCapturer::Owner
  Status attempt(bool sends) override;
  Result<std::vector<std::string>> writers() override;
  Result<OpenFiles> open_files() override;
  Result<bool> taken(Instant at) override;
  Status sleep(Duration time) override;
  Status flush() override { return connection_.flush(); }
  bool accepts_race(uint8_t item) override;
  [[nodiscard]] Duration longest_pause() const override { return max_freeze_ * 9 / 10; }
  std::string refuse_pause() override;
  [[nodiscard]] bool has_snapshots() const override { return true; }
  Result<std::unique_ptr<Snapshots>> snapshots(Sources sources) override {
    return prepare_zfs_snapshots(job_.host.places.folder(), sources);
  }
  std::string torn(const Source& source) override;
  void failed_at(uint8_t item) override { connection_.setback.item = item; }
  void frozen(const std::vector<std::string>& /*writers*/) override { frozen_ = true; }
  void paused(Duration time) override;

  [[nodiscard]] Result<std::optional<Changes::Moved>> take_briefly(Sources sources);
  [[nodiscard]] Status send_pending(Sources sources);
  void confirm(Sources sources, bool last);
  [[nodiscard]] Status take(Sources sources, Instant overdue);
  [[nodiscard]] BacklogMeter::Work next_work() const;
  void announce_pass(Message& mark);
  [[nodiscard]] Status make_room();

  SendState& state_;
  Assignment& job_;
  SentItems& items_;
  SendConnection& connection_;
  const bool first_;
  const Instant begun_ = read_now().mono;
  InstantCapturer capturer_;
  LagCause lag_cause_;
  Sources unswept_;                             ///< until the first pass of a connection
  Duration max_freeze_ = job_.host.max_freeze;  ///< of the present try
  Duration pause_{};
  std::optional<std::vector<std::string>> freezers_;  ///< of a brief capture, which asks no Docker
  bool frozen_ = false;        ///< nothing may wait for the network meanwhile
  bool awaits_pause_ = false;  ///< it was refused one, and goes on
};

}  // namespace kith::copier
