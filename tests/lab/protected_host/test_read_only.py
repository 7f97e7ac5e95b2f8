"""Folders and files that containers only read stay in place on the home while the projects run on the standby.

A reader, or a mount of a parent folder, changes nothing for the project that writes a folder.
"""

import suggestions
import versions
from cases import case
from home_projects import store, take_port, wait_fates, wait_running
from homelab import GATE, Homelab, running, site
from polling import wait_for

HOME = {"agents": False, "witness": True, "needs": (versions.compose,), "seconds": 500}


def protected_proxy(lab):
    home = Homelab(lab)
    for name, text in (("keys/authorized", "owner"), ("keys/config", "first"), ("certs/archive/cert1", "expired")):
        home.write(name, text)
    home.run(home.primary, "mkdir certs/live; ln -s ../archive/cert1 certs/live/cert")
    mounts = ["./data:/data", f"{home.folder}/keys:/keys:ro", f"{home.folder}/certs/live/cert:/cert:ro"]
    home.up("proxy", {"app": site(8001, container_name="proxy", volumes=mounts)})
    home.protect("--stay")
    return home


def objection(home, host, words):
    return next((one["text"] for one in home.projects(host)["proxy"]["objections"] if words in one["text"]), None)


@case(**HOME, patient=True)
def both_hosts_change_a_folder_that_containers_only_read(lab):
    home = protected_proxy(lab)
    nas, nuc = home.primary, home.standby
    inode = home.file(nas, "keys").stat().st_ino
    home.run(nas, "kith move --all h2")
    home.wait_protected(nuc)
    assert home.run(nas, "cat keys/authorized certs/live/cert") == "ownerexpired"

    home.run(nas, "printf renewed > certs/archive/cert2; ln -sf ../archive/cert2 certs/live/cert; printf guest > keys/authorized")
    home.write("keys/config", "second", nuc)
    wait_for(lambda: home.file(nas, "keys/config").read_text() == "second", 30, "the other host's change reaches the home")
    home.wait_protected(nuc)

    home.write("keys/authorized", "other", nuc)
    said = wait_for(lambda: objection(home, nuc, "was changed on both hosts"), 60, "status warns", every=0.5)
    wait_for(lambda: objection(home, nuc, "has a flaw, so a failover would leave it"), 30, "that copy does not take over by itself")
    assert "has a flaw" in suggestions.follow(nuc, said, "kith move", answer="y")
    home.wait_protected(nas)
    assert nas.docker("exec", "proxy", "cat", "/keys/authorized", "/keys/config", "/cert") == "guestsecondrenewed"
    assert home.file(nas, "keys").stat().st_ino == inode
    assert home.run(nuc, "cat .kith-standby-keys/copy/authorized keys.kith-kept-*/authorized") == "guestother"
    assert f"{home.folder}/keys" in suggestions.attempt(nas, "kith conflicts").output


@case(**HOME)
def a_power_cut_rolls_no_folder_back_and_a_removed_one_is_copied_again(lab):
    home = protected_proxy(lab)
    nas, nuc = home.primary, home.standby
    home.wait_protected(nas)
    home.cut_power(nas)
    home.wait_page(8001, "proxy ok")
    with open(f"{nas.dir}/srv/stacks/keys/authorized", "w") as keys:
        keys.write("before the agent starts")
    home.boot(nas)
    home.wait_protected(nuc)
    assert home.file(nas, "keys/authorized").read_text() == "before the agent starts"

    home.run(nas, "mv certs/archive/cert1 certs/archive/old")
    said = wait_for(lambda: objection(home, nuc, "was removed there"), 60, "status warns", every=0.5)
    suggestions.follow(nuc, said, "kith volume rm")
    home.wait_protected(nuc)
    home.run(nuc, "kith move --all h1")
    assert nas.docker("exec", "proxy", "cat", "/keys/authorized", "/cert") == "before the agent startsexpired"


