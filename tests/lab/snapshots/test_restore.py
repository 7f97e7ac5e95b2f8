"""`kith snapshot restore` and `kith deploy --snapshot`, with real restic and its REST server."""

import base64
import concurrent.futures
import os
import re
import threading

import outside
import release
import versions
from cases import case, down
from folders import own_folders, put
from lab import image_tar, wait_for
from notebook import COMPOSE, Notebook
from operations import Started, kill_command
from outside import RestServer
from owner import Owner
from relay import KillsUponAnswer
from visitors import WordPress

RESTIC = {"agents": False, "images": ("restic",), "needs": (outside.programs,), "seconds": 1200}
RESTORE = "kith snapshot restore book --yes"


def snapshot_id(output):
    return re.search(r"Snapshot (\w+) of", output)[1]


def protected_with_snapshot(lab):
    """The snapshot has the note "old"."""
    book, server, home = Notebook(lab), RestServer(lab), lab[0]
    book.run(home, f"kith protect --yes --address {book.address}")
    book.check_and_write(home, "old")
    home.run("sh", "-c", 'chown 12:34 "$0" && chmod 750 "$0"', f"{book.folder}/folder")
    home.path(f"{book.folder}/folder/bulk").write_bytes(os.urandom(4_000_000))  # so that a slow download lasts
    book.run(home, f"kith snapshot setup --env-file {server.env_file()} --at @yearly")
    return book, server, snapshot_id(book.run(home, "kith snapshot create book"))


def check_restored(book, host):
    book.notes = ["old"]
    book.check_and_write(host, "newer")
    assert "EDITION=first" in book.run(host, "kith exec db env")
    folder = host.path(f"{book.folder}/folder").stat()
    assert (folder.st_uid, folder.st_gid, folder.st_mode & 0o777) == (12, 34, 0o750)
    status = host.cli("status", check=False).stdout
    assert "restore of book" not in status, status


def kill_agent_after(book, host, step):
    """The command of 0.3.0 drives the steps itself, so its restore stays unfinished."""
    with KillsUponAnswer(host, step) as relay:
        command = book.start(host, RESTORE, relay.socket, release.third_binary())
        output = command.communicate(timeout=400)[0]
    assert (command.returncode, relay.status) == (1, 200) and "is unfinished" in output, output
    host.agent.wait()


@case(hosts=2, patient=True, **RESTIC)
def a_project_comes_back_in_place_in_a_folder_and_after_its_removal(lab):
    home, standby = lab
    book, server, first = protected_with_snapshot(lab)
    book.build(home, "second")
    added = "  added: {image: 'lab:1', restart: always}\n  hoard: {image: 'lab:1', volumes: [/x]}\n"
    newer = COMPOSE.replace("volumes: {named", added + "volumes: {named")
    put(home, f"{book.folder}/compose.yaml", newer)
    book.run(home, "kith deploy")
    book.check_and_write(home, "lost")
    book.run(home, "kith snapshot create book")

    out = f"{book.folder}-out"
    assert "not an empty folder" in book.run(standby, "kith snapshot restore --into .", 1)
    book.run(standby, f"kith snapshot restore --into {out}")
    assert standby.path(f"{out}/volumes/book_named/notes").read_text() == "old\nlost\n"
    assert standby.path(f"{out}/files{book.folder}/compose.yaml").read_text() == newer

    runs = book.runs(home)
    assert "no snapshot 0badbeef of book" in book.run(home, f"{RESTORE} 0badbeef", 1)
    plan = book.run(home, f"kith snapshot restore book {first} --dry-run")
    assert "- service book_added\n" in plan and "volume book_named on h1" in plan and "in place of" in plan, plan
    packs = {path: path.read_bytes() for path in server.folder().glob("data/*/*")}
    for path, content in packs.items():
        path.write_bytes(bytes(len(content)))
    assert "as it was before" in book.run(home, f"{RESTORE} {first}", 1)
    for path, content in packs.items():
        path.write_bytes(content)
    assert book.runs(home) == runs

    output = book.run(standby, f"{RESTORE} {first}")
    assert {one["name"]: one["desired"] for one in home.kith.get("/kith/v1/services")} == {"book_db": 1, "book_web": 1, "book_hoard": 0}
    assert "old\nlost\n" in home.cli("volume", "export", re.search(r"book_named@\S+", output)[0])
    assert "old\n\0" in standby.cli("volume", "export", "book_named")
    for host in lab:
        assert host.path(f"{book.folder}/compose.yaml").read_text() == COMPOSE
        assert [path.read_text() for path in host.path(book.folder).glob("compose.yaml.kith-kept-*")] == [newer]
    check_restored(book, home)

    book.run(home, "kith move --stack book h2")
    book.run(home, "kith down")
    book.run(home, f"{RESTORE} {first}")
    check_restored(book, standby)

    home.kith_docker("service", "update", "-d", "--stop-signal", "SIGCONT", "--stop-grace-period", "15s", "book_db")
    book.wait_protected(home)
    home.kith_docker("stack", "rm", "book")
    assert "book_db is still stopping" in book.run(home, f"{RESTORE} {first}")
    check_restored(book, standby)


