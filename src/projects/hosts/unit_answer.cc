#include "projects/hosts/unit_answer.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/write_loss.h"
#include "failover/homecoming.h"
#include "failover/kept_data.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "projects/hosts/unit_fates.h"
#include "projects/hosts/unit_history.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/operation_report.h"

namespace kith {
namespace {

/// After the old host has stopped the projects. From then on, a move that has not ended is an
/// outage like any other.
constexpr int64_t kLongestSwitchMs = 120'000;

std::string span_of_ms(int64_t ms) {
  return span_text(std::chrono::milliseconds(ms));
}

/// It points into its arguments.
class HostDescription {
 public:
  HostDescription(const Project& host, const ProjectStatus& status, const ClusterView& view,
                  const ClockText& clock, bool only_one)
      : host_(host),
        unit_(*host.unit),
        set_(*host.set),
        status_(status),
        view_(view),
        clock_(clock),
        only_one_(only_one) {}

  ProtectedHost run(std::span<const ActionRecord> records) {
    for (const ServiceHealth& one : host_.health(view_))
      if (one.name == unit_.service()) health_ = one;
    out_ = {.name = unit_.name,
            .service = unit_.service(),
            .home = set_.home,
            .runs_on = set_.owner().none() ? status_.primary : view_.name_of(set_.owner()),
            .standbys = status_.standbys,
            .address = status_.address,
            .state = state(),
            .protection = std::string(to_string(status_.state)),
            .failover = status_.failover,
            .excluded = {unit_.excluded.begin(), unit_.excluded.end()}};
    if (out_.state == "moving") out_.protection = to_string(ProjectState::kSyncing);
    std::erase(out_.standbys, out_.runs_on);
    for (const ActionRecord& record : records) read(record);
    for (const ProjectStatus& member : status_.members) out_.projects.push_back(project(member));
    add_risks();
    out_.story = story();
    out_.outlook = outlook();
    if (const Operation* one = host_.operation; one != nullptr && one->active())
      out_.operation =
          text_at(operation_json(*one, view_, view_.status().operations[one->id]), "summary");
    return std::move(out_);
  }

 private:
  [[nodiscard]] std::string move_command(const std::string& arguments) const {
    return "`kith move --all " + (only_one_ ? "" : "-p " + host_.subject().name + " ") + arguments +
           "`";
  }

  [[nodiscard]] bool is_well(const NodeId& id) const {
    const NodeEntry* node = view_.node(id);
    return node != nullptr && !has_failed(node->view);
  }

  /// A reinstalled host is there twice. Null if it was removed.
  [[nodiscard]] const NodeEntry* home() const {
    const NodeEntry* out = nullptr;
    for (const NodeEntry& node : view_.nodes)
      if (node.view.name == out_.home && (out == nullptr || is_well(node.view.id))) out = &node;
    return out;
  }

  void read(const ActionRecord& record) {
    const bool of_primary = record.host == set_.owner();
    if (record.name == ReturnRecord::name(unit_.name) && of_primary)
      if (const ReturnRecord plan = return_record_in(record); plan.service_id == health_.id)
        plan_ = plan;
    if (record.name != FailoverRecord::name(unit_.name)) return;
    const FailoverRecord one = failover_record_in(record);
    if (one.service_id != health_.id || set_.lead().empty()) return;
    const PublishedCopy* copy = copies_on(view_, record.host).find(set_.lead().front());
    const bool current = of_primary && copy != nullptr && copy->copy.lineage.branch() == one.branch;
    if (current) outdated_ = one.outdated;
    std::optional<LastFailover>& last = out_.last_failover;
    const WriteLoss loss = WriteLoss::of(one.lost_ms, one.lossless, one.no_commit);
    if (!last || std::pair(current, one.at_ms) > std::pair(last->current, last->at_ms))
      last = LastFailover{
          one.from,      view_.name_of(record.host), one.at_ms, one.lost_ms, current, loss.code(),
          loss.no_commit};
  }

  // --- The state ---------------------------------------------------------------------------------

  /// The drained host that hands the projects over, or has just done so. No move is recorded then.
  [[nodiscard]] const NodeEntry* drained_source() const {
    const bool handed_over =
        set_.how == CopySet::Succession::kHandover || set_.how == CopySet::Succession::kNone;
    if (set_.transfer || !handed_over || !is_well(set_.owner())) return nullptr;
    for (const NodeEntry& node : view_.nodes)
      if (node.view.availability == Availability::kDrain && stops_on(node.view.id) &&
          (set_.owner() != node.view.id || set_.phase == CopySet::Phase::kHandingOver))
        return &node;
    return nullptr;
  }

