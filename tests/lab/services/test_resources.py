"""`kith stats`, io.kith.priority, and placement by device."""

import json
import re

import versions
from cases import case, containers, create, slots, wait_each_once, wait_known
from homelab import Homelab, service
from lab import wait_for

MB = 1 << 20
HOARD = "head -c {} /dev/zero > /dev/shm/hoard; sleep 9999"


def stats(host, *names):
    return json.loads(host.cli("stats", *names, "--format", "json"))


def by_name(rows):
    return {row["name"]: row for row in rows}


@case(hosts=2, agents=False, needs=(versions.compose,), patient=True, seconds=300)
def stats_add_up_projects_and_services_and_name_a_silent_host(lab):
    home = Homelab(lab)
    first, second = lab
    home.up("wiki", {"db": service(f"head -c {40 * MB} /dev/zero > /dev/shm/hoard"), "app": service()})
    second.docker("run", "-d", "--name=busy", "--cpus=0.2", lab.image, "sh", "-c", "while :; do :; done")
    create(first, "web", 2, "sh", "-c", HOARD.format(10 * MB))
    wait_each_once(lab, "web", 2, 60)

    def add_up():
        seen = stats(second)
        projects, services = by_name(seen["projects"]), by_name(seen["services"])
        assert 40 * MB < projects["wiki"]["memory_bytes"] < 55 * MB and projects["wiki"]["containers"] == 2, seen
        assert services["db"]["project"] == "wiki" and seen["services"][0]["name"] == "db", seen
        assert 20 * MB < services["web"]["memory_bytes"] < 35 * MB and services["web"]["hosts"] == ["h1", "h2"], seen
        assert 0.05 < services["busy"]["cpu_cores"] < 0.35 and services["web"]["cpu_cores"] < 0.02, seen
        return True

    wait_for(add_up, 60, "the figures are right", every=1)
    table = first.cli("stats")
    assert re.search(r"^wiki +[\d.]+% +4\d.\d MB +2 +h1\n  db ", table, re.M) and "MEMORY FREE" in table, table
    assert [*by_name(stats(first, "wiki")["services"])] == ["db", "app"]
    assert sorted(by_name(stats(first, "h2")["services"])) == ["busy", "web"]
    assert "no project or service 'wik'" in first.cli("stats", "wik", check=False).stderr
    metrics = second.kith.raw("GET", "/metrics")[1].decode()
    assert float(re.search(r'kith_service_memory_bytes{project="wiki",service="db",node="h1"} (\S+)', metrics)[1]) > 40 * MB
    assert 'kith_node_memory_free_bytes{node="h1"}' in metrics

    second.freeze()
    try:
        table = first.cli("stats")
    finally:
        second.thaw()
    assert "The containers of h2 are missing: it " in table and "wiki" in table and "busy" not in table, table


def shell(host, name, script):
    return host.docker("exec", host.engine.containers(name)[0]["Id"], "sh", "-c", script).strip()


@case(hosts=3, seconds=480)
def an_important_service_displaces_others_which_return_with_their_data(lab):
    first, second, third = lab
    whole = first.engine.get("/info")["MemTotal"]

    def reserving(share, *options):
        return ("--reserve-memory", str(int(whole * share)), "--stop-grace-period", "2s", *options)

    refused = first.kith_docker("service", "create", "-d", "--label", "io.kith.priority=high", lab.image, check=False)
    assert "'high'" in refused.stderr and "Use 10" in refused.stderr, refused
    on_first = ("--constraint", "node.hostname==h1")
    create(first, "wiki", 1, options=reserving(0.4, *on_first, "--mount", "type=volume,source=wiki,target=/data"))
    create(first, "cache", 1, "sh", "-c", "trap 'echo saved >> /data/notes; exit' TERM; sleep 9999 & wait",
           options=reserving(0.4, *on_first, "--mount", "type=volume,target=/data"))
    create(first, "dns", 1, options=reserving(0.7, "--constraint", "node.hostname==h2", "--label", "io.kith.priority=20"))
    for name in ("wiki", "cache", "dns"):
        wait_each_once(lab, name, 1, 60)
    create(first, "proxy", 1, options=reserving(0.7, "--label", "io.kith.priority=10"))
    wait_for(lambda: slots(lab, "proxy") == {1: ["h3"]}, 60, "proxy takes the free host")
    wait_known(lab, "proxy", 30)
    shell(first, "wiki", "echo kept > /data/notes")
    before = containers(lab, "dns")
    wait_for(lambda: "stops on h1 for proxy, which is more important" in second.cli("explain", "wiki"), 30, "the forecast says so", every=1)

    third.power_off()
    left = lab.others("h3")
    wait_for(lambda: slots(lab, "proxy", left) == {1: ["h1"]}, 90, "proxy has taken over")
    assert not slots(lab, "wiki", left) and not slots(lab, "cache", left) and containers(lab, "dns", left) == before
    for name in ("wiki", "cache"):
        wait_for(lambda: "no room beside proxy, which is more important" in second.kith_docker("service", "ps", "--no-trunc", name), 30,
                 f"{name} says why it waits", every=1)
    wait_for(lambda: re.search(r"h3.*\bwiki\b", second.cli("history", "wiki"), re.S), 30, "the history has its outage", every=1)

    third.power_on()
    third.start_agent()
    wait_for(lambda: slots(lab, "wiki") == slots(lab, "cache") == {1: ["h1"]}, 240, "both return by themselves", every=1)
    assert (shell(first, "wiki", "cat /data/notes"), shell(first, "cache", "cat /data/notes")) == ("kept", "saved")
    assert slots(lab, "proxy") == {1: ["h3"]}


