"""What tests of moves and standby copies look at."""

import contextlib
import json
import mmap
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

from host import Host
from lab import wait_for

if TYPE_CHECKING:
    from databases import Database

Json = dict[str, Any]
COPIER_PORT = 7120
COPIES = ("volume-copies=2", "volume-interval=1s")
LABELS = tuple(f"--label=io.kith.{label}" for label in COPIES)
PHOTO = "wedding\n" * 1024
FOLDER = (*LABELS, "--label=io.kith.volume-binds=/data", "--label=io.kith.failover=eager")


def rows(viewer: Host, name: str) -> list[Json]:
    """The copies of `kith volume ls`."""
    found: list[Json] = viewer.kith.get("/kith/v1/volumes", name=name)["volumes"]
    return found


def metric(host: Host, name: str) -> float | None:
    """The first value of that name."""
    found = re.search(rf"^{name}\{{.*\}} (\S+)$", host.kith.raw("GET", "/metrics")[1].decode(), re.M)
    return float(found[1]) if found else None


def warnings(host: Host) -> str:
    return "\n".join(host.kith.get("/kith/v1/status")["warnings"])


def wait_standby(viewer: Host, name: str = "db", lag: float = 5, timeout: float = 60) -> Host:
    """Until a host that is up has a whole copy which is at most `lag` seconds behind, and the cluster knows."""
    def standby() -> Host | None:
        fresh = [row["node"] for row in rows(viewer, name) if row["role"] == "standby" and row["reachable"] and row["lag_ms"] < 1000 * lag]
        assert metric(viewer, "kith_volume_copies_current") == metric(viewer, "kith_volume_copies_desired"), warnings(viewer)
        return viewer.lab[fresh[0]] if fresh else None

    host: Host = wait_for(standby, timeout, f"{name} has a current standby", every=0.3)
    return host


def wait_commits_copied(db: "Database", standby: Host) -> None:
    """Until the standby has the first second of `db.acks`."""
    def copied() -> bool:
        lag = metric(standby, "kith_volume_copy_lag_seconds")
        return lag is not None and time.monotonic() - db.acks[0][0] > 1 + lag

    wait_for(copied, 60, "the standby has new commits")


def kept(viewer: Host) -> list[tuple[str, str]]:
    """(name, host) of the copies in `kith conflicts`."""
    return [(one["lost"]["name"], one["lost_author"]) for one in json.loads(viewer.cli("conflicts", "--format", "json"))
            if one["key"].startswith("volume/")]


def volume_path(host: Host, name: str) -> Path:
    return Path(host.dir, "docker", "volumes", name, "_data")


def copies_folder(host: Host) -> Path:
    return Path(host.dir, "docker", "kith-copies")


def copier_pid(host: Host) -> int:
    """Of the copier that this host's agent has started."""
    children = Path(f"/proc/{host.agent.pid}/task/{host.agent.pid}/children").read_text().split()
    pid, = [int(child) for child in children if Path(f"/proc/{child}/cmdline").read_bytes().startswith(b"kith\0copier\0")]
    return pid


def freezer_state(host: Host, container: str) -> Path:
    """The file that says `FROZEN` or `frozen 1` while the container is."""
    group = f"{host.lab.cgroups.docker_parent(host.name)}/{container}"
    old = Path(f"/sys/fs/cgroup/freezer{group}/freezer.state")
    return old if old.exists() else Path(f"/sys/fs/cgroup{group}/cgroup.events")


def is_frozen(state: Path) -> bool:
    return re.search("FROZEN|FREEZING|frozen 1", state.read_text()) is not None


def unfenced(host: Host, service: str) -> list[str]:
    """The IDs of its running containers, without those that the watchdog has frozen."""
    fences = {one["Id"]: freezer_state(host, f"{one['Id']}/kith-fence") for one in host.engine.containers(service)}
    return [container for container, fence in fences.items() if not (fence.exists() and is_frozen(fence))]


def mount_small_disk(host: Host, path: str, megabytes: int, kind: str = "ext4") -> None:
    image = os.path.join(host.dir, f"{os.path.basename(path)}.img")
    with open(image, "wb") as file:
        file.truncate(megabytes << 20)
    host.run(f"mkfs.{kind}", "-q", *(("-m", "0") if kind == "ext4" else ()), image)
    host.run("sh", "-c", 'mkdir -p "$1" && mount -o loop "$0" "$1"', image, path)


@contextlib.contextmanager
def full(host: Host, path: str) -> Iterator[None]:
    """`path` is on a small disk."""
    # A large write fails while single blocks are still free.
    host.run("sh", "-c", 'mkdir "$0/filler"; cd "$0/filler" || exit; cat /dev/zero > 0; sync -f .; n=1;'
             'while echo x > $n; do n=$((n + 1)); done', path, check=False)
    try:
        yield
    finally:
        host.run("rm", "-r", f"{path}/filler")


def on_host(host: Host, script: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """A shell script in which `kith` is this host's command."""
    process = host.spawn("bash", "-o", "pipefail", "-c", f'kith() {{ "$KITH" "$@"; }}; {script}', "_", *arguments, text=True,
                         stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                         env=os.environ | {"KITH": host.binary, "KITH_SOCKET": host.kith_socket})
    out, error = process.communicate(timeout=120)
    return subprocess.CompletedProcess(script, process.returncode, out, error)


def slow_link(host: Host, megabits: int | None) -> None:
    """Limits what reaches this host, until its next boot. None lifts the limit."""
    queue = f"tbf rate {megabits}mbit burst {max(256, 2 * megabits)}k latency 100ms" if megabits else "pfifo limit 10000"
    host.lab.on_switch("tc", "qdisc", "replace", "dev", host.port, "root", *queue.split())


def reset_connections(host: Host, port: int = COPIER_PORT) -> None:
    """Those that this host has opened to that port."""
    assert host.run("ss", "-HKt", "state", "established", "dport", str(port)), "none is open, or the kernel cannot reset one"


def break_sector(host: Host, folder: str) -> None:
    host.run("sync", "-f", folder)
    with open(f"{host.dir}/disk.img", "r+b") as file, mmap.mmap(file.fileno(), 0) as disk:
        at = disk.find(PHOTO.encode())
        assert at > 0
        disk[at:at + 512] = bytes(512)


def kill_copier(host: Host) -> None:
    os.kill(copier_pid(host), signal.SIGKILL)
