"""The same projects under Docker Compose on one host and under kith on two. compose_rows.py has the table."""

import contextlib
from pathlib import Path

import compose_rows as rows
import versions
from cases import case, down, views_agree
from compose_sides import Compose, Kith, add_clients, prepare
from docker_http import ApiError
from host import REPO, CommandFailed
from lab import wait_for
from registry import AT, Registry

RECOVERY_S = 120


def up(side):
    for project in ("home", "blog", "typo"):
        side.up(project, 1)
    for project in ("clash", "sick"):
        side.up(project, 1, sound=False)
    rows.use(side)


def update(side):
    side.up("typo", 2, sound=False)
    for project in ("home", "blog"):
        side.up(project, 2)


def reboot(side):
    """The registry runs on the hosts, and does not start again. Under kith, the first host is alone for a while."""
    for host in side.hosts:
        host.drive.sync()
    side.lab.cut_power(*side.hosts)
    side.lab.each(lambda host: (host.power_on(), prepare(host)), side.hosts)
    if isinstance(side, Kith):
        first, second = side.hosts
        first.start_agent()
        wait_for(lambda: first.engine.running("home_cache") and "has its anonymous volumes" in first.cli("explain", "home_cache"),
                 120, "the other's replica waits for its data", every=0.5)
        assert first.engine.running("home_cache") == 1
        second.start_agent()
        wait_for(lambda: views_agree(side.hosts), 60, "the hosts meet", every=0.5)


def restart_docker(side):
    for host in side.hosts:
        host.stop_docker(timeout=90)
        host.start_docker()


def outage(side):
    """Under kith it lasts until each host has taken over what it can."""
    for host in side.hosts:
        side.lab.cut(host.name)
    if isinstance(side, Kith):
        first, second = side.hosts
        wait_for(lambda: down(first, second.name) and down(second, first.name), 60, "each host is alone", every=0.5)
        wait_for(lambda: all(host.engine.running("home_cache") == 2 for host in side.hosts), 60, "a service has failed over", every=0.5)
        assert sum(host.engine.running("home_slow") for host in side.hosts) == 1, "it waits for the data in its anonymous volume"
    for host in side.hosts:
        side.lab.heal(host.name)
    if isinstance(side, Kith):
        wait_for(lambda: views_agree(side.hosts) and side.count("home_cache") == "2", 90, "the hosts are one cluster again", every=0.5)


ACTIONS = {rows.UP: up, rows.UPDATE: update, rows.REBOOT: reboot, rows.DOCKER_RESTART: restart_docker, rows.OUTAGE: outage}


def mismatches(side, event, table):
    """[(row, what was seen instead)]"""
    def observe(row):
        try:
            return row.observe(side)
        except (ApiError, CommandFailed, OSError, IndexError, RuntimeError) as error:  # a container is missing, or has just stopped
            return repr(error)

    table = [row for row in table if row.expected(side.name, event) is not None]
    return [(row, seen) for row, seen in zip(table, side.lab.each(observe, table)) if seen != row.expected(side.name, event)]


def compare(side, event):
    wrong = [(row, None) for row in rows.AWAITED]

    def recovered():
        wrong[:] = mismatches(side, event, [row for row, _ in wrong])
        return not wrong

    with contextlib.suppress(AssertionError):
        wait_for(recovered, RECOVERY_S, every=2)
    return [f"{side.name} after {event}: {row.name}: {seen!r} instead of {row.expected(side.name, event)!r}"
            for row, seen in wrong + mismatches(side, event, rows.IMMEDIATE)]


# The results under Compose are those of engine 28. Older ones let the LAN reach containers directly.
@case(names=("solo", "first", "second"), agents=False, engine="28", br_netfilter=True, patient=True, disk_mb=4000, seconds=1200,
      needs=(versions.compose,))
def projects_behave_as_under_compose(lab):
    solo, *cluster = lab
    add_clients(lab)
    lab.each(prepare)
    registry = Registry(lab)
    for image in ("private", "typo"):
        registry.push(solo, f"{AT}/{image}:1")
    lab.each(lambda host: host.write_config(join=[one.address for one in cluster]), cluster)
    lab.start_agents(cluster, timeout=60)
    sides = Compose(solo), Kith(*cluster)
    faults = []
    for event in rows.EVENTS:
        lab.each(rows.before_event, sides)
        lab.each(ACTIONS[event], sides)
        for side in sides:
            faults += compare(side, event)
    assert not faults, "\n".join(faults)


@case(hosts=0, agents=False)
def the_guide_gives_a_reason_for_each_difference(lab):
    section = Path(REPO, "docs/reference/compose.md").read_text().split("## Differences from Docker Compose\n")[1].split("\n## ")[0]
    head, _, *lines = [[cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("|")]
    reasons = {cells[0]: cells[head.index("Reason")] for cells in lines}
    assert all(reasons.values()), reasons
    for row in rows.AWAITED + rows.IMMEDIATE:
        assert row.differs() == (row.guide in reasons), f"{row.name}: the guide has no row {row.guide!r}, or it is no difference"
