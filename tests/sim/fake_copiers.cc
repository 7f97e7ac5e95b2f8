#include "fake_copiers.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "state/in_place.h"
#include "state/parent_rest.h"

namespace kith::sim {
namespace {

constexpr Duration kCopierStep = std::chrono::milliseconds(100);
constexpr Duration kClearanceTimeout = std::chrono::seconds(20);
/// Its owner deletes the older ones. The checkers still see them.
constexpr std::ptrdiff_t kKeptOfAUnit = 4;

tl::unexpected<Error> folder_gone(const StorageItem& item) {
  return fail(ErrorCode::kInvalid, item.text() + " was removed or replaced there");
}

tl::unexpected<Error> disk_gone(const StorageItem& item) {
  return fail(ErrorCode::kInvalid, item.text() + " is not there, because its disk is not mounted");
}

/// The connections of a unit wake together.
Instant next_beat(Instant now, Duration every) {
  return every == Duration{} ? now : now + every - now.time_since_epoch() % every;
}

/// As in copier/send/sender.cc. True: it is the only one.
std::set<std::pair<std::vector<StorageItem>, bool>> connections_of(const SendOrder& order) {
  if (order.parts.empty()) return {{order.items, true}};
  std::set<std::pair<std::vector<StorageItem>, bool>> out;
  std::vector<StorageItem> going;
  for (const LinkPart& part : order.parts) {
    out.emplace(part.items, false);
    if (!part.stays) going.insert(going.end(), part.items.begin(), part.items.end());
  }
  std::ranges::sort(going);
  if (order.hand_over != 0 || order.interval == Duration{}) return {{going, true}};
  return out;
}

}  // namespace

const Folder* FakeCopiers::Disk::in_place(const StorageItem& item) const {
  const auto at = volumes.find(item);
  return at == volumes.end() || lacks_disk_of(item) ? nullptr : &at->second;
}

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
  // It sets the events that `commits` adds to, and tests read it as the last checker.
  auto lineage = check_lineage(world, copiers);
  world.watch(check_commits(world, copiers));
  world.watch(std::move(lineage));
  return copiers;
}

FakeCopiers::FakeCopiers(World& world)
    : Checker("copiers"),
      output(world),
      world_(world),
      rng_(world.rng().split()),
      disks_(world.size()),
      processes_(world.size()),
      unsent_(world.size()) {
  for (size_t host = 0; host < world.size(); ++host) {
    world.host(host).copier = std::bind_front(&FakeCopiers::command, this, host);
    world.host(host).output = std::bind_front(&FakeCopiers::order_output, this, host);
  }
  output.containers = [this](size_t host, const Items& items) {
    std::set<std::string> out;
    for (const auto& [id, container] : world_.host(host).engine().containers())
      if (container.info.status == ContainerStatus::kRunning &&
          std::ranges::find_first_of(container.writes, items) != container.writes.end())
        out.insert(container.info.container_id);
    return out;
  };
}

void FakeCopiers::stepped(World& world, size_t host) {
  if (world.host(host).up()) return;
  processes_[host].lost_power = true;
  output.lose_power(host);
}

/// A connection that ends in any other way leaves the standby's CopyLink::sender, as silence does.
void FakeCopiers::close_connections(size_t host) {
  for (size_t peer = 0; peer < processes_.size(); ++peer)
    for (auto& [key, link] : processes_[peer].links) {
      if (link.whole.sends || key.second != world_.host(host).id() || !world_.connected(host, peer))
        continue;
      link.whole.sender = 0;
      for (LinkProgress::Part& part : link.parts) part.link.sender = 0;
      processes_[peer].news = true;
    }
}

