"""A `kith move` whose source, target or agent dies ends, or says what it waits for."""

import contextlib
import os
import signal
import subprocess
import tempfile
from pathlib import Path

import suggestions
from cases import case, create, wait_known
from copies import LABELS, volume_path, wait_standby, warnings
from lab import wait_for
from service_data import fill, reads

PHASES = ("copying", "stopping", "switching")
# A task that does not stop while /tmp/hold exists.
HOLDS = ("sh", "-c", "trap 'while test -e /tmp/hold; do sleep 0.1; done; exit' TERM; while :; do sleep 0.1; done")
NOTICES = 30  # seconds in which a host is seen to be down, and the command says so


class Command:
    """A `kith move` that runs beside the test."""

    def __init__(self, process, path):
        self.process, self.path = process, path

    def says(self, *texts):
        def found():
            said = self.path.read_text()
            assert all(text in said for text in texts), said[-500:]
            return True

        wait_for(found, NOTICES, f"the command says {texts}")

    def ends(self, status, text):
        assert self.process.wait(90) == status, self.path.read_text()
        self.says(text)


@contextlib.contextmanager
def moving(agent, target):
    with tempfile.NamedTemporaryFile(dir=agent.lab.dir) as output, subprocess.Popen(
            [agent.binary, "move", "app.1", target.name], env=os.environ | {"KITH_SOCKET": agent.kith_socket},
            stdout=output, stderr=output) as process:
        try:
            yield Command(process, Path(output.name))
        finally:
            process.kill()


def start_app(lab, *options):
    """On h1. The commands talk to h3, which cannot run it."""
    for host in lab.others("h3"):
        host.stop_agent()
        host.start_agent(volumes={"bandwidth_mbit": 16})
    wait_for(lambda: all(set(host.nodes().values()) == {"ready"} for host in lab), 30, "the agents are back")
    fill(lab["h1"], "site")
    create(lab["h1"], "app", 1, *HOLDS, options=("--no-resolve-image", "--mount", "source=site,target=/data", "--stop-grace-period", "5m",
                                                 "--constraint", "node.hostname!=h3", *options))
    assert reads(lab, "app") == ("h1", "years")


def in_task(host, *argv):
    host.docker("exec", host.engine.containers("app")[0]["Id"], *argv, check=False)


@contextlib.contextmanager
def held_in(phase, agent, source, target):
    """Yields a command whose move stays in that phase, and a function that lets it go on."""
    def begun():
        now = source.kith.get("/kith/v1/move/progress", slot="app.1")
        return now["state"] == "copying" and now["sent_bytes"] if phase == "copying" else now["state"] == "stopping"

    wait_known(agent.lab, "app", 30)
    if phase == "copying":
        (volume_path(source, "site") / "large").write_bytes(os.urandom(12 << 20))
    else:
        in_task(source, "touch", "/tmp/hold")
    with moving(agent, target) as command, contextlib.ExitStack() as holds:
        wait_for(begun, 60, "the move has begun")
        if phase == "stopping":
            holds.callback(lambda: source.init and in_task(source, "rm", "/tmp/hold"))
        if phase == "switching":
            # The target needs its Docker for the last round and the promotion, and its agent only for the promotion.
            target.agent.send_signal(signal.SIGSTOP)
            in_task(source, "rm", "/tmp/hold")
            wait_for(lambda: source.kith.get("/kith/v1/move/progress", slot="app.1")["state"] != "stopping", 60, "the handover")
            target.dockerd.send_signal(signal.SIGSTOP)
            holds.callback(lambda: target.init and target.dockerd.send_signal(signal.SIGCONT))
            target.agent.send_signal(signal.SIGCONT)
            command.says(f"waiting for {target.name} to switch to its copy")
        yield command, holds.close


def boot(host):
    host.power_on()
    host.start_agent()


def arrives(lab, command, target):
    command.ends(0, f"app.1 runs on {target.name}")
    assert reads(lab, "app", hosts=[target]) == (target.name, "years")


@case(hosts=3, seconds=400, patient=True)
def a_move_whose_source_dies_waits_for_it_until_it_has_handed_over(lab):
    source, target, agent = lab
    start_app(lab)
    for phase in PHASES:
        with held_in(phase, agent, source, target) as (command, release):
            source.power_off()
            release()
            if phase != "switching":
                command.says(f"{source.name} is down; waiting", f"app.1 waits for {source.name} (down), which has its data")
                boot(source)
            arrives(lab, command, target)
        source, target = target, source


