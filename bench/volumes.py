"""Moves and standby copies, beside rsync over ssh between the same two hosts.

    ./run bench volumes [first] [move] [rounds] [failover] [library] [--rounds N]

Without a word it runs all five parts, which takes about twenty minutes.
"""

import os
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from sides import Lab, number, wait_for

from copies import copier_pid, kept, metric, rows, volume_path, wait_commits_copied, wait_standby
from databases import Database, Postgres, Sqlite
from downloads import cached, unpack_debian
from host import Host
from linux import cpu_seconds


class Rsync:
    """sshd runs on the target, unpacked from Debian's package and not installed."""

    def __init__(self, source: Host, target: Host) -> None:
        packages = ("openssh-server", "libwrap0")
        root = cached("sshd", packages, lambda folder: unpack_debian("bookworm", packages, folder))
        key, users = f"{target.dir}/key", Path(target.dir, "passwd")
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        users.write_text("root:*:0:0::/run:/bin/sh\nsshd:*:100:65534::/run/sshd:/bin/false\n")
        target.run("sh", "-c", 'mkdir /run/sshd && mount --bind "$0" /etc/passwd', str(users))
        target.spawn(f"{root}/usr/sbin/sshd", "-D", "-f", "/dev/null", "-h", key, f"-oAuthorizedKeysFile={key}.pub", "-oStrictModes=no",
                     f"-oListenAddress={target.address}", env=os.environ | {"LD_LIBRARY_PATH": str(next(root.glob("usr/lib/*-linux-*")))})
        self.ssh = f"ssh -F /dev/null -i {key} -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oLogLevel=error"
        self.source, self.address, self.folder = source, target.address, f"{target.dir}/rsync"
        wait_for(lambda: source.run(*self.ssh.split(), self.address, "echo up"), 20, "sshd answers", every=0.2)

    def copy(self, volume: str, durable: bool = False) -> float:
        begun = time.monotonic()
        self.source.run("rsync", "-aHAX", "--numeric-ids", "--inplace", "--delete", "-e", self.ssh, f"{volume_path(self.source, volume)}/",
                        f"{self.address}:{self.folder}", timeout=600, check=durable)
        if durable:
            self.source.run("sync", "-f", self.folder, timeout=600)
        return time.monotonic() - begun


def process_figure(host: Host, file: str, name: str) -> int:
    found = re.search(rf"^{name}:\s*(\d+)", Path(f"/proc/{copier_pid(host)}/{file}").read_text(), re.M)
    assert found
    return int(found[1])


def peak_memory(lab: Lab) -> str:
    return " and ".join(f"{process_figure(host, 'status', 'VmHWM') / 1000:.0f}" for host in lab) + " MB"


