"""The daily commands in a project's folder do what Docker Compose's do, from any host."""

from cases import case
from folders import own_folders
from lab import wait_for
from project_shell import Terminal, service


def shop():
    check = {"test": ["CMD", "test", "-e", "/tmp/up"], "interval": "2s", "retries": 60}
    return {"db": service("db", volumes=["./data:/data", "/cache"], healthcheck=check),
            "web": service("web", volumes=["./data:/data"], environment={"WHO": "web", "MODE": "file"}, secrets=["word"],
                           depends_on={"db": {"condition": "service_healthy"}}),
            "tool": {"image": "lab:1", "profiles": ["tools"], "entrypoint": ["echo", "tool"], "volumes": ["./data:/data"]}}


# With the exit status and output of both tools. `@` stands for the tool.
SAME = [
    ("echo in | @ exec -T -e A=b web sh -c 'cat; echo $A $WHO; exit 3'", 3, "in\nb web\n"),
    ("@ cp word db:/tmp/w; @ exec db cat /tmp/w", 0, "sesame"),
    ("@ logs --no-log-prefix | sort", 0, "hello from db\nhello from web\n"),
    ("@ logs --no-log-prefix -n 1 db", 0, "hello from db\n"),
    ("echo in | @ run --rm -e MODE={{.x}} -w /data -v ./word:/w:ro web sh -c 'cat - /w /run/secrets/word; echo $WHO $MODE; ls; exit 7'",
     7, "in\nsesamesesameweb {{.x}}\nevents\n"),
    ("@ run --rm tool -v --help", 0, "tool -v --help\n"),
    ("@ run --rm --no-deps web /nosuch", 1, ""),
    ("@ stop web nosuch", 1, ""),
    (": > data/events; @ stop; @ stop; cat data/events", 0, "stop web\nstop db\n"),
    ("@ exec web true", 1, ""),
    (": > data/events; @ start web; @ exec web cat /data/events", 0, "start db\nstart web\n"),
    (": > data/events; @ restart db; @ exec web cat /data/events", 0, "stop db\nstart db\n"),
    (": > data/events; @ stop db; @ run --rm --entrypoint cat web /data/events", 0, "stop db\nstart db\n"),
]


@case(hosts=1, patient=True, seconds=420)
def the_commands_answer_as_those_of_compose_and_a_second_writer_is_a_fault(lab):
    own_folders(lab)
    sh = Terminal(lab[0])
    sh.write(shop())
    wrong = []
    for tool, begin in (("compose", "compose up -d --wait"), ("kith", "compose down; kith deploy")):
        sh(begin)
        for script, *expected in SAME:
            *found, errors = sh.attempt(script.replace("@", tool))
            if found != expected:
                wrong.append((tool, script, found, errors))
    assert not wrong, wrong
    assert "-run-" not in sh("kith service ls")

    sh("docker tag lab:1 backup:1; docker run -d --name saver -v $PWD/data:/d backup:1")
    assert "container saver on h1 writes to" in sh("kith doctor")
    sh("docker run -d --name twin -v $PWD/data:/d lab:1; kith stop")
    for command, status in (("status", 0), ("doctor", 1), ("start", 1)):
        assert "container twin on h1 is a second instance of shop_" in sh(f"kith {command}", status)
    assert not lab.running("shop_db")

    sh("docker rm -f twin saver; kith down")
    assert "Add --no-deps" in sh("kith run web true", 1)
    assert sh("kith run --no-deps web ls /data") == "events\n"


