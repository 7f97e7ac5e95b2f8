#include "node/storage/device_controller.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "failover/input.h"
#include "node/engine_state.h"
#include "node/self_record.h"
#include "node/store/replica.h"
#include "projects/device_check.h"

namespace kith {
namespace {

constexpr uint64_t kDeviceProbe = UINT64_MAX;  // StorageController counts its own from 1

bool asks_for_devices(const ServiceDoc& service) {
  return !device_requests(service.spec.labels).empty();
}

}  // namespace

void DeviceController::document_changed(const std::string& key, const ServiceDoc*, Now now) {
  const std::string prefix = service_key({});
  if (!key.starts_with(prefix)) return;
  const auto service = ctx_.catalog.services().find(key.substr(prefix.size()));
  if (service != ctx_.catalog.services().end() && asks_for_devices(*service->second))
    ask_at_ = now.mono;
}

void DeviceController::host_event(HostEvent& event, Now now) {
  if (std::holds_alternative<EngineUp>(event)) ask_at_ = now.mono;
  if (const auto* found = std::get_if<StorageFound>(&event); found && found->id == kDeviceProbe)
    judge(found->answer && found->answer->host ? found->answer->host->devices : std::nullopt, now);
}

void DeviceController::advance(Now now) {
  if (now.mono < ask_at_) return;
  const auto asks = [](const auto& one) { return asks_for_devices(*one.second); };
  const bool needed = ctx_.engine.up() && std::ranges::any_of(ctx_.catalog.services(), asks);
  ask_at_ = needed ? now.mono + kAskAgain : kNever;
  if (!needed) return judge(std::nullopt, now);
  ctx_.out.commands.emplace_back(ProbeStorage{kDeviceProbe, {.items = {}, .host = true}});
}

void DeviceController::judge(const std::optional<HostDevices>& devices, Now now) {
  std::vector<Unfit> verdicts;
  for (const auto& [name, service] : ctx_.catalog.services())
    if (devices && verdicts.size() < kMaxUnfit && asks_for_devices(*service)) {
      const std::string why = device_obstacle("it", device_requests(service->spec.labels), {},
                                              ctx_.setup.name, *devices);
      verdicts.push_back({name, why.substr(0, kMaxUnfitCause)});
    }
  if (std::exchange(verdicts_, verdicts) != verdicts) ctx_.self_record.publish(now);
}

void DeviceController::describe_failover(FailoverInput& input) const {
  for (const ServiceDoc& service : input.view.services) {
    if (!asks_for_devices(service)) continue;
    auto& by_host = input.devices[service.name];
    for (const NodeView& node : input.view.nodes)
      if (const NodeInfo* info = ctx_.catalog.info(node.id))
        if (const auto at = std::ranges::find(info->devices, service.name, &Unfit::set);
            at != info->devices.end())
          by_host[node.id] = at->cause;
  }
}

}  // namespace kith
