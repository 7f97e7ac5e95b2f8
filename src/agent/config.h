#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/result.h"
#include "engine/images.h"
#include "membership/config.h"
#include "overlay/plan/address_plan.h"

namespace kith {

/// The YAML file, checked. config/kith.yaml is its reference: each key with default and unit.
struct Config {
  std::string file;  ///< as named on the command line, for messages

  std::string cluster;
  std::array<uint8_t, 32> key{};
  /// The file with the key, if other users could read it when it was loaded.
  std::string exposed_key_file;
  std::vector<std::string> join;  ///< host or host:port, as written
  bool discovery = true;
  bool witness = false;  ///< `key` is then the token of its invitation
  std::string data_dir = "/var/lib/kith";

  struct Node {
    std::string name = "auto";
    std::string address = "auto";  ///< auto, an address, or a network in CIDR form
    std::string advertise;         ///< an address, a name or kNoInbound; empty: auto
    std::map<std::string, std::string> labels;
    uint32_t weight = 0;  ///< 0: auto
  } node;

  struct Gossip {
    uint16_t port = 7117;
    std::string profile = "lan";
    std::map<std::string, uint64_t> knobs;  ///< those set in the file, by name
  } gossip;

  struct Engine {
    std::string docker_socket = "/var/run/docker.sock";  ///< empty: `none`
  } engine;

  struct Api {
    std::string socket = "/run/kith/docker.sock";
    std::string listen = "127.0.0.1:7118";  ///< empty: off
    bool public_routes = false;  ///< the file sets `listen`, which then answers without a login
    std::vector<std::string> names;
  } api;

  OverlayConfig overlay;
  ImageConfig images;

  struct Volumes {
    uint16_t port = 7120;
    uint64_t bandwidth_mbit = 0;  ///< 0: no limit
    uint64_t scrub_mbit = 64;
    uint64_t scrub_hours = 168;  ///< 0: no scrubs
    bool ranges = true;
    uint64_t max_freeze_ms = 2000;
    int points_percent = -1;  ///< negative: auto
    uint64_t points_interval_s = 60;
  } volumes;

  struct Log {
    std::string level = "info";
    std::string format = "text";
  } log;

  /// Values that cannot work, each as `FILE:LINE: KEY: ...`. Released agents started with them, so
  /// the agent only reports them. `kith agent --check` refuses them.
  std::vector<std::string> mistakes;
  /// What the file sets, by key, as it was read. The cluster key is replaced by its ID.
  std::map<std::string, std::string> settings;
};

/// The profile, with the file's changes.
[[nodiscard]] SwimConfig swim_config(const Config& config);

/// What can be set in the file: the dotted path, and its default as one would write it there.
struct ConfigKey {
  std::string path;
  std::string fallback;
};
[[nodiscard]] std::vector<ConfigKey> config_keys();

/// Reads and checks the whole file. The message of a fault has one line a fault:
/// `FILE:LINE: KEY: VALUE is wrong because; mend`.
[[nodiscard]] Result<Config> load_config(const std::string& path);
[[nodiscard]] Result<Config> parse_config(const std::string& text, const std::string& file);
/// The cause and the fix, for as long as other users can read `exposed_key_file`.
[[nodiscard]] std::optional<std::string> key_warning(const Config& config);

/// `host`, `host:port`, `[v6]:port`; the port is `fallback_port` where it is not said.
[[nodiscard]] Result<Endpoint> parse_host_port(std::string_view text, uint16_t fallback_port);

/// A fresh file for `kith init`: a new key, the rest at its defaults.
[[nodiscard]] std::string initial_config(const std::string& cluster,
                                         const std::array<uint8_t, 32>& key);

}  // namespace kith
