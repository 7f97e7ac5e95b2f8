#include "protected_host/ailments.h"

#include <algorithm>

namespace kith::protected_host {

void Ailments::update(const std::map<std::string, Inspected>& containers, Instant now) {
  for (const auto& [id, one] : containers) {
    if (one.state == Inspected::State::kRestarting && one.exit_code != 0)
      recovers_at_[id] = kNever;
    else if (const auto at = recovers_at_.find(id); at != recovers_at_.end())
      at->second = std::min(at->second, now + kRecoveredAfter);
    if (one.active() && one.health == Health::kUnhealthy) unhealthy_[one.name] = kNever;
  }
  for (auto& [name, until] : unhealthy_) {
    const auto runs = std::ranges::find_if(containers, [&, &wanted = name](const auto& one) {
      return one.second.name == wanted && one.second.active();
    });
    if (runs == containers.end())
      until = std::min(until, now + kRecoveredAfter);
    else if (runs->second.health == Health::kUnhealthy ||
             (runs->second.health == Health::kStarting && until > now))
      until = kNever;
    else
      until = now;
  }
  std::erase_if(unhealthy_, [&](const auto& one) { return one.second <= now; });
  std::erase_if(recovers_at_, [&](const auto& one) {
    const auto at = containers.find(one.first);
    return at == containers.end() || !at->second.active() || one.second <= now;
  });
}

std::optional<Ailment> Ailments::of(const Inspected& container) const {
  if (!container.active()) return Ailment::kStopped;
  if (recovers_at_.contains(container.id)) return Ailment::kRestarting;
  if (container.health == Health::kUnhealthy || unhealthy_.contains(container.name))
    return Ailment::kUnhealthy;
  return std::nullopt;
}

bool Ailments::is_unproven(const Inspected& container, bool before) const {
  if (container.active()) return of(container) || container.health == Health::kStarting;
  // A one-off, such as a migration, can be done before the check of its image has run.
  const bool done = container.state == Inspected::State::kExited && container.exit_code == 0 &&
                    !container.restarts;
  return container.crashed || (before && (!done || unhealthy_.contains(container.name)));
}

Instant Ailments::next_deadline() const {
  Instant next = kNever;
  for (const auto& [id, at] : recovers_at_) next = std::min(next, at);
  return next;
}

}  // namespace kith::protected_host
