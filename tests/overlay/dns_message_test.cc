#include "overlay/dns/dns_message.h"

#include <doctest/doctest.h>

#include "dns_fixture.h"

using namespace kith;
using namespace kith::dns_fixture;

TEST_CASE("dns: names go to the wire and back, and what is too long or empty is refused") {
  const std::string label(63, 'a');
  struct Row {
    std::string text;
    bool fits;
  };
  for (const Row& row :
       {Row{"web", true}, Row{"tasks.web.app", true}, Row{"web.", true}, Row{label + ".x", true},
        Row{label + "a", false}, Row{"a..b", false}, Row{".a", false}, Row{"a..", false},
        Row{label + "." + label + "." + label + "." + label.substr(0, 61), true},
        Row{label + "." + label + "." + label + "." + label.substr(0, 62), false}}) {
    const auto wire = dns_wire_name(row.text);
    CHECK_MESSAGE(wire.has_value() == row.fits, row.text);
    if (!wire) continue;
    CHECK(wire->size() <= kMaxDnsName);
    const std::string bare =
        row.text.ends_with('.') ? row.text.substr(0, row.text.size() - 1) : row.text;
    CHECK(dns_text_name(*wire).value() == bare);
  }
  CHECK(dns_wire_name("").value() == std::string(1, '\0'));
  CHECK(!dns_text_name(std::string(1, '\0')));
  CHECK(!dns_text_name(std::string("\3a.b\0", 5)));
  CHECK(!dns_text_name(std::string("\2\xc3\xa4\0", 4)));
}

TEST_CASE("dns: a reverse name is an address backwards") {
  CHECK(dns_reverse_name(ip("10.210.3.4")) == "4.3.210.10.in-addr.arpa");
  CHECK(dns_reverse_address("4.3.210.10.in-addr.arpa").value() == ip("10.210.3.4"));
  for (const char* text :
       {"3.210.10.in-addr.arpa", "4.3.210.10.ip6.arpa", "x.3.210.10.in-addr.arpa",
        "256.3.210.10.in-addr.arpa", "in-addr.arpa", ""})
    CHECK_MESSAGE(!dns_reverse_address(text), text);
}

TEST_CASE("dns: a query is read, in whatever letters, and echoed as it came") {
  const auto query = read_dns_query(question("WeB.App", dns_type::kA)).value();
  CHECK(query.fault == DnsCode::kNoError);
  CHECK(query.id == 0x1234);
  CHECK(query.recursion_desired);
  CHECK(dns_text_name(query.question.name).value() == "web.app");
  CHECK(query.question.type == dns_type::kA);
  CHECK(query.udp_bytes == kDnsPlainUdp);
  const Bytes answer = encode_dns_answer(query, {.addresses = {ip("10.0.0.1")}}, 512);
  CHECK(std::string(as_text(answer)).find("WeB") != std::string::npos);
  CHECK(addresses_of(answer) == std::vector<std::string>{"10.0.0.1"});
}

TEST_CASE("dns: what a client takes by UDP is kept within bounds") {
  struct Row {
    unsigned offered;
    size_t taken;
  };
  for (const Row& row : {Row{1, 512}, Row{512, 512}, Row{1000, 1000}, Row{4096, kMaxDnsUdp}}) {
    const auto query = read_dns_query(question("web", dns_type::kA, row.offered)).value();
    CHECK(query.edns);
    CHECK(query.udp_bytes == row.taken);
  }
}

