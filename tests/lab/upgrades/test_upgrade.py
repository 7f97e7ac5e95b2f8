"""Upgrades from the released binaries, and the files that they stored."""

import contextlib
import json
import os
import shutil
import time

import images
import outside
import release
import release_fates
import release_project
import release_swarm
import suggestions
import versions
from agents import switch
from cases import case, containers, create, down, views_agree, wait_each_once, wait_known, wait_settled
from copies import copies_folder, kept, volume_path, wait_standby
from folders import put
from homelab import starts
from lab import wait_for
from lan import deploy, on
from outside import RestServer
from owner import project_state, wait_protected
from release_project import Diary, DiaryInPlace
from systemd_host import DATA_FOLDER
from traffic import Client, ask_once

VOTER_SILENCE_S = 20  # a restarted agent grants no lease for this long
BULK_BYTES = 16 << 20
RESTIC = (outside.programs, lambda: images.archive("restic"))


def all_containers(lab):
    return {service: containers(lab, service) for service in lab["h1"].services()}


def inside(host, service, script):
    return host.docker("exec", host.engine.containers(service)[0]["Id"], "sh", "-c", script).strip()


def warnings(host):
    return "\n".join(host.kith.get("/kith/v1/status")["warnings"])


def restore_on_a_new_node(host, backup, expected):
    host.stop_agent()
    shutil.rmtree(host.data_dir)
    host.start_agent(join=[])
    wait_for(lambda: host.workers() == [host.name], 20, "the new node is ready")
    assert host.services() == []
    for witness in host.lab.others(host.name):  # the majority service needs three voters
        shutil.rmtree(witness.data_dir, ignore_errors=True)
        witness.start_agent()
    wait_for(lambda: len(host.workers()) == 3, 30, "three nodes are ready")
    host.cli("restore", str(backup))
    assert release.objects(host) == expected
    assert host.kith.get(f"/nodes/{host.name}")["Spec"]["Labels"]["disk"] == "ssd"


def upgrade_under_traffic(lab, ports, after_each_host):
    hosts = list(lab)
    first = hosts[0]
    wait_settled(lab, "web", 3, 60)
    wait_known(lab, "web")
    wait_for(lambda: all(ask_once(first, host.address, port) for host in hosts for port in ports), 60, "every host answers")
    inside(first, "notes", "echo named > /data/f; echo anonymous > /scratch/f")
    objects, keys, running = release.objects(first), release.key_ids(first), all_containers(lab)

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(hosts[index - 1], host.address, port, every=0.1))
                   for index, host in enumerate(hosts) for port in ports]
        caller = first.engine.containers("web")[0]["Id"]
        address = first.kith.get("/services/web")["Endpoint"]["VirtualIPs"]
        app = next(one["Addr"] for one in address if objects["networks"][one["NetworkID"]][0] == "app")
        clients.append(stack.enter_context(Client(first, app.split("/")[0], 80, inside=caller, every=0.1)))
        for host in hosts:
            released = host.binary
            switch(host, None)
            assert os.readlink(f"/proc/{host.agent.pid}/exe") != released
            for writer in hosts:  # both versions take changes, and pass them on
                writer.kith_docker("config", "create", "probe", "-", text=writer.name)
                wait_for(lambda: views_agree(hosts), 30, f"a change on {writer.name} reaches every host")
                writer.kith_docker("config", "rm", "probe")
                wait_for(lambda: views_agree(hosts), 30, "and so does its removal")
            after_each_host(host)
            # Longer than a lease lasts: the container runs on only if the lease is renewed.
            wait_for(lambda: all_containers(lab) != running or time.monotonic() > host.agent_started + VOTER_SILENCE_S + 3, 60, every=1)
            assert all_containers(lab) == running, f"after upgrading {host.name}"
            for asker in hosts:
                assert inside(asker, "web", "nslookup -type=a tasks.web").count("Address: 10.") == 3, f"names on {asker.name}"
            assert ":53 " not in host.run("ss", "-Hltun")
    for client in clients:
        assert client.attempts and not client.failures, (client.summary(), client.failures[:5], [one.agent_started for one in hosts])
    for host in hosts:
        assert release.objects(host) == objects and release.key_ids(host) == keys
        assert inside(host, "web", "cat /run/secrets/word") == release.SECRET

    first.kith_docker("service", "update", "-d", "--force", "notes")
    wait_for(lambda: containers(lab, "notes").keys() - running["notes"].keys(), 60, "notes is replaced")
    assert inside(first, "notes", "cat /data/f /scratch/f /run/secrets/word") == f"named\nanonymous\n{release.SECRET}"


