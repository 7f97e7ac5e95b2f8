"""A rolling update without a leader: nobody who asks notices a good one, a bad one stops or goes back by itself."""

import json
import os
import subprocess
import sys
import time

from cases import case, create, views_agree, wait_each_once, wait_known
from lab import HERE, wait_for

SERVER = ("/lab/web", "8080")
# Docker's own timeout, 30 s: it counts the start of the probe too, which takes seconds where twenty run on busy cores. With less,
# replicas that answer are stopped as unhealthy.
HEALTH = ("--health-cmd", "wget -q -O /dev/null http://127.0.0.1:8080/", "--health-interval", "1s", "--health-retries", "3")
CAREFUL = ("--update-order", "start-first", "--update-parallelism", "2", "--update-monitor", "1s", "--rollback-order", "start-first",
           "--rollback-parallelism", "2", "--rollback-monitor", "1s")


class Askers:
    """On every host a client that asks what is shown as running there."""

    def __init__(self, lab, service, hosts=None):
        self.lab, self.service, self.hosts = lab, service, list(hosts or lab)

    def __enter__(self):
        self.running = []
        for host in self.hosts:
            node = next(one["ID"] for one in host.kith.get("/nodes") if one["Description"]["Hostname"] == host.name)
            command = [sys.executable, os.path.join(HERE, "asker.py"), host.kith_socket, host.docker_socket, node, self.service, "8080"]
            self.running.append((host, host.spawn(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)))
        return self

    def __exit__(self, kind, *_):
        self.asked, self.slow, self.failed = 0, 0, []
        for host, process in self.running:
            if process.poll() is not None and host.init is None:
                continue  # went with its host
            out, error = process.communicate(timeout=30)
            if not out.strip():
                if kind is None and process.returncode >= 0:
                    raise AssertionError(f"{host.name}: the asking client ended: {error[-800:]}")
                continue
            said = json.loads(out)
            self.asked += said["asked"]
            self.slow += said["slow"]
            self.failed += [(host.name, *one) for one in said["failed"]]

    def check(self, least):
        print(f"        asked {self.asked} times, {len(self.failed)} failed, {self.slow} slow", flush=True)
        assert self.asked >= least, self.asked
        assert not self.failed, (len(self.failed), self.failed[:5])


def serve(lab, name, replicas, *options):
    create(lab["h1"], name, replicas, *SERVER, options=(*HEALTH, *options))
    wait_for(lambda: serving(lab["h1"], name) == replicas, 40, f"{replicas} of {name} are healthy")


def serving(host, name):
    return sum(1 for task in host.tasks(name) if task["Status"]["State"] == "running" and task["DesiredState"] == "running")


def service(host, name):
    return host.kith.get(f"/services/{name}")


def update_state(host, name):
    return service(host, name).get("UpdateStatus", {}).get("State")


def environment(lab, name):
    """The ROUND of each container that runs, sorted."""
    found = []
    for host in lab:
        for container in host.engine.containers(name):
            env = host.engine.get(f"/containers/{container['Id']}/json")["Config"]["Env"] or []
            found += [one.removeprefix("ROUND=") for one in env if one.startswith("ROUND=")] or ["none"]
    return sorted(found)


@case(hosts=3, seconds=240)
def nobody_who_asks_notices_a_good_update(lab):
    serve(lab, "web", 6, *CAREFUL)
    with Askers(lab, "web") as askers:
        begun = time.monotonic()
        out = lab["h2"].kith_docker("service", "update", "--env-add", "ROUND=2", "web", timeout=120)
        took = time.monotonic() - begun
        assert "verify: Service web converged" in out or "Service converged" in out, out[-400:]
        wait_for(lambda: update_state(lab["h3"], "web") == "completed", 15, "the third host knows that it is over")
        wait_for(lambda: environment(lab, "web") == ["2"] * 6, 10, "each once and new")
        lab["h3"].kith_docker("service", "scale", "web=7", timeout=60)
        wait_for(lambda: update_state(lab["h1"], "web") is None, 5, "the first host knows of the scale")
        lab["h1"].kith_docker("service", "update", "--rollback", "web", timeout=120)
    print(f"        6 replicas, 2 at a time, replaced in {took:.1f} s", flush=True)
    askers.check(300)
    wait_each_once(lab, "web", 6, 20)


