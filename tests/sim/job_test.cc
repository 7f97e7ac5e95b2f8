// Jobs: each slot completes once, whatever happens to hosts meanwhile.

#include <algorithm>
#include <map>
#include <set>

#include "scenario.h"
#include "state/job.h"

namespace kith::sim::job_test {
namespace {

std::string job(const std::string& mode, const std::string& image = "once:1") {
  return R"({"Name":"job","TaskTemplate":{"ContainerSpec":{"Image":")" + image + R"("}},"Mode":{)" +
         mode + "}}";
}
std::string replicated(uint32_t total, uint32_t at_a_time) {
  return R"("ReplicatedJob":{"TotalCompletions":)" + std::to_string(total) +
         R"(,"MaxConcurrent":)" + std::to_string(at_a_time) + "}";
}

/// Counts what is begun of each slot, and how many run at a time.
class Tally final : public Checker {
 public:
  Tally() : Checker("tally") {}
  void starting(World&, size_t, const StartTask& start) override {
    if (start.slot.service == "job") ++starts[start.slot];
  }
  void stepped(World& world, size_t) override {
    most = std::max(most, world.running_count("job"));
    for (const auto& [slot, hosts] : world.running())
      if (slot.service == "job") copies = std::max(copies, hosts.size());
  }
  std::map<SlotKey, size_t> starts;
  size_t most = 0;
  size_t copies = 0;
};

struct Jobs {
  explicit Jobs(uint64_t seed, size_t hosts = 5) : world(settled(seed, hosts)) {
    auto watching = std::make_unique<Tally>();
    tally = watching.get();
    world->watch(std::move(watching));
  }
  [[nodiscard]] bool known(size_t host) const {
    return world->host(host).node().catalog().services().contains("job");
  }
  [[nodiscard]] const ServiceDoc& doc(size_t host) const {
    return *world->host(host).node().catalog().services().at("job");
  }
  [[nodiscard]] bool complete(size_t host) const {
    return known(host) && completions(doc(host)) == doc(host).spec.replicas;
  }
  [[nodiscard]] std::set<uint32_t> done(size_t host) const {
    return known(host) && doc(host).run ? doc(host).run->stable.indexes : std::set<uint32_t>();
  }
  void again(size_t host) const {
    UpdateService update;
    update.id = doc(host).id;
    update.expected_index = index_of(world->host(host).node().documents(), "service/job");
    update.spec_json = doc(host).spec_json;
    REQUIRE(world->ask(host, update).result);
  }
  void drain(size_t host) const {
    UpdateNode update;
    update.node = world->host(host).id();
    update.expected_index = index_of(world->host(host).node().documents(), roster_key(update.node));
    update.availability = Availability::kDrain;
    REQUIRE(world->ask(host, update).result);
  }

