"""Standby copies on the disks that people have: other file systems, bad sectors, little room, power cuts."""

import os
import re
import subprocess
import time

from agents import health
from cases import case, down
from copies import (COPIES, FOLDER, LABELS, PHOTO, break_sector, kept, metric, mount_small_disk, on_host, rows, volume_path,
                    wait_commits_copied, wait_standby, warnings)
from databases import IMAGES, MariaDb, Postgres, Sqlite
from folders import own_folders, put
from lab import wait_for
from service_data import fill, reads, with_mount


def protect_folder(lab, kinds, prepare="true"):
    """The service db on h1, with its folder on a disk of that kind on each host."""
    disk = f"{own_folders(lab)}/disk"
    for host, kind in zip(lab, kinds):
        mount_small_disk(host, disk, 320, kind)
    lab["h1"].run("sh", "-ec", f"mkdir {disk}/data; cd {disk}/data; {prepare}")
    put(lab["h1"], f"{disk}/data/photo", PHOTO)
    with_mount(lab["h1"], "db", f"type=bind,source={disk}/data", *FOLDER)
    wait_standby(lab["h1"], f"{disk}/data")
    return f"{disk}/data", f"{disk}/.kith-standby-data/copy"


def restores_a_bad_sector(lab, kind):
    first, second = lab
    data, copy = protect_folder(lab, (kind, "ext4"))
    assert "not yet" in first.cli("volume", "ls")
    break_sector(first, data)
    wait_for(lambda: "seem damaged" in first.cli("volume", "verify", data, check=False).stdout, 60, "verify finds it", every=2)
    wait_for(lambda: "seem damaged on its primary, such as photo" in warnings(second), 20, "status warns")
    wait_for(lambda: all(row["verified"] for row in rows(first, data)), 20, "both copies have their time")
    put(first, f"{data}/rows", "later")
    wait_for(lambda: second.run("cat", f"{copy}/rows") == "later", 30, "copying goes on")
    export, repair = re.search(r"ssh h2 (kith volume export \S+) \| (kith volume repair \S+)", first.cli("conflicts")).groups()
    assert on_host(second, f"{export} > {lab.dir}/good.tar").returncode == 0
    assert "not have the primary" in on_host(second, f"{repair} < {lab.dir}/good.tar").stderr
    done = on_host(first, f"{repair} < {lab.dir}/good.tar")
    assert (done.returncode, done.stdout) == (0, "Restored photo\n"), done
    first.cli("volume", "rm", export.split()[-1])
    wait_for(lambda: "equal to the primary" in first.cli("volume", "verify", data), 30, "the copies are equal", every=1)
    assert first.run("cat", f"{data}/photo") == second.run("cat", f"{copy}/photo") == PHOTO
    wait_for(lambda: "damaged" not in warnings(first) and health(first)["survival"] == "yes", 30, "all is well")


@case(hosts=2, seconds=240, patient=True)
def a_bad_sector_on_the_primary_is_restored_by_the_command_that_kith_gives(lab):
    restores_a_bad_sector(lab, "ext4")


@case(hosts=2, seconds=240, patient=True)
def a_file_that_fails_its_btrfs_checksum_is_restored_too(lab):
    restores_a_bad_sector(lab, "btrfs")


@case(hosts=2, seconds=240, patient=True)
def an_unreadable_file_is_repaired_on_the_standby_and_named_on_the_primary(lab):
    first, second = lab
    data, copy = protect_folder(lab, ("btrfs", "btrfs"))
    break_sector(second, copy)
    assert "was changed or damaged there" in first.cli("volume", "verify", data, check=False).stdout
    wait_for(lambda: second.run("cat", f"{copy}/photo") == PHOTO, 30, "the standby is repaired")
    break_sector(first, data)
    first.run("sh", "-c", f"dd if={data}/photo iflag=nocache count=0; echo more >> {data}/photo")
    wait_for(lambda: re.search("/photo: .*Input/output error.* replace or remove the file", warnings(second)), 30, "status names it")
    assert health(second)["survival"] != "yes" and second.run("cat", f"{copy}/photo") == PHOTO
    first.run("rm", f"{data}/photo")
    wait_for(lambda: health(second)["survival"] == "yes", 30, "copying goes on")


