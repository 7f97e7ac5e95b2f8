"""An agent is restarted while a container's host asks for a name every 5 ms: what is lost, and how long the rest waits.

    ./run bench dnsgap [--rounds N] [--kill]

By default the agent is told to stop, as `systemctl restart` does; with --kill it is killed. Without systemd: the sockets end with
the process, and what is asked until the next one has its own is lost.
"""

import json
import statistics
import sys

from sides import Lab, number, wait_for
from lookups import keep_asking  # noqa: E402

GOAL_MS = 300


def one_round(host, addresses, kill):
    asking = keep_asking(host, "box", "web", 4, 5)
    before = host.kith.get("/kith/v1/status")["counters"].get("dns_queries", 0)
    wait_for(lambda: host.kith.get("/kith/v1/status")["counters"].get("dns_queries", 0) > before + 100, 10)
    (host.kill_agent if kill else host.stop_agent)()
    host.start_agent()
    asked = json.loads(asking.communicate(timeout=30)[0])
    answered = [entry for entry in asked if entry[1] is not None]
    wrong = sum(entry[2] != 0 or entry[3] != addresses for entry in answered)
    silent = [entry[0] for entry in asked if entry[1] is None]
    # From the first question that was not answered at once until everybody is again.
    late = [entry for entry in asked if entry[1] is None or entry[1] - entry[0] > 0.02]
    back = max(entry[1] or entry[0] for entry in late) if late else 0
    return len(silent), (back - late[0][0]) * 1000 if late else 0.0, wrong


def main(argv):
    rounds, gaps = number(argv, "rounds", 5), []
    with Lab(3) as lab:
        lab.start_agents()
        host = lab[0]
        host.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
        host.kith_docker("service", "create", "-d", "--name", "web", "--replicas", "6", "--network", "app", "--endpoint-mode", "dnsrr", lab.image)
        lab.wait_running("web", 6, 60)
        host.kith_docker("run", "-d", "--name", "box", "--network", "app", lab.image, "sleep", "2147483647")
        answer = lambda: host.kith.get("/kith/v1/dns/web")["meanings"][0]["answer"]
        wait_for(lambda: len(answer()) == 6, 10)
        for _ in range(rounds):
            lost, gap, wrong = one_round(host, sorted(answer()), "--kill" in argv)
            gaps.append(gap)
            print(f"  {lost} questions lost, all answered again after {gap:.0f} ms, {wrong} wrong answers", flush=True)
    print(f"agent restarted: names unanswered for {statistics.median(gaps):.0f} ms (median), {max(gaps):.0f} ms at the most; goal {GOAL_MS} ms")
    return 0 if max(gaps) <= GOAL_MS else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
