"""A protected host's images arrive whole on a standby with any engine, and in snapshots. One that does not affects only its project."""

import re
from pathlib import Path

import outside
import release
import unlike
import versions
from cases import case
from home_projects import HOME, store, wait_fates, wait_running
from homelab import UNIT, Homelab, service, starts
from owner import wait_protected
from polling import wait_for
from published import Repository
from registry import AT, Registry
from snapshot_commands import snapshot

PORTS = {"wiki": 8001, "films": 8002, "vault": 8003, "blog": 8004}
TWO = {"hosts": 2, "witness": False, "patient": True}


def engines(primary, standby, *needs):
    return HOME | {"traits": [unlike.Traits(engine=name) for name in (primary, standby)], "images": ("restic",),
                   "needs": (versions.compose, versions.buildx, outside.programs, *needs,
                             *(lambda name=name: versions.engine(name) for name in (primary, standby)))}


def up(home, name, host=None, **keys):
    port = PORTS[name]
    home.up(name, {"app": service(f"httpd -p {port} -h /data", ports=[f"{port}:{port}"],
                                  volumes=["./data:/data"], **keys)}, host)


def log_in(host):
    settings = Path(host.dir, "home/.docker")
    (settings / "cli-plugins/docker-buildx").symlink_to(versions.buildx())
    (settings / "config.json").symlink_to(Path(host.lab.dir, "docker-config/config.json"))


def wiki_and_films(lab, public):
    """Both have the same base, which another builder has compressed for films. The containerd store then keeps only its unpacked form."""
    home, registry = Homelab(lab), Registry(lab, public)
    log_in(home.primary)
    for name, level in (("wiki", 6), ("films", 1)):
        Repository(home.primary, name).publish(level)
        up(home, name, image=f"{AT}/{name}:1")
    assert (len(saved(home.primary, "films")) < len(saved(home.primary, "wiki")) / 10) == home.primary.daemon.containerd_store
    return home, registry


def saved(host, name):
    return host.engine.raw("GET", f"/images/get?names={host.engine.get(f'/images/{AT}/{name}:1/json')['Id']}")[1]


def set_up_snapshots(home):
    server = outside.RestServer(home.lab)
    home.run(home.primary, f"kith snapshot setup --env-file {server.env_file()} --at @yearly")
    return server


def fails_over_returns_and_restores(lab):
    home, registry = wiki_and_films(lab, public=True)
    nas, nuc = home.primary, home.standby
    vault = f"{AT}/vault:1@{Repository(nas, 'vault').publish()}"
    up(home, "vault", image=vault)
    home.write("blog/Dockerfile", f"FROM {AT}/wiki:1\nRUN echo blog ok > /www/index.html\n")
    home.run(nas, "docker buildx build -q --network none -t blog:1 blog")
    up(home, "blog", image="blog:1")

    def serves(host, text):
        wait_running(host, *PORTS)
        for name, port in PORTS.items():
            home.wait_page(port, text, address=host.address)
            assert host.docker_exec(f"{name}-app-1", "cat", "/www/index.html").strip() == f"{name} ok"
        assert host.engine.get("/containers/vault-app-1/json")["Config"]["Image"] == vault

    def write(host, text):
        for name in PORTS:
            store(host, name, text)
        home.wait_protected(host, *PORTS)

    assert "4 projects are protected" in home.protect()
    server = set_up_snapshots(home)
    write(nas, "at home")
    home.cut_power(nas)
    serves(nuc, "at home")
    before = starts(nuc)
    for name in PORTS:
        home.compose(name, "up -d", nuc)
    assert starts(nuc) == before, (starts(nuc), before)

    home.boot(nas)
    registry.serve(nas)
    write(nuc, "on the standby")
    home.run(nuc, "kith move --all h1")
    serves(nas, "on the standby")
    home.wait_protected(nas, *PORTS)
    snapshot(nas, "create")

    for host in lab.replace(*lab):
        registry.serve(host)
    home = Homelab(lab)
    home.run(home.standby, f"kith snapshot restore --all --yes --env-file {server.env_file()} --host h1=h2")
    serves(home.standby, "on the standby")


@case(**engines("28-containerd", "26"))
def a_host_with_the_containerd_store_fails_over_to_an_older_engine(lab):
    fails_over_returns_and_restores(lab)


@case(**engines("folder-containerd", "26"))
def the_folders_engine_with_the_containerd_store_fails_over_to_an_older_one(lab):
    fails_over_returns_and_restores(lab)


