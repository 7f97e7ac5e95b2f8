"""What it costs that replies wait for the standby, against `kith protect --no-sync` on the same host.

    ./run bench commits [latency] [inside] [outside] [postgres] [beside] [share] [idle]
                        [--turns N] [--seconds N] [--store NAME] [--memory] [--release FILE]

Without a word it runs all rows. `idle` compares with release 0.6.0, which is compiled on first use unless --release names its binary.
bench/README.md has the method.
"""

import argparse
import collections
import contextlib
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sides import Lab, wait_for

import release
from commit_rig import LAB, STORES, Rig
from copies import slow_link
from runner import positive
from takeover import Figures, processor_time, show
from tellers import DATABASES, TRUSTING_POSTGRES, Teller

ROWS, RELEASE = ("latency", "inside", "outside", "postgres", "beside", "share", "idle"), "0.6.0"
REST_S, REPEATS, SETTLE_S = 0.05, 5, 30
Turns = dict[str, list[Figures]]  # by side
Target = tuple[str, float, str, float]  # the name, the value, "at most" or "at least", and the bound


def milliseconds(teller: Teller, verb: str, seconds: float) -> float:
    return 1000 * statistics.median(teller.measure(verb, seconds, REST_S))


def standby_sync_ms(rig: Rig) -> float:
    """Overwriting one block and syncing it, which is the least that a standby can do."""
    path, times = rig.standby.path(Path(rig.folder).with_name("sync-probe")), []
    with open(path, "wb", buffering=0) as file:
        for _ in range(40):
            begun = time.monotonic()
            os.pwrite(file.fileno(), os.urandom(4096), 0)
            os.fdatasync(file.fileno())
            times.append(time.monotonic() - begun)
            time.sleep(0.01)
    path.unlink()
    return 1000 * statistics.median(times)


def beside_job(teller: Teller, seconds: float, measure: Callable[[], float]) -> float:
    with ThreadPoolExecutor(1) as pool:
        job = pool.submit(teller.batch, seconds + 0.4)
        time.sleep(0.2)
        value = measure()
        job.result()
    return value


def one_turn(rig: Rig, rows: set[str], seconds: float) -> Figures:
    assert rig.witness
    teller, found = rig.teller(rig.stores[0]), {}
    if "latency" in rows:
        found["1 commit ms"] = milliseconds(teller, "put", seconds)
        found["10 commits ms"] = milliseconds(teller, "ten", seconds)
        found["standby's sync ms"] = standby_sync_ms(rig)
    if rows & {"inside", "postgres"}:
        found["inside/s"] = teller.batch(seconds)
    if "outside" in rows:
        found["outside/s"] = 1 / statistics.mean(teller.measure("put", seconds))
    if "beside" in rows:
        far = Teller(rig.witness.init.pid, rig.primary.address, teller.port)
        found["read ms"] = beside_job(teller, seconds, lambda: milliseconds(teller, "read", seconds))
        found["download Mbit/s"] = beside_job(teller, seconds, lambda: far.download(seconds))
    return found


def synchronous_turn(rig: Rig, rows: set[str], seconds: float) -> Figures:
    """A turn with a fallback would flatter the default, and is repeated."""
    for repeats in range(REPEATS):
        rig.wait_synchronous()
        before = rig.sync_states()[rig.stores[0]]
        found = one_turn(rig, rows, seconds)
        time.sleep(1)  # for the primary to publish a late fallback
        if (after := rig.sync_states()[rig.stores[0]])["synchronous"] and after["since_ms"] == before["since_ms"]:
            return found | {"repeats": repeats}
        print(f"  the project did not stay synchronous: {after}", flush=True)
    raise SystemExit(f"the project fell back in {REPEATS} turns in a row; is this machine busy?")


def replicate_postgres(rig: Rig) -> None:
    """Gives the project's database a synchronous standby of its own on the second host."""
    rig.standby.add_image("postgres")
    rig.compose("postgres", "stop db")
    folder, source = DATABASES["postgres"][0], rig.primary.engine.get("/volumes/postgres_rows")["Mountpoint"]
    replica = Path(rig.folder).with_name("replica")
    subprocess.run(["cp", "-a", rig.primary.path(source), rig.standby.path(replica)], check=True)
    rig.standby.path(replica / "standby.signal").touch()
    with open(rig.primary.path(f"{source}/postgresql.auto.conf"), "a") as settings:
        settings.write("synchronous_standby_names = '*'\n")
    rig.write("postgres/compose.override.yaml", "services: {db: {ports: ['5432:5432']}}")
    rig.compose("postgres", "up -d")
    rig.standby.docker("run", "-d", "--network=host", f"--volume={replica}:{folder}", "lab/postgres:1", "sh", "-c",
                       f"{TRUSTING_POSTGRES} -c 'primary_conninfo=host={rig.primary.address} user=postgres'")
    query = ("exec", "postgres-db-1", "psql", "-U", "postgres", "-Atc", "select sync_state from pg_stat_replication")
    wait_for(lambda: rig.primary.docker(*query).strip() == "sync", 60, "PostgreSQL's standby is synchronous", every=0.5)
    rig.sync_disks()


