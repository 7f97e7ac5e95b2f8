#!/usr/bin/env python3
"""The import oracle draws every field of Swarm's API, and its comparison finds each planted difference."""

import dataclasses
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent / "lab"))

from downloads import Unavailable  # noqa: E402
from random_runs import import_checks as checks  # noqa: E402
from random_runs import import_fields as fields  # noqa: E402
from random_runs.import_checks import Difference, Port, Record, Stage, Task, What  # noqa: E402
from random_runs.import_draw import ANONYMOUS, LOCAL, SHARED, Kind, draw  # noqa: E402

HOSTS = {"nas", "nuc", "pi4"}
ALL_UP = Stage("the import", True, HOSTS)
NAS_LOST = Stage("the loss of nas", True, HOSTS - {"nas"})
SETTINGS = {"variable ID": "1"}


def record(kind=Kind.REPLICATED, **more):
    return dataclasses.replace(Record("db", kind, {"nas", "nuc"}, 1, settings={"variable ID": {"1"}}, hosts=["nas"]), **more)


def task(host="nas", **more):
    return dataclasses.replace(Task("db", host, f"on-{host}", True, SETTINGS, {}), **more)


def kinds(service, stage, *tasks):
    return [one.what for one in checks.compare_tasks(service, stage, list(tasks))]


class Drawing(unittest.TestCase):
    def test_every_field_of_the_api_is_drawn_or_listed_with_a_reason(self):
        try:
            api = fields.api_fields()
        except Unavailable as reason:
            print(f"skipped: {reason}")
            self.skipTest(str(reason))
        drawn = {field for seed in range(200) for field in fields.drawn_fields(draw(seed))}
        self.assertIn("service.TaskTemplate.ContainerSpec.Mounts.VolumeOptions.Subpath", api)
        self.assertEqual(sorted(one for one in api - drawn if not fields.is_listed(one)), [], "draw these, or add them to NOT_DRAWN")
        self.assertEqual(sorted(filter(fields.is_listed, drawn)), [], "these are drawn, so remove them from NOT_DRAWN")
        for entry in fields.NOT_DRAWN:
            self.assertTrue(any(f"{one}.".startswith(f"{entry}.") for one in api), f"the API has no {entry}")

    def test_a_seed_fixes_the_swarm(self):
        self.assertEqual(draw(7), draw(7))
        self.assertNotEqual(draw(7), draw(8))


