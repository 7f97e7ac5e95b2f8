"""The demo, on three hosts on this machine.

First they become a cluster from one YAML file, and a service survives a cut cable. Then a Compose project is protected, and survives a
power cut of its database's host.
"""

import json
import math
import sys
import threading
import time
from pathlib import Path

import versions
from cases import each_once, views_agree
from downloads import Unavailable
from lab import Lab, wait_for
from owner import DISK_MB, Owner
from visitors import WordPress

NAMES = ("nas", "nuc", "pi")
# The lab's hosts share this machine's /var/lib, and the lab needs to reach their sockets.
LAB_PATHS = "s|^data_dir:.*|data_dir: /run/host/kith\\napi: {socket: /run/host/kith.sock}|"
REPLICAS = 6
BOLD, GREY, PLAIN = ("\033[1m", "\033[2m", "\033[0m") if sys.stdout.isatty() else ("", "", "")


def title(text):
    print(f"\n{BOLD}{text}{PLAIN}", flush=True)


class Events:
    """Prints what one host's `kith events -f` says, with the seconds since `mark()`."""

    TASK_ACTIONS = ("running", "shutdown", "failed")

    def __init__(self, host):
        self.process = host.events()
        self.zero = 0.0
        self.since_ms = math.inf
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def mark(self):
        self.zero = time.monotonic()
        self.since_ms = time.time() * 1000

    def _read(self):
        for line in self.process.stdout:
            seconds = time.monotonic() - self.zero
            if not line.strip() or (event := json.loads(line))["at_ms"] < self.since_ms:
                continue
            if event["type"] == "node" or (event["type"] == "task" and event["action"] in self.TASK_ACTIONS):
                print(f"  {seconds:6.2f} s  {event['summary']}", flush=True)

    def close(self):
        self.process.terminate()
        self.process.wait()
        self.reader.join(2)
        self.process.stdout.close()


def type_in(owner, host, command, before=""):
    """`before` runs first, and is not shown."""
    print(f"{GREY}{host.name}# {command}{PLAIN}", flush=True)
    for line in owner.run(host, before + command).rstrip().splitlines():
        print("  " + line, flush=True)


def type_at_cluster(owner, host, command):
    type_in(owner, host, command, before=f"export DOCKER_HOST=unix://{host.kith_socket}; ")


def form_cluster(lab, owner):
    nas = lab[0]
    title("nas, nuc and pi get the same YAML file, with no address in it; there is no manager")
    type_in(owner, nas, "kith init > kith.yaml")
    text = owner.run(nas, f"sed '{LAB_PATHS}' kith.yaml")
    print(f"{GREY}  With the lab's paths for data and socket, each host runs `kith agent` on:{PLAIN}")
    print("\n".join("  " + line for line in text.splitlines() if not line.startswith("#")), flush=True)
    for host in lab:
        host.write_config(text)
    lab.start_agents(timeout=60)
    print(f"{GREY}  DOCKER_HOST names kith's socket, which serves Docker's API for the whole cluster.{PLAIN}")
    type_at_cluster(owner, nas, "docker node ls")


def show_replicas(owner, host, hosts, count):
    """Once `hosts` run every replica, and `host` knows it."""
    def known():
        running = [task for task in host.tasks("web") if task["DesiredState"] == task["Status"]["State"] == "running"]
        return len(running) == count and each_once(host.lab, "web", count, hosts)

    wait_for(known, 60, f"{count} replicas run")
    type_at_cluster(owner, host, "docker service ps web -f desired-state=running --format 'table {{.Name}}\t{{.Node}}\t{{.CurrentState}}'")


def call_by_name(owner, host, hosts):
    """From a container of `host`, until each of `hosts` has answered."""
    def all_answer():
        answers = host.docker("exec", "client", "sh", "-c", f"for i in $(seq {2 * REPLICAS}); do timeout 2 wget -qO- web; done")
        return all(one.name in answers for one in hosts)

    wait_for(all_answer, 60, "the replicas answer", every=0.5)
    type_in(owner, host, f"docker exec client sh -c 'for i in $(seq {REPLICAS}); do wget -qO- http://web; done'")


