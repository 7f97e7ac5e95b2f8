#include "state/image_pin.h"

#include <algorithm>
#include <ctime>
#include <limits>
#include <utility>

#include "base/bytes.h"
#include "base/json.h"
#include "gossip/crypto.h"
#include "state/json_read.h"
#include "state/service_spec.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr std::string_view kFetchedMark = "-kith-";
constexpr size_t kKeyLength = 16;
constexpr size_t kMaxTag = 128;  // Docker's limit
constexpr size_t kMaxHash = 160;
constexpr size_t kMaxPlatform = 64;
constexpr int64_t kMaxInteger = std::numeric_limits<int64_t>::max();

bool is_hex(std::string_view text) {
  return text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

bool is_key(std::string_view text) {
  return text.size() == kKeyLength && is_hex(text);
}

/// The hexadecimal part of `algorithm:hex`, or all of a bare hash.
std::string_view hex_of(std::string_view hash) {
  return hash.substr(hash.find(':') + 1);
}

bool empty_or_hash(std::string_view text) {
  return text.empty() ||
         (text.size() <= kMaxHash && hex_of(text).size() >= kKeyLength && is_hex(hex_of(text)));
}

std::string key_of_hash(std::string_view hash) {
  return std::string(hex_of(hash).substr(0, kKeyLength));
}

/// RFC 3339. Engines print some times in their own zone. Go's zero time gives zero.
WallTime engine_time(const Value& from) {
  std::string text;
  from.read(text);
  std::tm parts{};
  const char* rest = strptime(text.c_str(), "%Y-%m-%dT%H:%M:%S", &parts);
  if (rest == nullptr || parts.tm_year < 70) return {};
  int64_t ms = static_cast<int64_t>(timegm(&parts)) * 1000;
  if (*rest == '.')
    for (int64_t scale = 100; *++rest >= '0' && *rest <= '9'; scale /= 10)
      ms += (*rest - '0') * scale;
  if (std::tm zone{}; strptime(rest, "%z", &zone) != nullptr) ms -= zone.tm_gmtoff * 1000;
  return {std::max<int64_t>(ms, 0)};
}

std::vector<std::string> texts_of(const Value& list) {
  std::vector<std::string> out;
  list.for_each([&](const Value& one) { one.read(out.emplace_back()); });
  return out;
}

/// Pins store this hash, so those of older releases must still match. Engines differ in which empty
/// fields they print, and in the fields that they add to a health check.
std::string content_of(const Value& image, bool former) {
  const Value layers = image["RootFS"]["Layers"];
  if (!layers.present()) return {};
  Json parts = {{"Layers", *layers.json()}};
  const auto add = [&](const Value& from, const char* key) {
    const Json* value = from[key].json();
    if (value != nullptr && !value->empty() && *value != "" && *value != 0) parts[key] = *value;
  };
  for (const char* key : {"Os", "Architecture"}) add(image, key);
  for (const char* key : {"Env", "Cmd", "Entrypoint", "WorkingDir", "User", "ExposedPorts",
                          "Volumes", "Labels", "StopSignal", "Shell"})
    add(image["Config"], key);
  for (const char* key : {"Test", "Interval", "Timeout", "StartPeriod", "Retries"})
    add(image["Config"]["Healthcheck"], key);
  // The classic store of Docker 29 prints the port 80 as 80/tcp.
  if (!former && parts.contains("ExposedPorts")) {
    const Json ports = std::exchange(parts["ExposedPorts"], Json::object());
    for (const auto& [port, nothing] : ports.items())
      parts["ExposedPorts"][port.find('/') == std::string::npos ? port + "/tcp" : port] = nothing;
  }
  return to_hex(keyed_hash({}, "kith image", {as_bytes(dump_sorted(parts))}));
}

std::string fetched_tag_stem(const std::string& name) {
  const ImageName parts = ImageName::parse(name);
  return parts.repository + ":" + parts.tag.substr(0, kMaxTag - kFetchedMark.size() - kKeyLength) +
         std::string(kFetchedMark);
}

Json pin_object(const ImagePin& pin) {
  Json out = Json::object();
  const auto put = [&](const char* key, const auto& value) {
    if (value != std::decay_t<decltype(value)>{}) out[key] = value;
  };
  put("Name", pin.name);
  put("Key", pin.key);
  put("Digest", pin.digest);
  put("ID", pin.id);
  put("Content", pin.content);
  put("Built", pin.built);
  put("Platform", pin.platform);
  put("Size", pin.size);
  put("Created", pin.created.ms);
  put("Resolved", pin.resolved.ms);
  if (!pin.node.none()) out["Node"] = pin.node.hex();
  put("Held", pin.held);
  put("Adopted", pin.adopted);
  return out;
}

std::optional<ImagePin> pin_from(const Json* json) {
  Fault fault;
  const Value from(json, "", fault);
  ImagePin pin;
  std::string node;
  from["Name"].read(pin.name);
  from["Key"].read(pin.key);
  from["Digest"].read(pin.digest);
  from["ID"].read(pin.id);
  from["Content"].read(pin.content);
  from["Built"].read(pin.built);
  from["Platform"].read(pin.platform);
  from["Size"].read_number(pin.size, 0, kMaxInteger);
  from["Created"].read_number(pin.created.ms, 0, kMaxInteger);
  from["Resolved"].read_number(pin.resolved.ms, 0, kMaxInteger);
  if (from["Node"].read(node)) pin.node = NodeId::from_hex(node).value_or(NodeId{});
  from["Held"].read(pin.held);
  from["Adopted"].read(pin.adopted);
  const bool valid = !fault.any() && !pin.name.empty() && (pin.pending() || is_key(pin.key)) &&
                     empty_or_hash(pin.digest) && empty_or_hash(pin.id) &&
                     empty_or_hash(pin.content) && pin.platform.size() <= kMaxPlatform;
  if (!valid) return std::nullopt;
  return pin;
}

}  // namespace

