#include "state/backlog.h"

#include <algorithm>
#include <array>

#include "base/size_text.h"

namespace kith {
namespace {

struct CauseWords {
  std::string_view code;
  std::string_view sentence;
  std::string_view fix = {};
};

constexpr std::array<CauseWords, 12> kCauseWords = {{
    {"", ""},
    {"other", "The copy is catching up"},
    {"changed_files", "Changed files are being read"},
    {"new_files", "New files are being copied"},
    {"first_copy", "All files are being copied"},
    {"slow_link", "Files change faster than the link or the standby's disk takes them",
     "Check both, or exclude a cache or a download"},
    {"few_watches", "Each round examines all files, because the primary cannot watch them",
     "Raise the sysctl fs.inotify.max_user_watches there"},
    {"long_freeze", "Reading the files that are in use would freeze the containers for too long",
     "To allow that, raise volumes.max_freeze_ms on the primary"},
    {"fault", "Copying fails", "If that lasts, `kith doctor` shows why"},
    {"no_room", "The standby has no room for the changes", "Free some space there"},
    {"wants_room",
     "The standby has no room for the changes beside its copy. Once that copy is too old for a "
     "failover, kith gives it up to make room",
     "To keep it, free some space there"},
    {"needed_room",
     "The copy is incomplete, because the standby needed the room. It is not used until it has "
     "caught up"},
}};
static_assert(kCauseWords.size() == static_cast<size_t>(Backlog::Cause::kNeededRoom) + 1);

/// Another host's figures can be anything.
int64_t plausible_bytes(int64_t bytes) {
  return std::clamp<int64_t>(bytes, 0, int64_t{1} << 56);
}

}  // namespace

Backlog& Backlog::operator+=(const Backlog& other) {
  cause = std::max(cause, other.cause);
  bytes_left = plausible_bytes(bytes_left) + plausible_bytes(other.bytes_left);
  bytes_per_second = plausible_bytes(bytes_per_second) + plausible_bytes(other.bytes_per_second);
  return *this;
}

std::optional<Duration> Backlog::time_left() const {
  constexpr int64_t kYear = int64_t{365} * 24 * 3600;
  if (bytes_per_second <= 0 || bytes_left <= 0) return std::nullopt;
  return std::chrono::seconds(std::min(kYear, (bytes_left - 1) / bytes_per_second + 1));
}

std::string Backlog::text() const {
  const CauseWords& words = kCauseWords.at(static_cast<size_t>(cause));
  std::string out(words.sentence);
  if (bytes_left > 0) out += ". " + size_text(bytes_left) + " remain to be copied";
  if (const auto time = time_left())
    out += ", which take about " + span_text(*time) + " at " + size_text(bytes_per_second) + "/s";
  return words.fix.empty() ? out : out + ". " + std::string(words.fix);
}

std::string_view to_string(Backlog::Cause cause) {
  return kCauseWords.at(static_cast<size_t>(cause)).code;
}

Backlog::Cause backlog_cause_from(std::string_view word) {
  const auto at = std::ranges::find(kCauseWords, word, &CauseWords::code);
  return at == kCauseWords.end() ? Backlog::Cause::kOther
                                 : static_cast<Backlog::Cause>(at - kCauseWords.begin());
}

}  // namespace kith
