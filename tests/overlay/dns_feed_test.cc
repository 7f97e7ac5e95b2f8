#include "overlay/dns/dns_feed.h"

#include <algorithm>
#include <functional>

#include <doctest/doctest.h>

#include "base/rng.h"
#include "dns_fixture.h"
#include "seen.h"
#include "state/ingress.h"

using namespace kith;
using namespace kith::dns_fixture;

namespace dns_feed_test {
namespace {

NodeId node(uint8_t number) {
  NodeId id;
  id.key[0] = number;
  return id;
}

std::shared_ptr<const NetworkDoc> network(const std::string& name, const std::string& subnet,
                                          bool internal = false) {
  auto doc = std::make_shared<NetworkDoc>();
  doc->id = "id-of-" + name;
  doc->name = name;
  doc->subnet = Ipv4Prefix::parse(subnet).value();
  doc->internal = internal;
  return doc;
}

std::shared_ptr<const ServiceDoc> service(const std::string& name, bool dnsrr,
                                          std::vector<NetworkRef> networks) {
  auto doc = std::make_shared<ServiceDoc>();
  doc->id = "id-of-" + name;
  doc->name = doc->spec.name = name;
  doc->spec.dnsrr = dnsrr;
  doc->spec.networks = std::move(networks);
  return doc;
}

std::shared_ptr<TaskRecord> task(const std::string& of, uint32_t slot, uint8_t host,
                                 std::string_view address) {
  auto record = std::make_shared<TaskRecord>();
  record->id = of + std::to_string(slot) + "on" + std::to_string(host);
  record->slot = {of, slot, slot == 0 ? node(host) : NodeId{}};
  record->node = node(host);
  record->state = TaskState::kRunning;
  record->attachments = {{"id-of-app", ip(address), {}, {"alias"}}};
  return record;
}

Seen shop() {
  Seen view;
  view.networks["app"] = network("app", "10.192.0.0/16");
  view.networks["back"] = network("back", "10.193.0.0/16", true);
  view.services["web"] = service("web", true, {{"id-of-app", {"www"}}, {"bridge", {}}});
  view.services["db"] = service("db", false, {{"id-of-app", {}}});
  view.services["none"] = service("none", false, {});
  view.hosts[node(1)].liveness = Liveness::kAlive;
  view.hosts[node(2)].liveness = Liveness::kAlive;
  view.tasks = {task("db", 1, 1, "10.192.1.3"), task("web", 1, 1, "10.192.1.2"),
                task("web", 2, 2, "10.192.2.2")};
  auto alone = std::make_shared<ContainerRecord>();
  alone->node = node(1);
  alone->id = "0123456789abcdef0123";
  alone->name = "tool";
  alone->hostname = "hammer";
  alone->running = true;
  alone->attachments = {{"id-of-app", ip("10.192.1.9"), {}, {"saw"}}};
  view.containers = {alone};
  return view;
}

struct Fed {
  DnsZone zone;
  DnsFeed feed;
  Seen view = shop();
  Fed() { feed.update(view.at(), zone); }
  std::string ask(std::string_view name) const {
    const DnsFinding found = zone.find(ip("10.192.1.9"), name, false);
    std::string out = found.what == DnsFinding::kKnown        ? ""
                      : found.what == DnsFinding::kNoSuchName ? "NXDOMAIN"
                                                              : "elsewhere";
    for (const Ipv4 address : found.addresses) out += (out.empty() ? "" : " ") + address.text();
    return out;
  }
  /// Puts a changed copy of the task in its place.
  void change(size_t at, const std::function<void(TaskRecord&)>& change) {
    auto record = std::make_shared<TaskRecord>(*view.tasks[at]);
    change(*record);
    view.tasks[at] = record;
    feed.update(view.at(), zone);
  }
};

}  // namespace

TEST_CASE("dns: names follow from the records") {
  const Fed fed;
  for (const char* name : {"web", "www", "tasks.web"})
    CHECK(fed.ask(name) == "10.192.1.2 10.192.2.2");
  CHECK(fed.ask("2.web") == "10.192.2.2");
  CHECK(fed.ask("web.2.web2on2.app") == "10.192.2.2");
  for (const char* name : {"tool", "saw", "hammer", "0123456789ab"})
    CHECK(fed.ask(name) == "10.192.1.9");
  CHECK(fed.ask("none") == "elsewhere");
  CHECK(fed.ask("alias") == "elsewhere");
  CHECK(fed.ask("tasks.db") == "10.192.1.3");
}

TEST_CASE("dns: a service with an address of its own has it behind its name, where it leads") {
  Fed fed;
  const std::string own =
      service_addresses(*fed.view.networks["app"], fed.view.services).at("id-of-db").text();
  CHECK(own.starts_with("10.192.255."));
  CHECK(fed.ask("db") == own);
  CHECK(fed.ask("db.app") == own);
  fed.view.addresses_lead = false;
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("db") == "10.192.1.3");
  fed.view.addresses_lead = true;
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("db") == own);
}

