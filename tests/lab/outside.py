"""Real servers on the lab's LAN, each on a machine of its own that outlives every host and ends with the lab.

    @case(images=("restic",), needs=(outside.programs,))
    def example(lab):
        ntfy, backups = Ntfy(lab), RestServer(lab)

Their ports on the switch are untouched by `lab.cut_between`, so both sides of a partition reach them.
"""

import abc
import base64
import contextlib
import hashlib
import http.client
import json
import os
import signal
import socket
import ssl
import subprocess
import tarfile
import tempfile
from pathlib import Path
from typing import Any

import images
from downloads import cached, conda_program, unpack_debian
from host import CommandFailed, Host
from lab import Lab
from linux import socket_in, spawn_in
from polling import wait_for

PACKAGES = ("ntfy", "restic-rest-server", "pebble")
FIRST_ADDRESS = 230


def programs() -> Path:
    """The folder with the servers' programs, or Unavailable."""
    return cached("outside", PACKAGES, lambda folder: unpack_debian("trixie", PACKAGES, folder)) / "usr/bin"


def minio() -> Path:
    return conda_program("minio-server", "minio")


def openssh() -> Path:
    """A root folder with Debian's server, client and their libraries."""
    packages = ("busybox-static", "openssh-server", "openssh-client")
    omit = ("perl", "libperl", "systemd", "dpkg", "debconf", "passwd", "adduser")
    return cached("openssh", packages, lambda folder: unpack_debian(images.SUITE, packages, folder, dependencies=True, omit=omit))


def restic_with_ssh() -> Path:
    """The image lab/restic-ssh:1 as a file for `docker load`. Like the official image, it has ssh."""
    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory(dir=folder) as image:
            with tarfile.open(images.archive("restic")) as archive, tarfile.open(fileobj=archive.extractfile("layer.tar")) as layer:
                layer.extractall(image)
            for path in ("usr/bin/ssh", *images._libraries(openssh(), "usr/bin/ssh")):
                source = openssh() / path
                if source.is_symlink() and source.readlink().is_absolute():
                    source = openssh() / source.readlink().relative_to("/")
                images._copy(source, Path(image, path))
            images._save("restic-ssh", images.CONDA_IMAGES["restic"].config, Path(image), folder / "image.tar")

    return cached("image-restic-ssh", (str(images.archive("restic")), str(openssh())), build) / "image.tar"


def _get(peer: socket.socket, name: str, path: str) -> str:
    """Closes `peer`."""
    with contextlib.closing(http.client.HTTPConnection(name)) as connection:
        connection.sock = peer
        connection.request("GET", path)
        answer = connection.getresponse()
        assert answer.status == 200, (answer.status, answer.read())
        return answer.read().decode()


