#pragma once

// The values of templates, as Go's fmt prints them.

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "base/result.h"

namespace kith {

using TemplateScalar = std::variant<std::string, int64_t, bool>;

/// Of the width and the precision of a verb.
constexpr size_t kMaxFormatWidth = 1000;

/// As `%v`.
[[nodiscard]] std::string scalar_text(const TemplateScalar& value);

/// Go's Sprintf with the verbs `v s q x X d o b t`, the flags `- + 0`, widths and precisions.
/// kInvalid for anything else, and where Go would print a complaint such as `%!d(string=1)`.
[[nodiscard]] Result<std::string> format_scalars(std::string_view format,
                                                 std::span<const TemplateScalar> values);

/// Go's url.QueryEscape.
[[nodiscard]] std::string query_escaped(std::string_view text);

}  // namespace kith
