#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "engine/api_version.h"
#include "engine/docker/docker_images.h"
#include "engine/docker/image_fetch.h"
#include "engine/docker/log_rotation.h"
#include "engine/docker/task_files.h"
#include "engine/docker/volume_remover.h"
#include "engine/guard/guard_link.h"
#include "engine/host.h"
#include "io/http_client.h"
#include "io/loop.h"
#include "io/timer.h"

namespace kith {

class DockerExecs;
struct Instance;

/// How long the engine may take.
struct DockerPatience {
  Duration reach = std::chrono::seconds(5);
  Duration answer = std::chrono::seconds(60);
  Duration start = std::chrono::minutes(2);  ///< it may mount what is far away
  Duration list = std::chrono::seconds(30);
  /// One that hangs must not hold up the inventory of all others.
  Duration inspect = std::chrono::seconds(10);
  /// A pull may take hours, but not this long without a byte of progress.
  Duration pull_silence = std::chrono::minutes(5);
  Duration first_stop_retry = std::chrono::milliseconds(250);
  Duration longest_stop_retry = std::chrono::seconds(30);
  Duration first_pause = std::chrono::milliseconds(250);  ///< before the engine is tried again
  Duration longest_pause = std::chrono::seconds(2);
  Duration stop_slack = std::chrono::seconds(20);  ///< beyond the grace of a stop
  /// For generic resources whose holder may be ending: a stop's lead and usual grace.
  Duration supply = std::chrono::seconds(16);
  Duration volume_retry = std::chrono::seconds(1);    ///< to store a link, or to start a removal
  Duration pulse_interval = std::chrono::seconds(2);  ///< from an answer to the next question
  Duration pulse = std::chrono::seconds(8);           ///< a busy engine may be slow
  /// Between looks at a container that could not be inspected; doubles up to the longest.
  Duration first_second_look = std::chrono::seconds(5);
  Duration longest_second_look = std::chrono::minutes(5);
};

/// Carries out HostCommands through a host's own Docker engine, and tells what happens there.
///
/// The event stream is always open before EngineUp is told, so nothing is missed between an
/// Inventory and the events after it. An engine that is silent for long counts as away. While the
/// engine does not answer, the processes of running tasks are watched, and EngineDown says which
/// still live.
class DockerHost {
 public:
  using OnEvent = std::function<void(const HostEvent&)>;
  static constexpr size_t kMaxParallelStarts = 16;
  static constexpr size_t kMaxParallelInspects = 8;
  static constexpr unsigned kLooksForLate = 8;   ///< after a create that was not answered
  static constexpr unsigned kMostWithheld = 12;  ///< inventories: a minute
  static constexpr size_t kMaxEventLine = 1024 * 1024;

  /// `on_event` is never called from inside `run` or `start`.
  DockerHost(Loop& loop, std::string socket, OnEvent on_event, const DockerPatience& patience = {});
  ~DockerHost();
  DockerHost(const DockerHost&) = delete;
  DockerHost& operator=(const DockerHost&) = delete;

  /// Where files of tasks are put. Without it, tasks that want some are not started.
  void keep_files_in(std::string dir) { files_ = TaskFiles(std::move(dir)); }
  /// Their place goes, if there are none any more.
  void keep_no_files() const { files_.dismantle(); }
  /// Where an image is looked for that no registry gives: the other hosts, in order.
  using Peers = std::function<std::vector<ImagePeer>(const std::string& image)>;
  void take_images_from(Peers peers) { images_.engines().peers = std::move(peers); }
  [[nodiscard]] DockerImages& images() { return images_; }
  /// Who ends leased tasks in time; it outlives this. Without it none is started.
  void guard_with(GuardLink& guard) { guard_ = &guard; }
  /// Somebody wants that one here, as `from` has it.
  static constexpr size_t kMaxWanted = 8;
  void fetch_image(const std::string& image, ImagePeer from, ImageFetch::Progress progress,
                   ImageFetch::Done done);
  void start();
  void run(HostCommand command);
  /// Something that is to go is still there.
  [[nodiscard]] bool removing() const;

 private:
  struct Task;
  struct Listing;
  using Answer = std::function<void(Result<HttpResponse>)>;

  // docker_host.cc: reaching the engine.
  void reach();
  void ask_info(ApiVersion newest);
  void take_info(const std::string& body);
  void ask_architecture(EngineUp up);
  void follow_events(EngineUp up);
  void event_line(std::string_view line);
  void on_end_of(Task& task, int32_t exit_code);
  void mark(const MarkCompleted& completed);
  void set_paused(const PauseTask& command);
  void halt(const HaltTask& command);
  void lost(const std::string& reason);
  void come_up(const EngineUp& up);
  void check_pulse();
  void stop_pulse();
  void watch_processes();
  void tell(HostEvent event);
  HttpCall ask(std::string method, std::string path, std::string body, Duration timeout,
               Answer answer);
  [[nodiscard]] EngineRequest requester();

