"""Jobs: each slot completes once, and nobody forgets it."""

import collections
import os
import re

from cases import case, down
from lab import wait_for
from stacks import kith


class Job:
    """One whose tasks write down in a folder that all hosts share what they begin and what they have done."""

    def __init__(self, lab, name, *options, takes=1, command=None):
        self.lab, self.name = lab, name
        self.folder = os.path.join(lab.dir, name)
        os.mkdir(self.folder)
        work = command or 'echo "$SLOT" >> /shared/began; sleep "$TAKES"; echo "$SLOT" >> /shared/done'
        self.argv = ["service", "create", "--name", name, "--mount", f"type=bind,source={self.folder},target=/shared",
                     "--env", "SLOT={{.Task.Slot}}", "--env", f"TAKES={takes}", *options, lab.image, "sh", "-c", work]

    def create(self, host, *options, timeout=90):
        return self.lab[host].kith_docker(*self.argv[:2], *options, *self.argv[2:], timeout=timeout)

    def wrote(self, what):
        """{slot: how often}"""
        try:
            with open(os.path.join(self.folder, what)) as file:
                return collections.Counter(int(line) for line in file)
        except FileNotFoundError:
            return collections.Counter()

    def status(self, host):
        service = next(one for one in self.lab[host].kith.get("/services", status="true") if one["Spec"]["Name"] == self.name)
        return service["ServiceStatus"]

    def wait_complete(self, host, count, timeout):
        wait_for(lambda: self.status(host)["CompletedTasks"] == count, timeout, f"{count} of {self.name} have completed")


def once(count):
    return {slot: 1 for slot in range(count)}


@case(hosts=3, seconds=240)
def a_job_completes_each_slot_once(lab):
    job = Job(lab, "job", "--mode", "replicated-job", "--replicas", "5", "--max-concurrent", "2")
    out = job.create("h2")
    assert "job complete" in out, out[-400:]
    assert job.wrote("began") == job.wrote("done") == once(5), job.wrote("began")
    for host in lab:
        wait_for(lambda: job.status(host.name)["CompletedTasks"] == 5, 5, host.name)
        wait_for(lambda: not any(task["Status"]["State"] in ("preparing", "starting", "running") for task in host.tasks("job")), 5,
                 f"{host.name} knows of each task's end")
        line = host.kith_docker("service", "ls", "--format", "{{.Mode}} {{.Replicas}}").strip()
        assert line == "replicated job 0/2 (5/5 completed)", line
    tasks = lab["h3"].tasks("job")
    assert sorted(task.get("Slot", 0) for task in tasks) == list(range(5)), tasks
    assert {task["Status"]["State"] for task in tasks} == {task["DesiredState"] for task in tasks} == {"complete"}
    inspected = lab["h1"].kith.get("/services/job")
    assert inspected["JobStatus"]["JobIteration"] == {} and "UpdateStatus" not in inspected, inspected
    # Whatever is updated, it runs again; so does a scale.
    assert "job complete" in lab["h3"].kith_docker("service", "update", "--force", "job", timeout=90)
    assert job.wrote("done") == {slot: 2 for slot in range(5)}, job.wrote("done")
    assert lab["h1"].kith.get("/services/job")["JobStatus"]["JobIteration"] == {"Index": 1}
    assert "job complete" in lab["h1"].kith_docker("service", "scale", "job=6", timeout=90)
    assert job.wrote("done") == {**{slot: 3 for slot in range(5)}, 5: 1}, job.wrote("done")
    refused = lab["h1"].kith_docker("service", "update", "--update-parallelism", "3", "job", check=False)
    assert refused.returncode == 1 and "Jobs may not have an update config" in refused.stderr, refused
    lab["h2"].kith_docker("service", "rm", "job")
    wait_for(lambda: not any(host.engine.containers("job", running=False) for host in lab), 15, "nothing of it is left")


@case(hosts=4, seconds=300)
def what_completed_does_not_run_again_when_its_host_dies(lab):
    job = Job(lab, "job", "--mode", "replicated-job", "--replicas", "12", "--max-concurrent", "4", takes=2)
    job.create("h1", "-d")
    wait_for(lambda: job.status("h1")["CompletedTasks"] >= 5, 60, "some have completed")
    # One that ends in the moment its host dies, before anybody else heard of it, may run again: at least once.
    before = {task.get("Slot", 0) for task in lab["h1"].tasks("job") if task["Status"]["State"] == "complete"}
    assert len(before) >= 5, before
    victims = wait_for(lambda: [host for host in ("h2", "h3") if lab[host].engine.containers("job")], 10, "something runs on h2 or h3")
    for name in victims:
        lab[name].power_off()
    job.wait_complete("h1", 12, 120)
    job.wait_complete("h4", 12, 5)
    assert set(job.wrote("done")) == set(range(12))
    assert all(job.wrote("began")[slot] == 1 for slot in before), (before, job.wrote("began"))
    # A client that comes now sees it complete, also of the hosts that are away, and of one that was removed.
    wait_for(lambda: down(lab["h1"], *victims), 20, "they are down")
    lab["h1"].kith_docker("node", "rm", victims[0])
    for name in ("h1", "h4"):
        tasks = lab[name].tasks("job")
        assert {task.get("Slot", 0) for task in tasks if task["Status"]["State"] == "complete"} == set(range(12)), tasks
    for name in ("h1", "h4"):
        lab[name].kill_agent()
    for name in ("h1", "h4"):
        lab[name].start_agent()
    began = job.wrote("began")
    wait_for(lambda: lab["h4"].kith.get("/kith/v1/status")["docs_root"] == lab["h1"].kith.get("/kith/v1/status")["docs_root"], 20, "one view")
    assert job.status("h4")["CompletedTasks"] == 12
    lab["h4"].kith_docker("service", "create", "--name", "web", "--replicas", "2", lab.image, timeout=60)  # what is to start has started
    assert job.wrote("began") == began


