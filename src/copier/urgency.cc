#include "copier/urgency.h"

#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <utility>

namespace kith::copier {
namespace {

thread_local int routine_scopes = 0;

/// `disk`: within the class best effort, from 0 to 7.
void set_priority(int nice, int disk) {
  constexpr int kBestEffort = 2 << 13;
  constexpr int kOfProcess = 1;
  setpriority(PRIO_PROCESS, 0, nice);
  syscall(SYS_ioprio_set, kOfProcess, 0, kBestEffort | disk);
}

}  // namespace

void lower_priority() {
  set_priority(10, 7);
}

void Urgency::note_round(bool awaited, Instant now) {
  constexpr Duration kLasts = std::chrono::seconds(10);
  if (awaited) until_ = now + kLasts;
  const bool raises = now < until_;
  if (std::exchange(raised_, raises) != raises) raises ? set_priority(0, 4) : lower_priority();
}

RoutineChanges::RoutineChanges() {
  ++routine_scopes;
}

RoutineChanges::~RoutineChanges() {
  --routine_scopes;
}

bool RoutineChanges::on_this_thread() {
  return routine_scopes != 0;
}

}  // namespace kith::copier
