#include "agent/witness_agent.h"

#include <grp.h>
#include <sodium.h>
#include <unistd.h>

#include <cassert>
#include <csignal>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "agent/agent.h"
#include "agent/host_address.h"
#include "agent/identity_file.h"
#include "agent/lan_broadcasts.h"
#include "agent/log.h"
#include "base/json.h"
#include "copier/tree/files.h"
#include "io/disk_probe.h"
#include "io/handover.h"
#include "io/http_server.h"
#include "io/resolver.h"
#include "io/worker.h"
#include "node/witness/witness.h"

namespace kith {
namespace {

/// No distribution assigns this user and group ID, and systemd's dynamic users end below it.
constexpr uid_t kWitnessUser = 65'527;
constexpr Duration kWitnessConnectTime = std::chrono::seconds(3);

Status give_up_root(const std::string& data_dir) {
  if (geteuid() != 0) return {};
  auto files = node_files(data_dir);
  if (!files) return fail(files.error());
  files->push_back(data_dir);
  for (const std::string& path : *files)
    if (chown(path.c_str(), kWitnessUser, kWitnessUser) != 0)
      return copier::errno_fault("change the owner of", path);
  if (setgroups(0, nullptr) != 0 || setgid(kWitnessUser) != 0 || setuid(kWitnessUser) != 0)
    return copier::errno_fault("change to", "user " + std::to_string(kWitnessUser));
  return {};
}

/// The blocks that are reserved for root do not count.
Status probe_as_user(const std::string& data_dir) {
  if (Status works = probe_data_dir(data_dir); !works) return works;
  std::error_code unknown;
  return std::filesystem::space(data_dir, unknown).available < kLeastFreeBytes
             ? fail("its disk is full")
             : Status{};
}

Json nodes_json(const witness::Standing& standing) {
  Json out = Json::array({{{"name", standing.name}, {"self", true}, {"state", "witness"}}});
  for (const auto& [address, connected] : standing.members)
    out.push_back(
        {{"name", address.text()}, {"self", false}, {"state", connected ? "ready" : "dead"}});
  return out;
}

class WitnessAgent {
 public:
  WitnessAgent(Loop& loop, const Config& config, Database database)
      : loop_(loop), config_(config), database_(std::move(database)) {}

  [[nodiscard]] Status start() {
    auto setup = load();
    if (!setup) return fail(setup.error());
    // At every address, so that it goes on when DHCP gives another.
    const std::string own = is_address(config_.node.address) ? config_.node.address : "::";
    auto port = BoundSocket::bind({own, config_.gossip.port}, true);
    if (!port && own == "::") port = BoundSocket::bind({"0.0.0.0", config_.gossip.port}, true);
    if (!port) return fail(port.error());
    auto listener = Listener::adopt(loop_, port->release(), [this](ByteStream stream) {
      attach(last_accepted_ += 2, std::move(stream));
      core_->stream_accepted(last_accepted_, soon());
    });
    if (!listener) return fail(listener.error());
    listener_.emplace(std::move(*listener));
    std::error_code ignored;
    std::filesystem::create_directories(std::filesystem::path(config_.api.socket).parent_path(),
                                        ignored);
    auto api = Listener::open(loop_, StreamAddress::local(config_.api.socket), {},
                              [this](ByteStream stream) { http_.serve(std::move(stream)); });
    if (!api) return fail(api.error());
    api_.emplace(std::move(*api));
    if (Status done = give_up_root(config_.data_dir); !done) return done;
    disk_.emplace(loop_);
    log_line(LogLevel::kInfo, "kith " KITH_VERSION ", witness " + setup->name + " (" +
                                  setup->identity.id().docker_id() + ") of cluster " +
                                  config_.cluster);
    const Rng rng(~setup->boot);
    core_.emplace(std::move(*setup), rng, soon());
    return {};
  }

  void stop() { core_->stop(soon()); }

 private:
  struct Wire {
    ByteStream stream;
    Connecting connecting;
  };

  [[nodiscard]] Result<witness::Setup> load() {
    auto loaded = database_.load();
    if (!loaded) return fail(loaded.error());
    auto identity = load_identity(config_.data_dir);
    if (!identity) return fail(identity.error());
    witness::Setup out{config_.cluster,
                       *identity,
                       {config_.key},
                       config_.node.name == "auto" ? host_name() : config_.node.name,
                       {{}, config_.gossip.port},
                       {},
                       0,
                       std::move(loaded->meta)};
    randombytes_buf(&out.boot, sizeof out.boot);
    for (const std::string& seed : config_.join)
      if (const auto endpoint = parse_host_port(seed, config_.gossip.port))
        out.seeds.push_back(*endpoint);
    if (config_.discovery)
      out.lan_address = [this] {
        return lan_address_ = choose_address(config_.node.address, config_.join).value_or("");
      };
    return out;
  }

  /// The time for an input, after which the core gets its turn.
  Now soon() {
    if (!std::exchange(turn_due_, true)) loop_.post([this] { turn(); });
    return read_now();
  }

