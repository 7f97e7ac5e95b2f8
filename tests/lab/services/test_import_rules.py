"""After `kith import swarm`, a service behaves as it did under Swarm. `./run chaos --import` tries random ones."""

import json
from pathlib import Path

import app_versions
import suggestions
import swarms
from cases import case, slots
from lab import wait_for

IDLE = "trap exit TERM; sleep 1d & wait"


def hosts_of(lab, service):
    return sorted(host.name for host in lab if host.init for _ in host.engine.containers(service))


def inside(lab, service, script):
    return [host.docker("exec", one["Id"], "sh", "-c", script).strip()
            for host in lab if host.init for one in host.engine.containers(service)]


@case(hosts=3, patient=True, br_netfilter=True, seconds=400)
def roles_hosts_and_ids_keep_their_meaning_also_in_a_new_deploy(lab):
    manager, second, third = lab
    swarms.form(lab)
    file = Path(lab.dir, "shop.yaml")
    file.write_text(json.dumps({"version": "3.9", "services": {
        "db": {"image": lab.image, "command": ["sh", "-c", f"echo $$WHO >> /data/rows; {IDLE}"], "volumes": ["rows:/data"],
               "environment": {"WHO": "{{.Service.ID}}/{{.Node.ID}}"},
               "deploy": {"mode": "global", "placement": {"constraints": ["node.role == manager"]}}},
        **{f"port{port}": {"image": lab.image, "ports": [{"mode": "host", "published": port, "target": 80}]}
           for port in range(8001, 8005)}},
        "volumes": {"rows": {"name": "rows-{{.Task.Slot}}"}}}))
    deploy = ("stack", "deploy", "-d", "--resolve-image=never", "-c", str(file), "shop")
    manager.docker(*deploy, timeout=120)
    swarms.wait_settled(manager)

    def places():
        return {name: hosts_of(lab, name) for name in ("shop_db", *(f"shop_port{port}" for port in range(8001, 8005)))}

    before, (who,) = places(), inside(lab, "shop_db", "cat /data/rows")
    swarms.run(manager)
    assert places() == before
    manager.kith_docker(*deploy, timeout=120)
    manager.kith_docker("service", "update", "--force", "shop_db", timeout=120)
    assert places() == before and inside(lab, "shop_db", "cat /data/rows")[0].split() == [who] * 3

    assert manager.kith_docker("node", "ls", "-f", "role=worker", "--format", "{{.Hostname}}").split() == ["h2", "h3"]
    assert "last manager" in manager.kith_docker("node", "demote", "h1", check=False).stderr
    manager.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "proxy", "--constraint", "node.hostname==h1",
                        "--replicas", "0", "--mount", "type=bind,src=/var/run/docker.sock,dst=/sock", lab.image)
    assert manager.kith.get("/services/proxy")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] == manager.kith_socket
    manager.kith_docker("node", "promote", "h3")
    wait_for(lambda: hosts_of(lab, "shop_db") == ["h1", "h3"], 60, "a promoted host meets the constraint")


