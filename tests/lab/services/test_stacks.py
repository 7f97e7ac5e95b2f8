"""Compose files: the stacks of config/stacks come, change and go, and what cannot be is refused whole."""

import concurrent.futures
import glob
import io
import json
import os
import re
import subprocess
import tarfile
from pathlib import Path

from cases import case, secrets_in_memory, views_agree
from lab import image_tar, wait_for
from stacks import IMAGE, STACKS, kith

QUICK = ["monitoring", "nextcloud", "syncthing", "vaultwarden"]
# What health checks and commands of the stacks call: here each says that all is well.
TOOLS = ("curl", "docker-entrypoint.sh", "healthcheck.sh", "pg_isready", "redis-cli", "wget")


def names():
    return sorted(os.path.basename(path)[:-5] for path in glob.glob(os.path.join(STACKS, "*.yaml")))


def import_image(lab):
    """The lab's image with those tools, and an entry point that takes no notice of commands."""
    buffer = io.BytesIO(image_tar())
    with tarfile.open(fileobj=buffer, mode="a") as tar:
        for tool in TOOLS:
            body = b"#!/bin/sh\nexec /lab/term\n" if tool == "docker-entrypoint.sh" else b"#!/bin/sh\nexit 0\n"
            entry = tarfile.TarInfo(f"usr/local/bin/{tool}")
            entry.size, entry.mode = len(body), 0o755
            tar.addfile(entry, io.BytesIO(body))

    def one(host):
        subprocess.run(["docker", "-H", f"unix://{host.docker_socket}", "import", "-c", 'ENTRYPOINT ["/lab/term"]', "-", IMAGE],
                       input=buffer.getvalue(), check=True, capture_output=True, env=host.client_env())
    lab.each(one)
    os.makedirs(os.path.join(lab.dir, "data", "media"))
    with open(os.path.join(lab.dir, "data", "password.txt"), "w") as file:
        file.write("open sesame")


def may_have_all_rights(host):
    """Whether this machine lets containers have them: inside another container it does not."""
    return host.docker("run", "--rm", "--privileged", host.lab.image, "true", check=False).returncode == 0


def services(host, stack):
    """{service: (running, wanted)}"""
    rows = host.kith_docker("stack", "services", stack, "--format", "{{.Name}} {{.Replicas}}").split("\n")
    return {row.split()[0]: tuple(int(n) for n in row.split()[1].split("/")) for row in rows if row}


def containers(host, stack, everything=False):
    return [one for one in host.engine.get("/containers/json", all="1" if everything else "0",
                                           filters={"label": [f"com.docker.stack.namespace={stack}"]})]


def gone(lab, stack):
    """No container, service, secret or config of the stack on any host."""
    for host in lab:
        mine = {"label": [f"com.docker.stack.namespace={stack}"]}
        if containers(host, stack, everything=True) or any(host.kith.get(path, filters=mine) for path in ("/services", "/secrets", "/configs")):
            return False
    return True


def changed(lab, host, stack):
    """Every container has the override's variable, and there are as many as are to be."""
    running = [(each, one) for each in lab for one in containers(each, stack)]
    fresh = all("ROUND=2" in each.engine.get(f"/containers/{one['Id']}/json")["Config"]["Env"] for each, one in running)
    return fresh and len(running) == sum(count for count, _ in services(host, stack).values())


def comes_changes_and_goes(lab, stack, host):
    file = f"{stack}.yaml"
    kith(lab, host, "deploy", "--timeout", "60", "-f", file, stack)
    found = services(host, stack)
    assert found, stack
    for name, (running, wanted) in found.items():
        ended = "Complete" in host.kith_docker("service", "ps", name, "--format", "{{.CurrentState}}")
        assert running == wanted or ended, (name, running, wanted)
    again = kith(lab, host, "diff", "-f", file, stack, check=False)
    assert again.returncode == 0 and not again.stdout, again
    # An override changes every container.
    over = json.dumps({"services": {name.removeprefix(f"{stack}_"): {"environment": {"ROUND": "2"}} for name in found}})
    kith(lab, host, "deploy", "--timeout", "60", "-f", file, "-f", "-", stack, text=over)
    wait_for(lambda: changed(lab, host, stack), 30, f"only new containers of {stack}")
    host.kith_docker("stack", "rm", stack)
    wait_for(lambda: gone(lab, stack), 40, f"{stack} gone without a trace")


