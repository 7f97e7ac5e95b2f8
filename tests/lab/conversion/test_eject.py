"""`kith down`, `kith move --stack` and `kith eject` keep every kind of data."""

import versions
from cases import case, down
from folders import put
from lab import wait_for
from notebook import COMPOSE, Notebook
from operations import kill_command, kill_upon_answer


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
    said = book.run(second, "kith move --stack book h2", 1)  # before h1 counts as down
    assert "is out of reach" in said and not second.engine.running(), said
    assert "Later changes on h1 are not in it" in book.run(second, "kith move --yes --stack book h2")
    book.run(second, "kith eject --yes")
    book.boot(first)
    check_under_compose(book, second, "adopted")


@case(hosts=3, agents=False, needs=(versions.compose,), disk_mb=4000, seconds=900)
def it_ends_by_itself_after_a_kill_or_a_power_cut_at_each_step(lab):
    first, second, _ = lab
    book = Notebook(lab)
    book.run(first, "kith protect --yes --profile extras")
    book.check_and_write(first, "protected")

    def interrupt(request, victim, once_past=""):
        """The command is killed. `victim`: that host loses its power as well."""
        def kill(command):
            kill_command(command)
            if victim:
                victim.power_off()

        book.wait_protected(second)
        second.drive.sync()  # Docker does not sync the layers of a fetched image
        ejection = kill_upon_answer(book, second, "kith eject --yes", request, kill, once_past)
        if victim:
            book.boot(victim)
        return ejection.outcome()

    stop, move, placeholder = rb"POST /services/\w+/update", rb'POST /kith/v1/operations .*"data_only":true', rb"POST /containers/create"
    for number, (request, victim) in enumerate(((rb"POST /images", None), (stop, None), (stop, second), (move, first),
                                                (placeholder, None), (placeholder, second))):
        assert interrupt(request, victim) == "undone"
        book.wait_protected(second)
        book.check_and_write(lab[book.state(second)["primary"]], f"undone-{number}")
        assert lab.running("book_db", [first, second]) == 1
    assert interrupt(rb"POST /kith/v1/operations/\w+/done", second, once_past="command") == "finished"
    check_under_compose(book, second, "ejected")
