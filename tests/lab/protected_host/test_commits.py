"""A failover loses no commit, and no fault keeps the clients waiting for it. `./run chaos --commits` has cuts at random instants."""

import contextlib
import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import tellers
from cases import case
from commit_rig import LAB, NEEDS, Rig, copier_of, holding_rules, hung, lose_nothing
from copies import freezer_state, full, is_frozen
from homelab import site
from majority import guard_of
from polling import wait_for
from tellers import PORTS, Teller

RIG = {"agents": False, "needs": NEEDS, **LAB}
LONGEST_WAIT_S = 1


def protected(lab, *stores):
    rig = Rig(lab, stores)
    rig.protect()
    rig.wait_synchronous()
    return rig


def require_true_claims(verdicts):
    print(report := "; ".join(map(str, verdicts)))
    assert not any(one.wrong for one in verdicts), report


class BesideAStoppedProject(Rig):
    def wait_synchronous(self, *stores, **more):
        """Status has no state for a stopped project, so the log of the running agent has to tell."""
        def announced():
            lines = self.primary.log().rpartition("Docker API at")[2].splitlines()
            last = [line for line in lines if " replies " in line and "/resting" in line][-1]
            assert "replies wait" in last, last
            return True

        wait_for(announced, 90, "the stopped project is synchronous", every=0.5)
        super().wait_synchronous(*stores, **more)


@case(seconds=900, **RIG)
def a_reply_waits_for_the_standby_and_a_power_cut_loses_no_commit(lab):
    rig = BesideAStoppedProject(lab, ["journal"])
    rig.up("resting", {"app": site(8010)})
    rig.protect()
    rig.compose("resting", "stop")
    wait_for(lambda: not rig.projects(rig.primary)["resting"]["sync"], 30, "kith has seen the stop", every=0.3)
    rig.wait_protected(rig.primary)
    rig.require_covered("journal")
    assert "synchronous" in rig.witness.cli("status")
    lose_nothing(rig)

    def headline():
        summary = json.loads(rig.witness.cli("history", "--format", "json"))[0]["summary"]
        assert "no commit was lost" in summary, summary
        return True

    wait_for(headline, 30, "the stopped project does not weaken the claim", every=1)
    rig.compose("resting", "up -d")
    rig.wait_page(8010, "resting ok", address=rig.primary.address)


@case(seconds=1500, **RIG)
def no_database_loses_a_commit_or_an_upload_before_it(lab):
    rig = protected(lab, "postgres", "mariadb", "redis", "journal", "wal")
    for store in rig.stores:
        rig.require_covered(store)
    rig.require_free_inside("postgres")
    lose_nothing(rig)


@case(seconds=900, **RIG)
def stores_to_a_mapped_file_that_race_with_rounds_are_copied_or_not_claimed(lab, long):
    rig, claims = protected(lab, "mapped"), 0
    for cut in range(10 if long else 2):
        if cut:
            rig.repair()
            rig.wait_synchronous()
        # The job stores all the time, since none of its commits waits.
        with rig.teller("mapped").connect(10) as job:
            job.sendall(f"batch {tellers.first_key()} 5000\n".encode())
            verdicts = rig.fail_over(2, rig.isolate if cut % 2 else None, rest=0.002)
        require_true_claims(verdicts)
        claims += verdicts[0].claimed
    assert claims, "the history never said `no commit`"


class Faults:
    """Notes each fault during which a client has waited too long or lost its connection."""

    def __init__(self, rig):
        self.rig, self.harm = rig, []

    @contextlib.contextmanager
    def watch(self, name):
        rig = self.rig
        if any(state.get("fallbacks", 0) > 1 for state in rig.sync_states().values()):
            restart_agent(rig.primary)  # each further fallback would double the time until the next fault
        rig.wait_synchronous()
        with rig.load() as load:
            load.wait_answers()
            yield
            with contextlib.suppress(AssertionError):  # the requests tell why
                load.wait_answers(10)
            for kind, requests in load.stop().items():
                longest, ends = max(one.seconds for one in requests), {one.outcome for one in requests} - {"done", "pending"}
                print(line := f"{name}: {' '.join(kind)} waited up to {longest:.2f} s {' '.join(ends)}", flush=True)
                self.harm += [line] * (longest > LONGEST_WAIT_S or bool(ends))

    def require_harmless(self):
        assert not self.harm, "\n".join(self.harm)
        self.rig.wait_synchronous()


def restart_agent(host):
    since = time.time()
    host.kill_agent()
    host.start_agent(timeout=60)
    wait_for(lambda: all((one.get("sync") or {}).get("since_ms", 1000 * since) >= 1000 * since or one["primary"] != host.name
                         for one in host.kith.get("/kith/v1/projects")), 30, "the new agent has published its own state", every=0.2)