@case(hosts=2, seconds=240, patient=True)
def attributes_of_btrfs_return_from_ext4_and_one_that_does_not_fit_is_named(lab):
    first, second = lab
    data, copy = protect_folder(lab, ("btrfs", "ext4"), "chattr +c .")
    os.setxattr(first.path(f"{data}/photo"), "user.thumbnail", bytes(10_000))
    wait_for(lambda: "/photo: the attribute user.thumbnail is too large. Remove" in warnings(second), 30, "status names it")
    assert health(second)["survival"] == "no", "a copy with a flaw does not take over by itself"
    put(first, f"{data}/rows", "later")
    wait_for(lambda: second.run("cat", f"{copy}/rows") == "later", 30, "copying goes on")
    os.removexattr(first.path(f"{data}/photo"), "user.thumbnail")
    wait_for(lambda: health(second)["survival"] == "yes", 30, "the warning ends")
    first.cli("move", "db.1", "h2", timeout=60)
    put(second, f"{data}/photo", "edited")
    first.cli("move", "db.1", "h1", timeout=60)
    assert os.getxattr(first.path(f"{data}/photo"), "btrfs.compression") and kept(first) == []


@case(hosts=2, seconds=180, patient=True)
def data_on_another_file_system_moves_and_is_exported_once_stopped(lab):
    first, second = lab
    srv = own_folders(lab)
    lab.each(lambda host: host.run("mount", "-t", "tmpfs", "none", srv))
    put(first, f"{srv}/data/rows", "years")
    with_mount(first, "db", f"type=bind,source={srv}/data")
    assert reads(lab, "db") == ("h1", "years")
    export = f"kith volume export {srv}/data | tar -xO ./rows"
    assert "only data that no container writes to" in on_host(first, export).stderr
    first.cli("move", "--bind", "/data", "db.1", "h2", timeout=60)
    assert reads(lab, "db") == ("h2", "years") and on_host(first, export).stdout == "years"


@case(hosts=2, seconds=240, patient=True)
def dockers_data_is_copied_to_a_new_disk_while_the_agent_runs(lab):
    first, second = lab
    fill(first, "db")
    with_mount(first, "db", "source=db", *LABELS)
    wait_standby(first)
    first.stop_docker()
    first.run("sh", "-c", 'umount -R "$0/docker"; true', first.dir)
    subprocess.run("mv docker old && cp -a old docker", shell=True, check=True, cwd=first.dir)
    first.start_docker()
    assert reads(lab, "db") == ("h1", "years")
    (volume_path(first, "db") / "rows").write_text("later")
    wait_for(lambda: first.cli("move", "db.1", "h2", timeout=60), 60, "the service moves", every=1)
    assert reads(lab, "db") == ("h2", "later") and kept(first) == []


@case(hosts=1)
def a_single_file_is_imported_as_a_file_and_a_folder_as_a_folder(lab):
    host, = lab
    srv = own_folders(lab)
    put(host, f"{srv}/folder/file", "years")
    for source, result in (("folder/file", "single"), ("folder", "again/file")):
        done = on_host(host, f"cd {srv} && kith volume export ./{source} | kith volume import ./{result.split('/')[0]} && cat {result}")
        assert done.stdout.endswith("years"), done


def boot(*hosts):
    for host in hosts:
        host.power_on()
        host.start_agent()


def fail_over(db, primary, standby):
    wait_for(lambda: down(standby, primary.name) and standby.name in standby.workers(), 60, "the primary is seen to be down")
    standby.cli("move", "--yes", "db.1", standby.name, timeout=90)
    return db.check()


