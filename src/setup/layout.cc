#include "setup/layout.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <filesystem>

#include "base/hash.h"
#include "copier/tree/files.h"

namespace kith::setup {

// The files of config/, in the generated units.cc.
extern const char* const kAgentUnit;
extern const char* const kCopierUnit;
extern const char* const kHandoverUnit;
extern const char* const kLastRoundUnit;
extern const char* const kWireguardUnit;
extern const char* const kHandoverDropIn;
extern const char* const kOpenRcScript;
extern const char* const kOpenRcCopierScript;
extern const char* const kOpenRcWireguardScript;

namespace {

constexpr std::string_view kSeal =
    "# Written by `kith install`. Make changes with `systemctl edit`. ";
constexpr std::string_view kOpenRcSeal =
    "# Written by `kith install`. Make changes in /etc/conf.d/kith. ";
constexpr std::string_view kPrefixLine = "\n# Installed with --prefix ";
constexpr size_t kMaxPrefix = 200;
/// Hashes of units that users copied by hand: kith.service of 0.1.0, and kith-wireguard.service.
constexpr std::array<uint64_t, 3> kReleasedUnits = {0x15c1e69d1b97d4b8, 0xd139c17ddf97967e,
                                                    0x419052622a71b9de};
/// `After=` cannot name every mount, or every instance of a template, so these get a drop-in.
constexpr std::array kDropInFolders = {
    "/etc/systemd/system/mount.d", "/etc/systemd/system/wg-quick@.service.d",
    "/etc/systemd/system/openvpn@.service.d", "/etc/systemd/system/openvpn-client@.service.d"};

std::string sealed(std::string_view text, std::string_view seal = kSeal) {
  return std::string(text) + std::string(seal) + std::to_string(stable_hash(text)) + "\n";
}

std::string with_program(std::string text, const std::string& program) {
  const std::string usual = Layout{}.program();
  for (size_t at = 0; (at = text.find(usual, at)) != std::string::npos; at += program.size())
    text.replace(at, usual.size(), program);
  return text;
}

}  // namespace

Layout Layout::installed(Init kind) {
  const Layout usual{kind};
  const std::string unit = copier::read_file(usual.units().front().path).value_or("");
  const size_t line = unit.find(kPrefixLine);
  if (line == std::string::npos) return usual;
  const size_t start = line + kPrefixLine.size();
  return {kind,
          parse_prefix(unit.substr(start, unit.find('\n', start) - start)).value_or(usual.prefix)};
}

std::vector<ServiceFile> Layout::units(const std::string& packaged) const {
  const auto adapted = [&](const char* original) {
    std::string text = with_program(original, packaged.empty() ? program() : packaged);
    if (prefix == kDefaultPrefix) return text;
    if (init == Init::kSystemd) text += "\n[Unit]\nRequiresMountsFor=" + prefix + "\n";
    return text + std::string(kPrefixLine) + prefix + "\n";
  };
  if (init == Init::kOpenRc)
    return {{"/etc/init.d/kith", sealed(adapted(kOpenRcScript), kOpenRcSeal), 0755},
            {"/etc/init.d/kith-copier", sealed(adapted(kOpenRcCopierScript), kOpenRcSeal), 0755},
            {"/etc/init.d/kith-wireguard", sealed(kOpenRcWireguardScript, kOpenRcSeal), 0755}};
  std::vector<ServiceFile> all = {
      {"/etc/systemd/system/kith.service", sealed(adapted(kAgentUnit))},
      {"/etc/systemd/system/kith-copier.service", sealed(adapted(kCopierUnit))},
      {"/etc/systemd/system/kith-handover.service", sealed(adapted(kHandoverUnit))},
      {"/etc/systemd/system/kith-last-round.service", sealed(kLastRoundUnit)},
      {"/etc/systemd/system/kith-wireguard.service", sealed(kWireguardUnit)}};
  for (const char* folder : kDropInFolders)
    all.push_back({std::string(folder) + "/kith-handover.conf", sealed(kHandoverDropIn)});
  return all;
}

bool is_unedited_unit(std::string_view text) {
  return text == kAgentUnit || text == kCopierUnit || text == kHandoverUnit ||
         text == kLastRoundUnit || text == kHandoverDropIn || text == kOpenRcScript ||
         text == kOpenRcCopierScript || text == kWireguardUnit || text == kOpenRcWireguardScript ||
         std::ranges::count(kReleasedUnits, stable_hash(text)) != 0 ||
         text == sealed(text.substr(0, text.rfind(kSeal))) ||
         text == sealed(text.substr(0, text.rfind(kOpenRcSeal)), kOpenRcSeal);
}

std::vector<HelpFile> Layout::help_files() const {
  const std::string share = prefix + "/share/";
  return {{share + "man/man1/kith.1", {"man"}},
          {share + "bash-completion/completions/kith", {"completions", "bash"}},
          {share + "zsh/site-functions/_kith", {"completions", "zsh"}},
          {share + "fish/vendor_completions.d/kith.fish", {"completions", "fish"}}};
}

std::vector<std::string> Layout::files_in_prefix() const {
  std::vector<std::string> all = {program()};
  for (const HelpFile& file : help_files()) all.push_back(file.path);
  return all;
}

Result<std::string> parse_prefix(const std::string& text) {
  const auto refuse = [&](const std::string& why) {
    return fail(ErrorCode::kInvalid, "--prefix: '" + text.substr(0, kMaxPrefix) + "' " + why +
                                         "; name a folder such as /opt/kith");
  };
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 ||
           std::string_view("/._-").find(static_cast<char>(c)) != std::string_view::npos;
  };
  if (text.size() > kMaxPrefix)
    return refuse("is longer than " + std::to_string(kMaxPrefix) + " bytes");
  if (!std::ranges::all_of(text, is_plain))
    return refuse("has characters other than letters, digits and / . _ -");
  std::string folder = (std::filesystem::path(text) / "").lexically_normal();
  if (!folder.starts_with('/') || folder == "/")
    return refuse("is not the absolute path of a folder below /");
  // kith.service has a /tmp and a /var/tmp of its own.
  if (folder.starts_with("/tmp/") || folder.starts_with("/var/tmp/"))
    return refuse("is a temporary folder");
  folder.pop_back();
  return folder;
}

void remove_empty_drop_in_folders() {
  for (const char* folder : kDropInFolders) rmdir(folder);
}

std::optional<std::string> packaged_program() {
  constexpr std::string_view kStart = "\nExecStart=";
  for (const char* folder : {"/usr/local/lib", "/usr/lib", "/lib"}) {
    const auto unit = copier::read_file(std::string(folder) + "/systemd/system/kith.service");
    const size_t line = unit ? unit->find(kStart) : std::string::npos;
    if (line == std::string::npos) continue;
    const size_t path = line + kStart.size();
    return unit->substr(path, unit->find_first_of(" \n", path) - path);
  }
  return std::nullopt;
}

}  // namespace kith::setup
