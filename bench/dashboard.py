"""The dashboard's size, its time to draw a large cluster, and what it costs an agent while closed and under many clients.

    ./run bench dashboard [--seconds N]

The cluster of 50 hosts and 1,000 tasks is one in memory, behind the real dashboard. The other figures are of three real agents.
"""

import contextlib
import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import threading
import time

from sides import Lab, number

from browser import Browser
from cases import Accusations, create
from docker_http import Engine
from host import REPO, Host
from linux import cpu_seconds
from polling import wait_for

PROGRAM = os.path.join(REPO, "build", "tests", "dashboard", "dashboard_bench")
LARGE_PORT = 7200
AGENT_PORT = 7118
TABS = 50
MOST_BYTES = 200_000
MOST_DRAW_MS = 1000
POLLS = {"state": 1, "usage": 3, "survival": 5, "volumes": 3, "events": 2}  # seconds; all pages at once, which no real tab does

# Notes when the frame with every row has been drawn, from the start of the navigation.
WATCH_DRAWING = """new MutationObserver((_, observer) => {
    if (document.querySelectorAll(".chip").length < 1000 && document.querySelectorAll(".service").length < 200) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => { window.drawn = performance.now(); }));
}).observe(document, {childList: true, subtree: true})"""


def fetch(port: int, method: str, path: str, token: str) -> bytes:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request(method, path, headers={"X-Kith-Login": token})
        answer = connection.getresponse()
        body = answer.read()
    assert answer.status == 200 or (answer.status, path) == (404, "/ui/api/volumes"), (path, answer.status, body)
    return body


def be_clients(port: int, link: str, seconds: int, stalling: int) -> None:
    """Runs on the host. TABS tabs poll, and further clients stall: in a request, before its answers, or in a log."""
    token = json.loads(fetch(port, "POST", "/ui/api/login", link))["token"]
    head = f"HTTP/1.1\r\nHost: localhost\r\nX-Kith-Login: {token}\r\n"
    stalls = (f"GET /ui/api/state {head}", f"GET /ui/api/state {head}\r\n" * 20, f"GET /ui/api/services/chatty/logs?tail=200 {head}\r\n")
    stalled = [socket.create_connection(("127.0.0.1", port)) for _ in range(stalling)]
    for index, connection in enumerate(stalled):
        connection.sendall(stalls[index % 3].encode())
    waits: list[float] = []

    def tab(offset: float) -> None:
        begun = time.monotonic() + offset
        for second in range(seconds):
            time.sleep(max(0, begun + second - time.monotonic()))
            for page in (page for page, every in POLLS.items() if second % every == 0):
                asked = time.monotonic()
                fetch(port, "GET", f"/ui/api/{page}", token)
                if page == "state":
                    waits.append(time.monotonic() - asked)

    tabs = [threading.Thread(target=tab, args=(index / TABS,)) for index in range(TABS)]
    for one in tabs:
        one.start()
    for one in tabs:
        one.join()
    assert len(waits) == TABS * seconds
    print(f"state answered in {1000 * statistics.median(waits):.0f} ms (median), {1000 * max(waits):.0f} ms (worst)")


def new_link(api: Engine) -> str:
    return str(json.loads(api.raw("POST", "/kith/v1/ui/links")[1])["token"])


def under_clients(host: Host, api: Engine, pid: int, port: int, seconds: int, stalling: int) -> str:
    cpu, begun = cpu_seconds(pid), time.monotonic()
    said = host.run(sys.executable, os.path.abspath(__file__), "--clients", str(port), new_link(api), str(seconds), str(stalling),
                    timeout=seconds + 120)
    return f"{100 * (cpu_seconds(pid) - cpu) / (time.monotonic() - begun):.1f}% of a core; {said.strip()}"


