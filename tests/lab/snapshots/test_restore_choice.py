"""Which snapshot a restore takes, and which image it runs on that data."""

import outside
import versions
from cases import case
from homelab import Homelab, service
from lab import image_tar, wait_for
from lan import container, deploy
from outside import RestServer
from registry import AT, Registry
from snapshot_commands import NEVER, listed, snapshot

RESTIC = {"patient": True, "images": ("restic",), "needs": (outside.programs, versions.compose), "seconds": 600}
CHECKED = {"healthcheck": {"test": ["CMD", "sh", "-c", "! test -e /data/broken"], "interval": "1s", "retries": 1}}
STARTING = {"healthcheck": CHECKED["healthcheck"] | {"start_period": "10m", "start_interval": "1s"}}
CRASHES = ["sh", "-c", "[ $$VERSION = 2 ] && exit 1; exec /lab/term"]
DAMAGES = ["sh", "-c", "[ $$VERSION = 2 ] && touch /data/broken; exec /lab/term"]


@case(hosts=1, agents=False, **RESTIC)
def a_restore_runs_the_image_that_a_restart_has_pulled(lab):
    host, image = lab[0], f"{AT}/app:latest"
    Registry(lab, public=True)
    server = RestServer(lab)
    lab.start_agents(timeout=90)

    def release(version):
        host.import_image(image_tar(), image, (f"ENV VERSION={version}",))
        wait_for(lambda: host.docker("push", image), 60, "the push", every=0.5)
        host.docker("rmi", image)

    def version():
        return host.docker("exec", container(host, "shop_app"), "sh", "-c", "echo $VERSION").strip()

    release(1)
    app = {"image": image, "pull_policy": "always", "command": ["/lab/term"], "volumes": ["db:/data"]}
    deploy(host, "shop", {"app": app}, volumes={"db": {}})
    snapshot(host, "setup", "--env-file", server.env_file(), *NEVER)
    release(2)
    host.docker("kill", container(host, "shop_app"))
    wait_for(lambda: version() == "2", 90, "a restart pulls version 2", every=1)
    # No container is left to ask.
    host.cli("stop", "-p", "shop", timeout=60)
    snapshot(host, "create", "shop")
    release(3)
    assert "no longer pulls" in snapshot(host, "restore", "shop", "--yes")
    host.cli("start", "-p", "shop", timeout=90)
    assert version() == "2"


@case(hosts=1, **RESTIC)
def a_restore_passes_over_the_snapshot_of_a_failing_service(lab):
    host, server = lab[0], RestServer(lab)
    deploy(host, "shop", {"app": {"image": lab.image, "volumes": ["db:/data"]} | CHECKED}, volumes={"db": {}})
    snapshot(host, "setup", "--env-file", server.env_file(), *NEVER)
    host.docker("exec", container(host, "shop_app"), "touch", "/data/order")
    assert "failing" not in snapshot(host, "create", "shop")
    host.docker("exec", container(host, "shop_app"), "touch", "/data/broken")
    wait_for(lambda: "fails its health check" in host.cli("status", check=False).stdout, 60, "it fails", every=0.5)
    assert "shop was failing" in snapshot(host, "create", "shop")
    healthy, failing = listed(host, "shop")
    assert (healthy["failing"], failing["failing"]) == ([], ["shop"])

    host.docker("run", "-d", "--name", "shell", "-v", "shop_db:/db", lab.image)
    assert "`docker stop shell`" in snapshot(host, "restore", "shop", "--dry-run", status=1)
    host.docker("rm", "-f", "shell")
    said = snapshot(host, "restore", "shop", "--yes")
    assert f"last healthy snapshot {healthy['id']}" in said and f"name {failing['id']}" in said, said
    assert host.docker("exec", container(host, "shop_app"), "ls", "/data").split() == ["order"]


@case(hosts=1, **RESTIC)
def a_snapshot_is_healthy_only_if_the_version_that_served_last_was(lab):
    host, server = lab[0], RestServer(lab)
    for version in (1, 2):
        host.import_image(image_tar(), f"app:{version}", (f"ENV VERSION={version}",))
    apps = {"starting": {"command": DAMAGES} | STARTING, "crashed": {"command": CRASHES, "restart": "always"}, "rests": CHECKED,
            "serves": {"command": CRASHES, "healthcheck": {"test": ["CMD", "true"], "interval": "2s"},
                       "deploy": {"update_config": {"order": "start-first"}}}}
    for name, app in apps.items():
        deploy(host, name, {"app": {"image": "app:1", "command": ["/lab/term"], "volumes": ["db:/data"]} | app}, volumes={"db": {}})
    snapshot(host, "setup", "--env-file", server.env_file(), *NEVER)
    snapshot(host, "create", "crashed")
    for name in ("starting", "crashed", "serves"):
        host.kith_docker("service", "update", "-d", "--no-resolve-image", "--image", "app:2", f"{name}_app")
    for words in ("starting_app.1 is starting on h1: its health check", "crashed_app.1 keeps failing", "serves_app.1 keeps failing"):
        wait_for(lambda: words in host.cli("status", check=False).stdout, 90, words, every=1)
    for name in ("crashed", "rests"):
        host.cli("stop", "-p", name, timeout=60)

    assert {name for name in apps if "was failing" in snapshot(host, "create", name)} == {"starting", "crashed"}
    assert "app:1 (" in snapshot(host, "restore", "serves", "--dry-run")
    host.stop_agent()
    host.start_agent(timeout=60)
    assert "was failing" in wait_for(lambda: snapshot(host, "create", "crashed"), 60, "the agent has reached Docker", every=1)
    assert f"last healthy snapshot {listed(host, 'crashed')[0]['id']}" in snapshot(host, "restore", "crashed", "--dry-run")


