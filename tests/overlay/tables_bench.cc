// For bench/overlay.py: how soon a host's kernel has what the records say, with thousands of
// replicas.
//
//   tables_bench KEY=VALUE...
//
// In the namespaces of a host whose agent is not running: takes over its table `kith` and the
// entries of one network, adds `replicas` that do not exist, has `single` of them move one at a
// time, then `rate` a second for `seconds`. The service with id `service` keeps its real replicas,
// one of which, `leaving`, goes and comes back all the while. What is worked out and written, and
// by what, is the agent's own. Prints two lines of JSON, the second at the end.

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "io/loop.h"
#include "overlay/nat/traffic_driver.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/traffic.h"
#include "overlay/vxlan/kernel.h"

using namespace kith;

namespace {

constexpr uint8_t kHosts = 50;  ///< that do not exist
constexpr uint32_t kFirstIndex = 100;
constexpr size_t kServices = 200;
constexpr Duration kPatience = std::chrono::seconds(10);

using Words = std::map<std::string, std::string>;

[[noreturn]] void die(const std::string& what) {
  std::fprintf(stderr, "tables_bench: %s\n", what.c_str());
  std::exit(1);
}

double ms_since(Instant begun) {
  return std::chrono::duration<double, std::milli>(read_now().mono - begun).count();
}

NodeId node(uint8_t number) {
  NodeId id;
  id.key[0] = number;
  return id;
}

std::shared_ptr<const ServiceDoc> service(const std::string& id, const std::string& network) {
  ServiceDoc doc;
  doc.id = doc.name = id;
  doc.spec.networks.push_back({network, {}});
  return std::make_shared<const ServiceDoc>(doc);
}

std::shared_ptr<const TaskRecord> task(const std::string& of, NodeId at, const std::string& network,
                                       Ipv4 address) {
  TaskRecord record;
  record.id = address.text();
  record.service_id = of;
  record.node = at;
  record.state = TaskState::kRunning;
  record.attachments = {{network, address, Mac::of(address), {}}};
  return std::make_shared<const TaskRecord>(record);
}

/// One host's records, of which many are made up.
class Records {
 public:
  explicit Records(const Words& words) : words_(words) {
    view_.self = node(1);
    NetworkDoc app;
    app.id = words.at("network");
    app.name = "app";
    app.subnet = *Ipv4Prefix::parse(words.at("subnet"));
    app.gateway = app.subnet.at(1);
    app.vni = kFirstVni;
    app_ = view_.networks["app"] = std::make_shared<const NetworkDoc>(app);
    view_.hosts[node(1)] = {"self", words.at("self"), static_cast<uint32_t>(number("self_index")),
                            Liveness::kAlive};
    view_.hosts[node(2)] = {"peer", words.at("peer"), static_cast<uint32_t>(number("peer_index")),
                            Liveness::kAlive};
    for (uint8_t i = 0; i < kHosts; ++i)
      view_.hosts[node(static_cast<uint8_t>(3 + i))] = {"made-up-" + std::to_string(i),
                                                        "192.0.2." + std::to_string(1 + i),
                                                        kFirstIndex + i, Liveness::kAlive};
    ServiceDoc real = *service(words.at("service"), app.id);
    real.addresses[app.id] = *Ipv4::parse(words.at("address"));
    view_.services[real.id] = std::make_shared<const ServiceDoc>(real);
    for (const char* key : {"staying", "leaving"})
      put(task(real.id, node(2), app.id, *Ipv4::parse(words.at(key))));
    for (size_t i = 0; i < kServices; ++i) {
      const std::string id = "made-up-" + std::to_string(i);
      view_.services[id] = service(id, app.id);
    }
    const size_t count = number("replicas");
    for (size_t i = 0; i < count; ++i) made_up_.push_back(made_up(i, i));
    for (const auto& one : made_up_) put(one);
    generation_.assign(count, 0);
  }

  [[nodiscard]] uint64_t number(const std::string& key) const {
    return std::strtoull(words_.at(key).c_str(), nullptr, 10);
  }

  /// One replica moves to another host; each tenth time the real one goes, or comes back.
  void change() {
    const size_t turn = turn_++;
    if (turn % 10 == 0) {
      TaskRecord record = *tasks_.at(node(2)).at(words_.at("leaving"));
      const bool runs = record.desired == TaskState::kRunning;
      record.desired = runs ? TaskState::kShutdown : TaskState::kRunning;
      return put(std::make_shared<const TaskRecord>(record));
    }
    const size_t which = turn * 7919 % generation_.size();
    tasks_.at(made_up_[which]->node).erase(made_up_[which]->id);
    changed_.insert(made_up_[which]->node);
    made_up_[which] = made_up(which, which + ++generation_[which]);
    put(made_up_[which]);
  }

  /// From the records to a view of them, as the agent does it each time.
  void gather() {
    for (const NodeId& node : changed_) {
      HostRecords::Tasks tasks;
      for (const auto& [id, record] : tasks_[node]) tasks.push_back(record);
      auto& records = view_.records[node];
      records = host_records(std::move(tasks), {}, records.get(), {});
    }
    changed_.clear();
  }

  [[nodiscard]] HostOverlay overlay() const {
    return host_overlay(view_, OverlayConfig{}, {app_->id}, 1500);
  }
  [[nodiscard]] Ruleset rules(const HostNetwork& network) const {
    const std::vector<BridgedNetwork> here = {
        {network.id, {network.bridge, network.subnet, network.internal, true}}};
    return ruleset_of(traffic_of(view_, here, {7117, 7119}, {}));
  }

