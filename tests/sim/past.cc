#include "past.h"

#include <algorithm>
#include <array>
#include <memory>

#include "check_objects.h"
#include "copied_hosts.h"
#include "state/removed_node.h"

namespace kith::sim {
namespace {

class ClusterLife {
 public:
  explicit ClusterLife(World& world)
      : world_(world), rng_(world.rng().split()), hosts_(world.size()), spare_(world.add_host()) {
    // These assume that no disk goes back in time, and that every host has a right to its tasks.
    for (const char* name : {"growth", "slots", "starts", "stops", "takeovers", "storage",
                             "rollouts", "membership", "addresses", "limits"})
      world.stop_watching(name);
    auto checker = std::make_unique<ObjectChecker>();
    checker_ = checker.get();
    world.watch(std::move(checker));
    for (size_t host = 0; host <= spare_; ++host) {
      world.host(host).seeds.clear();
      for (size_t seed = 0; seed < spare_; ++seed)
        world.host(host).seeds.push_back(Network::address(seed));
    }
    const size_t founders = 1 + rng_.below(hosts_.size() - 1);
    for (size_t host = 0; host < founders; ++host) {
      hosts_[host].place = Place::kMember;
      world.start(host);
    }
    rest(5);
    for (int i = 0; i < 3; ++i) create();
  }

