#include "setup/invitation.h"

#include <algorithm>
#include <cctype>
#include <string>

#include "agent/host_address.h"
#include "base/hash.h"
#include "gossip/crypto.h"

namespace kith::setup {
namespace {

constexpr size_t kChecksumSize = 8;

std::string yaml_string(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    if (static_cast<unsigned char>(c) < ' ' || c == '\x7f') {
      out += "\\x" + to_hex(as_bytes({&c, 1}));
      continue;
    }
    if (c == '"' || c == '\\') out += '\\';
    out += c;
  }
  return out + '"';
}

std::string checksum(std::string_view text) {
  const uint64_t hash = stable_hash(text);
  std::string out;
  for (size_t i = 0; i < kChecksumSize; ++i) out += static_cast<char>(hash >> (8 * i));
  return out;
}

class Section {
 public:
  explicit Section(std::string name) : name_(std::move(name)) {}
  void add(const std::string& key, const std::string& value, const std::string& fallback) {
    if (value != fallback) lines_ += "  " + key + ": " + yaml_string(value) + "\n";
  }
  void add(const std::string& key, uint64_t value, uint64_t fallback) {
    if (value != fallback) add(key, value);
  }
  void add(const std::string& key, uint64_t value) {
    lines_ += "  " + key + ": " + std::to_string(value) + "\n";
  }
  [[nodiscard]] std::string text() const { return lines_.empty() ? "" : name_ + ":\n" + lines_; }

 private:
  std::string name_;
  std::string lines_;
};

tl::unexpected<Error> refuse_invitation(const std::string& why) {
  return fail(ErrorCode::kInvalid,
              why + "; run `kith invite` on a host of the cluster and copy the whole line");
}

Result<Invitation> read_with_key(const std::string& yaml) {
  auto config = parse_config(yaml, "invitation");
  if (!config)
    return fail(ErrorCode::kInvalid, "the invitation has settings that kith " KITH_VERSION
                                     " does not know; install the version that the cluster runs");
  if (config->join.empty()) return refuse_invitation("the invitation names no host");
  return Invitation(std::move(*config));
}

/// Token, issuer and expiry; each address with a comma after it; a line break; the cluster's name.
Result<Invitation> read_single_use(std::string_view payload, bool for_witness) {
  constexpr size_t kIssuerAt = ClusterKey::kSize;
  constexpr size_t kExpiryAt = kIssuerAt + sizeof(NodeId::key);
  constexpr size_t kAddressesAt = kExpiryAt + sizeof(uint64_t);
  const auto damaged = refuse_invitation("the invitation is damaged");
  const size_t line_end = payload.find('\n', kAddressesAt);
  if (line_end == std::string_view::npos) return damaged;
  SingleUse out;
  out.for_witness = for_witness;
  const ByteView bytes = as_bytes(payload);
  std::ranges::copy(bytes.first(kIssuerAt), out.token.secret.begin());
  std::ranges::copy(bytes.subspan(kIssuerAt, out.issuer.key.size()), out.issuer.key.begin());
  out.expires.ms = static_cast<int64_t>(get_u64(&bytes[kExpiryAt]));
  for (size_t at = kAddressesAt; at < line_end;) {
    const size_t comma = payload.find(',', at);
    if (comma > line_end || out.addresses.size() == kMaxIssuerAddresses) return damaged;
    const auto address = parse_host_port(payload.substr(at, comma - at), 0);
    if (!address || address->port == 0) return damaged;
    out.addresses.push_back(*address);
    at = comma + 1;
  }
  out.cluster = payload.substr(line_end + 1);
  // Without an issuer, the channel would accept whoever answers.
  if (out.issuer.none() || out.addresses.empty() || out.cluster.empty()) return damaged;
  return Invitation(std::move(out));
}

}  // namespace

