"""The snapshots and restores of a protected host concern only the project that is named, on its own disk."""

import json
from typing import Any

import outside
import versions
from cases import case
from copies import mount_small_disk
from home_projects import HOME, store, wait_fates, wait_running
from homelab import Homelab, service, site
from lab import Lab
from outside import RestServer
from polling import wait_for


@case(**HOME | {"images": ("restic",), "needs": (outside.programs, versions.compose), "patient": True})
def a_restore_needs_its_own_disk_and_no_project_that_stays_behind_and_adds_no_loss_to_a_move(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.file(nas, "tank").mkdir(parents=True)
    mount_small_disk(nas, f"{home.folder}/tank", 64)
    home.write("tank/photos/index.html", "first")
    home.write("apps/top", "first")
    home.write("apps/own", "the standby's own", nuc)
    home.up("photos", {"app": site(8001, volumes=["../tank/photos:/data"])})
    home.up("wiki", {"app": site(8002, volumes=["../apps/wiki:/data"])})
    home.up("files", {"app": service(volumes=["../apps:/apps"])})
    home.protect("--stay")
    assert "is not protected. " in home.projects(nas)["files"]["summary"]
    said = home.run(nas, f"kith snapshot setup --env-file {RestServer(lab).env_file()} --at @yearly; kith snapshot create photos")
    assert "its own project is not protected" in said and "is missing" not in said, said

    store(nas, "photos", "second")
    home.compose("photos", "stop")
    wait_for(lambda: "is stopped" in home.projects(nuc)["photos"]["summary"], 30, "it counts as stopped", every=0.5)
    home.run(nas, "umount --lazy tank")
    said = home.refused(nas, "kith snapshot restore photos --yes")
    print(said)
    assert "mount" in said and home.run(nas, "ls -A tank") == "", said
    home.run(nas, f"mount -o loop {nas.dir}/tank.img tank")
    wait_fates(home, nas, photos="protected")
    assert home.run(nas, "cat tank/photos/index.html") == "second"

    home.run(nas, "kith snapshot restore photos --yes")
    home.compose("photos", "up -d")
    home.wait_protected(nas, "photos", "wiki")
    home.run(nas, f"kith move --all {nuc.name}")
    wait_running(nuc, "photos", "wiki")
    assert home.run(nuc, "cat tank/photos/index.html") == "first"

    def losses() -> dict[str, dict[str, Any]]:
        entries = json.loads(nas.cli("history", "--format", "json"))
        found = {entry["action"]: {one["name"]: one["loss"] for one in entry["outages"]} for entry in entries if entry["ended_ms"]}
        assert found.keys() == {"restore", "move"}, entries
        return found

    assert wait_for(losses, 90, "the history has both", every=1) == {"restore": {"photos": "at_most"},
                                                                     "move": {"photos": "none", "wiki": "none"}}
