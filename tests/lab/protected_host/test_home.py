"""Each project of a protected host has its own fate, and the way home loses and displaces nothing."""

import signal
import subprocess
import sys
from pathlib import Path

import bare_host
import suggestions
import versions
from cases import case, down
from folders import mount_own_folder
from home_projects import HOME, store, take_port, wait_fates, wait_running
from homelab import GATE, UNIT, Homelab, inspect_all, running, service, site, starts
from lab import image_tar
from owner import DISK_MB, wait_protected
from polling import wait_for

SYSTEMD = HOME | {"systemd": True, "disk_mb": DISK_MB}
SOON = "--return-after 10s"
# An empty FUSE share. It answers INIT, GETATTR and STATFS, and finds no name.
SHARE = """
import ctypes, os, struct, sys
fuse = os.open("/dev/fuse", os.O_RDWR)
options = b"fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other" % fuse
assert not ctypes.CDLL(None).mount(b"nas:/films", sys.argv[1].encode(), b"fuse.sshfs", 0, options)
print(os.getpid(), flush=True)
answers = {26: struct.pack("4I2HI", 7, 22, 0, 0, 0, 0, 4096), 17: bytes(80), 27: bytes(16), 28: b"", 29: b"",
           3: bytes(16) + struct.pack("6Q10I", 1, 0, 0, 0, 0, 0, 0, 0, 0, 0o40755, 2, 0, 0, 0, 4096, 0)}
while True:
    _, code, unique = struct.unpack_from("IIQ", os.read(fuse, 1 << 20))
    body, error = answers.get(code, b""), 0 if code in answers else -2 if code == 1 else -38
    if code not in (2, 36, 42):
        os.write(fuse, struct.pack("IiQ", 16 + len(body), error, unique) + body)
"""


def stored(host, project, path="/data/index.html"):
    return host.docker_exec(f"{project}-app-1", "cat", path)


def shut_down(home, host):
    """What kith-handover.service and Docker's unit do."""
    home.run(host, "kith leave --shutdown || :")
    host.stop_docker(timeout=90)
    host.power_off()


def plug_in_usb(home, host):
    host.run("sh", "-ec", 'mkdir -p "$0" "$1"; mount --bind "$0" "$1"', f"{host.dir}/usb", f"{home.folder}/usb")


def boot_with_usb(home, host):
    host.power_on(mount=lambda _: (mount_own_folder(host), plug_in_usb(home, host)))
    host.start_agent(timeout=60)


def films_on_usb(home):
    for host in (home.primary, home.standby):
        plug_in_usb(home, host)
    home.write("usb/films/index.html", "films ok")
    home.up("films", {"app": site(8005, volumes=["../usb/films:/data"])})


