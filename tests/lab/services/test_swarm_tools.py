"""What Swarm's users and tools rely on. tests/sim/swarm_test.cc has the rules of placement."""

import json
import re
from pathlib import Path

from cases import case, create
from docker_http import Engine
from lab import wait_for
from traffic import ask_once

TOOL = """
services:
  updater:
    image: lab:1
    volumes: [{mount}]
    deploy: {{placement: {{constraints: [node.role == manager]}}}}
"""


def replaced(host, service, command):
    """Runs `command` in the service's container, and waits for the next one."""
    old, = host.engine.containers(service)
    host.docker("exec", old["Id"], "sh", "-c", command)
    wait_for(lambda: [one for one in host.engine.containers(service) if one["Id"] != old["Id"]], 60, "the replacement runs")


@case(hosts=1, patient=True, seconds=240)
def the_logs_show_tasks_that_crashed_or_turned_unhealthy(lab):
    host = lab["h1"]
    program = "until test -e /crash; do cat /words 2>/dev/null; sleep 0.2; done; cat /crash; exit 1"
    host.kith_docker("network", "create", "-d", "overlay", "app")
    host.kith_docker("service", "create", "-d", "--name", "app", "--network", "app", "--stop-grace-period", "1s",
                     "--health-cmd", "test ! -e /words", "--health-interval", "500ms", "--health-retries", "2",
                     lab.image, "sh", "-c", program)
    lab.wait_running("app", 1, 60)
    replaced(host, "app", "echo the crash > /new; mv /new /crash")
    wait_for(lambda: any(task["Status"]["State"] == "running" for task in host.tasks("app")), 30, "the replacement is healthy")
    replaced(host, "app", "echo the sickness > /words")

    def shown():
        logs = host.kith_docker("service", "logs", "app")
        return "the crash" in logs and "the sickness" in logs

    wait_for(shown, 10, "the logs show both")
    running = [one["Id"] for one in host.engine.containers("app")]
    host.stop_agent()
    host.start_agent()
    wait_for(shown, 30, "the next agent shows both")
    assert [one["Id"] for one in host.engine.containers("app")] == running
    host.kith_docker("service", "rm", "app")
    wait_for(lambda: not host.engine.containers("app", running=False), 30, "nothing of it is left")


@case(hosts=1, patient=True, seconds=240)
def the_suggested_mount_gives_a_tool_the_clusters_api(lab):
    host = lab["h1"]
    file = Path(host.dir) / "tools.yaml"

    def deploy(mount):
        file.write_text(TOOL.format(mount=mount))
        done = host.cli("deploy", "-p", "tools", "-f", str(file), timeout=90, check=False)
        assert done.returncode == 0, done
        return done.stdout + done.stderr

    mount = re.search(r"mount (\S+:/var/run/docker.sock) instead", deploy("/var/run/docker.sock:/var/run/docker.sock"))[1]
    assert mount in host.cli("status", check=False).stdout
    assert "swarm manager" not in deploy(mount) + host.cli("status", check=False).stdout
    container, = host.engine.containers("tools_updater")
    pid = host.engine.get(f"/containers/{container['Id']}/json")["State"]["Pid"]
    api = Engine(str(host.path(f"/proc/{pid}/root/var/run/docker.sock")))
    assert api.get(f"/nodes/{api.get('/info')['Swarm']['NodeID']}")["ManagerStatus"]["Leader"]

    # Neither a spec that is posted back with its defaults, nor the next deploy, replaces the task.
    shown = api.get("/services/tools_updater", insertDefaults=1)
    api.call("POST", f"/services/tools_updater/update?version={shown['Version']['Index']}", shown["Spec"])
    deploy(mount)
    wanted = [task for task in host.tasks("tools_updater") if task["DesiredState"] == "running"]
    assert [task["Status"]["ContainerStatus"]["ContainerID"] for task in wanted] == [container["Id"]]


@case(hosts=1, patient=True, seconds=240)
def a_task_gets_its_own_ingress_network_driver_options_and_named_resource(lab):
    host = lab["h1"]
    host.docker_options = ["--node-generic-resource", "gpu=a", "--node-generic-resource", "gpu=b"]
    host.restart_docker()
    host.kith_docker("network", "rm", "ingress")
    host.kith_docker("network", "create", "-d", "overlay", "--ingress", "--subnet", "10.11.0.0/16", "front")
    host.kith_docker("network", "create", "-d", "overlay", "app")
    create(host, "web", 1, "/lab/web", options=("--publish", "8080:80", "--network", "name=app,driver-opt=foo=bar"))
    wait_for(lambda: ask_once(host, host.address, 8080), 60, "the port answers")
    networks = host.engine.get(f"/containers/{host.engine.containers('web')[0]['Id']}/json")["NetworkSettings"]["Networks"]
    assert networks["app"]["DriverOpts"] == {"foo": "bar"} and networks["ingress"]["IPAddress"].startswith("10.11."), networks
    assert "in use by service web" in host.kith_docker("network", "rm", "front", text="y\n", check=False).stderr

    resources = {"Reservations": {"GenericResources": [{"NamedResourceSpec": {"Kind": "gpu", "Value": "b"}}]}}
    host.kith.call("POST", "/services/create", {"Name": "gpu", "Mode": {"Replicated": {"Replicas": 2}},
                                                "TaskTemplate": {"ContainerSpec": {"Image": lab.image}, "Resources": resources}})
    lab.wait_running("gpu", 1, 60)
    assert "DOCKER_RESOURCE_GPU=b" in host.docker("inspect", host.engine.containers("gpu")[0]["Id"])
    assert "insufficient gpu=b" in json.dumps(host.tasks("gpu"))


@case(hosts=2, patient=True, seconds=240)
def explain_shows_the_output_of_a_failing_health_check(lab):
    create(lab["h1"], "app", 1, options=("--no-resolve-image", "--constraint", "node.hostname==h2", "--stop-grace-period", "1s",
                                         "--health-cmd", r"printf 'no \033[2Jdatabase\n'; exit 1", "--health-interval", "500ms"))

    def shown(name):
        said = lab["h1"].cli("explain", name)
        assert "\033" not in said and re.search(r"Its last health check on h2 exited with 1: no .*database\n", said), said
        return True

    wait_for(lambda: shown("app") and shown("app.1"), 60, "explain has the output", every=0.3)


@case(hosts=1, patient=True, seconds=240)
def explain_shows_why_a_task_was_replaced_by_a_healthy_one(lab):
    host, = lab
    create(host, "app", 1, options=("--no-resolve-image", "--health-interval", "500ms", "--health-retries", "2",
                                    "--health-cmd", "if test -e /tmp/sick; then echo pool exhausted; exit 1; fi"))

    def healthy():
        return [one["Id"] for one in host.engine.containers("app") if "(healthy)" in one["Status"]]

    first, = wait_for(healthy, 60, "it is healthy")
    assert "health check on" not in host.cli("explain", "app")
    host.docker("exec", first, "touch", "/tmp/sick")
    words = "replaced an unhealthy task, whose last health check on h1 exited with 1: pool exhausted"
    wait_for(lambda: healthy() not in ([], [first]) and words in host.cli("explain", "app"), 60, "explain has the output", every=0.3)
