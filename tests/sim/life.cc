#include "life.h"

#include <algorithm>

#include "fake_unit.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;

constexpr size_t kWitnessHost = 2;
/// From the end of the last trouble until all is home and protected.
constexpr Duration kToComeHome = 2min;
constexpr uint64_t kStepsPerFalseAlarm = 25;

class Life {
 public:
  explicit Life(World& world)
      : world_(world),
        rng_(world.rng().split()),
        copiers_(add_copiers(world)),
        unit_(FakeUnit::add_to(world, copiers_, rng_.chance(1, 2) ? "20s" : "")),
        checker_(unit_.checker()) {}

  void begin() {
    // They judge what other runs cover, and take most of the time.
    for (const char* name :
         {"placement", "growth", "membership", "documents", "slots", "limits", "jobs", "addresses"})
      world_.stop_watching(name);
    world_.disturb();
    copiers_.copy_steps = 15;
    world_.host(kWitnessHost).no_docker = true;
    world_.host(kWitnessHost).only_votes = world_.seed() % 4 != 0;
    world_.start_all();
    if (!wait_for(30s, [&] { return world_.converged(); }))
      return world_.violated("start", "the hosts do not find each other within 30 s");
    world_.run_for(3s);
    unit_.furnish();
    unit_.add({.name = "base"});
    unit_.add({.on_usb = true, .has_port = true});
    unit_.add({.has_port = true, .systemd = true});
    if (rng_.chance(1, 3)) unit_.add({.writes_parent = rng_.chance(1, 2)});
    unit_.protect({.stay = rng_.chance(1, 3), .return_after = "30s"});
    if (!wait_for(90s, [&] { return all_settled(); }))
      world_.violated("unit", "the host is not protected within 90 s");
  }

  void take(const Fault& step) {
    rng_ = Rng(step.draw);
    world_.tell("step " + std::to_string(step.number));
    if (!checker_.server() && rng_.chance(3, 4))
      wait_for(60s, [&] { return checker_.server().has_value(); });
    if (step.draw % kStepsPerFalseAlarm == 0) return false_alarm();
    if (rng_.chance(1, 8)) return administer();
    if (rng_.chance(3, 5)) {
      as_owner();
      return rng_.chance(1, 3) ? pause(0ms, 300ms) : pause(500ms, 4s);
    }
    if (rng_.chance(1, 3)) return cause_trouble(), pause(0ms, 6s);
    // A project must follow only if it has been healthy for a while.
    if (rng_.chance(1, 3)) pause(16s, 20s);
    strike_host();
    pause(0ms, 3s);
    if (rng_.chance(1, 2)) wait_for(3min, [&] { return !checker_.awaits_start(); });
  }

  void explain() { unit_.tell_state(); }

  void end() {
    world_.tell("calm");
    copiers_.slow_until.clear();
    wait_for(3min, [&] { return lasting_ == 0; });
    wait_for(2min, [&] { return !unit_.operations().is_busy(); });
    for (const Instant until = world_.now() + kToComeHome; world_.violations().empty();) {
      const std::string why = checker_.unfinished();
      if (why.empty()) return;
      if (world_.now() >= until) return world_.violated("unit", "in the end, " + why);
      go_home();
      wait_for(10s, [&] { return checker_.unfinished().empty(); });
    }
  }

 private:
  /// It ends at a violation too.
  bool wait_for(Duration limit, const std::function<bool()>& condition) {
    for (const Instant until = world_.now() + limit; world_.violations().empty();) {
      if (condition()) return true;
      if (world_.now() >= until) break;
      world_.run_for(250ms);
    }
    return false;
  }

  Duration between(Duration least, Duration most) {
    return least + Duration(static_cast<int64_t>(rng_.below(uint64_t((most - least).count()))));
  }
  void pause(Duration least, Duration most) { world_.run_for(between(least, most)); }

  /// The end of a trouble.
  void after(Duration time, std::function<void()> action) {
    ++lasting_;
    world_.at(time, [this, ending = std::move(action)] { --lasting_, ending(); });
  }

  [[nodiscard]] bool all_settled() const {
    return std::ranges::all_of(unit_.wishes(), [](const auto& one) { return one.second.settled; });
  }

  /// Mostly the one that serves.
  size_t any_host() {
    const auto serving = checker_.server();
    return serving && rng_.chance(2, 3) ? *serving : rng_.below(checker_.members());
  }

  /// A project that is left comes before the others.
  std::string left_project() {
    const auto serving = checker_.server();
    if (const CopySet* set = serving ? unit_.host(*serving).set() : nullptr)
      for (const PartFate& part : set->fates)
        if (part.state == PartFate::State::kLeft && !part.users().empty())
          return *part.users().begin();
    return {};
  }

