#pragma once

#include "check_unit.h"
#include "fake_calls.h"

namespace kith::sim {

/// The commands of a protected host's owner that the agents perform as operations.
class OwnerOperations {
 public:
  OwnerOperations(World& world, FakeCopiers& copiers, FakeCalls& calls, UnitHost::Fleet& fleet,
                  Wishes& wishes, UnitChecker& checker);

  /// On the host that serves. It replaces the last one.
  void take_snapshot();
  /// The wishes at the last snapshot. Only a project that it has whole is settled.
  [[nodiscard]] const Wishes& in_snapshot() const { return then_; }
  /// False if it is refused, or if the owner declines its plan.
  bool restore(size_t at, const std::string& project);
  /// A restore keeps projects stopped.
  [[nodiscard]] bool holds() const;
  /// After a restore, the owner deletes the volumes that the restored files do not name.
  void tidy_up();
  /// `kith move --all --home`
  void change_home(size_t to);
  [[nodiscard]] bool is_busy() const;

 private:
  void submit(size_t at, Operation operation);
  [[nodiscard]] std::string unwanted_loss(const std::string& project) const;
  void put_back(size_t at, const RestoreRecord& record, const std::vector<StorageItem>& items);
  void return_to(const Wish& then, size_t at);

  World& world_;
  FakeCopiers& copiers_;
  FakeCalls& calls_;
  UnitHost::Fleet& fleet_;
  Wishes& wishes_;
  UnitChecker& checker_;
  Wishes then_;
  std::map<std::string, protected_host::Definition> definitions_;  ///< in the snapshot, by project
  std::map<std::string, std::set<StorageItem>> untidy_;            ///< by project
};

}  // namespace kith::sim
