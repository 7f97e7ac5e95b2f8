"""The next major version of the lab's PostgreSQL image, from the next Debian suite."""

import dataclasses
import tempfile
from pathlib import Path

import images
from downloads import cached, unpack_debian

SUITE, MAJOR = "trixie", "17"
NAME = f"postgres{MAJOR}"


def _recipe() -> images.Recipe:
    def newer(paths: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(path.replace("/15/", f"/{MAJOR}/") for path in paths)

    old = images.RECIPES["postgres"]
    env = [f"PATH=/usr/lib/postgresql/{MAJOR}/bin:/usr/local/bin:/bin", "PGDATA=/var/lib/postgresql/data"]
    return dataclasses.replace(old, programs=newer(old.programs), data=newer(old.data), config={**old.config, "Env": env})


def _build(folder: Path) -> None:
    with tempfile.TemporaryDirectory(dir=folder) as scratch:
        root, image = Path(scratch, "root"), Path(scratch, "image")
        unpack_debian(SUITE, ("busybox-static", f"postgresql-{MAJOR}"), root, dependencies=True, omit=images.UNUSED_DEPENDENCIES)
        for name in ("bin", "lib", "lib64"):
            if not (root / name).exists():
                (root / name).symlink_to(f"usr/{name}")
        images._assemble(_recipe(), root, image)
        images._save(NAME, _recipe().config, image, folder / "image.tar")


def archive() -> Path:
    """The image `images.tag(NAME)` as a file for `docker load`, or Unavailable."""
    return cached(f"image-{NAME}", (SUITE, _recipe(), (images.APPS / "postgres-entrypoint.sh").read_bytes()), _build) / "image.tar"
