#include "protected_host/standby_verdict.h"

#include <doctest/doctest.h>

#include "base/json.h"
#include "failover/part_fates.h"
#include "projects/hosts/unit_follower.h"

namespace kith::protected_host::standby_verdict_test {

using namespace std::chrono_literals;

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

Definition project_of(const std::string& name, const char* host_config = "{}") {
  const Json body = {{"Image", name},
                     {"Env", Json::array({"PASSWORD=sesame"})},
                     {"Cmd", Json::array({"serve", "sesame"})},
                     {"Labels", {{"traefik.enable", "true"}}},
                     {"HostConfig", Json::parse(host_config)}};
  return {.containers = {{.id = name, .name = name, .body = dump(body), .wanted = true}}};
}

void add_network(Definition& project, const std::string& name, const std::string& subnet) {
  project.containers.at(0).networks.insert(name);
  project.networks[name] = dump({{"Name", name},
                                 {"Driver", "bridge"},
                                 {"IPAM", {{"Config", Json::array({Json{{"Subnet", subnet}}})}}}});
}

/// The standby nuc, whose Docker refuses each request that has `refused` in it.
struct Nuc {
  Nuc() {
    sight.docker.host = {.version = "28.5.2", .runtime = "runc", .runtimes = {"runc"}};
    copy("wiki", project_of("wiki"));
  }

  void copy(const std::string& name, const Definition& definition) {
    unit.projects[name] = definition.summary();
    copies[standby_copy_of(unit.definition(name))] = definition;
  }
  void answer(const Look& look) {
    for (const PathQuestion& one : look.paths)
      sight.paths[one].kind =
          paths.contains(one.path) ? PathFacts::Kind::kOther : PathFacts::Kind::kMissing;
    for (const StorageItem& item : look.definitions)
      sight.definitions.insert_or_assign(item, copies.contains(item)
                                                   ? Result<Definition>(copies.at(item))
                                                   : fail(ErrorCode::kNotFound, "no such file"));
    for (const UnitImage& image : look.images) sight.images[image.key] = true;
    for (const std::string& address : look.addresses) sight.addresses[address] = false;
    sight.plugins = plugins;
    if (look.devices) sight.devices = devices;
    sight.listeners = listeners;
  }
  template <class Work>
  auto ask(Work work) {
    orders.units[unit.name] = {.goal = UnitOrder::Goal::kStandBy,
                               .unit = std::make_shared<const HostUnit>(unit),
                               .runs_on = "nas",
                               .floating = {*Ipv4::parse("192.168.1.50")}};
    sight.forget_answers();
    while (true) {
      Step step(sight, now);
      auto out = work(step);
      if (!step.asks()) return out;
      answer(std::get<Look>(std::move(step).finish().back()));
    }
  }
  /// Gives the trials that are due.
  std::set<Trial> pass() {
    StandbyVerdict verdict =
        ask([&](Step& step) { return standby_verdict(step, orders, orders.units.at(unit.name)); });
    published = published_verdicts(orders, {.unfit = verdict.unfit, .accepted = verdict.accepted},
                                   published);
    return verdict.trials;
  }
  void perform(const std::set<Trial>& trials) {
    TrialAnswers answers;
    for (const Trial& one : trials) answers[one] = has(one.request, refused) ? "no " + refused : "";
    sight.trials.note(answers, now.mono);
  }
  /// After a rehearsal.
  std::string verdict(const std::string& project) {
    perform(pass());
    CHECK(pass().empty());
    return state(project);
  }
  [[nodiscard]] std::string state(const std::string& project) const {
    const auto at = published.find(unit.definition(project));
    return at == published.end() ? "accepted" : at->second == kNoVerdict ? "not yet" : at->second;
  }
  Verdicts plan(const std::map<std::string, Definition>& projects) {
    const auto request = rehearsal_request_from(to_json(RehearsalRequest{unit.name, {}, projects}));
    REQUIRE(request);
    const auto judge = [&](Step& step) { return plan_verdict(step, orders, *request); };
    perform(ask(judge).trials);
    return ask(judge).verdicts;
  }

