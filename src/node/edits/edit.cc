#include "node/edits/edit.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "base/network_hints.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "failover/shared_writers.h"
#include "lease/lease.h"
#include "node/edits/edit_addresses.h"
#include "node/edits/edit_copies.h"
#include "node/edits/edit_files.h"
#include "node/edits/edit_import.h"
#include "node/edits/edit_operations.h"
#include "node/edits/edit_ports.h"
#include "node/edits/edit_rollout.h"
#include "node/edits/edit_shared_writer.h"
#include "node/edits/restored_data.h"
#include "node/store/copy_policy.h"
#include "node/store/homes.h"
#include "node/store/listed_volumes.h"
#include "node/store/spare_vote.h"
#include "node/store/storage_needs.h"
#include "node/store/storage_view.h"
#include "overlay/plan/reserved_addresses.h"
#include "overlay/plan/small_subnet.h"
#include "projects/readiness.h"
#include "schedules/runs.h"
#include "snapshots/definitions.h"
#include "state/daily_labels.h"
#include "state/ingress.h"
#include "state/lease_label.h"
#include "state/protection.h"
#include "state/swarm_import.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr std::string_view kOutOfSequence = "update out of sequence";

std::string fresh_id(Rng& rng) {
  Bytes seed;
  for (int i = 0; i < 4; ++i) {
    const uint64_t word = rng.next();
    for (int shift = 0; shift < 64; shift += 8) seed.push_back(static_cast<uint8_t>(word >> shift));
  }
  return docker_id_from(seed);
}

/// Both halves of a partition that make a network of one name make the same one: what uses either
/// goes on once they meet. Another than the one that was removed before; and one that leads nowhere
/// is another than one that does. So is an encrypted one, which must never turn into a plain one.
std::string network_id(const NewNetwork& asked, const DocStore& docs) {
  if (asked.name == kIngressNetwork) return std::string(kIngressId);
  const std::string key = network_key(asked.name);
  const auto removed = docs.find_any(key);
  const uint64_t before = removed == nullptr ? 0 : version_index(removed->version);
  return docker_id_from(as_bytes(key + (asked.internal ? "/internal/" : "/") +
                                 (asked.options.contains(kEncryptedOption) ? "encrypted/" : "") +
                                 std::to_string(before)));
}

std::shared_ptr<const ServiceDoc> by_id(const Catalog& catalog, const std::string& id) {
  for (const auto& [name, doc] : catalog.services())
    if (doc->id == id) return doc;
  return nullptr;
}

Drafted drafted(const ServiceDoc& doc, Drafted out = {}) {
  out.key = service_key(doc.name);
  out.body = to_json(doc);
  out.result = doc.id;
  return out;
}

Status check_networks(const ServiceSpec& spec, const Catalog& catalog) {
  for (const NetworkRef& ref : spec.networks)
    if (is_docker_id(ref.target) && !network_by_id(catalog.networks(), ref.target))
      return fail(ErrorCode::kInvalid, "network " + ref.target + " not found");
  return {};
}

Status check_lease_label(const ServiceSpec& spec, const ServiceDoc* before, const Drafting& host) {
  if (!spec.labels.contains(kLeaseLabel)) return {};
  const auto refuse = [&](const std::string& why) {
    return fail(ErrorCode::kInvalid, "label " + std::string(kLeaseLabel) + ": '" +
                                         spec.labels.at(kLeaseLabel) + "' " + why);
  };
  const auto length = labelled_lease(spec);
  if (!length || *length > kLeaseTime) return refuse("must be a time from 2s to 20s");
  const Duration shortest = std::max(host.shortest_lease, kShortestLease);
  if (*length >= shortest || (before != nullptr && labelled_lease(before->spec) == length))
    return {};
  return refuse(
      "is too short: with a round trip of " +
      std::to_string(std::chrono::ceil<std::chrono::milliseconds>(host.round_trip).count()) +
      " ms to the voters, the shortest safe value is " +
      std::to_string(shortest / std::chrono::seconds(1)) + "s");
}

/// `before`: null for a new service.
Status give_voters(ServiceDoc& doc, const ServiceDoc* before, const Drafting& host) {
  if (Status length = check_lease_label(doc.spec, before, host); !length) return length;
  if (!needs_lease(doc) || (before != nullptr && needs_lease(*before))) return {};
  if (host.voters == 0) return fail(ErrorCode::kInvalid, host.no_voters);
  doc.voters = host.voters;
  return {};
}

