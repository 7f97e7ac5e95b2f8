"""The label io.kith.docker-socket=cluster: a read-only Docker socket that shows the containers of every host."""

import concurrent.futures
import json
import os
import subprocess

import images
from cases import case, containers, create, wait_each_once, wait_known
from docker_http import Engine
from lab import image_tar, wait_for
from linux import io_counters
from traffic import Client, ask_once

LABEL = "io.kith.docker-socket=cluster"
PORT = 8000
# A Compose file as it is written for one host, plus the label. The port and traefik.enable come from the image.
STACK = f"""
services:
  proxy:
    image: {images.tag("traefik")}
    command: [--providers.docker.exposedbydefault=false, --providers.providersthrottleduration=100ms, "--entrypoints.web.address=:{PORT}",
              --providers.file.filename=/tls.yaml]
    configs: [{{source: tls, target: /tls.yaml}}]
    user: "1000:1000"
    read_only: true
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    labels: [{LABEL}]
    ports: [{{target: {PORT}, published: {PORT}, mode: host}}]
    deploy: {{placement: {{constraints: [node.hostname == h1]}}}}
  web:
    image: web:1
    labels: ["traefik.http.routers.web.rule=PathPrefix(`/`)"]
    healthcheck: {{test: [CMD, wget, -qO-, "http://127.0.0.1"], interval: 1s, timeout: 10s}}
    deploy: {{replicas: 3, update_config: {{monitor: 1s}}}}
configs:
  tls: {{file: tls.yaml}}
"""


def write_default_certificate(path):
    """Without one, Traefik generates an RSA key before it applies each change. On a busy machine that outlasts a task's notice of 5 s."""
    both = subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=lab",
                           "-keyout", "-"], capture_output=True, text=True, check=True).stdout
    with open(path, "w") as out:
        json.dump({"tls": {"stores": {"default": {"defaultCertificate": {"certFile": both, "keyFile": both}}}}}, out)


def socket_in(host, service, target):
    """The socket as the service's container on this host has it mounted."""
    container, = host.engine.containers(service)
    pid = host.engine.get(f"/containers/{container['Id']}/json")["State"]["Pid"]
    return f"/proc/{host.init.pid}/root/proc/{pid}/root{target}"


def listed(path):
    return {container["Id"] for container in Engine(path).get("/containers/json")}


def keepers(host):
    """The process IDs of this host's `kith socket-keeper`."""
    rows = (line.split() for line in host.run("ps", "-e", "-o", "pid=,args=").splitlines())
    return [row[0] for row in rows if row[1:3] == ["kith", "socket-keeper"]]


@case(hosts=3, seconds=300, needs=(lambda: images.archive("traefik"),))
def traefik_routes_to_tasks_on_every_host(lab):
    first, second, third = lab
    first.add_image("traefik")
    lab.each(lambda host: host.import_image(image_tar(), "web:1", ('CMD ["/lab/web"]', "EXPOSE 80", "LABEL traefik.enable=true")))
    file = os.path.join(lab.dir, "compose.yaml")
    with open(file, "w") as out:
        out.write(STACK)
    write_default_certificate(os.path.join(lab.dir, "tls.yaml"))
    first.cli("deploy", "--timeout", "60", "-f", file, "site", timeout=90)

    def wait_routed(count, hosts):
        def routed():
            tasks = {id[:12] for id in containers(lab, "site_web", hosts)}
            answers = first.run("sh", "-ec", f"busybox wget -qO- http://127.0.0.1:{PORT}; " * 3 * count, timeout=5).split()
            assert len(tasks) == count and set(answers) == tasks, (tasks, answers)
            return True

        wait_for(routed, 60, f"Traefik routes to the {count} tasks and nowhere else")

    wait_routed(3, lab)
    assert [host.engine.running("site_web") for host in lab] == [1, 1, 1]
    proxy, before = containers(lab, "site_proxy"), containers(lab, "site_web")

    with Client(first, "127.0.0.1", PORT, every=0.05) as updating:
        second.kith_docker("service", "update", "-d", "--env-add", "VERSION=2", "site_web")
        wait_for(lambda: second.kith.get("/services/site_web")["UpdateStatus"]["State"] == "completed", 90, "the update ends", every=0.3)
    assert not updating.failures, f"a task leaves the list before it stops: {updating.summary()}: {updating.failures[:5]}"
    assert not before.keys() & containers(lab, "site_web").keys()
    wait_routed(3, lab)

    # A request waits while there is no agent, and the first answer already has the other hosts' tasks.
    path, remote = socket_in(first, "site_proxy", "/var/run/docker.sock"), containers(lab, "site_web", [second, third])
    first.kill_agent()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        answer = pool.submit(Engine(path).raw, "GET", "/containers/json", timeout=40)
        first.start_agent()
    assert remote.keys() <= {container["Id"] for container in json.loads(answer.result()[1])}
    second.kith_docker("service", "scale", "-d", "site_web=4")
    wait_routed(4, lab)

    third.power_off()
    wait_routed(4, [first, second])
    assert containers(lab, "site_proxy", [first, second]) == proxy, "Traefik never restarted"


