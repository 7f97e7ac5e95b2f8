"""Whatever fails at whichever step, one whole copy remains and no container stays frozen."""

import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import time

import suggestions
from cases import case, down
from copies import (COPIES, LABELS, copies_folder, freezer_state, full, is_frozen, kept, kill_copier, metric, mount_small_disk, on_host,
                    rows, volume_path, wait_standby, warnings)
from databases import IMAGES, Sqlite
from folders import own_folders, put
from lab import wait_for
from service_data import fill, reads, waits, with_mount


def kill_agent(host):
    host.kill_agent()
    host.start_agent()


def cut_link(host):
    host.lab.cut(host.name)
    wait_for(lambda: down(host, host.lab.others(host.name)[0].name), 30, "the link is missed")
    host.lab.heal(host.name)


FAULTS = [(kill_agent, 0), (kill_agent, 1), (kill_copier, 0), (kill_copier, 1), (cut_link, 0)]  # and which side: 0 sends


def progress(host):
    return host.kith.get("/kith/v1/move/progress", slot="db.1")


def reach_step(source, target, step):
    """Holds a move's last step open by stopping the target's agent, which the copier does not need."""
    wanted = "copying" if step == "copying" else "stopping"
    wait_for(lambda: progress(source)["state"] == wanted and progress(source)["total_bytes"], 60, f"the move is {wanted}", every=0.005)
    if step == "switching":
        target.agent.send_signal(signal.SIGSTOP)
        with contextlib.suppress(AssertionError):  # under load the target may be declared down first
            wait_for(lambda: progress(source)["state"] == "switching", 1.5, every=0.005)
        return lambda: target.agent.send_signal(signal.SIGCONT)
    return lambda: None


@case(hosts=2, seconds=900, needs=IMAGES)
def a_move_ends_whole_after_a_fault_at_each_step(lab):
    db = Sqlite(lab, megabytes=30)
    with db.load(pause=0.02):
        for step, (fault, side) in itertools.product(("copying", "stopping", "switching"), FAULTS):
            source = db.host()
            target, = lab.others(source.name)
            wait_for(lambda: source.kith.call("POST", "/kith/v1/move", slot="db.1", to=target.name), 30, "the move is taken", every=0.3)
            release = reach_step(source, target, step)
            fault((source, target)[side])
            release()
            wait_for(lambda: db.place()[0] is target and progress(source)["state"] == "done", 90, f"{fault.__name__} {side} while {step}")
            db.wait_commits(5)
    numbers = [number for _, number in db.acks]
    assert numbers == sorted(set(numbers)) and db.check() >= numbers[-1]
    assert kept(lab["h1"]) == []


@case(hosts=2, seconds=900, needs=IMAGES, disk_mb=1000)
def a_standby_stays_whole_and_nothing_stays_frozen_after_a_fault_at_each_step(lab):
    db = Sqlite(lab, *COPIES, megabytes=30)
    standby = wait_standby(lab["h1"])
    primary, container = db.place()
    state, folder = freezer_state(primary, container), standby.path(copies_folder(standby))
    # More than the 32 MB that a round holds in memory, so that it needs a journal, and each step lasts long enough to be hit.
    primary.docker("exec", "-d", container, "sh", "-c", "while :; do dd if=/dev/urandom of=/data/noise bs=64k count=640 conv=notrunc; done")

    def journal(suffix):
        return any(path.suffix == suffix for path in folder.glob("journal-*"))

    def roles():
        found = {row["node"]: row["role"] for row in rows(standby, "db")}
        return len(found) == 2 and all(found.values()) and found

    steps = {"frozen": lambda: is_frozen(state), "receiving": lambda: journal(".part"), "applying": lambda: journal("")}
    with db.load(pause=0.02):
        for (step, reached), (fault, side) in itertools.product(steps.items(), FAULTS):
            wait_for(reached, 60, f"a round is {step}", every=0.0005)
            fault((primary, standby)[side])
            wait_for(lambda: not is_frozen(state), 3, f"the container runs after {fault.__name__} {side} while {step}", every=0.005)
            assert wait_for(roles, 20, "both copies are listed") == {primary.name: "primary", standby.name: "standby"}
            begun = time.monotonic()
            wait_for(lambda: metric(standby, "kith_volume_copy_lag_seconds") < time.monotonic() - begun, 60, "copying goes on")
        assert "equal to the primary" in primary.cli("volume", "verify", "db", timeout=90)
        wait_for(steps["applying"], 60, "a round is applied", every=0.0005)
        kill_copier(standby)
        primary.power_off()
    wait_for(lambda: down(standby, primary.name), 30, "the primary is seen to be down")
    standby.cli("move", "--yes", "db.1", standby.name, timeout=60)
    assert db.check() >= db.acknowledged(begun) > 0 and kept(standby) == []


