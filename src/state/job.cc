#include "state/job.h"

#include <algorithm>
#include <iterator>

#include "state/swarm_import.h"

namespace kith {

bool completed(const ServiceDoc& job, const SlotKey& slot) {
  if (!is_job(job.spec)) return false;
  // The record of an imported job's run may arrive after the job.
  if (iteration_of(job.generation) == 0 && job.spec.labels.contains(kEndedLabel)) return true;
  return job.run && job.run->stable.contains(slot);
}

std::vector<uint32_t> open_slots(const ServiceDoc& job) {
  std::vector<uint32_t> open;
  const uint32_t slots = std::min(job.spec.replicas, kMaxReplicas);
  for (uint32_t i = 0; i < slots && open.size() < job.spec.max_concurrent; ++i)
    if (!completed(job, {job.name, i, {}})) open.push_back(i);
  return open;
}

uint64_t completions(const ServiceDoc& job) {
  if (!job.run) return 0;
  if (is_global(job.spec)) return job.run->stable.nodes.size();
  const auto& slots = job.run->stable.indexes;
  return static_cast<uint64_t>(std::distance(slots.begin(), slots.lower_bound(job.spec.replicas)));
}

uint64_t iteration_of(Generation generation) {
  constexpr unsigned kHashBits = 32;  // as next_generation of node/edits/edit_rollout.cc makes them
  return generation >> kHashBits;
}

}  // namespace kith
