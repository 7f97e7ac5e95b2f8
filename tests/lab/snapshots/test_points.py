"""Restore points undo a mistake without a repository: docs/guides/undo.md."""

import datetime
import json
import re
import time

import images
import tellers
import versions
from cases import case
from commit_rig import LAB, NEEDS, Rig
from homelab import Homelab, items, service, site, starts
from polling import wait_for
from tellers import first_key

OFTEN = {"points_interval_s": 2}


def take_often(lab):
    for host in (lab[0], lab[1]):
        host.stop_agent()
        host.start_agent(volumes=OFTEN)


def ranges(host):
    return {one["member"] or one["project"]: one for one in host.kith.get("/kith/v1/points")["projects"]}


def moment(home, *projects):
    """A time for --at, whose restore points have all that was written so far."""
    home.wait_protected(home.primary)
    time.sleep(7)  # an idle standby looks every 5 s
    wait_for(lambda: all(ranges(home.primary)[name]["points"] for name in projects), 60, "there are points", every=0.5)
    now = datetime.datetime.now(datetime.timezone.utc).strftime("%FT%TZ")
    time.sleep(1.1)
    return now


class Shop(Homelab):
    def __init__(self, lab):
        super().__init__(lab)
        take_often(lab)
        self.up("shop", {"app": site(8001, volumes=["./data:/data", "rows:/rows"])}, volumes={"rows": {}})
        self.up("wiki", {"app": site(8002)})
        self.inside("shop", "mkdir /data/uploads; echo photo >/data/uploads/a; head -c 20000000 /dev/urandom >/rows/table")
        wait_for(lambda: self.run(self.primary, "kith protect --all --dry-run"), 60, "the plan passes", every=1)
        self.protect("--stay")

    def inside(self, project, command):
        return self.run(self.primary, f"docker exec {project}-app-1 sh -c '{command}'").strip()

    def state(self):
        return self.inside("shop", "cat /data/uploads/a; md5sum /rows/table")

    def damage(self):
        self.inside("shop", "rm -r /data/uploads; dd if=/dev/urandom of=/rows/table bs=8k seek=100 count=3 conv=notrunc")

    def restore(self, options):
        said = self.run(self.primary, f"kith snapshot restore shop --yes {options}")
        self.wait_page(8001, "shop ok")
        return said


@case(needs=(versions.compose,), agents=False, witness=True, seconds=900)
def a_deleted_folder_and_overwritten_rows_come_back_while_the_other_projects_run_on(lab):
    home = Shop(lab)
    good, then = home.state(), moment(home, "shop", "wiki")
    home.damage()
    home.inside("wiki", "echo newer >/data/index.html")
    wiki = starts(home.primary)["wiki-app-1"]
    listed = home.run(home.witness, "kith snapshot ls shop")
    assert re.search(r"shop +\d+ +20\d\d-.* h2\n", listed) and "wiki" not in listed and "no backup" in listed, listed
    assert "Its restore points reach from" in home.refused(home.primary, "kith snapshot restore shop --at 2h")
    assert "such as 10m" in home.refused(home.primary, "kith snapshot restore shop --at yesterday")
    twice = home.refused(home.primary, "TZ=Europe/Berlin kith snapshot restore shop --at '2025-10-26 02:30'")
    assert "2025-10-26T02:30:00+0200 or 2025-10-26T02:30:00+0100" in twice, twice

    for host in (home.primary, home.standby):
        home.run(host, f"kith snapshot restore shop --at {then} --into before")
        found = home.run(host, "cat before/folders$PWD/shop/data/uploads/a; ls before/volumes/shop_rows")
        assert found.split() == ["photo", "table"], found
    before = starts(home.primary)
    home.run(home.primary, f"cd shop; kith snapshot restore shop --yes --at {then} --path ./data/uploads")
    damaged = home.state()
    assert damaged.startswith("photo") and damaged != good and starts(home.primary) == before

    said = home.restore(f"--at {then}")
    assert "the restore point of 20" in said and home.state() == good, said
    assert starts(home.primary)["wiki-app-1"] == wiki and home.get(8002).strip() == "newer"
    home.restore("--undo")
    assert home.state() == damaged


