#pragma once

// The gate: a shell script that containerd finds in place of runc. It needs no other file of kith,
// and passes on every call that concerns neither a protected container nor a converted project.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "protected_host/container.h"

namespace kith::protected_host {

constexpr const char* kGateFolder = "/usr/local/sbin";
constexpr const char* kGatePath = "/usr/local/sbin/runc";
constexpr std::string_view kGateHead = "#!/bin/sh\n# kith's gate";
/// The gate refuses a container of this name, and says so, while a file of this name is in `run`.
constexpr const char* kCanary = "kith-gate-canary";
constexpr const char* kCanaryRefused = "kith: the gate holds";
/// The gate passes a container of a converted project while `run` has a file of this name and its
/// ID.
constexpr const char* kGivenBack = "given-back-";

/// The containers that need one unit's permit.
struct GateRule {
  std::string unit;
  std::set<std::string> projects = {};  ///< of Compose
  std::set<std::string> names = {};     ///< of loose containers
  std::set<StorageItem> items = {};     ///< and any container that mounts one of these
  std::string refusal = {};
  /// A container that mounts a project's data needs that project's part of the permit too.
  std::map<std::string, std::set<StorageItem>> data = {};
  /// The IDs of other containers that can write to one of `items` through a folder above it. The
  /// folder would also match the host's own containers, and those that only read.
  std::set<std::string> above = {};
  bool operator==(const GateRule&) const = default;

  /// `loose`: it is one container without Compose.
  void add(const std::string& project, bool loose, const UnitProject& summary);
  void add_data(const std::string& project, const UnitProject& summary);
  void forget(const std::string& project);
  /// As the script decides.
  [[nodiscard]] bool matches(const Inspected& container) const;
  /// The projects whose permits it needs.
  [[nodiscard]] std::set<std::string> projects_of(const Inspected& container) const;
};

/// `run`: kInPlaceRun.
[[nodiscard]] std::string gate_script(const std::vector<GateRule>& rules,
                                      const std::string& docker_root, const std::string& run);
[[nodiscard]] bool guards_a_unit(const std::string& script);

/// The project's folder of each service, by its name in kith. The gate refuses Compose's containers
/// of these services, apart from one-offs.
using ConvertedServices = std::map<std::string, std::string>;

// The rules for converted projects are a section of the script. Each of the two kinds of rules is
// replaced without knowledge of the other, which may be from an earlier agent.
[[nodiscard]] std::string converted_section(const ConvertedServices& services);
[[nodiscard]] std::string converted_section_in(const std::string& script);
/// In place of the one that it has. Empty if the script then guards nothing.
[[nodiscard]] std::string with_converted_section(std::string script, const std::string& section);
[[nodiscard]] bool guards_service(const std::string& script, const std::string& service);

}  // namespace kith::protected_host
