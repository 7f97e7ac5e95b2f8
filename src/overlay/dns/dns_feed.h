#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "overlay/dns/dns_zone.h"
#include "overlay/plan/overlay_view.h"

namespace kith {

/// As the zone has it; nothing of one that has ended: it has no address any more.
[[nodiscard]] std::optional<DnsContainer> dns_container(const TaskRecord& task);
/// A container that stands alone answers for as long as it runs, whatever its health, as Docker has
/// it; also by its host name and the beginning of its id.
[[nodiscard]] std::optional<DnsContainer> dns_container(const ContainerRecord& container);

/// Keeps a zone true to the records: of each view, what is not as in the one before is put in.
class DnsFeed {
 public:
  /// The names of a task that follow from its service, such as its host name.
  using TaskNames = std::function<std::vector<std::string>(const TaskRecord&)>;

  explicit DnsFeed(TaskNames task_names = {}) : task_names_(std::move(task_names)) {}

  void update(const OverlayView& view, DnsZone& zone);

 private:
  void update_documents(const OverlayView& view, DnsZone& zone);
  void update_hosts(const OverlayView& view, DnsZone& zone);
  void update_records(const OverlayView& view, DnsZone& zone);

  void compare(const HostRecords& was, const HostRecords& is, DnsZone& zone) const;
  void put(const TaskRecord& task, const HostRecords& among, DnsZone& zone) const;

  TaskNames task_names_;
  std::set<std::string> changed_;  ///< services whose tasks may have other names now
  Networks networks_;
  Services services_;
  bool addresses_lead_ = true;
  std::map<std::string, DnsService> named_;  ///< as the zone has them, by name
  std::map<NodeId, DnsHost> hosts_;
  RecordsByHost records_;
};

}  // namespace kith