  HostUnit unit{.name = "host-nas", .anchored = true};
  HostOrders orders{"nuc", "/var/lib/docker", 1};
  Sight sight;
  Now now{Instant(1h), {}};
  std::map<StorageItem, Definition> copies;
  std::set<std::string> paths;
  std::set<std::string> plugins;
  HostDevices devices{.has_cdi = true};
  std::vector<HostFacts::Listener> listeners;
  std::string refused = "kata";
  UnfitProjects published;
};

TEST_CASE_FIXTURE(Nuc, "verdict: no answer is no acceptance, and an idle standby makes no trial") {
  copy("blog", project_of("blog", R"({"PortBindings": {"80/tcp": [{"HostPort": "81"}]}})"));
  unit.projects["new"] = {.containers = {"new"}, .runs = true};
  const std::set<Trial> trials = pass();
  CHECK(trials.size() == 1);
  CHECK(state("wiki") == "not yet");
  CHECK(verdict("wiki") == "accepted");
  CHECK(state("blog") == "accepted");
  CHECK(state("new") == "not yet");

  now.mono += 24h;
  Definition updated = project_of("wiki-2");
  copy("wiki", updated);
  CHECK(pass().empty());
  CHECK(state("wiki") == "accepted");

  SUBCASE("another setting") {
    copy("wiki", project_of("wiki", R"({"FromANewerDocker": 1})"));
    CHECK(has(pass().begin()->request, "FromANewerDocker"));
  }
  SUBCASE("a restart of Docker") {
    ++orders.docker_starts;
  }
  SUBCASE("another plugin") {
    plugins = {"loki"};
  }
  CHECK(pass().size() == 1);
  CHECK(state("wiki") == "not yet");
}

TEST_CASE_FIXTURE(Nuc, "verdict: Docker's refusal stands until it accepts the project") {
  copy("box", project_of("box", R"({"Runtime": "kata"})"));
  copy("sidecar", project_of("sidecar"));
  copies.at(standby_copy_of(unit.definition("sidecar"))).containers.at(0).partners = {"box"};
  const std::string refusal = verdict("box");
  CHECK(has(refusal, "Docker on nuc refuses container box: no kata. Install the runtime kata"));
  CHECK(has(state("sidecar"), "It needs container box"));
  CHECK(state("wiki") == "accepted");

  now.mono += Trials::kFirstRetry;
  CHECK(pass().size() == 1);
  CHECK(verdict("box") == refusal);
  now.mono += Trials::kFirstRetry;
  CHECK(pass().empty());

  sight.trials = {};  // a new agent
  CHECK(pass().size() == 2);
  CHECK(state("box") == refusal);
  CHECK(state("wiki") == "not yet");
  refused = "nothing";
  CHECK(verdict("box") == "accepted");
}

TEST_CASE_FIXTURE(Nuc, "verdict: it follows what Docker checks only at the start") {
  std::string reason;
  std::function<void()> fix;
  SUBCASE("a device") {
    copy("app", project_of("app", R"({"Devices": [{"PathOnHost": "/dev/ttyUSB0"}]})"));
    reason = "app uses the device /dev/ttyUSB0, which nuc lacks";
    fix = [&] { paths = {"/dev/ttyUSB0"}; };
  }
  SUBCASE("a card without its CDI file") {
    copy("app", project_of("app", R"({"DeviceRequests": [
        {"Driver": "cdi", "DeviceIDs": ["nvidia.com/gpu=all"]}]})"));
    paths = {"/dev/nvidiactl"};
    reason = "app uses the device nvidia.com/gpu=all, which Docker on nuc does not know";
    fix = [&] { devices.named["nvidia.com/gpu=all"]; };
  }
  SUBCASE("a card without NVIDIA's toolkit") {
    copy("app", project_of("app", R"({"DeviceRequests": [{"Count": -1}]})"));
    paths = {"/dev/nvidiactl"};
    reason = "nuc lacks NVIDIA's Container Toolkit";
    fix = [&] { devices.gpu_vendor = "nvidia"; };
  }
  SUBCASE("a GPU of AMD") {
    Definition app = project_of("app", R"({"DeviceRequests": [{"Count": -1}]})");
    app.containers.at(0).of_host = R"({"GpuVendor": "amd"})";
    copy("app", app);
    reason = "app uses an AMD GPU";
    fix = [&] { devices = {true, {{"amd.com/gpu=all", ""}}, "amd", true}; };
  }
  SUBCASE("a stopped container") {
    Definition app = project_of("app", R"({"DeviceRequests": [{"Count": -1}]})");
    copy("app", app);
    reason = "app uses a GPU";
    app.containers.at(0).wanted = false;
    fix = [this, app] { copy("app", app); };
  }
  SUBCASE("a setting that this Docker would ignore") {
    sight.docker.host.version = "20.10.24";
    copy("app",
         project_of("app",
                    R"({"Mounts": [{"Type": "volume", "VolumeOptions": {"Subpath": "a"}}]})"));
    reason = "On nuc, Docker 20.10.24 would ignore the volume subpath";
    fix = [&] { sight.docker.host.version = "26.1.5"; };
  }
  SUBCASE("a network whose containers are kept apart") {
    Definition app = project_of("app");
    app.containers.at(0).networks.insert("apart");
    app.networks["apart"] = R"({"Name": "apart", "Driver": "bridge",
        "IPAM": {"Config": [{"Subnet": "172.18.1.0/24"}]},
        "Options": {"com.docker.network.bridge.enable_icc": "false"}})";
    copy("app", app);
    reason = "needs the kernel module br_netfilter on nuc";
    fix = [&] { paths = {"/proc/sys/net/bridge"}; };
  }
  SUBCASE("a log plugin") {
    copy("app", project_of("app", R"({"LogConfig": {"Type": "loki"}})"));
    reason = "log driver loki";
    fix = [&] { plugins = {"loki:latest"}; };
  }
  SUBCASE("a bound address") {
    const auto bound_to = [](const std::string& address) {
      const std::string config =
          R"({"PortBindings": {"80/tcp": [{"HostPort": "80", "HostIp": ")" + address + R"("}]}})";
      return project_of("app", config.c_str());
    };
    copy("app", bound_to("100.64.0.7"));
    reason = "port 80 at 100.64.0.7, which is no address of nuc";
    fix = [this, bound_to] { copy("app", bound_to("192.168.1.50")); };
  }
  SUBCASE("a port") {
    copy("app", project_of("app", R"({"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}})"));
    listeners = {{"tcp", 8080}};
    reason = "[port_taken] A program on nuc listens at port 8080/tcp";
    fix = [&] { listeners.clear(); };
  }
  SUBCASE("a folder that Docker does not create") {
    copy("app", project_of("app", R"({"Mounts": [{"Type": "bind", "Source": "/etc/kata"}]})"));
    reason = "no kata. Create /etc/kata there";
    fix = [&] { paths = {"/etc/kata"}; };
  }
  CHECK(has(verdict("app"), reason));
  CHECK(state("wiki") == "accepted");
  fix();
  CHECK(verdict("app") == "accepted");
}

