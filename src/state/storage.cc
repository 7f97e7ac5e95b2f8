#include "state/storage.h"

#include <algorithm>
#include <array>
#include <limits>

#include "base/hash.h"
#include "base/json.h"
#include "gossip/crypto.h"
#include "state/in_place.h"
#include "state/json_read.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr int64_t kMaxCount = std::numeric_limits<int64_t>::max() / 2;
constexpr std::array<std::string_view, 10> kPresences = {
    "unknown", "assumed", "slow",   "missing",   "empty",
    "data",    "file",    "shared", "unmounted", "other-options"};

bool local_driver(std::string_view driver) {
  return driver.empty() || driver == "local";
}

void read_items(const Value& from, StorageItem::Kind kind, Fault& fault, StorageDoc& doc) {
  if (!from.present()) return;
  if (!from.json()->is_object()) return from.refuse("must be an object");
  for (const auto& [name, json] : from.json()->items()) {
    const Value one(&json, name, fault);
    StorageDoc::Kept& kept = doc.items[{kind, name}];
    if (std::string word; one["is"].read(word)) kept.presence = presence_from(word);
    one["used"].read_number(kept.used, 0, kMaxCount);
    one["mount"].read(kept.mount);
  }
}

}  // namespace

std::string StorageItem::text() const {
  if (is_anchor(*this)) return "kith's own record";
  if (is_definition(*this)) return "kith's record of " + name.substr(name.find('.') + 1);
  if (is_rest(*this)) return "the rest of " + on_disk(name);
  if (kind == Kind::kPath) return on_disk(name);
  return (kind == Kind::kVolume ? "volume " : "network ") + name;
}

uint64_t StorageItem::hash() const {
  return stable_hash(name, static_cast<uint64_t>(kind));
}

std::string_view to_string(Presence presence) {
  return kPresences.at(static_cast<size_t>(presence));
}

Presence presence_from(std::string_view word) {
  const auto at = std::ranges::find(kPresences, word);
  // A word of a later version may stand for data.
  return at == kPresences.end() ? Presence::kData : static_cast<Presence>(at - kPresences.begin());
}

std::string volume_options(std::string_view driver,
                           const std::map<std::string, std::string>& options) {
  // A plugin does not report back the options that it was given.
  if (!local_driver(driver)) return "driver=" + std::string(driver.substr(0, driver.find(':')));
  // Options can hold a share's password, and this text is compared on other hosts.
  uint64_t hash = 0;
  for (const auto& [key, value] : options)
    hash = hash_combine(hash, hash_combine(stable_hash(key), stable_hash(value)));
  return options.empty() ? "" : "options=" + to_hex(u64_bytes(hash));
}

bool network_file_system(std::string_view type) {
  constexpr std::array<std::string_view, 15> kTypes = {
      "9p",   "afs",     "beegfs", "ceph",  "ceph-fuse", "cifs",  "gfs2",    "glusterfs",
      "gpfs", "juicefs", "lustre", "ocfs2", "rclone",    "sshfs", "virtiofs"};
  if (type.starts_with("fuse.")) type.remove_prefix(std::string_view("fuse.").size());
  return type.starts_with("nfs") || type.starts_with("smb") ||
         std::ranges::count(kTypes, type) != 0;
}

bool shared_volume(std::string_view driver, const std::map<std::string, std::string>& options) {
  if (!local_driver(driver)) return true;
  const auto type = options.find("type");
  return type != options.end() && (type->second.starts_with("nfs") || type->second == "cifs" ||
                                   type->second.starts_with("smb") || type->second == "ceph");
}

std::vector<const StorageNeed*> StorageNeeds::on(const NodeId& host) const {
  std::vector<const StorageNeed*> out;
  out.reserve(items.size());
  for (const StorageNeed& need : items) out.push_back(&need);
  for (const StorageNeed& need : of_hosts)
    if (need.host == host) out.push_back(&need);
  return out;
}

const StorageReport::Entry* StorageReport::find(const StorageItem& item) const {
  const uint64_t hash = item.hash();
  const auto at = std::ranges::lower_bound(entries, hash, {}, &Entry::item);
  return at == entries.end() || at->item != hash ? nullptr : &*at;
}

std::string storage_report_key(const NodeId& node, std::string_view service) {
  return "node/" + node.hex() + "/storage/" + std::string(service);
}

const StorageDoc::Kept* StorageDoc::find(const StorageItem& item) const {
  const auto at = items.find(item);
  return at == items.end() ? nullptr : &at->second;
}

std::string started_key(std::string_view service_id, uint32_t slot) {
  return std::string(service_id) + "." + std::to_string(slot);
}

std::string storage_key(const NodeId& node) {
  return std::string(kStoragePrefix) + node.hex();
}

std::optional<NodeId> node_of_storage_key(std::string_view key) {
  if (!key.starts_with(kStoragePrefix)) return std::nullopt;
  return NodeId::from_hex(key.substr(kStoragePrefix.size()));
}

std::string to_json(const StorageDoc& doc) {
  Json json = {{"node", doc.node.hex()}, {"name", doc.name}, {"started", doc.started}};
  if (doc.truncated) json["truncated"] = true;
  if (!doc.anonymous.empty()) json["anonymous"] = doc.anonymous;
  if (!doc.anonymous_written.empty()) json["anonymous_written"] = doc.anonymous_written;
  if (!doc.anonymous_ended.empty()) json["anonymous_ended"] = doc.anonymous_ended;
  for (const auto& [item, kept] : doc.items) {
    Json one = Json::object();
    if (kept.presence != Presence::kData) one["is"] = to_string(kept.presence);
    if (kept.used != 0) one["used"] = kept.used;
    if (!kept.mount.empty()) one["mount"] = kept.mount;
    json[item.kind == StorageItem::Kind::kVolume ? "volumes" : "paths"][item.name] = std::move(one);
  }
  return dump_sorted(json);
}

Result<StorageDoc> storage_from_json(std::string_view text) {
  const std::optional<Json> json = parse_object(text);
  if (!json) return fail(ErrorCode::kInvalid, "storage record: not a JSON object");
  Fault fault;
  const Value root(&*json, "", fault);
  StorageDoc doc;
  std::string node;
  root["node"].read(node);
  doc.node = NodeId::from_hex(node).value_or(NodeId{});
  if (doc.node.none()) root["node"].refuse("must be a node id in hex");
  root["name"].read(doc.name);
  root["truncated"].read(doc.truncated);
  read_items(root["volumes"], StorageItem::Kind::kVolume, fault, doc);
  read_items(root["paths"], StorageItem::Kind::kPath, fault, doc);
  const auto read_counts = [&](const Value& counts, std::map<std::string, uint64_t>& out) {
    if (!counts.present() || !counts.json()->is_object()) return;
    for (const auto& [key, count] : counts.json()->items())
      Value(&count, key, fault).read_number(out[key], 0, kMaxCount);
  };
  read_counts(root["started"], doc.started);
  read_counts(root["anonymous"], doc.anonymous);
  read_counts(root["anonymous_ended"], doc.anonymous_ended);
  for (const auto& [key, count] : doc.anonymous)
    if (bool written = false; root["anonymous_written"][key].read(written))
      doc.anonymous_written[key] = written;
  if (fault.any()) return fail(ErrorCode::kInvalid, "storage record: " + fault.message);
  return doc;
}

}  // namespace kith