  // --- Steps -----------------------------------------------------------------------------------

  void as_owner() {
    using enum Wish::State;
    const std::string project = unit_.any_project(rng_);
    const std::string left = left_project();
    if (!left.empty() && rng_.chance(1, 3))
      return rng_.chance(1, 3) ? (void)unit_.start_on_copy(left)
                               : unit_.try_to_start(left, *checker_.server());
    if (unit_.wishes().contains(left) && rng_.chance(1, 3)) return endanger(left);
    const uint64_t what = rng_.below(55);
    if (what > 50) return unit_.change_parent(rng_);
    if (what == 50) return (void)unit_.mount_parent(project);
    if (what < 9) return add_project(project);
    if (what < 18) return (void)unit_.update(project);
    if (what < 24) return (void)unit_.toggle_volume(project, rng_.chance(1, 2) ? "log" : "cache");
    if (what < 26) return (void)unit_.empty_volumes(project);
    if (what < 29) return (void)unit_.set_state(project, kStopped);
    if (what < 31) return (void)unit_.set_state(project, kDown);
    if (what < 34) return (void)unit_.set_state(project, kUp);
    if (what < 38) return (void)unit_.set_state(project, kRemoved);
    if (what < 41) return (void)unit_.rename(project, rng_.chance(1, 2));
    if (what < 45) {
      const bool images = rng_.chance(1, 3);
      return unit_.prune(rng_.below(2), images);
    }
    if (what < 48) return unit_.toggle_skip(project);
    unit_.try_to_start(project, rng_.below(2));
  }

  /// Independent steps rarely combine to these, since a project is not left for long.
  void endanger(const std::string& left) {
    const size_t serving = *checker_.server();
    const uint16_t port = unit_.wishes().at(left).file.port;
    if (port == 0 || rng_.chance(1, 2)) {
      pause(6s, 8s);
      return unit_.prune(1 - serving, false);
    }
    take_port(serving, left, between(10s, 20s));
    pause(6s, 8s);
    (void)unit_.start_on_copy(left);
  }

  void add_project(const std::string& partner) {
    FakeUnit::NewProject project{.on_usb = rng_.chance(1, 4), .has_port = rng_.chance(1, 2)};
    const uint64_t mounts = rng_.below(10);
    if (mounts < 2) project.shares = partner;
    if (mounts == 2 || mounts == 3) project.reads = partner;
    if (mounts == 4 || mounts == 5) project.writes_parent = mounts == 5;
    project.systemd = checker_.server() == size_t{0} && rng_.chance(1, 4);
    // Its unit would give it an empty volume at each boot.
    project.anonymous = !project.systemd && rng_.chance(1, 3);
    if (rng_.chance(1, 3)) project.first_copy = between(10s, 90s);
    unit_.add(project);
  }

  /// What takes its owner's attention for a while.
  void administer() {
    if (!wait_for(rng_.chance(1, 2) ? 30s : 0s, [&] { return checker_.all_well(); })) return;
    const uint64_t what = rng_.below(20);
    if (checker_.members() < kHostsOfALife && rng_.chance(1, 2)) return add_witness();
    if (what < 1) return remove_witness();
    if (what < 3) return change_home(1 - checker_.home().value_or(0));
    if (what < 7 || unit_.operations().in_snapshot().empty())
      return unit_.operations().take_snapshot();
    const Wishes& then = unit_.operations().in_snapshot();
    restore(rng_.chance(2, 3)
                ? unit_.any_project(rng_)
                : std::next(then.begin(), std::ptrdiff_t(rng_.below(then.size())))->first);
  }

  void restore(const std::string& project) {
    OwnerOperations& operations = unit_.operations();
    if (!unit_.restore(project)) return;
    wait_for(3min, [&] { return !operations.is_busy(); });
    // Its error says to run the command again.
    for (int tries = 0; operations.holds() && world_.violations().empty(); ++tries) {
      if (tries == 20) return world_.violated("unit", "the restore of " + project + " never ends");
      world_.run_for(10s);
      if (const auto at = checker_.server(); at && operations.restore(*at, project))
        wait_for(3min, [&] { return !operations.is_busy(); });
    }
    operations.tidy_up();
  }

  void change_home(size_t to) {
    unit_.operations().change_home(to);
    wait_for(between(1s, 40s), [&] { return !unit_.operations().is_busy(); });
  }

  void remove_witness() {
    const auto at = checker_.server();
    if (!at || checker_.members() < kHostsOfALife) return;
    SimHost& witness = world_.host(kWitnessHost);
    world_.tell("the witness is removed");
    checker_.changes_members(kHostsOfALife - 1);
    if (rng_.chance(1, 2)) witness.leave(Leave::kStop), pause(3s, 5s);
    unit_.cut_power(kWitnessHost);
    if (!wait_for(60s,
                  [&] { return world_.ask(*at, RemoveNode{witness.id()}).result.has_value(); }))
      world_.violated("unit", "the witness cannot be removed");
    if (rng_.chance(1, 4)) return add_witness();
    if (rng_.chance(2, 3)) wait_for(70s, [&] { return checker_.is_steady(); });
  }