@case(**HOME, patient=True)
def a_missing_disk_that_containers_only_read_holds_up_no_other_data(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.write("usb/films/first", "first film")
    home.run(nas, "mkdir media; mount --bind usb media")
    home.write("media/own", "the other host has no such disk", nuc)
    home.up("proxy", {"app": site(8001, container_name="proxy", volumes=["./data:/data", f"{home.folder}/media/films:/films:ro"])})
    home.protect("--stay")
    home.run(nas, "kith move --all h2")
    home.wait_protected(nuc)

    home.run(nas, "umount --lazy media")
    wait_for(lambda: "is not mounted at" in (objection(home, nuc, "cannot follow") or ""), 60, "status names the disk", every=0.5)
    home.write("media/films/second", "second film", nuc)
    home.write("proxy/data/row", "written meanwhile", nuc)
    copy = home.file(nas, ".kith-standby-proxy/copy/data/row")
    wait_for(lambda: copy.read_text() == "written meanwhile", 30, "the project's other data reaches the home")
    assert "is not mounted at" in home.refused(nuc, "kith move --all h1")
    assert home.projects(nuc)["proxy"]["protection"] not in ("protected", "manual")
    assert not list(home.file(nas, "media").iterdir())
    assert nuc.docker("exec", "proxy", "cat", "/films/first") == "first film"

    home.run(nas, "mount --bind usb media")
    wait_for(lambda: not objection(home, nuc, "is not mounted at"), 60, "the warning ends", every=0.5)
    home.wait_protected(nuc)
    home.run(nuc, "kith move --all h1")
    assert nas.docker("exec", "proxy", "cat", "/films/first", "/films/second", "/data/row") == "first filmsecond filmwritten meanwhile"


@case(**HOME | {"seconds": 900})
def a_reader_and_a_mount_of_a_parent_folder_take_nothing_from_a_writer(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    everything = ("wiki", "torrent", "films", "manager")
    home.write("media/old/film", "old film")
    home.write("media/downloads/film", "new film")
    home.write("dns/hosts", "the standby's own", nuc)
    home.up("wiki", {"app": site(8001)})
    home.up("torrent", {"app": site(8002, volumes=["./data:/data", "../media/downloads:/downloads"])})
    home.up("films", {"app": site(8003, volumes=["./data:/data", "../media:/media:ro"])})
    home.protect("--stay")

    def copies():
        return [home.file(nuc, name).stat().st_ino for name in (".kith-standby-wiki/copy", "media/.kith-standby-downloads/copy")]

    def move(source, target):
        home.wait_protected(source, *everything)
        home.run(source, f"kith move --all {target.name}")
        wait_running(target, *everything)

    before = copies()
    home.write("readme", "of no project")
    home.run(nas, "ln -s readme latest; mkdir logs; touch logs/first")
    home.up("manager", {"app": site(8004, volumes=["./data:/data", "..:/stacks"])})
    home.wait_protected(nas, *everything)
    assert copies() == before
    store(nas, "manager", "new", "/stacks/first")
    wait_for(lambda: home.file(nuc, ".kith-standby-.kith-rest-h1/copy/first").exists(), 12, "the new file is copied", every=0.2)
    nas.docker("exec", "manager-app-1", "sh", "-c", "rm -r /stacks/logs; mkdir /stacks/logs")
    # It stays behind, and stops with the data that it can write to.
    take_port(nuc, 8005)
    home.run(nas, "docker run -d --name sorter --restart always --stop-timeout 0 -p 8005:80 -v $PWD/media:/media lab:1")
    wait_for(lambda: nas.docker("inspect", "-f", "{{.Id}}", "sorter").strip() in nas.run("cat", GATE), 20, "the gate knows it")
    move(nas, nuc)
    assert not running(nas), running(nas)
    assert "kith: " in (said := home.refused(nas, "docker start sorter")), said
    nas.docker("rm", "sorter")
    assert nuc.docker("exec", "films-app-1", "cat", "/media/old/film", "/media/downloads/film") == "old filmnew film"
    assert nuc.docker("exec", "manager-app-1", "cat", "/stacks/latest") == "of no project"
    assert not list(home.file(nuc, "logs").iterdir())
    store(nuc, "manager", "written on the standby", "/stacks/notes")
    nuc.docker("exec", "manager-app-1", "ln", "-sf", "notes", "/stacks/latest")
    move(nuc, nas)
    assert home.file(nas, "latest").read_text() == "written on the standby"
    assert home.file(nuc, "dns/hosts").read_text() == "the standby's own" and not home.file(nas, "dns").exists()

    programs = [take_port(nuc, port) for port in (8003, 8004)]
    wait_fates(home, nas, wiki="protected", torrent="protected", films="unfit", manager="unfit")
    for program in programs:
        program.terminate()
        program.wait()
    take_port(nuc, 8002)
    wait_fates(home, nas, wiki="protected", torrent="unfit", films="protected", manager="protected")
    home.cut_power(nas)
    wait_for(lambda: "media/downloads. torrent was left on h1" in home.projects(nuc)["films"]["summary"], 120, "status says why", every=0.5)
    wait_running(nuc, "wiki")
    home.boot(nas)
    wait_fates(home, nuc, wiki="protected", films="protected", manager="protected")
    home.run(nuc, "kith move --all h1")
    wait_running(nas, *everything)


@case(**HOME | {"seconds": 900})
def a_reader_that_came_first_ties_no_writers_and_a_large_library_is_protected(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.write("media/old/film", "old film")
    home.run(nas, "for n in $(seq 300); do mkdir -p music/$n books/$n; echo -n song > music/$n/file; echo -n book > books/$n/file; done")

    def up(name, port, *mounts):
        home.up(name, {"app": site(port, volumes=["./data:/data", *mounts])})

    up("films", 8001, "../media:/media:ro", "../music:/music:ro")
    up("ripper", 8002, "../music/new:/music", "../books/new:/books")
    home.protect("--stay")
    home.wait_protected(nas, "films", "ripper")
    assert home.file(nuc, ".kith-standby-media/copy/old/film").exists()

    up("torrent", 8003, "../media/torrent:/downloads")
    home.wait_protected(nas, "torrent")
    up("usenet", 8004, "../media/usenet:/downloads")
    store(nas, "torrent", "new film", "/downloads/film")
    wait_for(lambda: not home.file(nuc, ".kith-standby-media/copy").exists(), 60, "the whole copy is given up")

    up("shelf", 8005, "../books:/books:ro")
    home.wait_protected(nas, "films", "ripper", "torrent", "usenet", "shelf")

    take_port(nuc, 8004)
    wait_fates(home, nas, films="protected", ripper="protected", torrent="protected", usenet="unfit", shelf="protected")
    home.cut_power(nas)
    wait_running(nuc, "ripper", "torrent", "shelf")
    assert nuc.docker("exec", "torrent-app-1", "cat", "/downloads/film") == "new film"
    assert nuc.docker("exec", "shelf-app-1", "cat", "/books/300/file") == "book"
    assert home.file(nuc, "media/old/film").read_text() + home.file(nuc, "music/300/file").read_text() == "old filmsong"
