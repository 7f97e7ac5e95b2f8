#!/usr/bin/env python3
"""docs/reference/compose.md lists every key of the Compose specification, and kith handles each as the page says.

    tests/compose/test_reference_page.py READ_STACK

A key's handling is observed by reading a sample with and without it.
"""

import json
import re
import sys
import tempfile
from pathlib import Path

from readers import find_compose, read_with_compose, read_with_kith, write_project

PAGE = Path(__file__).resolve().parents[2] / "docs" / "reference" / "compose.md"
SECTIONS = {"Top level": "", "Services": "services.", "build": "services.build.", "deploy": "services.deploy.",
            "Networks": "networks.", "Volumes": "volumes.", "Secrets": "secrets.", "Configs": "configs."}
# The keys directly below these are the user's names, and no part of a path.
NAMED = {"services", "networks", "volumes", "secrets", "configs", "models", "services.depends_on", "services.networks",
         "services.ulimits", "services.build.ulimits"}
ENVIRONMENT = {"HOME": "/nowhere", "WORD": "sesame"}
FILES = {"a.env": "A='1'\n", "word.txt": "sesame", "base.yaml": {"services": {"base": {"hostname": "h"}}},
         "part.yaml": {"services": {"part": {"image": "i$A", "volumes": ["./d:/d"]}}}}

PAIRS = {"a": "b"}
ULIMITS = {"nofile": {"soft": 1, "hard": 2}}
RATES = [{"path": "/dev/sda", "rate": 5}]
REQUESTS = [{"driver": "other", "count": 2, "capabilities": ["gpu", "video"], "options": PAIRS},
            {"device_ids": ["0"], "capabilities": ["gpu"]}]
UPDATE = {"parallelism": 2, "delay": "1s", "failure_action": "continue", "monitor": "1s", "max_failure_ratio": 0.5, "order": "start-first"}
REFERENCE = {"source": "file", "target": "/t", "uid": "1", "gid": "2", "mode": "0400"}
DATA = {"file": {"file": "word.txt", "name": "n", "labels": PAIRS, "template_driver": "golang"}, "env": {"environment": "WORD"},
        "outside": {"external": {"name": "theirs"}}}

BUILD = {
    "context": "sub", "dockerfile": "Other", "entitlements": ["network.host"], "args": PAIRS, "ssh": ["default"], "labels": PAIRS,
    "cache_from": ["a"], "cache_to": ["a"], "no_cache": True, "no_cache_filter": ["a"], "additional_contexts": PAIRS, "network": "host",
    "provenance": True, "sbom": True, "pull": True, "target": "t", "shm_size": "1m", "extra_hosts": ["a:10.0.0.1"], "isolation": "default",
    "privileged": True, "secrets": [REFERENCE], "tags": ["t"], "ulimits": ULIMITS, "platforms": ["linux/amd64"]}
DEPLOY = {
    "mode": "replicated-job", "endpoint_mode": "vip", "replicas": 2, "labels": PAIRS, "rollback_config": UPDATE, "update_config": UPDATE,
    "resources": {"limits": {"cpus": "1", "memory": "1g", "pids": 5},
                  "reservations": {"cpus": "1", "memory": "1g", "devices": REQUESTS,
                                   "generic_resources": [{"discrete_resource_spec": {"kind": "gpu", "value": 1}}]}},
    "restart_policy": {"condition": "none", "delay": "1s", "max_attempts": 1, "window": "1s"},
    "placement": {"constraints": ["node.hostname == a"], "preferences": [{"spread": "node.labels.a"}], "max_replicas_per_node": 1}}
MOUNTS = [
    {"type": "bind", "source": "/a", "target": "/a", "read_only": True, "consistency": "cached",
     "bind": {"propagation": "rslave", "create_host_path": True}},
    {"type": "bind", "source": "/b", "target": "/b", "bind": {"recursive": "disabled"}},
    {"type": "bind", "source": "/c", "target": "/c", "bind": {"selinux": "z"}},
    {"type": "volume", "source": "data", "target": "/d", "volume": {"labels": {"c": "d"}, "nocopy": True, "subpath": "s"}},
    {"type": "tmpfs", "target": "/e", "tmpfs": {"size": 1024, "mode": 511}}, "outside:/f"]
