#include "inplace/standby_verdict.h"

namespace kith::inplace {

UnfitProjects standby_verdict(Step& step, const HostUnit& unit, const std::string& host) {
  StorageAnswer answer{.host = std::make_shared<HostFacts>()};
  answer.host->listeners = step.listeners();
  for (const auto& [name, memory] : step.sight.memory)
    answer.host->served.insert(memory.served.projects.begin(), memory.served.projects.end());
  for (const auto& [id, seen] : step.sight.docker.containers)
    answer.users.push_back({id,
                            seen.name,
                            seen.state == Observed::State::kCreated ? "created" : "exited",
                            seen.service.empty() ? "" : seen.project,
                            {},
                            {},
                            {}});
  UnfitProjects out;
  for (const auto& [name, project] : unit.projects) {
    for (const Objection& one : check_unit_project(name, project, {host, answer}))
      out.emplace(unit.definition(name), one.text);
    if (const std::string why = copy_obstacle(step, unit.definition(name)); !why.empty())
      out.emplace(unit.definition(name), "On " + host + ", " + why + ". kith fetches it again");
    for (const auto& [link, place] : project.links)
      if (const PathFacts& found = step.path(link);
          found.kind != PathFacts::Kind::kMissing && found.identity != step.path(place).identity)
        out.emplace(unit.definition(name), host + " has its own " + link + ", which " + name +
                                               " uses as another name of " + place +
                                               ". Move it away there");
  }
  return out;
}

StorageItem standby_copy_of(const StorageItem& definition) {
  const size_t slash = definition.name.rfind('/');
  return {definition.kind, definition.name.substr(0, slash) + kStandbyCopyPrefix +
                               definition.name.substr(slash + 1) + "/copy"};
}

std::string copy_obstacle(Step& step, const StorageItem& definition) {
  const Result<Definition>* copy = step.definition(standby_copy_of(definition));
  std::string out;
  if (copy != nullptr && *copy)
    for (const Container& one : (*copy)->containers)
      if (one.wanted && !step.has_image(one.image))
        out = "Docker lacks the image that container " + one.name + " ran, " + one.image.name;
  return out;
}

}  // namespace kith::inplace
