#include "node/store/catalog.h"

#include <algorithm>
#include <array>
#include <utility>

#include "engine/plan.h"
#include "engine/rollout.h"
#include "node/store/storage_needs.h"
#include "node/store/template_hosts.h"
#include "state/action_record.h"
#include "state/image_pin.h"
#include "state/removed_node.h"
#include "state/voters_doc.h"

namespace kith {
namespace {

constexpr std::string_view kService = "service/";

constexpr std::string_view kRoster = "roster/";

std::string word_of(Availability availability) {
  constexpr std::array<const char*, 3> kWords = {"active", "pause", "drain"};
  return kWords.at(static_cast<size_t>(availability));
}

}  // namespace

std::optional<NodeId> node_of_roster_key(std::string_view key) {
  if (!key.starts_with(kRoster)) return std::nullopt;
  return NodeId::from_hex(key.substr(kRoster.size()));
}

std::optional<Catalog::Subject> Catalog::subject_of(const std::string& key) const {
  const auto subject = [&](std::string_view type, const auto& docs,
                           const std::string& at) -> std::optional<Subject> {
    const auto found = docs.find(at);
    if (found == docs.end()) return std::nullopt;
    return Subject{std::string(type), found->second->id, found->second->name};
  };
  if (key.starts_with(kService)) return subject("service", services_, key.substr(kService.size()));
  if (key.starts_with(kNetworkPrefix)) {
    const std::string name = key.substr(kNetworkPrefix.size());
    return subject("network", lans_.contains(name) ? lans_ : networks_, name);
  }
  if (const auto named = data_of_key(key)) return subject(to_string(named->first), data_, key);
  return std::nullopt;
}

void Catalog::differ(const std::string& what, std::string before, std::string after) {
  if (before == after) return;
  differences_[what + ".old"] = std::move(before);
  differences_[what + ".new"] = std::move(after);
}

void Catalog::service_differs(const ServiceDoc& before, const ServiceDoc& after) {
  differ("image", before.spec.image, after.spec.image);
  if (before.spec.mode == ServiceMode::kReplicated && after.spec.mode == ServiceMode::kReplicated)
    differ("replicas", std::to_string(before.spec.replicas), std::to_string(after.spec.replicas));
}

void Catalog::track_spec(const ServiceDoc* before, const ServiceDoc& after, uint64_t index) {
  const bool same = before != nullptr && before->id == after.id &&
                    before->updated == after.updated && before->generation == after.generation &&
                    (before->spec_json == after.spec_json ||
                     with_image_pin(before->spec_json, {}) == with_image_pin(after.spec_json, {}));
  std::vector<uint64_t>& indexes = spec_indexes_[after.name];
  if (!same) indexes.clear();
  if (indexes.size() == kMaxAncestors) indexes.erase(indexes.begin());
  indexes.push_back(index);
}

bool Catalog::same_spec_since(const std::string& service, uint64_t index) const {
  const auto at = spec_indexes_.find(service);
  return at != spec_indexes_.end() && std::ranges::count(at->second, index) != 0;
}

Features Catalog::features_in_use() const {
  Features names;
  for (const auto& [name, keys] : feature_users_) names.push_back(name);
  return names;
}

Features Catalog::track_features(const std::string& key, const Document* document) {
  for (auto& [name, keys] : feature_users_) keys.erase(key);
  std::erase_if(feature_users_, [](const auto& users) { return users.second.empty(); });
  if (document == nullptr) return {};
  const Features required = required_features(document->body);
  Features missing = missing_features(required, supported_);
  for (const std::string& name : required)
    if (missing.empty() || feature_users_.size() < kMaxFeatures) feature_users_[name].insert(key);
  return missing;
}

void Catalog::document_changed(const DocStore& docs, const std::string& key) {
  const Document* document = docs.find(key);
  differences_.clear();
  if (key.starts_with(kActionPrefix)) return;  // each action reads its own records
  if (service_of_rollout(key).empty() && !key.starts_with(kStoragePrefix) &&
      !key.starts_with(kCopiesPrefix))
    ++layout_changes_;
  Features missing = track_features(key, document);
  const auto node = node_of_roster_key(key);
  const bool read =
      node ? hidden_.contains(*node) || roster_changed(*node, document, missing.empty())
           : decode_changed(key, missing.empty() ? document : nullptr);
  if (node) follow_hosts();
  if (document == nullptr || read)
    unreadable_.erase(key);
  else
    unreadable_[key] = std::move(missing);
}

bool Catalog::decode_changed(const std::string& key, const Document* document) {
  if (key.starts_with(kService)) {
    const std::string name = key.substr(kService.size());
    news_.services.insert(name);
    const auto before = services_.extract(name);
    storage_needs_.erase(name);
    if (document == nullptr) {
      spec_indexes_.erase(name);
      return false;
    }
    if (auto doc = decoded(pool_, service_from_json, document->body); doc && doc->name == name) {
      if (before) service_differs(*before.mapped(), *doc);
      track_spec(before ? before.mapped().get() : nullptr, *doc, version_index(document->version));
      set_needs(*doc);
      services_[name] = std::move(doc);
      follow_run(name);
      follow_encryption(name);
    }
    return services_.contains(name);
  }
  if (const std::string service(service_of_rollout(key)); !service.empty()) {
    rollouts_.erase(service);
    if (document != nullptr)
      if (auto doc = rollout_from(*document))
        rollouts_[service] = std::make_shared<const RolloutDoc>(std::move(*doc));
    follow_run(service);
    return rollouts_.contains(service);
  }
  if (const auto named = data_of_key(key)) {
    if (named->first == DataKind::kConfig) news_.storage = true;  // it may name a unit's home
    data_.erase(key);
    if (document == nullptr) return false;
    if (auto doc = data_from_json(named->first, document->body); doc && doc->name == named->second)
      data_[key] = std::make_shared<const DataDoc>(std::move(*doc));
    return data_.contains(key);
  }
  if (key.starts_with(kNetworkPrefix)) {
    const std::string name = key.substr(kNetworkPrefix.size());
    if (const auto before = networks_.extract(name)) encrypted_.erase(before.mapped()->id);
    lans_.erase(name);
    if (document == nullptr) return false;
    auto doc = network_from_json(document->body);
    if (!doc || doc->name != name) return false;
    auto& known = doc->lan ? lans_ : networks_;
    const bool encrypted = doc->encrypted() && encrypted_.insert(doc->id).second;
    known[name] = std::make_shared<const NetworkDoc>(std::move(*doc));
    if (encrypted)
      for (const auto& [service, ignored] : services_) follow_encryption(service);
    return true;
  }
  if (const auto host = node_of_storage_key(key)) {
    news_.storage = true;
    storage_.erase(*host);
    if (auto doc = document ? decoded(pool_, storage_from_json, document->body) : nullptr;
        doc && doc->node == *host)
      storage_[*host] = std::move(doc);
    return storage_.contains(*host);
  }
  if (key.starts_with(kCopiesPrefix) || key.starts_with(kTransferPrefix))
    return copies_changed(key, document);
  if (const auto claimant = node_of_claim_key(key)) {
    const auto doc = document ? decoded(pool_, claim_from_json, document->body) : nullptr;
    if (doc && doc->node == *claimant)
      claims_[*claimant] = *doc;
    else
      claims_.erase(*claimant);
    return claims_.contains(*claimant);
  }
  if (key.starts_with(kWitnessPrefix)) return witness_changed(key, document);
  if (node_of_removed_key(key)) return document != nullptr;
  return document != nullptr && key.starts_with(kVotersPrefix) && voters_from(key, document->body);
}

bool Catalog::copies_changed(const std::string& key, const Document* document) {
  news_.storage = true;
  transfers_.erase(key);
  std::erase_if(copies_, [&](const auto& one) { return copies_key(one.first) == key; });
  if (document == nullptr) return false;
  if (key.starts_with(kTransferPrefix)) {
    auto doc = decoded(pool_, transfer_from_json, document->body);
    return doc && transfer_key(doc->slot) == key && transfers_.emplace(key, doc).second;
  }
  auto doc = decoded(pool_, copies_from_json, document->body);
  return doc && copies_key(doc->node) == key && copies_.emplace(doc->node, doc).second;
}

bool Catalog::witness_changed(const std::string& key, const Document* document) {
  const auto doc = document == nullptr ? std::nullopt : witness_from(key, document->body);
  if (const auto before = witness_docs_.extract(key); before &&
                                                      (!doc || doc->node != before.mapped().node) &&
                                                      witnesses_.erase(before.mapped().node) != 0) {
    infos_.erase(before.mapped().node);
    news_.nodes.insert(before.mapped().node);
  }
  if (!doc) return false;
  witness_docs_[key] = *doc;
  if (doc->node.none()) return true;
  witnesses_[doc->node].doc = *doc;
  describe_witness(witnesses_.at(doc->node));
  return true;
}

const Catalog::Witness* Catalog::witness(const NodeId& node) const {
  const auto at = witnesses_.find(node);
  return at == witnesses_.end() ? nullptr : &at->second;
}

bool Catalog::see_witness(const NodeId& node, WitnessSight sight) {
  Witness& known = witnesses_.at(node);
  known.sight.round_trip = sight.round_trip;
  if (known.sight == sight) return false;
  known.sight = std::move(sight);
  describe_witness(known);
  return true;
}

/// A witness publishes no record, so this stands in for one.
void Catalog::describe_witness(const Witness& witness) {
  NodeInfo info;
  info.node = witness.doc.node;
  info.name = witness.doc.name;
  info.version = witness.sight.version;
  info.host_address = witness.sight.address.host;
  info.engine.present = false;
  info.capabilities = own_capabilities();
  info.silent_voter = witness.sight.silent;
  info.agent_stops = witness.sight.stops;
  info.store_fault = witness.sight.store_fault;
  if (witness.sight.votes) info.labels[std::string(kVotesLabel)] = "yes";
  if (const NodeInfo* before = this->info(info.node);
      before == nullptr || before->store_fault != info.store_fault)
    ++layout_changes_;
  news_.nodes.insert(info.node);
  infos_[witness.doc.node] = std::make_shared<const NodeInfo>(std::move(info));
}

bool Catalog::roster_changed(const NodeId& node, const Document* document, bool supported) {
  news_.nodes.insert(node);
  auto doc = document && supported ? decoded(pool_, roster_from_json, document->body) : nullptr;
  const bool read = doc != nullptr;
  if (document != nullptr && !read) {
    // It counts as paused: it keeps its tasks, which would otherwise be started a second time.
    RosterDoc paused = roster_.contains(node) ? roster_.at(node) : RosterDoc{};
    paused.node = node;
    paused.availability = Availability::kPause;
    doc = std::make_shared<const RosterDoc>(std::move(paused));
  }
  if (!doc || doc->node != node || !counts_(*doc)) {
    roster_.erase(node);
    return read;
  }
  const auto [at, fresh] = roster_.try_emplace(node, *doc);
  if (fresh) return read;
  const RosterDoc was = std::exchange(at->second, *doc);
  differ("availability", word_of(was.availability), word_of(doc->availability));
  if (!differences_.empty() || was.labels != doc->labels) told_(*doc);
  return read;
}

void Catalog::set_needs(const ServiceDoc& doc) {
  StorageNeeds needs = kith::storage_needs(doc, hosts_in_mounts(*this, doc.spec));
  if (needs.empty())
    storage_needs_.erase(doc.name);
  else
    storage_needs_[doc.name] = std::make_shared<const StorageNeeds>(std::move(needs));
}

void Catalog::follow_hosts() {
  for (const auto& [name, doc] : services_)
    if (!hosts_in_mounts(*this, doc->spec).empty()) set_needs(*doc);
}

/// A job's document carries what is known of its present run.
void Catalog::follow_run(const std::string& service) {
  const auto at = services_.find(service);
  if (at == services_.end() || !is_job(at->second->spec)) return;
  auto run = present_rollout(rollouts_, *at->second);
  if (run == at->second->run) return;
  auto doc = std::make_shared<ServiceDoc>(*at->second);
  doc->run = std::move(run);
  at->second = std::move(doc);
  news_.services.insert(service);
}

/// A service may arrive before its network, or after it.
void Catalog::follow_encryption(const std::string& service) {
  std::shared_ptr<const ServiceDoc>& known = services_.at(service);
  const auto encrypted = [&](const NetworkRef& ref) { return encrypted_.contains(ref.target); };
  if (known->spec.overlay == OverlayUse::kEncrypted ||
      std::ranges::none_of(known->spec.networks, encrypted))
    return;
  auto doc = std::make_shared<ServiceDoc>(*known);
  doc->spec.overlay = OverlayUse::kEncrypted;
  known = std::move(doc);
  news_.services.insert(service);
}

const MeshRecord* Catalog::mesh(const NodeId& node) const {
  const auto at = meshes_.find(node);
  return at == meshes_.end() ? nullptr : &at->second;
}

bool Catalog::set_mesh(const NodeId& node, ByteView body) {
  if (body.empty() || hidden_.contains(node)) {
    if (meshes_.erase(node) == 0) return false;
  } else {
    auto record = decode_mesh_record(body);
    const MeshRecord* before = mesh(node);
    if (!record || record->node != node || (before != nullptr && *before == *record)) return false;
    meshes_[node] = std::move(*record);
  }
  ++layout_changes_;
  news_.nodes.insert(node);
  return true;
}

void Catalog::observed_changed(const ObservedStore& observed, const NodeId& node,
                               const std::string& key) {
  const std::string prefix = "node/" + node.hex() + "/";
  if (!key.starts_with(prefix) || hidden_.contains(node)) return;
  const std::string_view rest = std::string_view(key).substr(prefix.size());
  const Observed* record = observed.find(node, key);
  constexpr std::string_view kTask = "task/";
  constexpr std::string_view kContainer = "container/";
  constexpr std::string_view kReport = "storage/";
  if (rest.starts_with(kReport))
    return report_changed(node, std::string(rest.substr(kReport.size())), record);
  if (!rest.starts_with(kContainer)) news_.nodes.insert(node);
  if (rest == "info")
    info_changed(node, record);
  else if (rest.starts_with(kTask))
    task_changed(node, std::string(rest.substr(kTask.size())), record);
  else if (rest.starts_with(kContainer))
    container_changed(node, std::string(rest.substr(kContainer.size())), record);
  else if (rest.starts_with("refused/"))
    refusal_changed(node, key, record);
}

void Catalog::info_changed(const NodeId& node, const Observed* record) {
  ++layout_changes_;
  auto info = record ? decoded(pool_, decode_node_info, record->body) : nullptr;
  if (info && info->node == node)
    infos_[node] = std::move(info);
  else
    infos_.erase(node);
  follow_hosts();
}

void Catalog::task_changed(const NodeId& node, const std::string& id, const Observed* record) {
  const auto read = record ? decoded(pool_, decode_task, record->body) : nullptr;
  if (record != nullptr && !read) {  // its last readable state stands, so that it is not replaced
    unreadable_[record->key] = {};
    return;
  }
  if (!unreadable_.empty()) unreadable_.erase(task_key(node, id));
  Tasks& tasks = tasks_[node];
  if (const auto before = tasks.find(id); before != tasks.end()) {
    if (!before->second.record->attachments.empty()) attached_[node] = ++attached_changes_;
    news_.tasks_of.insert(before->second.record->slot.service);
    by_slot_->erase(*before->second.record);
    tasks.erase(before);
  }
  if (record == nullptr) return;
  const Task task{read, record->epoch};
  if (task.record->node != node || task.record->id != id) return;
  if (!task.record->attachments.empty()) attached_[node] = ++attached_changes_;
  news_.tasks_of.insert(task.record->slot.service);
  by_slot_->set(task.record, task.epoch);
  tasks[id] = task;
}

void Catalog::container_changed(const NodeId& node, const std::string& id, const Observed* record) {
  attached_[node] = ++attached_changes_;
  Containers& containers = containers_[node];
  containers.erase(id);
  if (record == nullptr) return;
  auto container = decoded(pool_, decode_container, record->body);
  if (container && container->node == node && container->id == id)
    containers[id] = std::move(container);
}

void Catalog::report_changed(const NodeId& node, const std::string& service,
                             const Observed* record) {
  news_.storage = true;
  auto& reports = storage_reports_[service];
  reports.erase(node);
  if (record != nullptr)
    if (auto report = decode_storage_report(record->body)) reports[node] = std::move(*report);
  if (reports.empty()) storage_reports_.erase(service);
}

void Catalog::refusal_changed(const NodeId& node, const std::string& key, const Observed* record) {
  news_.storage = true;
  Refusals& all = refusals_[node];
  std::erase_if(all, [&](const auto& item) { return refused_key(node, item.first) == key; });
  if (record == nullptr) return;
  // Of no other slot than its key says: else it could not be found to be taken back.
  auto refused = decode_refused(record->body);
  if (!refused || refused->node != node || refused_key(node, refused->slot) != key) return;
  const SlotKey slot = refused->slot;
  all[slot] = std::move(*refused);
}

void Catalog::hide(const NodeId& node) {
  hidden_.insert(node);
  ++layout_changes_;
  news_.nodes.insert(node);
  attached_[node] = ++attached_changes_;
  roster_.erase(node);
  infos_.erase(node);
  meshes_.erase(node);
  for (const auto& [id, task] : tasks_[node]) by_slot_->erase(*task.record);
  tasks_.erase(node);
  refusals_.erase(node);
  containers_.erase(node);
  for (auto& [service, reports] : storage_reports_) reports.erase(node);
}

std::shared_ptr<const TaskRecord> Catalog::task(const NodeId& node, const std::string& key) const {
  const auto of_node = tasks_.find(node);
  const size_t slash = key.rfind('/');
  if (of_node == tasks_.end() || slash == std::string::npos) return nullptr;
  const auto at = of_node->second.find(key.substr(slash + 1));
  return at == of_node->second.end() || task_key(node, at->first) != key ? nullptr
                                                                         : at->second.record;
}

const RolloutDoc* Catalog::rollout_of(const ServiceDoc& service) const {
  return present_rollout(rollouts_, service).get();
}

const NodeInfo* Catalog::info(const NodeId& node) const {
  const auto at = infos_.find(node);
  return at == infos_.end() ? nullptr : at->second.get();
}

std::string Catalog::name_of(const NodeId& node) const {
  if (const NodeInfo* said = info(node)) return said->name;
  const auto at = roster_.find(node);
  return at == roster_.end() || at->second.name.empty() ? node.docker_id() : at->second.name;
}

}  // namespace kith
