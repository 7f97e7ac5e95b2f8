#pragma once

// No container runs on the volumes of a project that is left, so a prune would delete them. Docker
// refuses to delete a volume whose `_data` leads out of its folder of volumes. Their files
// therefore lie in `kith-left`, behind a link that Docker and the copier follow.

#include "copier/copy_host.h"

namespace kith::copier {

/// Does that to the primary copies in CopyOrders::left, and undoes it for all others.
[[nodiscard]] Status shelter_left_volumes(CopyHost& host);

/// Makes it an ordinary volume again, if it is sheltered. That must come before any rename of it.
[[nodiscard]] Status unshelter(const std::string& docker_root, const StorageItem& item);
[[nodiscard]] Items sheltered_volumes(const std::string& docker_root);

}  // namespace kith::copier
