"""Updates that undo themselves, with a real registry: docs/guides/updates.md."""

import json
import subprocess
import time

import outside
import versions
from cases import case
from homelab import Homelab, service, site, starts, unit_record
from lab import image_tar
from outside import RestServer
from polling import wait_for
from registry import AT, Registry

APP, BASE = f"{AT}/shop:latest", f"{AT}/base:1"
# Each image migrates the data to its own version. One that finds newer data refuses it.
PROGRAM = """trap 'echo "stop of $$VERSION" >>/rows/log; exit 0' TERM
[ "$$(cat /rows/schema || echo 0)" -le $$VERSION ] || { echo "old image on new data" | tee /data/index.html; sleep 3600; }
echo $$VERSION >/rows/schema; echo "version $$VERSION" >/data/index.html
[ "$$FAULT" != crash ] || { echo "no column 'price'" >&2; exit 3; }
httpd -p $${PORT:-8001} -h /data
[ "$$FAULT" != late ] || { sleep 18; echo "out of patience"; exit 4; }"""


class Shop(Homelab):
    def __init__(self, lab, **app):
        super().__init__(lab)
        self.registry = Registry(lab, public=True)
        self.publish(1)
        self.publish(0, image=BASE)
        self.write("shop/.env", "GREETING='costs 5 $'\n")
        self.write("shop/app.env", "COLOUR=red\n")
        self.run(self.primary, "docker network create web")
        app = {"ports": ["8001:8001"], "environment": {"GREETING": "${GREETING}"}, **app}
        self.up("shop", {"db": service(image=BASE), "idle": service(image=BASE),
                         "app": service(PROGRAM, image=APP, depends_on=["db"], volumes=["./data:/data", "rows:/rows"], **app)},
                volumes={"rows": {}}, networks={"default": {"name": "web", "external": True}})
        self.compose("shop", "stop idle")
        self.up("wiki", {"app": site(8002)})

    def protect_all(self):
        wait_for(lambda: self.run(self.primary, "kith protect --all --dry-run"), 60, "the plan passes", every=1)
        self.protect("--stay")
        self.wait_protected(self.primary)

    def publish(self, version, *settings, image=APP):
        """Only the registry has it."""
        host = self.standby
        host.import_image(image_tar(), image, [f"ENV {one}" for one in (f"VERSION={version}", *settings)])
        wait_for(lambda: host.docker("push", image), 30, "the push", every=0.2)
        host.docker("rmi", "--force", image)

    def inside(self, command):
        return self.run(self.primary, f"docker exec shop-app-1 sh -c '{command}'").strip()

    def wait_update(self, step):
        """Until it is at that step, or has been undone."""
        def arrived():
            last = [one for one in self.primary.kith.get("/kith/v1/operations") if one["kind"] == "update"][-1]
            assert last["step"] == step or last["state"] not in ("running", "undoing"), (last["summary"], last["error"])
            return last

        last = wait_for(arrived, 180, f"the update is at {step}", every=0.02)
        assert last["state"] in ("running", "undoing", "undone"), last

    def begin(self):
        self.primary.kith.call("POST", f"/kith/v1/projects/update?name=shop&retry=1&watch=40&timeout=60&image={APP}"
                                       f"&home={self.primary.dir}/home")

    def faults(self, code="update_undone"):
        return [symptom for one in self.primary.kith.get("/kith/v1/faults") for symptom in one["symptoms"]
                if symptom["code"] == code]


