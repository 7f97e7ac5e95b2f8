// DNS from containers, and from whoever can put a packet in the way of the host's resolvers. The
// first byte picks what reads the rest.

#include "fuzz.h"
#include "overlay/dns/dns_responder.h"
#include "overlay/dns/dns_server.h"

using namespace kith;
using fuzz::must;

namespace {

const Endpoint kClient{"10.1.1.1", 4000};
const Endpoint kResolver{"192.0.2.1", 53};

const DnsZone& zone() {
  static const DnsZone zone = [] {
    DnsZone out;
    out.put(DnsNetwork{"n", "app", *Ipv4Prefix::parse("10.1.0.0/16"), false});
    out.put(DnsService{"web", {{"n", {}, {"www"}}}});
    for (uint32_t i = 1; i <= 70; ++i)
      out.put(DnsContainer{"t" + std::to_string(i),
                           "web." + std::to_string(i),
                           "web",
                           std::to_string(i),
                           {},
                           DnsState::kServing,
                           {{"n", Ipv4{0x0a010100 + i}, {}}}});
    return out;
  }();
  return zone;
}

struct Responder {
  DnsResponder responder{zone(), Rng(1), [] { return uint16_t{0x4242}; }};
  DnsEffects out;
  Responder() { responder.set_resolvers({kResolver}); }
};

/// An answer is one to its query, whole, and not longer than the client takes.
void check(const DnsSend& answer, ByteView query) {
  must(answer.bytes.size() >= kDnsHeaderBytes);
  must(answer.bytes[0] == query[0] && answer.bytes[1] == query[1]);
  must((answer.bytes[2] & 0x80) != 0);
  must(answer.bytes.size() <= (answer.to.tcp ? kMaxDnsTcp : kMaxDnsUdp));
  const auto asked = read_dns_query(query);
  must(asked.has_value());
  if (!answer.to.tcp) must(answer.bytes.size() <= asked->udp_bytes);
  if (asked->as_asked.empty()) return;
  const auto reply = read_dns_reply(answer.bytes);
  must(reply && reply->question == asked->question);
}

void ask(ByteView query) {
  for (const bool tcp : {false, true}) {
    Responder one;
    one.responder.query({1, kClient, tcp}, query, Instant{}, one.out);
    must(one.out.answers.size() + one.out.attempts.size() <= 1);
    for (const DnsSend& answer : one.out.answers) check(answer, query);
    for (const DnsAttempt& attempt : one.out.attempts) {
      const auto passed = read_dns_query(attempt.bytes);
      must(passed && passed->fault == DnsCode::kNoError);
      must(passed->question == read_dns_query(query)->question);
    }
  }
}

/// A query, then what another resolver makes of it: its id, and its question where that is wished.
void reply(ByteView bytes) {
  fuzz::Input input(bytes.data(), bytes.size());
  const bool helped = (input.byte() & 1) != 0;
  const ByteView query = input.piece();
  Bytes answer(input.rest().begin(), input.rest().end());
  Responder one;
  one.responder.query({1, kClient, false}, query, Instant{}, one.out);
  if (one.out.attempts.empty()) return;
  const DnsAttempt attempt = one.out.attempts.front();
  if (helped && answer.size() >= kDnsHeaderBytes) {
    const auto asked = read_dns_query(attempt.bytes);
    answer[0] = answer[1] = 0x42;
    answer[2] |= 0x80;
    answer[4] = 0;
    answer[5] = 1;
    answer.insert(answer.begin() + kDnsHeaderBytes, asked->as_asked.begin(), asked->as_asked.end());
  }
  one.responder.replied(attempt.number, kResolver, answer, Instant{}, one.out);
  for (const DnsSend& answered : one.out.answers) check(answered, query);
  if (one.responder.cache().size() == 0) return;
  const auto later = Instant{} + std::chrono::milliseconds(999);
  for (const bool tcp : {false, true}) {
    one.out = {};
    one.responder.query({2, kClient, tcp}, query, later, one.out);
    must(one.out.answers.size() == 1);
    check(one.out.answers.front(), query);
  }
}

void read_name(ByteView bytes) {
  size_t at = 0;
  if (bytes.empty()) return;
  at = bytes[0];
  const auto name = read_dns_name(bytes, at);
  if (!name) return;
  must(name->size() <= kMaxDnsName && at <= bytes.size());
  if (const auto text = dns_text_name(*name)) must(dns_wire_name(*text) == *name);
}

void read_text(ByteView bytes) {
  const std::string_view text = as_text(bytes);
  if (const auto wire = dns_wire_name(text)) must(wire->size() <= kMaxDnsName);
  if (const auto address = dns_reverse_address(text)) must(dns_reverse_name(*address) == text);
  must(read_resolv_conf(text, {"192.0.2.1"}).size() <= DnsForward::kMaxResolvers);
  for (const DnsStory& story : zone().explain(text, "")) must(!story.meaning.empty());
}

/// What comes by TCP, in one piece and byte by byte: the same messages.
void split(ByteView bytes) {
  Bytes whole(bytes.begin(), bytes.end());
  std::vector<Bytes> at_once;
  const bool fits = take_dns_messages(whole, kMaxDnsQuery, at_once);
  Bytes unread;
  std::vector<Bytes> in_turn;
  bool still = true;
  for (const uint8_t byte : bytes) {
    unread.push_back(byte);
    still = still && take_dns_messages(unread, kMaxDnsQuery, in_turn);
    if (!still) break;
  }
  must(at_once == in_turn && fits == still);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  constexpr void (*kReaders[])(ByteView) = {ask, reply, read_name, read_text, split};
  kReaders[data[0] % std::size(kReaders)](ByteView(data, size).subspan(1));
  return 0;
}