TEST_CASE("dns: malformed queries are answered with what is wrong, or not at all") {
  const Bytes good = question("web", dns_type::kA);
  struct Row {
    const char* what;
    Bytes bytes;
    int fault;  ///< -1: no answer
  };
  const auto changed = [&good](size_t at, unsigned value) {
    Bytes out = good;
    out[at] = static_cast<uint8_t>(value);
    return out;
  };
  Bytes tail = good;
  tail.push_back(0);
  Bytes two_opts = question("web", dns_type::kA, 1232);
  two_opts[11] = 2;
  two_opts.insert(two_opts.end(), two_opts.end() - 11, two_opts.end());
  Bytes later_edns = question("web", dns_type::kA, 1232);
  later_edns[later_edns.size() - 5] = 1;
  Bytes pointer = header(1, 0x0100, 1, 0, 0, 0);
  append(pointer, {0xc0, 12, 0, 1, 0, 1});
  Bytes long_label = header(1, 0x0100, 1, 0, 0, 0);
  append(long_label, {64});
  append(long_label, std::string(64, 'a'));
  append(long_label, {0, 0, 1, 0, 1});
  const std::vector<Row> rows = {
      {"empty", {}, -1},
      {"short", Bytes(good.begin(), good.begin() + 11), -1},
      {"a response", changed(2, 0x81), -1},
      {"opcode NOTIFY", changed(2, 0x20), 4},
      {"no question", changed(5, 0), 1},
      {"two questions", changed(5, 2), 1},
      {"an answer", changed(7, 1), 1},
      {"an additional record that is not there", changed(11, 1), 1},
      {"cut in the name", Bytes(good.begin(), good.begin() + 14), 1},
      {"cut in the type", Bytes(good.begin(), good.end() - 1), 1},
      {"bytes after the end", tail, 1},
      {"a name that points to itself", pointer, 1},
      {"a label of 64", long_label, 1},
      {"two OPT records", two_opts, 1},
      {"a later EDNS", later_edns, 16},
      {"class CH", changed(good.size() - 1, 3), 5},
      {"a zone transfer", changed(good.size() - 3, 252), 5},
      {"too long",
       [&] {
         Bytes out = good;
         out.resize(kMaxDnsQuery + 1);
         return out;
       }(),
       1},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    const auto query = read_dns_query(row.bytes);
    REQUIRE(query.has_value() == (row.fault >= 0));
    if (!query) continue;
    CHECK(static_cast<int>(query->fault) == row.fault);
    const Bytes answer = encode_dns_answer(*query, {.code = query->fault}, 512);
    CHECK(word(answer, 0) == word(row.bytes, 0));
    CHECK(code_of(answer) == (row.fault & 0xf));
  }
}

