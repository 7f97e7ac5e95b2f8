#include "node/node.h"

#include <algorithm>
#include <utility>

#include "engine/plan.h"
#include "gossip/announcement.h"
#include "node/copies/copy_controller.h"
#include "node/copies/copy_report.h"
#include "node/copies/durability_controller.h"
#include "node/edits/drafts.h"
#include "node/edits/edit_operations.h"
#include "node/images/image_controller.h"
#include "node/leases/lease_controller.h"
#include "node/leases/policy_controller.h"
#include "node/leases/shared_writer_controller.h"
#include "node/namespaces/namespace_controller.h"
#include "node/networks/network_controller.h"
#include "node/output/output_controller.h"
#include "node/projects/files_controller.h"
#include "node/projects/homecoming_controller.h"
#include "node/projects/lost_link_controller.h"
#include "node/projects/operation_controller.h"
#include "node/projects/witness_controller.h"
#include "node/queries.h"
#include "node/removals/refusal_controller.h"
#include "node/rollouts/rollout_controller.h"
#include "node/schedules/schedule_controller.h"
#include "node/storage/anonymous_controller.h"
#include "node/storage/device_controller.h"
#include "node/storage/home_controller.h"
#include "node/storage/storage_controller.h"
#include "node/store/failover_input.h"
#include "node/store/voter_presence.h"
#include "node/tasks/arrival_controller.h"
#include "node/tasks/preference_controller.h"
#include "node/tasks/priority_controller.h"
#include "node/tasks/task_controller.h"

