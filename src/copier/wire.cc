#include "copier/wire.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/hash.h"
#include "copier/tree/scratch.h"
#include "io/address.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr uint8_t kMessageFrame = 1;
constexpr uint8_t kOpsFrame = 2;
/// With milliseconds in two bytes, and then each of Message::streams in four; the high byte first.
constexpr uint8_t kQuietFrame = 3;
constexpr size_t kBatch = 128 * 1024;
static_assert(kBatch + kMaxOp < kMaxFrame);
/// Beyond this, a round is a large transfer.
constexpr uint64_t kSmallRound = 512 << 10;
constexpr int kHandshakeSeconds = 5;
constexpr int kSilenceMs = 20'000;

/// A copier's stream cannot be mistaken for an agent's, nor for that of another version of this
/// protocol.
uint64_t protocol_of(const Credentials& credentials) {
  return stable_hash(std::string_view("kith copier 1"), credentials.cluster);
}

void set_option(int fd, int level, int name, int value) {
  setsockopt(fd, level, name, &value, sizeof value);
}

/// 0: no limit.
void set_patience(int fd, int seconds) {
  const timeval limit{seconds, 0};
  for (const int name : {SO_RCVTIMEO, SO_SNDTIMEO})
    setsockopt(fd, SOL_SOCKET, name, &limit, sizeof limit);
}

/// The other end may read its disk for hours without a word, so the kernel watches the connection.
void tune(int fd) {
  set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, 12);
  set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, 2);
  set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, kSilenceMs);
  set_patience(fd, kHandshakeSeconds);
}

Message quiet_message(const Bytes& frame) {
  Message out{.kind = Message::Kind::kQuiet,
              .quiet = std::chrono::milliseconds(frame[1] << 8 | frame[2])};
  out.streams.resize(frame.size() / 4);
  for (size_t at = 3; at < frame.size(); ++at) {
    uint32_t& stream = out.streams[(at - 3) / 4];
    stream = stream << 8 | frame[at];
  }
  return out;
}

}  // namespace

tl::unexpected<Error> Wire::broken() {
  closed_by_peer = closed_by_peer || errno == ECONNRESET || errno == EPIPE;
  if (errno == EAGAIN || errno == EINPROGRESS) errno = ETIMEDOUT;
  return fail("the connection to its copier broke: " + std::generic_category().message(errno));
}

