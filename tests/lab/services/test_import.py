"""`kith import swarm`, from a real Swarm. tests/cli/swarm_plan_test.cc has the rules of its plan.

Swarm's virtual IPs and ingress ports need IPVS, which the lab's kernel may lack. So only kith is asked at those.
"""

import base64
import contextlib
import json
import secrets
import subprocess
import threading
from pathlib import Path

import app_versions
import images
import suggestions
import swarms
from cases import case, slots
from lab import wait_for
from registry import Registry
from traffic import ask_once

EDGE = """
services:
  proxy:
    image: {traefik}
    command: [--entrypoints.web.address=:80, --providers.swarm.exposedbydefault=false, --providers.swarm.refreshseconds=1,
              --providers.swarm.network=public]
    ports: [{{target: 80, published: 8080, mode: host}}]
    networks: [public]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    deploy: {{placement: {{constraints: [node.role == manager, node.labels.zone == h1]}}}}
  agent:
    image: lab:1
    command: [/lab/web]
    ports: [{{target: 80, published: 9100, mode: host}}]
    deploy: {{mode: global}}
networks: {{public: {{external: true}}}}
"""
SHOP = """
services:
  web:
    image: lab:1
    command: [/lab/web]
    hostname: shop
    configs: [{{source: motd, target: /motd}}]
    secrets: [{{source: token, mode: 0400}}]
    networks: [public, back]
    ports: [{{target: 80}}]
    deploy:
      replicas: 2
      placement: {{preferences: [{{spread: node.labels.zone}}]}}
      update_config: {{order: start-first, failure_action: rollback}}
      labels: [traefik.enable=true, "traefik.http.routers.shop.rule=PathPrefix(`/`)",
               traefik.http.services.shop.loadbalancer.server.port=80]
  db:
    image: {postgres}
    environment: {{POSTGRES_PASSWORD_FILE: /run/secrets/password}}
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    networks: [back]
    deploy: {{placement: {{constraints: [node.labels.db == yes]}}}}
networks: {{public: {{external: true}}, back: {{ipam: {{config: [{{subnet: 172.30.0.0/16}}]}}}}}}
volumes: {{data: {{}}}}
secrets: {{password: {{external: true}}, token: {{external: true}}}}
configs: {{motd: {{file: motd}}}}
"""


def the_container(lab, service):
    (host, container), = [(host, one["Id"]) for host in lab for one in host.engine.containers(service)]
    return host, container


def inside(lab, service, script):
    host, container = the_container(lab, service)
    return host.docker("exec", container, "sh", "-c", script).strip()


def sql(lab, text):
    """Over the overlay network, with the password."""
    return inside(lab, "shop_db", f"PGPASSWORD=$(cat /run/secrets/password) psql -h tasks.db -U postgres -Atq -c '{text}'")


def running(lab):
    return {one["Id"] for host in lab for one in host.engine.get("/containers/json")}


def specs(api):
    """By name, with names in place of the IDs that differ between the clusters."""
    text = json.dumps({one["Spec"]["Name"]: one["Spec"] for one in api.get("/services")})
    for one in api.get("/networks"):
        text = text.replace(one["Id"], one["Name"])
    for one in api.get("/secrets") + api.get("/configs"):
        text = text.replace(one["ID"], one["Spec"]["Name"])
    return stated(json.loads(text))


def stated(value):
    """Without what says nothing."""
    if isinstance(value, dict):
        return {key: inner for key, one in value.items() if (inner := stated(one)) not in (None, {}, []) or key.startswith("Global")}
    return [stated(one) for one in value] if isinstance(value, list) else value


def swarm_state(manager):
    return specs(manager.engine), {node["ID"]: stated(node["Spec"]) for node in manager.engine.get("/nodes")}


def kith_objects(host):
    return ([one["Spec"]["Name"] for kind in ("services", "secrets", "configs") for one in host.kith.get(f"/{kind}")]
            + [one["Name"] for one in host.kith.get("/networks", scope="swarm") if not one["Ingress"]])


@contextlib.contextmanager
def passing_text(lab):
    """Collects the hosts' command lines, and the logs of containers that may be gone by the end."""
    seen, stop = set(), threading.Event()

    def collect():
        while not stop.wait(0.05):
            for host in lab:
                with contextlib.suppress(OSError):
                    for file in (*host.path("/proc").glob("[0-9]*/cmdline"), *Path(host.docker_root).glob("containers/*/*.log")):
                        with contextlib.suppress(OSError):
                            seen.add(file.read_bytes())

    thread = threading.Thread(target=collect)
    thread.start()
    try:
        yield seen
    finally:
        stop.set()
        thread.join()