@case(hosts=3, **RESTIC)
def a_new_cluster_fails_over_like_the_old_one(lab):
    book, server, _ = protected_with_snapshot(lab)
    home, standby, witness = lab.replace(*lab)
    own_folders(lab)
    lab.start_agents([home, standby], timeout=60)
    witness.stop_docker()
    witness.start_agent(engine={"docker": "none"})
    wait_for(lambda: len(standby.nodes()) == 3, 60, "the hosts have met")
    command = ("snapshot", "restore", "book", "--yes", "--env-file")
    assert "password" in standby.cli(*command, server.env_file(RESTIC_PASSWORD="wrong"), check=False, timeout=200).stderr
    assert f"book is protected at {book.address}" in standby.cli(*command, server.env_file(), timeout=400)
    assert home.engine.running("book_db") == 1
    home.power_off()
    check_restored(book, standby)


@case(hosts=3, **RESTIC | {"needs": (outside.programs, release.third_binary)})
def an_unfinished_restore_is_abandoned_or_continued(lab):
    home, standby, witness = lab
    book, server, first = protected_with_snapshot(lab)
    book.build(home, "second")
    book.run(home, "kith deploy")
    book.check_and_write(home, "lost")

    assert "name the project first" in book.run(home, f"kith snapshot restore {first}", 1)
    server.slow(50_000)
    restore = Started(book, standby, RESTORE)
    restore.wait_step("download")
    kill_command(restore.command)
    wait_for(lambda: "restore on h2: downloading" in " ".join(witness.cli("status", check=False).stdout.split()), 30, "status shows it")
    assert "the restore of book is under way on h2" in book.run(home, "kith snapshot create book", 1)
    assert home.kith.get("/kith/v1/unattended")["problems"] == [], "a refusal is no failed snapshot"
    assert "as it was before" in book.run(home, "kith snapshot restore --abandon") and restore.outcome() == "undone"
    server.slow(None)

    kill_agent_after(book, standby, rb"POST /services/\w+/update")
    standby.start_agent(timeout=60)
    assert "as it was before" in book.run(home, "kith snapshot restore --abandon")
    book.check_and_write(home, "abandoned")

    kill_agent_after(book, home, rb"POST /kith/v1/restores/replace")
    home.start_agent(timeout=60)
    for start in ("kith start", "kith deploy"):
        assert f"`kith snapshot restore book {first}` finishes" in book.run(standby, start, 1)
    assert "as an earlier command has begun" in book.run(standby, RESTORE)
    check_restored(book, home)

    book.wait_protected(home)
    kill_agent_after(book, home, rb"POST /kith/v1/restores/replace")
    home.power_off()
    wait_for(lambda: down(witness, "h1") and down(standby, "h1"), 60, "h1 is down")
    assert standby.engine.running("book_db") == 0
    alone = witness.cli("snapshot", "restore", "book", "--yes", "--timeout", "40", check=False, timeout=400)
    assert alone.returncode == 1 and "has not passed its checks" in alone.stderr, alone
    book.notes = ["old"]
    book.check_and_write(standby, "alone")
    book.boot(home)
    assert "Only the final checks" in book.run(standby, RESTORE)
    standby.power_off()
    book.check_and_write(home, "last")


@case(hosts=2, patient=True, **RESTIC)
def a_host_that_has_missed_the_end_of_a_restore_deletes_its_download(lab):
    home, standby = lab
    book, server, _ = protected_with_snapshot(lab)
    home.path(f"{book.folder}/folder/bulk").unlink()

    def stages():
        return list(home.path(book.folder).glob(".kith-restore*"))

    server.slow(50_000)
    restore = Started(book, standby, RESTORE)
    wait_for(stages, 60, "the download begins")
    lab.cut_between([home.name], [standby.name])
    assert restore.outcome() == "undone" and stages()
    lab.heal_all()
    wait_for(lambda: not stages(), 90, "the download is deleted")
    book.check_and_write(home, "abandoned")


