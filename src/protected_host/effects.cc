#include "protected_host/effects.h"

#include <cassert>

#include "state/parent_rest.h"

namespace kith::protected_host {

const PathFacts& Step::path(const std::string& path, PathQuestion::Detail detail) {
  static const PathFacts kBlank;
  PathQuestion question{on_disk(path), detail};
  if (const auto at = sight.paths.find(question); at != sight.paths.end()) return at->second;
  look_.paths.insert(std::move(question));
  return kBlank;
}

UnitImage Step::tag(const std::string& name) {
  if (const auto at = sight.tags.find(name); at != sight.tags.end()) return at->second;
  look_.tags.insert(name);
  return {name};
}

bool Step::has_image(const UnitImage& image) {
  if (const auto at = sight.images.find(image.key); at != sight.images.end()) return at->second;
  look_.images.insert(image);
  return false;
}

const Result<Definition>* Step::definition(const StorageItem& item) {
  if (const auto at = sight.definitions.find(item); at != sight.definitions.end())
    return &at->second;
  look_.definitions.insert(item);
  return nullptr;
}

Result<std::vector<std::string>> Step::injected(const std::string& container) {
  if (const auto at = sight.injected.find(container); at != sight.injected.end()) return at->second;
  look_.injected.insert(container);
  return {};
}

std::vector<HostFacts::Listener> Step::listeners() {
  look_.listeners = !sight.listeners;
  return sight.listeners.value_or(std::vector<HostFacts::Listener>{});
}

bool Step::can_bind(const std::string& address) {
  if (const auto at = sight.addresses.find(address); at != sight.addresses.end()) return at->second;
  look_.addresses.insert(address);
  return false;
}

std::set<std::string> Step::plugins() {
  look_.plugins = !sight.plugins;
  return sight.plugins.value_or(std::set<std::string>{});
}

HostDevices Step::devices() {
  look_.devices = !sight.devices;
  return sight.devices.value_or(HostDevices{});
}

bool Step::shutting_down() {
  look_.shutting_down = !sight.shutting_down;
  return sight.shutting_down.value_or(false);
}

void Step::mark(const std::string& unit, UnitMarks::Kind kind, const std::string& name,
                bool present) {
  std::set<std::string>& names = sight.marks[unit][kind];
  if (names.contains(name) == present) return;
  add(SetMark{unit, kind, name, present});
  present ? (void)names.insert(name) : (void)names.erase(name);
}

void Step::store(const StorageItem& item, Definition next) {
  const auto at = sight.definitions.find(item);
  if (at != sight.definitions.end() && at->second && *at->second == next) return;
  clear(item, std::nullopt);
  // No round may pair the data with a definition that is being replaced.
  assert(!sight.clearances.at(item));
  add(StoreDefinition{item, next});
  sight.definitions.insert_or_assign(item, std::move(next));
}

void Step::clear(const StorageItem& item, std::optional<Clearance> clearance) {
  const auto [at, unknown] = sight.clearances.try_emplace(item);
  if (!unknown && at->second == clearance) return;
  at->second = clearance;
  add(SetClearance{item, std::move(clearance)});
}

void Step::commit(std::map<std::string, UnitMemory> memory, std::vector<GateRule> rules) {
  if (sight.memory == memory && sight.gate == rules) return;
  sight.memory = memory;
  sight.gate = rules;
  add(Commit{std::move(memory), std::move(rules)});
}

bool Step::over() const {
  return asks() || (!effects_.empty() && effects_.back().index() >= Effect(Remove{}).index());
}

std::vector<Effect> Step::finish() && {
  if (asks()) add(std::move(look_));
  return std::move(effects_);
}

}  // namespace kith::protected_host