/// `before`: null for a new service.
Status note_storage(ServiceDoc& doc, const ServiceDoc* before, const NodeId& self) {
  const StorageNeeds needs = storage_needs(doc);
  if (needs.items.size() >= kMaxStorageNeeds)
    return fail(ErrorCode::kInvalid, Subject::of(doc.name).with_kind() + " has " +
                                         std::to_string(kMaxStorageNeeds) +
                                         " or more volumes, bind sources and devices, counting "
                                         "each replica's own; use fewer replicas or mounts");
  if (needs_differ(needs, before)) doc.storage.origin = self;
  if (const auto policy = copy_policy(doc, needs.items); !policy) return fail(policy.error());
  if (needs.copies.count > 1)
    if (Status copyable = check_copyable(doc, before); !copyable) return copyable;
  if (needs.copies.count < 2)
    doc.storage.copies_since = 0;
  else if (doc.storage.copies_since == 0)
    doc.storage.copies_since = static_cast<uint64_t>(std::max<int64_t>(doc.updated.ms, 1));
  return {};
}

Result<Drafted> make(const CreateService& edit, const Catalog& catalog, const DocStore& docs,
                     const Work& work, const Drafting& host, WallTime now, Rng& rng) {
  auto spec_json = with_free_ports(edit.spec_json, catalog, host.ports);
  if (!spec_json) return fail(spec_json.error());
  auto spec = parse_service_spec(*spec_json);
  if (!spec) return fail(spec.error());
  if (const auto at = catalog.services().find(spec->name); at != catalog.services().end())
    return fail(ErrorCode::kConflict, "name conflicts with an existing object: service " +
                                          spec->name + " already exists");
  ServiceDoc doc;
  doc.id = fresh_id(rng);
  doc.name = spec->name;
  doc.spec_json = std::move(*spec_json);
  doc.created = now;
  doc.updated = now;
  doc.spec = std::move(*spec);
  if (is_job(doc.spec)) doc.rollout = fresh_rollout(doc.name, docs, host.self, now);
  if (auto free = check_ports(doc, nullptr, catalog, host.ports); !free) return fail(free.error());
  if (auto known = check_networks(doc.spec, catalog); !known) return fail(known.error());
  if (auto given = give_addresses(doc, nullptr, catalog, host.former); !given)
    return fail(given.error());
  if (auto voters = give_voters(doc, nullptr, host); !voters) return fail(voters.error());
  if (auto fits = note_storage(doc, nullptr, host.self); !fits) return fail(fits.error());
  Drafted out;
  if (auto taken = take_import(doc, catalog, out); !taken) return fail(taken.error());
  settle_homes(doc, catalog, work, host.planned);
  return drafted(doc, std::move(out));
}

/// An update that was prepared before PinImage must not undo it.
std::string with_settled_pin(const std::string& spec_json, const ServiceDoc& old) {
  const auto posted = image_pin_of(spec_json);
  if (!posted || !posted->pending()) return spec_json;
  const auto settled = image_pin_of(old.spec_json);
  const bool keeps = settled && settled->adopted && settled->name == posted->name;
  return keeps ? with_image_pin(spec_json, settled) : spec_json;
}

/// Docker's client adds the tag in every update, which would restart all projects of a unit.
std::string with_kept_unit_image(std::string spec_json, const ServiceDoc& old) {
  const std::string tagged = '"' + old.spec.image + ":latest\"";
  if (const size_t at = spec_json.find(tagged); is_unit(old.spec) && at != std::string::npos)
    spec_json.replace(at, tagged.size(), '"' + old.spec.image + '"');
  return spec_json;
}

bool is_failing_now(const ServiceDoc& doc, const Catalog& catalog, const Work& work, WallTime now) {
  std::vector<TaskRecord> tasks;
  catalog.tasks_by_slot()->each_of(doc.name, [&](const TaskIndex::Entry& task) {
    if (!work.hidden(task.record->node)) tasks.push_back(*task.record);
  });
  std::ranges::sort(tasks, [](const TaskRecord& a, const TaskRecord& b) {
    return std::tie(a.slot, b.created, a.id) < std::tie(b.slot, a.created, b.id);
  });
  const ServiceEntry service{.doc = doc, .rollout = present_rollout(catalog.rollouts(), doc)};
  return is_failing(service, tasks, {}, nullptr, now);
}

