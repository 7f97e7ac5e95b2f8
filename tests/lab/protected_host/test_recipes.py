"""Runs the manual's recipes for a protected host as they are printed. Besides those, a test does only what its page describes in prose."""

import versions
from bare_host import HOME, attempt, link_socket, shell, shut_down
from cases import case
from homelab import GATE, fenced, inspect_all, running
from lab import wait_for
from manual_page import Page, protect_as_in_tutorial
from owner import DISK_MB, project_state, wait_protected

TUTORIAL = {"names": ("nas", "nuc", "pi"), "agents": False, "systemd": True, "cgroup_driver": "systemd", "disk_mb": DISK_MB,
            "images": ("nginx",), "subnet": "10.0.0", "seconds": 900, "needs": (versions.compose,)}
WEB, INDEX, PROGRAM = "site-web-1", "/var/data/site/html/index.html", "/usr/local/bin/kith"


def reboot(host):
    shut_down(host)
    host.power_on()
    link_socket(host)


def run_reboot(page, script):
    """The lab stops the units and boots the host itself, since a lab host has no firmware to do that."""
    assert script.split("\n")[1:] == ["systemctl reboot", ""], script
    page.lab.each(reboot, page.hosts_of(script))


def wait_page(lab, text):
    def served():
        lab["pi"].run("ip", "neighbour", "flush", "all")  # a lab host boots with another MAC address
        return shell(lab["pi"], "timeout 3 wget -qO- http://10.0.0.50:8080") == f"{text}\n"

    wait_for(served, 120, f"the floating address serves '{text}'", every=0.5)


def break_kith(host):
    host.run("rm", PROGRAM)
    host.kill_agent()


def wait_refused(host):
    wait_for(lambda: "kith:" in inspect_all(host)[WEB]["State"]["Error"], 60, f"the gate has refused the boot's start on {host.name}")
    assert not running(host)


@case(**TUTORIAL)
def the_projects_run_without_kith_on_one_host_only(lab):
    nas, nuc, pi = lab
    protect_as_in_tutorial(lab)
    page = Page(lab, "docs/guides/without-kith.md")

    # The hardest case: both hosts have containers and data in place, and the home's are outdated.
    wait_protected(nas, "site")
    break_kith(nas)
    wait_for(lambda: running(nuc) == {WEB}, 120, "the standby takes over", every=0.5)
    shell(nuc, f"echo after the failover > {INDEX}")
    wait_page(lab, "after the failover")
    break_kith(nuc)
    wait_for(lambda: fenced(nas, WEB) and fenced(nuc, WEB), 60, "the site is down", every=0.5)

    page.run_everywhere(page.take("Turn kith off"))
    run_reboot(page, page.take("Turn kith off"))
    lab.each(wait_refused, [nas, nuc])
    listed = page.run_everywhere(page.take("Find the newest data"))
    assert all(text.endswith(f" /{WEB}\n") for text in listed.values()) and max(listed, key=listed.get) == "nuc", listed
    page.run(page.take("Start the projects"))
    address = page.take("Start the projects")
    page.run(address)
    wait_page(lab, "after the failover")
    shell(nuc, f"echo without kith > {INDEX}")

    # Even with a working kith on its disk, the other host starts nothing at a boot or on request.
    for host in (nas, nuc):
        host.run("cp", f"{HOME}/kith", PROGRAM)
    lab.each(reboot, [nas, nuc])
    page.run(address)
    wait_page(lab, "without kith")
    assert "kith:" in attempt(nas, "cd /var/data/site; docker compose up -d").stderr
    assert not running(nas)

    page.run(page.take("Turn kith on again"))
    page.run(page.take("Turn kith on again"))
    wait_page(lab, "without kith")
    assert project_state(nuc, "site")["primary"] == "nuc" and nuc.path(GATE).exists()
    page.run(page.take("Turn kith on again"))
    assert not page.blocks, f"commands that were not run: {page.blocks}"
    wait_protected(nuc, "site")
    assert (running(nas), running(nuc)) == (set(), {WEB})

    # The container that was started without the gate is fenced like any other, and its writes are on the standby.
    break_kith(nuc)
    wait_for(lambda: running(nas) == {WEB}, 120, "the home takes over", every=0.5)
    assert fenced(nuc, WEB)
    wait_page(lab, "without kith")


@case(**TUTORIAL)
def the_primary_reboots_without_moving_its_projects(lab):
    nas, nuc, pi = lab
    protect_as_in_tutorial(lab)
    page = Page(lab, "docs/guides/failover.md", only="Reboot the primary")

    page.run(page.take("Reboot the primary"))
    shell(nas, f"echo before the reboot > {INDEX}")
    run_reboot(page, page.take("Reboot the primary"))
    wait_page(lab, "before the reboot")
    page.run(page.take("Reboot the primary"))
    assert not page.blocks, f"commands that were not run: {page.blocks}"
    wait_protected(nas, "site")
    assert running(nas) == {WEB} and WEB not in inspect_all(nuc)
