"""The lab itself: what it says is cut is cut, and nothing outlives it."""

import contextlib
import io
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import unittest
from pathlib import Path

import cleanup
import runner
import versions
from bare_host import shut_down
from cases import case
from copies import mount_small_disk
from downloads import Unavailable, cached, output_of
from host import kith_binary
from host_init import NAME_SERVER
from lab import HERE, wait_for
from linux import loop_devices, start_time
from systemd_host import DATA_FOLDER, SystemdHost


RECEIVE = """
import socket
receiver = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
receiver.bind(("", 9000))
receiver.settimeout(5)
print("bound", flush=True)
print(receiver.recv(99).decode(), flush=True)
"""
SEND = """
import socket, sys
socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(b"through", (sys.argv[1], 9000))
"""


def reaches(source, target):
    return "1 packets received" in source.run("busybox", "ping", "-c", "1", "-W", "1", target.address, check=False)


@case(hosts=3, agents=False)
def a_cut_host_is_alone_and_a_healed_one_is_not(lab):
    assert reaches(lab["h1"], lab["h2"])
    lab.cut("h2")
    assert not reaches(lab["h1"], lab["h2"])
    assert reaches(lab["h1"], lab["h3"])
    lab.heal("h2")
    wait_for(lambda: reaches(lab["h1"], lab["h2"]), 5)


@case(hosts=3, agents=False)
def a_partition_parts_its_sides_only(lab):
    lab.cut_between(["h1"], ["h2", "h3"])
    assert not reaches(lab["h1"], lab["h2"]) and not reaches(lab["h3"], lab["h1"])
    assert reaches(lab["h2"], lab["h3"])
    lab.heal_all()
    wait_for(lambda: reaches(lab["h1"], lab["h2"]), 5)


@case(hosts=2, agents=False)
def a_one_way_cut_lets_the_other_way_through(lab):
    lab["h1"].run("busybox", "ping", "-c", "1", lab["h2"].address)  # both know each other's hardware address
    receiver = lab["h2"].spawn(sys.executable, "-c", RECEIVE, stdout=subprocess.PIPE)
    assert receiver.stdout.readline() == b"bound\n"
    lab.cut_one_way("h2", "h1")
    lab["h1"].run(sys.executable, "-c", SEND, lab["h2"].address)
    assert receiver.stdout.readline() == b"through\n"
    receiver.stdout.close()
    assert not reaches(lab["h1"], lab["h2"])


@case(hosts=2, agents=False)
def a_share_of_the_packets_is_lost(lab):
    lab["h1"].run("busybox", "ping", "-c", "1", lab["h2"].address)  # both know each other's hardware address
    lab.lose(50, ["h1"], ["h2"], both_ways=False)
    out = lab["h1"].run("busybox", "ping", "-i", "0.01", "-c", "200", "-W", "1", lab["h2"].address, check=False)
    received = int(out.split(" packets received")[0].split()[-1])
    assert 60 < received < 140, out


@case(hosts=2, agents=False)
def a_frozen_host_stands_still_and_goes_on(lab):
    lab["h1"].freeze()
    assert not lab["h1"].engine.answers(timeout=0.5)
    assert lab["h2"].engine.answers()
    lab["h1"].thaw()
    assert lab["h1"].engine.answers()


@case(hosts=1, agents=False)
def docker_restarts_and_the_machine_too(lab):
    host = lab["h1"]
    box = host.docker("run", "-d", "--restart", "always", lab.image).strip()
    host.stop_docker(kill=True)
    host.start_docker()
    assert host.engine.get(f"/containers/{box}/json")
    host.power_off()
    assert not host.engine.answers()
    host.power_on()
    wait_for(lambda: host.engine.get(f"/containers/{box}/json")["State"]["Running"], 10)


