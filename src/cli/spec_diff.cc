#include "cli/spec_diff.h"

#include <algorithm>
#include <array>
#include <map>

#include "base/json.h"
#include "base/text.h"
#include "cli/table.h"

namespace kith {
namespace {

constexpr size_t kMaxValue = 120;

/// The members by which an element of a list is known, the first that is there.
constexpr std::array<const char*, 5> kIdentities = {"Target", "SecretName", "ConfigName",
                                                    "TargetPort", "Name"};

std::string shown(const std::string& value) {
  return shortened(value, kMaxValue);
}

/// Two values that differ behind what is shown of them, from a little before that place on.
std::string changed(const std::string& before, const std::string& after) {
  if (shown(before) != shown(after)) return shown(before) + " -> " + shown(after);
  constexpr size_t kContext = 20;
  const auto differ = std::ranges::mismatch(before, after);
  auto at = static_cast<size_t>(differ.in1 - before.begin());
  at = whole_characters(before, at - std::min(at, kContext)).size();
  return "…" + shown(before.substr(at)) + " -> …" + shown(after.substr(at));
}

/// It would stand in whatever keeps the output.
bool is_password(std::string path) {
  if (path.find(".Env[") == path.npos) return false;
  std::ranges::transform(path, path.begin(), [](char c) {
    return c >= 'a' && c <= 'z' ? static_cast<char>(c - 32) : c;
  });
  return std::ranges::any_of(std::array{"PASS", "SECRET", "TOKEN", "KEY"},
                             [&](const char* word) { return path.find(word) != path.npos; });
}

/// Where an empty string is a value, and where the engine may have another default.
bool says_nothing(const std::string& path, const Json& value) {
  const auto below = [&](std::string_view map) { return path.find(map) != path.npos; };
  if (value.is_null()) return true;
  if (value == "")
    return !path.starts_with("Labels.") && !path.starts_with("Options.") && !below(".Labels.") &&
           !below(".Options.") && !below(".Sysctls.");
  return value == false && !path.ends_with(".Init");
}

std::string identity(const Json& element) {
  for (const char* key : kIdentities)
    if (const Json* found = member(element, key)) {
      std::string out = found->is_string() ? found->get<std::string>() : dump(*found);
      if (const std::string protocol = text_of(member(element, "Protocol")); !protocol.empty())
        out += "/" + protocol;
      return out;
    }
  return {};
}

using Flat = std::map<std::string, std::string>;

void flatten(const Json& value, const std::string& path, Flat& out);

void flatten_list(const Json& list, const std::string& path, Flat& out) {
  const bool environment = path.ends_with(".Env");
  std::map<std::string, int> seen;
  for (const Json& one : list) {
    if (environment && one.is_string()) {
      const auto text = one.get<std::string>();
      const size_t equals = text.find('=');
      out[path + "[" + text.substr(0, equals) + "]"] =
          equals == text.npos ? "unset" : dump(Json(text.substr(equals + 1)));
      continue;
    }
    if (!one.is_object()) {  // the order of words and constraints counts
      out[path] = dump(list);
      return;
    }
    std::string name = identity(one);
    if (const int again = seen[name]++; again > 0) name += "#" + std::to_string(again + 1);
    flatten(one, path + "[" + name + "]", out);
  }
}

void flatten(const Json& value, const std::string& path, Flat& out) {
  if (value.is_object()) {
    for (const auto& [key, inner] : value.items())
      flatten(inner, path.empty() ? key : path + "." + key, out);
  } else if (value.is_array()) {
    flatten_list(value, path, out);
  } else if (!says_nothing(path, value)) {
    const bool untouched = path == "TaskTemplate.ForceUpdate" && value == 0;
    if (!untouched) out[path] = dump(value);
  }
}

}  // namespace

std::vector<std::string> spec_diff(const Json& before, const Json& after) {
  Flat old;
  Flat now;
  flatten(before, "", old);
  flatten(after, "", now);
  std::vector<std::string> out;
  const auto say = [&](const char* mark, const std::string& path, const std::string& what) {
    out.push_back(mark + path + ": " + (is_password(path) ? "(not shown)" : what));
  };
  for (const auto& [path, value] : old) {
    const auto at = now.find(path);
    if (at == now.end())
      say("- ", path, shown(value));
    else if (at->second != value)
      say("  ", path, changed(value, at->second));
  }
  for (const auto& [path, value] : now)
    if (!old.contains(path)) say("+ ", path, shown(value));
  return out;
}

}  // namespace kith
