"""Releases before the last one: the two ways to upgrade from them, and an agent that is started by hand."""

import time
from collections import Counter

import outside
import release
from agents import switch
from bare_host import attempt, download, make_deb, shell, strip
from cases import case, containers, create, down, views_agree, wait_each_once
from copies import COPIES, copies_folder, kept, volume_path, wait_commits_copied, wait_standby, warnings
from databases import Sqlite
from installation import refused
from majority import start_with_witness
from polling import wait_for
from snapshot_commands import NEVER, listed, snapshot

SYSTEMD = {"hosts": 3, "agents": False, "systemd": True, "patient": True, "seconds": 900}
EAGER = (*COPIES, "failover=eager")
WATCH_S = 45  # longer than a takeover's delay, and than a periodic sync


class SqliteUnderSystemd(Sqlite):
    def place(self):
        found, = [(host, one["Id"]) for host in self.hosts for one in host.engine.containers("db")]
        return found


def version(host):
    return host.kith.get("/kith/v1/status")["version"]


def install(lab, binary):
    for host in lab:
        strip(host)
        download(host, binary, "old")
    shell(lab[0], "./old install")
    for host in lab.others("h1"):
        shell(host, "./old install --join -", shell(lab[0], "kith invite"))
    wait_for(lambda: all(len(host.workers()) == len(lab.others()) for host in lab), 60, "all hosts are ready")


def install_the_third_release(lab):
    """Returns a database, and the hosts in the order in which they are stopped: the primary last."""
    install(lab, release.third_binary())
    db = SqliteUnderSystemd(lab, *EAGER, megabytes=2)
    primary, standby = db.host(), wait_standby(lab[0])
    return db, [*lab.others(primary.name, standby.name), standby, primary]


def check_no_row_is_lost(db, primary, standby):
    assert db.check() >= db.acks[-1][1] and db.host() is primary
    assert wait_standby(primary) is standby and kept(primary) == [] and "incompatible" not in warnings(primary)
    assert "equal to the primary" in primary.cli("volume", "verify", "db", timeout=90)
    primary.cli("move", "db.1", standby.name, timeout=90)
    assert db.check() >= db.acks[-1][1] and db.host() is standby


@case(needs=(release.third_binary, release.last_binary), **SYSTEMD)
def the_third_release_upgrades_through_the_last_one_without_an_outage(lab):
    db, (_, standby, primary) = install_the_third_release(lab)
    running = containers(lab, "db")
    with db.load(0.02):
        for host in lab:
            download(host, release.last_binary(), "last")
            shell(host, "./last install")
            if host is lab[0]:
                refused(host, "./kith install", "which runs on h2 (0.3.0) and h3 (0.3.0).")
        for host in lab:
            wait_for(lambda: not any(one["version"] == "0.3.0" for one in host.kith.get("/kith/v1/nodes")), 30)
            shell(host, "./kith install")
            assert version(host) != release.LAST
            db.wait_commits()
    assert containers(lab, "db") == running
    check_no_row_is_lost(db, primary, standby)


@case(needs=(release.third_binary,), **SYSTEMD)
def the_third_release_upgrades_with_all_hosts_stopped_together(lab):
    db, order = install_the_third_release(lab)
    other, standby, primary = order
    with db.load(0.02):
        wait_commits_copied(db, standby)
        for host in order:
            host.systemctl("stop", "kith", timeout=120)
            if host is other:
                refused(host, "./kith install", f"which runs on {' and '.join(sorted([standby.name, primary.name]))}.")
        for host in reversed(order):
            shell(host, "./kith install")
        db.wait_commits()
    assert {version(host) for host in lab} == {shell(other, "./kith --version").split()[1]}
    check_no_row_is_lost(db, primary, standby)


@case(needs=(release.fourth_binary,), **SYSTEMD | {"hosts": 2})
def the_command_and_the_package_refuse_until_no_other_outdated_host_is_up(lab):
    first, second = lab
    install(lab, release.fourth_binary())
    refusal = "which runs on h1 (0.4.0) and h2 (0.4.0). Without an outage: first install 0.6.0"
    refused(first, "./kith install --force", refusal)
    assert "but this host's agent is kith 0.4.0. To upgrade the agent" in attempt(first, "./kith volume prune --dry-run").stderr

    upgrade = f"dpkg --no-triggers -i {make_deb(second)}"
    second.binary = release.fourth_binary()
    shell(second, f"dpkg --no-triggers -i {make_deb(second)}")
    done = attempt(second, upgrade)
    assert done.returncode and refusal.replace(" and ", ", ") in done.stderr, done
    assert shell(second, "/usr/bin/kith --version") == "kith 0.4.0\n"

    first.systemctl("stop", "kith", timeout=120)
    refused(first, "./kith install", "which runs on h2.")
    wait_for(lambda: down(second, "h1"), 60, "h1 is down")
    shell(second, upgrade)
    shell(first, "./kith install")
    wait_for(lambda: len(first.workers()) == 2 and version(first) == version(second) != "0.4.0", 60, "both are upgraded")