  /// That healthy host is stopping the projects, or has just done so.
  [[nodiscard]] bool stops_on(const NodeId& node) const {
    return is_well(node) && std::ranges::any_of(view_.tasks, [&](const TaskRecord& task) {
             if (!set_.has(task.slot) || task.node != node) return false;
             return task.state > TaskState::kRunning
                        ? view_.now.wall.ms - kLongestSwitchMs < task.since.ms
                        : set_.phase == CopySet::Phase::kHandingOver;
           });
  }

  /// Between the stop on one healthy host and the start on another.
  [[nodiscard]] bool switches() const {
    if (set_.waits.lasting() || health_.problem > ServiceProblem::kWaiting) return false;
    if (drained_source() != nullptr) return true;
    const TransferDoc* move = view_.last_move(set_.slot());
    return move != nullptr && move->mode == TransferDoc::Mode::kCarry && move->refused.empty() &&
           is_well(move->to) && (set_.transfer || set_.primary == move->to) && stops_on(move->from);
  }

  /// The projects run, but not for the clients at their address.
  [[nodiscard]] bool out_of_reach() const {
    return health_.state == ServiceState::kDegraded && set_.unlinked.contains(set_.primary) &&
           (set_.phase == CopySet::Phase::kServing || set_.phase == CopySet::Phase::kCopying);
  }

  [[nodiscard]] const char* state() const {
    if (status_.state == ProjectState::kStopped) return "stopped";
    const bool runs = health_.running != 0 && set_.phase != CopySet::Phase::kHandingOver;
    if (!runs && switches()) return "moving";
    if (status_.state == ProjectState::kDown || out_of_reach() ||
        (!runs && !set_.owner().none() && !is_well(set_.owner())))
      return "down";
    return health_.running != 0 ? "up" : "starting";
  }

  [[nodiscard]] ProtectedProject project(const ProjectStatus& member) {
    ProtectedProject out{.name = member.name,
                         .protection = std::string(to_string(member.state)),
                         .fate = member.fate,
                         .host = member.data_on,
                         .behind = member.behind};
    const bool protects = member.behind.empty() && unit_.projects.contains(member.name);
    const Objections own =
        protects ? unit_project_objections(host_, member.name, view_) : member.objections;
    bool starts = false;
    for (const Objection& one : member.objections) {
      if (one.code != kContainerFailing && std::ranges::count(own, one.text, &Objection::text) == 0)
        continue;
      own_texts_.insert(one.text);
      starts = starts || one.code == kProjectStarting;
      if (one.code != kProjectStarting) out.findings.push_back({one.code, one.text, one.passing});
    }
    if (!protects) {
      const auto runs_it = [&](const NodeEntry& node) {
        return node.view.name == out.host && !has_failed(node.view);
      };
      if (!out.behind.empty() && std::ranges::none_of(view_.nodes, runs_it)) out.state = "down";
      return out;
    }
    const UnitProject& summary = unit_.projects.at(member.name);
    out.folder = summary.folder;
    if (member.lag) out.lag_ms = std::chrono::ceil<std::chrono::milliseconds>(*member.lag).count();
    if (member.sync) out.sync = sync_answer(*member.sync);
    // A finding says more about a fault than its backlog does.
    if (member.backlog && out_.state != "moving" &&
        (member.backlog.cause != Backlog::Cause::kFault || out.findings.empty()))
      out.backlog = member.backlog.text();
    std::map<std::string, std::string> failures;
    if (out_.state == "up" && !starts && out.host == out_.runs_on)
      failures = container_failures(summary);
    for (const std::string& name : summary.containers)
      out.containers.push_back({.name = name, .failure = failures[name]});
    for (const auto& [name, ailment] : member.not_up)
      if (ailment == to_string(Ailment::kStopped)) out.stopped.push_back(name);
    out.sites = {summary.sites.begin(), summary.sites.end()};
    for (const StorageItem& item : summary.items) out.data.push_back(item.name);
    for (const StorageItem& item : summary.files) out.data.push_back(item.name);
    const bool fails = std::ranges::any_of(out.findings, [](const HostFinding& one) {
      return is_outage({one.code, {}});
    });
    const bool ails = std::ranges::count(out.findings, kContainerFailing, &HostFinding::code) != 0;
    out.state = fails                ? "down"
                : out_.state != "up" ? (summary.runs ? out_.state : "stopped")
                : starts             ? "starting"
                : member.state == ProjectState::kStopped && !ails
                    ? "stopped"
                    : running_state(out.containers.size(), out.stopped.size(), ails);
    if (out.state == "down" && out.host == out_.runs_on && may_run_apart()) out.state.clear();
    if (out.state == "moving") out.protection = out_.protection;
    return out;
  }

