#include "chaos.h"

#include <algorithm>
#include <cstdio>
#include <set>

#include "check_forecast.h"
#include "defects.h"
#include "fake_copiers.h"
#include "fake_unit.h"
#include "people.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kMeet = 30s;
constexpr Duration kRest = 5s;

/// Plays faults on a world. What a fault began it ends itself, at the latest when the chaos does.
class Player {
 public:
  Player(World& world, Duration length, FakeCopiers* copiers, FakeUnit* unit, bool ranked)
      : world_(world),
        copiers_(copiers),
        unit_(unit),
        ranked_(ranked),
        end_(world.now() + length) {}

  void begin(const Fault& fault) {
    at_ = fault.host % world_.size();
    other_ = fault.other % world_.size();
    rng_ = Rng(fault.draw);
    until_ = std::min(world_.now() + fault.lasts, end_);
    const bool pair = fault.kind == FaultKind::kOneWay || fault.kind == FaultKind::kLink ||
                      fault.kind == FaultKind::kClone;
    if (pair && at_ == other_) return;
    world_.tell("fault " + std::to_string(fault.number) + ": " + std::string(name_of(fault.kind)) +
                " " + world_.host(at_).name() + (pair ? " to " + world_.host(other_).name() : ""));
    if (fault.kind != FaultKind::kEdit && fault.kind != FaultKind::kStorage) world_.disturb();
    play(fault.kind);
  }

 private:
  void play(FaultKind kind) {
    switch (kind) {
      case FaultKind::kEdit:
      case FaultKind::kPriority:
        if (ranked_) return people::edit_ranked_service(world_, at_, rng_);
        if (unit_ != nullptr) return unit_->act(rng_);
        return (copiers_ != nullptr ? people::edit_copied_service : people::edit_service)(
            world_, at_, rng_);
      case FaultKind::kCopier:
      case FaultKind::kOwner:
        return copiers_->kill(at_);
      case FaultKind::kOperation:
      case FaultKind::kPast:
      case FaultKind::kLife:
      case FaultKind::kCommits:
        return;
      case FaultKind::kBlackout:
        return blackout();
      case FaultKind::kWorn:
        return worn_disk();
      case FaultKind::kStorage:
        return people::edit_stored_service(world_, at_, rng_);
      case FaultKind::kFlood:
        return people::flood(world_, at_, rng_);
      case FaultKind::kNodeRm:
        return remove_nodes();
      case FaultKind::kRotate:
        return people::rotate_key(world_, at_, rng_);
      case FaultKind::kDrain:
        return drain();
      case FaultKind::kLeave:
        return leave();
      case FaultKind::kKill:
      case FaultKind::kCrash:
      case FaultKind::kWipe:
      case FaultKind::kLoseDisk:
      case FaultKind::kClone:
      case FaultKind::kFreeze:
      case FaultKind::kStall:
      case FaultKind::kClock:
      case FaultKind::kFull:
        return of_host(kind);
      case FaultKind::kPartition:
      case FaultKind::kOneWay:
      case FaultKind::kLoss:
      case FaultKind::kReorder:
      case FaultKind::kLink:
        return of_network(kind);
      case FaultKind::kExit:
      case FaultKind::kVanish:
      case FaultKind::kUnhealthy:
        return of_container(kind);
      case FaultKind::kEngine:
      case FaultKind::kSlowPull:
      case FaultKind::kBadStart:
        return of_engine(kind);
    }
  }

  // `host` as it is in `action`: the world outlives what waits in its queue.
  void later(std::function<void(World&, size_t)> action) {
    world_.at(until_ - world_.now(),
              [&world = world_, host = at_, action = std::move(action)] { action(world, host); });
  }

  void after(Duration wait, std::function<void(World&)> action) {
    world_.at(std::min(wait, end_ - world_.now()),
              [&world = world_, action = std::move(action)] { action(world); });
  }

