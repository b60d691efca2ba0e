"""A Hypothesis strategy for managers-only runs: a Raft group with clients and faults.

    seed ──generate_plan──> RaftExample ──simulate──> Run, or a failure, which is shrunk

Hypothesis draws only a seed, from which the fuzzer of `simswarm hunt` generates the whole run. If
Hypothesis draws each choice itself, it favors small and similar runs, which miss many bugs. A seed
has no structure to simplify, so failures are minimized by the hunt's shrinker.

`simulate` is in `strategies.py`, and shrinking in `raft_failures.py`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from hypothesis import strategies as st

from simswarm.files.problems import ScenarioErrors, did_you_mean
from simswarm.hunt import mutants
from simswarm.hunt.planfile import RAFT, Finding, build_scenario_data, write
from simswarm.hunt.raft.draw import MAX_SEED, PROFILES, generate_plan
from simswarm.hunt.raft.fixed_settings import (
    NOTHING_FIXED,
    FixedSettings,
    compute_shortest_election_ticks,
)
from simswarm.hunt.raft.plan import MAX_MEMBERS
from simswarm.runner.results.run import Run
from simswarm.scenario.loading.load import load_data
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import plural
from simswarm.testing.arguments import list_sizes

_NEEDS_TEST_CODE = "# `simswarm run` can't repeat the failure, because it needs the test's code.\n"
_TICKS = range(20, 1001)
"""The ticks that a test may fix, in milliseconds. The slow network would outlast shorter ones."""
_MAX_ELECTION_TICKS = 100


class RaftExample:
    """A managers-only run that `raft_runs` has generated."""

    file_warnings: tuple[str, ...] = ()

    def __init__(
        self,
        finding: Finding,
        sizes: Sequence[int] | None = None,
        fixed: FixedSettings = NOTHING_FIXED,
    ) -> None:
        self.finding = finding
        """The plan and the planted bug. Shrinking replaces them, so that a test sees the result."""
        self.sizes = sizes
        """The numbers of managers that a shrunk example may have; None allows all."""
        self.fixed = fixed
        """The settings that a shrunk example must keep."""
        self.is_shrunk = False
        self.needs_test_code = False
        """True if the scenario doesn't show the test's failure without the test."""
        self.final_run: Run | None = None
        """The run that the failing test has seen, with a full trace."""

    @property
    def text(self) -> str:
        """The scenario's text, as in a file."""
        return self._write(self.finding)

    def load(self) -> Scenario:
        """Return the scenario. Parsing its text instead would slow down a test by a third."""
        return load_data(build_scenario_data(self.finding))

    @property
    def strategy(self) -> None:
        """None, because a run of managers alone places no tasks."""

    def scenario_text(self, name: str, folder: Path) -> str:
        """Return the YAML source of the scenario to save when a test fails."""
        return self._write(replace(self.finding, name=name))

    def _write(self, finding: Finding) -> str:
        return (_NEEDS_TEST_CODE if self.needs_test_code else "") + write(finding)

    def with_seed(self, seed: int | None) -> RaftExample:
        """Return a copy with the same faults; a seed gives it other latencies and timeouts."""
        plan = self.finding.plan if seed is None else replace(self.finding.plan, seed=seed)
        return RaftExample(replace(self.finding, plan=plan), self.sizes, self.fixed)

    def __repr__(self) -> str:
        plan = self.finding.plan
        return f"<{plural(plan.members, 'manager')}, {plural(len(plan.faults), 'fault')}>"


