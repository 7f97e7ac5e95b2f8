"""Real applications go from Docker Compose to kith, through a drill, a power cut and their upkeep, and back to Compose."""

import contextlib

import versions
from cases import case
from owner import DISK_MB, Owner
from polling import wait_for
from visitors import Miniflux, Outage, PowerDns, WordPress


@contextlib.contextmanager
def step(visitor, name):
    """The application may be away during a step, but never answers without its data. Afterwards it takes a new entry."""
    with Outage(visitor, every=1) as outage:
        yield
    assert not any(fault.startswith("missing") for fault in outage.faults), f"during {name}: {outage.faults}"
    visitor.store(name)


def wait_edition(visitor, number):
    wait_for(lambda: visitor.has_edition(f"edition-{number}"), 20, f"edition {number} of {visitor.configuration} is in use", every=0.5)


def reconfigure(owner, visitor, host, number):
    """The host must have the edition before, wherever that was written."""
    with step(visitor, f"edition-{number}"):
        owner.edit(host, visitor.configuration, f"edition-{number - 1}", f"edition-{number}")
        owner.run(host, "kith deploy")
        owner.run(host, f"kith restart {visitor.configured}")
    wait_edition(visitor, number)


def update_image(owner, visitor, host):
    """Only this host has the new image."""
    image = f"lab/{visitor.app}"
    host.docker("create", "--name", "next", f"{image}:1")
    host.docker("commit", "-c", "ENV RELEASE=second", "next", f"{image}:2")
    host.docker("rm", "-v", "next")
    with step(visitor, "update"):
        owner.edit(host, ".env", "VERSION=1", "VERSION=2")
        owner.run(host, "kith deploy")
    assert "RELEASE=second" in owner.run(owner.database_host(), f"kith exec {visitor.app} env")


def travel(owner):
    nas, nuc, _ = owner.lab
    visitor = owner.start_under_compose(nas)
    owner.install()
    with step(visitor, "protect"):
        owner.run(nas, f"kith protect --yes --address {owner.floating}")
        assert owner.state(nas)["protection"] == "protected", owner.state(nas)
    for host in (nas, nuc):
        assert not owner.changed_files(host), host.name

    visitor.address = owner.floating
    with step(visitor, "drill"):
        owner.run(nas, "kith drill")
    drill = owner.state(nas)["drill"]
    assert (drill["result"], drill["to"]) == ("passed", nuc.name) and owner.database_host() is nas, drill
    reconfigure(owner, visitor, nas, 2)

    owner.wait_protected(nuc)
    with step(visitor, "power-cut"):
        nas.power_off()
    wait_edition(visitor, 2)
    reconfigure(owner, visitor, nuc, 3)

    with step(visitor, "return"):
        owner.boot(nas)
        owner.wait_protected(nas)
    assert owner.database_host() is nuc
    reconfigure(owner, visitor, nas, 4)
    update_image(owner, visitor, nas)

    visitor.address = nas.address
    with step(visitor, "eject"):
        owner.run(nas, "kith eject --yes")
        assert not nas.services() and not nuc.engine.running()
        owner.run(nas, "docker compose --progress quiet up -d")
    wait_edition(visitor, 4)


def journey(lab, application):
    owner = Owner(lab, application)
    try:
        travel(owner)
    except BaseException:
        print("\n".join(owner.transcript))
        print("\n".join(f"{host.name}# kith status\n{host.cli('status', check=False).stdout}" for host in lab if host.init))
        raise


def bare_hosts(application):
    return case(agents=False, names=("nas", "nuc", "pi"), systemd=True, disk_mb=DISK_MB, seconds=900,
                needs=(versions.compose, application.build_images))


@bare_hosts(WordPress)
def wordpress_with_mariadb_redis_and_nginx(lab):
    journey(lab, WordPress)


@bare_hosts(PowerDns)
def powerdns_with_a_single_sqlite_file(lab):
    journey(lab, PowerDns)


@bare_hosts(Miniflux)
def miniflux_with_postgresql_and_a_migration(lab):
    journey(lab, Miniflux)
