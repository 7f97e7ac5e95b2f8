#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/context.h"
#include "node/edits/restore.h"

namespace kith {

/// A restore is one edit and one transaction on disk. It is planned before the write and merged
/// after it in slices, one per `advance`, so that the node keeps answering probes. Other local
/// edits wait. An edit that arrives from a peer meanwhile is concurrent with the restore.
class RestoreJob {
 public:
  RestoreJob(Context& ctx, RestoreDocuments request);

  [[nodiscard]] bool planning() const { return request_.backup != nullptr; }
  /// True once every entry is planned.
  [[nodiscard]] Result<bool> plan_slice(Now now);
  [[nodiscard]] const std::vector<RestoreStep>& steps() const { return steps_; }
  [[nodiscard]] bool dry_run() const { return request_.dry_run; }
  [[nodiscard]] bool writes() const { return !keys_.empty(); }
  /// Ends the planning, and gives what is to be committed.
  [[nodiscard]] StoreBatch take_batch();
  /// The last slice is not merged but returned, and ends the edit.
  [[nodiscard]] std::optional<std::vector<Document>> merge_slice(Now now);

 private:
  Context& ctx_;
  RestoreDocuments request_;  ///< its backup is released when planning ends
  std::map<NodeId, std::string> names_;
  /// The whole store with the planned documents: there must be room for all of them together.
  std::optional<DocStore> scratch_;
  std::vector<RestoreStep> steps_;  ///< without their bodies
  std::set<std::string> keys_;      ///< of the documents to write
  StoreBatch batch_;
  /// In the order of their keys, which puts services after all that they use.
  std::deque<std::shared_ptr<const Document>> unmerged_;
};

}  // namespace kith
