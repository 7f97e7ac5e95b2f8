"""What belongs to a host becomes the standby's there, and the way home restores the owner's values."""

import json
import os

import versions
from cases import case
from homelab import Homelab, inspect_all, running, service, site
from polling import wait_for

HOME = {"agents": False, "needs": (versions.compose,), "seconds": 700, "hosts": 2, "patient": True}
LABEL = "io.kith.translated"


def settings(host, name):
    found = inspect_all(host)[name]["HostConfig"]
    return {"cpus": found["NanoCpus"] / 1e9, "logs": found["LogConfig"]["Type"], "groups": found["GroupAdd"],
            "address": found["PortBindings"]["8001/tcp"][0]["HostIp"]}


def network(host, name):
    return host.engine.get(f"/networks/{name}")


def subnet(host, name):
    return network(host, name)["IPAM"]["Config"][0]["Subnet"]


def move(home, source, target):
    before = running(source) - {"own"}
    home.wait_protected(source)
    home.run(source, f"kith move --all {target.name}")
    wait_for(lambda: running(target) - {"own"} == before, 60, f"{target.name} runs {before}")


@case(**HOME)
def an_unlike_standby_runs_the_containers_and_the_home_gets_its_values_back(lab):
    home = Homelab(lab, agents=False)
    nas, nuc = home.primary, home.standby
    command, cores, own_address = nuc._docker_command, sorted(os.sched_getaffinity(0)), f"{lab.subnet}.53"
    cpus = min(2, len(cores))
    nuc._docker_command = lambda: ["taskset", "-c", str(cores[0]), *command()]
    nas.docker_options += ["--group", "998", "--log-driver", "local"]
    nuc.docker_options += ["--group", "989"]
    for host in lab:
        host.restart_docker()
    nuc.run("sh", "-ec", "ip link set eth0 down; ip link set eth0 name enp1s0; ip link set enp1s0 up")
    home.start_agents()

    app = site(8001, ports=[f"{nas.address}:8001:8001"], cpus=cpus, group_add=["998"],
               volumes=["./data:/data", "/var/run/docker.sock:/var/run/docker.sock"])
    home.up("wiki", {"app": app, "job": service(cpus=cpus)}, networks={"default": {"ipam": {"config": [{"subnet": "172.27.5.0/24"}]}}})
    home.up("hole", {"app": service("httpd -p 80 -h /data", volumes=["./data:/data"], networks={"lan": {"ipv4_address": own_address}})},
            networks={"lan": {"driver": "macvlan", "driver_opts": {"parent": "eth0"},
                              "ipam": {"config": [{"subnet": f"{lab.subnet}.0/24", "gateway": f"{lab.subnet}.250"}]}}})
    nuc.docker("network", "create", "--subnet=172.27.0.0/16", "own")
    at_home, networks = settings(nas, "wiki-app-1"), [network(nas, name)["Id"] for name in ("wiki_default", "hole_lan")]
    said = home.protect()
    assert f"do not answer at {home.floating}: wiki ({nas.address}:8001/tcp)" in said, said

    move(home, nas, nuc)
    assert settings(nuc, "wiki-app-1") == {"cpus": 1, "logs": "json-file", "groups": ["989"], "address": nuc.address}
    assert network(nuc, "hole_lan")["Options"]["parent"] == "enp1s0"
    assert subnet(nuc, "wiki_default").endswith("/24") and not subnet(nuc, "wiki_default").startswith("172.27.")
    home.wait_page(8001, "wiki ok", address=nuc.address)
    home.wait_page(80, "hole ok", address=own_address)
    nuc.docker("update", "--cpus=0.5", "wiki-job-1")
    nas.docker("rm", "wiki-app-1")  # so that it comes from the standby's record

    move(home, nuc, nas)
    assert settings(nas, "wiki-app-1") == at_home
    found = inspect_all(nas)
    assert found["wiki-job-1"]["HostConfig"]["NanoCpus"] == 500_000_000
    assert not [name for name, one in found.items() if LABEL in one["Config"]["Labels"]]
    assert [network(nas, name)["Id"] for name in ("wiki_default", "hole_lan")] == networks


@case(**HOME)
def an_earlier_turn_leaves_no_old_subnet_or_folder_and_moves_no_tag_of_the_standby(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby

    def image_of(host):
        return host.engine.get("/images/database:latest/json")["Id"]

    def shop(folder, address=None, **top):
        home.write(f"{folder}/rows", folder)
        app = service(image="database:latest", volumes=["rows:/rows"], networks={"default": {"ipv4_address": address} if address else {}})
        home.up("shop", {"app": app},
                volumes={"rows": {"driver_opts": {"type": "none", "o": "bind", "device": f"{home.folder}/{folder}"}}}, **top)

    home.release("database:latest", 1)
    home.release("database:latest", 2, nuc)
    nuc.docker("run", "-d", "--name=own", "database:latest", "sleep", "3600")
    images = image_of(nas), image_of(nuc)
    for host in (nas, nuc):
        host.docker("network", "create", "--subnet=10.71.0.0/24", "idle")
    shop("january")
    home.protect()
    move(home, nas, nuc)
    assert nuc.docker_exec("shop-app-1", "sh", "-c", "echo $VERSION").strip() == "1"
    assert json.loads(inspect_all(nuc)["shop-app-1"]["Config"]["Labels"][LABEL])["Image"]["own"] == "database:latest"
    nas.docker("rm", "shop-app-1")
    move(home, nuc, nas)
    assert (image_of(nas), image_of(nuc)) == images
    assert inspect_all(nas)["shop-app-1"]["Config"]["Image"] == "database:latest"

    home.compose("shop", "down -v")
    shop("february", "10.2.0.100", networks={"default": {"ipam": {"config": [{"subnet": "10.2.0.0/24"}]}}})
    wait_for(home.file(nuc, ".kith-standby-february/copy/rows").exists, 90, "the new folder is copied")
    move(home, nas, nuc)
    assert nuc.docker_exec("shop-app-1", "cat", "/rows/rows") == "february"
    assert subnet(nuc, "shop_default") == "10.2.0.0/24"
    assert subnet(nas, "idle") == subnet(nuc, "idle") == "10.71.0.0/24"
    assert image_of(nuc) == images[1]


@case(**HOME)
def a_move_keeps_the_tag_of_a_project_that_is_down_on_the_standby_until_its_image_is_removed(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    tags = ("database:latest", "cache:latest")

    def version(*words):
        return nuc.docker(*words, "sh", "-c", "echo $VERSION").strip()

    for tag in tags:
        home.release(tag, 1)
        home.release(tag, 2, nuc)
    services = {tag.partition(":")[0]: service(image=tag) for tag in tags}
    home.up("own", services, nuc)
    home.up("shop", services)
    home.protect()
    home.compose("own", "down", nuc)
    nuc.docker("rmi", "cache:latest")
    nuc.stop_agent()
    nuc.start_agent()
    home.wait_protected(nas, "shop")
    move(home, nas, nuc)
    assert [version("exec", f"shop-{name}-1") for name in services] == ["1", "1"]
    assert [version("run", "--rm", "--network=none", "--entrypoint=", tag) for tag in tags] == ["2", "1"]
