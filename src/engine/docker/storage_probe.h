#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>

#include "engine/docker/path_pool.h"
#include "engine/host.h"
#include "io/http_client.h"

namespace kith {

/// Answers questions about this host's volumes, paths and networks, from its engine and its file
/// systems.
class StorageProbe {
 public:
  using Done = std::function<void(Result<StorageAnswer>)>;

  static constexpr Duration kPathPatience = std::chrono::seconds(2);
  static constexpr Duration kMeasureTime = std::chrono::seconds(3);
  static constexpr size_t kMaxQuestions = 256;  ///< under way

  /// `changed`: see StorageChanged.
  StorageProbe(Loop& loop, std::string socket, std::function<void()> changed);
  ~StorageProbe();

  void engine_up(const EngineUp& up);
  /// `done` is never called from inside this. `devices`: its HostFacts have those too, for which
  /// Docker starts some programs.
  void ask(StorageQuestion question, bool devices, Done done);

 private:
  struct Job;

  void follow_events();
  void event_line(std::string_view line);
  void next_step(Job& job);
  void get(Job& job, const std::string& path, std::function<void(const HttpResponse&)> then,
           bool versioned = true);
  void take_list(Job& job, const std::string& body);
  void take_volume(Job& job, const StorageItem& item, const std::string& body);
  void look_at(Job& job, const StorageItem& item, const std::string& path);
  void finish_if_done(Job& job);

  Loop& loop_;
  HttpClient client_;
  std::function<void()> changed_;
  std::string prefix_;    ///< of the API's paths
  std::string root_dir_;  ///< the engine's
  HttpCall events_;
  std::string event_buffer_;
  Timer settle_;  ///< a burst of events is told once
  Timer refollow_;
  std::list<Job> jobs_;
  PathPool paths_;
  std::shared_ptr<bool> here_ = std::make_shared<bool>(true);
};

}  // namespace kith
