#include "compose/field.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <cmath>

#include "base/odd_blanks.h"
#include "base/suggest.h"
#include "compose/scalars.h"

namespace kith::compose {
namespace {

constexpr std::array<std::pair<std::string_view, double>, 8> kSpans = {{{"ns", 1},
                                                                        {"us", 1e3},
                                                                        {"ms", 1e6},
                                                                        {"s", 1e9},
                                                                        {"m", 60e9},
                                                                        {"h", 3600e9},
                                                                        {"d", 86400e9},
                                                                        {"w", 7 * 86400e9}}};
constexpr double kMaxNumber = 9e18;

std::optional<double> number_in(std::string_view& text) {
  double out = 0;
  const auto [end, error] =
      std::from_chars(text.data(), text.data() + text.size(), out, std::chars_format::fixed);
  if (error != std::errc() || !std::isfinite(out)) return std::nullopt;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  return out;
}

std::string_view letters_in(std::string_view& text) {
  size_t end = 0;
  while (end < text.size() && std::isalpha(static_cast<unsigned char>(text[end])) != 0) ++end;
  const std::string_view out = text.substr(0, end);
  text.remove_prefix(end);
  return out;
}

/// A group or a list begins at its key.
Place place_of(const Member& member) {
  return member.value.kind == Node::Kind::kScalar ? member.value.place : member.place;
}

std::string word_list(std::initializer_list<std::string_view> words) {
  std::string out;
  for (const std::string_view word : words) out += (out.empty() ? "" : ", ") + std::string(word);
  return out;
}

/// `x-kith` in any letter case, or a slip of it that holds one of its keys.
bool means_extension(const Member& member) {
  std::string key = member.key;
  for (char& c : key) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  if (key == "x-kith") return true;
  return !nearest(key, {"x-kith"}).empty() && member.value.kind == Node::Kind::kMap &&
         std::ranges::any_of(std::array{"protect", "address", "failover", "exclude"},
                             [&](const char* own) { return member.value.find(own) != nullptr; });
}

}  // namespace

Field::Field(const Node* node, Place place, std::string path, Faults& faults)
    : node_(node != nullptr && node->kind == Node::Kind::kNull ? nullptr : node),
      place_(std::move(place)),
      path_(std::move(path)),
      faults_(&faults) {}

void Field::refuse_value(const std::string& what) const {
  refuse((node_ == nullptr ? "nothing" : shown(*node_)) + " is not " + what);
}

Field Field::operator[](std::string_view key) const {
  std::string path = path_.empty() ? std::string(key) : path_ + "." + std::string(key);
  if (node_ == nullptr || node_->kind != Node::Kind::kMap)
    return {nullptr, place_, std::move(path), *faults_};
  const auto found = std::ranges::find(node_->members, key, &Member::key);
  if (found == node_->members.end()) return {nullptr, place_, std::move(path), *faults_};
  return {&found->value, place_of(*found), std::move(path), *faults_};
}

std::vector<Field> Field::list() const {
  std::vector<Field> out;
  if (node_ == nullptr) return out;
  if (node_->kind != Node::Kind::kList) {
    refuse_value("a list; write `- ...` below it");
    return out;
  }
  for (size_t i = 0; i < node_->items.size(); ++i)
    out.emplace_back(&node_->items[i], node_->items[i].place, path_ + "[" + std::to_string(i) + "]",
                     *faults_);
  return out;
}

std::vector<std::pair<std::string, Field>> Field::members() const {
  std::vector<std::pair<std::string, Field>> out;
  if (node_ == nullptr) return out;
  if (node_->kind != Node::Kind::kMap) {
    refuse_value("a group of keys; write `name: ...` below it");
    return out;
  }
  const std::string prefix = path_.empty() ? "" : path_ + ".";
  for (const Member& member : node_->members)
    out.emplace_back(member.key,
                     Field(&member.value, place_of(member), prefix + member.key, *faults_));
  return out;
}

const Node* Field::scalar(const char* what) const {
  if (node_ == nullptr) return nullptr;
  if (node_->kind == Node::Kind::kScalar) return node_;
  refuse_value(what);
  return nullptr;
}

std::optional<std::string> Field::text() const {
  const Node* one = scalar("one value");
  if (one == nullptr) return std::nullopt;
  return one->text;
}

std::string Field::text_or(std::string fallback) const {
  auto found = text();
  return found ? std::move(*found) : std::move(fallback);
}

std::optional<bool> Field::boolean() const {
  const Node* one = scalar("true or false");
  if (one == nullptr) return std::nullopt;
  std::string word;
  for (const char c : one->text)
    word += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  for (const std::string_view yes : {"true", "yes", "on", "y"})
    if (word == yes) return true;
  for (const std::string_view no : {"false", "no", "off", "n"})
    if (word == no) return false;
  refuse_value("true or false");
  return std::nullopt;
}

std::optional<int64_t> Field::integer(int64_t least, int64_t most) const {
  const std::string what =
      "a whole number from " + std::to_string(least) + " to " + std::to_string(most);
  const Node* one = scalar(what.c_str());
  if (one == nullptr) return std::nullopt;
  int64_t out = 0;
  const std::string digits = one->quoted ? one->text : respelled(one->text);
  const char* const last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, out);
  if (error == std::errc() && end == last && out >= least && out <= most) return out;
  refuse_value(what);
  return std::nullopt;
}

std::optional<double> Field::decimal(double least, double most) const {
  const Node* one = scalar("a number");
  if (one == nullptr) return std::nullopt;
  std::string_view text = one->text;
  const auto out = number_in(text);
  if (out && text.empty() && *out >= least && *out <= most) return out;
  char range[64];
  std::snprintf(range, sizeof range, "a number from %g to %g", least, most);
  refuse_value(range);
  return std::nullopt;
}

