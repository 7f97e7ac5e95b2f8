"""A protected host's images arrive whole on a standby with any engine, and in snapshots. One that does not affects only its project."""

import re
from pathlib import Path

import outside
import release
import unlike
import versions
from cases import case
from home_projects import HOME, store, wait_running
from homelab import Homelab, service, starts
from owner import wait_protected
from polling import wait_for
from published import Repository
from registry import AT, Registry
from snapshot_commands import listed, snapshot

PORTS = {"wiki": 8001, "films": 8002, "vault": 8003, "blog": 8004}


def engines(primary, standby, *needs):
    return HOME | {"traits": [unlike.Traits(engine=name) for name in (primary, standby)], "images": ("restic",),
                   "needs": (versions.compose, versions.buildx, outside.programs, *needs,
                             *(lambda name=name: versions.engine(name) for name in (primary, standby)))}


def up(home, name, **keys):
    port = PORTS[name]
    home.up(name, {"app": service(f"httpd -p {port} -h /data", ports=[f"{port}:{port}"],
                                  volumes=["./data:/data"], **keys)})


def wiki_and_films(lab, public):
    """Both have the same base, which another builder has compressed for films. The containerd store then keeps only its unpacked form."""
    home, registry = Homelab(lab), Registry(lab, public)
    settings = Path(home.primary.dir, "home/.docker")
    (settings / "cli-plugins/docker-buildx").symlink_to(versions.buildx())
    (settings / "config.json").symlink_to(Path(lab.dir, "docker-config/config.json"))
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


def follow_the_fix(home, said):
    home.run(home.primary, re.search("`(echo FROM [^`]+)`", " ".join(said.split()))[1])


@case(**engines("28-containerd", "26"))
def a_private_image_that_docker_exports_in_part_is_named_with_its_fix(lab):
    home, _ = wiki_and_films(lab, public=False)
    nas = home.primary
    home.refused(nas, f"kith protect --all --yes --timeout 1 --address {home.floating}")
    wait_protected(nas, "wiki")
    wait_for(lambda: f"image {AT}/films:1 of films" in " ".join(home.run(nas, "kith status").split()), 90, "status names it", every=1)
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


@case(**engines("28-containerd", "28-containerd", release.last_binary))
def the_index_that_the_last_release_took_for_an_image_stops_only_its_project(lab):
    for host in lab:
        host.binary = release.last_binary()
    home, registry = wiki_and_films(lab, public=False)
    nas, nuc = home.primary, home.standby
    assert "2 projects are protected" in home.protect()
    server = set_up_snapshots(home)
    snapshot(nas, "create")
    (old,) = [one["id"] for one in listed(nas) if one["has"]]

    nuc.stop_agent()
    home.cut_power(nas)
    for host in lab:
        host.binary = None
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
    said = home.refused(home.primary, f"kith snapshot restore --env-file {server.env_file()} --yes host-h1 {old}")
    assert f"only a part of image {AT}/films:1" in said, said
    home.run(home.primary, "kith snapshot restore --all --yes")
    wait_running(home.primary, "wiki", "films")
