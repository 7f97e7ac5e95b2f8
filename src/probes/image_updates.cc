#include "probes/image_updates.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "base/json.h"
#include "projects/operations/stack_data.h"

namespace kith {
namespace {

ImageUse use_of_service(const ServiceDoc& service, const ClusterView& view) {
  ImageUse out{stack_of(service.spec), service.name, service.spec.image};
  for (const TaskRecord& task : view.tasks)
    if (task.service_id == service.id && task.state == TaskState::kRunning &&
        view.reaches(task.node))
      out.host = task.node;
  // `docker stack deploy` adds a digest to the name, and notes the name in the file.
  if (const std::string written =
          text_at(field(parse_json(service.spec_json).value_or(Json()), {"Labels"}),
                  "com.docker.stack.image");
      !written.empty() &&
      ImageName::parse(written).tagged() == ImageName::parse(out.image).tagged())
    out.image = written;
  const auto request = image_request_of(service.spec_json);
  if (request) out.registry_auth = request->registry_auth;
  if (request && !request->pin.pending()) out.pins = {request->pin};
  return out;
}

std::vector<ImageUse> uses_of_unit(const Project& host) {
  std::vector<ImageUse> out;
  for (const auto& [name, project] : host.unit->projects) {
    std::map<std::string, std::vector<ImagePin>> by_name;
    for (const UnitImage& image : project.images)
      by_name[image.name].push_back(image.lasting_pin());
    for (auto& [image, pins] : by_name)
      out.push_back(
          {name, {}, image, std::move(pins), host.set == nullptr ? NodeId{} : host.set->owner()});
  }
  return out;
}

/// The registry has answered, and does not have it or does not show it to this client.
bool is_refusal(const RegistryAnswer& answer) {
  return answer.status == 401 || answer.status == 403 || answer.status == 404;
}

}  // namespace

std::string_view to_string(UpdateState state) {
  constexpr std::array<std::string_view, 6> kWords = {"unchecked", "current", "newer",
                                                      "digest",    "build",   "unknown"};
  return kWords.at(static_cast<size_t>(state));
}

Result<std::vector<ImageUse>> images_in_use(const ClusterView& view,
                                            std::span<const std::string> names) {
  std::vector<ImageUse> out;
  std::set<std::string> unknown(names.begin(), names.end());
  const auto is_named = [&](const std::string& name) {
    unknown.erase(name);
    return !name.empty() && std::ranges::count(names, name) != 0;
  };
  for (const auto& [name, project] : all_projects(view)) {
    const bool whole = is_named(project.subject().name) || names.empty();
    std::vector<ImageUse> uses;
    if (project.unit != nullptr)
      uses = uses_of_unit(project);
    else
      for (const ServiceEntry* service : project.services)
        uses.push_back(use_of_service(service->doc, view));
    std::set<std::string> named_tags;
    for (const ImageUse& use : uses)
      if (is_named(use.service) && !use.project.empty())
        named_tags.insert(ImageName::parse(use.image).tagged());
    // Two versions of one image must not share a stack's data.
    if (!named_tags.empty() && !stack_data(project, name, view).any) named_tags.clear();
    for (ImageUse& use : uses) {
      if (!is_named(use.service.empty() ? use.project : use.service) && !whole &&
          !named_tags.contains(ImageName::parse(use.image).tagged()))
        continue;
      if (!ImageName::parse(use.image).digest.empty())
        use.verdict = {UpdateState::kDigest};
      else if (use.pins.empty())
        use.verdict = {UpdateState::kUnknown, "kith does not know yet which image it runs"};
      out.push_back(std::move(use));
    }
  }
  if (!unknown.empty())
    return fail(ErrorCode::kNotFound, "kith runs or protects no project or service '" +
                                          *unknown.begin() + "'. `kith status` lists them");
  return out;
}

KnownDigests::KnownDigests(const ImagePin& pin) {
  if (pin.built)
    unconfirmed = pin.digest;
  else if (!pin.digest.empty())
    pulled.insert(pin.digest);
}

void KnownDigests::add(const HostImage& copy) {
  const std::string repository = ImageName::parse(copy.pin.name).repository;
  for (const std::string& one : copy.info.digests) {
    const ImageName name = ImageName::parse(one);
    if (name.repository != repository) continue;
    if (name.digest == copy.info.id && !copy.info.pulled)
      unconfirmed = name.digest;
    else
      pulled.insert(name.digest);
  }
}

std::optional<UpdateVerdict> judge_image(const KnownDigests& known, const RegistryAnswer* tag,
                                         const RegistryAnswer* digest) {
  using enum UpdateState;
  if (known.empty()) return UpdateVerdict{kBuild};
  if (tag == nullptr) return std::nullopt;
  const auto unanswered = [&](const RegistryAnswer& answer) {
    if (known.pulled.empty() && is_refusal(answer)) return UpdateVerdict{kBuild};
    if (answer.silent) return UpdateVerdict{kUnknown, "its registry does not answer"};
    const bool wants_login = answer.status == 401 || answer.status == 403;
    return UpdateVerdict{kUnknown, answer.error + (wants_login ? ". Run `docker login`" : "")};
  };
  if (tag->digest.empty()) return unanswered(*tag);
  if (known.pulled.contains(tag->digest) || known.unconfirmed == tag->digest)
    return UpdateVerdict{kCurrent};
  if (!known.pulled.empty()) return UpdateVerdict{kNewer};
  if (digest == nullptr) return std::nullopt;
  return digest->digest.empty() ? unanswered(*digest) : UpdateVerdict{kNewer};
}

UpdateVerdict combine(const UpdateVerdict& one, const UpdateVerdict& other) {
  using enum UpdateState;
  if (one.state == kUnchecked || other.state == kUnknown) return other;
  return one.state == kUnknown || one.state == other.state ? one : UpdateVerdict{kNewer};
}

}  // namespace kith
