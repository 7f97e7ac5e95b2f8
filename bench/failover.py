"""A host's link is cut: seconds until all 10 replicas run on the others, Swarm and kith on the same five hosts.

    ./run bench failover [swarm] [kith] [--cuts N] [--image-mb N] [--health] [--overlay] [--against BINARY]

`--overlay` puts the replicas on an overlay network.
`--against` adds a run of that binary of kith.
`--image-mb` adds a second measurement, in which one of the replicas has an image of that size that only the lost host pulled to run it.
`--health` adds one in which a single replica loses its host's link: seconds until its published port answers again, in turn without a
health check and with one at Docker's default interval. The program needs half a second to listen, so a check at its start fails.
"""

import contextlib
import os
import statistics
import sys
import time

from sides import Lab, balance, create, number, overlay_options, ratio, remove, sides, summary, wait_for
from registry import AT, Registry, big_image

REPLICAS = 10
LARGE = f"{AT}/large"
HEALTH_CHECKS = {"without a health check": (), "with a default health check": ("--health-cmd", "wget -qO- http://127.0.0.1/")}
QUIET_S = 60  # the longest wait between a deploy and the cut


def spread(lab, service, hosts=None):
    return [host.engine.running(service) for host in (hosts or lab)]


def measure(side, cuts, options):
    lab, times = side.lab, []
    create(side, "web", REPLICAS, options=options)
    lab.wait_running("web", REPLICAS, 60)
    for round_ in range(cuts):
        victim = side.victims()[round_ % len(side.victims())]
        if lab[victim].engine.running("web") == 0:
            balance(side, "web", REPLICAS)
        lost = lab[victim].engine.running("web")
        survivors = lab.others(victim)
        begun = time.monotonic()
        lab.cut(victim)
        wait_for(lambda: lab.running("web", survivors) >= REPLICAS, 90, f"{REPLICAS} replicas without {victim}", every=0.02)
        times.append(time.monotonic() - begun)
        print(f"  {side.name}: cut {victim} ({lost} of {REPLICAS} on it): {times[-1]:.2f} s", flush=True)
        lab.heal(victim)
        wait_for(side.whole, 60, "all hosts back")
        wait_for(lambda: lab.running("web") == REPLICAS, 60, "exactly as many as wanted after the heal")
        if side.name == "swarm" or lab[victim].engine.running("web") == 0:
            balance(side, "web", REPLICAS)  # Swarm gives a host that returns nothing
    return times


def measure_large(side, cuts, megabytes):
    lab, times = side.lab, []
    Registry(lab)
    lab[0].import_image(big_image(megabytes << 20), LARGE)
    wait_for(lambda: lab[0].docker("push", LARGE, timeout=600), 600, "the push", every=1)
    side.client("service", "scale", "-d", f"web={REPLICAS - 1}")
    lab.wait_running("web", REPLICAS - 1, 60)

    def copies(host):
        return host.docker("images", "-aq", LARGE).split()

    for round_ in range(cuts):
        lab.each(lambda host: [host.docker("rmi", "-f", image) for image in set(copies(host))])
        name = f"large{round_}"  # another name is placed elsewhere
        spared = [f"--constraint=node.hostname!={host}" for host in lab.names if host not in side.victims()]
        side.client("service", "create", "-d", "--with-registry-auth", "--name", name, *spared, LARGE)
        lab.wait_running(name, 1, 600)
        deployed = time.monotonic()
        with contextlib.suppress(AssertionError):
            wait_for(lambda: sum(map(bool, lab.each(copies))) > 1, QUIET_S, every=0.5)
        quiet = time.monotonic() - deployed
        os.sync()  # all hosts share one disk, and creating a container waits until what was just pulled is written
        wait_for(lambda: side.at_rest() and lab.running() == REPLICAS, 120, "no replica is moving", every=0.2)
        victim = next(host.name for host in lab if host.engine.running(name))
        survivors = lab.others(victim)
        begun = time.monotonic()
        lab.cut(victim)
        wait_for(lambda: lab.running(None, survivors) >= REPLICAS, 600, f"{REPLICAS} replicas without {victim}", every=0.02)
        times.append(time.monotonic() - begun)
        print(f"  {side.name}: cut {victim} (waited {quiet:.0f} s for a second copy): {times[-1]:.2f} s", flush=True)
        side.client("service", "rm", name, host=survivors[0].name)
        lab.heal(victim)
        wait_for(side.whole, 60, "all hosts back")
        lab.wait_running(name, 0, 60)
        balance(side, "web", REPLICAS - 1)
    return times


def measure_health(side, cuts):
    lab, times = side.lab, {kind: [] for kind in HEALTH_CHECKS}
    client = lab[0]
    remove(side, "web")

    def answers():
        return client.run("curl", "--noproxy", "*", "-s", "-m", "0.1", f"http://{client.address}:8080/", check=False)

    for round_, (kind, check) in enumerate(list(HEALTH_CHECKS.items()) * cuts):
        name = f"single{round_}"
        create(side, name, 1, "sh", "-c", "sleep 0.5; exec /lab/web",
               options=("-p", "8080:80", f"--constraint=node.hostname!={client.name}", *check))
        wait_for(lambda: "Running" in side.client("service", "ps", "--format", "{{.CurrentState}}", name) and answers() and side.at_rest(),
                 90, f"{name} is healthy", every=0.3)
        victim, = (host.name for host in lab if host.engine.running(name))
        begun = time.monotonic()
        lab.cut(victim)
        wait_for(answers, 120, f"{name} answers without {victim}", every=0.02)
        times[kind].append(time.monotonic() - begun)
        print(f"  {side.name}: cut {victim}, {kind}: {times[kind][-1]:.2f} s", flush=True)
        lab.heal(victim)
        wait_for(side.whole, 60, "all hosts back")
        remove(side, name)
    return times


def main(argv):
    cuts = number(argv, "cuts", 5)
    megabytes = number(argv, "image-mb", 0)
    results, large, health = {}, {}, {}
    for kind in sides(argv):
        with Lab(5) as lab:
            side = kind(lab)
            results[kind.name] = measure(side, cuts, overlay_options(side, argv))
            if megabytes:
                large[kind.name] = measure_large(side, cuts, megabytes)
            if "--health" in argv:
                health[kind.name] = measure_health(side, cuts)
    print(f"failover: link of one of 5 hosts cut -> {REPLICAS} replicas running on the others")
    for name, times in results.items():
        print(f"  {name:6} {summary(times)}")
    ratio(results)
    for name, times in large.items():
        factor = statistics.median(times) / statistics.median(results[name])
        print(f"  {name:6} with a {megabytes} MB image: {summary(times)}; {factor:.2f} times the small image's median")
    for name, kinds in health.items():
        for kind, times in kinds.items():
            print(f"  {name:6} one replica's port answers again, {kind}: {summary(times)}")
        plain, checked = map(statistics.median, kinds.values())
        print(f"  {name:6} the health check changes the median by {checked - plain:+.2f} s")


if __name__ == "__main__":
    main(sys.argv[1:])
