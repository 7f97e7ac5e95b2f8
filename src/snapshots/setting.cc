#include "snapshots/setting.h"

#include <array>
#include <charconv>

#include "base/text.h"
#include "snapshots/exclusions.h"
#include "state/copies_json.h"
#include "state/host_paths.h"

namespace kith {
namespace {

struct KeepRule {
  std::string_view name;
  uint32_t Retention::*count;
};
constexpr std::array<KeepRule, 7> kKeepRules = {{{"last", &Retention::last},
                                                 {"hourly", &Retention::hourly},
                                                 {"daily", &Retention::daily},
                                                 {"weekly", &Retention::weekly},
                                                 {"monthly", &Retention::monthly},
                                                 {"yearly", &Retention::yearly},
                                                 {"manual-days", &Retention::manual_days}}};

/// The stored form, which is also what a client posts.
struct FlatSetting {
  std::map<std::string, std::string> env;
  std::map<std::string, std::string> files;
  std::string ssh_key;
  std::string known_hosts;
  std::string image;
  std::string pin;
  std::string repository_id;
  std::string at;
  std::string timezone;
  std::string keep;
  std::vector<std::string> exclude;
  std::vector<std::string> options;
  std::string limit_upload;
};
KITH_JSON(FlatSetting, env, files, ssh_key, known_hosts, image, pin, repository_id, at, timezone,
          keep, exclude, options, limit_upload)

std::optional<uint64_t> whole_number(std::string_view text) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

std::string variable_of(const Repository& repository, const char* name) {
  const auto at = repository.env.find(name);
  return at == repository.env.end() ? "" : at->second;
}

/// The `user:password` of a URL, even if the password has a `/` or an `@` that is not encoded.
std::string login_in(const std::string& url) {
  const size_t scheme = url.find("://");
  const size_t end = url.rfind('@');
  if (end == std::string::npos || url.starts_with('/') || url.starts_with("local:") ||
      url.starts_with("sftp:"))
    return {};
  const size_t begin = scheme < end ? scheme + 3 : url.find(':') + 1;
  return begin < end ? url.substr(begin, end - begin) : "";
}

void hide(std::string& text, const std::string& secret) {
  constexpr std::string_view kHidden = "***";
  if (secret.empty()) return;
  for (size_t at = 0; (at = text.find(secret, at)) != std::string::npos; at += kHidden.size())
    text.replace(at, secret.size(), kHidden);
}

/// ssh refuses a key with CRLF, and no reader of certificates or keys expects a byte-order mark.
std::string with_unix_lines(std::string_view text) {
  return with_line_feeds(without_byte_order_mark(text));
}

Status check_restic_options(const std::vector<std::string>& options) {
  if (options.size() > kMaxResticOptions)
    return fail(ErrorCode::kInvalid,
                "--option: the limit is " + std::to_string(kMaxResticOptions) + " options");
  for (const std::string& option : options) {
    const size_t sign = option.find('=');
    if (sign == std::string::npos || option.find('.') >= sign ||
        option.find('\0') != std::string::npos)
      return fail(ErrorCode::kInvalid,
                  "--option: '" + option.substr(0, std::min<size_t>(sign, 100)) +
                      "' is not BACKEND.KEY=VALUE, such as s3.bucket-lookup=dns. `restic options` "
                      "lists them");
  }
  return {};
}

Status check_repository(const Repository& repository) {
  const auto invalid = [](const std::string& why) { return fail(ErrorCode::kInvalid, why); };
  const auto in_name = [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; };
  for (const auto* variables : {&repository.env, &repository.files})
    for (const auto& [name, value] : *variables) {
      if (name.empty() || (name[0] >= '0' && name[0] <= '9') || !std::ranges::all_of(name, in_name))
        return invalid("a variable's name may have only letters, digits and _. Check the env file");
      if (value.find('\0') != std::string::npos) return invalid(name + " must be text");
    }
  for (const char* name : {"RESTIC_REPOSITORY", "RESTIC_PASSWORD"})
    if (variable_of(repository, name).empty())
      return invalid(std::string(name) +
                     " is not set. Put it in a file, and name that with --env-file");
  // restic would quote a piece of the password in its complaint.
  if (login_in(variable_of(repository, "RESTIC_REPOSITORY")).find_first_of("/?# \"\\") !=
      std::string::npos)
    return invalid(
        "the login in RESTIC_REPOSITORY has a character that a URL cannot hold. Set "
        "RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD instead");
  const std::string location = repository.location();
  if (repository.folder().empty() &&
      (location.find(':') == std::string::npos || location.starts_with("local:")))
    return invalid(
        "RESTIC_REPOSITORY is '" + location +
        "'. Give a folder's absolute path, or an address such as rest:https://HOST/NAME");
  if (location.starts_with("sftp:") &&
      (repository.ssh_key.empty() || repository.known_hosts.empty()))
    return invalid(
        "an sftp repository needs --ssh-key FILE, and the server's key in --known-hosts FILE");
  return check_restic_options(repository.options);
}

}  // namespace

std::string Repository::location() const {
  std::string url = variable_of(*this, "RESTIC_REPOSITORY");
  if (const size_t size = login_in(url).size(); size != 0)
    url.erase(url.rfind('@') - size, size + 1);
  return url;
}

std::string Repository::folder() const {
  std::string path = location();
  if (path.starts_with("local:")) path.erase(0, path.find(':') + 1);
  return path.starts_with('/') ? clean_path(path) : "";
}

std::string Repository::redact(std::string text) const {
  std::vector<std::string> secrets;
  for (const auto& [name, value] : env) {
    const std::string login = login_in(value);
    secrets.push_back(login.substr(login.find(':') + 1));
    for (const char* word : {"PASS", "KEY", "SECRET", "TOKEN", "SAS"})
      if (name.find(word) != std::string::npos) secrets.push_back(value);
  }
  // One may be a piece of another.
  std::ranges::sort(secrets, std::greater{}, [](const std::string& one) { return one.size(); });
  for (const std::string& secret : secrets) hide(text, secret);
  return text;
}

Result<Retention> parse_retention(std::string_view text) {
  Retention out{0, 0, 0, 0, 0, 0};
  out.all = text == "all";
  if (out.all) return out;
  bool keeps = false;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view entry = rest.substr(0, rest.find_first_of(", "));
    rest.remove_prefix(std::min(rest.size(), entry.size() + 1));
    if (entry.empty()) continue;
    const size_t sign = entry.find('=');
    const auto* rule = std::ranges::find(kKeepRules, entry.substr(0, sign), &KeepRule::name);
    const auto count = whole_number(entry.substr(sign + 1));
    if (rule == kKeepRules.end() || !count || *count > kMaxKept)
      return fail(
          ErrorCode::kInvalid,
          "--keep: '" + std::string(entry) + "' is not RULE=COUNT with a count up to " +
              std::to_string(kMaxKept) +
              ". The rules are last, hourly, daily, weekly, monthly, yearly and manual-days");
    out.*rule->count = static_cast<uint32_t>(*count);
    keeps = keeps || (*count != 0 && rule->count != &Retention::manual_days);
  }
  if (keeps) return out;
  return fail(ErrorCode::kInvalid, "--keep: '" + std::string(text) +
                                       "' keeps no scheduled snapshot. Add a rule such as daily=7");
}

