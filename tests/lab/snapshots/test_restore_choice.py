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
    home.compose("shop", "up -d")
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
