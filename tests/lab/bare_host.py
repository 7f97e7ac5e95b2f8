"""A systemd host without kith, on which a test runs commands as a user would."""

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from host import REPO, CommandFailed, Host
from systemd_host import UNITS, SystemdHost

HOME = "/var/tmp/home"  # on the host's own disk, so that it survives a reboot


def strip(host: SystemdHost) -> None:
    """Removes the lab's units, and leaves the host's binary in HOME as if it had been downloaded."""
    for unit in UNITS:
        (host.units / unit).unlink()
    shutil.rmtree(host.vendor_units)
    host.systemctl("daemon-reload")
    provide_binary(host)


def provide_binary(host: SystemdHost) -> None:
    host.path(HOME).mkdir(parents=True)
    download(host, host.binary, "kith")
    link_socket(host)


def link_socket(host: SystemdHost) -> None:
    """For `host.kith`. Call it again after a reboot."""
    Path(host.kith_socket).unlink(missing_ok=True)
    Path(host.kith_socket).symlink_to(host.path(host.api_socket))


def download(host: SystemdHost, file: str | Path, name: str = "") -> None:
    shutil.copy(file, host.path(f"{HOME}/{name}"))


def attempt(host: SystemdHost, script: str, text: str = "") -> subprocess.CompletedProcess[str]:
    """Runs `script` in HOME with `text` as its input."""
    path = f"PATH={host.lab.client.parent}:/usr/local/bin:/usr/sbin:/usr/bin"
    process = host.spawn("env", "-i", path, f"HOME={HOME}", "bash", "-ec", f"cd {HOME}\n{script}",
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    out, error = process.communicate(text, timeout=150)
    return subprocess.CompletedProcess(script, process.returncode, out, error)


def shell(host: SystemdHost, script: str, text: str = "") -> str:
    done = attempt(host, script, text)
    if done.returncode:
        raise CommandFailed([script], done.returncode, done.stdout, done.stderr)
    return done.stdout


def installed(host: SystemdHost) -> dict[str, bytes]:
    """Every file, link and folder with kith in its path that the host has written, but for the agent's state."""
    disk = Path(host.dir, "disk")
    return {str(path.relative_to(disk)): path.read_bytes() if path.is_file() else b""
            for top in ("etc", "usr", "units") for path in (disk / top).rglob("*") if "kith" in str(path.relative_to(disk))}


def shut_down(host: SystemdHost) -> None:
    """Stops every unit in the order of `poweroff`, then cuts the power."""
    host.systemctl("start", "--job-mode=replace-irreversibly", "shutdown.target", timeout=120)
    for drive in host.drives:
        drive.sync()
    host.power_off()


def program_to_pack(host: Host) -> Any:
    """The host's binary, for the modules of packaging/."""
    sys.path.append(f"{REPO}/packaging")
    import builds
    import packages
    target = next(target for target in builds.TARGETS.values() if target.native)
    return packages.Program(target, Path(host.binary), Path(REPO, "build"))


def make_deb(host: SystemdHost) -> str:
    """Packs the host's binary into HOME. Returns the file's name."""
    program = program_to_pack(host)
    import packages
    return str(packages.deb(program, host.path(HOME)).name)


def make_witness_image(host: Host) -> Path:
    program = program_to_pack(host)
    import witness
    return Path(witness.image(program, Path(host.dir)))
