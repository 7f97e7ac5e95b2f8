#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "io/command.h"
#include "setup/init_system.h"

namespace kith::setup {
namespace {

/// A property of kith.service; empty if systemd does not answer.
std::string unit_property(const std::string& name) {
  return output_of({"systemctl", "show", "--value", "--property", name, "kith.service"})
      .value_or("");
}

Status systemctl(const std::string& verb, const std::string& unit = "kith.service") {
  return run_to_end({"systemctl", verb, unit});
}

class Systemd final : public InitSystem {
 public:
  [[nodiscard]] Init kind() const override { return Init::kSystemd; }

  [[nodiscard]] State state() const override {
    const std::string active = unit_property("ActiveState");
    return {.exists = unit_property("LoadState") == "loaded",
            .enabled = unit_property("UnitFileState") == "enabled",
            .active = active == "active",
            .starting = active == "activating"};
  }

  [[nodiscard]] std::string process() const override {
    const std::string id = unit_property("MainPID");
    return id == "0" ? "" : id;
  }

  [[nodiscard]] Stop reason_of_stop() const override {
    // systemd also runs ExecStop after the agent has exited, and keeps its socket open meanwhile.
    if (std::getenv("INVOCATION_ID") != nullptr && unit_property("MainPID") == "0" &&
        unit_property("LoadState") == "loaded")
      return Stop::kAgentHasExited;
    if (const auto end = run_command({"systemctl", "is-system-running"});
        end && end->output == "stopping")
      return Stop::kShutdown;
    const auto jobs = output_of({"systemctl", "list-jobs", "--no-legend", "kith.service"});
    return jobs && jobs->find(" stop ") != std::string::npos ? Stop::kServiceOnly : Stop::kRestart;
  }

  [[nodiscard]] Status reload() const override {
    return run_to_end({"systemctl", "daemon-reload"});
  }
  /// `reenable`, because the unit may have moved between /etc and a package's folder.
  [[nodiscard]] Status enable() const override { return systemctl("reenable"); }
  [[nodiscard]] Status restart() const override { return systemctl("restart"); }

  [[nodiscard]] Status stop_and_disable() const override {
    const Status stopped = systemctl("stop");
    for (const char* unit :
         {"kith-copier.service", "kith-handover.service", "kith-last-round.service"})
      (void)systemctl("stop", unit);
    const Status disabled = systemctl("disable");
    (void)systemctl("reset-failed");
    return stopped ? disabled : stopped;
  }

  void enable_wireguard() const override { (void)systemctl("reenable", "kith-wireguard.service"); }
  void stop_wireguard() const override {
    for (const char* verb : {"stop", "disable"}) (void)systemctl(verb, "kith-wireguard.service");
  }

  [[nodiscard]] std::string command(const std::string& verb) const override {
    return "`systemctl " + verb + " kith`";
  }
  [[nodiscard]] std::string place_for_changes(const ServiceFile& unit) const override {
    return "a drop-in with `systemctl edit " + std::filesystem::path(unit.path).stem().string() +
           "`";
  }
  [[nodiscard]] std::string last_log_line() const override {
    return output_of({"journalctl", "-q", "-o", "cat", "-n", "1", "--since=-2min", "-t", "kith"})
        .value_or("");
  }
  [[nodiscard]] std::string log() const override { return "`journalctl -u kith`"; }
};

}  // namespace

std::unique_ptr<InitSystem> running_systemd() {
  return access("/run/systemd/system", F_OK) == 0 ? std::make_unique<Systemd>() : nullptr;
}

}  // namespace kith::setup