class Comparison(unittest.TestCase):
    def test_a_task_may_run_on_any_host_that_swarm_allows(self):
        self.assertEqual(kinds(record(), ALL_UP, task("nuc")), [])
        self.assertEqual(kinds(record(), ALL_UP, task("pi4")), [What.HOST])

    def test_constraints_are_read_as_swarm_reads_them(self):
        nodes = [{"ID": f"id-{name}", "Spec": {"Role": role, "Availability": availability, "Labels": labels},
                  "Description": {"Hostname": name, "Platform": {"OS": "linux"}, "Engine": {}, "Resources": {}}}
                 for name, role, availability, labels in (("nas", "manager", "active", {"zone": "a"}), ("nuc", "worker", "active", {}),
                                                          ("pi4", "worker", "drain", {}))]
        for constraint, hosts in (("node.role == worker", {"nuc"}), ("node.hostname==NAS", {"nas"}), ("node.labels.zone!=a", {"nuc"}),
                                  ("node.id != id-nuc", {"nas"}), ("engine.labels.disk==ssd", set())):
            self.assertEqual(checks.allowed_hosts({"TaskTemplate": {"Placement": {"Constraints": [constraint]}}}, nodes), hosts, constraint)

    def test_tasks_are_counted(self):
        self.assertEqual(kinds(record(), ALL_UP), [What.TASKS])
        self.assertEqual(kinds(record(), ALL_UP, task(), task("nuc")), [What.TASKS])
        self.assertEqual(kinds(record(Kind.GLOBAL), ALL_UP, task(), task()), [What.TASKS])
        self.assertEqual(kinds(record(replicas=3, most_per_host=1), ALL_UP, task(), task("nuc")), [])

    def test_a_task_of_the_other_cluster_or_from_before_an_update_differs(self):
        self.assertEqual(kinds(record(), ALL_UP, task(under_kith=False)), [What.TASKS])
        self.assertEqual(kinds(record(), dataclasses.replace(ALL_UP, replaced={"on-nas"}), task()), [What.TASKS])

    def test_changed_missing_and_added_settings_differ(self):
        for settings in ({"variable ID": "2"}, {}, SETTINGS | {"variable MORE": "1"}):
            self.assertEqual(kinds(record(), ALL_UP, task(settings=settings)), [What.SETTING])
        self.assertEqual(kinds(record(slots_have_gaps=True), ALL_UP, task(settings={"variable ID": "2"})), [What.SLOTS])

    def test_empty_outdated_and_unused_data_differs(self):
        service = record(marks={LOCAL: {"new"}})
        self.assertEqual(kinds(service, ALL_UP, task(data={LOCAL: "new"})), [])
        for mark in ("", "old"):
            self.assertEqual(kinds(service, NAS_LOST, task("nuc", data={LOCAL: mark})), [What.DATA])
        two = record(replicas=2, marks={LOCAL: {"one", "other"}})
        self.assertEqual(kinds(two, ALL_UP, task(data={LOCAL: "one"}), task(data={LOCAL: "one"})), [What.DATA])
        self.assertEqual(kinds(record(marks={ANONYMOUS: {"new"}}), ALL_UP, task(data={ANONYMOUS: ""})), [])

    def test_only_local_data_on_the_lost_host_is_a_reason_to_wait(self):
        self.assertEqual(kinds(record(marks={LOCAL: {"new"}}), NAS_LOST), [What.WAITS])
        self.assertEqual(kinds(record(marks={LOCAL: {"new"}}, hosts=["nuc"]), NAS_LOST), [What.TASKS])
        self.assertEqual(kinds(record(marks={SHARED: {"new"}}), NAS_LOST), [What.TASKS])
        self.assertEqual(kinds(record(allowed={"nas"}), NAS_LOST), [])

    def test_a_job_runs_as_often_as_under_swarm(self):
        updated = dataclasses.replace(ALL_UP, runs={"db": 1})
        self.assertEqual(kinds(record(Kind.JOB), ALL_UP, task()), [What.RUNS])
        self.assertEqual(kinds(record(Kind.JOB), updated), [What.RUNS])
        self.assertEqual(kinds(record(Kind.JOB), updated, task()), [])

    def test_ports_stay_where_clients_connect(self):
        own, ingress = Port("udp", 53, False), Port("tcp", 80, True)
        service = record(ports=[own, ingress])
        self.assertEqual(kinds(service, dataclasses.replace(ALL_UP, keeps_hosts=True), task("nuc")), [What.PORT])
        self.assertEqual(checks.open_ports(service, NAS_LOST, [task("nuc")]), [("nuc", own), ("nuc", ingress), ("pi4", ingress)])
        self.assertEqual(checks.open_ports(service, Stage("--undo", False, HOSTS), [task()]), [("nas", own)])

    def test_definitions_differ_except_in_the_labels_of_kith(self):
        before = {"node nas": {"Labels": {"zone": "a"}}}
        for now, wanted in (({"node nas": {"Labels": {"zone": "a", "kith.swarm.role": "manager"}}}, []),
                            ({"node nas": {"Labels": {}}}, [What.DEFINITION]), ({}, [What.TASKS])):
            self.assertEqual([one.what for one in checks.compare_definitions(before, now)], wanted)


class Plan(unittest.TestCase):
    def test_a_note_must_name_the_subject_and_the_consequence(self):
        waits = Difference("service db", What.WAITS, "")
        self.assertTrue(checks.is_named(waits, "Note: service db: it waits for that host.\n"))
        for plan in ("", "Note: service db2: it waits for its host.", "Note: service db: it waits for its restart delay."):
            self.assertFalse(checks.is_named(waits, plan), plan)

    def test_no_note_is_enough_for_data_hosts_ports_or_runs(self):
        for what in (What.DATA, What.HOST, What.PORT, What.NAME, What.RUNS, What.TASKS):
            self.assertFalse(checks.is_named(Difference("service db", what, ""), f"Note: service db: its {what.value} changes."))

    def test_a_refusal_counts_only_if_nothing_was_changed(self):
        said = "kith: the swarm cannot be imported:\n  service db: no.\n  secret key cannot be read.\n"
        self.assertEqual(checks.refusals(said), [])
        self.assertEqual([checks.subject_of(one) for one in checks.refusals(said + "Nothing was changed.")], ["service db", "secret key"])


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    failed, skipped = len(result.failures) + len(result.errors), len(result.skipped)
    print(f"{result.testsRun - failed - skipped} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    sys.exit(failed > 0)
