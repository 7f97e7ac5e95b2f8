"""Programs that were written for a release, against this version."""

import json
import os
import re
import subprocess

import images
import outside
import release
import release_project
import versions
from cases import case, create, wait_each_once
from lab import wait_for
from outside import Ntfy, RestServer
from owner import project_state, wait_protected
from release_project import Diary, DiaryInPlace

ROUTES = ("status", "nodes", "services", "tasks", "containers", "keys", "moves", "conflicts", "removed-nodes", "health",
          "faults", "unattended", "schedules", "projects", "hosts", "operations", "volumes", "alerts", "restores", "snapshots",
          "snapshots/setting", "storage/writers", "explain/web.1", "explain/host-h1_containers.1", "dns/web", "nodes/h2/host")
DOCKER_ROUTES = ("/info", "/version", "/swarm", "/nodes", "/services", "/tasks", "/networks", "/configs", "/secrets")
REPORTS = ("status", "node ls", "service ls", "service ps web", "ps -p mail", "volume ls", "snapshot ls", "alerts ls", "key ls",
           "schedule ls", "conflicts", "explain web.1", "doctor")
# Their keys are data: which counters, events and tasks there are differs between two moments.
OPEN_MAPS = ("counters", "attributes", "Labels")
NEEDS = (versions.compose, outside.programs, lambda: images.archive("restic"))


def shape(value, path):
    """Each key with the type of its value."""
    if isinstance(value, list):
        return {(path, "list")}.union(*(shape(one, f"{path}[]") for one in value))
    if isinstance(value, dict):
        inner = () if path.endswith(OPEN_MAPS) else (shape(one, f"{path}.{key}") for key, one in value.items())
        return {(path, "object")}.union(*inner)
    return {(path, "any" if value is None else "number" if type(value) in (int, float) else type(value).__name__)}


def metrics(host):
    lines = re.findall(r"^(\w+)(?:\{(.*)\})? \S+$", host.kith.raw("GET", "/metrics")[1].decode(), re.M)
    return {(f"{name}{{{label}}}", "metric") for name, labels in lines for label in ["", *re.findall(r'(\w+)="', labels)]}


def command(binary, host, words):
    done = subprocess.run([binary, *words.split()], capture_output=True, text=True, timeout=400, stdin=subprocess.DEVNULL,
                          env=os.environ | {"KITH_SOCKET": host.kith_socket})
    # The changelog has this step: 0.6.0 does not know the new state of a member without Docker.
    faults = len(re.findall(r'^FAULT |"good": false', done.stdout, re.M))
    is_known = words.startswith("doctor") and binary == release.last_binary() and faults == 1 and "is full member" in done.stdout
    assert done.returncode == 0 or is_known, (words, done.stdout, done.stderr)
    return done.stdout


def answers(lab, binary):
    found = set()
    for host in lab.others("h3"):
        for route in (*(f"/kith/v1/{one}" for one in ROUTES), *DOCKER_ROUTES):
            found |= shape(host.kith.get(route), route)
        for words in REPORTS:
            found |= shape(json.loads(command(binary, host, f"{words} --format json")), words)
        events = command(binary, host, "events --since 1h --format json").splitlines()
        found |= shape([json.loads(line) for line in events], "events") | metrics(host)
    return found


def missing(before, after):
    """A value may be null at one moment and not at another."""
    keys = {path for path, _ in after}
    return sorted(path for path, kind in before - after if path not in keys or (kind != "any" and (path, "any") not in after))


def use(lab, binary):
    """What a script does. The commands leave the records that the answers show."""
    home, other, _ = lab
    for host, words, said in ((home, "drill -p diary", "Passed"), (other, "drill -p mail", "Passed"),
                              (home, "snapshot create diary", "Snapshot"), (other, "snapshot create mail", "Snapshot"),
                              (home, "schedule run nightly", ""), (home, "doctor", "ok"), (home, "status", "diary"),
                              (other, "logs -p mail", ""), (other, "restart -p mail", "")):
        wait_for(lambda: all(project_state(viewer, name)["voters_ready"] for viewer in lab for name in ("diary", "mail")), 90, "voters")
        wait_protected(home, "diary")
        wait_protected(other, "mail")
        assert said in command(binary, host, words), words
    wait_protected(other, "mail")


@case(agents=False, patient=True, needs=(release.last_binary, *NEEDS), seconds=1500, **release_project.LAB)
def every_key_and_metric_of_the_last_release_is_there_and_its_command_line_works(lab):
    old = release.last_binary()
    release_project.start_cluster(lab, old)
    home, other, witness = lab
    diary, server = DiaryInPlace(), RestServer(lab)
    diary.protect(home)
    Diary("mail").protect(other, 8081, "none")
    home.kith_docker("network", "create", "-d", "overlay", "app")
    home.kith_docker("secret", "create", "word", "-", text="word")
    create(home, "web", 2, "/lab/web", options=("--network", "app", "-p", "8090:80", "--secret", "word"))
    wait_each_once(lab, "web", 2, 60)
    create(home, "nightly", 1, "true", options=("--restart-condition", "none", "--label", "io.kith.schedule=0 0 29 2 *"))
    diary.snapshot(home, server)
    diary.run(home, f"echo {Ntfy(lab).url('sample')} | kith alerts add phone --format ntfy -")
    use(lab, old)
    before = answers(lab, old)
    assert {("status.projects[].lag_ms", "number"), ("kith_volume_copy_lag_seconds{volume}", "metric")} <= before

    for host in (other, witness, home):
        host.binary = None
        host.start_agent()  # installs the binary
        host.systemctl("restart", "kith", timeout=120)
        wait_for(lambda: host.kith.get("/kith/v1/status")["version"] != release.LAST, 60, "the new agent answers")
    use(lab, old)
    before = {(path.replace("node_states.witness", "node_states.full member"), kind) for path, kind in before}  # as in the changelog
    for binary in (old, home.binary):
        assert (lacking := missing(before, answers(lab, binary))) == [], (binary, lacking)
