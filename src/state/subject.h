#pragma once

// What a message is about. kith stores a protected host as the service `host-nas_containers` of the
// project `host-nas`. Its owner knows neither name, so a sentence gets its subject from here.

#include <cstdint>
#include <string>
#include <string_view>

#include "state/in_place.h"

namespace kith {

struct Subject {
  enum class Kind : uint8_t { kService, kProject, kHost };
  Kind kind = Kind::kService;
  std::string name;  ///< as commands take it: `web` or `web.1`, `blog`, `nas`

  /// Of a service or one of its slots. The name tells its kind, also after the service is gone.
  [[nodiscard]] static Subject of(std::string_view service);
  [[nodiscard]] static Subject of(const SlotKey& slot) { return of(slot.text()); }
  /// The name does not tell its kind, because any project may be called `host-tools`.
  [[nodiscard]] static Subject of_project(const std::string& project, bool is_unit);
  [[nodiscard]] static Subject of_unit(const std::string& unit) { return of_project(unit, true); }

  [[nodiscard]] bool is_host() const { return kind == Kind::kHost; }
  /// Of a service: the project that it is in.
  [[nodiscard]] Subject whole(const std::string& project) const;

  /// Always a singular: `web.1`, `blog`, `nas's workload`.
  [[nodiscard]] std::string text() const;
  /// `service web`, `nas's workload`
  [[nodiscard]] std::string with_kind() const;
  /// Those that grant its lease: `its voters`, `the hosts`.
  [[nodiscard]] std::string voters() const;

  /// What precedes the target in `kith move`: `web.1`, `--stack blog`, `--all -p nas`.
  [[nodiscard]] std::string move_arguments() const;
  // Commands, in backticks.
  [[nodiscard]] std::string move_command(const std::string& to) const;
  [[nodiscard]] std::string logs_command() const;
  [[nodiscard]] std::string tasks_command() const;
};

}  // namespace kith
