#include "api/native/metrics.h"

#include <cctype>
#include <map>
#include <optional>
#include <set>
#include <span>

#include "api/health/disk_use.h"
#include "api/health/unattended.h"
#include "api/native/native_json.h"
#include "cluster/cluster_storage.h"
#include "failover/input.h"
#include "projects/overview.h"
#include "projects/readiness.h"
#include "projects/service_view.h"

namespace kith {
namespace {

std::string escaped(std::string_view value) {
  std::string out;
  for (const char c : value) {
    if (c == '\\' || c == '"') out += '\\';
    if (c == '\n') {
      out += "\\n";
      continue;
    }
    out += c;
  }
  return out;
}

std::string label(std::string_view name, std::string_view value) {
  return std::string(name) + "=\"" + escaped(value) + "\"";
}

class Writer {
 public:
  void head(const std::string& name, const char* type, const std::string& help) {
    out_ += "# HELP " + name + " " + help + "\n# TYPE " + name + " " + type + "\n";
  }
  void value(const std::string& name, const std::string& labels, uint64_t value) {
    out_ += name + (labels.empty() ? "" : "{" + labels + "}") + " " + std::to_string(value) + "\n";
  }
  void fraction(const std::string& name, const std::string& labels, double value) {
    out_ += name + (labels.empty() ? "" : "{" + labels + "}") + " " + std::to_string(value) + "\n";
  }
  void seconds(const std::string& name, const std::string& labels, Duration time) {
    fraction(name, labels, std::chrono::duration<double>(time).count());
  }
  void one(const std::string& name, const char* type, const std::string& help, uint64_t number) {
    head(name, type, help);
    value(name, "", number);
  }
  std::string take() { return std::move(out_); }

