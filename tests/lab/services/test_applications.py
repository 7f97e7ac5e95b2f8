"""Real applications as services: nginx, PostgreSQL, a web app, Redis and dnsmasq."""

import time

import shop_stack as shop
from cases import case, containers, wait_networks
from copies import metric, wait_standby
from lab import wait_for
from lan import deploy, on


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
    # Hosts that hear of a stack's services at different times can place them unevenly. Rebalancing then moves a replica, and
    # starts the new one first. It does nothing during an update.
    wait_for(lambda: [host.engine.running("shop_app") for host in hosts] == [1, 1, 1], 60, "each host has one replica of the app")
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


@case(hosts=3, images=(*shop.IMAGES, "postgres"), br_netfilter=True, disk_mb=1500, seconds=400)
def pooled_connections_recover_after_a_power_cut_of_the_database_host(lab):
    """nginx resolves the app once. Each app holds one connection without a timeout; one is in a query at the cut, and one is idle."""
    front = lab["h1"]
    app = {"image": "lab/webapp:1", "environment": {"PGHOST": "db", "PGUSER": "postgres", "PGPASSWORD": "lab"}, "deploy": on(front),
           "depends_on": {"db": {"condition": "service_healthy"}}}
    site = "server { listen 80; location / { proxy_pass http://busy:8000; } location /idle { proxy_pass http://idle:8000; } }"
    deploy(front, "shop", {
        "db": {"image": "lab/postgres:1", "environment": {"POSTGRES_PASSWORD": "lab"}, "volumes": ["data:/var/lib/postgresql/data"],
               "healthcheck": {"test": "pg_isready -h 127.0.0.1"},
               "deploy": {"placement": {"constraints": ["node.hostname!=h1"]},
                          "labels": {"io.kith.volume-copies": "2", "io.kith.volume-interval": "1s", "io.kith.failover": "majority"}}},
        "busy": app, "idle": app,
        "proxy": {"image": "lab/nginx:1", "ports": [f"{shop.PORT}:80"], "depends_on": ["busy", "idle"], "deploy": on(front),
                  "configs": [{"source": "site", "target": "/etc/nginx/conf.d/default.conf"}]},
    }, volumes={"data": {}}, configs={"site": {"content": site}})
    standby = wait_standby(front, "shop_data")
    primary, = lab.others(front.name, standby.name)

    def visit(path):
        return shop.fields(standby.run("busybox", "wget", "-qO-", f"http://{front.address}:{shop.PORT}/{path}", timeout=5))["visit"]

    visits = [wait_for(lambda: visit(path), 30, f"the {path} app answers", every=0.3) for path in ("busy", "idle")]
    written = time.monotonic()
    wait_for(lambda: time.monotonic() - written > metric(standby, "kith_volume_copy_lag_seconds"), 60, "the standby has them", every=0.3)
    running = containers(lab, None, [front])

    # The lock holds a query whose bytes are acknowledged, so the app has nothing to retransmit and only a reset can wake it.
    psql = (*containers(lab, "shop_db"), "psql", "-U", "postgres", "-Atc")
    locks = "SELECT granted FROM pg_locks WHERE relation = 'visits'::regclass"
    primary.docker("exec", "-d", *psql, "BEGIN; LOCK visits; SELECT pg_sleep(600)")
    wait_for(lambda: "t" in primary.docker("exec", *psql, locks), 30, "the table is locked", every=0.3)
    standby.spawn("busybox", "wget", "-qO/dev/null", "-o/dev/null", f"http://{front.address}:{shop.PORT}/busy")
    wait_for(lambda: "f" in primary.docker("exec", *psql, locks), 30, "a query waits", every=0.3)
    primary.power_off()

    wait_for(lambda: shop.stored_visits(standby), 120, "PostgreSQL has recovered on the standby", every=1)
    visits += [wait_for(lambda: visit(path), 30, f"the {path} app answers again", every=0.3) for path in ("busy", "idle")]
    assert len(set(visits)) == 4 and set(visits) <= shop.stored_visits(standby)
    assert containers(lab, None, [front]) == running, "nginx and the apps never restarted"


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
