#include "protected_host/docker/docker_state.h"

#include <algorithm>

#include "base/json.h"
#include "copier/tree/files.h"
#include "io/http.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "protected_host/docker/traits_reader.h"
#include "protected_host/provisions.h"
#include "protected_host/translation.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

constexpr size_t kAnonymousName = 64;
constexpr const char* kNoImages = R"({"reference":["kith-no-such-image"]})";
constexpr Duration kTraitsLast = std::chrono::seconds(5);

Result<Json> docker_json(const copier::Engine& engine, const std::string& target) {
  const auto body = engine.ask("GET", target);
  if (!body) return fail(body.error());
  Json json = Json::parse(*body, nullptr, false);
  if (!json.is_structured()) return fail("Docker's answer to " + target + " cannot be read");
  return json;
}

}  // namespace

void DockerState::note(Outdated outdated) {
  outdated_.all = outdated_.all || outdated.all;
  outdated_.containers.merge(outdated.containers);
  for (const auto& [id, stopped] : outdated.stopped)
    stopped ? (void)view.stopped.insert(id) : (void)view.stopped.erase(id);
  for (const auto& [id, seen] : outdated.exits) {
    LastExit& last = view.exits[id];
    if (seen.at != WallTime{}) last = {seen.code, seen.at, last.memory_kill};
    last.memory_kill = std::max(last.memory_kill, seen.memory_kill);
  }
  if (outdated.all || outdated.images) images_.clear();
  if (outdated.all) root_.clear();
}

Status DockerState::read_traits() {
  read_kernel_traits(socket_, view.host);
  traits_until_ = read_now().mono + kTraitsLast;
  return read_engine_traits(engine, view.host);
}

// Containers first, so that all that they use is listed.
Status DockerState::refresh() {
  std::erase_if(images_, [](const auto& one) { return one.second.failed; });
  if (outdated_.all || view.host.version.empty()) {
    if (Status read = read_traits(); !read) return read;
  } else if (read_now().mono >= traits_until_) {
    read_kernel_traits(socket_, view.host);
    traits_until_ = read_now().mono + kTraitsLast;
  }
  if (Status read = read_containers(); !read) return read;
  if (Status read = read_networks(); !read) return read;
  return read_volumes();
}

Status DockerState::read_containers() {
  const auto list = docker_json(engine, "/containers/json?all=1");
  if (!list) return fail(list.error());
  std::map<std::string, std::string> names;
  std::map<std::string, std::string> states;
  for (const Json& one : *list) {
    const std::string id = text_at(one, "Id");
    for (const Json& name : field(one, {"Names"}))
      if (const std::string path = text_of(&name); path.rfind('/') == 0)
        names[id] = final_name(path.substr(1));
    if (const std::string state = text_at(one, "State"); state != "removing" && state != "dead")
      states[id] = state;
  }
  auto& containers = view.containers;
  std::erase_if(view.stopped, [&](const std::string& id) { return !states.contains(id); });
  std::erase_if(view.exits, [&](const auto& one) { return !states.contains(one.first); });
  // A failure shows below, where the image is needed.
  const auto labels_of = [&](const std::string& id) {
    return inspect_image(id) ? images_.at(id).labels : std::map<std::string, std::string>{};
  };
  std::erase_if(containers, [&](const auto& one) { return !states.contains(one.first); });
  bool asked = outdated_.all;
  for (const auto& [id, state] : states) {
    if (!outdated_.all && !outdated_.containers.contains(id) && states_[id] == state) continue;
    const auto body = engine.ask("GET", "/containers/" + id + "/json");
    auto one = body ? read_container(with_image_name(*body), names, labels_of, stored_record(id))
                    : fail(body.error());
    if (!one && one.error().code == ErrorCode::kFailed) return fail(one.error());
    const bool known = containers.erase(id) != 0;
    if (!one) continue;
    // A reload of Docker's settings can change its default runtime, and a CDI file its GPUs.
    const bool may_use_gpu = one->devices.contains("/dev/nvidiactl");
    if ((may_use_gpu || (!known && one->runtime != view.host.runtime)) &&
        !std::exchange(asked, true))
      (void)read_traits();
    if (one->recordable()) note_host(*one, view.host);
    containers[id] = std::move(*one);
  }
  for (auto& [id, one] : containers)
    if (Status found = one.recordable() ? find_image(one) : Status{}; !found) return found;
  states_ = std::move(states);
  outdated_ = {};
  return {};
}

