#pragma once

#include <functional>
#include <string>

#include "agent/config.h"
#include "agent/copier_link.h"
#include "agent/data_jobs.h"
#include "agent/output_keeper.h"
#include "cluster/cluster_copies.h"
#include "node/node.h"

namespace kith {

/// Joins a Node, this host's copier and the API.
class AgentCopies final : public ClusterCopies {
 public:
  using Submit = std::function<void(Edit, std::function<void(Result<std::string>)>)>;

  /// `tell` hands the copier's facts to the node, and `tell_output` what becomes of its orders.
  AgentCopies(Loop& loop, Node& node, const Config& config, const Identity& identity,
              CopierLink::Told tell, OutputKeeper::Told tell_output, Submit submit);

  void engine_up(const EngineUp& up);
  [[nodiscard]] CopierLink& link() { return link_; }
  [[nodiscard]] OutputKeeper& output() { return output_; }

  [[nodiscard]] const StoragePlan& plan() const override { return node_.work().storage(); }
  [[nodiscard]] const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records() const override {
    return node_.catalog().copies();
  }
  [[nodiscard]] const TransferDoc* last_move(const SlotKey& slot) const override;
  [[nodiscard]] const CopierFacts& copier() const override { return link_.facts(); }
  void move(const SlotKey& slot, const NodeId& to, bool no_copy, std::vector<std::string> binds,
            std::set<std::string> leaves,
            std::function<void(Result<std::optional<TransferDoc>>)> done) override;
  void start_alone(const SlotKey& slot, std::function<void(Status)> done) override;
  void discard(std::vector<StorageItem> items, const std::string& kept,
               std::function<void(Status)> done) override;
  void vacate(const StorageItem& item, std::function<void(Status)> done) override {
    link_.run_job({.kind = CopyJob::Kind::kVacate, .items = {item}}, std::move(done));
  }
  [[nodiscard]] uint64_t verify(const StorageItem& item) override { return link_.verify(item); }
  [[nodiscard]] bool verifies(const StorageItem& item, uint64_t number) const override {
    return link_.verifies(item, number);
  }
  [[nodiscard]] Result<FileBundle> project_files(const std::string& project) const override;
  void publish_files(FileBundle bundle, bool force, std::function<void(Status)> done) override;
  void check_files(FileBundle bundle, std::function<void(Result<FileCheck>)> done) override {
    link_.check_files(std::move(bundle), std::move(done));
  }
  void checkpoint(CheckpointOrder order, std::function<void(Result<Checkpoint>)> done) override {
    data_.checkpoint(order, std::move(done));
  }
  void release_checkpoint(const CheckpointOrder& order, std::vector<DataTree> trees,
                          std::function<void(Status)> done) override {
    data_.run({.kind = copier::DataJob::Kind::kRelease,
               .name = order.name,
               .trees = std::move(trees),
               .copying = order.copying},
              std::move(done));
  }
  void measure_work_space(std::function<void(Result<std::vector<WorkSpace>>)> done) override {
    link_.run_data_job({.kind = copier::DataJob::Kind::kMeasure},
                       [done = std::move(done)](const Result<copier::DataJobEnd>& end) {
                         end ? done(end->work) : done(fail(end.error()));
                       });
  }
  void drop_checkpoints(std::vector<std::string> except,
                        std::function<void(Status)> done) override {
    data_.run({.kind = copier::DataJob::Kind::kDrop, .except = std::move(except)}, std::move(done));
  }
  void stage(const std::string& id, std::vector<DataTree> trees, StageOrder order,
             std::function<void(Result<Staging>)> done) override;
  void replace(const std::string& id, std::vector<StorageItem> items,
               std::function<void(Result<std::vector<KeptCopy>>)> done) override {
    data_.replace({id, std::move(items), std::move(done)});
  }
  void unstage(const std::string& id, std::function<void(Status)> done) override {
    data_.run({.kind = copier::DataJob::Kind::kUnstage, .name = id}, std::move(done));
  }
  void points(const std::string& name, PointOrder order,
              std::function<void(Result<PointAnswer>)> done) override {
    link_.run_data_job(
        {.kind = copier::DataJob::Kind::kPoints, .name = name, .points = std::move(order)},
        [done = std::move(done)](const Result<copier::DataJobEnd>& end) {
          end ? done(end->points) : done(fail(end.error()));
        });
  }

 private:
  [[nodiscard]] copier::CopierSetup setup() const;

  Node& node_;
  Submit submit_;
  std::string data_dir_;
  copier::CopierSetup setup_;  ///< without the keys
  CopierLink link_;
  OutputKeeper output_;
  DataJobs data_;
};

}  // namespace kith
