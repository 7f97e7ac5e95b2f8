// What a service's containers find in their file system.

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>
#include <sstream>

#include "base/spec_templates.h"
#include "compose/parts.h"
#include "compose/templates.h"

namespace kith::compose {
namespace {

constexpr const char* kShortMount = "a mount; write SOURCE:TARGET, and append :ro for read-only";

bool is_path(const std::string& source) {
  return source.starts_with('/') || source.starts_with('.') || source.starts_with('~');
}

void name_volume(const std::string& key, const Field& at, Surroundings& around, Json& mount) {
  const auto found = around.volumes.find(key);
  if (found == around.volumes.end())
    return refuse_undeclared(at, key, "volumes", keys_of(around.volumes));
  const Volume& volume = found->second;
  mount["Source"] = volume.name;
  Json& options = mount["VolumeOptions"];
  if (!options.is_object()) options = Json::object();
  if (volume.external) return;
  for (const auto& [name, value] : volume.labels) options["Labels"][name] = value;
  if (volume.driver.empty() && volume.options.empty()) return;
  options["DriverConfig"] = Json::object();
  if (!volume.driver.empty()) options["DriverConfig"]["Name"] = volume.driver;
  if (!volume.options.empty()) options["DriverConfig"]["Options"] = volume.options;
}

/// A key of a mount while it is read, for what Docker's Mount cannot express.
constexpr const char* kRelabel = "Relabel";
constexpr const char* kTmpfsOptions = "AllOptions";

/// It has no effect without SELinux, but the service may fail over to a host that joins later.
void relabel(const std::string& mode, Json& mount) {
  if (mount["Type"] == "bind") mount[kRelabel] = mode;
}

void read_modes(const std::string& modes, const Field& from, Json& mount) {
  std::istringstream words(modes);
  for (std::string mode; std::getline(words, mode, ',');) {
    constexpr std::array kPropagations = {"rprivate", "private", "rshared",
                                          "shared",   "rslave",  "slave"};
    if (mode == "ro") {
      mount["ReadOnly"] = true;
    } else if (mode == "nocopy") {
      if (mount["Type"] == "volume") mount["VolumeOptions"]["NoCopy"] = true;
    } else if (mode == "z" || mode == "Z") {
      relabel(mode, mount);
    } else if (std::ranges::find(kPropagations, mode) != kPropagations.end()) {
      if (mount["Type"] == "bind") mount["BindOptions"]["Propagation"] = mode;
    } else if (mode != "rw" && mode != "cached" && mode != "delegated" && mode != "consistent") {
      from.warn("mode " + mode + " is ignored, as in Compose; use ro, rw, nocopy, z, rslave, ...");
    }
  }
}

Json read_short_mount(const Field& from, Surroundings& around) {
  const std::string& text = from.node()->text;
  std::vector<std::string> parts;
  std::istringstream all(text);
  for (std::string part; std::getline(all, part, ':');) parts.push_back(part);
  const bool whole = !text.empty() && text.back() != ':' && parts.size() <= 3 &&
                     std::ranges::none_of(parts, &std::string::empty);
  const std::string target = !whole ? "" : parts.size() == 1 ? parts[0] : parts[1];
  if (!target.starts_with('/')) {
    from.refuse_value(whole ? "a mount: its target is not an absolute path in the container"
                            : kShortMount);
    return {};
  }
  if (parts.size() == 1) return {{"Type", "volume"}, {"Target", target}};
  const bool bind = is_path(parts[0]);
  Json mount = {{"Type", bind ? "bind" : "volume"}, {"Source", ""}, {"Target", target}};
  if (parts.size() == 3) read_modes(parts[2], from, mount);
  if (!bind) {
    name_volume(parts[0], from, around, mount);
    return mount;
  }
  mount["Source"] = absolute(parts[0], from);
  mount["BindOptions"]["CreateMountpoint"] = true;  // as Compose does for this form
  return mount;
}

void read_bind(const Field& from, Json& mount) {
  const Field source = from["source"];
  if (!source.present()) return from.refuse("a bind mount needs its source");
  mount["Source"] = absolute(source.text_or(""), source);
  const Field options = from["bind"];
  options.only({"propagation", "create_host_path", "selinux", "recursive"});
  if (auto propagation = options["propagation"].word(
          {"rprivate", "private", "rshared", "shared", "rslave", "slave"}))
    mount["BindOptions"]["Propagation"] = *propagation;
  if (options["create_host_path"].boolean().value_or(false))
    mount["BindOptions"]["CreateMountpoint"] = true;
  if (const auto mode = options["selinux"].word({"z", "Z"})) relabel(*mode, mount);
  const auto recursive = options["recursive"].word({"enabled", "disabled", "writable", "readonly"});
  if (!recursive || *recursive == "enabled") return;
  mount["BindOptions"][*recursive == "disabled"   ? "NonRecursive"
                       : *recursive == "writable" ? "ReadOnlyNonRecursive"
                                                  : "ReadOnlyForceRecursive"] = true;
  mount["BindOptions"].erase("CreateMountpoint");  // the engine does one or the other
}

/// Without a leading 0, YAML makes it decimal. `1777` and `755` are surely meant as octal, while
/// 1023 and 511 are 01777 and 0777.
std::optional<int> tmpfs_mode(std::string text) {
  if (text.starts_with("0o")) text.erase(1, 1);
  if (text.empty() || text.size() > 5 || text.find_first_not_of("0123456789") != text.npos)
    return std::nullopt;
  const bool octal = text.find_first_of("89") == text.npos && text != "1023" && text != "511";
  return std::stoi(text, nullptr, octal ? 8 : 10);
}

void read_tmpfs_options(const Field& from, Json& mount) {
  from.only({"size", "mode"});
  if (auto size = from["size"].size()) mount["TmpfsOptions"]["SizeBytes"] = *size;
  if (auto text = from["mode"].text()) {
    if (const auto mode = tmpfs_mode(*text))
      mount["TmpfsOptions"]["Mode"] = *mode;
    else
      from["mode"].refuse_value("a mode; write it octal: 1777");
  }
}

Json read_long_mount(const Field& from, Surroundings& around) {
  from.only(
      {"type", "source", "target", "read_only", "bind", "volume", "tmpfs", "image", "consistency"});
  if (from["image"].present() || from["type"].text_or("") == "image") {
    from.refuse("kith cannot mount an image; copy its files into the service's image");
    return {};
  }
  const auto type = from["type"].word({"bind", "volume", "tmpfs"});
  if (!from["type"].present()) from.refuse("a mount needs its type: bind, volume or tmpfs");
  const std::string target = from["target"].text_or("");
  if (!from["target"].present())
    from.refuse("a mount needs its target");
  else if (!target.starts_with('/'))
    from["target"].refuse_value("an absolute path in the container");
  Json mount = {{"Type", type.value_or("volume")}, {"Target", target}};
  if (from["read_only"].boolean().value_or(false)) mount["ReadOnly"] = true;
  if (!type) return mount;
  for (const char* other : {"bind", "volume", "tmpfs"})
    if (*type != other && from[other].present())
      from[other].warn("is ignored, because the mount is of type " + *type);
  if (*type == "bind") read_bind(from, mount);
  if (*type == "tmpfs") read_tmpfs_options(from["tmpfs"], mount);
  if (*type != "volume") return mount;
  const Field options = from["volume"];
  options.only({"nocopy", "subpath", "labels"});
  if (options["nocopy"].boolean().value_or(false)) mount["VolumeOptions"]["NoCopy"] = true;
  if (auto subpath = options["subpath"].text()) mount["VolumeOptions"]["Subpath"] = *subpath;
  if (auto name = from["source"].text(); name && !name->empty())
    name_volume(*name, from["source"], around, mount);
  for (const auto& [name, value] : options["labels"].texts_by_name())
    mount["VolumeOptions"]["Labels"][name] = value;
  return mount;
}

/// `/run:size=64m,mode=1777`
Json read_tmpfs(const Field& from, const std::string& text) {
  const size_t colon = text.find(':');
  Json mount = {{"Type", "tmpfs"}, {"Target", text.substr(0, colon)}};
  if (!text.starts_with('/'))
    from.refuse("\"" + text + "\" is not an absolute path in the container");
  Node options;
  options.kind = Node::Kind::kMap;
  options.place = from.place();
  const std::string written = colon == text.npos ? "" : text.substr(colon + 1);
  for (const std::string& word : split_list(written, ',')) {
    constexpr std::array kDefaults = {"rw", "noexec", "nosuid", "nodev"};
    if (std::ranges::find(kDefaults, word) != kDefaults.end()) continue;
    const size_t equals = word.find('=');
    const std::string key = word.substr(0, equals);
    if ((key != "size" && key != "mode") || word.ends_with('%')) {
      mount[kTmpfsOptions] = written;
      continue;
    }
    Node& value = options.at(key);
    value.kind = Node::Kind::kScalar;
    value.text = equals == word.npos ? "" : word.substr(equals + 1);
  }
  read_tmpfs_options(from.with(options), mount);
  return mount;
}

/// Where the container sees a secret or a config.
std::string data_path(const Json& file, bool secret) {
  return resolved(
      "./" + file["Name"].get<std::string>(),
      secret && !file["Name"].get<std::string>().starts_with('/') ? "/run/secrets" : "/", {});
}

/// A secret's or a config's file in the container.
Json read_reference(const Field& from, bool secret, Surroundings& around) {
  const char* const word = secret ? "secrets" : "configs";
  auto& declared = secret ? around.secrets : around.configs;
  std::string source;
  Json file = {{"Name", ""}, {"UID", "0"}, {"GID", "0"}, {"Mode", 0444}};
  std::string target;
  Field named = from;
  if (from.is(Node::Kind::kMap)) {
    from.only({"source", "target", "uid", "gid", "mode"});
    if (!from["source"].present())
      from.refuse("does not say which of the " + std::string(word) + " it is; add `source: ...`");
    named = from["source"];
    source = named.text_or("");
    target = from["target"].text_or("");
    for (const auto& [key, as] : {std::pair("uid", "UID"), {"gid", "GID"}})
      if (auto id = from[key].integer(0, 4294967294)) file[as] = std::to_string(*id);
    if (auto mode = from["mode"].text()) {
      const Field at = from["mode"];
      const bool octal = at.node()->quoted || mode->starts_with('0');
      const std::string digits = mode->starts_with("0o") ? mode->substr(2) : *mode;
      const bool good = !digits.empty() && digits.size() <= 5 &&
                        digits.find_first_not_of(octal ? "01234567" : "0123456789") == digits.npos;
      const int number = good ? std::stoi(digits, nullptr, octal ? 8 : 10) : -1;
      if (number < 0 || number > 0777)
        at.refuse_value("a mode from 0 to 0777; write it octal: 0440");
      else
        file["Mode"] = number;
    }
  } else {
    source = from.text_or("");
  }
  const auto found = declared.find(source);
  if (found == declared.end()) {
    if (named.present()) refuse_undeclared(named, source, word, keys_of(declared));
    return {};
  }
  use_data(found->second, around);
  const std::string fallback = secret ? source : "/" + source;
  file["Name"] = target.empty() ? fallback : target;
  if (const std::string& path = found->second.host_path; !path.empty())
    return {{"Type", "bind"},
            {"Source", path},
            {"Target", data_path(file, secret)},
            {"ReadOnly", true}};
  return {{"File", std::move(file)},
          {secret ? "SecretID" : "ConfigID", ""},
          {secret ? "SecretName" : "ConfigName", found->second.data.name}};
}

/// The mounts of one service. As in Compose, a later one replaces one at the same target.
class Mounts {
 public:
  void put(Json mount) {
    if (mount.is_null()) return;
    const auto earlier = find(mount);
    if (earlier == list_.end())
      list_.push_back(std::move(mount));
    else
      *earlier = std::move(mount);
  }
  [[nodiscard]] bool occupied(const Json& mount) { return find(mount) != list_.end(); }
  [[nodiscard]] std::vector<Json> take() { return std::move(list_); }

