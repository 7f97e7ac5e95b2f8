#pragma once

// What does not come along with a protected host, or is different afterwards. None of it keeps a
// project behind.

#include <compare>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

namespace kith {

struct Caveat {
  enum class Kind : uint8_t {
    kPassing,          ///< a container that is not recorded
    kSharedVolume,     ///< a volume
    kHooks,            ///< a project
    kHostAddress,      ///< a container; `detail` has the address and where it is
    kNoRestartPolicy,  ///< a running container
    kHostName,         ///< a container whose host name is its ID on each host
    kPartialImage,  ///< an image that Docker cannot export; `detail` has the command that mends it
  };
  Kind kind;
  std::string name;
  std::string detail = {};
  auto operator<=>(const Caveat&) const = default;
};

struct UnitWarning {
  std::string code;
  std::vector<std::string> names;
  std::string message;
};

/// One for each kind. `floating`: the unit's address, or empty.
[[nodiscard]] std::vector<UnitWarning> unit_warnings(const std::set<Caveat>& caveats,
                                                     const std::string& floating);

}  // namespace kith
