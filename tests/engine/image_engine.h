#pragma once

#include <algorithm>
#include <cstdio>
#include <map>
#include <string>
#include <vector>
#include "base/json.h"

#include "../io/fixture.h"
#include "state/image_pin.h"

namespace kith::test {

inline std::string sha(char digit) {
  return "sha256:" + std::string(64, digit);
}

inline std::string tar_member(const std::string& name, const std::string& data) {
  std::string header(512, '\0');
  header.replace(0, name.size(), name);
  std::snprintf(&header[124], 12, "%011o", static_cast<unsigned>(data.size()));
  return header + data + std::string((512 - data.size() % 512) % 512, '\0');
}

/// As `docker save` writes it. Its first file, from byte 512 on, is `config`.
inline std::string image_archive(const std::string& config, bool with_layer = true,
                                 size_t layer_size = 10) {
  return tar_member("config", config + '\0') +
         (with_layer ? tar_member("layer", std::string(layer_size, 'x')) : "") +
         tar_member("manifest.json", R"([{"Config":"config","Layers":["layer"]}])") +
         std::string(1024, '\0');
}

/// An image whose ID and layer consist of one digit.
struct FakeImage {
  char digit = '1';
  std::vector<std::string> tags = {};
  std::vector<std::string> digests = {};
  std::string created = "2020-01-01T00:00:00Z";
  std::string id = sha(digit);
  uint64_t size = 1000;
  std::string tagged = {};
  /// What the containerd store has of it. Docker 28 shows the layers only of a whole one.
  enum class Stored { kWhole, kUnpacked, kIndexOnly } stored = Stored::kWhole;

  [[nodiscard]] Json inspection() const {
    if (stored != Stored::kWhole) return {{"Id", id}, {"RepoTags", tags}, {"RepoDigests", digests}};
    return {{"Id", id},
            {"RepoTags", tags},
            {"RepoDigests", digests},
            {"Created", created},
            {"Size", size},
            {"Metadata", {{"LastTagTime", tagged}}},
            {"RootFS", {{"Layers", {sha(digit)}}}},
            {"Config", {{"Volumes", {{"/data", Json::object()}}}}}};
  }
  [[nodiscard]] ImageInfo info() const { return parse_image_info(inspection().dump()).value(); }
  [[nodiscard]] bool has_name(const std::string& name) const {
    const ImageName parts = ImageName::parse(name);
    if (parts.digest.empty()) return name == id || std::ranges::count(tags, parts.tagged()) != 0;
    return std::ranges::count(digests, parts.repository + "@" + parts.digest) != 0;
  }
};

/// The image routes of an engine, and the registry behind it.
class ImageEngine {
 public:
  ImageEngine(Loop& loop, const std::string& path)
      : loop_(loop),
        server_(loop, [this](const ExchangePtr& exchange) { answer(exchange); }),
        listener_(listen(loop, StreamAddress::local(path),
                         [this](ByteStream stream) { serve(std::move(stream)); })) {}

  std::vector<FakeImage> images;
  std::vector<FakeImage> registry;
  std::map<std::string, std::string> containers;  ///< image IDs by container
  std::string password;                           ///< the X-Registry-Auth that the registry wants
  bool registry_silent = false;
  bool rate_limited = false;  ///< the registry names digests, but refuses pulls
  bool broken = false;
  bool full = false;      ///< a load stores the image, but cannot unpack it
  std::string loaded_id;  ///< what it calls a loaded image, if not what the sender did
  std::vector<std::string> asked;

  void serve(ByteStream stream) { server_.serve(std::move(stream)); }
  [[nodiscard]] Result<ByteStream> reach() {
    auto ends = stream_pair(loop_);
    if (!ends) return fail(ends.error());
    serve(std::move(ends->second));
    return std::move(ends->first);
  }
  [[nodiscard]] FakeImage* find(const std::string& name) { return find_in(images, name); }
  [[nodiscard]] size_t count(const std::string& part) const {
    return static_cast<size_t>(std::ranges::count_if(
        asked, [&](const std::string& line) { return line.find(part) != std::string::npos; }));
  }

 private:
  using Reply = Json;

  static FakeImage* find_in(std::vector<FakeImage>& all, const std::string& name) {
    const auto at = std::ranges::find_if(all, [&](const auto& one) { return one.has_name(name); });
    return at == all.end() ? nullptr : &*at;
  }

