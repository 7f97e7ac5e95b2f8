#include "node/edits/restore.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>
#include <map>
#include <utility>

#include "base/listed.h"
#include "engine/plan.h"
#include "node/edits/edit.h"
#include "node/edits/edit_rollout.h"
#include "node/edits/restored_data.h"
#include "node/store/homes.h"
#include "node/store/storage_draft.h"
#include "node/store/storage_needs.h"
#include "state/features.h"
#include "state/ingress.h"
#include "state/kinds.h"

namespace kith {
namespace {

using What = RestoreStep::What;

std::string time_text(Stamp stamp) {
  const auto seconds = static_cast<std::time_t>(stamp.wall().ms / 1000);
  std::tm broken{};
  gmtime_r(&seconds, &broken);
  char out[32];
  std::strftime(out, sizeof out, "%Y-%m-%dT%H:%M:%SZ", &broken);
  return out;
}

class Plan {
 public:
  Plan(const RestoreDocuments& request, const std::map<NodeId, std::string>& names,
       const Catalog& catalog, const DocStore& docs, const Work& work, const Drafting& host,
       WallTime now, Rng& rng)
      : force_(request.force),
        skip_unreadable_(request.skip_unreadable),
        replace_(request.replace),
        catalog_(catalog),
        docs_(docs),
        work_(work),
        host_(host),
        now_(now),
        rng_(rng),
        names_(names) {}

  Result<RestoreStep> step(const Backup::Entry& entry) {
    const Document* stored = docs_.find(entry.key);
    const bool is_node = entry.key.starts_with("roster/");
    if (stored != nullptr && stored->body == entry.body && !is_node) {
      RestoreStep same = begin(entry);
      // A host that refuses this version takes a new one.
      same.what = force_ && docs_.refusal(entry.key) != nullptr ? What::kUpdate : What::kSame;
      return same;
    }
    const Features missing =
        missing_features(required_features(entry.body), own_capabilities().features);
    if (!missing.empty()) return unreadable(entry, "it requires " + features_text(missing));
    if (entry.key.starts_with("service/")) return service(entry);
    if (entry.key.starts_with("roster/")) return node(entry);
    if (const auto data = data_of_key(entry.key)) return datum(entry, data->first);
    if (entry.key.starts_with("network/")) return network(entry);
    return unreadable(entry, "it does not know this kind of object");
  }

 private:
  Result<RestoreStep> unreadable(const Backup::Entry& entry, const std::string& why) const {
    if (!skip_unreadable_)
      return fail(ErrorCode::kInvalid,
                  entry.key + " in it cannot be read by this version: " + why +
                      "; upgrade kith, or restore the rest with --skip-unreadable");
    RestoreStep out = begin(entry);
    out.what = What::kSkip;
    out.note = "not restored, this version cannot read it: " + why;
    return out;
  }

  RestoreStep begin(const Backup::Entry& entry) const {
    std::string name = entry.key;
    std::ranges::replace(name, '/', ' ');
    if (const std::string prefix = service_key({}); entry.key.starts_with(prefix))
      name = Subject::of(entry.key.substr(prefix.size())).with_kind();
    return {What::kCreate, entry.key, std::move(name), entry.body, {}};
  }

  /// It is there with another content: who says so last.
  void settle(const Backup::Entry& entry, RestoreStep& step) const {
    const Document* now = docs_.find(step.key);
    const bool newer = now != nullptr && now->version.stamp > entry.stamp;
    step.what = newer && !force_ ? What::kConflict : What::kUpdate;
    if (newer)
      step.note = "edited after the backup, " + time_text(now->version.stamp) + ", by " +
                  catalog_.name_of(now->version.author);
    if (step.what == What::kConflict) step.note += "; add --force to overwrite it";
  }

  /// A new cluster has new identities: its nodes are the backup's by their names.
  const RosterDoc* node_named(const std::string& name) const {
    const auto found = std::ranges::find_if(
        catalog_.roster(), [&](const auto& one) { return one.second.name == name; });
    return found == catalog_.roster().end() ? nullptr : &found->second;
  }

