"""Runs the commands of docs/getting-started.md on hosts with systemd. The test does only what the page describes in prose."""

import re
import shutil
from pathlib import Path

from bare_host import HOME, strip
from cases import case, down, slots
from host import REPO
from lab import wait_for

WELCOME = "<title>Welcome to nginx!</title>"


class Page:
    """The page's code blocks, in order. The first line of each names its hosts: `# on h1 and h2`."""

    def __init__(self, lab):
        self.lab = lab
        sections = re.split(r"^## ", Path(REPO, "docs/getting-started.md").read_text(), flags=re.M)
        self.blocks = [(section.split("\n")[0], script) for section in sections
                       for script in re.findall(r"^```\w*\n(.*?)^```", section, flags=re.M | re.S)]

    def take(self, heading):
        found, script = self.blocks.pop(0)
        assert found == heading, f"the page's next commands are under '{found}', not '{heading}'"
        return script

    def run(self, script):
        """The standard output. Exported variables carry over to the host's next block, as in one terminal."""
        path = f"PATH={self.lab.client.parent}:/usr/local/bin:/usr/bin:/bin"
        session = f"cd {HOME}; . ./exports\n{script}\nexport -p > exports"
        names = re.match(r"# on (.+)", script)[1].split(" and ")
        return "".join(self.lab[name].run("env", "-i", path, f"HOME={HOME}", "bash", "-ec", session, timeout=120) for name in names)

    def repeat_until(self, heading, expected):
        script = self.take(heading)

        def as_described():
            output = self.run(script)
            assert expected(output), output
            return True

        wait_for(as_described, 60, f"the output under '{heading}' is as described", every=0.5)


def prepare(host):
    """A host without kith, with wget, and with the image that a user's host would pull."""
    strip(host)
    host.run("ln", "-sf", shutil.which("busybox"), "/usr/local/bin/wget")
    host.docker("tag", "lab/nginx:1", "nginx")
    host.path(f"{HOME}/exports").touch()


def one_replica_each(lab):
    return sorted(slots(lab, "web").values()) == [["h1"], ["h2"]]


@case(hosts=2, agents=False, systemd=True, images=("nginx",), subnet="10.0.0", seconds=300)
def the_commands_of_the_page_work(lab):
    h1, h2 = lab
    page = Page(lab)
    lab.each(prepare)

    page.run(page.take("Start the cluster"))
    invitation = page.run(page.take("Add the second host"))
    page.run(page.take("Add the second host").rstrip() + f" <<< {invitation}")
    page.repeat_until("Check the cluster", lambda output: len(re.findall(r"h[12] +Ready", output)) == 2)

    page.run(page.take("Run a service"))
    wait_for(lambda: one_replica_each(lab), 60, "each host runs one replica")
    page.repeat_until("Send a request", lambda output: output.count(WELCOME) == 2)

    lab.cut("h1")
    wait_for(lambda: down(h2, "h1"), 60, "h2 detects the loss of h1")
    page.repeat_until("Unplug a host", lambda output: (
        re.search(r"h1 +Down", output) and len(re.findall(r"h2 +Running +Running", output)) == 2 and WELCOME in output))
    lab.heal("h1")
    wait_for(lambda: one_replica_each(lab), 120, "each host runs one replica again")

    page.run(page.take("Remove the service"))
    lab.wait_running("web", 0, 60)
    assert not page.blocks, f"commands that were not run: {page.blocks}"
