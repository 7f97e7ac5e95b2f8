"""One project of a protected host is restored while the others run, and kith is taken off a standby."""

import os
import re
from concurrent.futures import ThreadPoolExecutor

import bare_host
import outside
import versions
from cases import case
from homelab import Homelab, running, service, site, starts
from lab import wait_for
from relay import KillsUponAnswer

HOME = {"agents": False, "patient": True, "seconds": 1200}


@case(hosts=2, **HOME, images=("restic",), needs=(outside.programs, versions.compose))
def a_project_is_restored_by_its_name_while_the_others_run(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    nas, nuc = home.primary, home.standby
    home.up("vault", {"app": site(8001)})
    home.release("links:latest", 1)
    home.up("links", {"app": site(8002, image="links", volumes=["./data:/data", "rows:/rows"])}, volumes={"rows": {}})
    home.up("vpn", {"app": service(container_name="vpn", ports=["8003:8003"])})
    home.up("torrent", {"app": site(8003, network_mode="container:vpn")})
    home.write("library/first", "saved")
    home.up("films", {"app": site(8004, volumes=["./data:/data", "../library:/library:ro", "../vault/data:/vault:ro"])})
    # Its writable mount makes one item of the folders of both.
    home.write("pool/loads/first", "saved")
    home.up("loader", {"app": service(volumes=["../pool/loads:/loads"])})
    home.up("sorter", {"app": service(volumes=["../pool:/pool"])})
    nas.docker("exec", "links-app-1", "touch", "/rows/saved")
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly && kith snapshot create")
    before = starts(nas)

    def restarted():
        return [name for name in ("vault-app-1", "vpn", "torrent-app-1") if starts(nas)[name] != before[name]]

    def links(host):
        return host.docker("exec", "links-app-1", "sh", "-c", "echo $VERSION; ls /rows").split()

    home.run(nas, "kith snapshot restore links --into one; kith snapshot restore host-h1 --into all")
    own, every = (set(home.run(nas, f"ls {folder}/images").split()) for folder in ("one", "all"))
    assert len(own) == 1 and own < every, (own, every)
    loaded = home.run(nas, "docker load -qi one/images/*").split()[-1]
    assert nas.docker("run", "--rm", loaded, "sh", "-c", "echo $VERSION") == "1\n"

    home.release("links:latest", 2)
    home.compose("links", "up -d")
    nas.docker("exec", "links-app-1", "touch", "/rows/later")
    said = home.run(nuc, "kith snapshot restore links --yes")
    assert "only links restarts" in said and not any(name in said for name in ("vault", "vpn", "torrent")), said
    assert links(nas) == ["1", "saved"] and not restarted(), restarted()
    home.run(nas, "kith snapshot restore links --undo --yes")
    assert links(nas) == ["2", "later", "saved"] and not restarted(), restarted()

    home.compose("links", "down -v && cd .. && rm -r links")
    wait_for(lambda: "links" not in home.projects(nas), 60, "the project has left")
    home.write("vault/data/index.html", "newer")
    home.run(nas, "kith snapshot create")
    assert "Did you mean links?" in home.refused(nas, "kith snapshot restore linsk --yes")
    assert "links/data/index.html" in home.run(nas, "kith snapshot files links")
    home.run(nas, "kith snapshot restore links --yes")
    assert links(nas) == ["1", "saved"] and not restarted(), restarted()
    assert "was not among the host's projects" in home.refused(nas, "kith snapshot restore links --undo --yes")

    # What a project only reads stays, unless it is missing or named.
    home.write("library/second", "later")
    home.compose("films", "down && cd .. && rm -r films")
    home.protect("--skip films")
    wait_for(lambda: "films" not in home.run(nas, "kith volume ls").split(), 60, "the reader has left")
    home.run(nas, "kith snapshot restore films --yes")
    home.wait_page(8004, "films ok")
    assert nas.docker("exec", "films-app-1", "ls", "/library").split() == ["first", "second"] and not restarted(), restarted()
    home.run(nas, "kith snapshot restore films --yes --path $PWD/library")
    assert nas.docker("exec", "films-app-1", "ls", "/library").split() == ["first"]

    # Each project gets only its own part of a folder, and the other one goes on writing to the rest.
    def pool():
        return home.run(nas, "cd pool; find . -type f -not -path '*/.kith*' | sort").split()

    home.write("pool/sorted", "later")
    home.write("pool/loads/second", "later")
    loader = starts(nas)["loader-app-1"]
    home.run(nas, "kith snapshot restore sorter --yes")
    nas.docker("exec", "loader-app-1", "touch", "/loads/third")
    assert pool() == ["./loads/first", "./loads/second", "./loads/third"] and starts(nas)["loader-app-1"] == loader, pool()
    home.run(nas, "kith snapshot restore sorter --undo --yes")
    home.run(nas, "kith snapshot restore loader --yes")
    assert pool() == ["./loads/first", "./sorted"] and not restarted(), pool()
    assert "was not of sorter" in home.refused(nas, "kith snapshot restore sorter --undo --yes")

    # A project in the network namespace of a restored container has to follow it.
    home.run(nas, "kith snapshot restore vpn --yes")
    home.wait_page(8003, "torrent ok")
    assert restarted() == ["vpn", "torrent-app-1"]

    home.wait_protected(nas, "links", "loader", "sorter", "films")
    assert "both sides" not in (said := home.run(nuc, "kith conflicts")), said
    home.run(nas, "kith move --all h2")
    assert links(nuc) == ["1", "saved"]
    assert nuc.docker("exec", "sorter-app-1", "sh", "-c", "ls /pool; ls /pool/loads").split() == ["loads", "sorted", "first"]
    home.wait_page(8001, "newer")


@case(hosts=2, **HOME, images=("restic",), needs=(outside.programs, versions.compose))
def a_restore_names_a_running_container_that_is_not_protected(lab):
    home, server = Homelab(lab), outside.RestServer(lab)
    nas = home.primary
    home.up("wiki", {"app": site(8001)})
    home.up("viewer", {"app": service(volumes=["../wiki/data:/wiki:ro"])})
    home.protect("--skip viewer")
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly && kith snapshot create")
    home.write("wiki/data/index.html", "newer")
    before = starts(nas)
    said = home.refused(nas, "kith snapshot restore wiki --yes")
    assert all(starts(nas)[name] == before[name] for name in ("wiki-app-1", "viewer-app-1")), said
    home.run(nas, re.search(r"`(docker stop viewer-app-1)`", said)[1])
    home.run(nas, "kith snapshot restore wiki --yes")
    assert home.file(nas, "wiki/data/index.html").read_text() == "wiki ok"


@case(hosts=3, **HOME, systemd=True, disk_mb=4000, needs=(versions.compose,))
def a_purge_removes_only_what_another_host_has(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.release("vault:latest", 1)
    for name in ("vault", "diary", "notes", "todo", "photos"):
        home.write(f"{name}/.env", f"TOKEN=only-for-{name}\n")
        home.up(name, {"app": service(image="vault", environment=["TOKEN"], volumes=["./data:/data", "rows:/rows"])}, volumes={"rows": {}})
        nas.docker("exec", f"{name}-app-1", "sh", "-c", "echo $TOKEN > /rows/token")
    before = starts(nas)
    said = home.run(nas, "cd vault; script -qec 'kith protect' /dev/null", "\ny\n")
    assert "Protect it in place?" in said and starts(nas) == before, said
    assert home.projects(nas)["vault"]["unit"]
    home.run(nas, "kith protect --all --yes && kith move --all h2 && kith move --all h1")
    home.wait_protected(nas)
    home.compose("todo", "stop && cd .. && mv todo before && cp -a before todo && cd todo && echo new > data/index.html")
    home.compose("todo", "start")
    home.wait_protected(nas)
    home.run(nas, "kith eject --all --yes")
    wait_for(lambda: not nuc.docker("ps", "-aq"), 60, "the standby has removed its containers")
    home.compose("diary", "down -v && cd .. && mv diary gone")
    nas.docker("exec", "photos-app-1", "sh", "-c", "mv /rows/token /rows/newer; seq 999 > /rows/newer")

    def holders(name):
        places = f"{home.folder} {nuc.engine.get('/info')['DockerRootDir']}/kith-copies /var/lib/kith/definitions"
        return home.run(nuc, f"grep -rl only-for-{name} {places} || true").split()

    assert "nothing was changed" in home.refused(nuc, "kith uninstall --purge </dev/null")
    assert holders("vault")
    screen = home.file(nuc, "screen")
    with ThreadPoolExecutor() as pool:
        purge = pool.submit(home.run, nuc, "(until [ -e go ]; do sleep 0.1; done; echo y) | script -fqec 'kith uninstall --purge' screen")
        try:
            wait_for(lambda: screen.exists() and "Uninstall kith?" in screen.read_text(), 60, "the purge asks")
            # Other data takes the volume's name, and it is newer and larger.
            home.compose("notes", "down -v && docker compose up -d")
            nas.docker("exec", "notes-app-1", "sh", "-c", "head -c 100000 /dev/urandom > /rows/token")
        finally:
            home.write("go", "", nuc)
    listed, said = purge.result().replace("\r", "").split("kith is uninstalled")
    assert "copy-notes_rows" in listed.split("It keeps:")[0] and "it holds the other files of" in said, listed
    assert not [path for path in holders("vault") if "/definitions/" not in path and "/rounds-" not in path], said
    assert {os.path.basename(path) for path in holders("diary")} >= {".env", "token"}, said
    assert [path for path in holders("notes") if "copy-notes_rows" in path], said
    assert [path for path in holders("photos") if "copy-photos_rows" in path] and "h1 lacks its file token" in said, said
    assert ".kith-standby-diary" in said and "copy-diary_rows" in said and "/var/lib/kith" in said, said
    assert "-kith-" not in nuc.docker("images") and "vault_default" not in nuc.docker("network", "ls")

    assert ".kith-standby-diary" in home.run(nuc, f"{bare_host.HOME}/kith install && kith uninstall")
    assert running(nas) == {"vault-app-1", "notes-app-1", "todo-app-1", "photos-app-1"}
    home.run(nuc, re.search(r"^  (rm -rf .*)", said, re.M)[1])
    assert holders("vault") + holders("diary") + holders("notes") + holders("todo") == []
    assert "_rows" not in nuc.docker("volume", "ls", "-q"), "a volume without its data keeps Compose from starting"
    rest = re.findall(r"^  (rm -rf .*)", said, re.M)[1]
    assert rest.split()[2:4] == ["/etc/kith", "/var/lib/kith"], said
    root = nuc.engine.get("/info")["DockerRootDir"]
    nuc.run("sh", "-c", "while umount /var/lib/kith; do :; done")  # the lab's mounts
    assert home.run(nuc, f"{rest}; find /etc /var/lib /run {root} -maxdepth 1 -name '*kith*'") == ""


@case(hosts=3, **HOME, needs=(versions.compose,))
def an_eject_fails_if_the_standby_does_not_confirm_it(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.up("wiki", {"app": site(8001)})
    home.protect()
    before = starts(nas)
    with KillsUponAnswer(nas, rb"DELETE \S*/services/", kill=lambda: lab.cut(nuc.name)) as relay:
        said = home.refused(nas, f"KITH_SOCKET={relay.socket} kith eject --all --yes")
    assert "h2 has not confirmed" in said and "plain Docker containers" not in said, said
    lab.heal(nuc.name)
    wait_for(lambda: not nuc.kith.get("/kith/v1/hosts") and not nuc.docker("ps", "-aq"), 120, "the standby has ended the protection")
    assert starts(nas) == before and running(nas) == {"wiki-app-1"}
