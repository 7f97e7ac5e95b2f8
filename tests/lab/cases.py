"""What a lab test is, and what many of them ask."""

import copy
import inspect
import os
import threading
import time

from lab import wait_for


class Skip(Exception):
    """This machine cannot do what the test needs."""


class Case:
    def __init__(self, body, hosts, agents, long, alone, seconds, needs, lab):
        self.body = body
        self.hosts = hosts
        self.lab = lab
        self.agents = agents
        self.long = long
        self.alone = alone
        self.seconds = seconds
        self.needs = needs
        self.area, _, self.module = body.__module__.rpartition(".")
        self.line = body.__code__.co_firstlineno
        self.full_name = f"{self.module.removeprefix('test_')}: {body.__name__.replace('_', ' ')}"
        self.wants_long = "long" in inspect.signature(body).parameters

    def with_lab(self, **lab):
        other = copy.copy(self)
        other.lab = self.lab | lab
        return other

    def on_engine(self, engine):
        other = self.with_lab(engine=engine)
        other.full_name = f"{self.full_name} [{engine}]"
        return other

    def limit(self, long):
        return self.seconds * 10 if long else self.seconds


def case(hosts=3, agents=True, long=False, alone=False, seconds=120, needs=(), **lab):
    """A test of that many hosts, with agents that have met each other unless told otherwise.

    `long=True`: only in the long run. A body with a parameter `long` is told which run it is in. `lab`: what else Lab takes.
    `alone=True`: with no other lab beside it; for what hangs on fractions of a second, or would disturb another.
    `needs`: functions that download or build something. They run before the first test starts; Unavailable skips the test.
    """
    return lambda body: Case(body, hosts, agents, long, alone, seconds, needs, lab)


def create(host, name, replicas, *command, options=()):
    """`docker service create -d` at the host's agent; the service's id."""
    return host.kith_docker("service", "create", "-d", "--name", name, "--replicas", str(replicas), *options,
                            host.lab.image, *command).split("\n")[0].strip()


def slots(lab, service, hosts=None):
    """{slot: [hosts on which a container of it runs]}, from the engines themselves."""
    found = {}
    for host, containers in zip(hosts or list(lab), lab.each(lambda host: host.engine.containers(service), hosts)):
        for container in containers:
            slot = int(container["Names"][0].lstrip("/").removeprefix(f"{service}.").split(".")[0])
            found.setdefault(slot, []).append(host.name)
    return found


def each_once(lab, service, count, hosts=None):
    found = slots(lab, service, hosts)
    return sorted(found) == list(range(1, count + 1)) and all(len(where) == 1 for where in found.values())


def wait_each_once(lab, service, count, timeout, hosts=None):
    begun = time.monotonic()
    try:
        wait_for(lambda: each_once(lab, service, count, hosts), timeout, f"each of the {count} slots of {service} runs once")
    except AssertionError as late:
        raise AssertionError(f"{late}; now: {sorted(slots(lab, service, hosts).items())}") from None
    return time.monotonic() - begun


def wait_known(lab, service, timeout=10):
    """Until every agent shows as running just what the engines run: a container is there before its record is."""
    def known():
        there = {container["Id"] for host in lab for container in host.engine.containers(service)}
        shown = lambda host: {task["Status"]["ContainerStatus"]["ContainerID"] for task in host.tasks(service) if task["Status"]["State"] == "running"}
        return there and all(shown(host) == there for host in lab)

    wait_for(known, timeout, f"every host knows what runs of {service}")


def wait_networks(hosts, *names):
    """Until each agent knows all of them: what was made first need not arrive first."""
    wait_for(lambda: all(set(names) <= set(host.kith_docker("network", "ls", "--format", "{{.Name}}").split()) for host in hosts),
             10, f"every host knows {', '.join(names)}")


def wait_settled(lab, service, count, timeout):
    """Until the copies are spread evenly, each slot once, and nothing has moved for two seconds.

    A copy of work that is handed back runs beside the one it takes over from for a moment: while anything
    is on the move, a slot with two copies is no fault. Services that are made in one moment need this too before
    their containers are noted: a host that has heard of only one places otherwise, which is evened out afterwards.
    """
    def settled():
        for _ in range(10):
            counts = [host.engine.running(service) for host in lab]
            if max(counts) - min(counts) > 1 or not each_once(lab, service, count):
                return False
            time.sleep(0.2)
        return True

    wait_for(settled, timeout, f"{service} even and at rest")


def secrets_in_memory(host):
    """What the host's agent keeps for its tasks; the folder is made for the first task that needs it."""
    folder = os.path.join(os.path.dirname(host.kith_socket), "kith-tasks-*")
    return host.run("sh", "-c", f"for folder in {folder}; do test ! -d $folder || ls $folder; done").split()


def containers(lab, service, hosts=None):
    """{container id: when it started}."""
    return {container["Id"]: host.engine.get(f"/containers/{container['Id']}/json")["State"]["StartedAt"]
            for host in (hosts or lab) for container in host.engine.containers(service)}


def views_agree(hosts):
    """Everybody sees everybody of these ready, the same services, and the same documents."""
    names = {host.name for host in hosts}
    return (all(names <= set(host.ready_nodes()) for host in hosts)
            and len({tuple(host.services()) for host in hosts}) == 1
            and len({host.kith.get("/kith/v1/status")["docs_root"] for host in hosts}) == 1)


def down(host, *names):
    """True if the host's agent calls each of these down."""
    nodes = host.nodes()
    return all(nodes.get(name) == "down" for name in names)


class Watch:
    """Counts a service's running containers every 50 ms, on every engine that answers."""

    def __init__(self, lab, service, hosts=None, every=0.05):
        self.samples = []  # (monotonic seconds, count)
        self.lab, self.service, self.hosts, self.every = lab, service, hosts, every
        self.done = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)

    def _run(self):
        while not self.done.is_set():
            begun = time.monotonic()
            try:
                self.samples.append((begun, self.lab.running(self.service, self.hosts)))
            except OSError:
                pass
            self.done.wait(max(0.0, self.every - (time.monotonic() - begun)))

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.done.set()
        self.thread.join()

    def least(self):
        return min(count for _, count in self.samples)


class Accusations:
    """What the agents' events say of nodes while the block lasts: [(who says, action, node)]."""

    def __init__(self, hosts):
        self.hosts = hosts

    def __enter__(self):
        self.since = time.time()
        return self

    def __exit__(self, *_):
        pass

    def of(self, *actions):
        found = []
        for host in self.hosts:
            for event in host.recent_events():
                if event["type"] == "node" and event["action"] in actions and event["at_ms"] / 1000 >= self.since:
                    found.append((host.name, event["action"], event["name"]))
        return found

    def suspicions(self):
        """[(seconds since 1970, who accuses, whom)]"""
        return sorted({(event["at_ms"] / 1000, event["attributes"].get("by"), event["name"]) for host in self.hosts for event in host.recent_events()
                       if event["type"] == "node" and event["action"] == "suspect" and event["at_ms"] / 1000 >= self.since})
