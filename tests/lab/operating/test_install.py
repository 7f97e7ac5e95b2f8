"""kith install, invite and uninstall, shutdowns and changed addresses, on hosts with real systemd."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import release
from bare_host import attempt, download, installed, link_socket, make_deb, shell, shut_down, strip
from cases import case, containers, create, down, slots, wait_each_once, wait_known
from copies import wait_standby
from installation import fail_a_stack_over, form_cluster, refused
from lab import wait_for
from lan import web
from traffic import Client, ask_once

CONFIG = "/etc/kith/kith.yaml"
# The order of Debian's wg-quick@.service. eth0 stands in for the tunnel.
WG_QUICK = """
[Unit]
After=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=/bin/ip link set eth0 down
"""
# As a line with `nofail` in fstab: nothing waits for it at boot. plug.service stands in for the device.
USB_MOUNT = """
[Unit]
Requires=plug.service
After=plug.service
Conflicts=shutdown.target
Before=shutdown.target
[Mount]
What={folder}/usb
Where=/var/data
Options=bind,nofail
"""
PLUG = """
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'until test -e {folder}/usb; do sleep 0.1; done'
"""


def mode(host, path):
    return host.path(path).stat().st_mode & 0o777


def unit_files(host, folder):
    """Those of kith and its drop-ins, with their folders."""
    top = host.path(folder)
    return {str(path.relative_to(top)) for path in top.rglob("*") if ".wants" not in str(path)}


@case(hosts=2, agents=False, systemd=True, images=("nginx",), seconds=400)
def a_deb_and_a_bare_binary_form_a_cluster_and_fail_a_stack_over(lab):
    first, second = lab
    lab.each(strip)
    dpkg = f"dpkg --no-triggers -i {make_deb(first)}"
    assert "kith install" in shell(first, dpkg)
    refused(first, "./kith install", "a package provides /usr/bin/kith")
    form_cluster(first, second, program="kith")
    assert not first.path("/usr/local/bin/kith").exists()
    assert unit_files(first, "/usr/lib/systemd/system") == unit_files(second, "/etc/systemd/system")
    assert second.path("/etc/kith/kith.yaml").stat().st_mode & 0o777 == 0o600
    fail_a_stack_over(lab)

    create(first, "idle", 1, options=("--constraint", "node.hostname==h1"))
    lab.wait_running("idle", 1, 30)
    before = first.unit_property("MainPID"), containers(lab, "idle")
    shell(first, dpkg)
    assert first.unit_property("MainPID") != before[0] and containers(lab, "idle") == before[1], "an upgrade restarts only the agent"
    first.drop_in("[Service]\nExecStartPre=/bin/sh -c '! rmdir /run/kith/fail-once'\n")
    failed = attempt(first, f"mkdir /run/kith/fail-once; {dpkg}")
    assert failed.returncode and "The package was not rolled back" in failed.stderr, failed
    first.drop_in("")
    shell(first, "dpkg --no-triggers --purge kith")
    assert sorted(installed(first)) == ["etc/kith", "etc/kith/kith.yaml"] and "state.db" in os.listdir(first.data_dir)
    assert not first.engine.containers("idle")

    shell(second, f"dpkg --no-triggers -i {make_deb(second)}; /usr/bin/kith install")
    assert os.readlink(second.path(f"/proc/{second.unit_property('MainPID')}/exe")) == "/usr/bin/kith"
    assert not second.path("/usr/local/bin/kith").exists() and "shop_web" in second.services()
    assert not unit_files(second, "/etc/systemd/system")


@case(hosts=2, agents=False, systemd=True, seconds=300)
def bad_input_gets_one_message_and_changes_nothing(lab):
    first, host = lab
    lab.each(strip)
    shell(first, "./kith install")
    invitation = shell(first, "kith invite --with-key")
    join = "./kith install --join -"

    refused(host, "setpriv --reuid 65534 --regid 65534 --clear-groups ./kith install", "needs root")
    refused(host, "unshare -m sh -c 'mount -t tmpfs none /run/systemd; ./kith install'", "needs systemd")
    refused(host, "unshare -m sh -c 'mount --bind /dev/null /run/docker.sock; ./kith install'", "Docker does not answer")
    refused(host, join, "truncated", invitation[:-20])
    refused(host, join, "empty")
    refused(host, "./kith install --join kith1-abcd", "takes `-` or a file")
    refused(host, "./kith install --name 'a b'", "node.name")
    refused(host, "./kith install --address 192.0.2.1", "not on this host")
    refused(host, "./kith invite", "run `kith install` first")
    refused(host, "unshare -m sh -c 'mount -t tmpfs -o size=1m none /usr/local/bin; ./kith install'", "No space left")
    refused(host, "unshare -m sh -c 'mount -t tmpfs none /var/lib/kith; ./kith install'", "data_dir /var/lib/kith is in RAM")
    lab.cut("h1")
    refused(host, join, "can be reached", invitation)
    lab.heal("h1")
    first.cli("key", "rotate")
    wait_for(lambda: len(first.kith.get("/kith/v1/keys")) == 1, 60, "the old key is gone")
    refused(host, join, "may have been rotated", invitation)
    invitation = shell(first, "kith invite --with-key")

    single_use = shell(first, "kith invite")
    host.drop_in("[Service]\nExecStart=\nExecStart=/bin/false\n")
    refused(host, join, "was undone", invitation)
    refused(host, join, "was undone. The invitation is used up; run `kith invite` on", single_use)
    host.drop_in("")
    refused(host, join, "was used already, and it admits only one host; run `kith invite` on", single_use)

    shell(host, "./kith install")
    refused(host, join, "belongs to another cluster", invitation)
    refused(host, "./kith install --cluster other", "another value for cluster")
    shell(host, "kith uninstall; mv /etc/kith/kith.yaml old.yaml")
    refused(host, join, "state of an earlier cluster", invitation)
    shell(host, "mkdir old; mv /var/lib/kith/* old")
    host.docker("swarm", "init", "--advertise-addr", host.address)
    assert "`kith import swarm`" in shell(host, join, invitation)
    host.docker("swarm", "leave", "--force")
    for script in (join, "./kith install", "kith uninstall; ./kith install"):
        done = attempt(host, script, invitation)
        assert done.returncode == 0 and "Docker does not answer" not in done.stderr, done
    assert len(host.ready_nodes()) == 2


@case(hosts=1, agents=False, systemd=True, seconds=300)
def it_installs_no_key_that_other_users_can_read(lab):
    host, = lab
    strip(host)
    shell(host, f"mkdir /etc/kith; ./kith init | grep ^key: > {CONFIG}; echo 'cluster: home' >> {CONFIG}; chmod 644 {CONFIG}")
    read_only = f"unshare -m sh -c 'mount --bind -o ro {CONFIG} {CONFIG}; ./kith install'"
    refused(host, read_only, f"can read the cluster key in {CONFIG}; run `chmod 600 {CONFIG}`")
    assert f"has run `chmod 600 {CONFIG}`" in shell(host, "./kith install") and mode(host, CONFIG) == 0o600

    # A host that runs kith stays up, even if the mode cannot be changed.
    upgraded = attempt(host, f"chmod 644 {CONFIG}; {read_only}")
    assert upgraded.returncode == 0 and upgraded.stderr.count(f"run `chmod 600 {CONFIG}`") == 1, upgraded
    assert f"chmod 600 {CONFIG}" in attempt(host, "kith status").stdout
    assert "chmod" not in shell(host, f"chmod 600 {CONFIG}; kith status")

    key = "/etc/kith/key"
    shell(host, f"sed -n 's/^key: //p' {CONFIG} > {key}; sed -i 's|^key: .*|key_file: {key}|' {CONFIG}; chmod 640 {key} {CONFIG}")
    assert f"has run `chmod 600 {key}`" in shell(host, "./kith install") and (mode(host, key), mode(host, CONFIG)) == (0o600, 0o640)


@case(hosts=2, agents=False, systemd=True, needs=(release.last_binary,), seconds=300)
def an_upgrade_hides_the_key_and_the_public_routes(lab):
    def status(host, route):
        return host.run("curl", "--noproxy", "*", "-so", "/dev/null", "-w", "%{http_code}", f"http://127.0.0.1:7118{route}")

    by_init, by_install = lab
    for host in lab:
        strip(host)
        download(host, release.last_binary(), "released")
    shell(by_init, f"mkdir /etc/kith; ./released init > {CONFIG}; chmod 644 {CONFIG}; ./released install")
    shell(by_install, "./released install --join -", shell(by_init, "kith invite"))
    for host in lab:
        shell(host, "./kith install")
        assert mode(host, CONFIG) == 0o600
        assert [status(host, route) for route in ("/", "/metrics", "/kith/v1/nodes")] == ["200", "403", "403"]
        shell(host, f"echo 'api.listen: 127.0.0.1:7118' >> {CONFIG}; systemctl restart kith")
        wait_for(lambda: status(host, "/metrics") == "200", 30, "the line of the upgrade notes serves the metrics")
    wait_for(lambda: all(len(host.workers()) == 2 for host in lab), 30, "both hosts are ready")


@case(hosts=2, agents=False, systemd=True, needs=(release.last_binary,), seconds=300)
def it_upgrades_the_last_release_and_uninstalling_keeps_the_data(lab):
    host, other = lab
    lab.each(strip)
    download(host, release.last_binary(), "old")
    unit = "/etc/systemd/system/kith.service"
    shell(host, "./old install")
    wait_for(host.workers, 30, "the old agent is ready")
    create(host, "notes", 1, options=("--mount", "source=notes,target=/data"))
    wait_for(lambda: host.tasks("notes")[0]["Status"]["State"] == "running", 30, "the task runs")
    before = containers(lab, "notes")
    host.docker("exec", *before, "sh", "-c", "echo kept > /data/f")

    shell(host, "./kith install --context")
    assert host.kith.get("/kith/v1/status")["version"] != release.LAST
    assert "notes" in shell(host, "docker service ls")
    invitation = shell(host, "kith invite")
    typed = f"{invitation[:40]}\n{invitation[40:]}y\n"  # wrapped by the terminal, then the answer about a context
    assert "It has joined" in shell(other, "script -qec './kith install --join -' /dev/null", typed)
    assert shell(other, "docker context show") == "kith\n"
    web(host, "web", 1, "--constraint", "node.hostname==h1")
    wait_known(lab, "web", 30)
    assert containers(lab, "notes") == before

    shell(host, f"echo '# mine' >> {unit}")
    refused(host, "./kith install", "was edited")
    shell(host, f"./kith install --force; grep mine {unit}.edited; rm {unit}.edited")
    host.drop_in("[Service]\nExecStartPre=/bin/sh -c '! test -e /usr/local/bin/.kith.kith-old'\n")
    refused(host, "./kith install", "was undone")
    host.drop_in("")
    wait_for(lambda: len(host.workers()) == 2, 30, "the previous installation runs again")
    assert containers(lab, "notes") == before

    node = host.kith.get("/info")["Swarm"]["NodeID"]
    assert "notes.1 is stopped" in shell(host, "kith uninstall")
    assert sorted(installed(host)) == ["etc/kith", "etc/kith/kith.yaml"]
    assert not unit_files(host, "/etc/systemd/system") and host.unit_property("ActiveState", "kith-handover") == "inactive"
    assert shell(host, "docker context show; docker ps -q") == "default\n"
    shell(host, "./kith install")
    lab.wait_running("notes", 1, 30)
    assert host.docker("exec", *containers(lab, "notes"), "cat", "/data/f") == "kept\n"
    assert host.kith.get("/info")["Swarm"]["NodeID"] == node


@case(hosts=2, agents=False, systemd=True, seconds=300)
def a_shutdown_fails_no_request_and_a_restart_moves_nothing(lab):
    lab.each(strip)
    form_cluster(*lab)
    web(lab[0], "web", 1, "-p", "8080:80", "--label", "io.kith.rebalance=manual")
    wait_known(lab, "web", 40)
    (name,), = slots(lab, "web").values()
    host, (other,) = lab[name], lab.others(name)
    create(host, "notes", 1, options=("--mount", "source=notes,target=/data", "--constraint", f"node.hostname=={name}"))
    wait_known(lab, "notes", 40)
    host.docker("exec", *containers(lab, "notes"), "sh", "-c", "echo kept > /data/f; sync -f /data/f")
    wait_for(lambda: ask_once(other, other.address, 8080, patience=1), 30, "the port answers", every=0.3)

    before = containers(lab, "web")
    with Client(other, other.address, 8080) as client:
        host.systemctl("restart", "kith")
        wait_for(lambda: all(len(one.workers()) == 2 for one in lab), 30, "the agent is back")
        wait_known(lab, "web")
        assert containers(lab, "web") == before, "a restart moves nothing"
        shut_down(host)
        wait_for(lambda: down(other, name), 30, "the host is down")
        wait_each_once(lab, "web", 1, 30, [other])
    assert not client.failures and len(client.answers) == 2, (client.summary(), client.failures[:3])
    assert {node["name"]: node["state"] for node in other.kith.get("/kith/v1/nodes")}[name] == "dead", "it has not left the cluster"

    host.power_on()
    link_socket(host)
    wait_each_once(lab, "notes", 1, 60)
    assert host.docker("exec", *containers(lab, "notes"), "cat", "/data/f") == "kept\n"
    assert {node["availability"] for node in other.kith.get("/kith/v1/nodes")} == {"active"}


@case(hosts=2, agents=False, systemd=True, patient=True, seconds=300)
def a_shutdown_hands_over_before_a_nofail_disk_and_a_vpn_stop(lab):
    host, other = lab
    lab.each(strip)
    for name, text in (("wg-quick@.service", WG_QUICK), ("var-data.mount", USB_MOUNT), ("plug.service", PLUG)):
        (host.units / name).write_text(text.format(folder=host.dir))
    shell(host, "systemctl daemon-reload; systemctl start wg-quick@wg0; systemctl start --no-block var-data.mount")
    shell(other, f"mkdir {other.dir}/usb /var/data; mount --bind {other.dir}/usb /var/data")

    form_cluster(host, other)
    shell(host, "kith uninstall; ./kith install; systemctl stop kith; systemctl start kith")
    wait_for(lambda: all(len(one.workers()) == 2 for one in lab), 30, "the agent is back")
    assert "var-data.mount" in host.systemctl("list-jobs"), "none of these commands has waited for the missing disk"
    shell(host, f"mkdir {host.dir}/usb; systemctl start var-data.mount; mkdir /var/data/db; echo first > /var/data/db/f")
    wait_for(lambda: host.unit_property("ActiveState", "kith-handover") == "active", 10, "the handover unit starts")

    create(host, "db", 1, options=("--mount", "type=bind,src=/var/data/db,dst=/data",
                                   "--label", "io.kith.volume-copies=2", "--label", "io.kith.volume-binds=/data"))
    assert wait_standby(host, "/var/data/db") is other
    before = containers(lab, "db")
    host.systemctl("restart", "kith-handover")
    host.systemctl("restart", "kith")
    assert wait_standby(host, "/var/data/db") is other and containers(lab, "db") == before, "a restart moves nothing"

    host.docker("exec", *before, "sh", "-c", "echo last >> /data/f")
    begun = time.monotonic()
    shut_down(host)
    assert time.monotonic() - begun < 55, "the second ExecStop does not wait its minute for an agent that has exited"
    assert wait_for(lambda: other.cli("exec", "db.1", "cat", "/data/f"), 30, "the standby has taken over") == "first\nlast\n"


@case(hosts=2, systemd=True, patient=True, seconds=300)
def a_shutdown_hands_over_to_a_host_that_is_suspect(lab):
    web(lab[0], "web", 1, "-p", "8080:80", "--label", "io.kith.rebalance=manual")
    wait_known(lab, "web", 40)
    (name,), = slots(lab, "web").values()
    host, (other,) = lab[name], lab.others(name)
    wait_for(lambda: ask_once(other, other.address, 8080, patience=1), 30, "the port answers", every=0.3)

    def seen(key):
        return {node["name"]: node[key] for node in host.kith.get("/kith/v1/nodes")}

    with Client(other, other.address, 8080) as client, ThreadPoolExecutor() as pool:
        other.systemctl("kill", "--kill-who=main", "--signal=STOP", "kith")
        wait_for(lambda: seen("state")[other.name] == "suspect", 30, "the other host is suspect")
        off = pool.submit(shut_down, host)
        wait_for(lambda: seen("availability")[name] == "drain", 5, "the host is drained")
        other.systemctl("kill", "--kill-who=main", "--signal=CONT", "kith")
        off.result()
        wait_each_once(lab, "web", 1, 30, [other])
    assert not client.failures, (client.summary(), client.failures[:3])


@case(hosts=2, agents=False, systemd=True, seconds=300)
def a_host_follows_its_address_to_another_number_and_another_device(lab):
    host, other = lab
    lab.each(strip)
    form_cluster(host, other)
    web(host, "web", 1, "-p", "8080:80", "--constraint", "node.hostname==h1")
    wait_known(lab, "web", 40)
    before = containers(lab, "web")
    to_bridge = "ip link add br0 up type bridge forward_delay 0; ip link set eth0 master br0"
    for address, device, prepare in ((f"{lab.subnet}.100", "eth0", "true"), (f"{lab.subnet}.200", "br0", to_bridge)):
        shell(host, f"ip addr flush dev eth0; {prepare}; ip addr add {address}/24 dev {device}")
        wait_for(lambda: (f"{address}:7117", "ready") in [(node["address"], node["state"]) for node in other.kith.get("/kith/v1/nodes")],
                 60, f"the cluster finds it at {address}", every=0.3)
        wait_for(lambda: ask_once(other, other.address, 8080, patience=1), 30, "the overlay reaches it there", every=0.3)
    assert containers(lab, "web") == before
