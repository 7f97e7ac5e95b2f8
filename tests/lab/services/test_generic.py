"""Generic resources: what dockerd was told to have is reserved by the stock client, and given to one task at a time."""

import json

from cases import case, create, slots, wait_each_once, wait_known
from lab import wait_for

HAS = {"h1": ["gpu=a", "gpu=b", "ssd=3"], "h2": ["gpu=a"], "h3": []}


def given(lab, service):
    """[host/name] of the GPU of each container that runs."""
    found = []
    for host in lab:
        for container in host.engine.containers(service):
            env = host.engine.get(f"/containers/{container['Id']}/json")["Config"]["Env"]
            found += [f"{host.name}/{one.split('=')[1]}" for one in env if one.startswith("DOCKER_RESOURCE_GPU=")]
    return sorted(found)


@case(hosts=3, seconds=240)
def a_gpu_belongs_to_one_task_at_a_time(lab):
    for host in lab:
        host.docker_options = [word for one in HAS[host.name] for word in ("--node-generic-resource", one)]
        host.restart_docker()
    last = lab["h3"]

    def resources(name):
        return json.loads(last.kith_docker("node", "inspect", name))[0]["Description"]["Resources"].get("GenericResources", [])

    wait_for(lambda: len(resources("h1")) == 3 and len(resources("h2")) == 1, 20, "h3 knows what the others have")
    assert {"DiscreteResourceSpec": {"Kind": "ssd", "Value": 3}} in resources("h1"), resources("h1")

    create(last, "train", 4, options=("--generic-resource", "gpu=1"))
    wait_for(lambda: given(lab, "train") == ["h1/a", "h1/b", "h2/a"], 20, "three of four have one each")
    wait_known(lab, "train")
    waits = last.kith_docker("service", "ps", "--no-trunc", "--format", "{{.Error}}", "train")
    assert "insufficient gpu" in waits, waits
    slot = next(number for number in range(1, 5) if number not in slots(lab, "train"))
    assert "needs 1 gpu, 0 free" in last.cli("explain", f"train.{slot}")

    # An agent that starts anew knows who has what.
    lab["h1"].kill_agent()
    lab["h1"].start_agent()
    last.kith_docker("service", "scale", "-d", "train=3")
    wait_each_once(lab, "train", 3, 30)
    assert given(lab, "train") == ["h1/a", "h1/b", "h2/a"], given(lab, "train")

    last.kith_docker("service", "update", "-d", "--generic-resource-rm", "gpu", "--generic-resource-add", "ssd=1", "train")
    wait_for(lambda: slots(lab, "train") == {slot: ["h1"] for slot in (1, 2, 3)} and given(lab, "train") == [], 60, "all are where the ssds are")
