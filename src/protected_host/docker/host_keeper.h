#pragma once

#include "protected_host/docker/docker_state.h"
#include "protected_host/docker/path_looks.h"
#include "protected_host/keeper.h"

namespace kith::protected_host {

/// The keeper's driver: shows it Docker and the disks, performs its effects, and proves the gate.
/// Its calls block, and come from one thread at a time.
class HostKeeper {
 public:
  using Listeners = std::function<std::vector<HostFacts::Listener>()>;

  HostKeeper(const std::string& docker_socket, Site site, Listeners listeners = {});

  [[nodiscard]] HostReport pass(const HostOrders& orders, Outdated outdated);
  /// All projects of this Docker, as `unit` would cover them. It changes nothing.
  [[nodiscard]] Result<UnitCandidates> look(const HostUnit& unit);
  /// The JSON of a RehearsalRequest for those of them.
  [[nodiscard]] Result<std::string> describe(const HostUnit& unit,
                                             const std::set<std::string>& projects);
  /// For another host's plan. It changes nothing.
  [[nodiscard]] Result<PlanVerdict> judge(const HostOrders& orders,
                                          const RehearsalRequest& request);
  void note(const TrialAnswers& answers);
  /// Removes what an interrupted proof of the gate has left.
  void clean_up() const;
  /// HostReport::served
  [[nodiscard]] std::map<std::string, std::set<std::string>> served() const;
  /// As in PathLooks, and so from any thread.
  [[nodiscard]] int entry_events() const { return paths_.entry_events(); }

 private:
  [[nodiscard]] Status read();
  /// Outside a pass: repeats `work`, which may only ask, until it has its answers.
  [[nodiscard]] Status consider(const std::function<void(Step&)>& work);
  [[nodiscard]] Status read_plugins();
  [[nodiscard]] Status perform(const Look& look);
  [[nodiscard]] Status perform(const SetMark& effect);
  [[nodiscard]] Status perform(const StoreDefinition& effect);
  [[nodiscard]] Status perform(const SetClearance& effect);
  [[nodiscard]] Status perform(const Commit& effect);
  [[nodiscard]] Status perform(const RemovePermit& effect);
  [[nodiscard]] Status perform(const RemoveMarks& effect);
  [[nodiscard]] Status perform(const Remove& effect);
  [[nodiscard]] Status perform(const Create& effect);
  [[nodiscard]] Status perform(const Start& effect);
  [[nodiscard]] Status perform(const Stop& effect);
  void check_gate(HostReport& report);

  const Site site_;
  const Listeners listeners_;
  Keeper keeper_;
  Sight sight_;
  DockerState docker_;
  PathLooks paths_;
  std::map<std::string, UnitMemory> stored_;  ///< by unit
  HostOrders orders_;
  std::set<std::string> proven_;  ///< runtimes, since Docker's last start
  std::string proof_fault_;
  std::set<std::string> managed_plugins_;  ///< as HostTraits::plugins has them
  Instant prove_at_ = Instant::min();
};

/// Makes kDefinitionsLink lead into `data_dir`.
[[nodiscard]] Status link_definitions(const std::string& data_dir);

}  // namespace kith::protected_host
