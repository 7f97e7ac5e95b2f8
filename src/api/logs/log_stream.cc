#include "api/logs/log_stream.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "api/filters.h"
#include "api/logs/log_merge.h"
#include "base/json.h"
#include "base/time_text.h"
#include "io/log_frames.h"
#include "io/timer.h"

namespace kith {
namespace {

/// What broke off is tried again this soon, then ever later.
constexpr Duration kRetryFirst = std::chrono::milliseconds(500);
constexpr Duration kRetryMost = std::chrono::seconds(10);

/// For the record of a task whose words are here already.
constexpr Duration kMaxWait = std::chrono::seconds(5);

/// The engine ends the log of a container that has not started yet at once, whoever follows it.
bool has_spoken(const TaskRecord& task) {
  return !task.container_id.empty() && (task.pid != 0 || task.state >= TaskState::kRunning);
}

bool mine(const TaskRecord& task, const LogQuery& query) {
  return query.task.empty() ? task.service_id == query.service : task.id == query.task;
}

std::string logged_service(const LogQuery& query, const Cluster& cluster) {
  if (!query.task.empty()) return cluster.task(query.task).value_or(TaskRecord{}).slot.service;
  for (const ServiceEntry& service : cluster.services_matching(query.service))
    if (service.doc.id == query.service) return service.doc.name;
  return {};
}

}  // namespace

/// One answer, and all it reads from.
class LogStreams::Stream {
 public:
  Stream(LogStreams& owner, ExchangePtr exchange, LogQuery query, Reach reach)
      : owner_(owner),
        exchange_(std::move(exchange)),
        query_(std::move(query)),
        service_(logged_service(query_, owner.cluster_)),
        reach_(reach),
        merge_(query_, reach == Reach::kHost),
        give_up_(owner.loop_, [this] { give_up(); }),
        retry_(owner.loop_, [this] { retry(); }) {}

  void start() {
    exchange_->on_abort([this](bool gone) {
      if (!gone && !query_.follow) return;
      if (!gone) exchange_->end();  // who follows, and asks nothing more, has gone too
      end();
    });
    exchange_->on_drain([this] {
      blocked_ = false;
      for (auto& [key, source] : sources_)
        if (source.held.empty()) source.call.resume();
    });
    const bool raw = query_.tty && reach_ == Reach::kCluster;
    exchange_->begin(200, {{"Content-Type", raw ? "application/vnd.docker.raw-stream"
                                                : "application/vnd.docker.multiplexed-stream"}});
    subscription_ = owner_.cluster_.subscribe([this](const ClusterEvent& event) {
      if (event.type != "task" && event.type != "node") return;
      if (event.type == "node")
        for (auto& [key, source] : sources_) source.not_before = {};
      if (query_.follow) return look();
      learn(owner_.cluster_.service_tasks(service_));
      finish_soon();
    });
    look();
  }

 private:
  /// A task's container on this host, or another host with its tasks.
  struct Source {
    HttpCall call;
    std::shared_ptr<LogCutter> cutter;
    int status = 0;
    std::string refusal;
    std::string task;            ///< whose container it is; or
    std::optional<NodeId> node;  ///< the other host
    std::string node_id;
    std::optional<WallTime> begun;  ///< when it first answered; without stamps, when it last did
    bool exited = false;            ///< its task had ended when it was opened
    bool over = false;
    bool broken = false;       ///< over, but not of itself
    bool late = false;         ///< not there yet when the reader began: read whole
    bool told = false;         ///< that it broke off was said, and nothing came since
    LogMerge::Held held;       ///< it waits for these to become known, or to be given up
    Instant give_up = kNever;  ///< what waits has waited long enough
    std::string from;          ///< read on from here: words of before were passed on, but not these
    Instant not_before;        ///< when it is worth another attempt
    Duration wait = kRetryFirst;  ///< until the next but one
  };

  struct Beginning {
    bool due = false;
    LogPlace place = {};
  };

  /// Begins to read what is not read yet.
  void look() {
    if (ended_) return;
    const NodeId self = owner_.cluster_.self();
    const std::vector<TaskRecord> tasks = owner_.cluster_.service_tasks(service_);
    learn(tasks);
    for (const TaskRecord& task : tasks) {
      if (!mine(task, query_) || !has_spoken(task)) continue;
      if (task.node == self) {
        read_task(task);
      } else if (reach_ == Reach::kCluster) {
        told_of_[task.node].insert(task.id);
        read_node(task.node);
      }
    }
    if (first_look_ && reach_ == Reach::kCluster) read_lost(tasks);
    first_look_ = false;
    finish_if_over();
  }

