"""`kith snapshot setup|create|ls` with real restic. Plain restic judges what the repository holds."""

import contextlib
import json
import os
import re
import sqlite3
import tarfile
from pathlib import Path

import outside
from cases import case, create, down
from folders import own_folders, put
from lab import wait_for
from notebook import Notebook
from outside import RestServer
from snapshot_commands import NEVER, WITH_RESTIC, finish, listed, restics, slow_upload, snapshot, start, unpack


def setting(host):
    return host.kith.get("/kith/v1/snapshots/setting")


def faults(host):
    return {fault["code"] for fault in host.kith.get("/kith/v1/faults")}


def serve(host, name, *options):
    """A service of the project `shop` on that host, which has written its name to /data."""
    create(host, name, 1, "sh", "-c", f"echo {name} > /data/name; exec /lab/term",
           options=("--label", "com.docker.stack.namespace=shop", "--constraint", f"node.hostname=={host.name}", *options))
    wait_for(lambda: all(task["Status"]["State"] == "running" for one in host.lab for task in one.tasks(name) or [None]), 60, name)


@case(hosts=3, agents=False, patient=True, seconds=500, **WITH_RESTIC)
def plain_restic_reads_a_protected_project_that_runs_moves_and_stops(lab):
    home, standby, witness = lab
    standby.docker("rmi", "restic/restic:0.18.1", "lab/restic:1")
    server, book = RestServer(lab), Notebook(lab)
    book.run(home, "kith protect --yes")
    book.check_and_write(home, "first")
    assert "not set up" in snapshot(home, "create", status=1)
    assert "Created a repository" in snapshot(witness, "setup", "--env-file", server.env_file(), *NEVER)

    def take_and_check(host):
        said = snapshot(witness, "create", "book")
        last = listed(witness, "book")[-1]
        assert f"Snapshot {last['id']} of book" in said and "Left out" not in said, said
        part, = last["parts"]
        assert part["node"] == host.name
        root = unpack(server, "book", part)
        notes = [*root.glob("volumes/*/notes"), *(root / f"folders{book.folder}/{name}" for name in ("folder/notes", "single.db/file"))]
        assert [file.read_text().split() for file in notes] == [book.notes] * 6
        assert "book-keeper" in (root / f"files{book.folder}/compose.yaml").read_text()
        assert "book_web" in (root / "definitions.json").read_text()
        image, = root.glob("images/*")
        with tarfile.open(image) as archive:
            assert "manifest.json" in archive.getnames()

    take_and_check(home)
    standby.docker("rmi", "restic/restic:0.18.1")
    wait_for(lambda: "restic/restic" in standby.docker("images", "--format", "{{.Repository}}"), 90, "the image is back", every=1)
    book.run(home, "kith move --stack book h2")
    book.check_and_write(standby, "moved")
    book.run(home, "kith stop")
    take_and_check(standby)
    assert "/kith/book/contents.json" in server.restic("ls", "latest")

    def left(host):
        return [*host.path(host.docker_root).glob("kith-copies/**/checkpoint-*"), *host.path(host.docker_root).glob("volumes/kith-restic*")]

    assert len(left(standby)) > 2, left(standby)
    assert "kith-restic" not in home.cli("volume", "ls", "--orphans")
    snapshot(home, "off")
    wait_for(lambda: not left(home) + left(standby), 60, "checkpoints and caches are deleted", every=0.5)
    assert re.search(r"Keep: +all", home.cli("snapshot", "setup", "--env-file", server.env_file(), timeout=200))


@case(hosts=3, agents=False, seconds=500, **WITH_RESTIC)
def after_a_power_cut_in_an_upload_the_standby_takes_the_snapshot(lab):
    home, standby, witness = lab
    server, book = RestServer(lab), Notebook(lab)
    book.run(home, "kith protect --yes")
    book.check_and_write(home, "before")
    book.wait_protected(home)
    snapshot(home, "setup", "--env-file", server.env_file(), *NEVER)
    command = slow_upload(server, witness, "book")
    home.power_off()
    server.slow(None)
    assert "on h1, the connection" in finish(command, 1)
    book.check_and_write(standby, "after")
    wait_for(lambda: setting(witness)["projects"][1]["last_id"], 200, "the snapshot is retried", every=1)
    only, = listed(witness, "--all")
    assert (only["good"], only["gaps"], only["parts"][0]["node"]) == (True, False, "h2"), only
    assert server.restic("dump", only["id"], "/kith/book/volumes/book_named/notes").startswith("before")
    book.boot(home)
    wait_for(lambda: not restics(home), 60, "Docker has removed the old container")


