"""Health checks of new tasks, and the order in which tasks start."""

from cases import case
from lab import image_tar, wait_for
from lan import container, deploy


def health(host, service):
    return [task["health"] for task in host.kith.get(f"/kith/v1/tasks?service={service}") if task["desired"] == "running"]


def docker_health(host, name):
    return host.engine.get(f"/containers/{name}/json")["State"]["Health"]


@case(hosts=1, patient=True, seconds=180)
def checks_run_early_and_a_boot_waits_for_a_slow_database(lab):
    host = lab["h1"]
    # Docker never runs this check during the test. It passes on its third run, with only one retry.
    third_run = "echo >> /runs; test $(wc -l < /runs) -ge 3"
    host.import_image(image_tar(), "checked:1", changes=['CMD ["/lab/term"]', f"HEALTHCHECK --interval=1h --retries=1 CMD {third_run}"])
    deploy(host, "s", {
        "db": {"volumes": ["data:/data"], "healthcheck": {"test": "test ! -e /data/recovering", "interval": "1s", "retries": 1}},
        "app": {"image": "checked:1", "depends_on": {"db": {"condition": "service_healthy"}}}}, volumes={"data": {}})
    app = container(host, "s_app")
    assert (docker_health(host, app)["Status"], docker_health(host, app)["FailingStreak"]) == ("starting", 0)
    host.kill_agent()
    host.start_agent()
    wait_for(lambda: health(host, "s_app") == ["healthy"], 30, "the adopted task is checked again")
    assert container(host, "s_app") == app

    host.kill_agent()
    host.docker("exec", container(host, "s_db"), "touch", "/data/recovering")
    host.power_off()
    host.power_on()
    host.start_agent()
    db = container(host, "s_db")
    wait_for(lambda: docker_health(host, db)["FailingStreak"] >= 4, 30, "the database outlives its retries")
    assert not host.engine.running("s_app")
    status = host.cli("status", check=False).stdout
    assert "fails its health check" in status and "waiting for s_db" in status, status
    host.docker("exec", db, "rm", "/data/recovering")
    wait_for(lambda: health(host, "s_app") == ["healthy"], 30, "the application follows")
    assert container(host, "s_db") == db
