#pragma once

#include <deque>
#include <functional>
#include <map>
#include <string>

#include "engine/docker/volume_links.h"

namespace kith {

/// Carries out RemoveVolumes, one volume at a time. Each volume gets one attempt: one that the
/// engine does not remove, for example because a user's container mounts it, is left for a prune.
class VolumeRemover {
 public:
  /// Whether the containers of those slots are gone. Polled every `poll` until they are.
  using Ready = std::function<bool(const RemoveVolumes&)>;
  static constexpr size_t kMaxWaiting = 4096;  ///< services; the volumes of any more are kept

  VolumeRemover(Loop& loop, EngineRequest request, Ready ready, Duration poll);

  /// Replaces an earlier removal for the same service.
  void add(const RemoveVolumes& removal);
  void cancel(const std::string& service_id);

 private:
  void start_next();
  void on_listed(const RemoveVolumes& removal, const std::string& body);
  void remove_next();

  EngineRequest request_;
  Ready ready_;
  Duration poll_;
  std::map<std::string, RemoveVolumes> waiting_;  ///< by service id
  std::string active_;                            ///< the service id being worked on, if any
  std::deque<std::string> names_;                 ///< its remaining volumes
  HttpCall call_;
  Timer timer_;
};

}  // namespace kith
