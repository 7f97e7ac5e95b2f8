"""A project is protected only while the standby's own Docker accepts it, and asking that Docker leaves no trace."""

import json
import subprocess
import sys
import time
from pathlib import Path

import outside
from cases import case
from home_projects import HOME, wait_fates, wait_running
from homelab import Homelab, inspect_all, running, service, site, starts
from phone import Phone
from polling import wait_for

LABEL = "io.kith.rehearsal"
SECRET = "sesame77aa"
SOCKET = "/run/docker/plugins/loki.sock"
PLUGIN = """
import http.server, json, os, socketserver, sys, threading
class Plugin(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        asked = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.endswith("StartLogging"):
            threading.Thread(target=lambda: open(json.loads(asked)["File"], "rb").read(), daemon=True).start()
        self.wfile.write(b'HTTP/1.0 200 OK\\r\\n\\r\\n{"Implements": ["LogDriver"]}')
os.makedirs(os.path.dirname(sys.argv[1]), exist_ok=True)
socketserver.ThreadingUnixStreamServer(sys.argv[1], Plugin).serve_forever()
"""


def install_plugin(host):
    host.spawn(sys.executable, "-c", PLUGIN, SOCKET)
    wait_for(host.path(SOCKET).exists, 20, "the plugin listens")


def plug_in_stick(home, host):
    """As in /dev/serial/by-id. The lab's hosts share /dev."""
    host.run("sh", "-ec", 'mkdir -p "$0"; ln -s /dev/null "$0/stick"', home.folder)


def docker_events(host, since, *filters):
    lines = host.docker("events", "--since", f"{since:.3f}", "--until", f"{time.time():.3f}", "--format", "{{json .}}",
                        *(f"--filter={one}" for one in filters))
    return [json.loads(line) for line in lines.splitlines()]


def trials(host, since):
    return [one for one in docker_events(host, since, "event=create")
            if one["Actor"]["Attributes"].get("name", "").startswith("kith-rehearsal")]


def belongings(host):
    return {"containers": sorted(one["Id"] for one in host.engine.get("/containers/json", all="1")),
            "networks": sorted(one["Id"] for one in host.engine.get("/networks")),
            "volumes": sorted(one["Name"] for one in host.engine.get("/volumes")["Volumes"] or []),
            "images": sorted((one["Id"], one["RepoTags"]) for one in host.engine.get("/images/json", all="1")),
            "routes": host.run("ip", "route"), "router": host.run("cat", "/proc/sys/net/ipv6/conf/all/forwarding", check=False),
            "filters bridges": host.run("cat", "/proc/sys/net/bridge/bridge-nf-call-iptables", check=False)}


def owned(host):
    """Without Docker's default bridge, which gets a new ID at each boot."""
    return belongings(host) | {"networks": sorted(one["Id"] for one in host.engine.get("/networks") if one["Name"] != "bridge")}


