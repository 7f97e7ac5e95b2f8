"""What restore points cost and save, and the outage of an update.

    ./run bench points [cost] [undo] [list] [update] [--turns N] [--seconds N] [--megabytes N]

Without a word it runs all rows. docs/benchmarks.md has the method.
"""

import argparse
import contextlib
import os
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sides import Lab, timed, wait_for

from commit_rig import LAB, Rig
from homelab import UNIT, Homelab, service, site
from host import Host
from lab import image_tar
from outside import RestServer
from registry import AT, Registry
from runner import positive
from takeover import show

Target = tuple[str, float, float]  # the name, the value and its upper bound
PORT, PROJECTS, REST_S = 8001, 40, 0.05


def written(host: Host) -> int:
    host.drive.sync()
    device = os.stat(host.path(host.drive.mount_point)).st_dev
    return 512 * int(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6])


def protect(home: Homelab) -> None:
    wait_for(lambda: home.run(home.primary, "kith protect --all --dry-run"), 120, "the plan passes", every=1)
    home.protect("--stay")
    home.wait_protected(home.primary, timeout=600)


def cost(asked: argparse.Namespace) -> Iterator[Target]:
    with contextlib.ExitStack() as labs:
        rigs = {side: Rig(labs.enter_context(Lab(3, **LAB)), ["postgres"]) for side in ("with", "without")}
        rigs["without"].standby.stop_agent()
        rigs["without"].standby.start_agent(volumes={"points_percent": 0})
        for rig in rigs.values():
            rig.protect()
            rig.choose_sync(True)
        turns = []
        for turn in range(asked.turns):
            found = {}
            for side in sorted(rigs, reverse=bool(turn % 2)):
                rigs[side].wait_synchronous()
                before = written(rigs[side].standby)
                times = rigs[side].teller("postgres").measure("put", asked.seconds, REST_S)
                found[f"ms {side}"] = 1000 * statistics.median(times)
                found[f"kB {side}"] = (written(rigs[side].standby) - before) / 1000 / len(times)
            turns.append(show(f"turn {turn + 1}, for a commit", found))
    for name, unit, bound in (("the standby's disk writes", "kB", 1.3), ("a commit's time", "ms", 1.1)):
        yield f"{name}, to that without points", statistics.median(one[f"{unit} with"] / one[f"{unit} without"] for one in turns), bound


def undo(asked: argparse.Namespace) -> Iterator[Target]:
    """A minute of a database is 1,200 overwritten pages."""
    with Lab(2, images=("restic",)) as lab:
        home, server = Homelab(lab), RestServer(lab)
        home.up("shop", {"app": site(PORT, volumes=["./data:/data", "rows:/rows"])}, volumes={"rows": {}})
        table = home.primary.path(home.primary.engine.get("/volumes/shop_rows")["Mountpoint"] + "/table")
        with open(table, "wb") as file:
            for _ in range(asked.megabytes):
                file.write(os.urandom(1_000_000))
        protect(home)
        home.run(home.primary, f"kith snapshot setup --env-file {server.env_file()} --at '0 0 29 2 *'; kith snapshot create shop")
        wait_for(lambda: home.primary.kith.get("/kith/v1/points")["projects"][0]["points"], 90, "there is a point", every=1)
        point = home.primary.kith.get("/kith/v1/points", project=UNIT, member="shop", at=str(int(1000 * time.time())))
        sources = {"point s": point["chosen"]["id"], "snapshot s": ""}
        show("with a repository", {"snapshot ls s": timed(lambda: home.run(home.primary, "kith snapshot ls"))})

        def restore(source: str) -> float:
            with open(table, "r+b") as file:
                for page in range(1200):
                    os.pwrite(file.fileno(), os.urandom(8192), page * (asked.megabytes * 1_000_000 // 1200 // 8192) * 8192)
            home.wait_protected(home.primary, timeout=600)
            begun = time.monotonic()
            home.run(home.primary, f"kith snapshot restore shop {source} --yes")
            return time.monotonic() - begun

        turns = [show(f"turn {turn + 1}", {name: restore(source) for name, source in sources.items()}) for turn in range(asked.turns)]
    yield "undoing a minute, to restoring the snapshot", statistics.median(one["point s"] / one["snapshot s"] for one in turns), 0.2


def listing(asked: argparse.Namespace) -> Iterator[Target]:
    with Lab(2) as lab:
        home = Homelab(lab)
        for number in range(PROJECTS):
            home.up(f"p{number}", {"app": service(network_mode="none", volumes=["./data:/data"])})
        protect(home)
        wait_for(lambda: all(one["points"] for one in home.primary.kith.get("/kith/v1/points")["projects"]), 180, "points", every=1)
        times = [timed(lambda: home.primary.cli("snapshot", "ls", check=False)) for _ in range(asked.turns)]
    yield f"seconds to list the points of {PROJECTS} projects", statistics.median(times), 0.2


def outage(home: Homelab, version: int, action: Callable[[], object]) -> float:
    """From the last answer of the old version to the first of the new one."""
    with ThreadPoolExecutor(1) as pool:
        running, last = pool.submit(action), time.monotonic()
        while True:
            with contextlib.suppress(OSError):
                if home.get(PORT).strip() == str(version):
                    break
                last = time.monotonic()
            if running.done():
                running.result()
            time.sleep(0.02)
        down = time.monotonic() - last
        running.result()
    return down


def update(asked: argparse.Namespace) -> Iterator[Target]:
    image = f"{AT}/shop:latest"
    with Lab(2) as lab:
        home, turns, version = Homelab(lab), [], 1
        Registry(lab, public=True)

        def publish() -> None:
            home.standby.import_image(image_tar(), image, [f"ENV VERSION={version}"])
            wait_for(lambda: home.standby.docker("push", image), 30, "the push", every=0.2)

        publish()
        home.up("shop", {"app": service(f"echo $$VERSION >/data/index.html; httpd -p {PORT} -h /data", image=image,
                                        ports=[f"{PORT}:{PORT}"], volumes=["./data:/data"])})
        protect(home)
        commands = {"kith s": "kith update shop --watch 1", "Compose s": "cd shop; docker compose pull -q; docker compose up -d"}
        for turn in range(asked.turns):
            found = {}
            for name, command in commands.items():
                version += 1
                publish()
                found[name] = outage(home, version, lambda command=command: home.run(home.primary, command))  # type: ignore[misc]
                home.wait_protected(home.primary)
            turns.append(show(f"turn {turn + 1}", found))
    yield "seconds of an update's outage, beyond Compose's", statistics.median(one["kith s"] - one["Compose s"] for one in turns), 1


ROWS = {"cost": cost, "undo": undo, "list": listing, "update": update}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW")
    parser.add_argument("--turns", type=positive, default=3)
    parser.add_argument("--seconds", type=positive, default=30, help="of each side in a turn of `cost`")
    parser.add_argument("--megabytes", type=positive, default=2000, help="of the database of `undo`")
    asked = parser.parse_args()
    if unknown := [row for row in asked.rows if row not in ROWS]:
        parser.error(f"there is no row '{unknown[0]}'; choose from {', '.join(ROWS)}")
    missed = False
    for row in asked.rows or ROWS:
        for name, value, bound in ROWS[row](asked):
            missed |= value > bound
            print(f"{'MISSED' if value > bound else 'met   '} {name}: {value:.2f}, target at most {bound}", flush=True)
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
