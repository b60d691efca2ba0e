"""Unmet premises, notes and assumptions are remarks, which programs select by their codes."""

import simswarm
from simswarm.sweeps.notes import describe_run

SCENARIO = """
simswarm: 1
cluster: {managers: 2, workers: 0}
stack: {services: {web: {image: "web:1"}}}
events:
  - {at: 9s, crash: leader}
  - {id: late, at: 1h, restart: m1}
expect: [running: {service: web, at_least: 0}]
until: 10s
"""


def test_the_older_keys_of_a_result_are_views_of_its_remarks():
    run = simswarm.run(SCENARIO)
    remarks = run.result["remarks"]

    def list_messages(effect):
        return [remark["message"] for remark in remarks if remark["effect"] == effect]

    assert run.verdict == "undecided"
    assert {"trigger", "no-quorum", 'images["web:1"].pull'} <= {item["code"] for item in remarks}
    assert list_messages("undecided") == [str(premise) for premise in run.unmet_premises]
    assert list_messages("note") == run.result["warnings"]
    assert list_messages("assumption") == [str(assumption) for assumption in run.assumptions]
    assert "event 'late' didn't go as written" in describe_run(run)
