"""`kith volume prune` after an owner has changed, removed and ejected projects."""

import re

import suggestions
import versions
from cases import case
from copies import kept
from homelab import Homelab, service, site
from polling import wait_for
from service_data import fill, reads, with_mount


def plan(host, **request):
    return host.kith.call("POST", "/kith/v1/volumes/prune", request)["kept"]


def names(host):
    return {one["name"] for one in plan(host)}


@case(agents=False, needs=(versions.compose,), seconds=600)
def a_prune_removes_only_what_exists_elsewhere_or_is_named(lab):
    home = Homelab(lab)
    nas, nuc, _ = lab
    home.write("shared.env", "COLOUR=red\n")
    home.write("same.db", "rows")
    home.write("anew.db", "years")
    files = ["./data:/data", "../same.db:/same.db", "../anew.db:/anew.db"]
    home.up("wiki", {"app": site(8001, env_file="../shared.env", volumes=files)})
    home.up("notes", {"app": site(8002, volumes=["./data:/data", "rows:/rows"])}, volumes={"rows": {}})
    nas.docker("exec", "notes-app-1", "sh", "-c", "echo years > /rows/all")
    home.up("blog", {"app": site(8003)})
    for name in ("photos", "diary"):
        home.write(f"{name}/data/2024/album", "once")
        home.up(name, {"app": service(volumes=["./data:/data"])})
    home.protect()
    home.wait_protected(nas, "wiki", "notes", "blog", "photos", "diary")
    listed = home.run(nas, "kith volume ls")
    for host in ("h1", "h2"):
        assert re.search(rf"/stacks/wiki +{host} +[\d.]+ k?B ", listed), listed
    assert "There is no kept data" in home.run(nas, "kith volume prune")
    assert "notes_rows is not kept data" in home.refused(nas, "kith volume prune --yes notes_rows")

    then = home.run(nas, "date -u +%FT%TZ").strip()
    home.run(nas, "sed -i s/red/blue/ shared.env")
    home.wait_protected(nas)
    home.run(nas, f"kith snapshot restore wiki --at {then} --path $PWD/shared.env --into before")
    assert "red" in home.run(nas, "grep -rh COLOUR before") and not kept(nas)
    assert home.run(nas, "kith conflicts").startswith("No conflicts.")

    home.compose("notes", "down -v")
    wait_for(lambda: "notes_rows" in names(nas), 90, "the removal is recorded", every=1)
    assert re.search(r"notes_rows +h2 .* kept data: former standby copy", home.run(nas, "kith volume ls"))
    wiki = f"{home.folder}/wiki"
    assert wiki not in names(nas)
    home.run(nas, "kith eject --all --yes")
    before = wait_for(lambda: wiki in (found := names(nuc)) and found, 60, "the protection has ended", every=1)
    events = home.run(nas, "timeout 2 kith events --since 10m || true")
    assert "are no longer protected" in events and "is stopping" not in events, events

    # Other data has taken the name, and it is newer and larger.
    home.compose("blog", "down")
    home.run(nas, "mv blog blog.old && mkdir blog && head -c 100000 /dev/urandom > blog/other")
    home.run(nas, "rm anew.db && echo a new beginning > anew.db")
    home.run(nas, "rm -r photos/data/2024; echo lost > diary/data/2024/album; for p in photos diary wiki; do seq 999 > $p/data/log; done")

    nas.stop_agent()
    said = home.run(nuc, "kith volume prune --yes")
    assert "warning: h1" in said and "may be the last copy" in said and "Removed" not in said, said
    nas.start_agent(timeout=60)

    def wiki_may_go():
        reason, = [one["stays"] for one in plan(nuc) if one["name"] == wiki]
        assert reason is None, reason
        return True
    wait_for(wiki_may_go, 30, "h1 answers again", every=1)

    # The holder decides for itself, and silence is no yes.
    refused, = plan(nuc, remove=["notes_rows"])
    assert refused["stays"], refused
    assert "no answer" in home.refused(nas, "kith volume prune </dev/null")
    assert names(nuc) == before

    said = home.run(nas, "kith volume prune --yes")
    assert f"Removed {wiki} on h2" in said and "Removed notes_rows" not in said and "Removed kith's" not in said, said
    assert f"Removed {home.folder}/same.db" in said and f"Removed {home.folder}/anew.db" not in said, said
    assert "h1 lacks its file data/2024/album" in said and "h1 has another version of its file data/2024/album" in said, said
    assert home.run(nuc, "cat .kith-standby-photos/copy/data/2024/album .kith-standby-diary/copy/data/2024/album") == "onceonce"
    assert not home.file(nuc, ".kith-standby-wiki/copy").exists() and wiki not in names(nas)
    assert home.file(nuc, ".kith-standby-blog/copy/data/index.html").read_text() == "blog ok"
    assert home.file(nas, "wiki/data/index.html").read_text() == "wiki ok"
    assert "years" in home.run(nuc, "kith volume export notes_rows | tar xO")
    assert "a former standby copy" in home.run(nuc, "kith volume export notes_rows 2>&1 >/dev/null")

    command = re.search(r"^  (kith volume prune .*)", said, re.M).group(1)
    assert "definitions" not in command, command
    said = suggestions.run(nas, command + " --yes")
    assert "Removed kith's record of project notes on h2" in said, (command, said)
    wait_for(lambda: not names(nas), 30, "nothing is left", every=1)

    fill(nas, "db")
    with_mount(nas, "db", "source=db")
    assert reads(lab, "db", hosts=[nas]) == ("h1", "years")
    nas.cli("move", "db.1", "h2", timeout=120)
    wait_for(lambda: "Removed db on h1" in home.run(nuc, "kith volume prune --yes"), 60, "the old copy goes", every=1)
    assert reads(lab, "db", hosts=[nuc]) == ("h2", "years") and "db" not in nas.docker("volume", "ls", "-q").split()