def run_a_service(lab, owner):
    nas, nuc, pi = lab
    title("a service on an overlay network is reached by its name, across hosts")
    type_at_cluster(owner, nas, "docker network create --driver overlay --attachable app")
    type_at_cluster(owner, nas, f"docker service create -d --name web --replicas {REPLICAS} --network app "
                                f"--hostname 'web.{{{{.Task.Slot}}}}-on-{{{{.Node.Hostname}}}}' {lab.image} /lab/web")
    type_at_cluster(owner, nuc, f"docker run -d --name client --network app {lab.image}")
    call_by_name(owner, nuc, [nas, nuc, pi])
    show_replicas(owner, nas, [nas, nuc, pi], REPLICAS)

    title("the cable of nas, where the service was created, is cut; events at nuc")
    events = Events(nuc)
    try:
        events.mark()
        lab.cut(nas.name)
        wait_for(lambda: each_once(lab, "web", REPLICAS, [nuc, pi]), 60, "the replicas of nas run elsewhere")
        seconds = time.monotonic() - events.zero
    finally:
        events.close()
    print(f"  {seconds:6.2f} s  {BOLD}all {REPLICAS} replicas run on nuc and pi{PLAIN}", flush=True)
    call_by_name(owner, nuc, [nuc, pi])

    title("any host that is left accepts changes")
    type_at_cluster(owner, pi, f"docker service scale -d web={REPLICAS + 2}")
    show_replicas(owner, nuc, [nuc, pi], REPLICAS + 2)

    title("nas is plugged in again, and learns of the change")
    lab.heal(nas.name)
    wait_for(lambda: views_agree(list(lab)) and each_once(lab, "web", REPLICAS + 2), 60, "the hosts are one cluster")
    type_at_cluster(owner, nas, "docker service ls")
    type_at_cluster(owner, nas, "docker service rm web")
    nuc.docker("rm", "--force", "client")
    lab.wait_running("web", 0, 60)


def show_posts(visitor):
    visitor.wait_served()
    print(f"  http://{visitor.address}:{visitor.port}/ has these posts, each with its upload: {', '.join(visitor.entries)}", flush=True)


def pull_plug(victim, survivor, visitor):
    events = Events(survivor)
    try:
        events.mark()
        victim.power_off()
        visitor.wait_served()
        print(f"  {time.monotonic() - events.zero:6.2f} s  {BOLD}WordPress answers again, at the same address{PLAIN}", flush=True)
    finally:
        events.close()


def protect_wordpress(lab, owner):
    nas, nuc, pi = lab
    title("pi stops its Docker, and stays as a full member that breaks ties")
    pi.stop_agent()
    pi.stop_docker()
    pi.write_config(Path(pi.config_path).read_text() + "engine: {docker: none}\n")
    pi.start_agent()
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 60, "pi runs nothing")
    type_in(owner, nas, "kith node ls")

    title("WordPress, MariaDB, Redis and nginx run on nas under Docker Compose")
    visitor = owner.start_under_compose(nas)
    type_in(owner, nas, "ls -A")
    show_posts(visitor)

    title("one command protects the host, with no restart and no edit of a file")
    type_in(owner, nas, f"kith protect --all --yes --address {owner.floating}")
    visitor.address = owner.floating
    visitor.store("under-kith")
    owner.wait_protected(nuc)
    show_posts(visitor)

    title("nas, the database's host, loses power; events at nuc")
    pull_plug(nas, nuc, visitor)
    visitor.store("after-the-power-cut")
    type_in(owner, nuc, "docker compose ps --format 'table {{.Name}}\t{{.Status}}'")
    show_posts(visitor)

    title("nas boots, and becomes the standby")
    owner.boot(nas)
    owner.wait_protected(nas)
    type_in(owner, nas, "kith status")


def find_compose():
    try:
        return versions.compose()
    except Unavailable:
        return versions.debian_compose()


def main():
    begun = time.monotonic()
    try:
        WordPress.build_images()
        compose = find_compose()
        lab = Lab(names=NAMES, disk_mb=DISK_MB)
    except Unavailable as error:
        raise SystemExit(f"the demo cannot start: {error}") from None
    with lab:
        owner = Owner(lab, WordPress, compose)
        form_cluster(lab, owner)
        run_a_service(lab, owner)
        protect_wordpress(lab, owner)
    left = lab.leaks()
    title("everything is taken down")
    print("  left behind: " + ("; ".join(left) if left else "nothing"))
    print(f"  {time.monotonic() - begun:.1f} s in all")
    return 1 if left else 0


if __name__ == "__main__":
    sys.exit(main())
