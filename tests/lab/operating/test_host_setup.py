"""Hosts with a late network, an untested Docker or an nftables firewall: kith works, or `kith doctor` names the cause and the fix."""

from cases import case, containers, views_agree, wait_known
from engine_mock import mock_engine
from lab import wait_for
from lan import container, deploy, fetch, on, web
from overlays import ours
from systemd_host import SystemdHost
from traffic import ask_once

# What Docker 29 writes for a bridge network with `firewall-backend: nftables`. It flushes and refills a chain to change it.
# Source: moby, daemon/libnetwork/drivers/bridge/internal/nftabler.
DOCKER_NFTABLES = """
add table ip docker-bridges
flush table ip docker-bridges
table ip docker-bridges {
    chain filter-forward-in__BRIDGE {
        ct state established,related counter accept
        iifname BRIDGE counter accept comment "ICC"
        counter drop comment "UNPUBLISHED PORT DROP"
    }
    chain filter-FORWARD {
        type filter hook forward priority filter
        oifname vmap { BRIDGE : jump filter-forward-in__BRIDGE }
    }
}
"""
OWN_FIREWALL = """
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop
        ct state established,related accept
        th dport { 7117, 7119 } accept
    }
    chain forward {
        type filter hook forward priority filter; policy drop
        ct state established,related accept
        iifname docker0 accept
        oifname "br-*" accept
    }
}
"""


def run_kith(host, command, socket=None):
    """Runs inside a systemd host, whose paths differ from the machine's."""
    if isinstance(host, SystemdHost):
        return host.run("env", f"KITH_SOCKET={socket or host.api_socket}", "/usr/local/bin/kith", command, check=False)
    return host.cli(command, check=False).stdout


def doctor_says(host, verdict, *words):
    """The first line of `kith doctor` with this verdict and all the words, or None."""
    lines = run_kith(host, "doctor").splitlines()
    return next((line for line in lines if line.startswith(verdict) and all(word in line for word in words)), None)


def publish_on_first_host(lab):
    """Returns a function that asks the published port from the second host, which runs no agent."""
    host, client = lab
    host.start_agent(join=[])
    web(host, "web", 1, "-p", "8080:80")

    def answers():
        return ask_once(client, host.address, 8080, patience=1)

    wait_for(answers, 40, "the port answers", every=0.3)
    return answers


@case(hosts=2)
def published_ports_pass_the_nftables_backend_of_docker(lab):
    first, second = lab
    web(first, "web", 1, "-p", "8080:80", "--constraint", "node.hostname==h1")
    wait_known(lab, "web", 40)

    def answers():
        return [ask_once(client, host.address, 8080, patience=1) for client, host in ((first, second), (second, first))]

    wait_for(lambda: all(answers()), 20, "the port answers with iptables")
    before = containers(lab, "web"), ours(first)
    bridge, = [name for name in ours(first) if name.startswith("kbr")]
    rules = DOCKER_NFTABLES.replace("BRIDGE", bridge)
    lab.each(lambda host: host.stop_agent())
    lab.each(lambda host: host.run("nft", rules))
    assert not any(answers())
    lab.start_agents()
    wait_for(lambda: all(answers()), 20, "the port answers on the existing ingress network")
    lab.each(lambda host: host.run("nft", rules))
    wait_for(lambda: all(answers()), 10, "the port answers after Docker rewrote its chain")
    added = [line.strip() for line in first.run("nft", "list table ip docker-bridges").splitlines() if "kith:" in line]
    assert added == ['ct status dnat accept comment "kith: published ports"'], added
    assert (containers(lab, "web"), ours(first)) == before
    first.run("nft", f"flush chain ip docker-bridges filter-FORWARD; delete chain ip docker-bridges filter-forward-in__{bridge}")


@case(hosts=2, agents=False)
def doctor_names_an_nftables_firewall_and_its_fix_works(lab):
    host = lab["h1"]
    answers = publish_on_first_host(lab)
    assert "nftables" not in host.cli("doctor")
    host.run("nft", OWN_FIREWALL)
    assert not answers()
    fault = wait_for(lambda: doctor_says(host, "FAULT", "inet filter forward", "blocks published ports"), 10, every=0.3)
    for line in (fault, doctor_says(host, "note", "inet filter input", "7117", "7119")):
        chain, *rules = line.split("`")[1::2]
        for rule in rules:
            host.run("nft", f"add rule {chain} {rule}")
    wait_for(lambda: answers() and "nftables" not in host.cli("doctor"), 10, "the suggested rules open the port", every=0.3)
    host.run("nft", "flush chain inet filter forward; add rule inet filter forward ct status dnat accept")
    wait_for(lambda: answers() and doctor_says(host, "note", "inet filter forward"), 10, "another working rule is no fault", every=0.3)


