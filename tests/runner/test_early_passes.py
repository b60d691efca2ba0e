"""The note about expectations that passed before the first fault."""

import pytest

import simswarm


@pytest.mark.parametrize(
    ("event", "settings", "has_note"),
    [
        ("crash: w1", "{}", True),
        ("crash: w1", "{after: 1s}", False),
        ("scale: {web: 2}", "{}", False),
    ],
)
def test_only_a_pass_before_a_fault_and_without_after_gets_a_note(event, settings, has_note):
    run = simswarm.run(f"""\
simswarm: 1
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: nginx}}}}}}
until: 21s
events: [{{at: 20s, {event}}}]
expect: [converged: {settings}]
""")
    assert any("before the first fault" in note for note in run.result["warnings"]) == has_note
