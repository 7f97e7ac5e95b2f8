#pragma once

#include <functional>
#include <future>
#include <string>

#include "base/ids.h"
#include "io/timer.h"

namespace kith {

/// Asks a proxy for a site's front page with the host's curl, and follows its redirects. Every
/// request goes to the proxy's address, whatever name it is for. Destroying it cancels.
class SiteProbe {
 public:
  /// `done` gets the last HTTP status, or 0. It is called once, never from inside this call, and
  /// may destroy the probe.
  SiteProbe(Loop& loop, const Endpoint& proxy, const std::string& site,
            std::function<void(uint16_t)> done);

 private:
  void collect();

  std::function<void(uint16_t)> done_;
  std::future<uint16_t> status_;
  Timer poll_;
};

}  // namespace kith