class Server(abc.ABC):
    port: int

    def __init__(self, lab: Lab) -> None:
        number = len(lab.servers)
        self.lab, self.cable = lab, f"s{number}"
        self.address = f"{lab.subnet}.{FIRST_ADDRESS + number}"
        self.dir = Path(lab.dir, f"server{number}")
        self.dir.mkdir()
        self.processes: list[subprocess.Popen[bytes]] = []
        self.init = lab._init(self.dir.name)
        lab.servers.append(self)
        lab.on_switch("ip", "link", "add", self.cable, "type", "veth", "peer", "name", "eth0", "netns", str(self.init.pid))
        lab.on_switch("ip", "link", "set", self.cable, "master", "br0", "up")
        self.run("ip", "-batch", "-", text=f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n")
        self.start()

    @abc.abstractmethod
    def _commands(self) -> list[list[str]]: ...

    def start(self) -> None:
        assert not self.processes, "already started"
        with open(self.dir / "log", "ab") as log:
            self.processes = [spawn_in(self.init.pid, command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
                                       env={"PATH": f"{programs()}:{os.environ['PATH']}"}) for command in self._commands()]
        wait_for(lambda: self.run("ss", "-Hltn", f"sport = {self.port}"), 30, f"{type(self).__name__} listens")

    def stop(self) -> None:
        """Connections are refused until `start`."""
        while self.processes:
            process = self.processes.pop()
            process.kill()
            process.wait()

    def hang(self, hung: bool) -> None:
        """The server answers nothing, and keeps what it has in memory."""
        for process in self.processes:
            process.send_signal(signal.SIGSTOP if hung else signal.SIGCONT)

    def ignore(self, *hosts: Host) -> None:
        """Drops the packets of these hosts, and from now on of no other."""
        drops = "".join(f"add rule ip server input ip saddr {host.address} drop\n" for host in hosts)
        self.run("nft", "-f", "-", text="table ip server { chain input { type filter hook input priority 0; }; }\n"
                                        f"flush chain ip server input\n{drops}")

    def slow(self, bytes_per_second: int | None) -> None:
        """Limits each direction, also for open connections. None lifts the limit."""
        queue = f"tbf rate {bytes_per_second}bps burst 128k latency 200ms" if bytes_per_second else "pfifo"
        self.lab.on_switch("tc", "qdisc", "replace", "dev", self.cable, "root", *queue.split())
        self.run("tc", "qdisc", "replace", "dev", "eth0", "root", *queue.split())

    def received_bytes(self) -> int:
        """From the LAN so far, with packet headers."""
        return int(json.loads(self.run("ip", "-j", "-s", "link", "show", "eth0"))[0]["stats64"]["rx"]["bytes"])

    def sent_bytes(self) -> int:
        return int(json.loads(self.run("ip", "-j", "-s", "link", "show", "eth0"))[0]["stats64"]["tx"]["bytes"])

    def log(self) -> str:
        return (self.dir / "log").read_text(errors="replace")

    def run(self, *argv: str | Path, text: str = "", env: dict[str, str] | None = None, timeout: float = 300) -> str:
        """Runs a program in this machine's network, with the files that the lab sees."""
        done = subprocess.run(["nsenter", f"--net=/proc/{self.init.pid}/ns/net", *argv], input=text, capture_output=True, text=True,
                              env={"PATH": os.environ["PATH"], **(env or {})}, timeout=timeout)
        if done.returncode:
            raise CommandFailed(list(map(str, argv)), done.returncode, done.stdout, done.stderr)
        return done.stdout

    def connect(self, address: str, port: int, timeout: float = 10) -> socket.socket:
        peer: socket.socket = socket_in(self.init.pid)
        peer.settimeout(timeout)
        peer.connect((address, port))
        return peer

    def close(self) -> None:
        self.stop()
        self.init.kill()
        self.init.communicate()


class Ntfy(Server):
    """Has ntfy's default limits for the hosts, and keeps its messages while it is stopped."""

    port = 80

    def _commands(self) -> list[list[str]]:
        (self.dir / "server.yml").write_text("{}")
        return [["ntfy", "serve", "--config", f"{self.dir}/server.yml", "--listen-http", f"0.0.0.0:{self.port}",
                 "--cache-file", f"{self.dir}/cache.db", "--visitor-request-limit-exempt-hosts", "127.0.0.1"]]

    def url(self, topic: str = "alerts") -> str:
        return f"http://{self.address}/{topic}"

    def messages(self, topic: str = "alerts") -> list[dict[str, Any]]:
        """Oldest first, with `time` and `message`, and if they were set `title`, `priority` and `tags`."""
        lines = _get(self.connect("127.0.0.1", self.port), self.address, f"/{topic}/json?poll=1").split("\n")
        return [json.loads(line) for line in lines if line]


class RestServer(Server):
    """restic's REST server. It starts without a repository. `login`: the user and password of HTTP basic authentication."""

    port = 8000
    password = "repository-password-5e1f"

    def __init__(self, lab: Lab, login: tuple[str, str] | None = None, append_only: bool = False, quota: int = 0) -> None:
        self.login, self.append_only, self.quota = login, append_only, quota
        super().__init__(lab)

    def _commands(self) -> list[list[str]]:
        self.folder("").mkdir(exist_ok=True)
        access = ["--no-auth"]
        if self.login:
            digest = base64.b64encode(hashlib.sha1(self.login[1].encode()).digest()).decode()
            (self.dir / "htpasswd").write_text(f"{self.login[0]}:{{SHA}}{digest}\n")
            access = ["--htpasswd-file", f"{self.dir}/htpasswd"]
        return [["restic-rest-server", "--path", str(self.folder("")), "--listen", f"{self.address}:{self.port}", "--log", "-", *access,
                 f"--append-only={self.append_only}", f"--max-size={self.quota}"]]

    def restart(self, append_only: bool = False, quota: int = 0) -> None:
        """`quota`: bytes for all repositories together, or 0 for no limit."""
        self.stop()
        self.append_only, self.quota = append_only, quota
        self.start()

    def folder(self, repository: str = "kith") -> Path:
        return self.dir / "repositories" / repository

    def url(self, repository: str = "kith") -> str:
        login = f"{':'.join(self.login)}@" if self.login else ""
        return f"rest:http://{login}{self.address}:{self.port}/{repository}"

    def environment(self, repository: str = "kith") -> dict[str, str]:
        return {"RESTIC_REPOSITORY": self.url(repository), "RESTIC_PASSWORD": self.password}

    def env_file(self, repository: str = "kith", **overrides: str) -> str:
        """A file for `kith snapshot setup --env-file`, at the same path in the lab and on every host."""
        path = self.dir / f"{repository}.env"
        path.write_text("".join(f"{key}={value}\n" for key, value in (self.environment(repository) | overrides).items()))
        return str(path)

    def stored_bytes(self, repository: str = "kith") -> int:
        """With the uploads that are under way."""
        total = 0
        for folder, _, names in os.walk(self.folder(repository)):
            for name in names:
                with contextlib.suppress(FileNotFoundError):
                    total += os.path.getsize(f"{folder}/{name}")
        return total

    def restic(self, *args: str | Path, repository: str = "kith") -> str:
        """Plain restic, which `slow` and `ignore` do not affect. Its output, or CommandFailed."""
        return self.run(images.CONDA_IMAGES["restic"].program(), "--no-cache", *args, env=self.environment(repository))

    def snapshots(self, repository: str = "kith") -> list[dict[str, Any]]:
        return list(json.loads(self.restic("snapshots", "--json", "--no-lock", repository=repository)))


class S3Server(Server):
    """MinIO over TLS, with a certificate that only `certificate` vouches for. It starts without a bucket."""

    port = 9000
    access_key, secret_key = "kith-backups", "s3-secret-41d7"

    @property
    def certificate(self) -> Path:
        return self.dir / "certs/public.crt"

    def _commands(self) -> list[list[str]]:
        if not self.certificate.exists():
            self.certificate.parent.mkdir()
            self.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3",
                     "-addext", f"subjectAltName=IP:{self.address}", "-keyout", self.dir / "certs/private.key", "-out", self.certificate)
        return [["env", f"HOME={self.dir}", f"MINIO_ROOT_USER={self.access_key}", f"MINIO_ROOT_PASSWORD={self.secret_key}",
                 "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on", str(minio()), "server", "--certs-dir", f"{self.dir}/certs",
                 "--address", f"{self.address}:{self.port}", f"{self.dir}/buckets"]]

    def start(self) -> None:
        super().start()
        trust = ssl.create_default_context(cafile=self.certificate)

        def ready() -> bool:
            peer = trust.wrap_socket(self.connect(self.address, self.port), server_hostname=self.address)
            return _get(peer, self.address, "/minio/health/cluster") == ""

        wait_for(ready, 120, "MinIO is ready", every=0.5)

    def environment(self) -> dict[str, str]:
        """Without RESTIC_PASSWORD and RESTIC_CACERT."""
        return {"RESTIC_REPOSITORY": f"s3:https://{self.address}:{self.port}/kith", "AWS_ACCESS_KEY_ID": self.access_key,
                "AWS_SECRET_ACCESS_KEY": self.secret_key}


