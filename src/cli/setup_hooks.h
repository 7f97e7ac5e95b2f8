#pragma once

#include <functional>
#include <optional>
#include <string>

namespace kith {

struct InstallOptions {
  std::optional<std::string> join;  ///< the file with the invitation; `-` is standard input
  std::string cluster;              ///< empty: not given, as are the next five
  std::string name;
  std::string address;
  std::string advertise;
  std::string prefix;
  std::string output;  ///< of `kith init --join`
  bool witness = false;
  bool no_docker = false;
  bool force = false;
  bool reset = false;
  bool context = false;
  bool no_context = false;
};

struct InviteOptions {
  bool with_key = false;
  bool witness = false;
  std::string address;  ///< of that witness
  std::string ttl = "1h";
};

struct UninstallOptions {
  bool force = false;
  bool purge = false;
  bool yes = false;
};

/// The commands that set a host up. Each returns the exit status.
struct SetupHooks {
  std::function<int(const InstallOptions&)> install;
  std::function<int(const UninstallOptions&)> uninstall;
  std::function<int(const std::string& config, const InviteOptions&)> invite;
  std::function<int(const InstallOptions&)> init_joined;
  std::function<int(const std::string& socket)> hand_over;
  std::function<int(const std::string& config, bool force)> reset;
  std::function<int(const std::string& config)> confirm;
};

}  // namespace kith
