#include "overlay/dns/dns_zone.h"

#include <functional>
#include <span>

#include <doctest/doctest.h>

#include "base/rng.h"
#include "dns_fixture.h"
#include "overlay/dns/dns_message.h"

using namespace kith;
using namespace kith::dns_fixture;

namespace dns_zone_test {
namespace {

NodeId node(uint8_t number) {
  NodeId id;
  id.key[0] = number;
  return id;
}

DnsContainer task(const std::string& service, const std::string& slot, uint8_t host,
                  std::vector<DnsEndpoint> endpoints, DnsState state = DnsState::kServing) {
  const std::string id = service + slot + "x" + std::to_string(host);
  return {
      id, service + "." + slot + "." + id, service, slot, node(host), state, std::move(endpoints)};
}

DnsContainer alone(const std::string& name, uint8_t host, std::vector<DnsEndpoint> endpoints) {
  return {"id-" + name, name, "", "", node(host), DnsState::kServing, std::move(endpoints)};
}

DnsEndpoint on(const std::string& network, std::string_view address,
               std::vector<std::string> aliases = {}) {
  return {network, address.empty() ? Ipv4{} : ip(address), std::move(aliases)};
}

/// Two networks, app (10.1.0.0/16) and back (10.2.0.0/16, internal). web has an address of its own
/// on app, db none on both, and two hosts.
struct Shop {
  DnsZone zone;
  Shop() {
    zone.put(DnsNetwork{"n-app", "app", Ipv4Prefix{ip("10.1.0.0"), 16}, false});
    zone.put(DnsNetwork{"n-back", "back", Ipv4Prefix{ip("10.2.0.0"), 16}, true});
    zone.put(DnsService{"web", {on("n-app", "10.1.255.1", {"www", "shared"})}});
    zone.put(DnsService{"db", {on("n-app", "", {"sql"}), on("n-back", "", {"shared"})}});
    zone.put(task("web", "1", 1, {on("n-app", "10.1.1.1")}));
    zone.put(task("web", "2", 2, {on("n-app", "10.1.2.1")}));
    zone.put(task("db", "1", 1, {on("n-app", "10.1.1.2"), on("n-back", "10.2.1.2")}));
    zone.put(task("db", "2", 2, {on("n-app", "10.1.2.2"), on("n-back", "10.2.2.2")}));
    zone.put(alone("tool", 1, {on("n-app", "10.1.1.9", {"hammer"})}));
    zone.put(alone("vault", 2, {on("n-back", "10.2.2.9")}));
  }
  /// As `kind: addresses`, asked by the container of this address.
  std::string ask(std::string_view client, std::string_view name, bool pointer = false) const {
    const DnsFinding found = zone.find(ip(client), name, pointer);
    constexpr const char* kWhat[] = {"", "NXDOMAIN", "elsewhere", "closed", "stranger"};
    std::string out = kWhat[found.what];
    for (const Ipv4 address : found.addresses) out += (out.empty() ? "" : " ") + address.text();
    return out + found.pointer;
  }
};

}  // namespace

TEST_CASE("dns: a name on two networks resolves to the encrypted one") {
  Shop shop;
  CHECK(shop.ask("10.1.1.2", "db.2.db2x2") == "10.1.2.2");
  shop.zone.put(DnsNetwork{"n-back", "back", Ipv4Prefix{ip("10.2.0.0"), 16}, true, false, true});
  CHECK(shop.ask("10.1.1.2", "db.2.db2x2") == "10.2.2.2");
  CHECK(shop.ask("10.1.1.2", "web") == "10.1.255.1");
}

TEST_CASE("dns: the only replica of a service resolves its service to itself") {
  Shop shop;
  shop.zone.put(DnsService{.name = "Queue",
                           .endpoints = {on("n-app", "10.1.255.2", {"broker", "shared"})},
                           .single = true});
  // Two tasks, as during a start-first update.
  shop.zone.put(task("Queue", "1", 1, {on("n-app", "10.1.1.3")}));
  shop.zone.put(task("Queue", "1", 2, {on("n-app", "10.1.2.3")}, DnsState::kStarting));
  for (const char* name : {"queue", "broker", "broker.app"}) {
    CHECK(shop.ask("10.1.1.3", name) == "10.1.1.3");
    CHECK(shop.ask("10.1.2.3", name) == "10.1.2.3");
    CHECK(shop.ask("10.1.1.1", name) == "10.1.255.2");
  }
  CHECK(shop.ask("10.1.1.3", "web") == "10.1.255.1");
  CHECK(shop.ask("10.1.1.3", "shared") == "10.1.255.1 10.1.255.2");
  CHECK(shop.ask("10.1.1.1", "web") == "10.1.255.1");
}

TEST_CASE("dns: every form of a name, on its network") {
  const Shop shop;
  struct Row {
    const char* client;
    const char* name;
    const char* answer;
  };
  const char* tool = "10.1.1.9";   // on app alone
  const char* vault = "10.2.2.9";  // on back alone
  const char* both = "10.1.1.2";   // db.1: app, then back
  for (const Row& row : {
           Row{tool, "web", "10.1.255.1"},
           {tool, "tasks.web", "10.1.1.1 10.1.2.1"},
           {tool, "2.web", "10.1.2.1"},
           {tool, "web.app", "10.1.255.1"},
           {tool, "tasks.web.app", "10.1.1.1 10.1.2.1"},
           {tool, "1.web.app", "10.1.1.1"},
           {tool, "www", "10.1.255.1"},
           {tool, "tasks.www", "10.1.1.1 10.1.2.1"},
           {tool, "db", "10.1.1.2 10.1.2.2"},
           {tool, "sql", "10.1.1.2 10.1.2.2"},
           {tool, "tool", "10.1.1.9"},
           {tool, "hammer", "10.1.1.9"},
           {tool, "hammer.app", "10.1.1.9"},
           {tool, "web.1.web1x1", "10.1.1.1"},
           {tool, "web.1.web1x1.app", "10.1.1.1"},
           // No such slot is for us to say; no such name is not.
           {tool, "3.web", "NXDOMAIN"},
           {tool, "x.web", "elsewhere"},
           {tool, "tasks.tool", "elsewhere"},
           {tool, "nas", "elsewhere"},
           {tool, "web.back", "elsewhere"},
           {tool, "app", "elsewhere"},
           {tool, "", "elsewhere"},
           // Another network's names are as if they were not.
           {tool, "vault", "elsewhere"},
           {vault, "vault", "10.2.2.9"},
           {vault, "db", "10.2.1.2 10.2.2.2"},
           {vault, "db.back", "10.2.1.2 10.2.2.2"},
           {vault, "web", "closed"},
           {vault, "example.com", "closed"},
           // On two networks: the first that knows the name.
           {both, "db", "10.1.1.2 10.1.2.2"},
           {both, "db.back", "10.2.1.2 10.2.2.2"},
           {both, "vault", "10.2.2.9"},
           {both, "shared", "10.1.255.1"},
           {vault, "shared", "10.2.1.2 10.2.2.2"},
           {both, "example.com", "elsewhere"},
           // Who is not known yet sees the network that its address is in.
           {"10.1.77.7", "web", "10.1.255.1"},
           {"10.2.77.7", "vault", "10.2.2.9"},
           {"10.9.0.1", "web", "stranger"},
       }) {
    CAPTURE(row.client);
    CAPTURE(row.name);
    CHECK(shop.ask(row.client, row.name) == row.answer);
  }
}

TEST_CASE("dns: addresses have names, on the asker's networks") {
  const Shop shop;
  struct Row {
    const char* address;
    const char* answer;
  };
  for (const Row& row : {Row{"10.1.1.1", "web.1.web1x1.app"}, Row{"10.1.255.1", "web.app"},
                         Row{"10.1.1.9", "tool.app"}, Row{"10.1.5.5", "NXDOMAIN"},
                         Row{"10.2.2.9", "NXDOMAIN"}, Row{"192.0.2.1", "elsewhere"}}) {
    CAPTURE(row.address);
    CHECK(shop.ask("10.1.1.9", dns_reverse_name(ip(row.address)), true) == row.answer);
  }
  CHECK(shop.ask("10.1.1.9", dns_reverse_name(ip("10.1.1.1")), false).empty());
}

TEST_CASE("dns: a service prefers healthy tasks, and a slot resolves while its task runs") {
  for (const DnsState state :
       {DnsState::kStarting, DnsState::kUnhealthy, DnsState::kStopping, DnsState::kEnded}) {
    Shop shop;
    shop.zone.put(task("db", "1", 1, {on("n-app", "10.1.1.2")}, state));
    CHECK(shop.ask("10.1.1.9", "db") == "10.1.2.2");
    const bool starting = state == DnsState::kStarting;
    CHECK(shop.ask("10.1.1.9", "1.db") ==
          (starting || state == DnsState::kUnhealthy ? "10.1.1.2" : ""));
    shop.zone.put(task("db", "2", 2, {on("n-app", "10.1.2.2")}, state));
    CHECK(shop.ask("10.1.1.9", "db") == (starting ? "10.1.1.2 10.1.2.2" : ""));
    CHECK(shop.ask("10.1.1.9", "tasks.db").empty());
    shop.zone.put(task("web", "1", 1, {on("n-app", "10.1.1.1")}, state));
    CHECK(shop.ask("10.1.1.9", "web") == "10.1.255.1");
    CHECK(shop.ask("10.1.1.9", "tasks.web") == "10.1.2.1");
    // Who does not serve still asks.
    CHECK(shop.ask("10.1.1.1", "tool") == "10.1.1.9");
  }
}

TEST_CASE(
    "dns: a suspect host's replicas are left out, unless no other is left; a gone one's always") {
  Shop shop;
  shop.zone.set_host(node(2), DnsHost::kSuspect);
  CHECK(shop.ask("10.1.1.9", "tasks.web") == "10.1.1.1");
  CHECK(shop.ask("10.1.1.9", "2.web") == "10.1.2.1");
  shop.zone.set_host(node(1), DnsHost::kSuspect);
  CHECK(shop.ask("10.1.1.9", "tasks.web") == "10.1.1.1 10.1.2.1");
  shop.zone.set_host(node(2), DnsHost::kGone);
  CHECK(shop.ask("10.1.1.9", "tasks.web") == "10.1.1.1");
  CHECK(shop.ask("10.1.1.9", "2.web").empty());
  CHECK(shop.ask("10.2.2.9", "vault").empty());
  shop.zone.set_host(node(1), DnsHost::kGone);
  CHECK(shop.ask("10.1.1.9", "tasks.web").empty());
  shop.zone.set_host(node(1), DnsHost::kPresent);
  shop.zone.set_host(node(2), DnsHost::kPresent);
  CHECK(shop.ask("10.1.1.9", "tasks.web") == "10.1.1.1 10.1.2.1");
}

TEST_CASE("dns: a service's name goes before an alias or a container of that name") {
  Shop shop;
  shop.zone.put(alone("web", 1, {on("n-app", "10.1.1.50", {"db"})}));
  CHECK(shop.ask("10.1.1.9", "web") == "10.1.255.1");
  CHECK(shop.ask("10.1.1.9", "db") == "10.1.1.2 10.1.2.2");
  shop.zone.put(alone("other", 1, {on("n-app", "10.1.1.51", {"www"})}));
  CHECK(shop.ask("10.1.1.9", "www") == "10.1.1.51 10.1.255.1");
  shop.zone.drop_service("web");
  CHECK(shop.ask("10.1.1.9", "web") == "10.1.1.50");
}

TEST_CASE("dns: names count without regard to case") {
  Shop shop;
  shop.zone.put(DnsService{"Shop", {on("n-app", "10.1.255.9", {"TILL"})}});
  shop.zone.put(task("Shop", "1", 1, {on("n-app", "10.1.1.20")}));
  for (const char* name : {"shop", "till", "shop.app"})
    CHECK(shop.ask("10.1.1.9", name) == "10.1.255.9");
  CHECK(shop.ask("10.1.1.9", "tasks.shop") == "10.1.1.20");
  CHECK(dns_lower("WeB-1.Ö") == "web-1.Ö");
}

TEST_CASE("dns: what is dropped is forgotten everywhere") {
  Shop shop;
  shop.zone.drop_container("web1x1");
  CHECK(shop.ask("10.1.1.9", "tasks.web") == "10.1.2.1");
  CHECK(shop.ask("10.1.1.9", "1.web") == "NXDOMAIN");
  CHECK(shop.ask("10.1.1.9", "web.1.web1x1") == "elsewhere");
  CHECK(shop.ask("10.1.1.9", dns_reverse_name(ip("10.1.1.1")), true) == "NXDOMAIN");
  shop.zone.drop_service("web");
  CHECK(shop.ask("10.1.1.9", "web") == "elsewhere");
  CHECK(shop.ask("10.1.1.9", "tasks.web") == "elsewhere");
  shop.zone.drop_network("n-app");
  CHECK(shop.ask("10.1.1.2", "db") == "10.2.1.2 10.2.2.2");
  CHECK(shop.ask("10.1.77.7", "db") == "stranger");
}

TEST_CASE("dns: of two containers at one address, the one that has ended does not ask") {
  Shop shop;
  DnsContainer old = alone("old", 1, {on("n-app", "10.1.1.9"), on("n-back", "10.2.1.9")});
  old.state = DnsState::kEnded;
  shop.zone.put(old);
  CHECK(shop.ask("10.1.1.9", "vault") == "elsewhere");
  CHECK(shop.ask("10.1.1.9", dns_reverse_name(ip("10.1.1.9")), true) == "tool.app");
}

TEST_CASE("dns: the same records give the same answers, in whatever order they came and changed") {
  const std::vector<std::string> names = {"web",  "db",    "www",     "sql",  "shared", "tasks.web",
                                          "1.db", "2.web", "web.app", "tool", "hammer", "vault"};
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    Rng rng(seed);
    Shop changed;
    const Shop fresh;
    for (int step = 0; step < 60; ++step) {
      const std::string slot = std::to_string(1 + rng.below(2));
      const std::string service = rng.chance(1, 2) ? "web" : "db";
      switch (rng.below(5)) {
        case 0:
          changed.zone.drop_container(service + slot + "x" + slot);
          break;
        case 1:
          changed.zone.put(task(service, slot, slot == "1" ? 1 : 2,
                                {on("n-app", "10.1.9." + std::to_string(rng.below(4)), {"www"})},
                                static_cast<DnsState>(rng.below(5))));
          break;
        case 2:
          changed.zone.drop_service(service);
          break;
        case 3:
          changed.zone.put(DnsService{service, {on("n-back", "", {"sql", "tool"})}});
          break;
        default:
          changed.zone.put(alone("tool", 2, {on("n-back", "10.2.1.3", {"web"})}));
      }
    }
    // Back to what the shop is, in an order of its own.
    std::vector<std::function<void()>> puts = {
        [&] {
          changed.zone.put(DnsService{"web", {on("n-app", "10.1.255.1", {"www", "shared"})}});
        },
        [&] {
          changed.zone.put(
              DnsService{"db", {on("n-app", "", {"sql"}), on("n-back", "", {"shared"})}});
        },
        [&] { changed.zone.put(task("web", "1", 1, {on("n-app", "10.1.1.1")})); },
        [&] { changed.zone.put(task("web", "2", 2, {on("n-app", "10.1.2.1")})); },
        [&] {
          changed.zone.put(task("db", "1", 1, {on("n-app", "10.1.1.2"), on("n-back", "10.2.1.2")}));
        },
        [&] {
          changed.zone.put(task("db", "2", 2, {on("n-app", "10.1.2.2"), on("n-back", "10.2.2.2")}));
        },
        [&] { changed.zone.put(alone("tool", 1, {on("n-app", "10.1.1.9", {"hammer"})})); },
    };
    rng.shuffle(std::span(puts));
    for (const auto& put : puts) put();
    for (const char* client : {"10.1.1.9", "10.2.2.9", "10.1.1.2"})
      for (const std::string& name : names) {
        CAPTURE(seed);
        CAPTURE(name);
        CHECK(changed.ask(client, name) == fresh.ask(client, name));
      }
    for (const char* address : {"10.1.1.1", "10.1.9.0", "10.1.9.1", "10.1.255.1", "10.2.1.3"})
      CHECK(changed.ask("10.1.1.2", dns_reverse_name(ip(address)), true) ==
            fresh.ask("10.1.1.2", dns_reverse_name(ip(address)), true));
  }
}