class SftpServer(Server):
    """Debian's OpenSSH, which offers only sftp, and only to the holder of `key`."""

    port, user = 22, "restic"

    def _commands(self) -> list[list[str]]:
        for name in ("host_key", "key"):
            if not (self.dir / name).exists():
                self.run(*self._program("usr/bin/ssh-keygen"), "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", self.dir / name)
        (self.dir / "passwd").write_text(f"{self.user}:*:0:0::{self.dir}:/bin/sh\nsshd:*:100:65534::/run/sshd:/bin/false\n")
        (self.dir / "sshd_config").write_text(
            f"ListenAddress {self.address}\nHostKey {self.dir}/host_key\nAuthorizedKeysFile {self.dir}/key.pub\nStrictModes no\n"
            "PidFile none\nPasswordAuthentication no\nDisableForwarding yes\nSubsystem sftp internal-sftp\nForceCommand internal-sftp\n")
        own_files = f'mount -t tmpfs none /run && mkdir -m 755 /run/sshd && mount --bind {self.dir}/passwd /etc/passwd && exec "$@"'
        return [["unshare", "--mount", "sh", "-c", own_files, "sh", *self._program("usr/sbin/sshd"), "-De",
                 "-f", f"{self.dir}/sshd_config"]]

    @staticmethod
    def _program(path: str) -> list[str]:
        """With the libraries that this machine may lack."""
        missing = ":".join(str(library) for library in openssh().glob("usr/lib/*/libwrap.so.0"))
        return ["env", f"LD_PRELOAD={missing}", str(openssh() / path)]

    def key(self) -> str:
        return (self.dir / "key").read_text()

    def known_hosts(self) -> str:
        return f"{self.address} {(self.dir / 'host_key.pub').read_text()}"

    def url(self) -> str:
        return f"sftp:{self.user}@{self.address}:{self.dir}/repository"


