"""`./run chaos --in-place --options`: protected implies that it starts. tests/lab/README.md describes it."""

import contextlib
import dataclasses
import io
import multiprocessing
import os
import random
import re
import shutil
import time
import traceback
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from functools import partial
from json import dumps
from pathlib import Path
from typing import Any, NamedTuple

import unlike
import versions
from docker_http import ApiError
from homelab import UNIT, Homelab, inspect_all, running
from host import CommandFailed, Host
from lab import Lab, image_tar
from polling import wait_for
from random_runs.option_projects import Project, deal
from random_runs.option_settings import Settings, Translation, containers_of, differences, own_project, settings_of, subnets_of
from random_runs.option_table import COMMAND, DATA, IMAGE, MOUNTED_IMAGE, TOOL_IMAGE, Json, Scene, options
from runner import MOST_HOSTS
from unlike import Traits

PATIENCE_S = int(os.environ.get("KITH_OPTIONS_PATIENCE", 60))  # a wait ends once nothing has changed for so long
PROTECTED_SHARE = 0.75
SHOWN_S = 15  # for what must be there already


class Wish(NamedTuple):
    """What the command line asks for."""

    names: Sequence[str] = ()  # of the options that may be drawn. Empty: all.
    one_each: bool = False
    equal_hosts: bool = False


def _equip(run: "Run", restart: bool = False, **traits: Any) -> None:
    run.standby.traits = dataclasses.replace(run.standby.traits, **traits)
    unlike.furnish(run.standby)
    if restart:
        run.standby.restart_docker()


def _plug_in(run: "Run") -> None:
    there = run.standby.traits
    missing = [unlike.Device(one.path, one.group + 1) for one in run.primary.traits.devices if there.group_of(one.path) is None]
    _equip(run, devices=(*there.devices, *missing))


def _upgrade(run: "Run") -> None:
    run.standby.daemon = dataclasses.replace(run.primary.daemon, containerd_store=run.standby.daemon.containerd_store)
    _equip(run, restart=True)


# What an owner does on the standby if a reason's fix has these words.
REPAIRS: dict[str, tuple[str, Callable[["Run"], None]]] = {
    "devices": (r"plug|attach|connect", _plug_in),
    "plugin": (r"install", lambda run: _equip(run, log_plugin=True)),
    "runtime": (r"add|install", lambda run: _equip(run, True, runtimes=(*run.standby.traits.runtimes, unlike.OTHER_RUNTIME))),
    "image": (r"pull|load", lambda run: run.standby.import_image(image_tar(), MOUNTED_IMAGE)),
    "rename": (r"rename", lambda run: run.standby.docker("rename", unlike.OWN_CONTAINER, "renamed")),
    "upgrade": (r"upgrade|update", _upgrade),
}
EDIT = r"remove|another|without|instead|change|publish|bind|drop"  # with these, the owner takes the option out of the project


def hosts_of(seed: int, wish: Wish) -> list[Traits]:
    return [] if wish.equal_hosts else unlike.pair(seed)


def draw(seed: int, wish: Wish, traits: Sequence[Traits], **place: str) -> list[Project]:
    primary, standby = traits or (Traits(), Traits())
    first, second = (int((versions.engine(one.engine) if one.engine else versions.default_engine()).version.partition(".")[0])
                     for one in (primary, standby))
    scene = Scene(primary, standby, (first, second), 1 if primary.one_core else len(os.sched_getaffinity(0)), **place)
    return deal(seed, [one for one in options(scene) if not wish.names or one.name in wish.names], wish.one_each)


def option_names() -> list[str]:
    full = Traits(runtimes=(unlike.OTHER_RUNTIME,), log_plugin=True, vpn=True, own_project=True,
                  devices=tuple(map(unlike.Device, (unlike.STICK, unlike.RENDERER, unlike.DISK))))
    return [one.name for one in options(Scene(full, full, (99, 99), 2))]


def describe(seed: int, wish: Wish) -> str:
    traits = hosts_of(seed, wish)
    return "\n".join((f"seed {seed}", unlike.describe(traits), *map(str, draw(seed, wish, traits))))


def existing(host: Host) -> set[str]:
    return {name[1:] for one in host.engine.get("/containers/json", all="1") for name in one["Names"]}


