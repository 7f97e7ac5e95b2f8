"""An operation is finished or undone without a second command, whatever happens to its command, its agent or its host."""

import os
import signal

import outside
import release
import suggestions
import versions
from cases import case
from folders import put
from lab import wait_for
from notebook import COMPOSE, Notebook
from operations import Started, kill_command, kill_upon_answer
from outside import RestServer

# db takes two seconds to stop, so an early successor shows in its log. A new web is not healthy on a host with GATE.
GATE = "/run/spoilt/gate"
SLOW = COMPOSE.replace("trap 'echo stop", "trap 'touch /folder/stopping; sleep 2; rm /folder/stopping; echo stop").replace(
    "    ports:", "    healthcheck: {test: [CMD, test, '!', -e, /spoilt/gate], interval: 2s, retries: 300}\n    ports:")
SMALL = {"agents": False, "seconds": 900}
RESTIC = {"images": ("restic",), "needs": (outside.programs,), **SMALL}
PROTECT, EJECT, RESTORE = "kith protect --yes", "kith eject --yes", "kith snapshot restore book --yes"


def slow_notebook(lab):
    book = Notebook(lab)
    put(lab[0], f"{book.folder}/compose.yaml", SLOW)
    return book


def wait_stopping(book, host):
    wait_for(host.path(f"{book.folder}/folder/stopping").exists, 120, "db is stopping", every=0.02)


def check_runs_once(book, host, runner, note):
    """Under "compose" or "kith", on that host only, and with all of its data."""
    book.check_and_write(host, note)
    writers = [(one.name, "compose" if "com.docker.compose.oneoff" in container["Labels"] else "kith")
               for one in list(book.lab)[:2] for container in one.engine.get("/containers/json")
               if any(mount["Destination"] in ("/named", "/scratch") for mount in container["Mounts"])]
    assert writers == [(host.name, runner)] * 2, (note, writers)
    assert not [fault for fault in host.kith.get("/kith/v1/faults") if fault["code"].startswith(("operation_", "restore_"))]
    if runner == "compose":
        assert not any(host.kith.get(route) for route in ("/services", "/configs", "/secrets")), note
        policies = host.docker("inspect", "-f", "{{.HostConfig.RestartPolicy.Name}}", "book-keeper", "book-web-1")
        assert policies.split() == ["unless-stopped", "always"], note
        name = wait_for(lambda: host.docker("exec", "book-keeper", "wget", "-qO-", "http://web"), 20, "db finds web")
        assert book.lab.others(host.name)[0].run("busybox", "wget", "-qO-", f"http://{host.address}:8080") == name


