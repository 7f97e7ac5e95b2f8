#pragma once

// Where a standby copy lies, and what must hold before it can take the place of the data.

#include "copier/copy_host.h"

namespace kith::copier {

/// kInvalid: the copy is gone, or belongs in another place.
[[nodiscard]] Status check_installable(const CopyHost& host, const StorageItem& item,
                                       const Copy& copy);

/// The part of that which needs no answer from Docker.
[[nodiscard]] Status check_destination(const Places& places, const StorageItem& item,
                                       const Copy& copy);
/// Fails if one of the containers has the item mounted.
[[nodiscard]] Status check_users(const std::vector<Engine::Container>& running,
                                 const StorageItem& item, const std::string& path, Readers readers);
/// The same, by Places::is_used_by.
[[nodiscard]] Status check_users(const Places& places, std::vector<Engine::Container> running,
                                 const StorageItem& item, const std::string& path, Readers readers);

/// Forgets the primaries in and around the `chosen` folders, which have taken over their files.
/// Such a record would otherwise claim outdated data once its folder is copied alone again.
void forget_overlapping(Copies& all, const Copies& chosen);

}  // namespace kith::copier