Result<Drafted> make(const UpdateService& edit, const Catalog& catalog, const DocStore& docs,
                     const Work& work, const Drafting& host, WallTime now) {
  const auto old = by_id(catalog, edit.id);
  if (!old) return fail(ErrorCode::kNotFound, "service " + edit.id + " not found");
  if (!catalog.same_spec_since(old->name, edit.expected_index))
    return fail(ErrorCode::kConflict, std::string(kOutOfSequence));
  if (edit.rollback && old->previous_json.empty())
    return fail(ErrorCode::kInvalid, "service " + old->id + " does not have a previous spec");
  // After a restore, that spec also has the image whose data is gone.
  if (const auto previous = edit.rollback ? parse_service_spec(old->previous_json) : fail("");
      previous && previous->labels.contains(kStoppedLabel) && is_stopped(*previous) &&
      !is_stopped(old->spec))
    return fail(ErrorCode::kInvalid, "service " + old->name +
                                         " has no update to roll back: its last change was a start "
                                         "or a restore. Deploy the version that you want");
  const std::string posted = with_kept_unit_image(edit.spec_json, *old);
  auto next = with_free_ports(
      without_outdated_ends(
          edit.rollback ? old->previous_json : with_kept_end(with_settled_pin(posted, *old), *old),
          *old),
      catalog, host.ports);
  if (!next) return fail(next.error());
  auto spec = parse_service_spec(*next);
  if (!spec) return fail(spec.error());
  ServiceDoc doc = *old;
  doc.spec_json = std::move(*next);
  doc.spec = std::move(*spec);
  apply_shared_writer(doc);
  doc.updated = now;
  doc.stopped_failing =
      is_stopped(doc.spec) && !is_unit(doc.spec) && is_failing_now(*old, catalog, work, now);
  if (auto free = check_ports(doc, old.get(), catalog, host.ports); !free)
    return fail(free.error());
  Drafted out;
  const Rolling rolling(*old, catalog, docs, work, host.self, now);
  const Status settled = rolling.settle(*old, edit.rollback, doc, out);
  if (!settled) return fail(settled.error());
  // A version can also begin to fail after its update has completed.
  size_t crashes = 0;
  catalog.tasks_by_slot()->each_of(old->name, [&](const TaskIndex::Entry& task) {
    if (task.record->generation == old->generation && is_recent_crash(*task.record, now)) ++crashes;
  });
  if (edit.rollback && !is_job(old->spec) &&
      (crashes > std::max<size_t>(old->spec.replicas, 1) ||
       (crashes != 0 && is_failing_now(*old, catalog, work, now)))) {
    doc.previous_json.clear();
    doc.previous_generation = 0;
  }
  // No task is left to replace, and the version from before that stop stays the previous one.
  if (old->spec.labels.contains(kUpdateStopLabel) && is_stopped(old->spec) && !edit.rollback) {
    doc.previous_json = old->previous_json;
    doc.previous_generation = old->previous_generation;
    doc.rollout = {};
    doc.rolled_back = false;
    out.record.reset();
  }
  // A rollback would bring back an outdated list of what is copied.
  if (is_unit(doc.spec) && doc.rollout.none()) doc.previous_json.clear();
  if (auto voters = give_voters(doc, old.get(), host); !voters) return fail(voters.error());
  if (auto known = check_networks(doc.spec, catalog); !known) return fail(known.error());
  if (auto given = give_addresses(doc, old.get(), catalog, host.former); !given)
    return fail(given.error());
  if (auto fits = note_storage(doc, old.get(), host.self); !fits) return fail(fits.error());
  if (old->spec.failover != Failover::kPinned && doc.spec.failover == Failover::kPinned) {
    doc.homes.clear();  // it has lived elsewhere since
    doc.storage.tentative.clear();
  }
  drop_lost_homes(doc, docs);
  drop_unused_lists(doc, catalog, work);
  keep_host_while_stopped(doc, *old, catalog, work);
  forget_arrived_data(doc, catalog, work);
  settle_homes(doc, catalog, work, host.planned);
  if (const auto since = since_record(*old, doc, host.self, docs))
    out.with.push_back({action_key(since->name, since->host), false, since->body, {}});
  return drafted(doc, std::move(out));
}

std::shared_ptr<const DataDoc> data_by_id(const Catalog& catalog, DataKind kind,
                                          const std::string& id) {
  for (const auto& [key, doc] : catalog.data())
    if (doc->kind == kind && doc->id == id) return doc;
  return nullptr;
}

Error no_such_data(DataKind kind, const std::string& id) {
  return {ErrorCode::kNotFound, std::string(to_string(kind)) + " " + id + " not found"};
}

Result<Drafted> make(const CreateData& edit, const Catalog& catalog, WallTime now, Rng& rng) {
  const std::string key = data_key(edit.kind, edit.name);
  if (catalog.data().contains(key))
    return fail(ErrorCode::kConflict,
                "name conflicts with an existing object: " + std::string(to_string(edit.kind)) +
                    " " + edit.name + " already exists");
  DataDoc doc;
  doc.kind = edit.kind;
  doc.id = fresh_id(rng);
  doc.name = edit.name;
  doc.labels = edit.labels;
  doc.data = edit.data;
  doc.templating = edit.templating;
  doc.created = doc.updated = now;
  return Drafted{key, false, to_json(doc), doc.id};
}

Result<Drafted> make(const UpdateData& edit, const Catalog& catalog, const DocStore& docs,
                     WallTime now) {
  const auto old = data_by_id(catalog, edit.kind, edit.id);
  if (!old) return fail(no_such_data(edit.kind, edit.id));
  const std::string key = data_key(edit.kind, old->name);
  if (index_of(docs, key) != edit.expected_index)
    return fail(ErrorCode::kConflict, std::string(kOutOfSequence));
  DataDoc doc = *old;
  doc.labels = edit.labels;
  doc.updated = now;
  return Drafted{key, false, to_json(doc), {}};
}

