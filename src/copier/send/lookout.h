#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "copier/ledger.h"
#include "copier/tree/stillness.h"
#include "copier/wire.h"

namespace kith::copier {

class Links;

/// One thread that looks in place of all senders whose parts are at rest, and tells each standby of
/// them in one frame: src/copier/rounds.md. Safe for any thread.
class Lookout {
 public:
  /// What a sender leaves to it. Until `doze` returns, the sender uses none of that.
  struct Post {
    const std::vector<StorageItem>& set;  ///< the same object for all parts of one link
    const std::vector<StorageItem>& items;
    const std::vector<Copy>& copies;  ///< by item: what the ledger must go on saying
    Wire& wire;
    Session& session;
    uint32_t stream;  ///< as in Message
    Duration interval;
    Instant answered_at;  ///< the last mark
    Instant current_at;
    Stillness still;
  };
  struct End {
    Instant current_at;  ///< nothing had changed by then
    bool timed_out;      ///< otherwise the sender has to look itself
  };

  Lookout(const Ledger& ledger, Links& links, Notifier& notifier)
      : ledger_(ledger), links_(links), notifier_(notifier) {}
  ~Lookout();

  /// Returns at `until`, at the first look that finds something, or when `stays` is false after a
  /// wake-up of the session. Nothing: it takes no posts, because a disk holds it up.
  [[nodiscard]] std::optional<End> doze(const Post& post, Instant until,
                                        const std::function<bool()>& stays);
  /// How many senders do.
  [[nodiscard]] size_t dozing();

 private:
  struct Dozer {
    Post post;
    bool roused = false;   ///< or gone: only `post.still.same_stamps` may be used any more
    bool has_sent = true;  ///< since the standby's last acknowledgement was seen
    uint64_t ledger_serial = 0;
  };
  using Dozers = std::vector<std::shared_ptr<Dozer>>;

  void run();
  static void rouse(Dozer& dozer);
  [[nodiscard]] bool stalled(Instant now) const;
  [[nodiscard]] bool has_same_copies(Dozer& dozer) const;
  static void rouse_addressed(const Dozers& dozers);
  void vouch(const Dozers& link, Instant now);

  const Ledger& ledger_;
  Links& links_;
  Notifier& notifier_;
  std::mutex mutex_;  ///< never held while a disk is read
  std::condition_variable changed_;
  Dozers dozers_;  ///< the first also watches this thread
  Instant looking_since_ = kNever;
  size_t turn_ = 0;
  bool ends_ = false;
  std::thread thread_;
};

}  // namespace kith::copier