  void answer(const ExchangePtr& exchange) {
    const HttpRequestHead& request = exchange->request();
    const std::string& path = request.path;
    asked.push_back(request.method + " " + percent_decode(request.target));
    const auto between = [&](size_t from, size_t rest) {
      return path.substr(from, path.size() - from - rest);
    };
    if (broken) return exchange->send_error(500, "the engine is unwell");
    if (path == "/events") return held_.push_back(exchange);
    if (path == "/images/create" && rate_limited) return exchange->send_error(429, "slow down");
    if (path == "/images/create") return use_registry(exchange, *request.query_value("fromImage"));
    if (path.starts_with("/distribution/")) return use_registry(exchange, between(14, 5));
    if (path == "/images/load") return load(exchange);
    if (path == "/images/get") {
      const FakeImage& image = *find(*request.query_value("names"));
      const bool whole = image.stored == FakeImage::Stored::kWhole;
      return exchange->send(200, {}, image_archive(image.inspection().dump(), whole));
    }
    if (path.ends_with("/history"))
      return find(between(8, 8))->stored == FakeImage::Stored::kIndexOnly
                 ? exchange->send_error(404, "failed to read config content")
                 : exchange->send_json(200, "[]");
    if (path == "/images/json" || path == "/containers/json") return list(exchange);
    if (path.starts_with("/containers/") && containers.contains(between(12, 5)))
      return exchange->send_json(200, Reply{{"Image", containers[between(12, 5)]}}.dump());
    const bool tags = path.ends_with("/tag");
    const bool removes = request.method == "DELETE";
    const std::string name = between(8, tags ? 4 : removes ? 0 : 5);
    FakeImage* image = find(name);
    if (image == nullptr) return exchange->send_error(404, "No such image: " + name);
    if (tags)
      image->tags.push_back(*request.query_value("repo") + ":" + *request.query_value("tag"));
    if (removes) std::erase(image->tags, name);
    exchange->send_json(200, image->inspection().dump());
    if (removes) std::erase_if(images, [&](const FakeImage& one) { return one.id == name; });
  }

  void list(const ExchangePtr& exchange) {
    Reply out = Reply::array();
    const bool filtered = exchange->request().query_value("filters") != nullptr;
    if (exchange->request().path == "/containers/json")
      for (const auto& [container, id] : containers) out.push_back({{"ImageID", id}});
    else
      for (const FakeImage& image : images)
        if (!filtered || (!image.tags.empty() && !key_of_fetched_tag(image.tags[0]).empty()))
          out.push_back(image.inspection());
    exchange->send_json(200, out.dump());
  }

  void use_registry(const ExchangePtr& exchange, const std::string& name) {
    if (registry_silent) return held_.push_back(exchange);
    if (exchange->request().headers.get("X-Registry-Auth") != password)
      return exchange->send_error(401, "no basic auth credentials");
    const FakeImage* image = find_in(registry, name);
    if (image == nullptr) return exchange->send_error(404, "manifest unknown");
    if (exchange->request().method == "POST") images.emplace_back(*image).tags.clear();
    const Reply known = {{"Descriptor", {{"digest", ImageName::parse(image->digests[0]).digest}}},
                         {"Platforms", {{{"os", "linux"}, {"architecture", "amd64"}}}}};
    exchange->send_json(200, known.dump());
  }

  void load(const ExchangePtr& exchange) {
    exchange->collect(1 << 20, [this, exchange](const Bytes& archive) {
      const Reply sent = Reply::parse(std::string(as_text(archive).substr(512)).c_str());
      FakeImage& image =
          images.emplace_back(FakeImage{sent["RootFS"]["Layers"][0].get<std::string>().back()});
      image.created = sent["Created"];
      image.id = loaded_id.empty() ? sent["Id"].get<std::string>() : loaded_id;
      std::string said = Reply{{"stream", "Loaded image ID: " + image.id + "\n"}}.dump() + "\r\n";
      if (full) said += Reply{{"stream", "Error unpacking image: no space left\n"}}.dump();
      exchange->send_json(200, said);
    });
  }

  Loop& loop_;
  HttpServer server_;
  Listener listener_;
  std::vector<ExchangePtr> held_;
};

}  // namespace kith::test
