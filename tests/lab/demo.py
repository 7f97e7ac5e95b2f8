"""The demo: on three hosts on this machine, a Compose project is protected and survives a power cut of its database's host."""

import json
import math
import sys
import threading
import time

import versions
from downloads import Unavailable
from lab import Lab, wait_for
from owner import DISK_MB, Owner
from visitors import WordPress

NAMES = ("nas", "nuc", "pi")
BOLD, GREY, PLAIN = ("\033[1m", "\033[2m", "\033[0m") if sys.stdout.isatty() else ("", "", "")


def title(text):
    print(f"\n{BOLD}{text}{PLAIN}", flush=True)


class Events:
    """Prints what one host's `kith events -f` says, with the seconds since `mark()`."""

    WORDS = {"running": "runs on", "shutdown": "ends on", "failed": "fails on"}

    def __init__(self, host):
        self.host = host.name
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
            text = event["text"] if event["type"] == "node" else None
            if event["type"] == "task" and event["action"] in self.WORDS:
                text = f"{event['name']} {self.WORDS[event['action']]} {event['attributes'].get('node', self.host)}"
            if text:
                print(f"  {seconds:6.2f} s  {text}", flush=True)

    def close(self):
        self.process.terminate()
        self.process.wait()
        self.reader.join(2)
        self.process.stdout.close()


def type_in(owner, host, command):
    print(f"{GREY}{host.name}# {command}{PLAIN}", flush=True)
    print("\n".join("  " + line for line in owner.run(host, command).rstrip().splitlines()), flush=True)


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


def play(lab, compose):
    nas, nuc, pi = lab
    owner = Owner(lab, WordPress, compose)
    title("WordPress, MariaDB, Redis and nginx run on nas under Docker Compose")
    visitor = owner.start_under_compose(nas)
    type_in(owner, nas, "ls -A")
    show_posts(visitor)

    title("nas, nuc and pi run the same agent; pi has no Docker, and there is no manager")
    pi.stop_docker()
    pi.write_config(engine={"docker": "none"})
    lab.start_agents(ready=False)
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 60, "the hosts are one cluster")
    type_in(owner, nas, "kith node ls")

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
        play(lab, compose)
    left = lab.leaks()
    title("everything is taken down")
    print("  left behind: " + ("; ".join(left) if left else "nothing"))
    print(f"  {time.monotonic() - begun:.1f} s in all")
    return 1 if left else 0


if __name__ == "__main__":
    sys.exit(main())
