#include "projects/takeover_checks.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "failover/storage_groups.h"
#include "projects/device_check.h"
#include "state/host_facts.h"

namespace kith {
namespace {

bool container_is_live(const StorageUser& container) {
  return container.state == "running" || container.state == "paused" ||
         container.state == "restarting";
}

bool travels_along(const ProjectNeeds& needs, const StorageUser& container) {
  return needs.companions.contains(container.service);
}

/// Without it, names resolve to containers instead of virtual IPs, but no port is published.
bool needs_nftables(const ProjectNeeds& needs) {
  return std::ranges::any_of(needs.specs, [](const ServiceSpec& spec) {
    return !std::ranges::all_of(spec.ports, &PortSpec::host_mode);
  });
}

class TakeoverCheck {
 public:
  TakeoverCheck(const ProjectNeeds& needs, const CheckedHost& primary, const CheckedHost& standby)
      : needs_(needs), primary_(primary), standby_(standby) {}

  Objections run() {
    out_ = check_data_users(needs_, standby_);
    check_kernel(primary_);
    check_kernel(standby_);
    // An agent before 0.4.0 has no facts, and an upgrade must not end the protection.
    if (!primary_.answer.host || !standby_.answer.host) return std::move(out_);
    for (const auto& [name, subnet] : needs_.overlays) check_overlay(name, subnet);
    for (const ServiceSpec& spec : needs_.specs) {
      for (const NetworkRef& network : spec.networks) check_local_network(spec, network);
      for (const PortSpec& port : spec.ports) check_port(spec, port);
      check_devices(spec);
    }
    return std::move(out_);
  }

 private:
  void object(const char* code, const CheckedHost& host, const std::string& text) {
    if (std::ranges::count(out_, text, &Objection::text) == 0)
      out_.push_back({code, text, false, host.name});
  }

  static const HostFacts::Network* network_on(const CheckedHost& host, const std::string& name) {
    const auto& networks = host.answer.host->networks;
    return networks.contains(name) ? &networks.at(name) : nullptr;
  }

  void check_kernel(const CheckedHost& host) {
    if (host.answer.host && !host.answer.host->nftables_fault.empty() && needs_nftables(needs_))
      object("no_nftables", host,
             "kith cannot publish ports on " + host.name +
                 ", because nftables does not work there (" + host.answer.host->nftables_fault +
                 "). Use a kernel that has it, or `network_mode: host`");
  }

  void check_devices(const ServiceSpec& spec) {
    const std::optional<HostDevices>& here = primary_.answer.host->devices;
    const std::optional<HostDevices>& there = standby_.answer.host->devices;
    if (!there) return;
    if (const std::string why =
            device_obstacle(spec.name, device_requests(spec.labels), here ? here->gpu_vendor : "",
                            standby_.name, *there);
        !why.empty())
      object(kDeviceMissing, standby_, why);
  }

  void check_overlay(const std::string& name, const Ipv4Prefix& subnet) {
    // After a boot, a host lists kith's own bridges until its agent has taken them back from
    // Docker.
    for (const HostRoute& route : standby_.routes)
      if (subnet.overlaps(route.prefix) && !route.device.starts_with("kbr"))
        object("subnet_taken", standby_,
               "the subnet " + subnet.text() + " of network " + name + " overlaps " +
                   route.prefix.text() + " (" + route.device + ") on " + standby_.name +
                   ". Remove that network or route there");
  }

  /// A task goes by its service's name, which is the same on each host.
  [[nodiscard]] std::set<std::string> neighbours(const CheckedHost& host,
                                                 const std::string& name) const {
    std::set<std::string> out;
    const HostFacts::Network* network = network_on(host, name);
    for (const StorageUser& one : host.answer.users) {
      const bool replaced = &host == &primary_ && one.project == needs_.name;
      if (network != nullptr && network->containers.contains(one.name) && container_is_live(one) &&
          !travels_along(needs_, one) && !replaced)
        out.insert(one.service.empty() ? one.name : one.service);
    }
    return out;
  }

  void check_neighbours(const std::string& name) {
    constexpr size_t kMaxNamed = 5;
    std::vector<std::string> left;
    std::ranges::set_difference(neighbours(primary_, name), neighbours(standby_, name),
                                std::back_inserter(left));
    if (left.empty()) return;
    if (const size_t count = left.size(); count > kMaxNamed + 1) {
      left.resize(kMaxNamed);
      left.push_back(std::to_string(count - kMaxNamed) + " more");
    }
    object("neighbour_stays", primary_,
           needs_.name + " shares the bridge network " + name + " with " + listed(left) +
               ", which would stay on " + primary_.name +
               " in a failover. Put them into one Compose project, run the same containers on " +
               standby_.name + ", or replace " + name +
               " with an overlay network and protect each project");
  }

  void check_local_network(const ServiceSpec& spec, const NetworkRef& ref) {
    const std::string& name = ref.target;
    const HostFacts::Network* here = network_on(primary_, name);
    // Docker's default bridge resolves no names, and a macvlan network reaches the whole LAN.
    if (here == nullptr || here->of_kith || here->driver != "bridge" || name == "bridge") return;
    check_neighbours(name);
    const auto holds_address = [&](const Ipv4Prefix& subnet) {
      return subnet.contains(ref.address);
    };
    const HostFacts::Network* there = network_on(standby_, name);
    if (there == nullptr)
      return object(kNetworkMissing, standby_,
                    needs_.name + " uses network " + name + ", which " + standby_.name +
                        " lacks. Create it there with " + creation(name, *here));
    if (!ref.address.none() && std::ranges::none_of(there->subnets, holds_address))
      object("network_differs", standby_,
             spec.name + " has the address " + ref.address.text() + ", which is outside network " +
                 name + " on " + standby_.name + ". Run `docker network rm " + name + "` and " +
                 creation(name, *here) + " there");
    const std::set<std::string> others = neighbours(standby_, name);
    for (const std::string& alias : ref.aliases)
      if (others.contains(alias))
        object("name_taken", standby_,
               "a container on " + standby_.name + " already answers to " + alias + " on network " +
                   name + ". Stop it there with `docker stop " + alias + "`");
  }