/// While copies of the spec before an update run, one of them may be started once more.
bool runs_of_old(const ServiceDoc& service, const Catalog& catalog,
                 const std::function<bool(const ServiceSpec&)>& uses) {
  const auto old = parse_service_spec(service.previous_json);
  if (!old || !uses(*old)) return false;
  for (const auto& [node, tasks] : catalog.tasks())
    for (const auto& [id, task] : tasks)
      if (task.record->service_id == service.id && present(*task.record) &&
          task.record->generation == service.previous_generation)
        return true;
  return false;
}

bool protects(const DataDoc& config, const ServiceSpec& spec) {
  return spec.labels.contains(kProtectedLabel) && spec.labels.contains(kStackNameLabel) &&
         config.name == protection_config_name(spec.labels.at(kStackNameLabel));
}

Result<Drafted> make(const RemoveData& edit, const Catalog& catalog) {
  const auto old = data_by_id(catalog, edit.kind, edit.id);
  if (!old) return fail(no_such_data(edit.kind, edit.id));
  std::string users;
  size_t count = 0;
  for (const auto& [name, service] : catalog.services()) {
    const auto uses = [&](const ServiceSpec& spec) {
      return std::ranges::any_of(spec.data, [&](const DataRef& ref) {
        return ref.kind == edit.kind && ref.id == edit.id;
      });
    };
    if (!uses(service->spec) && !runs_of_old(*service, catalog, uses) &&
        !protects(*old, service->spec))
      continue;
    users += (count++ == 0 ? "" : ", ") + name;
  }
  if (count != 0)
    return fail(ErrorCode::kInvalid, std::string(to_string(edit.kind)) + " '" + old->name +
                                         "' is in use by the following service" +
                                         (count == 1 ? "" : "s") + ": " + users);
  return Drafted{data_key(edit.kind, old->name), true, {}, {}};
}

/// What everybody here has routes to, and the other networks have.
std::vector<TakenPrefix> taken_prefixes(const Catalog& catalog) {
  std::vector<const NodeInfo*> members;
  for (const auto& [node, doc] : catalog.roster())
    if (const NodeInfo* info = catalog.info(node)) members.push_back(info);
  return kith::taken_prefixes(catalog.networks(), members);
}

/// `freed`: one host's route to the same subnet is about to go.
Status check_subnet(const NetworkDoc& doc, const Catalog& catalog, bool freed) {
  auto taken = taken_prefixes(catalog);
  const bool of_network =
      overlapped(doc.subnet, kith::taken_prefixes(catalog.networks(), {})) != nullptr;
  if (freed && !of_network && std::ranges::count(taken, doc.subnet, &TakenPrefix::prefix) == 1)
    taken.erase(std::ranges::find(taken, doc.subnet, &TakenPrefix::prefix));
  const std::string subnet = "subnet " + doc.subnet.text();
  if (const TakenPrefix* other = overlapped(doc.subnet, taken))
    return fail(ErrorCode::kInvalid,
                subnet + " overlaps " + other->name + "; name another --subnet, or leave it out");
  for (const auto& [node, claim] : catalog.claims())
    if (catalog.roster().contains(node) && claim.index > last_index(doc))
      return fail(ErrorCode::kInvalid, subnet + " has per-host subnets for node indexes up to " +
                                           std::to_string(last_index(doc)) + ", and node " +
                                           catalog.name_of(node) + " has index " +
                                           std::to_string(claim.index) +
                                           "; name a larger --subnet, or leave it out");
  if (doc.small()) return {};
  if (const auto first = Ipv4Prefix{doc.subnet.base, doc.slice_bits};
      !first.contains(doc.gateway) || doc.gateway == first.base)
    return fail(ErrorCode::kInvalid, "gateway " + doc.gateway.text() + " is not in " +
                                         first.text() +
                                         ", the part of the subnet that no host has; "
                                         "name another --gateway, or leave it out");
  return {};
}

/// Takes them out of its labels.
std::vector<Ipv4> take_fixed_addresses(NetworkDoc& doc) {
  std::vector<Ipv4> out;
  std::erase_if(doc.labels, [&](const auto& label) {
    if (!label.first.starts_with(kFixedAddressPrefix)) return false;
    if (const auto address = Ipv4::parse(label.first.substr(kFixedAddressPrefix.size())))
      out.push_back(*address);
    return true;
  });
  return out;
}

