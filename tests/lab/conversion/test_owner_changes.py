"""What an owner does to a protected project's folders is new content, and no fault."""

import json
import os
import signal
import time

import images
import postgres_major
import suggestions
import versions
from cases import case
from copies import copier_pid, kept, warnings
from folders import own_folders, put
from lab import wait_for
from notebook import Notebook


def idler(lab):
    return {"image": lab.image, "command": ["sh", "-c", "trap exit TERM; sleep 1d & wait"], "restart": "always"}


class Project(Notebook):
    """The one service `db`, protected on the first host."""

    def __init__(self, lab, prepare=":", **service):
        super().__init__(lab)
        service = {**idler(lab), **service}
        put(lab[0], f"{self.folder}/compose.yaml", json.dumps({"services": {"db": service}}))
        self.shell(lab[0], f"{prepare}; kith protect --yes")
        self.wait_protected(lab[0])

    def shell(self, host, script):
        return suggestions.run(host, script, self.folder, limit=240)

    def inside(self, host, script):
        def attempt():
            running = host.docker("ps", "-q", "-f", "label=com.docker.swarm.service.name=book_db").split()
            assert running
            return [host.docker("exec", running[0], "sh", "-ec", script).strip()]
        return wait_for(attempt, 90, f"db answers on {host.name}", every=0.5)[0]

    def exported(self, host, name, file):
        return self.shell(host, f"kith volume export {name} 2>/dev/null | tar xO ./{file}").strip()


@case(hosts=3, agents=False, patient=True, seconds=400)
def the_standby_gets_what_is_mounted_and_after_a_restart_what_is_at_the_path(lab):
    home, standby, _ = lab
    book = Project(lab, "mkdir data dist; seq 50000 > dist/page", volumes=["./data:/data", "./dist:/dist:ro", "./single.db:/single"])

    def copies():
        book.wait_protected(home)
        book.wait_protected(home)  # the next round shows that the last one has been applied
        places = (("data", "rows"), ("single.db", "file"), ("dist", "page"))
        return [book.exported(standby, f"{book.folder}/{name}", file) for name, file in places]

    book.shell(home, "mv data 'data before'; mkdir other; echo new > other/rows; ln -s other data; echo new > next; mv next single.db;"
                     "rm -r dist; mkdir dist; echo new > dist/page")
    book.inside(home, "echo mounted > /data/rows; echo mounted > /single")
    assert (found := copies()) == ["mounted", "mounted", "new"], found
    before = time.strftime("%FT%TZ", time.gmtime())
    wait_for(lambda: time.strftime("%FT%TZ", time.gmtime()) > before, 5, "that second is over")
    book.shell(home, "kith restart")
    assert book.inside(home, "cat /data/rows /single /dist/page").split() == copies() == ["new"] * 3
    book.shell(standby, f"kith snapshot restore book --at {before} --path {book.folder}/data --into ../before")
    assert book.shell(standby, "cat ../before/data/rows").strip() == "mounted" and not kept(home) and "Kept data" not in warnings(home)

    book.shell(home, "kith stop; rm data; mkdir data; echo third > data/rows; kith move --stack book h2; kith start")
    assert book.inside(standby, "cat /data/rows") == "third"


@case(hosts=3, agents=False, patient=True, seconds=500)
def a_missing_folder_starts_neither_copy_and_both_choices_work(lab):
    home, standby, _ = lab
    book = Project(lab, "mkdir data; echo years > data/rows", volumes=["./data:/data", "./single.db:/single"])

    def lose_data(host):
        book.shell(host, "kith stop; rm -r data")
        for _ in ("stopped", "refused"):
            status, said = suggestions.attempt(host, "kith start", book.folder, limit=40)
            assert status == 1 and "has no files; the last copy has 6 B, last written" in said, said
        assert not home.engine.running("book_db") and not standby.engine.running("book_db")
        return said

    suggestions.follow(home, lose_data(home), "book_db.1 h2", answer="y")
    assert book.inside(standby, "cat /data/rows") == "years"
    book.wait_protected(standby)
    suggestions.follow(standby, lose_data(standby), "book_db.1 h2", answer="y")
    assert book.inside(standby, "ls /data") == ""
    name, = wait_for(lambda: [name for name, host in kept(home) if host == "h1" and "/data@" in name], 60, "the other copy is kept")
    assert book.exported(home, name, "rows") == "years"


@case(hosts=1, patient=True, seconds=200)
def a_start_without_its_folder_fails_at_once_also_without_a_standby(lab):
    host, folder = lab[0], f"{own_folders(lab)}/book"
    put(host, f"{folder}/compose.yaml", json.dumps({"services": {"db": {**idler(lab), "volumes": ["./data:/data"]}}}))
    suggestions.run(host, "mkdir data; echo years > data/rows; kith deploy; kith stop; mv data away", folder)
    status, said = suggestions.attempt(host, "kith start", folder, limit=30)
    assert status == 1 and "is gone" in said, said
    suggestions.run(host, "mv away data; kith start", folder)


