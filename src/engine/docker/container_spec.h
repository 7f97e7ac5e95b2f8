#pragma once

#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "base/result.h"
#include "engine/api_version.h"
#include "engine/docker/task_files.h"
#include "engine/host.h"

namespace kith {

constexpr std::string_view kTaskLabel = "io.kith.task";
constexpr std::string_view kServiceLabel = "io.kith.service";
constexpr std::string_view kSlotLabel = "io.kith.slot";  ///< index, or node id in hex
constexpr std::string_view kServiceIdLabel = "io.kith.service_id";
constexpr std::string_view kGenerationLabel = "io.kith.generation";
constexpr std::string_view kTermLabel = "io.kith.term";
constexpr std::string_view kMovedLabel = "io.kith.moved";
/// The generic resources that the task was given: a list in JSON. None if it asked for none.
constexpr std::string_view kGenericLabel = "io.kith.generic";
/// The image as the spec names it, on a container that was created from a pinned image.
constexpr std::string_view kImageNameLabel = "io.kith.image";
/// Of the service: `always` pulls before each start; otherwise only an absent image is pulled.
constexpr std::string_view kPullLabel = "io.kith.pull";

/// An older engine creates a container on one network. This adds another before the start.
struct NetworkConnect {
  std::string network;   ///< the engine's name
  std::string endpoint;  ///< JSON: the EndpointConfig
};

struct ContainerSpec {
  std::string image;
  std::string reference;  ///< the engine's name for the image; `body` has it too
  bool pull_always = false;
  std::string registry_auth;  ///< for a pull; empty for none
  std::string body;           ///< of POST /containers/create
  std::vector<NetworkConnect> connects;
  bool one_off = false;      ///< its client starts it
  bool sole_writer = false;  ///< it does not start beside a second instance: see instances.h
  std::vector<std::string> excluded = {};  ///< the sources that its protection leaves out
  bool copied = false;                     ///< copy rounds freeze it
};

/// Docker's ServiceSpec, in Docker's spelling of keys, as a container of this task: Swarm's mapping
/// and templates, its labels beside ours, never a restart policy of the engine's own.
/// `files` are mounted, for reading; the `given` resources are told in variables and a label.
[[nodiscard]] Result<ContainerSpec> container_spec(const StartTask& task,
                                                   const std::vector<PlacedFile>& files = {},
                                                   const GenericResources& given = {},
                                                   ApiVersion api = kOldestApi);
/// Only the fields about the image.
[[nodiscard]] ContainerSpec image_spec(const std::string& spec_json);
/// A health probe fails if it begins during the freeze of a copy round. This raises the retries of
/// the spec, or else of the inspected image, so that one round cannot make it unhealthy.
void tolerate_copy_rounds(ContainerSpec& spec, const Json& image);
/// Creates the container from `reference` instead of the spec's image name.
void use_image(ContainerSpec& spec, std::string reference);

}  // namespace kith
