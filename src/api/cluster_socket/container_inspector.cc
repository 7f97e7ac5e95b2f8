#include "api/cluster_socket/container_inspector.h"

#include <algorithm>
#include <utility>

#include "base/json.h"

namespace kith {

ContainerInspector::ContainerInspector(Loop& loop, Cluster& cluster,
                                       std::function<void()> on_change)
    : loop_(loop),
      cluster_(cluster),
      on_change_(std::move(on_change)),
      timer_(loop, [this] { send_due(); }) {}

void ContainerInspector::want(const std::map<std::string, Wanted>& containers) {
  std::erase_if(entries_, [&](const auto& one) { return !containers.contains(one.first); });
  for (const auto& [id, wanted] : containers) {
    Entry& entry = entries_[id];
    if (entry.wanted.node == wanted.node && entry.wanted.revision == wanted.revision) continue;
    entry.wanted = wanted;
    entry.due = Instant::min();
    entry.call.reset();
  }
  send_due();
}

const ClusterContainer* ContainerInspector::find(const std::string& id) const {
  const auto at = entries_.find(id);
  return at == entries_.end() || !at->second.answer ? nullptr : &*at->second.answer;
}

bool ContainerInspector::settled() const {
  return std::ranges::all_of(
      entries_, [](const auto& one) { return one.second.answer || !one.second.failure.empty(); });
}

std::vector<std::string> ContainerInspector::failures() const {
  std::vector<std::string> out;
  for (const auto& [id, entry] : entries_)
    if (!entry.answer && !entry.failure.empty())
      out.push_back("container " + id.substr(0, 12) + " cannot be inspected: " + entry.failure);
  return out;
}

void ContainerInspector::send_due() {
  std::map<NodeId, size_t> per_host;
  size_t requests = 0;
  for (const auto& [id, entry] : entries_)
    if (entry.call) ++requests, ++per_host[entry.wanted.node];
  const Instant now = read_now().mono;
  Instant next = kNever;
  for (auto& [id, entry] : entries_) {
    if (entry.call) continue;
    if (entry.due > now) {
      next = std::min(next, entry.due);
    } else if (requests < kMaxRequests && per_host[entry.wanted.node] < kMaxRequestsPerHost) {
      ++requests, ++per_host[entry.wanted.node];
      send(id, entry);
    }
  }
  if (next == kNever)
    timer_.stop();
  else
    timer_.start(next - now);
}

void ContainerInspector::send(const std::string& id, Entry& entry) {
  const NodeId node = entry.wanted.node;
  HttpClient client = node == cluster_.self()
                          ? HttpClient(loop_, StreamAddress::local(cluster_.engine_socket()))
                          : HttpClient(loop_, "node " + node.docker_id(),
                                       [&cluster = cluster_, node] { return cluster.reach(node); });
  HttpRequest request;
  request.target = "/containers/" + percent_encode(id) + "/json";
  request.headers = {{"Host", "docker"}};
  entry.call = client.request(
      std::move(request), {.timeout = kTimeout, .max_body = kMaxAnswer},
      [this, &entry](const Result<HttpResponse>& response) { answered(entry, response); });
}

void ContainerInspector::answered(Entry& entry, const Result<HttpResponse>& response) {
  entry.call.reset();
  if (!response) {
    // A host that hangs must cost one timeout, not one for each of its containers.
    if (response.error().code == ErrorCode::kUnavailable)
      for (auto& [id, other] : entries_)
        if (other.wanted.node == entry.wanted.node) note_failure(other, response.error().message);
    retry_later(entry, response.error().message);
  } else if (response->status != 200) {
    retry_later(entry,
                "HTTP " + std::to_string(response->status) + ": " + message_in(response->body));
  } else if (auto container = parse_container(response->body)) {
    entry.answer = std::move(*container);
    entry.due = kNever;
    // It is still wanted only if a record is out of date, or it has been started again.
    if (entry.answer->exited) retry_later(entry, {});
  } else {
    retry_later(entry, container.error().message);
  }
  send_due();
  on_change_();
}

void ContainerInspector::note_failure(Entry& entry, const std::string& failure) {
  if (read_now().mono - entry.since >= kGrace) entry.failure = failure;
}

void ContainerInspector::retry_later(Entry& entry, const std::string& failure) {
  note_failure(entry, failure);
  entry.pause = std::clamp(2 * entry.pause, kFirstRetry, kLongestRetry);
  entry.due = read_now().mono + entry.pause;
}

}  // namespace kith
