"""What a service's containers say, from all hosts, by the stock client at any of them."""

import json
import os
import re
import subprocess
import time
from pathlib import Path

from cases import case, create, down, wait_each_once, wait_known
from lab import wait_for

COUNT = 'i=0; while [ $i -lt %d ]; do i=$((i+1)); echo "line $i"; done; echo done >&2; trap "exit 0" TERM; sleep 2147483647 & wait'


def by_task(out):
    """{"web.1": [what it said]} of `docker service logs`."""
    said = {}
    for line in out.splitlines():
        head, _, words = line.partition("| ")
        said.setdefault(re.match(r"\s*(\w+\.\d+)\.", head).group(1), []).append(words)
    return said


@case(hosts=3, patient=True)
def logs_of_all_hosts_come_whole_and_in_order(lab, long=False):
    lines = 60_000 if long else 3_000
    create(lab["h1"], "web", 6, "sh", "-c", COUNT % lines)
    wait_each_once(lab, "web", 6, 20)
    for host in lab:
        def whole():
            done = host.kith_docker("service", "logs", "web", check=False, timeout=120)
            assert done.returncode == 0, done.stderr[-500:]
            said = by_task(done.stdout)
            return done.stderr.count("done") == 6 and sum(map(len, said.values())) == 6 * lines and said

        said = wait_for(whole, 60, f"all lines of each, at {host.name}", every=0.5)
        assert sorted(said) == [f"web.{slot}" for slot in range(1, 7)], sorted(said)
        for task, words in said.items():
            assert words == [f"line {i}" for i in range(1, lines + 1)], f"{task} at {host.name}"
    one = lab["h2"].kith_docker("service", "ps", "web", "-q", "--filter", "name=web.3").strip()
    assert list(by_task(lab["h3"].kith_docker("service", "logs", "--tail", "5", one))) == ["web.3"]
    ours = by_task(lab["h2"].cli("logs", "--tail", "5", "web").replace("@", ".x@"))
    assert sorted(ours) == [f"web.{slot}" for slot in range(1, 7)], ours
    assert list(by_task(lab["h3"].cli("logs", "-n", "2", "web.4").replace("@", ".x@"))) == ["web.4"]
    assert "nosuch" in lab["h1"].cli("logs", "nosuch", check=False).stderr
    stamped = lab["h1"].kith_docker("service", "logs", "--timestamps", "--tail", "1", "web")
    assert all(re.search(r"\| \d{4}-\d\d-\d\dT", line) or re.match(r"\d{4}-", line) for line in stamped.splitlines()), stamped
    raw = lab["h1"].kith_docker("service", "logs", "--raw", "--tail", "2", "web")
    assert raw and all(re.fullmatch(r"line \d+", line) for line in raw.splitlines()), raw


class Follower:
    """`docker service logs -f web` at a host, into a file."""

    def __init__(self, lab, host):
        self.path, self.counted, self.at = f"{lab.dir}/followed", 0, 0
        with open(self.path, "w") as out:
            self.process = subprocess.Popen(["docker", "-H", f"unix://{host.kith_socket}", "service", "logs", "-f", "--no-trunc", "web"],
                                            stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.STDOUT, env=host.client_env())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def count(self):
        """Lines so far."""
        with open(self.path, "rb") as file:
            file.seek(self.at)
            more = file.read()
        self.counted, self.at = self.counted + more.count(b"\n"), self.at + len(more)
        return self.counted

    def text(self):
        with open(self.path) as file:
            return file.read()

    def said(self):
        """{(task, host): [what it said]}, only whole lines."""
        found = {}
        for line in self.text().split("\n")[:-1]:
            head, _, words = line.partition("| ")
            found.setdefault(tuple(head.strip().split("@")), []).append(words)
        return found


