"""The commands of both tutorials, as printed. Besides those, a scenario does only what its page describes in prose."""

import re
import time

import setups
from host import Host
from manual_page import Page
from owner import wait_protected
from polling import wait_for
from scenario import WAIT_S
from testbed import Testbed


class Tutorial(Page):
    lab: Testbed

    def run(self, script: str, typed: str | None = None, host: Host | None = None) -> str:
        if host is None:
            host, = self.hosts_of(script)
        session = f'[ ! -e /run/folder ] || cd "$(cat /run/folder)"\n{script}\npwd > /run/folder'
        return self.lab.shell(host, session, f"{typed}\n" if typed else "", terminal=bool(typed))


def protected_host(lab: Testbed) -> None:
    """docs/getting-started.md"""
    nas, nuc, pi = lab
    page = Tutorial(lab, "docs/getting-started.md")
    page.run(page.take("Start with a Compose project"))
    for invitation in page.run(page.take("Make a cluster")).split()[-2:]:
        page.run(page.take("Make a cluster").rstrip() + f" <<< {invitation}")
    assert "Hello from Compose" in page.run(page.take("Protect the host"), typed="y")
    drilled = page.run(page.take("Run a drill"))
    assert re.search(r"^  site +up +protected ", drilled, re.M) and "automatic, from nas to nuc" in drilled, drilled

    wait_protected(nuc, "site", WAIT_S)
    nas.power_off()
    cut, request = time.monotonic(), page.take("Pull the plug")
    assert wait_for(lambda: page.run(request), WAIT_S, "the address answers again", every=1) == "Hello from kith\n"
    lab.report(f"the site answered {time.monotonic() - cut:.0f} s after the power cut")
    nas.power_on()
    wait_for(lambda: len(nas.ready_nodes()) == 3, WAIT_S, "nas sees all hosts", every=1)
    wait_protected(nuc, "site", WAIT_S)
    assert (setups.container_names(nas), setups.container_names(nuc)) == (set(), {"site-web-1"})

    page.run(page.take("End the protection"), typed="y")
    at_home = f"wget -qO- http://{nas.address}:8080"
    assert wait_for(lambda: lab.shell(pi, at_home), WAIT_S, "Compose serves the site", every=1) == "Hello from kith\n"
    assert not page.blocks, f"commands that were not run: {page.blocks}"
    lab.shell(nas, "cd /var/data/site; docker compose down")
    # The other scenarios ask pi, which a witness cannot answer.
    lab.shell(pi, "kith uninstall; rm -r /etc/kith /var/lib/kith/*")
    lab.shell(pi, "./kith install --no-docker --join -", lab.shell(nas, "kith node rm pi >&2; kith invite"))
    setups.wait_members(lab)


def _replicas(*hosts: Host) -> list[int]:
    return [host.engine.running("web") for host in hosts]


def cluster(lab: Testbed) -> None:
    """docs/guides/cluster.md"""
    h1, h2, h3 = lab
    page = Tutorial(lab, "docs/guides/cluster.md")
    page.run(page.take("Write the file"))
    for host in (h2, h3):
        lab.shell(host, "umask 077; cat > kith.yaml", h1.run("cat", "kith.yaml"))
    page.run_everywhere(page.take("Start the agents"))
    listing = page.take("Start the agents")
    wait_for(lambda: page.run(listing).count(" Ready ") == 3, WAIT_S, "docker node ls shows three ready hosts", every=1)

    assert "</html>" in page.run(page.take("Run a service"))
    assert _replicas(h1, h2, h3) == [1, 1, 1]
    for host in lab:
        assert "</html>" in lab.shell(h3, f"wget -qO- http://{host.address}:8080")

    h1.power_off()
    cut = time.monotonic()
    wait_for(lambda: sum(_replicas(h2, h3)) == 3, WAIT_S, "the lost replica runs elsewhere", every=0.5)
    lab.report(f"the lost replica ran {time.monotonic() - cut:.0f} s after the power cut")
    assert "h1 is down" in page.run(page.take("Lose a host"))
    assert _replicas(h2, h3) == [2, 2]
    assert h2.docker("exec", h2.engine.containers("web")[0]["Id"], "sh", "-c", "echo $GREETING") == "hello\n"
    h1.power_on()
    wait_for(lambda: _replicas(h1) != [0], WAIT_S, "the host gets its share back", every=1)

    page.run(page.take("Remove the service"))
    wait_for(lambda: _replicas(h1, h2, h3) == [0, 0, 0], WAIT_S, "the replicas are gone", every=1)
    assert not page.blocks, f"commands that were not run: {page.blocks}"
