#pragma once

// Where snapshots go, when they are taken, and how long they are kept: docs/design/snapshots.md.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "state/data_doc.h"
#include "state/image_pin.h"

namespace kith {

/// The secret `kith-snapshots-N` holds the setting. The highest N counts.
constexpr std::string_view kSnapshotSecretPrefix = "kith-snapshots-";
/// The same for the second repository, which has a setting and records of its own.
constexpr std::string_view kSecondSecretPrefix = "kith-snapshots-second-";
constexpr const char* kDefaultResticImage = "restic/restic:0.18.1";
constexpr size_t kMaxSnapshotSetting = size_t{400} * 1024;
constexpr size_t kMaxResticOptions = 50;
constexpr uint32_t kMaxUploadLimit = 10'000'000;  ///< KiB/s
constexpr uint32_t kMaxKept = 10'000;             ///< of each rule of Retention

/// All that restic needs to open a repository.
struct Repository {
  std::map<std::string, std::string> env = {};
  /// The text of the files that variables such as RESTIC_CACERT name, by variable.
  std::map<std::string, std::string> files = {};
  std::string ssh_key = {};
  std::string known_hosts = {};
  ImagePin image = {kDefaultResticImage};
  std::vector<std::string> options = {};  ///< restic's `-o KEY=VALUE`
  uint32_t limit_upload = 0;              ///< KiB/s of each restic; 0: none
  bool second = false;                    ///< the name of its secret says so

  /// Without the login that it may hold.
  [[nodiscard]] std::string location() const;
  /// Empty unless the repository is a folder of each host.
  [[nodiscard]] std::string folder() const;
  /// `text` without any password, key or token of the repository.
  [[nodiscard]] std::string redact(std::string text) const;
};

/// As restic's `--keep-*`, for scheduled snapshots. Periods are in UTC.
struct Retention {
  uint32_t last = 3;
  uint32_t hourly = 0;
  uint32_t daily = 7;
  uint32_t weekly = 4;
  uint32_t monthly = 6;
  uint32_t yearly = 0;
  uint32_t manual_days = 30;  ///< every other snapshot stays at least this long
  bool all = false;           ///< nothing is ever removed, as on an append-only server
};
/// `daily=7,weekly=4`, or `all`. Rules that it does not name are 0, but for `manual-days`.
[[nodiscard]] Result<Retention> parse_retention(std::string_view text);
[[nodiscard]] std::string to_string(const Retention& retention);

struct SnapshotSetting {
  Repository repository = {};
  std::string repository_id = {};  ///< restic's
  std::string at = "0 3 * * *";
  std::string timezone = "UTC";
  Retention keep = {};
  std::vector<std::string> exclude = {};  ///< see exclusions.h
};
[[nodiscard]] std::string to_json(const SnapshotSetting& setting);
/// A missing key or an empty list leaves the value of `base`, and a list of one empty text clears
/// it. No error quotes a secret.
[[nodiscard]] Result<SnapshotSetting> snapshot_setting_from_json(std::string_view json,
                                                                 SnapshotSetting base = {});
/// `secret` has a name with a number.
[[nodiscard]] Result<SnapshotSetting> snapshot_setting_in(const DataDoc& secret);
/// The N of a secret's name; nothing if it holds no setting of that repository.
[[nodiscard]] std::optional<uint64_t> snapshot_secret_number(std::string_view name,
                                                             bool second = false);
/// `kith snapshot WORDS`, with the option that names the repository.
[[nodiscard]] std::string snapshot_command(const std::string& words, bool second);

}  // namespace kith
