"""Images go from each engine and image store to each other one."""

import itertools
import os
from pathlib import Path

import unlike
import versions
from cases import case
from polling import wait_for
from published import Repository
from registry import AT, Registry


def engines(*names):
    return {"hosts": len(names), "traits": [unlike.Traits(engine=name) for name in names], "agents": False, "patient": True, "seconds": 600,
            "needs": (versions.buildx, *(lambda name=name: versions.engine(name) for name in names))}


def each_pair_exchanges_images(lab):
    """The registry is private and the services have no login, so only one host can give each image."""
    Registry(lab)
    plugins = Path(lab.dir, "docker-config/cli-plugins")
    plugins.mkdir()
    os.symlink(versions.buildx(), plugins / "docker-buildx")
    lab.each(lambda host: host.start_agent(images={"standby_mb": 0}, timeout=60))
    wait_for(lambda: all(len(host.workers()) == len(lab.names) for host in lab), 60, "the hosts have met")
    pages = {}
    for source, target in itertools.permutations(lab, 2):
        pulled, built = f"pulled-{source.name}-{target.name}", f"built-{source.name}-{target.name}"
        Repository(source, pulled).publish()
        source.docker("pull", f"{AT}/{pulled}:1")
        folder = Path(source.dir, built)
        folder.mkdir()
        (folder / "index.html").write_text(f"{built} ok")
        (folder / "Dockerfile").write_text(f"FROM {AT}/{pulled}:1\nCOPY index.html /www/\n")
        source.docker("buildx", "build", "-q", "-t", f"{AT}/{built}:1", str(folder), timeout=120)
        for name in (pulled, built):
            source.kith_docker("service", "create", "-d", "--name", name, "--constraint", f"node.hostname=={target.name}", f"{AT}/{name}:1")
            pages[name] = target
    for name, host in pages.items():
        container = wait_for(lambda: host.engine.containers(name), 120, f"{name} runs")[0]
        assert host.docker_exec(container["Id"], "cat", "/www/index.html", "/etc/architecture") == f"{name} okamd64"


@case(**engines("26", "28-containerd"))
def images_cross_between_the_two_stores(lab):
    each_pair_exchanges_images(lab)


@case(**engines("26", "28", "folder", "folder-containerd"))
def images_cross_between_the_packaged_engines_and_that_of_the_folder(lab):
    each_pair_exchanges_images(lab)
