"""Finds the acknowledged writes that a `--life` run has lost, and has the history answer for each."""

import time

from random_runs.life_world import World
from random_runs.loss_checks import Loss, losses_are_told

TO_RECORD_S = 40


class LossWatch:
    def __init__(self, world: World) -> None:
        self.world = world
        self.losses: list[Loss] = []
        self.gone: set[str] = set()  # rows
        self.disowned: set[str] = set()

    def check(self) -> None:
        """After each step. It judges the earlier losses again, because an entry must not lose a fact later."""
        world, to_wall = self.world, time.time() - time.monotonic()
        # A new project may get the name of one that was removed or renamed.
        self.disowned |= {row for _, name, row in list(world.acknowledged) if name not in world.owned}
        settled = self.gone | self.disowned
        for project in world.here():
            folder = world.file(world.serving, f"{project.name}/data")
            missing = {row: at + to_wall for at, name, row in list(world.acknowledged)
                       if name == project.name and row not in settled and not (folder / row).exists()}
            if missing:
                self.gone |= set(missing)
                self.losses.append(Loss(project.name, min(missing.values()), max(missing.values()), time.time()))
                world.say(f"    {project.name} has lost {len(missing)} acknowledged writes")

        def are_told() -> bool:
            verdict = losses_are_told(self.losses, world.serving.kith.get("/kith/v1/history"))
            assert verdict.passed, [finding.text for finding in verdict.findings]
            return True

        if self.losses:
            world.until(are_told, "the history tells each loss", TO_RECORD_S)
