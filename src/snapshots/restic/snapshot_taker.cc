#include "snapshots/restic/snapshot_taker.h"

#include "base/json.h"
#include "engine/docker/anonymous_volumes.h"
#include "engine/docker/container_spec.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {

SnapshotTaker::SnapshotTaker(Loop& loop, Cluster& cluster, LocalParts& local,
                             SnapshotSetting setting, SnapshotRun run, SnapshotSink sink)
    : loop_(loop),
      cluster_(cluster),
      local_(local),
      setting_(std::move(setting)),
      run_(std::move(run)),
      sink_(std::move(sink)),
      attempt_(loop, [this] { find_volumes(); }) {
  attempt_.start({});
}

void SnapshotTaker::cancel(const std::string& why) {
  tell({SnapshotNews::State::kFailed, why});
}

/// Only the engines know the anonymous volumes of a slot that does not run.
void SnapshotTaker::find_volumes() {
  found_.clear();
  std::map<std::string, uint32_t> running;
  for (const TaskRecord& task : cluster_.tasks())
    if (task.state == TaskState::kRunning) ++running[task.service_id];
  const auto runs = [&](const ServiceEntry& one) {
    return running[one.doc.id] >= std::max(one.doc.spec.replicas, 1U);
  };
  const std::vector<NodeEntry> hosts = compatible_docker_hosts(cluster_);
  if (hosts.empty() || std::ranges::all_of(snapshot_services(cluster_, run_.project), runs))
    return begin();
  const std::string filters = dump({{"label", Json::array({kVolumeTargetLabel})}});
  for (const NodeEntry& node : hosts) {
    const auto call = searches_.emplace(searches_.end());
    *call = client_of_host(loop_, cluster_, node.view.id)
                .request(json_request("GET", "/volumes?filters=" + percent_encode(filters)), {},
                         [this, call, host = node.view](const Result<HttpResponse>& answer) {
                           const auto list = body_or_error(answer);
                           if (!list)
                             return finish({SnapshotNews::State::kFailed,
                                            "cannot list the volumes of " + host.name + ": " +
                                                list.error().message});
                           add_volumes(host.id, *list);
                           searches_.erase(call);
                           if (searches_.empty()) begin();
                         });
  }
}

void SnapshotTaker::add_volumes(const NodeId& host, const std::string& list) {
  const Json json = Json::parse(list, nullptr, false);
  const Json* volumes = member(json, "Volumes");
  if (volumes == nullptr) return;
  for (const Json& volume : *volumes) {
    const Json* labels = member(volume, "Labels");
    const Json* options = member(volume, "Options");
    if (labels == nullptr || text_of(member(volume, "Driver")) != "local" ||
        (options != nullptr && !options->empty()))
      continue;
    const auto label = [&](std::string_view name) { return text_of(member(*labels, name)); };
    const std::string linked = label(kVolumeLinkLabel);
    const auto slot =
        static_cast<uint32_t>(std::strtoul(label(kVolumeSlotLabel).c_str(), nullptr, 10));
    found_.push_back({{linked.empty() ? text_of(member(volume, "Name")) : linked,
                       label(kServiceLabel), slot, label(kVolumeTargetLabel)},
                      label(kServiceIdLabel),
                      host});
  }
}

void SnapshotTaker::begin() {
  // The owner's own operation is no fault to record.
  if (const Status free = may_snapshot(cluster_, run_.project); !free)
    return cancel(free.error().message);
  plan_ = snapshot_plan(cluster_, run_.project, setting_.repository, found_);
  if (!plan_.obstacle.empty()) return finish({SnapshotNews::State::kFailed, plan_.obstacle});
  run_.token = random_token();
  run_.at = read_now().wall;
  run_.parts = static_cast<uint32_t>(plan_.parts.size());
  parts_.resize(run_.parts);
  ask(0);
}

void SnapshotTaker::ask(size_t index) {
  parts_[index].asked = true;
  PartOrder order{
      run_,      static_cast<uint32_t>(index + 1), setting_.repository_id, plan_.parts[index], {},
      plan_.gaps};
  if (index == 0) order.left_out = plan_.left_out;
  if (order.part.host != cluster_.self()) return ask_peer(index, order);
  const auto upload =
      local_.start(std::move(order), std::bind_front(&SnapshotTaker::heard, this, index));
  if (upload)
    parts_[index].upload = *upload;
  else
    loop_.post(guard_(
        [this, index, error = upload.error()] { heard(index, SnapshotNews::refusal(error)); }));
}

