#include "protected_host/container.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "base/json.h"
#include "base/time_text.h"
#include "state/host_paths.h"
#include "state/leave.h"
#include "state/proxy_sites.h"

namespace kith::protected_host {
namespace {

using Names = std::map<std::string, std::string>;

constexpr std::array kSharedNamespaces = {"NetworkMode", "PidMode", "IpcMode"};
constexpr std::string_view kOfContainer = "container:";
constexpr size_t kShortId = 12;
constexpr int64_t kMaxGraceSeconds = 86'400;
/// What Docker fills into an endpoint. Any other field is a setting.
constexpr std::array kEndpointState = {"NetworkID",
                                       "EndpointID",
                                       "Gateway",
                                       "IPAddress",
                                       "IPPrefixLen",
                                       "IPv6Gateway",
                                       "GlobalIPv6Address",
                                       "GlobalIPv6PrefixLen",
                                       "DNSNames",
                                       "MacAddress",
                                       "Aliases"};

std::vector<std::string> split_at(std::string_view list, char separator) {
  std::vector<std::string> out;
  while (!list.empty()) {
    out.emplace_back(list.substr(0, list.find(separator)));
    list.remove_prefix(std::min(list.size(), out.back().size() + 1));
  }
  return out;
}

class InspectionReader {
 public:
  InspectionReader(const Json& json, const Json& stored, const Names& names,
                   const ImageLabels& image_labels)
      : json_(json),
        stored_(stored),
        names_(names),
        image_labels_(image_labels),
        config_(field(json, {"Config"})),
        host_(field(json, {"HostConfig"})) {}

  Inspected read() {
    out_.id = text_at(json_, "Id");
    out_.name = text_at(json_, "Name").substr(1);
    read_image();
    read_state();
    read_labels();
    read_partners();
    read_mounts();
    read_host_name();
    read_devices();
    read_ports();
    out_.sites = sites_in(field(config_, {"Labels"}));
    config_["Endpoints"] = read_endpoints();
    config_["HostConfig"] = std::move(host_);
    out_.body = dump(config_);
    return std::move(out_);
  }

 private:
  [[nodiscard]] std::string label(const std::string& key) const {
    return text_at(field(config_, {"Labels"}), key.c_str());
  }
  [[nodiscard]] std::string compose(const char* key) const {
    return label(std::string("com.docker.compose.") + key);
  }

  void read_image() {
    const std::string name = text_at(config_, "Image");
    out_.image.id = text_at(json_, "Image");
    const bool by_id = name.starts_with("sha256:") || out_.image.id.starts_with("sha256:" + name);
    if (!by_id && name.find('@') == std::string::npos) out_.tag = ImageName::parse(name).tagged();
    out_.image.name = by_id ? "untagged:latest" : out_.tag.empty() ? name : out_.tag;
    out_.manifest = text_of(&field(json_, {"ImageManifestDescriptor", "digest"}));
    // Inspect shows a cleared entry point as null, which create takes for the image's own.
    if (field(config_, {"Entrypoint"}).is_null()) config_["Entrypoint"] = Json::array({""});
  }

