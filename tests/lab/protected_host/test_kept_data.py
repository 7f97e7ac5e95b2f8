"""What a failed primary had written stays whole, as kept data, when the projects return to it."""

import re

import suggestions
from cases import case
from home_projects import HOME, wait_running
from homelab import Homelab, site
from owner import DISK_MB
from polling import wait_for

DROP_ROUNDS = "add table bridge slow; add chain bridge slow f { type filter hook forward priority 0; tcp dport 7120 drop; }"


@case(**HOME, disk_mb=DISK_MB, data_disk_mb=120)
def the_way_home_waits_for_room_to_keep_the_old_data_whole(lab):
    home = Homelab(lab)
    nas, nuc = home.primary, home.standby
    home.write("shop/data/log", "order 1\n")
    home.run(nas, "head -c 30M /dev/urandom > shop/data/table; head -c 50M /dev/urandom > filler")
    table = home.run(nas, "md5sum < shop/data/table")
    home.up("shop", {"app": site(8001)})
    home.protect("--return-after 5s")
    home.wait_protected(nas, "shop", timeout=200)
    lab.on_switch("nft", DROP_ROUNDS)
    nas.docker_exec("shop-app-1", "sh", "-c", "echo order 2 >> /data/log; sync")
    home.cut_power(nas)
    lab.on_switch("nft", "delete table bridge slow")
    wait_running(nuc, "shop")
    home.boot(nas)

    def refusal():
        return re.search(r"return waits, because h1 lacks room for [\d.]+ MB to complete its kept data (\S+@\w+)",
                         " ".join(suggestions.attempt(nuc, "kith status").output.split()))
    name = wait_for(refusal, 180, "status says why the return waits", every=2)[1]
    assert "lacks room for" in home.refused(nuc, "kith move --all --yes h1")
    wait_running(nuc, "shop")

    home.run(nas, "rm filler")
    wait_running(nas, "shop", timeout=300)
    nas.docker_exec("shop-app-1", "sh", "-c", "echo new 1<> /data/table")
    home.run(nas, f"kith volume export {name} > /tmp/kept.tar")
    assert "order 2" in home.run(nas, "tar xOf /tmp/kept.tar ./data/log")
    assert home.run(nas, "tar xOf /tmp/kept.tar ./data/table | md5sum") == table
