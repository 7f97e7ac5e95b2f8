#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/hlc.h"
#include "base/result.h"
#include "gossip/key_ring.h"
#include "state/document.h"

namespace kith {

/// What people asked for, at one moment, as read from a backup file.
struct Backup {
  struct Entry {
    std::string key;  ///< `service/web`
    Stamp stamp;      ///< of its last edit
    std::string body;
  };
  std::string cluster;
  std::string node;  ///< that made it
  std::string made;  ///< RFC 3339
  std::vector<Entry> entries;
};

/// What a backup is written from. It shares its documents with the store.
struct BackupSnapshot {
  std::string cluster;
  std::string node;
  std::string made;  ///< RFC 3339
  std::vector<std::shared_ptr<const Document>> documents;
  bool complete = true;  ///< false: the cluster has documents that this agent could not store

  /// A copy of it, as open_backup would return it.
  [[nodiscard]] Backup contents() const;
};

/// Writes a backup in pieces of bounded size and cost.
///
/// Format 1 is a line of JSON that says what it is, then a line of base64: a nonce, and the JSON
/// list of the entries encrypted with XChaCha20-Poly1305, with the first line as associated data.
class BackupWriter {
 public:
  /// Each call handles this much, plus at most one document.
  static constexpr size_t kPieceBytes = size_t{128} << 10;

  BackupWriter(BackupSnapshot snapshot, const ClusterKey& key);
  ~BackupWriter();

  /// Call until it returns the size of the whole file.
  [[nodiscard]] std::optional<size_t> measure();
  /// The next piece of the file; empty after the last.
  [[nodiscard]] std::string next();

 private:
  class Cipher;
  [[nodiscard]] std::string plaintext(size_t& position) const;

  BackupSnapshot snapshot_;
  std::string header_;
  std::unique_ptr<Cipher> cipher_;  ///< null after the last piece
  size_t measured_ = 0;             ///< documents
  size_t plain_bytes_ = 0;
  size_t written_ = 0;  ///< documents
  Bytes unencoded_;     ///< base64 takes three bytes at a time
};

/// kInvalid: no backup, or of a format to come; kUnauthentic: sealed with none of the keys, which
/// the message names by its id, or damaged.
[[nodiscard]] Result<Backup> open_backup(std::string text, std::span<const ClusterKey> keys);

}  // namespace kith
