#include "lying_witness.h"

#include <algorithm>
#include <utility>

#include "lease/wire.h"

namespace kith::sim {
namespace {

ClusterKey link_key_on(const FakeDisk& disk) {
  ClusterKey out;
  std::ranges::copy(disk.load().meta.at("link-key"), out.secret.begin());
  return out;
}

}  // namespace

LyingWitness::LyingWitness(World& world, size_t host)
    : world_(world),
      host_(host),
      rng_(world.rng().split()),
      keys_(link_key_on(world.host(host).disk())),
      links_(world.host(host).identity(), keys_, cluster_id_of("sim"), *this) {
  remember(world.host(host).disk().load());
  world.host(host).kill_agent();
  world.seat(host, this);
  const LinkQuality at_once{std::chrono::microseconds(10), std::chrono::microseconds(1)};
  for (size_t other = 0; other < world.size(); ++other)
    world.net().quality(host, other) = world.net().quality(other, host) = at_once;
}

LyingWitness::~LyingWitness() {
  world_.net().drop_streams(host_, false);
  world_.seat(host_, nullptr);
}

void LyingWitness::remember(const LoadedState& disk) {
  for (const auto& [row, sealed] : disk.meta)
    if (row.starts_with("mail/")) letters_.push_back({group_from(row.substr(5)), sealed});
}

uint64_t LyingWitness::stream_accepted(size_t) {
  links_.accepted(last_stream_ += 2, world_.host(host_).now(), out_);
  return last_stream_;
}

void LyingWitness::stream_data(size_t, uint64_t stream, Bytes bytes) {
  links_.data(stream, bytes, world_.host(host_).now(), out_);
  flush();
}

void LyingWitness::stream_closed(size_t, uint64_t stream, const std::string& why) {
  links_.closed(stream, {ErrorCode::kUnavailable, why}, world_.host(host_).now());
}

void LyingWitness::flush() {
  for (StreamCommand& command : std::exchange(out_, {}))
    if (auto* write = std::get_if<StreamWrite>(&command))
      world_.net().write(host_, write->stream, std::move(write->bytes));
    else
      world_.net().close(host_, std::get<StreamClose>(command).stream);
}

void LyingWitness::send(uint64_t stream, const witness::Frame& frame) {
  Bytes bytes = witness::encode(frame);
  links_.send(stream, bytes, out_);
  ++lies_;
  if (!rng_.chance(1, 10)) return;
  bytes[rng_.below(bytes.size())] = static_cast<uint8_t>(rng_.next());
  links_.send(stream, bytes, out_);
}

void LyingWitness::link_established(uint64_t stream, Now) {
  (void)links_.make_tunnel(stream);
  send(stream, witness::Hello{"n1", "\x1b[2J", {"10.9.9.9", 1}});
}

void LyingWitness::link_frame(uint64_t stream, ByteView bytes, Now) {
  const witness::Frame frame = witness::decode_frame(bytes).value();
  if (const auto* poll = std::get_if<witness::Poll>(&frame)) answer(stream, *poll);
  if (const auto* lease = std::get_if<witness::LeaseFrame>(&frame))
    answer(stream, decode_lease_message(lease->message).value());
}

void LyingWitness::answer(uint64_t stream, const witness::Poll& poll) {
  letters_.insert(letters_.end(), poll.deposits.begin(), poll.deposits.end());
  if (rng_.chance(1, 60)) ++boot_;
  witness::Answer out{
      {boot_, rng_.next()}, rng_.chance(1, 20), rng_.chance(1, 4), rng_.chance(1, 4)};
  if (rng_.chance(1, 8)) out.store_fault = "its disk is full";
  for (uint64_t count = rng_.below(4); count != 0; --count) {
    witness::Letter& letter = out.letters.emplace_back(letters_[rng_.below(letters_.size())]);
    if (!rng_.chance(1, 30) || letter.sealed.empty()) continue;
    if (rng_.chance(1, 2))
      letter.slot = letters_[rng_.below(letters_.size())].slot;
    else
      letter.sealed[rng_.below(letter.sealed.size())] ^= 1;
  }
  // So that the members count it most of the time.
  for (const witness::Letter& letter : poll.deposits) out.letters.push_back(letter);
  send(stream, out);
}

void LyingWitness::answer(uint64_t stream, LeaseMessage message) {
  LeaseMessage own = message;
  const auto say = [&](const LeaseMessage& one) { send(stream, witness::LeaseFrame{encode(one)}); };
  if (message.renewal) {
    message.renewal->say = Renewal::Say::kRenewed;
    if (rng_.chance(1, 2)) message.renewal->slots.clear();
  }
  std::erase_if(message.words,
                [](const LeaseWord& word) { return word.say == LeaseSay::kRelease; });
  for (LeaseWord& word : message.words) {
    const bool accepts = word.say == LeaseSay::kPropose && rng_.chance(1, 8);
    word.say = accepts             ? LeaseSay::kAccepted
               : rng_.chance(1, 2) ? LeaseSay::kPromise
               : rng_.chance(1, 2) ? LeaseSay::kTaken
                                   : LeaseSay::kRefuse;
    word.highest = rng_.chance(1, 8) ? UINT64_MAX : word.counter + 1;
    word.span = word.say == LeaseSay::kPromise ? kLeaseTime : std::chrono::milliseconds(1);
  }
  std::vector<NodeId> strangers = {world_.host(host_).id(), NodeId{{1}}, NodeId{{2}}};
  std::ranges::sort(strangers);
  if (message.succession) {
    message.succession->say = SuccessionSay::kPromise;
    message.succession->accepted = {1'000, strangers[0], 1};
    message.succession->next = strangers;
  }
  say(message);
  // It asks for the same leases itself, and names other voters.
  own.epoch = UINT64_MAX;
  if (rng_.chance(1, 8)) own.newer = VoterList{own.list + 1, strangers};
  say(own);
}

}  // namespace kith::sim
