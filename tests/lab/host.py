"""One Docker host of the lab: its namespaces, its dockerd, its kith agent."""

import json
import os
import shutil
import signal
import socket
import subprocess
import time
import urllib.parse
from pathlib import Path

import images
import unlike
import versions
from docker_http import Engine
from drives import Drive
from linux import spawn_in
from polling import wait_for

REPO = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
HOST_PROGRAMS = os.path.join(REPO, "tests", "lab", "bin")  # first on the PATH of every host
ROUND_FREEZE_S = 5  # a container that stays frozen for longer is a fault
LEAN_OPTIONS = ("--seccomp-profile", "unconfined", "--ip6tables=false")


class CommandFailed(Exception):
    def __init__(self, argv, status, out, error):
        super().__init__(f"`{' '.join(argv)}` ended with {status}: {(error or out).strip()[-1500:]}")
        self.status, self.out, self.error = status, out, error


def kith_binary():
    path = os.environ.get("KITH_BINARY")
    if path:
        return path
    for place in ("src/cli/kith", "src/agent/kith", "src/kith", "kith"):
        if os.access(found := os.path.join(REPO, "build", place), os.X_OK):
            return found
    raise FileNotFoundError("no kith in build/: `./run build` first, or name it in KITH_BINARY")


class Host:
    def __init__(self, lab, name, index):
        self.lab = lab
        self.name = name
        self.address = f"fd77::{index}" if lab.ipv6 else f"{lab.subnet}.{index}"
        self.port = f"p{index}"  # on the switch
        self.mac = (b"\x02" + os.urandom(5)).hex(":")  # of its card, over all boots
        self.dir = os.path.join(lab.dir, name)
        self.docker_socket = os.path.join(self.dir, "docker.sock")
        self.kith_socket = os.path.join(self.dir, "kith.sock")
        self.data_dir = os.path.join(self.dir, "kith")
        self.docker_root = os.path.join(self.dir, "docker")  # as the host sees it
        self.config_path = os.path.join(self.dir, "kith.yaml")
        self.engine = Engine(self.docker_socket)
        self.kith = Engine(self.kith_socket)
        self.init = self.dockerd = self.agent = self.wireguard = None
        self.router = None  # a routers.Router that it is behind
        self.has_docker = not (lab.witness and index == 3)
        self.docker_options = []  # more of dockerd's, from its next start on
        self.traits = lab.traits[index - 1] if index <= len(lab.traits) else unlike.Traits()
        self.daemon = versions.engine(self.traits.engine) if self.traits.engine else lab.daemon  # from dockerd's next start on
        self._binary = None
        self.agent_started = 0.0
        self.spawned = []
        os.makedirs(self.dir)
        self.procs = lab.cgroups.add(name)
        self.drive = Drive(self, lab.disk_mb) if lab.disk_mb else None
        self.data_drive = Drive(self, lab.data_disk_mb, "data-drive", ("srv",)) if lab.data_disk_mb else None

    @property
    def drives(self):
        return [drive for drive in (self.drive, self.data_drive) if drive]

    @property
    def binary(self):
        """The kith of this host: its agent from the next start on, and its command line. Assign None for the one under test."""
        return self._binary or kith_binary()

    @binary.setter
    def binary(self, path):
        self._binary = path and os.fspath(path)

    # The machine

    def _boot(self):
        os.makedirs(own_sbin := os.path.join(self.dir, "sbin"), exist_ok=True)
        self.init = self.lab._init(self.name, own_sbin)
        for drive in self.drives:
            drive.mount()

    def path(self, inside: str | Path) -> Path:
        """Where the lab finds an absolute path of this host."""
        return Path(f"/proc/{self.init.pid}/root{inside}")

    def power_on(self, mount=None):
        """`mount` takes the host before Docker starts, and with it the containers that have a restart policy."""
        self._boot()
        if mount:
            mount(self)
        self.plug_in()
        unlike.furnish(self)
        self.start_wireguard()
        # Older engines load the module themselves, but take the folder that hides it for the module.
        if self.lab.br_netfilter or not self.daemon.at_least(27, 3):
            self.load_br_netfilter()
        if self.daemon.nftables:  # that back end leaves forwarding to the host's owner
            self.run("sysctl", "-q", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
        if self.has_docker:
            self.start_docker()

    def plug_in(self):
        """A new cable, to the switch or to the host's router."""
        there = self.router.run if self.router else self.lab.on_switch
        self.remove_cable()
        card = self.traits.card
        there("ip", "link", "add", self.port, "type", "veth", "peer", "name", card, "address", self.mac, "netns", str(self.init.pid))
        there("ip", "link", "set", self.port, "master", "br0", "up")
        address = f"{self.address}/64 dev {card} nodad" if self.lab.ipv6 else f"{self.address}/24 dev {card}"
        batch = (f"link set lo up\nlink set {card} up\naddr add {address}\n"
                 "route replace unreachable default metric 9999\n")
        if self.router:
            batch += f"route add default via {self.router.inside}\n"
        subprocess.run(["nsenter", f"--net=/proc/{self.init.pid}/ns/net", "ip", "-batch", "-"], input=batch, text=True, check=True,
                       capture_output=True)

    def start_wireguard(self):
        """Stands in for the kernel's, and like config/kith-wireguard.service starts again when its device is deleted."""
        if shutil.which("wireguard-go"):
            self.wireguard = self.spawn("sh", "-c", "while :; do wireguard-go --foreground kith-wg; sleep 0.2; done",
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def stop_wireguard(self):
        os.killpg(self.wireguard.pid, signal.SIGTERM)
        self.wireguard.wait()
        wait_for(lambda: not self.run("sh", "-c", "ls /run/wireguard; ip -o link show kith-wg", check=False), 10, "wireguard-go ends")

    def load_br_netfilter(self):
        self.run("modprobe", "br_netfilter")

    def unplug(self):
        self._at_far_end("set", self.port, "down")

    def remove_cable(self):
        self._at_far_end("del", self.port)

    def _at_far_end(self, *change):
        """`ip link` on the switch or the router, if the cable exists."""
        there = self.router.run if self.router else self.lab.on_switch
        there("sh", "-c", 'ip link "$@" || ! ip link show "$0"', self.port, *change)

    def power_off(self):
        self.lab.cut_power(self)

    def halt(self):
        """Ends every process at once. Unlike in a power cut, the kernel closes their connections and keeps their writes."""
        self.agent = self.dockerd = None
        if self.init:
            self.init.kill()
            for drive in self.drives:
                drive.resume()
            # Process 1 is not gone before its namespace is empty, of our zombies too. Until the copier has ended,
            # it can freeze a container again, and under cgroup v1 a frozen process does not die.
            while None in [process.poll() for process in (*self.spawned, self.init)]:
                self.lab.cgroups.thaw_all(self.name)
                time.sleep(0.01)
            self.spawned.clear()
            for pipe in (self.init.stdin, self.init.stdout, self.init.stderr):
                pipe.close()
            self.init = None
            self._forget_containers()

    def _forget_containers(self):
        for path in (self.docker_socket, self.kith_socket):
            Path(path).unlink(missing_ok=True)  # also a dangling link into /proc, whose process id another host may get

    def spawn(self, *argv, **popen):
        """Starts a program on this host; its Popen."""
        popen.setdefault("stdin", subprocess.DEVNULL)
        env = popen.get("env") or os.environ
        popen["env"] = {**env, "PATH": f"{HOST_PROGRAMS}:{env.get('PATH', os.defpath)}"}
        process = spawn_in(self.init.pid, list(argv), self.procs, start_new_session=True, **popen)
        self.spawned = [other for other in self.spawned if other.poll() is None] + [process]
        return process

    def run(self, *argv, timeout=30, check=True):
        """Runs a program on this host to its end; its standard output."""
        process = self.spawn(*argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        try:
            out, error = process.communicate(timeout=timeout)
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
            raise
        if check and process.returncode:
            raise CommandFailed(argv, process.returncode, out, error)
        return out

    def freeze(self):
        """Every process of the host stands still: agent, engine, containers."""
        self.lab.cgroups.freeze(self.name, True)

    def thaw(self):
        self.lab.cgroups.freeze(self.name, False)

    def busy(self, cores=None, nice=-20):
        """Loops that take the CPU from everybody else, one a core; the Popens, to be killed."""
        script = "while :; do :; done"
        return [self.spawn("nice", "-n", str(nice), "busybox", "sh", "-c", script) for _ in range(cores or os.cpu_count())]

    # Docker

    def _docker_command(self):
        parent = ["--cgroup-parent", self.lab.cgroups.docker_parent(self.name)] if self.lab.cgroup_driver == "cgroupfs" else []
        lean = LEAN_OPTIONS if self.lab.lean and self.daemon.at_least(27) else ()
        command = [*self.daemon.command(), *lean, "--config-file", self.lab.daemon_config,
                   "--data-root", self.docker_root, "--exec-root", "/run/docker", "--pidfile", "/run/docker.pid",
                   "-H", f"unix://{self.docker_socket}", "-H", "unix:///run/docker.sock",
                   "--exec-opt", f"native.cgroupdriver={self.lab.cgroup_driver}", *parent,
                   "--log-level", "warn", *self.docker_options]
        return unlike.docker_command(self, command)

    def start_docker(self, wait=True):
        with open(os.path.join(self.dir, "docker.log"), "ab") as log:
            self.dockerd = self.spawn(*self._docker_command(), stdout=log, stderr=log, env=os.environ | self.daemon.environment())
        if wait:
            self.wait_docker()

    def wait_docker(self, timeout=60.0):
        deadline = time.monotonic() + timeout
        while not self.engine.answers():
            if self.dockerd.poll() is not None or time.monotonic() > deadline:
                with open(os.path.join(self.dir, "docker.log"), errors="replace") as log:
                    raise RuntimeError(f"{self.name}: dockerd does not answer:\n{log.read()[-2000:]}")
            time.sleep(0.02)

    def stop_docker(self, kill=False, timeout=30.0):
        """An orderly stop also stops the containers; a kill leaves them running."""
        if self.dockerd and self.dockerd.poll() is None:
            self.dockerd.send_signal(signal.SIGKILL if kill else signal.SIGTERM)
            self.dockerd.wait(timeout)
        self.dockerd = None

    def restart_docker(self, kill=False):
        self.stop_docker(kill)
        self.start_docker()

    def import_image(self, tar, name=None, changes=('CMD ["/lab/term"]',)):
        """Like `docker import`. `changes`: Dockerfile instructions."""
        query = urllib.parse.urlencode({"fromSrc": "-", "repo": name or self.lab.image, "changes": changes}, doseq=True)
        self._send_image(f"/images/create?{query}", tar)

    def add_image(self, name):
        """Loads an image of images.py and returns its tag."""
        self._send_image("/images/load?quiet=1", images.archive(name).read_bytes())
        return images.tag(name)

    def _send_image(self, path, tar):
        status, answer = self.engine.raw("POST", path, tar, {"Content-Type": "application/x-tar"}, timeout=120)
        if status != 200 or b'"errorDetail"' in answer:
            raise RuntimeError(f"{self.name}: POST {path}: {status} {answer.decode(errors='replace')}")
        if self.drive:
            self.drive.sync()  # Docker does not sync layers

    def client_env(self, **more):
        env = {key: value for key, value in os.environ.items() if not key.startswith("DOCKER_")}
        env["PATH"] = f"{self.lab.client.parent}:{env['PATH']}"
        return env | {"DOCKER_CONFIG": os.path.join(self.lab.dir, "docker-config")} | more

    def _client(self, socket_path, args, timeout, check, text=None):
        offline = ["nsenter", f"--net=/proc/{self.lab.switch.pid}/ns/net"]  # a client or its plugins may contact a registry
        done = subprocess.run([*offline, "docker", "-H", f"unix://{socket_path}", *args], input=text or "", capture_output=True,
                              text=True, timeout=timeout, env=self.client_env())
        if check and done.returncode:
            raise CommandFailed(["docker", *args], done.returncode, done.stdout, done.stderr)
        return done if not check else done.stdout

    def docker(self, *args, timeout=60, check=True, text=None):
        """The stock client at this host's own engine; its output, or with check=False the CompletedProcess."""
        return self._client(self.docker_socket, args, timeout, check, text)

    def docker_exec(self, *args, timeout=60, text=None):
        """`docker exec` in a container whose data is copied. It is refused while a round has frozen the container, and then repeated."""
        deadline = time.monotonic() + ROUND_FREEZE_S
        while True:
            try:
                return self.docker("exec", *args, timeout=timeout, text=text)
            except CommandFailed as failure:
                if "cannot exec in a paused container" not in failure.out + failure.error or time.monotonic() > deadline:
                    raise

    def kith_docker(self, *args, timeout=60, check=True, text=None):
        """The stock client at this host's kith agent."""
        return self._client(self.kith_socket, args, timeout, check, text)

    def compose(self, *args, timeout=120, check=True, text=None):
        """`docker compose` at this host's own engine. The test declares `needs=(versions.compose,)`."""
        self.lab.add_plugin(versions.compose())
        return self.docker("compose", *args, timeout=timeout, check=check, text=text)

    # kith

    def config(self, **overrides):
        """kith.yaml as a dictionary; JSON is YAML. Overrides replace whole top-level keys, None drops one."""
        config = {
            "cluster": "lab", "key": self.lab.key, "join": [host.address for host in self.lab],
            "data_dir": self.data_dir,
            "node": {"name": self.name, "address": self.address},
            "engine": {"docker": f"unix://{self.docker_socket}"},
            "api": {"socket": self.kith_socket},
            "log": {"level": os.environ.get("KITH_LOG", "debug")},
            "gossip": {"indirect_timeout_ms": 5000, "suspicion_min_ms": 10_000} if self.lab.patient else None,
        } | overrides
        if self.lab.clear_text:
            config["overlay"] = {"encrypt": "per-network"} | (config.get("overlay") or {})
        return {key: value for key, value in config.items() if value is not None}

    def write_config(self, text=None, **overrides):
        with open(os.path.join(self.dir, "kith.yaml"), "w", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(text if text is not None else json.dumps(self.config(**overrides), indent=2))

    def start_agent(self, wait=True, timeout=20.0, **overrides):
        if overrides or not os.path.exists(self.config_path):
            self.write_config(**overrides)
        with open(os.path.join(self.dir, "kith.log"), "ab") as log:
            self.agent = self.spawn(self.binary, "agent", "--config", self.config_path, stdout=log, stderr=log)
        self.agent_started = time.monotonic()
        if wait:
            deadline = time.monotonic() + timeout
            while not self.kith.answers():
                if self.agent.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"{self.name}: the agent does not answer (exit {self.agent.poll()}):\n{self.log()[-2000:]}")
                time.sleep(0.01)

    def kill_agent(self, number=signal.SIGKILL, timeout=20.0):
        self.agent.send_signal(number)
        return self.agent.wait(timeout)

    def stop_agent(self, timeout=20.0):
        """An orderly stop; the exit status."""
        return self.kill_agent(signal.SIGTERM, timeout)

    def log(self):
        try:
            with open(os.path.join(self.dir, "kith.log"), errors="replace") as file:
                return file.read()
        except FileNotFoundError:
            return ""

    def cli(self, *args, timeout=30, check=True):
        """kith's own command at this host's agent; its output, or with check=False the CompletedProcess."""
        done = subprocess.run([self.binary, *args], capture_output=True, text=True, timeout=timeout,
                              stdin=subprocess.DEVNULL, env=os.environ | {"KITH_SOCKET": self.kith_socket})
        if check and done.returncode:
            raise CommandFailed(["kith", *args], done.returncode, done.stdout, done.stderr)
        return done if not check else done.stdout

    def events(self):
        """`kith events -f --format json` of this host's agent, as a running process with a line an event."""
        return subprocess.Popen([self.binary, "events", "-f", "--format", "json"], stdout=subprocess.PIPE, text=True,
                                stdin=subprocess.DEVNULL, env=os.environ | {"KITH_SOCKET": self.kith_socket})

    def recent_events(self):
        return [json.loads(line) for line in self.cli("events", "--since", "1h", "--format", "json").splitlines() if line.strip()]

    # What this host's agent says

    def nodes(self):
        """{name: "ready" | "down" | ...} as this host's agent sees the cluster."""
        return {node["Description"]["Hostname"]: node["Status"]["State"] for node in self.kith.get("/nodes")}

    def workers(self):
        """Names of the nodes that this host's agent holds for ready to be given work."""
        return [node["name"] for node in self.kith.get("/kith/v1/nodes") if node["state"] == "ready"]

    def ready_nodes(self):
        return [name for name, state in self.nodes().items() if state == "ready"]

    def services(self):
        return sorted(service["Spec"]["Name"] for service in self.kith.get("/services"))

    def tasks(self, service=None):
        return self.kith.get("/tasks", filters={"service": [service]} if service else {})