  /// Tasks that ran on a host that is down are only in the history. Asking it tells the reader that
  /// their logs are missing.
  void read_lost(const std::vector<TaskRecord>& listed) {
    const NodeId self = owner_.cluster_.self();
    std::set<NodeId> hosts;
    for (const TaskRecord& task : owner_.cluster_.service_history(service_))
      if (task.node != self && mine(task, query_) && has_spoken(task) &&
          task.state <= TaskState::kRunning && told_of_[task.node].insert(task.id).second) {
        running_of_[task.node].insert(task.id);
        hosts.insert(task.node);
      }
    if (!hosts.empty()) learn(listed);
    for (const NodeId& host : hosts) {
      read_node(host);
      sources_[host.docker_id()].late = true;  // `tail` would drop what it logs until it is back
    }
  }

  /// Passes on what waits for tasks that have become known, and forgets those that nobody knows any
  /// more. Those of a dead host are not shown, and are there again when it comes back.
  void learn(const std::vector<TaskRecord>& tasks) {
    std::set<std::string> known;
    for (const TaskRecord& task : tasks) known.insert(task.id);
    std::set<std::string> hosts;
    for (const NodeEntry& entry : owner_.cluster_.nodes()) {
      hosts.insert(entry.view.id.docker_id());
      if (const auto told = told_of_.find(entry.view.id);
          told != told_of_.end() && entry.view.liveness != Liveness::kAlive)
        known.insert(told->second.begin(), told->second.end());
    }
    for (auto& [node, told] : told_of_)
      std::erase_if(told, [&](const std::string& task) { return !known.contains(task); });
    std::erase_if(sources_, [&](const auto& item) {
      const bool gone = !(item.second.node ? hosts : known).contains(item.first);
      return item.second.over && gone;
    });
    for (const NodeEntry& entry : owner_.cluster_.nodes())
      if (entry.view.liveness == Liveness::kAlive) running_of_[entry.view.id].clear();
    for (const TaskRecord& task : tasks)
      if (mine(task, query_) && has_spoken(task) && task.state <= TaskState::kRunning)
        running_of_[task.node].insert(task.id);
    merge_.know(std::move(known));
    for (auto& [key, source] : sources_)
      if (!source.held.empty()) release(source);
  }

  void read_task(const TaskRecord& task) {
    Beginning beginning = begin(task.id, task.node);
    if (!beginning.due) return;
    if (beginning.place.begun) beginning.place.last = merge_.again({task.id});
    const LogOrigin origin{task.node.docker_id(), task.service_id, task.id};
    // Tasks that have ended count apart, so that they keep out none that runs.
    const bool exited = sources_[task.id].exited = task.state > TaskState::kRunning;
    const auto open = std::ranges::count_if(sources_, [&](const auto& item) {
      return !item.second.over && item.second.exited == exited;
    });
    if (static_cast<size_t>(open) > kMaxTasks) {
      sources_[task.id].over = true;
      return say(task.id, origin.node_id, "too many tasks for one log request; name one of them");
    }
    const bool stamped = query_.timestamps || !query_.tty;
    const auto take = [this, origin, stamped](LogOutput output, std::string_view line) {
      std::string text = query_.details ? with_origin(line, origin, stamped) : std::string(line);
      if (query_.tty) text = std::string(LogMerge::kNoStamp) + " " + text;
      merge_.pass_on(origin.task_id, output, text);
    };
    HttpClient client(owner_.loop_, StreamAddress::local(owner_.cluster_.engine_socket()));
    read(task.id, client,
         "/containers/" + task.container_id + "/logs?" +
             query_.asked(stamped, {task.id}, beginning.place),
         LogCutter(!query_.tty, take), origin.node_id);
  }

  void read_node(const NodeId& node) {
    const std::string id = node.docker_id();
    Beginning beginning = begin(id, node);
    if (!beginning.due) return;
    if (beginning.place.begun) beginning.place.last = merge_.again(told_of_[node]);
    const auto take = [this, id](LogOutput output, std::string_view line) {
      Source& source = sources_[id];
      const bool waited = !source.held.empty();
      merge_.pass_on_or_hold(output, line, source.held);
      if (waited || source.held.empty()) return;
      source.call.pause();
      source.give_up = read_now().mono + kMaxWait;
      if (!give_up_.active()) give_up_.start(kMaxWait);
    };
    HttpClient client(owner_.loop_, "node " + name_of(node),
                      [this, node] { return owner_.cluster_.reach(node); });
    const std::string subject =
        query_.task.empty() ? "service=" + query_.service : "task=" + query_.task;
    read(id, client,
         "/kith/v1/logs?" + subject + "&tty=" + (query_.tty ? "1" : "0") + "&" +
             query_.asked(query_.timestamps, told_of_[node], beginning.place),
         LogCutter(true, take), id, node);
  }

