#include "engine/go_template.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <utility>
#include <vector>

namespace kith {
namespace {

constexpr std::string_view kSpace = " \t\r\n";
constexpr std::string_view kLabels = ".Service.Labels";

/// Of an action: a text in quotes, or a name.
struct Word {
  bool quoted = false;
  std::string text;
};

bool in_name(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
         c == '_' || c == '-';
}

void append_utf8(std::string& out, uint32_t code) {
  if (code < 0x80) {
    out += static_cast<char>(code);
    return;
  }
  int more = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  out += static_cast<char>((0xff00 >> (more + 1)) | (code >> (6 * more)));
  while (more-- > 0) out += static_cast<char>(0x80 | ((code >> (6 * more)) & 0x3f));
}

class Expansion {
 public:
  Expansion(std::string_view text, const TemplateScope& scope, size_t limit)
      : text_(text), scope_(scope), limit_(limit) {}

  Result<std::string> run() {
    bool trim = false;
    while (fault_.empty()) {
      action_ = std::min(text_.find("{{", at_), text_.size());
      std::string_view plain = text_.substr(at_, action_ - at_);
      if (trim) plain.remove_prefix(std::min(plain.find_first_not_of(kSpace), plain.size()));
      at_ = action_ + 2;
      const bool last = action_ == text_.size();
      if (!last && here().starts_with('-') && here().find_first_of(kSpace) == 1) {
        plain = plain.substr(0, plain.find_last_not_of(kSpace) + 1);
        at_ += 2;
      }
      add(plain);
      if (last) break;
      trim = here().starts_with("/*") ? comment() : act();
    }
    if (fault_.empty()) return std::move(out_);
    const auto line = 1 + std::ranges::count(text_.substr(0, action_), '\n');
    return fail(ErrorCode::kInvalid, "line " + std::to_string(line) + ": " + fault_);
  }

 private:
  [[nodiscard]] std::string_view here() const { return text_.substr(std::min(at_, text_.size())); }

  void refuse(std::string why) {
    if (fault_.empty()) fault_ = std::move(why);
  }

  void refuse(const Word& word) {
    std::string known;
    for (const auto& [name, value] : scope_.fields) known += name + ", ";
    known += ".Service.Labels.NAME, index .Service.Labels \"NAME\", join \"SEPARATOR\" TEXT...";
    if (scope_.look_up) known += R"(, env "NAME", config "TARGET", secret "TARGET")";
    refuse((word.quoted ? "a text" : word.text) +
           " is not known, or not in this form; a template can have " + known);
  }

  void add(std::string_view piece) {
    if (piece.size() > limit_ - out_.size())
      refuse("more than " + std::to_string(limit_) + " bytes result from it");
    else
      out_ += piece;
  }

  /// Goes past white space, and past the action's end if that comes then: whether the text after it
  /// is to lose its own.
  std::optional<bool> end() {
    const size_t from = at_;
    at_ = std::min(text_.find_first_not_of(kSpace, at_), text_.size());
    if (here().empty()) refuse("unclosed action");
    const bool trim = at_ > from && here().starts_with("-}}");
    if (!trim && !here().starts_with("}}")) return std::nullopt;
    at_ += trim ? 3 : 2;
    return trim;
  }

  bool comment() {
    const size_t close = text_.find("*/", at_ + 2);
    at_ = close == text_.npos ? text_.size() : close + 2;
    const auto trim = end();
    if (!trim) refuse("a comment ends with */}}");
    return trim.value_or(false);
  }

  bool act() {
    std::vector<Word> words;
    while (true) {
      const auto trim = end();
      if (trim) evaluate(words);
      if (trim || !fault_.empty()) return trim.value_or(false);
      words.push_back(next());
    }
  }

  Word next() {
    const char first = text_[at_];
    if (first == '"' || first == '`') return {true, quoted(first)};
    const size_t from = at_;
    while (at_ < text_.size() && in_name(text_[at_])) ++at_;
    Word out{false, std::string(text_.substr(from, std::max<size_t>(at_ - from, 1)))};
    if (at_ == from) refuse(out);
    return out;
  }

