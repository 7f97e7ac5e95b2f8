"""The file oracle in the lab: a protected project that runs the workload, and a watch on the images of its standby."""

import contextlib
import fcntl
import json
import os
import random
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import images
from cases import down
from copies import copier_pid, copies_folder, reset_connections, slow_link, volume_path
from downloads import cached, output_of
from homelab import UNIT, Homelab, running, service
from host import Host
from lab import Lab
from outside import RestServer
from polling import wait_for
from random_runs.oracle_model import History, Node, State, read_tree
from random_runs.oracle_workload import MB, TOPS, Calls, Workload

PROJECT, CONTAINER, VOLUME, IMAGE = "files", "files-app-1", "files_rows", "oracle"
HERE = str(Path(__file__).parent)
PYTHON = "/usr/bin/python3"
WRITER = (PYTHON, "-ISB", "-Xutf8", "/oracle_writer.py", "/files")
IMPORT_MB, SLOW_MBIT = 24, 24
PAUSES_S = (0, 0, 0, 0.005, 0.03, 0.1, 0.2)  # after a step
REST_S, RESTS = 1.5, 0.01  # in a rest, kith takes an image without a freeze
PATIENCE_S = 150
QUIET_S, STORES = 3, 60  # after which kith has rounds to spare; that race with the round of a single write


def image() -> Path:
    """The writer with the parts of the machine's Python that it needs, as a file for `docker load`."""
    def build(folder: Path) -> None:
        listing = "print(*(getattr(module, '__file__', None) or '' for module in sys.modules.values()))"
        files = output_of(PYTHON, "-ISBc", f"import sys; sys.path.append({HERE!r}); import oracle_writer, encodings.ascii; {listing}")
        needed = [path[1:] for path in (PYTHON, *files.split()) if not path.startswith(HERE)]
        recipe = images.Recipe(programs=tuple(path for path in needed if not path.endswith(".py")), config={"Cmd": images.IDLE},
                               data=tuple(path for path in needed if path.endswith(".py")))
        with tempfile.TemporaryDirectory(dir=folder) as root:
            images._assemble(recipe, Path("/"), Path(root))
            shutil.copy(f"{HERE}/oracle_writer.py", root)
            images._save(IMAGE, recipe.config, Path(root), folder / "image.tar")

    return cached("image-oracle", (Path(HERE, "oracle_writer.py").read_bytes(), os.stat(PYTHON).st_mtime), build) / "image.tar"


class Repeated:
    """Calls a function again and again in a thread, from `start` to `stop`. The function returns the seconds to rest."""

    def __init__(self, function: Callable[[], float]) -> None:
        self._function, self._stop = function, threading.Event()
        self._thread: threading.Thread | None = None
        self.failure: BaseException | None = None

    def _run(self) -> None:
        try:
            while not self._stop.wait(self._function()):
                pass
        except Exception as failure:
            self.failure = failure

    def start(self) -> None:
        assert not self._thread
        self._stop.clear()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._stop.set()
        if self._thread:
            self._thread.join()
        self._thread = None


