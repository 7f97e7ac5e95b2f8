#pragma once

// What services need of a host's storage, and what hosts say they have: src/node/storage/README.md.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/result.h"

namespace kith {

/// Something that exists on some hosts and not on others.
struct StorageItem {
  enum class Kind : uint8_t { kVolume, kPath, kNetwork };
  Kind kind = Kind::kVolume;
  std::string name;  ///< a path is absolute and normalised
  auto operator<=>(const StorageItem&) const = default;

  /// For people: `volume db`, `/srv/media`, `network lan`, `kith's record of wiki`.
  [[nodiscard]] std::string text() const;
  [[nodiscard]] uint64_t hash() const;
};

/// What a host has of an item. The numbers travel in records.
enum class Presence : uint8_t {
  kUnknown,  ///< the host has not answered yet
  kAssumed,  ///< the host cannot tell, so Docker decides at the start
  kSlow,     ///< its file system does not answer
  kMissing,
  kEmpty,
  kData,          ///< a volume or folder with something in it; a network
  kFile,          ///< a path that is not a folder: a file, socket or device
  kShared,        ///< on NFS, SMB or a volume plugin, so that every host sees the same data
  kUnmounted,     ///< empty or missing, and its disk is not mounted any more
  kOtherOptions,  ///< a volume that was created with another driver or other options
};
[[nodiscard]] std::string_view to_string(Presence presence);
[[nodiscard]] Presence presence_from(std::string_view word);

/// The file system that an item is on, or would be created on.
struct ItemDisk {
  std::string type = {};    ///< `ext4`; empty: not known
  std::string device = {};  ///< `8:1`
  int64_t free_bytes = -1;
  bool sd_card = false;
  std::string inner_mount = {};  ///< a folder in the item that is another file system
  bool operator==(const ItemDisk&) const = default;
};

/// What a host finds when it looks at an item.
struct StorageFacts {
  Presence presence = Presence::kUnknown;
  std::string options = {};  ///< of a volume: `volume_options`
  std::string mount = {};    ///< of a path: the mount point that it is, or would be, under
  int64_t bytes = -1;        ///< -1: not measured
  bool partial = false;      ///< the measurement ran out of time, so there is more
  WallTime modified = {};    ///< the latest change of any file; measured with `bytes`
  ItemDisk disk = {};        ///< measured with `bytes`
  /// Equal on the hosts that see the same shared storage here. 0: nothing shows that any other
  /// does.
  uint64_t share_id = 0;
  // Of a volume, measured with `bytes`.
  WallTime changed = {};  ///< the latest change of any file's inode
  bool written = false;   ///< it has a file that Docker did not copy from an image at its creation
  /// Of a path, for StorageQuestion::compare: a hash of its files' names and bytes. 0: not known.
  uint64_t content = 0;
  /// Of a folder with something in it. A share's server has the same as its clients. 0: not known.
  uint64_t inode = 0;
  bool operator==(const StorageFacts&) const = default;
};

/// A container that mounts storage, whoever made it.
struct StorageUser {
  std::string id;
  std::string name;
  std::string state;    ///< Docker's: running, exited, ...
  std::string project;  ///< of Docker Compose; empty: none
  std::string service;  ///< of kith; empty: it is no task
  std::vector<StorageItem> writes;
  std::vector<StorageItem> reads;
  std::string image = {};
  std::string project_service = {};  ///< its key in the Compose file; empty: unknown
};

/// Asks a host to look at its storage.
struct StorageQuestion {
  std::vector<StorageItem> items;
  bool list = false;     ///< also name all of its volumes
  bool measure = false;  ///< sizes too, which takes up to a few seconds
  bool users = false;    ///< also list its containers
  bool all = false;      ///< every volume is an item
  bool host = false;     ///< also its HostFacts
  bool compare = false;  ///< with `measure`: also read the files of small paths
};
/// How far a standby copy is behind, by the clock of the host that says so.
struct CopyLag {
  StorageItem item;
  NodeId node;  ///< that has the copy
  Duration lag{};
};
struct HostFacts;
struct StorageAnswer {
  std::map<StorageItem, StorageFacts> items = {};
  /// Of `list`: kData or kShared, by name. Anonymous volumes are left out.
  std::optional<std::map<std::string, Presence>> volumes = {};
  std::vector<StorageUser> users = {};
  std::vector<CopyLag> lags = {};
  std::shared_ptr<HostFacts> host = {};  ///< null unless asked for
};

/// A volume's driver and options as one comparable text; empty for a plain local volume.
[[nodiscard]] std::string volume_options(std::string_view driver,
                                         const std::map<std::string, std::string>& options);
/// Whether several hosts can mount the same file system of this type, such as `nfs4`. Some, such as
/// `virtiofs`, may as well be one host's own disk, and so are not Presence::kShared.
[[nodiscard]] bool network_file_system(std::string_view type);
/// Whether every host that defines a volume in this way reaches the same data.
[[nodiscard]] bool shared_volume(std::string_view driver,
                                 const std::map<std::string, std::string>& options);

/// One item that a service's tasks mount or use.
struct StorageNeed {
  StorageItem item;
  uint32_t slot = 0;  ///< the one slot that uses it, by `{{.Task.Slot}}`; 0: every slot
  bool data = false;  ///< it holds the service's data, so another host's copy will not do
  bool writes = false;
  bool creatable = false;    ///< Docker creates it where it is missing
  bool system = false;       ///< every host has its own, such as /etc/localtime or a device
  std::string options = {};  ///< of a volume that the spec defines: `volume_options`
  NodeId host = {};          ///< the one host that uses it, as by `{{.Node.ID}}`; none: any host
  std::vector<std::string> targets = {};  ///< where it is mounted, as the spec writes that
  bool operator==(const StorageNeed&) const = default;
};

struct HostUnit;
/// Whether replies wait for the standbys: state/output_commit.h. Of two, the greater one counts.
enum class SyncChoice : uint8_t {
  kAuto,  ///< unless a standby is distant, or has an SD card
  kOn,
  kOff,
};

/// What the labels `io.kith.volume-*` ask for.
struct CopyPolicy {
  uint32_t count = 1;  ///< with the primary
  Duration interval = std::chrono::seconds(10);
  /// How long a host may be down before a standby is replaced, or `eager` fails over.
  Duration delay = std::chrono::minutes(3);
  Duration max_lag = std::chrono::minutes(10);  ///< of a copy that is promoted automatically
  std::vector<StorageItem> binds = {};
  std::string project = {};  ///< the protected stack whose data it runs and fails over with
  std::string standby = {};  ///< the name of the preferred host
  std::shared_ptr<const HostUnit> unit = {};  ///< null unless it is protected in place
  SyncChoice sync = SyncChoice::kAuto;
};

struct StorageNeeds {
  std::vector<StorageNeed> items;
  std::vector<StorageNeed> previous;  ///< what only the spec before an update has
  std::vector<std::string> partners;  ///< services whose namespaces its containers join
  CopyPolicy copies = {};
  /// The listed anonymous volumes, or the items of a unit. Hosts do not report them: only their
  /// copies place a slot.
  std::vector<StorageNeed> anonymous = {};
  /// Those with a `host`, which alone reports them. They are never copied to another.
  std::vector<StorageNeed> of_hosts = {};
  [[nodiscard]] bool empty() const {
    return items.empty() && previous.empty() && partners.empty() && anonymous.empty() &&
           of_hosts.empty() && copies.count < 2;
  }
  /// `items`, and those of `of_hosts` that are this host's.
  [[nodiscard]] std::vector<const StorageNeed*> on(const NodeId& host) const;
};
/// Of one service, counting each slot's own. Its report must fit a record, with the previous
/// spec's.
constexpr size_t kMaxStorageNeeds = 600;

/// `node/<node>/storage/<service>`: what a host found when it looked for a service's items, after
/// it had learnt of that service.
struct StorageReport {
  struct Entry {
    uint64_t item = 0;  ///< StorageItem::hash
    Presence presence = Presence::kUnknown;
    int64_t bytes = -1;
    WallTime modified;
    // As in StorageFacts.
    bool partial = false;
    uint64_t share_id = 0;
    uint64_t content = 0;
    uint64_t inode = 0;
    bool operator==(const Entry&) const = default;
  };
  std::string service_id;
  std::vector<Entry> entries;  ///< ordered by item
  bool operator==(const StorageReport&) const = default;

