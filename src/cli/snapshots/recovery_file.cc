#include "cli/snapshots/recovery_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <filesystem>

#include "base/json.h"
#include "cli/private_output.h"
#include "cli/report.h"
#include "cli/snapshots/snapshot_env.h"
#include "cli/terminal.h"
#include "copier/tree/files.h"
#include "snapshots/setting.h"

namespace kith {
namespace {

constexpr const char* kRecoveryKey = "kith_recovery";
constexpr int kRecoveryFormat = 1;

/// The file may be the only copy of another repository's password.
Status check_replaceable_recovery(const std::string& path, const Json& setting) {
  if (struct stat info{}; lstat(path.c_str(), &info) != 0) return {};
  const auto text = read_setting_file(path);
  const auto old = text && is_recovery_file(*text) ? read_recovery_file(path, *text) : fail("");
  if (old && text_at(*old, "repository_id") == text_at(setting, "repository_id")) return {};
  return fail(path + " exists, and is no recovery file of this repository. Name another file");
}

Status write_private_file(const std::string& path, const std::string& text) {
  std::string draft = path + ".XXXXXX";
  const copier::Fd file(mkostemp(draft.data(), O_CLOEXEC));
  if (!file) return copier::errno_fault("write", path);
  if (copier::write_at(file.get(), as_bytes(text), 0) && fsync(file.get()) == 0 &&
      std::rename(draft.c_str(), path.c_str()) == 0)
    return {};
  const Status failed = copier::errno_fault("write", path);
  unlink(draft.c_str());
  return failed;
}

}  // namespace

bool is_recovery_file(std::string_view text) {
  const size_t first = text.find_first_not_of("\xEF\xBB\xBF \t\r\n");
  return first != std::string::npos && text[first] == '{';
}

Result<Json> read_recovery_file(const std::string& path, std::string_view text) {
  const Json file = Json::parse(text, nullptr, false);
  const Json& format = field(file, {kRecoveryKey});
  if (format.is_number_integer() && format > kRecoveryFormat)
    return fail(path + " is a recovery file of format " + format.dump() + ". Upgrade kith");
  const Json& setting = field(file, {"setting"});
  if (format != kRecoveryFormat || !field(setting, {"env"}).is_object())
    return fail(path +
                " is neither an env file nor a whole recovery file. Check that it was copied to "
                "its end");
  return setting;
}

Status write_recovery_file(const AgentClient& agent, const std::string& path, bool second) {
  const auto setting =
      ask_json(agent, std::string("/kith/v1/snapshots/recovery") + (second ? "?second=1" : ""));
  if (!setting) return fail(setting.error());
  const bool has_token =
      text_at(field(*setting, {"files"}), "RCLONE_CONFIG").find("token") != std::string::npos;
  const std::string caveat =
      has_token
          ? " rclone's token in it can expire. In that case, log in with `rclone config`, and "
            "restore with an --env-file that has this file's `env` and the new RCLONE_CONFIG."
          : "";
  const Json file = {{kRecoveryKey, kRecoveryFormat},
                     {"usage",
                      "This file opens all snapshots. On new hosts, run `kith snapshot restore "
                      "--all --recovery-file THIS_FILE`." +
                          caveat},
                     {"setting", *setting}};
  const std::string text = file.dump(2, ' ', true) + "\n";
  if (path == "-") {
    const Status hidden = make_output_private();
    if (hidden) print(text);
    return hidden;
  }
  if (Status free = check_replaceable_recovery(path, *setting); !free) return free;
  if (Status written = write_private_file(path, text); !written) return written;
  std::error_code unknown;
  print("\nWrote " + std::filesystem::absolute(path, unknown).string() +
        ". It has the password and the keys, and is all that new hosts need for `kith snapshot "
        "restore --all --recovery-file FILE`. Keep it away from the cluster." +
        caveat + "\n");
  return {};
}

Status offer_recovery_file(const AgentClient& agent, bool second) {
  const std::string name = second ? "kith-recovery-second.json" : "kith-recovery.json";
  if (isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0) {
    print(std::string("\nWrite all that a restore needs to the private file ./") + name +
          "? [y/N] ");
    (void)std::fflush(stdout);
    std::array<char, 16> line{};
    if (std::fgets(line.data(), line.size(), stdin) != nullptr &&
        (line[0] == 'y' || line[0] == 'Y'))
      return write_recovery_file(agent, name, second);
  }
  print("`" + snapshot_command("setup", second) +
        " --recovery-file FILE` writes one private file with all that a restore "
        "needs. Write it again after each change.\n");
  return {};
}

}  // namespace kith
