#include "projects/owners_words.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <set>
#include <utility>

#include "state/in_place.h"

namespace kith {
namespace {

constexpr std::string_view kUnitStart = "host-";
constexpr std::string_view kServiceEnd = "_containers";

bool in_unit_name(char c) {
  return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '-';
}

/// Of a longer name or a path, a part means something else.
bool joins_names(char c) {
  return in_unit_name(c) || c == '_' || c == '/';
}

void substitute(std::string& text, std::string_view old, std::string_view by) {
  for (size_t at = 0; (at = text.find(old, at)) != std::string::npos; at += by.size())
    text.replace(at, old.size(), by);
}

/// The units whose service the text names.
std::set<std::string> units_named_in(std::string_view text) {
  std::set<std::string> out;
  for (size_t end = 0; (end = text.find(kServiceEnd, end)) != std::string_view::npos; ++end) {
    size_t begin = end;
    while (begin > 0 && in_unit_name(text[begin - 1])) --begin;
    if (is_unit_service(text.substr(begin, end + kServiceEnd.size() - begin)))
      out.emplace(text.substr(begin, end - begin));
  }
  return out;
}

/// `rest` follows the subject, up to the end of its sentence.
std::string in_plural(std::string rest) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 17> kVerbs = {
      {{"is", "are"},
       {"was", "were"},
       {"has", "have"},
       {"does", "do"},
       {"goes", "go"},
       {"fails", "fail"},
       {"keeps", "keep"},
       {"loses", "lose"},
       {"moves", "move"},
       {"needs", "need"},
       {"restarts", "restart"},
       {"runs", "run"},
       {"starts", "start"},
       {"stays", "stay"},
       {"stops", "stop"},
       {"waits", "wait"},
       {"already has", "already have"}}};
  for (const auto& [one, many] : kVerbs)
    if (rest.starts_with(" " + std::string(one)) &&
        (rest.size() == one.size() + 1 || !joins_names(rest[one.size() + 1])))
      rest.replace(1, one.size(), many);
  const size_t end = std::min({rest.find(". "), rest.find(": "), rest.size()});
  std::string clause = rest.substr(0, end);
  substitute(clause, " its ", " their ");
  return clause + rest.substr(end);
}

std::string prose_for(std::string text, const std::string& unit) {
  const std::string service = HostUnit{unit}.service();
  const std::string records = HostUnit{unit}.definition("").name;
  for (size_t at = 0; (at = text.find(records, at)) != std::string::npos;) {
    // The anchor's name is that prefix alone.
    const size_t end = at + records.size();
    const bool of_project = end < text.size() && joins_names(text[end]);
    text.replace(at, records.size(), of_project ? "kith's record of " : "kith's own records");
  }
  for (const std::string& name :
       {service + ".1", "service " + service, "service/" + service, service})
    substitute(text, name, unit);
  const std::string projects = projects_of_unit(unit);
  for (size_t at = 0; (at = text.find(unit, at)) != std::string::npos;) {
    const std::string before = text.substr(0, at);
    const std::string rest = text.substr(at + unit.size());
    if ((at > 0 && joins_names(before.back())) || (!rest.empty() && joins_names(rest.front())) ||
        before.ends_with("-p ")) {
      at += unit.size();
      continue;
    }
    constexpr std::array kPrepositions = {" of ", " for ", " on ", " to ", " with "};
    const bool subject = std::ranges::none_of(
        kPrepositions, [&](const char* word) { return before.ends_with(word); });
    text = before + projects + (subject ? in_plural(rest) : rest);
    at += projects.size();
  }
  return text;
}

/// Any other command needs the service's own name.
std::string command_for(std::string command, const std::string& unit) {
  const std::string service = HostUnit{unit}.service();
  for (const std::string& words : {"move " + service + ".1 ", "move --stack " + unit + " "})
    substitute(command, words, "move --all -p " + unit + " ");
  substitute(command, "move --no-copy " + service + ".1 ", "move --no-copy " + unit + " ");
  for (const std::string& name : {service + ".1", service}) {
    substitute(command, "explain " + name, "explain " + unit);
    substitute(command, "logs " + name, "logs -p " + unit);
    substitute(command, "service ps " + name, "explain " + unit);
  }
  return command;
}

}  // namespace

bool is_unit_service(std::string_view name) {
  if (!name.starts_with(kUnitStart) || !name.ends_with(kServiceEnd)) return false;
  name.remove_suffix(kServiceEnd.size());
  return name.size() > kUnitStart.size() && std::ranges::all_of(name, in_unit_name);
}

std::string projects_of_unit(std::string_view unit) {
  if (unit.starts_with(kUnitStart)) unit.remove_prefix(kUnitStart.size());
  return std::string(unit) + "'s projects";
}

std::string in_owners_words(std::string text, std::span<const std::string> units) {
  std::set<std::string> named = units_named_in(text);
  for (const std::string& unit : units)
    if (text.find(unit) != std::string::npos) named.insert(unit);
  if (named.empty()) return text;
  substitute(text, "its voters", "the hosts");
  substitute(text, "the voter ", "the host ");
  substitute(text, "every node refused, tried again with back-off", "kith keeps trying");
  std::string out;
  bool command = false;
  for (size_t at = 0; at <= text.size(); command = !command) {
    const size_t end = std::min(text.find('`', at), text.size());
    std::string piece = text.substr(at, end - at);
    for (const std::string& unit : named)
      piece = command ? command_for(std::move(piece), unit) : prose_for(std::move(piece), unit);
    out += piece + text.substr(end, 1);
    at = end + 1;
  }
  return out;
}

}  // namespace kith