@case(hosts=2, seconds=400)
def full_and_missing_disks_change_no_copy(lab):
    first, second = lab
    disk = f"{own_folders(lab)}/disk"
    for host in lab:
        mount_small_disk(host, disk, 64)
        mount_small_disk(host, str(copies_folder(host)), 32)
    put(first, f"{disk}/data/rows", "0")
    with_mount(first, "db", f"type=bind,source={disk}/data", *LABELS, "--label=io.kith.volume-binds=/data")
    wait_standby(first, f"{disk}/data")

    def copy():
        return second.run("cat", f"{disk}/.kith-standby-data/copy/rows")

    for number, (host, path) in enumerate(((second, disk), (second, copies_folder(second)), (first, copies_folder(first))), 1):
        with full(host, str(path)):
            put(first, f"{disk}/data/rows", str(number))
            wait_for(lambda: re.search("is full there|No space left", warnings(first)), 30, f"status warns of {path}", every=0.3)
            assert copy() == str(number - 1)
            refused = first.cli("move", "db.1", "h2", check=False, timeout=60)
            # Once the target has probed its disk, the move does not even begin.
            assert refused.returncode == 1 and re.search("was not moved|cannot move to h2: the disk .* is full", refused.stderr), refused
            assert first.engine.running("db") == 1
        wait_for(lambda: copy() == str(number) and "data of" not in warnings(first), 30, "copying goes on", every=0.3)

    # A disk that failed to mount looks like a folder whose files were all deleted.
    first.run("sh", "-c", f"mount -t tmpfs none {disk} && mkdir {disk}/data")
    wait_for(lambda: "its disk is not mounted" in warnings(second), 30, "status warns", every=0.3)
    assert copy() == "3"
    first.run("umount", disk)
    wait_for(lambda: "data of" not in warnings(first), 30, "copying goes on", every=0.3)
    first.cli("move", "db.1", "h2", timeout=60)
    assert reads(lab, "db") == ("h2", "3")


@case(hosts=2, seconds=240)
def a_link_that_leads_elsewhere_counts_from_the_next_start(lab):
    first, second = lab
    srv = own_folders(lab)
    put(first, f"{srv}/old/rows", "old")
    first.run("ln", "-s", "old", f"{srv}/data")
    with_mount(first, "db", f"type=bind,source={srv}/data", *LABELS, "--label=io.kith.volume-binds=/data")
    wait_standby(first, f"{srv}/data")
    put(first, f"{srv}/new/rows", "new")
    first.run("ln", "-sfn", "new", f"{srv}/data")
    put(first, f"{srv}/old/rows", "mounted")
    export = f"kith volume export {srv}/data | tar xO ./rows"
    wait_for(lambda: on_host(second, export).stdout == "mounted", 30, "the mounted folder is copied", every=0.5)
    first.kith_docker("service", "update", "-d", "--force", "--no-resolve-image", "db")
    wait_for(lambda: reads(lab, "db") == ("h1", "new"), 30, "it runs on the new folder")
    wait_for(lambda: second.run("cat", f"{srv}/.kith-standby-data/copy/rows") == "new", 30, "the new folder is copied", every=0.3)


@case(hosts=2, seconds=240)
def a_damaged_standby_is_repaired_or_refused(lab):
    first, second = lab
    fill(first, "db")
    (volume_path(first, "db") / "big").write_bytes(os.urandom(200_000))
    with_mount(first, "db", "source=db", *LABELS)
    wait_standby(first)
    source, copy = volume_path(first, "db") / "big", copies_folder(second) / "copy-db" / "big"
    for damage in (copy.unlink, lambda: os.truncate(copy, 50_000), lambda: copy.write_bytes(os.urandom(200_000))):
        damage()
        first.cli("exec", "db.1", "sh", "-c", "head -c 8 /dev/urandom 1<> /data/big")
        wait_for(lambda: copy.exists() and copy.read_bytes() == source.read_bytes(), 30, "the patched file is whole again")
        wait_for(lambda: "equal to the primary" in first.cli("volume", "verify", "db"), 30, "the round is over", every=0.5)
    wait_for(lambda: len(kept(first)) == 2, 10, "both files that were changed there are listed")

    # No round touches these files.
    (copy.parent / "rows").unlink()
    first.cli("move", "db.1", "h2", timeout=90)
    assert reads(lab, "db") == ("h2", "years")
    assert wait_standby(first) is first
    os.truncate(copies_folder(first) / "copy-db" / "rows", 2)
    second.power_off()
    wait_for(lambda: down(first, "h2"), 30, "the primary is seen to be down")
    done = first.cli("move", "--yes", "db.1", "h1", check=False, timeout=60)
    assert done.returncode == 1 and "were changed or removed" in done.stderr, done
    waits(first, "db", "No host that is up has a whole copy")
    assert not first.engine.containers("db")


