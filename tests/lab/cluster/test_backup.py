"""Backups: out of one cluster, into it again, and into another."""

import base64
import os
import pathlib
import secrets
import shutil
import subprocess

from cases import Accusations, case, views_agree, wait_each_once
from lab import wait_for

WORD = "open sesame 41d9"


def reads(host, slot):
    """What the slot has of its secret, once this host knows which container it is now."""
    return host.cli("exec", slot, "cat", "/run/secrets/word", check=False).stdout


def settled(lab):
    wait_for(lambda: views_agree(list(lab)), 15)


@case(hosts=2, seconds=150)
def a_backup_brings_a_cluster_back(lab):
    first = lab["h1"]
    file = os.path.join(lab.dir, "kith.backup")
    first.kith_docker("secret", "create", "word", "-", text=WORD)
    first.kith_docker("config", "create", "motd", "-", text="welcome")
    first.kith_docker("node", "update", "--label-add", "disk=ssd", "h2")
    first.kith_docker("service", "create", "-d", "--name", "web", "--replicas", "2", "--secret", "word", "--config", "motd", lab.image)
    settled(lab)
    said = first.cli("backup", file)
    assert said.startswith(f"{file}: 5 objects, encrypted with key "), said
    with open(file) as text:
        content = text.read()
    assert os.stat(file).st_mode & 0o777 == 0o600 and "TaskTemplate" not in content and WORD not in content
    assert lab["h2"].cli("restore", "--dry-run", file).count("= ") == 5

    # What was edited since is named, and stays unless told otherwise; what was removed comes back.
    first.kith_docker("service", "update", "-d", "--env-add", "NEW=1", "web")
    done = first.cli("restore", file, check=False)
    assert done.returncode == 1 and "service web: edited after the backup" in done.stderr and "nothing was changed" in done.stderr, done
    first.kith_docker("service", "rm", "web")
    wait_for(lambda: lab.running("web") == 0, 20)
    wait_for(lambda: first.kith_docker("secret", "rm", "word", check=False).returncode == 0, 10)
    assert "+ service web" in first.cli("restore", file)
    wait_each_once(lab, "web", 2, 20)
    wait_for(lambda: reads(first, "web.1") == WORD, 5)

    # A cluster of new identities with another key.
    old_key = os.path.join(lab.dir, "old.key")
    with open(old_key, "w") as key:
        key.write(lab.key)
    first.kith_docker("service", "rm", "web")
    wait_for(lambda: lab.running("web") == 0, 20)
    lab.key = base64.b64encode(secrets.token_bytes(32)).decode()
    for host in lab:
        host.stop_agent()
        shutil.rmtree(host.data_dir)
        os.unlink(host.config_path)
    lab.start_agents()
    settled(lab)
    done = first.cli("backup", file, check=False)
    assert done.returncode == 1 and "would be empty" in done.stderr and pathlib.Path(file).read_text() == content, done
    for _ in range(2):
        done = first.cli("backup", f"{file}.new", check=False)
        assert done.returncode == 0 and "the backup is empty" in done.stderr, done
    done = first.cli("restore", file, check=False)
    assert done.returncode == 1 and "kith.backup is encrypted with key" in done.stderr and "--key-file" in done.stderr, done
    listed = first.cli("restore", "--dry-run", "--key-file", old_key, file)
    assert sorted(listed.split("\n")[:-2]) == ["+ config motd", "+ secret word", "+ service web", "= node h1", "~ node h2"], listed
    assert first.services() == []
    first.cli("restore", "--key-file", old_key, file)
    wait_each_once(lab, "web", 2, 20)
    wait_for(lambda: reads(lab["h2"], "web.2") == WORD, 5)
    wait_for(lambda: "ssd" in lab["h2"].kith_docker("node", "inspect", "h2", "--format", "{{.Spec.Labels.disk}}"), 5)

    for text, words in (("services: {}\n", "is not a kith backup"), (content[:-40], "is damaged"), (content.replace('"h1"', '"h7"'), "is damaged")):
        broken = os.path.join(lab.dir, "broken")
        with open(broken, "w") as out:
            out.write(text)
        done = first.cli("restore", "--key-file", old_key, broken, check=False)
        assert done.returncode == 1 and words in done.stderr and len(done.stderr.strip().split("\n")) == 1, done
    done = first.cli("restore", "/nosuch", check=False)
    assert done.returncode == 1 and "/nosuch: No such file or directory" in done.stderr, done
    done = first.cli("backup", "/nosuch/x", check=False)
    assert done.returncode == 1 and "/nosuch/x: No such file or directory" in done.stderr, done


@case(hosts=2, alone=True, seconds=400)
def a_large_backup_is_made_and_restored_without_a_suspicion(lab):
    first, second = lab["h1"], lab["h2"]
    file = os.path.join(lab.dir, "kith.backup")
    contents = {f"c{index}": base64.b64encode(os.urandom(500_000)).decode() for index in range(90)}
    for name, data in contents.items():
        first.kith.call("POST", "/configs/create", {"Name": name, "Data": data})
    wait_for(lambda: views_agree(list(lab)), 60)
    with Accusations(lab) as events:
        assert "92 objects" in first.cli("backup", file, timeout=120)
        assert os.path.getsize(file) > 64 << 20, "larger than a stream's write queue"
        for name in contents:
            first.kith.call("DELETE", f"/configs/{name}")
        assert second.cli("restore", file, timeout=240).count("+ config") == len(contents)
        wait_for(lambda: views_agree(list(lab)), 120)
    assert not events.suspicions(), events.suspicions()

    # The host that restored has it on its own disk.
    first.stop_agent()
    second.kill_agent()
    second.start_agent(timeout=90)
    assert all(second.kith.get(f"/configs/{name}")["Spec"]["Data"] == data for name, data in contents.items())


@case(hosts=1)
def a_backup_that_is_cut_off_fails(lab):
    host = lab["h1"]
    for index in range(12):
        host.kith.call("POST", "/secrets/create", {"Name": f"s{index}", "Data": base64.b64encode(os.urandom(500_000)).decode()})
    argv = [host.binary, "--socket", host.kith_socket, "backup", "-"]
    with open("/dev/full", "w") as full:
        done = subprocess.run(argv, stdout=full, stderr=subprocess.PIPE, text=True, timeout=60)
    assert done.returncode == 1 and "No space left" in done.stderr, done
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as backup:
        assert b"kith_backup" in backup.stdout.readline()
        host.kill_agent()
        _, error = backup.communicate(timeout=30)
    assert backup.returncode == 1 and b"went away" in error, error

    file = pathlib.Path(lab.dir, "kith.backup")
    file.write_text("the previous backup")
    assert host.cli("backup", str(file), check=False).returncode == 1
    assert file.read_text() == "the previous backup" and list(file.parent.glob("kith.backup*")) == [file]