@case(hosts=2, patient=True, seconds=500, **WITH_RESTIC)
def data_on_two_hosts_is_good_only_if_both_parts_are(lab):
    first, second = lab
    server, folder = RestServer(lab), own_folders(lab)
    put(first, f"{folder}/conf/app.conf", "setting")
    put(first, f"{folder}/films/one", "")
    first.path(f"{folder}/films/one").write_bytes(b"x" * 10_100_000)
    put(first, f"{folder}/it's, live/photo", "photo")
    serve(first, "app", "--mount", "src=db,dst=/data", "--mount", "src=cache,dst=/cache",
          "--mount", f"type=bind,src={folder}/conf,dst=/conf,ro", "--mount", f"type=bind,src={folder}/films,dst=/films,ro",
          "--mount", f'type=bind,"src={folder}/it\'s, live",dst=/photos', "--container-label", "io.kith.snapshot=live:/photos, off:/cache")
    serve(second, "worker", "--mount", "dst=/data")
    misspelt = first.kith_docker("service", "update", "-d", "--label-add", "io.kith.snapshot=lvie", "app", check=False)
    assert "'lvie' is not off" in misspelt.stderr
    first.cli("stop", "-p", "shop", "worker", timeout=90)

    local = server.env_file("local", RESTIC_REPOSITORY=f"{folder}/repository")
    assert "h2 cannot use the repository" in snapshot(first, "setup", "--env-file", local, status=1)
    snapshot(first, "setup", "--env-file", server.env_file(), *NEVER)
    said = snapshot(first, "create")
    assert "volume cache: io.kith.snapshot is off" in said and "films: it is read-only, and larger" in said, said
    assert "of _cluster" in said, said
    good, = listed(second, "shop")
    roots = {part["node"]: unpack(server, "shop", part) for part in good["parts"]}
    assert {node: sorted(file.read_text() for top in ("volumes", "folders") for file in (root / top).rglob("*") if file.is_file())
            for node, root in roots.items()} == {"h1": ["app\n", "photo", "setting"], "h2": ["worker\n"]}
    assert json.loads((roots["h1"] / "contents.json").read_text())["read_only"] == [f"{folder}/conf"]

    server.ignore(second)
    stored = len(os.listdir(server.folder() / "snapshots"))
    command = start(first, "create", "shop")
    wait_for(lambda: len(os.listdir(server.folder() / "snapshots")) == stored + 2, 60, "h1 has stored its part")
    # A container that is only created stays until an agent removes it.
    wait_for(lambda: "restic backup" in second.docker("top", restics(second)[0]), 60, "restic runs on h2")
    second.kill_agent()
    assert "on h2, the connection" in finish(command, 1)
    assert [one["good"] for one in listed(first, "--all", "shop")] == [True, False]
    assert setting(first)["projects"][1]["last_id"] == good["id"]
    wait_for(lambda: not restics(second), 60, "restic has followed its agent")

    wait_for(lambda: down(first, "h2"), 120, "h2 is down", every=0.5)
    assert "worker: h2 is down" in snapshot(first, "create", "shop", status=1)
    assert [one["gaps"] for one in listed(first, "shop")][:2] == [False, True]


