"""The fields of Swarm's API, from Docker's own description of it, and those that import_draw.py leaves out."""

import json
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import versions
from downloads import cached, output_of, unpack_debian
from random_runs.import_draw import World
from random_runs.import_settings import Json

_CONTAINER = "service.TaskTemplate.ContainerSpec"
# An entry also covers the fields below it.
NOT_DRAWN = {
    "service.TaskTemplate.PluginSpec": "a plugin service needs a registry with a plugin",
    "service.TaskTemplate.NetworkAttachmentSpec": "only Docker sets it, for a plain container on an attachable network, which is drawn",
    "service.TaskTemplate.Resources.Reservations.GenericResources.NamedResourceSpec": "Swarm places only tasks that reserve a number",
    f"{_CONTAINER}.Privileges.CredentialSpec": "only for Windows",
    f"{_CONTAINER}.Configs.Runtime": "only for the CredentialSpec of Windows",
    f"{_CONTAINER}.Mounts.ImageOptions": "Swarm has no mounts of the type image",
    "secret.Driver": "the lab has no plugin for secrets",
}


def _described(schema: Json, definitions: Json, path: str) -> Iterator[str]:
    if "$ref" in schema:
        yield from _described(definitions[schema["$ref"].rpartition("/")[2]], definitions, path)
    elif "allOf" in schema or "items" in schema:
        for part in schema.get("allOf") or [schema["items"]]:
            yield from _described(part, definitions, path)
    elif "properties" in schema:
        for name, part in schema["properties"].items():
            yield from _described(part, definitions, f"{path}.{name}")
    else:
        yield path


def api_fields() -> set[str]:
    """Of the lab's default engine. Raises Unavailable if Debian's package cannot be downloaded."""
    suite = versions.DEBIAN_SUITES[versions.DEFAULT_ENGINE]

    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory(dir=folder) as root:
            unpack_debian(suite, ("golang-github-docker-docker-dev", "python3-yaml"), Path(root))
            convert = "import json, sys, yaml; print(json.dumps(yaml.safe_load(open(sys.argv[1], 'rb')), default=str))"
            (folder / "api.json").write_text(output_of("env", f"PYTHONPATH={root}/usr/lib/python3/dist-packages", sys.executable, "-c",
                                                       convert, f"{root}/usr/share/gocode/src/github.com/docker/docker/api/swagger.yaml"))

    api = json.loads((cached("docker-api", suite, build) / "api.json").read_text())
    schemas = {kind: api["definitions"][f"{kind.title()}Spec"] for kind in ("service", "secret", "config", "node")}
    schemas["network"] = api["paths"]["/networks/create"]["post"]["parameters"][0]["schema"]
    return {field for kind, schema in schemas.items() for field in _described(schema, api["definitions"], kind)}


def _paths(value: Any, path: str) -> Iterator[str]:
    yield path
    if isinstance(value, dict):
        for name, part in value.items():
            yield from _paths(part, f"{path}.{name}")
    elif isinstance(value, list):
        for part in value:
            yield from _paths(part, path)


def drawn_fields(world: World) -> set[str]:
    bodies = {"service": [one.spec for one in world.services], "node": [one.spec for one in world.nodes],
              "network": world.networks + world.host_networks, "secret": world.secrets, "config": world.configs}
    return {path for kind, some in bodies.items() for path in _paths(some, kind)}


def is_listed(field: str) -> bool:
    return any(f"{field}.".startswith(f"{entry}.") for entry in NOT_DRAWN)
