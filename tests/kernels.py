#!/usr/bin/env python3
"""Runs the tests that need a kernel on those of other Debian releases, in a virtual machine each.

    tests/kernels.py NETWORK_TESTS VOLUME_TESTS LOG_DIR [--only WORD] [RELEASE | DIRECTORY]...

A directory is one in which some kernel's packages are unpacked. --only: the tests whose names contain the word, except that
`volumes` selects all tests of volumes, and `ext4`, `xfs`, `btrfs` or `zfs` all on that file system. ZFS runs on bookworm only.
"""

import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import zfs_module

RELEASES = ["bullseye", "bookworm", "trixie"]  # 5.10, 6.1, 6.12
PACKAGE = "linux-image-cloud-amd64"
# Busybox has the rest; its own shell would take its own ip.
PROGRAMS = ["sh", "ip", "bridge", "nft", "iptables", "iptables-restore", "iptables-legacy", "iptables-legacy-restore", "kmod",
            "mkfs.ext4", "mkfs.xfs", "mkfs.btrfs"]
MODULES = ["net", "lib", "crypto", "arch/x86/crypto", "drivers/net/veth.*", "drivers/net/vxlan*", "drivers/net/wireguard",
           "drivers/block/loop.*", "fs/ext4", "fs/jbd2", "fs/mbcache.*", "fs/xfs", "fs/btrfs"]
INTERRUPTS = [signal.SIGINT, signal.SIGTERM, signal.SIGHUP]
LIMIT_S = 1800  # without KVM it takes minutes
FILE_SYSTEMS = ["ext4", "xfs", "btrfs", "zfs"]
INIT = """#!/bin/sh
/bin/busybox --install -s /bin
export PATH=/bin KITH_OWN_MACHINE=1
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs dev /dev
mount -t tmpfs run /run
ip link set lo up
modprobe loop
for kind in $(echo $suites | tr , ' '); do
  [ $kind = network ] || echo "volumes on $kind"
  case $kind in
    network)
      modprobe br_netfilter
      /test --test-suite=kernel "--test-case=*$only*" --no-colors ;;
    zfs)
      truncate -s 768M /run/zfs && modprobe zfs && zpool create -O xattr=sa -O acltype=posix kith /run/zfs &&
        TMPDIR=/kith /test-volumes --test-suite=zfs "--test-case=*$only*" --no-colors && zpool destroy kith ;;
    *)
      truncate -s 320M /run/$kind && mkfs.$kind -q /run/$kind && mount -t $kind -o loop /run/$kind /tmp &&
        TMPDIR=/tmp /test-volumes --test-suite=kernel "--test-case=*$only*" --no-colors && umount /tmp ;;
  esac
  rm -f /run/$kind
done
poweroff -f
"""


