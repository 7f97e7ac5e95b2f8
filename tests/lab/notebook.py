"""A small Compose project with every kind of data, for the tests of drill, move, down and eject."""

import subprocess
import time
from pathlib import Path
from typing import Any

import versions
from folders import mount_own_folder, own_folders, put
from host import Host
from lab import Lab, image_tar, wait_for

# db logs each start and each orderly stop, so a switch that drops the last write shows. web fails on a host with /run/spoilt/web.
COMPOSE = """\
services:
  db:
    image: notebook:1
    container_name: book-keeper
    restart: unless-stopped
    command: [sh, -c, "trap 'echo stop >> /named/runs; exit' TERM; echo start >> /named/runs; sleep 9999 & wait"]
    volumes: ["named:/named", "./folder:/folder", "./single.db:/single"]
  web:
    image: notebook:1
    restart: always
    command: [sh, -c, "test ! -e /spoilt/web && exec /lab/web"]
    ports: ["8080:80"]
    volumes: ["/scratch", "/run/spoilt:/spoilt:ro"]
  migrate:
    image: notebook:1
    command: [touch, /cache/done]
    profiles: [extras]
  idle:
    image: lab:1
    restart: always
    profiles: [extras]
volumes: {named: {}}
"""
FILES = {"book-keeper": ("/named/notes", "/folder/notes", "/single", "/cache/notes"), "book-web-1": ("/cache/notes", "/scratch/notes")}


class Notebook:
    """Its files and its image begin on the first host. A third host is a witness."""

    def __init__(self, lab: Lab, witness: bool = True) -> None:
        self.lab, self.folder, self.address = lab, f"{own_folders(lab)}/book", f"{lab.subnet}.50"
        self.notes: list[str] = []
        first, second, *witnesses = list(lab)[:None if witness else 2]
        self.build(first, "first")
        put(first, f"{self.folder}/compose.yaml", COMPOSE)
        put(first, f"{self.folder}/single.db", "")
        lab.start_agents([first, second], timeout=60)
        for third in witnesses:
            third.stop_docker()
            third.start_agent(engine={"docker": "none"})
        wait_for(lambda: len(first.nodes()) == 2 + len(witnesses), 60, "the hosts have met")

    @staticmethod
    def build(host: Host, edition: str) -> None:
        host.import_image(image_tar(), "notebook:1", ('VOLUME ["/cache"]', f"ENV EDITION={edition}"))

    def start(self, host: Host, command: str, socket: str = "", binary: Path | None = None) -> "subprocess.Popen[str]":
        """`kith ...` or `compose ...`, in the project's folder. `binary`: another kith than the host's."""
        program, *arguments = command.split()
        path = Path(binary or host.binary).absolute() if program == "kith" else versions.compose()
        env = host.client_env(KITH_SOCKET=socket or host.kith_socket, DOCKER_HOST=f"unix://{host.docker_socket}")
        process: subprocess.Popen[str] = host.spawn("env", "-C", self.folder, str(path), *arguments, env=env, text=True,
                                                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return process

    def run(self, host: Host, command: str, status: int = 0, binary: Path | None = None) -> str:
        process = self.start(host, command, binary=binary)
        output = process.communicate(timeout=400)[0]
        assert process.returncode == status, output
        return output

    @staticmethod
    def _inside(host: Host, container: str, *command: str) -> list[str]:
        """Under kith or under Compose, but only on that host."""
        tasks = host.engine.containers("book_db" if container == "book-keeper" else "book_web")
        return str(host.docker_exec(tasks[0]["Id"] if tasks else container, *command)).split()

    def check_and_write(self, host: Host, note: str) -> None:
        """The project runs on that host, with every earlier note in each of its places."""
        for container, files in FILES.items():
            found = wait_for(lambda: self._inside(host, container, "sh", "-c", 'for f; do echo $f; cat $f; done; :', "-", *files), 90,
                             f"{container} runs on {host.name}", every=0.5)
            assert found == [line for file in files for line in (file, *self.notes)], (note, container, found)
            self._inside(host, container, "sh", "-ec", 'for f; do echo $0 >> $f; sync $f $(dirname $f); done', note, *files)
        self.notes.append(note)

    def runs(self, host: Host) -> list[str]:
        return self._inside(host, "book-keeper", "cat", "/named/runs")

    def state(self, host: Host) -> dict[str, Any]:
        return next(one for one in host.kith.get("/kith/v1/projects") if one["name"] == "book")

    def wait_protected(self, host: Host) -> None:
        """Until the standby has all that was written before this call."""
        begun = time.monotonic()

        def caught_up() -> bool:
            waited, state = time.monotonic() - begun, self.state(host)
            assert state["protection"] in ("protected", "manual") and state["lag_ms"] < 1000 * waited, state["summary"]
            return True

        wait_for(caught_up, 150, "the project is protected", every=0.5)

    def boot(self, host: Host) -> None:
        host.power_on(mount_own_folder)
        for other in self.lab.others(host.name):
            other.run("ip", "neighbour", "flush", "to", host.address)  # a lab host boots with another MAC address
        host.start_agent(timeout=60)
        wait_for(lambda: all({"h1", "h2"} <= set(one.ready_nodes()) for one in self.lab), 90, "all hosts are back", every=0.3)
