#include "projects/operations/drill_record.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/bytes.h"
#include "base/json.h"

namespace kith {
namespace {

constexpr const char* kDrillLabel = "io.kith.drill";
constexpr std::array<std::string_view, 5> kDrillSteps = {"leaving", "checking_standby", "returning",
                                                         "checking_home", "done"};
constexpr std::array<std::string_view, 4> kPortAnswers = {"closed", "accepts", "speaks", "serves"};

Json drill_fields(const Drill& drill) {
  const auto in_ms = [](const std::optional<Duration>& time) {
    return time ? Json(*time / std::chrono::milliseconds(1)) : Json();
  };
  Json ports = Json::array();
  for (const DrillPort& port : drill.ports) {
    ports.push_back({{"address", port.address},
                     {"port", port.number},
                     {"before", kPortAnswers.at(static_cast<size_t>(port.before))}});
    if (!port.site.empty()) ports.back().update({{"site", port.site}, {"status", port.status}});
  }
  return {{"id", drill.id},
          {"step", kDrillSteps.at(static_cast<size_t>(drill.step))},
          {"from", drill.home_name},
          {"to", drill.standby_name},
          {"ports", std::move(ports)},
          {"started_ms", drill.started.ms},
          {"ended_ms", drill.step == Drill::Step::kDone ? Json(drill.ended.ms) : Json()},
          {"outage_there_ms", in_ms(drill.outage_there)},
          {"outage_back_ms", in_ms(drill.outage_back)},
          {"error", drill.error},
          {"interrupted", drill.interrupted}};
}

/// 0 unless it is a number that fits a Duration as milliseconds.
int64_t drill_number(const Json& object, const char* key) {
  constexpr uint64_t kMost = Duration::max() / std::chrono::milliseconds(1);
  const Json* value = member(object, key);
  return value != nullptr && value->is_number_unsigned() && value->get<uint64_t>() <= kMost
             ? value->get<int64_t>()
             : 0;
}

std::string outage_text(const std::optional<Duration>& outage) {
  if (!outage) return "an unknown time";
  const auto tenths = std::chrono::ceil<std::chrono::duration<int64_t, std::deci>>(*outage).count();
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

std::string drill_summary(const Drill& drill) {
  switch (drill.step) {
    case Drill::Step::kLeaving:
      return "Switching to " + drill.standby_name;
    case Drill::Step::kCheckingStandby:
      return "Checking it on " + drill.standby_name;
    case Drill::Step::kReturning:
      return "Switching back to " + drill.home_name;
    case Drill::Step::kCheckingHome:
      return "Checking it on " + drill.home_name;
    case Drill::Step::kDone:
      break;
  }
  if (!drill.error.empty()) return "Failed: " + drill.error;
  return "Passed: down for " + outage_text(drill.outage_there) + " on the way to " +
         drill.standby_name + ", and " + outage_text(drill.outage_back) + " back to " +
         drill.home_name;
}

}  // namespace

std::string drill_text(const Drill& drill) {
  Json fields = drill_fields(drill);
  fields.update({{"from_id", drill.home.hex()}, {"to_id", drill.standby.hex()}});
  return dump(fields);
}

std::optional<Drill> parse_drill(const std::string& text) {
  const Json json = parse_json(text).value_or(Json());
  const auto* step = std::ranges::find(kDrillSteps, text_of(member(json, "step")));
  const auto home = NodeId::from_hex(text_of(member(json, "from_id")));
  const auto standby = NodeId::from_hex(text_of(member(json, "to_id")));
  const Json* ports = member(json, "ports");
  if (step == kDrillSteps.end() || !home || !standby || ports == nullptr ||
      ports->size() > kMaxDrillPorts + kMaxDrillSites)
    return std::nullopt;
  const auto outage = [&](const char* key) -> std::optional<Duration> {
    if (const int64_t ms = drill_number(json, key); ms != 0) return std::chrono::milliseconds(ms);
    return std::nullopt;
  };
  Drill drill{.id = static_cast<uint64_t>(drill_number(json, "id")),
              .step = static_cast<Drill::Step>(step - kDrillSteps.begin()),
              .home = *home,
              .standby = *standby,
              .home_name = text_of(member(json, "from")),
              .standby_name = text_of(member(json, "to")),
              .started = {drill_number(json, "started_ms")},
              .ended = {drill_number(json, "ended_ms")},
              .outage_there = outage("outage_there_ms"),
              .outage_back = outage("outage_back_ms"),
              .error = text_of(member(json, "error")),
              .interrupted = json.value("interrupted", Json()) == true};
  for (const Json& port : *ports) {
    const auto* before = std::ranges::find(kPortAnswers, text_of(member(port, "before")));
    if (before == kPortAnswers.end()) return std::nullopt;
    drill.ports.push_back(
        {text_of(member(port, "address")), static_cast<uint16_t>(drill_number(port, "port")),
         static_cast<PortAnswer>(before - kPortAnswers.begin()), text_of(member(port, "site")),
         static_cast<uint16_t>(drill_number(port, "status"))});
  }
  return drill;
}

std::string drill_config(const std::string& project) {
  return "kith-drill-" + docker_id_from(as_bytes(project));
}

std::map<std::string, Drill> stored_drills(std::span<const DataEntry> configs) {
  std::map<std::string, Drill> out;
  for (const DataEntry& config : configs) {
    const auto& labels = config.doc->labels;
    if (!labels.contains(kDrillOfLabel) || !labels.contains(kDrillLabel) ||
        config.doc->name != drill_config(labels.at(kDrillOfLabel)))
      continue;
    if (auto drill = parse_drill(labels.at(kDrillLabel)))
      out[labels.at(kDrillOfLabel)] = std::move(*drill);
  }
  return out;
}

std::map<std::string, std::string> drill_labels(const std::string& project, const Drill& drill) {
  return {{kDrillOfLabel, project}, {kDrillLabel, drill_text(drill)}};
}

bool drill_runs(const Drill& drill, const ClusterView& view) {
  return drill.step != Drill::Step::kDone && view.reaches(drill.home);
}

Json drill_json(const Drill& drill, const ClusterView& view) {
  Drill shown = drill;
  const bool runs = drill_runs(drill, view);
  if (!runs && drill.step != Drill::Step::kDone) {
    shown.step = Drill::Step::kDone;
    shown.ended = drill.started;
    shown.error = drill.home_name + " went down during the drill";
    shown.interrupted = true;
  }
  Json out = drill_fields(shown);
  out["result"] = runs ? "running" : shown.error.empty() ? "passed" : "failed";
  out["summary"] = drill_summary(shown);
  return out;
}

}  // namespace kith
