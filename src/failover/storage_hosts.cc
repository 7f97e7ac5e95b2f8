#include "failover/storage_hosts.h"

#include <algorithm>
#include <iterator>
#include <set>

#include "failover/policy.h"
#include "placement/constraint.h"

namespace kith {

StorageHosts::Set intersect(const StorageHosts::Set& a, const StorageHosts::Set& b) {
  StorageHosts::Set out;
  std::ranges::set_intersection(a, b, std::back_inserter(out));
  return out;
}

bool contains(const StorageHosts::Set& hosts, std::optional<uint32_t> host) {
  return host && std::ranges::binary_search(hosts, *host);
}

StorageHosts::StorageHosts(const StorageView& view) : view_(view), successors_(view.hosts.size()) {
  for (uint32_t old = 0; old < size(); ++old) {
    if (present(old)) continue;
    const NodeView* before = view_.hosts[old].node;
    for (uint32_t host = 0; host < size(); ++host) {
      const NodeView* node = view_.hosts[host].node;
      if (node == nullptr || host == old || node->name != name(old)) continue;
      if (before != nullptr && node->enrolled <= before->enrolled) continue;
      const auto& best = successors_[old];
      if (!best || view_.hosts[*best].node->enrolled < node->enrolled) successors_[old] = host;
    }
  }
}

std::optional<uint32_t> StorageHosts::find(const NodeId& id) const {
  const auto at = std::ranges::lower_bound(view_.hosts, id, {}, &StorageView::Host::id);
  if (at == view_.hosts.end() || at->id != id) return std::nullopt;
  return static_cast<uint32_t>(at - view_.hosts.begin());
}

std::vector<NodeId> StorageHosts::ids(const Set& hosts) const {
  std::vector<NodeId> out;
  for (const uint32_t host : hosts) out.push_back(view_.hosts[host].id);
  return out;
}

bool StorageHosts::present(uint32_t host) const {
  const NodeView* node = view_.hosts[host].node;
  return node != nullptr && is_reachable(*node);
}

bool StorageHosts::keeps(uint32_t host) const {
  return present(host) && view_.hosts[host].node->availability != Availability::kDrain;
}

bool StorageHosts::usable(uint32_t host) const {
  return answers(host) && view_.hosts[host].node->availability == Availability::kActive;
}

bool StorageHosts::answers(uint32_t host) const {
  return present(host) && view_.hosts[host].node->runs_tasks && !view_.hosts[host].incompatible;
}

StorageHosts::Set StorageHosts::suiting(const ServiceSpec& spec) const {
  const auto constraints = parse_constraints(spec.constraints);
  return where([&](uint32_t host) {
    const NodeView* node = view_.hosts[host].node;
    if (node == nullptr || !constraints) return true;
    // Of a host that has said nothing since this one started, only the name and id are certain.
    const bool described = !node->address.empty();
    const auto holds = [&](const Constraint& one) {
      using enum Constraint::Key;
      return (!described && one.key != kHostname && one.key != kNodeId) || matches(one, *node);
    };
    return node->engine.present && std::ranges::all_of(*constraints, holds) &&
           fits_platform(spec.platforms, *node) && fits_networks(spec.overlay, *node);
  });
}

const StorageHosts::Set& StorageHosts::allowed(const Service& service) const {
  if (const auto known = allowed_.find(&service); known != allowed_.end()) return known->second;
  return allowed_[&service] = intersect(suiting(service.doc->spec), rostered());
}

std::string StorageHosts::unable(const ServiceSpec& spec, const Set& hosts) const {
  for (const uint32_t host : hosts)
    if (const NodeView* node = view_.hosts[host].node; node && !fits_networks(spec.overlay, *node))
      return node->name + " " + why_not_encrypted(spec.overlay, *node);
  return {};
}

const StorageDoc::Kept* StorageHosts::kept(const StorageItem& item, uint32_t host) const {
  const StorageDoc* doc = view_.hosts[host].doc;
  return doc == nullptr ? nullptr : doc->find(item);
}

const StorageReport::Entry* StorageHosts::reported(const Service& service, const StorageItem& item,
                                                   uint32_t host) const {
  const auto at = service.reports.find(view_.hosts[host].id);
  if (at == service.reports.end() || at->second->service_id != service.doc->id) return nullptr;
  return at->second->find(item);
}

Presence StorageHosts::presence(const Service& service, const StorageItem& item,
                                uint32_t host) const {
  return presences(service, item)[host];
}

const std::vector<Presence>& StorageHosts::presences(const Service& service,
                                                     const StorageItem& item) const {
  std::vector<Presence>& known = presences_[&item];
  while (known.size() < size())
    known.push_back(look_up(service, item, static_cast<uint32_t>(known.size())));
  return known;
}

Presence StorageHosts::look_up(const Service& service, const StorageItem& item,
                               uint32_t host) const {
  const StorageReport::Entry* report = reported(service, item, host);
  if (answers(host) && report != nullptr) return report->presence;
  if (answers(host) && !view_.drafting) return Presence::kUnknown;
  if (const StorageDoc::Kept* remembered = kept(item, host)) return remembered->presence;
  if (report != nullptr) return report->presence;
  // A document lists every volume, but only the paths that some service has named.
  return answers(host) && item.kind != StorageItem::Kind::kVolume ? Presence::kAssumed
                                                                  : Presence::kMissing;
}

uint64_t StorageHosts::used(const StorageItem& item, uint32_t host) const {
  uint64_t most = 0;
  for (uint32_t other = 0; other < size(); ++other)
    if (other == host || successors_[other] == host)
      if (const StorageDoc::Kept* remembered = kept(item, other))
        most = std::max(most, remembered->used);
  return most;
}

bool StorageHosts::lost(const StorageItem& item, uint32_t host) const {
  const StorageDoc::Kept* remembered = kept(item, host);
  return remembered != nullptr && remembered->used != 0 &&
         remembered->presence == Presence::kMissing;
}

uint64_t StorageHosts::started(const ServiceDoc& doc, uint32_t slot, uint32_t host) const {
  const StorageDoc* remembered = view_.hosts[host].doc;
  if (remembered == nullptr || remembered->started.empty()) return 0;
  const auto at = remembered->started.find(started_key(doc.id, slot));
  return at == remembered->started.end() ? 0 : at->second;
}

bool StorageHosts::awaited(const ServiceDoc& doc, const StorageItem& item) const {
  const auto& had_data = doc.storage.had_data;
  if (!had_data || !had_data->contains(item.name)) return false;
  const Set users =
      where([&](uint32_t host) { return !successors_[host] && used(item, host) != 0; });
  return users.size() < had_data->at(item.name).hosts;
}

bool StorageHosts::outdated(const ServiceDoc& doc, const StorageItem& item, uint32_t host) const {
  return awaited(doc, item) &&
         std::ranges::count(doc.storage.had_data->at(item.name).outdated, name(host)) != 0;
}

bool StorageHosts::holds(const Service& service, const StorageItem& item, uint32_t host) const {
  const Presence found = presence(service, item, host);
  if (found == Presence::kData || found == Presence::kFile || found == Presence::kUnmounted)
    return true;
  const StorageDoc::Kept* remembered = kept(item, host);
  if (found == Presence::kMissing || remembered == nullptr ||
      remembered->presence == Presence::kMissing)
    return false;
  // A host looks only now and then: what was empty has been written to since a task started on it.
  return remembered->used != 0 ||
         (found != Presence::kEmpty && remembered->presence == Presence::kData);
}

bool StorageHosts::apart(const Service& a, const Service& b) const {
  const auto confined = [&](const Service& one) {
    return !one.doc->spec.constraints.empty() && one.needs->copies.count < 2 &&
           one.needs->copies.project.empty() && !allowed(one).empty();
  };
  return confined(a) && confined(b) && intersect(allowed(a), allowed(b)).empty();
}

StorageHosts::Set StorageHosts::of_others(const Service& service, const StorageItem& item) const {
  const auto writes = [&](const Service& one) {
    return std::ranges::any_of(one.needs->items, [&](const StorageNeed& need) {
      return need.data && need.writes && need.item == item;
    });
  };
  if (service.doc->spec.constraints.empty() || !writes(service)) return {};
  const auto [known, fresh] = of_others_.try_emplace(&item);
  if (!fresh) return known->second;
  std::set<uint32_t> out;
  for (const Service& other : view_.services)
    if (writes(other) && apart(service, other))
      out.insert(allowed(other).begin(), allowed(other).end());
  return known->second = {out.begin(), out.end()};
}

StorageHosts::Set StorageHosts::holders(const Service& service, const StorageItem& item) const {
  const Set foreign = of_others(service, item);
  return where([&](uint32_t host) {
    if (contains(foreign, host) || !holds(service, item, host) ||
        outdated(*service.doc, item, host))
      return false;
    const auto next = successors_[host];
    return !next || !holds(service, item, *next);
  });
}

bool StorageHosts::has_own(const Service& service, const StorageNeed& need) const {
  const auto host = find(need.host);
  return host && holds(service, need.item, *host) && !shared(service, need.item);
}

StorageHosts::Set StorageHosts::last_home(const StorageItem& item, const Set& holders) const {
  uint64_t latest = 0;
  for (const uint32_t host : holders) latest = std::max(latest, used(item, host));
  Set out = holders;
  std::erase_if(out, [&](uint32_t host) { return used(item, host) != latest; });
  return out;
}

StorageHosts::Set StorageHosts::having(const Service& service, const StorageItem& item,
                                       Presence wanted) const {
  const std::vector<Presence>& all = presences(service, item);
  return where(
      [&](uint32_t host) { return all[host] == wanted && view_.hosts[host].node != nullptr; });
}

bool StorageHosts::shared(const Service& service, const StorageItem& item) const {
  return !having(service, item, Presence::kShared).empty();
}

const StorageHosts::Set& StorageHosts::silent(const Service& service) const {
  if (const auto known = silent_.find(&service); known != silent_.end()) return known->second;
  return silent_[&service] = where([&](uint32_t host) {
           return std::ranges::any_of(service.needs->items, [&](const StorageNeed& need) {
             return presence(service, need.item, host) == Presence::kUnknown;
           });
         });
}

const std::string& StorageHosts::name(uint32_t host) const {
  const StorageView::Host& known = view_.hosts[host];
  return known.node != nullptr  ? known.node->name
         : known.doc != nullptr ? known.doc->name
                                : known.copies->name;
}

std::string StorageHosts::state(uint32_t host) const {
  if (present(host)) return {};
  if (successors_[host]) return "before its reinstall";
  return view_.hosts[host].node == nullptr ? "removed" : "down";
}

std::string StorageHosts::names(const Set& hosts) const {
  std::vector<std::string> words;
  for (const uint32_t host : hosts)
    words.push_back(name(host) + (present(host) ? "" : " (" + state(host) + ")"));
  std::ranges::sort(words);
  return listed(words);
}

}  // namespace kith
