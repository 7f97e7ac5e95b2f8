"""Who gets into the cluster and who stays out: single-use invitations and removed hosts."""

import base64
import json
import os
import time
from pathlib import Path
from subprocess import PIPE

from bare_host import attempt, shell, strip
from cases import case, create, down, wait_each_once
from installation import form_cluster, refused
from lab import wait_for

EX_CONFIG = 78
JOIN = "./kith install --join -"


def invite(host, *options):
    return host.run(host.binary, "invite", "--config", host.config_path, *options).strip()


def start_init(host, invitation):
    file = Path(host.dir, "invitation")
    file.write_text(invitation)
    return host.spawn(host.binary, "init", "--join", str(file), "--name", host.name, stdout=PIPE, stderr=PIPE, text=True)


def refusal(host, invitation):
    process = start_init(host, invitation)
    out, error = process.communicate(timeout=60)
    assert process.returncode == 1 and not out and "`kith invite`" in error and invitation[10:30] not in error, (out, error)
    return error


def start_with(host, text):
    """The file of `kith init`, with the lab's paths."""
    own = host.config()
    host.write_config(text + "".join(f"{key}: {json.dumps(own[key])}\n" for key in ("data_dir", "engine", "api")))
    host.start_agent(timeout=60)


@case(hosts=1, patient=True)
def plain_commands_give_other_users_nothing(lab):
    host, = lab
    file = Path(host.dir, "output")

    def redirected(words, user=""):
        file.write_text("")
        file.chmod(0o644)
        with file.open("w") as output:
            process = host.spawn("sh", "-c", f"KITH_SOCKET={host.kith_socket} {user} {host.binary} {words}", stdout=output, stderr=PIPE,
                                 text=True)
            return process.communicate(timeout=60)[1], file.read_text(), file.stat().st_mode & 0o777

    def private(words):
        error, text, mode = redirected(words)
        assert text and mode == 0o600, (words, error, oct(mode))
        return text

    def status(route, *options):
        return host.run("curl", "--noproxy", "*", "-so", "/dev/null", "-w", "%{http_code}", *options, f"http://127.0.0.1:7118{route}")

    assert [status(route) for route in ("/", "/ui/api/state", "/metrics", "/kith/v1/status")] == ["200", "401", "403", "403"]
    link = private("ui").strip().split("#login=")[1]
    assert status("/ui/api/login", "-X", "POST", "-H", f"X-Kith-Login: {link}") == "200"

    for option, has_key in (("", False), ("--once", False), ("--with-key", True)):
        invitation = private(f"invite --config {host.config_path} {option}")
        payload = base64.b64decode(invitation.split("-", 1)[1])
        assert (lab.key.encode() in payload or base64.b64decode(lab.key) in payload) == has_key, option
        Path(host.dir, "invitation").write_text(invitation)
        assert lab.key in private(f"init --join {host.dir}/invitation")
    for options in (("--once",), ("--ttl", "1m")):
        assert host.cli("invite", "--with-key", *options, check=False).returncode == 2
    assert "key: " in private("init")
    os.chown(file, 65534, 65534)
    error, text, _ = redirected("init", user="setpriv --bounding-set -fowner")
    assert f"`chmod 600 {file}`" in error and not text, error


@case(hosts=3, agents=False, patient=True, seconds=200)
def a_single_use_invitation_admits_one_host(lab):
    first, *others = lab
    first.start_agent(timeout=60, join=[])
    wait_for(first.workers, 60, "the first host is ready")
    brief, expires = invite(first, "--ttl", "1s"), time.monotonic() + 1
    invitation = invite(first)
    payload = base64.b64decode(invitation.removeprefix("kith2-"))
    assert base64.b64decode(lab.key) not in payload and lab.key.encode() not in payload
    assert "damaged" in refusal(others[0], invitation[:20] + ("B" if invitation[20] == "A" else "A") + invitation[21:])
    for ttl in ("0s", "8d", "soon"):
        assert f"--ttl: '{ttl}'" in first.cli("invite", "--ttl", ttl, check=False).stderr

    racers = [start_init(host, invitation) for host in others]
    (winner, config, _), (loser, nothing, error) = sorted(((host, *racer.communicate(timeout=60)) for host, racer in zip(others, racers)),
                                                          key=lambda outcome: not outcome[1])
    assert lab.key in config and not nothing and "was used already" in error, error
    start_with(winner, config)
    wait_for(lambda: sorted(first.ready_nodes()) == ["h1", winner.name], 60, "one has joined")
    assert [event["text"].split()[-1] for event in first.recent_events() if event["action"] == "invitation"] == [winner.address]

    wait_for(lambda: time.monotonic() > expires, 2)
    assert "has expired" in refusal(loser, brief)
    invitation = invite(winner, "--once")
    winner.stop_agent()
    assert "cannot be reached" in start_init(loser, invitation).communicate(timeout=60)[1]
    winner.start_agent(timeout=60)
    assert "its agent has restarted" in refusal(loser, invitation)

    backup = os.path.join(first.dir, "backup")
    first.cli("key", "rotate")
    first.cli("backup", backup)
    invitation = wait_for(lambda: invite(first), 60, "the rotation is over", every=0.5)
    first.cli("key", "rotate")
    assert "the cluster's key has changed" in refusal(loser, invitation)
    wait_for(lambda: len(first.kith.get("/kith/v1/keys")) == 1, 60, "the old keys are gone")
    first.cli("restore", "--dry-run", backup)
    start_with(loser, start_init(loser, invite(first, "--with-key")).communicate(timeout=60)[0])
    wait_for(lambda: len(first.ready_nodes()) == 3, 60, "an invitation with the key works too")


