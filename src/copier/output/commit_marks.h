#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "copier/output/slots.h"
#include "copier/tree/files.h"
#include "overlay/bpf/bpf.h"

namespace kith::copier {

/// A control group of version 2.
struct ControlGroup {
  uint64_t id = 0;
  uint32_t level = 0;

  /// That of a process in /proc, or the one above it that is named after `container`.
  [[nodiscard]] static Result<ControlGroup> of(const std::string& process,
                                               const std::string& container = {});
};

/// Has the kernel count the commits of containers, each in the slot of its part. One thread at a
/// time. The last process that has `descriptors` open ends it.
class CommitMarks {
 public:
  /// Only for self-tests.
  static constexpr uint32_t kTestSlot = 0;

  [[nodiscard]] static Result<std::unique_ptr<CommitMarks>> open();

  /// Fails unless a sync and the end of an SQLite transaction count on that file system.
  [[nodiscard]] Status check(int folder);
  /// kConflict: the group counts for another slot.
  [[nodiscard]] Status add(const ControlGroup& group, uint32_t slot) const;
  void remove(const ControlGroup& group) const;

  /// The program for one rule. `inside`: from `addresses`.
  [[nodiscard]] Result<BpfObject> filter(const output_edge& edge, const BpfObject& inside) const;
  /// An empty set of output_address.
  [[nodiscard]] static Result<BpfObject> addresses();

  [[nodiscard]] Slot slot(uint32_t number) const { return first_.at(number); }
  [[nodiscard]] int slots() const { return maps_.at("slots").fd(); }
  [[nodiscard]] std::vector<int> descriptors() const;

 private:
  using Maps = std::map<std::string_view, BpfObject>;

  CommitMarks(Maps maps, Slot first) : maps_(std::move(maps)), first_(std::move(first)) {}
  [[nodiscard]] BpfObject::Maps all_maps() const;
  [[nodiscard]] Status attach_to_locks();
  [[nodiscard]] Status attach_to_syncs(long file_system);
  [[nodiscard]] Status test(int folder) const;

  Maps maps_;
  Slot first_;
  std::vector<Fd> links_;
  std::set<long> attached_;  ///< types of file systems, as in statfs(2)
  std::set<long> tested_;
};

}  // namespace kith::copier
