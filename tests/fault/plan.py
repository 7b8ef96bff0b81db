# SPDX-License-Identifier: MIT
"""What each contender runs and which fault comes when, from the seed alone. The same seed gives the same plan; what is
in the middle of what when a fault comes differs from run to run, as the machine does."""
import random
from typing import NamedTuple, Optional

CONTENDERS = 16
HOSTS = 4  # each with its own way to the server

SLOT_COUNT = 2
# The first is crowded, so that there is a queue to be kept in order.
NAMES = {"hot": ["exclusive"], "mix": ["exclusive", "shared", "shared", "slots"], "pool": ["exclusive", "slots", "slots"],
         "own": ["exclusive"], "read": ["exclusive", "shared", "shared", "shared"]}
WEIGHTS = [5, 4, 2, 2, 2]
MODES = frozenset(mode for modes in NAMES.values() for mode in modes)

# For --one-of, the number of items of each name. A waiter is in the queues of QUEUED_ITEMS items at most, and polls the others.
POOLS = {"hot": 6, "own": 2}
QUEUED_ITEMS = 4
ITEMS = [f"{name}:{item}" for name, count in POOLS.items() for item in range(count)]
SUPERSEDED = 43  # given as --skip-exit-code

SHELLS = ("bash", "dash", "zsh", "ksh93", "mksh", "fish")
FORMS = ("foreground", "pipeline", "subshell", "background", "timeout")


class Script(NamedTuple):
    """How a shell runs the command: see scripts.py."""
    shell: str
    form: str
    trap: bool


