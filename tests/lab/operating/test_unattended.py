"""Mutes, the check for monitors, and what status and the history tell an owner who has been away."""

import json
import re
from pathlib import Path

import outside
import versions
from cases import case, create, wait_each_once
from homelab import Homelab, site
from host import Host
from lab import Lab, wait_for
from phone import Phone


def monitor(host: Host) -> str:
    """On the default port, as `200 ok`."""
    answer = host.run("curl", "--noproxy", "*", "-s", "-w", "%{http_code}", "http://127.0.0.1:7118/kith/v1/monitor")
    body, _, status = answer.rpartition("\n")
    return f"{status} {body}"


def project_states(host: Host) -> dict[str, str]:
    page = host.kith.raw("GET", "/metrics")[1].decode()
    return dict(re.findall(r'^kith_project_state\{project="(\w+)",state="(\w+)"\} 1$', page, re.MULTILINE))


def deploy(host: Host, stack: str, command: str, **keys: object) -> None:
    file = Path(host.lab.dir) / f"{stack}.yaml"
    file.write_text(json.dumps({"services": {"app": {"image": host.lab.image, "command": ["sh", "-c", command], **keys}}}))
    host.kith_docker("stack", "deploy", "-c", str(file), stack)


@case(hosts=2, needs=(outside.programs,), seconds=500)
def a_mute_holds_on_every_host_until_it_ends(lab: Lab) -> None:
    first, second = lab
    deploy(first, "shop", "sleep 3600")
    for words, why in ((("shop", "--for", "soon"), "'soon' is not a time from 1s to 30d, such as 45m"), (("shop",), "as in --for 2h"),
                       (("shpo", "--for", "1h"), "Did you mean shop?"), (("shop_app", "--for", "1h"), "Name its project, shop"),
                       (("--node", "shop", "--for", "1h"), "shop is a project")):
        refused = first.cli("alerts", "mute", *words, check=False)
        assert refused.returncode == 1 and why in refused.stderr, refused
    phone = Phone(first, "5s")

    assert "Muted project shop until" in second.cli("alerts", "mute", "shop", "--for", "1h")
    deploy(first, "shop", "exit 3")
    wait_for(lambda: "keeps failing" in first.cli("status"), 90, "status still shows the fault", every=1)
    phone.expect_silence()

    second.cli("alerts", "mute", "h2", "--for", "100s")
    wait_for(lambda: "Muted:      host h2 until" in first.cli("status"), 10, "the other host has the mute")
    second.power_off()
    first.kill_agent()
    first.start_agent()
    wait_for(lambda: "h2 is down" in first.cli("status"), 30, "h2 is missed", every=1)
    phone.expect_silence()
    assert first.cli("status").count("Muted:") == 2
    assert "shop_app keeps failing" not in phone.expect("] h2 is down")
    assert first.cli("status").count("Muted:") == 1

    assert first.cli("alerts", "unmute", "shop") == "Unmuted project shop.\n"
    phone.expect("] shop_app keeps failing")
    assert "'shop' is not muted" in first.cli("alerts", "unmute", "shop", check=False).stderr
    assert "Muted host h2" in first.cli("alerts", "mute", "h2", "--for", "3d"), "its version is unknown by now"


@case(hosts=3, needs=(outside.programs,), seconds=400)
def a_mute_of_one_host_does_not_hide_a_lost_majority(lab: Lab) -> None:
    first, second, third = lab
    create(first, "db", 1, options=("--label", "io.kith.failover=majority", "--constraint", "node.hostname==h1"))
    wait_each_once(lab, "db", 1, 90)
    phone = Phone(first, "5s")
    first.cli("alerts", "mute", "h2", "--for", "1h")
    third.power_off()
    phone.expect("h3 is down")
    second.power_off()
    wait_for(lambda: any("h2 is down" in one and "db" in one for one in phone.unread()), 120, "the outage is sent", every=1)


@case(hosts=2, patient=True, needs=(outside.programs,), seconds=300)
def a_degraded_service_that_goes_down_is_sent_again(lab: Lab) -> None:
    first, second = lab
    create(first, "web", 2, options=("--replicas-max-per-node", "1"))
    wait_each_once(lab, "web", 2, 60)
    phone = Phone(first, "5s")
    first.kith_docker("node", "update", "--availability", "drain", second.name)
    phone.expect("] web.", "is pending")
    first.kith_docker("node", "update", "--availability", "drain", first.name)
    phone.expect("] web is down\n", "is pending")


@case(hosts=2, agents=False, patient=True, needs=(versions.compose,), seconds=400)
def a_monitor_and_the_metrics_follow_the_projects(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = lab
    assert monitor(nuc) == "200 ok"
    home.up("wiki", {"app": site(8001)})
    home.protect()
    wait_for(lambda: monitor(nas) == monitor(nuc) == "200 ok" and project_states(nuc) == {"wiki": "up"}, 60, "all is well", every=1)

    deploy(nas, "shop", "exit 3", deploy={"restart_policy": {"condition": "none"}})
    wait_for(lambda: monitor(nuc) == "503 down" and project_states(nuc) == {"shop": "down", "wiki": "up"}, 60, "shop is down", every=1)
    nas.kith_docker("stack", "rm", "shop")
    wait_for(lambda: monitor(nuc) == "200 ok", 60, "shop is gone", every=1)

    nuc.docker("run", "-d", "--name", "squatter", "-p", "8001:8001", lab.image)
    wait_for(lambda: monitor(nas) == "503 unprotected", 120, "the standby cannot run wiki", every=1)
    assert "at risk" in nas.cli("status")


@case(hosts=2, agents=False, patient=True, needs=(versions.compose,), seconds=400)
def status_shows_the_last_drill(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = lab
    home.up("wiki", {"app": site(8001)})
    home.protect()
    assert "Last drill: never" in home.run(nas, "kith status")
    home.run(nas, "kith drill")
    wait_for(lambda: re.search(r"Last drill: \d+ s ago\. Passed: down for [\d.]+ s on the way to h2", home.run(nuc, "kith status")), 20,
             "the standby shows it", every=1)


@case(hosts=3, seconds=300)
def the_history_selects_a_project_and_a_time_and_sums_up(lab: Lab) -> None:
    first, second, third = lab
    for stack, host in (("shop", third), ("blog", first)):
        deploy(first, stack, "sleep 3600", deploy={"placement": {"constraints": [f"node.hostname=={host.name}"]}})
        wait_each_once(lab, f"{stack}_app", 1, 60)
    assert first.cli("history", "shop") == "No incident of shop was recorded in the last year.\n"
    wait_for(lambda: "2 up" in second.cli("status"), 30, "both are up", every=1)
    third.power_off()
    wait_for(lambda: "An outage is not over yet" in second.cli("history", "shop"), 60, "shop is down", every=1)
    deploy(first, "shop", "sleep 3600")
    wait_for(lambda: "came back on" in second.cli("history", "shop"), 60, "shop runs elsewhere", every=1)

    shown = second.cli("history", "-p", "shop", "--since", "2d")
    down_for, total = re.findall(r"(?:\n  shop_app +|Total downtime of shop since .*: )(\d+) s", shown)
    assert down_for == total
    assert "Total downtime in the last year" in second.cli("history")
    assert json.loads(second.cli("history", "blog", "--format", "json")) == []
    wait_for(lambda: second.cli("history", "--since", "1s").endswith(": none.\n"), 10, "nothing was down in the last second", every=0.5)
    assert "Did you mean shop?" in second.cli("history", "shpo", check=False).stderr
    assert "such as 10m" in second.cli("history", "--since", "lately", check=False).stderr
