"""What the reports tell the owner of a protected host, from a healthy day through a failover to the return."""

import re

import stored_names
import suggestions
import versions
from cases import case
from homelab import Homelab, running, service, site
from polling import wait_for
from random_runs.life_world import INTERNAL


def said(home, host, command):
    """A report may exit with 1."""
    status, output = suggestions.attempt(host, f"kith {command}")
    home.transcript.append(f"{host.name}# kith {command}\n{output}[exit {status}]")
    assert not INTERNAL.search(output), output
    return stored_names.check(output, command)


@case(agents=False, needs=(versions.compose,), seconds=600)
def the_reports_tell_of_a_failover_and_the_return(lab):
    home = Homelab(lab)
    nas, nuc, pi = lab
    home.up("wiki", {"app": site(8001), "cron": service("echo tick")})
    home.up("blog", {"app": site(8002)})
    home.protect("--return-after 20s --no-sync")
    home.wait_protected(nas)
    assert "2 of h1, with 3 containers, on h1" in said(home, pi, "status")
    wait_for(lambda: re.search(r"wiki +up +protected +\d", said(home, pi, "status")), 30, "the witness shows the lag", every=1)
    assert re.search(r"wiki-app-1 +lab:1 +h1 +Up .*8001->8001/tcp +wiki", said(home, pi, "ps"))
    for host in (nas, pi):
        assert re.search(r"wiki-cron-1 +\| tick", said(home, host, "logs --since 1h wiki"))
    assert "wiki-cron-1" in said(home, pi, "logs --since 1h -p h1") and "3 containers" in said(home, pi, "explain h1")
    assert "Did you mean wiki?" in said(home, nuc, "logs wkii")

    nuc.docker("run", "-d", "--name=squatter", "-p", "8002:80", "lab:1")
    wait_for(lambda: "Container squatter on h2 listens at port 8002" in said(home, nas, "status"), 90, "status names it", every=2)
    nuc.docker("rm", "-f", "squatter")
    home.wait_protected(nas)

    lab.cut(nas.name)
    home.write("wiki/data/unsent", "only on h1")
    story = (r"WARNING: h1 went down at \d\d:\d\d \w+\. Its 2 projects run on h2, with data from (at most )?\d+ s before\. "
             r"They return 20 s after h1")
    wait_for(lambda: re.search(story, said(home, pi, "status")), 120, "the witness tells the story", every=1)
    assert "with data from" in said(home, nuc, "doctor") and "protected host h1 failed over from h1 to h2" in wait_for(
        lambda: "failed over" in (events := said(home, nuc, "events")) and events, 60, "the event")

    lab.heal(nas.name)
    wait_for(lambda: "They return in" in said(home, nuc, "status"), 120, "the return has a time", every=1)
    seen = []
    wait_for(lambda: seen.extend(said(home, host, "status") for host in (nas, nuc)) or len(running(nas)) == 3, 120, every=0.3)
    assert [one for one in seen if "are moving from h2 back to h1" in one]
    assert not [one for one in seen if re.search(r"(wiki|blog) +down|do not run", one)]
    home.wait_protected(nas)
    assert "The last failover was" in said(home, nas, "status")
    volumes = said(home, nas, "volume ls")
    for row in (r"wiki +h1 .* primary", r"wiki +h2 .* standby, .*", r"wiki@\w+ +h1 .* kept data: written on both sides"):
        assert re.search(rf"^wiki +\S+/stacks/{row}$", volumes, re.M), volumes
    conflicts = said(home, nas, "conflicts")
    assert "It is data of wiki" in conflicts, conflicts

    # The copy that was set aside shares its unchanged files with the folder, whatever that is called by now.
    home.compose("wiki", "down")
    home.run(nas, "mv wiki pages")
    home.compose("pages", "up -d")
    home.wait_protected(nas, "pages")
    files = suggestions.run(nas, suggestions.find(conflicts, "volume export") + " | tar t")
    assert "data/unsent" in files and "data/index.html" in files, files

    assert "protected host h1 is on h2" in said(home, pi, "move --all -p h1 h2")
    assert "The move of protected host h1 has finished" in said(home, pi, "operation follow -p h1")
    for report in ("events", "doctor", "rebalance --dry-run"):
        said(home, pi, report)