@case(hosts=2, needs=(versions.compose,), agents=False, seconds=900)
def a_failing_image_gives_way_to_the_old_one_with_every_row(lab):
    home = Shop(lab)
    home.protect_all()
    before = starts(home.primary)
    assert "shop is up to date" in home.run(home.standby, "kith update shop")
    assert starts(home.primary) == before

    for stops, (fault, why, log) in enumerate((("crash", "shop-app-1", "no column 'price'"), ("late", "shop-app-1", "out of patience")), 1):
        home.inside(f"echo row {stops} >>/rows/log")
        home.publish(2, f"FAULT={fault}")
        said = home.refused(home.primary, "kith update shop --watch 40 --timeout 30")
        assert "was undone" in said and why in said and log in said and "kith volume export" in said, said
        assert home.get(8001).strip() == "version 1"
        assert home.inside("cat /rows/log").splitlines() == [line for n in range(1, stops + 1) for line in (f"row {n}", "stop of 1")]
        (fault,) = home.faults()
        assert log in fault["output"], fault
        home.wait_protected(home.primary)

    running = starts(home.primary)
    assert "left alone" in home.run(home.primary, "kith update wiki")
    assert "has been undone before" in home.run(home.primary, "kith update --all")
    home.compose("shop", "up -d app")
    assert starts(home.primary) == running and running["wiki-app-1"] == before["wiki-app-1"]

    home.publish(3)
    said = home.run(home.standby, "kith update --all --watch 5")
    assert f"shop runs the new {APP}" in said and home.get(8001).strip() == "version 3" and not home.faults(), said
    assert home.run(home.primary, "docker ps -q --filter name=shop-idle") == ""
    home.run(home.primary, said.split("`")[1] + " --yes")
    home.wait_page(8001, "version 1")
    home.compose("shop", "up -d app")
    assert home.inside("echo $VERSION") == "1" and "has been undone before" in home.run(home.primary, "kith update --all")


@case(hosts=2, needs=(versions.compose,), agents=False, seconds=600)
def an_update_that_fails_only_behind_the_proxy_is_undone(lab):
    home = Shop(lab, ports=[], labels={"traefik.http.routers.shop.rule": "Host(`shop.test`)"})
    home.up("proxy", {"app": service("nc -ll -p 80 -e nc shop-app-1 8001 &", ports=["80:80"])},
            networks={"default": {"name": "web", "external": True}})
    home.protect_all()
    home.wait_page(80, "version 1")
    home.publish(2, "PORT=9000")
    said = home.refused(home.primary, "kith update shop --timeout 15")
    assert "shop.test does not answer as before" in said and home.get(80).strip() == "version 1", said


@case(hosts=2, needs=(versions.compose,), agents=False, seconds=600)
def an_update_that_could_not_be_undone_changes_nothing(lab):
    home = Shop(lab)
    home.run(home.primary, "cd shop; GREETING=secret docker compose up -d app")
    home.protect_all()
    home.publish(2)

    def refusal(command="kith update shop"):
        def state():
            return starts(home.primary), home.primary.docker("images", "-q", APP)

        before = state()
        said = home.refused(home.primary, command)
        assert state() == before, said
        return said

    said = refusal()
    assert "shop-app-1 was created from other" in said, said
    home.compose("shop", "up -d app")
    home.run(home.primary, "cd shop; docker compose run -d --name job db")
    assert "job runs on its data" in refusal()
    home.run(home.primary, "docker rm -f job")
    assert "name a project" in refusal("kith update") and "from 1 to" in refusal("kith update shop --watch 0")
    home.primary.run("nft", "table inet down { chain out { type filter hook output priority 0; tcp dport 5000 reject with tcp reset; }; }")
    assert AT in refusal()
    home.primary.run("nft", "delete table inet down")
    home.standby.stop_agent()
    wait_for(lambda: "no standby" in refusal(), 60, "the standby is missed", every=1)
    home.standby.start_agent(volumes={"points_percent": 0})
    home.wait_protected(home.primary)
    assert "volumes.points_percent" in refusal()