@case(**HOME | {"seconds": 1200})
def three_projects_in_trouble_hold_up_no_other_in_a_power_cut_or_a_shutdown(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    healthy, troubled = ("wiki", "vault"), ("shop", "mail", "films")
    home.release("shop:latest", 1)
    for port, name in enumerate(("wiki", "vault", "mail"), 8001):
        home.up(name, {"app": site(port)})
    home.up("shop", {"app": site(8004, image="shop")})
    films_on_usb(home)
    home.protect(SOON)
    before = starts(nas)
    nas.kith_docker("service", "update", "--label-add", "io.kith.volume-max-lag=40s", f"{UNIT}_containers", timeout=120)
    home.wait_protected(nas)
    assert starts(nas) == before, "a label restarts nothing"

    # The standby boots without its disk, cannot load the new image of the shop, and has a program on the port of mail.
    nuc.power_off()
    home.boot(nuc)
    nuc.run("mount", "-t", "tmpfs", "-o", "ro", "none", f"{nuc.docker_root}/tmp")
    take_port(nuc, 8003)
    home.release("shop:latest", 2)
    home.compose("shop", "up -d")

    wait_fates(home, nas, 180, shop="too_old")
    for loss, lose in (("a power cut", home.cut_power), ("a shutdown", lambda host: shut_down(home, host))):
        # After a return, a copy that has had no round yet counts as a first copy.
        wait_fates(home, nas, wiki="protected", vault="protected", mail="unfit", shop="too_old first_copy",
                   films="unfit too_old first_copy")
        for name in healthy + troubled:
            store(nas, name, f"before {loss}")
        if loss == "a power cut":
            wait_protected(nas, "wiki")
            wait_protected(nas, "vault")
        lose(nas)
        wait_running(nuc, *healthy)
        listed = wait_fates(home, nuc, **dict.fromkeys(troubled, "left"))
        assert {listed[name]["data_on"] for name in troubled} == {nas.name}
        home.wait_page(8001, f"before {loss}")
        assert stored(nuc, "vault") == f"before {loss}"
        store(nuc, "wiki", f"after {loss}")

        boot_with_usb(home, nas)
        wait_running(nas, *healthy, *troubled, timeout=240)
        assert not running(nuc)
        assert [stored(nas, name) for name in ("wiki", *troubled)] == [f"after {loss}", *[f"before {loss}"] * 3]
        assert nas.docker_exec("shop-app-1", "sh", "-c", "echo $VERSION") == "2\n"
    assert not home.file(nuc, "usb/films").is_dir(), "the standby has written below the mount point of its missing disk"


@case(**HOME)
def a_project_that_was_left_starts_on_its_copy_on_request(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.up("mail", {"app": site(8002)})
    home.protect()
    program = take_port(nuc, 8002)
    wait_fates(home, nas, wiki="protected", mail="unfit")
    assert "8002" in home.refused(nas, "kith move --all h2")
    said = home.run(nas, "timeout 30 kith protect --all --yes 2>&1")
    assert "1 project is protected" in said and "warning: mail cannot follow" in said, said
    home.cut_power(nas)
    Path(nas.dir, "srv/stacks/mail/data/late").write_text("a write that the standby has missed")
    wait_running(nuc, "wiki")
    wait_fates(home, nuc, mail="left")
    assert "8002" in home.refused(nuc, "kith start --on-copy -p mail --yes")
    assert home.projects(nuc)["mail"]["fate"] == "left"

    program.terminate()
    program.wait()
    command = suggestions.find(nuc.cli("status", check=False).stdout, "--on-copy")
    assert suggestions.attempt(nuc, command, answer="n").status == 1 and running(nuc) == {"wiki-app-1"}
    suggestions.run(nuc, command, limit=200, answer="y")
    home.wait_page(8002, "mail ok")
    store(nuc, "mail", "on the copy")

    home.boot(nas)
    home.wait_protected(nuc, "wiki", "mail")
    home.run(nas, "kith move --all h1")
    home.wait_page(8002, "on the copy")
    assert not home.file(nas, "mail/data/late").exists()
    assert list(home.file(nas, "").rglob("late")), "the newer data of the home has not been set aside"


@case(**SYSTEMD, patient=True)
def a_prune_or_an_uninstall_takes_nothing_from_a_project_that_was_left(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.release("mail:latest", 1)
    home.up("wiki", {"app": site(8001, volumes=["./data:/data", "old:/old"])}, volumes={"old": {}})
    home.up("mail", {"app": site(8002, image="mail", volumes=["./data:/data", "rows:/rows", "/queue"])}, volumes={"rows": {}})
    home.up("viewer", {"app": site(8003, volumes=["./data:/data", "../mail/data:/mail:ro", "index:/index"])}, volumes={"index": {}})
    store(nas, "viewer", "the viewer's own", "/index/last")
    home.protect()
    take_port(nuc, 8002)
    wait_fates(home, nas, wiki="protected", viewer="protected", mail="unfit")

    def prune_while_waiting(host, volume):
        place = host.docker("volume", "inspect", "-f", "{{.Mountpoint}}", volume).strip()
        wait_for(lambda: "kith-left" in home.run(host, f"readlink {place} || :"), 90, f"{volume} is sheltered")
        home.run(host, "docker container prune -f; docker volume prune -f; docker volume prune -af")

    for path in ("/rows/last", "/queue/last"):
        store(nas, "mail", "only at home", path)
    home.run(nas, "kith move --all h2 --yes")
    wait_fates(home, nas, mail="left")
    assert "mail was left here" in home.refused(nas, "kith uninstall")
    wait_running(nuc, "wiki")
    prune_while_waiting(nuc, "viewer_index")

    # Meanwhile the owner removes a volume, which a stopped container on the home still names.
    home.up("wiki", {"app": site(8001)}, nuc)
    home.run(nuc, "docker volume rm wiki_old")
    wait_for(lambda: "wiki_old" in nuc.cli("volume", "ls", "--orphans"), 60, "the removal is recorded")
    home.run(nas, "docker rm mail-app-1; docker volume prune -f; docker volume prune -af; docker network prune -f; docker image prune -af")
    home.run(nas, "kith move --all h1")
    wait_running(nas, "wiki", "mail", "viewer")
    assert "wiki_old" not in nas.docker("volume", "ls", "-q")

    # The home boots alone, and waits for the other hosts.
    others = [host for host in lab if host is not nas]
    for host in (*others, nas):
        home.cut_power(host)
    home.boot(nas)
    prune_while_waiting(nas, "mail_rows")
    for host in others:
        home.boot(host)
    wait_running(nas, "wiki", "mail", "viewer")
    assert [stored(nas, "mail", path) for path in ("/rows/last", "/queue/last")] == ["only at home"] * 2
    assert stored(nas, "viewer", "/index/last") == "the viewer's own"
    home.compose("viewer", "down -v")
    home.compose("mail", "down -v")
    assert "mail_rows" not in nas.docker("volume", "ls", "-q")
    # A container that kith has created mounts its anonymous volume by name, so `down -v` spares that.
    nas.docker("volume", "prune", "-f")
    assert not (remaining := nas.docker("volume", "ls", "-q")), remaining


@case(**HOME, hosts=2)
def a_disk_that_is_missing_at_a_boot_holds_only_its_project(lab):
    home = Homelab(lab)
    nas = home.primary
    home.up("wiki", {"app": site(8001)})
    films_on_usb(home)
    home.protect()
    store(nas, "films", "the newest")
    nas.power_off()
    home.boot(nas)
    wait_running(nas, "wiki")
    wait_fates(home, nas, films="held")
    assert "kith:" in home.refused(nas, "docker start films-app-1")
    store(nas, "wiki", "without the disk")
    wait_for(lambda: next(home.file(home.standby, "").glob(".*wiki/copy/data/index.html")).read_text() == "without the disk",
             60, "the neighbour is copied")

    plug_in_usb(home, nas)
    wait_running(nas, "wiki", "films")
    assert stored(nas, "films") == "the newest"
    home.wait_protected(nas, "wiki", "films")


@case(**HOME)
def a_project_in_its_first_copy_waits_for_its_host(lab):
    lab[0].write_config(volumes={"bandwidth_mbit": 4})
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.up("photos", {"app": site(8002)})
    home.protect(SOON)
    home.run(nas, "mkdir library music; head -c 300M /dev/urandom | tee library/all > music/all")
    home.up("photos", {"app": site(8002, volumes=["./data:/data", "../library:/library"])})
    home.up("player", {"app": site(8003, volumes=["./data:/data", "../music:/music", "/rows"])})

    for loss, lose in (("a shutdown", lambda host: shut_down(home, host)), ("a power cut", home.cut_power)):
        wait_fates(home, nas, wiki="protected", photos="first_copy", player="first_copy")
        for name in ("wiki", "photos", "player"):
            store(nas, name, f"before {loss}")
        store(nas, "player", loss, "/rows/last")
        wait_protected(nas, "wiki")
        lose(nas)
        wait_running(nuc, "wiki")
        wait_fates(home, nuc, photos="left", player="left")
        home.boot(nas)
        wait_running(nas, "wiki", "photos", "player", timeout=240)
        assert {stored(nas, name) for name in ("wiki", "photos", "player")} == {f"before {loss}"}
        assert stored(nas, "player", "/rows/last") == loss and home.file(nas, "library/all").stat().st_size == 300 << 20


@case(**HOME, hosts=2, patient=True)
def a_clone_a_link_an_open_shell_and_a_stop_survive_a_move(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.run(nas, f"mkdir -p {home.folder}/disk/films; ln -s disk {home.folder}/link")
    home.up("fetch", {"app": service(volumes=[f"{home.folder}/link/films:/media"])})
    home.up("player", {"app": service(volumes=[f"{home.folder}/disk/films:/media"])})
    home.up("mail", {"app": service("echo started >> /data/starts", volumes=["./data:/data"])})
    home.up("grumpy", {"app": service("trap 'exit 1' TERM")})
    assert "4 projects" in home.protect()

    # The clone has all of Compose's labels.
    home.run(nas, "docker commit mail-app-1 mail:saved; docker run --name clone mail:saved ls /")
    home.wait_protected(nas)
    said = home.refused(nas, "cd mail; kith move --all h2; while test -d $PWD/data; do sleep 0.2; done; "
                             "docker compose --progress quiet --project-directory $(pwd -P) -p other up -d")
    assert "kith:" in said and not running(nas), said
    assert "kith:" in home.refused(nas, "cd .kith-standby-mail/copy; docker compose --progress quiet up -d")
    assert not running(nas)
    home.run(nas, "docker rm other-app-1 copy-app-1; docker network prune -f")
    wait_running(nuc, "fetch", "player", "mail", "grumpy")
    store(nuc, "fetch", "a film", "/media/new")
    assert stored(nuc, "player", "/media/new") == "a film"
    store(nuc, "player", "seen", "/media/watched")

    home.wait_protected(nuc)
    home.run(nas, "kith move --all h1; docker stop grumpy-app-1")
    stopped = inspect_all(nas)["grumpy-app-1"]["State"]
    assert stopped["ExitCode"] == 1
    wait_for(lambda: home.projects(nas)["grumpy"]["protection"] == "stopped", 60, "the stop counts")
    home.wait_protected(nas)
    assert inspect_all(nas)["grumpy-app-1"]["State"]["StartedAt"] == stopped["StartedAt"]
    wait_running(nas, "fetch", "player", "mail")
    assert "clone" in inspect_all(nas) and stored(nas, "mail", "/data/starts").split() == ["started"] * 3
    assert home.file(nas, "link").is_symlink() and stored(nas, "fetch", "/media/watched") == "seen"
    assert stored(nas, "player", "/media/new") == "a film"


@case(**HOME, hosts=2, patient=True)
def an_image_follows_although_the_other_host_has_its_content_under_another_name(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.protect()
    for name, host, other in (("first", nas, nuc), ("second", nuc, nas)):
        home.release(f"{name}:latest", 1, host)  # one content, and two IDs
        home.up(name, {"app": service(image=name)}, host)
        home.wait_protected(host, name)
        home.run(host, f"kith move --all {other.name}")
    wait_running(nas, "wiki", "first", "second")


@case(**HOME, hosts=2, patient=True)
def a_project_that_is_removed_just_before_docker_restarts_holds_up_no_other(lab):
    home = Homelab(lab)
    nas = home.primary
    home.up("wiki", {"app": site(8001)})
    home.up("links", {"app": service(volumes=["rows:/rows"])}, volumes={"rows": {}})
    home.protect()
    home.compose("links", "down -v; cd ..; rm -r links")
    nas.restart_docker()
    wait_running(nas, "wiki")
    home.wait_page(8001, "wiki ok")
    wait_fates(home, nas, wiki="protected")


@case(**HOME, hosts=2, patient=True)
def a_hung_share_holds_up_no_other_project(lab):
    home = Homelab(lab)
    nas = home.primary
    home.write("share/.mount-point", "")
    server = nas.spawn(sys.executable, "-c", SHARE, f"{home.folder}/share", stdout=subprocess.PIPE, text=True).stdout.readline().strip()
    assert server, "the share is not mounted"
    home.up("films", {"app": service(volumes=["../share:/media:ro"])})
    home.up("wiki", {"app": site(8001)})
    home.up("vault", {"app": site(8002)})
    assert "Not protected: films" in home.protect()
    nas.run("kill", "-STOP", server)
    try:
        for edition in ("first", "second"):  # by the second, kith has met the share
            home.compose("wiki", "up -d --force-recreate")
            for name in ("wiki", "vault"):
                store(nas, name, edition)
                wait_for(lambda: next(home.file(home.standby, "").glob(f".*{name}/copy/data/index.html")).read_text() == edition,
                         90, f"{name} is copied")
    finally:
        nas.run("kill", "-CONT", server)


@case(**HOME)
def what_a_prune_takes_from_a_waiting_host_comes_back(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.release("shop:latest", 1)
    home.up("wiki", {"app": site(8001)})
    home.up("shop", {"app": site(8002, image="shop", volumes=["./data:/data", "/rows"])})
    store(nas, "shop", "an order", "/rows/all")
    home.protect(SOON)
    home.wait_protected(nas)
    lab.cut_power(*lab)
    # Before kith has started, nothing guards the volume, so it comes back from the standby.
    nas.power_on(mount=mount_own_folder)
    home.run(nas, "docker system prune -af --volumes")
    assert not inspect_all(nas) and not nas.docker("volume", "ls", "-q")
    lab.on_switch("ip", "neighbour", "flush", "to", nas.address)
    nas.start_agent(wait=False)
    lab.each(home.boot, lab.others(nas.name))
    wait_running(nas, "wiki", "shop", timeout=360)
    assert stored(nas, "shop", "/rows/all") == "an order" and not running(nuc)
    home.wait_protected(nas, "wiki", "shop")


@case(**HOME | {"patient": True})
def an_update_that_a_power_cut_and_a_prune_have_hidden_starts_no_older_version(lab):
    home = Homelab(lab)
    nas = home.primary
    home.release("shop:latest", 1)
    home.up("wiki", {"app": site(8001)})
    home.up("shop", {"app": site(8002, image="shop")})
    home.protect("--no-sync")  # a synchronous project's container does not start before the agent has heard of it
    home.release("shop:latest", 2)
    nas.agent.send_signal(signal.SIGSTOP)
    home.compose("shop", "up -d --timeout 0")
    lab.cut_power(*lab)
    nas.power_on(mount=mount_own_folder)
    home.run(nas, "docker container prune -f")
    lab.on_switch("ip", "neighbour", "flush", "to", nas.address)
    nas.start_agent(wait=False)
    lab.each(home.boot, lab.others(nas.name))
    wait_running(nas, "wiki", timeout=120)
    wait_for(lambda: "docker compose up -d" in home.projects(nas)["shop"]["summary"], 60, "status asks for the update", every=0.5)
    assert "shop-app-1" not in inspect_all(nas)
    home.compose("shop", "up -d")
    home.wait_protected(nas, "wiki", "shop")
    assert nas.docker_exec("shop-app-1", "sh", "-c", "echo $VERSION").strip() == "2"


@case(**HOME)
def what_the_owner_does_while_the_home_is_off_comes_home_and_displaces_nothing(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    for port, name in enumerate(("wiki", "recipes", "links", "shop"), 8001):
        home.up(name, {"app": site(port, volumes=["./data:/data", "rows:/rows"])}, volumes={"rows": {}})
        store(nas, name, "old", "/rows/all")
    home.write("media/film", "the owner's film")
    home.up("films", {"app": service(volumes=["../media:/media:ro"])})
    home.protect(f"{SOON} --skip films")
    home.wait_protected(nas)
    home.cut_power(nas)
    wait_running(nuc, "wiki", "recipes", "links", "shop")

    home.compose("recipes", "down; cd ..; mv recipes food; cd food; docker compose --progress quiet up -d", nuc)
    home.compose("links", "down -v; cd ..; rm -r links", nuc)
    home.compose("shop", "down -v", nuc)
    home.up("fetch", {"app": service("touch /media/new", volumes=["../media:/media"])}, nuc)
    wait_for(lambda: {"food", "fetch"} <= set(home.projects(nuc)) and "links" not in home.projects(nuc), 60, "the changes are recorded")
    home.boot(nas)
    wait_running(nas, "wiki", "food", "films", timeout=240)
    wait_for(lambda: f"other data in {home.folder}/media" in home.projects(nas)["fetch"]["behind"], 60, "status says why fetch has stayed")
    assert [path.name for path in home.file(nas, "media").iterdir()] == ["film"]
    assert running(nuc) == {"fetch-app-1"} and home.file(nuc, "media/new").exists()
    home.wait_protected(nas, "wiki", "food")
    home.wait_page(8002, "recipes ok")
    assert set(inspect_all(nas)) == {"wiki-app-1", "food-app-1", "films-app-1"}
    home.run(nas, "docker restart films-app-1")
    assert stored(nas, "films", "/media/film") == "the owner's film"
    home.compose("shop", "up -d")
    assert nas.docker_exec("shop-app-1", "ls", "/rows") == "", "the volume that the owner has deleted is used again"
    home.wait_protected(nas, "shop")


@case(**HOME)
def a_standby_that_was_off_keeps_its_own_project_of_the_same_name(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    monitor = {"app": service(volumes=["./data:/data"])}
    home.up("wiki", {"app": site(8001)})
    home.up("monitor", monitor, nuc)
    store(nuc, "monitor", "the standby's")
    home.protect()
    nuc.power_off()
    wait_for(lambda: down(nas, nuc.name), 60, "the standby is down")
    home.up("monitor", monitor)
    wait_for(lambda: "monitor" in home.projects(nas), 60, "the new project is listed")
    home.boot(nuc)
    wait_protected(nas, "wiki")
    assert home.projects(nas)["monitor"]["protection"] != "protected"
    nuc.docker("restart", "monitor-app-1")

    before = starts(nuc)["monitor-app-1"]
    home.cut_power(nas)
    wait_running(nuc, "wiki", "monitor")
    assert starts(nuc)["monitor-app-1"] == before and stored(nuc, "monitor") == "the standby's"


def enable_unit(home, name, after="", lenient=""):
    """A unit that runs `compose up -d` at the boot, and `compose down` at the shutdown."""
    home.primary.path(f"/etc/systemd/system/{name}.service").write_text(
        f"[Unit]\nRequires=docker.service\nAfter=docker.service {after}\n[Service]\nType=oneshot\nRemainAfterExit=yes\n"
        f"WorkingDirectory={home.folder}/{name}\nExecStart={lenient}{versions.compose()} up -d\nExecStop={versions.compose()} down\n"
        "[Install]\nWantedBy=multi-user.target\n")
    home.run(home.primary, f"systemctl daemon-reload; systemctl enable --now {name}")


@case(**SYSTEMD)
def projects_of_systemd_units_survive_a_reboot_and_a_shutdown_of_both_hosts(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    nas.boot_states = ("running", "starting", "degraded")
    names = ("plain", "early", "beside")
    for port, name in enumerate(names, 8001):
        home.up(name, {"app": site(port)})
    enable_unit(home, "early", after="kith-handover.service", lenient="-")
    enable_unit(home, "beside")
    home.protect(SOON)

    store(nas, "early", "before the reboot")
    bare_host.shut_down(nas)
    wait_running(nuc, *names)
    home.wait_page(8002, "before the reboot")
    store(nuc, "early", "on the standby")
    home.boot(nas)
    wait_running(nas, *names, timeout=240)
    home.wait_page(8002, "on the standby")
    home.wait_protected(nas, *names)

    home.run(nas, "systemctl start early beside")  # the gate has refused their start, so they would not stop
    for host in (nuc, nas):
        bare_host.shut_down(host)
    for host in (nuc, nas):
        home.boot(host)
    wait_running(nas, *names, timeout=240)
    home.wait_protected(nas, *names)


@case(**SYSTEMD)
def dockers_own_folder_stays_and_an_uninstall_keeps_the_containers(lab):
    nas, nuc, _ = lab
    nas.stop_docker()
    nas.docker_root = "/var/data/docker"
    nas.start_docker()
    nas.import_image(image_tar())
    home = Homelab(lab)
    home.up("wiki", {"app": site(8001, volumes=["rows:/data"])}, volumes={"rows": {}})
    home.up("agent", {"app": service(volumes=["/var/run/docker.sock:/var/run/docker.sock", f"{nas.docker_root}/volumes:/volumes"])})
    nas.docker("run", "-d", "--name=notes", "--restart=unless-stopped", "-v", "/rows", lab.image)
    store(nas, "wiki", "at home")
    home.protect(SOON)
    home.cut_power(nas)
    home.wait_page(8001, "at home")
    store(nuc, "wiki", "on the standby")
    home.boot(nas)
    names = {"wiki-app-1", "agent-app-1", "notes"}
    wait_for(lambda: running(nas) == names, 240, "the projects are at home", every=0.5)
    home.wait_page(8001, "on the standby")
    assert not nas.path(f"{nas.docker_root}/volumes").is_symlink()
    home.wait_protected(nas)

    # After a blackout only the home returns, and its owner follows the guide for a broken kith.
    nas.drive.sync()
    lab.cut_power(*lab)
    home.boot(nas)
    home.run(nas, f"systemctl stop kith; rm {GATE}; docker start wiki-app-1 notes")
    before = starts(nas)
    home.run(nas, "kith uninstall")
    assert starts(nas) == before and set(before) == names and running(nas) == {"wiki-app-1", "notes"}
