#include "agent/identity_file.h"

#include <fcntl.h>
#include <unistd.h>
#include "io/disk_probe.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <vector>

#include "base/hash.h"
#include "gossip/crypto.h"
#include "gossip/shared_ring.h"
#include "state/voters_doc.h"

namespace kith {
namespace {

/// What this file's functions keep in data_dir.
constexpr std::array<std::string_view, 11> kFiles = {
    "identity",    "epoch",   "ring", "key",        "logins",   "address",
    "backup-keys", "removed", "copy", "taken-name", "confirmed"};

const Bytes kUnreadable{0};

constexpr size_t kTextSize = Identity::kSeedSize * 2 + 1;

Error fault(const std::string& path, const char* what) {
  return {ErrorCode::kFailed, path + ": " + what + ": " + std::strerror(errno)};
}

/// All of it or nothing, and synced: a file of the same name is replaced.
Status replace_file(const std::string& folder, const std::string& path, const std::string& text) {
  const std::string fresh = path + ".new";
  const int fd = open(fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (fd < 0) return fail(fault(fresh, "cannot be made"));
  const bool whole =
      write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && fsync(fd) == 0;
  const Error why = fault(fresh, "cannot be written");
  close(fd);
  if (!whole) return fail(why);
  if (rename(fresh.c_str(), path.c_str()) != 0) return fail(fault(path, "cannot be made"));
  const int directory = open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory >= 0) {
    fsync(directory);
    close(directory);
  }
  return {};
}

Result<Identity> create(const std::string& data_dir, const std::string& path) {
  Identity identity = Identity::generate();
  if (auto kept = replace_file(data_dir, path, to_hex(identity.seed()) + "\n"); !kept)
    return fail(kept.error());
  return identity;
}

/// Of `voters-<group>`; empty: it is no such name.
std::string votes_key(std::string name) {
  std::ranges::replace(name, '-', '/');
  const uint64_t group = group_of_voters_key(name);
  return group != 0 && voters_key(group) == name ? name : std::string();
}

/// The state, then a hash of it: one wrong digit could make a list that nobody chose.
Bytes sealed_votes(ByteView state) {
  Bytes out(state.begin(), state.end());
  const auto hash = u64_bytes(stable_hash(state));
  out.insert(out.end(), hash.begin(), hash.end());
  return out;
}

Bytes read_votes(const std::string& path) {
  std::ifstream in(path);
  std::string text;
  in >> text;
  const Bytes all = from_hex(text).value_or(Bytes());
  const size_t size = all.size() - std::min(all.size(), sizeof(uint64_t));
  Bytes state(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(size));
  return size > 0 && sealed_votes(state) == all ? state : kUnreadable;
}

/// Also a database's companions, and damaged ones that were set aside.
bool is_ours(std::string_view name) {
  constexpr std::array<std::string_view, 5> kDatabase = {"state.db", "state.db-wal", "state.db-shm",
                                                         "state.db-journal", "lock"};
  if (std::ranges::find(kDatabase, name) != kDatabase.end()) return true;
  constexpr std::string_view kAside = "state.db.corrupt-";
  if (name.starts_with(kAside)) {
    for (const std::string_view part : {"-wal", "-shm"})
      if (name.ends_with(part)) name.remove_suffix(part.size());
    return name.find_first_not_of("0123456789", kAside.size()) == std::string_view::npos;
  }
  if (name.ends_with(".new")) name.remove_suffix(4);
  return std::ranges::find(kFiles, name) != kFiles.end() || !votes_key(std::string(name)).empty();
}

/// Before `ring` replaces the stored one, whose keys an earlier version has not kept.
Status keep_backup_keys(const std::string& data_dir, const SharedRing& ring) {
  std::vector<ClusterKey> keys = load_backup_keys(data_dir);
  const size_t known = keys.size();
  for (const SharedRing& one : {SharedRing::decode(load_ring(data_dir)).value_or(ring), ring})
    for (const auto& [id, shared] : one.live())
      if (std::ranges::count(keys, *shared.key) == 0) keys.push_back(*shared.key);
  if (keys.size() == known) return {};
  std::string text;
  for (size_t i = keys.size() - std::min(keys.size(), kMaxBackupKeys); i < keys.size(); ++i)
    text += keys[i].base64() + "\n";
  return replace_file(data_dir, data_dir + "/backup-keys", text);
}

}  // namespace

Result<Identity> load_identity(const std::string& data_dir) {
  const std::string path = data_dir + "/identity";
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0 && errno == ENOENT) return create(data_dir, path);
  if (fd < 0) return fail(fault(path, "cannot be read"));
  char text[kTextSize + 1];
  const ssize_t size = read(fd, text, sizeof text);
  close(fd);
  const auto bytes =
      size < 0 ? std::nullopt
               : from_hex(std::string_view(
                     text, std::min<size_t>(static_cast<size_t>(size), Identity::kSeedSize * 2)));
  if (!bytes || bytes->size() != Identity::kSeedSize)
    return fail(path +
                " is damaged: it does not hold 64 hexadecimal digits. Restore it from a backup, or "
                "remove it to join as a new node");
  Identity::Seed seed{};
  std::copy(bytes->begin(), bytes->end(), seed.begin());
  return Identity::from_seed(seed);
}