SERVICE = {
    "annotations": PAIRS, "attach": False, "cap_add": ["NET_ADMIN"], "cap_drop": ["MKNOD"], "cgroup": "host", "cgroup_parent": "p",
    "blkio_config": {"weight": 10, "weight_device": [{"path": "/dev/sda", "weight": 10}], "device_read_bps": RATES,
                     "device_read_iops": RATES, "device_write_bps": RATES, "device_write_iops": RATES},
    "command": ["c"], "configs": [REFERENCE, "env", "outside", "text"], "container_name": "name", "cpu_count": 1, "cpu_percent": 1,
    "cpu_shares": 5, "cpu_quota": 5, "cpu_period": 5, "cpu_rt_period": 5, "cpu_rt_runtime": 5, "cpus": 1, "cpuset": "0",
    "credential_spec": {"file": "f"}, "develop": {"watch": [{"path": ".", "action": "rebuild"}]},
    "depends_on": {"job": {"condition": "service_healthy", "restart": True}, "off": {"condition": "service_started", "required": False}},
    "device_cgroup_rules": ["c 1:* r"], "devices": [{"source": "/dev/a", "target": "/dev/b", "permissions": "r"}], "dns": "10.0.0.1",
    "dns_opt": ["ndots:1"], "dns_search": "lan", "domainname": "lan", "entrypoint": ["e"], "label_file": "a.env", "environment": PAIRS,
    "env_file": [{"path": "a.env", "format": "raw"}, {"path": "none", "required": False}], "expose": [80], "external_links": ["a:b"],
    "extra_hosts": ["a:10.0.0.1"], "gpus": REQUESTS, "group_add": ["1"], "hostname": "h", "image": "i", "init": True, "ipc": "host",
    "healthcheck": {"test": "t", "interval": "1s", "retries": 1, "timeout": "1s", "start_period": "1s", "start_interval": "1s"},
    "isolation": "default", "labels": PAIRS, "links": ["built"], "logging": {"driver": "local", "options": PAIRS}, "mem_limit": "1g",
    "mem_reservation": "1g", "mem_swappiness": 1, "memswap_limit": "2g", "oom_kill_disable": True, "oom_score_adj": 1, "pid": "host",
    "networks": {"own": {"aliases": ["a"], "interface_name": "i", "driver_opts": PAIRS, "priority": 1, "gw_priority": 1,
                         "ipv4_address": "10.1.0.5", "ipv6_address": "fd00::5"}, "outside": {}, "lan": {}},
    "pids_limit": 5, "platform": "linux/arm64", "privileged": True, "pull_policy": "always", "pull_refresh_after": "1h",
    "ports": [{"name": "n", "mode": "host", "target": 80, "published": "81", "protocol": "udp", "app_protocol": "http",
               "host_ip": "127.0.0.1"}],
    "read_only": True, "restart": "always", "runtime": "r", "security_opt": ["label=disable"], "shm_size": "1m",
    "secrets": [REFERENCE, "env", "outside"], "sysctls": PAIRS, "stdin_open": True, "stop_grace_period": "1s", "stop_signal": "INT",
    "storage_opt": PAIRS, "tmpfs": "/run", "tty": True, "ulimits": ULIMITS, "use_api_socket": True, "user": "1", "uts": "host",
    "userns_mode": "host", "volumes": MOUNTS, "working_dir": "/w"}
ACCEPTED = {
    "version": "3", "name": "sample", "include": [{"path": "part.yaml", "env_file": "a.env", "project_directory": "sub"}],
    "models": {"m": {"model": "m"}},
    "services": {
        "all": SERVICE, "job": {"image": "i", "deploy": DEPLOY}, "off": {"image": "i", "profiles": ["p"]},
        "built": {"build": BUILD, "scale": 2, "healthcheck": {"disable": True}, "network_mode": "host"},
        "inline": {"build": {"dockerfile_inline": "FROM i"}, "extends": {"file": "base.yaml", "service": "base"},
                   "volumes_from": ["part"]}},
    "networks": {"own": {"name": "n", "driver": "overlay", "driver_opts": PAIRS, "internal": True, "enable_ipv4": False, "attachable": True,
                         "labels": PAIRS, "ipam": {"driver": "default", "config": [{"subnet": "10.1.0.0/16", "gateway": "10.1.0.1"}]},
                         "enable_ipv6": True},
                 "lan": {"driver": "macvlan",
                         "ipam": {"config": [{"subnet": "10.2.0.0/16", "ip_range": "10.2.1.0/24", "aux_addresses": {"a": "10.2.0.5"}}]}},
                 "outside": {"external": {"name": "theirs"}}},
    "volumes": {"data": {"name": "n", "driver": "d", "driver_opts": PAIRS, "labels": PAIRS}, "outside": {"external": {"name": "theirs"}}},
    "secrets": DATA, "configs": DATA | {"text": {"content": "c"}}}


def one_service(top=None, **keys):
    return {"services": {"a": {"image": "i", **keys}}, **(top or {})}


