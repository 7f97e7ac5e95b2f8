#include "protected_host/gate_place.h"

#include <algorithm>
#include <cctype>

#include "base/bytes.h"
#include "base/shell_word.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

using TableRow = std::vector<std::string>;

TableRow fields_in(const std::string& text, std::string_view separators) {
  TableRow out;
  for (size_t at = 0; (at = text.find_first_not_of(separators, at)) != std::string::npos;
       at += out.back().size())
    out.push_back(text.substr(at, text.find_first_of(separators, at) - at));
  return out;
}

/// The lines that are neither empty nor comments.
std::vector<TableRow> rows_in(const std::string& table, std::string_view separators = " \t") {
  std::vector<TableRow> out;
  for (const std::string& line : fields_in(table, "\n")) {
    TableRow row = fields_in(line, separators);
    if (row.empty() || row.front().starts_with('#')) continue;
    for (std::string& field : row)
      for (size_t space = 0; (space = field.find("\\040", space)) != std::string::npos;)
        field.replace(space, 4, " ");
    out.push_back(std::move(row));
  }
  return out;
}

bool lies_under(const std::string& path, const std::string& point) {
  return point == "/" || path_within(path, point);
}

/// As `systemd-escape --path --suffix=mount`.
std::string mount_unit_name(const std::string& point) {
  std::string out;
  for (const char c : point.substr(1))
    if (c == '/')
      out += '-';
    else if (std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_' || c == '.' || c == ':')
      out += c;
    else
      out += "\\x" + to_hex(as_bytes(std::string_view(&c, 1)));
  return out + ".mount";
}

class BootMounts {
 public:
  struct Mount {
    std::string point;
    std::string device;
    std::string type;
    std::string source;
    std::string upper = {};  ///< of an overlay: where its writes go
  };

  explicit BootMounts(const BootFacts& facts) : facts_(facts) {
    constexpr std::string_view kUpper = "upperdir=";
    for (const TableRow& row : rows_in(facts.mountinfo)) {
      const auto dash = std::ranges::find(row, "-");
      if (dash - row.begin() < 6 || row.end() - dash < 3) continue;
      Mount& mount = mounts_.emplace_back(Mount{row[4], row[2], dash[1], dash[2]});
      for (const std::string& option : fields_in(row.back(), ","))
        if (option.starts_with(kUpper)) mount.upper = option.substr(kUpper.size());
    }
  }

  /// Null if the table has none for it.
  [[nodiscard]] const Mount* of(const std::string& path) const {
    const Mount* best = nullptr;
    for (const Mount& mount : mounts_)
      if (lies_under(path, mount.point) &&
          (best == nullptr || mount.point.size() >= best->point.size()))
        best = &mount;
    return best;
  }

  /// The mount that gets its writes. That is an overlay only if the initramfs has hidden the real
  /// one, as it does for a root in RAM.
  [[nodiscard]] Mount backing(const Mount& mount) const {
    const Mount* upper = mount.upper.empty() ? nullptr : of(mount.upper);
    return upper == nullptr ? mount : *upper;
  }

  [[nodiscard]] bool in_ram(const Mount& mount) const {
    const Mount& real = backing(mount);
    return real.type == "tmpfs" || real.type == "ramfs" || real.type == "rootfs" ||
           real.source.starts_with("/dev/zram") || real.source.starts_with("/dev/ram");
  }

  /// Whether Docker cannot start without it.
  [[nodiscard]] bool precedes_docker(const Mount& mount) const {
    if (mount.point == "/" || (mount.point == "/usr" && mount.upper.empty())) return true;
    const TableRow entry = fstab_entry(mount.point);
    if (facts_.openrc) {
      const Mount* root = of("/");
      const bool cannot_fail = root != nullptr && backing(mount).device == backing(*root).device;
      return docker_requires("required_files", mount.point) || (cannot_fail && is_early(entry));
    }
    const std::string unit = mount_unit_name(mount.point);
    return is_early(entry) || facts_.boot_units.contains(unit) ||
           ((!entry.empty() || facts_.units.contains(unit)) &&
            docker_requires("RequiresMountsFor", mount.point));
  }

 private:
  [[nodiscard]] TableRow fstab_entry(const std::string& point) const {
    for (const TableRow& row : rows_in(facts_.fstab))
      if (row.size() >= 3 && (row[1] == point || row[1] == point + "/")) return row;
    return {};
  }

  [[nodiscard]] static bool is_early(const TableRow& entry) {
    if (entry.empty()) return false;
    for (const char* remote : {"nfs", "cifs", "smb", "ceph", "glusterfs", "fuse.", "sshfs"})
      if (entry[2].starts_with(remote)) return false;
    for (const std::string& option : fields_in(entry.size() > 3 ? entry[3] : "", ","))
      for (const char* late : {"nofail", "noauto", "_netdev", "x-systemd.automount",
                               "x-systemd.wanted-by", "x-systemd.required-by"})
        if (option.starts_with(late)) return false;
    return true;
  }

  [[nodiscard]] bool docker_requires(std::string_view key, const std::string& point) const {
    for (const TableRow& row : rows_in(facts_.docker_settings, " \t=\"'"))
      for (size_t i = 1; i < row.size() && row.front() == key; ++i)
        if (lies_under(row[i], point)) return true;
    return false;
  }

  const BootFacts& facts_;
  std::vector<Mount> mounts_;
};

}  // namespace

std::string why_gate_can_vanish(const BootFacts& facts, const std::vector<std::string>& folders) {
  const std::string danger = "after a boot Docker could start containers without the gate. ";
  const std::string on_disk =
      "Mount a folder of a disk there with a line in /etc/fstab, or use plain `kith protect`";
  const BootMounts mounts(facts);
  // No line in its /etc/fstab would last either.
  if (const auto* settings = mounts.of("/etc"); settings != nullptr && mounts.in_ram(*settings))
    return "the system runs from RAM, so " + danger +
           "Install the system on a disk, or use plain `kith protect`";
  for (const std::string& folder : folders) {
    const auto* mount = mounts.of(folder);
    if (mount == nullptr)
      return "/proc/1/mountinfo has no mount for " + folder +
             ", so kith cannot tell whether the gate outlasts a boot. Run the agent on the host "
             "itself, and let it see all processes";
    if (mounts.in_ram(*mount)) return folder + " is in RAM, so " + danger + on_disk;
    if (!mounts.backing(*mount).upper.empty())
      return folder + " is on an overlay whose writes may be in RAM, so " + danger + on_disk;
    if (mounts.precedes_docker(*mount)) continue;
    const std::string late =
        "Docker does not wait for the mount " + mount->point + ", so " + danger;
    if (const std::string sign = shell_word(mount->point + "/.mounted"); facts.openrc)
      return late + "Run `touch " + sign + "`, and add the line required_files=" + sign +
             " to /etc/conf.d/docker";
    return late +
           "List it in /etc/fstab without nofail, noauto or _netdev. If it has a mount unit, " +
           "you can instead add RequiresMountsFor=" + mount->point +
           " under [Unit] with `systemctl edit docker`";
  }
  return {};
}

}  // namespace kith::protected_host
