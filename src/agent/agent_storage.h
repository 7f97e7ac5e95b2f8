#pragma once

#include <functional>
#include <memory>
#include <string>

#include "agent/copy_comparisons.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "engine/docker/storage_probe.h"
#include "node/node.h"
#include "probes/host_evidence.h"
#include "state/host_facts.h"

namespace kith {

/// Joins a Node, this host's StorageProbe and the API.
class AgentStorage final : public ClusterStorage {
 public:
  using Submit = std::function<void(Edit, std::function<void(Status)>)>;

  /// `engine_socket`: empty for a witness. `tell` hands an event to the node.
  AgentStorage(Loop& loop, Cluster& cluster, Node& node, ClusterCopies& copies,
               const std::string& engine_socket, std::string data_dir,
               std::function<void(const HostEvent&)> tell, Submit submit,
               std::function<void(uint64_t conflict_id)> dismiss);

  void engine_up(const EngineUp& up);
  void run(ProbeStorage command);
  using MoreFacts = std::function<void(HostFacts& facts, bool for_a_plan)>;
  void add_facts_with(MoreFacts more) { more_facts_ = std::move(more); }

  [[nodiscard]] ClusterCopies& copies() override { return copies_; }
  [[nodiscard]] HostEvidence& evidence() override { return evidence_; }
  void probe(StorageQuestion question, std::function<void(Result<StorageAnswer>)> done) override;
  void compare_copies(std::vector<CopyComparison> wanted,
                      std::function<void(Differences)> done) override;
  void match_files(const StorageItem& item, Bytes piece,
                   std::function<void(Result<std::string>)> done) override {
    comparisons_.match(item, std::move(piece), docker_root_, std::move(done));
  }
  [[nodiscard]] std::vector<StorageItem> items_of(
      std::span<const std::string> specs) const override;
  [[nodiscard]] Result<std::vector<ServicePreview>> preview(std::span<const std::string> specs,
                                                            const StorageSurvey& survey) override {
    return node_.preview(specs, survey);
  }
  [[nodiscard]] std::map<NodeId, std::shared_ptr<const StorageDoc>> remembered() const override {
    return node_.catalog().storage();
  }
  [[nodiscard]] std::map<StorageItem, std::set<std::string>> users() const override;
  void forget(const NodeId& node, const StorageItem& item,
              std::function<void(Status)> done) override {
    submit_(ForgetStorage{node, item}, std::move(done));
  }
  [[nodiscard]] std::optional<std::vector<SlotKey>> moved_with(const SlotKey& slot) const override;
  [[nodiscard]] bool carries_volumes(const SlotKey& slot, const NodeId& to) const override;
  [[nodiscard]] FailoverInput placement() const override;
  [[nodiscard]] std::vector<DiskUse> disks() const override;
  void dismiss(const ConflictEntry& conflict) override;

 private:
  void add_kernel_facts(HostFacts& facts);

  Loop& loop_;
  Node& node_;
  ClusterCopies& copies_;
  std::function<void(const HostEvent&)> tell_;
  Submit submit_;
  std::function<void(uint64_t)> dismiss_;
  std::string data_dir_;
  std::string docker_root_;              ///< empty until Docker has answered
  std::unique_ptr<StorageProbe> probe_;  ///< null for a witness
  HostEvidence evidence_;
  CopyComparisons comparisons_;
  MoreFacts more_facts_;
  bool nftables_tried_ = false;  ///< with success
};

/// HostFacts::listeners, from any thread.
[[nodiscard]] std::vector<HostFacts::Listener> ipv4_listeners();

}  // namespace kith
