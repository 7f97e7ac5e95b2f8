"""A standby takes over from a host that is lost, half dead or shut down. tests/sim/takeover_test.cc has the rules one by one."""

import time

from agents import health
from bare_host import shut_down
from cases import case
from copies import kept, metric, volume_path, wait_commits_copied, wait_standby, warnings
from databases import IMAGES, Postgres, Sqlite
from folders import own_folders
from lab import wait_for
from lan import web
from majority import MAJORITY, inside, protect, rows_after_takeover, start_with_witness
from traffic import ask_once

RARE_ROUNDS = "volume-interval=2m"  # so that only a last round can bring a late write
EAGER = ("volume-copies=2", "failover=eager", "volume-delay=8s", "volume-interval=1s")


def write(host, word):
    inside(host, f"echo {word} >> /data/rows; sync /data/rows")


@case(hosts=3, agents=False, seconds=300, needs=IMAGES, disk_mb=600)
def a_power_cut_of_the_primary_keeps_what_the_standby_had(lab):
    start_with_witness(lab)
    db = Sqlite(lab, *MAJORITY, "volume-interval=1s", "volume-sync=false", hosts=lab.others("h3"), megabytes=2)
    with db.load():
        standby, primary = wait_standby(lab["h3"], timeout=90), db.host()
        wait_commits_copied(db, standby)
        safe = time.monotonic() - metric(standby, "kith_volume_copy_lag_seconds")
        lab.cut_power(primary)
        wait_for(lambda: standby.engine.running("db"), 90, "the standby takes over", every=0.2)
    assert db.check() >= db.acknowledged(safe) > 0
    report, = [event["attributes"] for event in standby.recent_events() if event["action"] == "failover"]
    assert (report["from"], report["healthy"]) == (primary.name, "true"), report
    assert 0 < int(report["dead_ms"]) <= int(report["lease_ms"]) < int(report["promoted_ms"]) < int(report["duration_ms"]), report
    copied = (int(report["began_ms"]) - int(report["at_risk_ms"])) / 1000 - time.time() + time.monotonic()
    assert db.check() >= db.acknowledged(copied) > 0, "the event names all writes at risk"

    def names_the_loss():
        status = " ".join(lab["h3"].cli("status").split())
        assert f"Incident: {primary.name} went down" in status and "of writes may be lost" in status, status
        return True

    wait_for(names_the_loss, 30, "status tells of the lost writes")


@case(hosts=3, agents=False, seconds=300)
def a_dead_agent_loses_no_write(lab):
    first, second, witness = lab
    start_with_witness(lab)
    assert protect(first, *MAJORITY, "volume-interval=1s") is second
    wait_for(lambda: health(witness)["survival"] == "yes" and time.monotonic() - first.agent_started > 30,
             90, "the lease is short", every=0.5)
    first.docker("exec", "-d", first.engine.containers("db")[0]["Id"], "sh", "-c", "while sleep 0.1; do echo more >> /data/rows; done")
    first.kill_agent()
    rows = rows_after_takeover(second, 60)
    assert len(rows) > 1 and rows == (volume_path(first, "db") / "rows").read_text().split()


@case(hosts=3, agents=False, seconds=300)
def an_agent_that_is_stopped_without_systemd_loses_no_write(lab):
    first, second, witness = lab
    start_with_witness(lab)
    assert protect(first, *MAJORITY, RARE_ROUNDS) is second
    wait_for(lambda: health(witness)["survival"] == "yes", 90, "it would fail over", every=0.5)
    first.docker("exec", "-d", first.engine.containers("db")[0]["Id"], "sh", "-c", "while sleep 0.1; do echo more >> /data/rows; done")
    first.stop_agent()
    rows = rows_after_takeover(second, 60)
    written = (volume_path(first, "db") / "rows").read_text().split()
    assert len(rows) == len(written) > 1


@case(hosts=3, agents=False, seconds=300, disk_mb=400)
def a_dead_disk_is_reported_and_its_service_fails_over(lab):
    first, second, witness = lab
    start_with_witness(lab)
    assert protect(first, *MAJORITY) is second
    first.drive.fail()
    wait_for(lambda: "h1 cannot run it: the disk for" in warnings(witness) and health(witness)["state"] != "up",
             20, "status names the cause")
    assert rows_after_takeover(second, 75) == ["years"]


