#include "state/swarm_import.h"

#include <algorithm>
#include <charconv>

#include "base/json.h"
#include "state/host_paths.h"
#include "state/job.h"
#include "state/records.h"

namespace kith {
namespace {

constexpr int64_t kMsPerSecond = 1000;

std::optional<uint32_t> whole_number_in(std::string_view text) {
  uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

}  // namespace

std::string ended_label(const EndedSlots& slots) {
  using enum EndedInSwarm::Outcome;
  std::string out;
  for (const auto& [slot, ended] : slots) {
    out += (out.empty() ? "" : ",") + slot + "=";
    if (ended.outcome == kRestarts)
      out += std::to_string(ended.restart.ms / kMsPerSecond);
    else
      out += ended.outcome == kComplete ? "complete" : "failed";
  }
  return out;
}

EndedSlots ended_slots(std::string_view label) {
  using enum EndedInSwarm::Outcome;
  EndedSlots out;
  while (!label.empty()) {
    const std::string_view entry = label.substr(0, label.find(','));
    label.remove_prefix(std::min(label.size(), entry.size() + 1));
    const size_t sign = entry.find('=');
    if (sign == std::string_view::npos) continue;
    const std::string slot(entry.substr(0, sign));
    const std::string_view value = entry.substr(sign + 1);
    if (value == "complete" || value == "failed")
      out[slot] = {value == "complete" ? kComplete : kFailed};
    else if (const auto seconds = whole_number_in(value))
      out[slot] = {kRestarts, WallTime{*seconds * kMsPerSecond}};
  }
  return out;
}

std::optional<EndedInSwarm> ended_in_swarm(const ServiceDoc& service, const SlotKey& slot,
                                           Generation generation) {
  const auto label = service.spec.labels.find(kSwarmEndedLabel);
  if (label == service.spec.labels.end() || iteration_of(generation) != 0) return std::nullopt;
  // A rollback to the imported template is an update like any other.
  if (generation == service.generation && iteration_of(service.previous_generation) != 0)
    return std::nullopt;
  const EndedSlots slots = ended_slots(label->second);
  const auto found = slots.find(slot.text().substr(slot.service.size() + 1));
  return found == slots.end() ? std::nullopt : std::optional(found->second);
}

bool is_as_imported(const ServiceDoc& service) {
  return service.spec.labels.contains(kSwarmIdLabel) &&
         (iteration_of(service.generation) == 0 || answers_on_its_host(service.spec));
}

void keep_swarm_labels(std::map<std::string, std::string>& labels,
                       const std::map<std::string, std::string>& before) {
  if (labels.contains(kSwarmIdLabel)) return;
  for (const auto& label : before)
    if (label.first.starts_with(kSwarmLabelPrefix)) labels.insert(label);
}

std::string with_swarm_labels(const std::string& spec_json, const ServiceSpec& before) {
  if (!before.labels.contains(kSwarmIdLabel)) return spec_json;
  auto spec = parse_service_spec(spec_json);
  auto json = parse_object(spec_json);
  if (!spec || !json) return spec_json;
  keep_swarm_labels(spec->labels, before.labels);
  if (auto label = spec->labels.extract(kSwarmEndedLabel)) {
    EndedSlots slots = ended_slots(label.mapped());
    std::erase_if(slots, [&](const auto& one) {
      return whole_number_in(one.first).value_or(0) > spec->replicas;
    });
    if (!slots.empty()) spec->labels[kSwarmEndedLabel] = ended_label(slots);
  }
  (*json)["Labels"] = spec->labels;
  return dump_sorted(*json);
}

}  // namespace kith
