#pragma once

#include <chrono>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "io/loop.h"
#include "probes/hub_answers.h"
#include "probes/image_choice.h"

namespace kith {

struct ImageQuery {
  enum class Occasion : uint8_t {
    /// A client waits for a new service. A local image asks no registry, and after kCreateBudget
    /// the pin is left pending.
    kCreate,
    kUpdate,
    kForcedUpdate,
    kDeploy,  ///< `kith deploy`, which also wants the image's platforms and volumes
  };
  Occasion occasion = Occasion::kCreate;
  std::string name;                        ///< without a digest, except for kDeploy
  std::optional<ServiceDoc> service = {};  ///< the one that is being updated
  bool always = false;                     ///< the label io.kith.pull
  std::string registry_auth = {};          ///< that the service will have
  std::string login = {};                  ///< the user's, if the registry refuses the service's
  bool ask_registry = true;
  bool cached = false;  ///< an answer from HubAnswers will do
};

struct ResolvedImage {
  /// Nothing: the service is to run by its tag, or by the digest in its name.
  std::optional<ImagePin> pin;
  std::optional<ImagePin> before;  ///< what the service runs under this tag, if that is known
  std::optional<RegistryAnswer> registry;           ///< if it was asked
  std::optional<std::vector<std::string>> volumes;  ///< if a host has the image
  bool unpinned = false;    ///< `before` is from a container, since the service has no pin
  bool pull_first = false;  ///< no host has the image, and only the user's login can pull it

  [[nodiscard]] bool moved() const { return before && pin && !pin->same_image(*before); }
};

/// Resolves tags by asking this host's engine, the registry and the other hosts.
class ImageResolver {
 public:
  static constexpr Duration kCreateBudget = std::chrono::milliseconds(150);
  static constexpr size_t kMaxResolutions = 64;  ///< at one time; any more are refused
  static constexpr size_t kMaxHostsAsked = 64;

  using Done = std::function<void(const Result<ResolvedImage>&)>;

  ImageResolver(Loop& loop, Cluster& cluster);
  ~ImageResolver();
  ImageResolver(const ImageResolver&) = delete;
  ImageResolver& operator=(const ImageResolver&) = delete;

  /// May call `done` before it returns.
  void resolve(ImageQuery query, Done done);

 private:
  class Resolution;

  Loop& loop_;
  Cluster& cluster_;
  HubAnswers hub_;
  std::list<std::unique_ptr<Resolution>> resolutions_;
};

}  // namespace kith
