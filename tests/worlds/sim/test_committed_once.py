"""If two leaders record the same committed entry, the trace has it once."""

from __future__ import annotations

from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.recorder import Recorder
from tests.records import make_record


def test_an_entry_that_a_second_leader_records_again_is_dropped():
    recorder = Recorder(SimEnvironment(), "normal", ())
    first = make_record(0, "", "task.state", task="a", to="running", index=5)
    second = make_record(0, "", "task.state", task="b", to="running", index=6)
    elected = make_record(0, "", "raft.role", role="leader")
    recorder.record("m1", first)
    recorder.mark_origin()
    recorder.record("m1", second)
    recorder.record("m2", first)
    recorder.record("m2", second)
    recorder.record("m2", elected)
    assert [(r.node, r.without_origin()) for r in recorder.records] == [
        ("m1", first),
        ("m1", second),
        ("m2", elected),
    ]
