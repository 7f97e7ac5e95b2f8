"""A host of the lab that is a virtual machine in qemu. Its programs run through SSH, which also forwards Docker's and kith's sockets."""

import functools
import os
import shlex
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

from disks import Disk
from downloads import output_of
from host import Host
from linux import spawn_in
from polling import wait_for

BOOT_S = 600
KVM_TRIAL_S = 20
# Without AVX, which is slower to emulate than the code that it replaces.
EMULATED = ("-accel", "tcg", "-cpu", "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt")
ACCELERATED = ("-accel", "kvm", "-cpu", "host")
QEMU = ("qemu-system-x86_64", "-nodefaults", "-display", "none", "-smp", "1", "-m", "2G")
# Those after `ro` are for emulation: they save time, or keep a slow boot from failing.
KERNEL_OPTIONS = ("root=/dev/vda console=ttyS0 ro quiet mitigations=off tsc=reliable no_timer_check nowatchdog norandmaps init_on_alloc=0 "
                  f"cryptomgr.notests rcupdate.rcu_expedited=1 systemd.default_timeout_start_sec={BOOT_S} "
                  "systemd.mask=modprobe@drm.service systemd.mask=modprobe@efi_pstore.service systemd.mask=modprobe@configfs.service")
SSH = ("ssh", "-F", "/dev/null", "-o", "BatchMode=yes", "-o", "LogLevel=error")
SSH_MASTER_OPTIONS = ("StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "ConnectTimeout=30", "KexAlgorithms=curve25519-sha256",
                      "StreamLocalBindUnlink=yes", "IdentitiesOnly=yes")


@functools.cache
def kvm_works(disk: Disk) -> bool:
    """Whether the kernel gets as far as missing its root. Inside another virtual machine, KVM can crawl or hang."""
    if not os.access("/dev/kvm", os.W_OK) or not {"vmx", "svm"} & set(Path("/proc/cpuinfo").read_text().split()):
        return False
    trial = [*QEMU, *ACCELERATED, "-no-reboot", "-serial", "stdio", "-kernel", str(disk.kernel), "-append", "console=ttyS0 quiet panic=-1"]
    try:
        return b"Unable to mount root" in subprocess.run(trial, stdin=subprocess.DEVNULL, capture_output=True, timeout=KVM_TRIAL_S).stdout
    except subprocess.TimeoutExpired:
        return False


class Guest(Host):
    """`init` is qemu. The lab's `power_off`, `freeze`, `run`, `docker`, `engine` and `kith` work, but not its ways to start daemons."""

    def __init__(self, lab: Any, name: str, index: int, disk: Disk, kvm: bool) -> None:
        super().__init__(lab, name, index)
        self.disk = disk
        self.processor = ACCELERATED if kvm else EMULATED
        self.console = Path(self.dir, "console.log")
        self.connection: subprocess.Popen[bytes] | None = None
        self.kernel = ""  # as `uname -r` prints it
        output_of("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", disk.image, f"{self.dir}/disk.qcow2")

    def plug_in(self) -> None:
        self.lab.on_switch("ip", "tuntap", "add", self.port, "mode", "tap")
        self.lab.on_switch("ip", "link", "set", self.port, "master", "br0", "up")

    def power_on(self, mount: None = None) -> None:
        self.start()
        self.wait_booted()

    def start(self) -> None:
        self.plug_in()
        command = [*QEMU, *self.processor, "-kernel", str(self.disk.kernel), "-initrd", str(self.disk.initramfs),
                   "-append", f"{KERNEL_OPTIONS} systemd.hostname={self.name}",
                   "-drive", f"file={self.dir}/disk.qcow2,if=virtio,cache=unsafe", "-device", "virtio-rng-pci,addr=4",
                   "-netdev", f"tap,id=lan,ifname={self.port},script=no,downscript=no",
                   "-device", f"virtio-net-pci,netdev=lan,addr=3,mac={self.mac},romfile=",
                   "-chardev", f"file,id=console,path={self.console},append=on", "-serial", "chardev:console",
                   "-monitor", f"unix:{self.dir}/monitor.sock,server,nowait"]
        self.init = spawn_in(self.lab.switch.pid, command, self.procs, stdin=subprocess.DEVNULL)

    def wait_booted(self) -> None:
        """Until Docker answers."""
        control = Path(self.dir, "ssh.sock")
        command = [*SSH, "-MN", "-S", str(control), "-i", str(self.disk.key), *(f"-o{option}" for option in SSH_MASTER_OPTIONS),
                   "-L", f"{self.docker_socket}:/run/docker.sock", "-L", f"{self.kith_socket}:/run/kith/docker.sock",
                   f"root@{self.address}"]

        def connected() -> bool:
            if not self.connection or self.connection.poll() is not None:
                control.unlink(missing_ok=True)
                self.connection = spawn_in(self.lab.switch.pid, command, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            return control.exists() or self.init.poll() is not None

        wait_for(connected, BOOT_S, f"{self.name} answers SSH", every=1)
        assert self.init.poll() is None, f"qemu has exited with {self.init.returncode}"
        self.wait_docker()
        self.kernel = self.run("uname", "-r").strip()

    def _disconnect(self) -> None:
        for process in [*self.spawned, self.connection] if self.connection else self.spawned:
            process.kill()
            process.wait()
        self.connection = None
        self.spawned.clear()

    def wait_docker(self, timeout: float = BOOT_S) -> None:
        wait_for(self.engine.answers, timeout, f"dockerd answers on {self.name}", every=1)

    def halt(self) -> None:
        """The guest loses what it has not written to its disk."""
        if self.init:
            self.init.kill()
            self.lab.cgroups.thaw_all(self.name)
            self.init.wait()
            self.init = None
        self._disconnect()

    def reboot(self) -> float:
        """Returns once Docker answers again; the seconds that the shutdown took."""
        def restarts() -> int:
            return self.console.read_bytes().count(b"reboot: Restarting")

        before, begun = restarts(), time.monotonic()
        self.run("systemctl", "reboot", check=False)
        wait_for(lambda: restarts() > before, BOOT_S, f"{self.name} has shut down", every=0.5)
        seconds = time.monotonic() - begun
        self._disconnect()
        self.wait_booted()
        return seconds

    def _monitor(self, command: str) -> None:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(30)
            link.connect(f"{self.dir}/monitor.sock")
            link.sendall(f"{command}\n".encode())
            said = b""
            while said.count(b"(qemu)") < 2:
                more = link.recv(4096)
                assert more, f"qemu has closed its monitor at '{command}'"
                said += more

    def pause(self) -> None:
        """As the hypervisor's pause button does: the guest's clocks stand still. Under `freeze` they run on."""
        self._monitor("stop")

    def resume(self) -> None:
        self._monitor("cont")

    def spawn(self, *argv: str, **popen: Any) -> "subprocess.Popen[Any]":
        """The program gets root's environment. ssh uses only the open connection, because it runs outside the lab's network."""
        popen.setdefault("stdin", subprocess.DEVNULL)
        process = subprocess.Popen([*SSH, "-S", f"{self.dir}/ssh.sock", "-o", "ProxyCommand=false", "guest", shlex.join(argv)], **popen)
        self.spawned = [other for other in self.spawned if other.poll() is None] + [process]
        return process

    def upload(self, source: str, target: str) -> None:
        with open(source, "rb") as file:
            assert self.spawn("sh", "-ec", 'cat > "$0"; chmod 755 "$0"; sync', target, stdin=file).wait(BOOT_S) == 0, target
