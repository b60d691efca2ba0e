"""A leader on degraded links doesn't prove that no election was needed."""

import pytest

import simswarm


def judge(fault: str) -> tuple[str, str]:
    run = simswarm.run(f"""\
simswarm: 1
cluster: {{managers: 3, workers: 0}}
events: [{{id: fault, at: 5s, link: {{from: m1, {fault}}}}}]
expect: [leader_elected: {{after: fault, within: 5s}}]
until: 60s
""")
    [result] = run.expectations
    return result.verdict, result.message


@pytest.mark.parametrize(
    ("fault", "verdict", "message"),
    [
        ("hold: true", "fail", "leads term"),
        ("loss: 99%", "undecided", "lost at least half of their messages"),
        ("latency: 60s", "undecided", "lost its leadership at"),
        ("latency: 50ms", "pass", "no election was needed"),
        ("to: m2, loss: 99%", "pass", "no election was needed"),
    ],
)
@pytest.mark.slow
def test_only_a_leader_that_keeps_its_quorum_needs_no_election(fault, verdict, message):
    found_verdict, found_message = judge(fault)

    assert found_verdict == verdict
    assert message in found_message
