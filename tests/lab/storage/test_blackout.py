"""Blackouts and disks that fail quietly. tests/sim/alone_test.cc has the rules one by one."""

import suggestions
from cases import case
from copies import warnings
from lab import wait_for
from majority import MAJORITY, boot, protect, rows_after_takeover, start_with_witness
from notebook import Notebook
from traffic import ask_once


def suggested_start(host):
    return wait_for(lambda: suggestions.find(suggestions.attempt(host, "kith status").output, "--alone"), 60,
                    "status suggests a start alone", every=1)


@case(hosts=3, agents=False, patient=True, seconds=600)
def either_host_starts_alone_and_two_histories_are_a_fault(lab):
    home, standby, witness = lab
    book = Notebook(lab)
    book.run(home, f"kith protect --yes --address {book.address}")
    book.check_and_write(home, "protected")
    book.wait_protected(home)
    lab.cut_power(*lab)

    boot(home)
    command = suggested_start(home)
    declined = suggestions.attempt(home, command, answer="n")
    assert declined.status == 1 and "switched off?" in declined.output and not home.engine.running("book_db"), declined
    assert "primary copy" in suggestions.run(home, command, answer="y")
    book.check_and_write(home, "alone")
    wait_for(lambda: ask_once(home, book.address, 8080), 30, "it answers at its address")
    assert book.state(home)["protection"] == "at_risk"
    runs = book.runs(home)
    boot(standby, witness)
    book.wait_protected(home)
    assert book.runs(home) == runs and not warnings(witness), warnings(witness)
    started = [one for incident in witness.kith.get("/kith/v1/history") for one in incident["outages"] if one["started_by"] == "alone"]
    assert started and all(one["loss"] == "unknown" for one in started), witness.cli("history")

    lab.cut_power(standby)
    home.run("sh", "-ec", f"echo unsent > {book.folder}/folder/late")
    lab.cut_power(home, witness)
    boot(standby)
    assert "standby copy, which was last updated" in suggestions.run(standby, suggested_start(standby), answer="y")
    book.check_and_write(standby, "on-the-standby")
    boot(home, witness)
    wait_for(lambda: f"two hosts wrote to {book.folder}/folder" in warnings(witness), 90, "status names both histories", every=1)
    assert suggestions.attempt(witness, "kith doctor").status == 1
    book.wait_protected(standby)
    book.check_and_write(standby, "still-there")
    assert home.run("grep", "-rl", "unsent", book.folder)


@case(hosts=3, agents=False, seconds=400, disk_mb=400)
def a_disk_that_hangs_is_reported_and_its_service_fails_over(lab):
    first, second, witness = lab
    start_with_witness(lab)
    assert protect(first, *MAJORITY) is second
    first.docker("exec", "-d", first.engine.containers("db")[0]["Id"], "sh", "-c", "while sleep 1; do date > /data/now; done")
    first.run("fsfreeze", "--freeze", first.drive.mount_point)
    try:
        wait_for(lambda: "hangs" in warnings(witness), 40, "status names the cause", every=1)
        assert rows_after_takeover(second, 100) == ["years"]
    finally:
        first.run("fsfreeze", "--unfreeze", first.drive.mount_point)
    wait_for(lambda: not first.engine.running("db") and "hangs" not in warnings(witness), 60, "the old primary has recovered", every=1)

    witness.drive.turn_read_only()
    wait_for(lambda: "h3 cannot write to its data_dir" in warnings(second), 30, "an idle witness notices its disk", every=1)