@case(hosts=3, agents=False, br_netfilter=True, patient=True, needs=(release.last_binary,), seconds=600)
def a_cluster_of_the_last_release_is_upgraded_host_by_host_under_traffic(lab):
    release.start_cluster(lab, release.LAST)
    first, second, third = lab
    release.add_standby(lab)
    # A second copy goes the other way, so that each version sends to the other one.
    first.docker("volume", "create", "mail")
    (volume_path(first, "mail") / "box").touch()
    create(first, "mail", 1, options=("--constraint", "node.hostname!=h3", "--mount", "source=mail,target=/data",
                                      "--label", "io.kith.volume-copies=2", "--label", "io.kith.volume-interval=1s"))
    assert wait_standby(first, "mail") is second
    release.deploy_project(first)

    def goes_on(upgraded):
        for primary, standby, volume, file in ((second, first, "rows", "table"), (first, second, "mail", "box")):
            source, copy = volume_path(primary, volume) / file, copies_folder(standby) / f"copy-{volume}" / file
            with open(source, "a") as data:
                data.write(upgraded.name)
            wait_for(lambda: copy.read_bytes() == source.read_bytes(), 60, f"{volume} is copied after upgrading {upgraded.name}")
            assert wait_standby(upgraded, volume) is standby
        assert kept(upgraded) == []
        assert all(ask_once(host, "127.0.0.1", release.LOOPBACK_PORT) for host in lab)
        assert ask_once(third, release.FLOATING, release.PROJECT_PORT)
        assert inside(second, "site_front", "wget -qO- store && wget -qO- 172.29.0.53")
        if upgraded is first:
            deploy(first, "plain", {"db": {"healthcheck": {"test": "true", "interval": "2s"}},
                                    "web": {"command": "/lab/web", "ports": ["8090:80"], "depends_on": ["db"], "deploy": on(second)}})
            wait_for(lambda: all(ask_once(third, host.address, 8090) for host in lab), 30, "a new project answers in the mixed cluster")
            first.kith_docker("stack", "rm", "plain")
            wait_for(lambda: lab.running("plain_db") + lab.running("plain_web") == 0, 30, "it is removed")

    upgrade_under_traffic(lab, [release.PORT, release.PROJECT_PORT], goes_on)
    running = all_containers(lab)
    release.deploy_project(first)
    assert all_containers(lab) == running, "deploying the unchanged file restarts nothing"
    assert "equal to the primary" in first.cli("volume", "verify", "rows", timeout=90)


def received_bytes(host):
    return json.loads(host.run("ip", "-j", "-s", "link", "show", "eth0"))[0]["stats64"]["rx"]["bytes"]


