"""The gate on hosts other than Debian's: a linked folder, OpenRC's PATH, a snap, and mounts that a boot may lack."""

import dataclasses
import os

import suggestions
import versions
from bare_host import HOME, link_socket, provide_binary, strip
from cases import case
from homelab import GATE, Homelab, running, service, site, starts
from openrc_host import openrc
from polling import wait_for

PLAN = "kith protect --all --dry-run"
PATH_FILE = "/etc/rc.conf.d/kith.conf"


def restart_docker_with(host, **settings):
    class Changed(versions.Daemon):
        def environment(self):
            return super().environment() | settings

    host.daemon = Changed(*dataclasses.astuple(host.daemon))
    host.restart_docker()


def plan(home):
    return suggestions.attempt(home.primary, PLAN).output


def wait_plan(home, words):
    return wait_for(lambda: words in (said := plan(home)) and said, 60, f"the plan says '{words}'", every=1)


def wait_plan_passes(home):
    wait_for(lambda: suggestions.run(home.primary, PLAN), 60, "the plan passes", every=1)


def install_at_terminal(host, answer):
    user, terminal = os.openpty()
    with open(user, "r+b", buffering=0) as screen, open(terminal, "r+b", buffering=0):
        screen.write(f"{answer}\n".encode())
        status = host.spawn("/usr/local/bin/kith", "install", "--no-context", stdin=terminal, stdout=terminal, stderr=terminal).wait(150)
        os.write(terminal, b"END")
        said = b""
        while not said.endswith(b"END"):
            said += screen.read(4096)
    assert status == 0 and b"Restart Docker now?" in said, said
    return said.decode()


def refuses_on(home, host, container):
    """It has no mounts, because a standby's marker would stop it too."""
    said = home.refused(host, f"docker start {container}")
    assert "OCI runtime create failed: kith:" in said and container not in running(host), said


@case(hosts=2, agents=False, needs=(versions.compose,), patient=True, seconds=400)
def a_gate_that_docker_bypasses_or_a_boot_may_lack_is_refused_on_either_host(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    for host in (nas, nuc):
        host.run("mount", "-t", "tmpfs", "none", "/usr/local/sbin")
        assert f"On {host.name}, /usr/local/sbin is in RAM" in home.refused(nas, "kith protect --all --yes")
        host.run("umount", "/usr/local/sbin")
    fstab = nuc.path("/etc/fstab")
    early = fstab.read_text()
    fstab.write_text(early.replace(" bind", " bind,nofail"))
    assert "On h2, Docker does not wait for the mount /usr/local/sbin" in home.refused(nas, "kith protect --all --yes")
    fstab.write_text(early)

    usual, late = nuc.daemon, f"{nuc.daemon.program.parent}:/usr/sbin:/usr/bin:/usr/local/sbin"
    restart_docker_with(nuc, PATH=late)
    wait_plan(home, "On h2, Docker would bypass")
    restart_docker_with(nuc, PATH=late, SNAP_NAME="docker")
    wait_plan(home, "It is a snap")
    assert not nas.services() and not nas.path(GATE).exists() and not nuc.path(GATE).exists()
    nuc.daemon = usual
    nuc.restart_docker()
    wait_plan_passes(home)
    home.protect()

    def faults():
        return str(nas.kith.get("/kith/v1/faults"))

    fstab.write_text("")
    wait_for(lambda: "On h2, Docker does not wait" in faults(), 90, "status reports a mount that has become late", every=1)
    fstab.write_text(early)
    wait_for(lambda: "Docker does not wait" not in faults(), 90, "the fault ends", every=1)


@case(hosts=2, agents=False, systemd=("h1",), openrc=("h2",), needs=(openrc, versions.compose), patient=True, disk_mb=4000, seconds=600)
def the_gate_holds_behind_a_link_and_under_openrc_and_leaves_nothing(lab):
    fedora, alpine = lab
    strip(fedora)
    provide_binary(alpine)
    home = Homelab(lab, agents=False)
    home.run(fedora, "rmdir /usr/local/sbin; ln -s bin /usr/local/sbin")
    restart_docker_with(fedora, PATH=f"/usr/local/bin:{fedora.daemon.program.parent}:/usr/sbin:/usr/bin")
    home.run(alpine, "rmdir /usr/local/sbin; ! test -e /etc/rc.conf.d")
    alpine.make_docker_a_service()
    alpine.docker("run", "-d", "--name=own", "--restart=always", "--network=none", lab.image)
    before = starts(alpine)

    home.run(fedora, f"{HOME}/kith install")
    said = home.run(alpine, f"{HOME}/kith install --join -", home.run(fedora, "kith invite 2>/dev/null"))
    assert "takes one restart of Docker" in said and "`rc-service docker restart`" in said, said
    home.up("wiki", {"app": site(8001), "job": service(container_name="job")})
    said = wait_plan(home, "On h2, Docker would bypass")
    assert "`rc-service docker restart`" in said and "On h1" not in said, said
    assert "was not restarted" in install_at_terminal(alpine, "n")
    assert starts(alpine) == before, (starts(alpine), before)
    assert "Docker was restarted" in install_at_terminal(alpine, "y")
    wait_plan_passes(home)
    assert running(alpine) == {"own"}
    assert "restart of Docker" not in home.run(alpine, "kith install")

    home.protect("--stay")
    home.run(fedora, "kith move --all h2")
    refuses_on(home, fedora, "job")
    home.run(alpine, "kith move --all h1")
    home.cut_power(alpine)
    alpine.power_on()
    link_socket(alpine)
    wait_for(lambda: running(alpine) == {"own"}, 60, "Docker starts at the boot")
    refuses_on(home, alpine, "job")

    home.wait_protected(fedora)
    home.run(fedora, "kith eject --all --yes")
    assert alpine.path(PATH_FILE).exists()
    home.run(alpine, "kith uninstall --force")
    assert not alpine.path("/etc/rc.conf.d").exists() and not alpine.path("/usr/local/sbin").exists()
    home.run(fedora, "kith uninstall --force")
    assert not fedora.path("/usr/local/bin/runc").exists() and fedora.path("/usr/local/sbin").is_symlink()
