"""Standby copies, and failover with the data. test_copy_faults.py breaks the copier."""

import json
import os
import re
import time
from pathlib import Path

import suggestions
from cases import case, down
from copies import (COPIES, LABELS, copier_pid, copies_folder, kept, metric, on_host, rows, unfenced, volume_path, wait_commits_copied,
                    wait_standby, warnings)
from databases import IMAGES, Postgres, Sqlite
from folders import own_folders, put
from lab import wait_for
from service_data import fill, reads, remove, with_mount


def survives_power_cuts(lab, db, cuts):
    for _ in range(cuts):
        db.acks.clear()
        with db.load():
            standby = wait_standby(lab["h1"])
            primary = db.host()
            wait_commits_copied(db, standby)
            asked = time.monotonic()
            safe = asked - metric(standby, "kith_volume_copy_lag_seconds")
            primary.power_off()
        wait_for(lambda: down(standby, primary.name), 30, "the primary is seen to be down")
        asked = time.monotonic()
        said = standby.cli("move", "--yes", "db.1", standby.name, timeout=90)
        last = db.check()
        assert last >= db.acknowledged(safe) > 0
        assert last >= db.acknowledged(asked - int(re.search(r"is (\d+) s old", said)[1])), said
        primary.power_on()
        primary.start_agent()
        assert wait_standby(standby) is primary
        for name, _ in kept(standby):
            standby.cli("volume", "rm", name)


@case(hosts=2, seconds=600, needs=IMAGES, disk_mb=2000)
def postgresql_survives_ten_power_cuts(lab, long):
    survives_power_cuts(lab, Postgres(lab, *COPIES), 10 if long else 3)


@case(hosts=2, seconds=600, needs=IMAGES, disk_mb=1000)
def sqlite_survives_ten_power_cuts(lab, long):
    survives_power_cuts(lab, Sqlite(lab, *COPIES), 10 if long else 3)


@case(hosts=2, seconds=300, needs=IMAGES, disk_mb=1000)
def a_standby_keeps_what_it_acknowledged_when_both_hosts_lose_power(lab):
    db = Sqlite(lab, *COPIES, megabytes=2)
    with db.load():
        standby = wait_standby(lab["h1"])
        primary = db.host()
        wait_commits_copied(db, standby)
        safe = time.monotonic() - metric(standby, "kith_volume_copy_lag_seconds")
        lab.cut_power(primary, standby)
    standby.power_on()
    standby.start_agent()
    wait_for(lambda: down(standby, primary.name) and standby.workers() == [standby.name], 60, "the standby is ready, and alone")
    standby.cli("move", "--yes", "db.1", standby.name, timeout=90)
    assert db.check() >= db.acknowledged(safe) > 0


@case(hosts=3, agents=False, seconds=300, needs=IMAGES)
def an_existing_service_gets_majority_and_fails_over_with_a_witness(lab):
    witness = lab["h3"]
    witness.write_config(engine={"docker": "none"})
    lab.start_agents(ready=False)
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 20, "all are one cluster")
    db = Sqlite(lab, hosts=lab.others("h3"), megabytes=2)
    with db.load():
        pass
    remove(lab, "db")
    db.create(*COPIES, "failover=majority")
    assert db.check() >= db.acks[-1][1]
    db.acks.clear()
    with db.load():
        standby = wait_standby(witness)
        primary = db.host()
        wait_commits_copied(db, standby)
        safe = time.monotonic() - metric(standby, "kith_volume_copy_lag_seconds")
        lab.cut(primary.name)
        wait_for(lambda: standby.engine.running("db"), 45, "the standby takes over", every=0.2)
        assert not unfenced(primary, "db"), "never two writers"
    assert db.check() >= db.acknowledged(safe) > 0
    lab.heal(primary.name)
    assert wait_standby(witness) is primary and db.host() is standby


