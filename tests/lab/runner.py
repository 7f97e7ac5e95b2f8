#!/usr/bin/env python3
"""Runs the lab's tests, each in a lab and a process of its own. They mostly wait, so several run at a time.

    tests/lab/runner.py [--quick [--changed COMMIT] | --other-engines | --part NAME] [--engine VERSION] [--client VERSION]
                        [--long] [--list] [--resume] [--repeat N] [--jobs N] [PART OF A NAME...]
"""

import argparse
import collections
import contextlib
import importlib
import inspect
import io
import multiprocessing.connection
import os
import random
import shutil
import signal
import sys
import time
import traceback
from pathlib import Path

import areas
import release
import selections
import versions
from cases import Case, Skip
from downloads import Unavailable
from host import REPO, kith_binary
from lab import HERE, Lab, end_in_order_on_signals, image_tar

sys.path.append(os.path.dirname(HERE))
import passes  # noqa: E402

LOGS = os.path.join(REPO, "build", "logs", "lab")
COPIES = Path(REPO, "build", "under-test")  # hosts with systemd see the repository, and not this machine's /tmp
HOSTS_PER_CORE = 7
MOST_HOSTS = 14  # the kernel's neighbour table and root's inotify instances are shared by all labs
# What any test may read, besides its own module and the binary.
SHARED_INPUTS = ("tests/lab", ":!tests/lab/*/test_*.py", ":!tests/lab/*.md", "tests/formats", "config", "docs", "packaging")

# `verdict`: "ok", "FAILED" or "skipped". `why`: of the two last. `said`: what the test printed.
Outcome = collections.namedtuple("Outcome", "verdict why said seconds")


class TimeIsUp(BaseException):
    """Not an Exception: whatever polls through errors must not swallow it."""


def _alarm(*_):
    raise TimeIsUp()


def find():
    cases = []
    for path in Path(HERE).glob("*/test_*.py"):
        module = importlib.import_module(f"{path.parent.name}.{path.stem}")
        cases += [value for _, value in inspect.getmembers(module) if isinstance(value, Case)]
    cases.sort(key=lambda one: (one.module, one.line))
    return cases


def matching(cases, parts):
    """The cases with one of `parts` in their name. LookupError if any part matches none."""
    if unknown := [part for part in parts if not any(part in one.full_name for one in cases)]:
        raise LookupError(f"no test has {' or '.join(map(repr, unknown))} in its name")
    return [one for one in cases if any(part in one.full_name for part in parts)]


def file_of(one):
    return Path(one.body.__code__.co_filename)


def changed(cases, commit):
    """The cases of the areas that have changed since `commit`. Those with old releases only if their own file has."""
    paths = (passes.git("diff", "-z", "--name-only", "--no-renames", commit, "--") +
             passes.git("ls-files", "-z", "--others", "--exclude-standard")).split("\0")
    touched = areas.touched_by(filter(None, paths))
    print(f"the changes since {commit} touch {', '.join(touched) or 'no area'}", flush=True)
    return [one for one in cases if one.area in touched and
            (areas.part_of(one) != areas.OLD_RELEASES or os.path.relpath(file_of(one), REPO) in paths)]


def leaner(cases):
    """Each with a cheaper Docker, unless it needs Docker's defaults."""
    stock = matching(cases, selections.QUICK + selections.WITH_DOCKERS_DEFAULTS)
    return [one if one in stock or one.lab.get("engine") or one.lab.get("ipv6") else one.with_lab(lean=True) for one in cases]


def select(cases, asked):
    cases = [one for one in (cases if asked.other_engines or asked.engine else leaner(cases)) if asked.long or not one.long]
    if asked.quick:
        chosen = matching(cases, selections.QUICK) + (changed(cases, asked.changed) if asked.changed else [])
        cases = [one for one in cases if one in chosen]
    if asked.part:
        cases = [one for one in cases if areas.part_of(one) == asked.part]
    if asked.other_engines:
        cases = [one.on_engine(engine) for engine, parts in selections.OTHER_ENGINES.items() for one in matching(cases, parts)]
    return matching(cases, asked.parts) if asked.parts else cases


