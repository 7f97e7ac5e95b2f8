#include "agent/config.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <fstream>
#include <functional>
#include <optional>
#include <set>
#include <sstream>

#include <yaml-cpp/yaml.h>

#include "agent/config_mistakes.h"
#include "agent/host_address.h"
#include "base/bytes.h"
#include "base/odd_blanks.h"
#include "base/suggest.h"
#include "base/text.h"
#include "gossip/shared_ring.h"
#include "membership/knobs.h"
#include "overlay/plan/mesh.h"

namespace kith {
namespace {

constexpr size_t kMaxFile = 1 << 20;
constexpr size_t kMaxKeyFile = 4096;
constexpr size_t kMaxSeeds = 1024;
constexpr size_t kMaxLabels = 256;
constexpr size_t kMaxApiNames = 256;

/// One key of the schema: how its YAML value is put into the Config. An Error's message is the part
/// after `FILE:LINE: KEY: `.
struct Entry {
  std::string path;
  std::string fallback;
  std::function<Status(const YAML::Node&, Config&)> apply;
};

std::string shown(const YAML::Node& node) {
  if (node.IsScalar()) return node.Scalar();
  if (node.IsSequence()) return "a list";
  if (node.IsMap()) return "a group of keys";
  return "nothing";
}

/// A value that its key has accepted, on one line.
std::string written_value(const YAML::Node& node) {
  if (node.IsScalar()) return node.Scalar();
  std::string items;
  for (const auto& item : node)
    items += (items.empty() ? "" : ", ") +
             (node.IsMap() ? shown(item.first) + ": " + shown(item.second) : shown(item));
  return node.IsMap() ? "{" + items + "}" : "[" + items + "]";
}

Result<std::string> scalar(const YAML::Node& node) {
  if (!node.IsScalar())
    return fail(ErrorCode::kInvalid, shown(node) + ", but a single value is expected");
  return node.Scalar();
}

Result<uint64_t> number(const YAML::Node& node, uint64_t least, uint64_t most) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text->data(), text->data() + text->size(), value);
  if (error != std::errc{} || end != text->data() + text->size() || value < least || value > most)
    return fail(ErrorCode::kInvalid, *text + " is not a whole number from " +
                                         std::to_string(least) + " to " + std::to_string(most));
  return value;
}

Result<std::string> one_of(const YAML::Node& node, const std::vector<std::string>& choices) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  if (std::find(choices.begin(), choices.end(), *text) != choices.end()) return *text;
  std::string all;
  for (const std::string& choice : choices) all += (all.empty() ? "" : ", ") + choice;
  return fail(ErrorCode::kInvalid, *text + " is not one of: " + all);
}

Status set_key(std::string_view text, Config& config) {
  while (!text.empty() && std::isspace(static_cast<unsigned char>(text.back())))
    text.remove_suffix(1);
  const auto bytes = from_base64(text);
  if (!bytes) return fail(ErrorCode::kInvalid, "is not base64; `kith init` makes a key");
  if (bytes->size() != config.key.size())
    return fail(ErrorCode::kInvalid, "holds " + std::to_string(bytes->size()) +
                                         " bytes, but 32 are expected; `kith init` makes a key");
  std::copy(bytes->begin(), bytes->end(), config.key.begin());
  return {};
}

bool others_can_read(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode) &&
         (info.st_mode & (S_IRGRP | S_IROTH)) != 0;
}

Status read_key_file(const std::string& path, Config& config) {
  std::ifstream in(path);
  if (!in) return fail(path + " cannot be read: " + std::strerror(errno));
  std::string line(kMaxKeyFile, '\0');
  in.read(line.data(), static_cast<std::streamsize>(line.size()));
  line.resize(static_cast<size_t>(in.gcount()));
  line.resize(std::min(line.size(), line.find('\n')));
  if (auto set = set_key(line, config); !set) return fail(path + " " + set.error().message);
  if (others_can_read(path)) config.exposed_key_file = path;
  return {};
}

