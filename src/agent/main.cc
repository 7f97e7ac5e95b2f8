#include <netdb.h>
#include <sodium.h>
#include <sysexits.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string_view>

#include "agent/agent.h"
#include "agent/compose_twins.h"
#include "agent/config.h"
#include "agent/config_check.h"
#include "agent/dns_keeper.h"
#include "agent/host_tuning.h"
#include "agent/identity_file.h"
#include "agent/log.h"
#include "agent/loop_priority.h"
#include "agent/witness_agent.h"
#include "cli/import/import_command.h"
#include "cli/main.h"
#include "cli/private_output.h"
#include "cli/terminal.h"
#include "copier/control.h"
#include "copier/copier.h"
#include "engine/guard/guard.h"
#include "gossip/key_ring.h"
#include "io/kept_socket.h"
#include "setup/commands.h"
#include "setup/preflight.h"

// glibc's own, in no header: a static program must not load the host's NSS modules.
extern "C" int __nss_configure_lookup(const char* database, const char* services);

namespace kith {
extern const char kCommit[];  // commit.cc.in
}

namespace {

void keep_from_nss() {
  __nss_configure_lookup("hosts", "files dns");
  for (const char* database : {"passwd", "group", "services", "protocols", "networks"})
    __nss_configure_lookup(database, "files");
}

int run_agent(const std::string& path, bool check, bool& start_again) {
  auto config = kith::load_config(path);
  if (!config) {
    kith::print_err("%s\n", config.error().message.c_str());
    return 1;
  }
  if (check) return kith::check_config(*config);
  kith::open_log(config->log.level, config->log.format == "json");
  if (const auto warning = kith::key_warning(*config))
    kith::log_line(kith::LogLevel::kWarn, *warning);
  for (const std::string& mistake : config->mistakes)
    kith::log_line(kith::LogLevel::kError, mistake);
  if (const auto kept = kith::setup::check_on_disk("data_dir", config->data_dir); !kept)
    kith::log_line(kith::LogLevel::kWarn, kept.error().message);
  if (config->witness) {
    const kith::Status ran = kith::run_witness(*config);
    if (!ran) kith::print_err("kith: %s\n", ran.error().message.c_str());
    return ran ? 0 : 1;
  }
  kith::Loop loop;
  auto agent = kith::Agent::open(loop, *config);
  if (!agent) {
    kith::print_err("kith: %s\n", agent.error().message.c_str());
    return 1;
  }
  for (const std::string& refused : kith::tune_host())
    kith::log_line(kith::LogLevel::kWarn, refused);
  const std::string why = [&] {
    const kith::LoopPriority priority;
    if (!priority.refusal().empty()) kith::log_line(kith::LogLevel::kWarn, priority.refusal());
    kith::ComposeTwins twins(loop, **agent);
    return (*agent)->run();
  }();
  start_again = (*agent)->address_changed();
  if ((*agent)->left_clean()) {
    agent->reset();
    // It left all the same: whoever starts agents must not start this one again.
    if (auto emptied = kith::empty_data_dir(config->data_dir); !emptied)
      kith::log_line(kith::LogLevel::kError, emptied.error().message);
  }
  if (why.empty()) return 0;
  kith::print_err("kith: %s\n", why.c_str());
  if (start_again) return EXIT_FAILURE;
  return EX_CONFIG;  // config/kith.service does not start it again
}

int print_initial_config(const std::string& cluster) {
  if (const kith::Status hidden = kith::make_output_private(); !hidden) {
    kith::print_err("kith: %s\n", hidden.error().message.c_str());
    return 1;
  }
  std::fputs(kith::initial_config(cluster, kith::ClusterKey::generate().secret).c_str(), stdout);
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  // Before all else: what it never touches needs no memory.
  if (argc == 3 && std::string_view(argv[1]) == "guard") return kith::run_guard(argv[2]);
  if (argc == 3 && std::string_view(argv[1]) == kith::KeptSocket::kKeeperCommand)
    return kith::run_socket_keeper(argv[2]);
  keep_from_nss();
  std::signal(SIGPIPE, SIG_IGN);
  if (sodium_init() < 0) {
    std::fputs("kith: cannot get random numbers from the operating system\n", stderr);
    return 1;
  }
  if (argc == 3 && std::string_view(argv[1]) == kith::copier::kCopierCommand)
    return kith::copier::run_copier(argv[2]);
  if (argc == 3 && std::string_view(argv[1]) == kith::kDnsKeeperCommand)
    return kith::run_dns_keeper(argv[2]);
  if (argc > 1 && std::string_view(argv[1]) == kith::kSecretReaderCommand)
    return kith::run_secret_reader(argv[2]);
  namespace setup = kith::setup;
  const kith::SetupHooks setup_hooks{setup::install,     setup::uninstall, setup::invite,
                                     setup::init_joined, setup::hand_over, setup::reset,
                                     setup::confirm};
  bool start_again = false;
  const auto agent = [&](const std::string& path, bool check) {
    return run_agent(path, check, start_again);
  };
  const int status =
      kith::run_cli(argc, argv, {agent, print_initial_config, setup_hooks, kith::kCommit});
  // An init system does that itself, and hands over the sockets that it keeps.
  if (start_again && !kith::runs_in_service()) execvp(argv[0], argv);
  return status;
}