  /// Of a host that is still to join the home stays as it is, and the slot waits: its data is
  /// there.
  void find_homes(ServiceDoc& doc, std::string& note) const {
    // Whether a slot has run or was moved is not in a backup, so every home is taken to have data.
    doc.storage.tentative.clear();
    doc.storage.moves.clear();
    for (auto& [index, home] : doc.homes) {
      const auto name = names_.find(home);
      if (catalog_.roster().contains(home) || name == names_.end()) continue;
      if (const RosterDoc* node = node_named(name->second)) home = node->node;
    }
    std::erase_if(doc.homes,
                  [&](const auto& home) { return docs_.removed(roster_key(home.second)); });
    if (doc.spec.failover != Failover::kPinned) return;
    for (const auto& [index, home] : doc.homes) {
      const SlotKey slot{doc.name, index, {}};
      if (!wants(doc, slot) || catalog_.roster().contains(home)) continue;
      const auto name = names_.find(home);
      const std::string host = name == names_.end() ? home.docker_id() : name->second;
      const Subject subject = Subject::of(slot);
      note = "the data of " + subject.text() + " is on " + host +
             ", which is not in the cluster. Run " + subject.move_command(host) +
             " once it has joined";
      return;  // `kith explain` tells of the others
    }
  }

  [[nodiscard]] uint64_t uses(const NodeId& node, const StorageItem& item) const {
    const auto host = catalog_.storage().find(node);
    const StorageDoc::Kept* kept =
        host == catalog_.storage().end() ? nullptr : host->second->find(item);
    return kept == nullptr ? 0 : kept->used;
  }

  /// A slot that has moved since left an outdated copy at its stored home, so it chooses again.
  void drop_outdated_homes(ServiceDoc& doc) const {
    ServiceDoc homeless = doc;
    homeless.homes.clear();
    const StorageDraft draft(catalog_, work_, {std::move(homeless)});
    const ServiceStorage* storage = draft.plan().find(doc.name);
    if (storage == nullptr) return;
    std::erase_if(doc.homes, [&](const auto& home) {
      const auto slot = storage->slots.find(home.first);
      return slot != storage->slots.end() && catalog_.roster().contains(home.second) &&
             std::ranges::any_of(draft.needs(0).items, [&](const StorageNeed& need) {
               const bool own = need.slot == 0 ? !storage->own_copies : need.slot == home.first;
               return need.data && own &&
                      uses(slot->second.home, need.item) > uses(home.second, need.item);
             });
    });
  }

  /// As `kith move --no-copy` does, since other hosts may still have other data of the slot.
  void send_slot(ServiceDoc& doc, uint32_t slot, const NodeId& home) const {
    doc.homes[slot] = home;
    doc.storage.tentative.erase(slot);
    uint64_t& moves = ++doc.storage.moves[slot];
    for (const auto& [node, host] : catalog_.storage())
      if (const auto at = host->started.find(started_key(doc.id, slot)); at != host->started.end())
        moves = std::max(moves, at->second);
  }

  /// The ID stays, because the names of anonymous volumes derive from it.
  Result<ServiceDoc> recreated(ServiceDoc doc) const {
    forget_shared_writer(doc);
    doc.rollout = is_job(doc.spec) ? fresh_rollout(doc.name, docs_, host_.self, now_) : RolloutId{};
    doc.rolled_back = false;
    doc.previous_json.clear();
    doc.previous_generation = doc.policy_change = 0;
    doc.updated = now_;
    // What hosts have recorded of its earlier copies has no say.
    if (storage_needs(doc).copies.count > 1)
      doc.storage.copies_since = static_cast<uint64_t>(now_.ms);
    doc.voters = needs_lease(doc) ? host_.voters : 0;
    if (needs_lease(doc) && doc.voters == 0)
      return fail(ErrorCode::kInvalid,
                  Subject::of(doc.name).with_kind() + " cannot be restored: " + host_.no_voters);
    for (const auto& [slot, home] : std::exchange(doc.homes, {})) send_slot(doc, slot, home);
    settle_homes(doc, catalog_, work_, nullptr);
    return doc;
  }

  Result<ServiceDoc> reverted(const ServiceDoc& now, const ServiceDoc& wanted) {
    Result<ServiceDoc> doc = now;
    if (now.spec_json != wanted.spec_json) {
      const auto drafted =
          draft(UpdateService{now.id, index_of(docs_, service_key(now.name)), wanted.spec_json},
                catalog_, docs_, work_, host_, now_, rng_);
      doc = drafted ? service_from_json(drafted->body) : fail(drafted.error());
    }
    if (!doc) return doc;
    for (const auto& [slot, home] : wanted.homes) {
      const CopySet* set = work_.storage().copy_set_of({now.name, slot, {}});
      const bool there = doc->homes.contains(slot) && doc->homes.at(slot) == home;
      if (!there && (set == nullptr || set->primary.none())) send_slot(*doc, slot, home);
    }
    return doc;
  }

