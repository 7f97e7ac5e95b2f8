"""The same random commands on a protected host and on a plain one, which is the oracle."""

import json
import os
import random
import time

import unlike
import versions
from cases import case
from homelab import Homelab, inspect_all, service, shapes
from host import CommandFailed
from polling import wait_for

COMMANDS = int(os.environ.get("KITH_TWIN_COMMANDS", 40))
PROJECTS = ("alpha", "beta")


def compose_file(project, number):
    extra = [f"../extra-{project}:/extra"] if number % 3 == 1 else []
    return json.dumps({"services": {
        "app": service(image=f"{project}:latest", environment={"EDIT": str(number)}, volumes=["./data:/data", *extra], depends_on=["db"],
                       stop_grace_period="1s"),
        "db": service(volumes=["rows:/rows"], stop_grace_period="1s"),
    }, "volumes": {"rows": {}}})


def draw_command(project, number):
    compose = "docker compose --progress quiet"
    app = f"{project}-app-1"
    return random.choice([
        f"{compose} up -d", f"{compose} up -d", f"{compose} up -d --force-recreate", f"{compose} stop", f"{compose} stop app",
        f"{compose} start", f"{compose} restart app", f"{compose} down", f"{compose} down -v",
        f"{compose} run --rm -T db touch /rows/run-{number}", f"{compose} exec -T db touch /rows/exec-{number}",
        f"printf %s '{compose_file(project, number)}' > compose.yaml".replace("'exit 0'", "exit") + f"; {compose} up -d",
        f"docker create --name=build lab:1 && docker commit -c 'ENV VERSION={number}' build {project}:latest && docker rm build",
        f"docker kill {app}", f"docker rm -f {app}", f"docker update --restart=always {app}", "docker container prune -f",
        f"echo {number} > data/file-{number}", "rm -f data/file-*",
        f"{compose} stop; mv data data.{number}; mkdir data; echo {number} > data/restored; {compose} up -d",
    ])


def status_of(home, host, project, command):
    try:
        home.run(host, f"cd {project}; {command}")
    except CommandFailed as failure:
        return failure.status
    return 0


def state_of(home, host, project):
    roots = {"folder": home.file(host, project), "rows": host.path(f"{host.docker_root}/volumes/{project}_rows/_data")}
    files = {f"{name}/{path.relative_to(root)}": path.read_bytes()
             for name, root in roots.items() if root.is_dir() for path in root.rglob("*") if path.is_file()}
    return {name: shape for name, shape in shapes(host).items() if project in name}, files


def draw_hosts():
    """By the run's seed, of which it uses up no number."""
    return [] if os.environ.get("KITH_TWIN_EQUAL_HOSTS") else unlike.with_twin(unlike.pair(random.getstate()))


@case(hosts=4, agents=False, needs=(versions.compose,), seconds=900, traits=draw_hosts)
def a_protected_host_behaves_as_a_plain_one(lab):
    print(unlike.describe(lab.traits))
    home = Homelab(lab)
    nas, nuc, plain = home.primary, home.standby, lab[3]
    for host in (nas, plain):
        for project in PROJECTS:
            home.release(f"{project}:latest", 0, host)
            home.up(project, host=host, **json.loads(compose_file(project, 0)))
    home.protect()
    history = {project: [(time.monotonic(), state_of(home, plain, project))] for project in PROJECTS}
    typed = []
    for number in range(1, COMMANDS + 1):
        project = random.choice(PROJECTS)
        typed.append(command := draw_command(project, number))
        ours, theirs = lab.each(lambda host: status_of(home, host, project, command), [nas, plain])
        assert ours == theirs, home.transcript[-2:]
        expected = state_of(home, plain, project)
        wait_for(lambda: state_of(home, nas, project) == expected, 10, f"the hosts are equal after {typed}")
        history[project].append((time.monotonic(), expected))

    if random.random() < 0.5:
        home.wait_protected(nas)
        assert not nas.kith.get("/kith/v1/faults"), (nas.cli("doctor", check=False).stdout, typed)
    asked = time.monotonic()
    copied = asked - wait_for(lambda: nas.kith.get("/kith/v1/hosts")[0]["lag_ms"], 30, "the lag is known") / 1000
    home.cut_power(nas)

    def matches(project):
        """A round may have caught a command half way, so each container and file is as before or after one of them."""
        states = history[project]
        first = max([0, *(index for index, (at, _) in enumerate(states) if at < copied)])
        for kind, found in enumerate(state_of(home, nuc, project)):
            possible = [state[kind] for _, state in states[first:]]
            for name in {*found, *possible[-1]}:
                stages = [one.get(name) for one in possible]
                if kind == 0:  # a container that did not run is created before it is started
                    stages += [new | {"runs": False} for old, new in zip(stages, stages[1:]) if new and not (old and old["runs"])]
                assert found.get(name) in stages, (name, found.get(name), possible[-1].get(name), typed[-6:])
        return True

    def taken_over():
        unit, = nuc.kith.get("/kith/v1/hosts")
        return unit["primary"] == nuc.name and not [one for one in unit["objections"] if one["code"].startswith("service_")]

    wait_for(taken_over, 90, "the standby has taken over")
    wait_for(lambda: all(map(matches, PROJECTS)), 60, "the standby is as the plain host was", every=1)
    for project in PROJECTS:
        home.compose(project, "up -d", nuc)
    assert len(inspect_all(nuc).keys() - {unlike.OWN_CONTAINER}) == 2 * len(PROJECTS)
