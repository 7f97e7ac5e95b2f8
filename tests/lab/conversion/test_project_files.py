"""A protected project's files are on each data host, and a standby has no trap for Compose."""

import json
import os
import re

import versions
from cases import case
from folders import mount_own_folder, own_folders, put
from lab import wait_for


class Project:
    def __init__(self, lab):
        self.lab, self.home = lab, f"{own_folders(lab)}/alice"
        self.folder = f"{self.home}/app"

    def create(self, host, services, files, **top):
        services = {name: ({} if "build" in more else {"image": self.lab.image}) | {"restart": "always"} | more
                    for name, more in services.items()}
        for name, text in {"compose.yaml": json.dumps({"services": services} | top, indent=1), **files}.items():
            put(host, f"{self.folder}/{name}", text)

    def run(self, host, script, fails=False):
        out = host.run("env", "-C", self.folder, f"KITH_SOCKET={host.kith_socket}", f"DOCKER_HOST=unix://{host.docker_socket}", "sh", "-c",
                       f'exec 2>&1; kith() {{ timeout 90 "$0" "$@"; }}; compose() {{ {versions.compose()} "$@"; }}; '
                       f'(set -e; {script}); echo "exit $?"',
                       os.path.abspath(host.binary), timeout=200)
        shown, _, status = out.rpartition("exit ")
        assert (int(status) != 0) == fails, f"{host.name}# {script}\n{out}"
        return shown.strip()

    def file(self, host, name=""):
        return host.path(f"{self.folder}/{name}")

    @staticmethod
    def inside(host, script):
        return host.cli("exec", "app_web.1", "sh", "-c", script).strip()

    @staticmethod
    def wait(host, protection, objection=None):
        def reached():
            state, = host.kith.get("/kith/v1/projects")
            assert state["protection"] == protection and (not objection or objection in [one["code"] for one in state["objections"]]), state
            return True
        wait_for(reached, 90, f"the project is {protection}", every=0.5)


@case(hosts=2, patient=True, seconds=400)
def an_edit_on_either_host_reaches_the_other_and_none_is_overwritten(lab):
    primary, standby = lab
    app = Project(lab)
    mounts = ["./data:/data", "./web.conf:/web.conf:ro", "./sites:/sites:ro", "./app.ini:/app.ini"]
    app.create(primary, {"web": {"build": ".", "volumes": mounts}},
               {"Dockerfile": f"FROM {lab.image}\nENV BUILT=yes", ".env": "PASSWORD=sesame\n",
                "web.conf": "one", "sites/a": "a", "app.ini": "x=1"})
    app.run(primary, "chown 1000:1001 .. .env; chmod 700 ..; chmod 600 .env")
    theirs = [f"{app.folder}/{name}" for name in ("compose.override.yaml", "web.conf")]
    for path in theirs:
        put(standby, path, "theirs")
    assert f"h2 has other content in {' and '.join(theirs)}" in app.run(primary, "kith protect --yes", fails=True)
    standby.run("rm", "-r", app.home)
    app.run(primary, "kith protect --yes")
    found = app.run(standby, "stat -c %u:%g:%a .. .env; cat .env sites/a").split()
    assert found == ["1000:1001:700", "1000:1001:600", "PASSWORD=sesame", "a"]

    task = primary.engine.containers("app_web")[0]["Id"]
    assert "the deployed image stays" in app.run(standby, "echo two > web.conf; mv sites/a sites/b; kith deploy")
    assert app.inside(primary, "cat /web.conf; ls /sites").split() == ["two", "b"]
    assert [one["Id"] for one in primary.engine.containers("app_web")] == [task]
    app.inside(primary, "printf x=2 > /app.ini")
    wait_for(lambda: app.file(standby, "app.ini").read_text() == "x=2", 30, "the container's change is published")

    app.run(standby, "echo draft > web.conf")
    app.wait(primary, "at_risk", "files_not_current")
    assert "not current on h2" in app.run(primary, "echo three > web.conf; kith deploy")
    assert "- 1: three\n    + 1: draft" in app.run(standby, "kith deploy", fails=True)
    app.run(standby, "echo merged > web.conf; kith deploy --force")
    assert app.inside(primary, "cat /web.conf") == "merged"
    app.wait(primary, "manual")

    app.run(standby, "echo A=1 >> .env")
    assert ".env was edited there" in app.run(primary, "echo A=2 >> .env; kith deploy")
    status = json.dumps(primary.kith.get("/kith/v1/status"))
    assert "not current on h2" in status and ".env" not in status
    app.run(standby, "rm .env")
    wait_for(lambda: "A=2" in app.run(standby, "cat .env"), 30, "the current version replaces the deleted edit")

    app.run(primary, "kith backup ../backup; rm .env; kith deploy")
    assert not app.file(standby, ".env").exists()
    app.run(primary, "kith restore --force ../backup")
    wait_for(lambda: all(app.file(host, ".env").exists() for host in lab), 30, "the backup's files are back")
    app.run(primary, "kith protect --off --yes")
    assert primary.kith.get("/secrets") == [] and app.run(standby, "cat web.conf") == "merged"
    assert "sesame" not in primary.log() + standby.log()


