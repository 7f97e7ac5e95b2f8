#include "api/images/image_fetches.h"

#include "api/exchange.h"
#include "api/lookup.h"
#include "api/registry_auth.h"
#include "base/json.h"
#include "snapshots/restic/restore_download.h"

namespace kith {

struct ImageFetches::Fetch {
  ImageEngines engines;
  std::unique_ptr<ImageSupply> supply = {};
  HttpCall inspection = {};
};

ImageFetches::ImageFetches(Loop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster) {}

ImageFetches::~ImageFetches() = default;

void ImageFetches::handle(const ExchangePtr& exchange) {
  constexpr size_t kMaxPinBytes = 8192;
  exchange->collect(kMaxPinBytes, guard_([this, exchange](const Bytes& body) {
                      const std::string id = query_of(exchange, "service");
                      const auto services = cluster_.services_matching(id);
                      const auto service = find_service(services, id);
                      const auto pin = image_pin_from_json(as_text(body));
                      if (!service) return refuse_with(exchange, service.error());
                      if (!pin || pin->pending())
                        return exchange->send_error(400, "the body is no pin of an image");
                      if (fetches_.size() >= kMaxFetches)
                        return exchange->send_error(503, "too many images are being fetched");
                      begin(exchange, {*pin, registry_auth_of((*service)->doc.spec_json)});
                    }));
}

void ImageFetches::begin(const ExchangePtr& exchange, const ImageRequest& request) {
  const auto at = fetches_.insert(fetches_.end(), Fetch{image_engines(loop_, cluster_)});
  const auto end = [this, at, exchange, name = request.pin.name](const Result<std::string>& shown) {
    const auto image = shown ? parse_image_info(*shown) : std::nullopt;
    if (image)
      exchange->send_json(200, dump({{"created_ms", image->created.ms}}));
    else
      exchange->send_error(500, cluster_.status().node_name + " cannot get " + name +
                                    (shown ? "" : ": " + shown.error().message));
    loop_.post(guard_([this, at] { fetches_.erase(at); }));
  };
  at->supply = std::make_unique<ImageSupply>(
      at->engines, request, [](const std::string&, bool) {},
      [at, end](const Result<std::string>& reference) {
        if (!reference) return end(reference);
        at->inspection =
            at->engines.ask("GET", "/images/" + *reference + "/json",
                            [end](const Result<HttpResponse>& got) { end(body_or_error(got)); });
      });
}

}  // namespace kith
