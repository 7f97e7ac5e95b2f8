#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/ipv4.h"
#include "base/result.h"

namespace kith {

/// What the host's firewall has to let pass.
struct Passage {
  /// Each to itself: frames that are bridged pass it too. What a network's own addresses are asked.
  std::vector<std::pair<std::string, Ipv4Prefix>> bridges;
  std::string ingress;  ///< what was sent on to this one, and the answers; empty: none
  std::map<Ipv4, std::string> on_docker_bridges = {};  ///< likewise; see Ruleset
  bool operator==(const Passage&) const = default;
};

/// Docker's FORWARD drops what it did not ask for, and another table cannot undo that. So a chain
/// KITH-FORWARD stands in the host's own iptables, nf_tables or legacy, before everything else that
/// Docker has: in DOCKER-USER, which Docker leaves alone, behind all that people put there, which
/// so has the last word, and again at the end of FORWARD; or where there is none in FORWARD alone.
/// An INPUT that drops would keep containers from the resolver, and paths from being tested:
/// KITH-INPUT lets both in. All of it runs the host's programs and waits: never on the loop's
/// thread.
class HostFirewall {
 public:
  /// Puts in whatever of it is missing. No fault where there is no iptables: then nobody drops.
  [[nodiscard]] Status ensure(const Passage& passage);
  /// Fails if something of it is left: it may be tried again.
  [[nodiscard]] Status remove();

  /// NftNews tells of changes; of legacy tables nobody does.
  [[nodiscard]] bool tells() const { return !legacy_.value_or(false); }
  /// Legacy tables are others than after the last `ensure`.
  [[nodiscard]] bool changed() const;

  /// The rules of both chains, as iptables takes them.
  [[nodiscard]] static std::vector<std::string> rules(const Passage& passage);

 private:
  [[nodiscard]] Status fill(const std::vector<std::string>& rules);
  [[nodiscard]] static Status hook_in(const std::vector<std::string>& lines);

  std::vector<std::string> filled_;                      ///< the chains were given these
  std::vector<std::string> shown_;                       ///< as iptables shows them
  std::optional<bool> legacy_;                           ///< which kind the host's iptables are
  std::optional<std::pair<uint32_t, uint32_t>> marked_;  ///< entries and bytes of legacy tables
};

}  // namespace kith
