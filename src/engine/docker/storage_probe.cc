#include "engine/docker/storage_probe.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "base/json.h"
#include "engine/docker/anonymous_volumes.h"
#include "engine/docker/docker_task.h"
#include "engine/docker/host_devices.h"
#include "engine/docker/path_survey.h"
#include "io/http.h"
#include "io/standby_marker.h"
#include "overlay/plan/engine_name.h"
#include "state/host_facts.h"

namespace kith {
namespace {

using Kind = StorageItem::Kind;

constexpr Duration kEngineTime = std::chrono::seconds(20);
constexpr Duration kSettle = std::chrono::milliseconds(100);
constexpr Duration kRefollow = std::chrono::seconds(5);
constexpr size_t kMaxEventLine = 64 * 1024;

bool named_by_engine(std::string_view name) {
  return name.size() == 64 && name.find_first_not_of("0123456789abcdef") == name.npos;
}

std::map<std::string, std::string> texts(const Json& object) {
  std::map<std::string, std::string> out;
  if (object.is_object())
    for (const auto& [key, value] : object.items()) out[key] = text(value);
  return out;
}

bool shared(const Json& volume) {
  return shared_volume(text(at(volume, "Driver")), texts(at(volume, "Options")));
}

/// It only keeps Compose from starting on an empty volume. Other volumes' folders may hang.
bool stands_in(const Json& volume) {
  return text(at(volume, "Driver")) == "local" && texts(at(volume, "Options")).empty() &&
         is_standby_marker(text(at(volume, "Mountpoint")));
}

std::vector<StorageUser> users_in(const std::string& body) {
  std::vector<StorageUser> out;
  const Json containers = parse_sorted(body);
  if (!containers.is_array()) return out;
  for (const Json& container : containers) {
    const Json& names = at(container, "Names");
    const Json& labels = at(container, "Labels");
    const std::string name = names.is_array() && !names.empty() ? text(names[0]) : "";
    StorageUser& user = out.emplace_back(StorageUser{text(at(container, "Id")),
                                                     name.substr(name.starts_with('/') ? 1 : 0),
                                                     text(at(container, "State")),
                                                     text(at(labels, "com.docker.compose.project")),
                                                     text(at(labels, kServiceLabel)),
                                                     {},
                                                     {}});
    user.project_service = text(at(labels, "com.docker.compose.service"));
    user.image = text(at(container, "Image"));
    for (const Json& mount : at(container, "Mounts")) {
      const std::string type = text(at(mount, "Type"));
      if (type != "volume" && type != "bind") continue;
      (at(mount, "RW") == false ? user.reads : user.writes)
          .push_back(type == "volume" ? StorageItem{Kind::kVolume, text(at(mount, "Name"))}
                                      : StorageItem{Kind::kPath, text(at(mount, "Source"))});
    }
  }
  return out;
}

/// By its name, with or without kith's suffix, or by its ID. One of Swarm is of no use to a task.
bool has_local_network(const std::string& list, const std::string& name) {
  constexpr size_t kShortId = 12;
  return std::ranges::any_of(parse_sorted(list), [&](const Json& one) {
    return text(at(one, "Scope")) != "swarm" &&
           (overlay_name(text(at(one, "Name"))) == name ||
            (name.size() >= kShortId && text(at(one, "Id")).starts_with(name)));
  });
}

HostFacts networks_in(const std::string& body) {
  HostFacts out;
  for (const Json& one : parse_sorted(body)) {
    HostFacts::Network& network = out.networks[text(at(one, "Name"))];
    network = {text(at(one, "Driver")), at(one, "Labels").contains("io.kith.network")};
    for (const Json& config : at(at(one, "IPAM"), "Config"))
      if (const auto subnet = Ipv4Prefix::parse(text(at(config, "Subnet"))))
        network.subnets.push_back(*subnet);
  }
  return out;
}

void add_network_members(const std::string& containers, HostFacts& out) {
  for (const Json& one : parse_sorted(containers))
    for (auto& [name, network] : out.networks)
      if (at(at(one, "NetworkSettings"), "Networks").contains(name))
        for (const Json& path : at(one, "Names")) network.containers.insert(text(path).erase(0, 1));
}

}  // namespace

struct StorageProbe::Job {
  StorageQuestion question;  ///< what is left of it
  Done done;
  Instant measure_until = Instant::min();
  StorageAnswer answer = {};
  std::optional<Error> fault = {};
  HttpCall call = {};
  size_t open = 1;  ///< looks at paths, and the requests to the engine as one
  bool blind = false;
  bool devices = false;  ///< they have yet to be read
};

StorageProbe::StorageProbe(Loop& loop, std::string socket, std::function<void()> changed)
    : loop_(loop),
      client_(loop, StreamAddress::local(std::move(socket))),
      changed_(std::move(changed)),
      settle_(loop, [this] { changed_(); }),
      refollow_(loop, [this] { follow_events(); }),
      paths_(loop, survey_path, kPathPatience, [this] { settle_.start(kSettle); }) {}

StorageProbe::~StorageProbe() {
  *here_ = false;
}

void StorageProbe::engine_up(const EngineUp& up) {
  prefix_ = ApiVersion::parse(up.info.api_version).path_prefix();
  root_dir_ = up.root_dir;
  refollow_.stop();
  follow_events();
}

void StorageProbe::follow_events() {
  HttpRequest request;
  request.target = prefix_ + "/events?filters=" +
                   percent_encode(R"({"type":["volume","network"],"event":["create","destroy"]})");
  request.headers.add("Host", "docker");
  event_buffer_.clear();
  HttpClient::StreamCallbacks callbacks;
  // Whatever happened before the stream was open has to be looked for.
  callbacks.on_head = [this](const HttpResponseHead& head) {
    if (head.status == 200) settle_.start(kSettle);
  };
  callbacks.on_data = [this](ByteView data) {
    event_buffer_ += as_text(data);
    for (size_t end; (end = event_buffer_.find('\n')) != std::string::npos;
         event_buffer_.erase(0, end + 1))
      event_line(std::string_view(event_buffer_).substr(0, end));
    if (event_buffer_.size() > kMaxEventLine) event_buffer_.clear();
  };
  callbacks.on_end = [this](const Status&) { refollow_.start(kRefollow); };
  events_ = client_.stream(std::move(request), {}, std::move(callbacks));
}

void StorageProbe::event_line(std::string_view line) {
  const Json event = parse_sorted(line);
  const bool anonymous =
      text(at(event, "Type")) == "volume" && named_by_engine(text(at(at(event, "Actor"), "ID")));
  if (!anonymous && !settle_.active()) settle_.start(kSettle);
}

void StorageProbe::ask(StorageQuestion question, bool devices, Done done) {
  if (jobs_.size() >= kMaxQuestions)
    return loop_.post([done = std::move(done)] {
      done(fail(ErrorCode::kUnavailable, "too many storage checks are in progress; try again"));
    });
  Job& job = jobs_.emplace_back(Job{std::move(question), std::move(done)});
  job.devices = devices && job.question.host;
  if (job.question.measure) job.measure_until = read_now().mono + kMeasureTime;
  const auto paths = std::ranges::partition(
      job.question.items, [](const StorageItem& item) { return item.kind != Kind::kPath; });
  for (const StorageItem& item : paths) look_at(job, item, item.name);
  if (!paths.empty() && !root_dir_.empty()) {
    // An agent that cannot see the engine's own folder runs in a container, or beside a VM.
    ++job.open;
    paths_.look(root_dir_, Instant::min(), [this, &job](const StorageFacts& facts) {
      job.blind = facts.presence == Presence::kMissing;
      finish_if_done(job);
    });
  }
  job.question.items.erase(paths.begin(), paths.end());
  loop_.post([this, here = here_, &job] {
    if (*here) next_step(job);
  });
}

void StorageProbe::get(Job& job, const std::string& path,
                       std::function<void(const HttpResponse&)> then, bool versioned) {
  HttpRequest request;
  request.target = versioned ? prefix_ + path : path;
  request.headers.add("Host", "docker");
  job.call =
      client_.request(std::move(request), {.timeout = kEngineTime},
                      [this, &job, then = std::move(then)](const Result<HttpResponse>& answer) {
                        if (!answer) {
                          job.fault = answer.error();
                          return finish_if_done(job);
                        }
                        then(*answer);
                        next_step(job);
                      });
}

void StorageProbe::next_step(Job& job) {
  StorageQuestion& left = job.question;
  const auto listing = [&job](auto take) {
    return [&job, take](const HttpResponse& answer) {
      if (answer.status == 200)
        take(answer.body);
      else
        job.fault = Error{ErrorCode::kUnavailable, engine_words(answer)};
    };
  };
  if (std::exchange(left.list, false))
    return get(job, "/volumes",
               listing([this, &job](const std::string& body) { take_list(job, body); }));
  if (std::exchange(left.host, false))
    return get(job, "/networks", listing([&job](const std::string& body) {
                 job.answer.host = std::make_shared<HostFacts>(networks_in(body));
               }));
  if (std::exchange(job.devices, false) && job.answer.host)
    return get(job, "/info", listing([&job](const std::string& body) {
                 job.answer.host->devices = read_host_devices(body);
               }),
               false);
  if (std::exchange(left.users, false))
    return get(job, "/containers/json?all=1", listing([&job](const std::string& body) {
                 job.answer.users = users_in(body);
                 if (job.answer.host) add_network_members(body, *job.answer.host);
               }));
  if (left.items.empty()) return finish_if_done(job);
  const StorageItem item = std::move(left.items.back());
  left.items.pop_back();
  const bool volume = item.kind == Kind::kVolume;
  get(job, volume ? "/volumes/" + percent_encode(item.name) : "/networks",
      [this, &job, item, volume](const HttpResponse& answer) {
        if (answer.status == 200 && volume) return take_volume(job, item, answer.body);
        const bool found = answer.status == 200 && has_local_network(answer.body, item.name);
        // A failing volume plugin, say: the other items are still worth knowing.
        job.answer.items[item].presence = found                  ? Presence::kData
                                          : answer.status >= 500 ? Presence::kSlow
                                                                 : Presence::kMissing;
        if (!volume || !job.question.measure || root_dir_.empty()) return;
        ++job.open;
        paths_.look(root_dir_ + "/volumes/" + item.name, job.measure_until,
                    [this, &job, item](const StorageFacts& facts) {
                      job.answer.items[item].disk = facts.disk;
                      finish_if_done(job);
                    });
      });
}

void StorageProbe::take_list(Job& job, const std::string& body) {
  const Json list = parse_sorted(body);
  if (!list.is_object()) {
    job.fault = Error{ErrorCode::kUnavailable, "Docker's list of volumes is not JSON"};
    return;
  }
  auto& volumes = job.answer.volumes.emplace();
  for (const Json& volume : at(list, "Volumes")) {
    const std::string name = text(at(volume, "Name"));
    const Json& labels = at(volume, "Labels");
    if (!at(labels, kVolumeLinkLabel).is_null() || stands_in(volume)) continue;
    if (!named_by_engine(name) && at(labels, kVolumeTargetLabel).is_null())
      volumes[name] = shared(volume) ? Presence::kShared : Presence::kData;
    if (job.question.all) take_volume(job, {Kind::kVolume, name}, dump(volume));
  }
}

void StorageProbe::take_volume(Job& job, const StorageItem& item, const std::string& body) {
  const Json volume = parse_sorted(body);
  StorageFacts& facts = job.answer.items[item];
  facts.presence = Presence::kMissing;
  if (stands_in(volume)) return;
  facts.options = volume_options(text(at(volume, "Driver")), texts(at(volume, "Options")));
  facts.presence = shared(volume) ? Presence::kShared : Presence::kData;
  // A plugin with the scope `local` may keep its data on this host.
  if (shared(volume) && (text(at(volume, "Driver")) == "local" || at(volume, "Scope") == "global"))
    facts.share_id = (stable_hash(facts.options) >> 1) | 1;
  // With options, its folder is empty whenever no container has it mounted.
  if (facts.options.empty()) look_at(job, item, text(at(volume, "Mountpoint")));
}

void StorageProbe::look_at(Job& job, const StorageItem& item, const std::string& path) {
  ++job.open;
  const auto take = [this, &job, item](const StorageFacts& found) {
    StorageFacts& facts = job.answer.items[item] = found;
    if (item.kind == Kind::kVolume) {
      // The engine has it. Unless it is seen to be empty, it may hold data.
      facts.mount.clear();
      facts.share_id = facts.inode = 0;
      if (found.presence != Presence::kEmpty && found.presence != Presence::kSlow)
        facts.presence = Presence::kData;
    }
    finish_if_done(job);
  };
  paths_.look(path, job.measure_until, take, job.question.compare && item.kind == Kind::kPath);
}

void StorageProbe::finish_if_done(Job& job) {
  if (--job.open != 0) return;
  if (job.blind)
    for (auto& [item, facts] : job.answer.items)
      if (item.kind == Kind::kPath) facts = {Presence::kAssumed};
  const Done done = std::move(job.done);
  Result<StorageAnswer> outcome = std::move(job.answer);
  if (job.fault) outcome = fail(*job.fault);
  jobs_.remove_if([&](const Job& other) { return &other == &job; });
  done(std::move(outcome));
}

}  // namespace kith