def while_closed(host: Host, seconds: int) -> str:
    cpu = cpu_seconds(host.agent.pid)
    time.sleep(seconds)
    return f"{100 * (cpu_seconds(host.agent.pid) - cpu) / seconds:.2f}% of a core"


def script_and_layout_ms(browser: Browser) -> float:
    """The CPU time of the page's main thread since its navigation. Unlike the time to draw, it does not grow on a busy machine."""
    return float(1000 * next(one["value"] for one in browser.call("Performance.getMetrics")["metrics"] if one["name"] == "TaskDuration"))


def large_cluster(host: Host, seconds: int) -> bool:
    path = os.path.join(host.dir, "large.sock")
    program = host.spawn(PROGRAM, path, str(LARGE_PORT), stdout=subprocess.PIPE)
    assert program.stdout.readline() == b"ready\n"
    site = f"http://127.0.0.1:{LARGE_PORT}/"
    browser = Browser(host)
    browser.call("Network.setCacheDisabled", cacheDisabled=True)
    browser.call("Performance.enable", timeDomain="threadTicks")
    browser.call("Page.addScriptToEvaluateOnNewDocument", source=WATCH_DRAWING)
    browser.open(f"{site}#login={new_link(Engine(path))}")
    browser.wait_text("h1", "All 200 services are up")
    size = browser.js("performance.getEntries().filter(one => !one.name.includes('/api/'))"
                      ".reduce((sum, one) => sum + (one.encodedBodySize ?? 0), 0)")
    print(f"  the client: {size / 1000:.1f} KB compressed; the target is {MOST_BYTES // 1000} KB")
    medians: list[float] = []
    for name, page in (("200 services", "#/"), ("50 hosts with 1,000 tasks", "#/hosts")):
        times, cpu = [], []
        for attempt in range(5):
            query = f"?{len(medians)}{attempt}"  # a new document each time
            browser.open(site + query + page)
            times.append(wait_for(lambda: browser.js(f"location.search == '{query}' && window.drawn"), 30, f"{name} drawn", every=0.5))
            cpu.append(script_and_layout_ms(browser))
        medians.append(statistics.median(times))
        print(f"  loading and drawing {name}: median {medians[-1]:.0f} ms, worst {max(times):.0f} ms of 5, "
              f"{statistics.median(cpu):.0f} ms of the page's CPU; the target is {MOST_DRAW_MS} ms")
    browser.close()
    print(f"  {TABS} tabs on that cluster: {under_clients(host, Engine(path), program.pid, LARGE_PORT, seconds, 0)}")
    program.kill()
    return bool(size <= MOST_BYTES and max(medians) < MOST_DRAW_MS)


def real_agents(lab: Lab, seconds: int) -> bool:
    host = lab["h1"]
    lab.start_agents()
    create(host, "chatty", 3, "sh", "-c", "trap 'exit 0' TERM; while :; do yes $(printf %0200d 0) | head -n 200; sleep 1; done")
    lab.wait_running("chatty", 3, 60)
    time.sleep(5)  # the starts are not part of the idle state
    print(f"  an agent whose dashboard was never opened: {while_closed(host, seconds)}")
    with Accusations(list(lab)) as accusations:
        for stalling in (0, TABS):
            figures = under_clients(host, host.kith, host.agent.pid, AGENT_PORT, seconds, stalling)
            print(f"  with {TABS} tabs and {stalling} stalled clients: {figures}")
    suspicions = accusations.suspicions()
    print(f"  suspicions meanwhile: {len(suspicions)}")
    print(f"  after they have closed: {while_closed(host, seconds)}")
    return not suspicions


def main(argv: list[str]) -> int:
    if argv[:1] == ["--clients"]:
        be_clients(int(argv[1]), argv[2], int(argv[3]), int(argv[4]))
        return 0
    seconds = number(argv, "seconds", 30)
    print("dashboard:")
    with Lab(3) as lab:
        met = [large_cluster(lab["h1"], seconds), real_agents(lab, seconds)]
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
