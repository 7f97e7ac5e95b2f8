"""The stages of `./run chaos --import`. tests/lab/README.md describes them."""

import contextlib
import dataclasses
import functools
import io
import json
import multiprocessing
import os
import shutil
import time
import traceback
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path

import suggestions
import swarms
import versions
from host import Host
from lab import Lab, wait_for
from random_runs import import_checks as checks
from random_runs.import_checks import Difference, Port, Record, Stage, Task, What
from random_runs.import_draw import ANONYMOUS, IMAGE, LOCAL, Kind, World, draw
from random_runs.import_settings import Json
from random_runs.import_sight import GONE, Clients, Container, definitions
from random_runs.import_swarm import KITH_SOCKET, PLAIN_CONTAINER, SETUP_S, Swarm, bindfs, force, update

PATIENCE_S = float(os.environ.get("KITH_IMPORT_PATIENCE", 75))  # since the differences last changed
CALM_S = 3  # in which a task or a run too many would show
POLL_S = 1
MOST_PLANS = 6


class Ended(Exception):
    """A fault after which later stages would show nothing."""


class Run:
    def __init__(self, lab: Lab, world: World, clients: Clients) -> None:
        self.lab, self.world, self.clients = lab, world, clients
        self.begun = time.monotonic()
        self.swarm = Swarm(lab, world)
        self.sight, self.manager = self.swarm.sight, self.swarm.manager
        self.records: dict[str, Record] = {}
        self.definitions: dict[str, Json] = {}
        self.anonymous: list[tuple[str, Path]] = []  # each service's marks in the anonymous volumes of Swarm's tasks
        self.plan = ""
        self.transcript: list[str] = []
        self.refused: list[str] = []
        self.faults: list[tuple[str, Difference]] = []

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.begun:5.0f} s  {text}", flush=True)

    def stage(self, name: str, under_kith: bool = True) -> Stage:
        return Stage(name, under_kith, {host.name for host in self.lab if host.init})

    def fault(self, stage: str, subject: str, text: str) -> None:
        self.faults.append((stage, Difference(subject, What.COMMAND, text)))

    def command(self, *options: str) -> tuple[int, str]:
        process = swarms.begin(self.manager, "--timeout", str(int(PATIENCE_S)), *options, socket=KITH_SOCKET)
        output = process.communicate(timeout=10 * PATIENCE_S)[0]
        self.transcript.append(f"# kith import swarm {' '.join(options)}\n{output}[exit {process.returncode}]\n")
        return process.returncode, output

    # Comparing

    def sound(self) -> list[Record]:
        """A service with a fault is left out from then on, because each later stage would wait for it."""
        faulty = {difference.subject for _, difference in self.faults if difference.what not in (What.SETTING, What.DEFINITION, What.WAITS)}
        return [record for record in self.records.values() if record.subject not in faulty]

    def new(self, differences: list[Difference]) -> list[Difference]:
        known = {(one.subject, one.what, one.field) for _, one in self.faults}
        return [one for one in checks.unnamed(differences, self.plan) if (one.subject, one.what, one.field) not in known]

    def current_definitions(self, stage: Stage) -> dict[str, Json]:
        api = self.lab[min(stage.up)].kith if stage.under_kith else self.swarm.api
        return definitions(api, {host.address: host.name for host in self.lab})

    def _port(self, record: Record, where: str, address: str, port: Port) -> Difference | None:
        answer = self.clients.ask(address, port)
        text = f"{port.number}/{port.protocol} at {where} answers {answer}"
        return None if answer == record.name else Difference(record.subject, What.PORT, text)

    def _name(self, stage: Stage, asker: Container, name: str, peer: str) -> Difference | None:
        """Swarm's virtual IPs need IPVS, so there it is enough that a name resolves."""
        addresses = asker.resolve(name)
        answers = {asker.ask(address) if stage.under_kith else peer for address in addresses}
        text = f"from {asker.service} on {asker.host.name}, {name} is {addresses}, which answers {sorted(answers)}"
        return None if answers == {peer} else Difference(f"service {peer}", What.NAME, text)

    def _answers(self, stage: Stage, tasks: dict[str, list[Task]]) -> list[Difference]:
        questions = []
        for name, own in tasks.items():
            record, containers = self.records[name], [self.sight.containers[task.container] for task in own]
            questions += [functools.partial(self._port, record, host, self.lab[host].address, port)
                          for host, port in checks.open_ports(record, stage, own)]
            questions += [functools.partial(self._port, record, address, address, Port("tcp", 80, False))
                          for one in containers for address in one.lan_addresses()]
            questions += [functools.partial(self._name, stage, one, alias, peer) for one in containers[:1]
                          for alias, peer in self.swarm.peers().get(name, {}).items() if tasks.get(peer)]
        with ThreadPoolExecutor(8) as pool:
            return [one for one in pool.map(lambda question: question(), questions) if one]

    def look(self, stage: Stage, runs_before: int) -> list[Difference]:
        seen = self.sight.running() + self.sight.runs[runs_before:]
        tasks = {record.name: [task for task in seen if task.service == record.name] for record in self.sound()}
        found = self.new([one for name, own in tasks.items() for one in checks.compare_tasks(self.records[name], stage, own)])
        found += self.new([Difference(f"service {name}", What.DATA, f"its anonymous volume {file.parts[-3][:12]} is deleted", final=True)
                           for name, file in self.anonymous if stage.under_kith and not file.exists()])
        if any(one.what is not What.WAITS for one in found):
            return found
        found += self.new(self._answers(stage, {name: own for name, own in tasks.items() if not self.records[name].kind.ends}))
        return found + self.new(list(checks.compare_definitions(self.definitions, self.current_definitions(stage))))

    def compare(self, stage: Stage, runs_before: int) -> None:
        """Until nothing has differed for a while, or the same things have for too long."""
        last: set[tuple[str, What]] | None = None
        since = time.monotonic()
        while True:
            found = self.look(stage, runs_before)
            if (now := {(one.subject, one.what) for one in found}) != last:
                last, since = now, time.monotonic()
            # What is only read back needs no more time than the cluster's gossip.
            slow = any(one.what not in (What.DEFINITION, What.SUBNET) for one in found)
            if not found and time.monotonic() - since >= CALM_S:
                break
            overdue = time.monotonic() - since >= (PATIENCE_S if slow else 2 * CALM_S)
            for one in found:
                if (one.final or overdue) and self.new([one]):
                    self.faults.append((stage.name, one))
                    self.say(f"{one.subject}: {one.text}")
                    self.note_view(stage, one.subject)
            time.sleep(POLL_S)
        self.write_marks(stage.name)
        self.say(f"compared after {stage.name}")

    def note_view(self, stage: Stage, subject: str) -> None:
        """The cluster's own view of a service with a fault, for the logs."""
        if not stage.under_kith and subject.startswith("service "):
            self.transcript.append(self.manager.docker("service", "ps", "--no-trunc", subject.split()[1], check=False).stdout)
            self.transcript += [f"# {one.id} on {one.host.name}: {one.about['State']} {one.about['NetworkSettings']['Networks']}"
                                for one in self.sight.containers.values() if one.service == subject.split()[1] and not one.under_kith]
        elif subject.startswith("service "):
            host, name = self.lab[min(stage.up)], subject.split()[1]
            for words in (("service", "ps", name), ("explain", name), ("node", "ls", "--format", "json")):
                done = host.cli(*words, check=False, timeout=SETUP_S)
                self.transcript.append(f"# kith {' '.join(words)}\n{done.stdout}{done.stderr}")

    def write_marks(self, stage: str) -> None:
        """From now on, any other copy of a task's data is outdated."""
        before = [task for task in self.sight.running() if task.service in self.records]
        written = []
        for task in before:
            with contextlib.suppress(*GONE):
                for place in task.data:
                    self.sight.containers[task.container].write_mark(place, stage)
                written.append(task)
        for task in written:
            for place, mark in task.data.items():
                self.records[task.service].marks.setdefault(place, set()).discard(mark)
        for task in written:
            for place, mark in self.sight.containers[task.container].marks().items() if task.data else ():
                self.records[task.service].marks[place].add(mark)
        for record in self.records.values():
            record.hosts = [task.host for task in before if task.service == record.name]

    # Under Swarm

    def state(self) -> object:
        """All that a refusal must leave as it is."""
        kinds = ("services", "secrets", "configs", "nodes")
        return ([{one["ID"]: one["Spec"] for one in api.get(f"/{kind}")} for kind in kinds for api in (self.swarm.api, self.manager.kith)],
                sorted(one["Name"] for one in self.manager.kith.get("/networks", filters={"scope": ["swarm"]})),
                sorted(task.container for task in self.sight.running()), len(self.sight.runs))

    def fix(self, refusal: str) -> None:
        subject = checks.subject_of(refusal)
        kind, name = subject.split()
        commands = suggestions.commands(refusal)
        if checks.MUST_IMPORT.search(refusal):
            self.fault("the plan", subject, f"it is refused: {refusal}")
        if kind == "secret" and any("secret create" in one for one in commands):
            self.manager.kith.call("POST", "/secrets/create", next(one for one in self.world.secrets if one["Name"] == name))
        elif subject not in self.refused and (complete := [one for one in commands if not suggestions.PLACEHOLDER.search(one)]):
            status, output = suggestions.attempt(self.manager, complete[0].replace("docker ", "command docker ", 1))
            if status != 0:
                self.fault("the plan", subject, f"the suggested `{complete[0]}` exits with {status}: {output}")
        elif kind in ("service", "network", "secret", "config", "container"):
            self.swarm.remove(subject)
        else:
            raise Ended(f"the plan refuses what cannot be fixed: {refusal}")
        self.refused.append(subject)
        self.say(f"refused: {refusal}")

    def get_accepted(self) -> None:
        for _ in range(MOST_PLANS):
            before = self.state()
            status, output = self.command("--dry-run")
            if status != 0:
                status, output = self.command()
                if not checks.refusals(output):
                    raise Ended(f"the dry run fails, and the import exits with {status} without a refusal:\n{output}")
            if self.state() != before:
                raise Ended(f"the command says that nothing was changed, but\n{before}\nhas become\n{self.state()}")
            if status == 0:
                return
            refusals = list({checks.subject_of(one): one for one in checks.refusals(output)}.values())
            # A service is also refused for what it uses.
            for refusal in [one for one in refusals if not one.startswith("service ")] or refusals:
                self.fix(refusal)
            self.swarm.settle()
        raise Ended(f"the import is still refused after {MOST_PLANS} rounds of fixes")

    def record(self) -> None:
        """Swarm itself must pass the comparison."""
        if 2 * len(self.swarm.services) < len(self.world.services):
            raise Ended("the plan has refused more than half of the services")
        self.records = {name: self.swarm.record(service) for name, service in self.swarm.services.items()}
        for task in self.sight.running() + self.sight.runs:
            if record := self.records.get(task.service):
                for field, value in task.settings.items():
                    record.settings.setdefault(field, set()).add(value)
                if record.kind.ends and LOCAL in task.data:
                    record.marks.setdefault(LOCAL, set()).add(task.data[LOCAL])
        stage, faults = self.stage("Swarm's own past", under_kith=False), len(self.faults)
        self.definitions = self.current_definitions(stage)
        self.compare(stage, len(self.sight.runs))
        assert len(self.faults) == faults, "the test expects something that Swarm does not do"
        for task in self.sight.running():
            if volume := self.sight.containers[task.container].mounts.get(ANONYMOUS):
                self.anonymous.append((task.service, Path(volume["Source"], "mark")))
        for port in (port for record in self.records.values() for port in record.ports if port.protocol == "udp"):
            for host in self.lab:
                self.clients.keep_sending(host.address, port.number)

    # Under kith

    def take_over(self) -> None:
        runs = len(self.sight.runs)
        status, self.plan = self.command()
        if status != 0:
            self.fault("the import", "the import", f"the dry run passed, and it exits with {status}: {self.plan.partition('kith: ')[2]}")
            if not set(self.manager.services()) >= set(self.records):
                raise Ended("the import has not created all services")
        self.compare(dataclasses.replace(self.stage("the import"), keeps_hosts=True), runs)
        stays_down = Difference(f"container {PLAIN_CONTAINER}", What.NO_START, "")
        if self.world.plain_container and self.new([stays_down]):
            done = self.lab[self.world.plain_container[0]].docker("restart", PLAIN_CONTAINER, check=False, timeout=SETUP_S)
            if done.returncode:
                self.faults.append(("the import", stays_down._replace(text=f"it cannot start again: {done.stderr.strip()}")))

    def start_agent(self, host: Host) -> None:
        name = self.world.nodes[self.lab.names.index(host.name)].kith_name
        host.start_agent(timeout=SETUP_S, node={"name": name, "address": host.address})

    def wait_members(self) -> None:
        up = [host for host in self.lab if host.init]
        states = ["down"] * (len(self.lab.names) - len(up)) + ["ready"] * len(up)
        for host in up:
            wait_for(lambda: sorted(host.nodes().values()) == states, SETUP_S, f"{host.name} sees the hosts as {states}", every=0.5)

    def boot(self, host: Host) -> None:
        host.power_on(self.swarm.mount)
        self.sight.watch(host)
        self.start_agent(host)
        self.wait_members()

    def reboot(self) -> None:
        runs, host = len(self.sight.runs), self.lab[self.world.rebooted]
        host.power_off()
        self.boot(host)
        self.compare(self.stage(f"the reboot of {host.name}"), runs)

    def lose_host(self) -> None:
        runs, host = len(self.sight.runs), self.lab[self.world.lost]
        host.power_off()
        self.wait_members()
        self.compare(self.stage(f"the loss of {host.name}"), runs)
        runs = len(self.sight.runs)
        self.boot(host)
        self.compare(self.stage(f"the return of {host.name}"), runs)

    def schedule(self) -> None:
        runs, stage = len(self.sight.runs), self.stage("a scheduler's update")
        # Under Swarm too, an update stops at a pending replica.
        chosen = [one for one in self.sound() if one.name in self.world.updated
                  and (one.kind is not Kind.REPLICATED or one.wanted(stage.up) == one.replicas)]
        stage.replaced = {task.container for task in self.sight.running() if task.service in {one.name for one in chosen}}
        for record in chosen:
            update(self.manager.kith, f"/services/{record.name}", functools.partial(force, self.swarm.services[record.name]))
            if record.kind.ends:
                stage.runs[record.name] = 1 if record.kind is Kind.ONE_SHOT else record.wanted(stage.up)
        self.compare(stage, runs)

    # The way back

    def change_volume(self, name: str, source: str) -> None:
        """Waits until the service's only task has that volume."""
        def change(spec: Json) -> None:
            next(one for one in spec["TaskTemplate"]["ContainerSpec"]["Mounts"] if one["Target"] == LOCAL)["Source"] = source

        update(self.manager.kith, f"/services/{name}", change)
        wait_for(lambda: [self.sight.containers[task.container].mounts[LOCAL]["Name"] for task in self.sight.running()
                          if task.service == name] == [source], SETUP_S, f"{name} runs on {source}", every=POLL_S)

    def plan_way_back(self) -> None:
        """The owner adds a service and gives up a volume, reads the plan of `--undo`, and takes both changes back."""
        stage = "the plan of --undo"
        networks = [subject.split()[1] for subject in self.definitions if subject in ("network front", "network back")]
        if networks:
            self.manager.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "newcomer", "--replicas", "0",
                                     "--network", networks[0], IMAGE)
            if "newcomer" not in self.command("--undo", "--dry-run")[1]:
                self.fault(stage, f"network {networks[0]}", "the plan does not name a service that was created on it under kith")
            self.manager.kith.call("DELETE", "/services/newcomer")
        for record in self.sound():
            mounts = self.swarm.services[record.name].spec["TaskTemplate"]["ContainerSpec"].get("Mounts", [])
            volume = f"{record.name}-data"
            if record.kind is Kind.REPLICATED and record.replicas == 1 and {"Type": "volume", "Target": LOCAL, "Source": volume} in mounts:
                runs = len(self.sight.runs)
                self.change_volume(record.name, f"{record.name}-new")
                if record.subject not in map(checks.subject_of, checks.refusals(self.command("--undo", "--dry-run")[1])):
                    self.fault(stage, f"volume {volume}", "it was given up, and the plan would start the service on it")
                self.change_volume(record.name, volume)
                return self.compare(self.stage("a change of volumes"), runs)

    def is_held(self, name: str) -> bool:
        return "kith.import" in self.swarm.api.get(f"/services/{name}")["Spec"]["Labels"]

    def outdated_nodes(self, record: Record, tasks: list[Json]) -> int:
        """The nodes on which the task that Swarm has written last is from before the service's last update."""
        last = {one["NodeID"]: one["Spec"].get("ForceUpdate") for one in sorted(tasks, key=lambda one: one["UpdatedAt"].rstrip("Z"))}
        wanted = self.swarm.api.get(f"/services/{record.name}")["Spec"]["TaskTemplate"].get("ForceUpdate")
        return sum(last.get(self.swarm.ids[host], wanted) != wanted for host in record.allowed)

    def go_back(self, specs: dict[str, Json]) -> None:
        runs, stage = len(self.sight.runs), self.stage("--undo", under_kith=False)
        self.transcript += [f"# Swarm's task {one['ServiceID']}.{one.get('Slot')} of {one['CreatedAt']} on {one.get('NodeID')}: "
                            f"{one['DesiredState']}, {one['Status']['State']} at {one['Status']['Timestamp']}, "
                            f"{one['Spec']['ContainerSpec']['Env'][0]}, update {one['Spec'].get('ForceUpdate')}"
                            for one in self.swarm.api.get("/tasks")]
        # With or without an import, a manager that restarts gives a failed job new tasks. And Swarm takes the task that a node has
        # reported last for the newest, also one from before the last update. It replaces such a replica when a manager restarts, and
        # such a global task at the node's next update.
        reruns = []
        for name, record in self.records.items():
            tasks = self.swarm.api.get("/tasks", filters={"service": [name]})
            states = [one["Status"]["State"] for one in tasks]
            updated = len({one["Spec"].get("ForceUpdate") for one in tasks}) > 1
            if (record.kind is Kind.JOB and "failed" in states) or (record.kind is Kind.ONE_SHOT and updated and not self.is_held(name)):
                stage.runs[name] = states.count("pending")
            elif record.kind is Kind.GLOBAL_ONE_SHOT and not self.is_held(name) and (outdated := self.outdated_nodes(record, tasks)):
                stage.runs[name] = outdated
                reruns.append(record)
        status, output = self.command("--undo")
        for refusal in checks.refusals(output):
            self.say(f"refused: {refusal}")
            if "which has none and other volumes" not in refusal:
                suggestions.follow(self.manager, refusal, "kith ")
                continue
            # Swarm cannot be told which of two pending slots gets a host.
            subject = checks.subject_of(refusal)
            self.swarm.remove(subject)
            self.manager.kith.call("DELETE", f"/services/{subject.split()[1]}")
            del self.records[subject.split()[1]], self.definitions[subject], specs[subject]
        if checks.refusals(output):
            status, output = self.command("--undo")
        if status != 0:
            raise Ended(f"--undo exits with {status}: {output.partition('kith: ')[2]}")
        for record in reruns:
            if f"{record.subject}: Swarm runs it once more" not in output:
                self.fault("--undo", record.subject, "the plan does not say that Swarm runs it again")
        self.plan += output
        self.compare(stage, runs)
        self.faults += [("--undo", one) for one in checks.compare_definitions(specs, self.specs())]
        if left := self.manager.services():
            self.fault("--undo", "the import", f"kith still has the services {left}")

    def specs(self) -> dict[str, Json]:
        specs = {f"service {one['Spec']['Name']}": one["Spec"] for one in self.swarm.api.get("/services")}
        for spec in specs.values():
            if "Global" in spec["Mode"]:  # only this counter makes Swarm start a global task again that it does not restart
                spec["TaskTemplate"].pop("ForceUpdate", None)
        return specs

    def all_stages(self) -> None:
        self.swarm.create()
        self.say("Swarm runs the services")
        self.swarm.live(self.say)
        self.lab.each(self.start_agent)
        wait_for(lambda: all(len(host.workers()) == len(self.world.nodes) for host in self.lab), SETUP_S, "kith is ready", every=0.5)
        self.get_accepted()
        self.record()
        specs = self.specs()
        for step in (self.take_over, self.reboot, self.lose_host, self.schedule, self.swarm.wait_nodes, self.plan_way_back):
            step()
        self.go_back(specs)

    # The report

    def findings(self) -> Iterator[str]:
        specs = {f"service {one.name}": one.spec for one in self.world.services}
        for subject in dict.fromkeys(one.subject for _, one in self.faults):
            yield from (f"{subject}, after {stage}: {one.what.value}: {one.text}" for stage, one in self.faults if one.subject == subject)
            if subject in specs:
                yield f"    its spec: {json.dumps(specs[subject])}"

    def keep_logs(self, folder: Path) -> None:
        shutil.rmtree(folder, ignore_errors=True)
        self.lab.save_logs(folder)
        (folder / "swarm.txt").write_text(self.world.describe())
        (folder / "commands.txt").write_text("\n".join(self.transcript))
        if self.manager.init and self.manager.kith.answers():
            (folder / "status.txt").write_text(self.manager.cli("status", "--verbose", check=False, timeout=SETUP_S).stdout)


