#include "state/output_commit.h"

#include <algorithm>
#include <array>

namespace kith {
namespace {

constexpr std::array<std::string_view, 9> kAsyncCauseWords = {
    "",        "off",     "starting", "no_current_copy", "slow_rounds",
    "distant", "sd_card", "too_many", "unsupported"};
static_assert(kAsyncCauseWords.size() == static_cast<size_t>(AsyncCause::kUnsupported) + 1);

}  // namespace

std::string_view to_string(AsyncCause cause) {
  return kAsyncCauseWords.at(static_cast<size_t>(cause));
}

AsyncCause async_cause_from(std::string_view word) {
  const auto* const at = std::ranges::find(kAsyncCauseWords, word);
  return at == kAsyncCauseWords.end() ? AsyncCause::kUnsupported
                                      : static_cast<AsyncCause>(at - kAsyncCauseWords.begin());
}

}  // namespace kith