  /// The objections that no single project has. The story tells why the projects do not run.
  void add_risks() {
    for (const Objection& one : status_.objections) {
      if (own_texts_.contains(one.text) || out_.state == "moving" || one.code == "service_down" ||
          one.code == "service_starting" || one.code == "service_updating" ||
          (one.code == "service_degraded" && out_of_reach()))
        continue;
      std::string text = one.text;
      if (text.ends_with('.')) text.pop_back();
      out_.risks.push_back({one.code, std::move(text), one.passing});
    }
  }

  [[nodiscard]] std::string outlook() const {
    if (out_.state != "up" && out_.state != "starting") return {};
    if (!std::ranges::all_of(out_.risks, &HostFinding::passing)) return "at risk";
    if (!out_.risks.empty() || out_.standbys.empty()) return "not ready yet";
    std::vector<std::string> staying;
    for (const PartFate& part : set_.fates)
      if (runs_on_primary(part) && part.follows_to.size() < out_.standbys.size())
        staying.insert(staying.end(), part.projects.begin(), part.projects.end());
    return (out_.failover == "manual"
                ? "manual. If " + out_.runs_on + " fails, run " +
                      move_command(out_.standbys.front())
                : "automatic, from " + out_.runs_on + " to " + out_.standbys.front() +
                      (out_.standbys.size() > 1 ? " or " + out_.standbys[1] : "")) +
           (staying.empty() ? ""
                            : (out_.standbys.size() > 1 ? ". It may leave " : ". It would leave ") +
                                  listed(staying) + " on " + out_.runs_on);
  }

  // --- The story ---------------------------------------------------------------------------------

  /// `Its 10 projects` after a sentence about their home, and otherwise `The 10 projects of nas`.
  [[nodiscard]] std::string subject(bool after_home) const {
    const bool of_all = std::ranges::all_of(out_.projects, [](const ProtectedProject& one) {
      return one.state != "stopped" && one.behind.empty();
    });
    const size_t count = of_all ? unit_.projects.size() : 0;
    const std::string projects = (count > 1 ? std::to_string(count) + " " : "") + "projects";
    return after_home ? "Its " + projects : "The " + projects + " of " + out_.home;
  }

  /// Null unless a failover has brought the projects to where they are.
  [[nodiscard]] const LastFailover* failover() const {
    return out_.last_failover && out_.last_failover->current ? &*out_.last_failover : nullptr;
  }

  /// A sentence about a host that has failed, or does not answer.
  [[nodiscard]] std::string loss_of(const NodeEntry& node) {
    const std::string& name = out_.lost_host = node.view.name;
    if (node.view.liveness == Liveness::kSuspect) return name + " does not answer. ";
    if (node.view.liveness == Liveness::kAlive) return "Docker is down on " + name + ". ";
    const bool recorded = failover() != nullptr && failover()->from == name;
    const WallTime at = recorded ? WallTime{failover()->at_ms} : node.since;
    return name +
           (node.view.liveness == Liveness::kLeft ? " left the cluster"
            : was_shut_down(node)                 ? " was shut down"
                                                  : " went down") +
           (at.ms > 0 ? " at " + clock_(at) : "") + ". ";
  }

  [[nodiscard]] std::string story() {
    const TransferDoc* move = view_.last_move(set_.slot());
    if (out_of_reach()) return lost_link();
    if (out_.state == "down") return outage();
    if (const NodeEntry* source = out_.state == "moving" ? drained_source() : nullptr)
      return subject(false) + " are moving off " + source->view.name +
             ", which is drained. That restarts them";
    if (move != nullptr && (out_.state == "moving" || set_.phase == CopySet::Phase::kCopying)) {
      const std::string to = view_.name_of(move->to);
      return subject(false) + " are moving from " + view_.name_of(move->from) +
             (to == out_.home ? " back to " : " to ") + to + ", which restarts them";
    }
    return out_.away() && out_.state != "stopped" ? absence() : "";
  }

