#pragma once

// Between an agent and a keeper: a process that holds sockets for the next agent.

#include <sys/types.h>

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "io/handover.h"

namespace kith {

/// Unix sockets that do not block. `name` begins with a slash. Listening replaces the file.
[[nodiscard]] Result<BoundSocket> listen_in(const std::string& folder, const std::string& name,
                                            int type, mode_t mode);
[[nodiscard]] Result<BoundSocket> connect_in(const std::string& folder, const std::string& name,
                                             int type);

struct KeeperPacket {
  static constexpr size_t kMaxText = 128;
  static constexpr size_t kMaxDescriptors = 253;  ///< SCM_MAX_FD
  std::string text;
  std::vector<BoundSocket> descriptors;
};

/// `text` must not be empty.
bool send_packet(int link, std::string text, std::span<const int> descriptors = {});
/// Blocks for 2 s at most. None if the other end is silent or gone.
[[nodiscard]] std::optional<KeeperPacket> receive_packet(int link);

/// Runs `kith COMMAND ARGUMENT` in a session of its own, with these two as descriptors 0 and 1.
[[nodiscard]] Result<pid_t> spawn_keeper(const char* command, const std::string& argument,
                                         int first, int second);

}  // namespace kith