  [[nodiscard]] const Entry* find(const StorageItem& item) const;
};
[[nodiscard]] std::string storage_report_key(const NodeId& node, std::string_view service);
[[nodiscard]] Bytes encode(const StorageReport& report);
[[nodiscard]] Result<StorageReport> decode_storage_report(ByteView bytes);

/// `storage/<node>`: what the cluster remembers of a host while it is down, and after it is gone.
struct StorageDoc {
  struct Kept {
    Presence presence = Presence::kData;
    /// Above that of every other host when a task last started on it here; 0: none ever did.
    uint64_t used = 0;
    std::string mount = {};
    bool operator==(const Kept&) const = default;
  };
  NodeId node;
  std::string name;
  /// Its named volumes, the paths that services name, and the folders that they wrote to.
  std::map<StorageItem, Kept> items;
  /// The slots that have run here, by `started_key`: one more than the slot's moves by then.
  std::map<std::string, uint64_t> started;
  bool truncated = false;  ///< it has more volumes than fit
  /// The slots whose anonymous volumes were last used here, by `started_key`, with a count like
  /// Kept::used.
  std::map<std::string, uint64_t> anonymous = {};
  /// For those of single replicas: whether they have been written to. Without an entry, they may
  /// be.
  std::map<std::string, bool> anonymous_written = {};
  /// The same counts for slots that have gone on here without any, while another host names some.
  std::map<std::string, uint64_t> anonymous_ended = {};
  bool operator==(const StorageDoc&) const = default;

  [[nodiscard]] const Kept* find(const StorageItem& item) const;
};
constexpr std::string_view kStoragePrefix = "storage/";
/// Of the body: it must fit a document that kith 0.1.0 accepts.
constexpr size_t kMaxStorageDoc = 60 * 1024;

[[nodiscard]] std::string started_key(std::string_view service_id, uint32_t slot);
[[nodiscard]] std::string storage_key(const NodeId& node);
[[nodiscard]] std::optional<NodeId> node_of_storage_key(std::string_view key);
[[nodiscard]] std::string to_json(const StorageDoc& doc);
[[nodiscard]] Result<StorageDoc> storage_from_json(std::string_view json);

}  // namespace kith