  void read_state() {
    using enum Inspected::State;
    const Json& state = field(json_, {"State"});
    const std::string status = text_at(state, "Status");
    out_.state = status == "created"                         ? kCreated
                 : status == "restarting"                    ? kRestarting
                 : status == "running" || status == "paused" ? kRunning
                                                             : kExited;
    out_.paused = status == "paused";
    const std::string health = text_at(field(state, {"Health"}), "Status");
    out_.health = health == "starting"    ? Health::kStarting
                  : health == "unhealthy" ? Health::kUnhealthy
                  : health == "healthy"   ? Health::kHealthy
                                          : Health::kNone;
    for (const auto& [key, to] : {std::pair("ExitCode", &out_.exit_code), {"Pid", &out_.pid}})
      if (const Json& number = field(state, {key}); number.is_number_integer()) number.get_to(*to);
    out_.error = text_at(state, "Error");
    out_.created = parse_time(text_at(json_, "Created"), {}).value_or(WallTime{});
    const std::string policy = text_at(field(host_, {"RestartPolicy"}), "Name");
    out_.restarts = !policy.empty() && policy != "no";
    out_.started = parse_time(text_at(state, "StartedAt"), {}).value_or(WallTime{});
    out_.resumes = out_.state == kExited &&
                   (policy == "unless-stopped" ? field(stored_, {"HasBeenManuallyStopped"}) != true
                                               : policy == "on-failure" && out_.exit_code != 0);
    if (const Json& by_hand = field(stored_, {"HasBeenManuallyStopped"});
        out_.state == kExited && by_hand.is_boolean())
      out_.was_stopped = by_hand == true;
    out_.out_of_memory = field(state, {"OOMKilled"}) == true;
    out_.restart_count = count_at(json_, "RestartCount");
    out_.finished = parse_time(text_at(state, "FinishedAt"), {}).value_or(WallTime{});
    // Those of SIGKILL, SIGTERM and a power cut.
    const int code = out_.exit_code;
    out_.crashed =
        out_.was_stopped == false && code != 0 && code != 137 && code != 143 && code != 255;
    // Docker takes a negative one for no limit.
    if (const Json& grace = field(json_, {"Config", "StopTimeout"}); grace.is_number_integer())
      out_.stop_grace =
          grace.get<int64_t>() < 0
              ? Duration(kLongestStop)
              : Duration(std::chrono::seconds(std::min(grace.get<int64_t>(), kMaxGraceSeconds)));
    out_.runtime = text_at(host_, "Runtime");
    host_.erase("ContainerIDFile");
    host_.erase("ConsoleSize");
    // Docker turns this into null at a start, where the kernel lacks it.
    if (field(host_, {"OomKillDisable"}) != true) host_.erase("OomKillDisable");
  }

  /// An image from `docker commit` passes all labels on. Compose would have given the container its
  /// usual name, or other values.
  [[nodiscard]] bool inherits_labels() const {
    const std::string name = final_name(out_.name);
    for (const char* dash : {"-", "_"})
      if (name ==
          compose("project") + dash + compose("service") + dash + compose("container-number"))
        return false;
    if (!image_labels_) return false;
    Names of_image = image_labels_(out_.image.id);
    return of_image["com.docker.compose.config-hash"] == compose("config-hash") &&
           of_image["com.docker.compose.image"] == compose("image");
  }

  void read_labels() {
    using enum Inspected::Kind;
    // An image that Compose has built passes the other labels on to any container.
    const bool composed = !compose("config-hash").empty() &&
                          is_unit_project_name(compose("project")) && !inherits_labels();
    const bool builds = !composed && !out_.restarts &&
                        text_at(config_, "Image").starts_with("sha256:") &&
                        field(host_, {"LogConfig", "Type"}) == "none";
    out_.kind = composed ? kCompose : kLoose;
    if (builds || compose("oneoff") == "True" || field(host_, {"AutoRemove"}) == true ||
        (!composed && !is_unit_project_name(out_.name)))
      out_.kind = kPassing;
    for (const char* key :
         {"io.kith.task", "io.kith.restic", "io.kith.rehearsal", "com.docker.swarm.task.id"})
      if (!label(key).empty()) out_.kind = kOfKith;
    out_.project = out_.replica = out_.name;
    if (!composed) return;
    out_.name = final_name(out_.name);
    out_.project = compose("project");
    out_.service = compose("service");
    out_.replica = out_.service + "/" + compose("container-number");
    out_.folder = compose("project.working_dir");
    out_.compose_files =
        split_at(compose("project.config_files") + "," + compose("project.environment_file"), ',');
    for (const std::string& entry : split_at(compose("depends_on"), ','))
      if (const auto words = split_at(entry, ':'); !words.empty())
        out_.depends_on[words[0]] = words.size() > 1 ? words[1] : "";
  }

  void read_partners() {
    change_partners(host_, [&](const std::string& reference) {
      const auto at = names_.lower_bound(reference);
      const bool is_id =
          reference.size() >= kShortId && at != names_.end() && at->first.starts_with(reference);
      return *out_.partners.insert(is_id ? at->second : reference).first;
    });
    // Inspect shows `/db:/web/alias`, and create takes `db:alias`.
    for (Json& link : host_["Links"]) {
      const std::string both = text_of(&link);
      if (!both.starts_with('/')) continue;
      const std::string partner = both.substr(1, both.find(':') - 1);
      out_.partners.insert(partner);
      link = partner + ":" + both.substr(both.rfind('/') + 1);
    }
    std::sort(host_["Links"].begin(), host_["Links"].end());
    // Inspect shows these, and create refuses them.
    if (text_at(host_, "NetworkMode").starts_with(kOfContainer))
      for (const char* key : {"Hostname", "Domainname", "ExposedPorts"}) config_.erase(key);
  }

