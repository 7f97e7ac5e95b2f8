#include "setup/joining.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <memory>

#include <yaml-cpp/yaml.h>

#include "agent/identity_file.h"
#include "base/text.h"
#include "cli/private_output.h"
#include "cli/terminal.h"
#include "copier/tree/files.h"
#include "setup/cluster_calls.h"
#include "setup/commands.h"
#include "setup/file_changes.h"
#include "setup/preflight.h"
#include "state/witness_doc.h"

namespace kith::setup {
namespace {

Result<Invitation> ask_for_invitation(const std::string& path) {
  if ((path.starts_with(kInvitationPrefix) || path.starts_with(kSingleUsePrefix) ||
       path.starts_with(kForWitnessPrefix)) &&
      access(path.c_str(), F_OK) != 0)
    return fail(
        "--join takes `-` or a file, because other users can read a command line; if any "
        "may have, run `kith key rotate` in the cluster and get a new invitation");
  const bool typed = path == "-" && isatty(STDIN_FILENO) != 0;
  const auto close_file = [](std::FILE* file) { std::fclose(file); };
  const std::unique_ptr<std::FILE, decltype(close_file)> file(
      path == "-" ? nullptr : std::fopen(path.c_str(), "re"));
  if (path != "-" && !file)
    return fail(std::string("the file of --join cannot be read: ") + std::strerror(errno));
  if (typed) print("Paste the output of `kith invite`: ", stderr);
  std::string text;
  for (int c = 0;
       text.size() <= kMaxInvitation && (c = std::fgetc(file ? file.get() : stdin)) != EOF;) {
    // A pasted line may have been wrapped; an empty one ends the attempt.
    if (typed && c == '\n' && (text.empty() || text.back() == '\n' || read_invitation(text))) break;
    text += static_cast<char>(c);
    if (typed && c == '\n') print("(incomplete; paste the rest, or press Enter) ", stderr);
  }
  return read_invitation(text);
}

Status check_output(const std::string& path) {
  if (path.empty()) return make_output_private();
  if (access(path.c_str(), F_OK) == 0)
    return fail("--output: " + path + " exists; move it away, or name another file");
  const std::string folder = std::filesystem::absolute(path).parent_path();
  return access(folder.c_str(), W_OK) == 0 ? Status{} : copier::errno_fault("write to", folder);
}

Status print_joined_config(const InstallOptions& options, const Config& shared) {
  auto config = with_options(shared, options);
  if (!config) return fail(config.error());
  if (!config->witness) {
    const auto own = reach_cluster(*config);
    // The file may be for another host, or for later.
    if (!own && own.error().code != ErrorCode::kUnavailable) return fail(own.error());
    own ? follow_address_family(*own, *config)
        : print("warning: " + own.error().message + "\n", stderr);
  }
  if (const Status kept = check_on_disk("data_dir", config->data_dir); !kept)
    print("warning: " + kept.error().message + ", or set another data_dir\n", stderr);
  const std::string text = privacy_comment(*config) + config_text(*config);
  if (options.output.empty())
    return std::fputs(text.c_str(), stdout) >= 0 && std::fflush(stdout) == 0
               ? Status{}
               : copier::errno_fault("write to", "standard output");
  FileChanges files;
  const Status written = files.write(std::filesystem::absolute(options.output), text, 0600);
  if (written) files.keep();
  return written;
}

Status join_by_hand(const InstallOptions& options) {
  if (Status writable = check_output(options.output); !writable) return writable;
  const auto invited = accept_invitation(options, [&](const Config& shared) {
    const auto config = with_options(shared, options);
    return config ? Status{} : fail(config.error());
  });
  if (!invited) return fail(invited.error());
  const Status printed = print_joined_config(options, invited->shared);
  return printed ? printed : fail(invited->explain(printed.error()));
}

}  // namespace

Error Invited::explain(Error error) const {
  if (!used_up || error.message.ends_with(kGetAnother)) return error;
  if (!error.message.ends_with('.')) error.message += '.';
  error.message += std::string(" The invitation is used up") + kGetAnother;
  return error;
}

std::string privacy_comment(const Config& config) {
  return config.witness ? "# Keep this file private until the witness has joined.\n"
                        : "# Keep this file private: its key gives root access to every host.\n";
}

Result<Invited> accept_invitation(const InstallOptions& options,
                                  const std::function<Status(const Config&)>& rehearse) {
  auto invitation = ask_for_invitation(*options.join);
  if (!invitation) return fail(invitation.error());
  const auto* once = std::get_if<SingleUse>(&*invitation);
  if (once == nullptr && options.witness)
    return fail(
        "this invitation has the cluster key, which a witness must not get; run `kith invite "
        "--witness` for another, or join as a full member with --no-docker");
  if (once != nullptr && once->for_witness && !options.witness)
    return fail(
        "this invitation admits only a witness; add --witness, or run `kith invite` for another");
  if (once == nullptr) return Invited{std::get<Config>(std::move(*invitation))};
  Config stand_in;
  stand_in.cluster = once->cluster;
  stand_in.key = ClusterKey::generate().secret;
  stand_in.gossip.port = once->addresses.back().port;
  for (const Endpoint& address : once->addresses) stand_in.join.push_back(address.text());
  if (options.witness) {
    stand_in.witness = true;
    stand_in.key = (once->for_witness ? once->token : witness_token(once->token)).secret;
    return Invited{std::move(stand_in)};
  }
  if (Status possible = rehearse(stand_in); !possible) return fail(possible.error());
  auto shared = redeem(*once);
  if (!shared) return fail(shared.error());
  return Invited{std::move(*shared), true};
}

Result<Config> with_options(Config shared, const InstallOptions& options) {
  if (!options.name.empty()) shared.node.name = options.name;
  if (!options.address.empty()) shared.node.address = options.address;
  shared.node.advertise = options.advertise;
  if (options.no_docker) shared.engine.docker_socket.clear();
  auto checked = parse_config(config_text(shared), "");
  if (checked) return checked;
  const std::string& fault = checked.error().message;  // `:LINE: KEY: why`
  return fail(fault.substr(fault.find(' ') + 1));
}

void follow_address_family(const std::string& own, Config& config) {
  // `auto` would prefer IPv4, and all hosts must use one family.
  if (own.find(':') != std::string::npos && config.node.address == "auto")
    config.node.address = own + "/64";
}

Result<std::string> rejoined_config(const std::string& text, const Config& shared,
                                    bool all_shared) {
  try {
    YAML::Node file = YAML::Load(with_line_feeds(text));
    file.remove("key_file");
    file["cluster"] = shared.cluster;
    file["key"] = to_base64(shared.key);
    file["join"] = shared.join;
    if (shared.witness) file["witness"] = "on";
    const YAML::Node invited = YAML::Load(config_text(shared));
    for (const char* section : {"discovery", "gossip", "overlay"}) {
      if (!all_shared) break;
      file.remove(section);
      if (invited[section]) file[section] = invited[section];
    }
    return YAML::Dump(file) + "\n";
  } catch (const YAML::Exception& fault) {
    return fail(std::string("the configuration cannot be rewritten: ") + fault.what());
  }
}

Result<std::string> retire_identity(const std::string& data_dir, const std::string& reason) {
  const auto identity = load_identity(data_dir);
  if (!identity) return fail(identity.error());
  auto files = node_files(data_dir);
  if (!files) return fail(files.error());
  const std::string folder = data_dir + "/" + reason + "-" + identity->id().docker_id();
  if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST)
    return copier::errno_fault("create", folder);
  std::erase_if(*files, [](const std::string& file) {
    return file.ends_with("/backup-keys") || file.ends_with("/taken-name");
  });
  // These last: another attempt needs one of them to tell that this host was removed.
  std::ranges::partition(*files, [](const std::string& file) {
    return !file.ends_with("/identity") && !file.ends_with("/removed");
  });
  for (const std::string& file : *files)
    if (std::rename(file.c_str(), (folder + file.substr(file.rfind('/'))).c_str()) != 0)
      return copier::errno_fault("move", file);
  if (Status synced = copier::sync_folder(data_dir); !synced) return fail(synced.error());
  return folder;
}

int init_joined(const InstallOptions& options) {
  const Status done = join_by_hand(options);
  if (!done) print_err("kith: %s\n", done.error().message.c_str());
  return done ? 0 : 1;
}

}  // namespace kith::setup
