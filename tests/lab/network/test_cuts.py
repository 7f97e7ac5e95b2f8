"""A host that was cut off for a while and is back: every name and every address is right on every host, and stays so."""

import json
import os
import subprocess
import sys
import time

from cases import case, create, down, wait_each_once, wait_networks
from lab import HERE, wait_for
from lan import own_address, web
from names import REFUSED
from overlays import box
from traffic import in_container

NAMES = os.path.join(HERE, "names.py")
PORT = 80
SERVICES = ("web", "db")  # with an address of its own, and without
RIGHT_AFTER = 3.0  # seconds from the heal on
WATCHED_FOR = 4.0


def copies(lab):
    """{name of a slot: {address: short id}} of what runs, from the engines themselves."""
    found = {f"{slot}.{service}": {} for service in SERVICES for slot in range(1, len(lab.names) + 1)}
    for some in lab.each(lambda host: [one for service in SERVICES for one in host.engine.containers(service)]):
        for one in some:
            service, slot = one["Names"][0].lstrip("/").split(".")[:2]
            found[f"{slot}.{service}"][one["NetworkSettings"]["Networks"]["app"]["IPAddress"]] = one["Id"][:12]
    return found


def asked(lab, names):
    """{host: what names.py says there}; all hosts ask at once."""
    going = {host: host.spawn(*in_container(host, f"box-{host.name}"), sys.executable, NAMES, "127.0.0.11", str(PORT), *names,
                              stdout=subprocess.PIPE, text=True) for host in lab}
    return {host: json.loads(process.communicate(timeout=20)[0]) for host, process in going.items()}


def fault_of(before, after, said):
    """Of a slot: one that moves has a copy that begins or one that ends beside the other for a moment, and either may be meant."""
    code, came = said
    if code != 0 or not came:
        return "no answer"
    stays = before.keys() & after.keys()
    if len(before) == len(after) == len(stays) == 1 and came.keys() != stays:
        return "another address"
    if not came.keys() <= before.keys() | after.keys():
        return "the address of nobody"
    # One that has only just begun may not listen yet.
    if any(answer != after[address] for address, answer in came.items() if address in stays):
        return "an address at which another answers"
    if any(answer not in (after[address], REFUSED) for address, answer in came.items() if address in after):
        return "an address at which another answers"
    return ""


def wrong(lab, boxes, own):
    """What is not as the engines have it, a line each."""
    before = copies(lab)
    names = [*boxes, *before, *(f"tasks.{service}" for service in SERVICES), *SERVICES]
    answers, out = asked(lab, names), []
    after = copies(lab)
    for host, said in answers.items():
        found = {name: "" if said[name] == [0, {address: REFUSED}] else "wrong" for name, address in boxes.items()}
        found |= {slot: fault_of(before[slot], after[slot], said[slot]) for slot in before}
        for service in SERVICES:
            slots = [slot for slot in before if slot.endswith(f".{service}")]
            every = {address: short for slot in slots for address, short in (before[slot] | after[slot]).items()}
            for name in (f"tasks.{service}", service):
                code, came = said[name]
                if name == "web":  # its own address, which leads to any of them
                    found[name] = "" if code == 0 and list(came) == [own] and came[own] in every.values() else "wrong"
                    continue
                of_slots = [{address: answer for address, answer in came.items() if address in before[slot] | after[slot]} for slot in slots]
                found[name] = ", ".join(filter(None, (fault_of(before[slot], after[slot], [code, some]) for slot, some in zip(slots, of_slots))))
                if not came.keys() <= every.keys():
                    found[name] += " the address of nobody"
        out += [f"{host.name} says of {name}: {said[name]}: {fault}; before: {before.get(name, before)}, after: {after.get(name, after)}"
                for name, fault in found.items() if fault]
    return out


@case(hosts=5, seconds=260, alone=True)
def all_is_right_three_seconds_after_a_cut(lab, long):
    first = lab[0]
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    wait_networks(lab, "app")
    boxes = {f"box-{host.name}": box(host, f"box-{host.name}", "app") for host in lab}
    web(first, "web", len(lab.names), "--network", "app")
    create(first, "db", len(lab.names), "/lab/web", options=("--network", "app", "--endpoint-mode", "dnsrr", "--stop-grace-period", "2s"))
    for service in SERVICES:
        wait_each_once(lab, service, len(lab.names), 60)
    own = own_address(first, "web", "app")
    wait_for(lambda: wrong(lab, boxes, own) == [], 20, "all is right before anything happens")
    cycles, rounds, faults = ([10, 30, 120] * 10 if long else [10]), 0, []
    for cycle, seconds in enumerate(cycles):
        victim = lab.names[cycle % len(lab.names)]
        other = lab.others(victim)[0]
        lab.cut(victim)
        wait_for(lambda: down(other, victim), 15, f"{victim} is held for dead")
        time.sleep(seconds)
        healed = time.monotonic()
        lab.heal(victim)
        time.sleep(RIGHT_AFTER)
        while (now := time.monotonic()) < healed + RIGHT_AFTER + WATCHED_FOR:
            faults += [f"cycle {cycle + 1} ({victim}, {seconds} s), {now - healed:.1f} s after the heal: {fault}" for fault in wrong(lab, boxes, own)]
            rounds += 1
        if len(faults) > 20:
            break
    print(f"        {len(cycles)} cuts; {rounds} rounds from {RIGHT_AFTER} s after each on, of {2 * len(lab.names) + 9} names from {len(lab.names)} hosts: "
          f"{len(faults)} wrong", flush=True)
    assert not faults and rounds >= len(cycles), faults[:3]
