"""The gate keeps Compose from starting a second instance of a converted project, and refuses nothing else."""

import versions
from cases import case
from folders import own_folders
from homelab import GATE
from lab import wait_for
from project_shell import Terminal, service

REFUSED = "shop_db is a service of kith"
SERVICES = {"db": service("db", volumes=["./data:/data"], network_mode="none"),
            "once": {"image": "lab:1", "command": ["touch", "/once/done"], "volumes": ["./once:/once"], "network_mode": "none"},
            "tool": service("tool", volumes=["./tool:/data"], network_mode="none", profiles=["extras"])}


def convert(lab):
    """A shell in the project's folder on each host."""
    own_folders(lab)
    here, there = (Terminal(host) for host in lab)
    here.write(SERVICES)
    here("compose up -d; kith protect --yes")
    return here, there


def wait_gates(hosts, present):
    for host in hosts:
        wait_for(lambda: host.path(GATE).exists() == present, 30, f"{host.name} has {'a' if present else 'no'} gate")


def starts(sh):
    return sh("cat data/events").count("start db")


@case(hosts=2, patient=True, needs=(versions.compose,), seconds=600)
def compose_up_without_the_agent_starts_no_second_writer(lab):
    home, standby = lab
    here, there = convert(lab)
    marker = standby.path(f"{there.folder}/data")
    wait_gates(lab, True)
    wait_for(lambda: "shop_once" not in home.path(GATE).read_text(), 30, "the service that has exited has no rule")

    for host in lab:
        host.stop_agent()
    assert REFUSED in here("compose up -d db", 1)
    assert REFUSED in here("compose down; ln -s shop ../link; cd ../link; compose -p shop up -d db", 1)
    here("compose run --rm db true; compose up --exit-code-from once once; compose up -d tool; compose exec tool true")
    here("compose --profile extras down; mkdir -p ../other/shop; cp compose.yaml word ../other/shop")
    here("cd ../other/shop; compose up -d db; compose exec db true; compose down")
    assert starts(here) == 2
    assert REFUSED in there("rm data; compose up -d db", 1)
    there("compose down")
    lab.start_agents(list(lab), timeout=60)
    wait_for(marker.is_symlink, 30, "the marker has replaced Docker's empty folder")

    here("kith stop; compose up -d db")
    assert "shop_db" in standby.path(GATE).read_text()
    # The service is from before this adoption, so it keeps its rule while the adoption is undone.
    here.write(SERVICES | {"db": SERVICES["db"] | {"command": ["false"]}})
    said = here("kith protect --yes --timeout 20", 1)
    assert "Started container shop-db-1" in said and "cannot restore" not in said, said
    here.write(SERVICES)
    here("compose down; kith deploy")

    # The standby no longer supports the gate.
    standby.run("ln", "-sf", str(standby.daemon.program.parent / "runc"), GATE)
    there("rm data")
    wait_for(marker.is_symlink, 15, "the marker is back")
    here("kith protect --yes")
    assert standby.path(GATE).is_symlink()
    standby.run("rm", GATE)
    wait_gates([standby], True)

    here(f"kith eject --yes; test ! -e {GATE}; compose up -d")
    wait_gates([standby], False)

    here("kith protect --yes")
    wait_gates(lab, True)
    standby.stop_agent()
    wait_for(lambda: home.nodes()["h2"] == "down", 90, "the standby is away")
    here(f"kith protect --off --yes; kith eject --yes; test ! -e {GATE}; compose up -d")
    assert standby.path(GATE).exists()
    standby.start_agent()
    wait_gates([standby], False)


@case(hosts=2, agents=False, patient=True, needs=(versions.compose,), seconds=600)
def a_host_that_is_reset_or_removed_loses_the_gate(lab):
    home, standby = lab
    lab.start_agents(list(lab), timeout=60)
    here, _ = convert(lab)
    wait_gates([standby, home], True)

    standby.stop_agent()
    wait_for(lambda: home.nodes()["h2"] == "down", 90, "the standby is away")
    home.kith_docker("node", "rm", "--force", "h2")
    standby.start_agent(wait=False)
    standby.agent.wait(90)
    assert not standby.path(GATE).exists()

    home.stop_agent()
    assert REFUSED in here("compose up -d db", 1)
    here(f"kith reset --force --config {home.config_path}; test ! -e {GATE}")
