"""Crash a node at each disk write of an operation, and check that the swarm recovers.

    python -m tests.laws.crash_points [PART_OF_A_NAME [STRIDE]]

A fault-free run lists the steps in which the node begins or completes a write. A *crash point* is
the end of such a step, with one combination of the pending writes that survive. After the crash,
the node is restarted twice, with or without a connection to the others. The operator unlocks it,
and repeats the command unless it was acknowledged. Then these laws must hold:

- No invariant is violated.
- One of the swarm's keys opens the node's disk, and never an older key than before.
- The operation is complete, every node runs its task, and a new write commits.
- No acknowledged write is lost.

Docker's source allows three worse outcomes, which are exempt: a lost quorum of two managers
(`find_stranded_manager`), an unprinted unlock key (`Swarm.keys`), and the lost options of an `init`
(`keeps_option`). The last two are in `durable_operations.py`, with the operations.
"""

from __future__ import annotations

import sys
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product

from simswarm.swarm.base.effects import Write, Written
from tests.laws.durable_operations import CASES, Case, Swarm

PendingWrites = tuple[tuple[str, int], ...]
"""The names of files, each with a number of writes that aren't durable yet."""

QUIET_SECONDS = 2
"""The time after an operation's end in which writes still count as a part of it."""


@dataclass(frozen=True)
class CrashPoint:
    """A moment of an operation, and the fate of the writes that are pending then."""

    step: int
    """The position among the node's steps that begin or complete a write, from 0."""
    pending: PendingWrites
    surviving: tuple[int, ...]
    """For each file of `pending`, the number of its writes that reach the disk."""
    is_isolated: bool
    """True if the node reaches no other node, and so no leader, until its second restart."""

    def __str__(self) -> str:
        files = zip(self.pending, self.surviving, strict=True)
        fates = [f"{kept} of {count} writes to {name}" for (name, count), kept in files]
        isolation = ", isolated" if self.is_isolated else ""
        return f"step {self.step}{isolation} ({', '.join(fates) or 'no pending write'})"


class Trial:
    """One run of an operation, with a crash at the given point, or without a crash."""

    def __init__(self, case: Case, point: CrashPoint | None = None) -> None:
        self.case = case
        self.point = point
        self.swarm = Swarm(case)
        self.host = self.swarm.world.host(case.victim)
        self.steps: list[PendingWrites] = []
        self.has_crashed = False
        self.key_position = 0
        """The position in `Swarm.keys` of the key that last opened the node's disk."""

    def on_step(self, host, input, effects) -> None:
        is_writing = type(input) is Written or any(type(effect) is Write for effect in effects)
        if host is self.host and is_writing and not self.has_crashed:
            self.swarm.world.env.call_in(0, self._on_effects_performed, None)

    def on_boot(self, *_) -> None:
        pass

    on_record = on_crash = on_boot

    def _on_effects_performed(self, _) -> None:
        if self.has_crashed:
            return
        files = [file for file in self.host.disk._files.values() if file.pending]
        self.steps.append(tuple((file.name, len(file.pending)) for file in files))
        point = self.point
        if point is None or point.step != len(self.steps) - 1:
            return
        assert self.steps[-1] == point.pending, "the run differs from the fault-free run"
        for file, count in zip(files, point.surviving, strict=True):
            for write in list(file.pending)[:count]:
                file.apply(write)
            file.pending.clear()
        self.has_crashed = self.swarm.world.crash(self.case.victim, "unsynced")

    def run_without_crash(self) -> None:
        swarm = self.swarm
        swarm.world.add_observer(self)
        swarm.begin_operation()
        assert swarm.wait_for(swarm.is_complete, 60), "the operation fails even without a crash"
        swarm.wait(QUIET_SECONDS)
        assert swarm.is_acknowledged

    def run(self) -> str:
        """Check the laws, and return "passed", or "exempt" if two managers lost their quorum."""
        swarm = self.swarm
        victim = self.case.victim
        swarm.world.add_observer(self)
        swarm.begin_operation()
        assert swarm.wait_for(lambda: self.has_crashed, 60), "the crash point was not reached"
        if self.point.is_isolated:
            swarm.cluster.partition(victim)
        self._restart()
        swarm.wait(1 if self.point.is_isolated else 4)
        swarm.cluster.crash(victim)
        self._restart()
        if self.point.is_isolated:
            swarm.cluster.heal()
        if swarm.complete_operation():
            swarm.check_data()
            return "passed"
        stranded = find_stranded_manager(swarm)
        assert stranded is not None, f"the operation is never completed: {swarm.describe()}"
        swarm.check_configs(stranded)
        if not self.case.has_autolock:  # As in Docker, a locked manager refuses the command.
            swarm.cluster.docker(f"--host {stranded} swarm init --force-new-cluster")
            swarm.check_data()
        return "exempt"

    def _restart(self) -> None:
        swarm = self.swarm
        key = swarm.restart(self.case.victim)
        if swarm.has_manager_certificate(self.case.victim):
            assert key in swarm.keys[self.key_position :], "an older key, or none, opens the disk"
            self.key_position = swarm.keys.index(key, self.key_position)


def find_stranded_manager(swarm: Swarm) -> str | None:
    """Return the only running manager of a group of two, if the other is joining or leaving.

    Exemption: in Docker, too, this manager never gets a quorum. A new member starts only after the
    response to its request, which needs a leader. A removed member deletes its log, although the
    leader may not have stored that the removal is committed. Source: swarmkit
    manager/state/raft/raft.go (Join), node/node.go (runManager); etcd raft/node.go (MustSync).
    """
    case = swarm.case
    changes_group = (case.operation.before == "manager") != (case.operation.after == "manager")
    if not changes_group or swarm.machines not in (["m1", "n"], ["n", "m1"]):
        return None
    has_two_members = len(swarm.world.host("m1").list_raft_members()) == 2
    is_stranded = has_two_members and swarm.leader is None and swarm.node("n").manager is None
    return "m1" if is_stranded else None


def list_crash_points(case: Case) -> Iterator[CrashPoint]:
    """Run an operation without a fault, and yield all of its crash points."""
    trial = Trial(case)
    trial.run_without_crash()
    for step, pending in enumerate(trial.steps):
        for surviving in product(*(range(count + 1) for _, count in pending)):
            yield CrashPoint(step, pending, surviving, is_isolated=False)
            if len(trial.swarm.machines) > 1:
                yield CrashPoint(step, pending, surviving, is_isolated=True)


def main(name: str = "", stride: str = "1") -> None:
    totals: Counter[str] = Counter()
    for case in CASES:
        if name not in str(case):
            continue
        points = list(list_crash_points(case))
        outcomes: dict[str, list[CrashPoint]] = {}
        for point in points[:: int(stride)]:
            try:
                outcome = Trial(case, point).run()
            except Exception as error:
                outcome = f"failed: {error!r:.300}"
            outcomes.setdefault(outcome, []).append(point)
            totals[outcome.partition(":")[0]] += 1
        print(f"{case}: {len(points)} crash points", flush=True)
        for outcome, found in outcomes.items():
            if outcome != "passed":
                print(f"  {len(found)} {outcome}; first at {found[0]}", flush=True)
    print(dict(totals), f"in {time.process_time():.0f} CPU seconds")


if __name__ == "__main__":
    main(*sys.argv[1:])
