#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>

#include "copier/tree/files.h"

namespace kith::copier {

/// What inotify has reported of one tree.
struct Notices {
  static constexpr size_t kMaxPaths = 30'000;
  static constexpr size_t kMaxOpened = 2'000;
  enum Flag : uint8_t {
    kBelow = 1,  ///< a folder has got or lost this path
    kWritten = 2,
    kClosed = 4,     ///< by a process that could write to it
    kTouched = 8,    ///< its owner, mode, times or attributes were set
    kLeft = 16,      ///< by a rename
    kArrived = 32,   ///< by a rename from the path in `sources`
    kReplaced = 64,  ///< it may name any file now
  };

  /// Whether a folder above it has kBelow.
  [[nodiscard]] bool is_in_new_folder(std::string path) const;

  std::map<std::string, uint8_t> paths;
  bool lost = false;
  bool more_touched = false;  ///< any path may lack kTouched, so that the other flags have room
  std::map<std::string, std::string> sources;
  /// Stores to mapped files and asynchronous writes cause no event, but opening the file does.
  std::set<std::string> opened;
  bool opened_lost = false;  ///< there were too many, or some may have other paths now
};

class Watch;

/// One inotify instance for the whole process, and a thread that keeps its queue short. Safe for
/// any thread.
class Notifier {
 public:
  /// `most` watches; 0 is half of the system's limit, which the containers' programs share.
  explicit Notifier(size_t most = 0);
  ~Notifier();

  [[nodiscard]] static size_t usual_limit();

  [[nodiscard]] bool has_room_for(size_t folders);
  /// Gives the watches all events so far.
  void catch_up();
  /// As when the kernel's queue overflows.
  void lose_events();

 private:
  friend class Watch;
  struct Folder {
    Watch* watch;
    std::string path;
  };

  void drain();
  [[nodiscard]] size_t read_limit();
  [[nodiscard]] Watch& largest() const;

  size_t most_;
  size_t limit_ = 0;  ///< as last read
  Fd fd_;
  Fd stop_;
  std::mutex mutex_;
  std::unordered_multimap<int, Folder> folders_;
  std::set<Watch*> watches_;
  std::thread thread_;
};

/// The watched folders of one tree.
class Watch {
 public:
  explicit Watch(Notifier& notifier);
  ~Watch();
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;

  /// Call it before listing the folder, and again once it has another path. The error has the fix.
  /// Beyond the notifier's limit, the tree with the most folders loses all of its watches. That is
  /// kTooLarge, and another tree learns of it as lost events and from `health`.
  [[nodiscard]] Status add(int folder, const std::string& path);
  [[nodiscard]] Status health() const;
  /// Calls `alarm` once, as soon as this is not `quiet`. That can be in any thread, which must not
  /// be held up. An empty one takes it back.
  void set_alarm(std::function<void()> alarm);
  /// All that has happened since the last call.
  [[nodiscard]] Notices take();
  /// Whether nothing has changed since then.
  [[nodiscard]] bool quiet();
  /// The same as of the last Notifier::catch_up, and whether each opened file is `expected`.
  [[nodiscard]] bool silent(const std::function<bool(const std::string&)>& expected) const;
  /// Whether the path, or a folder above it, has been renamed since then.
  [[nodiscard]] bool renamed(std::string path);
  /// Whether these paths have had no event but kTouched since then, and none was lost.
  [[nodiscard]] bool only_touched(const std::vector<std::string>& paths);
  /// The path's kWritten and kClosed so far, which the next `take` then lacks.
  [[nodiscard]] uint8_t take_writes(const std::string& path);

 private:
  friend class Notifier;
  void hear(uint32_t mask, uint32_t cookie, const std::string& folder, const char* name);
  void remove_folders();
  void ring_if_changed();

  Notifier& notifier_;
  Status health_;
  Notices notices_;
  std::function<void()> alarm_;
  std::pair<uint32_t, std::string> last_left_;  ///< the cookie of a rename, and its old path
};

}  // namespace kith::copier