@case(hosts=2, needs=(versions.compose,), agents=False, seconds=900)
def a_schedule_updates_once_asks_for_a_tag_once_and_reports_what_it_could_not_do(lab):
    home = Shop(lab)
    for name in ("blog", "news"):
        home.up(name, {"app": service(image=APP)})
    home.protect_all()
    home.publish(2)
    assert "more than once a day" in home.refused(home.primary, "kith update --all --schedule '0 * * * *'")
    assert "is no protected host" in home.refused(home.primary, "kith update shpo --schedule '0 4 * * *'")
    assert "such as 12h or 3d" in home.refused(home.primary, "kith update shop --min-age soon")
    assert "shop waits, because its new image is only" in home.run(home.primary, "kith update shop --min-age 3d")

    def schedule(name):
        soon = time.gmtime(time.time() + 65)
        return home.run(home.standby, f"kith update {name} --schedule '{soon.tm_min} {soon.tm_hour} * * *' --watch 1")

    def checks():
        return sum(home.registry.count(host, "/v2/base/manifests/1 HTTP") for host in lab)

    def history():
        return [(one["project"], one["result"], *one["images"]) for one in home.standby.kith.get("/kith/v1/updates/history")]

    home.run(home.primary, "kith update news --schedule off")
    before = checks()
    home.run(home.primary, "kith update --check shop")
    once, said = checks() - before, schedule("--all")
    assert "blog" in said and "news" not in said, said
    wait_for(lambda: history() == [("shop", "finished", APP), ("blog", "finished", APP)], 200, "both are updated", every=1)
    assert checks() == before + 2 * once and home.get(8001).strip() == "version 2"
    assert home.run(home.primary, "docker exec news-app-1 sh -c 'echo $VERSION'").strip() == "1"
    assert "The update of shop on h1: finished" in home.run(home.standby, "kith history --updates")

    home.edit(home.primary, "news/compose.yaml", "unless-stopped", "always")
    schedule("news")
    (fault,) = wait_for(lambda: home.faults("update_skipped"), 120, "the fault shows", every=1)
    assert "created from other Compose files" in fault["output"], fault


def update_a_project_of_many_kinds(lab):
    home, job = Shop(lab, env_file=["app.env"]), f"{AT}/job:latest"
    home.publish(1, image=job)
    home.write("shop/compose.override.yaml", json.dumps({"services": {
        "app": {"depends_on": {"job": {"condition": "service_completed_successfully"}}},
        "job": {"image": job, "command": ["sh", "-c", "echo $$VERSION >/rows/job"], "volumes": ["rows:/rows"]},
        "side": service(image=APP, network_mode="service:app"),
        "worker": service("trap 'echo stopped >/rows/worker; exit' TERM", image=BASE, profiles=["late"], volumes=["rows:/rows"]),
        "backup": {"image": BASE, "restart": "always", "command": ["sleep", "12"], "ulimits": {"core": 0}},
        "unused": {"image": BASE, "profiles": ["never"], "env_file": ["missing.env"]}}}))
    home.compose("shop", "up -d app side worker backup")
    home.up("blog", {"app": service(image=APP)})
    home.protect_all()
    home.publish(2)
    home.run(home.primary, "kith update blog --watch 1")
    home.publish(3, "FAULT=crash")
    home.publish(3, image=job)
    said = home.refused(home.primary, "kith update shop --timeout 8")
    assert "names the image of blog-app-1" in said and home.inside("cat /rows/job /rows/worker").split() == ["1", "stopped"], said
    home.compose("blog", "up -d")
    version = "sh -c 'echo $VERSION'"
    assert home.run(home.primary, f"docker exec blog-app-1 {version}; docker run --rm {job} {version}").split() == ["2", "1"]

    home.wait_protected(home.primary)
    home.publish(4)
    home.run(home.primary, "cd shop; docker compose pull -q side; docker compose up -d --no-deps side; docker rm shop-job-1")
    said = home.run(home.primary, "kith update shop --watch 26")
    assert (found := home.inside("cat /rows/job /rows/schema").split()) == ["3", "4"], (found, said)

    home.wait_protected(home.primary)
    home.run(home.primary, f"kith move --all {home.standby.name} --yes")
    home.primary, home.standby = home.standby, home.primary
    home.wait_protected(home.primary)
    home.publish(5)
    home.run(home.primary, "kith update shop --watch 1")
    assert home.inside("cat /rows/schema") == "5"
    home.publish(6)
    home.standby.stop_agent()
    assert "newer image" in home.run(home.primary, "kith update --check blog")


@case(hosts=2, needs=(versions.compose,), agents=False, seconds=900)
def shared_tags_jobs_profiles_and_sidecars_are_updated_and_undone(lab):
    update_a_project_of_many_kinds(lab)