@case(hosts=3, seconds=180)
def stacks_come_change_and_go(lab, long):
    import_image(lab)
    lab.privileged = may_have_all_rights(lab["h1"])
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        work = {stack: pool.submit(comes_changes_and_goes, lab, stack, lab[index % 3])
                for index, stack in enumerate(names() if long else QUICK)}
    wrong = {stack: one.exception() for stack, one in work.items() if one.exception()}
    assert not wrong, "\n".join(f"{stack}: {error!r}" for stack, error in wrong.items())
    wait_for(lambda: not any(secrets_in_memory(host) for host in lab), 10, "no secret is left in memory")


RICH = """
x-env: &env {A: "1", B: two words}
services:
  web:
    image: lab:1
    command: [/lab/term]
    environment: {<<: *env, C: "x=y"}
    labels: {a: b}
    hostname: "{{.Service.Name}}-{{.Task.Slot}}"
    networks: [hostnet]
    user: "0"
    working_dir: /tmp
    init: true
    read_only: true
    stop_grace_period: 5s
    stop_signal: SIGTERM
    tty: true
    extra_hosts: ["a:10.0.0.1"]
    cap_add: [NET_ADMIN]
    cap_drop: [MKNOD]
    sysctls: {kernel.msgmax: "65536"}
    ulimits: {nofile: {soft: 100, hard: 200}, nproc: 50}
    healthcheck: {test: ["CMD", "true"], interval: 1s, retries: 2}
    logging: {driver: json-file, options: {max-size: 1m}}
    secrets: [{source: word, target: door, uid: "1", gid: "2", mode: 0400}]
    configs: [{source: motd, target: /etc/motd}]
    volumes:
      - {type: bind, source: /tmp, target: /host, read_only: true}
      - data:/data
      - {type: tmpfs, target: /scratch, tmpfs: {size: 1000000}}
    ports: [{target: 80, published: 8080, mode: host, protocol: tcp}]
    deploy:
      replicas: 2
      labels: {traefik.enable: "true"}
      endpoint_mode: vip
      resources: {limits: {cpus: "0.5", memory: 64M}, reservations: {memory: 16M}}
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 3, window: 10s}
      update_config: {parallelism: 2, delay: 1s, monitor: 1s, order: start-first, failure_action: continue, max_failure_ratio: 0.2}
      rollback_config: {parallelism: 1, monitor: 2s}
      placement: {constraints: [node.role == manager], preferences: [{spread: node.labels.zone}], max_replicas_per_node: 1}
  agent:
    image: lab:1
    networks: [hostnet]
    deploy: {mode: global, restart_policy: {condition: any}}
networks: {hostnet: {external: true, name: host}}
volumes: {data: {driver: local, labels: {c: d}}}
secrets: {word: {file: ./word.txt}}
configs: {motd: {file: ./motd.txt}}
"""


