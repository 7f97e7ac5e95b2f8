"""The rest of a folder that holds other projects' data is one item, whatever comes and goes in it."""

import re
import time

import outside
import suggestions
import versions
from cases import case
from copies import kept, kill_copier, mount_small_disk, slow_link
from home_projects import HOME, store, wait_fates, wait_running
from homelab import Homelab, items, running, service, site, starts, unit_record
from host import Host
from outside import RestServer
from polling import wait_for

# As SQLite does, it has a log only while it runs. It also saves a file when it stops.
HOUSE = "cd /config; cat saved && rm saved; touch db-wal; trap 'rm db-wal; echo the last state > saved; exit' TERM; sleep 1d & wait"


def move(home: Homelab, source: Host, target: Host, *projects: str) -> None:
    home.wait_protected(source, *projects)
    home.run(source, f"kith move --all {target.name}")
    wait_running(target, *projects)


@case(**HOME | {"images": ("restic",), "needs": (outside.programs, versions.compose), "patient": True})
def any_name_in_a_parent_folder_moves_there_and_back_and_is_restored_and_changes_no_list(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    odd = ("$(printf 'Caf\\351')", "a" * 250)
    home.write("config/own/hosts", "the standby's own", nuc)
    for name in ("db", "films/old", "thumbs/old"):
        home.write(f"config/{name}", "first")
    home.run(nas, f"cd config; for name in {' '.join(odd)} $(seq 150); do echo -n song > $name; done")
    home.up("esphome", {"app": site(8001, volumes=["../config/esphome:/data"])})
    home.protect("--stay")
    home.up("house", {"app": service(command=["sh", "-c", HOUSE], volumes=["../config:/config"])})
    home.wait_protected(nas, "esphome", "house")
    listed = items(nas, "house")
    assert listed == [".kith-rest-h1", "house"], listed
    said = home.run(nas, f"kith snapshot setup --env-file {RestServer(lab).env_file()} --at @yearly --exclude {home.folder}/config/thumbs"
                         "; kith snapshot create house")
    snapshot = re.findall(r"Snapshot (\w+) of", said)[0]

    home.write("config/db", "the standby's own", nuc)
    wait_for(lambda: "config/db exists there too" in home.projects(nas)["house"]["summary"], 60, "status names the file", every=0.5)
    wait_fates(home, nas, house="unfit", esphome="protected")
    home.run(nuc, "rm config/db")
    for source, target in ((nas, nuc), (nuc, nas)):
        move(home, source, target, "esphome", "house")
        wait_for(lambda: "the last state" in target.docker("logs", "house-app-1"), 30, "it reads what it has saved")
        assert home.run(target, f"cd config; cat db {' '.join(odd)} 150") == "firstsongsongsong"
    home.wait_protected(nas, "esphome", "house")
    assert items(nas, "house") == listed and kept(nas) == []
    assert home.run(nuc, "ls config").split() == ["esphome", "own"] and not home.file(nas, "config/own").exists()

    for name in ("db", "1", "newer", "esphome/page", "films/old", "thumbs/old"):
        home.write(f"config/{name}", "second")
    home.run(nas, f"kith snapshot restore house {snapshot} --yes --path {home.folder}/config/1")
    assert home.run(nas, "cd config; cat 1 db") == "songsecond"
    home.run(nas, f"kith snapshot restore house {snapshot} --into {home.folder}/then")
    assert home.run(nas, f"cd then/folders{home.folder}/config; cat db films/old; ls -Ad thumbs .kith-* 2>/dev/null || :") == "firstfirst"
    home.run(nas, f"kith snapshot restore house {snapshot} --yes --keep {home.folder}/config/films")
    assert home.run(nas, "cd config; cat films/old thumbs/old") == "secondsecond"
    assert home.run(nas, f"cd config; cat db {odd[0]} esphome/page") == "firstsongsecond" and not home.file(nas, "config/newer").exists()
    home.wait_protected(nas, "esphome", "house")
    home.cut_power(nas)
    wait_running(nuc, "esphome", "house")
    assert home.run(nuc, "cd config; cat db esphome/page own/hosts") == "firstsecondthe standby's own"


@case(**HOME)
def a_file_that_is_moved_to_another_item_stays_on_the_standby_until_it_has_arrived_there(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    for name in ("downloads", "library"):
        home.write(f"media/{name}/note", name)
    home.run(nas, "for name in first second; do head -c 20M /dev/urandom > media/downloads/$name; done")
    home.up("torrent", {"app": site(8001, volumes=["../media/downloads:/data"])})
    home.protect("--stay")
    home.up("sorter", {"app": site(8002, volumes=["../media:/data"])})
    home.wait_protected(nas, "torrent", "sorter")

    def places(name: str) -> list[str]:
        return home.run(nuc, f"find media -name {name} -size 20M -not -path '*-stage/*'").split()

    home.run(nas, "mv media/downloads/first media/library")
    wait_for(lambda: places("first") == ["media/.kith-standby-.kith-rest-h1/copy/library/first"], 60, "it is there once", every=1)
    slow_link(nuc, 2)
    home.run(nas, "mv media/downloads/second media/library")
    wait_for(lambda: not home.file(nuc, "media/.kith-standby-downloads/copy/second").exists(), 60, "the removal arrives", every=0.5)
    home.cut_power(nas)
    wait_running(nuc, "torrent", "sorter")
    assert len(places("second")) == 1 and "kept-moved-" in places("second")[0], places("second")
    wait_for(lambda: kept(nuc), 30, "`kith conflicts` lists it", every=1)


@case(agents=False, needs=(versions.compose,), seconds=900, patient=True, hosts=2)
def an_unmounted_disk_of_a_parent_folder_deletes_nothing_and_status_gives_each_choice(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.file(nas, "tank").mkdir(parents=True)
    mount_small_disk(nas, f"{home.folder}/tank", 64)
    home.write("tank/library/film", "the only film")
    home.up("wiki", {"app": site(8001)})
    home.up("torrent", {"app": site(8002, volumes=["../tank/downloads:/data"])})
    home.protect("--stay")
    home.up("films", {"app": site(8003, volumes=["../tank:/data"])})
    home.wait_protected(nas, "wiki", "torrent", "films")
    listed = items(nas, "films")

    home.run(nas, "umount --lazy tank")
    said = wait_fates(home, nas, films="held", wiki="protected")["films"]["summary"]
    kill_copier(nuc)  # it looks for kept data to delete at its start
    store(nas, "wiki", "written meanwhile")
    wait_for(lambda: home.file(nuc, ".kith-standby-wiki/copy/data/index.html").read_text() == "written meanwhile", 60, "it is copied on")
    assert items(nas, "films") == listed
    assert home.file(nuc, "tank/.kith-standby-.kith-rest-h1/copy/library/film").read_text() == "the only film"
    assert "its disk is not mounted" in said and "--on-copy" in said and "--skip films" in said, said
    plan = suggestions.follow(nas, said, "kith protect --all --exclude", answer="y")
    assert ".kith-rest" not in plan and re.search(r"^films .*/films$", plan, re.M), plan
    wait_for(lambda: items(nas, "films") == ["films"], 60, "it goes on without that folder", every=0.5)
    assert home.file(nuc, "tank/.kith-standby-.kith-rest-h1/copy/library/film").exists()


@case(**HOME | {"patient": True})
def nothing_is_copied_onto_the_mount_point_of_a_missing_disk_and_a_stopped_projects_disk_moves_nothing(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    for disk in ("tank", "usb"):
        home.file(nas, disk).mkdir(parents=True)
        mount_small_disk(nas, f"{home.folder}/{disk}", 64)
    home.up("photos", {"app": site(8001, volumes=["../tank/photos:/data"])})
    home.up("archive", {"app": site(8002, volumes=["../usb/archive:/data"])})
    home.write("usb/archive/letters", "only on the old disk")
    home.protect("--return-after 5s")
    home.compose("archive", "stop")
    wait_for(lambda: "is stopped" in home.projects(nuc)["archive"]["summary"], 30, "it counts as stopped", every=0.5)
    before = starts(nas)
    home.run(nas, "umount usb")
    wait_fates(home, nas, archive="held")
    until = time.monotonic() + 35  # a primary gives up within 30 s
    while time.monotonic() < until:
        assert running(nas) == {"photos-app-1"} and starts(nas) == before
        time.sleep(1)
    assert "kith" in home.refused(nas, "docker start archive-app-1")
    assert running(nas) == {"photos-app-1"}
    mount_small_disk(nas, f"{home.folder}/usb", 80)
    home.write("usb/archive/index.html", "restored")
    wait_fates(home, nas, archive="protected", photos="protected")
    home.compose("archive", "up -d")
    store(nas, "archive", "on the new disk")
    copied = home.file(nuc, "usb/.kith-standby-archive/copy/index.html")
    wait_for(lambda: copied.read_text() == "on the new disk", 90, "the new disk is copied", every=0.5)
    kept, = home.file(nuc, "usb").rglob("*kept-earlier-*")
    assert "earlier-disk-" in kept.name, kept
    wait_for(lambda: (kept / "letters").read_text() == "only on the old disk", 30, "the old disk's file is kept")
    wait_for(lambda: "kith volume prune --dry-run" in nas.cli("status", check=False).stdout, 30, "status warns of it", every=0.5)
    assert "another disk" in nas.cli("conflicts")
    home.compose("archive", "stop")

    home.run(nas, "umount --lazy tank")
    wait_running(nuc, "photos")
    store(nuc, "photos", "written away")
    home.up("music", {"app": site(8003, volumes=["../tank/music:/data"])}, nuc)
    for name in ("photos", "music"):
        wait_for(lambda: "which is not mounted" in home.projects(nuc)[name]["summary"], 90, "status names the disk", every=0.5)
    assert home.run(nas, "ls -A tank") == ""
    home.run(nas, f"mount -o loop {nas.dir}/tank.img tank")
    wait_running(nas, "photos", "music")
    assert home.file(nuc, "tank/.kith-standby-photos/copy/index.html").read_text() == "written away"
    assert home.run(nas, "cat tank/photos/index.html") == "written away"


@case(**HOME)
def an_app_that_is_not_root_writes_beside_the_standbys_own_files_and_under_a_name_that_it_has_given_up(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.write("config/db", "first")
    for name in ("own", "tmp"):
        home.write(f"config/{name}", "the standby's own", nuc)
    home.up("esphome", {"app": site(8001, volumes=["../config/esphome:/data"])})
    home.run(nas, "chown 1000:1000 config")
    home.protect("--stay")
    home.up("house", {"app": service(user="1000:1000", volumes=["../config:/config"])})
    move(home, nas, nuc, "esphome", "house")
    store(nuc, "house", "new", "/config/new")

    def is_copied_anew() -> bool:
        home.run(nuc, "rm -f config/tmp")
        time.sleep(2)  # the name has to be free at one round
        store(nuc, "house", "upload", "/config/tmp")
        home.wait_protected(nuc, "house")
        return home.file(nas, "config/.kith-standby-.kith-rest-h1/copy/tmp").exists()

    wait_for(is_copied_anew, 60, "the new file is copied")
    move(home, nuc, nas, "esphome", "house")
    assert home.run(nas, "cat config/new config/tmp") == "newupload"
    assert home.run(nuc, "ls config").split() == ["esphome", "own"]


def add_a_reader_away(home: Homelab, changes_home: bool) -> None:
    nas, nuc = home.primary, home.standby
    home.write("media/own/notes", "own ", nas if changes_home else nuc)
    home.up("torrent", {"app": site(8001, volumes=["../media/downloads:/data"])})
    for name in ("song", "album"):
        home.write(f"media/downloads/{name}", "moved ")
    home.protect("--return-after 5s")
    if changes_home:
        home.wait_protected(nas, "torrent")
        before = unit_record(nas).get("home")
        home.run(nas, "kith move --all h2 --home --yes")
        wait_for(lambda: unit_record(nas).get("home") != before, 60, "the new home has recorded itself", every=0.5)
        nas, nuc = nuc, nas
    for name in ("media/readme", "media/films/old", "media/films/index"):
        home.write(name, "home ", nas)
    home.run(nas, "chown 1000 media media/films")
    home.wait_protected(nas, "torrent")
    home.cut_power(nas)
    wait_running(nuc, "torrent")

    for name in ("media/films/new", "media/films/index"):
        home.write(name, "away ", nuc)
    home.run(nuc, "echo -n edited >> media/own/notes; mv media/downloads/song media")
    home.up("films", {"app": site(8002, volumes=["../media:/media:ro"])}, nuc)
    wait_for(lambda: ".kith-rest-h1" in items(nuc, "films"), 60, "the rest is listed", every=0.5)
    home.write("media/later", "later", nuc)
    home.boot(nas)
    wait_running(nas, "torrent", "films", timeout=120)
    reads = "exec", "films-app-1", "sh", "-c", "cd /media; cat readme films/old films/index films/new song later"
    assert nas.docker(*reads) == "home home home away moved later"
    assert home.run(nas, "stat -c %u media media/films").split() == ["1000", "1000"]
    assert not home.file(nas, "media/own").exists()
    home.wait_protected(nas, "torrent", "films")
    assert home.run(nuc, "cat media/own/notes") == "own edited"
    assert [host for _, host in kept(nas)] == [nas.name], kept(nas)
    assert home.run(nas, "find media/.*.kith-kept-* -type f -printf '%P: ' -exec cat {} +") == "films/index: away "

    move(home, nas, nuc, "torrent", "films")
    assert nuc.docker(*reads) == "home home home away moved later"
    home.wait_protected(nuc, "torrent", "films")
    assert home.run(nas, "cat media/readme media/films/new") == "home away "


@case(**HOME | {"patient": True})
def a_reader_of_a_parent_folder_that_is_added_on_the_standby_returns_and_each_host_keeps_its_files(lab):
    add_a_reader_away(Homelab(lab), changes_home=False)


@case(**HOME | {"patient": True})
def a_reader_of_a_parent_folder_that_is_added_on_the_former_home_returns_and_protects_the_new_homes_files(lab):
    add_a_reader_away(Homelab(lab), changes_home=True)


@case(**HOME | {"patient": True})
def a_file_manager_that_is_removed_while_the_home_is_down_is_forgotten_once_its_files_are_home(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("git", {"app": site(8001)})
    home.up("mail", {"app": site(8002)})
    home.protect("--return-after 5s")
    home.wait_protected(nas, "git", "mail")
    home.cut_power(nas)
    wait_running(nuc, "git", "mail")

    home.run(nuc, "cd git; docker compose down -v; cd ..; mv git chat; cd chat; docker compose up -d")
    wait_for(lambda: set(home.projects(nuc)) == {"chat", "mail"}, 60, "the old name is forgotten", every=0.5)
    home.up("git", {"app": site(8003, volumes=["./data:/data", "..:/other"])}, nuc)
    wait_for(lambda: items(nuc, "git") == [".kith-rest-h1", "git"], 60, "the rest is listed", every=0.5)
    wait_for(lambda: not unit_record(nuc)["taking"], 60, "the standby has claimed it", every=0.5)
    nuc.docker("exec", "git-app-1", "sh", "-c", "echo -n uploaded > /other/letter")
    home.run(nuc, "cd git; docker compose down -v; cd ..; rm -r git")
    wait_for(lambda: items(nuc, "git") == [".kith-rest-h1"], 60, "only the rest keeps it listed", every=0.5)

    home.boot(nas)
    wait_running(nas, "chat", "mail", timeout=120)
    wait_for(lambda: set(home.projects(nas)) == {"chat", "mail"}, 60, "kith forgets it", every=0.5)
    assert home.run(nas, "cat letter") == "uploaded" and not home.file(nas, "git").exists()


@case(**HOME | {"patient": True})
def two_hosts_with_a_reader_of_the_same_parent_folder_protect_each_other(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    for host, app in ((nas, "wiki"), (nuc, "dns")):
        home.write(f"apps/scripts-{host.name}/note", host.name, host)
        home.up(app, {"app": service(volumes=[f"../apps/{app}:/config"])}, host)
        home.up(f"backup-{host.name}", {"app": service(volumes=["../apps:/source:ro"])}, host)
        home.run(host, "kith protect --all --yes --stay")
    everything = dict.fromkeys(("wiki", "dns", "backup-h1", "backup-h2"), "protected")
    for target in (nuc, nas):
        wait_fates(home, nas, **everything)
        home.run(nas, f"kith move --all -p h1 {target.name} --yes")
        assert target.docker("exec", "backup-h1-app-1", "cat", "/source/scripts-h1/note") == "h1"
    wait_fates(home, nas, **everything)
    for host in (nas, nuc):
        wait_for(lambda: home.run(host, "ls -d apps/scripts-*").split() == [f"apps/scripts-{host.name}"], 60, "each has its own", every=1)
    assert kept(nas) == []