@case(hosts=3, agents=False, seconds=300, disk_mb=400, data_disk_mb=100)
def no_row_outlives_its_file_when_one_of_two_disks_dies(lab):
    first, second, witness = lab
    uploads = f"{own_folders(lab)}/uploads"
    first.run("mkdir", uploads)
    start_with_witness(lab)
    mount = f"--mount=type=bind,src={uploads},dst=/uploads"
    assert protect(first, *MAJORITY, "volume-interval=1s", "volume-binds=/uploads", options=[mount]) is second
    wait_for(lambda: health(witness)["survival"] == "yes", 90, "it would fail over", every=0.5)
    first.docker("exec", "-d", first.engine.containers("db")[0]["Id"], "sh", "-c",
                 "while usleep 20000; do echo > /uploads/$((n += 1)) && sync /uploads/$n && echo $n >> /data/rows; done")
    wait_for(lambda: len(inside(first, "cat /data/rows")) > 150, 60, "it writes", every=0.3)
    first.data_drive.fail()
    years, *rows = rows_after_takeover(second, 75)
    assert rows and set(rows) - set(inside(second, "ls /uploads")) == set()


@case(hosts=3, agents=False, seconds=300)
def a_host_without_docker_sends_its_last_writes(lab):
    first, second, witness = lab
    start_with_witness(lab)
    assert protect(first, *MAJORITY, RARE_ROUNDS) is second
    write(first, "late")
    first.stop_docker()
    assert rows_after_takeover(second, 60) == ["years", "late"]
    first.start_docker()
    assert wait_standby(witness, lag=60) is first and kept(witness) == []


@case(hosts=3, agents=False, systemd=True, seconds=400, disk_mb=400)
def a_stopped_agent_and_a_shutdown_of_all_hosts_lose_nothing(lab):
    first, second, witness = lab
    start_with_witness(lab)
    assert protect(first, *MAJORITY, RARE_ROUNDS) is second
    web(first, "web", 1, "-p", "8080:80", "--no-resolve-image", "--constraint", "node.hostname==h1",
        "--label", "io.kith.floating-ip=10.77.0.80")
    wait_for(lambda: ask_once(witness, "10.77.0.80", 8080), 40, "web answers at its floating address")
    container = first.engine.containers("db")[0]["Id"]
    first.systemctl("restart", "kith")
    wait_standby(witness, lag=15)
    assert first.engine.containers("db")[0]["Id"] == container

    write(first, "stop")
    wait_for(lambda: metric(first, "kith_volume_copy_lag_seconds") < 60, 30, "the new copier has sent a round")
    first.systemctl("stop", "kith", timeout=30)
    assert ask_once(witness, first.address, 8080), "what stays keeps its published port"
    assert rows_after_takeover(second, 15) == ["years", "stop"]
    first.systemctl("start", "kith")
    wait_for(lambda: metric(second, "kith_volume_copy_lag_seconds") < 15, 60, "the old primary is a standby")

    write(second, "shutdown")
    lab.each(shut_down)
    for host in (first, witness):
        host.power_on()
        host.start_agent(timeout=60)
    assert rows_after_takeover(first, 75) == ["years", "stop", "shutdown"]


@case(hosts=2, systemd=True, seconds=240)
def an_agent_that_has_just_started_hands_over_when_it_is_stopped(lab):
    first, second = lab
    assert protect(first, "volume-copies=2", "failover=eager", RARE_ROUNDS) is second
    write(first, "late")
    first.run("sh", "-ec", "systemctl restart kith; systemctl stop kith", timeout=60)
    assert not first.engine.running("db")
    assert rows_after_takeover(second, 15) == ["years", "late"]


