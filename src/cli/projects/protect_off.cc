// kith protect --off

#include "base/json.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/operations.h"
#include "cli/projects/stack_protection.h"
#include "cli/report.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"

namespace kith {

int end_protection(const AgentClient& agent, const StackChoice& choice) {
  const auto name = project_name(agent, choice);
  if (!name) return fail_with(name.error(), name.error().code == ErrorCode::kInvalid);
  if (const Status own = check_not_in_place(agent, *name, way_out_of_unit(*name)); !own)
    return fail_with(own.error());
  auto setting = read_protection(agent, *name);
  if (!setting) return fail_with(setting.error());
  const auto project = project_state(agent, *name);
  if (!project) return fail_with(project.error());
  if (const Status free =
          check_overlap(agent, {.project = *name, .kind = Operation::Kind::kProtect});
      !free)
    return fail_with(free.error());
  if (*setting) {
    const std::string& address = (*setting)->address;
    print(*name + " stays on " + text_at(*project, "primary") + " without a standby" +
          (address.empty() ? "" : ", and loses the address " + address) + ".\n");
    if (choice.dry_run) return print("Nothing was changed: this was a dry run.\n"), 0;
    const bool restarts = text_at(*project, "failover") == "majority";
    if (!confirm(restarts ? "It restarts once. Continue?" : "Continue?", choice.protect.yes))
      return 1;
    (*setting)->off = true;
    if (const Status written = write_protection(agent, *name, **setting); !written)
      return fail_with(written.error());
  }
  if (choice.dry_run) return print(text_at(*project, "summary") + ".\n"), 0;
  const auto services = project_services(agent, *name);
  if (!services) return fail_with(services.error());
  // The agent takes the labels off each spec that passes.
  for (const Json& service : *services)
    if (field(service, {"Spec", "Labels"}).contains(kProtectedLabel))
      if (const auto updated =
              agent.ask("POST",
                        "/services/" + text_at(service, "ID") +
                            "/update?version=" + dump(field(service, {"Version", "Index"})),
                        dump(service["Spec"]));
          !updated)
        return fail_with(updated.error().message + ". Run the command again to continue");
  Status removed = remove_project_files(agent, *name);
  if (removed) removed = remove_protection(agent, *name);
  if (!removed) return fail_with(removed.error());
  const Deadline end = std::chrono::steady_clock::now() + std::chrono::seconds(choice.timeout_s);
  for (const Json& service : *services)
    if (const auto runs = wait_for_service(agent, text_at(service["Spec"], "Name"),
                                           {compose::Condition::kStarted, true, false, end});
        !runs)
      return fail_with(runs.error());
  print(*name +
        " is not protected. Its standby copies are kept data, which `kith volume prune --dry-run` "
        "lists.\n");
  return 0;
}

}  // namespace kith