def on_network(**keys):
    return one_service({"networks": {"default": keys}})


HOOK = [{"command": "c"}]
REFUSED = [
    one_service(mac_address="02:00:00:00:00:01"), one_service({"models": {"m": {"model": "m"}}}, models=["m"]),
    one_service(post_start=HOOK), one_service(pre_start=HOOK), one_service(pre_stop=HOOK), one_service(provider={"type": "t"}),
    one_service(volumes=[{"type": "volume", "target": "/a", "image": {"subpath": "s"}}]),
    *(one_service(networks={"default": {key: value}}) for key, value in (
        ("link_local_ips", ["169.254.0.5"]), ("mac_address", "02:00:00:00:00:01"))),
    on_network(ipam={"options": PAIRS}),
    *(one_service({"secrets": {"s": {"file": "word.txt", key: value}}}, secrets=["s"])
      for key, value in (("driver", "d"), ("driver_opts", PAIRS)))]


def listed():
    """{path: handling}"""
    rows, prefix = {}, None
    for line in PAGE.read_text().splitlines():
        if line.startswith("## "):
            prefix = SECTIONS.get(line[3:])
        elif prefix is not None and line.startswith("| `"):
            keys, handling = line.split("|")[1:3]
            for key in re.findall(r"`(.+?)`", keys):
                assert prefix + key not in rows, f"{prefix}{key} is listed twice"
                rows[prefix + key] = handling.strip()
    return rows


def without(value, path, here="", named=False):
    """A copy of a sample without the key at `path`, wherever it stands."""
    if isinstance(value, list):
        return [without(item, path, here) for item in value]
    if not isinstance(value, dict):
        return value
    if named:
        return {name: without(inner, path, here) for name, inner in value.items()}
    paths = {key: f"{here}.{key}".lstrip(".") for key in value}
    return {key: without(inner, path, paths[key], paths[key] in NAMED) for key, inner in value.items() if paths[key] != path}


def specified(compose):
    """The path of every key in the JSON schema that Compose carries."""
    program = compose.read_bytes()
    start = program.rindex(b"{", 0, program.index(b'"$id": "compose_spec.json"'))
    schema, _ = json.JSONDecoder().raw_decode(program[start:start + 1_000_000].decode(errors="replace"))

    def paths(node, here):
        node = schema["$defs"][node["$ref"].split("/")[-1]] if "$ref" in node else node
        for key, inner in node.get("properties", {}).items():
            yield here + key
            yield from paths(inner, f"{here}{key}.")
        for inner in (*node.get("patternProperties", {}).values(), *node.get("oneOf", ()), node.get("items")):
            if inner:
                yield from paths(inner, here)
    return set(paths(schema, ""))


def promised(path, rows):
    """A key that is not listed is handled as the key above it. None if it needs no sample, because that key has no effect."""
    if path in rows:
        return rows[path]
    above = path.rpartition(".")[0]
    assert above and f"{above}." not in SECTIONS.values(), f"{PAGE.name} does not list {path}"
    return "Supported" if promised(above, rows) == "Supported" else None


def observed(path, read):
    for sample in (ACCEPTED, *REFUSED):
        if (less := without(sample, path)) == sample:
            continue
        whole, rest = read(sample), read(less)
        if "error" in whole:
            return "Refused" if "error" not in rest else f"refused for another reason: {rest['error']}"
        if whole | {"warnings": []} != rest | {"warnings": []}:
            return "Supported"
        return "Ignored" if whole == rest else "Ignored with a warning"
    return "in no sample"


def main(kith):
    rows, compose = listed(), find_compose()
    paths = specified(compose) if compose else set(rows)
    wrong = [f"{path} is listed, but is not in the specification" for path in rows if path not in paths]
    with tempfile.TemporaryDirectory() as scratch:
        def folder(sample):
            return write_project(Path(scratch) / "project", FILES | {"compose.yaml": sample})

        def read(sample):
            return read_with_kith(kith, [folder(sample)], ENVIRONMENT)[0]

        assert "error" not in read(ACCEPTED), read(ACCEPTED)
        for sample in (ACCEPTED, *REFUSED) if compose else ():
            if error := read_with_compose(compose, folder(sample), ENVIRONMENT).get("error"):
                wrong.append(f"Compose refuses a sample: {error}")
        for path in sorted(paths):
            if (handling := promised(path, rows)) and (seen := observed(path, read)) != handling:
                wrong.append(f"{path}: the page says '{handling}', but it is '{seen}'")
    print(*wrong, f"{len(paths)} keys, {len(wrong)} wrong", sep="\n")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
