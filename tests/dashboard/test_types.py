#!/usr/bin/env python3
"""Checks the web client's types.ts against the C++ that writes each answer, so that no key is misspelt on one side."""

import re
import unittest
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2] / "src"
TYPES = SOURCE / "dashboard" / "web" / "types.ts"
# Their structs have KITH_FIELDS in the .cc file of the same name, and a type in types.ts.
HEADERS = ("projects/hosts/protected_host.h", "api/storage/volume_list.h", "dashboard/host_move.h", "report/answers.h")
RENAMED = {"FaultAnswer": "Cause", "SymptomAnswer": "Symptom", "EventRow": "ClusterEvent"}
ONLY_FOR_COMMANDS = {"EventAnswer", "ConflictAnswer", "KeptCopyAnswer", "PruneRequest", "KeptRow", "PruneList"}
# The other answers are written key by key in these files.
WRITERS = {
    "Host Service Task AnonymousVolume State Risk ServiceDetail Fate": ["dashboard/page_json.cc"],
    "HostUsage Share Consumption Stats": ["api/usage/usage_api.cc"],
    "Unattended Snapshot Schedule Run": ["api/health/unattended.cc", "api/schedules/schedule_status.cc"],
    "StoredSnapshot": ["api/snapshots/snapshots_api.cc"],
    "Kept": ["dashboard/kept_list.cc"],
    "Points PointRange": ["api/restores/points_api.cc"],
    "ImageUse": ["api/images/updates_api.cc"],
    "Project": ["projects/protection.cc", "api/projects/project_json.cc"],
    "SyncAnswer": ["report/sync_answer.h"],
    "Drill": ["projects/operations/drill_record.cc"],
    "Operation": ["projects/operations/operation_report.cc"],
    "Incident Outage": ["history/entries.cc"],
    "Writer": ["api/storage/storage_json.cc"],
    "MoveBegun MoveProgress": ["api/storage/copies_api.cc"],
}
WORDS = r'"[^"]*"(?: \| "[^"]*")*'


def without_comments(text):
    return re.sub(r"/\*.*?\*/|//[^\n]*", "", text, flags=re.DOTALL)


def client_types(text):
    """The body of each object type. A choice of words counts as a string."""
    text = " ".join(without_comments(text).split())
    for alias in re.findall(rf"export type (\w+) = {WORDS};", text):
        text = text.replace(f": {alias};", ": string;")
    return dict(re.findall(r"export type (\w+)(?:<T>)? = \{ (.*?);? \};(?= export|$)", re.sub(WORDS, "string", text)))


def in_typescript(cxx):
    if inner := re.fullmatch(r"std::optional<(.*)>", cxx):
        return f"{in_typescript(inner[1])} | null"
    if inner := re.fullmatch(r"std::vector<(.*)>", cxx):
        return f"{in_typescript(inner[1])}[]"
    if inner := re.fullmatch(r"std::map<std::string, (.*)>", cxx):
        return f"Record<string, {in_typescript(inner[1])}>"
    if re.fullmatch(r"u?int\d*(_t)?|size_t", cxx):
        return "number"
    return {"std::string": "string", "bool": "boolean", **RENAMED}.get(cxx, cxx)


def agent_types():
    """The members of each struct as TypeScript would have them, and the keys that are written."""
    out = {}
    for header in HEADERS:
        bodies = dict(re.findall(r"^struct (\w+) \{(.*?)^\};", without_comments((SOURCE / header).read_text()), re.DOTALL | re.MULTILINE))
        for name, keys in re.findall(r"KITH_FIELDS\((\w+),([^)]*)\)", (SOURCE / header).with_suffix(".cc").read_text()):
            members = re.findall(r"^  (\w[\w:<>, ]*) (\w+)(?: =[^;]*)?;", bodies[name], re.MULTILINE)
            out[RENAMED.get(name, name)] = {key: in_typescript(cxx) for cxx, key in members}, set(re.findall(r"\w+", keys))
    return out


def differences(text):
    """The client may leave out a key that it does not read."""
    client, agent = client_types(text), agent_types()
    writers = {name: files for names, files in WRITERS.items() for name in names.split()}
    out = [f"{name} is not in types.ts" for name in [*agent, *writers] if name not in {*client, *ONLY_FOR_COMMANDS}]
    for name, body in client.items():
        if name in agent:
            for key, shape in (field.split(": ") for field in body.split("; ")):
                if shape != (written := agent[name][0].get(key, "missing")):
                    out.append(f"{name}.{key} is {shape} in types.ts, and {written} in C++")
        elif name in writers:
            code = "".join((SOURCE / file).read_text() for file in writers[name])
            keys = re.findall(r"(\w+)\??:", body)
            out += [f"{name}.{key} is not written in {writers[name][0]}" for key in keys if f'"{key}"' not in code]
        else:
            out.append(f"{name} has no source in this test")
    return out


class Types(unittest.TestCase):
    def test_the_client_reads_what_the_agent_writes(self):
        self.assertEqual(differences(TYPES.read_text()), [])

    def test_every_member_of_an_answer_is_written(self):
        for name, (members, written) in agent_types().items():
            self.assertEqual(set(members), written, name)

    def test_a_wrong_type_is_found(self):
        for right, wrong, finding in [
                ("  runs_on: string;", "  run_on: string;", "ProtectedHost.run_on is string in types.ts, and missing in C++"),
                ("LastFailover | null;", "LastFailover;", "ProtectedHost.last_failover is LastFailover in types.ts"),
                ("discards: boolean", "discards: string", "MovePreview.discards is string in types.ts, and boolean in C++"),
                ("symptoms: Symptom[];", "symptoms: string[];", "Cause.symptoms is string[] in types.ts, and Symptom[] in C++"),
                ("  protects:", "  protect:", "State.protect is not written in dashboard/page_json.cc"),
                ("export type Primaries", "export type New = { a: string };\nexport type Primaries", "New has no source")]:
            (found,) = differences(TYPES.read_text().replace(right, wrong))
            self.assertIn(finding, found)


if __name__ == "__main__":
    unittest.main()
