"""Images as public registries serve them: several platforms, attestations, and a base layer that they share."""

import base64
import gzip
import hashlib
import http.client
import io
import json
import tarfile
from typing import Any

from host import Host
from lab import image_tar
from linux import socket_in
from polling import wait_for
from registry import AT, PASSWORD, USER

OCI = "application/vnd.oci.image."
ARCHITECTURES = ("amd64", "arm64")
Json = dict[str, Any]

# Without `User` and `WorkingDir`, which API versions print differently, and with a port that lacks its protocol.
CONFIG = {"Env": ["PATH=/bin"], "Cmd": ["/lab/term"], "ExposedPorts": {"80": {}, "443/tcp": {}}, "Labels": {"empty": ""},
          "Volumes": {}, "StopSignal": "SIGTERM", "Healthcheck": {"Test": ["NONE"]}}


def digest_of(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def with_file(path: str, text: str, archive: bytes = b"") -> bytes:
    buffer = io.BytesIO(archive)
    with tarfile.open(fileobj=buffer, mode="a" if archive else "w") as tar:
        entry = tarfile.TarInfo(path)
        entry.size = len(text)
        tar.addfile(entry, io.BytesIO(text.encode()))
    return buffer.getvalue()


class Repository:
    """One repository of the lab's registry, as `host` reaches it."""

    def __init__(self, host: Host, name: str) -> None:
        self.host, self.name = host, name
        wait_for(lambda: self._ask("GET", "/v2/"), 30, "the registry answers")

    def _ask(self, method: str, path: str, body: bytes | None = None, kind: str = "application/octet-stream") -> http.client.HTTPMessage:
        connection = http.client.HTTPConnection(AT)
        login = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        with socket_in(self.host.init.pid) as connection.sock:
            connection.sock.connect((connection.host, connection.port))
            connection.request(method, path, body, {"Content-Type": kind, "Authorization": f"Basic {login}"})
            answer = connection.getresponse()
            assert answer.status < 300, answer.read()
            return answer.headers

    def _blob(self, data: bytes, kind: str) -> Json:
        place = self._ask("POST", f"/v2/{self.name}/blobs/uploads/")["Location"].split(AT)[-1]
        self._ask("PUT", f"{place}&digest={digest_of(data)}", data)
        return {"mediaType": kind, "digest": digest_of(data), "size": len(data)}

    def _document(self, kind: str, tag: str = "", **body: Any) -> Json:
        data = json.dumps({"schemaVersion": 2, "mediaType": OCI + kind, **body}).encode()
        self._ask("PUT", f"/v2/{self.name}/manifests/{tag or digest_of(data)}", data, OCI + kind)
        return {"mediaType": OCI + kind, "digest": digest_of(data), "size": len(data)}

    def _manifest(self, platform: Json, config: Json, layers: list[bytes], stored: list[Json]) -> Json:
        document = {**platform, "created": "2026-01-01T00:00:00Z", "config": config,
                    "rootfs": {"type": "layers", "diff_ids": [digest_of(one) for one in layers]}}
        described = self._blob(json.dumps(document).encode(), OCI + "config.v1+json")
        return self._document("manifest.v1+json", config=described, layers=stored) | {"platform": platform}

    def publish(self, level: int = 6) -> str:
        """Stores the tag 1, whose file /www/index.html names the repository, and returns its digest. `level`: of gzip."""
        manifests = []
        for architecture in ARCHITECTURES:
            layers = [with_file("etc/architecture", architecture, image_tar()), with_file("www/index.html", f"{self.name} ok")]
            stored = [self._blob(gzip.compress(one, level, mtime=0), OCI + "layer.v1.tar+gzip") for one in layers]
            manifests.append(self._manifest({"architecture": architecture, "os": "linux"}, CONFIG, layers, stored))
        for image in list(manifests):
            statement = json.dumps({"_type": "https://in-toto.io/Statement/v0.1", "subject": [image["digest"]]}).encode()
            attestation = self._manifest({"architecture": "unknown", "os": "unknown"}, {}, [statement],
                                         [self._blob(statement, "application/vnd.in-toto+json")])
            notes = {"vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": image["digest"]}
            manifests.append(attestation | {"annotations": notes})
        return str(self._document("index.v1+json", "1", manifests=manifests)["digest"])
