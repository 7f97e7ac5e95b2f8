#include "node/peers/witness_enrolment.h"

#include <algorithm>
#include <cctype>

#include "gossip/crypto.h"
#include "node/edits/drafts.h"
#include "node/edits/edit_queue.h"
#include "node/store/keys.h"

namespace kith {
namespace {

constexpr size_t kMaxWitnessName = 60;

}  // namespace

std::vector<WitnessEnrolment::Token> WitnessEnrolment::tokens(Now now) const {
  std::vector<Token> out;
  for (const auto& [key, doc] : ctx_.catalog.witness_docs())
    if (doc.token && doc.issuer == ctx_.self()) out.push_back({*doc.token, doc.address});
  invitations_.each_for_witness(now, [&](const ClusterKey& token, const Endpoint& address) {
    out.push_back({token, address});
  });
  return out;
}

/// The core has no source of secrets but this node's identity.
ClusterKey WitnessEnrolment::draw(const char* purpose, const ClusterKey& token) const {
  return {
      keyed_hash(ctx_.setup.identity.seed(), purpose, {token.secret, u64_bytes(ctx_.setup.boot)})};
}

void WitnessEnrolment::submit(uint64_t id, Edit edit) {
  if (editing_.insert(id).second &&
      ctx_.edits.submit(std::move(edit), [this, id](bool) { editing_.erase(id); }) == 0)
    editing_.erase(id);
}

std::string WitnessEnrolment::objection(const NodeId& node) const {
  if (ctx_.catalog.witnesses().size() >= kMaxWitnesses)
    return "it has " + std::to_string(kMaxWitnesses) + " witnesses. Remove one with `kith node rm`";
  if (ctx_.catalog.witness(node) != nullptr || ctx_.catalog.roster().contains(node) ||
      ctx_.keys.banned(node))
    return "it knows this identity already. Empty the witness's data_dir";
  const WitnessDoc any;
  const Status allowed =
      may_write(ctx_, any.key(), with_required_features(any.key(), to_json(any), {}));
  return allowed ? "" : "a witness needs kith 0.7.0 or later on every host, and all of them up";
}

/// No command that names a host may come to mean the witness.
std::string WitnessEnrolment::free_name(const std::string& wanted) const {
  std::string base = wanted.substr(0, kMaxWitnessName);
  std::erase_if(base, [](unsigned char c) {
    return std::isalnum(c) == 0 && c != '-' && c != '_' && c != '.';
  });
  if (base.empty()) base = "witness";
  const auto is_taken = [&](const std::string& name) {
    const auto has_it = [&](const auto& one) { return ctx_.catalog.name_of(one.first) == name; };
    return std::ranges::any_of(ctx_.catalog.roster(), has_it) ||
           std::ranges::any_of(ctx_.catalog.witnesses(), has_it);
  };
  std::string name = base;
  for (int number = 2; is_taken(name); ++number) name = base + "-" + std::to_string(number);
  return name;
}

std::optional<witness::Enrolment> WitnessEnrolment::advance(const ClusterKey& token,
                                                            const NodeId& node,
                                                            const witness::Hello& hello, Now now) {
  const auto refuse = [](std::string why) { return witness::Enrolment{{}, std::move(why)}; };
  WitnessDoc doc{.id = token.id(), .issuer = ctx_.self(), .token = token};
  if (editing_.contains(doc.id) || !ctx_.life.synced) return std::nullopt;
  const auto known = ctx_.catalog.witness_docs().find(doc.key());
  const bool has_doc = known != ctx_.catalog.witness_docs().end();
  if (has_doc) doc = known->second;
  if (!doc.node.none()) {
    if (doc.node != node || !doc.token)
      return refuse(
          "its invitation is used up. A witness that has lost its disk needs a new one too");
    return witness::Enrolment{doc.link_key()};
  }
  if (std::string why = objection(node); !why.empty()) return refuse(std::move(why));
  if (std::string why = has_doc ? "" : invitations_.spend_on_witness(token, node, now);
      !why.empty())
    return refuse(std::move(why));
  // First, so that the secret never reaches the witness's earlier self.
  if (!doc.replaces.none() && !ctx_.keys.banned(doc.replaces)) {
    submit(doc.id, KeyEdit{KeyEdit::kBan, 0, draw("kith key after a witness 1", token),
                           doc.replaces, true});
    return std::nullopt;
  }
  doc.node = node;
  doc.name = free_name(hello.name);
  doc.address = hello.address;
  doc.secret = draw("kith witness secret 1", token);
  submit(doc.id, WriteWitness{doc});
  return std::nullopt;
}

void WitnessEnrolment::confirm(const WitnessDoc& doc) {
  if (!doc.token || doc.issuer != ctx_.self()) return;
  WitnessDoc confirmed = doc;
  confirmed.token.reset();
  submit(doc.id, WriteWitness{std::move(confirmed)});
}

}  // namespace kith
