"""`kith protect --all`: Docker keeps running the containers, and kith records, copies and fences them."""

import contextlib
import json
import re
import signal
import threading
import time
from pathlib import Path

import outside
import suggestions
import versions
from cases import case, down
from copies import mount_small_disk
from folders import mount_own_folder
from homelab import GATE, UNIT, Homelab, fenced, inspect_all, running, service, shapes, site, starts
from phone import Phone
from polling import wait_for

HOME = {"agents": False, "witness": True, "needs": (versions.compose,), "seconds": 500}
COUNTER = "while :; do echo x >> /data/count; usleep 20000; done &"
# A build step deletes a file and replaces a folder. The second script lists what the two layers then give.
BUILD = ("cd /state; mkdir -p base/cache step work build; touch base/deploy.key base/cache/old; "
         "mount -t overlay overlay -o lowerdir=base,upperdir=step,workdir=work build; "
         "rm -r build/deploy.key build/cache; mkdir build/cache; touch build/cache/new; umount build")
BUILT = "cd /state; mount -t overlay overlay -o ro,lowerdir=step:base build; find build -type f; umount build"


def assorted(home):
    """The shapes that a takeover has to reproduce."""
    home.primary.docker("network", "create", "proxy")
    home.up("wiki", {
        "app": site(8001, container_name="wiki", hostname="pages", networks=["default", "proxy"], environment={"TOKEN": "hunter2"},
                    depends_on={"db": {"condition": "service_healthy"}}, configs=[{"source": "motd", "target": "/etc/wiki/motd"}]),
        "db": service(volumes=["rows:/rows", "/scratch"], healthcheck={"test": "true", "interval": "1s"},
                      networks={"default": {"ipv4_address": "172.27.5.9", "aliases": ["store"]}}),
        "sidecar": service(network_mode="service:app"),
        "idle": service(),
    }, volumes={"rows": {}}, configs={"motd": {"content": "welcome"}},
        networks={"proxy": {"external": True}, "default": {"ipam": {"config": [{"subnet": "172.27.5.0/24"}]}}})
    home.compose("wiki", "stop idle")
    home.up("house", {"app": site(8123, network_mode="host")})
    home.primary.docker("run", "-d", "--name=loose", "--network=proxy", "--restart=always", "-v", "notes:/notes", "lab:1")