  void add_witness() {
    world_.tell("a new witness joins");
    world_.host(kWitnessHost).lose_disk();
    checker_.changes_members(kHostsOfALife);
    unit_.boot(kWitnessHost);
    rng_.chance(2, 3) ? (void)wait_for(70s, [&] { return checker_.is_steady(); }) : pause(1s, 30s);
  }

  void cause_trouble() {
    const std::string project = unit_.any_project(rng_);
    const Duration lasts = between(10s, 100s);
    const uint64_t what = rng_.below(3);
    const size_t at = rng_.below(2);
    if (what == 0) return unit_.slow_down(project, lasts);
    if (what == 1) return unplug(at, lasts);
    take_port(checker_.server() ? 1 - *checker_.server() : at, project, lasts);
  }

  void take_port(size_t at, const std::string& project, Duration lasts) {
    const uint16_t port = unit_.wishes().at(project).file.port;
    if (port == 0 || unit_.wishes().at(project).host == at) return;
    world_.tell(world_.host(at).name() + ": a program takes the port of " + project);
    unit_.host(at).docker.taken_ports.insert(port);
    after(lasts, [=, this] { unit_.host(at).docker.taken_ports.erase(port); });
  }

  void unplug(size_t at, Duration lasts) {
    if (copiers_.disk(at).usb_missing) return;
    const bool of_parent = rng_.chance(1, 3);
    copiers_.choose_disk(at, of_parent ? kAppsDisk : kUsbDisk, rng_.chance(1, 2));
    const std::string disk = of_parent ? "the parent's disk" : "its USB disk";
    world_.tell(world_.host(at).name() + " loses " + disk);
    copiers_.set_usb_missing(at, true);
    after(lasts, [=, this] {
      world_.tell(world_.host(at).name() + " has " + disk + " again");
      copiers_.set_usb_missing(at, false);
    });
  }

  void boot_later(size_t at, Duration off) {
    after(1s, [=, this] {
      if (unit_.host(at).docker.shutting_down) return boot_later(at, off);
      after(off, [=, this] { unit_.boot(at); });
    });
  }

  /// At once, or between two actions of that host's keeper after a command.
  void at_some_moment(size_t at, const std::function<void()>& action) {
    if (at == kWitnessHost || rng_.chance(2, 3)) return action();
    UnitHost& host = unit_.host(at);
    host.actions_before_interruption = rng_.below(25);
    host.interruption = action;
    rng_.chance(1, 3) && checker_.server() ? unit_.move_to(1 - *checker_.server()) : as_owner();
    if (!wait_for(6s, [&] { return !host.interruption; }) && host.interruption)
      std::exchange(host.interruption, {})();
  }

  void strike_host() {
    const size_t at = any_host();
    const Duration lasts = rng_.chance(1, 3) ? between(100ms, 4s) : between(10s, 45s);
    const uint64_t what = rng_.below(30);
    if (what < 8) {
      at_some_moment(at, [=, this] { unit_.shut_down(at); });
      boot_later(at, lasts);
    } else if (what < 14) {
      at_some_moment(at, [=, this] { unit_.cut_power(at); });
      boot_later(at, lasts);
    } else if (what < 18) {
      all_go_off(at, what < 16, lasts);
    } else if (what < 21) {
      at_some_moment(at, [=, this] { restart_agent(at, lasts / 8); });
    } else if (what < 24) {
      at_some_moment(at, [=, this] { cut_off(at, lasts); });
    } else if (checker_.server()) {
      unit_.move_to(1 - *checker_.server());
    }
  }

  /// The IDs of the containers and networks, and what each tag means.
  [[nodiscard]] std::set<std::string> belongings(size_t at) const {
    const FakeDocker& docker = unit_.host(at).docker;
    std::set<std::string> out;
    for (const auto& [id, one] : docker.containers()) out.insert(id);
    for (const auto& [name, network] : docker.networks()) out.insert(network.id);
    for (const auto& [tag, image] : docker.tags) out.insert(tag + " is " + image.key);
    return out;
  }

