#pragma once

#include <deque>

#include "fake_docker.h"
#include "protected_host/keeper.h"

namespace kith::sim {

/// Runs the real keeper on a FakeDocker, as protected_host/docker/host_keeper does on Docker. It
/// takes one action at a time, so that anything can happen between two.
class KeeperDriver {
 public:
  KeeperDriver(FakeDocker& docker, protected_host::Site site)
      : docker_(docker), keeper_(std::move(site)) {}

  void begin_pass(protected_host::HostOrders orders);
  /// Takes the next action. Gives the report if the pass has ended.
  [[nodiscard]] std::optional<protected_host::HostReport> advance(Now now);
  /// How long Docker or the disk takes for the next action.
  [[nodiscard]] Duration next_takes() const;
  /// As HostKeeper::look. It leaves a pass alone.
  [[nodiscard]] UnitCandidates look(const HostUnit& unit, Now now) const;
  /// Why a left project could not start on this host's copy. It leaves a pass alone.
  [[nodiscard]] std::string rehearse_copy(const protected_host::HostOrders& orders,
                                          const std::string& unit, const std::string& project,
                                          Now now) const;
  [[nodiscard]] std::map<std::string, std::set<std::string>> served() const;
  [[nodiscard]] const protected_host::Keeper& keeper() const { return keeper_; }

  /// Before the keeper's removal of a container. `replaced`: it is about to create its successor.
  std::function<void(const protected_host::Inspected&, bool replaced)> removing;
  /// When a pass does not come to an end.
  std::function<void()> spins;

 private:
  struct Action {
    Duration takes;
    std::function<Status()> perform;
  };

  void add(Duration takes, std::function<Status()> perform);
  void add_read();
  [[nodiscard]] Status read();
  void answer(const protected_host::Look& look, protected_host::Sight& sight) const;
  [[nodiscard]] Status remove(const std::string& id, bool replaced);
  [[nodiscard]] Status provide(const std::string& name, const protected_host::Provision& network);
  void prepare(const protected_host::Create& effect);
  void create(protected_host::Creation& job, const protected_host::Definition& definition);

  void queue(const protected_host::Look& look);
  void queue(const protected_host::SetMark& effect);
  void queue(const protected_host::StoreDefinition& effect);
  void queue(const protected_host::SetClearance& effect);
  void queue(const protected_host::Commit& effect);
  void queue(const protected_host::RemovePermit& effect);
  void queue(const protected_host::RemoveMarks& effect);
  void queue(const protected_host::Remove& effect);
  void queue(const protected_host::Create& effect);
  void queue(const protected_host::Start& effect);
  void queue(const protected_host::Stop& effect);

  FakeDocker& docker_;
  protected_host::Keeper keeper_;
  protected_host::Sight sight_;
  protected_host::HostOrders orders_;
  std::deque<Action> actions_;
  std::vector<protected_host::Creation> jobs_;  ///< of the Create that is under way
  int steps_ = 0;
  bool blind_ = false;  ///< Docker has not answered
};

}  // namespace kith::sim
