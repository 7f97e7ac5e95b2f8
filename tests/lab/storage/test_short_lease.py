"""The lease of services with standby copies is short, and freezes them. tests/sim/freeze_test.cc has the rules one by one.

Plain hosts have the machine's cgroup version. Hosts with systemd always have version 2, and run the agent under its unit's limits.
"""

import os
import time

from cases import case
from copies import freezer_state, is_frozen, kept, volume_path, wait_standby
from lab import wait_for
from majority import guard_of, start_with_witness

ADDRESS = "10.77.0.53"
WRITER = "trap exit TERM; echo >> /data/$0.starts; while :; do cat /proc/uptime >> /data/$0.log; usleep 100000; done"
LOAD_S = int(os.environ.get("KITH_LOAD_SECONDS", 1200))


class Writers:
    """Two services that write to one volume on h1, with h2 as their standby. A freeze fails the health check of `db`."""

    def __init__(self, lab, *labels):
        self.lab, self.home = lab, lab["h1"]
        self.home.docker("run", "--rm", "--network", "none", "-v", "db:/data", lab.image, "touch", "/data/db.log", "/data/app.log")
        options = {"db": ("--health-cmd=true", "--health-interval=2s", "--health-retries=1"),
                   "app": ("-p", "80:80", f"--label=io.kith.floating-ip={ADDRESS}")}
        for name, more in options.items():
            self.home.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", name, "--mount", "src=db,dst=/data", *more,
                                  *(f"--label=io.kith.{label}" for label in ("volume-copies=2", "failover=majority", *labels)),
                                  lab.image, "sh", "-c", WRITER, name)
        self.wait_writing(60)
        wait_standby(self.home, lag=60)
        wait_for(lambda: has_address(self.home), 20, "h1 has the floating address", every=0.3)
        self.db, = self.home.engine.containers("db")

    def read(self, kind="log", host=None):
        return [(volume_path(host or self.home, "db") / f"{name}.{kind}").read_text() for name in ("db", "app")]

    def wait_writing(self, seconds=20):
        before = self.read()
        wait_for(lambda: all(now != old for now, old in zip(self.read(), before)), seconds, "both write")

    def answers_ping(self):
        network, = self.db["NetworkSettings"]["Networks"].values()
        return "1 packets received" in self.home.run("busybox", "ping", "-c1", "-W1", network["IPAddress"], check=False)

    def wait_lease(self, text):
        wait_for(lambda: text in self.home.cli("explain", "db.1"), 30, f"its lease is {text}", every=0.5)

    def longest_gap(self):
        times = [float(line.split()[0]) for line in self.read()[0].splitlines()]
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    def check_undisturbed(self):
        self.wait_writing()
        wait_for(lambda: {one["state"] for one in self.home.kith.get("/kith/v1/health")} == {"up"}, 30, "both are up", every=0.3)
        assert self.read("starts") == ["\n", "\n"] and self.lab.running() == 2 and not kept(self.home)

    def reboot_switch(self, seconds):
        """The primary's port comes up last."""
        assert self.answers_ping()
        begun = time.monotonic()
        for name in self.lab.names:
            self.lab.cut(name)
        wait_for(lambda: not self.answers_ping(), 25, "its packets are dropped", every=0.2)
        written = self.read()
        time.sleep(max(0, begun + seconds - time.monotonic()))
        for host in self.lab.others("h1"):
            self.lab.heal(host.name)
        time.sleep(5)
        assert self.read() == written and not has_address(self.home)
        assert "is frozen on h1" in self.home.cli("status")
        self.lab.heal("h1")
        self.check_undisturbed()
        assert all(now.startswith(old) for now, old in zip(self.read(), written))
        wait_for(lambda: has_address(self.home), 30, "h1 has the floating address again", every=0.3)
        wait_standby(self.home)


def has_address(host):
    return ADDRESS in host.run("ip", "-4", "address")


@case(hosts=3, agents=False, seconds=420)
def a_switch_that_is_off_restarts_nothing(lab, long):
    start_with_witness(lab)
    writers = Writers(lab, "volume-interval=1s")
    writers.wait_lease("for 4 s at a time, and freezes")
    for seconds in (5, 30, 120) if long else (5, 30):
        writers.reboot_switch(seconds)


