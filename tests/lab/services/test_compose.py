"""`kith deploy` does with a Compose project what Docker Compose does."""

import json
import os
import subprocess

import versions
from cases import case, containers, views_agree
from lab import wait_for


def write(lab, files):
    """Into the project's folder, `shop`. `files`: text, or what becomes JSON."""
    folder = os.path.join(lab.dir, "shop")
    for name, content in files.items():
        os.makedirs(os.path.dirname(os.path.join(folder, name)), exist_ok=True)
        with open(os.path.join(folder, name), "w") as file:
            file.write(content if isinstance(content, str) else json.dumps(content))
    return folder


def deploy(host, *args, check=True, timeout=90, **environment):
    offline = ["nsenter", f"--net=/proc/{host.lab.switch.pid}/ns/net"]  # a build's client may contact a registry
    done = subprocess.run([*offline, host.binary, "deploy", "--timeout", str(timeout), *args], cwd=write(host.lab, {}), capture_output=True,
                          text=True, input="", env=host.client_env(KITH_SOCKET=host.kith_socket, **environment), timeout=200)
    assert not check or done.returncode == 0, done
    return done


def on(host, **keys):
    return {"image": host.lab.image, "deploy": {"placement": {"constraints": [f"node.hostname == {host.name}"]}}, **keys}


def shell(host, container, script):
    done = host.kith_docker("exec", container, "sh", "-c", script, check=False)
    return (done.stdout + done.stderr).strip()


@case(hosts=2, seconds=180)
def a_project_keeps_its_names_values_and_edited_files(lab):
    first, second = lab
    braces = "{{ year }}/{{range .}}{{.Message}}{{end}}"
    app = on(second, container_name="app", command=["sh", "-c", "echo hello; exec /lab/term"], restart="always", configs=["c"],
             secrets=["s", "empty"], environment={"FORMAT": braces, "SLOT": "{{.Task.Slot}}", "WORD": "${WORD}"},
             tmpfs=["/scratch:uid=1000,gid=1000,exec"])
    write(lab, {"compose.yaml": {"include": ["search.yaml"], "services": {"app": app}, "configs": {"c": {"file": "c.txt"}},
                                 "secrets": {"s": {"file": "c.txt"}, "empty": {"file": "empty"}}},
                "search.yaml": {"services": {"search.node": on(first, command="/lab/web &", restart="always")}},
                "c.txt": "1", "empty": "", "prod.env": "WORD=#pa$5word$\n"})
    assert not deploy(first, "--env-file", "prod.env").stderr
    wait_for(lambda: shell(first, "app", "true") == shell(second, "app", "true") == "", 10, "both hosts know the name")
    assert shell(first, "app", 'echo "$FORMAT $SLOT $WORD"; wc -c < /run/secrets/empty') == f"{braces} 1 #pa$5word$\n0"
    assert shell(second, "app", "stat -c %u:%g /scratch; cp /bin/busybox /scratch; /scratch/busybox echo ran") == "1000:1000\nran"
    search = first.cli("exec", "shop_search-node.1", "hostname").strip()
    wait_for(lambda: shell(first, "app", "wget -qO- http://search.node") == search, 10, "the name with a dot resolves")
    for host in lab:
        assert host.kith_docker("logs", "app") == "hello\n"
        assert host.kith_docker("inspect", "-f", "{{.Id}}", "app").strip() in containers(lab, "shop_app")

    # A container of the host's own has the name while it runs, and can be removed by it.
    first.docker("run", "-d", "--name", "app", "-e", "WORD=own", lab.image)
    assert shell(first, "app", "echo $WORD") == "own"
    first.kith_docker("stop", "app")
    assert shell(first, "app", "echo $SLOT") == "1"
    before = containers(lab, "shop_app")
    first.kith_docker("rm", "-f", "app")
    first.kith_docker("rm", "-f", "app", check=False)
    assert containers(lab, "shop_app") == before

    for content in "23":
        write(lab, {"c.txt": content})
        deploy(first, "--env-file", "prod.env")
        assert shell(first, "app", "cat /c /run/secrets/s") == content * 2
        wait_for(lambda: first.kith.get("/services/shop_app")["UpdateStatus"]["State"] == "completed", 30, "the update ends")
    assert sorted(first.kith_docker("config", "ls", "--format", "{{.Name}}").split()) == ["shop_c.v2", "shop_c.v3"]
    first.kith_docker("service", "rollback", "-d", "shop_app")
    wait_for(lambda: shell(first, "app", "cat /c /run/secrets/s") == "22", 30, "the rollback has the files before")
    first.kith_docker("stack", "rm", "shop")
    assert first.kith.get("/configs") == first.kith.get("/secrets") == []


