#!/usr/bin/env python3
"""Runs the lab's tests, each in a lab and a process of its own. They mostly wait, so two run for each core, four at most.

    tests/lab/runner.py [--quick | --other-engines] [--engine VERSION] [--client VERSION]
                        [--long] [--list] [--repeat N] [--jobs N] [PART OF A NAME...]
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
import signal
import sys
import time
import traceback
from pathlib import Path

import selections
import versions
from cases import Case, Skip
from downloads import Unavailable
from host import REPO
from lab import HERE, Lab, end_in_order_on_signals, image_tar

LOGS = os.path.join(REPO, "build", "logs", "lab")
MOST_JOBS = 4  # the kernel's neighbour table and root's inotify instances are shared by all labs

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


def select(cases, asked):
    cases = [one for one in cases if asked.long or not one.long]
    if asked.quick:
        cases = matching(cases, selections.QUICK)
    if asked.other_engines:
        cases = [one.on_engine(engine) for engine, parts in selections.OTHER_ENGINES.items() for one in matching(cases, parts)]
    return matching(cases, asked.parts) if asked.parts else cases


def run(one, long):
    """None if it passed, else what was wrong."""
    for prepare in one.needs:
        prepare()
    lab = Lab(one.hosts, **one.lab)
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


def outcomes(cases, jobs, long, seed):
    """Yields (case, Outcome) as they end. Those that run alone come last, so that no core waits for them."""
    prepare_all(cases)
    forks = multiprocessing.get_context("fork")
    waiting = collections.deque(sorted(cases, key=lambda one: one.alone))
    running = {}
    try:
        while waiting or running:
            while waiting and len(running) < (1 if waiting[0].alone else jobs):
                one = waiting.popleft()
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
    store = " with the containerd image store" if daemon.containerd_store else ""
    print(f"default engine {daemon.version}{store}, client {versions.version_of(program)}", flush=True)
    for reason in versions.fallbacks:
        print(f"skipped {reason}", flush=True)


def positive(text):
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"'{text}' is no number from 1 up")
    return int(text)


def main():
    parser = argparse.ArgumentParser(description="Runs the lab's tests.")
    parser.add_argument("parts", nargs="*", metavar="PART", help="only tests with this in their name")
    selection = parser.add_mutually_exclusive_group()
    selection.add_argument("--quick", action="store_true", help="a selection that touches every feature (selections.py)")
    selection.add_argument("--other-engines", action="store_true", help=f"a selection on engines {', '.join(selections.OTHER_ENGINES)}")
    parser.add_argument("--long", action="store_true", help="the long tests too, and the others at length")
    parser.add_argument("--list", action="store_true", help="name them and end")
    parser.add_argument("--repeat", type=positive, default=1, metavar="N", help="each N times")
    parser.add_argument("--jobs", type=positive, default=min(2 * len(os.sched_getaffinity(0)), MOST_JOBS), metavar="N",
                        help="labs at a time (%(default)s)")
    parser.add_argument("--engine", choices=versions.ENGINES, help=f"default: KITH_LAB_ENGINE, or {versions.DEFAULT_ENGINE}")
    parser.add_argument("--client", choices=versions.CLIENTS, help=f"default: KITH_LAB_CLIENT, or {versions.DEFAULT_CLIENT}")
    asked = parser.parse_intermixed_args()
    if asked.other_engines and asked.engine:
        parser.error("--other-engines chooses the engines itself; drop --engine")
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
    counts = collections.Counter(skipped=len(versions.fallbacks))
    failed = []
    with contextlib.closing(outcomes(cases * asked.repeat, asked.jobs, asked.long, seed)) as ended:
        for one, (verdict, why, said, seconds) in ended:
            counts[verdict] += 1
            if verdict == "skipped":
                print(f"skipped {one.full_name}: {why}", flush=True)
                continue
            print(f"{said}{verdict:7} {one.full_name:64} {seconds:6.1f} s", flush=True)
            if why:
                failed.append(f"{one.full_name}: {why.rstrip().splitlines()[-1]}")
                print("        " + why.rstrip().replace("\n", "\n        "), flush=True)
    # Again, where nobody has to look for it.
    for line in failed:
        print(f"FAILED  {line}")
    print(f"{counts['ok']} passed, {len(failed)} failed, {counts['skipped']} skipped")
    # A run in which nothing passed has shown nothing. Only the other engines are optional as a whole.
    return 1 if failed or not (counts["ok"] or asked.other_engines) else 0


if __name__ == "__main__":
    sys.exit(main())
