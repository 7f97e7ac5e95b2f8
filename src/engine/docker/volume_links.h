#pragma once

#include <functional>
#include <map>
#include <string>

#include "engine/docker/anonymous_volumes.h"
#include "io/http_client.h"
#include "io/timer.h"

namespace kith {

/// Sends one request to the engine.
using EngineRequest = std::function<HttpCall(std::string method, std::string path, std::string body,
                                             std::function<void(Result<HttpResponse>)>)>;

/// Remembers which slot owns an anonymous volume that the engine named, as it did for the
/// containers of kith's first release. Docker can neither rename nor relabel a volume. So the link
/// is stored in the engine as an empty volume `<key>.link`, whose label names the real one.
class VolumeLinks {
 public:
  /// A failed write is repeated after `retry`.
  VolumeLinks(Loop& loop, EngineRequest request, Duration retry);

  /// Stores the link in the background, even if it was stored before: a prune may have removed it.
  void set(const VolumeOwner& owner, const AnonymousVolume& volume);
  /// Whether a link of that slot is not yet stored in the engine.
  [[nodiscard]] bool unsaved(const VolumeOwner& owner) const;
  /// Gives the name of the volume to mount for `key`. Never calls `done` before it returns.
  [[nodiscard]] HttpCall resolve(const std::string& key,
                                 std::function<void(const Result<std::string>&)> done) const;
  /// Drops those links from memory. False, and no change, while one of them is unsaved.
  [[nodiscard]] bool forget(const RemoveVolumes& removal);

 private:
  struct Link {
    VolumeOwner owner;
    AnonymousVolume volume;
    bool saved = false;
  };

  void save_next();
  void on_created(const std::string& key, const Result<HttpResponse>& answer);

  EngineRequest request_;
  Duration retry_;
  std::map<std::string, Link> links_;  ///< by key
  bool saving_ = false;
  HttpCall call_;
  Timer timer_;
};

}  // namespace kith