def fill(folder: Path, files: int, size: int) -> None:
    for index in range(files):
        (folder / str(index // 1000)).mkdir(exist_ok=True)
        (folder / str(index // 1000) / str(index)).write_bytes(os.urandom(size))
    os.sync()


def first_copy(files: int, size: int) -> tuple[float, float, str]:
    """Until the data is on the target's disk."""
    with Lab(2) as lab:
        source, target = lab
        lab.start_agents()
        rsync = Rsync(source, target)
        source.docker("volume", "create", "site")
        fill(volume_path(source, "site"), files, size)
        source.kith_docker("service", "create", "--name", "app", "--no-resolve-image", "--mount", "source=site,target=/data", lab.image)
        theirs = rsync.copy("site", durable=True)
        begun = time.monotonic()
        source.kith.call("POST", "/kith/v1/move", slot="app.1", to=target.name)

        def copied() -> bool:
            return bool(source.kith.get("/kith/v1/move/progress", slot="app.1")["state"] != "copying")

        wait_for(copied, 600, "the copy is made", every=0.1)
        return time.monotonic() - begun, theirs, peak_memory(lab)


def first(rounds: int) -> None:
    for name, files, size in (("200 MB", 2, 100_000_000), ("2 GB", 20, 100_000_000), ("100,000 files of 2 kB", 100_000, 2000)):
        ours, theirs, memory = zip(*(first_copy(files, size) for _ in range(rounds)))
        ratio = statistics.median(a / b for a, b in zip(ours, theirs))
        print(f"first copy of {name}: {statistics.median(ours):.1f} s, rsync {statistics.median(theirs):.1f} s, ratio {ratio:.2f}; "
              f"the copiers' peak memory {memory[-1]}", flush=True)


def downtime(db: Database, action: Callable[[], object]) -> float:
    """The longest time without a commit."""
    start = len(db.acks) - 1
    before = db.place()[1]
    action()
    wait_for(lambda: db.place()[1] != before, 90, "another container runs", every=0.1)
    db.wait_commits(200)
    times = [at for at, _ in db.acks[start:]]
    return max(later - earlier for earlier, later in zip(times, times[1:]))


def move(rounds: int) -> None:
    with Lab(2) as lab:
        lab.start_agents()
        db = Postgres(lab, scale=22)
        moves, restarts = [], []
        with db.load():
            for _ in range(rounds):
                restarts.append(downtime(db, lambda: lab["h1"].kith_docker("service", "update", "-d", "--force", "--no-resolve-image",
                                                                           "db")))
                moves.append(downtime(db, lambda: lab["h1"].cli("move", "db.1", lab.others(db.host().name)[0].name, timeout=300)))
        print(f"downtime of a busy PostgreSQL of {db.shell('du -sm $PGDATA').split()[0]} MB: {statistics.median(moves):.1f} s for a move, "
              f"{statistics.median(restarts):.1f} s for a restart in place", flush=True)


def commit_rate(db: Database, seconds: float) -> float:
    with db.load(pause=0):
        start = len(db.acks)
        time.sleep(seconds)
        return (len(db.acks) - start) / seconds


def pauses_per_round(host: Host, rounds: int) -> list[float]:
    """A round is over when the lag falls. Each of its pauses is taken to be as long as its last."""
    found: list[float] = []
    lag, count = 0.0, metric(host, "kith_volume_pauses_total") or 0.0
    while len(found) < rounds:
        time.sleep(0.25)
        before, lag = lag, metric(host, "kith_volume_copy_lag_seconds") or 0.0
        if lag < before:
            earlier, count = count, metric(host, "kith_volume_pauses_total") or 0.0
            found.append((count - earlier) * (metric(host, "kith_volume_last_pause_seconds") or 0.0))
    return found


def rounds_of(name: str, make: Callable[[Lab], Database], rounds: int) -> None:
    with Lab(2) as lab:
        lab.start_agents()
        db = make(lab)
        primary, container = db.place()
        rsync = Rsync(primary, lab.others(primary.name)[0])
        frozen = []
        with db.load():
            for _ in range(rounds):
                rsync.copy("db")
                db.wait_commits()
                primary.docker("pause", container)
                frozen.append(rsync.copy("db"))
                primary.docker("unpause", container)
        shutil.rmtree(rsync.folder)
        ratios = []
        for _ in range(rounds):
            primary.kith_docker("service", "update", "-d", "--no-resolve-image", "--label-add", "io.kith.volume-copies=1", "db")
            without = commit_rate(db, 10)
            primary.kith_docker("service", "update", "-d", "--no-resolve-image", "--label-add", "io.kith.volume-copies=2", "db")
            wait_standby(primary, lag=15, timeout=300)
            ratios.append(commit_rate(db, 20) / without)
        with db.load():
            pauses = pauses_per_round(primary, 2 * rounds + 1)
        print(f"{name}: pause per round {statistics.median(pauses) * 1000:.0f} ms (at most {max(pauses) * 1000:.0f}), "
              f"frozen rsync pass {statistics.median(frozen) * 1000:.0f} ms; commit rate with a standby {statistics.median(ratios):.2f} of "
              f"that without ({min(ratios):.2f} to {max(ratios):.2f}); the copiers' peak memory {peak_memory(lab)}", flush=True)
        if isinstance(db, Sqlite):
            pauses_per_round(primary, 2)
            before = sum(process_figure(host, "io", "write_bytes") for host in lab)
            pauses_per_round(primary, 2)
            print(f"idle: the copiers wrote {sum(process_figure(host, 'io', 'write_bytes') for host in lab) - before} bytes in two rounds")


def replication(rounds: int) -> None:
    rounds_of("SQLite of 1 GB", lambda lab: Sqlite(lab, megabytes=1000), rounds)
    rounds_of("PostgreSQL of 350 MB", lambda lab: Postgres(lab, scale=22), rounds)


def failover(rounds: int) -> None:
    with Lab(3) as lab:
        witness = lab["h3"]
        witness.write_config(engine={"docker": "none"})
        lab.start_agents(ready=False)
        wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 20, "all are one cluster")
        db = Postgres(lab, "volume-copies=2", "failover=majority", hosts=lab.others("h3"))
        times = []
        with db.load():
            for _ in range(rounds):
                wait_commits_copied(db, wait_standby(witness, lag=15))
                wait_for(lambda: all(time.monotonic() - host.agent_started > 21 for host in lab), 30, "every host votes")
                primary = db.host()
                times.append(downtime(db, primary.power_off))
                primary.power_on()
                primary.start_agent()
        print(f"host lost until PostgreSQL commits again, with majority: {statistics.median(times):.1f} s (at most {max(times):.1f})")


def wait_current(host: Host) -> None:
    begun = time.monotonic()
    wait_for(lambda: (metric(host, "kith_volume_copy_lag_seconds") or 1e9) < time.monotonic() - begun, 900, "the standby is current",
             every=0.3)


def steady_rounds(primary: Host, seconds: float) -> tuple[float, list[float], list[float]]:
    """The processor time of both copiers for a round, samples of the lag, and the pauses."""
    lags, pauses = [], set()
    earlier = metric(primary, "kith_volume_longest_pause_seconds")
    before, end = sum(cpu_seconds(copier_pid(host)) for host in primary.lab), time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(0.1)
        lags.append(metric(primary, "kith_volume_copy_lag_seconds") or 0.0)
        pauses |= {metric(primary, f"kith_volume_{name}_pause_seconds") or 0.0 for name in ("last", "longest")} - {earlier}
    rounds = sum(later < lag for lag, later in zip(lags, lags[1:]))
    return (sum(cpu_seconds(copier_pid(host)) for host in primary.lab) - before) / rounds, lags, sorted(pauses) or [0.0]


def disk_used(host: Host) -> int:
    return int(subprocess.run(["du", "-sxB1", f"{host.dir}/docker"], capture_output=True, text=True).stdout.split()[0])


def library_of(files: int, rounds: int) -> float:
    """Idle files of 16 kB beside a busy SQLite database. Returns the processor time for a round."""
    with Lab(2, patient=True) as lab:
        lab.start_agents()
        db = Sqlite(lab, megabytes=5)
        primary = db.host()
        standby, = lab.others(primary.name)
        fill(volume_path(primary, "db"), files, 16_000)
        size = files * 16_000
        time.sleep(12)  # files that have just changed are read twice
        primary.kith_docker("service", "update", "-d", "--no-resolve-image", "--label-add", "io.kith.volume-copies=2",
                            "--label-add", "io.kith.volume-interval=1s", "db")
        wait_standby(primary, timeout=900)
        with db.load():
            wait_current(primary)
            cost, lags, pauses = steady_rounds(primary, 20 * rounds)
            print(f"{files:,} files: longest freeze {pauses[-1] * 1000:.0f} ms, 99th percentile of the lag "
                  f"{statistics.quantiles(lags, n=100)[98]:.2f} s, {cost * 1000:.0f} ms of processor time for a round; "
                  f"the copiers' peak memory {peak_memory(lab)}", flush=True)
            for host in (primary, standby):
                host.stop_agent()
                host.start_agent()
                wait_current(primary)
                print(f"  after a restart, {host.name} reads {process_figure(host, 'io', 'rchar') / size:.2%} of the data's size")
            primary.power_off()
        before = disk_used(primary)
        wait_for(lambda: standby.nodes()[primary.name] == "down", 120, "the primary is seen to be down")
        standby.cli("move", "--yes", "db.1", standby.name, timeout=120)
        primary.power_on()
        primary.start_agent()
        wait_standby(standby, timeout=900)
        changed = sum(rows(standby, name)[0]["bytes"] for name, _ in kept(standby))
        print(f"  a failover keeps {changed / 1e6:.1f} MB of files, and takes {(disk_used(primary) - before - changed) / size:.2%} more; "
              f"the copiers' peak memory {peak_memory(lab)}", flush=True)
        return cost


def library(rounds: int) -> None:
    small, large = library_of(20_000, rounds), library_of(200_000, rounds)
    print(f"ten times the files take {large / small:.2f} times the processor time for a round")


def main(argv: list[str]) -> None:
    parts = {"first": first, "move": move, "rounds": replication, "failover": failover, "library": library}
    for name in [word for word in argv if word in parts] or parts:
        parts[name](number(argv, "rounds", 3))


if __name__ == "__main__":
    main(sys.argv[1:])
