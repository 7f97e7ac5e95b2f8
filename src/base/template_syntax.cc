#include "base/template_syntax.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/text.h"

namespace kith {
namespace {

/// After the first fault it reads nothing more, and its result is dropped.
class TemplateParser {
 public:
  explicit TemplateParser(std::string_view text) : text_(text) {}

  Result<TemplateNode> run() {
    Node all = list();
    if (!closer_.empty()) refuse(closer_ + " has no if, with or range before it");
    if (fault_.empty()) return all;
    return fail(ErrorCode::kInvalid, fault_);
  }

 private:
  using Node = TemplateNode;
  using Kind = Node::Kind;
  static constexpr std::string_view kSpace = " \t\r\n";

  [[nodiscard]] std::string_view here() const { return text_.substr(std::min(at_, text_.size())); }

  void refuse(const std::string& why) {
    if (fault_.empty()) fault_ = at_line(text_, action_, why);
    at_ = text_.size();
  }

  void descend() {
    if (++depth_ > kMaxTemplateDepth)
      refuse("it is nested more than " + std::to_string(kMaxTemplateDepth) + " deep");
  }

  void skip_space() { at_ = std::min(text_.find_first_not_of(kSpace, at_), text_.size()); }

  bool take(std::string_view mark) {
    skip_space();
    if (!here().starts_with(mark)) return false;
    at_ += mark.size();
    return true;
  }

  /// Letters, digits, `_` and the characters of `more`.
  std::string name(std::string_view more = {}) {
    const auto within = [&](char c) {
      return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
             c == '_' || static_cast<uint8_t>(c) >= 0x80 || more.find(c) != more.npos;
    };
    const std::string_view rest = here();
    std::string out(rest.begin(), std::ranges::find_if_not(rest, within));
    at_ += out.size();
    return out;
  }

  /// Goes past white space.
  bool at_close() {
    skip_space();
    if (here().empty()) refuse("unclosed action");
    return here().empty() || here().starts_with("}}") ||
           (here().starts_with("-}}") && kSpace.find(text_[at_ - 1]) != kSpace.npos);
  }

  void close(const char* otherwise = "}} is expected") {
    if (!at_close()) return refuse(otherwise);
    const bool trim = take("-");
    take("}}");
    if (trim) skip_space();
  }

  /// Up to the end of the text, or past the next `{{else` or `{{end`, which is then `closer_`.
  Node list() {
    Node out{Kind::kList, at_};
    for (closer_.clear(); !here().empty() && closer_.empty();) {
      const size_t from = at_;
      const size_t open = std::min(text_.find("{{", at_), text_.size());
      std::string_view plain = text_.substr(at_, open - at_);
      at_ = open + 2;
      if (here().starts_with('-') && here().substr(0, 2).find_first_of(kSpace) == 1) {
        plain = plain.substr(0, plain.find_last_not_of(kSpace) + 1);
        at_ += 2;
      }
      if (!plain.empty()) out.parts.push_back({Kind::kText, from, std::string(plain)});
      if (open == text_.size()) break;
      action_ = open;
      action(out);
    }
    return out;
  }

  void action(Node& out) {
    if (here().starts_with("/*")) {
      at_ = std::min(text_.find("*/", at_ + 2), text_.size()) + 2;
      return close("a comment ends with */}}");
    }
    if (at_close()) return refuse("the braces are empty");
    const size_t from = at_;
    const std::string word = name();
    if (word == "else" || word == "end") {
      closer_ = word;
    } else if (word == "if" || word == "with" || word == "range") {
      out.parts.push_back(block(word));
    } else if (word == "break" || word == "continue") {
      if (loops_ == 0) refuse(word + " is outside a range");
      out.parts.push_back({word == "break" ? Kind::kBreak : Kind::kContinue, action_});
      close();
    } else if (word == "define" || word == "template" || word == "block") {
      refuse(word + " is not supported; write the text in its place");
    } else {
      at_ = from;
      out.parts.emplace_back(Node{Kind::kPrint, action_}).parts.push_back(pipeline(1));
      close();
    }
  }

