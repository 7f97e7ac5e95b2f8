#include "node/store/spare_vote.h"

#include <algorithm>
#include <utility>

#include "node/store/voter_presence.h"

namespace kith {

Status can_spare_vote(const NodeId& voter, const Catalog& catalog, const DocStore& docs,
                      const Work& work) {
  const auto is_present = [&](const NodeId& node) {
    if (const Catalog::Witness* witness = catalog.witness(node)) return witness->sight.up;
    return catalog.roster().contains(node) && !work.hidden(node);
  };
  const auto runs_tasks = [&](const NodeView& node) {
    return node.id != voter && node.engine.up && is_present(node.id);
  };
  if (!is_present(voter) || std::ranges::none_of(work.nodes(), runs_tasks)) return {};
  for (const auto& [name, service] : catalog.services()) {
    const auto list = voters_on_record(docs, *service);
    if (!list || !list->has(voter)) continue;
    const auto absent = std::ranges::find_if_not(list->voters, is_present);
    if (absent == list->voters.end() ||
        std::cmp_not_equal(std::ranges::count_if(list->voters, is_present), list->majority()))
      continue;
    const std::string start =
        "without the vote of " + catalog.name_of(voter) + ", services would stop";
    if (catalog.roster().contains(*absent) || catalog.witness(*absent) != nullptr)
      return fail(
          ErrorCode::kConflict,
          start + " while " + catalog.name_of(*absent) +
              " is down. Start that host first. If it is gone for good, run `kith node rm " +
              catalog.name_of(*absent) + "`");
    return fail(
        ErrorCode::kConflict,
        start +
            ", because another voter was removed. If that was just now, try again in a minute. "
            "Otherwise add a host first, or run `kith eject "
            "--all` for a protected host, and give services the label io.kith.failover=manual");
  }
  return {};
}

}  // namespace kith
