"""The stock client's calls, good and bad, to Swarm and to each of three kith nodes: exit status and words side by side.

    ./run bench parity [--record]

Prints what differs and why. With --record, Swarm's answers become what the everyday test compares kith's with.
"""

import json
import os
import sys

from sides import Kith, Lab, Swarm
import parity


def answers(kind, host=0):
    with Lab(3, **parity.VERSIONS) as lab:
        side = kind(lab)
        print(f"{kind.name}, calls to {lab.names[host]}: ", end="", flush=True)
        count = [0]

        def told(_call, _essence):
            count[0] += 1
            if count[0] % 25 == 0:
                print(count[0], end=" ", flush=True)

        out = parity.ask(side.client, lab, host=host, each=told)
        print(len(out), flush=True)
        return out


def show(found):
    """Prints differences; how many have no reason."""
    unexplained = 0
    for name, theirs, ours in found:
        why = parity.reason(name)
        unexplained += why is None
        print(f"\n{name.strip()}\n  why    {why or 'NOT EXPLAINED'}")
        for who, lines in (("swarm", theirs), ("kith", ours)):
            for line in lines[:6]:
                print(f"  {who:6} {line[:150]}")
            if len(lines) > 6:
                print(f"  {who:6} and {len(lines) - 6} lines more")
    return unexplained


def main(argv):
    swarm = answers(Swarm)
    if "--record" in argv:
        with open(parity.RECORD, "w") as file:
            json.dump(swarm, file, indent=1, sort_keys=True)
            file.write("\n")
        print(f"recorded in {os.path.relpath(parity.RECORD)}")
    bad, first = 0, None
    for host in range(3):
        found = parity.differences(swarm, answers(Kith, host))
        if first is None:
            first = found
            bad += show(found)
        elif found != first:
            print(f"node {host + 1} differs from node 1 in: " + ", ".join(sorted({name for name, *_ in found} ^ {name for name, *_ in first})))
            bad += show([one for one in found if one not in first])
    print(f"\n{len(swarm)} calls to Swarm and to each of three kith nodes: {len(swarm) - len(first)} with the same answer, "
          f"{len(first) - bad} explained, {bad} not")
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
