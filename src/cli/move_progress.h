#pragma once

// The three waits of `kith move`. Each prints what it waits for: a fault at once, and a normal step
// after a few seconds without progress.

#include <string>

#include "cli/client.h"

namespace kith {

/// POSTs to `route`, which the agent may forward to `node`, and returns the answer.
[[nodiscard]] Result<std::string> request_move(const AgentClient& agent, const std::string& route,
                                               const std::string& node);

/// Says what happens to the slot's data, and waits until that is on its new host. `data`: that part
/// of the answer to the move. `stack`: the one that moves as a whole, if any.
[[nodiscard]] Status follow_transfer(const AgentClient& agent, const std::string& slot,
                                     const std::string& node, const Json& data,
                                     const std::string& stack = {});

/// Waits until the slot runs on `node` and nowhere else. Fails after 10 minutes, or once `node` is
/// down and another host runs the slot.
[[nodiscard]] Status follow_start(const AgentClient& agent, const std::string& slot,
                                  const std::string& node);

}  // namespace kith
