#pragma once

// The requests of a rehearsal, and what Docker has answered to them: docs/design/in-place.md.

#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/instant.h"
#include "base/ipv4.h"

namespace kith::protected_host {

/// The label of all that a rehearsal creates.
constexpr const char* kRehearsalLabel = "io.kith.rehearsal";
/// Begins their names, and is the name of the empty image of its containers.
constexpr const char* kRehearsalName = "kith-rehearsal";

/// Something that Docker is to create, and to remove again. Most containers and networks differ
/// only in what no host refuses, and so share one.
struct Trial {
  enum class Kind : uint8_t { kNetwork, kContainer };
  Kind kind = Kind::kContainer;
  std::string request = {};  ///< without a name
  std::string premise = {};  ///< the answer expires when this changes
  auto operator<=>(const Trial&) const = default;
};
/// Docker's refusal of each. It is empty if Docker has accepted the request.
using TrialAnswers = std::map<Trial, std::string>;

/// A container's request without its environment, commands and the owner's labels. Those may hold
/// secrets, and are the same to every Docker.
[[nodiscard]] std::string without_secrets(const std::string& request);
/// Also without all that would touch something of this host: names, ports, networks, other
/// containers, volumes and folders. Of its bind mounts it keeps those with a source in `missing`.
[[nodiscard]] std::string container_trial(const std::string& request,
                                          const std::set<std::string>& missing);
/// Of a bridge network. It gets `spare` as its subnet, and no address, route or IPv6, and no
/// option that could change a setting of the host.
[[nodiscard]] std::string network_trial(const std::string& request, const Ipv4Prefix& spare);

/// Decides which trials are to be made. An accepted one is never repeated.
class Trials {
 public:
  /// A refusal may have a passing cause, such as a full disk. Each one doubles the pause.
  static constexpr Duration kFirstRetry = std::chrono::seconds(10);
  static constexpr Duration kLongestRetry = std::chrono::minutes(10);
  /// An answer is forgotten when nobody has asked for it for so long.
  static constexpr Duration kKept = std::chrono::minutes(30);

  /// Nothing until it has been made. A refusal stands until another answer replaces it.
  [[nodiscard]] std::optional<std::string> answer(const Trial& trial, Instant now);
  /// Those that `answer` has found to be due since the last call.
  [[nodiscard]] std::set<Trial> take_due();
  void note(const TrialAnswers& answers, Instant now);

 private:
  struct Answer {
    std::string refusal;
    Instant asked;
    Duration pause;
    Instant retry_at;
  };

  std::map<Trial, Answer> answers_;
  std::set<Trial> due_;
};

}  // namespace kith::protected_host
