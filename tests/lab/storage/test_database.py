"""A database with a bind mount: however often its host dies, it is back with all its data, and never there twice.

It numbers its records, writes who it is beside each, and goes on from the last one that it finds. All hosts of the lab have the folder, so
whoever starts a copy where none may be is seen.
"""

from cases import case, create, down, wait_known
from lab import wait_for
from majority import BACK_WITHIN, Log

DATABASE = ("trap 'exit 0' TERM; n=$(tail -n 1 /shared/log | cut -d ' ' -f 3); "
            "while :; do n=$((n+1)); echo $(hostname) $ON $n >> /shared/log; sleep 0.05; done")


class Database(Log):
    def __init__(self, lab, host, *options):
        super().__init__(lab)
        create(host, "db", 1, "sh", "-c", DATABASE,
               options=("--env", "ON={{.Node.Hostname}}", "--mount", f"type=bind,source={self.folder},target=/shared", *options))
        wait_for(self.last_number, 45, "db writes")

    def last_number(self):
        lines = self.lines()
        return int(lines[-1][2]) if lines else 0

    def check(self):
        """No record is lost, and each copy wrote its last before the next one wrote its first."""
        numbers = [int(line[2]) for line in self.lines()]
        assert numbers == list(range(1, len(numbers) + 1)), [pair for pair in zip(numbers, numbers[1:]) if pair[1] != pair[0] + 1][:5]
        return super().check()


def copies(lab):
    """A container writes before its engine lists it as running."""
    wait_for(lambda: lab.running("db"), 10, "an engine lists db")
    return lab.running("db")


def waits_for(host, service):
    return host.kith_docker("service", "ps", "--no-trunc", "--format", "{{.CurrentState}}: {{.Error}}", service)


@case(hosts=3, seconds=120, disk_mb=500)
def it_waits_for_its_host_and_is_back_with_its_data(lab, long):
    db = Database(lab, lab["h1"])
    home = db.last()[1]
    rest = lab.others(home)
    create(rest[0], "web", 3, options=("--constraint", f"node.hostname!={rest[1].name}"))  # a copy of it at least runs beside db
    wait_for(lambda: lab.running("web") == 3, 20, "web runs")
    wait_known(lab, "db")
    for death in range(20 if long else 2):
        lab[home].power_off()
        wait_for(lambda: all(down(host, home) for host in rest), 20, "the others know")
        wait_for(lambda: rest[0].engine.running("web") == 3, 20, "what may run elsewhere does")
        written = db.last_number()
        for host in rest:
            wait_for(lambda: f"waits for its home {home}" in waits_for(host, "db"), 5, f"{host.name}: docker service ps says what it waits for")
        lab[home].power_on()
        assert db.last_number() == written, "somebody wrote while its host was away"
        lab[home].start_agent()
        wait_for(lambda: db.last_number() > written, 30, f"db is back after death {death + 1}")
        assert db.last()[1] == home
        assert not any(host.engine.containers("db", running=False) for host in rest), "a copy was made elsewhere"
        wait_for(lambda: all(len(host.workers()) == 3 for host in lab), 40, "all are ready")
        db.check()
    assert copies(lab) == 1


@case(hosts=3, long=True, seconds=120)
def on_storage_that_all_hosts_share_it_goes_on_elsewhere(lab):
    db = Database(lab, lab["h1"], "--label", "io.kith.failover=majority", "--stop-grace-period", "3s")
    for death in range(20):
        container, home = db.last()
        lab[home].power_off()
        wait_for(lambda: db.last()[0] != container, BACK_WITHIN, f"db runs again after death {death + 1}")
        assert db.last()[1] != home
        lab[home].power_on()
        lab[home].start_agent()
        wait_for(lambda: all(len(host.workers()) == 3 for host in lab), 60, "all are ready")
        db.check()
    assert copies(lab) == 1
