#include "fake_storage.h"

namespace kith::sim {
namespace {

using Kind = StorageItem::Kind;

constexpr int64_t kPiece = 2048;

StorageItem item_of(const MountSpec& mount) {
  return {mount.type == "bind" ? Kind::kPath : Kind::kVolume, mount.source};
}

}  // namespace

std::vector<StorageItem> FakeStorage::written_by(const ServiceSpec& spec) {
  std::vector<StorageItem> out;
  for (const MountSpec& mount : spec.mounts)
    if (!mount.read_only && !mount.source.empty()) out.push_back(item_of(mount));
  return out;
}

void FakeStorage::put(const StorageItem& item, Presence presence) {
  items_[item] = presence;
  bytes_ += kPiece;
}

void FakeStorage::put_share(const StorageItem& item, uint64_t id, std::string options) {
  items_[item] = Presence::kShared;
  shares_[item] = {.presence = Presence::kShared, .options = std::move(options), .share_id = id};
}

void FakeStorage::wipe() {
  if (std::erase_if(items_, [](const auto& one) { return one.second != Presence::kFile; }) != 0)
    lost_data_ = true;
}

Presence FakeStorage::presence(const StorageItem& item) const {
  const auto at = items_.find(item);
  return at == items_.end() ? Presence::kMissing : at->second;
}

std::string FakeStorage::refusal(const ServiceSpec& spec) const {
  for (const MountSpec& mount : spec.mounts)
    if (mount.type == "bind" && !mount.create && !items_.contains(item_of(mount)))
      return "bind source path does not exist: " + mount.source;
  return {};
}

void FakeStorage::use(const ContainerInfo& container, const std::vector<StorageItem>& written) {
  for (const StorageItem& item : written) {
    const bool empty = presence(item) <= Presence::kEmpty;
    uses_.push_back({container.slot, container.service_id, item, empty});
    if (empty) items_[item] = Presence::kData;
  }
}

StorageAnswer FakeStorage::answer(const StorageQuestion& question) const {
  StorageAnswer out;
  for (const StorageItem& item : question.items) {
    StorageFacts& facts = out.items[item];
    facts.presence = hung_ && item.kind == Kind::kPath ? Presence::kSlow : presence(item);
    if (question.measure && facts.presence == Presence::kData) facts.bytes = bytes_;
    if (question.measure && facts.presence == Presence::kEmpty) facts.bytes = 0;
    facts.written = facts.bytes >= 0 && facts.presence == Presence::kData;
    if (facts.presence == Presence::kShared && shares_.contains(item)) facts = shares_.at(item);
  }
  if (!question.list) return out;
  out.volumes.emplace();
  for (const auto& [item, presence] : items_)
    if (item.kind == Kind::kVolume)
      (*out.volumes)[item.name] = presence == Presence::kShared ? presence : Presence::kData;
  return out;
}

}  // namespace kith::sim
