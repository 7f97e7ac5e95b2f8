#include "state/generic_resources.h"

#include <algorithm>
#include <charconv>

namespace kith {
namespace {

/// Of a kind that is not there: none.
int64_t count_of(const GenericCounts& counts, const std::string& kind) {
  const auto at = counts.find(kind);
  return at == counts.end() ? 0 : at->second;
}

}  // namespace

GenericResource parse_generic_resource(std::string_view written) {
  const size_t equals = std::min(written.find('='), written.size());
  GenericResource out;
  out.kind = written.substr(0, equals);
  out.value = written.substr(std::min(equals + 1, written.size()));
  int64_t number = 0;
  const char* const end = out.value.data() + out.value.size();
  const auto [stop, error] = std::from_chars(out.value.data(), end, number);
  if (error == std::errc{} && stop == end && number >= 0) out.number = number;
  return out;
}

GenericCounts count_by_kind(const GenericResources& all) {
  GenericCounts out;
  for (const std::string& written : all) {
    const GenericResource one = parse_generic_resource(written);
    const int64_t more = one.number.value_or(1);
    int64_t& sum = out[one.kind];
    sum = more > INT64_MAX - sum ? INT64_MAX : sum + more;
  }
  return out;
}

GenericCounts count_reservable(const GenericResources& all) {
  GenericCounts out = count_by_kind(all);
  for (const std::string& written : all)
    if (!parse_generic_resource(written).number) out.emplace(written, 1);
  return out;
}

int64_t left_of(const std::string& kind, const GenericCounts& has, const GenericCounts& used) {
  return std::max<int64_t>(count_of(has, kind) - count_of(used, kind), 0);
}

std::string lack_words(const std::string& kind, int64_t wanted, int64_t left) {
  return "needs " + std::to_string(wanted) + " " + kind + ", " + std::to_string(left) + " free";
}

Result<GenericResources> hand_out(const GenericCounts& wanted, const GenericStock& stock) {
  GenericResources out;
  const GenericCounts used = count_by_kind(stock.held);
  GenericCounts unnamed;
  for (const auto& [what, count] : wanted) {
    const std::string kind = parse_generic_resource(what).kind;
    unnamed[kind] += kind == what ? count : -1;
    if (kind == what) continue;
    if (std::ranges::count(stock.has, what) == 0 || std::ranges::count(stock.held, what) != 0)
      return fail(ErrorCode::kUnavailable, lack_words(what, 1, 0));
    out.push_back(what);
  }
  for (const auto& [kind, count] : unnamed) {
    int64_t left = 0;
    for (const std::string& written : stock.has) {
      const GenericResource one = parse_generic_resource(written);
      if (one.kind != kind) continue;
      if (one.number) {
        left = std::max<int64_t>(*one.number - count_of(used, kind), 0);
        if (left >= count) out.push_back(kind + "=" + std::to_string(count));
        break;
      }
      if (wanted.contains(written) || std::ranges::count(stock.held, written) != 0) continue;
      if (left++ < count) out.push_back(written);
    }
    if (left < count) return fail(ErrorCode::kUnavailable, lack_words(kind, count, left));
  }
  return out;
}

size_t keep_within_limits(GenericResources& all) {
  const size_t before = all.size();
  std::erase_if(all, [](const std::string& one) { return one.size() > kMaxGenericResourceSize; });
  if (all.size() > kMaxGenericResources) all.resize(kMaxGenericResources);
  return before - all.size();
}

}  // namespace kith
