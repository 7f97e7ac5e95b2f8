"""Runs the commands of both tutorials on hosts with systemd. Besides those, a test does only what its page describes in prose."""

import re

import outside
import versions
from bare_host import HOME, download, link_socket, shell, strip
from cases import case
from homelab import Homelab, running, site
from lab import wait_for
from manual_page import Page, prepare, protect_as_in_tutorial
from owner import DISK_MB, wait_protected


@case(names=("nas", "nuc", "pi"), agents=False, systemd=True, disk_mb=DISK_MB, images=("nginx",), subnet="10.0.0", seconds=400,
      needs=(versions.compose,))
def the_commands_of_the_page_work(lab):
    nas, nuc, pi = lab
    page = protect_as_in_tutorial(lab)
    drilled = page.run(page.take("Run a drill"))
    assert re.search(r"^  site +up +protected ", drilled, re.M) and "automatic, from nas to nuc" in drilled, drilled

    wait_protected(nuc, "site")
    nas.power_off()
    request = page.take("Pull the plug")
    assert wait_for(lambda: page.run(request), 60, "the address answers again", every=0.5) == "Hello from kith\n"
    nas.power_on()
    link_socket(nas)
    wait_protected(nas, "site")
    assert (running(nas), running(nuc)) == (set(), {"site-web-1"})

    page.run(page.take("End the protection"), typed="y")
    assert wait_for(lambda: shell(pi, f"wget -qO- http://{nas.address}:8080"), 30, "Compose serves the site") == "Hello from kith\n"
    assert not nas.services()
    assert not page.blocks, f"commands that were not run: {page.blocks}"


def replicas(*hosts):
    return [len(host.docker("ps", "-q", "--filter", "name=web").split()) for host in hosts]


@case(names=("h1", "h2", "h3"), agents=False, systemd=True, images=("nginx",), subnet="10.0.0", seconds=400, needs=(versions.compose,))
def the_commands_of_the_cluster_tutorial_work(lab):
    h1, h2, h3 = lab
    page = Page(lab, "docs/guides/cluster.md")
    lab.each(prepare)
    lab.each(lambda host: host.docker("tag", "lab/nginx:1", "nginx"))  # a user's host would pull it

    page.run(page.take("Write the file"))
    for host in (h2, h3):
        download(host, h1.path(f"{HOME}/kith.yaml"))
    page.run_everywhere(page.take("Start the agents"))
    listing = page.take("Start the agents")
    wait_for(lambda: page.run(listing).count(" Ready ") == 3, 30, "docker node ls shows three ready hosts", every=0.5)

    assert "</html>" in page.run(page.take("Run a service"))
    assert replicas(h1, h2, h3) == [1, 1, 1]

    h1.power_off()
    wait_for(lambda: sum(replicas(h2, h3)) == 3, 60, "the lost replica runs elsewhere", every=0.5)
    assert "h1 is down" in page.run(page.take("Lose a host"))
    assert replicas(h2, h3) == [2, 2]
    assert h3.docker("exec", h3.docker("ps", "-q").split()[0], "sh", "-c", "echo $GREETING") == "hello\n"
    h1.power_on()
    wait_for(lambda: replicas(h1) != [0], 120, "the host gets its share back", every=1)

    page.run(page.take("Remove the service"))
    wait_for(lambda: replicas(h1, h2, h3) == [0, 0, 0], 60, "the replicas are gone", every=0.5)
    assert not page.blocks, f"commands that were not run: {page.blocks}"


@case(hosts=3, agents=False, systemd=True, disk_mb=DISK_MB, images=("restic",), seconds=900, needs=(versions.compose, outside.programs))
def a_new_user_restores_a_file_and_replaces_a_dead_host(lab):
    """The steps of docs/guides/snapshots.md#restore-a-file and docs/guides/failover.md#replace-a-dead-host."""
    home, server = Homelab(lab), outside.RestServer(lab)
    nas, nuc = home.primary, home.standby
    home.up("blog", {"app": site(8001)})
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly; kith snapshot create")
    home.write("blog/data/index.html", "a mistake")
    assert "blog/data/index.html" in home.run(nas, "kith snapshot files blog")
    home.run(nas, "cd blog; kith snapshot restore blog --path ./data/index.html", "y\n")
    home.wait_page(8001, "blog ok")

    home.wait_protected(nas, "blog")
    nas, = lab.replace(nas)
    home.wait_page(8001, "blog ok")
    strip(nas)
    shell(nas, f"./kith install --name {nas.name} --join -", home.run(nuc, "kith invite 2>/dev/null"))
    home.run(nuc, f"kith node rm {nas.name}")
    home.wait_protected(nuc, "blog", timeout=300)
    home.run(nuc, f"kith move --all {nas.name}")
    assert running(nas) == {"blog-app-1"}
    home.wait_page(8001, "blog ok")
