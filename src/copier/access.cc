#include "copier/access.h"

#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <charconv>
#include <cstring>
#include <map>
#include <set>
#include <sstream>
#include <vector>

#include "base/shell_word.h"
#include "copier/tree/files.h"
#include "copier/tree/metadata.h"

namespace kith::copier {
namespace {

/// The ACLs, or all other attributes.
std::string select_xattrs(std::string_view xattrs, bool acls) {
  std::string out;
  std::string name;
  for (std::string_view value; next_xattr(xattrs, name, value);)
    if (name.starts_with("system.posix_acl_") == acls) add_xattr(out, name, value);
  return out;
}

Result<Entry> entry_of_open(int fd) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return errno_fault("examine", "its ACL");
  return read_entry({fd}, info);
}

/// The first four columns of each row. A static program cannot ask the host's NSS.
std::vector<std::vector<std::string>> account_rows(const char* table) {
  std::vector<std::vector<std::string>> out;
  std::istringstream lines(read_file(table).value_or(""));
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    for (std::string& field : out.emplace_back(4)) std::getline(fields, field, ':');
  }
  return out;
}

/// Whether that service of nsswitch.conf adds to those tables. Some systems name sss or compat by
/// default, and use neither.
bool adds_accounts(const std::string& service) {
  if (service == "sss")
    return ::access("/etc/sssd/sssd.conf", F_OK) == 0 || has_entries("/etc/sssd/conf.d");
  if (service != "compat") return service != "files" && service != "systemd";
  for (const char* table : {"/etc/passwd", "/etc/group"})
    for (const auto& row : account_rows(table))
      if (row[0].starts_with('+')) return true;
  return false;
}

/// Whether the host has accounts that those tables lack, as from LDAP or systemd-homed.
bool has_other_accounts() {
  std::istringstream lines(read_file("/etc/nsswitch.conf").value_or(""));
  for (std::string line; std::getline(lines, line);) {
    std::ranges::replace(line, ':', ' ');
    std::istringstream words(line.substr(0, line.find('#')));
    std::string word;
    if (!(words >> word) || (word != "passwd" && word != "group" && word != "initgroups")) continue;
    while (words >> word)
      if (!word.starts_with('[') && adds_accounts(word)) return true;
  }
  return has_entries("/var/lib/systemd/home") || has_entries("/etc/userdb");
}

/// Among the members of a group: it may have more than those. As a user: one whom no list names.
constexpr uint32_t kUnlisted = UINT32_MAX;
/// Of one group, in a ParentFolder.
constexpr size_t kMaxMembers = 256;

/// Their user IDs, in ascending order.
std::vector<uint32_t> members_of(gid_t group) {
  std::string names;
  for (const auto& row : account_rows("/etc/group"))
    if (row[2] == std::to_string(group)) names += "," + row[3] + ",";
  std::set<uint32_t> out;
  if (names.empty() || has_other_accounts()) out.insert(kUnlisted);
  for (const auto& row : account_rows("/etc/passwd")) {
    if (row[3] != std::to_string(group) &&
        (row[0].empty() || names.find("," + row[0] + ",") == std::string::npos))
      continue;
    uint32_t user = kUnlisted;
    std::from_chars(row[2].data(), row[2].data() + row[2].size(), user);
    out.insert(user);
  }
  return {out.begin(), out.end()};
}

constexpr const char* kAccessAcl = "system.posix_acl_access";
constexpr int kGroupShift = 3;
constexpr int kOwnerShift = 6;
static_assert(std::endian::native == std::endian::little, "as the entries of an ACL are");

/// ACL_USER or ACL_GROUP, and the ID.
using Grantee = std::pair<int, uint32_t>;
using Grants = std::map<Grantee, mode_t>;

