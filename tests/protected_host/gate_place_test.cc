#include "protected_host/gate_place.h"

#include <doctest/doctest.h>

namespace kith::protected_host::gate_place_test {

using doctest::Contains;

std::string mounted(const std::string& point, const std::string& type,
                    const std::string& device = "8:2", const std::string& rest = "/dev/sdb rw") {
  return "30 1 " + device + " / " + point + " rw,relatime shared:1 - " + type + " " + rest + "\n";
}

std::string overlay(const std::string& point, const std::string& upper) {
  return mounted(point, "overlay", "0:40",
                 "overlay rw,lowerdir=/l,upperdir=" + upper + ",workdir=/w");
}

struct Booted {
  [[nodiscard]] doctest::String why(const std::string& folder = "/usr/local/sbin") const {
    return why_gate_can_vanish(facts, {folder}).c_str();
  }
  BootFacts facts{mounted("/run", "tmpfs", "0:20") + mounted("/", "ext4", "8:1")};
};

TEST_CASE_FIXTURE(Booted, "gate place: the root's disk and a separate /usr last") {
  CHECK(why() == "");
  facts.mountinfo += mounted("/usr", "xfs") + mounted("/usr/loc", "tmpfs") + "damaged - line\n";
  CHECK(why() == "");
}

TEST_CASE_FIXTURE(Booted, "gate place: a folder in RAM is refused, also with a line in fstab") {
  facts.fstab = "any /usr/local any defaults 0 0\n";
  SUBCASE("tmpfs") {
    facts.mountinfo += mounted("/usr/local", "ext4") + mounted("/usr/local", "tmpfs");
  }
  SUBCASE("zram") {
    facts.mountinfo += mounted("/usr/local", "ext4", "252:0", "/dev/zram0 rw");
  }
  SUBCASE("an overlay that writes to a tmpfs") {
    facts.mountinfo += overlay("/usr/local", "/run/upper");
  }
  CHECK(why() == Contains("/usr/local/sbin is in RAM"));
}

TEST_CASE_FIXTURE(Booted, "gate place: no mount helps a system that runs from RAM") {
  facts.mountinfo = mounted("/", "rootfs") + mounted("/usr/local/sbin", "ext4");
  facts.fstab = "/dev/sdb /usr/local/sbin ext4 defaults\n";
  CHECK(why() == Contains("the system runs from RAM"));
}

TEST_CASE_FIXTURE(Booted, "gate place: an overlay lasts only with a known disk and a line") {
  facts.mountinfo += overlay("/usr", "/var/upper");
  CHECK(why() == Contains("does not wait for the mount /usr,"));
  facts.fstab = "overlay /usr overlay defaults\n";
  CHECK(why() == "");
  facts.mountinfo = overlay("/", "/upper/data");
  CHECK(why() == Contains("overlay whose writes may be in RAM"));
}

TEST_CASE_FIXTURE(Booted, "gate place: a mount lasts if the boot cannot go on without it") {
  facts.mountinfo += mounted("/usr/local", "btrfs");
  for (const char* line :
       {"", "# /dev/sdb /usr/local btrfs defaults", "/dev/sdb /usr/local btrfs rw,nofail 0 0",
        "/dev/sdb /usr/local btrfs noauto", "/dev/sdb /usr/local btrfs _netdev",
        "/dev/sdb /usr/local btrfs x-systemd.automount", "nas:/a /usr/local nfs4 defaults"}) {
    facts.fstab = line;
    CHECK_MESSAGE(why() == Contains("does not wait for the mount /usr/local,"), facts.fstab);
  }
  facts.fstab = "UUID=1\t/usr/local/\tbtrfs\tsubvol=/@/usr/local 0 0\n";
  CHECK(why() == "");
}

TEST_CASE_FIXTURE(Booted, "gate place: a mount unit counts if the boot or Docker requires it") {
  facts.mountinfo += mounted("/var/my-local", "zfs");
  facts.docker_settings = "[Unit]\nRequiresMountsFor=/srv /var/my-local\n";
  CHECK(why("/var/my-local/sbin") != "");  // without a unit, that line does nothing
  facts.units = {"var-my\\x2dlocal.mount"};
  CHECK(why("/var/my-local/sbin") == "");
  facts.docker_settings = "#RequiresMountsFor=/var/my-local\nRequiresMountsFor=/var\n";
  CHECK(why("/var/my-local/sbin") == Contains("RequiresMountsFor=/var/my-local "));
  facts.boot_units = facts.units;
  CHECK(why("/var/my-local/sbin") == "");
}

TEST_CASE_FIXTURE(Booted, "gate place: OpenRC boots without a disk, unless Docker requires it") {
  facts.openrc = true;
  facts.fstab = "/dev/sdb /usr/local ext4 defaults\n";
  facts.mountinfo += mounted("/usr/local", "ext4", "8:1");
  CHECK(why() == "");
  facts.mountinfo += mounted("/usr/local", "ext4");
  CHECK(why() == Contains("required_files=/usr/local/.mounted to /etc/conf.d/docker"));
  facts.docker_settings = "required_files=\"/usr/local/.mounted\"\n";
  CHECK(why() == "");
}

TEST_CASE_FIXTURE(Booted, "gate place: a link must last too, and no table is no yes") {
  facts.mountinfo += mounted("/usr/local", "tmpfs");
  CHECK(why_gate_can_vanish(facts, {"/opt/sbin", "/usr/local"}).c_str() ==
        Contains("/usr/local is in RAM"));
  facts.mountinfo.clear();
  CHECK(why() == Contains("cannot tell"));
}

}  // namespace kith::protected_host::gate_place_test