def stop_in_a_round(rig):
    """Stops the primary's copier at an instant at which it has frozen a container. Returns its process."""
    pid, states = copier_of(rig.primary), [freezer_state(rig.primary, one["Id"]) for one in rig.primary.engine.get("/containers/json")]

    def caught():
        if any(map(is_frozen, states)):
            os.kill(pid, signal.SIGSTOP)
            time.sleep(0.01)
            if any(map(is_frozen, states)):
                return True
            os.kill(pid, signal.SIGCONT)
        return False

    wait_for(caught, 60, "a round has frozen a container", every=0.0002)
    return pid


@case(seconds=1200, alone=True, **RIG)
def no_client_waits_a_second_when_a_process_of_kith_hangs_or_is_killed(lab):
    rig = protected(lab, "postgres", "wal")
    faults = Faults(rig)
    # A standby has no watchdog. An agent's hang is shorter than what remains of its lease.
    for role, host in (("standby", rig.standby), ("primary", rig.primary)):
        processes = {"watchdog": guard_of, "copier": copier_of} if host is rig.primary else {"copier": copier_of}
        for name, find in processes.items():
            with faults.watch(f"the {role}'s {name} hangs"), hung(find(host)):
                time.sleep(3)
            with faults.watch(f"the {role}'s {name} is killed"):
                os.kill(find(host), signal.SIGKILL)
                time.sleep(3)
        with faults.watch(f"the {role}'s agent hangs"), hung(host.agent.pid):
            time.sleep(1.5)
        with faults.watch(f"the {role}'s agent is killed"):
            restart_agent(host)
            time.sleep(3)
    with faults.watch("the primary's copier hangs in a round"), hung(stop_in_a_round(rig)):
        time.sleep(3)
    with faults.watch("the primary's copier is killed in a round"):
        os.kill(stop_in_a_round(rig), signal.SIGKILL)
        time.sleep(3)
    faults.require_harmless()
    rig.require_covered("postgres")


@case(seconds=900, alone=True, **RIG)
def without_the_witness_no_client_waits_a_second_for_the_standby(lab):
    """No majority can then hear of a fallback while the standby is away."""
    rig = protected(lab, "journal")
    faults = Faults(rig)
    rig.witness.stop_agent()
    time.sleep(10)  # for the primary to notice
    rig.require_covered("journal")
    with faults.watch("the standby stands still"):
        rig.standby.freeze()
        try:
            time.sleep(6)
        finally:
            rig.standby.thaw()
    with faults.watch("the standby restarts its agent"):
        rig.standby.stop_agent()
        rig.standby.start_agent(timeout=60)
        time.sleep(3)
    faults.require_harmless()


@case(seconds=900, alone=True, **RIG | {"disk_mb": 12000})
def no_client_waits_a_second_for_a_full_standby_or_a_large_import(lab, long):
    rig = protected(lab, "postgres", "wal")
    faults, disk = Faults(rig), rig.standby.drive.mount_point
    with faults.watch("an import"):
        rig.teller("postgres").ask(f"import {3000 if long else 300}", 600)
        rig.wait_protected(rig.primary, timeout=600)
    with faults.watch("the standby's disk is full"):
        free = os.statvfs(rig.standby.path(disk))
        rig.standby.run("fallocate", "-l", str(free.f_bavail * free.f_frsize - (20 << 20)), f"{disk}/ballast")
        with full(rig.standby, disk):
            rig.wait_asynchronous("postgres", timeout=60)
            time.sleep(3)
        rig.standby.run("rm", f"{disk}/ballast")
    faults.require_harmless()
    lose_nothing(rig)


@case(seconds=900, alone=True, **RIG)
def a_start_that_waits_for_a_hung_agent_keeps_no_client_waiting(lab):
    rig = protected(lab, "journal")
    faults, host = Faults(rig), rig.primary
    host.docker("create", "--name=backup", "--volume=journal_files:/data", lab.image, "true")
    rig.wait_protected(host)
    with faults.watch("a container starts while the agent hangs"), ThreadPoolExecutor(1) as pool:
        with hung(host.agent.pid):
            start = pool.submit(host.docker, "start", "backup")
            time.sleep(2)
        start.result()
    faults.require_harmless()


@case(seconds=900, alone=True, **RIG)
def execs_in_a_busy_database_work_and_cause_no_fallback(lab):
    rig = protected(lab, "postgres")

    def execs_work():
        with rig.load(0) as one, rig.load(0) as other:
            one.wait_answers(), other.wait_answers()
            return not rig.run(rig.primary, "for i in $(seq 60); do docker exec postgres-db-1 true || echo failed; done").strip()

    assert rig.while_synchronous("postgres", execs_work)


@case(seconds=900, **RIG)
def a_partition_loses_no_commit_if_only_a_restarted_watchdog_is_left(lab):
    rig = protected(lab, "journal")
    first = guard_of(rig.primary)
    os.kill(first, signal.SIGKILL)
    wait_for(lambda: guard_of(rig.primary) != first, 10, "the next watchdog runs", every=0.1)

    def fault(host):
        rig.isolate(host)
        with hung(copier := copier_of(host)):
            host.kill_agent()
            os.kill(copier, signal.SIGKILL)

    rig.wait_synchronous()
    require_true_claims(verdicts := rig.fail_over(1.5, fault))
    assert verdicts[0].claimed, verdicts[0]


