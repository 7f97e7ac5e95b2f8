"""A lab host under Debian's OpenRC, without kith. It has the disk and cgroup of a systemd host, and the lab starts its dockerd."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

from downloads import cached, unpack_debian
from host import HOST_PROGRAMS, Host
from polling import wait_for
from systemd_host import SystemdHost

PACKAGES = ("openrc", "librc1", "libeinfo1")
CGROUP = "/sys/fs/cgroup/init"  # as the host sees it
INIT = f"""#!/bin/sh
exec </dev/null >>/var/log/openrc.log 2>&1
export PATH={HOST_PROGRAMS}:/usr/sbin:/usr/bin
mkdir -p {CGROUP} /run/openrc
echo 0 >{CGROUP}/cgroup.procs
touch /run/openrc/softlevel
openrc default
touch /run/booted
while :; do sleep 3600 & wait; done
"""


def openrc() -> Path:
    """Debian's packages, unpacked. They are never installed on this machine."""
    return cached("openrc", PACKAGES, lambda folder: unpack_debian("bookworm", PACKAGES, folder))


class OpenRcHost(SystemdHost):
    """Use `kith install` and `rc-service` instead of the methods that start and stop the agent."""

    def __init__(self, lab: Any, name: str, index: int) -> None:
        super().__init__(lab, name, index)
        disk = Path(self.dir, "disk")
        for top in ("etc", "usr", "bin", "sbin", "lib"):
            shutil.copytree(openrc() / top, disk / top if top in ("etc", "usr") else disk / "usr" / top, symlinks=True, dirs_exist_ok=True)
        os.setxattr(disk / "etc/init.d", "trusted.overlay.opaque", b"y")  # hides the machine's services
        (disk / "var/log").mkdir(parents=True)
        (disk / "var/log/kith.log").touch()
        os.link(disk / "var/log/kith.log", Path(self.dir, "kith.log"))
        self.init_program = f"{self.dir}/init"
        Path(self.init_program).write_text(INIT)
        os.chmod(self.init_program, 0o755)
        self.procs = f"{CGROUP}/cgroup.procs"

    def _wait_booted(self) -> None:
        wait_for(self.path("/run/booted").exists, 90, f"OpenRC boots on {self.name}")

    def spawn(self, *argv: str, **popen: Any) -> "subprocess.Popen[Any]":
        """In the host's control group, as its services must be."""
        process: subprocess.Popen[Any] = super().spawn("nsenter", "--target=1", "--cgroup", *argv, **popen)
        return process

    def start_docker(self, wait: bool = True) -> None:
        Host.start_docker(self, wait)
