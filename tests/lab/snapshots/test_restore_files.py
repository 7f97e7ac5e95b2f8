"""The everyday restore: single paths, little room, damage, undo and `kith snapshot verify`."""

import json
import os
import re
import stat

import images
import outside
import versions
from cases import case
from homelab import Homelab, service, site
from host import CommandFailed
from lab import wait_for
from outside import RestServer
from owner import Terminal
from registry import AT, Registry

RESTIC = {"agents": False, "patient": True, "images": ("restic",), "needs": (outside.programs, versions.compose), "seconds": 1200}
RESTORE = "kith snapshot restore --yes"


class Photos(Terminal):
    """One host with one project, whose service appends to library/stops when it stops."""

    def __init__(self, lab, image="lab:1"):
        super().__init__(lab, "photos")
        self.host, self.server = lab[0], RestServer(lab)
        self.path("library").mkdir(parents=True)
        self.compose(image)
        lab.start_agents(timeout=90)

    def compose(self, image, **keys):
        command = ["sh", "-c", "trap 'echo stop >> /library/stops; exit' TERM; sleep 9999 & wait"]
        app = {"image": image, "restart": "always", "command": command, "volumes": ["./library:/library", "db:/db"], **keys}
        self.path("compose.yaml").write_text(json.dumps({"services": {"app": app}, "volumes": {"db": {}}}))

    def path(self, name):
        return self.file(self.host, name)

    def sh(self, command):
        return self.run(self.host, command)

    def fails(self, command):
        try:
            said = self.sh(command)
        except CommandFailed as failure:
            return str(failure.out)
        raise AssertionError(f"`{command}` has worked: {said}")

    def deploy(self):
        self.sh(f"kith deploy; kith snapshot setup --env-file {self.server.env_file()} --at '0 0 29 2 *'")

    def container(self):
        return self.host.engine.containers("photos_app")[0]["Id"]

    def free_mb(self):
        disk = os.statvfs(self.path(""))
        return disk.f_bavail * disk.f_frsize >> 20

    def sent_during(self, work):
        """By the repository's server."""
        def sent():
            return json.loads(self.server.run("ip", "-j", "-s", "link", "show", "eth0"))[0]["stats64"]["tx"]["bytes"]
        before = sent()
        work()
        return sent() - before

    def faults(self):
        return [fault["code"] for fault in self.host.kith.get("/kith/v1/faults") if "snapshot" in fault["code"]]


@case(hosts=1, disk_mb=600, **RESTIC)
def a_project_that_fills_most_of_its_disk_comes_back_and_the_restore_is_undone(lab):
    photos = Photos(lab)
    disk = os.statvfs(photos.path(""))
    count = disk.f_blocks * disk.f_frsize * 70 // 100 >> 22
    photos.sh(f"cd library; head -c 4M /dev/urandom > 1; for n in $(seq 2 {count}); do cp 1 $n; done; ln 1 twin; echo first > stops")
    photos.deploy()
    photos.sh("kith snapshot create photos")
    content = photos.path("library/1").read_bytes()
    photos.sh("cd library; rm 2; echo new > added; touch -r 3 ../time; echo rot | dd of=3 conv=notrunc; touch -r ../time 3; chmod 600 4")

    free = photos.free_mb()
    assert "no room" in photos.fails("kith snapshot restore --into old") and not photos.path("old").exists()
    untouched = photos.path("library/5").stat()
    photos.sh(RESTORE)
    assert all(photos.path(f"library/{name}").read_bytes() == content for name in (1, 2, 3, 4, 5, count, "twin"))
    assert photos.path("library/stops").read_text() == "first\n" and not photos.path("library/added").exists()
    assert photos.path("library/4").stat().st_mode & 0o777 == 0o644
    assert photos.path("library/1").samefile(photos.path("library/twin"))
    after = photos.path("library/5").stat()
    assert (after.st_ino, after.st_mtime_ns, after.st_nlink) == (untouched.st_ino, untouched.st_mtime_ns, 1)
    assert free - photos.free_mb() < 25
    kept, = photos.path("").glob("library.kith-kept-*")
    assert sorted(path.name for path in kept.iterdir()) == ["3", "4", "added", "stops"]

    # The undo needs the snapshot's version of a file that was not replaced, and has changed since.
    photos.sh("echo later | dd of=library/5 conv=notrunc; kith snapshot restore --undo --yes")
    assert photos.path("library/5").read_bytes() == content and photos.path("library/3").read_bytes().startswith(b"rot")
    assert photos.path("library/added").exists() and not photos.path("library/2").exists() and not kept.exists()

    photos.sh("cd library; for n in $(seq 6 70); do echo other | dd of=$n conv=notrunc 2>/dev/null; done")
    free, container = photos.free_mb(), photos.container()
    assert "no room for the files that differ" in photos.fails(RESTORE)
    assert photos.container() == container and free - photos.free_mb() < 5 and not list(photos.path("").glob(".kith-restore*"))


