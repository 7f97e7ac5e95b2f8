"""Ordinary trouble on real hosts, judged by what a user sees. tests/lab/README.md describes it.

    ./run chaos [--seed N] [--events N] [--hosts 2 | --in-place] [--busy-file] [--alerts] [--only KIND,...] [--skip KIND,...] [--plan]
    ./run chaos --in-place --life [--seed N] [--steps N] [--alerts] [--only KIND,...] [--skip KIND,...]
    ./run chaos --in-place --options [--seed N] [--seeds N] [--only OPTION,...] [--skip OPTION,...] [--plan]
    ./run chaos --import [--seed N] [--seeds N] [--jobs N] [--plan]
    ./run chaos --commits [--seed N] [--cuts N] [--file-system NAME] [--only KIND,...] [--skip KIND,...] [--plan]

A seed also picks how the hosts differ, unless --equal-hosts is given.
"""

import argparse
import contextlib
import dataclasses
import json
import os
import random
import shutil
import sys
import traceback
from collections.abc import Callable
from pathlib import Path

import images
import outside
import release
import unlike
import versions
from downloads import Unavailable
from drives import KINDS as FILE_SYSTEMS
from host import REPO
from lab import Lab
from random_runs import commit_cuts, import_draw, import_run, life, option_run
from random_runs.alert_watch import AlertWatch
from random_runs.chaos_checks import CHECKS
from random_runs.chaos_client import Users
from random_runs.chaos_events import KINDS, PARTITIONS, PLANNED, plan
from random_runs.chaos_history import PROJECTS, PROTECTED, STACK, History, Usage
from random_runs.chaos_scene import Scene, Step, recovers
from random_runs.chaos_snapshots import Snapshots
from random_runs.chaos_workload import DISK_MB, IMAGES, NO_ANSWER, Cluster
from random_runs.life import STEPS
from random_runs.outage_watch import OutageWatch, Site
from runner import positive

LOGS = Path(REPO, "build", "logs", "chaos")


def describe(step: Step) -> str:
    return (f"{step.kind} ({step.host})" + (f" for {step.seconds} s" if step.seconds else "")
            + ("" if step.hurried_s is None else f", {step.hurried_s} s after the event before"))


def run_steps(cluster: Cluster, users: Users, steps: list[Step]) -> None:
    """Ends early if the cluster does not recover, because further events would show nothing."""
    history = cluster.history
    for number, (step, following) in enumerate(zip(steps, [*steps[1:], None]), 1):
        history.say(f"{number}. {describe(step)}")
        pause = following.hurried_s if following else None
        scene = Scene(cluster, users, step, next_is_hurried=pause is not None)
        try:
            scene.perform(KINDS[step.kind])
            if pause is not None:
                scene.last(pause)
            elif recovers(users):
                scene.read_on()
        finally:
            history.events[-1].after = cluster.containers()
        if history.unhealed:
            return


def usage(cluster: Cluster) -> dict[str, Usage]:
    found = {}
    for host in cluster.hosts:
        with contextlib.suppress(*NO_ANSWER):  # then the cluster has not recovered, which is reported
            found[host.name] = cluster.usage(host)
    return found


def watch_alerts(cluster: Cluster) -> AlertWatch:
    """An event can begin another before its own repair. Its trouble lasts until the next event."""
    events = cluster.history.events
    return AlertWatch(cluster.lab, cluster.history.hosts, cluster.history.say,
                      troubled=lambda: any(one.kind not in PLANNED for one in events if not one.end or one is events[-1]),
                      partitioned=lambda: any(one.kind in PARTITIONS for one in events if not one.end))


def watch_outages(lab: Lab) -> OutageWatch:
    """The client writes, so that it notices a failed disk. None reaches the cache."""
    requests = {STACK: ("POST /shop/file/key-0", "POST /notes/file/key-0"), "wiki": ("POST /notes/file/key-0",)}
    sites = {name: Site(PROJECTS[name].address, PROJECTS[name].port, requests[name]) for name in requests}
    return OutageWatch(lab, lambda: sites, lambda name: None if name.endswith("_cache") else name.split("_")[0])


def record(cluster: Cluster, steps: list[Step], watch: AlertWatch | None) -> None:
    history, users, snapshots = cluster.history, Users(cluster), Snapshots(cluster)
    if steps[0].kind == "upgrade":
        for host in cluster.hosts:
            host.binary = release.last_binary()
    cluster.start()
    history.say("deployed")
    with users.at_work():
        snapshots.set_up()
        if not recovers(users):
            raise RuntimeError(f"before the first event: {'; '.join(history.unhealed)}")
        history.first_usage = {host.name: cluster.usage(host) for host in cluster.hosts}
        with watch.listening(cluster.hosts[0]) if watch else contextlib.nullcontext():
            run_steps(cluster, users, steps)
            if not history.unhealed:
                snapshots.take_last()
    history.last_usage = usage(cluster)
    history.stored = {service: cluster.stored(service) for service in PROTECTED}
    snapshots.read_all()