@case(hosts=2, agents=False)
def a_power_cut_closes_no_connection(lab):
    client, server = lab
    server.spawn(sys.executable, "-c", "import signal, socket; peer = socket.create_server(('', 9000)).accept(); signal.pause()")
    wait_for(lambda: server.run("ss", "-Hlt", "sport", "9000"), 20, "the server listens")
    client.spawn("busybox", "nc", server.address, "9000", stdin=subprocess.PIPE)

    def connected():
        return client.run("ss", "-Ht", "state", "established", "dport", "9000")

    wait_for(connected, 20)
    server.power_off()
    lab.heal_all()
    assert not reaches(client, server) and connected()
    server.power_on()
    wait_for(lambda: reaches(server, client), 10)


@case(hosts=1, systemd=True)
def a_host_that_is_off_leaves_no_link_to_its_process_id(lab):
    host, = lab
    assert os.path.islink(host.kith_socket)
    host.power_off()
    assert not os.path.lexists(host.kith_socket)


def loses_unsynced_writes(lab):
    host, = lab
    host.docker("run", "-d", "--name", "writer", "-v", "rows:/data", lab.image)
    folders = (f"{host.dir}/docker/volumes/rows/_data", host.data_dir)
    for folder in folders:
        (host.path(folder) / "synced").write_text("old")
    host.drive.sync()
    for folder in folders:
        with open(host.path(folder) / "synced", "r+") as file:
            file.write("new")
        (host.path(folder) / "unsynced").write_text("new")
    host.power_off()
    host.power_on()
    assert host.docker("run", "-v", "rows:/data", lab.image, "sh", "-c", "cat /data/*") == "old"
    assert host.run("sh", "-c", 'cat "$0"/*', host.data_dir) == "old"


@case(hosts=1, agents=False, disk_mb=64)
def a_power_cut_loses_unsynced_writes(lab):
    loses_unsynced_writes(lab)


@case(hosts=1, agents=False, disk_mb=320, file_system="xfs")
def xfs_loses_unsynced_writes_too(lab):
    loses_unsynced_writes(lab)


@case(hosts=1, agents=False, disk_mb=320, file_system="btrfs")
def btrfs_loses_unsynced_writes_too(lab):
    loses_unsynced_writes(lab)


@case(hosts=1, agents=False, disk_mb=64, systemd=True)
def a_systemd_host_keeps_unsynced_writes_only_in_an_orderly_shutdown(lab):
    host, = lab
    folders = (host.docker_root, "/var/lib/kith", DATA_FOLDER)
    for name, end in (("kept", shut_down), ("lost", SystemdHost.power_off)):
        for folder in folders:
            (host.path(folder) / f"{name}.txt").write_text(name)
        end(host)
        host.power_on()
    host.drive.turn_read_only()
    for folder in folders:
        assert host.run("sh", "-c", 'cat "$0"/*.txt; ! touch "$0/new"', folder) == "kept"


@case(hosts=1, agents=False, disk_mb=64)
def only_the_disk_of_the_host_can_be_failed(lab):
    host, = lab
    memory, other = f"{host.dir}/memory", f"{host.dir}/other"
    host.run("mount", "--mkdir", "-t", "tmpfs", "none", memory)
    mount_small_disk(host, other, 8)
    for folder, refusal in ((memory, "is not on a loop device of the lab"), (other, "other.img, not on")):
        host.run("mount", "--bind", folder, host.drive.mount_point)
        for fault in (host.drive.fail, host.drive.turn_read_only):
            with unittest.TestCase().assertRaisesRegex(RuntimeError, refusal):
                fault()
        host.run("touch", f"{folder}/writable")


def _other_lab(number):
    process = subprocess.Popen([sys.executable, "-u", os.path.join(HERE, "lab.py"), "1", "--disk-mb=64"],
                               stdout=subprocess.PIPE, text=True)
    process.stdout.readline()
    name = process.stdout.readline().split("unix://")[1].split("/h1/")[0].split("/")[-1]
    assert loop_devices(name)
    process.send_signal(number)
    status = process.wait(20)
    process.stdout.close()
    assert status == (-number if number == signal.SIGKILL else 128 + number), status
    return name


@case(hosts=1, agents=False)
def an_interrupted_lab_cleans_up(lab):
    for number in (signal.SIGINT, signal.SIGTERM):
        assert cleanup.leaks(_other_lab(number)) == []


