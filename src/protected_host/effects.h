#pragma once

// What a keeper has its driver do, in this order. The first one that fails ends the pass.

#include <variant>

#include "protected_host/provisions.h"

namespace kith::protected_host {

/// Answered in the Sight. A path that does not answer in time is PathFacts::Kind::kSilent.
struct Look {
  std::set<PathQuestion> paths = {};
  std::set<std::string> tags = {};
  std::set<UnitImage> images = {};
  std::set<StorageItem> definitions = {};
  std::set<std::string> injected = {};
  std::set<std::string> addresses = {};
  bool plugins = false;
  bool devices = false;
  bool listeners = false;
  bool shutting_down = false;
  bool operator==(const Look&) const = default;
};

struct SetMark {
  std::string unit;
  UnitMarks::Kind kind;
  std::string name;
  bool present;
};

struct StoreDefinition {
  StorageItem item;
  std::optional<Definition> definition;  ///< nothing: it is removed
};

/// The driver gives each one a new serial number.
struct SetClearance {
  StorageItem item;
  std::optional<Clearance> clearance;
};

/// Stores the memory, and then installs the gate. Without a rule it removes the gate.
struct Commit {
  std::map<std::string, UnitMemory> memory;
  std::vector<GateRule> rules;
};

struct RemovePermit {
  std::string unit;
};

/// All of UnitFiles.
struct RemoveMarks {
  std::string unit;
};

// After each of the following the marks and Docker are read again.

/// Without force and without their volumes. One that runs, or cannot be removed, stays.
struct Remove {
  std::set<std::string> containers;
};

/// Gives Docker the networks, volumes, tags and links of the definitions, and each job that has no
/// ID or error its container. Starts nothing. The jobs end up in Sight::created.
struct Create {
  std::map<std::string, Definition> definitions = {};  ///< by project
  std::vector<Creation> jobs = {};
  /// By project: removed as by Remove, just before its containers are created. If one of them
  /// stays, or it is known by then that a job fails, nothing of that project is changed.
  std::map<std::string, std::set<std::string>> replaced = {};
  Provisions networks = {};
  Provisions volumes = {};
  std::set<std::string> hosts_tags = {};  ///< these are not moved
};

/// Side by side. Sight::start_errors gets the failures.
struct Start {
  std::vector<std::string> containers;
};

/// Side by side, each container with its own signal and grace period.
struct Stop {
  struct One {
    std::string id;
    Duration grace{};
    std::set<std::string> after = {};  ///< the containers that need it
    Duration wave = Duration::max();   ///< it serves on while one of a higher wave runs

    /// It gets its signal only once that one has ended. These waits form no cycle.
    [[nodiscard]] bool waits_for(const One& other) const {
      return other.wave > wave || after.contains(other.id);
    }
  };
  std::vector<One> containers;
};

using Effect = std::variant<Look, SetMark, StoreDefinition, SetClearance, Commit, RemovePermit,
                            RemoveMarks, Remove, Create, Start, Stop>;

/// One step of a keeper. It gathers the effects and questions, and notes in the Sight what each
/// write will have done, so that the rest of the step builds on it.
class Step {
 public:
  Step(Sight& seen, Now at) : sight(seen), now(at) {}

  // Until it is answered, each of these asks and gives a blank.
  [[nodiscard]] const PathFacts& path(const std::string& path,
                                      PathQuestion::Detail detail = PathQuestion::Detail::kNone);
  [[nodiscard]] UnitImage tag(const std::string& name);
  [[nodiscard]] bool has_image(const UnitImage& image);
  /// Null while it is not answered.
  [[nodiscard]] const Result<Definition>* definition(const StorageItem& item);
  [[nodiscard]] Result<std::vector<std::string>> injected(const std::string& container);
  [[nodiscard]] std::vector<HostFacts::Listener> listeners();
  [[nodiscard]] bool can_bind(const std::string& address);
  [[nodiscard]] std::set<std::string> plugins();
  [[nodiscard]] HostDevices devices();
  [[nodiscard]] bool shutting_down();
  /// Nothing that was derived from a blank may be acted on.
  [[nodiscard]] bool asks() const { return look_ != Look{}; }

  // These do nothing if it is so already.
  void mark(const std::string& unit, UnitMarks::Kind kind, const std::string& name, bool present);
  /// Withdraws the clearance first.
  void store(const StorageItem& item, Definition next);
  void clear(const StorageItem& item, std::optional<Clearance> clearance);
  void commit(std::map<std::string, UnitMemory> memory, std::vector<GateRule> rules);

  void add(Effect effect) { effects_.push_back(std::move(effect)); }
  /// It asks, or has changed Docker. The keeper goes on in its next step.
  [[nodiscard]] bool over() const;
  [[nodiscard]] std::vector<Effect> finish() &&;

  Sight& sight;
  const Now now;

 private:
  std::vector<Effect> effects_;
  Look look_;
};

}  // namespace kith::protected_host
