"""Services follow their data, with the stock client. test_adopt.py covers `kith deploy`."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import suggestions
from cases import case, create
from folders import own_folders, put
from lab import wait_for
from service_data import fill, reads, remove, waits, with_mount


def volumes(host, *options):
    return [(one["name"], one["node"]) for one in json.loads(host.cli("volume", "ls", "--format", "json", *options))]


@case(hosts=3, seconds=180)
def services_start_where_their_volumes_folders_files_and_devices_are(lab):
    first, srv = lab["h1"], own_folders(lab)
    for host in lab:
        fill(host, f"volume-{host.name}")
        put(host, f"{srv}/folder-{host.name}/rows", "years")
        put(host, f"{srv}/file-{host.name}", "years")
    for host in lab:
        with_mount(first, f"volume-{host.name}", f"source=volume-{host.name}")
        with_mount(first, f"reader-{host.name}", f"source=volume-{host.name},readonly")
        with_mount(first, f"folder-{host.name}", f"type=bind,source={srv}/folder-{host.name}")
        with_mount(first, f"file-{host.name}", f"type=bind,source={srv}/file-{host.name},target=/data/rows,readonly")
    for host in lab:
        for kind in ("volume", "reader", "folder", "file"):
            assert reads(lab, f"{kind}-{host.name}") == (host.name, "years")
        assert [one["Name"] for one in host.engine.get("/volumes")["Volumes"]] == [f"volume-{host.name}"]

    lab["h3"].run("mknod", f"{srv}/stick", "c", "1", "3")
    with_mount(first, "radio", "source=radio", "--label", f"io.kith.devices={srv}/stick:/dev/stick")
    assert reads(lab, "radio", "/dev/stick") == ("h3", "")

    lab["h2"].power_off()
    waits(first, "file-h2", f"waits for {srv}/file-h2")
    assert not any(host.engine.containers("file-h2", running=False) for host in lab.others("h2"))


@case(hosts=3, seconds=240)
def a_volume_is_found_again_after_a_removal_an_outage_and_a_reinstall(lab):
    first, home = lab["h1"], lab["h3"]
    others = lab.others("h3")
    with_mount(first, "db", "source=rows", "--constraint", "node.hostname==h3")
    reads(lab, "db")
    fill(home, "rows")
    remove(lab, "db")
    assert volumes(first, "--orphans") == [("rows", "h3")]

    home.power_off()
    wait_for(lambda: first.nodes()["h3"] == "down", 30)
    with_mount(first, "db", "source=rows")
    waits(first, "db", "waits for h3 (down): volume rows is there")
    assert "h3 (not reached)" in first.cli("volume", "ls")

    shutil.rmtree(home.data_dir)
    home.power_on()
    home.start_agent()
    assert reads(lab, "db") == ("h3", "years")
    first.cli("node", "rm", "h3")
    wait_for(lambda: len(first.kith.get("/nodes")) == 3 and "h3" in first.workers(), 15, "the old node is removed")
    first.kith_docker("service", "update", "--force", "--no-resolve-image", "--update-monitor", "100ms", "db")
    assert reads(lab, "db") == ("h3", "years")
    assert not any(host.engine.get("/volumes")["Volumes"] for host in others)
    assert volumes(first) == [("rows", "h3")]


@case(hosts=3, seconds=180)
def two_copies_are_listed_until_the_user_removes_one(lab):
    first = lab["h1"]
    fill(lab["h2"], "rows", "stale")
    fill(lab["h3"], "rows", "fresh")
    with_mount(first, "db", "source=rows")
    waits(first, "db", "h2 (6 B, last written ")
    for options, refusal in ((("rows",), "--node"), (("--node", "h1", "rows"), "not found"), (("",), "name")):
        done = first.cli("volume", "rm", *options, check=False)
        assert done.returncode == 1 and refusal in done.stderr, done
    assert [copy["bytes"] for copy in json.loads(first.cli("volume", "inspect", "rows"))] == [6, 6]
    first.cli("volume", "rm", "--node", "h2", "rows")
    assert reads(lab, "db") == ("h3", "fresh")
    done = first.cli("volume", "rm", "rows", check=False)
    assert done.returncode == 1 and "db" in done.stderr, done


def leave_two_copies(old, new, volume):
    """As Swarm does. The copy on `old` was last written on 1 March 2020."""
    fill(new, volume, "fresh")
    old.docker("run", "--rm", "--network", "none", "-v", f"{volume}:/data", old.lab.image,
               "sh", "-c", "echo stale > /data/rows; touch -t 202003011000 /data/rows /data")


def status_with(host, pattern):
    def said():
        text = host.cli("status", check=False).stdout
        assert re.search(pattern, text), text
        return text

    return wait_for(said, 60, f"status has {pattern}", every=0.5)


@case(hosts=2, seconds=240, patient=True)
def the_user_chooses_between_copies_by_their_ages_also_on_the_deploying_host(lab):
    first, second = lab
    copied = ("--label", "io.kith.failover=manual", "--label", "io.kith.volume-copies=2")
    for name, options, chosen, rows in (("db", (), "h2", "fresh"), ("old", (), "h1", "stale"), ("copied", copied, "h2", "fresh")):
        leave_two_copies(first, second, name)
        with_mount(first, name, f"source={name}", *options)
        status = status_with(first, rf"volume {name}: there are copies on h2 \(6 B, last written [-\d :]+ UTC\) "
                                    r"and h1 \(6 B, last written 2020-03-01 10:00 UTC, \d+ days older\)")
        assert not any(host.engine.containers(name, running=False) for host in lab)
        suggestions.follow(first, status, f"{name}.1 {chosen}")
        assert reads(lab, name) == (chosen, rows)

    wait_for(lambda: any(one["last_used"] for one in json.loads(first.cli("volume", "inspect", "db"))), 30, "the use is on record")
    remove(lab, "db")
    with_mount(first, "db", "source=db")
    assert reads(lab, "db") == ("h2", "fresh")


@case(hosts=2, seconds=240, patient=True)
def folders_and_replicas_wait_for_a_choice_and_services_on_different_hosts_do_not(lab):
    old, new = lab
    srv = own_folders(lab)
    for host, year in ((old, 2020), (new, 2024)):
        for name, text, date in (("folder", host.name, year), ("synced", "same", 2020)):
            put(host, f"{srv}/{name}/rows", text)
            host.run("touch", "-d", f"{date}-01-01", f"{srv}/{name}/rows", f"{srv}/{name}")
    for name in ("pair", "apart"):
        leave_two_copies(old, new, name)
    with_mount(old, "folder", f"type=bind,source={srv}/folder")
    with_mount(old, "pair", "source=pair", replicas=2)
    for host in lab:
        with_mount(old, f"on-{host.name}", "source=apart", "--constraint", f"node.hostname=={host.name}")
    Path(lab.dir, "synced.yaml").write_text(json.dumps({"services": {"app": {"image": lab.image, "volumes": [f"{srv}/synced:/data"]}}}))
    old.cli("deploy", "-f", f"{lab.dir}/synced.yaml", "synced", timeout=120)

    assert reads(lab, "synced_app") == ("h1", "same")
    assert (reads(lab, "on-h1"), reads(lab, "on-h2")) == (("h1", "stale"), ("h2", "fresh"))
    assert reads(lab, "pair") == ("h2", "fresh")
    waits(old, "pair", "there are copies on")
    assert not any(host.engine.containers("folder", running=False) for host in lab)
    suggestions.follow(old, status_with(old, r"folder: there are copies on h2 \(2 B"), "folder.1 h2")
    assert reads(lab, "folder") == ("h2", "h2")
    assert not old.engine.containers("pair", running=False)


@case(hosts=2, seconds=240, patient=True)
def equal_checkouts_need_no_choice_and_a_run_says_why_it_waits_for_unequal_ones(lab):
    first, srv = lab[0], own_folders(lab)
    for year, host in enumerate(lab, 2020):
        for name in ("stack", "file", "web", "job", "other"):
            put(host, f"{srv}/{name}/rows", host.name if name == "other" else "same")
            put(host, f"{srv}/{name}/.git/index", host.name)
        host.run("find", srv, "-exec", "touch", "-d", f"{year}-01-01", "{}", "+")
    with_mount(first, "file", f"type=bind,source={srv}/file/rows,target=/rows")
    with_mount(first, "web", f"type=bind,source={srv}/web")
    for name in ("job", "other"):
        create(first, name, 1, "true", options=("--no-resolve-image", "--label", "io.kith.schedule=0 0 1 1 *",
                                                "--mount", f"type=bind,source={srv}/{name},target=/data"))
    Path(lab.dir, "stack.yaml").write_text(json.dumps({"services": {"app": {
        "image": lab.image, "volumes": [f"{srv}/stack:/data"], "deploy": {"replicas": 2}}}}))
    first.cli("deploy", "-f", f"{lab.dir}/stack.yaml", "stack", timeout=120)
    assert [len(host.engine.containers("stack_app")) for host in lab] == [1, 1]
    assert (reads(lab, "file", "/rows"), reads(lab, "web")) == (("h1", "same"), ("h1", "same"))
    first.cli("schedule", "run", "job", timeout=60)

    with subprocess.Popen([first.binary, "schedule", "run", "other"], env=os.environ | {"KITH_SOCKET": first.kith_socket},
                          stderr=subprocess.PIPE, text=True) as run:
        said = next((line for line in run.stderr if "there are copies on" in line), "")
        run.terminate()
    assert said.startswith(f"other waits for {srv}/other"), said


@case(hosts=2, seconds=240, patient=True)
def status_has_the_commands_for_a_missing_label_and_a_drained_home(lab):
    first, second = lab
    create(first, "site_web", 2, options=("--no-resolve-image", "--label", "com.docker.stack.namespace=site"))
    assert "PROTECTION" not in status_with(first, r"site +up .* Survives the loss of a host")

    fill(second, "rows")
    with_mount(first, "shop_db", "source=rows", "--constraint", "node.labels.db==true", "--label", "com.docker.stack.namespace=shop")
    suggestions.follow(first, status_with(first, "add the node label db=true"), "--label-add")
    assert reads(lab, "shop_db") == ("h2", "years")
    status_with(first, r"PROTECTION.*\n +shop +up +off .*\n +site +up +stateless ")

    first.kith_docker("node", "update", "--label-add", "db=true", "h1")
    first.kith_docker("node", "update", "--availability", "drain", "h2")
    status = status_with(first, "shop_db.1 waits for its home h2, which is drained")
    explained = first.cli("explain", "shop_db", check=False).stdout
    assert "shop_db.1 waits for its home" in explained and "waits: waits" not in explained, explained
    suggestions.follow(first, status, "kith move", answer="y")
    assert reads(lab, "shop_db") == ("h1", "years")


@case(hosts=3, seconds=180)
def a_group_shares_one_volume_and_one_network_namespace_and_moves_as_one(lab):
    first = lab["h1"]
    fill(lab["h2"], "site")
    with_mount(first, "app", "source=site")
    with_mount(first, "worker", "source=site")
    create(first, "vpn", 1, options=("--no-resolve-image", "--label", "io.kith.network-mode=service:app"))

    def together(host):
        def namespace(service):
            container, = host.engine.containers(service)
            return host.docker("exec", container["Id"], "readlink", "/proc/self/ns/net")

        wait_for(lambda: all(host.engine.running(name) == 1 for name in ("app", "worker", "vpn")), 60, f"the group runs on {host.name}")
        wait_for(lambda: host.engine.running("vpn") == 1 and namespace("vpn") == namespace("app"), 30, "vpn has app's network", every=0.5)

    together(lab["h2"])
    first.cli("move", "app.1", "h3", timeout=90)
    together(lab["h3"])
    assert reads(lab, "worker") == ("h3", "years")
    wait_for(lambda: not lab["h2"].engine.containers("worker") and not lab["h2"].engine.containers("vpn"), 30, "nothing stays behind")


@case(hosts=1, seconds=120)
def a_volume_with_other_options_is_not_mounted_as_if_it_had_changed(lab):
    host, srv = lab["h1"], own_folders(lab)
    for share in ("old", "new"):
        put(host, f"{srv}/{share}/rows", share)
    mount = "source=media,volume-driver=local,volume-opt=type=none,volume-opt=o=bind,volume-opt=device="
    with_mount(host, "films", f"{mount}{srv}/old")
    assert reads(lab, "films") == ("h1", "old")
    remove(lab, "films")
    with_mount(host, "films", f"{mount}{srv}/new")
    waits(host, "films", "other driver_opts")
    assert not host.engine.containers("films")


@case(hosts=2, systemd=("h1",), seconds=180)
def an_agent_under_systemd_sees_the_volumes_and_devices_of_its_host(lab):
    host, other = lab
    host.drop_in(f"[Service]\nBindReadOnlyPaths={host.dir}\n")  # the lab keeps Docker's data in /tmp, which the unit hides
    host.systemctl("restart", "kith")
    wait_for(host.kith.answers, 20)
    fill(host, "rows")
    host.run("mknod", "/dev/stick", "c", "1", "3")
    with_mount(other, "db", "source=rows")
    with_mount(other, "films", "type=bind,source=/srv/none")
    create(other, "radio", 1, options=("--no-resolve-image", "--label", "io.kith.devices=/dev/stick"))
    create(other, "tuner", 1, options=("--no-resolve-image", "--label", "io.kith.devices=/dev/none"))
    assert reads(lab, "db") == ("h1", "years")
    assert reads(lab, "radio", "/dev/stick") == ("h1", "")
    waits(other, "tuner", "waits for /dev/none")
    waits(other, "films", "waits for /srv/none")
    assert json.loads(other.cli("volume", "inspect", "rows"))[0]["bytes"] == 6
