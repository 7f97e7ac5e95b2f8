#pragma once

#include "inplace/docker/unit_keeper.h"

namespace kith::inplace {

/// Carries out the orders for all units of this host, and keeps the gate that they share. Its calls
/// block, and come from one thread at a time.
class HostKeeper {
 public:
  /// `author` and `address`: as in Definition.
  HostKeeper(const std::string& docker_socket, const std::string& data_dir, std::string author,
             std::string address);

  [[nodiscard]] HostReport pass(const HostOrders& orders, Outdated outdated);
  /// All projects of this Docker, as `unit` would cover them. It changes nothing.
  [[nodiscard]] Result<UnitCandidates> look(const HostUnit& unit);
  /// HostReport::served
  [[nodiscard]] std::map<std::string, std::set<std::string>> served() const;

 private:
  [[nodiscard]] Status commit();
  [[nodiscard]] GateRule rule_of(const std::string& unit, const UnitOrder& order);
  void check_gate(HostReport& report);

  DockerState docker_;
  const UnitKeeper::Site site_;
  const std::string memory_file_;
  std::map<std::string, UnitMemory> memory_;  ///< by unit
  std::map<std::string, UnitMemory> stored_;
  std::map<std::string, UnitKeeper> keepers_;
  HostOrders orders_;
  bool gated_ = false;
  std::set<std::string> proven_;  ///< runtimes, since Docker's last start
  std::string proof_fault_;
  Instant prove_at_ = Instant::min();
};

/// Makes kDefinitionsLink lead into `data_dir`.
[[nodiscard]] Status link_definitions(const std::string& data_dir);

}  // namespace kith::inplace
