"""Large transfers of a protected host: their interruptions, their share of the link, and their room on the standby."""

import os
import time
from pathlib import Path

from cases import case
from copies import kill_copier, warnings
from home_projects import HOME
from homelab import UNIT, Homelab, service, site
from phone import Phone
from polling import wait_for

MB = 1 << 20


def sent_by(host):
    return int(Path(f"/proc/{host.init.pid}/net/dev").read_text().partition(" eth0:")[2].split()[8])


def status(host):
    return " ".join(host.cli("status", check=False, timeout=90).stdout.split())


def fill(folder, count, size):
    folder.mkdir(parents=True)
    for number in range(count):
        (folder / str(number)).write_bytes(os.urandom(size))


def same_files(source, copy):
    return {one.name: one.read_bytes() for one in source.iterdir()} == {one.name: one.read_bytes() for one in copy.iterdir()}


def connections(host):
    return {line.split()[2] for line in host.run("ss", "-Htn", "state", "established", "dport", "=", "7120").splitlines()}


@case(**HOME | {"patient": True, "seconds": 900})
def an_import_on_a_slow_link_is_sent_once_and_delays_no_other_project(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("photos", {"app": site(8001)})
    home.up("notes", {"app": service("while usleep 200000; do date >> /data/rows; done", volumes=["./data:/data"])})
    home.protect()
    home.wait_protected(nas)

    def slow_down():
        """A router's queue holds seconds of data."""
        lab.on_switch("tc", "qdisc", "replace", "dev", nuc.port, "root", *"tbf rate 20mbit burst 64k latency 3s".split())

    slow_down()
    size, before = 180 * MB, sent_by(nas)
    fill(home.file(nas, "card"), 60, size // 60)
    os.sync()
    home.run(nas, "mv card photos/data/")

    def wait_carried(share):
        wait_for(lambda: sent_by(nas) - before > share * size, 200, f"{share:.0%} have arrived", every=0.2)

    def lag():
        return next(one["lag_ms"] for one in nas.kith.get("/kith/v1/status")["project_copies"] if one["project"] == "notes")

    wait_carried(0.03)
    lags = []
    wait_for(lambda: lags.append(lag()) or sent_by(nas) - before > 0.2 * size, 200, "a fifth has arrived", every=0.2)
    print(f"the lag of the other project: median {sorted(lags)[len(lags) // 2]} ms, longest {max(lags)} ms")
    assert sorted(lags)[len(lags) // 2] < 2000, lags

    established = connections(nas)
    home.up("wiki", {"app": site(8002)})
    wait_for(lambda: home.file(nuc, ".kith-standby-wiki/copy/data/index.html").exists(), 120, "the new project is copied")
    assert established <= connections(nas)

    def cut_power():
        nuc.power_off()
        home.boot(nuc)
        slow_down()

    for interrupt in (lambda: kill_copier(nuc), lambda: kill_copier(nas), cut_power, lambda: kill_copier(nuc)):
        wait_carried((sent_by(nas) - before) / size + 0.05)
        assert not home.file(nuc, ".kith-standby-photos/copy/data/card").exists()
        interrupt()
    wait_for(lambda: same_files(home.file(nas, "photos/data/card"), home.file(nuc, ".kith-standby-photos/copy/data/card")), 300,
             "the import has arrived", every=2)
    share = (sent_by(nas) - before) / size
    print(f"the link has carried {share:.3f} of the import")
    assert 1 < share < 1.15  # with the packets' headers, and all other traffic
    wait_for(lambda: not home.file(nuc, ".photos.kith-copy-stage").exists(), 30, "the stage is deleted")


@case(**HOME | {"patient": True, "disk_mb": 3000, "data_disk_mb": 200, "seconds": 900})
def a_standby_with_room_for_the_data_gives_up_its_old_copy_after_an_alert_and_catches_up(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("camera", {"app": site(8001)})
    home.up("wiki", {"app": site(8002)})
    fill(home.file(nas, "camera/data/z-monday"), 20, 5 * MB)
    home.protect()
    nas.kith_docker("service", "update", "--label-add", "io.kith.volume-max-lag=30s", f"{UNIT}_containers", timeout=120)
    home.wait_protected(nas)
    phone = Phone(nas, "5s")
    copy = home.file(nuc, ".kith-standby-camera/copy/data")

    lab.cut(nuc.name)
    home.run(nas, "rm -r camera/data/z-monday")
    fill(home.file(nas, "camera/data/a-tuesday"), 20, 5 * MB)
    lab.heal(nuc.name)
    wait_for(lambda: "`kith volume rm --force --node h2 " in status(nas), 120, "status names the fix", every=0.5)
    assert "`kith volume rm --force --node h2 " in warnings(nas)
    lab.on_switch("tc", "qdisc", "replace", "dev", nuc.port, "root", *"tbf rate 50mbit burst 64k latency 100ms".split())
    home.write("wiki/data/index.html", str(begun := time.time()))
    wait_for(lambda: home.file(nuc, ".kith-standby-wiki/copy/data/index.html").read_text() == str(begun), 30, "the wiki is copied")

    wait_for(lambda: any("gives it up" in text for text in phone.unread()), 120, "the owner is told", every=1)
    assert len(list(copy.glob("z-monday/*"))) == 20
    wait_for(lambda: "needed the room" in status(nas), 200, "status says that the copy is incomplete", every=0.5)
    assert {name: home.projects(nas)[name]["fate"] for name in ("camera", "wiki")} == {"camera": "first_copy", "wiki": "protected"}
    home.wait_protected(nas, timeout=200)
    assert same_files(home.file(nas, "camera/data/a-tuesday"), copy / "a-tuesday") and not (copy / "z-monday").exists()