@case(hosts=1, agents=False, alone=True)
def a_killed_lab_is_reaped(lab):
    name = _other_lab(signal.SIGKILL)
    assert name in cleanup.reap()
    assert cleanup.leaks(name) == []


@case(hosts=1, agents=False)
def a_lab_with_another_folder_does_not_take_a_live_lab_for_dead(lab):
    lab["h1"].power_off()  # its control groups are now empty
    check = f"import cleanup; assert {lab.id!r} in cleanup.labs() and cleanup.owned({lab.id!r})"
    subprocess.run([sys.executable, "-c", check], cwd=HERE, env=os.environ | {"KITH_LAB_DIR": lab.dir}, check=True)


@case(hosts=1, agents=False)
def a_host_runs_the_chosen_versions(lab):
    host, = lab
    server = host.engine.get("/version")
    assert server["Version"].startswith(lab.daemon.version), server
    assert host.docker("version", "--format", "{{.Client.Version}}").startswith(versions.version_of(lab.client))
    if lab.daemon.at_least(29):
        assert host.engine.get("/info")["FirewallBackend"]["Driver"] == ("nftables" if lab.daemon.nftables else "iptables")
    elif lab.daemon.containerd_store:
        assert server["MinAPIVersion"] == "1.44", server
    assert ("io.containerd.snapshotter" in str(host.engine.get("/info")["DriverStatus"])) == lab.daemon.containerd_store
    setting = ("cat", "/proc/sys/net/bridge/bridge-nf-call-iptables")
    assert host.run(*setting, check=False) == ("" if lab.daemon.at_least(27, 3) else "1\n")
    host.load_br_netfilter()
    assert host.run(*setting) == "1\n"


@case(hosts=1, agents=False)
def a_host_has_no_way_out_of_the_lab(lab):
    host, = lab
    for text in (host.run("cat", "/etc/resolv.conf"), host.docker("run", "--rm", lab.image, "cat", "/etc/resolv.conf")):
        assert re.findall(r"^nameserver (\S+)", text, re.MULTILINE) == [NAME_SERVER], text
    assert host.run("ip", "route", "show", "default").startswith("unreachable")
    assert {link["ifname"] for link in json.loads(lab.on_switch("ip", "-json", "link", "show", "up")) if link} == {"br0", host.port}


@case(hosts=0, agents=False)
def the_cache_builds_once_and_discards_an_interrupted_build(lab):
    os.environ["XDG_CACHE_HOME"] = lab.dir  # each test has its own process
    builds = []

    def interrupted(folder):
        (folder / "half").touch()
        raise KeyboardInterrupt

    def build(folder):
        builds.append(folder)
        output_of("touch", folder / "whole")

    with contextlib.redirect_stderr(io.StringIO()):
        with contextlib.suppress(KeyboardInterrupt):
            cached("thing", 1, interrupted)
        listings = lab.each(lambda _: sorted(os.listdir(cached("thing", 1, build))), range(8))
        assert listings == [[".complete", "whole"]] * 8 and len(builds) == 1, (listings, builds)
        assert cached("thing", 2, build) != builds[0], "another recipe is another entry"


def _runner(*args, **env):
    return subprocess.run([sys.executable, os.path.join(HERE, "runner.py"), *args], capture_output=True, text=True, env=os.environ | env)


@case(hosts=0, agents=False)
def a_failed_download_falls_back_to_the_installed_version_and_counts_a_skip(lab):
    for program in ("apt-get", "micromamba"):
        os.symlink("/bin/false", os.path.join(lab.dir, program))
    done = _runner("--engine", "28", "--client", "29", "lab: a host runs the chosen versions",
                   XDG_CACHE_HOME=lab.dir, PATH=f"{lab.dir}:{os.environ['PATH']}")
    assert done.returncode == 0 and done.stdout.endswith("1 passed, 0 failed, 2 skipped\n"), done
    assert f"engine {versions.engine('system').version}" in done.stdout, done.stdout


