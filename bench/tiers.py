"""What the tests cost at HEAD, against another commit. Each runs in a clone of its own. Nothing else should run on the machine."""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
LAST_RELEASE = "2b228d04"


def busy_seconds() -> float:
    """Of the whole machine, because the lab's processes and the kernel's threads are nobody's children."""
    user, nice, system, _idle, _waiting, hard, soft, *_ = map(int, Path("/proc/stat").read_text().split()[1:9])
    return (user + nice + system + hard + soft) / os.sysconf("SC_CLK_TCK")


def output(clone: Path, *command: str, **env: str) -> str:
    return subprocess.run(command, cwd=clone, env=os.environ | env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout


def measure(clone: Path, *command: str, **env: str) -> tuple[float, float]:
    """Seconds on the clock, and of the processors."""
    begun, busy = time.monotonic(), busy_seconds()
    said = output(clone, *command, **env)
    seconds, busy = time.monotonic() - begun, busy_seconds() - busy
    log = ROOT / "build" / "logs" / f"bench-tiers-{clone.name}.log"
    log.write_text(said)
    print(f"{clone.name:10} {seconds:6.0f} s, processors {busy:6.0f} s   {said.splitlines()[-1]}   ({log.relative_to(ROOT)})", flush=True)
    return seconds, busy


def warm(clone: Path) -> tuple[float, float]:
    output(clone, "./run", "test", "--only", "lint")
    output(clone, "ninja", "-C", "build", "tests/sim/sim_run", "meson-test-prereq")
    return measure(clone, "./run", "test")


def cold(clone: Path) -> tuple[float, float]:
    return measure(clone, "./run", "test", XDG_CACHE_HOME=f"{clone}-cache", CCACHE_DIR=f"{clone}-cache/ccache")


def lab_tests(clone: Path) -> set[str]:
    return set(re.findall(r"^(.+?) +\d+ hosts", output(clone, sys.executable, "tests/lab/runner.py", "--list"), re.MULTILINE))


def main() -> int:
    parser = argparse.ArgumentParser(prog="./run bench tiers", description=__doc__)
    parser.add_argument("what", choices=("warm", "cold", "lab"),
                        help="`./run test` when all is built, the same with empty caches, or the lab tests of both commits with one binary")
    parser.add_argument("--against", default=LAST_RELEASE, metavar="COMMIT", help="default: %(default)s")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="with lab: only every Nth test")
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as folder:
        clones = [Path(folder, "before"), Path(folder, "now")]
        for clone, commit in zip(clones, (asked.against, "HEAD")):
            subprocess.run(["git", "-c", "safe.directory=*", "clone", "-q", "--no-checkout", ROOT, clone], check=True)
            subprocess.run(["git", "-C", clone, "checkout", "-q", "--detach", commit], check=True)
        if asked.what == "lab":
            # Without the upgrades, whose "last release" differs between commits.
            names = sorted(name for name in lab_tests(clones[0]) & lab_tests(clones[1]) if not name.startswith("upgrade"))[::asked.every]
            before, now = (measure(clone, sys.executable, "tests/lab/runner.py", *names, KITH_BINARY=str(ROOT / "build/src/kith"))
                           for clone in clones)
        else:
            before, now = map(warm if asked.what == "warm" else cold, clones)
    print(f"ratio      {now[0] / before[0]:6.2f}  , processors {now[1] / before[1]:6.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
