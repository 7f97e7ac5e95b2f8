#include "overlay/dns/dns_feed.h"

#include <algorithm>
#include <set>
#include <utility>

#include "overlay/plan/isolation.h"
#include "state/ingress.h"

namespace kith {
namespace {

constexpr size_t kShortId = 12;  // what Docker shows of a container's id

DnsState state_of(const TaskRecord& task) {
  if (task.state < TaskState::kRunning) return DnsState::kStarting;
  if (task.state > TaskState::kRunning) return DnsState::kEnded;
  if (task.desired != TaskState::kRunning && task.desired != TaskState::kComplete)
    return DnsState::kStopping;
  switch (task.health) {
    case Health::kNone:
    case Health::kHealthy:
      return DnsState::kServing;
    case Health::kStarting:
      return DnsState::kStarting;
    case Health::kUnhealthy:
      return DnsState::kUnhealthy;
  }
  return DnsState::kUnhealthy;
}

DnsHost host_of(Liveness liveness) {
  switch (liveness) {
    case Liveness::kAlive:
      return DnsHost::kPresent;
    case Liveness::kSuspect:
      return DnsHost::kSuspect;
    case Liveness::kDead:
    case Liveness::kLeft:
      return DnsHost::kGone;
  }
  return DnsHost::kGone;
}

/// A host that lost its identity says the same of its containers under another.
template <class Record>
std::string zone_id(const Record& record) {
  return record.node.docker_id() + "/" + record.id;
}

/// Both are one host's, by id. Equal pointers are equal records.
template <class Records, class Put>
void compare_records(const Records& was, const Records& is, DnsZone& zone, Put put) {
  auto old = was.begin();
  for (const auto& record : is) {
    for (; old != was.end() && (*old)->id < record->id; ++old) zone.drop_container(zone_id(**old));
    const bool known = old != was.end() && (*old)->id == record->id;
    if (!known || *old != record) put(*record);
    if (known) ++old;
  }
  for (; old != was.end(); ++old) zone.drop_container(zone_id(**old));
}

void put_or_drop(std::optional<DnsContainer> container, const std::string& id, DnsZone& zone) {
  if (container)
    zone.put(std::move(*container));
  else
    zone.drop_container(id);
}

bool same(const DnsService& a, const DnsService& b) {
  return a.name == b.name && a.links == b.links && a.own_dns == b.own_dns &&
         a.confined == b.confined && a.single == b.single &&
         std::ranges::equal(a.endpoints, b.endpoints,
                            [](const DnsEndpoint& one, const DnsEndpoint& other) {
                              return one.network == other.network && one.address == other.address &&
                                     one.aliases == other.aliases;
                            });
}

}  // namespace

std::optional<DnsContainer> dns_container(const TaskRecord& task) {
  const DnsState state = state_of(task);
  if (state == DnsState::kEnded || task.attachments.empty()) return {};
  const std::string slot = task.slot.text();
  DnsContainer out{zone_id(task),
                   slot + "." + task.id,
                   task.slot.service,
                   slot.substr(std::min(task.slot.service.size() + 1, slot.size())),
                   task.node,
                   state,
                   {}};
  // What the service is called besides is the service's: it stands for all of its tasks.
  for (const Attachment& at : task.attachments)
    out.endpoints.push_back({at.network, at.address, {}});
  if (!task.container_id.empty())
    for (DnsEndpoint& on : out.endpoints)
      on.aliases.push_back(task.container_id.substr(0, kShortId));
  return out;
}

std::optional<DnsContainer> dns_container(const ContainerRecord& container) {
  if (!container.running || container.attachments.empty()) return {};
  DnsContainer out{zone_id(container), container.name,     "", "",
                   container.node,     DnsState::kServing, {}};
  for (const Attachment& at : container.attachments) {
    DnsEndpoint& on = out.endpoints.emplace_back(DnsEndpoint{at.network, at.address, at.aliases});
    on.aliases.push_back(container.id.substr(0, kShortId));
    if (!container.hostname.empty()) on.aliases.push_back(container.hostname);
  }
  return out;
}

void DnsFeed::put(const TaskRecord& task, const HostRecords& among, DnsZone& zone) const {
  std::optional<DnsContainer> container = dns_container(task);
  if (container) {
    container->unconfirmed = among.unconfirmed.contains(task.id);
    for (const std::string& name : task_names_ ? task_names_(task) : std::vector<std::string>())
      for (DnsEndpoint& on : container->endpoints) on.aliases.push_back(name);
  }
  put_or_drop(std::move(container), zone_id(task), zone);
}

void DnsFeed::compare(const HostRecords& was, const HostRecords& is, DnsZone& zone) const {
  compare_records(was.tasks, is.tasks, zone, [&](const TaskRecord& task) { put(task, is, zone); });
  compare_records(was.containers, is.containers, zone, [&](const ContainerRecord& container) {
    put_or_drop(dns_container(container), zone_id(container), zone);
  });
  if (was.unconfirmed == is.unconfirmed) return;
  for (const auto& task : is.tasks) put(*task, is, zone);
}

void DnsFeed::update_documents(const OverlayView& view, DnsZone& zone) {
  if (view.networks == networks_ && view.services == services_ &&
      view.addresses_lead == addresses_lead_)
    return;
  for (const auto& [name, doc] : networks_)
    if (network_by_id(view.networks, doc->id) == nullptr) zone.drop_network(doc->id);
  for (const auto& [name, doc] : view.networks)
    zone.put(DnsNetwork{doc->id, doc->name, doc->subnet, doc->internal, doc->id == kIngressId,
                        doc->encrypted()});
  std::map<std::string, std::map<std::string, Ipv4>> own;  // by network, by service
  if (view.addresses_lead)
    for (const auto& [name, doc] : view.networks)
      own[doc->id] = service_addresses(*doc, view.services);
  std::map<std::string, DnsService> named;
  for (const auto& [name, doc] : view.services) {
    DnsService service{name, {}};
    service.own_dns = doc->spec.own_dns;
    service.confined = is_confined(doc->spec, view.networks);
    service.single = !is_global(doc->spec) && doc->spec.replicas == 1;
    for (const auto& [alias, to] : doc->spec.links) service.links[dns_lower(alias)] = dns_lower(to);
    if (const auto was = services_.find(name); was == services_.end() || was->second != doc)
      changed_.insert(name);
    for (const NetworkRef& ref : doc->spec.networks) {
      if (network_by_id(view.networks, ref.target) == nullptr) continue;
      DnsEndpoint& on = service.endpoints.emplace_back(DnsEndpoint{ref.target, {}, ref.aliases});
      const auto& addresses = own[ref.target];
      if (const auto at = addresses.find(doc->id); at != addresses.end()) on.address = at->second;
    }
    if (!service.endpoints.empty()) named.emplace(name, std::move(service));
  }
  for (const auto& [name, service] : named_)
    if (!named.contains(name)) zone.drop_service(name);
  for (const auto& [name, service] : named) {
    const auto was = named_.find(name);
    if (was == named_.end() || !same(was->second, service)) zone.put(service);
  }
  named_ = std::move(named);
  networks_ = view.networks;
  services_ = view.services;
  addresses_lead_ = view.addresses_lead;
}

void DnsFeed::update_hosts(const OverlayView& view, DnsZone& zone) {
  std::map<NodeId, DnsHost> hosts;
  for (const auto& [node, host] : view.hosts) {
    const DnsHost reached =
        view.reach.silent.contains(node) ? DnsHost::kSuspect : DnsHost::kPresent;
    hosts[node] = std::max(host_of(host.liveness), reached);
  }
  zone.set_answering(view.reach.answering);
  // Nobody rostered says it: as good as gone.
  for (const auto& [node, records] : view.records) hosts.try_emplace(node, DnsHost::kGone);
  for (const auto& [node, state] : hosts_)
    if (!hosts.contains(node)) zone.set_host(node, DnsHost::kPresent);
  for (const auto& [node, state] : hosts)
    if (const auto was = hosts_.find(node); was == hosts_.end() || was->second != state)
      zone.set_host(node, state);
  hosts_ = std::move(hosts);
}

void DnsFeed::update_records(const OverlayView& view, DnsZone& zone) {
  const HostRecords nothing;
  for (const auto& [node, was] : records_)
    if (!view.records.contains(node)) compare(*was, nothing, zone);
  for (const auto& [node, is] : view.records) {
    const auto was = records_.find(node);
    if (was == records_.end())
      compare(nothing, *is, zone);
    else if (was->second != is)
      compare(*was->second, *is, zone);
  }
  records_ = view.records;
  if (changed_.empty()) return;
  for (const auto& [node, records] : records_)
    for (const auto& task : records->tasks)
      if (changed_.contains(task->slot.service)) put(*task, *records, zone);
  changed_.clear();
}

void DnsFeed::update(const OverlayView& view, DnsZone& zone) {
  update_documents(view, zone);
  update_hosts(view, zone);
  update_records(view, zone);
}

}  // namespace kith
