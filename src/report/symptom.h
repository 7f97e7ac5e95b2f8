#pragma once

#include <cstdint>
#include <string>

namespace kith {

enum class Urgency : uint8_t {
  kPassing,  ///< it should end by itself, like a copy that catches up, or it can wait
  kLasting,  ///< it matters once it has lasted
  kAtOnce,   ///< it matters however short it is, like a crash loop or a failed run
};

/// One thing that is wrong. Code and subject identify it, so neither holds a count or a time.
struct Symptom {
  std::string code;     ///< `snapshot_failed`. It is part of the API, and never changes.
  std::string subject;  ///< the name of a project, service or the like; may be empty
  /// A sentence with its fix. Anyone may read it, so it quotes no URL, command or program's output.
  std::string text;
  std::string output = {};  ///< what a program said; only administrators see it
  std::string host = {};    ///< a name: if that host has failed, that is the cause
  std::string service = {};
  std::string project = {};
  bool local = false;  ///< only this host can know it
  Urgency urgency = Urgency::kLasting;
};

}  // namespace kith
