"""A converted project has one writer, keeps its host names, and is not stranded by `kith uninstall`."""

import json

import suggestions
import versions
from bare_host import attempt, shell, strip
from cases import case
from folders import own_folders, put
from homelab import GATE
from installation import form_cluster
from lab import wait_for
from project_shell import Terminal, service


def terminal(host, folder, services=None):
    sh = Terminal(host)
    sh.folder = f"{host.lab.dir}/srv/{folder}"
    if services:
        sh.write(services)
    return sh


def waiting_reason(sh):
    def reason():
        return next((line for line in sh.attempt("kith status")[1].splitlines() if "a second instance on the same data" in line), None)

    return wait_for(reason, 60, "status says that the task waits", every=1)


@case(hosts=1, patient=True, needs=(versions.compose,), seconds=420)
def a_task_waits_for_a_second_instance(lab):
    host, root = lab[0], own_folders(lab)
    db = service("db", volumes=["./data:/data", f"{root}/media:/media"], network_mode="none")
    sh = terminal(host, "shop", {"db": db | {"container_name": "db"}})
    sh("kith deploy")
    sh.attempt("compose create")
    wait_for(lambda: not sh("compose ps -aq"), 20, "Compose's container is removed")

    sh("kith stop; compose up -d; docker -H unix://$KITH_SOCKET service scale -d shop_db=1")
    reason = waiting_reason(sh)
    assert not lab.running("shop_db")
    suggestions.follow(host, reason, "docker stop")
    lab.wait_running("shop_db", 1, 30)

    terminal(host, "other", {"db": db | {"deploy": {"replicas": 2}}})("kith deploy --timeout 60")

    sh("docker rm db; mv ../shop ../store")
    sh = terminal(host, "store", {"db": db | {"container_name": "db", "volumes": ["./data:/data"]}})
    assert "container_name db belongs to the project shop" in sh("kith deploy", 1)
    sh.write({"db": db})
    sh("kith deploy -d")
    suggestions.follow(host, waiting_reason(sh), "kith stop")
    wait_for(lambda: sh("cat data/events").split()[::2] == ["start", "stop"] * 3 + ["start"], 30, "no two runs have overlapped", every=1)


@case(hosts=1, patient=True, needs=(versions.compose,), seconds=420)
def an_adoption_keeps_host_names_and_retires_the_old_containers(lab):
    host = lab[0]
    own_folders(lab)
    services = {"db": service("db", volumes=["./data:/data", "/cache"], container_name="keeper", labels={"backup": "stop"}),
                "tool": service("tool", volumes=[f"{host.docker_socket}:/var/run/docker.sock"])}
    sh = terminal(host, "shop", services)
    name = sh("compose up -d; docker exec keeper sh -c 'mkdir -p /empty /var/cache/apt /var/cache/bind; "
              "echo kept | tee /note /tmp/db /var/cache/apt/list /var/cache/bind/zone > /cache/note; hostname'").strip()
    subnet = host.engine.get("/networks/shop_default")["IPAM"]["Config"][0]["Subnet"]
    plan = sh("kith deploy --adopt --dry-run")
    assert all(words in plan for words in (f"leaves {subnet}", "no longer knows keeper", "shop_tool has Docker's socket")), plan

    for command in ("kith deploy --adopt </dev/null", "echo n | kith deploy --adopt", "echo n | kith protect"):
        said = sh(f"{command} 2>&1", 1)
        assert "keeper has written outside its mounts: /note, /tmp/db and /var/cache/bind/zone\n" in said and "/empty" not in said, said
        assert not host.services() and len(sh("compose ps -q").split()) == 2

    assert f"kith-old-{name}\n" in sh("kith deploy --adopt --yes")
    assert "No such container" in sh("docker stop keeper", 1) and "only keeps the old files" in sh(f"docker start kith-old-{name}", 1)
    assert not sh("compose ps -aq") and len(sh("docker ps -aq -f label=backup=stop").split()) == 1
    assert sh(f"docker cp kith-old-{name}:/note .; cat note") == "kept\n"

    def host_name(key):
        return sh(f"kith exec {key} hostname").strip()

    def container(key):
        return host.engine.containers(f"shop_{key}")[0]["Id"][:12]

    sh.write(services | {"new": service("new")})
    assert "Updating" not in sh("kith deploy")
    new = host_name("new")
    sh(f"kith stop; docker volume prune -f; kith start; kith exec new ping -c1 {name}")
    assert [host_name(key) for key in ("db", "new", "tool")] == [name, new, container("tool")]

    # As a release before 0.4.0 has deployed it.
    sh("docker -H unix://$KITH_SOCKET service update -d --label-rm kith.hostname shop_new; kith restart new")
    before = container("new")
    assert "Updating" not in sh("kith deploy") and host_name("new") == before
    sh.write(services | {"new": service("new", environment={"EDITED": "1"})})
    sh("kith deploy")
    assert host_name("new") == before != container("new")

    said = sh("kith eject --yes; compose up -d")
    assert f"hostname: {name}" in said and "/cache of db is the anonymous volume" in said, said
    assert sh("docker ps -aq -f name=kith-old; docker exec keeper cat /cache/note") == "kept\n"


