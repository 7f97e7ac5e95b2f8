#include "compose/env_file.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <set>

#include "base/text.h"
#include "compose/scalars.h"

namespace kith::compose {
namespace {

constexpr size_t kMaxValueBytes = 8u << 20;  ///< of one file, with its variables put in
constexpr size_t kMaxEnvWarnings = 100;

/// The last two are U+0085 and the no-break space.
constexpr std::array<std::string_view, 7> kBlanks = {" ",  "\t",       "\r",      "\v",
                                                     "\f", "\xC2\x85", "\xC2\xA0"};

std::string_view without_leading_blanks(std::string_view text) {
  while (true) {
    const auto blank = std::ranges::find_if(kBlanks, [&](auto b) { return text.starts_with(b); });
    if (blank == kBlanks.end()) return text;
    text.remove_prefix(blank->size());
  }
}

std::string_view without_trailing_blanks(std::string_view text) {
  while (true) {
    const auto blank = std::ranges::find_if(kBlanks, [&](auto b) { return text.ends_with(b); });
    if (blank == kBlanks.end()) return text;
    text.remove_suffix(blank->size());
  }
}

/// `text` follows `\0`. Three octal digits are a character. Returns how many digits were read.
size_t add_octal(std::string_view text, std::string& out) {
  constexpr size_t kDigits = 3;
  const size_t size = std::min({text.find_first_not_of("0123456789"), text.size(), kDigits});
  uint8_t code = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + size, code, 8);
  if (error != std::errc() || static_cast<size_t>(end - text.data()) != kDigits) {
    out += '\\';
    out += text.substr(0, size);
  } else {
    append_utf8(out, code);
  }
  return size;
}

/// What stands between two quotes. Between single quotes, only the quote can be escaped.
std::string unescaped(std::string_view text, char quote) {
  constexpr std::string_view kLetters = "abfnrtv\\";
  constexpr std::string_view kMeanings = "\a\b\f\n\r\t\v\\";
  std::string out;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '\\') {
      out += text[at];
      continue;
    }
    const char next = text[++at];
    const size_t letter = kLetters.find(next);
    if (next == quote)
      out += next;
    else if (quote == '"' && letter != kLetters.npos)
      out += kMeanings[letter];
    else if (quote == '"' && next == '$')
      out += "$$";
    else if (quote == '"' && next == '0')
      at += add_octal(text.substr(at + 1), out);
    else
      out += {'\\', next};
  }
  return out;
}

size_t closing_quote(std::string_view text) {
  for (size_t at = 1; at < text.size(); ++at) {
    if (text[at] == text.front()) return at;
    if (text[at] == '\\') ++at;
  }
  return text.npos;
}

class EnvReader {
 public:
  EnvReader(std::string_view text, const Variables& outer, Values& values)
      : rest_(text), outer_(outer), values_(values) {}

  Result<std::vector<std::string>> read(EnvFormat format) {
    if (rest_.find('\0') != rest_.npos) return wrong("the file is not UTF-8; save it as UTF-8");
    rest_ = without_byte_order_mark(rest_);
    while (!(rest_ = without_leading_blanks(rest_)).empty()) {
      begun_ = line_;
      if (rest_.starts_with('\n')) {
        take(1);
      } else if (rest_.starts_with('#')) {
        take(rest_.find('\n'));
      } else if (auto done = format == EnvFormat::kRaw ? raw_entry() : entry(); !done) {
        return fail(done.error());
      }
    }
    return std::move(warnings_);
  }

 private:
  [[nodiscard]] std::string at_line(const std::string& words) const {
    return ":" + std::to_string(begun_) + ": " + words;
  }
  [[nodiscard]] tl::unexpected<Error> wrong(const std::string& why) const {
    return fail(ErrorCode::kInvalid, at_line(why));
  }
  void warn(const std::string& words) {
    if (warnings_.size() < kMaxEnvWarnings) warnings_.push_back(at_line(words));
  }

