"""Other users of a host read no more of a copy than of its original."""

import re
import shutil

from cases import case
from folders import mount_own_folder
from homelab import GATE, Homelab, running, service, site
from polling import wait_for
from versions import compose

NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
OWNER = ("setpriv", "--reuid=1000", "--regid=1000", "--clear-groups")


def read_by_nobody(host, folder):
    found = host.run(*NOBODY, "sh", "-c", 'cd "$0" && grep -rls sesame .; true', folder, check=False)
    return sorted(found.split())


def mode(host, path):
    return host.run("stat", "-c", "%a", path).strip()


def wait_announced(host, folder):
    wait_for(lambda: f"A failover will close {folder} to them" in " ".join(host.cli("status", check=False).stdout.split()), 90,
             "status says what a failover will close", every=1)


@case(hosts=2, agents=False, needs=(compose,), patient=True, seconds=400)
def private_projects_stay_private_on_the_standby_and_its_own_files_stay_open(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    top = home.folder
    nas.run("install", "-d", "-m", "755", top)
    home.run(nas, "umask 022; mkdir -p unused/vault shared/safe media/films; echo sesame > media/films/list; "
                  "echo KEY=sesame | tee unused/vault/.env > shared/safe/.env")
    home.up("unused/vault", {"app": site(8001, env_file=[".env"], user="4321")})
    home.up("shared/safe", {"app": site(8002, env_file=[".env"], user="4321")})
    home.run(nas, "chmod -R a+rX .; chmod 700 unused shared; chown 1000 shared")
    nuc.run("install", "-d", "-m", "755", top, f"{top}/unused", f"{top}/shared", f"{top}/media")
    home.run(nuc, "echo sesame | tee shared/own > media/own; chmod 644 */own")
    home.up("player", {"app": service(user="4321", volumes=[f"{top}/media/films:/films"])})
    home.up("browser", {"app": service(volumes=[f"{top}/media:/media:ro"])})
    home.protect()
    home.wait_protected(nas, "vault", "safe", "player", "browser")

    # The gate of an earlier release was readable.
    nuc.stop_agent()
    nuc.run("chmod", "755", GATE)
    nuc.start_agent()
    wait_for(lambda: mode(nuc, GATE) == "700", 60, "the gate is root's alone")
    assert mode(nas, GATE) == "700"
    home.run(nuc, "printf '#!/bin/sh\\necho the next one\\n' > runc; chmod 755 runc")
    assert "the next one" in nuc.run(*NOBODY, "env", f"PATH=/usr/local/sbin:{top}", "runc")
    nuc.run("rm", f"{top}/runc")

    # A container mounts the parent folder itself, and the standby has a file in that.
    nas.run("chmod", "700", f"{top}/media")

    def warning():
        return next((one for one in nas.kith.get("/kith/v1/status")["warnings"] if "other users could read" in one), None)

    assert f"A failover will close {top}/media to them" in wait_for(warning, 90, "status warns", every=1)
    assert "other users" not in home.run(nas, f"kith volume verify {top}/media/films")
    said = home.refused(nas, "kith move --all h2 --yes")
    nuc.run("sh", "-c", re.search("`(chmod [^`]*)`", " ".join(said.split()))[1])
    wait_for(lambda: not warning(), 90, "the warning ends", every=1)
    home.wait_protected(nas)

    home.run(nas, "kith move --all h2 --yes")
    home.wait_page(8001, "vault ok")
    home.wait_page(8002, "safe ok")
    assert nuc.docker("exec", "player-app-1", "cat", "/films/list").strip() == "sesame"
    assert read_by_nobody(nuc, top) == ["./shared/own"]
    assert "sesame" in nuc.run(*OWNER, "cat", f"{top}/shared/safe/.env")

    home.wait_protected(nuc)
    home.run(nuc, "kith move --all h1 --yes")
    home.wait_page(8002, "safe ok")
    assert nas.run("stat", "-c", "%a %u", f"{top}/shared/safe").split() == ["755", "0"] and not read_by_nobody(nas, top)


@case(hosts=3, witness=True, agents=False, needs=(compose,), seconds=500)
def a_mounted_folder_stays_private_after_a_failover_and_on_a_reinstalled_home(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    top = home.folder

    def share_folder(host, owner):
        host.run("install", "-d", "-m", "755", "-o", owner, "-g", owner, top)
        home.run(host, "echo sesame > own; chmod 644 own")

    def check(host, text, owner):
        home.wait_page(8001, text)
        assert host.docker("exec", "vault-app-1", "cat", "/vault.conf").strip() == "sesame"
        assert not host.run(*NOBODY, "cat", f"{top}/pages/index.html", f"{top}/vault.conf", f"{top}/vault/.env", check=False)
        assert host.run(*OWNER, "cat", f"{top}/pages/index.html", f"{top}/vault/.env", f"{top}/own").count("sesame") == 3
        assert host.run("stat", "-c", "%a %u", top, f"{top}/pages").split() == ["750", owner, "755", "0"]
        assert f"closed {top} to other users" in host.log() and "It had mode 755" in host.log()

    home.write("vault/.env", "KEY=sesame\n")
    home.write("vault.conf", "sesame")
    home.write("pages/index.html", "sesame one")
    mounts = [f"{top}/pages:/data", f"{top}/vault.conf:/vault.conf"]
    home.up("vault", {"app": site(8001, env_file=[".env"], user="4321", volumes=mounts)})
    home.run(nas, "chmod -R a+rX .; chmod 700 .; chown 1000 .")
    share_folder(nuc, "1000")
    home.protect("--return-after 5s")
    wait_announced(nas, top)
    home.wait_protected(nas, "vault")
    assert read_by_nobody(nuc, top) == ["./own"]

    nas, = lab.replace(nas)
    check(nuc, "sesame one", "1000")
    home.write("pages/index.html", "sesame two", nuc)

    home.furnish(nas)
    mount_own_folder(nas)
    share_folder(nas, "0")
    nas.start_agent()
    home.run(nuc, "kith node rm h1")
    home.wait_protected(nas, "vault", timeout=300)
    check(nas, "sesame two", "0")


@case(hosts=3, witness=True, agents=False, needs=(compose,), seconds=400)
def a_stack_manager_sees_its_private_folder_after_a_failover(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    top = home.folder
    stacks = f"{top}/stacks"
    home.write("stacks/notes", "sesame")
    home.write("stacks/vault/.env", "KEY=sesame\n")
    home.up("stacks/vault", {"app": site(8001, env_file=[".env"], user="4321")})
    home.run(nas, "chmod -R a+rX .; chown 1000:1000 stacks; chmod 750 stacks")
    home.up("manager", {"app": service(user="1000:1000", volumes=[f"{stacks}:{stacks}"])})
    nuc.run("install", "-d", "-m", "755", top, stacks)
    home.run(nuc, "echo sesame | tee own > stacks/own; chmod 644 own stacks/own")
    home.protect()
    wait_announced(nas, stacks)
    home.wait_protected(nas, "vault", "manager")
    assert read_by_nobody(nuc, top) == ["./own", "./stacks/own"]

    lab.replace(nas)
    home.wait_page(8001, "vault ok")
    wait_for(lambda: "manager-app-1" in running(nuc), 90, "the manager runs", every=0.5)
    assert nuc.docker("exec", "manager-app-1", "cat", f"{stacks}/notes", f"{stacks}/vault/.env").count("sesame") == 2
    nuc.docker("exec", "manager-app-1", "mkdir", f"{stacks}/new")
    assert read_by_nobody(nuc, top) == ["./own"]
    assert not nuc.run(*NOBODY, "cat", f"{stacks}/notes", f"{stacks}/vault/.env", check=False)
    assert nuc.run("stat", "-c", "%a %F", f"{stacks}/vault").split() == ["755", "directory"]


@case(hosts=2, agents=False, needs=(compose,), patient=True, seconds=400)
def containers_keep_the_group_by_which_they_share_a_private_folder(lab):
    # Only the primary has a name for group 2345. Both have `users`.
    lab[0].run("sh", "-c", '(cat /etc/group; echo media:x:2345:) > "$0" && mount --bind "$0" /etc/group', f"{lab[0].dir}/group")
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    top = home.folder
    groups = {"missing": 2345, "unnamed": 2345, "vidéos": 100}
    for name in groups:
        home.write(f"{name}/list", "sesame")
        home.up(f"{name}/in-{name[:3]}", {"app": service(network_mode="none")})
    home.write("owned/films/list", "sesame")
    home.run(nas, "chmod -R a+rX .; chown 1000 owned; chmod 700 owned")
    for name, group in groups.items():
        home.run(nas, f"chgrp {group} {name}; chmod 770 {name}")
    home.up("media", {name[:3]: service(user=f"4321:{group}", volumes=[f"{top}/{name}:/media"]) for name, group in groups.items()}
            | {"own": service(user="1000", volumes=[f"{top}/owned:/media:ro"])})
    home.up("player", {"app": service(volumes=[f"{top}/owned/films:/films"])})
    nuc.run("install", "-d", "-m", "755", top, f"{top}/unnamed", f"{top}/vidéos", f"{top}/owned")
    home.run(nuc, "touch unnamed/own vidéos/own owned/own")
    home.protect()
    home.wait_protected(nas, "media", "player")
    for name in ("owned", "unnamed", "vidéos"):
        wait_announced(nas, f"{top}/{name}")
    command = f"setfacl --set u::rwX,u:1000:r-X,g::r-X,o::---,m::r-X {top}/owned"
    assert f"`{command}`" in " ".join(nas.kith.get("/kith/v1/status")["warnings"])
    if shutil.which("setfacl"):
        nuc.run(*command.split())
        wait_for(lambda: command not in " ".join(nas.kith.get("/kith/v1/status")["warnings"]), 90, "the command has worked", every=1)

    nas.power_off()
    wait_for(lambda: nuc.nodes()["h1"] == "down", 120, "the primary is down", every=1)
    home.run(nuc, "kith move --all h2 --yes")
    wait_for(lambda: sum(name.startswith("media-") for name in running(nuc)) == 4, 90, "the containers run", every=0.5)
    for name in groups:
        assert nuc.docker("exec", f"media-{name[:3]}-1", "sh", "-c", "touch /media/new && cat /media/list").strip() == "sesame"
    assert nuc.docker("exec", "media-own-1", "cat", "/media/films/list").strip() == "sesame"
    assert not read_by_nobody(nuc, top)