@case(hosts=1, agents=False)
def doctor_names_an_old_a_new_and_a_rootless_engine(lab):
    (host,) = lab
    for api, info, expected in (
            ("1.40", {"ServerVersion": "19.03.15"}, ("FAULT", "19.03.15 is older", "upgrade Docker")),
            ("1.99", {"ServerVersion": "99.0.0"}, ("note", "99.0.0 is newer", "upgrade kith")),
            ("1.51", {"ServerVersion": "28.5.2", "SecurityOptions": ["name=rootless"]}, ("note", "rootless", "engine.docker"))):
        path = f"{host.dir}/mock-{api}.sock"
        with mock_engine(path, api, info | {"OSType": "linux", "NCPU": 1, "MemTotal": 1 << 30}):
            host.start_agent(engine={"docker": f"unix://{path}"})
            wait_for(lambda: doctor_says(host, *expected), 10, str(expected), every=0.2)
            wait_for(lambda: host.cli("doctor", check=False).returncode == (expected[0] == "FAULT"), 10, "only a fault fails doctor")
            if "rootless" in expected:
                web(host, "web", 0, "-p", "8080:80")
                wait_for(lambda: doctor_says(host, "FAULT", "ingress", "rootless"), 20, "a published port is a fault", every=0.2)
            host.stop_agent()


@case(hosts=1, engine="28")
def doctor_names_missing_br_netfilter(lab):
    (host,) = lab
    assert doctor_says(host, "note", "modprobe br_netfilter")
    host.load_br_netfilter()
    assert "note" not in host.cli("doctor")


@case(hosts=1, systemd=True, engine="28")
def the_unit_loads_br_netfilter_for_overlay_bridges_only(lab):
    (host,) = lab
    switch = "net.bridge.bridge-nf-call-iptables"
    assert host.run("sysctl", "-n", switch) == "0\n"
    host.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    host.kith_docker("run", "-d", "--name", "client", "--network", "app", lab.image)
    web(host, "web", 1, "--network", "app")
    wait_for(lambda: ask_once(host, "web", 80, "client", patience=1), 40, "the virtual IP answers", every=0.3)
    assert "nf_call_iptables 1" in host.run("ip", "-d", "link", "show", "type", "bridge")
    host.run("sysctl", f"{switch}=1")
    host.systemctl("restart", "kith")
    assert host.run("sysctl", "-n", switch) == "1\n", "the settings of a loaded module stay"


@case(hosts=1, systemd=True)
def a_mounted_api_socket_survives_restarts_of_the_agent(lab):
    (host,) = lab
    host.kith_docker("run", "-d", "--name", "proxy", "-v", "/run/kith/docker.sock:/api.sock:ro", lab.image)

    def connects():
        pid = host.engine.get("/containers/proxy/json")["State"]["Pid"]
        return "h1" in run_kith(host, "status", f"/proc/{pid}/root/api.sock")

    assert connects()
    host.systemctl("restart", "kith")
    wait_for(connects, 10, "after a restart", every=0.3)
    host.kill_agent()
    wait_for(connects, 10, "after a crash", every=0.3)
    assert not doctor_says(host, "FAULT", "container proxy")
    assert host.run("stat", "-c", "%a", "/run/kith/docker.sock") == "660\n"

    for lose_socket in ("systemctl stop kith; systemctl start kith", "rm /run/kith/docker.sock; systemctl restart kith"):
        host.run("sh", "-ec", lose_socket)
        wait_for(lambda: doctor_says(host, "FAULT", "container proxy", "restart the container"), 15, lose_socket, every=0.3)
        assert not connects()
        host.docker("restart", "-t", "0", "proxy")
        assert connects() and not doctor_says(host, "FAULT", "container proxy")
        assert host.unit_property("NFileDescriptorStore") == "1"


@case(hosts=1, agents=False)
def an_agent_started_before_dhcp_moves_to_the_address_that_reaches_its_seeds(lab):
    (host,) = lab

    def announced():
        return host.kith.get("/nodes")[0]["Status"]["Addr"]

    host.run("sh", "-ec", "ip link add virbr0 up type bridge; ip addr add 192.168.122.1/24 dev virbr0")
    for other_route in ("true", "ip route add default via 192.168.122.2"):
        host.run("sh", "-ec", f"ip addr flush dev eth0; {other_route}")
        host.start_agent(node={"name": host.name}, join=[f"{lab.subnet}.2"])
        assert announced() == "192.168.122.1"
        host.run("ip", "addr", "add", f"{host.address}/24", "dev", "eth0")
        wait_for(lambda: announced() == host.address, 30, "the agent announces the address of eth0", every=0.3)
        host.stop_agent()


