#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/listed.h"
#include "failover/storage.h"

namespace kith {

/// What is known of each host's storage: from its report if it can answer, else from its document.
/// Hosts are named by their index in the view. An item that comes with a service must be one of
/// that service's needs, not a copy.
class StorageHosts {
 public:
  using Service = StorageView::Service;
  using Set = std::vector<uint32_t>;  ///< ascending

  explicit StorageHosts(const StorageView& view);

  [[nodiscard]] uint32_t size() const { return static_cast<uint32_t>(view_.hosts.size()); }
  [[nodiscard]] const StorageView::Host& operator[](uint32_t host) const {
    return view_.hosts[host];
  }
  [[nodiscard]] bool drafting() const { return view_.drafting; }
  [[nodiscard]] std::optional<uint32_t> find(const NodeId& id) const;
  template <class Test>
  [[nodiscard]] Set where(Test test) const {
    Set out;
    for (uint32_t host = 0; host < size(); ++host)
      if (test(host)) out.push_back(host);
    return out;
  }
  [[nodiscard]] std::vector<NodeId> ids(const Set& hosts) const;

  /// Those that were not removed.
  [[nodiscard]] Set rostered() const {
    return where([&](uint32_t host) { return view_.hosts[host].node != nullptr; });
  }
  /// Alive or suspect.
  [[nodiscard]] bool present(uint32_t host) const;
  /// It may keep its tasks.
  [[nodiscard]] bool keeps(uint32_t host) const;
  /// It takes new tasks.
  [[nodiscard]] bool usable(uint32_t host) const;
  /// The service's constraints and platforms allow it, as far as the host is known.
  [[nodiscard]] Set suiting(const ServiceSpec& spec) const;
  /// The same without the hosts that were removed.
  [[nodiscard]] const Set& allowed(const Service& service) const;
  /// `h2 cannot encrypt ...`, if that is why one of the hosts does not suit. Else empty.
  [[nodiscard]] std::string unable(const ServiceSpec& spec, const Set& hosts) const;
  /// The node that has this one's name now: the same host after a reinstall.
  [[nodiscard]] std::optional<uint32_t> successor(uint32_t host) const { return successors_[host]; }

  [[nodiscard]] Presence presence(const Service& service, const StorageItem& item,
                                  uint32_t host) const;
  /// Null if the host has not reported on it.
  [[nodiscard]] const StorageReport::Entry* reported(const Service& service,
                                                     const StorageItem& item, uint32_t host) const;
  /// StorageDoc::Kept::used, also from before a reinstall.
  [[nodiscard]] uint64_t used(const StorageItem& item, uint32_t host) const;
  /// A task wrote to it there, and the host has found it gone since.
  [[nodiscard]] bool lost(const StorageItem& item, uint32_t host) const;
  /// Those of `holders` on which a task started last; all if none ever did.
  [[nodiscard]] Set last_home(const StorageItem& item, const Set& holders) const;
  /// StorageDoc::started
  [[nodiscard]] uint64_t started(const ServiceDoc& doc, uint32_t slot, uint32_t host) const;
  /// The item had data when the service was backed up, and tasks have yet to start on all of that.
  [[nodiscard]] bool awaited(const ServiceDoc& doc, const StorageItem& item) const;
  /// It is awaited, and what the host has may be an older copy from before the backup.
  [[nodiscard]] bool outdated(const ServiceDoc& doc, const StorageItem& item, uint32_t host) const;
  /// Their constraints allow them no common host, so a name that both mount stands for different
  /// data. Standby copies know an item only by its name, and so rule that out.
  [[nodiscard]] bool apart(const Service& a, const Service& b) const;
  /// The hosts on which a name that the service writes to is that of a service that is `apart`.
  [[nodiscard]] Set of_others(const Service& service, const StorageItem& item) const;
  /// The hosts that have the service's data in it, or had when they were last heard of.
  [[nodiscard]] Set holders(const Service& service, const StorageItem& item) const;
  /// Whether the need's one host has data in it on its own disks.
  [[nodiscard]] bool has_own(const Service& service, const StorageNeed& need) const;
  [[nodiscard]] Set having(const Service& service, const StorageItem& item,
                           Presence presence) const;
  [[nodiscard]] bool shared(const Service& service, const StorageItem& item) const;
  /// The hosts that are up and have not reported all of the service's items.
  [[nodiscard]] const Set& silent(const Service& service) const;

  // For people.
  [[nodiscard]] const std::string& name(uint32_t host) const;
  /// `h1, h2 (down) and h3 (removed)`
  [[nodiscard]] std::string names(const Set& hosts) const;
  /// `down`, `removed`; empty if it is present.
  [[nodiscard]] std::string state(uint32_t host) const;

 private:
  [[nodiscard]] bool answers(uint32_t host) const;
  [[nodiscard]] const StorageDoc::Kept* kept(const StorageItem& item, uint32_t host) const;
  [[nodiscard]] const std::vector<Presence>& presences(const Service& service,
                                                       const StorageItem& item) const;
  [[nodiscard]] Presence look_up(const Service& service, const StorageItem& item,
                                 uint32_t host) const;
  [[nodiscard]] bool holds(const Service& service, const StorageItem& item, uint32_t host) const;

  const StorageView& view_;
  std::vector<std::optional<uint32_t>> successors_;
  // Rules ask the same of every host for every host. An item's address stands for its service too.
  mutable std::map<const StorageItem*, std::vector<Presence>> presences_;
  mutable std::map<const Service*, Set> silent_;
  mutable std::map<const Service*, Set> allowed_;
  mutable std::map<const StorageItem*, Set> of_others_;
};

[[nodiscard]] StorageHosts::Set intersect(const StorageHosts::Set& a, const StorageHosts::Set& b);
[[nodiscard]] bool contains(const StorageHosts::Set& hosts, std::optional<uint32_t> host);

}  // namespace kith