@case(hosts=2, seconds=240)
def both_histories_of_a_partition_are_kept(lab):
    first, second = lab
    fill(first, "db")
    with_mount(first, "db", "source=db", *LABELS, "--label=io.kith.failover=eager", "--label=io.kith.volume-delay=5s")
    assert wait_standby(first) is second and wait_standby(second) is second
    lab.cut_between(["h1"], ["h2"])
    assert reads(lab, "db", hosts=[second]) == ("h2", "years")
    for host in lab:
        host.docker_exec(host.engine.containers("db")[0]["Id"], "sh", "-c", f"echo {host.name} >> /data/rows")
    lab.heal_all()
    (name, loser), = wait_for(lambda: kept(first) == kept(second) and kept(first), 60, "both hosts list the conflict", every=0.5)
    assert loser == "h2"
    wait_for(lambda: wait_standby(first) is second, 60, "the loser is the standby", every=0.3)
    assert reads(lab, "db") == ("h1", "years\nh1")
    assert "written on both sides" in first.cli("conflicts") and "kith volume prune --dry-run" in warnings(first)
    restored = on_host(second, 'kith volume export "$1" | kith volume import other', name)
    assert restored.returncode == 0 and (volume_path(second, "other") / "rows").read_text() == "years\nh2\n", restored


@case(hosts=1)
def two_exports_at_once_leave_each_other_alone(lab):
    """The second starts while the first has made its scratch folder and not yet locked it."""
    fill(lab[0], "db")
    both = on_host(lab[0], """
        strace -o /dev/null -e inject=flock:delay_enter=3s:when=1 "$KITH" volume export db | tar -xO ./rows &
        until compgen -G "$1/kith-copies/.kith-scratch-*" > /dev/null; do sleep 0.02; done
        kith volume export db | tar -xO ./rows && wait $!""", str(lab[0].docker_root))
    assert both.returncode == 0 and both.stdout == "years\nyears\n", both


@case(hosts=3, seconds=240, needs=IMAGES)
def a_drain_and_a_leave_switch_to_the_standby_and_lose_nothing(lab):
    db = Sqlite(lab, "volume-copies=2", "volume-interval=1h", "volume-delay=5s", megabytes=2)
    with db.load():
        lost = wait_standby(lab["h1"], lag=3600)
        first = db.host()
        lost.power_off()
        second = wait_for(lambda: wait_standby(first, lag=3600), 90, "a lost standby is replaced")
        first.kith_docker("node", "update", "--availability", "drain", first.name)
        wait_for(lambda: db.place()[0] is second, 30, "it runs on its standby")
        first.kith_docker("node", "update", "--availability", "active", first.name)
        assert wait_standby(second, lag=3600) is first
        db.wait_commits()
        assert "waits for this host" not in second.cli("leave", timeout=90)
        wait_for(lambda: db.place()[0] is first, 30, "it runs on its standby again")
        db.wait_commits()
        second.start_agent()
        assert wait_standby(first, lag=3600) is second and kept(first) == []
        second.kith_docker("node", "rm", "--force", first.name)
        wait_for(lambda: db.place()[0] is second, 30, "a removal hands it over too")
        db.wait_commits()
    numbers = [number for _, number in db.acks]
    assert numbers == sorted(set(numbers)) and db.check() >= numbers[-1]
    assert kept(second) == []


@case(hosts=2, seconds=240)
def a_leave_fails_if_the_latest_writes_stay_behind(lab):
    db = Sqlite(lab, "volume-copies=2", "volume-interval=1h", megabytes=2)
    wait_standby(lab["h1"], lag=3600)
    lab.on_switch("nft", "add table bridge port; add chain bridge port f { type filter hook forward priority 0; tcp dport 7120 drop; }")
    done = db.host().cli("leave", check=False, timeout=150)
    assert done.returncode == 1 and "no standby took over db.1" in done.stderr, done


