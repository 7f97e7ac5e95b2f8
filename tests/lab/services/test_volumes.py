"""Anonymous volumes belong to the slot: a task that is replaced on the same host keeps its data."""

import json
import os
import shutil

import release
from cases import case, wait_known
from lab import image_tar, wait_for

PATHS = ("/data", "/extra")  # a VOLUME of the image, and a mount without a source


def volumes(host):
    return {volume["Name"] for volume in host.engine.get("/volumes")["Volumes"] or []}


class Database:
    """The service db, with a file in each of its anonymous volumes."""

    def __init__(self, host):
        self.host = host
        self.container = None
        host.import_image(image_tar(), "db:1", changes=["VOLUME /data", 'CMD ["/lab/term"]'])
        host.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "db", "--mount", "type=volume,target=/extra",
                         "--update-order", "start-first", "--update-monitor", "100ms", "db:1")
        self.await_replacement()
        host.docker("exec", self.container, "sh", "-c", f"for path in {' '.join(PATHS)}; do echo $path > $path/rows; sync $path/rows; done")

    def await_replacement(self):
        def replaced():
            running = [one["Id"] for one in self.host.engine.containers("db")]
            return running != [self.container] and running

        self.container, *others = wait_for(replaced, 60, "a new container of db")
        assert not others, "two containers write to one volume"
        wait_known(self.host.lab, "db", 30)

    def await_no_container(self):
        wait_for(lambda: not self.host.engine.containers("db", running=False), 60, "db has no container")

    def check_replacement(self, expected=PATHS):
        self.await_replacement()
        found = self.host.docker("exec", self.container, "cat", *(f"{path}/rows" for path in PATHS), check=False)
        assert tuple(found.stdout.split()) == expected, found

    def update(self, *options):
        self.host.kith_docker("service", "update", "-d", "--no-resolve-image", *options, "db")

    def restart_without_container(self):
        """Neither a container nor the agent's memory shows which volumes the slot had."""
        self.update("--replicas", "0")
        self.await_no_container()
        self.host.kill_agent()
        self.host.start_agent()
        self.update("--replicas", "1")
        self.check_replacement()

    def check_removal(self, left=()):
        self.host.kith_docker("service", "rm", "db")
        wait_for(lambda: volumes(self.host) == set(left), 60, "the volumes are removed with the service")


@case(hosts=1, seconds=240, disk_mb=500)
def data_survives_a_crash_an_update_a_rollback_and_a_power_cut(lab):
    host = lab["h1"]
    db = Database(host)
    host.docker("kill", db.container)
    db.check_replacement()
    db.update("--image", lab.image)  # it has no VOLUME
    db.check_replacement(("/extra",))
    host.kith_docker("service", "rollback", "-d", "db")
    db.check_replacement()
    host.power_off()
    host.power_on()
    host.start_agent()
    db.check_replacement()
    assert len(volumes(host)) == len(PATHS)
    db.check_removal()


@case(hosts=1, seconds=240)
def a_slot_keeps_its_data_until_it_is_scaled_away(lab):
    host = lab["h1"]
    db = Database(host)
    first = volumes(host)
    db.restart_without_container()
    db.update("--replicas", "2")
    lab.wait_running("db", 2, 60)
    assert len(volumes(host)) == 2 * len(PATHS)
    db.update("--replicas", "1")
    wait_for(lambda: volumes(host) == first, 60, "only the volumes of slot 2 are removed")


@case(hosts=1, seconds=240)
def a_lost_database_leaves_the_volumes_for_a_prune(lab):
    host = lab["h1"]
    db = Database(host)
    kept = volumes(host)
    host.kill_agent()
    shutil.rmtree(host.data_dir)
    host.start_agent()
    db.await_no_container()
    Database(host).check_removal(left=kept)
    host.docker("volume", "prune", "-f")
    assert not volumes(host)


@case(hosts=1, agents=False, seconds=240, needs=(release.binary,))
def volumes_created_by_the_first_release_are_reused(lab):
    host = lab["h1"]
    host.binary = release.binary()
    host.start_agent()
    db = Database(host)
    host.power_off()
    host.binary = None
    host.power_on()
    host.start_agent()
    db.check_replacement()
    host.docker("volume", "prune", "-f")
    db.restart_without_container()
    db.check_removal()


@case(hosts=2, patient=True)
def a_renamed_service_starts_after_the_old_one_has_stopped(lab):
    first, second = lab
    script = 'echo start $0 >> /data/log; trap "sleep 3; echo stop $0 >> /data/log; exit" TERM; sleep 600 & wait'

    def deploy(name, *options):
        service = {"image": lab.image, "restart": "always", "volumes": ["data:/data"], "command": ["sh", "-c", script.replace("$0", name)],
                   "deploy": {"placement": {"constraints": ["node.hostname==h2"]}}}
        path = os.path.join(lab.dir, "shop.yaml")
        with open(path, "w") as file:
            json.dump({"services": {name: service}, "volumes": {"data": {}}}, file)
        return first.cli("deploy", "-f", path, *options, "shop", timeout=90, check=False)

    assert deploy("old").returncode == 0
    said = deploy("new", "--dry-run")
    assert "service shop_old is not in the file, and keeps writing to shop_data" in said.stderr, said
    said = deploy("new", "--prune")
    assert said.returncode == 0, said
    assert second.cli("exec", "shop_new.1", "cat", "/data/log").splitlines() == ["start old", "stop old", "start new"]


