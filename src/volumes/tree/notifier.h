#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <unordered_map>

#include "volumes/tree/files.h"

namespace kith::volumes {

/// What inotify has reported of one tree.
struct Notices {
  static constexpr size_t kMaxPaths = 30'000;
  static constexpr size_t kMaxOpened = 2'000;
  enum Flag : uint8_t {
    kBelow = 1,  ///< a folder has got or lost this path
    kWritten = 2,
    kClosed = 4,  ///< by a process that could write to it
  };

  std::map<std::string, uint8_t> paths;
  bool lost = false;
  std::set<std::string> renamed;  ///< the old paths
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
  [[nodiscard]] size_t limit() const;

  size_t most_;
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
  [[nodiscard]] Status add(int folder, const std::string& path);
  /// All that has happened since the last call.
  [[nodiscard]] Notices take();
  /// Whether nothing has changed since then.
  [[nodiscard]] bool quiet();
  /// The same as of the last Notifier::catch_up, and whether each opened file is `expected`.
  [[nodiscard]] bool silent(const std::function<bool(const std::string&)>& expected) const;
  /// Whether the path, or a folder above it, has been renamed since then.
  [[nodiscard]] bool renamed(std::string path);

 private:
  friend class Notifier;
  void hear(uint32_t mask, const std::string& folder, const char* name);

  Notifier& notifier_;
  size_t limit_;
  Notices notices_;
};

}  // namespace kith::volumes