/// The effective permissions of the group, and of the users and groups that the ACL names.
Grants grants_of(const ParentFolder& folder) {
  const mode_t mask = (folder.mode & S_IRWXG) >> kGroupShift;
  const Bytes all = from_base64(folder.acl).value_or(Bytes{});
  Grants out;
  std::string name;
  // The kernel ignores an ACL whose mask is empty.
  for (std::string_view rest = as_text(all), value; mask != 0 && next_xattr(rest, name, value);) {
    posix_acl_xattr_entry entry{};
    for (size_t at = sizeof(posix_acl_xattr_header);
         name == kAccessAcl && at + sizeof entry <= value.size(); at += sizeof entry) {
      std::memcpy(&entry, value.data() + at, sizeof entry);
      if (entry.e_tag == ACL_GROUP_OBJ) entry.e_tag = ACL_GROUP, entry.e_id = folder.gid;
      if (entry.e_tag == ACL_USER || entry.e_tag == ACL_GROUP)
        out[{entry.e_tag, entry.e_id}] |= entry.e_perm & mask;
    }
  }
  out.try_emplace({ACL_GROUP, folder.gid}, mask);
  return out;
}

/// The kernel sets the mode from it, and stores no ACL that a mode can express.
std::string acl_for(const ParentFolder& folder, Grants grants) {
  const posix_acl_xattr_header header{POSIX_ACL_XATTR_VERSION};
  std::string out(reinterpret_cast<const char*>(&header), sizeof header);
  const auto add = [&](int tag, mode_t permissions,
                       uint32_t id = static_cast<uint32_t>(ACL_UNDEFINED_ID)) {
    const posix_acl_xattr_entry entry{static_cast<uint16_t>(tag),
                                      static_cast<uint16_t>(permissions), id};
    out.append(reinterpret_cast<const char*>(&entry), sizeof entry);
  };
  const mode_t group = grants[{ACL_GROUP, folder.gid}];
  grants.erase({ACL_GROUP, folder.gid});
  mode_t mask = group;
  add(ACL_USER_OBJ, (folder.mode & S_IRWXU) >> kOwnerShift);
  for (const int tag : {ACL_USER, ACL_GROUP}) {
    if (tag == ACL_GROUP) add(ACL_GROUP_OBJ, group);
    for (const auto& [who, permissions] : grants)
      if (who.first == tag) add(tag, permissions, who.second), mask |= permissions;
  }
  if (!grants.empty()) add(ACL_MASK, mask | (folder.mode & S_IRWXO));
  add(ACL_OTHER, folder.mode & S_IRWXO);
  return out;
}

/// The folder with those grants as its access ACL, and no other ACL.
ParentFolder with_grants(ParentFolder folder, const Grants& grants) {
  mode_t mask = grants.size() > 1 ? folder.mode & S_IRWXO : 0;
  for (const auto& [who, permissions] : grants) mask |= permissions;
  folder.mode = (folder.mode & ~S_IRWXG) | mask << kGroupShift;
  std::string xattrs;
  if (grants.size() > 1) add_xattr(xattrs, kAccessAcl, acl_for(folder, grants));
  folder.acl = to_base64(as_bytes(xattrs));
  return folder;
}

bool passes(mode_t permissions) {
  return (permissions & ACL_EXECUTE) != 0;
}

struct Person {
  uint32_t user = kUnlisted;
  /// The groups that it is in without being listed, on a host where they may have such members.
  std::set<uint32_t> groups = {};
};

/// Decides as the kernel of the folder's host would.
struct Rules {
  explicit Rules(const ParentFolder& like) : folder(like), grants(grants_of(like)) {}

  const std::vector<uint32_t>& members(uint32_t group) {
    const auto [at, is_new] = folder.members.try_emplace(group);
    return is_new ? at->second = members_of(group) : at->second;
  }
  bool lists(uint32_t group, uint32_t user) {
    return std::ranges::count(members(group), user) != 0;
  }
  [[nodiscard]] bool admits(const Grantee& who) const {
    return grants.contains(who) && passes(grants.at(who));
  }

  /// Empty: the permissions of other users apply.
  Grants matching(const Person& person) {
    if (const auto own = grants.find({ACL_USER, person.user}); own != grants.end()) return {*own};
    Grants out = grants;
    std::erase_if(out, [&](const auto& grant) {
      const auto [tag, id] = grant.first;
      return tag != ACL_GROUP || !((person.user != kUnlisted && lists(id, person.user)) ||
                                   (person.groups.contains(id) && lists(id, kUnlisted)));
    });
    return out;
  }

