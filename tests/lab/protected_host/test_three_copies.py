"""`kith protect --all --copies 3`."""

import time

import homelab
from cases import case
from home_projects import HOME
from homelab import Homelab, site
from polling import wait_for


def has_settled(host):
    sync = next(one for one in host.kith.get("/kith/v1/projects") if one["name"] == "wiki")["sync"]
    return sync["synchronous"] and sync["since_ms"] < 1000 * (time.time() - 5)


def standbys(host):
    return sorted(host.kith.get("/kith/v1/hosts")[0]["standbys"])


@case(hosts=3, agents=False, needs=HOME["needs"], disk_mb=600, seconds=900)
def a_host_with_three_copies_survives_the_loss_of_two(lab):
    home = Homelab(lab, agents=False)
    nas = home.primary
    lab.start_agents([nas, lab[1]], timeout=60)
    wait_for(lambda: len(nas.ready_nodes()) == 2, 60, "two hosts have met")
    home.up("wiki", {"app": site(8001)})
    assert "'4' is neither 2 nor 3" in home.refused(nas, "kith protect --all --yes --copies 4")
    assert "needs three hosts with Docker" in home.refused(nas, "kith protect --all --yes --copies 3")
    home.protect()

    lab[2].start_agent(timeout=60)
    wait_for(lambda: len(nas.ready_nodes()) == 3, 60, "the third has joined")
    before = homelab.starts(nas)
    assert "Standbys h2 and h3" in home.protect("--copies 3")
    home.protect()
    assert standbys(nas) == ["h2", "h3"] and homelab.starts(nas) == before
    home.write("wiki/data/index.html", "first")
    wait_for(lambda: nas.kith.get("/kith/v1/hosts")[0]["protection"] == "protected", 120, "the failover is automatic", every=1)
    home.wait_protected(nas, "wiki")

    home.cut_power(nas)
    home.wait_page(8001, "first")
    heir, last = sorted(lab.others("h1"), key=lambda host: "wiki-app-1" not in homelab.running(host))
    heir.docker_exec("wiki-app-1", "sh", "-c", "echo second > /data/index.html; sync")
    wait_for(lambda: "second" in last.run("sh", "-c", f"grep -rh second {home.folder} --include=index.html"), 60,
             "the last host has the new write", every=1)
    home.cut_power(heir)
    wait_for(lambda: home.run(last, "kith start --alone --yes"), 180, "the last host takes over", every=5)
    home.wait_page(8001, "second")


@case(hosts=3, agents=False, needs=HOME["needs"], disk_mb=600, seconds=900)
def the_standby_that_can_run_a_project_takes_over(lab):
    home = Homelab(lab, agents=False)
    nas = home.primary
    lab.start_agents(list(lab), timeout=60)
    wait_for(lambda: len(nas.ready_nodes()) == 3, 60, "the hosts have met")
    home.up("wiki", {"app": site(8001)})
    home.write("wiki/data/index.html", "first")
    home.protect("--copies 3")
    home.run(nas, "ln -s wiki/data link")
    home.write("first.env", f"RESTIC_REPOSITORY={home.folder}/link/backups\nRESTIC_PASSWORD=secret\n")
    assert "data of a protected project" in home.refused(nas, "kith snapshot setup --env-file first.env --force")
    for unfit, fit in ((lab[1], lab[2]), (lab[2], lab[1])):
        wait_for(lambda: nas.kith.get("/kith/v1/hosts")[0]["protection"] == "protected", 180, "the failover is automatic", every=1)
        unfit.docker("run", "-d", "--name=squatter", "-p", "8001:8001", lab.image, "sleep", "9999")
        wait_for(lambda: f"a failover to {unfit.name} would leave wiki" in nas.cli("status", check=False).stdout, 90,
                 "status names the standby", every=2)
        wait_for(lambda: all(has_settled(host) for host in lab), 120, "all know that both standbys have every commit", every=1)
        home.cut_power(nas)
        wait_for(lambda: "wiki-app-1" in homelab.running(fit), 90, f"{fit.name} takes over", every=1)
        home.wait_page(8001, "first")
        unfit.docker("rm", "-f", "squatter")
        home.boot(nas)
        wait_for(lambda: home.run(nas, "kith move --all h1 --yes"), 180, "it is back home", every=5)
