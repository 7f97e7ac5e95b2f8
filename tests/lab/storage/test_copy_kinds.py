"""Standbys and moves of anonymous volumes and single files."""

import json
import time

from cases import case, wait_known
from copies import kept, metric, rows, wait_standby
from databases import Sqlite
from folders import mount_own_folder, own_folders, put
from host import Host
from lab import Lab, image_tar, wait_for
from lan import deploy

COPIES = {"io.kith.volume-copies": "2", "io.kith.volume-interval": "1s", "io.kith.failover": "eager", "io.kith.volume-delay": "5s"}
LABELS = tuple(f"--label={key}={value}" for key, value in COPIES.items())
ANONYMOUS = ("/data/rows", "/extra/rows")  # in a VOLUME of the image, and in a mount without a source


class Writer:
    """A service on one of two hosts, with the same lines in each of these files."""

    def __init__(self, lab: Lab, *files: str, name: str = "db") -> None:
        self.lab, self.files, self.name = lab, files, name
        self.lines: list[str] = []
        self.append("first")

    def hosts(self) -> list[Host]:
        """Its own, then the other."""
        wait_known(self.lab, self.name, 60)
        return sorted(self.lab, key=lambda host: not host.engine.running(self.name))

    def append(self, line: str, host: Host | None = None) -> None:
        """Also checks that the earlier lines are there."""
        on = host or self.hosts()[0]
        container, = wait_for(lambda: on.engine.containers(self.name), 90, f"{self.name} runs on {on.name}", every=0.3)
        self.lines.append(line)
        for file in self.files:
            found = on.docker_exec(container["Id"], "sh", "-c", f"echo {line} >> {file}; sync {file}; cat {file}")
            assert found.split() == self.lines, (file, found)

    def wait_survival(self, viewer: Host, word: str) -> None:
        def forecast() -> bool:
            service, = viewer.kith.get("/kith/v1/health")
            assert service["survival"] == word, service["survival_reason"]
            return True

        wait_for(forecast, 90, f"the forecast is {word}", every=0.5)

    def survives_a_power_cut(self) -> None:
        primary, standby = self.hosts()
        written = time.monotonic()
        self.wait_survival(standby, "yes")
        wait_for(lambda: time.monotonic() - (metric(standby, "kith_volume_copy_lag_seconds") or 1e9) > written, 30, "the standby has it")
        primary.power_off()
        self.append("promoted", standby)
        primary.power_on()
        mount_own_folder(primary)
        primary.start_agent()
        self.wait_survival(standby, "yes")

    def moves(self, *options: str) -> None:
        source, target = self.hosts()
        said = source.cli("move", *options, f"{self.name}.1", target.name, timeout=90, check=False)
        assert said.returncode == 0 and "not copied" not in said.stderr, said
        self.append("moved", target)


def import_image(lab: Lab) -> None:
    for host in lab:
        host.import_image(image_tar(), "db:1", changes=["VOLUME /data", 'CMD ["/lab/term"]'])


def create_db(lab: Lab, *arguments: str) -> None:
    lab["h1"].kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "db", *arguments)


def bind_file(lab: Lab, *options: str) -> str:
    path = f"{own_folders(lab)}/app.db"
    put(lab["h1"], path, "")
    create_db(lab, "--mount", f"type=bind,source={path},target=/app.db", *options, lab.image)
    return path


@case(hosts=2, seconds=300, disk_mb=500)
def anonymous_volumes_survive_a_power_cut_and_only_their_standbys_outlive_the_service(lab: Lab) -> None:
    import_image(lab)
    deploy(lab["h1"], "shop", {"db": {"image": "db:1", "volumes": ["/extra"], "restart": "always", "deploy": {"labels": COPIES}}})
    db = Writer(lab, *ANONYMOUS, name="shop_db")
    db.survives_a_power_cut()
    db.moves()
    db.moves()
    primary, standby = db.hosts()
    db.wait_survival(primary, "yes")
    names = [one["Name"] for one in primary.engine.get("/volumes")["Volumes"]]
    assert len(names) == 2 and all(wait_standby(primary, name) is standby for name in names)
    assert kept(primary) == [] and json.loads(primary.cli("volume", "ls", "--orphans", "--format", "json")) == []
    primary.kith_docker("stack", "rm", "shop")
    for name in names:
        wait_for(lambda: [row["node"] for row in rows(standby, name)] == [standby.name], 30, "only the standby is left", every=0.5)
        standby.cli("volume", "rm", name)


@case(hosts=2, seconds=180, patient=True)
def anonymous_volumes_move_there_and_back(lab: Lab) -> None:
    import_image(lab)
    create_db(lab, "--mount", "target=/extra", "db:1")
    db = Writer(lab, *ANONYMOUS)
    db.moves()
    db.moves()
    home, other = db.hosts()
    assert kept(home) == []
    for left in other.engine.get("/volumes")["Volumes"]:
        wait_for(lambda: home.cli("volume", "rm", "--node", other.name, left["Name"]), 20, "the old copy is removed", every=1)


@case(hosts=2, seconds=300, disk_mb=500)
def a_single_file_survives_a_power_cut(lab: Lab) -> None:
    bind_file(lab, *LABELS, "--label=io.kith.volume-binds=/app.db")
    db = Writer(lab, "/app.db")
    db.survives_a_power_cut()
    db.moves()
    db.moves()
    assert kept(lab["h1"]) == []


@case(hosts=2, seconds=180, patient=True)
def a_single_file_moves_there_and_back_when_named(lab: Lab) -> None:
    path = bind_file(lab)
    db = Writer(lab, "/app.db")
    for target in (lab["h2"], lab["h1"]):  # one lacks the file, and then the other has an outdated one
        said = target.cli("move", "db.1", target.name, timeout=60, check=False)
        assert said.returncode == 1 and f"--bind {path}" in said.stderr, said
        db.moves("--bind", "/app.db")
    assert kept(lab["h1"]) == []


@case(hosts=2, seconds=300, patient=True)
def a_short_interval_keeps_the_lag_of_a_steady_writer_far_below_a_second(lab: Lab) -> None:
    db, lags = Sqlite(lab, "volume-copies=2", "volume-interval=100ms", megabytes=2), []
    wait_standby(lab[0])
    with db.load():
        wait_for(lambda: lags.append(metric(db.host(), "kith_volume_copy_lag_seconds")) or len(lags) >= 10 and max(lags[-10:]) < 0.5, 60,
                 "the lag stays low", every=0.2)