@case(hosts=3, seconds=400, patient=True)
def a_move_whose_target_dies_waits_for_it(lab):
    source, target, agent = lab
    start_app(lab)
    for phase in PHASES:
        with held_in(phase, agent, source, target) as (command, release):
            if phase == "stopping":
                command.says(f"waiting for {source.name} to stop app.1 and send the last changes")
            target.power_off()
            command.says(f"{target.name} is down; waiting")
            release()
            if phase == "switching":
                command.says(f"`kith move app.1 {source.name}` starts it")
            boot(target)
            arrives(lab, command, target)
        source, target = target, source


@case(hosts=3, seconds=240)
def a_move_whose_targets_docker_hangs_at_the_end_is_undone(lab):
    source, target, agent = lab
    start_app(lab)
    with held_in("stopping", agent, source, target) as (command, release):
        target.dockerd.send_signal(signal.SIGSTOP)
        try:
            release()
            command.ends(1, "Docker")
            assert reads(lab, "app", hosts=[source]) == (source.name, "years")
        finally:
            target.dockerd.send_signal(signal.SIGCONT)


@case(hosts=3, seconds=400, patient=True)
def a_move_whose_agent_dies_waits_a_minute_for_it(lab):
    source, target, agent = lab
    start_app(lab)
    for phase in PHASES:
        with held_in(phase, agent, source, target) as (command, release):
            if phase == "stopping":
                agent.agent.send_signal(signal.SIGSTOP)  # its socket stays open
            else:
                agent.kill_agent()
            command.says("no agent answers", "; waiting")
            agent.kill_agent()
            release()
            if phase == "switching":
                command.ends(1, "The move may go on; run the command again")
                assert reads(lab, "app") == (target.name, "years")
            else:
                agent.start_agent()
                arrives(lab, command, target)
        source, target = target, source


@case(hosts=3, seconds=240)
def a_move_whose_source_dies_names_the_failover_that_it_waits_for(lab):
    source, target, agent = lab
    start_app(lab, *LABELS, "--label=io.kith.failover=eager", "--label=io.kith.volume-delay=20s")
    wait_standby(source, "site")
    with held_in("stopping", agent, source, target) as (command, release):
        source.power_off()
        release()
        command.says("h1 is down; waiting", "app.1 fails over to h2 once its host has been down for 20 s")
        arrives(lab, command, target)


@case(hosts=3, seconds=180)
def a_move_without_data_ends_when_its_target_dies(lab):
    # Only the first task will pass its health check.
    create(lab["h1"], "app", 1, options=("--no-resolve-image", "--label", "io.kith.rebalance=manual", "--mount", "type=tmpfs,target=/run",
                                         "--health-cmd", "test -e /run/up", "--health-interval", "1s", "--health-start-period", "5m"))
    source = lab[reads(lab, "app")[0]]
    in_task(source, "touch", "/run/up")
    wait_known(lab, "app", 30)
    target, agent = lab.others(source.name)
    with moving(agent, target) as command:
        command.says(f"waiting for app.1 to start on {target.name}; it still runs on {source.name}")
        target.power_off()
        command.ends(1, f"{target.name} is down, and app.1 runs on {source.name}")


@case(hosts=2, patient=True, seconds=200)
def the_moves_that_are_suggested_for_a_host_that_has_left_name_another_host(lab):
    stays, leaves = lab
    leaves.docker("run", "--rm", "--network", "none", "-v", "db:/data", lab.image, "touch", "/data/rows")
    create(leaves, "db", 1, options=("--no-resolve-image", "--mount", "src=db,dst=/data"))
    wait_for(lambda: leaves.engine.running("db"), 30, "db runs with its data")
    assert "kith move db.1 h1" in suggestions.commands(leaves.cli("leave", timeout=90))
    wait_for(lambda: stays.cli("node", "rm", "h2", check=False).returncode == 0, 30, "h2 is removed", every=1)
    wait_for(lambda: "Bring its data to a host" in warnings(stays), 30, "status says that db waits", every=0.5)
    suggestions.follow(stays, warnings(stays), "kith move", answer="y")
    wait_for(lambda: stays.engine.running("db"), 30, "db runs on h1")