class Writers:
    """Ten tasks that say 1,100 lines a second each, once `go()` was called."""

    SCRIPT = ("while ! test -e /shared/go; do sleep 0.1; done; read up _ < /proc/uptime; begun=${up%.*}${up#*.}; i=0; "
              'while [ $i -lt $LINES ]; do read up _ < /proc/uptime; due=$(((${up%.*}${up#*.} - begun) * 11)); [ $due -gt $LINES ] && due=$LINES; '
              'while [ $i -lt $due ]; do i=$((i+1)); echo "line $i"; done; sleep 0.1; done; trap "exit 0" TERM; sleep 2147483647 & wait')

    def __init__(self, lab, lines):
        self.folder = os.path.join(lab.dir, "shared")
        os.mkdir(self.folder)
        self.all = [f"line {i}" for i in range(1, lines + 1)]
        create(lab["h2"], "web", 10, "sh", "-c", self.SCRIPT,
               options=("--env", f"LINES={lines}", "--mount", f"type=bind,source={self.folder},target=/shared,readonly"))
        wait_each_once(lab, "web", 10, 40)

    def go(self):
        open(os.path.join(self.folder, "go"), "w").close()


@case(hosts=5)
def a_reader_that_follows_misses_nothing(lab, long=False):
    lines = 60_000 if long else 3_000
    writers = Writers(lab, lines)
    writers.go()
    begun = time.monotonic()
    with Follower(lab, lab["h2"]) as reader:
        wait_for(lambda: reader.count() >= 10 * lines, 90 + lines / 500, "all lines", every=0.1)
        rate = 10 * lines / (time.monotonic() - begun)
        print(f"        {10 * lines:,} lines, {rate:,.0f} a second", flush=True)
        said = reader.said()
    assert len(said) == 10, sorted(said)
    for task, words in said.items():
        assert words == writers.all, f"{task}: {len(words)} lines"
    assert not long or rate >= 10_000, rate


@case(hosts=5)
def a_host_that_dies_ends_its_part_with_one_line_for_each_task(lab, long=False):
    lines = 60_000 if long else 6_000
    writers = Writers(lab, lines)
    dying = [one["Names"][0][1:] for one in lab["h5"].engine.containers("web")]
    assert dying
    writers.go()
    with Follower(lab, lab["h2"]) as reader:
        wait_for(lambda: reader.count() >= 3 * lines, 60, "it is in full swing")
        lab["h5"].power_off()
        off = time.monotonic()
        wait_for(lambda: reader.text().count("this log ends here") >= len(dying), 30, "word of each of its tasks", every=0.2)
        print(f"        told after {time.monotonic() - off:.1f} s", flush=True)

        def others_are_done():
            said = reader.said()
            return [len(words) for (_, host), words in said.items() if host != "h5"] == [lines] * 10 and said

        said = wait_for(others_are_done, 60 + lines / 500, "the others and the successors have said all", every=1)
    ended = {task: words for (task, host), words in said.items() if host == "h5"}
    assert sorted(ended) == sorted(dying), (sorted(ended), dying)
    for task, words in ended.items():
        print(f"        {task}: {len(words) - 1:,} lines; {words[-1]}", flush=True)
        assert "this log ends here" in words[-1] and words[:-1] == writers.all[:len(words) - 1], (task, words[-3:])
    for (task, host), words in said.items():
        assert host == "h5" or words == writers.all, f"{task}@{host}: {len(words)} lines"


@case(hosts=3)
def followed_logs_go_on_and_name_a_host_that_died(lab):
    # Slow to stop: the log of a container that was ended is there as long as the container is.
    create(lab["h1"], "web", 3, "sh", "-c", 'trap "sleep 5; exit 0" TERM; i=0; while :; do i=$((i+1)); echo "tick $i"; sleep 0.2; done')
    wait_each_once(lab, "web", 3, 20)
    reader = subprocess.Popen(["docker", "-H", f"unix://{lab['h1'].kith_socket}", "service", "logs", "-f", "web"], stdin=subprocess.DEVNULL,
                              stdout=open(f"{lab.dir}/followed", "w"), stderr=subprocess.STDOUT, env=lab["h1"].client_env())

    def heard():
        with open(f"{lab.dir}/followed") as file:
            return file.read()

    try:
        wait_for(lambda: len(by_task(heard())) == 3, 10, "a line of each")
        lab.cut("h3")
        wait_for(lambda: "this log ends here" in heard(), 20, "word of the host that died")
        before = len(heard().splitlines())
        wait_for(lambda: len(heard().splitlines()) > before + 10, 10, "the others go on")
        wait_for(lambda: any(re.match(r"\s*web\.\d+\.\S+@h[12]\s", line) and "tick 1" == line.partition("| ")[2] for line in heard().splitlines()[before:]),
                 20, "its successor's first line")
        assert reader.poll() is None

        # What h3 went on saying while it was cut off is read on, nothing lost and nothing twice.
        # Alone it runs the others' slots too: its tasks are told apart by their ids.
        def of_h3():
            said = {}
            for line in heard().splitlines():
                if found := re.match(r"\s*(web\.\d+\.\S+)@h3\s+\| (tick \d+)$", line):
                    said.setdefault(found[1], []).append(found[2])
            return said

        ((old, words),) = of_h3().items()
        lab.heal("h3")
        wait_for(lambda: len(of_h3()[old]) >= len(words) + 5, 20, "what h3 said meanwhile")
        for task, ticks in of_h3().items():
            assert ticks == [f"tick {i}" for i in range(1, len(ticks) + 1)], (task, ticks)
    finally:
        reader.kill()
        reader.wait()


