"""The tests of `runner.py --quick` and `--other-engines`. Each entry is a part of a name, as on the runner's command line."""

WEB_STACK = "applications: a web stack serves"

# A few tests of each area. CI runs these, so none may depend on a fast machine.
QUICK = (
    # cluster
    "admission: plain commands",
    "backup: a backup brings a cluster back",
    "failover: a service on an overlay",
    "keys: the key is rotated",
    "lab: a host has no way out",
    "partition: each host alone",
    # services
    WEB_STACK,
    "compose: a project keeps its names",
    "data: secrets and configs reach the containers",
    "update: a bad update goes back by itself",
    "update: work moves when somebody asks for it",
    # network
    "dns: a restart of the agent denies nothing",
    "encryption: a banned host",
    "isolation: a port takes neither",
    "ports: a published port leads",
    # storage
    "copies: both histories",
    "majority: two hosts and a witness",
    "moves: a move takes volumes",
    "takeover: a power cut of the primary",
    # conversion
    "adopt: a compose project keeps",
    "operations: an adoption and an ejection end without",
    "verdict: the dry run",
    # protected_host
    "commits: a reply waits",
    "home: a project that was left",
    "in_place: a host is protected",
    # snapshots
    "restore: one command undoes",
    "snapshots: data on two hosts",
    # operating
    "alerts: bad input",
    "getting_started: the commands of the page",
    "operating: status doctor and explain",
    # upgrades
    "upgrade: the sample files",
)

# Besides those, these tests get Docker's seccomp profile and IPv6 rules. So does each that names an engine, or has only IPv6.
WITH_DOCKERS_DEFAULTS = (
    "comparison: ",
    "compose: ",
    "connections: ",
    "getting_started: ",
    "isolation: ",
    "options: ",
    "published: ",
    "recipes: ",
    "rehearsal: ",
    "same_container: ",
    "senders: ",
    "translation: ",
)

# What differs between engines: attaching networks, volumes, the daemon's shutdown and the image store. About five minutes in all.
ON_EVERY_ENGINE = (
    WEB_STACK,
    "docker_restart: docker restarts and its work is back",
    "in_place: a host is protected",
    "lab: a host runs the chosen versions",
    "logs: logs are rotated",
    "moves: a move takes volumes",
    "overlay: the network goes on without its agent",
    "pull: images come from the registry",
    "volumes: data survives a crash",
)
OTHER_ENGINES = {
    "20.10": (*ON_EVERY_ENGINE, "addresses: a fixed address", "addresses: macvlan", "names: a container that is connected",
              "names: host names", "names: other names", "names: port 53", "published: replies leave", "protect: it finishes after a kill",
              "restore: one command undoes"),
    "26": ON_EVERY_ENGINE,
    "28-containerd": (*ON_EVERY_ENGINE, "pull: an image that no registry gives", "images: only unneeded images",
                      "images: a project that moves in", "clients: the stock client shows what happens",
                      "eject: a protected", "restore: one command undoes", "restore: a new cluster"),
}
