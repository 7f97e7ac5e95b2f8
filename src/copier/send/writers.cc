#include "copier/send/writers.h"

#include <algorithm>

#include "copier/tree/freezer.h"
#include "io/loop.h"

namespace kith::copier {

Status SetWriters::check(bool stopped) const {
  const auto running = engine_.running();
  if (!running && order_.idle && !stopped) return {};
  for (size_t i = 0; running && i < order_.items.size(); ++i)
    for (const Engine::Container& container : *running)
      if (places_.is_used_by(container, order_.items[i], copies_[i].path, true) &&
          (stopped ||
           (order_.parts.empty() && std::ranges::count(order_.services, container.service) == 0)))
        return fail(ErrorCode::kInvalid,
                    "container " + container.name + " writes to " + order_.items[i].text() +
                        (stopped ? "" : " and is not one of its services") + ". Stop it");
  return running ? Status{} : fail(running.error());
}

Result<std::vector<std::string>> SetWriters::freezers(const Engine& engine, bool outsiders) {
  const auto running = engine.running();
  if (!running && order_.idle) return std::vector<std::string>{};
  if (!running) return fail(running.error());
  std::erase_if(known_, [&](const auto& one) {
    return std::ranges::count(*running, one.first, &Engine::Container::id) == 0;
  });
  outsiders_.clear();
  std::vector<std::string> out;
  std::vector<std::string> of_services;
  for (const Engine::Container& container : *running) {
    if (container.restarting) continue;
    bool own = std::ranges::count(order_.services, container.service) != 0;
    for (size_t i = 0; !own && !order_.parts.empty() && i < order_.items.size(); ++i)
      own = places_.is_used_by(container, order_.items[i], copies_[i].path, true) ||
            container.writes_entry(order_.items[i], order_.items);
    bool wanted = own;
    for (size_t i = 0; !own && i < order_.items.size(); ++i)
      if (places_.is_used_by(container, order_.items[i], copies_[i].path, true))
        outsiders_[order_.items[i]] = container.name, wanted = outsiders;
    if (!wanted) continue;
    const auto freezer =
        known_.contains(container.id) ? known_.at(container.id) : engine.freezer(container);
    if (!freezer && own) return fail(freezer.error());
    if (freezer) out.push_back(known_[container.id] = *freezer);
    if (own) of_services.push_back(*freezer);
  }
  mounts_.note(out);
  last_ = std::move(of_services);
  outdated_ = false;
  return out;
}

Result<std::vector<std::string>> SetWriters::freezers() {
  if (!last_ && !order_.idle) return freezers(engine_, false);
  auto groups = ask_briefly(false);
  if (groups || read_now().mono >= ask_at_) return groups;
  outdated_ = !order_.idle;
  return order_.idle ? std::vector<std::string>{} : *last_;
}

bool SetWriters::doubt() {
  if (outdated_) last_.reset();
  return std::exchange(outdated_, false);
}

Result<std::vector<std::string>> SetWriters::ask_briefly(bool outsiders) {
  constexpr Duration kTimeout = std::chrono::seconds(2);
  const Instant begun = read_now().mono;
  if (begun < ask_at_) return fail("Docker does not answer");
  auto groups = freezers(engine_.with_timeout(kTimeout), outsiders);
  // A timer may fire a little early.
  if (read_now().mono - begun >= kTimeout * 9 / 10) ask_at_ = begun + 10 * kTimeout;
  return groups;
}

Result<OpenFiles> SetWriters::open_files_with(std::vector<std::string> freezers) const {
  for (const auto& [container, freezer] : known_)
    if (std::ranges::count(freezers, freezer) == 0) freezers.push_back(freezer);
  mounts_.note(freezers);
  return open_files_of(processes_of(freezers));
}

Result<OpenFiles> SetWriters::open_files() {
  const auto groups = ask_briefly(true);
  return groups ? open_files_of(processes_of(*groups)) : fail(groups.error().message);
}

}  // namespace kith::copier