  /// Its data is in place at its `homes`, so it waits for none.
  Result<RestoreStep> service_with_data(const Backup::Entry& entry, const ServiceDoc& wanted) {
    const auto now = catalog_.services().find(wanted.name);
    const bool exists = now != catalog_.services().end() && now->second->id == wanted.id;
    const auto doc = exists ? reverted(*now->second, wanted) : recreated(wanted);
    if (!doc) return fail(doc.error());
    RestoreStep out = begin(entry);
    const std::string before = exists ? docs_.find(entry.key)->body : "";
    out.body = with_required_features(entry.key, to_json(*doc), before);
    if (exists) out.what = out.body == before ? What::kSame : What::kUpdate;
    return out;
  }

  /// Each host sets aside whatever else it has at these paths.
  RestoreStep files_with_data(const Backup::Entry& entry, FileBundle bundle, DataDoc secret) const {
    for (auto& [path, file] : bundle.files) {
      file.author = {};
      file.history.clear();
    }
    bundle.forced = bundle.version = 1 + rng_.below(uint64_t{1} << 52);
    secret.data = to_base64(as_bytes(to_json(bundle)));
    secret.updated = now_;
    RestoreStep out = begin(entry);
    out.body = to_json(secret);
    return out;
  }

  [[nodiscard]] bool is_overwritten(const Backup::Entry& entry) const {
    return std::ranges::any_of(docs_.conflicts(), [&](const Conflict* conflict) {
      return conflict->lost.key == entry.key && conflict->lost.body == entry.body;
    });
  }

  Result<RestoreStep> service(const Backup::Entry& entry) {
    RestoreStep out = begin(entry);
    auto doc = service_from_json(entry.body);
    if (!doc) return unreadable(entry, doc.error().message);
    if (replace_) return service_with_data(entry, *doc);
    const auto found = catalog_.services().find(doc->name);
    if (found == catalog_.services().end()) {
      // What is known of its last rollout stays behind: it starts as it is, as one just created.
      doc->rollout = {};
      if (is_job(doc->spec)) doc->rollout = fresh_rollout(doc->name, docs_, host_.self, now_);
      doc->rolled_back = false;
      forget_shared_writer(*doc);
      find_homes(*doc, out.note);
      if (!catalog_.roster().contains(doc->storage.origin)) doc->storage.origin = {};
      drop_outdated_homes(*doc);
      if (const auto awaited = await_data(*doc, catalog_, work_); !awaited.empty())
        out.note = "starts once a host has the data of " + listed(awaited) +
                   "; `kith volume import` brings it there";
      settle_homes(*doc, catalog_, work_, nullptr);
      if (doc->spec.failover != Failover::kMajority) doc->policy_change = 0;
      // Those that it had may be of another cluster, or given up.
      if (doc->spec.failover == Failover::kMajority) {
        if (host_.voters == 0)
          return fail(ErrorCode::kInvalid, out.name + " cannot be restored: " + host_.no_voters);
        doc->voters = host_.voters;
      }
      out.body = with_required_features(entry.key, to_json(*doc), entry.body);
      return out;
    }
    const ServiceDoc& now = *found->second;
    // Another service of that name has overwritten it, so it returns to its own ID and data.
    if (force_ && now.id != doc->id && is_overwritten(entry) &&
        storage_needs(*doc).copies.count <= 1)
      return service_with_data(entry, *doc);
    if (now.spec_json == doc->spec_json) {
      out.what = What::kSame;
      return out;
    }
    settle(entry, out);
    if (out.what != What::kUpdate) return out;
    const auto drafted =
        draft(UpdateService{now.id, index_of(docs_, entry.key), doc->spec_json, false}, catalog_,
              docs_, work_, host_, now_, rng_);
    if (!drafted) return fail(drafted.error());
    out.body = with_required_features(entry.key, drafted->body, docs_.find(entry.key)->body);
    return out;
  }

  /// Unlike a user's secret, they have versions.
  RestoreStep project_files(const Backup::Entry& entry, FileBundle bundle, DataDoc secret) const {
    RestoreStep out = begin(entry);
    out.what = What::kSame;
    if (bundle_in(secret).value_or(FileBundle{}).version == bundle.version) return out;
    settle(entry, out);
    // An author would take its newer file for an edit of this one, and publish it again.
    for (auto& [path, file] : bundle.files) file.author = {};
    bundle.forced = 0;
    secret.data = to_base64(as_bytes(to_json(bundle)));
    secret.updated = now_;
    out.body = to_json(secret);
    return out;
  }

