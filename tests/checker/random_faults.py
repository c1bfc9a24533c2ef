"""A fault proxy (tests/e2e/fault_proxy.py) that picks its faults at random.

A request may fail although the server carried it out, get half of a body, get a shorter body with a
matching length, be delayed, or find its connection closed.
"""

import random

from fault_proxy import Fault, FaultProxy

REFUSALS = {500: "InternalError", 503: "SlowDown", 403: "AccessDenied"}


class RandomFaults(FaultProxy):
    """Injects a fault into `share` of the requests while `calm` is false."""

    def __init__(self, host, share, seed=0):
        self.share = share
        self.calm = True
        self.rng = random.Random(seed)
        self.counts = {}
        super().__init__(host)

    def choose(self, line, headers):
        if self.calm or self.rng.random() >= self.share:
            return Fault()
        what = self.rng.choice(["refuse", "refuse", "refuse afterwards", "hang up",
                                "hang up afterwards", "cut", "shorten", "wait"])
        self.counts[what] = self.counts.get(what, 0) + 1
        after = what.endswith("afterwards")
        if what.startswith("refuse"):
            status = self.rng.choice([500, 500, 503, 503, 403])
            return Fault(status=status, code=REFUSALS[status], after=after)
        if what == "wait":
            return Fault(delay_s=self.rng.choice([0.1, 0.5, 2]), after=True)
        return Fault(drop=what.startswith("hang up"), after=after, truncate=what == "cut",
                     shorten=what == "shorten")
