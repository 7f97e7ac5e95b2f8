#pragma once

// On a Swarm manager, Docker passes several requests about local things on to Swarm's leader. They
// wait for up to 20 s while a leader is elected, and some fail without a quorum. This is the one
// place that answers them without the leader. engine/docker/README.md lists the requests.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "io/http_client.h"
#include "io/timer.h"

namespace kith {

/// Answers that the Docker at one socket has given since it started. They are files below /run,
/// so the agent, its successor, the copier and commands share them.
class DockerNotes {
 public:
  explicit DockerNotes(const std::string& socket, const std::string& run = "/run");

  /// The agent calls this for its Docker. Until then nothing is noted, and no request is changed.
  void enable() const;
  [[nodiscard]] bool enabled() const;
  [[nodiscard]] bool of_manager() const;
  void write(const std::string& name, const std::string& answer) const;
  /// Empty if this run of Docker has not given it.
  [[nodiscard]] std::string read(const std::string& name) const;
  /// `target`, with an API version in which Docker asks no leader about volumes if that is needed
  /// and Docker accepts one.
  [[nodiscard]] std::string local_target(std::string_view method, const std::string& target) const;

 private:
  std::string folder_;
  std::string pid_file_;
  std::string control_socket_;
};

/// Accompanies one request to Docker, and answers in its place if it is late on a manager.
/// HttpClient::request applies it. Destroying it cancels it.
class LeaderBypass {
 public:
  using Answer = std::function<void(HttpResponse)>;

  static constexpr Duration kNetworkPatience = std::chrono::milliseconds(100);
  /// Docker runs several programs for /info.
  static constexpr Duration kInfoPatience = std::chrono::milliseconds(500);
  static constexpr Duration kRetry = std::chrono::milliseconds(250);

  /// Null if the request does not concern it. It may change the request's target.
  [[nodiscard]] static std::unique_ptr<LeaderBypass> open(Loop& loop, const std::string& socket,
                                                          HttpRequest& request,
                                                          const std::string& run = "/run");
  /// `instead` is called at most once and never from inside this, and may destroy it.
  void start(Answer instead);
  /// Takes note of Docker's own answer, and corrects it.
  void answered(HttpResponse& response) const;

 private:
  enum class Kind : uint8_t { kVersion, kInfo, kNetworks, kNetwork, kVolume };

  LeaderBypass(Loop& loop, const std::string& socket, DockerNotes notes, Kind kind,
               const std::string& target);
  [[nodiscard]] static std::optional<Kind> kind_of(const HttpRequest& request);
  void step_in();
  void inspect(const std::string& id, std::function<void(HttpResponse)> then);
  void answer(int status, std::string body);

  HttpClient client_;
  DockerNotes notes_;
  Kind kind_;
  std::string version_;  ///< the target's prefix, such as `/v1.45`
  std::string path_;     ///< the rest of it
  Answer instead_;
  std::map<std::string, std::string> inspected_;  ///< networks that the notes lack, by ID
  HttpCall call_;
  Timer timer_;
};

}  // namespace kith
