"""The work queue of a control loop: one write at a time, stages in order, bounded batches."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.effects import Outbox
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import NotLeader
from simswarm.swarm.manager.work_queue import MAX_BATCH_BYTES, Batch, Leadership, StagedLoop
from simswarm.swarm.store import ObjectChange, Store
from tests.swarm.manager.orchestrator.harness import START, ControlLoopHarness, service, spec, task

WEB = service()


class Later:
    """A proposer that commits when told to."""

    def __init__(self) -> None:
        self.names: list[str] = []
        self.store: Store | None = None
        self._changes: Sequence[ObjectChange] = ()

    def can_propose(self) -> bool:
        return True

    def propose(self, name: str, changes: Sequence[ObjectChange]) -> None:
        self.names.append(name)
        self._changes = changes

    def commit_index(self) -> int:
        return len(self.names)

    def commit(self) -> None:
        assert self.store is not None
        self.store.apply(self._changes, len(self.names))
        self.store.finish()


class Loop(StagedLoop):
    """Creates one task a stage; `again` are stages that have work left for ever."""

    owner = "loop"

    def __init__(self, store: Store, *again: str) -> None:
        super().__init__(Leadership(store, Outbox(lambda value: b"", START), Entropy(1)))
        self.performed: list[str] = []
        self._again = again

    def perform(self, stage: str, batch: Batch) -> None:
        self.performed.append(stage)
        batch.tx.create(task(f"t{len(self.performed)}", WEB))

    def on_stage_finished(self, stage: str) -> None:
        if stage in self._again:
            self.add(stage)


def loop(*again: str) -> tuple[Later, Loop]:
    proposer = Later()
    store = proposer.store = Store(proposer, lambda: START)
    return proposer, Loop(store, *again)


def test_stages_take_turns_one_write_at_a_time():
    proposer, made = loop()
    for stage in ("a", "b", "a", "c"):
        made.add(stage)
    assert made.performed == ["a"]
    proposer.commit()
    assert made.performed == ["a", "b"]
    proposer.commit()
    assert proposer.names == ["loop.a", "loop.b", "loop.a"]


def test_a_stage_that_never_ends_does_not_starve_the_others():
    proposer, made = loop("a")
    made.add("a")
    made.add("b")
    for _ in range(3):
        proposer.commit()
    assert made.performed == ["a", "b", "a", "a"]


def test_a_refused_write_closes_the_queue():
    proposer, made = loop("a")
    made.add("a")
    made.add("b")
    assert proposer.store is not None
    proposer.store.refuse(NotLeader("lost"))
    assert made.closed
    made.add("c")
    assert made.performed == ["a"]


def test_a_queued_write_of_a_closed_queue_does_nothing():
    proposer, made = loop()
    assert proposer.store is not None
    other = Loop(proposer.store)
    made.add("a")
    other.add("x")
    other.stop()
    proposer.commit()
    assert other.performed == []


def test_a_batch_is_full_by_number():
    bench = ControlLoopHarness()
    sizes: list[int] = []

    def fill(tx) -> None:
        batch = Batch(tx)
        while batch.remaining_capacity():
            tx.create(task(f"t{len(tx.changes)}", WEB))
        sizes.append(len(tx.changes))
        assert not batch.can_fit(1)

    bench.change(fill)
    assert sizes == [200]


def test_a_batch_is_full_by_size():
    bench = ControlLoopHarness()
    large = task("t", WEB, spec=spec(image="x" * 100_000))

    def fill(tx) -> None:
        batch = Batch(tx)
        assert batch.capacity_for(large) == MAX_BATCH_BYTES // 100_000
        while batch.remaining_capacity():
            tx.create(task(f"t{len(tx.changes)}", WEB, spec=large.spec))
        assert len(tx.changes) == 12

    bench.change(fill)


def test_an_empty_batch_takes_any_item():
    bench = ControlLoopHarness()

    def ask(tx) -> None:
        batch = Batch(tx)
        assert batch.can_fit(1000)
        tx.create(task("t", WEB))
        assert not batch.can_fit(1000)
        assert batch.can_fit(199)

    bench.change(ask)