  /// With the subnet only if an address needs it, because Docker may have given it to another
  /// network.
  [[nodiscard]] std::string creation(const std::string& name,
                                     const HostFacts::Network& model) const {
    std::string options;
    for (const ServiceSpec& spec : needs_.specs)
      for (const NetworkRef& ref : spec.networks)
        for (const Ipv4Prefix& subnet : model.subnets)
          if (ref.target == name && subnet.contains(ref.address))
            options = "--subnet " + subnet.text() + " ";
    return "`docker network create " + options + name + "`";
  }

  void check_port(const ServiceSpec& spec, const PortSpec& port) {
    // A floating address takes precedence over listeners. Once a port is in the routing mesh, the
    // hosts report its conflicts to the forecast.
    if (!port.host_mode && (!spec.floating.empty() || !needs_.planned)) return;
    const auto own_task = [&](const StorageUser& one) {
      return one.service == spec.name && container_is_live(one);
    };
    if (std::ranges::any_of(standby_.answer.users, own_task)) return;
    for (const HostFacts::Listener& one : standby_.answer.host->listeners) {
      const std::string address = one.address.text();
      const bool same_address = one.address.none() || port.addresses.empty() ||
                                std::ranges::count(port.addresses, address) +
                                        std::ranges::count(port.addresses, "0.0.0.0") !=
                                    0;
      // The mesh leaves single addresses to their listeners, such as systemd-resolved.
      if (one.protocol != port.protocol || one.port < port.published || one.port > port.last() ||
          !same_address || (!port.host_mode && !one.address.none()))
        continue;
      const std::string number = std::to_string(one.port);
      return object("port_taken", standby_,
                    spec.name + " publishes port " + number + "/" + port.protocol +
                        ", which a program uses on " + standby_.name +
                        ". Publish another port, or stop the program; `sudo ss -lnp --" +
                        port.protocol + " sport = " + number + "` there shows it");
    }
  }

  const ProjectNeeds& needs_;
  const CheckedHost& primary_;
  const CheckedHost& standby_;
  Objections out_;
};

}  // namespace

Objections check_takeover(const ProjectNeeds& needs, const CheckedHost& primary,
                          const CheckedHost& standby) {
  return TakeoverCheck(needs, primary, standby).run();
}

Objections check_data_users(const ProjectNeeds& needs, const CheckedHost& host) {
  Objections out;
  for (const StorageUser& one : host.answer.users) {
    if (!container_is_live(one) || travels_along(needs, one)) continue;
    std::vector<StorageItem> mounts = one.writes;
    // A reader outside kith only keeps its view of the old folder.
    if (!one.service.empty()) mounts.insert(mounts.end(), one.reads.begin(), one.reads.end());
    const auto used = std::ranges::find_if(
        mounts, [&](const StorageItem& item) { return covers(needs.copied, item); });
    if (used == mounts.end()) continue;
    out.push_back({"data_in_use",
                   "container " + one.name + " mounts " + used->text() + " on " + host.name +
                       ", so kith cannot put a copy into that place. " +
                       (one.service.empty() ? "Stop it there with `docker stop " + one.name +
                                                  "`, or make it a service of " + needs.name
                                            : "Remove that mount from " + one.service),
                   false, host.name});
  }
  return out;
}

Objections check_silence(const std::string& host, Instant answered, Instant awaited_since,
                         Instant now) {
  if (answered > now - kEvidenceLasts) return {};
  return {
      {kHostUnconfirmed,
       host +
           " has not reported its containers and networks. If that lasts, run `kith doctor` there",
       awaited_since > now - kEvidenceLasts, host}};
}

Objections check_lag(const std::string& standby, Duration lag, Duration interval) {
  if (lag <= std::max<Duration>(3 * interval, std::chrono::seconds(30))) return {};
  const Reason reason{ReasonCode::kStandbyLags, {}, standby, {" by " + span_text(lag)}};
  return {{std::string(reason.name()), reason.text(), false, standby}};
}

Objections check_services_exist(const std::string& project, const Protection& setting,
                                const std::set<std::string>& existing) {
  std::vector<std::string> missing = setting.services;
  std::erase_if(missing, [&](const std::string& name) { return existing.contains(name); });
  if (missing.empty()) return {};
  return {{"service_missing",
           project + " lacks " + listed(missing) +
               ", which its Compose file had at the last deployment. Run `kith deploy` in " +
               setting.directory}};
}

std::string deserted_home(const Protection& setting, const std::string& primary,
                          const std::vector<std::string>& standbys) {
  if (!setting.home.empty()) return setting.home == primary ? "" : setting.home;
  // A setting of 0.3.0 names only the first standby.
  return primary == setting.standby && standbys.size() == 1 ? standbys.front() : "";
}

std::string away_warning(const std::string& project, const std::string& primary,
                         const std::string& home) {
  return project + " runs on " + primary + ", away from its home " + home +
         ". Scripts and backup jobs on " + home +
         " no longer find its data. Bring it back with `kith move --stack " + project + " " + home +
         "`, or keep it there with `kith move --stack --home " + project + " " + primary + "`";
}

}  // namespace kith