@case(hosts=2, patient=True, needs=(versions.compose,), seconds=240)
def eject_says_that_its_own_deploy_removes_the_files_of_old_containers(lab):
    own_folders(lab)
    here, there = (terminal(host, "shop", {"db": service("db", volumes=["./data:/data"])}) for host in lab)
    there("kith deploy; kith down")
    note = "the files that db had outside volumes before its adoption are removed"
    said = here("kith eject", 1)
    assert "it is deployed once more" in said and note not in said, said
    assert note in here("compose create; kith eject", 1)


@case(hosts=1, patient=True, engine="28", needs=(versions.compose,), seconds=240)
def a_container_too_large_to_copy_is_renamed(lab):
    own_folders(lab)
    sh = terminal(lab[0], "shop", {"db": service("db", volumes=["./data:/data"])})
    sh("compose up -d; docker exec shop-db-1 truncate -s 2G /sparse")
    for consent in ("--yes", ""):
        assert "is only renamed" in (said := sh(f"kith deploy --adopt {consent} 2>&1"))
    assert "No such container" in sh("docker restart shop-db-1", 1) and "/sparse" in sh("docker diff $(compose ps -aq)")
    suggestions.follow(lab[0], said, "docker rm")


@case(hosts=3, patient=True, needs=(versions.compose,), seconds=420)
def a_project_of_the_same_name_on_the_standby_is_left_alone(lab):
    own_folders(lab)
    services = {"db": service("db", volumes=["./data:/data"]), "web": service("web")}
    home = terminal(lab[0], "shop", services | {"web": service("web", network_mode="host")})
    assert "about 20 s, because shop_web uses the host's network" in home("kith protect --dry-run")
    home.write(services)
    others = {host.name: terminal(host, "other/shop", services) for host in lab.others("h1")}
    for other in others.values():
        other("compose up -d")
    name = home("kith protect --yes >&2; kith exec db hostname")
    standby = lab[lab[0].kith.get("/kith/v1/projects")[0]["standbys"][0]]
    away, other = terminal(standby, "shop"), others[standby.name]
    home(f"kith move --stack shop {standby.name}")
    theirs = other("compose up -d --force-recreate; compose ps -q")
    standby.stop_agent()
    standby.start_agent()
    wait_for(lambda: away("kith exec web ping -c1 tasks.db"), 60, "the restarted agent knows the tasks' addresses", every=1)
    assert away("kith deploy --adopt >&2; kith exec db hostname") == name
    assert "second" not in away.attempt("kith doctor")[1]
    assert "another Compose project named shop" in away("kith eject --yes", 1)
    assert other("compose ps -q") == theirs and len(theirs.split()) == 2

    other("compose down")
    other.write({"notes": service("notes")})
    theirs = other("compose up -d; compose ps -q notes")
    away("kith exec db sh -c 'echo rows > /data/rows'")
    assert "--remove-orphans in either folder" in away("kith eject --yes")
    assert away("compose up -d >&2; compose exec -T db cat /data/rows").strip() == "rows"
    assert other("compose ps -q notes") == theirs


@case(hosts=3, agents=False, systemd=True, patient=True, disk_mb=2000, seconds=420)
def uninstalling_strands_no_project(lab):
    home, folder = lab[0], "/var/data/shop"
    lab.each(strip)
    form_cluster(*lab)
    put(home, f"{folder}/compose.yaml", json.dumps({"services": {"db": service("db", volumes=["./data:/data"])}}))
    shell(home, f"cd {folder}; mkdir data; touch data/kept; kith protect --yes")
    standby = lab[home.kith.get("/kith/v1/projects")[0]["standbys"][0]]
    third, = (host for host in lab if host not in (home, standby))

    def refusal(host, place=folder):
        done = attempt(host, "kith uninstall")
        assert done.returncode == 1 and f"`kith eject` in {place}" in done.stderr and host.unit_property("ActiveState") == "active", done
        return done.stderr

    suggestions.follow(home, refusal(home), "kith move")
    assert home.path(GATE).exists() and not third.path(GATE).exists()
    assert "Moving this host's tasks" in shell(home, "kith uninstall")
    assert not home.path(GATE).exists()
    assert "no majority" in (said := refusal(third))
    suggestions.follow(third, said, "kith protect --off", answer="y")
    assert "`kith eject`" in suggestions.follow(third, said, "--force")
    suggestions.follow(standby, refusal(standby, "its folder"), "kith eject", folder, answer="y")
    assert "No other host can take tasks" in shell(standby, f"kith uninstall; test -e {folder}/data/kept")
