#!/usr/bin/env python3
"""How many projects below a folder `kith deploy` accepts and `kith protect` can protect, of those that Docker Compose accepts.

    ./run bench compose FOLDER [--verbose]

Each project gets a dry run at a real agent, and its values are compared with `docker compose config`. The projects are
copied and completed first, as their users would: `.env` from its example, a value for each unset variable, and missing
env, secret and config files. Nothing of them is built or run. Each accepted project also gets `kith protect --dry-run`, in a
cluster of two data hosts and a witness.
"""

import collections
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / "tests" / "lab"), str(ROOT / "tests" / "compose")]
import versions  # noqa: E402
from host import CommandFailed, Host, kith_binary  # noqa: E402
from lab import Lab, wait_for  # noqa: E402
from readers import read_with_compose, read_with_kith  # noqa: E402

Json = dict[str, Any]
NAMESPACE = "com.docker.stack.namespace"
NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
EXAMPLES = (".env.example", ".env.sample", ".env.template", ".env.dist", "example.env", "sample.env")
GUESSES = {"PORT|UID|GID": "10080", "DIR|PATH|ROOT|LOCATION|DATA|FOLDER|VOL|MOUNT": "/srv/data", "_IP|ADDR": "10.1.0.5"}
# The first pattern that matches a line of an error says why it was refused. An empty reason is no refusal: it depends on the machine.
REASONS = (
    (r"is external, and not in the cluster|is not a folder; correct it|none is active|secrets\..*variable \w+ is not set", ""),
    (r"bound to an address|\.ports\[|addresses of tasks|enable_ipv6|\.ipam\.|IPAM|subnet|gateway|macvlan|ipvlan|ports must be a list",
     "ports and addresses"),
    (r"""["'](service|container):""", "shared namespaces"),
    (r"", "other"),
)
USER_FOLDERS = ("/home", "/media", "/mnt", "/opt", "/root", "/srv")


def guess(variable: str) -> str:
    for words, value in GUESSES.items():
        if re.search(words, variable):
            return value
    return "value"


def complete(compose: Path, folder: Path, environment: dict[str, str]) -> Json:
    """Adds to the folder and to `environment` what the project lacks. Returns Compose's reading of it."""
    for example in EXAMPLES:
        if (folder / example).is_file() and not os.path.lexists(folder / ".env"):
            shutil.copy(folder / example, folder / ".env")

    def create(path: str, text: str) -> bool:
        """Only inside the copy."""
        file = Path(path).resolve()
        if not file.is_relative_to(environment["HOME"]) or file.exists():
            return False
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return True

    for _ in range(40):
        said = subprocess.run([compose, "config", "-q"], cwd=folder, env=environment, capture_output=True).stderr.decode(errors="replace")
        unset = {name for pair in re.findall(r'The \\"(\w+)\\" variable is not set|required variable (\w+)', said) for name in pair if name}
        lacking = {name: guess(name) for name in unset - environment.keys()}
        environment |= lacking
        if not [path for path in re.findall(r"env file (\S+) not found", said) if create(path, "")] and not lacking:
            break
    config: Json = read_with_compose(compose, folder, environment)
    for one in (*config.get("secrets", {}).values(), *config.get("configs", {}).values()):
        if "file" in one:
            create(one["file"], "content")
    return config


def differences(theirs: Json, spec: Json) -> Iterator[str]:
    """The keys of a service whose values differ."""
    container = json.loads(json.dumps(spec["TaskTemplate"]["ContainerSpec"]).replace(r'{{\"{{\"}}', "{{"))
    limits = spec["TaskTemplate"].get("Resources", {}).get("Limits", {})
    own_mounts = [one for one in container.get("Mounts", []) if one["Type"] != "tmpfs"]
    pairs = {
        "image": (theirs.get("image", container["Image"]), container["Image"]),
        "command": (theirs.get("command") or [], container.get("Args", [])),
        "entrypoint": (theirs.get("entrypoint") or [""], container.get("Command", [""])),
        "environment": ({name if value is None else f"{name}={value}" for name, value in theirs.get("environment", {}).items() if name},
                        set(container.get("Env", []))),
        "labels": (theirs.get("labels", {}) | {NAMESPACE: spec["Labels"][NAMESPACE]}, container["Labels"]),
        "healthcheck": (["NONE"] if theirs.get("healthcheck", {}).get("disable") else theirs.get("healthcheck", {}).get("test"),
                        container.get("Healthcheck", {}).get("Test")),
        "extra_hosts": (sorted(theirs.get("extra_hosts", [])), sorted("=".join(one.split()[::-1]) for one in container.get("Hosts", []))),
        "sysctls": (theirs.get("sysctls", {}), container.get("Sysctls", {})),
        "mem_limit": (int(theirs.get("mem_limit", limits.get("MemoryBytes", 0))), limits.get("MemoryBytes", 0)),
        "volumes": ({(one["type"], one["type"] == "bind" and os.path.normpath(one["source"]), one["target"], one.get("read_only", False))
                     for one in theirs.get("volumes", []) if one["type"] != "tmpfs"},
                    {(one["Type"], one["Type"] == "bind" and one["Source"], os.path.normpath(one["Target"]), one.get("ReadOnly", False))
                     for one in own_mounts}),
        "ports": ({(one["target"], int(one.get("published") or 0), one["protocol"]) for one in theirs.get("ports", [])
                   if theirs.get("network_mode") not in ("host", "none")},
                  {(one["TargetPort"], one["PublishedPort"], one["Protocol"]) for one in spec["EndpointSpec"].get("Ports", [])}),
        **{key: (theirs.get(key, ""), container.get(field, ""))
           for key, field in (("user", "User"), ("hostname", "Hostname"), ("working_dir", "Dir"))},
    }
    if "volumes_from" in theirs:  # Compose leaves these to the engine
        del pairs["volumes"]
    return (f"{key}: Compose {expected}, kith {got}" for key, (expected, got) in pairs.items() if expected != got)