class Step(NamedTuple):
    """One `klock run`, or one script."""
    name: str
    mode: str
    ttl_ms: int
    hold_ms: int
    kind: str  # of the command, see job.c
    tree: bool
    wait: Optional[float]  # seconds; None: for ever
    limit: Optional[str]   # of prlimit(1), for klock
    pause_ms: int          # before it
    script: Optional[Script] = None
    if_unavailable: Optional[str] = None
    items: int = 0                # for --one-of
    newest: Optional[str] = None  # "latest" or "replace"
    parallel: int = 0             # -P: it is a call of `klock each`
    retries: int = 0

    @property
    def kill_after_ms(self):
        """klock's own default, where the store has leases."""
        return min(5000, self.ttl_ms // 3)

    def words(self, has_leases):
        options = {"exclusive": [], "shared": ["--shared"], "slots": ["--slots", str(SLOT_COUNT)]}[self.mode]
        wait = [] if self.wait is None else ["--wait", str(self.wait)]
        # Without a lease the default is longer than any command here lives, and a SIGKILL that never came would not show.
        grace = [] if has_leases or self.script else ["--kill-after", f"{self.kill_after_ms}ms"]
        tree = ["--tree"] if self.tree else []
        away = ["--if-unavailable", self.if_unavailable] if self.if_unavailable else []
        options += ["--one-of", f"0-{self.items - 1}"] if self.items else []
        options += ["--retries", str(self.retries), "--retry-delay", f"{self.hold_ms}ms"] if self.retries else []
        options += [f"--{self.newest}", "--skip-exit-code", str(SUPERSEDED)] if self.newest else []
        subcommand = ["each", "-P", str(self.parallel)] if self.parallel else ["acquire" if self.script else "run"]
        return [*subcommand, "-q", "--ttl", f"{self.ttl_ms}ms", *options, *wait, *grace, *tree, *away, self.name]


def steps(seed, contender, modes=MODES):
    """Without end. `modes`: those that the store has."""
    chance = random.Random(f"{seed} contender {contender}")
    while True:
        name = chance.choices(list(NAMES), WEIGHTS)[0]
        kind = chance.choices(["plain", "polite", "stubborn", "family"], [3, 2, 3, 3])[0]
        short = chance.uniform(2, 40)
        hold = chance.choices([short, chance.uniform(40, 200), chance.uniform(600, 4000)], [70, 22, 8])[0]
        yield Step(name, chance.choice([mode for mode in NAMES[name] if mode in modes]), chance.choice([1000, 1000, 1500, 2000]), round(hold), kind,
                   kind == "family" and chance.random() < 0.3,
                   chance.choices([None, 0, round(chance.uniform(0.1, 2), 2)], [85, 5, 10])[0],
                   chance.choices([None, f"--nofile={chance.randrange(3, 16)}:", "--fsize=0:"], [95, 3, 2])[0],
                   round(chance.choice([0, chance.uniform(0, 30)])))


def script_steps(seed, contender, modes=MODES):
    """As steps(), by scripts. More of them are long, so that a fault finds them in their step."""
    chance = random.Random(f"{seed} script {contender}")
    for step in steps(seed, contender, modes):
        script = Script(chance.choice(SHELLS), chance.choice(FORMS), chance.random() < 0.5)
        hold_ms = chance.choices([step.hold_ms, round(chance.uniform(600, 3000))], [85, 15])[0]
        yield step._replace(script=script, hold_ms=hold_ms, tree=False, limit=None)


def hurried_steps(seed, contender, modes=MODES):
    """As steps(), with waits so short that many run out, some of them before the server's first answer."""
    chance = random.Random(f"{seed} hurried {contender}")
    for step in steps(seed, contender, modes):
        wait = chance.choice([chance.uniform(0.02, 0.3), chance.uniform(0.3, 1.5)])
        yield step._replace(wait=round(wait, 3), limit=None, if_unavailable=chance.choice(["fail", "run"]))


def pool_steps(seed, contender, modes=MODES):
    """As steps(), with --one-of. Some want one item alone. The holds are longer, so that the pools are full."""
    chance = random.Random(f"{seed} pool {contender}")
    for step in steps(seed, contender, modes):
        name = chance.choices(list(POOLS), [4, 1])[0]
        step = step._replace(mode="exclusive", hold_ms=step.hold_ms + chance.randrange(400))
        if chance.random() < 0.25:
            yield step._replace(name=f"{name}:{chance.randrange(POOLS[name])}")
        else:
            yield step._replace(name=name, items=POOLS[name])


def newest_steps(seed, contender, modes=MODES):
    """As steps(), most of them with --latest or --replace. They pause, or each would be superseded before its turn."""
    chance = random.Random(f"{seed} newest {contender}")
    for step in steps(seed, contender, modes):
        newest = chance.choices(["latest", "replace", None], [2, 2, 1])[0]
        yield step._replace(mode="exclusive", newest=newest, wait=step.wait or None, pause_ms=chance.randrange(1200),
                            hold_ms=chance.choices([step.hold_ms, chance.randrange(300, 6000)], [85, 15])[0])


def batch_steps(seed, contender, modes=MODES):
    """As steps(), by calls of `klock each`. They pause, as they would otherwise mostly find their lists done."""
    chance = random.Random(f"{seed} batch {contender}")
    for step in steps(seed, contender, modes):
        yield step._replace(name=chance.choice(["hot", "own"]), mode="exclusive", parallel=chance.randint(1, 3),
                            kind=chance.choices([step.kind, "failing", "flaky"], [7, 1, 2])[0], retries=chance.choice([0, 1, 2]),
                            hold_ms=step.hold_ms + chance.randrange(chance.choice([1, 300])),
                            if_unavailable=chance.choice(["fail", "wait"]), pause_ms=chance.randrange(1500))


class Fault(NamedTuple):
    gap_ms: int  # after the one before
    kind: str
    target: float  # in [0, 1): which of those that can be hit
    length_ms: int


def faults(seed, weights, lengths):
    """Without end. `weights`: of each kind; `lengths`: the shortest and the longest duration (ms) of those that last."""
    chance = random.Random(f"{seed} faults")
    while True:
        kind = chance.choices(list(weights), list(weights.values()))[0]
        yield Fault(round(chance.uniform(100, 500)), kind, chance.random(), round(chance.uniform(*lengths.get(kind, (0, 0)))))
