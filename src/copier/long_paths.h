#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/tar_end.h"

namespace kith::copier {

/// GNU tar writes paths of any length, but cannot extract one beyond PATH_MAX. This gives such
/// members of a pax stream short names, and renames them once tar has ended.
class LongPaths {
 public:
  static constexpr size_t kMaxRemembered = 64 << 20;  ///< bytes of all long paths together

  /// Takes the next piece of the stream, and returns what tar is to read.
  [[nodiscard]] Result<std::string> shorten(ByteView bytes);
  [[nodiscard]] bool reached_end() const { return end_.reached(); }
  /// `root`: where tar has extracted the stream. It follows no link.
  [[nodiscard]] Status put_in_place(int root) const;

 private:
  [[nodiscard]] std::string rewritten(std::string member, bool hard_link);
  [[nodiscard]] std::string short_name(std::string_view name);

  TarEnd end_;
  std::string block_;
  std::string extended_;  ///< a pax header with its records, until the header that it describes
  std::map<std::string, std::string> short_names_;  ///< by path, so a folder precedes its content
  size_t remembered_ = 0;
};

}  // namespace kith::copier