@case(hosts=2, seconds=240)
def what_fails_is_tried_again_as_the_policy_says(lab):
    flaky = 'echo "$SLOT" >> /shared/began; test "$(grep -c . /shared/began)" -gt 2 && echo "$SLOT" >> /shared/done'
    job = Job(lab, "flaky", "--mode", "replicated-job", command=flaky)
    assert "job complete" in job.create("h1")
    assert job.wrote("began") == {0: 3} and job.wrote("done") == {0: 1}
    failed = {task["Status"]["Err"] for task in lab["h2"].tasks("flaky") if task["Status"]["State"] == "failed"}
    assert failed == {"task: non-zero exit (1)"}, failed
    # As Swarm's, the client waits for ever for one that has given up.
    for name, options, tries in (("never", ("--restart-condition", "none"), 1), ("twice", ("--restart-max-attempts", "1"), 2)):
        bad = Job(lab, name, "--mode", "replicated-job", "--replicas", "2", "--max-concurrent", "1", *options,
                  command='echo "$SLOT" >> /shared/began; exit 3')
        bad.create("h2", "-d")
        wait_for(lambda: bad.wrote("began") == {0: tries}, 30, f"{name}: {tries} tries")
        wait_for(lambda: bad.status("h1")["RunningTasks"] == 0, 10, "nothing runs")
    lab["h1"].kith_docker("service", "create", "--name", "web", "--replicas", "2", lab.image, timeout=60)
    for name, tries in (("never", 1), ("twice", 2)):
        with open(os.path.join(lab.dir, name, "began")) as file:
            assert file.read().split() == ["0"] * tries, name


@case(hosts=3, agents=False, seconds=240)
def a_global_job_runs_once_on_each_host_that_is_there(lab):
    early = [lab["h1"], lab["h2"]]
    lab.start_agents(early)
    out = lab["h2"].kith_docker("service", "create", "--name", "each", "--mode", "global-job", lab.image, "hostname", timeout=60)
    assert "job complete" in out, out[-400:]
    ran = lambda: [len(host.engine.containers("each", running=False)) for host in lab]
    assert ran() == [1, 1, 0]
    wait_for(lambda: sum("ContainerStatus" in task["Status"] and task["Status"]["State"] == "complete" for task in lab["h1"].tasks("each")) == 2, 5,
             "the first host knows both containers")
    said = lab["h1"].kith_docker("service", "logs", "each")
    assert len(re.findall(r"^each\.\S+@h[12]\s+\| \w+$", said, re.M)) == 2, said
    lab.start_agents([lab["h3"]], ready=False)
    wait_for(lambda: len(lab["h3"].workers()) == 3, 20, "the third host is there")
    lab["h3"].kith_docker("service", "create", "--name", "web", "--mode", "global", lab.image, timeout=60)
    assert ran() == [1, 1, 0], "as with Swarm, not on one that comes later"
    assert lab["h3"].kith_docker("service", "ls", "--filter", "name=each", "--format", "{{.Replicas}}").strip() == "0/0 (2/2 completed)"
    assert "job complete" in lab["h3"].kith_docker("service", "update", "--force", "each", timeout=60)
    assert len(lab["h3"].engine.containers("each", running=False)) == 1
    refused = lab["h1"].kith_docker("service", "scale", "each=2", check=False)
    assert refused.returncode == 1 and "scale can only be used with replicated or replicated-job mode" in refused.stderr, refused


@case(hosts=3, seconds=240)
def a_drained_host_gives_its_part_of_a_job_away(lab):
    job = Job(lab, "job", "--mode", "replicated-job", "--replicas", "3", "--stop-grace-period", "1s", takes=15)
    job.create("h1", "-d")
    wait_for(lambda: job.wrote("began") == once(3), 30, "all have begun")
    victim = next(host for host in lab if host.engine.containers("job"))
    given = len(victim.engine.containers("job"))
    lab["h1"].kith_docker("node", "update", "--availability", "drain", victim.name)
    job.wait_complete("h1", 3, 90)
    assert not victim.engine.containers("job")
    assert job.wrote("done") == once(3) and sum(job.wrote("began").values()) == 3 + given, job.wrote("began")


@case(hosts=2, seconds=240)
def stacks_have_jobs(lab):
    file = """
services:
  app: {image: lab:1, depends_on: {seed: {condition: service_completed_successfully}}}
  seed: {image: lab:1, command: [/lab/exit, "0"], deploy: {mode: replicated-job, replicas: 3}}
  each: {image: lab:1, command: [/lab/exit, "0"], deploy: {mode: global-job}}
"""
    out = kith(lab, lab["h1"], "deploy", "-f", "-", "s", text=file).stdout
    assert "s_seed: completed" in out and "s_app: 1/1 running" in out, out
    wait_for(lambda: "0/0 (2/2 completed)" in lab["h2"].cli("service", "ls"), 20, "on each host")
    again = kith(lab, lab["h2"], "deploy", "-f", "-", "s", text=file).stdout
    assert lab["h1"].kith.get("/services/s_seed")["JobStatus"]["JobIteration"] == {}, again
    path = os.path.join(lab.dir, "stack.yml")
    with open(path, "w") as stack:
        stack.write("version: '3.8'\n" + file.replace("depends_on: {seed: {condition: service_completed_successfully}}", "tty: false"))
    lab["h2"].kith_docker("stack", "deploy", "-c", path, "t", timeout=60)
    wait_for(lambda: "0/3 (3/3 completed)" in lab["h1"].kith_docker("stack", "services", "t"), 30, "the stock client's stack completes")
