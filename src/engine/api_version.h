#pragma once

// Every difference between versions of Docker's Engine API that kith acts on. Other code calls a
// predicate from here and never compares versions itself. Source: moby, api/docs/CHANGELOG.md.

#include <algorithm>
#include <charconv>
#include <compare>
#include <string>
#include <string_view>

namespace kith {

/// API version 1.`number`. The default is unknown, and compares as older than every version.
struct ApiVersion {
  unsigned number = 0;

  /// Accepts `1.44` and `v1.44`. Anything else is unknown.
  [[nodiscard]] static ApiVersion parse(std::string_view text) {
    if (text.starts_with('v')) text.remove_prefix(1);
    if (!text.starts_with("1.")) return {};
    ApiVersion version;
    const char* const end = text.data() + text.size();
    return std::from_chars(text.data() + 2, end, version.number).ptr == end ? version
                                                                            : ApiVersion{};
  }

  [[nodiscard]] constexpr bool known() const { return number != 0; }
  /// `1.44`; empty if unknown.
  [[nodiscard]] std::string text() const { return known() ? "1." + std::to_string(number) : ""; }
  /// `/v1.44`; empty if unknown, for which the engine uses its own version.
  [[nodiscard]] std::string path_prefix() const { return known() ? "/v" + text() : ""; }

  auto operator<=>(const ApiVersion&) const = default;
};

/// The API of Docker 20.10, the oldest supported engine.
constexpr ApiVersion kOldestApi{41};
/// The newest API whose changelog kith was checked against. kith announces nothing newer.
constexpr ApiVersion kNewestApi{55};
/// kith's own requests use this version where the engine accepts it. From 1.48 the engine refuses
/// sysctls such as `net.ipv4.conf.eth0.forwarding`, which existing services may set.
constexpr ApiVersion kPreferredApi{45};

/// The version for kith's own requests to an engine whose newest version is `engine`.
[[nodiscard]] constexpr ApiVersion request_version(ApiVersion engine) {
  return std::min(engine, kPreferredApi);
}

// The predicates take the version of the request, which may be older than the engine's.

/// `POST /containers/create` accepts more than one network.
[[nodiscard]] constexpr bool creates_on_several_networks(ApiVersion request) {
  return request >= ApiVersion{44};
}

/// `POST /containers/create` reads the MAC address from the container-wide `MacAddress`. Later
/// versions read it from each endpoint, and warn about or refuse the container-wide field.
[[nodiscard]] constexpr bool needs_container_wide_mac(ApiVersion request) {
  return request < ApiVersion{44};
}

constexpr std::string_view kTestedEngines = "20.10 to 29";

enum class EngineSupport : unsigned char { kUnknown, kOlder, kTested, kNewer };

/// Where a release such as `28.5.2+dfsg1` lies relative to kTestedEngines.
[[nodiscard]] inline EngineSupport engine_support(std::string_view release) {
  constexpr unsigned kOldest = 20;  // 20.10 is the only release numbered 20
  constexpr unsigned kNewest = 29;
  unsigned leading = 0;
  std::from_chars(release.data(), release.data() + release.size(), leading);
  if (leading == 0) return EngineSupport::kUnknown;
  if (leading < kOldest) return EngineSupport::kOlder;
  return leading > kNewest ? EngineSupport::kNewer : EngineSupport::kTested;
}

}  // namespace kith
