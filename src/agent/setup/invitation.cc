#include "agent/setup/invitation.h"

#include <cctype>
#include <string>

#include "agent/host_address.h"
#include "base/hash.h"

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
  overlay.add("encrypt", config.overlay.encrypt_all ? "all" : "", "");
  overlay.add("wireguard_port", config.overlay.wireguard_port, defaults.overlay.wireguard_port);
  return "cluster: " + yaml_string(config.cluster) + "\nkey: " + to_base64(config.key) +
         "\njoin: [" + seeds + "]\n" + node.text() + gossip.text() + overlay.text() +
         (config.engine.docker_socket.empty() ? "engine:\n  docker: none\n" : "");
}

std::string write_invitation(const Config& config) {
  Config shared;
  shared.cluster = config.cluster;
  shared.key = config.key;
  shared.join = config.join;
  shared.gossip = config.gossip;
  shared.overlay = config.overlay;
  if (parse_network(config.node.address)) shared.node.address = config.node.address;
  const std::string text = config_text(shared);
  return std::string(kInvitationPrefix) + to_base64(as_bytes(text + checksum(text)));
}

Result<Config> read_invitation(std::string_view text) {
  const auto refuse = [](const std::string& why) {
    return fail(ErrorCode::kInvalid,
                why + "; run `kith invite` on a host of the cluster and copy the whole line");
  };
  if (text.size() > kMaxInvitation) return refuse("the input is longer than any invitation");
  std::string line(text);
  std::erase_if(line, [](unsigned char c) { return std::isspace(c) != 0; });
  if (line.empty()) return refuse("the invitation is empty");
  if (!line.starts_with(kInvitationPrefix) && !kInvitationPrefix.starts_with(line))
    return refuse("the input is not an invitation, which begins with " +
                  std::string(kInvitationPrefix));
  const Bytes bytes = from_base64(line.erase(0, kInvitationPrefix.size())).value_or(Bytes{});
  const std::string_view all = as_text(bytes);
  const std::string yaml(
      all.substr(0, all.size() > kChecksumSize ? all.size() - kChecksumSize : 0));
  if (yaml.empty() || all.substr(yaml.size()) != checksum(yaml))
    return refuse("the invitation is truncated or damaged");
  auto config = parse_config(yaml, "invitation");
  if (!config)
    return fail(ErrorCode::kInvalid, "the invitation has settings that kith " KITH_VERSION
                                     " does not know; install the version that the cluster runs");
  if (config->join.empty()) return refuse("the invitation names no host");
  return config;
}

}  // namespace kith::setup
