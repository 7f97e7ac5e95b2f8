#include "api/native/public_view.h"

#include "base/json.h"

namespace kith {
namespace {

constexpr std::string_view kHidden = "details are hidden here; see `kith service ps`";

void hide(std::string& text) {
  if (!text.empty()) text = kHidden;
}

/// Hides what follows the first colon at or after `from`.
void hide_detail(std::string& text, size_t from = 0) {
  const size_t colon = text.find(':', from);
  if (colon != std::string::npos) text.erase(colon).append(": ").append(kHidden);
}

/// Placement writes its own text, except that it quotes the error with which a node refused a task.
void hide_refusal(std::string& text) {
  hide_detail(text, text.find("refused"));
}

std::vector<TaskRecord> public_tasks(std::vector<TaskRecord> tasks) {
  for (TaskRecord& task : tasks) {
    if (task.message == kUnscheduledMessage)
      hide_refusal(task.error);
    else if (task.error != "task: non-zero exit (" + std::to_string(task.exit_code) + ")")
      hide(task.error);
    hide_detail(task.message);
    hide(task.warning);
    task.anonymous_paths.clear();
    task.anonymous_names.clear();
  }
  return tasks;
}

}  // namespace

std::vector<ServiceEntry> PublicView::services() const {
  std::vector<ServiceEntry> out = cluster_.services();
  for (ServiceEntry& service : out) {
    service.doc.spec_json.clear();
    service.doc.previous_json.clear();
    if (!service.rollout) continue;
    auto rollout = std::make_shared<RolloutDoc>(*service.rollout);
    hide(rollout->failure.error);
    hide(rollout->cause.error);
    service.rollout = std::move(rollout);
  }
  return out;
}

std::vector<TaskRecord> PublicView::tasks() const {
  return public_tasks(cluster_.tasks());
}

std::vector<TaskRecord> PublicView::history() const {
  return public_tasks(cluster_.history());
}

Result<Explanation> PublicView::explain(const SlotKey& slot) const {
  auto out = cluster_.explain(slot);
  if (!out) return out;
  hide_refusal(out->verdict);
  for (std::string& wish : out->unmet_wishes) hide_refusal(wish);
  for (Explanation::Seat& seat : out->seats) hide_detail(seat.note);
  for (Explanation::Step& step : out->walk) hide_refusal(step.reason);
  return out;
}

std::vector<ConflictEntry> PublicView::conflicts() const {
  std::vector<ConflictEntry> out = cluster_.conflicts();
  for (ConflictEntry& conflict : out) {
    const Json body = parse_json(conflict.lost_body).value_or(Json());
    conflict.lost_body =
        dump({{"id", text_of(member(body, "id"))}, {"name", text_of(member(body, "name"))}});
  }
  return out;
}

ClusterEvent public_event(ClusterEvent event) {
  if (event.type != "task" || event.action == "move") return event;
  const std::string node = event.attributes["node"];
  event.text = event.name + " " + event.action + " on " + node;
  event.attributes = {{"node", node}};
  return event;
}

}  // namespace kith