SHOP = """\
services:
  app:
    image: shop:latest
    restart: always
    stop_grace_period: 0s
    command: [sh, -c,
      "test $$(cat /db/schema || echo 1) -le $$SCHEMA && echo $$SCHEMA > /db/schema && test $$SCHEMA = 1 && exec sleep 9999"]
    volumes: ["db:/db"]
    secrets: [key]
    deploy: {placement: {constraints: [node.hostname==h1]}}
volumes: {db: {}}
secrets: {key: {file: key}}
"""


@case(hosts=2, patient=True, **RESTIC)
def one_command_undoes_a_bad_migration(lab):
    """The project is not protected, so it is then restored beside its dead host too."""
    home, other = lab
    shop, server = Notebook(lab), RestServer(lab)

    def release(schema):
        home.import_image(image_tar(), "shop:latest", (f"ENV SCHEMA={schema}",))
        put(home, f"{shop.folder}/key", f"key-{schema}")

    def state(host):
        return host.docker("exec", host.engine.containers("book_app")[0]["Id"], "cat", "/db/schema", "/run/secrets/key").split()

    put(home, f"{shop.folder}/compose.yaml", SHOP)
    release(1)
    shop.run(home, "kith deploy")
    home.kith_docker("service", "create", "-d", "--name", "lone", "--constraint", "node.hostname==h2", "--mount", "src=own,dst=/x", "lab:1")
    release(2)
    assert "kith snapshot setup" in shop.run(home, "kith deploy --snapshot", 1)
    shop.run(home, f"kith snapshot setup --env-file {server.env_file()} --at @yearly")
    server.stop()
    assert "nothing was deployed" in shop.run(home, "kith deploy --snapshot", 1)
    assert state(home) == ["1", "key-1"]
    server.start()

    failed = shop.run(home, "kith deploy --snapshot --timeout 30", 1)
    assert home.docker("run", "--rm", "-v", "book_db:/db", "lab:1", "cat", "/db/schema").strip() == "2"
    again = shop.run(home, "kith deploy --snapshot --timeout 10", 1)
    assert "was failing before this deploy" in again, (failed, again, home.docker("ps", "-a"))
    shop.run(home, failed.splitlines()[-1] + " --yes")
    assert state(home) == ["1", "key-1"]

    shop.run(home, "kith snapshot create _cluster")
    other.docker("exec", other.engine.containers("lone")[0]["Id"], "touch", "/x/newer")
    shop.run(home, "kith snapshot restore _cluster --yes")
    assert not other.docker("exec", other.engine.containers("lone")[0]["Id"], "ls", "/x")

    home.power_off()
    wait_for(lambda: down(other, "h1"), 90, "h1 is down")
    assert "--host h1=h2" in other.cli(*RESTORE.split()[1:], check=False, timeout=200).stderr
    other.cli(*RESTORE.split()[1:], snapshot_id(failed), "--host", "h1=h2", timeout=400)
    assert state(other) == ["1", "key-1"]


@case(hosts=1, patient=True, **RESTIC)
def projects_that_share_a_folder_come_back_together(lab):
    server, host, top = RestServer(lab), lab[0], own_folders(lab)
    media, inbox = f"{top}/films [4k]", f"{top}/inbox"

    def create(project, name, *more):
        host.kith_docker("service", "create", "-d", "--name", f"{project}_{name}", "-l", f"com.docker.stack.namespace={project}", *more)
        lab.wait_running(f"{project}_{name}", 1, 90)

    def restore(*arguments):
        return host.cli("snapshot", "restore", "--yes", *arguments, timeout=300, check=False)

    def films():
        return [host.path(f"{folder}/film").read_text() for folder in (media, inbox)]

    lab.start_agents(timeout=60)
    put(host, f"{media}/film", "old")
    host.run("cp", "-al", media, inbox)
    create("player", "app", "--mount", f"type=bind,src={media},dst=/media,ro", "--mount", "src=seen,dst=/seen", "lab:1")
    create("sorter", "app", "--mount", f"type=bind,src={media},dst=/media", "--mount", f"type=bind,src={inbox},dst=/inbox",
           "--label", "io.kith.snapshot=live", "lab:1")
    host.cli("snapshot", "setup", "--env-file", server.env_file(), "--at", "@yearly", timeout=200)
    host.cli("snapshot", "create", timeout=300)

    host, = lab.replace(host)
    own_folders(lab)
    lab.start_agents(timeout=60)
    assert (done := restore("--all", "--env-file", server.env_file())).returncode == 0, done
    assert films() == ["old", "old"] and host.engine.running("player_app") == 1

    for folder in (media, inbox):
        put(host, f"{folder}/film", "new")
    assert (done := restore("player")).returncode == 0 and films() == ["new", "new"], done
    host.kith_docker("service", "rm", "player_app")
    assert (done := restore("player")).returncode == 0 and films() == ["new", "new"], done
    assert "player_app mounts data of sorter too" in restore("sorter").stderr
    assert "no such data" in restore("sorter", "--keep", "typo").stderr
    create("sorter", "migrate", "--mode", "replicated-job", "--mount", f"type=bind,src={inbox},dst=/inbox", "lab:1")
    assert (done := restore("sorter", "--keep", media)).returncode == 0 and films() == ["new", "old"], done


