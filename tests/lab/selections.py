"""The tests of `runner.py --quick` and `--other-engines`. Each entry is a part of a name, as on the runner's command line."""

WEB_STACK = "applications: a web stack serves"

# Every feature once, in about six minutes on two cores. CI runs these, so none may depend on a fast machine.
QUICK = (
    "agent_killed: all agents killed at once",
    "applications: ",
    "backup: a backup brings a cluster back",
    "bad_input: a wrong configuration is refused",
    "bad_input: a corrupt database",
    "bad_input: a wrong cluster key",
    "bad_input: garbage at the socket",
    "clients: run exec logs and build",
    "clients: kiths own commands",
    "clients: a host that leaves hands its work over",
    "clients: the stock client shows what happens",
    "container_killed: a crash loop",
    "data: secrets and configs reach the containers",
    "database: it waits for its host",
    "dns: a restart of the agent denies nothing",
    "docker_restart: docker restarts and its work is back",
    "generic: a gpu",
    "idle: the binary runs in an empty root",
    "ipv6: hosts of ipv6 addresses only",
    "jobs: stacks have jobs",
    "keys: the key is rotated",
    "lab: a host has no way out",
    "lab: the cache",
    "lab: a failed download",
    "lab: the runner rejects",
    "logs: logs of all hosts come whole",
    "logs: a container is reached from every host",
    "majority: two hosts and a witness",
    "overlay: the network goes on without its agent",
    "partition: each host alone",
    "ports: a published port leads",
    "pull: images come from the registry",
    "pull: an image is sent to other hosts",
    "shortcut: what the firewall let begin",
    "stacks: what is depended on comes first",
    "systemd: the unit serves a task",
    "third_parties: compose runs a project",
    "update: a bad update goes back by itself",
    "update: work moves when somebody asks",
    "upgrade: the sample files",
)

# What differs between engines: attaching networks, volumes, the daemon's shutdown and the image store. About five minutes in all.
ON_EVERY_ENGINE = (
    WEB_STACK,
    "applications: redis",
    "docker_restart: docker restarts and its work is back",
    "lab: a host runs the chosen versions",
    "overlay: the network goes on without its agent",
    "pull: images come from the registry",
)
OTHER_ENGINES = {
    "20.10": ON_EVERY_ENGINE,
    "26": ON_EVERY_ENGINE,
    "28-containerd": (*ON_EVERY_ENGINE, "pull: an image that no registry gives", "clients: the stock client shows what happens"),
}