Status apply_name(const YAML::Node& node, Config& config) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  const bool good = !text->empty() && text->size() <= 63 &&
                    text->find_first_not_of(
                        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                        "0123456789-_.") == std::string::npos;
  if (!good)
    return fail(
        ErrorCode::kInvalid,
        "`" + *text + "` is not a valid name: use 1 to 63 letters, digits, `-`, `_` or `.`");
  config.node.name = *text;
  return {};
}

Status apply_address(const YAML::Node& node, Config& config) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  if (*text != "auto" && !is_address(*text) && !parse_network(*text))
    return fail(ErrorCode::kInvalid,
                *text + " is neither `auto`, nor an address, nor a network like 10.0.0.0/24");
  config.node.address = *text;
  return {};
}

Status apply_labels(const YAML::Node& node, Config& config) {
  if (!node.IsMap())
    return fail(ErrorCode::kInvalid, shown(node) + ", but `name: value` pairs are expected");
  if (node.size() > kMaxLabels) return fail(ErrorCode::kInvalid, "more than 256 labels");
  for (const auto& pair : node) {
    if (!pair.second.IsScalar())
      return fail(ErrorCode::kInvalid, "label " + pair.first.Scalar() + " is " +
                                           shown(pair.second) + ", but a single value is expected");
    config.node.labels[pair.first.Scalar()] = pair.second.Scalar();
  }
  return {};
}

Status apply_join(const YAML::Node& node, Config& config) {
  if (!node.IsSequence())
    return fail(ErrorCode::kInvalid,
                shown(node) + ", but a list of hosts is expected: [10.0.0.1, nas.lan]");
  if (node.size() > kMaxSeeds) return fail(ErrorCode::kInvalid, "more than 1024 hosts");
  for (const auto& item : node) {
    auto text = scalar(item);
    if (!text) return fail(text.error());
    if (auto parsed = parse_host_port(*text, 7117); !parsed) return fail(parsed.error());
    config.join.push_back(*text);
  }
  return {};
}

Status apply_engine(const YAML::Node& node, Config& config) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  constexpr std::string_view kScheme = "unix://";
  if (*text == "none") {
    config.engine.docker_socket.clear();
  } else if (text->starts_with(kScheme) && text->size() > kScheme.size() &&
             (*text)[kScheme.size()] == '/') {
    config.engine.docker_socket = text->substr(kScheme.size());
  } else {
    return fail(ErrorCode::kInvalid,
                *text + " is neither `none` nor a socket like unix:///var/run/docker.sock");
  }
  return {};
}

Status apply_path(const YAML::Node& node, std::string& out, size_t longest) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  if (text->empty() || text->front() != '/')
    return fail(ErrorCode::kInvalid, "`" + *text + "` is not an absolute path");
  if (text->size() > longest)
    return fail(ErrorCode::kInvalid, *text + " is longer than the " + std::to_string(longest) +
                                         " bytes that a path may have here");
  out = *text;
  return {};
}

Status apply_listen(const YAML::Node& node, Config& config) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  if (*text == "off" || *text == "false") {  // YAML 1.1 reads `off` as a boolean
    config.api.listen.clear();
    return {};
  }
  auto parsed = parse_host_port(*text, 0);
  if (!parsed || parsed->port == 0 || !is_address(parsed->host))
    return fail(ErrorCode::kInvalid, *text + " is neither `off` nor address:port");
  config.api.listen = *text;
  config.api.public_routes = true;
  return {};
}

bool is_host_name(const std::string& text) {
  const auto in_name = [](unsigned char letter) {
    return std::isalnum(letter) != 0 || letter == '-' || letter == '_' || letter == '.';
  };
  return !text.empty() && text.size() <= 253 && std::ranges::all_of(text, in_name);
}

Status apply_advertise(const YAML::Node& node, Config& config) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  const bool broken_address = text->find_first_not_of("0123456789.") == std::string::npos;
  if (!is_address(*text) && (broken_address || !is_host_name(*text)))
    return fail(ErrorCode::kInvalid,
                "`" + *text +
                    "` is neither `auto`, `none`, an address, nor a name like home.example.org; "
                    "leave out the port, and forward each port under its own number");
  if (*text != "auto") config.node.advertise = *text;
  return {};
}

