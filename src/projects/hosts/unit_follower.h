#pragma once

#include "projects/hosts/unit_request.h"

namespace kith {

/// Turns what the keeper of the serving host has found into the next version of the unit.
class UnitFollower {
 public:
  struct Inquiry {
    UnitChanges changes;  ///< if it has no `added`, `next` is the result and no host is asked
    std::vector<NodeId> standbys = {};
    bool reached = false;               ///< one of them is up
    std::set<StorageItem> copies = {};  ///< that they had before they were asked

    [[nodiscard]] StorageQuestion question() const {
      return unit_question(changes.next, changes.added);
    }
  };

  /// This host has served the unit under `task` since that time. Nothing: it may not edit it now.
  [[nodiscard]] std::optional<Inquiry> begin(const HostUnit& unit, const UnitCandidates& found,
                                             const std::string& task, WallTime since,
                                             const ClusterView& view);
  /// With the hosts' answers to the question.
  [[nodiscard]] Result<HostUnit> decide(const Inquiry& inquiry, const SurveyOutcome& outcome,
                                        const ClusterView& view);

  /// A project that stays behind because its rehearsal has failed is rehearsed again and again,
  /// even if its owner has accepted that. These are such projects, and those with an unknown
  /// verdict.
  [[nodiscard]] std::set<std::string> to_rehearse(const HostUnit& unit,
                                                  const UnitCandidates& found) const;
  /// A standby's HostFacts::rehearsed. A project that it no longer refuses is planned again.
  void note_rehearsal(const std::map<std::string, std::string>& verdicts);

 private:
  enum class Rehearsed : uint8_t { kRefused, kFixed, kAccepted };

  /// A project that did not fit, and is not asked about again while it stays the same.
  struct Misfit {
    std::set<StorageItem> data;
    Instant until;
    bool reached;
    bool listed;  ///< the edit that followed was to list that data
  };

  std::map<std::string, Misfit> misfits_;
  std::map<std::string, Rehearsed> rehearsed_;   ///< by project
  std::map<std::string, std::string> refusals_;  ///< the last verdict on each of those
};

/// The `settled_unit` to store. kConflict: the stored one is no longer `before`.
[[nodiscard]] Result<HostUnit> edited_unit(const HostUnit& before, HostUnit next,
                                           const ClusterView& view);

}  // namespace kith