std::string DockerState::stored_record(const std::string& container) {
  if (root_.empty()) root_ = engine.root_dir().value_or("");
  return copier::read_file(root_ + "/containers/" + container + "/config.v2.json").value_or("");
}

/// In the containerd store, each build has a new ID, and Docker drops the one that it replaces.
/// Compose keeps the container if the manifest is the same.
Status DockerState::find_image(Inspected& container) {
  auto found = image(container.image.id, container.image.name);
  if (found && found->key.empty() && !container.manifest.empty() && !container.tag.empty()) {
    found = image(container.tag, container.tag);
    if (found && !images_.at(container.tag).manifests.contains(container.manifest)) return {};
  }
  if (!found) return fail(found.error());
  if (!found->key.empty()) container.image = std::move(*found);
  return {};
}

Status DockerState::read_networks() {
  const auto list = docker_json(engine, "/networks");
  if (!list) return fail(list.error());
  view.networks.clear();
  for (const Json& one : *list) {
    DockerView::Network& network =
        view.networks[text_at(one, "Name")] = {text_at(one, "Id"), network_request(one, view.host)};
    network.preparation = text_of(&field(one, {"Labels", kPreparedLabel}));
    network.spans_hosts =
        text_at(one, "Scope") == "swarm" || !field(one, {"Labels", "io.kith.network"}).is_null();
    for (const Json& range : field(one, {"IPAM", "Config"}))
      if (!network.subnet) network.subnet = Ipv4Prefix::parse(text_at(range, "Subnet"));
  }
  return {};
}

Status DockerState::read_volumes() {
  const auto list = docker_json(engine, "/volumes");
  if (!list) return fail(list.error());
  view.volumes.clear();
  for (const Json& one : field(*list, {"Volumes"})) {
    const std::string name = text_at(one, "Name");
    const std::string driver = text_at(one, "Driver");
    std::map<std::string, std::string> options;
    for (const auto& option : field(one, {"Options"}).items())
      options[option.key()] = text_of(&option.value());
    DockerView::Volume& volume = view.volumes[name] = {volume_request(one)};
    volume.remote = shared_volume(driver, options);
    volume.plain = !volume.remote && !options.contains("device");
    volume.anonymous = name.size() == kAnonymousName && from_hex(name);
    const std::string place = text_at(one, "Mountpoint");
    std::error_code unknown;
    volume.vacant = volume.plain && std::filesystem::is_empty(place, unknown);
    if (!is_standby_marker(place))
      volume.project = text_of(&field(one, {"Labels", "com.docker.compose.project"}));
    if (!volume.remote && options["device"].starts_with('/'))
      volume.folder = clean_path(options["device"]);
  }
  return {};
}

Status DockerState::inspect_image(const std::string& reference) {
  if (images_.contains(reference)) return {};
  // Docker would answer an empty name with a redirect.
  const std::string path = "/images/" + percent_encode(reference);
  auto body = reference.empty() ? fail(ErrorCode::kNotFound, "no image")
                                : engine.ask("GET", path + "/json?manifests=1");
  std::optional<ImageInfo> info = parse_image_info(body.value_or(""));
  // As in ImageSearch::confirm.
  if (info && info->content.empty())
    if (auto history = engine.ask("GET", path + "/history"); !history) body = std::move(history);
  const bool failed = !body && body.error().code != ErrorCode::kNotFound;
  if (failed && !engine.ask("GET", "/images/json?filters=" + percent_encode(kNoImages)))
    return fail(body.error());
  Image& image = images_[reference] = {body ? std::move(info) : std::nullopt, {}, {}, {}, failed};
  const Json json = Json::parse(body.value_or(""), nullptr, false);
  for (const auto& label : field(json, {"Config", "Labels"}).items())
    image.labels[label.key()] = text_of(&label.value());
  size_t available = 0;
  for (const Json& one : field(json, {"Manifests"})) {
    image.manifests.insert(text_at(one, "ID"));
    if (field(one, {"Available"}) == true && text_at(one, "Kind") == "image")
      image.manifest = ++available == 1 ? text_at(one, "ID") : "";
  }
  return {};
}

