#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/error.h"
#include "cluster/cluster.h"

namespace kith {

/// What a client posts of a secret or a config.
struct PostedData {
  std::string name;
  std::map<std::string, std::string> labels;
  std::string data;  ///< base64
  std::string templating;
};

/// A refusal names what kith has not.
[[nodiscard]] Answer<PostedData> parse_posted_data(const std::string& body, DataKind kind);
/// Whether one may be made so: name, and size of its content.
[[nodiscard]] Answer<void> check_new_data(const PostedData& posted, DataKind kind);

/// The cluster's secrets and configs, read once: they may be large.
class KnownData {
 public:
  explicit KnownData(const Cluster& cluster) : cluster_(cluster) {}
  const std::vector<DataEntry>& of(DataKind kind);
  /// One that has lost against another of its name, and that the service still uses. Else null.
  const DataDoc* overwritten(const DataRef& ref, const std::string& service);

 private:
  const Cluster& cluster_;
  std::optional<std::vector<DataEntry>> secrets_;
  std::optional<std::vector<DataEntry>> configs_;
  std::map<std::string, DataDoc> overwritten_;  ///< by ID
};

/// A service's secrets and configs are there, or in `coming`, and templates among them find what
/// they name.
[[nodiscard]] Answer<void> check_data_of(const std::string& spec_json, KnownData& known,
                                         const std::vector<DataDoc>& coming);
[[nodiscard]] Answer<void> check_data_of(const std::string& spec_json, const Cluster& cluster);

}  // namespace kith