def run_seed(seed: int, logs: Path) -> bool:
    world, begun, broke = draw(seed), time.monotonic(), []
    print(f"seed {seed}", flush=True)
    with Lab(names=[one.name for one in world.nodes], patient=True, br_netfilter=True, lean=True) as lab:
        with contextlib.closing(Clients(lab)) as clients:
            run = Run(lab, world, clients)
            try:
                run.all_stages()
            except Ended as reason:
                broke = [str(reason)]
            except Exception:
                broke = [f"the run broke off\n{traceback.format_exc()}"]
            if lines := [*run.findings(), *broke]:
                run.keep_logs(folder := logs / f"seed-{seed}-import")
                lines.append(f"the logs are in {folder}")
    lines += [f"left behind: {one}" for one in lab.leaks()]
    print(f"{'FAILED' if lines else 'ok':7} seed {seed}: {len(run.records)} of {len(world.services)} services compared, "
          f"{len(run.refused)} refusals, {len(run.faults)} faults, {time.monotonic() - begun:.0f} s", *lines, sep="\n        ", flush=True)
    return not lines


def _quietly(seed: int, logs: Path) -> bool:
    """Prints all at once, so that seeds do not mix."""
    with contextlib.redirect_stdout(said := io.StringIO()):
        try:
            passed = run_seed(seed, logs)
        except Exception:
            passed = False
            print(f"FAILED  seed {seed}\n{traceback.format_exc()}")
        except BaseException:
            os._exit(1)  # its lab is gone, and the pool would give it the next seed
    print(said.getvalue(), flush=True)
    return passed


def run(seeds: Sequence[int], jobs: int, logs: Path) -> list[bool]:
    versions.default_engine()  # all downloads, before the first clock starts
    versions.default_client()
    bindfs()
    if len(seeds) == 1:
        return [run_seed(seeds[0], logs)]
    with ProcessPoolExecutor(jobs, multiprocessing.get_context("fork")) as pool:
        return list(pool.map(functools.partial(_quietly, logs=logs), seeds))
