"""A second repository, with real restic and two of its REST servers."""

import json
import re

import outside
from cases import case
from lab import wait_for
from notebook import Notebook
from outside import RestServer

RESTIC = {"agents": False, "images": ("restic",), "needs": (outside.programs,), "seconds": 1200}


def listed(book, host, options=""):
    return [one for one in json.loads(book.run(host, f"kith snapshot ls book --format json {options}")) if one["good"]]


def fault_codes(host):
    return {fault["code"] for fault in host.kith.get("/kith/v1/faults")}


@case(hosts=2, patient=True, **RESTIC)
def with_the_first_one_lost_this_cluster_and_a_new_one_restore_from_the_second(lab):
    home = lab[0]
    book, near, far = Notebook(lab), RestServer(lab), RestServer(lab)
    book.run(home, f"kith protect --yes --address {book.address}")
    book.check_and_write(home, "old")
    assert "no first repository" in book.run(home, f"kith snapshot setup --second --env-file {far.env_file()}", 1)
    book.run(home, f"kith snapshot setup --env-file {near.env_file()} --at @yearly")
    assert "is the first repository" in book.run(home, f"kith snapshot setup --second --env-file {near.env_file()}", 1)
    recovery = far.dir / "recovery.json"
    said = book.run(home, f"kith snapshot setup --second --env-file {far.env_file(RESTIC_PASSWORD='other')} --recovery-file {recovery}")
    assert "@yearly" in said and far.address in said and near.password not in recovery.read_text(), said
    said = book.run(home, "kith snapshot create")
    assert re.search(r"Snapshot \w+ of book holds.*Snapshot \w+ of book in the second repository holds", said, re.S), said
    assert "has passed" in book.run(home, "kith snapshot verify book --second")
    state = home.kith.get("/kith/v1/unattended")
    verified = [next(one for one in state[key] if one["project"] == "book")["verified"] for key in ("snapshots", "second_snapshots")]
    assert verified[0] is None and verified[1] is not None, state
    assert "active in the second repository" in home.cli("status", check=False).stdout

    far.stop()
    book.check_and_write(home, "lost")
    said = book.run(home, "kith snapshot create book", 1)
    assert "Snapshot" in said and "no snapshot of book in the second repository" in said, said
    assert "snapshot_failed_second" in fault_codes(home) and "snapshot_failed" not in fault_codes(home)
    far.start()
    book.run(home, "kith snapshot pause")
    near.stop()
    assert "Add --second" in book.run(home, "kith snapshot restore book --yes", 1)
    # A retry may have stored the later note too.
    book.run(home, f"kith snapshot restore book {listed(book, home, '--second')[0]['id']} --second --yes")
    book.notes = ["old"]
    book.check_and_write(home, "newer")
    book.run(home, "kith snapshot create --second")

    lab.replace(*lab)
    lab.start_agents(list(lab), timeout=60)
    wait_for(lambda: len(lab[0].nodes()) == 2, 60, "the new hosts have met")
    lab.each(lambda host: host.run("mkdir", "-p", book.folder))
    lab[0].cli("snapshot", "restore", "--all", "--yes", "--recovery-file", str(recovery), timeout=400)
    book.check_and_write(lab[0], "newest")


@case(hosts=2, patient=True, **RESTIC)
def each_has_its_own_retention_and_off_leaves_nothing_of_the_second(lab):
    home = lab[0]
    book, server = Notebook(lab), RestServer(lab)
    book.run(home, f"kith protect --yes --address {book.address}")
    book.run(home, f"kith snapshot setup --env-file {server.env_file('near')} --at @yearly --keep all")
    book.run(home, f"kith snapshot setup --second --env-file {server.env_file('far')} --keep last=1,manual-days=0")
    for _ in range(2):
        book.run(home, "kith snapshot create book")
    home.cli("snapshot", "setup", "--second", "--at", "*/2 * * * *")
    wait_for(lambda: [one["kind"] for one in listed(book, home, "--second")] == ["scheduled"], 400, "retention has kept the last", every=5)
    assert [one["kind"] for one in listed(book, home)] == ["manual", "manual"]

    def work_volumes():
        return [name for name in home.docker("volume", "ls", "-q").split() if name.startswith("kith-restic-builds")]

    assert len(work_volumes()) == 2
    book.run(home, "kith snapshot off --second")
    wait_for(lambda: work_volumes() == ["kith-restic-builds-book"], 150, "the second one's saved images are gone", every=2)
    assert "no second repository" in book.run(home, "kith snapshot ls --second", 1)
    book.run(home, "kith snapshot create book")

    # The former second one becomes the first. A restore from it can still be undone.
    book.run(home, f"kith snapshot setup --second --env-file {server.env_file('far')} --at @yearly --keep all")
    book.check_and_write(home, "old")
    book.run(home, "kith snapshot create book --second")
    book.check_and_write(home, "newer")
    book.run(home, "kith snapshot restore book --second --yes")
    book.run(home, "kith snapshot off --second")
    book.run(home, f"kith snapshot setup --env-file {server.env_file('far')}")
    book.run(home, "kith snapshot restore book --undo --yes")
    book.check_and_write(home, "newest")
    # No repository gets the rules of the one that it replaces, and both stay this cluster's.
    book.run(home, "kith snapshot setup --keep last=1")
    assert "None is removed" in book.run(home, f"kith snapshot setup --env-file {server.env_file('near')}")
    said = book.run(home, f"kith snapshot setup --second --env-file {server.env_file('far')}")
    assert "None is removed" in said and all(one["own"] for one in listed(book, home, "--second")), said
