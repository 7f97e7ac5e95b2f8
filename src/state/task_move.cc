#include "state/task_move.h"

#include <algorithm>
#include <array>
#include <charconv>

namespace kith {
namespace {

/// In the order of MoveCause. They are stored, and never change.
constexpr std::array<std::string_view, 12> kCauseNames = {
    "",       "down",  "drained",   "unfit", "failed",    "requested",
    "spread", "share", "preferred", "apart", "displaced", "room"};

/// A slot that has stayed for this long begins again with the shortest wait.
constexpr std::chrono::milliseconds kSetbacksLast = std::chrono::hours(3);

std::string because(MoveCause cause, const std::string& from, const std::string& to) {
  switch (cause) {
    case MoveCause::kHostDown:
      return from + " or its Docker was down";
    case MoveCause::kDrained:
      return from + " was drained or shut down";
    case MoveCause::kUnfit:
      return from + " could no longer run it";
    case MoveCause::kFailed:
      return "it failed to start on " + from;
    case MoveCause::kSpread:
      return "that spreads the service's replicas more evenly";
    case MoveCause::kShare:
      return to + " had joined or returned, and had fewer tasks than its share";
    case MoveCause::kPreferred:
      return "io.kith.prefer asks for " + to;
    case MoveCause::kApart:
      return "io.kith.apart separates it from a service on " + from;
    case MoveCause::kDisplaced:
      return "a more important service needed its room on " + from;
    case MoveCause::kMakesRoom:
      return "that made room on " + from + " for a service that was waiting";
    case MoveCause::kNone:
    case MoveCause::kRequested:
      break;
  }
  return "the move was requested";
}

}  // namespace

std::string TaskMove::words(const std::string& to) const {
  return "from " + from + " to " + to + ", because " + because(cause, from, to);
}

std::string TaskMove::text() const {
  if (cause == MoveCause::kNone) return {};
  return std::string(kCauseNames.at(static_cast<size_t>(cause))) + "," + std::to_string(at.ms) +
         "," + std::to_string(setbacks) + "," + from;
}

TaskMove TaskMove::parse(std::string_view text) {
  const auto next = [&text] {
    const std::string_view part = text.substr(0, text.find(','));
    text.remove_prefix(std::min(text.size(), part.size() + 1));
    return part;
  };
  const auto number = [&next](auto& out) {
    const std::string_view part = next();
    return std::from_chars(part.data(), part.data() + part.size(), out).ec == std::errc{};
  };
  TaskMove out;
  const auto* const name = std::ranges::find(kCauseNames, next());
  if (name == kCauseNames.end() || name->empty() || !number(out.at.ms) || out.at.ms < 0 ||
      !number(out.setbacks))
    return {};
  out.cause = static_cast<MoveCause>(name - kCauseNames.begin());
  out.setbacks = std::min(out.setbacks, kMaxSetbacks);
  out.from = text;
  return out;
}

uint32_t setbacks_after(const TaskMove& last, const TaskMove& next) {
  if (next.at.ms - kSetbacksLast.count() > last.at.ms) return 0;
  return std::min(kMaxSetbacks, last.setbacks + (last.for_wish() && !next.for_wish() ? 1 : 0));
}

}  // namespace kith
