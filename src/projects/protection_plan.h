#pragma once

#include <map>
#include <string>
#include <vector>

#include "projects/project.h"
#include "projects/standby_check.h"
#include "projects/takeover_checks.h"

namespace kith {

/// POST /kith/v1/projects/plan: what protecting a stack would copy, to where, and what speaks
/// against it. It changes nothing.
class ProtectionPlan {
 public:
  /// `sizes`: those that the client has measured, by item.
  ProtectionPlan(std::string name, Protection setting, std::map<std::string, int64_t> sizes,
                 const ClusterView& view);

  /// What the specs are to be given. The forecast is to show what a promotion would find, whoever
  /// makes it.
  [[nodiscard]] Protection assumed_setting() const;
  /// `spec_json` has the labels of `assumed_setting`. `items`: the storage that it names.
  [[nodiscard]] Status add_service(const std::string& spec_json,
                                   const std::vector<StorageItem>& items, const ClusterView& view);
  [[nodiscard]] const std::vector<std::string>& specs() const { return spec_texts_; }

  /// For every host. `items`: the storage that all specs name.
  [[nodiscard]] StorageQuestion question(std::vector<StorageItem> items) const;
  /// As JSON. `services`: the preview of `specs`.
  [[nodiscard]] Result<std::string> answer(const ClusterView& view, const SurveyOutcome& survey,
                                           const std::vector<ServicePreview>& services);

 private:
  void add_mounts(const ServiceSpec& spec, const std::vector<StorageItem>& items,
                  const ClusterView& view);
  [[nodiscard]] std::string shown_path(const std::string& path) const;
  [[nodiscard]] DataHost host_of(const NodeView& node, const SurveyOutcome& survey) const;
  void check_services(const NodeView& primary);
  /// Nameless if there is none.
  [[nodiscard]] DataHost choose_standby(const NodeView& primary, const SurveyOutcome& survey);
  [[nodiscard]] std::set<std::string> sharing_stacks();
  void complete_needs(const std::set<std::string>& sharing);
  [[nodiscard]] std::vector<std::string> refusals_of(const NodeView& primary,
                                                     const NodeView& standby,
                                                     const SurveyOutcome& survey) const;

  const ClusterView* view_ = nullptr;  ///< during `answer`
  std::string name_;
  Protection setting_;
  std::string failover_;  ///< what `auto` comes to
  std::vector<std::string> spec_texts_;
  std::vector<ServiceSpec> specs_;
  std::map<std::string, int64_t> sizes_;
  std::vector<ProjectMount> mounts_;
  ProjectNeeds needs_;
  std::vector<std::string> refusals_;
};

}  // namespace kith
