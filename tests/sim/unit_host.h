#pragma once

#include <memory>

#include "fake_copiers.h"
#include "keeper_driver.h"
#include "node/unit_orders.h"
#include "projects/hosts/unit_follower.h"

namespace kith::sim {

/// One host's part in a unit: its Docker on the copiers' disk, and what agent/protected_host does
/// there. It only passes messages between the node and the real cores.
class UnitHost final : private FakePlaces {
 public:
  /// What all hosts share.
  struct Fleet {
    HostUnit names;
    std::string max_lag = {};  ///< the label's value; empty: the default
    bool anchorless = false;   ///< the unit is stored as by 0.4.0
    std::vector<std::unique_ptr<UnitHost>> hosts = {};
    /// By the write that has stored each. Null: it has removed the file.
    std::map<uint64_t, std::shared_ptr<const protected_host::Definition>> definitions = {};

    /// Null if the folder has none.
    [[nodiscard]] const protected_host::Definition* definition_in(const Folder* folder) const;
  };

  UnitHost(World& world, FakeCopiers& copiers, Fleet& fleet, size_t index);

  /// Brings Docker and the permit up to date with the host's power, engine and task.
  void follow_host();
  void tick();
  /// `kith protect --all`
  void protect(const UnitRequest& request);
  /// The verdicts that `kith start --on-copy` asks for, as JSON.
  [[nodiscard]] std::string rehearse_copies(const std::set<std::string>& projects) const;
  void prune_images();
  /// As copier/clearance.
  [[nodiscard]] bool cleared(const NodeId& peer, const std::vector<StorageItem>& items);

  /// Null without an agent or a unit.
  [[nodiscard]] const CopySet* set() const;
  /// Its keeper is told that a failover is coming.
  [[nodiscard]] bool expects_unit() const;
  [[nodiscard]] bool is_open(const std::string& project);
  [[nodiscard]] StorageAnswer answer(const StorageQuestion& question) const;

  FakeDocker docker;
  std::set<std::string> loose_files;  ///< in kApps. Their content is that of kAppsFiles.
  std::function<void(const protected_host::Inspected&, bool replaced)> removing;
  std::function<void(const HostUnit& before, const HostUnit& next)> editing;
  /// Called once, after so many further actions of the keeper.
  std::function<void()> interruption;
  uint64_t actions_before_interruption = 0;

 private:
  using Done = std::function<void(const Status&)>;
  /// What ends with the agent's process.
  struct Agent {
    Agent(FakeDocker& docker, protected_host::Site site) : driver(docker, std::move(site)) {}

    KeeperDriver driver;
    UnitFollower follower;
    protected_host::HostOrders orders;
    protected_host::HostReport report;
    UnfitProjects unfit;
    std::string announced;  ///< a task
    uint64_t inputs = 0;    ///< a hash of what `orders` were made of
    Instant due = kNever;
    bool passing = false;
    bool editing = false;
  };

  // FakePlaces
  [[nodiscard]] protected_host::PathFacts look(const std::string& path) const override;
  [[nodiscard]] std::map<std::string, protected_host::DockerView::Volume> volumes() const override;
  [[nodiscard]] Status provide(const StorageItem& item) override;
  void remove_volume(const std::string& name) override;
  [[nodiscard]] Result<protected_host::Definition> definition(
      const StorageItem& item) const override;
  [[nodiscard]] Status store(const StorageItem& item,
                             const std::optional<protected_host::Definition>& definition) override;

  /// Unless the agent has ended by then.
  void later(Duration wait, std::function<void()> action);
  void pass_by(Duration wait);
  [[nodiscard]] std::map<std::string, UnitTask> tasks() const;
  void refresh();
  void tell_plan();
  void pass();
  void act(const std::shared_ptr<const protected_host::HostOrders>& orders);
  void passed(const protected_host::HostOrders& orders, protected_host::HostReport report);
  void carried_out(const protected_host::UnitOrder& order, const Status& done);
  void follow(const HostUnit& unit, const UnitCandidates& found, const std::string& task);
  void survey(const StorageQuestion& question, std::function<void(const SurveyOutcome&)> then);
  void update(const HostUnit& before, const HostUnit& wanted, const Protection* setting,
              const Done& done);
  void await(std::shared_ptr<Answer> reply, const Done& done);
  void fetch(const ImageCommand& command);
  [[nodiscard]] ClusterView view() const { return host_.node().view(host_.now()); }

  World& world_;
  FakeCopiers& copiers_;
  Fleet& fleet_;
  const size_t index_;
  SimHost& host_;
  Rng rng_;
  LatestRestores restores_;
  std::optional<Agent> agent_;
  uint64_t life_ = 0;  ///< of that agent
  uint64_t fetches_ = 0;
  bool powered_ = true;
  std::string task_;  ///< the last one
  WallTime task_since_;
  std::string permitted_;  ///< the task of the permit
  std::string plan_;       ///< as last told
};

}  // namespace kith::sim
