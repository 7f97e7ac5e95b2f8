#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "engine/host.h"
#include "event_queue.h"
#include "fake_storage.h"

namespace kith::sim {

/// How long this host's engine takes for what.
struct EnginePace {
  Duration answer = std::chrono::milliseconds(5);
  Duration start_least = std::chrono::milliseconds(150);
  Duration start_spread = std::chrono::milliseconds(250);
  Duration stop_least = std::chrono::milliseconds(20);
  Duration stop_spread = std::chrono::milliseconds(200);
};

/// One host's Docker and its containers. They live on while the agent is away; a host's crash ends
/// them. An image named `missing...` cannot be had; what is made of one named `bad...` fails after
/// a second, of one named `once...` it is done after a few.
class FakeEngine {
 public:
  struct Container {
    ContainerInfo info;
    bool created = false;  ///< seen by a list; else its start is under way
    uint64_t step = 0;     ///< what was begun for it; anything older is void
    bool stopping = false;
    uint64_t stopped_by = 0;  ///< the attachment that asked for it last
    bool guard_found = true;  ///< by an agent
    bool fenced = false;      ///< frozen by the guard
    bool shut = false;        ///< its gate: it cannot be started any more
    std::vector<StorageItem> writes;
    std::map<std::string, std::string> partners;  ///< StartTask's
  };
  using Listener = std::function<void(HostEvent event)>;

  /// `changed`: something runs or does not any more. `stopping`: before a running one is ended by
  /// its agent.
  FakeEngine(EventQueue& queue, Rng rng, std::function<void()> changed,
             std::function<void(const ContainerInfo&)> stopping);

  // --- The agent's side ------------------------------------------------------------------------
  /// An agent connects: EngineUp follows if the engine runs.
  void attach(Listener listener);
  /// It died: starts under way come about half, whole, or not.
  void detach();
  void run(const HostCommand& command);

  /// How the host's own clock counts: of a moment by it, the world's.
  void clock(std::function<Instant(Instant)> when) { when_ = std::move(when); }
  /// The agent's data_dir is gone: its guard goes on, and no agent finds it.
  void lose_guard();
  /// Its guard kills where it is asked to freeze.
  void set_old_guard(bool old) { old_guard_ = old; }
  [[nodiscard]] uint64_t fences() const { return fences_; }

  // --- The task of a unit, which has no container ----------------------------------------------
  /// Its tasks wait for `open` when they start, and for `end` when they stop.
  std::string unit_service;
  /// Null if there is none.
  [[nodiscard]] const Container* unit_task() const;
  void open(const std::string& task_id);
  /// Tells the node that it runs.
  void announce(const std::string& task_id);
  /// `error`: it has failed to start.
  void end(const std::string& task_id, const std::string& error = {});

  // --- Faults ----------------------------------------------------------------------------------
  /// The host's power goes: all that runs ends. What existed is still there, exited.
  void crash();
  /// It has the other's storage and containers, which run on only if `live`.
  void copy(const FakeEngine& other, bool live);
  /// Its containers are no tasks any more, so the simulator forgets them.
  void disown();
  void stop_engine();
  void start_engine();
  /// It answers nobody, and does what it was asked for when it wakes; what runs goes on.
  void freeze();
  void thaw();
  /// The container's process ends by itself.
  void exit(const std::string& task_id, int32_t code);
  /// Somebody removes it by hand.
  void vanish(const std::string& task_id);
  /// Of one that runs.
  void set_health(const std::string& task_id, Health health);
  /// While it is not empty, each start fails with it after its container was created.
  void set_start_fault(std::string error) { start_fault_ = std::move(error); }
  [[nodiscard]] FakeStorage& storage() { return storage_; }
  [[nodiscard]] const FakeStorage& storage() const { return storage_; }
  [[nodiscard]] EnginePace& pace() { return pace_; }
  /// What it was started with; told when it starts next.
  void set_generic(GenericResources all) { generic_ = std::move(all); }

  [[nodiscard]] const std::map<std::string, Container>& containers() const { return containers_; }
  /// Task ids of what runs now, of one slot.
  [[nodiscard]] std::vector<const ContainerInfo*> running() const;
  [[nodiscard]] bool up() const { return up_; }
  [[nodiscard]] uint64_t starts() const { return starts_; }
  /// Grows whenever what runs may have changed.
  [[nodiscard]] uint64_t changes() const { return changes_; }
  /// A command takes a few seconds. `hang` ends only by SIGKILL.
  [[nodiscard]] size_t commands_running() const;
  /// Told when a container, or a command in it, has begun to run.
  std::function<void(const ContainerInfo&, bool command)> began;

 private:
  struct Exec {
    std::string task_id;
    bool hangs = false;
    std::string run = {};
    std::optional<Instant> ends = {};  ///< nothing: not started
  };

  void create_exec(const CreateExec& command);
  void run_exec(const RunExec& command);
  void limit_run(const LimitRun& command);
  [[nodiscard]] bool container_runs(const std::string& task_id) const;
  /// At once, or when it wakes.
  void awake(std::function<void()> action);
  void lost();
  void changed();
  void tell(HostEvent event);
  void announce();
  void drop_unit_task();
  void start(const StartTask& command);
  void prepare(const PrepareImage& command);
  void stop(const StopTask& command);
  void remove(const std::string& task_id);
  void list();
  /// Does `action` after `wait` unless the container was begun anew or is gone by then.
  void later(const std::string& task_id, Duration wait, std::function<void(Container&)> action);
  void run_now(Container& container);
  void keep(const KeepTask& command);
  void fence(const std::string& task_id);
  void guard(const Container& container);
  [[nodiscard]] Duration between(Duration least, Duration spread);

  EventQueue* queue_;
  Rng rng_;
  std::function<void()> changed_;
  std::function<void(const ContainerInfo&)> stopping_;
  std::function<Instant(Instant)> when_ = [](Instant mono) { return mono; };
  EnginePace pace_;
  Listener listener_;
  uint64_t attachment_ = 0;
  bool old_guard_ = false;
  uint64_t fences_ = 0;
  bool up_ = true;
  bool frozen_ = false;
  bool lost_ = false;  ///< its agent has taken it for lost
  uint64_t freezes_ = 0;
  std::vector<std::function<void()>> held_;
  std::map<std::string, Container> containers_;
  std::map<std::string, Exec> execs_;
  std::map<std::string, Instant> run_limits_;
  uint64_t next_id_ = 1;
  uint64_t next_step_ = 1;
  uint64_t starts_ = 0;
  uint64_t changes_ = 0;
  std::string start_fault_;
  GenericResources generic_;
  FakeStorage storage_;
};

}  // namespace kith::sim
