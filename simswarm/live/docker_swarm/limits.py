"""Lists what can't be done or observed in Docker's own swarm.

Observed are the leader's objects, the managers' roles and terms, containers, requests, and the
scenario's own faults and commands. An expectation that needs anything else is undecided, and an
event that waits for it is refused.

Not here: what no live swarm can do (`live/support.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import assert_never

from simswarm.files.yamltext import Path
from simswarm.live.fault_support import Finding
from simswarm.runner.expectations.checker import ExpectationChecker
from simswarm.runner.expectations.checks import RaftStable
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.model import Scenario, actions, expect
from simswarm.scenario.model.cluster import RaftTuning
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.specs import ServiceSpec

UNOBSERVED_VARIABLES = (
    "gossip_members",
    "gossip_mismatch",
    "gossip_false_tombstones",
    "gossip_deaths",
    "resolves",
)
"""Those of `nodes.NAME`. All others but `raft.snapshots` are observed."""
NOT_OBSERVABLE = "not observable in Docker's swarm"
FIXED_RAFT_SETTINGS = ("tick", "election_tick", "heartbeat_tick", "check_quorum", "pre_vote")
_VARIABLE = re.compile(rf"\b({'|'.join(UNOBSERVED_VARIABLES)})\b")
_SNAPSHOTS = re.compile(r"""\braft\s*(\.|\[\s*['"])snapshots\b""")
_UNTRANSLATED = re.compile(
    r"(?:docker +)?(?:(?:-H|--host)[ =]*\S+ +)?(?:system +)?(events|volume|swarm +ca)\b"
    r"|.* (--external-ca|--data-path-port)\b"
)


# ── expectations ─────────────────────────────────────────────────────────────────────────────


def unobserved_part(check: expect.Check) -> str:
    """Name what an expectation needs and can't be observed; empty if there is nothing."""
    match check:
        case expect.Exposure():
            return "the secrets and configs that a node holds"
        case expect.Raft(committed_lost=int()):
            return "the entries of Raft's log"
        case expect.Always(condition) | expect.Never(condition) | expect.Eventually(condition):
            return _unobserved_variable(condition)
        case (
            expect.Converged()
            | expect.LeaderElected()
            | expect.Availability()
            | expect.DataKept()
            | expect.Running()
            | expect.Spread()
            | expect.UpdateReaches()
            | expect.Raft()
            | expect.Placement()
        ):
            return ""
        case _:
            assert_never(check)


def _unobserved_variable(condition: Condition) -> str:
    # The text, because a condition may compute the path of a variable.
    if _SNAPSHOTS.search(condition.source):
        return "the managers' snapshots"
    found = _VARIABLE.search(condition.source)
    return "" if found is None else f"the nodes' gossip ({found[1]})"


def observing(checker: ExpectationChecker) -> ExpectationChecker:
    """Return a checker, or if it needs what can't be observed, one that never passes."""
    if not unobserved_part(checker.check):
        return checker
    is_partly_observed = getattr(checker.check, "leader_changes", None) is not None
    kind = _LeaderChangesOnly if is_partly_observed else _Unobservable
    return kind(checker.view, checker.resolver, checker.expectation, checker.name)


def _reason(checker: ExpectationChecker) -> str:
    return f"{NOT_OBSERVABLE}: {unobserved_part(checker.expectation.check)}"


class _Unobservable(ExpectationChecker):
    """An expectation that is undecided from the start."""

    def observe(self, now: Instant) -> None:
        if self.verdict is None:
            self.decide("undecided", None, _reason(self))

    def finish(self, now: Instant) -> None:
        self.observe(now)

    def wakeup_times(self) -> tuple[Instant, ...]:
        return ()

    def required_until(self) -> Instant | None:
        return None


class _LeaderChangesOnly(RaftStable):
    """A `raft` expectation with both limits: too many leader changes still fail it."""

    def _counted(self) -> list[tuple[int, int, str]]:
        return super()._counted()[-1:]

    def missing(self) -> str:
        return _reason(self)


# ── before a run ─────────────────────────────────────────────────────────────────────────────


def docker_findings(
    scenario: Scenario, services: Iterable[tuple[Path, ServiceSpec]]
) -> Iterator[Finding]:
    """Yield what Docker's swarm can't do, or does differently; `services` are all that may run."""
    yield from _events(scenario)
    yield from _settings(scenario)
    for index, expectation in enumerate(scenario.expect):
        if part := unobserved_part(expectation.check):
            message = f"{NOT_OBSERVABLE}, so an expectation will be undecided: {part}"
            yield "W401", ("expect", index, expectation.kind), message, ""
    for path, service in services:
        if service.task.reservations.nano_cpus or service.task.reservations.memory_bytes:
            message = (
                "in Docker's swarm each node reports the CPUs and memory of its machine, not the "
                "scenario's: tasks with reservations may be placed differently"
            )
            yield "W401", path, message, ""
            break


def _events(scenario: Scenario) -> Iterator[Finding]:
    for index, event in enumerate(scenario.events):
        if event.when is not None and (part := _unobserved_variable(event.when)):
            yield "E401", ("events", index, "when"), f"{NOT_OBSERVABLE}: {part}", "use a time"
        path: Path = ("events", index, event.verb)
        match event.action:
            case actions.Docker(command=line) if found := _UNTRANSLATED.match(line):
                message = f"simswarm can't send '{found[1] or found[2]}' to Docker's swarm"
                yield "E401", path, message, "run it by hand after simswarm live env"
            case actions.Crash(containers="run"):
                message = (
                    "Docker's dockerd stops its containers when it is back, so 'containers: run' "
                    "acts like 'stop'"
                )
                yield "W401", (*path, "containers"), message, ""


def _settings(scenario: Scenario) -> Iterator[Finding]:
    cluster = scenario.cluster
    is_alone = cluster.managers == 1
    for name in FIXED_RAFT_SETTINGS:
        if getattr(cluster.raft, name) == getattr(RaftTuning(), name):
            continue
        path: Path = ("cluster", "raft", name)
        if is_alone:
            yield "W401", path, f"Docker's Raft keeps its own '{name}'", ""
        else:
            yield "E402", path, f"Docker's Raft can't be given another '{name}'", "leave it out"
    if cluster.log_drivers:
        yield "E402", ("cluster", "log_drivers"), "the hosts have no plugins for logs", ""
    for name, settings in cluster.nodes.items():
        if settings.platform is not None:
            message = "in Docker's swarm each node reports the platform of its machine"
            yield "E402", ("cluster", "nodes", name, "platform"), message, "use a label"