 private:
  static std::string target_of(const Json& mount) {
    return resolved("./" + mount["Target"].get<std::string>(), "/", {});
  }
  std::vector<Json>::iterator find(const Json& mount) {
    return std::ranges::find(list_, target_of(mount), target_of);
  }
  std::vector<Json> list_;
};

std::vector<Json> read_volumes(const Field& service, const Field& services, Surroundings& around,
                               size_t& visits_left);

/// `SERVICE[:ro]`. Named volumes and binds are shared by mounting them in both services.
void inherit_volumes(const Field& at, const Field& services, Surroundings& around,
                     size_t& visits_left, Mounts& out) {
  const std::vector<std::string> parts = split_list(at.text_or(""), ':');
  if (parts.empty() || (parts.front() == "container" && parts.size() > 1))
    return at.refuse_value("a service of this file; name the volumes in both services");
  const Field other = services[parts.front()];
  if (!other.present()) return refuse_undeclared(at, parts.front(), "services", {});
  if (visits_left == 0) return at.refuse("services take their volumes from each other");
  --visits_left;
  std::vector<Json> theirs = read_volumes(other, services, around, visits_left);
  std::erase_if(theirs, [](const Json& mount) { return mount["Type"] == "tmpfs"; });
  const auto anonymous = [](const Json& mount) { return !mount.contains("Source"); };
  if (theirs.empty() || std::ranges::any_of(theirs, anonymous))
    return at.refuse("anonymous volumes cannot be shared; give those of " + parts.front() +
                     " names");
  at.warn("shares the volumes listed under " + parts.front() +
          ", but not the VOLUMEs of its image");
  for (Json& mount : theirs) {
    if (parts.back() == "ro" && parts.size() > 1) mount["ReadOnly"] = true;
    out.put(std::move(mount));
  }
}

std::vector<Json> read_volumes(const Field& service, const Field& services, Surroundings& around,
                               size_t& visits_left) {
  Mounts mounts;
  for (const Field& one : service["volumes_from"].list())
    inherit_volumes(one, services, around, visits_left, mounts);
  for (const Field& one : service["volumes"].list()) {
    Json mount;
    if (one.is(Node::Kind::kMap))
      mount = read_long_mount(one, around);
    else if (one.is(Node::Kind::kScalar))
      mount = read_short_mount(one, around);
    else
      one.refuse_value(kShortMount);
    each_mount_template(mount, [&](const std::string& text) {
      check_swarm_template(text, one, "the mount or its volume", around);
    });
    mounts.put(std::move(mount));
  }
  return mounts.take();
}

}  // namespace

void read_mounts(const std::string& key, const Field& services, Surroundings& around, Json& spec) {
  const Field from = services[key];
  size_t visits_left = 64;  // of other services, by volumes_from
  Mounts mounts;
  for (Json& mount : read_volumes(from, services, around, visits_left))
    mounts.put(std::move(mount));
  Mounts in_memory;
  for (const std::string& text : from["tmpfs"].texts()) {
    check_swarm_template(text, from["tmpfs"], "it", around);
    in_memory.put(read_tmpfs(from["tmpfs"], text));
  }
  for (Json& mount : in_memory.take()) {
    if (mounts.occupied(mount))
      from["tmpfs"].refuse("something else is mounted at " + mount["Target"].get<std::string>() +
                           "; keep one of the two");
    mounts.put(std::move(mount));
  }
  if (const Field at = from["use_api_socket"]; at.boolean().value_or(false)) {
    constexpr const char* kSocket = "/var/run/docker.sock";
    mounts.put({{"Type", "bind"}, {"Source", kSocket}, {"Target", kSocket}});
    at.warn("mounts Docker's socket, but does not copy your registry credentials");
  }
  const bool relabelled = around.input->selinux ||
                          !around.input->without_relabel.contains(spec["Name"].get<std::string>());
  Json relabels = Json::object();
  Json tmpfs = Json::object();
  for (Json& mount : mounts.take()) {
    const std::string target = mount["Target"];
    if (mount.contains(kTmpfsOptions)) {
      tmpfs[target] = mount[kTmpfsOptions];
      continue;
    }
    // A source that must exist does not become optional for a mode that no host needs.
    const bool creates =
        mount.contains("BindOptions") && mount["BindOptions"].contains("CreateMountpoint");
    if (relabelled && mount.contains(kRelabel) && (creates || around.input->selinux)) {
      relabels[target] = mount[kRelabel];
      mount["BindOptions"]["CreateMountpoint"] = true;  // the engine relabels only such binds
    }
    mount.erase(kRelabel);
    each_mount_template(mount, [&](std::string& text) { text = spec_text(text, around); });
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"].push_back(std::move(mount));
  }
  put_json_label("io.kith.relabel", relabels, spec);
  put_json_label("io.kith.tmpfs", tmpfs, spec);
}

void read_data(const Field& from, Surroundings& around, Json& spec) {
  Json& container = spec["TaskTemplate"]["ContainerSpec"];
  for (const bool secret : {true, false}) {
    Json list = Json::array();
    for (const Field& one : from[secret ? "secrets" : "configs"].list()) {
      Json reference = read_reference(one, secret, around);
      if (reference.contains("Target")) container["Mounts"].push_back(reference);
      if (!reference.contains("File")) continue;
      const auto earlier = std::find_if(list.begin(), list.end(), [&](const Json& other) {
        return data_path(other["File"], secret) == data_path(reference["File"], secret);
      });
      if (earlier != list.end()) list.erase(earlier);
      list.push_back(std::move(reference));
    }
    sort_by(secret ? "SecretName" : "ConfigName", list);
    if (!list.empty()) container[secret ? "Secrets" : "Configs"] = std::move(list);
  }
}

}  // namespace kith::compose
