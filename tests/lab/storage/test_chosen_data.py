"""A service stays on the data that a user has chosen, and the history says what each move has left."""

import json
from collections.abc import Callable

from agents import conflicts
from cases import case, wait_known
from host import Host
from lab import Lab
from polling import wait_for
from service_data import reads, remove, waits, with_mount

ANONYMOUS = "type=volume"


def write(host: Host, service: str, text: str) -> None:
    container, = wait_for(lambda: host.engine.containers(service), 60, f"{service} runs on {host.name}", every=0.3)
    host.docker("exec", container["Id"], "sh", "-c", f"echo {text} > /data/rows; sync /data/rows")


def start_on(home: Host, mounts: dict[str, str]) -> None:
    """Returns once the other host knows that each service has written on `home`."""
    other, = home.lab.others(home.name)
    home.kith_docker("node", "update", "--availability", "pause", other.name)
    for name, mount in mounts.items():
        with_mount(home, name, mount)
    for name in mounts:
        write(home, name, "years")
    home.kith_docker("node", "update", "--availability", "active", other.name)
    wait_for(lambda: {one["name"]: one["survival"] for one in other.kith.get("/kith/v1/health")} == dict.fromkeys(mounts, "no"),
             60, "the other host knows of the writes", every=0.5)


def entries_of(host: Host, service: str) -> list[dict]:
    return [entry for entry in json.loads(host.cli("history", "--format", "json")) if service in [one["name"] for one in entry["outages"]]]


def await_entry(host: Host, service: str) -> tuple[dict, str]:
    """The service's only entry, and its loss."""
    def over() -> list[dict]:
        return [entry for entry in entries_of(host, service) if entry["ended_ms"]]

    entry, = wait_for(over, 40, f"the history has {service}", every=1)
    outage, = [one for one in entry["outages"] if one["name"] == service]
    return entry, outage["loss"]


@case(hosts=2, seconds=400)
def the_target_of_a_move_without_copy_wins_when_the_old_host_returns(lab: Lab) -> None:
    old, new = lab
    start_on(old, {"agent": ANONYMOUS, "named": "source=named", "cable": ANONYMOUS})

    def rebuild(names: tuple[str, ...], part: Callable[[], object], rejoin: Callable[[], object]) -> None:
        part()
        wait_for(lambda: len(new.ready_nodes()) == 1, 60, "the old host counts as down", every=0.3)
        for name in names:
            new.cli("move", "--no-copy", "--yes", f"{name}.1", new.name, timeout=60)
            write(new, name, "rebuilt")
        assert all(old.engine.running(name) for name in names)
        rejoin()
        for name in names:
            wait_for(lambda: len(old.engine.containers(name) + new.engine.containers(name)) == 1, 60, f"{name} runs once", every=0.3)
            assert reads(lab, name) == (new.name, "rebuilt")

    rebuild(("agent", "named"), lambda: old.stop_agent(timeout=60), lambda: old.start_agent(timeout=60))
    rebuild(("cable",), lambda: lab.cut(old.name), lab.heal_all)
    remove(lab, "named")
    with_mount(new, "named", "source=named")
    assert reads(lab, "named") == (new.name, "rebuilt")


@case(hosts=2, patient=True, seconds=400)
def the_history_tells_a_move_without_copy_from_one_that_kith_makes(lab: Lab) -> None:
    old, new = lab
    start_on(old, {"named": "source=named"} | dict.fromkeys(("left", "ruled", "stopped", "drained"), ANONYMOUS))
    for name in ("left", "named"):
        unasked = old.cli("move", "--no-copy", f"{name}.1", new.name, check=False)
        assert unasked.returncode == 1 and "h1 has the newest data" in unasked.stdout and "--yes" in unasked.stderr, unasked
        assert reads(lab, name) == (old.name, "years")
        old.cli("move", "--no-copy", "--yes", f"{name}.1", new.name, timeout=60)
    for name in ("left", "named"):
        entry, loss = await_entry(new, name)
        assert (entry["action"], entry["host"], loss) == ("move", old.name, "unknown"), entry

    def update(name: str, *options: str) -> None:
        new.kith_docker("service", "update", "-d", "--no-resolve-image", *options, name)

    constraint = f"node.hostname=={new.name}"
    update("ruled", "--constraint-add", constraint, "--env-add", "VERSION=2")
    update("stopped", "--replicas", "0")
    entry, loss = await_entry(new, "ruled")
    assert (entry["action"], entry["planned"], loss) == (None, True, "none"), entry
    assert reads(lab, "ruled") == (new.name, "years")

    wait_for(lambda: not old.engine.containers("stopped"), 30, "it has stopped", every=0.3)
    update("stopped", "--replicas", "1", "--constraint-add", constraint)
    waits(new, "stopped", "remove that constraint until the service runs, and add it again")
    update("stopped", "--constraint-rm", constraint)
    wait_known(lab, "stopped", 60)
    update("stopped", "--constraint-add", constraint)
    assert reads(lab, "stopped", hosts=[new]) == (new.name, "years")

    new.kith_docker("node", "update", "--availability", "drain", old.name)
    entry, loss = await_entry(new, "drained")
    assert (entry["action"], loss) == ("drain", "none"), entry


@case(hosts=3, agents=False, patient=True, seconds=300)
def a_service_that_lost_to_a_namesake_is_restored_on_its_anonymous_volume(lab: Lab) -> None:
    first, second, lone = lab
    lab.cut(lone.name)
    lab.start_agents([first, second], timeout=90)
    lone.start_agent(timeout=60)
    with_mount(first, "db", ANONYMOUS, "--constraint", f"node.hostname=={first.name}")
    with_mount(lone, "db", ANONYMOUS)
    for host in (first, lone):
        write(host, "db", host.name)
    lab.heal_all()
    wait_for(lambda: not lone.engine.containers("db", running=False), 90, "the cluster's service has won", every=0.5)
    # With other load, nothing but its volume brings it back to that host.
    for name in ("one", "two"):
        with_mount(first, name, ANONYMOUS, "--constraint", f"node.hostname=={lone.name}")
        write(lone, name, name)
    first.cli("conflicts", "restore", wait_for(lambda: conflicts(first).get("service/db"), 30, "the conflict is listed", every=0.5))
    wait_for(lambda: lone.engine.running("db") and not first.engine.running("db"), 60, "it runs on its host again", every=0.5)
    assert reads(lab, "db") == (lone.name, lone.name)