TEST_CASE("dns: an answer that does not fit says so, and has as many records as fit") {
  DnsAnswer answer;
  for (uint32_t i = 0; i < 5'000; ++i) answer.addresses.push_back({0x0a000000 + i});
  struct Row {
    unsigned edns;
    bool tcp;
    size_t fit;
  };
  // 12 + 9 of the question, 11 of EDNS, 16 a record.
  for (const Row& row : {Row{0, false, 30}, Row{1232, false, 75}, Row{0, true, 4'094}}) {
    const auto query = read_dns_query(question("web", dns_type::kA, row.edns)).value();
    const size_t limit = row.tcp ? kMaxDnsTcp : query.udp_bytes;
    const Bytes bytes = encode_dns_answer(query, answer, limit);
    CHECK(bytes.size() <= limit);
    CHECK(is_truncated(bytes));
    CHECK(addresses_of(bytes).size() == row.fit);
    CHECK(word(bytes, 10) == (row.edns != 0 ? 1 : 0));
  }
  answer.addresses.resize(30);
  const auto query = read_dns_query(question("web", dns_type::kA)).value();
  CHECK(!is_truncated(encode_dns_answer(query, answer, 512)));
}

TEST_CASE("dns: names with pointers are read, loops and leaps forward are not") {
  Bytes message(kDnsHeaderBytes, 0);
  append(message, {3});
  append(message, "app");
  append(message, {0});  // at 12, ends at 17
  append(message, {3});
  append(message, "WEB");
  append(message, {0xc0, 12});            // at 17
  append(message, {0xc0, 17});            // at 23: a pointer to a pointer
  append(message, {0xc0, 25});            // at 25: to itself
  append(message, {0xc0, 29, 0xc0, 27});  // at 27 and 29: each to the other
  append(message, {0xc0, 0});             // at 31: into the header
  append(message, {0xc0});                // at 33: cut
  struct Row {
    size_t at;
    const char* text;  ///< null: refused
    size_t after;
  };
  for (const Row& row : {Row{12, "app", 17}, Row{17, "web.app", 23}, Row{23, "web.app", 25},
                         Row{25, nullptr, 0}, Row{27, nullptr, 0}, Row{29, nullptr, 0},
                         Row{31, nullptr, 0}, Row{33, nullptr, 0}, Row{99, nullptr, 0}}) {
    CAPTURE(row.at);
    size_t at = row.at;
    const auto name = read_dns_name(message, at);
    REQUIRE(name.has_value() == (row.text != nullptr));
    if (!name) continue;
    CHECK(dns_text_name(*name).value() == row.text);
    CHECK(at == row.after);
  }
}

TEST_CASE("dns: pointers that make a name of more than 255 bytes are refused") {
  Bytes message(kDnsHeaderBytes, 0);
  append(message, {0});
  size_t before = 12;
  std::vector<size_t> starts;
  for (int i = 0; i < 6; ++i) {
    starts.push_back(message.size());
    append(message, {63});
    append(message, std::string(63, 'a'));
    append(message,
           {0xc0 | static_cast<unsigned>(before >> 8), static_cast<unsigned>(before & 0xff)});
    before = starts.back();
  }
  for (size_t i = 0; i < starts.size(); ++i) {
    size_t at = starts[i];
    CHECK(read_dns_name(message, at).has_value() == (64 * (i + 1) + 1 <= kMaxDnsName));
  }
}

namespace {

Bytes reply_with(unsigned flags, unsigned answers, unsigned authorities) {
  Bytes out = question("example.com", dns_type::kA);
  out[2] = static_cast<uint8_t>(flags >> 8);
  out[3] = static_cast<uint8_t>(flags);
  out[7] = static_cast<uint8_t>(answers);
  out[9] = static_cast<uint8_t>(authorities);
  return out;
}

constexpr std::string_view kSoa("\0\0\0\0\0\1\0\0\0\2\0\0\0\3\0\0\0\4\0\0\0\7", 22);

}  // namespace

TEST_CASE("dns: how long a reply may be kept follows from its records") {
  Bytes positive = reply_with(0x8180, 2, 0);
  append_record(positive, dns_type::kA, 300, std::string("\1\2\3\4", 4));
  append_record(positive, dns_type::kA, 20, std::string("\1\2\3\5", 4));
  CHECK(read_dns_reply(positive).value().fresh_for == 20u);
  CHECK(read_dns_reply(positive).value().ttl_at.size() == 2);

  Bytes negative = reply_with(0x8183, 0, 1);
  append_record(negative, dns_type::kSoa, 300, kSoa);
  CHECK(read_dns_reply(negative).value().fresh_for == 7u);
  CHECK(read_dns_reply(negative).value().code == DnsCode::kNoSuchName);

  Bytes nameless = reply_with(0x8183, 0, 0);
  CHECK(!read_dns_reply(nameless).value().fresh_for);
  Bytes failed = reply_with(0x8182, 0, 1);
  append_record(failed, dns_type::kSoa, 300, kSoa);
  CHECK(!read_dns_reply(failed).value().fresh_for);
  Bytes huge = reply_with(0x8180, 1, 0);
  append_record(huge, dns_type::kA, 0x80000000u, std::string("\1\2\3\4", 4));
  CHECK(read_dns_reply(huge).value().fresh_for == 0u);
}

TEST_CASE("dns: a reply that is cut, or has more than it says, is refused") {
  Bytes whole = reply_with(0x8180, 1, 0);
  append_record(whole, dns_type::kA, 300, std::string("\1\2\3\4", 4));
  REQUIRE(read_dns_reply(whole));
  for (size_t size = 0; size < whole.size(); ++size)
    CHECK(!read_dns_reply(ByteView(whole).first(size)));
  Bytes more = whole;
  more.push_back(0);
  CHECK(!read_dns_reply(more));
  whole[2] = 0x01;
  CHECK(!read_dns_reply(whole));
}

TEST_CASE(
    "dns: a reply is passed on with the asker's id and letters, and what is left of its TTL") {
  Bytes bytes = reply_with(0x8180, 1, 0);
  append_record(bytes, dns_type::kA, 300, std::string("\1\2\3\4", 4));
  const auto reply = read_dns_reply(bytes).value();
  const auto asked = read_dns_query(question("EXAMPLE.com", dns_type::kA, 0, 0x4321)).value();
  const Bytes out = pass_on(bytes, reply, asked, 100, 512);
  CHECK(word(out, 0) == 0x4321);
  CHECK(std::string(as_text(out)).find("EXAMPLE") != std::string::npos);
  CHECK(addresses_of(out) == std::vector<std::string>{"1.2.3.4"});
  CHECK(word(out, out.size() - 8) == 200);
  CHECK(word(pass_on(bytes, reply, asked, 999, 512), out.size() - 8) == 0);

  const Bytes cut = pass_on(bytes, reply, asked, 0, 40);
  CHECK(is_truncated(cut));
  CHECK(cut.size() == 29);
  CHECK(addresses_of(cut).empty());
}
