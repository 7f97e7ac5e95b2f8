"""The file oracle's judge: a tree in memory that replays the workload's calls, and every state that it has had. It uses nothing of kith."""

import bisect
import os
import stat
import sys
import time
import zlib
from pathlib import Path
from typing import Any, NamedTuple

from random_runs.oracle_writer import content

BLOCK = 1 << 14
KEEP_SIZE, PUNCH_HOLE = 1, 3  # modes of fallocate
# The workload sets only times before this one. No replay can know the times that the kernel sets, so they all count as RECENT.
OLD_NS, RECENT = 1_500_000_000 * 10**9, 0
TICK_NS = 50_000_000  # a file that has changed within this time may change again under the same ctime
Call = tuple[Any, ...]  # the name of a method, and its arguments


class Entry(NamedTuple):
    path: str
    first_name: str  # of those that the file has
    mode: int  # with the kind
    owner: tuple[int, int]
    mtime: int
    xattrs: tuple[tuple[str, bytes], ...]
    size: int
    sums: bytes  # a CRC-32 of each block


State = frozenset[Entry]


class Node:
    """An inode. The data of a symbolic link is its target."""

    def __init__(self, mode: int, data: bytes = b"") -> None:
        self.mode, self.owner, self.mtime = mode, (0, 0), RECENT
        self.xattrs: tuple[tuple[str, bytes], ...] = ()
        self.data, self.sums = bytearray(data), b""
        self._add_up(0, len(data))

    def write(self, offset: int, data: bytes) -> None:
        if offset > len(self.data):
            self.resize(offset)
        self.data[offset:offset + len(data)] = data
        self._add_up(offset, offset + len(data))
        self.mtime = RECENT

    def resize(self, size: int) -> None:
        kept = min(size, len(self.data))
        self.data[kept:] = bytes(size - kept)
        self.sums = self.sums[:4 * (kept // BLOCK)]
        self._add_up(kept, size)
        self.mtime = RECENT

    def _add_up(self, begin: int, end: int) -> None:
        blocks = range(begin // BLOCK, -(-end // BLOCK))
        with memoryview(self.data) as data:
            sums = b"".join(zlib.crc32(data[block * BLOCK:(block + 1) * BLOCK]).to_bytes(4, "big") for block in blocks)
        self.sums = self.sums[:4 * blocks.start] + sums + self.sums[4 * blocks.stop:]


class Tree:
    """Has the calls of oracle_writer.Writer."""

    def __init__(self, names: dict[str, Node]) -> None:
        self.names = names
        self.handles: dict[int, Node] = {}
        self.mapped: dict[int, int] = {}  # the length of each handle's mapping

    def state(self) -> State:
        first: dict[Node, str] = {}
        return frozenset(Entry(path, first.setdefault(node, path), node.mode, node.owner, node.mtime, node.xattrs, len(node.data),
                               node.sums) for path, node in sorted(self.names.items()))

    def below(self, folder: str) -> list[str]:
        """With the folder itself. A folder comes before its content."""
        return sorted(path for path in self.names if f"{path}/".startswith(f"{folder}/"))

    def _add(self, path: str, node: Node) -> None:
        self.names[path] = node
        self.names[os.path.dirname(path)].mtime = RECENT

    def open(self, handle: int, path: str) -> None:
        if path not in self.names:
            self._add(path, Node(stat.S_IFREG | 0o644))
        self.handles[handle] = self.names[path]

    def close(self, handle: int) -> None:
        del self.handles[handle]
        self.mapped.pop(handle, None)

    def write(self, handle: int, offset: int, length: int, seed: int) -> None:
        self.handles[handle].write(offset, content(seed, length))

    def truncate(self, handle: int, size: int) -> None:
        self.handles[handle].resize(size)

    def fallocate(self, handle: int, mode: int, offset: int, length: int) -> None:
        node = self.handles[handle]
        assert node.mtime == RECENT, "file systems differ in whether this moves the time"
        if mode == PUNCH_HOLE and offset < len(node.data):
            node.write(offset, bytes(min(length, len(node.data) - offset)))
        elif not mode & KEEP_SIZE:
            node.resize(max(len(node.data), offset + length))

    def sync(self, handle: int) -> None:
        pass

    def map(self, handle: int) -> None:
        self.mapped[handle] = len(self.handles[handle].data)

    def store(self, handle: int, offset: int, value: int) -> None:
        assert self.handles[handle].mtime == RECENT, "only some stores move the time"
        self.handles[handle].write(offset, value.to_bytes(4, sys.byteorder))

    def mkdir(self, path: str) -> None:
        self._add(path, Node(stat.S_IFDIR | 0o755))

    def unlink(self, path: str) -> None:
        del self.names[path]
        self.names[os.path.dirname(path)].mtime = RECENT

    rmdir = unlink

    def rename(self, old: str, new: str) -> None:
        for path in self.below(old)[1:]:
            self.names[new + path[len(old):]] = self.names.pop(path)
        self.link(old, new)
        self.unlink(old)

    def link(self, old: str, new: str) -> None:
        self._add(new, self.names[old])

    def symlink(self, target: str, path: str) -> None:
        self._add(path, Node(stat.S_IFLNK | 0o777, target.encode()))

    def whiteout(self, path: str) -> None:
        self._add(path, Node(stat.S_IFCHR))

    def chown(self, path: str, user: int, group: int) -> None:
        self.names[path].owner = user, group

    def chmod(self, path: str, mode: int) -> None:
        self.names[path].mode = stat.S_IFMT(self.names[path].mode) | mode

    def utime(self, path: str, nanoseconds: int) -> None:
        self.names[path].mtime = nanoseconds

    def setxattr(self, path: str, name: str, value: str) -> None:
        self.names[path].xattrs = tuple(sorted((dict(self.names[path].xattrs) | {name: value.encode()}).items()))


def _read_node(path: str, info: os.stat_result) -> Node:
    data = Path(path).read_bytes() if stat.S_ISREG(info.st_mode) else os.readlink(path).encode() if stat.S_ISLNK(info.st_mode) else b""
    node = Node(info.st_mode, data)
    node.owner, node.mtime = (info.st_uid, info.st_gid), info.st_mtime_ns if info.st_mtime_ns < OLD_NS else RECENT
    node.xattrs = tuple((name, os.getxattr(path, name)) for name in sorted(os.listxattr(path, follow_symlinks=False))
                        if name.startswith("user."))
    return node


def read_tree(tops: dict[str, Path], known: dict[tuple[int, ...], Node] | None = None) -> Tree:
    """Reads real folders under the given names. `known`: what the last reading has left there, to skip files whose ctime has not moved."""
    names: dict[str, Node] = {}
    nodes: dict[tuple[int, ...], Node] = {}
    settled, left = time.time_ns() - TICK_NS, [(name, str(path)) for name, path in tops.items()]
    while left:
        name, path = left.pop()
        info = os.lstat(path)
        stamp = info.st_dev, info.st_ino, info.st_ctime_ns
        names[name] = nodes[stamp] = nodes.get(stamp) or (known or {}).get(stamp) or _read_node(path, info)
        if stat.S_ISDIR(info.st_mode):
            left += [(f"{name}/{one}", f"{path}/{one}") for one in os.listdir(path)]
    if known is not None:
        known.clear()
        known.update({stamp: node for stamp, node in nodes.items() if stamp[2] < settled})
    return Tree(names)


def _difference(found: Entry | None, wanted: Entry | None) -> str:
    if not found or not wanted:
        return "should not exist" if found else "is missing"
    parts = [f"{field} is {ours!r} instead of {theirs!r}"
             for field, ours, theirs in zip(Entry._fields[:-1], found, wanted) if ours != theirs]
    blocks = [at // 4 for at in range(0, len(wanted.sums), 4) if found.sums[at:at + 4] != wanted.sums[at:at + 4]]
    return "; ".join(parts + [f"{len(blocks)} blocks of {BLOCK} bytes differ, first {blocks[:8]}"] * bool(blocks))


class History:
    """The states, numbered from 0. One thread may add to it while another judges."""

    def __init__(self, tree: Tree) -> None:
        self._numbers: dict[int, list[int]] = {}  # by the hash of the state
        self._changes: list[tuple[Call, State]] = []  # with the entries that have come or gone
        self._state: State = frozenset()
        self.adopt(tree)

    @property
    def last(self) -> int:
        return len(self._changes) - 1

    def adopt(self, tree: Tree) -> None:
        """Goes on from real files, because no replay can know what a power cut leaves of the primary's."""
        self.tree = tree
        self._record(("adopt",))

    def replay(self, call: Call) -> None:
        getattr(self.tree, call[0])(*call[1:])
        self._record(call)

    def _record(self, call: Call) -> None:
        before, self._state = self._state, self.tree.state()
        self._changes.append((call, before ^ self._state))
        self._numbers.setdefault(hash(self._state), []).append(self.last)

    def is_last(self, state: State) -> bool:
        return state == self._state

    def judge(self, state: State, subject: str, earliest: int = 0) -> int:
        """The first number of this state from `earliest` on. Without one, an AssertionError says how it differs from the nearest state."""
        numbers = self._numbers.get(hash(state))
        if not numbers:
            raise AssertionError(f"{subject} is no state of the workload. {self.nearest(state)}")
        assert numbers[-1] >= earliest, f"{subject} is state {numbers[-1]}, and must not be older than state {earliest}"
        return numbers[bisect.bisect_left(numbers, earliest)]

    def nearest(self, state: State) -> str:
        differing, least, best, fewest = set(state), set(state), 0, sys.maxsize
        for number, (_, change) in enumerate(self._changes[:]):
            differing ^= change
            if (paths := len({entry.path for entry in differing})) <= fewest:
                least, best, fewest = set(differing), number, paths
        found, wanted = ({entry.path: entry for entry in entries} for entries in (least & state, least - state))
        lines = [f"The nearest is state {best} of {self.last}, after {self._changes[best][0]}:"]
        for path in sorted({*found, *wanted})[:10]:
            calls = [f"{number} {call}" for number, (call, change) in enumerate(self._changes[:best + 1])
                     if any(entry.path == path for entry in change)]
            lines.append(f"  {path}: {_difference(found.get(path), wanted.get(path))}. Its last changes: {', '.join(calls[-3:])}")
        return "\n".join(lines)