@case(hosts=2, seconds=180)
def no_copy_does_not_start_empty_in_place_of_a_removed_standby(lab):
    first, second = lab
    fill(first, "db")
    with_mount(first, "db", "source=db", *LABELS)
    wait_standby(first)
    first.power_off()
    wait_for(lambda: down(second, "h1"), 30, "the primary is seen to be down")
    shutil.rmtree(copies_folder(second) / "copy-db")
    done = second.cli("move", "--yes", "--no-copy", "db.1", "h2", check=False, timeout=60)
    assert done.returncode == 1, done
    assert not second.engine.containers("db")
    suggestions.follow(second, done.stderr, "kith volume rm")
    assert "starts empty" in second.cli("move", "--yes", "--no-copy", "db.1", "h2", timeout=60)
    assert second.engine.running("db") == 1


def at_terminal(host, answer, *words):
    """The exit status and the output of a command whose question gets that answer."""
    keyboard, terminal = os.openpty()
    with open(keyboard, "r+b", buffering=0) as screen:
        screen.write(f"{answer}\n".encode())
        status = subprocess.run([host.binary, *words], stdin=terminal, stdout=terminal, stderr=terminal, timeout=90,
                                env=os.environ | {"KITH_SOCKET": host.kith_socket}).returncode
        os.close(terminal)
        said = b""
        with contextlib.suppress(OSError):  # a terminal ends with EIO
            while chunk := screen.read(4096):
                said += chunk
    return status, said.decode()


@case(hosts=3, seconds=240)
def a_move_that_would_discard_writes_says_which_and_asks(lab):
    first = lab[0]
    fill(first, "db")
    with_mount(first, "db", "source=db", *LABELS)
    standby = wait_standby(first)
    (empty,) = lab.others(first.name, standby.name)
    unasked = first.cli("move", "--no-copy", "db.1", empty.name, check=False)
    assert unasked.returncode == 1 and "h1 has the newest data of volume db" in unasked.stdout and "--yes" in unasked.stderr, unasked
    assert first.engine.running("db") == 1 and first.kith.get("/kith/v1/move/progress", slot="db.1") == {"move": 0}

    first.power_off()
    why = waits(standby, "db", "To keep those writes, bring h1 back instead")
    words = suggestions.find(why, "kith move").split()[1:]
    unasked = standby.cli(*words, check=False)
    assert unasked.returncode == 1 and "discards every write" in unasked.stdout and "--yes" in unasked.stderr, unasked
    status, refusal = standby.kith.raw("POST", f"/kith/v1/move?slot=db.1&to={standby.name}&keep_writes=1")
    assert status == 409 and b"discards every write" in refusal, refusal
    status, said = at_terminal(standby, "n", *words)
    assert status == 1 and "h1 (down) has the newest data of volume db" in said and "last updated" in said, said
    assert standby.kith.get("/kith/v1/move/progress", slot="db.1") == {"move": 0}
    status, said = at_terminal(standby, "y", *words)
    assert status == 0 and reads(lab, "db", hosts=[standby]) == (standby.name, "years"), said
    assert "has the newest data of volume db" in standby.cli("move", "--no-copy", "--yes", "db.1", empty.name, timeout=90)
    assert empty.engine.running("db") == 1


@case(hosts=2, seconds=180)
def a_standby_stays_promotable_during_the_first_copy_of_an_added_volume(lab):
    first, second = lab
    first.stop_agent()
    first.start_agent(volumes={"bandwidth_mbit": 1})
    for name in ("db", "media"):
        fill(first, name)
    (volume_path(first, "media") / "film").write_bytes(os.urandom(20 << 20))
    with_mount(first, "db", "source=db", *LABELS)
    wait_standby(first)
    first.kith_docker("service", "update", "-d", "--no-resolve-image", "--mount-add", "source=media,target=/media", "db")
    wait_for((copies_folder(second) / "copy-media" / "film").exists, 60, "the first copy has begun")
    assert "its copy on h2 is not complete yet" in warnings(second)
    first.power_off()
    kill_agent(second)  # the next copier has to read the copy before it promotes it
    why = waits(second, "db", "`kith move --no-copy db.1 h2` starts it on the standby copy of volume db, with volume media empty")
    wait_for(lambda: metric(second, "kith_volume_copy_lag_seconds"), 30, "the new copier reports its copy")
    said = suggestions.follow(second, why, "kith move", answer="y")
    assert "The copy of db on h2 is" in said and "no whole standby copy of media" in said, said
    assert reads(lab, "db", hosts=[second]) == ("h2", "years")
    assert not list(volume_path(second, "media").iterdir()) and [name.split("@")[0] for name, _ in kept(second)] == ["media"]
