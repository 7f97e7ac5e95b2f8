"""Hosts that join or return after weeks, with the data_dirs that older releases leave behind."""

import contextlib
import sqlite3
import time

import suggestions
from cases import case, containers, create, views_agree, wait_each_once
from polling import wait_for

STAMP_EPOCH_S = 1_577_836_800


def forget_removals(host, *keys):
    """Stops the agent, and leaves its data_dir as an agent before 0.5.0 does 30 days after the last removal."""
    host.stop_agent()
    horizon = int((time.time() - STAMP_EPOCH_S) * 1000) << 16
    with contextlib.closing(sqlite3.connect(f"{host.data_dir}/state.db")) as database, database:
        assert database.executemany("DELETE FROM documents WHERE key = ?", [(key,) for key in keys]).rowcount == len(keys)
        database.execute("DELETE FROM meta WHERE key = 'watermarks'")
        database.execute("INSERT OR REPLACE INTO meta VALUES('horizon', ?)", (horizon.to_bytes(8, "little"),))


def secrets(host):
    return host.kith_docker("secret", "ls", "--format", "{{.Name}}").split()


def status(host):
    return host.cli("status", check=False).stdout


def run_a_box_alone(lab):
    """h1 and h2 run `shop`. h3 has never met them, and has forgotten a removal that is later than all they have."""
    first, second, box = lab
    lab.cut(box.name)
    lab.start_agents([first, second], timeout=60)
    first.kith_docker("secret", "create", "word", "-", text="unused")
    create(first, "shop", 2, options=("--constraint", "node.hostname!=h3"))
    wait_each_once(lab, "shop", 2, 60)
    box.start_agent(timeout=60)
    box.kith_docker("config", "create", "own", "-", text="made alone")
    create(box, "hello", 0)
    box.kith_docker("service", "rm", "hello")
    forget_removals(box, "service/hello")
    box.start_agent(timeout=60)
    running = containers(lab, "shop")
    lab.heal(box.name)
    return running


def check_nothing_is_lost(lab, running):
    wait_for(lambda: views_agree(list(lab)), 90, "all hosts have the same state", every=0.5)
    assert containers(lab, "shop") == running
    for host in lab:
        assert host.services() == ["shop"] and secrets(host) == ["word"] and "own" in host.kith_docker("config", "ls")
        wait_for(lambda: "No conflicts" in host.cli("conflicts"), 60, f"{host.name} has nothing to report", every=0.5)


@case(agents=False, patient=True, seconds=240)
def a_box_that_ran_alone_joins_and_nothing_is_lost(lab):
    check_nothing_is_lost(lab, run_a_box_alone(lab))


@case(agents=False, patient=True, seconds=300)
def a_forgotten_removal_is_reported_and_each_suggested_command_works(lab):
    first, second, away = lab
    lab.start_agents(timeout=60)
    here = ("--constraint", "node.hostname==h3")
    first.kith_docker("secret", "create", "word", "-", text="removed later")
    create(first, "gone", 1, options=here)
    wait_each_once(lab, "gone", 1, 60)
    wait_for(lambda: views_agree(list(lab)), 30, "the hosts agree")
    lab.cut(away.name)
    create(away, "own", 1, options=here)
    wait_each_once(lab, "own", 1, 60)
    first.kith_docker("service", "rm", "gone")
    first.kith_docker("secret", "rm", "word")
    wait_for(lambda: views_agree([first, second]), 30, "both know of the removals")
    away.stop_agent()
    lab.each(lambda host: forget_removals(host, "service/gone", "secret/word"), [first, second])
    running = containers(lab, "gone") | containers(lab, "own")
    lab.heal(away.name)
    lab.start_agents(timeout=60)

    wait_for(lambda: "does not accept service gone and service own" in status(away), 60, "status reports both", every=1)
    assert containers(lab, "gone") | containers(lab, "own") == running
    assert first.services() == [] and all(secrets(host) == [] for host in lab)
    entries = {entry.split()[1].rstrip(":"): entry for entry in away.cli("conflicts").split("\n\n")}
    suggestions.follow(away, entries["service/own"], "kith conflicts restore")
    suggestions.follow(away, entries["service/gone"], "docker service rm")
    suggestions.follow(away, entries["secret/word"], "kith conflicts dismiss")
    wait_for(lambda: views_agree(list(lab)) and lab.running("gone") == 0, 60, "the hosts agree on both choices", every=0.5)
    assert first.services() == ["own"] and containers(lab, "own").items() <= running.items()
    for host in lab:
        assert secrets(host) == [] and "No conflicts" in host.cli("conflicts")
