#include "io/time_zones.h"

#include <sys/stat.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>

#include <absl/time/civil_time.h>
#include <absl/time/time.h>

namespace kith {
namespace {

constexpr size_t kMaxZoneName = 64;

// No function here takes a time_t, whose size differs from the library's on armv7.
class TzdataZone final : public TimeZone {
 public:
  explicit TzdataZone(absl::TimeZone rules) : rules_(rules) {}

  int64_t to_local(int64_t utc) const override {
    return utc + rules_.At(absl::FromUnixSeconds(utc)).offset;
  }

  Moments to_utc(int64_t local) const override {
    const auto found = rules_.At(absl::CivilSecond(1970, 1, 1) + local);
    const bool skipped = found.kind == absl::TimeZone::TimeInfo::SKIPPED;
    return {absl::ToUnixSeconds(skipped ? found.trans : found.pre),
            absl::ToUnixSeconds(skipped ? found.trans : found.post)};
  }

 private:
  absl::TimeZone rules_;
};

/// Excludes paths, and `localtime`, which differs between hosts.
bool is_zone_name(const std::string& name) {
  const auto allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '/' || c == '_' || c == '-' || c == '+';
  };
  return !name.empty() && name.size() <= kMaxZoneName && name[0] >= 'A' && name[0] <= 'Z' &&
         name.find("//") == std::string::npos && std::ranges::all_of(name, allowed);
}

}  // namespace

Result<std::shared_ptr<const TimeZone>> host_time_zone(const std::string& name) {
  if (!is_zone_name(name))
    return fail(ErrorCode::kInvalid,
                "'" + name.substr(0, kMaxZoneName) +
                    "' is not a time zone. Use a name such as Europe/Berlin or UTC");
  const char* given = std::getenv("TZDIR");
  const std::string folder = given != nullptr && *given == '/' ? given : "/usr/share/zoneinfo";
  const std::string path = folder + "/" + name;
  // The library would remember a missing file for good.
  struct stat file = {};
  absl::TimeZone rules;
  if (::stat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode) ||
      !absl::LoadTimeZone(path, &rules))
    return fail(ErrorCode::kNotFound,
                "time zone '" + name + "' is not in " + folder +
                    ". Use a name such as Europe/Berlin, or install the package tzdata");
  return std::make_shared<const TzdataZone>(rules);
}

}  // namespace kith