class Oracle:
    """Two hosts without a witness, so that only the test promotes a copy. Every wait also judges the images that have arrived."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.home, self.begun = lab, Homelab(lab), time.monotonic()
        self.primary, self.standby = lab
        self.dice = random.Random(random.getrandbits(32))  # the runner has seeded that with KITH_SEED
        lab.each(lambda host: (host.docker("load", "-i", str(image())), host.drive.sync()))
        self.home.up(PROJECT, {"app": service(image=images.tag(IMAGE), volumes=["./data:/files/folder", "rows:/files/volume"])},
                     volumes={"rows": {}})
        self.primary.data_drive.sync()
        self.history = History(read_tree(self._in_use(self.primary)))
        self.workload = Workload(self.history, self.dice.getrandbits(32))
        self.writing, self.watching = Repeated(self._step), Repeated(self._look)
        self.written = self.copied = self.images = 0  # the last state that the writer has reached; that the standby has had; their count
        self._writer: "subprocess.Popen[str] | None" = None
        self._arrived: list[State] = []
        self._newest: State | None = None
        self._known: dict[tuple[int, ...], Node] = {}
        self._counted = 0  # of the bytes that the standby has received
        self._server: RestServer | None = None

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.begun:5.0f} s, state {self.history.last}, {self.images} images: {text}", flush=True)

    def status(self) -> str:
        return str(self.primary.cli("status", check=False).stdout)

    def wait(self, condition: Callable[[], Any], what: str, every: float = 0.1) -> None:
        def ended() -> bool:
            try:
                self.judge_images()
            except Exception:
                return True
            return bool(condition())

        try:
            wait_for(ended, PATIENCE_S, what, every)
        except AssertionError as late:
            raise AssertionError(f"{self.status()}{late}") from None
        self.judge_images()

    # The workload

    def _in_use(self, host: Host) -> dict[str, Path]:
        return dict(zip(TOPS, (self.home.file(host, f"{PROJECT}/data"), host.path(volume_path(host, VOLUME)))))

    def _send(self, calls: list[Any]) -> None:
        if not self._writer:
            command = ["docker", "-H", f"unix://{self.primary.docker_socket}", "exec", "-i", CONTAINER, *WRITER]
            self._writer = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                            env=self.primary.client_env())
        assert self._writer.stdin and self._writer.stdout
        print(json.dumps(calls), file=self._writer.stdin, flush=True)
        if (answer := self._writer.stdout.readline()) != "done\n":
            raise BrokenPipeError(f"the writer has ended in {calls}: {answer}{self._writer.stdout.read()}")
        self.written = self.history.last

    def _step(self) -> float:
        self._send(self.workload.next_step())
        return REST_S if self.workload.dice.random() < RESTS else self.workload.dice.choice(PAUSES_S)

    def write(self, step: Calls) -> None:
        """Between two of the random steps, which then go on."""
        self.writing.stop()
        self._send(self.workload.replayed(step))
        self.writing.start()

    # The standby's images

    def _copy(self) -> dict[str, Path]:
        return dict(zip(TOPS, (self.home.file(self.standby, f".kith-standby-{PROJECT}/copy/data"),
                               self.standby.path(copies_folder(self.standby) / f"copy-{VOLUME}"))))

    def is_whole(self) -> bool:
        """By the standby's ledger, both items are standby copies of one round."""
        ledger = self.standby.path(copies_folder(self.standby) / "ledger.json")
        copies = [copy for item, copy in json.loads(ledger.read_text())["copies"]
                  if item in (VOLUME, f"{self.home.folder}/{PROJECT}")] if ledger.exists() else []
        return len(copies) == len(TOPS) and all(copy["role"] == 0 and copy["round"] == copies[0]["round"] != 0 for copy in copies)

    def _look(self) -> float:
        """The standby applies a round only while it has the lock of each item that the round changes."""
        if not self.is_whole():
            return 0.2
        with contextlib.ExitStack() as locks:
            try:
                for path in self._copy()["volume"], self._copy()["folder"].parent:
                    top = os.open(path, os.O_RDONLY)
                    locks.callback(os.close, top)
                    fcntl.flock(top, fcntl.LOCK_EX | fcntl.LOCK_NB)  # the standby may take them in the other order
                state = read_tree(self._copy(), self._known).state() if self.is_whole() else self._newest
            except BlockingIOError:
                return 0.01
            except FileNotFoundError:
                if self.is_whole():
                    raise
            else:
                if state and state != self._newest and self.is_whole():
                    self._newest = state
                    self._arrived.append(state)
        return 0.2

    def watch(self) -> None:
        """Reads every file again. After a crash of the standby, it must first have had a connection, before which it recovers."""
        self.watching.stop()
        self._known.clear()
        self._look()
        self.watching.start()

    def judge_images(self) -> None:
        """No image is older than the one before it, not even after a power cut."""
        for failure in filter(None, (self.writing.failure, self.watching.failure)):
            raise failure
        while self._arrived:
            self.copied = self.history.judge(self._arrived[0], f"image {self.images + 1} on {self.standby.name}", self.copied)
            del self._arrived[0]
            self.images += 1

    def run_for(self, count: int) -> None:
        """Until that many more images have arrived."""
        self.judge_images()
        enough = self.images + count
        self.wait(lambda: self.images >= enough, f"{count} more images arrive")

    def catch_up(self) -> None:
        """The workload rests until the standby has its last state."""
        slow_link(self.standby, None)
        self.writing.stop()
        self.wait(lambda: self._newest and self.history.is_last(self._newest), "the standby has the last state")
        self.watch()
        self.judge_images()
        primary = self.history.judge(read_tree(self._in_use(self.primary)).state(), "the primary's own tree", self.history.last)
        assert self._newest and self.history.judge(self._newest, "the image, read again,", primary) == primary
        self.say("the standby has caught up")
        self.writing.start()

    # Rounds that a write starts

    def fall_quiet(self) -> None:
        """Returns with a new mapped file, just after one of kith's looks, which are at each full second of the monotonic clock."""
        self.writing.stop()
        self._send(self.workload.replayed(self.workload.map_new(pages=256)))
        self.wait(lambda: self._newest and self.history.is_last(self._newest), "the standby has the last state")
        time.sleep(QUIET_S + (0.05 - time.monotonic()) % 1)

    def single_write(self, stores: int = STORES) -> Path:
        """Stores follow it for as long as its round takes. Returns the place of its file on the standby."""
        top, name = self.dice.choice(TOPS), f"note{self.history.last}"
        self._send(self.workload.replayed(self.workload.note(f"{top}/{name}")))
        for _ in range(stores):
            self._send(self.workload.replayed(self.workload.store_to_newest()))
            time.sleep(0.001)
        return self._copy()[top] / name

    def single_write_leaves_at_once(self) -> bool:
        """Whether it is on the standby before kith's next look."""
        self.fall_quiet()
        look = time.monotonic() // 1 + 1
        copied = self.single_write()
        wait_for(copied.exists, PATIENCE_S, "the single write arrives", every=0.02)
        early = look - time.monotonic()
        self.say(f"a single write has arrived {abs(early):.2f} s {'before' if early > 0 else 'after'} the next look")
        return early > 0

    # Transfers

    def _received(self) -> int:
        return int(Path(f"/proc/{self.standby.init.pid}/net/dev").read_text().partition(" eth0:")[2].split()[0])

    def transfer(self, share: float) -> None:
        """Waits until that share of an import has crossed the link, since the last import, fault or boot."""
        self.wait(lambda: self._received() >= self._counted + share * IMPORT_MB * MB, "the transfer goes on")

    def slow_down(self) -> None:
        slow_link(self.standby, SLOW_MBIT)
        self._counted = self._received()

    def begin_import(self, top: str = "", remove_last: bool = False) -> str:
        top = top or self.dice.choice(TOPS)
        self.slow_down()
        self.write(self.workload.import_files(top, IMPORT_MB, remove_last))
        self.say(f"imports {IMPORT_MB} MB into the {top}")
        return top

    def interrupt(self) -> None:
        """Returns once the transfer runs again."""
        self.transfer(self.dice.uniform(0.2, 0.35))
        victim = self.dice.choice((None, self.primary, self.standby))
        self.say(f"kills the copier on {victim.name}" if victim else "resets the connections")
        if victim is self.standby:
            self.watching.stop()
        if victim:
            os.kill(copier_pid(victim), signal.SIGKILL)
        else:
            reset_connections(self.primary)
        self._counted = self._received()
        self.transfer(self.dice.uniform(0.15, 0.3))
        self.watch()

    def resumed_transfer(self) -> str:
        """Returns, in the middle of one, the name of the top that it is for."""
        for _ in range(3):
            top = self.begin_import()
            imported = self.written
            self.interrupt()
            self.judge_images()
            if self.copied < imported:
                return top
        raise AssertionError("three imports have ended before their transfer was resumed")

    # Faults

    def cut_power(self, *hosts: Host) -> None:
        self.say(f"cuts the power of {' and '.join(host.name for host in hosts)}")
        if self.standby in hosts:
            self.watching.stop()
        self.judge_images()
        self.lab.cut_power(*hosts)
        if self.primary in hosts and self._writer:
            self.writing.stop()
            self._writer.kill()
            with contextlib.suppress(BrokenPipeError):
                self._writer.communicate()
            self._writer = None
            if isinstance(self.writing.failure, BrokenPipeError):
                self.writing.failure = None

    def go_on(self) -> None:
        """On the primary's files as they are, once its container runs."""
        wait_for(lambda: CONTAINER in running(self.primary), PATIENCE_S, f"the project runs on {self.primary.name}", every=0.3)
        self.history.adopt(read_tree(self._in_use(self.primary)))
        self.writing.start()

    def move_to_standby(self) -> "subprocess.CompletedProcess[str]":
        """As the owner does after the primary has failed."""
        host = self.standby
        wait_for(lambda: down(host, self.primary.name) and host.name in host.workers(), PATIENCE_S, "the primary is seen down", every=0.3)
        done: "subprocess.CompletedProcess[str]" = host.cli("move", "--yes", "--all", host.name, check=False, timeout=PATIENCE_S)
        return done

    def promote(self) -> None:
        """What the container then finds is a state, and none older than an image that the standby had."""
        done = self.move_to_standby()
        assert done.returncode == 0 and CONTAINER in running(self.standby), done
        self.watching.stop()
        self.judge_images()
        self.copied = self.history.judge(read_tree(self._in_use(self.standby)).state(), "the promoted copy", self.copied)
        self.say(f"{self.standby.name} has promoted state {self.copied}")
        self.primary, self.standby = self.standby, self.primary

    def refuse_promotion(self) -> None:
        """The primary is off, and the standby's copy is incomplete."""
        assert not self.is_whole()
        done = self.move_to_standby()
        assert CONTAINER not in running(self.standby) and not any(map(Path.exists, self._in_use(self.standby).values())), done
        assert PROJECT in done.stdout + done.stderr, done
        self.say(f"the incomplete copy is not promoted: {done.stdout}{done.stderr}")

    @contextlib.contextmanager
    def full_disk(self, top: str, spare_mb: int = 0) -> Iterator[None]:
        """The standby's disk for that top. `spare_mb`: what kith may still use, since it leaves a twentieth of the disk to others."""
        filler = self.standby.path((self.standby.data_drive if top == "folder" else self.standby.drive).mount_point) / "filler"
        with open(filler, "wb") as file:
            size = 0
            for piece in (256 * MB, 16 * MB, MB, 1 << 16, 1 << 12):
                with contextlib.suppress(OSError):
                    while True:
                        os.posix_fallocate(file.fileno(), size, piece)
                        size += piece
            if spare_mb:
                file.truncate(size - spare_mb * MB - shutil.disk_usage(filler).total // 20)
        self.say(f"has filled the standby's disk for the {top}")
        yield
        filler.unlink()

    # Snapshots

    def snapshot(self) -> None:
        """Taken while the workload runs, and read with plain restic. It has every write from before the command."""
        if not self._server:
            self._server = RestServer(self.lab)
            self.primary.cli("snapshot", "setup", "--env-file", self._server.env_file(), "--at", "0 0 29 2 *", timeout=PATIENCE_S)
        earliest = self.written
        self.primary.cli("snapshot", "create", UNIT, timeout=2 * PATIENCE_S)
        newest = json.loads(self.primary.cli("snapshot", "ls", UNIT, "--format", "json", timeout=PATIENCE_S))[-1]
        with tempfile.TemporaryDirectory(dir=self.lab.dir) as folder:
            self._server.restic("restore", "--no-lock", f"{newest['parts'][0]['restic_id']}:/kith/{UNIT}", "--target", folder)
            tops = dict(zip(TOPS, (Path(f"{folder}/folders{self.home.folder}/{PROJECT}/data"), Path(f"{folder}/volumes/{VOLUME}"))))
            tree = read_tree(tops)
        self.say(f"the snapshot has state {self.history.judge(tree.state(), 'the snapshot', earliest)}")
        largest = max(tree.names.values(), key=lambda node: len(node.data))
        largest.write(0, bytes([largest.data[0] ^ 1]))
        with contextlib.suppress(AssertionError):
            self.history.judge(tree.state(), "a planted difference")
            raise RuntimeError("the comparison has missed a changed bit")
