"""`kith history` against a client that writes, for faults under which the containers go on running for a while."""

import json
from collections.abc import Callable

import versions
from cases import case
from homelab import Homelab
from lab import Lab
from polling import wait_for
from random_runs.outage_watch import OutageWatch, Site

LAB = {"systemd": True, "agents": False, "disk_mb": 600, "data_disk_mb": 100, "images": ("notes",),
       "needs": (versions.compose,), "seconds": 600}
PORTS = {"single": 8001, "pair": 8002}


def notes(**keys: object) -> dict[str, object]:
    return {"image": "lab/notes:1", "restart": "always", "init": True, "volumes": ["./data:/data"],
            "command": ["sh", "-c", "mkdir -p /data/files; exec nc -ll -p 8000 -e /usr/bin/notes"], **keys}


def compare(lab: Lab, fault: Callable[[], object]) -> None:
    """One project is a single container. In the other, a proxy looks its app up for each request, and a health check has no result yet."""
    home = Homelab(lab)
    nas, _, pi = lab
    home.up("single", {"app": notes(ports=["8001:8000"])})
    home.up("pair", {"app": notes(healthcheck={"test": "true", "interval": "1h"}),
                     "proxy": notes(ports=["8002:8000"], volumes=[], command="nc -ll -p 8000 -e nc app 8000")})
    home.protect()
    home.wait_protected(nas)
    sites = {name: Site(home.floating, port, ("POST /notes/file/visit",)) for name, port in PORTS.items()}
    watch = OutageWatch(lab, lambda: sites, str)

    def are_back() -> bool:
        ends = {one["name"]: (one["began_ms"] + one["down_ms"]) / 1000 for incident in json.loads(pi.cli("history", "--format", "json"))
                for one in incident["outages"] if one["down_ms"]}
        assert all(watch.watched[name].end > ends[name] + 5 for name in PORTS), ends
        return True

    with watch.measuring():
        wait_for(lambda: all(watch.watched[name].end - watch.watched[name].start > 10 for name in PORTS), 60, "both are busy", every=1)
        fault()
        wait_for(are_back, 150, "the history has both outages, and the client has its answers", every=1)
    assert watch.judge(pi)
    assert len(json.loads(pi.cli("history", "--format", "json"))) == 1


def send(lab: Lab, unit: str, signal: str) -> None:
    lab[0].systemctl("kill", "--kill-who=main", f"--signal={signal}", unit)


@case(**LAB)
def a_hung_agent_counts_from_when_its_containers_are_frozen(lab: Lab) -> None:
    compare(lab, lambda: send(lab, "kith", "STOP"))


@case(**LAB)
def a_killed_docker_counts_from_when_each_project_fails(lab: Lab) -> None:
    compare(lab, lambda: send(lab, "docker", "KILL"))
    assert "and no writes were lost" in lab[2].cli("history")


@case(**LAB)
def a_docker_that_restarts_after_a_crash_counts_from_when_each_project_fails(lab: Lab) -> None:
    def crash() -> None:
        send(lab, "docker", "KILL")
        wait_for(lambda: "Docker stopped" in lab[2].cli("history"), 30, "the history has the crash")
        lab[0].systemctl("start", "docker", timeout=120)

    compare(lab, crash)


@case(**LAB)
def a_hung_docker_counts_from_when_each_project_fails(lab: Lab) -> None:
    compare(lab, lambda: send(lab, "docker", "STOP"))


@case(**LAB)
def a_hung_disk_counts_from_when_it_hung(lab: Lab) -> None:
    compare(lab, lambda: lab[0].data_drive.hang())


@case(**LAB)
def a_read_only_disk_counts_from_when_it_failed(lab: Lab) -> None:
    compare(lab, lambda: [drive.turn_read_only() for drive in lab[0].drives])


@case(**LAB)
def a_project_that_fails_its_first_health_check_is_down_until_it_passes_one(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc, pi = lab
    home.up("wiki", {"app": notes(healthcheck={"test": "test -e /tmp/well", "interval": "10s", "retries": 1})})
    nas.docker("exec", "wiki-app-1", "touch", "/tmp/well")
    home.protect()
    home.wait_protected(nas)
    home.cut_power(nas)
    wait_for(lambda: "came back on h2" in pi.cli("history"), 60, "the containers have started", every=0.5)
    wait_for(lambda: "wiki is still down" in pi.cli("history"), 60, "the health check has failed", every=0.5)
    nuc.docker("exec", "wiki-app-1", "touch", "/tmp/well")
    wait_for(lambda: "came back on h2" in pi.cli("history"), 60, "the health check has passed", every=0.5)
    incident, = json.loads(pi.cli("history", "--format", "json"))
    assert incident["outages"][0]["down_ms"] > 20_000, incident