TEST_CASE("dns: nobody is found by name on the network that ports lead into") {
  Fed fed;
  auto ingress = std::make_shared<NetworkDoc>(*network("ingress", "10.200.0.0/16"));
  ingress->id = kIngressId;
  fed.view.networks["ingress"] = ingress;
  auto db = std::make_shared<ServiceDoc>(*fed.view.services["db"]);
  db->spec.networks.push_back({std::string(kIngressId), {}});
  fed.view.services["db"] = db;
  fed.change(0, [](TaskRecord& task) {  // db.1
    task.attachments.push_back({std::string(kIngressId), ip("10.200.1.2"), {}, {}});
  });
  const auto what = [&](const char* from, const char* name) {
    return fed.zone.find(ip(from), name, true).what;
  };
  CHECK(what("10.200.1.77", "db") == DnsFinding::kElsewhere);
  CHECK(what("10.200.1.77", "2.1.200.10.in-addr.arpa") == DnsFinding::kNoSuchName);
  CHECK(what("10.200.1.2", "db") == DnsFinding::kKnown);  // its own network is asked all the same
  CHECK(fed.zone.explain("db", "").size() == 1);
}

TEST_CASE("dns: a host that lost its identity has its containers under the new one") {
  Fed fed;
  const auto old = fed.view.tasks[2];
  auto same = std::make_shared<TaskRecord>(*old);
  same->node = node(3);
  fed.view.hosts[node(3)].liveness = Liveness::kAlive;
  fed.view.tasks.push_back(same);
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("2.web") == "10.192.2.2");
  std::erase(fed.view.tasks, old);  // what it was called before is given up at last
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("2.web") == "10.192.2.2");
}

TEST_CASE("dns: a task is answered while it runs, is healthy, and is to go on") {
  struct Row {
    TaskState state;
    TaskState desired;
    Health health;
    const char* answer;
  };
  const char* both = "10.192.1.2 10.192.2.2";
  const char* other = "10.192.2.2";
  for (const Row& row : {Row{TaskState::kRunning, TaskState::kRunning, Health::kNone, both},
                         Row{TaskState::kRunning, TaskState::kRunning, Health::kHealthy, both},
                         Row{TaskState::kRunning, TaskState::kComplete, Health::kNone, both},
                         Row{TaskState::kRunning, TaskState::kRunning, Health::kStarting, other},
                         Row{TaskState::kRunning, TaskState::kRunning, Health::kUnhealthy, other},
                         Row{TaskState::kRunning, TaskState::kShutdown, Health::kHealthy, other},
                         Row{TaskState::kStarting, TaskState::kRunning, Health::kNone, other},
                         Row{TaskState::kComplete, TaskState::kRunning, Health::kNone, other},
                         Row{TaskState::kFailed, TaskState::kRunning, Health::kNone, other},
                         Row{TaskState::kShutdown, TaskState::kShutdown, Health::kNone, other}}) {
    Fed fed;
    fed.change(1, [&](TaskRecord& one) {
      one.state = row.state;
      one.desired = row.desired;
      one.health = row.health;
    });
    CHECK(fed.ask("web") == row.answer);
  }
  Fed fed;
  fed.change(1, [](TaskRecord& one) { one.attachments.clear(); });
  CHECK(fed.ask("web") == other);
}