  /// From behind the keyword to behind its `{{end}}`.
  Node block(const std::string& word) {
    const bool loop = word == "range";
    Node out{loop ? Kind::kRange : word == "if" ? Kind::kIf : Kind::kWith, action_};
    descend();
    out.parts.push_back(pipeline(loop ? 2 : 1));
    close();
    loops_ += loop ? 1 : 0;
    out.parts.push_back(list());
    loops_ -= loop ? 1 : 0;
    Node& otherwise = out.parts.emplace_back();
    if (closer_ == "else" && !at_close()) {
      if (loop || name() != word) refuse("this else cannot continue the " + word);
      otherwise.parts.push_back(block(word));
    } else {
      if (closer_ == "else") {
        close();
        otherwise = list();
      }
      if (closer_ != "end") {
        action_ = out.at;
        refuse(word + " needs one {{end}}, after at most one {{else}}");
      }
      close();
    }
    closer_.clear();
    --depth_;
    return out;
  }

  Node pipeline(size_t most_variables) {
    Node out{Kind::kPipeline, action_};
    const size_t from = at_;
    while (out.variables.size() < most_variables && (out.variables.empty() || take(",")) &&
           take("$"))
      out.variables.push_back("$" + name());
    out.declares = take(":=");
    if (out.variables.empty() || (!out.declares && !take("="))) {
      out.variables.clear();
      at_ = from;
    }
    while (out.parts.empty() || take("|")) {
      Node& command = out.parts.emplace_back(Node{Kind::kCommand, action_});
      while (!at_close() && !here().starts_with('|') && !here().starts_with(')'))
        command.parts.push_back(operand());
      if (command.parts.empty()) refuse("a value is missing");
    }
    return out;
  }

  Node operand() {
    const char first = text_[at_];
    if (first == '"' || first == '`') return {Kind::kString, action_, quoted(first)};
    if (first == '\'' || first == '-' || first == '+' || (first >= '0' && first <= '9'))
      return number();
    Node out{Kind::kVariable, action_};
    if (take("(")) {
      descend();
      out = pipeline(1);
      --depth_;
      if (!take(")")) refuse("a ( is not closed");
    } else if (take("$")) {
      out.text = "$" + name();
    } else if (first != '.') {
      const std::string word = name();
      if (word.empty()) refuse(std::string(1, first) + " is not expected here");
      if (word == "true" || word == "false") return {Kind::kBool, action_, {}, word == "true"};
      return {Kind::kFunction, action_, word};
    }
    if (!here().starts_with('.')) return out;
    // Go takes no dash, but the key of a label may have one here.
    Node fields{Kind::kFields, action_, name(".-")};
    if (first == '.' && fields.text == ".") return out;
    fields.parts.push_back(std::move(out));
    return fields;
  }

  Node number() {
    if (here().starts_with('\'')) {
      const std::string letter = quoted('\'');
      if (letter.size() != 1) refuse("a character in ' must be one of ASCII; put text in \"");
      return {Kind::kNumber, action_, {}, static_cast<uint8_t>(letter[0])};
    }
    const std::string written = name("+-.");
    std::string digits = written.substr(written[0] == '+' || written[0] == '-' ? 1 : 0);
    std::erase(digits, '_');
    int base = digits.starts_with('0') ? 8 : 10;
    if (const size_t prefix = std::string_view("xXoObB").find(base == 8 ? digits[1] : ' ');
        prefix != std::string_view::npos) {
      base = prefix < 2 ? 16 : prefix < 4 ? 8 : 2;
      digits.erase(0, 2);
    }
    if (written[0] == '-') digits.insert(0, "-");
    Node out{Kind::kNumber, action_};
    const char* const last = digits.data() + digits.size();
    const auto read = std::from_chars(digits.data(), last, out.number, base);
    if (read.ec != std::errc() || read.ptr != last)
      refuse(written + " is not a whole number of 64 bits");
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
    constexpr std::string_view kNames = "abfnrtv\\\"'";
    constexpr std::string_view kMeant = "\a\b\f\n\r\t\v\\\"'";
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
    if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) return false;
    append_utf8(out, code);
    return true;
  }

  std::string_view text_;
  size_t at_ = 0;
  size_t action_ = 0;  ///< where the present one begins
  size_t depth_ = 0;
  size_t loops_ = 0;
  std::string closer_;
  std::string fault_;
};

}  // namespace

Result<TemplateNode> parse_template(std::string_view text) {
  return TemplateParser(text).run();
}

std::string at_line(std::string_view text, size_t offset, const std::string& why) {
  return "line " + std::to_string(1 + std::ranges::count(text.substr(0, offset), '\n')) + ": " +
         why;
}

}  // namespace kith
