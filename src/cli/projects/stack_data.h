#pragma once

// The content of a secret or config never changes, so an edited file becomes a new version:
// `shop_key`, then `shop_key.v2`, and so on. The names are numbered, because a hash of the content
// would let anybody who can list secrets test guesses.

#include <string>
#include <vector>

#include "base/json.h"
#include "cli/client.h"
#include "compose/stack.h"

namespace kith {

/// On every version but the first: the name in the Compose file's terms.
constexpr const char* kVersionOfLabel = "io.kith.version-of";

/// The body that creates it, without labels.
[[nodiscard]] Json data_body(const compose::StackData& data);

/// Renames each secret and config of the stack, and the references to it, to the version that has
/// its content or else to the next free name. Writes nothing to the cluster.
[[nodiscard]] Status choose_data_versions(const AgentClient& agent, compose::Stack& stack);

struct OldVersion {
  std::string kind;  ///< secret or config
  std::string id;
  std::string name;
};

/// The other versions of the stack's secrets and configs that no service uses, neither now nor
/// after a rollback.
[[nodiscard]] Result<std::vector<OldVersion>> unused_data_versions(const AgentClient& agent,
                                                                   const compose::Stack& stack);

}  // namespace kith
