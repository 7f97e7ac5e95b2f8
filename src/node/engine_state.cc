#include "node/engine_state.h"

#include <utility>

namespace kith {

void EngineState::handle(const HostEvent& event, Now now) {
  if (const auto* up = std::get_if<EngineUp>(&event)) {
    engine_ = *up;
    engine_up_ = true;
    engine_fault_.clear();
    unnoticed_ = {};
    std::string text = "Docker " + up->info.version + " answers on " + ctx_.setup.name;
    if (const size_t dropped = keep_within_limits(engine_.generic); dropped > 0)
      text += "; " + std::to_string(dropped) + " of its generic resources are ignored: at most " +
              std::to_string(kMaxGenericResources) + " are supported, of " +
              std::to_string(kMaxGenericResourceSize) + " bytes each";
    ctx_.events.note("node", "engine up", ctx_.self().docker_id(), ctx_.setup.name, std::move(text),
                     now);
  } else if (const auto* down = std::get_if<EngineDown>(&event)) {
    if (engine_up_ || engine_fault_.empty())
      ctx_.events.note("node", "engine down", ctx_.self().docker_id(), ctx_.setup.name,
                       "Docker on " + ctx_.setup.name + " does not answer: " + down->reason, now);
    if (engine_up_) unnoticed_ = down->unnoticed;
    engine_up_ = false;
    engine_fault_ = down->reason;
  }
}

}  // namespace kith
