"""Agents of the last release move tasks for load at any time, and newer ones only when a host arrives."""

import time

import release
from agents import switch
from cases import case, containers, create, each_once, views_agree, wait_each_once
from polling import wait_for

REPLICAS = {"a": 2, "b": 2, "c": 4, "d": 3}
QUIET_S = 12  # six times the calm that a move waits for


@case(hosts=3, agents=False, needs=(release.fifth_binary,), seconds=400)
def no_task_runs_twice_for_good_or_moves_back_and_forth(lab):
    new, old, other = lab
    upgraded = new.binary
    old.binary = release.fifth_binary()
    lab.start_agents()
    started = set()

    def running():
        found = {one for name in REPLICAS for one in containers(lab, name)}
        started.update(found)
        return found

    def comes_to_rest():
        last, since = None, 0

        def quiet():
            nonlocal last, since
            now = running()
            if now != last or not all(each_once(lab, name, count) for name, count in REPLICAS.items()):
                last, since = now, time.monotonic()
            return time.monotonic() - since > QUIET_S

        wait_for(quiet, 120, "each replica runs once, and none moves", every=0.5)

    for name, count in REPLICAS.items():
        create(new, name, count)
        wait_each_once(lab, name, count, 60)
    for host in (new, old):
        for number in range(2 if host is old else 4):
            create(new, f"on-{host.name}-{number}", 1, options=("--constraint", f"node.hostname=={host.name}"))
    comes_to_rest()
    for host in (old, other):
        lab.cut(host.name)
        wait_for(lambda: all(each_once(lab, name, count, lab.others(host.name)) for name, count in REPLICAS.items()), 60, "all fail over")
        running()
        lab.heal(host.name)
        comes_to_rest()
    assert other.engine.running("c") and other.engine.running("d"), "an upgraded host takes its share beside an old one"
    assert len(started) <= 3 * sum(REPLICAS.values())

    wish = ("service", "update", "-d", "--label-add", "io.kith.prefer=node.hostname==h1", "a")
    refused = new.kith_docker(*wish, check=False)
    assert "placement-wishes" in refused.stderr and old.name in refused.stderr, refused
    before = running()
    switch(old, upgraded)
    wait_for(lambda: views_agree(list(lab)), 30, "the hosts are in sync")
    assert running() == before
    wait_for(lambda: new.kith_docker(*wish, check=False).returncode == 0, 30, "the wish is accepted")