@case(hosts=3, patient=True)
def a_container_is_reached_from_every_host(lab):
    create(lab["h1"], "web", 3)
    wait_each_once(lab, "web", 3, 20)
    wait_known(lab, "web")
    names = wait_for(lambda: (rows := lab["h1"].kith_docker("service", "ps", "web", "--no-trunc", "--format", "{{.Name}}.{{.ID}} {{.Node}}").split("\n")[:3])
                     and all(len(row.split()) == 2 for row in rows) and rows, 10, "three tasks")
    for host in lab:
        for name, where in (row.split() for row in names):
            assert host.kith_docker("exec", name, "hostname") == lab[where].docker("exec", name, "hostname")
            assert host.kith_docker("exec", "-i", name, "cat", text="there and back\n") == "there and back\n"
            failed = host.kith_docker("exec", name, "sh", "-c", "exit 7", check=False)
            assert failed.returncode == 7, failed
            assert host.kith_docker("inspect", "--format", "{{.Name}}", name).strip() == f"/{name}"
            with open(f"{lab.dir}/note", "w") as file:
                file.write(f"from {host.name}\n")
            host.kith_docker("cp", f"{lab.dir}/note", f"{name}:/tmp/note")
            assert host.kith_docker("exec", name, "cat", "/tmp/note") == f"from {host.name}\n"
    for host in lab:
        for slot in ("web.1", "web.2", "web.3"):
            name = next(row.split()[0] for row in names if row.startswith(slot))
            assert host.cli("exec", slot, "sh", "-c", "hostname; exit 0") == host.kith_docker("exec", name, "hostname")
            host.cli("cp", f"{lab.dir}/note", f"{slot}:/tmp/other")
            assert host.cli("exec", slot, "cat", "/tmp/other").startswith("from ")
    assert lab["h1"].cli("exec", "web.1", "sh", "-c", "exit 7", check=False).returncode == 7
    assert lab["h1"].cli("exec", "web", "hostname") == lab["h1"].cli("exec", "web.1", "hostname")
    assert lab["h1"].cli("exec", "--index", "3", "web", "hostname") == lab["h1"].cli("exec", "web.3", "hostname")
    lab["h1"].cli("cp", f"{lab.dir}/note", "web:/tmp/by-service")
    assert lab["h1"].cli("exec", "web.1", "cat", "/tmp/by-service").startswith("from ")
    missing = lab["h1"].cli("exec", "web.9", "true", check=False)
    assert missing.returncode == 1 and "'web.9' is not a service, a replica or a task ID" in missing.stderr, missing
    gone = lab["h1"].kith_docker("exec", "web.1.nosuch", "true", check=False)
    assert gone.returncode == 1 and "No such container" in gone.stderr, gone.stderr


