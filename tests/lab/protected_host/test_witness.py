"""A witness votes, and is no way into the cluster: docs/design/witness.md."""

import base64
import re
import time
from pathlib import Path

import release
import versions
from bare_host import HOME, download, shut_down, strip
from cases import case
from commit_rig import outages, outer_pid
from homelab import Homelab, running, site, starts
from polling import wait_for

LAB = {"agents": False, "witness": True, "systemd": True, "disk_mb": 2000, "seconds": 900}
SECRETS = (b"plum-secret", b"plum-variable", b"plum-service", b"plumshop")


class Witnessed(Homelab):
    only_votes = True

    def protect_shop(self):
        self.primary.kith_docker("secret", "create", "key", "-", text="plum-secret")
        self.primary.kith_docker("service", "create", "-d", "--no-resolve-image", "--name=plum-service", "--replicas=0", "--secret=key",
                                 "--env=A=plum-variable", self.lab.image)
        self.up("plumshop", {"app": site(8001, environment={"PASSWORD": "plum-variable"})})
        wait_for(lambda: self.run(self.primary, "kith protect --all --dry-run"), 60, "the plan passes", every=1)
        self.protect("--stay")
        self.wait_automatic()

    def wait_automatic(self, timeout=120):
        def automatic():
            unit, = self.primary.kith.get("/kith/v1/hosts")
            assert unit["protection"] == "protected", unit["summary"]
            return True

        wait_for(automatic, timeout, "the failover is automatic", every=0.5)

    def fail_over(self):
        self.wait_protected(self.primary)
        self.cut_power(self.primary)
        self.primary, self.standby = self.standby, self.primary
        wait_for(lambda: "plumshop-app-1" in running(self.primary), 60, "the standby takes over", every=0.2)
        self.wait_page(8001, "plumshop ok")

    def witness_pid(self):
        return outer_pid(self.witness, int(self.witness.unit_property("MainPID")))

    def all_that_the_witness_has(self):
        files = [path for top in ("/etc/kith", "/var/lib/kith", "/run/kith") for path in self.witness.path(top).rglob("*")]
        found = [path.read_bytes() for path in files if path.is_file()]
        with open(f"/proc/{self.witness_pid()}/mem", "rb", 0) as memory:
            for start, end in re.findall(r"^(\w+)-(\w+) rw", Path(f"/proc/{self.witness_pid()}/maps").read_text(), re.M):
                memory.seek(int(start, 16))
                found.append(memory.read(int(end, 16) - int(start, 16)))
        return b"".join(found)

    def require_ignorant(self, *keys):
        keys += (self.run(self.primary, "cat /var/lib/kith/key 2>/dev/null || sed -n 's/^key: //p' /etc/kith/kith.yaml").strip(),)
        has = self.all_that_the_witness_has()
        assert b"link-key" in has
        assert not [one for one in (*SECRETS, *map(str.encode, keys), *map(base64.b64decode, keys)) if one in has]
        status = Path(f"/proc/{self.witness_pid()}/status").read_text()
        assert "Uid:\t65527\t65527\t65527" in status and "CapPrm:\t0000000000000000" in status, status


@case(needs=(versions.compose,), **LAB)
def a_witness_has_no_secret_and_remembers_who_has_the_newest_data(lab):
    home = Witnessed(lab)
    first, second, witness = lab
    home.protect_shop()
    home.require_ignorant()
    assert "a voter" in home.run(witness, "kith status")
    assert "1 witness (h3)" in home.run(first, "kith status")
    for command in ("service ls", "key ls", "invite", "backup /root/backup", "leave"):
        assert "witness" in (said := home.refused(witness, f"kith {command}")), said

    home.fail_over()
    for host in (second, witness):
        host.power_off()
    for host in (witness, first):
        home.boot(host)
    wait_for(lambda: first.nodes()[witness.name] == "ready", 60, "the witness counts")
    for _ in range(40):
        assert "plumshop-app-1" not in running(first), "it has started on the older data"
        time.sleep(1)
    home.boot(second)
    home.wait_page(8001, "plumshop ok", timeout=150)