@case(hosts=3, patient=True, br_netfilter=True, images=("postgres",), needs=(lambda: images.archive("traefik"),), seconds=600)
def one_command_takes_over_a_swarm_and_its_files_then_restart_nothing(lab):
    manager, nas, third = lab
    swarms.form(lab)
    folder = Path(lab.dir, "files")
    folder.mkdir()
    (folder / "motd").write_text("hello\n")
    (folder / "edge.yaml").write_text(EDGE.format(traefik=manager.add_image("traefik")))
    (folder / "shop.yaml").write_text(SHOP.format(postgres=images.tag("postgres")))
    password, token = secrets.token_hex(12), secrets.token_hex(12) + "\n\0\r\n"
    for name, value in (("password", password), ("token", token)):
        manager.docker("secret", "create", name, "-", text=value)
    manager.docker("network", "create", "-d", "overlay", "--attachable", "public")

    def deploy(client):
        for stack in ("edge", "shop"):
            client("stack", "deploy", "-d", "-c", str(folder / f"{stack}.yaml"), stack, timeout=120)

    deploy(manager.docker)
    swarms.create(manager, "seed", "--mode", "replicated-job", "--mount", f"type=bind,src={folder},dst=/files",
                  command=("sh", "-c", "echo ran >> /files/runs"))
    for host in (manager, third, nas):  # each leaves a database behind
        swarms.update(manager, "node", "--label-add", "db=yes", "--label-add", f"zone={host.name}", host.name)
        wait_for(lambda: the_container(lab, "shop_db")[0] is host and sql(lab, "select 1"), 120, f"it runs on {host.name}", every=0.5)
        if host is not nas:
            swarms.update(manager, "node", "--label-rm", "db", host.name)
    for host in (manager, third):
        swarms.update(manager, "node", "--label-add", "db=yes", host.name)
    sql(lab, "create table orders as select generate_series(1, 1000)")
    swarms.wait_settled(manager)
    port = manager.engine.get("/services/shop_web")["Endpoint"]["Ports"][0]["PublishedPort"]

    def answers(orders, ingress=True):
        proxy, _ = the_container(lab, "edge_proxy")
        for host in lab:
            wait_for(lambda: ask_once(host, proxy.address, 8080, patience=1) == "shop", 60, "the proxy finds the shop")
            wait_for(lambda: not ingress or ask_once(host, host.address, port, patience=1) == "shop", 60, "Swarm's choice of port stays")
            wait_for(lambda: ask_once(host, host.address, 9100, patience=1), 60, "the global service answers")
            for web in host.engine.containers("shop_web"):
                shown = host.docker("exec", web["Id"], "sh", "-c", "cat /motd; base64 /run/secrets/token")
                assert shown.split() == ["hello", base64.b64encode(token.encode()).decode()]
        assert wait_for(lambda: sql(lab, "select count(*) from orders"), 60, "the database answers", every=0.5) == str(orders)
        assert the_container(lab, "shop_db")[0] is nas and (folder / "runs").read_text() == "ran\n"

    answers(1000, ingress=False)
    before, containers = swarm_state(manager), running(lab)
    with passing_text(lab) as seen:
        plan = swarms.run(manager, "--dry-run")
        assert (swarm_state(manager), running(lab), kith_objects(manager)) == (before, containers, [])
        said = swarms.run(manager)
    assert not running(lab) & containers
    answers(1000)

    expected = json.loads(json.dumps(before[0]))
    assert f"edge_proxy: it mounts kith's socket {manager.kith_socket}" in plan
    expected["edge_proxy"]["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] = manager.kith_socket
    expected["edge_proxy"]["Labels"]["kith.manager-socket"] = "/var/run/docker.sock"
    assert f"shop_web: its spec names the port {port}" in plan
    expected["shop_web"]["EndpointSpec"]["Ports"][0]["PublishedPort"] = port
    assert "seed: the job has ended. It gets the label kith.ended" in plan
    expected["seed"]["Labels"] = {"kith.ended": "true"}
    for one in manager.engine.get("/services"):
        expected[one["Spec"]["Name"]].setdefault("Labels", {})["kith.swarm.id"] = one["ID"]
    assert specs(manager.kith) == expected, (specs(manager.kith), expected)
    assert manager.kith.get("/networks/shop_back")["IPAM"]["Config"][0]["Subnet"] == "172.30.0.0/16"
    assert manager.kith.get("/nodes/h3")["Spec"]["Labels"].items() >= {"db": "yes", "zone": "h3"}.items()
    assert {one["name"]: one["state"] for one in manager.kith.get("/kith/v1/health")}["seed"] == "completed"

    forms = [form for value in (password, token[:24]) for form in (value, base64.b64encode(value.encode()).decode())]
    seen |= {(plan + said).encode(), manager.docker("events", "--since", "1h", "--until", "0s").encode()}
    assert not [text for text in seen for form in forms if form.encode() in text]
    search = ["grep", "-rlsF", "--devices=skip", *(part for form in forms for part in ("-e", form)), lab.dir]
    assert subprocess.run(search, capture_output=True, text=True).stdout == ""

    def generations():
        return {one["name"]: one["generation"] for one in manager.kith.get("/kith/v1/services")}

    containers, first = running(lab), generations()
    deploy(manager.kith_docker)
    assert generations() == first and specs(manager.kith) == expected
    assert manager.kith_docker("network", "ls", "--format", "{{.Name}}").split().count("public") == 1
    assert "shop" in manager.kith_docker("run", "--rm", "--network", "public", lab.image, "wget", "-qO-", "shop_web")

    # A deploy to Swarm's socket starts nothing.
    wait_for(lambda: deploy(manager.docker) is None, 120, "Swarm takes the deploy")
    wait_for(lambda: {task["Status"]["State"] for task in manager.engine.get("/tasks", filters={"desired-state": ["running"]})
                      if "JobIteration" not in task} == {"pending"}, 30, "Swarm finds no node")
    assert running(lab) == containers

    sql(lab, "insert into orders values (1001)")
    said = suggestions.follow(manager, said, "--undo", limit=240)
    assert not running(lab) & containers and kith_objects(manager) == [], said
    assert swarm_state(manager) == before
    answers(1001, ingress=False)

    said = swarms.run(manager)
    containers = running(lab)
    for host in (third, nas, manager):
        suggestions.follow(host, said.replace(manager.docker_socket, host.docker_socket), "swarm leave")
    answers(1001)
    assert running(lab) == containers


RARE = """
services:
  private:
    image: {image}
    networks: [safe]
    configs: [{{source: slot, target: /slot}}]
    volumes: ["cell:/data"]
    deploy: {{replicas: 2, placement: {{max_replicas_per_node: 1}}}}
  once:
    image: lab:1
    command: [mktemp, /runs/XXXXXX]
    networks: [safe]
    volumes: ["{runs}:/runs"]
    deploy: {{restart_policy: {{condition: none}}}}
  idle: {{image: "lab:1", networks: [safe], deploy: {{replicas: 0}}}}
networks: {{safe: {{driver_opts: {{com.docker.network.driver.mtu: 1300}}}}}}
configs: {{slot: {{external: true}}}}
volumes: {{cell: {{name: "cell-{{{{.Task.Slot}}}}"}}}}
"""


@case(hosts=3, patient=True, br_netfilter=True, seconds=600)
def images_rare_settings_and_a_restart_of_the_manager_survive_an_import(lab):
    manager, nas, spare = lab
    swarms.form(lab)
    Registry(lab)
    app_versions.push(manager, "pushed")
    for host, version in ((nas, "on h2"), (manager, "on h1")):
        app_versions.build(host, version, "own:1")
    swarms.update(manager, "node", "--availability", "drain", "h3")
    manager.docker("network", "create", "-d", "overlay", "-o", "encrypted", "unused")
    manager.docker("config", "create", "--template-driver", "golang", "slot", "-", text="{{.Task.Slot}}")
    file, runs = Path(lab.dir, "rare.yaml"), Path(lab.dir, "runs")
    file.write_text(RARE.format(image=app_versions.APP, runs=runs))
    runs.mkdir()
    deploy = ("stack", "deploy", "-d", "--with-registry-auth", "-c", str(file), "rare")
    manager.docker(*deploy, timeout=120)
    manager.docker("service", "create", "-d", "--no-resolve-image", "--name", "local", "--network", "host",
                   "--constraint", "node.id==" + nas.engine.get("/info")["Swarm"]["NodeID"], "own:1")
    swarms.create(manager, "sweep", "--mode", "global-job", "--mount", f"type=bind,src={runs},dst=/runs",
                  command=("mktemp", "/runs/sweep.XXXXXX"))
    lab.wait_running("rare_private", 2, 120)
    lab.wait_running("local", 1, 120)
    swarms.wait_settled(manager)
    places = slots(lab, "rare_private")
    assert "@sha256:" in specs(manager.engine)["rare_private"]["TaskTemplate"]["ContainerSpec"]["Image"]

    def as_before(ran=3):
        assert slots(lab, "rare_private") == places and app_versions.running(lab, "rare_private") == ["pushed"] * 2
        for slot, (name,) in places.items():
            container, = lab[name].engine.containers("rare_private")
            assert lab[name].docker("exec", container["Id"], "cat", "/slot") == str(slot)
            assert f"cell-{slot}" in [mount.get("Name") for mount in container["Mounts"]]
        assert app_versions.running([nas], "local") == ["on h2"] and not spare.engine.containers()
        assert nas.engine.containers("local")[0]["HostConfig"]["NetworkMode"] == "host"
        assert len(list(runs.iterdir())) == ran and not lab.running("rare_idle"), list(runs.iterdir())

    as_before()
    swarms.run(manager, "--with-registry-auth")
    as_before()
    for host in lab:  # not even for a moment, while the news spreads
        assert not host.docker("events", "--since", "1h", "--until", "0s", "--filter", "label=io.kith.service=sweep")
    assert manager.kith.get("/nodes/h3")["Spec"]["Availability"] == "drain"
    assert "encrypted" in manager.kith.get("/networks/unused")["Options"]
    containers = running(lab)
    manager.kith_docker(*deploy, timeout=120)
    swarms.run(manager)
    assert running(lab) == containers and "kith.swarm.ended" in manager.kith.get("/services/rare_once")["Spec"]["Labels"]

    # The manager reads its state from disk again, and gets a node back.
    manager.restart_docker()
    swarms.update(manager, "node", "--availability", "active", "h2")
    wait_for(lambda: all(node["Status"]["State"] == "ready" for node in manager.engine.get("/nodes")), 120, "its nodes are back")
    lab.wait_running("rare_private", 2, 120)
    assert all("io.kith.task" in one["Labels"] for host in lab for one in host.engine.containers())
    as_before()
    file.write_text(file.read_text().replace("/runs/XXXXXX", "/runs/changed.XXXXXX"))
    manager.kith_docker(*deploy, timeout=120)
    wait_for(lambda: list(runs.glob("changed.*")), 60, "a service that had ended runs again once it is changed")
    manager.kith_docker("service", "update", "--force", "sweep", timeout=120)
    swarms.run(manager, "--undo")
    as_before(ran=6)
    assert manager.engine.get("/nodes/h3")["Spec"]["Availability"] == "drain"


# It stops slowly. The folder is the same on all hosts, so a second instance finds the lock anywhere.
LOCKED = """mkdir /shared/lock || echo twice >> /shared/faults
trap 'sleep 1; rmdir /shared/lock; exit' TERM
test -e /data/rows || echo stale >> /shared/faults
sleep 1d & wait"""
FORTH = ("To go back", "Creating networks", "Pausing", "Stopping Swarm", "Draining", "Created db")
# The steps of the way back, and where the user goes next.
BACK = [(step, side) for step in ("Stopping the services", "Starting the services", "Removing the import") for side in ("swarm", "kith")]


def kill_at(host, words, *options):
    process = swarms.begin(host, *options)
    lines = []
    for line in process.stdout:
        lines.append(line)
        if line.startswith(words):
            break
    process.kill()
    process.communicate()
    assert lines[-1].startswith(words), lines


@case(hosts=3, patient=True, br_netfilter=True, seconds=900)
def an_import_that_is_killed_at_any_step_can_be_ended_or_undone(lab):
    manager, nas, third = lab
    swarms.form(lab)
    shared = Path(lab.dir, "shared")
    shared.mkdir()
    mount_shared = ("--mount", f"type=bind,src={shared},dst=/shared")
    for host in lab:
        host.docker("run", "--rm", "-v", "db:/db", "-v", "peers:/peers", lab.image, "sh", "-c",
                    "touch /db/old /peers/old" + ("; touch /db/rows" if host is nas else ""))
    manager.docker("secret", "create", "key", "-", text="value")
    manager.docker("network", "create", "-d", "overlay", "app")
    swarms.create(manager, "db", "--secret", "key", "--network", "app", *mount_shared, "--mount", "src=db,dst=/data",
                  "--constraint", "node.hostname==h2", command=("sh", "-c", LOCKED))
    swarms.create(manager, "peers", "--replicas", "2", "--mount", "src=peers,dst=/data", "--constraint", "node.hostname!=h1")
    swarms.create(manager, "once", "--restart-condition", "none", *mount_shared, command=("mktemp", "/shared/once.XXXXXX"))
    lab.wait_running("db", 1, 60)
    lab.wait_running("peers", 2, 60)
    swarms.wait_settled(manager)
    swarms.update(manager, "service", "-d", "--constraint-rm", "node.hostname==h2", "db")
    swarms.update(manager, "service", "-d", "--constraint-rm", "node.hostname!=h1", "peers")
    before, peers, rows = swarm_state(manager), slots(lab, "peers"), []

    def runs_under(side):
        host, container = the_container(lab, "db")
        labels = host.engine.get(f"/containers/{container}/json")["Config"]["Labels"]
        assert host is nas and ("io.kith.task" in labels) == (side == "kith") and slots(lab, "peers") == peers
        rows.append(side)
        assert inside(lab, "db", f"echo {side} >> /data/rows; cat /data/rows").split() == rows
        assert not (shared / "faults").exists() and len(list(shared.glob("once.*"))) == 1
        assert side == "kith" or (swarm_state(manager) == before and kith_objects(manager) == [])

    reading = swarms.begin(manager)
    wait_for(lambda: manager.engine.get("/services/kith-import-reader"), 60, "it reads the secrets", every=0.01)
    reading.kill()
    reading.communicate()
    swarms.run(manager, "--undo")
    runs_under("swarm")
    for step, (back_step, side) in zip(FORTH, BACK):
        kill_at(manager, step)
        swarms.run(manager, "--undo")
        runs_under("swarm")
        kill_at(manager, step)
        swarms.run(manager)
        runs_under("kith")
        kill_at(manager, back_step, "--undo")
        if side == "kith":
            swarms.run(manager)
            runs_under("kith")
        swarms.run(manager, "--undo")
        runs_under("swarm")
    swarms.run(manager)
    runs_under("kith")

    # Swarm's copy is outdated once kith has moved the volume.
    manager.cli("move", "db.1", "h3", timeout=120)
    inside(lab, "db", "echo moved >> /data/rows")
    rows.append("moved")
    refusal = swarms.run(manager, "--undo", status=1)
    assert "Nothing was changed" in refusal and the_container(lab, "db")[0] is third
    suggestions.follow(manager, refusal, "kith move")

    # A host that is silent may still run the database.
    nas.stop_agent()
    assert "h2 does not answer" in swarms.run(manager, "--undo", status=1)
    nas.start_agent()
    wait_for(lambda: len(manager.workers()) == 3, 60, "h2 is back")
    swarms.run(manager, "--undo")
    runs_under("swarm")


@case(hosts=2, agents=False, patient=True, seconds=300)
def bad_input_is_refused_before_anything_changes(lab):
    manager, worker = lab
    lab.start_agents([manager], timeout=60)
    assert "is in no swarm" in swarms.run(manager, status=1)
    swarms.form(lab)
    swarms.create(manager, "web", "--mode", "global")
    swarms.wait_settled(manager)

    def refused(*words, host=manager):
        before = swarm_state(manager), running(lab), kith_objects(manager)
        said = swarms.run(host, status=1)
        assert all(one in said for one in words), said
        assert (swarm_state(manager), running(lab), kith_objects(manager)) == before

    refused("node h2 has no kith")
    worker.start_agent()
    wait_for(lambda: len(manager.workers()) == len(worker.workers()) == 2, 60, "both run kith")
    refused("is a worker", manager.address, host=worker)

    manager.docker("secret", "create", "--template-driver", "golang", "made", "-", text="{{.Task.Slot}}")
    manager.docker("config", "create", "large", "-", text="x" * 600_000)
    manager.kith_docker("service", "create", "-d", "--name", "web", "--replicas", "0", lab.image)
    refused("secret made cannot be read", "config large: ", "kith already has a service of that name")

    manager.docker("secret", "create", "plain", "-", text="value")
    swarms.update(manager, "node", "--availability", "pause", "h1")
    refused("secret plain cannot be read", "--availability active")

    manager.docker("swarm", "update", "--autolock")
    manager.restart_docker()
    assert "docker swarm unlock" in swarms.run(manager, status=1)


@case(hosts=1, patient=True, br_netfilter=True, seconds=300)
def status_warns_of_an_import_until_it_has_finished(lab):
    manager, = lab
    swarms.form(lab)
    swarms.create(manager, "web")
    swarms.wait_settled(manager)
    assert "import" not in manager.cli("status")
    kill_at(manager, "Stopping Swarm")
    assert "WARNING: `kith import swarm` has not finished" in manager.cli("status")
    swarms.run(manager)
    assert "import" not in manager.cli("status")