Status apply_api_names(const YAML::Node& node, Config& config) {
  if (!node.IsSequence())
    return fail(ErrorCode::kInvalid, shown(node) + ", but a list of names is expected: [nas.lan]");
  if (node.size() > kMaxApiNames) return fail(ErrorCode::kInvalid, "more than 256 names");
  for (const auto& item : node) {
    auto text = scalar(item);
    if (!text) return fail(text.error());
    if (!is_host_name(*text))
      return fail(
          ErrorCode::kInvalid,
          "`" + *text + "` is not a host name like nas.lan; leave out scheme, port and `*`");
    config.api.names.push_back(*text);
  }
  return {};
}

Status apply_pool(const YAML::Node& node, Config& config) {
  auto text = scalar(node);
  if (!text) return fail(text.error());
  const auto pool = Ipv4Prefix::parse(*text);
  if (!pool) return fail(ErrorCode::kInvalid, *text + " is not an IPv4 network like 10.192.0.0/10");
  config.overlay.pool = *pool;
  return {};
}

Status apply_mtu(const YAML::Node& node, Config& config) {
  if (node.IsScalar() && node.Scalar() == "auto") return {};
  auto value = number(node, kLeastMtu, 65535);
  if (!value) return fail(ErrorCode::kInvalid, value.error().message + ", or `auto`");
  config.overlay.mtu = static_cast<uint32_t>(*value);
  return {};
}

template <class Assign>
Entry numeric(std::string path, uint64_t fallback, uint64_t least, uint64_t most, Assign assign) {
  return {std::move(path), std::to_string(fallback),
          [least, most, assign](const YAML::Node& node, Config& config) -> Status {
            auto value = number(node, least, most);
            if (!value) return fail(value.error());
            assign(config, *value);
            return {};
          }};
}

Entry choice(std::string path, std::vector<std::string> choices, auto assign) {
  std::string fallback = choices.front();
  return {std::move(path), std::move(fallback),
          [choices = std::move(choices), assign](const YAML::Node& node, Config& config) -> Status {
            auto value = one_of(node, choices);
            if (!value) return fail(value.error());
            assign(config, *value);
            return {};
          }};
}

/// On by default. Tools that rewrite YAML turn `on` and `off` into other booleans.
Entry toggle(std::string path, void (*assign)(Config&, bool)) {
  return {std::move(path), "on", [assign](const YAML::Node& node, Config& config) -> Status {
            bool value = false;
            if (!YAML::convert<bool>::decode(node, value))
              return fail(ErrorCode::kInvalid, shown(node) + " is not one of: on, off");
            assign(config, value);
            return {};
          }};
}

