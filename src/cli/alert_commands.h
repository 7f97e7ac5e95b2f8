#pragma once

#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

struct ReceiverOptions {
  std::string name;
  std::string file = "-";  ///< with the URL and the headers
  std::string format;      ///< empty: the URL decides
  bool heartbeat = false;
  std::string delay;  ///< empty: the default
  std::string every;
  bool no_test = false;
};

/// One of the first three is given.
struct MuteOptions {
  std::string name;  ///< of a host or a project
  std::string host;
  std::string project;
  std::string length;
};

int add_receiver(const AgentClient& agent, const ReceiverOptions& options);
int list_receivers(const AgentClient& agent, Format format);
int remove_receivers(const AgentClient& agent, const std::vector<std::string>& names);
/// Without names, all of them. `node` sends; empty: every host.
int test_receivers(const AgentClient& agent, std::vector<std::string> names,
                   const std::string& node);
int mute_alerts(const AgentClient& agent, const MuteOptions& options);
int unmute_alerts(const AgentClient& agent, const MuteOptions& options);
/// `host nas until 2026-11-24 14:05:19 CET (in 2 h)`
[[nodiscard]] std::string mute_text(const Json& mute);

}  // namespace kith
