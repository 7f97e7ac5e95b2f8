"""`kith history` against what a client on the LAN measures."""

import json
import threading
import time
from typing import Any

import bare_host
import versions
from cases import case, create
from homelab import Homelab, site
from host import Host
from lab import Lab
from polling import wait_for

# So many that their starts wait for each other.
PORTS = {f"site{number}": 8001 + number for number in range(8)}


class Client:
    """Requests one site without a pause, and notes each gap of more than a second between two answers."""

    def __init__(self, home: Homelab, port: int) -> None:
        self.gaps: list[float] = []
        self.done = threading.Event()
        threading.Thread(target=self._ask, args=(home, port), daemon=True).start()

    def _ask(self, home: Homelab, port: int) -> None:
        last = time.monotonic()
        while not self.done.wait(0.1):
            try:
                if "ok" not in home.get(port):
                    continue
            except OSError:
                continue
            if time.monotonic() - last > 1:
                self.gaps.append(time.monotonic() - last)
            last = time.monotonic()


def history(host: Host) -> list[dict[str, Any]]:
    return list(json.loads(host.cli("history", "--format", "json")))


def outages(incident: dict[str, Any]) -> dict[str, Any]:
    """Those that are over."""
    return {one["name"]: one for one in incident["outages"] if one["down_ms"] is not None}


