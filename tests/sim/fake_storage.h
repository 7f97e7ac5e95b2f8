#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "engine/host.h"
#include "state/service_spec.h"

namespace kith::sim {

/// One host's volumes and bind sources. They outlast a crash and a reinstall of the agent.
class FakeStorage {
 public:
  /// A container has started with an item mounted writable.
  struct Use {
    SlotKey slot;
    std::string service_id;
    StorageItem item;
    bool was_empty = false;
  };

  /// The items that the spec's containers mount writable.
  [[nodiscard]] static std::vector<StorageItem> written_by(const ServiceSpec& spec);

  /// Puts something there, as a user would. Each call adds to its size.
  void put(const StorageItem& item, Presence presence = Presence::kData);
  /// Mounts a network share. Hosts with the same `id` have the same one.
  void put_share(const StorageItem& item, uint64_t id, std::string options = {});
  void remove(const StorageItem& item) { items_.erase(item); }
  /// Deletes every volume and folder. Files stay.
  void wipe();
  /// While this is set, paths do not answer.
  void set_hung(bool hung) { hung_ = hung; }

  /// Docker's error if a container with these mounts cannot be created; else empty.
  [[nodiscard]] std::string refusal(const ServiceSpec& spec) const;
  /// Creates what is missing, and the container writes to it at once.
  void use(const ContainerInfo& container, const std::vector<StorageItem>& written);
  [[nodiscard]] StorageAnswer answer(const StorageQuestion& question) const;

  [[nodiscard]] Presence presence(const StorageItem& item) const;
  [[nodiscard]] const std::map<StorageItem, Presence>& items() const { return items_; }
  [[nodiscard]] const std::vector<Use>& uses() const { return uses_; }
  [[nodiscard]] bool lost_data() const { return lost_data_; }

 private:
  std::map<StorageItem, Presence> items_;
  std::map<StorageItem, StorageFacts> shares_;
  std::vector<Use> uses_;
  int64_t bytes_ = 0;  ///< of every item
  bool hung_ = false;
  bool lost_data_ = false;
};

}  // namespace kith::sim