def raft_runs(
    managers: int | Sequence[int] = (3, 5),
    profile: str = "swarm",
    mutant: str | None = None,
    raft: Mapping[str, object] | None = None,
) -> st.SearchStrategy[RaftExample]:
    """Return a Hypothesis strategy for runs of the managers' Raft group, with clients and faults.

    Pass each example to `simulate`, which checks Raft's safety properties, linearizability and
    recovery. The runs are generated like those of `simswarm hunt`.

    Args:
        managers: The initial number of managers, or a list to choose from.
        profile: The kinds of faults, as for `simswarm hunt --profile`. The default mixes all kinds.
        mutant: The id of a bug to plant in Raft, as listed by `simswarm hunt --mutant list`.
        raft: Keys of `cluster.raft` that every example has, also after shrinking, such as
            `{"pre_vote": False}`: `pre_vote`, `check_quorum`, `tick` (`"20ms"` to `"1s"`),
            `heartbeat_tick`, and `election_tick` (over twice `heartbeat_tick`, at most 100). The
            other settings are drawn to fit. Without `check_quorum`, there are neither leases nor
            membership changes.

    Raises:
        InvalidSpec: The profile is unknown, a number of managers is not between 1 and 9, or the
            examples can't have a setting of `raft`.
        Unsupported: No planted bug has this id.

    Example:
        >>> from hypothesis import given, settings
        >>> from simswarm.testing import SETTINGS, raft_runs, simulate
        >>> @settings(SETTINGS, max_examples=2)
        ... @given(raft_runs(managers=3, profile="elections"))
        ... def test_raft_is_safe(example):
        ...     simulate(example)
        >>> test_raft_is_safe()
    """
    sizes = list_sizes("managers", managers)
    if not all(1 <= size <= MAX_MEMBERS for size in sizes):
        raise InvalidSpec(f"managers: expected 1 to {MAX_MEMBERS}, found {managers!r}")
    bug = mutants.mutant(mutant).id if mutant else ""
    fixed = _read_fixed_settings(raft or {}, profile)

    def generate_example(seed: int) -> RaftExample:
        plan = generate_plan(seed, profile, members=sizes[seed % len(sizes)], fixed=fixed)
        # Without writes, the logs can hardly diverge.
        plan = replace(plan, clients=max(1, plan.clients))
        return RaftExample(Finding(plan, mutant=bug, name="drawn"), sizes, fixed)

    generate_example(0)  # Refuse an unknown profile now, and not in the first example.
    return st.integers(0, MAX_SEED).map(generate_example)


def _read_fixed_settings(raft: Mapping[str, object], profile: str) -> FixedSettings:
    """Convert keys of `cluster.raft` to the fields of a plan; refuse what plans can't honor."""
    for key in raft:
        if key not in RAFT:
            hint = did_you_mean(key, RAFT) or f"expected one of {', '.join(RAFT)}"
            raise InvalidSpec(f"raft: the examples can't fix '{key}'; {hint}")
    # An election timeout that isn't fixed is drawn to fit the heartbeat.
    settings = {"election_tick": _MAX_ELECTION_TICKS, **raft}
    try:
        tuning = load_data({"simswarm": 1, "cluster": {"raft": settings}}).cluster.raft
    except ScenarioErrors as errors:
        raise InvalidSpec(f"raft: {dict(raft)}: {errors.problems[0].message}") from None
    tick, rest = divmod(tuning.tick, MILLISECOND)
    if rest or tick not in _TICKS:
        raise InvalidSpec(f"raft: expected a tick of 20ms to 1s in whole ms, found {raft['tick']}")
    shortest = compute_shortest_election_ticks(tuning.heartbeat_tick)
    if not shortest <= tuning.election_tick <= _MAX_ELECTION_TICKS:
        raise InvalidSpec(
            f"raft: election_tick must be over twice heartbeat_tick, so that a follower can miss a "
            f"heartbeat, and at most {_MAX_ELECTION_TICKS}; found {dict(raft)}"
        )
    required = PROFILES[profile].always if profile in PROFILES else ()
    if not tuning.check_quorum and ("leases" in required or "members" in required):
        raise InvalidSpec(f"raft: the profile '{profile}' needs check_quorum; choose another one")
    fields = {
        "tick": ("tick", tick),
        "election_tick": ("election_ticks", tuning.election_tick),
        "heartbeat_tick": ("heartbeat_ticks", tuning.heartbeat_tick),
        "pre_vote": ("pre_vote", tuning.pre_vote),
        "check_quorum": ("check_quorum", tuning.check_quorum),
    }
    return FixedSettings(dict(fields[key] for key in raft))
