#include "node/edits/drafts.h"

#include <set>
#include <utility>

#include "node/controller.h"
#include "node/store/replica.h"

namespace kith {

Drafting drafting(const Context& ctx) {
  Drafting out{ctx.self(), ctx.setup.overlay, ctx.setup.own_ports()};
  out.boot = ctx.setup.boot;
  for (const auto& controller : ctx.controllers) controller->describe_drafting(out);
  return out;
}

Status may_write(const Context& ctx, const std::string& key, std::string_view body) {
  if (ctx.life.tenure != Tenure::kHeld)
    return fail(ErrorCode::kUnavailable,
                "this host may be a copy of another one, so it takes no changes. `kith status` "
                "shows what to do");
  std::set<NodeId> others;
  if (!missing_features(recent_features(required_features(body)), ctx.catalog.features_in_use())
           .empty()) {
    if (!ctx.life.synced)
      return fail(ErrorCode::kUnavailable,
                  "this agent does not know the versions of the other nodes yet. Try again in a "
                  "few seconds");
    for (const auto& [node, entry] : ctx.catalog.roster()) others.insert(node);
    for (const Peer& peer : ctx.members.peers()) others.insert(peer.id);
    others.erase(ctx.self());
  }
  return ctx.store.compatibility().check_write(key, body, others);
}

Result<Drafted> compatible(const Context& ctx, Result<Drafted> drafted, const DocStore& docs) {
  if (!drafted) return drafted;
  const Document* before = docs.find(drafted->key);
  drafted->body = with_required_features(drafted->key, std::move(drafted->body),
                                         before == nullptr ? std::string_view() : before->body);
  const Status allowed = drafted->remove
                             ? ctx.store.compatibility().check_removal(drafted->key, docs)
                             : may_write(ctx, drafted->key, drafted->body);
  if (!allowed) return fail(allowed.error());
  return drafted;
}

}  // namespace kith