@case(hosts=2)
def what_passes_between_hosts_is_whole_and_leaves_nothing(lab):
    create(lab["h1"], "web", 2)
    wait_each_once(lab, "web", 2, 20)
    wait_known(lab, "web")
    rows = wait_for(lambda: (rows := lab["h1"].kith_docker("service", "ps", "web", "--no-trunc", "--format", "{{.Name}}.{{.ID}} {{.Node}}").split("\n")[:2])
                    and all(len(row.split()) == 2 for row in rows) and rows, 10, "two tasks")
    far = next(name for name, where in map(str.split, rows) if where == "h2")
    command = ["docker", "-H", f"unix://{lab['h1'].kith_socket}"]
    env = lab["h1"].client_env()
    # More than any buffer on the way holds, to a reader that takes its time, from a side that has nothing to say.
    reader = subprocess.Popen([*command, "exec", "-i", far, "sh", "-c", "dd if=/dev/zero bs=65536 count=512 2>/dev/null; echo end"],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=env)
    total = last = 0
    while piece := reader.stdout.read(1 << 20):
        total, last = total + len(piece), piece[-4:]
        time.sleep(0.05)
    assert reader.wait(20) == 0 and total == 512 * 65536 + 4 and last == b"end\n", (total, last)

    def descriptors():
        return [len(os.listdir(f"/proc/{host.agent.pid}/fd")) for host in lab]

    before = descriptors()
    for _ in range(70):  # more than an agent has readers
        quiet = subprocess.Popen([*command, "service", "logs", "-f", "web"], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                 stderr=subprocess.DEVNULL, env=env)
        time.sleep(0.1)
        quiet.kill()
        quiet.wait()
    assert lab["h1"].kith_docker("service", "logs", "web", check=False).returncode == 0
    wait_for(lambda: all(now <= then + 2 for now, then in zip(descriptors(), before)), 10, f"no more descriptors than before: {before}")


@case(hosts=2)
def a_host_that_is_down_is_named_in_logs_and_backups(lab):
    first = lab["h1"]
    create(first, "db", 1, options=("--constraint", "node.hostname==h2"))
    wait_known(lab, "db", 20)
    lab.cut("h2")
    wait_for(lambda: down(first, "h2"), 30, "h2 is down")
    for done in (first.cli("logs", "db", check=False), first.cli("logs", "db.1", check=False),
                 first.kith_docker("service", "logs", "db", check=False)):
        assert re.fullmatch(r"db\.1\S*@h2 +\| .*node h2 is unreachable.*\n", done.stdout + done.stderr), done
    done = first.cli("backup", os.path.join(lab.dir, "backup"), check=False)
    assert done.returncode == 0 and "cannot reach h2" in done.stderr, done

    heard = Path(lab.dir, "heard")
    with heard.open("w") as out:
        reader = first.spawn(first.binary, "--socket", first.kith_socket, "logs", "-f", "--tail", "0", "db", stdout=out, stderr=out)
    try:
        wait_for(lambda: "unreachable" in heard.read_text(), 10, "the follower is told")
        lab["h2"].docker("exec", lab["h2"].engine.containers("db")[0]["Id"], "sh", "-c", "echo meanwhile > /proc/1/fd/1")
        lab.heal("h2")
        wait_for(lambda: "meanwhile" in heard.read_text(), 30, "what it logged meanwhile arrives")
    finally:
        reader.kill()
        reader.wait()


@case(hosts=1, patient=True)
def logs_are_rotated_unless_the_service_or_the_daemon_says_otherwise(lab):
    host, ours = lab[0], {"max-size": "10m", "max-file": "5"}

    def log_of(name, *flags):
        host.kith_docker("service", "create", "--detach", "--name", name, *flags, lab.image)
        task = wait_for(lambda: host.docker("ps", "-q", "--filter", f"label=io.kith.service={name}").strip(), 30, f"a task of {name}")
        log = json.loads(host.docker("inspect", "-f", "{{json .HostConfig.LogConfig}}", task))
        host.kith_docker("service", "rm", name)
        return log["Type"], log["Config"]

    assert log_of("plain") == ("json-file", ours)
    assert log_of("tagged", "--log-driver=json-file", "--log-opt=tag=x") == ("json-file", ours | {"tag": "x"})
    assert log_of("sized", "--log-driver=json-file", "--log-opt=max-size=2g") == ("json-file", {"max-size": "2g"})
    assert log_of("local", "--log-driver=local") == ("local", {})
    host.docker_options = ["--log-opt=max-size=1g"]
    host.restart_docker()
    assert log_of("daemons-size") == ("json-file", {"max-size": "1g"})
    wait_for(lambda: not host.docker("ps", "-aq").strip(), 30, "no container to be left")
    host.docker_options = ["--log-driver=local", "--log-opt=max-size=1g"]
    host.restart_docker()
    assert log_of("daemons-driver") == ("local", {"max-size": "1g"})
    assert log_of("own-driver", "--log-driver=json-file") == ("json-file", ours)
