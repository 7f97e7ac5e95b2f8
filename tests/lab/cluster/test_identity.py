"""A data_dir that comes from another cluster, or from another machine."""

import base64
import os
import shutil

import suggestions
from bare_host import attempt, shell, strip
from cases import case, create
from installation import refused
from lab import wait_for
from traffic import ask_once

EX_CONFIG = 78
DATA = ("--mount", "src=db,dst=/data")


def warnings(host):
    return "\n".join(host.kith.get("/kith/v1/status")["warnings"])


def warned(host, words):
    return wait_for(lambda: words in (text := warnings(host)) and text, 60, f"{host.name} warns: {words}", every=0.3)


def names(host):
    """The state of each container of db."""
    return {one["Names"][0][1:]: one["State"] for one in host.engine.get("/containers/json?all=1") if one["Names"][0].startswith("/db.")}


def in_volume(host, script):
    return host.docker("run", "--rm", "--network", "none", "-v", "db:/data", host.lab.image, "sh", "-c", script)


def copy_data_dir(source, target):
    shutil.copytree(source.data_dir, target.data_dir, ignore=shutil.ignore_patterns("*.sock", "guard.*"), dirs_exist_ok=True)


def pin_db(host):
    in_volume(host, "echo kept > /data/f")
    create(host, "db", 1, options=DATA)
    wait_for(lambda: host.engine.running("db"), 60, "db runs")
    wait_for(lambda: "storing storage/" in host.log().partition("db.1 starting")[2], 60, "the host records that db has used its volume")


@case(hosts=2, agents=False, patient=True, seconds=200)
def a_host_of_another_cluster_is_refused_until_it_is_reset(lab):
    real, spare = lab
    real.start_agent(timeout=60)
    pin_db(real)
    before = names(real)
    spare.start_agent(timeout=60, join=[], key=base64.b64encode(os.urandom(32)).decode())
    pin_db(spare)
    trial, = names(spare)
    create(spare, "site", 1, "/lab/web", options=("-p", "8080:80"))
    wait_for(lambda: ask_once(real, spare.address, 8080), 60, "the trial answers")
    spare.stop_agent()

    spare.start_agent(timeout=60, key=lab.key)
    advice = warned(spare, "holds the state of another cluster")
    warned(real, "Run `kith reset` there")
    assert list(real.nodes()) == ["h1"]
    wait_for(lambda: "kith reset" in spare.log(), 10, "the log has it too")
    mistake = suggestions.attempt(real, f"kith reset --config {real.config_path}")
    assert mistake.status == 1 and "--force" in mistake.output, mistake

    assert "Its volumes stay" in suggestions.follow(spare, advice, "kith reset")
    assert spare.agent.wait(30) == 0
    spare.start_agent(timeout=60)
    wait_for(lambda: len(real.workers()) == len(spare.workers()) == 2, 60, "it has joined")
    create(real, "web", 2, "/lab/web", options=("-p", "8080:80"))
    wait_for(lambda: spare.engine.running("web"), 60, "it runs this cluster's tasks")
    wait_for(lambda: ask_once(real, spare.address, 8080), 60, "its published port answers")
    assert "Exited" in spare.docker("ps", "-a", "--filter", "name=site", "--format", "{{.Status}}")
    assert names(spare)[f"{trial}.before-reset"] == "running" and names(real) == before
    assert in_volume(spare, "cat /data/f") == "kept\n"


@case(hosts=3, agents=False, patient=True, seconds=200)
def a_clone_yields_to_an_original_that_restarts_and_becomes_a_new_host(lab):
    other, original, clone = lab
    lab.start_agents([other, original], timeout=60)
    pin_db(original)
    (name, _), = before = names(original).items()
    original.stop_agent()
    copy_data_dir(original, clone)
    in_volume(clone, "echo copied > /data/f")
    labels = original.engine.get(f"/containers/{name}/json")["Config"]["Labels"]
    clone.docker("run", "-d", "--name", name, "--network", "none", "--stop-timeout", "1", "-v", "db:/data",
                 *(f"--label={key}={value}" for key, value in labels.items()), lab.image)

    clone.start_agent(timeout=60, node={"name": "h2", "address": clone.address})
    assert "until you say which of the two counts" in warned(clone, "comes from another machine")
    original.start_agent(timeout=60)
    assert clone.agent.wait(60) == EX_CONFIG and original.agent.poll() is None
    assert names(clone) == {name: "exited"} and names(original).items() == before
    warned(original, f"a copy of that host has started at {clone.address}")

    suggestions.follow(clone, clone.log().splitlines()[-1], "kith reset")
    clone.start_agent(timeout=60)
    wait_for(lambda: len(other.workers()) == 3, 60, "it has joined")
    assert len(other.nodes()) == 3, "under the original's name it would inherit db"
    assert names(clone) == {f"{name}.before-reset": "exited"} and names(original).items() == before
    assert in_volume(clone, "cat /data/f") == "copied\n" and "two agents" not in warnings(original)


