#include "volumes/copier/writers.h"

#include <algorithm>

#include "io/loop.h"
#include "volumes/tree/freezer.h"

namespace kith::volumes {

Result<std::vector<Engine::Container>> SetWriters::checked(const Engine& engine,
                                                           bool stopped) const {
  auto running = engine.running();
  if (!running && order_.idle && !stopped) return std::vector<Engine::Container>{};
  for (size_t i = 0; running && i < order_.items.size(); ++i)
    for (const Engine::Container& container : *running)
      if (container.mounts(order_.items[i], copies_[i].path, true) &&
          (stopped || std::ranges::count(order_.services, container.service) == 0))
        return fail(ErrorCode::kInvalid,
                    "container " + container.name + " writes to " + order_.items[i].text() +
                        (stopped ? "" : " and is not one of its services") + ". Stop it");
  return running;
}

Status SetWriters::check(bool stopped) const {
  const auto running = checked(engine_, stopped);
  return running ? Status{} : fail(running.error());
}

Result<std::vector<std::string>> SetWriters::freezers(const Engine& engine) {
  const auto running = checked(engine, false);
  if (!running) return fail(running.error());
  const auto before = std::exchange(known_, {});
  std::vector<std::string> out;
  for (const Engine::Container& container : *running) {
    if (std::ranges::count(order_.services, container.service) == 0) continue;
    const auto freezer =
        before.contains(container.id) ? before.at(container.id) : engine.freezer(container);
    if (!freezer) return fail(freezer.error());
    out.push_back(known_[container.id] = *freezer);
  }
  return out;
}

Result<OpenFiles> SetWriters::open_files() {
  constexpr Duration kTimeout = std::chrono::seconds(2);
  const Instant begun = read_now().mono;
  if (begun < ask_at_) return fail("Docker does not answer");
  const auto groups = freezers(engine_.with_timeout(kTimeout));
  if (read_now().mono - begun >= kTimeout) ask_at_ = begun + 10 * kTimeout;
  return groups ? open_files_of(processes_of(*groups)) : fail(groups.error().message);
}

}  // namespace kith::volumes
