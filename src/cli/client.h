#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/json_fwd.h"
#include "base/result.h"
#include "io/http_client.h"

namespace kith {

/// One question at a time to the agent on a unix socket, waiting for the answer.
class AgentClient {
 public:
  explicit AgentClient(std::string socket) : socket_(std::move(socket)) {}

  static constexpr Duration kPatience = std::chrono::seconds(60);
  static constexpr Duration kForEver = std::chrono::hours(24 * 365);

  /// The body of a 2xx answer. Fails with the agent's own words (see `refused`), or with one line
  /// that names the socket and the fix. `registry_auth`: the X-Registry-Auth to send along, if any.
  [[nodiscard]] Result<std::string> ask(const std::string& method, const std::string& target,
                                        std::string body = {}, Duration patience = kPatience,
                                        const std::string& registry_auth = {}) const;
  /// Hands over a 200's body as it comes, until the agent ends it or goes away.
  [[nodiscard]] Status read(const std::string& target,
                            const std::function<void(ByteView)>& on_bytes,
                            const std::string& method = "GET") const;
  /// Hands over each line as it comes, until the agent ends the answer or goes away.
  [[nodiscard]] Status follow(const std::string& target,
                              const std::function<void(std::string_view line)>& on_line,
                              const std::string& method = "GET") const;
  /// An answer that the agent keeps open. Destroying it closes the connection.
  struct Held {
    struct Connection;
    std::string line = {};  ///< its first
    std::shared_ptr<Connection> connection = {};
    [[nodiscard]] bool open() const;
  };
  /// POSTs, and returns once the first line of a 200 is there.
  [[nodiscard]] Result<Held> hold(const std::string& target, std::string body) const;
  [[nodiscard]] const std::string& socket() const { return socket_; }

 private:
  [[nodiscard]] Error explain(const Error& error) const;
  [[nodiscard]] Error refusal(const std::string& target, int status, const std::string& body) const;
  std::string socket_;
};

/// Whether the agent has answered. The code then stands for its status: kNotFound for 404,
/// kConflict for 409, kRefused for a route that it does not know, and kFailed for any other.
[[nodiscard]] inline bool refused(const Error& error) {
  return error.code != ErrorCode::kUnavailable && error.code != ErrorCode::kTooLarge;
}
/// Whether `ask` failed because the agent lacks the route. Only commands that diagnose go on then.
[[nodiscard]] bool unknown_route(const Error& error);
/// Names this command's version and the agent's, and what to run. Empty if they are equal.
[[nodiscard]] std::string version_mismatch(const std::string& of_agent);

/// The answer to a GET, as JSON: trusted, and maybe longer than what is let in from outside.
[[nodiscard]] Result<Json> ask_json(const AgentClient& agent, const std::string& target);
/// Fails if it is no list.
[[nodiscard]] Result<Json> ask_list(const AgentClient& agent, const std::string& target);

/// `--socket` if given, else KITH_SOCKET, else the default path.
[[nodiscard]] std::string socket_path(const std::string& option);

}  // namespace kith
