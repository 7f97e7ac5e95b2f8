#pragma once

// Where kith's files are on a host.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kith::setup {

constexpr const char* kConfigPath = "/etc/kith/kith.yaml";
constexpr const char* kProgramPath = "/usr/local/bin/kith";

struct Unit {
  std::string path;
  std::string text;
};
/// The units and drop-ins of config/, as `kith install` writes them: with a last line that reveals
/// later edits.
[[nodiscard]] std::vector<Unit> own_units();
/// Whether a version of kith provided exactly this text.
[[nodiscard]] bool is_unedited_unit(std::string_view text);

/// A file that holds the output of `kith WORDS`.
struct HelpFile {
  std::string path;
  std::vector<std::string> words;
};
[[nodiscard]] std::vector<HelpFile> help_files();

/// All that `kith install` puts on a host, but for the configuration.
[[nodiscard]] std::vector<std::string> own_files();
/// Removes the folders of kith's drop-ins, except those that hold a file.
void remove_empty_drop_in_folders();

/// The program named by the unit of a package or of `meson install`, if there is one.
[[nodiscard]] std::optional<std::string> packaged_program();

}  // namespace kith::setup
