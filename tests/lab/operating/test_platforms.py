"""Hosts other than a plain server with systemd: a read-only /usr, OpenRC, and a machine that runs only containers."""

import os

import versions
from bare_host import attempt, installed, link_socket, make_witness_image, provide_binary, shell, strip
from cases import case, containers, create
from copies import wait_standby
from host import REPO
from installation import refused
from lab import wait_for
from openrc_host import openrc

PREFIX = "/var/opt/kith"
JOIN = "./kith install --join -"


def start_witness(host, invitation):
    """The commands at the top of the Compose file."""
    def compose(*words, **more):
        return host.compose("-f", f"{REPO}/config/kith-witness.yaml", *words, **more)

    host.docker("load", "--input", str(make_witness_image(host)))
    compose("run", "--rm", "witness", "init", "--join", "-", "--witness", "--output", "/etc/kith/kith.yaml", text=invitation)
    compose("up", "--detach")
    wait_for(lambda: "answers" in compose("exec", "witness", "kith", "status"), 60, "the witness has joined", every=1)
    container = host.engine.get("/containers/kith-witness-1/json")
    status = host.run("cat", f"/proc/{container['State']['Pid']}/status")
    assert "Uid:\t1000\t" in status and "CapBnd:\t0000000000000000" in status and container["HostConfig"]["ReadonlyRootfs"], status


def agent_of(host):
    return host.kith.get("/kith/v1/status")["epoch"]


@case(hosts=3, agents=False, systemd=("h1",), openrc=("h2",), needs=(openrc, versions.compose), seconds=500)
def a_standby_under_openrc_takes_over_with_the_vote_of_a_witness_in_a_container(lab):
    primary, standby, witness = lab
    strip(primary)
    provide_binary(standby)
    shell(primary, "mount -o remount,bind,ro /usr")
    refused(primary, "./kith install", "/usr/local/bin is read-only; name a writable folder with --prefix")
    refused(primary, "./kith install --prefix /run/opt", "--prefix /run/opt is in RAM")
    done = attempt(primary, f"./kith install --prefix {PREFIX}")
    assert done.returncode == 0 and "cannot install /usr/local/sbin/runc" in done.stderr, done
    assert "It has joined" in shell(standby, JOIN, shell(primary, f"{PREFIX}/bin/kith invite --once"))
    start_witness(witness, shell(standby, "kith invite --witness"))
    wait_for(lambda: len(primary.ready_nodes()) == len(standby.ready_nodes()) == 3, 60, "all three have met")

    primary.docker("run", "--rm", "--network", "none", "-v", "db:/data", lab.image, "sh", "-c", "echo kept > /data/rows")
    create(primary, "db", 1, options=("--mount", "src=db,dst=/data", "--label", "io.kith.failover=majority",
                                      "--label", "io.kith.volume-copies=2"))
    assert wait_standby(primary, timeout=120) is standby
    primary.power_off()
    assert wait_for(lambda: standby.cli("exec", "db.1", "cat", "/data/rows"), 120, "the standby takes over", every=1) == "kept\n"

    primary.power_on()
    link_socket(primary)
    assert wait_standby(standby, timeout=120) is primary
    shell(primary, "./kith install")
    assert os.readlink(primary.path(f"/proc/{primary.unit_property('MainPID')}/exe")) == f"{PREFIX}/bin/kith", "an upgrade keeps the prefix"
    assert wait_standby(standby, timeout=120) is primary
    before = containers(lab, "db")
    assert "its tasks stay" in shell(standby, "rc-service kith restart")
    assert wait_standby(standby, timeout=120) is primary and containers(lab, "db") == before, "a restart moves nothing"
    shell(standby, "echo last >> $(docker volume inspect -f '{{.Mountpoint}}' db)/rows; rc-service kith stop")
    assert wait_for(lambda: primary.cli("exec", "db.1", "cat", "/data/rows"), 60, "a stop hands over", every=1) == "kept\nlast\n"
    shell(primary, f"{PREFIX}/bin/kith uninstall --force")
    assert not [path for path in primary.path(PREFIX).rglob("*") if path.is_file()]


@case(hosts=1, agents=False, openrc=("h1",), needs=(openrc,), seconds=300)
def openrc_restarts_the_agent_after_a_crash_and_a_boot_but_not_after_it_has_left(lab):
    host, = lab
    provide_binary(host)
    failed = attempt(host, "mkdir /run/kith /run/kith/docker.sock; ./kith install")
    assert failed.returncode == 1 and "was undone" in failed.stderr and "/var/log/kith.log" in failed.stderr, failed
    assert not installed(host)
    shell(host, "rmdir /run/kith/docker.sock; ./kith install")
    create(host, "web", 1)
    lab.wait_running("web", 1, 60)
    before = containers(lab, "web")
    crash = "shell=$(cat /run/openrc/options/kith/child_pid); kill -KILL $(ps -o pid= --ppid $shell)"
    for script in (crash, "rc-service kith restart", "./kith install"):
        epoch = agent_of(host)
        done = attempt(host, script)
        assert done.returncode == 0 and "warning" not in done.stderr, done
        wait_for(lambda: agent_of(host) > epoch and host.workers(), 60, f"a new agent runs after `{script}`")
        assert containers(lab, "web") == before

    for runlevel in ("off", "shutdown"):  # Debian's, and that of other distributions
        assert "No other host can take tasks" in shell(host, f"openrc default; until kith node ls; do sleep 0.1; done; openrc {runlevel}")
    host.power_off()
    host.power_on()
    link_socket(host)
    wait_for(host.workers, 60, "the agent starts at boot")
    shell(host, "kith leave")
    wait_for(lambda: "stopped" in attempt(host, "rc-service kith status").stdout, 30, "the service stops", every=0.5)
    shell(host, "kith install")
    assert "kith is uninstalled" in shell(host, "kith uninstall")
    assert sorted(installed(host)) == ["etc/kith", "etc/kith/kith.yaml"] and not host.engine.containers("web")
