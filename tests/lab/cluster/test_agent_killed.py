"""The agent dies: its containers do not, and what it acknowledged is kept."""

import os
import random
import subprocess
import threading
import time

from cases import case, containers, create, views_agree, wait_each_once, wait_settled
from host import kith_binary
from lab import wait_for
from relay import KillsUponAnswer


@case(hosts=3)
def a_killed_agent_adopts_what_runs(lab):
    create(lab["h1"], "web", 6)
    wait_settled(lab, "web", 6, 30)
    before = containers(lab, "web")
    for host in lab:
        host.kill_agent()
        host.start_agent()
    wait_for(lambda: views_agree(list(lab)), 15)
    time.sleep(8)  # nothing may happen: there is no condition to poll for
    assert containers(lab, "web") == before


@case(hosts=3)
def an_orderly_agent_restart_restarts_no_container(lab):
    """An orderly stop and start, with the engine's containers going on meanwhile."""
    create(lab["h1"], "web", 6)
    wait_settled(lab, "web", 6, 30)
    before = containers(lab, "web")
    assert lab["h2"].stop_agent() == 0
    assert lab["h2"].engine.running("web") == len([one for one in before if one in containers(lab, "web", [lab["h2"]])])
    lab["h2"].start_agent()
    wait_for(lambda: views_agree(list(lab)), 15)
    time.sleep(5)
    assert containers(lab, "web") == before


@case(hosts=3, patient=True)
def all_agents_killed_at_once(lab):
    create(lab["h1"], "web", 6)
    wait_settled(lab, "web", 6, 30)
    before = containers(lab, "web")
    for host in lab:
        host.kill_agent()
    lab["h1"].engine.call("POST", f"/containers/{lab['h1'].engine.containers('web')[0]['Id']}/kill")
    lab.start_agents()
    wait_each_once(lab, "web", 6, 15)
    kept = set(before) & set(containers(lab, "web"))
    assert len(kept) == 5, kept
    assert {one: before[one] for one in kept}.items() <= containers(lab, "web").items()


