"""Debian's Patroni and PostgreSQL on two hosts of a lab, with etcd on all three. The packages are unpacked, and run in a chroot."""

import json
import os
from pathlib import Path

from sides import Lab

import images
from downloads import cached, unpack_debian
from host import Host

PACKAGES = ("patroni", "python3-etcd", "etcd-server", "postgresql-15", "dash")
USER = images.USERS["postgres"]
ENTER = f"""mount --rbind /dev "$0/dev"; mount -t proc proc "$0/proc"; mount --bind "$1" "$0/srv"
for folder in tmp dev/shm; do mount -t tmpfs tmpfs "$0/$folder"; done
shift; exec chroot --userspec={USER}:{USER} "$0" "$@" """


def _unpack(root: Path) -> None:
    unpack_debian(images.SUITE, PACKAGES, root, dependencies=True, omit=images.UNUSED_DEPENDENCIES)
    for folder in ("dev", "proc", "srv", "tmp"):
        (root / folder).mkdir(exist_ok=True)
    (root / "etc/passwd").write_text(f"postgres:x:{USER}:{USER}::/tmp:/bin/sh\n")


class Patroni:
    def __init__(self, lab: Lab, timing: dict[str, int]) -> None:
        """`timing`: the settings that differ from Patroni's defaults."""
        self.lab, self.timing = lab, timing
        self.root = cached("patroni", PACKAGES, _unpack)
        self.databases = list(lab)[:2]
        lab.each(self.start)

    def _settings(self, host: Host) -> dict[str, object]:
        return {
            "scope": "lab", "name": host.name,
            "restapi": {"listen": f"{host.address}:8008", "connect_address": f"{host.address}:8008"},
            "etcd3": {"hosts": [f"{one.address}:2379" for one in self.lab]},
            "bootstrap": {"dcs": self.timing | {"postgresql": {"use_pg_rewind": True}},
                          "initdb": [{"encoding": "UTF8"}, {"wal-segsize": "1"}]},  # as in the lab's image
            "postgresql": {"listen": f"{host.address}:5432", "connect_address": f"{host.address}:5432",
                           "data_dir": "/srv/postgres", "bin_dir": f"/{images.POSTGRES}/bin",
                           "remove_data_directory_on_rewind_failure": True,
                           "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                           "pg_hba": ["host all all all trust", "host replication all all trust"],
                           "parameters": {"unix_socket_directories": "/tmp"}}}

    def _spawn(self, host: Host, *command: str) -> None:
        with open(f"{host.dir}/{command[0]}.log", "ab") as log:
            host.spawn("unshare", "--mount", "--ipc", "sh", "-ec", ENTER, str(self.root), f"{host.dir}/srv", *command,
                       stdout=log, stderr=log, env={"PATH": "/usr/sbin:/usr/bin:/bin", "TZ": "UTC", "PYTHONPYCACHEPREFIX": "/srv/pycache"})

    def start(self, host: Host) -> None:
        """After each boot."""
        data = host.path(f"{host.dir}/srv")
        os.chown(data, USER, USER)
        clients, peers = f"http://{host.address}:2379", f"http://{host.address}:2380"
        self._spawn(host, "etcd", f"--name={host.name}", "--data-dir=/srv/etcd", f"--listen-client-urls={clients}",
                    f"--advertise-client-urls={clients}", f"--listen-peer-urls={peers}", f"--initial-advertise-peer-urls={peers}",
                    "--initial-cluster=" + ",".join(f"{one.name}=http://{one.address}:2380" for one in self.lab))
        if host in self.databases:
            (data / "patroni.yaml").write_text(json.dumps(self._settings(host)))
            self._spawn(host, "patroni", "/srv/patroni.yaml")