@case(hosts=1, patient=True, **RESTIC)
def a_database_does_not_come_from_another_projects_live_copy(lab):
    server, host, apps = RestServer(lab), lab[0], f"{own_folders(lab)}/apps"
    lab.start_agents(timeout=60)
    put(host, f"{apps}/db/table", "whole")
    for project, *flags in (("blog", f"--mount=type=bind,src={apps}/db,dst=/db"),
                            ("browser", f"--mount=type=bind,src={apps},dst=/apps,ro", "--label=io.kith.snapshot=live")):
        host.kith_docker("service", "create", "-d", f"--name={project}_app", "-l", f"com.docker.stack.namespace={project}", *flags, "lab:1")
        lab.wait_running(f"{project}_app", 1, 90)
    host.cli("snapshot", "setup", "--env-file", server.env_file(), "--at", "@yearly", timeout=200)
    host.cli("snapshot", "create", timeout=300)
    put(host, f"{apps}/db/table", "torn")
    host.cli("snapshot", "create", "browser", timeout=300)

    host, = lab.replace(host)
    own_folders(lab)
    lab.start_agents(timeout=60)
    done = host.cli("snapshot", "restore", "--yes", "--all", "--env-file", server.env_file(), timeout=300, check=False)
    assert done.returncode == 1 and "blog needs its own copy" in done.stderr and not host.engine.running("blog_app"), done
    host.cli("stop", "-p", "browser", timeout=100)
    host.cli("snapshot", "restore", "--yes", "blog", timeout=300)
    assert host.path(f"{apps}/db/table").read_text() == "whole"


@case(hosts=3, patient=True, **RESTIC | {"needs": (outside.programs, versions.compose, WordPress.build_images)})
def a_busy_wordpress_comes_back_after_every_host_is_destroyed(lab):
    """The new cluster has another key, other names, one host fewer, and none of the images."""
    owner, server, ntfy = Owner(lab, WordPress), RestServer(lab), outside.Ntfy(lab)
    home, standby, witness = lab
    visitor = owner.start_under_compose(home)
    lab.start_agents([home, standby], timeout=60)
    witness.stop_docker()
    witness.start_agent(engine={"docker": "none"})
    wait_for(lambda: len(home.nodes()) == 3, 60, "the hosts have met")
    owner.run(home, f"kith protect --yes --address {owner.floating}")
    visitor.address = owner.floating
    home.kith_docker("node", "update", "--label-add", "disk=ssd", "h1")
    home.kith_docker("service", "create", "-d", "--name", "lone", "--constraint", "node.labels.disk==ssd", "lab:1")
    owner.run(home, "kith alerts add phone --format ntfy -", ntfy.url())
    owner.run(home, f"kith snapshot setup --env-file {server.env_file()} --at @yearly")
    taken = threading.Event()

    def write():
        while len(visitor.entries) < 95 and not taken.wait(0.5):
            visitor.store(f"post-{len(visitor.entries)}")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        wait_for(lambda: len(visitor.entries) > 3 or writer.done(), 120, "WordPress is busy")
        before = list(visitor.entries)
        owner.run(standby, "kith snapshot create")
        taken.set()
        writer.result()
    assert len(visitor.entries) > len(before)

    nas, nuc, _ = lab.replace(*lab)
    lab.key = base64.b64encode(os.urandom(32)).decode()
    owner = Owner(lab, WordPress)
    for host, name in ((nas, "nas"), (nuc, "nuc")):
        host.start_agent(node={"name": name, "address": host.address}, timeout=60)
    wait_for(lambda: len(nas.ready_nodes()) == 2, 60, "the new hosts have met")
    command = f"kith snapshot restore --all --env-file {server.env_file()} --host h1=nuc --yes"
    output = owner.run(nas, command)
    visitor.entries = before
    assert not visitor.fault()
    visitor.store("restored")
    assert owner.state(nas)["protection"] == "manual" and owner.database_host() is nuc and nuc.engine.running("lone") == 1
    assert not owner.changed_files(nas) and not owner.changed_files(nuc)
    assert "phone" in owner.run(nas, "kith alerts ls") and "kith snapshot resume" in output
    assert "stays as it is" in owner.run(nas, command)
    owner.run(nuc, "kith diff")
    owner.run(nas, "kith move --stack wordpress nas")
    visitor.wait_served()
