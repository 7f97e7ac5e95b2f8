#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "engine/api_version.h"
#include "engine/docker/volume_links.h"
#include "engine/host.h"

namespace kith {

/// Carries out CreateExec and RunExec. The commands belong to Docker, and outlive this.
class DockerExecs {
 public:
  /// A command runs, as the session of `pid`. It may be told more than once.
  using Found =
      std::function<void(const std::string& run, const std::string& container, uint32_t pid)>;

  /// `client` and `api` outlive this.
  DockerExecs(Loop& loop, HttpClient& client, const ApiVersion& api, EngineRequest request,
              std::function<void(ExecNews)> tell, Found found);
  ~DockerExecs();

  void create(const CreateExec& command);
  void run(const RunExec& command);

 private:
  struct Exec;

  Exec& add(const std::string& run);
  void inspect(Exec& exec);
  void inspected(Exec& exec, const HttpResponse& reply);
  void start(Exec& exec);
  /// Destroys `exec`.
  void answer(Exec& exec, ExecNews::What what);

  Loop& loop_;
  HttpClient& client_;
  const ApiVersion& api_;
  EngineRequest request_;
  std::function<void(ExecNews)> tell_;
  Found found_;
  std::map<std::string, std::unique_ptr<Exec>> execs_;  ///< by run
};

}  // namespace kith