@case(hosts=3)
def the_stock_client_and_kith_make_the_same_of_a_file(lab):
    folder = os.path.join(lab.dir, "rich")
    os.makedirs(folder)
    for name, text in (("compose.yaml", "version: '3.13'" + RICH), ("word.txt", "sesame"), ("motd.txt", "hello")):
        with open(os.path.join(folder, name), "w") as file:
            file.write(text)
    first = lab["h1"]
    first.kith_docker("stack", "deploy", "-c", os.path.join(folder, "compose.yaml"), "rich")
    wait_for(lambda: views_agree(list(lab)), 10)
    same = kith(lab, lab["h2"], "diff", "rich", folder=folder, check=False)
    assert same.returncode == 0 and same.stdout == "", same
    before = {}
    wait_for(lambda: services(first, "rich") == {"rich_agent": (3, 3), "rich_web": (2, 2)}, 30, "it runs")
    for host in lab:
        before |= {one["Id"]: host.name for one in containers(host, "rich")}
    kith(lab, lab["h3"], "deploy", "rich", folder=folder)
    # And back: the stock client finds nothing to change in what kith deploys.
    first.kith_docker("stack", "deploy", "-c", os.path.join(folder, "compose.yaml"), "rich")
    assert {one["Id"]: host.name for host in lab for one in containers(host, "rich")} == before, "nothing was started anew"
    first.kith_docker("stack", "rm", "rich")
    wait_for(lambda: gone(lab, "rich"), 30, "gone without a trace")


ORDINARY = """
version: "3.8"
services:
  web:
    image: lab:1
    command: /lab/term --title "a shop"
    depends_on: [db, cache]
    environment: [MODE=live, EMPTY=]
    ports: ["8080:80", "5353:53/udp"]
    extra_hosts: ["zeta:10.0.0.2", "alpha:10.0.0.1"]
    dns: 10.0.0.53
    volumes: ["./site:/site:ro", "/tmp:/host"]
    networks: {default: {aliases: [www]}, back: }
    healthcheck: {test: "true", interval: 1s}
    logging: {options: {max-size: 1m}}
    secrets: [word]
    configs: [motd]
    deploy: {replicas: 1, update_config: {order: start-first}}
  db:
    image: lab:1
    restart: unless-stopped
    expose: ["5432"]
    networks: [back]
    volumes: ["rows:/rows", "/scratch"]
  cache:
    image: lab:1
networks: {back: {driver: overlay, attachable: true}}
volumes: {rows: }
secrets: {word: {file: ./word.txt}}
configs: {motd: {file: ./word.txt}}
"""


@case(hosts=1, patient=True, seconds=240)
def diff_finds_no_change_in_an_ordinary_stack_of_the_stock_client(lab):
    host, = lab
    folder = Path(lab.dir, "shop")
    (folder / "site").mkdir(parents=True)
    (folder / "word.txt").write_text("sesame")
    file = folder / "compose.yaml"

    def diff(text):
        file.write_text(text)
        return kith(lab, host, "diff", "shop", folder=str(folder), check=False)

    file.write_text(ORDINARY)
    host.kith_docker("stack", "deploy", "-c", str(file), "shop")
    wait_for(lambda: set(services(host, "shop").values()) == {(1, 1)}, 90, "it runs", every=0.5)
    same = diff(ORDINARY)
    assert same.returncode == 0 and not same.stdout and "kith deploy --dry-run" in same.stderr, same
    edited = diff(ORDINARY.replace("MODE=live", "MODE=test"))
    assert edited.returncode == 1 and re.findall("^~ service (.*)", edited.stdout, re.M) == ["shop_web"], edited

    # Once kith has deployed it, the start order counts too.
    file.write_text(ORDINARY)
    kith(lab, host, "deploy", "shop", folder=str(folder))
    same = diff(ORDINARY.replace("[db, cache]", "[db]"))
    assert same.returncode == 1 and "kith.depends-on" in same.stdout, same


PLACED = """
services:
  free: {image: "lab:1"}
  held: {image: "lab:1", deploy: {placement: {constraints: [node.hostname==h2]}}}
  wish: {image: "lab:1", deploy: {labels: {io.kith.prefer: node.hostname==h9}}}
  each: {image: "lab:1", deploy: {mode: global}}
  rows: {image: "lab:1", volumes: ["rows:/rows"], deploy: {placement: {constraints: [node.hostname==h1]}}}
  site: {image: "lab:1", volumes: ["./site:/site"]}
volumes: {rows: }
"""