@case(**HOME | {"needs": (*HOME["needs"], outside.programs)}, hosts=2, patient=True)
def the_verdict_follows_the_standby_within_a_minute_and_alerts(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    install_plugin(nas)
    plug_in_stick(home, nas)
    nas.run("ip", "address", "add", "100.64.0.7/32", "dev", "lo")
    home.up("wiki", {"app": site(8001)})
    home.up("logs", {"app": site(8002, logging={"driver": "loki"})})
    home.up("zigbee", {"app": site(8003, devices=[f"{home.folder}/stick:/dev/stick"])})
    home.up("fixed", {"app": site(8004, networks={"default": {"ipv4_address": "172.27.5.9"}})},
            networks={"default": {"ipam": {"config": [{"subnet": "172.27.5.0/24"}]}}})
    home.up("vpn", {"app": site(8005, ports=["100.64.0.7:8005:8005"])})

    said = home.protect()
    for part in ("2 projects are", "Not protected: logs", "log driver loki", "Not protected: zigbee", f"{home.folder}/stick",
                 "Not protected: vpn", "100.64.0.7"):
        assert part in said, (part, said)

    # Each fix is followed, and no command of kith.
    install_plugin(nuc)
    plug_in_stick(home, nuc)
    home.up("vpn", {"app": site(8005)})
    everything = dict.fromkeys(("wiki", "logs", "zigbee", "fixed", "vpn"), "protected")
    wait_fates(home, nas, **everything)
    home.wait_protected(nas, *everything)

    phone = Phone(nas, "5s")
    nuc.path(SOCKET).rename(nuc.path(SOCKET + ".away"))
    home.file(nuc, "stick").unlink()
    nuc.docker("network", "create", "--subnet=172.27.0.0/16", "own")
    listed = wait_fates(home, nas, 60, wiki="protected", logs="unfit", zigbee="unfit", fixed="unfit")
    for name, reason in (("logs", "loki"), ("zigbee", "stick"), ("fixed", "172.27.0.0/16")):
        assert reason in listed[name]["summary"], listed[name]["summary"]
        wait_for(lambda: f"{name} cannot follow" in "".join(phone.unread()), 120, f"an alert names {name}", every=1)
    assert "At risk: logs" in home.run(nas, "kith protect --all --dry-run")
    assert "loki" in home.refused(nas, "kith doctor")
    said = home.refused(nas, "kith move --all h2")
    assert "logs stays on h1 and does not run, because h2 could not run it" in said and "nothing was changed" in said, said

    nuc.path(SOCKET + ".away").rename(nuc.path(SOCKET))
    plug_in_stick(home, nuc)
    nuc.docker("network", "rm", "own")
    wait_fates(home, nas, 60, **everything)
    home.run(nas, "kith move --all h2")
    wait_running(nuc, *everything)


@case(**HOME, hosts=2, patient=True)
def a_refusal_has_dockers_words_and_a_rehearsal_leaves_no_trace(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    nas.docker_options += ["--add-runtime", f"special={nas.daemon.program.parent}/runc"]
    nas.restart_docker()
    home.release("filled:latest", 1, nas, "VOLUME /lab")
    home.up("wiki", {"app": site(8001, image="filled", environment={"PASSWORD": SECRET}, labels={"traefik.enable": "true"},
                                 volumes=["./data:/data", "kept:/bin"], container_name="wiki")}, volumes={"kept": {}},
            networks={"default": {"driver_opts": {"com.docker.network.bridge.enable_icc": "false"}}})
    home.up("boxed", {"app": service(runtime="special")})
    # Each has a trial of its own.
    many = {f"app{i}": service(shm_size=f"{i}m", network_mode="none") for i in range(1, 17)}
    home.write("many/compose.yaml", json.dumps({"services": many}))
    home.compose("many", "create")
    nuc.docker("network", "create", "own")
    nuc.docker("run", "-d", "--name=own", "--network=own", "lab:1")
    before, begun = belongings(nuc), time.time()
    changes = Path(nuc.dir, "changes")
    with changes.open("w") as file:
        monitor = nuc.spawn("ip", "-4", "monitor", "route", "address", stdout=file)

    plan = nas.spawn(nas.binary, "protect", "--all", "--dry-run", env=nas.client_env(KITH_SOCKET=nas.kith_socket),
                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    wait_for(lambda: nuc.engine.get("/containers/json", all="1", filters=json.dumps({"label": [LABEL]})), 60,
             "a trial is made", every=0.005)
    nuc.kill_agent()
    assert belongings(nuc) != before, "the kill came too late to leave anything"
    assert plan.wait(120) != 0 and "h2" in plan.stdout.read(), "silence was taken for a yes"
    nuc.start_agent(timeout=60)
    wait_for(lambda: belongings(nuc) == before, 60, "the next agent has cleaned up")

    wait_for(lambda: len(nas.ready_nodes()) == 2, 60, "the hosts have met again")
    said = wait_for(lambda: home.run(nas, "kith protect --all --dry-run"), 60, "a plan is made", every=1)
    assert "Not protected: boxed" in said and "runtime" in said and "special" in said and "Not protected: wiki" not in said, said
    assert belongings(nuc) == before and not home.file(nuc, "wiki").exists()
    monitor.terminate()
    assert not changes.read_text(), changes.read_text()
    events = docker_events(nuc, begun)
    assert {one["Action"] for one in events if one["Type"] != "image"} == {"create", "destroy"}
    assert not [one for one in events if one["Type"] == "volume"] and "traefik" not in json.dumps(events)
    names = {one["Actor"]["Attributes"]["name"] for one in events if one["Type"] != "image"}
    assert {name.rstrip("0123456789") for name in names} - {"kith-log-options"} == {"kith-rehearsal-"}  # each new agent makes the other
    assert not any(SECRET in host.log() for host in (nas, nuc))

    # The plan's answers last, also through an update that changes nothing that a Docker could refuse.
    since = time.time()
    home.protect("--skip boxed --skip many")
    home.release("filled:latest", 2, nas, "VOLUME /lab")
    home.compose("wiki", "up -d")
    home.wait_protected(nas, "wiki")
    wait_for(lambda: trials(nuc, since) or time.time() > since + 45, 60, every=3)
    assert not trials(nuc, since), [(one["Type"], one["time"] - since) for one in trials(nuc, since)]
    assert running(nuc) == {"own"}


@case(**HOME, hosts=3, patient=True)
def a_standby_prepares_a_failover_and_undoes_that_if_the_primary_returns(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    nas.docker("network", "create", "proxy")
    home.up("wiki", {"app": site(8001, networks=["default", "proxy"], volumes=["./data:/data", "kept:/bin"])},
            volumes={"kept": {}}, networks={"proxy": {"external": True}})
    home.up("strict", {"app": site(8002)}, networks={"default": {"driver_opts": {"com.docker.network.bridge.enable_icc": "false"}}})
    nuc.docker("network", "create", "own")
    nuc.docker("create", "--name=own", "--network=own", "lab:1")
    home.protect()
    home.wait_protected(nas, "wiki", "strict")
    wait_for(lambda: not nuc.path(f"{nuc.data_dir}/rehearsing").exists() and inspect_all(nuc).keys() == {"own"}, 60, "the trials are over")
    before, running_before = owned(nuc), starts(nas)

    def prepared():
        return {one["Name"]: one["Id"] for one in nuc.engine.get("/networks", filters=json.dumps({"label": ["io.kith.prepared"]}))}

    def power_fails():
        home.cut_power(nuc)
        lab.heal_all()
        home.boot(nuc)

    # A standby that is cut off takes the primary for dead, and never gets the lease.
    for meanwhile in (lambda: None, power_fails):
        lab.cut_between([nuc.name], [nas.name, home.witness.name])
        wait_for(lambda: prepared().keys() == {"wiki_default", "proxy"}, 60, "the networks are created ahead")
        assert all(belongings(nuc)[kind] == before[kind] for kind in ("volumes", "images")) and inspect_all(nuc).keys() == {"own"}
        meanwhile()
        lab.heal_all()
        wait_for(lambda: not prepared(), 60, "the networks are removed")
        home.wait_protected(nas, "wiki", "strict")
        wait_for(lambda: owned(nuc) == before, 60, "the standby's Docker is as it was")
        assert starts(nas) == running_before

    home.cut_power(nas)
    for port in (8001, 8002):
        home.wait_page(port, " ok")
    assert prepared().keys() == {"wiki_default", "proxy"}
    running_before = starts(nuc)
    home.compose("wiki", "up -d", nuc)
    assert starts(nuc) == running_before
    assert "io.kith.prepared" not in nuc.run("sh", "-c", 'cat "$0"/definitions/*/containers.json', nuc.data_dir)