  Result<RestoreStep> datum(const Backup::Entry& entry, DataKind kind) const {
    RestoreStep out = begin(entry);
    const auto doc = data_from_json(kind, entry.body);
    if (!doc) return unreadable(entry, doc.error().message);
    if (replace_ && doc->labels.contains(kBundleLabel))
      if (auto bundle = bundle_in(*doc)) return files_with_data(entry, std::move(*bundle), *doc);
    const auto found = catalog_.data().find(entry.key);
    if (found == catalog_.data().end()) return out;
    if (auto bundle = bundle_in(*doc); bundle && found->second->labels.contains(kBundleLabel))
      return project_files(entry, std::move(*bundle), *found->second);
    if (found->second->data != doc->data || found->second->templating != doc->templating) {
      out.what = What::kConflict;
      out.note = "already exists with different content, which cannot be changed; remove it first";
      return out;
    }
    if (found->second->id != doc->id) {  // by which services hold it
      out.what = What::kConflict;
      out.note =
          "already exists with another ID, so the restored services would not find it; remove it "
          "first";
      return out;
    }
    out.what = What::kSame;
    if (found->second->labels == doc->labels) return out;
    settle(entry, out);
    DataDoc next = *found->second;
    next.labels = doc->labels;
    next.updated = now_;
    out.body = to_json(next);
    return out;
  }

  /// Taken as it is: services hold it by its id.
  Result<RestoreStep> network(const Backup::Entry& entry) const {
    RestoreStep out = begin(entry);
    if (const auto doc = network_from_json(entry.body); !doc)
      return unreadable(entry, doc.error().message);
    const Document* now = docs_.find(entry.key);
    if (now == nullptr) return out;
    if (entry.key == network_key(kIngressNetwork)) {  // under one id wherever it was made
      out.what = What::kSame;
      return out;
    }
    out.what = now->body == entry.body ? What::kSame : What::kConflict;
    if (out.what == What::kConflict)
      out.note = "already exists with different settings, which cannot be changed; remove it first";
    return out;
  }

  Result<RestoreStep> node(const Backup::Entry& entry) const {
    RestoreStep out = begin(entry);
    const auto doc = roster_from_json(entry.body);
    if (!doc) return unreadable(entry, doc.error().message);
    out.name = "node " + doc->name;
    if (replace_) return out;  // it names a node of this cluster
    const RosterDoc* found = node_named(doc->name);
    if (found == nullptr) {
      out.what = What::kSkip;
      out.note = "is not in the cluster, so its labels and availability are skipped";
      return out;
    }
    RosterDoc next = *found;
    out.key = roster_key(next.node);
    out.what = What::kSame;
    if (next.labels == doc->labels && next.availability == doc->availability) return out;
    const bool untouched = next.labels.empty() && next.availability == Availability::kActive;
    settle(entry, out);
    if (untouched) out.what = What::kUpdate, out.note.clear();
    next.labels = doc->labels;
    next.availability = doc->availability;
    out.body = to_json(next);
    return out;
  }

  bool force_;
  bool skip_unreadable_;
  bool replace_;
  const Catalog& catalog_;
  const DocStore& docs_;
  const Work& work_;
  const Drafting& host_;
  WallTime now_;
  Rng& rng_;
  const std::map<NodeId, std::string>& names_;  ///< of the backup's nodes
};

}  // namespace

bool belongs_in_backup(std::string_view key) {
  return kind_of(key).in_backups;
}

std::map<NodeId, std::string> node_names(const Backup& backup) {
  std::map<NodeId, std::string> names;
  for (const Backup::Entry& entry : backup.entries)
    if (entry.key.starts_with("roster/"))
      if (auto doc = roster_from_json(entry.body)) names.emplace(doc->node, doc->name);
  return names;
}

Result<RestoreStep> plan_restore(const Backup::Entry& entry, const RestoreDocuments& request,
                                 const std::map<NodeId, std::string>& names, const Catalog& catalog,
                                 const DocStore& docs, const Work& work, const Drafting& host,
                                 WallTime now, Rng& rng) {
  return Plan(request, names, catalog, docs, work, host, now, rng).step(entry);
}

std::string conflicts_in(const std::vector<RestoreStep>& steps) {
  std::string out;
  for (const RestoreStep& step : steps)
    if (step.what == What::kConflict)
      out += (out.empty() ? "" : "\n") + step.name + ": " + step.note;
  return out;
}

std::string text_of(const std::vector<RestoreStep>& steps) {
  std::string out;
  for (const RestoreStep& step : steps) {
    constexpr std::array<std::string_view, 5> kSigns = {"+ ", "~ ", "= ", "  ", "! "};
    out += kSigns[static_cast<size_t>(step.what)];
    out += step.name + (step.note.empty() ? "" : ": " + step.note) + "\n";
  }
  return out;
}

}  // namespace kith
