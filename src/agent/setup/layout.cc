#include "agent/setup/layout.h"

#include <unistd.h>

#include <array>

#include "base/hash.h"
#include "volumes/tree/files.h"

namespace kith::setup {

// The files of config/, in the generated units.cc.
extern const char* const kAgentUnit;
extern const char* const kCopierUnit;
extern const char* const kHandoverUnit;
extern const char* const kHandoverDropIn;

namespace {

constexpr std::string_view kSeal =
    "# Written by `kith install`. Make changes with `systemctl edit`. ";
constexpr uint64_t kUnitOfFirstRelease = 0x15c1e69d1b97d4b8;
/// `After=` cannot name every mount, or every instance of a template, so these get a drop-in.
constexpr std::array kDropInFolders = {
    "/etc/systemd/system/mount.d", "/etc/systemd/system/wg-quick@.service.d",
    "/etc/systemd/system/openvpn@.service.d", "/etc/systemd/system/openvpn-client@.service.d"};

std::string sealed(std::string_view text) {
  return std::string(text) + std::string(kSeal) + std::to_string(stable_hash(text)) + "\n";
}

}  // namespace

std::vector<Unit> own_units() {
  std::vector<Unit> all = {{"/etc/systemd/system/kith.service", sealed(kAgentUnit)},
                           {"/etc/systemd/system/kith-copier.service", sealed(kCopierUnit)},
                           {"/etc/systemd/system/kith-handover.service", sealed(kHandoverUnit)}};
  for (const char* folder : kDropInFolders)
    all.push_back({std::string(folder) + "/kith-handover.conf", sealed(kHandoverDropIn)});
  return all;
}

bool is_unedited_unit(std::string_view text) {
  return text == kAgentUnit || text == kCopierUnit || text == kHandoverUnit ||
         text == kHandoverDropIn || stable_hash(text) == kUnitOfFirstRelease ||
         text == sealed(text.substr(0, text.rfind(kSeal)));
}

std::vector<HelpFile> help_files() {
  const std::string share = "/usr/local/share/";
  return {{share + "man/man1/kith.1", {"man"}},
          {share + "bash-completion/completions/kith", {"completions", "bash"}},
          {share + "zsh/site-functions/_kith", {"completions", "zsh"}},
          {share + "fish/vendor_completions.d/kith.fish", {"completions", "fish"}}};
}

std::vector<std::string> own_files() {
  std::vector<std::string> all = {kProgramPath};
  for (const Unit& unit : own_units()) all.push_back(unit.path);
  for (const HelpFile& file : help_files()) all.push_back(file.path);
  return all;
}

void remove_empty_drop_in_folders() {
  for (const char* folder : kDropInFolders) rmdir(folder);
}

std::optional<std::string> packaged_program() {
  constexpr std::string_view kStart = "\nExecStart=";
  for (const char* folder : {"/usr/local/lib", "/usr/lib", "/lib"}) {
    const auto unit = volumes::read_file(std::string(folder) + "/systemd/system/kith.service");
    const size_t line = unit ? unit->find(kStart) : std::string::npos;
    if (line == std::string::npos) continue;
    const size_t path = line + kStart.size();
    return unit->substr(path, unit->find_first_of(" \n", path) - path);
  }
  return std::nullopt;
}

}  // namespace kith::setup
