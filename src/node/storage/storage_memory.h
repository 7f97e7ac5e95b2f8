#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "node/context.h"
#include "node/storage/write_watch.h"

namespace kith {

/// Keeps this host's StorageDoc true, so that the cluster knows what it has while it is down.
class StorageMemory {
 public:
  using Facts = std::map<StorageItem, StorageFacts>;

  /// `facts`: the latest of each item that a service names.
  StorageMemory(Context& ctx, const Facts& facts, const WriteWatch& writes)
      : ctx_(ctx), facts_(facts), writes_(writes) {}

  /// Null: nothing is remembered of it.
  [[nodiscard]] const StorageDoc::Kept* kept(const StorageItem& item) const;
  void volumes_listed(std::map<std::string, Presence> volumes);
  /// A task runs here: its slot has its home, and its data was last used here.
  void task_runs(const ServiceDoc& service, uint32_t slot);
  /// The same for data that a service names, and that has come here without a start.
  void has_newest(const StorageItem& item);
  /// Notes the anonymous volumes that this host's tasks use now.
  void follow_tasks();
  /// By a user, which deletes its anonymous volumes.
  void service_removed(const std::string& id);
  void outdated() { dirty_ = true; }
  [[nodiscard]] bool truncated() const;

  void advance(Now now);
  [[nodiscard]] Instant next_deadline() const;

 private:
  /// What tasks have done since the document was last written.
  struct Marks {
    std::map<StorageItem, uint64_t> used;
    std::map<std::string, uint64_t> started;
  };

  [[nodiscard]] const StorageDoc* written() const;
  [[nodiscard]] StorageDoc wanted() const;
  void add_anonymous(StorageDoc& doc) const;
  void keep_anonymous_of_absent(StorageDoc& doc) const;
  void add_named(const StorageItem& item, StorageDoc& doc) const;
  [[nodiscard]] uint64_t next_use(const StorageItem& item, bool sole_writer,
                                  const std::set<NodeId>& of_others = {}) const;

  Context& ctx_;
  const Facts& facts_;
  const WriteWatch& writes_;
  std::optional<std::map<std::string, Presence>> volumes_;
  Marks marks_;
  std::set<std::string> removed_;  ///< IDs of services that the document may still have
  bool dirty_ = false;
  bool writing_ = false;
  Instant not_before_ = Instant::min();
};

}  // namespace kith
