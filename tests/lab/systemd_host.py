"""A lab host that boots the machine's systemd, which runs dockerd and the unmodified config/kith.service.

The agent has its default paths there: /usr/local/bin/kith, /etc/kith/kith.yaml, /var/lib/kith and /run/kith.
With `Lab(disk_mb=...)`, the host's own disk holds /var/lib/kith, /var/lib/docker and DATA_FOLDER.
"""

import os
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from downloads import Unavailable, cache_folder
from host import HOST_PROGRAMS, REPO, Host
from polling import wait_for
from systemd_init import DATA_ROOT_FILE, DRIVE_FOLDERS

SYSTEMD = "/lib/systemd/systemd"
DEFAULT_SOCKET = "/run/kith/docker.sock"
DATA_FOLDER = DRIVE_FOLDERS["srv"]  # for bind mounts: the unit has a private /tmp, so the agent does not see the lab's folder
TARGETS = ("sysinit", "basic", "sockets", "network-online", "multi-user", "shutdown")
UNITS = ("kith.service", "kith-copier.service", "kith-handover.service", "kith-last-round.service", "kith-wireguard.service")
DROP_IN_FOLDERS = ("mount.d", "wg-quick@.service.d", "openvpn@.service.d", "openvpn-client@.service.d")
MODPROBE_UNIT = "[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nExecStart=-/usr/sbin/modprobe -abq %i\n"
# Unlike host_init.py, systemd does not exit when the lab is killed. This program ends it when the lab's end of a pipe closes.
WATCHDOG = "import signal, sys; sys.stdin.read(); signal.pidfd_send_signal(int(sys.argv[1]), signal.SIGKILL)"


