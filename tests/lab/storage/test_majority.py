"""A majority service: never two copies at one instant, whatever happens, and one again while more than half of the hosts are there.

Its container writes to a file that all hosts share, and ignores SIGTERM. Every writer is a container of its own: none may write again once
another has begun.
"""

import os
import random
import signal
import socket
import time

from cases import case, create
from lab import wait_for
from majority import BACK_WITHIN, Log, guard_of

WRITER = "trap '' TERM; while :; do read up _ < /proc/uptime; echo $(hostname) $ON $up >> /shared/log; sleep 0.05; done"


def serve(lab, host):
    log = Log(lab)
    create(host, "db", 1, "sh", "-c", WRITER,
           options=("--env", "ON={{.Node.Hostname}}", "--label", "io.kith.failover=majority", "--mount", f"type=bind,source={log.folder},target=/shared", "--stop-grace-period", "3s"))
    wait_for(lambda: log.last()[0], 45, "db writes")
    return log


def kill_agent(lab, host):
    host.kill_agent()
    return host.start_agent


def freeze_agent(lab, host):
    host.agent.send_signal(signal.SIGSTOP)
    return lambda: host.agent.send_signal(signal.SIGCONT)


def cut_off(lab, host):
    lab.cut(host.name)
    return lambda: lab.heal(host.name)


def in_a_minority(lab, host):
    side = [host.name, random.choice(lab.others(host.name)).name]
    lab.cut_between(side, [name for name in lab.names if name not in side])
    return lab.heal_all


def freeze_engine_and_cut_off(lab, host):
    host.dockerd.send_signal(signal.SIGSTOP)
    lab.cut(host.name)

    def end():
        host.dockerd.send_signal(signal.SIGCONT)
        lab.heal(host.name)
    return end


def power_off(lab, host):
    host.power_off()

    def end():
        host.power_on()
        host.start_agent()
    return end


@case(hosts=5, seconds=150)
def one_copy_at_most_and_one_again(lab, long):
    log = serve(lab, lab["h1"])
    kinds = [kill_agent, freeze_agent, cut_off, in_a_minority, freeze_engine_and_cut_off, power_off]
    faults = [random.choice(kinds) for _ in range(30)] if long else random.sample(kinds, 2)
    for fault in faults:
        container, name = wait_for(lambda: log.last() if log.last()[0] else None, 5)
        host = lab[name]
        begun = time.monotonic()
        end = fault(lab, host)
        wait_for(lambda: log.last()[0] != container, BACK_WITHIN, f"{fault.__name__} of {name}: db runs again")
        print(f"        {fault.__name__} of {name}: back on {log.last()[1]} after {time.monotonic() - begun:.1f} s", flush=True)
        log.check()
        end()
        wait_for(lambda: len(lab["h1"].ready_nodes()) == len(lab.names), 40, "all are back")  # if held down for a while
        log.check()
    writers = log.check()
    assert writers > len(faults), writers


@case(hosts=3, long=True, seconds=15)
def a_minority_runs_none(lab):
    log = serve(lab, lab["h1"])
    for host in lab:
        lab.cut(host.name)
    wait_for(lambda: lab.running("db") == 0, 25, "nobody has a majority, and nobody runs it")
    before = len(log.lines())
    time.sleep(8)  # nothing may happen: there is no condition to poll for
    assert len(log.lines()) == before
    assert "fewer are reachable" in lab["h2"].cli("explain", "db.1")
    for host in lab:
        lab.heal(host.name)
    wait_for(lambda: len(log.lines()) > before, BACK_WITHIN, "it runs again")
    log.check()


@case(hosts=3, agents=False, seconds=120)
def two_hosts_and_a_witness_are_enough(lab):
    """Asked at the witness, which runs nothing itself."""
    witness = lab["h3"]
    witness.write_config(engine={"docker": "none"})
    lab.start_agents(ready=False)
    wait_for(lambda: len(witness.ready_nodes()) == 3, 20, "all are one cluster")
    log = serve(lab, witness)
    witness.kith_docker("service", "create", "-d", "--name", "every", "--mode", "global", lab.image)
    wait_for(lambda: all(lab[name].engine.running("every") == 1 for name in ("h1", "h2")), 20, "it runs on both")
    first = lab[log.last()[1]]
    first.power_off()
    wait_for(lambda: log.last()[1] not in (first.name, None), BACK_WITHIN, "it runs on the other")
    assert log.check() == 2 and witness.engine.containers("every") == []