TEST_CASE_FIXTURE(Nuc, "verdict: a new project does not get the last subnet of a protected one") {
  sight.docker.host.pools = {*Ipv4Prefix::parse("10.9.0.0/24")};
  sight.docker.host.routes = {{*Ipv4Prefix::parse("172.18.0.0/16"), "wg0"}};
  Definition wiki = project_of("wiki");
  Definition blog = project_of("blog");
  add_network(wiki, "wiki_default", "172.18.1.0/24");
  add_network(blog, "blog_default", "172.18.2.0/24");
  copy("wiki", wiki);
  CHECK(verdict("wiki") == "accepted");
  Verdicts said = plan({{"blog", blog}, {"mail", project_of("mail")}});
  CHECK(has(said.at("blog"), "default-address-pools"));
  CHECK(said.at("mail") == "");
  sight.docker.host.pools.clear();
  CHECK(plan({{"blog", blog}}).at("blog") == "");
}

TEST_CASE("verdict: a trial and a plan's question have nothing that could be noticed") {
  Definition app = project_of("app", R"({
      "Binds": ["/srv/app:/data"], "RestartPolicy": {"Name": "always"}, "NetworkMode": "app_lan",
      "Mounts": [{"Type": "volume", "Source": "app_db"}, {"Type": "bind", "Source": "/srv/app"}],
      "PidMode": "container:app-2", "VolumesFrom": ["app-2"], "Memory": 7000000})");
  const std::string trial = container_trial(app.containers.at(0).body, {});
  for (const char* word : {"app", "sesame", "traefik", "always"}) CHECK_FALSE(has(trial, word));
  CHECK(has(trial, "7000000"));
  CHECK(container_trial(R"({"HostConfig": {"Mounts": [], "Memory": 1}})", {}) ==
        container_trial(R"({"HostConfig": {"Memory": 1}})", {}));

  const std::string network = network_trial(
      R"({"Name": "app_lan", "EnableIPv6": true, "IPAM": {"Config": [{"Subnet": "10.1.0.0/24"}]},
          "Options": {"com.docker.network.bridge.name": "br0", "com.docker.network.driver.mtu": "9000",
                      "com.docker.network.bridge.enable_icc": "false", "of_a_newer_docker": "1"}})",
      *Ipv4Prefix::parse("192.0.2.0/29"));
  for (const char* word : {"app", "10.1.", "br0", "newer"}) CHECK_FALSE(has(network, word));
  // Docker's default-network-opts would fill in an option that is merely absent.
  for (const char* word : {R"("EnableIPv6":false)", R"(enable_ipv6":"false")", R"(_icc":"true")"})
    CHECK(has(network, word));
  for (const char* word : {"inhibit_ipv4", "9000"}) CHECK(has(network, word));

  app.containers.at(0).injected = {"sesame"};
  app.volumes["share"] = R"({"Driver": "local", "DriverOpts": {"o": "password=sesame"}})";
  CHECK_FALSE(has(to_json(RehearsalRequest{"host-nas", {}, {{"app", app}}}), "sesame"));
  CHECK(rehearsal_request_from(R"({"projects": {"app": "["}})").error().code ==
        ErrorCode::kInvalid);
}

