"""One seed of `./run chaos --in-place --options`."""

import unlike
import versions
from cases import case
from random_runs import option_run

SEED = 2  # its standby has fewer cores, another image store, card, log driver and pool, and a project of its own


@case(agents=False, patient=True, traits=lambda: unlike.pair(SEED), needs=(versions.compose,), seconds=900)
def what_is_protected_runs_on_an_unlike_standby_and_at_home_again(lab):
    findings = option_run.findings_of(lab, SEED)
    assert not findings, "\n".join(findings)
