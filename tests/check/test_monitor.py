"""The monitor tracks a stopped manager until its pending writes have ended."""

import simswarm


def test_a_write_that_ends_after_its_manager_has_stopped_is_durable():
    done = simswarm.run("""
simswarm: 1
cluster: {managers: 2, workers: 0}
images: {"web:1": {pull: 100ms, stop: 2s}}
stack: {services: {web: {image: "web:1", deploy: {mode: global}}}}
events:
  - {at: 3s, disk: {target: m2, slow: 500ms}}
  - {at: 4s, label: {m1: {a: b}}}
  - {at: 4100ms, crash: {target: m2, graceful: true}}
until: 6s
""")
    assert [call.get("error") for call in done.trace.records("call")][-1] is None
    assert [invariant.name for invariant in done.invariants if not invariant.holds] == []
