#pragma once

// What the files with the steps of an update share.

#include "projects/operations/steps.h"

namespace kith::op {

/// Its agent has restarted, or another host has begun it.
[[nodiscard]] bool was_disturbed(const Turn& turn);
/// Once UpdateOrder::pulled is complete: whether the update goes on.
[[nodiscard]] Next judge_pull(Turn& turn);
[[nodiscard]] UpdateWork update_work(const Turn& turn, UpdateWork::Job job);

/// Of a protected host: kith itself is starting the project's containers.
[[nodiscard]] bool is_started_by_kith(const Turn& turn);
[[nodiscard]] bool has_new_image(const WatchedProject& found, const PulledImages& pulled);
/// A service that ran before, and has no container. Empty if there is none.
[[nodiscard]] std::string missing_service(const WatchedProject& found, const PulledImages& pulled);

/// Each service of a stack stands for one container. It fails while the stack lacks its host.
[[nodiscard]] Result<WatchedProject> watched_stack(const Turn& turn);
/// A service of the stack has the image of the update.
[[nodiscard]] bool has_new_pin(const Turn& turn);

}  // namespace kith::op