@case(hosts=3, seconds=400)
def kills_at_any_point_lose_nothing_acknowledged(lab, long):
    host, wanted, unsure = lab["h1"], {}, set()
    for round_ in range(50 if long else 10):
        name = f"s{random.randrange(4)}"
        if name not in wanted:
            action, command = "create", ("service", "create", "-d", "--name", name, "--replicas", "1", lab.image)
        elif random.random() < 0.5:
            action, command = "scale", ("service", "scale", "-d", f"{name}={random.choice([0, 1, 2])}")
        else:
            action, command = "rm", ("service", "rm", name)
        process = subprocess.Popen(["docker", "-H", f"unix://{host.kith_socket}", *command], env=host.client_env(), stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        killer = threading.Timer(random.uniform(0.0, 0.25), host.kill_agent)
        killer.start()
        process.communicate(timeout=30)
        killer.join()
        if process.returncode == 0:
            unsure.discard(name)
            if action == "rm":
                wanted.pop(name)
            else:
                wanted[name] = 1 if action == "create" else int(command[-1].split("=")[1])
        else:
            unsure.add(name)  # it may have been taken in: either answer is right
        host.start_agent()
        wait_for(lambda: views_agree(list(lab)), 20, f"one view after kill {round_}")
        for one in list(unsure):
            if one in host.services():
                wanted[one] = host.kith.get(f"/services/{one}")["Spec"]["Mode"]["Replicated"]["Replicas"]
            else:
                wanted.pop(one, None)
            unsure.discard(one)
        assert host.services() == sorted(wanted), (round_, action, name)
        for each in lab:
            for service in each.kith.get("/services"):
                assert service["Spec"]["Mode"]["Replicated"]["Replicas"] == wanted[service["Spec"]["Name"]], (round_, action, name)
    for name, count in wanted.items():
        wait_each_once(lab, name, count, 20)
    wait_for(lambda: lab.running() == sum(wanted.values()), 20, "nothing else runs")


def spec(host, service):
    return host.kith.get(f"/services/{service}")["Spec"]


def environment(host):
    return spec(host, "web")["TaskTemplate"]["ContainerSpec"].get("Env") or []


def node(host, name):
    return next(one["Spec"] for one in host.kith.get("/nodes") if one["Description"]["Hostname"] == name)


def names(host, path):
    return {one.get("Name") or one["Spec"]["Name"] for one in host.kith.get(path)}


# (what is typed, whether it has come true for this host)
MAKE = [
    ("kith restore BACKUP", lambda host: {"kept", "too"} <= names(host, "/configs")),  # before anything that it has is edited
    ("docker service create -d --name web --replicas 2 --update-monitor 100ms lab:1", lambda host: "web" in host.services()),
    ("docker service update -d --env-add ROUND=2 web", lambda host: environment(host) == ["ROUND=2"]),
    ("docker service rollback -d web", lambda host: environment(host) == []),
    ("docker service scale -d web=3", lambda host: spec(host, "web")["Mode"]["Replicated"]["Replicas"] == 3),
    ("docker node update --label-add disk=ssd h2", lambda host: node(host, "h2")["Labels"] == {"disk": "ssd"}),
    ("docker node update --availability drain h3", lambda host: node(host, "h3")["Availability"] == "drain"),
    ("docker node update --availability active h3", lambda host: node(host, "h3")["Availability"] == "active"),
    ("docker secret create word -", lambda host: "word" in names(host, "/secrets")),
    ("docker config create motd -", lambda host: "motd" in names(host, "/configs")),
    ("docker network create -d overlay app", lambda host: "app" in names(host, "/networks")),
    ("docker service create -d --name job --mode replicated-job --replicas 2 lab:1 true", lambda host: "job" in host.services()),
    ("kith deploy -d -f - s", lambda host: "s_a" in host.services() and "s_default" in names(host, "/networks")),
    ("docker stack deploy -c - t", lambda host: "t_a" in host.services() and "t_default" in names(host, "/networks")),
]
REMOVE = [
    ("docker node update --label-rm disk h2", lambda host: not node(host, "h2")["Labels"]),
    ("docker secret rm word", lambda host: "word" not in names(host, "/secrets")),
    ("docker config rm motd", lambda host: "motd" not in names(host, "/configs")),
    ("docker network rm app", lambda host: "app" not in names(host, "/networks")),
    ("docker stack rm s", lambda host: "s_a" not in host.services() and "s_default" not in names(host, "/networks")),
    ("docker stack rm t", lambda host: "t_a" not in host.services() and "t_default" not in names(host, "/networks")),
    ("docker config rm kept", lambda host: "kept" not in names(host, "/configs")),
    ("docker config rm too", lambda host: "too" not in names(host, "/configs")),
    ("docker service rm web", lambda host: "web" not in host.services()),
    ("docker service rm job", lambda host: "job" not in host.services()),
]
# Of what takes several requests, the last; else it is the only one that changes anything.
LAST = {"kith deploy -d -f - s": rb"POST \S*/services/create", "docker stack deploy -c - t": rb"POST \S*/services/create",
        "docker stack rm s": rb"DELETE \S*/networks/", "docker stack rm t": rb"DELETE \S*/networks/"}
STACK = "services: {a: {image: lab:1}}"
INPUT = {"docker secret create word -": "open sesame", "docker config create motd -": "welcome", "kith deploy -d -f - s": STACK,
         "docker stack deploy -c - t": STACK}


def backup_of(host):
    return os.path.join(host.lab.dir, "kith.backup")


def keep_a_backup(lab):
    """Of two configs that are not there any more."""
    if os.path.exists(backup_of(lab["h1"])):
        os.unlink(backup_of(lab["h1"]))
    for name in ("kept", "too"):
        lab["h1"].kith_docker("config", "create", name, "-", text="words")
    lab["h1"].cli("backup", backup_of(lab["h1"]))
    lab["h1"].kith_docker("config", "rm", "kept", "too")
    wait_for(lambda: views_agree(list(lab)), 15)


def typed(host, line, socket=None):
    """Types that on the host; the CompletedProcess."""
    program, *argv = line.replace("BACKUP", backup_of(host)).split()
    socket = socket or host.kith_socket
    command = ["docker", "-H", f"unix://{socket}", *argv] if program == "docker" else [kith_binary(), *argv]
    return subprocess.run(command, input=INPUT.get(line, ""), capture_output=True, text=True, timeout=60, env=host.client_env(KITH_SOCKET=socket))


def completed(host, service):
    return next(one for one in host.kith.get("/services", status="true") if one["Spec"]["Name"] == service)["ServiceStatus"]["CompletedTasks"]


def all_is_as_typed(lab):
    wait_each_once(lab, "web", 3, 40)
    wait_each_once(lab, "s_a", 1, 20)
    wait_each_once(lab, "t_a", 1, 20)
    wait_for(lambda: all(completed(host, "job") == 2 for host in lab), 30, "the job is complete")


@case(hosts=3, seconds=300)
def killed_in_the_middle_of_any_command_it_is_done_or_not(lab, long):
    host = lab["h1"]
    for _ in range(10 if long else 1):
        keep_a_backup(lab)
        for line, true in [*MAKE, (None, None), *REMOVE]:
            if line is None:
                all_is_as_typed(lab)
                continue
            killer = threading.Timer(random.uniform(0.0, 0.25), host.kill_agent)
            killer.start()
            done = typed(host, line)
            killer.join()
            host.start_agent()
            wait_for(lambda: views_agree(list(lab)), 20, f"one view after `{line}`")
            if done.returncode and not true(host):
                again = typed(lab["h2"], line)
                assert again.returncode == 0, (line, done.stderr, again.stderr)
            wait_for(lambda: all(true(each) for each in lab), 10, f"`{line}` ended with {done.returncode}, and has come true")
        wait_for(lambda: lab.running() == 0, 30, "nothing runs")


@case(hosts=3, seconds=400)
def what_it_acknowledged_comes_true_without_it(lab, long):
    """Its host's disk alone would not do: it may stay dead for ever."""
    lost = []
    for round_ in range(10 if long else 1):
        keep_a_backup(lab)
        for index, (line, true) in enumerate([*MAKE, (None, None), *REMOVE]):
            if line is None:
                all_is_as_typed(lab)
                continue
            host = list(lab)[(index + round_) % 3]
            with KillsUponAnswer(host, LAST.get(line, rb"(POST|DELETE) ")) as relay:
                done = typed(host, line, relay.socket)
            assert relay.status and relay.status < 300, (line, relay.status, done)
            host.agent.wait(20)
            try:
                wait_for(lambda: all(true(other) for other in lab.others(host.name)), 10)
            except AssertionError:
                lost.append(f"{line} at {host.name}")
            host.start_agent()
            wait_for(lambda: views_agree(list(lab)), 20, f"one view after `{line}`")
            wait_for(lambda: all(true(each) for each in lab), 10, f"`{line}` has come true")
    assert not lost, f"acknowledged, and not known to the others while it was dead: {lost}"