TEST_CASE("dns: why a name is answered as it is") {
  Shop shop;
  shop.zone.put(task("db", "3", 3, {on("n-app", "10.1.3.2")}, DnsState::kUnhealthy));
  shop.zone.put(task("db", "4", 2, {on("n-app", "10.1.2.7")}, DnsState::kEnded));
  shop.zone.set_host(node(2), DnsHost::kSuspect);

  const auto db = shop.zone.explain("db", "");
  REQUIRE(db.size() == 2);
  CHECK(db[0].network == "app");
  CHECK(db[0].meaning == "service db, by its tasks");
  REQUIRE(db[0].candidates.size() == 3);
  CHECK(db[0].candidates[0].slot == "db.1");
  CHECK(db[0].candidates[0].why == "serves");
  CHECK(db[0].candidates[0].answered);
  CHECK(db[0].candidates[1].why == "its host is suspect");
  CHECK(!db[0].candidates[1].answered);
  CHECK(db[0].candidates[2].why == "is not healthy");
  CHECK(shop.zone.explain("db", "back").size() == 1);
  CHECK(shop.zone.explain("nas", "").empty());

  const auto web = shop.zone.explain("www", "app");
  REQUIRE(web.size() == 1);
  CHECK(web[0].meaning == "service web, by its virtual IP 10.1.255.1");
  CHECK(web[0].addresses == std::vector<Ipv4>{ip("10.1.255.1")});
  CHECK(web[0].candidates[0].why == "is healthy; the virtual IP routes to it");
  CHECK(shop.zone.explain("7.web", "").at(0).meaning ==
        "a service has this name, but no such slot");
}

}  // namespace dns_zone_test