@case(hosts=2, patient=True, seconds=300)
def anonymous_volumes_stay_behind_only_for_a_move_without_copy(lab):
    lab["h1"].kith_docker("service", "create", "-d", "--name", "db", "--mount", "dst=/data", lab.image)
    wait_known(lab, "db", 30)
    home, other = sorted(lab, key=lambda host: not host.engine.running("db"))
    home.cli("exec", "db.1", "sh", "-c", "echo rows > /data/f")
    said = home.cli("move", "--yes", "--no-copy", "db.1", other.name, timeout=60, check=False)
    assert said.returncode == 0 and f"its anonymous volumes stay on {home.name}" in said.stderr, said
    wait_known(lab, "db", 30)
    home.cli("move", "--yes", "--no-copy", "db.1", home.name, timeout=60)
    assert home.cli("exec", "db.1", "cat", "/data/f").strip() == "rows"

    wait_for(lambda: not other.engine.containers("db", running=False), 60, "the other task is gone")
    assert other.cli("volume", "ls", "--orphans", "--format", "json").strip() == "[]"
    home.cli("leave", "--shutdown", timeout=80)
    home.stop_docker()
    home.power_off()
    wait_for(lambda: len(other.ready_nodes()) == 1, 60, "its host counts as down")
    assert f"waits for {home.name}, which has its anonymous volumes" in other.cli("explain", "db.1")
    refused = other.cli("move", "db.1", other.name, check=False)
    assert refused.returncode == 1 and "--no-copy" in refused.stderr, refused
    home.power_on()
    home.start_agent(timeout=60)
    wait_known(lab, "db", 90)
    assert home.engine.running("db") and not other.engine.containers("db", running=False)

    home.cli("exec", "db.1", "sh", "-c", "echo more >> /data/f")
    other.kith_docker("node", "update", "--availability", "drain", home.name)
    wait_for(lambda: other.engine.running("db"), 90, "the drain has moved it")
    wait_known(lab, "db", 30)
    assert other.cli("exec", "db.1", "cat", "/data/f").split() == ["rows", "more"]


@case(hosts=3, patient=True, seconds=300)
def a_leave_fails_if_an_anonymous_volume_stays_behind(lab):
    h1, h2, h3 = lab
    h1.kith_docker("node", "update", "--availability", "pause", "h2")
    h1.kith_docker("service", "create", "-d", "--name", "db", "--mount", "dst=/data", "--constraint", "node.hostname!=h3", lab.image)
    wait_known(lab, "db", 30)
    h1.cli("exec", "db.1", "sh", "-c", "echo rows > /data/f")
    h1.kith_docker("node", "update", "--availability", "active", "h2")
    h1.cli("leave", timeout=90)
    wait_for(lambda: h2.cli("exec", "db.1", "cat", "/data/f").strip() == "rows", 60, "the volume has moved")
    wait_known([h2, h3], "db", 30)
    left = h2.cli("leave", timeout=90, check=False)
    assert left.returncode == 1 and "the anonymous volumes of db.1 have not moved" in left.stderr, left


@case(hosts=2, seconds=300)
def a_power_cut_moves_only_a_replica_that_has_not_written_to_its_anonymous_volume(lab):
    home, other = lab
    home.kith_docker("node", "update", "--availability", "pause", other.name)
    for name, target in (("db", "/data"), ("idle", "/lab")):  # Docker fills the second volume from the image
        home.kith_docker("service", "create", "-d", "--name", name, "--mount", f"dst={target}", lab.image)
        wait_known(lab, name, 30)
    home.kith_docker("node", "update", "--availability", "active", other.name)
    home.cli("exec", "db.1", "sh", "-c", "echo rows > /data/f; sync /data/f")

    def survival():
        return {one["name"]: one["survival"] for one in other.kith.get("/kith/v1/health")}

    wait_for(lambda: survival() == {"db": "no", "idle": "loses_data"}, 30, "the other host knows of the write", every=0.5)
    home.power_off()
    wait_for(lambda: other.engine.running("idle"), 60, "the idle one fails over", every=0.5)
    assert f"waits for {home.name}, which has its anonymous volumes" in other.cli("status", check=False).stdout
    home.power_on()
    home.start_agent(timeout=60)
    wait_known(lab, "db", 90)
    assert home.cli("exec", "db.1", "cat", "/data/f").strip() == "rows" and not other.engine.containers("db", running=False)

    home.power_off()
    wait_for(lambda: other.nodes()[home.name] == "down", 60, "it is down", every=0.5)
    other.cli("node", "rm", "--force", home.name)
    wait_for(lambda: f"waits for its home {home.name}: no longer" in other.cli("status", check=False).stdout, 30, "its name", every=0.5)
