"""Networks as people write them: a /24, fixed addresses and macvlan."""

from cases import case, create, down, wait_networks
from lan import container, deploy, fetch, host_name, on, refusal
from polling import wait_for
from traffic import ask_once


def addresses(host, service, network):
    return [one["NetworkSettings"]["Networks"][network]["IPAddress"] for one in host.engine.containers(service)]


@case(hosts=2, seconds=300, alone=True)
def a_subnet_of_24_bits_holds_a_hundred_containers_on_one_host(lab):
    h1, h2 = lab
    h1.kith_docker("network", "create", "-d", "overlay", "--subnet", "172.30.5.0/24", "proxy")
    for host, name, replicas in ((h1, "many", 100), (h2, "few", 16)):
        create(h1, name, replicas, "/lab/web", options=("--network", "proxy", "--constraint", f"node.hostname=={host.name}"))
    lab.wait_running(None, 116, 240, every=1)
    many, few = addresses(h1, "many", "proxy"), addresses(h2, "few", "proxy")
    assert len(set(many + few)) == 116
    script = f"for to in {' '.join(many)}; do timeout 2 wget -qO- http://$to/; done"
    wait_for(lambda: len(set(h2.docker("exec", container(h2, "few"), "sh", "-c", script).split())) == 100, 30, "each one is reached")
    assert "network proxy is full" in refusal(h1, "--network", "proxy", "--replicas", "100")
    assert lab.running() == 116


@case(hosts=3, seconds=180)
def a_fixed_address_follows_its_replica(lab):
    h1, h2, h3 = lab
    address = "172.29.0.53"
    services = {"dns": {"command": "/lab/web", "networks": {"inner": {"ipv4_address": address}},
                        "deploy": {"placement": {"constraints": ["node.hostname!=h1"]}}},
                "app": {"networks": ["inner"], "deploy": on(h1)}}
    networks = {"inner": {"ipam": {"config": [{"subnet": "172.29.0.0/24"}]}}}
    deploy(h1, "s", services, networks=networks)
    app = container(h1, "s_app")

    def reached(*hosts):
        def where():
            host, = [host for host in hosts if host.engine.running("s_dns")]
            return fetch(h1, app, address) == host_name(host, container(host, "s_dns")) and host

        return wait_for(where, 40, "the address leads to the replica")

    first = reached(h2, h3)
    fixed = "name=s_inner,driver-opt=io.kith.ipv4-address="
    assert "already in use by service s_dns" in refusal(h1, "--network", fixed + address)
    assert "one replica" in refusal(h1, "--network", fixed + "172.29.0.54", "--replicas", "2")
    assert "outside its subnet" in refusal(h1, "--network", fixed + "172.28.0.54")
    assert "one replica" in h1.kith_docker("service", "scale", "-d", "s_dns=2", check=False).stderr
    assert reached(h2, h3) is first
    h1.kith_docker("node", "update", "--availability", "drain", first.name)
    second = reached(*lab.others("h1", first.name))
    h1.kith_docker("node", "update", "--availability", "active", first.name)
    second.power_off()
    reached(first)


@case(hosts=3, agents=False, seconds=180)
def macvlan_works_from_compose(lab):
    h1, h2, client = lab
    lab.start_agents([h1, h2])
    lan = {"driver": "macvlan", "driver_opts": {"parent": "eth0"},
           "ipam": {"config": [{"subnet": "10.77.0.0/24", "gateway": client.address, "ip_range": "10.77.0.64/30"}]}}
    deploy(h1, "s", {"hole": {"command": "/lab/web", "hostname": "hole", "networks": {"lan": {"ipv4_address": "10.77.0.53"}}},
                     "web": {"command": "/lab/web", "networks": ["lan"],
                             "deploy": {"replicas": 2, "placement": {"max_replicas_per_node": 1}}}},
           networks={"lan": lan})
    given = {host: addresses(host, "s_web", "s_lan")[0] for host in (h1, h2)}
    assert sorted(given.values()) == ["10.77.0.64", "10.77.0.65"]
    for host, address in given.items():
        wait_for(lambda: ask_once(client, address, 80, patience=1) == container(host, "s_web")[:12], 10, f"{address} answers")
    assert ask_once(client, "10.77.0.53", 80) == "hole"
    assert "network s_lan is full" in h1.kith_docker("service", "scale", "-d", "s_web=5", check=False).stderr
    lost, left = (h1, h2) if h1.engine.running("s_hole") else (h2, h1)
    lost.power_off()
    wait_for(lambda: ask_once(client, "10.77.0.53", 80, patience=1) == "hole", 30, "the address answers on the other host")
    left.kith_docker("stack", "rm", "s", check=False)
    wait_for(lambda: "s_lan" not in left.docker("network", "ls"), 30, "Docker's network goes with the stack")