@case(hosts=2, patient=True, br_netfilter=True, seconds=400)
def what_has_ended_or_waits_runs_only_when_swarm_would_run_it(lab):
    manager, worker = lab
    swarms.form(lab)
    runs = Path(lab.dir, "runs")
    runs.mkdir()
    once = ("--restart-condition", "none")
    for name, options, rest in (("dump", once, ":"), ("prune", ("--mode", "global", *once), ":"),
                                ("daily", ("--replicas", "2", "--restart-delay", "24h"), ":"),
                                ("half", ("--replicas", "2", "--restart-condition", "on-failure"), f"[ $SLOT = 1 ] || {{ {IDLE}; }}"),
                                ("crowd", ("--replicas", "3", "--replicas-max-per-node", "1", *once), IDLE),
                                ("agent", ("--mode", "global", "--constraint", "node.role==worker", *once), IDLE)):
        swarms.create(manager, name, *options, "-e", "SLOT={{.Task.Slot}}", "--mount", f"type=bind,src={runs},dst=/runs",
                      command=("sh", "-c", f"mktemp /runs/{name}.XXXXXX; {rest}"))
    wanted = {"dump": 1, "prune": 2, "daily": 2, "half": 2, "crowd": 2, "agent": 1}

    def settled():
        running = sum(len(host.engine.get("/containers/json")) for host in lab)
        return {name: len(list(runs.glob(f"{name}.*"))) for name in wanted} == wanted and running == 4

    def waiting_in_swarm():
        return [task["DesiredState"] for task in manager.engine.get("/tasks")].count("ready")

    wait_for(lambda: settled() and waiting_in_swarm() == 2, 120, "Swarm has run them", every=0.5)
    said = swarms.run(manager)
    assert "daily: it waits for its restart delay" in said and "crowd: 1 of its tasks are pending" in said, said
    wanted |= {"half": 3, "crowd": 4, "agent": 2}

    def states():
        return {one["name"]: one["state"] for one in manager.kith.get("/kith/v1/health")}

    wait_for(lambda: settled() and states()["dump"] == states()["prune"] == "completed", 60, "only what ran goes on", every=0.5)
    for host in lab:
        host.stop_agent()
        host.start_agent()
    manager.kith_docker("service", "scale", "-d", "dump=1")
    wait_for(lambda: states()["dump"] == states()["prune"] == "completed", 60, "they stay completed", every=0.5)
    assert settled()
    for name, more in (("dump", 1), ("prune", 2)):
        manager.kith_docker("service", "update", "-d", "--force", name)
        wanted[name] += more
    wait_for(settled, 90, "an update runs each slot once", every=0.5)
    manager.kith_docker("service", "rollback", "-d", "dump")
    wanted["dump"] += 1
    wait_for(settled, 90, "a rollback is an update too", every=0.5)
    assert "kith.swarm.ended" not in manager.kith.get("/services/dump")["Spec"]["Labels"]
    assert "daily: Swarm runs all its tasks again" in swarms.run(manager, "--undo")
    wanted |= {"daily": 4, "half": 5, "crowd": 6, "agent": 3}
    wait_for(settled, 90, "Swarm runs no ended service again", every=0.5)


@case(hosts=2, patient=True, br_netfilter=True, seconds=400)
def anonymous_volumes_go_on_and_outlast_both_directions(lab):
    manager, worker = lab
    swarms.form(lab)
    manager.docker("swarm", "update", "--task-history-limit", "1")
    swarms.create(manager, "db", "--mount", "type=volume,dst=/data", "--constraint", "node.role==worker", "--restart-max-attempts", "1")
    swarms.wait_settled(manager)
    inside(lab, "db", "echo swarm > /data/rows")
    volume = worker.engine.containers("db")[0]["Mounts"][0]["Name"]
    assert volume in swarms.run(manager)
    assert inside(lab, "db", "echo kith >> /data/rows; cat /data/rows") == ["swarm\nkith"]
    for _ in range(2):
        manager.kith_docker("service", "update", "--force", "db", timeout=120)
    assert inside(lab, "db", "cat /data/rows") == ["swarm\nkith"]
    assert f"{volume} for /data on h2" in swarms.run(manager, "--undo")
    assert worker.path(f"{worker.docker_root}/volumes/{volume}/_data/rows").read_text() == "swarm\nkith\n"


