"""The snapshots of a chaos run: taking them every two minutes, and reading those of the main project back without kith."""

import contextlib
import functools
import json
import tempfile
from datetime import datetime
from pathlib import Path
from typing import Any

import images
from host import CommandFailed
from outside import RestServer
from polling import wait_for
from random_runs.chaos_history import STACK, Snapshot, Stored
from random_runs.chaos_workload import UPLOADS, Cluster, read_stored

NEXT_DUE_S = 210  # one that began during the last event may still have to fail
# In the snapshot, and in the container that reads it.
PLACES = {f"folders{UPLOADS}": "/uploads", f"volumes/{STACK}_db": "/var/lib/postgresql/data", f"volumes/{STACK}_notes": "/data"}
READERS = {"app": "sqlite", "db": "postgres", "notes": "sqlite"}  # images


def _behind_link(top: Path, source: str) -> Path:
    """A project's folder holds the owner's link as it is. The snapshot has what that leads to under its own path."""
    return top / f"folders{(top / source).readlink()}" if (top / source).is_symlink() else top / source


class Snapshots:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.history, self.host = cluster, cluster.history, cluster.hosts[0]
        self.server = RestServer(cluster.lab)

    def set_up(self) -> None:
        """Retention keeps them all, so that each is checked."""
        self.cluster.must_run("kith", "snapshot", "setup", "--env-file", self.server.env_file(), "--at", "*/2 * * * *",
                              "--keep", "last=1000")

    def take_last(self) -> None:
        """Waits for the schedule, and then asks for one more. The check finds out whether both exist."""
        with contextlib.suppress(AssertionError):
            wait_for(lambda: any(one.scheduled and one.at > self.history.events[-1].end for one in self._good()), NEXT_DUE_S, every=10)
        done = self.host.cli("snapshot", "create", STACK, timeout=300, check=False)
        if done.returncode:
            self.history.snapshot_errors.append(f"a new snapshot fails: {done.stderr.strip()}")

    def read_all(self) -> None:
        try:
            self.history.snapshots = self._good()
        except CommandFailed as failure:
            self.history.snapshot_errors.append(str(failure))
        self.history.say(f"restores {len(self.history.snapshots)} snapshots")
        for name in set(READERS.values()):
            self.host.add_image(name)
        for snapshot in self.history.snapshots:
            try:
                snapshot.stored = self._read(snapshot)
            except CommandFailed as failure:
                snapshot.stored = dict.fromkeys(READERS, Stored(unreadable=str(failure)))

    def _good(self) -> list[Snapshot]:
        listed: list[dict[str, Any]] = json.loads(self.host.cli("snapshot", "ls", STACK, "--format", "json", timeout=120))
        return [Snapshot(one["id"], self.history.at_wall_time(datetime.fromisoformat(one["time"]).timestamp()), one["kind"] == "scheduled",
                         {part["node"]: part["restic_id"] for part in one["parts"]}) for one in listed if one["good"]]

    def _read(self, snapshot: Snapshot) -> dict[str, Stored]:
        with tempfile.TemporaryDirectory(dir=self.cluster.lab.dir) as folder, contextlib.ExitStack() as started:
            for part in snapshot.parts.values():
                # With a lock, since kith's upkeep may be repacking the data.
                self.server.restic("restore", "--retry-lock=1m", f"{part}:/kith/{self.history.unit(STACK)}", "--target", folder)
            mounts = [f"--mount=type=bind,source={_behind_link(Path(folder), source)},target={target}" for source, target in PLACES.items()]
            containers = {}
            for name in set(READERS.values()):
                containers[name] = self.host.docker("run", "-d", "--network=none", *mounts, images.tag(name)).strip()
                started.callback(self.host.docker, "rm", "-f", containers[name])
            found = {service: read_stored(service, functools.partial(self._inside, containers[name]), self.history.busy_file)
                     for service, name in READERS.items()}
        return found

    def _inside(self, container: str, script: str) -> str:
        """PostgreSQL has to recover first."""
        return str(wait_for(lambda: [self.host.docker("exec", container, "sh", "-ec", script)], 30, "the data is read", every=0.5)[0])
