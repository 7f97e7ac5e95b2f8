"""A container that is frozen without its lease still gets a clean stop. Plain hosts have the machine's cgroup version."""

import versions
from bare_host import shut_down
from cases import case
from copies import volume_path, wait_standby
from homelab import Homelab, fenced, service
from majority import start_with_witness
from owner import DISK_MB
from polling import wait_for


def stops_slowly(name, signal):
    """Notes its stop, and whether its packets passed meanwhile."""
    stop = f"ping -c1 -W1 127.0.0.1 && echo online >> /data/{name}; sleep 1; echo clean >> /data/{name}; exit 0"
    return f"trap '{stop}' {signal}; trap 'echo reloaded >> /data/{name}' HUP; while :; do usleep 100000; done"


def freeze(lab, *names):
    for host in lab:
        lab.cut(host.name)
    wait_for(lambda: all(fenced(lab[0], name) for name in names), 60, "the containers are frozen")
    wait_for(lambda: all(f"node {name} is suspect" in lab[0].log() for name in ("h2", "h3")), 30, "it misses both other hosts")


def protected_pair(lab):
    home = Homelab(lab)
    home.up("shop", {"db": service(stops_slowly("db", "INT"), stop_signal="SIGINT", volumes=["./data:/data"]),
                     "app": service(stops_slowly("app", "TERM"), volumes=["./data:/data"])})
    home.protect()
    return home


def leased_service(lab):
    """Returns its container."""
    first = lab[0]
    start_with_witness(lab)
    first.docker("run", "--rm", "--network", "none", "-v", "db:/data", lab.image, "touch", "/data/db")
    first.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "db", "--mount", "src=db,dst=/data",
                      "--label=io.kith.volume-copies=2", "--label=io.kith.failover=majority", "--label=io.kith.volume-interval=1s",
                      lab.image, "sh", "-c", stops_slowly("db", "TERM"))
    wait_standby(first, lag=60)
    wait_for(lambda: "and freezes" in first.cli("explain", "db.1"), 60, "its lease freezes it", every=0.5)
    return first.engine.containers("db")[0]["Id"]


@case(agents=False, needs=(versions.compose,), seconds=300)
def docker_stop_ends_one_protected_container_cleanly_and_offline(lab):
    home = protected_pair(lab)
    nas = home.primary
    freeze(lab, "shop-db-1", "shop-app-1")
    nas.docker("kill", "--signal=HUP", "shop-app-1")
    nas.docker("stop", "-t", "30", "shop-db-1")
    assert nas.engine.get("/containers/shop-db-1/json")["State"]["ExitCode"] == 0
    assert home.file(nas, "shop/data/db").read_text() == "clean\n"
    assert not home.file(nas, "shop/data/app").exists(), "another signal thaws nothing"
    assert "kith:" in home.refused(nas, "docker start shop-db-1")
    lab.heal_all()
    wait_for(lambda: home.file(nas, "shop/data/app").exists(), 60, "the other container continues")


@case(agents=False, needs=(versions.compose,), systemd=True, cgroup_driver="systemd", disk_mb=DISK_MB, seconds=400)
def a_shutdown_ends_protected_containers_cleanly(lab):
    home = protected_pair(lab)
    nas = home.primary
    freeze(lab, "shop-db-1", "shop-app-1")
    shut_down(nas)
    nas.power_on()
    assert [home.file(nas, f"shop/data/{name}").read_text() for name in ("db", "app")] == ["clean\n"] * 2


@case(hosts=3, agents=False, seconds=300)
def docker_stop_ends_a_task_cleanly_and_offline(lab):
    first = lab[0]
    container = leased_service(lab)
    freeze(lab, container)
    first.docker("stop", "-t", "30", container)
    assert (volume_path(first, "db") / "db").read_text() == "clean\n"
    lab.heal_all()
    wait_for(lambda: lab.running() == 1, 90, "the service runs again")


@case(hosts=3, agents=False, systemd=True, seconds=400)
def a_shutdown_ends_a_task_cleanly(lab):
    first = lab[0]
    freeze(lab, leased_service(lab))
    shut_down(first)
    first.power_on()
    assert (volume_path(first, "db") / "db").read_text() == "clean\n"