def upgrade_busy_projects(lab, *diaries):
    """Then the first project fails over. Returns its snapshot from before the upgrade, which has the note "old"."""
    release_project.start_cluster(lab, release.last_binary())
    first, second, witness = lab
    homes = dict(zip((first, second), diaries))  # with two, each version sends to the other one
    for (home, project), options in zip(homes.items(), ((), (8081, "none"))):
        project.protect(home, *options)
    homes[first].write(first, "old")
    snapshot = homes[first].snapshot(first, RestServer(lab))
    for home, project in homes.items():
        project.inside(home, f"for place in named folder anonymous; do head -c {BULK_BYTES} /dev/urandom > /$place/bulk; done")
        project.inside(home, "while :; do n=$((n + 1)); echo $n >> /named/rows; echo $n >> /folder/rows; usleep 50000; done", "-d")
        project.write(home, "new")

    def untouched():
        """The containers, and the inodes of the large files in all copies."""
        return [(sorted((one["Id"], host.engine.get(f"/containers/{one['Id']}/json")["State"]["StartedAt"])
                        for project in diaries for one in project.containers(host)),
                 sorted(host.run("find", *release_project.STORED, "-name", "bulk", "-printf", "%i\\n", check=False).split()))
                for host in (first, second)]

    wait_for(lambda: [len(inodes) for _, inodes in untouched()] == [3 * len(diaries)] * 2, 60, "no large file is still staged", every=0.5)
    before, received = untouched(), {host: received_bytes(host) for host in (first, second)}
    assert [len(inodes) for _, inodes in before] == [3 * len(diaries)] * 2, before
    for host in (second, witness, first):
        host.binary = None
        host.start_agent()  # installs the binary
        host.systemctl("restart", "kith", timeout=120)
        wait_for(lambda: host.kith.get("/kith/v1/status")["version"] != release.LAST, 60, "the new agent answers")
        for home, project in homes.items():
            wait_for(lambda: all(project_state(viewer, project.name)["voters_ready"] for viewer in lab), 90, "all can vote", every=1)
            wait_protected(home, project.name)
        assert untouched() == before and kept(host) == [], (host.name, before, untouched(), kept(host))
    assert all(received_bytes(host) - received[host] < BULK_BYTES for host in received), "a large file was sent again"

    diary = homes[first]
    written = diary.inside(first, "cat /named/rows")
    wait_protected(first, diary.name)
    first.power_off()
    diary.check(second, "new")
    named, folder = (diary.inside(second, f"cat /{place}/rows") for place in ("named", "folder"))
    assert written and named.startswith(written) and len(named.split()) - len(folder.split()) in (0, 1)
    first.power_on()
    first.start_agent(timeout=60)
    wait_protected(second, diary.name)
    return snapshot


@case(agents=False, patient=True, needs=(release.last_binary, *RESTIC), seconds=1200, **release_project.LAB)
def busy_protected_projects_are_upgraded_in_place_then_fail_over_and_restore_an_old_snapshot(lab):
    diary = Diary()
    snapshot = upgrade_busy_projects(lab, diary, Diary("mail"))
    diary.run(lab["h2"], f"kith snapshot restore {diary.name} {snapshot} --yes")
    diary.check(lab["h2"], "old")


@case(agents=False, patient=True, needs=(release.last_binary, versions.compose, *RESTIC), seconds=1200, **release_project.LAB)
def a_busy_protected_host_of_the_last_release_is_upgraded_then_fails_over_goes_home_and_restores_an_old_snapshot(lab):
    home, diary = lab["h1"], DiaryInPlace()
    snapshot = upgrade_busy_projects(lab, diary)
    diary.write(lab["h2"], "away")
    suggestions.run(home, "kith move --all h1", limit=400)
    diary.check(home, "away")
    diary.run(home, f"kith snapshot restore {diary.name} {snapshot} --yes")
    diary.check(home, "old")


