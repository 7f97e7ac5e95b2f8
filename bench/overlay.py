"""What kith's overlay carries between two containers of two hosts, how soon it answers, and how soon its tables change.

    ./run bench overlay [--seconds N] [--long-way]

All paths are clear text, but for one more of kith with its default encryption, whose throughput is measured too.

Beside it in the same run: a VXLAN set up by hand between the same two containers, each of which has a second interface for
it, and Swarm's overlay between two containers of two other hosts. One program asks all of them by turns, so that whatever
else this machine does meets each alike. Then the agent of one host is ended, and thousands of replicas that do not exist
are put into its kernel's tables, and moved, by the agent's own code, while connections go through a service's address.

Swarm bridges in a namespace that no rule of the host's sees; a bridge of the host's own, by hand or kith's, sends each frame
through conntrack and Docker's rules (br_netfilter), which is what it is behind Swarm's. kith's TCP goes past them, but for its
first packets; `--long-way`: with overlay.shortcut: off.
"""

import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack

from sides import Kith, Lab, Swarm, number, wait_for
from lan import own_address  # noqa: E402
from loopback import end_with_bench
from overlays import address_of, run_box  # noqa: E402
from traffic import Client, ask_once  # noqa: E402

PROGRAMS = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "build/tests/overlay")
PATHS, TABLES = f"{PROGRAMS}/path_bench", f"{PROGRAMS}/tables_bench"
PORT, HAND_PORT, HAND_VNI = "7000", 4790, 77
MTU = 1450
MEGABYTES, QUESTIONS = 8, 20  # at a time
REPLICAS, CHANGES = 5_000, 1_000
NOISE = 0.03  # by which a path may differ from itself before this machine is too busy to tell

KITH, HAND, AGAIN, BARE, ADDRESS, SWARM = "kith", "by hand", "by hand again", "bare namespaces", "service address", "swarm"
ENCRYPTED = "kith encrypted"


def space(host, path):
    """A file of a host's, such as a network namespace, as seen from here."""
    return f"/proc/{host.init.pid}/root{path}"


def container_space(host, container):
    return space(host, host.docker("inspect", "-f", "{{.NetworkSettings.SandboxKey}}", container).strip())


def pinned(core, *argv):
    """Goes before what else runs here, always on the same of the two processors that a path has."""
    return ["taskset", "-c", str(core), "chrt", "-f", "1", *argv]


def serve(namespace):
    process = end_with_bench(["nsenter", f"--net={namespace}", *pinned(1, PATHS, "serve", PORT)], stdout=subprocess.PIPE, text=True)
    assert process.stdout.readline() == "ready\n"


