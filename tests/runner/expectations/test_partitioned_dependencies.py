"""Without traffic, `max_downtime` still takes partitions into account."""

import pytest

import simswarm


def judge(service: str, cut_off: str) -> tuple[str, str]:
    run = simswarm.run(f"""\
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 4}}
stack:
  services:
    api: {{image: "api:1", deploy: {{placement: {{constraints: [node.hostname == w1]}}}}}}
    db: {{image: "db:1", deploy: {{placement: {{constraints: [node.hostname == w2]}}}}}}
applications: {{api: {{calls: [db]}}}}
events: [{{at: 1s, partition: [[{cut_off}]]}}]
expect: [availability: {{service: {service}, max_downtime: 5s}}]
until: 11s
""")
    [result] = run.expectations
    return result.verdict, result.message


@pytest.mark.parametrize(
    ("service", "cut_off", "verdict", "message"),
    [
        ("api", "w2", "fail", "down for 10.0 s because api can't reach db"),
        ("db", "w2", "undecided", "depends on where its clients are"),
        ("api", "w1, w2", "undecided", "depends on where its clients are"),
        ("api", "w3", "pass", "down for 0.0 s"),
        ("api", "m1", "pass", "down for 0.0 s"),
    ],
)
@pytest.mark.slow
def test_a_service_is_available_only_if_it_and_its_callees_can_be_reached(
    service, cut_off, verdict, message
):
    found_verdict, found_message = judge(service, cut_off)

    assert found_verdict == verdict
    assert message in found_message