def survives_each_power_cut(lab, db):
    """Each copy that a power cut has hit is promoted and checked later."""
    for hit in ("standby", "primary", "both", "primary, which stays it", "primary"):
        db.acks.clear()
        with db.load():
            standby, primary = wait_standby(lab["h1"], timeout=120), db.host()
            wait_commits_copied(db, standby)
            safe = time.monotonic() - metric(standby, "kith_volume_copy_lag_seconds")
            lab.cut_power(*{"standby": [standby], "both": [primary, standby]}.get(hit, [primary]))
        if hit in ("standby", "both"):
            boot(standby)
        if hit in ("primary", "both"):
            assert fail_over(db, primary, standby) >= db.acknowledged(safe) > 0, hit
        if hit != "standby":
            boot(primary)
    wait_standby(lab["h1"], timeout=120)
    assert "equal to the primary" in lab["h1"].cli("volume", "verify", "db", timeout=90)
    assert not re.search("seem damaged|damaged standby", lab["h1"].cli("conflicts")), lab["h1"].cli("conflicts")


@case(hosts=2, seconds=500, needs=IMAGES, disk_mb=1500)
def postgresql_survives_power_cuts_of_either_host_and_of_both(lab):
    survives_each_power_cut(lab, Postgres(lab, *COPIES))


@case(hosts=2, seconds=500, needs=IMAGES, disk_mb=1500)
def mariadb_survives_power_cuts_of_either_host_and_of_both(lab):
    survives_each_power_cut(lab, MariaDb(lab, *COPIES))


@case(hosts=2, seconds=500, needs=IMAGES, disk_mb=1000)
def sqlite_survives_power_cuts_of_either_host_and_of_both(lab):
    survives_each_power_cut(lab, Sqlite(lab, *COPIES, megabytes=5))


def fail_over_on_tight_disks(lab, megabytes, times):
    """The data fills 60% of each disk, and each failover keeps the whole database. Returns the old primary, which has booted."""
    db = Sqlite(lab, *COPIES, megabytes=megabytes)
    size = int(db.shell("df -m /data").split()[-5])
    db.shell(f"while [ $(du -sm /data | cut -f1) -lt {size * 6 // 10} ]; do head -c 4000000 /dev/urandom > /data/photo$((n+=1)); done")
    for _ in range(times):
        db.acks.clear()
        with db.load():
            standby, primary = wait_standby(lab["h1"], timeout=120), db.host()
            wait_commits_copied(db, standby)
            safe = time.monotonic() - metric(standby, "kith_volume_copy_lag_seconds")
            primary.power_off()
        assert fail_over(db, primary, standby) >= db.acknowledged(safe) > 0
        boot(primary)
    return primary


@case(hosts=2, seconds=900, needs=IMAGES, disk_mb=400)
def protection_returns_after_ten_failovers_on_disks_that_the_data_fills_to_60_percent(lab):
    old = fail_over_on_tight_disks(lab, megabytes=5, times=10)
    assert wait_standby(old, timeout=120) is old
    assert re.search(r"has kept [\d.]+ [kM]B since .*\n +Files that differ: \d\n +db", old.cli("conflicts")), old.cli("conflicts")
    assert re.search(r"db@\w+ +h\d +[\d.]+ [kM]B +.* ago +kept data", old.cli("volume", "ls"))


@case(hosts=2, seconds=900, needs=IMAGES, disk_mb=400)
def without_room_for_kept_data_protection_returns_once_the_owner_deletes_it(lab):
    old = fail_over_on_tight_disks(lab, megabytes=130, times=1)
    wait_for(lambda: "Free some space. `kith volume prune --dry-run` lists" in warnings(old), 120, "status has the fix")
    name, = set(re.findall(r"db@\w+", listed := old.cli("volume", "prune", "--dry-run")))
    assert re.search(r"\d+(\.\d)? MB", listed), listed
    old.cli("volume", "rm", name)
    assert wait_standby(old, timeout=180) is old
