// Agent: what the APIs ask of the cluster.

#include <unistd.h>

#include <utility>

#include "agent/address_watch.h"
#include "agent/agent.h"
#include "agent/agent_lan.h"
#include "agent/agent_mesh.h"
#include "agent/agent_names.h"
#include "agent/cluster_socket.h"
#include "agent/identity_file.h"
#include "agent/log.h"
#include "api/health/disk_use.h"
#include "api/health/manager_socket.h"
#include "base/time_text.h"
#include "engine/guard/group.h"
#include "failover/policy.h"
#include "node/store/spare_vote.h"
#include "overlay/plan/path_peers.h"
#include "projects/operations/operation.h"

namespace kith {
namespace {

template <class Then>
Cluster::Created then_done(Then done) {
  return [done = std::move(done)](Result<std::string> outcome) {
    done(outcome ? Status{} : Status{fail(outcome.error())});
  };
}

}  // namespace

void Agent::report_paths(StatusReport& report) const {
  for (const PathState& path : paths_->states()) {
    report.paths.push_back(
        {path.peer.name, path.peer.network, path.peer.mtu, path.tested, path.passes, path.testing});
    if (path.faulty())
      report.warn_here("path_broken", path.peer.name,
                       path_fault_text(path, config_.overlay.port, address_), path.peer.name);
  }
  for (const auto& [address, fault] : paths_->unheard())
    report.warn_here("paths_untested", {}, "paths to other hosts are not tested: " + fault);
}

StatusReport Agent::status() const {
  StatusReport report = node_->status(read_now());
  report.counters["datagrams_unsent"] = udp_->dropped();
  names_->report(report);
  if (lan_) lan_->report(report);
  mesh_->report(report);
  report_paths(report);
  host_checks_.report(config_, read_now().mono, report);
  for (const DiskUse& disk : storage_->disks())
    if (disk.full()) report.warn_here("disk_full", {}, disk.text(name_));
  if (cluster_socket_) cluster_socket_->report(report);
  for (const auto& [name, service] : node_->catalog().services())
    if (std::string text = manager_socket_warning(*service, *this); !text.empty())
      report.warn("manager_socket", name, std::move(text)).urgency = Urgency::kPassing;
  if (guard_) {
    report.counters["guards_lost"] = guard_->lost_guards();
    if (!guard_->fault().empty())
      report.warn_here("watchdog_failed", {},
                       "majority services do not run on this host: " + guard_->fault());
  }
  address_watch_->report(report);
  if (!set_aside_.empty() && access(set_aside_.c_str(), F_OK) == 0)
    report.warn_here("database_damaged", {},
                     "the database was damaged and is kept as " + set_aside_ +
                         ". Remove that file once your services are listed again");
  if (traffic_ && !traffic_->state().fault.empty())
    report.warn_here("ports_failed", {}, traffic_fault(traffic_->state()));
  if (traffic_) traffic_->explain(report.warnings, report.notes);
  if (const auto warning = key_warning(config_)) report.warn_here("configuration", {}, *warning);
  return report;
}

NodeId Agent::self() const {
  return node_->self();
}
std::vector<NodeEntry> Agent::nodes() const {
  return node_->nodes(read_now());
}
std::vector<ServiceEntry> Agent::services() const {
  return node_->services();
}
std::vector<TaskRecord> Agent::tasks() const {
  return node_->tasks();
}
std::vector<TaskRecord> Agent::history() const {
  return node_->history();
}
std::vector<ServiceEntry> Agent::services_matching(std::string_view key) const {
  return node_->services_matching(key);
}
std::vector<TaskRecord> Agent::service_tasks(const std::string& service) const {
  return node_->tasks(service);
}
std::vector<TaskRecord> Agent::service_history(const std::string& service) const {
  return node_->history(service);
}
std::vector<TaskRecord> Agent::tasks_matching(const TaskTest& wanted) const {
  return node_->tasks_matching(wanted);
}
std::vector<DataEntry> Agent::data_matching(DataKind kind, std::string_view key) const {
  return node_->data(kind, key);
}
std::optional<TaskRecord> Agent::task(const std::string& id) const {
  return node_->task(id);
}
Result<Explanation> Agent::explain(const SlotKey& slot) const {
  return node_->explain(slot);
}
std::vector<ConflictEntry> Agent::conflicts() const {
  return node_->conflicts();
}
Result<NameReport> Agent::name(std::string_view name, std::string_view network) const {
  auto report = node_->name(name, network);
  if (report) report->resolvers = names_->upstream_servers();
  return report;
}
std::string Agent::api_socket() const {
  return config_.api.socket;
}
std::string Agent::engine_socket() const {
  return config_.engine.docker_socket;
}

void Agent::edit(Edit edit, Created done) {
  const uint64_t number = node_->edit(std::move(edit));
  if (number == 0) {
    loop_.post([done = std::move(done)] {
      done(fail(ErrorCode::kUnavailable, "too many changes are queued; try again"));
    });
    return;
  }
  waiting_edits_[number] = std::move(done);
  soon();
}

void Agent::edit_service(const std::string& spec_json, Edit change, Created done) {
  if (!lan_) return edit(std::move(change), std::move(done));
  lan_->check_floating(
      spec_json, [this, asked = std::move(change), then = std::move(done)](const Status& free) {
        if (free)
          edit(asked, then);
        else
          then(fail(free.error()));
      });
}

void Agent::create_service(std::string spec_json, Created done) {
  edit_service(spec_json, CreateService{spec_json}, std::move(done));
}

void Agent::update_service(std::string_view id, uint64_t expected_index, std::string spec_json,
                           bool rollback, Done done) {
  edit_service(spec_json, UpdateService{std::string(id), expected_index, spec_json, rollback},
               then_done(std::move(done)));
}

void Agent::remove_service(std::string_view id, Done done) {
  edit(RemoveService{std::string(id)}, then_done(std::move(done)));
}

std::vector<DataEntry> Agent::data(DataKind kind) const {
  return node_->data(kind);
}

void Agent::create_data(DataKind kind, std::string name, std::map<std::string, std::string> labels,
                        std::string base64, std::string templating, Created done) {
  edit(CreateData{kind, std::move(name), std::move(labels), std::move(base64),
                  std::move(templating)},
       std::move(done));
}

void Agent::update_data(DataKind kind, std::string_view id, uint64_t expected_index,
                        std::map<std::string, std::string> labels, Done done) {
  edit(UpdateData{kind, std::string(id), expected_index, std::move(labels)},
       then_done(std::move(done)));
}

void Agent::remove_data(DataKind kind, std::string_view id, Done done) {
  edit(RemoveData{kind, std::string(id)}, then_done(std::move(done)));
}

std::vector<ActionRecord> Agent::actions(std::string_view prefix) const {
  return action_records(node_->documents(), prefix);
}

void Agent::write_action(std::string name, std::string body, Done done) {
  edit(WriteAction{{std::move(name), self(), std::move(body)}}, then_done(std::move(done)));
}

void Agent::remove_action(std::string name, const NodeId& host, Done done) {
  edit(WriteAction{{std::move(name), host, {}}}, then_done(std::move(done)));
}

void Agent::begin_operations(std::vector<Operation> operations, Created done) {
  ChangeOperations change;
  for (Operation& one : operations)
    change.operations.push_back(std::make_shared<const Operation>(std::move(one)));
  edit(std::move(change), std::move(done));
}

void Agent::signal_operation(const std::string& id, OperationSignal signal) {
  node_->signal_operation(id, signal, wake());
  soon();
}

void Agent::dismiss_operations(const std::string& project, Done done) {
  edit(ChangeOperations{ChangeOperations::kDismiss, {}, project}, then_done(std::move(done)));
}

OwnPorts Agent::own_ports() const {
  return node_->own_ports();
}

std::vector<NetworkEntry> Agent::networks() const {
  return node_->networks();
}

void Agent::create_network(NewNetwork network, Created done) {
  edit(CreateNetwork{std::move(network)}, std::move(done));
}

void Agent::look_at_networks(std::function<void()> done) {
  if (overlay_)
    overlay_->look(std::move(done));
  else
    loop_.post(std::move(done));
}

void Agent::remove_network(std::string_view id, Done done) {
  edit(RemoveNetwork{std::string(id)}, then_done(std::move(done)));
}

std::vector<Status> Agent::rehearse(std::vector<StackEdit> edits) {
  std::vector<Edit> all;
  for (StackEdit& one : edits)
    if (one.network)
      all.emplace_back(CreateNetwork{std::move(*one.network)});
    else if (one.service.empty())
      all.emplace_back(CreateService{std::move(one.spec_json)});
    else if (one.spec_json.empty())
      all.emplace_back(RemoveService{std::move(one.service)});
    else
      all.emplace_back(UpdateService{std::move(one.service), one.expected_index,
                                     std::move(one.spec_json), false});
  return node_->rehearse(all, read_now());
}

void Agent::attach(std::vector<AttachWish> wishes, Attached done) {
  const uint64_t number = node_->attach(std::move(wishes), wake());
  if (number == 0) {
    loop_.post([done = std::move(done)] {
      done(fail(ErrorCode::kUnavailable,
                "too many containers are waiting for their networks; try again"));
    });
    return;
  }
  waiting_attached_[number] = std::move(done);
  soon();
}

std::vector<MoveEntry> Agent::planned_moves() const {
  std::vector<MoveEntry> out;
  const Catalog& catalog = node_->catalog();
  std::map<std::string, int> automatic;
  for (const Move& move : node_->work().automatic_moves()) ++automatic[move.slot.service];
  for (const Move& move : node_->planned_moves()) {
    const bool by_itself = automatic[move.slot.service]-- > 0;
    out.push_back(
        {move.slot.text(), catalog.name_of(move.from), catalog.name_of(move.to), by_itself});
  }
  return out;
}

void Agent::move_slot(const SlotKey& slot, const NodeId& to, Done done) {
  if (moves_by_home(slot, node_->catalog(), node_->work()))
    return edit(MoveSlot{slot, to}, then_done(std::move(done)));
  const Status status = node_->take_over(slot, read_now());
  loop_.post([done = std::move(done), status] { done(status); });
  soon();
}

void Agent::update_node(const NodeId& node, uint64_t expected_index, Availability availability,
                        std::map<std::string, std::string> labels, Done done) {
  edit(UpdateNode{node, expected_index, availability, std::move(labels)},
       then_done(std::move(done)));
}

void Agent::remove_node(const NodeId& node, bool ban, Done done) {
  if (ban && node_->catalog().witness(node) == nullptr)
    edit(KeyEdit{KeyEdit::kBan, 0, ClusterKey::generate(), node, true}, then_done(std::move(done)));
  else
    edit(RemoveNode{node}, then_done(std::move(done)));
}

std::vector<RemovedNode> Agent::removed_nodes() const {
  return kith::removed_nodes(node_->documents(), node_->keys().ring());
}

Status Agent::invite(std::string_view token, std::string text, Duration ttl,
                     std::string_view witness_at) {
  const auto secret = ClusterKey::parse(token);
  if (!secret) return fail(ErrorCode::kInvalid, "the token must be 32 bytes in base64");
  const auto address =
      witness_at.empty() ? Endpoint{} : parse_host_port(witness_at, config_.gossip.port);
  if (!address) return fail(address.error());
  soon();
  return node_->invite(*secret, std::move(text), ttl, read_now(), *address);
}

void Agent::invite_successor(std::string_view token, std::function<void(const Status&)> done) {
  const auto secret = ClusterKey::parse(token);
  if (!secret) return done(fail(ErrorCode::kInvalid, "the token must be 32 bytes in base64"));
  WitnessDoc doc{.id = secret->id(), .token = *secret, .replaces = self()};
  for (const NodeEntry& node : nodes())
    if (node.self)
      doc.address = node.outside.none() ? node.address : node.outside;
    else if (is_reachable(node.view) && !node.view.witness)
      doc.issuer = node.view.id;
  if (doc.issuer.none() || docker_)
    return done(
        fail(ErrorCode::kConflict,
             "only a host without Docker that reaches another member can become a witness"));
  edit(WriteWitness{doc}, then_done(std::move(done)));
}

std::vector<KeyEntry> Agent::keys() const {
  return node_->key_entries();
}

void Agent::add_key(std::string_view key, Created done) {
  auto fresh = key.empty() ? Result<ClusterKey>(ClusterKey::generate()) : ClusterKey::parse(key);
  if (!fresh) {
    loop_.post([done = std::move(done), error = fresh.error()] { done(fail(error)); });
    return;
  }
  edit(KeyEdit{KeyEdit::kAdd, 0, *fresh, {}, false}, std::move(done));
}

void Agent::use_key(std::string_view id, bool force, Created done) {
  edit(KeyEdit{KeyEdit::kUse, parse_key_id(id).value_or(0), {}, {}, force}, std::move(done));
}

void Agent::remove_key(std::string_view id, bool force, Created done) {
  edit(KeyEdit{KeyEdit::kRemove, parse_key_id(id).value_or(0), {}, {}, force}, std::move(done));
}

void Agent::rotate_keys(Created done) {
  edit(KeyEdit{KeyEdit::kRotate, 0, ClusterKey::generate(), {}, false}, std::move(done));
}

BackupSnapshot Agent::backup() const {
  BackupSnapshot out = node_->backup();
  out.made = rfc3339(read_now().wall);
  return out;
}

std::vector<ClusterKey> Agent::backup_keys() const {
  std::vector<ClusterKey> all = {node_->keys().ring().primary(), node_->keys().wire().primary()};
  for (const ClusterKey& key : node_->keys().wire().others()) all.push_back(key);
  all.push_back(node_->keys().configured());
  for (const ClusterKey& key : load_backup_keys(config_.data_dir)) all.push_back(key);
  return all;
}

void Agent::restore(Backup contents, const RestoreChoice& choice, Created done) {
  edit(RestoreDocuments{std::make_shared<const Backup>(std::move(contents)), choice.force,
                        choice.dry_run, choice.skip_unreadable, choice.replace},
       std::move(done));
}

void Agent::leave(Leave how, bool force, Done done) {
  std::string refusal;
  if (node_->leaving())
    refusal = "this host is already leaving the cluster";
  else if (how == Leave::kClean && !force)
    refusal = node_->only_here();
  if (refusal.empty() && !force && how != Leave::kShutdown && how != Leave::kAgentStop)
    if (const Status spared =
            can_spare_vote(node_->self(), node_->catalog(), node_->documents(), node_->work());
        !spared)
      refusal = spared.error().message + ". To leave anyway, run `kith leave --force` on that host";
  if (!refusal.empty()) {
    loop_.post([done = std::move(done), refusal] { done(fail(ErrorCode::kConflict, refusal)); });
    return;
  }
  farewells_.push_back(std::move(done));
  tasks_stay_ = how == Leave::kAgentStop;
  if (guard_ && how == Leave::kShutdown)
    for (const auto& [task, one] : guard_->guarded())
      if (one.freezes) expect_stops(one);
  node_->leave(how, wake(), effects_);
  soon();
}

class Agent::Sink final : public Subscription {
 public:
  Sink(std::weak_ptr<std::map<uint64_t, EventSink>> sinks, uint64_t number)
      : sinks_(std::move(sinks)), number_(number) {}
  ~Sink() override {
    if (const auto sinks = sinks_.lock()) sinks->erase(number_);
  }

 private:
  std::weak_ptr<std::map<uint64_t, EventSink>> sinks_;
  uint64_t number_;
};

std::unique_ptr<Cluster::Subscription> Agent::subscribe(EventSink sink) {
  const uint64_t number = next_sink_++;
  (*sinks_)[number] = std::move(sink);
  return std::make_unique<Sink>(sinks_, number);
}

std::vector<ClusterEvent> Agent::recent_events() const {
  return {recent_.begin(), recent_.end()};
}

void Agent::publish(const ClusterEvent& event) {
  log_line(LogLevel::kInfo, event.text);
  recent_.push_back(event);
  if (recent_.size() > kMaxRecentEvents) recent_.pop_front();
  std::vector<uint64_t> numbers;
  for (const auto& [number, sink] : *sinks_) numbers.push_back(number);
  for (const uint64_t number : numbers) {
    const auto at = sinks_->find(number);
    if (at == sinks_->end()) continue;
    const EventSink sink = at->second;  // it may end its own subscription
    sink(event);
  }
}

}  // namespace kith