def run(one, long):
    """None if it passed, else what was wrong."""
    for prepare in one.needs:
        prepare()
    # Encryption in user space takes processor time from the labs beside this one. 0.1.0 does not know the setting.
    clear_text = not os.environ.get("KITH_LAB_ENCRYPT") and release.binary not in one.needs
    lab = Lab(one.hosts, **{"clear_text": clear_text} | one.lab)
    signal.signal(signal.SIGALRM, _alarm)
    signal.alarm(one.limit(long))
    trouble = None
    try:
        with lab:
            try:
                if one.agents:
                    lab.start_agents()
                one.body(lab, long) if one.wants_long else one.body(lab)
            except BaseException:
                lab.save_logs(os.path.join(LOGS, one.full_name))
                raise
    except (Skip, Unavailable):
        raise
    except TimeIsUp:
        trouble = f"took longer than {one.limit(long)} s\n{traceback.format_exc()}"
    except Exception:
        trouble = traceback.format_exc()
    finally:
        signal.alarm(0)
    left = lab.leaks()
    if left and not trouble:
        trouble = "left behind: " + "; ".join(left)
    return trouble


def attempt(one, long, seed, answer):
    """A test's process."""
    random.seed(f"{seed} {one.full_name}")
    begun = time.monotonic()
    with contextlib.redirect_stdout(io.StringIO()) as said:
        try:
            why = run(one, long)
            verdict = "FAILED" if why else "ok"
        except (Skip, Unavailable) as reason:
            verdict, why = "skipped", str(reason)
    answer.send(Outcome(verdict, why, said.getvalue(), time.monotonic() - begun))


def prepare_all(cases):
    """Beside running labs a compiler gets little processor time, and each test that waits for it holds the place of another."""
    image_tar()
    for prepare in dict.fromkeys(need for one in cases for need in one.needs):
        with contextlib.suppress(Exception):  # each test that needs it fails or is skipped
            prepare()


def has_room(one, running, jobs):
    """Beside the cases in `running`. `jobs`: the most labs at a time, or None for as many as the machine has room for."""
    if not running:
        return True
    most_hosts = min(HOSTS_PER_CORE * len(os.sched_getaffinity(0)), MOST_HOSTS)
    return not one.alone and (len(running) < jobs if jobs else sum(max(other.hosts, 2) for other in (one, *running)) <= most_hosts)


def outcomes(cases, jobs, long, seed, starting=lambda one: None):
    """Yields (case, Outcome) as they end. The slow ones come first and those that run alone last, so that no core waits for them."""
    prepare_all(cases)
    forks = multiprocessing.get_context("fork")
    waiting = collections.deque(sorted(cases, key=lambda one: (one.alone, -one.seconds)))
    running = {}
    try:
        while waiting or running:
            while waiting and has_room(waiting[0], [other for other, _ in running.values()], jobs):
                one = waiting.popleft()
                starting(one)
                hear, answer = forks.Pipe(duplex=False)
                process = forks.Process(target=attempt, args=(one, long, seed, answer))
                process.start()
                answer.close()
                running[hear] = (one, process)
            for hear in multiprocessing.connection.wait(running):
                one, process = running[hear]
                try:
                    outcome = hear.recv()
                except EOFError:
                    outcome = None
                process.join()
                del running[hear]
                yield one, outcome or Outcome("FAILED", f"its process ended with {process.exitcode}", "", 0)
    finally:
        for _, process in running.values():
            process.terminate()
        for _, process in running.values():
            process.join()


def choose_versions(engine, client):
    """Through the environment, so that labs in child processes use them too."""
    for variable, value in (("KITH_LAB_ENGINE", engine), ("KITH_LAB_CLIENT", client)):
        if value:
            os.environ[variable] = value
    daemon, program = versions.default_engine(), versions.default_client()
    store = " with the containerd image store" * daemon.containerd_store + " with nftables" * daemon.nftables
    print(f"default engine {daemon.version}{store}, client {versions.version_of(program)}", flush=True)
    for reason in versions.fallbacks:
        print(f"skipped {reason}", flush=True)


@contextlib.contextmanager
def copy_of_the_binary():
    """Through the environment, all labs run it. The build can then be linked again while they do."""
    for old in COPIES.glob("*"):
        if not os.path.exists(f"/proc/{old.name}"):  # its runner was killed
            shutil.rmtree(old, ignore_errors=True)
    folder = COPIES / str(os.getpid())
    folder.mkdir(parents=True, exist_ok=True)
    try:
        os.environ["KITH_BINARY"] = str(shutil.copy(kith_binary(), folder / "kith"))
        yield folder / "kith"
    finally:
        shutil.rmtree(folder)


