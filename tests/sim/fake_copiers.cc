#include "fake_copiers.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "state/in_place.h"

namespace kith::sim {
namespace {

constexpr Duration kCopierStep = std::chrono::milliseconds(100);
constexpr Duration kClearanceTimeout = std::chrono::seconds(20);

tl::unexpected<Error> folder_gone(const StorageItem& item) {
  return fail(ErrorCode::kInvalid, item.text() + " was removed or replaced there");
}

}  // namespace

Hash128 Folder::digest(uint64_t seed) const {
  return {hash_combine(seed, writes.size()), torn ? 1 : writes.empty() ? 0 : writes.back() << 1};
}

bool Folder::within(const Folder& other) const {
  return writes.size() <= other.writes.size() &&
         std::equal(writes.begin(), writes.end(), other.writes.begin());
}

FakeCopiers& add_copiers(World& world) {
  for (const char* name : {"storage", "takeovers", "rollouts"}) world.stop_watching(name);
  auto made = std::make_unique<FakeCopiers>(world);
  FakeCopiers& copiers = *made;
  world.watch(std::move(made));
  world.watch(check_succession(copiers));
  world.watch(check_lineage(world, copiers));
  return copiers;
}

FakeCopiers::FakeCopiers(World& world)
    : Checker("copiers"),
      world_(world),
      rng_(world.rng().split()),
      disks_(world.size()),
      processes_(world.size()) {
  for (size_t host = 0; host < world.size(); ++host)
    world.host(host).copier = std::bind_front(&FakeCopiers::command, this, host);
}

void FakeCopiers::kill(size_t host) {
  // The real ledger has reserved sequence numbers, and lacks the digest of the last image.
  for (auto& [item, copy] : disks_[host].ledger)
    if (copy.role == CopyRole::kPrimary &&
        copy.lineage.sequence > copy.lineage.branches.front().fork)
      copy.lineage.sequence += 1000, copy.digest = copy.lineage.branches.front().digest;
  Process& process = processes_[host];
  const bool same_agent = process.agent_life == world_.host(host).lives();
  Process next;
  next.agent_life = world_.host(host).lives();
  next.life = process.life + 1;
  next.wanted = same_agent && process.wanted;
  next.starts_at = world_.now() + std::chrono::milliseconds(rng_.below(1000));
  if (same_agent) next.told = process.told;
  process = std::move(next);
  if (same_agent) report(host);
}

void FakeCopiers::command(size_t host, const CopierCommand& command) {
  if (processes_[host].agent_life != world_.host(host).lives()) kill(host);
  Process& process = processes_[host];
  process.wanted = true;
  if (const auto* job = std::get_if<CopyJob>(&command)) {
    if (process.up) process.jobs.push_back(*job);
    if (job->kind == CopyJob::Kind::kPromote) process.promotes_at = world_.now() + promotion_time;
    return;
  }
  process.orders = std::get<CopyOrders>(command);
  auto before = std::exchange(process.links, {});
  const auto link = [&](const Items& items, const NodeId& peer, bool sends) {
    const auto known = before.find({items, peer});
    process.links[{items, peer}] = known != before.end() && known->second.sends == sends
                                       ? known->second
                                       : CopyLink{items, peer, sends};
  };
  for (const SendOrder& order : process.orders.sends) link(order.items, order.to, true);
  for (const ReceiveOrder& order : process.orders.receives) link(order.items, order.from, false);
  std::erase_if(process.streams, [&](const auto& one) {
    return !process.links.contains(one.first) || !process.links.at(one.first).sends;
  });
}

void FakeCopiers::now_and_then(World& world) {
  if (world.now() < next_step_) return;
  next_step_ = world.now() + kCopierStep;
  for (size_t host = 0; host < world.size(); ++host) {
    if (processes_[host].agent_life != world.host(host).lives()) kill(host);
    follow_docker(host);
  }
  for (size_t host = 0; host < world.size(); ++host) step(host);
  for (size_t host = 0; host < world.size(); ++host) report(host);
}

/// Containers create volumes and write to them, in bursts. Users delete volumes.
void FakeCopiers::follow_docker(size_t host) {
  const FakeEngine& engine = world_.host(host).engine();
  Disk& disk = disks_[host];
  std::erase_if(disk.volumes,
                [&](const auto& one) { return !engine.storage().items().contains(one.first); });
  for (const auto& [item, presence] : engine.storage().items())
    if (item.kind == StorageItem::Kind::kVolume && !disk.volumes.contains(item))
      disk.volumes[item] = {std::to_string(rng_.next())};
  if (disk.read_only || idle.contains(host)) return;
  const bool burst = world_.now().time_since_epoch() / std::chrono::seconds(7) % 3 != 0;
  for (const auto& [id, container] : engine.containers()) {
    if (container.info.status != ContainerStatus::kRunning || container.fenced || !burst ||
        !rng_.chance(1, 4))
      continue;
    ++last_write_;
    for (const StorageItem& item : container.writes) {
      if (engine.storage().presence(item) == Presence::kShared) continue;
      events.written(host, item, last_write_);
      disk.volumes.at(item).writes.push_back(last_write_);
    }
  }
}

void FakeCopiers::step(size_t host) {
  Process& process = processes_[host];
  if (!process.wanted || hung.contains(host) || !world_.host(host).agent_up() ||
      world_.now() < process.starts_at)
    return;
  process.up = true;
  for (const CopyJob& job : std::exchange(process.jobs, {})) {
    if (job.kind == CopyJob::Kind::kPromote && world_.now() < process.promotes_at) {
      process.jobs.push_back(job);
      continue;
    }
    const Status done = run(host, job);
    process.done.push_back({job.id, done ? "" : done.error().message,
                            !done && done.error().code == ErrorCode::kInvalid,
                            job.kind == CopyJob::Kind::kCompare && has_own_writes(host, job)});
  }
  for (const SendOrder& order : process.orders.sends) {
    Stream& stream = process.streams[{order.items, order.to}];
    CopyLink& link = process.links.at({order.items, order.to});
    const bool woken =
        (order.hand_over != 0 || order.idle != stream.idle) && stream.step == Stream::Step::kRounds;
    const auto peer = world_.index_of(order.to);
    const bool broken =
        stream.step == Stream::Step::kCopy && (!peer || processes_[*peer].life != stream.peer_life);
    if (world_.now() < stream.not_before && !woken && !broken) continue;
    const Status done = send(host, order, stream, link);
    if (done) continue;
    stream = {.not_before = world_.now() + std::chrono::milliseconds(500)};
    link.error = done.error().message;
    link.lasting = done.error().code == ErrorCode::kInvalid;
    link.caught_up = false;
  }
}

void FakeCopiers::report(size_t host) {
  Process& process = processes_[host];
  CopierFacts facts;
  if (process.up)
    facts = {true,
             {},
             7120,
             disks_[host].ledger,
             disks_[host].kept,
             {},
             std::exchange(process.done, {})};
  if (process.up)
    for (const auto& [key, link] : process.links) facts.links.push_back(link);
  const CopierFacts& told = process.told;
  if (facts.done.empty() && std::tie(facts.up, facts.copies, facts.kept, facts.links) ==
                                std::tie(told.up, told.copies, told.kept, told.links))
    return;
  process.told = facts;
  world_.host(host).take(
      [facts](Node& node, Now now, NodeEffects& out) { node.copier(facts, now, out); });
}

// --- Places ------------------------------------------------------------------------------------

bool FakeCopiers::in_use(size_t host, const StorageItem& item) const {
  if (unit_runs) return unit_runs(host);
  return std::ranges::any_of(world_.host(host).engine().containers(), [&](const auto& one) {
    return one.second.info.status == ContainerStatus::kRunning &&
           std::ranges::count(one.second.writes, item) != 0;
  });
}

Folder& FakeCopiers::create(size_t host, const StorageItem& item) {
  const auto [at, added] = disks_[host].volumes.try_emplace(item);
  if (added) at->second.root = std::to_string(rng_.next());
  if (added) storage_changed(host);
  return at->second;
}

uint64_t FakeCopiers::write(size_t host, const StorageItem& item) {
  Folder& folder = create(host, item);
  events.written(host, item, ++last_write_);
  return folder.writes.emplace_back(last_write_);
}

Folder* FakeCopiers::locate(size_t host, const StorageItem& item) {
  Disk& disk = disks_[host];
  for (auto* place : {&disk.volumes, &disk.standbys})
    if (const auto at = place->find(item); at != place->end() && disk.ledger.contains(item) &&
                                           at->second.root == disk.ledger.at(item).root)
      return &at->second;
  return nullptr;
}

void FakeCopiers::storage_changed(size_t host) {
  FakeStorage& storage = world_.host(host).engine().storage();
  for (const auto& [item, presence] : std::map(storage.items()))
    if ((item.kind == StorageItem::Kind::kVolume || is_definition(item)) &&
        !disks_[host].volumes.contains(item))
      storage.remove(item);
  for (const auto& [item, folder] : disks_[host].volumes) storage.put(item);
  world_.at({}, [this, host] {
    world_.host(host).take(
        [](Node& node, Now now, NodeEffects& out) { node.host(StorageChanged{}, now, out); });
  });
}

void FakeCopiers::keep(size_t host, const StorageItem& item, std::map<StorageItem, Folder>& from) {
  auto folder = from.extract(item);
  if (!folder) return;
  const std::string id = std::to_string(rng_.below(100'000'000));
  disks_[host].kept.push_back({item, id, "/kept", world_.host(host).now().wall, true});
  if (const auto copy = disks_[host].ledger.find(item);
      copy != disks_[host].ledger.end() && copy->second.root == folder.mapped().root)
    disks_[host].kept.back().branch = copy->second.lineage.branch();
  disks_[host].aside[id] = std::move(folder.mapped());
  storage_changed(host);
}

void FakeCopiers::set_aside(size_t host, const StorageItem& item) {
  Disk& disk = disks_[host];
  if (const Folder* folder = locate(host, item))
    keep(host, item,
         disk.volumes.contains(item) && &disk.volumes.at(item) == folder ? disk.volumes
                                                                         : disk.standbys);
  disk.ledger.erase(item);
}

// --- Links -------------------------------------------------------------------------------------

Status FakeCopiers::send(size_t host, const SendOrder& order, Stream& stream, CopyLink& link) {
  using Step = Stream::Step;
  if (stream.step == Step::kOver) return {};
  Copies& ledger = disks_[host].ledger;
  for (const StorageItem& item : order.items) {
    if (!ledger.contains(item) || ledger.at(item).role != CopyRole::kPrimary)
      return fail("this host is not the primary");
    if (locate(host, item) == nullptr) return folder_gone(item);
    if (order.hand_over != 0 && in_use(host, item))
      return fail(ErrorCode::kInvalid, "a container writes to " + item.text());
  }
  if (stream.step == Step::kClose) {
    const auto unchanged = [&](const StorageItem& item) {
      return locate(host, item)->digest(ledger.at(item).lineage.seed) == ledger.at(item).digest;
    };
    if (order.hand_over == 0 || !std::ranges::all_of(order.items, unchanged))
      return stream = {}, Status{};
    for (const StorageItem& item : order.items) {
      hand_over_to(ledger.at(item), order.to, order.hand_over, stream.round);
      ledger.at(item).taken = world_.host(host).now().wall;
      events.handed_over(item, *locate(host, item));
    }
    stream.step = Step::kOver;
    return {};
  }
  const auto peer = world_.index_of(order.to);
  if (!peer || !world_.connected(host, *peer) || !processes_[*peer].up || blocked)
    return fail("cannot reach its copier");
  const auto theirs = processes_[*peer].links.find({order.items, world_.host(host).id()});
  if (theirs == processes_[*peer].links.end() || theirs->second.sends)
    return fail("its copier does not expect this copy yet");
  const bool exact = order.interval != Duration{};
  if (stream.step == Step::kOffer || stream.peer_life != processes_[*peer].life ||
      stream.exact != exact) {
    if (Status taken = offer(host, *peer, order.items, exact); !taken) return taken;
    const bool whole = std::ranges::all_of(order.items, [&](const StorageItem& item) {
      return disks_[*peer].ledger.at(item).whole();
    });
    stream = {Step::kCopy,
              world_.now() + scan_time +
                  kCopierStep * static_cast<int64_t>(rng_.below(whole ? 3 : copy_steps)),
              processes_[*peer].life, 0, exact};
    link.greeted = theirs->second.greeted = true;
    link.error.clear();
    return {};
  }
  if (disks_[*peer].read_only || (disks_[host].read_only && !order.idle))
    return fail("a disk is read-only");
  stream.step = Step::kRounds;
  if (std::exchange(stream.idle, order.idle) != order.idle) stream.sent.clear();
  stream.not_before = world_.now() + order.interval;
  link.caught_up = true;
  if (!exact && order.hand_over == 0) return {};
  const auto sent = send_parts(host, *peer, order, stream);
  if (!sent) return fail(sent.error());
  link.caught_up = *sent;
  stream.waits_since = *sent ? kNever : std::min(stream.waits_since, world_.now());
  if (stream.waits_since <= world_.now() - kClearanceTimeout) return fail("it has no clearance");
  if (!*sent) return stream.not_before = world_.now(), Status{};
  theirs->second.current_at = world_.host(*peer).now().mono;
  if (rng_.chance(1, 200)) return fail("the acknowledgement was lost");
  link.current_at = world_.host(host).now().mono;
  if (order.hand_over != 0) stream.step = Step::kClose, stream.not_before = Instant::min();
  return {};
}

Result<bool> FakeCopiers::send_parts(size_t host, size_t peer, const SendOrder& order,
                                     Stream& stream) {
  const bool at_once = order.parts.empty() || order.hand_over != 0;
  if (at_once) stream.sent.clear();
  bool all = true;
  for (const LinkPart& part : at_once ? std::vector<LinkPart>{{order.items}} : order.parts) {
    if ((at_once || rng_.chance(1, 2)) && (!cleared || cleared(host, peer, part.items))) {
      if (Status sent = send_image(host, peer, part.items, stream); !sent)
        return fail(sent.error());
      stream.sent.insert(part.items);
    }
    all = all && (part.joining || stream.sent.contains(part.items));
  }
  if (all) stream.sent.clear();
  return all;
}

Status FakeCopiers::offer(size_t host, size_t peer, const Items& items, bool exact) {
  Disk& disk = disks_[peer];
  for (const StorageItem& item : items) {
    if (disk.ledger.contains(item) &&
        !may_follow(disk.ledger.at(item), disks_[host].ledger.at(item).rank))
      return fail("it has a copy from a later primary");
    if (in_use(peer, item) && (!exact || locate(peer, item) == &disk.volumes.at(item)))
      return fail(ErrorCode::kUnavailable, "a container uses it there");
  }
  for (const StorageItem& item : items) {
    const Lineage& source = disks_[host].ledger.at(item).lineage;
    Folder* found = locate(peer, item);
    Copy own = found != nullptr ? disk.ledger.at(item) : Copy{};
    if (found == nullptr || (own.whole() && own.lineage.seed != source.seed) ||
        !rewind_to(own, found->digest(source.seed), source)) {
      set_aside(peer, item);
      keep(peer, item, disk.standbys);
      disk.ledger[item].root = (disk.standbys[item] = {std::to_string(rng_.next()), {}, true}).root;
      continue;
    }
    if (!found->torn) events.replaced(peer, item, *found, locate(host, item));
    own.role = CopyRole::kStandby;
    own.successor = {};
    if (!exact) own.round = 0, found->torn = true;
    disk.ledger[item] = own;
    if (!disk.volumes.contains(item) || &disk.volumes.at(item) != found) continue;
    keep(peer, item, disk.standbys);
    disk.standbys.insert(disk.volumes.extract(item));
    storage_changed(peer);
  }
  return {};
}

Status FakeCopiers::send_image(size_t host, size_t peer, const Items& items, Stream& stream) {
  for (const StorageItem& item : items) {
    Copy& source = disks_[host].ledger.at(item);
    note_image(source, locate(host, item)->digest(source.lineage.seed));
    const auto own = disks_[peer].ledger.find(item);
    if (own == disks_[peer].ledger.end() || own->second.role != CopyRole::kStandby ||
        locate(peer, item) == nullptr)
      return fail("the connection broke");
    if (own->second.whole() && !own->second.lineage.ancestor_of(source.lineage))
      return fail("the copy there is not an ancestor of this one");
  }
  stream.round = rng_.next() | 1U;
  for (const StorageItem& item : items) {
    const Copy& source = disks_[host].ledger.at(item);
    Folder& folder = *locate(peer, item);
    if (!folder.torn) events.replaced(peer, item, folder, locate(host, item));
    folder = {folder.root, locate(host, item)->writes, false};
    disks_[peer].ledger.at(item) = {.role = CopyRole::kStandby,
                                    .lineage = source.lineage,
                                    .rank = source.rank,
                                    .digest = source.digest,
                                    .round = stream.round,
                                    .taken = world_.host(peer).now().wall,
                                    .root = folder.root,
                                    .content = source.content};
  }
  return {};
}

// --- Jobs --------------------------------------------------------------------------------------

Status FakeCopiers::promote(size_t host, const CopyJob& job) {
  Disk& disk = disks_[host];
  if (!promotable(disk.ledger, job.items))
    return fail(ErrorCode::kInvalid, "there is no whole copy of all its data there");
  for (const StorageItem& item : job.items) {
    const Copy& copy = disk.ledger.at(item);
    if (job.kind == CopyJob::Kind::kResume && copy.role != CopyRole::kPrimary)
      return fail(item.text() + " was handed over to another host");
    if (job.round != 0 && copy.round != job.round)
      return fail(ErrorCode::kInvalid, "it is not the copy that was handed over");
    const bool raises = job.kind == CopyJob::Kind::kResume && job.rank != CopyRank{};
    if (!raises && locate(host, item) == nullptr) return folder_gone(item);
    if (copy.role == CopyRole::kStandby && in_use(host, item))
      return fail(ErrorCode::kUnavailable, "a container uses it there");
  }
  for (const StorageItem& item : job.items) {
    Copy& copy = disk.ledger.at(item);
    make_primary(copy, copy.rank.below(job.rank) ? job.rank : copy.rank, rng_);
    if (!disk.standbys.contains(item) || disk.standbys.at(item).root != copy.root) continue;
    keep(host, item, disk.volumes);
    disk.volumes.insert(disk.standbys.extract(item));
    storage_changed(host);
  }
  events.promoted(host, job);
  return {};
}

Status FakeCopiers::claim(size_t host, const CopyJob& job) {
  Disk& disk = disks_[host];
  for (const StorageItem& item : job.items)
    if (!disk.volumes.contains(item) && job.kind == CopyJob::Kind::kClaim)
      return fail(ErrorCode::kInvalid, "no such volume");
  for (const StorageItem& item : job.items) {
    const std::string root =
        disk.volumes.try_emplace(item, Folder{std::to_string(rng_.next())}).first->second.root;
    if (const auto known = disk.ledger.find(item);
        known != disk.ledger.end() && known->second.root != root) {
      if (!known->second.whole()) disk.standbys.erase(item);
      set_aside(host, item);
    }
    Copy& copy =
        disk.ledger.try_emplace(item, Copy{.role = CopyRole::kPrimary, .root = root}).first->second;
    make_primary(copy, copy.rank.below(job.rank) ? job.rank : copy.rank, rng_);
  }
  storage_changed(host);
  return {};
}

Status FakeCopiers::probe(size_t host, const Items& items) {
  const Copies& ledger = disks_[host].ledger;
  for (const StorageItem& item : items)
    if (ledger.contains(item) && ledger.at(item).role == CopyRole::kPrimary &&
        locate(host, item) == nullptr)
      return folder_gone(item);
  return {};
}

bool FakeCopiers::has_own_writes(size_t host, const CopyJob& job) {
  for (size_t i = 0; i < job.items.size(); ++i)
    if (const Folder* folder = locate(host, job.items[i]))
      if (Copy copy = disks_[host].ledger.at(job.items[i]);
          !rewind_to(copy, folder->digest(copy.lineage.seed), job.winner[i]))
        return true;
  return false;
}

Status FakeCopiers::run(size_t host, const CopyJob& job) {
  using enum CopyJob::Kind;
  if (disks_[host].read_only)
    return fail(job.kind == kProbe ? ErrorCode::kInvalid : ErrorCode::kFailed,
                "its disk is read-only");
  if (job.kind == kProbe || job.kind == kCompare) return probe(host, job.items);
  if (job.kind == kClaim) return claim(host, job);
  if (job.kind == kResume || job.kind == kPromote) return promote(host, job);
  if (job.kind == kTake) {
    for (const StorageItem& item : job.items)
      if (in_use(host, item) && disks_[host].standbys.contains(item) &&
          promotable(disks_[host].ledger, {&item, 1}))
        return fail(ErrorCode::kUnavailable, "a container uses it there");
    for (const StorageItem& item : job.items) {
      CopyJob one = job;
      one.items = {item};
      if (Status done = promote(host, one) ? Status{} : claim(host, one); !done) return done;
    }
    return {};
  }
  Disk& disk = disks_[host];
  for (size_t i = 0; i < job.items.size(); ++i) {
    const StorageItem& item = job.items[i];
    const Folder* folder = locate(host, item);
    if (folder == nullptr) {
      disk.ledger.erase(item);
    } else if (Copy& copy = disk.ledger.at(item);
               job.kind == kDiscard && copy.role == CopyRole::kStandby) {
      if (!folder->torn) events.replaced(host, item, *folder, nullptr);
      disk.standbys.erase(item);
      disk.ledger.erase(item);
    } else if (job.kind == kRetire && copy.role == CopyRole::kPrimary) {
      if (in_use(host, item)) return fail(ErrorCode::kUnavailable, "a container uses it there");
      if (!rewind_to(copy, folder->digest(copy.lineage.seed), job.winner[i])) set_aside(host, item);
    }
  }
  return {};
}

}  // namespace kith::sim