@case(needs=(versions.compose,), agents=False, witness=True, disk_mb=2000, seconds=900)
def they_undo_a_mistake_after_a_failover_and_after_the_way_home(lab):
    home = Shop(lab)
    first, second, _ = lab
    good, then = home.state(), moment(home, "shop")
    home.damage()
    home.wait_protected(first)
    wait_for(lambda: first.kith.get("/kith/v1/hosts")[0]["protection"] == "protected", 90, "the failover is automatic", every=1)
    home.cut_power(first)
    home.primary, home.standby = second, first
    home.wait_page(8001, "shop ok")
    home.inside("shop", "head -c 1000000 /dev/urandom >/rows/table")
    home.run(second, f"kith snapshot restore shop --at {then} --path shop_rows/table --into old")
    assert home.run(second, "md5sum old/table").split()[0] in good
    assert "warning" in home.restore(f"--at {then}") and home.state() == good
    home.damage()
    home.boot(first)
    home.wait_protected(second)
    assert "Its restore points reach from 20" in home.refused(second, "kith snapshot restore shop --at 3d --dry-run")
    home.restore(f"--at {then}")
    assert home.state() == good

    home.damage()
    home.wait_protected(second)
    home.run(second, f"kith move --all {first.name} --yes")
    home.primary, home.standby = first, second
    home.wait_protected(first)
    home.restore(f"--at {then}")
    assert home.state() == good


@case(hosts=2, needs=(versions.compose,), agents=False, disk_mb=1900, seconds=900)
def points_outlive_a_deleted_volume_and_a_large_deletion(lab):
    home = Shop(lab)
    good, then = home.state(), moment(home, "shop")
    for comes_back in (False, True):
        home.compose("shop", "down -v")
        wait_for(lambda: "shop_rows" not in items(home.primary, "shop"), 60, "the volume is no longer listed", every=0.5)
        if comes_back:
            home.compose("shop", "up -d")
            wait_for(lambda: "shop_rows" in items(home.primary, "shop"), 60, "the volume is listed", every=0.5)
        down = moment(home, "shop")
        if not comes_back:
            plan = home.run(home.primary, f"kith snapshot restore shop --dry-run --at {down}")
            assert "stays as it is" not in plan and ("it was down then" in plan or "volume shop_rows" in plan), plan
        home.restore(f"--at {then}")
        assert home.state() == good

    home.up("pics", {"app": site(8003)})
    home.wait_protected(home.primary, "pics")
    home.inside("pics", "mkdir /data/up; head -c 220000000 /dev/urandom >/data/up/film")
    then = moment(home, "pics")
    home.inside("pics", "rm -r /data/up")
    moment(home, "pics")
    moment(home, "pics")
    home.run(home.primary, f"cd pics; kith snapshot restore pics --yes --at {then} --path ./data/up")
    assert home.inside("pics", "wc -c </data/up/film") == "220000000"
    assert "is gone, or is no restore point" in home.refused(home.primary, "kith snapshot restore pics point-9999999999999")


@case(hosts=2, needs=(versions.compose,), agents=False, patient=True, disk_mb=1900, seconds=600)
def a_point_holds_what_was_replaced_also_once_the_project_is_removed(lab):
    home = Shop(lab)
    home.inside("shop", "head -c 240000000 /dev/urandom >/rows/table")  # more than the points' share
    good, then = home.state(), moment(home, "shop")
    home.compose("shop", "stop && cd .. && mv shop before && cp -a before shop && cd shop && echo new >data/index.html")
    home.compose("shop", "start")
    moment(home, "shop")
    home.inside("shop", "dd if=/dev/urandom bs=1M count=228 conv=notrunc of=/rows/table")
    home.wait_protected(home.primary)
    assert "@earlier" not in home.run(home.primary, "kith volume ls")
    home.compose("shop", "down -v && cd .. && rm -r shop")
    wait_for(lambda: "shop" not in home.projects(home.primary), 120, "the project is no longer listed", every=1)
    assert re.search(r"shop +\d+ +20\d\d-.* h2\n", home.run(home.primary, "kith snapshot ls shop"))
    home.restore(f"--at {then}")
    assert home.state() == good and home.get(8002).strip() == "wiki ok"


@case(needs=(versions.compose,), agents=False, witness=True, seconds=600)
def a_point_brings_back_the_image_that_an_update_has_replaced(lab):
    home = Homelab(lab)
    take_often(lab)
    home.release("shop:latest", 1)
    home.up("shop", {"app": service("echo $$VERSION >>/data/versions", image="shop:latest", volumes=["./data:/data"])})
    wait_for(lambda: home.run(home.primary, "kith protect --all --dry-run"), 60, "the plan passes", every=1)
    home.protect("--stay")
    then = moment(home, "shop")
    home.release("shop:latest", 2)
    home.compose("shop", "up -d")
    moment(home, "shop")
    home.run(home.primary, "docker image prune -f")
    home.run(home.primary, f"kith snapshot restore shop --yes --at {then}")
    wait_for(lambda: home.run(home.primary, "cat shop/data/versions").split() == ["1", "1"], 30, "the old image runs on the old data")