@case(hosts=2, patient=True, br_netfilter=True, seconds=400)
def macvlan_older_networks_and_plain_containers_are_taken_over(lab):
    manager, worker = lab
    swarms.form(lab)
    for number, host in enumerate(lab):
        card = host.run("ip", "-o", "address", "show", "to", host.address).split()[1]
        host.docker("network", "create", "--config-only", "--subnet", f"{lab.subnet}.0/24", "--gateway", f"{lab.subnet}.254",
                    "--ip-range", f"{lab.subnet}.{128 + 16 * number}/28", "-o", f"parent={card}", "settings")
    manager.docker("network", "create", "-d", "macvlan", "--scope", "swarm", "--config-from", "settings", "lan")
    manager.docker("network", "create", "-d", "overlay", "--attachable", "public")
    swarms.create(manager, "dns", "--mode", "global", "--network", "lan")
    manager.engine.call("POST", "/v1.43/services/create", {
        "Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": lab.image, "Command": ["/lab/web"], "Hostname": "shop"}},
        "Networks": [{"Target": "public"}]})
    swarms.wait_settled(manager)
    manager.docker("run", "-d", "--name", "house", "--network", "public", lab.image, timeout=120)

    def on_the_lan():
        return [f"{lab.subnet}." in shown for shown in inside(lab, "dns", "ip -o -4 address")] == [True, True]

    said = swarms.run(manager)
    assert on_the_lan() and "house on h1" in said and "cannot start again" in said, said
    assert f"{lab.subnet}." in manager.kith_docker("run", "--rm", "--network", "lan", lab.image, "ip", "-o", "-4", "address")
    manager.docker("rm", "-f", "house")
    assert "shop" in manager.kith_docker("run", "--rm", "--network", "public", lab.image, "wget", "-qO-", "web")

    manager.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "new", "--network", "lan", lab.image)
    suggestions.follow(manager, swarms.run(manager, "--undo", status=1), "service rm new")
    swarms.run(manager, "--undo")
    assert on_the_lan()


@case(hosts=1, patient=True, br_netfilter=True, seconds=400)
def the_way_back_follows_changed_data_and_leaves_what_kith_needs(lab):
    manager, = lab
    swarms.form(lab)
    manager.docker("network", "create", "-d", "overlay", "public")
    manager.docker("secret", "create", "key", "-", text="value")
    swarms.create(manager, "db", "--mount", "src=rows15,dst=/data", "--network", "public", "--secret", "key")
    swarms.wait_settled(manager)
    swarms.run(manager)
    manager.kith_docker("service", "update", "--no-resolve-image", "--mount-add", "src=rows16,dst=/data", "db", timeout=120)
    inside(lab, "db", "echo new > /data/rows")
    manager.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "site", "--network", "public", "--secret", "key",
                        lab.image)
    refusal = swarms.run(manager, "--undo", status=1)
    assert "no longer mounts rows15" in refusal and "network public: kith keeps its own for site" in refusal, refusal
    suggestions.follow(manager, refusal, "--mount-add")
    swarms.run(manager, "--undo")
    assert inside(lab, "db", "cat /data/rows") == ["new"] and hosts_of(lab, "site") == ["h1"]
    swarms.run(manager)
    assert inside(lab, "db", "cat /data/rows /run/secrets/key") == ["new\nvalue"]

    # The tag gets another image, which has never run on the data.
    image = manager.engine.containers("db")[0]["ImageID"]
    app_versions.build(manager, "newer", lab.image)
    suggestions.follow(manager, swarms.run(manager, "--undo", status=1), f"--image {image}")
    swarms.run(manager, "--undo")
    container, = manager.engine.containers("db")
    assert container["ImageID"] == image and "io.kith.task" not in container["Labels"]
    assert inside(lab, "db", "cat /data/rows") == ["new"]


