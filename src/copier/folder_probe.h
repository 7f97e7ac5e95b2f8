#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <tuple>

#include "base/result.h"

namespace kith::copier {

/// The mounts that have passed one job's probes, by device and mount ID.
using ProbedMounts = std::set<std::tuple<uint32_t, uint32_t, uint64_t>>;

/// kInvalid if the disk of that folder or file has failed, or is read-only; kTooLarge if it is
/// full. A call blocks while the disk hangs, and later calls for that path then report it. `name`
/// is for the message. A mount in `passed` is only asked for the room that the folder has.
[[nodiscard]] Status probe_folder(const std::string& path, const std::string& name,
                                  ProbedMounts* passed = nullptr);

}  // namespace kith::copier