def add_copied(lab, name, primary, standby):
    primary.docker("run", "--rm", "--network", "none", "-v", f"{name}:/data", lab.image, "touch", "/data/rows")
    spare, = lab.others(primary.name, standby.name)
    create(primary, name, 1, options=("--mount", f"src={name},dst=/data", "--constraint", f"node.hostname!={spare.name}",
                                      *(f"--label=io.kith.{label}" for label in (*EAGER, "volume-delay=10s"))))
    assert wait_standby(primary, name) is standby


@case(hosts=3, agents=False, patient=True, needs=(release.fourth_binary,), seconds=900)
def beside_an_agent_of_the_fourth_release_no_task_runs_twice_and_no_copy_is_removed(lab):
    first, second, old = lab
    for host in lab:
        host.binary = release.fourth_binary()
    lab.start_agents()
    create(first, "web", 3)
    add_copied(lab, "mail", first, old)
    add_copied(lab, "wiki", old, second)
    for job in ("joba", "jobb"):
        create(first, job, 1, "true", options=("--label", "io.kith.schedule=* * * * *"))
    wait_each_once(lab, "web", 3, 60)

    def state():
        return ({name: containers(lab, name) for name in ("web", "mail", "wiki")},
                [{file.stat().st_ino for folder in (copies_folder(host), volume_path(host, "wiki")) for file in folder.rglob("rows")}
                 for host in (old, second)])

    def stays_as_it_is():
        until = time.monotonic() + WATCH_S
        wait_for(lambda: state() != before or time.monotonic() > until, 2 * WATCH_S, every=0.5)
        assert state() == before
        for host in lab:
            assert "dead" not in {node["state"] for node in host.kith.get("/kith/v1/nodes")}, host.name
        faults = first.kith.get("/kith/v1/faults")
        assert any(one["code"] == "incompatible_host" and "h3" in one["text"] for fault in faults for one in fault["symptoms"]), faults

    before = state()
    assert [len(files) for files in before[1]] == [2, 1], before
    for host in (first, second):
        switch(host, None)
        wait_for(lambda: host.name in host.workers(), 30, "the new agent is ready")
    due = (time.time() // 60 + 1) * 60
    create(first, "later", 1, options=("--mount", "src=later,dst=/data"))
    stays_as_it_is()
    assert lab.running("later") == 1 and "later" not in old.services()
    assert "the kith on h3 is too old" in second.cli("move", "wiki.1", "h2", check=False, timeout=30).stderr
    said = warnings(first)
    assert "primary's kith is older" in said and not any(text in said for text in ("damaged", "waits for", "copying to h3")), said

    # A host that has not heard of a run stands in for it after 15 or 30 s.
    wait_for(lambda: time.time() > due + 50, 120, every=0.5)
    runs = [event["name"] for host in lab for event in host.recent_events()
            if event["action"] == "run" and event["attributes"].get("node") == host.name and 0 <= event["at_ms"] / 1000 - due < 60]
    assert sorted(runs) == ["joba", "jobb"], runs

    def upgrade():
        switch(old, None)
        wait_for(lambda: views_agree(list(lab)) and "incompatible" not in warnings(first), 60, "it is a member like any other")
        assert wait_standby(first, "mail") is old and wait_standby(old, "wiki") is second
        assert state() == before and kept(first) == []

    # A feature in use must not make the old agent refuse the others.
    upgrade()
    create(first, "logic", 0, options=("--env", "A={{len `a`}}"))
    switch(old, release.fourth_binary())
    stays_as_it_is()
    assert "has not synced" in warnings(old)
    assert "Connection refused" not in warnings(first)
    assert "On h3, run `kith install`" in first.cli("status", check=False).stdout
    assert "h3 is incompatible" in first.cli("volume", "ls", check=False).stderr
    upgrade()

    # It was off during a failover, and still takes itself for the primary.
    old.power_off()
    wait_for(lambda: second.engine.running("wiki") and lab.running("web", [first, second]) == 3, 90, "the others take over")
    old.binary = release.fourth_binary()
    old.power_on()
    before = state()
    old.start_agent(timeout=60)
    wait_for(lambda: "incompatible" in warnings(first), 30, "it is back")
    stays_as_it_is()


@case(hosts=3, agents=False, patient=True, needs=(release.fourth_binary,), seconds=900)
def an_agent_of_the_fourth_release_that_acts_starts_no_second_replica_and_serves_from_no_outdated_copy(lab):
    first, second, old = lab
    for host in lab:
        host.binary = release.fourth_binary()
    lab.start_agents()
    add_copied(lab, "mail", first, old)
    add_copied(lab, "wiki", old, second)
    create(first, "many", 12, options=("--stop-grace-period", "1s"))
    wait_each_once(lab, "many", 12, 60)
    for host in (first, second):
        switch(host, None)
        wait_for(lambda: host.name in host.workers(), 30, "the new agent is ready")

    def mail_waits():
        until = time.monotonic() + WATCH_S
        wait_for(lambda: old.engine.running("mail") or time.monotonic() > until, 2 * WATCH_S, every=0.5)
        assert not old.engine.running("mail")

    # It has run on while the others were replaced, so it takes part in a failover.
    wait_for(lambda: "too old" in warnings(second), 30, "its copy of mail is too old")
    cut = time.time()
    first.power_off()
    wait_each_once(lab, "many", 12, 90, [second, old])
    mail_waits()
    started = Counter(name.rsplit(".", 1)[0] for host in (second, old) for name in host.docker(
        "events", f"--since={cut}", f"--until={time.time()}", "--filter=event=start", "--format={{.Actor.Attributes.name}}").split())
    assert set(started.values()) == {1}, started
    assert "on the copy that h3 has" in warnings(second) and "still runs" not in warnings(second), warnings(second)
    first.power_on()
    first.start_agent(timeout=60)
    wait_for(lambda: first.engine.running("mail"), 90, "the primary is back")

    # It starts alone after a failover.
    old.power_off()
    wait_for(lambda: second.engine.running("wiki"), 90, "the standby takes over")
    assert "still runs" not in warnings(second), warnings(second)
    old.power_on()
    old.unplug()
    old.start_agent()
    wait_for(lambda: old.workers() == ["h3"], 60, "it acts alone")
    lab.heal("h3")
    wait_for(lambda: "incompatible" in warnings(first) and not old.engine.running("wiki") and second.engine.running("wiki"), 60,
             "it gives way")
    wait_for(lambda: "too old" in warnings(first), 60, "its copy of mail is too old")
    assert "no data is copied to or from it" in warnings(first)

    first.power_off()
    mail_waits()
    assert not old.engine.running("wiki") and second.engine.running("wiki")
    assert (copies_folder(old) / "copy-mail" / "rows").exists()
    assert "incompatible" in warnings(second) and "still runs" not in warnings(second), warnings(second)


@case(hosts=3, agents=False, patient=True, images=("restic",), needs=(release.fourth_binary, outside.programs), seconds=900)
def an_agent_of_the_fourth_release_removes_no_snapshot_and_stores_no_outdated_one_as_the_latest(lab):
    *workers, witness = lab
    for host in lab:
        host.binary = release.fourth_binary()
    start_with_witness(lab)
    server = outside.RestServer(lab)
    snapshot(workers[0], "setup", "--env-file", server.env_file(), "--keep", "last=1,manual-days=0", *NEVER)
    snapshot(workers[0], "create")
    old = lab[listed(workers[0])[-1]["parts"][0]["node"]]
    new, = lab.others(old.name, witness.name)
    for host in (new, witness):
        switch(host, None)
    wait_for(lambda: all("incompatible" in warnings(host) for host in (new, witness)), 30, "both refuse it")

    def takers(host):
        return [one["parts"][0]["node"] for one in listed(host, "_cluster") if one["good"]]

    def stored():
        return {one["id"] for one in server.snapshots()}

    wait_for(lambda: takers(witness) == [old.name, new.name], 90, "the snapshot is repeated", every=3)

    # The engines are asked for the volumes of a service that does not run.
    create(new, "idle", 0)
    snapshot(new, "create")
    before = stored()

    # As the only host with Docker, it takes every snapshot and ranks first for the upkeep.
    snapshot(new, "setup", "--at", "* * * * *")
    new.power_off()
    wait_for(lambda: down(old, new.name), 90, "the other host is down")
    wait_for(lambda: takers(old)[-2:] == [old.name] * 2 or not before <= stored(), 200, "it has had the time for a forget", every=5)
    assert before < stored()
    assert "cannot be removed" not in warnings(old) + warnings(witness)

    switch(old, None)
    wait_for(lambda: "incompatible" not in warnings(witness), 60, "it is a member like any other")
    snapshot(old, "resume")
    wait_for(lambda: not before & stored(), 180, "retention applies again", every=3)
