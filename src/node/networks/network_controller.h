#pragma once

#include <set>
#include <string>
#include <vector>

#include "node/controller.h"
#include "node/networks/address_allocator.h"
#include "node/networks/floating_addresses.h"
#include "node/networks/host_networks.h"
#include "node/networks/name_service.h"
#include "node/networks/overlay_feed.h"
#include "node/networks/traffic_planner.h"

namespace kith {

/// Overlay networks: what should be on this host, and what is.
class NetworkController final : public Controller {
 public:
  NetworkController(Context& ctx, LocalTasks& tasks);

  void handle(const OverlayEvent& event, Now now);
  uint64_t attach(std::vector<AttachWish> wishes, Now now) {
    return addresses_.attach(std::move(wishes), now);
  }
  [[nodiscard]] std::optional<uint32_t> index() const { return addresses_.index(); }
  [[nodiscard]] const NameService& names() const { return names_; }
  [[nodiscard]] std::vector<NetworkEntry> networks() const;

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void host_event(HostEvent& event, Now now) override;
  void before_pass(Now now) override;
  void reconcile(Now now) override;
  void advance(Now now) override { addresses_.settle_attaching(now); }
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] Result<bool> prepare_start(StartTask& start) override;
  [[nodiscard]] bool inventory_listed(Now now) const override;
  [[nodiscard]] bool hands_over() const override { return floating_.hands_over(); }
  void describe(NodeInfo& info) override;
  void describe_failover(FailoverInput& input) const override { traffic_.describe_failover(input); }
  void describe_drafting(Drafting& host) const override;
  void report(StatusReport& report) const override;

 private:
  void name_attachments(std::vector<Attachment>& attachments, const std::string& service) const;
  void name_the_adopted();
  void remember_addresses(const ServiceDoc& removed);
  void keep_older_mtus(Now now);
  void keep_names(ContainerRecord& record) const;
  void publish_containers(Now now);
  [[nodiscard]] bool prepare_networks(Now now);
  void look_at_overlay(const OverlayView& view);
  void look_at_lans();
  [[nodiscard]] std::set<Ipv4> settle_confining();
  [[nodiscard]] bool ports_served() const;

  Context& ctx_;
  LocalTasks& tasks_;
  HostNetworks host_;
  HostOverlay overlay_told_;
  AddressAllocator addresses_;
  TrafficPlanner traffic_;
  NameService names_;
  OverlayFeed overlay_feed_;
  FloatingAddresses floating_;
  FormerAddresses former_;
  Instant keep_mtus_at_ = Instant::min();
  bool lans_dirty_ = true;
  std::optional<std::vector<LanNetwork>> lans_told_;
  std::vector<ContainerInfo> unnamed_;  ///< as the engine listed them: on networks not known here
  /// By task: the addresses of confined tasks, from before their records have them.
  std::map<std::string, std::set<Ipv4>> confining_;
  bool addresses_lead_ = true;
  std::set<std::string> networks_needed_;  ///< as of the last look
  bool overlay_dirty_ = true;  ///< what the host was told of networks, paths and traffic may be old
};

}  // namespace kith