  std::string_view take(size_t size) {
    const std::string_view taken = rest_.substr(0, size);
    rest_.remove_prefix(taken.size());
    line_ += std::ranges::count(taken, '\n');
    return taken;
  }

  Status put(const std::string& name, std::string value) {
    if ((bytes_ += value.size()) > kMaxValueBytes)
      return wrong("with their variables, the values are larger than 8 MiB");
    if (name.empty()) {
      warn("the line has no name before its value, and is ignored");
      return {};
    }
    if (!is_utf8(value)) warn(name + ": the value is not UTF-8; save the file as UTF-8");
    values_[name] = std::move(value);
    return {};
  }

  Status inherit(const std::string& name) {
    const std::string* value = outer_.find(name);
    return value == nullptr ? Status() : put(name, *value);
  }

  Status raw_entry() {
    std::string_view line = take(rest_.find('\n'));
    if (line.ends_with('\r')) line.remove_suffix(1);
    const size_t equals = line.find('=');
    const std::string name(line.substr(0, equals));
    if (name.find_first_of(" \t") != name.npos) return wrong("not NAME=VALUE");
    return equals == line.npos ? inherit(name) : put(name, std::string(line.substr(equals + 1)));
  }

  Status entry() {
    constexpr std::string_view kExport = "export";
    if (rest_.starts_with("export ") || rest_.starts_with("export\t"))
      rest_ = without_leading_blanks(rest_.substr(kExport.size()));
    const std::string name(without_trailing_blanks(take(rest_.find_first_of("=:\n"))));
    if (name.find_first_of(" \"'") != name.npos) return wrong("not NAME=VALUE");
    if (rest_.empty() || rest_.starts_with('\n')) return inherit(name);
    take(1);
    const size_t before = rest_.size();
    rest_ = without_leading_blanks(rest_);
    if (rest_.starts_with('#') && rest_.size() < before)
      warn(name + ": Compose reads the comment as the value; write " + name + "=\"\" before it");
    auto value = rest_.starts_with('"') || rest_.starts_with('\'') ? quoted(name) : plain(name);
    if (!value) return fail(value.error());
    return put(name, std::move(*value));
  }

  Result<std::string> plain(const std::string& name) {
    const std::string_view line = take(rest_.find('\n'));
    return expanded(name, without_trailing_blanks(line.substr(0, line.find(" #"))));
  }

  Result<std::string> quoted(const std::string& name) {
    const char quote = rest_.front();
    const size_t close = closing_quote(rest_);
    if (close == rest_.npos) return wrong("a quote is not closed");
    std::string value = unescaped(take(close + 1).substr(1, close - 1), quote);
    // Compose reads on from here as if a line began.
    if (const auto next = without_leading_blanks(rest_);
        !next.empty() && !next.starts_with('\n') && !next.starts_with('#'))
      warn(name + ": the text after the closing quote is not part of the value");
    if (quote == '\'') return value;
    return expanded(name, value);
  }

  Result<std::string> expanded(const std::string& name, std::string_view text) {
    std::set<std::string> unset;
    auto value = interpolate(text, Variables(outer_, values_), unset);
    if (!value) return wrong(value.error().message);
    for (const std::string& variable : unset)
      warn(name + ": " + unset_words(variable) + "; in single quotes a $ is kept");
    return value;
  }

  std::string_view rest_;
  const Variables& outer_;
  Values& values_;
  ptrdiff_t line_ = 1;
  ptrdiff_t begun_ = 1;  ///< the line on which the present entry began
  size_t bytes_ = 0;
  std::vector<std::string> warnings_;
};

}  // namespace

Result<std::vector<std::string>> parse_env_file(std::string_view text, const Variables& outer,
                                                Values& values, EnvFormat format) {
  // Among line feeds, Compose takes a CR by itself for part of a value.
  const std::string lines =
      text.find('\n') == text.npos ? with_line_feeds(text) : std::string(text);
  return EnvReader(lines, outer, values).read(format);
}

}  // namespace kith::compose