def compare(kind, seconds, at_a_time, paths):
    """{path: median}, in Gbit/s or us."""
    argv = pinned(0, PATHS, kind, PORT, str(seconds), str(at_a_time), *(f"{namespace},{address}" for namespace, address in paths.values()))
    done = subprocess.run(argv, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(done.stderr.strip())
    return {name: float(line.split()[0]) for name, line in zip(paths, done.stdout.splitlines())}


def by_hand(hosts, containers):
    """Bridge and VXLAN port on each host, and on it a namespace and a second interface of the container."""
    for number_, (host, other, container) in enumerate(zip(hosts, reversed(hosts), containers), 1):
        pid = host.docker("inspect", "-f", "{{.State.Pid}}", container).strip()
        host.run("sh", "-ec", f"""
            ip netns add bare
            ip link add hand0 type bridge
            ip link add hand1 type vxlan id {HAND_VNI} local {host.address} remote {other.address} dstport {HAND_PORT}
            ip link add hand2 type veth peer name eth0 netns bare
            ip link add hand3 type veth peer name hand netns {pid}
            for port in hand1 hand2 hand3; do ip link set $port mtu {MTU} master hand0 up; done
            ip link set hand0 mtu {MTU} up
            ip -n bare link set eth0 mtu {MTU} up
            ip -n bare address add 10.66.0.{number_}/24 dev eth0
            nsenter -t {pid} -n ip link set hand mtu {MTU} up
            nsenter -t {pid} -n ip address add 10.66.0.1{number_}/24 dev hand
            iptables -w -I FORWARD -i hand0 -j ACCEPT""")


class Ours:
    """A service's replica on the second host, and a container on the first that asks it."""

    def __init__(self, lab, shortcut):
        for host in lab:
            host.write_config(overlay={"shortcut": "on" if shortcut else "off"})
        Kith(lab)
        self.first, self.second = lab
        self.lab = lab
        self.first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
        self.first.kith_docker("service", "create", "-d", "--name", "web", "--network", "app", "--constraint", f"node.hostname=={self.second.name}",
                               lab.image, "/lab/web")
        lab.wait_running("web", 1, 60)
        self.box = run_box(self.first, "app")
        self.replica, = self.replicas()
        self.address = own_address(self.first, "web", "app")

    def replicas(self):
        """{container: address}"""
        found = self.second.docker("ps", "-q", "--filter", "label=com.docker.swarm.service.name=web").split()
        return {container: address_of(self.second, container, "app") for container in found}

    def paths(self):
        by_hand([self.first, self.second], ["box", self.replica])
        box, bare = container_space(self.first, "box"), space(self.first, "/run/netns/bare")
        serve(container_space(self.second, self.replica))
        serve(space(self.second, "/run/netns/bare"))
        return {KITH: (box, self.replicas()[self.replica]), ADDRESS: (box, self.address), HAND: (box, "10.66.0.12"), AGAIN: (box, "10.66.0.12"),
                BARE: (bare, "10.66.0.2")}


def swarm_path(lab):
    Swarm(lab)
    first, second = lab
    # Swarm takes what VXLAN adds off by itself.
    first.docker("network", "create", "-d", "overlay", "--attachable", "--opt", f"com.docker.network.driver.mtu={MTU + 50}", "app")
    for host in (second, first):
        host.docker("run", "-d", "--name", "box", "--network", "app", lab.image, "sleep", "2147483647")
    address = second.docker("inspect", "-f", "{{.NetworkSettings.Networks.app.IPAddress}}", "box").strip()
    wait_for(lambda: first.docker("exec", "box", "ping", "-c", "1", "-W", "1", address), 20, f"box of {first.name} reaches box of {second.name}")
    serve(container_space(second, "box"))
    return container_space(first, "box"), address


class Table:
    def __init__(self):
        self.missed = 0

    def line(self, what, figures, goal="", met=True):
        self.missed += not met
        print(f"{what:34} {figures:58} {goal and goal + ': ' + ('met' if met else 'NOT met')}", flush=True)


def show_paths(table, kind, title, got):
    """`kind`: carry, or what is asked by."""
    more = kind == "carry"
    print(f"{title}: " + ", ".join(f"{name} {value:.2f}" for name, value in got.items()))

    def ratio(what, one, other, limit):
        value = got[one] / got[other]
        table.line(f"  {what}", f"{value:.3f}", f"at {'least' if more else 'most'} {limit:.2f}" if limit else "",
                   not limit or (value >= limit if more else value <= limit))

    ratio("kith / by hand", KITH, HAND, 0.97 if more else 1.05)
    ratio("by hand / itself: the noise", AGAIN, HAND, None)
    if more:
        ratio("service address / direct", ADDRESS, KITH, 0.95)
    if SWARM in got:
        ratio("kith / Swarm", KITH, SWARM, 1.0 if more else None)
        if more:
            ratio("by hand / Swarm", HAND, SWARM, None)
            ratio("kith encrypted / Swarm", ENCRYPTED, SWARM, None)
    return abs(got[AGAIN] / got[HAND] - 1) <= NOISE


def entries(host):
    return host.run("bridge", "fdb", "show").count("extern_learn")


def begin_tables(ours, seconds):
    """The agent's own code in its host's namespaces, without the agent."""
    (staying, leaving), first = ours.replicas().values(), ours.first
    network = json.loads(first.kith_docker("network", "inspect", "app"))[0]
    index = lambda address: address.split(".")[2]
    words = {"network": network["Id"], "subnet": network["IPAM"]["Config"][0]["Subnet"], "self": first.address, "self_index": index(ours.box),
             "peer": ours.second.address, "peer_index": index(staying), "service": first.kith.get("/services/web")["ID"], "address": ours.address,
             "staying": staying, "leaving": leaving, "replicas": REPLICAS, "single": 300, "rate": CHANGES, "seconds": seconds}
    first.kill_agent()
    return first.spawn("chrt", "-f", "1", TABLES, *(f"{key}={value}" for key, value in words.items()), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def show_tables(table, ours, seconds):
    ours.first.kith_docker("service", "scale", "-d", "web=2")
    ours.lab.wait_running("web", 2, 30)
    for container in ours.replicas():
        if container != ours.replica:
            serve(container_space(ours.second, container))
    wait_for(lambda: len(ours.first.kith.get("/kith/v1/dns/tasks.web")["meanings"][0]["answer"]) == 2, 10, "both replicas serve")
    before = entries(ours.first)
    process = begin_tables(ours, seconds)
    if not (line := process.stdout.readline()):
        raise RuntimeError(process.stderr.read())
    one = json.loads(line)
    with Client(ours.first, ours.address, 80, inside="box") as client:
        through = compare("carry", seconds - 1, MEGABYTES, {ADDRESS: (container_space(ours.first, "box"), ours.address)})[ADDRESS]
        out, error = process.communicate(timeout=60)
    if process.returncode:
        raise RuntimeError(error)
    kept = json.loads(out)
    at_once = sum(one[part] for part in ("worked_out_ms", "entries_ms", "maps_ms"))
    print(f"{REPLICAS:,} replicas in the tables of one host, from records to kernel:")
    table.line("  all at once", f"{at_once:.0f} ms (worked out {one['worked_out_ms']:.0f}, entries {one['entries_ms']:.0f}, maps {one['maps_ms']:.0f})",
               "at most 1,000 ms", at_once <= 1_000)
    table.line("  one moves", f"{one['one_ms']:.2f} ms, p99 {one['one_p99_ms']:.2f} (worked out {one['one_worked_out_ms']:.2f}, entries {one['one_entries_ms']:.2f}, maps {one['one_maps_ms']:.2f})",
               "at most 5 ms", one["one_ms"] <= 5)
    pace = kept["changes"] / kept["seconds"]
    table.line(f"  {CHANGES:,} changes a second", f"{pace:.0f} a second in {kept['passes'] / kept['seconds']:.0f} writes, latest {kept['latest_ms']:.0f} ms late",
               "sustained", pace >= 0.99 * CHANGES)
    table.line("  meanwhile, by service address", f"{through:.2f} Gbit/s, {len(client.attempts)} connects, {len(client.failures)} failed", "none fails",
               not client.failures and len(client.attempts) > 20 * seconds)
    ours.first.start_agent()
    wait_for(lambda: entries(ours.first) <= before and ask_once(ours.first, ours.address, 80, inside="box"), 40, "the agent has it all right again")


def main(argv):
    seconds, table, quiet = number(argv, "seconds", 10), Table(), True
    if len(os.sched_getaffinity(0)) < 2:
        sys.exit("bench overlay: wants two processors, one to send and one to receive")
    print(f"load on this machine {os.getloadavg()[0]:.1f}", flush=True)
    with ExitStack() as labs:
        ours = Ours(labs.enter_context(Lab(2, clear_text=True)), "--long-way" not in argv)
        paths = ours.paths()
        encrypted = Ours(labs.enter_context(Lab(2)), "--long-way" not in argv)
        serve(container_space(encrypted.second, encrypted.replica))
        paths[ENCRYPTED] = (container_space(encrypted.first, "box"), encrypted.replicas()[encrypted.replica])
        try:
            paths[SWARM] = swarm_path(labs.enter_context(Lab(2)))
        except (AssertionError, RuntimeError, OSError) as fault:
            print(f"Swarm's overlay does not work here, and is left out: {' '.join(str(fault).split())}")
        for kind, title, at_a_time in (("carry", "throughput in Gbit/s", MEGABYTES), ("tcp", "round trip by TCP in us", QUESTIONS),
                                       ("udp", "round trip by UDP in us", QUESTIONS)):
            quiet = show_paths(table, kind, title, compare(kind, seconds, at_a_time, paths)) and quiet
        show_tables(table, ours, 10)
    print(f"{table.missed} goals not met" if table.missed else "all goals met", "" if quiet or not table.missed else
          "; this machine is too busy to tell: a path by hand differs from itself", sep="")
    return 1 if table.missed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