@case(hosts=2, patient=True, seconds=240)
def a_plan_gives_the_real_reason_for_each_host(lab):
    def reasons(text, *options):
        said = kith(lab, lab["h1"], "deploy", *options, "-f", "-", "s", folder=lab.dir, text=text).stdout
        return {row[0]: row[2] for line in said.splitlines() if len(row := re.split(" {2,}", line)) == 4 and line.startswith("s_")}

    found = reasons(PLACED)
    assert found == {"s_free": "any host will do",
                     "s_held": "it cannot use h1: constraint node.hostname==h2 does not match",
                     "s_wish": "io.kith.prefer=node.hostname==h9 is not met: no host matches",
                     "s_each": "it runs on every host that suits it",
                     "s_rows": "it cannot use h2: constraint node.hostname==h1 does not match",
                     "s_site": "it mounts a path of the deploying host"}, found
    found = reasons(PLACED.replace("free: {", "free: {environment: [A=1], "), "--dry-run")
    assert found["s_free"] == "it runs there already", found


@case(hosts=2)
def what_swarm_has_no_word_for_reaches_the_container(lab):
    file = """
services:
  odd:
    image: lab:1
    privileged: ${PRIVILEGED}
    devices: [/dev/null:/dev/mine]
    shm_size: 32m
    pid: host
    network_mode: host
    security_opt: [seccomp=unconfined]
    volumes: [./made/here:/data]
"""
    folder = os.path.join(lab.dir, "odd")
    os.makedirs(folder)
    first = lab["h1"]
    lab.privileged = may_have_all_rights(first)
    kith(lab, first, "deploy", "-f", "-", "s", folder=folder, text=file)

    def body():
        for host in lab:
            for one in host.engine.containers("s_odd"):
                return host.engine.get(f"/containers/{one['Id']}/json")["HostConfig"]

    def honoured():
        made = body()
        return made and (made["Privileged"] == lab.privileged and made["Devices"][0]["PathInContainer"] == "/dev/mine" and made["ShmSize"] == 32 << 20
                         and made["PidMode"] == made["NetworkMode"] == "host" and "seccomp=unconfined" in made["SecurityOpt"])
    wait_for(honoured, 5)
    assert os.path.isdir(os.path.join(folder, "made/here")), "Compose makes the directory of a short bind"
    # An update by the stock client leaves them.
    lab["h2"].kith_docker("service", "update", "--update-monitor", "100ms", "--env-add", "X=1", "s_odd")
    wait_for(honoured, 5)
    lab["h2"].kith_docker("service", "rm", "s_odd")
    # They are labels, so the stock client can say them too.
    done = first.kith_docker("service", "create", "-d", "--name", "bad", "--label", "io.kith.shm-size=lots", lab.image, check=False)
    assert done.returncode == 1 and "io.kith.shm-size: 'lots' is not a size" in done.stderr, done


