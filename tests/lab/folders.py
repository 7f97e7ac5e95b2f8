"""A path that exists on every host of a lab, each with its own disk behind it."""

import os

from host import Host
from lab import Lab


def mount_own_folder(host: Host) -> str:
    """Call it again after a power cut. The contents survive that."""
    path, disk = os.path.join(host.lab.dir, "srv"), os.path.join(host.dir, "srv")
    for folder in (path, disk):
        os.makedirs(folder, exist_ok=True)
    host.run("mount", "--bind", disk, path)
    return path


def own_folders(lab: Lab) -> str:
    return str(lab.each(mount_own_folder)[0])


def put(host: Host, path: str, text: str) -> None:
    host.run("sh", "-c", 'mkdir -p "${0%/*}" && printf %s "$1" > "$0"', path, text)