@case(hosts=3, seconds=240)
def a_bad_update_pauses_and_is_resumed(lab):
    serve(lab, "web", 6, "--update-parallelism", "2", "--update-monitor", "1s", "--update-delay", "500ms")
    done = lab["h1"].kith_docker("service", "update", "--args", "sh -c 'exit 7'", "web", check=False, timeout=120)
    assert done.returncode == 1 and "service update paused: update paused due to failure or early termination of task" in done.stderr, done
    least = min(serving(lab["h2"], "web") for _ in range(40) if not time.sleep(0.1))
    assert least >= 4, f"{least} of 6 serve while it is paused"
    for host in lab:
        wait_for(lambda: update_state(host, "web") == "paused", 5, host.name)
        assert serving(host, "web") >= 4
    # Another update takes over from there; what was not reached never ran what was bad.
    out = lab["h3"].kith_docker("service", "update", "--args", " ".join(SERVER), "--env-add", "ROUND=3", "web", timeout=120)
    assert "converged" in out, out[-400:]
    wait_for(lambda: update_state(lab["h1"], "web") == "completed", 5, "the first host knows that it is over")
    wait_for(lambda: environment(lab, "web") == ["3"] * 6, 10, "each once and new")
    spec = service(lab["h2"], "web")["PreviousSpec"]["TaskTemplate"]["ContainerSpec"]
    assert "Env" not in spec and "exit 7" not in " ".join(spec["Args"]), spec


@case(hosts=3, seconds=120, long=True)
def a_resumed_update_does_not_sit_out_the_back_off(lab):
    def paused_after(failures):
        failed = [task for task in lab["h1"].tasks("web") if task["Status"]["State"] == "failed"]
        return len(failed) == failures and update_state(lab["h1"], "web") == "paused"

    serve(lab, "web", 1, "--restart-delay", "10m")
    lab["h1"].kith_docker("service", "update", "--detach", "--args", "sh -c 'exit 7'", "web")
    wait_for(lambda: paused_after(1), 30, "it has failed")
    lab["h1"].kith_docker("service", "update", "--detach", "web")
    wait_for(lambda: paused_after(2), 30, "it was tried again")


@case(hosts=3, seconds=240)
def a_bad_update_goes_back_by_itself(lab):
    serve(lab, "web", 6, *CAREFUL, "--update-failure-action", "rollback")
    before = {container["Id"] for host in lab for container in host.engine.containers("web")}
    with Askers(lab, "web") as askers:
        done = lab["h2"].kith_docker("service", "update", "--args", "sh -c 'exit 7'", "web", check=False, timeout=120)
        said = done.stdout + done.stderr
        assert done.returncode == 0 and "rollback: update rolled back due to failure or early termination of task" in said, done
        assert "verify: Service web converged" in said, done  # as Swarm has it
    askers.check(100)
    for host in lab:
        wait_for(lambda: update_state(host, "web") == "rollback_completed", 10, host.name)
        assert "PreviousSpec" not in service(host, "web")
    after = {container["Id"] for host in lab for container in host.engine.containers("web")}
    assert after == before, "nothing that fitted was started anew"
    conflicts = lab["h1"].cli("conflicts")
    assert "service/web" not in conflicts, conflicts


