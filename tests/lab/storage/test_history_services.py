"""`kith history` for services whose containers outlive their Docker."""

import json

from cases import case, wait_each_once
from lab import Lab
from lan import deploy, on
from polling import wait_for
from traffic import ask_once


@case(hosts=3, systemd=True, seconds=300)
def without_docker_a_service_is_down_only_if_it_shares_a_network(lab: Lab) -> None:
    first, _, viewer = lab
    web = {"command": "/lab/web", "deploy": on(first)}
    deploy(viewer, "alone", {"web": web | {"ports": [{"target": 80, "published": 8080, "mode": "host"}]}})
    deploy(viewer, "pair", {"front": web, "back": web})
    for service in ("alone_web", "pair_front", "pair_back"):
        wait_each_once(lab, service, 1, 60)
    wait_for(lambda: ask_once(viewer, first.address, 8080), 30, "the service answers")

    def down() -> set[str]:
        return {one["name"] for incident in json.loads(viewer.cli("history", "--format", "json")) for one in incident["outages"]}

    first.systemctl("kill", "--kill-who=main", "--signal=STOP", "docker")
    try:
        wait_for(lambda: down() >= {"pair_front", "pair_back"}, 40, "the history has the pair", every=1)
        assert ask_once(viewer, first.address, 8080) and "alone_web" not in down(), down()
    finally:
        first.systemctl("kill", "--kill-who=main", "--signal=CONT", "docker")
