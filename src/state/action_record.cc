#include "state/action_record.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "store/doc_store.h"

namespace kith {

std::string action_key(std::string_view name, const NodeId& host) {
  return std::string(kActionPrefix).append(name) + "/" + host.hex();
}

std::vector<ActionRecord> action_records(const DocStore& docs, std::string_view prefix) {
  std::vector<ActionRecord> records;
  for (const Document* document : docs.list(std::string(kActionPrefix).append(prefix))) {
    const std::string rest = document->key.substr(kActionPrefix.size());
    const size_t slash = rest.rfind('/');
    if (slash == std::string::npos || slash < prefix.size()) continue;
    if (const auto host = NodeId::from_hex(rest.substr(slash + 1)))
      records.push_back({rest.substr(0, slash), *host, document->body});
  }
  return records;
}

std::vector<NodeId> rank_hosts(std::string_view name, std::vector<NodeId> hosts) {
  const uint64_t seed = stable_hash(name);
  std::ranges::sort(hosts, {}, [seed](const NodeId& host) {
    return std::pair(stable_hash(host.hex(), seed), host);
  });
  return hosts;
}

}  // namespace kith