@case(hosts=2, needs=(versions.compose,), agents=False, engine="28-containerd", seconds=900)
def they_are_also_in_the_containerd_store(lab):
    update_a_project_of_many_kinds(lab)


@case(needs=(versions.compose,), agents=False, witness=True, disk_mb=4000, seconds=1500)
def the_old_version_returns_after_a_power_cut_at_each_step(lab):
    home = Shop(lab)
    home.protect_all()
    home.publish(2, "FAULT=late")
    for number, step in enumerate(("watch", "point", "up", "restore", "start")):
        first, second = home.primary, home.standby
        wait_for(lambda: home.primary.kith.get("/kith/v1/hosts")[0]["protection"] == "protected", 120, "the failover is automatic", every=1)
        home.inside(f"echo row {number} >>/rows/log")
        home.wait_protected(first)
        home.begin()
        home.wait_update(step)
        home.cut_power(first)
        home.primary, home.standby = second, first
        if step == "start":  # only that host has the restored data
            wait_for(lambda: home.projects(second)["shop"]["fate"] == "left", 60, "shop is left", every=0.5)
            home.boot(first)
            wait_for(lambda: home.run(second, f"kith move --all {first.name} --yes"), 120, "the move", every=2)
            home.primary = first
        home.wait_update("its end")
        home.wait_page(8001, "version 1")
        assert f"row {number}" in home.inside("cat /rows/log") and home.inside("cat /rows/schema") == "1", step
        if home.primary is second:
            assert any(one["digest"] for one in unit_record(second)["projects"]["shop"]["images"])
            home.boot(first)
            home.registry.serve(first)
            home.wait_protected(second, timeout=180)


class Stack(Shop):
    """The same project as services."""

    def __init__(self, lab, begin="protect", **app):
        Homelab.__init__(self, lab)
        self.registry = Registry(lab, public=True)
        self.publish(1)
        self.publish(0, image=BASE)
        app = service(PROGRAM, image=APP, depends_on=["db"], volumes=["data:/data", "rows:/rows"], **{"ports": ["8001:8001"], **app})
        services = {"db": service(image=BASE), "app": app}
        self.write("shop/compose.yaml", json.dumps({"services": services, "volumes": {"rows": {}, "data": {}}}))
        if begin:
            self.run(self.primary, f"cd shop; kith {begin}" + f" --yes --address {self.floating}" * (begin == "protect"))
        self.address = self.floating if begin == "protect" else self.primary.address

    def inside(self, command):
        said = wait_for(lambda: self.run(self.primary, f"kith exec -T shop_app sh -c '{command}; echo .'"), 90, "it runs", every=1)
        return said.strip().removesuffix(".").strip()

    def page(self):
        return self.get(8001, address=self.address).strip()

    def wait_copied(self):
        begun = time.monotonic()

        def caught_up():
            waited, state = time.monotonic() - begun, self.projects(self.primary)["shop"]
            assert state["protection"] in ("protected", "manual") and state["lag_ms"] < 1000 * waited, state["summary"]
            return True

        wait_for(caught_up, 150, "the stack is protected", every=0.5)

    def fail_once(self, number, fault, log):
        self.inside(f"echo row {number} >>/rows/log")
        self.publish(2, f"FAULT={fault}")
        said = self.refused(self.standby, "kith update shop --watch 40 --timeout 30")
        assert "was undone" in said and "shop_app" in said and log in said and "kith volume export" in said, said
        assert self.page() == "version 1" and self.inside("cat /rows/log").endswith(f"row {number}\nstop of 1"), said
        (alert,) = self.faults()
        assert log in alert["output"], alert