ImageName ImageName::parse(std::string_view text) {
  ImageName out{{}, "latest", {}};
  if (const size_t at = text.find('@'); at != std::string_view::npos) {
    out.digest = text.substr(at + 1);
    text = text.substr(0, at);
  }
  if (const size_t colon = text.find(':', text.rfind('/') + 1); colon != std::string_view::npos) {
    out.tag = text.substr(colon + 1);
    text = text.substr(0, colon);
  }
  for (const std::string_view hub : {"docker.io/", "index.docker.io/"})
    if (text.starts_with(hub)) text.remove_prefix(hub.size());
  constexpr std::string_view kOfficial = "library/";
  if (text.starts_with(kOfficial) && text.rfind('/') < kOfficial.size())
    text.remove_prefix(kOfficial.size());
  out.repository = text;
  return out;
}

std::optional<ImageInfo> parse_image_info(std::string_view json) {
  const std::optional<Json> parsed = parse_object(json);
  Fault ignored;
  const Value image(parsed ? &*parsed : nullptr, "", ignored);
  ImageInfo out;
  image["Id"].read(out.id);
  if (out.id.empty() || !empty_or_hash(out.id)) return std::nullopt;
  out.content = content_of(image, false);
  out.former_content = content_of(image, true);
  out.tags = texts_of(image["RepoTags"]);
  out.digests = texts_of(image["RepoDigests"]);
  const Json* pulls = image["Identity"]["Pull"].json();
  out.pulled = pulls != nullptr && !pulls->empty();
  image["Size"].read_number(out.size, 0, kMaxInteger);
  out.created = engine_time(image["Created"]);
  out.tagged = engine_time(image["Metadata"]["LastTagTime"]);
  if (const Json* paths = image["Config"]["Volumes"].json(); paths != nullptr && paths->is_object())
    for (const auto& [path, nothing] : paths->items()) out.volumes.push_back(path);
  return out;
}

bool ImagePin::matches(const ImageInfo& image) const {
  if (pending()) return false;
  // The containerd store's ID of a pulled image is its digest in the other store.
  const auto has_digest = [&](const std::string& one) {
    return one.ends_with("@" + digest) || one.ends_with("@" + id);
  };
  const auto has_key = [&](const std::string& tag) { return key_of_fetched_tag(tag) == key; };
  // A build's key is that of its content, which outlasts its ID in the containerd store.
  const auto is_content = [&](const std::string& hash) {
    return !hash.empty() && (content == hash || key == key_of_hash(hash));
  };
  return id == image.id || is_content(image.content) || is_content(image.former_content) ||
         std::ranges::any_of(image.digests, has_digest) || std::ranges::any_of(image.tags, has_key);
}

bool ImagePin::same_image(const ImagePin& other) const {
  const auto equal = [](const std::string& a, const std::string& b) {
    return !a.empty() && a == b;
  };
  return equal(key, other.key) || equal(digest, other.digest) || equal(id, other.id) ||
         equal(content, other.content);
}

