"""Twelve protected projects: status and doctor fit on a screen, and each command finds the project that is meant."""

import json

import suggestions
from cases import case, down
from folders import own_folders, put
from lab import wait_for
from majority import boot

NAMES = ("blog", "books", "chat", "files", "git", "mail", "music", "notes", "photos", "recipes", "vault", "wiki")
SCREEN = 25


def rows(said):
    return {line.split()[0]: line for line in said.splitlines() if line.startswith("  ") and line.split()[0] in NAMES}


def wait_all(host, protection, primary):
    def reached():
        states = {one["name"]: (one["protection"], one["primary"]) for one in host.kith.get("/kith/v1/projects")}
        assert states == dict.fromkeys(NAMES, (protection, primary)), states
        return True

    wait_for(reached, 180, f"all are {protection} on {primary}", every=1)


def screen(host, command, status):
    """A service passes through other states after its project has settled."""
    def fits():
        done = host.cli(command, check=False, timeout=90)
        assert done.returncode == status and len(done.stdout.splitlines()) <= SCREEN and set(rows(done.stdout)) == set(NAMES), done.stdout
        return done.stdout

    said = wait_for(fits, 90, f"{command} fits on a screen", every=2)
    print(f"{host.name}# kith {command}\n{said}")
    return said


def check_names(host, root):
    def running(project):
        return host.engine.running(f"{project}_app")

    assert running("blog")
    suggestions.run(host, "kith diff -p blog", f"{root}/blog")
    suggestions.run(host, "kith logs blog; kith stop blog")
    assert not running("blog") and running("wiki")
    refused = suggestions.attempt(host, "kith start blog", f"{root}/wiki")
    assert refused.status == 1, refused
    suggestions.follow(host, refused.output, "kith start", f"{root}/wiki")
    assert suggestions.follow(host, suggestions.attempt(host, "kith exec blog echo 'a b'").output, "kith exec") == "a b\n"
    assert "wiki is on h1" in suggestions.run(host, "kith move --stack h1", f"{root}/wiki")


@case(hosts=3, agents=False, patient=True, seconds=900)
def one_dead_host_is_one_message(lab):
    home, standby, witness = lab
    root = own_folders(lab)
    lab.start_agents([home, standby], timeout=60)
    witness.stop_docker()
    witness.start_agent(engine={"docker": "none"})
    wait_for(lambda: len(home.nodes()) == 3, 60, "the hosts have met")
    for name in NAMES:
        app = {"image": lab.image, "restart": "always", "init": True, "volumes": ["./data:/data"]}
        put(home, f"{root}/{name}/compose.yaml", json.dumps({"services": {"app": app}}))
        suggestions.run(home, "kith protect --yes", f"{root}/{name}", limit=200)
    check_names(home, root)
    wait_all(standby, "protected", "h1")
    assert "WARNING" not in screen(standby, "status", 0)
    print(standby.cli("doctor", timeout=90))

    home.power_off()
    wait_for(lambda: down(standby, "h1"), 90, "h1 is down")
    wait_all(standby, "at_risk", "h2")
    status, doctor = screen(standby, "status", 0), screen(standby, "doctor", 1)
    assert status.startswith("WARNING: h1 is down. This affects 12 projects") and status.count("WARNING") == 1
    assert doctor.startswith("FAULT  host     h1 is down") and doctor.count("FAULT") == 1 and "`kith node rm h1`" in doctor
    assert not any(word in status + doctor for word in ("app.1", "slot", "voter"))
    for command in ("status", "doctor"):
        said = standby.cli(command, "--verbose", check=False, timeout=90).stdout
        assert all(f"data of {name}_app.1" in said for name in NAMES), said

    # On a host that boots alone, each project needs a command of its own.
    lab.cut_power(standby, witness)
    boot(home)

    def advised(command):
        said = home.cli(command, check=False, timeout=90).stdout
        assert all(f"--alone -p {name}`" in rows(said)[name] for name in NAMES) and said.count("--alone") == len(NAMES), said
        return said

    for command in ("status", "doctor"):
        print(wait_for(lambda: advised(command), 90, f"each row of {command} has its command", every=2))