@case(hosts=1, patient=True, seconds=600, **WITH_RESTIC)
def bad_settings_kills_and_a_full_repository_leave_no_good_snapshot_and_no_secret(lab):
    host, = lab
    server, folder = RestServer(lab, login=("kith", "login-7c1d")), own_folders(lab)
    server.password = "it's $secret \"zq9W7x\" `id`"
    put(host, f"{folder}/password", server.password + "\r\n")
    env = f"{folder}/env"
    put(host, env, f'# restic\r\nexport RESTIC_REPOSITORY="{server.url()}"\r\nexport RESTIC_PASSWORD_FILE=password\r\n')
    put(host, f"{folder}/data/name", "")
    serve(host, "app", "--mount", f"type=bind,src={folder}/data,dst=/data")
    seen = [snapshot(host, "setup", "--env-file", env, *NEVER), snapshot(host, "pause")]

    def refused(cause, *args):
        seen.append(snapshot(host, *args, status=1))
        assert cause in seen[-1], seen[-1]

    before = setting(host)
    refused("wrong password", "setup", "--env-file", server.env_file(RESTIC_PASSWORD="other"))
    refused("401", "setup", "--env-file", server.env_file(RESTIC_PASSWORD="other", RESTIC_REPOSITORY=server.url().replace("kith:", "x:")))
    refused("is mounted", "setup", "--env-file", server.env_file(RESTIC_PASSWORD="other", RESTIC_REPOSITORY=f"{folder}/nas/restic"))
    refused("25", "setup", "--at", "0 25 * * *")
    refused("Mars/Olympus", "setup", "--timezone", "Mars/Olympus")
    refused("does not run the project 'shpo'", "create", "shpo")
    hidden = server.folder().rename(server.dir / "unmounted")
    refused("there is no repository", "setup", "--env-file", env)
    hidden.rename(server.folder())
    server.stop()
    refused("connection refused", "setup", "--env-file", env)
    server.start()
    assert setting(host) == before
    good = snapshot(host, "create", "shop").split()[1]

    host.path(f"{folder}/data/new").write_bytes(os.urandom(4_000_000))
    command = slow_upload(server, host, "shop")
    seen.append(host.docker("inspect", *restics(host)))
    for process in host.path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            seen.append((process / "cmdline").read_text(errors="replace"))
    assert any(text.startswith("restic\0backup") for text in seen) and os.listdir(server.folder() / "locks")
    host.kill_agent()
    finish(command, 1)
    wait_for(lambda: not restics(host), 60, "restic has followed its agent")
    assert not os.listdir(server.folder() / "locks")
    server.slow(None)
    host.start_agent()
    wait_for(host.workers, 60, "the agent is back")

    server.restart(quota=server.stored_bytes() + 2_500_000)
    refused("507", "create", "shop")
    server.restart()
    # restic cannot open a path this long. It stores the rest, and ends with status 3.
    host.kith_docker("service", "update", "-d", "--label-add", "io.kith.snapshot=live", "app")
    host.run("bash", "-ec", f"cd {folder}/data; mkdir deep; cd deep; for i in $(seq 17); do mkdir {'d' * 250}; cd d*; done")
    refused("only a part", "create", "shop")
    assert [(one["id"] == good, one["good"]) for one in listed(host, "--all")] == [(True, True), (False, False)]
    snapshot(host, "resume")
    assert "snapshot_failed" in faults(host)
    host.run("rm", "-r", f"{folder}/data/deep")
    snapshot(host, "resume")
    wait_for(lambda: "snapshot_failed" not in faults(host), 120, "the snapshot is retried", every=0.5)

    server.restic("forget", "--retry-lock", "1m", setting(host)["projects"][1]["last_id"])
    listed(host)
    wait_for(lambda: "snapshot_failed" in faults(host), 20, "the loss is a fault")
    assert not setting(host)["projects"][1]["last"]

    seen += [host.log(), Path(host.dir, "docker.log").read_text(), json.dumps(host.kith.get("/secrets")), json.dumps(setting(host))]
    leaks = [text for text in seen if "zq9W7x" in text or "login-7c1d" in text]
    assert not leaks, leaks


@case(hosts=1, patient=True, seconds=700, **WITH_RESTIC)
def the_schedule_expires_only_its_own_and_a_new_cluster_waits(lab):
    host, = lab
    server = RestServer(lab, append_only=True)
    snapshot(host, "setup", "--env-file", server.env_file(), *NEVER)
    foreign = snapshot(host, "create").split()[1]
    server.restic("backup", "--host", "kith", "--tag", "mine", server.env_file())

    host, = lab.replace(host)
    lab.start_agents()
    said = snapshot(host, "setup", "--env-file", server.env_file(), "--keep", "last=1,manual-days=0", *NEVER)
    assert "takes no snapshots yet" in said, said
    assert "snapshots_paused" in faults(host) and "kith snapshot resume" in snapshot(host, "create", status=1)
    snapshot(host, "resume")
    both = [finish(command) for command in [start(host, "create"), start(host, "create")]]
    assert "waits: another snapshot" in "".join(both), both
    snapshot(host, "setup", "--at", "* * * * *")
    wait_for(lambda: "snapshot_prune_failed" in faults(host), 150, "the server has refused to forget", every=1)
    snapshot(host, "setup", *NEVER)
    wait_for(lambda: setting(host)["checked"], 120, "the repository is checked", every=1)

    server.restart()
    snapshot(host, "resume")
    wait_for(lambda: [name for name in os.listdir(server.folder() / "locks") if len(name) == 64], 90, "forget has its lock", every=0.005)
    server.stop()
    host.power_off()
    assert os.listdir(server.folder() / "locks")
    server.start()
    host.power_on()
    host.start_agent(timeout=60)
    wait_for(host.workers, 60, "the agent is back")
    last = snapshot(host, "create")
    wait_for(lambda: setting(host)["pruned"], 150, "the repository is pruned", every=1)
    assert not {code for code in faults(host) if code.startswith("snapshot")}
    # The last scheduled one stays if retention has come before the command.
    oldest, *scheduled, newest = listed(host, "--all")
    assert (oldest["id"], oldest["own"]) == (foreign, False) and newest["id"] in last
    assert [one["kind"] for one in scheduled] in ([], ["scheduled"])
    assert ["mine"] in [one["tags"] for one in server.snapshots()]
    assert len(host.kith.get("/secrets")) == 1


