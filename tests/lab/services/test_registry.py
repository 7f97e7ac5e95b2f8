"""A registry that is slow, unreachable or private costs no more than it does under Compose."""

from app_versions import APP, build, deploy, push, running, stack_file, wait_version
from cases import case, containers
from lan import on
from registry import AT, Registry, errors

SERVICE = {"restart": "always", "stop_grace_period": "1s", "deploy": {"update_config": {"monitor": "1s"}}}


@case(hosts=1, seconds=180, patient=True)
def an_update_and_a_restart_survive_an_unreachable_registry(lab):
    h1, = lab
    build(h1, "one")
    deploy(h1, stack_file(lab, **SERVICE))
    before = containers([h1], "own_app")

    newer = f"{AT}/app:two"
    path = stack_file(lab, image=newer, pull_policy="always", **SERVICE)
    failed = h1.cli("deploy", "-f", path, "own", timeout=60, check=False)
    assert failed.returncode == 1 and "connection refused" in failed.stdout + failed.stderr, failed
    assert "rejected" in errors(h1, "own_app")
    assert containers([h1], "own_app") == before
    assert "still runs its old version on h1" in h1.cli("status", check=False).stdout

    Registry(lab)
    push(h1, "two", newer)
    h1.docker("rmi", newer)
    deploy(h1, path, "--with-registry-auth")
    assert running([h1], "own_app") == ["two"]

    # A restart follows the tag, and a boot without the registry does not go back to the deployed image.
    push(h1, "three", newer)
    h1.docker("rmi", newer)
    h1.docker("kill", h1.engine.containers("own_app")[0]["Id"])
    wait_version([h1], "own_app", "three")
    h1.power_off()
    h1.power_on()
    h1.start_agent()
    wait_version([h1], "own_app", "three")


@case(hosts=2, seconds=180, patient=True)
def a_private_image_deploys_after_docker_login_and_follows_its_tag(lab):
    h1, h2 = lab
    registry = Registry(lab)
    push(h1, "one")
    h1.docker("rmi", APP)
    deploy(h1, stack_file(lab, **SERVICE | {"deploy": on(h2)}), "--timeout", "30")
    assert running([h2], "own_app") == ["one"]
    assert not registry.asked(h2, "authorized request"), "the password has reached h2"

    push(h1, "two")
    assert "own_app" in h1.kith_docker("service", "scale", "-d", "own_app=1")
    h1.kith_docker("service", "update", "-d", "--label-add", "a=b", "own_app")
    assert "UpdateStatus" not in h1.kith.get("/services/own_app")
    h1.kith_docker("service", "update", "-d", "--with-registry-auth", "own_app")
    h1.kith_docker("service", "update", "-d", "--with-registry-auth", "--image", APP, "own_app")
    wait_version([h2], "own_app", "two")
