"""`kith drill` switches a project to its standby and back, whatever happens to the command or to a host."""

import json
import os
import signal

from cases import case, down
from folders import put
from lab import wait_for
from notebook import Notebook

STEPS = ("leaving", "checking_standby", "returning", "checking_home")


def last_drill(host):
    return host.kith.get("/kith/v1/projects/drill", name="book")


def wait_step(host, number, step):
    wait_for(lambda: (drill := last_drill(host))["id"] == number and drill["step"] == step, 120, f"drill {number} is {step}", every=0.1)


@case(hosts=3, agents=False, patient=True, seconds=500)
def a_drill_loses_nothing_and_returns_after_a_failed_check(lab):
    home, standby, witness = lab
    book = Notebook(lab)
    assert "does not run the project book" in book.run(home, "kith drill", 1)
    book.run(home, f"kith protect --yes --address {book.address}")
    book.check_and_write(home, "protected")

    for step in STEPS:
        command = book.start(standby, "kith drill")
        wait_step(home, 1, step)
        os.killpg(command.pid, signal.SIGKILL)
        if step == "checking_standby":
            book.check_and_write(standby, "away")
            assert "the drill of book is under way on h1" in book.run(home, "kith move --stack book h1", 1)
    said = book.run(standby, "kith drill")
    assert f"answered at {book.address}:8080" in said and "Passed: down for" in said, said
    drill = book.state(witness)["drill"]
    assert (drill["id"], drill["result"], drill["from"], drill["to"]) == (1, "passed", "h1", "h2"), drill
    assert drill["outage_there_ms"] > 100 and drill["outage_back_ms"] > 100 and drill["ports"][0]["before"] == "serves", drill
    book.check_and_write(home, "back")

    put(standby, "/run/spoilt/web", "")
    said = book.run(home, "kith drill", 1)
    assert "on h2, book_web is not up" in said and "Its data is on h1" in said, said
    book.check_and_write(home, "failed")
    assert book.runs(home) == ["start", "stop"] * 4 + ["start"]
    assert not home.kith.get("/kith/v1/conflicts")


def cut_drills(lab, cuts):
    home, _, witness = lab
    book = Notebook(lab)
    book.run(home, "kith protect --yes")
    for step, name in cuts:
        book.check_and_write(home, f"{step}-{name}")
        book.wait_protected(home)
        lab[name].drive.sync()  # Docker does not sync the layers of a fetched image
        number = json.loads(home.kith.raw("POST", "/kith/v1/projects/drill?name=book", timeout=30)[1])["id"]
        wait_step(home, number, step)
        lab[name].power_off()
        wait_for(lambda: down(witness, name), 60, "the loss is noticed")
        book.boot(lab[name])
        wait_step(home, number, "done")
        assert last_drill(home)["result"] == "failed" and name in last_drill(home)["error"], last_drill(home)
    assert "Passed" in book.run(home, "kith drill")
    book.check_and_write(home, "end")


@case(hosts=3, agents=False, disk_mb=4000, seconds=900)
def a_power_cut_at_each_step_brings_the_project_home(lab):
    cut_drills(lab, zip(STEPS, ("h1", "h2", "h2", "h1")))


@case(hosts=3, agents=False, disk_mb=4000, seconds=900, long=True)
def so_does_one_of_the_host_that_does_not_run_it(lab):
    cut_drills(lab, zip(STEPS, ("h2", "h1", "h1")))
