#pragma once

#include <functional>
#include <optional>

#include "copier/engine.h"
#include "protected_host/sight.h"

namespace kith::protected_host {

/// What Docker's events have named.
struct Outdated {
  bool all = false;
  bool images = false;
  std::set<std::string> containers = {};
  std::map<std::string, bool> stopped = {};  ///< by `docker stop`, or else started since
  std::map<std::string, LastExit> exits = {};
};

/// Keeps a DockerView up to date. Its calls block.
class DockerState {
 public:
  /// `address`: HostTraits::address
  DockerState(const std::string& socket, DockerView& seen, const std::string& address = {})
      : engine(socket), view(seen), socket_(socket) {
    view.host.address = address;
  }

  void note(Outdated outdated);
  [[nodiscard]] Status refresh();
  /// Reads all of `view.host` now. `refresh` asks Docker for its part only after a restart.
  [[nodiscard]] Status read_traits();

  /// `reference`: an ID or a tag. Its key is empty if Docker cannot make a container from it.
  [[nodiscard]] Result<UnitImage> image(const std::string& reference, const std::string& name);
  /// The ID of an image with that content, under any name. Empty if Docker has none.
  [[nodiscard]] Result<std::string> local_id(const UnitImage& wanted);
  /// Translation::manifest, of an ID that `local_id` has given.
  [[nodiscard]] std::string manifest_of(const std::string& id);
  /// The command after which Docker can export the image. Empty unless its manifests show that it
  /// cannot, which takes the containerd store and Docker 28.
  [[nodiscard]] std::string export_fix(const UnitImage& image) const;
  /// Of each container's writable layer, by ID. Empty if Docker takes too long to count.
  [[nodiscard]] std::map<std::string, int64_t> layer_sizes() const;
  /// It keeps the container's volumes, and fails if it runs.
  [[nodiscard]] Status remove(const std::string& container) const;

  [[nodiscard]] const std::string& socket() const { return socket_; }

  const copier::Engine engine;
  DockerView& view;

 private:
  [[nodiscard]] Status read_containers();
  [[nodiscard]] Status read_networks();
  [[nodiscard]] Status read_volumes();

  /// Fails only if Docker as a whole does.
  [[nodiscard]] Status inspect_image(const std::string& reference);
  /// Leaves the container's image as it is if Docker no longer has it.
  [[nodiscard]] Status find_image(Inspected& container);
  /// Empty if it cannot be read.
  [[nodiscard]] std::string stored_record(const std::string& container);

  const std::string socket_;
  Instant traits_until_ = Instant::min();  ///< the kernel's part of them counts as fresh
  Outdated outdated_;
  std::string root_;                           ///< Docker's data-root
  std::map<std::string, std::string> states_;  ///< as listed, by ID
  struct Image {
    std::optional<ImageInfo> info;
    std::map<std::string, std::string> labels;
    std::set<std::string> manifests = {};
    std::string manifest = {};  ///< the only one that has its layers, if any
    bool failed = false;        ///< Docker is asked again after the next refresh
  };
  std::map<std::string, Image> images_;  ///< by reference
};

}  // namespace kith::protected_host
