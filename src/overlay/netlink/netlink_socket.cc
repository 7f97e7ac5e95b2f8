#include "overlay/netlink/netlink_socket.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>

namespace kith {
namespace {

constexpr size_t kReadSize = 64 * 1024;
constexpr size_t kSendSize = 32 * 1024;
constexpr int kReceiveBuffer = 4 * 1024 * 1024;
constexpr int kSendBuffer = 32 * 1024 * 1024;  // a transaction is sent whole, however large

tl::unexpected<Error> failure(int error) {
  return fail(std::string("netlink: ") + std::strerror(error));
}

/// Reads once. 0, or an errno.
int receive(int fd, std::vector<uint8_t>& buffer, const NetlinkSocket::Visit& visit) {
  buffer.resize(kReadSize);
  ssize_t got = 0;
  do got = recv(fd, buffer.data(), buffer.size(), 0);
  while (got < 0 && errno == EINTR);
  if (got <= 0) return got < 0 ? errno : EPIPE;
  for_messages({buffer.data(), static_cast<size_t>(got)}, visit);
  return 0;
}

}  // namespace

Result<NetlinkSocket> NetlinkSocket::open(int protocol, const std::vector<uint32_t>& groups) {
  NetlinkSocket out(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, protocol));
  if (out.fd_ < 0) return failure(errno);
  (void)setsockopt(out.fd_, SOL_SOCKET, SO_RCVBUFFORCE, &kReceiveBuffer, sizeof kReceiveBuffer);
  (void)setsockopt(out.fd_, SOL_SOCKET, SO_SNDBUFFORCE, &kSendBuffer, sizeof kSendBuffer);
  const int on = 1;
  for (const int option : {NETLINK_EXT_ACK, NETLINK_CAP_ACK})
    (void)setsockopt(out.fd_, SOL_NETLINK, option, &on, sizeof on);
  sockaddr_nl address{};
  address.nl_family = AF_NETLINK;
  socklen_t length = sizeof address;
  if (bind(out.fd_, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
      getsockname(out.fd_, reinterpret_cast<sockaddr*>(&address), &length) != 0)
    return failure(errno);
  out.port_ = address.nl_pid;
  for (const uint32_t group : groups)
    if (setsockopt(out.fd_, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, &group, sizeof group) != 0)
      return failure(errno);
  return out;
}

NetlinkSocket::NetlinkSocket(NetlinkSocket&& other) noexcept
    : fd_(std::exchange(other.fd_, -1)), port_(other.port_), sequence_(other.sequence_) {}

NetlinkSocket& NetlinkSocket::operator=(NetlinkSocket&& other) noexcept {
  std::swap(fd_, other.fd_);
  std::swap(port_, other.port_);
  std::swap(sequence_, other.sequence_);
  return *this;
}

NetlinkSocket::~NetlinkSocket() {
  if (fd_ >= 0) close(fd_);
}

int NetlinkSocket::take_error(const nlmsghdr& header, ByteView rest) {
  const bool done = header.nlmsg_type == NLMSG_DONE;
  // With NETLINK_CAP_ACK only the header of the request is echoed before the attributes.
  const size_t fixed = done ? sizeof(int) : sizeof(nlmsgerr);
  if (rest.size() < fixed) return done ? 0 : EBADMSG;
  int error = 0;
  std::memcpy(&error, rest.data(), sizeof error);
  if (error >= 0) return 0;
  if ((header.nlmsg_flags & NLM_F_ACK_TLVS) != 0)
    reasons_.try_emplace(-error, text_of(find_attribute(rest.subspan(fixed), NLMSGERR_ATTR_MSG)));
  return -error;
}

std::string NetlinkSocket::describe(int error) const {
  const auto at = reasons_.find(error);
  const bool explained = at != reasons_.end() && !at->second.empty();
  return std::strerror(error) + (explained ? " (" + at->second + ")" : std::string());
}

int NetlinkSocket::ask(NetlinkBytes request) {
  std::vector<NetlinkBytes> one;
  one.push_back(std::move(request));
  const auto refused = ask_all(std::move(one));
  return refused.empty() ? 0 : refused.front().second;
}

Result<Bytes> NetlinkSocket::get(NetlinkBytes request) {
  request.number(0, ++sequence_);
  const Bytes bytes = request.finish();
  if (send(fd_, bytes.data(), bytes.size(), 0) < 0) return failure(errno);
  std::vector<uint8_t> buffer;
  Result<Bytes> answer = failure(EBADMSG);
  const int failed = receive(fd_, buffer, [&](const nlmsghdr& header, ByteView rest) {
    if (header.nlmsg_type == NLMSG_ERROR)
      answer = failure(take_error(header, rest));
    else if (header.nlmsg_seq == sequence_)
      answer = Bytes(rest.begin(), rest.end());
  });
  if (failed != 0) return failure(failed);
  return answer;
}

// The kernel answers what it refuses, and the last of a batch in any case.
std::vector<std::pair<size_t, int>> NetlinkSocket::ask_all(std::vector<NetlinkBytes> requests) {
  reasons_.clear();
  std::vector<std::pair<size_t, int>> refused;
  std::vector<uint8_t> answer;
  for (size_t from = 0; from < requests.size();) {
    const uint32_t first = sequence_ + 1;
    Bytes batch;
    size_t next = from;
    for (; next < requests.size() && batch.size() < kSendSize; ++next) {
      requests[next].number(0, ++sequence_);
      if (next + 1 == requests.size() || batch.size() + requests[next].size() >= kSendSize)
        requests[next].add_flags(0, NLM_F_ACK);
      const Bytes one = requests[next].finish();
      batch.insert(batch.end(), one.begin(), one.end());
    }
    if (send(fd_, batch.data(), batch.size(), 0) < 0) {
      refused.emplace_back(from, errno);
      return refused;
    }
    bool ended = false;
    while (!ended) {
      const int failed = receive(fd_, answer, [&](const nlmsghdr& header, ByteView rest) {
        if (header.nlmsg_type != NLMSG_ERROR || header.nlmsg_seq < first) return;
        if (const int error = take_error(header, rest); error != 0)
          refused.emplace_back(from + (header.nlmsg_seq - first), error);
        ended = ended || header.nlmsg_seq == sequence_;
      });
      if (failed == 0) continue;
      refused.emplace_back(next - 1, failed);
      return refused;
    }
    from = next;
  }
  return refused;
}

Status NetlinkSocket::dump(const NetlinkBytes& request, const Visit& visit) {
  for (int attempt = 1;; ++attempt) {
    std::vector<std::pair<nlmsghdr, Bytes>> messages;
    Status scanned = scan(request, [&](const nlmsghdr& header, ByteView rest) {
      messages.emplace_back(header, Bytes(rest.begin(), rest.end()));
    });
    if (scanned)
      for (const auto& [header, rest] : messages) visit(header, rest);
    if (scanned || scanned.error().code != ErrorCode::kUnavailable || attempt == kDumpAttempts)
      return scanned;
  }
}

Status NetlinkSocket::scan(NetlinkBytes request, const Visit& visit) {
  reasons_.clear();
  request.add_flags(0, NLM_F_DUMP);
  request.number(0, ++sequence_);
  const Bytes bytes = request.finish();
  if (send(fd_, bytes.data(), bytes.size(), 0) < 0) return failure(errno);
  std::vector<uint8_t> answer;
  bool done = false;
  bool interrupted = false;
  int fault = 0;
  while (!done) {
    const int failed = receive(fd_, answer, [&](const nlmsghdr& header, ByteView rest) {
      if (header.nlmsg_seq != sequence_ || done) return;
      done = header.nlmsg_type == NLMSG_DONE || header.nlmsg_type == NLMSG_ERROR;
      interrupted = interrupted || (header.nlmsg_flags & NLM_F_DUMP_INTR) != 0;
      if (done) fault = take_error(header, rest);
      if (!done) visit(header, rest);
    });
    if (failed != 0) return failure(failed);
  }
  if (fault != 0) return fail("netlink: " + describe(fault));
  if (interrupted)
    return fail(ErrorCode::kUnavailable, "netlink: the kernel's table changed while it was listed");
  return {};
}

int NetlinkSocket::transact(ByteView messages, uint32_t acknowledged) {
  reasons_.clear();
  if (send(fd_, messages.data(), messages.size(), 0) < 0) return errno;
  std::vector<uint8_t> answer;
  int fault = 0;
  bool done = false;
  while (!done) {
    const int failed = receive(fd_, answer, [&](const nlmsghdr& header, ByteView rest) {
      if (header.nlmsg_type != NLMSG_ERROR) return;
      const int error = take_error(header, rest);
      if (error != 0 && fault == 0) fault = error;
      if (error == 0 && header.nlmsg_seq == acknowledged) done = true;
    });
    if (failed == ENOBUFS) continue;                      // so many faults that some were not told
    if (failed != 0) return fault != 0 ? fault : failed;  // of what has a fault nothing is done
  }
  return fault;
}

bool NetlinkSocket::drain(const Visit& visit) {
  std::vector<uint8_t> news;
  bool whole = true;
  for (;;) {
    const int failed = receive(fd_, news, visit);
    if (failed == 0) continue;
    if (failed != ENOBUFS) return whole && failed == EAGAIN;
    whole = false;  // some were lost; what is left is there to be read
  }
}

}  // namespace kith
