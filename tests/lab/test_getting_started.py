"""Runs the commands of docs/getting-started.md on hosts with systemd. The test does only what the page describes in prose."""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import versions
from bare_host import HOME, link_socket, shell, strip
from cases import case
from homelab import running
from host import REPO
from lab import wait_for
from owner import DISK_MB, wait_protected


class Page:
    """The page's code blocks, in order. The first line of each names its host: `# on nas`."""

    def __init__(self, lab):
        self.lab = lab
        sections = re.split(r"^## ", Path(REPO, "docs/getting-started.md").read_text(), flags=re.M)
        self.blocks = [(section.split("\n")[0], script) for section in sections
                       for script in re.findall(r"^```\w*\n(.*?)^```", section, flags=re.M | re.S)]

    def take(self, heading):
        found, script = self.blocks.pop(0)
        assert found == heading, f"the page's next commands are under '{found}', not '{heading}'"
        return script

    def run(self, script, typed=None):
        """The standard output. The folder carries over to the host's next block. `typed` is a line of input at a terminal."""
        path = f"PATH={self.lab.client.parent}:/usr/local/bin:/usr/bin:/bin"
        session = f'cd "$(cat ~/folder)" 2>&- || cd\n{script}\npwd > ~/folder'
        host = self.lab[re.match(r"# on (.+)", script)[1]]
        with contextlib.ExitStack() as opened:
            keyboard, terminal = (opened.enter_context(open(end, "r+b", buffering=0)) for end in os.openpty())
            keyboard.write(f"{typed}\n".encode())
            process = host.spawn("env", "-i", path, f"HOME={HOME}", "bash", "-ec", session, text=True,
                                 stdin=terminal if typed else subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            output, error = process.communicate(timeout=180)
        assert process.returncode == 0, f"{script}{output}{error}"
        return output


def prepare(host):
    """A host without kith, with wget and Compose."""
    strip(host)
    host.run("ln", "-sf", shutil.which("busybox"), "/usr/local/bin/wget")
    shell(host, f"pwd > folder; mkdir -p .docker/cli-plugins; ln -s {versions.compose()} .docker/cli-plugins/")


@case(names=("nas", "nuc", "pi"), agents=False, systemd=True, disk_mb=DISK_MB, images=("nginx",), subnet="10.0.0", seconds=400,
      needs=(versions.compose,))
def the_commands_of_the_page_work(lab):
    nas, nuc, pi = lab
    page = Page(lab)
    lab.each(prepare)
    pi.stop_docker()
    nas.docker("tag", "lab/nginx:1", "nginx")  # a user's host would pull it

    page.run(page.take("Start with a Compose project"))
    invitation = page.run(page.take("Make a cluster")).split()[-1]
    for _ in (nuc, pi):
        page.run(page.take("Make a cluster").rstrip() + f" <<< {invitation}")
    assert "Hello from Compose" in page.run(page.take("Protect the host"), typed="y")
    rehearsal = page.run(page.take("Rehearse"))
    assert re.search(r"^  site +up +protected +nas +nuc ", rehearsal, re.M), rehearsal

    wait_protected(nuc, "site")
    nas.power_off()
    request = page.take("Pull the plug")
    assert wait_for(lambda: page.run(request), 60, "the address answers again", every=0.5) == "Hello from kith\n"
    nas.power_on()
    link_socket(nas)
    wait_protected(nas, "site")
    assert (running(nas), running(nuc)) == (set(), {"site-web-1"})

    page.run(page.take("End the protection"), typed="y")
    assert wait_for(lambda: shell(pi, f"wget -qO- http://{nas.address}:8080"), 30, "Compose serves the site") == "Hello from kith\n"
    assert not nas.services()
    assert not page.blocks, f"commands that were not run: {page.blocks}"