@case(hosts=2, agents=False, patient=True, seconds=200)
def a_clone_with_a_name_of_its_own_keeps_it(lab):
    original, clone = lab
    lab.start_agents([original], timeout=60)
    original.stop_agent()
    copy_data_dir(original, clone)
    original.start_agent(timeout=60)
    clone.start_agent(wait=False)
    assert clone.agent.wait(60) == EX_CONFIG and "this host is a copy of h1" in clone.log()
    assert "is still h1" in suggestions.follow(clone, clone.log().splitlines()[-1], "kith reset")
    clone.start_agent(timeout=60)
    wait_for(lambda: len(original.workers()) == 2, 60, "it has joined")
    assert sorted(original.nodes()) == ["h1", "h2"]


@case(hosts=2, agents=False, patient=True, seconds=200)
def a_host_that_is_restored_on_another_machine_takes_its_place(lab):
    original, restored = lab
    original.start_agent(timeout=60)
    pin_db(original)
    identity = original.kith.get("/info")["Swarm"]["NodeID"]
    original.stop_agent()
    copy_data_dir(original, restored)
    in_volume(restored, "echo kept > /data/f")
    restored.start_agent(timeout=60)
    wait_for(lambda: restored.engine.running("db"), 90, "db runs there, without a command", every=0.5)
    assert restored.kith.get("/info")["Swarm"]["NodeID"] == identity

    original.start_agent(wait=False)
    assert original.agent.wait(60) == EX_CONFIG and list(names(original).values()) == ["exited"]
    assert restored.engine.running("db") == 1
    restored.stop_agent()
    suggestions.follow(original, original.log().splitlines()[-1], "kith confirm")
    original.start_agent(timeout=60)
    wait_for(lambda: original.engine.running("db"), 60, "db runs on the original again")


@case(hosts=2, agents=False, systemd=True, seconds=400)
def the_install_tells_a_missed_rotation_from_another_cluster(lab):
    first, host = lab
    lab.each(strip)
    join = "./kith install --join -"

    def trial():
        shell(host, "./kith install")
        create(host, "experiment", 0)

    def has_joined_empty():
        wait_for(lambda: len(first.workers()) == len(host.workers()) == 2, 60, "it has joined")
        assert first.services() == host.services() == ["web"]

    shell(first, "./kith install")
    create(first, "web", 0)
    trial()
    refused(host, join, "`kith install --join - --reset`", shell(first, "kith invite"))
    assert "It has joined" in shell(host, f"{join} --reset", shell(first, "kith invite"))
    has_joined_empty()

    identity = host.kith.get("/info")["Swarm"]["NodeID"]
    host.systemctl("stop", "kith")
    wait_for(lambda: first.nodes()["h2"] == "down", 60, "h2 is down")
    old = first.kith.get("/kith/v1/keys")[0]["id"]
    first.cli("key", "rotate")
    wait_for(lambda: first.cli("key", "rm", "--force", old), 60, "the old key is gone", every=0.5)
    assert "It has joined" in shell(host, join, shell(first, "kith invite"))
    assert host.kith.get("/info")["Swarm"]["NodeID"] == identity

    # Another trial, and then the cluster's file.
    shell(host, "kith leave --clean; kith uninstall; mv /etc/kith/kith.yaml real.yaml")
    wait_for(lambda: first.cli("node", "rm", "h2"), 60, "h2 is removed", every=0.5)
    trial()
    edited = attempt(host, "cp real.yaml /etc/kith/kith.yaml; ./kith install")
    assert edited.returncode == 1 and "holds the state of another cluster" in edited.stderr, edited
    assert "The agent has started" in suggestions.follow(host, edited.stderr, "kith reset")
    has_joined_empty()