@case(hosts=1, **RESTIC)
def one_path_comes_back_and_nothing_else_changes(lab):
    photos = Photos(lab)
    photos.sh("mkdir -p 'library/2026/june [x]' library/post outside; cd library; echo one > post/letter; "
              "head -c 3M /dev/urandom > '2026/june [x]/beach.jpg'; head -c 20M /dev/urandom > film; chown 12:34 2026")
    photos.deploy()
    photos.sh("kith exec app sh -c 'echo old > /db/rows'; kith snapshot create photos")
    beach, top = "library/2026/june [x]/beach.jpg", photos.folder
    content = photos.path(beach).read_bytes()
    listing = photos.sh("kith snapshot files")
    assert f"{top}/{beach}\n" in listing and "photos_db/rows\n" in listing and "definitions" not in listing, listing
    assert [one["path"] for one in json.loads(photos.sh("kith snapshot files --path db --format json 2>/dev/null"))] == [
        "photos_db", "photos_db/rows"]
    assert f"Did you mean {top}/library/post/letter?" in photos.fails(f"{RESTORE} --path library/post/leter")
    for outer in ("library/../../../etc/passwd", "photos_db/../../etc", "/etc/passwd"):
        assert "outside the project" in photos.fails(f"{RESTORE} --path {outer}")

    photos.sh("rm -r library/2026; echo two > library/post/letter; kith exec app sh -c 'echo new > /db/rows; echo new > /db/more'")
    container = photos.container()
    own = photos.sent_during(lambda: photos.sh(f"{RESTORE} --path '{beach}'"))
    assert photos.path(beach).read_bytes() == content and photos.path("library/2026").stat().st_uid == 12
    assert photos.path("library/post/letter").read_text() == "two\n" and photos.container() == container
    part = next(one["id"] for one in photos.server.snapshots() if "part=1" in one["tags"])
    plain = photos.sent_during(lambda: photos.host.run(
        "env", *(f"{key}={value}" for key, value in photos.server.environment().items()), str(images.CONDA_IMAGES["restic"].program()),
        "restore", "--no-cache", part, "--include", "beach.jpg", "--target", f"{top}/plain"))
    print(f"one file: kith has downloaded {own} bytes, and restic {plain}")
    assert len(content) < own <= 2 * plain

    photos.sh(f"{RESTORE} --path app:/db/rows")
    assert photos.sh("kith exec app cat /db/rows /db/more").split() == ["old", "new"] and photos.container() != container
    photos.sh("kith exec app sh -c 'echo newer > /db/more'; kith snapshot restore --undo --yes")
    assert photos.sh("kith exec app cat /db/rows /db/more").split() == ["new", "newer"]

    photos.sh("mkdir -m 755 old; kith snapshot restore --path library/post --into old")
    assert photos.path("old/post/letter").read_text() == "one\n" and photos.path("old").stat().st_mode & 0o777 == 0o700
    photos.sh("rm -r library/post; ln -s ../outside library/post")
    assert "no longer a folder" in photos.fails(f"{RESTORE} --path library/post/letter") and not list(photos.path("outside").iterdir())

    photos.compose("lab:1", environment={"EDITION": "second"})
    photos.sh(f"kith deploy; {RESTORE}")
    assert "EDITION" not in photos.sh("kith exec app env")
    photos.sh("kith snapshot restore --undo --yes")
    assert "EDITION=second" in photos.sh("kith exec app env") and photos.path("library/post").is_symlink()


