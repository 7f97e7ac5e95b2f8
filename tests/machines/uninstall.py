"""Removing kith from hosts on which it has protected a project and run a service."""

import re

import protected_database as database
import setups
import survey
from guest import Guest
from polling import wait_for
from scenario import WAIT_S
from testbed import Testbed

# The user's own files, and those that Debian and Docker write.
NOT_KITHS = re.compile(r"file (/var/data$|/var/data/(shop|site)|/root/\.docker|/var/lib/systemd|/var/lib/dhcp|/var/cache"
                       r"|(/var)?/tmp/systemd-private-)")
# Folders that other programs' manuals and completions share.
SHARED_FOLDER = re.compile(r"file /usr/local/share/"
                           r"(man/man1|bash-completion(/completions)?|zsh(/site-functions)?|fish(/vendor_completions.d)?)$")
# The kernel clears this when any WireGuard device comes up, and names an idle worker after its last job.
KERNELS_OWN = re.compile(r"sysctl net.ipv4.conf.all.send_redirects |process \[kworker/")
# iptables makes a built-in chain for the first rule in it, and keeps it when it is empty again.
EMPTY_CHAIN = re.compile(r"nftables (table ip6? (raw|filter) {|chain (INPUT|PREROUTING|OUTPUT) {|type filter hook .* policy accept;)$")


def _changes(lab: Testbed, guest: Guest) -> list[str]:
    before, after = lab.pristine[guest.name], survey.take(guest)
    return [f"{guest.name} {'has' if line in after else 'lacks'} {line}" for line in sorted(before ^ after)
            if not KERNELS_OWN.match(line)
            and ("kith" in line or not any(rule.match(line) for rule in (NOT_KITHS, SHARED_FOLDER, EMPTY_CHAIN)))]


def nothing_is_left(lab: Testbed) -> None:
    """after a purge and the commands that it prints, each guest is as before the installation"""
    home, standby, _ = lab
    primary, _ = database.set_up(lab)
    rows = database.stored_rows(lab)
    if primary is not home:
        lab.shell(home, f"kith move --all {home.name}")
    lab.shell(home, "kith eject --all --yes")
    # kith refuses to strand the pinned service. The network keeps the tunnels up without it.
    home.kith_docker("network", "create", "-d", "overlay", "spare")
    home.kith_docker("service", "rm", database.SERVICE)
    wait_for(lambda: database.CONTAINER not in standby.docker("ps", "-a"), WAIT_S, "the standby has removed its container", every=1)
    for guest in (standby, home):
        said = lab.shell(guest, "kith uninstall --purge", "y\n", terminal=True)
        for command in re.findall(r"^  (rm -rf [^\r\n]*)", said, re.M):
            lab.shell(guest, command)

    assert setups.container_names(home) == {database.CONTAINER}
    assert database.sql(lab, "select count(*) from rows", home.address) == str(len(rows))
    lab.shell(home, f"cd {database.FOLDER}; docker compose down --volumes")
    changes = [change for guest in lab.guests for change in _changes(lab, guest)]
    assert not changes, "\n".join(changes)
