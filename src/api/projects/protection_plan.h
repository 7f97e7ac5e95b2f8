#pragma once

#include <map>
#include <string>
#include <vector>

#include "api/error.h"
#include "cluster/survey.h"
#include "failover/readiness.h"
#include "failover/standby_check.h"

namespace kith {

/// POST /kith/v1/projects/plan: what protecting a stack would copy, to where, and what speaks
/// against it. It changes nothing.
class ProtectionPlan {
 public:
  [[nodiscard]] static Answer<ProtectionPlan> read(const std::string& body, Cluster& cluster);

  /// For every host.
  [[nodiscard]] StorageQuestion question() const;
  [[nodiscard]] Answer<std::string> answer(const Survey::Outcome& survey);

 private:
  explicit ProtectionPlan(Cluster& cluster) : cluster_(&cluster) {}

  void add_mounts(const ServiceSpec& spec, const std::string& spec_json);
  [[nodiscard]] std::string shown_path(const std::string& path) const;
  [[nodiscard]] DataHost host_of(const NodeView& node, const Survey::Outcome& survey) const;
  void check_services(const NodeView& primary);
  /// Nameless if there is none.
  [[nodiscard]] DataHost choose_standby(const NodeView& primary, const Survey::Outcome& survey);
  [[nodiscard]] std::set<std::string> sharing_stacks();
  void complete_needs(const std::set<std::string>& sharing);
  [[nodiscard]] std::vector<std::string> refusals_of(const NodeView& primary,
                                                     const NodeView& standby,
                                                     const Survey::Outcome& survey) const;

  Cluster* cluster_;
  std::string name_;
  Protection setting_;
  std::string failover_;  ///< what `auto` comes to
  std::vector<std::string> spec_texts_;
  std::vector<ServiceSpec> specs_;
  std::map<std::string, int64_t> sizes_;  ///< that the client has measured, by item
  std::vector<ProjectMount> mounts_;
  ProjectNeeds needs_;
  std::vector<std::string> refusals_;
};

}  // namespace kith