 private:
  using Task = std::shared_ptr<const TaskRecord>;
  void put(const Task& record) {
    tasks_[record->node][record->id] = record;
    changed_.insert(record->node);
  }
  /// Replica `which`, on the made-up host that `host` leads to.
  [[nodiscard]] std::shared_ptr<const TaskRecord> made_up(size_t which, size_t host) const {
    const auto at = static_cast<uint8_t>(host % kHosts);
    const Ipv4Prefix slice = *slice_of(*app_, kFirstIndex + at);
    return task("made-up-" + std::to_string(which % kServices), node(static_cast<uint8_t>(3 + at)),
                app_->id, slice.at(2 + static_cast<uint32_t>(which / kHosts)));
  }

  Words words_;
  OverlayView view_;
  std::shared_ptr<const NetworkDoc> app_;
  std::map<NodeId, std::map<std::string, Task>> tasks_;  ///< as the agent has them
  std::set<NodeId> changed_;                             ///< since they were gathered
  std::vector<Task> made_up_;
  std::vector<size_t> generation_;
  size_t turn_ = 0;
};

/// The kernel of this host, as the agent's drivers write it.
class Host {
 public:
  explicit Host(Loop& loop)
      : loop_(loop), kernel_(OverlayKernel::open()), traffic_(loop, false, [](const auto& state) {
          if (!state.fault.empty()) die(state.fault);
        }) {
    if (!kernel_) die(kernel_.error().message);
    auto links = kernel_->links();
    if (!links) die(links.error().message);
    links_ = *links;
  }

  void entries(const HostNetwork& network) {
    const Status done = before_.id.empty() ? kernel_->settle(network, links_)
                                           : kernel_->change(before_, network, links_);
    if (!done) die(done.error().message);
    before_ = network;
  }
  void maps(Ruleset rules) {
    traffic_.want(std::move(rules));
    if (!loop_.run_until([this] { return traffic_.written(); }, kPatience))
      die("the rules are not written");
  }
  void settle() {
    if (!loop_.run_until([this] { return traffic_.settled(); }, kPatience))
      die("connections are not forgotten");
  }
  /// Milliseconds: worked out, entries, maps.
  std::array<double, 3> write(Records& records) {
    const Instant begun = read_now().mono;
    records.gather();
    const HostNetwork network = records.overlay().networks.at(0);
    Ruleset rules = records.rules(network);
    const double worked_out = ms_since(begun);
    entries(network);
    const double written = ms_since(begun);
    maps(std::move(rules));
    return {worked_out, written - worked_out, ms_since(begun) - written};
  }

 private:
  Loop& loop_;
  Result<OverlayKernel> kernel_;
  OverlayKernel::Links links_;
  TrafficDriver traffic_;
  HostNetwork before_;
};

void print_first(Host& host, Records& records) {
  const auto [worked_out, entries, maps] = host.write(records);
  std::printf("{\"worked_out_ms\": %.1f, \"entries_ms\": %.1f, \"maps_ms\": %.1f", worked_out,
              entries, maps);
}

void print_single(Host& host, Records& records) {
  std::array<std::vector<double>, 4> took;  // the parts, and all
  for (uint64_t left = records.number("single"); left > 0; --left) {
    records.change();
    host.settle();
    const auto parts = host.write(records);
    for (size_t i = 0; i < parts.size(); ++i) took[i].push_back(parts[i]);
    took.back().push_back(parts[0] + parts[1] + parts[2]);
  }
  for (auto& one : took) std::ranges::sort(one);
  const size_t middle = took[0].size() / 2;
  std::printf(
      ", \"one_ms\": %.2f, \"one_p99_ms\": %.2f, \"one_worked_out_ms\": %.2f, "
      "\"one_entries_ms\": %.2f, \"one_maps_ms\": %.2f}\n",
      took[3].at(middle), took[3].at(took[3].size() * 99 / 100), took[0].at(middle),
      took[1].at(middle), took[2].at(middle));
}

/// What is due is written together, as an agent does that finds more than one change.
void print_sustained(Loop& loop, Host& host, Records& records) {
  const auto rate = static_cast<double>(records.number("rate"));
  const uint64_t wanted = records.number("rate") * records.number("seconds");
  const Instant begun = read_now().mono;
  const auto due_at = [&](uint64_t change) { return static_cast<double>(change) * 1e3 / rate; };
  uint64_t done = 0;
  uint64_t passes = 0;
  double latest = 0;
  while (done < wanted) {
    const double oldest = due_at(done);
    uint64_t due = 0;
    for (; done < wanted && due_at(done) <= ms_since(begun); ++done, ++due) records.change();
    if (due == 0) {
      (void)loop.run_until([] { return false; }, std::chrono::milliseconds(1));
      continue;
    }
    host.write(records);
    ++passes;
    latest = std::max(latest, ms_since(begun) - oldest);
  }
  std::printf("{\"changes\": %llu, \"passes\": %llu, \"seconds\": %.2f, \"latest_ms\": %.1f}\n",
              static_cast<unsigned long long>(done), static_cast<unsigned long long>(passes),
              ms_since(begun) / 1e3, latest);
}

}  // namespace

int main(int argc, char** argv) {
  Words words;
  for (int i = 1; i < argc; ++i) {
    const std::string word = argv[i];
    const size_t equals = word.find('=');
    if (equals == std::string::npos) die(word + ": not KEY=VALUE");
    words[word.substr(0, equals)] = word.substr(equals + 1);
  }
  Loop loop;
  Records records(words);
  Host host(loop);
  print_first(host, records);
  print_single(host, records);
  std::fflush(stdout);
  print_sustained(loop, host, records);
  return 0;
}
