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
# iptables makes a built-in chain for the first rule in it, and keeps it when it is empty again.
EMPTY_CHAIN = re.compile(r"nftables (table ip6? (raw|filter) {|chain (INPUT|PREROUTING|OUTPUT) {|type filter hook .* policy accept;)$")


def _changes(lab: Testbed, guest: Guest) -> list[str]:
    before, after = lab.pristine[guest.name], survey.take(guest)
    return [f"{guest.name} {'has' if line in after else 'lacks'} {line}" for line in sorted(before ^ after)
            if "kith" in line or not (NOT_KITHS.match(line) or EMPTY_CHAIN.match(line))]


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
