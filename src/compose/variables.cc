#include "compose/variables.h"

namespace kith::compose {
namespace {

constexpr int kMaxNesting = 16;
constexpr size_t kMaxExpanded = 256 * 1024;

bool starts_name(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}
bool in_name(char c) {
  return starts_name(c) || (c >= '0' && c <= '9');
}

std::string_view name_at(std::string_view text) {
  size_t end = 0;
  if (!text.empty() && starts_name(text[0]))
    while (end < text.size() && in_name(text[end])) ++end;
  return text.substr(0, end);
}

/// `text` begins at the opening brace. As in Compose, every brace counts, except one that directly
/// follows an opening brace. If they do not balance, the last one on the line closes.
size_t closing_brace(std::string_view text) {
  const size_t first = text.find('}');
  if (first == text.npos) return first;
  const size_t last = text.rfind('}', text.find('\n', first));
  int open = 0;
  for (size_t at = 0; at < last; ++at) {
    if (text[at] == '}' && --open == 0) return at;
    if (text[at] != '{') continue;
    ++open;
    ++at;
  }
  return last;
}

class Interpolation {
 public:
  Interpolation(const Variables& variables, std::set<std::string>& unset)
      : variables_(variables), unset_(unset) {}

  Result<std::string> expand(std::string_view text, int depth) {
    if (depth > kMaxNesting)
      return fail(ErrorCode::kInvalid,
                  "variables are nested more than " + std::to_string(kMaxNesting) + " deep");
    std::string out;
    while (!text.empty()) {
      const size_t dollar = text.find('$');
      out += text.substr(0, dollar);
      if (dollar == text.npos) break;
      text.remove_prefix(dollar + 1);
      if (text.starts_with('$')) {
        out += '$';
        text.remove_prefix(1);
      } else if (text.starts_with('{')) {
        const auto value = braces(text, depth);
        if (!value) return value;
        out += *value;
      } else if (const std::string_view name = name_at(text); !name.empty()) {
        out += plain(std::string(name));
        text.remove_prefix(name.size());
      } else {
        out += '$';
      }
      if (out.size() > kMaxExpanded)
        return fail(ErrorCode::kInvalid, "with its variables it is longer than 256 KiB");
    }
    return out;
  }

 private:
  std::string plain(const std::string& name) {
    if (const std::string* value = variables_.find(name)) return *value;
    unset_.insert(name);
    return {};
  }

  /// `text` begins at the brace, and afterwards behind the closing one.
  Result<std::string> braces(std::string_view& text, int depth) {
    const size_t end = closing_brace(text);
    if (end == text.npos)
      return fail(ErrorCode::kInvalid, "${ is not closed; write $$ for a dollar sign of its own");
    const std::string_view inside = text.substr(1, end - 1);
    text.remove_prefix(end + 1);
    const std::string_view name = name_at(inside);
    std::string_view rest = inside.substr(name.size());
    if (name.empty())
      return fail(ErrorCode::kInvalid, "${" + std::string(inside) +
                                           "} names no variable; a name has letters, digits and _");
    if (rest.empty()) return plain(std::string(name));
    const bool empty_counts = rest.starts_with(':');
    if (empty_counts) rest.remove_prefix(1);
    const char how = rest.empty() ? ' ' : rest[0];
    if (how != '-' && how != '?' && how != '+')
      return fail(ErrorCode::kInvalid,
                  "${" + std::string(inside) +
                      "} is not understood; a name may be followed by :- - :? ? :+ or +");
    const std::string_view word = rest.substr(1);
    const std::string* value = variables_.find(std::string(name));
    const bool given = value != nullptr && !(empty_counts && value->empty());
    if (how == '+') return given ? expand(word, depth + 1) : Result<std::string>(std::string());
    if (given) return *value;
    if (how == '-') return expand(word, depth + 1);
    const auto why = expand(word, depth + 1);
    if (!why) return why;
    return fail(ErrorCode::kInvalid, "variable " + std::string(name) + " is missing" +
                                         (why->empty() ? "" : ": " + *why) +
                                         "; set it in the environment or in .env");
  }

  const Variables& variables_;
  std::set<std::string>& unset_;
};

}  // namespace

const std::string* Variables::find(const std::string& name) const {
  if (const std::string* value = outer_ == nullptr ? nullptr : outer_->find(name)) return value;
  const Values& own = inner_ == nullptr ? values_ : *inner_;
  const auto found = own.find(name);
  return found == own.end() ? nullptr : &found->second;
}

Result<std::string> interpolate(std::string_view text, const Variables& variables,
                                std::set<std::string>& unset) {
  return Interpolation(variables, unset).expand(text, 0);
}

std::string unset_words(const std::string& name) {
  return "variable " + name + " is not set, so it is replaced with an empty string";
}

}  // namespace kith::compose
