"""Makes the calls of the file oracle's workload on real files: `python3 oracle_writer.py FOLDER`. It runs in the protected container.

Each line of its input is a JSON list of calls, and is answered once they are done. A call changes the files with at most one system call
or one aligned store, so no state lies between two calls. `Tree` in oracle_model.py has the same methods.
"""

import ctypes
import json
import os
import random
import stat
import sys

PROT_READ_WRITE, MAP_SHARED = 3, 1
_libc = ctypes.CDLL(None, use_errno=True)
_libc.mmap64.restype = ctypes.c_ssize_t


def content(seed: int, length: int) -> bytes:
    """Seed 0 gives zeros."""
    return random.Random(seed).randbytes(length) if seed else bytes(length)


def _checked(result: int) -> int:
    if result == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


class Writer:
    """Paths are relative to the current folder, and the umask must be 0. A handle is a number that the caller chooses."""

    def __init__(self) -> None:
        self.files: dict[int, int] = {}
        self.maps: dict[int, tuple[int, int]] = {}  # address, length

    def open(self, handle: int, path: str) -> None:
        self.files[handle] = os.open(path, os.O_RDWR | os.O_CREAT, 0o644)

    def close(self, handle: int) -> None:
        if handle in self.maps:
            _checked(_libc.munmap(*map(ctypes.c_ssize_t, self.maps.pop(handle))))
        else:
            os.close(self.files.pop(handle))

    def write(self, handle: int, offset: int, length: int, seed: int) -> None:
        assert os.pwrite(self.files[handle], content(seed, length), offset) == length

    def truncate(self, handle: int, size: int) -> None:
        os.ftruncate(self.files[handle], size)

    def fallocate(self, handle: int, mode: int, offset: int, length: int) -> None:
        _checked(_libc.fallocate64(self.files[handle], mode, ctypes.c_int64(offset), ctypes.c_int64(length)))

    def sync(self, handle: int) -> None:
        os.fsync(self.files[handle])

    def map(self, handle: int) -> None:
        """Only the mapping holds the file from then on."""
        file = self.files.pop(handle)
        size = os.fstat(file).st_size
        self.maps[handle] = _checked(_libc.mmap64(None, ctypes.c_size_t(size), PROT_READ_WRITE, MAP_SHARED, file, ctypes.c_int64(0))), size
        os.close(file)

    def store(self, handle: int, offset: int, value: int) -> None:
        ctypes.c_uint32.from_address(self.maps[handle][0] + offset).value = value

    def mkdir(self, path: str) -> None:
        os.mkdir(path, 0o755)

    def rmdir(self, path: str) -> None:
        os.rmdir(path)

    def unlink(self, path: str) -> None:
        os.unlink(path)

    def rename(self, old: str, new: str) -> None:
        os.rename(old, new)

    def link(self, old: str, new: str) -> None:
        os.link(old, new)

    def symlink(self, target: str, path: str) -> None:
        os.symlink(target, path)

    def whiteout(self, path: str) -> None:
        os.mknod(path, stat.S_IFCHR, 0)

    def chown(self, path: str, user: int, group: int) -> None:
        os.lchown(path, user, group)

    def chmod(self, path: str, mode: int) -> None:
        os.chmod(path, mode)

    def utime(self, path: str, nanoseconds: int) -> None:
        os.utime(path, ns=(nanoseconds, nanoseconds), follow_symlinks=False)

    def setxattr(self, path: str, name: str, value: str) -> None:
        os.setxattr(path, name, value.encode())


if __name__ == "__main__":
    os.chdir(sys.argv[1])
    os.umask(0)
    writer = Writer()
    for line in sys.stdin:
        for verb, *arguments in json.loads(line):
            getattr(writer, verb)(*arguments)
        print("done", flush=True)
