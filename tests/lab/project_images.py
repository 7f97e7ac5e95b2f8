"""The images of the real applications in projects/. Unlike those of images.py, each is built only when a test needs it."""

import dataclasses
import shutil
import tempfile
from pathlib import Path

import images
from downloads import cached, unpack_debian
from images import POSTGRES, Recipe

FILES = Path(__file__).parent / "project_images"
UNUSED_DEPENDENCIES = (*images.UNUSED_DEPENDENCIES, "apache", "libapache", "galera", "systemd")
PHP_EXTENSIONS = ("mysqlnd", "mysqli", "ctype", "xml", "iconv", "opcache")


@dataclasses.dataclass(frozen=True)
class Image:
    packages: tuple[str, ...]
    recipe: Recipe
    files: dict[str, str] = dataclasses.field(default_factory=dict)  # path in the image: name in project_images/
    trees: tuple[str, ...] = ()  # whole folders of the packages
    suite: str = images.SUITE


_postgres = images.RECIPES["postgres"]
IMAGES = {
    "mariadb-server": Image(
        ("mariadb-server",),
        Recipe(programs=("usr/sbin/mariadbd", "usr/bin/mariadb", "usr/bin/mariadb-admin", "usr/bin/my_print_defaults"),
               config={"Entrypoint": ["/entrypoint"], "ExposedPorts": {"3306/tcp": {}}, "Volumes": {"/var/lib/mysql": {}}},
               data=("usr/bin/mariadb-install-db", "usr/share/mysql/*.sql", "usr/share/mysql/english/*", "usr/share/mysql/charsets/*"),
               folders=("var/lib/mysql", "run/mysqld", "usr/lib/mysql/plugin")),
        {"entrypoint": "mariadb.sh"}),
    "wordpress": Image(
        ("wordpress", "wordpress-theme-twentytwentythree", "php8.2-fpm", "php8.2-mysql", "php8.2-xml", "nginx"),
        Recipe(programs=("usr/sbin/php-fpm8.2", *(f"usr/lib/php/20220829/{name}.so" for name in PHP_EXTENSIONS)),
               config={"Entrypoint": ["/entrypoint"], "ExposedPorts": {"9000/tcp": {}}, "Volumes": {"/var/www/html": {}},
                       "Env": ["PATH=/usr/sbin:/bin", "PHP_INI_SCAN_DIR=/usr/local/etc/php/conf.d"], "StopSignal": "SIGQUIT",
                       "WorkingDir": "/var/www/html"},
               data=("usr/share/zoneinfo/UTC", "usr/share/zoneinfo/zone.tab"),
               folders=("var/www/html",)),
        {"entrypoint": "wordpress.sh", "etc/fpm.conf": "fpm.conf", "usr/local/etc/php/conf.d/extensions.ini": "extensions.ini",
         "usr/share/wordpress/wp-config.php": "wp-config.php"},
        trees=("usr/share/wordpress",)),
    "powerdns": Image(
        ("pdns-backend-sqlite3", "sqlite3"),
        Recipe(programs=("usr/sbin/pdns_server", "usr/bin/pdnsutil", "usr/bin/sqlite3"),
               config={"Entrypoint": ["/entrypoint"], "ExposedPorts": {"53/udp": {}, "53/tcp": {}, "8081/tcp": {}}},
               data=("usr/lib/*/pdns/libgsqlite3backend.so", "usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql"),
               folders=("var/lib/powerdns", "var/run/pdns")),
        {"entrypoint": "powerdns.sh"}),
    "miniflux": Image(
        ("miniflux",),
        Recipe(programs=("usr/bin/miniflux",),
               config={"Cmd": ["miniflux"], "ExposedPorts": {"8080/tcp": {}}, "User": "65534",
                       "Env": ["PATH=/usr/bin:/bin", "LISTEN_ADDR=0.0.0.0:8080"]}),
        suite="trixie"),
    "rabbitmq": Image(
        ("rabbitmq-server", "amqp-tools"),
        Recipe(programs=("usr/lib/erlang/erts-*/bin/beam.smp", "usr/lib/erlang/erts-*/bin/epmd",
                         "usr/lib/erlang/lib/crypto-*/priv/lib/crypto.so", "usr/bin/amqp-*"),
               config={"Cmd": ["sh", "-c", "exec /usr/lib/rabbitmq/lib/*/sbin/rabbitmq-server"], "Volumes": {"/var/lib/rabbitmq": {}},
                       "Env": ["PATH=/usr/lib/erlang/bin:/usr/bin:/bin", "HOME=/var/lib/rabbitmq", "RABBITMQ_LOGS=-", "ERL_MAX_PORTS=1024",
                               "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1 +sbwt none +sbwtdcpu none +sbwtdio none"]}),
        trees=("usr/lib/erlang", "usr/lib/rabbitmq")),
    "postgres-hstore": Image(
        ("postgresql-15",),
        dataclasses.replace(_postgres, programs=(*_postgres.programs, f"{POSTGRES}/lib/hstore.so"),
                            data=(*_postgres.data, "usr/share/postgresql/15/extension/hstore*"))),
}


def _build(name: str, folder: Path) -> None:
    wanted = IMAGES[name]
    with tempfile.TemporaryDirectory(dir=folder) as scratch:
        root, image = Path(scratch, "root"), Path(scratch, "image")
        unpack_debian(wanted.suite, ("busybox-static", *wanted.packages), root, dependencies=True, omit=UNUSED_DEPENDENCIES)
        for top in ("bin", "lib", "lib64"):  # Debian 13 has them only below /usr
            if not (root / top).exists():
                (root / top).symlink_to(f"usr/{top}")
        programs = tuple(str(path.relative_to(root)) for pattern in wanted.recipe.programs
                         for path in (root.glob(pattern) if "*" in pattern else [root / pattern]))
        images._assemble(dataclasses.replace(wanted.recipe, programs=programs), root, image)
        dangling = shutil.ignore_patterns(".htaccess", "ca-bundle.crt", "man")  # links out of the tree
        for tree in wanted.trees:
            shutil.copytree(root / tree, image / tree, ignore=dangling, dirs_exist_ok=True)
        for path, file in wanted.files.items():
            images._copy(FILES / file, image / path)
        images._save(name, wanted.recipe.config, image, folder / "image.tar")


def archive(name: str) -> Path:
    """An image of this module or of images.py as a file for `docker load`, or Unavailable."""
    if name not in IMAGES:
        return images.archive(name)
    wanted = IMAGES[name]
    sources = [*(FILES / file for file in wanted.files.values()), *(images.APPS / file for file in wanted.recipe.files.values())]
    return cached(f"image-{name}", (wanted, [path.read_bytes() for path in sources]), lambda folder: _build(name, folder)) / "image.tar"