std::vector<Entry> schema() {
  std::vector<Entry> all;
  all.push_back({"cluster", "home", [](const YAML::Node& node, Config& config) -> Status {
                   auto text = scalar(node);
                   if (!text) return fail(text.error());
                   if (text->empty() || text->size() > 63)
                     return fail(ErrorCode::kInvalid,
                                 "`" + *text + "` must have 1 to 63 characters");
                   config.cluster = *text;
                   return {};
                 }});
  all.push_back({"key", "", [](const YAML::Node& node, Config& config) -> Status {
                   auto text = scalar(node);
                   if (!text) return fail(text.error());
                   return set_key(*text, config);
                 }});
  all.push_back({"key_file", "", [](const YAML::Node& node, Config& config) -> Status {
                   std::string path;
                   if (auto ok = apply_path(node, path, 4095); !ok) return ok;
                   return read_key_file(path, config);
                 }});
  all.push_back({"join", "[]", apply_join});
  all.push_back(toggle("discovery", [](Config& config, bool on) { config.discovery = on; }));
  all.push_back(toggle("witness", [](Config& config, bool on) { config.witness = on; }));
  all.back().fallback = "off";
  all.push_back({"data_dir", "/var/lib/kith", [](const YAML::Node& node, Config& config) {
                   return apply_path(node, config.data_dir, 4000);
                 }});
  all.push_back({"node.name", "auto", apply_name});
  all.push_back({"node.address", "auto", apply_address});
  all.push_back({"node.advertise", "auto", apply_advertise});
  all.push_back({"node.labels", "{}", apply_labels});
  all.push_back({"node.weight", "auto", [](const YAML::Node& node, Config& config) -> Status {
                   if (node.IsScalar() && node.Scalar() == "auto") return {};
                   auto value = number(node, 1, 1000);
                   if (!value)
                     return fail(ErrorCode::kInvalid, value.error().message + ", or `auto`");
                   config.node.weight = static_cast<uint32_t>(*value);
                   return {};
                 }});
  all.push_back(numeric("gossip.port", 7117, 1, 65535, [](Config& config, uint64_t value) {
    config.gossip.port = static_cast<uint16_t>(value);
  }));
  all.push_back(choice("gossip.profile", {"lan", "wan", "edge"},
                       [](Config& config, const std::string& v) { config.gossip.profile = v; }));
  for (const SwimKnob& knob : swim_knobs()) {
    all.push_back(numeric(
        "gossip." + knob.name, knob.get(SwimConfig::lan()), knob.least, knob.most,
        [name = knob.name](Config& config, uint64_t value) { config.gossip.knobs[name] = value; }));
  }
  all.push_back({"engine.docker", "unix:///var/run/docker.sock", apply_engine});
  all.push_back(
      numeric("images.standby_mb", ImageConfig{}.standby_bytes >> 20, 0, 1u << 30,
              [](Config& config, uint64_t value) { config.images.standby_bytes = value << 20; }));
  all.push_back(
      toggle("images.cleanup", [](Config& config, bool on) { config.images.cleanup = on; }));
  all.push_back(numeric(
      "volumes.port", Config::Volumes{}.port, 1, 65535,
      [](Config& config, uint64_t value) { config.volumes.port = static_cast<uint16_t>(value); }));
  all.push_back(
      numeric("volumes.bandwidth_mbit", 0, 0, 1'000'000,
              [](Config& config, uint64_t value) { config.volumes.bandwidth_mbit = value; }));
  all.push_back(
      numeric("volumes.max_freeze_ms", Config::Volumes{}.max_freeze_ms, 200, 60'000,
              [](Config& config, uint64_t value) { config.volumes.max_freeze_ms = value; }));
  all.push_back(
      toggle("volumes.ranges", [](Config& config, bool on) { config.volumes.ranges = on; }));
  all.push_back(numeric("volumes.scrub_mbit", Config::Volumes{}.scrub_mbit, 1, 1'000'000,
                        [](Config& config, uint64_t value) { config.volumes.scrub_mbit = value; }));
  all.push_back(
      numeric("volumes.scrub_hours", Config::Volumes{}.scrub_hours, 0, 24 * 366,
              [](Config& config, uint64_t value) { config.volumes.scrub_hours = value; }));
  all.push_back(
      {"volumes.points_percent", "auto", [](const YAML::Node& node, Config& config) -> Status {
         if (node.IsScalar() && node.Scalar() == "auto") return {};
         const auto value = number(node, 0, 50);
         if (!value) return fail(value.error().message + ", or auto");
         config.volumes.points_percent = static_cast<int>(*value);
         return {};
       }});
  all.push_back(
      numeric("volumes.points_interval_s", Config::Volumes{}.points_interval_s, 1, 3600,
              [](Config& config, uint64_t value) { config.volumes.points_interval_s = value; }));
  all.push_back({"api.socket", "/run/kith/docker.sock", [](const YAML::Node& node, Config& config) {
                   return apply_path(node, config.api.socket, 107);
                 }});
  all.push_back({"api.listen", "127.0.0.1:7118", apply_listen});
  all.push_back({"api.names", "[]", apply_api_names});
  const OverlayConfig overlay;
  all.push_back({"overlay.pool", overlay.pool.text(), apply_pool});
  all.push_back(numeric("overlay.network_prefix", overlay.network_prefix, 8, 24,
                        [](Config& config, uint64_t value) {
                          config.overlay.network_prefix = static_cast<uint8_t>(value);
                        }));
  all.push_back(numeric("overlay.node_prefix", overlay.node_prefix, 12, 28,
                        [](Config& config, uint64_t value) {
                          config.overlay.node_prefix = static_cast<uint8_t>(value);
                        }));
  all.push_back(numeric("overlay.port", overlay.port, 1, 65535, [](Config& config, uint64_t value) {
    config.overlay.port = static_cast<uint16_t>(value);
  }));
  all.push_back({"overlay.mtu", "auto", apply_mtu});
  all.push_back(
      toggle("overlay.shortcut", [](Config& config, bool on) { config.overlay.shortcut = on; }));
  all.push_back(choice(
      "overlay.encrypt", {"auto", "all", "per-network"}, [](Config& config, const std::string& v) {
        using enum EncryptSetting;
        config.overlay.encrypt = v == "auto" ? kAuto : v == "all" ? kAll : kPerNetwork;
      }));
  all.push_back(numeric("overlay.wireguard_port", overlay.wireguard_port, 1, 65535,
                        [](Config& config, uint64_t value) {
                          config.overlay.wireguard_port = static_cast<uint16_t>(value);
                        }));
  all.push_back(choice("log.level", {"info", "trace", "debug", "warn", "error"},
                       [](Config& config, const std::string& v) { config.log.level = v; }));
  all.push_back(choice("log.format", {"text", "json"},
                       [](Config& config, const std::string& v) { config.log.format = v; }));
  return all;
}