@case(hosts=0, agents=False)
def the_runner_rejects_a_name_that_matches_no_test(lab):
    done = _runner("--list", "lab: ", "tpyo")
    assert done.returncode == 2 and "'tpyo'" in done.stderr, done
    for selection in ("--quick", "--other-engines"):
        done = _runner("--list", selection)
        assert done.returncode == 0 and "a web stack" in done.stdout, done


@case(hosts=0, agents=False)
def the_runner_prepares_for_every_test_before_it_starts_one(lab):
    built = os.path.join(lab.dir, "built")

    def missing():
        raise Unavailable("no mirror")

    def early(_):
        assert os.path.isdir(built)

    needs = ((), (missing,), (lambda: os.makedirs(built, exist_ok=True),))
    ended = runner.outcomes([case(hosts=0, agents=False, needs=one)(early) for one in needs], jobs=1, long=False, seed=1)
    assert [(one.verdict, one.why) for _, one in ended] == [("ok", None), ("skipped", "no mirror"), ("ok", None)]


SLOW_AND_QUICK = """
import os, sys
import runner
from cases import case
from lab import wait_for

def note(name):
    with open(os.environ["NOTES"], "a") as notes:
        print(name, file=notes)

@case(hosts=0, agents=False)
def quick(lab):
    note("quick")

@case(hosts=0, agents=False)
def slow(lab):
    note("slow")
    wait_for(lambda: not os.path.exists(os.environ["HOLD"]), 100)
    assert os.path.isfile(os.environ["KITH_BINARY"])

runner.find = lambda: [quick, slow]
runner.leaner = list
runner.SHARED_INPUTS = ("config",)
sys.exit(runner.main())
"""


@case(hosts=0, agents=False)
def a_killed_runner_goes_on_and_a_change_of_the_binary_or_the_test_runs_it_again(lab):
    script, binary, notes, hold = (Path(lab.dir, name) for name in ("tests.py", "kith", "notes", "hold"))
    script.write_text(SLOW_AND_QUICK)
    shutil.copy(kith_binary(), binary)

    def begin():
        notes.write_text("")
        env = {"PYTHONPATH": HERE, "KITH_BINARY": str(binary), "KITH_PASSES": lab.dir, "NOTES": str(notes), "HOLD": str(hold)}
        return subprocess.Popen([sys.executable, script, "--resume", "--jobs", "1"], env=os.environ | env, stdout=subprocess.PIPE, text=True,
                                start_new_session=True)

    def resumed(process=None):
        said = (process or begin()).communicate()[0]
        assert "\n2 passed, 0 failed" in said, said
        return notes.read_text().split()

    hold.touch()
    with begin() as killed:
        wait_for(lambda: "slow" in notes.read_text(), 60, "the second test has begun")
        os.killpg(killed.pid, signal.SIGKILL)
    second = begin()
    wait_for(lambda: "slow" in notes.read_text(), 60, "the second test has begun again")
    binary.unlink()  # as the linker does
    hold.unlink()
    assert resumed(second) == ["slow"]

    built = Path(kith_binary()).read_bytes()
    shutil.copy(kith_binary(), binary)
    assert resumed() == []
    binary.write_bytes(built + b"changed")
    assert resumed() == ["quick", "slow"]
    script.write_text(SLOW_AND_QUICK + "# changed")
    assert resumed() == ["quick", "slow"]


KILLED_WITH_SYSTEMD = """
import os, signal
from lab import Lab
with Lab(1, systemd=True) as lab:
    print(lab.id, lab[0].init.pid, flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
"""


@case(hosts=1, agents=False, systemd=True, alone=True)
def a_systemd_host_ends_with_a_killed_lab(lab):
    name, pid = subprocess.run([sys.executable, "-c", KILLED_WITH_SYSTEMD], cwd=HERE, stdout=subprocess.PIPE, text=True).stdout.split()
    wait_for(lambda: start_time(pid) is None, 20, "systemd is gone before anything reaps the lab")
    cleanup.reap()
    assert cleanup.leaks(name) == []