@case(hosts=2, agents=False, patient=True, seconds=900)
def a_stack_with_a_standby_goes_back_to_its_point(lab):
    home = Stack(lab)
    for number, (fault, log) in enumerate((("crash", "no column 'price'"), ("late", "out of patience"))):
        home.wait_copied()
        home.fail_once(number, fault, log)
    assert "has been undone before" in home.run(home.primary, "kith update --all")
    assert "no update to roll back" in home.refused(home.primary, "docker -H unix://$KITH_SOCKET service rollback -d shop_app")

    home.wait_copied()
    home.publish(3)
    said = home.run(home.primary, "kith update --all --watch 5")
    assert f"shop runs the new {APP}" in said and home.page() == "version 3" and not home.faults(), said
    assert home.primary.kith.get("/services/shop_app")["PreviousSpec"]["Mode"]["Replicated"]["Replicas"] == 1
    home.run(home.primary, said.split("`")[1] + " --yes")
    assert home.inside("cat /rows/schema; echo $VERSION").split() == ["1", "1"]
    assert [one["result"] for one in home.standby.kith.get("/kith/v1/updates/history")][:3] == ["finished", "undone", "undone"]


@case(hosts=2, agents=False, patient=True, images=("restic",), needs=(outside.programs,), seconds=900)
def a_stack_without_a_standby_asks_or_uses_a_snapshot(lab):
    home = Stack(lab, "deploy", ports=[], deploy={"labels": {"traefik.http.routers.shop.rule": "Host(`shop.test`)"}})
    home.run(home.primary, "docker -H unix://$KITH_SOCKET service create -q --no-resolve-image --name proxy --network shop_default "
                           "-p 80:80 lab:1 nc -ll -p 80 -e nc shop_app 8001")
    home.wait_page(80, "version 1", address=home.address)
    home.publish(2, "PORT=9000")
    said = home.refused(home.primary, "kith update shop </dev/null")
    assert "no standby has all of its data" in said and "kith snapshot setup" in said and "Add --yes" in said, said
    assert "It is left alone" in home.run(home.primary, "kith update --all") and home.inside("cat /rows/schema") == "1"

    home.run(home.primary, f"kith snapshot setup --env-file {RestServer(lab).env_file()} --at @yearly --exclude shop_rows")
    assert "it leaves out volume shop_rows" in home.refused(home.primary, "kith update shop </dev/null")
    home.run(home.primary, "kith snapshot setup --exclude ''")
    home.inside("echo row >>/rows/log")
    said = home.refused(home.standby, "kith update shop --timeout 40")
    assert "shop.test does not answer as before" in said and "A snapshot is its way back" in said and "was undone" in said, said
    assert home.inside("cat /rows/schema /rows/log").splitlines() == ["1", "row", "stop of 1"]

    home.run(home.primary, "kith snapshot off")
    home.publish(3, "FAULT=late")
    said = home.refused(home.primary, "kith update shop --yes --watch 40")
    assert "the new version stays" in said and home.inside("cat /rows/schema; echo $VERSION").split() == ["3", "3"], said
    assert "out of patience" in home.faults("operation_failed")[0]["output"]


@case(hosts=2, needs=(versions.compose, outside.programs), agents=False, patient=True, images=("restic",), seconds=900)
def a_protected_host_without_points_uses_a_snapshot(lab):
    home = Shop(lab)
    home.standby.stop_agent()
    home.standby.start_agent(volumes={"points_percent": 0})
    home.protect_all()
    home.run(home.primary, f"kith snapshot setup --env-file {RestServer(lab).env_file()} --at @yearly")
    home.inside("echo row >>/rows/log")
    home.publish(2, "FAULT=crash")
    wiki = starts(home.primary)["wiki-app-1"]
    said = home.refused(home.primary, "kith update shop --timeout 40")
    assert "A snapshot is its way back" in said and "was undone" in said and home.get(8001).strip() == "version 1", said
    assert home.inside("cat /rows/log").splitlines() == ["row", "stop of 1"] and starts(home.primary)["wiki-app-1"] == wiki


