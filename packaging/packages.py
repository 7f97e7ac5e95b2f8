"""Packs a built kith as a tarball and as a .deb."""

import dataclasses
import email.utils
import os
import re
import subprocess
import tempfile
from pathlib import Path

from builds import ROOT, Target, cross_sources

UNITS = ("kith.service", "kith-copier.service", "kith-handover.service", "kith-last-round.service", "kith-wireguard.service")
DROP_IN = "kith-handover.conf"
DROP_IN_FOLDERS = ("mount.d", "wg-quick@.service.d", "openvpn@.service.d", "openvpn-client@.service.d")
OPENRC_SCRIPTS = ("kith.openrc", "kith-copier.openrc", "kith-wireguard.openrc")
EXAMPLES = ("kith.yaml",)
COMPLETIONS = {"bash": "bash-completion/completions/kith", "zsh": "zsh/vendor-completions/_kith",
               "fish": "fish/vendor_completions.d/kith.fish"}
# The Debian packages whose code is in the binary.
LINKED = ("libc6-dev", "libstdc++6", "libuv1-dev", "libsodium-dev", "libyaml-cpp-dev", "libmsgpack-cxx-dev", "libspdlog-dev", "libfmt-dev",
          "libsqlite3-dev", "zlib1g-dev", "libc-ares-dev", "nlohmann-json3-dev", "libexpected-dev", "libcli11-dev", "libxxhash-dev",
          "node-llhttp", "libabsl-dev", "libutfcpp-dev")
NOTICES_HEAD = """kith is linked statically against the libraries below, unmodified, as Debian builds them.
`apt-get source NAME=VERSION` fetches the source of each. To use another version of one, build kith from its source.
"""
CONTROL = """Package: kith
Version: {version}
Architecture: {architecture}
Maintainer: The kith project
Installed-Size: {size}
Recommends: ca-certificates, curl, tzdata
Suggests: docker-ce | docker.io, wireguard-go
Built-Using: {sources}
Section: admin
Priority: optional
Description: cluster of Docker hosts with no manager
 kith joins a few Docker hosts into one cluster, and restarts the services of a
 failed host on the others. Run "kith install" to start a cluster, or
 "kith install --join -" to join one.
"""
CHANGELOG = """kith ({version}) stable; urgency=medium

  * Release {version}. NEWS.gz lists the changes and the steps of an upgrade.

 -- The kith project <root@localhost>  {date}
"""


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


@dataclasses.dataclass(frozen=True)
class Program:
    target: Target
    path: Path
    build: Path  # the folder with the npm packages that it embeds

    def says(self, *words: str) -> str:
        return output(*self.target.emulator, self.path, *words)

    @property
    def version(self) -> str:
        return self.says("--version").split()[1]


def sources(target: Target) -> dict[str, str]:
    """The source and its version, of each package in LINKED."""
    cross = {} if target.native else cross_sources(target)
    query = ("dpkg-query", "-W", "-f", "${source:Package} (= ${source:Version})\n")
    return {package: cross.get(package) or output(*query, package).splitlines()[0] for package in LINKED}


def notices(program: Program) -> str:
    parts = {source: Path("/usr/share/doc", package, "copyright").read_text() for package, source in sources(program.target).items()}
    for name in sorted(set(re.findall(r"/usr/share/common-licenses/([\w.+-]*\w)", "".join(parts.values())))):
        if (licence := Path("/usr/share/common-licenses", name)).exists():
            parts[str(licence)] = licence.read_text()
    for licence in sorted(program.build.glob("src/**/node_modules/*/LICENSE")):
        parts[f"{licence.parent.name} (from npm)"] = licence.read_text()
    return NOTICES_HEAD + "".join(f"\n{'=' * 78}\n{title}\n{'=' * 78}\n\n{text}" for title, text in parts.items())


def put(path: Path, content: str | bytes, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    path.chmod(mode)


def commit_time() -> str:
    """Every packed file gets it, so that packing a binary twice gives the same bytes."""
    git = ("git", "-c", f"safe.directory={ROOT}", "-C", ROOT)
    return os.environ.get("SOURCE_DATE_EPOCH") or output(*git, "log", "-1", "--format=%ct").strip()


def open_folders(root: Path) -> None:
    for folder, _, _ in os.walk(root):
        os.chmod(folder, 0o755)


def tarball(program: Program, into: Path) -> Path:
    name = f"kith-{program.version}-linux-{program.target.name}"
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch, name)
        put(root / "kith", program.path.read_bytes(), 0o755)
        put(root / "kith.1", program.says("man"))
        put(root / "NOTICES", notices(program))
        for shell in COMPLETIONS:
            put(root / "completions" / f"kith.{shell}", program.says("completions", shell))
        for example in (*UNITS, DROP_IN, *OPENRC_SCRIPTS, *EXAMPLES):
            put(root / "config" / example, (ROOT / "config" / example).read_text())
        open_folders(root)
        output("tar", "-C", scratch, "--sort=name", "--owner=0", "--group=0", "--numeric-owner", f"--mtime=@{commit_time()}",
               "--use-compress-program=gzip -9n", "-cf", into / f"{name}.tar.gz", name)
    return into / f"{name}.tar.gz"


def deb(program: Program, into: Path) -> Path:
    path = into / f"kith_{program.version}_{program.target.debian}.deb"
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch)
        share = root / "usr/share"
        put(root / "usr/bin/kith", program.path.read_bytes(), 0o755)
        for unit in UNITS:
            put(root / "usr/lib/systemd/system" / unit, (ROOT / "config" / unit).read_text().replace("/usr/local/bin/", "/usr/bin/"))
        for folder in DROP_IN_FOLDERS:
            put(root / "usr/lib/systemd/system" / folder / DROP_IN, (ROOT / "config" / DROP_IN).read_text())
        put(share / "man/man1/kith.1", program.says("man"))
        output("gzip", "-9n", share / "man/man1/kith.1")
        for shell, place in COMPLETIONS.items():
            put(share / place, program.says("completions", shell))
        for example in EXAMPLES:
            put(share / "doc/kith" / example, (ROOT / "config" / example).read_text())
        put(share / "doc/kith/copyright", notices(program))
        put(share / "doc/kith/changelog", CHANGELOG.format(version=program.version, date=email.utils.formatdate(int(commit_time()))))
        put(share / "doc/kith/NEWS", (ROOT / "CHANGELOG.md").read_text())
        output("gzip", "-9n", share / "doc/kith/changelog", share / "doc/kith/NEWS")
        size = sum(file.stat().st_size for file in root.rglob("*") if file.is_file()) // 1024
        put(root / "DEBIAN/control", CONTROL.format(version=program.version, architecture=program.target.debian, size=size,
                                                    sources=", ".join(sorted(sources(program.target).values()))))
        for script in (ROOT / "packaging/debian").iterdir():
            put(root / "DEBIAN" / script.name, script.read_text(), 0o755)
        open_folders(root)
        output("env", f"SOURCE_DATE_EPOCH={commit_time()}", "dpkg-deb", "--root-owner-group", "-Zgzip", "--build", root, path)
    return path
