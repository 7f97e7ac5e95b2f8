#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kith::compose {

class Variables;

/// Where relative paths of a file begin, and what it is called in messages.
struct Source {
  std::string name;
  std::string directory;
  std::shared_ptr<const Variables> variables;  ///< an included file has more than the project
};

/// `compose.yaml:12`
struct Place {
  std::shared_ptr<const Source> source;
  int line = 0;  ///< from 1; 0: of no file
  [[nodiscard]] std::string text() const;
};

/// Everything that is wrong with a stack, one line each, and what is only worth a word.
class Faults {
 public:
  void add(const Place& place, const std::string& path, const std::string& why);
  void warn(const Place& place, const std::string& path, const std::string& what);
  [[nodiscard]] bool any() const { return count_ > 0; }
  /// The first kMaxShown, then how many more; without a newline at the end.
  [[nodiscard]] std::string text() const;
  [[nodiscard]] const std::vector<std::string>& warnings() const { return warnings_; }

 private:
  static constexpr size_t kMaxShown = 20;
  std::vector<std::string> faults_;
  std::vector<std::string> warnings_;
  size_t count_ = 0;
};

struct Member;

/// One value of a Compose file: anchors and merge keys followed, variables put in.
struct Node {
  enum class Kind : uint8_t { kNull, kScalar, kList, kMap };
  /// Of an override file: `!reset` takes a value away, `!override` replaces instead of merging.
  enum class Tag : uint8_t { kNone, kReset, kOverride };

  Kind kind = Kind::kNull;
  Tag tag = Tag::kNone;
  bool quoted = false;  ///< a scalar that is a text whatever it looks like
  std::string text;     ///< of a scalar
  std::vector<Node> items;
  std::vector<Member> members;  ///< in the file's order, each key once
  Place place;

  [[nodiscard]] const Node* find(std::string_view key) const;
  Node* find(std::string_view key);
  /// The member, made if it is missing.
  Node& at(std::string_view key);
  void erase(std::string_view key);
};

struct Member {
  std::string key;
  Node value;
  Place place;  ///< of the key
};

/// For messages: `"80:80"`, `a list`, `nothing`.
[[nodiscard]] std::string shown(const Node& node);

}  // namespace kith::compose
