#pragma once

// Several Alerters in virtual time, with their disks, the network between them, and the receivers.

#include <algorithm>
#include <functional>

#include <doctest/doctest.h>

#include "alerts/alerter.h"
#include "state/action_record.h"

namespace kith::alerts {

using namespace std::chrono_literals;

inline Fault fault_named(const std::string& key, Urgency urgency = Urgency::kLasting) {
  return {.key = key, .code = "broken", .title = key + " is broken", .urgency = urgency};
}

class World {
 public:
  struct Machine {
    Host host;
    std::optional<Alerter> agent = Alerter({});
    int side = 0;  ///< of a partition
    bool uplink = true;
    bool banned = false;  ///< by the receivers, which answer it with 403
    bool curl = true;
    bool disk_full = false;
    bool removed = false;
    int64_t clock_ms = 1'800'000'000'000;
    std::vector<Fault> faults = {};
    std::vector<Event> events = {};  ///< seen at one tick only
    Records disk = {};
    std::map<NodeId, int> versions = {};
    Record stored = {};
    std::vector<Request> under_way = {};
  };

  /// What a reverse proxy before the receivers serves.
  enum class Proxy : uint8_t { kAll, kOnlyItsPath, kNoServer };

  /// h0 is the first in rank.
  explicit World(uint8_t count) {
    std::vector<NodeId> ids;
    for (uint8_t i = 1; i <= count; ++i) ids.push_back({{i}});
    for (const NodeId& id : rank_hosts(kRecordName, ids))
      hosts.push_back({{id, "h" + std::to_string(hosts.size())}});
    run(1min);
  }

  void cut_power(size_t host) {
    hosts[host].agent.reset();
    hosts[host].under_way.clear();
  }
  void start(size_t host) {
    cut_power(host);
    hosts[host].agent.emplace(hosts[host].disk[hosts[host].host.id]);
  }
  void run(std::chrono::seconds time) {
    for (; time > 0s; --time) step();
  }
  void run_until(const std::function<bool()>& done) {
    for (int i = 0; i < 3600 && !done(); ++i) step();
    REQUIRE(done());
  }
  /// Without the cluster's name, and joined by `|`.
  [[nodiscard]] std::string titles(const std::string& receiver = "phone") {
    std::string out;
    for (const Message& one : got[receiver])
      out += (out.empty() ? "" : "|") + one.title.substr(one.title.find(' ') + 1);
    return out;
  }
  /// How often the receiver was sent each key.
  [[nodiscard]] std::map<std::string, int> keys(const std::string& receiver = "phone") {
    std::map<std::string, int> out;
    for (const Message& one : got[receiver])
      for (const Message::Item& item : one.items) ++out[item.id.key];
    return out;
  }
  [[nodiscard]] Delivery delivery(size_t host) const {
    const Machine& one = hosts[host];
    return delivery_to(receivers[0], one.disk, merged(one.disk), facts_of(one).site.hosts);
  }
  [[nodiscard]] int64_t now_ms() const { return hosts[0].clock_ms + seconds_ * 1000; }
  /// As the last host knows it.
  [[nodiscard]] Access access(size_t host) const {
    return access_of(hosts[host].host.id, receivers[0], hosts.back().disk);
  }

  std::vector<Machine> hosts;
  std::vector<Receiver> receivers = {{"phone"}};
  std::set<std::string> broken;  ///< receivers
  std::vector<Fault> faults;     ///< that every host sees
  std::vector<Event> events;
  Muted muted;
  std::map<std::string, std::vector<Message>> got;
  Proxy proxy = Proxy::kAll;
  int writes = 0;
  std::function<void(Facts&)> perceive;      ///< changes what a host sees at a tick
  std::function<void(const Message&)> sent;  ///< as it leaves a host, even if it will not arrive

 private:
  static bool connected(const Machine& a, const Machine& b) {
    return a.agent && b.agent && a.side == b.side;
  }

  [[nodiscard]] Facts facts_of(const Machine& self) const {
    Facts out{{"home", self.host.id, {}, receivers, muted}, self.disk, faults, events, self.curl};
    out.events.insert(out.events.end(), self.events.begin(), self.events.end());
    for (const Fault& own : self.faults) out.faults.emplace_back(own).local = true;
    for (const Machine& other : hosts) {
      if (other.removed) continue;
      const std::string& name = other.host.name;
      out.site.hosts.push_back({other.host.id, name, connected(self, other)});
      if (!connected(self, other))
        out.faults.push_back({"host/" + name, kHostDown, name + " is down", {}, name});
    }
    if (perceive) perceive(out);
    return out;
  }

  void sync(Machine& self) {
    for (const Machine& other : hosts)
      for (const auto& [id, version] : other.versions)
        if (connected(self, other) && version > self.versions[id]) {
          self.versions[id] = version;
          self.disk[id] = other.disk.at(id);
        }
  }

  void store(Machine& self) {
    if (self.disk_full || self.agent->record() == self.stored) return;
    self.stored = self.agent->record();
    const std::string body = to_json(self.stored);
    REQUIRE(body.size() <= kMaxActionBody);
    self.disk[self.host.id] = record_from_json(body);
    self.versions[self.host.id] = ++writes;
  }

  void step() {
    ++seconds_;
    for (size_t i = 0; i < hosts.size(); ++i) {
      Machine& self = hosts[i];
      const bool ticks = (seconds_ + i) % 5 == 0 || !self.events.empty();
      if (!self.agent || (!ticks && self.under_way.empty())) continue;
      const Now now{Instant(1s * seconds_), {self.clock_ms + seconds_ * 1000}};
      for (const Request& request : std::exchange(self.under_way, {})) {
        const bool reached = self.uplink && !broken.contains(request.to.name);
        if (reached &&
            (request.is_probe() ? proxy >= Proxy::kOnlyItsPath : proxy == Proxy::kNoServer)) {
          self.agent->answered(request, curl_outcome(request, 0, "502"), now);
          continue;
        }
        if (reached && !self.banned && !request.is_probe())
          got[request.to.name].push_back(request.message);
        const char* http = !reached ? "000" : self.banned ? "403" : "200";
        self.agent->answered(request, curl_outcome(request, reached ? 0 : 7, http), now);
      }
      if (ticks) {
        sync(self);
        self.under_way = self.agent->tick(facts_of(self), now);
        self.events.clear();
        for (const Request& request : self.under_way)
          if (sent && request.kind == Request::Kind::kMessage) sent(request.message);
      }
      store(self);
    }
  }

  int64_t seconds_ = 0;
};

}  // namespace kith::alerts