@case(hosts=3, seconds=240)
def an_image_that_nobody_has_pauses_it_or_sends_it_back(lab):
    missing = "127.0.0.1:5000/nosuch:1"  # no registry answers there
    serve(lab, "web", 6, "--update-parallelism", "2", "--update-monitor", "1s")
    with Askers(lab, "web") as askers:
        done = lab["h1"].kith_docker("service", "update", "--image", missing, "web", check=False, timeout=120)
        assert done.returncode == 1 and "service update paused: update paused due to failure" in done.stderr, done
        for host in lab:
            wait_for(lambda: update_state(host, "web") == "paused", 5, host.name)
            assert serving(host, "web") >= 4
        wait_for(lambda: "connection refused" in lab["h2"].kith_docker("service", "ps", "--no-trunc", "web"), 5, "the second host knows why")
        lab["h2"].kith_docker("service", "update", "--image", lab.image, *CAREFUL, "--update-failure-action", "rollback", "web", timeout=120)
        wait_for(lambda: serving(lab["h1"], "web") == 6, 30, "all are back")
        wait_each_once(lab, "web", 6, 20)
        before = {container["Id"] for host in lab for container in host.engine.containers("web")}
        done = lab["h3"].kith_docker("service", "update", "--image", missing, "web", check=False, timeout=120)
        assert "rollback: update rolled back due to failure" in done.stdout + done.stderr, done
        for host in lab:
            wait_for(lambda: update_state(host, "web") == "rollback_completed", 10, host.name)
        assert {container["Id"] for host in lab for container in host.engine.containers("web")} == before, "with start-first none had to go"
    askers.check(300)


@case(hosts=3, seconds=240)
def a_rollback_that_fails_pauses(lab):
    needed = os.path.join(lab.dir, "needed")
    os.mkdir(needed)
    open(os.path.join(needed, "file"), "w").close()
    create(lab["h1"], "web", 3, "sh", "-c", "test -e /needed/file || exit 9; trap 'exit 0' TERM; sleep 2147483647 & wait",
           options=("--mount", f"type=bind,source={needed},target=/needed,ro", "--rollback-monitor", "2s"))
    wait_each_once(lab, "web", 3, 20)
    wait_known(lab, "web")
    os.unlink(os.path.join(needed, "file"))  # from now on what runs first fails too, for whoever starts it anew
    done = lab["h1"].kith_docker("service", "update", "--update-monitor", "2s", "--update-failure-action", "rollback",
                                 "--args", "sh -c 'sleep 1; exit 8'", "web", check=False, timeout=120)
    assert done.returncode == 1 and "service rollback paused: " in done.stderr, done
    for host in lab:
        wait_for(lambda: update_state(host, "web") == "rollback_paused", 10, host.name)
        assert "rollback paused due to failure or early termination" in service(host, "web")["UpdateStatus"]["Message"]
        wait_for(lambda: serving(host, "web") == 2, 5, f"{host.name} knows that two serve")
    wait_for(lambda: "non-zero exit (9), restarting in" in lab["h2"].cli("events", "--since", "1m"), 20, "no start is under way")
    open(os.path.join(needed, "file"), "w").close()
    out = lab["h2"].kith_docker("service", "update", "web", timeout=120)
    assert "converged" in out, out[-400:]
    wait_each_once(lab, "web", 3, 20)


@case(hosts=4, seconds=300)
def a_host_that_dies_in_the_middle_changes_nothing(lab):
    serve(lab, "web", 6, *CAREFUL)
    for taker, victim in (("h1", "h2"), ("h3", "h3")):  # also the one that took the command
        round_ = victim[1]
        rest = lab.others(victim)
        with Askers(lab, "web", rest) as askers:
            lab[taker].kith_docker("service", "update", "-d", "--env-add", f"ROUND={round_}", "web")
            wait_for(lambda: round_ in environment(lab, "web"), 30, "it has begun")
            lab[victim].power_off()
            wait_for(lambda: all(update_state(host, "web") == "completed" for host in rest), 90, "completed without it")
            wait_for(lambda: environment(rest, "web") == [round_] * 6, 20, "all are new")
            wait_each_once(lab, "web", 6, 20, rest)
        askers.check(100)
        lab[victim].power_on()
        lab[victim].start_agent()
        wait_for(lambda: len(lab["h1"].workers()) == 4, 30, "it is back")
        wait_for(lambda: environment(lab, "web") == [round_] * 6, 60, "its own are new as well")
        wait_for(lambda: update_state(lab[victim], "web") == "completed", 5, f"{victim} knows that it is over")


