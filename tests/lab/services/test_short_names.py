"""The name of a network or container comes before the start of another's ID, as in Docker."""

import json

from cases import case
from lan import container, deploy


def networks_of(host, name):
    return set(json.loads(host.docker("inspect", name))[0]["NetworkSettings"]["Networks"])


@case(hosts=1, seconds=180)
def a_stack_creates_a_network_whose_name_starts_other_ids(lab):
    (h1,) = lab
    ids = h1.docker("network", "ls", "-q").split()
    while len({one[0] for one in ids}) == len(ids):
        ids.append(h1.docker("network", "create", f"other{len(ids)}").strip())
    of_two = next(one[0] for one in ids if sum(other[0] == one[0] for other in ids) > 1)
    of_one = h1.docker("network", "create", "bridged").strip()[:6]

    refused = deploy(h1, "s", {"web": {"networks": ["a"]}}, check=False, networks={"a": {"name": of_one, "external": True}})
    assert refused.returncode != 0 and "is external, and not in the cluster" in refused.stderr, refused

    deploy(h1, "s", {"web": {"networks": ["a", "b"]}}, networks={"a": {"name": of_one}, "b": {"name": of_two}})
    assert networks_of(h1, container(h1, "s_web")) >= {of_one, of_two}
    h1.cli("down", "s", timeout=120)
    assert not {of_one, of_two} & set(h1.docker("network", "ls", "--format={{.Name}}").split())


@case(hosts=1, seconds=180)
def a_local_network_is_not_taken_for_an_overlay_whose_id_starts_with_its_name(lab):
    (h1,) = lab
    name = h1.kith_docker("network", "create", "-d", "overlay", "--attachable", "wide").strip()[:6]

    def inspected():
        return h1.kith_docker("network", "inspect", "--format={{.Name}}", name).strip()

    def joined(suffix):
        h1.kith_docker("run", "-d", f"--name=plain-{suffix}", f"--network={name}", lab.image)
        h1.kith_docker("service", "create", "--quiet", "--no-resolve-image", f"--name={suffix}", f"--network={name}", lab.image)
        return [networks_of(h1, one) & {name, "wide"} for one in (f"plain-{suffix}", container(h1, suffix))]

    assert inspected() == "wide"
    assert joined("before") == [{"wide"}] * 2

    h1.kith_docker("network", "create", name)
    assert inspected() == name
    h1.kith_docker("network", "rm", name)
    assert inspected() == "wide"
    h1.kith_docker("network", "create", name)
    assert joined("after") == [{name}] * 2


@case(hosts=1, seconds=180)
def a_container_name_is_not_taken_for_the_start_of_another_containers_id(lab):
    (h1,) = lab
    other = h1.docker("run", "-d", "--env=WHO=other", lab.image).strip()
    name = other[:6]
    assert h1.kith_docker("exec", name, "sh", "-c", "echo $WHO") == "other\n"

    deploy(h1, "s", {"db": {"container_name": name, "environment": ["WHO=task"]}})
    assert h1.kith_docker("exec", name, "sh", "-c", "echo $WHO") == "task\n"
    h1.kith_docker("rm", "--force", name, check=False)
    assert other in h1.docker("ps", "-q", "--no-trunc")
    assert "No such container" in h1.kith_docker("rename", name, "renamed", check=False).stderr
    for command in (("rm", name), ("rename", name, "renamed")):
        h1.docker("create", f"--name={name}", lab.image)
        h1.kith_docker(*command)
        assert name not in h1.docker("ps", "-a", "--format={{.Names}}").split()
    h1.kith_docker("kill", name)
    assert h1.engine.get(f"/containers/{other}/json")["State"]["Running"]
