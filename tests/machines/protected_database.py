"""A protected host with PostgreSQL as a Compose project, and beside it a service that only a tunnel leads to.

The project stays where a scenario leaves it, so the guests take turns as its primary.
Waits ask the witness, because an answer costs an emulated guest much of its processor.
"""

import json
import subprocess

import setups
from clients import PASSWORD, HttpClient, Writer, psql
from guest import Guest
from owner import project_state, wait_protected
from polling import wait_for
from scenario import WAIT_S
from testbed import SUBNET, Testbed

FLOATING = f"{SUBNET}.50"
PROJECT = "shop"
FOLDER = f"/var/data/{PROJECT}"
CONTAINER = f"{PROJECT}-db-1"
COMPOSE = {"services": {"db": {"image": "postgres", "restart": "unless-stopped", "ports": ["5432:5432"],
                               "environment": {"POSTGRES_PASSWORD": PASSWORD}, "volumes": ["data:/var/lib/postgresql/data"]}},
           "volumes": {"data": {}}}
SERVICE, SERVICE_PORT = "page", 8090


def sql(lab: Testbed, text: str, address: str = FLOATING) -> str:
    return subprocess.run([*psql(lab, address), "-c", text], check=True, capture_output=True, text=True, timeout=60).stdout.strip()


def set_up(lab: Testbed) -> tuple[Guest, Guest]:
    """The primary and the standby, once the database can fail over."""
    home, other, witness = lab
    setups.cluster(lab)
    if SERVICE not in witness.services():
        setups.service(other, SERVICE, "-p", f"{SERVICE_PORT}:80", "nginx")
        lab.shell(home, f"mkdir -p {FOLDER}; cd {FOLDER}; cat > compose.yaml; docker compose up -d", json.dumps(COMPOSE))
        wait_for(lambda: sql(lab, "select 1", home.address), WAIT_S, "PostgreSQL answers", every=2)
        sql(lab, "create extension amcheck; create table rows(n bigint primary key); checkpoint", home.address)
        lab.shell(home, f"kith protect --all --address {FLOATING} --stay --yes")
    wait_ready(lab)
    return (home, other) if project_state(witness, PROJECT)["primary"] == home.name else (other, home)


def wait_ready(lab: Testbed) -> None:
    """Until the project is protected, and the tunnel between the guests works."""
    home, _, witness = lab
    setups.wait_members(lab)
    wait_protected(witness, PROJECT, WAIT_S)
    with HttpClient(lab, home.address, SERVICE_PORT) as client:
        client.wait_answers(WAIT_S, count=1)


def stored_rows(lab: Testbed) -> set[int]:
    """Fails unless the table and its index are sound."""
    assert sql(lab, "select count(*) from verify_heapam('rows')") == "0"
    sql(lab, "select bt_index_check('rows_pkey', true)")
    return set(map(int, sql(lab, "select n from rows").split()))


def wait_takeover(writer: Writer, standby: Guest) -> float:
    """The time of its first commit."""
    wait_for(lambda: writer.commits[-1].kernel == standby.kernel, WAIT_S, f"{standby.name} takes commits", every=0.5)
    writer.wait_answers(WAIT_S)
    return next(commit.at for commit in writer.commits if commit.kernel == standby.kernel)
