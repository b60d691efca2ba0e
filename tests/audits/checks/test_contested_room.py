"""In the first deploy, other tasks can take the room of a service that has fewer eligible nodes."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.findings import build_findings
from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.experiments.planning import has_contested_room, list_experiments
from simswarm.audits.results import prepare_results
from simswarm.audits.rounds import ExperimentRunner
from tests.audits.audited import InProcess, audited, run_only, subject_of
from tests.audits.probed import set_up

CLUSTER = {"managers": 1, "workers": 1, "node": {"memory": "4g"}}


def reserving(memory, *constraints):
    placement = {"constraints": list(constraints)}
    resources = {"reservations": {"memory": memory}}
    return {"image": "app:1", "deploy": {"resources": resources, "placement": placement}}


@pytest.mark.parametrize(
    ("second", "is_contested"),
    [
        (reserving("3g", "node.hostname == w1"), True),
        (reserving("1g", "node.hostname == w1"), False),
        (reserving("3g"), False),
    ],
)
def test_room_is_contested_on_an_overbooked_node_that_a_service_depends_on(
    tmp_path, second, is_contested
):
    setup = set_up(tmp_path, {"app": reserving("3g"), "db": second}, cluster=CLUSTER)
    assert has_contested_room(setup) == is_contested


@pytest.mark.slow
@pytest.mark.parametrize("node", ["m1", "w1"])
def test_a_race_is_reported_whether_or_not_the_first_seed_loses_it(tmp_path, node):
    services = {"app": reserving("3g"), "db": reserving("3g", f"node.hostname == {node}")}
    runner = ExperimentRunner(InProcess())
    results = prepare_results(subject_of(tmp_path, services, cluster=CLUSTER))

    assert runner.observe_baseline(results)
    assert not results.skipped
    runner.run(
        results, [item for item in list_experiments(results.setup) if isinstance(item, Crash)]
    )

    messages = [item.message for item in build_findings(results.setup, results.observations)]
    assert any(message.startswith("the first deploy can leave db") for message in messages)


@pytest.mark.slow
def test_a_fix_is_not_blamed_for_a_service_that_has_no_room_anyway(tmp_path):
    web = reserving("3g", "node.hostname == w1") | {"healthcheck": {"test": "up", "interval": "2s"}}
    services = {"web": web, "db": web}

    report = audited(tmp_path, services, cluster=CLUSTER)

    (entry,) = (entry for entry in report.entries if entry.finding.check == "slow-start")
    assert entry.fix is not None, entry.advice


@pytest.mark.slow
@run_only()
def test_the_reboot_of_the_only_manager_is_not_blamed_on_full_nodes(tmp_path):
    services = {name: {"image": "app:1"} for name in "abc"}  # One starts on the manager.

    report = audited(tmp_path, services, cluster={"managers": 1, "workers": 2})

    (entry,) = (entry for entry in report.entries if entry.finding.check == "patching")
    assert entry.finding.cause.startswith("the managers lose their quorum")
    assert entry.advice.startswith("use three managers")
