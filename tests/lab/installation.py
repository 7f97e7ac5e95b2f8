"""`kith install` on bare hosts: forming a cluster, using it, and checking a refusal."""

import os

from bare_host import attempt, installed, link_socket, shell
from cases import slots
from lab import Lab
from polling import wait_for
from systemd_host import SystemdHost
from traffic import ask_once

STACK = """
services:
  proxy:
    image: lab/nginx:1
    ports: ["8080:80"]
    networks: [app]
    depends_on: [web]
    configs: [{source: site, target: /etc/nginx/conf.d/default.conf}]
    deploy: {replicas: 2}
  web:
    image: lab:1
    command: [/lab/web]
    networks: [app]
    restart: always
networks: {app: {}}
configs:
  site:
    content: "server { listen 80; location / { resolver 127.0.0.11 valid=1s; set $$to web; proxy_pass http://$$to; } }"
"""


def form_cluster(first: SystemdHost, *others: SystemdHost, program: str = "./kith") -> None:
    shell(first, f"{program} install")
    for host in others:
        assert "It has joined" in shell(host, "./kith install --join -", shell(first, "kith invite"))
    wait_for(lambda: all(len(host.workers()) == 1 + len(others) for host in (first, *others)), 20, "all hosts are ready")


def fail_a_stack_over(lab: Lab) -> None:
    shell(lab[0], "kith deploy -f - shop", STACK)
    (lost,), = slots(lab, "shop_web").values()
    survivor, = lab.others(lost)
    wait_for(lambda: ask_once(survivor, survivor.address, 8080, patience=1), 30, "the stack answers", every=0.3)
    lab[lost].power_off()
    wait_for(lambda: ask_once(survivor, survivor.address, 8080, patience=1), 60, "a new task answers", every=0.3)
    lab[lost].power_on()
    link_socket(lab[lost])
    wait_for(lambda: all(len(host.workers()) == 2 for host in lab), 60, "the agent starts at boot")


def refused(host: SystemdHost, script: str, words: str, text: str = "") -> None:
    def state() -> set[tuple[str, object]]:
        return {*installed(host).items(), ("has data", bool(os.listdir(host.data_dir))), ("unit", host.unit_property("ActiveState")),
                ("handover", host.unit_property("ActiveState", "kith-handover"))}

    before = state()
    done = attempt(host, script, text)
    assert done.returncode == 1 and done.stderr.count("\n") == 1 and words in done.stderr and not done.stdout, done
    assert len(text) < 30 or text[10:30] not in done.stderr
    assert not (changed := {name for name, _ in state() ^ before}), (script, changed)
