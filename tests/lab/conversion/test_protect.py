"""`kith protect` takes a project as it finds it, or says all that speaks against that before anything stops."""

import json
import os
import signal
import time

from cases import case, down
from folders import put
from lab import wait_for
from notebook import COMPOSE, Notebook
from operations import wait_idle


def containers(host):
    return sorted(host.docker("ps", "-q").split())


def labels(host, service):
    return host.kith.get(f"/services/{service}")["Spec"]["Labels"]


def standby_copies(host):
    return {row["name"] for row in host.kith.get("/kith/v1/volumes")["volumes"] if row["role"] == "standby"}


@case(hosts=3, agents=False, patient=True, disk_mb=300, seconds=300)
def all_reasons_come_at_once_and_nothing_stops(lab):
    home, standby, witness = lab
    book = Notebook(lab)
    mounts = ["/:/host", "./films:/films", "./memory/cache:/cache", "./taken:/taken", "./wal.db:/wal.db"]
    put(home, f"{book.folder}/compose.yaml", json.dumps({"services": {"app": {
        "image": "notebook:1", "command": "/lab/term", "volumes": mounts, "ports": [f"{home.address}:8080:80"]}}}))
    home.run("sh", "-ec", r"""cd "$0"; mkdir films memory; fallocate -l 120M films/one; mount -t tmpfs none memory
             printf 'SQLite format 3\0\0\0\2\2' > wal.db""", book.folder)
    put(home, f"{book.folder}/taken/ours", "ours")
    for name in ("taken/theirs", "compose.yaml"):
        put(standby, f"{book.folder}/{name}", "theirs")
    standby.run("fallocate", "-l", "180M", f"{book.folder}/ballast")
    book.run(home, "compose up -d")
    before = containers(home)
    home.docker("exec", *before, "sh", "-c", "mkdir -p /var/log; dd if=/dev/zero of=/var/log/forgotten bs=1M count=6")
    witness.kill_agent()
    wait_for(lambda: down(home, "h3"), 90, "h3 is down")

    said = book.run(home, "kith protect --yes --address 192.0.2.7", 1)
    for reason in ("--exclude /\n", "Make room there, or leave it out with --exclude ./films", "./memory/cache on h1 is on tmpfs",
                   f"h2 has other data in {book.folder}/taken", "./wal.db is an SQLite database in WAL mode", "h3 is down",
                   f"port 8080 only at {home.address}", "192.0.2.7", f"{book.folder}/compose.yaml"):
        assert reason in said.partition("cannot be protected")[2], reason
    assert "book-app-1 has written 6.2 MB outside its mounts" in said
    assert "--exclude ./films" not in book.run(home, "kith protect --dry-run --exclude films", 1)
    assert "mounts './flims'" in book.run(home, "kith protect --exclude ./flims", 1)
    assert "'nas' is not an IPv4 address" in book.run(home, "kith protect --address nas", 1)
    assert containers(home) == before and not home.services() and not home.kith.get("/configs")


@case(hosts=3, agents=False, patient=True, seconds=400)
def a_stack_restarts_once_and_later_deploys_keep_the_setting(lab):
    home, standby, _ = lab
    book = Notebook(lab)
    put(home, f"{book.folder}/compose.yaml", COMPOSE.replace('"/scratch",', '"/scratch", "./thumbs:/thumbs",'))
    book.run(home, "kith deploy")
    book.check_and_write(home, "plain")
    assert "Add --yes" in book.run(home, "kith protect", 1)
    said = book.run(home, "kith protect --yes --exclude ./thumbs")
    assert "runs on h1 under kith. Its standby will be h2, and h3 is the witness" in said and "book is protected" in said
    assert "`kith alerts add --help`" in said and "`kith snapshot setup`" in said
    book.check_and_write(home, "protected")
    assert book.runs(home) == ["start", "stop", "start"]
    assert f"Not copied: {book.folder}/thumbs" in standby.cli("status")
    assert len(standby_copies(home)) == 6 and f"{book.folder}/thumbs" not in standby_copies(home)

    before = containers(home)
    assert f"protected at {book.address}" in book.run(standby, f"kith protect --yes --address {book.address}")
    book.run(home, "kith diff")
    book.start(home, "compose up -d").communicate(timeout=60)
    wait_for(lambda: not home.docker("ps", "-aq", "-f", "label=com.docker.compose.oneoff"), 10, "Compose's containers are removed")
    assert "removing container book-keeper" in home.log() and book.runs(home) == ["start", "stop", "start"]
    setting = home.kith_docker("config", "ls", "-q", "-f", "label=io.kith.protection").strip()
    assert "in use" in home.kith_docker("config", "rm", setting, check=False).stderr
    refused = home.kith_docker("service", "update", "-d", "--label-add", "io.kith.failover=eager", "book_db", check=False)
    assert "kith protect --failover" in refused.stderr and containers(home) == before

    home.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "book_typo", "--mount", "src=never,dst=/data",
                     "--label", "com.docker.stack.namespace=book", "--reserve-memory", "1T", lab.image)
    wait_for(lambda: book.state(home)["protection"] == "down", 30, "the added service is reported")
    begun = time.monotonic()
    wait_for(lambda: book.state(standby)["lag_ms"] < 1000 * (time.monotonic() - begun - 3), 30, "rounds go on", every=0.5)
    home.kith_docker("service", "rm", "book_typo")

    workers = {"image": lab.image, "volumes": ["queue:/queue"], "deploy": {"replicas": 2}}
    standby.kith_docker("stack", "deploy", "--resolve-image=never", "-c", "-", "book",
                        text=json.dumps({"version": "3.8", "services": {"worker": workers}, "volumes": {"queue": {}}}))
    lab.wait_running("book_worker", 2, 60, hosts=[home])
    book.wait_protected(home)
    assert "book_queue" in standby_copies(home)
    book.run(home, "kith move --stack book h2")
    book.check_and_write(standby, "moved")
    lab.wait_running("book_worker", 2, 60, hosts=[standby])

    book.run(home, "kith protect --off --yes")
    book.check_and_write(standby, "off")
    assert "kith protect" in home.kith_docker("service", "rollback", "-d", "book_db", check=False).stderr
    assert book.state(home)["protection"] == "off" and not {"io.kith.failover", "io.kith.protected"} & set(labels(home, "book_db"))


