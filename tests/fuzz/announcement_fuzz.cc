// A broadcast from the LAN. Each input is read as a datagram, and as the plaintext of one that was
// sealed with the cluster's key, which a fuzzer would never find.

#include <algorithm>

#include "fuzz.h"
#include "gossip/announcement.h"

using namespace kith;
using fuzz::must;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  constexpr uint64_t kCluster = 7;
  const std::array keys = {ClusterKey{{1}}, ClusterKey{{2}}};
  const ByteView input(data, size);
  must(!open_announcement(input, keys, kCluster));

  const Bytes sealed = seal_announcement(input, keys[1], kCluster);
  must(is_announcement(sealed) && !open_announcement(sealed, std::span(keys).first(1), kCluster));
  const auto heard = open_announcement(sealed, keys, kCluster);
  must(heard.has_value() == (decode_announcement(input) && sealed.size() <= kMaxAnnouncement));
  if (!heard) return 0;
  const Announcement& one = heard->announcement;
  must(heard->key_id == keys[1].id() && !one.node.none() && one.address.port != 0);
  must(one.address.host.find_first_not_of("0123456789abcdefABCDEF:.") == std::string::npos);
  must(decode_announcement(encode_announcement(one)).value() == one);
  return 0;
}
