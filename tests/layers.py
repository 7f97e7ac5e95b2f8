#!/usr/bin/env python3
"""Who may include whom, and what a core may not know: src/README.md."""

import os
import re
import sys

SRC = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "src")

UNATTENDED = {"alerts", "schedules", "snapshots"}
EVERYTHING = {"base", "io", "gossip", "lease", "membership", "state", "placement", "failover", "engine", "overlay", "report", "projects",
              "cluster", "api", "history", "store", "probes"} | UNATTENDED
MAY_INCLUDE = {
    "base": set(),
    "io": {"base"},
    "gossip": {"base"},
    "lease": {"base"},
    "membership": {"base", "gossip"},
    "state": {"base", "gossip"},
    "store": {"base", "gossip", "state"},
    "placement": {"base", "state"},
    "failover": {"base", "state", "placement"},
    "engine": {"base", "io", "lease", "state"},
    "overlay": {"base", "io", "state"},
    "report": {"base", "state", "placement", "failover"},
    "history": {"base", "state"},
    "schedules": {"base", "state", "placement", "failover", "report"},
    "alerts": {"base", "state", "placement", "failover", "report"},
    "snapshots": {"base", "state", "placement", "failover", "report", "schedules"},
    "projects": {"base", "state", "placement", "failover", "engine", "overlay", "report", "schedules", "snapshots"},
    "protected_host": {"base", "state", "failover", "projects"},
    "cluster": {"base", "io", "state", "placement", "failover", "report", "projects"},
    "probes": {"base", "io", "state", "placement", "failover", "report", "projects", "cluster"},
    "node": EVERYTHING - {"io", "cluster", "probes", "api"} | {"protected_host"},
    "api": EVERYTHING - {"api"},
    "dashboard": {"base", "io", "gossip", "state", "placement", "failover", "engine", "report", "projects", "cluster", "api"},
    "compose": {"base"},
    "copier": {"base", "io", "gossip", "state"},
    "cli": {"base", "io", "report", "projects", "cluster", "probes", "api", "compose", "protected_host", "copier"} | UNATTENDED,
    "setup": EVERYTHING | {"cli", "protected_host", "node", "copier", "agent"},
    "agent": EVERYTHING | {"cli", "dashboard", "protected_host", "node", "copier", "setup"},
}
# What a feature's driver may include beside what its core may.
FEATURE_DRIVERS = {
    "alerts/delivery": {"io", "projects", "cluster", "probes"},
    "protected_host/docker": {"io", "copier"},
    "snapshots/restic": {"io", "engine", "projects", "cluster", "probes"},
}

# The words that placement shares with both.
SINGLE = {("engine", '#include "placement/view.h"'), ("overlay", '#include "placement/view.h"')}
# Differences between versions of Docker's API are kept in one header.
SINGLE |= {(folder, '#include "engine/api_version.h"') for folder in ("overlay", "cli")}
# The commands write the setting that the agents read.
SINGLE |= {("cli", f'#include "state/{name}.h"') for name in ("daily_labels", "host_name", "service_spec", "protection", "host_paths", "file_bundle", "image_pin", "network_options")}
SINGLE |= {("cli", f'#include "state/{name}.h"') for name in ("schedule_labels", "subject", "swarm_import", "parent_rest", "lifecycle")}
# The import predicts what the agents make of Swarm's constraints, templates and mounts.
SINGLE |= {("cli", f'#include "{name}.h"') for name in ("placement/constraint", "placement/view", "engine/go_template", "state/shared_writer")}
# Both drivers of Docker read a host's devices.
SINGLE |= {("protected_host", '#include "engine/docker/host_devices.h"')}
# A network of the cluster may have a suffix in Docker.
SINGLE |= {(folder, '#include "overlay/plan/engine_name.h"') for folder in ("engine", "cli")}
# These look up documents of one kind.
SINGLE |= {(folder, '#include "store/doc_store.h"') for folder in ("state", "engine")}
# The fencing watchdog drops a container's packets.
SINGLE |= {("engine", f'#include "overlay/nat/{name}.h"') for name in ("nft_batch", "nft_socket")}
# The copier has the kernel hold a container's packets.
SINGLE |= {("copier", f'#include "overlay/{name}.h"') for name in ("bpf/bpf", "nat/nft_batch", "netlink/netlink_bytes", "netlink/netlink_socket")}

