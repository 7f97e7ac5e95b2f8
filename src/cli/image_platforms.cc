#include "cli/image_platforms.h"

#include <algorithm>
#include <set>

namespace kith {

bool ImagePlatforms::alike(const Json& a, const Json& b) {
  const auto sorted = [](const Json& list) {
    std::set<std::string> out;
    for (const Json& one : list)
      if (const std::string architecture = text_of(member(one, "Architecture"));
          architecture != "unknown")
        out.insert(text_of(member(one, "OS")) + "/" + architecture);
    return out;
  };
  return sorted(a) == sorted(b);
}

Json ImagePlatforms::of(const Json& platforms) {
  Json out = Json::array();
  for (const Json& one : platforms) {
    std::string architecture = text_of(member(one, "architecture"));
    if (architecture == "unknown") continue;  // what vouches for the image
    // As Docker's client: hosts say armv7l, and nobody knows which of them run it.
    if (architecture == "arm") architecture.clear();
    const Json platform = {{"Architecture", architecture}, {"OS", text_of(member(one, "os"))}};
    if (std::ranges::find(out, platform) == out.end()) out.push_back(platform);
  }
  return out;
}

}  // namespace kith
