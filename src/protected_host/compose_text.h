#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace kith::protected_host {

/// What a project's Compose files say and Docker does not. They cannot be evaluated without the
/// owner's variables, so this only searches them, and may find too much.
class ComposeText {
 public:
  static constexpr size_t kMaxFiles = 64;
  /// Nothing if the file cannot be read.
  using Read = std::function<std::optional<std::string>(const std::string&)>;

  /// Also reads the files that they name for `include` or `extends`.
  ComposeText(std::vector<std::string> files, const Read& read);

  [[nodiscard]] bool has_key(const std::string& key) const { return keys_.contains(key); }
  /// Whether Compose may copy a config or a secret into a container.
  [[nodiscard]] bool may_inject() const;
  /// Whether that path in a container is the target of one.
  [[nodiscard]] bool names(const std::string& path) const;
  /// Whether `names` knows every target.
  [[nodiscard]] bool complete() const { return complete_; }

 private:
  /// Returns the names of YAML files in it.
  std::vector<std::string> scan(const std::string& text);

  std::set<std::string> keys_;
  std::set<std::string> targets_;
  bool all_read_ = true;
  bool complete_ = true;
};

}  // namespace kith::protected_host
