#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <thread>

#include "setup/init_system.h"

namespace kith::setup {
namespace {

constexpr const char* kOpenRcLog = "/var/log/kith.log";  // config/kith.openrc
constexpr const char* kRunlevelLink = "/etc/runlevels/default/kith";
constexpr int kOpenRcPolls = 150;
constexpr auto kOpenRcPoll = std::chrono::milliseconds(100);

bool service_is(const std::string& state) {
  return access(("/run/openrc/" + state + "/kith").c_str(), F_OK) == 0;
}

std::string variable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

template <class Condition>
bool comes_true(Condition condition) {
  for (int poll = 0; poll < kOpenRcPolls && !condition(); ++poll)
    std::this_thread::sleep_for(kOpenRcPoll);
  return condition();
}

class OpenRc final : public InitSystem {
 public:
  [[nodiscard]] Init kind() const override { return Init::kOpenRc; }

  [[nodiscard]] State state() const override {
    return {.exists = access("/etc/init.d/kith", F_OK) == 0,
            .enabled = access(kRunlevelLink, F_OK) == 0,
            .active = service_is("started"),
            .starting = service_is("starting")};
  }

  [[nodiscard]] std::string process() const override {
    if (!service_is("started")) return {};
    return copier::read_file("/run/openrc/options/kith/child_pid").value_or("");
  }

  [[nodiscard]] Stop reason_of_stop() const override {
    // A person who runs the command decides for themselves.
    if (variable("RC_SVCNAME").empty() || variable("RC_GOINGDOWN") == "YES") return Stop::kShutdown;
    // Debian stops its services by a change to the runlevel `off`, which does not set RC_GOINGDOWN.
    if (access("/run/openrc/rc.stopping", F_OK) == 0) return Stop::kShutdown;
    return variable("RC_CMD") == "restart" ? Stop::kRestart : Stop::kServiceOnly;
  }

  [[nodiscard]] Status reload() const override { return run_to_end({"rc-update", "--update"}); }
  [[nodiscard]] Status enable() const override {
    return state().enabled ? Status{} : run_to_end({"rc-update", "add", "kith", "default"});
  }

  [[nodiscard]] Status restart() const override {
    const Status started = run_to_end({"rc-service", "kith", "restart"});
    // supervise-daemon returns before it has started the agent.
    if (started) (void)comes_true([this] { return !process().empty(); });
    return started;
  }

  [[nodiscard]] Status stop_and_disable() const override {
    // This fails while the service stops by itself, as it does after `kith leave`.
    const Status asked = run_to_end({"rc-service", "--ifstarted", "kith", "stop"});
    if (!comes_true([] { return !service_is("started") && !service_is("stopping"); }))
      return asked ? fail("the service kith does not stop; see " + log()) : asked;
    (void)run_to_end({"rc-service", "--ifstarted", "kith-copier", "stop"});
    return state().enabled ? run_to_end({"rc-update", "del", "kith", "default"}) : Status{};
  }

  void stop_wireguard() const override {
    (void)run_to_end({"rc-service", "--ifstarted", "kith-wireguard", "stop"});
  }

  [[nodiscard]] std::string command(const std::string& verb) const override {
    return "`rc-service kith " + verb + "`";
  }
  [[nodiscard]] std::string place_for_changes(const ServiceFile& unit) const override {
    return "/etc/conf.d/" + copier::split_path(unit.path).second;
  }
  [[nodiscard]] std::string last_log_line() const override {
    const auto tail = output_of({"tail", "-n", "50", kOpenRcLog});
    // The agent's last words, and not those of OpenRC.
    const size_t start = tail ? ("\n" + *tail).rfind("\nkith: ") : std::string::npos;
    return start == std::string::npos ? "" : tail->substr(start, tail->find('\n', start) - start);
  }
  [[nodiscard]] std::string log() const override { return kOpenRcLog; }
};

}  // namespace

std::unique_ptr<InitSystem> running_openrc() {
  return access("/run/openrc/softlevel", F_OK) == 0 ? std::make_unique<OpenRc>() : nullptr;
}

}  // namespace kith::setup