uint64_t load_epoch(const std::string& data_dir) {
  std::ifstream in(data_dir + "/epoch");
  uint64_t epoch = 0;
  return in >> epoch ? epoch : 0;
}

Bytes load_ring(const std::string& data_dir) {
  std::ifstream in(data_dir + "/ring");
  std::string text;
  // What is no hexadecimal is no ring either: the Node says so.
  return in >> text ? from_hex(text).value_or(Bytes{0}) : Bytes{};
}

Status save_ring(const std::string& data_dir, ByteView ring) {
  const auto decoded = SharedRing::decode(ring);
  if (!decoded) return fail(decoded.error());
  if (auto kept = keep_backup_keys(data_dir, *decoded); !kept) return kept;
  if (auto kept = replace_file(data_dir, data_dir + "/ring", to_hex(ring) + "\n"); !kept)
    return kept;
  return replace_file(data_dir, data_dir + "/key", decoded->primary().base64() + "\n");
}

std::vector<ClusterKey> load_backup_keys(const std::string& data_dir) {
  std::vector<ClusterKey> keys;
  std::ifstream in(data_dir + "/backup-keys");
  for (std::string line; keys.size() < kMaxBackupKeys && in >> line;)
    if (const auto key = ClusterKey::parse(line)) keys.push_back(*key);
  return keys;
}

Status save_votes(const std::string& data_dir, const std::map<std::string, Bytes>& meta) {
  for (const auto& [key, state] : meta) {
    if (group_of_voters_key(key) == 0) continue;
    std::string name = key;
    std::ranges::replace(name, '/', '-');
    const std::string text = to_hex(sealed_votes(state)) + "\n";
    if (auto kept = replace_file(data_dir, data_dir + "/" + name, text); !kept) return kept;
  }
  return {};
}

Result<std::string> restore_votes(const std::string& data_dir, std::map<std::string, Bytes>& meta) {
  std::string unreadable;
  std::map<std::string, Bytes> later = meta;
  std::error_code fault;
  for (std::filesystem::directory_iterator at(data_dir, fault), end; !fault && at != end;
       at.increment(fault)) {
    const std::string key = votes_key(at->path().filename().string());
    if (key.empty()) continue;
    const Bytes kept = read_votes(at->path().string());
    // Numbers come first, and their highest bytes: of one group the later state is the higher.
    Bytes& known = meta[key];
    if (known.empty() && kept == kUnreadable)
      unreadable += (unreadable.empty() ? "" : ", ") + at->path().string();
    if (known <= kept) later.erase(key);
    known = std::max(known, kept);
  }
  if (fault) return fail("data_dir " + data_dir + ": cannot be read: " + fault.message());
  if (auto kept = save_votes(data_dir, later); !kept) return fail(kept.error());
  return unreadable;
}

Status save_epoch(const std::string& data_dir, uint64_t epoch) {
  return replace_file(data_dir, data_dir + "/epoch", std::to_string(epoch) + "\n");
}