 private:
  std::string out_;
};

std::string metric_name(std::string_view counter) {
  std::string out = "kith_";
  for (const char c : counter) out += std::isalnum(static_cast<unsigned char>(c)) != 0 ? c : '_';
  return out + "_total";
}

void write_copies(const StatusReport& status, Writer& out) {
  if (status.copy_sets.empty()) return;
  const auto each_set = [&](const std::string& name, const char* type, const char* help,
                            auto number) {
    out.head(name, type, help);
    for (const CopySetEntry& set : status.copy_sets)
      out.value(name, label("slot", set.slot), static_cast<uint64_t>(set.*number));
  };
  each_set("kith_volume_copies_desired", "gauge", "Copies that a slot's data should have.",
           &CopySetEntry::wanted);
  each_set("kith_volume_copies_current", "gauge",
           "Copies that are up and do not lag, with the primary.", &CopySetEntry::current);
  each_set("kith_volume_sent_bytes_total", "counter", "Sent to standbys by this host.",
           &CopySetEntry::sent_bytes);
  each_set("kith_volume_pauses_total", "counter",
           "How often this host has frozen the slot's containers.", &CopySetEntry::pauses);
  out.head("kith_volume_last_pause_seconds", "gauge", "How long they were frozen the last time.");
  for (const CopySetEntry& set : status.copy_sets)
    out.seconds("kith_volume_last_pause_seconds", label("slot", set.slot), set.last_pause);
  out.head("kith_volume_longest_pause_seconds", "gauge", "The longest of those freezes.");
  for (const CopySetEntry& set : status.copy_sets)
    out.seconds("kith_volume_longest_pause_seconds", label("slot", set.slot), set.longest_pause);
  out.head("kith_volume_copy_lag_seconds", "gauge",
           "A standby has every write that is older than this. On its primary and on itself.");
  for (const CopyEntry& copy : status.copies)
    out.seconds("kith_volume_copy_lag_seconds",
                label("volume", copy.volume) + "," + label("node", copy.node), copy.lag);
}

void write_project_copies(std::span<const ProjectCopyEntry> copies, Writer& out) {
  if (copies.empty()) return;
  const auto labels = [](const ProjectCopyEntry& copy) {
    return label("project", copy.project) + "," + label("slot", copy.slot) + "," +
           label("node", copy.node);
  };
  const std::string lag = "kith_project_copy_lag_seconds";
  out.head(lag, "gauge", "A standby has every write of the project that is older than this.");
  for (const ProjectCopyEntry& copy : copies)
    if (copy.lag) out.seconds(lag, labels(copy), *copy.lag);
  const std::string bytes = "kith_project_backlog_bytes";
  out.head(bytes, "gauge", "What is left to copy of a backlog.");
  for (const ProjectCopyEntry& copy : copies)
    out.value(bytes, labels(copy), static_cast<uint64_t>(copy.backlog.bytes_left));
  const std::string time = "kith_project_backlog_seconds";
  out.head(time, "gauge", "How long those bytes will take. Absent while none flow.");
  for (const ProjectCopyEntry& copy : copies)
    if (const auto left = copy.backlog.time_left()) out.seconds(time, labels(copy), *left);
  const std::string cause = "kith_project_backlog_cause";
  out.head(cause, "gauge", "1 while a backlog has that cause.");
  for (const ProjectCopyEntry& copy : copies)
    if (copy.backlog)
      out.value(cause, labels(copy) + "," + label("cause", to_string(copy.backlog.cause)), 1);
}

void write_project_sync(std::span<const SyncEntry> entries, Writer& out) {
  if (entries.empty()) return;
  const auto labels = [](const SyncEntry& one) {
    return label("project", one.project) + "," + label("slot", one.slot);
  };
  const std::string state = "kith_project_synchronous";
  out.head(state, "gauge", "1 while replies wait until the standbys have each commit.");
  for (const SyncEntry& one : entries) out.value(state, labels(one), one.synchronous() ? 1 : 0);
  const std::string cause = "kith_project_asynchronous_cause";
  out.head(cause, "gauge", "1 while the project is asynchronous for that cause.");
  for (const SyncEntry& one : entries)
    if (!one.synchronous())
      out.value(cause, labels(one) + "," + label("cause", to_string(one.state.cause)), 1);
  const std::string fallbacks = "kith_project_sync_fallbacks_total";
  out.head(fallbacks, "counter", "How often a reply has waited too long for a standby.");
  for (const SyncEntry& one : entries) out.value(fallbacks, labels(one), one.state.fallbacks);
}

void write_health(std::span<const ServiceHealth> services, Writer& out) {
  const auto each = [&](const std::string& name, const char* help, auto number) {
    out.head(name, "gauge", help);
    for (const ServiceHealth& one : services)
      out.value(name, label("service", one.name), static_cast<uint64_t>(number(one)));
  };
  each("kith_service_tasks_healthy", "Replicas that run and pass their health check.",
       [](const ServiceHealth& one) { return one.running; });
  each("kith_service_crash_looping", "1 if a task of the service keeps failing.",
       [](const ServiceHealth& one) { return one.problem == ServiceProblem::kCrashLoop; });
  out.head("kith_service_state", "gauge", "1 for the state that `kith status` shows, else 0.");
  for (const ServiceHealth& one : services)
    for (uint8_t i = 0; i <= static_cast<uint8_t>(ServiceState::kScheduled); ++i) {
      const auto state = static_cast<ServiceState>(i);
      out.value("kith_service_state",
                label("service", one.name) + "," + label("state", to_string(state)),
                state == one.state ? 1 : 0);
    }
}

void write_projects(const ProjectStates& projects, Writer& out) {
  out.head("kith_project_state", "gauge", "1 for the state that `kith status` shows, else 0.");
  for (const auto& [name, present] : projects)
    for (const std::string_view state : kProjectStates)
      out.value("kith_project_state", label("project", name) + "," + label("state", state),
                state == present ? 1 : 0);
}

void write_nodes(std::span<const NodeEntry> nodes, Writer& out) {
  // A reinstalled host is listed twice under one name, and a series must be unique.
  std::map<std::string, bool> up;
  std::set<std::string> versions;
  for (const NodeEntry& node : nodes) {
    if (node.view.liveness == Liveness::kLeft) continue;
    const bool reachable = node.view.liveness != Liveness::kDead;
    up[node.view.name] |= reachable && (node.view.engine.up || !node.view.engine.present);
    if (reachable && node.info) versions.insert(node.info->version);
  }
  out.head("kith_node_up", "gauge", "1 if the node is reachable and its Docker answers.");
  for (const auto& [name, is_up] : up)
    out.value("kith_node_up", label("node", name), is_up ? 1 : 0);
  out.one("kith_cluster_versions", "gauge", "Versions of kith among the reachable nodes.",
          versions.size());
}

void write_disks(std::span<const DiskUse> disks, Writer& out) {
  const auto each = [&](const std::string& name, const char* help, uint64_t DiskUse::*number) {
    out.head(name, "gauge", help);
    for (const DiskUse& disk : disks) out.value(name, label("use", disk.use), disk.*number);
  };
  each("kith_disk_size_bytes", "Size of the file system under Docker's data or data_dir.",
       &DiskUse::size_bytes);
  each("kith_disk_available_bytes", "Free space on that file system.", &DiskUse::available_bytes);
}

/// What is not known has no sample.
void write_stats(const std::vector<HostStats>& stats, Writer& out) {
  const auto each_service = [&](const std::string& name, const char* help, auto figure) {
    out.head(name, "gauge", help);
    for (const HostStats& host : stats)
      for (const auto& [service, used] : host.usage.services)
        if (const auto& value = used.*figure; value)
          out.fraction(name,
                       label("project", service.first) + "," + label("service", service.second) +
                           "," + label("node", host.name),
                       static_cast<double>(*value));
  };
  each_service("kith_service_cpu_cores",
               "Processor cores that a service's containers use on a host.", &Consumption::cores);
  each_service("kith_service_memory_bytes", "Their memory, without inactive cache.",
               &Consumption::memory_bytes);
  const std::string cpu = "kith_node_cpu_free_cores";
  out.head(cpu, "gauge", "Processor cores of a host that are idle.");
  for (const HostStats& host : stats)
    if (const Share& ticks = host.usage.cpu; ticks.total != 0 && host.nano_cpus != 0)
      out.fraction(cpu, label("node", host.name),
                   static_cast<double>(host.nano_cpus) / 1e9 *
                       static_cast<double>(ticks.total - ticks.used) /
                       static_cast<double>(ticks.total));
  const std::string memory = "kith_node_memory_free_bytes";
  out.head(memory, "gauge",
           "Memory of a host that is free, or is cache that the kernel can reclaim.");
  for (const HostStats& host : stats)
    if (const Share& bytes = host.usage.memory; bytes.total != 0)
      out.value(memory, label("node", host.name), bytes.total - bytes.used);
}

void write_unattended(const Unattended& state, Writer& out) {
  const auto seconds = [](WallTime at) { return static_cast<uint64_t>(at.ms / 1000); };
  out.one("kith_alert_receivers", "gauge", "Receivers of alerts, without heartbeats.",
          state.alert_receivers);
  const std::string snapshot = "kith_snapshot_last_success_time_seconds";
  out.head(snapshot, "gauge", "The time of a project's last good snapshot; 0 if it has none.");
  for (const auto& [name, project] : state.snapshots.projects)
    out.value(snapshot, label("project", name), seconds(project.last_at));
  const std::string second = "kith_snapshot_second_last_success_time_seconds";
  out.head(second, "gauge", "The same in the second repository.");
  for (const auto& [name, project] : state.second_snapshots.projects)
    out.value(second, label("project", name), seconds(project.last_at));
  const std::string run = "kith_schedule_last_success_time_seconds";
  out.head(run, "gauge", "When a scheduled run last succeeded; 0 if none has.");
  for (const ScheduleStatus& schedule : state.schedules)
    if (!schedule.stopped)
      out.value(run, label("service", schedule.service),
                seconds(schedule.last_success.value_or(WallTime{})));
  std::set<std::string> problems;
  for (const Symptom& one : state.symptoms)
    problems.insert(label("code", one.code) + "," + label("subject", one.subject));
  out.head("kith_unattended_problem", "gauge",
           "1 while a run, a snapshot, a restore or an alert has failed or is overdue.");
  for (const std::string& labels : problems) out.value("kith_unattended_problem", labels, 1);
}

/// StatusReport::counters also holds values that can fall, which 0.1.0 exported as counters.
void write_counters(const StatusReport& status, Writer& out) {
  static const std::map<std::string, std::string> kGauges = {
      {"conflicts", "Overwritten changes that this node lists."},
      {"documents", "Objects in the desired state, including removed ones."},
      {"records_unreadable", "Objects that this agent stores but cannot decode."},
  };
  for (const auto& [name, value] : status.counters) {
    const std::string total = metric_name(name);
    const auto gauge = kGauges.find(name);
    if (gauge == kGauges.end()) {
      out.one(total, "counter", "Counted since this agent started.", value);
      continue;
    }
    out.one("kith_current_" + name, "gauge", gauge->second, value);
    out.one(total, "counter", "Deprecated, because it can fall. Use kith_current_" + name + ".",
            value);
  }
}

}  // namespace

std::string metrics_text(const ClusterReader& cluster, const ClusterStorage* storage,
                         const Forecasts& forecasts, const Unattended& unattended, WallTime now,
                         const ProjectStates& projects, const std::vector<HostStats>& stats) {
  const StatusReport status = cluster.status();
  const std::vector<NodeEntry> nodes = cluster.nodes();
  const std::vector<ServiceEntry> services = cluster.services();
  const std::vector<TaskRecord> tasks = cluster.tasks();
  Writer out;
  out.head("kith_info", "gauge", "The version and identity of this agent.");
  out.value("kith_info",
            label("version", KITH_VERSION) + "," + label("cluster", status.cluster) + "," +
                label("node", status.node_name) + "," + label("node_id", status.node.docker_id()),
            1);
  out.one("kith_epoch", "gauge", "How often this node has started.", status.epoch);
  out.one("kith_health_multiplier", "gauge",
          "Above 0 while this host misses probes, and lengthens its timeouts.",
          status.health_multiplier);
  out.one("kith_warnings", "gauge", "Warnings that `kith status` shows.", status.warnings.size());

  std::map<std::string, uint64_t> states = {{"ready", 0}, {"suspect", 0}, {"dead", 0}};
  for (const NodeEntry& node : nodes) ++states[node_state(node)];
  out.head("kith_nodes", "gauge", "Nodes by state, as this node sees them.");
  for (const auto& [state, count] : states) out.value("kith_nodes", label("state", state), count);

  out.head("kith_service_tasks_desired", "gauge", "Tasks that a service should run.");
  std::map<std::string, ServiceCounts> counts;
  for (const ServiceEntry& one : services) counts[one.doc.name] = count_tasks(one.doc, tasks);
  for (const auto& [name, count] : counts)
    out.value("kith_service_tasks_desired", label("service", name), count.desired);
  out.head("kith_service_tasks_running", "gauge", "Replicas of a service that run.");
  for (const auto& [name, count] : counts)
    out.value("kith_service_tasks_running", label("service", name), count.running);

  std::map<std::string, uint64_t> by_state;
  for (const TaskRecord& task : tasks) ++by_state[std::string(to_string(task.state))];
  out.head("kith_tasks", "gauge", "Tasks by state.");
  for (const auto& [state, count] : by_state) out.value("kith_tasks", label("state", state), count);

  write_copies(status, out);
  write_project_copies(status.project_copies, out);
  write_project_sync(status.sync, out);
  std::optional<FailoverInput> placement;
  if (storage != nullptr) placement.emplace(storage->placement());
  write_health(service_health(services, tasks, nodes, placement ? &*placement : nullptr, now), out);
  out.head("kith_service_survives_host_loss", "gauge",
           "1 if a running service would stay up, with its data, after the loss of any one host.");
  for (const auto& [name, one] : forecasts)
    out.value("kith_service_survives_host_loss",
              label("service", name) + "," + label("protected", one.promised ? "true" : "false"),
              one.survival == Survival::kYes || one.survival == Survival::kDegraded ? 1 : 0);
  write_projects(projects, out);
  write_nodes(nodes, out);
  write_stats(stats, out);
  write_unattended(unattended, out);
  if (storage != nullptr) write_disks(storage->disks(), out);
  out.head("kith_time_seconds", "gauge", "This host's clock, in seconds since 1970.");
  out.seconds("kith_time_seconds", "", std::chrono::milliseconds(now.ms));
  out.one("kith_start_time_seconds", "gauge", "When this agent started, in seconds since 1970.",
          static_cast<uint64_t>(status.started.ms / 1000));
  write_counters(status, out);
  return out.take();
}

}  // namespace kith
