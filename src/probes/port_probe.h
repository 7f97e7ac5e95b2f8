#pragma once

#include <functional>
#include <string>

#include "io/stream.h"
#include "io/timer.h"
#include "projects/operations/drill.h"

namespace kith {

/// Finds out, with one connection, how well a port answers. Destroying it cancels.
class PortProbe {
 public:
  static constexpr Duration kConnectLimit = std::chrono::milliseconds(500);
  static constexpr Duration kAnswerLimit = std::chrono::seconds(5);

  /// It sends nothing if a connection is `enough`, and else asks for `/` by HTTP. `done` is called
  /// once, never from inside this call, and may destroy the probe.
  PortProbe(Loop& loop, const Endpoint& to, PortAnswer enough,
            std::function<void(PortAnswer)> done);

 private:
  void ask(ByteStream stream);
  void finish();

  std::function<void(PortAnswer)> done_;
  Timer limit_;
  Connecting connecting_;
  ByteStream stream_;
  bool connected_ = false;
  std::string received_;
};

}  // namespace kith