@case(hosts=2)
def a_stack_is_refused_whole(lab):
    first = lab["h1"]
    good = "services:\n  a:\n    image: lab:1\n"
    for text, words in (
            (good + "  b:\n    image: lab:1\n    ports: [\"80:80:80:80\"]\n",
             'stdin:6: services.b.ports[0]: "80:80:80:80" is not a port mapping; write HOST:CONTAINER'),
            (good + "  b:\n    image: lab:1\n    ports: [\"7117:80\"]\n", "stdin:4: services.b: port '7117/tcp' is used by kith between the hosts"),
            (good + "    imag: x\n", "stdin:4: services.a.imag: no such key; did you mean `image`?"),
            (good + "  b: {image: \"lab:1:2\"}\n", 'stdin:4: services.b: ContainerSpec: "lab:1:2" is not a valid repository/tag'),
            (good + "    deploy: {labels: {io.kith.privilegd: \"true\"}}\n", "stdin:2: services.a: Labels: io.kith.privilegd: kith has no such label"),
            (good + "    secrets: [no]\nsecrets: {no: {external: true}}\n", 'stdin:5: secrets.no: secret "no" is external, and not in the cluster'),
            (good + "    secrets: [no]\nsecrets: {no: {file: /nosuch}}\n", "stdin:5: secrets.no.file: /nosuch cannot be read: No such file"),
            (good + "    configs: [c]\nconfigs: {c: {content: x}}\n  b: {}\n", "stdin:6: not YAML: "),
            (good + "    ports: [\"8080:80\"]\n  b:\n    image: lab:1\n    ports: [\"8080:81\"]\n",
             "stdin:5: services.b: port '8080' is already in use by service 'bad_a'"),
            (good + "    networks: [x, y]\nnetworks:\n  x: {ipam: {config: [{subnet: 10.5.0.0/16}]}}\n  y: {ipam: {config: [{subnet: 10.5.4.0/24}]}}\n",
             "stdin:7: networks.y: subnet 10.5.4.0/24 overlaps network bad_x"),
            (good + "    deploy: {labels: {io.kith.failover: majority}}\n",
             "stdin:2: services.a: io.kith.failover=majority: three hosts have to vote, and this cluster has 2"),
            ("a: &a [x,x]\nb: &b [*a,*a]\n" + "services: {a: [*b]}\n", "stdin:1: a: no such key"),
            ("services: {a: {image: \"${NO_IMAGE:?name one}\"}}\n", "stdin:1: services.a.image: variable NO_IMAGE is missing"),
    ):
        for command in ("deploy", "diff"):
            done = kith(lab, first, command, "-f", "-", "bad", text=text, check=False)
            assert done.returncode == (1 if command == "deploy" else 2) and words in done.stderr, (words, done)
            assert len([line for line in done.stderr.split("\n") if line and not line.startswith("warning: ")]) <= 3, done.stderr
    for path in ("/services", "/secrets", "/configs"):
        assert first.kith.get(path) == [], path
    assert not [one for one in first.kith.get("/networks") if one["Name"].startswith("bad_")]
    # What is there under the same name, and not the stack's, is left alone.
    first.kith_docker("service", "create", "-d", "--name", "s_a", "--replicas", "0", lab.image)
    done = kith(lab, first, "deploy", "-f", "-", "s", text=good, check=False)
    assert done.returncode == 1 and "stdin:2: services.a: service s_a already exists and is not part of this stack" in done.stderr, done


@case(hosts=2)
def what_is_depended_on_comes_first(lab):
    file = """
services:
  app: {image: lab:1, depends_on: {db: {condition: service_healthy}, seed: {condition: service_completed_successfully}}}
  seed: {image: lab:1, command: [/lab/exit, "0", "1"], restart: on-failure, depends_on: [db]}
  db: {image: lab:1, healthcheck: {test: "test -e /tmp/up || { touch /tmp/up; false; }", interval: 1s, retries: 9}}
"""
    first = lab["h1"]
    done = kith(lab, first, "deploy", "-f", "-", "s", text=file)
    order = [line for line in done.stdout.split("\n") if line.startswith("Creating") or line.endswith(("running", "completed"))]
    assert order == ["Creating network s_default", "Creating service s_db", "s_db: 1/1 running", "Creating service s_seed", "s_seed: completed", "Creating service s_app",
                     "s_app: 1/1 running"], done.stdout
    # What never comes up is said, and how to see more.
    done = kith(lab, first, "deploy", "-f", "-", "--timeout", "4", "t", check=False,
                text="services: {a: {image: lab:1, command: [/lab/exit, \"3\"]}}")
    assert done.returncode == 1 and "t_a: only 0 of 1 run at the timeout" in done.stderr and "kith service ps t_a" in done.stderr, done
    done = kith(lab, first, "deploy", "-f", "-", "--timeout", "4", "u", check=False,
                text="services: {a: {image: lab:1, command: [/lab/exit, \"3\"], restart: on-failure}, "
                     "b: {image: lab:1, depends_on: {a: {condition: service_completed_successfully}}}}")
    assert done.returncode == 1 and "u_a: only 0 of 1 have completed at the timeout" in done.stderr, done
    assert "u_b" not in first.services()
    done = kith(lab, first, "deploy", "-f", "-", "--prune", "s", text="services: {db: {image: lab:1}}")
    assert "Removing service s_app" in done.stdout, done.stdout
    wait_for(lambda: lab["h2"].services() == ["s_db", "t_a", "u_a"], 5, "the second host knows")