/// A subnet that is too small for slices gets a range of the pool for them. So does a /24 whose
/// slices would reserve one of its fixed addresses.
Status divide_subnet(NetworkDoc& doc, const Catalog& catalog, const OverlayConfig& config) {
  const auto bits = slice_bits_of(config, doc.subnet);
  doc.slice_bits = bits.value_or(config.node_prefix);
  doc.bridges.reset();
  const std::vector<Ipv4> fixed = take_fixed_addresses(doc);
  const auto reserved = [&](Ipv4 address) { return !why_not_assignable(doc, address).empty(); };
  if (bits && (doc.subnet.bits < 24 || std::ranges::none_of(fixed, reserved))) return {};
  doc.slice_bits = config.node_prefix;
  const int smallest = doc.id == kIngressId ? kSmallSlice - kFewestSliceBits : kSmallestSubnet;
  if (doc.subnet.bits > smallest)
    return fail(ErrorCode::kInvalid, "subnet " + doc.subnet.text() + " is too small; use a /" +
                                         std::to_string(smallest) + " or larger, or leave it out");
  if (doc.gateway == doc.subnet.base || doc.gateway == doc.subnet.at(doc.subnet.size() - 1))
    return fail(ErrorCode::kInvalid,
                "gateway " + doc.gateway.text() + " is the network or broadcast address of " +
                    doc.subnet.text() + "; name another --gateway, or leave it out");
  auto taken = taken_prefixes(catalog);
  taken.push_back({doc.subnet, "subnet " + doc.subnet.text()});
  const auto bridges = choose_subnet(config, doc.id, taken);
  if (!bridges) return fail(bridges.error());
  doc.bridges = *bridges;
  return {};
}

Result<Drafted> make(const CreateNetwork& edit, const Catalog& catalog, const DocStore& docs,
                     const Drafting& host, WallTime now) {
  const OverlayConfig& config = host.overlay;
  const NewNetwork& asked = edit.network;
  if (catalog.networks().contains(asked.name) || catalog.lans().contains(asked.name))
    return fail(ErrorCode::kConflict, "network with name " + asked.name + " already exists");
  if (asked.lan) {
    const auto lan = lan_network(asked, catalog, now);
    if (!lan) return fail(lan.error());
    return Drafted{network_key(lan->name), false, to_json(*lan), lan->id};
  }
  NetworkDoc doc;
  doc.id = network_id(asked, docs);
  doc.name = asked.name;
  doc.attachable = asked.attachable;
  doc.internal = asked.internal;
  doc.labels = asked.labels;
  doc.options = asked.options;
  doc.created = now;
  doc.max_link_mtu = kEthernetMtu;
  doc.fits_tunnels = host.fits_tunnels;
  if (asked.subnet) {
    doc.subnet = *asked.subnet;
  } else {
    auto chosen = choose_subnet(config, doc.id, taken_prefixes(catalog));
    if (!chosen) return fail(chosen.error());
    doc.subnet = *chosen;
  }
  doc.gateway = asked.gateway.value_or(doc.subnet.at(1));
  if (auto divided = divide_subnet(doc, catalog, config); !divided) return fail(divided.error());
  const bool freed = doc.labels.erase(std::string(kFreedSubnetPrefix) + doc.subnet.text()) != 0;
  if (auto good = check_subnet(doc, catalog, freed); !good) return fail(good.error());
  doc.vni = free_vni(catalog.networks(), doc.id);
  return Drafted{network_key(doc.name), false, to_json(doc), doc.id};
}

Result<Drafted> make(const MoveNetwork& edit, const Catalog& catalog, const OverlayConfig& config) {
  const NetworkDoc* old = displaced(catalog.networks());
  if (old == nullptr || old->id != edit.id)
    return fail(ErrorCode::kConflict, "network " + edit.id + " no longer overlaps another network");
  NetworkDoc doc = *old;
  // Of a small subnet only the range of the bridges may be in the way.
  if (std::ranges::any_of(catalog.networks(), [&](const auto& other) {
        return other.second.get() != old && occupies(*other.second, doc.subnet);
      })) {
    const auto subnet = choose_subnet(config, doc.id, taken_prefixes(catalog));
    if (!subnet) return fail(subnet.error());
    doc.subnet = *subnet;
    doc.gateway = doc.subnet.at(1);
  }
  if (auto divided = divide_subnet(doc, catalog, config); !divided) return fail(divided.error());
  return Drafted{network_key(doc.name), false, to_json(doc), {}, true};
}

Result<Drafted> make(const KeepNetworkMtu& edit, const Catalog& catalog) {
  const auto old = network_by_id(catalog.networks(), edit.id);
  if (!old) return fail(ErrorCode::kNotFound, "network " + edit.id + " not found");
  NetworkDoc doc = *old;
  doc.fits_tunnels = doc.fits_tunnels.value_or(true);
  return Drafted{network_key(doc.name), false, to_json(doc), {}, true};
}

