"""The file oracle's workload: what applications do to their files, as a seed picks it. It does no I/O."""

import itertools
import random
import stat
from collections.abc import Callable, Iterator

from random_runs.oracle_model import KEEP_SIZE, OLD_NS, PUNCH_HOLE, RECENT, Call, History, Node, Tree

TOPS = ("folder", "volume")  # nothing is renamed or linked from one to the other
NAMES = ("a", "b", "c", "d", "e", "f", "g h", "ü")  # few, so that a path returns as another kind of file
MOST_NAMES, MOST_DEPTH, MOST_HELD, RECORDINGS = 80, 4, 4, 4
MB = 1 << 20
LARGE = 5 * MB  # kith traces the changed ranges of such a file
Calls = Iterator[Call]


class Workload:
    """Each step yields its calls, and sees the result of one before it chooses the next."""

    def __init__(self, history: History, seed: int) -> None:
        self.history, self.dice = history, random.Random(seed)
        self._numbers = itertools.count(1)
        self.steps: dict[Callable[[], Calls], float] = {
            self.create: 5, self.append: 3, self.overwrite: 6, self.truncate: 2, self.replace: 2, self.remove: 2, self.make_folder: 2,
            self.rename: 4, self.swap: 1, self.link: 1.5, self.symlink: 1, self.change_metadata: 3, self.chown_tree: 0.3,
            self.set_time_back: 2, self.edit_under_old_time: 1.5, self.fallocate: 2, self.hold: 0.6, self.write_held: 6, self.record: 2,
            self.whiteout: 1}

    @property
    def tree(self) -> Tree:
        return self.history.tree

    def next_step(self) -> list[Call]:
        """Its calls, which the history then has."""
        step, = self.dice.choices(list(self.steps), list(self.steps.values()))
        return self.replayed(self.remove() if len(self.tree.names) > MOST_NAMES else step())

    def replayed(self, step: Calls) -> list[Call]:
        calls = []
        for call in step:
            self.history.replay(call)
            calls.append(call)
        return calls

    # Choices

    def _pick(self, fits: Callable[[str, Node], object]) -> list[str]:
        """One path, or none."""
        paths = [path for path, node in sorted(self.tree.names.items()) if fits(path, node)]
        return [self.dice.choice(paths)] if paths else []

    def _file(self, fits: Callable[[Node], object] = bool) -> list[str]:
        return self._pick(lambda _, node: stat.S_ISREG(node.mode) and fits(node))

    def _unmapped(self, node: Node) -> bool:
        return all(self.tree.handles[handle] is not node for handle in self.tree.mapped)

    def _expendable(self, node: Node) -> bool:
        """Most of an import lasts until it has been sent."""
        return len(node.data) < MB or self.dice.random() < 0.1

    def _free_path(self, beside: str = "", outside: str = "/") -> str:
        """In the same top as `beside`, and not in the folder `outside`."""
        folder, = self._pick(lambda path, node: stat.S_ISDIR(node.mode) and path.startswith(beside.partition("/")[0])
                             and path.count("/") < MOST_DEPTH and not f"{path}/".startswith(f"{outside}/"))
        path = f"{folder}/{self.dice.choice(NAMES)}"
        return f"{path}{next(self._numbers)}" if path in self.tree.names else path

    def _length(self) -> int:
        return self.dice.choice((self.dice.randint(1, 200), 4096, 16384, self.dice.randint(1, 70_000)))

    def _offset(self, node: Node) -> int:
        offset = self.dice.randint(0, len(node.data))
        return offset - offset % self.dice.choice((1, 4096, 16384))

    def _write(self, handle: int, offset: int, length: int = 0) -> Call:
        """One in eight writes zeros."""
        return "write", handle, offset, length or self._length(), self.dice.getrandbits(32) * (self.dice.random() > 1 / 8)

    def _opened(self, path: str, calls: Callable[[int, Node], list[Call]]) -> Calls:
        handle = next(self._numbers)
        yield "open", handle, path
        yield from calls(handle, self.tree.names[path])
        if self.dice.random() < 0.05:
            yield "sync", handle
        yield "close", handle

    # Steps

    def create(self, path: str = "") -> Calls:
        """With holes, or empty."""
        yield from self._opened(path or self._free_path(), lambda handle, _: [
            self._write(handle, part * self.dice.choice((4096, 50_000))) for part in range(self.dice.randint(0, 3))])

    def append(self) -> Calls:
        for path in self._file():
            yield from self._opened(path, lambda handle, node: [self._write(handle, len(node.data))])

    def overwrite(self) -> Calls:
        for path in self._file():
            yield from self._opened(path, lambda handle, node: [self._write(handle, self._offset(node)) for _ in range(2)])

    def truncate(self) -> Calls:
        """The file may grow again, with zeros where it had data."""
        for path in self._file(lambda node: self._unmapped(node) and self._expendable(node)):
            yield from self._opened(path, lambda handle, node: [("truncate", handle, size) for size in (
                self._offset(node), self.dice.choice((len(node.data), self._length())))[:self.dice.randint(1, 2)]])

    def replace(self) -> Calls:
        """As an editor saves a file."""
        for path in self._file(self._expendable):
            draft = self._free_path(path)
            yield from self.create(draft)
            yield "rename", draft, path

    def remove(self) -> Calls:
        for path in self._pick(lambda path, _: path not in TOPS):
            for one in reversed(self.tree.below(path)[-8:]):
                if not self._expendable(self.tree.names[one]):
                    return
                yield "rmdir" if stat.S_ISDIR(self.tree.names[one].mode) else "unlink", one

    def make_folder(self) -> Calls:
        yield "mkdir", self._free_path()

    def rename(self) -> Calls:
        for path in self._pick(lambda path, _: path not in TOPS):
            yield "rename", path, self._free_path(path, outside=path)

    def swap(self) -> Calls:
        """Two names in one folder, of any kinds."""
        for first in self._pick(lambda path, _: path not in TOPS):
            for second in self._pick(lambda path, _: path != first and path.rpartition("/")[0] == first.rpartition("/")[0]):
                spare = f"{first}.{next(self._numbers)}"
                yield from (("rename", first, spare), ("rename", second, first), ("rename", spare, second))

    def link(self) -> Calls:
        for path in self._file():
            yield "link", path, self._free_path(path)

    def symlink(self) -> Calls:
        yield "symlink", self.dice.choice((*NAMES, "..", "/nowhere")), self._free_path()

    def whiteout(self) -> Calls:
        yield "whiteout", self._free_path()

    def change_metadata(self) -> Calls:
        for path in self._pick(lambda _, node: stat.S_ISREG(node.mode) or stat.S_ISDIR(node.mode)):
            yield self.dice.choice((("chmod", path, self.dice.choice((0o600, 0o640, 0o444, 0o755, 0o777))),
                                    ("chown", path, self.dice.choice((0, 33, 1000)), self.dice.choice((0, 100))),
                                    ("setxattr", path, f"user.{self.dice.choice('xy')}", str(self.dice.getrandbits(32)))))

    def chown_tree(self) -> Calls:
        owner = self.dice.choice((0, 1000))
        for folder in self._pick(lambda _, node: stat.S_ISDIR(node.mode)):
            yield from (("chown", path, owner, owner) for path in self.tree.below(folder))

    def set_time_back(self) -> Calls:
        for path in self._pick(lambda _, node: self._unmapped(node)):
            yield "utime", path, self.dice.randrange(OLD_NS // 2, OLD_NS)

    def edit_under_old_time(self) -> Calls:
        """As a tag editor does. Only the ctime shows it."""
        for path in self._file(lambda node: node.mtime != RECENT and node.data):
            mtime = self.tree.names[path].mtime
            yield from self._opened(path, lambda handle, node: [self._write(handle, self.dice.randrange(len(node.data)), 1)])
            yield "utime", path, mtime

    def fallocate(self) -> Calls:
        mode = self.dice.choice((0, KEEP_SIZE, PUNCH_HOLE, PUNCH_HOLE))
        for path in self._file(lambda node: node.mtime == RECENT):
            yield from self._opened(path, lambda handle, node: [("fallocate", handle, mode, self._offset(node), 4 * self._length())])

    def hold(self) -> Calls:
        """A file stays open or mapped, as a database's or a download's does. A new one is preallocated or sparse."""
        if len(self.tree.handles) >= MOST_HELD:
            yield "close", self.dice.choice(sorted(self.tree.handles))
        old = self._file(lambda node: len(node.data) >= 4096 and node.mtime == RECENT)
        large = sum(len(node.data) >= LARGE for node in self.tree.names.values())
        handle = next(self._numbers)
        if old and (large >= 3 or self.dice.random() < 0.5):
            yield "open", handle, old[0]
        else:
            yield "open", handle, self._free_path()
            yield self.dice.choice((("fallocate", handle, 0, 0, LARGE), ("truncate", handle, LARGE)))
        if self.dice.random() < 0.5:
            yield "map", handle

    def write_held(self) -> Calls:
        for handle, node in self.dice.sample(sorted(self.tree.handles.items()), min(2, len(self.tree.handles))):
            if handle in self.tree.mapped:
                for limit in (4096, self.tree.mapped[handle]):  # the first page is mostly dirty already
                    yield "store", handle, 4 * self.dice.randrange(limit // 4), self.dice.getrandbits(32)
            else:
                yield self._write(handle, self._offset(node))

    def map_new(self, pages: int) -> Calls:
        """It may be one more than MOST_HELD."""
        handle = next(self._numbers)
        yield from (("open", handle, self._free_path()), ("truncate", handle, 4096 * pages), ("map", handle))

    def store_to_newest(self) -> Calls:
        """At any page of the file that was mapped last, so mostly at a clean one."""
        handle = max(self.tree.mapped)
        yield "store", handle, 4 * self.dice.randrange(self.tree.mapped[handle] // 4), self.dice.getrandbits(32)

    def note(self, path: str) -> Calls:
        yield from self._opened(path, lambda handle, _: [self._write(handle, 0)])

    def record(self) -> Calls:
        """A camera adds a recording, and deletes the oldest."""
        folder = f"{TOPS[0]}/recordings"
        if folder not in self.tree.names:
            yield "mkdir", folder
        if stat.S_ISDIR(self.tree.names[folder].mode):
            yield from self._opened(f"{folder}/{next(self._numbers):08}.mp4",
                                    lambda handle, _: [self._write(handle, part << 15, 1 << 15) for part in range(3)])
            recordings = [path for path in self.tree.below(folder) if path.endswith(".mp4") and stat.S_ISREG(self.tree.names[path].mode)]
            yield from (("unlink", path) for path in recordings[:-RECORDINGS])

    def import_files(self, top: str, megabytes: int, remove_last: bool = False) -> Calls:
        """They replace all large files that are not held. Later steps change them like any others, also while they are being sent."""
        removals = [("unlink", path) for path, node in sorted(self.tree.names.items())
                    if len(node.data) >= MB and node not in self.tree.handles.values()]
        if not remove_last:
            yield from removals
        folder = f"{top}/import{next(self._numbers)}"
        yield "mkdir", folder
        while megabytes:
            parts = min(megabytes, self.dice.choice((1, 2, 3, 6)))
            megabytes -= parts
            path = f"{folder}/{megabytes}.jpg"
            yield from self._opened(path, lambda handle, _: [("write", handle, part * MB, MB, self.dice.getrandbits(32) | 1)
                                                             for part in range(parts)])
            if self.dice.random() < 0.5:
                yield "utime", path, self.dice.randrange(OLD_NS // 2, OLD_NS)
        if remove_last:
            yield from removals