@case(hosts=1)
def deploy_fails_when_what_it_deployed_does_not_stay_up(lab):
    def deploy(name, *options, **service):
        text = json.dumps({"services": {"a": {"image": lab.image, "restart": "always", "stop_grace_period": "1s", **service}}})
        return kith(lab, lab["h1"], "deploy", "-f", "-", *options, name, text=text, check=False)

    dies_soon = ["/lab/exit", "3", "3"]
    for action, words in (("rollback", "the update failed and is rolled back"), ("pause", "update paused")):
        settings = {"update_config": {"failure_action": action, "monitor": "9s"}}
        assert deploy(action, deploy=settings).returncode == 0
        done = deploy(action, deploy=settings, command=dies_soon)
        assert done.returncode == 1 and f"{action}_a: {words}" in done.stderr, done
    again = deploy("pause", "--timeout", "8", deploy=settings, command=dies_soon)
    assert again.returncode == 1, again

    nowhere = deploy("g", "--timeout", "3", deploy={"mode": "global", "placement": {"constraints": ["node.hostname==pi"]}})
    assert nowhere.returncode == 1 and "No available host meets its constraints" in nowhere.stderr, nowhere
    assert deploy("g", deploy={"mode": "global"}).stdout.endswith("g_a: 1/1 running\n")

    # A command that succeeds and is run again has not failed.
    periodic = {"command": ["/lab/exit", "0", "4"], "deploy": {"restart_policy": {"delay": "1s"}}}
    assert deploy("p", **periodic).returncode == 0
    wait_for(lambda: any(task["failures"] > 1 for task in lab["h1"].kith.get("/kith/v1/tasks") if task["service"] == "p_a"), 30)
    assert deploy("p", "--timeout", "20", **periodic).returncode == 0


@case(hosts=1, seconds=180)
def deploy_does_not_succeed_while_status_calls_a_service_degraded_or_down(lab):
    host, = lab

    def deploy(name, timeout, **services):
        text = json.dumps({"services": {key: {"image": lab.image, "stop_grace_period": "1s", **one} for key, one in services.items()}})
        return kith(lab, host, "deploy", "-f", "-", "--timeout", str(timeout), name, text=text, check=False)

    def health(name):
        return next(one for one in host.kith.get("/kith/v1/health") if one["name"] == name)

    # Its fourth run lasts and passes its check, but status speaks of a crash loop for a minute.
    shaky = {"restart": "always", "volumes": ["/runs"], "healthcheck": {"test": "test $$(wc -l < /runs/n) -gt 3", "interval": "1s"},
             "command": ["sh", "-c", "echo >> /runs/n; test $$(wc -l < /runs/n) -gt 3 && exec /lab/term"]}
    deploy("s", 1, a=shaky)
    wait_for(lambda: health("s_a")["state"] == "degraded", 60, "it runs after three failures")
    done = deploy("s", 3, a=shaky)
    assert done.returncode == 1 and f"s_a: still degraded at the timeout. {health('s_a')['reason']}" in done.stderr, done
    fixed = deploy("s", 30, a={"restart": "always"})
    assert fixed.returncode == 0, fixed

    # The first service fails while deploy waits for the second.
    done = deploy("t", 20, a={"restart": "no", "command": ["/lab/exit", "3", "7"]},
                  b={"restart": "always", "command": ["sh", "-c", "sleep 11; touch /tmp/up; exec /lab/term"],
                     "healthcheck": {"test": "test -e /tmp/up", "interval": "1s", "retries": 60}})
    assert "t_a: 1/1 running" in done.stdout and "t_b: 1/1 running" in done.stdout, done
    assert done.returncode == 1 and health("t_a")["reason"] in done.stderr, done