def check_no_overlap(book, host):
    runs = book.runs(host)
    assert runs == ["start", "stop"] * (len(runs) // 2) + ["start"], runs


def restart_agent(host):
    host.kill_agent()
    host.start_agent(timeout=60)


def status(host):
    return " ".join(host.cli("status", check=False).stdout.split())


def interrupt_ejections(book, host, kill):
    """`kill` takes the command."""
    ejection = kill_upon_answer(book, host, EJECT, rb"POST /containers/create", kill)
    assert ejection.outcome() == "undone"
    check_runs_once(book, host, "kith", "not-ejected")
    ejection = kill_upon_answer(book, host, EJECT, rb"POST /kith/v1/operations/\w+/done", kill, once_past="command")
    assert ejection.outcome() == "finished"
    book.run(host, "compose up -d")
    check_runs_once(book, host, "compose", "ejected")


@case(hosts=2, patient=True, needs=(versions.compose,), **SMALL)
def an_adoption_and_an_ejection_end_without_their_command(lab):
    home, other = lab
    book = slow_notebook(lab)
    book.run(home, "compose up -d")
    book.check_and_write(home, "compose")

    adoption = Started(book, home, PROTECT)
    wait_stopping(book, home)
    os.killpg(adoption.command.pid, signal.SIGINT)
    follow = suggestions.find(adoption.output(), "kith operation follow")
    for _ in ("while it is undone", "afterwards"):
        followed = suggestions.attempt(home, follow)
        assert followed.status == 1 and "the adoption of book was undone" in followed.output, followed
    check_runs_once(book, home, "compose", "ctrl-c")

    assert kill_upon_answer(book, home, PROTECT, rb"POST /services/create", kill_command).outcome() == "undone"
    check_runs_once(book, home, "compose", "half-created")

    put(home, GATE, "")
    adoption = Started(book, home, PROTECT)
    lab.wait_running("book_web", 1, 120)
    kill_command(adoption.command)
    wait_for(lambda: "protect on h1: waiting for its services" in status(other), 30, "status shows the step", every=0.5)
    drill = suggestions.attempt(other, "kith drill -p book")  # the project's folder may not be there yet
    refusal = drill.output
    assert drill.status == 1 and "the adoption of book is under way on h1: waiting for its services" in refusal, drill
    home.run("rm", GATE)
    assert "has finished" in suggestions.follow(other, refusal, "kith operation follow")
    check_runs_once(book, home, "kith", "adopted")
    assert not home.docker("ps", "-aq", "-f", "label=com.docker.compose.oneoff=False")
    book.wait_protected(home)

    interrupt_ejections(book, home, kill_command)
    check_no_overlap(book, home)


@case(hosts=2, patient=True, disk_mb=4000, needs=(versions.compose,), **SMALL)
def an_adoption_and_an_ejection_end_after_a_restart_of_their_agent_or_host(lab):
    home, _ = lab
    book = slow_notebook(lab)
    book.run(home, "compose up -d")
    book.check_and_write(home, "compose")
    home.drive.sync()

    adoption = kill_upon_answer(book, home, PROTECT, rb"POST /services/create", lambda _: home.power_off())
    book.boot(home)
    assert adoption.outcome() == "undone"
    check_runs_once(book, home, "compose", "power-cut")
    home.docker("exec", "book-keeper", "sh", "-c", "echo start > /named/runs")  # a power cut logs no stop

    adoption = Started(book, home, PROTECT)
    wait_stopping(book, home)
    restart_agent(home)
    assert adoption.outcome() == "undone"
    assert "runs under Compose again" in adoption.output(1)
    check_runs_once(book, home, "compose", "stopping")

    put(home, GATE, "")
    adoption = Started(book, home, PROTECT)
    lab.wait_running("book_web", 1, 120)
    restart_agent(home)
    home.run("rm", GATE)
    assert adoption.outcome() == "finished"
    assert "undone" not in (said := adoption.output(0)), said
    check_runs_once(book, home, "kith", "adopted")

    interrupt_ejections(book, home, lambda _: restart_agent(home))
    check_no_overlap(book, home)


@case(hosts=3, patient=True, **SMALL)
def a_drill_and_a_move_end_by_themselves_and_can_be_followed_or_cancelled(lab):
    home, standby, witness = lab
    book = slow_notebook(lab)
    book.run(home, PROTECT)
    book.check_and_write(home, "protected")

    def drill_held_on_standby():
        book.wait_protected(home)
        put(standby, GATE, "")
        drill = Started(book, standby, "kith drill")
        drill.wait_step("checking_standby")
        return drill

    drill = drill_held_on_standby()
    kill_command(drill.command)
    wait_for(lambda: "drill on h1: checking it on h2" in status(witness), 30, "status shows the step", every=0.5)
    for command in ("kith move --stack book h1", EJECT, PROTECT):
        refusal = book.run(standby, command, 1)
        assert "the drill of book is under way on h1: checking it on h2" in refusal, refusal
    book.check_and_write(standby, "away")
    standby.run("rm", GATE)
    assert "The drill of book has finished" in suggestions.follow(witness, refusal, "kith operation follow", limit=200)
    assert book.state(home)["drill"]["result"] == "passed"
    check_runs_once(book, home, "kith", "drilled")

    drill = drill_held_on_standby()
    assert "was undone: it was cancelled" in suggestions.follow(witness, refusal, "kith operation cancel", limit=200)
    assert "cancelled" in drill.output(1)
    check_runs_once(book, home, "kith", "cancelled")

    drill = drill_held_on_standby()
    kill_command(drill.command)
    restart_agent(home)
    assert drill.outcome() == "undone"
    standby.run("rm", GATE)
    check_runs_once(book, home, "kith", "restarted")

    for source, target in ((home, standby), (standby, home)):
        book.wait_protected(source)
        move = Started(book, home, f"kith move --stack book {target.name}")
        wait_stopping(book, source)
        kill_command(move.command)
        if target is home:
            restart_agent(home)
        assert move.outcome() == "finished"
        check_runs_once(book, target, "kith", f"moved-to-{target.name}")
    check_no_overlap(book, home)


def take_snapshot(book, host, binary=None):
    """It has the note "old"."""
    book.check_and_write(host, "old")
    book.run(host, f"kith snapshot setup --env-file {RestServer(book.lab).env_file()} --at @yearly", binary=binary)
    book.run(host, "kith snapshot create book", binary=binary)
    book.check_and_write(host, "newer")


@case(hosts=2, patient=True, disk_mb=4000, **RESTIC)
def a_restore_ends_without_its_command_its_agent_or_its_power(lab):
    home, standby = lab
    book = slow_notebook(lab)
    book.run(home, PROTECT)
    take_snapshot(book, home)

    def stopping(host):
        restore = Started(book, host, RESTORE)
        wait_stopping(book, home)
        kill_command(restore.command)
        return restore

    def check_restored(restore, note):
        assert restore.outcome() == "finished"
        book.notes = ["old"]
        check_runs_once(book, home, "kith", note)

    put(home, GATE, "")
    restore = stopping(standby)
    restore.wait_step("await_ready")
    refusal = book.run(home, EJECT, 1)
    assert "the restore of book is under way on h2: waiting for its services" in refusal, refusal
    assert "restore on h2: waiting for its services" in status(home)
    home.run("rm", GATE)
    check_restored(restore, "killed")

    restore = stopping(home)
    restart_agent(home)
    check_restored(restore, "restarted")

    home.drive.sync()
    restore = stopping(home)
    home.power_off()
    wait_for(lambda: "The restore of book waits for h1" in status(standby), 90, "the other host reports it", every=1)
    assert not standby.engine.running("book_db")
    book.boot(home)
    outcome = restore.outcome()
    assert outcome in ("finished", "undone")
    book.notes = ["old"] if outcome == "finished" else book.notes
    check_runs_once(book, home, "kith", "power-cut")


@case(hosts=2, patient=True, **RESTIC | {"needs": (outside.programs, versions.compose, release.last_binary)})
def the_command_of_the_last_release_protects_drills_and_restores(lab):
    home, standby = lab
    book, old = slow_notebook(lab), release.last_binary()
    book.run(home, "compose up -d")
    assert "The standby is ready" in book.run(home, PROTECT, binary=old)
    take_snapshot(book, home, old)
    assert "Passed: down for" in book.run(standby, "kith drill", binary=old)
    check_runs_once(book, home, "kith", "drilled")
    check_no_overlap(book, home)
    assert "book is restored" in book.run(standby, RESTORE, binary=old)
    book.notes = ["old"]
    check_runs_once(book, home, "kith", "restored")
