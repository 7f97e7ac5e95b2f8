// DockerApi: the digest to which a client pins the image of a service.
//
// An image that was built or loaded on this host gets no digest, so that the service runs it and
// not the registry's image of the same tag. A pulled image gets the registry's current digest. If
// the registry does not answer soon, the tag is resolved when the spec is posted.
// With `?registry=1`, another agent gets the engine's own answer.

#include "api/docker/docker_api.h"
#include "base/json.h"

namespace kith {
namespace {

constexpr const char* kNoDigest =
    R"({"Descriptor":{"MediaType":"","Digest":"","Size":0},"Platforms":[]})";

bool succeeded(const Result<HttpResponse>& answer) {
  return answer && answer->status == 200;
}

/// Empty if the inspection shows that the image was pulled. Otherwise `repository@digest`, which
/// the registry knows only if the image came from it. The containerd image store lists every
/// tagged image in RepoDigests, under the image's own id, so that list proves nothing there.
std::string reference_to_confirm(const Json& inspected, const Json& digests,
                                 const std::string& image) {
  const Json* identity = member(inspected, "Identity");
  const Json* pulls = identity == nullptr ? nullptr : member(*identity, "Pull");
  if ((pulls != nullptr && !pulls->empty()) || image.find('@') != std::string::npos) return {};
  const std::string suffix = "@" + text_of(member(inspected, "Id"));
  if (!text_of(&digests.front()).ends_with(suffix)) return {};
  const size_t tag = image.find(':', image.rfind('/') + 1);
  return image.substr(0, tag) + suffix;
}

std::string encode_path(std::string_view reference) {
  std::string out;
  for (const char& c : reference) out += c == '/' ? "/" : percent_encode({&c, 1});
  return out;
}

}  // namespace

void DockerApi::distribution(const Call& call) {
  if (call.path.size() < 3 || call.path.back() != "json" || call.query("registry") == "1")
    return forward(call.exchange);
  std::string image = call.path[1];
  for (size_t i = 2; i + 1 < call.path.size(); ++i) image += "/" + call.path[i];
  images_.looked_up(image);
  engine_.ask("/images/" + encode_path(image) + "/json",
              [this, image, exchange = call.exchange](const Result<HttpResponse>& answer) {
                if (!succeeded(answer)) return forward(exchange);
                const Json local = parse_json(answer->body).value_or(Json());
                const Json* digests = member(local, "RepoDigests");
                if (digests == nullptr || digests->empty()) return reply(exchange, 200, kNoDigest);
                pin_image(exchange, image, reference_to_confirm(local, *digests, image));
              });
}

/// Answers with the registry's digest of `image`, provided that it also has `confirm`, if given.
void DockerApi::pin_image(const ExchangePtr& exchange, const std::string& image,
                          const std::string& confirm) {
  HttpHeaders login;
  if (const auto auth = exchange->request().headers.get("X-Registry-Auth"); !auth.empty())
    login.set("X-Registry-Auth", auth);
  engine_.ask(
      "/distribution/" + encode_path(confirm.empty() ? image : confirm) + "/json",
      [this, exchange, image, last = confirm.empty()](const Result<HttpResponse>& known) {
        if (!succeeded(known)) return reply(exchange, 200, kNoDigest);
        if (last) return reply(exchange, 200, known->body);
        pin_image(exchange, image, {});
      },
      std::move(login));
}

}  // namespace kith
