// What a person pastes as an invitation. After a first byte `1` or `2`, the rest is the payload of
// that kind and gets its checksum, which a fuzzer would never find.

#include "fuzz.h"
#include "setup/invitation.h"

using namespace kith;
using namespace kith::setup;
using fuzz::must;

namespace {

void read_line(const std::string& line) {
  const auto read = read_invitation(line);
  if (!read) return must(read.error().code == ErrorCode::kInvalid);
  if (const auto* config = std::get_if<Config>(&*read)) return must(!config->join.empty());
  const auto& once = std::get<SingleUse>(*read);
  must(!once.issuer.none() && !once.cluster.empty());
  must(!once.addresses.empty() && once.addresses.size() <= kMaxIssuerAddresses);
  const std::string written = write_invitation(once);
  if (written.size() > kMaxInvitation) return;
  const auto again = read_invitation(written);
  must(again && std::get<SingleUse>(*again) == once);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(as_text(ByteView(data, size)));
  if (text.find("key_file") != std::string::npos) return 0;  // would read whatever file it names
  if (text.starts_with('1'))
    read_line(invitation_line(kInvitationPrefix, text.substr(1)));
  else if (text.starts_with('2'))
    read_line(invitation_line(kSingleUsePrefix, text.substr(1)));
  else
    read_line(text);
  return 0;
}