@case(hosts=1, **RESTIC)
def a_scheduled_snapshot_waits_for_the_first_health_check(lab):
    host, server = lab[0], RestServer(lab)
    deploy(host, "shop", {"app": {"image": lab.image, "volumes": ["db:/data"]} | STARTING}, volumes={"db": {}})
    deploy(host, "wiki", {"app": {"image": lab.image}})
    host.docker("run", "--rm", "-v", "shop_db:/data", lab.image, "touch", "/data/broken")
    host.kith_docker("service", "update", "-d", "--no-resolve-image", "--force", "shop_app")
    wait_for(lambda: "has not passed yet" in host.cli("status", check=False).stdout, 60, "it starts", every=0.5)
    snapshot(host, "setup", "--env-file", server.env_file(), "--at", "* * * * *")
    wait_for(lambda: listed(host, "wiki"), 150, "another project has its turn", every=3)
    assert not listed(host, "shop")
    host.docker("exec", container(host, "shop_app"), "rm", "/data/broken")
    assert wait_for(lambda: listed(host, "shop"), 90, "its snapshot", every=3)[0]["failing"] == []


@case(hosts=2, agents=False, **RESTIC)
def a_protected_hosts_project_is_failing_in_its_start_period_and_after_a_crash_or_its_stop(lab):
    home, server = Homelab(lab), RestServer(lab)
    nas = home.primary
    loop = {"command": ["sh", "-c", "until [ -e /data/broken ]; do sleep 0.3; done; exit 1"]}
    apps = {"starting": STARTING, "looped": loop | {"restart": "always"}, "crashed": loop | {"restart": "no"}, "rests": CHECKED}
    for name, app in apps.items():
        home.up(name, {"app": service(volumes=["./data:/data"]) | app})
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly")
    home.compose("starting", "stop")
    for name in ("starting", "looped", "crashed"):
        home.write(f"{name}/data/broken", "by an update")
    home.compose("starting", "start")
    wait_for(lambda: "keeps restarting" in nas.cli("status", check=False).stdout, 60, "it fails", every=0.5)
    home.compose("looped", "down")
    home.compose("rests", "stop")
    wait_for(lambda: "keeps restarting" not in nas.cli("status", check=False).stdout, 60, "it is down", every=0.5)
    home.run(nas, "kith snapshot create rests")
    assert listed(nas, "rests")[-1]["failing"] == ["crashed", "looped", "starting"]


@case(hosts=2, agents=False, **RESTIC)
def a_project_of_a_protected_host_goes_back_to_its_own_healthy_snapshot_and_its_image(lab):
    home, server = Homelab(lab), RestServer(lab)
    nas = home.primary
    home.release("shop:latest", 1)
    home.up("shop", {"app": service(image="shop", volumes=["./data:/data"]) | CHECKED})
    home.up("wiki", {"app": service(volumes=["./data:/data"])})
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly")
    home.release("shop:latest", 2)
    home.compose("shop", "up -d --wait")
    home.release("shop:latest", 3)  # as after a pull: no container has it yet
    home.run(nas, "kith snapshot create shop")
    home.compose("shop", "up -d")
    home.write("shop/data/broken", "by version 3")
    wait_for(lambda: "is unhealthy" in nas.cli("status", check=False).stdout, 60, "it fails", every=0.5)
    assert "shop was failing" in home.run(nas, "kith snapshot create shop 2>&1")
    healthy, failing = (one["id"] for one in listed(nas, "shop"))

    assert f"snapshot {failing} of" in home.run(nas, "kith snapshot restore wiki --dry-run")
    assert f"snapshot {healthy} of" in home.run(nas, "kith snapshot restore shop --yes")
    assert nas.docker("exec", "shop-app-1", "sh", "-c", "echo $VERSION; test -e /data/broken || echo whole").split() == ["2", "whole"]
