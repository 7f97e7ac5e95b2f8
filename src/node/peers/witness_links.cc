#include "node/peers/witness_links.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/escape.h"
#include "gossip/announcement.h"
#include "node/store/disk_queue.h"
#include "node/store/keys.h"
#include "node/store/replica.h"
#include "node/store/voter_presence.h"
#include "node/store/work.h"
#include "state/removed_node.h"

namespace kith {
namespace {

/// Apart from the numbers of the streams to members.
constexpr uint64_t kFirstWitnessStream = (uint64_t{1} << 62) + 1;
constexpr Duration kWitnessPollEvery = std::chrono::milliseconds(500);
constexpr Duration kShortestPollPause = std::chrono::milliseconds(5);
/// A new stream then works sooner than TCP would repeat its packets.
constexpr Duration kWitnessStreamSilence = std::chrono::seconds(3);
/// So that its vote returns as soon after a short cut as a member's.
constexpr Duration kFirstDialPause = std::chrono::milliseconds(250);
constexpr unsigned kFirstDials = 40;
constexpr Duration kLaterDialPause = std::chrono::seconds(2);
constexpr Duration kToEnrol = std::chrono::seconds(8);
constexpr uint32_t kMaxFramesASecond = 2'000;
constexpr size_t kMaxSessionsAKey = 4;
constexpr Duration kSlowestByte = std::chrono::microseconds(64);  ///< 125 kbit/s
/// By then a witness has noticed the failure of a host too.
constexpr Duration kCutIsCertain = std::chrono::seconds(5);

}  // namespace

WitnessLinks::WitnessLinks(Context& ctx, Invitations& invitations, OnLease on_lease)
    : ctx_(ctx),
      enrolment_(ctx, invitations),
      on_lease_(std::move(on_lease)),
      links_(ctx.setup.identity, accepted_, cluster_id_of(ctx.setup.cluster), *this,
             kFirstWitnessStream) {}

const WitnessDoc* WitnessLinks::owner_of(uint64_t link_key) const {
  for (const auto& [node, known] : ctx_.catalog.witnesses())
    if (known.doc.link_key().id() == link_key) return &known.doc;
  return nullptr;
}

WitnessLinks::Contact& WitnessLinks::contact_of(const WitnessDoc& doc) {
  if (!contacts_.contains(doc.node)) contacts_.emplace(doc.node, Contact{WitnessMail(ctx_, doc)});
  return contacts_.at(doc.node);
}

Duration WitnessLinks::patience(const Contact& contact) const {
  return ctx_.setup.swim.budget() +
         std::min<Duration>(4 * contact.round_trip, std::chrono::seconds(2));
}

// --- Streams -----------------------------------------------------------------------------------

bool WitnessLinks::adopt(uint64_t stream, uint64_t key_id, std::string source, Now now) {
  std::optional<ClusterKey> key;
  if (const WitnessDoc* doc = owner_of(key_id)) key = doc->link_key();
  for (const WitnessEnrolment::Token& token : enrolment_.tokens(now))
    if (token.key.id() == key_id) key = token.key;
  if (!key) return false;
  accepted_ = KeyRing(*key);
  links_.accepted(stream, now, ctx_.out.streams);
  if (links_.alive(stream)) sessions_[stream] = {*key, std::move(source), now.mono};
  return true;
}

bool WitnessLinks::admits(const NodeId& peer, uint64_t key_id) const {
  const WitnessDoc* doc = owner_of(key_id);
  return ctx_.life.tenure == Tenure::kHeld && (doc == nullptr || doc->node == peer);
}

void WitnessLinks::link_established(uint64_t stream, Now now) {
  const uint64_t key = links_.key_id(stream);
  const auto is_like = [&](const auto& one) {
    return !links_.peer(one.first).none() && links_.key_id(one.first) == key;
  };
  if (std::cmp_greater(std::ranges::count_if(sessions_, is_like), kMaxSessionsAKey) ||
      !links_.make_tunnel(stream))
    return close(stream);
  sessions_.at(stream).began = now.mono;
  due_ = now.mono;
}

void WitnessLinks::link_lost(uint64_t stream, const Error&, bool, Now now) {
  sessions_.erase(stream);
  for (auto& [node, contact] : contacts_)
    if (contact.stream == stream) {
      contact.stream = 0;
      contact.asked = kNever;
    }
  due_ = now.mono;
}

void WitnessLinks::close(uint64_t stream) {
  links_.drop(stream, ctx_.now, ctx_.out.streams);
}

void WitnessLinks::link_frame(uint64_t stream, ByteView bytes, Now now) {
  Session& session = sessions_.at(stream);
  if (now.mono >= session.second + std::chrono::seconds(1))
    session.second = now.mono, session.frames = 0;
  if (++session.frames > kMaxFramesASecond) return close(stream);
  auto frame = witness::decode_frame(bytes);
  if (!frame) return;
  if (auto* hello = std::get_if<witness::Hello>(&*frame); hello != nullptr && !session.hello)
    return greeted(stream, std::move(*hello), now);
  const auto at = contacts_.find(links_.peer(stream));
  if (at == contacts_.end() || at->second.stream != stream) return;
  Contact& contact = at->second;
  if (const auto* lease = std::get_if<witness::LeaseFrame>(&*frame))
    return on_lease_(at->first, lease->message, now);
  if (auto* answer = std::get_if<witness::Answer>(&*frame);
      answer != nullptr && contact.asked != kNever)
    take(contact, std::move(*answer), now);
  if (std::holds_alternative<witness::Nudge>(*frame)) contact.hurries = true;
  due_ = now.mono;
}

void WitnessLinks::greeted(uint64_t stream, witness::Hello hello, Now now) {
  Session& session = sessions_.at(stream);
  // Where it was met, rather than any address that it would have the members dial.
  if (const Endpoint& dialled = links_.address(stream); !dialled.host.empty())
    hello.address = dialled;
  else if (!session.source.empty())
    hello.address.host = session.source;
  session.hello = hello;
  due_ = now.mono;
  const WitnessDoc* doc = owner_of(session.key.id());
  if (doc == nullptr) return;
  Contact& contact = contact_of(*doc);
  // Both sides have dialled.
  if (contact.stream != 0 && !contact.is_overdue(now.mono)) return close(stream);
  if (contact.stream != 0) close(contact.stream);
  contact.stream = stream;
  contact.has_answered = false;
  contact.outline = {};
  contact.version = escape_controls(hello.version);
  contact.seen = hello.address;
  contact.hurries = true;
}

void WitnessLinks::take(Contact& contact, witness::Answer answer, Now now) {
  const Duration took = now.mono - std::exchange(contact.asked, kNever);
  // The least of the recent ones, since a batch of letters takes longer.
  contact.round_trip = contact.round_trip == Duration{}
                           ? took
                           : std::min(took, contact.round_trip + contact.round_trip / 16);
  contact.answers_until = now.mono + kWitnessPollEvery + patience(contact);
  contact.has_answered = true;
  contact.stops_since = answer.stops ? std::min(contact.stops_since, now.mono) : kNever;
  contact.mail.take(answer, now);
  contact.hurries =
      contact.hurries || answer.more || (contact.mail.has_deposits() && !answer.letters.empty());
  answer.letters.clear();
  contact.said = std::move(answer);
}

void WitnessLinks::send_lease(const NodeId& to, ByteView message) {
  if (const auto at = contacts_.find(to); at != contacts_.end())
    links_.send(at->second.stream,
                witness::encode(witness::LeaseFrame{{message.begin(), message.end()}}),
                ctx_.out.streams);
}

void WitnessLinks::announcement(ByteView datagram, Now now) {
  for (const auto& [node, known] : ctx_.catalog.witnesses()) {
    const std::array key = {known.doc.link_key()};
    const auto heard = open_announcement(datagram, key, cluster_id_of(ctx_.setup.cluster));
    if (!heard || !ctx_.setup.discovery || contact_of(known.doc).stream != 0) continue;
    contact_of(known.doc).seen = heard->announcement.address;
    due_ = now.mono;
  }
}

/// Takes the addresses in turn.
void WitnessLinks::dial(const ClusterKey& key, const NodeId& node,
                        std::span<const Endpoint> addresses, Now now) {
  Dialling& dialling = dialling_[key.id()];
  if (now.mono >= dialling.at) {
    const Endpoint& address = addresses[dialling.tries++ % addresses.size()];
    dialling.at = now.mono + (dialling.tries < kFirstDials ? kFirstDialPause : kLaterDialPause);
    const uint64_t stream = address.host.empty() ? 0
                                                 : links_.open(address, node, LinkPurpose::kPing,
                                                               KeyRing(key), now, ctx_.out.streams);
    if (stream != 0) sessions_[stream] = {key, {}, now.mono};
  }
  due_ = std::min(due_, dialling.at);
}

// --- Time --------------------------------------------------------------------------------------

void WitnessLinks::document_changed(const std::string& key) {
  if (key.starts_with(kWitnessPrefix)) due_ = Instant::min();
  for (auto& [node, contact] : contacts_) {
    contact.mail.document_changed(key);
    const Catalog::Witness* known = ctx_.catalog.witness(node);
    if (known == nullptr || !contact.mail.has_deposits()) continue;
    contact.hurries = true;
    due_ = Instant::min();
    show(known->doc, contact, ctx_.now);
  }
}

void WitnessLinks::stalled(Duration lag) {
  for (auto& [node, contact] : contacts_)
    if (contact.stream != 0) {
      contact.answers_until = std::max(contact.answers_until, Instant{}) + lag;
      if (contact.asked != kNever) contact.asked += lag;
    }
}

void WitnessLinks::advance(Now now) {
  links_.advance(now, ctx_.out.streams);
  if (!enrolment_.has_news() && now.mono < due_) return;
  due_ = kNever;
  enrol(now);
  std::erase_if(contacts_, [&](const auto& one) {
    if (ctx_.catalog.witness(one.first) != nullptr) return false;
    close(one.second.stream);
    return true;
  });
  for (const auto& [node, known] : ctx_.catalog.witnesses())
    tend(known.doc, contact_of(known.doc), now);
}

void WitnessLinks::enrol(Now now) {
  std::vector<uint64_t> over;
  for (auto& [stream, session] : sessions_) {
    const NodeId peer = links_.peer(stream);
    if (peer.none() || (contacts_.contains(peer) && contacts_.at(peer).stream == stream)) continue;
    if (now.mono >= session.began + kToEnrol) over.push_back(stream);
    due_ = std::min(due_, now.mono + kWitnessPollEvery);
    if (!session.hello || session.answered) continue;
    if (auto answer = enrolment_.advance(session.key, peer, *session.hello, now))
      session.answered = links_.send(stream, witness::encode(std::move(*answer)), ctx_.out.streams);
  }
  for (const uint64_t stream : over) close(stream);
  for (const WitnessEnrolment::Token& token : enrolment_.tokens(now))
    if (!token.address.host.empty() && std::ranges::none_of(sessions_, [&](const auto& one) {
          return one.second.key == token.key;
        }))
      dial(token.key, {}, {&token.address, 1}, now);
}

void WitnessLinks::tend(const WitnessDoc& doc, Contact& contact, Now now) {
  const auto silence = [&] {
    return std::max(kWitnessStreamSilence, patience(contact)) + contact.upload;
  };
  if (contact.asked != kNever && now.mono >= contact.asked + silence()) close(contact.stream);
  if (contact.stream == 0 || contact.is_overdue(now.mono)) {
    const std::array addresses = {contact.seen.host.empty() ? doc.address : contact.seen,
                                  doc.address};
    dial(doc.link_key(), doc.node, addresses, now);
  } else if (contact.asked == kNever) {
    const Instant at = contact.polled + (contact.hurries ? kShortestPollPause : kWitnessPollEvery);
    now.mono >= at ? poll(doc, contact, now) : void(due_ = std::min(due_, at));
  }
  if (contact.asked != kNever) due_ = std::min(due_, contact.asked + silence());
  if (now.mono < contact.answers_until) {
    due_ = std::min(due_, contact.answers_until);
    if (contact.stream != 0) dialling_.erase(doc.link_key().id());
    enrolment_.confirm(doc);
  }
  show(doc, contact, now);
}

witness::Outline WitnessLinks::outline_for(const WitnessDoc& doc) const {
  witness::Outline out{doc.name};
  for (const auto& [node, entry] : ctx_.catalog.roster()) {
    const Member* member = ctx_.members.find(node);
    out.members.push_back({node, member == nullptr ? Endpoint{} : member->address});
  }
  for (const Document* document : ctx_.store.docs().list(kVotersPrefix))
    if (auto voters = voters_from(document->key, document->body))
      out.voters.push_back(std::move(*voters));
  std::ranges::copy(ctx_.keys.ring().banned(), std::back_inserter(out.gone));
  for (const Document* mark : ctx_.store.docs().list(kRemovedPrefix))
    if (const auto node = node_of_removed_key(mark->key)) out.gone.push_back(*node);
  return out;
}

void WitnessLinks::poll(const WitnessDoc& doc, Contact& contact, Now now) {
  if (witness::Outline outline = outline_for(doc); outline != contact.outline)
    links_.send(contact.stream, witness::encode(contact.outline = std::move(outline)),
                ctx_.out.streams);
  witness::Poll poll{contact.mail.cursor()};
  for (const Peer& peer : ctx_.members.peers()) poll.reaches.push_back(peer.id.short_id());
  if (contact.mail.is_read())
    poll.primaries = static_cast<uint32_t>(
        std::ranges::count(ctx_.work.storage().copy_sets, ctx_.self(), &CopySet::primary));
  // After a nudge, the write that the last answer spoke of is over.
  if (!contact.said.more && (contact.hurries || !contact.said.writing))
    poll.deposits = contact.mail.deposits();
  // By then a pass has acted on that news.
  poll.lets_go = contact.stops_since <= now.mono - kWitnessPollEvery && ctx_.disk.flushed() &&
                 contact.mail.has_copies();
  const Bytes frame = witness::encode(std::move(poll));
  links_.send(contact.stream, frame, ctx_.out.streams);
  contact.upload = kSlowestByte * static_cast<int64_t>(frame.size());
  if (now.mono < contact.answers_until) contact.answers_until += contact.upload;
  contact.asked = contact.polled = now.mono;
  contact.hurries = false;
}

/// The rest of the node sees a witness as a host without Docker.
void WitnessLinks::show(const WitnessDoc& doc, const Contact& contact, Now now) {
  const WitnessSight& before = ctx_.catalog.witness(doc.node)->sight;
  WitnessSight sight{
      .up = now.mono < contact.answers_until && !contact.mail.is_doubted() &&
            (contact.mail.is_read() || (before.up && contact.said.silent)),
      .other_side = contact.said.other_side && now.mono < contact.answers_until,
      .silent = contact.said.silent,
      .has_copies = contact.mail.has_copies(),
      .votes = std::ranges::any_of(
          contact.outline.voters,
          [&](const VotersDoc& one) { return std::ranges::count(one.voters, doc.node) != 0; }),
      .stops = contact.said.stops,
      .hears = contact.said.hears,
      .misses_a_host = std::ranges::any_of(
          ctx_.members.peers(),
          [&](const Peer& peer) {
            return ctx_.catalog.copies().contains(peer.id) &&
                   std::ranges::count(contact.said.hears, peer.id.short_id()) == 0;
          }),
      .round_trip = contact.round_trip,
      .address = contact.seen.host.empty() ? doc.address : contact.seen,
      .version = contact.version,
      .store_fault = escape_controls(contact.said.store_fault)};
  sight.since = sight.up == before.up && before.since != kNever ? before.since : now.mono;
  if (sight.up != before.up)
    ctx_.events.note("node", sight.up ? "join" : "dead", doc.node.docker_id(), doc.name,
                     "the witness " + doc.name + (sight.up ? " answers" : " does not answer"), now);
  ctx_.store.see_witness(doc.node, std::move(sight));
}

void WitnessLinks::report(StatusReport& report) const {
  for (const auto& [node, contact] : contacts_) {
    const Catalog::Witness* known = ctx_.catalog.witness(node);
    if (known == nullptr) continue;
    const std::string witness = "the witness " + known->doc.name;
    if (contact.mail.is_doubted())
      report.warn_here("witness_doubted", known->doc.name,
                       witness +
                           " has records that this host cannot verify, so its vote does not count "
                           "until all hosts are up. If that lasts, replace the witness");
    for (const auto& [id, member] : ctx_.members.members())
      if (known->sight.up && bridges(known->sight, member) &&
          ctx_.now.mono >= member.since + kCutIsCertain)
        report.warn_here(
            "hosts_apart", member.name,
            member.name + " is up, since " + witness +
                " reaches it, but this host does not. "
                "Check the network between the two, and start none of its projects here");
  }
}

}  // namespace kith
