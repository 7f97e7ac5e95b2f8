"""`kith move` carries a slot's data."""

import os
import re
import subprocess

import suggestions
from agents import conflicts
from cases import case, wait_known
from copies import kept, mount_small_disk, rows, volume_path
from databases import IMAGES, Postgres
from folders import own_folders, put
from lab import wait_for
from service_data import fill, reads, remove, waits, with_mount
from tunnels import add_network, require_no_kernel_wireguard, wait_fault, wireguard_go


def refused(host, *arguments):
    done = host.cli("move", *arguments, check=False, timeout=60)
    assert done.returncode == 1, done
    return done.stderr


@case(hosts=3, seconds=400, needs=IMAGES)
def ten_moves_under_load_lose_no_commit(lab):
    db = Postgres(lab)
    with db.load():
        for _ in range(10):
            hosts = list(lab)
            to = hosts[(hosts.index(db.host()) + 1) % len(hosts)]
            assert f"db.1 runs on {to.name}" in lab["h1"].cli("move", "db.1", to.name, timeout=120)
            db.wait_commits()
    numbers = [number for _, number in db.acks]
    repeated = [db.acks[max(at - 2, 0):at + 2] for at in range(1, len(numbers)) if numbers[at] <= numbers[at - 1]]
    assert not repeated, f"a number was given out twice, so its first commit was lost: {repeated}"
    assert db.check() >= numbers[-1]
    assert kept(lab["h1"]) == [], "every host's old copy was an ancestor"
    assert sorted(row["node"] for row in rows(lab["h1"], "db")) == ["h1", "h2", "h3"], "the sources keep their copies"


@case(hosts=2, seconds=180, patient=True)
def a_move_takes_volumes_and_named_folders_and_overwrites_nothing(lab):
    source, target = lab
    srv = own_folders(lab)
    fill(source, "site")
    put(source, f"{srv}/uploads/photo", "cat")
    with_mount(source, "app", "source=site", "--mount", f"type=bind,source={srv}/uploads,target=/uploads")
    assert reads(lab, "app") == ("h1", "years")
    wait_known(lab, "app")
    fill(target, "site", "another")
    assert f"--bind {srv}/uploads" in refused(target, "app.1", "h2")
    assert "binds no such folder" in refused(target, "--bind", "/", "app.1", "h2")
    assert reads(lab, "app") == ("h1", "years")

    target.cli("move", "--bind", "/uploads", "app.1", "h2", timeout=60)
    assert reads(lab, "app") == ("h2", "years") and reads(lab, "app", "/uploads/photo") == ("h2", "cat")
    assert (volume_path(source, "site") / "rows").read_text() == "years\n"
    (name, host), = wait_for(lambda: kept(source), 10, "the target's own volume is listed")
    assert host == "h2" and open(rows(source, name)[0]["path"] + "/rows").read() == "another\n"
    source.cli("volume", "rm", name)
    wait_for(lambda: kept(source) == [], 10, "it is gone")

    (volume_path(target, "site") / "rows").write_text("later")
    source.cli("move", "--yes", "--no-copy", "app.1", "h1", timeout=60)
    assert reads(lab, "app") == ("h1", "years")


@case(hosts=2, seconds=180, patient=True)
def a_moved_folder_stays_private(lab):
    source, target = lab
    srv = own_folders(lab)
    put(source, f"{srv}/home/uploads/photo", "cat")
    put(target, f"{srv}/home/notes", "its own")
    for host in lab:
        host.run("chmod", "-R", "a+rX", srv)
    source.run("chmod", "700", f"{srv}/home")
    fill(source, "site")
    with_mount(source, "app", "source=site", "--mount", f"type=bind,source={srv}/home/uploads,target=/uploads")
    assert reads(lab, "app") == ("h1", "years")
    wait_known(lab, "app")
    assert f"`chmod o-rwx {srv}/home`" in " ".join(refused(target, "--bind", "/uploads", "app.1", "h2").split())
    assert reads(lab, "app") == ("h1", "years")

    target.run("rm", f"{srv}/home/notes")
    target.cli("move", "--bind", "/uploads", "app.1", "h2", timeout=60)
    assert reads(lab, "app", "/uploads/photo") == ("h2", "cat")
    assert target.run("stat", "-c", "%a", f"{srv}/home", f"{srv}/home/uploads").split() == ["700", "755"]