Result<UnitImage> DockerState::image(const std::string& reference, const std::string& name) {
  if (Status read = inspect_image(reference); !read) return fail(read.error());
  std::optional<ImageInfo> info = images_.at(reference).info;
  if (!info) return UnitImage{name};
  const ImagePin known = pin_to_image(name, *info, {}, {});
  // Its key is then that of its content, and so equal on all hosts.
  info->tags = info->digests = {};
  return UnitImage{name, pin_to_image(name, *info, {}, {}).key, info->id, info->size,
                   known.built ? "" : known.digest};
}

Result<std::string> DockerState::local_id(const UnitImage& wanted) {
  if (wanted.key.empty() && wanted.id.empty()) return std::string();
  const ImagePin pin = wanted.pin();
  const auto first_of = [&](const std::vector<std::string>& references) -> Result<std::string> {
    for (const std::string& reference : references) {
      if (Status read = inspect_image(reference); !read) return fail(read.error());
      const std::optional<ImageInfo>& info = images_.at(reference).info;
      if (info && (info->id == pin.id || pin.matches(*info))) return info->id;
    }
    return std::string();
  };
  // A name with a digest comes first, since Compose looks for the image under it.
  const bool by_digest = wanted.name.find('@') != std::string::npos;
  auto found = first_of({by_digest ? wanted.name : wanted.id, wanted.id, wanted.name});
  if (!found || !found->empty()) return found;
  // An image is fetched once, under whichever of its names was needed first.
  const auto list = docker_json(engine, "/images/json");
  if (!list) return fail(list.error());
  std::vector<std::string> ids;
  for (const Json& one : *list) {
    const auto has_key = [&](const Json& tag) {
      return key_of_fetched_tag(text_of(&tag)) == pin.key;
    };
    ids.insert(std::ranges::any_of(field(one, {"RepoTags"}), has_key) ? ids.begin() : ids.end(),
               text_at(one, "Id"));
  }
  return first_of(ids);
}

std::string DockerState::manifest_of(const std::string& id) {
  return inspect_image(id) ? images_.at(id).manifest : "";
}

std::string DockerState::export_fix(const UnitImage& image) const {
  const Json json = docker_json(engine, "/images/" + percent_encode(image.id) + "/json?manifests=1")
                        .value_or(Json());
  std::set<std::string> architectures;
  std::set<std::string> available;
  for (const Json& one : field(json, {"Manifests"})) {
    if (text_at(one, "Kind") != "image") continue;
    const std::string architecture = text_at(field(one, {"ImageData", "Platform"}), "architecture");
    architectures.insert(architecture);
    if (field(one, {"Available"}) == true) available.insert(architecture);
  }
  if (available == architectures) return {};
  if (available.empty()) return layer_download_command(image.name, image.id);
  // An export needs the host's own platform if the image has that, whichever one was pulled.
  const std::string own = text_at(docker_json(engine, "/version").value_or(Json()), "Arch");
  return architectures.contains(own) && !available.contains(own)
             ? pull_command(image.name, image.id)
             : "";
}

std::map<std::string, int64_t> DockerState::layer_sizes() const {
  std::map<std::string, int64_t> out;
  for (const Json& one :
       docker_json(engine.with_timeout(std::chrono::seconds(10)), "/containers/json?all=1&size=1")
           .value_or(Json()))
    if (const Json& size = field(one, {"SizeRw"}); size.is_number_integer())
      size.get_to(out[text_at(one, "Id")]);
  return out;
}

Status DockerState::remove(const std::string& container) const {
  const auto removed = engine.ask("DELETE", "/containers/" + container);
  return removed || removed.error().code == ErrorCode::kNotFound ? Status{} : fail(removed.error());
}

}  // namespace kith::protected_host