void SnapshotTaker::ask_peer(size_t index, const PartOrder& order) {
  const auto read = [this, index](ByteView bytes) {
    std::string& unread = parts_[index].unread;
    unread += as_text(bytes);
    // Each line says all, so the last one will do.
    std::string last;
    for (size_t end = 0; (end = unread.find('\n')) != std::string::npos; unread.erase(0, end + 1))
      last = unread.substr(0, end);
    if (!last.empty()) heard(index, SnapshotNews::read(last));
  };
  const auto ended = [this, index](const Status&) {
    const Part& part = parts_[index];
    if (part.news.ends()) return;
    plan_.down = plan_.parts[index].host_name;
    heard(index, {SnapshotNews::State::kFailed, part.unread.empty()
                                                    ? "the connection to its agent has ended"
                                                    : message_in(part.unread)});
  };
  parts_[index].call = client_of_host(loop_, cluster_, order.part.host)
                           .stream(json_request("POST", "/kith/v1/snapshots/part", to_json(order)),
                                   {}, {[](const HttpResponseHead&) {}, read, ended});
}

void SnapshotTaker::heard(size_t index, const SnapshotNews& news) {
  using enum SnapshotNews::State;
  // A new run, so that no marker can count for the spoiled part. The wait gives it a later time,
  // by which restic finds its parent.
  constexpr uint32_t kMostRepeats = 8;
  if (news.state == kFailed && news.again && ++repeats_ <= kMostRepeats)
    return begin_again(std::chrono::seconds(1), {.error = news.error, .again = true});
  if (news.state == kFailed)
    return finish({.state = kFailed,
                   .error = "on " + plan_.parts[index].host_name + ", " + news.error,
                   .costly = news.costly});
  if (news.state == kWaiting) {
    // It is still due afterwards, unless the other snapshot has stood in for it.
    if (run_.kind == SnapshotKind::kScheduled) return cancel(news.error);
    // Each attempt begins a checkpoint on the hosts that are not busy.
    return begin_again(std::chrono::seconds(index == 0 ? 2 : 30), news);
  }
  parts_[index].news = news;
  SnapshotNews sum{.state = kGood, .id = parts_.front().news.id};
  for (size_t i = 0; i < parts_.size(); ++i) {
    if (!parts_[i].asked) ask(i);
    const SnapshotNews& one = parts_[i].news;
    if (one.state != kGood) sum.state = kRunning;
    if (!one.error.empty()) sum.error = one.error;
    sum.gaps = sum.gaps || one.gaps;
    if (!one.failing.empty()) sum.failing = one.failing;
    sum.bytes += one.bytes;
    sum.total += one.total;
    sum.uploaded += one.uploaded;
    sum.left_out.insert(sum.left_out.end(), one.left_out.begin(), one.left_out.end());
  }
  sum.ends() ? finish(std::move(sum)) : tell(sum);
}

void SnapshotTaker::begin_again(Duration wait, const SnapshotNews& news) {
  parts_.clear();
  guard_ = {};
  attempt_.start(wait);
  tell(news);
}

void SnapshotTaker::finish(SnapshotNews news) {
  searches_.clear();
  parts_.clear();
  guard_ = {};
  const SnapshotLog log = snapshot_log(cluster_, setting_, read_now().wall);
  const SnapshotRecord record =
      news.state == SnapshotNews::State::kGood
          ? log.succeeded(run_.project, {news.id, run_.at, news.left_out, news.gaps},
                          run_.kind == SnapshotKind::kScheduled)
          : log.failed(run_.project,
                       {news.costly ? ErrorCode::kRefused : ErrorCode::kFailed, news.error},
                       plan_.down);
  // Without its record a snapshot is as good, but it stays due.
  cluster_.write_action(
      snapshot_action(setting_.repository.second, kProjectActionPrefix) + run_.project,
      to_json(record), guard_([this, news = std::move(news)](const Status&) { tell(news); }));
}

}  // namespace kith
