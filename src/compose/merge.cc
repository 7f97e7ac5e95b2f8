#include "compose/merge.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <utility>

namespace kith::compose {
namespace {

using Kind = Node::Kind;
constexpr std::string_view kService = "services.*.";

template <size_t kCount>
bool is_one(const std::string& pattern, const std::array<std::string_view, kCount>& keys) {
  if (!pattern.starts_with(kService)) return false;
  return std::ranges::find(keys, std::string_view(pattern).substr(kService.size())) != keys.end();
}

bool replaced(const std::string& pattern) {
  constexpr std::array<std::string_view, 3> kKeys = {"command", "entrypoint", "healthcheck.test"};
  return is_one(pattern, kKeys);
}

/// May be written as a map or as a list of `NAME=VALUE` or names.
bool named(const std::string& pattern) {
  constexpr std::array<std::string_view, 11> kKeys = {"environment",
                                                      "labels",
                                                      "deploy.labels",
                                                      "annotations",
                                                      "sysctls",
                                                      "depends_on",
                                                      "networks",
                                                      "build.args",
                                                      "build.labels",
                                                      "build.ssh",
                                                      "build.additional_contexts"};
  return is_one(pattern, kKeys) || (pattern.ends_with(".labels") && !pattern.starts_with(kService));
}

/// May be written as one value or as a list.
bool listable(const std::string& pattern) {
  constexpr std::array<std::string_view, 7> kKeys = {
      "env_file", "label_file", "dns", "dns_search", "dns_opt", "tmpfs", "profiles"};
  return is_one(pattern, kKeys);
}

void as_list(Node& node) {
  if (node.kind != Kind::kScalar) return;
  Node list;
  list.kind = Kind::kList;
  list.place = node.place;
  list.tag = node.tag;
  list.items.push_back(std::move(node));
  node = std::move(list);
}

void as_map(Node& node, const std::string& pattern) {
  if (node.kind != Kind::kList) return;
  const bool only_names = pattern.ends_with(".depends_on") || pattern.ends_with(".networks");
  Node map;
  map.kind = Kind::kMap;
  map.place = node.place;
  map.tag = node.tag;
  for (Node& item : node.items) {
    if (item.kind != Kind::kScalar) return;  // whoever reads it says what is wrong
    const size_t end = only_names ? std::string::npos : item.text.find('=');
    Node value;
    value.place = item.place;
    if (end != std::string::npos) {
      value.kind = Kind::kScalar;
      value.quoted = true;
      value.text = item.text.substr(end + 1);
    }
    const std::string key = item.text.substr(0, end);
    map.erase(key);
    map.members.push_back({key, std::move(value), item.place});
  }
  node = std::move(map);
}

Node scalar_at(const Place& place, std::string text) {
  Node node;
  node.kind = Kind::kScalar;
  node.text = std::move(text);
  node.place = place;
  return node;
}

/// `build: ./app`
void as_build(Node& node) {
  if (node.kind != Kind::kScalar) return;
  node.kind = Kind::kMap;
  node.at("context") = scalar_at(node.place, std::exchange(node.text, {}));
}

/// A host may have several addresses, so an override adds to them.
void as_hosts(Node& node) {
  if (node.kind != Kind::kMap) return;
  node.kind = Kind::kList;
  for (Member& host : std::exchange(node.members, {})) {
    as_list(host.value);
    for (const Node& address : host.value.items)
      node.items.push_back(scalar_at(host.place, host.key + "=" + address.text));
  }
}

/// Gives a value the form in which it is merged.
void canonicalize(Node& node, const std::string& pattern) {
  if (named(pattern)) as_map(node, pattern);
  if (listable(pattern)) as_list(node);
  if (pattern == "services.*.build") as_build(node);
  if (pattern.starts_with(kService) && pattern.ends_with(".extra_hosts")) as_hosts(node);
}

std::string member_text(const Node& node, std::string_view key) {
  const Node* found = node.find(key);
  return found == nullptr ? "" : found->text;
}

/// What makes two items of a list one thing.
std::string identity(const Node& item, const std::string& pattern) {
  const std::string_view key = std::string_view(pattern).substr(kService.size());
  const bool map = item.kind == Kind::kMap;
  if (key == "volumes" || key == "devices") {
    if (map) return member_text(item, "target");
    const size_t colon = item.text.find(':');
    if (colon == std::string::npos) return item.text;
    return item.text.substr(colon + 1, item.text.find(':', colon + 1) - colon - 1);
  }
  if (key == "secrets" || key == "configs") {
    const std::string target = member_text(item, "target");
    return map ? (target.empty() ? member_text(item, "source") : target) : item.text;
  }
  if (key == "ports" && map) {
    const std::string protocol = member_text(item, "protocol");
    const std::string published = member_text(item, "published");
    return (published.empty() ? "" : published + ":") + member_text(item, "target") +
           (protocol.empty() || protocol == "tcp" ? "" : "/" + protocol);
  }
  std::string out = map ? "" : item.text;
  if (key == "ports" && out.ends_with("/tcp")) out.resize(out.size() - 4);
  if (key.ends_with("extra_hosts") && out.find('=') == out.npos && out.find(':') != out.npos)
    out[out.find(':')] = '=';
  return out;
}

void merge_lists(Node& base, const Node& over, const std::string& pattern) {
  const auto identity_of = [&](const Node& item) {
    if (pattern.starts_with(kService)) return identity(item, pattern);
    return item.kind == Kind::kMap ? member_text(item, "subnet") : item.text;
  };
  for (const Node& item : over.items) {
    const std::string same = identity_of(item);
    const auto found = std::ranges::find_if(
        base.items, [&](const Node& one) { return !same.empty() && identity_of(one) == same; });
    if (found == base.items.end())
      base.items.push_back(item);
    else
      *found = item;
  }
}

/// The options of one logging driver mean nothing to another.
bool changes_log_driver(const Node& base, const Node& over, const std::string& pattern) {
  return pattern == "services.*.logging" && base.find("driver") != nullptr &&
         over.find("driver") != nullptr &&
         member_text(base, "driver") != member_text(over, "driver");
}

void merge_maps(Node& base, Node& over, const std::string& pattern) {
  // A name without a value asks for the variable of the environment.
  const bool null_replaces = pattern.ends_with(".environment") || pattern.ends_with(".args");
  for (Member& member : over.members) {
    const std::string inner =
        pattern.empty() ? member.key : pattern + "." + (pattern == "services" ? "*" : member.key);
    Node* mine = base.find(member.key);
    if (mine == nullptr)
      base.members.push_back(std::move(member));
    else if (null_replaces && pattern != "services")
      *mine = std::move(member.value);
    else
      merge(*mine, member.value, inner);
  }
}

}  // namespace

void merge(Node& base, const Node& over, const std::string& pattern) {
  const bool replaces =
      over.tag != Node::Tag::kNone || replaced(pattern) || changes_log_driver(base, over, pattern);
  if (over.kind == Kind::kNull && !replaces) return;
  if (replaces || base.kind == Kind::kNull || base.tag == Node::Tag::kReset) {
    base = over;
    return;
  }
  Node other = over;
  canonicalize(base, pattern);
  canonicalize(other, pattern);
  if (base.kind == Kind::kList && other.kind == Kind::kList)
    merge_lists(base, other, pattern);
  else if (base.kind == Kind::kMap && other.kind == Kind::kMap)
    merge_maps(base, other, pattern);
  else
    base = std::move(other);
}

void drop_resets(Node& node) {
  std::erase_if(node.members, [](const Member& one) { return one.value.tag == Node::Tag::kReset; });
  std::erase_if(node.items, [](const Node& one) { return one.tag == Node::Tag::kReset; });
  for (Member& member : node.members) drop_resets(member.value);
  for (Node& item : node.items) drop_resets(item);
}

void make_dependencies_optional(Node& service) {
  Node* dependencies = service.find("depends_on");
  if (dependencies == nullptr) return;
  as_map(*dependencies, "services.*.depends_on");
  for (Member& one : dependencies->members) {
    if (one.value.kind == Kind::kNull) one.value.kind = Kind::kMap;
    if (one.value.kind == Kind::kMap) one.value.at("required") = scalar_at(one.place, "false");
  }
}

}  // namespace kith::compose
