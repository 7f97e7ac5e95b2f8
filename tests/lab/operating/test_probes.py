"""What an agent creates only to test Docker does not outlast the next agent or the uninstall."""

import versions
from bare_host import shell, strip
from cases import case
from homelab import Homelab, site
from lab import image_tar
from polling import wait_for


def probes(host):
    names = [name.lstrip("/") for one in host.engine.get("/containers/json", all="1") for name in one["Names"]]
    names += [tag for one in host.engine.get("/images/json") for tag in one["RepoTags"] or ()]
    names += [one["Name"] for one in host.engine.get("/networks")]
    return sorted(name for name in names if name.startswith("kith-"))


def leave_probes(host):
    """As an agent that is killed between creating and removing each."""
    for name in probes(host):
        host.docker("rm", "-f", name, check=False)
    host.docker("create", "--name=kith-log-options", "lab:1")
    host.import_image(image_tar(), "kith-gate-canary")
    host.docker("create", "--name=kith-gate-canary", "kith-gate-canary")


@case(hosts=1, agents=False, systemd=True, seconds=300)
def the_uninstall_removes_the_probes_of_a_killed_agent(lab):
    host = lab[0]
    strip(host)
    shell(host, "./kith install; systemctl stop kith")
    leave_probes(host)
    host.import_image(image_tar(), "kith-rehearsal")
    host.docker("create", "--name=kith-rehearsal-1", "--label=io.kith.rehearsal=1", "kith-rehearsal")
    host.docker("network", "create", "--label=io.kith.rehearsal=1", "kith-rehearsal-2")
    host.docker("create", "--name=kith-restic-1", "--label=io.kith.restic", "lab:1")
    host.docker("create", "--name=own", "lab:1")
    shell(host, "kith uninstall")
    assert not probes(host), probes(host)
    host.docker("inspect", "own")


@case(hosts=2, agents=False, patient=True, needs=(versions.compose,), seconds=400)
def the_next_agent_removes_probes_that_it_does_not_repeat(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.protect()
    nuc.kill_agent()
    nuc.docker_options += ["--log-driver", "local"]
    nuc.restart_docker()
    leave_probes(nuc)
    home.run(nas, "kith eject --all --yes")
    nuc.start_agent(timeout=60)
    wait_for(lambda: not probes(nuc), 60, "the probes are gone", every=0.5)