@case(hosts=2, patient=True, seconds=400)
def a_folder_that_is_closed_after_the_deploy_is_closed_on_the_standby(lab):
    primary, standby = lab
    app = Project(lab)
    app.create(primary, {"web": {"user": "4321", "volumes": ["./data:/data", "./web.conf:/web.conf:ro"]}},
               {".env": "PASSWORD=sesame\n", "web.conf": "one", "data/list": "films"})
    app.run(primary, "chown 1000:2345 ..; chmod -R a+rX ..; chmod a+rx ../..")
    put(standby, f"{app.home}/own", "its own")
    standby.run("chmod", "a+rX", os.path.dirname(app.home), app.home, f"{app.home}/own")
    app.run(primary, "kith protect --yes")

    def reads(user, group, name="app/.env"):
        return bool(standby.run("setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups",
                                "cat", f"{app.home}/{name}", check=False))

    assert reads(5678, 2345)
    app.run(primary, "chmod 705 ..")
    wait_for(lambda: not reads(5678, 2345), 90, "the group is kept out", every=1)
    assert reads(5678, 5678)
    app.run(primary, "chmod 700 ..")
    wait_for(lambda: not reads(5678, 5678), 90, "other users are kept out", every=1)
    assert not reads(5678, 5678, "app/compose.yaml")
    assert reads(1000, 1000) and reads(5678, 5678, "own")
    wait_for(lambda: "other users could read" not in json.dumps(primary.kith.get("/kith/v1/status")), 60, "nothing is exposed")
    app.run(primary, "kith move --yes --stack app h2")
    assert app.inside(standby, "cat /web.conf; echo; cat /data/list").split() == ["one", "films"]


@case(hosts=2, seconds=400)
def compose_cannot_start_on_a_standby_and_kith_can(lab):
    first, second = lab
    app = Project(lab)
    mounts = {"folder": "./data:/new", "file": "./app.db:/app.db", "volume": "store:/store"}
    app.create(first, {"web": {"volumes": [*mounts.values(), "./web.conf:/web.conf:ro"]}}
               | {name: {"volumes": [mount], "profiles": ["never"], "network_mode": "none"} for name, mount in mounts.items()},
               {"app.db": "", "web.conf": "one"}, volumes={"store": {}})
    app.run(first, "chmod 700 ..")
    put(second, f"{app.folder}/notes", "its own")
    refusal = app.run(first, "kith protect --yes", fails=True)
    assert app.run(second, "stat -c %a .; ls -A").split() == ["755", "notes"], "kith has changed a folder of the user's"
    app.run(second, re.search("`(chmod [^`]+)`", refusal)[1])
    app.run(first, "kith protect --yes")

    def check_standby(host, holder):
        for name in ("data", "app.db"):
            assert f"last on {holder.name}" in os.readlink(app.file(host, name))
        for name, path in {"folder": "app/data", "file": "app/app.db", "volume": "app_store/_data"}.items():
            assert path in app.run(host, f"compose up -d {name}", fails=True)
        rows = [row for row in host.cli("volume", "ls").splitlines() if row.split()[:2] == ["app_store", host.name]]
        assert len(rows) == 1 and "standby" in rows[0], rows

    check_standby(second, first)
    app.inside(first, "echo years | tee /new/f /app.db /store/f")
    app.run(first, "echo two > web.conf")
    first.cli("volume", "verify", "app_store", timeout=60)
    wait_for(lambda: app.run(second, "cat web.conf") == "two", 30)
    first.power_off()
    wait_for(lambda: second.nodes()["h1"] == "down", 60)
    app.run(second, "kith move --yes --stack app h2")
    assert app.inside(second, "cat /new/f /app.db /store/f /web.conf").split() == ["years"] * 3 + ["two"]
    app.run(second, "echo three > web.conf; kith deploy")

    first.power_on()
    mount_own_folder(first)
    first.start_agent()
    app.wait(second, "manual")
    assert app.run(first, "cat web.conf") == "three"
    check_standby(first, second)
    app.run(first, "compose --profile never rm -f folder file volume")
    app.run(second, "kith protect --off --yes")
    for name in (f"{app.folder}/data", "app_store"):
        wait_for(lambda: second.cli("volume", "rm", "--force", "--node", "h1", name), 30)
    assert not app.file(first, "data").is_symlink() and not first.docker("volume", "ls", "-q").strip()


