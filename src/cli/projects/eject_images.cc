#include "cli/projects/eject_images.h"

#include <algorithm>

#include "base/json.h"
#include "cli/projects/stack_build.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "state/image_pin.h"

namespace kith {
namespace {

std::optional<ImageInfo> image_here(const AgentClient& agent, const std::string& reference) {
  return parse_image_info(
      agent.ask("GET", "/images/" + percent_encode(reference) + "/json").value_or(""));
}

std::optional<ImageInfo> pinned_here(const AgentClient& agent, const ImagePin& pin) {
  for (const std::string& reference : pin.references())
    if (auto image = image_here(agent, reference); image && pin.matches(*image)) return image;
  return std::nullopt;
}

/// From the first host that has it, if any does.
void copy_image_here(const AgentClient& agent, const std::string& reference) {
  const Json nodes = ask_list(agent, "/kith/v1/nodes").value_or(Json());
  std::string self;
  for (const Json& node : nodes)
    if (node["self"] == true) self = text_at(node, "id");
  for (const Json& node : nodes)
    if (node["self"] != true && node["state"] == "ready" && !image_here(agent, reference))
      (void)agent.follow(
          "/kith/v1/nodes/" + self + "/images?image=" + percent_encode(reference) +
              "&from=" + text_at(node, "id"),
          [](std::string_view) {}, "POST");
}

std::optional<ImageInfo> obtain_pinned(const AgentClient& agent, const ImagePin& pin) {
  if (auto image = pinned_here(agent, pin)) return image;
  print("Fetching image " + pin.name + "\n");
  for (const std::string& reference : {pin.fetched_tag(), pin.id}) {
    if (!reference.empty()) copy_image_here(agent, reference);
    if (auto image = pinned_here(agent, pin)) return image;
  }
  if (!pin.digest.empty())
    (void)run_pull(agent, ImageName::parse(pin.name).repository + "@" + pin.digest);
  return pinned_here(agent, pin);
}

}  // namespace

Status tag_for_compose(const AgentClient& agent, const std::string& name, const Json& pin) {
  const auto pinned = image_pin_from_json(dump(pin));
  if (!pinned || pinned->pending()) return copy_image_here(agent, name), Status{};
  const Json engine = ask_json(agent, "/info").value_or(Json());
  if (!pinned->applies_to(
          platform_text(text_at(engine, "OSType"), text_at(engine, "Architecture"))))
    return {};
  const ImageName parts = ImageName::parse(name);
  const auto tagged = image_here(agent, parts.tagged());
  if (tagged && pinned->matches(*tagged)) return {};
  const auto image = obtain_pinned(agent, *pinned);
  if (!image)
    return fail("no reachable host or registry has the version of " + name +
                " that kith runs. Pull or build that image here, and run `kith deploy`");
  // Other projects may have moved on to that one, and their data with them.
  if (tagged && tagged->created.ms > image->created.ms) {
    print_err(
        "warning: %s on this host is newer than the image that kith runs, so Compose will "
        "upgrade. To prevent that, run `docker tag %s %s`\n",
        parts.tagged().c_str(), image->id.c_str(), parts.tagged().c_str());
    return {};
  }
  print("Tagging image " + parts.tagged() + "\n");
  const auto done =
      agent.ask("POST", "/images/" + image->id + "/tag?repo=" + percent_encode(parts.repository) +
                            "&tag=" + percent_encode(parts.tag));
  return done ? Status{} : fail(done.error());
}

}  // namespace kith