std::vector<std::string> ImagePin::references() const {
  std::vector<std::string> out = {name};
  if (!digest.empty() && name.find('@') == std::string::npos) out.push_back(name + "@" + digest);
  out.push_back(fetched_tag());
  if (!id.empty()) out.push_back(id);
  if (!id.empty() && digest.empty()) out.push_back(ImageName::parse(name).repository + "@" + id);
  return out;
}

std::string ImagePin::fetched_tag() const {
  return fetched_tag_stem(name) + key;
}

std::string key_of_fetched_tag(std::string_view tag) {
  const size_t mark = tag.rfind(kFetchedMark);
  if (mark == std::string_view::npos) return {};
  const std::string_view key = tag.substr(mark + kFetchedMark.size());
  return is_key(key) ? std::string(key) : std::string();
}

std::string fetched_tag_pattern(const std::string& name) {
  return fetched_tag_stem(name) + std::string(kKeyLength, '?');
}

std::string pull_command(const std::string& name, const std::string& digest) {
  return "`docker pull " + ImageName::parse(name).repository + "@" + digest + "`";
}

std::string layer_download_command(const std::string& name, const std::string& digest) {
  return "`echo FROM " + ImageName::parse(name).repository + "@" + digest +
         " | docker buildx build -q -`";
}

ImagePin pin_to_digest(const std::string& name, const std::string& digest) {
  if (digest.empty() || !empty_or_hash(digest)) return {name};
  return {.name = name, .key = key_of_hash(digest), .digest = digest};
}

ImagePin pin_to_image(const std::string& name, const ImageInfo& image, const NodeId& node,
                      std::string platform) {
  const ImageName parts = ImageName::parse(name);
  ImagePin pin{name};
  for (const std::string& one : image.digests)
    if (const ImageName known = ImageName::parse(one); known.repository == parts.repository)
      pin = pin_to_digest(name, known.digest);
  // The containerd image store lists every image under its own ID, even one that was built here.
  pin.built = pin.pending() || (pin.digest == image.id && !image.pulled);
  if (pin.built) pin.key = key_of_hash(image.content.empty() ? image.id : image.content);
  pin.id = image.id;
  pin.content = image.content;
  pin.platform = std::move(platform);
  pin.size = image.size;
  pin.created = image.created;
  for (const std::string& tag : image.tags) {
    if (tag == parts.tagged()) pin.node = node;
    if (std::string key = key_of_fetched_tag(tag); !key.empty()) pin.key = std::move(key);
  }
  return pin;
}

std::string to_json(const ImagePin& pin) {
  return dump_sorted(pin_object(pin));
}

std::optional<ImagePin> image_pin_from_json(std::string_view json) {
  const std::optional<Json> parsed = parse_object(json);
  return parsed ? pin_from(&*parsed) : std::nullopt;
}

std::optional<ImageRequest> image_request_of(std::string_view spec_json) {
  constexpr auto kNone = std::string_view::npos;
  if (spec_json.find(kImagePinField) == kNone && spec_json.find('@') == kNone) return std::nullopt;
  const std::optional<Json> parsed = parse_object(spec_json);
  Fault ignored;
  const Value spec(parsed ? &*parsed : nullptr, "", ignored);
  std::string name;
  spec["TaskTemplate"]["ContainerSpec"]["Image"].read(name);
  ImageRequest out{pin_to_digest(name, ImageName::parse(name).digest)};
  spec[kRegistryAuthField].read(out.registry_auth);
  if (!out.pin.pending()) return out;
  std::optional<ImagePin> stored = pin_from(spec[kImagePinField].json());
  if (!stored || stored->name != name) return std::nullopt;
  out.pin = std::move(*stored);
  std::string policy;
  out.always = spec["Labels"]["io.kith.pull"].read(policy) && policy == "always";
  return out;
}

std::optional<ImagePin> image_pin_of(std::string_view spec_json) {
  std::optional<ImageRequest> request = image_request_of(spec_json);
  if (!request) return std::nullopt;
  return std::move(request->pin);
}

std::string with_image_pin(std::string spec_json, const std::optional<ImagePin>& pin) {
  std::optional<Json> spec = parse_object(spec_json);
  if (!spec) return spec_json;
  Fault ignored;
  // Readers match keys in any letter case.
  bool had = false;
  while (const Json* field = Value(&*spec, "", ignored)[kImagePinField].json()) {
    auto at = spec->begin();
    while (&*at != field) ++at;
    spec->erase(at);
    had = true;
  }
  if (pin) (*spec)[std::string(kImagePinField)] = pin_object(*pin);
  return pin || had ? dump_sorted(*spec) : spec_json;
}

}  // namespace kith