void FakeCopiers::kill(size_t host) {
  if (!processes_[host].lost_power) close_connections(host);
  output.copier_ended(host);
  // The real ledger has reserved sequence numbers, and lacks the digest of the last capture.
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

void FakeCopiers::order_output(size_t host, const OutputOrders& orders) {
  if (processes_[host].agent_life != world_.host(host).lives()) kill(host);
  output.order(host, orders);
  const auto [life, commands] = std::exchange(unsent_[host], {});
  if (life == world_.host(host).lives())
    for (const CopierCommand& one : commands) command(host, one);
}

void FakeCopiers::command(size_t host, const CopierCommand& command) {
  if (!output.has_orders(host)) {
    auto& [life, commands] = unsent_[host];
    if (std::exchange(life, world_.host(host).lives()) != world_.host(host).lives())
      commands.clear();
    return commands.push_back(command);
  }
  Process& process = processes_[host];
  process.wanted = true;
  if (const auto* job = std::get_if<CopyJob>(&command)) {
    if (process.up) process.jobs.push_back(*job);
    if (job->kind == CopyJob::Kind::kPromote) process.promotes_at = world_.now() + promotion_time;
    return;
  }
  set_orders(process, std::get<CopyOrders>(command));
  // As copier/left_volumes.
  const Items& left = process.orders.left;
  if (std::exchange(process.left, left) != left)
    disks_[host].sheltered = {left.begin(), left.end()};
}

void FakeCopiers::set_orders(Process& process, const CopyOrders& orders) {
  process.orders = orders;
  process.news = true;
  process.links = links_of(orders, process.links);
  auto before = std::exchange(process.streams, {});
  for (const SendOrder& order : orders.sends) {
    auto& streams = process.streams[{order.items, order.to}] = before[{order.items, order.to}];
    const auto wanted = connections_of(order);
    std::erase_if(streams, [&](const auto& one) { return !wanted.contains(one.first); });
    for (const auto& key : wanted) streams.try_emplace(key);
  }
}

void FakeCopiers::now_and_then(World& world) {
  if (world.now() < next_step_) return;
  next_step_ = world.now() + kCopierStep;
  for (size_t host = 0; host < world.size(); ++host) {
    // Only a copier with rules outlasts its agent here.
    if (processes_[host].agent_life != world.host(host).lives() && !output.copier_has_rules(host))
      kill(host);
    follow_docker(host);
  }
  for (size_t host = 0; host < world.size(); ++host) step(host);
  for (size_t host = 0; host < world.size(); ++host) report(host);
  for (size_t host = 0; host < world.size(); ++host) output.step(host);
}

/// Containers create volumes and write to them, in bursts. Users delete volumes.
void FakeCopiers::follow_docker(size_t host) {
  const FakeEngine& engine = world_.host(host).engine();
  if (unit && !engine.storage().lost_data()) return;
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
      output.written(host, container.info.container_id, item, last_write_);
    }
  }
}

void FakeCopiers::step(size_t host) {
  Process& process = processes_[host];
  if (!process.wanted || hung.contains(host) || world_.now() < process.starts_at) return;
  if (!std::exchange(process.up, true)) process.news = true;
  output.add_rules(host);
  for (const CopyJob& job : std::exchange(process.jobs, {})) {
    if (job.kind == CopyJob::Kind::kPromote && world_.now() < process.promotes_at) {
      process.jobs.push_back(job);
      continue;
    }
    // The copier shelters it again after the job.
    for (const StorageItem& item : job.items)
      if (std::ranges::count(process.orders.left, item) == 0) disks_[host].sheltered.erase(item);
    Failed failed;
    const Status done = run_parts(host, job, failed);
    process.news = true;
    process.probes_only =
        process.probes_only && job.kind == CopyJob::Kind::kProbe && done && failed.empty();
    process.done.push_back({job.id, done ? "" : done.error().message,
                            !done && done.error().code == ErrorCode::kInvalid,
                            job.kind == CopyJob::Kind::kCompare && has_own_writes(host, job),
                            std::move(failed)});
  }
  for (const SendOrder& order : process.orders.sends) {
    LinkProgress& link = process.links.at({order.items, order.to});
    for (auto& [key, stream] : process.streams.at({order.items, order.to}))
      step_stream(host, order, key.first, stream, link);
  }
}

void FakeCopiers::step_stream(size_t host, const SendOrder& order, const Items& items,
                              Stream& stream, LinkProgress& link) {
  const bool woken =
      (order.hand_over != 0 || order.idle != stream.idle) && stream.step == Stream::Step::kRounds;
  const auto peer = world_.index_of(order.to);
  const bool broken =
      stream.step == Stream::Step::kCopy && (!peer || processes_[*peer].life != stream.peer_life);
  stream.for_replies = world_.now() < stream.not_before && !woken && !broken;
  if (stream.for_replies &&
      (stream.step != Stream::Step::kRounds || !output.wants_round(host, order.to, items)))
    return;
  processes_[host].news = true;
  if (peer) processes_[*peer].news = true;
  const Status done = send(host, order, items, stream, link);
  if (done) return;
  const Duration retry = std::chrono::milliseconds(500);
  stream = {.not_before = unit ? next_beat(world_.now(), 2 * retry) : world_.now() + retry};
  link.update(items, items == order.items, [&](CopyLink& one) {
    one.error = done.error().message;
    one.lasting = done.error().code == ErrorCode::kInvalid;
    one.caught_up = false;
  });
}