def move_and_write(lab, *options):
    """Leaves an outdated volume on h1, and the latest on h2."""
    source, target = lab
    fill(source, "site")
    with_mount(source, "app", "source=site", *options)
    assert reads(lab, "app") == ("h1", "years")
    source.cli("move", "app.1", "h2", timeout=60)
    assert reads(lab, "app") == ("h2", "years")
    (volume_path(target, "site") / "rows").write_text("later")


@case(hosts=2, seconds=180, patient=True)
def a_drain_does_not_return_a_service_to_the_copy_that_a_move_left(lab):
    source, target = lab
    move_and_write(lab, "--label", "io.kith.failover=manual")
    source.kith_docker("node", "update", "--availability", "drain", "h2")
    wait_for(lambda: not target.engine.running("app"), 60, "the drain stops it")
    waits(source, "app", "h2")
    assert not source.engine.containers("app")
    source.kith_docker("node", "update", "--availability", "active", "h2")
    assert reads(lab, "app") == ("h2", "later")

    srv = own_folders(lab)
    put(source, f"{srv}/site/rows", "years")
    with_mount(source, "folder", f"type=bind,source={srv}/site", "--label", "io.kith.failover=manual")
    assert reads(lab, "folder") == ("h1", "years")
    source.cli("move", "--bind", "/data", "folder.1", "h2", timeout=60)
    source.kith_docker("node", "update", "--availability", "drain", "h2")
    wait_for(lambda: not target.engine.running("folder"), 60, "the drain stops it")
    waits(source, "folder", "h2")
    assert not source.engine.containers("folder")


@case(hosts=2, seconds=180, disk_mb=500)
def a_group_with_an_ended_job_starts_again_after_a_move(lab):
    source, target = lab
    fill(source, "site")
    with_mount(source, "app", "source=site", "--label", "io.kith.failover=manual")
    assert reads(lab, "app") == ("h1", "years")
    source.kith_docker("service", "create", "--no-resolve-image", "--name", "dump", "--mode", "replicated-job", "--mount",
                       "source=site,target=/data", "--mount", "source=dumps,target=/dumps", lab.image, "cp", "/data/rows", "/dumps")
    source.cli("move", "app.1", "h2", timeout=60)
    wait_for(lambda: [one["node"] for one in rows(source, "site") if one["last_used"]] == ["h2"], 30, "h2 used it last")
    target.power_off()
    target.power_on()
    target.start_agent()
    assert reads(lab, "app") == ("h2", "years")


@case(hosts=2, seconds=180)
def a_volume_that_is_only_read_does_not_hold_a_service_back(lab):
    lab.each(lambda host: fill(host, "certs"))
    with_mount(lab["h1"], "app", "source=certs,readonly", "--label", "io.kith.failover=manual")
    first, _ = reads(lab, "app")
    wait_for(lambda: any(one["last_used"] for one in rows(lab["h1"], "certs")), 30, "the use is on record")
    lab["h1"].kith_docker("node", "update", "--availability", "drain", first)
    assert reads(lab, "app", hosts=lab.others(first))[1] == "years"


@case(hosts=2, seconds=180)
def a_backup_from_before_a_move_restores_the_service_on_its_latest_data(lab):
    source, target = lab
    backup = os.path.join(lab.dir, "backup")
    fill(source, "site")
    with_mount(source, "app", "source=site")
    wait_for(lambda: source.tasks("app")[0]["Status"]["State"] == "running", 30, "the task runs")
    source.kith_docker("service", "update", "-d", "--no-resolve-image", "--label-add", "a=b", "app")  # this stores its home
    source.cli("backup", backup)
    # By hand, because the record of a copy outlasts its service by a minute, and would lead the way.
    fill(target, "site", "later")
    source.cli("move", "--yes", "--no-copy", "app.1", "h2", timeout=60)
    wait_for(lambda: {one["node"]: one["last_used"] for one in rows(source, "site")} == {"h1": False, "h2": True}, 30, "h2 used it last")
    remove(lab, "app")
    source.cli("restore", backup)
    assert reads(lab, "app") == ("h2", "later")


