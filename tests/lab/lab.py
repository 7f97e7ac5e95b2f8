"""Docker hosts on this machine, on a switch of their own, whose cables can be cut.

    with Lab(5) as lab:
        lab.start_agents()
        lab["h1"].kith_docker("service", "create", "--name", "web", "--replicas", "6", lab.image)
        lab.cut("h3")

Each host is a set of namespaces (processes, network, mounts, name) with a dockerd of its own; the kernel takes all of
it away when the host's process 1 ends, and that ends with the lab, however the lab ends. What then is left on disk and
in the control groups is removed by `close()`, or for a lab that was killed, by the next one or `python3 lab.py --reap`.
"""

import argparse
import atexit
import base64
import concurrent.futures
import contextlib
import functools
import io
import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time

import cleanup
import unlike
import versions
from docker_http import Engine
from faults import Faults
from host import Host
from images import archive
from linux import Cgroups, spawn_init, spawn_in, start_time
from openrc_host import OpenRcHost
from polling import wait_for
from systemd_host import SystemdHost

HERE = os.path.dirname(os.path.abspath(__file__))
IMAGE = "lab:1"
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

# What the image can do besides busybox, and web.c. A service that ends at once on SIGTERM; one that does not.
SCRIPTS = {
    "term": "trap 'exit 0' TERM\nsleep 2147483647 &\nwait\n",
    "stubborn": "trap '' TERM\nwhile :; do sleep 2147483647; done\n",
    "exit": 'sleep "${2:-0}"\nexit "${1:-1}"\n',
}


@functools.cache
def web_server():
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "web")
        subprocess.run(["cc", "-static", "-Os", "-s", "-o", path, os.path.join(HERE, "web.c")], check=True)
        with open(path, "rb") as file:
            return file.read()


@functools.cache
def image_tar():
    """A root file system with busybox and the scripts as /lab/<name>, as tar bytes."""
    busybox = shutil.which("busybox")
    applets = subprocess.run([busybox, "--list"], check=True, capture_output=True, text=True).stdout.split()
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        def add(name, kind=tarfile.REGTYPE, data=b"", link="", mode=0o755):
            entry = tarfile.TarInfo(name)
            entry.type, entry.size, entry.linkname, entry.mode = kind, len(data), link, mode
            tar.addfile(entry, io.BytesIO(data) if data else None)

        for folder in ("bin", "lab", "tmp", "etc", "data"):
            add(folder, tarfile.DIRTYPE)
        with open(busybox, "rb") as file:
            add("bin/busybox", data=file.read())
        for applet in applets:
            if applet != "busybox":
                add(f"bin/{applet}", tarfile.SYMTYPE, link="busybox")
        for name, body in SCRIPTS.items():
            add(f"lab/{name}", data=f"#!/bin/sh\n{body}".encode())
        add("lab/web", data=web_server())
        add("etc/passwd", data=b"root:x:0:0:root:/:/bin/sh\n", mode=0o644)
    return buffer.getvalue()


def _stop_by_signal(number, _frame):
    raise SystemExit(128 + number)


def end_in_order_on_signals():
    """They unwind the stack, and print no traceback."""
    for number in ENDING_SIGNALS:
        signal.signal(number, _stop_by_signal)