@case(hosts=2, seconds=180)
def a_host_with_the_latest_writes_of_a_stopped_service_is_not_removed(lab):
    db = Sqlite(lab, "volume-copies=2", "volume-interval=1h", megabytes=2)
    standby, primary = wait_standby(lab["h1"], lag=3600), db.host()
    primary.kith_docker("service", "scale", "db=0")

    def refused(*options):
        done = standby.kith_docker("node", "rm", *options, primary.name, check=False)
        assert done.returncode == 1 and "no standby took over db," in done.stderr and primary.name in standby.nodes(), done

    refused("--force")
    wait_for(lambda: primary.name not in standby.ready_nodes(), 30, "the host has left")
    refused("--force")
    refused()
    standby.kill_agent()
    standby.start_agent()
    wait_for(lambda: primary.name not in standby.ready_nodes(), 30, "the host is still away")
    refused()
    standby.cli("node", "rm", "--force", primary.name)
    assert primary.name not in standby.nodes()


@case(hosts=2, seconds=240)
def a_group_is_copied_as_of_one_instant(lab):
    """Two services count in turns, each in a folder of its own. A copy is at most one step apart."""
    first, second = lab
    srv = own_folders(lab)
    fill(first, "db", "0")
    put(first, f"{srv}/echo/rows", "0")
    mounts = ("--mount", "source=db,target=/a", "--mount", f"type=bind,source={srv}/echo,target=/b")
    for name, script, labels in (("db", "read n < /b/rows; echo $((n+1)) 1<> /a/rows", (*LABELS, "--label=io.kith.volume-binds=/b")),
                                 ("echo", "read n < /a/rows; echo $n 1<> /b/rows", ())):
        first.kith_docker("service", "create", "-d", "--name", name, "--no-resolve-image", *mounts, *labels, lab.image,
                          "sh", "-c", f"trap exit TERM; while :; do {script}; usleep 200; done")
    wait_standby(first)
    seen = set()

    def compared():
        done = on_host(second, 'flock "$1/copy-db" cat "$1/copy-db/rows" "$2/.kith-standby-echo/copy/rows"',
                       str(copies_folder(second)), srv)
        numbers = [int(word) for word in done.stdout.split()]
        if len(numbers) == 2 and numbers[1] > 0:
            seen.add(tuple(numbers))
        return len(seen) >= 8

    wait_for(compared, 90, "eight images have arrived", every=0.3)
    assert all(a - b in (0, 1) for a, b in seen), seen
    assert metric(first, "kith_volume_pauses_total") > 0
    assert on_host(first, 'cd "$1" && kith volume export ./echo/ | tar -t', srv).stdout.split() == ["./", "./rows"]


