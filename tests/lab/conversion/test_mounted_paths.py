"""What a container has mounted is not always what its path on the host shows, or all that a database needs."""

import time

import outside
import versions
from cases import case
from homelab import UNIT, Homelab, running, service, site
from polling import wait_for

HOME = {"agents": False, "needs": (versions.compose,), "seconds": 500}
FILL = ("create table accounts(id integer primary key, balance, note); create index by_note on accounts(note);"
        "insert into accounts select value, 0, hex(randomblob(200)) from generate_series(1, 10000)")
RAISE = "begin; update accounts set balance = balance + 1, note = hex(randomblob(200));"
AUDIT = "pragma integrity_check(1); select min(balance), max(balance) from accounts"


def add_bank(home):
    home.write("bank/app.db", "")
    home.up("bank", {"app": {"image": "lab/sqlite:1", "container_name": "bank", "restart": "unless-stopped", "init": True,
                             "command": ["sleep", "1d"], "volumes": ["./app.db:/app/app.db"]}})
    sql(home.primary, FILL)


def sql(host, text):
    return wait_for(lambda: [host.docker("exec", "bank", "sqlite3", "/app/app.db", text).strip()], 90, f"SQLite answers on {host.name}")[0]


def leave_transaction_open(host):
    """It is larger than SQLite's cache, so the file has half of it."""
    host.docker("exec", "bank", "rm", "-f", "/app/begun")
    host.docker("exec", "-d", "bank", "sh", "-c", f"(echo '{RAISE} select 1;'; sleep 1d) | sqlite3 /app/app.db > /app/begun")
    wait_for(lambda: "1" in host.docker("exec", "bank", "cat", "/app/begun"), 60, "the transaction has begun")


@case(**HOME, images=("sqlite",))
def a_database_that_is_mounted_alone_is_whole_after_a_power_cut_and_a_move(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    add_bank(home)
    home.protect()
    leave_transaction_open(nas)
    begun = time.monotonic()
    wait_for(lambda: time.monotonic() - begun > 4 and home.projects(nas)["bank"]["lag_ms"] > 3000, 30, "the rounds wait")
    home.cut_power(nas)
    assert sql(nuc, AUDIT) == "ok\n0|0"

    # The old container on the first host still has the journal of its transaction.
    sql(nuc, f"{RAISE} commit")
    home.boot(nas)
    home.wait_protected(nuc)
    sql(nuc, f"{RAISE} commit")
    leave_transaction_open(nuc)
    home.run(nuc, "kith move --all h1")
    assert sql(nas, AUDIT) == "ok\n2|2"


@case(**HOME | {"needs": (versions.compose, outside.programs)}, hosts=2, images=("sqlite", "restic"), patient=True)
def a_snapshot_leaves_out_a_project_whose_database_stays_locked(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    nas = home.primary
    add_bank(home)
    home.up("wiki", {"app": site(8001)})
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly && kith snapshot create")
    home.write("wiki/data/index.html", "second")
    leave_transaction_open(nas)
    said = home.refused(nas, "kith snapshot create wiki")
    assert "Left out: bank: " in said and "stays locked" in said, said
    snapshot = said.split("Snapshot ")[1].split()[0]
    assert f"snapshot {snapshot} lacks bank" in home.refused(nas, f"kith snapshot restore bank {snapshot} --yes")

    nas.docker("restart", "bank")
    sql(nas, f"{RAISE} commit")
    home.write("wiki/data/index.html", "third")
    home.run(nas, f"kith snapshot restore {UNIT} {snapshot} --yes")
    home.wait_page(8001, "second")
    assert sql(nas, AUDIT) == "ok\n1|1"


@case(**HOME)
def the_standby_gets_what_the_next_start_would_read(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.write("conf/Caddyfile", "old\n")
    home.write("certs/archive/cert1.pem", "expired\n")
    home.run(nas, "mkdir certs/live; ln -s ../archive/cert1.pem certs/live/cert.pem")
    home.up("gate", {"app": site(8001, volumes=["./data:/data", "../conf/Caddyfile:/Caddyfile:ro", "../certs/live/cert.pem:/cert.pem:ro"])})
    home.protect()
    home.run(nas, "sed -i s/old/edited/ conf/Caddyfile")
    home.run(nas, "cd certs; echo renewed > archive/cert2.pem; ln -sf ../archive/cert2.pem live/cert.pem")
    home.wait_protected(nas)
    home.cut_power(nas)
    home.wait_page(8001, "gate ok")
    assert nuc.docker("exec", "gate-app-1", "cat", "/Caddyfile", "/cert.pem").split() == ["edited", "renewed"]


@case(**HOME, hosts=2, patient=True)
def a_renamed_folder_is_copied_on_and_handed_over(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("blog", {"app": site(8001)})
    home.up("apps/wiki", {"app": site(8002), "db": service(volumes=["../rows:/rows"])})
    home.protect()
    home.run(nas, "mv blog pages; mv apps programs")

    def write(text):
        for name, file in (("blog-app-1", "/data/index.html"), ("wiki-app-1", "/data/index.html"), ("wiki-db-1", "/rows/log")):
            nas.docker("exec", name, "sh", "-c", f"echo {text} > {file}")

    write("later")
    home.wait_protected(nas, "blog", "wiki")
    write("last")
    home.run(nas, "kith move --all h2")
    assert f"{home.floating}/" not in nas.run("ip", "address"), "it would refuse the clients that ask for the address now"
    assert home.get(8001) == home.get(8002) == nuc.docker("exec", "wiki-db-1", "cat", "/rows/log") == "last\n"
    home.wait_protected(nuc, "blog", "wiki")
    home.run(nuc, "kith move --all h1")
    assert home.get(8001) == home.get(8002) == "last\n" and len(running(nas)) == 3
    assert home.file(nas, "pages/data/index.html").read_text() == "last\n"
