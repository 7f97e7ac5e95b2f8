"""Tasks move only for a reason, and follow io.kith.prefer and io.kith.apart."""

import json

from cases import case, containers, create, slots, wait_each_once, wait_known
from copies import LABELS, wait_standby
from lab import wait_for


def moves_told(host):
    events = map(json.loads, host.kith.raw("GET", "/kith/v1/events")[1].decode().splitlines())
    return [event["text"] for event in events if event["action"] == "move"]


def in_container(host, service, script):
    return host.docker("exec", host.engine.containers(service)[0]["Id"], "sh", "-c", script).strip()


@case(hosts=3, patient=True)
def other_services_move_nothing_until_a_user_asks(lab):
    first = lab[0]
    create(first, "chat", 2)
    wait_each_once(lab, "chat", 2, 30)
    before = containers(lab, "chat")
    busy, = slots(lab, "chat")[1]
    for name in ("zigbee", "mqtt", "backup"):
        create(first, name, 1, options=("--constraint", f"node.hostname=={busy}"))
        wait_known(lab, name, 30)
    assert [(move["slot"], move["by_itself"]) for move in first.kith.get("/kith/v1/moves")] == [("chat.1", False)]
    assert containers(lab, "chat") == before

    assert "chat.1 runs on" in first.cli("rebalance", timeout=60)
    wait_each_once(lab, "chat", 2, 30)
    wait_known(lab, "chat")
    words = f"from {busy} to {slots(lab, 'chat')[1][0]}, because the move was requested"
    assert moves_told(first) == [f"chat.1 moves {words}"]
    target = lab[slots(lab, "chat")[1][0]]
    assert target.stop_agent() == 0
    target.start_agent()
    wait_for(lambda: words in target.cli("explain", "chat", check=False).stdout, 30, "the new agent knows the last move")


@case(hosts=3, seconds=420)
def services_return_to_their_preferred_host_with_their_data_and_stay_apart(lab):
    first, _, nuc = lab
    refused = first.kith_docker("service", "create", "-d", "--label", "io.kith.prefer=h3", lab.image, check=False)
    assert "'h3'" in refused.stderr and "io.kith.prefer=node.hostname==" in refused.stderr, refused
    prefer = ("--label", "io.kith.prefer=node.hostname==h3")
    create(first, "dns1", 1, options=(*prefer, "--label", "io.kith.apart=dns2"))
    create(first, "dns2", 1)
    create(first, "db", 1, options=(*prefer, *LABELS, "--label=io.kith.failover=majority", "--mount", "type=volume,source=db,target=/data"))
    wait_for(lambda: slots(lab, "dns1") == slots(lab, "db") == {1: ["h3"]} and slots(lab, "dns2"), 90, "both run on h3")
    standby = wait_standby(first)
    dns2 = containers(lab, "dns2")

    nuc.power_off()
    others = lab.others("h3")
    wait_for(lambda: standby.engine.running("db") and slots(lab, "dns1", others), 90, "both fail over")
    assert slots(lab, "dns1", others) != slots(lab, "dns2", others)
    assert "io.kith.prefer=node.hostname==h3 is not met: it cannot use h3 (dead)" in first.cli("explain", "dns1")
    in_container(standby, "db", "echo written away > /data/f")
    nuc.power_on()
    nuc.start_agent()
    wait_for(lambda: slots(lab, "dns1") == slots(lab, "db") == {1: ["h3"]}, 240, "both return", every=0.5)
    assert in_container(nuc, "db", "cat /data/f") == "written away"
    assert containers(lab, "dns2") == dns2
    assert sum(text.endswith("because io.kith.prefer asks for h3") for text in moves_told(first)) == 2, moves_told(first)
