"""`kith deploy` takes over a project that Docker Compose runs, and never starts it without its data."""

import json
import os
import shutil
import subprocess

import versions
from cases import case, down
from copies import on_host
from folders import mount_own_folder, own_folders, put
from lab import wait_for
from service_data import fill, reads

PROJECT = """
services:
  proxy:
    image: lab/nginx:1
    restart: always
    ports: ["8080:80"]
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: [app]
  app:
    image: lab:1
    restart: unless-stopped
    init: true
    command: [httpd, -f, -p, "8000", -h, /uploads]
    environment: {VERSION: "${VERSION:-1}"}
    volumes: ["uploads:/uploads"]
    depends_on: {init: {condition: service_completed_successfully}, db: {condition: service_healthy}}
  worker:
    image: lab:1
    restart: always
    volumes: ["uploads:/uploads", "./reports:/reports", "/cache"]
  init:
    image: lab:1
    command: [sh, -c, "mkdir -p /uploads/photos"]
    volumes: ["uploads:/uploads"]
  db:
    image: lab/postgres:1
    container_name: postgres
    restart: always
    environment: {POSTGRES_PASSWORD: sesame, VERSION: "${VERSION:-1}"}
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s, retries: 90}
volumes: {uploads: {}, db: {}}
"""
NGINX = "server { listen 80; resolver 127.0.0.11 valid=1s ipv6=off; set $app app; location / { proxy_pass http://$app:8000; } }"