  /// Anonymous volumes get their names, or another host would make empty ones.
  void read_mounts() {
    std::set<std::string> bound;
    Json binds;
    for (const Json& bind : field(host_, {"Binds"}))
      if (const auto words = split_at(text_of(&bind), ':'); words.size() > 1) {
        bound.insert(clean_path(words[1]));
        binds.push_back(bind);
      }
    if (!field(host_, {"Binds"}).empty()) host_["Binds"] = std::move(binds);
    std::map<std::string, Json> declared;
    for (const Json& mount : field(host_, {"Mounts"}))
      if (mount.is_object()) declared[clean_path(text_at(mount, "Target"))] = mount;
    for (const Json& mount : field(json_, {"Mounts"})) {
      const bool writes = field(mount, {"RW"}) != false;
      const std::string type = text_at(mount, "Type");
      const std::string source = std::max<std::string>(clean_path(text_at(mount, "Source")), "/");
      // It was made from a shell that stood in a folder when that became a standby copy.
      if (source.find(kStandbyCopyPrefix) != std::string::npos && out_.recordable())
        out_.kind = Inspected::Kind::kPassing;
      const std::string target =
          *out_.mounted_at.insert(clean_path(text_at(mount, "Destination"))).first;
      if (type == "bind") out_.mounts[{StorageItem::Kind::kPath, source}] |= writes;
      if (type != "volume") continue;
      const std::string name = text_at(mount, "Name");
      out_.mounts[{StorageItem::Kind::kVolume, name}] |= writes;
      if (bound.contains(target)) continue;
      declared.try_emplace(target, Json{{"Type", type}, {"Target", target}, {"ReadOnly", !writes}})
          .first->second["Source"] = name;
    }
    host_["Mounts"] = Json::array();
    for (auto& [target, mount] : declared) host_["Mounts"].push_back(std::move(mount));
  }

  /// Data can be tied to a default host name, so that is kept. But a tool with Docker's socket
  /// takes it for the ID of its own container.
  void read_host_name() {
    out_.named_by_id = text_at(config_, "Hostname") == out_.id.substr(0, kShortId) &&
                       text_at(host_, "UTSMode") != "host" &&
                       std::ranges::any_of(out_.mounts, [](const auto& mount) {
                         return mount.first.name.ends_with("/docker.sock");
                       });
    if (out_.named_by_id || text_at(host_, "UTSMode") == "host") config_.erase("Hostname");
  }

  void read_devices() {
    for (const auto& limit : host_.items())
      if (limit.key().starts_with("Blkio") && limit.value().is_array())
        for (const Json& disk : limit.value())
          out_.devices.insert(clean_path(text_at(disk, "Path")));
    for (const Json& device : field(host_, {"Devices"}))
      out_.devices.insert(clean_path(text_at(device, "PathOnHost")));
    if (!field(host_, {"DeviceRequests"}).empty()) out_.devices.insert("/dev/nvidiactl");
  }

  void read_ports() {
    for (const auto& entry : field(host_, {"PortBindings"}).items())
      for (const Json& binding : entry.value()) {
        UnitPort port{entry.key().substr(entry.key().find('/') + 1), 0, text_at(binding, "HostIp")};
        const std::string digits = text_at(binding, "HostPort");
        std::from_chars(digits.data(), digits.data() + digits.size(), port.number);
        if (port.address == "0.0.0.0") port.address.clear();
        if (port.number != 0) out_.ports.insert(std::move(port));
      }
  }

  /// The one that its owner has chosen, if any. Inspect shows none for a stopped container, and
  /// the same for a chosen one as for one that Docker has made up.
  [[nodiscard]] std::optional<Mac> chosen_mac(const std::string& network, const Json& seen) const {
    const Json& stored = field(stored_, {"NetworkSettings", "Networks", network.c_str()});
    if (const auto mac = Mac::parse(text_at(stored, "DesiredMacAddress"))) return mac;
    const std::string mode = text_at(host_, "NetworkMode");
    if (const auto mac = Mac::parse(text_at(config_, "MacAddress"));
        mac && network == (mode == "default" ? "bridge" : mode))
      return mac;
    // Engines before 28 derive it from the address, which another container may get elsewhere.
    const Mac derived = Mac::of(Ipv4::parse(text_at(seen, "IPAddress")).value_or(Ipv4{}));
    const auto mac = Mac::parse(text_at(seen, "MacAddress"));
    return stored.is_null() && mac != derived ? mac : std::nullopt;
  }