@case(agents=False, witness=True, disk_mb=4000, seconds=1500)
def a_stack_is_back_after_a_power_cut_at_each_step(lab):
    home = Stack(lab)
    home.publish(2, "FAULT=late")
    for number, step in enumerate(("point", "up", "watch", "restore")):
        first, second = home.primary, home.standby
        wait_for(lambda: home.projects(first)["shop"]["protection"] == "protected", 120, "the failover is automatic", every=1)
        home.inside(f"echo row {number} >>/rows/log")
        home.wait_copied()
        known = {one["id"] for one in first.kith.get("/kith/v1/operations")}
        command = home.witness.spawn(home.witness.binary, "--socket", home.witness.kith_socket, "update", "shop", "--watch=40",
                                     "--timeout=60", stdout=subprocess.DEVNULL)
        wait_for(lambda: [one for one in first.kith.get("/kith/v1/operations") if one["id"] not in known], 60, "it has begun", every=0.05)
        home.wait_update(step)
        home.cut_power(first)
        command.kill()
        home.primary, home.standby = second, first
        home.wait_update("its end")
        home.wait_page(8001, "version 1", address=home.address)
        assert f"row {number}" in home.inside("cat /rows/log") and home.inside("cat /rows/schema") == "1", step
        home.boot(first)
        home.registry.serve(first)
        home.wait_copied()


@case(hosts=2, agents=False, patient=True, seconds=600)
def a_schedule_updates_a_stack_and_rolls_a_service_once(lab):
    home = Stack(lab)
    web = f"{AT}/web:latest"
    home.publish(1, image=web)
    home.run(home.primary, "docker -H unix://$KITH_SOCKET service create -q --no-resolve-image --name web --update-failure-action rollback "
                           f"{web} sh -c 'test $VERSION = 1 && exec sleep 3600'")
    home.wait_copied()
    home.publish(2)
    home.publish(2, image=web)
    soon = time.gmtime(time.time() + 65)
    home.run(home.standby, f"kith update --all --schedule '{soon.tm_min} {soon.tm_hour} * * *' --watch 1")

    def history():
        return {(one["kind"], one["project"], one["result"]) for one in home.standby.kith.get("/kith/v1/updates/history")}

    wanted = {("deploy", "web", "finished"), ("update", "shop", "finished"), ("update", "web", "undone")}
    wait_for(lambda: history() == wanted, 200, "both were tried", every=1)
    assert home.page() == "version 2" and not home.faults()
    assert "web is left alone" in home.run(home.primary, "kith update --all")


@case(hosts=2, agents=False, patient=True, seconds=900)
def a_stack_of_docker_s_client_is_judged_by_its_tasks_and_keeps_what_it_reads(lab):
    home = Stack(lab, None)
    home.run(home.primary, "cd shop; mkdir films; echo old >films/a")
    spec = json.loads(home.file(home.primary, "shop/compose.yaml").read_text())
    app = spec["services"].pop("app")
    labels = {"io.kith.volume-copies": "2", "io.kith.volume-binds": f"{home.folder}/shop/films"}
    rough = '[ "$$FAULT" != done ] || exit 0\n'
    rough += '[ "$$FAULT" != rough ] || { echo >>/rows/tries; [ $$(wc -l </rows/tries) -gt 4 ] || exit 1; }\n'
    spec["services"] = {"app": {"image": APP, "command": [*app["command"][:2], rough + app["command"][2]], "ports": app["ports"],
                                "volumes": [*app["volumes"], f"{home.folder}/shop/films:/films:ro"],
                                "deploy": {"labels": labels, "restart_policy": {"condition": "on-failure", "delay": "1s"}}}}
    home.primary.kith_docker("stack", "deploy", "-d", "-c", "-", "shop", text=json.dumps(spec))
    home.wait_page(8001, "version 1", address=home.address)
    wait_for(lambda: home.primary.kith.get("/kith/v1/points")["projects"][0]["points"], 90, "there is a point", every=1)

    home.publish(2, "FAULT=done")
    home.run(home.primary, "docker run -d --name viewer -v shop_rows:/rows:ro lab:1 sleep 999")
    assert "viewer" in home.refused(home.primary, "kith update shop </dev/null") and home.page() == "version 1"
    home.run(home.primary, "docker rm -f viewer")
    add_film = "until kith operation | grep -q watching; do sleep 0.2; done; echo new >shop/films/b"
    said = home.refused(home.primary, f"timeout 60 sh -c '{add_film}' & kith update shop")
    assert "has exited with status 0" in said and "was undone" in said and home.inside("cat /films/*").split() == ["old", "new"], said

    home.publish(3, "FAULT=rough")
    wait_for(lambda: "runs the new" in home.run(home.primary, "kith update shop --watch 65"), 120, "it is updated", every=3)
    assert home.page() == "version 3"