@case(hosts=1, **RESTIC)
def an_undo_brings_back_hard_links(lab):
    photos = Photos(lab)
    photos.sh("cd library; mkdir post; head -c 20M /dev/urandom > film; echo one > post/letter")
    photos.deploy()
    photos.sh("kith snapshot create photos")
    photos.sh("cd library; ln film favourite; echo two > post/letter; ln post/letter pinned")
    film, favourite, letter, pinned = (photos.path(f"library/{name}") for name in ("film", "favourite", "post/letter", "pinned"))
    content = film.read_bytes()

    photos.sh(f"{RESTORE}; echo later | dd of=library/film conv=notrunc; {RESTORE} --undo")
    assert film.samefile(favourite) and film.read_bytes() == content and letter.samefile(pinned)

    photos.sh(f"{RESTORE} --path library/post")
    assert (letter.read_text(), pinned.read_text()) == ("one\n", "two\n")
    photos.sh(f"{RESTORE} --undo")
    assert letter.samefile(pinned) and letter.read_text() == "two\n" and letter.stat().st_nlink == 2

    # The marks of a builder's layers, which come after a checkpoint that has left the film in place.
    os.mknod(photos.path("library/deleted"), stat.S_IFCHR, 0)
    os.setxattr(photos.path("library/post"), "trusted.overlay.opaque", b"y")
    photos.sh(f"kith snapshot create photos; rm -r library/deleted library/post; {RESTORE}")
    assert photos.path("library/deleted").is_char_device() and os.getxattr(photos.path("library/post"), "trusted.overlay.opaque") == b"y"
    assert film.read_bytes() == content