@case(hosts=3, seconds=240)
def a_host_that_is_removed_during_a_partition_stops_and_can_be_banned(lab):
    first, second, removed = lab
    removed.docker("run", "--rm", "--network", "none", "-v", "notes:/data", lab.image, "sh", "-c", "echo kept > /data/f")
    create(first, "notes", 1, options=("--mount", "src=notes,dst=/data"))
    create(first, "web", 3)
    wait_each_once(lab, "web", 3, 60)
    wait_for(lambda: removed.engine.running("notes"), 60, "notes runs with its data")
    lab.cut("h3")
    assert wait_for(lambda: first.cli("node", "rm", "h3"), 60, "h3 is down, and removed", every=1) == "h3\n"
    wait_for(lambda: down(removed, "h1", "h2"), 60, "h3 hears nobody")
    assert "may be the one that is cut off" in removed.cli("node", "rm", "nosuch", check=False).stderr
    first.kith_docker("secret", "create", "later", "-", text="sample")
    lab.heal("h3")

    assert removed.agent.wait(90) == EX_CONFIG and "this host was removed from cluster lab" in removed.log()
    assert not removed.engine.get("/containers/json") and "secret later" not in removed.log()
    assert removed.docker("run", "--rm", "--network", "none", "-v", "notes:/data", lab.image, "cat", "/data/f") == "kept\n"
    wait_each_once(lab, "web", 3, 60, [first, second])
    removed.start_agent(wait=False)
    assert removed.agent.wait(60) == EX_CONFIG
    assert sorted(first.nodes()) == sorted(second.nodes()) == ["h1", "h2"]
    assert "the removed host h3 still has the cluster key" in second.cli("doctor", check=False).stdout

    second.stop_agent()
    banned = first.cli("node", "rm", "--force", "h3", check=False)
    assert banned.returncode == 0 and "not confirmed by h2" in banned.stderr and "secrets" in banned.stderr, banned
    assert "removed host" not in first.cli("doctor", check=False).stdout
    assert "not found" in first.cli("node", "rm", "--force", "h3", check=False).stderr


@case(hosts=2, agents=False, systemd=True, seconds=400)
def a_removed_or_banned_host_joins_again_as_a_new_node(lab):
    first, host = lab
    lab.each(strip)
    form_cluster(first, host)
    host.docker("run", "--rm", "--network", "none", "-v", "notes:/data", lab.image, "sh", "-c", "echo kept > /data/f")
    identities = {host.kith.get("/info")["Swarm"]["NodeID"]}

    def joins_again():
        invitation = wait_for(lambda: shell(first, "kith invite"), 60, "an invitation", every=0.5)
        refused(host, f"{JOIN} --name other", "another value for node.name", invitation)
        assert "joins as a new node" in shell(host, JOIN, invitation), "a mistake in the options has not used the invitation up"
        identity = host.kith.get("/info")["Swarm"]["NodeID"]
        assert identity not in identities and sorted(first.nodes()) == ["h1", "h2"]
        identities.add(identity)
        # A node is also listed as down until its Docker is known to answer.
        wait_for(lambda: "h2" in first.workers(), 20, "h2 is ready")

    first.kith_docker("node", "rm", "--force", "h2", timeout=90)
    wait_for(lambda: host.unit_property("ActiveState") == "inactive", 30, "the agent has left")
    unaware = attempt(host, "./kith install")
    assert unaware.returncode == 1 and "with a new invitation" in unaware.stderr and "journalctl" not in unaware.stderr, unaware
    wait_for(lambda: host.unit_property("ExecMainStatus") == str(EX_CONFIG), 60, "the agent is refused", every=0.5)
    assert "was removed from" in attempt(host, "kith status").stderr
    plain = attempt(host, "./kith install")
    assert plain.returncode == 1 and "was removed from" in plain.stderr, plain
    joins_again()
    ambiguous = attempt(first, "kith node rm --force h2")
    assert ambiguous.returncode == 1 and all(identity in ambiguous.stderr for identity in identities), ambiguous

    lab.cut("h2")
    wait_for(lambda: first.nodes()["h2"] == "down", 60, "h2 is down")
    assert "The cluster key is rotated" in shell(first, "script -qec 'kith node rm h2' /dev/null", "\n")
    lab.heal("h2")
    joins_again()
    create(first, "notes", 1, options=("--mount", "src=notes,dst=/data"))
    assert wait_for(lambda: first.cli("exec", "notes.1", "cat", "/data/f"), 60, "its data is used", every=1) == "kept\n"
