"""Secrets and configs: from the stock client into containers on any host, and nowhere else."""

import json
import os

from cases import case, create, secrets_in_memory, wait_each_once
from lab import image_tar, wait_for

WORD = "open sesame 7f3a"


def everything_under(folder):
    for parent, _, names in os.walk(folder):
        for name in names:
            path = os.path.join(parent, name)
            if os.path.isfile(path):
                yield path


def in_clear(lab, word):
    """Files of the agents' and engines' own, on disk, that hold the word."""
    found = []
    for host in lab:
        for folder in (host.data_dir, os.path.dirname(host.docker_socket)):
            for path in everything_under(folder):
                try:
                    with open(path, "rb") as file:
                        if word.encode() in file.read():
                            found.append(path)
                except OSError:
                    pass
        with open(os.path.join(host.dir, "kith.log"), "rb") as file:
            if word.encode() in file.read():
                found.append(file.name)
    return found


@case(hosts=3)
def secrets_and_configs_reach_the_containers(lab):
    first = lab["h1"]
    first.kith_docker("secret", "create", "--label", "use=door", "word", "-", text=WORD)
    first.kith_docker("config", "create", "motd", "-", text="welcome")
    first.kith_docker("service", "create", "-d", "--name", "web", "--replicas", "3",
                      "--secret", "source=word,target=/run/secrets/door,uid=7,gid=8,mode=0400", "--config", "motd",
                      "--config", "source=motd,target=/etc/motd2", lab.image)
    wait_each_once(lab, "web", 3, 20)
    for slot in ("web.1", "web.2", "web.3"):
        wait_for(lambda: first.cli("exec", slot, "cat", "/run/secrets/door") == WORD, 5, f"{slot} is known on the first host")
        assert first.cli("exec", slot, "stat", "-c", "%u %g %a", "/run/secrets/door").strip() == "7 8 400"
        assert first.cli("exec", slot, "cat", "/motd") == first.cli("exec", slot, "cat", "/etc/motd2") == "welcome"
        mounts = first.cli("exec", slot, "cat", "/proc/mounts")
        assert any(line.startswith("tmpfs /run/secrets/door tmpfs ro") for line in mounts.splitlines()), mounts
    for host in lab:
        wait_for(lambda: host.kith_docker("secret", "ls", "--format", "{{.Name}}").split() == ["word"], 5, "known everywhere")
        shown = host.kith_docker("secret", "inspect", "word")
        assert WORD not in shown and "Data" not in json.loads(shown)[0]["Spec"]
        assert "welcome" in host.kith_docker("config", "inspect", "--pretty", "motd")
    assert not in_clear(lab, WORD), in_clear(lab, WORD)
    used = first.kith_docker("secret", "rm", "word", check=False)
    assert used.returncode == 1 and "secret 'word' is in use by the following service: web" in used.stderr, used

    lab["h2"].kill_agent()
    lab["h2"].start_agent()
    wait_for(lambda: "word" in lab["h2"].kith_docker("secret", "ls", "--format", "{{.Name}}"), 10, "it comes back")
    lab["h2"].kith_docker("service", "scale", "web=5")
    for slot in ("web.4", "web.5"):
        wait_for(lambda: lab["h3"].cli("exec", slot, "cat", "/run/secrets/door") == WORD, 5, f"{slot} is known on the third host")
    lab["h3"].kith_docker("service", "rm", "web")
    lab.wait_running("web", 0, 20)
    for host in lab:
        wait_for(lambda: not secrets_in_memory(host), 10, f"nothing is left in {host.name}'s memory")
    wait_for(lambda: lab["h3"].kith_docker("secret", "rm", "word", check=False).returncode == 0, 5)
    wait_for(lambda: all(host.kith_docker("secret", "ls", "-q").strip() == "" for host in lab), 5, "gone everywhere")
    missing = first.kith_docker("service", "create", "-d", "--name", "bad", "--secret", "word", lab.image, check=False)
    assert missing.returncode == 1 and "secret not found: word" in missing.stderr, missing


