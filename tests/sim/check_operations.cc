#include "check_operations.h"

#include <algorithm>
#include <array>
#include <utility>

#include "snapshots/definitions.h"
#include "state/protection.h"

namespace kith::sim {
namespace {

template <class... Steps>
bool is_one_of(const op::Step& step) {
  return (std::holds_alternative<Steps>(step) || ...);
}

constexpr std::array kLocalJobs = {"retire", "give back", "release"};

std::string action_name(const op::Action& action) {
  if (const auto* call = std::get_if<op::RestoreCall>(&action)) return call->step;
  if (const auto* work = std::get_if<op::LocalWork>(&action))
    return kLocalJobs.at(static_cast<size_t>(work->job));
  if (std::holds_alternative<op::ProbePort>(action)) return "probe";
  return std::holds_alternative<op::Ping>(action) ? "ping" : "request move";
}

/// Of an edit that is not merged yet. Empty unless it changes a project, as no controller does.
std::string action_name(const Document& edited, const Node& node) {
  const Document* before = node.documents().find(edited.key);
  if (before != nullptr && before->version >= edited.version) return {};
  if (edited.key.starts_with(kTransferPrefix)) {
    const auto decisions = [](const Document* one) {
      return one == nullptr ? 0 : transfer_from_json(one->body).value_or(TransferDoc{}).decisions;
    };
    return decisions(&edited) > decisions(before) ? "hand over" : "";
  }
  const bool service = edited.key.starts_with(service_key({}));
  if (!service && !data_of_key(edited.key)) return {};
  if (edited.deleted) return before == nullptr ? "" : "remove " + edited.key;
  if (!service && !edited.key.ends_with(protection_config_name("blog"))) return {};
  if (before == nullptr) return "create " + edited.key;
  if (!service) return "set home";
  const ServiceSpec was = service_from_json(before->body)->spec;
  const ServiceSpec is = service_from_json(edited.body)->spec;
  if (is_stopped(was) != is_stopped(is)) return (is_stopped(is) ? "stop " : "start ") + edited.key;
  if (was.image != is.image) return "update " + edited.key;
  return was.labels.contains(kProtectedLabel) == is.labels.contains(kProtectedLabel)
             ? ""
             : "cover " + edited.key;
}

bool takes_action(const op::Step& step, const std::string& action) {
  using namespace op;
  if (const auto* local = std::get_if<OnThisHost>(&step))
    return action == kLocalJobs.at(static_cast<size_t>(local->job));
  static const std::map<std::string, bool (*)(const Step&)> kTakers = {
      {"ping", is_one_of<op::Move>},
      {"request", is_one_of<op::Move>},
      {"hand", is_one_of<op::Leave, Return, CancelMove>},
      {"probe", is_one_of<Check>},
      {"set", is_one_of<SetHome>},
      {"download", is_one_of<Download>},
      {"replace", is_one_of<SwapData>},
      {"define", is_one_of<Define>},
      {"read", is_one_of<Define>},
      {"cancel", is_one_of<DiscardEarlier, Unstage>},
      {"stop", is_one_of<Stop>},
      {"start", is_one_of<Start>},
      {"cover", is_one_of<Cover>},
      {"remove", is_one_of<Stop, Prune, RemoveObjects>}};
  const auto takers = kTakers.find(action.substr(0, action.find(' ')));
  return takers != kTakers.end() && takers->second(step);
}

bool takes_action(const Operation& operation, const std::string& action) {
  const op::Plan plan = op::plan_of(operation);
  const auto& course = operation.state == Operation::State::kUndoing ? plan.undo : plan.steps;
  const auto step = std::ranges::find(course, operation.step, &op::PlannedStep::name);
  return step != course.end() && takes_action(step->step, action);
}

std::optional<Operation> operation_in(const StoreBatch::Row& row) {
  if (!row.key.starts_with(std::string(kActionPrefix) + kOperationAction)) return std::nullopt;
  auto operation = operation_from_json(decode_document(row.envelope)->body);
  return operation ? std::optional(std::move(*operation)) : std::nullopt;
}

}  // namespace

std::string position_of(const Operation& operation) {
  const std::string kind(to_string(operation.kind));
  if (!operation.active()) return std::string(to_string(operation.state)) + " " + kind;
  return (operation.state == Operation::State::kUndoing ? "undoing " : "") + kind + " " +
         operation.step;
}

OperationChecker::OperationChecker(World& world, FakeCopiers& copiers, FakeCalls& calls)
    : Checker("operations"), world_(world), copiers_(copiers), calls_(calls), disks_(world.size()) {
  for (size_t host = 0; host < world.size(); ++host)
    world.host(host).writing = std::bind_front(&OperationChecker::writing, this, host);
  calls.called = std::bind_front(&OperationChecker::called, this);
  calls.performed = [this](size_t host, const op::Action& action,
                           const Result<std::string>& answer) {
    const bool waits = answer && answer->find("\"wait\"") != std::string::npos;
    acted(host, action_name(action) + (!answer ? " (refused)" : waits ? " (begun)" : ""), false);
  };
}

void OperationChecker::stepped(World& world, size_t host) {
  const uint64_t changes = world.host(host).engine().changes();
  if (std::exchange(engine_changes_[host], changes) != changes) now_and_then(world);
}

void OperationChecker::now_and_then(World& world) {
  const bool compose = std::ranges::any_of(calls_.compose, &FakeCompose::runs);
  for (size_t host = 0; host < world.size(); ++host)
    for (const ContainerInfo* task : world.host(host).engine().running()) {
      const std::string& service = task->slot.service;
      const auto runs = [&] { return service + " runs on " + world.host(host).name(); };
      expect(world, "tasks without Compose", !compose,
             [&] { return runs() + " beside Compose's containers"; });
      const auto& volumes = copiers_.disk(host).volumes;
      const auto data = volumes.find(data_of(service.substr(0, service.find('_'))));
      const bool restored = data != volumes.end() && calls_.restores.is_restored(data->second);
      expect(world, "images that match their data", !has_tag(task->image, restored ? "2" : "1"),
             [&] {
               return runs() + " with " + task->image + ", and the data there is " +
                      (restored ? "" : "not ") + "the snapshot's";
             });
    }
}

void OperationChecker::persisted(World& /*world*/, size_t host, const StoreBatch& batch) {
  for (const StoreBatch::Row& row : batch.documents)
    if (auto operation = operation_in(row))
      disks_[host][row.key] = std::move(*operation);
    else
      disks_[host].erase(row.key);
}

void OperationChecker::writing(size_t host, const StoreBatch& batch) {
  const SimHost& at = world_.host(host);
  for (const StoreBatch::Row& row : batch.documents) {
    const auto document = decode_document(row.envelope);
    if (document->version.author != at.id()) continue;
    if (const auto operation = operation_in(row)) {
      const std::string position = position_of(*operation);
      if (!seen_.insert(operation->id + position).second) continue;
      world_.tell(at.name() + " stores " + position + " of " + operation->project +
                  (operation->error.empty() ? "" : ": " + operation->error));
      if (storing) storing(*operation);
      if (reached) reached({host, *operation, {}});
    } else if (const std::string action = action_name(*document, at.node()); !action.empty()) {
      if (!calls_.serves_client(host)) check_stored(host, action, nullptr);
      acted(host, action, true);
    }
  }
}

void OperationChecker::called(size_t host, const op::Action& action) {
  const auto* call = std::get_if<op::RestoreCall>(&action);
  check_stored(host, action_name(action), call == nullptr ? nullptr : &call->record);
}

std::vector<const Operation*> OperationChecker::stored_on(size_t host) const {
  std::vector<const Operation*> out;
  for (const auto& [key, one] : disks_[host])
    if (one.active() && one.owner == world_.host(host).id()) out.push_back(&one);
  return out;
}

void OperationChecker::check_stored(size_t host, const std::string& action,
                                    const RestoreRecord* record) {
  const std::vector<const Operation*> stored = stored_on(host);
  const auto taker = std::ranges::find_if(stored, [&](const Operation* one) {
    return takes_action(*one, action) &&
           (record == nullptr || *record == one->restore.record || *record == one->restore.earlier);
  });
  expect(world_, "actions of stored steps", taker != stored.end(), [&] {
    std::string text = world_.host(host).name() + " takes the action '" + action +
                       "' before its step is stored. Its disk has:";
    for (const Operation* one : stored) text += " " + position_of(*one);
    return text;
  });
  if (taker != stored.end()) check_batch(host, **taker, action);
}

void OperationChecker::check_batch(size_t host, const Operation& one, const std::string& action) {
  if (one.restore.batch.empty() || one.state != Operation::State::kRunning) return;
  // The step that each other restore must have left behind.
  const std::string after = action == "define"                                  ? "swap"
                            : action == "replace" || action.starts_with("stop") ? "download"
                                                                                : "";
  const std::vector<op::PlannedStep> steps = op::plan_of(one).steps;
  const auto position = [&](const std::string& step) {
    return std::ranges::find(steps, step, &op::PlannedStep::name);
  };
  for (const Operation* other : stored_on(host))
    if (!after.empty() && other->state == Operation::State::kRunning)
      expect(world_, "stages of batches", position(other->step) > position(after), [&] {
        return one.title() + " takes the action '" + action + "' while " + other->title() +
               " is at " + other->step;
      });
}

void OperationChecker::acted(size_t host, const std::string& action, bool on_disk) {
  for (const Operation* one : stored_on(host)) {
    if (!seen_.insert(one->id + position_of(*one) + action).second) continue;
    world_.tell(world_.host(host).name() + " acts in " + position_of(*one) + ": " + action);
    if (reached) reached({host, *one, action, on_disk});
  }
}

}  // namespace kith::sim
