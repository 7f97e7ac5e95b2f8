"""`kith down`, `kith move --stack` and `kith eject` keep every kind of data."""

import os
import re
import select
import signal
import socket

import versions
from cases import case, down
from folders import put
from lab import wait_for
from notebook import COMPOSE, Notebook


def check_under_compose(book, host, note):
    assert not any(host.kith.get(route) for route in ("/services", "/configs", "/secrets", "/kith/v1/projects"))
    book.run(host, "compose --progress quiet up -d")
    book.check_and_write(host, note)
    names = set(host.docker("ps", "-a", "--format", "{{.Names}}").split())
    assert names - {"book-migrate-1"} == {"book-keeper", "book-web-1"}, names  # that placeholder waits for its profile
    policies = host.docker("inspect", "-f", "{{.HostConfig.RestartPolicy.Name}}", "book-keeper", "book-web-1")
    assert policies.split() == ["unless-stopped", "always"]
    name = host.docker("exec", "book-keeper", "wget", "-qO-", "http://web")
    assert book.lab.others(host.name)[0].run("busybox", "wget", "-qO-", f"http://{host.address}:8080") == name


def check_down(book, host):
    book.run(host, "kith down")
    assert "book_default" not in host.kith_docker("network", "ls") and "8080" not in host.kith_docker("service", "ls")
    assert not any(book.lab[name].engine.containers() for name in ("h1", "h2"))


@case(hosts=3, agents=False, needs=(versions.compose,), seconds=900)
def a_protected_project_goes_down_to_compose_and_back(lab):
    first, second, _ = lab
    book = Notebook(lab)
    book.run(first, "compose --progress quiet up -d")
    book.check_and_write(first, "compose")
    book.run(first, f"kith protect --yes --profile extras --address {book.address}")
    book.check_and_write(first, "protected")
    book.wait_protected(first)
    first.power_off()
    book.check_and_write(second, "failed-over")
    book.boot(first)
    book.wait_protected(second)

    check_down(book, second)
    wait_for(lambda: book.address not in first.run("ip", "address") + second.run("ip", "address"), 30, "the address is free")
    book.run(first, "kith deploy")
    book.run(first, "kith start")
    assert not second.engine.containers("book_idle")
    book.check_and_write(second, "deployed")
    book.wait_protected(second)
    assert first.run("busybox", "wget", "-qO-", f"http://{book.address}:8080")
    book.build(second, "second")
    book.run(second, "kith deploy")

    check_down(book, first)
    second.kill_agent()
    wait_for(lambda: down(first, "h2"), 60, "the data's host is away")
    assert "it is on h2, which is down" in book.run(first, "kith eject --yes", 1)
    second.start_agent()
    wait_for(lambda: "h2" in first.ready_nodes(), 60, "it is back")
    assert "Add --yes" in book.run(first, "kith eject", 1)
    book.run(first, "kith eject --yes")
    check_under_compose(book, first, "ejected")
    assert "EDITION=second" in first.docker("exec", "book-keeper", "env")

    book.run(first, "kith protect --yes")
    book.check_and_write(first, "again")
    book.run(first, "kith stop")
    book.run(first, "kith move --stack book h2")
    book.run(first, "kith start")
    book.check_and_write(second, "moved")
    book.wait_protected(second)
    first.kith_docker("stack", "rm", "book")
    wait_for(lambda: not second.engine.containers(running=False), 60, "the stack is gone")
    book.run(first, "kith eject --yes")
    check_under_compose(book, first, "removed")


@case(hosts=2, agents=False, needs=(versions.compose,), seconds=600)
def an_unprotected_stack_moves_goes_down_and_is_ejected(lab):
    first, second = lab
    book = Notebook(lab)
    put(second, f"{book.folder}/compose.yaml", COMPOSE)
    book.run(first, "kith deploy --profile extras")
    assert "not protected" in book.run(first, "kith drill", 1)
    assert "there is no stack cook" in book.run(first, "kith move --stack cook h2", 1)
    assert "h9" in book.run(first, "kith move --stack book h9", 1)
    for host in lab:
        book.run(first, f"kith move --stack book {host.name}")
        book.check_and_write(host, host.name)
        assert host.engine.containers("book_idle")
    check_down(book, first)
    assert "stopped and not protected" in book.run(first, "kith move --stack book h1", 1)
    put(first, f"{book.folder}/other.yaml", COMPOSE.replace("./folder", "./other"))
    assert f"Compose would start without {book.folder}/folder" in book.run(first, "kith eject --yes -f other.yaml", 1)
    book.run(first, "kith eject --yes")
    check_under_compose(book, first, "ejected")
    book.run(first, "kith eject --yes")
    book.check_and_write(first, "twice")

    book.run(first, "kith protect --yes")
    book.wait_protected(first)
    first.power_off()
    assert "Later changes on h1 are not in it" in book.run(second, "kith move --stack book h2")  # before h1 counts as down
    book.run(second, "kith eject --yes")
    book.boot(first)
    check_under_compose(book, second, "adopted")


def relay(client, agent_socket):
    """Passes one request on. Returns it with the answer, which the client has not got yet."""
    request = client.recv(1 << 20)
    length = re.search(rb"(?i)content-length: (\d+)", request)
    while length and len(request.partition(b"\r\n\r\n")[2]) < int(length[1]):
        request += client.recv(1 << 20)
    with socket.socket(socket.AF_UNIX) as agent:
        agent.settimeout(90)
        agent.connect(agent_socket)
        agent.sendall(request)
        return request.decode(), agent.makefile("rb").read()


def eject_one_step(book, host, made):
    """Kills the command once it has made a change that is not in `made`, and returns that. None: it has finished."""
    path = f"{host.dir}/relay.sock"
    with socket.socket(socket.AF_UNIX) as door:
        door.bind(path)
        door.listen()
        command, change = book.start(host, "kith eject --yes", path), None
        while command.poll() is None and not change:
            if not select.select([door], [], [], 0.1)[0]:
                continue
            with door.accept()[0] as client:
                request, answer = relay(client, host.kith_socket)
                step = re.sub(r"[0-9a-f]{64}", "ID", request.partition(" HTTP/")[0])
                if step in made or not re.match(r"DELETE|POST /(images|services|containers|kith/v1/move)", step):
                    client.sendall(answer)
                else:
                    os.killpg(command.pid, signal.SIGKILL)
                    change = step
    os.unlink(path)
    said = command.communicate()[0]
    assert change or command.returncode == 0, (made, said)
    return change


@case(hosts=3, agents=False, needs=(versions.compose,), disk_mb=4000, seconds=900)
def it_is_finished_after_a_kill_or_a_power_cut_at_each_step(lab):
    first, second, _ = lab
    book = Notebook(lab)
    book.run(first, "kith protect --yes --profile extras")
    book.check_and_write(first, "protected")
    second.drive.sync()  # Docker does not sync the layers of a fetched image
    made = []
    cuts = {"POST /services": second, "POST /kith/v1/move": first, "POST /containers/create": second, "DELETE /services": second,
            "DELETE /networks": second, "DELETE /configs": second}
    while change := eject_one_step(book, second, made):
        made.append(change)
        for kind in [kind for kind in cuts if change.startswith(kind)]:
            cuts[kind].power_off()
            book.boot(cuts.pop(kind))
    assert not cuts, made
    check_under_compose(book, second, "ejected")
