"""Process 1 of a lab host: mounts /proc and an empty /run, names the host, reaps orphans.

It ends when its standard input does, that is when the lab lets go of it or dies, however it dies;
the kernel then ends everything else on this host.
"""

import ctypes
import glob
import os
import select
import signal
import socket
import sys
import uuid

MS_RDONLY, MS_BIND = 1, 4096
NAME_SERVER = "192.0.2.53"  # reserved for documentation (RFC 5737); a host has no route to it


def mount(kind, target, options=b"", flags=0):
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.mount(kind, target, kind, flags, options) != 0:
        raise OSError(ctypes.get_errno(), f"mount {target}")


def replace_resolv_conf():
    """No program on this host learns the machine's name servers."""
    target = os.path.realpath("/etc/resolv.conf")
    own = target if target.startswith("/run/") else "/run/lab-resolv.conf"
    os.makedirs(os.path.dirname(own), exist_ok=True)
    with open(own, "w") as file:
        file.write(f"nameserver {NAME_SERVER}\n")
    if own != target and os.path.exists(target):
        mount(own.encode(), target.encode(), flags=MS_BIND)


def new_boot_id():
    """kith tells a power cut from its own restart by this."""
    with open("/run/lab-boot-id", "w") as file:
        file.write(f"{uuid.uuid4()}\n")
    mount(b"/run/lab-boot-id", b"/proc/sys/kernel/random/boot_id", flags=MS_BIND)


def hide_br_netfilter():
    """The host behaves as if the module were not loaded, until bin/modprobe loads it."""
    for setting in glob.glob("/proc/sys/net/bridge/bridge-nf-call-*"):
        with open(setting, "w") as file:
            file.write("0")
    if os.path.isdir("/proc/sys/net/bridge"):
        mount(b"tmpfs", b"/proc/sys/net/bridge", flags=MS_RDONLY)


def main():
    mount(b"proc", b"/proc")
    mount(b"tmpfs", b"/run", b"mode=755")
    for own_sbin in sys.argv[2:]:  # kith's gate must never replace this machine's runc
        mount(own_sbin.encode(), b"/usr/local/sbin", flags=MS_BIND)
        with open("/run/lab-fstab", "w") as fstab:  # kith trusts only a mount that each boot makes
            fstab.write(f"{own_sbin} /usr/local/sbin none bind\n")
        mount(b"/run/lab-fstab", b"/etc/fstab", flags=MS_BIND)
        os.symlink(os.path.dirname(own_sbin), "/run/host")  # `host.dir`, under one name for a file that all hosts share
    replace_resolv_conf()
    new_boot_id()
    hide_br_netfilter()
    socket.sethostname(sys.argv[1])
    os.chdir("/")
    wake, alarm = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(alarm)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    os.write(1, b"ready\n")
    while True:
        readable, _, _ = select.select([0, wake], [], [])
        if 0 in readable and not os.read(0, 4096):
            return
        if wake in readable:
            os.read(wake, 4096)
        try:
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        except ChildProcessError:
            pass


if __name__ == "__main__":
    main()
