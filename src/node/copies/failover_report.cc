#include "node/copies/failover_report.h"

#include <algorithm>
#include <set>

#include "base/size_text.h"
#include "engine/plan.h"
#include "failover/unit_moves.h"
#include "projects/hosts/unit_history.h"

namespace kith {
namespace {

int64_t whole_ms(Duration time) {
  return std::chrono::ceil<std::chrono::milliseconds>(time).count();
}

std::string tenths_text(Duration time) {
  if (time >= std::chrono::minutes(1)) return span_text(time);
  const int64_t tenths = (whole_ms(time) + 99) / 100;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

/// The task of a protected host only lets its containers start.
bool projects_run(const Context& ctx, const CopySet& set, const TaskRecord& task) {
  const auto& unit = ctx.catalog.services().at(task.slot.service)->spec.unit;
  return !unit || std::ranges::all_of(unit->projects, [&](const auto& one) {
    return !one.second.runs || is_stranded(set, one.first) ||
           project_runs(*unit, one.first, task.id);
  });
}

}  // namespace

std::map<std::string, std::string> loss_attributes(WriteLoss loss) {
  std::map<std::string, std::string> out = {{"loss", loss.code()}};
  if (loss.bound()) out["lost_ms"] = std::to_string(loss.ms);
  if (loss.no_commit) out["no_commit"] = "true";
  return out;
}

void FailoverReport::promoting(Instant dead_at, Duration lag, Instant now) {
  dead_at_ = dead_at;
  at_risk_ = std::max(lag, Duration{});
  allowed_at_ = now;
}

bool FailoverReport::finish(Context& ctx, const CopySet& set, const LocalTasks& tasks) {
  const Instant now = ctx.now.mono;
  std::set<std::string> here;
  bool well = true;
  tasks.each_task([&](const TaskRecord& task) {
    if (!set.has(task.slot) || !present(task)) return;
    here.insert(task.slot.service);
    well = well && healthy(task) && projects_run(ctx, set, task);
    if (task.state == TaskState::kRunning && !started_at_) started_at_ = now;
  });
  for (const SlotKey& member : set.members) {
    const ServiceSpec& spec = ctx.catalog.services().at(member.service)->spec;
    const bool may_be_done = spec.restart.condition != RestartCondition::kAny && !here.empty();
    well = well && (here.contains(member.service) || spec.replicas == 0 || may_be_done);
  }
  if (!well && now - kPatience < promoted_at_) return false;

  const auto after = [&](Instant at) { return std::to_string(whole_ms(at - began_.mono)); };
  const std::string left = left_projects_text(set);
  const std::string text = set.subject().text() + (set.members.size() > 1 ? " and its group" : "") +
                           " failed over from " + from_ + " to " + ctx.setup.name +
                           (well ? " in " : ", but did not become healthy in ") +
                           tenths_text(now - began_.mono) + ", and " + loss_.clause() +
                           (left.empty() ? "" : ". " + left);
  std::map<std::string, std::string> about = loss_attributes(loss_);
  about.insert({{"from", from_},
                {"node", ctx.setup.name},
                {"healthy", well ? "true" : "false"},
                {"at_risk_ms", std::to_string(whole_ms(at_risk_))},
                {"began_ms", std::to_string(began_.wall.ms)},
                {"dead_ms", after(dead_at_)},
                {"lease_ms", after(allowed_at_)},
                {"promoted_ms", after(promoted_at_.value_or(now))},
                {"started_ms", after(started_at_.value_or(now))},
                {"duration_ms", after(now)}});
  ctx.events.note("cluster", "failover", {}, set.name(), text, ctx.now, std::move(about));
  return true;
}

}  // namespace kith