@case(hosts=1, seconds=240)
def a_service_without_restart_completes_once_but_survives_shutdowns(lab):
    host, = lab
    folder = write(lab, {"compose.yaml": {"services": {
        "seed": {"image": lab.image, "command": ["sh", "-c", "echo ran >> /out/runs"], "volumes": ["./out:/out"]},
        "app": {"image": lab.image, "depends_on": ["seed"]}}}})  # it exits with 0 on SIGTERM
    deploy(host)

    def shut_down():
        host.stop_agent()
        host.stop_docker()
        host.power_off()
        host.power_on()
        host.start_agent()

    def stop_by_hand():
        host.docker("stop", *containers(lab, "shop_app"))

    for interrupt in (host.restart_docker, shut_down, stop_by_hand):
        before = containers(lab, "shop_app")
        interrupt()
        wait_for(lambda: containers(lab, "shop_app").keys() - before.keys(), 40, f"app is back after {interrupt.__name__}")
        assert "shop_seed: 0/1 running, 1 completed" in deploy(host).stdout
        with open(os.path.join(folder, "out", "runs")) as runs:
            assert runs.read() == "ran\n", interrupt.__name__


@case(hosts=1, seconds=180)
def deploying_again_retries_a_failed_migration(lab):
    host, = lab
    for version in "12":
        folder = write(lab, {"compose.yaml": {"services": {
            "migrate": {"image": lab.image, "restart": "no", "volumes": ["./out:/out"],
                        "command": ["sh", "-c", f"cat /out/{version} >> /out/runs"]},
            "app": {"image": lab.image, "depends_on": {"migrate": {"condition": "service_completed_successfully"}}}}}})
        assert "Run the command again" in deploy(host, check=False).stderr
        write(lab, {f"out/{version}": version})
        assert "failed" not in deploy(host).stdout.replace("it has failed, and is started again", "")
    assert "Updating" not in deploy(host).stdout
    with open(os.path.join(folder, "out", "runs")) as runs:
        assert runs.read() == "12"


@case(hosts=2, patient=True, seconds=180)
def deploy_fails_while_a_services_docker_is_down(lab):
    first, second = lab
    db = {"image": lab.image, "deploy": {"placement": {"constraints": ["node.hostname==h2"]}}}
    write(lab, {"compose.yaml": {"services": {"db": db}}})
    deploy(first)
    second.stop_docker(kill=True)
    wait_for(lambda: "may not be running" in first.cli("status", check=False).stdout, 40, "status reports it")
    done = deploy(first, check=False, timeout=3)
    assert done.returncode == 1 and "Docker is down on h2" in done.stderr, done


@case(hosts=2, seconds=180)
def a_service_without_restart_fails_over_unless_it_has_completed(lab):
    first, second = lab
    first.kith_docker("node", "update", "--availability", "pause", "h1")
    write(lab, {"compose.yaml": {"services": {"seed": {"image": lab.image, "command": "true"}, "app": {"image": lab.image}}}})
    deploy(first)
    first.kith_docker("node", "update", "--availability", "active", "h1")
    second.stop_docker()
    second.power_off()
    lab.wait_running("shop_app", 1, 40, [first])
    wait_for(lambda: first.nodes()["h2"] == "down", 30, "the host is down")
    deploy(first, "--detach")
    first.kith_docker("service", "update", "--force", "--update-monitor", "4s", "shop_app")  # longer than a takeover waits
    assert not first.engine.get("/containers/json", all="1", filters={"label": ["io.kith.service=shop_seed"]})


