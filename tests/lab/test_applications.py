"""Real applications as services: nginx, PostgreSQL, a web app, Redis and dnsmasq."""

import shop_stack as shop
from cases import case, containers, wait_networks
from lab import wait_for


def assert_no_failure(clients):
    for client in clients:
        failures = [(round(one.begun - client.attempts[0].begun, 1), one.fault) for one in client.failures]
        assert client.attempts and not failures, f"{client.summary()}: {failures[:10]}"


def update_completed(host, service):
    state = host.kith.get(f"/services/{service}")["UpdateStatus"]
    assert state["State"] == "completed", state
    return True


@case(hosts=3, images=shop.IMAGES, seconds=300)
def a_web_stack_serves_through_a_rolling_update_and_a_power_failure(lab):
    hosts = list(lab)
    database = hosts[0]
    shop.deploy(hosts[1], database)
    shop.wait_ready(lab, hosts)
    # Rebalancing may be moving a replica, which starts the new one first.
    wait_for(lambda: any(host.engine.running("shop_proxy") == 0 for host in hosts), 30, "one host answers without a replica of its own")
    postgres = containers(lab, "shop_db")
    proxies = containers(lab, "shop_proxy")

    # The app is updated stop-first and nginx start-first.
    with shop.traffic(hosts) as updating:
        hosts[2].kith_docker("service", "update", "-d", "--env-add", "VERSION=2", "shop_app")
        hosts[2].kith_docker("service", "update", "-d", "--force", "shop_proxy")
        for service in ("shop_app", "shop_proxy"):
            wait_for(lambda: update_completed(hosts[2], service), 120, f"{service} is updated", every=0.3)
        shop.wait_ready(lab, hosts)
    assert_no_failure(updating)
    assert {answer["version"] for answer in shop.answers(updating)} == {"1", "2"}
    assert {answer["node"] for answer in shop.answers(updating)} == set(lab.names)
    assert not proxies.keys() & containers(lab, "shop_proxy").keys()

    victim = shop.busiest(hosts[1:])
    survivors = lab.others(victim.name)
    with shop.traffic(survivors) as failing_over:  # requests to the lost replicas fail until the loss is detected
        victim.power_off()
        shop.wait_ready(lab, survivors)
    afterwards = [shop.fields(shop.get(source, target)) for source in survivors for target in survivors for _ in range(10)]
    assert {answer["version"] for answer in afterwards} == {"2"}

    visits = [answer["visit"] for answer in shop.answers(updating + failing_over) + afterwards]
    assert len(visits) == len(set(visits)) and set(visits) <= shop.stored_visits(database), "every answered request has its own row"
    assert containers(lab, "shop_db", survivors) == postgres, "the database never restarted"


@case(hosts=2, images=("redis",))
def redis_answers_by_name_and_keeps_its_keys_through_an_update(lab):
    server, client = lab
    server.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    server.kith_docker("service", "create", "-d", "--name", "cache", "--network", "app", "--constraint", f"node.hostname=={server.name}",
                       "lab/redis:1")
    wait_networks(lab, "app")
    client.kith_docker("run", "-d", "--name", "client", "--network", "app", "lab/redis:1", "sleep", "600")

    def redis(*command):
        return client.docker("exec", "client", "redis-cli", "-h", "cache", *command, timeout=5).strip()

    wait_for(lambda: redis("set", "colour", "blue") == "OK", 30, "Redis answers", every=0.3)
    before = containers(lab, "cache")
    server.kith_docker("service", "update", "-d", "--force", "cache")
    wait_for(lambda: containers(lab, "cache").keys() - before.keys(), 30, "a new container runs", every=0.3)
    wait_for(lambda: redis("ping") == "PONG", 30, "Redis answers again", every=0.3)
    assert redis("get", "colour") == "blue", "Redis saves to the image's VOLUME on SIGTERM, and the new task gets that volume"


@case(hosts=2, images=("dnsmasq",))
def dnsmasq_answers_on_udp_port_53_of_every_host(lab):
    first, second = lab
    first.kith_docker("service", "create", "-d", "--name", "dns", "-p", "53:53/udp", "lab/dnsmasq:1", "--address=/nas.test/192.0.2.7")
    lab.wait_running("dns", 1, 30)
    for source, target in ((first, second), (second, first)):
        wait_for(lambda: "192.0.2.7" in source.run("busybox", "nslookup", "-type=a", "nas.test", target.address), 30,
                 f"{target.name} answers the query", every=0.3)