class Project:
    """The folder `shop`, which only this host has."""

    def __init__(self, host, text):
        self.host = host
        self.folder = os.path.join(own_folders(host.lab), "shop")
        self.write(text)

    def write(self, text):
        put(self.host, f"{self.folder}/compose.yaml", text if isinstance(text, str) else json.dumps(text))

    def compose(self, *args):
        return self.host.compose("-f", f"{self.host.dir}/srv/shop/compose.yaml", "--project-directory", self.folder, *args)

    def deploy(self, *args, status=0, **environment):
        variables = (f"{name}={value}" for name, value in (environment | {"KITH_SOCKET": self.host.kith_socket}).items())
        process = self.host.spawn("env", "-C", self.folder, *variables, os.path.abspath(self.host.binary), "deploy", *args,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        said = process.communicate(timeout=320)[0]
        assert process.returncode == status, said
        return said

    def old_containers(self):
        """{name: (whether it runs, its restart policy)}"""
        ids = self.host.docker("ps", "-aq", "--filter", "label=com.docker.compose.project=shop").split()
        found = json.loads(self.host.docker("inspect", *ids)) if ids else []
        return {one["Name"][1:]: (one["State"]["Running"], one["HostConfig"]["RestartPolicy"]["Name"]) for one in found}

    def refuses(self, text, *words):
        self.write(text)
        before = self.host.kith.get("/services"), self.host.kith_docker("network", "ls", "-q", "--filter", "scope=swarm")
        said = self.deploy(status=1)
        assert "compose.yaml:1: " in said and all(word in said for word in words), said
        assert before == (self.host.kith.get("/services"), self.host.kith_docker("network", "ls", "-q", "--filter", "scope=swarm"))


def sql(client, statement):
    return client("exec", "postgres", "psql", "-U", "postgres", "-Atc", statement).strip()


def remove_stack(lab):
    lab["h1"].kith_docker("stack", "rm", "shop")
    wait_for(lambda: not any(host.engine.containers(running=False) for host in lab), 60, "the stack is gone")


@case(hosts=3, needs=(versions.compose,), seconds=500)
def a_compose_project_keeps_all_of_its_data(lab):
    first, home, _ = lab
    for image in ("nginx", "postgres"):
        home.add_image(image)
    project = Project(home, PROJECT)
    put(home, f"{project.folder}/nginx.conf", NGINX)
    project.compose("up", "-d")
    sql(home.docker, "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")
    home.docker("exec", "shop-worker-1", "sh", "-c", "echo cat > /uploads/photos/1; echo 2024 > /reports/year; echo warm > /cache/state")
    rows = 1000

    def check(event):
        nonlocal rows

        def intact():
            assert sql(first.kith_docker, "SELECT count(*) FROM orders") == str(rows)
            assert first.kith_docker("exec", "shop-worker-1", "cat", "/reports/year", "/cache/state").split() == ["2024", "warm"]
            return first.run("busybox", "wget", "-qO-", f"http://{lab['h3'].address}:8080/photos/1", timeout=5) == "cat\n"

        wait_for(intact, 90, f"all data is there after {event}", every=0.5)
        sql(first.kith_docker, "INSERT INTO orders VALUES (0); CHECKPOINT")
        rows += 1
        assert not any(host.engine.get("/volumes")["Volumes"] for host in lab.others(home.name)), event
        assert not project.old_containers(), event

    running = project.old_containers()
    assert "--adopt" in project.deploy(status=1)
    preview = project.deploy("--adopt", "--dry-run")
    row = next(line for line in preview.splitlines() if line.startswith("shop_db "))
    assert row.split()[1] == "h2" and "volume shop_" in row and "waits for h2, which has its volume shop_" in row, preview
    assert project.old_containers() == running and not first.kith.get("/services")

    assert "warning" not in (said := project.deploy("--adopt")), said
    check("the adoption")
    assert "Updating" not in (said := project.deploy()), said
    remove_stack(lab)
    project.deploy()
    check("stack rm and deploy")
    assert "Updating service shop_db" in project.deploy(VERSION="2")
    check("an update")

    for host in lab:
        host.power_off()
    for host in lab:
        host.power_on()
        mount_own_folder(host)
    lab.start_agents(timeout=60)
    check("a power cut")

    home.power_off()
    shutil.rmtree(home.data_dir)
    home.power_on()
    mount_own_folder(home)
    home.start_agent()
    check("a reinstall")


@case(hosts=2, needs=(versions.compose,), seconds=240)
def a_failed_adoption_starts_the_old_containers_again(lab):
    host = lab["h1"]
    web = {"image": lab.image, "restart": "always", "command": ["/lab/web"], "ports": ["8080:80"], "volumes": ["site:/site"]}
    services = {"web": web, "app": {"image": lab.image, "restart": "unless-stopped", "depends_on": ["web"]}}
    project = Project(host, {"services": services, "volumes": {"site": {}}})
    project.compose("up", "-d")
    before = project.old_containers()
    services["app"]["command"] = ["false"]
    project.write({"services": services, "volumes": {"site": {}}})
    said = project.deploy("--adopt", "--timeout", "10", status=1)
    assert "runs under Compose again" in said, said
    assert project.old_containers() == before
    assert not host.kith.get("/services") and not any(one.engine.containers(running=False) for one in lab)
    name = wait_for(lambda: host.docker("exec", "shop-app-1", "wget", "-qO-", "http://web"), 10, "the old containers find each other")
    assert lab["h2"].run("busybox", "wget", "-qO-", f"http://{host.address}:8080") == name

    host.docker("run", "-d", "--name", "guest", "--network", "shop_default", lab.image)
    assert "container guest uses it" in project.deploy("--adopt", status=1)
    host.docker("rm", "-f", "guest")
    project.compose("stop")
    assert "at the next boot" in project.deploy(status=1)
    assert host.compose("-p", "shop", "down") == ""


@case(hosts=3, seconds=180)
def what_would_lose_data_is_refused_before_anything_changes(lab):
    first, second, third = lab
    project = Project(first, {})

    def service(*volumes, host=None):
        placed = {"deploy": {"placement": {"constraints": [f"node.hostname == {host}"]}}} if host else {}
        return {"image": lab.image, "restart": "always", "volumes": list(volumes), **placed}

    for host, volume in ((second, "shop_a"), (third, "shop_b")):
        host.docker("run", "--rm", "--network", "none", "-v", f"{volume}:/v", lab.image, "touch", "/v/rows")
    volumes = {"a": {}, "b": {}, "c": {}}
    project.refuses({"services": {"app": service("photos:/p")}, "volumes": {"photos": {"external": True}}},
                    "volumes.photos", "no host has it", "docker volume create photos")
    project.refuses({"services": {"app": service("a:/a", "b:/b")}, "volumes": volumes}, "shop_a on h2", "shop_b on h3", "Copy it")
    project.refuses({"services": {"app": service("c:/c", host="h1"), "web": service("c:/c", host="h2") | {"network_mode": "service:app"}},
                     "volumes": volumes},
                    "shop_app only on h1", "shop_web only on h2", "Change the constraints")
    project.refuses({"services": {"app": service("a:/a", host="h1")}, "volumes": volumes}, "it is on h2")
    project.refuses({"services": {"app": service("a:/a")}, "volumes": {"a": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}}},
                    "on h2", "driver_opts", "new name")
    second.docker("run", "-d", "--name", "old", "-v", "shop_a:/a", lab.image)
    project.refuses({"services": {"app": service("a:/a")}, "volumes": volumes}, "container old on h2", "second writer")

    project.write({"services": {"vpn": service("b:/b", "/scratch") | {"container_name": "tunnel"},
                                "app": service() | {"network_mode": "service:vpn"}, "web": service() | {"network_mode": "container:tunnel"},
                                "cache": service("/scratch")}, "volumes": volumes})
    assert "which has its anonymous volumes" in project.deploy()
    namespaces = {third.docker("exec", third.engine.containers(f"shop_{name}")[0]["Id"], "readlink", "/proc/self/ns/net")
                  for name in ("vpn", "app", "web")}
    assert len(namespaces) == 1


