#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "copier/tree/files.h"
#include "setup/layout.h"

namespace kith::setup {

/// The agent's service under this host's init system. Every call blocks.
class InitSystem {
 public:
  struct State {
    bool exists = false;
    bool enabled = false;
    bool active = false;
    bool starting = false;
  };
  /// Why the init system runs `kith leave --shutdown`.
  enum class Stop : uint8_t { kRestart, kServiceOnly, kShutdown, kAgentHasExited };

  virtual ~InitSystem() = default;

  [[nodiscard]] virtual Init kind() const = 0;
  [[nodiscard]] virtual State state() const = 0;
  /// Changes when the agent exits. Empty while none runs.
  [[nodiscard]] virtual std::string process() const = 0;
  [[nodiscard]] virtual Stop reason_of_stop() const = 0;

  /// After its files have changed.
  [[nodiscard]] virtual Status reload() const = 0;
  /// Starts it at each boot.
  [[nodiscard]] virtual Status enable() const = 0;
  /// Also if it is stopped.
  [[nodiscard]] virtual Status restart() const = 0;
  [[nodiscard]] virtual Status stop_and_disable() const = 0;
  /// The agent's service starts wireguard-go. This keeps it for an older one after a downgrade.
  virtual void enable_wireguard() const {}
  /// It carries the containers' traffic without the agent, so it stops only when kith goes.
  virtual void stop_wireguard() const = 0;

  // For messages.
  /// The command that does `verb` to the service, in backquotes.
  [[nodiscard]] virtual std::string command(const std::string& verb) const = 0;
  /// Completes "move your changes to".
  [[nodiscard]] virtual std::string place_for_changes(const ServiceFile& unit) const = 0;
  [[nodiscard]] virtual std::string last_log_line() const = 0;
  /// Completes "see".
  [[nodiscard]] virtual std::string log() const = 0;
};

/// Null unless that init system runs this host.
[[nodiscard]] std::unique_ptr<InitSystem> running_systemd();
[[nodiscard]] std::unique_ptr<InitSystem> running_openrc();
[[nodiscard]] std::unique_ptr<InitSystem> running_init_system();

struct TakenHost {
  std::unique_ptr<InitSystem> init;
  copier::Fd lock;  ///< keeps other installations waiting
};
/// Checks for root and an init system.
[[nodiscard]] Result<TakenHost> take_host(const std::string& command);

/// Its output. A status other than 0 is a failure, with what the program said.
[[nodiscard]] Result<std::string> output_of(const std::vector<std::string>& words);
[[nodiscard]] Status run_to_end(const std::vector<std::string>& words);

/// Asks only at a terminal. The default is no.
[[nodiscard]] bool user_agrees(const std::string& question);

}  // namespace kith::setup