def complaints(stderr: str) -> list[str]:
    return [line for line in stderr.splitlines() if not line.startswith("warning: ") and not re.fullmatch(r"and \d+ more", line)]


def judge(folder: Path, config: Json, environment: dict[str, str]) -> tuple[str, list[str]]:
    """The verdict, and the lines that explain it."""
    done = subprocess.run([kith_binary(), "deploy", "--dry-run", "--no-build"], cwd=folder, env=environment, capture_output=True, text=True,
                          errors="replace")
    assert done.returncode in (0, 1), done
    lines = complaints(done.stderr)
    reasons = {line: next(reason for pattern, reason in REASONS if re.search(pattern, line)) for line in lines}
    for _, reason in reversed(REASONS[1:]):
        if reason in reasons.values():
            return f"refused: {reason}", [line for line in lines if reasons[line] == reason]
    stack, = read_with_kith(ROOT / "build" / "tests" / "compose" / "read_stack", [folder], environment)
    if "error" in stack:
        return "accepted, but needs a profile or a variable", lines
    if stack["name"] != config["name"] or stack["services"].keys() != config["services"].keys():
        return "accepted, values differ", ["the name or the services"]
    wrong = [f"{key}.{line}" for key, one in stack["services"].items() for line in differences(config["services"][key], one["spec"])]
    return ("accepted, values differ", wrong) if wrong else ("accepted, same values", stack["warnings"])


def start_cluster(lab: Lab, scratch: str) -> None:
    """Only the first host has the projects. None has this machine's own data, which a project may mount and a plan would read."""
    binary = shutil.copy(kith_binary(), lab.dir)
    for host in lab:
        host.binary = binary
    lab[2].write_config(engine={"docker": "none"})
    lab.start_agents(ready=False)
    wait_for(lambda: len(lab[0].ready_nodes()) == 3 and len(lab[0].workers()) == 2, 60, "the hosts are one cluster")
    for host in lab:
        for folder in filter(os.path.isdir, USER_FOLDERS if host is lab[0] else (*USER_FOLDERS, scratch)):
            os.makedirs(empty := f"{host.dir}/empty{folder}")
            host.run("mount", "--bind", empty, folder)


def plan_protection(host: Host, folder: Path, environment: dict[str, str]) -> tuple[str, list[str]]:
    """The verdict, and the reasons of a refusal."""
    try:
        host.run("env", "-i", "-C", str(folder), *(f"{name}={value}" for name, value in environment.items()),
                 host.binary, "protect", "--dry-run", timeout=120)
    except CommandFailed as refusal:
        lines = complaints(refusal.error)
        assert refusal.status == 1 and lines, refusal
        return "refused", lines
    return "planned with no edit or flag", []


def print_shares(title: str, counts: collections.Counter[str]) -> None:
    print(title)
    for verdict, count in sorted(counts.items()):
        print(f"{count:5}  {100 * count / counts.total():5.1f}%  {verdict}")


def main() -> None:
    if len(sys.argv) < 2 or not Path(sys.argv[1]).is_dir():
        sys.exit(__doc__)
    compose = versions.compose()
    counts: collections.Counter[str] = collections.Counter()
    plans: collections.Counter[str] = collections.Counter()
    with tempfile.TemporaryDirectory() as scratch, Lab(3, patient=True) as lab:
        start_cluster(lab, scratch)
        copy = shutil.copytree(sys.argv[1], Path(scratch) / "projects", symlinks=True)
        for folder in sorted({path.parent for name in NAMES for path in copy.rglob(name)}):
            environment = {"HOME": scratch, "PWD": str(folder), "KITH_SOCKET": lab[0].kith_socket}
            config = complete(compose, folder, environment)
            verdict, lines = judge(folder, config, environment) if config.get("services") else ("", [])
            counts[verdict] += 1
            if verdict.startswith("accepted"):
                plan, reasons = plan_protection(lab[0], folder, environment)
                plans[plan] += 1
                lines += [f"protect: {line}" for line in (plan, *reasons)]
            if verdict and "--verbose" in sys.argv:
                print(f"{folder.relative_to(copy)}: {verdict}", *lines, sep="\n    ", flush=True)
    print(f"{counts.pop('', 0):5}  Compose refuses, or finds no service")
    print_shares("kith deploy", counts)
    print_shares("kith protect, of those accepted", plans)


if __name__ == "__main__":
    main()
