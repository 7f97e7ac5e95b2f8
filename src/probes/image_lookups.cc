#include "probes/image_lookups.h"

#include <utility>

#include "base/json.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr size_t kMaxAnswer = size_t{4} << 20;

std::string path_of(std::string_view reference) {
  std::string out;
  for (const char& c : reference) out += c == '/' ? "/" : percent_encode({&c, 1});
  return out;
}

Json json_of(const Result<HttpResponse>& answer) {
  return answer && answer->status == 200 ? parse_json(answer->body).value_or(Json()) : Json();
}

}  // namespace

void ImageLookups::get(const NodeEntry& node, std::string target, const std::string& registry_auth,
                       std::function<void(const Result<HttpResponse>&)> done) {
  HttpClient client = node.self
                          ? HttpClient(loop_, StreamAddress::local(cluster_.engine_socket()))
                          : HttpClient(loop_, "node " + node.view.name,
                                       [this, id = node.view.id] { return cluster_.reach(id); });
  HttpRequest request{"GET", std::move(target), {{"Host", "docker"}}, {}};
  if (!registry_auth.empty()) request.headers.add("X-Registry-Auth", registry_auth);
  calls_.push_back(client.request(std::move(request),
                                  {.timeout = kPatience, .max_body = kMaxAnswer}, std::move(done)));
}

void ImageLookups::inspect(const NodeEntry& node, const std::string& reference, Found found) {
  const EngineInfo& engine = node.view.engine;
  get(node, "/images/" + path_of(reference) + "/json", {},
      [this, self = node.self, id = node.view.id,
       platform = platform_text(engine.os, engine.architecture),
       found = std::move(found)](const Result<HttpResponse>& answer) {
        if (self && (!answer || answer->status >= 500))
          own_fault_ = answer ? message_in(answer->body) : answer.error().message;
        auto info = answer && answer->status == 200 ? parse_image_info(answer->body) : std::nullopt;
        if (!info) return found(std::nullopt);
        found(HostImage{pin_to_image(name_, *info, id, platform), std::move(*info)});
      });
}

void ImageLookups::find_any(const NodeEntry& node, const Found& found) {
  const auto inspect_newest = [this, node, found](const Result<HttpResponse>& answer) {
    const Json list = json_of(answer);  // newest first
    const std::string id = list.is_array() && !list.empty() ? text_of(member(list[0], "Id")) : "";
    if (id.empty()) return found(std::nullopt);
    inspect(node, id, found);
  };
  inspect(node, name_, [this, node, found, inspect_newest](std::optional<HostImage> tagged) {
    if (tagged) return found(std::move(tagged));
    const Json filters = {{"reference", Json::array({fetched_tag_pattern(name_)})}};
    get(node, "/images/json?filters=" + percent_encode(dump(filters)), {}, inspect_newest);
  });
}

void ImageLookups::image_of_container(const NodeEntry& node, const std::string& container,
                                      const Found& found) {
  get(node, "/containers/" + percent_encode(container) + "/json", {},
      [this, node, found](const Result<HttpResponse>& answer) {
        const std::string id = text_of(member(json_of(answer), "Image"));
        if (id.empty()) return found(std::nullopt);
        inspect(node, id, found);
      });
}

void ImageLookups::ask_registry(const NodeEntry& node, const std::string& reference,
                                const std::string& registry_auth,
                                std::function<void(RegistryAnswer)> done) {
  // Another agent's own route would answer for its local image instead of the registry.
  const std::string target =
      "/distribution/" + path_of(reference) + "/json" + (node.self ? "" : "?registry=1");
  get(node, target, registry_auth,
      [begun = read_now().mono, done = std::move(done)](const Result<HttpResponse>& answer) {
        const Json known = json_of(answer);
        RegistryAnswer out;
        if (const Json* descriptor = member(known, "Descriptor"))
          out.digest = text_of(member(*descriptor, "digest"));
        if (const Json* platforms = member(known, "Platforms")) out.platforms = dump(*platforms);
        if (out.digest.empty())
          out.error = answer ? message_in(answer->body) : answer.error().message;
        out.status = answer ? answer->status : 0;
        out.silent = !answer && read_now().mono - begun >= kPatience;
        done(std::move(out));
      });
}

}  // namespace kith
