#pragma once

#include <cstdint>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "compose/node.h"

namespace kith::compose {

/// The upper bound of an integer that has no limit of its own.
constexpr int64_t kMost = int64_t{1} << 62;

/// A value, or none, with its path: `services.web.ports[0]`. Reading one that is there and wrong is
/// a fault, and gives nothing. Lives as long as its Node and Faults.
class Field {
 public:
  Field(const Node* node, Place place, std::string path, Faults& faults);

  [[nodiscard]] bool present() const { return node_ != nullptr; }
  [[nodiscard]] const Node* node() const { return node_; }
  [[nodiscard]] const std::string& path() const { return path_; }
  [[nodiscard]] const Place& place() const { return place_; }
  [[nodiscard]] bool is(Node::Kind kind) const { return node_ != nullptr && node_->kind == kind; }

  void refuse(const std::string& why) const { faults_->add(place_, path_, why); }
  /// `VALUE is not WHAT`
  void refuse_value(const std::string& what) const;
  void warn(const std::string& what) const { faults_->warn(place_, path_, what); }

  /// Another value at the same place.
  [[nodiscard]] Field with(const Node& other) const { return {&other, place_, path_, *faults_}; }
  /// A member; nothing unless this is a group of keys, which `only()` looks at.
  [[nodiscard]] Field operator[](std::string_view key) const;
  [[nodiscard]] std::vector<Field> list() const;
  [[nodiscard]] std::vector<std::pair<std::string, Field>> members() const;

  [[nodiscard]] std::optional<std::string> text() const;
  [[nodiscard]] std::string text_or(std::string fallback) const;
  [[nodiscard]] std::optional<bool> boolean() const;
  [[nodiscard]] std::optional<int64_t> integer(int64_t least, int64_t most) const;
  [[nodiscard]] std::optional<double> decimal(double least, double most) const;
  /// `1m30s`, in nanoseconds.
  [[nodiscard]] std::optional<int64_t> duration() const;
  /// `64m`, `1.5g`, in bytes.
  [[nodiscard]] std::optional<int64_t> size() const;
  [[nodiscard]] std::optional<std::string> word(
      std::initializer_list<std::string_view> words) const;
  /// One text or a list of them.
  [[nodiscard]] std::vector<std::string> texts() const;
  /// A command: a list of words, or a text that is split as Compose splits it.
  [[nodiscard]] std::vector<std::string> words() const;
  /// A map of texts, or a list of `NAME=VALUE`; no value where none is given.
  [[nodiscard]] std::map<std::string, std::optional<std::string>> pairs() const;
  /// The same with nothing for no value.
  [[nodiscard]] std::map<std::string, std::string> texts_by_name() const;

  /// A fault for every key that is none of these, with the one that may be meant. Keys that begin
  /// with `x-` are the user's.
  void only(std::initializer_list<std::string_view> keys) const;
  void only(const std::vector<std::string>& keys) const;

 private:
  [[nodiscard]] const Node* scalar(const char* what) const;

  const Node* node_;  ///< null for nothing
  Place place_;
  std::string path_;
  Faults* faults_;
};

}  // namespace kith::compose