class Pebble(Server):
    """An ACME certificate authority, for which every name resolves to `site`. Each order has to pass a challenge there."""

    port, management_port = 14000, 15000
    validity_s = 90 * 86400  # pebble asks clients to renew a short-lived certificate at once

    def __init__(self, lab: Lab, site: str) -> None:
        self.site = site
        super().__init__(lab)
        self.directory = f"https://{self.address}:{self.port}/dir"

    @property
    def certificate(self) -> Path:
        """Of its API, for ACME clients to trust."""
        return self.dir / "pebble.pem"

    def _commands(self) -> list[list[str]]:
        key, config, dns = self.dir / "pebble.key", self.dir / "pebble.json", "127.0.0.1:8053"
        self.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=pebble",
                 "-addext", f"subjectAltName=IP:{self.address}", "-keyout", key, "-out", self.certificate)
        config.write_text(json.dumps({"pebble": {
            "listenAddress": f"{self.address}:{self.port}", "managementListenAddress": f"{self.address}:{self.management_port}",
            "certificate": str(self.certificate), "privateKey": str(key), "httpPort": 80, "tlsPort": 443,
            "certificateValidityPeriod": self.validity_s}}))
        return [["pebble-challtestsrv", f"-dns01={dns}", f"-defaultIPv4={self.site}", "-management=127.0.0.1:8055",
                 "-defaultIPv6=", "-doh=", "-http01=", "-https01=", "-tlsalpn01="],
                ["env", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=0",
                 "pebble", f"-config={config}", f"-dnsserver={dns}"]]

    def start(self) -> None:
        """With new keys, and no accounts."""
        super().start()
        peer = wait_for(lambda: self.connect(self.address, self.management_port), 10, "pebble's management interface listens")
        peer = ssl.create_default_context(cafile=self.certificate).wrap_socket(peer, server_hostname=self.address)
        self._browser = ssl.create_default_context(cadata=_get(peer, self.address, "/roots/0"))

    def visit(self, name: str) -> tuple[str, str]:
        """As a browser that trusts only this authority. Returns the certificate's fingerprint and the page."""
        peer = self._browser.wrap_socket(self.connect(self.site, 443, timeout=1), server_hostname=name)
        return hashlib.sha256(peer.getpeercert(binary_form=True) or b"").hexdigest(), _get(peer, name, "/")