  [[nodiscard]] std::string lost_link() const {
    const std::string start = subject(false) + " are out of reach at " +
                              set_.unlinked.at(set_.primary).text() + ", because " + out_.runs_on +
                              " has no working link in that subnet. ";
    if (set_.transfer) return start + "They are moving to " + view_.name_of(set_.transfer->to);
    const Refuge refuge = find_refuge(set_, view_.placement->storage);
    if (refuge.host.none())
      return start + "Check its cable and the switch. They cannot move, because " + refuge.obstacle;
    if (const TransferDoc* move = view_.last_move(set_.slot());
        move != nullptr && chose_unlinked_host(set_, *move, copies_on(view_, set_.primary)))
      return start + "Check its cable, or run " + move_command(view_.name_of(refuge.host));
    return start + "Check its cable. Unless they move by themselves within a minute, run " +
           move_command(view_.name_of(refuge.host));
  }

  /// Their host seems to have failed, but a witness counts for the other side, or reaches that
  /// host.
  [[nodiscard]] bool may_run_apart() const {
    const NodeEntry* host = view_.node(set_.owner());
    if (host == nullptr || !has_failed(host->view)) return false;
    const auto other_side = [](const NodeEntry& one) { return one.view.other_side; };
    return std::ranges::any_of(view_.nodes, other_side) ||
           (view_.status && std::ranges::any_of(view_.status().symptoms, [&](const Symptom& one) {
              return one.code == "hosts_apart" && one.subject == host->view.name;
            }));
  }

  [[nodiscard]] std::string outage() {
    const NodeEntry* primary = view_.node(set_.owner());
    const bool lost = primary != nullptr && has_failed(primary->view);
    if (may_run_apart())
      return "This host is cut off from " + primary->view.name +
             ", which may still run its projects. Run `kith status` there";
    const std::string start = (lost ? loss_of(*primary) : "") +
                              subject(lost && out_.runs_on == out_.home) + " do not run. ";
    const Reason& waits = set_.waits;
    if (waits.code == ReasonCode::kPrimaryDown)
      return start + "If " + waits.host + " is off, run " + move_command(waits.details.at(1)) +
             ". That starts them on the copy there, without the writes since it was made" +
             waits.details.at(2);
    std::string why =
        waits.lasting() ? host_.subject().text() + " " + waits.text() : health_.reason;
    if (why.ends_with('.')) why.pop_back();
    const bool takes_over = set_.how == CopySet::Succession::kFailover && !waits.lasting();
    return start + (takes_over ? view_.name_of(set_.heir) + " is to take over. " : "") + why;
  }

  [[nodiscard]] std::string absence() {
    const NodeEntry* node = home();
    const bool back =
        node != nullptr && !has_failed(node->view) && node->view.liveness == Liveness::kAlive;
    std::string out;
    if (node == nullptr)
      out = out_.home + " is no longer in the cluster. ";
    else if (!back)
      out = loss_of(*node);
    else if (failover() != nullptr && failover()->from == out_.home)
      out = out_.home + " failed at " + clock_({failover()->at_ms}) + ", and is back. ";
    const std::vector<std::string> left = left_projects(set_);
    const std::string those =
        left.empty() ? subject(!out.empty()) : "The other projects of " + out_.home;
    if (!left.empty()) out += left_projects_text(set_) + ". ";
    if (left.size() < unit_.projects.size()) {
      out += those + " run on " + out_.runs_on;
      if (const LastFailover* last = failover()) {
        const WriteLoss loss =
            WriteLoss::of(last->lost_ms, last->loss == WriteLoss::none().code(), last->no_commit);
        out += !loss.bound() || loss.no_commit
                   ? ", and " + loss.clause()
                   : ", with data from at most " + loss.span() + " before" +
                         (last->from == out_.home ? "" : " " + last->from + " failed");
      }
      out += ". ";
      if (!outdated_.empty())
        out += "The newest images of " + listed(outdated_) + " had not reached " + out_.runs_on +
               ", so the failover has undone that update. ";
    }
    std::vector<std::string> down;
    for (const ProtectedProject& one : out_.projects)
      if (!one.behind.empty() && one.state == "down") down.push_back(one.name);
    out += way_back(node, back);
    return down.empty() ? out : out + ". " + unprotected_text(down);
  }

