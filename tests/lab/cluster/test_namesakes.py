"""A host that ran alone joins with a project of the same name as one of the cluster's."""

import json

from cases import case, create
from lab import wait_for
from lan import container, deploy


@case(hosts=3, agents=False, patient=True, seconds=300)
def the_clusters_project_runs_on_and_the_other_keeps_its_data(lab):
    first, second, lone = lab
    lab.cut(lone.name)
    lab.start_agents([first, second], timeout=60)
    lone.start_agent(timeout=60)
    for host in (first, lone):
        app = {"image": lab.image, "volumes": ["db:/data"], "environment": {"SIDE": host.name},
               "deploy": {"placement": {"constraints": ["node.hostname!=h2"]}}}
        deploy(host, "shop", {"app": app}, volumes={"db": {}})
        host.docker("exec", container(host, "shop_app"), "sh", "-c", "echo $SIDE > /data/side")
    running = container(first, "shop_app")

    lab.heal_all()
    for host in lab:
        wait_for(lambda: "service/shop_app" in host.cli("conflicts", "--format", "json"), 90, f"{host.name} lists the conflict", every=0.5)
    wait_for(lambda: not lone.engine.containers("shop_app"), 60, "the lone host's service stops", every=0.5)
    for host in lab:
        assert "SIDE=h1" in json.dumps(host.kith.get("/services/shop_app")["Spec"])
    assert container(first, "shop_app") == running
    assert lone.docker("run", "--rm", "-v", "shop_db:/data", lab.image, "cat", "/data/side") == "h3\n"
    assert "overwritten" in first.cli("status", check=False).stdout


@case(hosts=3, agents=False, patient=True, seconds=300)
def a_service_keeps_its_own_secret_when_the_cluster_has_a_secret_and_a_network_of_those_names(lab):
    first, second, lone = lab
    lab.cut(lone.name)
    lab.start_agents([first, second], timeout=60)
    lone.start_agent(timeout=60)
    for host, subnet in ((first, "10.91.0.0/24"), (lone, "10.93.0.0/24")):
        host.kith_docker("secret", "create", "pw", "-", text=f"of {host.name}")
        host.kith_docker("network", "create", "-d", "overlay", "--subnet", subnet, "proxy")
        create(host, f"on-{host.name}", 1, options=("--no-resolve-image", "--secret", "pw", "--network", "proxy",
                                                    "--constraint", f"node.hostname=={host.name}"))
        wait_for(lambda: host.engine.containers(f"on-{host.name}"), 60, "it runs", every=0.5)
    before = container(lone, "on-h3")

    lab.heal_all()
    wait_for(lambda: container(lone, "on-h3") != before, 120, "it starts again in the cluster's subnet", every=0.5)
    for host in (first, lone):
        assert host.docker("exec", container(host, f"on-{host.name}"), "cat", "/run/secrets/pw") == f"of {host.name}"
    assert "cannot start" not in lone.cli("status", check=False).stdout.partition("Services:")[0]

    conflict, = (one for one in json.loads(lone.cli("conflicts", "--format", "json")) if one["key"] == "secret/pw")
    refused = lone.cli("conflicts", "dismiss", "--all", check=False)
    assert refused.returncode != 0 and "only copy of the secret for on-h3" in refused.stderr, refused
    first.kith_docker("service", "rm", "on-h1")
    first.kith_docker("secret", "rm", "pw")
    wait_for(lambda: not lone.kith.get("/secrets"), 30, "the cluster's secret is gone", every=0.5)
    before = container(lone, "on-h3")
    lone.kith_docker("service", "update", "-d", "--force", "on-h3")
    wait_for(lambda: container(lone, "on-h3") != before, 60, "it starts again", every=0.5)
    assert lone.docker("exec", container(lone, "on-h3"), "cat", "/run/secrets/pw") == "of h3"

    lone.kith_docker("secret", "create", "own", "-", text="of h3")
    lone.kith_docker("service", "update", "-d", "--secret-rm", "pw", "--secret-add", "own", "on-h3")
    lone.cli("conflicts", "dismiss", conflict["id"])
    assert "secret/pw" not in lone.cli("conflicts", "--format", "json")