def output(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def apt_options(place):
    return ["-qq", "-o", f"Dir::Etc::SourceList={place}/sources", "-o", "Dir::Etc::SourceParts=/dev/null",
            "-o", f"Dir::State::Lists={place}/lists", "-o", f"Dir::Cache={place}", "-o", "APT::Sandbox::User=root"]


def fetch(release, place):
    """Nothing is installed, and the host's own lists of packages stay as they are."""
    site = output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
    if not site:
        sys.exit("kernels: apt knows no archive of Debian's here; give directories with unpacked kernels")
    (place / "sources").write_text(f"deb {site[0]} {release} main contrib\n")
    (place / "lists/partial").mkdir(parents=True)
    apt = apt_options(place)
    output("apt-get", *apt, "update")
    image = re.search(r"Depends: (linux-image-\S+)", output("apt-cache", *apt, "depends", PACKAGE))[1]
    output("apt-get", *apt, "download", image, cwd=place)
    output("dpkg-deb", "-x", next(place.glob("*.deb")), place)
    return place


def make_root(root, kernel, test):
    for name in ["bin", "sbin", "proc", "sys", "dev", "run", "tmp", "etc"]:
        (root / name).mkdir(parents=True)
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    for program, name in zip(test, ["test", "test-volumes"]):
        shutil.copy(program, root / name)
    shutil.copy(shutil.which("busybox"), root / "bin")
    files = [shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin:/sbin") for name in PROGRAMS]
    for name, file in zip(PROGRAMS, files):
        shutil.copy(file, root / "bin" / name)
    (root / "sbin/modprobe").symlink_to("/bin/kmod")  # where the kernel looks
    (root / "bin/modprobe").symlink_to("/bin/kmod")
    extensions = list(pathlib.Path("/usr/lib").glob("*/xtables/*.so"))
    libraries = set(re.findall(r"(/\S+) \(0x", output("ldd", *files)))
    for file in [*extensions, *map(pathlib.Path, libraries)]:
        (root / file.relative_to("/")).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, root / file.relative_to("/"))
    modules, = [*kernel.glob("lib/modules/*"), *kernel.glob("usr/lib/modules/*")]
    target = root / "lib/modules" / modules.name
    for pattern in MODULES:
        for found in (modules / "kernel").glob(pattern):
            place = target / found.relative_to(modules)
            place.parent.mkdir(parents=True, exist_ok=True)
            (shutil.copytree if found.is_dir() else shutil.copy)(found, place)
    for file in modules.glob("modules.*"):
        shutil.copy(file, target)
    output("depmod", "-b", root, modules.name)
    return modules.name


def boot(machine, log, patience=LIMIT_S):
    """False if no test has begun within `patience`. Inside another virtual machine, KVM can crawl or hang."""
    begun = time.monotonic()
    with open(log, "wb") as file, subprocess.Popen(machine, stdin=subprocess.DEVNULL, stdout=file, stderr=file) as qemu:
        try:
            while qemu.poll() is None and time.monotonic() - begun < (LIMIT_S if b"[doctest]" in log.read_bytes() else patience):
                time.sleep(0.5)
        finally:
            qemu.kill()
    return b"[doctest]" in log.read_bytes()


def has_tests(program, suite, only):
    said = output(os.path.abspath(program), "--count", f"--test-suite={suite}", f"--test-case=*{only}*", "--no-colors")
    return int(re.search(r"current filters: (\d+)", said)[1]) > 0


def select(network_tests, volume_tests, word):
    """The suites in which --only selects a test, and the word that is left to match their names."""
    kinds = [word] if word in FILE_SYSTEMS else FILE_SYSTEMS
    only = "" if word in ["volumes", *FILE_SYSTEMS] else word
    network = ["network"] if only == word and has_tests(network_tests, "kernel", only) else []
    return network + [kind for kind in kinds if has_tests(volume_tests, "zfs" if kind == "zfs" else "kernel", only)], only


def run(kernel, test, logs, suites, only):
    """What the tests say at their end."""
    with tempfile.TemporaryDirectory(prefix="kith-kernel-") as scratch:
        place = pathlib.Path(scratch)
        try:
            kernel = kernel if os.path.isdir(kernel) else fetch(kernel, place)
        except subprocess.CalledProcessError:
            print(f"{kernel:36} is not to be had", flush=True)
            return False
        begun = time.monotonic()
        version = make_root(place / "root", pathlib.Path(kernel), test)
        if "zfs" in suites:
            try:
                zfs_module.add_to_root(place / "root", version, apt_options(place), logs / "zfs-build.log")
            except zfs_module.Unavailable as error:
                print(f"{version:36} {error}", flush=True)
                return False
        print(f"{version:36}", end=" ", flush=True)
        with open(place / "initramfs", "wb") as file:
            subprocess.run("find . | busybox cpio -o -H newc", shell=True, check=True, cwd=place / "root", stdout=file,
                           stderr=subprocess.DEVNULL)
        image, = pathlib.Path(kernel).glob("boot/vmlinuz-*")
        log = logs / f"kernel-{version}.log"
        machine = ["qemu-system-x86_64", "-cpu", "max", "-smp", "2", "-m", "2G" if "zfs" in suites else "1G",
                   "-nographic", "-no-reboot", "-nic", "none", "-kernel", image, "-initrd", place / "initramfs",
                   "-append", f"console=ttyS0 quiet panic=-1 rcupdate.rcu_expedited=1 suites={','.join(suites)} only={only}"]
        if not (os.access("/dev/kvm", os.W_OK) and boot([*machine, "-accel", "kvm"], log, patience=20)):
            boot([*machine, "-accel", "tcg"], log)
        text = log.read_text(errors="replace")
        ends = re.findall(r"\[doctest\] test cases:.*\| *(\d+) passed \| *(\d+) failed", text)
        passed, failed = (sum(int(end[column]) for end in ends) for column in (0, 1))
        good = len(ends) == len(suites) and passed > 0 and failed == 0 and "SKIPPED" not in text.partition("volumes on")[2]
        print(f"{passed} passed, {failed} failed" if len(ends) == len(suites) else "did not end", f"{time.monotonic() - begun:6.0f} s",
              "" if good else f"  ({log})", flush=True)
        return good


def interrupted(*_):
    """The machine ends and its files go, and nothing stops that."""
    for number in INTERRUPTS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(1)


def main(network_tests, volume_tests, logs, *kernels):
    for number in INTERRUPTS:
        signal.signal(number, interrupted)
    only = ""
    if kernels[:1] == ("--only",):
        only, kernels = "".join(kernels[1:2]), kernels[2:]
        if not only.isalnum():
            sys.exit(f"kernels: --only wants one word of a test's name, not {only!r}")
    logs = pathlib.Path(logs)
    logs.mkdir(parents=True, exist_ok=True)
    selected, only = select(network_tests, volume_tests, only)
    results = []
    for kernel in kernels or RELEASES:
        has_zfs = kernel == zfs_module.RELEASE and not os.path.isdir(kernel)
        if suites := [suite for suite in selected if suite != "zfs" or has_zfs]:
            results.append(run(kernel, [network_tests, volume_tests], logs, suites, only))
    if not results:
        sys.exit(f"kernels: no test is selected; check the word of --only, and name {zfs_module.RELEASE} for ZFS")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