@case(hosts=3, agents=False, patient=True, seconds=500)
def a_standby_from_before_a_replacement_does_not_take_over(lab):
    home, standby, witness = lab
    book = Project(lab, "mkdir data; echo broken > data/rows", volumes=["./data:/data"])
    assert "not protected" not in book.shell(home, "kith stop; cp -a data next; mv data first; mv next data; kith start")
    assert book.state(home)["protection"] == "protected"

    book.shell(home, "kith stop")
    home.run("nft", "add table inet lab; add chain inet lab out { type filter hook output priority 0; };"
                    "add rule inet lab out tcp dport 7120 reject with tcp reset")
    said = book.shell(home, "mv data data.broken; mkdir data; echo restored > data/rows; kith start")
    assert "book is not protected yet" in said and f"from before {book.folder}/data was replaced" in said, said
    assert book.state(witness)["protection"] != "protected"
    home.power_off()
    wait_for(lambda: "To keep the new content, bring h1 back" in warnings(standby), 90, "status names both choices", every=0.5)
    said = standby.cli("status")
    assert "To keep the new content" in said and not standby.engine.running("book_db"), said
    assert f"from before {book.folder}/data was replaced" in book.shell(standby, "! kith start --alone")
    suggestions.follow(standby, said, "book_db.1 h2", answer="y")
    assert book.inside(standby, "cat /data/rows") == "broken"


@case(hosts=3, agents=False, patient=True, seconds=300)
def a_reader_of_a_renamed_folder_lets_no_writer_start_on_a_missing_one(lab):
    home, _, _ = lab
    book = Notebook(lab)
    put(home, f"{book.folder}/compose.yaml", json.dumps({"services": {"db": {**idler(lab), "volumes": ["./data:/data"]},
                                                                      "web": {**idler(lab), "volumes": ["./data:/data:ro"]}}}))
    suggestions.run(home, "mkdir data; echo years > data/rows; kith protect --yes; kith stop db; mv data away", book.folder, limit=200)
    status, said = suggestions.attempt(home, "kith start db", book.folder, limit=40)
    assert status == 1 and "was removed or renamed" in said and not home.path(f"{book.folder}/data").exists(), said
    said = suggestions.run(home, "mv away data; kith start db; kith exec -T db cat /data/rows", book.folder, limit=60)
    assert said.endswith("years\n"), said
    book.wait_protected(home)


@case(hosts=3, agents=False, patient=True, needs=(versions.compose,), seconds=300)
def a_compose_twin_is_removed_while_the_task_is_being_prepared(lab):
    home, _, _ = lab
    book = Project(lab, "mkdir data", volumes=["./data:/data"])
    book.shell(home, "kith stop")
    os.kill(copier := copier_pid(home), signal.SIGSTOP)  # each start waits for its check
    try:
        home.kith_docker("service", "scale", "-d", "book_db=1")
        wait_for(lambda: any(task["message"].startswith("checking the copy") for task in home.kith.get("/kith/v1/tasks")), 20, "it is held")
        book.start(home, "compose create").communicate(timeout=60)
        wait_for(lambda: not book.run(home, "compose ps -aq").strip(), 5, "Compose's container is removed")
        assert "removing container book-db-1" in home.log()
    finally:
        os.kill(copier, signal.SIGCONT)


@case(hosts=3, agents=False, patient=True, seconds=300)
def an_outside_writer_is_named_and_stops_no_round(lab):
    home, standby, _ = lab
    book = Project(lab, "mkdir data media", volumes=["./data:/data", "./media:/media"])
    # These files are too small for ranges. Reading them takes long enough for the next write to come during each pause.
    home.docker("run", "-d", "--name", "files", "-v", f"{book.folder}/media:/srv", lab.image, "sh", "-c",
                "for i in $(seq 20); do head -c 3m /dev/urandom > /srv/$i; done;"
                "while :; do for song in /srv/*; do echo $RANDOM 1<> $song; done; usleep 300; done")
    wait_for(lambda: "media is not copied at one instant, because container files" in warnings(standby), 90, "status warns", every=0.5)
    book.inside(home, "echo later > /data/rows")
    wait_for(lambda: book.exported(standby, f"{book.folder}/data", "rows") == "later", 30, "rounds go on", every=1)
    home.docker("rm", "-f", "files")
    book.wait_protected(home)