  mode_t permissions(const Person& person) {
    if (person.user == 0 || person.user == folder.uid) return S_IRWXO;
    const Grants all = matching(person);
    mode_t out = all.empty() ? folder.mode & S_IRWXO : 0;
    for (const auto& [who, granted] : all) out |= granted;
    return out;
  }

  ParentFolder folder;  ///< `grants` replaces its ACL and its group's permissions
  Grants grants;
};

/// A folder of this host, and one of the source that it has to stand in for.
class Comparison {
 public:
  Comparison(const ParentFolder& folder, const ParentFolder& original)
      : here_(folder), there_(original) {
    for (Rules* rules : {&here_, &there_})
      for (const auto& [who, permissions] : rules->grants) {
        if (who.first == ACL_USER) users_.insert(who.second);
        if (who.first != ACL_GROUP) continue;
        for (Rules* host : {&here_, &there_})
          users_.insert(host->members(who.second).begin(), host->members(who.second).end());
        // Such a member there is one here too, if it has an account here at all.
        if (there_.lists(who.second, kUnlisted) && !here_.lists(who.second, kUnlisted))
          here_.folder.members[who.second].push_back(kUnlisted);
        if (!here_.lists(who.second, kUnlisted)) continue;
        unlisted_.insert(who.second);
        // A group that has no name here is one of containers, and those pass there too.
        if (there_.admits(who) && !there_.lists(who.second, kUnlisted) && !has_other_accounts())
          there_.folder.members[who.second].push_back(kUnlisted);
      }
  }

  /// As in `strangers_in`.
  mode_t strangers() {
    mode_t out = 0;
    for (const uint32_t user : users_)
      for (const Person& person : strangers(user))
        out |= here_.matching(person).empty() ? S_IRWXO : S_IRWXG;
    return out;
  }

  /// The folder without them.
  ParentFolder narrowed(bool admits) {
    Rules before = here_;
    const bool open = passes(there_.folder.mode);
    if (!open) here_.folder.mode &= ~S_IRWXO;
    for (const auto& [who, permissions] : there_.grants) {
      const mode_t had = before.permissions(who.first == ACL_USER ? Person{who.second} : Person{});
      if (open && !passes(permissions)) here_.grants[who] = 0;
      if (admits && passes(permissions) && passes(had) && who.second != 0 &&
          who != Grantee{ACL_USER, here_.folder.uid})
        here_.grants.try_emplace(who, had);
    }
    while (strangers() != 0)
      for (const uint32_t user : users_)
        if (const auto all = strangers(user); !all.empty()) shut_out(all.front());
    if (admits) users_.insert(there_.folder.uid);
    for (const uint32_t user : admits ? users_ : std::set<uint32_t>{}) {
      if (user == kUnlisted || passes(here_.permissions({user}))) continue;
      const Grants closed = here_.grants;
      Person member{user};
      for (const uint32_t group : unlisted_)
        if (there_.lists(group, user)) member.groups.insert(group);
      here_.grants[{ACL_USER, user}] = before.permissions(member);
      if (!here_.admits({ACL_USER, user}) || !strangers(user).empty()) here_.grants = closed;
    }
    return with_grants(here_.folder, here_.grants);
  }

 private:
  /// One group may admit the user here while another keeps it out there, so two are enough.
  std::vector<Person> strangers(uint32_t user) {
    std::vector<Person> out = {{user}};
    for (auto one = unlisted_.begin(); one != unlisted_.end(); ++one)
      for (auto other = one; other != unlisted_.end(); ++other)
        out.push_back({user, {*one, *other}});
    std::erase_if(out, [&](const Person& person) {
      return user == here_.folder.uid || !passes(here_.permissions(person)) ||
             passes(there_.permissions(person));
    });
    return out;
  }