@case(hosts=2, agents=False, seconds=180, needs=(wireguard_go,))
def an_encrypted_network_does_not_return_a_service_to_the_copy_that_a_move_left(lab):
    source, target = lab
    require_no_kernel_wireguard(lab)
    wait_for(lambda: target.run("ls", "/run/wireguard"), 10)
    target.stop_wireguard()
    lab.start_agents()
    move_and_write(lab)
    remove(lab, "app")
    add_network(lab, "secret", "--opt", "encrypted")
    wait_fault(source, "h2 cannot encrypt")
    with_mount(source, "app", "source=site", "--network", "secret")
    waits(source, "app", "it is on h2, and h2 cannot encrypt")
    target.start_wireguard()
    assert reads(lab, "app") == ("h2", "later")


@case(hosts=2, seconds=180)
def restoring_a_conflict_does_not_drop_an_overwritten_move(lab):
    first, second = lab
    fill(first, "site")
    with_mount(first, "app", "source=site")
    assert reads(lab, "app") == ("h1", "years")
    wait_known(lab, "app")
    lab.cut("h2")
    wait_for(lambda: second.nodes()["h1"] == "down", 30)
    second.cli("move", "--yes", "--no-copy", "app.1", "h2", timeout=60)
    first.kith_docker("service", "update", "-d", "--no-resolve-image", "--label-add", "side=h1", "app")
    lab.heal("h2")
    found = wait_for(lambda: conflicts(second).get("service/app"), 30, "the move is overwritten", every=0.3)
    done = second.cli("conflicts", "restore", found, check=False)
    assert done.returncode == 1 and conflicts(second), done
    suggestions.follow(second, done.stderr, "kith move --no-copy app.1 h2", answer="y")
    second.cli("conflicts", "restore", found)


@case(hosts=2, seconds=180)
def a_slow_move_shows_its_progress_and_can_be_cancelled_and_resumed(lab):
    source, target = lab
    source.stop_agent()
    source.start_agent(volumes={"bandwidth_mbit": 80})
    fill(source, "site")
    data = os.urandom(60_000_000)
    (volume_path(source, "site") / "large").write_bytes(data)
    with_mount(source, "app", "source=site")
    assert reads(lab, "app") == ("h1", "years")
    before = source.engine.containers("app")[0]["Id"]

    def progress():
        return source.kith.get("/kith/v1/move/progress", slot="app.1")

    with subprocess.Popen([source.binary, "move", "app.1", "h2"], env=os.environ | {"KITH_SOCKET": target.kith_socket}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as first:
        wait_for(lambda: progress()["sent_bytes"] > 35_000_000, 60, "more than half is sent", every=0.1)
        source.cli("move", "app.1", "h1")
        said = first.communicate(timeout=30)[0]
    assert first.returncode == 1 and "cancelled" in said, said
    rates = re.findall(r"MB of 60.0 MB, ([\d.]+) MB/s, \d+ s left", said)
    assert rates and float(rates[-1]) < 12, said
    assert source.engine.containers("app")[0]["Id"] == before
    assert [row["role"] for row in rows(source, "site")] == [None, "incomplete"]

    source.kith.call("POST", "/kith/v1/move", slot="app.1", to="h2")
    sent = []
    wait_for(lambda: sent.append(progress()) or sent[-1]["state"] == "done", 60, "the move ends", every=0.05)
    assert max(one.get("sent_bytes", 0) for one in sent) < 35_000_000, "what had arrived is not sent again"
    assert reads(lab, "app") == ("h2", "years") and (volume_path(target, "site") / "large").read_bytes() == data


@case(hosts=2, seconds=180)
def a_target_that_cannot_take_the_data_is_refused_and_nothing_changes(lab):
    source, target = lab
    srv = own_folders(lab)
    put(source, f"{srv}/disk/data/rows", "years")
    source.run("sh", "-c", f"head -c 30M /dev/urandom > {srv}/disk/data/large")
    with_mount(source, "app", f"type=bind,source={srv}/disk/data")
    assert reads(lab, "app") == ("h1", "years")
    before = source.engine.containers("app")[0]["Id"]
    move = ("--bind", f"{srv}/disk/data", "app.1", "h2")

    assert "does not exist there. Create it, or mount its disk" in refused(source, *move)
    mount_small_disk(target, f"{srv}/disk", 20)
    assert re.search(r"needs 31\.\d MB, and .* has 1\d\.\d MB to spare", refused(source, *move))
    assert target.run("ls", "-A", f"{srv}/disk").split() == ["lost+found"]
    assert source.engine.containers("app")[0]["Id"] == before
