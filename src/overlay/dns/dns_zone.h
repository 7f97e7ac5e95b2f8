#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/ipv4.h"

namespace kith {

/// On one network: where a container or a service is, and what else it is called there.
struct DnsEndpoint {
  std::string network;  ///< its id
  Ipv4 address;         ///< of a service: its own; none: those of its tasks
  std::vector<std::string> aliases;
};

struct DnsNetwork {
  std::string id;
  std::string name;
  Ipv4Prefix subnet;
  bool internal = false;  ///< leads nowhere else: nothing is forwarded for who is on no other
  bool nameless = false;  ///< nobody is found by name there
  bool encrypted = false;
};

struct DnsService {
  std::string name;
  std::vector<DnsEndpoint> endpoints;
  std::map<std::string, std::string> links = {};  ///< as in ServiceSpec, in small letters
  bool own_dns = false;
  bool confined = false;  ///< nothing is forwarded for it, although it is on the ingress
  bool single = false;    ///< it has one replica
};

enum class DnsState : uint8_t { kServing, kStarting, kUnhealthy, kStopping, kEnded };
enum class DnsHost : uint8_t { kPresent, kSuspect, kGone };

/// A service's task, or a container that stands alone.
struct DnsContainer {
  std::string id;       ///< whatever tells it from all others
  std::string name;     ///< as Docker has it
  std::string service;  ///< empty: it stands alone
  std::string slot;     ///< `2`; of a global service, the node's id
  NodeId node;
  DnsState state = DnsState::kServing;
  /// In the order in which the networks are asked. Those on networks that are not in the zone only
  /// tell who asks.
  std::vector<DnsEndpoint> endpoints;
  bool unconfirmed = false;  ///< see HostRecords::unconfirmed
};

/// All that was put into a zone.
struct DnsRecords {
  std::vector<DnsNetwork> networks;
  std::vector<DnsService> services;
  std::vector<DnsContainer> containers;
  std::map<NodeId, DnsHost> hosts;
  std::set<Ipv4> answering;
  std::set<Ipv4> with_own_dns;
};

/// What becomes of one question.
struct DnsFinding {
  enum What : uint8_t {
    kKnown,       ///< `addresses` or `pointer`; perhaps none
    kNoSuchName,  ///< ours to say
    kElsewhere,   ///< the host's resolvers may know
    kClosed,      ///< elsewhere, but who asks must not get there, or has servers of its own
    kStranger,    ///< who asks is on no network of ours
  };
  What what = kElsewhere;
  std::vector<Ipv4> addresses;  ///< ordered; each once
  std::string pointer;
};

/// Why a name is answered as it is, on one network.
struct DnsStory {
  struct Candidate {
    std::string container;
    std::string slot;  ///< of a service: `web.2`
    NodeId node;
    Ipv4 address;
    bool answered = false;
    std::string why;  ///< in words for people
  };
  std::string network;
  std::string meaning;  ///< `service web, by its own address`
  std::vector<Ipv4> addresses;
  std::vector<Candidate> candidates;
};

/// Who is called what, network by network, as Docker scopes it: a pure function of the records put
/// in, whatever their order. What is answered is worked out when it is asked.
class DnsZone {
 public:
  DnsZone() = default;
  explicit DnsZone(DnsRecords records);

  // Each replaces what was there under the same id or name. Names count without regard to case.
  void put(DnsNetwork network);
  void put(DnsService service);
  void put(DnsContainer container);
  void drop_network(const std::string& id);
  void drop_service(const std::string& name);
  void drop_container(const std::string& id);
  /// A host that was never named is present. Of one that is suspect, containers are answered only
  /// where no other is left; of one that is gone, only if they are `answering` too.
  void set_host(const NodeId& node, DnsHost state);
  /// As in Reachability.
  void set_answering(std::set<Ipv4> addresses) { replace(answering_, std::move(addresses)); }
  /// The addresses of this host's containers of no service that have DNS servers of their own.
  void set_with_own_dns(std::set<Ipv4> addresses) { replace(with_own_dns_, std::move(addresses)); }

  /// `name`: text, small letters, without a last dot. `pointer`: a PTR record is asked for.
  [[nodiscard]] DnsFinding find(Ipv4 client, std::string_view name, bool pointer) const;
  /// On every network, or only on the one of that name; none where the name means nothing.
  [[nodiscard]] std::vector<DnsStory> explain(std::string_view name,
                                              std::string_view network) const;