@case(seconds=900, **RIG)
def a_container_that_is_restarted_or_added_is_covered(lab):
    rig = protected(lab, "journal")

    def covered_after(words, teller):
        since = time.time()
        rig.compose("journal", words)
        wait_for(teller.serves, 60, f"it serves after `{words}`", every=0.2)
        rig.wait_synchronous(since=since)
        rig.require_covered("journal", teller)

    covered_after("restart", rig.teller("journal"))
    covered_after("up -d --force-recreate", rig.teller("journal"))
    added = tellers.services("mapped")["app"] | {"volumes": ["rows:/data"]}
    rig.write("journal/compose.override.yaml", json.dumps({"services": {"added": added}}))
    covered_after("up -d", Teller(lab.switch.pid, rig.primary.address, PORTS["mapped"]))
    rig.require_covered("journal")

    rig.wait_protected(rig.primary)
    rig.sync_disks()
    rig.compose("journal", "restart app")
    wait_for(rig.teller("journal").serves, 60, "it serves again", every=0.01)
    require_true_claims(rig.fail_over(0, rest=0.005))


@case(seconds=900, **RIG)
def a_flushed_firewall_leaves_a_project_reachable_and_never_falsely_synchronous(lab):
    rig = protected(lab, "journal", "wal")
    container = rig.primary.engine.get("/containers/journal-app-1/json")["State"]["Pid"]
    for pid in (container, 1):
        rig.primary.run("nsenter", f"--net=/proc/{pid}/ns/net", "nft", "flush", "ruleset")
        for store in rig.stores:
            rig.teller(store).ask(f"put {tellers.first_key()}")
            rig.require_covered(store)
    lose_nothing(rig)


def require_no_rules(host):
    def gone():
        assert not (rules := holding_rules(host)), rules
        return True

    wait_for(gone, 10, f"{host.name} has no rule that holds a reply", every=0.3)


@case(seconds=900, **RIG)
def no_rule_is_left_after_no_sync_an_eject_or_a_kill_of_all_processes(lab):
    rig = protected(lab, "journal", "wal")

    def commit_everywhere():
        for teller in rig.tellers().values():
            teller.ask(f"put {tellers.first_key()}")

    for end, resume in ((lambda: rig.choose_sync(False), lambda: rig.choose_sync(True)),
                        (lambda: rig.run(rig.primary, "kith eject --all --yes"), rig.protect)):
        assert rig.while_synchronous("wal", lambda: bool(holding_rules(rig.primary)))
        with rig.load() as load:
            load.wait_answers()
            end()
            require_no_rules(rig.primary)
            load.wait_answers()
        resume()
        rig.wait_synchronous()

    with contextlib.ExitStack() as stopped:  # so that none starts another
        processes = [rig.primary.agent.pid, guard_of(rig.primary), copier_of(rig.primary)]
        for pid in processes:
            stopped.enter_context(hung(pid))
        for pid in processes:
            os.kill(pid, signal.SIGKILL)
    commit_everywhere()  # before the lease ends
    require_no_rules(rig.primary)


@case(seconds=1500, systemd=True, **RIG)
def the_systemd_units_hold_replies_and_a_copier_that_may_not_trace_says_so(lab):
    rig = protected(lab, "journal", "wal")
    for store in rig.stores:
        rig.require_covered(store)
    for unit in ("kith", "kith-copier"):
        since = time.time()
        with rig.load() as load:
            load.wait_answers()
            rig.primary.systemctl("restart", unit)
            load.wait_answers()
        rig.wait_synchronous(since=since)
    lose_nothing(rig)
    rig.repair()
    rig.wait_synchronous()

    host = rig.primary
    confinement = host.path("/etc/systemd/system/kith-copier.service.d/confined.conf")
    confinement.parent.mkdir(parents=True, exist_ok=True)
    confinement.write_text("[Service]\nSystemCallFilter=~bpf:EPERM perf_event_open:EPERM\n")
    rig.run(host, "systemctl daemon-reload; systemctl restart kith-copier")
    for store in rig.stores:
        assert "not permitted" in rig.wait_asynchronous(store, "unsupported", timeout=60)["text"]
        rig.teller(store).ask(f"put {tellers.first_key()}")
    assert "journal and wal are asynchronous" in host.cli("doctor", check=False).stdout
    require_no_rules(host)
    rig.wait_protected(host)

    confinement.unlink()
    rig.run(host, "systemctl daemon-reload; systemctl restart kith-copier")
    rig.require_covered("wal")
    rig.run(host, "kith uninstall --force")
    require_no_rules(host)
