#pragma once

// The texts of Docker's ContainerSpec that Swarm expands. `AnyJson` is a type of nlohmann's.

#include <cstddef>
#include <initializer_list>
#include <string>

namespace kith {

/// What a text of a spec may come to: the kernel takes no longer argument (execve(2)).
constexpr size_t kMaxExpandedText = size_t{128} * 1024;

/// Null if it is not there.
template <class AnyJson>
AnyJson* member_at(AnyJson& json, std::initializer_list<const char*> path) {
  AnyJson* out = &json;
  for (const char* key : path) {
    if (!out->contains(key)) return nullptr;
    out = &(*out)[key];
  }
  return out;
}

/// Calls `visit(std::string& text)` for those of one mount.
template <class AnyJson, class Visit>
void each_mount_template(AnyJson& mount, const Visit& visit) {
  for (AnyJson* texts : {member_at(mount, {"Source"}), member_at(mount, {"Target"}),
                         member_at(mount, {"VolumeOptions", "Labels"}),
                         member_at(mount, {"VolumeOptions", "DriverConfig", "Options"})})
    if (texts != nullptr)
      for (AnyJson& one : *texts)  // a string is its own only element
        if (one.is_string()) visit(one.template get_ref<std::string&>());
}

/// Calls `visit(const std::string& what, std::string& text)` for each, which may change the text.
/// `what` is `hostname`, `mounts` or `env NAME`.
template <class AnyJson, class Visit>
void each_template(AnyJson& container, const Visit& visit) {
  if (AnyJson* name = member_at(container, {"Hostname"}); name != nullptr && name->is_string())
    visit("hostname", name->template get_ref<std::string&>());
  if (AnyJson* variables = member_at(container, {"Env"}))
    for (AnyJson& one : *variables) {
      auto* text = one.template get_ptr<std::string*>();
      const size_t equals = text == nullptr ? std::string::npos : text->find('=');
      if (equals == std::string::npos) continue;
      std::string value = text->substr(equals + 1);
      visit("env " + text->substr(0, equals), value);
      text->replace(equals + 1, std::string::npos, value);
    }
  if (AnyJson* mounts = member_at(container, {"Mounts"}))
    for (AnyJson& mount : *mounts)
      each_mount_template(mount, [&](std::string& text) { visit("mounts", text); });
}

}  // namespace kith
