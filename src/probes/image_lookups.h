#pragma once

#include <functional>
#include <list>
#include <optional>
#include <string>

#include "cluster/cluster.h"
#include "io/http_client.h"
#include "probes/image_choice.h"

namespace kith {

/// Questions about images to the engines of the cluster. Every question is answered once, never
/// from inside the call. Destroying this cancels those under way.
class ImageLookups {
 public:
  static constexpr Duration kPatience = std::chrono::seconds(5);

  using Found = std::function<void(std::optional<HostImage>)>;

  /// Every image that is found is pinned as `name`.
  ImageLookups(Loop& loop, Cluster& cluster, std::string name)
      : loop_(loop), cluster_(cluster), name_(std::move(name)) {}

  void inspect(const NodeEntry& node, const std::string& reference, Found found);
  /// The host's own tag, or else the newest image that kith fetched under that tag.
  void find_any(const NodeEntry& node, const Found& found);
  void image_of_container(const NodeEntry& node, const std::string& container, const Found& found);
  /// Through the engine of `node`, which knows the host's mirrors and certificates.
  void ask_registry(const NodeEntry& node, const std::string& reference,
                    const std::string& registry_auth, std::function<void(RegistryAnswer)> done);

  /// Why this host's engine failed to answer an inspection; empty if it has not.
  [[nodiscard]] const std::string& own_fault() const { return own_fault_; }

 private:
  void get(const NodeEntry& node, std::string target, const std::string& registry_auth,
           std::function<void(const Result<HttpResponse>&)> done);

  Loop& loop_;
  Cluster& cluster_;
  std::string name_;
  std::string own_fault_;
  std::list<HttpCall> calls_;
};

}  // namespace kith