  /// Denies a known user by name, unless the entry that admits it has no use for anybody else.
  void shut_out(const Person& person) {
    const bool known = person.user != kUnlisted && !passes(there_.permissions({person.user}));
    const Grants entries = here_.matching(person);
    if (entries.empty()) here_.grants[{ACL_USER, person.user}] = 0;
    for (const auto& [who, permissions] : entries) {
      if (!passes(permissions)) continue;
      if (known && (passes(there_.folder.mode) || there_.admits(who))) {
        here_.grants[{ACL_USER, person.user}] = 0;
        continue;
      }
      here_.grants.erase(who);
      // The entry of the folder's group can only be emptied, which would keep all its members out.
      if (who == Grantee{ACL_GROUP, here_.folder.gid} && passes(here_.folder.mode))
        here_.folder.gid = there_.folder.gid;
      here_.grants.try_emplace({ACL_GROUP, here_.folder.gid},
                               who.second == here_.folder.gid ? 0 : here_.folder.mode & S_IRWXO);
    }
  }

  Rules here_;
  Rules there_;
  std::set<uint32_t> users_ = {kUnlisted};
  std::set<uint32_t> unlisted_;  ///< the groups that may have such members
};

}  // namespace

Result<std::string> read_acl(int fd) {
  const auto entry = entry_of_open(fd);
  if (!entry) return fail(entry.error());
  return to_base64(as_bytes(select_xattrs(entry->xattrs, true)));
}

Status write_acl(int fd, const std::string& acl) {
  auto entry = entry_of_open(fd);
  if (!entry) return fail(entry.error());
  const std::string wanted = select_xattrs(as_text(from_base64(acl).value_or(Bytes{})), true);
  if (wanted == select_xattrs(entry->xattrs, true)) return {};
  entry->xattrs = select_xattrs(entry->xattrs, false) + wanted;
  return write_metadata({fd}, *entry);
}

bool may_write(uid_t user, const std::string& path) {
  struct stat info {};
  if (lstat(path.c_str(), &info) != 0 || S_ISLNK(info.st_mode)) return false;
  if (info.st_uid == user) return true;
  return (info.st_mode & S_ISVTX) == 0 &&
         ((info.st_mode & S_IWOTH) != 0 ||
          ((info.st_mode & S_IWGRP) != 0 &&
           std::ranges::count(members_of(info.st_gid), user) != 0));
}

bool has_other_members(gid_t group, uid_t owner) {
  return std::ranges::any_of(members_of(group),
                             [&](uint32_t user) { return user != 0 && user != owner; });
}

bool is_private(const ParentFolder& folder) {
  return !passes(folder.mode) || std::ranges::any_of(grants_of(folder), [](const auto& grant) {
    return !passes(grant.second);
  });
}

ParentFolder with_members(ParentFolder folder) {
  folder.members.clear();
  for (const auto& [who, permissions] : is_private(folder) ? grants_of(folder) : Grants{}) {
    if (who.first != ACL_GROUP) continue;
    std::vector<uint32_t>& members = folder.members[who.second] = members_of(who.second);
    if (members.size() > kMaxMembers) members.resize(kMaxMembers), members.back() = kUnlisted;
  }
  return folder;
}

ParentFolder with_group_of(ParentFolder folder, const ParentFolder& other) {
  Grants grants = grants_of(folder);
  const mode_t had = grants.at({ACL_GROUP, folder.gid});
  grants.erase({ACL_GROUP, folder.gid});
  folder.gid = other.gid;
  grants[{ACL_GROUP, other.gid}] |= had | grants_of(other).at({ACL_GROUP, other.gid});
  return with_grants(std::move(folder), grants);
}

ParentFolder as_folder(ParentFolder file) {
  Grants grants = grants_of(file);
  for (auto& [who, permissions] : grants)
    if (permissions != 0) permissions |= ACL_EXECUTE;
  if ((file.mode & S_IRWXO) != 0) file.mode |= S_IXOTH;
  return with_grants(std::move(file), grants);
}