@case(hosts=3, patient=True, br_netfilter=True, seconds=500)
def the_way_back_starts_each_replica_where_it_ran(lab):
    manager, _, third = lab
    swarms.form(lab)
    for host in list(lab)[1:]:
        swarms.update(manager, "node", "--label-add", "disk=ssd", host.name)
    on_second = ("--constraint", "node.hostname==h2", "-p", "mode=host,published=8080,target=80")
    # Each start of the first replica fails once. If both failed at one instant, Swarm itself could swap their hosts.
    fails_once = f"if [ $SLOT = 2 ] || rm /data/failed; then {IDLE}; else touch /data/failed; exit 1; fi"
    swarms.create(manager, "db", "--replicas", "2", "--constraint", "node.labels.disk==ssd", "--restart-delay", "1s",
                  "--mount", "src=rows-{{.Task.Slot}},dst=/data", "-e", "SLOT={{.Task.Slot}}", command=("sh", "-c", fails_once))
    swarms.create(manager, "web", *on_second)
    swarms.wait_settled(manager)
    wait_for(lambda: inside(lab, "db", "ls /data; pidof sleep | wc -w") == ["1", "1"], 120, "each replica has started again")
    inside(lab, "db", "echo $SLOT > /data/rows")
    swarms.create(manager, "idle", *on_second)
    swarms.run(manager)

    swarms.update(manager, "node", "--label-rm", "disk", third.name)
    refusal = swarms.run(manager, "--undo", status=1)
    suggestions.follow(manager, refusal, "--label-add")
    swarms.run(manager, "--undo")
    wait_for(lambda: sorted(inside(lab, "db", "echo $SLOT $(cat /data/rows)")) == ["1 1", "2 2"], 60, "each replica has its rows")
    assert (hosts_of(lab, "web"), hosts_of(lab, "idle")) == (["h2"], [])
    manager.docker("service", "rm", "web")
    wait_for(lambda: hosts_of(lab, "idle") == ["h2"], 60, "Swarm starts the pending task once the port is free")


@case(hosts=2, patient=True, br_netfilter=True, seconds=400)
def a_replica_that_swarm_would_not_start_on_its_data_gets_its_node_or_stays_in_kith(lab):
    manager = lab[0]
    swarms.form(lab)
    for host in lab:
        swarms.update(manager, "node", "--label-add", "cell=yes", host.name)
    swarms.create(manager, "cells", "--replicas", "2", "--replicas-max-per-node", "1", "--constraint", "node.labels.cell==yes",
                  "--mount", "src=cell-{{.Task.Slot}},dst=/data")
    swarms.create(manager, "removed")
    swarms.wait_settled(manager)
    (first,), (second,) = (slots(lab, "cells")[slot] for slot in (1, 2))
    swarms.update(manager, "node", "--availability", "drain", first)
    wait_for(lambda: hosts_of(lab, "cells") == [second], 60, "the first replica is pending")
    swarms.update(manager, "node", "--label-rm", "cell", first)
    for name, host in (("drained", first), ("nowhere", "gone")):
        swarms.create(manager, name, "--constraint", f"node.hostname=={host}", "--mount", f"src={name},dst=/data")
    swarms.run(manager)

    manager.kith_docker("node", "update", "--availability", "active", first)
    manager.kith_docker("service", "update", "-d", "--constraint-rm", "node.hostname==gone",
                        "--constraint-add", f"node.hostname=={second}", "nowhere")
    manager.kith_docker("service", "rm", "removed")
    for name in ("drained", "nowhere", "cells"):
        wait_for(lambda: inside(lab, name, f"echo {name} | tee /data/rows") == [name], 60, f"{name} runs in kith", every=0.5)

    def staying():
        return {one["Id"] for host in lab for name in ("nowhere", "cells") for one in host.engine.containers(name)}

    before, refusal = staying(), swarms.run(manager, "--undo", status=1)
    for part in ("--label-add kith.import=active", "service rm nowhere", "service rm cells", "service rm removed"):
        suggestions.follow(manager, refusal, part)
    swarms.run(manager, "--undo")
    assert [one["Spec"]["Name"] for one in manager.engine.get("/services")] == ["drained"]
    assert hosts_of(lab, "drained") == [first] and inside(lab, "drained", "cat /data/rows") == ["drained"]
    assert manager.engine.get(f"/nodes/{first}")["Spec"]["Availability"] == "active"
    assert sorted(manager.services()) == ["cells", "nowhere"] and staying() == before