@case(hosts=2)
def macvlan_works_with_config_from(lab):
    h1, h2 = lab
    refused = h1.kith_docker("network", "create", "-d", "macvlan", "--scope", "swarm", "--opt", "encrypted", "lan", check=False)
    assert refused.returncode and "a macvlan network cannot be encrypted" in refused.stderr, refused
    for host, first in ((h1, 64), (h2, 96)):
        host.kith_docker("network", "create", "--config-only", "--subnet", "10.77.0.0/24", "--ip-range", f"10.77.0.{first}/27",
                         "--gateway", h1.address, "-o", "parent=eth0", "lan-here")
    h1.kith_docker("network", "create", "-d", "macvlan", "--scope", "swarm", "--config-from", "lan-here", "lan")
    wait_networks(lab, "lan")
    create(h2, "web", 1, "/lab/web", options=("--network", "lan", "--constraint", "node.hostname==h2"))
    wait_for(lambda: ask_once(h1, "10.77.0.96", 80, patience=1), 30, "it answers on the LAN")
    assert h2.kith_docker("network", "ls", "--format", "{{.Name}}").split().count("lan") == 1
    h2.kith_docker("service", "rm", "web")
    wait_for(lambda: h2.kith_docker("network", "rm", "lan"), 20, "the network is removed")
    wait_for(lambda: all("macvlan" not in host.docker("network", "ls") for host in lab), 20, "Docker's networks go with it")


@case(hosts=1, patient=True)
def a_recreated_service_keeps_its_virtual_ip(lab):
    (host,) = lab
    host.kith_docker("network", "create", "-d", "overlay", "--subnet", "172.30.5.0/24", "app")

    def created(names):
        for name in names:
            create(host, name, 0, options=("--network", "app"))
        found = {name: host.kith.get(f"/services/{name}")["Endpoint"]["VirtualIPs"][0]["Addr"] for name in names}
        host.kith_docker("service", "rm", *names)
        return found

    names = [f"web{number}" for number in range(10)]  # of 13 addresses, so that some names clash
    first = created(names)
    assert created(["other", *reversed(names)]).items() > first.items()
    host.stop_agent()
    host.start_agent()
    assert created(names) == first


@case(hosts=2, seconds=240, br_netfilter=True)
def small_subnets_hold_what_they_hold_under_compose(lab):
    h1, h2 = lab
    web = {"command": "/lab/web", "networks": ["a"]}
    services = {"app": {"networks": ["a", "b"], "deploy": on(h1)},
                "dns": web | {"networks": {"a": {"ipv4_address": "172.29.0.4"}}, "ports": ["80:80"], "deploy": on(h2)},
                "web": web | {"deploy": {"replicas": 3}},
                "db": web | {"networks": ["b"], "deploy": on(h2)},
                "each": web | {"networks": ["b"], "deploy": {"mode": "global"}}}
    networks = {"a": {"ipam": {"config": [{"subnet": "172.29.0.0/29"}]}},
                "b": {"internal": True, "attachable": True, "ipam": {"config": [{"subnet": "172.29.0.8/29", "gateway": "172.29.0.14"}]}}}
    deploy(h1, "s", services, networks=networks)
    replicas = addresses(h1, "s_web", "s_a") + addresses(h2, "s_web", "s_a")
    assert addresses(h2, "s_web", "s_a")
    assert sorted(replicas + addresses(h1, "s_app", "s_a")) == [f"172.29.0.{last}" for last in (2, 3, 5, 6)]
    assert "network s_a is full" in refusal(h1, "--network", "s_a")
    h2.kith_docker("run", "-d", "--name", "plain", "--network", "s_b", lab.image, "/lab/web")
    app = container(h1, "s_app")

    def reaches(*names):
        for name in names:
            wait_for(lambda: fetch(h1, app, name), 40, f"{name} answers", every=0.3)

    reaches("dns", "172.29.0.4", "db", "plain", *replicas, *addresses(h2, "s_each", "s_b"))
    assert ask_once(h1, h2.address, 80) and ask_once(h2, h1.address, 80)
    h1.docker("exec", app, "ping", "-c1", h2.address)
    assert "FAULT" not in h1.cli("doctor")
    h2.kill_agent()
    wait_for(lambda: down(h1, "h2"), 30, "h2 counts as down")
    reaches("db")
    h2.power_off()
    reaches(*replicas)