Result<Drafted> make(const RemoveNetwork& edit, const Catalog& catalog, const Drafting& host) {
  const auto old = network_by_id(
      catalog.lans().contains(edit.id) ? catalog.lans() : catalog.networks(), edit.id);
  if (!old) return fail(ErrorCode::kNotFound, "network " + edit.id + " not found");
  const std::string what = "network " + old->name + " (" + old->id + ") is in use by ";
  const auto uses = [&](const ServiceSpec& spec) {
    return std::ranges::any_of(spec.networks,
                               [&](const NetworkRef& ref) { return ref.target == edit.id; });
  };
  for (const auto& [name, service] : catalog.services())
    if (uses(service->spec) || runs_of_old(*service, catalog, uses))
      return fail(ErrorCode::kInvalid, what + "service " + name + " (" + service->id + ")");
  for (const auto& [node, containers] : catalog.containers())
    for (const auto& [id, container] : containers)
      for (const Attachment& attachment : container->attachments)
        if (attachment.network == edit.id)
          return fail(ErrorCode::kInvalid,
                      what + "container " + container->name + " on node " + catalog.name_of(node));
  if (old->attachable && !host.containers_known)
    return fail(ErrorCode::kUnavailable,
                "network " + old->name + " may be in use: Docker on node " +
                    catalog.name_of(host.self) +
                    " has not listed its containers yet; start Docker and try again");
  return Drafted{network_key(old->name), true, {}, {}};
}

/// An operator's labels of those that a client sends back, which are all that it was shown: the
/// node's own configuration's among them.
Result<std::map<std::string, std::string>> operators_labels(const UpdateNode& edit,
                                                            const RosterDoc& before,
                                                            const Catalog& catalog) {
  std::map<std::string, std::string> labels = edit.labels;
  keep_swarm_labels(labels, before.labels);
  const NodeInfo* info = catalog.info(edit.node);
  if (info == nullptr) return labels;
  labels.erase(std::string(kVotesLabel));  // the node's to say, whatever is sent back
  for (const auto& [name, value] : info->labels) {
    if (before.labels.contains(name) || name == kVotesLabel) continue;
    const auto at = labels.find(name);
    if (at == labels.end())
      return fail(ErrorCode::kInvalid, "label " + name + " is set in node " + info->name +
                                           "'s own configuration: remove it under node.labels "
                                           "there and restart its agent, or give it another "
                                           "value here");
    if (at->second == value) labels.erase(at);
  }
  return labels;
}

Result<Drafted> make(const UpdateNode& edit, const Catalog& catalog, const DocStore& docs) {
  if (catalog.witness(edit.node) != nullptr)
    return fail(ErrorCode::kInvalid, catalog.name_of(edit.node) +
                                         " is a witness, which has no labels and no availability");
  const auto at = catalog.roster().find(edit.node);
  if (at == catalog.roster().end())
    return fail(ErrorCode::kNotFound, "node " + edit.node.docker_id() + " not found");
  const std::string key = roster_key(edit.node);
  if (index_of(docs, key) != edit.expected_index)
    return fail(ErrorCode::kConflict, std::string(kOutOfSequence));
  RosterDoc doc = at->second;
  auto labels = operators_labels(edit, doc, catalog);
  if (!labels) return fail(labels.error());
  doc.availability = edit.availability;
  doc.labels = std::move(*labels);
  return Drafted{key, false, to_json(doc), {}};
}

Result<Drafted> make(const WriteWitness& edit, const Catalog& catalog) {
  Drafted out{edit.doc.key(), false, to_json(edit.doc), edit.doc.issuer.hex()};
  for (const auto& [key, other] : catalog.witness_docs())
    if (key != out.key && other.node.none() && other.replaces == edit.doc.replaces)
      out.with.push_back({key, true, {}, {}});
  return out;
}

Result<Drafted> make(const RemoveNode& edit, const Catalog& catalog, const DocStore& docs,
                     const Work& work) {
  // Also while it is up: it runs nothing, and its owner may have lost control of it.
  if (const Catalog::Witness* witness = catalog.witness(edit.node)) {
    if (const Status spared = can_spare_vote(edit.node, catalog, docs, work); !spared)
      return fail(spared.error());
    return Drafted{witness->doc.key(), true, {}, {}};
  }
  if (!catalog.roster().contains(edit.node))
    return fail(ErrorCode::kNotFound, "node " + edit.node.docker_id() + " not found");
  if (!work.hidden(edit.node))
    return fail(ErrorCode::kConflict,
                "node " + edit.node.docker_id() +
                    " is not down and can't be removed; stop its agent first");
  return Drafted{roster_key(edit.node), true, {}, {}};
}

/// Nobody asked for it: what somebody asks for of the same version goes before it.
Result<Drafted> make(const WriteHomes& edit, const Catalog& catalog, const Work& work,
                     const NodeId& self) {
  const auto at = catalog.services().find(edit.service);
  if (at == catalog.services().end())
    return fail(ErrorCode::kNotFound, "service " + edit.service + " not found");
  const auto doc = rehomed(*at->second, catalog, work, self);
  if (!doc)
    return fail(ErrorCode::kConflict,
                "service " + edit.service + ": its pinned hosts are already recorded");
  Drafted out = drafted(*doc);
  out.yields = true;
  return out;
}