@case(hosts=3, seconds=90)
def an_agent_that_is_back_soon_takes_it_over(lab):
    log = serve(lab, lab["h1"])
    container, name = log.last()
    lab[name].kill_agent()
    lab[name].start_agent()
    before = len(log.lines())
    time.sleep(20)  # longer than the guard would have let it run
    assert log.last()[0] == container and len(log.lines()) > before
    assert log.check() == 1


@case(hosts=3, seconds=200, patient=True)
def the_policy_changes_with_one_restart(lab):
    """Also `docker restart`, and a stop that takes longer than a whole lease."""
    host, log = lab["h1"], Log(lab)
    script = WRITER.replace("trap '' TERM", "trap 'if rm /shared/slow; then sleep 21; touch /shared/done; fi; exit' TERM")
    create(host, "db", 1, "sh", "-c", script,
           options=("--env", "ON={{.Node.Hostname}}", "--mount", f"type=bind,source={log.folder},target=/shared", "--stop-grace-period", "60s"))
    home = lab[wait_for(lambda: log.last()[1], 30, "db writes")]

    def change(option, writers):
        host.kith_docker("service", "update", "-d", option, "db")
        wait_for(lambda: log.check() == writers and "policy is changing" not in home.cli("explain", "db.1"), 60, option, every=0.5)
        assert log.last()[1] == home.name
        return log.last()[0]

    container = change("--label-add=io.kith.failover=majority", 2)
    for _ in range(2):
        home.docker("restart", container)
        before = len(log.lines())
        wait_for(lambda: len(log.lines()) > before + 40, 20, "it writes on")
    assert log.check() == 2 and guarded(home, container)

    open(os.path.join(log.folder, "slow"), "x").close()
    host.kith_docker("service", "update", "-d", "--force", "db")
    wait_for(lambda: log.check() == 3, 60, "the next one writes", every=0.5)
    assert os.path.exists(os.path.join(log.folder, "done"))

    container = change("--label-rm=io.kith.failover", 4)
    wait_for(lambda: not guarded(home, container), 10, "it needs no lease")
    assert home.engine.running("db") == 1 and log.check() == 4