@case(**engines("folder", "folder-containerd"))
def the_folders_engine_fails_over_to_its_other_store(lab):
    fails_over_returns_and_restores(lab)


@case(**engines("28", "folder-containerd"))
def a_packaged_engine_fails_over_to_that_of_the_folder(lab):
    fails_over_returns_and_restores(lab)


def follow_the_fix(home, said, host=None, start="echo FROM"):
    home.run(host or home.primary, re.search(f"`({start} [^`]+)`", " ".join(said.split()))[1])


def wait_status(home, host, *words):
    def shown():
        said = " ".join(home.run(host, "kith status").split())
        assert all(word in said for word in words), said
        return said

    return wait_for(shown, 150, f"status has {words}", every=2)


@case(**engines("28-containerd", "26"))
def a_private_image_that_docker_exports_in_part_is_named_with_its_fix(lab):
    home, _ = wiki_and_films(lab, public=False)
    nas = home.primary
    Repository(nas, "vault").publish()
    up(home, "vault", image=f"{AT}/vault:1", platform="linux/arm64")
    plan = home.run(nas, "kith protect --all --dry-run")
    assert f"cannot export: {AT}/films:1 (`echo FROM" in plan and f"{AT}/vault:1 (" in plan and f"{AT}/wiki:1" not in plan, plan
    follow_the_fix(home, plan, start="docker pull")
    assert len(saved(nas, "vault")) > len(saved(nas, "wiki"))
    assert f"{AT}/vault:1" not in home.run(nas, "kith protect --all --dry-run")
    home.compose("vault", "down")

    home.refused(nas, f"kith protect --all --yes --timeout 1 --address {home.floating}")
    wait_protected(nas, "wiki")
    wait_status(home, nas, f"image {AT}/films:1 of films")
    assert home.projects(nas)["films"]["protection"] != "protected"

    set_up_snapshots(home)
    said = snapshot(nas, "create", status=1)
    assert f"image {AT}/films:1: Docker on h1 has not kept" in said and f"{AT}/wiki:1" not in said, said
    store(nas, "wiki", "later")
    home.run(nas, "kith snapshot restore wiki --yes")
    home.wait_page(PORTS["wiki"], "wiki ok")

    follow_the_fix(home, home.run(nas, "kith status"))
    wait_protected(nas, "films")
    snapshot(nas, "create")


def protect_whole_images(lab, options=""):
    """A later pull of films:1 gives only a part of that image."""
    home = Homelab(lab)
    Registry(lab)
    for name, level in (("wiki", 6), ("films", 1)):
        Repository(home.primary, name).publish(level)
    for host in lab:
        log_in(host)
    up(home, "wiki", image=f"{AT}/wiki:1")
    up(home, "films")
    home.protect(options)
    return home


@case(**engines("28-containerd", "28-containerd") | TWO)
def a_move_leaves_only_the_project_whose_image_does_not_arrive(lab):
    home = protect_whole_images(lab)
    nas, nuc = lab
    up(home, "films", image=f"{AT}/films:1")
    for name in ("wiki", "films"):
        store(nas, name, "after the update")

    said = home.run(nas, "timeout 200 kith move --all --yes h2")
    assert re.search(f"films stays on h1 and does not run.*image {AT}/films:1(.|\n)*Moving", said), said
    wait_running(nuc, "wiki")
    wait_running(nas)
    home.wait_page(PORTS["wiki"], "after the update")
    wait_fates(home, nuc, wiki="protected", films="left")

    home.run(nuc, "kith move --all h1")
    home.wait_page(PORTS["films"], "after the update")
    assert nas.docker_exec("films-app-1", "cat", "/www/index.html").strip() == "films ok"
    wait_for(lambda: nas.kith.get("/kith/v1/move/preview", slot=f"{UNIT}_containers.1", to="h2")["unfit"] == ["films"],
             120, "the standby refuses films", every=1)
    before = starts(nas)
    said = home.refused(nas, "kith move --all h2")
    assert f"image {AT}/films:1" in said and "Add --yes" in said and starts(nas) == before, said

    nuc.stop_docker()
    nuc.stop_agent()
    nuc.start_agent(timeout=60)
    wait_for(lambda: (home.projects(nas)["wiki"]["lag_ms"] or 0) > 20_000, 90, "the primary has tried for a while", every=2)
    assert "TCP port" not in wait_status(home, nas, "Docker is down on h2")