# A core takes (input, now) and returns effects: no sockets, clocks, files, threads, chance of its own.
# Subfolders count by themselves: engine/docker is a driver.
CORES = ("gossip", "lease", "membership", "placement", "failover", "engine", "overlay/plan", "report", "state", "store", "projects",
         "projects/hosts", "projects/operations", "protected_host", "history", *UNATTENDED)
# All of node/ is a core too. The exception in store/ is the SQLite driver.
DRIVERS = {"store/persist.cc", "store/persist.h"}
WORLD = re.compile(r'#include <(uv\.h|thread|mutex|fstream|iostream|random|filesystem|spdlog/.*|sys/socket\.h|unistd\.h)>'
                   r'|#include "(io|engine/(docker|guard)|overlay/(?!plan|dns/dns_(feed|zone)))/?'
                   rf'|#include "({"|".join(FEATURE_DRIVERS)})/'
                   r"|_clock::now\(|\brand\(\)|\bgetenv\(")
INCLUDE = re.compile(r'^\s*#include "([^"/]+)/')
# These ask src/failover, and do not judge a policy themselves.
WITHOUT_POLICY = ("api/health", "node/storage", "node/copies", "node/images")
NODE_INCLUDE = re.compile(r'^\s*#include "node/(.+)"')
NODE_FRIEND = re.compile(r"\bfriend\b.*\bNode\b|\b(class|struct) Node;")

# The subfolders of node/ that each may include. Any other subfolder is a controller.
NODE_PARTS = {"store": set(), "edits": {"store"}, "peers": {"store", "edits"}}
CONTROLLER_PARTS = {"store", "edits"}


def node_fault(path, line):
    """What is wrong with this line of a file below node/, whose path is relative to node/."""
    if path in ("node.h", "node.cc"):
        return None
    if NODE_FRIEND.search(line):
        return "a component knows nothing of Node"
    include = NODE_INCLUDE.match(line)
    if not include:
        return None
    own, other = os.path.dirname(path), os.path.dirname(include[1])
    if include[1] == "node.h" or (own and include[1] in ("core.h", "queries.h")):
        return f"a component may not include node/{include[1]}"
    allowed = NODE_PARTS.get(own, CONTROLLER_PARTS) if own else set(NODE_PARTS)
    if other and other != own and other not in allowed:
        return f"node/{own} may not include node/{other}"
    return None


def main():
    wrong = checked = 0
    for folder in sorted(os.listdir(SRC)):
        top = os.path.join(SRC, folder)
        if not os.path.isdir(top):
            continue
        if folder not in MAY_INCLUDE:
            print(f"src/{folder}: not in the table of tests/layers.py")
            wrong += 1
            continue
        for where, _, files in os.walk(top):
            allowed = MAY_INCLUDE[folder] | {folder} | FEATURE_DRIVERS.get(os.path.relpath(where, SRC), set())
            for name in sorted(files):
                if not name.endswith((".h", ".cc")):
                    continue
                checked += 1
                path = os.path.join(where, name)
                with open(path) as source:
                    for number, line in enumerate(source, 1):
                        at = f"{os.path.relpath(path, os.path.dirname(SRC))}:{number}"
                        if (folder, line.strip()) in SINGLE:
                            continue
                        include = INCLUDE.match(line)
                        if include and include[1] in MAY_INCLUDE and include[1] not in allowed:
                            print(f"{at}: {folder} may not include {include[1]}")
                            wrong += 1
                        if folder == "node" and (fault := node_fault(os.path.relpath(path, top), line.split("//")[0])):
                            print(f"{at}: {fault}")
                            wrong += 1
                        if os.path.relpath(where, SRC) in WITHOUT_POLICY and "Failover::" in line:
                            print(f"{at}: only src/failover decides by the failover policy: {line.strip()}")
                            wrong += 1
                        core = folder == "node" or os.path.relpath(where, SRC) in CORES
                        if core and os.path.relpath(path, SRC) not in DRIVERS and WORLD.search(line.split("//")[0]):
                            print(f"{at}: a core knows nothing of the world: {line.strip()}")
                            wrong += 1
    print(f"{checked} files")
    return 1 if wrong or not checked else 0


if __name__ == "__main__":
    sys.exit(main())
