#pragma once

#include <map>
#include <string>

#include "node/controller.h"

namespace kith {

/// Tasks that join the network, PID or IPC namespace of another service's container on this host.
/// When that container is replaced, they are left in a dead namespace, so they are replaced too.
class NamespaceController final : public Controller {
 public:
  NamespaceController(Context& ctx, LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  void reconcile(Now now) override;
  [[nodiscard]] Result<bool> prepare_start(StartTask& start) override;
  [[nodiscard]] std::string explain(const ServiceDoc& service, bool waits) const override;

 private:
  [[nodiscard]] std::span<const std::string> partners_of(const std::string& service) const;
  [[nodiscard]] bool outlived(const TaskRecord& task, const std::string& partner) const;

  Context& ctx_;
  LocalTasks& tasks_;
  /// By task id: StartTask::partners. A task from before this start of the agent is not in it.
  std::map<std::string, std::map<std::string, std::string>> joined_;
};

}  // namespace kith
