"""Images from a real registry: absent ones are pulled by each host, local ones ask nobody."""

import json

from cases import case, create, wait_each_once
from lab import wait_for
from registry import AT, PASSWORD, Registry, big_image, errors


@case(hosts=3)
def images_come_from_the_registry_when_they_are_not_there(lab):
    registry = Registry(lab)
    first = lab["h1"]
    image = f"{AT}/far:1"
    registry.push(first, image)

    # A local image asks no registry, whatever its name.
    for host in lab.others("h1"):
        create(host, f"local-{host.name}", 3)
        wait_each_once(lab, f"local-{host.name}", 3, 20)
        assert not registry.asked(host), "a local image asked the registry"

    # The client's credentials reach every host, and are shown by none.
    first.kith_docker("service", "create", "-d", "--with-registry-auth", "--no-resolve-image", "--name", "far", "--replicas", "3", image)
    wait_each_once(lab, "far", 3, 40)
    for host in lab:
        assert registry.asked(host, "/v2/far/manifests/sha256:"), host.name
        shown = json.dumps([host.kith.get("/services"), host.kith.get("/tasks"), host.kith.get("/kith/v1/tasks")])
        assert "Auth" not in shown, shown
        assert PASSWORD not in host.log()

    # An update without credentials keeps them.
    first.kith_docker("service", "scale", "-d", "far=0")
    wait_for(lambda: lab.running("far") == 0, 30, "none of far")
    for host in lab:
        wait_for(lambda: host.docker("rmi", "-f", *host.docker("images", "-q", f"{AT}/far").split()), 20, "the image can go")
    first.kith_docker("service", "scale", "-d", "far=3")
    wait_each_once(lab, "far", 3, 40)

    # Built anew and pushed under the same name by a host that keeps it: an update brings it to all.
    first.import_image(big_image(1000), image)
    first.docker("push", image)
    identity = first.docker("image", "inspect", "--format", "{{.Id}}", image).strip()
    first.kith_docker("service", "update", "-d", "--with-registry-auth", "--image", image, "far")
    wait_for(lambda: [one["ImageID"] for host in lab for one in host.engine.containers("far")] == [identity] * 3, 40, "all run the new one")

    # Without any, and for a tag that is not there, `service ps` has the registry's words.
    for host in lab:
        host.docker("rmi", "-f", image, check=False)
    first.kith_docker("service", "create", "-d", "--with-registry-auth", "--no-resolve-image", "--name", "none", f"{AT}/far:none")
    not_found = f"{AT}/far:none: not found" if lab.daemon.containerd_store else f"manifest for {AT}/far:none not found"
    wait_for(lambda: not_found in errors(lab["h2"], "none"), 30, "the registry's words")
    registry.push(first, f"{AT}/closed:1")
    lab["h2"].kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "closed", f"{AT}/closed:1")
    wait_for(lambda: "no basic auth credentials" in errors(first, "closed"), 30, "the registry's words")
    create(first, "still", 3)
    wait_each_once(lab, "still", 3, 20)


@case(hosts=3)
def an_image_that_no_registry_gives_comes_from_another_host(lab):
    image = f"{AT}/own:1"  # nobody answers there
    lab["h1"].import_image(big_image(48 << 20), image)
    identity = lab["h1"].docker("image", "inspect", "--format", "{{.Id}}", image)
    lab["h2"].kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "own", "--replicas", "6", image, "/lab/term")
    wait_each_once(lab, "own", 6, 60)
    for host in lab:
        assert {one["ImageID"] for one in host.engine.containers("own")} == {identity.strip()}, host.name
    # It can go on from whoever has it.
    lab.cut("h1")
    wait_each_once(lab, "own", 6, 30, lab.others("h1"))
    lab.heal("h1")

    lab["h3"].kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "nowhere", f"{AT}/nowhere:1")
    wait_for(lambda: "connection refused" in errors(lab["h2"], "nowhere"), 30, "the engine's words")


@case(hosts=3)
def an_image_is_sent_to_other_hosts(lab):
    first = lab["h1"]
    first.import_image(big_image(1 << 20), "own:1")
    identity = first.docker("image", "inspect", "--format", "{{.Id}}", "own:1")
    lab["h3"].import_image(big_image(1 << 20), "own:1")  # another of that name
    wrong = first.cli("images", "push", "own:1", "h9", check=False)
    assert wrong.returncode == 1 and "there is no node 'h9'" in wrong.stderr, wrong
    assert first.cli("images", "push", "own:1", "h2").split("\n")[:1] == ["h2: sent"]
    sent = first.cli("images", "push", "own:1").split("\n")
    assert sorted(filter(None, sent)) == ["h2: has it", "h3: sent"], sent
    for host in lab:
        assert host.docker("image", "inspect", "--format", "{{.Id}}", "own:1") == identity, host.name
    missing = first.cli("images", "push", "nosuch:1", check=False)
    assert missing.returncode == 1 and "this host's engine has no image 'nosuch:1'" in missing.stderr, missing
    lab.cut("h3")
    away = first.cli("images", "push", "own:1", "h3", check=False)
    assert away.returncode == 1 and away.stderr.startswith("kith: h3: "), away


@case(hosts=3, patient=True)
def a_push_to_all_hosts_names_those_it_missed(lab):
    first = lab["h1"]
    first.import_image(big_image(1 << 20), "own:1")

    def wait_state(name, state):
        wait_for(lambda: (name, state) in {(node["name"], node["state"]) for node in first.kith.get("/kith/v1/nodes")}, 60, state)

    lab["h2"].stop_docker()
    wait_state("h2", "engine down")
    lab["h3"].kill_agent()
    wait_state("h3", "suspect")
    tried = first.cli("images", "push", "own:1", check=False)
    assert tried.returncode == 1 and "kith: h3: " in tried.stderr and "h3: skipped" not in tried.stderr, tried
    wait_state("h3", "dead")
    skipped = first.cli("images", "push", "own:1", check=False)
    assert skipped.returncode == 0, skipped
    assert sorted(skipped.stderr.splitlines()) == ["kith: h2: skipped, because its Docker is down", "kith: h3: skipped, because it is down"]
