"""Traffic goes only to replicas that this host can reach."""

import time

from cases import case, create, down
from lan import container, deploy
from polling import wait_for
from traffic import Client, ask_once


@case(hosts=3, alone=True)
def a_replica_behind_a_broken_path_is_left_out_within_five_seconds(lab):
    h1, h2, h3 = lab
    h1.kith_docker("service", "create", "-d", "--name", "web", "--mode", "global", "--constraint", "node.hostname!=h1", "-p", "8080:80",
                   lab.image, "/lab/web")
    seen = set()

    def both_answer():
        seen.add(ask_once(h1, h1.address, 8080, patience=1))
        return len(seen - {None}) == 2

    wait_for(both_answer, 30, "both replicas answer")
    assert h1.cli("doctor", check=False).returncode == 0
    with Client(h1, h1.address, 8080, patience=0.9) as client:
        lab.cut_between(["h1"], ["h3"])  # h2 vouches for h3, so it is never declared dead
        cut = time.monotonic()
        found = h1.cli("doctor", check=False)
        wait_for(lambda: time.monotonic() > cut + 8, 10)
    assert found.returncode and "h3" in found.stdout, found.stdout
    assert client.failures and max(one.begun for one in client.failures) < cut + 5, client.summary()
    lab.heal_all()
    assert "h3" not in "".join(line for line in h1.cli("doctor", check=False).stdout.splitlines() if "7119" in line)
    seen.clear()
    wait_for(both_answer, 15, "both answer again")


@case(hosts=2)
def the_only_replica_is_reached_while_only_its_agent_is_down(lab):
    h1, h2 = lab
    create(h1, "db", 1, "/lab/web", options=("--mount", "src=data,dst=/data", "--constraint", "node.hostname==h1", "-p", "8080:80"))
    wait_for(lambda: ask_once(h2, h2.address, 8080, patience=1), 30, "it answers")
    with Client(h2, h2.address, 8080) as client:
        h1.kill_agent()
        wait_for(lambda: down(h2, "h1"), 20, "h1 is declared dead")
        for _ in range(10):
            assert ask_once(h2, h2.address, 8080, patience=1)
    assert not client.failures, client.summary()

    # After a reboot its container is gone, and stays unconfirmed while Docker is down.
    h1.power_off()
    wait_for(lambda: "dnat" not in h2.run("nft", "list", "chain", "ip", "kith", "to-tcp-8080", check=False), 10, "nothing is sent to it")
    h1.power_on()
    h1.stop_docker()
    h1.start_agent()
    wait_for(lambda: "h1" in [node["name"] for node in h2.kith.get("/kith/v1/nodes") if node["state"] not in ("down", "dead")], 20)
    with Client(h2, h2.address, 8080) as client:
        wait_for(lambda: time.monotonic() > h1.agent_started + 3, 10)
    assert {one.fault for one in client.attempts} == {"Connection refused"}
    h1.start_docker()
    wait_for(lambda: ask_once(h2, h2.address, 8080, patience=1), 40, "it answers again")


@case(hosts=1, seconds=180)
def a_half_closed_connection_gets_a_reply_after_more_than_a_minute(lab):
    h1, = lab
    deploy(h1, "s", {"db": {"command": ["nc", "-ll", "-p", "5000", "-e", "sh", "-c", "read wait; sleep $$wait; echo late"]}, "web": {}})

    def reply_after(seconds):
        return h1.docker("exec", container(h1, "s_web"), "sh", "-c", f"echo {seconds} | timeout 75 nc db 5000", timeout=90)

    wait_for(lambda: reply_after(0) == "late\n", 20, "the virtual IP answers")
    assert reply_after(65) == "late\n"