Status Wire::connect(const Endpoint& address, const NodeId& peer) {
  const auto to = to_sockaddr(address);
  if (!to) return fail(to.error());
  socket_ = Fd(socket(to->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  session_.use_socket(socket_.get());
  tune(socket_.get());
  if (!socket_ ||
      ::connect(socket_.get(), reinterpret_cast<const sockaddr*>(&*to), sizeof *to) != 0)
    return fail("cannot reach its copier at " + address.text() + ": " +
                std::generic_category().message(errno == EINPROGRESS ? ETIMEDOUT : errno) +
                ". Open that TCP port, and check `kith status` there");
  channel_ = SecureChannel::client(credentials_.identity, credentials_.keys,
                                   protocol_of(credentials_), peer);
  if (Status sent = write_all(channel_->start()); !sent) return sent;
  return shake_hands();
}

Status Wire::accept(Fd socket, const std::function<bool(const NodeId&)>& admits) {
  socket_ = std::move(socket);
  session_.use_socket(socket_.get());
  tune(socket_.get());
  channel_ =
      SecureChannel::server(credentials_.identity, credentials_.keys, protocol_of(credentials_),
                            [admits](const NodeId& peer, uint64_t) { return admits(peer); });
  return shake_hands();
}

Status Wire::shake_hands() {
  const Instant deadline = read_now().mono + 2 * std::chrono::seconds(kHandshakeSeconds);
  while (!channel_->established())
    if (!read_more() || read_now().mono > deadline)
      return fail(ErrorCode::kUnavailable, "its copier does not expect this copy yet");
  set_patience(socket_.get(), 0);
  note_round_trip();
  return {};
}

Status Wire::read_more() {
  const Scratch<uint8_t> scratch(channel_->established() ? 2 * kBatch : 1024);
  const std::span input = scratch.span();
  ssize_t got = 0;
  do got = recv(socket_.get(), input.data(), input.size(), 0);
  while (got < 0 && errno == EINTR);
  if (got == 0) errno = ECONNRESET;
  if (got <= 0) return broken();
  std::vector<Bytes> frames;
  Bytes answer;
  if (Status taken = channel_->receive({input.data(), static_cast<size_t>(got)}, frames, answer);
      !taken)
    return taken;
  std::ranges::move(frames, std::back_inserter(frames_));
  return write_all(answer);
}

void Wire::note_round_trip() {
  tcp_info info{};
  if (socklen_t size = sizeof info;
      getsockopt(socket_.get(), IPPROTO_TCP, TCP_INFO, &info, &size) == 0)
    window_.note_round_trip(std::chrono::microseconds(info.tcpi_rtt));
}

Duration Wire::round_trip() const {
  constexpr size_t kLeastRoundTrip = 37;  // tcpi_min_rtt, which the C library's tcp_info lacks
  std::array<uint32_t, kLeastRoundTrip + 1> info{};
  socklen_t size = sizeof info;
  (void)getsockopt(socket_.get(), IPPROTO_TCP, TCP_INFO, info.data(), &size);
  return std::chrono::microseconds(info[kLeastRoundTrip]);
}

/// Gives how much may be written now.
size_t Wire::await_window(size_t wanted) {
  constexpr uint64_t kSlice = SendWindow::kLeast / 4;
  constexpr Duration kLongestWait = std::chrono::milliseconds(16);
  if (written_ - round_began_ < kSmallRound || wanted < kSlice) return wanted;
  note_round_trip();
  for (Duration wait = std::chrono::milliseconds(1);; wait = std::min(2 * wait, kLongestWait)) {
    int queued = 0;
    if (ioctl(socket_.get(), TIOCOUTQ, &queued) != 0) return wanted;
    const uint64_t on_its_way = std::min(written_, static_cast<uint64_t>(queued));
    const uint64_t limit = window_.limit(read_now().mono, written_ - on_its_way);
    if (on_its_way + kSlice <= limit)
      return static_cast<size_t>(std::min<uint64_t>(wanted, limit - on_its_way));
    if (readable(wait)) return wanted;  // a refusal, or the connection's end
  }
}

Status Wire::write_all(ByteView bytes) {
  while (!bytes.empty()) {
    const ssize_t sent =
        ::send(socket_.get(), bytes.data(), await_window(bytes.size()), MSG_NOSIGNAL);
    if (sent < 0 && errno != EINTR) return broken();
    if (sent <= 0) continue;
    bytes = bytes.subspan(static_cast<size_t>(sent));
    written_ += static_cast<uint64_t>(sent);
  }
  return {};
}

Status Wire::send_frame(ByteView frame) {
  const auto sealed = channel_->seal(frame);
  return sealed ? write_all(*sealed) : fail(sealed.error());
}

bool Wire::readable(Duration within, int bell) const {
  pollfd waits[] = {{socket_.get(), POLLIN, 0}, {bell, POLLIN, 0}};
  const auto ms = static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(within).count());
  return !frames_.empty() || (poll(waits, 2, ms) > 0 && waits[0].revents != 0);
}

bool Wire::delivered() const {
  int queued = 0;
  return ioctl(socket_.get(), TIOCOUTQ, &queued) == 0 && queued == 0;
}

Status Wire::check_silent() {
  if (!readable({})) return {};
  // Only a refusal arrives unasked.
  const auto message = receive();
  return message ? fail("its copier has spoken out of turn") : fail(message.error());
}

Status Wire::flush() {
  if (batch_.empty()) return {};
  if (Status silent = check_silent(); !silent) return silent;
  if (Status allowed = before_batch ? before_batch(batch_.size()) : Status{}; !allowed)
    return allowed;
  const Status sent = send_frame(batch_);
  batch_.clear();
  return sent;
}

Status Wire::put(const Op& op) {
  if (op.entry.kind == Entry::Kind::kWhiteout && !peer_knows_whiteouts_) return {};
  if (batch_.empty()) batch_.push_back(kOpsFrame);
  encode(op, batch_);
  return batch_.size() < kBatch ? Status{} : flush();
}

Status Wire::send(const Message& message) {
  if (Status flushed = flush(); !flushed) return flushed;
  // The next round may be hours away.
  if (message.kind == Message::Kind::kCommit || message.kind == Message::Kind::kDone)
    batch_ = Bytes();
  if (message.kind == Message::Kind::kCommit) round_began_ = written_;
  if (message.kind == Message::Kind::kQuiet) {
    const auto ms =
        std::clamp<int64_t>(message.quiet / std::chrono::milliseconds(1), 0, UINT16_MAX);
    Bytes frame{kQuietFrame, static_cast<uint8_t>(ms >> 8), static_cast<uint8_t>(ms)};
    for (const uint32_t stream : message.streams)
      for (const int shift : {24, 16, 8, 0}) frame.push_back(static_cast<uint8_t>(stream >> shift));
    return send_frame(frame);
  }
  return send_frame(as_bytes(static_cast<char>(kMessageFrame) + encode(message)));
}

Result<Message> Wire::receive(OpSink* ops) {
  while (true) {
    while (frames_.empty())
      if (Status more = read_more(); !more) return fail(more.error());
    const Bytes frame = std::move(frames_.front());
    frames_.pop_front();
    if (frame.size() % 4 == 3 && frame[0] == kQuietFrame) return quiet_message(frame);
    if (frame.empty() || (frame[0] != kMessageFrame && (frame[0] != kOpsFrame || ops == nullptr)))
      return fail("its copier has sent something unexpected");
    ByteView rest = ByteView(frame).subspan(1);
    if (frame[0] == kMessageFrame) {
      auto message = decode_message(as_text(rest));
      refused_for_room = message && message->no_room;
      if (message && !message->whiteouts.empty()) peer_knows_whiteouts_ = true;
      if (message && message->kind == Message::Kind::kRefusal)
        return fail(message->lasting ? ErrorCode::kInvalid : ErrorCode::kRefused, message->text);
      return message;
    }
    while (!rest.empty()) {
      const auto op = take_op(rest);
      if (Status done = op ? ops->put(*op) : fail(op.error()); !done) return fail(done.error());
    }
  }
}

Result<Message> Wire::ask(const Message& question, Message::Kind answer, OpSink* ops) {
  if (Status sent = send(question); !sent) return fail(sent.error());
  auto message = receive(ops);
  if (message && message->kind != answer) return fail("its copier has sent something unexpected");
  return message;
}

void Wire::refuse(const Error& why) {
  batch_.clear();
  round_began_ = written_;
  set_patience(socket_.get(), kHandshakeSeconds);
  if (!send({.kind = Message::Kind::kRefusal,
             .text = why.message,
             .lasting = is_lasting(why),
             .no_room = why.code == ErrorCode::kTooLarge}))
    return;
  // Closing with unread input would reset the connection, and the reason could be lost.
  const Instant deadline = read_now().mono + std::chrono::seconds(kHandshakeSeconds);
  const Scratch<uint8_t> scratch(kBatch);
  const std::span input = scratch.span();
  while (read_now().mono < deadline && recv(socket_.get(), input.data(), input.size(), 0) > 0) {
  }
}

Result<Fd> listen_for_copiers(uint16_t port) {
  for (const char* any : {"::", "0.0.0.0"}) {
    const sockaddr_storage at = *to_sockaddr({any, port});
    Fd fd(socket(at.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!fd) continue;
    set_option(fd.get(), SOL_SOCKET, SO_REUSEADDR, 1);
    if (at.ss_family == AF_INET6) set_option(fd.get(), IPPROTO_IPV6, IPV6_V6ONLY, 0);
    if (bind(fd.get(), reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0 &&
        listen(fd.get(), 64) == 0)
      return fd;
  }
  return fail("the copier cannot listen on TCP port " + std::to_string(port) + ": " +
              std::generic_category().message(errno) + ". Set volumes.port to a free one");
}

}  // namespace kith::copier
