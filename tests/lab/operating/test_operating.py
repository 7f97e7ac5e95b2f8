"""What an operator is told: status, doctor, explain, conflicts, the debug log, metrics and the example alerts."""

import json
import re
import subprocess
from pathlib import Path

import outside
import suggestions
from agents import conflicts
from cases import case, create, down, views_agree, wait_each_once
from downloads import cached, unpack_debian
from engine_mock import mock_engine
from lab import wait_for
from phone import Phone, add

HERE = Path(__file__).resolve().parent
ALERTS = HERE.parents[2] / "config" / "kith-alerts.yaml"


def promtool():
    return cached("promtool", "bookworm", lambda folder: unpack_debian("bookworm", ["prometheus"], folder)) / "usr/bin/promtool"


def health(host):
    return {one["name"]: one for one in json.loads(host.cli("status", "--format", "json"))["service_health"]}


def environment(host, service):
    return host.kith.get(f"/services/{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"]


@case(hosts=2)
def status_doctor_and_explain_name_what_is_down_and_what_a_lost_host_would_stop(lab):
    first, second = lab
    create(first, "web", 2)
    create(first, "db", 1, options=("--mount", "source=db,target=/data", "--constraint", "node.hostname==h2"))
    wait_each_once(lab, "web", 2, 30)
    wait_for(lambda: first.cli("status").startswith("Services:   2 up\n"), 30, "both are up", every=0.3)
    assert "If h2 fails, db.1 waits for h2, which has its volume db." in first.cli("status"), first.cli("status")
    assert health(first)["web"]["survival"] == "yes"
    survives = 'kith_service_survives_host_loss{service="%s",protected="false"} %d'
    wait_for(lambda: all(survives % one in first.kith.raw("GET", "/metrics")[1].decode() for one in (("web", 1), ("db", 0))),
             10, "the metric")
    assert re.search(r"note +failover db may not survive", first.cli("doctor", check=False).stdout)
    wait_for(lambda: "the clocks of 2 hosts agree" in first.cli("doctor"), 10, "doctor passes", every=0.3)
    assert re.search(r"debug docker: starting task \w+ of db\.1", second.log()), second.log()

    create(first, "photos", 1, "/no/such/program")
    create(first, "loop", 1, "sh", "-c", "exit 3")
    create(first, "picky", 1, options=("--constraint", "node.labels.disk==ssd"))
    for host in lab:
        wait_for(lambda: "picky" in (seen := health(host)) and seen["loop"]["problem"] == "crash_loop" and seen["photos"]["problem"], 30,
                 f"{host.name} sees the three problems", every=0.3)
    status = wait_for(lambda: (text := first.cli("status")).startswith("Services:   3 down, 2 up\n") and text, 30,
                      "three are down", every=0.3)
    assert "/no/such/program" in status and "non-zero exit (3)" in status and "node.labels.disk" in status, status
    doctor = second.cli("doctor", check=False)
    assert doctor.returncode == 1 and all(f"FAULT  service  {name} is" in doctor.stdout for name in ("photos", "loop", "picky")), doctor
    story = first.cli("explain", "picky")
    assert story.startswith("picky is down, with 0 of 1 replica running.") and "h1 and h2 are not used: constraint" in story, story
    assert first.cli("explain", "nosuch", check=False).stderr == "kith: service nosuch not found\n"

    lab.cut("h2")
    wait_for(lambda: down(first, "h2") and (health(first)["web"]["state"], health(first)["db"]["state"]) == ("up", "down"), 30,
             "the loss has the predicted result", every=0.3)


@case(hosts=2)
def a_conflict_is_shown_and_ends_by_a_restore_a_dismissal_or_a_removal(lab):
    first, second = lab
    names = ["dismissed", "removed", "restored"]
    for name in names:
        create(first, name, 0)
    wait_for(lambda: second.services() == names, 10)
    lab.cut("h2")
    for host in lab:
        for name in names:
            host.kith_docker("service", "update", "-d", "--no-resolve-image", "--env-add", f"SIDE={host.name}", name)
        host.kith_docker("secret", "create", "word", "-", text=host.name)
        host.kith_docker("service", "update", "-d", "--no-resolve-image", "--secret-add", "word", "dismissed")
    lab.heal("h2")
    ids = wait_for(lambda: len(found := conflicts(first)) == 4 and found == conflicts(second) and found, 30, "both list them", every=0.3)
    assert re.search(r'Env\[SIDE\]: "h2" -> "h1"', first.cli("conflicts")), first.cli("conflicts")
    assert "4 changes were overwritten" in first.cli("doctor", check=False).stdout

    # Its overwritten version has the overwritten secret.
    obstacle = "uses secret word, which has been replaced"
    assert obstacle in (listed := first.cli("conflicts")) and f"restore {ids['service/dismissed']}" not in listed, listed
    refused = first.cli("conflicts", "restore", ids["service/dismissed"], check=False)
    assert refused.returncode == 1 and obstacle in refused.stderr, refused
    second.cli("conflicts", "dismiss", ids["secret/word"])

    assert f"kith conflicts restore {ids['service/restored']}" in suggestions.commands(first.cli("conflicts"))
    second.cli("conflicts", "restore", ids["service/restored"][:6])
    wait_for(lambda: environment(first, "restored") == ["SIDE=h1"], 10, "the overwritten change is back")
    first.kith_docker("service", "update", "-d", "--no-resolve-image", "--env-add", "SIDE=settled", "removed")
    first.kith_docker("service", "rm", "removed")
    assert second.cli("conflicts", "dismiss", ids["service/dismissed"]) == ids["service/dismissed"] + "\n"
    assert first.cli("conflicts", "dismiss", "0123456789ab", check=False).returncode == 1
    first.stop_agent()
    first.start_agent()
    for host in lab:
        wait_for(lambda: host.cli("doctor"), 20, f"doctor passes on {host.name}", every=0.3)
        assert list(conflicts(host)) == ["service/removed"] and environment(host, "dismissed") == ["SIDE=h2"]
    first.cli("conflicts", "restore", ids["service/removed"])
    assert environment(first, "removed") == ["SIDE=h1"] and [host.cli("conflicts") for host in lab] == ["No conflicts.\n"] * 2


