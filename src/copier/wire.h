#pragma once

#include <deque>
#include <functional>
#include <optional>

#include "copier/messages.h"
#include "copier/send/send_window.h"
#include "copier/session.h"
#include "copier/tree/files.h"
#include "copier/tree/ops.h"
#include "gossip/channel.h"

namespace kith::copier {

/// What a copier authenticates its streams with.
struct Credentials {
  Identity identity;
  KeyRing keys;
  uint64_t cluster = 0;
};

/// A blocking, encrypted stream between two copiers. A frame is a Message, or a batch of ops.
class Wire final : public OpSink {
 public:
  Wire(Session& session, Credentials credentials)
      : session_(session), credentials_(std::move(credentials)) {}
  ~Wire() override { session_.use_socket(-1); }

  [[nodiscard]] Status connect(const Endpoint& address, const NodeId& peer);
  [[nodiscard]] Status accept(Fd socket, const std::function<bool(const NodeId&)>& admits);
  [[nodiscard]] const NodeId& peer() const { return channel_->peer(); }

  /// Called with the size of each batch before it is sent; it may wait.
  std::function<Status(size_t)> before_batch;
  bool refused_for_room = false;  ///< the last message was a refusal with Message::no_room
  bool closed_by_peer = false;    ///< and not by a power cut or a partition

  /// Leaves out whiteouts unless a message of the other end has had Message::whiteouts.
  [[nodiscard]] Status put(const Op& op) override;
  [[nodiscard]] Status flush();
  [[nodiscard]] Status progress(int64_t) override { return session_.check(); }
  [[nodiscard]] Status send(const Message& message);
  /// Gives `ops` all that comes before the next message. A refusal is an error: kInvalid if it is
  /// lasting.
  [[nodiscard]] Result<Message> receive(OpSink* ops = nullptr);
  /// Whether something arrives within that time, or the connection ends. It returns early if `bell`
  /// is readable.
  [[nodiscard]] bool readable(Duration within, int bell = -1) const;
  /// To wait for several wires at once.
  [[nodiscard]] int descriptor() const { return socket_.get(); }
  /// Whether the other host has acknowledged all that was sent.
  [[nodiscard]] bool delivered() const;
  /// The shortest of the last minutes.
  [[nodiscard]] Duration round_trip() const;
  /// Fails if the other end has refused, or is gone.
  [[nodiscard]] Status check_silent();
  /// Sends a message, and receives the answer of that kind.
  [[nodiscard]] Result<Message> ask(const Message& question, Message::Kind answer,
                                    OpSink* ops = nullptr);
  /// Tells the other end why this one gives up, even if that is busy sending.
  void refuse(const Error& why);

 private:
  /// By errno.
  [[nodiscard]] tl::unexpected<Error> broken();
  [[nodiscard]] Status shake_hands();
  [[nodiscard]] Status read_more();
  void note_round_trip();
  [[nodiscard]] size_t await_window(size_t wanted);
  [[nodiscard]] Status write_all(ByteView bytes);
  [[nodiscard]] Status send_frame(ByteView frame);

  Session& session_;
  Credentials credentials_;
  Fd socket_;
  std::optional<SecureChannel> channel_;
  std::deque<Bytes> frames_;
  Bytes batch_;
  SendWindow window_;
  uint64_t written_ = 0;
  uint64_t round_began_ = 0;  ///< `written_` at the last commit
  bool peer_knows_whiteouts_ = false;
};

/// On all addresses, IPv6 too where the host has it. Not blocking.
[[nodiscard]] Result<Fd> listen_for_copiers(uint16_t port);

}  // namespace kith::copier