@case(agents=False, patient=True, needs=(release.last_binary, versions.compose, *RESTIC), seconds=1800, **release_project.LAB)
def a_busy_host_with_a_parent_mount_and_a_reader_fails_over_during_and_after_its_upgrade_and_restores_one_project(lab):
    release_project.start_cluster(lab, release.last_binary())
    home, standby, witness = lab
    (diary, wiki), reader, projects = release_fates.INNER, release_fates.LEFT, release_fates.PORTS
    put(home, f"{reader.folder}/compose.override.yaml", json.dumps({"services": {"app": {"volumes": [f"{wiki.folder}/folder:/wiki:ro"]}}}))
    release_fates.protect(home)

    def write(host, note):
        for project in projects:
            project.write(host, note)
        wiki.inside(host, "while :; do echo row >> /folder/rows; usleep 50000; done", "-d")

    def check(host, note):
        for project in projects:
            project.check(host, note)
        release_fates.check_parent(host, note)
        assert reader.inside(host, "cat /wiki/notes").strip() == note

    def untouched():
        """The containers, and the inodes of the large files in all copies. The upgrade adds one to the kept data."""
        large_files = ("-name", "bulk", "!", "-path", "*/.kith-unchanged/*", "-printf", "%p:%s:%i\\n")
        return [(starts(host), sorted(host.run("find", DATA_FOLDER, *large_files, check=False).split()))
                for host in (home, standby)]

    def upgrade(host):
        before, received = untouched(), received_bytes(standby)
        assert all(len(inodes) >= 2 for _, inodes in before), before
        host.binary = None
        host.start_agent()  # installs the binary
        host.systemctl("restart", "kith", timeout=120)
        wait_for(lambda: host.kith.get("/kith/v1/status")["version"] != release.LAST, 60, "the new agent answers")
        wait_for(lambda: all(project_state(viewer, diary.name)["voters_ready"] for viewer in lab), 90, "all can vote", every=1)
        for project in projects:
            wait_protected(home, project.name)
        assert untouched() == before, (host.name, before, untouched())
        assert received_bytes(standby) - received < BULK_BYTES, (host.name, received_bytes(standby) - received)

    def fail_over(note):
        for host in lab:
            host.drive.sync()  # Docker does not sync the layers of an image
        home.power_off()
        check(standby, note)
        home.power_on()
        home.start_agent(timeout=60)

    for project in projects:
        project.write(home, "old")
    snapshot = diary.snapshot(home, RestServer(lab))
    for project in (wiki, reader):
        # Too large for the log of rounds, which a new copier applies again. The rename keeps it in one round.
        home.run("sh", "-c", f"head -c {3 * BULK_BYTES} /dev/urandom > {DATA_FOLDER}/bulk; mv {DATA_FOLDER}/bulk {project.folder}/folder")
    write(home, "new")
    upgrade(standby)
    upgrade(witness)
    fail_over("new")
    write(standby, "mixed")
    suggestions.run(home, "kith move --all h1", limit=400)
    check(home, "mixed")
    write(home, "back")
    upgrade(home)
    fail_over("back")
    write(standby, "last")

    diary.run(standby, f"kith snapshot restore {diary.name} {snapshot} --yes")
    for project in projects:
        project.check(standby, "old" if project is diary else "last")


def start_on_samples(lab, samples, pinned=()):
    """Starts h1, and returns the objects that the samples hold. `pinned`: services that need this machine's image to start."""
    expected = json.loads((samples / "expected.json").read_text())
    host = lab["h1"]
    lab.key = expected["key"]
    shutil.copytree(samples / "data_dir", host.data_dir)
    labels = [f"--label={name}={value}" for name, value in expected["container"]["labels"].items()]
    container = host.docker("run", "-d", "--name", expected["container"]["name"], *labels, lab.image).strip()
    host.start_agent()

    assert host.kith.get("/info")["Swarm"]["NodeID"] == expected["node"]
    assert host.kith.get("/kith/v1/status")["epoch"] > int((samples / "data_dir" / "epoch").read_text())
    assert release.objects(host) == expected["objects"]
    assert release.key_ids(host) == expected["key_ids"]
    for service in pinned:
        host.kith_docker("service", "update", "-d", "--force", service)
    wait_each_once(lab, "web", 3, 60)
    assert inside(host, "web", "cat /run/secrets/word") == release.SECRET
    assert [task["Status"]["ContainerStatus"]["ContainerID"] for task in host.tasks("notes")] == [container]
    for fault in ("cannot read", "cannot be read", "damaged"):
        assert fault not in warnings(host) + host.log()
    return expected["objects"]


