#include "compose/scalars.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/text_template.h"

namespace kith::compose {
namespace {

constexpr std::string_view kSpace = " \t\r\n";

bool is_digit(char c) {
  return c >= '0' && c <= '9';
}

class CommandSplitter {
 public:
  explicit CommandSplitter(std::string_view text) : text_(text) {}

  Result<CommandLine> split() {
    for (; at_ < text_.size() && out_.dropped.empty(); ++at_) take(text_[at_]);
    if (closer_ != 0) return fail(ErrorCode::kInvalid, "a quote is not closed");
    end_word();
    return std::move(out_);
  }

 private:
  void add(char c) {
    if (!word_) word_.emplace();
    *word_ += c;
  }
  void end_word() {
    if (word_) out_.words.push_back(*std::exchange(word_, std::nullopt));
  }

  void take(char c) {
    if (c == '\\' && !in_single_quotes() && at_ + 1 < text_.size()) {
      const char next = text_[++at_];
      add(next == 'n' ? '\n' : next == 't' ? '\t' : next);
    } else if (closer_ == 0) {
      take_unquoted(c);
    } else if (c == closer_) {
      closer_ = 0;
      if (c == '`' || c == ')') add(c);
    } else {
      add(c);
    }
  }

  [[nodiscard]] bool in_single_quotes() const { return closer_ == '\''; }

  void take_unquoted(char c) {
    if (kSpace.find(c) != kSpace.npos) {
      end_word();
    } else if (c == '"' || c == '\'') {
      closer_ = c;
      if (!word_) word_.emplace();
    } else if (std::string_view(";&|<>").find(c) != std::string_view::npos) {
      // The 2 of `2>file` is no argument.
      if (c == '>' && word_ && !word_->empty() && std::ranges::all_of(*word_, is_digit))
        word_.reset();
      out_.dropped = text_.substr(at_);
    } else {
      // A command substitution stays in one word, with its marks.
      if (c == '`') closer_ = c;
      if (c == '(' && word_ && word_->ends_with('$')) closer_ = ')';
      add(c);
    }
  }

  std::string_view text_;
  size_t at_ = 0;
  char closer_ = 0;  ///< ends the present quotation; 0 outside one
  std::optional<std::string> word_;
  CommandLine out_;
};

/// `digits` has no sign.
std::optional<uint64_t> whole_number(std::string_view digits) {
  constexpr std::array<std::pair<std::string_view, int>, 7> kBases = {
      {{"0x", 16}, {"0X", 16}, {"0o", 8}, {"0O", 8}, {"0b", 2}, {"0B", 2}, {"0", 8}}};
  int base = 10;
  const auto prefix = std::ranges::find_if(kBases, [&](const auto& one) {
    return digits.starts_with(one.first) && digits.size() > one.first.size();
  });
  if (prefix != kBases.end()) {
    digits.remove_prefix(prefix->first.size());
    base = prefix->second;
  }
  uint64_t value = 0;
  const char* const last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, value, base);
  return error == std::errc() && end == last ? std::optional(value) : std::nullopt;
}

/// One that does not stand between two digits.
bool has_stray_underscore(const std::string& text) {
  for (size_t at = 1; at < text.size(); ++at)
    if (text[at] == '_' && !(is_digit(text[at - 1]) && is_digit(text[at + 1]))) return true;
  return false;
}

/// In the shortest form of `%g`. `digits` has no sign.
std::optional<std::string> decimal_number(std::string_view digits) {
  double value = 0;
  const char* const last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, value);
  if (error != std::errc() || end != last) return std::nullopt;
  const bool fixed = value == 0 || (value >= 1e-4 && value < 1e6);
  std::array<char, 48> text{};
  const auto format = fixed ? std::chars_format::fixed : std::chars_format::scientific;
  return std::string(text.data(),
                     std::to_chars(text.data(), text.data() + text.size(), value, format).ptr);
}

/// `action` follows `{{`.
bool is_swarm_action(std::string_view action) {
  constexpr std::array<std::string_view, 9> kFields = {
      ".Service.ID",    ".Service.Name",     ".Node.ID",
      ".Node.Hostname", ".Node.Platform.OS", ".Node.Platform.Architecture",
      ".Task.ID",       ".Task.Name",        ".Task.Slot"};
  if (action.find("}}") == action.npos) return false;
  if (action.starts_with("- ")) action.remove_prefix(1);
  action.remove_prefix(action.find_first_not_of(kSpace));
  const std::string_view word = action.substr(0, action.find_first_of(" \t\r\n}"));
  const std::string_view whole = action.substr(0, action.find("}}"));
  const auto names_field = [&](std::string_view field) { return whole.find(field) != whole.npos; };
  if (word == "join" || word == "index")
    return names_field(".Service.Labels") || std::ranges::any_of(kFields, names_field);
  return std::ranges::find(kFields, word) != kFields.end() || word.starts_with(".Service.Labels.");
}

/// `{{"{{"}}` and its like, by which a Swarm template writes braces. Returns its size, or 0.
size_t escape_size(std::string_view text) {
  const size_t open = text.find_first_not_of(kSpace, 2);
  if (open == text.npos || (text[open] != '"' && text[open] != '`')) return 0;
  const size_t close = text.find(text[open], open + 1);
  if (close == text.npos || text.substr(open, close - open).find_first_of("{}") == text.npos)
    return 0;
  const size_t end = text.find_first_not_of(kSpace, close + 1);
  return end != text.npos && text.substr(end).starts_with("}}") ? end + 2 : 0;
}

bool is_swarm_template(std::string_view text) {
  for (size_t at = 0; (at = text.find("{{")) != text.npos;) {
    text.remove_prefix(at);
    const size_t escape = escape_size(text);
    if (escape == 0 && !is_swarm_action(text.substr(2))) return false;
    text.remove_prefix(std::max<size_t>(escape, 2));
  }
  return true;
}

}  // namespace

Result<CommandLine> split_command(std::string_view text) {
  return CommandSplitter(text).split();
}

std::string respelled(const std::string& text) {
  if (text == "True" || text == "TRUE") return "true";
  if (text == "False" || text == "FALSE") return "false";
  const bool negative = text.starts_with('-');
  std::string digits = text.substr(negative || text.starts_with('+') ? 1 : 0);
  if (digits.empty() || (!is_digit(digits.front()) && digits.front() != '.')) return text;
  if (text == "-0" || (text.starts_with('.') && has_stray_underscore(text))) return text;
  std::erase(digits, '_');
  const std::string sign = negative ? "-" : "";
  if (const auto whole = whole_number(digits))
    return (*whole == 0 ? "" : sign) + std::to_string(*whole);
  if (const auto decimal = decimal_number(digits)) return sign + *decimal;
  return text;
}

std::string with_braces_escaped(const std::string& text) {
  if (is_swarm_template(text) && !has_template_logic(text)) return text;
  std::string out;
  size_t from = 0;
  for (size_t at = 0; (at = text.find("{{", from)) != text.npos; from = at + 2)
    out += text.substr(from, at - from) + R"({{"{{"}})";
  return out + text.substr(from);
}

}  // namespace kith::compose
