"""The disks of the guests: Debian with its own kernel, systemd and Docker, built with mmdebstrap and cached."""

import dataclasses
import lzma
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import images
from downloads import Unavailable, cached, debian_mirror, output_of

PACKAGES = ("linux-image-amd64", "systemd-sysv", "udev", "dbus", "apparmor", "e2fsprogs", "kmod", "procps", "ifupdown", "iproute2",
            "nftables", "wireguard-tools", "openssh-server", "wget", "ca-certificates", "docker.io")
# Debian 12's Compose is the old `docker-compose`, which the manual does not use.
RELEASE_PACKAGES = {"bookworm": ("isc-dhcp-client",), "trixie": ("dhcpcd-base", "docker-cli", "docker-compose")}
APPLICATIONS = ("nginx", "postgres", "dnsmasq")  # of the lab's images. The guests have them under these names, as if pulled.
BOOT_MODULES = ("virtio_pci", "virtio_blk", "crc32c_generic", "ext4")
FILES = {
    "etc/fstab": "/dev/vda / ext4 errors=remount-ro 0 0\n",
    "etc/hosts": "127.0.0.1 localhost\n::1 localhost\n",
    "etc/network/interfaces": "auto lo\niface lo inet loopback\nallow-hotplug ens3\niface ens3 inet dhcp\n",
    "etc/ssh/sshd_config.d/machines.conf": "UsePAM no\n",
    "etc/apt/sources.list": "",
    "etc/resolv.conf": "",
    "etc/machine-id": "",
    "etc/.updated": "",
    "var/.updated": "",
}
# These need a network outside, or only cost time under emulation.
MASKED_UNITS = ("apt-daily.timer", "apt-daily-upgrade.timer", "getty.target", "e2scrub_reap.service", "e2scrub_all.timer", "fstrim.timer",
                "dpkg-db-backup.timer", "ldconfig.service")
MASKED_GENERATORS = ("ssh", "gpt-auto", "getty", "sysv", "hibernate-resume", "tpm2")
INIT = """#!/bin/busybox sh
for module in /modules/*; do /bin/busybox insmod $module; done
/bin/busybox mount -t devtmpfs dev /dev
/bin/busybox mount -r -t ext4 /dev/vda /root
exec /bin/busybox switch_root /root /sbin/init
"""
# Docker needs its root to be a mount. With the variable `container`, it loads no AppArmor profile into this kernel.
ENTER = """mount --bind "$0" "$0"; cd "$0"
mount -t proc proc proc; mount -t tmpfs run run; mount --rbind /dev dev; mount --rbind /sys sys
pivot_root . mnt; exec env -i PATH=/usr/sbin:/usr/bin container=build sh -ec "$1"
"""
LOAD = """dockerd --bridge=none --iptables=false --storage-driver=overlay2 &
until docker version >/dev/null 2>&1; do kill -0 $!; sleep 0.5; done
for file in /tmp/*.tar; do name=$(basename $file .tar); docker load -qi $file; docker tag lab/$name:1 $name; docker rmi lab/$name:1; done
kill $!; wait; rm /tmp/*.tar
"""


@dataclasses.dataclass(frozen=True)
class Disk:
    folder: Path

    @property
    def image(self) -> Path:
        return self.folder / "disk.raw"

    @property
    def kernel(self) -> Path:
        return self.folder / "kernel"

    @property
    def initramfs(self) -> Path:
        return self.folder / "initramfs"

    @property
    def key(self) -> Path:
        """Admits root by SSH."""
        return self.folder / "key"


def _bootstrap(release: str, root: Path) -> None:
    """The kernel's package builds no initramfs, because the guests boot with a smaller one."""
    sources = [f"deb {debian_mirror()} {release} main", f"deb {debian_mirror('Debian-Security')} {release}-security main"]
    done = subprocess.run(["unshare", "--mount", "env", "INITRD=No", "mmdebstrap", "--mode=root", "--variant=apt",
                           "--dpkgopt=force-unsafe-io", f"--include={','.join(PACKAGES + RELEASE_PACKAGES[release])}",
                           release, root, *sources], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode:
        raise Unavailable(f"mmdebstrap exited with {done.returncode}: {done.stdout[-1000:]}")


def _configure(root: Path, key: Path) -> None:
    for path in ("etc/hostname", "var/lib/dbus/machine-id", "etc/dpkg/dpkg.cfg.d/99mmdebstrap"):
        (root / path).unlink(missing_ok=True)
    output_of("systemctl", "--root", root, "mask", *MASKED_UNITS)
    generators = root / "etc/systemd/system-generators"
    generators.mkdir(exist_ok=True)
    for name in MASKED_GENERATORS:
        (generators / f"systemd-{name}-generator").symlink_to("/dev/null")
    output_of("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "machines", "-f", key)
    output_of("install", "-D", "-m", "600", f"{key}.pub", root / "root/.ssh/authorized_keys")
    for path, text in FILES.items():
        (root / path).write_text(text)


def _load_applications(root: Path) -> None:
    """With the guest's own Docker, which is much faster here than under emulation."""
    for name in APPLICATIONS:
        shutil.copy(images.archive(name), root / "tmp")
    output_of("unshare", "--mount", "--net", "--ipc", "--pid", "--kill-child", "sh", "-ec", ENTER, root, LOAD)


def _make_initramfs(root: Path, target: Path) -> None:
    version, = (path.name for path in (root / "usr/lib/modules").iterdir())
    plan = output_of("chroot", root, "modprobe", "--set-version", version, "--all", "--show-depends", *BOOT_MODULES)
    tree = root.with_name("initramfs.tree")
    for folder in ("bin", "dev", "root", "modules"):
        (tree / folder).mkdir(parents=True)
    for number, path in enumerate(dict.fromkeys(re.findall(r"^insmod /(\S+)", plan, re.MULTILINE))):
        content = (root / path).read_bytes()
        (tree / "modules" / f"{number:02}.ko").write_bytes(lzma.decompress(content) if path.endswith(".xz") else content)
    shutil.copy(str(shutil.which("busybox")), tree / "bin")
    (tree / "init").write_text(INIT)
    (tree / "init").chmod(0o755)
    output_of("sh", "-c", f"find . | busybox cpio -o -H newc > {shlex.quote(str(target))}", cwd=tree)
    shutil.rmtree(tree)


def _build(release: str, made: Disk) -> None:
    root = made.folder / "root"
    _bootstrap(release, root)
    _load_applications(root)
    _configure(root, made.key)
    _make_initramfs(root, made.initramfs)
    shutil.copy(next(root.glob("boot/vmlinuz-*")), made.kernel)
    output_of("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,assume_storage_prezeroed=1", "-d", root, made.image, "12G")
    shutil.rmtree(root)


def disk(release: str) -> Disk:
    """Built at the first call, which takes minutes. Raises Unavailable."""
    recipe = (Path(__file__).read_bytes(), [str(images.archive(name)) for name in APPLICATIONS])
    return Disk(cached(f"machine-{release}", recipe, lambda folder: _build(release, Disk(folder))))