void FakeCopiers::report(size_t host) {
  Process& process = processes_[host];
  if (process.agent_life != world_.host(host).lives()) return;
  if (!std::exchange(process.news, false) && unit) return;
  CopierFacts facts;
  const std::vector<KeptCopy>& kept = disks_[host].kept;
  const auto shown = unit ? std::min(std::ssize(kept), kKeptOfAUnit) : std::ssize(kept);
  if (process.up)
    facts = {true,
             {},
             7120,
             disks_[host].ledger,
             {kept.end() - shown, kept.end()},
             {},
             std::exchange(process.done, {})};
  for (const auto& [key, link] : process.links) {
    if (!process.up) break;
    facts.links.push_back(link.whole);
    for (const auto& [part, joining] : link.parts) facts.links.push_back(part);
  }
  CopierFacts& told = process.told;
  const bool probes_only = std::exchange(process.probes_only, true);
  const bool same =
      std::tie(facts.up, facts.copies, facts.kept) == std::tie(told.up, told.copies, told.kept);
  if (facts.done.empty() && same && facts.links == told.links) return;
  const auto stays_current = [](const CopyLink& link, CopyLink& known) {
    if (known.current_at != Instant::min()) known.current_at = link.current_at;
    return link == known;
  };
  facts.routine =
      unit && same && probes_only && std::ranges::equal(facts.links, told.links, stays_current);
  told = facts;
  world_.host(host).take(
      [facts](Node& node, Now now, NodeEffects& out) { node.copier(facts, now, out); });
}

void FakeCopiers::tell_state() const {
  for (size_t host = 0; host < world_.size(); ++host) {
    const std::string name = world_.host(host).name();
    for (const auto& [item, copy] : disks_[host].ledger)
      world_.tell(name + " has " + item.text() +
                  (copy.role == CopyRole::kPrimary ? " as the primary" : "") + ", of generation " +
                  std::to_string(copy.rank.generation) + (copy.whole() ? "" : ", not whole") +
                  (disks_[host].in_place(item) == nullptr ? "" : ", in place"));
    for (const CopyLink& link : processes_[host].told.links)
      if (!link.error.empty() || (link.sends && !link.caught_up))
        world_.tell(name + " does not copy " + link.items.back().text() + ": " + link.error);
  }
}

// --- Places ------------------------------------------------------------------------------------

