#include "cli/projects/stack_images.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "base/size_text.h"
#include "cli/image_platforms.h"
#include "cli/registry_login.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr const char* kPinField = "KithImage";

std::string image_in(const Json& spec) {
  return text_of(&field(spec, {"TaskTemplate", "ContainerSpec", "Image"}));
}

bool has_digest(const std::string& image) {
  return image.find('@') != std::string::npos;
}

/// What the file says goes first. Where no registry answers, the platforms stay as they are.
void add_platforms(const Json& now, const Json& answer, bool same_name, Json& spec) {
  if (!field(spec, {"TaskTemplate", "Placement", "Platforms"}).empty()) return;
  const Json& before = field(now, {"Spec", "TaskTemplate", "Placement", "Platforms"});
  const Json asked = ImagePlatforms::of(field(answer, {"registry", "platforms"}));
  const bool keeps = same_name && (asked.empty() || has_digest(image_in(spec)) ||
                                   ImagePlatforms::alike(before, asked));
  const Json& platforms = keeps ? before : asked;
  if (!platforms.empty()) spec["TaskTemplate"]["Placement"]["Platforms"] = platforms;
}

/// Why a deploy leaves a service on its image although the user may expect a newer one.
std::string why_kept(const std::string& image, const Json& answer) {
  const Json& pin = field(answer, {"pin"});
  const Json& registry = field(answer, {"registry"});
  if (pin.is_null() || registry.is_null() || field(pin, {"Built"}) == true) return {};
  const bool answered = !text_of(member(registry, "digest")).empty();
  const bool held = field(pin, {"Held"}) == true;
  if (answered ? held
               : field(registry, {"needs_login"}) == true && field(answer, {"pull_first"}) != true)
    return "the registry has another " + image + " than the one that this service runs; to " +
           "update, run `docker pull " + image + "` on the host that first deployed it, then " +
           "deploy again";
  if (!answered && !held && field(registry, {"needs_login"}) != true)
    return "cannot check whether " + image +
           " has changed, so the service keeps its image: " + text_of(member(registry, "error"));
  return {};
}

}  // namespace

Result<Json> StackImages::ask(const std::string& image, const Change& change) {
  std::string target = "/kith/v1/images/resolve?image=" + percent_encode(image);
  if (!change.id.empty()) target += "&service=" + percent_encode(change.id);
  if (field(change.body, {"Labels", "io.kith.pull"}) == "always") target += "&pull=always";
  if (options_.with_registry_auth) target += "&with_registry_auth=1";
  if (const auto known = asked_.find(target); known != asked_.end()) return known->second;
  const auto login = registry_login(image);
  std::string registry = options_.cached_tags ? "&registry=cached" : "";
  if (silent_ || change.service->only_built) registry = "&registry=0";
  const auto body =
      agent_.ask("POST", target + registry, {}, AgentClient::kPatience, login ? *login : "");
  if (!body) {
    // A bad name is reported by the check of the whole stack.
    if (body.error().message.ends_with("repository/tag")) return Json();
    return fail(body.error());
  }
  const Json& answer = asked_[target] = parse_json(*body).value_or(Json());
  if (field(answer, {"registry", "silent"}) == true) silent_ = true;
  return answer;
}

Status StackImages::resolve(const Json& now, Change& change) {
  // `docker stack deploy` adds the digest to the name. It stays until the tag moves.
  const std::string in_file = image_in(change.service->spec);
  const std::string deployed = image_in(change.body);
  const std::string bare = deployed.substr(0, deployed.find('@'));
  const bool by_client = !has_digest(in_file) && has_digest(deployed) &&
                         (bare == in_file || bare == in_file + ":latest");
  auto answer = ask(by_client ? in_file : deployed, change);
  if (!answer) return fail(answer.error());
  if (by_client && field(*answer, {"moved"}) == true)
    change.body["TaskTemplate"]["ContainerSpec"]["Image"] = in_file;
  const bool same_name = !now.is_null() && field(now, {"Spec", "Labels", compose::kImageLabel}) ==
                                               field(change.body, {"Labels", compose::kImageLabel});
  add_platforms(now, *answer, same_name, change.body);
  if (const Json& volumes = field(*answer, {"volumes"}); volumes.is_array()) {
    std::vector<std::string>& paths = change.image_volumes.emplace();
    for (const Json& path : volumes) paths.push_back(text_of(&path));
  }
  answers_[change.name] = std::move(*answer);
  return {};
}

void StackImages::finish(StackPlan& plan) const {
  int64_t oldest_s = -1;
  for (const auto& [service, answer] : answers_)
    if (const Json& age = field(answer, {"registry", "age_s"}); age.is_number())
      oldest_s = std::max(oldest_s, age.get<int64_t>());
  if (oldest_s >= 0)
    plan.warnings.push_back(
        "tags on Docker Hub were last checked up to " +
        span_text(std::chrono::seconds(oldest_s + 1)) +
        " ago, because each check counts as a pull; `kith deploy --dry-run` checks them now");
  for (Change& change : plan.changes) {
    const auto found = answers_.find(change.name);
    if (change.service == nullptr || found == answers_.end()) continue;
    const Json& answer = found->second;
    const Json& pin = field(answer, {"pin"});
    const std::string image = image_in(change.body);
    if (field(answer, {"pull_first"}) == true) plan.pulls.insert(image);
    if (pin.is_null() || has_digest(image)) continue;
    change.body[kPinField] = pin;
    if (change.kind == ChangeKind::kCreate) continue;
    if (field(answer, {"moved"}) == true) {
      change.kind = ChangeKind::kUpdate;
      change.lines.push_back("  image " + image + ": " +
                             text_of(&field(answer, {"before", "Key"})) + " -> " +
                             text_of(member(pin, "Key")));
      continue;
    }
    if (field(answer, {"before"}).is_null()) continue;
    if (const std::string why = why_kept(image, answer); !why.empty())
      plan.warnings.push_back(change.at + ": " + why);
    // Any update would run a job again.
    const bool job = !field(change.body, {"Mode", "ReplicatedJob"}).is_null() ||
                     !field(change.body, {"Mode", "GlobalJob"}).is_null();
    if (field(answer, {"unpinned"}) == true && (change.kind == ChangeKind::kUpdate || !job)) {
      change.kind = ChangeKind::kUpdate;
      change.lines.push_back("  image " + image +
                             ": pinned to the one that runs, without a restart");
    }
  }
}

}  // namespace kith