  /// The standby takes the primary for dead, and that returns at some moment of the preparation.
  void false_alarm() {
    const auto is_calm = [&] { return checker_.server() && checker_.all_well(); };
    if (!wait_for(30s, is_calm) || checker_.members() < kHostsOfALife) return;
    const size_t primary = *checker_.server();
    const size_t at = 1 - primary;
    const UnitHost& standby = unit_.host(at);
    // Or it has the networks from an earlier visit.
    if (rng_.chance(1, 2)) unit_.prune(at, false);
    world_.run_for(12s);
    if (!is_calm() || checker_.server() != primary) return;
    const std::set<std::string> before = belongings(at);
    // The standby deletes the containers of a project whose removal reaches it meanwhile.
    const auto removed = [&] {
      const CopySet* set = standby.set();
      return set == nullptr ? std::vector<std::string>{} : set->policy.unit->removed;
    };
    const std::vector<std::string> removed_before = removed();
    bool failed_over = false;
    const auto run_until = [&](Duration limit, const std::function<bool()>& condition) {
      for (const Instant until = world_.now() + limit; world_.now() < until && !condition();) {
        world_.run_for(50ms);
        failed_over = failed_over || world_.host(at).engine().unit_task() != nullptr;
      }
    };
    const size_t apart = rng_.chance(2, 3) ? primary : at;
    world_.tell(world_.host(apart).name() + " is cut off until the standby prepares");
    world_.net().partition({apart}, kHostsOfALife);
    run_until(10s, [&] { return standby.expects_unit(); });
    run_until(between(0ms, 2s), [] { return false; });
    const uint64_t fault = rng_.below(4);
    if (fault == 0) restart_agent(at, between(0ms, 3s));
    if (fault == 1) unit_.cut_power(at), boot_later(at, between(0ms, 5s));
    world_.tell(world_.host(apart).name() + " is connected again");
    world_.net().rejoin({apart}, kHostsOfALife);
    run_until(12s, [] { return false; });
    run_until(30s, [&] { return failed_over || (is_calm() && belongings(at) == before); });
    if (!failed_over && is_calm() && belongings(at) != before && removed() == removed_before &&
        world_.violations().empty())
      world_.violated("unit", "the Docker of " + world_.host(at).name() +
                                  " is not as it was before a failover that has not come");
  }

  /// `last` boots that much later than the others, and perhaps without its disk.
  void all_go_off(size_t last, bool orderly, Duration delay) {
    if (orderly && rng_.chance(1, 2)) {
      const Duration lasts = between(30s, 100s);
      unit_.slow_down(unit_.any_project(rng_), lasts);
      pause(1s, 8s);
    }
    for (size_t at = 0; at < kHostsOfALife; ++at)
      orderly ? unit_.shut_down(at) : unit_.cut_power(at);
    wait_for(80s, [&] { return world_.live().empty(); });
    pause(1s, 2s);
    const bool without_disk = last != kWitnessHost && rng_.chance(1, 3);
    if (without_disk) unplug(last, between(40s, 100s));
    for (size_t at = 0; at < kHostsOfALife; ++at)
      boot_later(at, at == last && !without_disk ? delay : Duration{});
  }

  void restart_agent(size_t at, Duration away) {
    if (!world_.host(at).process_up() || unit_.host(at).docker.shutting_down) return;
    world_.tell("the agent of " + world_.host(at).name() + " is killed");
    checker_.power_fails(at);
    world_.host(at).kill_agent();
    after(away, [=, this] { world_.start(at); });
  }

  void cut_off(size_t at, Duration lasts) {
    world_.tell(world_.host(at).name() + " is cut off");
    world_.net().partition({at}, kHostsOfALife);
    after(lasts, [=, this] {
      world_.tell(world_.host(at).name() + " is connected again");
      world_.net().rejoin({at}, kHostsOfALife);
    });
  }

  /// A project that is left on the standby is fetched from there.
  void go_home() {
    const auto serving = checker_.server();
    if (!serving || !checker_.all_well()) return;
    unit_.follow_advice();
    const auto awaits_repeat = [&](const auto& one) {
      return one.second.doubtful && one.second.host == 1 && !one.second.settled;
    };
    const bool fetches =
        !left_project().empty() || std::ranges::any_of(unit_.wishes(), awaits_repeat);
    if (unit_.operations().is_busy()) return;
    if (*serving == 0 && checker_.home() != size_t{0} && left_project().empty())
      return unit_.operations().change_home(0);
    if (*serving == 1 || fetches) unit_.move_to(1 - *serving);
  }

  World& world_;
  Rng rng_;
  FakeCopiers& copiers_;
  FakeUnit& unit_;
  UnitChecker& checker_;
  size_t lasting_ = 0;
};

}  // namespace

Duration play_life(World& world, const RunShape& shape) {
  Life life(world);
  life.begin();
  const Instant begun = world.now();
  for (const Fault& step : schedule_of(shape))
    if (world.violations().empty()) life.take(step);
  if (world.violations().empty()) life.end();
  if (!world.violations().empty()) life.explain();
  return begun.time_since_epoch();
}

}  // namespace kith::sim