@case(hosts=2, seconds=120)
def status_names_a_service_that_would_lose_a_replica_to_a_more_important_one(lab):
    share = ("--reserve-memory", str(int(lab[0].engine.get("/info")["MemTotal"] * 0.4)))
    create(lab[0], "db", 1, options=(*share, "--label", "io.kith.priority=10"))
    create(lab[0], "encoder", 3, options=share)
    wait_each_once(lab, "encoder", 3, 60)
    told = re.compile(r"1 service would lose replicas.*encoder .*stops on h\d for db", re.S)
    wait_for(lambda: told.search(lab[0].cli("status", check=False).stdout), 30, "status says so", every=1)


@case(hosts=1, seconds=300)
def only_a_task_that_really_starts_displaces_and_small_ones_do_not_wait_for_it(lab):
    host = lab[0]
    whole = host.engine.get("/info")["MemTotal"]

    def memory(share):
        return "--reserve-memory", str(int(whole * share))

    create(host, "wiki", 1, "sh", "-c", "trap '' TERM; sleep 9999", options=(*memory(0.5), "--stop-grace-period", "40s"))
    create(host, "dns", 1, options=(*memory(0.05), "--restart-delay", "1s"))
    create(host, "db", 1, options=(*memory(0.2), "--stop-grace-period", "1s", "--label", "io.kith.priority=10"))
    for name in ("wiki", "dns", "db"):
        wait_each_once(lab, name, 1, 60)

    def wiki_stays():
        return [task["DesiredState"] for task in host.kith.get("/tasks") if task["ServiceID"] == wiki] == ["running"]

    wiki = host.kith.get("/services/wiki")["ID"]
    update = ("service", "update", "-d", "--no-resolve-image", *memory(0.8), "db", "--image")
    host.kith_docker(*update, "127.0.0.1:5000/missing:1")
    wait_for(lambda: "Rejected" in host.kith_docker("service", "ps", "db"), 60, "the update is rejected", every=1)
    assert wiki_stays()

    host.kith_docker(*update, lab.image)
    wait_for(lambda: not wiki_stays(), 60, "wiki is told to stop")
    crashed = containers(lab, "dns")
    host.docker("kill", host.engine.containers("dns")[0]["Id"])
    wait_for(lambda: set(containers(lab, "dns")) - set(crashed), 30, "dns restarts")
    assert slots(lab, "wiki") and not slots(lab, "db")
    wait_for(lambda: slots(lab, "db") and not slots(lab, "wiki"), 90, "db has the room")
    wait_for(lambda: "A more important service took the room" in host.cli("history", "wiki"), 30, "the history says why", every=1)


@case(hosts=3, engine="28", patient=True, seconds=300)
def a_service_goes_straight_to_a_host_with_its_cdi_device(lab):
    fitted = lab[2]
    fitted.run("sh", "-ec", "mkdir -p /run/cdi")
    edits = {"deviceNodes": [{"path": "/dev/kfd", "hostPath": "/dev/zero"}]}
    fitted.path("/run/cdi/amd.json").write_text(json.dumps({"cdiVersion": "0.6.0", "kind": "amd.com/gpu",
                                                            "devices": [{"name": "all", "containerEdits": edits}]}))
    wait_for(lambda: fitted.engine.get("/info").get("DiscoveredDevices"), 30, "Docker has read the CDI file")
    device = {"Driver": "cdi", "DeviceIDs": ["amd.com/gpu=all"], "Capabilities": [[]]}
    request = ("--label", "io.kith.device-requests=" + json.dumps([device]))
    create(lab[0], "films", 3, options=request)
    create(lab[0], "photos", 1, options=(*request, "--mount", "type=volume,source=photos,target=/data"))
    wait_for(lambda: slots(lab, "films") == dict.fromkeys((1, 2, 3), ["h3"]) and slots(lab, "photos") == {1: ["h3"]}, 90, "all run on h3")
    assert [task["Status"]["State"] for task in lab[0].kith.get("/tasks") if task["Status"].get("Err")] == []
    assert "h1" in lab[0].cli("explain", "films.1") and "amd.com/gpu=all" in lab[0].cli("explain", "films.1")
