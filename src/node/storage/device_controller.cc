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
  return service.spec.uses_devices;
}

bool has_judged(const NodeInfo* info, const std::string& service) {
  return info != nullptr && std::ranges::count(info->devices, service, &Unfit::set) != 0;
}

bool has_devices(const NodeInfo* info, const std::string& service) {
  return has_judged(info, service) &&
         std::ranges::find(info->devices, service, &Unfit::set)->cause.empty();
}

}  // namespace

void DeviceController::document_changed(const std::string& key, const ServiceDoc*, Now now) {
  const std::string prefix = service_key({});
  if (!key.starts_with(prefix)) return;
  const auto service = ctx_.catalog.services().find(key.substr(prefix.size()));
  if (service != ctx_.catalog.services().end() && asks_for_devices(*service->second)) ask_now(now);
}

void DeviceController::host_event(HostEvent& event, Now now) {
  if (std::holds_alternative<EngineUp>(event)) ask_now(now);
  if (const auto* found = std::get_if<StorageFound>(&event); found && found->id == kDeviceProbe)
    judge(found->answer && found->answer->host ? found->answer->host->devices : std::nullopt, now);
}

void DeviceController::ask_now(Now now) {
  ask_at_ = now.mono;
  const auto asks = [](const auto& one) { return asks_for_devices(*one.second); };
  if (std::ranges::any_of(ctx_.catalog.services(), asks)) awaited_until_ = now.mono + kPatience;
}

/// Until this host has said whether it has the devices, placement may take it for one that does. If
/// it has not, another host may be about to say that it does.
void DeviceController::amend(Situation& situation) const {
  if (awaited_until_ == kNever) return;
  for (auto& [slot, facts] : situation.slots)
    if (const auto service = situation.services.find(slot.service);
        service != situation.services.end() && asks_for_devices(*service->second) &&
        !has_devices(ctx_.catalog.info(ctx_.self()), slot.service))
      facts.unstartable = true;
}

void DeviceController::advance(Now now) {
  if (now.mono >= awaited_until_) {
    awaited_until_ = kNever;
    ctx_.pass.request();
  }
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
      if (has_judged(ctx_.catalog.info(node.id), service.name)) by_host.insert(node.id);
  }
}

}  // namespace kith