std::string load_address(const std::string& data_dir) {
  std::string address;
  std::ifstream(data_dir + "/address") >> address;
  return address;
}

bool address_is_kept(const std::string& data_dir) {
  std::string address;
  std::string mark;
  std::ifstream(data_dir + "/address") >> address >> mark;
  return address.empty() ? access((data_dir + "/identity").c_str(), F_OK) == 0 : mark.empty();
}

Status save_address(const std::string& data_dir, const std::string& address, bool kept) {
  if (load_address(data_dir) == address && address_is_kept(data_dir) == kept) return {};
  return replace_file(data_dir, data_dir + "/address", address + (kept ? "\n" : " provisional\n"));
}

bool knows_of_removal(const std::string& data_dir) {
  return access((data_dir + "/removed").c_str(), F_OK) == 0;
}

Status save_removal(const std::string& data_dir, const std::string& why) {
  return replace_file(data_dir, data_dir + "/removed", why + "\n");
}

Status save_copy_notice(const std::string& data_dir, const std::string& why,
                        const std::string& name) {
  const std::string path = data_dir + "/copy";
  if (!why.empty()) return replace_file(data_dir, path, why + "\n" + name + "\n");
  if (unlink(path.c_str()) == 0 || errno == ENOENT) return {};
  return fail(fault(path, "cannot be removed"));
}

std::string load_copied_name(const std::string& data_dir) {
  std::ifstream in(data_dir + "/copy");
  std::string why;
  std::string name;
  std::getline(std::getline(in, why), name);
  return name;
}

std::string load_taken_name(const std::string& data_dir) {
  std::string name;
  std::ifstream(data_dir + "/taken-name") >> name;
  return name;
}

Status save_taken_name(const std::string& data_dir, const std::string& name) {
  return replace_file(data_dir, data_dir + "/taken-name", name + "\n");
}

Status save_confirmation(const std::string& data_dir, const ClusterKey& key) {
  return replace_file(data_dir, data_dir + "/confirmed", key_id_text(key.id()) + "\n");
}

bool take_confirmation(const std::string& data_dir, const ClusterKey& key) {
  const std::string path = data_dir + "/confirmed";
  std::string id;
  std::ifstream(path) >> id;
  return unlink(path.c_str()) == 0 && id == key_id_text(key.id());
}

std::string load_logins(const std::string& data_dir) {
  std::ifstream in(data_dir + "/logins");
  std::string text;
  std::getline(in, text);
  return text;
}

Status save_logins(const std::string& data_dir, const std::string& text) {
  return replace_file(data_dir, data_dir + "/logins", text + "\n");
}

Result<std::vector<std::string>> node_files(const std::string& data_dir) {
  namespace fs = std::filesystem;
  std::error_code fault;
  std::vector<std::string> ours;
  for (fs::directory_iterator at(data_dir, fault), end; !fault && at != end; at.increment(fault))
    if (std::error_code ignored;
        is_ours(at->path().filename().string()) && fs::is_regular_file(at->symlink_status(ignored)))
      ours.push_back(at->path().string());
  if (fault) return fail("data_dir " + data_dir + ": cannot be emptied: " + fault.message());
  return ours;
}

Status empty_data_dir(const std::string& data_dir) {
  namespace fs = std::filesystem;
  const auto ours = node_files(data_dir);
  if (!ours) return fail(ours.error());
  std::error_code fault;
  for (const std::string& path : *ours) {
    std::error_code one;
    fs::remove(path, one);
    if (one && !fault) fault = one;
  }
  if (fault) return fail("data_dir " + data_dir + ": cannot be emptied: " + fault.message());
  // Refused if somebody else's files are in it.
  if (!fs::is_symlink(data_dir, fault)) fs::remove(data_dir, fault);
  return {};
}

Status probe_data_dir(const std::string& data_dir) {
  const int folder = open(data_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const auto room = probe_disk(folder);
  if (folder >= 0) close(folder);
  if (room && room->for_root >= kLeastFreeBytes) return {};
  return fail("its disk " + (room ? "is full" : room.error().message));
}

}  // namespace kith
