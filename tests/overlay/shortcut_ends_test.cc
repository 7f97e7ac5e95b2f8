#include "overlay/bpf/shortcut_ends.h"

#include <doctest/doctest.h>

namespace kith::test {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::nanoseconds;
using std::chrono::seconds;

constexpr uint32_t kClient = 1;
constexpr uint32_t kService = 2;
constexpr uint32_t kReplica = 3;
constexpr uint32_t kDevice = 7;
constexpr nanoseconds kNow = hours(1'000);
constexpr nanoseconds kIdle = hours(120);

/// Of the client's host, which led it from the service to the replica; last seen so long ago.
std::vector<ShortcutEntry> connection(uint32_t flags_out, uint32_t flags_in, nanoseconds out_ago,
                                      nanoseconds in_ago) {
  const auto seen = [](nanoseconds ago) { return static_cast<uint64_t>((kNow - ago).count()); };
  shortcut_value out{};
  out.peer = kReplica;
  out.own_port = 41;
  out.container = kDevice;
  out.flags = flags_out;
  out.seen = seen(out_ago);
  shortcut_value in = out;
  in.peer = kService;
  in.own_port = 40;
  in.flags = flags_in;
  in.seen = seen(in_ago);
  return {{{kClient, kService, 40, 80, SHORTCUT_OUT}, out},
          {{kClient, kReplica, 41, 80, SHORTCUT_IN}, in}};
}

size_t ended(const std::vector<ShortcutEntry>& all, const std::set<uint32_t>& devices = {kDevice}) {
  return ended_shortcuts(all, devices, kNow, kIdle).size();
}

}  // namespace

TEST_CASE("shortcut: a connection is over when both ends closed it, or one reset it") {
  constexpr uint32_t kOpen = SHORTCUT_ANSWERED;
  constexpr uint32_t kClosed = SHORTCUT_ANSWERED | SHORTCUT_FIN;
  constexpr uint32_t kReset = SHORTCUT_ANSWERED | SHORTCUT_RST;
  struct Row {
    uint32_t out, in;
    nanoseconds ago;
    size_t ended;
  };
  for (const Row& row : {Row{kOpen, kOpen, hours(119), 0},
                         {kOpen, kOpen, hours(121), 2},
                         {kClosed, kOpen, hours(119), 0},
                         {kOpen, kClosed, hours(119), 0},
                         {kClosed, kClosed, seconds(119), 0},
                         {kClosed, kClosed, seconds(121), 2},
                         {kOpen, kReset, seconds(119), 0},
                         {kOpen, kReset, seconds(121), 2},
                         {kReset, kOpen, seconds(121), 2},
                         {0, 0, seconds(119), 0},
                         {0, 0, seconds(121), 2},
                         {kOpen, 0, hours(119), 0}}) {
    CAPTURE(row.out);
    CAPTURE(row.in);
    CAPTURE(row.ago.count());
    CHECK(ended(connection(row.out, row.in, row.ago, row.ago)) == row.ended);
  }
}

TEST_CASE("shortcut: who only sends or only hears keeps both directions") {
  constexpr uint32_t kOpen = SHORTCUT_ANSWERED;
  CHECK(ended(connection(kOpen, kOpen, hours(200), minutes(1))) == 0);
  CHECK(ended(connection(kOpen, kOpen, minutes(1), hours(200))) == 0);
}

TEST_CASE("shortcut: a connection ends with its container's device") {
  CHECK(ended(connection(SHORTCUT_ANSWERED, SHORTCUT_ANSWERED, {}, {}), {kDevice + 1}) == 2);
}

}  // namespace kith::test
