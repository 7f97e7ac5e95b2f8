#pragma once

#include <functional>
#include <optional>

#include "inplace/container.h"
#include "volumes/copier/engine.h"

namespace kith::inplace {

/// What Docker's events have named.
struct Outdated {
  bool all = false;
  bool images = false;
  std::set<std::string> containers = {};
};

/// What this host's Docker had at the last `refresh`. Its calls block.
class DockerState {
 public:
  struct Network {
    std::string id;
    std::string request;  ///< that creates it
    std::optional<Ipv4Prefix> subnet = {};
    bool spans_hosts = false;
  };
  struct Volume {
    std::string request;
    std::string folder = {};  ///< of one that is only a name for a folder or a device
    std::string project =
        {};              ///< whose Compose has made it, unless it only holds a standby's marker
    bool plain = false;  ///< Docker holds its files
    bool remote = false;
    bool anonymous = false;
  };

  explicit DockerState(const std::string& socket) : engine(socket) {}

  void note(Outdated outdated);
  [[nodiscard]] Status refresh();

  /// Null if there is none.
  [[nodiscard]] const Observed* find(const std::string& id) const;
  /// The recordable containers, by project.
  [[nodiscard]] std::map<std::string, std::vector<const Observed*>> projects() const;
  /// `reference`: an ID or a tag. Its key is empty if Docker has no such image.
  [[nodiscard]] Result<UnitImage> image(const std::string& reference, const std::string& name);
  /// Of each container's writable layer, by ID. Empty if Docker takes too long to count.
  [[nodiscard]] std::map<std::string, int64_t> layer_sizes() const;
  /// It keeps the container's volumes.
  [[nodiscard]] Status remove(const std::string& container) const;

  const volumes::Engine engine;
  std::map<std::string, Observed> containers;  ///< by ID
  std::map<std::string, Network> networks;     ///< by name
  std::map<std::string, Volume> volumes;       ///< by name

 private:
  [[nodiscard]] Status read_containers();
  [[nodiscard]] Status read_networks();
  [[nodiscard]] Status read_volumes();

  Outdated outdated_;
  std::map<std::string, std::string> states_;               ///< as listed, by ID
  std::map<std::string, std::optional<ImageInfo>> images_;  ///< by reference
};

}  // namespace kith::inplace
