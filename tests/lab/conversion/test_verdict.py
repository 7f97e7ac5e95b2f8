"""The dry run, status and the drill make the same checks, and the commands that they suggest work as printed."""

import json
import os
import signal

import suggestions
from cases import case
from copies import metric
from folders import put
from lab import wait_for
from notebook import Notebook


def write_project(book, home, services, **top):
    common = {"image": book.lab.image, "command": "/lab/web", "init": True, "restart": "always"}
    put(home, f"{book.folder}/compose.yaml", json.dumps({"services": {name: common | one for name, one in services.items()}, **top}))


def objection(book, host, code, seconds=30):
    def found():
        state = book.state(host)
        texts = [one["text"] for one in state["objections"] if one["code"] == code]
        assert texts and state["protection"] != "protected", state["summary"]
        return texts[0]

    return wait_for(found, seconds, f"{host.name} objects with {code}", every=0.5)


def protected(book, host):
    def found():
        state = book.state(host)
        assert state["protection"] == "protected", state["summary"]
        return True

    wait_for(found, 90, f"{host.name} calls it protected", every=0.5)


def faults(host):
    return {one["code"] for one in host.kith.get("/kith/v1/faults")}


@case(hosts=3, agents=False, patient=True, seconds=500)
def the_dry_run_status_and_the_drill_agree(lab):
    home, standby, witness = lab
    book = Notebook(lab)
    films = f"{os.path.dirname(book.folder)}/old films"
    write_project(book, home, {"web": {"networks": ["proxy"], "ports": [{"target": 80, "published": 8080, "mode": "host"}],
                                       "volumes": ["./data:/data", {"type": "bind", "source": films, "target": "/films"}]}},
                  networks={"proxy": {"external": True}}, **{"x-kith": {"exclude": [films]}})
    put(home, f"{films}/one", "film")
    home.run("sh", "-ec", 'mkdir -p "$0"; mount -t tmpfs none "$0"', f"{book.folder}/data/inner")
    home.docker("network", "create", "proxy")
    home.docker("run", "-d", "--name", "gate", "--network", "proxy", lab.image)
    standby.docker("run", "-d", "--name", "tool", "-v", f"{book.folder}/data:/data", lab.image)
    standby.docker("run", "-d", "--name", "squatter", "-p", "8080:80", lab.image)

    said = book.run(home, "kith protect --dry-run", 1)
    for reason in ("network proxy with gate", "mounted inside it, at inner", "port 8080/tcp, which a program uses on h2"):
        assert reason in said, said
    for command in ("docker stop tool", "docker network create proxy", f"mkdir -p '{films}'"):
        assert f"`{command}`" in said, said
        suggestions.run(standby, command)
    home.run("umount", f"{book.folder}/data/inner")
    home.docker("kill", "gate")
    standby.docker("kill", "squatter")
    book.run(home, "kith protect --yes")

    for host, container, code in ((home, "gate", "neighbour_stays"), (standby, "squatter", "port_taken")):
        protected(book, witness)
        host.docker("start", container)
        text = objection(book, witness, code)
        assert code in faults(witness) and text in witness.cli("status") and text in witness.cli("doctor", check=False).stdout
        assert text in book.run(home, "kith drill", 1)
        assert "may not survive the loss of a host" in witness.cli("status")
        wait_for(lambda: metric(witness, "kith_service_survives_host_loss") == 0, 15, "the metric agrees", every=1)
        host.docker("kill", container)

    standby.run("rmdir", films)
    assert films in objection(book, witness, "standby_unfit")
    standby.run("mkdir", films)
    protected(book, witness)
    home.docker("run", "-d", "--name", "tool", "-v", f"{book.folder}/data:/data", lab.image)
    assert "could not come back: container tool" in book.run(home, "kith drill", 1)
    home.docker("kill", "tool")

    protected(book, witness)
    standby.dockerd.send_signal(signal.SIGSTOP)
    try:
        wait_for(lambda: book.state(witness)["protection"] != "protected", 30, "silence ends the verdict", every=0.5)
    finally:
        standby.dockerd.send_signal(signal.SIGCONT)
    protected(book, witness)


@case(hosts=3, agents=False, patient=True, seconds=500)
def a_project_is_whole_and_at_home(lab):
    home, standby, witness = lab
    book = Notebook(lab)
    services = {"cache": {}, "web": {"volumes": ["./data:/data"], "ports": ["8080:80"],
                                     "networks": {"default": {"ipv4_address": "172.26.5.254"}}}}

    def serves(host):
        wait_for(lambda: all(host.docker("exec", host.engine.containers("book_cache")[0]["Id"], "wget", "-qO-", f"http://{name}/")
                             for name in ("web", "172.26.5.254", f"{home.address}:8080")), 30, "web answers", every=0.5)

    def warning():
        return wait_for(lambda: [line for line in witness.cli("status").splitlines() if line.startswith("WARNING: book runs on h2")],
                        30, "status warns", every=0.5)[0]

    write_project(book, home, services, networks={"default": {"ipam": {"config": [{"subnet": "172.26.4.0/23"}]}}})
    assert "the fixed address 172.26.5.254" in book.run(home, "kith protect --dry-run", 1)
    write_project(book, home, services, networks={"default": {"ipam": {"config": [{"subnet": "172.26.5.0/24"}]}}})
    book.run(home, "compose up -d")
    book.run(home, "kith protect --yes")
    serves(home)

    home.kith_docker("service", "rm", "book_cache")
    suggestions.follow(home, objection(book, witness, "service_missing"), "kith deploy", book.folder)
    book.wait_protected(home)
    assert "project_away" not in faults(witness)

    for choice, host in (("--stack book h1", home), ("--home", standby)):
        book.run(home, "kith move --stack book h2")
        said = warning()
        assert "project_away" in faults(witness) and "away from its home h1" in witness.cli("doctor", check=False).stdout
        suggestions.follow(witness, said, choice)
        serves(host)
        protected(book, witness)
        assert "project_away" not in faults(witness)


@case(hosts=3, agents=False, patient=True, seconds=400)
def an_overlay_keeps_a_project_in_reach_of_its_proxy(lab):
    """The steps of docs/reference/stacks.md#networks-that-other-projects-use."""
    home, standby, witness = lab
    book = Notebook(lab)
    write_project(book, home, {"web": {"networks": {"proxy": {"aliases": ["${COMPOSE_PROJECT_NAME}"]}}, "volumes": ["/data"]}},
                  networks={"proxy": {"external": True}})
    home.docker("network", "create", "proxy")
    home.run("cp", "-r", book.folder, f"{book.folder}/../gate")
    for name in ("book", "gate"):
        book.run(home, f"compose -f ../{name}/compose.yaml up -d")
    assert "network proxy with gate-web-1" in book.run(home, "kith protect --yes", 1)
    for name in ("book", "gate"):
        book.run(home, f"compose -f ../{name}/compose.yaml stop")
    home.docker("network", "rm", "proxy")
    home.kith_docker("network", "create", "-d", "overlay", "--attachable", "proxy")
    for name in ("book", "gate"):
        suggestions.run(home, "kith protect --yes", f"{book.folder}/../{name}", limit=150)
    book.run(home, "kith move --stack book h2")
    gate = home.engine.containers("gate_web")[0]["Id"]
    wait_for(lambda: home.docker("exec", gate, "wget", "-qO-", "http://book/"), 30, "the proxy reaches it", every=0.5)
    protected(book, witness)