@case(needs=(versions.compose,), **LAB)
def a_witness_that_has_lost_its_disk_is_replaced_by_one_that_only_the_hosts_can_dial(lab):
    home = Witnessed(lab)
    first, second, witness = lab
    home.protect_shop()
    before = starts(first)
    home.run(witness, "systemctl stop kith; rm /var/lib/kith/*; systemctl start kith")
    wait_for(lambda: "needs a new one" in home.run(witness, "kith status"), 30, "the witness says what to do", every=1)
    wait_for(lambda: first.nodes()[witness.name] == "down", 30, "it does not count")
    home.run(second, f"kith node rm {witness.name}")

    join = "kith install --witness --join -"
    assert "must not get" in home.refused(witness, f"echo {home.run(first, 'kith invite --with-key 2>/dev/null').strip()} | {join}")
    invitation = home.run(first, f"kith invite --witness --address {witness.address} 2>/dev/null")
    assert "admits only a witness" in home.refused(witness, f"echo {invitation.strip()} | kith init --join -")
    home.run(witness, "nft -f -",
             "table inet nat_home { chain out { type filter hook output priority 0; tcp dport 7117 tcp flags == syn drop; }; }\n")
    assert "as a witness" in home.run(witness, join, invitation)
    wait_for(lambda: "a voter" in home.run(witness, "kith status").replace("not a voter", ""), 120, "it votes", every=1)
    home.wait_automatic()
    assert starts(first) == before
    home.fail_over()
    assert "may need this witness's vote" in home.refused(witness, "kith uninstall --purge --yes")
    assert "kith node rm" in home.run(witness, "kith uninstall --purge --yes --force")


@case(needs=(versions.compose,), **LAB)
def in_a_cut_between_the_hosts_the_primary_keeps_its_address_and_the_history_has_no_outage(lab):
    home = Witnessed(lab)
    first, second, _ = lab
    home.protect_shop()
    first.kith_docker("service", "create", "-d", "--no-resolve-image", "--name=far", "--label=io.kith.failover=majority",
                      f"--constraint=node.hostname=={second.name}", lab.image, "sleep", "1000")
    wait_for(lambda: any(name.startswith("far.") for name in running(second)), 60, "each side runs something")
    lab.cut_between([first.name], [second.name])
    wait_for(lambda: "h1 is up, since the witness h3 reaches it" in second.cli("status", check=False).stdout, 30, "status says why")
    for _ in range(40):
        assert home.floating not in second.run("ip", "address") and home.get(8001) == "plumshop ok"
        time.sleep(0.5)
    said = second.cli("status", check=False).stdout
    assert "do not run" not in said and re.search(r"shop +unknown", said), said
    lab.heal_all()
    home.wait_automatic()

    def no_outage():
        for host in (first, second):
            assert not outages(host), host.cli("history")
        return True

    wait_for(no_outage, 30, "the history has no outage")


@case(needs=(versions.compose,), **LAB)
def while_the_witness_is_off_the_standby_neither_leaves_nor_forgets_that_it_has_missed_writes(lab):
    home = Witnessed(lab)
    first, second, witness = lab
    home.protect_shop()

    def stop_witness():
        home.run(witness, "systemctl stop kith")
        wait_for(lambda: second.nodes()[witness.name] == "down", 30, "the witness is down")

    stop_witness()
    shut_down(second)
    home.cut_power(first)
    home.run(witness, "systemctl start kith")
    home.boot(second)
    wait_for(lambda: "kith move" in second.cli("status", check=False).stdout, 60, "status offers the copy", every=1)
    for _ in range(45):
        assert "plumshop-app-1" not in running(second), "it has started without the last writes"
        time.sleep(1)
    home.boot(first)
    home.wait_page(8001, "plumshop ok", timeout=150)
    home.wait_automatic()

    stop_witness()
    before = starts(first)
    assert "while h3 is down" in (said := home.refused(second, "kith leave")), said
    home.run(first, re.findall("`(.*?)`", said)[0])
    wait_for(lambda: home.run(second, "kith leave"), 60, "the standby may leave", every=2)
    for _ in range(25):
        assert home.get(8001) == "plumshop ok"
        time.sleep(1)
    assert starts(first) == before