std::optional<int64_t> Field::duration() const {
  constexpr const char* kWhat = "a span of time; write it as 30s, 1m30s or 500ms";
  const Node* one = scalar(kWhat);
  if (one == nullptr) return std::nullopt;
  std::string_view rest = one->text;
  double sum = 0;
  bool good = !rest.empty();
  while (good && !rest.empty()) {
    const auto number = number_in(rest);
    const auto unit =
        std::ranges::find(kSpans, letters_in(rest), &std::pair<std::string_view, double>::first);
    good = number && *number >= 0 && unit != kSpans.end();
    if (good) sum += *number * unit->second;
  }
  if (one->text == "0") return 0;
  if (good && sum < kMaxNumber) return static_cast<int64_t>(std::llround(sum));
  refuse_value(kWhat);
  return std::nullopt;
}

std::optional<int64_t> Field::size() const {
  constexpr const char* kWhat = "a size; write it as 512m or 1g";
  const Node* one = scalar(kWhat);
  if (one == nullptr) return std::nullopt;
  std::string_view rest = one->text;
  const auto number = number_in(rest);
  while (rest.starts_with(' ')) rest.remove_prefix(1);
  std::string unit;
  for (const char c : rest) unit += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  if (unit.ends_with("ib")) unit.resize(unit.size() - 2);
  if (unit.size() == 2 && unit[1] == 'b') unit.pop_back();
  if (unit == "b") unit.clear();
  constexpr std::string_view kUnits = "kmgt";
  const size_t power = unit.empty() ? 0 : kUnits.find(unit) + 1;
  const bool known = unit.size() <= 1 && (unit.empty() || power != 0);
  if (number && known && *number >= 0) {
    const double bytes = std::floor(*number * std::pow(1024.0, static_cast<double>(power)));
    if (bytes < kMaxNumber) return static_cast<int64_t>(bytes);
  }
  refuse_value(kWhat);
  return std::nullopt;
}

std::optional<std::string> Field::word(std::initializer_list<std::string_view> words) const {
  const auto found = text();
  if (!found || std::ranges::find(words, *found) != words.end()) return found;
  const std::string meant = nearest(*found, std::vector<std::string>(words.begin(), words.end()));
  refuse(shown(*node_) + " is not one of " + word_list(words) +
         (meant.empty() ? "" : "; did you mean " + meant + "?"));
  return std::nullopt;
}

std::vector<std::string> Field::texts() const {
  std::vector<std::string> out;
  if (is(Node::Kind::kScalar)) return {node_->text};
  for (const Field& one : list()) out.push_back(one.text_or(""));
  return out;
}

std::vector<std::string> Field::words() const {
  if (!is(Node::Kind::kScalar)) return texts();
  auto line = split_command(node_->text);
  if (!line) {
    refuse(shown(*node_) + ": " + line.error().message);
    return {};
  }
  if (line->dropped.find_first_not_of(";& \t\r\n") != std::string::npos)
    warn("everything from the first " + line->dropped.substr(0, 1) +
         " on is dropped, as in Compose; to run it in a shell, write sh -c '...'");
  return std::move(line->words);
}

std::map<std::string, std::optional<std::string>> Field::pairs() const {
  std::map<std::string, std::optional<std::string>> out;
  if (is(Node::Kind::kList)) {
    for (const Field& one : list()) {
      const std::string text = one.text_or("");
      const size_t equals = text.find('=');
      if (text.empty() && one.present()) continue;  // an unset variable
      if (text.empty() || equals == 0) {
        one.refuse_value("NAME=VALUE");
        continue;
      }
      auto& value = out[text.substr(0, equals)];
      value = equals == text.npos ? std::optional<std::string>() : text.substr(equals + 1);
    }
    return out;
  }
  for (const auto& [name, value] : members()) {
    if (name.empty()) value.refuse("a name is empty");
    auto& text = out[name] = value.text();
    if (!text || value.node()->quoted) continue;
    const std::string written = std::exchange(*text, respelled(*text));
    if (*text != written && *text != "true" && *text != "false")
      value.warn("is read as a number and changes, as in Compose; quote it to keep it as written");
  }
  return out;
}

std::map<std::string, std::string> Field::texts_by_name() const {
  std::map<std::string, std::string> out;
  for (auto& [name, value] : pairs()) out[name] = value.value_or("");
  return out;
}

void Field::only(std::initializer_list<std::string_view> keys) const {
  only(std::vector<std::string>(keys.begin(), keys.end()));
}

void Field::only(const std::vector<std::string>& keys) const {
  if (node_ == nullptr) return;
  if (node_->kind != Node::Kind::kMap)
    return refuse_value("a group of keys; write `name: ...` below it");
  for (const Member& member : node_->members) {
    const std::string path = path_.empty() ? member.key : path_ + "." + member.key;
    if (path != "x-kith" && member.key.starts_with("x-") && means_extension(member))
      faults_->warn(member.place, path,
                    path_.empty() ? "is ignored; did you mean `x-kith`?"
                                  : "is ignored here; `x-kith` belongs at the top level, beside "
                                    "`services`, and applies to the whole project");
    if (member.key.starts_with("x-") || std::ranges::find(keys, member.key) != keys.end()) continue;
    const std::string meant =
        path_.empty() && means_extension(member) ? "x-kith" : nearest(member.key, keys);
    std::string why =
        meant.empty() ? "no such key here" : "no such key; did you mean `" + meant + "`?";
    if (member.key.find(kNoBreakSpace) != std::string::npos)
      why = "has a no-break space (U+00A0); replace it with an ordinary space";
    faults_->add(member.place, path, why);
  }
}

}  // namespace kith::compose
