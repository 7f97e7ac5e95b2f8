"""The stock client's calls, with Swarm's own answers beside them (`./run bench parity --record`)."""

import json

import parity
from cases import case
from lab import wait_for


@case(hosts=3, seconds=300, **parity.VERSIONS)
def calls_are_answered_as_swarm_answers_them(lab):
    with open(parity.RECORD) as file:
        swarm = json.load(file)

    made = [0]
    assert {call.name for call in parity.CALLS} == set(swarm), "record Swarm's answers anew: ./run bench parity --record"

    def client(*argv, host, **how):
        """Each call at another node than the last, once that one knows what the last one did."""
        made[0] += 1
        wait_for(lambda: len({each.kith.get("/kith/v1/status")["docs_root"] for each in lab}) == 1, 10, "one view on all nodes")
        if {"ls", "ps", "services", "logs"} & set(argv[:2]):  # records of tasks are no documents
            wait_for(lambda: len({frozenset((task["ID"], task["Status"]["State"]) for task in each.tasks()) for each in lab}) == 1, 10,
                     "the same tasks on all nodes")
        return lab[made[0] % 3 if host is None else host].kith_docker(*argv, **how)

    found = parity.differences(swarm, parity.ask(client, lab, host=None))
    unexplained = [one for one in found if parity.reason(one[0]) is None]
    assert not unexplained, "\n".join(f"{name}\n  swarm: {theirs}\n  kith:  {ours}" for name, theirs, ours in unexplained)
    assert not parity.stale(found), f"explained, but there is no difference: {parity.stale(found)}"
