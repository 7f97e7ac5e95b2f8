#pragma once

// The requests that create a recorded container on another host. What was its host's becomes this
// host's, and what is its owner's stays. protected_host/provisions.h has its networks, volumes and
// tags.
//
// The host that runs a container notes which of its values are the host's: Container::of_host.
// Where the next host could not tell the owner's value from the translated one, as with a lowered
// CPU limit, the container carries both in a label. The label counts only while the container has
// the translated value, so a change by the owner ends it. A copy by an updater keeps it.

#include "protected_host/container.h"
#include "protected_host/host_traits.h"

namespace kith::protected_host {

/// A JSON object. For each setting: the owner's value as `own`, and the container's as `here`.
constexpr const char* kTranslatedLabel = "io.kith.translated";

/// Of its Docker. Zero if it is unknown.
[[nodiscard]] int major_version(const HostTraits& host);

/// Fills `of_host`, and adds the GPU that its runtime gives it to `devices`.
void note_host(Inspected& container, const HostTraits& host);

/// HostDevices::gpu_vendor of the host that has recorded it.
[[nodiscard]] std::string recorded_gpu_vendor(const Container& container);

/// Docker's description, with the image's name again if it was created with `Translation::by_id`.
[[nodiscard]] std::string with_image_name(std::string inspection);

/// What a container refers to on the host that creates it.
struct Translation {
  std::map<std::string, std::string> ids = {};  ///< of its partners, by name
  std::string image_id = {};
  std::string old_address = {};  ///< Definition::address
  bool by_id = false;            ///< its tag means another image here, and must go on doing so
  std::string manifest = {};     ///< of its image here; only the containerd store has one
};
struct CreateRequest {
  std::string body;
  /// By network. Engines before 25 take only one at the creation.
  std::map<std::string, std::string> connects;
};
[[nodiscard]] CreateRequest create_request(const Container& container, const HostTraits& host,
                                           const Translation& here);

/// An older Docker accepts a field that it does not know. The reason and the fix if the container
/// would then work differently. Otherwise empty. A health check's start interval does not count.
[[nodiscard]] std::string ignored_setting(const Container& container, const HostTraits& host);

/// Whether `twin` has the values that `create_request` would give it now.
[[nodiscard]] bool is_translation(const Container& twin, const Container& recorded,
                                  const HostTraits& host);

}  // namespace kith::protected_host