  /// How a source is to be read now; what broke off, again, once its host and engine are back.
  Beginning begin(const std::string& key, const NodeId& node) {
    const auto [at, fresh] = sources_.try_emplace(key);
    if (fresh) {
      at->second.late = !first_look_;
      return {true, {.late = at->second.late}};
    }
    const Source& old = at->second;
    if (!old.broken || !query_.follow || read_now().mono < old.not_before || !is_here(node))
      return {};
    Source again;
    again.late = old.late;
    again.told = true;
    again.begun = old.begun;
    again.from = old.from;
    again.wait = old.wait;
    at->second = std::move(again);
    return {true, {at->second.late, at->second.begun, {}, at->second.from}};
  }

  void read(const std::string& key, HttpClient& client, const std::string& target, LogCutter cutter,
            const std::string& node_id, const std::optional<NodeId>& node = std::nullopt) {
    Source& source = sources_[key];
    source.cutter = std::make_shared<LogCutter>(std::move(cutter));
    source.task = node ? std::string() : key;
    source.node = node;
    source.node_id = node_id;
    HttpRequest request;
    request.target = target;
    request.headers = {{"Host", "docker"}};
    HttpClient::StreamCallbacks callbacks;
    callbacks.on_head = [this, key](const HttpResponseHead& head) {
      const auto at = sources_.find(key);
      if (at == sources_.end()) return;
      at->second.status = head.status;
      if (head.status != 200) return;
      at->second.wait = kRetryFirst;
      if (!at->second.begun) at->second.begun = read_now().wall;
    };
    callbacks.on_data = [this, key](ByteView bytes) { take(key, bytes); };
    callbacks.on_end = [this, key, node](const Status& status) {
      const auto at = sources_.find(key);
      if (at == sources_.end() || ended_) return;
      at->second.over = true;
      at->second.cutter->finish();
      if (!status) {  // what is still held is read again
        if (!at->second.held.empty()) at->second.from = LogMerge::first_stamp(at->second.held);
        at->second.held.clear();
      }
      flush();
      const int answer = at->second.status;
      std::string fault;
      if (!status) {
        fault = status.error().message;
      } else if (answer != 200 &&
                 (answer != 404 || node)) {  // the engine has removed it: nothing to show
        fault = message_in(at->second.refusal);
      }
      at->second.broken = !status || answer == 503;
      // Who watches must not take silence for health.
      if (!fault.empty() && !std::exchange(at->second.told, true)) say_of(at->second, fault);
      if (at->second.broken) retry_later(at->second);
      finish_soon();
    };
    source.call = client.stream(std::move(request), HttpLimits{}, std::move(callbacks));
    if (blocked_) source.call.pause();
  }

  void take(const std::string& key, ByteView bytes) {
    const auto at = sources_.find(key);
    if (at == sources_.end() || at->second.over) return;
    if (at->second.status != 200) {
      constexpr size_t kMaxLogRefusal = 4096;
      if (at->second.refusal.size() < kMaxLogRefusal) at->second.refusal += as_text(bytes);
      return;
    }
    at->second.told = false;
    if (query_.tty) at->second.begun = read_now().wall;
    const auto cutter = at->second.cutter;
    const Status taken = cutter->take(bytes);
    flush();
    if (taken || ended_) return;
    at->second.over = true;
    at->second.call.cancel();
    say_of(at->second, taken.error().message);
    finish_soon();
  }

  /// Passes on what the source said of tasks that have become known.
  void release(Source& source) {
    merge_.release(source.held);
    flush();
    if (source.held.empty() && !blocked_ && !source.over) source.call.resume();
  }

  /// Of tasks that are held and unknown for too long, nothing is said any more.
  void give_up() {
    const Instant now = read_now().mono;
    Instant next = kNever;
    for (auto& [key, source] : sources_) {
      if (source.held.empty()) continue;
      if (source.give_up <= now) {
        merge_.give_up(source.held);
        release(source);
      }
      if (!source.held.empty()) next = std::min(next, source.give_up);
    }
    if (next != kNever) give_up_.start(next - now);
    finish_soon();
  }

