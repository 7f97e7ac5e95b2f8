"""A move that one project cannot follow at the last moment changes nothing."""

import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import suggestions
from cases import case
from home_projects import HOME, wait_fates, wait_running
from homelab import Homelab, running, service, site, starts
from host import Host
from lab import Lab
from polling import wait_for

# It has the file `saved` only while it is stopped. The file `slow` prolongs its stop.
FILES = ("cd /apps; cat saved && rm saved; "
         "trap 'echo stopping; while [ -e slow ]; do sleep 0.1; done; echo the last state > saved; exit' TERM; sleep 1d & wait")


def protect_projects(home: Homelab) -> None:
    home.up("wiki", {"app": site(8001, volumes=["../apps/wiki:/data"])})
    home.protect("--return-after 5s")
    home.up("files", {"app": service(command=["sh", "-c", FILES], volumes=["../apps:/apps"], stop_grace_period="1m")})
    home.wait_protected(home.primary, "wiki", "files")


def home_of(host: Host) -> str:
    unit, = host.kith.get("/kith/v1/hosts")
    return str(unit["home"])


@case(**HOME | {"patient": True})
def a_file_that_is_saved_at_the_stop_and_is_in_the_way_undoes_the_move(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    protect_projects(home)
    home.write("apps/saved", "the target's own", nuc)

    said = home.refused(nas, f"kith move --all {nuc.name} --home")
    print(said)
    assert "apps/saved exists there too" in said and "Rename it" in said, said
    wait_running(nas, "wiki", "files", timeout=60)
    wait_for(lambda: "the last state" in nas.docker("logs", "files-app-1"), 30, "it reads what it has saved")
    before, until = starts(nas), time.monotonic() + 15  # a handover is tried again after 5 s
    while time.monotonic() < until:
        assert starts(nas) == before and running(nas) == {"wiki-app-1", "files-app-1"} and not running(nuc)
        time.sleep(1)
    assert home_of(nas) == nas.name and home.file(nuc, "apps/saved").read_text() == "the target's own"
    incident, = json.loads(nas.cli("history", "--format", "json"))
    assert {(one["ran_on"], one["loss"]) for one in incident["outages"]} == {(nas.name, "none")}, incident

    home.run(nuc, "mv apps/saved apps/renamed")
    home.wait_protected(nas, "wiki", "files")
    home.run(nas, f"kith move --all {nuc.name} --home")
    wait_running(nuc, "wiki", "files")
    assert home_of(nuc) == nuc.name and "the last state" in nuc.docker("logs", "files-app-1")


@case(**HOME | {"witness": False, "patient": True})
def a_target_that_is_no_standby_refuses_such_a_file_too(lab: Lab) -> None:
    home = Homelab(lab, agents=False)
    lab.start_agents(timeout=60)
    nas = home.primary
    wait_for(lambda: len(nas.workers()) == 3, 60, "the hosts have met", every=0.5)
    protect_projects(home)
    standby, = home.projects(nas)["files"]["standbys"]
    target, = (host for host in lab.others(nas.name) if host.name != standby)
    home.write("apps/saved", "the target's own", target)

    said = home.refused(nas, f"kith move --all {target.name}")
    assert "apps/saved exists there too" in said, said
    wait_running(nas, "wiki", "files", timeout=60)
    home.run(target, "rm apps/saved")
    home.run(nas, f"kith move --all {target.name}")
    wait_running(target, "wiki", "files")


@case(**HOME | {"patient": True})
def a_source_that_shuts_down_meanwhile_leaves_that_project_and_stays_the_home(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    protect_projects(home)
    home.write("apps/saved", "the target's own", nuc)
    home.write("apps/slow", "")
    with ThreadPoolExecutor() as pool:
        move = pool.submit(home.refused, nuc, f"kith move --all {nuc.name} --home")
        wait_for(lambda: "stopping" in nas.docker("logs", "files-app-1"), 60, "the move stops the project")
        left = pool.submit(nas.cli, "leave", "--shutdown", timeout=120)
        wait_for(lambda: "drain" in nuc.kith_docker("node", "ls").lower(), 30, "the host begins to shut down")
        home.run(nas, "rm apps/slow")
        left.result()
        said = move.result()
    print(said)
    wait_running(nuc, "wiki")
    wait_fates(home, nuc, files="left")
    assert home_of(nuc) == nas.name, said
    nas.agent.wait(timeout=30)
    nas.start_agent(timeout=60)
    wait_for(lambda: nas.name in nuc.workers(), 60, "the home is back", every=0.5)
    suggestions.follow(nuc, home.projects(nuc)["files"]["summary"], "kith move")
    wait_running(nas, "wiki", "files")


@case(**HOME | {"patient": True})
def a_target_whose_docker_has_just_hung_undoes_the_move(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.protect()
    nuc.dockerd.send_signal(signal.SIGSTOP)
    try:
        said = home.refused(nas, f"kith move --all {nuc.name}")
        assert "Docker" in said, said
        wait_running(nas, "wiki", timeout=30)
    finally:
        nuc.dockerd.send_signal(signal.SIGCONT)
    assert home_of(nas) == nas.name and not running(nuc)