@case(hosts=3, agents=False, seconds=180)
def the_sample_files_of_the_first_release_open(lab):
    samples = release.SAMPLES / "0.1.0"
    restore_on_a_new_node(lab["h1"], samples / "backup", start_on_samples(lab, samples))


def open_with_a_standby(lab, version):
    samples, host = release.SAMPLES / version, lab["h1"]
    release.install_standby(samples, host)
    assert (copies_folder(host) / "copy-rows" / "table").read_bytes() == release.ROWS
    objects = start_on_samples(lab, samples, pinned=("web", "db"))
    wait_for(lambda: down(host, "h2"), 30, "the primary is seen to be down")
    host.cli("move", "--yes", "db.1", "h1", timeout=90)
    wait_for(lambda: host.engine.running("db"), 60, "db runs on the standby copy")
    patched = release.ROWS[:release.PATCH_AT] + release.PATCH + release.ROWS[release.PATCH_AT + len(release.PATCH):]
    assert (volume_path(host, "rows") / "table").read_bytes() == patched and kept(host) == []
    restore_on_a_new_node(host, samples / "backup", objects)


@case(hosts=3, agents=False, seconds=240)
def the_sample_files_of_the_second_release_open_with_a_standby_and_its_journal(lab):
    open_with_a_standby(lab, "0.2.0")


@case(hosts=3, agents=False, seconds=240)
def the_sample_files_of_the_third_release_open_with_a_standby_and_its_journal(lab):
    open_with_a_standby(lab, "0.3.0")


@case(hosts=3, agents=False, seconds=240)
def the_sample_files_of_the_fourth_release_open_with_a_standby_and_its_log_of_rounds(lab):
    open_with_a_standby(lab, "0.4.0")


@case(hosts=3, agents=False, seconds=240)
def the_sample_files_of_the_fifth_release_open_with_a_standby_and_its_log_of_rounds(lab):
    open_with_a_standby(lab, "0.5.0")


@case(hosts=3, agents=False, seconds=240)
def the_sample_files_of_the_sixth_release_open_with_a_standby_and_its_log_of_rounds(lab):
    open_with_a_standby(lab, "0.6.0")


def check_all_was_read(lab):
    for host in lab:
        for fault in ("cannot read", "cannot be read", "damaged"):
            assert fault not in warnings(host) + host.log(), (host.name, fault)


def open_with_a_protected_project(lab, version):
    home, standby, witness = lab
    diary, server = Diary(), RestServer(lab)
    expected = release_project.install_samples(release.SAMPLES / version / "protected", lab, server)
    lab.start_agents([standby, witness], ready=False)  # without the primary, which would replace an unreadable copy
    wait_for(lambda: down(standby, "h1") and project_state(standby, diary.name)["voters_ready"], 90, "the two can vote", every=1)
    for host in (standby, witness):
        assert release_project.settings(host) == expected["settings"]
        assert project_state(host, diary.name)["drill"] and "phone" in host.cli("alerts", "ls")
        assert "not set up" not in suggestions.attempt(host, "kith status").output
    diary.run(standby, f"kith move --yes --stack {diary.name} h2")
    diary.check(standby, "new")

    home.start_agent(timeout=60)
    wait_protected(standby, diary.name)
    assert kept(standby) == []
    diary.run(standby, f"kith snapshot setup --env-file {server.env_file()}")  # pins this machine's image of restic
    restore = f"kith snapshot restore {diary.name} {expected['snapshot']} --yes"
    assert f"{diary.folder}/folder/notes" in diary.run(standby, f"kith snapshot files {diary.name}")
    diary.run(standby, f"rm app.env; {restore} --path app.env; {restore} --path folder/notes; {restore} --path single.db --into old")
    assert diary.run(standby, "cat app.env folder/notes old/single.db single.db").split() == ["WORD=env", "old", "old", "new"]
    diary.run(standby, restore)
    diary.check(standby, "old")
    for host in lab:
        assert host is witness or host.path(f"{diary.folder}/compose.yaml").read_text() == release_project.COMPOSE
    check_all_was_read(lab)