@case(hosts=2, seconds=240)
def copies_are_shown_verified_and_left_alone_while_idle(lab):
    first, second = lab
    fill(first, "db")
    with_mount(first, "db", "source=db", *LABELS, "--label=io.kith.volume-max-lag=6s")
    wait_standby(second)
    assert re.search(r"db +h1 .* primary\ndb +h2 .* standby, \d s behind", second.cli("volume", "ls")) and "data of" not in warnings(second)
    assert "--force" in first.cli("volume", "rm", "--node", "h2", "db", check=False).stderr

    def written():
        return [re.search(r"^write_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.M)[1]
                for host in lab for pid in (host.agent.pid, copier_pid(host))]

    def idle_for_three_rounds():
        before, begun = written(), time.monotonic()
        wait_for(lambda: time.monotonic() - begun - metric(second, "kith_volume_copy_lag_seconds") > 3, 30, "three rounds")
        return written() == before

    wait_for(idle_for_three_rounds, 30, "an idle volume causes no disk writes")

    assert "equal to the primary" in second.cli("volume", "verify", "db")
    (copies_folder(second) / "copy-db" / "rows").write_text("rotten")
    damaged = first.cli("volume", "verify", "db", check=False)
    assert damaged.returncode == 1 and "changed or damaged" in damaged.stdout, damaged
    wait_for(lambda: "equal to the primary" in first.cli("volume", "verify", "db"), 30, "it is made again", every=0.5)
    wait_for(lambda: kept(first), 10, "the damaged copy is listed")
    assert "damaged standby copy" in first.cli("conflicts") and "both sides" not in first.cli("conflicts")

    first.run("nft", "add table inet lab; add chain inet lab out { type filter hook output priority 0; };"
                     "add rule inet lab out tcp dport 7120 reject with tcp reset")
    wait_for(lambda: re.search(r"its copy on h2 lags by \d+ s, and is too old", warnings(second)), 30, "status warns", every=0.5)
    wait_for(lambda: "Open that TCP port" in warnings(second), 90, "status says why", every=0.5)
    assert rows(first, "db")[1]["lag_ms"] > 6000


@case(hosts=2, seconds=240, needs=IMAGES)
def an_export_of_a_busy_database_can_be_imported_whole_or_not_at_all(lab):
    db = Sqlite(lab, *COPIES, megabytes=5)
    standby = wait_standby(lab["h1"])
    primary = db.host()
    archive = f"{lab.dir}/db.tar"
    with db.load():
        wait_commits_copied(db, standby)
        for host in (standby, primary):
            safe = time.monotonic() - (metric(host, "kith_volume_copy_lag_seconds") if host is standby else 0)
            done = on_host(host, 'kith volume export db > "$1" && kith volume import restored < "$1"', archive)
            assert done.returncode == 0, done
            answer = host.docker("run", "--rm", "--network", "none", "-v", "restored:/data", db.tag, "sqlite3", "/data/db",
                                 "pragma integrity_check; select sum(balance) from accounts; select count(*) from acks").split()
            assert answer[:2] == ["ok", "0"] and int(answer[2]) >= db.acknowledged(safe), answer
    assert "has data on this host" in on_host(primary, 'kith volume import db < "$1"', archive).stderr
    for bad in ('head -c 3000000 "$1"', 'head -c 1536 "$1"', "echo garbage", "true"):
        assert on_host(primary, f"{bad} | kith volume import broken", archive).returncode == 1, bad
    assert "broken" not in primary.docker("volume", "ls") and not list(copies_folder(primary).glob(".kith-scratch*"))

    outside = Path(lab.dir, "outside")
    outside.mkdir()
    on_host(primary, 'cd "$(mktemp -d -p "$1")" && ln -s "$1/outside" link && echo x > file && '
            'tar -cP link file --transform s,^file,link/file, | kith volume import escape', lab.dir)
    assert not list(outside.iterdir())


@case(hosts=2, systemd=("h1", "h2"), seconds=240)
def the_units_keep_a_standby_through_a_crash_and_a_restart(lab):
    first, second = lab
    first.docker("run", "--rm", "--network", "none", "-v", "db:/data", lab.image, "sh", "-c",
                 "echo years > /data/rows; mkdir -m 2750 /data/team; chown 12:34 /data/team; chmod 4711 /data/rows")
    first.kith_docker("service", "create", "-d", "--name", "db", "--no-resolve-image", "--mount", "source=db,target=/data", *LABELS,
                      lab.image, "sh", "-c", "trap exit TERM; while :; do echo $((n+=1)) 1<> /data/busy; done")
    assert wait_standby(first) is second
    wait_for(lambda: metric(first, "kith_volume_pauses_total") > 0, 30, "the copier can freeze a container under its unit")
    assert first.unit_property("ActiveState", "kith-copier") == "active" and first.unit_property("NRestarts", "kith-copier") == "0"
    first.systemctl("kill", "--signal=KILL", "kith-copier")
    second.systemctl("restart", "kith")
    begun = time.monotonic()
    wait_for(lambda: metric(second, "kith_volume_copy_lag_seconds") < time.monotonic() - begun, 30, "copying goes on")
    first.cli("move", "db.1", "h2", timeout=60)
    container, = second.engine.containers("db")
    modes = second.docker_exec(container["Id"], "stat", "-c", "%a %u %g", "/data/rows", "/data/team")
    assert modes.splitlines() == ["4711 0 0", "2750 12 34"]
    assert json.loads(second.cli("conflicts", "--format", "json")) == []


@case(hosts=3, seconds=240)
def a_failover_takes_the_standby_and_a_new_service_is_told_of_the_last_one(lab):
    first = lab["h1"]
    fill(first, "db")
    with_mount(first, "db", "source=db", *LABELS)
    standby = wait_standby(first)
    other, = (host for host in lab.others("h1") if host is not standby)
    wait_for(lambda: "data of" not in warnings(other), 20, "every host knows of the standby")
    first.power_off()
    wait_for(lambda: down(other, "h1"), 30, "the primary is seen to be down")
    assert f"is not its standby. Use the copy on {standby.name}" in other.cli("move", "db.1", other.name, check=False).stderr
    standby.kith_docker("service", "rm", "db")
    standby.cli("volume", "rm", "--force", "--node", "h1", "db")
    with_mount(standby, "db", "source=db", *LABELS)
    wait_for(lambda: f"only a standby copy is left, on {standby.name}" in warnings(standby), 30, "it waits")
    assert not any(host.engine.containers("db") for host in (standby, other))
    done = on_host(standby, "kith volume export db | kith volume import db")
    assert done.returncode == 0, done
    assert reads(lab, "db", hosts=[standby, other]) == (standby.name, "years")


@case(hosts=1)
def paths_beyond_the_kernels_limit_are_exported_and_imported(lab):
    host, = lab
    fill(host, "deep")
    top = volume_path(host, "deep")
    folder = os.open(top, os.O_RDONLY)
    for depth in range(60):
        with open(os.open("sparse", os.O_WRONLY | os.O_CREAT, dir_fd=folder), "wb") as file:
            file.seek(depth % 2 << 20)
            file.write(b"rows %d" % depth)
            os.setxattr(file.fileno(), "user.depth", b"%d" % depth)
        os.link("sparse", top / f"z{depth}", src_dir_fd=folder)
        os.symlink("x/" * 2020, "link", dir_fd=folder)
        os.mkdir("d" * 250, dir_fd=folder)
        above, folder = folder, os.open("d" * 250, os.O_RDONLY, dir_fd=folder)
        os.close(above)
    os.close(folder)
    done = on_host(host, "kith volume export deep | kith volume import again")
    assert done.returncode == 0, done.stderr[-300:]
    listing = 'cd "$1" && find . -printf "%p %y %m %n %T@ %l\\n" | sort | md5sum && cat z* | md5sum'
    before, after = (on_host(host, listing, str(volume_path(host, name))) for name in ("deep", "again"))
    assert after.returncode == 0 and after.stdout == before.stdout, (before, after)
    assert os.getxattr(volume_path(host, "again") / "z59", "user.depth") == b"59"


@case(hosts=2, agents=False, patient=True, seconds=300)
def a_leftover_volume_on_the_standby_is_set_aside_with_one_command(lab):
    primary, standby = lab
    for host in lab:
        host.docker("run", "--rm", "-v", "data:/data", lab.image, "sh", "-c", f"echo {host.name} > /data/rows")
    lab.start_agents(timeout=60)
    primary.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "db", "--constraint", "node.hostname==h1",
                        "--mount", "src=data,dst=/data", lab.image)
    lab.wait_running("db", 1, 120)
    primary.kith_docker("service", "update", "-d", "--constraint-rm", "node.hostname==h1", "--label-add", "io.kith.volume-copies=2", "db")
    wait_standby(primary, "data")
    wait_for(lambda: "does not use the files" in warnings(primary), 60, "status warns", every=0.5)
    said = warnings(primary)
    assert "mv " not in said, said

    assert "no complete standby copy" in primary.cli("volume", "set-aside", "data", check=False).stderr
    standby.docker("run", "-d", "--name", "reader", "-v", "data:/data:ro", lab.image, "/lab/term")
    assert "docker stop reader" in primary.cli("volume", "set-aside", "--node", "h2", "data", check=False).stderr
    standby.docker("rm", "-f", "reader")

    done = suggestions.follow(primary, said, "kith volume set-aside")
    wait_for(lambda: not warnings(primary), 30, "no warning is left", every=0.5)
    assert suggestions.run(standby, suggestions.find(done, "kith volume export") + " | tar -xO").strip() == "h2"
    suggestions.run(primary, "kith move db.1 h2")
    assert suggestions.run(standby, "kith volume export data | tar -xO").strip() == "h1"
