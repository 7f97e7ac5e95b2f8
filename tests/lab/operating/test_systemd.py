"""config/kith.service under real systemd."""

from bare_host import shut_down
from cases import case, containers, create
from lab import wait_for
from traffic import ask_once


@case(hosts=2, systemd=("h1",), seconds=180)
def the_unit_serves_a_task_through_a_restart_a_crash_and_a_reboot(lab):
    host, other = lab
    host.kith_docker("network", "create", "-d", "overlay", "app")
    host.kith_docker("secret", "create", "word", "-", text="sesame")
    create(host, "web", 1, "/lab/web",
           options=("--network", "app", "--secret", "word", "-p", "8080:80", "--constraint", f"node.hostname=={host.name}"))

    def serves():
        container, = containers(lab, "web")
        known = [task["Status"]["ContainerStatus"]["ContainerID"] for task in host.tasks("web") if task["Status"]["State"] == "running"]
        assert known == [container]
        assert ask_once(other, other.address, 8080, patience=1) == container[:12]
        return host.docker("exec", container, "cat", "/run/secrets/word") == "sesame"

    wait_for(serves, 30, "the task has its secret and answers through the other host", every=0.3)
    before = containers(lab, "web")
    status = host.path(f"/proc/{host.unit_property('MainPID')}/status").read_text()
    assert "NoNewPrivs:\t1" in status and "Seccomp:\t2" in status, "the unit's sandbox is in force"
    wait_for(lambda: int(host.unit_property("NFileDescriptorStore")) > 0, 10, "systemd holds the agent's sockets")

    host.systemctl("restart", "kith")
    wait_for(serves, 30, "the task is served after a restart", every=0.3)
    host.kill_agent()
    wait_for(serves, 30, "systemd restarts a killed agent", every=0.3)
    assert host.unit_property("NRestarts") == "1"
    assert containers(lab, "web") == before

    host.power_off()
    host.power_on()
    host.start_agent()
    wait_for(serves, 60, "the task is back after a reboot", every=0.3)
    shut_down(host)
    host.power_on()
    host.start_agent()
    wait_for(serves, 60, "the task is back after an orderly reboot", every=0.3)
    assert host.stop_agent() == 0
    assert host.engine.running("web") == 1, "stopping the unit leaves containers running"


@case(hosts=1)
def a_bridge_that_an_interrupted_removal_left_is_used_again(lab):
    """A shutdown can stop Docker while it deletes a network. It then boots with the bridge, and without the network."""
    host, = lab
    host.kith_docker("network", "create", "-d", "overlay", "--subnet", "10.99.0.0/16", "app")
    create(host, "web", 1, options=("--network", "app"))
    wait_for(lambda: host.engine.running("web"), 30, "it runs")
    network = host.engine.get("/networks/app")
    bridge, gateway = network["Options"]["com.docker.network.bridge.name"], network["IPAM"]["Config"][0]["Gateway"]
    host.kith_docker("service", "scale", "-d", "web=0")
    wait_for(lambda: bridge not in host.run("ip", "link"), 60, "the unused network is gone")
    host.run("sh", "-ec", f"ip link add {bridge} up type bridge; ip addr add {gateway}/16 dev {bridge}")
    host.kith_docker("service", "scale", "-d", "web=1")
    wait_for(lambda: host.engine.running("web"), 30, "it runs on that bridge")
