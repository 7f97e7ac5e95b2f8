"""Runs the commands of a page of the manual as they are printed, on hosts with systemd."""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import versions
from bare_host import HOME, shell, strip
from host import REPO, Host
from lab import Lab
from systemd_host import SystemdHost


class Page:
    """The page's code blocks, in order. The first line of each names its hosts: `# on nas`, `# on nas and nuc`, or `# on every host`.

    A `text` block shows output, and is left out."""

    def __init__(self, lab: Lab, path: str, only: str = "") -> None:
        """`only`: the heading of the one section that counts."""
        self.lab = lab
        sections = re.split(r"^## ", Path(REPO, path).read_text(), flags=re.M)
        self.blocks = [(section.split("\n")[0], script) for section in sections if section.startswith(only)
                       for kind, script in re.findall(r"^```(\w*)\n(.*?)^```", section, flags=re.M | re.S) if kind != "text"]

    def take(self, heading: str) -> str:
        found, script = self.blocks.pop(0)
        assert found == heading, f"the page's next commands are under '{found}', not '{heading}'"
        return str(script)

    def hosts_of(self, script: str) -> list[Host]:
        named = script.split("\n")[0].removeprefix("# on ")
        return list(self.lab) if named == "every host" else [self.lab[name] for name in named.split(" and ")]

    def run(self, script: str, typed: str | None = None, host: Host | None = None) -> str:
        """The standard output. The folder carries over to the host's next block. `typed` is a line of input at a terminal."""
        path = f"PATH={self.lab.client.parent}:/usr/local/bin:/usr/bin:/bin"
        session = f'cd "$(cat ~/folder)" 2>&- || cd\n{script}\npwd > ~/folder'
        if host is None:
            host, = self.hosts_of(script)
        with contextlib.ExitStack() as opened:
            keyboard, terminal = (opened.enter_context(open(end, "r+b", buffering=0)) for end in os.openpty())
            keyboard.write(f"{typed}\n".encode())
            process = host.spawn("env", "-i", path, f"HOME={HOME}", "bash", "-ec", session, text=True,
                                 stdin=terminal if typed else subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            output, error = process.communicate(timeout=180)
        assert process.returncode == 0, f"{script}{output}{error}"
        return str(output)

    def run_everywhere(self, script: str) -> dict[str, str]:
        """On each host that the block names. The outputs are by host."""
        return {host.name: self.run(script, host=host) for host in self.hosts_of(script)}


def prepare(host: SystemdHost) -> None:
    """A host without kith, with wget and Compose."""
    strip(host)
    host.run("ln", "-sf", str(shutil.which("busybox")), "/usr/local/bin/wget")
    shell(host, f"pwd > folder; mkdir -p .docker/cli-plugins; ln -s {versions.compose()} .docker/cli-plugins/")


def protect_as_in_tutorial(lab: Lab) -> Page:
    """Follows the first tutorial on nas, nuc and pi until the site is protected. Returns the rest of it."""
    page = Page(lab, "docs/getting-started.md")
    lab.each(prepare)
    lab["pi"].stop_docker()
    lab["nas"].docker("tag", "lab/nginx:1", "nginx")  # a user's host would pull it

    page.run(page.take("Start with a Compose project"))
    for invitation in page.run(page.take("Make a cluster")).split()[-2:]:
        page.run(page.take("Make a cluster").rstrip() + f" <<< {invitation}")
    assert "Hello from Compose" in page.run(page.take("Protect the host"), typed="y")
    return page
