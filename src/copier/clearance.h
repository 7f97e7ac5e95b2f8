#pragma once

#include <optional>
#include <string>
#include <vector>

#include "state/in_place.h"

namespace kith::copier {

/// A longer wait for a clearance is an error.
constexpr Duration kClearanceComes = std::chrono::seconds(20);
constexpr Duration kClearancePoll = std::chrono::milliseconds(100);

/// A capture may have the definitions among `items` if this succeeds with the same value before and
/// after its instant. Otherwise a container that they lack may have written to the data.
/// `peer`: the host that gets the capture; nothing for a snapshot.
[[nodiscard]] Result<std::vector<uint64_t>> read_clearances(const std::vector<StorageItem>& items,
                                                            const std::optional<NodeId>& peer);
/// That answer can change only with the stamp of one of these.
[[nodiscard]] std::vector<std::string> clearance_files(const std::vector<StorageItem>& items);

}  // namespace kith::copier
