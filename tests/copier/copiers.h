#pragma once

// Two copiers in one process, on loopback, with a Docker that runs nothing.

#include <atomic>
#include <memory>
#include <optional>
#include <thread>

#include "copier/copy_host.h"
#include "trees.h"

namespace kith::copier {

/// The same path on each host, with other files behind it.
constexpr const char* kOwnFolder = "/proc/thread-self/cwd";

/// One host. Its volumes `db` and `www` are folders below `root`.
class TestHost {
 public:
  TestHost(std::string docker_root, const Freezer& freezer);
  ~TestHost();

  /// Starts its copier again. No link may be running.
  void restart();
  void run(CopyJob job);
  /// From now on, `kOwnFolder` leads this thread and its later ones to `own_folder`.
  void enter() const;
  /// Its Docker lists that process as a container that writes to the folder. No link may be
  /// running.
  void run_container(const std::string& id, int pid, const std::string& folder);
  /// That container has stopped.
  void run_nothing() { stopped_ = true; }
  void run_again() { stopped_ = false; }
  [[nodiscard]] Copy copy() const { return copier->ledger.find(item).value_or(Copy{}); }
  [[nodiscard]] std::string path() const { return copier->places.locate(item, copy()); }
  [[nodiscard]] std::vector<KeptCopy> kept() const { return copier->ledger.state().kept; }

  const StorageItem item{StorageItem::Kind::kVolume, "db"};
  Items items = {item};  ///< of its jobs and links
  Items at_own_path;     ///< of those
  Items expendable;      ///< of its later links
  const std::string root;
  const std::string volume = root + "/volumes/db/_data";
  const std::string own_folder = root + "-srv";
  const Identity identity = Identity::generate();
  CopierSetup setup;
  std::string boot = "first";
  size_t most_watches = 0;
  std::atomic<bool> docker_hangs = false;
  std::optional<CopyHost> copier;

 private:
  void serve_docker() const;

  const Freezer& freezer_;
  std::string container_;  ///< as JSON
  std::atomic<bool> stopped_ = false;
  Fd docker_;
  std::thread docker_thread_;
};

/// A sender and a receiver, for as long as this exists.
class TestLink {
 public:
  /// `interval`: zero for a move.
  TestLink(TestHost& from, TestHost& to, Duration interval = std::chrono::milliseconds(30),
           const std::vector<LinkPart>& parts = {});
  ~TestLink();

  void change_order(const std::function<void(SendOrder&)>& change);
  [[nodiscard]] CopyLink state() const { return from_.copier->links.all().front(); }
  void wait_until(const std::function<bool()>& condition) const;
  /// Until the standby has applied all that was written so far.
  void wait_current() const;
  /// With an interval of 1 s: calls `write` after three quiet seconds, just after a look of the
  /// timer. True if the standby has a capture from between then and the next such look.
  [[nodiscard]] bool sends_at_once(const std::function<void()>& write,
                                   const std::function<Instant()>& current_at = {}) const;
  /// Also checks that the two trees are equal.
  void wait_equal() const;

 private:
  TestHost& from_;
  TestHost& to_;
  KeyRing keys_{ClusterKey::generate()};
  SendOrder order_;
  Fd listener_;
  Session sending_;
  std::thread sender_;
  std::thread receiver_;
};

/// Mounts a new file system, where only this thread and its later ones see it, for as long as this
/// exists.
class TestDisk {
 public:
  /// `megabytes` of that file system, or 0 for a tmpfs.
  TestDisk(std::string path, int megabytes, const std::string& file_system = "ext4",
           int inode_bytes = 256);
  ~TestDisk();
  /// Without root and loop devices it is not.
  [[nodiscard]] bool mounted() const { return mounted_; }
  /// Overwrites the first place on the disk that has `text`, beneath the file system.
  void damage(const std::string& text) const;
  /// Nothing more is read or written.
  void fail() const;
  /// After `fail`, as at the next boot. Nothing on it may be open.
  void mount_again() const;

 private:
  std::string path_;
  bool mounted_;
};

}  // namespace kith::copier
