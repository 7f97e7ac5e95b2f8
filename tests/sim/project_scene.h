#pragma once

#include <deque>
#include <functional>
#include <list>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "check_operations.h"

namespace kith::sim {

inline const std::string kBlog = "blog";

class ProjectScene;

/// What one `kith` command does, step by step. It ends with its agent, and when it is refused.
class FakeCommand {
 public:
  FakeCommand(ProjectScene& scene, size_t host);

  // These add a step.
  /// Submits what `plan` gives. Each but the first is a part of the first.
  FakeCommand& begin(std::function<Result<std::vector<Operation>>()> plan);
  FakeCommand& begin(const Operation& operation);
  /// Nothing: there is nothing to do. If it is refused, the command fails.
  FakeCommand& edit(std::function<Result<std::optional<Edit>>()> edit);
  FakeCommand& await(std::function<bool()> condition);
  FakeCommand& await_step(const std::string& step);
  FakeCommand& pause(Duration time);
  FakeCommand& signal(OperationSignal signal);

  /// True when it has ended.
  bool advance();
  [[nodiscard]] bool ended() const { return steps_.empty(); }

  const size_t host;
  std::string id;       ///< of its operation
  std::string refusal;  ///< why it has none

 private:
  void fail_with(const std::string& why);
  void send(OperationSignal signal);

  ProjectScene& scene_;
  uint64_t life_;
  std::deque<std::function<bool()>> steps_;
  bool waits_ = false;  ///< for an edit
};

/// Three hosts, and the project blog: blog_db with a volume, and blog_web, which depends on it and
/// has a port. What does not hold is a violation of the checker `operations`.
class ProjectScene {
 public:
  enum class Start : uint8_t { kProtected, kUnprotected, kUnderCompose };
  enum class Crash : uint8_t {
    kKill,      ///< of the agent, for a second
    kReboot,    ///< without power for 3 s
    kPowerCut,  ///< for so long that a standby takes over
  };

  /// `world` has three hosts, and has not started.
  ProjectScene(World& world, Start start);

  // --- Preparing; these run the world ----------------------------------------------------------
  /// Waits until it runs, with a standby if it is protected, and takes its snapshot.
  void deploy(const std::string& project, bool protect);
  /// `by_user`: it is to stay so.
  void stop_project(bool by_user = true);
  void lose_host(size_t host);
  void make(size_t host, Edit edit);
  void await(const std::string& what, const std::function<bool()>& condition,
             Duration limit = std::chrono::seconds(90));

  // --- Commands --------------------------------------------------------------------------------
  FakeCommand& command(size_t host);
  FakeCommand& drill(size_t host);
  FakeCommand& move(size_t host, size_t to);
  FakeCommand& restore(size_t host, const std::vector<std::string>& projects = {kBlog});
  // Each of these is still attached after its last step.
  /// Stops Compose's containers, and creates the services with these images.
  FakeCommand& adopt(size_t host, const std::vector<std::string>& images);
  /// Stores the setting, and updates the first `services`.
  FakeCommand& protect(size_t host, size_t services);
  FakeCommand& eject(size_t host);
  FakeCommand& redeploy(size_t host);

  // --- Faults, and the end ---------------------------------------------------------------------
  /// `stored`: what is on its way to the disk arrives there. Otherwise it does not.
  void crash(size_t host, Crash how, bool stored);
  /// Boots every host, runs until all operations have ended, and judges. Gives how they ended.
  std::string settle();
  /// Goes on until the simulator's other checkers have judged the calm.
  void rest();

  // --- Looking ---------------------------------------------------------------------------------
  [[nodiscard]] ClusterView view(size_t host) const;
  [[nodiscard]] Operations operations(size_t host) const;
  /// The faults of operations that the host shows for the project.
  [[nodiscard]] std::vector<Symptom> faults(size_t host, const std::string& project = kBlog) const;
  /// The one host that runs both of its services.
  [[nodiscard]] std::optional<size_t> runs_on(const std::string& project = kBlog) const;
  [[nodiscard]] bool has_tasks() const;
  [[nodiscard]] std::string spec(size_t host, const std::string& service,
                                 const std::string& image) const;

  World& world;
  FakeCopiers& copiers;
  FakeCalls& calls;
  OperationChecker& checker;
  size_t home = 0;
  size_t standby = 1;
  size_t third = 2;
  bool user_interferes = false;  ///< with a cancel or a second command

 private:
  [[nodiscard]] CreateData setting(const std::string& project, size_t host) const;
  [[nodiscard]] Result<std::optional<Edit>> update(size_t host, const std::string& service,
                                                   const std::string& image) const;
  [[nodiscard]] std::optional<Edit> stop(size_t host, const std::string& service) const;
  [[nodiscard]] bool is_protected(size_t host, const std::string& project) const;
  [[nodiscard]] bool is_restored(size_t host, const std::string& project) const;
  [[nodiscard]] bool has_restored_standby(const std::string& project) const;
  [[nodiscard]] bool runs_images(const std::string& project, const std::string& tag) const;
  [[nodiscard]] bool is_gone(const ClusterView& view) const;
  [[nodiscard]] bool has_newest_data(size_t host) const;
  /// What is wrong with the claim that it has finished, or is undone; empty: nothing.
  [[nodiscard]] std::string flaw_of_finished(const Operation& operation) const;
  [[nodiscard]] std::string flaw_of_undone(const Operation& operation) const;
  [[nodiscard]] std::string flaw_at_rest(const std::string& project) const;

  Start start_;
  bool stopped_ = false;  ///< by its user, before any operation
  std::vector<std::string> projects_;
  std::set<size_t> db_hosts_;  ///< on which blog_db has started
  std::list<FakeCommand> commands_;
  std::optional<size_t> crashed_;
  size_t boots_due_ = 0;
};

}  // namespace kith::sim
