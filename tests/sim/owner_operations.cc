#include "owner_operations.h"

#include <algorithm>

#include "node/edits/edit_operations.h"

namespace kith::sim {
namespace {

constexpr Duration kOwnersPatience = std::chrono::seconds(45);

bool knows_docker(const SimHost& host) {
  return std::ranges::any_of(host.node().nodes(host.now()),
                             [](const NodeEntry& one) { return one.self && one.view.runs_tasks; });
}

}  // namespace

OwnerOperations::OwnerOperations(World& world, FakeCopiers& copiers, FakeCalls& calls,
                                 UnitHost::Fleet& fleet, Wishes& wishes, UnitChecker& checker)
    : world_(world),
      copiers_(copiers),
      calls_(calls),
      fleet_(fleet),
      wishes_(wishes),
      checker_(checker) {
  calls.restores.put_back = std::bind_front(&OwnerOperations::put_back, this);
  calls.restores.answer = [this](size_t at, const StorageQuestion& question) {
    return fleet_.hosts[at]->answer(question);
  };
}

void OwnerOperations::submit(size_t at, Operation operation) {
  operation.patience = kOwnersPatience;
  operation.of_host = true;
  ChangeOperations change;
  change.operations.push_back(std::make_shared<const Operation>(std::move(operation)));
  calls_.submit(at, std::move(change), [this](const Result<std::string>& accepted) {
    if (!accepted) world_.tell("it is refused: " + accepted.error().message);
  });
}

bool OwnerOperations::is_busy() const {
  return std::ranges::any_of(world_.live(), [&](size_t at) {
    const SimHost& host = world_.host(at);
    const Node& node = host.node();
    return calls_.serves_client(at) ||
           std::ranges::any_of(stored_operations(node.catalog(), node.documents(), node.work(),
                                                 node.self(), host.now().wall)
                                   .all,
                               &Operation::active);
  });
}

void OwnerOperations::change_home(size_t to) {
  const auto at = checker_.server();
  if (!at || !world_.host(*at).agent_up()) return;
  const SimHost& home = world_.host(to);
  world_.tell(world_.host(*at).name() + ": " + home.name() + " is to be the home");
  submit(*at, {.project = fleet_.names.name,
               .kind = Operation::Kind::kMove,
               .move = {.to = home.id(), .to_name = home.name(), .sets_home = true}});
}

// --- Restores ------------------------------------------------------------------------------------

void OwnerOperations::take_snapshot() {
  const auto at = checker_.server();
  if (!at || fleet_.hosts[*at]->set() == nullptr || is_busy()) return;
  const auto items = calls_.restores.take_unit_snapshot(*at, fleet_.names.name);
  world_.tell(world_.host(*at).name() +
              (items ? ": a snapshot is taken" : ": no snapshot: " + items.error().message));
  if (!items) return;
  then_ = wishes_;
  definitions_.clear();
  for (auto& [project, wish] : then_) {
    const StorageItem item = fleet_.names.definition(project);
    const auto* stored = fleet_.definition_in(copiers_.disk(*at).in_place(item));
    if (stored != nullptr && std::ranges::count(*items, item) != 0)
      definitions_[project] = *stored;
    else if (wish.state != Wish::State::kRemoved)
      wish.settled = false;
    if (wish.doubtful) wish.settled = false;
  }
}

bool OwnerOperations::restore(size_t at, const std::string& project) {
  const CopySet* set = fleet_.hosts[at]->set();
  if (set == nullptr || set->phase != CopySet::Phase::kServing || set->transfer || is_busy())
    return false;
  // A writer that the plan does not know yet makes the swap refuse, as any unprotected one does.
  const auto is_joining = [&](const auto& one) {
    return !one.second.has_joined && one.second.changed_at > world_.now() - std::chrono::seconds(1);
  };
  if (std::ranges::any_of(wishes_, is_joining)) return false;
  const auto planned = calls_.restores.plan(at, fleet_.names.name, project);
  if (const std::string loss = planned ? unwanted_loss(project) : ""; !loss.empty())
    return world_.tell("the owner declines the restore of " + project + ":" + loss), false;
  world_.tell(world_.host(at).name() + ": " + project +
              (planned ? " is restored" : " is not restored: " + planned.error().message));
  if (planned) submit(at, *planned);
  // The command waits for an agent that has just started.
  if (!planned && planned.error().code == ErrorCode::kUnavailable && !knows_docker(world_.host(at)))
    return false;
  if (!planned && !holds()) checker_.restore_is_refused(project, then_, planned.error().message);
  return planned.has_value();
}

/// The line of the plan that names data of a newer project, which the owner still wants.
std::string OwnerOperations::unwanted_loss(const std::string& project) const {
  const std::set<std::string> writers = writers_with(then_, project);
  for (const auto& [other, wish] : wishes_)
    for (const std::string& line : calls_.restores.shown)
      if (wish.state != Wish::State::kRemoved && !writers.contains(other) &&
          line.starts_with("  " + other + " is down, and its data in "))
        return line;
  return {};
}

bool OwnerOperations::holds() const {
  return std::ranges::any_of(world_.live(), [&](size_t at) {
    return calls_.restores.latest(at, fleet_.names.name).holds();
  });
}

void OwnerOperations::put_back(size_t at, const RestoreRecord& record,
                               const std::vector<StorageItem>& items) {
  std::set<std::string> returning;
  for (const auto& [project, wish] : then_)
    if (std::ranges::count(items, fleet_.names.definition(project)) != 0) returning.insert(project);
  for (const StorageItem& item : items) {
    world_.tell(world_.host(at).name() + ": the restore replaces " + item.text());
    copiers_.remove_marker(at, item);
  }
  checker_.restores(at, record.member, then_, returning, items);
  if (!world_.violations().empty()) return;
  for (const std::string& project : returning) {
    protected_host::Definition definition = definitions_.at(project);
    definition.author = "restore " + record.id;
    for (const protected_host::Container& one : definition.containers)
      fleet_.hosts[at]->docker.images.insert(one.image.key);
    fleet_.definitions[copiers_.write(at, fleet_.names.definition(project))] =
        std::make_shared<const protected_host::Definition>(std::move(definition));
    return_to(then_.at(project), at);
  }
  for (auto& [project, wish] : wishes_)
    for (const StorageItem& item : items) wish.deleted.erase(item);
}

void OwnerOperations::return_to(const Wish& then, size_t at) {
  Wish& wish = wishes_.at(then.file.project);
  for (const auto& [item, writes] : wish.file.mounts) {
    if (item.kind != StorageItem::Kind::kVolume || then.file.mounts.contains(item)) continue;
    checker_.abandons(item);
    untidy_[then.file.project].insert(item);
  }
  wish.has_joined = wish.has_joined && wish.state != Wish::State::kRemoved;
  wish.file = then.file;
  wish.app = then.app;
  wish.state = then.state;
  wish.host = at;
  wish.changed_at = world_.now();
  wish.settled = wish.doubtful = false;
  wish.restored = true;
}

void OwnerOperations::tidy_up() {
  for (const auto& [project, volumes] : std::exchange(untidy_, {})) {
    Wish& wish = wishes_.at(project);
    wish.deleted.insert(volumes.begin(), volumes.end());
    wish.settled = false;
    wish.doubtful = true;
  }
}

}  // namespace kith::sim
