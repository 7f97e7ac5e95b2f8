#include "copier/output/slots.h"

#include <sys/mman.h>

#include <cassert>

#include "copier/tree/files.h"

namespace kith::copier {

Result<Slot> Slot::map(int slots) {
  constexpr size_t kBytes = kCount * sizeof(output_slot);
  void* const all = mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_SHARED, slots, 0);
  if (all == MAP_FAILED) return errno_fault("map", "the counts of commits");
  return Slot({static_cast<output_slot*>(all), [](void* first) { munmap(first, kBytes); }});
}

Slot Slot::at(uint32_t number) const {
  assert(number < kCount);
  return Slot({slot_, slot_.get() + number});
}

Instant Slot::waiting_since() const {
  const Instant since = instant(&output_slot::waiting_since);
  return since == Instant{} ? kNever : since;
}

void Slot::set_waiting_since(Instant since) const {
  word(&output_slot::waiting_since) = since == kNever ? 0 : ticks(since);
}

void Slot::reset() const {
  stop_holding();
  set_waiting_since(kNever);
  set_covered(0);
  word(&output_slot::commits) = 1;
}

}  // namespace kith::copier