@case(hosts=2, seconds=300)
def a_host_that_returns_before_its_docker_protects_nothing_until_its_files_are_current(lab):
    first, second = lab
    app = Project(lab)
    app.create(first, {"web": {"volumes": ["./data:/data", "./web.conf:/web.conf:ro"]}}, {"web.conf": "one"})
    app.run(first, "kith protect --yes")
    first.power_off()
    wait_for(lambda: second.nodes()["h1"] == "down", 60)
    app.run(second, "kith move --yes --stack app h2; echo two > web.conf; kith deploy")

    first.power_on(mount_own_folder)
    first.stop_docker()
    first.start_agent()
    wait_for(lambda: "Docker is down on h1" in second.cli("status", check=False).stdout, 60, "h1 is back without Docker", every=0.5)
    status = second.cli("status", check=False).stdout
    assert "1 service would not survive" in status and "may not be running" not in status, status
    tasks = second.kith.get("/tasks")
    assert [task["DesiredState"] for task in tasks].count("running") == 1, tasks

    first.start_docker()
    app.wait(second, "manual")
    assert app.file(first, "web.conf").read_text() == "two\n"
    app.run(first, "echo three > web.conf; kith deploy")
    assert app.inside(second, "cat /web.conf") == "three"


@case(hosts=2, patient=True, seconds=300)
def a_project_folder_can_be_data_and_excluded_data_loses_its_marker(lab):
    first, second = lab
    app = Project(lab)
    app.create(first, {"web": {"volumes": [".:/app", "./web.conf:/web.conf:ro", "../cache:/cache", "tmp:/tmp"]}}, {"web.conf": "one"},
               volumes={"tmp": {}})
    second.run("sh", "-c", f"mkdir -p {app.folder} && mount --bind {app.folder} {app.folder}")
    assert app.run(first, "kith protect --yes", fails=True).count("is a mount point") == 1
    second.run("umount", app.folder)
    app.run(first, "kith protect --yes; echo two > web.conf")
    assert "last on h1" in os.readlink(app.file(second))
    app.run(first, "kith protect --yes --exclude ../cache --exclude tmp; kith move --stack app h2")
    app.run(second, "kith deploy")
    assert app.inside(second, "cat /web.conf") == "two"
    wait_for(lambda: "last on h2" in os.readlink(app.file(first)), 60)


@case(hosts=2, patient=True, seconds=300)
def configuration_that_is_saved_at_a_stop_moves_with_the_project(lab):
    first, second = lab
    app = Project(lab)
    script = "cat /app.yml > /tmp/read; trap 'echo saved >> /app.yml; exit' TERM; sleep 1000 & wait"
    app.create(first, {"web": {"command": ["sh", "-c", script], "volumes": ["./app.db:/app.db", "./app.yml:/app.yml"]}},
               {"app.db": "", "app.yml": "new\n"})
    app.run(first, "kith protect --yes; kith move --stack app h2")
    assert app.inside(second, "cat /tmp/read").split() == ["new", "saved"]
    app.wait(second, "manual")
    app.file(second, "app.db").write_bytes(b"SQLite format 3\0\x10\0\2\2")
    wait_for(lambda: "in WAL mode" in second.cli("status"), 60, "a database that appears later is reported", every=0.5)
    app.wait(second, "at_risk", "copier_trouble")
    assert app.run(first, "kith eject --yes > /dev/null; cat app.yml").split()[-3:] == ["new", "saved", "saved"]
