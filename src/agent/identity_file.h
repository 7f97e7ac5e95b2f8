#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "gossip/identity.h"
#include "gossip/key_ring.h"

namespace kith {

/// `<data_dir>/identity`: the seed in hexadecimal, readable by its owner alone. Made, and synced to
/// disk, at the first start. A damaged one is refused by name: it is never replaced.
[[nodiscard]] Result<Identity> load_identity(const std::string& data_dir);

/// `<data_dir>/epoch`: the last epoch this node started with, beside the database, so that a
/// damaged one does not make it begin anew. 0 if there is none.
[[nodiscard]] uint64_t load_epoch(const std::string& data_dir);
[[nodiscard]] Status save_epoch(const std::string& data_dir, uint64_t epoch);

/// `<data_dir>/address`: the address that the agent last started with. Empty if there is none.
[[nodiscard]] std::string load_address(const std::string& data_dir);
/// Whether the cluster may know this node at that address. True of any node that a release up to
/// 0.5.0 has started last.
[[nodiscard]] bool address_is_kept(const std::string& data_dir);
[[nodiscard]] Status save_address(const std::string& data_dir, const std::string& address,
                                  bool kept);

/// `<data_dir>/ring`: the key ring, secrets included, as SharedRing encodes it. Empty if there is
/// none.
[[nodiscard]] Bytes load_ring(const std::string& data_dir);
/// Also writes `<data_dir>/key`: the primary alone, as the configuration takes it.
[[nodiscard]] Status save_ring(const std::string& data_dir, ByteView ring);
/// `<data_dir>/backup-keys`: the last kMaxBackupKeys keys of the rings that were saved. They only
/// open backups.
[[nodiscard]] std::vector<ClusterKey> load_backup_keys(const std::string& data_dir);
constexpr size_t kMaxBackupKeys = 256;

/// `<data_dir>/voters-<group>`: what this host said as a voter of leases (SuccessionState), beside
/// the database as the ring is. Writes those that are among `meta`.
[[nodiscard]] Status save_votes(const std::string& data_dir,
                                const std::map<std::string, Bytes>& meta);
/// Files and `meta` each get what the other has later. Names the files that cannot be read, where
/// `meta` has nothing either: it gets what does not decode then, so that the voter abstains.
[[nodiscard]] Result<std::string> restore_votes(const std::string& data_dir,
                                                std::map<std::string, Bytes>& meta);

/// `<data_dir>/removed`: the agent has exited because this node was removed. For `kith install`.
[[nodiscard]] bool knows_of_removal(const std::string& data_dir);
[[nodiscard]] Status save_removal(const std::string& data_dir, const std::string& why);

/// `<data_dir>/copy`: the agent has exited while this host was, or may have been, a copy of the
/// node `name`. A line with the reason, and one with that name. An empty `why` removes the file.
[[nodiscard]] Status save_copy_notice(const std::string& data_dir, const std::string& why,
                                      const std::string& name);
/// Empty if there is no such file.
[[nodiscard]] std::string load_copied_name(const std::string& data_dir);
/// `<data_dir>/taken-name`: that name, after `kith reset`.
[[nodiscard]] std::string load_taken_name(const std::string& data_dir);
[[nodiscard]] Status save_taken_name(const std::string& data_dir, const std::string& name);

/// `<data_dir>/confirmed`: `kith confirm` was run with this key in the configuration.
[[nodiscard]] Status save_confirmation(const std::string& data_dir, const ClusterKey& key);
/// Removes the file: it holds for one start.
[[nodiscard]] bool take_confirmation(const std::string& data_dir, const ClusterKey& key);

/// `<data_dir>/logins`: the dashboard's logins, as Logins encodes them. Empty if there are none.
[[nodiscard]] std::string load_logins(const std::string& data_dir);
[[nodiscard]] Status save_logins(const std::string& data_dir, const std::string& text);

/// Nothing of kith's stays in `data_dir`, nor the folder if nothing else is in it. No agent may
/// have it open.
[[nodiscard]] Status empty_data_dir(const std::string& data_dir);

/// Those files of `data_dir` that `empty_data_dir` removes: the identity, and what depends on it.
[[nodiscard]] Result<std::vector<std::string>> node_files(const std::string& data_dir);

/// Fails if its disk takes no writes, and blocks while that hangs. It writes nothing.
[[nodiscard]] Status probe_data_dir(const std::string& data_dir);

}  // namespace kith