@case(hosts=3, agents=False, seconds=400)
def a_copy_with_a_flaw_takes_over_only_on_request(lab):
    home, standby, _ = lab
    book = Project(lab, "echo rows > app.db", volumes=["./app.db:/app.db"])

    def turn_wal_on():
        book.inside(home, r"printf 'SQLite format 3\0\020\0\2\2' > /app.db")
        wait_for(lambda: "in WAL mode" in (said := warnings(standby)) and "its copy has a flaw" in said, 60, "status warns", every=0.5)

    turn_wal_on()
    for what in (("book_db.1",), ("--stack", "book")):
        unasked = standby.cli("move", *what, standby.name, check=False)
        assert unasked.returncode == 1 and "has a flaw" in unasked.stdout and "--yes" in unasked.stderr, unasked
    book.inside(home, "echo rows > /app.db")
    book.wait_protected(home)
    turn_wal_on()
    home.power_off()
    said = wait_for(lambda: "`kith move" in (text := warnings(standby)) and text, 60, "the project waits for its primary", every=0.5)
    assert not standby.engine.running("book_db") and "has a flaw" in said and "in WAL mode" in said, said
    suggestions.run(standby, suggestions.find(said, "kith move") + " --yes")
    assert book.inside(standby, "head -c 6 /app.db") == "SQLite"


@case(hosts=3, agents=False, patient=True, seconds=300)
def slow_failure_detection_does_not_make_the_standby_too_old(lab):
    home, standby, _ = lab
    # Patient agents take over 15 s to declare a host dead.
    book = Project(lab, "mkdir data; echo years > data/rows", volumes=["./data:/data"],
                   deploy={"labels": {"io.kith.volume-max-lag": "14s"}})
    home.power_off()
    assert book.inside(standby, "cat /data/rows") == "years"


@case(hosts=3, agents=False, patient=True, disk_mb=4000, seconds=900, images=("postgres",))
def postgres_is_upgraded_by_dump_and_import_and_the_standby_serves_the_new_database(lab):
    home, standby, _ = lab
    old, new = images.tag("postgres"), images.tag(postgres_major.NAME)
    home.docker("load", "-i", str(postgres_major.archive()), timeout=180)
    book = Project(lab, image=old, command=["postgres"], volumes=["./db:/var/lib/postgresql/data"],
                   environment={"POSTGRES_PASSWORD": "lab", "PGUSER": "postgres"})

    def sql(host, text):
        return book.inside(host, f'psql -qAt -c "{text}"')

    sql(home, "create table notes as select generate_series(1, 1000) n")
    book.wait_protected(home)
    before = time.strftime("%FT%TZ", time.gmtime())
    wait_for(lambda: time.strftime("%FT%TZ", time.gmtime()) > before, 5, "that second is over")
    book.shell(home, f"kith exec -T db pg_dump > dump.sql; kith stop; mv db db.15; mkdir db; sed -i 's,{old},{new},' compose.yaml;"
                     "kith deploy")
    assert sql(home, "show server_version_num").startswith(postgres_major.MAJOR)
    book.shell(home, "kith exec -T db psql -v ON_ERROR_STOP=1 < dump.sql")
    sql(home, "insert into notes values (1001)")
    book.wait_protected(home)
    book.shell(standby, f"kith snapshot restore book --at {before} --path {book.folder}/db --into ../before")
    assert book.shell(standby, "cat ../before/db/PG_VERSION").strip() == "15"
    home.power_off()
    assert sql(standby, "select count(*), max(n) from notes") == "1001|1001"
    assert sql(standby, "show server_version_num").startswith(postgres_major.MAJOR)


@case(hosts=3, agents=False, patient=True, seconds=400)
def a_writer_of_a_subfolder_is_copied_while_it_stays_in_the_replaced_folder(lab):
    home, standby, _ = lab
    book = Notebook(lab)
    service = idler(lab)
    put(home, f"{book.folder}/compose.yaml", json.dumps({"services": {"db": {**service, "volumes": ["./data/db:/data"]},
                                                                      "tool": {**service, "volumes": ["./data:/all"]}}}))

    def shell(host, script):
        return suggestions.run(host, script, book.folder, limit=200).strip()

    def copied():
        book.wait_protected(home)
        book.wait_protected(home)  # the next round shows that the last one has been applied
        return shell(standby, f"kith volume export {book.folder}/data 2>/dev/null | tar xO ./db/rows")

    shell(home, "mkdir -p data/db; echo years > data/db/rows; kith protect --yes; kith stop tool;"
                "cp -a data next; mv data before; mv next data; kith exec -T db sh -c 'echo mounted > /data/rows'")
    assert (found := copied()) == "mounted", found
    book.run(home, "kith restart db")
    assert (found := copied()) == "years", found

    shell(home, "mkdir -p next/db; echo third > next/db/rows; mv data/db away; mv data second; mv next data")
    wait_for(lambda: "while book_db writes to a folder in it" in book.state(home)["summary"], 40, "status names the writer", every=1)
    assert book.state(home)["protection"] != "protected"
    book.run(home, "kith restart db")
    assert (found := copied()) == "third", found
