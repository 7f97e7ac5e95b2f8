#include "agent/agent.h"

#include <sodium.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <utility>

#include "agent/address_watch.h"
#include "agent/agent_copies.h"
#include "agent/agent_history.h"
#include "agent/agent_lan.h"
#include "agent/agent_mesh.h"
#include "agent/agent_names.h"
#include "agent/cluster_socket.h"
#include "agent/debug_log.h"
#include "agent/host_address.h"
#include "agent/host_identity.h"
#include "agent/host_tuning.h"
#include "agent/identity_file.h"
#include "agent/lan_broadcasts.h"
#include "agent/log.h"
#include "agent/operation_calls.h"
#include "agent/protected_host/agent_in_place.h"
#include "copier/tree/files.h"
#include "dashboard/dashboard.h"
#include "engine/docker/task_files.h"
#include "engine/guard/fence.h"
#include "gossip/announcement.h"
#include "io/leader_bypass.h"
#include "io/time_zones.h"
#include "overlay/plan/traffic.h"
#include "overlay/reset/reset_driver.h"

namespace kith {
namespace {

/// A wake-up this late lets the loop read what waits before any timer of the Node fires.
constexpr Duration kLate = std::chrono::milliseconds(20);
/// Who leaves for good waits this long for the engine to remove what has ended.
constexpr Duration kTidy = std::chrono::seconds(30);
constexpr Duration kTidyLook = std::chrono::milliseconds(50);
constexpr Duration kHousekeeping = std::chrono::seconds(10);

uint64_t draw() {
  uint64_t value = 0;
  randombytes_buf(&value, sizeof value);
  return value;
}

void log_resets(const Result<size_t>& count) {
  if (!count)
    log_line(LogLevel::kError, "connections to a lost task may hang: " + count.error().message);
  else if (*count != 0)
    log_line(LogLevel::kInfo, "connections to lost tasks were reset: " + std::to_string(*count));
}

/// Docker serves the ports in host mode. They are watched again at a task's end, since the next
/// listener may come before any poll has missed this one. `known`: the UDP ports, by task.
void watch_host_ports(const HostEvent& event, std::map<std::string, std::set<PortKey>>& known,
                      TrafficDriver& traffic) {
  const auto watch = [&](const std::string& task, const std::vector<PortSpec>& ports) {
    for (const PortSpec& port : ports)
      if (const auto key = port_key(port); key && key->protocol == PortProtocol::kUdp) {
        known[task].insert(*key);
        traffic.watch_udp_port(*key);
      }
  };
  const auto release = [&](const std::string& task) {
    if (const auto ports = known.extract(task))
      for (const PortKey& key : ports.mapped()) traffic.watch_udp_port(key);
  };
  if (const auto* task = std::get_if<TaskProgress>(&event)) watch(task->task_id, task->ports);
  if (const auto* task = std::get_if<TaskGone>(&event)) release(task->task_id);
  if (const auto* task = std::get_if<TaskExited>(&event)) release(task->task_id);
  if (const auto* all = std::get_if<Inventory>(&event)) {
    known.clear();
    for (const ContainerInfo& container : all->containers)
      watch(container.task_id, container.ports);
  }
}

}  // namespace

std::string traffic_fault(const TrafficDriver::State& state) {
  if (state.leads) return "virtual IPs and published ports: " + state.fault;
  return "this host has no published ports, and service names resolve to task addresses: " +
         state.fault;
}

std::string host_name() {
  char name[256] = {};
  return gethostname(name, sizeof name - 1) == 0 && name[0] != 0 ? name : "localhost";
}

// --- Making ------------------------------------------------------------------------------------

Agent::Agent(Loop& loop, const Config& config, std::string name, std::string address)
    : loop_(loop),
      config_(config),
      name_(std::move(name)),
      address_(std::move(address)),
      timer_(loop,
             [this] {
               (void)wake();
               soon();
             }),
      tidying_(loop, [this] { finish(); }),
      housekeeping_(loop,
                    [this] {
                      address_watch_->refresh();
                      if (broadcasts_) broadcasts_->refresh();
                      copies_->link().refresh();
                      if (auto fault = host_checks_.news_of_starts(config_)) {
                        node_->overlay(NetworkTrouble{{}, std::move(*fault)}, wake(), effects_);
                        soon();
                      }
                      heap_.trim_if_wasteful();
                    }),
      resolver_(loop) {}

Agent::~Agent() {
  cluster_socket_.reset();
  dashboard_.reset();
  calls_.reset();
  api_.reset();
  history_.reset();
  in_place_.reset();
  storage_.reset();
  copies_.reset();
  docker_.reset();
  guard_.reset();
  lan_.reset();
  mesh_.reset();
  traffic_.reset();
  overlay_.reset();
}

Result<std::unique_ptr<Agent>> Agent::open(Loop& loop, const Config& config) {
  auto address = starting_address(config);
  if (!address) return fail(config.file + ": " + address.error().message);
  const std::string name = config.node.name == "auto" ? host_name() : config.node.name;
  std::unique_ptr<Agent> agent(new Agent(loop, config, name, *address));
  if (auto started = agent->start(); !started) return fail(started.error());
  return agent;
}

Result<NodeSetup> Agent::set_up() {
  auto database = Database::open(config_.data_dir, config_.cluster, read_now().wall);
  if (!database) return fail(database.error());
  database_.emplace(std::move(*database));
  set_aside_ = database_->set_aside();
  if (!set_aside_.empty() && access(set_aside_.c_str(), F_OK) != 0) {
    if (auto accepted = database_->accept_loss(); !accepted) return fail(accepted.error());
    set_aside_.clear();
  }
  if (!set_aside_.empty())
    log_line(LogLevel::kError, "the database was damaged and is kept as " + set_aside_ +
                                   ". The agent recovers its state from the other hosts. Remove "
                                   "that file once your services are listed again");
  // Before the identity, which alone would be that of an early release.
  if (auto kept = address_watch_->save(); !kept) return fail(kept.error());
  const bool new_identity = access((config_.data_dir + "/identity").c_str(), F_OK) != 0;
  auto identity = load_identity(config_.data_dir);
  if (!identity) return fail(identity.error());
  name_ = unclaimed_name(name_, config_.data_dir, identity->id());
  database_->seal_with(AtRest(keyed_hash(identity->seed(), "kith at rest", {})));
  auto loaded = database_->load();
  if (!loaded) return fail(loaded.error());
  if (const size_t lost = loaded->unreadable.size(); lost > 0)
    log_line(LogLevel::kError,
             std::to_string(lost) +
                 " secrets or services with registry credentials on this disk were encrypted under "
                 "another node identity. The agent recovers them from the other hosts");
  // Else those would take them for deleted here.
  if (!loaded->unreadable.empty()) loaded->horizon = {};

  // The ring outlives the database, as the identity does: without it nobody would answer.
  if (auto ring = load_ring(config_.data_dir); !loaded->meta.contains(std::string(kRingMeta)))
    if (!ring.empty()) loaded->meta[std::string(kRingMeta)] = std::move(ring);

  // So does what it said as a voter of leases: else it would vote by lists that are over.
  const auto unreadable = restore_votes(config_.data_dir, loaded->meta);
  if (!unreadable) return fail(unreadable.error());
  if (!unreadable->empty())
    log_line(LogLevel::kError,
             *unreadable +
                 " cannot be read. It holds this host's votes for majority services. This host "
                 "grants no leases until a majority of the other voters has confirmed the voter "
                 "list. Start the voters that are down. If they are gone for good, remove that "
                 "file and restart kith here");

  const bool same_configuration = unchanged_since_last_start(config_);
  Epoch epoch = 1;
  if (const auto at = loaded->meta.find("epoch"); at != loaded->meta.end())
    epoch = std::strtoull(std::string(as_text(at->second)).c_str(), nullptr, 10) + 1;
  epoch = std::max(epoch, load_epoch(config_.data_dir) + 1);
  if (auto kept = save_epoch(config_.data_dir, epoch); !kept) return fail(kept.error());
  StoreBatch batch;
  const std::string text = std::to_string(epoch);
  batch.meta["epoch"] = Bytes(text.begin(), text.end());
  // With the epoch, because an older release may have run in between.
  if (const auto boot = copier::read_file("/proc/sys/kernel/random/boot_id")) {
    const std::string now = text + " " + *boot;
    const std::string before = std::to_string(epoch - 1) + " ";
    if (const auto at = loaded->meta.find("boot");
        at != loaded->meta.end() && as_text(at->second).starts_with(before))
      start_ = as_text(at->second) == before + *boot ? history::Start::kSameBoot
                                                     : history::Start::kNewBoot;
    batch.meta["boot"] = Bytes(now.begin(), now.end());
  }
  if (auto written = database_->write(batch); !written)
    return fail("data_dir: " + config_.data_dir + ": " + written.error().message);

  NodeSetup setup{config_.cluster,
                  std::move(*identity),
                  KeyRing(ClusterKey{config_.key}),
                  name_,
                  Endpoint{address_, config_.gossip.port},
                  config_.node.labels,
                  config_.node.weight,
                  !config_.engine.docker_socket.empty(),
                  {},
                  swim_config(config_),
                  epoch,
                  draw(),
                  std::move(*loaded)};
  setup.new_identity = new_identity;
  setup.hardware = hardware_addresses(address_watch_->devices());
  setup.same_configuration = same_configuration;
  setup.confirmed = take_confirmation(config_.data_dir, ClusterKey{config_.key});
  setup.command_options = command_options(config_);
  setup.zones = host_time_zone;
  if (setup.has_engine) setup.fence_fault = fence_fault();
  setup.overlay = config_.overlay;
  setup.images = config_.images;
  setup.copier_port = config_.volumes.port;
  setup.wireguard_key = wireguard_public_key(setup.identity);
  setup.advertise = config_.node.advertise;
  setup.discovery = config_.discovery && !is_loopback(address_);
  for (const std::string& seed : config_.join) {
    auto endpoint = parse_host_port(seed, config_.gossip.port);
    if (!endpoint) return fail(endpoint.error());
    if (*endpoint != setup.address) setup.seeds.push_back(std::move(*endpoint));
  }
  return setup;
}

Status Agent::start() {
  const auto on_datagram = [this](const Endpoint& from, ByteView bytes) {
    node_->datagram(from, bytes, wake(), effects_);
    soon();
  };
  const auto on_stream = [this](ByteStream stream) {
    const uint64_t number = next_accepted_;
    next_accepted_ += 2;
    std::string source = stream.peer().host;
    attach(number, std::move(stream));
    node_->stream_accepted(number, wake(), effects_);
    node_->stream_from(number, std::move(source));
    soon();
  };
  const auto on_others = [this](std::vector<std::string> addresses) {
    node_->announce_also(std::move(addresses), wake());
    soon();
  };
  address_watch_ = std::make_unique<AddressWatch>(
      loop_, config_, address_,
      AddressWatch::Handlers{[this] { return nodes(); },
                             [this] { return node_->reached_directly(); }, on_stream, on_others,
                             [this](const std::string& address) { restart_at(address); }});
  auto setup = set_up();
  if (!setup) return fail(setup.error());
  // The host may not have the address yet.
  auto udp_port = BoundSocket::bind(setup->address, false);
  if (!udp_port) return fail(udp_port.error());
  auto tcp_port = BoundSocket::bind(setup->address, true);
  if (!tcp_port) return fail(tcp_port.error());
  auto udp = UdpSocket::adopt(loop_, udp_port->release(), on_datagram);
  if (!udp) return fail(udp.error());
  udp_.emplace(std::move(*udp));
  auto listener = Listener::adopt(loop_, tcp_port->release(), on_stream);
  if (!listener) return fail(listener.error());
  listener_.emplace(std::move(*listener));
  if (setup->discovery)
    broadcasts_ = std::make_unique<LanBroadcasts>(loop_, setup->address, on_datagram);

  const Identity identity = setup->identity;
  node_ = std::make_unique<Node>(std::move(*setup), Rng(draw()), read_now(), effects_);
  warn_of_keys();
  open_storage(identity);
  const auto on_mesh = [this](const MeshFacts& facts) {
    node_->mesh(facts, wake(), effects_);
    soon();
  };
  mesh_ = std::make_unique<AgentMesh>(loop_, config_, identity, address_, Rng(draw()),
                                      AgentMesh::Handlers{on_mesh, on_datagram, on_stream});
  std::vector<BoundSocket> inherited = inherited_sockets();
  const BoundSocket api_socket = take_unix_socket(inherited);
  names_ = std::make_unique<AgentNames>(loop_, config_, node_->names(), Rng(draw()),
                                        std::move(inherited));
  const auto tell_node = [this](const OverlayEvent& event) {
    node_->overlay(event, wake(), effects_);
    soon();
  };
  paths_ = std::make_unique<PathDriver>(loop_, Rng(draw()), tell_node);
  resets_ = std::make_unique<ResetDriver>(loop_, log_resets);

  ApiConfig api;
  api.socket = config_.api.socket;
  api.names = config_.api.names;
  api.admission = this;
  api.socket_options.keep_as = "api";
  api.socket_options.inherited = api_socket.fd();
  if (!config_.api.listen.empty()) {
    auto endpoint = parse_host_port(config_.api.listen, 0);
    if (!endpoint) return fail(endpoint.error());
    api.listen = *endpoint;
    api.public_routes = config_.api.public_routes;
    api.listen_ahead = address_watch_->gone();
  }
  auto server = ApiServer::open(loop_, *this, api);
  if (!server) return fail(server.error());
  api_ = std::move(*server);
  calls_ = std::make_unique<OperationCalls>(loop_, *this, config_.api.socket,
                                            config_.engine.docker_socket,
                                            [this](uint64_t call, Result<std::string> answer) {
                                              node_->answered(call, std::move(answer), wake());
                                              soon();
                                            });
  dashboard_ = std::make_unique<Dashboard>(
      loop_, *this, *api_, load_logins(config_.data_dir),
      [folder = config_.data_dir](const std::string& text) { return save_logins(folder, text); });
  if (!config_.engine.docker_socket.empty()) {
    auto overlay =
        OverlayDriver::open(loop_, config_.engine.docker_socket, address_,
                            [this, tell_node](const OverlayEvent& event) {
                              traffic_->look_at_bridges();
                              if (const auto* listed = std::get_if<HostContainers>(&event))
                                names_->containers_listed(listed->containers);
                              tell_node(event);
                            });
    if (!overlay) return fail(overlay.error());
    overlay_ = std::move(*overlay);
    lan_ = std::make_unique<AgentLan>(loop_, node_->catalog(), config_.engine.docker_socket,
                                      tell_node);
    open_cluster_socket();
    traffic_ = std::make_unique<TrafficDriver>(
        loop_, config_.overlay.shortcut,
        [this, tell_node,
         known = TrafficDriver::State{}](const TrafficDriver::State& state) mutable {
          names_->traffic_changed(state);
          if (state.rules && state.rules != known.rules) tell_node(*state.rules);
          if (state.shortcut != known.shortcut && !state.shortcut.empty())
            log_line(LogLevel::kInfo, state.shortcut);
          const bool same = state.fault == known.fault && state.leads == known.leads;
          known = state;
          if (same) return;
          if (state.fault.empty())
            log_line(LogLevel::kInfo, "virtual IPs and published ports work again");
          else
            log_line(LogLevel::kError, traffic_fault(state));
          node_->overlay(AddressesLead{state.leads}, wake(), effects_);
          soon();
        });
  }
  disk_ = std::make_unique<Worker>(loop_);
  return {};
}

void Agent::open_storage(const Identity& identity) {
  copies_ = std::make_unique<AgentCopies>(
      loop_, *node_, config_, identity,
      [this](const CopierFacts& facts) {
        node_->copier(facts, wake(), effects_);
        soon();
      },
      [this](const OutputEvent& event) {
        node_->output(event, wake(), effects_);
        soon();
      },
      [this](Edit one, Created done) { edit(std::move(one), std::move(done)); });
  storage_ = std::make_unique<AgentStorage>(
      loop_, *this, *node_, *copies_, config_.engine.docker_socket, config_.data_dir,
      [this](const HostEvent& event) {
        node_->host(event, wake(), effects_);
        soon();
      },
      [this](Edit one, Done done) {
        edit(std::move(one), [done = std::move(done)](const Result<std::string>& outcome) {
          done(outcome ? Status{} : fail(outcome.error()));
        });
      },
      [this](uint64_t conflict_id) {
        node_->dismiss_conflict(conflict_id, wake());
        soon();
      });
}

void Agent::open_cluster_socket() {
  DiscoveryFeed feed;
  feed.synced = [this] { return others_known_; };
  feed.standalone = [this] {
    std::vector<ContainerRecord> all;
    for (const auto& [node, containers] : node_->catalog().containers())
      for (const auto& [id, container] : containers) all.push_back(*container);
    return all;
  };
  cluster_socket_ = std::make_unique<ClusterSocket>(
      loop_, *this, config_.api.socket + ".d", std::move(feed), [this](const std::string& task) {
        node_->host(TaskHealth{task, Health::kUnhealthy}, wake(), effects_);
        soon();
      });
}

void Agent::protect_host(const std::string& request, const Created& done) {
  in_place_ ? in_place_->protect(request, done) : Cluster::protect_host(request, done);
}

void Agent::rehearse(const std::string& request, const Created& done) {
  in_place_ ? in_place_->rehearse(request, done) : Cluster::rehearse(request, done);
}

void Agent::warn_of_keys() const {
  const Keys& keys = node_->keys();
  if (!keys.damage().empty())
    log_line(LogLevel::kError, "data_dir: " + config_.data_dir + ": " + keys.damage());
  const uint64_t primary = keys.ring().primary_id();
  if (keys.configured().id() == primary) return;
  log_line(LogLevel::kWarn, "the keyring in " + config_.data_dir +
                                " takes precedence over the key in " + config_.file +
                                ": the cluster's key is " + key_id_text(primary) +
                                " now, and is stored in " + config_.data_dir +
                                "/key. Use that key to configure new hosts");
}

std::string Agent::run() {
  const auto quit = [this](int number) {
    log_line(LogLevel::kInfo,
             std::string("stopping on ") + strsignal(number) +
                 "; containers keep running, and the agent adopts them at its next start");
    if (stopping_ || !farewells_.empty()) return loop_.stop();
    tasks_stay_ = true;
    node_->stop(wake(), effects_);
    soon();
  };
  Signals signals(loop_, {SIGTERM, SIGINT}, quit);
  log_line(LogLevel::kInfo, "kith " KITH_VERSION ", node " + name_ + " (" + self().docker_id() +
                                ") of cluster " + config_.cluster + " at " + address_ + ":" +
                                std::to_string(config_.gossip.port) + ", Docker API at " +
                                config_.api.socket);
  if (!config_.engine.docker_socket.empty()) {
    DockerNotes(config_.engine.docker_socket).enable();
    docker_ = std::make_unique<DockerHost>(
        loop_, config_.engine.docker_socket,
        [this, udp_ports = std::map<std::string, std::set<PortKey>>()](HostEvent event) mutable {
          in_place_->observe(event);
          log_host_event(event);
          node_->host(event, wake(), effects_);
          cluster_socket_->observe(event);
          if (traffic_) watch_host_ports(event, udp_ports, *traffic_);
          if (const auto* up = std::get_if<EngineUp>(&event)) {
            overlay_->engine_up(up->info.api_version);
            lan_->engine_up(up->info.api_version);
            names_->engine_up(config_.engine.docker_socket);
            host_checks_.engine_up(*up);
            storage_->engine_up(*up);
            copies_->engine_up(*up);
          }
          if (std::holds_alternative<EngineDown>(event)) {
            overlay_->engine_down();
            names_->engine_down();
          }
          soon();
        });
    guard_ = std::make_unique<GuardLink>(loop_, config_.data_dir, [](const std::string& line) {
      log_line(LogLevel::kError, "majority services: " + line);
    });
    guard_->take_over(fence_fault().empty());
    docker_->guard_with(*guard_);
    in_place_ = std::make_unique<AgentInPlace>(
        loop_, *this, *node_, *guard_, config_, address_,
        [this](const HostEvent& event) {
          log_host_event(event);
          node_->host(event, wake(), effects_);
          soon();
        },
        [this](UnfitProjects unfit) {
          node_->projects_checked(std::move(unfit), wake());
          soon();
        },
        [this](const std::set<std::string>& projects) {
          node_->stops_later(projects, wake(), effects_);
          soon();
        });
    storage_->add_facts_with(
        [this](HostFacts& facts, bool plans) { in_place_->describe(facts, plans); });
    // Two agents may have their sockets in one folder.
    docker_->keep_files_in(task_files_dir((std::filesystem::path(config_.api.socket).parent_path() /
                                           ("kith-tasks-" + self().docker_id()))
                                              .string(),
                                          std::getenv("RUNTIME_DIRECTORY")));
    docker_->take_images_from([this](const std::string& image) { return image_peers(image); });
    docker_->images().report_to([this](const ImageEvent& event) {
      node_->images(event, wake(), effects_);
      soon();
    });
    docker_->start();
  }
  history_ = std::make_unique<AgentHistory>(loop_, *this, *node_, in_place_.get(), start_);
  if (address_watch_->gone())
    log_line(LogLevel::kWarn,
             "this host does not have its address " + address_ +
                 " yet. Local services start, and it joins the cluster once it has an address");
  address_watch_->start();
  housekeeping_.start_repeating(kHousekeeping);
  const auto keep_copy_notice = [this] {
    if (const Status kept =
            save_copy_notice(config_.data_dir, node_->copy_notice(), node_->original_name());
        !kept)
      log_line(LogLevel::kError, kept.error().message);
  };
  keep_copy_notice();
  turn();  // a request that has waited over a restart must find a plan
  loop_.run();
  keep_copy_notice();
  std::string removal = node_->removal();
  if (in_place_ && (!removal.empty() || left_clean())) in_place_->release_converted();
  if (removal.empty() || left_clean()) return stop_reason_;
  if (const Status kept = save_removal(config_.data_dir, removal); !kept)
    log_line(LogLevel::kError, kept.error().message);
  return removal;
}

// --- One wake-up -------------------------------------------------------------------------------

Now Agent::wake() {
  const Now now = read_now();
  if (armed_ != kNever && now.mono > armed_ + kLate) {
    const Duration lag = now.mono - armed_;
    armed_ = kNever;  // told once
    node_->stalled(lag, now);
  }
  return now;
}

void Agent::soon() {
  if (turn_due_) return;
  turn_due_ = true;
  // Posted tasks run after every waiting socket was read: no timer of the Node fires before what
  // had arrived was taken in.
  loop_.post([this] { turn(); });
}

void Agent::turn() {
  turn_due_ = false;
  const Now now = wake();
  node_->advance(now, effects_);
  carry_out();
  arm();
}

void Agent::arm() {
  const Instant next = node_->next_deadline();
  if (next == kNever) {
    armed_ = kNever;
    timer_.stop();
    return;
  }
  // What is overdue already does not make the loop late.
  const Instant now = read_now().mono;
  armed_ = std::max(next, now);
  timer_.start(armed_ - now);
}

void Agent::carry_out() {
  NodeEffects effects = std::exchange(effects_, {});
  log_effects(effects);
  for (const SendDatagram& datagram : effects.datagrams)
    if (broadcasts_ && is_announcement(datagram.bytes))
      broadcasts_->send(datagram.to.host, address_watch_->others(), datagram.bytes);
    else if (in_mesh(datagram.to.host))
      mesh_->send(datagram.to, datagram.bytes);
    else
      udp_->send(datagram.to, datagram.bytes);
  for (StreamCommand& command : effects.streams)
    std::visit([this](auto& one) { carry_out(one); }, command);
  for (TunnelNews& news : effects.tunnels) carry_out(news);
  for (Persist& persist : effects.persists) save(std::move(persist));
  if (docker_)
    for (HostCommand& command : effects.commands) {
      if (in_place_->tasks().run(command)) continue;
      if (auto* task = std::get_if<StartTask>(&command)) cluster_socket_->mount_into(*task);
      if (auto* probe = std::get_if<ProbeStorage>(&command))
        storage_->run(std::move(*probe));
      else
        docker_->run(std::move(command));
    }
  if (docker_)
    for (const ImageCommand& command : effects.images) docker_->images().run(command);
  if (in_place_) in_place_->refresh();
  if (history_) history_->refresh();
  if (effects.output) {
    copies_->output().follow(std::move(*effects.output));
    if (guard_) guard_->keep_open(copies_->output().parcel());
  }
  for (const CopierCommand& command : effects.copier) copies_->link().run(command);
  for (const OperationCall& call : effects.calls) calls_->run(call);
  if (effects.mesh) mesh_->driver().want(std::move(*effects.mesh));
  if (overlay_ && effects.overlay) overlay_->make(std::move(*effects.overlay));
  if (effects.paths) paths_->set(std::move(*effects.paths));
  if (lan_) lan_->carry_out(effects);
  if (effects.names) names_->serve(*effects.names);
  names_->refresh_keeper();
  if (effects.names) others_known_ = effects.names->known;
  if (storage_ && others_known_) storage_->evidence().end_start();
  if (cluster_socket_) cluster_socket_->records_at({node_->observed().root(), others_known_});
  if (traffic_ && effects.traffic && !stopping_) traffic_->want(std::move(*effects.traffic));
  resets_->reset(effects.lost);
  for (const ClusterEvent& event : effects.events) {
    if (event.type == "node") address_watch_->members_changed();
    publish(event);
  }
  for (EditDone& done : effects.edits) {
    const auto at = waiting_edits_.find(done.edit);
    if (at == waiting_edits_.end()) continue;
    const Created callback = std::move(at->second);
    waiting_edits_.erase(at);
    callback(std::move(done.outcome));
  }
  for (AttachDone& done : effects.attached) {
    const auto at = waiting_attached_.find(done.attach);
    if (at == waiting_attached_.end()) continue;
    const Attached callback = std::move(at->second);
    waiting_attached_.erase(at);
    callback(std::move(done.outcome));
  }
  if (!effects.stop || stopping_) return;
  stopping_ = true;
  stop_reason_ = *effects.stop;
  if (traffic_ && tidies()) traffic_->want({});  // it left: nobody keeps it right
  if (cluster_socket_ && tidies()) cluster_socket_->abandon();
  if (tidies()) names_->abandon();
  tidy_until_ = read_now().mono + (tidies() ? kTidy : Duration{});
  finish();
}

void Agent::finish() {
  const std::string left_over = leftovers();
  if (!left_over.empty() && read_now().mono < tidy_until_) return tidying_.start(kTidyLook);
  if (tidies()) mesh_->driver().leave();
  Status left;
  if (node_->left_clean()) {
    if (docker_) docker_->keep_no_files();
    if (!left_over.empty())
      left = fail("this host has left the cluster, but could not remove: " + left_over);
  }
  if (!left) log_line(LogLevel::kError, left.error().message);
  for (const Done& done : farewells_) done(left);
  farewells_.clear();
  tidied_ = true;
  // What was just answered still has to leave.
  loop_.post([this] { loop_.post([this] { loop_.stop(); }); });
}

void Agent::restart_at(const std::string& address) {
  if (stopping_ || tasks_stay_ || !farewells_.empty()) return;
  address_changed_ = stopping_ = true;
  stop_reason_ =
      "this host is at " + address + " now, and no more at " + address_ + ": kith starts again";
  loop_.stop();
}

std::string Agent::leftovers() const {
  std::string out;
  const auto add = [&out](const std::string& what) { out += (out.empty() ? "" : "; ") + what; };
  if (docker_ && docker_->removing()) add("containers (docker ps -a --filter label=io.kith.task)");
  if (overlay_ &&
      (overlay_->removing() || lan_->removing() || (node_->left_clean() && !overlay_->evicted())))
    add("networks (docker network ls --filter label=io.kith.network; does Docker answer?)");
  if (traffic_ && !traffic_->settled())
    add("rules: " +
        (traffic_->state().fault.empty() ? "not done in time" : traffic_->state().fault));
  return out;
}

// --- Disk --------------------------------------------------------------------------------------

void Agent::save(Persist persist) {
  const uint64_t id = persist.id;
  const bool queued = disk_->submit(
      [this, batch = std::move(persist.batch)]() -> Status {
        if (batch.empty()) return probe_data_dir(config_.data_dir);
        if (const auto at = batch.meta.find(std::string(kRingMeta)); at != batch.meta.end())
          if (auto kept = save_ring(config_.data_dir, at->second); !kept) return kept;
        if (auto kept = save_votes(config_.data_dir, batch.meta); !kept) return kept;
        return database_->write(batch);
      },
      [this, id](Status status) {
        if (!status) log_line(LogLevel::kError, "data_dir: " + status.error().message);
        node_->written(id, status, wake(), effects_);
        soon();
      });
  if (queued) return;
  loop_.post([this, id] {
    node_->written(id, fail(ErrorCode::kUnavailable, "the disk is too slow"), wake(), effects_);
    soon();
  });
}

}  // namespace kith