@case(**engines("28-containerd", "28-containerd") | TWO)
def the_way_home_waits_for_an_image_and_names_its_fix(lab):
    home = protect_whole_images(lab, "--return-after 5s")
    nas, nuc = lab
    nas.kith_docker("node", "update", "--availability=drain", "h1")
    wait_running(nuc, "wiki", "films")
    wait_fates(home, nuc, wiki="protected", films="protected")
    up(home, "films", nuc, image=f"{AT}/films:1")
    store(nuc, "films", "after the update")
    before = starts(nuc)
    nas.kith_docker("node", "update", "--availability=active", "h1")

    said = wait_status(home, nas, "They cannot return, because films cannot follow", f"h1 cannot fetch image {AT}/films:1")
    assert "films stays on h2" in home.refused(nas, "kith move --all h1")
    lag = home.projects(nuc)["films"]["lag_ms"]
    wait_for(lambda: home.projects(nuc)["films"]["lag_ms"] > lag + 10_000, 60, "the return is overdue", every=2)
    assert starts(nuc) == before

    follow_the_fix(home, said, nuc)
    wait_running(nas, "wiki", "films")
    home.wait_page(PORTS["films"], "after the update")


@case(**engines("28-containerd", "28-containerd", release.fifth_binary) | TWO)
def a_partial_image_in_a_snapshot_keeps_only_its_project_down(lab):
    for host in lab:
        host.binary = release.binary("0.5.0")
    home, registry = wiki_and_films(lab, public=False)
    home.protect()
    server = set_up_snapshots(home)
    store(home.primary, "films", "in the snapshot")
    snapshot(home.primary, "create")

    for host in lab:
        host.binary = None
    lab.replace(*lab)
    home = Homelab(lab)
    nas, partial = home.primary, f"only a part of image {AT}/films:1"
    said = home.refused(nas, f"kith snapshot restore --all --yes --env-file {server.env_file()}")
    assert partial in said and "only partly restored" in said and "Run the command again" not in said, said
    home.wait_page(PORTS["wiki"], "wiki ok")
    assert home.file(nas, "films/data/index.html").read_text() == "in the snapshot"
    assert partial in snapshot(nas, "verify", status=1)

    # A host that runs is not stopped for a snapshot that lacks an image, unless its owner says so.
    store(nas, "wiki", "later")
    before = starts(nas)
    assert partial in home.refused(nas, "kith snapshot restore host-h1 --yes") and starts(nas) == before
    assert "lacks the image" in home.refused(nas, "kith snapshot restore host-h1 --yes --ignore-missing-images")
    home.wait_page(PORTS["wiki"], "wiki ok")

    registry.serve(nas)
    log_in(nas)
    Repository(nas, "films")
    follow_the_fix(home, said, start="docker pull")
    home.wait_page(PORTS["films"], "in the snapshot")


@case(**engines("28-containerd", "28-containerd", release.fifth_binary))
def the_index_that_the_fifth_release_took_for_an_image_stops_only_its_project(lab):
    for host in lab:
        host.binary = release.fifth_binary()
    home, registry = wiki_and_films(lab, public=False)
    nas, nuc = home.primary, home.standby
    assert "2 projects are protected" in home.protect()
    server = set_up_snapshots(home)
    snapshot(nas, "create")

    nuc.stop_agent()
    home.cut_power(nas)
    lab["h3"].stop_agent()
    for host in lab:
        host.binary = None
    lab["h3"].start_agent(timeout=60)
    nuc.start_agent(timeout=60)
    home.wait_page(PORTS["wiki"], "wiki ok", 180)
    wait_for(lambda: f"{AT}/films:1" in home.run(nuc, "kith status"), 60, "status names the image", every=1)

    home.boot(nas)
    registry.serve(nas)
    wait_protected(nuc, "wiki")
    home.run(nuc, "kith move --all h1")
    wait_running(nas, "wiki", "films")
    follow_the_fix(home, wait_for(lambda: snapshot(nas, "create", status=1), 60, "the old archive no longer counts"))
    home.wait_protected(nas, "wiki", "films")
    snapshot(nas, "create")

    lab.replace(*lab)
    home = Homelab(lab)
    home.run(home.primary, f"kith snapshot restore --all --yes --env-file {server.env_file()}")
    wait_running(home.primary, "wiki", "films")
