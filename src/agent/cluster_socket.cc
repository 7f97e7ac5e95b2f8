#include "agent/cluster_socket.h"

#include <utility>

#include "agent/log.h"
#include "base/json.h"
#include "engine/docker/container_spec.h"
#include "state/cluster_socket.h"

namespace kith {
namespace {

std::string unavailable_text(const Error& error) {
  return "the cluster socket (label " + std::string(kClusterSocketLabel) +
         ") is not available on this host: " + error.message;
}

}  // namespace

ClusterSocket::ClusterSocket(Loop& loop, Cluster& cluster, const std::string& folder,
                             DiscoveryFeed feed, OnStale on_stale)
    : cluster_(cluster),
      on_stale_(std::move(on_stale)),
      api_(loop, cluster, std::move(feed)),
      socket_(KeptSocket::open(loop, folder,
                               [this](ByteStream stream) { api_.serve(std::move(stream)); })),
      engine_(loop, StreamAddress::local(cluster.engine_socket())),
      retry_(loop, [this] { list_mounts(); }) {
  if (!socket_) log_line(LogLevel::kError, unavailable_text(socket_.error()));
}

void ClusterSocket::mount_into(StartTask& task) {
  if (!task.fault.empty() || !wants_cluster_socket(task.spec_json)) return;
  if (!socket_) {
    task.fault = unavailable_text(socket_.error());
    return;
  }
  KeptSocket& socket = **socket_;
  task.spec_json = with_cluster_socket(task.spec_json, socket.path(), socket.incarnation());
  users_.insert(task.task_id);
  socket.keep(true);
}

void ClusterSocket::observe(const HostEvent& event) {
  if (!socket_) return;
  if (std::holds_alternative<Inventory>(event)) list_mounts();
  if (std::holds_alternative<EngineDown>(event)) {
    listing_.reset();
    retry_.stop();
  }
  if (const auto* gone = std::get_if<TaskGone>(&event)) task_ended(gone->task_id);
  if (const auto* exited = std::get_if<TaskExited>(&event)) task_ended(exited->task_id);
  if (const auto* failed = std::get_if<TaskFailed>(&event)) task_ended(failed->task_id);
}

void ClusterSocket::records_at(std::pair<uint64_t, bool> version) {
  if (std::exchange(version_, version) != version) api_.changed();
}

void ClusterSocket::abandon() {
  listing_.reset();
  retry_.stop();
  if (socket_) (*socket_)->keep(false);
}

void ClusterSocket::task_ended(const std::string& task_id) {
  stale_.erase(task_id);
  const bool used = users_.erase(task_id) != 0;
  if (listing_ || retry_.active())
    list_mounts();  // the answer under way may still have the task
  else if (used)
    (*socket_)->keep(!users_.empty());
}

void ClusterSocket::list_mounts() {
  retry_.stop();
  const std::string filters = R"({"label":[")" + std::string(kMountedSocketLabel) + R"("]})";
  listing_ = engine_.request(
      {"GET", "/containers/json?filters=" + percent_encode(filters), {{"Host", "docker"}}, {}}, {},
      [this](const Result<HttpResponse>& response) { listed(response); });
}

void ClusterSocket::listed(const Result<HttpResponse>& response) {
  listing_.reset();
  const Json containers =
      response && response->status == 200 ? Json::parse(response->body, nullptr, false) : Json();
  if (!containers.is_array()) return retry_.start(kRetry);
  stale_.clear();
  for (const Json& container : containers) {
    const Json* labels = member(container, "Labels");
    const std::string task_id = labels == nullptr ? "" : text_of(member(*labels, kTaskLabel));
    if (task_id.empty()) continue;
    if (text_of(member(*labels, kMountedSocketLabel)) == (*socket_)->incarnation())
      users_.insert(task_id);
    else
      stale_[task_id] = text_of(member(*labels, kServiceLabel));
  }
  (*socket_)->keep(!users_.empty());
  for (const auto& [task_id, service] : stale_) {
    if (!would_restart(service)) continue;  // a proxy with old routes is better than none
    log_line(LogLevel::kWarn, "replacing task " + task_id + " of service " + service +
                                  ", because the cluster socket that it mounted no longer exists");
    on_stale_(task_id);
  }
}

bool ClusterSocket::would_restart(const std::string& service_name) const {
  for (const ServiceEntry& service : cluster_.services())
    if (service.doc.name == service_name)
      return service.doc.spec.restart.condition != RestartCondition::kNone;
  return false;
}

void ClusterSocket::report(StatusReport& out) const {
  if (!socket_)
    return out.warn_here("cluster_socket_failed", {}, unavailable_text(socket_.error()));
  if (const std::string& fault = (*socket_)->fault(); !fault.empty())
    out.warn_here("cluster_socket_not_kept", {},
                  "the cluster socket would not survive a restart of the agent: " + fault);
  for (const auto& [task_id, service] : stale_)
    out.warn_here("cluster_socket_stale", service,
                  "a task of service " + service +
                      " mounts a cluster socket that no longer exists; run `docker service "
                      "update --force " +
                      service + "`");
  if (const std::vector<std::string> omitted = api_.omissions(); !omitted.empty())
    out.warn_here("cluster_socket_incomplete", {},
                  "the cluster socket omits " + std::to_string(omitted.size()) +
                      " of the running containers: " + omitted.front());
}

}  // namespace kith
