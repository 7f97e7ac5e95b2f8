"""The demo: three Docker hosts on this machine become a cluster, serve a web application, and lose a host under traffic."""

import itertools
import json
import math
import os
import sys
import threading
import time

import shop_stack as shop
from downloads import Unavailable
from lab import Lab

NAMES = ("alder", "birch", "cedar")
SHOWN_SECONDS = 2  # of traffic before and after the failover
BOLD, GREY, PLAIN = ("\033[1m", "\033[2m", "\033[0m") if sys.stdout.isatty() else ("", "", "")


def title(text):
    print(f"\n{BOLD}{text}{PLAIN}", flush=True)


def shown(command, output):
    print(f"{GREY}$ {command}{PLAIN}\n" + "\n".join("  " + line for line in output.rstrip().splitlines()), flush=True)


class Events:
    """Prints what one host's `kith events -f` says, with the seconds since `mark()`."""

    WORDS = {"running": "runs on", "shutdown": "ends on", "failed": "fails on"}

    def __init__(self, host):
        self.host = host.name
        self.process = host.events()
        self.zero = 0.0
        self.muted = True
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def mark(self):
        self.zero = time.monotonic()
        self.muted = False

    def _read(self):
        for line in self.process.stdout:
            seconds = time.monotonic() - self.zero
            if self.muted or not line.strip():
                continue
            event = json.loads(line)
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


def show_replicas(host):
    command = ("stack", "ps", "shop", "--filter", "desired-state=running", "--format", "table {{.Name}}\t{{.Image}}\t{{.Node}}\t{{.CurrentState}}")
    shown(f"docker -H {host.name} stack ps shop", host.kith_docker(*command))


def show_answers(hosts):
    for index, host in enumerate(hosts):
        shown(f"wget -qO- http://{host.address}:{shop.PORT}/   # {host.name}", shop.get(hosts[index - 1], host))


def show_requests(clients, zero):
    """One line for each second since `zero`, by when the request was sent."""
    attempts = sorted(one for client in clients for one in client.attempts)
    for second, group in itertools.groupby(attempts, lambda one: math.floor(one.begun - zero)):
        sent = list(group)
        nodes = [shop.fields(one.answer)["node"] for one in sent if not one.fault]
        print(f"  {second:3} s  {len(nodes):2} of {len(sent):2} answered   {' '.join(sorted(set(nodes)))}")


def lose_host(lab, victim):
    """Powers the host off under traffic, and returns the clients that sent it."""
    survivors = lab.others(victim.name)
    events = Events(survivors[0])
    try:
        with shop.traffic(survivors) as clients:
            time.sleep(SHOWN_SECONDS)
            events.mark()
            victim.power_off()
            shop.wait_ready(lab, survivors)
            print(f"  {time.monotonic() - events.zero:6.2f} s  {BOLD}every replica is healthy again{PLAIN}", flush=True)
            time.sleep(SHOWN_SECONDS)
    finally:
        events.close()
    title("HTTP requests to the other two hosts meanwhile, without retries, and where the app answered them")
    show_requests(clients, events.zero)
    return clients


def play(lab):
    hosts = list(lab)
    database = hosts[0]
    title(f"{len(NAMES)} hosts, each with its own Docker engine and the same agent; there is no manager")
    lab.start_agents()
    shown(f"docker -H {NAMES[0]} node ls", hosts[0].kith_docker("node", "ls"))

    title("nginx, a web app and PostgreSQL, with two networks, a secret and a published port")
    shown(f"docker -H {NAMES[1]} stack deploy -c {os.path.relpath(shop.COMPOSE_FILE)} shop", shop.deploy(hosts[1], database))
    shop.wait_ready(lab, hosts)
    show_replicas(hosts[2])

    title("every host answers on the port, and each request writes a row")
    show_answers(hosts)

    victim = shop.busiest(hosts[1:])
    title(f"{victim.name} loses power; events at {NAMES[0]}")
    visits = {answer["visit"] for answer in shop.answers(lose_host(lab, victim))}
    assert visits and visits <= shop.stored_visits(database), "an answered request has no row in the database"
    print(f"  {BOLD}PostgreSQL has a row for each of the {len(visits)} answered requests{PLAIN}")
    show_replicas(database)

    title(f"{victim.name} boots, rejoins and answers again")
    victim.power_on()
    lab.start_agents([victim])
    shop.wait_ready(lab, hosts)
    show_answers(hosts)


def main():
    begun = time.monotonic()
    try:
        lab = Lab(names=NAMES, images=shop.IMAGES)
    except Unavailable as error:
        raise SystemExit(f"the demo cannot start: {error}") from None
    with lab:
        play(lab)
    left = lab.leaks()
    title("everything is taken down")
    print("  left behind: " + ("; ".join(left) if left else "nothing"))
    print(f"  {time.monotonic() - begun:.1f} s in all")
    return 1 if left else 0


if __name__ == "__main__":
    sys.exit(main())
