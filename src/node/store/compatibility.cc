#include "node/store/compatibility.h"

#include <algorithm>
#include <utility>

namespace kith {
namespace {

constexpr std::string_view kServiceKeys = "service/";

std::string protocol_text(const Capabilities& of) {
  return std::to_string(of.min_protocol) + " to " + std::to_string(of.max_protocol);
}

/// Quotes nothing of the record, since warnings are shown without authentication.
std::string unreadable_text(std::string key, const Features& missing) {
  const bool service = key.starts_with(kServiceKeys);
  if (const size_t slash = key.find('/'); slash != std::string::npos) key[slash] = ' ';
  return "this agent cannot read " + key + ": " +
         (missing.empty() ? "a newer kith wrote it" : "it needs " + features_text(missing)) +
         (service ? ". Its containers are left alone, and this host neither restarts them nor "
                    "routes to them"
                  : "") +
         ". Upgrade kith on this host";
}

}  // namespace

bool older_than_floor(const Capabilities& of) {
  return std::ranges::count(of.features, kOldestPeerFeature) == 0;
}

bool is_incompatible(const Catalog& catalog, const NodeId& node) {
  static const Features kKnown = own_capabilities().features;
  const NodeInfo* info = catalog.info(node);
  if (info == nullptr || info->capabilities.features == kKnown) return false;
  const Features lacking = missing_features(catalog.features_in_use(), info->capabilities.features);
  return older_than_floor(info->capabilities) || missing_features(lacking, kKnown) != lacking;
}

bool streams_only(ByteView envelope) {
  if (as_text(envelope).find("\"requires\"") == std::string_view::npos) return false;
  const auto document = decode_document(envelope);
  return document && !required_features(document->body).empty();
}

Compatibility::Compatibility(Capabilities own, const Catalog& catalog)
    : own_(std::move(own)), catalog_(&catalog) {}

Features Compatibility::in_use_and_supported() const {
  const Features in_use = catalog_->features_in_use();
  return missing_features(in_use, missing_features(in_use, own_.features));
}

Greeting Compatibility::greeting(std::string name) const {
  return {std::move(name), own_, in_use_and_supported()};
}

void Compatibility::learn(const NodeId& peer, Greeting said, Instant now) {
  if (said.capabilities == own_) return forget(peer);
  // If this peer knows a feature and no longer uses it, what others said earlier is outdated.
  for (auto& [id, other] : others_)
    other.said.in_use = missing_features(other.said.in_use,
                                         missing_features(said.capabilities.features, said.in_use));
  // A peer that is dropped here is learned again from its next stream.
  if (others_.size() >= kMaxPeers && !others_.contains(peer)) others_.erase(others_.begin());
  others_[peer] = {std::move(said), now};
}

void Compatibility::expire(Instant now) {
  std::erase_if(others_, [&](const auto& other) {
    return now - other.second.at > kJoinMemory && !catalog_->roster().contains(other.first);
  });
}

std::string Compatibility::name_of(const NodeId& peer) const {
  const std::string& said = others_.at(peer).said.name;
  return said.empty() ? catalog_->name_of(peer) : said;
}

std::map<std::string, std::string> Compatibility::refusals() const {
  std::map<std::string, std::string> out;
  for (const auto& [peer, other] : others_)
    if (refuses(peer)) out[name_of(peer)] = refusal(peer);
  return out;
}

std::string Compatibility::refusal(const NodeId& peer) const {
  const auto at = others_.find(peer);
  if (at == others_.end()) return {};
  const Greeting& said = at->second.said;
  const Capabilities& theirs = said.capabilities;
  const std::string name = name_of(peer);
  const bool outdated_here = theirs.min_protocol > own_.max_protocol;
  if (outdated_here || theirs.max_protocol < own_.min_protocol)
    return "node " + name + " speaks protocol versions " + protocol_text(theirs) +
           " and this host " + protocol_text(own_) + ". Upgrade kith on " +
           (outdated_here ? "this host" : name);
  if (older_than_floor(theirs) && !older_than_floor(own_))
    return "node " + name + " is incompatible, because its kith is older than " + kOldestPeer +
           ". It gets no changes, and no data is copied to or from it. On " + name +
           ", run `kith install` with kith " KITH_VERSION;
  if (const Features lacking = missing_features(said.in_use, own_.features); !lacking.empty())
    return "this host cannot join node " + name + ": the cluster uses " + features_text(lacking) +
           ", which this version of kith lacks. Upgrade kith on this host";
  // Two agents that both lack a feature stay together, and leave its documents alone.
  const Features lacking = missing_features(in_use_and_supported(), theirs.features);
  if (lacking.empty()) return {};
  return "node " + name + " cannot join: the cluster uses " + features_text(lacking) +
         ", which its version of kith lacks. Upgrade kith on " + name;
}

void Compatibility::skipped(const std::string& key) {
  ++skipped_count_;
  if (!key.empty() && skipped_keys_.size() < kMaxDocuments) skipped_keys_.insert(key);
}

void Compatibility::damaged(const std::string& key) {
  if (key.starts_with(kServiceKeys)) damaged_keys_.insert(key);
}

std::set<std::string> Compatibility::unreadable_services() const {
  std::set<std::string> names;
  const auto add = [&](const std::string& key) {
    if (key.starts_with(kServiceKeys)) names.insert(key.substr(kServiceKeys.size()));
  };
  for (const auto& [key, missing] : catalog_->unreadable()) add(key);
  for (const std::string& key : skipped_keys_) add(key);
  for (const std::string& key : damaged_keys_) add(key);
  return names;
}

Status Compatibility::check_write(const std::string& key, std::string_view body,
                                  const std::set<NodeId>& members) const {
  if (std::string why = unreadable_warning(key); !why.empty())
    return fail(ErrorCode::kInvalid, std::move(why));
  const Features required = required_features(body);
  if (const Features missing = missing_features(required, own_.features); !missing.empty())
    return fail(ErrorCode::kInvalid, unreadable_text(key, missing));
  const Features first_used =
      missing_features(recent_features(required), catalog_->features_in_use());
  if (first_used.empty()) return {};
  std::string hosts;
  for (const NodeId& node : members) {
    const NodeInfo* info = catalog_->info(node);
    if (info != nullptr && missing_features(first_used, info->capabilities.features).empty())
      continue;
    hosts += (hosts.empty() ? "" : ", ") + catalog_->name_of(node);
    if (info == nullptr) hosts += " (unreachable, version unknown)";
  }
  if (hosts.empty()) return {};
  return fail(ErrorCode::kInvalid, key + " needs " + features_text(first_used) +
                                       " on every node. Upgrade kith on " + hosts +
                                       ", or remove a node that is gone with `kith node rm`");
}

Status Compatibility::check_removal(const std::string& key, const DocStore& docs) const {
  const auto subject = catalog_->subject_of(key);
  if (!subject || key.starts_with(kServiceKeys)) return {};
  for (const std::string& name : unreadable_services()) {
    if (damaged_keys_.contains(service_key(name))) continue;
    const Document* service = docs.find(service_key(name));
    const bool known_unrelated = service != nullptr && !skipped_keys_.contains(service->key) &&
                                 service->body.find(subject->id) == std::string::npos;
    if (!known_unrelated)
      return fail(ErrorCode::kInvalid,
                  subject->type + " " + subject->name + " may be in use by service " + name +
                      ", which this agent cannot read. Upgrade kith on this host");
  }
  return {};
}

std::string Compatibility::unreadable_warning(const std::string& key) const {
  if (const auto at = catalog_->unreadable().find(key); at != catalog_->unreadable().end())
    return unreadable_text(key, at->second);
  return skipped_keys_.contains(key) ? unreadable_text(key, {}) : std::string();
}

std::vector<std::string> Compatibility::warnings() const {
  std::vector<std::string> out;
  for (const auto& [key, missing] : catalog_->unreadable())
    if (out.size() < kMaxWarnings) out.push_back(unreadable_text(key, missing));
  for (const std::string& key : skipped_keys_)
    if (out.size() < kMaxWarnings) out.push_back(unreadable_text(key, {}));
  if (const size_t all = catalog_->unreadable().size() + skipped_keys_.size(); all > out.size())
    out.push_back("this agent cannot read " + std::to_string(all - out.size()) + " more records");
  for (const std::string& key : damaged_keys_)
    out.push_back("this agent cannot decrypt service " + key.substr(kServiceKeys.size()) +
                  " on its disk, and leaves its containers alone. If no other node has it, restore "
                  "a backup, or create it again, which gives it empty anonymous volumes");
  if (skipped_count_ > 0)
    out.push_back("this agent has skipped " + std::to_string(skipped_count_) +
                  " records from other nodes that it cannot read. Upgrade kith on this host");
  return out;
}

}  // namespace kith