@case(hosts=2, agents=False, seconds=240)
def a_host_without_an_address_starts_its_services_and_joins_later(lab):
    host, other = lab
    host.write_config(node={"name": host.name}, api={"socket": host.kith_socket, "listen": f"{host.address}:7118"})
    lab.start_agents()
    deploy(host, "s", {"heating": {"command": "/lab/web", "volumes": ["state:/data"], "deploy": on(host)},
                       "panel": {"deploy": on(host)}, "far": {"deploy": on(other)}}, volumes={"state": {}})
    host.power_off()
    host.power_on()

    def joined():
        return views_agree(list(lab)) and fetch(other, container(other, "s_far"), "heating")

    for lease in (host.address, f"{lab.subnet}.99"):
        host.run("ip", "address", "flush", "dev", "eth0")
        host.run(host.binary, "agent", "--config", host.config_path, "--check")
        host.start_agent()
        wait_for(lambda: fetch(host, container(host, "s_panel"), "heating"), 60, "local services reach each other", every=0.5)
        assert doctor_says(host, "FAULT", f"this host is not at {host.address}")
        before = container(host, "s_heating")
        host.write_config(node={"name": host.name})
        host.run("ip", "address", "add", f"{lease}/24", "dev", "eth0")
        wait_for(joined, 60, f"the host joins at {lease}", every=0.5)
        assert container(host, "s_heating") == before
        host.stop_agent()


@case(hosts=2, agents=False, seconds=180)
def doctor_names_flushed_firewall_rules_and_its_fix_works(lab):
    host = lab["h1"]
    answers = publish_on_first_host(lab)
    before = container(host, "web")
    assert "flushed" not in host.cli("doctor")
    host.run("nft", "flush ruleset")
    wait_for(lambda: doctor_says(host, "FAULT", "rules were flushed", "systemctl restart docker"), 10, every=0.3)
    wait_for(answers, 10, "kith restores its own rules")
    assert container(host, "web") == before
    host.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    assert "rules were flushed" in host.kith_docker("run", "-d", "--network", "app", lab.image, check=False).stderr
    host.restart_docker()
    wait_for(lambda: answers() and "flushed" not in host.cli("doctor"), 60, "the fix works", every=0.5)

    host.stop_docker()
    host.run("nft", "flush ruleset")
    host.docker_options = ["--iptables=false"]
    host.start_docker()
    wait_for(lambda: answers() and "flushed" not in host.cli("doctor"), 60, "a Docker that writes no rules lacks none", every=0.5)


@case(hosts=2, agents=False)
def a_wide_vpn_route_is_bypassed_and_a_narrow_one_is_named(lab):
    host = lab["h1"]
    plain = host.run("ip", "rule")
    host.run("sh", "-ec", "ip link add vpn0 up type veth peer name vpn1; ip link set vpn1 up; ip rule add pref 5270 lookup 52;"
             f"ip route add 10.0.0.0/8 dev vpn0 table 52; ip route add throw {lab.subnet}.0/24 table 52;"
             "ip route add 172.30.5.0/24 dev vpn0 table 52")
    answers = publish_on_first_host(lab)
    before = container(host, "web")
    assert "vpn0" in host.run("ip", "route", "get", "10.1.2.3")
    refused = host.kith_docker("network", "create", "-d", "overlay", "--subnet", "172.30.5.0/24", "app", check=False)
    assert "172.30.5.0/24 (vpn0, table 52)" in refused.stderr, refused
    for change in ("ip rule del pref 5269", "ip rule add pref 100 lookup 52; ip route add default dev vpn0 table 52"):
        host.run("sh", "-ec", change)
        wait_for(answers, 10, f"the port answers after `{change}`")
    host.run("ip", "rule", "add", "pref", "0", "lookup", "52")
    wait_for(lambda: doctor_says(host, "FAULT", "routing table 52", "priority above 0"), 10, every=0.3)
    host.run("ip", "rule", "flush", "table", "52")
    host.run("ip", "rule", "del", "lookup", "52", check=False)  # a flush spares priority 0
    wait_for(lambda: answers() and host.run("ip", "rule") == plain and host.cli("doctor"), 10, "kith's rule goes with the VPN")
    assert container(host, "web") == before
