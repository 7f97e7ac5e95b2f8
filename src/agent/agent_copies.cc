#include "agent/agent_copies.h"

#include <utility>

#include "protected_host/docker/host_keeper.h"
#include "snapshots/restore_record.h"
#include "state/action_record.h"

namespace kith {
namespace {

auto without_result(std::function<void(Status)> done) {
  return [done = std::move(done)](const Result<std::string>& outcome) {
    done(outcome ? Status{} : fail(outcome.error()));
  };
}

}  // namespace

AgentCopies::AgentCopies(Loop& loop, Node& node, const Config& config, const Identity& identity,
                         CopierLink::Told tell, OutputKeeper::Told tell_output, Submit submit)
    : node_(node),
      submit_(std::move(submit)),
      data_dir_(config.data_dir),
      setup_{KITH_VERSION,
             config.engine.docker_socket,
             {},
             config.volumes.port,
             static_cast<int64_t>(config.volumes.bandwidth_mbit) * 125'000,
             cluster_id_of(config.cluster),
             to_hex(identity.seed()),
             {},
             static_cast<int64_t>(config.volumes.scrub_mbit) * 125'000,
             std::chrono::hours(config.volumes.scrub_hours),
             config.volumes.ranges,
             std::chrono::milliseconds(config.volumes.max_freeze_ms),
             config.data_dir,
             config.volumes.points_percent,
             std::chrono::seconds(config.volumes.points_interval_s)},
      link_(
          loop, own_copier_socket(config.api.socket), [this] { return setup(); },
          [this, tell = std::move(tell)](const CopierFacts& facts) {
            tell(facts);
            output_.handle(facts);
          }),
      output_(loop, link_, std::move(tell_output)),
      data_(loop, node, link_) {}

void AgentCopies::stage(const std::string& id, std::vector<DataTree> trees, StageOrder order,
                        std::function<void(Result<Staging>)> done) {
  if (std::ranges::any_of(trees, is_definition, &DataTree::item))
    if (const Status linked = protected_host::link_definitions(data_dir_); !linked)
      return done(fail(linked.error()));
  data_.stage(id, std::move(trees), std::move(order), std::move(done));
}

void AgentCopies::engine_up(const EngineUp& up) {
  setup_.docker_root = up.root_dir;
  // The copier puts the old data back if a power cut has interrupted a restore.
  if (!action_records(node_.documents(), kRestoreAction).empty()) link_.want();
}

copier::CopierSetup AgentCopies::setup() const {
  copier::CopierSetup out = setup_;
  const KeyRing& keys = node_.keys().wire();
  out.keys.push_back(keys.primary().base64());
  for (const ClusterKey& key : keys.others()) out.keys.push_back(key.base64());
  return out;
}

const TransferDoc* AgentCopies::last_move(const SlotKey& slot) const {
  const auto at = node_.catalog().transfers().find(transfer_key(slot));
  return at == node_.catalog().transfers().end() ? nullptr : at->second.get();
}

void AgentCopies::move(const SlotKey& slot, const NodeId& to, bool no_copy,
                       std::vector<std::string> binds, std::set<std::string> leaves,
                       std::function<void(Result<std::optional<TransferDoc>>)> done) {
  submit_(MoveSlot{slot, to, no_copy, std::move(binds), false, std::move(leaves)},
          [done = std::move(done)](const Result<std::string>& outcome) {
            if (!outcome) return done(fail(outcome.error()));
            const auto transfer = transfer_from_json(*outcome);
            done(transfer ? std::optional(*transfer) : std::nullopt);
          });
}

void AgentCopies::start_alone(const SlotKey& slot, std::function<void(Status)> done) {
  submit_(StartAlone{slot}, without_result(std::move(done)));
}

void AgentCopies::discard(std::vector<StorageItem> items, const std::string& kept,
                          std::function<void(Status)> done) {
  link_.run_job({.kind = CopyJob::Kind::kDiscard, .items = std::move(items), .kept = kept},
                std::move(done));
}

Result<FileBundle> AgentCopies::project_files(const std::string& project) const {
  const auto secret = node_.catalog().data().find(bundle_key(project));
  return secret == node_.catalog().data().end() ? FileBundle{project} : bundle_in(*secret->second);
}

void AgentCopies::publish_files(FileBundle bundle, bool force, std::function<void(Status)> done) {
  submit_(PublishFiles{std::move(bundle), force}, without_result(std::move(done)));
}

}  // namespace kith
