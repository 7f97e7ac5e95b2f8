"""What resolves under Compose on one host resolves on every host, and other names go where the user says."""

import subprocess
import sys

from cases import case, create
from lan import container, deploy, fetch, host_name, on
from lookups import DNS, knows_elsewhere, look_up
from polling import wait_for
from traffic import ask_once


def name_server(host, address, *known):
    server = host.spawn(sys.executable, DNS, "serve", address, *known, stdout=subprocess.PIPE, text=True)
    assert server.stdout.readline() == "ready\n"
    return server


@case(hosts=2, seconds=180)
def host_names_short_ids_links_and_starting_slots_resolve(lab):
    h1, h2 = lab
    both = {"replicas": 2, "placement": {"max_replicas_per_node": 1}}
    # Healthy only once it has reached both members, so the deployment would time out without names.
    check = {"test": "wget -qO- http://member-1/ && wget -qO- http://2.etcd/ && wget -qO- http://etcd/",
             "interval": "1s", "start_period": "5m"}
    deploy(h1, "s", {"db": {"command": "/lab/web", "hostname": "dbhost", "deploy": on(h2)},
                     "app": {"command": "/lab/web", "links": ["db:sql"], "deploy": on(h1)},
                     "etcd": {"command": "/lab/web", "hostname": "member-{{.Task.Slot}}", "healthcheck": check, "deploy": both}})
    app, db = container(h1, "s_app"), container(h2, "s_db")
    for name in ("db", "dbhost", "sql", db[:12], "s-db-1"):
        wait_for(lambda: fetch(h1, app, name) == "dbhost", 10, f"app reaches {name}")
    wait_for(lambda: fetch(h2, db, host_name(h1, app)) == host_name(h1, app), 10, "db reaches app by its default host name")
    assert not fetch(h2, db, "sql"), "a link is seen only by the service that has it"


def connect_later(lab):
    h1, h2 = lab
    h1.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    create(h1, "web", 1, "/lab/web", options=("--network", "app", "--hostname", "far", "--constraint", "node.hostname==h2"))
    h1.docker("network", "create", "own")
    h1.docker("run", "-d", "--name", "neighbour", "--hostname", "near", "--network", "own", lab.image, "/lab/web")
    h1.docker("run", "-d", "--name", "proxy", "--network", "own", lab.image)
    h1.kith_docker("network", "connect", "app", "proxy")
    for again in (lambda: None, lambda: h1.docker("restart", "proxy"), lambda: (h1.stop_agent(), h1.start_agent())):
        again()
        wait_for(lambda: fetch(h1, "proxy", "web") == "far", 20, "the proxy reaches the service")
        assert fetch(h1, "proxy", "neighbour") == "near"
    h1.kith_docker("network", "disconnect", "app", "proxy")
    assert fetch(h1, "proxy", "neighbour") == "near"


@case(hosts=2)
def a_container_that_is_connected_later_gets_the_names(lab):
    connect_later(lab)


@case(hosts=2, systemd=("h1",), seconds=180)
def it_gets_them_under_the_unit_too(lab):
    connect_later(lab)


@case(hosts=2, agents=False)
def other_names_go_to_the_servers_of_the_service_or_the_engine(lab):
    h1, lan = lab
    knows_elsewhere(h1, nas_lan="192.0.2.1")
    for last in (2, 3):
        lan.run("ip", "address", "replace", f"10.77.0.{last}/24", "dev", "eth0")
        name_server(lan, f"10.77.0.{last}", f"nas.lan=192.0.2.{last}")
    h1.docker_options = ["--dns", "10.77.0.2"]
    h1.restart_docker()
    lab.start_agents([h1])
    deploy(h1, "s", {"plain": {}, "own": {"dns": "10.77.0.3"}})
    for service, answer in (("s_plain", "192.0.2.2"), ("s_own", "192.0.2.3")):
        asker = container(h1, service)
        assert look_up(h1, asker, "nas.lan") == [answer]
        wait_for(lambda: look_up(h1, asker, "tasks.plain")[0].startswith("10."), 10, "names of the cluster resolve too")


@case(hosts=1, agents=False)
def port_53_is_free_whoever_starts_first(lab):
    h1, = lab
    earlier = name_server(h1, "0.0.0.0")
    lab.start_agents()
    deploy(h1, "s", {"web": {"command": "/lab/web", "hostname": "here"}})
    web = container(h1, "s_web")

    def names_work():
        wait_for(lambda: fetch(h1, web, "tasks.web") == "here", 10, "names of the cluster resolve")
        assert "resolve" not in str(h1.kith.get("/kith/v1/status")["warnings"])

    names_work()
    earlier.kill()
    earlier.wait()
    assert ":53 " not in h1.run("ss", "-Hltun")
    for options in (("-p", "53:53/udp", "-p", "53:53/tcp"), ("--network", "host")):
        h1.kith_docker("run", "-d", "--name", "hole", *options, lab.image, "/lab/web", "53")
        wait_for(lambda: ask_once(h1, h1.address, 53, patience=1), 10, f"port 53 answers with {options}")
        names_work()
        h1.docker("rm", "-f", "hole")
    create(h1, "hole", 1, "/lab/web", "53", options=("-p", "53:53/udp", "-p", "53:53/tcp"))
    wait_for(lambda: ask_once(h1, h1.address, 53, patience=1), 20, "port 53 answers as an ingress port")
    names_work()