@case(hosts=1, **RESTIC)
def damage_is_named_and_stays_a_fault_until_a_snapshot_is_whole(lab):
    photos = Photos(lab)
    server, letter = photos.server, photos.path("library/letter")
    letter.write_text("one")
    attributes = {"security.NTACL": b"\x04\x00acl", "trusted.note": b"kept"}
    for name, value in attributes.items():
        os.setxattr(letter, name, value)
    photos.deploy()
    photos.sh("kith snapshot create photos")
    assert "(100%)" in photos.sh("kith snapshot verify photos") and re.search(r"photos .* ago, 100%", photos.sh("kith status"))
    earlier = set(server.folder().glob("data/*/*"))
    photos.sh("head -c 2M /dev/urandom > library/holiday.mp4; kith snapshot create photos")
    assert "(100%)" not in photos.sh("kith snapshot verify photos --budget 1M")
    pack = max(set(server.folder().glob("data/*/*")) - earlier, key=lambda path: path.stat().st_size)
    content = bytearray(pack.read_bytes())
    content[len(content) // 2] ^= 1
    pack.write_bytes(content)
    film = photos.path("library/holiday.mp4").read_bytes()
    letter.unlink()

    said = photos.fails(RESTORE)
    assert "library/holiday.mp4" in said and "--skip-damaged" in said and not letter.exists(), said
    assert photos.faults() == ["snapshot_damaged"]
    assert "library/holiday.mp4" in photos.fails("kith snapshot restore --path library --into old")
    assert [path.name for path in photos.path("old/library").iterdir()] == ["letter"]
    said = photos.fails(f"{RESTORE} --skip-damaged")
    assert "only partly restored" in said and "library/holiday.mp4" in said, said
    assert photos.path("library/holiday.mp4").read_bytes() == film
    assert {name: os.getxattr(letter, name) for name in attributes} == attributes

    photos.sh("kith snapshot create photos")
    assert "library/holiday.mp4" in photos.fails("kith snapshot verify photos") and photos.faults() == ["snapshot_damaged"]
    server.run("env", "-C", lab.dir, images.CONDA_IMAGES["restic"].program(), "--no-cache", "repair", "packs", pack.name,
               env=server.environment())
    photos.sh("kith snapshot create photos")
    wait_for(lambda: not photos.faults(), 180, "the agent has verified the new snapshot by itself", every=1)
    wait_for(lambda: not any(len(name) == 64 for name in photos.host.docker("volume", "ls", "-q").split()), 30, "no scratch volume is left")


@case(hosts=1, **RESTIC)
def a_private_image_is_pulled_with_the_users_login(lab):
    image = f"{AT}/private:1"
    photos = Photos(lab, image)
    Registry(lab).push(photos.host, image)
    login = f"export DOCKER_CONFIG={lab.dir}/docker-config"
    photos.sh(f"{login}; kith deploy; kith snapshot setup --env-file {photos.server.env_file()} --at @yearly; kith snapshot create photos")
    photos.host.kith_docker("stack", "rm", "photos")
    wait_for(lambda: not photos.host.engine.containers("photos_app"), 60, "the service has gone")
    wait_for(lambda: photos.sh(f"docker images -q {AT}/private | sort -u | xargs -r docker rmi -f") == "", 60, "its image has gone")
    assert "`docker pull" in photos.fails(RESTORE)
    photos.sh(f"{login}; {RESTORE}")
    assert photos.host.engine.running("photos_app") == 1


@case(hosts=2, **RESTIC)
def a_project_that_is_protected_in_place_gets_back_a_path_and_undoes_a_restore(lab):
    home, server = Homelab(lab), RestServer(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.release("shop:latest", 1)
    home.up("shop", {"app": service(image="shop", volumes=["./data:/data"])})
    home.run(nas, "head -c 20M /dev/urandom > shop/data/bulk")
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly; kith snapshot create shop")
    listing = home.run(nuc, "kith snapshot files wiki")
    assert "wiki/data/index.html" in listing and "shop/" not in listing and "/run/kith" not in listing, listing
    assert "(100%)" in home.run(nuc, "kith snapshot verify wiki")

    home.run(nas, f"cd wiki; rm data/index.html; {RESTORE} --path data/index.html")
    home.wait_page(8001, "wiki ok")
    home.write("wiki/data/index.html", "defaced")
    home.run(nuc, f"{RESTORE} wiki --path data/index.html")
    home.wait_page(8001, "wiki ok")
    assert "was not of shop" in home.refused(nas, "kith snapshot restore shop --undo --yes")

    home.release("shop:latest", 2)
    home.compose("shop", "up -d")
    home.write("shop/data/order", "new")
    home.wait_protected(nas, "shop")

    def shop(host):
        return host.docker("exec", "shop-app-1", "sh", "-c", "echo $VERSION; ls /data").split()

    assert "is not UTF-8" in home.refused(nas, f"{RESTORE} shop --path \"data/$(printf 'lat\\351')\"")
    said = home.run(nas, f"cd shop; {RESTORE} shop 2>&1")
    assert all(words in said for words in ("shop goes back to", "shop is restored to", "your shell is still in")), said
    assert "/run/kith" not in said, said
    assert shop(nas) == ["1", "bulk", "index.html"]
    home.run(nuc, "kith snapshot restore shop --undo --yes")
    assert shop(nas) == ["2", "bulk", "index.html", "order"]
    home.run(nas, "kith move --all h2")
    home.wait_page(8001, "wiki ok")
    assert shop(nuc) == ["2", "bulk", "index.html", "order"]
    nas.stop_agent()
    wait_for(lambda: "is on h1, which is down" in home.refused(nuc, "kith snapshot restore shop --undo --yes"), 30, "it names the host")
