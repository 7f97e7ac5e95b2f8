#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "node/controller.h"
#include "node/images/image_stock.h"
#include "node/images/standby_plan.h"
#include "state/listed_images.h"

namespace kith {

/// Fetches the images that this host would need after a failover, removes those that kith fetched
/// and no spec needs, and pins the image that runs if a start has chosen it.
/// It stores nothing: the tags in the engine say which images kith fetched.
class ImageController final : public Controller {
 public:
  /// Changes are gathered for this long. It also lets the tasks of a failover start first.
  static constexpr Duration kSettle = std::chrono::seconds(2);
  static constexpr Duration kFirstRetry = std::chrono::seconds(5);
  static constexpr Duration kLongestRetry = std::chrono::minutes(5);
  /// For a unit's image after a quick failure, as for lack of room. `kith protect` waits longer.
  static constexpr Duration kLongestUnitRetry = std::chrono::seconds(20);
  /// A fetch that takes longer is transferring the image.
  static constexpr Duration kQuickFetch = std::chrono::seconds(5);
  static constexpr uint32_t kFailuresBeforeWarning = 3;

  explicit ImageController(Context& ctx);

  void handle(const ImageEvent& event, Now now);
  /// See ImageStock::keep.
  void keep(const std::set<std::string>& keys, Now now) {
    if (stock_.keep(keys)) list_by(now.mono + kSettle);
  }

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void host_event(HostEvent& event, Now now) override;
  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] std::string blocks_copy(const CopySet& set, const PartFate* part) const override;
  void describe(NodeInfo& info) override;
  void describe_failover(FailoverInput& input) const override;
  void report(StatusReport& report) const override;

 private:
  /// What is known of a wanted image.
  struct Attempt {
    bool present = false;
    std::optional<uint64_t> over_limit;  ///< its size
    uint32_t failures = 0;
    std::string error;  ///< of the last failure
    Instant not_before = Instant::min();
  };
  /// A task of this host whose image is to become its service's pin.
  struct Unpinned {
    std::string service;
    Generation generation = 0;
    std::string container_id;
    bool has_ended = false;  ///< so its container may be gone
  };

  [[nodiscard]] bool active() const;
  [[nodiscard]] bool may_remove() const;
  [[nodiscard]] uint64_t room() const;
  [[nodiscard]] bool runs_somewhere(const ServiceDoc& service) const;
  [[nodiscard]] std::optional<Unpinned> find_unpinned() const;
  [[nodiscard]] std::vector<uint64_t> present() const;
  void read_service(const std::string& name, Instant now);
  void read_unit(const std::string& service, Instant now);
  /// The entries of `services_` for the images of a unit, whose names are `SERVICE/KEY`.
  [[nodiscard]] std::vector<std::string> unit_entries(const std::string& service) const;
  [[nodiscard]] bool unit_needs(const std::string& key) const;
  void read_snapshot_setting(Instant now);
  void follow_moves(Instant now);
  void plan(Instant now);
  void want(const std::set<std::string>& services, Instant now);
  void list_by(Instant at) { list_at_ = std::min(list_at_, at); }
  void send(ImageCommand command);
  void act(Instant now);
  void fetch_next(Instant now);

  void on(const ImageList& list, Now now);
  void on(const ImageFetched& fetched, Now now);
  void on(const ImageRemoved& removal, Now now);
  void on(const ContainerImage& answer, Now now);
  void on(const ImagesChanged& change, Now now);

  Context& ctx_;
  ImagesByService services_;        ///< those with a pin
  std::optional<ImagePin> restic_;  ///< while snapshots are set up
  ImageStock stock_;
  std::optional<StandbyPlan> plan_;
  Instant plan_at_ = kNever;  ///< of the next step, or of the next plan
  bool plan_outdated_ = false;
  uint64_t planned_changes_ = 0;             ///< Work::changes, as of the last pass
  std::set<std::string> arriving_;           ///< the keys of images that a move to here waits for
  std::vector<ImageRequest> wanted_;         ///< builds first
  std::map<std::string, Attempt> attempts_;  ///< of `wanted_`, by key
  std::vector<uint64_t> described_;          ///< NodeInfo::images
  Instant list_at_ = kNever;
  std::optional<ImageCommand> under_way_;
  Instant sent_at_;  ///< of the last command
  std::optional<Unpinned> pinning_;
  /// By service that always pulls: the last container that needs no other pin than the present one.
  std::map<std::string, std::string> pinned_containers_;
  Instant pin_not_before_ = Instant::min();
};

}  // namespace kith
