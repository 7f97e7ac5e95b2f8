"""`kith update --check` with a real registry."""

import json
import os
import re

import versions
from app_versions import APP, build, push, running, stack_file, wait_version
from cases import case
from homelab import Homelab, service, starts
from polling import wait_for
from registry import AT, Registry


def check(host, *names):
    """The exit status, the state of each service or project, and what it printed on standard error."""
    done = host.cli("update", "--check", "--format", "json", *names, check=False, timeout=60)
    return done.returncode, {one["service"] or one["project"]: one["state"] for one in json.loads(done.stdout)}, done.stderr


def check_services(lab):
    host, other = lab
    registry = Registry(lab)
    os.environ["DOCKER_CONFIG"] = host.client_env()["DOCKER_CONFIG"]
    own, steady = f"{AT}/own:1", f"{AT}/steady:1"
    push(other, "1")
    push(other, "steady", steady)
    for image in (APP, steady):
        host.docker("pull", image)
    build(host, "own", own)
    for name, image in (("web", APP), ("worker", APP), ("steady", steady), ("own", own)):
        host.kith_docker("service", "create", "-d", "--no-resolve-image", "--constraint=node.hostname==h1", "--name", name, image)
        lab.wait_running(name, 1, 60)
    host.kith_docker("service", "create", "-d", "--with-registry-auth", "--replicas=0", "--name=pinned", APP)
    states = {"web": "current", "worker": "current", "steady": "current", "own": "build", "pinned": "digest"}
    assert check(host) == (0, states, "")

    push(other, "2")

    def lookups():
        return [registry.count(host, f"/v2/{name} HTTP") for name in ("app/manifests/latest", "steady/manifests/1")]

    asked, image = lookups(), host.docker("images", "-q", APP)
    assert check(other) == (0, states | {"web": "newer", "worker": "newer"}, "")
    for_two, for_one = (now - before for now, before in zip(lookups(), asked))
    assert for_two == for_one > 0
    assert host.docker("images", "-q", APP) == image and running(lab, "web") == ["1"]
    said = host.cli("update", "--check", "web", "steady", "own")
    assert "newer image" in said and "local build" in said and "1 update available, and 1 image up to date" in said, said
    assert "no project or service 'wbe'" in host.cli("update", "--check", "wbe", check=False).stderr
    return host


@case(hosts=2, seconds=240)
def a_check_for_updates_tells_a_moved_tag_from_a_digest_a_build_and_a_refusal(lab):
    host = check_services(lab)
    os.environ["DOCKER_CONFIG"] = lab.dir
    status, states, said = check(host, "web")
    assert (status, states) == (1, {"web": "unknown"}) and APP in said and "no basic auth credentials" in said, said
    host.run("nft", "table inet down { chain out { type filter hook output priority 0; tcp dport 5000 reject with tcp reset; }; }")
    status, states, said = check(host, "web", "own")
    assert (status, states) == (1, {"web": "unknown", "own": "build"}) and "refused" in said, said


@case(hosts=2, seconds=300)
def an_update_rolls_services_and_asks_before_one_with_data(lab):
    host = check_services(lab)
    host.kith_docker("stack", "deploy", "-d", "--with-registry-auth", "-c", stack_file(lab, volumes=["/rows"]), "shop")
    wait_version(lab, "shop_app", "2")
    push(lab[1], "3")
    said = host.cli("update", "--all", timeout=200)
    assert [running(lab, name) for name in ("web", "worker", "shop_app", "own")] == [["3"], ["3"], ["2"], ["own"]], said
    assert "could not undo an update of shop" in said and "steady is up to date" in said, said
    assert host.cli("update", "shop", check=False).returncode == 1 and running(lab, "shop_app") == ["2"]
    host.cli("update", "shop", "--yes", "--watch=1", timeout=200)
    assert running(lab, "shop_app") == ["3"] and check(host, "shop", "web")[1] == {"shop_app": "current", "web": "current"}
    for kind in ("deploy", "update"):
        wait_for(lambda: re.search(f"The {kind} of shop on h.: finished", lab[1].cli("history", "--updates")), 30, "it is listed", every=1)


@case(hosts=2, engine="28-containerd", seconds=240)
def a_check_for_updates_knows_a_build_in_the_containerd_store(lab):
    check_services(lab)


@case(hosts=2, agents=False, needs=(versions.compose,), patient=True, seconds=400)
def a_check_for_updates_follows_a_protected_project_through_a_pull_and_a_move(lab):
    home = Homelab(lab)
    first, second = lab
    Registry(lab, public=True)
    push(first, "1")
    home.up("wiki", {"app": service(image=APP)})
    home.up("notes", {"app": service()})
    home.protect("--stay")
    assert check(second) == (0, {"wiki": "current", "notes": "build"}, "")
    home.run(first, f"kith move --all {second.name} --yes")
    assert check(second, "wiki") == (0, {"wiki": "current"}, "")
    before = starts(second)
    push(first, "2")
    assert check(second, first.name) == (0, {"wiki": "newer", "notes": "build"}, "")
    home.compose("wiki", "pull", second)
    assert check(second, "wiki")[1] == {"wiki": "newer"} and starts(second) == before
    home.compose("wiki", "up -d", second)
    wait_for(lambda: check(first, "wiki")[1] == {"wiki": "current"}, 30, "the update counts", every=1)