@case(agents=False, patient=True, needs=RESTIC, seconds=900, **release_project.LAB)
def the_sample_files_of_the_third_release_open_with_a_protected_project_and_its_snapshot(lab):
    open_with_a_protected_project(lab, "0.3.0")


@case(agents=False, patient=True, needs=RESTIC, seconds=900, **release_project.LAB)
def the_sample_files_of_the_fourth_release_open_with_a_protected_project_and_its_snapshot(lab):
    open_with_a_protected_project(lab, "0.4.0")


@case(agents=False, patient=True, needs=RESTIC, seconds=900, **release_project.LAB)
def the_sample_files_of_the_fifth_release_open_with_a_protected_project_and_its_snapshot(lab):
    open_with_a_protected_project(lab, "0.5.0")


@case(agents=False, patient=True, needs=RESTIC, seconds=900, **release_project.LAB)
def the_sample_files_of_the_sixth_release_open_with_a_protected_project_and_its_snapshot(lab):
    open_with_a_protected_project(lab, "0.6.0")


def open_with_a_protected_host(lab, version):
    home, standby, witness = lab
    samples, diary, server = release.SAMPLES / version / "in-place", DiaryInPlace(), RestServer(lab)
    expected = release_project.install_samples(samples, lab, server)

    def gate_refuses(host):
        label = f"com.docker.compose.project={diary.name}"
        return "kith:" in host.docker("run", "--rm", "-l", label, lab.image, "true", check=False).stderr

    assert gate_refuses(home) and gate_refuses(standby)
    lab.start_agents([standby, witness], ready=False)  # without the primary, which would replace an unreadable copy
    wait_for(lambda: down(standby, "h1") and project_state(standby, diary.name)["voters_ready"], 90, "the two can vote", every=1)
    for host in (standby, witness):
        assert release_project.settings(host) == expected["settings"]
    suggestions.run(standby, "kith move --yes --all h2", limit=400)
    diary.check(standby, "new")

    home.start_agent(timeout=60)
    wait_protected(standby, diary.name)
    assert gate_refuses(home) and not gate_refuses(standby) and kept(standby) == []
    suggestions.run(home, "kith move --all h1", limit=400)
    diary.check(home, "new")
    diary.run(home, f"kith snapshot setup --env-file {server.env_file()}")  # pins this machine's image of restic
    diary.run(home, f"kith snapshot restore {diary.name} {expected['snapshot']} --yes")
    diary.check(home, "old")
    check_all_was_read(lab)

    lab.replace(*lab)
    release_project.start_cluster(lab, None)
    suggestions.run(lab["h1"], f"kith snapshot restore --all --yes --recovery-file {samples}/recovery.json", limit=400)
    diary.check(lab["h1"], "old")


@case(agents=False, patient=True, needs=(versions.compose, *RESTIC), seconds=900, **release_project.LAB)
def the_sample_files_of_the_fourth_release_open_with_a_protected_host_its_gate_and_its_snapshot(lab):
    open_with_a_protected_host(lab, "0.4.0")


@case(agents=False, patient=True, needs=(versions.compose, *RESTIC), seconds=900, **release_project.LAB)
def the_sample_files_of_the_fifth_release_open_with_a_protected_host_its_gate_and_its_snapshot(lab):
    open_with_a_protected_host(lab, "0.5.0")


@case(agents=False, patient=True, needs=(versions.compose, *RESTIC), seconds=900, **release_project.LAB)
def the_sample_files_of_the_sixth_release_open_with_a_protected_host_its_gate_and_its_snapshot(lab):
    open_with_a_protected_host(lab, "0.6.0")


