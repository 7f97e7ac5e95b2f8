#pragma once

// What the cluster socket knows of a container. A field that is not here cannot leak to a client.

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/cluster.h"

namespace kith {

struct ClusterContainer {
  struct Network {
    std::string id;
    std::string address;  ///< IPv4; empty: none
    unsigned prefix_bits = 0;
    std::string address6;
    std::string gateway;
    std::string mac;
    bool operator==(const Network&) const = default;
  };
  struct Binding {
    std::string address;
    uint16_t port = 0;
    bool operator==(const Binding&) const = default;
  };
  using Port = std::pair<uint16_t, std::string>;  ///< number and protocol

  std::string id;
  std::string name;  ///< without the leading slash
  std::vector<std::string> other_names;
  std::string image;
  std::string image_id;
  std::string hostname;
  std::string network_mode;
  WallTime created;
  WallTime started;
  bool running = false;  ///< and neither paused nor restarting
  bool exited = false;
  bool local = false;  ///< on this host
  Health health = Health::kNone;
  std::map<std::string, std::string> labels;   ///< including the image's
  std::vector<std::string> variables;          ///< `NAME=value`; only those that configure a proxy
  std::map<Port, std::vector<Binding>> ports;  ///< exposed, each with where it is published
  std::map<std::string, Network> networks;     ///< by name

  /// The name first.
  [[nodiscard]] std::vector<std::string> names() const;
  bool operator==(const ClusterContainer&) const = default;
};

/// Reads an engine's answer to `GET /containers/{id}/json`.
[[nodiscard]] Result<ClusterContainer> parse_container(std::string_view inspected);

/// Replaces the networks of a container on `host` with those whose addresses mean the same here.
void use_remote_networks(ClusterContainer& container, const NodeView& host,
                         std::span<const Attachment> attachments,
                         std::span<const NetworkEntry> networks);
/// Gives the overlay networks of a container on this host their cluster-wide IDs.
void use_local_networks(ClusterContainer& container, std::span<const NetworkEntry> networks);

/// Adds what the container of a task would have under Compose. `service` may be null.
void describe_task(ClusterContainer& container, const TaskRecord& task, const ServiceDoc* service);

/// Whether the task's container runs and has not been told to stop.
[[nodiscard]] bool is_discoverable(const TaskRecord& task);

}  // namespace kith
