#pragma once

// Where kith's files are on a host.

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith::setup {

constexpr const char* kConfigPath = "/etc/kith/kith.yaml";
constexpr const char* kInstallLock = "/run/kith-install.lock";
constexpr const char* kDefaultPrefix = "/usr/local";

enum class Init : uint8_t { kSystemd, kOpenRc };

struct ServiceFile {
  std::string path;
  std::string text;
  mode_t mode = 0644;
};
/// Whether a version of kith provided exactly this text.
[[nodiscard]] bool is_unedited_unit(std::string_view text);

/// A file that holds the output of `kith WORDS`.
struct HelpFile {
  std::string path;
  std::vector<std::string> words;
};

struct Layout {
  Init init = Init::kSystemd;
  std::string prefix = kDefaultPrefix;  ///< of the program and the help files

  /// With the prefix that this host's units name.
  [[nodiscard]] static Layout installed(Init kind);

  [[nodiscard]] std::string program() const { return prefix + "/bin/kith"; }
  /// The units and drop-ins of config/, or its OpenRC script, as `kith install` writes them: with a
  /// last line that reveals later edits. `packaged`: a program to run instead of `program()`.
  [[nodiscard]] std::vector<ServiceFile> units(const std::string& packaged = {}) const;
  [[nodiscard]] std::vector<HelpFile> help_files() const;
  /// The program and the help files.
  [[nodiscard]] std::vector<std::string> files_in_prefix() const;
};
/// The value of `--prefix` in its normal form, if units and shell scripts can hold it as it is.
[[nodiscard]] Result<std::string> parse_prefix(const std::string& text);

/// Removes the folders of kith's drop-ins, except those that hold a file.
void remove_empty_drop_in_folders();

/// The program named by the unit of a package or of `meson install`, if there is one.
[[nodiscard]] std::optional<std::string> packaged_program();

}  // namespace kith::setup