@case(**HOME)
def a_host_is_protected_fails_over_and_comes_back(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    assorted(home)
    before, shape = starts(nas), shapes(nas)
    nas.docker("exec", "loose", "dd", "if=/dev/urandom", "of=/forgotten.db", "bs=1M", "count=2")
    plan = home.run(nas, "kith protect --all --dry-run")
    assert "Nothing restarts" in plan and "lists those of loose (2" in plan and not nas.path(GATE).exists(), plan
    assert "3 projects are protected" in home.protect()
    assert starts(nas) == before
    home.run(nas, "docker exec wiki-db-1 sh -c 'echo one > /rows/a; echo two > /scratch/b'; docker exec loose touch /notes/c")
    home.wait_protected(nas)
    assert "docker compose up -d" in home.refused(nas, "cd wiki; kith deploy")
    assert not [path for path in Path(home.witness.data_dir).rglob("*") if path.is_file() and b"hunter2" in path.read_bytes()]
    assert Path(nuc.data_dir, "definitions").stat().st_mode & 0o077 == 0

    home.cut_power(nas)
    home.wait_page(8001, "wiki ok")
    home.wait_page(8123, "house ok")
    wait_for(lambda: running(nuc) == {name for name, one in shape.items() if one["runs"]}, 60, "all that ran runs on the standby")
    assert shapes(nuc) == shape
    assert nuc.docker("exec", "wiki-db-1", "cat", "/rows/a", "/scratch/b").split() == ["one", "two"]
    assert nuc.docker("exec", "wiki", "sh", "-c", "hostname; cat /etc/wiki/motd").split() == ["pages", "welcome"]
    assert "172.27.5.9" in nuc.docker("exec", "wiki-sidecar-1", "ping", "-c1", "store")
    assert "wiki ok" in nuc.docker("exec", "loose", "sh", "-c", "cat /notes/c && wget -qO- wiki:8001")
    taken = starts(nuc)
    assert taken["wiki-db-1"][1] < taken["wiki"][1]
    home.compose("wiki", "up -d app db", nuc)
    assert starts(nuc) == taken, "Compose does not take the containers for its own"
    home.write("wiki/data/index.html", "written on the standby", nuc)

    home.boot(nas)
    home.wait_protected(nuc)
    assert not running(nas)
    suggestions.follow(nas, home.refused(nas, "docker start wiki-idle-1"), "kith move", limit=200)
    assert shapes(nas) == shape and not running(nuc)
    assert starts(nas)["wiki"][0] == before["wiki"][0], "the host has not got its own container back"
    home.wait_page(8001, "written on the standby")
    home.wait_protected(nas)

    before = starts(nas)
    home.run(nas, "kith eject --all --yes")
    wait_for(lambda: not nas.path(GATE).exists() and not nuc.path(GATE).exists(), 60, "the gates are gone")
    assert starts(nas) == before and shapes(nas) == shape and not inspect_all(nuc)
    nas.docker("restart", "wiki")


def count(home, host):
    return home.file(host, "log/data/count").stat().st_size


@case(**HOME)
def nothing_runs_without_the_lease(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("log", {"app": service(COUNTER, volumes=["./data:/data"]), "web": site(8123, network_mode="host")})
    home.protect()
    assert "runs on h1" in home.refused(nuc, "docker run --rm -l com.docker.compose.project=log lab:1 true")
    nuc.docker("run", "--rm", "lab:1", "true")
    before = starts(nas)
    nas.stop_agent()
    nas.start_agent()
    home.wait_protected(nas)

    # Nobody has a majority, so the containers freeze and then go on.
    for host in lab:
        lab.cut(host.name)
    wait_for(lambda: fenced(nas, "log-app-1") and fenced(nas, "log-web-1"), 40, "the containers are frozen")
    connect = "timeout 1 bash -c ': </dev/tcp/127.0.0.1/8123' && echo connected"
    wait_for(lambda: "connected" not in nas.run("bash", "-c", connect, check=False),
             10, "the host's network accepts nothing for a frozen container")
    lab.heal_all()
    home.wait_protected(nas)
    home.wait_page(8123, "log ok")
    assert starts(nas) == before

    # The agent never learns of the container that replaces the first one.
    nas.stop_agent()
    home.compose("log", "up -d --force-recreate -t 0 app")
    wait_for(lambda: "log-app-1" in running(nuc), 90, "the standby takes over")
    assert fenced(nas, "log-app-1")
    stopped_at, there = count(home, nas), count(home, nuc)
    assert "kith:" in home.refused(nas, "cd log; docker compose run --rm app true")
    assert "kith:" in home.refused(nas, "cd log; docker compose -p renamed up -d app")
    nas.docker("run", "--rm", "lab:1", "true")
    nas.power_off()
    nas.power_on(mount=mount_own_folder)
    wait_for(lambda: count(home, nuc) > there + 100, 60, "the standby writes on")
    assert not running(nas)
    assert count(home, nas) == stopped_at


MIGRATE = 'if [ "$$(cat /data/schema || echo 0)" -gt $$VERSION ]; then touch /data/corrupt; fi; echo $$VERSION > /data/schema'


@case(**HOME)
def an_old_image_never_starts_on_migrated_data(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.release("shop:latest", 1)
    home.up("shop", {"app": service(MIGRATE, image="shop", volumes=["./data:/data"])})
    home.up("wiki", {"app": site(8001)})
    home.protect()
    home.release("shop:latest", 2)
    home.compose("shop", "up -d")
    home.wait_protected(nas)

    # The standby cannot load the third image, and the neighbour's rounds go on meanwhile.
    scratch = f"{nuc.docker_root}/tmp"
    nuc.run("mount", "-t", "tmpfs", "-o", "ro", "none", scratch)
    home.release("shop:latest", 3)
    home.compose("shop", "up -d")
    wait_for(lambda: home.file(nas, "shop/data/schema").read_text() == "3\n", 30, "the data is migrated")
    home.write("wiki/data/index.html", "later")
    wait_for(lambda: next(home.file(nuc, "").glob(".*wiki/copy/data/index.html")).read_text() == "later", 60, "the neighbour is copied")
    assert home.projects(nas)["shop"]["protection"] != "protected"
    home.cut_power(nas)
    nuc.run("umount", scratch)
    home.wait_page(8001, "later")
    wait_for(lambda: "shop-app-1" in running(nuc), 60, "the shop runs")
    assert nuc.docker("exec", "shop-app-1", "sh", "-c", "echo $VERSION; cat /data/schema; ls /data").split() == \
        ["2", "2", "index.html", "schema"]
    wait_for(lambda: "The newest images of shop had not reached h2" in home.run(nuc, "kith status"), 60, "status says so", every=1)

    # The old primary still has a container of another image.
    home.release("shop:latest", 4, nuc)
    home.compose("shop", "up -d", nuc)
    home.boot(nas)
    home.wait_protected(nuc)
    home.run(nas, "kith move --all h1")
    home.compose("shop", "up -d")
    assert nas.docker("exec", "shop-app-1", "sh", "-c", "echo $VERSION; ls /data").split() == ["4", "index.html", "schema"]


@case(**HOME, patient=True)
def what_cannot_follow_stays_behind_and_new_projects_join(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.up("metrics", {"app": service(volumes=["/:/host:ro"])})
    home.up("clash", {"app": site(8002, container_name="taken", networks={"default": {"ipv4_address": "172.27.5.9"}})},
            networks={"default": {"ipam": {"config": [{"subnet": "172.27.5.0/24"}]}}})
    nuc.docker("network", "create", "--subnet=172.27.0.0/16", "own")
    nuc.docker("run", "-d", "--name=taken", "-p", "8002:80", "lab:1")

    nuc.path(GATE).symlink_to(nuc.daemon.program.parent / "runc")
    said = home.refused(nas, "kith protect --all --yes --skip typo")
    for part in ("another program's file", "no project or container typo", "--exclude /", "own container taken",
                 "8002/tcp", "172.27.0.0/16"):
        assert part in said, (part, said)
    assert not nas.services() and not nas.path(GATE).exists() and nuc.path(GATE).is_symlink()
    nuc.path(GATE).unlink()

    assert "1 project is protected" in home.protect()
    assert not nas.kith.get("/kith/v1/faults")
    assert "2 projects are protected" in home.protect("--exclude /")
    home.up("blog", {"app": site(8003)})
    home.wait_protected(nas, "blog")
    home.write("films/own", "the standby's", nuc)
    home.up("films", {"app": site(8004)})
    wait_for(lambda: "other data" in home.projects(nas)["films"]["behind"], 60, "the project that does not fit is reported")
    assert "films is not protected" in home.refused(nas, "kith doctor")
    before = starts(nas)
    assert "Passed" in home.run(nas, "kith drill")
    assert {name for name, start in starts(nas).items() if start == before[name]} == {"taken", "films-app-1"}
    assert running(nuc) == {"taken"} and home.file(nuc, "films/own").exists()


@case(**HOME, hosts=2)
def with_two_hosts_a_failover_takes_one_command(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001), "once": service(restart="no", privileged=True, volumes=["state:/state"])}, volumes={"state": {}})
    said = home.protect()
    nas.docker("exec", "wiki-once-1", "sh", "-ec", BUILD)
    nas.restart_docker()
    wait_for(lambda: running(nas) == {"wiki-app-1", "wiki-once-1"}, 90, "the containers are back after Docker's restart")
    home.wait_protected(nas)
    home.cut_power(nas)
    suggestions.follow(nuc, said, "kith move", limit=200, answer="y")
    home.wait_page(8001, "wiki ok")
    home.boot(nas)
    home.wait_protected(nuc)
    assert not running(nas)
    assert nuc.docker("exec", "wiki-once-1", "sh", "-ec", BUILT).split() == ["build/cache/new"]
    home.run(nuc, "kith volume export wiki_state | kith volume import exported")
    assert nuc.docker("run", "--rm", "--privileged", "-v", "exported:/state", "lab:1", "sh", "-ec", BUILT).split() == ["build/cache/new"]


@case(**HOME, hosts=2, patient=True, data_disk_mb=200)
def a_dead_disk_holds_the_standby_at_one_instant_until_the_owner_moves(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    writer = ("cd /data; while usleep 20000; do n=$$(date +%s)-$$((i += 1)); "
              "echo > $$n && sync $$n && echo $$n >> /db/rows; date > /db/seen; done &")
    home.up("photos", {"app": service(writer, container_name="photos", volumes=["./data:/data", "db:/db"])}, volumes={"db": {}})
    home.protect()
    time.sleep(1.6 - time.clock_gettime(time.CLOCK_BOOTTIME) % 1)  # between two rounds
    nas.data_drive.fail()
    time.sleep(75)  # earlier releases copied the other disk again after a minute
    said = home.run(nuc, "kith status || true")
    assert "stays at the same instant" in said, said
    suggestions.follow(nuc, said, "kith move", limit=200, answer="y")
    wait_for(lambda: "photos" in running(nuc), 60, "it runs on the standby")
    rows = set(nuc.docker("exec", "photos", "cat", "/db/rows").split())
    assert rows and rows <= set(nuc.docker("exec", "photos", "ls", "/data").split())


@case(**HOME)
def a_witness_joins_without_a_restart_and_brings_the_fence(lab):
    home = Homelab(lab, agents=False)
    nas, nuc = home.primary, home.standby
    lab.start_agents([nas, nuc], timeout=60)
    home.up("log", {"app": service(COUNTER, volumes=["./data:/data"])})
    home.protect()
    before = starts(nas)
    home.witness.stop_docker()
    home.witness.start_agent(engine={"docker": "none"}, timeout=60)
    wait_for(lambda: home.projects(nas)["log"]["protection"] == "protected", 120, "a failover is automatic", every=0.5)
    assert starts(nas) == before
    nas.kill_agent()
    wait_for(lambda: "log-app-1" in running(nuc), 90, "the standby takes over")
    assert fenced(nas, "log-app-1")


@case(**HOME)
def with_live_restore_docker_restarts_alone(lab):
    Path(lab.daemon_config).write_text('{"live-restore": true}')
    lab.each(lambda host: host.restart_docker(), lab.others("h3"))
    home = Homelab(lab)
    nas = home.primary
    home.up("wiki", {"app": site(8001)})
    home.up("shop", {"app": site(8002), "db": service()})
    home.protect()
    before = starts(nas)
    nas.restart_docker()
    home.wait_protected(nas)
    assert starts(nas) == before
    incident, = json.loads(nas.cli("history", "--format", "json"))
    assert [one["name"] for one in incident["outages"]] == ["shop"], "only its containers need Docker's DNS server"
    home.cut_power(nas)
    home.wait_page(8001, "wiki ok")
    home.boot(nas)
    home.wait_protected(home.standby)
    assert not running(nas)


@case(**HOME, hosts=2, patient=True)
def a_deleted_volume_is_made_anew_on_either_host(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.release("shop:latest", 1)
    home.up("shop", {"app": service(image="shop"), "db": service(volumes=["rows:/rows"])}, volumes={"rows": {}})
    home.protect()
    for host in (nas, nuc):
        nas.docker("exec", "shop-db-1", "touch", "/rows/old")
        nas.docker("rm", "-f", "shop-app-1")  # its image must stay known
        home.wait_protected(nas)
        home.compose("shop", "down -v")
        wait_for(lambda: "shop_rows" not in nas.kith_docker("service", "inspect", f"{UNIT}_containers"), 60, "the volume has left")
        if host is nuc:
            home.run(nuc, "kith move --all --home h2")
        home.compose("shop", "up -d", host)
        wait_for(lambda: home.projects(host)["shop"]["protection"] == "manual", 60, "the new volume is copied", every=0.5)
        assert host.docker("exec", "shop-db-1", "ls", "/rows") == ""
        assert "Kept data" not in home.run(host, "kith status")


@case(**HOME, hosts=2, patient=True)
def an_image_is_found_after_the_project_that_shared_it_has_been_updated(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    for name in ("first", "second"):
        home.release(f"{name}:latest", 1)  # one content, and two IDs
        home.up(name, {"app": service(image=name)})
        home.protect()
    home.release("first:latest", 2)
    home.compose("first", "up -d")
    home.wait_protected(nas)
    home.run(nuc, "kith move --all h2")
    assert running(nuc) == {"first-app-1", "second-app-1"}
    suggestions.follow(nas, home.run(nas, "kith status"), "kith move --all h1", limit=200)
    assert not running(nuc) and not nas.kith.get("/kith/v1/faults")


@case(**HOME, hosts=2, patient=True)
def a_project_that_is_created_on_the_standby_goes_home_with_the_others(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.up("own", {"app": site(8002)}, nuc)
    home.protect()
    home.run(nas, "kith move --all h2")
    home.compose("own", "up -d --force-recreate", nuc)
    home.up("notes", {"app": site(8003)}, nuc)
    home.wait_protected(nuc, "notes")
    home.run(nas, "kith move --all h1")
    home.wait_page(8003, "notes ok")
    assert running(nas) == {"wiki-app-1", "notes-app-1"} and running(nuc) == {"own-app-1"}


@case(**HOME, hosts=2, patient=True)
def what_only_compose_run_uses_fails_over_too(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    tools = {name: service(profiles=["tools"], volumes=[f"{name}:/out"]) for name in ("before", "after")}
    home.up("shop", {"app": site(8001), **tools}, volumes={name: {} for name in tools})
    home.compose("shop", "run --rm -T before touch /out/one")
    home.protect()
    home.compose("shop", "run --rm -T after touch /out/two")
    home.wait_protected(nas)
    home.cut_power(nas)
    wait_for(lambda: down(nuc, "h1"), 60, "h1 counts as down")
    home.run(nuc, "kith move --yes --all h2")
    assert [home.compose("shop", f"run --rm -T {name} ls /out", nuc).strip() for name in tools] == ["one", "two"]


@case(hosts=2, **HOME)
def a_standby_without_room_for_an_image_says_so(lab):
    home = Homelab(lab, agents=False)
    nas, nuc = home.primary, home.standby
    root = f"{nuc.dir}/docker"
    nuc.stop_docker()
    mount_small_disk(nuc, root, 3000)
    nuc.run("fallocate", "--length=1500M", f"{root}/filler")
    nuc.start_docker()
    home.start_agents()
    home.up("wiki", {"app": site(8001)})
    said = home.refused(nas, "timeout 150 kith protect --all --yes")
    assert re.search(rf"not protected yet:\s+h2 reports: cannot fetch image lab:1 of wiki: only \d+ MiB are free in {root}", said), said
    assert home.projects(nas)["wiki"]["protection"] == "at_risk"
    nuc.run("rm", f"{root}/filler")
    assert "1 project is copied" in home.run(nas, "kith protect --all --yes")


@case(**HOME, hosts=2, patient=True)
def a_project_that_waits_for_a_first_copy_shows_no_lag(lab):
    lab[0].write_config(volumes={"bandwidth_mbit": 8})
    home = Homelab(lab)
    nas = home.primary
    home.up("wiki", {"app": site(8001)})
    home.up("films", {"app": site(8002)})
    home.protect()
    home.run(nas, "mkdir media; head -c 200M /dev/urandom > media/film")
    home.up("films", {"app": site(8002, volumes=["./data:/data", "../media:/media"])})
    wait_for(lambda: "first copy" in home.projects(nas)["films"]["summary"] and home.projects(nas)["wiki"]["lag_ms"], 60, "it is copied")
    for host in lab:
        wait_for(lambda: home.projects(host)["films"]["lag_ms"] is None and host.kith.get("/kith/v1/hosts")[0]["lag_ms"] is None,
                 10, f"{host.name} claims no lag")
        wait_for(lambda: [word for word in ("wiki", "films", "media", f"{UNIT}.")
                          if f'/{word}",node=' in host.kith.raw("GET", "/metrics")[1].decode()] == ["wiki", "films"],
                 10, f"the metrics of {host.name} have the lag of all but the new folder and the anchor")


@case(**HOME)
def a_download_is_shown_on_every_host_and_costs_its_reader_no_row(lab):
    lab[0].write_config(volumes={"bandwidth_mbit": 16})
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.write("media/old", "an old film")
    rows = "httpd -p 8001 -h /data; while :; do echo x >> /data/count; usleep 200000; done &"
    home.up("films", {"app": service(rows, ports=["8001:8001"], volumes=["./data:/data", "../media:/media:ro"])})
    home.up("torrent", {"app": service(volumes=["../media/downloads:/downloads"])})
    home.protect()
    home.run(nas, "head -c 300M /dev/urandom > film; mv film media/downloads")

    def shows_the_backlog(host):
        films, torrent = (home.projects(host)[name] for name in ("films", "torrent"))
        assert torrent["backlog"] and torrent["backlog"]["cause"] == "new_files" and torrent["lag_ms"] > 10_000, torrent
        assert 150e6 < torrent["backlog"]["bytes_left"] < 315e6 and torrent["backlog"]["time_left_ms"] > 60_000, torrent
        assert films["backlog"] is None and films["protection"] == "protected", films
        assert host is home.witness or films["lag_ms"] < 5000, films
        return re.search(r'kith_project_backlog_seconds{project="torrent",.*} \d', host.kith.raw("GET", "/metrics")[1].decode())

    for host in lab:
        wait_for(lambda: shows_the_backlog(host), 40, f"{host.name} shows the backlog", every=1)
    backlog = "torrent.*New files.*MB remain to be copied, which take"
    wait_for(lambda: re.search(backlog, nas.cli("status", check=False).stdout), 40, "status", every=1)
    written = home.get(8001, "/count").count("x")
    asked = time.monotonic()
    wait_for(lambda: home.projects(nas)["films"]["lag_ms"] < 1000 * (time.monotonic() - asked), 10, "the rows are copied")
    home.cut_power(nas)
    home.wait_page(8001, "films ok")
    assert home.get(8001, "/count").count("x") >= written > 50
    assert nuc.docker("exec", "films-app-1", "find", "/media", "-type", "f").split() == ["/media/old"]


@case(**HOME | {"needs": (versions.compose, outside.programs)})
def a_crash_loop_and_a_failover_are_reported_and_a_stop_is_no_fault(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001), "cron": service(), "db": service("test -e /data/broken && exit 3", volumes=["./data:/data"])})
    home.protect()
    phone = Phone(nas, "10s")
    home.compose("wiki", "stop cron")
    wait_for(lambda: "Not running: wiki-cron-1" in home.run(nuc, "kith status"), 30, "status names the stopped container")
    assert not nas.kith.get("/kith/v1/faults")
    home.compose("wiki", "pause app db")
    wait_for(lambda: re.search(r"wiki +stopped", home.run(nuc, "kith status")), 30, "a paused project is not up")
    home.compose("wiki", "unpause app db")
    wait_for(lambda: re.search(r"wiki +up", home.run(nuc, "kith status")), 30, "it is up again")

    home.run(nas, "touch wiki/data/broken; docker restart wiki-db-1")
    wait_for(lambda: "wiki-db-1 keeps restarting" in home.refused(nuc, "kith doctor"), 60, "doctor names the crash loop", every=1)
    assert re.search(r"wiki +degraded +protected", nuc.cli("status", check=False).stdout)
    phone.expect("] wiki is degraded, because container wiki-db-1 keeps restarting")
    home.run(nas, "rm wiki/data/broken; docker restart wiki-db-1")
    wait_for(lambda: not nas.kith.get("/kith/v1/faults"), 60, "the fault ends")
    phone.expect("wiki")
    home.wait_protected(nas)
    home.cut_power(nas)
    phone.expect("h1")
    home.wait_page(8001, "wiki ok")
    home.compose("wiki", "down", nuc)
    wait_for(lambda: re.search(r"wiki +stopped +at risk", nuc.cli("status", check=False).stdout), 30, "status shows that nothing runs")


@case(**HOME, hosts=2, patient=True)
def a_project_belongs_to_one_host_even_if_its_folder_is_renamed(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.up("blog", {"app": site(8002)}, nuc)
    home.protect()
    home.run(nuc, "kith protect --all --yes; kith move --all -p blog h1")
    assert "-p h2" in home.refused(nuc, "kith drill")
    home.run(nas, "mv blog pages")
    home.up("shop", {"app": service(volumes=["./data:/data"])})
    home.up("both", {"app": service(volumes=["../wiki/data:/wiki", "../blog/data:/blog"])})
    wait_for(lambda: "protected data" in home.projects(nas)["both"]["behind"], 60, "the project with data of both hosts stays behind")
    assert {one["name"]: one["projects"] for one in nas.kith.get("/kith/v1/hosts")} == {UNIT: ["shop", "wiki"], "host-h2": ["blog"]}


@case(**HOME)
def after_a_blackout_a_lone_host_starts_on_request(lab):
    home = Homelab(lab)
    nas = home.primary
    home.up("wiki", {"app": site(8001)})
    home.protect()
    lab.cut_power(*lab)
    home.boot(nas)
    said = home.refused(nas, "docker start wiki-app-1")
    assert "--alone -p h1" in said
    suggestions.follow(nas, said, "kith start", limit=200, answer="y\n")
    assert home.get(8001, address=nas.address) == "wiki ok"

    # The others run it too, so both sides record their containers. Only the owner's data is a conflict.
    home.write("wiki/data/index.html", "alone")
    home.compose("wiki", "up -d --force-recreate")
    wait_for(lambda: starts(nas)["wiki-app-1"][0] in Path(nas.data_dir, f"definitions/{UNIT}.wiki/containers.json").read_text(), 30)
    home.cut_power(nas)
    lab.each(home.boot, lab.others(nas.name))
    wait_for(lambda: running(home.standby), 240, "the others take over")
    home.write("wiki/data/index.html", "with a majority", home.standby)
    home.boot(nas)
    wait_for(lambda: "/stacks/wiki@" in nas.cli("volume", "ls"), 120, "one history is set aside")
    wait_for(lambda: nas.cli("volume", "ls", "--format", "json").count(f"{UNIT}.wiki@") == 1, 60, "a definition is set aside")
    listed = [one["key"] for one in nas.kith.get("/kith/v1/conflicts")]
    assert len(listed) == 1 and "/stacks/wiki@" in listed[0], listed


@case(**HOME, patient=True)
def rounds_do_not_disturb_exec_and_others_start_without_kith(lab):
    home = Homelab(lab)
    nas = home.primary
    home.up("log", {"app": service(COUNTER, volumes=["./data:/data"])})
    home.protect()
    group = nas.run("sh", "-c", f"find /sys/fs/cgroup -path '*{starts(nas)['log-app-1'][0]}*' -name freezer.state -o "
                    f"-path '*{starts(nas)['log-app-1'][0]}*' -name cgroup.freeze", check=False).split()
    state = Path(max(group, key=lambda path: path.endswith("state")))
    frozen, thawed = ("FROZEN", "THAWED") if state.name == "freezer.state" else ("1", "0")
    state.write_text(frozen)  # as a round does, for long enough that the command meets it
    thaw = threading.Timer(3, state.write_text, [thawed])
    thaw.start()
    assert nas.docker("exec", "log-app-1", "echo", "dump") == "dump\n"
    thaw.join()

    nas.agent.send_signal(signal.SIGSTOP)
    nas.run("sh", "-c", 'rm -r /run/kith; echo garbage > "$0/in-place.json"', nas.data_dir)
    nas.docker("run", "--rm", "lab:1", "true")


@contextlib.contextmanager
def unrecorded(host, project):
    """As just after the gate has passed a new container. The agent cannot remove a folder from that list."""
    mark = f"/run/kith/in-place/{UNIT}/fresh/{project}"
    host.run("mkdir", mark)
    yield
    host.run("rmdir", mark)


@case(**HOME | {"needs": (versions.compose, outside.programs), "seconds": 900}, hosts=2, images=("restic",), patient=True)
def a_snapshot_undoes_an_update_and_outlives_every_host(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    nas = home.primary
    assorted(home)
    home.release("shop:latest", 1)
    home.up("shop", {"app": service(MIGRATE, image="shop", volumes=["./data:/data"])})
    nas.docker("exec", "wiki-db-1", "touch", "/rows/a", "/scratch/b")
    home.protect()
    shape = shapes(nas)
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly")
    with unrecorded(nas, "shop"):
        assert "not recorded yet" in home.refused(nas, "kith snapshot create shop")
    home.run(nas, "kith snapshot create shop")

    home.release("shop:latest", 2)
    home.compose("shop", "up -d")
    nas.docker("image", "prune", "-f")
    home.write("wiki/data/index.html", "later")
    home.up("blog", {"app": site(8003)})
    home.wait_protected(nas, "blog")
    said = home.run(nas, "cd shop; kith snapshot restore --yes")
    found = nas.docker("exec", "shop-app-1", "sh", "-c", "echo $VERSION; cat /data/schema; ls /data").split()
    assert found == ["1", "1", "index.html", "schema"], (found, said)
    home.wait_page(8001, "later")
    home.wait_page(8003, "blog ok")

    lab.replace(*lab)
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.run(nas, f"kith snapshot restore --all --yes --env-file {server.env_file()}")
    assert shapes(nas) == shape
    home.wait_page(8001, "wiki ok")
    nas.docker("exec", "wiki-db-1", "cat", "/rows/a", "/scratch/b")
    before = starts(nas)
    home.compose("wiki", "up -d app db")
    assert starts(nas) == before
    home.run(nas, "kith move --all h2")
    assert shapes(nuc) == shape


@case(**HOME | {"needs": (versions.compose, outside.programs), "seconds": 900}, hosts=2, images=("restic",), patient=True)
def a_project_that_stays_behind_is_backed_up(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    nas = home.primary
    nas.run("sh", "-ec", 'mkdir -p "$0"; ln -s /dev/null "$0/stick"', home.folder)
    home.up("wiki", {"app": site(8001)})
    home.up("house", {"app": site(8002, devices=[f"{home.folder}/stick:/dev/stick"], volumes=["./data:/data", "rooms:/rooms"])},
            volumes={"rooms": {}})
    nas.docker("exec", "house-app-1", "sh", "-c", "echo kitchen > /rooms/first")
    assert "Not protected: house" in home.protect()
    said = home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly && kith snapshot create wiki")
    assert "is not protected" not in said, said
    assert "compose.yaml" in home.run(nas, "kith snapshot create h1; kith snapshot files house")

    home.write("house/data/index.html", "later")
    before = {name: at for name, at in starts(nas).items() if "-app-" in name}
    assert "--into" in home.refused(nas, "kith snapshot restore house --yes")
    assert "--into" in home.refused(nas, f"kith snapshot restore {UNIT} --yes --path {home.folder}/house/data")
    home.run(nas, "kith snapshot restore house --yes --into saved")
    assert home.run(nas, "cat saved/volumes/house_rooms/first; find saved -name wiki").split() == ["kitchen"]
    assert before.items() <= starts(nas).items(), (before, starts(nas))
    assert "protected host h1 is restored" in home.run(nas, "kith snapshot restore h1 --yes")
    assert home.file(nas, "house/data/index.html").read_text() == "later"
    assert "protected host h1 is as it was before" in home.run(nas, "kith snapshot restore h1 --undo --yes")
    said = home.run(nas, "kith snapshot verify h1; kith snapshot ls h1; kith status; kith events")
    assert "of protected host h1 has passed" in said and "the restore of protected host h1: finished" in said, said

    lab.replace(*lab)
    home = Homelab(lab)
    nas = home.primary
    said = home.run(nas, f"kith snapshot restore --all --yes --env-file {server.env_file()}")
    assert f"`docker compose up -d` in {home.folder}/house" in said, said
    nas.run("ln", "-s", "/dev/null", f"{home.folder}/stick")
    home.compose("house", "up -d")
    assert nas.docker("exec", "house-app-1", "cat", "/rooms/first", "/data/index.html").split() == ["kitchen", "house", "ok"]


@case(**HOME | {"needs": (versions.compose, outside.programs), "seconds": 900}, images=("restic",))
def a_project_that_stayed_behind_is_not_forgotten_with_its_host(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    nas, nuc = home.primary, home.standby
    stick = ("sh", "-ec", 'mkdir -p "$0"; ln -s /dev/null "$0/stick"', home.folder)
    nas.run(*stick)
    home.up("wiki", {"app": site(8001)})
    for name, port in (("house", 8002), ("garage", 8003)):
        home.up(name, {"app": site(port, devices=[f"{home.folder}/stick:/dev/stick"])})
    home.protect("--return-after 5s")
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly && kith snapshot create wiki")

    nas, = lab.replace(nas)
    wait_for(lambda: running(nuc) == {"wiki-app-1"}, 120, "nuc takes over")
    home.furnish(nas)
    mount_own_folder(nas)
    nas.start_agent()
    home.run(nuc, "kith node rm h1")
    home.wait_protected(nas, "wiki", timeout=300)
    said = wait_for(lambda: "was replaced" in (status := nas.cli("status", check=False).stdout) and status, 60, "status names them")
    assert home.projects(nas).keys() == {"wiki", "house", "garage"}, said

    assert "lacks" in home.refused(nas, "kith snapshot create wiki")
    home.run(nas, re.search(r"`(kith snapshot restore house .*?)`", said)[1] + " --yes")
    nas.run(*stick)
    home.run(nas, f"cp -a house-restored/folders{home.folder}/house .")
    home.compose("house", "up -d", nas)
    wait_for(lambda: "house is not protected" in nas.cli("status", check=False).stdout, 90, "house is on the new host")
    assert nas.docker("exec", "house-app-1", "cat", "/data/index.html") == "house ok"
    assert "garage was only on" in nas.cli("status", check=False).stdout
    home.run(nas, "kith protect --all --yes && kith snapshot create wiki")
    assert home.projects(nas).keys() == {"wiki", "house"}


@case(**HOME | {"needs": (versions.compose, outside.programs)}, images=("restic",))
def a_host_that_is_restored_alone_gets_another_address_and_later_a_standby(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    home.up("wiki", {"app": site(8001)})
    home.protect()
    home.run(home.primary, f"kith snapshot setup --env-file {server.env_file()} --at @yearly && kith snapshot create wiki")
    home.primary.kith_docker("node", "update", "--availability", "drain", "h2")
    said = home.refused(home.primary, "kith protect --all --dry-run")
    assert "No standby is up" in said and "h2" in said, said

    nas, nuc, _ = lab.replace(*lab)
    home = Homelab(lab, agents=False)
    lab.start_agents([nas], timeout=60)
    home.run(nas, f"kith snapshot restore --all --yes --env-file {server.env_file()}")
    before, address = starts(nas), f"{lab.subnet}.77"
    said = home.run(nas, f"kith protect --all --yes --address {address}")
    assert "no standby" in said and "are protected" not in said, said
    home.wait_page(8001, "wiki ok", address=address)
    assert starts(nas)["wiki-app-1"] == before["wiki-app-1"]

    lab.start_agents([nuc], timeout=60)
    home.wait_protected(nas, "wiki")


@case(**HOME | {"needs": (versions.compose, outside.programs), "seconds": 900}, images=("restic",))
def a_host_that_returns_does_not_stop_the_standby(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    nas, nuc = home.primary, home.standby
    home.up("films", {"app": site(8001, volumes=["data:/data"])}, volumes={"data": {}})
    home.up("wiki", {"app": site(8002)})
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly && kith snapshot create wiki")
    # A project that is restored while it is absent returns with a rank of its own.
    home.compose("wiki", "down && cd .. && rm -r wiki")
    wait_for(lambda: "wiki" not in home.projects(nas), 60, "the project has left")
    home.run(nas, f"kith snapshot restore {UNIT} --yes --path $PWD/wiki")
    home.compose("wiki", "up -d")
    home.wait_protected(nas, "wiki")

    home.cut_power(nas)
    home.wait_page(8002, "wiki ok")
    home.write("wiki/data/index.html", "written on the standby", nuc)
    home.compose("films", "down -v && cd .. && rm -r films", nuc)
    home.up("chat", {"app": site(8003)}, nuc)
    wait_for(lambda: set(home.projects(nuc)) == {"chat", "wiki"}, 60, "the standby has recorded its projects")
    before = starts(nuc)
    home.boot(nas)
    home.wait_protected(nuc, "chat", "wiki")
    assert starts(nuc) == before and not running(nas)
    home.wait_page(8002, "written on the standby")


@case(**HOME | {"seconds": 800}, long=True)
def the_projects_go_home_by_themselves(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.protect()
    home.cut_power(nas)
    home.wait_page(8001, "wiki ok")
    home.write("wiki/data/index.html", "written on the standby", nuc)
    home.boot(nas)
    booted = time.monotonic()
    wait_for(lambda: running(nas) == {"wiki-app-1"}, 480, "the project is at home", every=2)
    assert time.monotonic() - booted >= 300 and not running(nuc)
    home.wait_page(8001, "written on the standby")
    home.wait_protected(nas)


@case(**HOME, hosts=2, patient=True)
def commands_take_the_name_of_a_new_home_and_of_the_old_one(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.protect()
    assert "not found" in home.refused(nuc, f"kith explain {nuc.name}")
    home.run(nas, f"kith move --all --home {nuc.name} --yes")
    for name in (nuc.name, nas.name):
        assert f"1 of {nuc.name}" in home.run(nuc, f"kith explain {name}")
        assert "wiki-app-1" in home.run(nuc, f"kith ps -p {name}")
        home.run(nuc, f"kith logs -p {name} && kith operation {name}")
    home.wait_protected(nuc)
    home.run(nuc, f"kith move --all -p {nuc.name} {nas.name}")
    assert running(nas) == {"wiki-app-1"}