class Lab(Faults):
    def __init__(self, hosts=5, names=None, subnet="10.77.0", ipv6=False, engine=None, client=None, br_netfilter=False,
                 images=(), systemd=False, patient=False, disk_mb=0, data_disk_mb=0, cgroup_driver="cgroupfs", openrc=(),
                 traits=(), file_system="ext4", lean=False, witness=False, clear_text=False, disks_in_memory=False):
        """`ipv6`: the hosts have IPv6 addresses only. `br_netfilter`: the module is loaded at boot.

        `engine`, `client`: exactly these versions (versions.py) instead of the run's. Raises Unavailable if a download fails.
        `images`: names in images.py, loaded on every host. `systemd`: True, or the names of the hosts that boot systemd.
        `openrc`: the names of the hosts that boot OpenRC.
        `patient`: for tests that lose no host. Agents suspect nobody for a stall of a few seconds.
        `disk_mb`: each host has a disk of that size, which loses unsynced writes in a power cut (drives.py).
        `data_disk_mb`: and a second one, for the folders of projects.
        `file_system`: of those disks: "ext4", "xfs" or "btrfs".
        `disks_in_memory`: a sync of those disks does not wait for this machine's. They lose unsynced writes all the same.
        `cgroup_driver`: Docker's; "systemd" needs hosts that boot it.
        `traits`: how the first hosts differ (unlike.py), or a function that returns that.
        `lean`: Docker has no seccomp profile and no IPv6 rules, which makes each boot and each container's start cheaper.
        `witness`: the third host has no Docker.
        `clear_text`: hosts have `overlay.encrypt: per-network`, unless their configuration sets that key.
        """
        self.clear_text = clear_text
        self.traits = traits() if callable(traits) else traits
        unlike.prepare(self.traits)
        self.cgroup_driver = cgroup_driver
        self.disk_mb, self.data_disk_mb = disk_mb, data_disk_mb
        self.file_system, self.disks_in_memory = file_system, disks_in_memory
        self.patient = patient
        self.lean, self.witness = lean, witness
        self.daemon = versions.engine(engine) if engine else versions.default_engine()
        self.client = versions.client(client) if client else versions.default_client()
        self.br_netfilter = br_netfilter
        self.names = list(names) if names else [f"h{i}" for i in range(1, hosts + 1)]
        self.systemd = self.names if systemd is True else systemd or ()
        self.openrc = openrc
        self.images = images
        for name in images:
            archive(name)  # built now, before a test's time limit starts
        self.subnet = subnet
        self.ipv6 = ipv6
        self.image = IMAGE
        self.key = base64.b64encode(secrets.token_bytes(32)).decode()
        self.hosts = {}
        self.closed = False
        self.switch = None
        self.routers = []
        self.servers = []  # of outside.py
        cleanup.reap()
        self.id = cleanup.PREFIX + secrets.token_hex(3)
        self.dir = os.path.join(cleanup.BASE, self.id)
        self.claim = cleanup.claim(self.id)
        self.daemon_config = os.path.join(self.dir, "daemon.json")  # instead of the machine's, with its mirrors and name servers
        self.cgroups = Cgroups(self.id)
        super().__init__()

    def __getitem__(self, name):
        return self.hosts[name if isinstance(name, str) else self.names[name]]

    def __iter__(self):
        return iter(self.hosts.values())

    def __enter__(self):
        if sys.platform != "linux" or os.geteuid() != 0:
            raise SystemExit("the lab makes network namespaces and starts dockerd: run it as root on Linux")
        end_in_order_on_signals()
        atexit.register(self.close)
        try:
            self._open()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, kind, value, _trace):
        if kind and os.environ.get("KITH_LAB_KEEP_LOGS"):
            self.save_logs(os.environ["KITH_LAB_KEEP_LOGS"])
        self.close()

    def _open(self):
        os.makedirs(self.dir, mode=0o755)
        cleanup.write_owner(self.dir, [])
        with open(self.daemon_config, "w") as file:
            file.write("{}")
        if not os.path.isdir("/proc/sys/net/bridge") and shutil.which("modprobe"):
            subprocess.run(["modprobe", "-q", "br_netfilter"])  # each host hides it, and can then load it without affecting the others
        image_tar()
        self.switch = self._init("switch")
        self.on_switch("ip", "link", "add", "br0", "type", "bridge", "forward_delay", "0", "mcast_snooping", "0")
        self.on_switch("ip", "link", "set", "br0", "up")
        self._make_hosts(self.names)

    def _make_hosts(self, names):
        for name in names:
            kind = SystemdHost if name in self.systemd else OpenRcHost if name in self.openrc else Host
            self.hosts[name] = kind(self, name, self.names.index(name) + 1)
        made = [self[name] for name in names]
        self.each(lambda host: host.power_on(), made)
        with_docker = [host for host in made if host.has_docker]
        self.each(lambda host: host.import_image(image_tar()), with_docker)
        self.each(lambda host: [host.add_image(name) for name in self.images], with_docker)
        self.each(lambda host: host.traits.own_project and unlike.start_own_project(host, image_tar()), made)
        return made

    def replace(self, *hosts):
        """Destroys these hosts with their disks. Returns empty ones with the same names and addresses, and no agent."""
        self.cut_power(*hosts)
        for host in hosts:
            shutil.rmtree(host.dir)
        self.on_switch("ip", "neighbour", "flush", "all")
        return self._make_hosts([host.name for host in hosts])

    def each(self, action, hosts=None):
        """Runs action(host) for all hosts side by side; the results in order, the first failure raised."""
        chosen = list(self if hosts is None else hosts)
        with concurrent.futures.ThreadPoolExecutor(max(1, len(chosen))) as pool:
            return list(pool.map(action, chosen))

    def _init(self, name, *arguments, script="host_init.py"):
        """Starts process 1 of a host (or of the switch) and records it for whoever cleans up."""
        command = [sys.executable, "-E", "-S", "-B", os.path.join(HERE, script), name, *arguments]
        process = spawn_init(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True)
        if process.stdout.readline() != b"ready\n":
            raise RuntimeError(f"{name}: process 1 did not start: {process.stderr.read().decode()}")
        cleanup.record(self.dir, process.pid, start_time(process.pid))
        return process

    def on_switch(self, *argv, text=None):
        command = ["nsenter", f"--net=/proc/{self.switch.pid}/ns/net", *argv]
        done = subprocess.run(command, input=text, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"{' '.join(argv)}: {done.stderr.strip()}")
        return done.stdout

    # Agents

    def start_agents(self, hosts=None, ready=True, timeout=20.0):
        """Starts kith on each host and waits until every one of them sees all of them."""
        chosen = list(self if hosts is None else hosts)
        self.each(lambda host: host.start_agent(), chosen)
        if ready:
            for host in chosen:
                wait_for(lambda: len(host.workers()) >= len(chosen), timeout, f"{host.name} sees {len(chosen)} nodes ready for work")

    # Counting

    def running(self, service=None, hosts=None):
        """Containers of the service that run, over the given hosts' own engines."""
        return sum(self.each(lambda host: host.engine.running(service), hosts))

    def wait_running(self, service, count, timeout, hosts=None, every=0.05):
        """Seconds until exactly `count` containers of the service run."""
        start = time.monotonic()
        wait_for(lambda: self.running(service, hosts) == count, timeout, f"{count} containers of {service}", every)
        return time.monotonic() - start

    def add_plugin(self, program):
        """Gives the stock client of every host a plugin, such as `versions.compose()`."""
        plugins = os.path.join(self.dir, "docker-config", "cli-plugins")
        os.makedirs(plugins, exist_ok=True)
        with contextlib.suppress(FileExistsError):
            os.symlink(program, os.path.join(plugins, os.path.basename(program)))

    def others(self, *names):
        return [host for host in self if host.name not in names]

    def save_logs(self, folder):
        os.makedirs(folder, exist_ok=True)
        for host in self:
            for kind in ("kith.log", "docker.log"):
                source = os.path.join(host.dir, kind)
                if os.path.exists(source):
                    shutil.copy(source, os.path.join(folder, f"{host.name}-{kind}"))

    def close(self):
        if self.closed:
            return
        self.closed = True
        atexit.unregister(self.close)
        old = {number: signal.signal(number, signal.SIG_IGN) for number in ENDING_SIGNALS}
        try:
            if self.hosts:
                self.each(lambda host: host.halt())
            for machine in (*self.routers, *self.servers):
                machine.close()
            if self.switch:
                self.switch.kill()
                self.switch.wait()
            cleanup.remove(self.dir, self.cgroups)
        finally:
            self.claim.close()
            for number, handler in old.items():
                signal.signal(number, handler)

    def leaks(self):
        """What is left of this lab after close(): a list of sentences, empty when all is well."""
        return cleanup.leaks(self.id)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Docker hosts to play with, until ctrl-C.")
    parser.add_argument("hosts", nargs="?", type=int, default=3, help="how many (3)")
    parser.add_argument("--disk-mb", type=int, default=0, help="give each host its own disk of this size")
    parser.add_argument("--reap", action="store_true", help="remove what labs that were killed have left, and end")
    asked = parser.parse_args()
    if asked.reap:
        for name in cleanup.reap():
            print(f"removed {name}")
        left = cleanup.leaks_of_the_dead()
        print("\n".join(left) if left else "nothing is left of any lab")
        sys.exit(1 if left else 0)
    begun = time.monotonic()
    with Lab(asked.hosts, disk_mb=asked.disk_mb) as lab:
        print(f"{asked.hosts} hosts in {time.monotonic() - begun:.1f} s; ctrl-C ends them")
        for host in lab:
            print(f"  export DOCKER_HOST=unix://{host.docker_socket}   # {host.name} {host.address}")
        signal.pause()
