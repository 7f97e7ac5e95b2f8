"""A Docker registry on the lab's hosts, and images to pull from it."""

import base64
import io
import json
import os
import shutil
import tarfile

from cases import Skip
from host import Host
from lab import Lab, image_tar
from polling import wait_for

USER, PASSWORD = "lab", "lab-password"
HTPASSWD = "lab:$2b$04$AI4dVGJtr4CG7i7z1.2wpurnR3KYY4sAPtBs2cKoyPNXlxv0.65T2\n"
AT = "127.0.0.1:5000"  # the engine asks a registry on loopback without TLS


class Registry:
    """One store, served on each host's own loopback."""

    def __init__(self, lab: Lab, public: bool = False) -> None:
        program = shutil.which("docker-registry")
        if not program:
            raise Skip("there is no docker-registry")
        self.lab, self.dir = lab, os.path.join(lab.dir, "registry")
        os.makedirs(self.dir)
        with open(os.path.join(self.dir, "htpasswd"), "w") as file:
            file.write(HTPASSWD)
        config = {"version": "0.1", "log": {"level": "info", "accesslog": {"disabled": False}}, "http": {"addr": AT},
                  "storage": {"filesystem": {"rootdirectory": os.path.join(self.dir, "data")}},
                  "auth": {"htpasswd": {"realm": "lab", "path": os.path.join(self.dir, "htpasswd")}}}
        if public:
            del config["auth"]
        self.command = (program, "serve", os.path.join(self.dir, "config.json"))
        with open(self.command[-1], "w") as file:
            json.dump(config, file)
        for host in lab:
            self.serve(host)
        # As `docker login` leaves it.
        os.makedirs(os.path.join(lab.dir, "docker-config"), exist_ok=True)
        plain = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        with open(os.path.join(lab.dir, "docker-config", "config.json"), "w") as file:
            json.dump({"auths": {AT: {"auth": plain}}}, file)

    def serve(self, host: Host) -> None:
        """Again after the host has lost its power."""
        with open(self.log(host), "wb") as log:
            host.spawn(*self.command, stdout=log, stderr=log)

    def log(self, host: Host) -> str:
        return os.path.join(self.dir, f"{host.name}.log")

    def asked(self, host: Host, what: str = "/v2/") -> bool:
        """Whether the host's registry was asked for anything like that."""
        return self.count(host, what) > 0

    def count(self, host: Host, what: str) -> int:
        with open(self.log(host), errors="replace") as log:
            return log.read().count(what)

    def push(self, host: Host, name: str) -> None:
        """Puts an image that no engine has."""
        host.import_image(image_tar(), name)
        wait_for(lambda: host.docker("push", name), 30, f"push of {name}", every=0.2)
        host.docker("rmi", name)


def big_image(size: int) -> bytes:
    """The lab's image, and that much that cannot be compressed."""
    buffer = io.BytesIO(image_tar())
    with tarfile.open(fileobj=buffer, mode="a") as tar:
        entry = tarfile.TarInfo("data/noise")
        entry.size = size
        tar.addfile(entry, io.BytesIO(os.urandom(size)))
    return buffer.getvalue()


def errors(host: Host, service: str) -> str:
    out = host.kith_docker("service", "ps", service, "--no-trunc", "--format", "{{.CurrentState}} {{.Error}}")
    return out.lower()