@case(hosts=2, agents=False, patient=True, seconds=600)
def services_that_share_a_tag_and_a_folder_are_updated_together_also_after_crashes(lab):
    home = Stack(lab, None)
    spec = json.loads(home.file(home.primary, "shop/compose.yaml").read_text())
    rough = "echo >>/rows/tries; [ $$(wc -l </rows/tries) -gt 3 ] || exit 1\n"
    spec["services"]["app"] = service(rough + PROGRAM, image=APP, ports=["8001:8001"], volumes=["data:/data", "./all/rows:/rows"])
    spec["services"]["worker"] = service(image=APP, volumes=["./all:/all:ro"])
    home.write("shop/compose.yaml", json.dumps(spec))
    home.run(home.primary, "cd shop; mkdir -p all/rows; kith protect --yes")
    home.wait_page(8001, "version 1", address=home.address)
    home.wait_copied()
    home.publish(2, "FAULT=crash")
    said = home.refused(home.primary, "kith update shop_app --timeout 20")
    assert "was undone" in said and home.page() == "version 1", said
    home.wait_copied()
    home.publish(3)
    home.run(home.primary, "kith update shop_app --watch 1")
    assert home.page() == "version 3" and home.run(home.primary, "kith exec -T shop_worker sh -c 'echo $VERSION'").strip() == "3"


@case(hosts=2, agents=False, disk_mb=4000, seconds=600)
def the_move_after_a_power_cut_finishes_the_update_of_a_stack(lab):
    home = Stack(lab)
    first, second = lab
    home.publish(2, "FAULT=late")
    home.inside("echo row >>/rows/log")
    home.wait_copied()
    command = second.spawn(second.binary, "--socket", second.kith_socket, "update", "shop", stdout=subprocess.DEVNULL)
    wait_for(lambda: [one for one in second.kith.get("/kith/v1/operations") if one["step"] == "watch"], 120, "it watches", every=0.1)
    home.cut_power(first)
    command.kill()
    home.primary = second
    wait_for(lambda: second.ready_nodes() == [second.name], 60, "the host is missed", every=0.5)
    second.cli("move", "--stack", "shop", second.name, "--yes", check=False, timeout=200)
    home.wait_update("its end")
    assert home.page() == "version 1" and home.inside("cat /rows/schema /rows/log").split()[:2] == ["1", "row"]


@case(hosts=2, agents=False, patient=True, images=("restic",), needs=(outside.programs,), seconds=900)
def sidecars_that_end_undo_no_update_and_a_mounted_file_comes_back(lab):
    home = Stack(lab, None)
    spec = json.loads(home.file(home.primary, "shop/compose.yaml").read_text())
    spec["services"]["app"]["volumes"].append("./schema:/rows/schema")
    for name, command in (("worker", "sleep 12"), ("crasher", "sleep 5; exit 1")):
        spec["services"][name] = {"image": BASE, "command": ["sh", "-c", command], "deploy": {"restart_policy": {"delay": "3s"}}}
    home.write("shop/compose.yaml", json.dumps(spec))
    home.run(home.primary, "cd shop; echo 0 >schema; kith deploy --detach")
    home.run(home.primary, f"kith snapshot setup --env-file {RestServer(lab).env_file()} --at @yearly --exclude '*.log'")
    home.wait_page(8001, "version 1", address=home.address)
    wait_for(lambda: "shop_crasher.1 keeps failing" in home.primary.cli("status", check=False).stdout, 90, "it is known to fail", every=1)
    home.publish(2)
    said = home.run(home.primary, "kith update shop --watch 30 --timeout 90")
    assert "shop_crasher is failing already" in said and home.page() == "version 2", said
    home.publish(3, "FAULT=late")
    said = home.refused(home.primary, "kith update shop --watch 60 --timeout 90")
    assert "was undone" in said and home.inside("cat /rows/schema; echo $VERSION").split() == ["2", "2"], said