@case(hosts=1, patient=True, seconds=900, **WITH_RESTIC)
def a_snapshot_leaves_out_patterns_and_its_repository_and_outlasts_a_restart_of_the_server(lab):
    host, = lab
    server, folder = RestServer(lab), own_folders(lab)
    for name in ("data/a.tmp", "data/thumbs/1", "data/album/thumbs", "films[1]/b.tmp", "films[1]/film", "cache/1"):
        put(host, f"{folder}/{name}", name)
    put(host, f"{folder}/app.db", "")
    mounts = {f"{folder}/data": "/data", f"{folder}/films[1]": "/films", f"{folder}/cache": "/cache", f"{folder}/app.db": "/app.db",
              server.folder(""): "/vault"}
    serve(host, "app", *(f"--mount=type=bind,src={source},dst={target}" for source, target in mounts.items()),
          "--label", "io.kith.snapshot=live:/films,off:/data/thumbs")
    assert "has a [ without ]" in snapshot(host, "setup", "--env-file", server.env_file(), "--exclude", "[", status=1)
    said = snapshot(host, "setup", "--env-file", server.env_file(), "--exclude", "*.tmp", "--exclude", "cache", "--exclude", "*.json",
                    "--limit-upload", "900", "-o", "rest.connections=2", *NEVER)
    assert "at most 900 KiB/s" in said and "--recovery-file" in said, said

    server.stop()
    command = start(host, "create", "shop")

    def refused_connections():
        return int(re.search(r"^Tcp: .* (\d+) \d+$", server.run("cat", "/proc/net/snmp"), re.MULTILINE)[1])

    before = refused_connections()
    wait_for(lambda: refused_connections() >= before + 4 or command.poll() is not None, 120, "restic has tried four times", every=0.5)
    assert "--limit-upload 900 -o \"rest.connections=2\"" in host.docker("top", *restics(host))
    server.start()
    said = finish(command)
    assert "repositories: it holds the repository" in said and "cache: --exclude cache" in said, said
    root = unpack(server, "shop", listed(host, "shop")[-1]["parts"][0])
    stored = {str(file.relative_to(root)).removeprefix(f"folders{folder}") for file in root.rglob("*") if file.is_file()}
    assert {path for path in stored if not path.startswith("images/")} == {
        "contents.json", "definitions.json", "/data/name", "/data/album/thumbs", "/films[1]/film", "/app.db/file"}, stored

    with contextlib.closing(sqlite3.connect(f"{lab.dir}/wal.db")) as database:
        database.execute("pragma journal_mode=wal")
    host.path(f"{folder}/app.db").write_bytes(Path(lab.dir, "wal.db").read_bytes())
    assert "app.db: this SQLite database is in WAL mode" in snapshot(host, "create", "shop", status=1)
    assert listed(host, "shop")[-1]["gaps"]


def restore_from_recovery_file_alone(lab, folder, *setup, prepare=lambda host: None):
    """`setup` names files in `folder`, which go with the host. Returns the new host."""
    host, = lab
    recovery = Path(lab.dir, "recovery.json")
    put(host, f"{folder}/data/name", "")
    serve(host, "app", "--mount", f"type=bind,src={folder}/data,dst=/data")
    content = os.urandom(300_000)
    host.path(f"{folder}/data/photo").write_bytes(content)
    snapshot(host, "setup", *setup, *NEVER, "--timezone", "Europe/Berlin", "--keep", "daily=9", "--exclude", "*.tmp",
             "--recovery-file", str(recovery))
    assert recovery.stat().st_mode & 0o777 == 0o600
    assert "is no recovery file" in snapshot(host, "setup", "--recovery-file", f"{folder}/env", status=1)
    snapshot(host, "create", "shop")
    snapshot(host, "setup", "--recovery-file", str(recovery))
    printed = Path(lab.dir, "printed.json")
    host.run("sh", "-c", f"umask 022; KITH_SOCKET={host.kith_socket} {host.binary} snapshot setup --recovery-file - > {printed}")
    assert recovery.read_text() in printed.read_text() and printed.stat().st_mode & 0o777 == 0o600
    before = setting(host)

    host, = lab.replace(host)
    own_folders(lab)
    prepare(host)
    lab.start_agents(timeout=60)
    assert not os.listdir(host.path(folder))
    whole = recovery.read_text()
    recovery.write_text(whole[:-20])
    assert "copied to its end" in snapshot(host, "restore", "shop", "--yes", "--recovery-file", str(recovery), status=1)
    recovery.write_text("\ufeff" + whole, newline="\r\n")
    snapshot(host, "restore", "--all", "--yes", "--recovery-file", str(recovery))
    assert host.path(f"{folder}/data/photo").read_bytes() == content and host.engine.running("app")
    keys = ("repository", "image", "at", "timezone", "keep", "exclude", "options")
    assert [setting(host)[key] for key in keys] == [before[key] for key in keys]
    return host