TEST_CASE("dns: a global service's slots are its nodes") {
  Fed fed;
  fed.view.services["agent"] = service("agent", true, {{"id-of-app", {}}});
  fed.view.tasks.push_back(task("agent", 0, 2, "10.192.2.8"));
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask(node(2).docker_id() + ".agent") == "10.192.2.8");
}

TEST_CASE("dns: hosts that do not answer, and hosts that nobody knows") {
  Fed fed;
  fed.view.hosts[node(2)].liveness = Liveness::kSuspect;
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("web") == "10.192.1.2");
  CHECK(fed.ask("2.web") == "10.192.2.2");
  for (const Liveness gone : {Liveness::kDead, Liveness::kLeft}) {
    fed.view.hosts[node(2)].liveness = gone;
    fed.feed.update(fed.view.at(), fed.zone);
    CHECK(fed.ask("2.web").empty());
  }
  fed.view.hosts[node(2)].liveness = Liveness::kAlive;
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("2.web") == "10.192.2.2");
  fed.view.hosts.erase(node(2));
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("2.web").empty());
}

TEST_CASE("dns: a container that stops is forgotten, and comes back") {
  Fed fed;
  auto stopped = std::make_shared<ContainerRecord>(*fed.view.containers[0]);
  const auto runs = fed.view.containers[0];
  stopped->running = false;
  fed.view.containers[0] = stopped;
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("tool") == "elsewhere");
  fed.view.containers[0] = runs;
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("tool") == "10.192.1.9");
  fed.view.containers.clear();
  fed.feed.update(fed.view.at(), fed.zone);
  CHECK(fed.ask("tool") == "elsewhere");
}

TEST_CASE("dns: fed change by change, or all at once, a zone answers the same") {
  std::vector<std::string> names = {"web", "www", "db", "tasks.db", "tool", "saw", "hammer"};
  for (uint32_t slot = 1; slot <= 4; ++slot)
    for (const char* of : {"web", "db"}) names.push_back(std::to_string(slot) + "." + of);
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Rng rng(seed);
    Fed fed;
    for (int step = 0; step < 40; ++step) {
      Seen& view = fed.view;
      switch (rng.below(6)) {
        case 0:
          if (!view.tasks.empty())
            view.tasks.erase(view.tasks.begin() + static_cast<long>(rng.below(view.tasks.size())));
          break;
        case 1: {
          const auto host = static_cast<uint8_t>(1 + rng.below(3));
          auto fresh =
              task(rng.chance(1, 2) ? "web" : "db", static_cast<uint32_t>(1 + rng.below(4)), host,
                   "10.192." + std::to_string(host) + "." + std::to_string(1 + rng.below(5)));
          fresh->health = static_cast<Health>(rng.below(4));
          std::erase_if(view.tasks, [&](const auto& one) {
            return one->node == fresh->node && one->id == fresh->id;
          });
          view.tasks.push_back(fresh);
          break;
        }
        case 2:
          view.hosts[node(static_cast<uint8_t>(1 + rng.below(3)))].liveness =
              static_cast<Liveness>(rng.below(4));
          break;
        case 3:
          view.services["web"] = service(
              "web", rng.chance(1, 2), {{rng.chance(1, 2) ? "id-of-app" : "id-of-back", {"www"}}});
          break;
        case 4:
          view.services.erase("db");
          break;
        default:
          view.services["db"] = service("db", rng.chance(1, 2), {{"id-of-app", {"saw"}}});
      }
      fed.feed.update(view.at(), fed.zone);
    }
    Fed whole;
    whole.zone = DnsZone();
    whole.feed = DnsFeed();
    whole.view = fed.view;
    whole.feed.update(whole.view.at(), whole.zone);
    for (const std::string& name : names) {
      CAPTURE(seed);
      CAPTURE(name);
      CHECK(fed.ask(name) == whole.ask(name));
    }
  }
}

}  // namespace dns_feed_test