@case(hosts=3, agents=False, seconds=600)
def two_hosts_need_one_command_without_a_witness(lab):
    home, standby, witness = lab
    book = Notebook(lab, witness=False)
    overlapping = COMPOSE.replace("  web:", "    deploy: {update_config: {order: start-first}}\n  web:")
    put(home, f"{book.folder}/compose.yaml", overlapping + f"x-kith: {{protect: true, address: {book.address}}}\n")
    said = book.run(home, "kith deploy")
    assert "run `kith move --stack book h2`" in said and "kith install --witness" in said and "is protected" not in said
    book.check_and_write(home, "two")

    witness.start_agent(engine={"docker": "none"})
    wait_for(lambda: book.state(home)["protection"] == "protected", 150, "the failover is automatic", every=1)
    assert book.runs(home) == ["start", "stop", "start"]
    assert "Updating" not in book.run(home, "kith protect --yes")
    book.wait_protected(home)
    home.power_off()
    book.check_and_write(standby, "three")
    assert book.state(standby)["protection"] != "protected"

    book.boot(home)
    book.wait_protected(standby)
    witness.cli("leave")
    wait_for(lambda: standby.cli("node", "rm", witness.name), 60, "the witness is removed", every=1)
    wait_for(lambda: book.state(standby)["protection"] == "manual", 150, "the failover is manual", every=1)
    home.power_off()
    wait_for(lambda: down(standby, home.name), 60, "the other host is down")
    book.check_and_write(standby, "four")


def interrupt_at_each_step(lab, interrupt):
    home, standby, _ = lab
    book = Notebook(lab)
    book.run(home, "compose up -d")
    book.check_and_write(home, "compose")
    home.drive.sync()
    for number, step in enumerate(("kept by the cluster", "Stopping container", "Creating network", "Creating service", "book_web: ")):
        command = book.start(home, "kith protect --yes")
        seen = []
        assert any(seen.append(line) or step in line for line in command.stdout), (step, seen)
        interrupt(book, command)
        states = {one["state"] for one in wait_idle(home, "book")}
        if states == {"finished"}:  # the command may have been further than its output
            break
        assert states <= {"undone"} and not home.services(), (step, states)
        book.check_and_write(home, f"undone-{number}")
    assert states == {"finished"} and not home.docker("ps", "-aq", "-f", "label=com.docker.compose.oneoff=False")
    primary = lab[book.state(home)["primary"]]
    book.check_and_write(primary, "protected")
    book.wait_protected(primary)
    primary.power_off()
    book.check_and_write(standby if primary is home else home, "failed-over")


@case(hosts=3, agents=False, disk_mb=4000, seconds=400)
def it_finishes_after_a_kill_at_each_step(lab):
    interrupt_at_each_step(lab, lambda _, command: os.killpg(command.pid, signal.SIGKILL))


@case(hosts=3, agents=False, disk_mb=4000, seconds=700)
def it_finishes_after_a_power_cut_at_each_step(lab):
    def cut(book, command):
        os.killpg(command.pid, signal.SIGKILL)  # a power cut takes the lab a moment
        lab["h1"].power_off()
        book.boot(lab["h1"])

    interrupt_at_each_step(lab, cut)