def open_with_a_left_project_and_a_parent_folder(lab, version):
    home, standby, _ = lab
    server, moved, left = RestServer(lab), release_fates.MOVED, release_fates.LEFT
    expected = release_project.install_samples(release.SAMPLES / version / "fates", lab, server)

    def inodes():
        """Of the notes in the projects' folders and their copies. A new first copy would change them."""
        return [sorted(host.run("find", DATA_FOLDER, "-name", "notes", "-printf", "%i\\n").split()) for host in (home, standby)]

    def shows_the_stored_fates(host):
        assert release_fates.fates(host) == expected["fates"], release_fates.fates(host)
        return True

    before = inodes()
    assert [len(found) for found in before] == [len(moved) + 1] * 2, before
    lab.start_agents(ready=False)
    for project in moved:
        project.check(standby, "away")
        wait_protected(standby, project.name)
    release_fates.check_parent(standby, "away")
    for host in lab:
        wait_for(lambda: shows_the_stored_fates(host), 60, f"{host.name} shows the stored fates", every=1)
        both = release_project.settings(host), expected["settings"]
        now, stored = (release_fates.lasting(one, not lab.daemon.containerd_store) for one in both)
        assert now == stored, (now, stored)
    if "history" in expected:
        for host in lab:
            wait_for(lambda: release_fates.check_history(host, expected["history"]), 60, f"{host.name} has the stored history", every=1)
    assert left.containers(home) == left.containers(standby) == []
    assert inodes() == before and kept(standby) == []

    for project in moved:
        project.write(standby, "back")
    suggestions.run(home, "kith move --all h1", limit=400)
    left.check(home, "late")
    for project in moved:
        project.check(home, "back")
    release_fates.check_parent(home, "back")
    for project in (*moved, left):
        wait_protected(home, project.name)
    assert kept(home) == []

    diary = release_fates.INNER[0]
    diary.run(home, f"kith snapshot setup --env-file {server.env_file()}")  # pins this machine's image of restic
    diary.run(home, f"kith snapshot restore {diary.name} {expected['snapshot']} --yes")
    diary.check(home, "old")
    left.check(home, "late")
    check_all_was_read(lab)


@case(agents=False, patient=True, needs=RESTIC, seconds=900, **release_project.LAB)
def the_sample_files_of_the_fifth_release_open_with_a_left_project_and_a_mount_of_a_parent_folder(lab):
    open_with_a_left_project_and_a_parent_folder(lab, "0.5.0")


@case(agents=False, patient=True, needs=RESTIC, seconds=900, **release_project.LAB)
def the_sample_files_of_the_sixth_release_open_with_a_parent_folder_listed_by_entries_and_a_history(lab):
    open_with_a_left_project_and_a_parent_folder(lab, "0.6.0")


@case(agents=False, patient=True, seconds=600, **release_swarm.LAB)
def the_sample_files_of_the_sixth_release_open_with_an_imported_swarm_which_can_be_undone(lab):
    manager, worker, witness = lab
    expected = release_project.install_samples(release.SAMPLES / "0.6.0" / "swarm", lab)
    lab.start_agents(ready=False)
    assert release_swarm.inside(worker, "cat /run/secrets/word /data/rows; echo upgraded >> /data/rows") == ["word", "swarm", "kith"]
    for host in lab:
        assert release_swarm.services(host) == expected["services"]
    wait_for(lambda: len(witness.ready_nodes()) == 3 and len(witness.workers()) == 2, 60, "the witness is one still", every=1)
    check_all_was_read(lab)

    wait_for(lambda: [node["Status"]["State"] for node in manager.engine.get("/nodes")] == ["ready"] * 2, 120, "Swarm is back", every=1)
    assert release_swarm.job_runs(worker) == 1
    suggestions.run(manager, "kith import swarm --undo --yes", limit=400)
    assert manager.services() == []
    assert release_swarm.inside(worker, "cat /data/rows") == ["swarm", "kith", "upgraded"]