class Run(Homelab):
    """A finding ends nothing: the run goes on with the other projects, and with the other stages."""

    def __init__(self, lab: Lab, seed: int, wish: Wish) -> None:
        super().__init__(lab)
        self.dice, self.began = random.Random(f"owner {seed}"), time.monotonic()
        self.owned = draw(seed, wish, lab.traits, lan=lab.subnet, cgroup=lab.cgroups.docker_parent(self.primary.name))
        self.wish = wish
        self.findings: dict[str, list[str]] = {}  # by project
        self.at_home: dict[str, dict[str, Settings]] = {}  # by project
        self.taken, self.own = subnets_of(self.standby), own_project(self.standby)
        self.plan = ""

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:6.0f} s  {text}", flush=True)

    def find(self, subject: object, text: str) -> None:
        self.findings.setdefault(str(subject), []).append(" ".join(text.split()))

    def give_up(self, project: Project, text: str) -> None:
        self.find(project, text)
        self.owned.remove(project)

    def attempt(self, host: Host, command: str) -> tuple[bool, str]:
        try:
            return True, self.run(host, command)
        except CommandFailed as failure:
            return False, str(failure.out)

    def settle(self, missing: Callable[[], set[str]], patience: float = PATIENCE_S) -> set[str]:
        """Waits until nothing is missing, or no more has come for a while. Returns what is still missing."""
        left = wait_for(lambda: [missing()], PATIENCE_S, "the host answers", every=0.5)[0]
        with contextlib.suppress(AssertionError):
            while left:
                left = wait_for(lambda: [now] if len(now := missing()) < len(left) else None, patience, every=0.5)[0]
        return set(left)

    # At home

    def start(self, project: Project) -> None:
        folder = f"{self.folder}/{project.name}"
        self.file(self.primary, project.name).mkdir(parents=True, exist_ok=True)
        for name, text in project.files(folder).items():
            self.write(f"{project.name}/{name}", text)
        if project.has("mount-subpath"):  # Docker wants that folder to exist
            self.compose(project.name, "create")
            self.primary.path(f"{self.primary.docker_root}/volumes/{project.name}_parts/_data/part").mkdir()
        self.run(self.primary, f"cd {project.name}; {project.up(folder)}")

    def record(self, projects: list[Project]) -> None:
        """Writes a mark into each mount, notes the settings, and stops what is to be stopped."""
        everything = inspect_all(self.primary)
        for project in projects:
            for name, one in containers_of(project, everything).items():
                assert one["State"]["Running"], f"{name} of {project} does not run under plain Docker: {one['State']}"
                for mount in one["Mounts"]:
                    if mount["RW"] and mount["Destination"].startswith(f"{DATA}/"):
                        self.primary.path(f"/proc/{one['State']['Pid']}/root{mount['Destination']}/mark").write_text(name)
            self.at_home[project.name] = settings_of(self.primary, project, everything)
            if project.has("stopped"):
                self.primary.docker("stop", project.container)

    def start_all(self) -> None:
        def start(project: Project) -> None:
            try:
                self.start(project)
            except CommandFailed as failure:
                self.give_up(project, f"the test is wrong, because plain Docker refuses this project: {failure.out}")
                self.attempt(self.primary, f"cd {project.name}; {project.down()}")

        program = f"CMD {dumps(COMMAND)}"
        images = {IMAGE: (program, "ENV FROM_IMAGE=1", "LABEL org.example.image=1"), unlike.OWN_IMAGE: (program,),
                  TOOL_IMAGE: ('ENTRYPOINT ["/lab/exit", "3"]', f"VOLUME {DATA}/of-image", "EXPOSE 7"), MOUNTED_IMAGE: (program,)}
        for tag, changes in images.items():
            self.primary.import_image(image_tar(), tag, changes)
        self.primary.docker("network", "create", "shared")
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(start, list(self.owned)))
        self.record(self.owned)
        self.say(f"{len(self.owned)} projects run, with {sum(len(one.options) for one in self.owned)} options")

    # kith's verdict

    def verdicts(self, host: Host) -> dict[str, str]:
        """By project: "" if it is protected, and otherwise kith's words."""
        listed = self.projects(host)

        def verdict(one: Json | None) -> str:
            if not one:
                return "kith does not list it"
            protected = one["protection"] in ("protected", "stopped") and one["fate"] == "protected" and not one["behind"]
            return "" if protected else one["behind"] or ". ".join(text["text"] for text in one["objections"]) or one["summary"]

        return {project.name: verdict(listed.get(project.listed_as)) for project in self.owned}

    def protect_all(self) -> dict[str, str]:
        """The reasons for those that are not protected."""
        def undecided() -> set[str]:
            behind = {name for name, one in self.projects(self.primary).items() if one["behind"]}
            verdicts = self.verdicts(self.primary)
            return {one.name for one in self.owned if verdicts[one.name] and one.listed_as not in behind}

        worked, said = self.attempt(self.primary, f"kith protect --all --yes --stay --address {self.floating}")
        self.plan += said
        if not worked:
            self.find("kith protect", f"it fails: {said[-600:]}")
            assert self.primary.kith.get("/kith/v1/hosts"), "nothing is protected"
        self.settle(undecided)
        return {name: reason for name, reason in self.verdicts(self.primary).items() if reason}

    def standby_refuses(self, flags: tuple[str, ...]) -> bool:
        if flags[0].startswith("--subnet"):
            done = self.standby.docker("network", "create", *flags, "proof", check=False)
            self.standby.docker("network", "rm", "proof", check=False)
        else:
            done = self.standby.docker("run", "--rm", "--pull=never", *flags, self.lab.image, "true", check=False, timeout=PATIENCE_S * 3)
        return bool(done.returncode)

    def fix_for(self, project: Project, reason: str) -> str:
        """Checks a reason. Returns a key of REPAIRS or "edit", or "" if there is nothing to follow."""
        option = project.obstacle
        if not option or not option.obstacle:
            self.give_up(project, f"the standby can run it, but kith says: {reason}")
            return ""
        subject, proof, repair = dataclasses.astuple(option.obstacle)
        if not re.search(subject, reason):
            self.find(project, f"{option.name}: the reason does not name {subject}: {reason}")
        if proof and not self.standby_refuses(proof):
            self.find(project, f"{option.name}: the standby's Docker accepts {' '.join(proof)}, but kith says: {reason}")
        advice = reason.rpartition(". ")[2] if re.search(r"\. [^.]*$", reason) else reason
        words = ({} if repair == "rename" else {"edit": EDIT}) | ({repair: REPAIRS[repair][0]} if repair else {})
        fixes = [fix for text in (advice, reason) for fix, pattern in words.items() if re.search(rf"(?i)\b({pattern})\b", text)]
        if not fixes:
            self.find(project, f"{option.name}: the reason has no fix: {reason}")
        return self.dice.choice(fixes or ["edit"])

    def follow_fixes(self, reasons: dict[str, str]) -> None:
        fixes = [(project, self.fix_for(project, reasons[project.name])) for project in list(self.owned) if project.name in reasons]
        for project, fix in fixes:
            self.say(f"{project.name} stays behind: {reasons[project.name]}" + f". The owner's fix: {fix}" * bool(fix))
            if fix == "edit":
                self.run(self.primary, f"cd {project.name}; {project.down()}")
                project.options = [one for one in project.options if not one.obstacle]
                self.start(project)
                self.record([project])
        then = {"image" for project, fix in fixes if fix == "upgrade" and "pull or load" in reasons[project.name]}
        if repairs := sorted({fix for _, fix in fixes} & REPAIRS.keys() | then):
            self.check_own_project("before the failover")
            for repair in repairs:
                REPAIRS[repair][1](self)
            wait_for(lambda: own_project(self.standby).get("whether it runs", True), PATIENCE_S, "the standby's own project runs")
            self.own = own_project(self.standby)  # a restart of Docker restarts it
            wait_for(lambda: "does not answer" not in self.attempt(self.primary, "kith status")[1], PATIENCE_S,
                     "kith has noticed that the standby's Docker is back", every=1)
        if any(fix for _, fix in fixes):
            still = self.protect_all()
            for project in [one for one in self.owned if one.name in still]:
                self.give_up(project, f"it is not protected after the owner has followed the fixes: {still[project.name]}")

    def check_plan(self) -> None:
        for project in self.owned:
            if project.has("own-address-in-environment") or project.has("own-address-in-extra_hosts"):
                if not self.plan_names(project.container, self.floating):
                    self.find(project, f"the plan does not name {project.container}, which has its host's address, with {self.floating}")

    def plan_names(self, *words: str) -> bool:
        return any(all(word in line for word in words) for line in self.plan.splitlines())

    # After a change of host

    def check_own_project(self, when: str) -> None:
        now = own_project(self.standby)
        for text in differences(self.own, now):
            self.find("the standby's own project", f"{when}, {text}")
        self.own = now

    def compare(self, host: Host, where: str, expected: Callable[[Project, Settings, Settings], Settings]) -> None:
        """Each project runs on this host, as it did at home."""
        def containers(project: Project) -> set[str]:
            return {thing.split()[1] for thing in self.at_home[project.name] if thing.startswith("container ")}

        stopped = {project.container for project in self.owned if project.has("stopped")}
        wanted = {name for project in self.owned for name in containers(project)} - stopped
        self.settle(lambda: (wanted - running(host)) | (stopped - existing(host)))
        self.say(f"{len(wanted & running(host))} of {len(wanted)} containers run {where}")
        for project in (one for one in self.owned if one.container in stopped):
            if project.container in running(host):
                self.find(project, f"{where}, it runs although its owner has stopped it")
            with contextlib.suppress(AssertionError):  # the gate may not be open yet. Otherwise it is reported below.
                wait_for(lambda: host.docker("start", project.container), SHOWN_S, every=1)
        everything, verdicts = inspect_all(host), self.verdicts(host)
        for project in list(self.owned):
            there = containers_of(project, everything)
            if down := sorted(name for name in containers(project) if name not in there or not there[name]["State"]["Pid"]):
                state = there.get(down[0], {}).get("State")
                seen = f"is {state['Status']} with exit code {state['ExitCode']}: {state['Error']}" if state else "does not exist"
                said = verdicts[project.name] or "protected"
                self.give_up(project, f"it was protected, but {where}, {down[0]} {seen}. kith says: {said}")
                continue
            try:
                home, found = self.at_home[project.name], settings_of(host, project, everything)
            except (OSError, ApiError) as error:
                self.give_up(project, f"it was protected, but {where}, a container has ended or cannot be read: {error}")
                continue
            for thing in sorted({*home, *found}):
                texts = (differences(expected(project, home[thing], found[thing]), found[thing]) if thing in home and thing in found
                         else ["it is missing" if thing in home else "it is new"])
                for text in texts:
                    self.find(project, f"{where}, {thing}: {text}")
            self.visit(host, project, where)
        for name in stopped & running(host):
            host.docker("stop", name)
        self.check_own_project(f"with the projects {where}")

    def visit(self, host: Host, project: Project, where: str) -> None:
        for option in project.options:
            warned = option.name == "port-of-the-lan-address" and self.plan_names(self.primary.address, project.listed_as, "not answer")
            if option.answers:
                address, port = option.answers[0] or (host.address if warned else self.floating), option.answers[1]
                try:
                    wait_for(lambda: "root" in self.get(port, "/passwd", address=address), SHOWN_S, f"{address}:{port} answers", every=0.5)
                except AssertionError as silence:
                    self.find(project, f"{option.name}: {where}, {silence}")

    def wait_copied(self, host: Host, patience: float = PATIENCE_S) -> None:
        """Until the other host has what the owner has done."""
        done = time.monotonic() + 4  # a stop counts after 3 s

        def late() -> set[str]:
            age, listed, verdicts = time.monotonic() - done, self.projects(host), self.verdicts(host)
            return {one.name for one in self.owned if verdicts[one.name] or listed[one.listed_as]["lag_ms"] / 1000 > age}

        missing, verdicts = self.settle(late, patience), self.verdicts(host)
        for project in [one for one in self.owned if one.name in missing]:
            self.give_up(project, f"on {host.name} it is not protected: {verdicts[project.name] or 'its lag grows'}")

    def fail_over(self) -> None:
        self.wait_copied(self.primary)
        self.check_own_project("before the failover")
        self.say("the primary loses its power")
        self.cut_power(self.primary)
        wait_for(lambda: self.standby.kith.get("/kith/v1/hosts")[0]["primary"] == self.standby.name, 3 * PATIENCE_S,
                 "the standby takes over", every=0.5)
        self.compare(self.standby, "on the standby", Translation(self.primary, self.standby, self.floating, self.taken).expected)

    def go_home(self) -> None:
        """Home reuses its old containers, which would show nothing. So most of them are removed first, with their networks."""
        self.boot(self.primary)
        pruned = [project for project in self.owned if self.dice.random() < 0.75]
        for thing in sorted({thing for project in pruned for thing in self.at_home[project.name]} - {"network shared"}):
            kind, name = thing.split()
            if kind != "volume":
                self.primary.engine.raw("DELETE", f"/{kind}s/{name}" + "?force=1" * (kind == "container"), timeout=PATIENCE_S)
        self.say(f"home is back, and has lost the containers of {', '.join(one.name for one in pruned) or 'no project'}")
        self.wait_copied(self.standby)
        worked, said = self.attempt(self.standby, f"kith move --all {self.primary.name}")
        if not worked:
            self.find("kith move", f"it fails: {said[-600:]}")
        if self.primary.kith.get("/kith/v1/hosts")[0]["primary"] == self.primary.name:
            self.compare(self.primary, "at home again", lambda project, home, found: home)

    def stages(self) -> None:
        self.start_all()
        count, reasons = len(self.owned), self.protect_all()
        self.say(f"{count - len(reasons)} of {count} projects are protected")
        if not self.wish.one_each and count - len(reasons) < PROTECTED_SHARE * count:
            self.find("kith protect", f"only {count - len(reasons)} of {count} projects are protected")
        # A busy machine must not cause a failover of its own.
        self.primary.kith_docker("service", "update", "--label-add", "io.kith.lease=10s", f"{UNIT}_containers", timeout=3 * PATIENCE_S)
        self.check_plan()
        self.follow_fixes(reasons)
        self.fail_over()
        self.go_home()


