#include "cli/update_services.h"

#include <algorithm>

#include "base/listed.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "cli/snapshots/restore_time.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "snapshots/definitions.h"
#include "state/image_pin.h"

namespace kith {
namespace {

Result<Json> resolve_tag(const AgentClient& agent, const DeployedService& service,
                         const std::string& image, const std::string& query = {}) {
  const auto answer = agent.ask(
      "POST",
      "/kith/v1/images/resolve?image=" + percent_encode(image) + "&service=" + service.id + query,
      {}, AgentClient::kPatience, registry_login(image).value_or(""));
  return answer ? parse_json(*answer) : fail(answer.error());
}

/// A writable mount, or a volume that its image declares.
bool keeps_data(const AgentClient& agent, const DeployedService& service) {
  const Json& container = field(service.spec, {"TaskTemplate", "ContainerSpec"});
  const auto is_data = [](const Json& mount) {
    return field(mount, {"ReadOnly"}) != true && text_at(mount, "Type") != "tmpfs" &&
           !text_at(mount, "Source").ends_with("/docker.sock");
  };
  return std::ranges::any_of(field(container, {"Mounts"}), is_data) ||
         !field(resolve_tag(agent, service, text_at(container, "Image"), "&registry=0")
                    .value_or(Json()),
                {"volumes"})
              .empty();
}

Result<std::vector<DeployedService>> services_to_update(const AgentClient& agent,
                                                        const std::string& stack,
                                                        const std::string& name) {
  if (!stack.empty()) {
    auto project = DeployedProject::read(agent, stack);
    return project ? Result<std::vector<DeployedService>>(std::move(project->services))
                   : fail(project.error());
  }
  const auto found = ask_json(agent, "/services/" + percent_encode(name));
  if (!found) return fail(found.error());
  return std::vector<DeployedService>{{name, text_at(*found, "ID"), field(*found, {"Spec"}), {}}};
}

std::string way_back_of(const AgentClient& agent, const std::string& project) {
  const Json points =
      ask_json(agent, "/kith/v1/points?project=" + percent_encode(project)).value_or(Json());
  for (const Json& one : field(points, {"projects"}))
    if (count_at(one, "points") != 0)
      return "`kith snapshot restore " + project + " " + std::string(kPointIdPrefix) +
             std::to_string(count_at(one, "newest_ms")) + "` goes back to " +
             local_time_text({count_at(one, "newest_ms")});
  return "It has no restore point, so only a snapshot could undo a migration";
}

struct NewImage {
  const DeployedService* service;
  std::string name;
  Json pin;
};

/// It pulls the tag first, so that a registry's refusal changes nothing.
Result<Json> newest_pin(const AgentClient& agent, const DeployedService& service,
                        const std::string& image) {
  const auto pulled = agent.ask(
      "POST", "/images/create?fromImage=" + percent_encode(ImageName::parse(image).tagged()), {},
      AgentClient::kForEver, registry_login(image).value_or(""));
  // A host without Docker cannot pull, and the others then do.
  const auto answer = resolve_tag(agent, service, image);
  if (!answer) return answer;
  if (field(*answer, {"moved"}) == true && field(*answer, {"pull_first"}) != true)
    return field(*answer, {"pin"});
  return fail("cannot get the new " + image + ": " +
              (pulled ? text_at(field(*answer, {"registry"}), "error") : pulled.error().message));
}

Status roll(const AgentClient& agent, const NewImage& next, const UpdateChoice& choice) {
  const DeployedService& service = *next.service;
  print("Updating " + service.name + " to the new " + next.name + "\n");
  const Status changed = change_spec(agent, service, [&](Json& spec) {
    spec["TaskTemplate"]["ContainerSpec"]["Image"] = next.name;
    spec[std::string(kImagePinField)] = next.pin;
    return Status{};
  });
  if (!changed || service.is_scheduled() ||
      field(service.spec, {"Mode", "Replicated", "Replicas"}) == 0)
    return changed;
  const auto reached = wait_for_service(
      agent, service.name,
      {service.is_job() ? compose::Condition::kCompleted : compose::Condition::kStarted, true, true,
       std::chrono::steady_clock::now() + std::chrono::seconds(choice.timeout_s)});
  if (!reached) return fail(reached.error());
  print(*reached + "\n");
  return {};
}

}  // namespace

Status update_services(const AgentClient& agent, const std::string& stack,
                       const std::vector<Json>& newer, const UpdateChoice& choice) {
  const std::string name = stack.empty() ? text_at(newer.front(), "service") : stack;
  const auto services = services_to_update(agent, stack, name);
  if (!services) return fail(services.error());
  if (!choice.min_age.empty())
    return print(name + " is left alone, because --min-age works only on protected hosts.\n"),
           Status{};
  std::string way_back;
  if (std::ranges::any_of(*services, [&](const auto& one) { return keeps_data(agent, one); })) {
    way_back = way_back_of(agent, stack.empty() ? kClusterProject : stack);
    print(name + " has data, and kith undoes an update only on a protected host. " + way_back +
          ".\n");
    if (choice.all && !choice.yes)
      return print("It is left alone. Name it, or add --yes.\n"), Status{};
    if (!confirm("Update it?", choice.yes)) return fail(name + " was not updated");
  }
  std::vector<NewImage> images;
  for (const DeployedService& service : *services)
    for (const Json& row : newer) {
      if (text_at(row, "service") != service.name) continue;
      const auto pin = newest_pin(agent, service, text_at(row, "image"));
      if (!pin) return fail(name + " was not updated: " + pin.error().message);
      images.push_back({&service, text_at(row, "image"), *pin});
    }
  Operation asked{.project = stack.empty() ? kClusterProject : stack};
  for (const NewImage& image : images) asked.services.push_back(image.service->name);
  auto deploy = CommandOperation::begin(agent, asked);
  if (!deploy) return fail(deploy.error());
  Status done;
  std::vector<std::string> updated;
  for (const NewImage& image : images)
    if (done && (done = roll(agent, image, choice))) updated.push_back(image.service->name);
  (void)deploy->end(done ? OperationSignal::kDone : OperationSignal::kDrop);
  if (done) return done;
  return fail(
      done.error().message +
      (updated.empty() ? "" : "\nThese keep their new images: " + listed(updated)) +
      (way_back.empty()
           ? ""
           : "\nThe new version may have changed its data, which a rollback does not undo. " +
                 way_back));
}

}  // namespace kith
