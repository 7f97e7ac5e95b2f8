#include "node/storage/home_controller.h"

#include "node/edits/edit_queue.h"
#include "node/store/homes.h"

namespace kith {
namespace {

constexpr Duration kHomesPause = std::chrono::seconds(5);

}  // namespace

void HomeController::reconcile(Now) {
  homes_to_write_ = homes_to_write(ctx_.catalog, ctx_.work, ctx_.self());
}

void HomeController::advance(Now now) {
  if (now.mono < next_deadline()) return;
  writing_homes_ =
      ctx_.edits.submit(WriteHomes{homes_to_write_}, [this](bool) { writing_homes_ = 0; });
  homes_not_before_ = now.mono + kHomesPause;
}

Instant HomeController::next_deadline() const {
  const bool wanted =
      !homes_to_write_.empty() && ctx_.life.synced && !ctx_.life.leaving && writing_homes_ == 0;
  return wanted ? homes_not_before_ : kNever;
}

}  // namespace kith