  void step() {
    using Step = void (ClusterLife::*)();
    static constexpr std::array<std::pair<Step, unsigned>, 14> kSteps = {{
        {&ClusterLife::create, 8},
        {&ClusterLife::remove, 7},
        {&ClusterLife::scale, 2},
        {&ClusterLife::try_a_name, 3},
        {&ClusterLife::let_weeks_pass, 2},
        {&ClusterLife::start_alone, 2},
        {&ClusterLife::go_away, 3},
        {&ClusterLife::come_back, 3},
        {&ClusterLife::back_up, 2},
        {&ClusterLife::restore, 2},
        {&ClusterLife::clone, 1},
        {&ClusterLife::boot_in_1970, 2},
        {&ClusterLife::come_from_elsewhere, 1},
        {&ClusterLife::remove_host, 1},
    }};
    unsigned total = 0;
    for (const auto& [action, weight] : kSteps) total += weight;
    auto draw = static_cast<unsigned>(rng_.below(total));
    for (const auto& [action, weight] : kSteps) {
      if (draw < weight) {
        (this->*action)();
        break;
      }
      draw -= weight;
    }
    world_.run_for(std::chrono::milliseconds(rng_.below(4'000)));
  }

  void end() {
    world_.tell("all hosts return");
    for (size_t host = 0; host < hosts_.size(); ++host)
      if (hosts_[host].place != Place::kUnused) bring_back(host);
    (void)world_.run_until([&] { return checker_->flaw(world_).empty(); }, std::chrono::minutes(3));
    pass_days(40);
    (void)world_.run_until([&] { return checker_->flaw(world_).empty(); }, std::chrono::minutes(3));
    checker_->judge_end(world_);
  }

 private:
  using Fate = ObjectChecker::Fate;
  enum class Place : uint8_t { kUnused, kAlone, kMember, kCutOff, kOff, kRemoved };
  struct Host {
    Place place = Place::kUnused;
    bool shared_all = false;  ///< when it was switched off, the members had all that it had
    std::unique_ptr<FakeDisk> backup;
  };
  static constexpr int64_t kDayMs = 86'400'000;

  void rest(int seconds) { world_.run_for(std::chrono::seconds(seconds)); }
  void tell(size_t host, const std::string& what) {
    world_.tell(world_.host(host).name() + " " + what);
  }

  std::optional<size_t> any(std::initializer_list<Place> places) {
    std::vector<size_t> found;
    for (size_t host = 0; host < hosts_.size(); ++host)
      if (std::ranges::count(places, hosts_[host].place) != 0) found.push_back(host);
    return found.empty() ? std::nullopt : std::optional(found[rng_.below(found.size())]);
  }
  std::optional<size_t> any_running() {
    const auto host = any({Place::kAlone, Place::kMember, Place::kCutOff});
    return host && world_.host(*host).agent_up() ? host : std::nullopt;
  }
  /// One that the host has and that no user has removed.
  std::string any_object(size_t host, std::string_view prefix = {}) {
    std::vector<std::string> keys;
    for (const auto& [key, object] : checker_->objects)
      if (key.starts_with(prefix) && object.fate == Fate::kExists &&
          id_on(world_, host, key) == object.id)
        keys.push_back(key);
    return keys.empty() ? "" : keys[rng_.below(keys.size())];
  }
  [[nodiscard]] const DocStore& docs(size_t host) const {
    return world_.host(host).node().documents();
  }
  /// Waits until another member has written all that this one has.
  bool shares_all(size_t host) {
    const auto shared = [&] {
      for (size_t other = 0; other < hosts_.size(); ++other)
        if (other != host && hosts_[other].place == Place::kMember &&
            world_.host(other).agent_up() && world_.host(host).agent_up() &&
            docs(other).root() == docs(host).root())
          return true;
      return false;
    };
    const bool done = world_.run_until(shared, std::chrono::seconds(5)).has_value();
    rest(1);
    return done;
  }

  // --- Users -----------------------------------------------------------------------------------

  static Edit creation(const std::string& key, uint32_t replicas) {
    const std::string name = key.substr(key.find('/') + 1);
    if (const auto data = data_of_key(key)) return CreateData{data->first, name, {}, "eA=="};
    if (key.starts_with(kNetworkPrefix)) {
      CreateNetwork create;
      create.network.name = name;
      return create;
    }
    if (replicas != 0) return CreateService{World::spec(name, replicas, "nginx")};
    return CreateService{R"({"Name":")" + name + R"(","TaskTemplate":{"ContainerSpec":{)" +
                         R"("Image":"db","Mounts":[{"Type":"volume","Source":")" + name +
                         R"(","Target":"/data"}]}}})"};
  }
  static Edit removal(const std::string& key, const std::string& id) {
    if (const auto data = data_of_key(key)) return RemoveData{data->first, id};
    return key.starts_with(kNetworkPrefix) ? Edit(RemoveNetwork{id}) : RemoveService{id};
  }

  void create() {
    const auto host = any_running();
    if (!host) return;
    constexpr std::array kKinds = {"service/", "service/", "secret/", "config/", "network/"};
    const std::string key = kKinds.at(rng_.below(kKinds.size())) + ("o" + std::to_string(++made_));
    const auto replicas = static_cast<uint32_t>(rng_.below(3));  // 0: one with a volume
    tell(*host, "creates " + key);
    if (!world_.ask(*host, creation(key, replicas)).result) return;
    checker_->objects[key] = {id_on(world_, *host, key), Fate::kExists, replicas,
                              docs(*host).find(key)->version};
  }

  void remove() {
    const auto host = any_running();
    const std::string key = host ? any_object(*host) : "";
    if (key.empty()) return;
    ObjectChecker::Object& object = checker_->objects.at(key);
    tell(*host, "removes " + key);
    object.fate =
        docs(*host).find(key)->version < object.changed ? Fate::kContested : Fate::kRemoved;
    if (!world_.ask(*host, removal(key, object.id)).result) object.fate = Fate::kExists;
  }

  void scale() {
    const auto host = any_running();
    const std::string key = host ? any_object(*host, "service/") : "";
    if (key.empty()) return;
    ObjectChecker::Object& object = checker_->objects.at(key);
    if (object.replicas == 0 || docs(*host).find(key)->version < object.changed) return;
    const uint32_t replicas = 1 + object.replicas % 3;
    if (!world_.scale(*host, key.substr(key.find('/') + 1), replicas).result) return;
    object.replicas = replicas;
    object.changed = docs(*host).find(key)->version;
  }

  /// On a host that has never met the others, under a name that they use.
  void try_a_name() {
    const auto host = any({Place::kAlone});
    if (!host || checker_->objects.empty()) return;
    const auto at = static_cast<ptrdiff_t>(rng_.below(checker_->objects.size()));
    const std::string key = std::next(checker_->objects.begin(), at)->first;
    if (docs(*host).find_any(key) != nullptr) return;
    tell(*host, "tries and removes its own " + key);
    checker_->trial = {*host, key};
    if (world_.ask(*host, creation(key, 1)).result) {
      const Edit edit = removal(key, id_on(world_, *host, key));
      (void)world_.run_until([&] { return world_.ask(*host, edit).result.has_value(); },
                             std::chrono::seconds(30));
    }
    checker_->trial.reset();
  }

  // --- Time ------------------------------------------------------------------------------------

  void pass_days(int64_t days) {
    world_.tell(std::to_string(days) + " days pass");
    calendar_ms_ += days * kDayMs;
    for (size_t host = 0; host < world_.size(); ++host)
      world_.host(host).clocks().wall_offset_ms += days * kDayMs;
    rest(62);  // agents tidy up once a minute
  }
  void let_weeks_pass() { pass_days(20 + static_cast<int64_t>(rng_.below(40))); }

  void boot_in_1970() {
    const auto host = any({Place::kAlone, Place::kMember, Place::kCutOff});
    if (!host) return;
    power_off(*host);
    unset_clock(*host);
    power_on(*host);
  }
  void unset_clock(size_t host) {
    tell(host, "has no clock");
    world_.host(host).clocks().wall_offset_ms -= world_.host(host).now().wall.ms - 30'000;
  }

  // --- Hosts -----------------------------------------------------------------------------------

  void power_off(size_t host) {
    world_.host(host).crash();
    rest(2);
  }
  void power_on(size_t host) {
    world_.host(host).boot();
    world_.start(host);
  }
  void cut_off(size_t host, Place place) {
    hosts_[host].place = place;
    rewire();
  }
  void rewire() {
    world_.net().heal_all();
    for (size_t host = 0; host < hosts_.size(); ++host)
      if (hosts_[host].place == Place::kAlone || hosts_[host].place == Place::kCutOff)
        world_.net().isolate(host, world_.size());
  }
  void bring_back(size_t host) {
    if (hosts_[host].place != Place::kRemoved) hosts_[host].place = Place::kMember;
    rewire();
    power_on(host);
  }

  void start_alone() {
    const auto host = any({Place::kUnused});
    if (!host) return;
    tell(*host, "starts alone");
    cut_off(*host, Place::kAlone);
    if (rng_.chance(1, 3)) unset_clock(*host);
    power_on(*host);
    rest(5);
  }

  void go_away() {
    const auto host = any({Place::kMember});
    if (!host) return;
    if (rng_.chance(1, 2)) {
      tell(*host, "is cut off");
      cut_off(*host, Place::kCutOff);
    } else {
      hosts_[*host].shared_all = shares_all(*host);
      tell(*host, "is switched off");
      hosts_[*host].place = Place::kOff;
      power_off(*host);
    }
    if (rng_.chance(2, 3)) return;
    create();
    remove();
    pass_days(100);
  }

  void come_back() {
    const auto host = any({Place::kAlone, Place::kCutOff, Place::kOff});
    if (!host) return;
    tell(*host, "comes back");
    if (rng_.chance(1, 2))  // a time server has answered
      world_.host(*host).clocks().wall_offset_ms = calendar_ms_;
    bring_back(*host);
  }

  void back_up() {
    const auto host = any_running();
    if (!host) return;
    tell(*host, "is backed up");
    hosts_[*host].backup = std::make_unique<FakeDisk>(unused_queue_, Rng(0), nullptr);
    hosts_[*host].backup->copy(world_.host(*host).disk());
  }

  void restore() {
    const auto host = any({Place::kMember});
    if (!host || !hosts_[*host].backup || !shares_all(*host)) return;
    tell(*host, "returns from its backup");
    power_off(*host);
    world_.host(*host).put_back(*hosts_[*host].backup);
    if (rng_.chance(1, 3)) cut_off(*host, Place::kCutOff);
    power_on(*host);
  }

  void clone() {
    const auto host = any({Place::kMember});
    if (!host || !world_.host(*host).agent_up()) return;
    world_.host(spare_).boot();
    start_clone(world_, *host, spare_, rng_.chance(1, 2));
    rest(10);
    if (!world_.host(*host).agent_up())
      world_.violated("objects", "a clone has evicted " + world_.host(*host).name());
    power_off(spare_);
  }

  void come_from_elsewhere() {
    const auto host = any({Place::kUnused});
    const auto member = any({Place::kMember});
    if (!host || !member || !world_.host(*member).agent_up()) return;
    const std::string ours = any_object(*member, "service/");
    const bool removes = rng_.chance(1, 2);
    start_with_foreign_state(world_, *host, [&](World& other) {
      (void)other.create(0, "foreign", 1);
      if (ours.empty()) return;
      const std::string name = ours.substr(ours.find('/') + 1);
      (void)other.create(0, name, 1);
      if (removes) (void)other.remove(0, name);
    });
    rest(10);
    power_off(*host);
    world_.host(*host).boot();
    reset_host(world_, *host);
    hosts_[*host].place = Place::kMember;
  }

  void remove_host() {
    const auto host = any({Place::kOff});
    const auto member = any({Place::kMember});
    if (!host || !member || !hosts_[*host].shared_all || !checker_->removed_hosts.empty()) return;
    tell(*member, "removes " + world_.host(*host).name());
    if (!world_.ask(*member, RemoveNode{world_.host(*host).id()}).result) return;
    // While a member's version is unknown, the command warns that the host can join again.
    if (docs(*member).find(removed_key(world_.host(*host).id())) == nullptr) return;
    hosts_[*host].place = Place::kRemoved;
    checker_->removed_hosts.insert(world_.host(*host).id());
  }

  World& world_;
  Rng rng_;
  EventQueue unused_queue_;  // for the backups, which are never written to
  std::vector<Host> hosts_;
  size_t spare_;
  ObjectChecker* checker_ = nullptr;
  int64_t calendar_ms_ = 0;
  unsigned made_ = 0;
};

}  // namespace

Duration play_past(World& world, Duration length) {
  const Instant begun = world.now();
  ClusterLife life(world);
  while (world.now() - begun < length && world.violations().empty()) life.step();
  if (world.violations().empty()) life.end();
  return begun.time_since_epoch();
}

}  // namespace kith::sim