@case(hosts=2, patient=True, seconds=420)
def another_host_stops_starts_and_enters_the_project(lab):
    own_folders(lab)
    home, away = map(Terminal, lab)
    stubborn = {"image": "lab:1", "command": ["sh", "-c", "sleep 9999 & wait"], "stop_grace_period": "1h", "deploy": {"replicas": 2}}
    services = {"db": service("db", volumes=["./data:/data"]), "pair": stubborn, "each": service("each", deploy={"mode": "global"}),
                "cache": service("cache", volumes=["/data"])}
    home.write(services)
    assert home("kith run db sh -c 'echo early | tee /data/first'") == "early\n"
    home("kith deploy")

    def counts():
        return [lab.running(f"shop_{name}") for name in services]

    noise = f"{lab.dir}/srv/noise"
    away(f"head -c 3000000 /dev/urandom > {noise}; kith run -p shop db tee /data/noise < {noise} > {noise}.back; cmp {noise} {noise}.back")
    assert home("wc -c < data/noise") == "3000000\n"
    assert "/dev/pts/" in away("script -qec \"$KITH run -p shop db sh -c 'ping -c1 tasks.cache && tty'\" /dev/null")
    assert "runs on h1" in away(f"kith run -p shop -v {noise}:/n db touch /data/ran", 1)
    home("test ! -e data/ran")
    assert len(set(away("kith exec -p shop pair hostname; kith exec -p shop --index 2 pair hostname").split())) == 2

    # The scheduler did not choose this host, so only the stop can bring the replica back to it.
    other, = (host for host in lab if not host.engine.running("shop_cache"))
    for flag in ("--constraint-add", "--constraint-rm"):
        home(f"docker -H unix://$KITH_SOCKET service update -d {flag} node.hostname=={other.name} shop_cache")
        wait_for(lambda: other.engine.running("shop_cache") and counts()[3] == 1, 60, "cache has moved")
    follower = away.begin("exec $KITH logs -p shop -f db cache")
    assert sorted(follower.stdout.readline().split()[-1] for _ in range(2)) == ["cache", "db"]
    follower.terminate()
    detached = away("kith run -p shop -d db").strip()
    assert lab.running(detached) == 1
    # Both hosts may have started it at the deploy, so this volume can have two starts already.
    earlier = home("kith exec cache cat /data/events").count("start")
    for turn, (terminal, start) in enumerate(((away, "kith start -p shop"), (home, "kith deploy")), earlier + 1):
        away("kith stop -p shop -t 1")
        assert counts() == [0, 0, 0, 0] and not lab.running(detached)
        assert "4 stopped" in away("kith status")
        assert away("kith run -p shop db cat /data/first") == "early\n"
        terminal(start)
        assert counts() == [1, 2, 2, 1]
        assert home("kith exec cache cat /data/events").count("start") == turn

    home("docker run --name newer lab:1 touch /newer; docker commit newer lab:1")
    home("kith restart db; kith exec db test ! -e /newer; kith run db test ! -e /newer")

    away.write({"db": services["db"] | {"network_mode": "none"}})
    away("compose up -d")
    assert "container shop-db-1 on h2 runs shop_db a second time" in home("kith doctor", 1)


@case(hosts=3, seconds=420)
def a_stopped_project_stays_protected_and_a_move_repeats_no_command(lab):
    own_folders(lab)
    home = Terminal(lab[0])
    home.write(shop())
    home("kith protect --yes; kith exec db sh -c 'echo kept > /cache/note'")

    def state(host):
        return host.kith.get("/kith/v1/projects")[0]

    standby = lab[state(lab[0])["standbys"][0]]
    job = home.begin("kith run db sh -c 'trap \"exit 0\" TERM; echo once >> /data/job; echo begun; sleep 999 & wait'")
    assert job.stdout.readline() == "begun\n", job.communicate()
    assert state(lab[0])["protection"] == "protected", state(lab[0])
    home(f"kith move shop_db.1 {standby.name}")
    errors = job.communicate(timeout=60)[1]
    assert job.returncode == 1 and "interrupted on h1" in errors, errors

    home("kith start; kith stop db; kith run --no-deps web sh -c 'echo last >> /data/job'")
    assert "warning" not in home("kith stop 2>&1")
    assert (state(lab[0])["protection"], state(lab[0])["standbys"]) == ("stopped", ["h1"]), state(lab[0])
    home("kith doctor")
    standby.power_off()
    home("kith start")
    assert home("kith exec db cat /data/job /cache/note") == "once\nlast\nkept\n"
    assert home("tail -n 4 data/events") == "stop db\nstop web\nstart db\nstart web\n"
