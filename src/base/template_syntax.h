#pragma once

// The syntax of Go's text/template, without `define`, `template` and `block`.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith {

/// Of blocks, `else if` chains and parentheses, all together.
constexpr size_t kMaxTemplateDepth = 100;

struct TemplateNode {
  enum class Kind : uint8_t {
    // Statements. Those from kPrint to kRange have a pipeline as their first part.
    kText,
    kPrint,
    kIf,  ///< like the next two: then a kList, and another for `else`
    kWith,
    kRange,
    kBreak,
    kContinue,
    kList,
    // Expressions.
    kPipeline,  ///< of commands
    kCommand,   ///< of operands
    kString,
    kNumber,
    kBool,
    kFunction,
    kVariable,  ///< `$x`, or the dot if `text` is empty
    kFields,    ///< `.A.B` of its one part
  };
  Kind kind = Kind::kList;
  size_t at = 0;  ///< offset in the template
  std::string text = {};
  int64_t number = 0;
  std::vector<TemplateNode> parts = {};
  std::vector<std::string> variables = {};  ///< that a pipeline sets
  bool declares = false;                    ///< by `:=`
};

/// A kList. kInvalid, with the line. An error repeats names, but no text or string.
[[nodiscard]] Result<TemplateNode> parse_template(std::string_view text);

/// `line 3: WHY`
[[nodiscard]] std::string at_line(std::string_view text, size_t offset, const std::string& why);

}  // namespace kith
