"""The manual's table filters published ports with both of Docker's firewall back ends."""

import socket
from pathlib import Path

import versions
from cases import case
from lan import web
from linux import socket_in
from manual_page import Page
from polling import wait_for


def connects(client, address, port):
    with socket_in(client.init.pid, family=socket.AF_INET6 if ":" in address else socket.AF_INET) as connection:
        connection.settimeout(2)
        return connection.connect_ex((address, port)) == 0


def check_filter(lab):
    server, client = lab
    table = Page(lab, "docs/operations/security.md", "Filter a published port").take("Filter a published port")
    client.run("ip", "address", "add", "192.168.1.2/24", "dev", "eth0")
    server.run("ip", "address", "add", "192.168.1.1/24", "dev", "eth0")
    for number, host in enumerate(lab, 1):
        host.run("ip", "address", "add", f"fd00:77::{number}/64", "dev", "eth0", "nodad")
    web(server, "web", 1, "-p", "8080:80", "--constraint", f"node.hostname=={server.name}")
    server.docker("run", "-d", "-p", "8081:80", lab.image, "/lab/web")

    for port in (8080, 8081):
        for address in (server.address, "fd00:77::1"):
            wait_for(lambda: connects(client, address, port), 60, f"port {port} answers at {address}", every=0.3)
        rules = Path(server.dir, "ports.nft")
        rules.write_text(table.replace("8080", str(port)))
        server.run("nft", "-f", str(rules))
        wait_for(lambda: connects(client, "192.168.1.1", port), 30, "the subnet is admitted")
        assert not connects(client, server.address, port) and not connects(client, "fd00:77::1", port)


@case(hosts=2, patient=True)
def the_manuals_table_filters_a_published_port(lab):
    check_filter(lab)


@case(hosts=2, patient=True, engine="folder-containerd-nftables", needs=(lambda: versions.engine("folder-containerd-nftables"),))
def the_manuals_table_filters_a_published_port_with_dockers_nftables(lab):
    check_filter(lab)