/// Like WriteHomes, it yields to any user's change.
Result<Drafted> make(const PinImage& edit, const Catalog& catalog) {
  const auto at = catalog.services().find(edit.service);
  const bool current = at != catalog.services().end() && at->second->generation == edit.generation;
  const auto before = current ? image_request_of(at->second->spec_json) : std::nullopt;
  if (!before || !(before->pin.pending() || before->always) || before->pin.name != edit.pin.name)
    return fail(ErrorCode::kConflict, "service " + edit.service + " needs no image pin any more");
  ServiceDoc doc = *at->second;
  ImagePin pin = edit.pin;
  pin.adopted = true;
  doc.spec_json = with_image_pin(std::move(doc.spec_json), pin);
  Drafted out = drafted(doc);
  out.yields = true;
  return out;
}

/// Like WriteHomes, it yields to any user's change.
Result<Drafted> make(const EndPolicyChange& edit, const Catalog& catalog) {
  const auto at = catalog.services().find(edit.service);
  if (at == catalog.services().end() || at->second->policy_change != edit.change)
    return fail(ErrorCode::kConflict, "service " + edit.service + " has changed meanwhile");
  ServiceDoc doc = *at->second;
  doc.policy_change = 0;
  Drafted out = drafted(doc);
  out.yields = true;
  return out;
}

/// An update that is under way goes on.
Drafted drafted_for_move(ServiceDoc& doc, const Catalog& catalog, const DocStore& docs,
                         const Work& work, const NodeId& self, WallTime now) {
  Drafted out;
  const Rolling rolling(doc, catalog, docs, work, self, now);
  if (!rolling.over(doc)) rolling.go_on(doc, out);
  return drafted(doc, std::move(out));
}

Result<Drafted> make(const MoveHome& edit, const Catalog& catalog, const DocStore& docs,
                     const Work& work, const NodeId& self, WallTime now) {
  const auto at = catalog.services().find(edit.slot.service);
  // A stopped project keeps its set.
  const bool in_set = edit.slot.index == 1 && work.storage().copy_set_of(edit.slot) != nullptr;
  if (at == catalog.services().end() || (!wants(*at->second, edit.slot) && !in_set))
    return fail(ErrorCode::kNotFound, "slot " + edit.slot.text() + " not found");
  if (!catalog.roster().contains(edit.to) || work.hidden(edit.to))
    return fail(ErrorCode::kConflict, "node " + catalog.name_of(edit.to) +
                                          " is unreachable, so nothing can be moved to it");
  std::map<std::string, ServiceDoc> moved;
  for (const SlotKey& slot : moved_with(edit.slot, catalog, work)) {
    ServiceDoc& doc =
        moved.try_emplace(slot.service, *catalog.services().at(slot.service)).first->second;
    doc.homes[slot.index] = edit.to;
    doc.storage.tentative.erase(slot.index);
    if (work.storage().find(doc.name) != nullptr) ++doc.storage.moves[slot.index];
    if (doc.shared_writer) accept_local_data(storage_view(catalog, work.nodes()), edit.to, doc);
  }
  std::vector<Drafted> all;
  for (auto& [name, doc] : moved)
    all.push_back(drafted_for_move(doc, catalog, docs, work, self, now));
  Drafted last = std::move(all.back());
  all.pop_back();
  last.with = std::move(all);
  return last;
}

Result<Drafted> make(const MoveSlot& edit, const Catalog& catalog, const DocStore& docs,
                     const Work& work, const NodeId& self, WallTime now) {
  auto home = make(MoveHome{edit.slot, edit.to}, catalog, docs, work, self, now);
  if (!home) return home;
  std::vector<ServiceDoc> listed;
  if (!edit.no_copy) {
    if (auto all = check_volumes_follow(edit.slot, edit.to, catalog, work); !all)
      return fail(all.error());
    listed = listed_for_move(edit.slot, catalog, work);
  }
  auto transfer = draft_transfer(edit, catalog, work, listed);
  if (!transfer) return fail(transfer.error());
  if (!*transfer) {
    if (const auto record = record_discards(edit, catalog, docs, work, self, now))
      home->with.push_back({action_key(record->name, self), false, record->body, {}});
    return home;
  }
  for (ServiceDoc& doc : listed)
    (*transfer)->with.push_back(drafted_for_move(doc, catalog, docs, work, self, now));
  return std::move(**transfer);
}

Result<Drafted> make(const ForgetStorage& edit, const Catalog& catalog) {
  const auto at = catalog.storage().find(edit.node);
  std::vector<Drafted> copies = forget_copy(edit, catalog);
  if (at == catalog.storage().end() || at->second->find(edit.item) == nullptr) {
    if (!copies.empty()) return copies.front();
    return fail(ErrorCode::kNotFound,
                edit.item.text() + " not found on node " + catalog.name_of(edit.node));
  }
  StorageDoc doc = *at->second;
  doc.items.erase(edit.item);
  const bool last = doc.items.empty() && !catalog.roster().contains(edit.node);
  return Drafted{storage_key(edit.node), last, last ? "" : to_json(doc), {}, false, {},
                 std::move(copies)};
}