namespace kith {
namespace {

constexpr Duration kHousekeeping = std::chrono::minutes(1);
constexpr Duration kFarewell = std::chrono::milliseconds(500);

}  // namespace

Node::Node(NodeSetup setup, Rng rng, Now now, NodeEffects& out)
    : core_(std::move(setup), rng, now),
      peers_(core_.context, core_.swim, core_.keys, *this, now),
      tasks_(std::make_shared<TaskController>(core_.context, core_.work)),
      leases_(std::make_shared<LeaseController>(core_.context, *tasks_, now)),
      networks_(std::make_shared<NetworkController>(core_.context, *tasks_)),
      images_(std::make_shared<ImageController>(core_.context)),
      storage_(std::make_shared<StorageController>(core_.context, *tasks_)),
      output_(std::make_shared<OutputController>(core_.context, *tasks_, *leases_)),
      copies_(std::make_shared<CopyController>(core_.context, *tasks_, *leases_)),
      files_(std::make_shared<FilesController>(core_.context, *tasks_)),
      operations_(std::make_shared<OperationController>(core_.context,
                                                        [this](Now at) { return view(at); })),
      next_housekeeping_(now.mono + kHousekeeping) {
  Context& ctx = core_.context;
  ctx.peers = &peers_;
  core_.controllers = {
      std::make_shared<RefusalController>(ctx, *tasks_),
      std::make_shared<DurabilityController>(ctx, *leases_),
      leases_,
      std::make_shared<PolicyController>(ctx, *tasks_),
      std::make_shared<SharedWriterController>(ctx),
      std::make_shared<HomeController>(ctx),
      std::make_shared<WitnessController>(ctx),
      std::make_shared<HomecomingController>(ctx),
      std::make_shared<LostLinkController>(ctx),
      std::make_shared<PreferenceController>(ctx),
      std::make_shared<AnonymousController>(ctx),
      std::make_shared<DeviceController>(ctx),
      storage_,
      output_,
      copies_,
      files_,
      std::make_shared<NamespaceController>(ctx, *tasks_),
      std::make_shared<RolloutController>(ctx, *tasks_),
      std::make_shared<ScheduleController>(ctx, *tasks_),
      std::make_shared<PriorityController>(ctx, *tasks_),
      tasks_,
      std::make_shared<ArrivalController>(ctx, *tasks_),
      networks_,
      images_,
      operations_,
  };
  for (std::string& warning : core_.store.compatibility().warnings())
    core_.events.note("cluster", "unreadable", {}, core_.setup.name, std::move(warning), now);
  core_.setup.loaded = {};
  peers_.announce(now);
  peers_.mesh().advance(now);
  core_.self_record.publish(now);
  drain(out);
}

Node::~Node() = default;

void Node::drain(NodeEffects& out) {
  const auto move_to = [](auto& from, auto& to) {
    if (from.empty()) return;
    to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
    from.clear();
  };
  move_to(core_.out.datagrams, out.datagrams);
  move_to(core_.out.streams, out.streams);
  move_to(core_.out.persists, out.persists);
  move_to(core_.out.tunnels, out.tunnels);
  move_to(core_.out.commands, out.commands);
  move_to(core_.out.images, out.images);
  move_to(core_.out.copier, out.copier);
  move_to(core_.out.calls, out.calls);
  move_to(core_.out.arp, out.arp);
  if (core_.out.output) out.output = std::exchange(core_.out.output, std::nullopt);
  if (core_.out.overlay) out.overlay = std::exchange(core_.out.overlay, std::nullopt);
  if (core_.out.names) out.names = std::exchange(core_.out.names, std::nullopt);
  if (core_.out.traffic) out.traffic = std::exchange(core_.out.traffic, std::nullopt);
  if (core_.out.paths) out.paths = std::exchange(core_.out.paths, std::nullopt);
  for (const auto& [address, loss] : std::exchange(core_.out.lost, {})) out.lost[address] = loss;
  if (core_.out.floating) out.floating = std::exchange(core_.out.floating, std::nullopt);
  if (core_.out.lans) out.lans = std::exchange(core_.out.lans, std::nullopt);
  // A copy has the original's WireGuard key, and would take its tunnels over.
  if (core_.out.mesh && core_.life.tenure == Tenure::kHeld)
    out.mesh = std::exchange(core_.out.mesh, std::nullopt);
  move_to(core_.out.edits, out.edits);
  move_to(core_.out.attached, out.attached);
  move_to(core_.out.events, out.events);
  if (!core_.pass.requested() || core_.out.stop) core_.events.release(out.events);
  if (core_.out.stop) out.stop = std::exchange(core_.out.stop, std::nullopt);
}

// --- Input -------------------------------------------------------------------------------------

void Node::datagram(const Endpoint& from, ByteView bytes, Now now, NodeEffects& out) {
  core_.now = now;
  if (is_announcement(bytes)) {
    peers_.discovery().receive(bytes, now);
    peers_.witnesses().announcement(bytes, now);
  } else {
    peers_.transport().datagram(from, bytes, now);
  }
  drain(out);
}

void Node::stream_accepted(uint64_t stream, Now now, NodeEffects& out) {
  peers_.links_of(stream).accepted(stream, now, core_.out.streams);
  peers_.invitations().accepted(stream);
  drain(out);
}

void Node::stream_from(uint64_t stream, std::string address) {
  peers_.stream_from(stream, std::move(address));
}

void Node::stream_connected(uint64_t stream, Now now, NodeEffects& out) {
  peers_.links_of(stream).connected(stream, now, core_.out.streams);
  drain(out);
}

void Node::stream_data(uint64_t stream, ByteView bytes, Now now, NodeEffects& out) {
  core_.now = now;
  if (Links& witnesses = peers_.witnesses().links(); witnesses.alive(stream))
    witnesses.data(stream, bytes, now, core_.out.streams);
  else
    peers_.invitations().data(stream, bytes, now);
  drain(out);
}

void Node::stream_closed(uint64_t stream, const Error& why, Now now, NodeEffects& out) {
  core_.now = now;
  peers_.links_of(stream).closed(stream, why, now);
  drain(out);
}

void Node::written(uint64_t persist, const Status& status, Now now, NodeEffects& out) {
  core_.now = now;
  if (core_.disk.written(persist, status, now)) core_.self_record.publish(now);
  drain(out);
}

void Node::host(const HostEvent& told, Now now, NodeEffects& out) {
  core_.now = now;
  HostEvent event = told;
  for (const auto& controller : core_.controllers) controller->host_event(event, now);
  core_.engine.handle(event, now);
  if (core_.pass.requested()) look(now);
  tasks_->handle(event, now);
  core_.self_record.publish(now);
  core_.pass.request();
  drain(out);
}

void Node::overlay(const OverlayEvent& event, Now now, NodeEffects& out) {
  core_.now = now;
  if (const auto* answers = std::get_if<ArpAnswers>(&event))
    copies_->handle(*answers);
  else
    networks_->handle(event, now);
  if (const auto* lan = std::get_if<LanFacts>(&event)) copies_->handle(*lan);
  drain(out);
}

void Node::mesh(const MeshFacts& facts, Now now, NodeEffects& out) {
  core_.now = now;
  peers_.mesh().handle(facts, now);
  drain(out);
}

void Node::images(const ImageEvent& event, Now now, NodeEffects& out) {
  core_.now = now;
  images_->handle(event, now);
  drain(out);
}

void Node::projects_checked(UnfitProjects unfit, Now now) {
  core_.now = now;
  copies_->handle(std::move(unfit));
}

void Node::stops_later(const std::set<std::string>& projects, Now now, NodeEffects& out) {
  core_.now = now;
  core_.self_record.set_stops_later(projects, now);
  drain(out);
}

void Node::copier(const CopierFacts& facts, Now now, NodeEffects& out) {
  core_.now = now;
  leases_->handle(facts);
  output_->handle(facts);
  copies_->handle(facts);
  storage_->data_replaced(facts.replaced);
  files_->handle(facts);
  if (facts.up) images_->keep(facts.point_images, now);
  drain(out);
}

void Node::output(const OutputEvent& event, Now now, NodeEffects& out) {
  core_.now = now;
  output_->handle(event);
  drain(out);
}

void Node::answered(uint64_t call, Result<std::string> answer, Now now) {
  operations_->answered(call, std::move(answer), now);
}

void Node::signal_operation(const std::string& id, OperationSignal signal, Now now) {
  operations_->signal(id, signal, now);
}

Status Node::invite(const ClusterKey& token, std::string text, Duration ttl, Now now,
                    Endpoint witness_at) {
  return peers_.invitations().issue(token, std::move(text), ttl, std::move(witness_at), now);
}

Status Node::check_synced() const {
  const Status held = may_write(core_.context, {}, {});
  if (!held || core_.context.life.synced) return held;
  return fail(ErrorCode::kUnavailable,
              "this agent has not heard from the other nodes yet. Try again in a few seconds");
}

uint64_t Node::edit(Edit edit) {
  return core_.edits.submit(std::move(edit));
}

std::vector<Status> Node::rehearse(const std::vector<Edit>& edits, Now now) {
  return core_.edits.rehearse(edits, now);
}

uint64_t Node::attach(std::vector<AttachWish> wishes, Now now) {
  return networks_->attach(std::move(wishes), now);
}

Result<std::vector<ServicePreview>> Node::preview(std::span<const std::string> specs,
                                                  const StorageSurvey& survey) {
  return storage_->preview(specs, survey);
}

Status Node::take_over(const SlotKey& slot, Now now) {
  return tasks_->take_over(slot, now);
}

void Node::dismiss_conflict(uint64_t id, Now now) {
  core_.store.change_documents(
      now, [id](DocStore& docs, DocEffects& effects) { docs.dismiss(id, effects); });
}

Result<uint64_t> Node::open_tunnel(const NodeId& to, Now now, NodeEffects& out) {
  Result<uint64_t> stream = peers_.tunnels().open(to, now);
  drain(out);
  return stream;
}

void Node::tunnel_send(uint64_t stream, ByteView bytes, NodeEffects& out) {
  peers_.tunnels().send(stream, bytes);
  drain(out);
}

void Node::tunnel_end(uint64_t stream, NodeEffects& out) {
  peers_.tunnels().end(stream);
  drain(out);
}

void Node::close_tunnel(uint64_t stream, NodeEffects& out) {
  peers_.tunnels().close(stream);
  drain(out);
}

void Node::lease_datagram(const NodeId& from, ByteView message, Now now) {
  leases_->receive(from, message, now);
}

// --- Lifecycle ---------------------------------------------------------------------------------

void Node::exchange_completed() {
  if (!std::exchange(core_.life.synced, true)) core_.pass.request();
}

void Node::epoch_raised(Epoch epoch, Now now) {
  core_.setup.epoch = epoch;
  const std::string text = std::to_string(epoch);
  core_.disk.stage_meta("epoch", Bytes(text.begin(), text.end()));
  core_.self_record.epoch_raised(now);
}

void Node::tenure_changed(Tenure tenure, Now now) {
  core_.life.tenure = tenure;
  core_.life.synced = false;
  core_.life.unsynced_since = now.mono;
  tasks_->stalled();
  core_.pass.request();
  if (tenure != Tenure::kHeld) return;
  core_.life.started = now.mono;  // the others have their time from here on
  peers_.announce(now);
}

/// What is absent here is absent only once a peer was asked, or nobody is there to ask.
void Node::settle_synced(Now now) {
  if (core_.life.synced || core_.life.tenure != Tenure::kHeld) return;
  if (core_.swim.present_count() > 1) return peers_.anti_entropy().ask_anyone(now);
  const bool nobody_to_ask =
      peers_.anti_entropy().nobody_to_ask() && !peers_.discovery().awaits_answer(now);
  if ((nobody_to_ask && core_.swim.members().size() <= 1) ||
      now.mono - core_.life.unsynced_since >= Lifecycle::kLonely) {
    core_.life.synced = true;
    core_.pass.request();
  }
}

void Node::settle_boot(Now now) {
  const bool had_their_time = now.mono - core_.life.started >= Lifecycle::kLonely;
  if (!core_.life.booted && core_.life.synced && now.mono >= core_.swim.contested_until() &&
      (had_their_time || peers_.inventories().all_listed())) {
    core_.life.booted = true;
    core_.pass.request();
  }
  if (!core_.life.others_known && had_their_time) core_.pass.request();
}

void Node::stalled(Duration lag, Now now) {
  core_.swim.stalled(lag, now.mono);
  leases_->stalled(lag, now);
  peers_.witnesses().stalled(lag);
  if (lag < core_.setup.swim.suspicion_min || core_.swim.present_count() <= 1) return;
  // Others may have taken over meanwhile: ask before acting on what I believe.
  tasks_->stalled();
  core_.life.synced = false;
  core_.life.unsynced_since = now.mono;
  peers_.anti_entropy().stalled(now);
  core_.pass.request();
}

namespace {

bool reaches_others(const Swim& swim, const NodeId& self) {
  return std::ranges::any_of(swim.members(), [&](const auto& one) {
    return one.first != self && one.second.state == MemberState::kAlive;
  });
}

/// When the other hosts have heard that it hands its work over.
Instant told_at(const Lifecycle& life) {
  return life.handover->began + kFarewell;
}

/// Another host is stopping a task, because it shuts down or its lease ends with this agent. It
/// needs this host's vote until then, or its standby copy for the last writes.
bool another_host_stops(const Context& ctx, const LeaseController& leases) {
  const bool just_told = ctx.now.mono < ctx.life.handover->began + Lifecycle::kLonely;
  return std::ranges::any_of(ctx.catalog.tasks(), [&](const auto& host) {
    const NodeInfo* info = ctx.catalog.info(host.first);
    if (host.first == ctx.self() || ctx.work.hidden(host.first) || info == nullptr) return false;
    if (!info->engine.up) return false;  // it can stop nothing
    return std::ranges::any_of(host.second, [&](const auto& one) {
      const TaskRecord& task = *one.second.record;
      const auto service = ctx.catalog.services().find(task.slot.service);
      if (task.state != TaskState::kRunning || service == ctx.catalog.services().end())
        return false;
      const bool stops = task.desired != TaskState::kRunning;
      if (leases.loses_majority(task.slot)) return stops || just_told;
      // Its host has yet to say that a standby which ends the majority will miss writes.
      if (const auto voters = voters_on_record(ctx.store.docs(), *service->second);
          just_told && ctx.life.ends_by(Leave::kShutdown) && voters &&
          !keeps_majority(ctx, *voters))
        return true;
      // The copier outlasts the agent.
      return stops && info->shuts_down &&
             (needs_lease(*service->second) ||
              (ctx.life.ends_by(Leave::kShutdown) &&
               ctx.work.storage().copy_set_of(task.slot) != nullptr));
    });
  });
}

/// After its tasks have stopped, a primary that shuts down may still say that a standby lacks their
/// last writes. A primary does not wait for that, since two would wait for each other.
bool awaits_a_primary(const Context& ctx) {
  const auto& sets = ctx.work.storage().copy_sets;
  if (std::ranges::count(sets, ctx.self(), &CopySet::host) != 0) return false;
  return std::ranges::any_of(sets, [&](const CopySet& set) {
    const NodeInfo* info = ctx.catalog.info(set.host);
    const Member* member = ctx.members.find(set.host);
    return set.policy.count > 1 && info != nullptr && info->shuts_down && member != nullptr &&
           member->state == MemberState::kAlive &&
           std::ranges::any_of(set.record.standbys,
                               [&](const auto& standby) { return standby.first != ctx.self(); });
  });
}

}  // namespace

std::string Node::only_here() const {
  if (reaches_others(core_.swim, self()) && core_.life.synced) return {};
  return "no other host is reachable, so services, networks and secrets that only this host stores "
         "would be deleted with its data_dir. Save them with `kith backup`, or add --force";
}

void Node::leave(Leave how, Now now, NodeEffects& out) {
  core_.now = now;
  // Nobody can take anything over, and the agent could only kill a frozen task. The watchdog lets
  // Docker stop it cleanly.
  if (how == Leave::kShutdown && !reaches_others(core_.swim, self()) &&
      std::ranges::any_of(reconciler().tasks(), &TaskRecord::frozen))
    how = Leave::kAgentStop;
  if (how == Leave::kKeepRunning)
    core_.life.leaving = how;
  else
    core_.life.handover = {how, now.mono, now.mono + kMaxHandover};
  core_.pass.request();
  core_.self_record.publish(now);
  go_on_leaving(now);
  drain(out);
}

void Node::stop(Now now, NodeEffects& out) {
  core_.now = now;
  stopping_ = true;
  go_on_leaving(now);
  drain(out);
}

void Node::stop_for_good(Leave how, Now now) {
  core_.life.leaving = how;
  core_.life.handover.reset();
  core_.pass.request();
  core_.self_record.publish(now);
  tasks_->leave(now);
}

void Node::go_on_leaving(Now now) {
  // Both ask the voters, at the same time.
  const auto ready_to_stop = [&] {
    const bool withdrawn = output_->ready_to_stop();
    return leases_->ready_to_stop(now) && withdrawn;
  };
  if (stopping_) {
    if (ready_to_stop()) core_.out.stop = "";
    return;
  }
  // Docker has yet to say what runs.
  const bool unlisted =
      core_.setup.has_engine && !tasks_->listed() && now.mono < core_.engine.grace_until();
  if (core_.life.tenure == Tenure::kYielded) {
    if (!withdrawal_) withdrawal_.emplace(now.mono);
    if (withdrawal_->advance(core_.context, reconciler(), !unlisted, now))
      core_.out.stop = copy_notice();
    return;
  }
  if (core_.life.handover) {
    const auto stays = [](const TaskRecord& task) {
      return present(task) || task.state == TaskState::kRunning;  // what stops still answers
    };
    const bool agent_only = core_.life.ends_by(Leave::kAgentStop);
    const bool needed = (agent_only || core_.life.ends_by(Leave::kShutdown)) &&
                        another_host_stops(core_.context, *leases_);
    if (needed || reconciler().in_grace_period(now.mono))
      core_.life.handover->until =
          std::min(now.mono, core_.life.handover->began + kLongestStop) + kMaxHandover;
    const bool busy =
        needed || (core_.life.ends_by(Leave::kShutdown) && awaits_a_primary(core_.context)) ||
        (agent_only ? copies_->hands_over() || leases_->hands_over()
                    : unlisted || std::ranges::any_of(reconciler().tasks(), stays) ||
                          std::ranges::any_of(core_.controllers, &Controller::hands_over));
    // The agent would kill a slow stop at the end of its lease. The watchdog lets it go on.
    const auto& witnesses = core_.context.catalog.witnesses();
    const bool is_witnessed =
        std::ranges::any_of(witnesses, [](const auto& one) { return one.second.sight.up; });
    const bool alone = (core_.life.booted && core_.swim.peers().empty() && !is_witnessed) ||
                       (core_.life.ends_by(Leave::kShutdown) && leases_->is_cut_off(now));
    // It may just have heard that its standby copy lacks the primary's last writes.
    const bool saving =
        core_.life.ends_by(Leave::kShutdown) && !core_.disk.flushed() && core_.disk.fault().empty();
    // A witness learns that only by a deposit.
    const bool depositing = std::ranges::any_of(witnesses, [&](const auto& one) {
      const WitnessSight& sight = one.second.sight;
      return sight.up && sight.store_fault.empty() &&
             (!sight.has_copies || !core_.disk.flushed()) && core_.disk.fault().empty();
    });
    // Else a host with nothing to hand over would seem to have failed, and voters that stop
    // together would not hear of each other.
    const bool telling =
        (agent_only || core_.life.ends_by(Leave::kShutdown)) && now.mono < told_at(core_.life);
    if (now.mono < core_.life.handover->until &&
        ((!alone && (busy || telling || depositing)) || saving))
      return;
    if (agent_only || core_.life.ends_by(Leave::kShutdown)) {
      // No goodbye: it is expected back, and keeps its standby copies.
      if (!agent_only || ready_to_stop()) core_.out.stop = "";
      return;
    }
    stop_for_good(core_.life.handover->then, now);
  }
  if (!core_.life.leaving) return;
  // A removed node leaves right at its start.
  if (core_.life.leave_at == kNever && (!unlisted || removal().empty()) &&
      (core_.life.leaving == Leave::kKeepRunning || reconciler().tasks().empty())) {
    peers_.say_goodbye(now);
    core_.life.leave_at = now.mono + kFarewell;
    if (core_.life.left_clean()) networks_->reconcile(now);
  }
  if (now.mono >= core_.life.leave_at) core_.out.stop = "";
}

// --- Time --------------------------------------------------------------------------------------

/// Works out who should run what, and makes this host so.
void Node::look(Now now) {
  core_.life.others_known = core_.life.others_known || peers_.inventories().others_known(now);
  peers_.mesh().advance(now);
  core_.reconcile(now);
}

void Node::housekeep(Now now) {
  if (now.mono < next_housekeeping_) return;
  next_housekeeping_ = now.mono + kHousekeeping;
  peers_.housekeep();
  core_.self_record.housekeep(now);
  core_.store.collect_garbage(now);
}

void Node::advance(Now now, NodeEffects& out) {
  core_.now = now;
  peers_.mesh().advance(now);
  peers_.run_timers(now);
  // On its own it would run second instances of the cluster's services, on old data.
  if (!core_.life.leaving && !removal().empty())
    stop_for_good(core_.life.ends_by(Leave::kClean) ? Leave::kClean : Leave::kStop, now);
  if (!core_.life.leaving) {
    peers_.anti_entropy().dial_seeds(now);
    settle_synced(now);
    peers_.anti_entropy().start_syncs(now);
  }
  peers_.anti_entropy().fetch_offers(now);
  peers_.key_manager().exchange_rings(now);
  core_.self_record.enrol(now);
  for (const auto& controller : core_.controllers) controller->before_pass(now);
  housekeep(now);
  peers_.supersede(now);
  core_.self_record.publish_if_due(now);
  const bool calm_now = core_.pass.became_calm(now);
  settle_boot(now);
  // Whoever acts looks first: at a copy it has heard of since, for one.
  const bool due = now.mono >= core_.pass.not_before() || core_.edits.queued() ||
                   reconciler().acts(now.mono) || operations_->acts(now.mono);
  if ((core_.pass.requested() && due) || calm_now) {
    peers_.key_manager().settle_keys(now);
    look(now);
    if (core_.pass.requested()) core_.self_record.publish(now);
  }
  tasks_->run_timers(now);
  for (const auto& controller : core_.controllers) controller->advance(now);
  core_.edits.advance(now);
  core_.disk.flush(now);
  peers_.transport().gossip(now);
  go_on_leaving(now);
  drain(out);
}

Instant Node::next_deadline() const {
  Instant next =
      std::min({peers_.next_deadline(), core_.pass.next_deadline(), core_.edits.next_deadline(),
                core_.disk.next_deadline(), core_.self_record.next_deadline(), next_housekeeping_,
                core_.life.leave_at});
  for (const auto& controller : core_.controllers)
    next = std::min(next, controller->next_deadline());
  if (!core_.life.booted && core_.life.synced)
    next = std::min(
        next, std::max(core_.life.started + Lifecycle::kLonely, core_.swim.contested_until()));
  if (!core_.life.others_known)
    next =
        std::min(next, std::max(core_.life.started + Lifecycle::kLonely, core_.pass.not_before()));
  if (core_.life.handover)
    next = std::min(next, core_.now.mono < told_at(core_.life) ? told_at(core_.life)
                                                               : core_.life.handover->until);
  if (!core_.life.synced) next = std::min(next, core_.now.mono + std::chrono::milliseconds(100));
  // What is long due is due now: the driver measures how late it woke against this.
  return std::max(next, core_.now.mono);
}

// --- Questions ---------------------------------------------------------------------------------

StatusReport Node::status(Now now) const {
  return query::status(core_.context, peers_, now);
}
std::vector<NodeEntry> Node::nodes(Now now) const {
  return query::nodes(core_.context, now);
}
std::vector<ServiceEntry> Node::services() const {
  return query::services(core_.context, service_index_);
}
std::vector<ServiceEntry> Node::services_matching(std::string_view key) const {
  return query::services_matching(core_.context, service_index_, key);
}
std::vector<DataEntry> Node::data(DataKind kind, std::string_view key) const {
  return query::data(core_.context, kind, key);
}
OwnPorts Node::own_ports() const {
  return core_.setup.own_ports();
}
std::vector<NetworkEntry> Node::networks() const {
  return networks_->networks();
}
std::optional<TaskRecord> Node::task(const std::string& id) const {
  return query::task(core_.context, id);
}
std::vector<TaskRecord> Node::tasks(const std::string& service) const {
  return query::tasks(core_.context, false, service);
}
std::vector<TaskRecord> Node::history(const std::string& service) const {
  return query::history(core_.context, service);
}
std::vector<TaskRecord> Node::tasks_matching(const TaskTest& wanted) const {
  return query::tasks_matching(core_.context, wanted);
}
Result<Explanation> Node::explain(const SlotKey& slot) const {
  return query::explain(core_.context, slot);
}
FailoverInput Node::failover_input() const {
  return kith::failover_input(core_.context);
}
ClusterView Node::view(Now now) const {
  return {.self = self(),
          .now = now,
          .nodes = nodes(now),
          .services = services(),
          .tasks = tasks(),
          .configs = data(DataKind::kConfig),
          .secrets = data(DataKind::kSecret),
          .networks = networks(),
          .operations = stored_operations(catalog(), documents(), work(), self(), now.wall),
          .placement = failover_input(),
          .status = [this, now] { return status(now); }};
}
std::vector<ConflictEntry> Node::conflicts() const {
  std::vector<ConflictEntry> all = query::conflicts(core_.context);
  std::ranges::move(refused_objects(core_.context), std::back_inserter(all));
  std::ranges::move(kept_copies(core_.context), std::back_inserter(all));
  return all;
}
BackupSnapshot Node::backup() const {
  return query::backup(core_.context);
}
Result<NameReport> Node::name(std::string_view name, std::string_view network) const {
  return networks_->names().name(name, network);
}
const DnsZone& Node::names() const {
  return networks_->names().zone();
}
std::vector<KeyEntry> Node::key_entries() const {
  return peers_.key_entries();
}
const Reconciler& Node::reconciler() const {
  return tasks_->reconciler();
}
std::optional<uint32_t> Node::overlay_index() const {
  return networks_->index();
}

}  // namespace kith