@case(hosts=2, seconds=240)
def the_forecast_does_not_count_on_a_docker_without_firewall_rules(lab):
    first, second = lab
    assert protect(first, *EAGER) is second
    wait_for(lambda: health(first)["survival"] == "yes", 40, "db is protected")
    second.run("nft", "flush", "ruleset")
    wait_for(lambda: health(first)["survival"] == "unknown", 30, "the forecast doubts the standby")
    second.stop_docker()
    second.start_docker()
    wait_for(lambda: health(first)["survival"] == "yes", 60, "db is protected again")


@case(hosts=2, seconds=240)
def an_unplugged_host_does_not_win(lab):
    first, second = lab
    assert protect(first, *EAGER) is second
    lab.cut("h2")
    wait_for(lambda: "this host has no network link" in warnings(second), 30, "status says why the standby waits")
    lab.heal("h2")
    wait_standby(first)

    lab.cut("h1")
    rows_after_takeover(second, 40)
    write(first, "unplugged")
    write(second, "served")
    lab.heal("h1")
    wait_for(lambda: kept(second) and not first.engine.running("db"), 60, "the unplugged primary yields")
    assert inside(second, "cat /data/rows") == ["years", "served"]


@case(hosts=2, agents=False, seconds=360)
def two_hosts_ask_the_router_who_is_cut_off(lab):
    first, second = lab
    lab.on_switch("ip", "link", "set", "br0", "address", "02:00:00:00:00:fe")
    lab.on_switch("ip", "address", "add", f"{lab.subnet}.254/24", "dev", "br0")
    lab.each(lambda host: host.run("ip", "route", "add", "default", "via", f"{lab.subnet}.254"))
    lab.start_agents()
    assert protect(first, "volume-copies=2", "failover=eager", "volume-interval=1s") is second
    container = first.engine.containers("db")[0]["Id"]

    def connect(host, connected):
        """Its link stays up. Without `arp off`, the bare port would answer for the router."""
        lab.on_switch("ip", "link", "set", host.port, "arp", "off", *(("master", "br0") if connected else ("nomaster",)))

    def state():
        return first.engine.get(f"/containers/{container}/json")["State"]["Status"]

    def standby_waits(reason):
        wait_for(lambda: reason in warnings(second), 40, reason, every=0.3)
        until = time.monotonic() + 12
        wait_for(lambda: second.engine.running("db") or time.monotonic() > until, 30, "the short delay is over", every=0.3)
        assert not second.engine.running("db")

    def wait_new_round():
        """A new agent trusts the router's silence only after an answer, for which it asks as it resumes the rounds."""
        begun = time.monotonic()
        wait_for(lambda: (metric(first, "kith_volume_copy_lag_seconds") or 99) < time.monotonic() - begun - 1, 30, "a new round")

    first.kill_agent()
    standby_waits("h1 answers on the LAN")
    first.start_agent()
    wait_new_round()

    lab.each(lambda host: connect(host, False))
    standby_waits("reaches neither h1 nor the router")
    assert state() == "paused" and "has paused db.1" in warnings(first)
    first.kill_agent()
    lab.each(lambda host: connect(host, True))
    first.start_agent()
    wait_for(lambda: state() == "running", 40, "the next agent resumes the same container")
    wait_new_round()

    connect(first, False)
    assert rows_after_takeover(second, 40) == ["years"] and state() == "paused"
    write(second, "served")
    connect(first, True)
    assert wait_standby(second) is first and inside(second, "cat /data/rows") == ["years", "served"]
    assert not first.engine.containers("db") and kept(second) == []


@case(hosts=3, agents=False, seconds=300, needs=IMAGES, disk_mb=1000)
def a_disk_that_turns_read_only_loses_no_commit(lab):
    start_with_witness(lab)
    db = Postgres(lab, *MAJORITY, hosts=lab.others("h3"))
    with db.load():
        standby, primary = wait_standby(lab["h3"], lag=15, timeout=90), db.host()
        wait_commits_copied(db, standby)
        primary.drive.turn_read_only()
        wait_for(lambda: "cannot run it" in warnings(standby), 20, "status names the cause")
    committed = db.acks[-1][1]
    wait_for(lambda: standby.engine.running("db"), 75, "the standby takes over", every=0.2)
    db.hosts = [standby]  # the other Docker cannot record that its container has stopped
    assert db.check() >= committed
