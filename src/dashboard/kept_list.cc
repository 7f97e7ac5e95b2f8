#include "dashboard/kept_list.h"

#include "base/json.h"
#include "base/size_text.h"

namespace kith {

void KeptList::refresh(const NodeId& node, Duration after_success, Duration after_failure) {
  const Instant begun = read_now().mono;
  if (reading_ || (!expired_ && begun < ended_ + (error_.empty() ? after_success : after_failure)))
    return;
  reading_ = true;
  expired_ = false;
  calls_.ask(node, request_, timeout_, [this, begun, of = source_](Answer<std::string> answer) {
    reading_ = false;
    if (of != source_) return;
    const Now now = read_now();
    ended_ = now.mono;
    if (!answer) {
      // The timer's clock can lag.
      const bool late = now.mono - begun >= timeout_ - std::chrono::seconds(1);
      error_ = late ? "no answer within " + span_text(timeout_) : answer.error().message;
      return;
    }
    error_.clear();
    rows_ = std::move(*answer);
    read_at_ = now.wall;
  });
}

void KeptList::set_source(const std::string& source) {
  if (std::exchange(source_, source) == source) return;
  rows_.clear();
  error_.clear();
  read_at_ = {};
  expire();
}

std::string KeptList::json() const {
  std::string out = dump(
      {{"source", source_}, {"read_ms", read_at_.ms}, {"reading", reading_}, {"error", error_}});
  out.pop_back();  // the list is never held as a tree
  return out + R"(,"rows":)" + (rows_.empty() ? "null" : rows_) + "}";
}

}  // namespace kith
