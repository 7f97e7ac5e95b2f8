"""The events of a chaos run in which the user begins an operation. Its command or its agent may be killed, and nobody repeats it."""

import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Iterator
from typing import Any

from folders import put
from operations import ACTIVE, operations
from owner import project_state, wait_protected
from polling import wait_for
from random_runs.chaos_history import PROJECTS, SERVICES, STACK, Operation
from random_runs.chaos_scene import RECOVERY_S, Kind, Scene, recovers
from random_runs.chaos_workload import COMMAND_S
from systemd_host import DATA_FOLDER, SystemdHost

VICTIMS = ("", "command", "command", "agent", "agent")
LASTS_S = {"drill": 20, "move": 5, "restore": 12, "protect": 5, "eject": 3}  # about; the kill comes at any time within that
NOTES = "/named/notes /folder/notes"


def operate(scene: Scene, host: SystemdHost, project: str, kind: str, line: str, may_kill: bool = True) -> bool:
    """Types the command, and waits for the end of its operation. Returns whether that has finished."""
    victim, delay = scene.dice.choice(VICTIMS) if may_kill else "", scene.dice.uniform(0, LASTS_S[kind])
    unit = scene.history.unit(project)
    earlier, seen = {one["id"] for one in operations(host, unit)}, dict[str, Any]()
    record = Operation(scene.history.now(), kind, project)
    scene.history.operations.append(record)

    def look() -> dict[str, Any]:
        seen.update(next((one for one in operations(host, unit) if one["kind"] == kind and one["id"] not in earlier), {}))
        return seen

    scene.say(f"{host.name}:{project}$ {line}")
    command = scene.cluster.type(host, *line.split(), project=project)
    with contextlib.suppress(AssertionError):  # the check reports one that has not begun, or has not ended
        wait_for(lambda: look() or command.poll() is not None, COMMAND_S, every=0.1)
        if victim and seen:
            scene.last(delay)
            if look()["state"] in ACTIVE:
                record.killed = victim
                scene.say(f"kills its {victim}: {seen['summary']}")
                _kill(scene, command, scene.lab[seen["host"]] if victim == "agent" else None)
        wait_for(lambda: look().get("state") not in ACTIVE, RECOVERY_S, every=0.5)
    record.state, record.error = seen.get("state", ""), seen.get("error", "")
    try:
        record.status = command.wait(COMMAND_S)
    except subprocess.TimeoutExpired:
        _kill(scene, command, None)
    scene.say(f"the {kind} is {record.state or 'not begun'}{record.error and ': '}{record.error}")
    return record.state == "finished"


def _kill(scene: Scene, command: "subprocess.Popen[bytes]", agent_of: SystemdHost | None) -> None:
    """systemd starts an agent again."""
    if agent_of:
        scene.event.hit.append(agent_of.name)
        agent_of.kill_agent()
    else:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(command.pid, signal.SIGKILL)


def _see_place(scene: Scene, expected: SystemdHost) -> None:
    scene.history.see(f"the hosts of db after the {scene.event.kind}", [expected.name],
                      [host.name for host, _ in scene.cluster.running("db")])


def drill(scene: Scene) -> None:
    home = scene.primary(STACK)
    scene.event.changed = list(PROJECTS[STACK].services)
    operate(scene, scene.host, STACK, "drill", f"kith drill -p {STACK}")
    _see_place(scene, home)


def move(scene: Scene) -> None:
    target, = (host for host in scene.cluster.data_hosts if host is not scene.primary(STACK))
    scene.event.changed = list(PROJECTS[STACK].services)
    if operate(scene, scene.host, STACK, "move", scene.cluster.move_command(STACK, target)):
        _see_place(scene, target)