ParentFolder access_of(int fd) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return {ACCESSPERMS};
  const ParentFolder own{info.st_mode & ALLPERMS, info.st_uid, info.st_gid, false,
                         read_acl(fd).value_or("")};
  return S_ISDIR(info.st_mode) ? own : as_folder(own);
}

mode_t strangers_in(const ParentFolder& folder, const ParentFolder& original) {
  return is_private(original) ? Comparison(folder, original).strangers() : 0;
}

bool stands_in(const ParentFolder& folder, const ParentFolder& original) {
  return strangers_in(folder, original) == 0 &&
         (!passes(original.mode) || passes(Rules(original).permissions({folder.uid})));
}

ParentFolder without_strangers(const ParentFolder& folder, const ParentFolder& original,
                               bool admits) {
  ParentFolder out = Comparison(folder, original).narrowed(admits);
  out.members.clear();
  return out;
}

bool keeps_users(const ParentFolder& folder, const ParentFolder& original) {
  return folder.uid == 0 || folder.uid == original.uid;
}

bool shut_out_strangers(int fd, const std::vector<ParentFolder>& originals, bool admits,
                        const std::optional<ParentFolder>& like) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return false;
  const ParentFolder before = like.value_or(access_of(fd));
  ParentFolder closed = before;
  mode_t strangers = 0;
  for (const ParentFolder& original : originals) {
    strangers |= strangers_in(before, original);
    closed = without_strangers(closed, original, admits);
  }
  const bool executes = S_ISDIR(info.st_mode) || (info.st_mode & S_IXUSR) != 0;
  const mode_t kept = executes ? ALLPERMS : ALLPERMS & ~(S_IXGRP | S_IXOTH);
  Grants grants = grants_of(closed);
  for (auto& [who, permissions] : grants) permissions &= kept;
  closed.mode &= kept;
  const std::string acl = acl_for(closed, grants);
  // Without ACLs, only a whole class of users can be kept out.
  if (fsetxattr(fd, kAccessAcl, acl.data(), acl.size(), 0) != 0 && grants.size() > 1)
    closed = before, closed.mode &= kept & ~strangers;
  return ((closed.uid == info.st_uid && closed.gid == info.st_gid) ||
          fchown(fd, closed.uid, closed.gid) == 0) &&
         fchmod(fd, closed.mode) == 0 && fsync(fd) == 0;
}

std::string closing_command(const std::string& path, const ParentFolder& folder,
                            const ParentFolder& original, bool mounted) {
  const std::string name = " " + shell_word(path);
  const ParentFolder closed =
      without_strangers(folder, original, mounted || keeps_users(folder, original));
  // A chmod will do unless it also keeps out somebody whom the original admits.
  if (!passes(original.mode)) {
    const Grants kept = grants_of(closed);
    if (std::ranges::none_of(kept, [](const auto& grant) { return passes(grant.second); }) &&
        (strangers_in(folder, original) & S_IRWXG) != 0)
      return "chmod go-rwx" + name;
    if (kept == grants_of(folder)) return "chmod o-rwx" + name;
  }
  const auto letters = [](mode_t permissions) {
    return std::string((permissions & ACL_READ) != 0 ? "r" : "-") +
           ((permissions & ACL_WRITE) != 0 ? "w" : "-") + (passes(permissions) ? "X" : "-");
  };
  std::string out =
      closed.gid == folder.gid ? "" : "chgrp " + std::to_string(closed.gid) + name + " && ";
  if (closed.acl.empty() && folder.acl.empty()) return out + "chmod g-rwx" + name;
  out += "setfacl --set u::" + letters(closed.mode >> kOwnerShift);
  for (const auto& [who, permissions] : grants_of(closed))
    out += (who.first == ACL_USER ? ",u:" : ",g:") +
           (who == Grantee{ACL_GROUP, closed.gid} ? "" : std::to_string(who.second)) + ":" +
           letters(permissions);
  return out + ",o::" + letters(closed.mode) + ",m::" + letters(closed.mode >> kGroupShift) + name;
}

}  // namespace kith::copier
