#include "api/images/resolve_api.h"

#include <utility>

#include "api/exchange.h"
#include "api/filters.h"
#include "api/lookup.h"
#include "api/registry_auth.h"
#include "api/validate/image_reference.h"
#include "base/json.h"

namespace kith {
namespace {

Answer<ImageQuery> image_query_of(const HttpRequestHead& request, const Cluster& cluster) {
  const auto parameter = [&](std::string_view key) {
    const std::string* value = request.query_value(key);
    return value == nullptr ? std::string() : *value;
  };
  ImageQuery query{ImageQuery::Occasion::kDeploy, parameter("image")};
  if (!valid_image_reference(query.name))
    return refuse(400, "image: \"" + query.name + "\" is not a valid repository/tag");
  const auto login = registry_auth_in(request.headers.get("X-Registry-Auth"));
  if (!login) return tl::unexpected(login.error());
  query.login = *login;
  if (const std::string id = parameter("service"); !id.empty()) {
    const auto services = cluster.services_matching(id);
    const auto service = find_service(services, id);
    if (!service) return tl::unexpected(service.error());
    query.service = (*service)->doc;
    query.registry_auth = registry_auth_of((*service)->doc.spec_json);
  }
  if (docker_bool(parameter("with_registry_auth")) && !login->empty()) query.registry_auth = *login;
  query.always = parameter("pull") == "always";
  query.ask_registry = parameter("registry") != "0";
  query.cached = parameter("registry") == "cached";
  return query;
}

Json pin_json(const std::optional<ImagePin>& pin) {
  return pin ? parse_json(to_json(*pin)).value_or(Json()) : Json();
}

Json resolution_json(const ResolvedImage& image) {
  Json out = {{"pin", pin_json(image.pin)},
              {"before", pin_json(image.before)},
              {"moved", image.moved()},
              {"unpinned", image.unpinned},
              {"pull_first", image.pull_first},
              {"volumes", image.volumes ? Json(*image.volumes) : Json()},
              {"registry", nullptr}};
  if (!image.registry) return out;
  // The registry's image of a local build's name has nothing to do with it.
  const bool built = image.pin && image.pin->built;
  out["registry"] = {
      {"digest", image.registry->digest},
      {"platforms", built ? Json() : parse_json(image.registry->platforms).value_or(Json())},
      {"error", image.registry->error},
      {"needs_login", image.registry->needs_login},
      {"silent", image.registry->silent}};
  if (image.registry->age)
    out["registry"]["age_s"] = *image.registry->age / std::chrono::seconds(1);
  return out;
}

}  // namespace

void answer_resolve(const ExchangePtr& exchange, Cluster& cluster, ImageResolver& resolver) {
  auto query = image_query_of(exchange->request(), cluster);
  if (!query) return refuse_with(exchange, query.error());
  resolver.resolve(std::move(*query), [exchange](const Result<ResolvedImage>& resolved) {
    if (!resolved) return refuse_with(exchange, resolved.error());
    exchange->send_json(200, dump(resolution_json(*resolved)));
  });
}

}  // namespace kith
