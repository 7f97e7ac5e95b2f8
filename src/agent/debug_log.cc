#include "agent/debug_log.h"

#include <string>
#include <variant>

#include "agent/log.h"
#include "api/words.h"
#include "base/size_text.h"

namespace kith {
namespace {

std::string task_text(const std::string& id) {
  constexpr size_t kShortId = 12;
  return "task " + id.substr(0, kShortId);
}

// Each returns an empty text for what is not worth a line.

std::string debug_text(const StartTask& start) {
  return "starting " + task_text(start.task_id) + " of " + start.slot.text() + ", generation " +
         std::to_string(start.generation);
}
std::string debug_text(const PrepareImage& image) {
  return "getting the image for an update, as " + task_text(image.task_id);
}
std::string debug_text(const StopTask& stop) {
  return "stopping " + task_text(stop.task_id) + " with a grace period of " + span_text(stop.grace);
}
std::string debug_text(const RemoveTask& remove) {
  return "removing the container of " + task_text(remove.task_id);
}
std::string debug_text(const RemoveVolumes& remove) {
  return "removing the anonymous volumes of service " + remove.service_id + " from slot " +
         std::to_string(remove.first_slot) + " on";
}
std::string debug_text(const FetchImage& fetch) {
  return "fetching image " + fetch.request.pin.name + " for a failover";
}
std::string debug_text(const RemoveImage& remove) {
  return "removing image " + remove.tag;
}
std::string debug_text(const TaskProgress& progress) {
  return task_text(progress.task_id) + " is " + std::string(to_string(progress.state)) + ": " +
         progress.message;
}
std::string debug_text(const TaskFailed& failed) {
  return task_text(failed.task_id) + " failed while " + std::string(to_string(failed.phase)) +
         ": " + failed.error;
}
std::string debug_text(const TaskExited& exited) {
  return task_text(exited.task_id) + " exited with status " + std::to_string(exited.exit_code) +
         (exited.out_of_memory ? ", out of memory" : "") +
         (exited.signalled ? ", stopped through Docker" : "");
}
std::string debug_text(const TaskHealth& health) {
  return "the health of " + task_text(health.task_id) + " is " +
         std::string(health_word(health.health));
}
std::string debug_text(const TaskKilled& killed) {
  return task_text(killed.task_id) + " has had its time to stop";
}
std::string debug_text(const TaskGone& gone) {
  return task_text(gone.task_id) + " has no process left";
}
std::string debug_text(const Inventory& inventory) {
  return "listed the containers of tasks: " + std::to_string(inventory.containers.size());
}
template <class Other>
std::string debug_text(const Other& /*other*/) {
  return {};
}

template <class Variant>
void log_docker_step(const Variant& step) {
  const std::string text = std::visit([](const auto& one) { return debug_text(one); }, step);
  if (!text.empty()) log_line(LogLevel::kDebug, "docker: " + text);
}

}  // namespace

void log_effects(const NodeEffects& effects) {
  if (!logs(LogLevel::kDebug)) return;
  for (const HostCommand& command : effects.commands) log_docker_step(command);
  for (const ImageCommand& command : effects.images) log_docker_step(command);
  for (const EditDone& done : effects.edits)
    if (!done.outcome)
      log_line(LogLevel::kDebug, "change refused: " + done.outcome.error().message);
  for (const Persist& persist : effects.persists)
    for (const StoreBatch::Row& row : persist.batch.documents)
      log_line(LogLevel::kDebug, "storing " + row.key);
  if (effects.overlay) log_line(LogLevel::kDebug, "updating this host's overlay networks");
  if (effects.traffic) log_line(LogLevel::kDebug, "updating virtual IPs and published ports");
  if (!logs(LogLevel::kTrace)) return;
  for (const SendDatagram& datagram : effects.datagrams)
    log_line(LogLevel::kTrace, "sending " + std::to_string(datagram.bytes.size()) + " bytes to " +
                                   datagram.to.text());
  for (const StreamCommand& command : effects.streams)
    if (const auto* open = std::get_if<StreamOpen>(&command))
      log_line(LogLevel::kTrace, "connecting to " + open->to.text());
}

void log_host_event(const HostEvent& event) {
  if (logs(LogLevel::kDebug)) log_docker_step(event);
}

}  // namespace kith
