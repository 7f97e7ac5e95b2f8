"""Two guests and one host of the lab, on the lab's switch. The switch is also their router, with DHCP and a DNS that knows no name."""

import contextlib
import shlex
import subprocess
import time
from pathlib import Path
from typing import Any

import bare_host
import manual_page
import survey
from disks import APPLICATIONS, disk
from guest import Guest, kvm_works
from host import CommandFailed, Host
from images import tag
from lab import Lab
from linux import spawn_in

RELEASES = ("trixie", "bookworm")
SUBNET = "10.0.0"  # as in the tutorials
ROUTER = f"{SUBNET}.254"
COMMAND_S = 600


class Dhcp:
    def __init__(self, lab: Lab, guests: list[Guest]) -> None:
        lab.on_switch("ip", "link", "set", "br0", "address", "02:00:00:00:00:fe")  # else it follows the ports
        lab.on_switch("ip", "address", "add", f"{ROUTER}/24", "dev", "br0")
        command = ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--leasefile-ro", "--log-facility=/dev/null",
                   "--no-resolv", "--no-hosts", "--address=/#/", "--no-ping", "--dhcp-authoritative", f"--dhcp-range={SUBNET}.0,static,12h",
                   *(f"--dhcp-host={guest.mac},{guest.address}" for guest in guests)]
        self.process = spawn_in(lab.switch.pid, command, stdin=subprocess.DEVNULL)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class Testbed(Lab):
    """The first host runs Debian 13 and the second Debian 12. The third has systemd, on this machine's kernel.

    Each has kith's binary in root's home folder, and nothing else of kith.
    """

    def __init__(self, names: tuple[str, str, str], witness: bool, logs: Path) -> None:
        """`witness`: the third host has no Docker."""
        super().__init__(names=names, subnet=SUBNET, systemd=True, witness=witness, images=APPLICATIONS)
        self.logs = logs
        self.guests: list[Guest] = []
        self.pristine: dict[str, set[str]] = {}  # the survey of each guest after its first boot

    def _make_hosts(self, names: list[str]) -> list[Host]:
        kvm = kvm_works(disk(RELEASES[0]))
        for index, (name, release) in enumerate(zip(names, RELEASES), 1):
            self.hosts[name] = Guest(self, name, index, disk(release), kvm)
            self.guests.append(self[name])
        self.servers.append(Dhcp(self, self.guests))
        for guest in self.guests:
            guest.start()
        for host in super()._make_hosts(names[len(RELEASES):]):
            manual_page.prepare(host)
            for name in APPLICATIONS if host.has_docker else ():
                host.docker("tag", tag(name), name)
        for guest in reversed(self.guests):  # Debian 12 boots faster
            guest.wait_booted()
            guest.upload(guest.binary, "/root/kith")
            self.pristine[guest.name] = survey.take(guest)
        return list(self)

    def note(self, text: str) -> None:
        """Adds to the transcript."""
        with open(self.logs / "transcript.log", "a") as transcript:
            transcript.write(f"{time.strftime('%T')} {text.rstrip()}\n")

    def report(self, text: str) -> None:
        """Also shows it."""
        self.note(text)
        print(f"        {text}", flush=True)

    def shell(self, host: Host, script: str, text: str = "", terminal: bool = False) -> str:
        """The standard output of a script of root's, which starts in the home folder. `text` is its input."""
        command = ["bash", "-ec", f"cd\n{script}"]
        if terminal:
            command = ["script", "-qec", shlex.join(command), "/dev/null"]
        if host not in self.guests:
            command = ["env", "-i", f"HOME={bare_host.HOME}", f"PATH={self.client.parent}:/usr/local/bin:/usr/sbin:/usr/bin", *command]
        begun = time.monotonic()
        process = host.spawn(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        output, error = process.communicate(text, timeout=COMMAND_S)
        self.note(f"{host.name}, status {process.returncode} after {time.monotonic() - begun:.1f} s: {script.strip()}\n{output}{error}")
        if process.returncode:
            raise CommandFailed([script], process.returncode, output, output + error)
        return str(output)

    def save_logs(self, folder: Any) -> None:
        """The console of each guest, and the journal of those that answer."""
        super().save_logs(folder)
        for guest in self.guests:
            with contextlib.suppress(OSError, CommandFailed, subprocess.TimeoutExpired):
                Path(folder, f"{guest.name}-console.log").write_bytes(guest.console.read_bytes())
                Path(folder, f"{guest.name}-journal.log").write_text(guest.run("journalctl", "-o", "short-precise", timeout=60))