def findings_of(lab: Lab, seed: int, wish: Wish = Wish(), logs: Path | None = None) -> list[str]:
    """All that was wrong, as lines. The lab has three hosts, which are `patient` and have no agents yet."""
    run = Run(lab, seed, wish)
    try:
        run.stages()
    except Exception:
        run.find("the run", "it broke off")
        run.findings["the run"] += traceback.format_exc().splitlines()
    if run.findings and logs:
        shutil.rmtree(logs, ignore_errors=True)
        lab.save_logs(logs)
        (logs / "commands.txt").write_text("\n".join(run.transcript))
        run.say(f"the logs are in {logs}")
    return [line for subject, texts in sorted(run.findings.items()) for line in (subject, *(f"    {text}" for text in texts))]


def run_seed(seed: int, wish: Wish, logs: Path) -> bool:
    traits = hosts_of(seed, wish)
    print(f"seed {seed}\n{unlike.describe(traits)}", flush=True)
    with Lab(3, patient=True, traits=traits) as lab:
        lines = findings_of(lab, seed, wish, logs / f"seed-{seed}-options")
    lines += [f"left behind: {one}" for one in lab.leaks()]
    print(f"{'FAILED' if lines else 'ok':7} seed {seed}", *lines, sep="\n        ", flush=True)
    return not lines


def _quietly(seed: int, wish: Wish, logs: Path) -> bool:
    """Prints all at once, so that seeds do not mix."""
    with contextlib.redirect_stdout(io.StringIO()) as said:
        try:
            passed = run_seed(seed, wish, logs)
        except Exception:
            passed = False
            print(f"FAILED  seed {seed}\n{traceback.format_exc()}")
    print(said.getvalue(), flush=True)
    return passed


def run(seeds: Sequence[int], wish: Wish, logs: Path) -> list[bool]:
    versions.compose()
    for seed in seeds:
        unlike.prepare(hosts_of(seed, wish))
    if len(seeds) == 1:
        return [run_seed(seeds[0], wish, logs)]
    with ProcessPoolExecutor(min(len(os.sched_getaffinity(0)) + 1, MOST_HOSTS // 3), multiprocessing.get_context("fork")) as pool:
        return list(pool.map(partial(_quietly, wish=wish, logs=logs), seeds))
