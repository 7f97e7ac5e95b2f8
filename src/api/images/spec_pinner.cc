#include "api/images/spec_pinner.h"

#include <utility>

#include "api/registry_auth.h"
#include "base/json.h"

namespace kith {
namespace {

Json force_count(const Json& spec) {
  const Json* task = member(spec, "TaskTemplate");
  const Json* count = task == nullptr ? nullptr : member(*task, "ForceUpdate");
  return count == nullptr ? Json(0) : *count;
}

/// By JSON pointer. Clients add and drop zero values when they send a spec back.
std::map<std::string, std::string> stated_values(const std::string& spec_json) {
  const Json flat = parse_json(with_image_pin(spec_json, {})).value_or(Json()).flatten();
  std::map<std::string, std::string> out;
  for (const auto& [path, value] : flat.items()) {
    const bool zero = value.is_null() || value == false || value == 0 || value == "";
    if (!zero || path.find("/Labels/") != std::string::npos) out[path] = dump(value);
  }
  return out;
}

}  // namespace

void SpecPinner::looked_up(const std::string& image) {
  const Instant now = read_now().mono;
  std::erase_if(lookups_, [&](const auto& one) { return now - one.second > kLookupMemory; });
  if (lookups_.size() < kMaxLookups) lookups_[ImageName::parse(image).tagged()] = now;
}

bool SpecPinner::take_lookup(const std::string& image) {
  const auto lookup = lookups_.extract(ImageName::parse(image).tagged());
  return lookup && read_now().mono - lookup.mapped() <= kLookupMemory;
}

void SpecPinner::pin(std::string spec_json, std::optional<ServiceDoc> before, bool maybe_image,
                     Done done) {
  Json spec = parse_json(spec_json).value_or(Json::object());
  const std::string name = text_of(&spec["TaskTemplate"]["ContainerSpec"]["Image"]);
  const bool asked = take_lookup(name);
  const auto store = [&](const std::optional<ImagePin>& pin) {
    done(with_image_pin(std::move(spec_json), pin));
  };
  if (name.find('@') != std::string::npos) return store(std::nullopt);
  if (const Json* posted = member(spec, kImagePinField)) {
    const auto pin = image_pin_from_json(dump(*posted));
    if (pin && pin->name == name) return store(pin);
    return done(refuse(400, std::string(kImagePinField) + ": not a pin of image " + name +
                                "; leave it out, or take it from /kith/v1/images/resolve"));
  }

  using enum ImageQuery::Occasion;
  ImageQuery query{kCreate, name};
  query.always = text_of(member(spec["Labels"], "io.kith.pull")) == "always";
  query.registry_auth = registry_auth_of(spec_json);
  if (before) {
    const bool forced =
        force_count(spec) != force_count(parse_json(before->spec_json).value_or(Json()));
    const bool only_image =
        maybe_image && stated_values(spec_json) == stated_values(before->spec_json);
    if (!forced && !asked && !only_image && name == before->spec.image)
      return store(image_pin_of(before->spec_json));
    query.occasion = forced ? kForcedUpdate : kUpdate;
  }
  // A client whose lookup failed drops the digest from the name, which would restart every task.
  const bool had_digest = asked && before && before->spec.image.find('@') != std::string::npos;
  const std::string old_name = had_digest ? before->spec.image : std::string();
  query.service = std::move(before);
  resolver_.resolve(std::move(query), [spec = std::move(spec), old_name, done = std::move(done)](
                                          const Result<ResolvedImage>& image) mutable {
    if (!image) return done(tl::unexpected(to_api_error(image.error())));
    if (old_name.empty() || !image->before || image->moved())
      return done(with_image_pin(dump(spec), image->pin));
    spec["TaskTemplate"]["ContainerSpec"]["Image"] = old_name;
    done(dump(spec));
  });
}

}  // namespace kith