  /// What came together leaves together.
  void flush() {
    if (ended_) return;
    std::string ready = merge_.ready();
    if (ready.empty() || exchange_->write(std::move(ready))) return;
    blocked_ = true;
    for (auto& [key, source] : sources_) source.call.pause();
  }

  void say(const std::string& task, const std::string& node_id, const std::string& words) {
    merge_.say(task, node_id, words, read_now().wall);
    flush();
  }

  /// To those whose words end with it: the task, or what runs of them on that host.
  void say_of(const Source& source, const std::string& words) {
    if (!source.node) return say(source.task, source.node_id, words);
    const std::set<std::string>& run = running_of_[*source.node];
    const std::set<std::string> tasks = run.empty() ? told_of_[*source.node] : run;
    const std::string node_id = source.node_id;
    for (const std::string& task : tasks) say(task, node_id, words);
  }

  [[nodiscard]] bool is_here(const NodeId& node) const {
    for (const NodeEntry& entry : owner_.cluster_.nodes())
      if (entry.view.id == node)
        return entry.view.liveness == Liveness::kAlive &&
               (node != owner_.cluster_.self() || (entry.info && entry.info->engine.up));
    return false;
  }

  [[nodiscard]] std::string name_of(const NodeId& node) const {
    for (const NodeEntry& entry : owner_.cluster_.nodes())
      if (entry.view.id == node) return entry.view.name;
    return node.docker_id();
  }

  /// A host that is back may still take this one for dead: no event tells when it no longer does.
  void retry_later(Source& source) {
    source.not_before = read_now().mono + source.wait;
    source.wait = std::min(2 * source.wait, kRetryMost);
    arm_retry();
  }

  void retry() {
    look();
    const Instant now = read_now().mono;
    for (auto& [key, source] : sources_)  // their hosts are away
      if (source.broken && source.not_before <= now) source.not_before = now + kRetryMost;
    arm_retry();
  }

  void arm_retry() {
    Instant next = kNever;
    for (const auto& [key, source] : sources_)
      if (source.broken) next = std::min(next, source.not_before);
    if (query_.follow && next != kNever) retry_.start(next - read_now().mono);
  }

  void finish_soon() {
    owner_.loop_.post([weak = std::weak_ptr<LogStreams*>(owner_.alive_), this] {
      if (const auto alive = weak.lock(); alive && (*alive)->holds(this)) finish_if_over();
    });
  }

  void finish_if_over() {
    if (ended_ || query_.follow) return;
    for (const auto& [key, source] : sources_)
      if (!source.over || !source.held.empty()) return;
    exchange_->end();
    end();
  }

  void end() {
    if (std::exchange(ended_, true)) return;
    owner_.drop_later(this);
  }

  LogStreams& owner_;
  ExchangePtr exchange_;
  LogQuery query_;
  std::string service_;  ///< its name; empty: not known here, so all tasks are searched
  Reach reach_;
  std::map<std::string, Source> sources_;  ///< by the task's id, or the node's
  std::map<NodeId, std::set<std::string>> told_of_;
  std::map<NodeId, std::set<std::string>> running_of_;  ///< of one that is away, as last seen
  LogMerge merge_;
  Timer give_up_;
  bool first_look_ = true;
  Timer retry_;
  std::unique_ptr<Cluster::Subscription> subscription_;
  bool blocked_ = false;
  bool ended_ = false;
};

LogStreams::~LogStreams() = default;

void LogStreams::open(ExchangePtr exchange, LogQuery query, Reach reach) {
  if (streams_.size() >= kMaxStreams) {
    exchange->send_error(503, "too many clients are reading logs");
    return;
  }
  streams_.push_back(std::make_shared<Stream>(*this, std::move(exchange), std::move(query), reach));
  streams_.back()->start();
}

bool LogStreams::holds(const Stream* stream) const {
  return std::ranges::any_of(streams_, [&](const auto& one) { return one.get() == stream; });
}

void LogStreams::drop_later(const Stream* stream) {
  loop_.post([weak = std::weak_ptr<LogStreams*>(alive_), stream] {
    const auto alive = weak.lock();
    if (!alive) return;
    std::erase_if((*alive)->streams_, [&](const auto& one) { return one.get() == stream; });
  });
}

}  // namespace kith
