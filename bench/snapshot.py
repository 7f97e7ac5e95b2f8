"""A snapshot after 1% of the files have changed, against plain restic on the stopped project's folder: upload and time.
Then the download of restoring one file, and the disk that the checkpoint keeps while 1% of the data is in a busy file.

    ./run bench snapshot [--rounds N] [--files N]

Without --files, it measures 5,000 files (200 MB) and then 50,000 (2 GB), which needs 7 GB of disk.
"""

import collections
import json
import os
import random
import shutil
import statistics
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

from sides import Lab, number, timed, wait_for

import images
from lan import deploy
from outside import RestServer

PROJECT = "library"
FILE_BYTES, FILES_PER_FOLDER = 40_000, 100
COMMAND_S = 1800


class Cost(NamedTuple):
    megabytes: float
    seconds: float

    def __str__(self) -> str:
        return f"{self.megabytes:.2f} MB in {self.seconds:.2f} s"


class Library:
    """One project on one host, and a repository for each side."""

    def __init__(self, lab: Lab) -> None:
        self.host, self.server, self.folder = lab[0], RestServer(lab), Path(lab.dir, PROJECT)
        self.folder.mkdir()
        lab.start_agents()
        deploy(self.host, PROJECT, {"app": {"volumes": [f"{self.folder}:/data"]}})
        self.host.cli("snapshot", "setup", "--env-file", self.server.env_file(), "--at", "0 0 29 2 *", timeout=COMMAND_S)
        # `restic init` fits the cost of opening a key to the machine's speed at that moment. So both sides get the same key.
        shutil.copytree(self.server.folder(), self.server.folder("plain"))

    def write(self, files: Iterable[int]) -> None:
        for file in files:
            path = self.folder / str(file // FILES_PER_FOLDER) / str(file)
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(os.urandom(FILE_BYTES))

    def kith(self) -> Cost:
        return self._cost(lambda: self.host.cli("snapshot", "create", PROJECT, timeout=COMMAND_S))

    def restic(self) -> Cost:
        self.host.cli("stop", "-p", PROJECT)
        cost = self._cost(lambda: self._plain_restic("backup", str(self.folder)))
        self.host.cli("start", "-p", PROJECT)
        return cost

    def _plain_restic(self, *arguments: str) -> None:
        settings = [f"{key}={value}" for key, value in self.server.environment("plain").items()]
        program = str(images.CONDA_IMAGES["restic"].program())
        self.host.run("env", "-i", *settings, program, "--cache-dir", f"{self.host.dir}/cache", *arguments, timeout=COMMAND_S)

    def _cost(self, action: Callable[[], object]) -> Cost:
        self.host.run("sync", "-f", str(self.folder), timeout=COMMAND_S)
        before = self.server.received_bytes()
        seconds = timed(action)
        self._wait_for_upkeep()
        return Cost((self.server.received_bytes() - before) / 1e6, seconds)

    def _wait_for_upkeep(self) -> None:
        """What kith runs after a snapshot, such as retention, counts as its upload and must not slow the other side."""
        recent: collections.deque[int] = collections.deque(maxlen=4)

        def only_the_app_runs() -> bool:
            recent.append(len(self.host.engine.get("/containers/json", all="1", filters={"name": ["kith-restic"]})))
            return recent.count(0) == recent.maxlen

        wait_for(only_the_app_runs, COMMAND_S, every=0.25)

    def restore_one_file(self) -> tuple[float, float]:
        """The megabytes that kith and plain restic download, each with the cache of its backups."""
        file = self.folder / "0/0"

        def download(target: Path, action: Callable[[], object]) -> float:
            before = self.server.sent_bytes()
            action()
            megabytes = (self.server.sent_bytes() - before) / 1e6
            assert [one.read_bytes() for one in target.rglob(file.name) if one.is_file()] == [file.read_bytes()]
            return megabytes

        ours, theirs = self.folder.with_name("one-by-kith"), self.folder.with_name("one-by-restic")
        return (download(ours, lambda: self.host.cli("snapshot", "restore", PROJECT, "--path", str(file), "--into", str(ours),
                                                     timeout=COMMAND_S)),
                download(theirs, lambda: self._plain_restic("restore", "latest", "--include", str(file), "--target", str(theirs))))

    def lasting_megabytes(self, busy_bytes: int) -> float:
        """By `du`, after a snapshot during which the service writes to a file of that size."""
        (self.folder / "busy").write_bytes(os.urandom(busy_bytes))
        container = self.host.engine.containers(f"{PROJECT}_app")[0]["Id"]
        self.host.docker("exec", "-d", container, "sh", "-c", "exec 3<> /data/busy; while usleep 100000; do date >&3; done")
        wait_for(lambda: b"UTC" in (self.folder / "busy").read_bytes()[:100], 60, "the service writes")
        self.kith()
        self.host.cli("stop", "-p", PROJECT)
        (self.folder / "busy").unlink()
        entries = f"{self.host.docker_root}/kith-copies/checkpoint-{PROJECT}/*"
        return int(self.host.run("sh", "-c", f"du -cskD {entries} | tail -n 1", timeout=COMMAND_S).split()[0]) * 1024 / 1e6

    def verify(self) -> None:
        """kith's last snapshot has the folder's contents."""
        last = json.loads(self.host.cli("snapshot", "ls", PROJECT, "--format", "json", timeout=COMMAND_S))[-1]
        restored = self.folder.with_name("restored")
        shutil.rmtree(self.server.folder("plain"))  # makes room
        self.server.restic("restore", f"{last['id']}:/kith/{PROJECT}/folders{self.folder}", "--target", restored)
        self.server.run("diff", "-rq", self.folder, restored)


def measure(library: Library, files: int, rounds: int) -> None:
    library.write(range(files))
    print(f"{files} files, {files * FILE_BYTES / 1e6:.0f} MB\n  first: kith {library.kith()}, restic {library.restic()}", flush=True)
    ours, theirs = list[Cost](), list[Cost]()
    sides = [(library.kith, ours), (library.restic, theirs)]
    for turn in range(rounds):
        library.write(random.Random(turn).sample(range(files), max(1, files // 100)))
        for side, costs in sides:
            costs.append(side())
        sides.reverse()
        print(f"  1% changed: kith {ours[-1]}, restic {theirs[-1]}", flush=True)
    kith, restic = (Cost(*(statistics.median(column) for column in zip(*costs))) for costs in (ours, theirs))
    print(f"  median of {rounds}: kith {kith}, restic {restic}; "
          f"{kith.megabytes / restic.megabytes:.2f} times the upload, {kith.seconds / restic.seconds:.2f} times the time", flush=True)
    by_kith, by_restic = library.restore_one_file()
    print(f"  one file: kith downloads {by_kith:.3f} MB, restic restore --include {by_restic:.3f} MB; {by_kith / by_restic:.2f} times")
    library.verify()
    extra = library.lasting_megabytes(files * FILE_BYTES // 100)
    print(f"  lasting extra disk with 1% busy: {extra:.1f} MB, {extra * 1e6 / (files * FILE_BYTES):.1%}")


def main(argv: list[str]) -> None:
    for files in [number(argv, "files", 0)] if "--files" in argv else [5000, 50_000]:
        with Lab(1, images=("restic",)) as lab:
            measure(Library(lab), files, number(argv, "rounds", 7))


if __name__ == "__main__":
    main(sys.argv[1:])