std::string config_text(const Config& config) {
  const Config defaults;
  std::string seeds;
  for (const std::string& seed : config.join)
    seeds += (seeds.empty() ? "" : ", ") + yaml_string(seed);
  Section node("node");
  node.add("name", config.node.name, defaults.node.name);
  node.add("address", config.node.address, defaults.node.address);
  node.add("advertise", config.node.advertise, defaults.node.advertise);
  Section gossip("gossip");
  gossip.add("port", config.gossip.port, defaults.gossip.port);
  gossip.add("profile", config.gossip.profile, defaults.gossip.profile);
  for (const auto& [knob, value] : config.gossip.knobs) gossip.add(knob, value);
  Section overlay("overlay");
  overlay.add("pool", config.overlay.pool.text(), defaults.overlay.pool.text());
  overlay.add("network_prefix", config.overlay.network_prefix, defaults.overlay.network_prefix);
  overlay.add("node_prefix", config.overlay.node_prefix, defaults.overlay.node_prefix);
  overlay.add("port", config.overlay.port, defaults.overlay.port);
  constexpr std::array kEncrypt = {"auto", "all", "per-network"};
  overlay.add("encrypt", kEncrypt.at(static_cast<size_t>(config.overlay.encrypt)), "auto");
  overlay.add("wireguard_port", config.overlay.wireguard_port, defaults.overlay.wireguard_port);
  return "cluster: " + yaml_string(config.cluster) + "\nkey: " + to_base64(config.key) +
         "\njoin: [" + seeds + "]\n" + (config.discovery ? "" : "discovery: off\n") +
         (config.witness ? "witness: on\n" : "") + node.text() + gossip.text() + overlay.text() +
         (config.engine.docker_socket.empty() && !config.witness ? "engine:\n  docker: none\n"
                                                                 : "");
}

std::string write_invitation(const Config& config) {
  Config shared;
  shared.cluster = config.cluster;
  shared.key = config.key;
  shared.join = config.join;
  shared.discovery = config.discovery;
  shared.gossip = config.gossip;
  shared.overlay = config.overlay;
  if (parse_network(config.node.address)) shared.node.address = config.node.address;
  return invitation_line(kInvitationPrefix, config_text(shared));
}

std::string write_invitation(const SingleUse& invitation) {
  std::string payload(as_text(invitation.token.secret));
  payload += as_text(invitation.issuer.key);
  payload += as_text(u64_bytes(static_cast<uint64_t>(invitation.expires.ms)));
  for (const Endpoint& address : invitation.addresses) payload += address.text() + ',';
  return invitation_line(invitation.for_witness ? kForWitnessPrefix : kSingleUsePrefix,
                         payload + '\n' + invitation.cluster);
}

std::string invitation_line(std::string_view prefix, const std::string& payload) {
  return std::string(prefix) + to_base64(as_bytes(payload + checksum(payload)));
}

Result<Invitation> read_invitation(std::string_view text) {
  if (text.size() > kMaxInvitation)
    return refuse_invitation("the input is longer than any invitation");
  std::string line(text);
  std::erase_if(line, [](unsigned char c) { return std::isspace(c) != 0; });
  if (line.empty()) return refuse_invitation("the invitation is empty");
  static_assert(kInvitationPrefix.size() == kSingleUsePrefix.size());
  const std::string prefix = line.substr(0, kInvitationPrefix.size());
  const auto is_prefix = [&](std::string_view known) { return known.starts_with(prefix); };
  if (!is_prefix(kInvitationPrefix) && !is_prefix(kSingleUsePrefix) &&
      !is_prefix(kForWitnessPrefix))
    return refuse_invitation(
        "the input is not an invitation, which begins with kith1-, kith2- or kith3-");
  const Bytes bytes = from_base64(line.erase(0, prefix.size())).value_or(Bytes{});
  const std::string_view all = as_text(bytes);
  const std::string payload(
      all.substr(0, all.size() > kChecksumSize ? all.size() - kChecksumSize : 0));
  if (payload.empty() || all.substr(payload.size()) != checksum(payload))
    return refuse_invitation("the invitation is truncated or damaged");
  return prefix == kInvitationPrefix ? read_with_key(payload)
                                     : read_single_use(payload, prefix == kForWitnessPrefix);
}

}  // namespace kith::setup
