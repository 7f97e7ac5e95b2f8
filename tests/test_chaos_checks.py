#!/usr/bin/env python3
"""Each check of `./run chaos` passes a good history and fails a bad one. A seed fixes the plan."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent / "lab"))

import suggestions  # noqa: E402
from polling import wait_for  # noqa: E402
from random_runs import alert_checks, loss_checks, outage_checks  # noqa: E402
from random_runs import chaos_checks as checks  # noqa: E402
from random_runs.alert_checks import Alert, Message, Record, Span  # noqa: E402
from random_runs.chaos_events import KINDS, PARTITIONS, PLANNED, plan  # noqa: E402
from random_runs.chaos_history import (PROTECTED, SERVICES, Attempt, Command, Event, History, Operation, Sighting, Snapshot,  # noqa: E402
                                       Status, Stored, Usage, Write)

HOSTS = ["h1", "h2", "h3"]
ALL_UP = dict.fromkeys(SERVICES, "up")


def history(*events, majority=True, **more):
    return History(HOSTS, majority, events=list(events), **{"stored": {service: Stored() for service in PROTECTED}, **more})


def event(start=100, **more):
    """By default, h1 is lost at once."""
    return Event("power-cut", "h1", **{"start": start, "end": start + 60, "hit": ["h1"], "lost": ["h1"], "lost_until": start,
                                       "promised_from": start, "allowed_s": 45, "survivors": list(SERVICES), **more})


def row(at, host="h1", container="a", service="db", seconds=0.1):
    return Write(service, "row", f"key-{at}", at, at + seconds, host, container)


def failing(start, end):
    return [Attempt("shop", at, "refused" if start <= at <= end else "") for at in range(400)]


class Check(unittest.TestCase):
    def passes(self, recorded):
        self.assertEqual(self.check(recorded).findings, [])

    def fails(self, recorded, text=""):
        verdict = self.check(recorded)
        self.assertFalse(verdict.passed)
        self.assertIn(text, verdict.findings[0].text)


def told(*messages, **more):
    """By default, h1 loses its power from second 100 to 300."""
    return Record(["h1", "h2"], list(messages), **{"away": {"h1": [Span(100, 300)]}, "troubles": [Span(100, 300)], **more})


def down(at=140, began=103, text="h1 is down", episode=1):
    return Message(at, "h1 is down", text, [Alert("host/h1", "firing", "host_down", "h1", episode, began)])


def back(at=350, title="h1 is back"):
    return Message(at, title, "h1 is back", [Alert("host/h1", "resolved", "host_down", "h1", began=103)])


def risk(at, status, began=10):
    return Message(at, "blog is at risk", "", [Alert("at_risk/blog", status, "port_taken", began=began)])


class AlertsAreTrue(Check):
    check = staticmethod(alert_checks.alerts_are_true)

    def test_a_host_is_called_down_only_while_it_is(self):
        self.passes(told(down(), down(315), back()))
        self.fails(told(down(330)), "h1 is up")
        self.fails(told(down(text="h1 is up now")), "h1 is up")
        self.passes(told(down(), away={}, partitions=[Span(100, 300)]))

    def test_its_time_is_not_that_of_an_earlier_blip(self):
        self.fails(told(down(began=40), away={"h1": [Span(40, 45), Span(100, 300)]}), "60 s later than it says")

    def test_a_host_is_not_back_while_it_is_down(self):
        self.fails(told(back(200)), "h1 is down")
        self.passes(told(back(110)))

    def test_a_power_cut_resolves_nothing(self):
        self.fails(told(risk(135, "resolved")), "just after h1 went down")
        self.passes(told(risk(90, "resolved"), risk(350, "resolved")))
        self.passes(told(risk(135, "resolved"), away={"h3": [Span(100, 300)]}))


class AlertsEnd(Check):
    check = staticmethod(alert_checks.alerts_end)

    def test_each_alert_has_its_all_clear_unless_its_fault_lasts(self):
        self.passes(told(down(), back()))
        self.fails(told(down(), risk(200, "firing"), back()), "at_risk/blog")
        self.passes(told(down(), lasting=["host/h1"]))

    def test_that_of_an_earlier_episode_does_not_count(self):
        self.fails(told(down(episode=2), back()), "host/h1")

    def test_the_last_word_is_that_all_is_well(self):
        self.fails(told(down(), back(title="h1 is back, but not all is well")), "no all-clear follows")


class PlannedWork(Check):
    check = staticmethod(alert_checks.planned_work_is_silent)

    def test_an_alert_needs_trouble_before_it(self):
        self.passes(told(down(), back(900), risk(950, "firing", began=400)))
        self.fails(told(down(), troubles=[]), "only planned work")
        self.fails(told(risk(50, "firing")), "only planned work")
        self.fails(told(risk(600, "firing", began=500)), "only planned work")

    def test_so_does_one_that_had_ended_when_it_was_sent(self):
        self.fails(told(back(), troubles=[]), "only planned work")

    def test_a_host_that_stays_shut_down_is_trouble(self):
        self.passes(told(down(720), away={"h1": [Span(100, 800)]}, troubles=[]))
        self.fails(told(down(600), away={"h1": [Span(100, 800)]}, troubles=[]), "only planned work")

    def test_the_lists_name_kinds_that_exist(self):
        self.assertLessEqual(PLANNED | PARTITIONS, set(KINDS))


class Writes(Check):
    check = staticmethod(checks.writes_are_kept)

    def missing(self, write, *events):
        """Before the loss, kith showed that the standby had everything until second 95."""
        lags = [Status(at, "h2", lags={"db": lag, "app": 50}) for at, lag in ((80, 1), (99, 4), (140, 0))]
        return history(*events, writes=[write], statuses=lags)

    def test_a_write_that_is_there_passes(self):
        recorded = self.missing(row(50))
        recorded.stored |= {"db": Stored(rows=["key-50"]), "app": Stored(files=["key-50"])}
        self.passes(recorded)

    def test_a_sudden_loss_may_cost_the_lag_and_the_time_to_fence(self):
        for at in (95, 100, 120):
            self.passes(self.missing(row(at), event()))
        for at in (94, 121):
            self.fails(self.missing(row(at), event()), "1 writes are missing that db acknowledged on h1")

    def test_no_other_event_may_cost_a_write(self):
        self.fails(self.missing(row(99)))
        self.fails(self.missing(row(99), event(lost=[])))
        self.fails(self.missing(row(99, "h2"), event()))

    def test_a_lasting_fault_may_lose_its_host_late(self):
        self.passes(self.missing(row(170), event(lost_until=160)))
        self.fails(self.missing(row(181), event(lost_until=160)))
        self.fails(self.missing(row(94), event(lost_until=160)))

    def test_damaged_or_unreadable_data_fails(self):
        for stored, text in ((Stored(damage="page 3"), "integrity check: page 3"), (Stored(unreadable="down"), "cannot be read")):
            recorded = history()
            recorded.stored["notes"] = stored
            self.fails(recorded, text)

    def test_a_row_needs_its_file(self):
        together, apart = history(), history()
        together.stored["notes"].rows = apart.stored["db"].rows = ["key-1"]
        self.fails(together, "have no file")
        self.fails(apart, "have no file")


class OneWriter(Check):
    check = staticmethod(checks.one_writer)

    def test_writers_may_follow_each_other(self):
        self.passes(history(writes=[row(1), row(2), row(3, "h2", "b"), row(4, "h1", "c"), row(1.5, "h2", "d", "notes")]))

    def test_a_late_answer_is_no_second_writer(self):
        self.passes(history(writes=[row(1), row(2, seconds=3), row(3, "h2", "b"), row(6, "h2", "b")]))

    def test_two_writers_fail_under_majority(self):
        writes = [row(1), row(2, "h2", "b"), row(3)]
        self.fails(history(writes=writes), "on both h1 and h2")
        self.passes(history(writes=writes, majority=False))


class Forecast(Check):
    check = staticmethod(checks.forecast_is_true)

    def test_a_survivor_is_served_again_in_time(self):
        self.passes(history(event(), attempts=failing(101, 146)))
        self.fails(history(event(), attempts=failing(101, 147)), "shop was forecast to survive power-cut (h1)")

    def test_an_outage_after_the_repair_or_without_an_end_counts(self):
        self.fails(history(event(), attempts=failing(170, 999)))

    def test_a_route_is_promised_only_if_all_its_services_are(self):
        self.passes(history(event(survivors=["proxy", "app", "notes"]), attempts=failing(101, 300)))

    def test_an_event_answers_only_for_its_own_time(self):
        self.passes(history(event(), event(140, survivors=[]), attempts=failing(101, 300)))
        self.passes(history(event(promised_from=160), attempts=failing(101, 200)))
        self.fails(history(event(survivors=[]), event(140), attempts=failing(101, 300)), "at 140 s")


class StatusIsTrue(Check):
    check = staticmethod(checks.status_is_true)

    def said(self, at, states, *events):
        return history(*events, attempts=failing(100, 200), statuses=[Status(at, "h2", states)])

    def test_all_is_not_up_while_the_client_has_failed_for_30_s(self):
        for at in (130, 195):
            self.fails(self.said(at, ALL_UP), "status on h2 said that every service is up")
        for at in (129, 196, 300):
            self.passes(self.said(at, ALL_UP))
        self.passes(self.said(150, ALL_UP | {"db": "down"}))

    def test_trouble_in_another_project_excuses_nothing(self):
        self.fails(self.said(150, ALL_UP | {"wiki": "down"}))

    def test_a_host_answers_only_for_the_time_in_which_it_was_plugged_in(self):
        for at in (150, 189):
            self.passes(self.said(at, ALL_UP, event(unplugged=["h2"])))
        self.fails(self.said(190, ALL_UP, event(unplugged=["h2"])))
        self.fails(self.said(150, ALL_UP, event(unplugged=["h1"])))


class ProtectedIsTrue(Check):
    check = staticmethod(checks.protected_is_true)

    @staticmethod
    def claim(at, project="chaos", **lags):
        return [Status(at, "h2", lags=lags, protected=[project])]

    def test_the_lag_has_a_bound(self):
        self.passes(history(statuses=self.claim(100, db=35, wiki=92)))
        self.fails(history(statuses=self.claim(100, db=36)), "with a lag of 36 s for db")

    def test_a_loss_has_a_bound_even_if_no_lag_was_shown(self):
        def lost(statuses):
            return history(event(), writes=[row(50), row(99)], statuses=statuses)

        self.assertTrue(checks.writes_are_kept(lost(self.claim(90))).passed)
        self.fails(lost(self.claim(90)), "db lost a write of 50 s")
        for statuses in (self.claim(85), self.claim(90, "wiki"), self.claim(150)):
            self.passes(lost(statuses))
        recorded = lost(self.claim(90))
        recorded.stored["db"].rows = ["key-50"]
        self.passes(recorded)

    def test_a_lasting_fault_ends_it(self):
        self.fails(history(event(unprotected_until=150), statuses=self.claim(136)), "h2 still called chaos protected 36 s after")
        for at in (135, 151):
            self.passes(history(event(unprotected_until=150), statuses=self.claim(at)))
        self.passes(history(event(), statuses=self.claim(140)))


class Owner(Check):
    check = staticmethod(checks.the_owner_is_right)

    def test_replaced_content_that_returns_fails_once(self):
        seen = [Sighting(at, "uploads", "new", found) for at, found in enumerate(("new", "old", "old", "new"))]
        self.passes(history(sightings=seen[:1]))
        self.assertEqual(self.check(history(sightings=seen)).findings, [checks.Finding("uploads at 1 s: old instead of new")])


class Commands(Check):
    check = staticmethod(checks.commands_work)

    @staticmethod
    def ran(line, status):
        return history(commands=[Command(5, "h1", line, status, "no such host")])

    def test_a_command_must_end_and_succeed(self):
        self.passes(self.ran("kith start", 0))
        self.fails(self.ran("kith start", 1), "exited with 1 on h1 at 5 s: no such host")
        self.fails(self.ran("kith start", None), "hung")

    def test_doctor_may_report_a_fault(self):
        self.passes(self.ran("kith doctor", 1))
        for status in (2, None):
            self.fails(self.ran("kith doctor", status))

    def test_a_suggestion_has_no_placeholder(self):
        self.passes(history(statuses=[Status(1, "h1", warnings=["HOST is down. Run `kith move db.1 h2`"])]))
        self.fails(history(statuses=[Status(1, "h1", problems=["Run `kith move db.1 HOST`"])]), "placeholder")

    def test_suggestions_are_found_in_a_message(self):
        text = "`eager` waits. Run `kith move\n  db.1 h2`, or `docker stop NAME`:\n  kith start --alone\nkith is up. `kith move db.1 h2`"
        self.assertEqual(suggestions.commands(text), ["kith move db.1 h2", "docker stop NAME", "kith start --alone"])
        self.assertEqual(suggestions.find(text, "--alone"), "kith start --alone")
        for part in ("docker stop", "kith eject"):
            self.assertRaises(AssertionError, suggestions.find, text, part)


class Operations(Check):
    check = staticmethod(checks.operations_end)

    @staticmethod
    def ended(kind, killed, state, status):
        return history(operations=[Operation(5, kind, "diary", killed, state, "no reason", status)])

    def test_it_must_begin_and_end_by_itself(self):
        self.passes(self.ended("move", "command", "finished", -9))
        for state in ("running", "undoing", "failed", "interrupted"):
            self.fails(self.ended("move", "agent", state, 1), f"the move of diary at 5 s, whose agent was killed, is {state}: no reason")
        self.fails(self.ended("drill", "", "", 1), "the drill of diary at 5 s is not begun")

    def test_only_the_loss_of_what_performs_it_may_undo_it(self):
        for kind, killed, status in (("protect", "command", -9), ("eject", "command", -9), ("drill", "agent", 1)):
            self.passes(self.ended(kind, killed, "undone", status))
        for kind, killed, status in (("protect", "", 1), ("drill", "command", -9), ("restore", "command", -9)):
            self.fails(self.ended(kind, killed, "undone", status), "is undone")

    def test_a_command_that_lives_reports_the_outcome(self):
        self.passes(self.ended("eject", "agent", "finished", 0))
        self.fails(self.ended("eject", "agent", "undone", 0), "is undone, but its command exited with 0")
        self.fails(self.ended("eject", "", "finished", 1), "is finished, but its command exited with 1")
        self.fails(self.ended("eject", "agent", "undone", None), "hung")


class NoHarm(Check):
    check = staticmethod(checks.no_harm)

    def test_a_container_on_another_host_stays(self):
        before = {"app on h1": "a", "db on h2": "b"}
        self.passes(history(event(before=before, after={"app on h2": "c", "db on h2": "b"})))
        for after in ({"db on h2": "c"}, {"db on h1": "c"}, {}):
            self.fails(history(event(before=before, after=after)), "stopped db on h2")

    def test_a_change_or_an_earlier_event_may_restart_it(self):
        self.passes(history(event(before={"db on h2": "b"}, changed=["db"])))
        self.passes(history(event(before={"db on h2": "b"}, calm=False)))

    def test_a_switch_reboot_may_stop_nothing(self):
        self.fails(history(event(hit=[], unplugged=HOSTS, before={"db on h2": "b"})))
        self.fails(history(event(hit=[], unplugged=HOSTS, before={"cache on h2": "b"})))
        self.fails(history(event(hit=[], unplugged=HOSTS, before={"db on h2": "b"}), majority=False))
        self.fails(history(event(unplugged=["h1"], before={"db on h2": "b"})))


class Heals(Check):
    check = staticmethod(checks.it_heals)

    def ends_with(self, disk=200, set_aside=0, memory=5):
        return history(first_usage={"h1": Usage(200, 0, {"kith": 5})}, last_usage={"h1": Usage(disk, set_aside, {"kith": memory})})

    def test_a_problem_that_stays_fails(self):
        self.fails(history(unhealed=["db has no current standby"]), "db has no current standby")

    def test_memory_and_disk_use_are_bounded(self):
        self.passes(self.ends_with(disk=300, memory=64))
        self.fails(self.ends_with(memory=65), "memory")
        self.fails(self.ends_with(disk=500, set_aside=100), "disk use")
        self.fails(self.ends_with(disk=500, set_aside=250), "250 MB are set aside")

    def test_the_room_for_snapshots_has_its_own_limit_and_hides_no_growth(self):
        def change(first, last):
            return history(first_usage={"h1": first}, last_usage={"h1": last})

        standby, primary = Usage(200, 0, {}), Usage(360, 0, {}, 160)
        self.passes(change(standby, primary))
        self.fails(change(standby, Usage(500, 0, {}, 300)), "snapshots use 300 MB")
        self.fails(change(primary, Usage(360, 0, {})), "grew by 160 MB")


class Snapshots(Check):
    check = staticmethod(checks.snapshots_restore)

    @staticmethod
    def data(shop, notes):
        shop, notes = ([f"key-{at}" for at in times] for times in (shop, notes))
        return {"app": Stored(files=shop), "db": Stored(rows=shop), "notes": Stored(files=notes, rows=notes)}

    def taken(self, at, shop, notes, kept=(10, 30, 120), **more):
        """That snapshot of h1, and two whole ones after the event. h2 took the write of second 120."""
        final = self.data(kept, [20])
        snapshots = [Snapshot("a", at, True, {"h1": "a"}, self.data(shop, notes)),
                     Snapshot("b", 180, True, {"h2": "b"}, final), Snapshot("c", 190, False, {"h2": "c"}, final)]
        writes = [row(10), row(20, service="notes"), row(30), row(120, "h2")]
        return history(event(), writes=writes, stored=final, snapshots=snapshots, **more)

    def test_any_instant_from_the_listed_time_on_passes(self):
        for shop, notes in (([10], []), ([10], [20]), ([10, 30], [20])):
            self.passes(self.taken(20.05, shop, notes))

    def test_volumes_of_different_instants_fail(self):
        self.fails(self.taken(15, [10, 30], []), "snapshot a of 15 s: it lacks 1 writes from before 30.00 s")

    def test_data_older_than_the_listed_time_fails(self):
        self.fails(self.taken(40, [10], [20]), "key-30")
        self.fails(self.taken(40, [], []), "lacks 3 writes")

    def test_a_write_that_a_failover_lost_may_be_there_or_not(self):
        for shop in ([10], [10, 30]):
            self.passes(self.taken(40, shop, [20], kept=(10, 120)))

    def test_only_a_parted_eager_host_may_lack_the_other_hosts_writes(self):
        self.passes(self.taken(130, [10, 30], [20], majority=False))
        self.fails(self.taken(130, [10, 30], [20]), "key-120")
        self.fails(self.taken(185, [10, 30], [20], majority=False), "key-120")
        self.fails(self.taken(130, [10], [20], majority=False), "key-30")

    def test_a_step_of_the_clock_does_not_shift_the_listed_time(self):
        recorded = history(statuses=[Status(at, "h1", wall=wall) for at, wall in ((10, 1010), (12, 1062), (14, 1064))])
        self.assertEqual([recorded.at_wall_time(wall) for wall in (1009, 1063)], [9, 13])

    def test_damage_fails(self):
        for stored, text in ((Stored(unreadable="no pack"), "no pack"), (Stored(damage="torn"), "torn"), (Stored(rows=["x"]), "no file")):
            recorded = self.taken(5, [], [])
            recorded.snapshots[0].stored["db"] = stored
            self.fails(recorded, text)

    def test_the_schedule_and_the_command_must_work_after_the_last_event(self):
        self.fails(history(event()), "no scheduled snapshot")
        self.fails(self.taken(5, [], [], snapshot_errors=["locked"]), "locked")
        for index, text in ((1, "no scheduled snapshot"), (2, "no manual snapshot")):
            recorded = self.taken(5, [], [])
            del recorded.snapshots[index]
            self.fails(recorded, text)


class Plan(unittest.TestCase):
    def test_a_seed_fixes_the_events(self):
        self.assertEqual(plan(7, 12, HOSTS, list(KINDS)), plan(7, 12, HOSTS, list(KINDS)))
        self.assertNotEqual(plan(7, 12, HOSTS, list(KINDS)), plan(8, 12, HOSTS, list(KINDS)))

    def test_every_kind_comes_and_a_third_of_the_events_are_hurried(self):
        plans = [plan(seed, 12, HOSTS, list(KINDS)) for seed in range(50)]
        self.assertEqual({step.kind for steps in plans for step in steps}, set(KINDS))
        for steps in plans:
            self.assertEqual(sum(step.hurried_s is not None for step in steps[1:]), 4)
            self.assertTrue(all(step.hurried_s is None for step in steps if KINDS[step.kind].calm))
            self.assertNotIn("upgrade", [step.kind for step in steps[1:]])
            self.assertTrue(all(KINDS[step.kind].witness for step in steps if step.host == "h3"))

    def test_kinds_repeat_but_an_upgrade_does_not(self):
        self.assertEqual([step.kind for step in plan(1, 4, HOSTS, ["cable", "upgrade"])], ["upgrade", "cable", "cable", "cable"])
        self.assertEqual(len(plan(1, 4, HOSTS, ["upgrade"])), 1)


class Outages(unittest.TestCase):
    def test_an_outage_in_the_history_is_as_long_as_the_clients(self):
        recorded = {"shop": [Span(10, 15), Span(12, 20)]}
        for gaps, passes in (([Span(9.5, 21)], True), ([Span(1, 3), Span(10, 14), Span(15, 20)], True), ([Span(10, 23)], False),
                             ([Span(10, 15)], False), ([Span(10, 12), Span(18, 20)], False), ([], False)):
            self.assertEqual(outage_checks.history_is_true(recorded, {"shop": gaps}).passed, passes, gaps)

    def test_the_history_admits_each_lost_write(self):
        lost = [loss_checks.Loss("shop", first=80, last=99, found=130)]
        true = {"name": "shop", "began_ms": 100_000, "down_ms": 8000, "loss": "at_most", "lost_ms": 21_000}
        for change, passes in (({}, True), ({"loss": "unknown", "lost_ms": None}, True), ({"loss": "none", "lost_ms": None}, False),
                               ({"lost_ms": 5000}, False), ({"name": "blog"}, False), ({"began_ms": 50_000}, False),
                               ({"began_ms": 140_000, "loss": "unknown", "lost_ms": None}, False)):
            self.assertEqual(loss_checks.losses_are_told(lost, [{"outages": [true | change]}]).passed, passes, change)


class BusyFile(unittest.TestCase):
    def test_a_missed_block_a_torn_block_and_a_short_file_are_found(self):
        with tempfile.TemporaryDirectory() as folder:
            program, file = Path(folder, "busy"), Path(folder, "file")
            subprocess.run(["cc", "-o", program, Path(__file__).parent / "lab/apps/busy.c"], check=True)
            subprocess.run([program, "create", file], check=True)
            old = file.read_bytes()
            first, second = (old.index(step.to_bytes(8, sys.byteorder) * 512) for step in (1, 2))
            with subprocess.Popen([program, "write", file]) as writer:
                try:
                    wait_for(lambda: file.read_bytes()[second:second + 8] != old[second:second + 8], 30, "two steps", every=0.3)
                finally:
                    writer.kill()
            subprocess.run([program, "check", file], check=True)
            new = file.read_bytes()
            missed, torn = (new[:first] + old[first:first + size] + new[first + size:] for size in (4096, 512))
            for content, finding in ((missed, "has step 1 instead of"), (torn, "is torn"), (new[:-1], "cannot read")):
                file.write_bytes(content)
                for verb in ("write", "check"):
                    self.assertIn(finding, subprocess.run([program, verb, file], capture_output=True, text=True, timeout=30).stderr)


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(failed > 0)
