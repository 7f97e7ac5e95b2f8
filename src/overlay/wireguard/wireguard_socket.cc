// WireGuard as a program: lines of key=value on a unix socket,
// https://www.wireguard.com/xplatform/.

#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <string_view>
#include <utility>

#include "io/handover.h"
#include "overlay/wireguard/wireguard.h"

namespace kith {
namespace {

constexpr timeval kSocketPatience{3, 0};
constexpr size_t kMaxSocketAnswer = size_t{4} << 20;

template <class T>
T number_in(std::string_view text) {
  T out = 0;
  std::from_chars(text.data(), text.data() + text.size(), out);
  return out;
}

WireguardKey key_in(std::string_view hex) {
  WireguardKey out{};
  if (const auto bytes = from_hex(hex); bytes && bytes->size() == out.size())
    std::ranges::copy(*bytes, out.begin());
  return out;
}

Endpoint endpoint_in(std::string_view text) {
  const size_t colon = text.rfind(':');
  if (colon == text.npos) return {};
  const std::string_view host = text.substr(0, colon);
  return {std::string(host.starts_with('[') ? host.substr(1, host.size() - 2) : host),
          number_in<uint16_t>(text.substr(colon + 1))};
}

void read_line(std::string_view key, std::string_view value, Wireguard::Device& out) {
  if (key == "private_key") out.private_key = key_in(value);
  if (key == "listen_port") out.port = number_in<uint16_t>(value);
  if (key == "public_key") out.peers.push_back({key_in(value)});
  if (out.peers.empty()) return;
  WireguardPeer& peer = out.peers.back();
  if (key == "endpoint") peer.endpoint = endpoint_in(value);
  if (key == "rx_bytes") peer.received = number_in<uint64_t>(value);
  if (key == "persistent_keepalive_interval") peer.keepalive = number_in<uint16_t>(value);
  if (key == "allowed_ip")
    peer.addresses.insert(Ipv4::parse(value.substr(0, value.find('/'))).value_or(Ipv4()));
}

std::string lines_of(const WireguardChange& change) {
  std::string out = "public_key=" + to_hex(change.key) + "\n";
  if (change.remove) out += "remove=true\n";
  if (!change.endpoint.none()) out += "endpoint=" + change.endpoint.text() + "\n";
  if (change.keepalive)
    out += "persistent_keepalive_interval=" + std::to_string(*change.keepalive) + "\n";
  if (change.replace_addresses) out += "replace_allowed_ips=true\n";
  for (const Ipv4 address : change.addresses) out += "allowed_ip=" + address.text() + "/32\n";
  return out;
}

class UserspaceWireguard final : public Wireguard {
 public:
  explicit UserspaceWireguard(std::string path) : path_(std::move(path)) {}

  Result<Device> read() override {
    const auto answer = ask("get=1\n\n");
    if (!answer) return fail(answer.error());
    Device out;
    for (std::string_view rest = *answer; !rest.empty();) {
      const std::string_view line = rest.substr(0, rest.find('\n'));
      rest.remove_prefix(std::min(line.size() + 1, rest.size()));
      if (const size_t equals = line.find('='); equals != line.npos)
        read_line(line.substr(0, equals), line.substr(equals + 1), out);
    }
    return out;
  }

  Status write(const Update& update) override {
    std::string request = "set=1\n";
    if (update.private_key) request += "private_key=" + to_hex(*update.private_key) + "\n";
    if (update.port) request += "listen_port=" + std::to_string(*update.port) + "\n";
    for (const WireguardChange& change : update.peers) request += lines_of(change);
    const auto answer = ask(request + "\n");
    return answer ? Status{} : fail(answer.error());
  }

 private:
  [[nodiscard]] Result<std::string> ask(std::string_view request) const {
    const auto broken = [this](int error) {
      return fail("wireguard-go does not answer at " + path_ + ": " + std::strerror(error));
    };
    const BoundSocket stream(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    for (const int option : {SO_SNDTIMEO, SO_RCVTIMEO})
      setsockopt(stream.fd(), SOL_SOCKET, option, &kSocketPatience, sizeof kSocketPatience);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    path_.copy(address.sun_path, sizeof address.sun_path - 1);
    if (connect(stream.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
      return broken(errno);
    while (!request.empty()) {
      const ssize_t sent = send(stream.fd(), request.data(), request.size(), MSG_NOSIGNAL);
      if (sent < 0 && errno != EINTR) return broken(errno);
      request.remove_prefix(sent < 0 ? 0 : static_cast<size_t>(sent));
    }
    std::string answer;
    for (std::array<char, 4096> piece{}; !answer.ends_with("\n\n");) {
      const ssize_t size = recv(stream.fd(), piece.data(), piece.size(), 0);
      if (size < 0 && errno == EINTR) continue;
      if (size <= 0) return broken(size < 0 ? errno : EPIPE);
      if (answer.size() > kMaxSocketAnswer) return broken(EMSGSIZE);
      answer.append(piece.data(), static_cast<size_t>(size));
    }
    constexpr std::string_view kResult = "errno=";
    const size_t result = answer.rfind(kResult);
    if (result == answer.npos) return broken(EBADMSG);
    const int error = -number_in<int>(std::string_view(answer).substr(result + kResult.size()));
    if (error == 0) return answer;
    return fail(error == EADDRINUSE ? ErrorCode::kConflict : ErrorCode::kFailed,
                std::string("wireguard-go: ") + std::strerror(error));
  }

  std::string path_;
};

}  // namespace

std::string wireguard_socket(const std::string& device) {
  return "/run/wireguard/" + device + ".sock";
}

std::unique_ptr<Wireguard> userspace_wireguard(const std::string& device) {
  return std::make_unique<UserspaceWireguard>(wireguard_socket(device));
}

}  // namespace kith
