#pragma once

// A project's containers, as they travel with its data, and what its owner means by a change.

#include <functional>
#include <span>

#include "protected_host/container.h"

namespace kith::protected_host {

/// In the folder of HostUnit::definition.
constexpr const char* kDefinitionFile = "containers.json";

/// What a network's request meant on the host where its owner made it.
struct NetworkOrigin {
  std::string address = {};        ///< of that host
  std::set<std::string> lan = {};  ///< the subnets of its parent card, or routes that it overlaps
  int vlan = 0;                    ///< the parent's ID on the card `trunk`
  std::string trunk = {};
  std::set<std::string> trunk_lan = {};
  /// The ID of the author's network, if that is a translation. The record then stays the owner's.
  std::string stand_in = {};
  bool operator==(const NetworkOrigin&) const = default;
};

struct Definition {
  static constexpr int kFormat = 1;

  int format = kFormat;
  /// Identifies the Docker whose containers these are. Any other has to create them first.
  std::string author = {};
  std::string address = {};  ///< of that host
  std::string folder = {};
  std::vector<Container> containers = {};  ///< by replica
  // These outlast `compose down`, so that `compose up` finds them on another host.
  std::map<std::string, std::string> networks = {};  ///< the requests that create them, by name
  std::map<std::string, std::string> volumes = {};   ///< the same
  std::map<std::string, UnitImage> tags = {};        ///< what each means now
  std::set<StorageItem> items = {};                  ///< as in UnitProject
  std::set<StorageItem> files = {};
  bool writes_share = false;
  std::map<std::string, std::string> links = {};  ///< as in UnitProject
  /// Mounted paths that are Docker's or kith's own on some host, and so are data on none.
  std::set<std::string> hosts_own = {};
  std::map<std::string, NetworkOrigin> origins = {};  ///< by network
  /// Of `tags`: the author's own projects use them too, so they have kept their meaning there.
  std::set<std::string> hosts_tags = {};
  // Only while a parent folder is listed by its entries: protected_host/parent_entries.h.
  /// The links in UnitProject::parents, by path: their texts, and whether it can write there.
  std::map<std::string, std::pair<std::string, bool>> entry_links = {};
  /// What the author had in those folders when the project arrived, unless it is the first home.
  std::set<std::string> hosts_entries = {};
  /// PathFacts::mount of each path among `items`, when the author last saw it.
  std::map<std::string, std::string> disks = {};
  bool operator==(const Definition&) const = default;

  [[nodiscard]] UnitProject summary() const;
  /// The keys of the images without which a standby could not run this data: those of the
  /// containers, and what a tag means that no container has. A mere pull holds up no round.
  /// `exists`: whether the container of that ID was created here.
  [[nodiscard]] std::set<std::string> needed_images(
      const std::function<bool(const std::string&)>& exists) const;
  /// Null if there is none.
  [[nodiscard]] const Container* find(const std::string& id) const;
};
[[nodiscard]] std::string to_json(const Definition& definition);
[[nodiscard]] Result<Definition> definition_from_json(std::string_view json);

/// Whether a stop or the absence of that container can be the owner's. A fence, a boot or a failed
/// takeover stops containers too.
using OwnerDecides = std::function<bool(const std::string& id)>;

/// The newest container of each replica, with what is meant to run.
[[nodiscard]] std::vector<Container> follow(std::span<const Container> before,
                                            std::span<const Inspected* const> now,
                                            const OwnerDecides& owner_decides);

/// Half of a restart or a recreation looks the same, so this counts only once it has lasted.
[[nodiscard]] bool stops_one(std::span<const Container> before, std::span<const Container> after);
constexpr Duration kStopCountsAfter = std::chrono::seconds(3);

/// Whether `one` is to start after `other`, and to stop before it.
[[nodiscard]] bool needs(const Inspected& one, const Inspected& other);
/// `owed`: `other` has yet to be started. `waited`: since the first start of this takeover.
[[nodiscard]] bool start_waits_for(const Inspected& one, const Inspected& other, bool owed,
                                   Duration waited);

}  // namespace kith::protected_host
