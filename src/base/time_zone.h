#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/result.h"

namespace kith {

/// The rules of one time zone. Times are seconds since 1970-01-01 00:00, in UTC or on the zone's
/// own clocks.
class TimeZone {
 public:
  /// They differ for a local time that is repeated. For one that is skipped, both are the jump.
  struct Moments {
    int64_t first = 0;
    int64_t last = 0;
  };

  virtual ~TimeZone() = default;
  [[nodiscard]] virtual int64_t to_local(int64_t utc) const = 0;
  [[nodiscard]] virtual Moments to_utc(int64_t local) const = 0;
};

/// Finds a zone by its IANA name. Drivers pass `host_time_zone` of io/time_zones.h.
using TimeZones = std::function<Result<std::shared_ptr<const TimeZone>>(const std::string& name)>;

}  // namespace kith
