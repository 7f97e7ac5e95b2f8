#pragma once

#include <deque>

#include "fake_docker.h"
#include "inplace/keeper.h"

namespace kith::sim {

/// Runs the real keeper on a FakeDocker, as inplace/docker/host_keeper does on Docker. It takes one
/// action at a time, so that anything can happen between two.
class KeeperDriver {
 public:
  KeeperDriver(FakeDocker& docker, inplace::Site site)
      : docker_(docker), keeper_(std::move(site)) {}

  void begin_pass(inplace::HostOrders orders);
  /// Takes the next action. Gives the report if the pass has ended.
  [[nodiscard]] std::optional<inplace::HostReport> advance(Now now);
  /// How long Docker or the disk takes for the next action.
  [[nodiscard]] Duration next_takes() const;
  /// As HostKeeper::look. It leaves a pass alone.
  [[nodiscard]] UnitCandidates look(const HostUnit& unit, Now now) const;
  /// Why a left project could not start on this host's copy. It leaves a pass alone.
  [[nodiscard]] std::string rehearse_copy(const inplace::HostOrders& orders,
                                          const std::string& unit, const std::string& project,
                                          Now now) const;
  [[nodiscard]] std::map<std::string, std::set<std::string>> served() const;
  [[nodiscard]] const inplace::Keeper& keeper() const { return keeper_; }

  /// Before the keeper's removal of a container. `replaced`: it is about to create its successor.
  std::function<void(const inplace::Inspected&, bool replaced)> removing;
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
  void answer(const inplace::Look& look, inplace::Sight& sight) const;
  [[nodiscard]] Status remove(const std::string& id, bool replaced);
  [[nodiscard]] Status provide(const std::string& name, const inplace::Provision& network);
  void prepare(const inplace::Create& effect);
  void create(inplace::Creation& job, const inplace::Definition& definition);

  void queue(const inplace::Look& look);
  void queue(const inplace::SetMark& effect);
  void queue(const inplace::StoreDefinition& effect);
  void queue(const inplace::SetClearance& effect);
  void queue(const inplace::Commit& effect);
  void queue(const inplace::RemovePermit& effect);
  void queue(const inplace::RemoveMarks& effect);
  void queue(const inplace::Remove& effect);
  void queue(const inplace::Create& effect);
  void queue(const inplace::Start& effect);
  void queue(const inplace::Stop& effect);

  FakeDocker& docker_;
  inplace::Keeper keeper_;
  inplace::Sight sight_;
  inplace::HostOrders orders_;
  std::deque<Action> actions_;
  std::vector<inplace::Creation> jobs_;  ///< of the Create that is under way
  int steps_ = 0;
  bool blind_ = false;  ///< Docker has not answered
};

}  // namespace kith::sim
