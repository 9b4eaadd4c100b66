"""A slow CPU: work takes virtual time, and the process runs only for a share of each period."""

import dataclasses
import random

# The average CPU time of one iteration of a node's event loop.
ITERATION_US = 1_000


@dataclasses.dataclass(frozen=True)
class SlowCpu:
    """A short period makes all work evenly slow. A long one stops the process for long, as a container's quota does."""

    rng: random.Random
    share: float
    period_us: int
    # Shifts the periods, so that the nodes do not all run at the same time.
    offset_us: int

    @property
    def iteration_us(self) -> int:
        """How long an iteration typically takes if it just misses its process's turn."""
        return round(ITERATION_US / self.share) + self.period_us

    def delay_us(self, now_us: int) -> int:
        """Returns how long an iteration takes that could begin at `now_us`."""
        quota_us = round(self.share * self.period_us)
        elapsed_us = (now_us + self.offset_us) % self.period_us
        work_us = self.rng.randint(1, 2 * ITERATION_US)
        periods, rest_us = divmod(min(elapsed_us, quota_us) + work_us, quota_us)
        return periods * self.period_us + rest_us - elapsed_us


def random_cpu(rng: random.Random, share: float) -> SlowCpu:
    period_us = rng.choice((10_000, 100_000, 1_000_000))
    return SlowCpu(rng, share, period_us, offset_us=rng.randrange(period_us))