def passes_of(cases, binary, long):
    shared = (passes.of_kith(binary), passes.of_tree(*SHARED_INPUTS), versions.default_engine(), versions.default_client(),
              os.environ.get("KITH_SEED"), long)
    return {one: passes.Pass("lab", one.full_name, one.lab.get("lean"), passes.of_file(file_of(one)), shared) for one in cases}


def run_all(cases, asked, seed, record):
    """Prints each outcome and the totals. Returns the exit status."""
    earlier = [one for one in cases if asked.resume and record[one].count()]
    counts = collections.Counter(ok=len(earlier), skipped=len(versions.fallbacks))
    failed = {}
    left = [one for one in cases if one not in earlier] * asked.repeat
    with contextlib.closing(outcomes(left, asked.jobs, asked.long, seed, lambda one: record[one].forget())) as ended:
        for one, (verdict, why, said, seconds) in ended:
            counts[verdict] += 1
            if verdict == "skipped":
                print(f"skipped {one.full_name}: {why}", flush=True)
                continue
            if why:
                failed[one] = f"{one.full_name}: {why.rstrip().splitlines()[-1]}"
            if one in failed:  # also in another of its repeats
                record[one].forget()
            else:
                record[one].note()
            print(f"{said}{verdict:7} {one.full_name:64} {seconds:6.1f} s", flush=True)
            if why:
                print("        " + why.rstrip().replace("\n", "\n        "), flush=True)
    # Again, where nobody has to look for it.
    for line in failed.values():
        print(f"FAILED  {line}")
    if earlier:
        print(f"{len(earlier)} passed in an earlier run")
    print(f"{counts['ok']} passed, {counts['FAILED']} failed, {counts['skipped']} skipped")
    # A run in which nothing passed has shown nothing. Only the other engines are optional as a whole.
    return 1 if failed or not (counts["ok"] or asked.other_engines) else 0


def positive(text):
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"'{text}' is no number from 1 up")
    return int(text)


def main():
    parser = argparse.ArgumentParser(description="Runs the lab's tests.")
    parser.add_argument("parts", nargs="*", metavar="PART", help="only tests with this in their name")
    selection = parser.add_mutually_exclusive_group()
    selection.add_argument("--quick", action="store_true", help="a few tests of each area (selections.py)")
    selection.add_argument("--part", choices=areas.PARTS, metavar="NAME", help=f"a part of the full tier: {', '.join(areas.PARTS)}")
    selection.add_argument("--other-engines", action="store_true", help=f"a selection on engines {', '.join(selections.OTHER_ENGINES)}")
    parser.add_argument("--changed", metavar="COMMIT", help="with --quick: also the areas that have changed since then (areas.py)")
    parser.add_argument("--resume", action="store_true", help="leave out the tests that have passed with the same binary and files")
    parser.add_argument("--long", action="store_true", help="the long tests too, and the others at length")
    parser.add_argument("--list", action="store_true", help="name them and end")
    parser.add_argument("--repeat", type=positive, default=1, metavar="N", help="each N times")
    parser.add_argument("--jobs", type=positive, metavar="N",
                        help=f"labs at a time; default: up to {HOSTS_PER_CORE} hosts for each core, and {MOST_HOSTS} at most")
    parser.add_argument("--engine", choices=versions.ENGINES, help=f"default: KITH_LAB_ENGINE, or {versions.DEFAULT_ENGINE}")
    parser.add_argument("--client", choices=versions.CLIENTS, help=f"default: KITH_LAB_CLIENT, or {versions.DEFAULT_CLIENT}")
    asked = parser.parse_intermixed_args()
    if asked.other_engines and asked.engine:
        parser.error("--other-engines chooses the engines itself; drop --engine")
    if asked.changed and not asked.quick:
        parser.error("--changed needs --quick")
    cases = find()
    try:
        cases = select(cases, asked)
    except LookupError as error:
        parser.error(f"{error}; --list names them, with --long the long ones too")
    if asked.list:
        for one in cases:
            print(f"{one.full_name:60} {one.hosts} hosts{'  long' if one.long else ''}{'  alone' if one.alone else ''}")
        return 0
    end_in_order_on_signals()
    seed = int(os.environ.get("KITH_SEED", random.SystemRandom().randrange(2**32)))
    print(f"KITH_SEED={seed}", flush=True)
    choose_versions(asked.engine, asked.client)
    with copy_of_the_binary() as binary:
        return run_all(cases, asked, seed, passes_of(cases, binary, asked.long))


if __name__ == "__main__":
    sys.exit(main())
