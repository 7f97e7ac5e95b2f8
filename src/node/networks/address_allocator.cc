#include "node/networks/address_allocator.h"

#include <algorithm>
#include <utility>

#include "node/edits/drafts.h"
#include "node/edits/edit_addresses.h"
#include "node/edits/edit_queue.h"
#include "node/engine_state.h"
#include "node/networks/address_rights.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "overlay/plan/engine_name.h"
#include "overlay/plan/small_subnet.h"
#include "overlay/plan/traffic.h"

namespace kith {
namespace {

constexpr Duration kClaimPause = std::chrono::seconds(1);
constexpr Duration kClaimRetry = std::chrono::seconds(5);
constexpr Duration kMovePause = std::chrono::seconds(10);

/// Of a subnet of the configuration: what every network but a small one has a slice for.
uint32_t last_host_index(const OverlayConfig& config) {
  NetworkDoc usual;
  usual.subnet = {config.pool.base, config.network_prefix};
  usual.slice_bits = config.node_prefix;
  return last_index(usual);
}

bool has(const std::vector<Attachment>& attachments, const std::string& network, Ipv4 address) {
  return std::ranges::any_of(attachments, [&](const Attachment& one) {
    return one.network == network && one.address == address;
  });
}

Status may_carry(const Context& ctx, const NetworkDoc& network) {
  const Ways& ways = ctx.peers->ways();
  if (ways.fault.empty() || !(network.encrypted() || ways.encrypts_all)) return {};
  return fail(ErrorCode::kInvalid,
              "network " + network.name + ": " + ctx.setup.name + " cannot encrypt it: " +
                  ways.fault + (network.encrypted() ? "" : std::string(". ") + kEncryptionOptOut));
}

/// `networks`: ids of those that this host has containers on, or is to have.
std::string words_of_loss(const std::string& node, uint32_t index, const std::string& winner,
                          const Catalog& catalog, const std::set<std::string>& networks) {
  std::string names;
  for (const auto& [name, network] : catalog.networks())
    if (networks.contains(network->id)) names += (names.empty() ? "" : ", ") + name;
  const std::string lost = "node " + node + " lost index " + std::to_string(index) + " to " +
                           winner + ", which claimed it first";
  if (names.empty()) return lost + "; it has no containers on overlay networks";
  return lost + ": its containers on overlay networks (" + names +
         ") get other addresses; reach them by name, and correct what has an old address noted "
         "down";
}

/// Docker takes longer to create a network than to start a container, so a standby has them ready.
/// A Swarm manager has those of all services: it would wait for a leader that is lost with a host.
void add_standby_networks(const Context& ctx, std::set<std::string>& out) {
  const auto add = [&](const ServiceDoc& service) {
    if (service.spec.replicas == 0) return;
    for (const NetworkRef& ref : service.spec.networks)
      if (const auto network = network_by_id(ctx.catalog.networks(), ref.target);
          network && may_carry(ctx, *network))
        out.insert(network->id);
  };
  if (ctx.engine.facts().swarm_manager)
    for (const auto& [name, service] : ctx.catalog.services()) add(*service);
  for (const CopySet& set : ctx.work.storage().copy_sets) {
    if (!set.fails_over() || (set.host != ctx.self() && !set.record.standbys.contains(ctx.self())))
      continue;
    for (const SlotKey& member : set.members)
      if (const auto service = ctx.catalog.services().find(member.service);
          service != ctx.catalog.services().end())
        add(*service->second);
  }
}

}  // namespace

void AddressAllocator::document_changed(const std::string& key) {
  if (key.starts_with("claim/") || key.starts_with("roster/")) claims_dirty_ = true;
  if (key.starts_with(kNetworkPrefix)) networks_dirty_ = true;
}

void AddressAllocator::containers_listed() {
  forget_attached();
  std::erase_if(moves_, [&](const auto& move) {
    return !std::ranges::binary_search(host_.containers, move.first.first, {}, &HostContainer::id);
  });
}

Instant AddressAllocator::next_deadline() const {
  Instant next = kNever;
  if (ctx_.setup.has_engine && ctx_.life.synced && !ctx_.life.leaving && claiming_ == 0)
    next = std::max(claims_dirty_ ? ctx_.now.mono : claim_.next_deadline(), claim_not_before_);
  for (const Attaching& attaching : attaching_) next = std::min(next, attaching.until);
  return next;
}

/// Sees to one's own index, once it is known what the others know.
void AddressAllocator::claim_index(Now now) {
  if (!ctx_.setup.has_engine || !ctx_.life.synced || ctx_.life.leaving || claiming_ != 0) return;
  if (now.mono < claim_not_before_) return;
  if (!claims_dirty_ && now.mono < claim_.next_deadline()) return;
  claims_dirty_ = false;
  claim_not_before_ = now.mono + ctx_.pass.pause();  // of many that join, each claims one
  const auto before = claim_.index();
  const auto& roster = ctx_.catalog.roster();
  IndexClaim::Sight sight{ctx_.catalog.claims(),
                          [&](const NodeId& node) { return roster.contains(node); }};
  sight.roster = roster.size();
  sight.most_seen = 2 * ctx_.members.present_count() > roster.size();
  sight.last_index = last_host_index(ctx_.setup.overlay);
  auto claim = claim_.look(sight, now);
  if (before != claim_.index()) ctx_.pass.request();
  if (before && !claim_.index()) {
    const auto owners = index_owners(ctx_.catalog.claims(), sight.rostered);
    const auto winner = owners.find(*before);
    ctx_.events.note(
        "node", "index lost", ctx_.self().docker_id(), ctx_.setup.name,
        words_of_loss(
            ctx_.setup.name, *before,
            winner == owners.end() ? "another" : "node " + ctx_.catalog.name_of(winner->second),
            ctx_.catalog, networks_needed()),
        now, {{"index", std::to_string(*before)}});
  }
  if (!claim) return;
  claiming_ = ctx_.edits.submit(ClaimIndex{std::move(*claim)}, [this](bool made) {
    claiming_ = 0;
    claims_dirty_ = true;
    if (!made) claim_not_before_ = ctx_.now.mono + kClaimRetry;
  });
  claim_not_before_ = now.mono;
  if (claiming_ == 0) {  // too many edits wait
    claims_dirty_ = true;
    claim_not_before_ = now.mono + kClaimPause;
  }
}

/// Of two networks with one subnet the elder keeps it. One host sees to that, once it is calm.
void AddressAllocator::move_displaced_network(Now now) {
  if (!networks_dirty_ || !ctx_.life.synced || ctx_.life.leaving || ctx_.pass.disturbed()) return;
  const NetworkDoc* network = displaced(ctx_.catalog.networks());
  if (network == nullptr) {
    networks_dirty_ = false;
    return;
  }
  const std::vector<Peer>& peers = ctx_.members.peers();
  if (now.mono < move_not_before_ ||
      std::ranges::any_of(peers, [this](const Peer& peer) { return peer.id < ctx_.self(); }))
    return;
  move_not_before_ = now.mono + kMovePause;
  const Edit move = MoveNetwork{network->id};
  if (!draft(move, ctx_.catalog, ctx_.store.docs(), ctx_.work, drafting(ctx_), now.wall, ctx_.rng))
    return;  // none is free
  ctx_.events.note("network", "subnet", network->id, network->name,
                   "network " + network->name + " gets another subnet: an older one has " +
                       network->subnet.text() +
                       " too. Its containers get other addresses; reach them by name",
                   now);
  ctx_.edits.submit(move);
}

/// By what kith itself gives addresses to.
bool AddressAllocator::allotted(const std::string& network, Ipv4 address) const {
  for (const auto& [id, attachments] : allotted_)
    if (has(attachments, network, address)) return true;
  for (const auto& [key, attachment] : moves_)
    if (attachment.network == network && attachment.address == address) return true;
  bool found = false;
  tasks_.each_task(
      [&](const TaskRecord& task) { found = found || has(task.attachments, network, address); });
  return found;
}

bool AddressAllocator::in_use(const std::string& network, Ipv4 address) const {
  const auto holds = [&](const auto& one) { return has(one.attachments, network, address); };
  // A task's container that has ended stays only for its log, and never starts again.
  const auto may_use = [&](const HostContainer& one) {
    return (one.task_id.empty() || one.running) && holds(one);
  };
  return allotted(network, address) || std::ranges::any_of(attaching_, holds) ||
         std::ranges::any_of(host_.containers, may_use);
}

std::optional<Ipv4> AddressAllocator::free_address(const NetworkDoc& network,
                                                   const Ipv4Prefix& slice) {
  const AddressRights rights(ctx_, network, *claim_.index());
  const auto used = [&](Ipv4 one) { return rights.taken(one) || in_use(network.id, one); };
  if (network.small()) {
    for (const Ipv4 address : rights.spare_addresses())
      if (!used(address)) return address;
    return std::nullopt;
  }
  if (const auto own = giver_.give(network.id, slice, used)) return own;
  for (const Ipv4Prefix& spare : rights.spare())
    if (const auto borrowed = giver_.give(network.id, spare, used)) return borrowed;
  return std::nullopt;
}

Result<Attachment> AddressAllocator::give(const NetworkDoc& network, const AttachWish& wish) {
  const std::string what = "network " + network.name + ": ";
  if (!claim_.index())
    return fail(ErrorCode::kUnavailable,
                what + (claim_.none_free()
                            ? "no node index is free for this host: overlay.network_prefix and "
                              "overlay.node_prefix leave " +
                                  std::to_string(last_host_index(ctx_.setup.overlay)) + " of them"
                            : "this host has no node index yet"));
  const auto slice = slice_of(network, *claim_.index());
  if (!slice)
    return fail(ErrorCode::kInvalid,
                what + "its subnet " + network.subnet.text() + " has no slice for node index " +
                    std::to_string(*claim_.index()) + "; recreate it with a larger --subnet");
  Attachment out{network.id, {}, {}, wish.aliases};
  if (wish.address) {
    if (const std::string why = why_not_assignable(network, *wish.address);
        network.small() && !why.empty())
      return fail(ErrorCode::kInvalid,
                  what + "address " + wish.address->text() + " " + why + "; choose another");
    if (!network.small() && !container_range(*slice).contains(*wish.address))
      return fail(ErrorCode::kInvalid, what + "address " + wish.address->text() +
                                           " is outside this host's part of the subnet, " +
                                           slice->text() +
                                           "; leave --ip out, or choose an address in that range");
    // Another container may have it: a replacement is made while what it replaces still runs, and
    // the engine looks when it starts.
    if (allotted(network.id, *wish.address) ||
        AddressRights(ctx_, network, *claim_.index()).taken(*wish.address))
      return fail(ErrorCode::kInvalid, what + "Address already in use: " + wish.address->text());
    out.address = *wish.address;
  } else if (const auto address = free_address(network, *slice)) {
    out.address = *address;
  } else {
    return fail(
        ErrorCode::kTooLarge,
        what + "all addresses of " +
            (lends_slices(network) ? network.subnet.text() + " that this host may use"
                                   : "this host's part of it, " + slice->text() + ",") +
            " are in use; disconnect containers from it, or recreate it with a larger --subnet");
  }
  out.mac = wish.mac.value_or(Mac::of(out.address));
  return out;
}

/// Gives the task its address on an overlay network. False, with `start.fault`: not yet.
Result<bool> AddressAllocator::allot(const NetworkDoc& network, const NetworkRef& ref,
                                     StartTask& start) {
  std::vector<Attachment>& own = allotted_[start.task_id];
  if (claim_.index() && attachment_to(own, network.id) != nullptr) {
    const AddressRights rights(ctx_, network, *claim_.index());
    std::erase_if(own, [&](const Attachment& one) {  // the index may have been lost since
      return one.network == network.id && !rights.may_keep(one.address, start.slot.service);
    });
  }
  if (attachment_to(own, network.id) != nullptr) return true;
  const ReplicaAddresses replicas = replica_addresses(network, ctx_.catalog.services());
  const auto replica = replicas.find({start.slot.service, start.slot.index});
  const Ipv4 address = replica == replicas.end() ? ref.address : replica->second;
  Result<Attachment> given = Attachment{network.id, address, Mac::of(address), ref.aliases};
  if (address.none() || !claim_.index()) {
    given = give(network, {network.id, {}, {}, ref.aliases});
  } else if (auto usable = may_have_fixed(ctx_.catalog, network, address, start.slot.service);
             !usable) {
    given = fail(usable.error());
  } else {
    tasks_.each_task([&](const TaskRecord& task) {
      if (task.id != start.task_id && has(task.attachments, network.id, address))
        given = fail(ErrorCode::kUnavailable, "network " + network.name + ": " + task.slot.text() +
                                                  " still has the address " + address.text());
    });
  }
  if (!given && given.error().code != ErrorCode::kUnavailable) return fail(given.error());
  if (!given) {
    start.fault = given.error().message;
    return false;
  }
  own.push_back(std::move(*given));
  ctx_.pass.request();
  return true;
}

/// On a network that is not an overlay: its fixed address, or the one that its replica was given.
Status AddressAllocator::add_lan_address(const NetworkRef& ref, StartTask& start) const {
  Ipv4 address = ref.address;
  const auto service = ctx_.catalog.services().find(start.slot.service);
  if (address.none() && service != ctx_.catalog.services().end()) {
    const auto& given = service->second->addresses;
    if (const auto at = given.find(replica_address_key(ref.target, start.slot.index));
        at != given.end())
      address = at->second;
  }
  if (address.none()) return {};
  start.addresses[ref.target] = address;
  return check_reserved_for(ctx_.catalog, ref.target, address, start.slot.service);
}

/// The overlay networks that the service asks for. False: one is not here yet. An error: one cannot
/// be.
Result<bool> AddressAllocator::add_networks(StartTask& start) {
  const auto spec = parse_service_spec(start.spec_json);
  start.networks.clear();
  if (!spec) return true;
  bool ready = true;
  for (const NetworkRef& ref : spec->networks) {
    const auto network = network_by_id(ctx_.catalog.networks(), ref.target);
    if (!network) {
      if (is_docker_id(ref.target)) {
        start.fault = "network " + ref.target + " not found";
        ready = false;
      }
      start.local_networks[ref.target] =
          engine_network_name(ref.target, host_.suffixed_lans.contains(ref.target));
      if (auto added = add_lan_address(ref, start); !added) return fail(added.error());
      continue;
    }
    if (auto may = may_carry(ctx_, *network); !may) return fail(may.error());
    if (auto allotted = allot(*network, ref, start); !allotted || !*allotted) return allotted;
    const Attachment* mine = attachment_to(allotted_[start.task_id], network->id);
    start.networks.push_back(
        {engine_network_name(network->name, host_.suffixed.contains(network->id)), *mine,
         resolver_address(*network)});
    if (host_.up.contains(network->id)) continue;
    if (const auto at = host_.faults.find(network->id); at != host_.faults.end())
      return fail(at->second);
    start.fault = "network " + network->name + " did not come up on this host";
    ready = false;
  }
  return ready;
}

void AddressAllocator::forget_allotted() {
  if (allotted_.empty()) return;
  std::set<std::string> known;
  tasks_.each_task([&](const TaskRecord& task) { known.insert(task.id); });
  std::erase_if(allotted_, [&](const auto& one) { return !known.contains(one.first); });
}

uint64_t AddressAllocator::attach(std::vector<AttachWish> wishes, Now now) {
  if (attaching_.size() >= kMaxAttaching) return 0;
  attaching_.push_back({next_attach_, std::move(wishes), now.mono + kNetworkOnItsWay});
  ctx_.pass.request();
  return next_attach_++;
}

void AddressAllocator::settle_attaching(Now now) {
  for (Attaching& attaching : attaching_) {
    if (attaching.answered) continue;
    const auto answer = [&](Result<std::vector<Attachment>> outcome) {
      attaching.answered = true;
      attaching.until = outcome ? now.mono + kAttachHold : now.mono;
      ctx_.out.attached.push_back({attaching.id, std::move(outcome)});
    };
    std::string lacks;
    for (const AttachWish& wish : attaching.wishes) {
      const auto network = network_by_id(ctx_.catalog.networks(), wish.network);
      if (!network) {
        answer(fail(ErrorCode::kNotFound, "network " + wish.network + " not found"));
        break;
      }
      if (attachment_to(attaching.attachments, network->id) == nullptr) {
        const Status may = may_carry(ctx_, *network);
        auto given = may ? give(*network, wish) : Result<Attachment>(fail(may.error()));
        if (!given &&
            (given.error().code != ErrorCode::kUnavailable || now.mono >= attaching.until)) {
          answer(fail(given.error()));
          break;
        }
        if (!given) lacks = given.error().message;
        if (given) attaching.attachments.push_back(std::move(*given));
      }
      if (host_.up.contains(network->id)) continue;
      const auto fault = host_.faults.find(network->id);
      lacks = fault != host_.faults.end()
                  ? fault->second
                  : "network " + network->name + " did not come up on this host";
      if (fault == host_.faults.end() && now.mono < attaching.until) continue;
      answer(fail(ErrorCode::kUnavailable, lacks));
      break;
    }
    if (!attaching.answered && lacks.empty()) answer(attaching.attachments);
  }
  std::erase_if(attaching_,
                [&](const Attaching& one) { return one.answered && one.until <= now.mono; });
}

/// From now on the container itself keeps its addresses.
void AddressAllocator::forget_attached() {
  std::erase_if(attaching_, [&](const Attaching& one) {
    return one.answered && std::ranges::any_of(host_.containers, [&](const HostContainer& made) {
             return std::ranges::all_of(one.attachments, [&](const Attachment& given) {
               return has(made.attachments, given.network, given.address);
             });
           });
  });
}

std::set<Ipv4> AddressAllocator::with_own_dns() const {
  std::set<Ipv4> out;
  for (const HostContainer& container : host_.containers)
    if (container.dns.size() > 1)  // the first is kith's resolver
      for (const Attachment& one : container.attachments) out.insert(one.address);
  for (const Attaching& attaching : attaching_)
    if (std::ranges::any_of(attaching.wishes, &AttachWish::own_dns))
      for (const Attachment& one : attaching.attachments) out.insert(one.address);
  return out;
}

std::set<std::string> AddressAllocator::networks_needed() const {
  std::set<std::string> out;
  const auto add = [&](const std::vector<Attachment>& attachments) {
    for (const Attachment& one : attachments) out.insert(one.network);
  };
  for (const auto& [id, attachments] : allotted_) add(attachments);
  for (const Attaching& attaching : attaching_)
    for (const AttachWish& wish : attaching.wishes) out.insert(wish.network);
  // One of a task is listed for a moment longer than it is there; a host that leaves does not wait.
  for (const HostContainer& container : host_.containers)
    if (!ctx_.life.leaving || container.task_id.empty()) add(container.attachments);
  for (const auto& [key, attachment] : moves_) out.insert(attachment.network);
  tasks_.each_task([&](const TaskRecord& task) { add(task.attachments); });
  // A port of every host leads into it from every host.
  const bool ports = std::ranges::any_of(ctx_.catalog.services(), [](const auto& service) {
    return uses_ingress(service.second->spec);
  });
  if (ports && !ctx_.life.leaving && network_by_id(ctx_.catalog.networks(), kIngressId))
    out.insert(std::string(kIngressId));
  if (ports && !ctx_.life.leaving && ctx_.peers->ways().fault.empty())
    for (const auto& [name, service] : ctx_.catalog.services())
      if (const NetworkDoc* entry = encrypted_entry(service->spec, ctx_.catalog.networks()))
        out.insert(entry->id);
  if (!ctx_.life.leaving) add_standby_networks(ctx_, out);
  return out;
}

/// Of an index that was lost: another host has these addresses now, or may give them any moment. Or
/// of another subnet, that the network had on one side of a partition only.
bool AddressAllocator::leave_lost_slices(Now now) {
  std::map<std::string, AddressRights> rights;
  const auto lost = [&](const Attachment& attachment, const std::string& container,
                        const std::string& service) {
    const auto network = network_by_id(ctx_.catalog.networks(), attachment.network);
    if (!network || attachment.address.none()) return false;
    // Docker's network is recreated for another slice, so borrowed and fixed addresses go too.
    const auto slice = slice_of(*network, *claim_.index());
    const auto listed =
        std::ranges::lower_bound(host_.containers, container, {}, &HostContainer::id);
    if (slice && listed != host_.containers.end() && listed->id == container)
      if (const auto made = listed->slices.find(network->id);
          made != listed->slices.end() &&
          made->second != (network->small() ? network->subnet : *slice))
        return true;
    return !rights.try_emplace(network->id, ctx_, *network, *claim_.index())
                .first->second.may_keep(attachment.address, service);
  };
  std::vector<std::string> tasks;
  tasks_.each_task([&](const TaskRecord& task) {
    const auto loses = [&](const Attachment& one) {
      return lost(one, task.container_id, task.slot.service);
    };
    // A task of a removed service stops anyway, and its fixed address is reserved no more.
    if (ctx_.catalog.services().contains(task.slot.service) &&
        std::ranges::any_of(task.attachments, loses))
      tasks.push_back(task.id);
  });
  tasks_.replace(tasks, "its addresses now belong to another host", now);
  bool moved = false;
  for (const HostContainer& container : host_.containers) {
    if (!container.task_id.empty()) continue;
    for (const Attachment& attachment : container.attachments) {
      const std::pair key(container.id, attachment.network);
      if (const auto at = moves_.find(key);
          at != moves_.end() && at->second.address == attachment.address)
        moves_.erase(at);
      if (!lost(attachment, container.id, {}) || moves_.contains(key)) continue;
      const auto network = network_by_id(ctx_.catalog.networks(), attachment.network);
      auto given = give(*network, {attachment.network, {}, {}, attachment.aliases});
      if (!given) continue;
      moves_[key] = std::move(*given);
      moved = true;
      // The engine can't tell a container of another resolver.
      if (!network->subnet.contains(attachment.address))
        ctx_.events.note("network", "subnet", network->id, network->name,
                         "container " + container.name + " on " + ctx_.setup.name + ": network " +
                             network->name +
                             " has a new subnet, so the container cannot resolve names; recreate "
                             "the container, which keeps only its named volumes and bind mounts",
                         now);
    }
  }
  return moved;
}

}  // namespace kith
