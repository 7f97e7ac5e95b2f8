#pragma once

// How stack.cc and the sources beside it share the work.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "compose/field.h"
#include "compose/paths.h"
#include "compose/stack.h"
#include "compose/variables.h"

namespace kith::compose {

/// One entry of the top-level volumes.
struct Volume {
  std::string name;
  bool external = false;
  std::string driver;
  std::map<std::string, std::string> options;
  std::map<std::string, std::string> labels;
};

/// One entry of the top-level secrets or configs.
struct Declared {
  Field from;
  StackData data;  ///< its content is read when a service uses it
  bool used = false;
  std::string host_path = {};  ///< of a folder or a large file, which is mounted instead
};

/// What services may name, by the keys of the file.
struct Surroundings {
  const StackInput* input = nullptr;
  std::string stack;
  const Variables* variables = nullptr;  ///< the project's
  std::map<std::string, Volume> volumes;
  std::map<std::string, StackNetwork> networks;
  std::map<std::string, Declared> secrets;
  std::map<std::string, Declared> configs;
  std::set<std::string> used_networks;  ///< named by a service
  bool protects = false;                ///< by `x-kith`

  /// `shop_web`
  [[nodiscard]] std::string scoped(const std::string& key) const { return stack + "_" + key; }
};

/// The top level but for services. The default network is among `networks` whether declared or not.
void read_top(const Field& root, Surroundings& around);

/// Reads the content of a secret or config, once.
void use_data(Declared& declared, const Surroundings& around);

/// `services`: all of the file's.
StackService read_service(const std::string& key, const Field& services, Surroundings& around);
/// The service's `image`, or the name of the image that is built for it. Empty if it has neither.
[[nodiscard]] std::string image_of(const std::string& key, const Field& service,
                                   const Surroundings& around);

[[nodiscard]] StackBuild read_build(const std::string& key, const Field& service,
                                    const Surroundings& around);
/// Moves each build behind those that it uses as contexts, and adds them to its options.
void sort_builds(const Field& services, std::vector<StackBuild>& builds);

// Parts of a service, each put into its spec.
void read_image_and_process(const std::string& key, const Field& from, Surroundings& around,
                            Json& spec);
void read_run_options(const Field& from, const Surroundings& around, Json& spec);
void read_engine_options(const Field& from, Json& spec);
void read_devices(const Field& from, Json& spec);
void read_deploy(const Field& from, Json& spec);
void read_ports(const Field& from, Json& spec);
void read_mounts(const std::string& key, const Field& services, Surroundings& around, Json& spec);
void read_data(const Field& from, Surroundings& around, Json& spec);
void read_networks(const std::string& key, const Field& from, Surroundings& around, Json& spec);

/// Pairs of a name and an address.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> read_extra_hosts(const Field& from);
/// Docker's list of ulimits.
[[nodiscard]] Json read_ulimits(const Field& from);
/// Sets a service label to a map or a list in JSON, unless that is empty.
void put_json_label(const char* label, const Json& value, Json& spec);

/// `compose.yaml:12: services.web`
[[nodiscard]] std::string where(const Field& at);
/// Those of the file in which `at` stands.
[[nodiscard]] inline const Variables& variables_at(const Field& at) {
  return *at.place().source->variables;
}

/// Says what is wrong with a name that is `at`, if it is not one of `declared`.
void refuse_undeclared(const Field& at, const std::string& name, const std::string& where,
                       const std::vector<std::string>& declared);

/// By a text that each has, equal ones in their order, as Docker's client sorts.
void sort_by(const char* key, Json& list);

template <class Map>
std::vector<std::string> keys_of(const Map& map) {
  std::vector<std::string> out;
  for (const auto& [key, value] : map) out.push_back(key);
  return out;
}

}  // namespace kith::compose
