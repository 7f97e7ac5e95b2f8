#pragma once

#include "check_unit.h"
#include "owner_operations.h"

namespace kith::sim {

/// The owner of the first host, which is protected in place. A command on a project does nothing,
/// and gives false, unless a host could run that project now.
class FakeUnit final : public Checker {
 public:
  struct NewProject {
    std::string name = {};
    bool on_usb = false;  ///< its folder
    bool has_port = false;
    bool systemd = false;
    std::string shares = {};                 ///< the project whose folder it mounts too
    Duration first_copy{};                   ///< no round of it ends sooner
    std::string reads = {};                  ///< the project whose folder it mounts read-only
    std::optional<bool> writes_parent = {};  ///< it mounts kApps
    bool anonymous = false;                  ///< as in Wish
  };

  /// It adds itself and its checker to the world. `max_lag`: as in UnitHost::Fleet.
  static FakeUnit& add_to(World& world, FakeCopiers& copiers, const std::string& max_lag = {});
  FakeUnit(World& world, FakeCopiers& copiers, const std::string& max_lag);

  [[nodiscard]] UnitChecker& checker() { return *checker_; }
  [[nodiscard]] OwnerOperations& operations() { return *operations_; }
  [[nodiscard]] UnitHost& host(size_t index) { return *fleet_.hosts[index]; }
  void set_anchorless(bool anchorless) { fleet_.anchorless = anchorless; }
  [[nodiscard]] const Wishes& wishes() const { return wishes_; }
  [[nodiscard]] const HostUnit& names() const { return fleet_.names; }
  /// Of those that are not removed. Empty if there is none.
  [[nodiscard]] std::string any_project(Rng& rng) const;

  // --- Docker's commands -----------------------------------------------------------------------
  /// Before the protection it runs at home, and later on the host that serves.
  bool add(const NewProject& project);
  /// kOwnProject on the second host.
  void furnish();
  /// Writes, renames or deletes a file directly in kApps, on the host that serves.
  void change_parent(Rng& rng);
  bool update(const std::string& project);
  /// It gets a read-only mount of kApps.
  bool mount_parent(const std::string& project);
  /// Adds the volume if the project lacks it, and deletes it otherwise.
  bool toggle_volume(const std::string& project, const std::string& key);
  /// `compose down -v`, and `compose up`.
  bool empty_volumes(const std::string& project);
  bool set_state(const std::string& project, Wish::State state);
  /// `compose down`, and `compose -p NEW up` in the same folder or in the renamed one.
  bool rename(const std::string& project, bool moves_folder);
  /// `docker system prune --volumes`
  void prune(size_t at, bool images);
  /// `docker start` and `docker run` where the project has no permit.
  void try_to_start(const std::string& project, size_t at);

  // --- kith's commands -------------------------------------------------------------------------
  void protect(UnitRequest request = {});
  /// `kith protect --all` with `--skip`, or with `--include` for a skipped one.
  void toggle_skip(const std::string& project);
  /// From the host that serves.
  void move_to(size_t to);
  bool start_on_copy(const std::string& project);
  /// From the last snapshot, on the host that serves.
  bool restore(const std::string& project);
  /// Does what status advises for a project that cannot follow.
  void follow_advice();

  // --- Hosts -----------------------------------------------------------------------------------
  void cut_power(size_t at);
  /// Returns at once. The host is off when its agent has ended.
  void shut_down(size_t at);
  void boot(size_t at);
  /// No round of the project ends for that long.
  void slow_down(const std::string& project, Duration time);

  /// A random command, for a run with other faults. The first protects the host.
  void act(Rng& rng);

  /// Adds each project's wish and containers to the history.
  void tell_state();

  void stepped(World& world, size_t host) override;
  void now_and_then(World& world) override;

 private:
  /// The host that takes a command on it now.
  [[nodiscard]] std::optional<size_t> place_of(const Wish& wish);
  /// kith has yet to bring back a container that was pruned, so there is nothing to stop or remove.
  [[nodiscard]] bool awaits_creation();
  /// Changes the wish, and brings Docker into that state.
  bool command(const std::string& project, const std::string& text,
               const std::function<void(Wish&, size_t at)>& change);
  void apply(Wish& wish, size_t at);
  /// Away from home, a new folder joins a rest that no project writes. The fake disks have no
  /// folder inside another, so the owner makes it outside the parent.
  void keep_out_of_the_rest(ComposeFile& file, size_t at);
  /// Null: the project has none now.
  void set_anonymous_volume(Wish& wish, const StorageItem* next);
  void prune_volumes(size_t at);
  void delete_data(size_t at, const StorageItem& item);
  void replace_missing_data();
  void replace_lost_containers();
  void run_systemd_units(bool up);
  void power_off_when_stopped(size_t at, uint64_t boot, Instant at_the_latest);

  World& world_;
  FakeCopiers& copiers_;
  Rng rng_;
  UnitHost::Fleet fleet_;
  Wishes wishes_;
  UnitChecker* checker_ = nullptr;
  std::unique_ptr<OwnerOperations> operations_;
  std::map<StorageItem, std::string> anonymous_;   ///< the project of each such volume
  std::map<std::string, ComposeFile> taken_down_;  ///< by systemd, as the home has their files
  std::vector<uint64_t> boots_;                    ///< by host
  uint64_t last_number_ = 0;                       ///< of versions, names and ports
  Instant next_repeat_ = Instant::min();
};

}  // namespace kith::sim
