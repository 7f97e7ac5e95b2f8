#pragma once

#include <array>
#include <cstddef>
#include <string_view>

#include "gossip/message.h"
#include "state/document.h"

namespace kith {

enum class RemovedBy : uint8_t {
  kNobody,
  kAgents,  ///< or by users, if the agents write it again when it is needed
  kUsers,
};

/// How the stores treat the documents whose keys begin with `prefix`.
struct DocumentKind {
  std::string_view prefix;
  size_t max_size = kMaxRecordSize;  ///< encoded
  bool in_backups = true;            ///< false: the agents derive it again
  bool encrypted_at_rest = false;
  bool keeps_conflicts = true;  ///< false: nobody misses an overwritten version
  RemovedBy removed_by = RemovedBy::kNobody;
  bool at_witness = true;  ///< members deposit it there
};

inline constexpr std::array kDocumentKinds = {
    DocumentKind{.prefix = "service/", .removed_by = RemovedBy::kUsers},
    DocumentKind{.prefix = "roster/", .removed_by = RemovedBy::kAgents},
    DocumentKind{.prefix = "removed/", .in_backups = false, .keeps_conflicts = false},
    DocumentKind{.prefix = "network/", .removed_by = RemovedBy::kUsers},
    DocumentKind{.prefix = "secret/",
                 .max_size = kMaxDataDocument,
                 .encrypted_at_rest = true,
                 .removed_by = RemovedBy::kUsers,
                 .at_witness = false},
    DocumentKind{
        .prefix = "config/", .max_size = kMaxDataDocument, .removed_by = RemovedBy::kUsers},
    DocumentKind{.prefix = "claim/", .in_backups = false},
    DocumentKind{.prefix = "rollout/", .in_backups = false, .at_witness = false},
    DocumentKind{.prefix = "storage/", .in_backups = false},
    DocumentKind{.prefix = "copies/",
                 .max_size = kMaxDataDocument,
                 .in_backups = false,
                 .keeps_conflicts = false},
    DocumentKind{.prefix = "transfer/", .in_backups = false, .removed_by = RemovedBy::kAgents},
    DocumentKind{.prefix = "voters/", .in_backups = false},
    DocumentKind{.prefix = "witness/",
                 .in_backups = false,
                 .encrypted_at_rest = true,
                 .keeps_conflicts = false,
                 .removed_by = RemovedBy::kAgents,
                 .at_witness = false},
    DocumentKind{.prefix = "action/",
                 .in_backups = false,
                 .keeps_conflicts = false,
                 .removed_by = RemovedBy::kAgents},
};

/// A kind that only a newer kith knows gets the defaults, so it is replicated and backed up.
[[nodiscard]] constexpr DocumentKind kind_of(std::string_view key) {
  for (const DocumentKind& kind : kDocumentKinds)
    if (key.starts_with(kind.prefix)) return kind;
  return {};
}

}  // namespace kith
