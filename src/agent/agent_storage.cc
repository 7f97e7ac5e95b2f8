#include "agent/agent_storage.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/statvfs.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include <utility>

#include "api/health/disk_use.h"
#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "copier/ledger.h"
#include "copier/places.h"
#include "copier/tree/files.h"
#include "failover/input.h"
#include "failover/kept_data.h"
#include "node/store/listed_volumes.h"
#include "node/store/storage_needs.h"
#include "overlay/nat/nft_batch.h"
#include "overlay/nat/nft_socket.h"
#include "overlay/netlink/host_listeners.h"
#include "projects/device_check.h"
#include "state/host_facts.h"

namespace kith {
namespace {

/// Writes and removes a chain that no packet passes, and that needs the modules of kith's own
/// rules.
Status try_nftables() {
  auto socket = NftSocket::open();
  if (!socket) return fail(socket.error());
  const auto send = [&](NftBatch& batch) {
    const Bytes bytes = batch.finish();
    return socket->send(bytes, batch.last_sequence());
  };
  constexpr std::string_view kName = "kith-trial";
  NftBatch trial(NFPROTO_IPV4, kName);
  trial.add_table();
  trial.add_chain(kName);
  trial.rule(kName, [&] {
    trial.destination_type();
    trial.connection(NFT_CT_STATE);
    trial.masquerade();
  });
  trial.to_one_of(kName, {Ipv4{INADDR_LOOPBACK}, Ipv4{INADDR_LOOPBACK + 1}}, 0);
  if (Status written = send(trial); !written) return written;
  NftBatch removal(NFPROTO_IPV4, kName);
  removal.delete_table();
  return send(removal);
}

/// An agent starts no copier while nothing is copied. None if the ledger cannot be read.
Copies held_copies(const CopierFacts& copier, const std::string& docker_root) {
  if (copier.up || docker_root.empty()) return copier.copies;
  const auto ledger = copier::Ledger::read(copier::copies_folder(docker_root));
  return ledger ? ledger->copies : Copies{};
}

/// Puts the paths of this host's standby copies in the place of their `standby_alias`. Gives those
/// aliases by path.
std::map<StorageItem, StorageItem> locate_standbys(std::vector<StorageItem>& items,
                                                   const Copies& copies,
                                                   const std::string& docker_root) {
  std::map<StorageItem, StorageItem> aliases;
  for (const auto& [item, copy] : copies) {
    const auto asked = std::ranges::find(items, standby_alias(item));
    if (asked == items.end() || copy.role != CopyRole::kStandby || copy.at_own_path) continue;
    StorageItem path{
        StorageItem::Kind::kPath,
        copier::usual_standby_path(copier::copies_folder(docker_root), item, copy.path)};
    if (copy.file) path.name += std::string("/") + copier::kSingleName;
    aliases[path] = std::exchange(*asked, path);
  }
  return aliases;
}

}  // namespace

AgentStorage::AgentStorage(Loop& loop, Cluster& cluster, Node& node, ClusterCopies& copies,
                           const std::string& engine_socket, std::string data_dir,
                           std::function<void(const HostEvent&)> tell, Submit submit,
                           std::function<void(uint64_t)> dismiss)
    : loop_(loop),
      node_(node),
      copies_(copies),
      tell_(std::move(tell)),
      submit_(std::move(submit)),
      dismiss_(std::move(dismiss)),
      data_dir_(std::move(data_dir)),
      evidence_(loop, cluster),
      comparisons_(loop, cluster) {
  if (!engine_socket.empty())
    probe_ =
        std::make_unique<StorageProbe>(loop, engine_socket, [this] { tell_(StorageChanged{}); });
}

void AgentStorage::engine_up(const EngineUp& up) {
  docker_root_ = up.root_dir;
  probe_->engine_up(up);
}

void AgentStorage::run(ProbeStorage command) {
  probe(std::move(command.question), [this, id = command.id](Result<StorageAnswer> answer) {
    tell_(StorageFound{id, answer ? std::optional(std::move(*answer)) : std::nullopt});
  });
}

void AgentStorage::probe(StorageQuestion question,
                         std::function<void(Result<StorageAnswer>)> done) {
  const bool plans = question.measure;
  const auto uses_devices = [](const auto& service) {
    return !device_requests(service.second->spec.labels).empty();
  };
  const bool devices =
      question.host && (plans || std::ranges::any_of(node_.catalog().services(), uses_devices));
  const Copies held = plans ? held_copies(copies_.copier(), docker_root_) : Copies{};
  const auto aliases = locate_standbys(question.items, held, docker_root_);
  if (probe_)
    return probe_->ask(
        std::move(question), devices,
        [this, plans, aliases, done = std::move(done)](Result<StorageAnswer> answer) {
          for (const auto& [path, alias] : aliases)
            if (answer) answer->items[alias] = answer->items[path];
          if (answer) answer->lags = copy_lags(copies_.copier(), node_.self(), read_now());
          if (answer && answer->host) add_kernel_facts(*answer->host);
          if (answer && answer->host && more_facts_) more_facts_(*answer->host, plans);
          done(std::move(answer));
        });
  loop_.post([done = std::move(done)] {
    done(fail(ErrorCode::kUnavailable, "this host runs no containers"));
  });
}

void AgentStorage::compare_copies(std::vector<CopyComparison> wanted,
                                  std::function<void(Differences)> done) {
  comparisons_.compare(std::move(wanted), held_copies(copies_.copier(), docker_root_), docker_root_,
                       std::move(done));
}

void AgentStorage::add_kernel_facts(HostFacts& facts) {
  if (const Status tried = nftables_tried_ ? Status{} : try_nftables(); !tried)
    facts.nftables_fault = tried.error().message;
  nftables_tried_ = facts.nftables_fault.empty();
  facts.listeners = ipv4_listeners();
}

std::vector<HostFacts::Listener> ipv4_listeners() {
  std::vector<HostFacts::Listener> out;
  for (const auto& [one, user] : host_listeners().value_or(ListenerOwners{}))
    if (!one.address6 && out.size() < HostFacts::kMaxListeners)
      out.push_back({one.protocol == PortProtocol::kTcp ? "tcp" : "udp", one.port, one.address});
  return out;
}

std::vector<StorageItem> AgentStorage::items_of(std::span<const std::string> specs) const {
  std::set<StorageItem> items;
  for (const std::string& json : specs) {
    auto spec = parse_service_spec(json);
    if (!spec) continue;
    const auto known = node_.catalog().services().find(spec->name);
    ServiceDoc doc;
    doc.id = known == node_.catalog().services().end() ? docker_id_from(as_bytes(spec->name))
                                                       : known->second->id;
    doc.name = spec->name;
    doc.spec = std::move(*spec);
    for (StorageNeed& need : storage_needs(doc).items) items.insert(std::move(need.item));
  }
  return {items.begin(), items.end()};
}

std::map<StorageItem, std::set<std::string>> AgentStorage::users() const {
  std::map<StorageItem, std::set<std::string>> out;
  for (const auto& [service, needs] : node_.catalog().storage_needs())
    for (const auto* list : {&needs->items, &needs->anonymous, &needs->of_hosts})
      for (const StorageNeed& need : *list) out[need.item].insert(service);
  return out;
}

std::optional<std::vector<SlotKey>> AgentStorage::moved_with(const SlotKey& slot) const {
  if (!moves_by_home(slot, node_.catalog(), node_.work())) return std::nullopt;
  std::vector<SlotKey> others = node_.work().storage().group_of(slot);
  std::erase_if(others, [&](const SlotKey& other) {
    return other.service == slot.service && (other.index == 0 || other == slot);
  });
  return others;
}

bool AgentStorage::carries_volumes(const SlotKey& slot, const NodeId& to) const {
  return has_volumes_to_carry(slot, to, node_.catalog(), node_.work());
}

FailoverInput AgentStorage::placement() const {
  return node_.failover_input();
}

std::vector<DiskUse> AgentStorage::disks() const {
  std::vector<DiskUse> out;
  const auto measure = [&](const char* use, const std::string& path) {
    struct statvfs64 found {};
    if (statvfs64(path.c_str(), &found) != 0 || found.f_blocks == 0) return;
    out.push_back({use, path, found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize,
                   found.f_files, found.f_favail});
  };
  measure("docker", docker_root_);
  measure("data_dir", data_dir_);
  return out;
}

void AgentStorage::dismiss(const ConflictEntry& conflict) {
  std::vector<uint64_t> ids;
  for (const Conflict* kept : node_.documents().conflicts())
    if (kept->lost.key == conflict.key && kept->lost.version.stamp.wall() == conflict.lost_at &&
        kept->lost.body == conflict.lost_body)
      ids.push_back(kept->id());
  for (const uint64_t id : ids) dismiss_(id);
}

}  // namespace kith
