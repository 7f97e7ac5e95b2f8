"""A takeover gives the same container, also where `docker inspect` does not show what was asked for."""

import re
import shutil
from pathlib import Path

import versions
from cases import case
from homelab import GATE, Homelab, running, service, site, starts
from polling import wait_for

HOME = {"agents": False, "witness": True, "needs": (versions.compose,), "seconds": 500}
MACS = ("02:11:22:33:44:55", "02:11:22:33:44:66")
SOCKET = "/var/run/docker.sock:/var/run/docker.sock"
INLINE = {"configs": {"login": {"content": "required"}}, "secrets": {"key": {"environment": "KEY"}}}


def macs(host, name):
    return set(host.docker("exec", name, "sh", "-c", "cat /sys/class/net/eth*/address").split())


def injected(host, name):
    return host.docker("exec", name, "cat", "/etc/app/login.yml", "/run/secrets/key")


def with_secrets(name):
    return service(container_name=name, configs=[{"source": "login", "target": "/etc/app/login.yml"}], secrets=["key"])


@case(**HOME)
def containers_keep_what_an_inspection_does_not_show(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.release("tool:1", 1, None, 'ENTRYPOINT ["/lab/exit", "3"]')
    home.up("odd", {
        "cleared": service(container_name="cleared", image="tool:1", entrypoint=[""]),
        "exporter": service(container_name="exporter", uts="host"),
        "licensed": service(container_name="licensed", networks={"default": {"mac_address": MACS[0]}, "back": {"mac_address": MACS[1]}}),
        "tool": service(container_name="tool", volumes=[SOCKET]),
        "broker": service(container_name="broker"),
    }, networks={"back": {}})
    home.compose("odd", "stop licensed")
    for project in ("vault", "managed"):
        home.write(f"{project}/.env", "KEY=first")
        home.up(project, {"app": with_secrets(project), "idle": with_secrets(f"{project}-idle")}, **INLINE)
        home.compose(project, "stop idle")
    # As for a stack of Portainer, whose files only that container sees.
    home.file(nas, "managed/compose.yaml").unlink()
    nas.docker("network", "create", "--subnet=172.27.5.0/24", "front")
    front = {"networks": {"front": {"external": True}}}
    home.up("proxy", {"app": site(8001, container_name="proxy", networks={"front": {"ipv4_address": "172.27.5.2"}})}, **front)
    home.up("apps", {f"app{number}": service(networks=["front"]) for number in range(4)}, **front)
    home.up("hooked", {"app": service(container_name="hooked", post_start=[{"command": "touch /prepared"}])})
    host_name = nas.docker("exec", "broker", "hostname")
    said = home.protect()
    assert "whose host name changes in a move: tool." in said and "which kith does not run: hooked." in said, said

    def rotate(host, key):
        home.write("vault/.env", f"KEY={key}", host)
        home.compose("vault", "stop app", host)
        home.compose("vault", "up -d app", host)
        assert injected(host, "vault") == f"required{key}"

    rotate(nas, "second")
    before, ran = starts(nas), running(nas)
    home.run(nas, f"kith move --all {nuc.name}")
    assert running(nuc) == ran
    home.wait_page(8001, "proxy ok")
    assert starts(nuc)["proxy"][1] < min(starts(nuc)[f"apps-app{number}-1"][1] for number in range(4))
    assert nuc.docker("exec", "broker", "hostname") == host_name
    assert nuc.docker("inspect", "-f", "{{.Name}}", nuc.docker("exec", "tool", "hostname").strip()).strip() == "/tool"
    nuc.docker("start", "licensed", "vault-idle", "managed-idle")
    assert macs(nuc, "licensed") == set(MACS)
    assert injected(nuc, "vault") == "requiredsecond"
    for name in ("vault-idle", "managed", "managed-idle"):
        assert injected(nuc, name) == "requiredfirst", name
    assert "prepared" not in nuc.docker("exec", "hooked", "ls", "/")
    home.run(nuc, "cd hooked; docker compose stop && docker compose up -d")
    assert "prepared" in nuc.docker("exec", "hooked", "ls", "/")

    rotate(nuc, "third")
    home.wait_protected(nuc)
    home.run(nuc, f"kith move --all {nas.name}")
    assert starts(nas)["vault"][0] == before["vault"][0], "the host has not got its own container back"
    assert injected(nas, "vault") == "requiredthird"


@case(**HOME, engine="20.10", client="20.10")
def an_old_engine_keeps_a_chosen_mac_address(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    nas.docker("run", "-d", "--name=licensed", "--restart=always", f"--mac-address={MACS[0]}", "lab:1")
    assert macs(nas, "licensed") == {MACS[0]}
    home.protect()
    home.run(nas, f"kith move --all {nuc.name}")
    assert macs(nuc, "licensed") == {MACS[0]}


@case(**HOME)
def a_container_that_was_stopped_on_the_standby_stays_stopped_without_kith(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("shop", {"app": site(8001), "old": service(container_name="old"),
                     "caller": service(container_name="caller", environment={"SHOP": f"http://{nas.address}:8001"})})
    said = home.protect()
    assert f"caller ({nas.address} in SHOP)" in said, said
    advised = re.search(r"To reach a protected container, use ([\d.]+)\.", said)[1]
    home.wait_protected(nas)
    home.cut_power(nas)
    wait_for(lambda: len(running(nuc)) == 3, 120, "the standby takes over")
    wait_for(lambda: "shop ok" in nuc.docker("exec", "caller", "timeout", "2", "wget", "-qO-", f"http://{advised}:8001"), 30,
             "the address that the plan advises answers a container")
    nuc.docker("stop", "old")
    home.boot(nas)
    home.wait_protected(nuc)
    home.run(nuc, f"kith move --all {nas.name}")
    home.run(nas, "kith eject --all --yes")
    wait_for(lambda: not nas.path(GATE).exists(), 60, "the gate is gone")
    nas.stop_docker()
    nas.start_docker()
    assert running(nas) == {"shop-app-1", "caller"} and "old" in starts(nas)


@case(**HOME | {"needs": (versions.compose, versions.buildx)}, engine="28-containerd")
def a_project_stays_protected_through_builds_in_the_containerd_store(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    plugins = Path(nas.dir, "home/.docker/cli-plugins")
    (plugins / "docker-buildx").symlink_to(versions.buildx())

    def build(project, version):
        home.write(f"{project}/Dockerfile",
                   f'FROM scratch\nCOPY busybox /\nENV VERSION={project}{version}\nCMD ["/busybox", "sleep", "1000000"]\n')
        shutil.copy(shutil.which("busybox"), home.file(nas, f"{project}/busybox"))
        home.run(nas, f"docker buildx build -q -t {project}:1 {project}")

    def has_lost_its_image(project):
        return nas.docker("image", "inspect", nas.engine.get(f"/containers/{project}/json")["Image"], check=False).returncode != 0

    projects = ("early", "late", "pending")
    for project in projects:
        build(project, 1)
        home.up(project, {"app": {"image": f"{project}:1", "container_name": project, "restart": "unless-stopped"}})
    build("early", 1)
    assert has_lost_its_image("early")
    assert "3 projects are protected" in home.protect()
    for _ in range(2):
        build("late", 1)
        home.compose("late", "up -d")
    # Its container goes on with the old version until the next `compose up`.
    build("pending", 2)
    assert has_lost_its_image("late") and has_lost_its_image("pending")
    assert "3 projects are protected" in home.protect("--stay")
    home.wait_protected(nas, *projects)
    home.cut_power(nas)
    wait_for(lambda: running(nuc) == set(projects), 120, "the standby runs all projects")
    for project in projects:
        assert f"VERSION={project}1" in nuc.docker("exec", project, "/busybox", "env")