@case(hosts=2, needs=(versions.buildx,), seconds=300)
def an_image_is_built_fetched_and_rolled_out_when_it_changes(lab):
    first, second = lab
    built = {"context": "app", "dockerfile": "Appfile", "target": "used", "args": {"WORD": "one"}}
    services = {"app": on(first, image=None, build=built),
                "inline": on(second, image=None, build={"dockerfile_inline": f"FROM {lab.image}"})}
    stages = f"FROM {lab.image} AS used\nARG WORD\nCOPY . /src\nRUN echo $WORD > /word\n%sFROM {lab.image}\nRUN false\n"
    write(lab, {"compose.yaml": {"services": services}, "app/Appfile": stages % "", "app/.dockerignore": "*.key\nAppfile\n",
                "app/page": "old", "app/private.key": "no"})
    assert "image shop-app is built" in deploy(first, "--dry-run").stdout and "shop-app" not in first.docker("images")
    deploy(first)  # with the legacy builder
    assert shell(first, "shop-app-1", "ls /src; cat /word /src/page") == "page\none\nold"
    assert len(second.engine.containers("shop_inline")) == 1
    services["inline"]["build"]["dockerfile_inline"] += "\nRUN echo two > /word"
    write(lab, {"compose.yaml": {"services": services}})
    deploy(first)
    assert shell(first, "shop-inline-1", "cat /word") == "two", "the other host has the new image too"

    lab.add_plugin(versions.buildx())
    built["secrets"] = ["token"]
    del services["inline"]
    write(lab, {"compose.yaml": {"services": services, "secrets": {"token": {"environment": "TOKEN"}}}, "app/page": "new",
                "app/Appfile": stages % "RUN --mount=type=secret,id=token <<END\nwc -c < /run/secrets/token >> /word\nEND\n"})
    deploy(first, "--prune", TOKEN="sesame")
    assert shell(first, "shop-app-1", "cat /word /src/page") == "one\n6\nnew"
    assert "Updating" not in deploy(first, TOKEN="sesame").stdout
    wait_for(lambda: views_agree(list(lab)), 10)
    assert "Updating" not in deploy(second, "--no-build").stdout

    before = containers(lab, "shop_app")
    write(lab, {"app/Appfile": stages % "RUN exit 3\n"})
    failed = deploy(first, check=False)
    assert failed.returncode == 1 and "compose.yaml:1: services.app.build: docker build exited with" in failed.stderr, failed
    assert containers(lab, "shop_app") == before


OPTIONS = {
    "annotations": {"a": "b"}, "cgroup": "host", "cpu_period": 50000, "cpu_quota": 25000, "domainname": "lan",
    "expose": ["81-82", "53/udp"],
    "label_file": "labels", "tmpfs": ["/scratch:size=1%,exec"], "userns_mode": "host", "security_opt": ["seccomp=profile.json"],
    "command": "sh -c 'exec /lab/term' a\\ b > /dev/null", "extra_hosts": ["six=[fd00::1]"], "network_mode": "bridge"}


@case(hosts=1, needs=(versions.compose,))
def a_container_has_the_settings_that_compose_gives_it(lab):
    host, = lab
    folder = write(lab, {"compose.yaml": {"services": {"app": {"image": lab.image, **OPTIONS}}}, "labels": "from=file\n",
                         "profile.json": '{\n  "defaultAction": "SCMP_ACT_ALLOW"\n}\n'})
    host.compose("--project-directory", folder, "up", "-d")
    theirs = host.engine.get("/containers/shop-app-1/json")
    host.compose("--project-directory", folder, "down")
    deploy(host)
    ours = host.kith.get("/containers/shop-app-1/json")
    for part, fields in (("Config", "Cmd Domainname ExposedPorts"),
                         ("HostConfig", "Annotations CgroupnsMode CpuPeriod CpuQuota Tmpfs UsernsMode SecurityOpt ExtraHosts")):
        for field in fields.split():
            assert ours[part][field] == theirs[part][field] and ours[part][field], (field, ours[part][field], theirs[part][field])
    assert ours["Config"]["Labels"]["from"] == "file"
