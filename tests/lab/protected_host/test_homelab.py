"""Real applications behind Traefik, protected in place on hosts with systemd: from `kith install` to `kith uninstall`."""

import json
import re
import shutil

import outside
import project_images
import versions
from cases import case
from homelab import GATE, Homelab, fenced, inspect_all, running, shapes, site, starts
from owner import DISK_MB, PROJECTS
from polling import wait_for
from visitors import Outage, WordPress

IMAGES = (*WordPress.images, "traefik", "postgres", "rabbitmq")
PROXY = {"proxy": {"external": True}}
REAL = {"agents": False, "systemd": True, "cgroup_driver": "systemd", "disk_mb": DISK_MB, "seconds": 1500}
CRON_JOB = "docker exec postgres pg_dump -U postgres"
# Erlang yields the processor so often that it takes minutes to start on a busy machine.
NO_YIELD = "echo 'int sched_yield(void) { return 0; }' | cc -shared -nostdlib -xc -o queue/yield.so -"


def archives():
    return [project_images.archive(name) for name in IMAGES]


def application(name, **keys):
    return {name: {"image": f"lab/{name}:1", "container_name": name, "restart": "unless-stopped", **keys}}


def fill(home):
    nas = home.primary
    for archive in archives():
        nas.docker("load", "-i", str(archive), timeout=400)
    nas.docker("network", "create", "proxy")
    home.up("proxy", application("traefik", ports=["80:80"], networks=["proxy"], volumes=["/var/run/docker.sock:/var/run/docker.sock:ro"],
                                 command=["--providers.docker.network=proxy", "--providers.docker.exposedbydefault=false",
                                          "--entrypoints.web.address=:80"]), networks=PROXY)
    home.up("db", application("postgres", environment={"POSTGRES_PASSWORD": "lab"}, volumes=["rows:/var/lib/postgresql/data"]),
            volumes={"rows": {}})
    home.run(nas, f"mkdir queue; {NO_YIELD}")
    home.up("queue", application("rabbitmq", volumes=["./yield.so:/yield.so:ro"], environment={"LD_PRELOAD": "/yield.so"}))
    shutil.copytree(PROJECTS / "wordpress", home.file(nas, "wordpress"))
    routed = {"networks": ["default", "proxy"], "labels": ["traefik.enable=true", "traefik.http.routers.blog.rule=Host(`wordpress.lan`)"]}
    home.write("wordpress/compose.override.yaml", json.dumps({"services": {"nginx": routed}, "networks": PROXY}))
    home.compose("wordpress", "up -d")
    visitor = WordPress(home.lab, nas.address)
    visitor.port = 80
    visitor.set_up()
    return visitor


def wait_up(host):
    wait_for(lambda: host.docker("exec", "rabbitmq", "amqp-declare-queue", "-d", "-q", "probe"), 200, "RabbitMQ answers", every=2)
    wait_for(lambda: host.docker("exec", "postgres", "pg_isready", "-h", "127.0.0.1"), 90, "PostgreSQL answers", every=1)


def store(host, visitor, word):
    wait_up(host)
    host.docker("exec", "rabbitmq", "sh", "-ec", f"amqp-declare-queue -d -q orders; amqp-publish -p -r orders -b {word}")
    wait_for(lambda: host.docker("exec", "rabbitmq", "grep", "-rl", word, "/var/lib/rabbitmq/mnesia"), 30, "the message is stored", every=1)
    host.docker("exec", "postgres", "psql", "-U", "postgres", "-c", f"create table {word} ()")
    visitor.store(word)


def check(home, host, visitor, word):
    visitor.wait_served(200)
    wait_up(host)
    assert host.docker("exec", "rabbitmq", "amqp-get", "-q", "orders") == word
    assert word in home.run(host, CRON_JOB)


@case(**REAL, needs=(versions.compose, archives))
def real_applications_survive_their_host_and_kith(lab):
    home = Homelab(lab, agents=False)
    nas, nuc = home.primary, home.standby
    assert nas.engine.get("/info")["CgroupDriver"] == "systemd"
    visitor = fill(home)
    before, shape = starts(nas), shapes(nas)
    with Outage(visitor, every=1) as outage:
        home.start_agents()
        assert "4 projects are protected" in home.protect()
    assert not outage.faults and starts(nas) == before
    visitor.address = home.floating
    store(nas, visitor, "apricot")
    home.wait_protected(nas)
    assert re.search("answered at .*wordpress.lan", said := home.run(nas, "kith drill")), said
    home.wait_protected(nas)

    home.cut_power(nas)
    check(home, nuc, visitor, "apricot")
    assert shapes(nuc) == shape
    home.boot(nas)
    home.wait_protected(nuc, timeout=300)
    store(nuc, visitor, "bilberry")
    assert "kith eject --all" in home.refused(nuc, "kith uninstall")

    home.run(nas, "kith eject --all --yes")
    before = starts(nas)
    for host in (home.witness, nuc, nas):
        home.run(host, "kith uninstall")
        assert not host.path(GATE).exists()
    visitor.address = nas.address
    check(home, nas, visitor, "bilberry")
    assert starts(nas) == before and shapes(nas) == shape and not inspect_all(nuc)
    nas.docker("restart", "traefik")


@case(**REAL, needs=(versions.compose, archives, outside.programs), images=("restic",))
def real_applications_return_from_their_snapshot_under_compose(lab):
    home, server = Homelab(lab, agents=False), outside.RestServer(lab)
    visitor = fill(home)
    home.start_agents()
    home.protect()
    store(home.primary, visitor, "cherry")
    shape = shapes(home.primary)
    home.run(home.primary, f"kith snapshot setup --env-file {server.env_file()} --at @yearly; kith snapshot create")

    lab.replace(*lab)
    home = Homelab(lab)
    nas = home.primary
    home.run(nas, f"kith snapshot restore --all --yes --env-file {server.env_file()}")
    visitor.address = home.floating
    check(home, nas, visitor, "cherry")
    before = starts(nas)
    for project in ("proxy", "db", "queue", "wordpress"):
        home.compose(project, "up -d")
    assert shapes(nas) == shape and starts(nas) == before


@case(**REAL, needs=(versions.compose,))
def the_fence_holds_under_systemd_and_others_start_without_the_binary(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.up("other", {"app": site(8002)})
    home.protect("--skip other")
    nas.path(nas.run("sh", "-c", "command -v kith").strip()).unlink()
    nas.kill_agent()
    wait_for(lambda: "wiki-app-1" in running(nuc), 90, "the standby takes over")
    assert fenced(nas, "wiki-app-1") and not fenced(nas, "other-app-1")
    home.cut_power(nas)
    nas.power_on()
    wait_for(lambda: running(nas) == {"other-app-1"}, 60, "only the unprotected container starts at the boot")
    nas.docker("run", "--rm", "lab:1", "true")
    assert "kith:" in home.refused(nas, "docker start wiki-app-1")
