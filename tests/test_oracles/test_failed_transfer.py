"""A leader keeps working after a failed leadership transfer."""

import pytest

from tests.oracles.runner import run_checked


@pytest.mark.parametrize("tick", ["200ms", "1s"])
def test_a_start_that_is_due_during_the_transfer_happens_after_it(tick):
    done = run_checked(f"""
simswarm: 1
cluster: {{managers: 3, workers: 0, raft: {{tick: {tick}}}}}
images: {{"web:1": {{pull: 100ms}}}}
stack: {{services: {{web: {{image: "web:1", deploy: {{restart_policy: {{delay: 1s}}}}}}}}}}
events:
  - {{at: 2s, link: {{drop: TimeoutNow}}, for: 12s}}
  - {{at: 2s, container: {{target: web.1, exit: 1}}}}
  - {{at: 2500ms, demote: m1}}
  - {{at: 14s, promote: m1}}
until: 16s
expect: [{{at_end: "services.web.running == 1 && raft.leader_changes == 0"}}]
""")
    assert [invariant.name for invariant in done.invariants if not invariant.holds] == []
    assert done.verdict == "pass"
