"""Real applications behind Traefik, protected in place on hosts with systemd: from `kith install` to `kith uninstall`."""

import json
import re
import shutil

import project_images
import versions
from cases import case
from homelab import GATE, Homelab, inspect_all, shapes, starts
from owner import DISK_MB, PROJECTS
from polling import wait_for
from visitors import Outage, WordPress

IMAGES = (*WordPress.images, "traefik", "postgres", "rabbitmq")
PROXY = {"proxy": {"external": True}}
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


@case(agents=False, systemd=True, disk_mb=DISK_MB, needs=(versions.compose, archives), seconds=1500)
def real_applications_survive_their_host_and_kith(lab):
    home = Homelab(lab, agents=False)
    nas, nuc = home.primary, home.standby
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
