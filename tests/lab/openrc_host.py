"""A lab host under Debian's OpenRC, without kith. It has the disk and cgroup of a systemd host, and the lab starts its dockerd."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import Any

from downloads import cached, unpack_debian
from host import HOST_PROGRAMS, Host
from polling import wait_for
from systemd_host import SystemdHost
from versions import ENGINE_PROGRAMS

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
DOCKER_SERVICE = """#!/sbin/openrc-run
supervisor=supervise-daemon
command=/usr/bin/dockerd
command_args={arguments}
output_log={log}
error_log={log}
retry=TERM/60/KILL/10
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
        if not self.path("/etc/init.d/docker").exists():
            Host.start_docker(self, wait)
        elif wait:
            self.wait_docker()

    def make_docker_a_service(self) -> None:
        """As on Alpine and Gentoo: Docker's programs are in /usr/bin, and OpenRC starts it with its own PATH, also at each boot."""
        Host.stop_docker(self)
        for name in ENGINE_PROGRAMS:
            program = (self.daemon.program.parent / name).resolve()
            for folder in ("/usr/bin", "/usr/sbin"):
                if str(program) != f"{folder}/{name}":
                    self.path(f"{folder}/{name}").unlink(missing_ok=True)
                    self.path(f"{folder}/{name}").symlink_to(program)
        script = self.path("/etc/init.d/docker")
        arguments = shlex.quote(shlex.join(self._docker_command()[1:]))
        script.write_text(DOCKER_SERVICE.format(arguments=arguments, log=f"{self.dir}/docker.log"))
        script.chmod(0o755)
        self.run("sh", "-c", "rc-update add docker default && rc-service docker start")
        self.wait_docker()
