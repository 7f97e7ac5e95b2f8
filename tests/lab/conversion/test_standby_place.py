"""What else lies at a project's paths: links, other projects, other containers, and the owner's own files."""

import json
import re

import suggestions
from cases import case
from folders import own_folders, put
from lab import wait_for
from suggestions import run


def create(lab, folder, *volumes):
    app = {"image": lab.image, "restart": "always", "stop_grace_period": "1s", "volumes": volumes}
    put(lab[0], f"{folder}/compose.yaml", json.dumps({"services": {"app": app}}))


def command_in(text, start):
    return re.search(f"`({start}[^`]*)`", text)[1]


def warning(host, words):
    return next((one for one in host.kith.get("/kith/v1/status")["warnings"] if words in one), None)


def wait_ready(host):
    def ready():
        states = host.kith.get("/kith/v1/projects")
        assert {one["protection"] for one in states} == {"manual"}, [one["summary"] for one in states]
        return True
    wait_for(ready, 90, "the standby could take over", every=0.5)


@case(hosts=2, patient=True, seconds=300)
def a_linked_private_folder_moves_beside_readers_and_a_writer_is_reported(lab):
    first, second = lab
    top = own_folders(lab)
    shop = f"{top}/shop"
    create(lab, shop, "./data:/data")
    for host in lab:
        run(host, "umask 022; chmod 755 .; mkdir -p shop disk/data; ln -s ../disk/data shop/data", top)
        host.docker("run", "-d", "--name", "reader", "-v", f"{shop}/data:/data:ro", lab.image)
    run(first, "chmod 700 ../disk; echo sesame > data/rows; chmod 644 data/rows; chown -h 1000 data", shop)
    refused = suggestions.attempt(first, "kith protect --dry-run", shop)
    assert refused.status, refused.output
    run(first, command_in(refused.output, "chown"))
    run(second, "touch disk/notes", top)
    run(first, "kith protect --yes", shop)
    assert run(second, "stat -c %a shop disk", top).split() == ["755", "755"]
    assert run(second, "grep -rl sesame disk", top)
    assert not run(second, "setpriv --reuid=4321 --regid=4321 --clear-groups grep -rls sesame disk || true", top)

    second.docker("run", "-d", "--name", "writer", "--stop-timeout=1", "-v", f"{shop}/data:/data", lab.image)
    said = wait_for(lambda: warning(first, "container writer uses"), 30, "the rehearsal fails", every=0.5)
    assert first.kith.get("/kith/v1/projects")[0]["protection"] == "at_risk"
    suggestions.follow(second, said, "docker stop")
    said = wait_for(lambda: warning(first, "other users could read"), 60, "status names the folder to close", every=0.5)
    assert command_in(said, "chmod") == f"chmod o-rwx {top}/disk", said
    run(second, command_in(said, "chmod"))
    wait_for(lambda: not warning(first, "other users could read"), 60, "the warning ends", every=0.5)
    for host in (second, first):
        wait_ready(host)
        run(host, f"kith move --stack shop {host.name}; kith exec app sh -c 'echo {host.name} >> /data/rows'", shop)
        assert not run(second, "setpriv --reuid=4321 --regid=4321 --clear-groups grep -Rls sesame . || true", top)
    assert first.docker("exec", "reader", "cat", "/data/rows").split() == ["sesame", "h2", "h1"]


@case(hosts=2, patient=True, seconds=400)
def files_that_the_owner_deletes_or_unpacks_are_reported_with_working_commands(lab):
    first, second = lab
    shop = f"{own_folders(lab)}/my files/shop"
    create(lab, shop, "./data:/data", "./app.conf:/app.conf:ro")
    run(first, "mkdir data; echo live > data/rows; echo one > app.conf; kith protect --yes; rm app.conf", shop)
    said = wait_for(lambda: warning(second, "were deleted on h1"), 30, "status warns", every=0.5)
    assert not first.path(f"{shop}/app.conf").exists()
    suggestions.follow(first, said, "kith deploy", shop)
    assert first.path(f"{shop}/app.conf").read_text() == "one\n"

    for choice, served in ((0, "live"), (1, "backup")):
        run(second, "kith stop; mkdir new; echo backup > new/rows; rm -f data; mv new data", shop)
        said = wait_for(lambda: warning(first, f"does not use the files in {shop}/data"), 30, "status warns", every=0.5)
        assert "(7 B, last written" in said and "(5 B, last written" in said, said
        assert "does not use the files" in suggestions.attempt(second, "kith doctor").output
        if not choice:
            assert f"does not use the files in {shop}/data" in run(second, "kith start 2>&1", shop)
            wait_ready(first)
        run(second, re.findall("`([^`]+)`", said)[choice], limit=150)
        assert run(second, "kith exec app cat /data/rows", shop).strip() == served
        wait_for(lambda: not warning(first, "does not use the files"), 30, "the warning ends", every=0.5)
    assert run(second, "cat data.kith-kept-*/rows data.*.replaced/rows", shop).split() == ["backup", "live"]


@case(hosts=2, patient=True, seconds=400)
def nested_folders_of_two_projects_move_together_and_part_again(lab):
    first, second = lab
    top = own_folders(lab)
    for name, folder in (("inner", "media/our/photos"), ("outer", "media")):
        create(lab, f"{top}/{name}", f"../{folder}:/data")
        put(first, f"{top}/{folder}/rows", f"{name}\n")
        run(first, "kith protect --yes", f"{top}/{name}")
    wait_ready(first)
    assert second.path(f"{top}/media").is_symlink()
    run(second, "kith move --stack outer h2")
    assert run(second, "kith exec -p outer app cat /data/rows /data/our/photos/rows").split() == ["outer", "inner"]
    wait_ready(second)
    run(second, "kith exec -p inner app sh -c 'echo later >> /data/rows'; kith protect --off --yes; docker stack rm outer", f"{top}/outer")
    wait_for(lambda: first.path(f"{top}/media/our/photos").is_symlink(), 60, "the inner folder is copied alone", every=0.5)
    wait_ready(second)
    run(first, "kith move --stack inner h1")
    assert run(first, "kith exec -p inner app cat /data/rows").split() == ["inner", "later"]
