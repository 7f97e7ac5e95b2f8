#include "copier/engine.h"

#include <algorithm>
#include <mutex>

#include "copier/tree/freezer.h"
#include "copier/tree/root.h"
#include "io/http_client.h"
#include "state/copies_json.h"
#include "state/host_paths.h"
#include "state/in_place.h"
#include "state/parent_rest.h"

namespace kith::copier {
namespace {

bool in_work_folder(std::string_view path) {
  for (size_t slash = 0; (slash = path.find('/', slash)) != std::string_view::npos;)
    if (is_work_folder(path.substr(++slash))) return true;
  return false;
}

Result<Engine::Volume> volume_in(const Result<std::string>& body, const std::string& name) {
  if (!body) return fail(body.error());
  const Json json = parse_sorted(*body);
  Engine::Volume out{text(at(json, "Mountpoint")), {}};
  if (text(at(json, "Driver")) != "local" || !at(json, "Options").empty() ||
      !out.mountpoint.starts_with('/'))
    return fail(ErrorCode::kInvalid,
                "volume " + name +
                    " has a driver or driver_opts there, so it is not a plain "
                    "folder. If you do not need its data, delete it on that host");
  for (const auto& [key, value] : at(json, "Labels").items()) out.labels[key] = text(value);
  return out;
}

}  // namespace

bool Engine::Container::mounts(const StorageItem& item, const std::string& path,
                               bool writable) const {
  const auto is_it = [&](const StorageItem& mount) {
    if (in_work_folder(mount.name)) return false;
    return mount == item || (mount.kind == StorageItem::Kind::kPath &&
                             (path_within(mount.name, item.name) ||
                              (!path.empty() && path_within(mount.name, path))));
  };
  return std::ranges::any_of(writes, is_it) || (!writable && std::ranges::any_of(reads, is_it));
}

bool Engine::Container::writes_entry(const StorageItem& item,
                                     const std::vector<StorageItem>& part) const {
  const auto reaches = [&](const StorageItem& mount) {
    // A mount with a hole below it is partly in a rest.
    return (mount != item && lies_in(item, mount)) ||
           (is_rest(item) && path_within(mount.name, on_disk(item.name)));
  };
  return std::ranges::any_of(writes, reaches) &&
         std::ranges::count(projects_defined_in(part), project) != 0;
}

struct Engine::Listing {
  std::timed_mutex mutex;  ///< held while Docker is asked
  Instant asked = Instant::min();
  std::vector<Container> containers;
};

Engine::Engine(std::string socket)
    : socket_(std::move(socket)), listing_(std::make_shared<Listing>()) {}

Engine Engine::with_timeout(Duration timeout) const {
  Engine other = *this;
  other.timeout_ = timeout;
  return other;
}

Result<std::string> Engine::ask(const char* method, const std::string& target,
                                std::string body) const {
  Loop loop;
  std::optional<Result<HttpResponse>> answer;
  HttpClient client(loop, StreamAddress::local(socket_));
  const HttpLimits limits{.timeout = timeout_};
  const HttpCall call = client.request(
      {method, target, {{"Host", "docker"}, {"Content-Type", "application/json"}}, std::move(body)},
      limits, [&](Result<HttpResponse> got) { answer = std::move(got); });
  if (!loop.run_until([&] { return answer.has_value(); }, 2 * limits.timeout) || !*answer)
    return fail("Docker does not answer" + (answer ? ": " + answer->error().message : ""));
  HttpResponse& response = **answer;
  if (response.status / 100 == 2 || response.status == 304) return std::move(response.body);
  return fail(response.status == 404 ? ErrorCode::kNotFound : ErrorCode::kFailed,
              "Docker: " + text(at(parse_sorted(response.body), "message")));
}

Result<std::string> Engine::root_dir() const {
  const auto info = ask("GET", "/info");
  if (!info) return info;
  const std::string root = text(at(parse_sorted(*info), "DockerRootDir"));
  if (!root.starts_with('/')) return fail("Docker does not say where it keeps its data");
  return root;
}

Result<Engine::Volume> Engine::volume(const std::string& name) const {
  return volume_in(ask("GET", "/volumes/" + percent_encode(name)), name);
}

Result<Engine::Volume> Engine::create(const std::string& name,
                                      const std::map<std::string, std::string>& labels) const {
  return volume_in(
      ask("POST", "/volumes/create", dump_sorted({{"Name", name}, {"Labels", labels}})), name);
}

Status Engine::remove(const std::string& name) const {
  const auto done = ask("DELETE", "/volumes/" + percent_encode(name));
  return done ? Status{} : fail(done.error());
}

Result<std::vector<Engine::Container>> Engine::running() const {
  const Instant called = read_now().mono;
  const std::unique_lock lock(listing_->mutex, timeout_);
  if (!lock) return fail("Docker does not answer");
  if (listing_->asked > called) return listing_->containers;
  const Instant asked = read_now().mono;
  auto listed =
      with_timeout(std::max<Duration>(timeout_ - (asked - called), timeout_ / 10)).list_running();
  if (listed) listing_->asked = asked, listing_->containers = *listed;
  return listed;
}

Result<std::vector<Engine::Container>> Engine::list_running() const {
  const auto body = ask("GET", "/containers/json");
  if (!body) return fail(body.error());
  const Json list = parse_sorted(*body);
  if (!list.is_array()) return fail("Docker's list of containers cannot be read");
  std::vector<Container> out;
  for (const Json& one : list) {
    const std::string name = at(one, "Names").empty() ? "" : text(at(one, "Names").front());
    Container& container =
        out.emplace_back(Container{text(at(one, "Id")),
                                   name.substr(name.starts_with('/') ? 1 : 0),
                                   text(at(at(one, "Labels"), "com.docker.swarm.service.name")),
                                   {},
                                   {},
                                   at(one, "State") == "restarting"});
    container.project = text(at(at(one, "Labels"), "com.docker.compose.project"));
    if (container.project.empty()) container.project = container.name;
    container.joins_network =
        text(at(at(one, "HostConfig"), "NetworkMode")).starts_with("container:");
    for (const Json& network : at(at(one, "NetworkSettings"), "Networks"))
      for (const char* key : {"IPAddress", "GlobalIPv6Address"})
        if (std::string address = text(at(network, key)); !address.empty())
          container.addresses.push_back(std::move(address));
    for (const Json& mount : at(one, "Mounts"))
      (at(mount, "RW") == false ? container.reads : container.writes)
          .push_back(Json(text(at(mount, at(mount, "Type") == "volume" ? "Name" : "Source")))
                         .get<StorageItem>());
  }
  std::ranges::sort(out, {}, &Container::id);
  return out;
}

Result<int> Engine::process(const Container& container) const {
  const auto body = ask("GET", "/containers/" + container.id + "/json");
  if (!body && body.error().code != ErrorCode::kNotFound) return fail(body.error());
  const Json pid = at(at(parse_sorted(body.value_or("")), "State"), "Pid");
  if (!pid.is_number_integer() || pid <= 0)
    return fail(ErrorCode::kUnavailable, "container " + container.name + " has stopped");
  return pid.get<int>();
}

Result<std::string> Engine::freezer(const Container& container) const {
  const auto pid = process(container);
  return pid ? freezer_of(container.id, *pid) : fail(pid.error());
}

}  // namespace kith::copier
