#!/usr/bin/env python3
"""Random texts mean the same to kith as to `docker compose config`: variables, env files, commands and unquoted numbers.

    tests/compose/test_against_compose.py READ_STACK [SEED [CASES]]
"""

import json
import random
import re
import sys
import tempfile
from pathlib import Path

from readers import find_compose, read_with_compose, read_with_kith, write_project

ENVIRONMENT = {"HOME": "/nowhere", "SET": "set", "EMPTY": "", "DOLLAR": "$SET", "lower": "two words"}
NAMES = ("SET", "EMPTY", "UNSET", "DOLLAR", "lower", "A", "B", "_c1")
OPERATORS = (":-", "-", ":+", "+", ":?", "?")
NOISE = (*"$${}}#:=-+?'\"\\ \t", " #", "$$", "\\n", "\\$", "\\\\", "\\'", '\\"', "\\0101", "\\08", "a", "word", "5", "é", "\u00a0")
MOST_REFUSALS = 25  # of each kind; each takes a run of Compose


def expression(rng, depth=0):
    parts = []
    for _ in range(rng.randint(0, 4)):
        name, roll = rng.choice(NAMES), rng.random()
        if roll < 0.5 or depth > 2:
            parts.append(rng.choice(NOISE))
        elif roll < 0.7:
            parts.append(rng.choice((f"${name}", f"${{{name}}}")))
        else:
            parts.append(f"${{{name}{rng.choices(OPERATORS, (5, 5, 3, 3, 1, 1))[0]}{expression(rng, depth + 1)}}}")
    return "".join(parts)


def env_line(rng):
    roll, name = rng.random(), rng.choice((*NAMES, "a.b", "a-b", "9x"))
    if roll < 0.15:
        return rng.choice(("", "  ", "# " + expression(rng), name, f"export {name}", "two words"))
    quote = rng.choice(("", "", '"', "'"))
    value = expression(rng) + (rng.choice(("\n", "\r\n")) + expression(rng) if quote and rng.random() < 0.2 else "")
    return (rng.choice(("", "", "", "export ", "  ", "\t")) + name + rng.choice(("=", "=", "=", " = ", ": ", ":", "=\t"))
            + quote + value + quote + rng.choice(("", "", "", " ", " # note", "#x")))


def env_file(rng):
    end = rng.choice(("\n", "\n", "\r\n"))
    return rng.choice(("", "", "", "\ufeff")) + "".join(env_line(rng) + end for _ in range(rng.randint(1, 4)))


# Each gives the YAML of a service's keys, and its files. `tag` makes their names unique.

def interpolation(rng, _tag):
    return f"environment: {{V: {json.dumps(expression(rng))}}}", {}


def env_files(rng, tag):
    files = {f"{tag}-{number}.env": env_file(rng) for number in range(rng.randint(1, 2))}
    return f"env_file: {json.dumps(list(files))}, environment: {rng.choice(('{}', '{B: own}', '[A, B=own]'))}", files


def raw_env_file(rng, tag):
    lines = [rng.choice(("", " ", "#")) + rng.choice(NAMES) + rng.choice(("", "=" + expression(rng))) for _ in range(3)]
    return f"env_file: [{{path: {tag}.env, format: raw}}]", {f"{tag}.env": rng.choice(("\n", "\r\n")).join(lines) + "\n"}


def dot_env(rng, tag):
    """Through `include`, so that each case has its own `.env`."""
    shown = {name: f"${{{name}-none}}" for name in NAMES}
    return None, {f"{tag}/.env": env_file(rng), f"{tag}/compose.yaml": {"services": {tag: {"image": "i", "environment": shown}}}}


def command(rng, _tag):
    pieces = (*"   \t\n\\;&|<>", "a", "b c", "2", "-x=1", "''", '""', "'a \\b\"'", '"a \\"b\\n\'"', "`a 'b'`", "$$(a \"b\")", "\\ ", "é")
    text = "".join(rng.choices(pieces, k=rng.randint(1, 6))) + "z"
    return f"command: {json.dumps(text)}", {}