@case(agents=False, needs=(versions.compose,), seconds=600)
def the_history_has_the_outages_that_a_client_measures(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc, pi = lab
    for name, port in PORTS.items():
        home.up(name, {"app": site(port)})
    home.protect("--return-after 10s")
    home.wait_protected(nas)
    assert "No incident" in pi.cli("history")
    clients = {name: Client(home, port) for name, port in PORTS.items()}

    def compare(cause: str, host: Host) -> None:
        def recorded() -> dict[str, Any] | None:
            found = [outages(one) for one in history(host) if one["cause"] == cause]
            return found[0] if found and found[0].keys() == PORTS.keys() else None

        wait_for(lambda: recorded() and all(client.gaps for client in clients.values()), 180, f"the outages of {cause}", every=1)
        for name, client in clients.items():
            def agree(name: str = name, measured: float = max(client.gaps)) -> bool:
                outage = (recorded() or {})[name]
                assert outage["ran_on"] == host.name and abs(outage["down_ms"] / 1000 - measured) < 2, (outage, measured)
                print(f"{cause}: {name} was down for {measured:.1f} s, and the history says {outage['down_ms']} ms")
                return True

            wait_for(agree, 15, f"the history agrees with the client of {name}", every=1)
            client.gaps.clear()

    try:
        home.cut_power(nas)
        compare("host_down", nuc)
        home.boot(nas)
        compare("move", nas)
    finally:
        for client in clients.values():
            client.done.set()

    def settled() -> list[dict[str, Any]]:
        first, *others = (history(host) for host in lab)
        assert others == [first, first] and all(one["ended_ms"] for one in first), (first, others)
        return first

    before = wait_for(settled, 30, "all hosts have the same history", every=1)
    assert [(one["host"], one["cause"], one["planned"]) for one in before] == [("h2", "move", True), ("h1", "host_down", False)], before
    assert before[0]["action"] == "way_home" and before[0]["summary"].startswith("The way home took"), before
    assert all((one["loss"], one["lost_ms"]) == ("none", None) for one in before[0]["outages"]), before
    assert all(one["loss"] == "at_most" for one in before[1]["outages"]), before
    assert max(one["lost_ms"] for one in before[1]["outages"]) == pi.kith.get("/kith/v1/hosts/projects")[0]["last_failover"]["lost_ms"]
    assert "h1 went down; site0 and 7 others were down for up to" in pi.cli("history")

    for host in lab:
        host.kill_agent()
    pi.start_agent(engine={"docker": "none"}, timeout=60)
    assert [one["cause"] for one in history(pi)] == ["move", "host_down"] and outages(history(pi)[1]).keys() == PORTS.keys()


@case(systemd=True, agents=False, disk_mb=500, needs=(versions.compose,), seconds=600)
def the_history_tells_a_stopped_agent_from_a_power_cut_of_all_hosts(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc, pi = lab
    home.up("blog", {"app": site(8001)})
    home.protect()
    home.wait_protected(nas)

    def wait_causes(*expected: tuple[str, str]) -> None:
        def agreed() -> bool:
            for host in lab:
                found = history(host)
                assert [(one["host"], one["cause"]) for one in found if one["ended_ms"]] == list(expected), (host.name, found)
            return True

        wait_for(agreed, 90, f"the history has {expected}", every=1)

    nas.systemctl("stop", "kith")
    wait_for(lambda: any(one["ran_on"] == nuc.name for incident in history(pi) for one in incident["outages"]), 90, "nuc runs the blog")
    nas.systemctl("start", "kith")
    wait_causes((nas.name, "agent_down"))

    lab.each(lambda host: host.drive.sync())
    lab.each(lambda host: host.power_off())
    lab.each(home.boot)
    wait_causes(("", "all_down"), (nas.name, "agent_down"))
    wait_for(lambda: "h1, h2 and h3 started again" in pi.cli("history"), 30, "the history names all hosts")
    assert wait_for(lambda: outages(history(pi)[0]).get("blog"), 60, "the power cut has the blog's outage")["at_least"]

    bare_host.shut_down(pi)
    wait_for(lambda: history(nas)[0]["host"] == pi.name, 30, "the history has the witness's shutdown")
    assert history(nas)[0]["cause"] == "reboot", history(nas)


@case(systemd=True, agents=False, disk_mb=500, needs=(versions.compose,), seconds=600)
def the_history_has_a_lost_majority_and_a_host_that_stays_off_after_a_power_cut_of_all(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc, pi = lab
    home.up("blog", {"app": site(8001)})
    home.protect()
    home.wait_protected(nas)

    def outage_of(*hosts: Host) -> dict[str, Any] | None:
        found = [outages(one) for one in history(pi) if one["host"] in [host.name for host in hosts]]
        return next((one["blog"] for one in found if "blog" in one), None)

    for host in (nuc, pi):
        host.drive.sync()
        host.power_off()
    wait_for(lambda: "blog is still down" in nas.cli("history"), 60, "the blog stops without a majority", every=1)
    for host in (nuc, pi):
        home.boot(host)
    stopped = wait_for(lambda: outage_of(nuc, pi), 90, "the blog runs again", every=1)
    assert (stopped["ran_on"], stopped["at_least"], stopped["loss"]) == (nas.name, False, "none"), stopped
    home.wait_protected(nas)

    lab.each(lambda host: host.drive.sync())
    lab.each(lambda host: host.power_off())
    cut = time.time()
    for host in (nuc, pi):
        home.boot(host)
    taken = wait_for(lambda: outage_of(nas), 180, "nuc takes the blog over", every=1)
    assert taken["ran_on"] == nuc.name and taken["at_least"] and 10 < taken["down_ms"] / 1000 < time.time() - cut, taken
    assert " or longer and came back on h2, and it is unknown whether writes were lost" in pi.cli("history")


@case(agents=False, needs=(versions.compose,), seconds=600)
def the_history_names_a_drill_a_move_and_a_drain(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc, pi = lab
    home.up("blog", {"app": site(8001)})
    home.protect("--stay")
    home.wait_protected(nas)

    def wait_actions(*expected: tuple[str, list[str]]) -> None:
        def named() -> bool:
            found = history(pi)[::-1]
            assert [(one["action"], [outage["ran_on"] for outage in one["outages"]]) for one in found] == list(expected), found
            assert all(one["cause"] == "move" and outage["loss"] == "none" for one in found for outage in one["outages"]), found
            return True

        wait_for(named, 90, f"the history has {expected}", every=1)

    drill, move = ("drill", [nuc.name, nas.name]), ("move", [nuc.name])
    home.run(nas, "kith drill")
    wait_actions(drill)
    home.run(nas, f"kith move --all {nuc.name}")
    wait_actions(drill, move)
    home.wait_protected(nuc)
    nuc.kith_docker("node", "update", "--availability", "drain", nuc.name)
    wait_actions(drill, move, ("drain", [nas.name]))
    assert [line.split()[-1] for line in pi.cli("history").splitlines() if line.split()[:1] == ["blog"]] == ["none"] * 4


@case(hosts=3, seconds=200)
def a_one_shot_service_that_has_completed_is_not_down_with_its_host(lab: Lab) -> None:
    lost, viewer, _ = lab
    pinned = ("--constraint", f"node.hostname=={lost.name}")
    create(viewer, "db", 1, options=(*pinned, "--mount", "source=rows,target=/data"))
    create(viewer, "init", 1, "sleep", "3", options=(*pinned, "--restart-condition", "none", "--mount", "source=seed,target=/data"))
    wait_for(lambda: "Complete" in viewer.kith_docker("service", "ps", "--format", "{{.CurrentState}}", "init"), 60, "it has completed")
    wait_for(lambda: lost.engine.running("db"), 60, "db runs")
    lost.power_off()
    down = wait_for(lambda: [one["name"] for incident in history(viewer) for one in incident["outages"]], 60, "an outage is recorded")
    assert down == ["db"], down