  std::unique_ptr<World> world;
  Tally* tally = nullptr;
};

}  // namespace

TEST_CASE("sim: a job's slots complete once each, no more at a time than may") {
  for (uint64_t seed = 400; seed < 405; ++seed) {
    Jobs jobs(seed);
    REQUIRE(jobs.world->ask(1, CreateService{job(replicated(9, 3))}).result);
    within(*jobs.world, 60s, "it completes", [&] { return jobs.complete(4); });
    jobs.world->run_for(30s);
    CHECK(jobs.tally->starts.size() == 9);
    for (const auto& [slot, count] : jobs.tally->starts) {
      CHECK(slot.index < 9);
      CHECK(count == 1);
    }
    CHECK(jobs.tally->most == 3);
    jobs.again(2);
    within(*jobs.world, 60s, "it completes again", [&] { return jobs.complete(0); });
    for (const auto& [slot, count] : jobs.tally->starts) CHECK(count == 2);
    sound(*jobs.world);
  }
}

TEST_CASE("sim: what has completed of a job does not run again when its host dies") {
  for (uint64_t seed = 410; seed < 415; ++seed) {
    Jobs jobs(seed);
    REQUIRE(jobs.world->ask(0, CreateService{job(replicated(12, 4))}).result);
    within(*jobs.world, 60s, "some complete", [&] { return jobs.done(0).size() >= 5; });
    const std::set<uint32_t> before = jobs.done(0);
    for (const size_t host : {2, 3}) jobs.world->host(host).crash();
    within(*jobs.world, 90s, "the rest does", [&] { return jobs.complete(0); });
    for (const size_t host : {2, 3}) {
      jobs.world->host(host).boot();
      jobs.world->start(host);
    }
    jobs.world->run_for(30s);
    for (const uint32_t index : before) CHECK(jobs.tally->starts[{"job", index, {}}] == 1);
    CHECK(jobs.world->running_count("job") == 0);
    sound(*jobs.world);
  }
}

TEST_CASE("sim: all agents start anew in the middle of a job") {
  Jobs jobs(420);
  REQUIRE(jobs.world->ask(0, CreateService{job(replicated(10, 4))}).result);
  within(*jobs.world, 60s, "some complete", [&] { return jobs.done(0).size() >= 4; });
  const std::set<uint32_t> before = jobs.done(0);
  for (size_t i = 0; i < 5; ++i) jobs.world->host(i).kill_agent();
  jobs.world->run_for(3s);
  for (size_t i = 0; i < 5; ++i) jobs.world->start(i);
  within(*jobs.world, 90s, "the rest does", [&] { return jobs.complete(0); });
  jobs.world->run_for(20s);
  for (const uint32_t index : before) CHECK(jobs.tally->starts[{"job", index, {}}] == 1);
  sound(*jobs.world);
}

TEST_CASE("sim: two sides of a split run a job; what completed on either does not run again") {
  for (uint64_t seed = 430; seed < 435; ++seed) {
    Jobs jobs(seed);
    REQUIRE(jobs.world->ask(0, CreateService{job(replicated(20, 4))}).result);
    within(*jobs.world, 60s, "some complete", [&] { return jobs.done(0).size() >= 3; });
    jobs.world->net().partition({0, 1}, 5);
    jobs.world->run_for(12s);
    std::set<uint32_t> before = jobs.done(0);
    before.merge(jobs.done(4));
    REQUIRE(before.size() < 20);
    jobs.world->net().rejoin({0, 1}, 5);
    within(*jobs.world, 30s, "both know what either did", [&] {
      return std::ranges::includes(jobs.done(0), before) &&
             std::ranges::includes(jobs.done(4), before);
    });
    const auto starts = jobs.tally->starts;
    within(*jobs.world, 90s, "it completes", [&] { return jobs.complete(2); });
    jobs.world->run_for(20s);
    for (const uint32_t index : before) {
      const SlotKey slot{"job", index, {}};
      CHECK(jobs.tally->starts[slot] == starts.at(slot));
    }
    sound(*jobs.world);
  }
}

TEST_CASE("sim: what a drained host runs of a job ends before it starts elsewhere") {
  Jobs jobs(440);
  REQUIRE(jobs.world->ask(0, CreateService{job(replicated(5, 5), "nginx:1")}).result);
  within(*jobs.world, 10s, "all run", [&] { return jobs.world->running_count("job") == 5; });
  REQUIRE_FALSE(jobs.world->host(3).engine().running().empty());
  jobs.drain(3);
  within(*jobs.world, 20s, "all run elsewhere", [&] {
    return jobs.world->running_count("job") == 5 && jobs.world->host(3).engine().running().empty();
  });
  CHECK(jobs.tally->copies == 1);
  sound(*jobs.world);
}

TEST_CASE("sim: a global job runs once on each host that was there when it was made") {
  Jobs jobs(450, 3);
  REQUIRE(jobs.world->ask(0, CreateService{job(R"("GlobalJob":{})")}).result);
  within(*jobs.world, 30s, "all have completed",
         [&] { return completions(jobs.doc(0)) == 3 && completions(jobs.doc(2)) == 3; });
  const size_t late = jobs.world->add_host();
  jobs.world->start(late);
  within(*jobs.world, 20s, "another host is there", [&] { return jobs.world->converged(); });
  jobs.world->run_for(20s);
  CHECK(jobs.tally->starts.size() == 3);
  jobs.again(1);
  within(*jobs.world, 30s, "it runs on all", [&] { return completions(jobs.doc(0)) == 4; });
  CHECK(jobs.tally->starts.size() == 4);
  sound(*jobs.world);
}

}  // namespace kith::sim::job_test