  [[nodiscard]] const std::map<std::string, DnsNetwork>& networks() const { return networks_; }
  [[nodiscard]] size_t services() const { return services_.size(); }
  [[nodiscard]] size_t containers() const { return containers_.size(); }
  [[nodiscard]] DnsRecords records() const;
  /// Grows whenever they may have changed.
  [[nodiscard]] uint64_t changes() const { return changes_; }

 private:
  template <class T>
  using ById = std::map<std::string, T, std::less<>>;
  /// What one name stands for on one network: ids in small letters, as the maps below have them.
  struct Holders {
    std::set<std::string> services;    ///< that have this name
    std::set<std::string> aliased;     ///< services that have this alias
    std::set<std::string> containers;  ///< by name or alias
    [[nodiscard]] bool empty() const {
      return services.empty() && aliased.empty() && containers.empty();
    }
  };
  /// What a name asked for comes to.
  struct Meaning {
    enum What : uint8_t { kNothing, kSomething, kNoSuchSlot } what = kNothing;
    std::set<std::string> services;    ///< by their own address where they have one
    std::set<std::string> tasks_of;    ///< always by their tasks
    std::set<std::string> containers;  ///< these alone
  };
  struct Client {
    bool known = false;
    std::vector<const DnsNetwork*> networks;
    const DnsService* service = nullptr;
    const DnsContainer* task = nullptr;  ///< set with `service`
  };

  void replace(std::set<Ipv4>& addresses, std::set<Ipv4> with);
  void index(const std::string& key, const DnsService& service, bool add);
  void index(const DnsContainer& container, bool add);
  void name(const std::string& network, std::string_view name, std::set<std::string> Holders::*as,
            const std::string& key, bool add);
  [[nodiscard]] Client client(Ipv4 address) const;
  [[nodiscard]] const DnsNetwork* network_at(Ipv4 address) const;
  [[nodiscard]] const Holders* holders(const DnsNetwork& network, std::string_view name) const;
  [[nodiscard]] Meaning mean(const DnsNetwork& network, std::string_view name) const;
  [[nodiscard]] Meaning mean_within(const DnsNetwork& network, std::string_view name) const;
  [[nodiscard]] Ipv4 own_address(const DnsNetwork& network, const std::string& service) const;
  /// Adds those in the first of the states up to `worst` that any of them is in.
  void gather(const DnsNetwork& network, const std::set<std::string>& containers, DnsState worst,
              std::set<Ipv4>& out) const;
  void gather_tasks(const DnsNetwork& network, const std::string& service, DnsState worst,
                    std::set<Ipv4>& out) const;
  [[nodiscard]] std::vector<Ipv4> addresses(const DnsNetwork& network,
                                            const Meaning& meaning) const;
  /// The only replica of a service resolves that service to itself, as under Compose, because a
  /// program cannot listen on a virtual IP. Null for any other client or name.
  [[nodiscard]] static const DnsEndpoint* itself(const Client& client, const DnsNetwork& network,
                                                 const Meaning& meaning);
  [[nodiscard]] std::string name_at(const DnsNetwork& network, Ipv4 address) const;
  [[nodiscard]] DnsFinding find_reverse(const Client& client, Ipv4 address, bool pointer) const;
  [[nodiscard]] DnsHost host(const NodeId& node) const;
  [[nodiscard]] DnsStory tell(const DnsNetwork& network, const Meaning& meaning) const;

  std::map<std::string, DnsNetwork> networks_;
  std::map<std::string, DnsService> services_;  // by name in small letters
  std::map<std::string, DnsContainer> containers_;
  std::map<NodeId, DnsHost> hosts_;
  std::set<Ipv4> answering_;
  std::set<Ipv4> with_own_dns_;
  ById<ById<Holders>> names_;          // by network id, by name
  ById<std::set<std::string>> tasks_;  // containers of a service
  std::map<Ipv4, std::set<std::string>> containers_at_;
  std::map<Ipv4, std::set<std::string>> services_at_;
  uint64_t changes_ = 0;
};

/// Null if there is none on that network.
[[nodiscard]] const DnsEndpoint* dns_endpoint_on(const std::vector<DnsEndpoint>& endpoints,
                                                 std::string_view network);

/// Small letters, as DNS compares names.
[[nodiscard]] std::string dns_lower(std::string_view text);

}  // namespace kith