class SystemdHost(Host):
    """`agent` and `dockerd` stay None because systemd owns those processes: see `unit_property`. `freeze` is not supported."""

    def __init__(self, lab: Any, name: str, index: int) -> None:
        super().__init__(lab, name, index)
        unified = Path(lab.cgroups.ROOT, "" if lab.cgroups.v2 else "unified")
        if not os.path.exists(SYSTEMD) or not (unified / "cgroup.controllers").exists():
            raise Unavailable(f"a systemd host needs {SYSTEMD} and a cgroup2 mount on {unified}")
        self.procs: str | None = None
        self.init_program = SYSTEMD
        self.boot_states: tuple[str, ...] = ("running",)  # of `systemctl is-system-running`, at which a boot has ended
        self.cgroup = unified / lab.id / name
        self.boots = len(list(self.cgroup.glob("boot*")))  # those of a host that this one replaces
        if self.drive:
            self.docker_root = self.traits.data_root or DRIVE_FOLDERS["docker"]
            Path(self.dir, DATA_ROOT_FILE).write_text(self.docker_root)
        self.watchdog: subprocess.Popen[bytes] | None = None
        self.api_socket = DEFAULT_SOCKET  # as the host sees it; `kith_socket` is a link to it for the lab
        self.units = Path(self.dir, "units")
        (self.units / "kith.service.d").mkdir(parents=True)
        os.mkdir(self.data_dir, 0o700)
        for target in TARGETS:
            (self.units / f"{target}.target").write_text("[Unit]\nDefaultDependencies=no\n")
        (self.units / "default.target").write_text("[Unit]\nDefaultDependencies=no\nWants=multi-user.target\n")
        (self.units / "modprobe@.service").write_text(MODPROBE_UNIT)
        (self.units / "kith.service.d" / "log.conf").write_text(f"[Service]\nStandardOutput=append:{self.dir}/kith.log\n")
        for unit in UNITS:
            shutil.copy(Path(REPO, "config", unit), self.units)
        self.vendor_units = Path(self.dir, "vendor-units")  # kith's drop-ins for other units, apart from those of a test
        for folder in DROP_IN_FOLDERS:
            (self.vendor_units / folder).mkdir(parents=True)
            shutil.copy(Path(REPO, "config", "kith-handover.conf"), self.vendor_units / folder)

    def systemctl(self, *args: str, timeout: float = 60.0, check: bool = True) -> str:
        return str(self.run("systemctl", "--no-pager", *args, timeout=timeout, check=check))

    def unit_property(self, name: str, unit: str = "kith") -> str:
        return self.systemctl("show", "--value", "--property", name, unit).strip()

    def drop_in(self, text: str) -> None:
        """Like `systemctl edit kith`."""
        (self.units / "kith.service.d" / "override.conf").write_text(text)
        self.systemctl("daemon-reload")

    def _boot(self) -> None:
        self.boots += 1
        cgroup = self.cgroup / f"boot{self.boots}"
        cgroup.mkdir(parents=True)
        visible = [folder for folder in (REPO, str(cache_folder()), self.lab.dir) if os.path.isdir(folder)]
        for drive in self.drives:
            drive.wait_released()
        self.init = self.lab._init(self.name, self.dir, str(cgroup), self.init_program, *visible, script="systemd_init.py")
        pidfd = os.pidfd_open(self.init.pid)
        self.watchdog = subprocess.Popen([sys.executable, "-I", "-S", "-c", WATCHDOG, str(pidfd)], stdin=subprocess.PIPE,
                                         pass_fds=[pidfd], start_new_session=True)
        os.close(pidfd)
        self._wait_booted()

    def _wait_booted(self) -> None:
        wait_for(lambda: self.systemctl("is-system-running", check=False).strip() in self.boot_states, 60, f"systemd boots on {self.name}")

    def halt(self) -> None:
        super().halt()
        if self.watchdog:
            self.watchdog.kill()
            self.watchdog.communicate()
            self.watchdog = None

    def start_wireguard(self) -> None:
        """kith.service starts config/kith-wireguard.service."""

    def freeze(self) -> None:
        raise NotImplementedError("a systemd host cannot be frozen")

    def start_docker(self, wait: bool = True) -> None:
        environment = self.daemon.environment()
        environment["PATH"] = f"{HOST_PROGRAMS}:{environment['PATH']}"
        (self.units / "docker.service").write_text(
            f"[Service]\nType=notify\nDelegate=yes\nKillMode=process\nTasksMax=infinity\nStandardOutput=append:{self.dir}/docker.log\n"
            f"Environment={shlex.join(f'{key}={value}' for key, value in environment.items())}\n"
            f"ExecStart={shlex.join(self._docker_command())}\n")
        self.systemctl("daemon-reload")
        self.systemctl("start", "--no-block", "docker")
        if wait:
            self.wait_docker()

    def wait_docker(self, timeout: float = 60.0) -> None:
        wait_for(self.engine.answers, timeout, f"dockerd answers on {self.name}")

    def stop_docker(self, kill: bool = False, timeout: float = 30.0) -> None:
        if kill:
            self.systemctl("kill", "--kill-who=main", "--signal=KILL", "docker")
        self.systemctl("stop", "docker", timeout=timeout)

    def config(self, **overrides: Any) -> dict[str, Any]:
        return dict(super().config(**{"data_dir": None, "engine": None, "api": None, **overrides}))

    def write_config(self, text: str | None = None, **overrides: Any) -> None:
        super().write_config(text, **overrides)
        self.api_socket = (overrides.get("api") or {}).get("socket", DEFAULT_SOCKET)

    def start_agent(self, wait: bool = True, timeout: float = 20.0, **overrides: Any) -> None:
        """Installs `binary` and the configuration, then starts the unit."""
        if overrides or not os.path.exists(self.config_path):
            self.write_config(**overrides)
        for source, target in ((self.binary, self.path("/usr/local/bin/kith")), (self.config_path, self.path("/etc/kith/kith.yaml"))):
            target.parent.mkdir(exist_ok=True)
            target.unlink(missing_ok=True)
            shutil.copy(source, target)
        Path(self.kith_socket).unlink(missing_ok=True)
        Path(self.kith_socket).symlink_to(self.path(self.api_socket))
        self.systemctl("start", "kith")
        if wait:
            wait_for(self.kith.answers, timeout, f"the agent answers on {self.name}")

    def kill_agent(self, number: int = signal.SIGKILL, timeout: float = 20.0) -> None:
        """Returns when the process is gone. The unit decides whether another one starts."""
        pid = self.unit_property("MainPID")
        self.systemctl("kill", "--kill-who=main", f"--signal={int(number)}", "kith")
        wait_for(lambda: self.unit_property("MainPID") != pid, timeout, f"the agent exits on {self.name}")

    def stop_agent(self, timeout: float = 20.0) -> int:
        """`systemctl stop`, which also empties the unit's descriptor store. `systemctl restart` keeps it."""
        self.systemctl("stop", "kith", timeout=timeout)
        return int(self.unit_property("ExecMainStatus"))
