"""Scheduled services and commands."""

import json

from cases import case, create
from folders import put
from lab import wait_for
from notebook import Notebook

RARELY = "0 0 29 2 *"
COMPOSE = f"""\
services:
  db:
    image: notebook:1
    restart: unless-stopped
    command: /lab/web
    ports: ["8080:80"]
    volumes: ["named:/named"]
    deploy:
      labels:
        io.kith.schedule: "* * * * *"
        io.kith.schedule-exec: "date >> /named/times"
  backup:
    image: notebook:1
    depends_on: [db]
    command: [sh, -ec, "wget -qO /dev/null http://db; echo dump | tee -a /dumps/all >> /folder/all; sync; cat /dumps/all /folder/all"]
    volumes: ["dumps:/dumps", "./dumps:/folder"]
    labels:
      io.kith.schedule: "{RARELY}"
      io.kith.timezone: Europe/Berlin
volumes: {{named: {{}}, dumps: {{}}}}
"""


def schedule(host, service):
    return next(one for one in host.kith.get("/kith/v1/schedules") if one["service"] == service)


def run_now(host, service, status=0):
    done = host.cli("schedule", "run", service, timeout=180, check=False)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def begin(host, service):
    host.cli("schedule", "run", "-d", service)
    wait_for(lambda: schedule(host, service)["running"]["outcome"] == "running", 60, f"{service} runs", every=0.3)


def ending(host, service):
    wait_for(lambda: not schedule(host, service)["running"], 90, f"{service} has ended", every=0.3)
    return schedule(host, service)["last"]


@case(hosts=1, patient=True, seconds=400)
def runs_have_a_deadline_keep_their_log_and_outlive_the_agent(lab):
    host, = lab
    rarely = ("--label", f"io.kith.schedule={RARELY}")
    polite = "trap 'exit 0' TERM; echo working; sleep 999 & wait"
    stack = {"version": "3.8", "services": {"each": {"image": lab.image, "command": ["sh", "-c", "echo broken; exit 3"],
                                                     "labels": {"io.kith.schedule": "* * * * *"}}}}
    host.kith_docker("stack", "deploy", "-c", "-", "minute", text=json.dumps(stack))
    create(host, "slow", 1, "sh", "-c", polite, options=(*rarely, "--label", "io.kith.schedule-timeout=20s"))
    create(host, "app", 1, options=(*rarely, "--label", "io.kith.schedule-user=33", "--label", "io.kith.schedule-timeout=40s",
                                    "--label", "io.kith.schedule-exec=. /script"))
    lab.wait_running("app", 1, 60)
    assert not host.tasks("slow")
    app = host.engine.containers("app")[0]["Id"]

    def script(text):
        host.docker("exec", app, "sh", "-c", 'echo "$0" > /script', text)

    script("seq 50000; echo user $(id -u)")
    said = run_now(host, "app")
    assert "50000\nuser 33\n" in said and len(said) < 5000, said

    script("until [ -e /go ]; do echo waiting | tee -a /dev/shm/log; sleep 0.2; done; seq 90000 && rm /dev/shm/log; exit 7")
    begin(host, "app")
    wait_for(lambda: host.docker("exec", app, "ls", "/dev/shm"), 30, "the command has begun")
    host.kill_agent()
    host.start_agent(timeout=60)
    host.docker("exec", app, "rm", "/dev/shm/log")
    wait_for(lambda: len(host.docker("exec", app, "cat", "/dev/shm/log").split()) > 25, 30, "the command goes on", every=1)
    assert schedule(host, "app")["running"]["number"] == 2
    host.docker("exec", app, "touch", "/go")
    last = ending(host, "app")
    assert (last["outcome"], last["exit_code"]) in (("failed", 7), ("interrupted", 0)), last  # Docker may drop the status
    assert not host.docker("exec", app, "ls", "/dev/shm").strip()

    script("(trap '' TERM; sleep 998) & " + polite)
    begin(host, "app")
    begin(host, "slow")
    host.docker("stop", host.engine.containers("slow")[0]["Id"])
    assert ending(host, "slow")["outcome"] == "interrupted"
    begin(host, "slow")
    for service in ("slow", "app"):
        assert ending(host, service)["outcome"] == "timed_out"
        assert "working" in host.cli("schedule", "logs", service)
    assert "sleep 99" not in host.docker("exec", app, "ps").replace("sleep 9999", "")

    assert wait_for(lambda: schedule(host, "minute_each")["last"], 90, "a run by the clock")["due"]
    said = run_now(host, "each", 1)
    assert "broken" in said and "failed with status 3" in said, said
    assert "the last scheduled run of minute_each" in host.cli("status", check=False).stdout
    assert "timed out on h1" in host.cli("schedule", "ls")


@case(hosts=1, patient=True, seconds=240)
def the_watchdog_ends_runs_whose_agent_is_down(lab):
    host, = lab
    options = ("--label", f"io.kith.schedule={RARELY}", "--label", "io.kith.schedule-timeout=15s", "--stop-grace-period", "1s")
    create(host, "task", 1, options=options)
    create(host, "app", 1, options=(*options, "--label", "io.kith.schedule-exec=sleep 998 & sleep 997"))
    lab.wait_running("app", 1, 60)
    app = host.engine.containers("app")[0]["Id"]

    def commands():
        return [text for text in ("sleep 998", "sleep 997") if text in host.docker("exec", app, "ps")]

    begin(host, "app")
    begin(host, "task")
    wait_for(lambda: len(commands()) == 2, 10, "the command runs")
    host.kill_agent()
    assert host.engine.running("task")
    wait_for(lambda: not host.engine.running("task") and not commands(), 40, "both runs have ended", every=0.5)
    assert [one["Id"] for one in host.engine.containers("app")] == [app]
    host.start_agent(timeout=60)
    for service in ("task", "app"):
        assert ending(host, service)["outcome"] == "timed_out"


@case(hosts=3, agents=False, seconds=700)
def a_protected_project_runs_them_on_its_primary(lab):
    home, standby, _ = lab
    book = Notebook(lab)
    put(home, f"{book.folder}/compose.yaml", COMPOSE)
    for command in ("deploy", "move --stack book h2", "move --stack book h1"):  # the volumes of backup do not exist yet
        book.run(home, f"kith {command}")
    assert "book is protected" in book.run(home, f"kith protect --yes --address {book.address}")
    book.run(home, "kith drill")
    assert not home.tasks("book_backup") and schedule(home, "book_backup")["next"].endswith("-02-28T23:00:00.000Z")

    def backs_up(host, count):
        said = run_now(standby, "backup")
        assert said.count("dump\n") == 2 * count and f"succeeded on {host.name}" in said, said

    updated = home.kith.get("/services/book_backup")["UpdatedAt"]
    backs_up(home, 1)
    book.run(home, "kith deploy")
    assert home.kith.get("/services/book_backup")["UpdatedAt"] == updated
    book.wait_protected(home)
    home.power_off()
    lab.wait_running("book_db", 1, 90, [standby])
    backs_up(standby, 2)
    wait_for(lambda: [schedule(standby, "book_db")["last"][key] for key in ("node", "outcome")] == ["h2", "succeeded"], 120,
             "the command has run on h2", every=1)

    book.boot(home)
    book.wait_protected(standby)
    book.run(standby, "kith move --stack book h1")
    book.run(home, "kith stop")
    assert "is stopped" in run_now(home, "backup", 1)
    book.run(home, "kith start")
    backs_up(home, 3)
    assert book.run(home, "kith run backup cat /dumps/all").count("dump\n") == 3