bool FakeCopiers::in_use(size_t host, const StorageItem& item) const {
  if (unit) return unit->in_use(host, item);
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

void FakeCopiers::remove(size_t host, const StorageItem& item) {
  const auto gone = disks_[host].volumes.extract(item);
  if (!gone) return;
  events.deleted(item, gone.mapped());
  storage_changed(host);
}

void FakeCopiers::outrank(size_t host, const StorageItem& item, const CopyRank& highest) {
  Disk& disk = disks_[host];
  if (!disk.ledger.contains(item) || !disk.volumes.contains(item)) return;
  Copy& copy = disk.ledger.at(item);
  if (std::exchange(copy.root, disk.volumes.at(item).root) != disk.volumes.at(item).root)
    copy.content = ++last_write_;
  note_restore(copy, highest, rng_);
  processes_[host].news = true;
}

Folder* FakeCopiers::locate(size_t host, const StorageItem& item) {
  Disk& disk = disks_[host];
  if (disk.lacks_disk_of(item)) return nullptr;
  for (auto* place : {&disk.volumes, &disk.standbys})
    if (const auto at = place->find(item); at != place->end() && disk.ledger.contains(item) &&
                                           at->second.root == disk.ledger.at(item).root)
      return &at->second;
  return nullptr;
}

/// What the owner of a unit has put in the place of a primary copy becomes that copy.
Status FakeCopiers::open_content(size_t host, const StorageItem& item) {
  Disk& disk = disks_[host];
  if (disk.lacks_disk_of(item)) return disk_gone(item);
  if (locate(host, item) != nullptr) return {};
  Copy& copy = disk.ledger.at(item);
  if (!unit || copy.role != CopyRole::kPrimary || !disk.volumes.contains(item))
    return folder_gone(item);
  copy.root = disk.volumes.at(item).root;
  copy.content = ++last_write_;
  return {};
}

void FakeCopiers::storage_changed(size_t host) {
  processes_[host].news = true;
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
      copy != disks_[host].ledger.end() && copy->second.root == folder.mapped().root) {
    disks_[host].kept.back().branch = copy->second.lineage.branch();
    // The history tells the loss of a former primary's writes by it.
    if (unit && copy->second.whole()) disks_[host].kept.back().seed = copy->second.lineage.seed;
  }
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

Status FakeCopiers::send(size_t host, const SendOrder& order, const Items& items, Stream& stream,
                         LinkProgress& link) {
  using Step = Stream::Step;
  if (stream.step == Step::kOver) return {};
  Copies& ledger = disks_[host].ledger;
  for (const StorageItem& item : items) {
    if (!ledger.contains(item) || ledger.at(item).role != CopyRole::kPrimary)
      return fail("this host is not the primary");
    if (Status there = open_content(host, item); !there) return there;
    if (order.hand_over != 0 && in_use(host, item))
      return fail(ErrorCode::kInvalid, "a container writes to " + item.text());
  }
  if (stream.step == Step::kClose) {
    const auto unchanged = [&](const StorageItem& item) {
      return locate(host, item)->digest(ledger.at(item).lineage.seed) == ledger.at(item).digest;
    };
    if (order.hand_over == 0 || !std::ranges::all_of(items, unchanged))
      return stream = {}, Status{};
    for (const StorageItem& item : items) {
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
  if (theirs == processes_[*peer].links.end() || theirs->second.whole.sends)
    return fail("its copier does not expect this copy yet");
  const bool exact = order.interval != Duration{};
  if (stream.step == Step::kOffer || stream.peer_life != processes_[*peer].life ||
      stream.exact != exact) {
    if (Status taken = offer(host, *peer, items, exact); !taken) return taken;
    const bool whole = std::ranges::all_of(
        items, [&](const StorageItem& item) { return disks_[*peer].ledger.at(item).whole(); });
    stream = {Step::kCopy,
              world_.now() + scan_time +
                  kCopierStep * static_cast<int64_t>(rng_.below(whole ? 3 : copy_steps)),
              processes_[*peer].life, 0, exact};
    const uint64_t sender =
        stable_hash(items.front().name, hash_combine(processes_[host].life, host << 16 | *peer));
    const auto greet = [&](CopyLink& one) { one.greeted = true, one.sender = sender; };
    link.update(items, items == order.items, [&](CopyLink& one) { greet(one), one.error.clear(); });
    theirs->second.update(items, items == order.items, greet);
    return {};
  }
  if (disks_[*peer].read_only || (disks_[host].read_only && !order.idle))
    return fail("a disk is read-only");
  const auto slow = [&](const StorageItem& item) {
    return slow_until.contains(item) && world_.now() < slow_until.at(item);
  };
  stream.step = Step::kRounds;
  stream.idle = order.idle;
  if (!stream.for_replies)
    stream.not_before =
        unit ? next_beat(world_.now(), order.interval) : world_.now() + order.interval;
  if (std::ranges::any_of(items, slow) || hung.contains(*peer)) return stream.slow = true, Status{};
  const bool captures = exact || order.hand_over != 0;
  const bool cleared = !captures || !unit || unit->cleared(host, *peer, items);
  link.update(items, items == order.items, [&](CopyLink& one) { one.caught_up = cleared; });
  if (!captures) return {};
  stream.waits_since = cleared ? kNever : std::min(stream.waits_since, world_.now());
  if (stream.waits_since <= world_.now() - kClearanceTimeout) return fail("it has no clearance");
  if (!cleared) return stream.not_before = world_.now(), Status{};
  if (Status sent = send_capture(host, *peer, items, stream); !sent) return sent;
  theirs->second.update(items, items == order.items,
                        [&](CopyLink& one) { one.current_at = world_.host(*peer).now().mono; });
  if (!stream.for_replies && rng_.chance(1, 200)) return fail("the acknowledgement was lost");
  link.update(items, items == order.items, [&](CopyLink& one) {
    one.current_at = world_.host(host).now().mono;
    if (std::exchange(stream.slow, false)) one.slow_at = one.current_at;
  });
  output.round_ended(host, order.to, items);
  if (order.hand_over != 0) stream.step = Step::kClose, stream.not_before = Instant::min();
  return {};
}

Status FakeCopiers::offer(size_t host, size_t peer, const Items& items, bool exact) {
  Disk& disk = disks_[peer];
  for (const StorageItem& item : items) {
    if (disk.lacks_disk_of(item)) return disk_gone(item);
    if (disk.ledger.contains(item) &&
        !may_follow(disk.ledger.at(item), disks_[host].ledger.at(item).rank))
      return fail("it has a copy from a later primary");
    if (in_use(peer, item) && (!exact || locate(peer, item) == disk.in_place(item)))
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
    if (!found->torn && !(unit && own.content != disks_[host].ledger.at(item).content))
      events.replaced(peer, item, *found, locate(host, item));
    own.role = CopyRole::kStandby;
    own.successor = {};
    if (!exact) own.round = 0, found->torn = true;
    disk.ledger[item] = own;
    if (!disk.volumes.contains(item) || &disk.volumes.at(item) != found) continue;
    keep(peer, item, disk.standbys);
    disk.standbys.insert(disk.volumes.extract(item));
    storage_changed(peer);
  }
  for (const StorageItem& item : items)
    if (unit && !disk.volumes.contains(item) && !is_anonymous(item)) disk.markers.insert(item);
  // The copy of a folder takes the place of the copies inside it.
  for (const auto& [inner, copy] : Copies(disk.ledger))
    for (const StorageItem& item : items)
      if (inner != item && lies_in(inner, item) && copy.role == CopyRole::kStandby)
        set_aside(peer, inner);
  return {};
}

Status FakeCopiers::send_capture(size_t host, size_t peer, const Items& items, Stream& stream) {
  const Copies& ledger = disks_[host].ledger;
  for (const StorageItem& item : items) {
    Copy& source = disks_[host].ledger.at(item);
    note_capture(source, locate(host, item)->digest(source.lineage.seed));
    const auto own = disks_[peer].ledger.find(item);
    if (own == disks_[peer].ledger.end() || own->second.role != CopyRole::kStandby ||
        locate(peer, item) == nullptr)
      return fail("the connection broke");
    if (own->second.whole() && !own->second.lineage.ancestor_of(source.lineage))
      return fail("the copy there is not an ancestor of this one");
  }
  const auto unchanged = [&](const StorageItem& item) {
    const Copy& own = disks_[peer].ledger.at(item);
    const Copy& source = ledger.at(item);
    return own.round == stream.round && own.round != 0 &&
           std::tie(own.lineage, own.rank, own.content) ==
               std::tie(source.lineage, source.rank, source.content);
  };
  if (unit && std::ranges::all_of(items, unchanged)) return {};
  stream.round = rng_.next() | 1U;
  for (const StorageItem& item : items) {
    const Copy& source = disks_[host].ledger.at(item);
    Folder& folder = *locate(peer, item);
    // The real one keeps the content that the owner has replaced for a while.
    if (unit && disks_[peer].ledger.at(item).content != source.content)
      events.deleted(item, folder);
    else if (!folder.torn)
      events.replaced(peer, item, folder, locate(host, item));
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
  if (unit) unit->captured(peer, items);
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
    if (Status there = raises ? Status{} : open_content(host, item); !there) return there;
    if (copy.role == CopyRole::kStandby && in_use(host, item))
      return fail(ErrorCode::kUnavailable, "a container uses it there");
  }
  for (const StorageItem& item : job.items) {
    Copy& copy = disk.ledger.at(item);
    make_primary(copy, copy.rank.below(job.rank) ? job.rank : copy.rank, rng_);
    if (!disk.standbys.contains(item) || disk.standbys.at(item).root != copy.root) continue;
    keep(host, item, disk.volumes);
    disk.volumes.insert(disk.standbys.extract(item));
    disk.markers.erase(item);
    storage_changed(host);
  }
  events.promoted(host, job);
  return {};
}

Status FakeCopiers::claim(size_t host, const CopyJob& job) {
  Disk& disk = disks_[host];
  for (const StorageItem& item : job.items) {
    if (disk.lacks_disk_of(item)) return disk_gone(item);
    if (!disk.volumes.contains(item) && job.kind == CopyJob::Kind::kClaim && !is_anchor(item) &&
        !is_rest(item))
      return fail(ErrorCode::kInvalid, "no such volume");
  }
  for (const StorageItem& item : job.items) {
    disk.markers.erase(item);
    if (unit && disk.ledger.contains(item)) (void)open_content(host, item);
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
    if (ledger.contains(item) && ledger.at(item).role == CopyRole::kPrimary) {
      if (disks_[host].lacks_disk_of(item)) return disk_gone(item);
      // The owner of a unit may delete its volumes.
      if (!unit && locate(host, item) == nullptr) return folder_gone(item);
    }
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

Status FakeCopiers::take(size_t host, const CopyJob& job) {
  const Disk& disk = disks_[host];
  for (const StorageItem& item : job.items) {
    if (disk.lacks_disk_of(item)) return disk_gone(item);
    if (in_use(host, item) && disk.standbys.contains(item) && promotable(disk.ledger, {&item, 1}))
      return fail(ErrorCode::kUnavailable, "a container uses it there");
  }
  for (const StorageItem& item : job.items) {
    CopyJob one = job;
    one.items = {item};
    if (Status done = promote(host, one) ? Status{} : claim(host, one); !done) return done;
  }
  return {};
}

void FakeCopiers::unmark(size_t host, const StorageItem& item) {
  if (disks_[host].markers.erase(item) != 0 && item.kind == StorageItem::Kind::kVolume &&
      unit->is_held(host, item))
    create(host, item);
}

void FakeCopiers::unmark_dropped(size_t host, const CopyJob& job) {
  const Disk& disk = disks_[host];
  for (const StorageItem& item : std::set(disk.markers)) {
    const auto receives = [&](const ReceiveOrder& order) {
      return std::ranges::count(order.items, item) != 0;
    };
    if (disk.ledger.contains(item) && disk.ledger.at(item).role == CopyRole::kStandby &&
        std::ranges::none_of(processes_[host].orders.receives, receives) &&
        std::ranges::count(job.elsewhere, item) + std::ranges::count(job.items, item) == 0)
      unmark(host, item);
  }
}

/// First the items that are in no part. Only their error is that of the job.
Status FakeCopiers::run_parts(size_t host, const CopyJob& job, Failed& failed) {
  using enum CopyJob::Kind;
  const auto run_with = [&](const auto& belongs) {
    CopyJob one = job;
    one.items.clear();
    one.winner.clear();
    for (size_t i = 0; i < job.items.size(); ++i) {
      if (!belongs(job.items[i])) continue;
      one.items.push_back(job.items[i]);
      if (i < job.winner.size()) one.winner.push_back(job.winner[i]);
    }
    return one.items.empty() && !job.parts.empty() ? Status{} : run(host, one);
  };
  const auto has = [](const Items& part, const StorageItem& item) {
    return std::ranges::binary_search(part, item);
  };
  const auto in_no_part = [&](const StorageItem& item) {
    return std::ranges::none_of(job.parts, [&](const Items& part) { return has(part, item); });
  };
  if (Status done = run_with(in_no_part); !done) return done;
  for (const Items& part : job.parts)
    if (const Status done = run_with([&](const auto& item) { return has(part, item); }); !done)
      for (const StorageItem& item : part) failed[item] = done.error().message;
  if (job.kind == kResume || job.kind == kPromote || job.kind == kTake) unmark_dropped(host, job);
  return {};
}

Status FakeCopiers::run(size_t host, const CopyJob& job) {
  using enum CopyJob::Kind;
  if (disks_[host].read_only)
    return fail(job.kind == kProbe ? ErrorCode::kInvalid : ErrorCode::kFailed,
                "its disk is read-only");
  if (job.kind == kProbe || job.kind == kCompare) return probe(host, job.items);
  if (job.kind == kClaim) return claim(host, job);
  if (job.kind == kResume || job.kind == kPromote) return promote(host, job);
  if (job.kind == kTake) return take(host, job);
  Disk& disk = disks_[host];
  for (size_t i = 0; i < job.items.size(); ++i) {
    const StorageItem& item = job.items[i];
    if (job.kind == kRetire && disk.ledger.contains(item)) (void)open_content(host, item);
    const Folder* folder = locate(host, item);
    if (folder == nullptr) {
      disk.ledger.erase(item);
    } else if (job.kind == kSetAside) {
      unit->sets_aside(host, item);
      set_aside(host, item);
    } else if (Copy& copy = disk.ledger.at(item);
               job.kind == kDiscard && copy.role == CopyRole::kStandby) {
      if (!folder->torn) events.replaced(host, item, *folder, nullptr);
      disk.standbys.erase(item);
      unmark(host, item);
      disk.ledger.erase(item);
    } else if (job.kind == kRetire && copy.role == CopyRole::kPrimary) {
      if (in_use(host, item)) return fail(ErrorCode::kUnavailable, "a container uses it there");
      if (rewind_to(copy, folder->digest(copy.lineage.seed), job.winner[i])) continue;
      set_aside(host, item);
      if (unit && item.kind == StorageItem::Kind::kPath) disk.markers.insert(item);
    }
  }
  return {};
}

}  // namespace kith::sim