@case(hosts=2, seconds=180)
def the_stock_client_sees_every_host_and_changes_nothing(lab):
    first, second = lab
    second.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    second.kith_docker("secret", "create", "word", "-", text="PRIVATE")
    create(second, "web", 2, "/lab/web", "80", "PRIVATE",
           options=("--network", "app", "--secret", "word", "-e", "PASSWORD=PRIVATE", "-e", "VIRTUAL_HOST=web.test"))
    create(first, "proxy", 1, options=("--label", LABEL, "--network", "app", "--constraint", "node.hostname==h1"))
    wait_each_once(lab, "web", 2, 30)
    wait_each_once(lab, "proxy", 1, 30)
    wait_known(lab, "web")
    path = socket_in(first, "proxy", "/var/run/docker.sock")
    assert keepers(first) and not keepers(second)

    def docker(*args, check=True):
        return first._client(path, args, 30, check)

    def wait_names(*names):
        wait_for(lambda: sorted(name.split(".")[0] for name in docker("ps", "--format", "{{.Names}}").split()) == sorted(names), 15,
                 f"docker ps shows {names}")

    wait_names("proxy", "web", "web")
    remote, = second.engine.containers("web")
    details = docker("inspect", remote["Id"])
    assert "PRIVATE" not in details and "VIRTUAL_HOST=web.test" in details
    address = json.loads(details)[0]["NetworkSettings"]["Networks"]["app"]["IPAddress"]
    assert ask_once(first, address, 80, inside=next(iter(containers(lab, "proxy")))) == remote["Id"][:12]
    assert {"app", "bridge"} <= set(docker("network", "ls", "--format", "{{.Name}}").split())
    assert docker("info", "--format", "{{.ContainersRunning}} {{.Swarm.LocalNodeState}}") == "3 inactive\n"
    for refused in (("rm", "-f", remote["Id"]), ("exec", remote["Id"], "true"), ("logs", remote["Id"]), ("secret", "ls")):
        done = docker(*refused, check=False)
        assert done.returncode and "read-only cluster socket" in done.stderr, done

    log = os.path.join(lab.dir, "events")
    with open(log, "w") as out:
        first.spawn("docker", "-H", f"unix://{path.removeprefix(f'/proc/{first.init.pid}/root')}", "events", "--since", "1m",
                    "--format", "{{.Actor.Attributes.name}} {{.Action}}", stdout=out, stderr=subprocess.STDOUT, env=first.client_env())

    def wait_event(line):
        def seen():
            with open(log) as events:
                return line in events.read().splitlines()

        wait_for(seen, 20, f"the event `{line}`")

    second.docker("run", "-d", "--name", "unreachable", lab.image)
    second.kith_docker("run", "-d", "--name", "there", "--network", "app", lab.image)
    first.docker("run", "-d", "--name", "here", "--health-cmd", "true", "--health-interval", "1s", lab.image)
    for line in ("there start", "here start", "here health_status: healthy"):
        wait_event(line)
    wait_names("proxy", "web", "web", "here", "there")
    written = io_counters(first.agent.pid)["write_bytes"]
    first.docker("rm", "-f", "here")
    wait_event("here die")
    assert io_counters(first.agent.pid)["write_bytes"] == written, "serving the socket writes nothing"
    second.power_off()
    wait_event("there die")
    wait_event(f"{remote['Names'][0][1:]} die")


@case(hosts=1, systemd=True, seconds=240)
def the_mount_works_through_restarts_crashes_and_a_reboot(lab):
    host, = lab
    create(host, "proxy", 1, options=("--container-label", LABEL, "--mount", "type=bind,src=/var/run/docker.sock,dst=/tmp/docker.sock"))

    def works():
        running = containers(lab, "proxy")
        return listed(socket_in(host, "proxy", "/tmp/docker.sock")) == running.keys() and len(keepers(host)) == 1 and running

    def lose_keeper():
        lost, = keepers(host)
        host.run("kill", "-KILL", lost)
        wait_for(lambda: keepers(host) not in ([], [lost]), 10, "the agent starts another keeper")
        host.kill_agent()

    first = wait_for(works, 30, "the container sees itself", every=0.3)
    disturbances = {"a restart": lambda: host.systemctl("restart", "kith"), "a crash": host.kill_agent,
                    "a stop and a start": lambda: (host.stop_agent(), host.start_agent()), "the loss of the keeper": lose_keeper}
    for name, disturb in disturbances.items():
        disturb()
        assert wait_for(works, 30, f"the mount works after {name}", every=0.3) == first

    host.stop_agent()
    host.run("kill", "-KILL", *keepers(host))
    host.start_agent()
    assert wait_for(works, 60, "a task whose socket was lost is replaced", every=0.3) != first
    wait_for(lambda: not host.kith.get("/kith/v1/status")["warnings"], 10, "no warning remains")

    host.power_off()
    host.power_on()
    host.start_agent()
    wait_for(works, 60, "the mount works after a reboot", every=0.3)
    host.kith_docker("service", "rm", "proxy")
    wait_for(lambda: not keepers(host), 30, "the keeper ends with the last task that needs it", every=0.3)
