"""The HTTPS examples of config/stacks, used as docs/guides/https.md says, with pebble as the certificate authority."""

import json
import shutil
from pathlib import Path

import images
import outside
from cases import case
from folders import put
from host import REPO
from lab import image_tar, wait_for
from owner import DISK_MB, wait_protected
from systemd_host import DATA_FOLDER

STACKS = Path(REPO, "config", "stacks")
ADDRESS = "10.77.0.50"
HELLO, BLOG, WHOAMI = "hello.example.com", "blog.example.com", "whoami.example.com"
BLOG_FILE = """
services:
  web:
    image: lab:1
    command: [/lab/web]
    hostname: "blog-on-{{.Node.Hostname}}"
    volumes: ["posts:/data"]
    networks: [default, proxy]
networks:
  proxy: {external: true}
volumes: {posts: {}}
"""


def start(lab, image):
    """h3 is a witness, and only h1 has the image."""
    lab[0].add_image(image)
    lab[2].write_config(engine={"docker": "none"})
    lab.start_agents(ready=False)
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 60, "one cluster", every=0.5)
    return outside.Pebble(lab, ADDRESS)


def kith(host, project, command):
    return host.run("env", "-C", f"{DATA_FOLDER}/{project}", "/usr/local/bin/kith", *command.split(), timeout=240)


def visit(authority, name, timeout=45):
    return wait_for(lambda: authority.visit(name), timeout, f"{name} answers with a trusted certificate", every=0.25)


def cut_power(lab, authority, *projects):
    for project in projects:
        wait_protected(lab[0], project)
    authority.hang(True)
    lab[0].power_off()


@case(agents=False, systemd=True, disk_mb=DISK_MB, seconds=400, needs=(outside.programs, lambda: images.archive("caddy")))
def caddy_keeps_its_certificates_in_a_power_cut_and_renews_them(lab):
    first, second, _ = lab
    authority, conf = start(lab, "caddy"), f"{DATA_FOLDER}/https/conf"

    def configure(host, more=""):
        options = f"{{\nacme_ca {authority.directory}\nacme_ca_root /etc/caddy/pebble.pem\nrenew_interval 5s\n{more}\n}}\n"
        put(host, f"{conf}/Caddyfile", options + (STACKS / "https/conf/Caddyfile").read_text())

    shutil.copytree(STACKS / "https", first.path(f"{DATA_FOLDER}/https"))
    shutil.copy(authority.certificate, first.path(conf))
    configure(first)
    kith(first, "https", f"protect --yes --address {ADDRESS}")
    hello = visit(authority, HELLO)
    assert hello[1] == f"Hello, {authority.address}"
    put(first, f"{DATA_FOLDER}/blog/compose.yaml", BLOG_FILE)
    kith(first, "blog", "protect --yes")
    certificate, page = visit(authority, BLOG)
    assert page == "blog-on-h1\n", page
    for host in (second, first):
        kith(first, "blog", f"move --stack blog {host.name}")
        assert visit(authority, BLOG) == (certificate, f"blog-on-{host.name}\n")

    cut_power(lab, authority, "https", "blog")
    assert visit(authority, HELLO) == hello
    assert visit(authority, BLOG) == (certificate, "blog-on-h2\n")

    authority.hang(False)
    configure(second, f"renewal_window_ratio {1 - 20 / authority.validity_s}")
    kith(second, "https", "exec caddy caddy reload --config /etc/caddy/Caddyfile")
    wait_for(lambda: authority.visit(BLOG)[0] != certificate, 60, "the new primary renews the certificate", every=0.5)
    assert "INVALID" not in authority.log(), "no challenge failed"


@case(agents=False, systemd=True, disk_mb=DISK_MB, seconds=400, long=True, needs=(outside.programs, lambda: images.archive("traefik")))
def traefik_keeps_its_certificate_in_a_power_cut(lab):
    first, authority, folder = lab[0], start(lab, "traefik"), f"{DATA_FOLDER}/traefik"
    first.import_image(image_tar(), "whoami:1", ('CMD ["/lab/web"]', "EXPOSE 80"))
    put(first, f"{folder}/.env", f"TRAEFIK_IMAGE={images.tag('traefik')}\nWHOAMI_IMAGE=whoami:1\nACME_DIRECTORY={authority.directory}\n")
    put(first, f"{folder}/trust.yaml", json.dumps({"services": {"traefik": {
        "environment": {"LEGO_CA_CERTIFICATES": "/pebble.pem"}, "volumes": ["./pebble.pem:/pebble.pem:ro"]}}}))
    for file in (STACKS / "traefik.yaml", authority.certificate):
        shutil.copy(file, first.path(folder))
    kith(first, "traefik", f"protect --yes -f traefik.yaml -f trust.yaml --address {ADDRESS}")
    certificate, _ = visit(authority, WHOAMI)
    cut_power(lab, authority, "traefik")
    assert visit(authority, WHOAMI)[0] == certificate
