"""A shutdown gives each container its grace period, and sends its last writes with or without the agent."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import images
from bare_host import provide_binary, shell, shut_down
from cases import case, down
from copies import LABELS, wait_standby
from home_projects import HOME, wait_fates, wait_running
from homelab import Homelab, service, site
from installation import form_cluster
from lab import Lab
from openrc_host import openrc
from polling import wait_for
from service_data import fill, reads
from systemd_host import SystemdHost

SLOW_S = 90  # beyond the units' TimeoutStopSec
SLOW = f"echo start >> /data/log; trap 'sleep {SLOW_S}; echo saved >> /data/log; exit' TERM; sleep 1d & wait"
LAST_WORDS = "trap 'sleep 2; echo last >> /data/rows; exit' TERM; sleep 1d & wait"
# Like any VPN, it stops as early as its order allows.
VPN = """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=/usr/sbin/ip route add blackhole {peer}
"""


@case(**HOME | {"systemd": True, "disk_mb": 4000, "lean": True, "patient": True})
def a_slow_stop_ends_before_the_handover_while_the_other_projects_serve(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.up("game", {"app": site(8002) | {"command": ["sh", "-c", SLOW], "stop_grace_period": "5m"}})
    home.protect()
    with ThreadPoolExecutor() as pool:
        begun = time.monotonic()
        off = pool.submit(nas.systemctl, "start", "--job-mode=replace-irreversibly", "shutdown.target", timeout=300)
        while time.monotonic() < begun + SLOW_S - 10:
            assert home.get(8001), "wiki answers at the floating address"
            assert not off.done()
            time.sleep(1)
        off.result()
    nas.power_off()
    wait_running(nuc, "wiki", "game")
    wait_for(lambda: nuc.docker_exec("game-app-1", "cat", "/data/log").split() == ["start", "saved", "start"], 20, "it has the save")

    def outages() -> dict[str, int]:
        incident, = json.loads(nuc.cli("history", "--format", "json"))
        return {one["name"]: one["down_ms"] for one in incident["outages"] if one["down_ms"] is not None}

    wait_for(lambda: len(outages()) == 2, 30, "the history has both outages", every=0.5)
    assert outages()["game"] > (SLOW_S - 2) * 1000 and outages()["wiki"] < outages()["game"] - (SLOW_S - 10) * 1000, outages()


@case(**HOME | {"patient": True})
def a_slow_stop_goes_on_when_the_lease_ends_because_the_other_hosts_have_shut_down_first(lab: Lab) -> None:
    home = Homelab(lab)
    nas = home.primary
    slow = SLOW.replace(str(SLOW_S), "25")  # beyond the longest lease
    home.up("game", {"app": site(8002) | {"command": ["sh", "-c", slow], "stop_grace_period": "5m"}})
    home.protect()
    for host in lab.others(nas.name):
        host.cli("leave", "--shutdown", timeout=120)
    with ThreadPoolExecutor() as pool:
        pool.submit(nas.docker, "stop", "game-app-1", timeout=60)
        nas.cli("leave", "--shutdown", timeout=120)
        wait_for(lambda: home.file(nas, "game/data/log").read_text().split() == ["start", "saved"], 60, "it has saved", every=0.5)


@case(**HOME | {"images": ("sqlite",), "patient": True})
def a_project_whose_copy_has_a_flaw_stays_with_its_commits(lab: Lab) -> None:
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.write("notes/app.db", "")
    home.up("notes", {"app": service(image=images.tag("sqlite"), volumes=["./app.db:/app.db"])})
    home.up("wiki", {"app": site(8001)})
    nas.docker_exec("notes-app-1", "sqlite3", "/app.db", "create table notes(text)")
    home.protect()
    commit = "pragma journal_mode=wal; insert into notes values (1);"
    nas.docker_exec("-d", "notes-app-1", "sh", "-c", f"(echo '{commit}'; sleep 1d) | sqlite3 /app.db")
    wait_for(lambda: "WAL mode" in home.projects(nuc)["notes"]["summary"], 70, "status names the flaw", every=0.2)
    nas.cli("leave", "--shutdown", timeout=120)
    nas.power_off()
    wait_fates(home, nuc, notes="left")
    wait_running(nuc, "wiki")


def write_at_the_stop(primary: SystemdHost, standby: SystemdHost) -> None:
    fill(primary, "db", "first")
    primary.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "db", "--mount", "src=db,dst=/data", *LABELS,
                        primary.lab.image, "sh", "-c", LAST_WORDS)
    assert wait_standby(primary, lag=10, timeout=180) is standby


def check_last_write(lab: Lab, standby: SystemdHost) -> None:
    wait_for(lambda: down(standby, lab[0].name), 120, "the primary is seen to be down", every=1)
    standby.cli("move", "db.1", standby.name, "--yes", timeout=120)
    assert reads(lab, "db", hosts=[standby])[1].split() == ["first", "last"]


@case(hosts=2, systemd=True, patient=True, seconds=500)
def without_its_agent_a_host_sends_the_last_writes_before_its_vpn_stops(lab: Lab) -> None:
    primary, standby = lab
    (primary.units / "wg-quick@.service").write_text(VPN.format(peer=standby.address))
    primary.systemctl("daemon-reload")
    primary.systemctl("start", "wg-quick@wg0")
    write_at_the_stop(primary, standby)
    primary.stop_agent(timeout=120)
    shut_down(primary)
    check_last_write(lab, standby)


@case(hosts=2, agents=False, openrc=("h1", "h2"), needs=(openrc,), patient=True, seconds=500)
def without_its_agent_a_host_under_openrc_sends_the_last_writes(lab: Lab) -> None:
    primary, standby = lab
    primary.make_docker_a_service()
    lab.each(provide_binary)
    form_cluster(primary, standby)
    write_at_the_stop(primary, standby)
    shell(primary, "rc-service kith stop")
    stopped = [line for line in shell(primary, "openrc shutdown").splitlines() if "Stopping" in line]
    assert "docker" in stopped[0] and "kith-copier" in stopped[1], stopped
    primary.power_off()
    check_last_write(lab, standby)