@case(hosts=2, needs=(versions.compose,), seconds=240)
def an_adopted_anonymous_volume_outlives_its_service_and_the_old_container(lab):
    first, home = lab
    text = f"services:\n  db:\n    image: {lab.image}\n    volumes: [/data]\n    stop_grace_period: 1s\n"
    project = Project(home, text)
    project.compose("up", "-d")
    home.docker("exec", "shop-db-1", "sh", "-c", "echo years > /data/rows")
    project.deploy("--adopt")
    home.docker("rm", home.docker("ps", "-aq", "-f", "name=kith-old-").strip())
    remove_stack(lab)
    put(first, file := f"{project.folder}/compose.yaml", text)

    home.kill_agent()
    wait_for(lambda: down(first, "h2"), 30, "the host with the data is away")
    done = on_host(first, 'kith deploy --timeout 5 -f "$1" shop', file)
    assert done.returncode == 1 and "would wait for h2 (down)" in done.stderr and not first.engine.containers(), done
    home.start_agent()
    wait_for(lambda: "h2" in first.ready_nodes(), 30, "it is back")
    done = on_host(first, 'kith deploy -f "$1" shop', file)
    assert done.returncode == 0 and first.cli("exec", "shop_db.1", "cat", "/data/rows") == "years\n", done


@case(hosts=2, needs=(versions.compose,), seconds=240, patient=True)
def of_two_copies_of_a_volume_an_adoption_keeps_the_one_in_use(lab):
    home = lab["h2"]
    for host in lab:
        fill(host, "shop_rows", host.name)
    service = {"image": lab.image, "volumes": ["rows:/data"], "stop_grace_period": "1s"}
    text = {"services": {"app": service, "db": service}, "volumes": {"rows": {}}}
    project = Project(home, text)
    project.refuses(text, "there are copies on", "last written", "`kith volume rm --node h1 shop_rows`")
    project.compose("up", "-d")
    project.deploy("--adopt")
    assert reads(lab, "shop_app") == reads(lab, "shop_db") == ("h2", "h2")


@case(hosts=1, needs=(versions.compose,), seconds=120)
def the_file_of_another_folder_does_not_replace_a_project(lab):
    text = f"services:\n  db:\n    image: {lab.image}\n    volumes: [./data:/data]\n    stop_grace_period: 1s\n"
    project = Project(lab[0], text)
    project.compose("up", "-d")
    put(lab[0], file := f"{os.path.dirname(project.folder)}/wiki/compose.yaml", text)
    done = on_host(lab[0], 'kith deploy --adopt -f "$1" shop', file)
    assert done.returncode == 1 and f"Run this command in {project.folder}" in done.stderr, done
    assert project.old_containers()["shop-db-1"][0] and not lab[0].services()