/// The known key, or group of keys, that a mistyped one was likely meant to be.
std::string meant_by(const std::string& path, const std::vector<Entry>& entries) {
  std::vector<std::string> candidates;
  for (const Entry& entry : entries) {
    candidates.push_back(entry.path);
    if (const size_t dot = entry.path.find('.'); dot != std::string::npos)
      candidates.push_back(entry.path.substr(0, dot));
  }
  return nearest(path, candidates);
}

class Reader {
 public:
  explicit Reader(const std::string& file) : file_(file), entries_(schema()) {
    config_.file = file;
  }

  Result<Config> read(const std::string& text) {
    YAML::Node root;
    try {
      root = YAML::Load(text);
      if (!root.IsMap())
        return fail(ErrorCode::kInvalid, file_ + ": holds no keys; `kith init` makes a file");
      group(root, "");
    } catch (const YAML::Exception& fault) {
      const bool fenced = text.find("```") != std::string::npos;  // copied from a web page
      return fail(ErrorCode::kInvalid, place(fault.mark) + "not YAML: " + fault.msg +
                                           (fenced ? "; remove the lines with ```" : ""));
    }
    require();
    if (!faults_.empty()) {
      std::string all;
      for (const std::string& fault : faults_) all += (all.empty() ? "" : "\n") + fault;
      return fail(ErrorCode::kInvalid, all);
    }
    for (const auto& [path, value] : values_) config_.settings[path] = written_value(value);
    config_.settings["key"] =
        "(hidden; its ID is " + key_id_text(ClusterKey{config_.key}.id()) + ")";
    for (const ConfigMistake& mistake : find_mistakes(config_, seen_)) note(mistake);
    note_further_documents(text);
    return config_;
  }

 private:
  [[nodiscard]] std::string place(const YAML::Mark& mark) const {
    return file_ + ":" + std::to_string(mark.line + 1) + ": ";
  }

  void fault(const YAML::Node& at, const std::string& path, const std::string& message) {
    faults_.push_back(place(at.Mark()) + path + ": " + message);
  }

  void note(const ConfigMistake& mistake) {
    std::string where = file_ + ": ";
    if (const auto value = values_.find(mistake.key); value != values_.end()) {
      where = place(value->second.Mark());
      if (value->second.IsSequence())
        for (const auto& item : value->second)
          if (item.Scalar() == mistake.item) where = place(item.Mark());
    }
    config_.mistakes.push_back(where + mistake.key + ": " + mistake.text);
  }

  /// Only the first document is read.
  void note_further_documents(const std::string& text) {
    std::istringstream lines(text);
    bool begun = false;
    int separator = 0;
    std::string line;
    for (int at = 1; std::getline(lines, line); ++at) {
      const size_t first = line.find_first_not_of(" \t\r\xEF\xBB\xBF");
      if (first == line.npos || line[first] == '#' || line[first] == '%') continue;
      if (line.starts_with("---") || line.starts_with("...")) {
        if (begun && separator == 0) separator = at;
      } else if (separator != 0) {
        return config_.mistakes.push_back(file_ + ":" + std::to_string(separator) +
                                          ": this line ends the YAML document, so the keys "
                                          "below it are ignored; remove the line");
      } else {
        begun = true;
      }
    }
  }