  void turn() {
    turn_due_ = false;
    const Now now = read_now();
    NodeEffects effects = core_->advance(now);
    for (StreamCommand& command : effects.streams)
      std::visit([this](auto& one) { carry_out(one); }, command);
    for (const SendDatagram& announcement : effects.datagrams) {
      broadcasts_.emplace(loop_, Endpoint{lan_address_, config_.gossip.port},
                          [](const Endpoint&, ByteView) {});
      broadcasts_->send(announcement.to.host, {}, announcement.bytes);
    }
    for (Persist& persist : effects.persists) save(std::move(persist));
    timer_.start(std::max(core_->next_deadline(), now.mono) - now.mono);
    if (now.mono >= log_at_) log_warnings(now);
    if (effects.stop) loop_.stop();
  }

  void log_warnings(Now now) {
    log_at_ = now.mono + std::chrono::seconds(5);
    const std::vector<std::string> before = std::exchange(logged_, core_->standing(now).warnings);
    for (const std::string& warning : logged_)
      if (std::ranges::count(before, warning) == 0) log_line(LogLevel::kWarn, warning);
  }

  void save(Persist persist) {
    const bool queued = disk_->submit(
        [this, batch = std::move(persist.batch)] {
          return batch.empty() ? probe_as_user(config_.data_dir) : database_.write(batch);
        },
        [this, id = persist.id](const Status& status) { core_->written(id, status, soon()); });
    assert(queued);  // the core has fewer open than the worker takes
    (void)queued;
  }

  void carry_out(const StreamOpen& open) {
    wires_[open.stream];
    const auto connect_to = [this, open](const Result<std::vector<std::string>>& hosts) {
      if (!wires_.contains(open.stream)) return;
      if (!hosts) return lost(open.stream, hosts.error());
      wires_[open.stream].connecting =
          connect(loop_, StreamAddress::at({hosts->front(), open.to.port}), kWitnessConnectTime,
                  [this, number = open.stream](Result<ByteStream> stream) {
                    if (!stream) return lost(number, stream.error());
                    attach(number, std::move(*stream));
                    core_->stream_connected(number, soon());
                  });
    };
    is_address(open.to.host) ? connect_to(std::vector{open.to.host})
                             : resolver_.lookup(open.to.host, connect_to);
  }

  void carry_out(StreamWrite& write) {
    if (const auto at = wires_.find(write.stream); at != wires_.end() && at->second.stream)
      (void)at->second.stream.write(std::move(write.bytes));
  }

  void carry_out(const StreamClose& close) { wires_.erase(close.stream); }

  void attach(uint64_t number, ByteStream stream) {
    StreamHandlers handlers;
    handlers.on_data = [this, number](ByteView data) { core_->stream_data(number, data, soon()); };
    handlers.on_end = [this, number] { lost(number, {ErrorCode::kUnavailable, "closed"}); };
    handlers.on_close = [this, number](const Error& why) { lost(number, why); };
    (wires_[number].stream = std::move(stream)).start(std::move(handlers));
  }

  void lost(uint64_t number, const Error& why) {
    // `why` may belong to the wire.
    if (const auto wire = wires_.extract(number)) core_->stream_closed(number, why, soon());
  }

  void answer(const ExchangePtr& exchange) const {
    const witness::Standing standing = core_->standing(read_now());
    const std::string& target = exchange->request().target;
    if (target == "/_ping") return exchange->send(200, {{"Content-Type", "text/plain"}}, "OK");
    if (target == "/kith/v1/nodes") return exchange->send_json(200, dump(nodes_json(standing)));
    if (target == "/kith/v1/status")
      return exchange->send_json(200, dump({{"version", KITH_VERSION},
                                            {"cluster", config_.cluster},
                                            {"node", standing.name},
                                            {"witness", true},
                                            {"enrolled", standing.enrolled},
                                            {"votes", standing.votes},
                                            {"refused", standing.refused},
                                            {"hosts", nodes_json(standing)},
                                            {"warnings", standing.warnings}}));
    if (target.starts_with("/kith/v1/leave"))
      return exchange->send_error(409, "this host is a witness. To remove it, run `kith node rm " +
                                           standing.name +
                                           "` on another host, and `kith uninstall` here");
    exchange->send_error(
        409, "this host is a witness, which only votes. Run the command on another host");
  }

  Loop& loop_;
  const Config& config_;
  Database database_;
  std::optional<witness::Witness> core_;
  std::optional<Worker> disk_;
  std::map<uint64_t, Wire> wires_;
  uint64_t last_accepted_ = 0;
  Resolver resolver_{loop_};
  Timer timer_{loop_, [this] { (void)soon(); }};
  HttpServer http_{loop_, [this](const ExchangePtr& exchange) { answer(exchange); }};
  std::optional<Listener> listener_;
  std::optional<Listener> api_;
  std::string lan_address_;
  std::optional<LanBroadcasts> broadcasts_;
  bool turn_due_ = false;
  Instant log_at_ = read_now().mono + std::chrono::seconds(5);
  std::vector<std::string> logged_;
};

}  // namespace

Status run_witness(const Config& config) {
  if (load_epoch(config.data_dir) != 0)
    return fail("data_dir " + config.data_dir +
                " has the keys and secrets of a member, which a witness must not have. Remove "
                "`witness: on` from " +
                config.file + ", or empty that folder");
  auto database = Database::open(config.data_dir, config.cluster, read_now().wall);
  if (!database) return fail(database.error());
  Loop loop;
  WitnessAgent agent(loop, config, std::move(*database));
  if (Status started = agent.start(); !started) return started;
  const Signals signals(loop, {SIGTERM, SIGINT}, [&](int) { agent.stop(); });
  loop.run();
  return {};
}

}  // namespace kith
