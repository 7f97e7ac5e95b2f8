"""A client on one host: every 20 ms it reads the service's tasks and asks each replica of this host that is shown as running and not stopping.

asker.py KITH_SOCKET DOCKER_SOCKET NODE_ID SERVICE PORT, until its input ends; then one line of JSON: {"asked": n, "slow": n,
"failed": [[seconds, task, why]]}. A replica goes on for a second after it was shown as stopping. The kernel takes a connection
at once, however busy the machine: so whoever is not connected has failed; whoever has no answer within that second was slow.
"""

import concurrent.futures
import http.client
import json
import socket
import sys
import threading
import time

from docker_http import Engine

kith_socket, docker_socket, node, service, port = sys.argv[1:]
kith, engine = Engine(kith_socket, 5.0), Engine(docker_socket, 5.0)
addresses = {}
LEAD = 0.8
asked, slow, failed = 0, 0, []
over = threading.Event()


def container_of(task):
    return task["Status"]["ContainerStatus"]["ContainerID"]


def learn_addresses(containers):
    """From the list: an inspection waits for the container's lock, seconds on a busy machine. None of one that does not run."""
    addresses.update(dict.fromkeys(containers))
    for container in engine.containers(service):
        if container["Id"] in containers:
            addresses[container["Id"]] = next(iter(container["NetworkSettings"]["Networks"].values()))["IPAddress"]


def ask(task):
    """What went wrong; "" for a slow answer."""
    address = addresses[container_of(task)]
    if not address:
        return "its container does not run"
    begun = time.monotonic()
    try:
        connection = http.client.HTTPConnection(address, int(port), timeout=LEAD)
        connection.connect()
    except Exception as error:
        return f"not connected: {error!r}"
    try:
        connection.request("GET", "/")
        status = connection.getresponse().status
        return None if status == 200 else f"status {status}"
    except Exception as error:
        return repr(error) if time.monotonic() - begun < LEAD else ""
    finally:
        connection.close()


def serving_tasks():
    try:
        tasks = kith.get("/tasks", filters={"service": [service], "desired-state": ["running"]})
    except (OSError, http.client.HTTPException):
        return []  # the agent is away
    return [task for task in tasks if task.get("NodeID") == node and task["Status"]["State"] == "running"
            and task["DesiredState"] == "running"]


def ask_listed(task, listed):
    """A list that is older than the lead promises nothing about a task that has been told to stop since."""
    fresh = time.monotonic() - listed < LEAD
    why = ask(task)
    return why if not why or fresh or task["ID"] in {other["ID"] for other in serving_tasks()} else ""


def look(pool):
    global asked, slow
    listed = time.monotonic()
    serving = serving_tasks()
    if new := set(map(container_of, serving)) - addresses.keys():
        learn_addresses(new)
        return  # what was shown may be old by now
    for task, why in zip(serving, pool.map(ask_listed, serving, [listed] * len(serving))):
        asked += 1
        slow += why == ""
        if why:
            failed.append([time.time(), task["ID"], why])


def main():
    threading.Thread(target=lambda: (sys.stdin.read(), over.set()), daemon=True).start()
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        while not over.is_set():
            begun = time.monotonic()
            look(pool)
            over.wait(max(0.0, 0.02 - (time.monotonic() - begun)))
    print(json.dumps({"asked": asked, "slow": slow, "failed": failed}))


main()