def judge(history: History) -> list[bool]:
    verdicts = {name: check(history) for name, check in CHECKS.items()}
    for name, verdict in verdicts.items():
        print(f"{'ok' if verdict.passed else 'FAILED':7} {name} ({verdict.judged})")
        for finding in verdict.findings:
            print(f"        {finding.text}")
    return [verdict.passed for verdict in verdicts.values()]


def keep_logs(cluster: Cluster, folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    cluster.lab.save_logs(folder)
    (folder / "history.json").write_text(json.dumps(dataclasses.asdict(cluster.history), indent=1))
    if cluster.command_log.exists():
        shutil.copy(cluster.command_log, folder)
    for host in cluster.hosts:
        if host.init and host.kith.answers():
            answers = (host.cli(*command.split(), check=False) for command in ("status --verbose", "volume ls", "conflicts"))
            (folder / f"{host.name}-status.txt").write_text("\n".join(one.stdout + one.stderr for one in answers))
    print(f"the logs are in {folder}")


def run(steps: list[Step], hosts: int, logs: Path, in_place: bool, busy_file: bool, traits: list[unlike.Traits],
        alerts: bool) -> list[bool]:
    """Whether each check passed. A run that breaks off counts as one failure."""
    outside.programs()
    versions.compose()
    for name in IMAGES:
        images.archive(name)
    if steps[0].kind == "upgrade":
        release.last_binary()  # built before the clock starts
    with Lab(hosts, systemd=True, disk_mb=DISK_MB, data_disk_mb=DISK_MB, traits=traits) as lab:
        cluster = Cluster(lab, History(lab.names, majority=hosts > 2, in_place=in_place, busy_file=busy_file))
        print(f"second 0 is {cluster.history.began}", flush=True)
        try:
            watch = watch_alerts(cluster) if alerts else None
            outages = watch_outages(lab)
            with outages.measuring() if alerts else contextlib.nullcontext():
                record(cluster, steps, watch)
            results = judge(cluster.history) + ([*watch.judge(), outages.judge(cluster.hosts[0])] if watch else [])
        except (Exception, SystemExit):  # an interrupted run keeps its logs too
            print(f"FAILED  the run broke off\n{traceback.format_exc()}")
            results = [False]
        if not all(results):
            keep_logs(cluster, logs)
    if left := lab.leaks():
        print(f"FAILED  left behind: {'; '.join(left)}")
        results.append(False)
    return results


def choose(parser: argparse.ArgumentParser, asked: argparse.Namespace, known: list[str], what: str = "kind of event") -> list[str]:
    if unknown := [name for name in (*asked.only, *asked.skip) if name not in known]:
        parser.error(f"'{unknown[0]}' is no {what}; choose from {', '.join(known)}")
    chosen = [kind for kind in known if kind in (asked.only or known) and kind not in asked.skip]
    if not chosen:
        parser.error(f"--skip leaves no {what}")
    return chosen


def kinds(text: str) -> list[str]:
    return text.split(",")


def conclude(run: Callable[[], list[bool]]) -> int:
    try:
        results = run()
    except Unavailable as reason:
        print(f"FAILED  {reason}")
        results = [False]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


def main() -> int:
    parser = argparse.ArgumentParser(prog="./run chaos", description="Ordinary trouble on real hosts, judged by what a user sees.",
                                     epilog=f"Kinds: {', '.join(KINDS)}. With --life: {', '.join(STEPS)}. "
                                            f"With --commits: {', '.join(commit_cuts.KINDS)}.")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6), metavar="N", help="default: a random one")
    parser.add_argument("--events", "--steps", type=positive, metavar="N", help="default: 12, or 60 with --life")
    parser.add_argument("--hosts", type=int, choices=(2, 3), default=3, help="with 2 there is no witness, and failover is eager")
    parser.add_argument("--in-place", action="store_true", help="Compose runs the projects, under `kith protect --all`")
    parser.add_argument("--life", action="store_true", help="with --in-place: a long life of one host, compared with a plain twin")
    parser.add_argument("--options", action="store_true", help="with --in-place: 20 projects with Docker's options fail over and return")
    parser.add_argument("--import", dest="swarm", action="store_true", help="a random Swarm is imported, and must behave as before")
    parser.add_argument("--commits", action="store_true", help="a primary is lost again and again, and `no commit` must never be wrong")
    parser.add_argument("--cuts", type=positive, metavar="N", help="with --commits; default: 10")
    parser.add_argument("--file-system", choices=FILE_SYSTEMS, help="with --commits; default: ext4")
    parser.add_argument("--seeds", type=positive, default=1, metavar="N", help="with --options or --import: so many seeds from --seed on")
    parser.add_argument("--jobs", type=positive, metavar="N", help="with --import: so many seeds side by side; default: one for each core")
    parser.add_argument("--equal-hosts", action="store_true", help="by default, the seed picks how the hosts differ")
    parser.add_argument("--busy-file", action="store_true", help="the main project also keeps writing to a file of 24 MB")
    parser.add_argument("--alerts", action="store_true", help="a real receiver gets the alerts; they and the history are checked too")
    parser.add_argument("--only", type=kinds, default=[], metavar="KIND,...", help="draw only these kinds")
    parser.add_argument("--skip", type=kinds, default=[], metavar="KIND,...", help="do not draw these kinds")
    parser.add_argument("--plan", action="store_true", help="print the events and end")
    asked = parser.parse_args()
    seeds = range(asked.seed, asked.seed + asked.seeds)
    given = {name for name, value in vars(asked).items() if value != parser.get_default(name)}
    if asked.commits:
        if given - {"commits", "seed", "cuts", "file_system", "only", "skip", "plan"}:
            parser.error("--commits takes only --seed, --cuts, --file-system, --only, --skip and --plan")
        cuts = commit_cuts.plan(asked.seed, asked.cuts or 10, choose(parser, asked, list(commit_cuts.KINDS)))
        file_system = asked.file_system or "ext4"
        print(f"seed {asked.seed}, {len(cuts)} cuts on {file_system}", flush=True)
        if asked.plan:
            print("\n".join(f"{number}. {cut}" for number, cut in enumerate(cuts, 1)))
            return 0
        return conclude(lambda: commit_cuts.run(cuts, file_system, LOGS / f"seed-{asked.seed}-commits-{file_system}"))
    if asked.cuts or asked.file_system:
        parser.error("--cuts and --file-system need --commits")
    if asked.swarm:
        if given - {"swarm", "seed", "seeds", "jobs", "plan"}:
            parser.error("--import takes only --seed, --seeds, --jobs and --plan")
        if asked.plan:
            print("\n".join(f"seed {seed}\n{import_draw.draw(seed).describe()}" for seed in seeds))
            return 0
        return conclude(lambda: import_run.run(seeds, asked.jobs or len(os.sched_getaffinity(0)), LOGS))
    if asked.jobs:
        parser.error("--jobs needs --import")
    if asked.in_place and asked.hosts == 2:
        parser.error("--in-place needs three hosts, because two do not fail over by themselves")
    if asked.options:
        if not asked.in_place or asked.life or asked.busy_file or asked.alerts or asked.events:
            parser.error("--options needs --in-place, and takes none of --life, --busy-file, --alerts and --events")
        wish = option_run.Wish(choose(parser, asked, option_run.option_names(), "option"), bool(asked.only), asked.equal_hosts)
        if asked.plan:
            print("\n".join(option_run.describe(seed, wish) for seed in seeds))
            return 0
        return conclude(lambda: option_run.run(seeds, wish, LOGS))
    if asked.seeds > 1:
        parser.error("--seeds needs --options or --import")
    if asked.life:
        if not asked.in_place or asked.busy_file or asked.plan:
            parser.error("--life needs --in-place, and takes neither --busy-file nor --plan")
        chosen, count = choose(parser, asked, list(STEPS)), asked.events or 60
        print(f"seed {asked.seed}, {count} steps", flush=True)
        return conclude(lambda: life.run(asked.seed, count, chosen, LOGS / f"seed-{asked.seed}-life", asked.equal_hosts,
                                         asked.alerts))
    if asked.in_place:
        asked.skip.append("upgrade")  # the last release cannot protect in place
    steps = plan(asked.seed, asked.events or 12, [f"h{number + 1}" for number in range(asked.hosts)], choose(parser, asked, list(KINDS)))
    traits = [] if asked.equal_hosts else unlike.pair(asked.seed, own_project=False)  # each host has projects of its own anyway
    print(f"seed {asked.seed}, {asked.hosts} hosts, {len(steps)} events\n{unlike.describe(traits)}", flush=True)
    if asked.plan:
        print("\n".join(f"{number}. {describe(step)}" for number, step in enumerate(steps, 1)))
        return 0
    logs = LOGS / f"seed-{asked.seed}-hosts-{asked.hosts}"
    return conclude(lambda: run(steps, asked.hosts, logs, asked.in_place, asked.busy_file, traits, asked.alerts))


if __name__ == "__main__":
    sys.exit(main())
