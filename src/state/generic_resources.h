#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith {

/// What hosts have beside CPUs and memory, of kinds that their operators made up. Each is written
/// as dockerd is told it: `gpu=UUID1` is one with a name, `ssd=3` are three alike. No name is a
/// number.
using GenericResources = std::vector<std::string>;
/// How many of each kind. One that is reserved by its name counts as `gpu=UUID1`, and as a `gpu`.
using GenericCounts = std::map<std::string, int64_t>;

constexpr size_t kMaxGenericResources = 128;     ///< of one node, names and numbers alike
constexpr size_t kMaxGenericResourceSize = 128;  ///< bytes of each, as written
constexpr size_t kMaxGenericKinds = 16;          ///< that one service may reserve

struct GenericResource {
  std::string kind;
  std::string value;              ///< its name, or how many
  std::optional<int64_t> number;  ///< that `value` is; none: a name
};
[[nodiscard]] GenericResource parse_generic_resource(std::string_view written);

[[nodiscard]] GenericCounts count_by_kind(const GenericResources& all);
/// The same with an entry for each name, as reservations have them.
[[nodiscard]] GenericCounts count_reservable(const GenericResources& all);
/// Of `has` what `used` leaves of one kind; never below zero.
[[nodiscard]] int64_t left_of(const std::string& kind, const GenericCounts& has,
                              const GenericCounts& used);
/// `needs 2 gpu, 1 free`
[[nodiscard]] std::string lack_words(const std::string& kind, int64_t wanted, int64_t left);

/// Of one host.
struct GenericStock {
  GenericResources has;
  GenericResources held;  ///< by its tasks
};
/// What a task that asks for `wanted` is given: those that it names, then the first names that
/// nobody holds, or the number.
/// kUnavailable says what is short.
[[nodiscard]] Result<GenericResources> hand_out(const GenericCounts& wanted,
                                                const GenericStock& stock);

/// Drops what a node's record has no room for; how many that were.
size_t keep_within_limits(GenericResources& all);

}  // namespace kith
