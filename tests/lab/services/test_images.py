"""One image per service version: pinned at a deploy, fetched before a failover, and removed when no spec needs it."""

import os
import shutil
import time

import versions
from app_versions import APP, build, deploy, push, running, stack_file, wait_version
from cases import case, containers, wait_known
from copies import slow_link
from lab import wait_for
from registry import AT, Registry, big_image
from service_data import fill, reads


def tags(host):
    """The tags of the application's images, without the key in those that kith fetched."""
    names = [tag for image in host.engine.get("/images/json") for tag in image["RepoTags"] or () if tag.startswith(f"{AT}/app:")]
    return sorted(name.rsplit(":", 1)[1][:-17] if "-kith-" in name else name.rsplit(":", 1)[1] for name in names)


@case(hosts=2, seconds=180)
def a_failover_runs_the_deployed_image_and_a_later_deploy_picks_up_a_moved_tag(lab):
    h1, h2 = lab
    registry = Registry(lab)
    push(h2, "old")
    push(h1, "one")
    h1.docker("rmi", APP)
    path = stack_file(lab)
    h1.kith_docker("node", "update", "--availability", "drain", "h2")
    deploy(h1, path, "--with-registry-auth")
    h1.kith_docker("stack", "deploy", "-d", "--with-registry-auth", "-c", path, "stock")
    for service in "own_app", "stock_app":
        wait_version([h1], service, "one")
    before = containers(lab, "own_app")
    assert "Updating" not in deploy(h1, path)

    push(h1, "two")
    h1.docker("rmi", APP)
    h1.kith_docker("service", "update", "-d", "--label-add", "tier=web", "own_app")
    h1.kith_docker("node", "update", "--availability", "active", "h2")
    wait_for(lambda: tags(h2) == ["latest", "latest-kith"], 30, "h2 has the image beside its own")
    assert containers(lab, "own_app").keys() == before.keys() or running([h2], "own_app") == ["one"]  # or it was rebalanced
    pulls = registry.count(h2, "GET /v2/app/manifests")
    h1.power_off()
    for service in "own_app", "stock_app":
        wait_version([h2], service, "one")
    assert registry.count(h2, "GET /v2/app/manifests") == pulls

    assert f"image {APP}: " in deploy(h2, path, "--dry-run")
    deploy(h2, path)
    wait_version([h2], "own_app", "two")
    h2.kith_docker("service", "rollback", "-d", "own_app")
    wait_version([h2], "own_app", "one")
    assert h2.docker("run", "--rm", APP, "cat", "/version") == "old"


@case(hosts=2)
def a_project_that_moves_in_keeps_its_image_until_the_user_pulls(lab):
    h1, h2 = lab
    Registry(lab)
    push(h1, "16")
    push(h2, "17")
    path = stack_file(lab, deploy={"mode": "global"})
    deploy(h1, path)  # without credentials, so h2 gets it from h1
    wait_version(lab, "own_app", "16", 2)
    before = containers(lab, "own_app")
    assert f"docker pull {APP}" in deploy(h2, path, "--with-registry-auth")
    assert containers(lab, "own_app") == before
    h1.docker("pull", APP)
    deploy(h1, path)
    wait_version(lab, "own_app", "17", 2)


@case(hosts=2, agents=False, needs=(lambda: versions.engine("28-containerd"),), seconds=180)
def a_build_reaches_every_replica_and_survives_its_host(lab):
    h1, h2 = lab
    h2.stop_docker()
    shutil.rmtree(os.path.join(h2.dir, "docker"))
    h2.daemon = versions.engine("28-containerd")  # its image IDs differ
    h2.start_docker()
    lab.start_agents()
    build(h1, "old")
    h1.kith_docker("service", "create", "-d", "--name", "app", "--mode", "global", "--update-monitor", "1s", APP)
    wait_version(lab, "app", "old", 2)
    build(h2, "new")
    h2.kith_docker("service", "update", "-d", "--force", "app")
    wait_version(lab, "app", "new", 2)
    assert h1.stop_agent() == 0
    h1.start_agent()
    wait_for(lambda: [one["Spec"]["ContainerSpec"]["Image"] for one in h1.tasks("app") if one["Status"]["State"] == "running"] == [APP] * 2,
             20, "an adopted task shows the spec's image")

    only = f"{AT}/app:only"
    build(h1, "only", only)
    h1.kith_docker("service", "create", "-d", "--name", "pinned", "--constraint", "node.hostname==h1", only)
    wait_for(lambda: "only-kith" in tags(h2), 30, "h2 keeps a copy")
    h2.docker("image", "prune", "-af")
    wait_for(lambda: "only-kith" in tags(h2), 30, "h2 fetches it again")
    h1.power_off()
    h2.kith_docker("service", "update", "-d", "--constraint-rm", "node.hostname==h1", "pinned")
    wait_version([h2], "pinned", "only")