@case(hosts=2, seconds=400)
def a_stack_with_a_standby_has_points(lab):
    take_often(lab)
    spec = {"services": {"db": {"image": lab.image, "command": ["sleep", "3600"], "volumes": ["rows:/rows"], "stop_grace_period": "1s",
                                "deploy": {"labels": {"io.kith.volume-copies": "2"}}}}, "volumes": {"rows": {}}}
    lab[0].kith_docker("stack", "deploy", "-d", "--resolve-image=never", "-c", "-", "shop", text=json.dumps(spec))

    def inside(command):
        (host, name), = [(host, one["Id"]) for host in lab for one in host.engine.get("/containers/json")
                         if "shop_db" in one["Names"][0]]
        return host.docker("exec", name, "sh", "-c", command)

    wait_for(lambda: inside("echo first >/rows/a; echo ok"), 60, "it runs", every=0.5)
    written = time.time()
    wait_for(lambda: ranges(lab[0])["shop"]["newest_ms"] > 1000 * written, 60, "a point has that", every=0.5)
    then = ranges(lab[0])["shop"]["newest_ms"]
    inside("rm /rows/a; echo second >/rows/b")
    lab[1].cli("snapshot", "restore", "shop", f"point-{then}", "--yes", timeout=200)
    assert inside("cat /rows/*").split() == ["first"]
    assert "is gone, or is no restore point" in lab[1].cli("snapshot", "restore", "shop", f"point-{then + 1}", check=False).stderr

    lab[0].kith_docker("stack", "rm", "shop")
    wait_for(lambda: not any(host.engine.containers("shop_db") for host in lab), 60, "it is gone", every=0.5)
    for _ in ("after the removal", "again"):
        lab[0].cli("snapshot", "restore", "shop", f"point-{then}", "--yes", timeout=200)
        assert inside("cat /rows/*; echo later >/rows/c").split() == ["first"]


@case(agents=False, needs=(*NEEDS, lambda: images.archive("mariadb")), seconds=1200, **LAB)
def each_point_of_a_busy_database_has_the_rows_of_its_time(lab):
    stores = ("postgres", "mariadb", "wal")
    rig = Rig(lab, stores)
    take_often(lab)
    rig.protect()
    wait_for(lambda: all(ranges(rig.primary)[store]["points"] for store in stores), 60, "there are points", every=0.5)
    clients = {store: tellers.Client(rig.teller(store), "put", 0.01) for store in stores}
    offset = time.time() - time.monotonic()
    time.sleep(4)
    times = {store: [] for store in stores}
    for _ in range(2):
        time.sleep(5)
        for store in stores:
            times[store].append(ranges(rig.primary)[store]["newest_ms"])
    time.sleep(3)
    for store, requests in [(store, client.stop()) for store, client in clients.items()]:
        for at in times[store]:
            rig.run(rig.primary, f"kith snapshot restore {store} point-{at} --yes")
            wait_for(rig.teller(store).serves, 180, f"{store} serves", every=0.5)
            rows = rig.teller(store).stored("put")
            assert 0 < len(rows) < len(requests) and rows == {one.key for one in requests[:len(rows)]}, f"{store} has no single instant"
            newest, missing = requests[len(rows) - 1], requests[len(rows)]
            assert newest.sent + offset <= at / 1000 <= missing.ended + offset + 5, (store, at, newest, missing, offset)
            rig.teller(store).ask(f"put {first_key()}")
            if store == "postgres":
                rig.run(rig.primary, "docker exec postgres-db-1 psql -U postgres -c 'vacuum full'")


@case(hosts=2, needs=(versions.compose,), agents=False, patient=True, long=True, alone=True, disk_mb=36000, seconds=300)
def a_rewritten_file_of_10_gb_costs_its_points_and_not_the_copy(lab):
    """The round itself needs twice that room on the standby."""
    home = Shop(lab)

    def rewrite(word):
        home.inside("shop", f"yes {word} | dd of=/rows/disk.img bs=1000000 count=10000 iflag=fullblock conv=notrunc")
        home.wait_protected(home.primary, timeout=1200)

    rewrite("first")
    then = moment(home, "shop", "wiki")
    home.inside("wiki", "echo newer >/data/index.html")
    rewrite("second")
    assert "nothing of shop is as old" in home.refused(home.primary, f"kith snapshot restore shop --at {then} --dry-run")
    home.run(home.primary, f"kith snapshot restore wiki --at {then} --yes")
    home.wait_page(8002, "wiki ok")
    home.run(home.primary, f"kith move --all {home.standby.name} --yes")
    home.primary = home.standby
    home.inside("shop", "yes second | head -c 10000000000 | cmp - /rows/disk.img")
