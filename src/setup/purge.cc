#include "setup/purge.h"

#include <unistd.h>

#include <thread>

#include "base/shell_word.h"
#include "cli/client.h"
#include "copier/places.h"
#include "setup/layout.h"

namespace kith::setup {
namespace {

std::string leftover_line(const Leftover& one) {
  return "- " + one.what + (one.why.empty() ? "" : " (" + one.why + ")") + "\n";
}

/// The copier ends a moment after the agent. Invalid if this host has never had one.
Result<copier::Fd> lock_out_copier(const Config& config) {
  constexpr int kPolls = 150;
  const auto root = copier::Engine(config.engine.docker_socket).root_dir();
  if (!root) return fail(root.error());
  const std::string file = copier::copies_folder(*root) + "/copier.lock";
  if (!copier::name_exists(file)) return copier::Fd();
  for (int i = 0; i < kPolls; ++i, std::this_thread::sleep_for(std::chrono::milliseconds(100)))
    if (auto lock = copier::lock_file(file)) return lock;
  return fail("the copier is still running");
}

/// Those that exist. A host needs them to come back as the same node.
std::vector<Leftover> own_folders(const Config& config) {
  std::vector<Leftover> out = {
      {copier::parent_of(kConfigPath),
       config.witness ? "it has the witness's settings" : "it has the cluster's key"},
      {config.data_dir,
       config.witness ? "it has the witness's votes" : "it has the cluster's state and secrets"}};
  if (!config.engine.docker_socket.empty())
    if (const auto root = copier::Engine(config.engine.docker_socket).root_dir())
      out.push_back({copier::copies_folder(*root), "it says which host's data is the newest"});
  for (const char* path : {"/run/kith", kInstallLock}) out.push_back({path, "until the next boot"});
  std::erase_if(out, [](const Leftover& one) { return access(one.what.c_str(), F_OK) != 0; });
  return out;
}

}  // namespace

Result<Purge> Purge::plan(const Config& config, bool runs) {
  Purge out;
  out.config_ = config;
  if (runs)
    if (Status asked = out.ask_other_hosts(); !asked) return fail(asked.error());
  const auto all = find_leftovers(config, &out.elsewhere_);
  if (!all)
    return fail("--purge cannot tell what kith has on this host: " + all.error().message +
                ". Nothing was changed");
  std::string goes;
  std::string stays;
  for (const Leftover& one : *all) {
    (one.remove ? goes : stays) += leftover_line(one);
    if (one.remove) out.named_.insert(one.what);
  }
  out.text_ =
      (goes.empty() ? "There is nothing for --purge to remove.\n" : "--purge removes:\n" + goes) +
      (stays.empty() ? "" : "It keeps:\n" + stays);
  if (!runs && !stays.empty())
    out.text_ += "The agent is not running, so no other host was asked what it has.\n";
  return out;
}

Status Purge::ask_other_hosts() {
  if (config_.engine.docker_socket.empty()) return {};
  const auto body = AgentClient(config_.api.socket)
                        .ask("GET", "/kith/v1/storage/elsewhere", {}, AgentClient::kForEver);
  auto found = body ? elsewhere_from_json(*body) : fail(body.error());
  if (!found) return fail(found.error());
  elsewhere_ = std::move(*found);
  return {};
}

Status Purge::carry_out() const {
  if (named_.empty()) return {};
  const auto lock = lock_out_copier(config_);
  const auto all = lock ? find_leftovers(config_, &elsewhere_) : fail(lock.error());
  if (!all) return fail("nothing was purged: " + all.error().message);
  std::string failures;
  for (const Leftover& one : *all)
    if (one.remove && named_.contains(one.what))
      if (const Status removed = one.remove(); !removed)
        failures += "\n- " + one.what + ": " + removed.error().message;
  return failures.empty() ? Status{} : fail("not all could be removed:" + failures);
}

std::string leftovers_text(const Config& config, const Purge* purge) {
  std::string out = "This stays, and `kith install` brings the host back with it:\n";
  if (!config.engine.docker_socket.empty())
    out += "- your containers, volumes, folders and images\n";
  std::string own;
  for (const Leftover& one : own_folders(config)) {
    out += leftover_line(one);
    // The owner may have chosen a data_dir that has other files too.
    if (copier::split_path(one.what).second.find("kith") != std::string::npos)
      own += " " + shell_word(one.what);
  }
  const auto all = find_leftovers(config, purge == nullptr ? nullptr : &purge->elsewhere());
  if (!all)
    return out + "kith's copies, image tags and networks cannot be listed: " + all.error().message +
           ". Copies lie in kith-copies in Docker's data-root, and in folders named "
           ".kith-standby-* beside the protected ones.\n";
  bool may_go = false;
  std::string paths;
  std::string volumes;
  for (const Leftover& one : *all) {
    out += leftover_line(one);
    may_go = may_go || one.why.empty();
    for (const std::string& path : one.paths) paths += " " + shell_word(path);
    if (!one.volume.empty()) volumes += " " + shell_word(one.volume);
  }
  if (purge != nullptr && !paths.empty())
    out +=
        "The copies in this list may be the only ones, and can hold passwords. If you do not need "
        "them, run as root:\n  rm -rf" +
        paths + (volumes.empty() ? "" : " && docker volume rm" + volumes) + "\n";
  if (purge != nullptr && !own.empty())
    out += std::string("If this host leaves for good") +
           (all->empty() ? "" : ", and you need no copy in this list") +
           ", run as root:\n  rm -rf" + own + "\n";
  if (purge == nullptr && may_go)
    out +=
        "To remove what other hosts have too, install kith again and run `kith uninstall "
        "--purge`.\n";
  return out;
}

}  // namespace kith::setup