  void group(const YAML::Node& node, const std::string& prefix) {
    for (const auto& pair : node) {
      const std::string path = prefix + shown(pair.first);
      if (!seen_.insert(path).second) {
        fault(pair.first, path, "appears twice; keep one of them");
        continue;
      }
      const auto entry = std::find_if(entries_.begin(), entries_.end(),
                                      [&](const Entry& e) { return e.path == path; });
      if (entry != entries_.end()) {
        if (pair.second.IsNull()) {  // `labels:` with nothing behind it
          seen_.erase(path);
          continue;
        }
        if (auto ok = entry->apply(pair.second, config_); !ok)
          fault(pair.second, path, ok.error().message);
        values_.emplace(path, pair.second);
        continue;
      }
      const bool is_group = std::any_of(entries_.begin(), entries_.end(), [&](const Entry& e) {
        return e.path.starts_with(path + ".");
      });
      if (!is_group) {
        const std::string near = meant_by(path, entries_);
        fault(pair.first, path,
              near.empty() ? "no such key; config/kith.yaml lists them all"
                           : "no such key; did you mean `" + near + "`?");
      } else if (pair.second.IsMap()) {
        group(pair.second, path + ".");
      } else if (!pair.second.IsNull()) {
        fault(pair.second, path, shown(pair.second) + ", but a group of keys is expected");
      }
    }
  }

  void require() {
    if (!seen_.contains("cluster"))
      faults_.push_back(file_ +
                        ": cluster: missing; give the cluster a name, the same on every host");
    const bool key = seen_.contains("key");
    const bool key_file = seen_.contains("key_file");
    if (!key && !key_file)
      faults_.push_back(file_ + ": key: missing; `kith init` makes one, the same on every host");
    const OverlayConfig& overlay = config_.overlay;
    if (overlay.network_prefix < overlay.pool.bits)
      faults_.push_back(file_ + ": overlay.network_prefix: a /" +
                        std::to_string(overlay.network_prefix) +
                        " does not fit into overlay.pool " + overlay.pool.text() +
                        "; name a larger number, or a larger pool");
    if (overlay.node_prefix < overlay.network_prefix + kFewestSliceBits)
      faults_.push_back(file_ + ": overlay.node_prefix: " + std::to_string(overlay.node_prefix) +
                        " must be overlay.network_prefix (" +
                        std::to_string(overlay.network_prefix) + ") and " +
                        std::to_string(kFewestSliceBits) + " at least");
    settle_wireguard_port();
    if (config_.witness) config_.engine.docker_socket.clear();
    if (key && key_file)
      faults_.push_back(file_ + ": key_file: cannot be combined with key; keep one of them");
  }

  /// The default gives way, since files from before it existed may use its number.
  void settle_wireguard_port() {
    uint16_t& port = config_.overlay.wireguard_port;
    const auto taken = [&] {
      return port == config_.gossip.port || port == config_.overlay.port ||
             port == kEncryptedVxlanPort;
    };
    if (taken() && seen_.contains("overlay.wireguard_port"))
      faults_.push_back(file_ + ": overlay.wireguard_port: " + std::to_string(port) +
                        " is gossip.port, overlay.port or " + std::to_string(kEncryptedVxlanPort) +
                        ", which kith uses already; choose another port");
    while (taken()) ++port;
  }

  std::string file_;
  std::vector<Entry> entries_;
  Config config_;
  std::set<std::string> seen_;
  std::map<std::string, YAML::Node> values_;
  std::vector<std::string> faults_;
};

}  // namespace

std::vector<ConfigKey> config_keys() {
  std::vector<ConfigKey> keys;
  for (const Entry& entry : schema()) keys.push_back({entry.path, entry.fallback});
  return keys;
}

