"""Each image on the standby, each promoted copy and each snapshot equals one state of a seeded file workload, which KITH_SEED chooses."""

import concurrent.futures
import re

import outside
import versions
from cases import case
from copies import slow_link
from homelab import UNIT
from random_runs.oracle_run import IMPORT_MB, STORES, Oracle, image

ORACLE = {"hosts": 2, "agents": False, "patient": True, "seconds": 900, "disk_mb": 3000, "data_disk_mb": 600}
NEEDS = (versions.compose, image)


def first_copy(oracle):
    oracle.begin_import()
    oracle.watch()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        protecting = pool.submit(oracle.home.protect)
        oracle.interrupt()
        slow_link(oracle.standby, None)
        protecting.result()
    oracle.catch_up()


def standby_loses_power(oracle):
    oracle.resumed_transfer()
    oracle.cut_power(oracle.standby)
    oracle.home.boot(oracle.standby)
    oracle.slow_down()
    oracle.transfer(0.1)
    oracle.watch()


def primary_loses_power(oracle):
    """It stays the primary, and may have lost what the standby has received."""
    oracle.resumed_transfer()
    oracle.cut_power(oracle.primary)
    oracle.home.boot(oracle.primary)
    oracle.go_on()


def standby_runs_out_of_room(oracle):
    top = oracle.resumed_transfer()
    with oracle.full_disk(top):
        oracle.wait(lambda: re.search("is full|No space|no room", oracle.status()), "status names the full disk", every=1)


def single_writes_start_rounds(oracle):
    """A writer through a mapped file races with each. Then either host loses its power during such a round."""
    at_once = [oracle.single_write_leaves_at_once() for _ in range(4)]
    assert any(at_once), "each write has waited for the timer"
    for host in oracle.standby, oracle.primary:
        oracle.fall_quiet()
        oracle.single_write(stores=oracle.dice.randrange(STORES // 2))
        oracle.cut_power(host)
        oracle.home.boot(host)
        if host is oracle.primary:
            oracle.go_on()
        else:
            oracle.home.wait_protected(oracle.primary)
        oracle.watch()


def standby_takes_over(oracle):
    """Both hosts lose their power. The old primary returns with writes of its own, and becomes the standby."""
    oracle.resumed_transfer()
    oracle.cut_power(*oracle.lab)
    oracle.home.boot(oracle.standby)
    oracle.promote()
    oracle.go_on()
    oracle.home.boot(oracle.standby)
    oracle.watch()


def every_image_is_a_state(lab):
    oracle = Oracle(lab)
    first_copy(oracle)
    oracle.snapshot()
    faults = [standby_loses_power, primary_loses_power, standby_runs_out_of_room, single_writes_start_rounds]
    oracle.dice.shuffle(faults)
    for fault in (*faults, Oracle.snapshot, standby_takes_over):
        fault(oracle)
        oracle.catch_up()
        oracle.run_for(4)


@case(**ORACLE, needs=(*NEEDS, outside.programs), images=("restic",))
def every_image_is_a_state_on_ext4(lab):
    every_image_is_a_state(lab)


@case(**ORACLE, needs=(*NEEDS, outside.programs), images=("restic",), file_system="xfs")
def every_image_is_a_state_on_xfs(lab):
    every_image_is_a_state(lab)


@case(**ORACLE, needs=(*NEEDS, outside.programs), images=("restic",), file_system="btrfs")
def every_image_is_a_state_on_btrfs(lab):
    every_image_is_a_state(lab)


@case(**ORACLE, needs=NEEDS)
def a_copy_that_has_made_room_is_not_promoted_until_it_is_a_state_again(lab):
    """An import replaces a larger one, and the standby has no room for both.

    A copy is given up only if the result fits with a reserve. The first import is larger by that reserve, and by more than the
    random steps add meanwhile.
    """
    oracle = Oracle(lab)
    oracle.home.protect()
    # This may restart the container, so the workload begins afterwards.
    oracle.primary.kith_docker("service", "update", "--no-resolve-image", "--label-add=io.kith.volume-max-lag=15s", f"{UNIT}_containers",
                               timeout=120)
    oracle.go_on()
    oracle.write(oracle.workload.import_files("folder", 4 * IMPORT_MB))
    oracle.watch()
    oracle.catch_up()
    with oracle.full_disk("folder", spare_mb=IMPORT_MB // 2):
        oracle.begin_import("folder", remove_last=True)  # a round with the removals alone would make room
        oracle.wait(lambda: not oracle.is_whole(), "the standby gives up its copy")
        oracle.slow_down()
        oracle.transfer(0.2)
        oracle.cut_power(oracle.primary)
        oracle.refuse_promotion()
    oracle.home.boot(oracle.primary)
    oracle.go_on()
    oracle.catch_up()
    oracle.cut_power(oracle.primary)
    oracle.promote()