  Json read_endpoints() {
    Json out = Json::object();
    const Json& networks = field(json_, {"NetworkSettings", "Networks"});
    // Its owner has disconnected it from all networks.
    if (networks == out && out_.state != Inspected::State::kCreated &&
        field(config_, {"NetworkDisabled"}) != true &&
        !text_at(host_, "NetworkMode").starts_with(kOfContainer))
      host_["NetworkMode"] = "none";
    for (const auto& entry : networks.items()) {
      const std::string& name = entry.key();
      const Json& seen = entry.value();
      const std::string id = text_at(seen, "NetworkID");
      if (const std::string mode = text_at(host_, "NetworkMode");
          mode.size() >= kShortId && id.starts_with(mode))
        host_["NetworkMode"] = name;
      if (name == "host" || name == "none") continue;
      Json& endpoint = out[name] = Json::object();
      for (const auto& setting : seen.items())
        if (!setting.value().empty() && std::ranges::count(kEndpointState, setting.key()) == 0)
          endpoint[setting.key()] = setting.value();
      for (const Json& alias : field(seen, {"Aliases"}))
        if (alias != out_.id.substr(0, kShortId)) endpoint["Aliases"].push_back(alias);
      if (const auto mac = chosen_mac(name, seen)) endpoint["MacAddress"] = mac->text();
      if (name == "bridge") continue;
      out_.networks.insert(name);
      if (!id.empty()) out_.network_ids.insert(id);
      for (const char* key : {"IPv4Address", "IPv6Address"})
        if (!text_at(field(seen, {"IPAMConfig"}), key).empty()) out_.fixed_on.insert(name);
    }
    config_.erase("MacAddress");
    return out;
  }

  const Json& json_;
  const Json& stored_;
  const Names& names_;
  const ImageLabels& image_labels_;
  Json config_;
  Json host_;
  Inspected out_;
};

}  // namespace

std::string final_name(std::string_view name) {
  const bool temporary =
      name.size() > kShortId + 1 && name[kShortId] == '_' && from_hex(name.substr(0, kShortId));
  return std::string(name.substr(temporary ? kShortId + 1 : 0));
}

Result<Inspected> read_container(std::string_view inspection, const Names& names,
                                 const ImageLabels& image_labels, std::string_view stored) {
  const Json json = Json::parse(inspection, nullptr, false);
  if (!field(json, {"Config"}).is_object() || !field(json, {"HostConfig"}).is_object() ||
      !text_at(json, "Name").starts_with('/'))
    return fail(ErrorCode::kInvalid, "Docker's description of a container cannot be read");
  const Json record = Json::parse(stored, nullptr, false);
  return InspectionReader(json, record, names, image_labels).read();
}

std::vector<std::string> merge_injected(const std::vector<std::string>& before,
                                        const std::vector<std::string>& found) {
  constexpr size_t kName = 100, kPrefix = 345, kPrefixSize = 155;
  std::map<std::string, std::string> by_path;
  for (const auto* archives : {&found, &before})
    for (const std::string& archive : *archives)
      if (const std::string tar(as_text(from_base64(archive).value_or(Bytes{})));
          tar.size() > kPrefix && by_path.size() < kMaxInjectedFiles)
        by_path.try_emplace(tar.substr(kPrefix, kPrefixSize) + tar.substr(0, kName), archive);
  std::vector<std::string> out;
  for (auto& [path, archive] : by_path) out.push_back(std::move(archive));
  return out;
}

void change_partners(Json& host, const std::function<std::string(const std::string&)>& change) {
  for (const char* key : kSharedNamespaces)
    if (const std::string mode = text_at(host, key); mode.starts_with(kOfContainer))
      host[key] = std::string(kOfContainer) + change(mode.substr(kOfContainer.size()));
  for (Json& entry : host["VolumesFrom"]) {
    const std::string from = text_of(&entry);
    const size_t end = std::min(from.find(':'), from.size());
    entry = change(from.substr(0, end)) + from.substr(end);
  }
}

}  // namespace kith::protected_host
