#include "snapshots/restic/repository_keys.h"

#include <set>
#include <sstream>

#include "base/json.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {
namespace {

constexpr size_t kMaxRepositoryKeys = 16;

}  // namespace

std::vector<std::string> key_names(const std::string& list) {
  std::vector<std::string> out;
  std::istringstream names(list);
  for (std::string name; names >> name && out.size() < kMaxRepositoryKeys;)
    if (name.size() == 64 && from_hex(name)) out.push_back(name);
  return out;
}

void record_keys(Cluster& cluster, bool second, const std::string& repository_id,
                 const std::vector<std::string>& names) {
  cluster.write_action(snapshot_action(second, kKeysAction),
                       dump({{"repository_id", repository_id}, {"keys", names}}),
                       [](const Status&) {});
}

std::vector<std::string> keys_of_both(const Cluster& cluster, bool second,
                                      const std::vector<std::string>& own) {
  std::set<std::string> out(own.begin(), own.end());
  if (const auto other = snapshot_setting(cluster, !second))
    for (const ActionRecord& record : snapshot_actions(cluster, !second, kKeysAction))
      if (const Json listed = parse_sorted(record.body);
          text_at(listed, "repository_id") == other->repository_id)
        for (const std::string& name : texts_at(listed, "keys"))
          if (from_hex(name) && out.size() < 2 * kMaxRepositoryKeys) out.insert(name);
  return {out.begin(), out.end()};
}

}  // namespace kith
