"""A host's own disk, which loses unsynced writes in a power cut: `Lab(disk_mb=500)`.

It is an ext4 image that is mounted only in the host's namespace, so the mount and the loop device go with the host, however the lab ends.
Reach its files with `host.run` or `host.path`. A power cut drops the page cache and the open journal transaction. It does not tear sectors
or drop a drive's own write cache.
"""

import fcntl
import os
import struct
import subprocess
from pathlib import Path
from typing import Any

from linux import loop_devices
from polling import wait_for

EXT4_IOC_SHUTDOWN, NOLOGFLUSH, LOOP_MAJOR = 0x8004587D, 2, 7
FOLDERS = ("docker", "kith", "srv")  # below `host.dir`: Docker's data, kith's data_dir, and the folder of folders.py


class Drive:
    def __init__(self, host: Any, megabytes: int) -> None:
        self.host = host
        self.image, self.mount_point = f"{host.dir}/drive.ext4", f"{host.dir}/drive"
        with open(self.image, "wb") as file:
            file.truncate(megabytes << 20)
        subprocess.run(["mkfs.ext4", "-q", "-m0", "-b4096", "-I256", "-i8192", self.image], check=True)

    def mount(self) -> None:
        wait_for(lambda: not loop_devices(f"{self.host.lab.id}/{self.host.name}/drive.ext4"), 60, "the last boot releases the disk")
        self.host.run("sh", "-ec", 'mkdir -p "$1"; mount -o loop,noinit_itable "$0" "$1"', self.image, self.mount_point)
        for name in FOLDERS:
            self.host.run("sh", "-ec", 'mkdir -p -m "$2" "$0" "$1"; mount --bind "$0" "$1"',
                          f"{self.mount_point}/{name}", f"{self.host.dir}/{name}", "755" if name == "srv" else "700")

    def sync(self) -> None:
        self.host.run("sync", "-f", self.mount_point, timeout=120)

    def fail(self) -> None:
        """Nothing more reaches the disk, and the host runs on. Refuses any file system but this host's own image."""
        folder = os.open(self.host.path(self.mount_point), os.O_RDONLY | os.O_DIRECTORY)
        try:
            device = os.fstat(folder).st_dev
            if os.major(device) != LOOP_MAJOR or device in (os.stat("/").st_dev, os.stat(self.image).st_dev):
                raise RuntimeError(f"{self.mount_point} is not on a loop device of the lab")
            backing = Path(f"/sys/dev/block/{LOOP_MAJOR}:{os.minor(device)}/loop/backing_file").read_text().strip()
            if not os.path.samefile(backing, self.image):
                raise RuntimeError(f"{self.mount_point} is on {backing}, not on {self.image}")
            fcntl.ioctl(folder, EXT4_IOC_SHUTDOWN, struct.pack("I", NOLOGFLUSH))
        finally:
            os.close(folder)