def guarded(host, container):
    """Whether the host's guard knows the container: before that, nobody does once the agent dies too."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as guard:
        guard.settimeout(2)
        try:
            guard.connect(os.path.join(host.data_dir, "guard.sock"))
            guard.send(b"list")
            while (line := guard.recv(1 << 16).decode()).startswith("have "):
                if container in line:
                    return True
        except OSError:
            pass
    return False


def block_guard(host):
    """No guard can be started there; call what is returned to end that."""
    path = os.path.join(host.data_dir, "guard.sock")
    if os.path.exists(path):
        os.unlink(path)
    os.mkdir(path)
    return lambda: os.rmdir(path)


def errors(host, service):
    return host.kith_docker("service", "ps", "--no-trunc", "--format", "{{.Error}}", service)


@case(hosts=3, seconds=150)
def a_killed_guard_is_started_anew(lab):
    log = serve(lab, lab["h1"])
    container, name = log.last()
    first = guard_of(lab[name])
    os.kill(first, signal.SIGKILL)
    wait_for(lambda: guard_of(lab[name]) not in (None, first), 5, "another guard")
    wait_for(lambda: "guards_lost: 1" in lab[name].cli("status", "--verbose"), 5, "it is told")
    wait_for(lambda: guarded(lab[name], container), 5, "the second knows what the first knew")
    before = len(log.lines())
    lab[name].kill_agent()
    wait_for(lambda: log.last()[0] != container, BACK_WITHIN, "db runs elsewhere")
    assert log.check() == 2 and len(log.lines()) > before
    lab[name].start_agent()

    # Of a host that had neither the next agent ends what it finds.
    container, name = log.last()
    os.kill(lab[name].agent.pid, signal.SIGSTOP)  # it would start another
    os.kill(guard_of(lab[name]), signal.SIGKILL)
    lab[name].kill_agent()
    wait_for(lambda: guard_of(lab[name]) is None, 5, "no guard")
    lab[name].start_agent()
    wait_for(lambda: not any(one["Id"].startswith(container) for one in lab[name].engine.containers("db")), 10, "it is ended")
    wait_for(lambda: log.last()[0] != container, BACK_WITHIN, "db runs again")
    log.check()


@case(hosts=3, seconds=150)
def without_a_guard_nothing_runs_and_the_cause_is_told(lab):
    log = serve(lab, lab["h1"])
    container, name = log.last()
    end = block_guard(lab[name])
    os.kill(guard_of(lab[name]), signal.SIGKILL)
    wait_for(lambda: "no fencing watchdog can be started" in errors(lab["h1"], "db"), 15, "docker service ps says why it ended")
    assert "Address already in use" in errors(lab["h1"], "db"), errors(lab["h1"], "db")
    assert "majority services do not run on this host: no fencing watchdog" in lab[name].cli("status")
    wait_for(lambda: log.last()[0] != container, 120, "db runs again")
    assert log.last()[1] != name
    assert log.check() == 2
    end()
    wait_for(lambda: "no fencing watchdog" not in lab[name].cli("status"), 45, "the host is well again")


@case(hosts=2, seconds=60)
def what_cannot_keep_the_promise_is_refused_by_name(lab):
    host = lab["h1"]

    def refused(*options):
        done = host.kith_docker("service", "create", "-d", "--name", "db", "--label", "io.kith.failover=majority", *options, lab.image, check=False)
        assert done.returncode != 0
        return done.stderr

    assert "witness" in (words := refused()), words
    assert "start-first" in refused("--update-order", "start-first") or "stop-first" in refused("--update-order", "start-first")
    assert "Replicated" in refused("--mode", "global")
    assert "a job" in refused("--mode", "replicated-job")


@case(hosts=3, long=True, seconds=20)
def an_engine_that_wakes_late_starts_nothing(lab):
    """It was asked to start db while its host had the lease, and does so when another host runs it."""
    log = serve(lab, lab["h1"])
    first, name = log.last()
    others = lab.others(name)
    lab.cut(name)
    time.sleep(15)  # sooner, and both engines would be known to be down when the lease is free
    for host in others:
        host.dockerd.send_signal(signal.SIGSTOP)

    def asked():
        states = {task.get("NodeID"): task["Status"]["State"] for task in others[0].tasks("db") if task["DesiredState"] == "running"}
        nodes = {node["ID"]: node["Description"]["Hostname"] for node in others[0].kith.get("/nodes")}
        return [nodes[node] for node, state in states.items() if node in nodes and nodes[node] != name and state in ("preparing", "starting")]

    slow = lab[wait_for(asked, BACK_WITHIN, "another host has the lease, and its engine hangs")[0]]
    quick = next(host for host in others if host is not slow)
    quick.dockerd.send_signal(signal.SIGCONT)
    wait_for(lambda: log.last()[0] != first and log.last()[1] == quick.name, 90, f"db runs on {quick.name}")
    slow.dockerd.send_signal(signal.SIGCONT)
    slow.wait_docker()
    time.sleep(10)  # nothing may happen: there is no condition to poll for
    assert log.check() == 2
    assert log.last()[1] == quick.name
    lab.heal(name)


@case(hosts=1, agents=False, seconds=60)
def an_engine_cannot_start_what_has_lost_its_gate(lab):
    """What the guard relies on: a mount's source is looked for when the container is started, not when it is made."""
    host = lab["h1"]
    gate = os.path.join(host.dir, "gate")
    for kept in (True, False):
        open(gate, "w").close()
        name = f"gated-{kept}"
        host.docker("create", "--name", name, "--mount", f"type=bind,source={gate},target=/run/kith-lease,readonly", lab.image)
        if not kept:
            os.unlink(gate)
        done = host.docker("start", name, check=False)
        assert (done.returncode == 0) == kept, done.stderr