std::string to_string(const Retention& retention) {
  if (retention.all) return "all";
  std::string out;
  for (const auto& [name, count] : kKeepRules)
    if (retention.*count != 0 || count == &Retention::manual_days)
      out.append(out.empty() ? "" : ",")
          .append(name)
          .append("=" + std::to_string(retention.*count));
  return out;
}

std::string to_json(const SnapshotSetting& setting) {
  const Repository& repository = setting.repository;
  return json_text(FlatSetting{repository.env, repository.files, repository.ssh_key,
                               repository.known_hosts, repository.image.name,
                               to_json(repository.image), setting.repository_id, setting.at,
                               setting.timezone, to_string(setting.keep), setting.exclude,
                               repository.options, std::to_string(repository.limit_upload)});
}

Result<SnapshotSetting> snapshot_setting_from_json(std::string_view json, SnapshotSetting base) {
  const auto flat = from_json_text<FlatSetting>(json, "the snapshot setting");
  if (!flat) return fail(flat.error());
  const auto take = [](std::string& value, const std::string& given) {
    if (!given.empty()) value = given;
  };
  Repository& repository = base.repository;
  if (!flat->env.empty()) {
    repository.env = flat->env;
    repository.files = flat->files;
  }
  for (auto& [name, content] : repository.files) content = with_unix_lines(content);
  take(repository.ssh_key, with_unix_lines(flat->ssh_key));
  take(repository.known_hosts, with_unix_lines(flat->known_hosts));
  const auto take_list = [](std::vector<std::string>& list, const std::vector<std::string>& given) {
    if (!given.empty()) list = given;
    std::erase(list, "");
  };
  take_list(repository.options, flat->options);
  take_list(base.exclude, flat->exclude);
  if (const Status valid = check_exclude_patterns(base.exclude); !valid) return fail(valid.error());
  const auto limit =
      flat->limit_upload.empty() ? repository.limit_upload : whole_number(flat->limit_upload);
  if (!limit || *limit > kMaxUploadLimit)
    return fail(ErrorCode::kInvalid, "--limit-upload: '" + flat->limit_upload.substr(0, 100) +
                                         "' is not a number of KiB/s up to " +
                                         std::to_string(kMaxUploadLimit) +
                                         ". 1200 is about 10 Mbit/s, and 0 is no limit");
  repository.limit_upload = static_cast<uint32_t>(*limit);
  if (!flat->image.empty())
    repository.image = image_pin_from_json(flat->pin).value_or(ImagePin{flat->image});
  take(base.repository_id, flat->repository_id);
  take(base.at, flat->at);
  take(base.timezone, flat->timezone);
  const auto keep = flat->keep.empty() ? base.keep : parse_retention(flat->keep);
  if (!keep) return fail(keep.error());
  base.keep = *keep;
  if (const Status valid = check_repository(repository); !valid) return fail(valid.error());
  return base;
}

Result<SnapshotSetting> snapshot_setting_in(const DataDoc& secret) {
  SnapshotSetting base;
  base.repository.second = secret.name.starts_with(kSecondSecretPrefix);
  return snapshot_setting_from_json(as_text(from_base64(secret.data).value_or(Bytes{})), base);
}

std::optional<uint64_t> snapshot_secret_number(std::string_view name, bool second) {
  const std::string_view prefix = second ? kSecondSecretPrefix : kSnapshotSecretPrefix;
  return name.starts_with(prefix) ? whole_number(name.substr(prefix.size())) : std::nullopt;
}

std::string snapshot_command(const std::string& words, bool second) {
  return "kith snapshot " + words + (second ? " --second" : "");
}

}  // namespace kith