  std::string quoted(char quote) {
    std::string out;
    for (++at_; at_ < text_.size();) {
      const char c = text_[at_++];
      if (c == quote) return out;
      if (quote == '`') {
        if (c != '\r') out += c;  // as Go reads raw strings
      } else if (c == '\n' || (c == '\\' && !escaped(out))) {
        break;
      } else if (c != '\\') {
        out += c;
      }
    }
    refuse("a quoted string is not closed, or has an invalid escape");
    return out;
  }

  bool escaped(std::string& out) {
    constexpr std::string_view kNames = "abfnrtv\\\"";
    constexpr std::string_view kMeant = "\a\b\f\n\r\t\v\\\"";
    const char c = here().empty() ? '\0' : text_[at_];
    if (const size_t at = kNames.find(c); at != kNames.npos) {
      ++at_;
      out += kMeant[at];
      return true;
    }
    const bool octal = c >= '0' && c <= '7';
    const size_t digits = octal ? 3 : c == 'x' ? 2 : c == 'u' ? 4 : c == 'U' ? 8 : 0;
    if (!octal) ++at_;
    const std::string_view number = here().substr(0, digits);
    uint32_t code = 0;
    const char* const stop = number.data() + number.size();
    const auto read = std::from_chars(number.data(), stop, code, octal ? 8 : 16);
    if (digits == 0 || number.size() != digits || read.ec != std::errc() || read.ptr != stop)
      return false;
    at_ += digits;
    if (digits <= 3) {
      out += static_cast<char>(code);
      return code <= 0xff;
    }
    append_utf8(out, code);
    return code <= 0x10ffff && (code < 0xd800 || code > 0xdfff);
  }

  void evaluate(const std::vector<Word>& words) {
    if (words.empty()) return refuse("the braces are empty");
    const Word& first = words.front();
    const std::string_view name = first.quoted ? std::string_view() : first.text;
    if (words.size() == 1) {
      add(value(first));
    } else if (name == "join") {
      const std::string between = value(words[1]);
      for (size_t i = 2; i < words.size() && fault_.empty(); ++i) {
        if (i > 2) add(between);
        add(value(words[i]));
      }
    } else if (name == "index" && words.size() == 3 && !words[1].quoted &&
               words[1].text == kLabels) {
      add(label(value(words[2])).value_or(""));
    } else if (scope_.look_up && words.size() == 2 &&
               (name == "env" || name == "config" || name == "secret")) {
      const auto found = scope_.look_up(name, value(words[1]));
      if (found)
        add(*found);
      else
        refuse(found.error().message);
    } else {
      refuse(first);
    }
  }

  std::string value(const Word& word) {
    if (word.quoted) return word.text;
    if (const auto field = scope_.fields.find(word.text); field != scope_.fields.end())
      return field->second;
    const bool of_label = word.text.starts_with(kLabels) && word.text.size() > kLabels.size() + 1 &&
                          word.text[kLabels.size()] == '.';
    if (!of_label) return refuse(word), "";
    const auto found = label(word.text.substr(kLabels.size() + 1));
    if (!found) refuse(word.text + ": the service has no such label");
    return found.value_or("");
  }

  [[nodiscard]] std::optional<std::string> label(const std::string& name) const {
    if (!scope_.labels) return "";
    const auto found = scope_.labels->find(name);
    if (found == scope_.labels->end()) return std::nullopt;
    return found->second;
  }

  std::string_view text_;
  const TemplateScope& scope_;
  size_t limit_;
  size_t at_ = 0;
  size_t action_ = 0;  ///< where the present one begins
  std::string out_;
  std::string fault_;
};

}  // namespace

Result<std::string> expand_template(std::string_view text, const TemplateScope& scope,
                                    size_t limit) {
  return Expansion(text, scope, limit).run();
}

}  // namespace kith