SwimConfig swim_config(const Config& config) {
  SwimConfig swim = *SwimConfig::profile(config.gossip.profile);
  for (const SwimKnob& knob : swim_knobs())
    if (const auto at = config.gossip.knobs.find(knob.name); at != config.gossip.knobs.end())
      knob.set(swim, at->second);
  return swim;
}

Result<Config> load_config(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  if (!in) {
    const int error = errno;
    return fail(ErrorCode::kNotFound,
                path + ": cannot be read: " + std::strerror(error) +
                    (error == EACCES ? "; run this as root"
                                     : "; copy it from another host, or for a new cluster: `kith "
                                       "init > kith.yaml`"));
  }
  std::string text;
  std::vector<char> chunk(4096);
  while (in && text.size() <= kMaxFile) {
    in.read(chunk.data(), static_cast<std::streamsize>(chunk.size()));
    text.append(chunk.data(), static_cast<size_t>(in.gcount()));
  }
  if (text.size() > kMaxFile) return fail(ErrorCode::kTooLarge, path + ": larger than 1 MiB");
  auto config = parse_config(text, path);
  if (!config) return config;
  if (config->key == decltype(config->key){})
    return fail(ErrorCode::kInvalid,
                path +
                    ": key: is the example of config/kith.yaml, which everybody knows; `kith "
                    "init` makes one, the same on every host");
  if (!config->settings.contains("key_file") && others_can_read(path))
    config->exposed_key_file = path;
  return config;
}

std::optional<std::string> key_warning(const Config& config) {
  const std::string& path = config.exposed_key_file;
  if (path.empty() || !others_can_read(path)) return {};
  return "other users of this host can read the cluster key in " + path + "; run `chmod 600 " +
         path + "`";
}

Result<Config> parse_config(const std::string& text, const std::string& file) {
  const std::string lines = with_line_feeds(text);
  auto config = Reader(file).read(lines);
  // They cannot be seen, and what the parser says of them misleads. So they come first.
  std::string blanks;
  for (const OddBlank& blank : find_odd_blanks(lines)) {
    std::string line = file + ":" + std::to_string(blank.line) + ": " + blank.advice;
    blanks += line + "\n";
    if (config) config->mistakes.push_back(std::move(line));
  }
  if (!config) return fail(config.error().code, blanks + config.error().message);
  return config;
}

Result<Endpoint> parse_host_port(std::string_view text, uint16_t fallback_port) {
  const auto bad = [&] {
    return fail(ErrorCode::kInvalid,
                "`" + std::string(text) + "` is not a host, host:port or [address]:port");
  };
  std::string_view host = text;
  std::string_view port;
  if (text.starts_with('[')) {
    const size_t close = text.find(']');
    if (close == std::string_view::npos) return bad();
    host = text.substr(1, close - 1);
    const std::string_view rest = text.substr(close + 1);
    if (!rest.empty() && rest.front() != ':') return bad();
    if (!rest.empty()) port = rest.substr(1);
    if (!rest.empty() && port.empty()) return bad();
  } else if (std::count(text.begin(), text.end(), ':') == 1) {
    host = text.substr(0, text.find(':'));
    port = text.substr(text.find(':') + 1);
    if (port.empty()) return bad();
  }
  uint16_t number = fallback_port;
  if (!port.empty()) {
    const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), number);
    if (error != std::errc{} || end != port.data() + port.size() || number == 0) return bad();
  }
  if (host.empty() || host.size() > 253 || host.find_first_of(" \t/") != std::string_view::npos)
    return bad();
  return Endpoint{std::string(host), number};
}

std::string initial_config(const std::string& cluster, const std::array<uint8_t, 32>& key) {
  std::ostringstream out;
  out << "# kith: the same file on every host. Keep it private: anyone with the key can "
         "join.\ncluster: "
      << cluster
      << "\n"
         "key: "
      << to_base64(key)
      << "\n"
         "# Hosts on one LAN find each other. Across networks, name some: [10.0.0.1, nas.lan]\n"
         "join: []\n"
         "data_dir: /var/lib/kith\n"
         "# Every other key, with its default and when to change it: config/kith.yaml\n";
  return out.str();
}

}  // namespace kith