@case(needs=(versions.compose,), **LAB)
def a_witness_that_shuts_down_after_the_standby_remembers_that_it_has_missed_writes(lab):
    home = Witnessed(lab)
    first, second, witness = lab
    home.protect_shop()
    for host in (second, witness):
        shut_down(host)
    home.cut_power(first)
    for host in (witness, second):
        home.boot(host)
    wait_for(lambda: "kith move" in second.cli("status", check=False).stdout, 60, "status offers the copy", every=1)
    for _ in range(45):
        assert "plumshop-app-1" not in running(second), "it has started without the last writes"
        time.sleep(1)
    home.boot(first)
    home.wait_page(8001, "plumshop ok", timeout=150)


@case(needs=(versions.compose,), **LAB)
def the_commands_that_a_refusal_suggests_remove_the_witness_of_the_last_host(lab):
    home = Witnessed(lab)
    first, second, witness = lab
    home.protect_shop()
    before = starts(first)
    home.cut_power(second)
    wait_for(lambda: first.nodes()[second.name] == "down", 30, "the standby is down")
    wait_for(lambda: "does not reach the host" in witness.cli("status", check=False).stdout, 30, "the witness knows that", every=0.5)
    for _ in range(2):
        command, = re.findall("`(.*?)`", home.refused(first, f"kith node rm {witness.name}"))
        assert "may need this witness's vote" in home.refused(witness, "kith uninstall")
        home.run(first, command + " --yes" * ("eject" in command))
    home.run(first, f"kith node rm {witness.name}")
    wait_for(lambda: home.run(witness, "kith uninstall"), 30, "the removed witness is uninstalled", every=1)
    for _ in range(25):
        assert home.get(8001, address=first.address) == "plumshop ok"
        time.sleep(1)
    assert starts(first) == before


@case(**LAB)
def a_full_member_is_not_uninstalled_while_a_service_needs_its_vote(lab):
    home = Homelab(lab)
    first, second, member = lab
    first.kith_docker("service", "create", "-d", "--no-resolve-image", "--name=one", "--label=io.kith.failover=majority",
                      f"--constraint=node.hostname=={first.name}", lab.image)
    wait_for(lambda: running(first), 60, "it runs")
    home.cut_power(second)
    wait_for(lambda: member.nodes()[second.name] == "down", 30, "a voter is down")
    assert "services would stop" in home.refused(member, "kith uninstall")
    refusal = first.kith_docker("node", "rm", "--force", member.name, check=False).stderr
    assert "services would stop" in refusal and "stop its agent" not in refusal, refusal
    assert "has left the cluster" in home.run(member, re.findall("`(kith leave.*?)`", refusal)[0])


@case(needs=(versions.compose, release.last_binary), **LAB)
def the_witness_of_the_last_release_is_converted_when_it_is_upgraded_last(lab):
    home = Witnessed(lab, agents=False)
    first, second, witness = lab
    home.had_release = home.installed = True
    for host in lab:
        strip(host)
        download(host, release.last_binary(), "released")
    home.run(first, f"{HOME}/released install")
    for host, options in ((second, ""), (witness, "--witness")):
        home.run(host, f"{HOME}/released install {options} --join -", home.run(first, "kith invite 2>/dev/null"))
    home.protect_shop()
    key, before = home.run(witness, "sed -n 's/^key: //p' /etc/kith/kith.yaml").strip(), starts(first)
    for host in (second, first):
        home.run(host, f"{HOME}/kith install")
        home.wait_automatic()
    assert "1 full member (h3)" in home.run(first, "kith status")

    begun = time.monotonic()
    said = home.run(witness, f"{HOME}/kith install")
    assert "secrets were on this disk" in said and "as a witness" in said, said
    unit, = first.kith.get("/kith/v1/hosts")
    print(unit["summary"])
    assert unit["protection"] != "protected"
    home.wait_automatic()
    print(f"the failover was unavailable for {time.monotonic() - begun:.0f} s")
    assert time.monotonic() - begun < 120 and starts(first) == before
    assert sorted(first.nodes()) == lab.names and home.run(first, "cat /var/lib/kith/key").strip() != key
    home.require_ignorant(key)
    home.fail_over()