@case(hosts=2, seconds=180)
def only_unneeded_images_that_kith_fetched_are_removed(lab):
    h1, h2 = lab
    Registry(lab)

    def update(version, make=build):
        make(h1, version, f"{AT}/app:{version}")
        h1.kith_docker("service", "update", "-d", "--with-registry-auth", "--image", f"{AT}/app:{version}", "app")
        wait_version([h2], "app", version)
        wait_for(lambda: h1.kith.get("/services/app")["UpdateStatus"]["State"] == "completed", 30, "the update completes")

    build(h1, "1", f"{AT}/app:1")
    h1.kith_docker("service", "create", "-d", "--name", "app", "--constraint", "node.hostname==h2", "--update-monitor", "1s", f"{AT}/app:1")
    wait_version([h2], "app", "1")
    h2.docker("create", "--name", "users", h2.engine.containers("app")[0]["ImageID"])
    update("2")
    h2.docker("tag", h2.engine.containers("app")[0]["ImageID"], f"{AT}/app:mine")
    update("3", push)
    pulled = h2.engine.containers("app")[0]["ImageID"]
    assert h2.stop_agent() == 0
    h2.start_agent()
    update("4")
    update("5")
    wait_for(lambda: pulled not in h2.docker("images", "-aq", "--no-trunc"), 20, "the image that was pulled before the restart goes")
    assert {"1-kith", "4-kith", "5-kith", "mine"} <= set(tags(h2)), tags(h2)
    assert tags(h1) == list("12345")


@case(hosts=2, disk_mb=2500, patient=True)
def an_image_that_was_just_fetched_survives_a_power_cut(lab):
    first, second = lab
    first.import_image(big_image(100_000), "own:1")
    first.kith_docker("service", "create", "-d", "--name=web", "--constraint=node.hostname==h1", "own:1", "/lab/term")
    wait_for(lambda: "image own:1 is ready" in second.log(), 60, "the other host has fetched the image")
    second.power_off()
    second.power_on()
    tag = second.docker("images", "--format={{.Repository}}:{{.Tag}}", "own").strip()
    assert second.docker("run", "--rm", tag, "wc", "-c", "/data/noise").split()[0] == "100000"


@case(hosts=2, patient=True, seconds=240)
def a_move_stops_the_service_only_once_its_target_has_the_image(lab):
    h1, h2 = lab
    h2.stop_agent()
    h2.start_agent(images={"standby_mb": 0})
    wait_for(lambda: set(h1.nodes().values()) == {"ready"}, 30, "the agent is back")
    h1.import_image(big_image(20_000_000), APP)
    fill(h1, "site")
    h1.kith_docker("service", "create", "-d", "--name", "app", "--mount", "source=site,target=/data", APP)
    assert reads(lab, "app") == ("h1", "years")
    wait_known(lab, "app", 30)
    assert tags(h2) == []
    slow_link(h2, 15)
    h1.cli("move", "app.1", "h2", timeout=120)
    assert reads(lab, "app") == ("h2", "years")

    def first(host, kind, action):
        return int(host.docker("events", "--since=1", f"--until={time.time()}", f"--filter=type={kind}", f"--filter=event={action}",
                               "--format={{.TimeNano}}").split()[0])

    assert first(h2, "image", "tag") < first(h1, "container", "kill")


@case(hosts=2, disk_mb=800, patient=True, seconds=240)
def a_move_does_not_wait_for_a_target_that_has_no_room_to_fetch_ahead(lab):
    h1, h2 = lab
    build(h1, "one")
    fill(h1, "site")
    h1.kith_docker("service", "create", "-d", "--name", "app", "--mount", "source=site,target=/data", APP)
    assert reads(lab, "app") == ("h1", "years")
    wait_known(lab, "app", 30)
    wait_for(lambda: "Make room for twice that" in h2.log(), 30, "the fetch for a failover has failed")
    h1.cli("move", "app.1", "h2", timeout=60)
    assert reads(lab, "app") == ("h2", "years")
