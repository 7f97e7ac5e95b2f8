#pragma once

// Whether two containers of one host are instances of the same program on the same data.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/result.h"

namespace kith {

/// A container as GET /containers/json lists it.
struct Instance {
  std::string id = {};
  std::string name = {};
  bool runs = false;
  std::string task = {};     ///< empty: it is outside kith
  std::string stack = {};    ///< of a task
  std::string service = {};  ///< `shop_db`, also under Compose
  std::string image_id = {};
  std::string repository = {};
  std::string command = {};
  /// The path or volume name at each writable target, without the host's own, such as sockets.
  std::map<std::string, std::string> writes = {};
};

[[nodiscard]] Result<std::vector<Instance>> listed_instances(const std::string& body);

/// The name in kith of a service of Docker Compose.
[[nodiscard]] std::string compose_service_name(const std::string& project, const std::string& key);

/// Whether `other` must not run beside `task`: it is the same service under Compose and shares
/// data with it, or it has the same image, command and data. Tasks of one stack never conflict.
/// `excluded` names the sources that are not the project's own data.
[[nodiscard]] bool duplicates(const Instance& task, const Instance& other,
                              const std::vector<std::string>& excluded = {});

/// Docker lists the path that a folder had at the start. This gives `other`, whose process is
/// `pid`, the path of `task` wherever both are one folder. It reads no disk.
void follow_renames(const Instance& task, Instance& other, uint32_t pid);

}  // namespace kith