  static void power_on(World& world, size_t host) {
    if (!world.host(host).up()) world.host(host).boot();
    world.start(host);
  }

  /// `first` boot at once, and the others `rest` later.
  void cut_all_power(Duration wait, const std::set<size_t>& first, Duration rest) {
    after(wait, [first](World& world) {
      for (size_t host = 0; host < world.size(); ++host) world.host(host).crash();
      for (const size_t host : first) {
        world.host(host).disk().set_full(false);
        power_on(world, host);
      }
    });
    after(wait + rest, [](World& world) {
      for (size_t host = 0; host < world.size(); ++host) power_on(world, host);
    });
  }

  /// The user is wrong about the other hosts if another fault has booted them meanwhile.
  void blackout() {
    cut_all_power({}, {at_}, until_ - world_.now() + 15s);
    after(15s, [host = at_](World& world) { people::start_alone(world, host); });
  }

  void worn_disk() {
    world_.host(at_).disk().set_full(true);
    after(std::chrono::milliseconds(rng_.below(12'000)),
          [host = other_](World& world) { world.host(host).crash(); });
    cut_all_power(until_ - world_.now() + 15s, {at_, other_}, 45s);
  }

  void drain() {
    if (at_ == 0) return;  // work has somewhere to go
    people::set_availability(world_, other_, at_,
                             rng_.chance(1, 4) ? Availability::kPause : Availability::kDrain);
    later([](World& world, size_t host) {
      people::set_availability(world, host, host, Availability::kActive);
    });
  }

  /// A host that was removed by mistake stays out until its owner makes it a new node.
  void remove_nodes() {
    const auto mistaken = people::remove_the_down(world_, at_);
    if (!mistaken) return;
    later([id = *mistaken](World& world, size_t) {
      const auto host = world.index_of(id);
      if (!host) return;
      world.host(*host).kill_agent();
      world.host(*host).lose_disk();
      power_on(world, *host);
    });
  }

  void leave() {
    SimHost& at = world_.host(at_);
    if (!at.agent_up() || at.node().leaving()) return;
    at.leave(rng_.chance(1, 3) ? Leave::kKeepRunning : Leave::kStop);
    later([](World& world, size_t host) {
      world.host(host).kill_agent();
      world.start(host);
    });
  }

  void of_host(FaultKind kind) {
    SimHost& at = world_.host(at_);
    if (kind == FaultKind::kKill) {
      at.kill_agent();
      later(power_on);
    } else if (kind == FaultKind::kCrash || kind == FaultKind::kWipe) {
      at.crash();
      if (kind == FaultKind::kWipe) at.engine().storage().wipe();
      later(power_on);
    } else if (kind == FaultKind::kLoseDisk) {
      if (rng_.chance(1, 2))
        at.crash();
      else
        at.kill_agent();
      at.lose_disk();
      later(power_on);
    } else if (kind == FaultKind::kClone) {
      world_.clone(other_, at_);
      later([](World& world, size_t host) {
        world.host(host).kill_agent();
        world.host(host).lose_disk();
        power_on(world, host);
      });
    } else if (kind == FaultKind::kFreeze) {
      world_.freeze_for(at_, std::min<Duration>(6s, until_ - world_.now()));
    } else if (kind == FaultKind::kStall) {
      world_.net().stall(at_, std::min(until_, world_.now() + 8s));
    } else if (kind == FaultKind::kClock) {
      jump();
    } else {
      at.disk().set_full(true);
      later([](World& world, size_t host) { world.host(host).disk().set_full(false); });
    }
  }

  // Up to a day, ahead or behind.
  void jump() {
    const auto most = int64_t{1} << (8 + rng_.below(19));
    const int64_t by = static_cast<int64_t>(rng_.below(static_cast<uint64_t>(2 * most))) - most;
    world_.host(at_).clocks().wall_offset_ms += by;
    later([by](World& world, size_t host) { world.host(host).clocks().wall_offset_ms -= by; });
  }

  void of_network(FaultKind kind) {
    Network& net = world_.net();
    LinkQuality& any = net.default_quality();
    if (kind == FaultKind::kPartition) {
      std::set<size_t> side;
      const uint64_t share = 1 + rng_.below(4);
      for (size_t i = 0; i < world_.size(); ++i)
        if (rng_.chance(1, share + 1)) side.insert(i);
      net.partition(side, world_.size());
      later([side](World& world, size_t) { world.net().rejoin(side, world.size()); });
    } else if (kind == FaultKind::kOneWay) {
      net.cut_one_way(at_, other_);
      later([to = other_](World& world, size_t from) { world.net().heal_one_way(from, to); });
    } else if (kind == FaultKind::kLoss) {
      any.loss_percent = static_cast<uint32_t>(rng_.below(30));
      any.duplicate_percent = static_cast<uint32_t>(rng_.below(20));
      later([](World& world, size_t) {
        world.net().default_quality().loss_percent = 0;
        world.net().default_quality().duplicate_percent = 0;
      });
    } else if (kind == FaultKind::kReorder) {
      any.jitter = std::chrono::milliseconds(1 + rng_.below(80));
      later([](World& world, size_t) {
        world.net().default_quality().jitter = LinkQuality{}.jitter;
      });
    } else {
      LinkQuality& link = net.quality(at_, other_);
      link.delay = std::chrono::milliseconds(rng_.below(400));
      link.jitter = std::chrono::milliseconds(1 + rng_.below(200));
      link.loss_percent = static_cast<uint32_t>(rng_.below(80));
      link.duplicate_percent = static_cast<uint32_t>(rng_.below(30));
      later([to = other_](World& world, size_t from) { world.net().as_default(from, to); });
    }
  }

  void of_container(FaultKind kind) {
    FakeEngine& engine = world_.host(at_).engine();
    const auto running = engine.running();
    if (running.empty()) return;
    const std::string task = running[rng_.below(running.size())]->task_id;
    if (kind == FaultKind::kExit) {
      engine.exit(task, static_cast<int32_t>(rng_.below(2)));
    } else if (kind == FaultKind::kVanish) {
      engine.vanish(task);
    } else {
      engine.set_health(task, Health::kUnhealthy);
      later([task](World& world, size_t host) {
        world.host(host).engine().set_health(task, Health::kHealthy);
      });
    }
  }

  void of_engine(FaultKind kind) {
    FakeEngine& engine = world_.host(at_).engine();
    if (kind == FaultKind::kEngine) {
      engine.stop_engine();
      later([](World& world, size_t host) { world.host(host).engine().start_engine(); });
    } else if (kind == FaultKind::kSlowPull) {
      engine.pace().start_least = std::chrono::milliseconds(rng_.below(20'000));
      later([](World& world, size_t host) { world.host(host).engine().pace() = {}; });
    } else {
      engine.set_start_fault("no space left on device");
      later([](World& world, size_t host) { world.host(host).engine().set_start_fault({}); });
    }
  }

  World& world_;
  FakeCopiers* copiers_;  ///< null in a run without copies
  FakeUnit* unit_;
  bool ranked_;
  Instant end_;
  size_t at_ = 0;
  size_t other_ = 0;
  Instant until_;
  Rng rng_{0};
};

/// Each second, one host in turn. A forecast places everything once per host, so large worlds do
/// without.
class OutlookSampler final : public Checker {
 public:
  static constexpr size_t kMostHosts = 10;

  OutlookSampler() : Checker("outlook") {}

  void now_and_then(World& world) override {
    if (world.now() < next_) return;
    next_ = world.now() + 1s;
    if (const std::vector<size_t> live = world.live(); !live.empty())
      world.host(live[turn_++ % live.size()]).digest_outlook(spec_);
  }

 private:
  std::string spec_ = people::copied_spec("previewed", 2);
  Instant next_ = Instant::min();
  size_t turn_ = 0;
};

std::string minutes(Duration time) {
  char text[32];
  std::snprintf(text, sizeof text, "%.4g", std::chrono::duration<double>(time).count() / 60);
  return text;
}

}  // namespace

std::vector<Fault> schedule_of(const RunShape& shape) {
  std::vector<Fault> faults =
      shape.is_life()
          ? draw_steps(shape.seed, shape.steps)
          : draw_schedule({shape.seed, shape.drawn_for != 0 ? shape.drawn_for : shape.hosts,
                           shape.length, shape.kinds, shape.lull});
  if (shape.only)
    std::erase_if(faults, [&](const Fault& fault) {
      return !std::binary_search(shape.only->begin(), shape.only->end(), fault.number);
    });
  return faults;
}

std::string command_line(const RunShape& shape) {
  std::string line = "./run sim --seed " + std::to_string(shape.seed) + " --nodes " +
                     std::to_string(shape.hosts) +
                     (shape.is_life() ? " --steps " + std::to_string(shape.steps)
                                      : " --minutes " + minutes(shape.length));
  if (shape.drawn_for != 0 && shape.drawn_for != shape.hosts)
    line += " --drawn-for " + std::to_string(shape.drawn_for);
  if (shape.calm != RunShape{}.calm) line += " --calm " + minutes(shape.calm);
  if (shape.lull != Duration{}) line += " --lull " + minutes(shape.lull);
  const auto list = [&](const std::string& option, const auto& items, const auto& text) {
    line += " --" + option + " ";
    for (size_t i = 0; i < items.size(); ++i) line += (i == 0 ? "" : ",") + text(items[i]);
    if (items.empty()) line += "none";
  };
  if (shape.kinds != usual_faults())
    list("faults", shape.kinds, [](FaultKind kind) { return std::string(name_of(kind)); });
  if (shape.defect != Defect::kNone) line += " --defect " + std::string(name_of(shape.defect));
  if (shape.only) list("only", *shape.only, [](size_t n) { return std::to_string(n); });
  return line;
}

Duration play(World& world, const RunShape& shape, bool stop_at_violation) {
  const auto over = [&] { return stop_at_violation && !world.violations().empty(); };
  if (world.size() <= OutlookSampler::kMostHosts) world.watch(std::make_unique<OutlookSampler>());
  FakeCopiers* copiers = nullptr;
  ForecastChecker* forecast = nullptr;
  const bool in_place = std::ranges::count(shape.kinds, FaultKind::kOwner) != 0;
  if (in_place || std::ranges::count(shape.kinds, FaultKind::kCopier) != 0) {
    auto checker = std::make_unique<ForecastChecker>();
    forecast = checker.get();
    world.watch(std::move(checker));
    copiers = &add_copiers(world);
  }
  FakeUnit* unit = in_place ? &FakeUnit::add_to(world, *copiers) : nullptr;
  if (in_place) unit->checker().knows_faults = false;
  world.start_all();
  if (!world.run_until([&] { return world.converged(); }, kMeet))
    world.violated("start", "the hosts do not find each other within 30 s");
  world.run_for(kRest);
  Player player(world, shape.length, copiers, unit,
                std::ranges::count(shape.kinds, FaultKind::kPriority) != 0);
  const Instant begun = world.now();
  for (const Fault& fault : schedule_of(shape)) {
    world.run_for(begun + fault.at - world.now());
    if (over()) return begun.time_since_epoch();
    player.begin(fault);
  }
  world.run_for(begun + shape.length - world.now());
  world.calm();
  for (Duration left = shape.calm; left > Duration{} && !over(); left -= 1s)
    world.run_for(std::min<Duration>(left, 1s));
  if (forecast != nullptr && !over()) forecast->lose_hosts(world, *copiers);
  return begun.time_since_epoch();
}

}  // namespace kith::sim
