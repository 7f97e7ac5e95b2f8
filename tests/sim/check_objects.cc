#include "check_objects.h"

#include "world.h"

namespace kith::sim {

std::string id_on(const World& world, size_t host, const std::string& key) {
  const auto subject = world.host(host).node().catalog().subject_of(key);
  return subject ? subject->id : "";
}

void ObjectChecker::document_stored(World& world, size_t host, const Document& document) {
  const auto at = objects.find(document.key);
  if (at == objects.end() || at->second.fate == Fate::kContested) return;
  if (trial == std::pair(host, document.key)) return;
  Seen& seen = seen_[host];
  if (document.deleted) {
    if (seen.had.contains(document.key)) seen.removed.insert(document.key);
  } else if (document.body.find(at->second.id) != std::string::npos) {
    seen.had.insert(document.key);
    expect(world, "objects stored", !seen.removed.contains(document.key),
           [&] { return document.key + " came back on " + world.host(host).name(); });
  }
}

void ObjectChecker::starting(World& world, size_t host, const StartTask& start) {
  const auto at = objects.find(service_key(start.slot.service));
  if (at == objects.end() || at->second.fate != Fate::kRemoved) return;
  expect(world, "starts of removed services", !seen_[host].removed.contains(at->first), [&] {
    return world.host(host).name() + " started " + start.slot.text() + ", which it knew as removed";
  });
}

void ObjectChecker::disk_lost(World&, size_t host) {
  seen_[host] = {};
}

void ObjectChecker::now_and_then(World& world) {
  if (world.now() < next_look_) return;
  next_look_ = world.now() + std::chrono::seconds(1);
  for (size_t host = 0; host < world.size(); ++host) {
    // A crash takes what the agent had heard but not written yet.
    if (!world.host(host).agent_up()) {
      const auto unwritten = [&](const std::string& key) {
        return !world.host(host).disk().version_of(key);
      };
      std::erase_if(seen_[host].had, unwritten);
      seen_[host].removed.clear();
      continue;
    }
    for (const std::string& key : seen_[host].had)
      if (const Object& object = objects.at(key); object.fate == Fate::kExists)
        expect(world, "objects kept", id_on(world, host, key) == object.id, [&] {
          return key + " disappeared on " + world.host(host).name() + ", and nobody removed it";
        });
  }
}

std::string ObjectChecker::flaw(const World& world) const {
  if (!world.converged()) return "the hosts do not agree";
  for (const size_t host : world.live()) {
    const std::string on = " on " + world.host(host).name();
    const Node& node = world.host(host).node();
    for (const auto& [key, object] : objects) {
      const std::string id = id_on(world, host, key);
      if (object.fate == Fate::kExists && id != object.id) return key + " is lost" + on;
      if (object.fate == Fate::kRemoved && !id.empty())
        return key + " was removed, but exists" + on;
    }
    for (const auto& [name, service] : node.catalog().services())
      if (!objects.contains(service_key(name))) return "nobody here created " + name + on;
    for (const size_t other : world.live())
      if (!node.catalog().roster().contains(world.host(other).id()))
        return world.host(other).name() + " is not listed" + on;
    for (const NodeId& removed : removed_hosts)
      if (node.catalog().roster().contains(removed)) return "a removed host is listed" + on;
  }
  for (const auto& [key, object] : objects) {
    if (!key.starts_with(service_key({}))) continue;
    const std::string name = key.substr(service_key({}).size());
    if (object.fate == Fate::kRemoved && world.running_count(name) != 0)
      return name + " was removed, but runs";
    if (object.fate == Fate::kExists && object.replicas != 0 &&
        !world.runs_exactly(name, object.replicas))
      return name + " does not run as asked";
  }
  return {};
}

void ObjectChecker::judge_end(World& world) {
  const std::string found = flaw(world);
  expect(world, "ends", found.empty(), [&] { return "in the end, " + found; });
}

}  // namespace kith::sim
