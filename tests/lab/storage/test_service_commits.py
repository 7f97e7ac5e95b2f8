"""A stack with a standby loses no commit, also to clients on its overlay network."""

import contextlib
import json
import time

import owner
import tellers
from cases import case
from commit_rig import LAB, NEEDS, Load, Rig, lose_nothing, outer_pid
from held_connections import tcp_dropped
from lan import own_address
from polling import wait_for
from tellers import PORTS, Teller

STACK, NETWORK = "postgres", "postgres_default"


class Stack(Rig):
    def start_projects(self):
        self.primary.add_image("postgres")
        services = tellers.services(STACK)
        services["init"] = {"image": self.lab.image, "command": ["true"], "restart": "no", "volumes": ["files:/data"]}
        services["app"]["depends_on"] = {"init": {"condition": "service_completed_successfully"}}
        self.write(f"{STACK}/compose.yaml", json.dumps({"services": services, "volumes": {"files": {}, "rows": {}},
                                                        "networks": {"default": {"driver": "overlay", "attachable": True}}}))
        self.run(self.primary, f"cd {STACK}; kith protect --yes")
        self.wait_protected(self.primary)

    def wait_protected(self, host, *_, timeout=120):
        owner.wait_protected(host, STACK, timeout)

    def name_in_history(self, store):
        return f"{store}_db"

    def over_the_overlay(self):
        """From a container on the standby, at the application's virtual IP."""
        host = self.standby
        host.docker("rm", "-f", "visitor", check=False)
        host.docker("run", "-d", "--name=visitor", f"--network={NETWORK}", self.lab.image)
        pid = outer_pid(host, host.engine.get("/containers/visitor/json")["State"]["Pid"])
        teller = Teller(pid, own_address(host, f"{STACK}_app", NETWORK), PORTS[STACK])
        wait_for(teller.serves, 60, "the application answers on the overlay", every=0.3)
        return teller

    def load(self, rest=0.05):
        return Load({STACK: [self.teller(STACK), self.over_the_overlay()]}, rest)


@case(agents=False, needs=NEEDS, seconds=1200, br_netfilter=True, clear_text=True, **LAB)
def replies_on_the_overlays_fast_path_wait_and_those_to_the_stacks_own_virtual_ip_do_not(lab):
    stack = Stack(lab, [STACK])
    stack.sync_disks()
    app, = stack.primary.engine.containers(f"{STACK}_app")
    assert own_address(stack.primary, f"{STACK}_db", NETWORK) in stack.primary.docker_exec(app["Id"], "nslookup", "-type=a", "db.")
    visitor = stack.over_the_overlay()

    def on_the_fast_path():
        with visitor.connect(2) as peer, peer.makefile() as answers:
            peer.sendall(b"read\n")
            answers.readline()
            with tcp_dropped(lab), contextlib.suppress(TimeoutError):
                peer.sendall(b"uploads\n")  # it needs no database, whose packets are dropped now
                return answers.readline() == "ok\n"

    stack.wait_synchronous()
    wait_for(on_the_fast_path, 30, "a request is answered past the hosts' firewalls")
    stack.require_covered(STACK)
    stack.require_covered(STACK, visitor)
    stack.require_free_inside(STACK)

    since = time.time()
    stack.primary.kith_docker("service", "update", "--force", "--detach", f"{STACK}_app")
    wait_for(lambda: {one["Id"] for one in stack.primary.engine.containers(f"{STACK}_app")} - {app["Id"]}, 60, "a new task runs")
    wait_for(visitor.serves, 60, "the new task answers", every=0.3)
    stack.wait_synchronous(since=since)
    stack.require_covered(STACK, visitor)
    lose_nothing(stack)