Drafted make(const Enrol& edit, const Catalog& catalog, const DocStore& docs, WallTime now) {
  const auto at = catalog.roster().find(edit.node);
  RosterDoc doc;
  if (at != catalog.roster().end())
    doc = at->second;
  else
    doc.enrolled = docs.next_stamp(roster_key(edit.node), now);
  doc.node = edit.node;
  doc.name = edit.name;
  doc.address = edit.address;
  if (edit.admission) doc.admission = *edit.admission;
  return {roster_key(doc.node), false, to_json(doc), {}};
}

Result<Drafted> make(const ActionRecord& record) {
  if (record.name.size() > kMaxActionName || record.body.size() > kMaxActionBody)
    return fail(ErrorCode::kTooLarge, "the record of " + record.name + " is too large: " +
                                          std::to_string(record.body.size()) + " bytes");
  return Drafted{action_key(record.name, record.host), record.body.empty(), record.body, {}};
}

}  // namespace

uint64_t index_of(const DocStore& docs, std::string_view key) {
  const Document* document = docs.find(key);
  return document == nullptr ? 1 : version_index(document->version);
}

Result<Drafted> draft(const Edit& edit, const Catalog& catalog, const DocStore& docs,
                      const Work& work, const Drafting& host, WallTime now, Rng& rng) {
  if (const auto* create = std::get_if<CreateService>(&edit))
    return make(*create, catalog, docs, work, host, now, rng);
  if (const auto* update = std::get_if<UpdateService>(&edit))
    return make(*update, catalog, docs, work, host, now);
  if (const auto* remove = std::get_if<RemoveService>(&edit)) {
    const auto old = by_id(catalog, remove->id);
    if (!old) return fail(ErrorCode::kNotFound, "service " + remove->id + " not found");
    return Drafted{service_key(old->name), true, {}, {}};
  }
  if (const auto* create = std::get_if<CreateData>(&edit)) return make(*create, catalog, now, rng);
  if (const auto* update = std::get_if<UpdateData>(&edit)) return make(*update, catalog, docs, now);
  if (const auto* remove = std::get_if<RemoveData>(&edit)) return make(*remove, catalog);
  if (const auto* create = std::get_if<CreateNetwork>(&edit))
    return make(*create, catalog, docs, host, now);
  if (const auto* remove = std::get_if<RemoveNetwork>(&edit)) return make(*remove, catalog, host);
  if (const auto* keep = std::get_if<KeepNetworkMtu>(&edit)) return make(*keep, catalog);
  if (const auto* move = std::get_if<MoveNetwork>(&edit)) return make(*move, catalog, host.overlay);
  if (const auto* claim = std::get_if<ClaimIndex>(&edit))
    return Drafted{claim_key(claim->claim.node), false, to_json(claim->claim), {}};
  if (const auto* update = std::get_if<UpdateNode>(&edit)) return make(*update, catalog, docs);
  if (const auto* remove = std::get_if<RemoveNode>(&edit))
    return make(*remove, catalog, docs, work);
  if (const auto* move = std::get_if<MoveHome>(&edit))
    return make(*move, catalog, docs, work, host.self, now);
  if (const auto* move = std::get_if<MoveSlot>(&edit))
    return make(*move, catalog, docs, work, host.self, now);
  if (const auto* copies = std::get_if<WriteCopies>(&edit))
    return draft_copies(copies->doc, catalog);
  if (const auto* alone = std::get_if<StartAlone>(&edit))
    return draft_alone(*alone, catalog, work, host.self);
  if (const auto* end = std::get_if<EndTransfer>(&edit)) return draft_end(*end, catalog);
  if (const auto* files = std::get_if<PublishFiles>(&edit))
    return draft_files(*files, catalog, host.self, now, rng);
  if (const auto* homes = std::get_if<WriteHomes>(&edit))
    return make(*homes, catalog, work, host.self);
  if (const auto* end = std::get_if<EndPolicyChange>(&edit)) return make(*end, catalog);
  if (const auto* writer = std::get_if<WriteSharedWriter>(&edit))
    return draft_shared_writer(*writer, catalog, docs, host, now);
  if (const auto* pin = std::get_if<PinImage>(&edit)) return make(*pin, catalog);
  if (const auto* storage = std::get_if<WriteStorage>(&edit))
    return Drafted{storage_key(storage->doc.node), false, to_json(storage->doc), {}};
  if (const auto* forget = std::get_if<ForgetStorage>(&edit)) return make(*forget, catalog);
  if (const auto* group = std::get_if<WriteVoters>(&edit))
    return Drafted{voters_key(group->voters.group), false, to_json(group->voters), {}};
  if (const auto* witness = std::get_if<WriteWitness>(&edit)) return make(*witness, catalog);
  if (const auto* action = std::get_if<WriteAction>(&edit)) return make(action->record);
  if (const auto* change = std::get_if<ChangeOperations>(&edit))
    return draft_operations(*change, catalog, docs, work, host, now, rng);
  return make(std::get<Enrol>(edit), catalog, docs, now);
}

}  // namespace kith