@case(hosts=3, agents=False, systemd=True, seconds=480)
def an_upgrade_under_systemd_freezes_nothing_and_then_a_switch_restarts_nothing(lab, long):
    first = lab["h1"]
    first.drop_in("[Service]\nProtectControlGroups=yes\n")  # as in the unit of 0.2.0
    start_with_witness(lab)
    writers = Writers(lab, "volume-interval=1s")
    writers.wait_lease("for 20 s at a time, and stops")
    assert "cannot freeze containers: it may not write to /sys/fs/cgroup" in first.cli("doctor", check=False).stdout

    first.drop_in("")
    for host in lab:
        host.systemctl("restart", "kith")
        wait_for(lambda: len(host.ready_nodes()) == 3, 30, f"{host.name} is back")
    writers.wait_lease("for 4 s at a time, and freezes")
    time.sleep(20)  # until the long grant is over
    first.kill_agent()
    time.sleep(25)
    writers.check_undisturbed()
    first.drop_in("[Service]\nExecStartPre=/bin/sleep 8\n")
    first.systemctl("restart", "kith")
    writers.check_undisturbed()
    assert writers.longest_gap() < 3
    for seconds in (30, 5, 120) if long else (30, 5):
        writers.reboot_switch(seconds)


@case(hosts=3, agents=False, seconds=200)
def a_frozen_primary_sends_its_last_writes_and_never_thaws_after_its_standby(lab):
    first, second, _ = lab
    start_with_witness(lab)
    writers = Writers(lab, "volume-interval=2m", "lease=12s")
    writers.wait_lease("for 12 s")
    # Only the copiers still reach each other.
    first.run("nft", "add table inet cut; add chain inet cut in { type filter hook input priority 0; };"
                     "add rule inet cut in tcp sport 7120 accept; add rule inet cut in iifname eth0 drop;"
                     "add chain inet cut out { type filter hook output priority 0; };"
                     "add rule inet cut out tcp dport 7120 accept; add rule inet cut out oifname eth0 drop")
    wait_for(lambda: second.engine.running() == 2, 40, "the standby takes over", every=0.2)
    written = writers.read()
    assert all(now.startswith(old) for now, old in zip(writers.read(host=second), written))
    wait_for(lambda: has_address(second) and not has_address(first), 20, "the address has moved", every=0.3)

    # Neither a thaw as the copier makes it nor the loss of the watchdog lets it run.
    state = freezer_state(first, writers.db["Id"])
    os.kill(guard_of(first), 9)
    state.write_text("THAWED") if state.name == "freezer.state" else state.with_name("cgroup.freeze").write_text("0")
    wait_for(lambda: is_frozen(state), 10, "it is frozen again")
    with open(volume_path(first, "db") / "db.log") as log:
        assert log.read() == written[0]
        first.run("nft", "delete table inet cut")
        wait_for(lambda: first.engine.running() == 0, 20, "the frozen containers are killed")
        rest = log.read()  # what the new primary may have sent already
    assert writers.read(host=second)[0].startswith(written[0] + rest)
    assert wait_standby(second, lag=60) is first


@case(hosts=3, agents=False, long=True, alone=True, seconds=LOAD_S + 240)
def saturated_hosts_and_packet_loss_cause_no_failover(lab):
    """For KITH_LOAD_SECONDS."""
    start_with_witness(lab)
    writers = Writers(lab, "volume-interval=1s")
    writers.wait_lease("for 4 s")
    lab.lose(5)
    hogs = lab["h1"].busy(cores=2 * os.cpu_count(), nice=0)
    hogs += [host.spawn("sh", "-c", 'while dd if=/dev/zero of="$0" bs=1M count=200 conv=fsync status=none; do :; done',
                        f"{host.dir}/ballast") for host in lab]
    end = time.monotonic() + LOAD_S
    while time.monotonic() < end:
        assert lab["h2"].engine.running() == 0 and all(hog.poll() is None for hog in hogs)
        time.sleep(2)
    for hog in hogs:
        hog.kill()
    lab.heal_all()
    writers.check_undisturbed()
    print(f"        {lab['h1'].log().count('db.1 on h1 is frozen')} freezes; "
          f"longest gap between writes {writers.longest_gap():.1f} s", flush=True)