TEST_CASE("verdict: a failover tries a project without a verdict, and a move waits for one") {
  CopySet set;
  const auto unit = std::make_shared<const HostUnit>(HostUnit{"host-nas"});
  set.policy.unit = unit;
  set.fates = {{{}, {"blog", "wiki"}, PartFate::State::kProtected}};
  CopiesDoc nuc{{}, "nuc"};
  CHECK_FALSE(awaits_verdict(set, &nuc));
  nuc.unfit[unit->definition("blog")] = kNoVerdict;
  CHECK(awaits_verdict(set, &nuc));
  CHECK(unfit_on(*unit, set.fates.front(), &nuc) == "");
  nuc.unfit[unit->definition("wiki")] = refusal_entry("port_taken", "It [is] taken");
  CHECK(unfit_on(*unit, set.fates.front(), &nuc) == "It [is] taken");
  CHECK(unfit_code(*unit, {"blog", "wiki"}, nuc) == "port_taken");
}

TEST_CASE("verdict: only a project that has failed its rehearsal is rehearsed again") {
  HostUnit unit{"host-nas"};
  unit.behind = {{"films", "no room"}, {"zigbee", "no device"}, {"elsewhere", "no device"}};
  const UnitCandidates found = {{"films", {}}, {"zigbee", {}}};
  UnitFollower follower;
  CHECK(follower.to_rehearse(unit, found) == std::set<std::string>{"films", "zigbee"});
  follower.note_rehearsal({{"films", ""}, {"zigbee", "no device"}});
  CHECK(follower.to_rehearse(unit, found) == std::set<std::string>{"zigbee"});
}

}  // namespace kith::protected_host::standby_verdict_test