class Diary:
    """An idle project that exists for one event, so that an operation may stop it or take its writes back."""

    def __init__(self, scene: Scene) -> None:
        self.scene, self.name, self.notes = scene, f"diary{len(scene.history.events)}", list[str]()
        service = {"image": scene.lab.image, "restart": "always", "volumes": ["named:/named", "./folder:/folder"],
                   "command": ["sh", "-c", "trap 'sleep 2; exit' TERM; sleep 99999 & wait"]}
        put(scene.host, f"{DATA_FOLDER}/{self.name}/compose.yaml", json.dumps({"services": {"pages": service}, "volumes": {"named": {}}}))

    def writers(self) -> Iterator[tuple[SystemdHost, str, str]]:
        """Each with its container, and what runs that."""
        for host in self.scene.cluster.data_hosts:
            for one in host.engine.get("/containers/json"):
                if one["Names"][0].startswith((f"/{self.name}_pages", f"/{self.name}-pages")):
                    yield host, one["Id"], "kith" if "com.docker.swarm.task.id" in one["Labels"] else "Compose"

    def check_and_write(self, runner: str, note: str) -> None:
        """It has every note so far, and one writer."""
        writers, see = list(self.writers()), self.scene.history.see
        see(f"what runs {self.name} when it is {note}", [runner], [found for _, _, found in writers])
        for host, container, _ in writers[:1]:
            script = f"for f in {NOTES}; do touch $f; cat $f; echo {note} >> $f; done"
            found = host.docker_exec(container, "sh", "-ec", script)
            see(f"the notes of {self.name} when it is {note}", self.notes * 2, found.split())
            self.notes.append(note)

    def run(self, host: SystemdHost, script: str) -> None:
        self.scene.cluster.expect(host, script, self.name)

    def save(self, runner: str) -> str:
        """Takes a snapshot between two notes, and returns the command that restores it."""
        host = self.scene.host
        self.check_and_write(runner, "saved")
        self.run(host, f"kith snapshot create {self.name}")
        snapshot = json.loads(host.cli("snapshot", "ls", self.name, "--format", "json", timeout=COMMAND_S))[-1]["id"]
        self.check_and_write(runner, "changed")
        return f"kith snapshot restore {self.name} {snapshot} --yes"

    def operate(self, host: SystemdHost, kind: str, line: str) -> None:
        """The user tries once more if it was undone."""
        if not operate(self.scene, host, self.name, kind, line):
            self.check_and_write("Compose" if kind == "protect" else "kith", f"{kind}-undone")
            operate(self.scene, host, self.name, kind, line, may_kill=False)


def join_unit(scene: Scene) -> Diary:
    """In place, a new project is protected without a command."""
    scene.aim_at(scene.primary(STACK))
    diary = Diary(scene)
    diary.run(scene.host, "docker compose up -d")
    diary.check_and_write("Compose", "new")
    wait_protected(scene.host, diary.name, RECOVERY_S)
    return diary


def join_and_leave(scene: Scene) -> None:
    diary = join_unit(scene)
    diary.check_and_write("Compose", "protected")
    diary.run(scene.host, f"docker compose down -v; rm -r {DATA_FOLDER}/{diary.name}")


def restore_in_place(scene: Scene) -> None:
    diary = join_unit(scene)
    unit = project_state(scene.host, diary.name)["unit"]
    scene.event.changed = [service for service, project in SERVICES.items() if scene.history.unit(project) == unit]
    line = diary.save("Compose")
    if operate(scene, scene.dice.choice(scene.cluster.data_hosts), unit, "restore", line):
        diary.notes.remove("changed")
    if recovers(scene.users):
        diary.check_and_write("Compose", "restored")
    for host, _, _ in list(diary.writers()):
        diary.run(host, f"docker compose down -v; rm -r {DATA_FOLDER}/{diary.name}")


def protect_and_eject(scene: Scene) -> None:
    if scene.history.in_place:
        return join_and_leave(scene)
    diary, heir = Diary(scene), scene.dice.choice(scene.cluster.data_hosts)
    diary.run(scene.host, "docker compose up -d")
    diary.check_and_write("Compose", "new")
    diary.operate(scene.host, "protect", "kith protect --yes")
    diary.check_and_write("kith", "protected")
    with contextlib.suppress(AssertionError):  # then the ejection fails
        wait_for(heir.path(f"{DATA_FOLDER}/{diary.name}/compose.yaml").exists, RECOVERY_S, every=0.5)
    diary.operate(heir, "eject", "kith eject --yes")
    diary.run(heir, "docker compose up -d")
    diary.check_and_write("Compose", "ejected")
    diary.run(heir, "docker compose down -v")


def restore(scene: Scene) -> None:
    """It takes back exactly the notes after the snapshot, or none. The standby then has the same."""
    if scene.history.in_place:
        return restore_in_place(scene)
    diary = Diary(scene)
    diary.run(scene.host, "kith protect --yes")
    line = diary.save("kith")
    if operate(scene, scene.dice.choice(scene.cluster.data_hosts), diary.name, "restore", line):
        diary.notes.remove("changed")
    diary.check_and_write("kith", "restored")
    standby, = (host for host in scene.cluster.data_hosts if host is not scene.host)
    diary.run(standby, "kith eject --yes; docker compose up -d")
    diary.check_and_write("Compose", "ejected")
    diary.run(standby, "docker compose down -v")


KINDS = {name: Kind(act, hits="none", calm=True) for name, act in
         {"drill": drill, "move-stack": move, "snapshot-restore": restore, "protect-and-eject": protect_and_eject}.items()}