@case(hosts=3)
def a_dismissed_conflict_does_not_return_with_a_host_that_was_away(lab):
    first, second, away = lab
    create(first, "web", 0)
    wait_for(lambda: all(host.services() == ["web"] for host in lab), 10)
    lab.cut("h2")
    first.kith_docker("service", "update", "-d", "--no-resolve-image", "--env-add", "SIDE=h1", "web")
    wait_for(lambda: environment(away, "web") == ["SIDE=h1"], 10, "h3 has the change that will be overwritten")
    away.stop_agent()
    second.kith_docker("service", "update", "-d", "--no-resolve-image", "--env-add", "SIDE=h2", "web")
    lab.heal("h2")
    wait_for(lambda: conflicts(first) and conflicts(second) and views_agree([first, second]), 30, "both list it", every=0.3)
    first.cli("conflicts", "dismiss", "--all")
    first.stop_agent()
    first.start_agent()

    away.start_agent()
    wait_for(lambda: views_agree(list(lab)) and conflicts(away), 30, "h3 has lost its version", every=0.3)
    away.kith_docker("secret", "create", "later", "-", text="sent after the overwritten change")
    wait_for(lambda: views_agree(list(lab)), 10, "the others have heard h3")
    assert (conflicts(first), conflicts(second)) == ({}, {})


@case(hosts=3)
def a_new_majority_service_starts_on_the_host_that_deploy_names(lab):
    """The agents have just restarted, so for 20 s no voter grants a lease."""
    lab.each(lambda host: host.stop_agent())
    lab.start_agents()
    first = lab["h1"]
    services = {name: {"image": lab.image, "restart": "always", "stop_grace_period": "3s",
                       "deploy": {"labels": {"io.kith.failover": "majority"}}} for name in "abcdef"}
    file = Path(lab.dir) / "compose.yaml"
    file.write_text(json.dumps({"services": services}))
    said = first.cli("deploy", "-f", str(file), "s", timeout=90)
    named = dict(re.findall(r"^(s_\w) +(h\d) ", said, re.MULTILINE))
    assert len(named) == 6 and named == {name: one["hosts"][0] for name, one in health(first).items()}, (said, health(first))


@case(hosts=1, agents=False)
def a_full_docker_disk_is_a_fault(lab):
    (host,) = lab
    host.run("sh", "-c", "mkdir /run/small && mount -t tmpfs -o size=1m tmpfs /run/small")
    path = f"{host.dir}/mock.sock"
    info = {"ServerVersion": "28.5.2", "OSType": "linux", "NCPU": 1, "MemTotal": 1 << 30, "DockerRootDir": "/run/small"}
    with mock_engine(path, "1.51", info):
        host.start_agent(engine={"docker": f"unix://{path}"})
        wait_for(lambda: host.cli("doctor", check=False).returncode == 0 and "28.5.2" in host.cli("doctor"), 10, "no fault", every=0.2)
        host.run("fallocate", "-l", "1M", "/run/small/ballast")
        doctor = host.cli("doctor", check=False)
        assert doctor.returncode == 1 and doctor.stdout.count("Docker's disk on h1 is full") == 1, doctor
        assert "WARNING: Docker's disk on h1 is full" in host.cli("status")
        host.stop_agent()


@case(hosts=1, needs=(promtool,))
def promtool_accepts_the_metrics_and_the_alerts(lab):
    (host,) = lab
    create(host, "web", 1, options=("--mount", "source=web,target=/data", "--label", "io.kith.volume-copies=2"))
    page = wait_for(lambda: 'service="web",state="up"} 1' in (text := host.kith.raw("GET", "/metrics")[1].decode()) and text, 30,
                    "web is up")
    for arguments in (("check", "metrics"), ("check", "rules", ALERTS), ("test", "rules", HERE / "alert_cases.yaml")):
        done = subprocess.run([promtool(), *arguments], input=page, capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, done
    types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", page, re.MULTILINE))
    assert set(re.findall(r"kith_\w+", ALERTS.read_text())) <= set(types)
    for name in ("documents", "conflicts", "records_unreadable"):
        assert f"kith_{name}_total" in types and types[f"kith_current_{name}"] == "gauge"


@case(hosts=1, patient=True, needs=(outside.programs,))
def a_second_writer_is_alerted_and_doctor_misses_curl(lab):
    (host,) = lab
    create(host, "db", 1, options=("--mount", "source=db,target=/data"))
    wait_each_once(lab, "db", 1, 60)
    host.docker("run", "-d", "--name", "twin", "-v", "db:/data", lab.image)

    def without_curl():
        return host.run("unshare", "-m", "sh", "-c",
                        'mount --bind /bin/false /usr/bin/curl; PATH=/usr/bin "$0" --socket "$1" doctor || true',
                        host.binary, host.kith_socket)

    assert re.search(r"note +curl", without_curl())
    phone = Phone(host, "10s")
    phone.expect("container twin on h1 is a second instance of db")
    assert re.search(r"FAULT +curl", without_curl())
    add(host, "watch", phone.ntfy.url("beat"), "--heartbeat")
    assert "Alerts:     1 receiver\n" in host.cli("status")