@case(hosts=4, agents=False, patient=True, br_netfilter=True, seconds=600)
def each_refusal_ends_with_the_command_that_it_suggests(lab):
    manager, second, lost, outside = lab
    manager.docker("swarm", "init", "--advertise-addr", manager.address)
    token = manager.docker("swarm", "join-token", "-q", "manager").strip()
    for host in (second, lost):
        host.docker("swarm", "join", "--token", token, f"{manager.address}:2377", "--advertise-addr", host.address)
    lab.start_agents([manager, second, outside], timeout=120)
    on = ("--constraint", "node.hostname!=h3")
    swarms.create(manager, "marked", *on, "--replicas", "0", "--label", 'kith.import={"replicas":4000000000}')
    swarms.create(manager, "eager", *on, "--replicas", "0", "--label", "io.kith.failover=eager", "--mount", "src=eager,dst=/data")
    swarms.create(manager, "everywhere", *on, "--mode", "global", "--mount", "src=own,dst=/data")
    swarms.create(manager, "stuck", *on, "--update-order", "start-first", "--update-failure-action", "pause")
    # Scaling down drops the slot that does not run.
    swarms.create(manager, "gaps", *on, "--replicas", "2", "-e", "SLOT={{.Task.Slot}}", "--restart-delay", "1h",
                  command=("sh", "-c", f"[ $SLOT = 1 ] || {{ {IDLE}; }}"))
    wait_for(lambda: hosts_of(lab, "stuck") and len(hosts_of(lab, "everywhere")) == 2 and len(hosts_of(lab, "gaps")) == 1
             and "ready" in [task["DesiredState"] for task in manager.engine.get("/tasks")], 120, "they run", every=0.5)
    swarms.update(manager, "service", "-d", "--replicas", "1", "gaps")
    swarms.update(manager, "service", "-d", "--no-resolve-image", "--entrypoint", "/missing", "stuck")
    swarms.update(manager, "node", "--label-add", "kith.import=yes", "h1")
    swarms.update(manager, "node", "--availability", "pause", "h2")
    manager.kith_docker("node", "update", "--availability", "pause", "h1")
    manager.kith_docker("service", "create", "-d", "--name", "own", "--replicas", "0", "--constraint", "node.role == worker", lab.image)
    lost.power_off()
    wait_for(lambda: manager.engine.get("/nodes/h3")["Status"]["State"] == "down", 120, "Swarm misses it", every=1)

    followed = []
    while "cannot be imported" in (said := swarms.begin(manager, "--dry-run").communicate(timeout=300)[0]):
        commands = suggestions.commands(said.partition("cannot be imported")[2])
        assert commands and len(followed) < 20, said
        for command in commands:
            wait_for(lambda: suggestions.run(manager, command) is not None, 60, command, every=1)
        followed += commands
    for part in ("node demote", "node rm --force", "node update --label-rm", "--label-rm kith.import marked", "--label-rm io.kith.failover",
                 "--availability pause h4", "--availability active h1", "--constraint-rm", "service scale", "service rollback"):
        assert any(part in command for command in followed), (part, followed)
    assert manager.engine.get("/nodes/h2")["Spec"]["Availability"] == "active"
    swarms.run(manager)


@case(hosts=1, patient=True, br_netfilter=True, seconds=300)
def the_import_tells_a_periodic_task_from_one_that_fails(lab):
    manager, = lab
    swarms.form(lab)
    for name, status in (("backup", 0), ("crash", 1)):
        swarms.create(manager, name, "--restart-delay", "1h", "--mount", f"src={name},dst=/data",
                      command=("sh", "-c", f"[ -e /data/ran ] && exit {status}; touch /data/ran; {IDLE}"))
    wait_for(lambda: inside(lab, "backup", "ls /data") == inside(lab, "crash", "ls /data") == ["ran"], 120, "they run", every=0.5)
    process = swarms.begin(manager, "--timeout", "20")
    said = process.communicate(timeout=200)[0]
    assert process.returncode == 1 and "backup: 0/1 running, 1 completed" in said and "crash: only 0 of 1" in said, said