@case(hosts=5, seconds=240)
def of_two_updates_beyond_a_partition_one_wins(lab):
    create(lab["h1"], "web", 5, options=("--update-parallelism", "0", "--update-monitor", "1s"))
    wait_each_once(lab, "web", 5, 20)
    left, right = ["h1", "h2"], ["h3", "h4", "h5"]
    lab.cut_between(left, right)
    wait_for(lambda: set(lab["h1"].ready_nodes()) == set(left) and set(lab["h3"].ready_nodes()) == set(right), 20, "two sides")
    lab["h1"].kith_docker("service", "update", "-d", "--env-add", "ROUND=left", "web")
    time.sleep(0.1)  # so that their clocks tell which was later
    lab["h3"].kith_docker("service", "update", "-d", "--env-add", "ROUND=right", "web")
    wait_for(lambda: update_state(lab["h2"], "web") == "completed" and update_state(lab["h5"], "web") == "completed", 60, "each on its side")
    lab.heal_all()
    wait_for(lambda: len({lab[name].kith.get("/kith/v1/status")["docs_root"] for name in lab.names}) == 1, 30, "all hold the same")
    wait_for(lambda: environment(lab, "web") == ["right"] * 5, 60, "the later one everywhere")
    wait_each_once(lab, "web", 5, 30)
    for host in lab:
        wait_for(lambda: update_state(host, "web") == "completed", 5, host.name)
        lost = json.loads(host.cli("conflicts", "--format", "json"))
        assert len(lost) == 1 and "ROUND=left" in json.dumps(lost), lost
        assert any("h1" == str(value) for value in lost[0].values()) and any("h3" == str(value) for value in lost[0].values()), lost


def crowd(lab, name, replicas, *options):
    """All replicas on the first host, and left there."""
    for other in ("h2", "h3"):
        lab["h1"].kith_docker("node", "update", "--availability", "pause", other)
    wait_for(lambda: views_agree(list(lab)), 10, "all know")
    serve(lab, name, replicas, "--label", "io.kith.rebalance=manual", *options)
    for other in ("h2", "h3"):
        lab["h1"].kith_docker("node", "update", "--availability", "active", other)
    assert lab["h1"].engine.running(name) == replicas


@case(hosts=3, seconds=240)
def nobody_who_asks_notices_a_drain(lab):
    crowd(lab, "web", 10)
    with Askers(lab, "web") as askers:
        begun = time.monotonic()
        lab["h2"].kith_docker("node", "update", "--availability", "drain", "h1")
        wait_for(lambda: lab["h1"].engine.running("web") == 0, 60, "h1 is empty")
        took = time.monotonic() - begun
        wait_each_once(lab, "web", 10, 10, lab.others("h1"))
        lab["h2"].kith_docker("service", "scale", "-d", "web=12")
        wait_each_once(lab, "web", 12, 20, lab.others("h1"))
        lab["h2"].kith_docker("node", "update", "--availability", "active", "h1")
        lab["h2"].kith_docker("service", "update", "-d", "--label-add", "io.kith.rebalance=auto", "web")
        wait_for(lambda: lab["h1"].engine.running("web") == 4, 90, "its share is back")
        wait_each_once(lab, "web", 12, 20)
    print(f"        10 replicas drained in {took:.1f} s", flush=True)
    askers.check(300)