  [[nodiscard]] std::string way_back(const NodeEntry* node, bool back) {
    if (node == nullptr)
      return "To make " + out_.runs_on + " their home, run " +
             move_command("--home " + out_.runs_on);
    return way_home(node->view, back);
  }

  [[nodiscard]] std::string way_home(const NodeView& node, bool back) {
    const CopiesDoc& theirs = copies_on(view_, node.id);
    const bool stays = unit_.stay || moved_on_purpose(set_, view_.last_move(set_.slot()),
                                                      copies_on(view_, set_.primary));
    const std::string wait =
        plan_.wait_ms != 0 ? span_of_ms(plan_.wait_ms)
                           : span_text(unit_.return_after == Duration{} ? Homecoming::kFirstWait
                                                                        : unit_.return_after);
    if (!back)
      return stays ? "They stay there until you move them"
                   : "They return " + wait + " after " + node.name + " is back";
    if (const std::string refusal = unfit_part(set_, &theirs); !refusal.empty())
      return "They cannot return, because " + refusal +
             (projects_to_leave(set_, theirs).empty()
                  ? ""
                  : ". To bring the others back, run " + move_command(node.name));
    // The verdict has that warning only while the move would be accepted.
    const std::string now =
        status_.away.empty() ? "" : ". To bring them back now, run " + move_command(node.name);
    if (stays)
      return "They stay there until you move them, so scripts on " + node.name +
             " do not find their data" + now;
    if (const std::string why = way_home_obstacle(set_, node, theirs); !why.empty())
      return "Their return waits, because " + why +
             (kept_before_move(theirs, set_.items) == nullptr ? now : "");
    if (!plan_.due_ms || *plan_.due_ms <= view_.now.wall.ms)
      return "They return once " + node.name + " has been ready for " + wait + now;
    out_.returns_at_ms = plan_.due_ms;
    return "They return in " + span_of_ms(*plan_.due_ms - view_.now.wall.ms) + ", at " +
           clock_({*plan_.due_ms}) + now;
  }

  const Project& host_;
  const HostUnit& unit_;
  const CopySet& set_;
  const ProjectStatus& status_;
  const ClusterView& view_;
  const ClockText& clock_;
  const bool only_one_;  ///< a command need not name it
  ServiceHealth health_;
  ReturnRecord plan_;
  std::vector<std::string> outdated_;  ///< of the failover that has brought the projects here
  std::set<std::string> own_texts_;    ///< of the objections that belong to a project
  ProtectedHost out_;
};

}  // namespace

void judge_listed_project(ProtectedProject& project) {
  // Of a clean exit, and of the signals with which `docker stop` ends a container.
  constexpr std::array kOrderly = {"0", "130", "137", "143"};
  constexpr std::string_view kExited = "Exited (";
  if (project.containers.empty()) return;
  bool fails = false;
  bool starts = false;
  for (ProtectedContainer& one : project.containers) {
    if (one.state == "restarting" || one.health == "unhealthy")
      one.failure = one.state == "restarting" ? "keeps restarting" : "is unhealthy";
    if (one.status.starts_with(kExited))
      if (const std::string code =
              one.status.substr(kExited.size(), one.status.find(')') - kExited.size());
          std::ranges::count(kOrderly, code) == 0)
        one.failure = "has exited with status " + code;
    if (one.state == "exited" || one.state == "created" || one.state == "dead")
      project.stopped.push_back(one.name);
    fails = fails || !one.failure.empty();
    starts = starts || one.health == "starting";
  }
  project.state = starts && !fails
                      ? "starting"
                      : running_state(project.containers.size(), project.stopped.size(), fails);
}

std::vector<ProtectedHost> describe_protected_hosts(const ClusterView& view,
                                                    std::span<const ActionRecord> records,
                                                    const ClockText& clock) {
  std::map<std::string, Project> hosts = all_projects(view);
  std::erase_if(hosts, [](const auto& one) { return one.second.unit == nullptr; });
  std::vector<ProtectedHost> out;
  if (hosts.empty()) return out;
  for (const ProjectStatus& status : project_statuses(view))
    if (const auto host = hosts.find(status.name); host != hosts.end())
      out.push_back(
          HostDescription(host->second, status, view, clock, hosts.size() == 1).run(records));
  return out;
}

}  // namespace kith