def number(rng, _tag):
    text = rng.choice(("", "", "-", "+")) + rng.choice(("0", "0", "1", "7", "9", "0x", "0o", "0b", ".5"))
    text += "".join(rng.choices((*"0001178._", "f", "000"), k=rng.randint(0, 5))) + rng.choice(("", "", "", "e1", "e-3"))
    return f"environment: {{V: {rng.choice((text,) * 9 + ('True', 'FALSE', 'yes', 'off', '1:30'))} }}", {}


def project(folder, cases):
    own = [f"  {tag}: {{image: i, {keys}}}\n" for tag, keys, _ in cases if keys]
    text = f"name: p\ninclude: {json.dumps([f'{tag}/compose.yaml' for tag, keys, _ in cases if not keys])}\n"
    files = {name: content for _, _, more in cases for name, content in more.items()}
    return write_project(folder, files | {"compose.yaml": text + ("services:\n" + "".join(own) if own else "")})


def kiths_values(stack, tag):
    container = stack["services"][tag]["spec"]["TaskTemplate"]["ContainerSpec"]
    pairs = [one.replace('{{"{{"}}', "{{").partition("=") for one in container.get("Env", [])]
    return {name: value if equals else None for name, equals, value in pairs}, container.get("Args", [])


def composes_values(config, tag):
    service = config["services"][tag]
    return {name: value for name, value in service.get("environment", {}).items() if name}, service.get("command") or []


def is_tolerated(case, error):
    """kith 0.1.0 accepted odd characters in names and a default that spans lines, so kith still does."""
    return "unexpected character" in error or ("Invalid template" in error and any(
        re.search(r"\$\{[^}]*(\n|\\n)", text) for text in case[2].values() if isinstance(text, str)))


def compare_accepted(compose, scratch, accepted):
    """All at once. If Compose refuses that, each half on its own."""
    config = read_with_compose(compose, project(Path(tempfile.mkdtemp(dir=scratch)), [case for case, _ in accepted]), ENVIRONMENT)
    if "error" in config and len(accepted) > 1:
        half = len(accepted) // 2
        return compare_accepted(compose, scratch, accepted[:half]) + compare_accepted(compose, scratch, accepted[half:])
    if "error" in config:
        return [] if is_tolerated(accepted[0][0], config["error"]) else [f"{accepted[0][0]}\n  only Compose refuses: {config['error']}"]
    values = [(case, kiths_values(stack, case[0]), composes_values(config, case[0])) for case, stack in accepted]
    return [f"{case}\n  kith:    {ours}\n  Compose: {theirs}" for case, ours, theirs in values if ours != theirs]


def differences(kith, compose, scratch, cases):
    folders = [project(scratch / case[0], [case]) for case in cases]
    stacks = read_with_kith(kith, folders, ENVIRONMENT)
    accepted = [(case, stack) for case, stack in zip(cases, stacks) if "error" not in stack]
    refused = [(case, folder, stack["error"]) for case, folder, stack in zip(cases, folders, stacks) if "error" in stack]
    assert len(accepted) > len(cases) / 3, f"too few cases are valid to show anything: {refused[:3]}"
    return compare_accepted(compose, scratch, accepted) + [
        f"{case}\n  only kith refuses: {error}" for case, folder, error in refused[:MOST_REFUSALS]
        if "error" not in read_with_compose(compose, folder, ENVIRONMENT)]


def main(kith, seed="1", count="200"):
    compose = find_compose()
    if not compose:
        return 0
    print(f"seed {seed}")
    wrong = []
    with tempfile.TemporaryDirectory() as scratch:
        for kind in (interpolation, env_files, raw_env_file, dot_env, command, number):
            rng = random.Random(f"{seed} {kind.__name__}")
            tags = [f"{kind.__name__}{index}" for index in range(int(count))]
            wrong += differences(kith, compose, Path(scratch), [(tag, *kind(rng, tag)) for tag in tags])
    print(*wrong[:20], f"{len(wrong)} differences", sep="\n")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
