"""Busy databases whose files are large enough to be copied by their changed ranges, through true power cuts."""

import contextlib
import random
import re
import time

from cases import case
from workloads import DATABASES, boot

MEGABYTES = 32
BUSY_S, CATCH_UP_S = 5, 180
# A host that returns is booted and goes on in its role. The others stay as the cut left them until the standby is promoted.
CUTS = ("primary", "standby", "both", "standby returns", "primary returns", "both return", "standby", "both", "standby returns", "primary")


@contextlib.contextmanager
def busy(lab, databases):
    """Yields, once the standby has followed the load for a while, the last commit of each that is older than its lag."""
    with contextlib.ExitStack() as loads:
        for db in databases:
            db.acks.clear()
        lab.each(lambda db: loads.enter_context(db.load(pause=0.04)), databases)
        lab.each(lambda db: db.wait_copied(time.monotonic(), CATCH_UP_S), databases)
        until = time.monotonic() + BUSY_S + random.random()
        lab.each(lambda db: db.wait_copied(until, CATCH_UP_S), databases)
        lab.each(lambda db: db.wait_commits(random.randint(1, 20)), databases)
        primary = databases[0].host()
        assert "only the changed ranges" in " ".join(primary.kith.get("/kith/v1/status")["notes"])  # a miss turns them off
        yield {db: db.acknowledged(db.copied_until(primary)) for db in databases}


def cut_and_check(lab, databases, cut):
    """Ends with the standby's copy promoted and checked, while the old primary is off."""
    primary = databases[0].host()
    standby, = lab.others(primary.name)
    victims = {"primary": [primary], "standby": [standby], "both": [primary, standby]}[cut.split()[0]]
    with busy(lab, databases) as safe:
        lab.cut_power(*victims)
    if "return" in cut:
        lab.each(boot, victims)
        lab.each(lambda db: db.wait_ready(), databases)
        with busy(lab, databases) as safe:
            primary.power_off()
    primary.power_off()  # it must not repair the standby
    if not standby.init:
        boot(standby)

    def check(db):
        db.fail_over(primary, standby)
        last = db.check()
        assert last >= safe[db] > 0, f"{db.name} has {last} commits after the cut '{cut}', but {safe[db]} were older than the lag"

    lab.each(check, databases)
    boot(primary)


@case(hosts=2, seconds=1500, disk_mb=6000, images=tuple({kind.image for kind in DATABASES}))
def they_are_intact_and_hold_what_was_copied_after_each_of_ten_power_cuts(lab):
    databases = [kind(lab, MEGABYTES) for kind in DATABASES]
    for db in databases:
        db.install(lab[0])
        db.checkpoint_often()
    lab.each(lambda db: db.protect(), databases)
    for cut in CUTS:
        print(f"power cut: {cut}", flush=True)
        cut_and_check(lab, databases, cut)
    lab.each(lambda db: db.wait_copied(time.monotonic(), CATCH_UP_S), databases)
    for db in databases:
        assert "equal to the primary" in lab[0].cli("volume", "verify", db.name, timeout=CATCH_UP_S), db.name
    assert not re.search("seem damaged|damaged standby", lab[0].cli("conflicts")), lab[0].cli("conflicts")
