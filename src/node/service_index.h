#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "node/store/catalog.h"

namespace kith {

/// What takes all services to work out, kept for the queries about one. It is rebuilt at the first
/// query after the catalog's layout has changed.
class ServiceIndex {
 public:
  explicit ServiceIndex(const Catalog& catalog) : catalog_(catalog) {}

  /// The names of the services that `key` may mean, as a name or the beginning of an id.
  [[nodiscard]] std::vector<std::string> matching(std::string_view key);
  /// ServiceEntry::addresses
  [[nodiscard]] std::map<std::string, std::string> addresses(const std::string& service_id);

 private:
  void refresh();

  const Catalog& catalog_;
  std::optional<uint64_t> layout_changes_;
  std::multimap<std::string, std::string, std::less<>> names_;           ///< by id
  std::map<std::string, std::map<std::string, std::string>> addresses_;  ///< by id
};

}  // namespace kith