  // docker_task.cc: one task at a time.
  Task& task_of(const std::string& id);
  void begin(Task& task, StartTask start);
  void prepare(Task& task);
  void refuse(Task& task, std::string why, bool no_room = false);
  void wait_for_place(Task& task);
  void tell_preparing(const Task& task, std::string message);
  void start_waiting();
  [[nodiscard]] bool stop_instead(Task& task);
  void create(Task& task, bool retried);
  void created(Task& task, bool retried, Result<HttpResponse> answer);
  void connect(Task& task, size_t number);
  void start_container(Task& task);
  void await_client(Task& task, Instant deadline);
  void inspect(Task& task);
  void started(Task& task, const std::string& inspected);
  void check_early(Task& task, Duration delay);
  void failed(Task& task, TaskState phase, std::string error);
  void clean_up(Task& task, TaskState phase, std::string error);
  void give_up(Task& task, TaskState phase, std::string error, bool removed);
  void stop(Task& task, Duration grace);
  void begin_stop(Task& task, Duration grace);
  void keep_ended(Task& task);
  void see_ended(Task& task);
  void remove(Task& task);
  void retry_stop(Task& task);
  void resume_stops();
  void gone(const std::string& id);
  void tell_gone(Task& task);

  // docker_one_writer.cc
  void await_sole_writer(Task& task);
  [[nodiscard]] std::string find_second_instance(Task& task, std::vector<Instance> all);

  // docker_lease.cc
  [[nodiscard]] bool leased(const Task& task) const;
  void add_gate(StartTask& start) const;
  void start_guarded(Task& task);
  void keep(const KeepTask& command);
  void await_restart(Task& task, int32_t exit_code);
  bool shut(Task& task);
  [[nodiscard]] std::string why_ended(const Task& task) const;
  bool unguard(const std::string& id);
  [[nodiscard]] bool tell_deadlines(std::vector<ContainerInfo>& containers);
  void limit(const LimitRun& command);
  /// `pid`: of a command; 0 for a task. Nothing happens without a LimitRun.
  void guard_run(const std::string& run, const std::string& container, uint32_t pid);

  // docker_generic.cc
  void supply(Task& task);
  void await_supply(Task& task, std::string message);
  void restock();

  // docker_volumes.cc
  void find_volumes(Task& task);
  void resolve_volumes(Task& task, size_t number);
  [[nodiscard]] const Task* volume_writer(const Task& task) const;
  void link_volumes(const Task& task);
  [[nodiscard]] bool release_volumes(const RemoveVolumes& removal);

  // docker_pull.cc
  void prepare_image(PrepareImage command);
  void find_image(Task& task);
  void find_by_tag(Task& task);
  void use_local_tag(Task& task, std::function<void()> otherwise);
  void image_present(Task& task);
  void image_missing(Task& task);
  void obtain_pinned(Task& task);
  void pull(Task& task);
  void tell_progress(Task& task, std::string message, bool at_once);
  void fetch(Task& task);
  void fetching(const std::string& image, const std::string& peer, uint32_t percent);
  void fetched(const std::string& image, const Result<std::string>& from);
  [[nodiscard]] std::vector<Task*> waiting_for(const std::string& image);

  // docker_list.cc
  void list();
  void listed(const std::string& body);
  void inspect_next();
  void inspected(const std::string& container, const Result<HttpResponse>& answer);
  void look_again();
  void settle(Listing& listing);
  void finish_list();

  Loop& loop_;
  HttpClient client_;
  DockerPatience patience_;
  OnEvent on_event_;
  ApiVersion api_;        ///< of requests
  std::string platform_;  ///< see platform_text
  bool up_ = false;
  bool listed_ = false;  ///< `tasks_` has had every container of ours
  Duration pause_;       ///< before the engine is tried again
  HttpCall probe_;
  HttpCall events_;
  std::string event_buffer_;
  std::string down_reason_;
  Duration unnoticed_{};            ///< until the next EngineDown has told it
  std::vector<std::string> alive_;  ///< as the last EngineDown said
  Timer retry_;
  Timer watch_;
  Timer pulse_;
  HttpCall pulse_call_;
  TaskFiles files_{std::string()};
  FileAccess file_access_;
  GuardLink* guard_ = nullptr;
  std::map<std::string, Instant> run_limits_;  ///< by LimitRun::run
  GenericResources generic_;                   ///< that this host has
  std::vector<std::string> short_;             ///< task ids that wait for some
  Timer restock_;
  DockerImages images_;  ///< outlives the tasks that wait for it
  std::map<std::string, std::unique_ptr<Task>> tasks_;
  std::map<std::string, std::unique_ptr<ImageFetch>> fetches_;  ///< by image
  std::list<std::unique_ptr<ImageFetch>> wanted_;
  std::deque<std::string> waiting_;  ///< task ids whose start waits for a place
  std::unique_ptr<Listing> listing_;
  Timer second_look_;
  Duration second_look_pause_{};
  unsigned looks_left_ = 0;
  unsigned withheld_ = 0;  ///< inventories, one after the other
  VolumeLinks links_;
  VolumeRemover remover_;
  LogRotation log_rotation_;
  std::unique_ptr<DockerExecs> execs_;
  std::shared_ptr<bool> here_ = std::make_shared<bool>(true);
};

}  // namespace kith
