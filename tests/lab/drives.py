"""A host's own disk, which loses unsynced writes in a power cut: `Lab(disk_mb=500)`.

It is an image that is mounted only in the host's namespace, so the mount and the loop device go with the host, however the lab ends.
It has ext4, or on hosts without systemd the lab's `file_system`.
Reach its files with `host.run` or `host.path`. A power cut drops the page cache and the open journal transaction. It does not tear sectors
or drop a drive's own write cache. With `data_disk_mb`, a second disk holds the folder for bind mounts.
"""

import contextlib
import fcntl
import os
import struct
import subprocess
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cleanup import MEMORY
from linux import loop_devices
from polling import wait_for

IOC_SHUTDOWN, NOLOGFLUSH, LOOP_MAJOR = 0x8004587D, 2, 7  # of ext4 and XFS
LOOP_SET_STATUS64, LOOP_GET_STATUS64, LOOP_INFO_BYTES, SIZE_LIMIT_AT = 0x4C04, 0x4C05, 232, 32  # linux/loop.h
BTRFS_IOC_FS_INFO, FS_INFO_BYTES = 0x8400941F, 1024  # linux/btrfs.h
# The options of mkfs and of mount.
KINDS = {"ext4": (("-m0", "-b4096", "-I256", "-i8192"), "loop,noinit_itable"), "xfs": ((), "loop"), "btrfs": ((), "loop")}
FOLDERS = ("docker", "kith", "srv")  # below `host.dir`: Docker's data, kith's data_dir, and the folder of folders.py
# Freezes a file system until its input closes. So a lab that is killed leaves no process blocked for ever.
FREEZER = """
import fcntl, sys
FIFREEZE, FITHAW, folder = 0xC0045877, 0xC0045878, int(sys.argv[1])
fcntl.ioctl(folder, FIFREEZE)
try:
    print("frozen", flush=True)
    sys.stdin.read()
finally:
    fcntl.ioctl(folder, FITHAW)
"""


def _device_below(folder: int) -> int:
    """Btrfs gives its files the number of no real device, so sysfs is asked for its first one."""
    info = bytearray(FS_INFO_BYTES)
    try:
        fcntl.ioctl(folder, BTRFS_IOC_FS_INFO, info)
    except OSError:
        return os.fstat(folder).st_dev
    device = next(Path(f"/sys/fs/btrfs/{uuid.UUID(bytes=bytes(info[16:32]))}/devices").iterdir())
    return os.makedev(*map(int, (device / "dev").read_text().split(":")))


class Drive:
    _freezer: "subprocess.Popen[bytes] | None" = None

    def __init__(self, host: Any, megabytes: int, name: str = "drive", folders: tuple[str, ...] = FOLDERS) -> None:
        self.host, self.folders, self.kind = host, folders, host.lab.file_system
        if self.kind not in (kinds := ["ext4"] if host.name in host.lab.systemd else list(KINDS)):
            raise ValueError(f"the disk of {host.name} cannot have '{self.kind}'; choose from {', '.join(kinds)}")
        self.image, self.mount_point = f"{host.dir}/{name}.{self.kind}", f"{host.dir}/{name}"
        self.image_name = os.path.relpath(self.image, f"{host.lab.dir}/..")
        if host.lab.disks_in_memory:
            os.makedirs(os.path.dirname(in_memory := os.path.join(MEMORY, self.image_name)), 0o700, exist_ok=True)
            os.symlink(in_memory, self.image)
        with open(self.image, "wb") as file:
            file.truncate(megabytes << 20)
        subprocess.run([f"mkfs.{self.kind}", "-q", *KINDS[self.kind][0], self.image], check=True, stdout=subprocess.DEVNULL)

    def wait_released(self) -> None:
        wait_for(lambda: not loop_devices(self.image_name), 60, "the last boot releases the disk")

    def mount(self) -> None:
        self.wait_released()
        self.host.run("sh", "-ec", 'mkdir -p "$1"; mount -o "$2" "$0" "$1"', self.image, self.mount_point, KINDS[self.kind][1])
        for name in self.folders:
            self.bind(name, f"{self.host.dir}/{name}")

    def bind(self, name: str, place: str) -> None:
        """Shows one of FOLDERS at that path of the host."""
        self.host.run("sh", "-ec", 'mkdir -p -m "$2" "$0" "$1"; mount --bind "$0" "$1"',
                      f"{self.mount_point}/{name}", place, "755" if name == "srv" else "700")

    def sync(self) -> None:
        self.host.run("sync", "-f", self.mount_point, timeout=120)

    def fail(self) -> None:
        """Nothing more reaches the disk, and the host runs on."""
        with self._own_file_system() as folder:
            if self.kind != "btrfs":
                fcntl.ioctl(folder, IOC_SHUTDOWN, struct.pack("I", NOLOGFLUSH))
                return
            # Btrfs cannot be shut down. Its loop device shrinks to one sector instead, so that every write fails.
            with open(f"/dev/loop{os.minor(_device_below(folder))}", "rb") as loop:
                status = bytearray(fcntl.ioctl(loop, LOOP_GET_STATUS64, bytes(LOOP_INFO_BYTES)))
                struct.pack_into("Q", status, SIZE_LIMIT_AT, 512)
                fcntl.ioctl(loop, LOOP_SET_STATUS64, status)

    def hang(self) -> None:
        """Every write blocks until `resume`, or until the host is off."""
        with self._own_file_system() as folder:
            self._freezer = subprocess.Popen([sys.executable, "-I", "-S", "-c", FREEZER, str(folder)], pass_fds=[folder],
                                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        if not self._freezer.stdout or not self._freezer.stdout.readline():
            raise RuntimeError(f"{self.mount_point} cannot be frozen")

    def resume(self) -> None:
        if self._freezer:
            self._freezer.communicate()
            self._freezer = None

    def turn_read_only(self) -> None:
        """As ext4 does after an error, even while files are open for writing. It lasts until the next boot."""
        with self._own_file_system():
            self.host.run("mount", "-o", "remount,abort", self.mount_point, check=False)  # some kernels report the abort as an error
        if self.host.run("sh", "-c", 'touch "$0/writable" && echo yes', self.mount_point, check=False):
            raise RuntimeError(f"{self.mount_point} is still writable after `mount -o remount,abort`")

    @contextlib.contextmanager
    def _own_file_system(self) -> Iterator[int]:
        """A descriptor of the mount point. Refuses any file system but this host's own image."""
        folder = os.open(self.host.path(self.mount_point), os.O_RDONLY | os.O_DIRECTORY)
        try:
            device = _device_below(folder)
            if os.major(device) != LOOP_MAJOR or os.fstat(folder).st_dev in (os.stat("/").st_dev, os.stat(self.image).st_dev):
                raise RuntimeError(f"{self.mount_point} is not on a loop device of the lab")
            backing = Path(f"/sys/dev/block/{LOOP_MAJOR}:{os.minor(device)}/loop/backing_file").read_text().strip()
            if not os.path.samefile(backing, self.image):
                raise RuntimeError(f"{self.mount_point} is on {backing}, not on {self.image}")
            yield folder
        finally:
            os.close(folder)
