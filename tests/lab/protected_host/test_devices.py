"""Devices and gateways, which Docker resolves differently on each host and in each version."""

import json

import versions
from cases import case, create
from home_projects import HOME, wait_fates, wait_running
from homelab import Homelab, service, site
from polling import wait_for
from unlike import Traits

TWO = {"agents": False, "hosts": 2, "patient": True, "seconds": 700}
WITH_29 = (*HOME["needs"], lambda: versions.engine("folder"))
CDI_FILE = "/run/cdi/amd.json"


def attach_card(home, host):
    """The lab's hosts share /dev, so the card is a device file in a folder of the host's own."""
    host.run("sh", "-ec", 'mkdir -p "$0" /run/cdi; [ -e "$0/card" ] || mknod "$0/card" c 1 5', home.folder)
    edits = {"deviceNodes": [{"path": "/dev/kfd", "hostPath": f"{home.folder}/card"}]}
    host.path(CDI_FILE).write_text(json.dumps({"cdiVersion": "0.6.0", "kind": "amd.com/gpu",
                                               "devices": [{"name": "all", "containerEdits": edits}]}))
    wait_for(lambda: host.engine.get("/info").get("DiscoveredDevices"), 30, "Docker has read the CDI file")


@case(**TWO, needs=HOME["needs"], engine="28")
def a_project_is_protected_only_while_the_standby_has_its_cdi_device(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    attach_card(home, nas)
    request = {"driver": "cdi", "device_ids": ["amd.com/gpu=all"], "capabilities": ["gpu"]}
    home.up("wiki", {"app": site(8001)})
    home.up("films", {"app": site(8002, devices=["amd.com/gpu=all"])})
    home.up("photos", {"app": site(8003, deploy={"resources": {"reservations": {"devices": [request]}}})})
    home.up("chat", {"app": site(8004, devices=["amd.com/gpu=all"])})
    nas.docker("run", "-d", "--name=loose-app-1", "--restart=always", "--device=amd.com/gpu=all", "lab:1")

    assert "amd.com/gpu=all, which Docker on h2 does not know" in home.refused(nas, "cd chat; kith protect --dry-run")
    said = home.protect("--skip chat")
    for part in ("Not protected: films", "Not protected: photos", "Not protected: loose-app-1", "amd.com/gpu=all"):
        assert part in said, (part, said)
    assert "Not protected: wiki" not in said, said

    attach_card(home, nuc)
    wait_fates(home, nas, wiki="protected", films="protected", photos="protected")
    home.run(nas, "cd chat; kith protect --yes")
    home.file(nuc, "card").unlink()
    assert f"lacks its file {home.folder}/card" in wait_fates(home, nas, wiki="protected", films="unfit")["films"]["summary"]
    wait_for(lambda: "lacks its file" in json.dumps(home.projects(nas)["chat"]), 60, "the converted project lacks it too", every=1)
    assert "chat was not moved" in home.refused(nas, "kith move --stack chat h2")
    assert nas.engine.containers("chat_app")
    attach_card(home, nuc)
    home.run(nas, "kith move --stack chat h2")


@case(**TWO, needs=WITH_29, engine="folder")
def gpus_of_amd_follow_to_a_standby_with_docker_29(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    attach_card(home, nas)
    home.up("wiki", {"app": site(8001)})
    home.up("films", {"app": site(8002, gpus="all")})
    assert "uses an AMD GPU" in home.protect()
    attach_card(home, nuc)
    wait_fates(home, nas, films="protected")
    home.wait_protected(nas, "films")
    home.run(nas, "kith move --all h2")
    wait_running(nuc, "wiki", "films")
    nuc.docker_exec("films-app-1", "test", "-c", "/dev/kfd")


@case(**TWO, needs=WITH_29, traits=[Traits(engine="28"), Traits(engine="folder")])
def a_macvlan_network_without_a_gateway_keeps_its_routes_between_28_and_29(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby

    def up(project, host, subnet, address):
        lan = {"driver": "macvlan", "driver_opts": {"parent": "eth0"}, "ipam": {"config": [{"subnet": f"{subnet}.0/24"}]}}
        home.up(project, {"app": service(networks={"lan": {"ipv4_address": f"{subnet}.{address}"}})}, host, networks={"lan": lan})

    def gateway(host, project):
        routes = host.docker_exec(f"{project}-app-1", "ip", "route").splitlines()
        return "".join(line.split()[2] for line in routes if line.startswith("default"))

    up("old", nas, "10.78.0", 53)
    assert gateway(nas, "old") == "10.78.0.1"
    home.protect()
    home.wait_protected(nas, "old")
    home.run(nas, "kith move --all h2")
    wait_running(nuc, "old")
    assert gateway(nuc, "old") == "10.78.0.1"

    up("new", nuc, "10.79.0", 1)  # Docker 28 would take this address for the gateway
    assert gateway(nuc, "new") == ""
    wait_fates(home, nuc, new="protected")
    home.wait_protected(nuc, "old", "new")
    home.run(nuc, "kith move --all h1")
    wait_running(nas, "old", "new")
    assert (gateway(nas, "old"), gateway(nas, "new")) == ("10.78.0.1", "10.79.0.253")


@case(hosts=3, agents=False, patient=True, seconds=400, needs=HOME["needs"], engine="28")
def the_forecast_of_a_service_knows_which_hosts_have_its_device(lab):
    home = Homelab(lab, agents=False)
    first, _, last = lab
    attach_card(home, first)
    lab.start_agents(timeout=60)
    request = json.dumps([{"Driver": "cdi", "DeviceIDs": ["amd.com/gpu=all"]}])
    # A host on which it has failed to start would refuse it for an hour, also with the card.
    create(first, "films", 1, options=("--label", f"io.kith.device-requests={request}", "--label", "io.kith.prefer=node.hostname==h1"))
    create(first, "wiki", 1)

    def wait_survival(films, reason=""):
        def reached():
            known = {one["name"]: one for one in first.kith.get("/kith/v1/health")}
            assert (known["films"]["survival"], known["wiki"]["survival"]) == (films, "yes"), known
            return reason in known["films"].get("survival_reason", "")

        wait_for(reached, 150, f"the forecast is '{films}'", every=1)

    wait_survival("no", "amd.com/gpu=all")
    attach_card(home, last)
    wait_survival("yes")
    first.power_off()
    wait_for(lambda: last.engine.containers("films"), 150, "it runs on the host with the device")
