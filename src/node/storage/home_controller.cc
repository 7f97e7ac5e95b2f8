#include "node/storage/home_controller.h"

#include <utility>

#include "node/edits/edit_queue.h"
#include "node/engine_state.h"
#include "node/self_record.h"
#include "node/store/homes.h"

namespace kith {
namespace {

constexpr Duration kHomesPause = std::chrono::milliseconds(100);
constexpr Duration kHomesRetry = std::chrono::seconds(5);

}  // namespace

void HomeController::reconcile(Now) {
  // Until it has listed its containers and volumes, a host cannot say that nothing has run on it.
  if (!ctx_.engine.up() || !ctx_.self_record.listed()) return homes_to_write_.clear();
  homes_to_write_ = homes_to_write(ctx_.catalog, ctx_.work, ctx_.self());
}

void HomeController::advance(Now now) {
  if (now.mono < next_deadline()) return;
  homes_not_before_ = now.mono + kHomesRetry;
  const uint64_t edit = ctx_.edits.submit(WriteHomes{homes_to_write_}, [this](bool made) {
    writing_.clear();
    ctx_.pass.request();
    if (made) homes_not_before_ = ctx_.now.mono + kHomesPause;
  });
  if (edit != 0) writing_ = std::exchange(homes_to_write_, {});
}

Instant HomeController::next_deadline() const {
  const bool wanted =
      !homes_to_write_.empty() && ctx_.life.synced && !ctx_.life.leaving && writing_.empty();
  return wanted ? homes_not_before_ : kNever;
}

}  // namespace kith
