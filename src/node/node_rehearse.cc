// Node: edits tried out before any of them is made.

#include "node/edits/edit_ports.h"
#include "node/node.h"

namespace kith {

std::vector<Status> Node::rehearse(const std::vector<Edit>& edits, Now now) {
  Catalog catalog = catalog_;
  DocStore docs = docs_;
  Drafting host = drafting();
  const auto play = [&](const Edit& edit) -> Status {
    auto drafted = compatible(draft(edit, catalog, docs, work_, host, now.wall, rng_), docs);
    if (!drafted) return fail(drafted.error());
    DocEffects effects;
    const auto put = docs.put(drafted->key, std::move(drafted->body), now, self(), effects);
    if (!put) return fail(put.error());
    catalog.document_changed(docs, drafted->key);
    return {};
  };
  std::vector<Status> out;
  for (const Edit& edit : edits) {
    if (needs_voters(edit)) host.voters = 1;  // they would be made first
    if (const auto ingress = needs_ingress(edit, catalog)) (void)play(*ingress);
    out.push_back(play(edit));
  }
  return out;
}

}  // namespace kith