@case(hosts=1, patient=True, seconds=900, images=("restic",), needs=(outside.programs, outside.minio))
def new_hosts_restore_from_s3_over_tls_with_only_the_recovery_file(lab):
    host, = lab
    server, folder = outside.S3Server(lab), own_folders(lab)
    put(host, f"{folder}/ca.pem", "\ufeff" + server.certificate.read_text().replace("\n", "\r\n"))
    put(host, f"{folder}/password", "it's $secret\n")
    variables = server.environment() | {"RESTIC_CACERT": "ca.pem", "RESTIC_PASSWORD_FILE": "password"}
    for name, more in (("env", {}), ("wrong", {"AWS_SECRET_ACCESS_KEY": "mistyped"})):
        put(host, f"{folder}/{name}", "".join(f"{key}={value}\n" for key, value in (variables | more).items()))
    assert "refuses the login" in snapshot(host, "setup", "--env-file", f"{folder}/wrong", status=1)
    restore_from_recovery_file_alone(lab, folder, "--env-file", f"{folder}/env", "-o", "s3.bucket-lookup=path")


@case(hosts=1, patient=True, seconds=200, **WITH_RESTIC)
def setup_refuses_a_restic_that_could_not_restore(lab):
    host, = lab
    as_before_0_18 = '#!/bin/sh\ncase "$*" in *--help*) /usr/bin/real "$@" | grep -v clude-xattr ;; *) exec /usr/bin/real "$@" ;; esac\n'
    host.docker("run", "--name=old", "--network=none", "--entrypoint=sh", "restic/restic:0.18.1", "-ec",
                'mv /usr/bin/restic /usr/bin/real; printf %s "$0" >/usr/bin/restic; chmod 755 /usr/bin/restic', as_before_0_18)
    host.docker("commit", "old", "lab/old-restic:1")
    setup = ("setup", "--env-file", RestServer(lab).env_file(), *NEVER)
    assert "needs restic 0.18.0 or later" in snapshot(host, *setup, "--image", "lab/old-restic:1", status=1)
    assert "Created a repository" in snapshot(host, *setup)


@case(hosts=1, patient=True, seconds=900, needs=(outside.programs, outside.restic_with_ssh))
def new_hosts_restore_by_sftp_with_only_the_recovery_file(lab):
    host, = lab
    server, folder = outside.SftpServer(lab), own_folders(lab)

    def load_image(host):
        host.docker("load", "-i", str(outside.restic_with_ssh()), timeout=180)

    load_image(host)
    put(host, f"{folder}/key", "\ufeff" + server.key().replace("\n", "\r\n"))
    put(host, f"{folder}/known_hosts", server.known_hosts().replace("\n", "\r\n"))
    put(host, f"{folder}/rclone.conf", "token = ")
    put(host, f"{folder}/env", f"RESTIC_REPOSITORY={server.url()}\nRESTIC_PASSWORD=by-sftp\nRCLONE_CONFIG=rclone.conf\n")
    host = restore_from_recovery_file_alone(lab, folder, "--env-file", f"{folder}/env", "--ssh-key", f"{folder}/key",
                                            "--known-hosts", f"{folder}/known_hosts", "--image", "lab/restic-ssh:1", prepare=load_image)

    # Each connection renews a token in rclone's configuration, as rclone does.
    def token():
        return host.kith.get("/kith/v1/snapshots/recovery")["files"]["RCLONE_CONFIG"]

    snapshot(host, "setup", "-o", f"sftp.command=sh -c 'printf x >> $RCLONE_CONFIG; exec ssh {server.user}@{server.address} -s sftp'")
    first = token()
    assert first.startswith("token = x"), first
    listed(host)
    wait_for(lambda: token().startswith(first + "x"), 30, "the renewed token is stored")