@case(hosts=3)
def templates_are_filled_in_where_a_task_runs(lab):
    first = lab["h1"]
    page = 'I am {{ .Task.Slot }} of {{ .Service.Name }} on {{ .Node.Hostname }}: {{ env "HELLO" }} {{- /* no more */}}'
    first.kith_docker("secret", "create", "word", "-", text=WORD)
    first.kith_docker("config", "create", "--template-driver", "golang", "page", "-", text=page)
    first.kith_docker("secret", "create", "--template-driver", "golang", "login", "-", text='me:{{ secret "word" }}')
    shown = json.loads(first.kith_docker("config", "inspect", "page"))[0]["Spec"]
    assert shown["Templating"] == {"Name": "golang"}, shown
    first.kith_docker("service", "create", "-d", "--name", "web", "--replicas", "3", "--env", "HELLO=hi", "--secret", "word",
                      "--secret", "login", "--config", "page", lab.image)
    wait_each_once(lab, "web", 3, 20)
    said = set()
    for slot in ("1", "2", "3"):
        wait_for(lambda: first.cli("exec", f"web.{slot}", "cat", "/run/secrets/login") == f"me:{WORD}", 5, f"web.{slot} is known on the first host")
        said.add(first.cli("exec", f"web.{slot}", "cat", "/page"))
    names = first.kith_docker("service", "ps", "web", "--format", "{{.Name}} {{.Node}}").split("\n")
    assert said == {f"I am {name[4:]} of web on {node}: hi" for name, node in (line.split() for line in names if line)}, said
    assert not in_clear(lab, WORD), in_clear(lab, WORD)
    for driver, text, words in (("golang", "a\n{{ if false }}{{ upper 1 }}{{ end }}", "template: line 2: upper is not known"),
                                ("jinja", "a", "unrecognized template type 'jinja'")):
        refused = first.kith_docker("config", "create", "--template-driver", driver, "bad", "-", text=text, check=False)
        assert refused.returncode == 1 and words in refused.stderr, refused


def check_private_secret(host):
    """A secret of mode 0400 is readable by its owner in the container."""
    host.kith_docker("secret", "create", "word", "-", text=WORD)
    create(host, "web", 1, options=("--secret", "source=word,uid=7,gid=8,mode=0400"))
    container = wait_for(lambda: host.engine.containers("web"), 40, "web runs")[0]["Id"]
    assert host.docker("exec", container, "stat", "-c", "%u %g", "/run/secrets/word").strip() == "7 8"
    assert host.docker("exec", "--user", "7", container, "cat", "/run/secrets/word") == WORD


@case(hosts=1, agents=False, systemd=True)
def secrets_work_under_the_unit_with_the_socket_on_disk(lab):
    lab["h1"].start_agent(api={"socket": "/var/lib/kith/api.sock"})
    check_private_secret(lab["h1"])


@case(hosts=1, agents=False, br_netfilter=True)
def secrets_work_with_userns_remap(lab):
    host = lab["h1"]
    host.run("sh", "-ec", "mkdir /run/ids; echo nobody:100000:65536 > /run/ids/subuid; echo nobody:200000:65536 > /run/ids/subgid;"
             "cp /etc/resolv.conf /run/ids/; mount -t overlay -o lowerdir=/run/ids:/etc overlay /etc")
    for folder in (lab.dir, host.dir):
        os.chmod(folder, 0o711)  # the remapped root must reach the engine's data
    host.run("umount", "/proc/sys/kernel/random/boot_id")  # a user namespace gets no /proc while a mount hides a part of it
    host.docker_options = ["--userns-remap", "nobody:nogroup"]
    host.restart_docker()
    host.import_image(image_tar())
    host.start_agent()
    check_private_secret(host)
