#include "lease/founding.h"

#include <utility>

#include "base/hash.h"

namespace kith {
namespace {

/// From its first list, so that those of two clusters which become one are not taken for the same.
uint64_t group_of(uint64_t founding, const std::vector<NodeId>& voters) {
  uint64_t hash = 0;
  for (const NodeId& voter : voters) hash = stable_hash(voter.key, hash);
  return founding - 1 - hash % (founding / 256 + 1);
}

}  // namespace

Founding::Founding(uint64_t id, NodeId self, uint64_t boot, ByteView kept, Rng rng)
    : id_(id), succession_(self, boot, {}, rng) {
  if (kept.empty()) return;
  const auto state = decode_founding_state(kept);
  forgot_ = !state;
  if (state) succession_.restore(*state);
}

LeaseSend Founding::to(const NodeId& host, const SuccessionWord& word) const {
  return {host, {id_, 0, {}, word, {}}};
}

void Founding::send(const std::vector<Succession::Outgoing>& words, LeaseEffects& out) const {
  for (const Succession::Outgoing& one : words) out.sends.push_back(to(one.to, one.word));
}

void Founding::propose(std::vector<NodeId> hosts, std::vector<NodeId> voters, Instant now,
                       LeaseEffects& out) {
  succession_.ask_among(std::move(hosts));
  std::vector<Succession::Outgoing> words;
  succession_.propose(std::move(voters), now, words);
  send(words, out);
}

void Founding::advance(Instant now, LeaseEffects& out) {
  std::vector<Succession::Outgoing> words;
  succession_.advance(now, words);
  send(words, out);
}

void Founding::hear(const NodeId& from, const LeaseMessage& message, Instant now,
                    LeaseEffects& out) {
  if (message.group != id_ || !message.succession) return;
  const SuccessionWord& word = *message.succession;
  if (word.say == SuccessionSay::kPrepare || word.say == SuccessionSay::kAccept) {
    const bool too_few = word.say == SuccessionSay::kAccept && word.next.size() < kFewestVoters;
    if (forgot_ || too_few) return;
    const SuccessionWord said = succession_.answer(from, word);
    out.keeps.push_back({encode_founding_state(succession_.state()), {to(from, said)}});
    return;
  }
  std::vector<Succession::Outgoing> words;
  const auto chosen = succession_.hear(from, word, now, words);
  send(words, out);
  if (chosen) founded_ = Founded{group_of(id_, chosen->voters), chosen->voters};
}

}  // namespace kith