def alternate(rig: Rig, rows: set[str], asked: argparse.Namespace) -> Turns:
    def kith(wanted: bool) -> Figures:
        rig.choose_sync(wanted)
        return (synchronous_turn if wanted else one_turn)(rig, rows, asked.seconds)

    sides: dict[str, Callable[[], Figures]] = {"default": lambda: kith(True), "--no-sync": lambda: kith(False)}
    turns: Turns = collections.defaultdict(list)
    with contextlib.ExitStack() as labs:
        if "postgres" in rows:
            plain = Rig(labs.enter_context(new_lab(asked, hosts=2)), ["postgres"], agents=False)
            replicate_postgres(plain)
            sides["PostgreSQL"] = lambda: {"inside/s": plain.teller("postgres").batch(asked.seconds)}
        for turn in range(asked.turns):
            for side in reversed(sides) if turn % 2 else sides:
                turns[side].append(show(f"turn {turn + 1}, {side}", sides[side]()))
    for side, figures in turns.items():
        show(f"medians, {side}", {name: statistics.median(one[name] for one in figures) for name in figures[0]})
    return turns


def compared(turns: Turns, rows: set[str]) -> Iterator[Target]:
    """Each figure is the median over the turns of a difference or a ratio within one turn."""
    def ratio(name: str, side: str = "--no-sync") -> float:
        return statistics.median(ours[name] / other[name] for ours, other in zip(turns["default"], turns[side]))

    for name in ("1 commit ms", "10 commits ms") if "latency" in rows else ():
        added = (ours[name] - other[name] - ours["standby's sync ms"] for ours, other in zip(turns["default"], turns["--no-sync"]))
        yield f"ms added to a request with {name.removesuffix(' ms')}, beyond the standby's sync", statistics.median(added), "at most", 6
    if "inside" in rows:
        yield "commit rate inside the project, to --no-sync", ratio("inside/s"), "at least", 0.9
    if "outside" in rows:
        yield "commit rate of one client outside, to --no-sync", ratio("outside/s"), "at least", 0.2
    if "postgres" in rows:
        yield "commit rate inside, to PostgreSQL's synchronous replication", ratio("inside/s", "PostgreSQL"), "at least", 2
    if "beside" in rows:
        yield "a download beside a committing job, to --no-sync", ratio("download Mbit/s"), "at least", 0.95
        yield "ms of a read beside a committing job", statistics.median(one["read ms"] for one in turns["default"]), "at most", 5


def synchronous_share(rig: Rig, seconds: float) -> float:
    """Under ten requests a second of each kind."""
    rig.choose_sync(True)
    samples, end = [], time.monotonic() + seconds
    with rig.load(0.2) as load:
        while time.monotonic() < end:
            samples.append(bool(rig.sync_states()[rig.stores[0]].get("synchronous")))
            time.sleep(0.25)
        load.wait_answers()
    return 100 * statistics.mean(samples)


def idle_ratio(rig: Rig, binary: Path, asked: argparse.Namespace) -> float:
    """Of all of kith's processes on three hosts. Both clusters run at the same time."""
    def spent(lab: Lab) -> float:
        return sum(processor_time(host.agent.pid) for host in lab)

    with new_lab(asked) as lab:
        for host in lab:
            host.binary = binary.absolute()
        Rig(lab, rig.stores).protect()
        rig.choose_sync(True)
        time.sleep(SETTLE_S)
        ratios = []
        for turn in range(asked.turns):
            labs, seconds = {"this build": rig.lab, RELEASE: lab}, 5 * asked.seconds
            before = {name: spent(one) for name, one in labs.items()}
            time.sleep(seconds)
            used = {name: 100 * (spent(one) - before[name]) / seconds for name, one in labs.items()}
            ratios.append(show(f"turn {turn + 1}, idle % of a core", used)["this build"] / used[RELEASE])
    return statistics.median(ratios)


def new_lab(asked: argparse.Namespace, hosts: int = 3) -> Lab:
    return Lab(hosts, **LAB | {"disks_in_memory": asked.memory})


def measure(rows: set[str], asked: argparse.Namespace) -> Iterator[Target]:
    released = (asked.release or release.binary(RELEASE, optimised=True)) if "idle" in rows else None
    with new_lab(asked) as lab:
        rig = Rig(lab, [asked.store])
        rig.protect()
        if released:
            yield f"idle processor time, to {RELEASE}", idle_ratio(rig, released, asked), "at most", 1.1
        if rows - {"share", "idle"}:
            slow_link(lab[2], 1000)  # the witness downloads
            yield from compared(alternate(rig, rows, asked), rows)
        if "share" in rows:
            yield "% of the time that the project is synchronous", synchronous_share(rig, 20 * asked.turns * asked.seconds), "at least", 99


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW")
    parser.add_argument("--turns", type=positive, default=5)
    parser.add_argument("--seconds", type=positive, default=3, help="of each measurement in a turn; `idle` takes 5 times that, `share` 20")
    parser.add_argument("--store", choices=STORES, default="postgres")
    parser.add_argument("--memory", action="store_true", help="the hosts' disks are in memory, and not files on this machine's disk")
    parser.add_argument("--release", type=Path, metavar="FILE", help=f"an optimised binary of {RELEASE}")
    asked = parser.parse_args()
    if unknown := [row for row in asked.rows if row not in ROWS]:
        parser.error(f"there is no row '{unknown[0]}'; choose from {', '.join(ROWS)}")
    if asked.release and not asked.release.is_file():
        parser.error(f"--release: {asked.release} is no file")
    rows = set(asked.rows or ROWS)
    if asked.store != "postgres":
        if "postgres" in asked.rows:
            parser.error(f"the row postgres cannot use the store {asked.store}; leave out --store")
        rows.discard("postgres")
    missed = False
    for name, value, kind, bound in list(measure(rows, asked)):
        met = value <= bound if kind == "at most" else value >= bound
        missed |= not met
        print(f"{'met   ' if met else 'MISSED'} {name}: {value:.2f}, target {kind} {bound}")
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
