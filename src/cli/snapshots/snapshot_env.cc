#include "cli/snapshots/snapshot_env.h"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "base/json.h"
#include "base/size_text.h"
#include "base/text.h"
#include "compose/env_file.h"

namespace kith {
namespace {

/// Enough for a recovery file with a system's whole bundle of certificates.
constexpr size_t kMaxSettingFile = 450'000;

/// As restic reads a password file.
std::string without_blanks(std::string_view file) {
  std::string text(without_byte_order_mark(file));
  text.erase(text.find_last_not_of(" \t\r\n\v\f") + 1);
  return text.erase(0, text.find_first_not_of(" \t\r\n\v\f"));
}

/// A repository that is created with a mangled password opens for kith, and for nobody else.
bool password_is_literal(const std::string& password, std::string_view text,
                         const compose::Values& environment) {
  if (text.find("'" + password + "'") != std::string::npos) return true;
  if (std::ranges::any_of(environment, [&](const auto& one) { return one.second == password; }))
    return true;
  return password.find_first_of("$`\\") == std::string::npos &&
         text.find(password) != std::string::npos;
}

Result<std::string> read_named_file(const std::string& env_file, std::string named,
                                    const compose::Values& environment) {
  if (named.starts_with("~/") && environment.contains("HOME"))
    named.replace(0, 1, environment.at("HOME"));
  std::error_code ignored;
  const auto beside = std::filesystem::path(env_file).parent_path() / named;
  return read_setting_file(std::filesystem::exists(named, ignored) ? named : beside.string());
}

}  // namespace

Result<std::string> read_setting_file(const std::string& path) {
  std::ifstream file(path == "-" ? "/dev/stdin" : path, std::ios::binary);
  std::string text(kMaxSettingFile + 1, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (!file.is_open() || file.bad())
    return fail("cannot read " + path + ": " + std::strerror(errno));
  text.resize(static_cast<size_t>(file.gcount()));
  if (text.size() > kMaxSettingFile)
    return fail(path + " is larger than " + size_text(kMaxSettingFile));
  if (text.empty()) return fail(path + " is empty");
  if (!is_utf8(text)) return fail(path + " is not UTF-8 text");
  return text;
}

Result<ResticEnv> read_restic_env(const std::string& path, std::string_view text,
                                  const compose::Values& environment) {
  ResticEnv out;
  compose::Values& values = out.values;
  const auto warnings = compose::parse_env_file(text, compose::Variables(environment), values);
  if (!warnings) return fail(path + warnings.error().message);
  // The rest of a warning names the variable, which may be the end of a password.
  if (!warnings->empty())
    return fail(path + warnings->front().substr(0, warnings->front().find(' ')) +
                " a $ there names a variable that is not set. Put the value in single quotes");
  std::erase_if(values, [](const auto& one) { return one.second.empty(); });
  if (values.contains("RESTIC_PASSWORD_COMMAND"))
    return fail(path +
                ": other hosts cannot run RESTIC_PASSWORD_COMMAND. Set RESTIC_PASSWORD or "
                "RESTIC_PASSWORD_FILE instead");
  if (values.contains("RESTIC_PASSWORD") &&
      !password_is_literal(values["RESTIC_PASSWORD"], text, environment))
    return fail(path +
                ": programs differ on the $, ` or \\ in RESTIC_PASSWORD. Put the password in "
                "single quotes, or use RESTIC_PASSWORD_FILE");
  // systemd and `docker run --env-file` would keep the rest of such a line.
  for (const auto& [name, value] : values)
    if (text.find(name + "=" + value + " #") != text.npos)
      out.warnings.push_back(path + ": " + name +
                             " ends before its ` #`, which begins a comment. If that is part of "
                             "the value, put the value in single quotes");
  for (const char* name :
       {"RESTIC_PASSWORD_FILE", "RESTIC_REPOSITORY_FILE", "RESTIC_CACERT", "RESTIC_TLS_CLIENT_CERT",
        "SSL_CERT_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "AWS_SHARED_CREDENTIALS_FILE",
        "RCLONE_CONFIG"}) {
    const auto named = values.extract(name);
    if (!named) continue;
    const auto content = read_named_file(path, named.mapped(), environment);
    if (!content) return fail(path + ": " + name + ": " + content.error().message);
    out.files[name] = *content;
  }
  for (const std::string name : {"RESTIC_REPOSITORY", "RESTIC_PASSWORD"}) {
    if (const auto file = out.files.extract(name + "_FILE"))
      values[name] = without_blanks(file.mapped());
    if (values[name].empty())
      return fail(path + " sets neither " + name + " nor " + name + "_FILE");
  }
  return out;
}

}  // namespace kith
