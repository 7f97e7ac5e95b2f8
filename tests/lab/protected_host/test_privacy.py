"""Other users of a host read no more of a copy than of its original."""

import re

from cases import case
from homelab import GATE, Homelab, service, site
from polling import wait_for
from versions import compose

NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")


def read_by_nobody(host, folder):
    found = host.run(*NOBODY, "sh", "-c", 'cd "$0" && grep -rls sesame .; true', folder, check=False)
    return sorted(found.split())


def mode(host, path):
    return host.run("stat", "-c", "%a", path).strip()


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
    home.run(nas, "chmod -R a+rX .; chmod 700 unused shared")
    nuc.run("install", "-d", "-m", "755", top, f"{top}/unused", f"{top}/shared", f"{top}/media")
    home.run(nuc, "echo sesame | tee shared/own > media/own; chmod 644 */own")
    home.up("player", {"app": service(user="4321", volumes=[f"{top}/media/films:/films"])})
    home.protect()
    home.wait_protected(nas, "vault", "safe", "player")

    # The gate of an earlier release was readable.
    nuc.stop_agent()
    nuc.run("chmod", "755", GATE)
    nuc.start_agent()
    wait_for(lambda: mode(nuc, GATE) == "700", 60, "the gate is root's alone")
    assert mode(nas, GATE) == "700"
    home.run(nuc, "printf '#!/bin/sh\\necho the next one\\n' > runc; chmod 755 runc")
    assert "the next one" in nuc.run(*NOBODY, "env", f"PATH=/usr/local/sbin:{top}", "runc")
    nuc.run("rm", f"{top}/runc")

    # The container may need the mode of the folder that it mounts, and the standby has a file beside that.
    nas.run("chmod", "700", f"{top}/media")

    def warning():
        return next((one for one in nas.kith.get("/kith/v1/status")["warnings"] if "other users could read" in one), None)

    assert f"{top}/media/films" in wait_for(warning, 90, "status warns", every=1)
    said = home.refused(nas, "kith move --all h2 --yes")
    nuc.run("sh", "-c", re.search("`(chmod [^`]*)`", " ".join(said.split()))[1])
    wait_for(lambda: not warning(), 90, "the warning ends", every=1)
    home.wait_protected(nas)

    home.run(nas, "kith move --all h2 --yes")
    home.wait_page(8001, "vault ok")
    home.wait_page(8002, "safe ok")
    assert nuc.docker("exec", "player-app-1", "cat", "/films/list").strip() == "sesame"
    assert read_by_nobody(nuc, top) == ["./shared/own"]

    home.wait_protected(nuc)
    home.run(nuc, "kith move --all h1 --yes")
    home.wait_page(8002, "safe ok")
    assert mode(nas, f"{top}/shared/safe") == "755" and not read_by_nobody(nas, top)


@case(hosts=3, witness=True, agents=False, needs=(compose,), seconds=400)
def a_failover_goes_on_where_a_mounted_folder_cannot_be_kept_private(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    top = home.folder
    home.write("vault/.env", "KEY=sesame\n")
    home.write("pages/index.html", "pages ok")
    home.up("vault", {"app": site(8001, env_file=[".env"], user="4321", volumes=[f"{top}/pages:/data"])})
    home.run(nas, "chmod -R a+rX .; chmod 700 .")
    nuc.run("install", "-d", "-m", "755", top)
    home.run(nuc, "echo sesame > own; chmod 644 own")
    home.protect()
    wait_for(lambda: f"other users could read {top}/pages" in home.run(nas, "kith status || true"), 90, "status warns", every=1)

    home.cut_power(nas)
    home.wait_page(8001, "pages ok")
    assert read_by_nobody(nuc, top) == ["./own"]