@case(hosts=3, seconds=240)
def work_moves_when_somebody_asks_for_it(lab):
    crowd(lab, "web", 6)
    lab["h1"].kith_docker("service", "create", "-d", "--name", "auto", "--replicas", "3", lab.image)
    wait_each_once(lab, "auto", 3, 20)
    wait_known(lab, "web")
    wait_known(lab, "auto")
    with Askers(lab, "web") as askers:
        plan = [one for one in json.loads(lab["h3"].cli("rebalance", "--dry-run", "--format", "json")) if one["slot"].startswith("web")]
        assert len(plan) == 4 and {one["from"] for one in plan} == {"h1"} and {one["to"] for one in plan} == {"h2", "h3"}, plan
        assert "web.6 runs on h3" in lab["h2"].cli("move", "web.6", "h3", timeout=60)
        assert [host.engine.running("web") for host in lab] == [5, 0, 1]
        refused = lab["h1"].cli("move", "auto.1", "h2", check=False)
        again = lab["h1"].cli("move", "auto.1", "h3", check=False)
        assert "io.kith.rebalance=manual" in refused.stderr + again.stderr, (refused, again)
        assert "it runs here" in lab["h1"].cli("move", "web.6", "h3", check=False).stderr
        said = lab["h2"].cli("rebalance", timeout=120)
        assert said.count("web.") == 3 and said.endswith("The cluster is balanced.\n"), said
        assert [host.engine.running("web") for host in lab] == [2, 2, 2]
        wait_known(lab, "web")
        assert "nothing to move" in lab["h1"].cli("rebalance")
    askers.check(200)
    wait_each_once(lab, "web", 6, 10)
    # What is pinned gets another home, whoever is asked.
    home = next(host for host in lab if host.name == "h2")
    lab["h1"].kith_docker("service", "create", "-d", "--name", "db", "--mount", "type=volume,source=data,target=/data", lab.image)
    wait_each_once(lab, "db", 1, 20)
    wait_known(lab, "db")
    wait_for(lambda: views_agree(list(lab)), 10, "all know its home")
    was = next(host for host in lab if host.engine.running("db"))
    to = next(host for host in lab if host is not was)
    assert f"db.1 runs on {to.name}" in home.cli("move", "db.1", to.name, timeout=60)
    assert to.engine.running("db") == 1 and was.engine.running("db") == 0


@case(hosts=3)
def a_rebalance_names_what_it_has_to_leave(lab):
    crowd(lab, "web", 3, "--restart-delay", "10m")
    lab["h1"].docker("kill", lab["h1"].docker("ps", "-q", "--filter", "name=web.3.").strip())
    wait_for(lambda: serving(lab["h1"], "web") == 2, 10, "one is missed")
    for options, status in ((["--dry-run"], 0), ([], 1)):
        done = lab["h1"].cli("rebalance", *options, check=False)
        assert done.returncode == status and "The cluster is balanced" not in done.stdout and "web.3" in done.stderr, done
    lab["h1"].kith_docker("service", "scale", "web=2")
    said = lab["h1"].cli("rebalance", timeout=60)
    assert said.count("web.") == 1 and said.endswith("The cluster is balanced.\n"), said


@case(hosts=2)
def the_client_waits_for_every_host_of_a_global_service(lab):
    def running():
        return {one["Id"] for host in lab for one in host.engine.containers("app")}

    lab["h1"].kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "app", "--mode", "global",
                          "--update-monitor", "1s", "--update-delay", "3s", lab.image)
    lab.wait_running("app", 2, 30)
    wait_known(lab, "app")
    before = running()
    lab["h1"].kith_docker("service", "update", "--no-resolve-image", "--env-add", "A=1", "app")
    assert len(running() - before) == 2


@case(hosts=2)
def the_client_does_not_wait_for_a_host_that_a_constraint_has_ruled_out(lab):
    host = lab["h1"]
    host.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "app", "--mode", "global", "--update-monitor", "1s",
                     "--restart-delay", "1s", "--env", "HOST={{.Node.Hostname}}", lab.image, "sh", "-c", "test $HOST = h1 && sleep 999")
    wait_for(lambda: any(task["Status"]["State"] == "failed" for task in host.kith.get("/tasks")), 30, "the task on h2 has failed")
    host.kith_docker("service", "update", "--no-resolve-image", "--constraint-add", "node.hostname==h1", "app", timeout=40)
    assert host.engine.running("app") == 1


@case(hosts=1, seconds=240)
def a_second_rollback_does_not_return_to_a_version_that_crashes_after_its_update(lab):
    host = lab[0]
    create(host, "web", 1, options=("--update-monitor", "1s", "--restart-delay", "1s", "--stop-grace-period", "1s"))
    wait_each_once(lab, "web", 1, 60)
    host.kith_docker("service", "update", "-d", "--no-resolve-image", "--entrypoint", "sh -c 'sleep 8; exit 1'", "web")

    def states():
        return [task["Status"]["State"] for task in host.kith.get("/tasks")]

    wait_for(lambda: states().count("failed") == 2 and "running" in states(), 90, "the third task runs")
    host.kith_docker("service", "rollback", "-d", "web")
    assert "does not have a previous spec" in host.kith_docker("service", "rollback", "-d", "web", check=False).stderr
